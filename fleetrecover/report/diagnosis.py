"""The output of `diagnose`, and of `recover` before its prompt: verdict, survivor, findings and plan."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import zip_longest

from rich.console import Console

from fleetrecover.cluster._kubeadm import is_stacked
from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.diagnose import SIDE_GIVEN_UP
from fleetrecover.diagnosis.finding import Finding, Severity, type_of
from fleetrecover.diagnosis.result import NOT_CHECKED, Diagnosis, Verdict
from fleetrecover.diagnosis.rules.certificates import BAD_FILE
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP
from fleetrecover.diagnosis.rules.replicas import POSSIBLE_LOSS
from fleetrecover.diagnosis.suggestions import RECOVER, Rerun, suggested_commands
from fleetrecover.facts import Survey
from fleetrecover.language import _, counted, formatted, joined, ngettext, term
from fleetrecover.language.message import Message, field_values, map_fields, parse
from fleetrecover.planning.conclusion import awaited, blocking_cause, non_voters, what_next
from fleetrecover.planning.plan import Plan
from fleetrecover.report.confirmation import print_summary
from fleetrecover.report.console import print_next, print_plan, print_survey
from fleetrecover.report.fit import WHOLE, Cut, fitting, left_out, of_findings
from fleetrecover.report.overview import (
    COLOURS,
    long_reason,
    print_choice,
    print_hosts,
    print_verdict,
    reason_for_verdict,
    shows_choice,
)
from fleetrecover.report.tables import prose
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind


def print_diagnosis(
    out: Console,
    survey: Survey,
    diagnosis: Diagnosis,
    *,
    whole: bool = False,
    again: str = "fleetrecover diagnose",
    next_step: str | None = None,
) -> None:
    """Print the verdict, the hosts, the survivor, the data loss, the findings and the next command.

    `whole` prints every detail. Otherwise notes and warnings give way on a small terminal. The hosts, errors, the data
    loss and the way out of a blocked recovery never do. `again` is the command that was typed, and `next_step` replaces
    the last line.
    """
    next_step = next_step or what_next(
        diagnosis, non_voters(survey), len(survey.nodes), rke=is_rke(survey), kubeadm=is_stacked(survey)
    )
    if not whole:
        diagnosis = _said_once(out, survey, diagnosis)
    findings = _listed(diagnosis) if whole else _beside_data_loss(diagnosis)
    if diagnosis.unchecked:  # each host's own error is shown, and the last line has the advice
        findings = [_without_advice(each, next_step) for each in findings if each.code != NOT_CHECKED]
    else:
        findings = [each for each in findings if not _repeats_failed_login(survey, diagnosis, each, next_step)]
        findings = findings if whole else [_without_advice(each, next_step) for each in findings]
    findings = findings if whole else _with_dead_on_one_line(survey, findings)
    # Findings are hidden from the end.
    kept = [each for each in findings if each.severity is Severity.ERROR or _is_way_out(diagnosis, each)]
    spare = [each for each in findings if each not in kept]
    findings = [*kept, *spare]

    def show(to: Console, cut: Cut) -> None:
        if whole:
            print_judged(to, survey, diagnosis, findings, cut)
        else:
            _print_overview(to, survey, diagnosis)
            if findings or shows_choice(diagnosis):
                to.print()
            print_choice(to, survey, diagnosis)
            _print_findings(to, diagnosis, findings, cut, formatted("{}{} -v", again, diagnosis.options))
        to.print()
        print_next(to, diagnosis, next_step)

    fitting(out, show, iter(()) if whole else of_findings(spare, WHOLE))


def _with_dead_on_one_line(survey: Survey, findings: list[Finding]) -> list[Finding]:
    """Merge the failed connections to the hosts that were declared dead. Only for those is such a failure a mere note."""
    failures = {(node.name, node.problem.kind) for node in survey.nodes if node.problem is not None}
    dead = [each for each in findings if (each.node, each.code) in failures and each.severity is Severity.INFO]
    if not dead:
        return findings
    message = formatted("{}: {}", ", ".join(each.node or "" for each in dead), _("declared dead"))
    others = [each for each in findings if each not in dead]
    return [*others, replace(dead[0], node=None, message=message, advice="")]


def _said_once(out: Console, survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Return the diagnosis without the advice that ends the output, and without a long reason that only lists findings."""
    next_steps = awaited(diagnosis)
    findings = tuple(replace(each, advice="") if each in next_steps else each for each in diagnosis.findings)
    quoted = [each for each in findings if _quotes(diagnosis.why, each)]
    is_list = diagnosis.verdict is Verdict.DEGRADED and diagnosis.cause is None and quoted
    if is_list and long_reason(out, survey, diagnosis) == diagnosis.why:
        diagnosis = replace(diagnosis, why=_("available, with {problems}", problems=counted(len(quoted), "problem")))
    return replace(diagnosis, findings=findings)


