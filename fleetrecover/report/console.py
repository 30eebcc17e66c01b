"""Terminal output: surveys, plans, results and progress."""

import threading
from collections.abc import Sequence
from dataclasses import replace

from rich.console import Console
from rich.markup import escape

from fleetrecover.cluster.distributions import describe_missing_etcd
from fleetrecover.cluster.instances import describe_instance, own_container, own_instance_name
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.supervisors import find_supervised_instances
from fleetrecover.cluster.symptoms import database_size
from fleetrecover.diagnosis.advice import describe_missing_permission, permission_advice
from fleetrecover.diagnosis.kubernetes import READY, KubernetesHealth
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.supervisors import other_etcd_unit_findings
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.endings.triage import Ending, end_with_diagnosis
from fleetrecover.errors import strip_host_prefix
from fleetrecover.facts import UNMOUNTED, Certificate, NodeFacts, Survey
from fleetrecover.language import Ours, Translated, _, code_to_message, format_text, join_text, pad_text, pluralize
from fleetrecover.model import Fleet
from fleetrecover.planning.plan import Plan
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.report.advice import advice_without_recover, failed_check_advice
from fleetrecover.report.confirmation import list_left_out_hosts, print_risks
from fleetrecover.report.data_loss import describe_loss_after_recovery
from fleetrecover.report.ending import print_ending
from fleetrecover.report.headline import build_headline
from fleetrecover.report.losses import print_leased_keys, print_lost_objects, print_plan_losses
from fleetrecover.report.outcomes import (
    MARKS,
    format_check_counts,
    format_check_status,
    format_member_shortfall,
    format_outcome,
)
from fleetrecover.report.overview import UNREACHABLE, WAL_UNSEEN, describe_unknown_runtime, format_database_size
from fleetrecover.report.progress import StageProgress
from fleetrecover.report.revision import explain_revision_change, format_revision_warning
from fleetrecover.report.tables import Column, Row, print_labelled_command, print_table, print_wrapped
from fleetrecover.report.terminal import translate_and_escape
from fleetrecover.report.waits import Waits
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import Fence, OpenRun, Stage, Step
from fleetrecover.steps.labels import format_time_limit, headline_and_explanation, step_display_name, step_time_limit
from fleetrecover.util.run_names import short_run_id
lazy from fleetrecover.report.timeline import Session, Timeline

_COLUMNS = (
    Column(_("node")),
    Column(_("container"), 1),
    Column("etcd", 1),
    Column(_("WAL: term, index (commit)"), 2),
    Column("revision", 2),
    Column(_("data"), 3, droppable=True),
)


def print_survey(out: Console, survey: Survey, *, full: bool = True) -> None:
    """Print one row per node. `full` adds the details that otherwise only findings show."""
    out.print(_("Cluster {cluster}", cluster=translate_and_escape(survey.fleet.cluster)), soft_wrap=True)
    print_survey_table(out, survey, full=full)
    for name, datastore in survey.without_etcd.items():
        print_wrapped(out, describe_missing_etcd(name, datastore))


def print_survey_table(out: Console, survey: Survey, *, full: bool) -> None:
    """Print what `print_survey` does, without the cluster's name."""
    rows = [
        Row(_build_survey_row(survey, node), note=_describe_node_details(survey, node) if full else "")
        for node in survey.nodes
    ]
    nouns = {runtime_of(survey.fleet, host).manual_commands.noun for host in survey.fleet.hosts}
    runs = nouns.pop() if len(nouns) == 1 else _("container")
    columns = [replace(each, title=runs) if each.title == "container" else each for each in _COLUMNS]
    print_table(out, columns, rows)
    lacks: dict[tuple[str, str], list[str]] = {}
    for node in survey.nodes:
        if full and node.data is not None and describe_missing_permission(node.data):
            lacks.setdefault((node.data.who, node.data.no_engine), []).append(node.name)
    for (who, engine), names in lacks.items():
        print_wrapped(out, format_text("→ {}", permission_advice(who, ", ".join(names), engine)))


_UNREAD = {"missing": _("none"), "corrupt": _("damaged"), **WAL_UNSEEN}


