"""PURE: the one judgement of a survey that `recover`, `verify` and `diagnose` share: verdict, exit code, what to type next.

The diagnosis says what is wrong with the cluster and what would be done about it, the checks say what a whole fleet must
look like. Neither is asked alone: what either finds is the verdict of both.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from fleetrecover.cluster.members import live_seats
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity, ranked
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.verification import CheckResult, Hashes, Verification, judge, whole_fleet
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET, NodeFacts, Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.planner import make_plan

CONTENT = "same content"


@dataclass(frozen=True)
class Conclusion:
    """What is to be said of a survey. `missing` are the hosts of the inventory that are no voters; `next` is what to type."""

    diagnosis: Diagnosis
    judgement: Verification
    missing: tuple[str, ...]
    next: str

    @property
    def verdict(self) -> Verdict:
        """The verdict."""
        return self.diagnosis.verdict

    @property
    def exit_code(self) -> int:
        """The exit code of every command that only says how the cluster is."""
        return self.diagnosis.verdict.exit_code


def conclude(survey: Survey, wish: RecoverOptions, hashes: Hashes | None = None) -> Conclusion:
    """Judge a survey. Without `hashes` nothing is said of the members' content. Raises InputError as `diagnose` does."""
    return combine(survey, diagnose(survey, wish), hashes)


def combine(
    survey: Survey, diagnosis: Diagnosis, hashes: Hashes | None = None, wish: RecoverOptions | None = None
) -> Conclusion:
    """The conclusion from a diagnosis that was made already. With the wish, what `recover` would refuse is not promised."""
    diagnosis = sober(diagnosis if wish is None else feasible(survey, diagnosis, wish))
    judgement = judge(survey, hashes, whole_fleet(survey))
    checks = tuple(check for check in judgement.checks if check.name != CONTENT or hashes is not None)
    bad = [check for check in checks if not check.ok]
    if diagnosis.verdict is Verdict.HEALTHY and bad:
        found = [
            Finding(Severity.WARNING, None, "not-whole", f"{check.name}: {check.detail}", check.cure) for check in bad
        ]
        why = "quorum stands, but " + "; ".join(finding.message for finding in found)
        diagnosis = replace(
            diagnosis, verdict=Verdict.DEGRADED, why=why, findings=ranked([*found, *diagnosis.findings])
        )
    elif diagnosis.verdict is not Verdict.HEALTHY and not bad:
        checks += (CheckResult("nothing found", False, diagnosis.why),)
    missing = absent(survey)
    told = what_next(diagnosis, missing, len(survey.nodes))
    return Conclusion(diagnosis, replace(judgement, checks=checks), missing, told)


def absent(survey: Survey) -> tuple[str, ...]:
    """The hosts of the inventory that are not voters of what serves; none where nothing serves."""
    known = live_seats(survey, survey.healthy)
    voters = {seat.host for seat in known if not seat.learner and seat.name}
    return tuple(node.name for node in survey.nodes if node.name not in voters) if known else ()


def what_next(diagnosis: Diagnosis, missing: tuple[str, ...], hosts: int) -> str:
    """The command to type, in a sentence."""
    cause = diagnosis.cause
    if cause is not None and cause.code == REFUSED:
        told = f"`recover` would refuse: {cause.message}"
        return f"{told} → {cause.advice}" if cause.advice else f"{told}."
    if cause is not None and diagnosis.verdict is Verdict.DEGRADED:
        return f"It serves, but something waits for you: {cause.advice}."
    if diagnosis.remedy is Remedy.BLOCKED:
        first = cause is not None and cause.advice
        return f"Nothing can be done safely yet; {'first do what the first arrow says' if first else 'see the findings above'}."
    verbs = {
        Remedy.RESET: _by_method(diagnosis),
        Remedy.START: "starts the members that have their data, without any reset",
        Remedy.REPAIR: "mends what is missing or ill, member by member, without any reset",
        Remedy.FINISH: "closes the run that is open",
    }
    if diagnosis.remedy is not Remedy.NONE:
        told = f"`fleetrecover recover{diagnosis.options}` {verbs[diagnosis.remedy]}"
        return f"Next: {told}. `fleetrecover plan{diagnosis.options}` shows every step first."
    if diagnosis.verdict is Verdict.HEALTHY:
        return "Nothing to do."
    waits = [found for found in diagnosis.findings if found.waits]
    if any(found.code != "host-not-member" for found in waits):
        return f"It serves, but something waits for you: {'; '.join(dict.fromkeys(found.advice for found in waits))}."
    if missing:
        return fewer(missing, hosts)
    return _NOT_OURS


