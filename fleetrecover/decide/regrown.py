"""PURE: the cluster that a run's reset has made, while the run is not finished: who votes in it, and who is left of it.

Until the survivor's reset copy is in its place, a run's survivor is all there is. After that others become voters, and a
failure can take the quorum away once more: the survivor alone can then not go on. If those who are missing come back,
the run goes on with them. If they are declared dead, what the cluster was since the reset is lost like any other, and is
recovered like any other: by a new run, from the data as it is now, so that what was written since is kept.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from shlex import quote

from fleetrecover.decide.by_hand import on_host
from fleetrecover.decide.in_place import adopted
from fleetrecover.decide.membership import Seat, quorum, seats_of, voting
from fleetrecover.decide.words import OpenRun
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.frozen import frozen


@frozen
class Regrown:
    """How many vote; beside the survivor, those that can be brought in (`at_hand`, by host), and those that are `away`.

    Who was declared dead is in neither.
    """

    voters: int
    at_hand: Mapping[str, Seat]
    away: tuple[Seat, ...]

    @property
    def enough(self) -> bool:
        """Whether the survivor and those at hand are a quorum."""
        return len(self.at_hand) + 1 >= quorum(self.voters)

    @property
    def lost(self) -> bool:
        """Whether there is no quorum, and nobody is left who could be waited for."""
        return not self.enough and not self.away


def _withdrawn(survey: Survey, seat: Seat, run: str) -> bool:
    """Whether an undo of the run has taken this voter's data out again: it is no more, though its host answers."""
    keep = survey.node(seat.host).keep(run) if seat.host is not None else None
    return keep is not None and keep.undone


def regrown(survey: Survey, dead: frozenset[str], run: str, survivor: str) -> Regrown | None:
    """Who votes beside the survivor by its own log, after its reset; None while it is alone, serves, or is not reset.

    `dead` are host names, member names or ids in hex that the operator has declared dead.
    """
    chief = survey.node(survivor)
    if not adopted(chief, run) or chief.healthy or chief.log is None:
        return None
    known = voting(seats_of(survey, chief.log.configuration_at_end))
    if all(seat.id == chief.log.node_id for seat in known):
        return None
    wanted = [
        seat
        for seat in known
        if seat.id != chief.log.node_id and not seat.among(dead) and not _withdrawn(survey, seat, run)
    ]
    keep = chief.keep(run)
    given = keep is not None and keep.pin is not None and keep.pin.method == RESEED
    hosts = {seat.host: seat for seat in wanted if seat.host is not None and survey.node(seat.host).accessible}
    # whoever was given the data, and has it no more, has lost what it may have promised: it can be no voter again
    at_hand = {host: seat for host, seat in hosts.items() if not given or _has_data(survey.node(host), run)}
    return Regrown(len(known), at_hand, tuple(seat for seat in wanted if seat.host not in hosts))


def _has_data(node: NodeFacts, run: str) -> bool:
    return node.has_member or _ready(node, run)


def heirs(survey: Survey, run: str) -> tuple[NodeFacts, ...]:
    """The hosts at hand to which a reseed has given its survivor's data whole: in place, or ready beside it."""
    return tuple(node for node in survey.nodes if node.accessible and (_ready(node, run) or _in_place(node, run)))


def _ready(node: NodeFacts, run: str) -> bool:
    keep = node.keep(run)
    return keep is not None and not keep.closed and keep.work and not node.has_member


def _in_place(node: NodeFacts, run: str) -> bool:
    """Whether what lies in place came from a reseed of that run: nothing else has such a term, and what was there lies aside."""
    keep, log = node.keep(run), node.log
    moved = keep is not None and not keep.closed and (keep.original or keep.no_data) and not keep.copying
    return moved and node.has_member and log is not None and log.hard_state.term >= MARGIN


def replaced(survey: Survey, run: OpenRun) -> bool:
    """Whether another machine, or another disk, stands under the name of a run's survivor: the run has no data there now.

    Its etcd may have begun anew there. What others were given was made of what lay aside by then.
    """
    chief = survey.at_hand(run.survivor)
    if chief is None or chief.data is None:
        return False
    keep = chief.keep(run.run)
    if keep is None:
        return True
    given = [node for node in heirs(survey, run.run) if node is not chief]
    if keep.undone or keep.copying or keep.parted:
        return False
    if keep.original:  # it has lost what was put in its place, and others go on from that
        return keep.proof is not None and not chief.has_member and any(_in_place(node, run.run) for node in given)
    return not chief.has_member or bool(given)


def undone_and_lost(survey: Survey, run: OpenRun) -> bool:
    """Whether an undo has reached a run's survivor, and not all others, and the data that it put back is gone since."""
    chief = survey.at_hand(run.survivor)
    keep = chief.keep(run.run) if chief is not None else None
    return chief is not None and keep is not None and keep.undone and not keep.original and not chief.has_member


def inherited(survey: Survey, dead: frozenset[str], run: OpenRun) -> bool:
    """Whether the survivor of a reseed is gone, and lives on in what it gave to others, in place there.

    The run is over then, and they are judged like any members: they may be a quorum, or one of them the next survivor.
    """
    gone = run.survivor in dead or replaced(survey, run)
    given = heirs(survey, run.run) if run.method == RESEED and gone else ()
    return bool(given) and all(_in_place(node, run.run) for node in given)


def without_survivor(survey: Survey, dead: frozenset[str], run: OpenRun) -> str:
    """What to do where a run has moved data, and its survivor is away: an undo would leave behind what others were given."""
    given, undone = heirs(survey, run.run) if run.method == RESEED else (), undone_and_lost(survey, run)
    gone = undone or replaced(survey, run)
    if undone and not given:
        return f"`fleetrecover undo {run.run}` ends its undo on the others; then `fleetrecover recover`"
    if not given and (gone or any(node.name == run.survivor and not node.accessible for node in survey.nodes)):
        undo = undo_without(run.run, run.survivor)
        return undo if gone else f"bring {run.survivor} back; or, if it is gone for good: {undo}"
    if not given:
        return f"bring {run.survivor} back, or `fleetrecover undo {run.run}` and start again with another survivor"
    names = ", ".join(node.name for node in given)
    if run.survivor not in dead and not gone:
        return (
            f"bring {run.survivor} back; or, if gone for good and switched off, say so: `fleetrecover recover --dead "
            f"{quote(run.survivor)}` goes on from its data, which {names} {'has' if len(given) == 1 else 'have'}, too"
        )
    moves = ", ".join(_put_in_place(survey, node, run.run) for node in given if _ready(node, run.run))
    return f"its data lies ready beside that of {names}: {moves}; then `fleetrecover recover`"


def undo_without(run: str, survivor: str) -> str:
    """What takes a run back whose survivor cannot be asked, and what that costs."""
    return (
        f"`fleetrecover undo {run} --accept-loss unknown` goes back to what the others had, and what {survivor} had "
        "beyond that is lost"
    )


def _put_in_place(survey: Survey, node: NodeFacts, run: str) -> str:
    keep, data = node.keep(run), node.data
    assert keep is not None and data is not None
    work = posixpath.join(keep.path, "work")
    if data.wal:
        return f"on {node.name} move {work}/member to {data.real}, and what is in its `wal` to {data.wal}"
    line = f"mv {quote(work)}/member {quote(data.real)}/member && rmdir {quote(work)}"
    return f"`{on_host(survey.fleet, node.host, line)}`"
