"""The output of `diagnose` and `verify`, and of `recover` before its prompt: verdict, survivor, findings and plan."""

from dataclasses import replace

from rich.console import Console

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.diagnose import SIDE_GIVEN_UP
from fleetrecover.diagnosis.finding import Finding, Severity, finding_type_of
from fleetrecover.diagnosis.merging import merge_similar_findings
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.certificates import BAD_FILE
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP
from fleetrecover.endings.conclusion import (
    Conclusion,
)
from fleetrecover.endings.next import is_note, is_symptom, offers_restore
from fleetrecover.endings.triage import Ending, as_fact, end_with_diagnosis
from fleetrecover.facts import Survey
from fleetrecover.language import _, join_text, ngettext, pluralize
from fleetrecover.next_steps import Advice
from fleetrecover.planning.plan import Plan
from fleetrecover.report.confirmation import print_consequences, print_plan_headline
from fleetrecover.report.console import (
    print_plan,
    print_survey_table,
    print_verification,
    print_verification_checks,
)
from fleetrecover.report.ending import Details, print_ending, print_findings
from fleetrecover.report.fit import print_to_fit_screen
from fleetrecover.report.overview import (
    COLOURS,
    describe_verdict,
    print_hosts,
    print_survivor_and_loss,
    print_verdict,
    should_show_survivor,
)
from fleetrecover.report.tables import print_wrapped
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind


def print_diagnosis(
    out: Console,
    survey: Survey,
    diagnosis: Diagnosis,
    *,
    verbose: bool = False,
    advice: Advice | None = None,
) -> None:
    """Print the verdict, the hosts, the survivor, the data loss, the findings and the next command.

    `verbose` prints every detail. `advice` replaces the next steps.
    """
    ending = end_with_diagnosis(survey, diagnosis, verbose=verbose)
    if advice is not None:
        ending = replace(ending, advice=advice)

    def print_details(to: Console) -> None:
        to.print()
        if verbose:
            _print_survey_and_choice(to, survey, diagnosis)
            return
        print_hosts(to, survey)
        has_facts = any((ending.findings, ending.warnings, ending.symptoms, ending.notes, ending.advice.facts))
        if has_facts or should_show_survivor(diagnosis):
            to.print()
        print_survivor_and_loss(to, survey, diagnosis)

    _print_with_verdict(out, survey, diagnosis, ending, print_details)


def print_verified_cluster(out: Console, survey: Survey, conclusion: Conclusion, *, verbose: bool = False) -> None:
    """Print the result of `verify`: a diagnosis that has the checks in place of the hosts."""
    diagnosis, verification = conclusion.diagnosis, conclusion.verification

    def print_details(to: Console) -> None:
        recovers = diagnosis.remedy not in (Remedy.NONE, Remedy.BLOCKED)
        print_verification(to, verification, verbose=verbose, recovers=recovers)
        caveats = tuple(check for check in verification.checks if check.status == "ok" and check.has_caveat)
        if not verbose:
            print_verification_checks(to, replace(verification, checks=caveats))

    ending = end_with_diagnosis(survey, diagnosis, verbose=verbose)
    _print_with_verdict(out, survey, diagnosis, ending, print_details)


def _print_with_verdict(out: Console, survey: Survey, diagnosis: Diagnosis, ending: Ending, details: Details) -> None:
    ending = replace(ending, cause=describe_verdict(survey, diagnosis, ending.cause))
    print_ending(out, ending, style=f"bold {COLOURS[diagnosis.verdict]}", details=details)
    if diagnosis.verdict is Verdict.HEALTHY and not ending.advice:
        out.print()
        print_wrapped(out, _("Nothing to do."))


