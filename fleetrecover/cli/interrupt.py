"""Handle Ctrl-C: report which steps were interrupted, what may still run on which node, and the next command."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from types import FrameType

from fleetrecover.errors import Interrupted
from fleetrecover.language import Ours, _, format_text, join_text
from fleetrecover.report.waits import Wait, Waits
from fleetrecover.util.signals import absorb_signal, heed_signals, outlive_terminal, write_from_handler

READS = frozenset(
    {"survey", "diagnose", "plan", "verify", "check", "hosts", "runs", "report", "run-config", "inspect", "support"}
    | {"history"}
)
"""Commands that change nothing."""
ASKS = frozenset({"recover", "step", "undo", "clean", "restore"})
"""Commands that make all of their changes through steps."""


@dataclass
class Interruption:
    """The SIGINT handler. It records the steps that were running at the first Ctrl-C."""

    waits: Waits
    pressed: bool = False
    steps: tuple[Wait, ...] = ()

    def __call__(self, number: int, frame: FrameType | None) -> None:
        """Record the running steps, acknowledge the signal at once, and raise KeyboardInterrupt."""
        if absorb_signal():
            return
        if not self.pressed:
            self.pressed = True
            outlive_terminal()  # Ctrl-C also ends the `tee` that reads the output
            self.steps = self.waits.list_running_steps()
            held = _("interrupted; unlocking the nodes (press Ctrl-C again to exit now)\n")
            cleared = self.waits.view.leave() if self.waits.view is not None else ""
            write_from_handler(f"{cleared}\n" + (held if self.waits.run else ""))
        raise KeyboardInterrupt

    def build_exit_error(self, command: str) -> Interrupted:
        """Return the error to exit with. `command` is the subcommand that was running."""
        steps = self.steps if self.pressed else self.waits.list_running_steps()
        run = self.waits.undone_run or self.waits.run
        return build_interrupted_error(command, steps, self.waits.ended_steps, run, undoable=self.waits.undoable)


@contextmanager
def handle_ctrl_c(waits: Waits) -> Iterator[Interruption]:
    """Handle Ctrl-C inside the context. If SIGINT is ignored or has another handler, leave it unchanged."""
    heed_signals()
    interruption = Interruption(waits)
    try:
        before = signal.getsignal(signal.SIGINT)
        ours = before is signal.default_int_handler
        if ours:
            signal.signal(signal.SIGINT, interruption)
    except ValueError:  # not the main thread
        ours = False
    try:
        yield interruption
    finally:
        if ours:
            signal.signal(signal.SIGINT, signal.default_int_handler)


def build_interrupted_error(
    command: str, running_steps: tuple[Wait, ...], finished_count: int, run: str, *, undoable: bool = True
) -> Interrupted:
    """Return the error for an interruption of `run`, with `running_steps` in progress and `finished_count` steps completed."""
    if running_steps:
        what = join_text("; ", (format_text("{}: {}", wait.node, wait.step) for wait in running_steps))
        where = ", ".join(dict.fromkeys(wait.node for wait in running_steps))
        message = _(
            "interrupted in the middle of {steps}. It may still run on {location}, and the next command will wait "
            "for it",
            steps=what,
            location=where,
        )
        return Interrupted(message, hint=_resume_advice(command, run, undoable=undoable))
    if finished_count:
        return Interrupted(
            _("interrupted between two steps of run {run}; the finished steps remain in effect", run=run),
            hint=_resume_advice(command, run, undoable=undoable),
        )
    if command in READS | ASKS:
        return Interrupted(_("interrupted; nothing was changed"), hint=None)
    return Interrupted("interrupted", hint=_("run the same command again to resume"))


def _resume_advice(command: str, run: str, *, undoable: bool) -> str:
    if command == "undo":
        return _(
            "`{undo}` resumes it; or, if it has stopped no member yet, `{plain_recover}` cancels it and starts the API "
            "servers again",
            undo=Ours(("undo", run)),
        )
    if command == "clean":
        return _("`{clean}` resumes it", clean=Ours(("clean", run)))
    if command == "drill":  # the drill's lab has already been removed
        return _("`{drill}` starts again", drill=Ours(("drill",)))
    again = _("run the same command again to resume") if command == "restore" else _("`{plain_recover}` resumes it")
    return (
        (
            _("run the same command again to resume; or `{undo}` rolls it back", undo=Ours(("undo", run)))
            if command == "restore"
            else _("`{plain_recover}` resumes it; or `{undo}` rolls it back", undo=Ours(("undo", run)))
        )
        if undoable
        else again
    )
