"""Findings about voters that cannot be reached or have lost their advertised address, and the checks of `--dead`.

Advice suggests `--dead` only for a host that does not respond at all, and never for all hosts at once. If no host
responds, the fault is most likely on the workstation's side (network, gateway, DNS, key), and declaring all of them dead
would leave nothing to recover.
"""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from fleetrecover.cluster.declared_dead import (
    dead_argument_for,
    disconnected_members_outside_inventory,
    find_host_sighting,
    find_responding_dead_hosts,
    live_members_outside_inventory,
    resolve_dead_arguments,
    ssh_responds,
)
from fleetrecover.cluster.histories import is_data_given_up
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import reported_leader_ids
from fleetrecover.cluster.members import ClusterMember, host_of_url, map_members_to_hosts, port_of_url, voting_members
from fleetrecover.cluster.obstacles import has_unread_data
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.symptoms import has_lost_address
from fleetrecover.diagnosis.advice import (
    add_to_inventory_advice,
    describe_live_outside_members,
    format_etcdctl_line,
    format_stop_etcd_line,
    members_outside_inventory,
    runtime_down_advice,
)
from fleetrecover.diagnosis.data_advice import restore_latest_backup_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.new_addresses import new_address_advice
from fleetrecover.diagnosis.result import NOT_CHECKED, SNAPSHOT_INSTEAD
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.errors import HostKeyProblem, InputError, LoginFailed, Refused, strip_host_prefix
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.etcd.symptoms import is_database_lock_warning
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.language import N_, NN_, Rerun, Typed, _, format_text, join_text, ngettext
from fleetrecover.language.message import join_paragraphs
from fleetrecover.next_steps import Advice, NextStep, as_advice, then_again
from fleetrecover.runtime import runtime_of
from fleetrecover.util.text import join_host_messages

_NOT_ABOUT_LOGIN = ("not-ready", "unknown")
"""Kinds of problems of a host that has answered, and has not refused our login."""
_MAY_BE_A_STRANGER = (*_NOT_ABOUT_LOGIN, "host-key", "login")
"""Kinds of problems that do not show that the machine which has answered is the host."""
_SEE_SURVEY = _("`{survey}` shows what was tried")

UNACCOUNTED = FindingType(
    "unaccounted", Severity.ERROR, "{problem}", meaning=N_("a voter cannot be checked, and may still be running")
)
"""A voter may still be running where we cannot see it. Its text is assembled from the causes."""


def unaccounted_voters_finding(
    survey: Survey,
    labels: Sequence[str],
    known: Sequence[ClusterMember],
    summary: str = "",
    *,
    dead: frozenset[str] = frozenset(),
    command: str = "recover",
) -> Finding:
    """Return the finding for voters that may be serving elsewhere. `labels` are the result of `find_unaccounted_voters`.

    `summary` replaces the first sentence. `command` is the subcommand to repeat with `--dead`, and `dead` are declared already.
    """
    by_label = _index_by_label(survey, known)
    missing = [each for each in map(by_label.get, labels) if isinstance(each, ClusterMember)]
    if alive := [member for member in missing if member.id in live_members_outside_inventory(survey)]:
        return UNACCOUNTED.build_finding(
            None, problem=describe_live_outside_members(survey, alive), advice=add_to_inventory_advice(survey, alive)
        )
    hosts, without_host = [], []
    for label in labels:
        host = _find_node(survey, by_label.get(label))
        if host is None:
            without_host.append(label)
        else:
            hosts.append(host)
    message = summary or _describe_unaccounted_voters(labels, hosts)
    causes = join_host_messages({node.name: describe_why_inaccessible(survey, node) for node in hosts})
    # Nothing is known of the cluster, so the reason is all that there is to say.
    is_locked_out = all(map(_responds_but_denies_login, survey.nodes)) and not without_host
    if hosts:
        message = causes if is_locked_out else message + format_text(" ({})", causes)
    advice = _silent_or_lost_voters_advice(survey, labels, hosts, by_label, Again(command, dead))
    if without_host:
        # `--dead` gives up a member's writes, so every place where its disk may be is named first.
        unread = [
            node for node in survey.nodes if not node.is_accessible and node.name not in dead and node not in hosts
        ]
        advice = _prepend_unread_hosts_advice(survey, unread, without_host, advice)
        advice = _prepend_unmatched_hosts_advice(survey, known, without_host, advice)
        if not unread:
            advice = _prepend_dead_hosts_advice(survey, dead, without_host, advice)
    cures = regain_access_advice(survey, [node for node in hosts if ssh_responds(node)])
    finding = UNACCOUNTED.build_finding(
        labels[0] if len(labels) == 1 else None, problem=message, advice=as_advice(cures, advice)
    )
    return replace(finding, hosts=tuple(node.name for node in hosts), headline=is_locked_out)


