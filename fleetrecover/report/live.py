"""The live view on the last lines of a terminal: the current stage, and one line per node.

All other output goes above the view and stays there. After each drawing, the cursor rests on an empty line above the
view, so one escape sequence clears it. That also works after a resize, from a signal handler that cannot take a lock,
and from the shell's prompt if the process is killed. An unfinished line means that a prompt is open, and nothing is
drawn until the line ends.
"""

import os
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import IO, Any

from rich.cells import cell_len, set_cell_size

from fleetrecover import limits
from fleetrecover.language import _, format_text, pluralize, translate
from fleetrecover.report.waits import ANSWERED, Picture, Wait, Waits, estimate_seconds_left
from fleetrecover.steps import Stage
from fleetrecover.steps.labels import format_time_limit, step_display_name
from fleetrecover.util.text import escape_control_chars

BELOW = "\x1b[J"
"""Clears the screen from the cursor down."""
CLEAR = f"\r{BELOW}"
NARROWEST = 20
LOWEST = 4
"""The minimum columns and rows for drawing the view."""
GAP = "  "
BAR = 10
"""The columns inside a transfer's progress bar."""
LEAST_WORDS = 16
"""The minimum columns for a node's activity. The timing next to it is shortened to make room."""


def supports_live_view(environment: Mapping[str, str]) -> bool:
    """Return whether stderr is an interactive terminal that supports the two escape sequences used here."""
    if environment.get("TERM", "dumb") in ("dumb", "unknown") or environment.get("CI"):
        return False
    return not environment.get("NO_COLOR") and sys.stderr.isatty()


# --- layout: values in, lines out ---


@dataclass(frozen=True)
class Line:
    """One node's line. `told` has its timing in several forms, longest first. `busy` is in seconds, or 0 if it is idle."""

    node: str
    does: str
    told: tuple[str, ...] = ("",)
    busy: float = 0.0


def render_frame(hosts: Sequence[str], found: Picture, now: float, size: tuple[int, int]) -> list[str]:
    """Return the view's lines for a terminal of `size` (columns, rows); empty if nothing is running or there is no
    room.

    `now` is in seconds, on the same clock as the waits.
    """
    width, height = size[0] - 1, size[1] - 2
    if not found.open or width < NARROWEST or height < LOWEST - 2:
        return []
    stepping = any(wait.step for wait in found.open)
    lines = [
        _build_node_line(name, found, now, stepping=stepping)
        for name in dict.fromkeys([*hosts, *(w.node for w in found.open)])
    ]
    head = (
        [_truncate_to_width(translate(_format_stage_progress(found, found.stage)), width)]
        if found.stage is not None and stepping
        else []
    )
    room = height - len(head)
    if len(lines) > room:  # show the nodes that have been busy longest, and count the others
        shown = {line.node for line in sorted(lines, key=lambda line: -line.busy)[: room - 1]}
        busy = sum(line.busy > 0 and line.node not in shown for line in lines)
        rest = _("  and {hosts}, {busy} of them busy", hosts=pluralize(len(lines) - len(shown), "more host"), busy=busy)
        return [
            *head,
            *_lay_out_node_lines([line for line in lines if line.node in shown], width),
            _truncate_to_width(translate(rest), width),
        ]
    return [*head, *_lay_out_node_lines(lines, width)]


def _format_stage_progress(found: Picture, stage: Stage) -> str:
    """Return the stage's title and progress, with the number of the line that it will leave."""
    place = found.place
    where = _("{index} of {count}: ", index=place.line, count=place.lines) if place else ""
    return _(
        "{location}{title}: {count} of {steps} done",
        location=where,
        title=stage.title,
        count=sum(found.ended.values()),
        steps=pluralize(len(stage.steps), "step"),
    )


