"""PURE: a cluster that serves less than it had: its disks were emptied and etcd has begun anew, while everything looks whole."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from itertools import combinations

from fleetrecover.cluster.histories import History, as_they_serve, best_side, by_cluster
from fleetrecover.cluster.lineage import restores
from fleetrecover.cluster.members import addresses_of, host_of_url, own_id
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import cluster_of, contradict, diverged, is_empty, revision_of
from fleetrecover.cluster.runs import lies_aside
from fleetrecover.diagnosis.advice import on_hosts, set_aside
from fleetrecover.diagnosis.data_advice import from_database, go_on_from, go_on_serving, move_away, way_out
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, RunDir, Survey

EMPTY = "nothing-written"
LESS = "less-than-before"


def emptied(survey: Survey, live: Sequence[NodeFacts]) -> Finding | None:
    """That what serves is empty, or has fewer revisions than the last run has left there; None where neither is seen.

    A revision never falls, but where data is lost or an older snapshot is restored.
    """
    revision = max(revision_of(node) or 0 for node in live)
    last, names = _last_run(survey), ", ".join(node.name for node in live)
    verb = "serves" if len(live) == 1 else "serve"
    restore = "`fleetrecover snapshot list` shows what can be restored"
    if last is not None and last.proof is not None and revision < last.proof.revision:
        message = (
            f"{names} {verb} revision {revision:,}, and run {last.run} ended with revision {last.proof.revision:,}: data was "
            "lost since, or an older snapshot was restored by hand"
        )
        return Finding(Severity.WARNING, None, LESS, message, f"{restore}; clean no run before")
    if all(is_empty(node) for node in live):
        message = f"the cluster that {names} {verb} is empty: nothing was ever written to it"
        return Finding(Severity.INFO, None, EMPTY, message, f"if it is not new: {restore}")
    return None


def _last_run(survey: Survey) -> RunDir | None:
    """The youngest reset or restore that was finished and not taken back, as the node says that has its proof."""
    keeps = [keep for node in survey.nodes for keep in node.keeps if keep.pin and keep.pin.kind != Remedy.REPAIR]
    over = [keep for keep in keeps if keep.finished and not keep.undone]
    return max(over, key=lambda keep: (keep.run, keep.proof is not None), default=None)


# One machine, or one member, under two names of the inventory: it would be counted twice, and another not at all.


Sign = Callable[[NodeFacts], Hashable | None]


def same_machine(survey: Survey) -> tuple[Finding, ...]:
    """One finding for each two entries of the inventory that lead to one machine, or to one member's data.

    Virtual machines cloned from one image share machine-id, host name and SSH host key, but never a boot; the hosts of
    one kernel (containers) share a boot, but have names of their own. So only all three together are one machine.
    """
    pairs = combinations(survey.nodes, 2)
    return tuple(finding for one, other in pairs if (finding := _compared(survey, one, other)) is not None)


def _compared(survey: Survey, one: NodeFacts, other: NodeFacts) -> Finding | None:
    names = f"{one.name} and {other.name}"
    advice = (
        f"look at the addresses of {names} in hosts.toml, and at what they resolve to (`getent hosts`, `ssh -G`); an entry "
        "that leads elsewhere must be mended, or taken out"
    )
    if _equal(one, other, _boot):
        return _found(other, f"{names} are one machine under two names (same machine-id, boot and host name)", advice)
    if not _equal(one, other, _member) or any(a.healthy and _moved_away(b) for a, b in ((one, other), (other, one))):
        return None
    message = (
        f"{names} both hold the data of member {hex_id(own_id(one) or 0)}: they are one machine under two names, or one's disk "
        "is a copy of the other's"
    )
    if _of_two_histories(one, other):
        sides = _sides(survey, one, other)
        # an empty one is moved away, too: both claim to be one member
        able = [side for side in sides if not side.empty] or sides
        return _found(other, histories_told(sides, message), go_on_from(survey, sides, able))
    return _found(other, message, f"{advice}; if they are two machines, {_copy_away(survey, one, other)}")


def _sides(survey: Survey, one: NodeFacts, other: NodeFacts) -> tuple[History, ...]:
    """The histories of the two, each with whoever can be of that one alone, so that all is decided at once."""
    rest = [n for n in survey.nodes if n.log is not None and n not in (one, other) and cluster_of(n) == cluster_of(one)]
    beside: dict[tuple[bool, bool], list[str]] = defaultdict(list)  # by whether it excludes the one, and the other
    for node in rest:
        beside[diverged(node, one), diverged(node, other)].append(node.name)
    alone = [(name,) for name in beside[True, True]]
    return by_cluster(survey, ((one.name, *beside[False, True]), (other.name, *beside[True, False]), *alone))


def _copy_away(survey: Survey, one: NodeFacts, other: NodeFacts) -> str:
    """Which of two is the member, as far as that can be told, and the command that moves the other one's data away.

    And that of every further copy of which the same can be told.
    """
    keeps, why = _member_of(one, other)
    if keeps is not None:
        copies = [node for node in survey.nodes if node is not keeps and (node in (one, other) or _copied(keeps, node))]
        lines = on_hosts(survey.fleet, [(node.host, move_away(survey, node, "copy")) for node in copies])
        typed = ", ".join(f"`{line}`" for line in lines)
        return f"{keeps.name} {why}: {typed}, then the same command again"
    ahead = _ahead(one, other)
    if ahead is not None:
        sides = by_cluster(survey, ((one.name,), (other.name,)))
        return go_on_from(survey, sides, sides)
    return (
        "decide which of them is the member, and on the other one stop etcd and move the copy away: "
        f"`{set_aside(other.data, 'copy')}`"
    )


def _member_of(one: NodeFacts, other: NodeFacts) -> tuple[NodeFacts | None, str]:
    """Who of the two is the member, and why; None where that cannot be told.

    Never the one that has less: the other's disk may have been emptied at home, and begun anew.
    """
    ahead = _ahead(one, other)
    for keeps, leaves in ((one, other), (other, one)):
        at_home = _at_home(keeps) and not _at_home(leaves)
        if leaves is not ahead and not leaves.healthy and (keeps.healthy or at_home):
            return keeps, "serves" if keeps.healthy else "is where its peer URL leads"
    if one.log is not None and other.log is not None and not (one.healthy or other.healthy):
        return other if ahead is other else one, "has as much as the other, or more"
    return None, ""


def _copied(keeps: NodeFacts, node: NodeFacts) -> bool:
    """Whether a further host has a copy of a member's data, and not that data itself, nor another history of it."""
    if not _equal(keeps, node, _member) or _equal(keeps, node, _boot) or _moved_away(node):
        return False
    return not _of_two_histories(keeps, node) and _member_of(keeps, node)[0] is keeps


