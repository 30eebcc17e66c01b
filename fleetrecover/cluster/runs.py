"""PURE: whether what lies in a node's data directory is what a run has made, or still the evidence."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.members import ClusterMember, quorum, seats_of, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_ids import LAST, match_run
from fleetrecover.errors import Undetermined
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET, RESTORE, NodeFacts, RunDir, RunManifest, Survey, settle


def adopted(node: NodeFacts, run: str) -> bool:
    """Whether the copy that the run has reset and proven is in the survivor's place already.

    The copy is there only while the original lies kept: when undo has put that back, what is in place is the original,
    with the dead in it, though a version before this one left the proof beside it. And it is the member of which the
    proof is.
    """
    keep = node.keep(run)
    if keep is None or keep.proof is None or not keep.original or not node.has_member:
        return False
    log = node.log
    return not keep.copying and (
        log is None or (log.node_id, log.cluster_id) == (keep.proof.member_id, keep.proof.cluster_id)
    )


def evidence_moved(node: NodeFacts, keep: RunDir) -> bool:
    """Whether an open run's original/ is the evidence, and not what lies in place.

    On the survivor it is until the proven copy has been adopted, whatever somebody else may have put in place meanwhile;
    on a joiner until it has new data. A restore has chosen a snapshot and no survivor: all its hosts are as joiners.
    """
    if keep.pin is None or not keep.original or keep.closed:
        return False
    in_place = node.has_member
    if keep.pin.chose(node.name) and keep.pin.kind != RESTORE:
        return not (in_place and keep.proof and not keep.copying)
    return not in_place


def moved_by(node: NodeFacts) -> RunDir | None:
    """What the open run keeps that has moved a node's evidence, the youngest if several have; None where it lies in place."""
    return max((keep for keep in node.keeps if evidence_moved(node, keep)), key=lambda keep: keep.run, default=None)


def can_undo(survey: Survey, run: str) -> bool:
    """Whether a hint may offer `undo` for an open run: it is refused for a repair while the cluster has a quorum."""
    kept = [(keep, keep.pin) for node in survey.nodes if (keep := node.keep(run)) is not None and keep.pin]
    repairs = any(pin.kind not in (RESET, RESTORE) and not pin.names_only for _, pin in kept)
    resets = any(pin.kind == RESET and keep.moved for keep, pin in kept)
    return not survey.healthy or not repairs or resets


# The run that has begun and is not closed: which one it is, and which ones are over though a node does not show it.


def find_open_run(survey: Survey) -> ActiveRun | None:
    """The run that has begun and is not closed; the youngest of those that moved data, else the youngest.

    A run that is finished on any node is finished: the others were away when it ended. One that was only taken back on
    some nodes is open on the others, unless the cluster serves without it. The cluster's name in the inventory of the
    bastion that began it may be another: it is the same run all the same.
    """
    closed = _over(survey)
    found: dict[str, list[tuple[str, RunDir]]] = {}
    for node in survey.nodes:
        for keep in node.open_keeps():
            if keep.undoing or keep.run not in closed:
                found.setdefault(keep.run, []).append((node.name, keep))
    runs = [_open_run(run, keeps) for run, keeps in found.items()]
    return max(runs, key=lambda run: (run.pinned, run.run), default=None)


def _over(survey: Survey) -> set[str]:
    """The runs that are closed, though a node that was away then may not show it: finished, or undone where etcd serves."""
    return {keep.run for node in survey.nodes for keep in node.keeps if keep.finished or (keep.undone and node.healthy)}


def close_stale(survey: Survey, wish: RecoverOptions) -> Survey:
    """The survey in which runs that nothing is to be done for any more are finished, and what they made is the node's own.

    Such are: a run that another node has marked as finished, when it was killed in between; one whose reset is done,
    but whose cluster has lost its quorum again, with every missing voter declared dead (`regrown`); and a reseed whose
    survivor is dead, and all that it had in place on others (`inherited`). The next run closes them on the nodes.
    """
    over = _over(survey)
    run, wish = find_open_run(survey), resolved(survey, wish)
    if run is not None and run.pinned and run.kind == Remedy.RESET:
        chief = survey.at_hand(run.survivor)
        grown = regrown(survey, wish.dead, run.run, run.survivor) if chief is not None else None
        left = (grown is not None and grown.lost) or inherited(survey, wish.dead, run)
        if left and not survey.healthy:  # where a quorum serves, it is finished
            over.add(run.run)
        # a run that resets takes the place of those that only repaired: a node that was away then shows it when it is back
        over |= {pin.run for pin in _open_pins(survey) if pin.kind == Remedy.REPAIR and pin.run < run.run}
    return replace(survey, nodes=tuple(_closed(node, over) for node in survey.nodes))


