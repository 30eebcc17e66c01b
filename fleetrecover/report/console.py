"""Terminal output: surveys, plans, results and progress."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import replace

from rich.console import Console
from rich.markup import escape

from fleetrecover.cluster.instances import called, own_container, own_name
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import supervised_elsewhere
from fleetrecover.diagnosis.advice import missing_permission, permission_advice
from fleetrecover.diagnosis.kubernetes import READY
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.supervisors import unit_findings
from fleetrecover.diagnosis.verification import Verification
from fleetrecover.errors import without_host
from fleetrecover.facts import UNMOUNTED, Certificate, NodeFacts, Survey
from fleetrecover.language import Translated, _, counted, formatted, joined, padded, term
from fleetrecover.language.message import with_line_breaks
from fleetrecover.model import Fleet
from fleetrecover.planning.conclusion import Conclusion, blocked_by, blocking_cause, non_voters, what_next
from fleetrecover.planning.ending import CLEAN_FINISHED
from fleetrecover.planning.plan import Plan
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.report._locks import print_leased
from fleetrecover.report.advice import advice_for, without_recover
from fleetrecover.report.confirmation import left_out_rows, print_risks
from fleetrecover.report.data_loss import after_recovery
from fleetrecover.report.fit import Cut, fitting
from fleetrecover.report.losses import print_all, print_objects
from fleetrecover.report.outcomes import MARKS, check_mark, outcome_name, shortfall
from fleetrecover.report.overview import UNREACHABLE, WAL_UNSEEN, print_labelled, reason_for_verdict
from fleetrecover.report.progress import StageProgress
from fleetrecover.report.revision import revision_details, revision_warning
from fleetrecover.report.tables import Column, Row, print_table, prose
from fleetrecover.report.terminal import escaped
from fleetrecover.report.timeline import Session, Timeline
from fleetrecover.report.waits import Waits
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import Stage, Step
from fleetrecover.steps.labels import headline, limit_of, limit_text, name_of
from fleetrecover.util.run_names import short_id

_COLUMNS = (
    Column(_("node")),
    Column(_("container"), 1),
    Column("etcd", 1),
    Column(_("WAL: term, index (commit)"), 2),
    Column("revision", 2),
    Column(_("data"), 3, droppable=True),
)


def print_survey(out: Console, survey: Survey, *, full: bool = True, narrow: bool = False) -> None:
    """Print one row per node. `full` adds the details that otherwise only findings show; `narrow` keeps a row to one
    line.
    """
    out.print(_("Cluster {cluster}", cluster=escaped(survey.fleet.cluster)), soft_wrap=True)
    rows = [Row(_row(survey, node), note=_more(survey, node) if full else "") for node in survey.nodes]
    nouns = {runtime_of(survey.fleet, host).hand.noun for host in survey.fleet.hosts}
    runs = nouns.pop() if len(nouns) == 1 else _("container")
    columns = [replace(each, title=runs) if each.title == "container" else each for each in _COLUMNS]
    print_table(out, [replace(each, droppable=True) for each in columns] if narrow else columns, rows)
    lacks: dict[tuple[str, str], list[str]] = {}
    for node in survey.nodes:
        if full and node.data is not None and missing_permission(node.data):
            lacks.setdefault((node.data.who, node.data.no_engine), []).append(node.name)
    for (who, engine), names in lacks.items():
        prose(out, formatted("→ {}", permission_advice(who, ", ".join(names), engine)))


_UNREAD = {"missing": _("none"), "corrupt": _("damaged"), **WAL_UNSEEN}


def _row(survey: Survey, node: NodeFacts) -> tuple[str, ...]:
    if not node.reachable:
        return (node.name, UNREACHABLE.get(node.problem.kind if node.problem else "", _("unreachable")), "", "", "", "")
    status, revision = node.status, node.status.revision if node.status else node.db.revision if node.db else None
    etcd = _("not running")
    if status is not None:
        role = "leader" if status.leader else "learner" if status.is_learner else "follower"
        etcd = formatted("{}, {}", status.version, role if node.healthy else _("no leader"))
    elif node.up:
        etcd = _("not responding")
    log = "" if node.log_problem is None else _UNREAD.get(node.log_problem.kind, _("unknown"))
    if node.log is not None:
        log = f"{node.log.last.term}, {node.log.last.index} ({node.log.commit})"
    data = ""
    if node.data is not None:
        free = _("{free:,.1f} GB free", free=node.data.free / 1e9)
        data = (
            formatted("{:,.0f} MB, {}", node.data.size / 1e6, free)
            if node.data.has_member
            else _("none, {free}", free=free)
        )
        data = _("no permission, {free}", free=free) if node.data.forbidden else data
        data = WAL_UNSEEN[UNMOUNTED] if node.data.absent is not None else data
    return (node.name, _container(survey, node), etcd, log, "" if revision is None else str(revision), data)


def _container(survey: Survey, node: NodeFacts) -> str:
    """Describe the state and restart policy of the node's own container, with its name if it was renamed."""
    if node.cli_version is None:
        return _("runtime not responding")
    name = own_name(survey, node)
    found = node.named(name) or own_container(survey, node)
    if found is None:
        return _("none")
    called = "" if found.name == name else f"{found.name}: "
    return _(
        "{called}{state}, restart {restart_policy}",
        called=called,
        state=found.state,
        restart_policy=found.restart_policy or _("no"),
    )


