"""The output of `diagnose`, and of `recover` before its prompt: verdict, survivor, findings and plan."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import zip_longest

from rich.console import Console

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.diagnose import SIDE_GIVEN_UP
from fleetrecover.diagnosis.finding import Finding, Severity, finding_type_of
from fleetrecover.diagnosis.result import NOT_CHECKED, Diagnosis, Verdict
from fleetrecover.diagnosis.rules.certificates import BAD_FILE
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP
from fleetrecover.diagnosis.rules.reachability import HOST_NOT_MEMBER, NO_SURVIVOR
from fleetrecover.diagnosis.rules.replicas import POSSIBLE_LOSS
from fleetrecover.diagnosis.suggestions import RECOVER, Rerun, suggested_commands
from fleetrecover.facts import Survey
from fleetrecover.language import _, code_to_message, format_text, join_text, ngettext, pluralize
from fleetrecover.language.message import Message, iter_field_values, map_fields, parse_template
from fleetrecover.planning.conclusion import (
    Diagnosed,
    drop_recover_promises,
    find_blocking_cause,
    next_step_for_survey,
    operator_action_findings,
)
from fleetrecover.planning.plan import Plan
from fleetrecover.report.confirmation import print_summary
from fleetrecover.report.console import print_next_step, print_plan, print_survey
from fleetrecover.report.fit import WHOLE, Cut, format_severity_counts, list_finding_cuts, print_to_fit_screen
from fleetrecover.report.overview import (
    COLOURS,
    find_overlong_reason,
    print_hosts,
    print_survivor_and_loss,
    print_verdict,
    reason_for_verdict,
    should_show_survivor,
)
from fleetrecover.report.tables import print_wrapped
from fleetrecover.snapshots.catalogue import RESTORE_INSTEAD
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind


def print_diagnosis(
    out: Console,
    survey: Survey,
    diagnosis: Diagnosis,
    *,
    verbose: bool = False,
    again: str = "fleetrecover diagnose",
    next_step: str | None = None,
) -> None:
    """Print the verdict, the hosts, the survivor, the data loss, the findings and the next command.

    `verbose` prints every detail. Otherwise notes and warnings give way on a small terminal. The hosts, errors, the data
    loss and the way out of a blocked recovery never do. `again` is the command that was typed, and `next_step` replaces
    the last line.
    """
    next_step = next_step or next_step_for_survey(survey, diagnosis)
    if not verbose:
        diagnosis = _drop_repeated_text(out, survey, diagnosis)
    findings = _select_findings(survey, diagnosis, next_step, verbose=verbose)
    # Findings are hidden from the end.
    kept = [
        each for each in findings if each.severity is Severity.ERROR or _offers_alternative_command(diagnosis, each)
    ]
    spare = [each for each in findings if each not in kept]
    findings = [*kept, *spare]

    def show(to: Console, cut: Cut) -> None:
        if verbose:
            print_full_diagnosis(to, survey, diagnosis, findings, cut)
        else:
            _print_overview(to, survey, diagnosis)
            if findings or should_show_survivor(diagnosis):
                to.print()
            print_survivor_and_loss(to, survey, diagnosis)
            _print_findings(to, diagnosis, findings, cut, format_text("{}{} -v", again, diagnosis.options))
        to.print()
        print_next_step(to, diagnosis, next_step)

    print_to_fit_screen(out, show, iter(()) if verbose else list_finding_cuts(spare, WHOLE))


def print_findings_above_ending(out: Console, diagnosed: Diagnosed, message: str, hint: str) -> None:
    """Print the errors and warnings as `diagnose` does, except what the `message` and the `hint` below them say."""
    diagnosis = drop_recover_promises(diagnosed.diagnosis)
    cause = diagnosis.cause
    if cause is not None and not _quotes_finding(message, cause):  # the ending names the way out instead
        cause = None
    in_hint = operator_action_findings(diagnosis) if diagnosed.next_step else []
    ends_with_restore = diagnosis.remedy is Remedy.BLOCKED and cause is None
    findings = []
    for finding in diagnosis.findings:
        has_advice_below = finding in in_hint or finding.advice in (hint, *iter_field_values(hint))
        is_the_ending = ends_with_restore and finding.code in (RESTORE_INSTEAD.code, NO_SURVIVOR.code)
        if finding.severity is not Severity.INFO and not is_the_ending:
            findings.append(replace(finding, advice="") if has_advice_below else finding)
    diagnosis = replace(diagnosis, why=message, cause=cause, findings=tuple(findings))
    _print_findings(out, diagnosis, _select_findings(diagnosed.survey, diagnosis, hint, verbose=False), WHOLE, "")


def _select_findings(survey: Survey, diagnosis: Diagnosis, next_step: str, *, verbose: bool) -> list[Finding]:
    """Return the findings to list between the verdict and the next step."""
    findings = _list_findings_to_show(diagnosis) if verbose else _list_unsummarized_findings(diagnosis)
    if diagnosis.unchecked_hosts:  # each host's own error is shown, and the last line has the advice
        findings = [_without_advice(each, next_step) for each in findings if each.code != NOT_CHECKED]
    else:
        findings = [each for each in findings if not _repeats_failed_login(survey, diagnosis, each, next_step)]
        findings = findings if verbose else [_without_advice(each, next_step) for each in findings]
    if verbose:
        return findings
    return _merge_dead_host_findings(survey, _drop_errors_of_absent_non_members(survey, diagnosis, findings))


def _drop_errors_of_absent_non_members(survey: Survey, diagnosis: Diagnosis, findings: list[Finding]) -> list[Finding]:
    """A host that a recovery has left out is expected to be off, and the warning about it quotes the error."""
    non_members = {each.node for each in diagnosis.findings if each.code == HOST_NOT_MEMBER.code}
    silent = {(node.name, node.problem.kind) for node in survey.nodes if node.problem and not ssh_responds(node)}
    return [each for each in findings if each.node not in non_members or (each.node, each.code) not in silent]


def _merge_dead_host_findings(survey: Survey, findings: list[Finding]) -> list[Finding]:
    """Merge the failed connections to the hosts that were declared dead. Only for those is such a failure a mere note."""
    failures = {(node.name, node.problem.kind) for node in survey.nodes if node.problem is not None}
    dead = [each for each in findings if (each.node, each.code) in failures and each.severity is Severity.INFO]
    if not dead:
        return findings
    message = format_text("{}: {}", ", ".join(each.node or "" for each in dead), _("declared dead"))
    others = [each for each in findings if each not in dead]
    return [*others, replace(dead[0], node=None, message=message, advice="")]


def _drop_repeated_text(out: Console, survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Return the diagnosis without the advice that ends the output, and without a long reason that only lists findings."""
    next_steps = operator_action_findings(diagnosis)
    findings = tuple(replace(each, advice="") if each in next_steps else each for each in diagnosis.findings)
    quoted = [each for each in findings if _quotes_finding(diagnosis.why, each)]
    is_list = diagnosis.verdict is Verdict.DEGRADED and diagnosis.cause is None and quoted
    if is_list and find_overlong_reason(out, survey, diagnosis) == diagnosis.why:
        diagnosis = replace(diagnosis, why=_("available, with {problems}", problems=pluralize(len(quoted), "problem")))
    return replace(diagnosis, findings=findings)