def _open_pins(survey: Survey) -> Iterator[RunManifest]:
    return (keep.pin for node in survey.nodes for keep in node.open_keeps() if keep.pin is not None)


def superseded(survey: Survey, run: str) -> Survey:
    """The survey in which that run is over: another one takes its place."""
    return replace(survey, nodes=tuple(_closed(node, {run}) for node in survey.nodes))


def _closed(node: NodeFacts, over: Collection[str]) -> NodeFacts:
    if not any(keep.run in over for keep in node.open_keeps()):
        return node
    stale = {keep.run for keep in node.open_keeps() if keep.run in over and not keep.undoing}
    keeps = tuple(replace(keep, finished=True, stale=True) if keep.run in stale else keep for keep in node.keeps)
    return replace(node, keeps=keeps, containers=settle(node.containers, keeps))


def _open_run(run: str, keeps: list[tuple[str, RunDir]]) -> ActiveRun:
    moved = [(name, k) for name, k in keeps if k.moved]
    pins = [keep.pin for _, keep in moved or keeps if keep.pin]
    # a run that began to start members, and then had to reset one, is of the kind that it has become
    newest = max(pins, key=lambda pin: (pin.kind == Remedy.RESET, pin.started))
    return ActiveRun(
        run=run,
        survivor=newest.survivor,
        kind=newest.kind,
        pinned=bool(moved),
        nodes=tuple(name for name, _ in keeps),
        started=newest.started,
        dead=newest.dead,
        cluster=newest.cluster,
        method=newest.method,
    )


# The cluster that a run's reset has made, while the run is not finished: who votes in it, and who is left of it.
#
# Until the survivor's reset copy is in its place, a run's survivor is all there is. After that others become voters, and a
# failure can take the quorum away once more: the survivor alone can then not go on. If those who are missing come back,
# the run goes on with them. If they are declared dead, what the cluster was since the reset is lost like any other, and is
# recovered like any other: by a new run, from the data as it is now, so that what was written since is kept.


@dataclass(frozen=True)
class PostResetMembership:
    """How many vote; beside the survivor, those that can be brought in (`at_hand`, by host), and those that are `away`.

    Who was declared dead is in neither.
    """

    voters: int
    at_hand: Mapping[str, ClusterMember]
    away: tuple[ClusterMember, ...]

    @property
    def enough(self) -> bool:
        """Whether the survivor and those at hand are a quorum."""
        return len(self.at_hand) + 1 >= quorum(self.voters)

    @property
    def lost(self) -> bool:
        """Whether there is no quorum, and nobody is left who could be waited for."""
        return not self.enough and not self.away


def _withdrawn(survey: Survey, seat: ClusterMember, run: str) -> bool:
    """Whether an undo of the run has taken this voter's data out again: it is no more, though its host answers."""
    keep = survey.node(seat.host).keep(run) if seat.host is not None else None
    return keep is not None and keep.undone


def regrown(survey: Survey, dead: frozenset[str], run: str, survivor: str) -> PostResetMembership | None:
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
    return PostResetMembership(len(known), at_hand, tuple(seat for seat in wanted if seat.host not in hosts))


def _has_data(node: NodeFacts, run: str) -> bool:
    return node.has_member or ready(node, run)


def heirs(survey: Survey, run: str) -> tuple[NodeFacts, ...]:
    """The hosts at hand to which a reseed has given its survivor's data whole: in place, or ready beside it."""
    return tuple(node for node in survey.nodes if node.accessible and (ready(node, run) or _in_place(node, run)))


def ready(node: NodeFacts, run: str) -> bool:
    keep = node.keep(run)
    return keep is not None and not keep.closed and keep.work and not node.has_member


def _in_place(node: NodeFacts, run: str) -> bool:
    """Whether what lies in place came from a reseed of that run: nothing else has such a term, and what was there lies aside."""
    keep, log = node.keep(run), node.log
    moved = keep is not None and not keep.closed and (keep.original or keep.no_data) and not keep.copying
    return moved and node.has_member and log is not None and log.hard_state.term >= MARGIN


def replaced(survey: Survey, run: ActiveRun) -> bool:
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