def _index_by_label(survey: Survey, members: Sequence[ClusterMember]) -> dict[str, ClusterMember | NodeFacts]:
    """Return what each label names. A host wins over a member, and the first of two members with one name keeps it."""
    named: dict[str, ClusterMember | NodeFacts] = {member.id_label: member for member in members}
    named |= {member.label: member for member in reversed(members)}
    named |= {node.name: node for node in survey.nodes}
    return named


def _describe_unaccounted_voters(labels: Sequence[str], hosts: Sequence[NodeFacts]) -> str:
    """Say why these voters may still be running. `hosts` are those of them that the inventory has."""
    names = join_text(", ", labels)
    if not hosts:
        return ngettext(
            "{names} is on no host of the inventory and not declared dead, and may still be running elsewhere",
            "{names} are on no host of the inventory and not declared dead, and may still be running elsewhere",
            len(labels),
            names=names,
        )
    responding = [node for node in hosts if _responds_but_denies_login(node)]
    others = [node for node in hosts if node not in responding]
    if len(hosts) == len(labels) and responding and others:
        groups = (_describe_unaccounted_voters([node.name for node in each], each) for each in (responding, others))
        return join_text("; ", groups)
    if len(responding) == len(labels):
        return ngettext(
            "{names} responds but could not be checked, and its etcd may still be running",
            "{names} respond but could not be checked, and their etcd may still be running",
            len(labels),
            names=names,
        )
    return ngettext(
        "{names} is unreachable and not declared dead, and may still be running behind a network partition",
        "{names} are unreachable and not declared dead, and may still be running behind a network partition",
        len(labels),
        names=names,
    )


def _prepend_unread_hosts_advice(survey: Survey, unread: Sequence[NodeFacts], lost: Sequence[str], advice: str) -> str:
    """Disks get swapped, so a host that could not be read may have a lost member's data."""
    if not unread:
        return advice
    return join_text("; ", [*(host_may_hold_member_advice(survey, node, lost) for node in unread), advice])


def _prepend_unmatched_hosts_advice(
    survey: Survey, members: Sequence[ClusterMember], lost: Sequence[str], advice: str
) -> str:
    """A host without an etcd definition is matched by its address alone, which may not be the one that etcd used."""
    matched = {member.host for member in members}
    hosts = [
        node.name for node in survey.nodes if node.is_accessible and not node.containers and node.name not in matched
    ]
    if not hosts:
        return advice
    return _(
        "if {lost} ran on {hosts}, set etcd_address there in the inventory to the address in its peer URL. Otherwise: "
        "{advice}",
        lost=join_text(_(" or "), lost),
        hosts=join_text(_(" or "), hosts),
        advice=advice,
    )


def _prepend_dead_hosts_advice(survey: Survey, dead: frozenset[str], lost: Sequence[str], advice: str) -> str:
    """The operator declared a host dead without knowing that it may have another member's data."""
    gone = [node.name for node in survey.nodes if not node.is_accessible and node.name in dead]
    if not gone:
        return advice
    return _(
        "if {gone} still exists, bring it back: it may have the data of {lost}; {advice}",
        gone=join_text(_(" or "), gone),
        lost=join_text(_(" or "), lost),
        advice=advice,
    )


def host_may_hold_member_advice(survey: Survey, node: NodeFacts, lost: Sequence[str]) -> str:
    """Return the advice for an unreadable host that may hold a member without a host, since disks get swapped."""
    back = _restore_access_step(survey, node).sentence if ssh_responds(node) else _("bring {node} back", node=node.name)
    return _("{advice}: it may have the data of {lost}", advice=back, lost=join_text(_(" or "), lost))


def is_about_silent_host(survey: Survey, finding: Finding) -> bool:
    return any(node.name == finding.node and not ssh_responds(node) for node in survey.nodes)


def _explains_missing_member(survey: Survey, missing: Finding, other: Finding) -> bool:
    """Any other fault of its host says why a member is missing. A host that a recovery has left out is expected to be off."""
    if missing.code == HOST_NOT_MEMBER.code and is_about_silent_host(survey, missing):
        return False
    return other.node == missing.node and other.is_fault and not other.declared.lacks_member