def _print_overview(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print the verdict and the hosts. A long reason follows them."""
    reason = long_reason(out, survey, diagnosis)
    print_verdict(out, survey, diagnosis)
    if not reason:
        _print_cause(out, diagnosis)
    out.print()
    print_hosts(out, survey)
    if reason:
        out.print()
        prose(out, formatted("{}: {}", _("Cause"), reason), then="  ", style="bold")
        _print_cause(out, diagnosis)


def _without_advice(finding: Finding, next_step: str) -> Finding:
    """Return a finding without its advice, if the next step has that."""
    return replace(finding, advice="") if finding.advice in field_values(next_step) else finding


def _repeats_failed_login(survey: Survey, diagnosis: Diagnosis, finding: Finding, next_step: str) -> bool:
    """Return whether a finding is about a failed login, and both its message and its advice are printed elsewhere."""
    if not any(node.name == finding.node and not node.reachable and ssh_responds(node) for node in survey.nodes):
        return False
    elsewhere = [(diagnosis.why, next_step)]
    if not finding.waits:
        elsewhere += [(each.message, each.advice) for each in diagnosis.findings if each.waits]
    return any(_quotes(message, finding) and finding.advice in field_values(advice) for message, advice in elsewhere)


def _is_way_out(diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether a finding offers another command than the `recover` that is blocked, such as a restore."""
    offered = suggested_commands(finding.advice)
    return diagnosis.remedy is Remedy.BLOCKED and any(each.arguments != RECOVER.arguments for each in offered)


def print_judged(out: Console, survey: Survey, diagnosis: Diagnosis, findings: Sequence[Finding], cut: Cut) -> None:
    """Print the diagnosis in full: every column, the reasons for the survivor, and the findings."""
    if not cut.nodes:
        print_survey(out, survey, full=False, narrow=cut.columns)
        out.print()
    reason = reason_for_verdict(diagnosis)
    prose(
        out,
        diagnosis.verdict_word + (formatted(": {}", reason) if reason else ""),
        then="  ",
        style=f"bold {COLOURS[diagnosis.verdict]}",
    )
    _print_cause(out, diagnosis)
    if diagnosis.choice is not None and diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED):
        lines = choice_lines(diagnosis.choice, diagnosis.remedy)
        for line in lines[:1] if cut.reasons else lines:
            prose(out, line, then="  ")
    _print_findings(out, diagnosis, findings, cut, f"fleetrecover diagnose{diagnosis.options} -v")


def _print_cause(out: Console, diagnosis: Diagnosis) -> None:
    for cause in _cause(diagnosis) if blocking_cause(diagnosis) is None else ():
        prose(out, cause.advice, first="  → ", then=" " * 4)


def _print_findings(out: Console, diagnosis: Diagnosis, findings: Sequence[Finding], cut: Cut, show_all: str) -> None:
    given = [cause.advice for cause in _cause(diagnosis)]
    shown, hidden = findings[: len(findings) - cut.findings], findings[len(findings) - cut.findings :]
    for finding, after in zip_longest(shown, shown[1:]):
        repeated = after is not None and after.advice == finding.advice
        print_finding(out, finding, advise=not repeated and finding.advice not in given)
    if hidden:
        prose(
            out,
            _("{left_out} hidden. To see all: `{show_all}`", left_out=left_out(hidden), show_all=show_all),
            then="  ",
        )


