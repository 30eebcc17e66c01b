"""What every command shares: the global options, the connection to the hosts, output, and the confirmation prompt."""

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
lazy import logging
lazy from datetime import UTC, datetime

import typer
lazy from rich.console import Console

from fleetrecover.cli.questions import ask_until_valid_answer, describe_wrong_cluster_name
from fleetrecover.errors import Degraded, FleetRecoverError, NotConfirmed, Refused, RemoteError, Undetermined
from fleetrecover.language import _, pluralize
from fleetrecover.next_steps import NO_ADVICE, Advice, NextStep
from fleetrecover.report.events import LinedEvents, Lines
from fleetrecover.report.waits import PatientTransport, Waits
from fleetrecover.util.signals import remove_stale_scratch_dirs
from fleetrecover.util.streams import is_stdout_utf8
from fleetrecover.util.text import dump_safe_json, escape_control_chars
lazy from fleetrecover import remote
lazy from fleetrecover.apply.events import Events
lazy from fleetrecover.cli import patroni
lazy from fleetrecover.cli.prompt import open_terminal_prompt
lazy from fleetrecover.cluster.replica import DataLoss
lazy from fleetrecover.diagnosis.result import Diagnosis
lazy from fleetrecover.diagnosis.suggestions import repeat_with_options
lazy from fleetrecover.etcd.leases import LeasedKeys
lazy from fleetrecover.facts import Survey
lazy from fleetrecover.flows.recovery.observe import RecoverEnvironment
lazy from fleetrecover.inventory import loader
lazy from fleetrecover.planning.data_loss import assess_recovery_loss
lazy from fleetrecover.planning.plan import Plan
lazy from fleetrecover.remote import etcd_login
lazy from fleetrecover.remote.credentials import Credentials
lazy from fleetrecover.report.console import ConsoleEvents
lazy from fleetrecover.report.diagnosis import print_plan_for_confirmation
lazy from fleetrecover.report.live import show_live_view
lazy from fleetrecover.report.next_steps import next_steps_document
lazy from fleetrecover.report.tables import print_wrapped
lazy from fleetrecover.report.terminal import SafeConsole
lazy from fleetrecover.report.trace import TracedTransport
lazy from fleetrecover.survey.cache import ReadCache
lazy from fleetrecover.util import parsing
lazy from fleetrecover.util.moments import Moment, format_time_with_zone, parse_revision_or_time

if TYPE_CHECKING:  # a dataclass would load the lazy imports that its fields name
    from fleetrecover.etcd.wal import Bookmark
    from fleetrecover.model import Fleet, Transport
    from fleetrecover.remote.etcd_login import LoginTransport


def print_message(text: str) -> None:
    print_wrapped(settings.err, text)


def print_wait_message(text: str) -> None:
    """Report a wait on stderr and as an event."""
    settings.lines.write("wait", text=text.strip())
    print_message(text)