def undone_and_lost(survey: Survey, run: ActiveRun) -> bool:
    """Whether an undo has reached a run's survivor, and not all others, and the data that it put back is gone since."""
    chief = survey.at_hand(run.survivor)
    keep = chief.keep(run.run) if chief is not None else None
    return chief is not None and keep is not None and keep.undone and not keep.original and not chief.has_member


def inherited(survey: Survey, dead: frozenset[str], run: ActiveRun) -> bool:
    """Whether the survivor of a reseed is gone, and lives on in what it gave to others, in place there.

    The run is over then, and they are judged like any members: they may be a quorum, or one of them the next survivor.
    """
    gone = run.survivor in dead or replaced(survey, run)
    given = heirs(survey, run.run) if run.method == RESEED and gone else ()
    return bool(given) and all(_in_place(node, run.run) for node in given)


def lies_aside(node: NodeFacts) -> bool:
    """Whether what is known of a node's data is what an open run keeps: its etcd runs on something else, if it runs."""
    return moved_by(node) is not None


def goes_on_with(node: NodeFacts) -> RunDir | None:
    """What a run keeps that is not over there, and has the node's data, or goes on from it: moved away, it would come again."""
    in_place = node.has_member
    return next(
        (
            keep
            for keep in node.keeps
            if keep.pin is not None
            and (keep.stale or not keep.closed)
            and ((keep.original and not in_place) or (moved(keep) and keep.pin.survivor == node.name))
        ),
        None,
    )


def moved(keep: RunDir) -> bool:
    """Whether a run that resets has moved data on a node: its survivor is settled then."""
    resets = keep.pin is not None and keep.pin.kind == Remedy.RESET
    return resets and keep.moved


def moves(node: NodeFacts, keep: RunDir) -> bool:
    """Whether data is still to be moved on the node."""
    has_member = node.has_member
    return keep.original or keep.parted or (keep.no_data and has_member)


def find_run(survey: Survey, wanted: str) -> str:
    """The run that is meant: its id, or enough of its beginning or end; LAST: the youngest that is not undone.

    Raises InputError, and Undetermined where no node could be looked at.
    """
    if not any(node.reachable for node in survey.nodes):
        told = "; ".join(node.problem.message for node in survey.nodes if node.problem)
        raise Undetermined(
            f"no node can be reached: {told}; nothing was changed", hint="`fleetrecover diagnose` says more"
        )
    keeps = [keep for node in survey.nodes for keep in node.keeps]
    runs = {keep.run for keep in keeps}
    if wanted == LAST:
        runs = {keep.run for keep in keeps if keep.pin} - {keep.run for keep in keeps if keep.undone}
    return match_run(wanted, runs, where=NODES)


def closed_runs(survey: Survey) -> tuple[str, ...]:
    """The runs that are finished or undone, oldest first."""
    keeps = [keep for node in survey.nodes for keep in node.keeps]
    return tuple(sorted({keep.run for keep in keeps if keep.pin and keep.closed}))


NODES = "on any node that can be reached"


def kind_of(keeps: Iterable[RunDir]) -> str:
    """What a run is: a restore, or a reset, if it has become one on any node; else it started members, or exchanged them.

    One that was to reset, and had moved nothing yet when a quorum was there again, has repaired.
    """
    there = [(keep.pin.kind, keep) for keep in keeps if keep.pin]
    kinds = {kind for kind, _ in there}
    if Remedy.REPAIR in kinds and not any(kind == Remedy.RESET and _has_reset(keep) for kind, keep in there):
        kinds -= {Remedy.RESET.value}
    return next((kind for kind in (RESTORE, Remedy.RESET.value) if kind in kinds), next(iter(sorted(kinds)), ""))


def _has_reset(keep: RunDir) -> bool:
    return keep.moved or keep.undone or keep.undoing or bool(keep.withdrawn or keep.discarded or keep.reset_at)


def only_names(survey: Survey, run: str) -> bool:
    """Whether the run gave containers their names back and did nothing else, by what every node has of it."""
    pins = [keep.pin for node in survey.nodes if (keep := node.keep(run)) is not None and keep.pin]
    return bool(pins) and all(pin.names_only for pin in pins)


@dataclass(frozen=True)
class ActiveRun:
    """A run that has begun and is not closed. `pinned` once data was moved: the survivor never changes after that."""

    run: str
    survivor: str
    kind: str
    pinned: bool
    nodes: tuple[str, ...]
    started: str
    dead: tuple[str, ...]
    cluster: str = ""
    method: str = RESET
