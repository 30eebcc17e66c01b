"""Diagnose a cluster without a quorum: whether every voter is accounted for, who survives, and whether a start is enough."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import combinations

from fleetrecover.cluster.bumps import find_run_awaiting_raise
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.histories import group_nodes_by_history
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.interrupted import (
    PostResetMembership,
    post_reset_membership,
    was_survivor_disk_replaced,
    was_survivor_lost_after_undo,
)
from fleetrecover.cluster.members import ClusterMember, quorum, voting_members
from fleetrecover.cluster.obstacles import has_unread_data
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.placement import can_elect_leader, find_misplaced_members
from fleetrecover.cluster.replica import By, Replica, find_rebootstrapped_hosts, have_diverged
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.advice import RESTORE_FILE_OR_URL
from fleetrecover.diagnosis.data_advice import (
    lost_survivor_advice,
    rebuild_database_advice,
    restore_database_advice,
    restore_latest_backup_advice,
)
from fleetrecover.diagnosis.finding import (
    Finding,
    FindingType,
    Severity,
    find_error_forbidding_remedy,
    sort_by_severity,
)
from fleetrecover.diagnosis.result import Diagnosis, Verdict, build_blocked_diagnosis
from fleetrecover.diagnosis.rules.certificates import certificate_validity_findings, expired_quorum_finding
from fleetrecover.diagnosis.rules.contents import differing_before_raise_finding, no_agreed_content_finding
from fleetrecover.diagnosis.rules.damage import explain_no_survivor_by_damage
from fleetrecover.diagnosis.rules.elections import (
    describe_why_no_leader,
    failed_start_finding,
    peers_cannot_connect_finding,
)
from fleetrecover.diagnosis.rules.histories import DIVERGED, data_elsewhere_finding, diverged_histories_finding
from fleetrecover.diagnosis.rules.hosts import (
    first_host_obstacle_finding,
    host_obstacle_findings,
    survivor_obstacle_finding,
)
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP, runtime_down_finding
from fleetrecover.diagnosis.rules.members import (
    access_denied_finding,
    leader_without_reads_finding,
    misplaced_member_finding,
)
from fleetrecover.diagnosis.rules.prerequisites import missing_tool_findings
from fleetrecover.diagnosis.rules.reachability import (
    NO_SURVIVOR,
    unaccounted_voters_finding,
    unreachable_survivor_finding,
    unresponsive_finding,
    validate_dead_and_survivor,
)
from fleetrecover.diagnosis.rules.replicas import (
    WAL_UNREAD,
    ahead_of_run_finding,
    ahead_of_survivor_finding,
    node_with_newest_database,
    record_discarded_databases,
    survivor_choice_findings,
    unreadable_data_finding,
    writes_missing_from_wal_finding,
)
from fleetrecover.diagnosis.rules.runs import block_if_restore_is_open, open_run_finding
from fleetrecover.diagnosis.rules.symptoms import slow_disk_finding
from fleetrecover.diagnosis.rules.unknown import absent_disk_findings
from fleetrecover.diagnosis.rules.versions import recheck_images_for_survivor
from fleetrecover.facts import IN_CONTAINER, RESEED, UNKNOWN_DATA_DIR, NodeFacts, Survey
from fleetrecover.language import N_, Ours, _, join_text, ngettext
from fleetrecover.survivor.accounting import (
    find_unaccounted_voters,
    find_unqueried_quorum,
    members_to_account_for,
    running_voter_hosts,
)
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.evidence import (
    best_known_members,
    build_survivor_candidates,
    choose_survivor_and_assess_loss,
    weaken_proof_for_earlier_runs,
)
from fleetrecover.survivor.startable import find_startable_hosts
from fleetrecover.util.text import join_host_messages


@dataclass(frozen=True)
class _Outage:
    """The inputs of the rules below. Each rule returns a diagnosis, or None to pass the outage on to the next rule."""

    survey: Survey
    options: RecoverOptions
    members: tuple[ClusterMember, ...]
    candidates: tuple[Candidate, ...]
    bootstrapped: Mapping[str, str]  # the hosts that started a new, empty cluster
    findings: list[Finding]
    run: ActiveRun | None

    def build_blocked_diagnosis(self, cause: Finding, choice: Choice | NoChoice | None = None) -> Diagnosis:
        """Return the diagnosis that `cause` allows no safe remedy."""
        chosen = choice if isinstance(choice, Choice) else None
        return build_blocked_diagnosis(cause, self.members, chosen, self.findings, self.run)

    @cached_property
    def possibly_serving_hosts(self) -> Sequence[str]:
        """The hosts whose running etcd could not be queried, if they may be a working quorum."""
        running = running_voter_hosts(self.survey, self.members)
        if not can_elect_leader(self.survey, self.members, running, sure=True):
            return ()
        return find_unqueried_quorum(self.survey, self.members)

    def startable_hosts(self, choice: Choice | NoChoice) -> tuple[str, ...]:
        """Return the hosts that may start on their own data. `--survivor` asks for a reset instead."""
        if isinstance(choice, NoChoice) or self.options.survivor is not None:
            return ()
        disqualified = frozenset(each.host for each in choice.aside)
        return find_startable_hosts(self.survey, self.options, self.members, disqualified)


def diagnose_without_quorum(
    survey: Survey, options: RecoverOptions, found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """Diagnose an unavailable cluster. `found` are the findings so far, and `run` is the open run."""
    bootstrapped = find_rebootstrapped_hosts(survey)
    candidates = tuple(each for each in build_survivor_candidates(survey, options) if each.host not in bootstrapped)
    members = best_known_members(survey, candidates)
    validate_dead_and_survivor(survey, options, members_to_account_for(survey, options, members))
    if run is not None:
        can_resume = run.survivor not in options.dead and any(node.log is not None for node in survey.nodes)
        found.append(open_run_finding(run, can_finish=can_resume))
    outage = _Outage(
        survey=survey,
        options=options,
        members=members,
        candidates=candidates,
        bootstrapped=bootstrapped,
        findings=found,
        run=run,
    )
    return (
        _block_if_leader_is_reported(outage)
        or _block_if_certificates_expired(outage)
        or _diagnose_open_run(outage)
        or _block_if_raise_would_spread_content(outage)
        or _block_if_no_content_is_agreed(outage)
        or _choose_survivor_and_diagnose(outage)
    )


def _block_if_leader_is_reported(outage: _Outage) -> Diagnosis | None:
    """A member that reports a leader has a quorum behind it, so a reset would create a second cluster."""
    leader = leader_without_reads_finding(outage.survey, outage.members)
    if leader is None:
        return None
    return outage.build_blocked_diagnosis(
        access_denied_finding(outage.survey) or _stalled_disk_finding(outage.survey.nodes) or leader
    )


def _block_if_certificates_expired(outage: _Outage) -> Diagnosis | None:
    """With expired certificates, the recovered cluster could not form a quorum either."""
    survey = outage.survey
    expired = expired_quorum_finding(survey)
    if expired is None:
        return None
    if outage.run is None and find_unaccounted_voters(survey, outage.options, outage.members):
        return None  # a later rule blocks it, and those voters may have valid certificates
    with_data = [node for node in survey.nodes if node.has_member_data]
    if not any(any(certificate_validity_findings(survey, node)) for node in with_data):
        return None  # only hosts without data have them, and those are left out
    diagnosis = outage.build_blocked_diagnosis(expired)
    if any(node.running_containers for node in survey.nodes):
        return diagnosis  # a running member may still serve the connections that it has
    return replace(diagnosis, verdict=Verdict.QUORUM_LOST)


def _diagnose_open_run(outage: _Outage) -> Diagnosis | None:
    """A run that has moved data must end as it began, because the disks no longer show what it chose from."""
    run = outage.run
    restoring = block_if_restore_is_open(run, outage.members, outage.findings)
    if restoring is not None:
        return restoring
    if run is None or not run.has_moved_data or run.kind == Remedy.REPAIR:  # a repair has chosen no survivor
        return None
    return diagnose_run_to_resume(
        outage.survey, outage.options, outage.members, outage.candidates, outage.findings, run
    )


def _block_if_raise_would_spread_content(outage: _Outage) -> Diagnosis | None:
    """A raise gives every member the data of one, so only the operator may choose among members that differ."""
    differing = differing_before_raise_finding(outage.survey, outage.options)
    if differing is None:
        return None
    return replace(outage.build_blocked_diagnosis(differing), verdict=Verdict.QUORUM_LOST)


def _block_if_no_content_is_agreed(outage: _Outage) -> Diagnosis | None:
    """The logs would choose a survivor, whose database may be the faulty one. An unreachable voter may settle that."""
    undecided = no_agreed_content_finding(outage.survey)
    if undecided is None:
        return None
    return _block_if_voters_unreachable(outage, NoChoice(undecided.message)) or outage.build_blocked_diagnosis(
        undecided
    )


def _choose_survivor_and_diagnose(outage: _Outage) -> Diagnosis:
    """Choose the survivor, and then try the rules that block a recovery whichever member that is."""
    survey, options, members = outage.survey, outage.options, outage.members
    choice = _choose_runnable_survivor(survey, options, outage.candidates, members, outage.bootstrapped)
    choice = weaken_proof_for_earlier_runs(survey, choice)
    if isinstance(choice, Choice):
        choice = record_discarded_databases(survey, options, choice)
    outage.findings.extend(survivor_choice_findings(survey, choice))
    outage.findings.extend(misplaced_member_finding(survey, each) for each in find_misplaced_members(survey, members))
    for rule in (
        _block_if_voters_unreachable,
        _block_if_logs_diverged,
        _block_if_members_fail_to_elect,
        _block_if_quorum_may_serve,
    ):
        diagnosis = rule(outage, choice)
        if diagnosis is not None:
            return diagnosis
    if isinstance(choice, NoChoice):
        return _diagnose_without_candidate(outage, choice)
    return _diagnose_with_survivor(survey, options, members, choice, outage.findings, outage.run)


def _block_if_voters_unreachable(outage: _Outage, choice: Choice | NoChoice) -> Diagnosis | None:
    """An unreachable voter may be serving on the other side of a partition."""
    unreachable = find_unaccounted_voters(outage.survey, outage.options, outage.members)
    if not unreachable:
        return None
    at_hand = [
        node for node in outage.survey.nodes if node.log is not None or (ssh_responds(node) and not node.is_accessible)
    ]
    if isinstance(choice, Choice) and len(at_hand) < quorum(len(voting_members(outage.members))):
        # `--dead` leads to a rebuild, which this would stop next.
        outage.findings.extend(
            filter(None, [survivor_obstacle_finding(outage.survey, outage.survey.node(choice.survivor))])
        )
    return outage.build_blocked_diagnosis(
        _unreachable_voters_finding(outage.survey, outage.options, outage.members, unreachable), choice
    )


def _block_if_logs_diverged(outage: _Outage, choice: Choice | NoChoice) -> Diagnosis | None:
    """Each side may have acknowledged writes, so only the operator may choose between them."""
    diverged = _diverged_logs_finding(outage.survey, choice, outage.possibly_serving_hosts)
    if diverged is None:
        return None
    return outage.build_blocked_diagnosis(diverged, choice)


def _block_if_members_fail_to_elect(outage: _Outage, choice: Choice | NoChoice) -> Diagnosis | None:
    """Members that cannot talk to each other, or whose disks stall, would fail in the same way after a recovery."""
    survey, ready = outage.survey, outage.startable_hosts(choice)
    cause = peers_cannot_connect_finding(survey, outage.members, ready)
    running = [name for name in ready if survey.node(name).running_containers]
    if cause is None and can_elect_leader(survey, outage.members, running):
        cause = _stalled_disk_finding(survey.nodes)  # there is nothing to start
    if cause is None:
        return None
    diagnosis = outage.build_blocked_diagnosis(cause, choice)
    return diagnosis if outage.possibly_serving_hosts else replace(diagnosis, verdict=Verdict.QUORUM_LOST)


def _block_if_quorum_may_serve(outage: _Outage, choice: Choice | NoChoice) -> Diagnosis | None:
    """Running members that could not be queried may be a working quorum. Only a restart on their own data is safe."""
    survey, unqueried = outage.survey, outage.possibly_serving_hosts
    if not unqueried:
        return None
    ready = outage.startable_hosts(choice)
    need_only_restart = all(name in ready and survey.node(name).runs_with_old_ca for name in unqueried)
    if need_only_restart and can_elect_leader(survey, outage.members, ready):
        return None
    return outage.build_blocked_diagnosis(
        access_denied_finding(survey) or unresponsive_finding(survey, unqueried), choice
    )


def _diagnose_without_candidate(outage: _Outage, choice: NoChoice) -> Diagnosis:
    """A WAL that could not be read may still be eligible. A snapshot is advised only if there is no such WAL."""
    survey, options, members = outage.survey, outage.options, outage.members
    unread = unreadable_data_finding(survey, options, None)
    if unread is not None:
        return build_blocked_diagnosis(
            unread, members, None, _drop_repeated_finding(outage.findings, unread), outage.run
        )
    default = None
    if options.survivor:
        default = choose_survivor_and_assess_loss(
            survey, replace(options, survivor=None), outage.candidates, members, outage.bootstrapped
        )
    return _diagnose_without_survivor(
        survey, options, known=members, choice=choice, other=default, found=outage.findings, run=outage.run
    )


def _stalled_disk_finding(nodes: Sequence[NodeFacts]) -> Finding | None:
    """Return the finding for slow disks, if they keep these members from serving."""
    slow = slow_disk_finding(nodes)
    return slow if slow is not None and slow.waits else None


def _drop_repeated_finding(found: Sequence[Finding], cause: Finding) -> list[Finding]:
    """Return the findings without the one that `cause` repeats with more advice."""
    return [each for each in found if each.message != cause.message]


def _unreachable_voters_finding(
    survey: Survey, options: RecoverOptions, known: Sequence[ClusterMember], away: Sequence[str]
) -> Finding:
    """Return the finding for voters that cannot be stopped. If only their container engines are down, that is the cause."""
    missing = unaccounted_voters_finding(
        survey, away, members_to_account_for(survey, options, known), dead=options.dead
    )
    without_engine = [node for node in survey.nodes if node.name in away and node.reachable and not node.is_accessible]
    if len(without_engine) < len(away):
        return missing
    causes = [runtime_down_finding(survey, node) for node in without_engine]
    message = join_host_messages({node.name: each.message for node, each in zip(without_engine, causes, strict=True)})
    cures = (each.next_steps for each in causes)
    return replace(missing, message=message, headline=True).with_advice(*cures)


def _choose_runnable_survivor(
    survey: Survey,
    options: RecoverOptions,
    candidates: Sequence[Candidate],
    known: Sequence[ClusterMember],
    rebootstrapped_hosts: Mapping[str, str],
) -> Choice | NoChoice:
    """Choose the survivor. Among WALs that end at the same entry, prefer a host that can run etcd as it is."""
    choice = choose_survivor_and_assess_loss(survey, options, candidates, known, rebootstrapped_hosts)
    if options.survivor is not None or isinstance(choice, NoChoice):
        return choice

    def can_run_etcd(host: str) -> bool:
        node = survey.node(host)
        return (
            own_container(survey, node) is not None and not survivor_obstacle_finding(survey, node) and not node.damage
        )

    ends = {candidate.host: candidate.last_term_and_index for candidate in candidates}
    equal = (host for host in choice.ranking if ends.get(host) == ends[choice.survivor] and can_run_etcd(host))
    for host in () if can_run_etcd(choice.survivor) or survey.node(choice.survivor).damage else equal:
        other = choose_survivor_and_assess_loss(
            survey, replace(options, survivor=host), candidates, known, rebootstrapped_hosts
        )
        if isinstance(other, Choice) and other.proof is choice.proof and not other.loses:
            why = _("its WAL ends at the same entry as that of {first}, which cannot run etcd", first=choice.survivor)
            return replace(other, overridden=False, why=why, beyond=choice.beyond)
    return choice


def _diagnose_without_survivor(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    choice: NoChoice,
    other: Choice | NoChoice | None,
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    """Diagnose a cluster without an eligible survivor. `other` is the choice that would be made without `--survivor`."""
    nodes = [node for node in survey.nodes if node.name not in options.dead]
    are_empty = all(node.is_accessible and not node.has_member_data and node.db is None for node in nodes)
    cause = _no_survivor_finding(choice, other, _manual_salvage_advice(survey, options, choice), are_empty=are_empty)
    if not choice.contradiction and not isinstance(other, Choice):
        cause = explain_no_survivor_by_damage(survey, cause)
    unlocated = next((each for each in found if each.code in (IN_CONTAINER, UNKNOWN_DATA_DIR)), None)
    unlocated = unlocated or _unread_hosts_finding(survey, found, other)
    if unlocated is not None and not choice.contradiction:
        cause = unlocated
    elif (elsewhere := data_elsewhere_finding(survey)) is not None:
        found = [*found, elsewhere]
    named = survey.node(options.survivor) if options.survivor is not None else None
    if named is not None and not named.is_accessible:
        return build_blocked_diagnosis(
            unreachable_survivor_finding(survey, named, cause.advice), known, None, found, run
        )
    nobody = build_blocked_diagnosis(cause, known, None, found, run)
    return nobody if choice.contradiction else replace(nobody, verdict=Verdict.QUORUM_LOST)


def _unread_hosts_finding(survey: Survey, found: Sequence[Finding], other: Choice | NoChoice | None) -> Finding | None:
    """Return the cause that comes before "no survivor": a reachable host whose data is unread may have the survivor's."""
    unread = [node.name for node in survey.nodes if has_unread_data(node)]
    if not unread or isinstance(other, Choice):
        return None
    errors = (each for each in found if each.node in unread and each.severity is Severity.ERROR and each.advice)
    return next(errors, None) or WAL_UNREAD.build_finding(
        unread[0],
        len(unread),
        names=", ".join(unread),
        problems=_("no directory that is known to be etcd's was read"),
        advice=_("`{survey}` shows what was found there"),
    )