def _more(survey: Survey, node: NodeFacts) -> str:
    """Return the details that have no column: errors, supervisors, clock, certificates, peer ports and backups."""
    if not node.reachable:
        return node.problem.message if node.problem else ""
    words = [
        problem.message for problem in (node.cli_problem, node.log_problem) if problem and problem.kind != "missing"
    ]
    words += [
        formatted("{} {}", called(survey, node, container), manager.what)
        for container, manager in supervised_elsewhere(node)
    ]
    words += [without_host(node.name, finding.message) for finding in unit_findings(survey, node)]
    words += _stands_on(node)
    kept = [(run_dir.run if run_dir.closed else _("{run} (open)", run=run_dir.run)) for run_dir in node.keeps]
    return joined("; ", [*words, *([_("backups of {runs}", runs=joined(", ", kept))] if kept else [])])


def _stands_on(node: NodeFacts) -> list[str]:
    """Summarize the clock, certificates and peer ports. Findings report their problems in full."""
    words = [_("root through {through}", through=node.through)] if node.through else []
    words += [_("clock {clock_offset:+.1f} s", clock_offset=node.clock_offset)] if node.clock_offset else []
    ends = [found.not_after for found in node.certificates if found.not_after]
    bad = sum(1 for c in node.certificates if _bad(c))
    hidden = sum(1 for c in node.certificates if c.hidden)
    if hidden:
        words.append(_("{certificates} not readable", certificates=counted(hidden, "certificate")))
    if node.supplied_files:  # the certificates are those of another host
        words.append(_("missing: {paths}", paths=", ".join(node.supplied_files)))
    elif bad:
        words.append(
            _("{bad} of {certificates} bad", bad=bad, certificates=counted(len(node.certificates), "certificate"))
        )
    elif ends:
        words.append(_("certificates valid until {date}", date=min(ends)[:10]))
    if node.ports:
        silent = sorted(port.name for port in node.ports if port.answer == "silent")
        words.append(_("no answer from {silent}", silent=", ".join(silent)) if silent else _("peer hosts reachable"))
    return words


def _bad(found: Certificate) -> bool:
    wrong = found.key_matches is False or found.ca_matches is False
    return bool((found.problem and not found.hidden) or found.faults) or found.expired or wrong


def print_plan_heading(out: Console, plan: Plan) -> None:
    """Print a plan's id, its method and what becomes of the revision."""
    out.print(
        _("\n[bold]Plan {run}[/] (resumes that run)", run=escaped(plan.run))
        if plan.resumed
        else _("\n[bold]Plan {run}[/]", run=escaped(plan.run))
    )
    if plan.method is not None:
        prose(out, _("Method: {method}: {reason}.", method=plan.method.name, reason=plan.method.why))
    if plan.revision is not None:
        prose(out, _("Revision: {details}", details=revision_details(plan.revision)))