_missing_member = partial(FindingType, needs_repair=True, lacks_member=True, symptom_of=_explains_missing_member)

REPAIR_ADVICE = N_("`{recover}` repairs it, with no reset")

MEMBER_GONE = FindingType(
    "member-gone",
    Severity.WARNING,
    N_("{member} is on no host of the inventory"),
    N_("`{recover}` removes it, since it is declared dead"),
    needs_repair=True,
)

MEMBER_UNSTARTED = FindingType(
    "member-unstarted",
    Severity.WARNING,
    N_("{member} was added as a member but has not started"),
    REPAIR_ADVICE,
    needs_repair=True,
)

MEMBER_UNHEALTHY = _missing_member("member-unhealthy", Severity.WARNING, N_("{member} is not healthy"), REPAIR_ADVICE)

MEMBER_WITHOUT_HOST = MEMBER_GONE.with_wording(MEMBER_GONE.message, waits=True)

MEMBER_UNREACHABLE = MEMBER_UNHEALTHY.with_wording(N_("{member} cannot be managed: {cause}"), waits=True)

MEMBER_NOT_CHECKED = _missing_member(NOT_CHECKED, Severity.WARNING, N_("{member} was not checked: {cause}"), waits=True)
"""Its host responds, but does not let us survey it. That says nothing about the member."""

UNSTARTED_AND_UNREACHABLE = MEMBER_UNSTARTED.with_wording(
    N_("{member} was added as a member but has not started, and is unreachable: {cause}"), waits=True
)


def unreachable_member_finding(survey: Survey, member: ClusterMember, dead: frozenset[str]) -> Finding | None:
    """Return a finding if a member of the available cluster is unreachable and has not been declared dead."""
    if member.is_named_in(dead):
        return None
    removes = Rerun(("recover",), (dead_argument_for(survey, member),))
    # The current leader is alive, so `--dead` is not offered for it.
    gone = (
        ""
        if member.id in reported_leader_ids(survey)
        else _("; or, if powered off, remove with `{removes}`", removes=removes)
    )
    if member.host is None and member.id in live_members_outside_inventory(survey):
        return MEMBER_WITHOUT_HOST.build_finding(
            None, member=member.label_with_noun, advice=add_to_inventory_advice(survey, [member])
        )
    if member.host is None:
        hidden = [node for node in survey.nodes if not node.is_accessible and node.name not in dead]
        advice = _("add its host to the inventory{gone}", gone=gone)
        advice = join_text(
            "; ", [*(host_may_hold_member_advice(survey, node, [member.label]) for node in hidden), advice]
        )
        sighting = disconnected_members_outside_inventory(survey).get(member.id)
        label = format_text("{} ({})", member.label_with_noun, sighting.address) if sighting else member.label_with_noun
        return MEMBER_WITHOUT_HOST.build_finding(None, member=label, advice=advice)
    node = survey.node(member.host)
    if node.is_accessible or node.is_healthy:
        return None
    way_back = as_advice(_("bring {node} back{gone}", node=node.name, gone=gone))
    if ssh_responds(node):
        way_back = regain_access_advice(survey, [node])
    if not member.name:
        return UNSTARTED_AND_UNREACHABLE.build_finding(
            node.name, member=member.label, cause=describe_why_inaccessible(survey, node), advice=way_back
        )
    kind = MEMBER_NOT_CHECKED if _responds_but_denies_login(node) else MEMBER_UNREACHABLE
    return kind.build_finding(
        node.name, member=member.label_with_noun, cause=describe_why_inaccessible(survey, node), advice=way_back
    )


def _responds_but_denies_login(node: NodeFacts) -> bool:
    """Return whether a host responds to SSH, but the login fails or a program that we need is missing."""
    return not node.reachable and ssh_responds(node)


def disconnected_voter_advice(survey: Survey, listed: Sequence[Member]) -> str:
    """Return the advice for etcd refusing a new member while a voter is disconnected, or "" if all are reachable."""
    found = map_members_to_hosts(survey, tuple(listed), frozenset(member.id for member in listed if member.learner))
    away = [
        cluster_member
        for cluster_member in voting_members(found)
        if cluster_member.host is None or not survey.node(cluster_member.host).is_accessible
    ]
    if not away:
        return ""
    names = join_text(_(" and "), (cluster_member.label for cluster_member in away))
    gone = Again("recover", frozenset()).format_with_dead(
        dead_argument_for(survey, cluster_member) for cluster_member in away
    )
    return ngettext(
        "etcd accepts no new member until every voter is connected, and {names} is unreachable: bring {names} back; "
        "or, if powered off: {gone}",
        "etcd accepts no new member until every voter is connected, and {names} are unreachable: bring {names} back; "
        "or, if powered off: {gone}",
        len(away),
        names=names,
        gone=gone,
    )


