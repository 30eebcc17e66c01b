"""Findings about conflicting data: a cluster that was wiped, a member that is listed twice, and diverged logs."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace
from itertools import combinations

from fleetrecover.cluster.histories import (
    History,
    best_history,
    best_other_database,
    can_discard_other_side,
    find_recoveries_that_lost_writes,
    has_best_history_begun_later,
    histories_of_host_groups,
    is_cluster_result_of_run,
    serving_nodes,
)
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.lineage import list_restore_records
from fleetrecover.cluster.members import addresses_of, host_of_url, member_id_of
from fleetrecover.cluster.replica import By, Replica, have_diverged
from fleetrecover.cluster.run_data import was_read_from_backup
from fleetrecover.cluster.runs import last_recovery_run_dir
from fleetrecover.diagnosis.advice import format_copy_data_out_line, format_rename_data_command, format_ssh_lines
from fleetrecover.diagnosis.data_advice import (
    choose_side_advice,
    conflict_advice,
    format_stop_and_move_command,
    stay_or_switch_side_advice,
)
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.rules.unconfigured import unconfigured_etcd_findings
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, NN_, Rerun, Typed, _, format_commands, format_text, join_text
from fleetrecover.language.commands import inline_if_short
from fleetrecover.language.message import format_bullet_list
from fleetrecover.util.run_names import short_run_id

EMPTY = "nothing-written"
LESS = "less-than-before"


REVISION_FELL = FindingType(
    LESS,
    Severity.WARNING,
    NN_(
        "{names} is at revision {revision:,}, but run {run} ended at revision {before:,}: data was lost since, or an "
        "older snapshot was restored by hand",
        "{names} are at revision {revision:,}, but run {run} ended at revision {before:,}: data was lost since, or an "
        "older snapshot was restored by hand",
    ),
    N_("{restore}; do not delete any run's backups yet"),
)

CLUSTER_EMPTY = FindingType(
    EMPTY,
    Severity.INFO,
    N_("the cluster on {names} is empty: nothing was ever written to it"),
    N_("if it is not new: {restore}"),
    always_shown=True,
)


FULLER_DATA = FindingType(
    "fuller-data",
    Severity.ERROR,
    N_("{node}:{path} has revision {before:,}, while etcd started empty and is at revision {revision:,}"),
    N_("`{restore}` brings that data back. If the cluster is meant to be new, move that file elsewhere"),
    waits=True,
)

FULLER_VOLUME = FULLER_DATA.with_wording(
    FULLER_DATA.message,
    N_(
        "etcd runs on {inside}, which is in no volume. First save its writes to DIR with `{copy}`, then point "
        "--data-dir at the volume that has that file"
    ),
)


def _newer_data_on_host_finding(survey: Survey, live: Sequence[NodeFacts], revision: int) -> Finding | None:
    node, data = best_other_database(live) or (None, None)
    if node is None or data is None or (data.revision or 0) <= revision or is_cluster_result_of_run(survey):
        return None
    own = own_container(survey, node)
    inside = own.inside if own is not None else ""
    restore = Rerun(("snapshot", "restore", "--replace-living", f"{node.name}:{data.part}"))
    copy = format_copy_data_out_line(survey, node, own) if own is not None and inside else ""
    return (FULLER_VOLUME if inside else FULLER_DATA).build_finding(
        node.name, revision=revision, path=data.part, before=data.revision, restore=restore, inside=inside, copy=copy
    )


DATA_ELSEWHERE = FindingType(
    "data-elsewhere",
    Severity.WARNING,
    N_("{node} has etcd data at revision {revision:,} in {directory}, but etcd's data directory is {data_dir}"),
    N_(
        "if that is the data to keep, `{restore}` restores its database. To keep the last writes in its WAL too, "
        "instead correct etcd's --data-dir or move the data back"
    ),
)


def data_elsewhere_finding(survey: Survey) -> Finding | None:
    """Return the finding for a database beside the data directory of a cluster without a WAL. Only the operator chooses it."""
    node, data = best_other_database(survey.nodes) or (None, None)
    if node is None or data is None or node.data is None:
        return None
    return DATA_ELSEWHERE.build_finding(
        node.name,
        revision=data.revision,
        directory=data.part.removesuffix("/snap/db").removesuffix("/member"),
        data_dir=node.data.path,
        restore=Rerun(("snapshot", "restore", f"{node.name}:{data.part}")),
    )


def wiped_cluster_finding(survey: Survey, live: Sequence[NodeFacts]) -> Finding | None:
    """Return a finding if the available cluster is empty, or behind a database beside it or the last run.

    The revision only falls when data is lost or an older snapshot is restored.
    """
    revision = max(Replica.from_node(node).revision or 0 for node in live)
    last, names = last_recovery_run_dir(survey), ", ".join(node.name for node in live)
    if (fuller := _newer_data_on_host_finding(survey, live, revision)) is not None:
        return fuller
    restore = _("`{snapshot_list}` shows what can be restored")
    if last is not None and last.proof is not None and revision < last.proof.served_revision:
        return REVISION_FELL.build_finding(
            None,
            len(live),
            names=names,
            revision=revision,
            run=last.run,
            before=last.proof.served_revision,
            restore=restore,
        )
    if all(Replica.from_node(node).is_empty for node in live):
        return CLUSTER_EMPTY.build_finding(None, names=names, restore=restore)
    return None


Sign = Callable[[NodeFacts], Hashable | None]


def duplicate_host_findings(survey: Survey) -> tuple[Finding, ...]:
    """Return a finding for each pair of inventory entries that are one machine, or hold the same member's data.

    Virtual machines cloned from one image share machine-id, host name and SSH host key, but never a boot ID. Containers
    on one kernel share a boot ID, but have their own host names. So only all three together identify a machine.
    """
    pairs = combinations(survey.nodes, 2)
    findings: list[Finding] = []
    for one, other in pairs:
        finding = _duplicate_host_finding(survey, one, other)
        # Several pairs can show the same split.
        if finding is not None and not (finding.sides and any({*finding.sides} == {*each.sides} for each in findings)):
            findings.append(finding)
    return tuple(findings)


SAME_MACHINE = FindingType(
    "same-machine",
    Severity.ERROR,
    N_("{names} are one machine under two names (same machine-id, boot and host name)"),
    N_(
        "check the addresses of {names} in hosts.toml and what they resolve to (`getent hosts`, `ssh -G`), and fix or "
        "remove the wrong entry"
    ),
    check="login",
)

SAME_MEMBER = SAME_MACHINE.with_wording("{problem}")


def _duplicate_host_finding(survey: Survey, one: NodeFacts, other: NodeFacts) -> Finding | None:
    names = _("{one} and {other}", one=one.name, other=other.name)
    if _have_same_identity(one, other, _machine_identity):
        return SAME_MACHINE.build_finding(other.name, names=names)
    if not _have_same_identity(one, other, _member_identity) or any(
        a.is_healthy and _was_data_moved_away(b) for a, b in ((one, other), (other, one))
    ):
        return None
    message = _(
        "{names} both hold the data of member {member_id}: they are one machine under two names, or one's disk is a "
        "copy of the other's",
        names=names,
        member_id=hex_id(member_id_of(one) or 0),
    )
    if _have_forked_logs(one, other):
        sides = _split_into_histories(survey, one, other)
        # Even an empty side has to be moved away, because both claim to be the same member.
        able = [side for side in sides if not side.is_empty] or sides
        advice = choose_side_advice(survey, sides, able)
        return with_conflict_sides(
            SAME_MEMBER.build_finding(other.name, problem=describe_histories(sides, message), advice=advice), sides
        )
    check = SAME_MACHINE.build_finding(None, names=names).advice
    advice = _(
        "{check}; if they are two machines, {move}", check=check, move=_move_copy_away_advice(survey, one, other)
    )
    return SAME_MEMBER.build_finding(other.name, problem=message, advice=advice)


def with_conflict_sides(conflict: Finding, sides: Sequence[History]) -> Finding:
    """Return the finding with the sides between which `--survivor` decides."""
    return replace(conflict, sides=tuple(tuple(node.name for node in side.nodes) for side in sides))


def _split_into_histories(survey: Survey, one: NodeFacts, other: NodeFacts) -> tuple[History, ...]:
    """Return the two nodes' histories, each with the other nodes that can only belong to it."""
    rest = [
        n
        for n in survey.nodes
        if n.log is not None
        and n not in (one, other)
        and Replica.from_node(n).cluster_id == Replica.from_node(one).cluster_id
    ]
    beside: dict[tuple[bool, bool], list[str]] = defaultdict(list)  # keyed by whether it has diverged from each
    for node in rest:
        beside[have_diverged(node, one), have_diverged(node, other)].append(node.name)
    alone = [(name,) for name in beside[True, True]]
    return histories_of_host_groups(
        survey, ((one.name, *beside[False, True]), (other.name, *beside[True, False]), *alone)
    )