def print_plan(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, commands: bool = True) -> None:
    """Print every step with its commands, its checks and how it is undone."""
    print_plan_heading(out, plan)
    print_risks(out, survey, diagnosis, plan)
    stages = [*plan.stages, *([plan.closing] if plan.closing else [])]
    if commands:
        print_stages(out, stages)
        out.print(_("\n[bold]The commands[/]"))
    number = 0
    for part in stages:
        print_stage_title(out, part)
        for step in part.steps:
            number += 1
            title, explained = headline(step, survey.fleet)
            prose(out, formatted("{}: {}", step.node, title), first=f" {number:3}. ", then=" " * 6)
            if not commands:
                continue
            for command in explained.commands:
                for line in command.splitlines():
                    out.print(Translated(f"        [dim]{escape(line)}[/]"), soft_wrap=True)
            for word, text in (
                (_("before"), explained.before),
                (_("after"), explained.after),
                (_("undo"), explained.undo),
            ):
                if text:
                    prose(out, text, first=formatted("        {:7} ", word + ":"), then=" " * 16)
    print_plan_notes(out, plan)


def print_plan_notes(out: Console, plan: Plan) -> None:
    """Print the hosts that a plan leaves out, its notes and the objects that it gives up."""
    for name, why in left_out_rows(plan):
        prose(out, _("Left out: {name}: {reason}", name=name, reason=why))
    for note in plan.notes:
        prose(out, _("Note: {note}", note=note))
    print_all(out, plan.lost_objects)
    print_leased(out, plan.leased)


