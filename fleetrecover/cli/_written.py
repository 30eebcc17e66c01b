"""The inventory that `recover --from HOST` has just written, and may still correct."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from fleetrecover.cli.context import open_fleet, say
from fleetrecover.language import _

if TYPE_CHECKING:
    from fleetrecover.inventory.draft import Draft
    from fleetrecover.model import Fleet, Transport
    from fleetrecover.survey.reader import ReadCache


@dataclass(frozen=True)
class WrittenInventory:
    """`draft` is what `path` holds, `given` the name of the host of `--from`, and `memory` what was read there."""

    path: Path
    draft: Draft
    given: str
    memory: ReadCache


@contextmanager
def open_fleet_with_cache(written: WrittenInventory | None) -> Iterator[tuple[Fleet, Transport, ReadCache | None]]:
    """Open the fleet, and yield the cache for its first survey too, if there is one."""
    with open_fleet() as (fleet, transport):
        if written is None or not _records_jump_host(written, fleet, transport):
            yield fleet, transport, written.memory if written is not None else None
            return
    with open_fleet() as (fleet, transport):
        yield fleet, transport, None


def _records_jump_host(written: WrittenInventory, fleet: Fleet, transport: Transport) -> bool:
    """Survey the hosts, and make the given one the jump host of those that only a node reaches. Return whether there are any.

    Peer addresses are often private. The survey is kept for the recovery.
    """
    from fleetrecover.inventory.draft import render
    from fleetrecover.survey._second_opinion import as_gateway
    from fleetrecover.survey.collect import begin_survey, take_survey
    from fleetrecover.util.files import write_private

    begin_survey(fleet, transport, written.memory)
    survey = take_survey(fleet, transport, memory=written.memory)
    hidden = [each.host for each in survey.sightings if each.ssh == "open"]
    if not hidden:
        written.memory.begun = lambda: survey
        return False
    gateway, draft = as_gateway(fleet, fleet.host(written.given)), written.draft
    rows = tuple(replace(row, gateway=gateway) if row.name in hidden else row for row in draft.rows)
    note = _(
        "{hosts}: reachable only from a node, so {node} is the jump host", hosts=", ".join(hidden), node=written.given
    )
    write_private(written.path, render(replace(draft, rows=rows, notes=(*draft.notes, note)), written.path))
    say(_("{note} in {inventory}.", note=note, inventory=written.path))
    return True