def _move_copy_away_advice(survey: Survey, one: NodeFacts, other: NodeFacts) -> str:
    """Return the advice that names the real member, if that can be decided, and moves every copy of its data away."""
    staying, why = _choose_real_member(one, other)
    if staying is not None:
        copies = [
            node
            for node in survey.nodes
            if node is not staying and (node in (one, other) or _has_copy_of_member(staying, node))
        ]
        lines = format_ssh_lines(
            survey.fleet, [(node.host, format_stop_and_move_command(survey, node, "copy")) for node in copies]
        )
        return _(
            "{backups} {reason}. Move the copy away: {commands}, then run the same command again",
            backups=staying.name,
            reason=why,
            commands=format_commands(*lines),
        )
    ahead = _node_with_newer_wal(one, other)
    if ahead is not None:
        sides = histories_of_host_groups(survey, ((one.name,), (other.name,)))
        return choose_side_advice(survey, sides, sides, move_manually=True)
    return _(
        "decide which host is the real member. On the other, stop etcd and move the copy away: `{backup}`",
        backup=inline_if_short(Typed(format_rename_data_command(other.data, "copy"))),
    )


def _choose_real_member(one: NodeFacts, other: NodeFacts) -> tuple[NodeFacts | None, str]:
    """Return which of two nodes is the real member and why, or None if that cannot be decided.

    It is never the one with less data: the member's own disk may have been wiped and have bootstrapped a new cluster.
    """
    ahead = _node_with_newer_wal(one, other)
    for staying, leaves in ((one, other), (other, one)):
        at_home = _is_at_own_peer_url(staying) and not _is_at_own_peer_url(leaves)
        if leaves is not ahead and not leaves.is_healthy and (staying.is_healthy or at_home):
            return staying, _("is healthy") if staying.is_healthy else _("is at the member's peer URL")
    if one.log is not None and other.log is not None and not (one.is_healthy or other.is_healthy):
        return other if ahead is other else one, _("has at least as much data as the other")
    return None, ""


