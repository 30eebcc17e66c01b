"""Decide the next steps after a diagnosis, for the screen and for JSON. They stand in the order in which they work:

1. what must not be done;
2. each cure without which the command would refuse or fail;
3. that command;
4. the cures for the hosts that it leaves out, and the command again;
5. what can wait.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.obstacles import cannot_write_run_files, must_skip_idle_unwritable_host
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import can_undo
from fleetrecover.cluster.symptoms import list_hosts_over_quota
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.merging import label_with_hosts, merge_steps, steps_of
from fleetrecover.diagnosis.quorum_held import would_clear_nospace_alarm
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.certificates import certificate_validity_findings, list_hosts_to_renew
from fleetrecover.diagnosis.rules.hosts import OVER_QUOTA, STORED_ALARM, first_host_obstacle_finding
from fleetrecover.diagnosis.rules.symptoms import REPEATED_STOPS
from fleetrecover.diagnosis.suggestions import suggested_commands, suggests_recover
from fleetrecover.endings.conclusion import non_voter_hosts
from fleetrecover.endings.run_advice import (
    as_alternative,
    cures_then_command,
    list_cures,
    roll_back_step,
    way_back_advice,
)
from fleetrecover.facts import RESEED, RESET, Survey
from fleetrecover.language import RECOVER, _, format_text
from fleetrecover.next_steps import NO_ADVICE, Advice, NextStep, as_advice


def decide_next_steps(survey: Survey, diagnosis: Diagnosis) -> Advice:
    """Return what to do about a diagnosis."""
    blocker = find_blocker(survey, diagnosis)
    advised = [each for each in diagnosis.findings if each.next_steps and each != blocker]
    if blocker is not None:
        advised = [each for each in advised if not _repeats_restore(each, blocker)]
    obstacles = [each for each in advised if _is_obstacle(survey, diagnosis, each)]
    restores = [each for each in advised if each not in obstacles and offers_restore(each)]
    # `recover` would only meet such an obstacle again.
    blocker = blocker or next(filter(offers_restore, obstacles), None)
    if blocker is not None and (offers_restore(blocker) or blocker.declared.lacks_survivor):
        obstacles = [each for each in obstacles if not _only_delays_recover(each)]
    waiting = [step for each in obstacles if each.declared.can_wait and each != blocker for step in steps_of(each)]
    obstacles = [each for each in obstacles if not each.declared.can_wait and each != blocker]
    # "Fix that error" says nothing beside a real cure for the same host, or beside another way out.
    cured = {each.node for each in obstacles if not each.declared.prevents_start}
    obstacles = [each for each in obstacles if not (each.declared.prevents_start and (blocker or each.node in cured))]
    if blocker is None and diagnosis.remedy in (Remedy.NONE, Remedy.BLOCKED):
        advice = _cure_idle_cluster(survey, diagnosis, obstacles)
    else:
        advice = _cure_around_command(survey, diagnosis, blocker, obstacles, restores)
    last_resorts = dict.fromkeys(
        step for each in obstacles for step in each.next_steps.later if step not in advice.later
    )
    advice += Advice(later=(*last_resorts, *map(label_with_hosts, merge_steps(waiting))))
    if advice.steps or advice.later:
        return advice
    remaining = [each for each in advised if not is_note(each) and not is_symptom(survey, diagnosis, each)]
    steps = cures_then_command([step for each in remaining for step in steps_of(each)], diagnosis.command)
    if not steps and diagnosis.verdict is not Verdict.HEALTHY:
        return advice + as_advice(_("`recover` cannot fix this. Remove the cause, then run the same command again"))
    return advice + as_advice(*steps)


def describe_next(diagnosis: Diagnosis, advice: Advice) -> str:
    """Return the key `next` of JSON. The advice for a healthy cluster can wait."""
    return (
        _("Nothing to do.") if diagnosis.verdict is Verdict.HEALTHY and diagnosis.remedy is Remedy.NONE else advice.text
    )


def decide_steps_after_checks(survey: Survey, diagnosis: Diagnosis, found: Mapping[str, Sequence[Finding]]) -> Advice:
    """Return the steps of a diagnosis, and then those for the other problems that `check` has `found`, by the check's title."""
    advice = NO_ADVICE if diagnosis.verdict is Verdict.HEALTHY else decide_next_steps(survey, diagnosis)
    if advice and not survey.healthy_nodes:
        return advice  # nothing else matters during an outage
    told = [each for each in diagnosis.findings if advice and _is_part_of_outage(survey, diagnosis, each)]
    for title, findings in found.items():
        others = (each for each in findings if each.severity is not Severity.INFO and each not in told)
        steps = [step for each in others for step in steps_of(each) if step.sentence not in advice.text]
        for step in map(label_with_hosts, merge_steps(steps)):
            advice += as_advice(replace(step, sentence=format_text("{}: {}", title, step.sentence)))
    return advice


