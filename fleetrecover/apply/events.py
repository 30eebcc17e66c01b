"""The progress events that the driver sends while it runs steps."""

from typing import Protocol

from fleetrecover import steps as s
from fleetrecover.records.results import StepResult


class Events(Protocol):
    """Receives the progress of a run as it happens."""

    def stage_begins(self, stage: s.Stage) -> None:
        """Report that a stage has started."""

    def step_begins(self, step: s.Step) -> None:
        """Report that a step has started. Called from any thread."""

    def step_ends(self, step: s.Step, outcome: StepResult) -> None:
        """Report that a step has succeeded or failed. Called from any thread."""

    def note(self, message: str) -> None:
        """Show a message to the operator immediately."""

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        """Report the bytes transferred so far in a long transfer. Called from any thread."""
