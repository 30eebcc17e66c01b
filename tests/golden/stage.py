"""The command line over a situation made of values: what is exchanged is only what asks the nodes, and the clock.

What is typed goes through `cli.run` as it is; the answer and the story come out as on a terminal of so many columns.
"""

import io
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any
from unittest import mock

import fleetrecover.cli.subcommands.snapshot
import fleetrecover.flows.check
import fleetrecover.flows.losses
import fleetrecover.flows.recovery.observe
import fleetrecover.flows.recovery.run
import fleetrecover.flows.restore.observe
import fleetrecover.flows.salvage
import fleetrecover.flows.undo.cleanup
import fleetrecover.flows.undo.flow
import fleetrecover.flows.verification
import fleetrecover.inventory.loader
import fleetrecover.planning.restore.planner
import fleetrecover.planning.undo.planner
import fleetrecover.report.console
import fleetrecover.snapshots.advice
import fleetrecover.snapshots.marks
import fleetrecover.survey.collect
from fleetrecover.checks.base import Observed, SnapshotSeen
from fleetrecover.cli import context, root
from fleetrecover.cli.context import settings
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.facts import Hashes, Survey, WorkDir
from fleetrecover.kubernetes.losses import Effect, Losses, summarize_losses
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.shell.restore import RestoreState, RestoreTool
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.util import parsing

RUN = "r20260102T120000Z-ab12"
"""The run that every plan is made for."""
NOW = "2026-01-02T12:00:00Z"
ENDLESS = 10_000
"""Rows of a screen on which all has room."""
CHOSEN = ChosenSnapshot("nightly", "a" * 64, "b" * 64, 1 << 20, 77, source="n1")


@dataclass(frozen=True)
class Situation:
    """What a look at the nodes shows, and what a restore, `check` and `--work-dir` ask for besides.

    `hashes` are those that the members give where the cluster serves, all alike if none are said.
    """

    survey: Survey
    hashes: Hashes | None = None
    states: Mapping[str, RestoreState] = field(default_factory=dict)
    dependents: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    catalogue: Catalogue = field(default_factory=lambda: Catalogue((), None))
    taken: tuple[SnapshotSeen, ...] = ()
    work_dir: WorkDir | None = None
    chosen: ChosenSnapshot = CHOSEN


@dataclass
class Said:
    """What came of a command: the exit code, everything that was printed, and the plan if one was made."""

    words: str
    code: int
    text: str
    plan: Any = None


class Nobody:
    """A transport that nothing may be asked of: whatever a command wants to know of the nodes has been exchanged."""

    def close(self) -> None:
        """As a transport."""


def alike(situation: Situation) -> Hashes | None:
    """The content hashes of the members that serve."""
    healthy = [node for node in situation.survey.nodes if node.is_healthy and node.status is not None]
    if situation.hashes is not None or not healthy:
        return situation.hashes
    revision = max(node.status.revision for node in healthy if node.status)
    return Hashes(revision, {node.name: (0x5EED, -1) for node in healthy}, ())


class _States:
    """Reads how far a restore is on a node."""

    situation: Situation

    def __init__(self, host: Any, _transport: object) -> None:
        self.host = host

    def read(self, _probe: object) -> Any:
        return self.situation.states.get(self.host.name, RestoreState())


def _observed(situation: Situation) -> Callable[..., Observed]:
    """What only `check` asks for."""

    def observe(_fleet: object, _transport: object, survey: Survey, conclusion: Conclusion) -> Observed:
        at_hand = [node for node in survey.nodes if node.is_accessible]
        wanted = {c.image: c.image_id for node in at_hand for c in node.containers}
        images = {n.name: {i: wanted[i] if i in n.images else None for i in wanted} for n in at_hand}
        return Observed(survey, conclusion, images, situation.taken)

    return observe


def _compared(_survey: Survey, _transport: object, sources: Any, target: Any, **_options: bool) -> Losses:
    """The same two objects, whichever databases are compared."""
    keys = (b"/registry/deployments/shop/web", b"/registry/secrets/shop/key")
    return summarize_losses(sources[0].label, target.label, [(key, Effect.REMOVED) for key in keys])


