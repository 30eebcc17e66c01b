"""Diagnose a cluster that has a quorum: whether it has the newest data, and which members need repair."""

from collections.abc import Sequence
from dataclasses import replace
from shlex import quote

from fleetrecover.cluster.histories import (
    find_nodes_ahead_of_cluster,
    hide_data_of_hosts,
    histories_of_host_groups,
    hosts_discarded_by_run,
)
from fleetrecover.cluster.instances import find_current_instance, find_renamed_instance
from fleetrecover.cluster.interrupted import list_idle_undos
from fleetrecover.cluster.members import ClusterMember, live_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.removed_members import find_split_brain_sides
from fleetrecover.cluster.runs import ActiveRun, can_undo
from fleetrecover.cluster.symptoms import CORRUPT, NOSPACE, raised_alarm_kinds
from fleetrecover.diagnosis.data_advice import conflict_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_type_of, sort_by_severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict, build_blocked_diagnosis
from fleetrecover.diagnosis.rules.callers import outside_callers_finding
from fleetrecover.diagnosis.rules.contents import no_agreed_content_finding, survivor_without_raft_snapshot_finding
from fleetrecover.diagnosis.rules.damage import undecided_content_finding
from fleetrecover.diagnosis.rules.histories import ahead_of_cluster_finding, wiped_cluster_finding, with_conflict_sides
from fleetrecover.diagnosis.rules.members import (
    SPLIT_BRAIN,
    duplicate_member_name_findings,
    membership_findings,
    returned_member_findings,
    second_quorum_finding,
)
from fleetrecover.diagnosis.rules.reachability import (
    NO_SURVIVOR,
    unaccounted_voters_finding,
    unreachable_survivor_finding,
    validate_dead_and_survivor,
)
from fleetrecover.diagnosis.rules.replicas import restarted_wal_finding, writes_missing_from_wal_finding
from fleetrecover.diagnosis.rules.runs import BACKUPS_REMAIN, block_if_restore_is_open, open_run_finding
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, _, join_text
from fleetrecover.survivor.accounting import find_unaccounted_voters
from fleetrecover.survivor.choice import Choice, ProofKind

NO_MEMBER_LIST = FindingType(
    "no-member-list", Severity.ERROR, N_("no healthy member returned a member list"), N_("check again in a minute")
)


def diagnose_with_quorum(
    survey: Survey, options: RecoverOptions, live: Sequence[NodeFacts], found: list[Finding], run: ActiveRun | None
) -> Diagnosis:
    """Diagnose an available cluster. `live` are the healthy nodes, `found` the findings so far, and `run` the open run."""
    known = live_members(survey, live)
    validate_dead_and_survivor(survey, options, known)
    # A repair would wipe a node that may belong to a second live cluster.
    beside = second_quorum_finding(survey, known)
    if beside is not None:
        return build_blocked_diagnosis(beside, known, None, found, run)
    sides = find_split_brain_sides(survey)
    # A repair would replace a disk that has more than the cluster. In a split brain there is no one cluster to compare with.
    better = find_nodes_ahead_of_cluster(survey, hosts_discarded_by_run(survey, run)) if not sides else ()
    if better:
        return build_blocked_diagnosis(
            ahead_of_cluster_finding(survey, better, options.survivor), known, None, found, run
        )
    less = wiped_cluster_finding(survey, live)
    if less is not None:
        # Do not advise deleting backups that may hold the missing data.
        found = [less, *(finding for finding in found if finding.code != BACKUPS_REMAIN.code)]
    degrading = list(membership_findings(survey, live, known, options))
    degrading += [each for each in found if each.severity is not Severity.INFO and finding_type_of(each.code).degrades]
    degrading += returned_member_findings(survey, options, known)
    found += [*degrading, *duplicate_member_name_findings(known)]
    if sides:
        return _diagnose_split_brain(survey, sides, known, found, run)
    stuck = restarted_wal_finding(survey, live)
    if stuck is not None:
        return build_blocked_diagnosis(stuck, known, None, found, run)
    restoring = block_if_restore_is_open(run, known, found)
    if restoring is not None:
        return replace(restoring, verdict=Verdict.DEGRADED)
    if not known:
        return build_blocked_diagnosis(NO_MEMBER_LIST.build_finding(None), known, None, found, run)
    # Only the operator can tell whose content is right, and a new member would get that of whichever member leads.
    undecided = no_agreed_content_finding(survey) or undecided_content_finding(survey)
    if undecided is None and run is None:  # a run that has begun to remove members has to go on
        undecided = survivor_without_raft_snapshot_finding(survey, options.survivor)
    if undecided is not None:
        return replace(build_blocked_diagnosis(undecided, known, None, found, run), verdict=Verdict.DEGRADED)
    return _diagnose_and_choose_remedy(survey, options, known, degrading, found, run)


