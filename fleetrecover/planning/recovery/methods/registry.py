"""The methods that recover a cluster without quorum.

To add one, write a module with the three functions of `RecoveryMethod` and add a row to `REGISTRY`. `--method` then
accepts its name. Change `selection` only if it should also be chosen automatically.
"""

from collections.abc import Mapping, Sequence
from typing import Protocol

from fleetrecover.cluster.options import AUTO
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, RESET
from fleetrecover.model import Fleet
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.methods import reseed, reset
from fleetrecover.steps import Stage


class RecoveryMethod(Protocol):
    """A module that plans a recovery from `ctx.survivor`."""

    def refusals(self, ctx: PlanContext) -> Sequence[Refused]:
        """Return why the method cannot be used. The planner raises the first."""

    def stages(self, ctx: PlanContext) -> tuple[list[Stage | None], list[str]]:
        """Return the stages that remain, and the hosts that join as new members."""

    def check(self, plan: Plan, fleet: Fleet) -> None:
        """Raise FleetRecoverError if the finished plan breaks an invariant of the method."""


REGISTRY: Mapping[str, RecoveryMethod] = {
    RESEED: reseed,
    RESET: reset,
}
"""By the name that is stored in run manifests."""

METHODS = (AUTO, *REGISTRY)
"""The values of --method."""
