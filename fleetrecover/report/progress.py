"""Sum up the steps of a stage in one line."""

from __future__ import annotations

import time
from collections.abc import Sequence

from rich.cells import cell_len

from fleetrecover.language import told
from fleetrecover.records.results import StepResult
from fleetrecover.steps import Stage, Step
from fleetrecover.util.text import visible

TITLE = 48
"""Columns for a stage's title; a longer one pushes the figures to the right."""


class StageProgress:
    """Counts the steps of a stage as they end. `plan` has the names of all stages, in order. Not thread-safe."""

    def __init__(self, stage: Stage, plan: Sequence[str]) -> None:
        self._stage = stage
        self._place = f"[{plan.index(stage.name) + 1}/{len(plan)}] " if stage.name in plan else ""
        self._pending = {id(step) for step in stage.steps}
        self._failed: set[str] = set()
        self._started = time.monotonic()

    def record(self, step: Step, result: StepResult) -> bool:
        """Count a step that has ended. Return False if it is not a step of this stage."""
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

    def line(self) -> str:
        """Return the stage's line in the reader's language: its number and title, the hosts that succeeded, the time."""
        hosts = {step.node for step in self._stage.steps}
        title = visible(told(self._stage.title))
        done = f"{len(hosts - self._failed)}/{len(hosts)}"
        seconds = time.monotonic() - self._started
        return f"{self._place}{title}{' ' * max(1, TITLE - cell_len(title))}{done} {seconds:6.1f} s"