def _by_method(diagnosis: Diagnosis) -> str:
    """What `recover` will do from the survivor's data. The method is named only if a plan has chosen it."""
    survivor = diagnosis.choice.survivor if diagnosis.choice is not None else "the survivor"
    if diagnosis.method == RESEED:
        return f"will reseed the members from {survivor}"
    if diagnosis.method == RESET:
        return f"will reset {survivor} to a one-member cluster and add the others again"
    return f"will recover the cluster from {survivor}"


_NOT_OURS = "`fleetrecover recover` would do nothing about it; what each finding says after its arrow does."


def by_hand(found: Conclusion) -> str:
    """What to type where nothing was done and no finding is shown: what they say is said here."""
    told = dict.fromkeys(each.advice for each in found.diagnosis.findings if each.severity is not Severity.INFO)
    acts = [advice for advice in told if advice]
    return "; ".join(acts) if found.next == _NOT_OURS and acts else found.next


def fewer(missing: tuple[str, ...], hosts: int) -> str:
    """What there is to say of a cluster that serves on fewer members than the inventory has hosts.

    >>> fewer(("etcd2", "etcd3"), 3)
    'It serves, but on one member: when etcd2, etcd3 are back (empty disks are fine), run `fleetrecover recover`.'
    """
    count = hosts - len(missing)
    on = "one member" if count == 1 else f"{count} of {hosts} members"
    verb, disks = ("is", "an empty disk is fine") if len(missing) == 1 else ("are", "empty disks are fine")
    return f"It serves, but on {on}: when {', '.join(missing)} {verb} back ({disks}), run `fleetrecover recover`."


# Why not this host: every host that was not chosen, or is left out, each with a reason that has a code.


@dataclass(frozen=True)
class Excluded:
    """A host, and why it is not the survivor, or not a member: `code` for programs, `reason` for a person."""

    host: str
    code: str
    reason: str


