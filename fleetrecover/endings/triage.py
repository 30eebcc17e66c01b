"""Decide how a command ends: its one cause, the other facts, and the next steps.

A finding is the cause, a fact, or only counted. That follows from its type, its severity and its host. Only the cause, and
an obstacle that would stop the next attempt, contribute advice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import can_undo
from fleetrecover.diagnosis.finding import Finding, Severity, finding_type_of
from fleetrecover.diagnosis.merging import describe_finding, merge_advice, merge_similar_findings, prefix_with_host
from fleetrecover.diagnosis.result import NOT_CHECKED, SNAPSHOT_INSTEAD, Diagnosis, Verdict
from fleetrecover.diagnosis.rules.elections import EXITS
from fleetrecover.diagnosis.rules.histories import EMPTY
from fleetrecover.diagnosis.rules.hosts import PEER_PORT_SILENT, first_host_obstacle_finding
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP, RUNTIME_DOWN
from fleetrecover.diagnosis.rules.members import MEMBER_RETURNED
from fleetrecover.diagnosis.rules.reachability import HOST_NOT_MEMBER, MEMBER_UNHEALTHY, NO_SURVIVOR
from fleetrecover.diagnosis.rules.replicas import NO_DATABASE, POSSIBLE_LOSS
from fleetrecover.diagnosis.rules.supervisors import CRON_DISABLED
from fleetrecover.diagnosis.suggestions import suggested_commands
from fleetrecover.endings.conclusion import (
    LEFT_OUT,
    describe_recover_step,
    next_step_for_survey,
    non_voter_hosts,
    operator_action_findings,
)
from fleetrecover.endings.run_advice import missing_hosts_advice, roll_back_advice
from fleetrecover.facts import Survey
from fleetrecover.language import _, format_text
from fleetrecover.language.message import join_paragraphs, split_facts

_ALWAYS_SHOWN = (EMPTY, CRON_DISABLED.code, LEFT_OUT, NO_DATABASE.code)
"""Findings that no screen hides, because nothing else would tell the operator."""
_ABOUT_MEMBERSHIP = (MEMBER_UNHEALTHY.code, NOT_CHECKED, HOST_NOT_MEMBER.code)
"""Findings that say that a member is missing. Any other fault of its host says why."""


@dataclass(frozen=True, kw_only=True)
class Ending:
    """The end of a command, in the order in which it is printed."""

    cause: str  # what has happened, or what is wrong
    findings: tuple[Finding, ...] = ()
    warnings: tuple[Finding, ...] = ()  # further findings, which a small terminal may only count
    symptoms: tuple[Finding, ...] = ()  # only counted
    notes: tuple[Finding, ...] = ()  # only counted
    facts: tuple[str, ...] = ()
    steps: tuple[str, ...] = ()


def end_with_advice(cause: str, advice: str | None) -> Ending:
    """Return the ending of an error or a run, which has its own advice."""
    facts, step = split_facts(advice or "")
    return Ending(cause=cause, facts=tuple(facts), steps=(step,) if step else ())


def end_with_diagnosis(survey: Survey, diagnosis: Diagnosis, *, verbose: bool = False) -> Ending:
    """Return the ending of a diagnosis. Its cause is empty if the verdict's own reason says more than any finding.

    `verbose` keeps every finding but the cause, with its advice.
    """
    blocker = find_restore_instead(survey, diagnosis) or diagnosis.cause or diagnosis.forbidding_finding
    others = [each for each in diagnosis.findings if each != blocker]
    notes = tuple(filter(_is_note, others))
    symptoms = tuple(each for each in others if each not in notes and is_symptom(survey, diagnosis, each))
    candidates = [*filter(None, [blocker]), *(each for each in others if each not in notes + symptoms)]
    shown = merge_similar_findings([as_fact(each) for each in candidates])
    cause = shown[0] if blocker is not None else _choose_cause(diagnosis, shown)
    shown = [each for each in shown if each is not cause]

    first_step, *more_steps = _list_next_steps(survey, diagnosis, blocker) or [""]
    ending = end_with_advice("" if cause is None else describe_finding(cause), first_step)
    ending = replace(ending, steps=(*ending.steps, *more_steps))
    if verbose:
        return replace(ending, findings=tuple(merge_similar_findings(others)))
    # A restore in `Next` makes sense only with the finding that names its snapshot.
    essential = {*_ALWAYS_SHOWN, *(each.code for each in others if offers_restore(each))}
    kept = [each for each in shown if each.severity is Severity.ERROR or each.code in essential]
    warnings = [each for each in shown if each not in kept]
    hidden = tuple(each for each in symptoms if each.code != POSSIBLE_LOSS.code)  # the row on data loss has those
    return replace(ending, findings=tuple(kept), warnings=tuple(warnings), symptoms=hidden, notes=notes)


def find_restore_instead(survey: Survey, diagnosis: Diagnosis) -> Finding | None:
    """Return the finding that names the restore, if no host has any data that could be newer than the snapshot."""
    if diagnosis.cause is None or diagnosis.cause.code != NO_SURVIVOR.code:
        return None
    if any(node.has_member_data for node in survey.nodes):
        return None
    return next((each for each in diagnosis.findings if each.code == SNAPSHOT_INSTEAD and each.advice), None)


# --- the cause and its symptoms ---


def _choose_cause(diagnosis: Diagnosis, findings: Sequence[Finding]) -> Finding | None:
    """Return the finding that best explains a verdict which nothing blocks."""
    if diagnosis.verdict is Verdict.DEGRADED and not diagnosis.unchecked_hosts:
        return next(filter(_is_fault, findings), None)
    return next((each for each in findings if each.code == EXITS.code), None)


def is_symptom(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether another finding, or the row on data loss, already tells what this one does."""
    cause = diagnosis.cause
    on_host = [each for each in diagnosis.findings if each.node == finding.node and each.code != finding.code]
    if finding == cause:
        return find_restore_instead(survey, diagnosis) is not None
    if cause is not None and finding.code == cause.code and cause.node in (None, finding.node):
        return True  # the cause sums up the findings of its type
    if _is_lack_of_access(survey, finding):
        # A host that a recovery has left out is expected to be off, and the warning about it quotes the error.
        is_left_out = any(each.code == HOST_NOT_MEMBER.code for each in on_host)
        return (cause is not None and finding.node in cause.hosts) or (is_left_out and _is_silent(survey, finding))
    if cause is not None and cause.code == NO_SURVIVOR.code and finding.node in cause.hosts:
        return finding.severity is Severity.WARNING and not _says_to_keep_disk(finding)
    if finding.code in _ABOUT_MEMBERSHIP:
        is_left_out = finding.code == HOST_NOT_MEMBER.code and _is_silent(survey, finding)
        return not is_left_out and any(_is_fault(each) and each.code not in _ABOUT_MEMBERSHIP for each in on_host)
    if finding.code == CRASH_LOOP.code:
        return any(each.severity is Severity.ERROR or each.code == MEMBER_RETURNED.code for each in on_host)
    if finding.code == PEER_PORT_SILENT.code:
        errors = (each for each in diagnosis.findings if each.severity is Severity.ERROR)
        return any(finding_type_of(each.code).check == PEER_PORT_SILENT.check for each in errors)
    return finding.code == POSSIBLE_LOSS.code and diagnosis.choice is not None and bool(diagnosis.choice.missing)