@dataclass
class GlobalOptions:
    """The options that can be given before or after any command."""

    inventory: Path | None = None
    json: bool = False
    verbose: bool = False
    no_color: bool = False
    command: str = ""
    waits: Waits = field(default_factory=lambda: Waits(print_wait_message))
    lines: Lines = field(default_factory=lambda: Lines(print_message))
    greeted: bool = False
    fab_options: tuple[str, ...] | None = None
    """Set when running step by step through `fab`: the options that the next task needs."""
    _: KW_ONLY
    dry_run: bool = False
    """Set by `fab --dry`: the command ends where it would ask for confirmation."""
    trace_file: Path | None = None
    trace: Lines = field(default_factory=lambda: Lines(print_message))
    words: Sequence[str] = ()
    """The command line that is running."""
    typed_words: Sequence[str] = ()
    """The command line that the operator has typed, in its own order."""
    invoke: Callable[[Sequence[str]], int] | None = None
    """Runs another command line with the same global options. None if a program has called the command's function."""
    connection: tuple[Fleet, Transport] | None = None
    """What `open_fleet` has open. A command that is invoked meanwhile shares it, so that nobody logs in twice."""
    etcd_login: LoginTransport | None = None
    """The transport that takes etcd's password, as long as the command may ask for that and start over."""
    goes_on_from: FleetRecoverError | None = None
    """The refusal whose suggested command `recover` is running by itself, until that command has a plan."""
    bookmarks: dict[str, Bookmark] = field(default_factory=dict)
    """Where the reading of each WAL has ended, so that the next task of one `fab` command reads on from there."""
    _consoles: dict[bool, Any] = field(default_factory=dict)

    @cached_property
    def credentials(self) -> Credentials:
        """The passwords of this process, so that several `fab` tasks in one line ask once."""
        credentials = Credentials()
        credentials.take_from_environment(os.environ)
        return credentials

    def clear_greeting(self) -> None:
        """Clear the start-up line that `entry.print_startup_line` printed."""
        if self.greeted:
            os.write(2, b"\x1b[K")
        self.greeted = False

    def console(self, *, stderr: bool) -> Console:
        """Return the console for stdout (results) or stderr (progress)."""
        if stderr not in self._consoles:
            self.clear_greeting()
            self._consoles[stderr] = SafeConsole.for_stream(stderr=stderr, colours=not self.no_color)
        self._consoles[stderr].inventory = self.inventory  # each `fab` task of one process has its own
        console: Console = self._consoles[stderr]
        return console

    @property
    def out(self) -> Console:
        """The console for results."""
        return self.console(stderr=False)

    @property
    def err(self) -> Console:
        """The console for progress and messages."""
        return self.console(stderr=True)

    def build_progress_reporter(self, fleet: Fleet, *, stage_lines: bool = True) -> Events:
        """Return the receiver that prints progress and waits to stderr, and writes them to `--log` and `--events`."""
        self.waits.start_reporter_thread()
        events = ConsoleEvents(self.err, fleet, verbose=self.verbose, waits=self.waits, stage_lines=stage_lines)
        return LinedEvents(events, self.lines)

    def open_live_view(self, hosts: Sequence[str]) -> AbstractContextManager[object]:
        """Return a context that shows the live view. It shows nothing with `--json`, `--no-color`, `--log` or `--events`."""
        if self.json or self.no_color or self.lines.has_destination:
            return nullcontext()
        return show_live_view(self.waits, hosts)


settings = GlobalOptions()