def excluded(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> tuple[Excluded, ...]:
    """All hosts but the survivor, in the inventory's order; where nobody is chosen, those that are left out."""
    found = []
    for node in survey.nodes:
        if node.name == plan.survivor:
            continue
        why = _left_out(node, plan) or (_not_chosen(survey, node, diagnosis, plan) if plan.survivor else None)
        found += [why] if why is not None else []
    return tuple(found)


def _left_out(node: NodeFacts, plan: Plan) -> Excluded | None:
    why = plan.left_out.get(node.name)
    if why is None:
        return None
    code = "declared-dead" if node.name in plan.dead else "left-out"
    if not node.accessible and code == "left-out":
        code = node.problem.kind if node.problem is not None else "unreachable"
    return Excluded(node.name, code, why)


def _not_chosen(survey: Survey, node: NodeFacts, diagnosis: Diagnosis, plan: Plan) -> Excluded:
    aside = next((a for a in diagnosis.choice.aside if a.host == node.name), None) if diagnosis.choice else None
    if aside is not None:
        return Excluded(node.name, aside.code, aside.reason)
    chosen = survey.node(plan.survivor).log if plan.survivor is not None else None
    if node.log is None:
        problem = node.log_problem
        what = f"{node.name}'s log cannot be read: {problem.message if problem else 'nobody has looked'}"
        return Excluded(node.name, f"log-{problem.kind}" if problem else "no-log", what)
    end = f"{node.name}'s log ends at term {node.log.last.term}, index {node.log.last.index}"
    if chosen is None or plan.resumed:
        return Excluded(node.name, "run-has-chosen", f"run {plan.run} has chosen {plan.survivor}; {end}")
    mine, theirs = ((log.last.term, log.last.index) for log in (node.log, chosen))
    if mine == theirs:
        return Excluded(node.name, "equal-log", f"{end}, as that of {plan.survivor} does")
    further = "longer-log" if mine > theirs else "shorter-log"
    there = f"that of {plan.survivor} at term {theirs[0]}, index {theirs[1]}"
    return Excluded(node.name, further, f"{end}, {there}")


# Whether `recover` would really do what a diagnosis promises: its plan is made, and what would be refused is a finding.
#
# A command that is advised and then refused, or finds nothing to do, leads round in a ring.


REFUSED = "refused"
LEFT_OUT = "left-out"
_PROMISE = re.compile(r"`fleetrecover recover(?: --dead [^`]+)?`")
_OURS = frozenset(
    {"run-open", "force-flag", "leftover-container", "renamed-container", "returned-member", "wrong-host"}
)
"""Findings whose advice is what `recover` does about them by the way."""


def feasible(survey: Survey, diagnosis: Diagnosis, wish: RecoverOptions) -> Diagnosis:
    """The diagnosis; its remedy is BLOCKED where the plan would be refused, and NONE where nothing would be done."""
    if diagnosis.remedy in (Remedy.BLOCKED, Remedy.NONE) or diagnosis.refusal is not None or wish.work_dir is not None:
        return diagnosis
    try:
        plan = make_plan(survey, diagnosis, wish, run="r", started="")
    except Refused as error:
        return refused(diagnosis, error)
    return left_out(diagnosis, plan)


def refused(diagnosis: Diagnosis, error: Refused) -> Diagnosis:
    """The diagnosis, its remedy blocked by what the plan would be refused for."""
    cause = Finding(
        Severity.ERROR, None, REFUSED, error.message.removesuffix("; nothing was changed"), error.hint or ""
    )
    findings = ranked([*diagnosis.findings, cause])
    return replace(diagnosis, remedy=Remedy.BLOCKED, findings=findings, cause=cause)


def left_out(diagnosis: Diagnosis, plan: Plan) -> Diagnosis:
    """The diagnosis with its plan's method; if the plan is empty it promises nothing, and says why hosts are left out."""
    if not plan.empty:
        return replace(diagnosis, method=plan.method.name) if plan.method is not None else diagnosis
    told = {found.node for found in diagnosis.findings if found.waits}
    found = [
        Finding(Severity.INFO, name, LEFT_OUT, f"{name} is left out: {why}", "" if name in told else why)
        for name, why in plan.left_out.items()
    ]
    return replace(diagnosis, remedy=Remedy.NONE, findings=(*diagnosis.findings, *found))


def sober(diagnosis: Diagnosis) -> Diagnosis:
    """The diagnosis, in which nothing is said to be mended by `recover` while something blocks it, or it does nothing."""
    blocked = diagnosis.remedy is Remedy.BLOCKED or diagnosis.refusal is not None
    if not blocked and diagnosis.remedy is not Remedy.NONE:
        return diagnosis
    return replace(diagnosis, findings=tuple(_sober(diagnosis, each) for each in diagnosis.findings))


def _sober(diagnosis: Diagnosis, found: Finding) -> Finding:
    if found.code not in _OURS or not _PROMISE.search(found.advice):
        return found
    run = diagnosis.open_run
    if found.code == "run-open" and run is not None:
        undoable = run.kind != Remedy.REPAIR or diagnosis.verdict is Verdict.QUORUM_LOST
        back = f"; `fleetrecover undo {run.run}` takes it back" if undoable else ""
        return replace(found, advice=f"`recover` goes on with it once nothing blocks it{back}")
    return replace(found, advice="`recover` mends it on its way, once nothing blocks it")