def _exchanged(situation: Situation) -> Iterator[tuple[Any, str, Any]]:
    """Module, name and what stands there instead."""

    def survey(*_a: object, **_k: object) -> Survey:
        return situation.survey

    def hashes(*_: object) -> Hashes | None:
        return alike(situation)

    observe = fleetrecover.flows.recovery.observe
    settled = observe.survey_until_settled
    recover, undo, restore = (
        fleetrecover.flows.recovery.run,
        fleetrecover.flows.undo.flow,
        fleetrecover.flows.restore.observe,
    )
    clean = fleetrecover.flows.undo.cleanup
    for module in (
        observe,
        recover,
        undo,
        clean,
        restore,
        fleetrecover.flows.verification,
        fleetrecover.survey.collect,
    ):
        yield module, "take_survey", survey
    for module in (observe, fleetrecover.flows.salvage, fleetrecover.flows.losses, fleetrecover.flows.verification):
        yield module, "collect_member_hashes", hashes
    for module in (observe, restore):
        yield module, "generate_run_id", lambda *_: RUN
        yield module, "utc_now_iso", lambda: NOW
    yield observe, "survey_until_settled", lambda fleet, transport, *_: settled(fleet, transport, lambda _s: None)
    yield observe, "read_survivor_work_dir", lambda *_: situation.work_dir
    for module in (undo, clean):
        yield module, "probe_run_backups", lambda found, *_: found
    yield fleetrecover.flows.losses, "_diff_keys_into_losses", _compared
    yield undo, "read_backup_leased_keys", lambda *_: None
    yield undo, "NodeReader", type("States", (_States,), {"situation": situation})
    yield secrets, "token_hex", lambda _n=8: "70ce"
    yield restore.RestorePlanner, "read_restore_states", lambda *_: dict(situation.states)
    yield restore.RestorePlanner, "fetch_and_check_snapshot", lambda *_: situation.chosen
    yield restore.RestorePlanner, "query_dependent_containers", lambda *_: dict(situation.dependents)
    yield (
        restore.RestorePlanner,
        "collect_restore_tools",
        lambda _s, found, inputs: replace(
            inputs, tools={node.name: RestoreTool("etcdctl", False) for node in found.nodes if node.is_accessible}
        ),
    )
    yield fleetrecover.flows.recovery.observe, "probe_snapshots_ahead", lambda survey, *_: survey
    yield fleetrecover.flows.check, "collect_check_inputs", _observed(situation)
    for module in (restore, fleetrecover.snapshots.marks):
        yield module, "describe_coming_moves", lambda *_: ()
    yield fleetrecover.snapshots.advice, "list_latest_snapshots", lambda *_: situation.catalogue
    yield fleetrecover.inventory.loader, "load_fleet", lambda *_: situation.survey.fleet
    yield context, "connect_to_hosts", _connected


@contextmanager
def _connected(_fleet: object, _asked: object) -> Iterator[Nobody]:
    yield Nobody()


_PLANNERS = (
    (fleetrecover.flows.recovery.observe, "make_plan"),
    (fleetrecover.planning.undo.planner, "make_undo_plan"),
    (fleetrecover.flows.undo.cleanup, "make_clean_plan"),
    (fleetrecover.planning.restore.planner, "make_restore_plan"),
)


@contextmanager
def acted(situation: Situation) -> Iterator[list[Any]]:
    """While this lasts commands are about that situation; the plans that were made are in the list."""
    plans: list[Any] = []

    def remembering(made: Callable[..., Any]) -> Callable[..., Any]:
        def make(*a: Any, **k: Any) -> Any:
            plans.append(made(*a, **k))
            return plans[-1]

        return make

    with ExitStack() as stack:
        for module, name, instead in _exchanged(situation):
            stack.enter_context(mock.patch.object(module, name, instead))
        for module, name in _PLANNERS:
            stack.enter_context(mock.patch.object(module, name, remembering(getattr(module, name))))
        yield plans


def say(situation: Situation, words: Sequence[str], width: int = 80, height: int = ENDLESS) -> Said:
    """Type it at a terminal of so many columns and rows without colours, where nobody answers a question.

    The commands of a plan are left out: they are kept apart.
    """
    screen = io.StringIO()
    console = SafeConsole(
        file=screen, force_terminal=True, width=width, height=height, color_system=None, highlight=False
    )
    consoles = {True: console, False: console}
    shown = partial(fleetrecover.report.console.print_plan, commands=False)
    with (
        acted(situation) as plans,
        mock.patch.object(settings, "_consoles", consoles),
        mock.patch.object(parsing.LOG, "handlers", []),  # -v adds one, which would print into later screens
        mock.patch.object(fleetrecover.report.console, "print_plan", shown),
    ):
        code = root.run_command_line(list(words))
    return Said(" ".join(words), code, screen.getvalue(), plans[-1] if plans else None)
