"""The output of `diagnose`, and of `recover` before its prompt: verdict, survivor, findings and plan."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest

from rich.console import Console

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import Survey
from fleetrecover.planning.conclusion import absent, what_next
from fleetrecover.planning.plan import Plan
from fleetrecover.report.console import print_last_word, print_outline, print_plan, print_survey
from fleetrecover.report.fit import WHOLE, Cut, fitting, left_out, of_findings
from fleetrecover.report.tables import prose
from fleetrecover.survivor.choice import CONDITION, Choice, ProofKind
from fleetrecover.util.text import counted

_COLOURS = {
    Verdict.HEALTHY: "green",
    Verdict.DEGRADED: "yellow",
    Verdict.QUORUM_LOST: "red",
    Verdict.UNDETERMINED: "magenta",
}


def print_diagnosis(
    out: Console, survey: Survey, diagnosis: Diagnosis, *, whole: bool = False, again: str = "fleetrecover diagnose"
) -> None:
    """Print the node table, the verdict, the survivor, the findings and the next command.

    Unless `whole` is set, shorten it to fit the terminal. `again` is the command that was typed, to suggest with `-v`.
    """
    findings = _listed(diagnosis)

    def show(to: Console, cut: Cut) -> None:
        print_judged(to, survey, diagnosis, findings, cut)
        if cut.findings or cut.reasons:
            gone = left_out(findings[len(findings) - cut.findings :]) or "the reasons"
            prose(to, f"Left out here: {gone}; `{again}{diagnosis.options} -v` shows all.", first="  ", then="  ")
        to.print()
        next_ = what_next(diagnosis, absent(survey), len(survey.nodes))
        shown = {finding.advice for finding in [*findings, *_cause(diagnosis)] if finding.advice}
        prose(
            to,
            next((next_.replace(f" → {act}", " (see above)") for act in shown if f" → {act}" in next_), next_),
            then="  ",
        )

    def cuts() -> Iterator[Cut]:
        yield (narrow := Cut(columns=True))
        yield from (fewer := [*of_findings(findings, narrow)])
        yield (bare := replace([narrow, *fewer][-1], reasons=True))
        yield from of_findings(findings, bare, Severity.ERROR)

    fitting(out, show, iter(()) if whole else cuts())


def print_judged(out: Console, survey: Survey, diagnosis: Diagnosis, findings: Sequence[Finding], cut: Cut) -> None:
    """Print the node table, the verdict with its advice, the survivor and the findings."""
    if not cut.nodes:
        print_survey(out, survey, full=False, narrow=cut.columns)
        out.print()
    verdict = diagnosis.verdict.value
    prose(out, f"{verdict}: {diagnosis.why}", then="  ", style=f"bold {_COLOURS[diagnosis.verdict]}")
    acts = [cause.advice for cause in _cause(diagnosis)]
    for act in acts:
        prose(out, act, first="  → ", then=" " * 4)
    if diagnosis.choice is not None and diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED):
        lines = choice_lines(diagnosis.choice, diagnosis.remedy)
        for line in lines[:1] if cut.reasons else lines:
            prose(out, line, then="  ")
    shown = findings[: len(findings) - cut.findings]
    for finding, after in zip_longest(shown, shown[1:]):
        # Consecutive findings with the same advice print it once.
        again = after is not None and after.advice == finding.advice
        print_finding(out, finding, advise=not again and finding.advice not in acts)


def _cause(diagnosis: Diagnosis) -> list[Finding]:
    """Return the finding whose message is the verdict's reason, if it has advice. It is printed with the verdict."""
    cause = diagnosis.cause
    return [cause] if cause is not None and cause.advice and diagnosis.why == cause.message else []


def _listed(diagnosis: Diagnosis) -> list[Finding]:
    """Return the findings that add something to the verdict."""
    told = {cause.message for cause in _cause(diagnosis)}
    found = [each for each in diagnosis.findings if each.message not in told and not _said(each, diagnosis.why)]
    return joined(found)


def _said(finding: Finding, why: str) -> bool:
    """Return whether a finding has no advice and only repeats the verdict's reason."""
    return not finding.advice and finding.message.removeprefix(f"{finding.node}: ") in why


