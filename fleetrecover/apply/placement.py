"""Put a snapshot's database on a node, by the shortest way that works. Whichever it is, the node verifies the SHA-256."""

import gzip
import shutil
from collections.abc import Callable
from pathlib import Path

from fleetrecover import bounds, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.peer_copy import copy_ranges_host_to_host
from fleetrecover.errors import CommandFailed
from fleetrecover.language import _
from fleetrecover.shell import peer_copy, seed
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.snapshots import receive_snapshot
from fleetrecover.steps.snapshots import RECEIVED, SnapshotPlacement
from fleetrecover.util.signals import scratch_directory


def place_snapshot(
    driver: Driver, step: s.Step, placement: SnapshotPlacement, file: Path, progress: Callable[[str, int, int], None]
) -> None:
    """Unpack the snapshot from its source on the nodes. If that fails, upload the local `file`. Raises CommandFailed."""
    has_gzip = bool(driver.try_run_probe(step.node, seed.probe_gzip()))
    if _try_source(driver, step, placement, has_gzip=has_gzip):
        return
    with scratch_directory() as directory:
        is_compressed = has_gzip and placement.size > bounds.MIB
        sent = _compress(file, directory / "snapshot.gz") if is_compressed else file
        size = sent.stat().st_size
        driver.run_action_with_upload(
            step,
            receive_snapshot(placement.path, placement.size, placement.sha256, is_compressed=is_compressed),
            lambda: sent.open("rb"),
            lambda done: progress(_("to {node}", node=step.node), done, size),
        )


def _try_source(driver: Driver, step: s.Step, placement: SnapshotPlacement, *, has_gzip: bool) -> bool:
    """Return whether the node has got the database from its own file, or from another node's."""
    source = placement.source
    if source is None or (source.packed.is_compressed and not has_gzip):
        return False
    if source.route is None:
        return _try_unpack(driver, step, placement.unpack_action(source.packed))
    if not all(driver.try_run_probe(node, peer_copy.probe_openssl()) for node in (source.node, step.node)):
        return False
    driver.run_action(step, seed.create_staging_dirs(step.paths, RECEIVED, [RECEIVED], need=source.packed.length))
    has_arrived = copy_ranges_host_to_host(
        driver, step, sender=source.node, route=source.route, root="/", ranges=source.ranges, part=RECEIVED
    )
    is_placed = has_arrived and _try_unpack(driver, step, placement.unpack_action(source.as_received(step.paths)))
    driver.run_action(step, seed.remove_temporary_copy(step.paths, RECEIVED))
    return is_placed


def _try_unpack(driver: Driver, step: s.Step, action: Action) -> bool:
    try:
        driver.run_action(step, action)
    except CommandFailed as error:
        if error.exit_code != DIFFERS:
            raise
        # RKE's retention may have deleted the file while the plan was on the screen.
        driver.events.note(
            _("{node}: the snapshot file has changed or is gone; uploading the copy that was checked", node=step.node)
        )
        return False
    return True


def _compress(file: Path, target: Path) -> Path:
    with file.open("rb") as plain, gzip.open(target, "wb", compresslevel=1) as packed:
        shutil.copyfileobj(plain, packed, bounds.MIB)
    return target