def _beside_data_loss(diagnosis: Diagnosis) -> list[Finding]:
    """Return the findings, without those that the lines on data loss sum up, or that the blocking cause quotes."""
    summed_up = shows_choice(diagnosis) and diagnosis.choice is not None and diagnosis.choice.missing
    cause = blocking_cause(diagnosis)
    return [
        finding
        for finding in _listed(diagnosis)
        if not (summed_up and finding.code == POSSIBLE_LOSS.code)
        and not (cause is not None and _quotes(cause.message, finding))
    ]


def _cause(diagnosis: Diagnosis) -> list[Finding]:
    """Return the finding that is printed apart from the others: it blocks the recovery, or is the verdict's reason."""
    cause = diagnosis.cause or diagnosis.refusal
    explains = cause is not None and cause.advice and diagnosis.why == cause.message
    return [cause] if cause is not None and (explains or blocking_cause(diagnosis)) else []


def _listed(diagnosis: Diagnosis) -> list[Finding]:
    """Return the findings that add something to the verdict."""
    cause_messages = {cause.message for cause in _cause(diagnosis)}
    found = [
        each for each in diagnosis.findings if each.message not in cause_messages and not _said(each, diagnosis.why)
    ]
    return merged(found)


def _said(finding: Finding, why: str) -> bool:
    """Return whether a finding has no advice and only repeats the verdict's reason."""
    return not finding.advice and _quotes(why, finding)


def _quotes(text: str, finding: Finding) -> bool:
    """Return whether a text is a finding's message or was built from it, with or without the node's name."""
    parts = [text, *field_values(text)]
    match _opening(finding.message):
        case (finding.node, ": ", reason) if reason in parts:
            return True
    return finding.message in parts


def _opening(text: object) -> tuple[object, ...]:
    """Return the fields and literal texts of a message's template in order, with a nested first field resolved."""
    if not isinstance(text, Message):
        return (text,)
    first, *rest = (part if isinstance(part, str) else text.fields[part.name] for part in parse(text.template) or ("",))
    return (*_opening(first), *rest)


def _is_labelled(finding: Finding) -> bool:
    """Return whether the message is `NODE: …`, so that several nodes can share it without changing another word."""
    first, second, *__ = (*_opening(finding.message), "")
    return finding.node is not None and first == finding.node and str(second).startswith(": ")