def enable_parse_error_tracebacks() -> None:
    """Print the traceback of each unexpected exception in parsing a node's output, which may be a bug."""

    class ToStderr(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            settings.err.print(self.format(record), markup=False, soft_wrap=True)

    parsing.LOG.setLevel(logging.DEBUG)
    parsing.LOG.handlers = [ToStderr()]
    parsing.LOG.propagate = False


@contextmanager
def open_fleet(only: str | None = None) -> Iterator[tuple[Fleet, Transport]]:
    """Load the inventory, print which hosts are queried, and yield it with its transport. `only` selects one host."""
    if settings.connection is not None:
        with _retry_with_etcd_password():
            yield settings.connection
        return
    fleet = loader.load_fleet(settings.inventory)
    names = [host.name for host in fleet.hosts if only in (None, host.name)]
    if names:
        print_wait_message(
            _("querying {nodes}: {names} …", nodes=pluralize(len(names), "node"), names=", ".join(names))
        )
    with connect_to_hosts(fleet, names) as transport:
        settings.connection = fleet, transport
        try:
            with _retry_with_etcd_password():
                yield fleet, transport
        finally:
            settings.connection = settings.etcd_login = None


class _StartOver(Exception):
    """The operator has given etcd's password, so the command must query the nodes again."""


def ask_etcd_password() -> None:
    """Ask once for the password of etcd's root, and start the command over. Return if there is no terminal or no answer."""
    login, settings.etcd_login = settings.etcd_login, None
    prompt = settings.credentials.prompt
    if login is None or prompt is None or settings.connection is None or settings.invoke is None:
        return
    print_message(_("etcd's authentication is on."))
    password = prompt(etcd_login.format_password_prompt("root"), False)
    if not password:
        return
    login.set_login("root", password)
    fleet, transport = settings.connection
    settings.connection = replace(fleet, etcd=replace(fleet.etcd, user="root")), transport
    raise _StartOver


@contextmanager
def _retry_with_etcd_password() -> Iterator[None]:
    """Ask for etcd's password if the command is refused for lack of it. Once it is given, run the command again."""
    try:
        try:
            yield
        except (Degraded, Refused, RemoteError, Undetermined) as error:
            if error.ending.needs_etcd_user or (settings.etcd_login is not None and settings.etcd_login.was_denied):
                ask_etcd_password()
            raise
    except _StartOver:
        assert settings.invoke is not None
        raise typer.Exit(settings.invoke(settings.words)) from None


@contextmanager
def connect_to_hosts(fleet: Fleet, host_names: Sequence[str]) -> Iterator[Transport]:
    """Yield a transport that starts connecting to the hosts in `host_names`, and that reports slow hosts."""
    remove_stale_scratch_dirs()
    settings.waits.verbose = settings.verbose
    settings.waits.start_reporter_thread()
    with open_terminal_prompt(settings.waits) as prompt:
        settings.credentials.prompt = prompt
        inner = open_fleet_transport(fleet, settings.credentials, host_names)
        transport = PatientTransport(inner, settings.waits, fleet.ssh.connect_timeout)
        try:
            with settings.open_live_view([host.name for host in fleet.hosts]):
                yield transport
        finally:
            transport.close()


def open_fleet_transport(fleet: Fleet, credentials: Credentials, host_names: Sequence[str] = ()) -> Transport:
    """Return a transport that starts connecting to the hosts in `host_names`, and writes to `--trace`."""
    hosts = [host for host in fleet.hosts if host.name in host_names]
    transport = remote.open_transport(fleet, hosts, credentials, settings.waits.record_connection_wait)
    if not fleet.etcd.user:
        # It goes below the trace, which must never see a password.
        transport = settings.etcd_login = etcd_login.LoginTransport(transport)
    if not settings.trace.has_destination:
        return transport
    return TracedTransport(transport, settings.trace, fleet)


def print_json(document: dict[str, Any], advice: Advice = NO_ADVICE) -> None:
    """Print the command's single JSON document, with its `next_steps`."""
    document = document | {"next_steps": next_steps_document(advice, settings.inventory)}
    # A JSON reader expects UTF-8, and ASCII is valid as that in every locale.
    sys.stdout.write(dump_safe_json(document, indent=2, ensure_ascii=not is_stdout_utf8()) + "\n")


def build_recover_environment(
    fleet: Fleet,
    transport: Transport,
    yes: str | None,
    command: str = "recover",
    cache: ReadCache | None = None,
    primaries: Sequence[str] = (),
) -> RecoverEnvironment:
    """Build the environment of a recovery. `primaries` are the values of `--patroni-primary`."""
    return RecoverEnvironment(
        fleet,
        transport,
        settings.build_progress_reporter(fleet),
        build_plan_confirmer(fleet, yes, primaries),
        command=command,
        cache=cache or ReadCache(),
        unasked=yes is not None,
        ask_etcd_password=ask_etcd_password,
    )


def parse_moment_option(text: str | None, option: str) -> Moment | None:
    """Parse an option's revision or time, and print how a time was understood. Raises UsageError."""
    moment = None if text is None else parse_revision_or_time(text, option, datetime.now(UTC))
    if moment is not None and moment.time is not None:
        print_message(
            _("{option} {text} means {time}", option=option, text=text, time=format_time_with_zone(moment.time))
        )
    return moment


def register_plan_with_live_view(plan: Any) -> None:
    """Give the plan's stage order to the live view, and record whether the run can be undone."""
    last = [getattr(plan, name, None) for name in ("later_repair", "closing")]  # undo and clean plans have neither
    settings.waits.begin_plan(tuple(part.name for part in (*plan.stages, *filter(None, last))))
    settings.waits.undoable = getattr(plan, "undoable", True)


def refuse_going_on_to_loss(loss: DataLoss) -> None:
    """Raise the refusal that `recover` has gone on from, if the plan that followed loses a write.

    Only the operator may ask for such a plan. It has a survey of its own, which can show more than the refusal's did.
    """
    refusal, settings.goes_on_from = settings.goes_on_from, None
    if refusal is None or refusal.ending.continuation is None or loss.is_none:
        return
    problem = _("that plan would lose writes that are still on a disk")
    if loss.hosts:
        problem = _("that plan would lose writes that are still on {hosts}", hosts=", ".join(loss.hosts))
    hint = _("only if you want to give them up, run `{command}`", command=refusal.ending.continuation.command)
    raise type(refusal).with_nothing_changed(problem, hint=hint)


def build_plan_confirmer(fleet: Fleet, yes: str | None, primaries: Sequence[str]) -> Any:
    """Return the function that shows the plan and asks the operator to type the cluster's name."""

    def show_plan_and_confirm(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
        print_plan_for_confirmation(settings.err, survey, diagnosis, plan, verbose=settings.verbose)
        refuse_going_on_to_loss(assess_recovery_loss(survey, diagnosis, plan.lost_objects))
        register_plan_with_live_view(plan)
        require_named_primaries(plan.leased, primaries, fleet.cluster, yes)
        require_confirmation(fleet.cluster, yes)

    return show_plan_and_confirm


def require_named_primaries(leased: LeasedKeys | None, named: Sequence[str], cluster: str, yes: str | None) -> None:
    """Raise Refused unless each primary that Patroni would promote again is `named`, or is typed on the terminal."""
    unnamed = patroni.list_unnamed_primaries(leased, named)
    if not unnamed or settings.dry_run:
        return
    if yes is not None or not sys.stdin.isatty():
        names = sorted({name for __, name in unnamed})
        missing_yes = cluster if yes is None else None
        is_fab = settings.fab_options is not None
        raise patroni.build_unnamed_primaries_refusal(names, settings.typed_words, missing_yes, is_fab=is_fab)
    for key, name in unnamed:
        condition = patroni.describe_what_to_stop(name)
        print_message(_("{key} names {name}. {condition}", key=key, name=name, condition=condition))
        question = _('Type "{name}" if it was the last primary, or its Patroni is stopped: ', name=name)
        if not confirm_on_terminal(question, partial(patroni.describe_wrong_primary, name)):
            raise NotConfirmed(_("not confirmed; nothing was changed"))


def require_confirmation(cluster: str, yes: str | None) -> None:
    """Raise Refused unless the cluster's name was given. A dry run ends here, with exit code 0."""
    settings.etcd_login = None  # a command that was confirmed or cancelled must not start over
    if settings.dry_run:  # no node is locked or changed before this question, and --yes must not answer it
        print_message(_("Dry run: nothing was changed."))
        raise typer.Exit(0)
    if yes is not None:
        if yes != cluster:
            raise Refused(
                _("--yes {yes}: the cluster is named {cluster}; nothing was changed", yes=yes, cluster=cluster)
            )
        return
    if not sys.stdin.isatty():
        confirmed = repeat_with_options(settings.typed_words, "--yes", cluster)
        raise Refused(
            _("confirmation needed, but stdin is not a terminal; nothing was changed"),
            hint=NextStep(_("run the same command with --yes {cluster}", cluster=cluster), unprinted=confirmed),
        )
    question = _('\nType "{cluster}" to continue: ', cluster=escape_control_chars(cluster))
    if not confirm_on_terminal(question, partial(describe_wrong_cluster_name, cluster)):
        raise NotConfirmed(_("not confirmed; nothing was changed"))


def confirm_on_terminal(question: str, objection: Callable[[str], str]) -> bool:
    """Ask a question on the terminal. `objection` returns what is wrong with an answer, or ""."""
    is_yes = ask_until_valid_answer(question, objection, print_message)
    if settings.waits.view is not None:
        settings.waits.view.answered()
    return is_yes
