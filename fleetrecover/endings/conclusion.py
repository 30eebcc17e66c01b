"""The conclusion that `recover`, `verify` and `diagnose` share: the verdict and the exit code.

It combines the diagnosis with the verification of all hosts: a fault that either finds decides the verdict. It
also builds the plan, so that it never suggests a `recover` that would be refused or would do nothing.
"""

from dataclasses import dataclass, replace

from fleetrecover.cluster.members import live_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_type_of, sort_by_severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.reachability import NO_SURVIVOR
from fleetrecover.diagnosis.rules.replicas import NO_DATABASE
from fleetrecover.diagnosis.rules.runs import RUN_OPEN
from fleetrecover.diagnosis.suggestions import suggested_commands, suggests_recover
from fleetrecover.diagnosis.verification import (
    CheckResult,
    Verification,
    describe_unique_writes,
    expect_all_hosts_as_members,
    run_verification_checks,
)
from fleetrecover.errors import Refused
from fleetrecover.facts import Hashes, NodeFacts, Survey
from fleetrecover.language import N_, Ours, _, format_text, join_text
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan


@dataclass(frozen=True)
class Conclusion:
    """The conclusion of a survey. `missing` are the inventory's hosts that are not voters."""

    diagnosis: Diagnosis
    verification: Verification
    missing: tuple[str, ...]

    @property
    def verdict(self) -> Verdict:
        return self.diagnosis.verdict

    @property
    def exit_code(self) -> int:
        """The exit code of every command that only reports the state of the cluster."""
        return self.diagnosis.verdict.exit_code


@dataclass(frozen=True)
class Diagnosed:
    """What a recovery knew when it ended without a plan."""

    survey: Survey
    diagnosis: Diagnosis


def diagnose_and_verify(survey: Survey, options: RecoverOptions, hashes: Hashes | None = None) -> Conclusion:
    """Diagnose and verify a survey. Without `hashes` the members' content is not compared. Raises InputError like `diagnose`."""
    return conclude_from_diagnosis(survey, diagnose(survey, options), hashes)


VERIFICATION_FAILED = FindingType(
    "not-whole", Severity.WARNING, "{name}: {detail}", meaning=N_("a check of `verify` has failed")
)
_CONTENTS_DIFFER = VERIFICATION_FAILED.with_wording(N_("the members' contents differ: {detail}"))


def conclude_from_diagnosis(
    survey: Survey, diagnosis: Diagnosis, hashes: Hashes | None = None, options: RecoverOptions | None = None
) -> Conclusion:
    """Return the conclusion for an existing diagnosis. With `options`, a `recover` that would be refused is not suggested."""
    diagnosis = drop_recover_promises(
        diagnosis if options is None else check_remedy_by_planning(survey, diagnosis, options)
    )
    verification = run_verification_checks(survey, hashes, expect_all_hosts_as_members(survey))
    checks = tuple(check for check in verification.checks if not check.compares_content or hashes is not None)
    bad = [check for check in checks if not check.ok]
    if diagnosis.verdict is Verdict.HEALTHY and bad:
        dead = options.dead if options is not None else frozenset()
        news = [check for check in bad if not (check.unknown and check.unseen and dead.issuperset(check.unseen))]
        found = [_failed_check_finding(check, hashes) for check in news or bad]
        why = _(
            "the cluster has quorum, but {message}", message=join_text("; ", (finding.message for finding in found))
        )
        diagnosis = replace(
            diagnosis, verdict=Verdict.DEGRADED, why=why, findings=sort_by_severity([*found, *diagnosis.findings])
        )
    elif diagnosis.verdict is not Verdict.HEALTHY and not bad:
        checks += (CheckResult(_("nothing found"), False, diagnosis.why),)
    return Conclusion(diagnosis, replace(verification, checks=checks), non_voter_hosts(survey))