HOST_NOT_MEMBER = _missing_member(
    "host-not-member", Severity.WARNING, N_("{node} is not a member of the cluster"), REPAIR_ADVICE
)

NON_MEMBER_UNREACHABLE = HOST_NOT_MEMBER.with_wording(
    N_("{node} is not a member of the cluster, and is unreachable: {cause}"),
    waits=True,
)


def unreachable_host_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return the finding for an unreachable host that is not a member of the available cluster."""
    fix = (
        _restore_access_step(survey, node).sentence
        if ssh_responds(node)
        else _("start {node} (keep its disk if you can)", node=node.name)
    )
    return NON_MEMBER_UNREACHABLE.build_finding(
        node.name, cause=describe_why_inaccessible(survey, node), advice=then_recover(fix)
    )


def _replaces_lack_of_survivor(survey: Survey, lack: Finding, other: Finding) -> bool:
    """The snapshot is the whole answer if no host has any data that could be newer."""
    has_data = any(node.has_member_data for node in survey.nodes)
    return other.code == SNAPSHOT_INSTEAD and bool(other.next_steps) and not has_data


NO_SURVIVOR = FindingType(
    "no-survivor",
    Severity.ERROR,
    "{problem}",
    lacks_survivor=True,
    symptom_of=_replaces_lack_of_survivor,
    meaning=N_("there is no member whose data a recovery can use"),
)

SURVIVOR_UNREACHABLE = NO_SURVIVOR.with_wording(
    N_("the WAL of --survivor {node} cannot be read: {cause}"), N_("{fix}; or {otherwise}")
)


def unreachable_survivor_finding(survey: Survey, node: NodeFacts, otherwise: str) -> Finding:
    """Return the finding for a `--survivor` that cannot be reached. `otherwise` is the alternative to bringing it back."""
    fix = (
        _restore_access_step(survey, node).sentence
        if ssh_responds(node)
        else _("bring {node} back, then run the same command again", node=node.name)
    )
    finding = SURVIVOR_UNREACHABLE.build_finding(
        node.name, cause=describe_why_inaccessible(survey, node), fix=fix, otherwise=otherwise
    )
    return replace(finding, hosts=(node.name,))


def _find_node(survey: Survey, found: ClusterMember | NodeFacts | None) -> NodeFacts | None:
    if isinstance(found, NodeFacts):
        return found
    name = found.host if found is not None else None
    return survey.node(name) if name is not None else None


def describe_why_inaccessible(survey: Survey, node: NodeFacts) -> str:
    """Return why we cannot stop etcd on a node, without the node's name."""
    if node.reachable:
        reason = strip_host_prefix(node.name, node.cli_problem.message) if node.cli_problem else _("no answer")
        if node.is_answer_over_limit:
            return _("SSH works, but its etcd could not be looked up: {details}", details=reason)
        return _(
            "SSH works, but `{cli}` is not responding: {details}",
            cli=runtime_of(survey.fleet, node.host).cli,
            details=reason,
        )
    reason = node.problem.message if node.problem else _("cannot be reached")
    return strip_host_prefix(node.name, reason)


@dataclass(frozen=True)
class Again:
    """A subcommand to repeat, and the hosts that it already declares dead."""

    command: str
    dead: frozenset[str]

    def format_with_dead(self, words: Iterable[str]) -> str:
        """Return the command in backquotes, with these names declared dead as well."""
        # `command` is shell text whose arguments the caller has quoted.
        return format_text("`{}`", Rerun(tuple(shlex.split(self.command)), (*sorted(self.dead), *words)))

    def format_if_gone_clause(self, silent: Sequence[str]) -> str:
        """Return the clause that offers `--dead` for these hosts, or "" if there are none."""
        if not silent:
            return ""
        return ngettext(
            "; if {silent} is powered off: {command}",
            "; if {silent} are powered off: {command}",
            len(silent),
            silent=", ".join(silent),
            command=self.format_with_dead(silent),
        )