def _is_note(finding: Finding) -> bool:
    return finding.severity is Severity.INFO and finding.code not in _ALWAYS_SHOWN


def _is_fault(finding: Finding) -> bool:
    """Return whether a finding can be the reason why a member is down, or the cluster degraded."""
    if finding.severity is Severity.WARNING:
        return finding_type_of(finding.code).degrades
    return finding.severity is Severity.ERROR


def _is_lack_of_access(survey: Survey, finding: Finding) -> bool:
    """Return whether a finding says why a host or its container runtime could not be queried."""
    failures = {(node.name, node.problem.kind) for node in survey.nodes if node.problem is not None}
    return finding.code == RUNTIME_DOWN.code or (finding.node, finding.code) in failures


def _is_silent(survey: Survey, finding: Finding) -> bool:
    return any(node.name == finding.node and not ssh_responds(node) for node in survey.nodes)


def _says_to_keep_disk(finding: Finding) -> bool:
    return finding.code == NO_DATABASE.code and bool(finding.advice)


def as_fact(finding: Finding) -> Finding:
    """Return a finding without its advice. The advice to keep a disk becomes part of the message."""
    if _says_to_keep_disk(finding):
        return replace(finding, message=format_text("{}; {}", finding.message, finding.advice), advice="")
    return replace(finding, advice="")


# --- the next steps ---