def _build_survey_row(survey: Survey, node: NodeFacts) -> tuple[str, ...]:
    if not node.reachable:
        return (node.name, UNREACHABLE.get(node.problem.kind if node.problem else "", _("unreachable")), "", "", "", "")
    status, revision = node.status, node.status.revision if node.status else node.db.revision if node.db else None
    etcd = _("not running")
    if status is not None:
        role = "leader" if status.is_leader else "learner" if status.is_learner else "follower"
        etcd = format_text("{}, {}", status.version, role if node.is_healthy else _("no leader"))
    elif node.running_containers:
        etcd = _("not responding")
    log = "" if node.log_problem is None else _UNREAD.get(node.log_problem.kind, _("unknown"))
    if node.log is not None:
        log = f"{node.log.last.term}, {node.log.last.index} ({node.log.commit})"
    data = ""
    if node.data is not None:
        free = _("{free:,.1f} GB free", free=node.data.free / 1e9)
        size = format_database_size(database_size(node))
        data = format_text("{}, {}", size, free) if node.data.has_member else _("none, {free}", free=free)
        data = _("no permission, {free}", free=free) if node.data.forbidden else data
        data = WAL_UNSEEN[UNMOUNTED] if node.data.absent is not None else data
    return (
        node.name,
        _describe_container_state(survey, node),
        etcd,
        log,
        "" if revision is None else str(revision),
        data,
    )


def _describe_container_state(survey: Survey, node: NodeFacts) -> str:
    """Describe the state and restart policy of the node's own container, with its name if it was renamed."""
    if node.cli_version is None:
        return describe_unknown_runtime(node)
    name = own_instance_name(survey, node)
    found = node.find_container(name) or own_container(survey, node)
    if found is None:
        return _("none")
    called = "" if found.name == name else f"{found.name}: "
    return _(
        "{called}{state}, restart {restart_policy}",
        called=called,
        state=found.state,
        restart_policy=found.restart_policy or _("no"),
    )


def _describe_node_details(survey: Survey, node: NodeFacts) -> str:
    """Return the details that have no column: errors, supervisors, clock, certificates, peer ports and backups."""
    if not node.reachable:
        return node.problem.message if node.problem else ""
    words = [
        problem.message for problem in (node.cli_problem, node.log_problem) if problem and problem.kind != "missing"
    ]
    words += [
        format_text("{} {}", describe_instance(survey, node, container), manager.what)
        for container, manager in find_supervised_instances(node)
    ]
    words += [strip_host_prefix(node.name, finding.message) for finding in other_etcd_unit_findings(survey, node)]
    words += _describe_clock_certs_ports(node)
    kept = [(run_dir.run if run_dir.is_closed else _("{run} (open)", run=run_dir.run)) for run_dir in node.run_dirs]
    return join_text("; ", [*words, *([_("backups of {runs}", runs=join_text(", ", kept))] if kept else [])])


def _describe_clock_certs_ports(node: NodeFacts) -> list[str]:
    """Summarize the clock, certificates and peer ports. Findings report their problems in full."""
    words = [_("root through {through}", through=node.through)] if node.through else []
    words += [_("clock {clock_offset:+.1f} s", clock_offset=node.clock_offset)] if node.clock_offset else []
    ends = [found.not_after for found in node.certificates if found.not_after]
    bad = sum(1 for c in node.certificates if _is_certificate_bad(c))
    hidden = sum(1 for c in node.certificates if c.hidden)
    if hidden:
        words.append(_("{certificates} not readable", certificates=pluralize(hidden, "certificate")))
    if node.supplied_files:  # the certificates are those of another host
        words.append(_("missing: {paths}", paths=", ".join(node.supplied_files)))
    elif bad:
        words.append(
            _("{bad} of {certificates} bad", bad=bad, certificates=pluralize(len(node.certificates), "certificate"))
        )
    elif ends:
        words.append(_("certificates valid until {date}", date=min(ends)[:10]))
    if node.ports:
        silent = sorted(port.name for port in node.ports if port.answer == "silent")
        words.append(_("no answer from {silent}", silent=", ".join(silent)) if silent else _("peer hosts reachable"))
    return words