def _silent_voters_advice(survey: Survey, names: str, again: Again, words: Sequence[str], *, has_hosts: bool) -> str:
    """Return the advice for voters that no host answers for. `words` are their arguments of `--dead`."""
    command = again.format_with_dead(words)
    if not any(node.log is not None or has_unread_data(node) for node in survey.nodes):
        if restore_latest_backup_advice(survey):
            return _(
                "make {names} reachable. If powered off, {command} shows how to restore the older "
                "data that a run has backed up",
                names=names,
                command=Again("diagnose", again.dead).format_with_dead(words),
            )
        return _(
            "make {names} reachable: no other member's WAL is readable. If gone for good, only a backup or a snapshot "
            "is left: `{snapshot_list}`",
            names=names,
        )
    if has_hosts:
        return _("make {names} reachable; or, if powered off: {command}", names=names, command=command)
    there = (
        node for node in survey.nodes if node.is_accessible and node.has_member_data and not is_data_given_up(node)
    )
    unread = ", ".join(node.name for node in there if node.log is None)
    if unread:
        return _(
            "the data on {unread} is unreadable and may belong to {names}. If it does, or if that member's disk was "
            "overwritten or is gone for good: {command}",
            unread=unread,
            names=names,
            command=command,
        )
    return _(
        "no host has the data of {names}: find its disk; or, if it was overwritten or is gone for good: {command}",
        names=names,
        command=command,
    )


def _silent_or_lost_voters_advice(
    survey: Survey,
    labels: Sequence[str],
    hosts: Sequence[NodeFacts],
    by_label: dict[str, ClusterMember | NodeFacts],
    again: Again,
) -> str:
    """Return the advice for those of the voters that no host answers for, or ""."""
    alive = [node for node in hosts if ssh_responds(node)]
    silent = [node for node in hosts if not ssh_responds(node)]
    if silent and not any(ssh_responds(node) for node in survey.nodes):
        hints = dict.fromkeys(
            _find_access_hint(survey, node)[1] for node in silent if node.problem and node.problem.hint
        )
        return _(
            "no host responds, so check this machine first (network, gateway, DNS, firewall): {hints}",
            hints=join_text("; ", hints) or _SEE_SURVEY,
        )
    lost = [label for label in labels if _has_no_responding_host(label, by_label.get(label), alive)]
    if not lost:
        return ""
    words = [_dead_argument_for_label(survey, label, by_label.get(label)) for label in lost]
    names = join_text(", ", lost)
    advice = _silent_voters_advice(survey, names, again, words, has_hosts=bool(hosts))
    return _prepend_moved_hosts_advice(survey, names, advice) if silent else advice


def _prepend_moved_hosts_advice(survey: Survey, silent: str, advice: str) -> str:
    """What has changed one host's address has probably changed the others', and those hosts still have their data."""
    moved = [node.name for node in survey.nodes if has_lost_address(node)]
    if not moved:
        return advice
    return _(
        "the address of {moved} has changed, so {silent} may have moved too. If so, put the new addresses in the "
        "inventory. Otherwise {advice}",
        moved=", ".join(moved),
        silent=silent,
        advice=advice,
    )


def _has_no_responding_host(label: str, found: ClusterMember | NodeFacts | None, alive: Sequence[NodeFacts]) -> bool:
    name = found.host if isinstance(found, ClusterMember) else label
    return name not in {node.name for node in alive}


def _dead_argument_for_label(survey: Survey, label: str, found: ClusterMember | NodeFacts | None) -> str:
    """Return the argument of `--dead` for it: the host, else the member's name, else its ID."""
    if isinstance(found, ClusterMember):
        return dead_argument_for(survey, found)
    return label


def regain_access_advice(survey: Survey, nodes: Sequence[NodeFacts]) -> Advice:
    """Return the cures for hosts that respond, but could not be read."""
    cures = dict.fromkeys(_restore_access_step(survey, node) for node in nodes)
    # A new key is more likely a reinstalled host, and a closed port beside a quorum a stopped sshd. If the host is gone,
    # the refusal of --dead has the way on.
    explained = (HostKeyProblem.kind, *(_NOT_ABOUT_LOGIN if survey.healthy_nodes else ()))
    doubtful = [node for node in nodes if node.problem is not None and node.problem.kind not in explained]
    return as_advice(*cures) + as_advice(_replaced_host_advice(survey, doubtful)).postponed()