def _build_node_line(node: str, found: Picture, now: float, *, stepping: bool) -> Line:
    own = [wait for wait in found.open if wait.node == node]
    step = next((wait for wait in own if wait.step), None)
    moving = next((wait for wait in own if wait.is_transferring), None)
    first = step or moving or next((wait for wait in own if not stepping), None)
    if first is None:
        return Line(node, _describe_idle_node(node, found, stepping=stepping))
    since = now - first.begun
    if moving is None and 0 < since <= first.connect:
        return Line(node, _("no answer yet: connecting"), _list_elapsed_time_texts(since, first.connect), since)
    does = first.step or first.asked
    return Line(
        node,
        does,
        _list_elapsed_time_texts(since, first.limit) if moving is None else _list_transfer_texts(moving, since, now),
        max(since, 0.001),
    )


def _describe_idle_node(node: str, found: Picture, *, stepping: bool) -> str:
    """Describe an idle node: its last response, or its progress in the current stage."""
    last = found.last.get(node, "")
    if not stepping or found.stage is None:
        return last
    if node in found.failed:
        return _("failed: see above")
    left = [step for step in found.stage.steps if step.node == node][found.ended.get(node, 0) :]
    if left:
        return _("queued: {name}", name=step_display_name(left[0]))
    if node in found.ended:
        return _("done")
    return "" if last == ANSWERED else last


def _list_elapsed_time_texts(seconds: float, limit: float | None) -> tuple[str, ...]:
    """Return the forms of the elapsed time and its limit, longest first."""
    most = "" if limit is None else _(" of {limit}", limit=format_time_limit(limit))
    return (format_text("{}{}", _format_elapsed_time(seconds), most), _format_elapsed_time(seconds), "")


def _list_transfer_texts(wait: Wait, seconds: float, now: float) -> tuple[str, ...]:
    """Return the forms of a transfer's progress, longest first. `seconds` have passed since its step began."""
    if not wait.whole:
        return (
            format_text("{}, {}", _format_megabytes(wait.moved), _format_elapsed_time(seconds)),
            _format_megabytes(wait.moved),
            "",
        )
    done = min(wait.moved, wait.whole)
    of = _("{done} of {total}", done=_format_megabytes(done), total=_format_megabytes(wait.whole))
    if not wait.can_estimate_speed(now):
        return (format_text("{}, {}", of, _format_elapsed_time(seconds)), of, _format_megabytes(done), "")
    timed = _(
        "{progress}, {duration} left", progress=of, duration=_format_elapsed_time(estimate_seconds_left(wait, now))
    )
    return (f"[{'#' * (BAR * done // wait.whole):{BAR}}] " + timed, timed, of, _format_megabytes(done), "")


def _format_elapsed_time(seconds: float) -> str:
    """Format an elapsed time in whole seconds.

    >>> _format_elapsed_time(7.9), _format_elapsed_time(185)
    ('7 s', '3 min 5 s')
    """
    minutes, rest = divmod(int(seconds), 60)
    return _("{minutes} min {seconds} s", minutes=minutes, seconds=rest) if minutes else f"{rest} s"


def _format_megabytes(count: int) -> str:
    return f"{count / 1e6:,.0f} MB" if count >= 1e7 else f"{count / 1e6:,.1f} MB"


def _lay_out_node_lines(lines: Sequence[Line], width: int) -> list[str]:
    """Lay out the lines in columns. The timing is shortened before the activity, and no word is split."""
    if not lines:
        return []
    names = max(cell_len(line.node) for line in lines)
    for form in range(max(len(line.told) for line in lines)):
        beside = [translate(line.told[min(form, len(line.told) - 1)]) for line in lines]
        room = width - 4 - names - max(map(cell_len, beside)) - (len(GAP) if any(beside) else 0)
        if room >= LEAST_WORDS:
            break
    words = [_truncate_to_width(escape_control_chars(translate(line.does)), max(room, 0)) for line in lines]
    column = max(map(cell_len, words))
    rows = zip(lines, words, beside, strict=True)
    return [
        _truncate_to_width(
            format_text(
                "  {}{}{}{}{}", set_cell_size(line.node, names), GAP, set_cell_size(does, column), GAP, timing
            ).rstrip(),
            width,
        )
        for line, does, timing in rows
    ]


