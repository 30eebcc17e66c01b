"""Findings about the cluster's membership."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from fleetrecover.cluster.members import ClusterMember, followers, following, leading, old_quorum, returned_members
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import MisplacedMember, displaced, misplaced, on_a_detour
from fleetrecover.diagnosis.advice import alarm_advice, to_give_url, to_stop
from fleetrecover.diagnosis.finding import AUTH, Finding, Severity
from fleetrecover.diagnosis.rules.reachability import missed, outside
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey


def authentication(survey: Survey) -> Iterator[Finding]:
    """etcd's own authentication: health, hashkv and changes of membership want a user then, and we have none."""
    # a read that is denied proves a quorum, too; what an older disk says counts no more where somebody serves
    asked = survey.healthy or survey.nodes
    known = [node.name for node in asked if node.db is not None and node.db.auth_enabled]
    if known:
        yield Finding(
            Severity.INFO if all(node.healthy for node in survey.nodes) else Severity.ERROR,
            known[0],
            AUTH,
            f"etcd's authentication is on (by the data of {', '.join(known)}): a reset, or a change of membership, could not be "
            "proven or done without a user",
            "turn it off as etcd's own user root, with the etcdctl that it was turned on with (auth disable); then give the same "
            "command again, and turn it on when the cluster is whole"
            if any(node.status is not None and node.status.leader_id for node in survey.nodes)
            else "bring back enough members that they can simply be started; or restore a snapshot from before it was turned "
            "on: `fleetrecover snapshot list` shows them",
        )