def _restore_access_step(survey: Survey, node: NodeFacts) -> NextStep:
    """Return the cure for a host that responds. Hosts with the same cure get the same step."""
    if node.reachable:
        return replace(then_again(runtime_down_advice(survey, node)), hosts=(node.name,))
    hosts, hint = _find_access_hint(survey, node)
    cure = format_text("{}: {}", ", ".join(hosts), hint)
    if node.problem is not None and node.problem.kind == LoginFailed.kind:
        cure = _("fix the login to {hosts}: {hint}", hosts=", ".join(hosts), hint=hint)
    return replace(then_again(cure), hosts=hosts)


def _find_access_hint(survey: Survey, node: NodeFacts) -> tuple[tuple[str, ...], str]:
    """Return the hosts that have failed as this one has, and the hint of the first, which stands for them all."""

    def is_alike(other: NodeFacts) -> bool:
        if node.problem is None or other.problem is None or other.problem.kind != node.problem.kind:
            return other is node
        # Each host's key needs a command of its own.
        has_same_reason = describe_why_inaccessible(survey, other) == describe_why_inaccessible(survey, node)
        return other.problem.hint == node.problem.hint or (has_same_reason and node.problem.kind != HostKeyProblem.kind)

    alike = list(filter(is_alike, survey.nodes)) or [node]
    hint = next((each.problem.hint for each in alike if each.problem and each.problem.hint), None)
    return tuple(each.name for each in alike), hint or _SEE_SURVEY


def _replaced_host_advice(survey: Survey, nodes: Sequence[NodeFacts]) -> str:
    """Return the way on for members that may be gone, and cannot be declared dead because their addresses answer; or ""."""
    hosts = [node.name for node in nodes if _may_be_another_machine(survey, node)]
    if not hosts or not any(node.reachable for node in survey.nodes):
        return ""
    return _(
        "If a firewall or another machine answers there, remove {hosts} from the inventory, then run `{diagnose}`",
        hosts=", ".join(hosts),
    )


def _may_be_another_machine(survey: Survey, node: NodeFacts) -> bool:
    """A host whose etcd answers as one of this cluster would be alive without its inventory entry too."""
    sighting = find_host_sighting(survey, node.name)
    if sighting is not None and sighting.is_this_cluster:
        return False
    return node.problem is not None and node.problem.kind in _MAY_BE_A_STRANGER


STATUS_UNKNOWN = FindingType(
    "not-asked",
    Severity.ERROR,
    N_("etcd runs on {hosts} but could not be queried: {problem}"),
    N_(
        "if etcd has only just started, wait a minute and run the same command again. Otherwise the cluster may be "
        "available: check that `{status}` works. If it fails and clients get no response either, run `{stop}`, then "
        "run the same command again"
    ),
)


_DATABASE_LOCKED = STATUS_UNKNOWN.with_wording(
    STATUS_UNKNOWN.message,
    N_(
        "etcd on {node} waits for the lock on its database, or is still loading it. End any other process that has "
        "{database} open, then run the same command again"
    ),
)


def unresponsive_finding(survey: Survey, mute: Sequence[str]) -> Finding:
    """Return the finding for hosts whose etcd runs and could form a quorum, but could not be queried."""
    first = survey.node(mute[0])
    # A restart would only bring the same wait back.
    is_locked = first.symptoms is not None and any(map(is_database_lock_warning, first.symptoms.warnings))
    return (_DATABASE_LOCKED if is_locked else STATUS_UNKNOWN).build_finding(
        first.name,
        database=f"{first.log_path}/snap/db",
        hosts=", ".join(mute),
        problem=first.status_problem.message if first.status_problem is not None else _("no answer"),
        status=format_etcdctl_line(survey, first, "endpoint status"),
        stop=format_stop_etcd_line(survey, first),
    )


def validate_dead_and_survivor(survey: Survey, options: RecoverOptions, known: Sequence[ClusterMember]) -> None:
    """Raise InputError if `--dead` or `--survivor` names an unknown host or member.

    If no member is known, every name is accepted for `--dead`.
    """
    hosts = {node.name for node in survey.nodes}
    members = {cluster_member.name for cluster_member in known if cluster_member.name} | {
        hex_id(cluster_member.id) for cluster_member in known
    }
    unknown = options.dead - hosts - members - {member for __, member in options.meant} if members else ()
    for name in sorted(unknown):
        raise InputError(
            _("--dead {name}: there is no such host in the inventory and no such member in the cluster", name=name),
            hint=_(
                "hosts: {hosts}; members: {members}. If it has already been removed, leave --dead {name} out",
                hosts=", ".join(sorted(hosts)),
                members=", ".join(sorted(members)) or _("unknown"),
                name=name,
            ),
        )
    if options.survivor is not None and options.survivor not in hosts:
        raise InputError(
            _("--survivor {survivor}: there is no such host in the inventory", survivor=options.survivor),
            hint=_("hosts: {hosts}", hosts=", ".join(sorted(hosts))),
        )
    if options.survivor in options.dead:
        word = next((word for word, host in sorted(options.spelt) if host == options.survivor), options.survivor)
        raise InputError(
            _("{survivor} cannot be both --survivor and --dead", survivor=options.survivor),
            hint=_("leave --dead {name} out if the host is up; otherwise leave --survivor out", name=word),
        )