def _list_next_steps(survey: Survey, diagnosis: Diagnosis, blocker: Finding | None) -> list[str]:
    """Return the way out, and then a step for each obstacle. Without either, every remaining advice is a step."""
    advised = [each for each in diagnosis.findings if each.advice and each != blocker]
    if blocker is not None:
        advised = [each for each in advised if not _repeats_restore(each, blocker)]
    obstacles = [each for each in advised if _is_obstacle(survey, diagnosis, each)]
    restores = [each.advice for each in advised if each not in obstacles and offers_restore(each)]
    way_out = ""
    if blocker is not None:
        # The planner refuses with the words of a finding, and hosts with the same obstacle share one step.
        merged, *obstacles = merge_advice([blocker, *obstacles])
        way_out = merged.advice
    elif hint := next(filter(offers_restore, obstacles), None):  # `recover` would only meet that obstacle again
        way_out, obstacles = hint.advice, [each for each in obstacles if each is not hint]
    elif diagnosis.remedy not in (Remedy.NONE, Remedy.BLOCKED):
        way_out = join_paragraphs([describe_recover_step(diagnosis), _offer_undo(survey, diagnosis)])
    elif way_out := _describe_way_back(survey, diagnosis):
        missing = non_voter_hosts(survey)
        obstacles = [each for each in obstacles if each.node not in missing]

    # Without a survivor, the cause's own advice may be only to look at what is left.
    only_looks = blocker is not None and blocker.code == NO_SURVIVOR.code and not suggested_commands(way_out)
    ways = [each for each in ([*restores, way_out] if only_looks else [way_out, *restores]) if each]
    steps = [join_paragraphs([ways[0], *(_("Or, {advice}.", advice=each) for each in ways[1:])])] if ways else []
    if not steps and not obstacles:
        obstacles = [each for each in advised if not _is_note(each) and not is_symptom(survey, diagnosis, each)]
    obstacles = merge_advice(obstacles)
    if not steps and not obstacles and diagnosis.verdict is not Verdict.HEALTHY:
        return [_("`recover` cannot fix this. Remove the cause, then run the same command again")]
    if not steps and len(obstacles) == 1:
        return [obstacles[0].advice]
    return [*steps, *(prefix_with_host(each.node, each.advice) for each in obstacles)]


def _offer_undo(survey: Survey, diagnosis: Diagnosis) -> str:
    """Return the alternative to finishing an open run, if it can be undone."""
    run = diagnosis.open_run
    return roll_back_advice(run.run) if run is not None and can_undo(survey, run.run) else ""


def _is_obstacle(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether the operator has to act on a finding, because `recover` stops at it or cannot fix it."""
    if finding.code == HOST_NOT_MEMBER.code:  # a host outside the cluster holds nothing up
        return finding in operator_action_findings(diagnosis)
    if finding.code in _ABOUT_MEMBERSHIP:
        return finding.waits and (diagnosis.cause is None or finding.node not in diagnosis.cause.hosts)
    if is_symptom(survey, diagnosis, finding):
        return False
    if _is_lack_of_access(survey, finding):
        # The finding about its member has the advice, if there is one. A `recover` that is offered can do without the host.
        has_member_finding = any(each.node == finding.node and each.waits for each in diagnosis.findings)
        return finding.severity is Severity.ERROR and diagnosis.remedy is Remedy.BLOCKED and not has_member_finding
    declared = finding_type_of(finding.code)
    is_fixed_by_recover = declared.needs_repair or declared.fixed_in_passing
    return finding.waits or (finding.severity is Severity.ERROR and not is_fixed_by_recover)


def offers_restore(finding: Finding) -> bool:
    """Return whether a finding's advice is a restore, which is another way out than `recover`."""
    return not _is_note(finding) and any(command.is_restore for command in suggested_commands(finding.advice))


def _repeats_restore(finding: Finding, blocker: Finding) -> bool:
    offered = set(suggested_commands(blocker.advice))
    return offers_restore(finding) and offered.issuperset(suggested_commands(finding.advice))


def _describe_way_back(survey: Survey, diagnosis: Diagnosis) -> str:
    """Return the advice for the hosts that are not members, if `recover` has nothing to do about them yet."""
    if not non_voter_hosts(survey):
        return ""
    __, advice = split_facts(join_obstacles_advice(survey))  # the findings have those facts
    if advice or operator_action_findings(diagnosis):
        return advice
    return next_step_for_survey(survey, diagnosis)


def join_obstacles_advice(survey: Survey) -> str:
    """Return the steps for the hosts that are there but cannot join the available cluster; empty if there is none."""
    missing = non_voter_hosts(survey)
    unable = {}
    for node in filter(lambda each: each.is_accessible, map(survey.node, missing)):
        obstacle = first_host_obstacle_finding(survey, node, survey.healthy_nodes[0])
        if obstacle is not None:
            unable[node.name] = obstacle.message
    if not unable:
        return ""
    second_cluster = missing if len(missing) >= quorum(len(survey.nodes)) else ()
    return missing_hosts_advice(survey, survey, missing=missing, unable=unable, second_cluster=second_cluster)
