"""The progress events that the driver sends while it runs steps."""

from __future__ import annotations

from typing import Protocol

from fleetrecover import steps as s
from fleetrecover.records.results import StepResult


class Events(Protocol):
    """What an onlooker is told, as it happens."""

    def stage_begins(self, stage: s.Stage) -> None:
        """A stage begins."""

    def step_begins(self, step: s.Step) -> None:
        """A step begins; from any thread."""

    def step_ends(self, step: s.Step, outcome: StepResult) -> None:
        """A step has ended, well or not; from any thread."""

    def note(self, message: str) -> None:
        """Something that a person would want to know now."""

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        """So many bytes of something long have been moved; from any thread."""