def print_nothing_to_do(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print why there is no plan, and what is left for the operator if the cluster is not healthy."""
    prose(out, _("Nothing to do: {reason}.", reason=diagnosis.why), then="  ")
    if diagnosis.verdict is not Verdict.HEALTHY:
        print_next(out, diagnosis, what_next(diagnosis, non_voters(survey), len(survey.nodes)))


def print_next(out: Console, diagnosis: Diagnosis, text: str) -> None:
    """Print `text`, which says what to type next. The advice for a blocked recovery gets a line of its own."""
    cause = blocking_cause(diagnosis)
    if cause is None:
        prose(out, text, then="  ")
        return
    prose(out, _("Recovery is blocked.") if cause.headline else blocked_by(cause), then="  ", style="bold")
    if cause.advice:
        prose(out, cause.advice, first="  → ", then=" " * 4)


def print_stage_title(out: Console, part: Stage) -> None:
    """Print the heading above a stage's steps."""
    out.print()
    prose(out, part.title + (_(" (at the same time)") if len(part.lanes) > 1 else ""), style="bold")


def print_lines(out: Console, words: Sequence[tuple[str, str]]) -> None:
    """Print labelled lines above a confirmation prompt."""
    out.print()
    for label, text in words:
        print_labelled(out, label, [text], style="bold")


def print_steps(out: Console, title: str, steps: Sequence[Step], fleet: Fleet) -> None:
    """Print some steps of a plan, each with its description."""
    out.print(formatted("\n[bold]{}[/]", escaped(title)))
    for step in steps:
        prose(out, formatted("{}: {}", step.node, headline(step, fleet)[0]), first="   ", then=" " * 7)


def print_stages(
    out: Console, stages: Sequence[Stage], *, steps: bool = True, commands_of: Fleet | None = None
) -> None:
    """Print one line per stage, with its hosts if `steps` is set. With `commands_of`, add each step's commands."""
    for number, part in enumerate(stages, 1):
        if steps:
            print_stage(out, part, f" {number}. ")
        else:
            prose(out, part.title, first=f" {number}. ", then=" " * 6)
        if commands_of is not None:
            _print_commands(out, part.steps, commands_of)


def _print_commands(out: Console, steps: Sequence[Step], fleet: Fleet) -> None:
    """Print each step with its commands."""
    for step in steps:
        title, explained = headline(step, fleet)
        prose(out, formatted("{}: {}", step.node, title), first="   ", then=" " * 7)
        for line in (line for command in explained.commands for line in command.splitlines()):
            out.print(Translated(f"      [dim]{escape(line)}[/]"), soft_wrap=True)


def print_stage(out: Console, part: Stage, first: str) -> None:
    """Print a stage's title, and the hosts that it runs on unless the title names them all."""
    hosts = sorted({step.node for step in part.steps})
    named = set(hosts) <= set(part.title.replace(",", " ").split())
    text = part.title if named else formatted("{} ({})", part.title, ", ".join(hosts))
    prose(out, text, first=first, then=" " * (len(first) + 2))


def print_judgement(out: Console, judgement: Verification, *, brief: bool = False, recovers: bool = True) -> None:
    """Print one row per check, with advice for each failure. `brief` groups the unknown and the passed checks at the
    end.

    `recover` is suggested only if `recovers` says that it has something to do.
    """
    given = set()
    for check in judgement.checks:
        if not (brief and check.ok):
            usual = advice_for(check.name) if recovers else without_recover(check.name)
            cure = "" if check.ok else check.cure or (usual if check.status == "failed" else "")
            _print_check(out, MARKS[check.status], check.name, check.detail, "" if cure in given else cure)
            given.add(cure)
    for status in (_("unknown"), _("ok")) if brief else ():
        if names := [term(check.name) for check in judgement.checks if check.ok and check.status == status]:
            prose(out, joined(", ", names), first=formatted("{:>7} ", term(status)), then=" " * 8)


def print_verified(out: Console, told: Conclusion, *, whole: bool = False) -> None:
    """Print the result of `verify`, shortened to fit the screen unless `whole` is set."""
    recovers = told.diagnosis.remedy not in (Remedy.NONE, Remedy.BLOCKED)

    def show(to: Console, cut: Cut) -> None:
        print_judgement(to, told.judgement, brief=cut.nodes, recovers=recovers)
        reason = reason_for_verdict(told.diagnosis)
        prose(to, told.diagnosis.verdict_word + (formatted(": {}", reason) if reason else ""))
        print_next(to, told.diagnosis, told.next)

    fitting(out, show, iter(()) if whole else iter((Cut(nodes=True),)))


def _print_check(out: Console, mark: str, name: str, detail: str, cure: str) -> None:
    style = {"ok": "", "unknown": "yellow"}.get(mark, "red")
    prose(
        out,
        formatted("{:19} {}", term(name), detail),
        first=formatted("{:>7} ", term(mark)),
        then=" " * 28,
        style=style,
    )
    if cure:
        prose(out, cure, first=" " * 26 + "→ ", then=" " * 28)


def print_report(out: Console, report: RecoveryReport, *, whole: bool = False) -> None:
    """Print the result of a recovery. `whole` lists the checks that passed, too."""
    if report.outcome == "healthy":
        out.print(
            _(
                "Nothing to do: the cluster is healthy, at revision {revision_after}.",
                revision_after=report.revision_after,
            )
        )
        return
    if report.judgement is not None:
        print_verification(out, report.judgement, whole=whole, dead=report.dead)
    can_clean = report.outcome == "recovered" and not report.left_out
    print_follow_up(out, report.run, backups=report.keeps, complete=can_clean, cleaning=report.cleaning)
    prose(out, _result(report), then="  ", style="bold")
    if whole:
        print_times(out, report.seconds_to_writable, report.seconds_to_whole)
    for line in after_recovery(report.survivor if report.remedy is Remedy.RESET else None, report.loss_window):
        prose(out, line, then="  ")
    if warning := revision_warning(report.revision):
        prose(out, warning, then="  ", style="bold yellow")
    if report.next:
        prose(out, with_line_breaks(report.next), then="")


def print_times(out: Console, writable: float | None, complete: float | None) -> None:
    """Print how many seconds a run took until the cluster accepted writes, and until it ended."""
    if writable is not None:
        out.print(_("Writable after {writable} s, complete after {seconds} s.", writable=writable, seconds=complete))


def print_follow_up(
    out: Console, run: str, *, backups: bool, complete: bool = True, remaining: str = "", cleaning: str = CLEAN_FINISHED
) -> None:
    """Print the commands for after a run: its report, the `cleaning` of its `backups`, and the `remaining` work."""
    short = short_id(run)
    prose(out, f"`fleetrecover report {short} --html report.html`", first=padded(_("Report:"), 17), then=" " * 17)
    if backups and complete and cleaning:  # `clean` refuses until every host is a member
        prose(out, padded(_("Delete backups:"), 17) + cleaning, then=" " * 17)
    if remaining:
        out.print()
        prose(out, with_line_breaks(remaining), then="")


def print_verification(out: Console, verification: Verification, *, whole: bool, dead: Sequence[str] = ()) -> None:
    """Print how many checks passed, and the others. `whole` lists every check. `dead` hosts share one line."""
    # A check that lacks only the dead hosts has nothing to say.
    checks = [
        check
        for check in verification.checks
        if not (check.status == "unknown" and check.unseen and set(check.unseen) <= set(dead))
    ]
    statuses = [check.status for check in checks]
    line = _(
        "Verify: {passed_count} of {checks_count} checks passed",
        passed_count=statuses.count("ok"),
        checks_count=len(checks),
    )
    if unknown := statuses.count("unknown"):
        line += _(", {count} unknown", count=unknown)
    if dead:
        line = joined(". ", [line, _("Declared dead, and not checked: {hosts}", hosts=", ".join(dead))])
    prose(out, line, then="  ")
    shown = verification.checks if whole else tuple(check for check in checks if check.status != "ok")
    print_judgement(out, replace(verification, checks=shown))
    for check in checks:
        if check.name == READY and check not in shown:
            prose(out, _("Kubernetes: the API server is ready {on_hosts}", on_hosts=check.detail), then="  ")


def _result(report: RecoveryReport) -> str:
    if report.outcome != "recovered" or report.judgement is None:
        return _(
            "Run {run}: {outcome}{shortfall}",
            run=report.run,
            outcome=outcome_name(report.outcome),
            shortfall=shortfall(report.hosts - len(report.missing), len(report.missing)),
        )
    members, total = report.hosts - len({*report.missing, *report.unhealthy}), report.hosts + len(report.outside)
    if report.cause_remains:
        return _("{members} of {hosts} members are available, but the cause remains.", members=members, hosts=total)
    failed = [name for name in report.missing if any(each.node == name and not each.ok for each in report.outcomes)]
    if failed and report.remedy is Remedy.REPAIR:
        return _(
            "Not added: {failed}. {members} of {hosts} members are healthy.",
            failed=", ".join(failed),
            members=members,
            hosts=total,
        )
    hashes = _(", hashes match") if report.judgement.hash_equal and members > 1 else ""
    raised = _(" (raised)") if report.revision is not None and report.revision.bump else ""
    return _(
        "Recovered: {members} of {hosts} members healthy at revision {revision_after}{raised}{hashes}.",
        members=members,
        hosts=total,
        revision_after=report.revision_after,
        raised=raised,
        hashes=hashes,
    )


def print_facts(out: Console, title: str, rows: Sequence[tuple[str, str]]) -> None:
    """Print names and values, one pair per line."""
    width = max((len(name) for name, _ in rows), default=0)
    out.print(formatted("\n[bold]{}[/]", escaped(title)))
    for name, value in rows:
        prose(out, formatted("{}  {}", padded(name, width), value), first="  ", then=" " * (width + 4))


class ConsoleEvents:
    """Prints the progress of a run on stderr: one line for each stage, or with `verbose` one for each step."""

    def __init__(self, console: Console, fleet: Fleet, *, verbose: bool = False, waits: Waits | None = None) -> None:
        self.console = console
        self.fleet = fleet
        self.verbose = verbose
        self._lock = threading.Lock()
        self._waits = waits if waits is not None else Waits(self.note)
        self._keys: dict[int, int] = {}
        self._stage: StageProgress | None = None
        self._finished: StageProgress | None = None

    def _say(self, text: str) -> None:
        with self._lock:
            self.console.print(text, soft_wrap=True, highlight=False)

    def stage_begins(self, stage: Stage) -> None:
        """Start counting the steps of a stage."""
        self._waits.stage_begins(stage)
        if self.verbose:
            self._say(formatted("[bold]{}[/]", escaped(stage.title)))
        else:
            self._stage = StageProgress(stage, self._waits.plan, self._finished)

    def step_begins(self, step: Step) -> None:
        """Note that a step has started. Without `verbose` it is shown only if it takes long."""
        name = text = name_of(step)
        most = None
        if self.verbose:  # otherwise a timeout would be read as an estimate
            most = limit_of(step, self.fleet)
            text = formatted("{}, {}", name, limit_text(most))
        key = self._waits.begin(step.node, text, step=name, run=step.paths.run, limit=most)
        with self._lock:
            self._keys[id(step)] = key
        if self.verbose:
            self._say(formatted("   … {}: {}", escaped(step.node), text))

    def step_ends(self, step: Step, outcome: StepResult) -> None:
        """Print a failure at once, and a stage's line when its last step has finished."""
        with self._lock:
            key, stage = self._keys.pop(id(step), None), self._stage
            counted_in_stage = stage is not None and stage.record(step, outcome)
            finished = stage if counted_in_stage and stage is not None and stage.is_finished else None
            if finished is not None:
                self._stage, self._finished = None, finished
        if key is not None:
            self._waits.end(key, failed=outcome.error is not None)
        name = name_of(step)
        if outcome.error is not None:
            self._tell(
                "✗", formatted("{}: {}: {}", step.node, name, without_host(step.node, outcome.error.message)), "red"
            )
        elif not counted_in_stage:
            detail = formatted(": {}", outcome.detail) if outcome.detail else ""
            self._tell("✓", formatted("{}: {} ({:.1f} s){}", step.node, name, outcome.seconds, detail), "green")
        if finished is not None and finished.has_line:
            self._say(escaped(finished.line()))

    def note(self, message: str) -> None:
        """Print a message."""
        self._tell("·", message)

    def _tell(self, sign: str, text: str, style: str = "") -> None:
        with self._lock:
            prose(self.console, text, first=f"   {sign} ", then=" " * 7, sign=(sign, style) if style else None)

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        """Do nothing: the live view counts transferred bytes itself."""


def print_story(out: Console, story: Timeline) -> None:
    """Print a past run, step by step."""
    outcome = escaped(outcome_name(story.outcome) + story.shortfall)
    out.print(
        _(
            "[bold]Run {run}[/] of cluster {cluster}: {outcome}",
            run=escaped(story.run),
            cluster=escaped(story.cluster),
            outcome=outcome,
        )
    )
    for session in story.sessions:
        _print_session(out, session)


def _print_session(out: Console, session: Session) -> None:
    command = session.command or _("(start not recorded)")
    out.print(
        _(
            "\n[bold]{command}[/], {begun} to {ended}",
            command=escaped(command),
            begun=session.begun,
            ended=session.ended or "…",
        )
    )
    found = session.diagnosis
    if found:
        prose(
            out,
            _("found: {verdict}: {reason}", verdict=term(found.get("verdict")), reason=found.get("why")),
            first="  ",
        )
        choice = found.get("survivor") or {}
        if choice:
            prose(out, _("survivor: {name}: {reason}", name=choice.get("name"), reason=choice.get("why")), first="  ")
            read = _(
                "readable WALs: {logs_read}, needed: {logs_needed}",
                logs_read=choice.get("logs_read"),
                logs_needed=choice.get("logs_needed"),
            )
            prose(out, _("proof: {proof}, {read}", proof=term(choice.get("proof")), read=read), first="  ")
    print_objects(out, session.losses)
    stage = None
    for act in session.acts:
        if act.stage != stage:
            stage = act.stage
            out.print(f"  [bold]{escaped(act.stage)}[/]")
        sign = ("✓", "green") if act.ended and act.error is None else ("✗", "red")
        took = "" if act.own_seconds is None else formatted(" ({:.1f} s)", act.own_seconds)
        line = formatted("{}: {}{}: {}", act.node, name_of(act.step), took, act.result)
        prose(out, line, first=f"   {sign[0]} ", then=" " * 7, sign=sign)
        for doubt in act.doubts:
            prose(out, _("result was temporarily unknown: {doubt}", doubt=doubt), first=" " * 7, then=" " * 9)
    for check in session.report.get("checks") or ():
        name = str(check.get("name"))
        cure = "" if check.get("ok") else advice_for(name)
        _print_check(out, check_mark(check), name, str(check.get("detail")), cure)
    if session.error:
        prose(out, _("ended with: {error}", error=session.error), first="  ")
    out.print(_("  outcome: {outcome}", outcome=escaped(outcome_name(session.told))))