def _is_certificate_bad(found: Certificate) -> bool:
    wrong = found.key_matches is False or found.ca_matches is False
    return bool((found.problem and not found.hidden) or found.faults) or found.expired or wrong


def print_plan_heading(out: Console, plan: Plan) -> None:
    """Print a plan's id, its method and what becomes of the revision."""
    out.print(
        _("\n[bold]Plan {run}[/] (resumes that run)", run=translate_and_escape(plan.run))
        if plan.resumed
        else _("\n[bold]Plan {run}[/]", run=translate_and_escape(plan.run))
    )
    if plan.method is not None:
        print_wrapped(out, _("Method: {method}: {reason}.", method=plan.method.name, reason=plan.method.why))
    if plan.revision is not None:
        print_wrapped(out, _("Revision: {details}", details=explain_revision_change(plan.revision)))


def print_plan(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, commands: bool = True) -> None:
    """Print every step with its commands, its checks and how it is undone."""
    print_plan_heading(out, plan)
    print_risks(out, survey, diagnosis, plan)
    stages = plan.shown_stages
    if commands:
        print_stages(out, stages)
        out.print(_("\n[bold]The commands[/]"))
    number = 0
    for stage in stages:
        print_stage_title(out, stage)
        for step in stage.steps:
            number += 1
            title, explained = headline_and_explanation(step, survey.fleet)
            print_wrapped(out, format_text("{}: {}", step.node, title), first=f" {number:3}. ", then=" " * 6)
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
                    print_wrapped(out, text, first=format_text("        {:7} ", word + ":"), then=" " * 16)
    print_plan_notes(out, plan)


def print_plan_notes(out: Console, plan: Plan) -> None:
    """Print the hosts that a plan leaves out, its notes and the objects that it gives up."""
    for name, why in list_left_out_hosts(plan):
        print_wrapped(out, _("Left out: {name}: {reason}", name=name, reason=why))
    for note in plan.notes:
        print_wrapped(out, _("Note: {note}", note=note))
    print_plan_losses(out, plan.lost_objects)
    print_leased_keys(out, plan.leased)


def print_nothing_to_do(out: Console, survey: Survey, diagnosis: Diagnosis) -> None:
    """Print why there is no plan, and what is left for the operator if the cluster is not healthy."""
    ending = Ending(cause="") if diagnosis.verdict is Verdict.HEALTHY else end_with_diagnosis(survey, diagnosis)
    print_ending(out, replace(ending, cause=_("Nothing to do: {reason}.", reason=ending.cause or diagnosis.why)))


def print_stage_title(out: Console, stage: Stage) -> None:
    """Print the heading above a stage's steps."""
    out.print()
    print_wrapped(out, stage.title + (_(" (at the same time)") if len(stage.lanes) > 1 else ""), style="bold")


def print_stages(
    out: Console, stages: Sequence[Stage], *, steps: bool = True, commands_of: Fleet | None = None
) -> None:
    """Print one line per stage, with its hosts if `steps` is set. With `commands_of`, add each step's commands."""
    for number, stage in enumerate(stages, 1):
        if steps:
            print_stage(out, stage, f" {number}. ")
        else:
            print_wrapped(out, stage.title, first=f" {number}. ", then=" " * 6)
        if commands_of is not None:
            _print_commands(out, stage.steps, commands_of)


def _print_commands(out: Console, steps: Sequence[Step], fleet: Fleet) -> None:
    for step in steps:
        title, explained = headline_and_explanation(step, fleet)
        print_wrapped(out, format_text("{}: {}", step.node, title), first="   ", then=" " * 7)
        for line in (line for command in explained.commands for line in command.splitlines()):
            out.print(Translated(f"      [dim]{escape(line)}[/]"), soft_wrap=True)


def print_stage(out: Console, stage: Stage, first: str) -> None:
    """Print a stage's title, and the hosts that it runs on unless the title names them all."""
    hosts = sorted({step.node for step in stage.steps})
    named = set(hosts) <= set(stage.title.replace(",", " ").split())
    text = stage.title if named else format_text("{} ({})", stage.title, ", ".join(hosts))
    print_wrapped(out, text, first=first, then=" " * (len(first) + 2))