def _has_copy_of_member(staying: NodeFacts, node: NodeFacts) -> bool:
    """Return whether `node` is another machine with a copy of the same history of this member."""
    if (
        not _have_same_identity(staying, node, _member_identity)
        or _have_same_identity(staying, node, _machine_identity)
        or _was_data_moved_away(node)
    ):
        return False
    return not _have_forked_logs(staying, node) and _choose_real_member(staying, node)[0] is staying


def _have_forked_logs(one: NodeFacts, other: NodeFacts) -> bool:
    return one.log is not None and other.log is not None and have_diverged(one, other, By.LOG_FORK)


def _node_with_newer_wal(one: NodeFacts, other: NodeFacts) -> NodeFacts | None:
    """Return the node whose WAL is ahead, or None if they are equal or one cannot be read."""
    if one.log is None or other.log is None or one.log.last == other.log.last:
        return None
    empty = Replica.from_node(one).is_empty, Replica.from_node(other).is_empty
    if empty[0] != empty[1]:
        return other if empty[0] else one
    return one if one.log.last > other.log.last else other


def _was_data_moved_away(node: NodeFacts) -> bool:
    """Return whether a run has already moved the node's data away, so that nothing can start on it."""
    return node.data is not None and not node.data.has_member and node.status is None


def _is_at_own_peer_url(node: NodeFacts) -> bool:
    """Return whether the member's peer URL, according to its own WAL, points to this node."""
    member = node.log.configuration_at_end.member_by_id(node.log.node_id) if node.log is not None else None
    named = {host_of_url(url) for url in member.peer_urls} if member is not None else set()
    return bool(named & addresses_of(node))


def _have_same_identity(one: NodeFacts, other: NodeFacts, identity_of: Sign) -> bool:
    mine = identity_of(one)
    return mine is not None and mine == identity_of(other)


def _machine_identity(node: NodeFacts) -> Hashable | None:
    return (node.machine, node.boot, node.hostname) if node.machine and node.boot else None


def _member_identity(node: NodeFacts) -> Hashable | None:
    own = member_id_of(node)
    return (Replica.from_node(node).cluster_id, own) if own else None


CLUSTER_BEHIND_DISK = FindingType(
    "forgotten",
    Severity.ERROR,
    N_(
        "the cluster on {names} is available, but was wiped, rolled back or forked by an earlier reset. It lacks "
        "committed writes that are in {disk}: {sides}"
    ),
)


_WRITES_RETURNED = CLUSTER_BEHIND_DISK.with_wording(
    NN_(
        "{names} has writes that run {run} could not recover",
        "{names} have writes that run {run} could not recover",
    ),
    N_("keep the running cluster and back up {names}, after which `undelete` can bring keys back: `{recover}`"),
)


