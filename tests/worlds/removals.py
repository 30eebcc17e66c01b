"""The invariant of every command: a member leaves the cluster only if a plan has said so before its question."""

import io
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from fleetrecover.report.terminal import SafeConsole
from tests.worlds.disks import ADD, LEARNER, UPDATE, Disk, member_name
from tests.worlds.world import World

_PLACING = (ADD, LEARNER, UPDATE)

type Screen = Callable[[SafeConsole], None]
"""Prints what stood above a question."""


@contextmanager
def only_named_removals(world: World, screens: Sequence[Screen]) -> Iterator[None]:
    """Raise AssertionError if the block removes a member that `screens` do not name, however the block ends."""
    known = {member for disk in _all_disks(world) for member in disk.roster().removed}
    homes = {(host.disk.member, host.number) for host in world.hosts if host.disk is not None}
    accessible = {host.name for host in world.hosts if host.accessible}
    world.failed_hosts = set()
    try:
        yield
    finally:
        world.failed_hosts |= {name for name in accessible if not world.host(name).accessible}
        disks = [host.disk for host in world.hosts if host.disk is not None]
        removed = {member for disk in disks for member in disk.roster().removed} - known
        # A screen calls a member by the host that has its disk, or by the one that has its peer URL.
        homes |= {(each.value, each.host) for disk in disks for each in disk.changes() if each.kind in _PLACING}
        text = _render(screens) if removed else ""
        for member in removed:
            numbers = {number for each, number in homes if each == member}
            assert _is_named(world, text, member, numbers), f"no plan names the member of host {numbers}: {text}"


def _all_disks(world: World) -> Iterator[Disk]:
    yield from filter(None, [world.snapshot, *(host.disk for host in world.hosts)])
    yield from (disk for host in world.hosts for kept in host.kept.values() for disk in kept.parts.values())


def _render(screens: Sequence[Screen]) -> str:
    out = io.StringIO()
    for screen in screens:
        screen(SafeConsole(file=out, width=1000))
    return out.getvalue()


def _is_named(world: World, text: str, member: int, numbers: set[int]) -> bool:
    hosts = [host for host in world.hosts if host.number in numbers]
    names = "|".join([f"{member:x}", *map(member_name, numbers), *(host.name for host in hosts)])
    listed = rf"\b(remove|replace) (members? )?([\w ]+, )*(member )?({names})\b"
    if re.search(rf"{listed}|start ({names}), or replace|\b({names})(, \w+)* will no longer be", text, re.IGNORECASE):
        return True
    if world.failed_hosts and "If that costs the quorum, all members are rebuilt" in text:
        return True
    has_failed = any(host.name in world.failed_hosts or host.is_broken for host in hosts)
    return has_failed and re.search(r"On failure: +any member that fails is (replaced or )?removed", text) is not None