def _print_overview(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print the verdict and the hosts. A long reason follows them."""
    reason = find_overlong_reason(out, survey, diagnosis)
    print_verdict(out, survey, diagnosis)
    if not reason:
        _print_cause_advice(out, diagnosis)
    out.print()
    print_hosts(out, survey)
    if reason:
        out.print()
        print_wrapped(out, format_text("{}: {}", _("Cause"), reason), then="  ", style="bold")
        _print_cause_advice(out, diagnosis)


def _without_advice(finding: Finding, next_step: str) -> Finding:
    """Return a finding without its advice, if the next step has that."""
    return replace(finding, advice="") if finding.advice in iter_field_values(next_step) else finding


def _repeats_failed_login(survey: Survey, diagnosis: Diagnosis, finding: Finding, next_step: str) -> bool:
    """Return whether a finding is about a failed login, and both its message and its advice are printed elsewhere."""
    if not any(node.name == finding.node and not node.reachable and ssh_responds(node) for node in survey.nodes):
        return False
    elsewhere = [(diagnosis.why, next_step)]
    if not finding.waits:
        elsewhere += [(each.message, each.advice) for each in diagnosis.findings if each.waits]
    return any(
        _quotes_finding(message, finding) and finding.advice in iter_field_values(advice)
        for message, advice in elsewhere
    )


def _offers_alternative_command(diagnosis: Diagnosis, finding: Finding) -> bool:
    """Return whether a finding offers another command than the `recover` that is blocked, such as a restore."""
    offered = suggested_commands(finding.advice)
    return diagnosis.remedy is Remedy.BLOCKED and any(each.arguments != RECOVER.arguments for each in offered)


def print_full_diagnosis(
    out: Console, survey: Survey, diagnosis: Diagnosis, findings: Sequence[Finding], cut: Cut
) -> None:
    """Print the diagnosis in full: every column, the reasons for the survivor, and the findings."""
    if not cut.nodes:
        print_survey(out, survey, full=False, narrow=cut.columns)
        out.print()
    reason = reason_for_verdict(diagnosis)
    print_wrapped(
        out,
        diagnosis.verdict_word + (format_text(": {}", reason) if reason else ""),
        then="  ",
        style=f"bold {COLOURS[diagnosis.verdict]}",
    )
    _print_cause_advice(out, diagnosis)
    if diagnosis.choice is not None and diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED):
        lines = describe_survivor_choice(diagnosis.choice, diagnosis.remedy)
        for line in lines[:1] if cut.reasons else lines:
            print_wrapped(out, line, then="  ")
    _print_findings(out, diagnosis, findings, cut, f"fleetrecover diagnose{diagnosis.options} -v")


def _print_cause_advice(out: Console, diagnosis: Diagnosis) -> None:
    for cause in _find_cause_findings(diagnosis) if find_blocking_cause(diagnosis) is None else ():
        print_wrapped(out, cause.advice, first="  → ", then=" " * 4)


def _print_findings(out: Console, diagnosis: Diagnosis, findings: Sequence[Finding], cut: Cut, show_all: str) -> None:
    given = [cause.advice for cause in _find_cause_findings(diagnosis)]
    shown, hidden = findings[: len(findings) - cut.findings], findings[len(findings) - cut.findings :]
    for finding, after in zip_longest(shown, shown[1:]):
        repeated = after is not None and after.advice == finding.advice
        print_finding(out, finding, advise=not repeated and finding.advice not in given)
    if hidden:
        print_wrapped(
            out,
            _(
                "{left_out} hidden. To see all: `{show_all}`",
                left_out=format_severity_counts(hidden),
                show_all=show_all,
            ),
            then="  ",
        )


def _list_unsummarized_findings(diagnosis: Diagnosis) -> list[Finding]:
    """Return the findings, without those that the lines on data loss sum up, or that the blocking cause quotes."""
    summed_up = should_show_survivor(diagnosis) and diagnosis.choice is not None and diagnosis.choice.missing
    cause = find_blocking_cause(diagnosis)
    return [
        finding
        for finding in _list_findings_to_show(diagnosis)
        if not (summed_up and finding.code == POSSIBLE_LOSS.code)
        and not (cause is not None and _quotes_finding(cause.message, finding))
    ]


def _find_cause_findings(diagnosis: Diagnosis) -> list[Finding]:
    """Return the finding that is printed apart from the others: it blocks the recovery, or is the verdict's reason."""
    cause = diagnosis.cause or diagnosis.forbidding_finding
    explains = cause is not None and cause.advice and diagnosis.why == cause.message
    return [cause] if cause is not None and (explains or find_blocking_cause(diagnosis)) else []


def _list_findings_to_show(diagnosis: Diagnosis) -> list[Finding]:
    """Return the findings that add something to the verdict."""
    cause_messages = {cause.message for cause in _find_cause_findings(diagnosis)}
    found = [
        each
        for each in diagnosis.findings
        if each.message not in cause_messages and not _only_repeats_reason(each, diagnosis.why)
    ]
    return merge_similar_findings(found)


def _only_repeats_reason(finding: Finding, why: str) -> bool:
    """Return whether a finding has no advice and only repeats the verdict's reason."""
    return not finding.advice and _quotes_finding(why, finding)


def _quotes_finding(text: str, finding: Finding) -> bool:
    """Return whether a text is a finding's message or was built from it, with or without the node's name."""
    parts = [text, *iter_field_values(text)]
    match _split_message_template(finding.message):
        case (finding.node, ": ", reason) if reason in parts:
            return True
    return finding.message in parts


def _split_message_template(text: object) -> tuple[object, ...]:
    """Return the fields and literal texts of a message's template in order, with a nested first field resolved."""
    if not isinstance(text, Message):
        return (text,)
    first, *rest = (
        part if isinstance(part, str) else text.fields[part.name] for part in parse_template(text.template) or ("",)
    )
    return (*_split_message_template(first), *rest)


def _starts_with_node_name(finding: Finding) -> bool:
    """Return whether the message is `NODE: …`, so that several nodes can share it without changing another word."""
    first, second, *__ = (*_split_message_template(finding.message), "")
    return finding.node is not None and first == finding.node and str(second).startswith(": ")


def merge_similar_findings(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in the node's name, and drop duplicates.

    A finding without advice is merged into one with the same message and advice, since a blocking cause appears as
    both.
    """
    nodes = {finding.message: finding.node for finding in findings if finding.node}
    kept: dict[tuple[str, str], list[Finding]] = {}
    for each in findings:
        finding = each if each.node else replace(each, node=nodes.get(each.message))
        whose = finding.node if _starts_with_node_name(finding) else None
        words = (_replace_node_name(finding.message, whose, "\0"), _replace_node_name(finding.advice, whose, "\0"))
        same = kept.setdefault(words, [])
        same += [finding] if all(finding.node != other.node for other in same) else []
    for message, advice in [words for words in kept if words[1]]:
        if plain := kept.pop((message, ""), []):
            advised_hosts = {finding.node for finding in kept[message, advice]}
            kept[message, advice] += [finding for finding in plain if finding.node not in advised_hosts]
    return [_combine_findings(same) for same in kept.values()]


def _combine_findings(same: Sequence[Finding]) -> Finding:
    first, names = same[0], ", ".join(finding.node or "" for finding in same)
    if len(same) == 1 or not _starts_with_node_name(first):
        return first
    return replace(
        first,
        message=_replace_node_name(first.message, first.node, names),
        advice=_replace_node_name(first.advice, first.node, names),
    )


def _replace_node_name(text: str, node: str | None, instead: str) -> str:
    """Return the text with every field that is a node's name replaced. A command for that node stays as it is."""
    return text if node is None else map_fields(text, lambda value: instead if value == node else value)


def print_finding(out: Console, finding: Finding, *, advise: bool = True) -> None:
    """Print one finding, followed by its advice if `advise` is set."""
    opening = [part for part in _split_message_template(finding.message)[:2] if isinstance(part, str)]
    # A list of hosts, and a message from a saved survey, are plain text.
    named = any(finding.node in re.split("[,:'] ?| ", part)[:2] for part in opening)
    where = f"{finding.node}: " if finding.node and not named else ""
    print_wrapped(
        out,
        where + finding.message,
        first=format_text("  {:7} ", code_to_message(finding.severity.value)),
        then=" " * 10,
    )
    if finding.advice and advise:
        print_wrapped(out, finding.advice, first="          → ", then=" " * 12)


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
    return finding.severity is Severity.ERROR or (finding.severity is Severity.WARNING and not is_outage)


def _only_advises_recover(finding: Finding) -> bool:
    """Return whether a finding's advice only says what `recover` will do, which is the command that shows this plan."""
    match _split_message_template(finding.advice):
        case ("`", Rerun(arguments=RECOVER.arguments), *__):
            return not finding.waits
    return False


def print_plan_for_confirmation(
    out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, verbose: bool = False
) -> None:
    """Print what the operator confirms. `verbose` adds the full diagnosis and every step with its commands."""
    if verbose:
        print_full_diagnosis(out, survey, diagnosis, _list_findings_to_show(diagnosis), WHOLE)
        print_plan(out, survey, diagnosis, plan)
        out.print()
    findings = (
        [] if verbose else [each for each in _list_unsummarized_findings(diagnosis) if _is_relevant_to_plan(each)]
    )
    supplied = {node.name for node in survey.nodes if node.supplied_files}  # the plan's note names them
    findings = [each for each in findings if not (each.code == BAD_FILE.code and each.node in supplied)]
    if plan.lost_objects is not None and plan.lost_objects.backed_up:  # the lines on data loss say it better
        findings = [each for each in findings if each.code != SIDE_GIVEN_UP.code]
    findings = [replace(each, advice="") if _only_advises_recover(each) else each for each in findings]

    def show(to: Console, cut: Cut) -> None:
        _print_findings(to, diagnosis, findings, cut, f"fleetrecover diagnose{diagnosis.options} -v")
        print_summary(to, survey, diagnosis, plan, verbose=verbose)

    print_to_fit_screen(out, show, list_finding_cuts(findings, WHOLE))