def ahead_of_cluster_finding(survey: Survey, nodes_ahead: Sequence[NodeFacts], survivor: str | None = None) -> Finding:
    """Return the finding for stopped nodes that have committed data which the available cluster lacks.

    `survivor` is the value of `--survivor`. If it is on an empty side, which is never kept, the advice says so.
    """
    live = History(serving_nodes(survey))
    other = History(tuple(nodes_ahead))
    forks = find_recoveries_that_lost_writes(survey, nodes_ahead)
    if forks and can_discard_other_side(survey, live, other):
        runs = ", ".join(sorted({short_run_id(fork.run) for fork in forks.values()}))
        recover_command = recover_command_with_survivor(live.nodes[0].name)
        return with_conflict_sides(
            _WRITES_RETURNED.build_finding(
                nodes_ahead[0].name, len(nodes_ahead), names=other.host_names, run=runs, recover=recover_command
            ),
            (live, other),
        )
    where = (
        _("a run's backup of {names}", names=other.host_names)
        if any(map(was_read_from_backup, nodes_ahead))
        else _("{names}'s data", names=other.host_names)
    )
    advice = conflict_advice(survey, (live, other))
    if live.is_empty and any(node.name == survivor for node in live.nodes):
        advice = _("{survivor} is empty; {advice}", survivor=survivor, advice=advice)
    sides = _describe_sides((live, other))
    found = CLUSTER_BEHIND_DISK.build_finding(
        nodes_ahead[0].name, names=live.host_names, disk=where, sides=sides, advice=advice
    )
    return with_conflict_sides(found, (live, other))


DIVERGED = FindingType("contradiction", Severity.ERROR, "{problem}", meaning=N_("the members' WALs have diverged"))


def diverged_histories_finding(survey: Survey, sides: Sequence[History], reason: str = "") -> Finding:
    """Return the finding for diverged histories, between which only the operator may choose."""
    found = DIVERGED.build_finding(
        None, problem=describe_histories(sides, reason), advice=conflict_advice(survey, sides)
    )
    return with_conflict_sides(found, sides)


def describe_histories(sides: Sequence[History], reason: str = "") -> str:
    """Describe diverged histories: what each side has, and which is ahead."""
    why = format_text(" ({})", reason) if reason else ""
    return _(
        "split brain: the data has diverged into {count} histories. {sides}{reason}",
        count=len(sides),
        sides=_describe_sides(sides),
        reason=why,
    )


SEVERAL_CLUSTERS = FindingType(
    "two-clusters", Severity.ERROR, N_("the nodes belong to {count:d} different clusters: {sides}")
)


def several_clusters_finding(survey: Survey, sides: Sequence[History]) -> Finding:
    """Return the finding for nodes of different clusters.

    After a restore neither side counts as ahead: the restored cluster does not continue the old one, and its revision
    may have been bumped.
    """
    restored = {each.cluster for each in list_restore_records(survey)}
    level = any(side.cluster_id in restored for side in sides) and not any(side.is_empty for side in sides)
    serving = [side for side in sides if side.has_quorum]
    if len(serving) == 1 and not any(side.is_empty for side in sides):
        advice = stay_or_switch_side_advice(survey, serving[0], sides)
    else:
        advice = conflict_advice(survey, sorted(sides, key=lambda side: side.cluster_id not in restored), level=level)
    advice += _("; remove any node that belongs to neither from the inventory")
    advice = _configure_hosts_advice(survey, sides) or advice
    # A cluster that serves may come from a restore that the other side has missed.
    is_unranked = level or (bool(serving) and not any(side.is_empty for side in sides))
    described = _describe_sides(sides, cluster=True, level=is_unranked)
    return with_conflict_sides(
        SEVERAL_CLUSTERS.build_finding(None, count=len(sides), sides=described, advice=advice), sides
    )


def _configure_hosts_advice(survey: Survey, sides: Sequence[History]) -> str:
    """Return the advice for hosts without settings, if only they are beside a serving cluster. No `--survivor` adds those."""
    unconfigured = {node.name: each for node in survey.nodes for each in unconfigured_etcd_findings(survey, node)}
    others = [side for side in sides if any(node.name not in unconfigured for node in side.nodes)]
    if len(others) != 1 or not others[0].has_quorum:
        return ""
    return join_text("; ", (each.advice for each in unconfigured.values()))


def _describe_sides(sides: Sequence[History], *, cluster: bool = False, level: bool = False) -> str:
    best = None if level else best_history(sides)
    ahead = _("ahead: {names}", names=best.host_names) if best is not None else _("no side is ahead")
    if level or has_best_history_begun_later(sides):
        ahead = _("their revisions cannot be compared")
    return format_bullet_list([side.describe(cluster=cluster, positions=False) for side in sides], ahead)