def _describe_quorum_loss(voters: int, run: ActiveRun | None) -> str:
    if run is not None and run.kind == Remedy.REPAIR:
        return _("quorum was lost during the repair by run {run}", run=run.run)
    return ngettext("its only voter has no leader", "none of {count} voters has a leader", voters, count=voters)


def _diagnose_with_survivor(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    choice: Choice,
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    """Diagnose a cluster with an eligible survivor: a start is enough, a reset is needed, or both are blocked."""
    aside = frozenset(found.host for found in choice.aside)
    ready = find_startable_hosts(survey, options, known, aside)
    # The disks that are not mounted may be a quorum, and nothing below is true of them.
    if any(absent_disk_findings(survey)) and not can_elect_leader(survey, known, ready):
        unread = unreadable_data_finding(survey, options, choice.survivor)
        if unread is not None:
            return build_blocked_diagnosis(unread, known, choice, _drop_repeated_finding(found, unread), run)
    # A disk that cannot survive may still have newer data, which the recovery would silently lose.
    ahead = ahead_of_survivor_finding(survey, options, choice)
    if ahead is not None:
        return replace(build_blocked_diagnosis(ahead, known, choice, found, run), verdict=Verdict.QUORUM_LOST)
    stuck = block_if_start_is_obstructed(survey, options, known, aside=aside, choice=choice, found=found, run=run)
    if stuck is not None:
        return stuck
    voters = voting_members(known)
    remedy = Remedy.RESET
    why = _describe_quorum_loss(len(voters), run)
    moved = [each.host for each in find_misplaced_members(survey, known) if each.host in ready]
    if moved and len(ready) >= quorum(len(voters)):
        why = _("the cluster knows {hosts} by an old peer address", hosts=", ".join(moved))
    must_rebuild = options.survivor is not None or options.confirmed_remedy is Remedy.RESET
    if choice.outdated:
        # Clients have seen later revisions, and only a rebuild can raise the revision above those.
        why = choice.outdated
    elif not options.keep_revision and (undone := find_run_awaiting_raise(survey)):
        why = _("the undo of run {run} has put back data below the revision that clients have seen", run=undone)
    elif not must_rebuild and can_elect_leader(survey, known, ready):
        remedy = Remedy.START
        failures = {name: failed_start_finding(survey, survey.node(name)) for name in ready}
        able = [name for name in ready if failures[name] is None]
        if can_elect_leader(survey, known, able):
            why = describe_why_no_leader(survey, known, able)
        else:
            # The log cannot show whether the cause was fixed since, so a start is still allowed.
            exits = list(filter(None, failures.values()))
            explained = {(CRASH_LOOP.code, each.node) for each in exits}
            found, why = (
                [*exits, *(each for each in found if (each.code, each.node) not in explained)],
                exits[0].message,
            )
    # A new member gets the WAL, so it would never get writes that are only in the survivor's database.
    lacking = (
        writes_missing_from_wal_finding(survey, [survey.node(choice.survivor)]) if remedy is Remedy.RESET else None
    )
    if lacking is not None:
        return replace(build_blocked_diagnosis(lacking, known, choice, found, run), verdict=Verdict.QUORUM_LOST)
    if remedy is Remedy.RESET:
        elsewhere = _survivor_in_backup_finding(survey.node(choice.survivor))
        if elsewhere is not None:
            return replace(build_blocked_diagnosis(elsewhere, known, choice, found, run), verdict=Verdict.QUORUM_LOST)
        # A WAL that could not be read may be ahead of the survivor's.
        unread = unreadable_data_finding(survey, options, choice.survivor)
        if unread is not None:
            return build_blocked_diagnosis(unread, known, choice, _drop_repeated_finding(found, unread), run)
        reseeds = RESEED in (options.method, run.method if run is not None else "")
        found = recheck_images_for_survivor(survey, choice.survivor, options.dead, found, joins=not reseeds)
    if remedy is Remedy.START and (barrier := find_error_forbidding_remedy(remedy, found)) is not None:
        why = barrier.message
    return Diagnosis(
        Verdict.QUORUM_LOST,
        remedy,
        known,
        sort_by_severity(found),
        choice=choice,
        open_run=run,
        why=why,
        startable=ready,
    )


SURVIVOR_IN_BACKUP = FindingType(
    "set-aside",
    Severity.ERROR,
    N_("the recovery needs {node}'s data, which run {run} has moved to a backup"),
    N_("`{undo}` restores it; then `{recover}` recovers from it"),
)


def _survivor_in_backup_finding(node: NodeFacts) -> Finding | None:
    """Return a finding if the survivor's data is in an open run's backup, which a new run does not read."""
    run_dir = next((run_dir for run_dir in node.open_run_dirs() if run_dir.original), None)
    if run_dir is None or node.has_member_data:
        return None
    return SURVIVOR_IN_BACKUP.build_finding(node.name, run=run_dir.run, undo=Ours(("undo", run_dir.run)))


def _manual_salvage_advice(survey: Survey, options: RecoverOptions, choice: NoChoice) -> str:
    """Return the advice for salvaging data without a survivor: from a complete WAL, else from the newest database."""
    whole = next(
        (advice for aside in choice.aside if (advice := rebuild_database_advice(survey, survey.node(aside.host)))), ""
    )
    left = node_with_newest_database(survey, options)
    if whole or left is None:
        return whole or restore_latest_backup_advice(survey)
    return _("{restore}; writes that are only in its WAL are lost", restore=restore_database_advice(left))


def _no_survivor_finding(
    choice: NoChoice, other: Choice | NoChoice | None, salvage_advice: str, *, are_empty: bool = False
) -> Finding:
    """Return the finding for a cluster without an eligible survivor.

    `other` is the choice that would be made without `--survivor`. `salvage_advice` is the advice for salvaging data, or "".
    `are_empty` means that every host was read, and has nothing to inspect.
    """
    advice = _(
        "`{snapshot_list}` shows what can be restored. To see what is left of a member's data, copy it to this machine "
        "and run `{inspect}`",
        inspect=Ours(("inspect", "DIR")),
    )
    if are_empty:
        advice = _("`{snapshot_list}` shows what can be restored. {elsewhere}", elsewhere=RESTORE_FILE_OR_URL)
    if salvage_advice and not choice.contradiction:
        advice = join_text("; ", (salvage_advice, advice))
    if isinstance(other, Choice):
        advice = _("leave --survivor out: {survivor} would be the survivor", survivor=other.survivor)
    finding = (DIVERGED if choice.contradiction else NO_SURVIVOR).build_finding(
        None, problem=choice.reason, advice=advice
    )
    # Without `--survivor`, the reason says why each of these WALs cannot be used.
    return replace(finding, hosts=tuple(each.host for each in choice.aside)) if other is None else finding


def _diverged_logs_finding(survey: Survey, choice: Choice | NoChoice, unqueried_hosts: Sequence[str]) -> Finding | None:
    """Return a finding if the readable WALs have diverged, or if empty members run beside members with data."""
    contradiction = isinstance(choice, NoChoice) and choice.contradiction
    empty = any(Replica.from_node(survey.node(name)).is_empty for name in unqueried_hosts)
    falls = any(
        have_diverged(one, other, By.REVISION_ORDER)
        for one, other in combinations(survey.nodes, 2)
        if one.log and other.log
    )
    sides = group_nodes_by_history(survey) if contradiction or empty or falls else ()
    if len(sides) < 2:
        return None
    return diverged_histories_finding(
        survey, sides, choice.reason if isinstance(choice, NoChoice) and contradiction else ""
    )


SURVIVOR_FIXED = FindingType(
    "pinned-survivor", Severity.ERROR, "{problem}", meaning=N_("an open run cannot resume from its survivor")
)


def diagnose_run_to_resume(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    candidates: Sequence[Candidate],
    found: list[Finding],
    run: ActiveRun,
) -> Diagnosis:
    """Diagnose a cluster whose open run has already moved data. The survivor of that run cannot change."""
    problem = _describe_why_run_cannot_resume(survey, options, run)
    if problem:
        advice = lost_survivor_advice(survey, options.dead, run)
        if all(node.name != run.survivor for node in survey.nodes):
            advice = _(
                "if one of these hosts was called {survivor}, give it that name in hosts.toml again; "
                "otherwise {otherwise}",
                survivor=run.survivor,
                otherwise=advice,
            )
        cause = SURVIVOR_FIXED.build_finding(run.survivor, problem=problem, advice=advice)
        return build_blocked_diagnosis(cause, known, None, found, run)
    labels = {member.id: member.label for member in known}
    choice = weaken_proof_for_earlier_runs(survey, choose_survivor(candidates, labels, run.survivor))
    if is_reset_copy_installed(survey.node(run.survivor), run.run):
        # The WAL in place belongs to the reset copy, a new cluster. It proves nothing about the old one.
        choice = _survivor_choice_of_run(run)
    ahead = ahead_of_run_finding(survey, options, run)
    if ahead is not None:
        return build_blocked_diagnosis(ahead, known, choice if isinstance(choice, Choice) else None, found, run)
    stuck = block_if_etcd_cannot_run(survey, [run.survivor], known, _survivor_choice_of_run(run), found, run)
    if stuck is not None:
        return stuck
    grown = post_reset_membership(survey, options.dead, run.run, run.survivor)
    if grown is not None and not grown.can_form_quorum:
        return _block_for_missing_new_voters(
            survey, grown, known, choice if isinstance(choice, Choice) else None, found, run
        )
    why = _("run {run} is in progress, with survivor {survivor}", run=run.run, survivor=run.survivor)
    return Diagnosis(
        Verdict.QUORUM_LOST,
        Remedy.RESET,
        known,
        sort_by_severity(found),
        choice=choice if isinstance(choice, Choice) else _survivor_choice_of_run(run),
        open_run=run,
        why=why,
    )


def _describe_why_run_cannot_resume(survey: Survey, options: RecoverOptions, run: ActiveRun) -> str:
    """Return why a run cannot resume from its survivor, or "" if it can."""
    if all(node.name != run.survivor for node in survey.nodes):
        return _("run {run} has chosen {survivor}, which is not in this inventory", run=run.run, survivor=run.survivor)
    if not survey.node(run.survivor).is_accessible:
        return _(
            "run {run} has chosen {survivor} and moved data, but {survivor} is unreachable",
            run=run.run,
            survivor=run.survivor,
        )
    if options.survivor not in (None, run.survivor):
        return _(
            "run {run} has chosen {run_survivor} and moved data, so the survivor cannot change to {requested}",
            run=run.run,
            run_survivor=run.survivor,
            requested=options.survivor,
        )
    if was_survivor_lost_after_undo(survey, run):
        return _(
            "run {run} is still open on other hosts, and its survivor {survivor} lost its data after the undo there",
            run=run.run,
            survivor=run.survivor,
        )
    if was_survivor_disk_replaced(survey, run):
        return _(
            "run {run} has chosen {survivor} and moved data, but the data on {survivor} is gone",
            run=run.run,
            survivor=run.survivor,
        )
    if run.survivor in options.dead:
        return _(
            "run {run} has chosen {survivor} and moved data, so {survivor} cannot be --dead now",
            run=run.run,
            survivor=run.survivor,
        )
    return ""


def _block_for_missing_new_voters(
    survey: Survey,
    grown: PostResetMembership,
    known: tuple[ClusterMember, ...],
    choice: Choice | None,
    found: list[Finding],
    run: ActiveRun,
) -> Diagnosis:
    """Block the run because voters that it has added are unreachable, and the survivor has no quorum without them."""
    away = grown.away
    # A reachable host may have the same name as a missing member, which is then named by its ID.
    labels = [member.label if survey.accessible_node(member.label) is None else member.id_label for member in away]
    names = join_text(", ", labels)
    so = _(
        "there is no quorum without {names}, added as a voter after {survivor} was reset",
        names=names,
        survivor=run.survivor,
    )
    if run.method == RESEED:
        so = _(
            "there is no quorum without {names}, reseeded from {survivor} as a voter",
            names=names,
            survivor=run.survivor,
        )
    cause = unaccounted_voters_finding(survey, labels, away, so)
    kept = _("{advice}; writes since the {method} are preserved", advice=cause.advice, method=run.method)
    # The voters that are absent or dead may have committed writes without the reachable ones.
    if grown.voters - 1 - len(grown.at_hand) >= quorum(grown.voters):
        kept = _(
            "{advice}. They may have taken writes since the {method}, which that loses",
            advice=cause.advice,
            method=run.method,
        )
    return build_blocked_diagnosis(replace(cause, node=None).with_advice(kept), known, choice, found, run)


def _survivor_choice_of_run(run: ActiveRun) -> Choice:
    return Choice(
        survivor=run.survivor,
        why=_("chosen by run {run}, which has already moved data", run=run.run),
        proof=ProofKind.BEST,
        logs_needed=0,
        logs_read=0,
        voters=0,
        missing=(),
        ranking=(run.survivor,),
    )


def block_if_start_is_obstructed(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    aside: frozenset[str],
    choice: Choice,
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis | None:
    """Return a blocked diagnosis if a host's condition prevents a plain start, or else the start of the survivor."""
    enough = quorum(len(voting_members(known)))
    able = find_startable_hosts(survey, options, known, aside, files=False)
    must_raise = choice.outdated or (not options.keep_revision and find_run_awaiting_raise(survey))
    starts = options.survivor is None and not must_raise and len(able) >= enough
    if starts and len(find_startable_hosts(survey, options, known, aside)) >= enough:
        return None
    return block_if_etcd_cannot_run(survey, able if starts else (choice.survivor,), known, choice, found, run)


def block_if_etcd_cannot_run(
    survey: Survey,
    hosts: Sequence[str],
    known: tuple[ClusterMember, ...],
    choice: Choice | None,
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis | None:
    """Return a blocked diagnosis if etcd cannot run on one of these hosts, for example for a missing file."""
    cause = next(
        (each for host in hosts if (each := first_host_obstacle_finding(survey, survey.node(host))) is not None), None
    )
    if cause is None:
        return None
    # The operator can then remove the obstacles of all hosts before the next try.
    obstacles = [each for node in survey.nodes if node.is_accessible for each in host_obstacle_findings(survey, node)]
    if choice is not None and list(hosts) == [choice.survivor] and len(voting_members(known)) > 1:  # a rebuild
        obstacles += missing_tool_findings(survey, survey.node(choice.survivor), survivor=True)
    return replace(
        build_blocked_diagnosis(cause, known, choice, [*found, *obstacles], run), verdict=Verdict.QUORUM_LOST
    )