def print_verification_checks(
    out: Console, verification: Verification, *, recovers: bool = True, advise: bool = True
) -> None:
    """Print one row per check.

    With `advise`, a failure has its advice. That suggests `recover` only if `recovers` says that it has something to do.
    """
    given = set()
    for check in verification.checks:
        usual = failed_check_advice(check.name) if recovers else advice_without_recover(check.name)
        hint = "" if check.ok or not advise else check.hint or (usual if check.status == "failed" else "")
        _print_check(out, MARKS[check.status], check.name, check.detail, "" if hint in given else hint)
        given.add(hint)


def _print_check(out: Console, mark: str, name: str, detail: str, hint: str) -> None:
    style = {"ok": "", "unknown": "yellow"}.get(mark, "red")
    print_wrapped(
        out,
        format_text("{:19} {}", code_to_message(name), detail),
        first=format_text("{:>7} ", code_to_message(mark)),
        then=" " * 28,
        style=style,
    )
    if hint:
        print_wrapped(out, hint, first=" " * 26 + "→ ", then=" " * 28)


def print_recovery_report(out: Console, report: RecoveryReport, *, verbose: bool = False) -> None:
    """Print the result of a recovery. `verbose` lists the checks that passed, too."""
    if report.outcome == "healthy":
        result = _(
            "Nothing to do: the cluster is healthy, at revision {revision_after}.", revision_after=report.revision_after
        )
        print_ending(out, Ending(cause=result, advice=report.next_steps))
        return

    def print_details(to: Console) -> None:
        survivor = report.survivor if report.remedy is Remedy.RESET else None
        for line in describe_loss_after_recovery(survivor, report.loss_window):
            print_wrapped(to, line, then="  ")
        if warning := format_revision_warning(report.revision):
            print_wrapped(to, warning, then="  ", style="bold yellow")
        if report.verification is not None:
            print_verification(to, report.verification, verbose=verbose, dead=report.dead)
        if verbose:
            print_run_durations(to, report.seconds_to_writable, report.seconds_to_whole)
        can_clean = report.leaves_backups and report.outcome == "recovered" and not report.left_out
        print_run_commands(to, report.run, report.cleaning if can_clean else None)

    print_ending(
        out,
        Ending(cause=_describe_recovery_result(report), advice=report.next_steps),
        style="bold",
        details=print_details,
    )


def print_run_durations(out: Console, writable: float | None, complete: float | None) -> None:
    """Print how many seconds a run took until the cluster accepted writes, and until it ended."""
    if writable is not None:
        out.print(_("Writable after {writable} s, complete after {seconds} s.", writable=writable, seconds=complete))


def print_run_commands(out: Console, run: str, cleaning: Ours | None) -> None:
    """Print the commands for later: the one for a run's report, and the `cleaning` of its backups."""
    print_labelled_command(out, _("Report:"), Ours(("report", short_run_id(run), "--html", "report.html")))
    if cleaning:
        print_labelled_command(out, _("Delete backups:"), cleaning)


def print_verification(
    out: Console, verification: Verification, *, verbose: bool, dead: Sequence[str] = (), recovers: bool = True
) -> None:
    """Print how many checks passed, and the others. `verbose` lists every check. `dead` hosts share one line."""
    # A check that lacks only the dead hosts is counted, but needs no line of its own.
    checks = [
        check
        for check in verification.checks
        if not (check.status == "unknown" and check.unseen and set(check.unseen) <= set(dead))
    ]
    line = _("Verify: {counts}", counts=format_check_counts([check.status for check in verification.checks]))
    if verification.hash_equal and len(verification.members) > 1:
        line += _(", hashes match")
    if dead:
        line = join_text(". ", [line, _("Declared dead: {hosts}", hosts=", ".join(dead))])
    print_wrapped(out, line, then="  ")
    shown = verification.checks if verbose else tuple(check for check in checks if check.status != "ok")
    print_verification_checks(out, replace(verification, checks=shown), recovers=recovers, advise=verbose)
    _print_ready_api_servers(out, [check for check in checks if check not in shown])


