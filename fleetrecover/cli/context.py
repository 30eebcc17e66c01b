"""What every command shares: the global options, the connection to the hosts, output, and the confirmation prompt."""

from __future__ import annotations

import os
import select
import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from fleetrecover.errors import Refused
from fleetrecover.language import told
from fleetrecover.report.events import LinedEvents, Lines
from fleetrecover.report.waits import PatientTransport, Waits
from fleetrecover.util.signals import sweep
from fleetrecover.util.text import counted, dumps, visible

if TYPE_CHECKING:
    from rich.console import Console

    from fleetrecover.apply.events import Events
    from fleetrecover.diagnosis.result import Diagnosis
    from fleetrecover.facts import Survey
    from fleetrecover.flows.observe import RecoverEnvironment
    from fleetrecover.model import Fleet, Transport
    from fleetrecover.planning.plan import Plan
    from fleetrecover.survey.reader import ReadCache


def say(text: str) -> None:
    """Tell a person."""
    from fleetrecover.report.tables import prose

    prose(settings.err, text)


def say_wait(text: str) -> None:
    """Tell of a wait."""
    settings.lines.write("wait", text=text.strip())
    say(text)


@dataclass
class GlobalOptions:
    """The options that stand before or after any command."""

    inventory: Path | None = None
    json: bool = False
    verbose: bool = False
    no_color: bool = False
    command: str = ""
    waits: Waits = field(default_factory=lambda: Waits(say_wait))
    lines: Lines = field(default_factory=lambda: Lines(say))
    greeted: bool = False
    by_hand: str | None = None
    """Set where `fab` goes step by step: the options that its next task needs."""
    _consoles: dict[bool, Any] = field(default_factory=dict)

    def clear_greeting(self) -> None:
        """Take away what `start` has said before there was anything to say."""
        if self.greeted:
            os.write(2, b"\x1b[K")
        self.greeted = False

    def console(self, *, stderr: bool) -> Console:
        """Where to print: the answer on stdout, the story on stderr."""
        if stderr not in self._consoles:
            self.clear_greeting()
            from fleetrecover.report.terminal import SafeConsole

            self._consoles[stderr] = SafeConsole.on(stderr=stderr, colours=not self.no_color)
        console: Console = self._consoles[stderr]
        return console

    @property
    def out(self) -> Console:
        """For what was asked for."""
        return self.console(stderr=False)

    @property
    def err(self) -> Console:
        """For progress and prose."""
        return self.console(stderr=True)

    def events(self, fleet: Fleet) -> Events:
        """What tells the story on stderr, waits too, and to whom listens to it as lines."""
        from fleetrecover.report.console import ConsoleEvents

        self.waits.watch()
        return LinedEvents(ConsoleEvents(self.err, fleet, verbose=self.verbose, waits=self.waits), self.lines)

    def view(self, hosts: Sequence[str]) -> AbstractContextManager[object]:
        """What shows on a terminal what goes on, for as long as the context lasts; nothing where plain lines are wanted."""
        if self.json or self.no_color or self.lines.heard:
            return nullcontext()
        from fleetrecover.report.live import shown

        return shown(self.waits, hosts)


settings = GlobalOptions()


def show_odd_answers() -> None:
    """Show the traceback of what nobody foresaw in a node's answer: it may be a fault of this program."""
    import logging

    from fleetrecover.util import parsing

    class ToStderr(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            settings.err.print(self.format(record), markup=False, soft_wrap=True)

    parsing.LOG.setLevel(logging.DEBUG)
    parsing.LOG.handlers = [ToStderr()]
    parsing.LOG.propagate = False


@contextmanager
def open_fleet(only: str | None = None) -> Iterator[tuple[Fleet, Transport]]:
    """The fleet of the inventory, and what reaches it; says at once who is asked (`only`: one host)."""
    from fleetrecover.inventory.loader import load_fleet

    fleet = load_fleet(settings.inventory)
    names = [host.name for host in fleet.hosts if only in (None, host.name)]
    if names:
        say_wait(f"asking {counted(len(names), 'node')}: {', '.join(names)} …")
    with connected(fleet, names) as transport:
        yield fleet, transport


@contextmanager
def connected(fleet: Fleet, asked: Sequence[str]) -> Iterator[Transport]:
    """What reaches the hosts of a fleet, of which some are asked now; tells where one takes its time."""
    from fleetrecover.remote import open_transport

    sweep()
    settings.waits.watch()
    inner = open_transport(fleet, [host for host in fleet.hosts if host.name in asked])
    transport = PatientTransport(inner, settings.waits, fleet.ssh.connect_timeout)
    try:
        with settings.view([host.name for host in fleet.hosts]):
            yield transport
    finally:
        transport.close()


def print_json(document: dict[str, Any]) -> None:
    """The one JSON document."""
    sys.stdout.write(dumps(document, indent=2) + "\n")


def environment(
    fleet: Fleet, transport: Transport, yes: str | None, command: str = "recover", memory: ReadCache | None = None
) -> RecoverEnvironment:
    """What a recovery needs from outside."""
    from fleetrecover.flows.observe import RecoverEnvironment
    from fleetrecover.survey.reader import ReadCache

    return RecoverEnvironment(
        fleet,
        transport,
        settings.events(fleet),
        confirmer(fleet, yes),
        command=command,
        memory=memory or ReadCache(),
        unasked=yes is not None,
    )


def planned(plan: Any) -> None:
    """Tell which stages come, in their order, to who shows where we are."""
    closing = getattr(plan, "closing", None)  # what undoes or cleans has none
    settings.waits.plan = tuple(part.name for part in (*plan.stages, *([closing] if closing else ())))
    settings.waits.undoable = getattr(plan, "undoable", True)


def confirmer(fleet: Fleet, yes: str | None) -> Any:
    """What asks the operator: shows the plan, wants the cluster's name."""

    def confirm(survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
        from fleetrecover.report.diagnosis import print_question

        print_question(settings.err, survey, diagnosis, plan, whole=settings.verbose)
        planned(plan)
        ask(fleet.cluster, yes)

    return confirm


def ask(cluster: str, yes: str | None) -> None:
    """Raise Refused unless the cluster's name was given."""
    if yes is not None:
        if yes != cluster:
            raise Refused(f"--yes {yes}: the cluster is called {cluster}; nothing was changed")
        return
    if not sys.stdin.isatty():
        raise Refused(
            "nobody can be asked here, since this is no terminal; nothing was changed",
            hint=f"the same command with --yes {cluster} does it",
        )
    # not through the console: what it holds back when it is interrupted would be printed again
    asked = told(f"\nType the cluster's name ({visible(cluster)}) to do this, anything else to leave: ")
    print(asked, end="", file=sys.stderr)
    sys.stderr.flush()
    try:
        while not select.select([sys.stdin], [], [], 0.5)[0]:
            pass  # a Ctrl-C that came right before the read would be noticed by nobody
        answer = input()
    except EOFError:
        answer = ""
        settings.err.print()
    if settings.waits.view is not None:
        settings.waits.view.answered()
    if answer.strip() != cluster:
        raise Refused("not confirmed; nothing was changed")
