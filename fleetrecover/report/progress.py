"""Sum up the steps of a stage, or of a few related stages, in one line."""

import time
from collections.abc import Sequence
from dataclasses import dataclass

from rich.cells import cell_len

from fleetrecover.language import _, translate
from fleetrecover.steps import RemoveMember, Stage, StageName, Step
from fleetrecover.util.text import escape_control_chars
lazy from fleetrecover.records.results import StepResult

TITLE = 48
"""Columns for a stage's title; a longer one pushes the figures to the right."""

_SHARED_LINES = {"bump": "seed", "adopt-first": "start", "adopt": "start"}
"""The stages that are reported on the line of a later one, so that a common recovery fits on 24 rows."""
_CLOSING = "finish"
"""The stage that only records the end of the run. It has no line; a failure in it is printed like any other."""


def _find_reporting_stage(name: str, plan: Sequence[str]) -> str:
    """Return the stage on whose line a stage is reported."""
    later = _SHARED_LINES.get(name, name)
    if name not in plan:  # an undo's raise is a reseed, which has the later stage
        return later if StageName.RAISE in plan else name
    return later if later in plan[plan.index(name) :] else name


@dataclass(frozen=True)
class Place:
    """The number of a stage's line, and the number of lines. An `is_part` stage was planned during the run."""

    line: int
    lines: int
    is_part: bool = False


def find_stage_position(name: str, plan: Sequence[str], earlier: Place | None = None) -> Place | None:
    """Return the place of a stage that follows the one at `earlier`, or None if it has no numbered line.

    >>> find_stage_position("bump", ["fence", "bump", "seed", "quorum", "finish"])
    Place(line=2, lines=3, is_part=False)
    """
    lines = [each for each in plan if each != _CLOSING and _find_reporting_stage(each, plan) == each]
    if name == _CLOSING or not lines:
        return None
    reached = earlier.line if earlier is not None else 1
    own = _find_reporting_stage(name, plan)
    # A later plan has stages with the same names, and the numbers never go back.
    if name in plan and lines.index(own) + 1 >= reached:
        return Place(lines.index(own) + 1, len(lines))
    # It is a part of the line that stands for it, or else of the line that the run has reached.
    if StageName.RAISE in lines:
        reached = max(reached, lines.index(StageName.RAISE) + 1)
    elif StageName.REPAIR in lines[reached : reached + 1]:
        reached += 1
    return Place(reached, len(lines), is_part=True)


class StageProgress:
    """Counts the steps of a stage as they end. Not thread-safe.

    `plan` has the names of all stages, in order. `earlier` is the progress of the stage that ran before.
    """

    def __init__(
        self, stage: Stage, plan: Sequence[str], place: Place | None, earlier: StageProgress | None = None
    ) -> None:
        self._stage = stage
        self._line = _find_reporting_stage(stage.name, plan)
        self._place = place
        self._part: int = 0
        if place is not None and place.is_part:
            self._part = earlier._part + int(earlier.has_line) if earlier and earlier._place == place else 1
        self._pending = {id(step) for step in stage.steps}
        self._hosts = {step.node for step in stage.steps}
        self._failed: set[str] = set()
        self._started: float = time.monotonic()
        self._title = stage.title
        # The plan has shown the reason for a removal, which can be a whole error message.
        removed = [step.member_name for step in stage.steps if isinstance(step, RemoveMember)]
        if removed and len(removed) == len(stage.steps):
            self._title = _("Remove {hosts}", hosts=", ".join(removed))
        if earlier is not None and earlier._line == self._line and not earlier.has_line:
            self._hosts |= earlier._hosts
            self._started = earlier._started
            if stage.name == "start":
                self._title = _("Install data and start etcd")

    @property
    def has_line(self) -> bool:
        """Whether to print `format_line` when the stage is finished. A stage that failed always has one."""
        return bool(self._failed) or (self._line == self._stage.name != _CLOSING)

    def record_step_result(self, step: Step, result: StepResult) -> bool:
        """Count a step that has finished. Return False if it is not a step of this stage."""
        lane = next((lane for lane in self._stage.lanes if any(each is step for each in lane)), None)
        if lane is None:
            return False
        self._pending.discard(id(step))
        if result.error is not None:  # the rest of its lane is not run
            self._failed |= {each.node for each in lane if each is step or id(each) in self._pending}
            self._pending -= {id(each) for each in lane}
        return True

    @property
    def is_finished(self) -> bool:
        """Whether no step of the stage is left to run."""
        return not self._pending

    def format_line(self) -> str:
        """Return the stage's line in the reader's language: its number and title, the hosts that succeeded, the time."""
        part = f".{self._part}" if self._part else ""
        place = f"[{self._place.line}{part}/{self._place.lines}] " if self._place else ""
        title = escape_control_chars(translate(self._title))
        done = f"{len(self._hosts - self._failed)}/{len(self._hosts)}"
        seconds = time.monotonic() - self._started
        return f"{place}{title}{' ' * max(1, TITLE - len(part) - cell_len(title))}{done} {seconds:6.1f} s"
