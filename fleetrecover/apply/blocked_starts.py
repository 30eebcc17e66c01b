"""Track the members that a run has started while their units are blocked.

Such a member serves, but could not restart. A signal therefore waits for the end of the stage, when no lane is changing a
host any more, and the run then unblocks the units of the members that serve.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from fleetrecover import steps as s
from fleetrecover.cluster.supervisors import units_starting_etcd
from fleetrecover.facts import Survey
from fleetrecover.language import _, translate
from fleetrecover.util.signals import defer_signals

_NOTICE = _(
    "interrupted; finishing this stage, so that etcd's units can be unblocked (press Ctrl-C again to end its waits)"
)


@dataclass
class BlockedStarts:
    """`hosts` are those on which this command has started etcd, and has not unblocked the units yet."""

    hosts: set[str] = field(default_factory=set)

    @contextmanager
    def track_stage(self, survey: Survey, stage: s.Stage) -> Iterator[None]:
        """Note the starts and releases of the stage that runs inside, and defer signals while there are such hosts."""
        starting = {step.node for step in stage.steps if _starts_etcd(step)}
        self.hosts |= {name for name in starting if units_starting_etcd(survey, survey.node(name))}
        if not self.hosts:
            yield
            return
        with defer_signals(translate(_NOTICE)):
            yield
            self.hosts -= {step.node for step in stage.steps if isinstance(step, s.ReleaseUnit)}


def _starts_etcd(step: s.Step) -> bool:
    if isinstance(step, s.PutContainerBack):
        return step.start
    return isinstance(step, s.StartOriginal | s.StartRebuilt | s.StartNew | s.Join | s.ReleaseUnit)