def _diagnose_and_choose_remedy(
    survey: Survey,
    options: RecoverOptions,
    known: tuple[ClusterMember, ...],
    degrading: list[Finding],
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    """Choose the remedy for one available cluster. `degrading` are those of the findings that make it degraded."""
    whole = not any(finding_type_of(finding.code).needs_repair and not finding.waits for finding in degrading)
    changes_members = not whole
    # A new member gets the WAL, so it would never get writes that are only in a database.
    lacking = None if whole else writes_missing_from_wal_finding(survey, survey.healthy_nodes)
    if lacking is not None:
        return build_blocked_diagnosis(lacking, known, None, found, run)
    whole = whole and not would_clear_nospace_alarm(survey)
    whole = whole and not any(node.donor for node in survey.nodes)
    whole = (
        whole
        and not _runs_with_force_new_cluster(survey, known)
        and not any(find_renamed_instance(survey, node) for node in survey.nodes)
    )
    if run is not None:
        found.append(open_run_finding(run, undoable=can_undo(survey, run.run)))
    closing = Remedy.FINISH if run or list_idle_undos(survey) else Remedy.NONE
    if not degrading:
        return Diagnosis(
            Verdict.HEALTHY, closing, known, sort_by_severity(found), open_run=run, why=_describe_healthy_members(known)
        )
    remedy = closing if whole else Remedy.REPAIR
    outside = outside_callers_finding(survey)
    may_be_one_side = outside is not None and outside.severity is Severity.ERROR
    # The callers may have the cluster's data, so this side is neither rebuilt nor called recovered. A cure that changes no
    # member is safe on either side, and an open run must be able to end. test_one_answering_caller_blocks_a_sole_member
    if outside is not None and may_be_one_side and run is None and (changes_members or remedy is Remedy.NONE):
        return build_blocked_diagnosis(outside, known, None, found, run)
    vain = _unusable_survivor_finding(survey, options) if remedy is Remedy.REPAIR else None
    if vain is not None:
        return replace(build_blocked_diagnosis(vain, known, None, found, run), verdict=Verdict.DEGRADED)
    why = _(
        "the cluster has quorum, but {message}",
        message=join_text("; ", (finding.message for finding in sort_by_severity(degrading)[:3])),
    )
    verdict = Verdict.UNDETERMINED if may_be_one_side else Verdict.DEGRADED
    return Diagnosis(verdict, remedy, known, sort_by_severity(found), open_run=run, why=why)


def turn_repair_into_rebuild(survey: Survey, options: RecoverOptions, repair: Diagnosis) -> Diagnosis:
    """Turn a repair that gives up a serving side into a rebuild from `--survivor`, which raises the revision above both.

    etcd cannot raise the revision while it runs. The logs are compared after the fence, when they have stopped growing.
    """
    assert options.survivor is not None
    away = find_unaccounted_voters(hide_data_of_hosts(survey, repair.given_up), options, repair.members)
    if away:  # a voter that is not stopped could go on with the old cluster
        command = f"recover --survivor {quote(options.survivor)}"
        cause = unaccounted_voters_finding(survey, away, repair.members, dead=options.dead, command=command)
        return build_blocked_diagnosis(cause, repair.members, None, list(repair.findings), repair.open_run)
    kept = [node.name for node in survey.healthy_nodes if node.name not in repair.given_up and not node.damage]
    # --survivor names the side. A member of it that is down lacks the writes since then.
    if options.survivor not in kept:
        cause = _SURVIVOR_NOT_SERVING.build_finding(options.survivor, choose=recover_command_with_survivor(kept[0]))
        return build_blocked_diagnosis(cause, repair.members, None, list(repair.findings), repair.open_run)
    choice = Choice(
        survivor=options.survivor,
        why=_("named with --survivor"),
        proof=ProofKind.BEST,
        logs_needed=repair.quorum,
        logs_read=len(kept),
        voters=len(repair.voters),
        missing=(),
        ranking=(options.survivor,),
        overridden=True,
    )
    return replace(repair, remedy=Remedy.RESET, choice=choice)


_SURVIVOR_NOT_SERVING = NO_SURVIVOR.with_wording(
    N_("{node} is not healthy, and may lack the latest writes of its side"), N_("name a healthy member: `{choose}`")
)


def would_clear_nospace_alarm(survey: Survey) -> bool:
    """Return whether `recover` would clear the alarm NOSPACE of an available cluster. Under CORRUPT etcd cannot compact."""
    raised = raised_alarm_kinds(survey.healthy_nodes)
    return NOSPACE in raised and (CORRUPT not in raised or bool(survey.same_content))


def _describe_healthy_members(known: Sequence[ClusterMember]) -> str:
    return (
        _("all {count} members are healthy voters and agree", count=len(known))
        if len(known) != 1
        else _("its only member is healthy")
    )


SURVIVOR_WITHOUT_WAL = NO_SURVIVOR.with_wording(
    N_("{node} has no intact WAL, so it cannot be the survivor"),
    N_("leave --survivor out: the cluster has quorum and needs no survivor"),
)


def _unusable_survivor_finding(survey: Survey, options: RecoverOptions) -> Finding | None:
    """Return a finding if `--survivor` names a host without a readable WAL, although no survivor is needed yet.

    A repair that is interrupted after it has stopped the only healthy member would refuse to resume with the same options.
    """
    if options.survivor is None or survey.node(options.survivor).log is not None:
        return None
    refusal, named = SURVIVOR_WITHOUT_WAL.build_finding(options.survivor), survey.node(options.survivor)
    return refusal if named.is_accessible else unreachable_survivor_finding(survey, named, refusal.advice)


def _runs_with_force_new_cluster(survey: Survey, known: Sequence[ClusterMember]) -> bool:
    """Return whether a member runs in a container with --force-new-cluster, which a repair recreates without the flag."""
    own = [find_current_instance(survey, survey.node(member.host)) for member in known if member.host is not None]
    return any(each is not None and each.forced and each.role is None and each.is_running for each in own)


def _diagnose_split_brain(
    survey: Survey,
    sides: Sequence[Sequence[str]],
    known: tuple[ClusterMember, ...],
    found: list[Finding],
    run: ActiveRun | None,
) -> Diagnosis:
    apart = histories_of_host_groups(survey, sides)
    side_names = join_text(_(" against "), (side.host_names for side in apart))
    cause = SPLIT_BRAIN.build_finding(None, sides=side_names, advice=conflict_advice(survey, apart))
    return build_blocked_diagnosis(with_conflict_sides(cause, apart), known, None, found, run)