def print_kubernetes_health(out: Console, health: KubernetesHealth) -> None:
    """Print the API servers' checks that did not pass, and then which servers are ready."""
    for check in health.checks:
        if not check.ok:
            _print_check(out, MARKS[check.status], check.name, check.detail, "")
    _print_ready_api_servers(out, [check for check in health.checks if check.ok])


def _print_ready_api_servers(out: Console, passed: Sequence[CheckResult]) -> None:
    for check in passed:
        if check.name == READY:
            print_wrapped(out, _("Kubernetes: the API server is ready {on_hosts}", on_hosts=check.detail), then="  ")


def _describe_recovery_result(report: RecoveryReport) -> str:
    if report.outcome != "recovered" or report.verification is None:
        return _(
            "Run {run}: {outcome}{shortfall}",
            run=report.run,
            outcome=format_outcome(report.outcome),
            shortfall=format_member_shortfall(report.hosts - len(report.missing), len(report.missing)),
        )
    members, total = report.hosts - len({*report.missing, *report.unhealthy}), report.hosts + len(report.outside)
    if report.kubernetes_fault:
        return _("etcd is recovered, but {fault}.", fault=report.kubernetes_fault)
    if report.cause_remains:
        return _("{members} of {hosts} members are available, but the cause may remain.", members=members, hosts=total)
    failed = [name for name in report.missing if any(each.node == name and not each.ok for each in report.outcomes)]
    if failed and report.remedy is Remedy.REPAIR:
        return _(
            "Not added: {failed}. {members} of {hosts} members are healthy.",
            failed=", ".join(failed),
            members=members,
            hosts=total,
        )
    raised = _(" (raised)") if report.revision is not None and report.revision.bump else ""
    return _(
        "Recovered: {members} of {hosts} members healthy at revision {revision_after}{raised}.",
        members=members,
        hosts=total,
        revision_after=report.revision_after,
        raised=raised,
    )


def print_name_value_pairs(out: Console, title: str, rows: Sequence[tuple[str, str]]) -> None:
    width = max((len(name) for name, _ in rows), default=0)
    out.print(format_text("\n[bold]{}[/]", translate_and_escape(title)))
    for name, value in rows:
        print_wrapped(out, format_text("{}  {}", pad_text(name, width), value), first="  ", then=" " * (width + 4))


class ConsoleEvents:
    """Prints the progress of a run on stderr: one line for each stage, or with `verbose` one for each step.

    Without `stage_lines`, only failures and long waits are printed.
    """

    def __init__(
        self,
        console: Console,
        fleet: Fleet,
        *,
        verbose: bool = False,
        waits: Waits | None = None,
        stage_lines: bool = True,
    ) -> None:
        self._stage_lines = stage_lines
        self.console = console
        self.fleet = fleet
        self.verbose = verbose
        self._lock = threading.Lock()
        self._waits = waits if waits is not None else Waits(self.note)
        self._keys: dict[int, int] = {}
        self._stage: StageProgress | None = None
        self._finished: StageProgress | None = None

    def _print_line(self, text: str) -> None:
        with self._lock:
            self.console.print(text, soft_wrap=True, highlight=False)

    def stage_begins(self, stage: Stage) -> None:
        """Start counting the steps of a stage."""
        self._waits.stage_begins(stage)
        if self.verbose:
            self._print_line(format_text("[bold]{}[/]", translate_and_escape(stage.title)))
        else:
            self._stage = StageProgress(stage, self._waits.plan, self._waits.place, self._finished)

    def step_begins(self, step: Step) -> None:
        """Note that a step has started. Without `verbose` it is shown only if it takes long."""
        name = text = step_display_name(step)
        most = None
        if self.verbose:  # otherwise a timeout would be read as an estimate
            most = step_time_limit(step, self.fleet)
            text = format_text("{}, {}", name, format_time_limit(most))
        key = self._waits.begin(step.node, text, step=name, run=step.paths.run, limit=most)
        with self._lock:
            self._keys[id(step)] = key
        if self.verbose:
            self._print_line(format_text("   … {}: {}", translate_and_escape(step.node), text))

    def step_ends(self, step: Step, outcome: StepResult) -> None:
        """Print a failure at once, and a stage's line when its last step has finished."""
        with self._lock:
            key, stage = self._keys.pop(id(step), None), self._stage
            counted_in_stage = stage is not None and stage.record_step_result(step, outcome)
            finished = stage if counted_in_stage and stage is not None and stage.is_finished else None
            if finished is not None:
                self._stage, self._finished = None, finished
        if key is not None:
            self._waits.end(key, failed=outcome.error is not None)
        name = step_display_name(step)
        if outcome.error is not None:
            self._print_marked_line(
                "✗",
                format_text("{}: {}: {}", step.node, name, strip_host_prefix(step.node, outcome.error.message)),
                "red",
            )
        elif not counted_in_stage:
            # These two details only repeat the run's id, and each would take a second line.
            has_detail = outcome.detail and (self.verbose or not isinstance(step, OpenRun | Fence))
            detail = format_text(": {}", outcome.detail) if has_detail else ""
            self._print_marked_line(
                "✓", format_text("{}: {} ({:.1f} s){}", step.node, name, outcome.seconds, detail), "green"
            )
        if finished is not None and finished.has_line and self._stage_lines:
            self._print_line(translate_and_escape(finished.format_line()))

    def note(self, message: str) -> None:
        self._print_marked_line("·", message)

    def _print_marked_line(self, sign: str, text: str, style: str = "") -> None:
        with self._lock:
            print_wrapped(self.console, text, first=f"   {sign} ", then=" " * 7, sign=(sign, style) if style else None)

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        """Do nothing: the live view counts transferred bytes itself."""