def merged(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in the node's name, and drop duplicates.

    A finding without advice is merged into one with the same message and advice, since a blocking cause appears as
    both.
    """
    nodes = {finding.message: finding.node for finding in findings if finding.node}
    kept: dict[tuple[str, str], list[Finding]] = {}
    for each in findings:
        finding = each if each.node else replace(each, node=nodes.get(each.message))
        whose = finding.node if _is_labelled(finding) else None
        words = (_named(finding.message, whose, "\0"), _named(finding.advice, whose, "\0"))
        same = kept.setdefault(words, [])
        same += [finding] if all(finding.node != other.node for other in same) else []
    for message, advice in [words for words in kept if words[1]]:
        if plain := kept.pop((message, ""), []):
            advised_hosts = {finding.node for finding in kept[message, advice]}
            kept[message, advice] += [finding for finding in plain if finding.node not in advised_hosts]
    return [_together(same) for same in kept.values()]


def _together(same: Sequence[Finding]) -> Finding:
    first, names = same[0], ", ".join(finding.node or "" for finding in same)
    if len(same) == 1 or not _is_labelled(first):
        return first
    return replace(
        first, message=_named(first.message, first.node, names), advice=_named(first.advice, first.node, names)
    )


def _named(text: str, node: str | None, instead: str) -> str:
    """Return the text with every field that is a node's name replaced. A command for that node stays as it is."""
    return text if node is None else map_fields(text, lambda value: instead if value == node else value)


def print_finding(out: Console, finding: Finding, *, advise: bool = True) -> None:
    """Print one finding, followed by its advice if `advise` is set."""
    opening = [part for part in _opening(finding.message)[:2] if isinstance(part, str)]
    # A list of hosts, and a message from a saved survey, are plain text.
    named = any(finding.node in re.split("[,:'] ?| ", part)[:2] for part in opening)
    where = f"{finding.node}: " if finding.node and not named else ""
    prose(out, where + finding.message, first=formatted("  {:7} ", term(finding.severity.value)), then=" " * 10)
    if finding.advice and advise:
        prose(out, finding.advice, first="          → ", then=" " * 12)


def choice_lines(choice: Choice, remedy: Remedy) -> list[str]:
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
                voters=counted(choice.voters, "voter"),
                condition=CONDITION,
            )
        )
    elif choice.logs_needed:  # 0 for a resumed run, which chose earlier
        lines.append(_("Best available, not proven complete: {logs_read}.", logs_read=_logs_read(choice)))
        if choice.missing:
            lines[-1] += ngettext(
                " Writes that only {missing} held, if there are any, are lost with it.",
                " Writes that only {missing} held, if there are any, are lost with them.",
                len(choice.missing),
                missing=joined(", ", choice.missing),
            )
    if choice.uncertain:
        lines[-1] += ngettext(
            " {entries} above the commit index may have been acknowledged; it is kept.",
            " {entries} above the commit index may have been acknowledged; they are kept.",
            choice.uncertain,
            entries=counted(choice.uncertain, "entry"),
        )
    if choice.loses:
        lines.append(_("Your choice loses data: {loss}.", loss=choice.loses))
    return [*lines, *(_("Note: {doubt}.", doubt=doubt) for doubt in choice.doubts)]


def _logs_read(choice: Choice) -> str:
    """Describe how many WALs were read. If they were enough, say that the doubt has another cause."""
    if choice.logs_read < choice.logs_needed:
        return _(
            "{logs_read} of the {logs} needed could be read",
            logs_read=choice.logs_read,
            logs=counted(choice.logs_needed, "WAL"),
        )
    return _(
        "enough WALs were readable ({logs_needed}), but their contents do not prove it", logs_needed=choice.logs_needed
    )


def _bears_on_the_plan(finding: Finding) -> bool:
    """Return whether to show a finding above the prompt: an error, or a warning about more than the outage itself."""
    declared = type_of(finding.code)
    is_outage = (declared.needs_repair and not finding.waits) or finding.code == CRASH_LOOP.code
    return finding.severity is Severity.ERROR or (finding.severity is Severity.WARNING and not is_outage)


def _advises_this_run(finding: Finding) -> bool:
    """Return whether a finding's advice only says what `recover` will do, which is the command that shows this plan."""
    match _opening(finding.advice):
        case ("`", Rerun(arguments=RECOVER.arguments), *__):
            return not finding.waits
    return False


def print_question(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, whole: bool = False) -> None:
    """Print what the operator confirms. `whole` adds the full diagnosis and every step with its commands."""
    if whole:
        print_judged(out, survey, diagnosis, _listed(diagnosis), WHOLE)
        print_plan(out, survey, diagnosis, plan)
        out.print()
    findings = [] if whole else [each for each in _beside_data_loss(diagnosis) if _bears_on_the_plan(each)]
    supplied = {node.name for node in survey.nodes if node.supplied_files}  # the plan's note names them
    findings = [each for each in findings if not (each.code == BAD_FILE.code and each.node in supplied)]
    if plan.lost_objects is not None and plan.lost_objects.backed_up:  # the lines on data loss say it better
        findings = [each for each in findings if each.code != SIDE_GIVEN_UP.code]
    findings = [replace(each, advice="") if _advises_this_run(each) else each for each in findings]

    def show(to: Console, cut: Cut) -> None:
        _print_findings(to, diagnosis, findings, cut, f"fleetrecover diagnose{diagnosis.options} -v")
        print_summary(to, survey, diagnosis, plan, whole=whole)

    fitting(out, show, of_findings(findings, WHOLE))