def refuse_dead_hosts_that_respond(survey: Survey, options: RecoverOptions) -> None:
    """Raise Refused if a host or member that was declared dead is alive, and say how far a host's WAL is ahead."""
    _refuse_live_outside_members(survey, options)
    alive = find_responding_dead_hosts(survey, options)
    if not alive or options.survivor in resolve_dead_arguments(survey, options).dead:
        return  # `validate_dead_and_survivor` refuses a survivor that is also declared dead
    evidence = join_text("; ", (_describe_signs_of_life(survey, node, options) for node in alive))
    stands_for = dict(resolve_dead_arguments(survey, options).spelt)
    typed = [word for node in alive for word in sorted(options.dead) if stands_for.get(word, word) == node.name]
    words = " ".join(f"--dead {shlex.quote(word)}" for word in typed)
    raise Refused.with_nothing_changed(
        _("{details}; --dead is for hosts that are powered off", details=evidence),
        hint=_(
            "leave {options} out: {alive}",
            options=words,
            alive=join_text(_(" and "), (_responding_dead_host_advice(survey, node) for node in alive)),
        ),
    )


def _refuse_live_outside_members(survey: Survey, options: RecoverOptions) -> None:
    living = live_members_outside_inventory(survey)
    dead = resolve_dead_arguments(survey, options).dead if living else frozenset()
    members = [
        member for member in members_outside_inventory(survey) if member.id in living and member.is_named_in(dead)
    ]
    if members:
        raise Refused.with_nothing_changed(
            _(
                "{details}; --dead is for hosts that are powered off",
                details=describe_live_outside_members(survey, members),
            ),
            hint=add_to_inventory_advice(survey, members),
        )


def _describe_signs_of_life(survey: Survey, node: NodeFacts, options: RecoverOptions) -> str:
    if node.is_healthy:
        return _("{node} responds to SSH, and its etcd is healthy", node=node.name)
    if node.problem is not None and node.problem.kind in _NOT_ABOUT_LOGIN:
        return _(
            "{node} responds, so it is powered on: {message}",
            node=node.name,
            message=_problem_message(node, node.problem),
        )
    if not node.reachable:
        return _(
            "{node} responds to SSH, but the login failed: {message}",
            node=node.name,
            message=_problem_message(node, node.problem),
        )
    if node.cli_version is None and not node.is_answer_over_limit:
        manual_commands = runtime_of(survey.fleet, node.host).manual_commands
        return _(
            "{node} responds to SSH, but its {engine} is not responding: {message}",
            node=node.name,
            engine=manual_commands.engine,
            message=_problem_message(node, node.cli_problem),
        )
    return _("{node} responds to SSH{lead}", node=node.name, lead=_describe_wal_lead(survey, node, options))


def _problem_message(node: NodeFacts, problem: Problem | None) -> str:
    return strip_host_prefix(node.name, problem.message) if problem is not None else _("no answer")


def _describe_wal_lead(survey: Survey, node: NodeFacts, options: RecoverOptions) -> str:
    """Describe how far a node's WAL is ahead of all others. Return "" if it is not ahead or cannot be read."""
    if node.log is None:
        return ""
    dead = resolve_dead_arguments(survey, options).dead
    ends = [(other.log.last, other.name) for other in survey.nodes if other.log is not None and other.name not in dead]
    best = max(ends, default=None)
    if best is None:
        return _(", and has the only readable WAL")
    end, name = best
    ahead = node.log.last.index - end.index
    if node.log.last > end and ahead > 0:
        return _(" and its WAL is {entries} ahead of {name}", entries=format_entry_count(ahead), name=name)
    if node.log.last > end:
        return _(
            " and its WAL ends in term {last_term}, {name}'s in term {end_term}",
            last_term=node.log.last.term,
            name=name,
            end_term=end.term,
        )
    return ""