def joined(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in the node's name, and drop duplicates.

    A finding without advice is merged into one with the same message and advice, since a blocking cause appears as
    both.
    """
    nodes = {finding.message: finding.node for finding in findings if finding.node}
    kept: dict[tuple[str, str], list[Finding]] = {}
    for each in findings:
        finding = each if each.node else replace(each, node=nodes.get(each.message))
        whose = finding.node if finding.node and finding.message.startswith(_OF_ONE.format(finding.node)) else None
        # An `ssh` command is for one host, so its advice cannot be merged.
        of_one = whose is None or "`ssh " in finding.advice
        advice = finding.advice if of_one else _named(finding.advice, whose or "", "\0")
        words = (_named(finding.message, whose, "\0") if whose else finding.message, advice)
        same = kept.setdefault(words, [])
        same += [finding] if all(finding.node != other.node for other in same) else []
    for message, advice in [words for words in kept if words[1]]:
        if plain := kept.pop((message, ""), []):
            told = {finding.node for finding in kept[message, advice]}
            kept[message, advice] += [finding for finding in plain if finding.node not in told]
    return [_together(same) for same in kept.values()]


_OF_ONE = "{}: "
"""The prefix of a message that can be merged for several nodes without changing any other word."""


def _together(same: Sequence[Finding]) -> Finding:
    first, names = same[0], ", ".join(finding.node or "" for finding in same)
    if first.node is None or len(same) == 1 or not first.message.startswith(_OF_ONE.format(first.node)):
        return first
    message, advice = (_named(text, first.node, names) for text in (first.message, first.advice))
    return replace(first, message=message, advice=advice)


def _named(text: str, node: str, instead: str) -> str:
    """Return the text with a node's name replaced."""
    return re.sub(rf"(?<![\w.-]){re.escape(node)}(?![\w-]|\.\w)", lambda _: instead, text)


def print_finding(out: Console, finding: Finding, *, advise: bool = True) -> None:
    """Print one finding, followed by its advice if `advise` is set."""
    named = finding.node and finding.message.startswith((finding.node, f"member {finding.node} "))
    where = f"{finding.node}: " if finding.node and not named else ""
    prose(out, where + finding.message, first=f"  {finding.severity.value:7} ", then=" " * 10)
    if finding.advice and advise:
        prose(out, finding.advice, first="          → ", then=" " * 12)


def choice_lines(choice: Choice, remedy: Remedy) -> list[str]:
    """Return the lines on the survivor, the reason and the proof. The word "survivor" is used only for a reset."""
    who = "Survivor" if remedy is Remedy.RESET else "Longest log"
    lines = [f"{who}: {choice.survivor}: {choice.why}."]
    if choice.proof is ProofKind.COMPLETE:
        lines.append(
            f"Provably complete: {counted(choice.logs_read, 'log')} {'was' if choice.logs_read == 1 else 'were'} read and "
            f"{choice.logs_needed} {'is' if choice.logs_needed == 1 else 'are'} enough for {counted(choice.voters, 'voter')}, "
            f"so every acknowledged write is in the chosen one ({CONDITION})."
        )
    elif choice.logs_needed:  # 0 for a resumed run, which chose earlier
        lines.append(f"Best available, not proven complete: {_logs_read(choice)}.")
        if choice.missing:
            them = "it" if len(choice.missing) == 1 else "them"
            lines[-1] += f" Writes that only {', '.join(choice.missing)} held, if there are any, are lost with {them}."
    if choice.uncertain:
        many = choice.uncertain != 1
        lines[-1] += (
            f" {counted(choice.uncertain, 'entry')} above the commit may have been acknowledged; "
            f"{'they are' if many else 'it is'} kept."
        )
    if choice.loses:
        lines.append(f"This choice was made by you and loses data: {choice.loses}.")
    return [*lines, *(f"Doubt: {doubt}." for doubt in choice.doubts)]


def _logs_read(choice: Choice) -> str:
    """Describe how many logs were read. If they were enough, say that the doubt has another cause."""
    if choice.logs_read < choice.logs_needed:
        return f"{choice.logs_read} of the {counted(choice.logs_needed, 'log')} needed could be read"
    return f"as many logs could be read as are needed ({choice.logs_needed}), but not all that they say is beyond doubt"


def print_question(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, whole: bool = False) -> None:
    """Print everything before the confirmation prompt: the diagnosis, the plan and the summary.

    With `whole`, print every step with its commands; otherwise an outline that fits the screen.
    """
    findings = _listed(diagnosis)

    def show(to: Console, cut: Cut) -> None:
        print_judged(to, survey, diagnosis, findings, cut)
        if whole:
            print_plan(to, survey, diagnosis, plan)
        else:
            print_outline(to, plan, steps=not cut.steps)
        if cut != WHOLE:
            more = [f"`fleetrecover diagnose{diagnosis.options} -v`"] if cut.findings or cut.reasons else []
            more += [f"`fleetrecover plan{diagnosis.options}`"] if cut.steps else []
            prose(to, f"All of it: {', '.join(more)}", first=" ") if more else None
        print_last_word(to, survey, diagnosis, plan)

    def cuts() -> Iterator[Cut]:
        yield (narrow := Cut(columns=True))
        yield from (fewer := [*of_findings(findings, narrow, Severity.INFO)])
        yield (titles := replace([narrow, *fewer][-1], steps=True))
        yield from (fewest := [*of_findings(findings, titles)])
        yield (bare := replace([titles, *fewest][-1], reasons=True))
        yield replace(bare, nodes=True)

    fitting(out, show, iter(()) if whole else cuts())