def _of_two_histories(one: NodeFacts, other: NodeFacts) -> bool:
    return one.log is not None and other.log is not None and contradict(one.log, other.log)


def _ahead(one: NodeFacts, other: NodeFacts) -> NodeFacts | None:
    """Who of the two has what the other lacks, by their logs; None where neither has, or one cannot be read."""
    if one.log is None or other.log is None or one.log.last == other.log.last:
        return None
    empty = is_empty(one), is_empty(other)
    if empty[0] != empty[1]:
        return other if empty[0] else one
    return one if one.log.last > other.log.last else other


def _moved_away(node: NodeFacts) -> bool:
    """Whether a run has moved a node's data away already: nothing starts on it."""
    return node.data is not None and not node.data.has_member and node.status is None


def _at_home(node: NodeFacts) -> bool:
    """Whether the member's peer URL, as its own log has it, leads to this node."""
    member = node.log.configuration_at_end.member(node.log.node_id) if node.log is not None else None
    named = {host_of_url(url) for url in member.peer_urls} if member is not None else set()
    return bool(named & addresses_of(node))


def _found(node: NodeFacts, message: str, advice: str) -> Finding:
    return Finding(Severity.ERROR, node.name, "same-machine", message, advice)


def _equal(one: NodeFacts, other: NodeFacts, sign: Sign) -> bool:
    mine = sign(one)
    return mine is not None and mine == sign(other)


def _boot(node: NodeFacts) -> Hashable | None:
    return (node.machine, node.boot, node.hostname) if node.machine and node.boot else None


def _member(node: NodeFacts) -> Hashable | None:
    own = own_id(node)
    return (cluster_of(node), own) if own else None


def beyond_finding(survey: Survey, better: Sequence[NodeFacts], survivor: str | None = None) -> Finding:
    """That what serves lacks what these nodes have: both sides, which is ahead, and what to type.

    `survivor` is the host that the operator has named: on the side that is behind, it would be begun with again.
    """
    live = History(as_they_serve(survey))
    other = History(tuple(better))
    verb = "serves" if len(live.nodes) == 1 else "serve"
    where = f"data of {other.names}, which a run keeps," if any(map(lies_aside, better)) else f"{other.names}'s data"
    message = (
        f"{live.names} {verb}, but {where} has what was decided and is not there: {_both((live, other))}; what serves was "
        "emptied or rolled back, or an earlier reset has forked the cluster"
    )
    advice, best = way_out(survey, (live, other)), best_side((live, other))
    # without a log it is restored, which takes no --survivor: the word may still be needed for the other way
    able = best.nodes if best is not None and from_database(survey, best) is None else ()
    if able and survivor not in {None, *(node.name for node in able)}:
        advice += f"; leave --survivor out: {survivor} is behind"
    return Finding(Severity.ERROR, better[0].name, "forgotten", message, advice)


def two_histories(survey: Survey, sides: Sequence[History], reason: str = "") -> Finding:
    """That there are several histories and none may be chosen by us: all sides, which is ahead, and what to type."""
    return Finding(Severity.ERROR, None, "contradiction", histories_told(sides, reason), way_out(survey, sides))


def histories_told(sides: Sequence[History], reason: str = "") -> str:
    """That the sides exclude each other, each with what it has, and which is ahead."""
    why = f" ({reason})" if reason else ""
    return f"there are {len(sides)} histories that exclude each other: {_both(sides)}{why}"


def two_clusters(survey: Survey, sides: Sequence[History]) -> Finding:
    """The same for nodes that belong to different clusters. After a restore neither is ahead: what was there before is no part
    of what was begun with, and revisions may have been raised.
    """
    restored = any(side.cluster == each.cluster for each in restores(survey) for side in sides)
    message = f"the nodes belong to {len(sides)} different clusters: {_both(sides, cluster=True, level=restored)}"
    serving = [side for side in sides if side.serves]
    if len(serving) == 1 and not any(side.empty for side in sides):
        advice = go_on_serving(survey, serving[0], sides)
    else:
        advice = way_out(survey, sides)
    advice += "; a node that belongs to neither is taken out of the inventory"
    return Finding(Severity.ERROR, None, "two-clusters", message, advice)


def _both(sides: Sequence[History], *, cluster: bool = False, level: bool = False) -> str:
    best = None if level else best_side(sides)
    told = "; ".join(side.told(cluster=cluster) for side in sides)
    return told + (f"; ahead: {best.names}" if best is not None else "; none is ahead of the other")