def format_entry_count(count: int) -> str:
    """Return a number of log entries in words.

    >>> format_entry_count(1), format_entry_count(1100)
    ('1 entry', '1,100 entries')
    """
    return ngettext("{count:,} entry", "{count:,} entries", count, count=count)


def _responding_dead_host_advice(survey: Survey, node: NodeFacts) -> str:
    if node.problem is not None and node.problem.kind in _NOT_ABOUT_LOGIN:
        reason = node.problem.hint or _("see `{survey}`")
        fix = _("make {node} reachable ({reason}), or power it off", node=node.name, reason=reason)
        return join_text(". ", filter(None, [fix, _replaced_host_advice(survey, [node])]))
    if not node.reachable:
        why = node.problem.hint if node.problem is not None and node.problem.hint else _("check the SSH user and key")
        fix = _("fix the login to {node} ({reason}), or power it off", node=node.name, reason=why)
        return join_text(". ", filter(None, [fix, _replaced_host_advice(survey, [node])]))
    if node.cli_version is None:
        return _(
            "{advice}; or power {node} off to exclude it", advice=runtime_down_advice(survey, node), node=node.name
        )
    if node.is_healthy:
        return _("{node} is a healthy member", node=node.name)
    if node.log is None:
        return _("{node} will be stopped and added as a new member, with or without its data", node=node.name)
    return _("{node}'s WAL then counts as evidence", node=node.name)


ADDRESS_GONE = FindingType(
    "address-gone",
    Severity.ERROR,
    N_("{node}: etcd is set to listen on {addresses}, which the host no longer has"),
    then_recover(N_("give the host its address back, or put the new one in etcd's URLs and certificates")),
    check="ports",
    headline=True,
)


_PEER_ADDRESS_GONE = ADDRESS_GONE.with_wording(
    NN_(
        "{hosts} no longer has its peer address {addresses}, and cannot reach it",
        "{hosts} no longer have their peer addresses {addresses}, and cannot reach them",
    ),
    N_(
        "give each host its old address back, as a second one if need be. If that is impossible, put the new address "
        "in etcd's --initial-advertise-peer-urls and --advertise-client-urls, in its certificates and in the "
        "inventory. Then run `{recover}`, which updates the member list"
    ),
)


_CLIENT_ADDRESS_GONE = ADDRESS_GONE.with_wording(
    N_("{node} no longer has the address {addresses} that its etcd advertises, and nothing answers there"),
    N_(
        "give the host its old address back, as a second one if need be. If that is impossible, put the new address "
        "in etcd's URLs and certificates, and in its clients. Then run `{recover}`, which updates the member list"
    ),
)


def _sole_member_address_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return the finding for a healthy member. A NAT that serves only etcd's clients gives the same signs."""
    address, own = node.lost_peer_addresses[0], own_container(survey, node)
    urls = own.config.advertise_client_urls if own is not None and own.config is not None else ()
    ports = {host_of_url(url): port_of_url(url) for url in urls}
    finding = _CLIENT_ADDRESS_GONE.build_finding(
        node.name, addresses=", ".join(node.lost_peer_addresses), advice=new_address_advice(survey)
    )
    check = _(
        "a NAT gives the same signs, so first run `{nc}` on a client of this etcd. If it connects, change nothing.",
        nc=Typed(f"nc -vz {address} {ports.get(address, 2379)}"),
    )
    return finding.with_advice(join_paragraphs([check, _("Otherwise {advice}", advice=finding.advice)]))


def lost_peer_address_finding(nodes: Sequence[NodeFacts], *, survey: Survey | None = None) -> Finding | None:
    """Return one finding for those of the hosts that advertise an address which leads nowhere.

    It leaves no host out, because a NAT may forward that address for every host but the one behind it.
    """
    moved = [node for node in nodes if node.lost_peer_addresses]
    if not moved:
        return None
    if survey is not None and moved[0].is_healthy and len(moved[0].members or ()) == 1:
        return _sole_member_address_finding(survey, moved[0])
    return _PEER_ADDRESS_GONE.build_finding(
        moved[0].name if len(moved) == 1 else None,
        len(moved),
        hosts=", ".join(node.name for node in moved),
        addresses=", ".join(address for node in moved for address in node.lost_peer_addresses),
        advice=new_address_advice(survey) if survey is not None else None,
    )