def _failed_check_finding(check: CheckResult, hashes: Hashes | None) -> Finding:
    if hashes is None or not check.compares_content or check.unknown:
        return VERIFICATION_FAILED.build_finding(None, name=check.name, detail=check.detail, advice=check.hint)
    detail = join_text("; ", describe_unique_writes(hashes, with_key_names=True)) or check.detail
    return _CONTENTS_DIFFER.build_finding(None, detail=detail, advice=check.hint)


def non_voter_hosts(survey: Survey) -> tuple[str, ...]:
    """Return the inventory's hosts that are not voters of the available cluster, or () if there is no such cluster."""
    known = live_members(survey, survey.healthy_nodes)
    voters = {member.host for member in known if not member.learner and member.name}
    return tuple(node.name for node in survey.nodes if node.name not in voters) if known else ()


def find_blocking_cause(diagnosis: Diagnosis) -> Finding | None:
    """Return the finding that blocks a recovery. A degraded cluster that only waits for the operator has none."""
    cause = diagnosis.cause
    if cause is None:
        return diagnosis.forbidding_finding
    blocked = diagnosis.remedy is Remedy.BLOCKED and diagnosis.verdict is not Verdict.DEGRADED
    return cause if cause is not None and (blocked or cause.code == REFUSED) else None


@dataclass(frozen=True)
class Excluded:
    """Why a host is not the survivor, or not a member. `code` is for programs and `reason` for the operator."""

    host: str
    code: str
    reason: str


