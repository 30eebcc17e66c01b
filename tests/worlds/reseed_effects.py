"""The effects of reseed steps on mock hosts: stage each host's data from the survivor's, boot a copy, install the data."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from fleetrecover import steps as s
from fleetrecover.errors import CommandFailed
from fleetrecover.etcd.seed import Seed
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Proof, Role
from tests.worlds.disks import EMPTY, FORCED, REMOVE, Disk, Entry
from tests.worlds.hosts import Host
from tests.worlds.world import World

if TYPE_CHECKING:
    from tests.worlds.step_effects import Effect


def seeded(legacy: Disk, seed: Seed) -> Disk:
    """The survivor's disk as that member's: the others removed at its end, in a new term, all of it decided, no vote given."""
    entries = (*legacy.entries, *(Entry(seed.term, REMOVE, member, FORCED) for member in seed.removed))
    entries += (Entry(seed.term, EMPTY),) * max(0, seed.padding - 1)  # `Disk.bumped` adds the last one
    return replace(legacy, member=seed.node_id, entries=entries, term=seed.term, vote=0, commit=len(entries))


def legacy_of(world: World, source: str, run: str, part: str) -> Disk:
    """What was moved aside on the survivor's host, which everybody gets."""
    host = world.host(source)
    found = host.kept[run].parts.get(part) if run in host.kept else None
    if not host.accessible or found is None:
        raise CommandFailed(source, "its kept data cannot be read", exit_code=1)
    return found


def make(world: World, host: Host, step: s.SeedData) -> Iterator[Effect]:
    """Make a host's new data beside what it has."""
    from tests.worlds.step_effects import kept

    run = step.paths.run

    def begin() -> None:
        legacy = legacy_of(world, step.source, step.kept.run, step.part)
        if legacy.last != (step.end.term, step.end.index):
            raise CommandFailed(step.source, f"its log ends at {legacy.last}", exit_code=0)
        made = seeded(legacy, step.seed)
        if made.roster().voters != step.voters:
            raise CommandFailed(host.name, f"by its log {sorted(made.roster().voters)} vote", exit_code=0)
        parts = kept(host, run).parts
        for name in ("partial", "work", *(() if host.name == step.source else ("booted",))):
            parts.pop(name, None)
        parts["partial"] = made

    yield begin
    yield partial(_rename, host, run, "partial", "work")


def _rename(host: Host, run: str, old: str, new: str) -> None:
    parts = host.kept[run].parts
    parts[new] = parts.pop(old)


def boot(world: World, host: Host, step: s.BootSeed) -> Iterator[Effect]:
    """Boot a copy, alone by its log; where nobody else gets its data, that itself."""
    from tests.worlds.step_effects import _container_like, _drop_ours

    run = step.paths.run
    name = f"quarantine-{run}"

    def start() -> None:
        parts = host.kept[run].parts
        disk = (
            parts.pop("work")
            if step.itself
            else seeded(legacy_of(world, host.name, step.kept.run, step.part), step.seed)
        )
        if disk.member != step.seed.node_id or disk.roster().voters != {disk.member}:
            raise CommandFailed(host.name, f"member {disk.member:x} is not alone", exit_code=0)
        entries = (*disk.entries, Entry(disk.term + 1, EMPTY))
        size = len(entries)
        parts["booted"] = replace(
            disk, entries=entries, term=disk.term + 1, vote=disk.member, commit=size, applied=size
        )
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.ISOLATED.value}
        host.containers.append(replace(_container_like(world, host, name, step.container, labels), network="none"))

    yield partial(_drop_ours, world, host, run, Role.ISOLATED)
    yield start


def bump_booted(host: Host, run: str, bump: int) -> None:
    """Raise the revision of what was booted."""
    parts = host.kept[run].parts
    parts["booted"] = parts["booted"].bumped(bump)


def bump_seed(world: World, host: Host, step: s.BumpSeed) -> Iterator[Effect]:
    """Stage the source with its log applied and its revision raised."""
    from tests.worlds.step_effects import _drop_ours

    run = step.paths.run

    def copy() -> None:
        parts = host.kept[run].parts
        parts.pop("bumped", None)
        parts["booted"] = seeded(legacy_of(world, host.name, step.kept.run, step.part), step.seed)
        if parts["booted"].roster().voters == {step.seed.node_id}:
            raise CommandFailed(host.name, "the copy has quorum", exit_code=0)

    yield partial(_drop_ours, world, host, run, Role.ISOLATED)
    yield copy
    yield partial(bump_booted, host, run, step.bump)
    yield partial(_rename, host, run, "booted", "bumped")


def prove(world: World, host: Host, step: s.ProveSeed) -> Iterator[Effect]:
    """Ask it, and end it."""
    from tests.worlds.step_effects import _drop_ours

    run = step.paths.run

    def tell() -> None:
        disk = host.kept[run].parts["booted"]
        if disk.member != step.member_id:
            raise CommandFailed(host.name, f"it is member {disk.member:x}", exit_code=0)
        if disk.revision < step.min_revision + step.bump:
            raise CommandFailed(host.name, f"revision {disk.revision}", exit_code=0)
        told = Proof(
            disk.revision - step.bump, hash(disk.writes) & 0xFFFFFFFF, -1, disk.member, disk.cluster, world.version
        )
        host.kept[run].proof = replace(
            told, term=step.term, index=step.index, ended=step.ended, last=step.last, bump=step.bump
        )

    def end() -> None:
        parts = host.kept[run].parts
        booted = parts.pop("booted", None)
        if step.itself and booted is not None:
            parts["work"] = booted

    yield partial(host.change, f"quarantine-{run}", state="exited")
    yield tell
    yield partial(_drop_ours, world, host, run, Role.ISOLATED)
    yield end


def adopt(host: Host, step: s.InstallSeed) -> None:
    """Put the new data in place, if it is the member's."""
    parts = host.kept[step.paths.run].parts
    made = parts.get("work")
    if host.disk is not None:
        if made is not None:
            raise CommandFailed(host.name, "adopt: the place is occupied", exit_code=1)
        return
    if made is None or (made.member, made.cluster) != (step.member_id, step.cluster_id):
        raise CommandFailed(host.name, "adopt: what lies ready is not its data", exit_code=0)
    host.kept[step.paths.run].no_data |= "original" not in parts
    host.disk = parts.pop("work")