def other_quorum(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """That a node which is no member of what serves names another leader: a second cluster may serve beside; None if not."""
    seated = {seat.id for seat in known}
    leaders = leading(survey)
    for node in survey.nodes:
        said = node.status
        if said is None or said.member_id in seated or said.leader_id in {0, *leaders} or not known:
            continue
        message = (
            f"{node.name} is no member of the cluster that serves, and names member {hex_id(said.leader_id)} as its leader: "
            "another quorum may serve beside it"
        )
        advice = (
            "look again in a minute; if it goes on, stop etcd on the side that was to be gone, then look again: "
            f"on this one `{to_stop(survey, node)}`"
        )
        return Finding(Severity.ERROR, node.name, "split-brain", message, advice)
    return None


def led_finding(survey: Survey, known: Sequence[ClusterMember]) -> Finding | None:
    """That a leader is named, by whom, and what to look at; None where nobody names one."""
    says = followers(survey)
    if not says:
        return None
    first = says[0]
    assert first.status is not None
    leader = first.status.leader_id
    seat = next((seat for seat in known if seat.id == leader), None)
    name = seat.label if seat is not None else f"member {hex_id(leader)}"
    who = ", ".join(node.name for node in says)
    said = next((node.status.problem for node in says if node.status and node.status.problem), None)
    message = (
        f"{who} {'names' if len(says) == 1 else 'name'} {name} as leader, and a member that goes on naming one proves that it "
        f"lives with a quorum behind it; but no linearizable read came back: {said or 'no answer in time'}"
    )
    advice = (
        f"the cluster serves, or did a moment ago: look at {name}, at the disks and the load (slow?), and whether etcd's "
        "authentication is on; where all of it is down for good, give the same command again in a minute; where it goes on, and "
        f"clients get nothing, `{to_stop(survey, first)}`, then the same command again"
    )
    return Finding(Severity.ERROR, first.name, "slow", message, advice)


def misplaced_finding(survey: Survey, one: MisplacedMember) -> Finding:
    """That a member runs on another host than its peer URL names, and how it gets the right one."""
    urls, named = ", ".join(one.seat.peer_urls), ", ".join(one.named)
    advice = "`fleetrecover recover` gives it the peer URL of its host"
    if not one.wanted:
        node = survey.node(one.host)
        advice = to_give_url(survey, node, one.seat.id, one.seat.peer_urls, node.host)
    message = (
        f"{one.host} runs member {one.seat.name or hex_id(one.seat.id)}, whose peer URL {urls} is that of {named}: were disks or "
        "addresses exchanged? The others do not find it there"
    )
    if on_a_detour(one.seat.peer_urls):
        message = f"{one.host}: its peer URL {urls} is one that an exchange of URLs was interrupted at"
    return Finding(Severity.WARNING, one.host, "wrong-host", message, advice)


def membership_findings(
    survey: Survey, live: Sequence[NodeFacts], known: Sequence[ClusterMember], wish: RecoverOptions
) -> list[Finding]:
    found: list[Finding] = []
    healthy = {node.name for node in live}
    seated = {seat.host for seat in known}
    nowhere = displaced(survey, known, wish.dead)
    for seat in known:
        away = missed(survey, seat, wish.dead)
        if seat in nowhere:
            found.append(_displaced_finding(seat))
        elif away is not None:
            found.append(away)
        elif seat.host is None:
            found.append(_warn(None, "member-gone", f"{seat.called} is no host of the inventory"))
        elif not seat.name:
            found.append(
                _warn(seat.host, "member-unstarted", f"{seat.label} was added as a member but has not started")
            )
        elif seat.host not in healthy and not following(survey.node(seat.host), seat):
            found.append(_warn(seat.host, "member-unhealthy", f"{seat.called} is not healthy"))
        elif seat.learner:
            found.append(_warn(seat.host, "learner", f"{seat.label} is still a learner"))
    found += [misplaced_finding(survey, one) for one in misplaced(survey, known)]
    for node in survey.nodes if known else ():
        if node.name in seated or node.name in wish.dead:
            continue
        what = f"{node.name} is not a member of the cluster"
        found.append(_warn(node.name, "host-not-member", what) if node.accessible else outside(survey, node))
    return found + _alarm_findings(survey, known)


def _displaced_finding(seat: ClusterMember) -> Finding:
    urls = ", ".join(seat.peer_urls)
    message = f"{seat.called} runs nowhere: another one serves at its peer URL {urls}, and no host has its data"
    return Finding(Severity.WARNING, None, "member-gone", message, "`fleetrecover recover` removes it")


def returned_findings(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> list[Finding]:
    """Members that were left behind and are there again with their old data."""
    if not known:
        return []
    back = returned_members(survey, frozenset(seat.id for seat in known), wish.dead)
    able = old_quorum(back)
    found = []
    for one in back:
        message = f"{one.node} has come back with the data of member {one.member_id:x}, which this cluster has removed"
        if one.node in able:
            message += f"; {', '.join(able)} could form the OLD quorum, and serve what was true before the recovery"
        severity = Severity.ERROR if one.node in able else Severity.WARNING
        advice = "`fleetrecover recover` fences it, keeps its data aside, and brings it in as a new member"
        found.append(Finding(severity, one.node, "returned-member", message, advice))
    return found


def _alarm_findings(survey: Survey, known: Sequence[ClusterMember]) -> list[Finding]:
    """One for each kind of alarm: every member tells of those of all."""
    asked = next((node for node in survey.nodes if node.alarms), None)
    if asked is None:
        return []
    names = {hex_id(seat.id): seat.label for seat in known}
    whose: dict[str, list[str]] = {}
    for alarm in sorted({alarm for node in survey.nodes for alarm in node.alarms or ()}):
        kind, _, member = alarm.partition(" ")
        whose.setdefault(kind, []).append(names.get(member, member))
    return [
        Finding(
            Severity.WARNING,
            asked.name,
            "alarm",
            f"alarm {kind} of {', '.join(of)}",
            alarm_advice(survey, asked, [kind]),
        )
        for kind, of in whose.items()
    ]


def _warn(node: str | None, code: str, message: str) -> Finding:
    advice = {
        "member-gone": "`fleetrecover recover` removes it, since it is declared dead",
    }.get(code, "`fleetrecover recover` mends it without any reset")
    return Finding(Severity.WARNING, node, code, message, advice)