def explain_excluded_hosts(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> tuple[Excluded, ...]:
    """Return the reason for each host but the survivor, in inventory order. Without a survivor, only for those left out."""
    found = []
    for node in survey.nodes:
        if node.name == plan.survivor:
            continue
        why = _explain_left_out(node, plan) or (
            _explain_not_chosen(survey, node, diagnosis, plan) if plan.survivor else None
        )
        found += [why] if why is not None else []
    return tuple(found)


def _explain_left_out(node: NodeFacts, plan: Plan) -> Excluded | None:
    why = plan.left_out.get(node.name)
    if why is None:
        return None
    code = "declared-dead" if node.name in plan.dead else "left-out"
    if not node.is_accessible and code == "left-out":
        code = node.problem.kind if node.problem is not None else "unreachable"
    return Excluded(node.name, code, why)


def _explain_not_chosen(survey: Survey, node: NodeFacts, diagnosis: Diagnosis, plan: Plan) -> Excluded:
    aside = next((a for a in diagnosis.choice.aside if a.host == node.name), None) if diagnosis.choice else None
    if aside is not None:
        return Excluded(node.name, aside.code, aside.reason)
    chosen = survey.node(plan.survivor).log if plan.survivor is not None else None
    if node.log is None:
        problem = node.log_problem
        what = _(
            "{node}'s WAL is unreadable: {problem}",
            node=node.name,
            problem=problem.message if problem else _("it was not probed"),
        )
        return Excluded(node.name, f"log-{problem.kind}" if problem else "no-log", what)
    end = _(
        "{node}'s WAL ends at term {term}, index {index}",
        node=node.name,
        term=node.log.last.term,
        index=node.log.last.index,
    )
    if chosen is None or plan.resumed:
        return Excluded(
            node.name,
            "run-has-chosen",
            _("run {run} has chosen {survivor}; {end}", run=plan.run, survivor=plan.survivor, end=end),
        )
    mine, theirs = ((log.last.term, log.last.index) for log in (node.log, chosen))
    if mine == theirs:
        return Excluded(node.name, "equal-log", _("{end}, the same as {survivor}'s", end=end, survivor=plan.survivor))
    further = "longer-log" if mine > theirs else "shorter-log"
    there = _("{survivor}'s at term {term}, index {index}", survivor=plan.survivor, term=theirs[0], index=theirs[1])
    return Excluded(node.name, further, format_text("{}, {}", end, there))


REFUSED = "refused"
LEFT_OUT = "left-out"


def check_remedy_by_planning(survey: Survey, diagnosis: Diagnosis, options: RecoverOptions) -> Diagnosis:
    """Return the diagnosis with remedy BLOCKED if its plan would be refused, and NONE if the plan would be empty."""
    if (
        diagnosis.remedy in (Remedy.BLOCKED, Remedy.NONE)
        or diagnosis.forbidding_finding is not None
        or options.work_dir is not None
    ):
        return diagnosis
    try:
        plan = make_plan(survey, diagnosis, options, run="r", started="")
    except Refused as error:
        return mark_diagnosis_blocked(diagnosis, error)
    return update_diagnosis_from_plan(diagnosis, plan)


PLAN_REFUSED = FindingType(REFUSED, Severity.ERROR, "{problem}", meaning=N_("`recover` would refuse to run"))


def mark_diagnosis_blocked(diagnosis: Diagnosis, error: Refused) -> Diagnosis:
    cause = PLAN_REFUSED.build_finding(None, problem=error.ending.problem, advice=error.ending.advice)
    findings = sort_by_severity([*diagnosis.findings, cause])
    return replace(diagnosis, remedy=Remedy.BLOCKED, findings=findings, cause=cause)


HOST_LEFT_OUT = FindingType(LEFT_OUT, Severity.INFO, N_("{node} is left out: {reason}"), always_shown=True)


def update_diagnosis_from_plan(diagnosis: Diagnosis, plan: Plan) -> Diagnosis:
    """Return the diagnosis with the plan's method. If the plan is empty, drop the remedy and say why hosts are left out."""
    if not plan.is_empty:
        return replace(diagnosis, method=plan.method.name) if plan.method is not None else diagnosis
    reported_hosts = {found.node for found in diagnosis.findings if found.waits}
    found = [
        HOST_LEFT_OUT.build_finding(name, reason=why, advice="" if name in reported_hosts else why)
        for name, why in plan.left_out.items()
        if all(why != each.message for each in diagnosis.findings)
    ]
    return replace(diagnosis, remedy=Remedy.NONE, findings=(*diagnosis.findings, *found))


def drop_recover_promises(diagnosis: Diagnosis) -> Diagnosis:
    """Return the diagnosis without advice that promises a fix by `recover`, if that is blocked or would do nothing."""
    blocked = diagnosis.remedy is Remedy.BLOCKED or diagnosis.forbidding_finding is not None
    if not blocked and diagnosis.remedy is not Remedy.NONE:
        return diagnosis
    return replace(diagnosis, findings=tuple(_drop_recover_promise(diagnosis, each) for each in diagnosis.findings))


def _drop_recover_promise(diagnosis: Diagnosis, finding: Finding) -> Finding:
    declared = finding_type_of(finding.code)
    is_fixable = declared.fixed_in_passing or (declared.needs_repair and not finding.waits)
    is_promise = is_fixable and suggests_recover(finding.advice)
    run = diagnosis.open_run
    if is_promise and finding.code == RUN_OPEN.code and run is not None:
        undoable = run.kind != Remedy.REPAIR or diagnosis.verdict is Verdict.QUORUM_LOST
        back = _("; `{undo}` rolls it back", undo=Ours(("undo", run.run))) if undoable else ""
        return finding.with_advice(_("`recover` resumes it once nothing blocks the recovery{rollback}", rollback=back))
    # The advice of NO_DATABASE is for a disk that a recovery from another member leaves behind.
    if (is_promise or declared is NO_DATABASE) and _is_restore_the_only_way(diagnosis):
        return finding.with_advice()
    if is_promise:
        return finding.with_advice(_("`recover` fixes this too, once nothing blocks the recovery"))
    return finding


def _is_restore_the_only_way(diagnosis: Diagnosis) -> bool:
    """Return whether no member can be the survivor, and the advice for that is a restore."""
    cause = diagnosis.cause
    commands = suggested_commands(cause.advice) if cause is not None and cause.code == NO_SURVIVOR.code else []
    return bool(commands) and all(command.is_restore for command in commands)
