"""Send data straight from one host to another."""

import threading
from collections.abc import Sequence

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.errors import CommandFailed
from fleetrecover.language import _
from fleetrecover.shell import peer_copy
from fleetrecover.shell.seed import Range


def copy_data_host_to_host(driver: Driver, step: s.SeedData, source: str, ranges: Sequence[Range]) -> bool:
    """Transfer these ranges of the data at `source` over the step's route, and return whether they all arrived."""
    assert step.route is not None
    return copy_ranges_host_to_host(
        driver, step, sender=step.source, route=step.route, root=source, ranges=ranges, part="partial"
    )


def copy_ranges_host_to_host(
    driver: Driver,
    step: s.Step,
    *,
    sender: str,
    route: peer_copy.PeerRoute,
    root: str,
    ranges: Sequence[Range],
    part: str,
) -> bool:
    """Transfer ranges of the sender's files below `root` into `part` on the step's node. Return whether they all arrived."""
    send, errors = peer_copy.send_to_peer(root, ranges, route), list[str | None]()
    # A firewall that drops packets keeps the sender waiting for minutes, so only the receiver is awaited.
    sending = threading.Thread(target=lambda: errors.append(driver.try_run_probe(sender, send)), daemon=True)
    sending.start()
    try:
        driver.run_action(step, peer_copy.receive_from_peer(step.paths, part, sum(each[2] for each in ranges), route))
    except CommandFailed as error:
        sending.join(limits.CLOSE)
        reason = next(filter(None, errors), error.stderr)
        note = _(
            "{node}: cannot copy directly from {source} ({reason}); copying through this machine instead",
            node=step.node,
            source=sender,
            reason=reason,
        )
        driver.events.note(note)
        return False
    sending.join(limits.CLOSE)
    return True
