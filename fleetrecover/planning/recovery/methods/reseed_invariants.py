"""The order of steps that makes a reseed safe."""

from collections.abc import Sequence

from fleetrecover.cluster.members import quorum
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.model import Fleet
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import (
    AwaitQuorum,
    BackUpData,
    BootSeed,
    BumpBooted,
    BumpSeed,
    Fence,
    InstallSeed,
    ProveSeed,
    SeedData,
    Stage,
    StartNew,
    StartOriginal,
    Step,
)

STARTS = (StartOriginal, StartNew)
"""The steps that start a member: from its own definition, or from one that was built for it."""


def check_reseed_invariants(fleet: Fleet, stages: Sequence[Stage]) -> None:
    """Check the invariants of a reseed. Raises FleetRecoverError, which means a bug in the planner.

    - All data is staged, and the copy verified, before any of it is adopted.
    - All data is adopted before any member starts; or that of a quorum is, and the others follow once it is available.
    - The isolated container has neither --force-new-cluster nor a network.
    """
    order = [step for part in stages for step in part.steps]
    serves = next((at for at, step in enumerate(order) if isinstance(step, AwaitQuorum)), len(order))
    _check_order_until_quorum(fleet, order[:serves])
    _check_late_member_order(order[:serves], order[serves:])


def _check_order_until_quorum(fleet: Fleet, steps: Sequence[Step]) -> None:
    """Check the steps up to the wait for a leader."""
    begun: set[type[Step]] = set()
    made: set[str] = set()
    seeded = _nodes_with_step_kinds(steps, SeedData)
    for step in steps:
        if isinstance(step, SeedData | BootSeed | BackUpData | Fence) and begun & {*STARTS}:
            raise FleetRecoverError(
                _("invariant broken: {node}'s data would be touched after another was started", node=step.node)
            )
        if isinstance(step, SeedData) and InstallSeed in begun:
            raise FleetRecoverError(
                _("invariant broken: {node}'s data would be staged after another's was installed", node=step.node)
            )
        if isinstance(step, InstallSeed) and seeded and (ProveSeed not in begun or step.node not in seeded):
            raise FleetRecoverError(_("invariant broken: {node} would get data that was not verified", node=step.node))
        if isinstance(step, InstallSeed) and begun & {*STARTS}:
            raise FleetRecoverError(
                _("invariant broken: {node} would get its data after another was started", node=step.node)
            )
        if isinstance(step, ProveSeed) and (step.node not in made or BootSeed not in begun):
            raise FleetRecoverError(
                _("invariant broken: {node}'s data would be verified before it is staged", node=step.node)
            )
        for spec in _isolated_definitions(step):
            runtime_of(fleet, step.node).check_no_force(spec)
            runtime_of(fleet, step.node).check_isolated(spec)
        if isinstance(step, ProveSeed) and step.bump and not begun & {BumpSeed, BumpBooted}:
            raise FleetRecoverError(
                _("invariant broken: {node}'s data would be proven before it is bumped", node=step.node)
            )
        if isinstance(step, BumpSeed):
            begun.discard(BootSeed)  # it removes the booted copy
        begun.add(type(step))
        made |= {step.node} if isinstance(step, SeedData) else set()
    if seeded and not seeded == _nodes_with_step_kinds(steps, InstallSeed) == _nodes_with_step_kinds(steps, *STARTS):
        raise FleetRecoverError(_("invariant broken: some members would start with different data than the rest"))


def _isolated_definitions(step: Step) -> tuple[Definition, ...]:
    if isinstance(step, BumpSeed):
        return step.applied.spec, step.reference.spec
    return (step.spec,) if isinstance(step, BootSeed | BumpBooted) else ()


def _check_late_member_order(before: Sequence[Step], after: Sequence[Step]) -> None:
    """Check that a quorum starts first, and that each remaining member starts only after adopting its data."""
    seeds = [step for step in before if isinstance(step, SeedData)]
    if seeds and len({step.seed.node_id for step in seeds} & seeds[0].voters) < quorum(len(seeds[0].voters)):
        raise FleetRecoverError(_("invariant broken: fewer than a quorum would be started"))
    for name in _nodes_with_step_kinds(after, SeedData, InstallSeed, *STARTS):
        does = [type(step) for step in after if step.node == name]
        if (
            name in _nodes_with_step_kinds(before, *STARTS)
            or does[:-1] != [SeedData, InstallSeed]
            or does[-1] not in STARTS
        ):
            raise FleetRecoverError(
                _("invariant broken: {name} would start later with different data than the rest", name=name)
            )


def _nodes_with_step_kinds(steps: Sequence[Step], *kinds: type[Step]) -> set[str]:
    return {step.node for step in steps if isinstance(step, kinds)}
