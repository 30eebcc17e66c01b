"""Sort the findings of a diagnosis for the end of a command: its one cause, the other facts, and what is only counted.

That follows from what a finding's type declares, from its severity and from its host.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.merging import describe_finding, merge_similar_findings
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.endings.next import decide_next_steps, find_blocker, is_note, is_symptom, offers_restore
from fleetrecover.facts import Survey
from fleetrecover.language import format_text
from fleetrecover.next_steps import NO_ADVICE, Advice


@dataclass(frozen=True, kw_only=True)
class Ending:
    """The end of a command, in the order in which it is printed."""

    cause: str  # what has happened, or what is wrong
    findings: tuple[Finding, ...] = ()
    warnings: tuple[Finding, ...] = ()  # further findings, which a small terminal may only count
    symptoms: tuple[Finding, ...] = ()  # only counted
    notes: tuple[Finding, ...] = ()  # only counted
    advice: Advice = NO_ADVICE


def end_with_diagnosis(survey: Survey, diagnosis: Diagnosis, *, verbose: bool = False) -> Ending:
    """Return the ending of a diagnosis. Its cause is empty if the verdict's own reason says more than any finding.

    `verbose` keeps every finding but the cause, with its advice.
    """
    blocker = find_blocker(survey, diagnosis)
    others = [each for each in diagnosis.findings if each != blocker]
    notes = tuple(filter(is_note, others))
    symptoms = tuple(each for each in others if each not in notes and is_symptom(survey, diagnosis, each))
    candidates = [*filter(None, [blocker]), *(each for each in others if each not in notes + symptoms)]
    shown = merge_similar_findings([as_fact(each) for each in candidates])
    cause = shown[0] if blocker is not None else _choose_cause(diagnosis, shown)
    shown = [each for each in shown if each is not cause]

    ending = Ending(cause="" if cause is None else describe_finding(cause), advice=decide_next_steps(survey, diagnosis))
    if verbose:  # the findings have every fact
        return replace(ending, findings=tuple(merge_similar_findings(others)), advice=replace(ending.advice, facts=()))
    # A restore in `Next` makes sense only with the finding that names its snapshot.
    restores = {each.code for each in others if offers_restore(each)}
    kept = [
        each for each in shown if each.severity is Severity.ERROR or each.declared.always_shown or each.code in restores
    ]
    warnings = [each for each in shown if each not in kept]
    hidden = tuple(each for each in symptoms if not each.declared.is_data_loss)
    return replace(ending, findings=tuple(kept), warnings=tuple(warnings), symptoms=hidden, notes=notes)


def _choose_cause(diagnosis: Diagnosis, findings: Sequence[Finding]) -> Finding | None:
    """Return the finding that best explains a verdict which nothing blocks."""
    if diagnosis.verdict is Verdict.DEGRADED and not diagnosis.unchecked_hosts:
        faults = [each for each in findings if each.is_fault]
        return min(faults, key=lambda each: each.declared.can_wait, default=None)
    return next((each for each in findings if each.declared.prevents_start), None)


def as_fact(finding: Finding) -> Finding:
    """Return a finding without its advice. A caution becomes part of the message."""
    if finding.declared.is_caution and finding.next_steps:
        finding = replace(finding, message=format_text("{}; {}", finding.message, finding.advice))
    return finding.with_advice()