def _is_part_of_outage(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether `decide_next_steps` deals with a finding."""
    if finding == find_blocker(survey, diagnosis) or finding.declared.needs_repair or finding.declared.lacks_access:
        return True
    if finding.code == STORED_ALARM.code and diagnosis.remedy is not Remedy.NONE and suggests_recover(finding.advice):
        return True
    return _is_obstacle(survey, diagnosis, finding) or is_symptom(survey, diagnosis, finding)


# --- the order ---


def _cure_around_command(
    survey: Survey,
    diagnosis: Diagnosis,
    blocker: Finding | None,
    obstacles: Sequence[Finding],
    restores: Sequence[Finding],
) -> Advice:
    """Return the cures that the way out needs, that way, and the cures for the hosts that it leaves out."""
    if blocker is None:
        own = Advice(steps=_describe_remedy(survey, diagnosis))
    else:
        own = replace(blocker.next_steps, steps=tuple(steps_of(blocker)))
    needed = _list_hosts_that_hold_up(survey, diagnosis, blocker, obstacles)
    cures, after = [step for step in own.steps if step.then], []
    ways = [step for step in own.steps if not step.then]
    for finding in obstacles:
        holds_up = finding.node in (None, *needed) and not _is_needed_only_to_join(survey, finding)
        for step in steps_of(finding):
            # The planner refuses with the words of a finding, and hosts with the same obstacle share one step.
            if any(_is_same_step(step, way) for way in ways):
                ways = merge_steps([*ways, step])
            elif holds_up or finding.declared.forbids or _repeats_any(step, own.steps):
                cures.append(step)
            else:
                after.append(step)
    has_own_way = not all(way.is_alternative for way in ways)
    before = list_cures(cures) if has_own_way else cures_then_command(cures, diagnosis.command)
    steps = [*before, *_with_restores(ways, restores, blocker)]
    is_hopeless = blocker is not None and blocker.declared.lacks_survivor
    if has_own_way and (cures or after) and not is_hopeless and not any(suggested_commands(way.text) for way in ways):
        # The command that follows the other cures lacks the operator's options.
        steps.append(NextStep(_("run `{command}`", command=diagnosis.command)))
    steps += cures_then_command(after, replace(RECOVER, dead=diagnosis.command.dead))
    return replace(own, steps=tuple(steps))


def _is_same_step(one: NextStep, other: NextStep) -> bool:
    return len(merge_steps([one, other])) == 1


def _repeats_any(step: NextStep, steps: Sequence[NextStep]) -> bool:
    return any(_is_same_step(step, each) for each in steps)


def _with_restores(ways: Sequence[NextStep], restores: Sequence[Finding], blocker: Finding | None) -> list[NextStep]:
    """Add the restores as alternatives. They come first if the cause's own advice is only to look at what is left."""
    offered = [each.advice for each in restores]
    only_looks = blocker is not None and blocker.declared.lacks_survivor and not suggested_commands(blocker.advice)
    if offered and only_looks:
        return [NextStep(offered[0]), *map(as_alternative, [*offered[1:], *(way.text for way in ways)])]
    return [*ways, *map(as_alternative, offered)]


def _list_hosts_that_hold_up(
    survey: Survey, diagnosis: Diagnosis, blocker: Finding | None, obstacles: Sequence[Finding]
) -> set[str]:
    """Return the hosts that have to be cured before the cluster can take writes. An unread host is taken to be sound."""
    first = {blocker.node} if blocker is not None and blocker.node else set()
    if survey.healthy_nodes or (blocker is None and diagnosis.remedy is not Remedy.START):
        return first
    # Its etcd may be running, so no recovery begins without it.
    unread = {node.name for node in survey.nodes if ssh_responds(node) and not node.is_accessible}
    failing = (
        obstacles if blocker is not None else [each for each in diagnosis.findings if each.declared.prevents_start]
    )
    obstructed = {each.node for each in failing} | first
    with_data = [each.host for each in diagnosis.voters if each.host and survey.node(each.host).log is not None]
    stuck = sorted((name for name in with_data if name in obstructed - unread), key=lambda name: name not in first)
    lacking = (diagnosis.quorum or quorum(len(survey.nodes))) - len({*with_data, *unread} - {*stuck})
    if lacking <= len(stuck):  # a quorum can start on its own data
        return first | unread | set(stuck[: max(lacking, 0)])
    # A rebuild needs its survivor, and has to record the fence on every host where etcd could start.
    unfenceable = {
        node.name
        for node in survey.nodes
        if cannot_write_run_files(node) and not must_skip_idle_unwritable_host(node, "")
    }
    survivors = {diagnosis.choice.survivor} if diagnosis.choice is not None else set(stuck)
    needed = first | unfenceable | (unread or survivors)
    # Too many expired certificates refuse a rebuild, even from a survivor with valid ones.
    return needed | set(list_hosts_to_renew(survey, needed))


def _is_needed_only_to_join(survey: Survey, finding: Finding) -> bool:
    """Return whether a finding is the expired certificate of a host without data, which a rebuild can leave out."""
    if finding.node is None or survey.healthy_nodes or list_hosts_to_renew(survey):
        return False
    node = survey.node(finding.node)
    return node.log is None and finding in certificate_validity_findings(survey, node)


def _cure_idle_cluster(survey: Survey, diagnosis: Diagnosis, obstacles: Sequence[Finding]) -> Advice:
    """Return the cures without which `recover` would do nothing, and then that command."""
    missing = non_voter_hosts(survey)
    there = [node for node in map(survey.node, missing) if node.is_accessible]
    unable = [node.name for node in there if first_host_obstacle_finding(survey, node, survey.healthy_nodes[0])]
    covered = {*missing} - {node.name for node in there} | {*unable}
    cures = [step for each in obstacles if each.node not in covered for step in steps_of(each)]
    if not missing:
        return as_advice(*cures_then_command(cures, diagnosis.command))
    total = len(survey.nodes)
    count = total - len(missing)
    members = _("one member") if count == 1 else _("{members} of {total} members", members=count, total=total)
    state = Advice(facts=(_("The cluster is available on only {members}.", members=members),))
    second_cluster = missing if len(missing) >= quorum(total) else ()
    way_back = way_back_advice(
        survey,
        survey,
        missing=missing,
        unable=unable,
        second_cluster=second_cluster,
        cures=cures,
        retry=diagnosis.command,
    )
    return state + way_back


def _describe_remedy(survey: Survey, diagnosis: Diagnosis) -> tuple[NextStep, ...]:
    """Return the step that runs `recover`, and the undo of an open run as its alternative."""
    verbs = {
        Remedy.RESET: _describe_recovery_method(diagnosis),
        Remedy.START: _("will start the members that have their data, with no reset"),
        Remedy.REPAIR: _describe_repair(survey, diagnosis),
        Remedy.FINISH: _("will finish the open run") if diagnosis.open_run else _("will cancel the interrupted undo"),
    }
    recover, run = NextStep(format_text("`{}` {}", diagnosis.command, verbs[diagnosis.remedy])), diagnosis.open_run
    return (recover, roll_back_step(run.run)) if run is not None and can_undo(survey, run.run) else (recover,)


def _describe_repair(survey: Survey, diagnosis: Diagnosis) -> str:
    """What `recover` will do beside a quorum. Rejected writes matter more than a missing member."""
    if would_clear_nospace_alarm(survey):
        return _("will compact and defragment the database to clear the alarm NOSPACE")
    if all(each.code == OVER_QUOTA.code for each in diagnosis.findings if each.declared.needs_repair) and (
        hosts := list_hosts_over_quota(survey)
    ):
        return _("will defragment the database on {hosts}", hosts=", ".join(hosts))
    return _("will repair missing or unhealthy members one at a time, with no reset")


def _describe_recovery_method(diagnosis: Diagnosis) -> str:
    """What `recover` will do from the survivor's data. The method is named only if a plan has chosen it."""
    survivor = diagnosis.choice.survivor if diagnosis.choice is not None else _("the survivor")
    if diagnosis.method == RESEED:
        return _("will reseed the members from {survivor}", survivor=survivor)
    if diagnosis.method == RESET:
        return _("will reset {survivor} to a one-member cluster and add the hosts that can join", survivor=survivor)
    return _("will recover the cluster from {survivor}", survivor=survivor)


# --- whose advice is a step ---


def find_blocker(survey: Survey, diagnosis: Diagnosis) -> Finding | None:
    """Return the finding that keeps `recover` from running: the cause, or what the cause is only a symptom of."""
    cause = diagnosis.cause
    if cause is None:
        return diagnosis.forbidding_finding
    return (cause.declared.lacks_survivor and _find_explanation(survey, diagnosis, cause)) or cause


def _find_explanation(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> Finding | None:
    explains = finding.declared.symptom_of
    others = (each for each in diagnosis.findings if each.code != finding.code)
    return explains and next((each for each in others if explains(survey, finding, each)), None)


def is_symptom(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether another finding, or the row on data loss, already tells what this one does."""
    cause, declared = diagnosis.cause, finding.declared
    if finding == cause:
        return find_blocker(survey, diagnosis) != cause
    if cause is not None and finding.code == cause.code and cause.node in (None, finding.node):
        return True  # the cause sums up the findings of its type
    if cause is not None and finding.node in cause.hosts:
        if declared.lacks_access:
            return True
        if cause.declared.lacks_survivor:
            return finding.severity is Severity.WARNING and not (declared.is_caution and finding.next_steps)
    if declared.is_data_loss:
        return diagnosis.choice is not None and bool(diagnosis.choice.missing)
    return _find_explanation(survey, diagnosis, finding) is not None


def is_note(finding: Finding) -> bool:
    return finding.declared.is_raw_log or (finding.severity is Severity.INFO and not finding.declared.always_shown)


def _is_obstacle(survey: Survey, diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether the operator has to act on a finding, because `recover` stops at it or cannot fix it."""
    declared = finding.declared
    if declared.lacks_member:
        if finding.node in non_voter_hosts(survey) and not any(each.host == finding.node for each in diagnosis.members):
            # A host that is off and outside the cluster holds nothing up.
            return finding.waits and ssh_responds(survey.node(finding.node))
        return finding.waits and (diagnosis.cause is None or finding.node not in diagnosis.cause.hosts)
    if is_symptom(survey, diagnosis, finding):
        return False
    if declared.lacks_access:
        # The finding about its member has the advice, if there is one. A `recover` that is offered can do without the host.
        has_member_finding = any(each.node == finding.node and each.waits for each in diagnosis.findings)
        return finding.severity is Severity.ERROR and diagnosis.remedy is Remedy.BLOCKED and not has_member_finding
    is_fixed_by_recover = declared.needs_repair or declared.fixed_in_passing
    return finding.waits or (finding.severity is Severity.ERROR and not is_fixed_by_recover)


def _only_delays_recover(finding: Finding) -> bool:
    """Return whether a finding's advice is to wait for `recover`, which is no help where the data is unusable."""
    return finding.code == REPEATED_STOPS.code and suggests_recover(finding.advice)


def offers_restore(finding: Finding) -> bool:
    """Return whether a finding's advice is a restore, which is another way out than `recover`."""
    return not is_note(finding) and any(command.is_restore for command in suggested_commands(finding.advice))


def _repeats_restore(finding: Finding, blocker: Finding) -> bool:
    offered = set(suggested_commands(blocker.advice))
    return offers_restore(finding) and offered.issuperset(suggested_commands(finding.advice))
