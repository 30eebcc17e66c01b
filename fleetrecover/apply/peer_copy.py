"""Send the survivor's data straight to another host."""

from __future__ import annotations

import threading
from collections.abc import Sequence

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.commands import peer_copy
from fleetrecover.commands.seed import Range
from fleetrecover.errors import CommandFailed
from fleetrecover.language import _


def copy_data_host_to_host(driver: Driver, step: s.SeedData, source: str, ranges: Sequence[Range]) -> bool:
    """Transfer these ranges of the data at `source` over the step's route, and return whether they all arrived."""
    assert step.route is not None
    send, errors = peer_copy.send_to_peer(source, ranges, step.route), list[str | None]()
    # A firewall that drops packets keeps the sender waiting for minutes, so only the receiver is awaited.
    sender = threading.Thread(target=lambda: errors.append(driver.try_run_probe(step.source, send)), daemon=True)
    sender.start()
    try:
        driver.run_action(
            step, peer_copy.receive_from_peer(step.paths, "partial", sum(each[2] for each in ranges), step.route)
        )
    except CommandFailed as error:
        sender.join(limits.CLOSE)
        reason = next(filter(None, errors), error.stderr)
        note = _(
            "{node}: cannot copy directly from {source} ({reason}); copying through this machine instead",
            node=step.node,
            source=step.source,
            reason=reason,
        )
        driver.events.note(note)
        return False
    sender.join(limits.CLOSE)
    return True