def print_run_timeline(out: Console, story: Timeline) -> None:
    print_wrapped(out, build_headline(story), then="", style="bold")
    print_wrapped(out, _("Cluster {cluster}, run {run}", cluster=story.cluster, run=story.run))
    for session in story.sessions:
        _print_session(out, session)


def _print_session(out: Console, session: Session) -> None:
    command = session.command or _("(start not recorded)")
    out.print(
        _(
            "\n[bold]{command}[/], {begun} to {ended}",
            command=translate_and_escape(command),
            begun=session.begun,
            ended=session.ended or "…",
        )
    )
    found = session.diagnosis
    if found:
        print_wrapped(
            out,
            _("found: {verdict}: {reason}", verdict=code_to_message(found.get("verdict")), reason=found.get("why")),
            first="  ",
        )
        choice = found.get("survivor") or {}
        if choice:
            print_wrapped(
                out, _("survivor: {name}: {reason}", name=choice.get("name"), reason=choice.get("why")), first="  "
            )
            read = _(
                "readable WALs: {logs_read}, needed: {logs_needed}",
                logs_read=choice.get("logs_read"),
                logs_needed=choice.get("logs_needed"),
            )
            print_wrapped(
                out, _("proof: {proof}, {read}", proof=code_to_message(choice.get("proof")), read=read), first="  "
            )
    print_lost_objects(out, session.losses)
    stage_title = None
    for act in session.acts:
        if act.stage != stage_title:
            stage_title = act.stage
            out.print(f"  [bold]{translate_and_escape(act.stage)}[/]")
        sign = ("✓", "green") if act.has_result and act.error is None else ("✗", "red")
        took = "" if act.own_seconds is None else format_text(" ({:.1f} s)", act.own_seconds)
        line = format_text("{}: {}{}: {}", act.node, step_display_name(act.step), took, act.result_text)
        print_wrapped(out, line, first=f"   {sign[0]} ", then=" " * 7, sign=sign)
        for doubt in act.doubts:
            print_wrapped(out, _("result was temporarily unknown: {doubt}", doubt=doubt), first=" " * 7, then=" " * 9)
    for check in session.checks:
        name = str(check.get("name"))
        hint = "" if check.get("ok") else failed_check_advice(name)
        _print_check(out, format_check_status(check), name, str(check.get("detail")), hint)
    if session.error:
        print_wrapped(out, _("ended with: {error}", error=session.error), first="  ")
    out.print(_("  outcome: {outcome}", outcome=translate_and_escape(format_outcome(session.outcome_text))))