def _print_survey_and_choice(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    print_survey_table(out, survey, full=False)
    out.print()
    if diagnosis.choice is not None and should_show_survivor(diagnosis):
        for line in describe_survivor_choice(diagnosis.choice, diagnosis.remedy):
            print_wrapped(out, line, then="  ")


def describe_survivor_choice(choice: Choice, remedy: Remedy) -> list[str]:
    """Return the lines on the survivor, the reason and the proof. The word "survivor" is used only for a reset."""
    lines = [
        _("Survivor: {survivor}: {reason}.", survivor=choice.survivor, reason=choice.why)
        if remedy is Remedy.RESET
        else _("Latest WAL: {survivor}: {reason}.", survivor=choice.survivor, reason=choice.why)
    ]
    if choice.proof is ProofKind.COMPLETE:
        read = ngettext("{count:,} WAL was read", "{count:,} WALs were read", choice.logs_read, count=choice.logs_read)
        lines.append(
            ngettext(
                "Provably complete: {read} and {logs_needed} is enough for {voters}, so every acknowledged write is "
                "in the chosen one ({condition}).",
                "Provably complete: {read} and {logs_needed} are enough for {voters}, so every acknowledged write is "
                "in the chosen one ({condition}).",
                choice.logs_needed,
                read=read,
                logs_needed=choice.logs_needed,
                voters=pluralize(choice.voters, "voter"),
                condition=CONDITION,
            )
        )
    elif choice.logs_needed:  # 0 for a resumed run, which chose earlier
        lines.append(_("Best available, not proven complete: {logs_read}.", logs_read=_describe_wals_read(choice)))
        if choice.missing:
            lines[-1] += ngettext(
                " Writes that only {missing} held, if there are any, are lost with it.",
                " Writes that only {missing} held, if there are any, are lost with them.",
                len(choice.missing),
                missing=join_text(", ", choice.missing),
            )
    if choice.uncertain:
        lines[-1] += ngettext(
            " {entries} above the commit index may have been acknowledged; it is kept.",
            " {entries} above the commit index may have been acknowledged; they are kept.",
            choice.uncertain,
            entries=pluralize(choice.uncertain, "entry"),
        )
    if choice.loses:
        lines.append(_("Your choice loses data: {loss}.", loss=choice.loses))
    return [*lines, *(_("Note: {doubt}.", doubt=doubt) for doubt in choice.doubts)]


def _describe_wals_read(choice: Choice) -> str:
    """Describe how many WALs were read. If they were enough, say that the doubt has another cause."""
    if choice.logs_read < choice.logs_needed:
        return _(
            "{logs_read} of the {logs} needed could be read",
            logs_read=choice.logs_read,
            logs=pluralize(choice.logs_needed, "WAL"),
        )
    return _(
        "enough WALs were readable ({logs_needed}), but their contents do not prove it", logs_needed=choice.logs_needed
    )


def _is_relevant_to_plan(finding: Finding) -> bool:
    """Return whether to show a finding above the prompt: an error, or a warning about more than the outage itself."""
    declared = finding_type_of(finding.code)
    is_outage = (declared.needs_repair and not finding.waits) or finding.code == CRASH_LOOP.code
    is_other_warning = finding.severity is Severity.WARNING and not is_outage and not is_note(finding)
    return finding.severity is Severity.ERROR or is_other_warning


def print_plan_for_confirmation(
    out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, verbose: bool = False
) -> None:
    """Print what the operator confirms. `verbose` adds the full diagnosis and every step with its commands."""
    if verbose:
        print_verdict(out, survey, diagnosis)
        _print_survey_and_choice(out, survey, diagnosis)
        print_findings(out, merge_similar_findings(diagnosis.findings))
        print_plan(out, survey, diagnosis, plan)
        out.print()
    relevant = [] if verbose else list(filter(_is_relevant_to_plan, diagnosis.findings))
    findings = [each for each in relevant if not is_symptom(survey, diagnosis, each)]
    supplied = {node.name for node in survey.nodes if node.supplied_files}  # the plan's note names them
    findings = [each for each in findings if not (each.code == BAD_FILE.code and each.node in supplied)]
    if plan.lost_objects is not None and plan.lost_objects.backed_up:  # the lines on data loss say it better
        findings = [each for each in findings if each.code != SIDE_GIVEN_UP.code]
    findings = merge_similar_findings([each if offers_restore(each) else as_fact(each) for each in findings])

    def show(to: Console, cut: int) -> None:
        shown = len(findings) - cut
        print_plan_headline(to, survey, diagnosis, plan)
        print_findings(to, findings[:shown], findings[shown:])
        print_consequences(to, survey, diagnosis, plan, verbose=verbose)

    print_to_fit_screen(out, show, findings)
