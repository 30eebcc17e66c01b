"""The released planner classes. They keep their constructor arguments; planning is done by functions of a `PlanContext`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from fleetrecover._compat import old_arguments
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.facts import Survey, WorkDir
from fleetrecover.model import Fleet
from fleetrecover.planning import guards
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Method, Plan
from fleetrecover.planning.planner import build_plan
from fleetrecover.planning.restore_inputs import RestoreInputs, RestoreJob, RestorePlan
from fleetrecover.planning.restore_stages import build_restore_plan


@dataclass(kw_only=True)
class Site:
    """A survey and a run."""

    survey: Survey
    run: str
    started: str
    tool: str
    notes: list[str] = field(default_factory=list)
    settled: set[str] = field(default_factory=set)
    left_out: dict[str, str] = field(default_factory=dict)


@dataclass(kw_only=True)
class Recovering(Site):
    """The inputs of a recovery."""

    diagnosis: Diagnosis
    wish: RecoverOptions
    work: WorkDir | None = None
    names_only: bool = False
    method: Method | None = None


class Room(Recovering):
    """Replaced by `planning.space`."""


class Joining(Room):
    """Replaced by `planning.join`."""


class Resetting(Joining):
    """Replaced by `planning.methods.reset`."""


class Repairing(Joining):
    """Replaced by `planning.repair`."""


class Maker(Resetting, Repairing):
    """Replaced by `planning.planner`."""

    def plan(self) -> Plan:
        """Return the plan of the recovery."""
        ctx = PlanContext.of(
            self.survey,
            self.diagnosis,
            self.wish,
            run=self.run,
            started=self.started,
            tool=self.tool,
            work_dir=self.work,
        )
        ctx.notes, ctx.handed_over, ctx.left_out = self.notes, self.settled, self.left_out
        return build_plan(ctx, self.diagnosis)


@old_arguments("check_plan")
def check_plan(fleet: Fleet, plan: Plan) -> None:
    """Check the invariants of a plan."""
    guards.check_plan(fleet, plan)


@dataclass
class ReseedStages:
    """Replaced by `planning.methods.reseed`."""

    maker: Maker
    survivor: str


@dataclass(kw_only=True)
class RestoredMembers(Site):
    """The inputs of a restore."""

    situation: RestoreInputs
    token: str
    note: Mapping[str, Any] | None


class RestoreMaker(RestoredMembers):
    """Replaced by `planning.restore_stages`."""

    def plan(self, *, resumed: bool) -> RestorePlan:
        """Return the plan of the restore."""
        ctx = PlanContext(survey=self.survey, run=self.run, started=self.started, tool=self.tool)
        ctx.options, ctx.members = RecoverOptions(dead=self.situation.dead), self.situation.seats
        ctx.notes, ctx.left_out = self.notes, self.left_out
        return build_restore_plan(ctx, RestoreJob(self.situation, self.token, self.note), resumed=resumed)