def _truncate_to_width(text: str, width: int) -> str:
    """Truncate text to the whole words that fit."""
    if cell_len(text) <= width:
        return text
    words = text.split(" ")
    while words and cell_len(" ".join(words)) + 2 > width:
        words.pop()
    return f"{' '.join(words)} …" if words else ""


# --- drawing ---


class Above:
    """A stream wrapper that writes above the view, and delegates everything else."""

    def __init__(self, stream: IO[str], view: LiveView) -> None:
        self.below = stream
        self._view = view

    def write(self, text: str) -> int:
        return self._view.write(self.below, text)

    def writelines(self, lines: Sequence[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self.below, name)


@contextmanager
def show_live_view(waits: Waits, hosts: Sequence[str]) -> Iterator[None]:
    """Show the live view inside the context, if the terminal supports it and no view is active."""
    if not supports_live_view(os.environ) or waits.view is not None:
        yield
        return
    view = LiveView(waits, hosts)
    view.start()
    try:
        yield
    finally:
        view.stop()


class LiveView:
    """Draws `waits` below everything else, from `start` to `stop`. `hosts` have a line each, in this order."""

    def __init__(self, waits: Waits, hosts: Sequence[str]) -> None:
        self.waits = waits
        self.hosts = tuple(hosts)
        self.shown = False
        self._streams: tuple[Any, Any] = (None, None)
        self._terminal: IO[str] | None = None
        self._drawn = self._open_line = False
        self._lock = threading.RLock()
        self._end = threading.Event()

    def start(self) -> None:
        """Start drawing on stderr."""
        self._terminal, self._streams = sys.stderr, (sys.stdout, sys.stderr)
        sys.stderr = Above(sys.stderr, self)
        if sys.stdout.isatty():
            sys.stdout = Above(sys.stdout, self)
        self.shown, self.waits.view = True, self
        threading.Thread(target=self._redraw_until_stopped, name="view", daemon=True).start()

    def stop(self) -> None:
        """Clear the view and restore the original streams."""
        self._end.set()
        with self._lock:
            self.shown, self.waits.view = False, None
            self._clear()
            sys.stdout, sys.stderr = self._streams

    def leave(self) -> str:
        """Stop drawing without taking a lock, for a signal handler. Return the sequence that clears the view."""
        self.shown = False
        return BELOW if self._drawn else ""

    def answered(self) -> None:
        """Resume drawing after the operator has answered a prompt."""
        self._open_line = False

    def write(self, stream: IO[str], text: str) -> int:
        if not text:
            return 0
        with self._lock:
            self._open_line = not text.endswith("\n")
            before, self._drawn = CLEAR if self._drawn else "", False
            stream.write(before + text)
            stream.flush()
        return len(text)

    def draw(self) -> None:
        assert self._terminal is not None
        with self._lock:
            if not self.shown or self._open_line:
                return
            try:
                size = os.get_terminal_size(self._terminal.fileno())
            except OSError:  # the terminal was hung up
                return
            lines = render_frame(self.hosts, self.waits.copy_state(), self.waits.clock(), (size.columns, size.lines))
            if not lines or self.waits.question_open:
                self._clear()
                return
            below = "".join(f"\n{line}" for line in lines)
            self._terminal.write(f"{CLEAR}{below}\x1b[{len(lines)}A\r")
            self._terminal.flush()
            self._drawn = True

    def _clear(self) -> None:
        if self._drawn and self._terminal is not None:
            self._terminal.write(CLEAR)
            self._terminal.flush()
        self._drawn = False

    def _redraw_until_stopped(self) -> None:
        while not self._end.wait(limits.REDRAW):
            self.draw()
