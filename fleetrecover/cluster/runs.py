"""A run as all nodes show it: its kind, its state, and which run is still open."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property
from typing import cast

from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.members import ClusterMember, quorum, seats_of, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_ids import LAST, match_run
from fleetrecover.errors import Undetermined
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET, RESTORE, NodeFacts, RunDir, RunManifest, Survey, settle


def adopted(node: NodeFacts, run: str) -> bool:
    """Return whether the survivor's data directory holds the copy that the run has reset and verified."""
    run_dir = node.keep(run)
    # The proof alone is not enough: an undo by an older release restores the original, with its dead members, and
    # leaves the proof behind.
    if run_dir is None or run_dir.proof is None or not run_dir.original or not node.has_member:
        return False
    log = node.log
    return not run_dir.copying and (
        log is None or (log.node_id, log.cluster_id) == (run_dir.proof.member_id, run_dir.proof.cluster_id)
    )


def backup_is_evidence(node: NodeFacts, keep: RunDir) -> bool:
    """Return whether a node's evidence is the open run's `original/` backup instead of its data directory.

    On the survivor that holds until the verified copy is in place, whatever else was put there meanwhile. On any other
    node it holds until the node has new data. A restore has no survivor.
    """
    if keep.pin is None or not keep.original or keep.closed:
        return False
    in_place = node.has_member
    if keep.pin.chose(node.name) and keep.pin.kind != RESTORE:
        return not (in_place and keep.proof and not keep.copying)
    return not in_place


def moved_by(node: NodeFacts) -> RunDir | None:
    """Return the directory of the latest open run whose backup is the node's evidence; None if the data is in place."""
    return max(
        (run_dir for run_dir in node.keeps if backup_is_evidence(node, run_dir)),
        key=lambda run_dir: run_dir.run,
        default=None,
    )


class RunState(Enum):
    """The state of a run across all nodes."""

    OPEN = auto()  # started, and has moved no data yet
    PINNED = auto()  # has moved data, so its survivor can no longer change
    FINISHED = auto()
    UNDOING = auto()  # an undo has started on some node and has not ended there
    UNDONE = auto()
    UNKNOWN = auto()  # no node has a manifest or a marker, as after an interrupted trial


@dataclass(frozen=True)
class Run:
    """One run as all nodes show it. `dirs` has its directory on each node that has one, in inventory order.

    The nodes may disagree, because a node can be unreachable during any step. The properties say how that is resolved.
    """

    id: str
    dirs: tuple[tuple[NodeFacts, RunDir], ...] = ()

    def dir_on(self, name: str) -> RunDir | None:
        """Return the run's directory on a host, if it has one."""
        return next((run_dir for node, run_dir in self.dirs if node.name == name), None)

    @property
    def manifests(self) -> tuple[RunManifest, ...]:
        """The manifests that could be read, in inventory order."""
        return tuple(run_dir.pin for _, run_dir in self.dirs if run_dir.pin)

    @property
    def kind(self) -> str:
        """What the run has become: see `kind_of`."""
        return kind_of(run_dir for _, run_dir in self.dirs)

    @property
    def survivor(self) -> str:
        """The host whose data the run recovers from; empty for a restore, or if no manifest could be read."""
        return _latest_manifest(self.dirs).survivor if self.manifests else ""

    @property
    def method(self) -> str:
        """RESET or RESEED; empty if no manifest could be read."""
        return _latest_manifest(self.dirs).method if self.manifests else ""

    @property
    def state(self) -> RunState:
        """The run's state. An undo in progress on one node overrides what the others show."""
        if self.undoing_on:
            return RunState.UNDOING
        if (active := self.active) is not None:
            return RunState.PINNED if active.pinned else RunState.OPEN
        if self.undone_anywhere:
            return RunState.UNDONE
        return RunState.FINISHED if self.closed_anywhere else RunState.UNKNOWN

    @property
    def is_over(self) -> bool:
        """Whether the run is closed, even if a node that was unreachable at the time does not show it."""
        # One finished node is enough. An undo counts only on a node with a quorum: otherwise the others still need it.
        return any(run_dir.finished or (run_dir.undone and node.healthy) for node, run_dir in self.dirs)

    @property
    def closed_anywhere(self) -> bool:
        """Whether any node marks the run as finished or undone."""
        return any(run_dir.closed for _, run_dir in self.dirs)

    @property
    def undone_anywhere(self) -> bool:
        """Whether an undo has completed on any node."""
        return any(run_dir.undone for _, run_dir in self.dirs)

    @property
    def undoing_on(self) -> tuple[str, ...]:
        """The hosts on which an undo has started and not ended."""
        return tuple(node.name for node, run_dir in self.dirs if run_dir.undoing)

    @property
    def is_stale(self) -> bool:
        """Whether no node marks the run as finished, and `close_stale` has closed it on all of them."""
        return bool(self.manifests) and all(run_dir.stale for _, run_dir in self.dirs)

    @property
    def is_trial(self) -> bool:
        """Whether the directory belongs to `diagnose --trial`."""
        return self.id.startswith("trial-")

    @property
    def planned_reset(self) -> bool:
        """Whether the run has reset a cluster or was going to. Unlike `kind`, this stays true if it ended as a repair."""
        return any(manifest.kind == RESET for manifest in self.manifests)

    @property
    def names_only(self) -> bool:
        """Whether all manifests say that the run only gave containers their names back."""
        return bool(self.manifests) and all(manifest.names_only for manifest in self.manifests)

    @property
    def backups(self) -> tuple[tuple[NodeFacts, RunDir], ...]:
        """The directories that `clean` can remove: closed and on a reachable node. There are none during an undo."""
        if any(run_dir.undoing and not run_dir.undone for _, run_dir in self.dirs):
            return ()
        return tuple(
            (node, run_dir) for node, run_dir in self.dirs if node.reachable and run_dir.pin and run_dir.closed
        )

    @cached_property
    def active(self) -> ActiveRun | None:
        """What is needed to resume the run, from the nodes on which it is still open; None if there are none."""
        over = self.is_over
        still_open = [(node, d) for node, d in self.dirs if d.pin and not d.closed and (d.undoing or not over)]
        if not still_open:
            return None
        manifest = _latest_manifest(still_open)
        return ActiveRun(
            run=self.id,
            survivor=manifest.survivor,
            kind=manifest.kind,
            pinned=any(run_dir.moved for _, run_dir in still_open),
            nodes=tuple(node.name for node, _ in still_open),
            started=manifest.started,
            dead=manifest.dead,
            cluster=manifest.cluster,
            method=manifest.method,
        )


def _latest_manifest(dirs: Sequence[tuple[NodeFacts, RunDir]]) -> RunManifest:
    # Nodes on which data was moved take precedence: the survivor must not change after that.
    manifests = [d.pin for _, d in dirs if d.pin and d.moved] or [d.pin for _, d in dirs if d.pin]
    # A run that began by starting members and then had to reset one is a reset.
    return max(manifests, key=lambda manifest: (manifest.kind == Remedy.RESET, manifest.started))


def runs_of(survey: Survey) -> tuple[Run, ...]:
    """Return every run that has a directory on some node, oldest first. The result is cached on the survey."""
    if "runs" not in survey.answers:
        dirs: dict[str, list[tuple[NodeFacts, RunDir]]] = {}
        for node in survey.nodes:
            for run_dir in node.keeps:
                dirs.setdefault(run_dir.run, []).append((node, run_dir))
        survey.answers["runs"] = tuple(Run(run_id, tuple(dirs[run_id])) for run_id in sorted(dirs))
    return cast("tuple[Run, ...]", survey.answers["runs"])


def run_of(survey: Survey, run_id: str) -> Run:
    """Return the run with that id. It has no directories if no node knows it."""
    return next((run for run in runs_of(survey) if run.id == run_id), Run(run_id))


def last_recovery(survey: Survey) -> RunDir | None:
    """Return a directory of the latest reset or restore that finished and was not undone; the one with the proof, if any."""
    for run in reversed(runs_of(survey)):
        finished = [d for _, d in run.dirs if d.pin and d.pin.kind != Remedy.REPAIR and d.finished and not d.undone]
        if finished:
            return max(finished, key=lambda run_dir: run_dir.proof is not None)
    return None


def later_runs(survey: Survey, run_id: str, hosts: Collection[str]) -> tuple[str, ...]:
    """Return the later runs that are not undone on one of the hosts, oldest first. They must be undone before this one."""
    return tuple(
        run.id
        for run in runs_of(survey)
        if run.id > run_id and any(node.name in hosts and not run_dir.undone for node, run_dir in run.dirs)
    )


def can_undo(survey: Survey, run: str) -> bool:
    """Return whether advice may offer `undo` for an open run. Undoing a repair is refused while the cluster has a quorum."""
    found = run_of(survey, run)
    repairs = any(manifest.kind not in (RESET, RESTORE) and not manifest.names_only for manifest in found.manifests)
    resets = any(moved(run_dir) for _, run_dir in found.dirs)
    return not survey.healthy or not repairs or resets


def find_open_run(survey: Survey) -> ActiveRun | None:
    """Return the run to resume: the latest open one that has moved data, else the latest open one.

    The cluster name is ignored, because the run may have been started from a bastion whose inventory uses another.
    """
    active = [run.active for run in runs_of(survey) if run.active is not None]
    return max(active, key=lambda run: (run.pinned, run.run), default=None)


def close_stale(survey: Survey, wish: RecoverOptions) -> Survey:
    """Return the survey with the runs that need no further work marked as finished. The next run closes them on the
    nodes.

    - a run that was killed after marking only some nodes as finished;
    - a completed reset whose cluster has lost its quorum again, with every missing voter declared dead;
    - a reseed whose survivor is gone, and whose data is in place on other nodes.
    """
    over = {run.id for run in runs_of(survey) if run.is_over}
    run, wish = find_open_run(survey), resolved(survey, wish)
    if run is not None and run.pinned and run.kind == Remedy.RESET:
        survivor = survey.at_hand(run.survivor)
        membership = regrown(survey, wish.dead, run.run, run.survivor) if survivor is not None else None
        left = (membership is not None and membership.lost) or seeds_outlive_survivor(survey, wish.dead, run)
        if left and not survey.healthy:  # with a quorum, the run is finished normally
            over.add(run.run)
        # A reset supersedes earlier repairs, which a node that was unreachable still shows as open.
        over |= {
            manifest.run
            for manifest in _open_manifests(survey)
            if manifest.kind == Remedy.REPAIR and manifest.run < run.run
        }
    return replace(survey, nodes=tuple(_mark_finished(node, over) for node in survey.nodes))


def _open_manifests(survey: Survey) -> Iterator[RunManifest]:
    return (run_dir.pin for node in survey.nodes for run_dir in node.open_keeps() if run_dir.pin is not None)


def superseded(survey: Survey, run: str) -> Survey:
    """Return the survey with a run marked as finished, because another run replaces it."""
    return replace(survey, nodes=tuple(_mark_finished(node, {run}) for node in survey.nodes))


def _mark_finished(node: NodeFacts, over: Collection[str]) -> NodeFacts:
    if not any(run_dir.run in over for run_dir in node.open_keeps()):
        return node
    stale = {run_dir.run for run_dir in node.open_keeps() if run_dir.run in over and not run_dir.undoing}
    run_dirs = tuple(
        replace(run_dir, finished=True, stale=True) if run_dir.run in stale else run_dir for run_dir in node.keeps
    )
    return replace(node, keeps=run_dirs, containers=settle(node.containers, run_dirs))


@dataclass(frozen=True)
class PostResetMembership:
    """The voters of a cluster that an unfinished run has reset and then added members to.

    Such a cluster can lose its quorum again. If the missing voters return, the run resumes with them. If they are
    declared dead, a new run recovers from the current data, so that writes since the reset are kept.

    `at_hand` has the other voters that can be started, by host, and `away` the unreachable ones. Members declared dead
    are in neither.
    """

    voters: int
    at_hand: Mapping[str, ClusterMember]
    away: tuple[ClusterMember, ...]

    @property
    def enough(self) -> bool:
        """Whether the survivor and the reachable voters form a quorum."""
        return len(self.at_hand) + 1 >= quorum(self.voters)

    @property
    def lost(self) -> bool:
        """Whether there is no quorum, and no voter is left to wait for."""
        return not self.enough and not self.away


def _withdrawn(survey: Survey, member: ClusterMember, run: str) -> bool:
    """Return whether an undo of the run has removed this voter's data, so that it is gone although its host is reachable."""
    run_dir = survey.node(member.host).keep(run) if member.host is not None else None
    return run_dir is not None and run_dir.undone


def regrown(survey: Survey, dead: frozenset[str], run: str, survivor: str) -> PostResetMembership | None:
    """Return the voters in the survivor's log after its reset; None if it is alone, has a quorum, or has not been
    reset.

    `dead` are the host names, member names or hexadecimal ids that the operator has declared dead.
    """
    chief = survey.node(survivor)
    if not adopted(chief, run) or chief.healthy or chief.log is None:
        return None
    known = voting(seats_of(survey, chief.log.configuration_at_end))
    if all(member.id == chief.log.node_id for member in known):
        return None
    wanted = [
        member
        for member in known
        if member.id != chief.log.node_id and not member.among(dead) and not _withdrawn(survey, member, run)
    ]
    run_dir = chief.keep(run)
    reseeded = run_dir is not None and run_dir.pin is not None and run_dir.pin.method == RESEED
    hosts = {
        member.host: member for member in wanted if member.host is not None and survey.node(member.host).accessible
    }
    # A seeded member that has lost its data has forgotten what it acknowledged, so it must not vote again.
    reachable = {host: member for host, member in hosts.items() if not reseeded or _has_data(survey.node(host), run)}
    return PostResetMembership(len(known), reachable, tuple(member for member in wanted if member.host not in hosts))


def _has_data(node: NodeFacts, run: str) -> bool:
    return node.has_member or ready(node, run)


def heirs(survey: Survey, run: str) -> tuple[NodeFacts, ...]:
    """Return the accessible nodes that have a complete copy of a reseed's data, staged or in place."""
    return tuple(node for node in survey.nodes if node.accessible and (ready(node, run) or _seed_in_place(node, run)))


def ready(node: NodeFacts, run: str) -> bool:
    """Return whether an open reseed has staged its data on the node, and no member data is in place."""
    run_dir = node.keep(run)
    return run_dir is not None and not run_dir.closed and run_dir.work and not node.has_member


def _seed_in_place(node: NodeFacts, run: str) -> bool:
    """Return whether the node's data directory holds this run's seed. Only a reseed raises the term as high as MARGIN."""
    run_dir, log = node.keep(run), node.log
    moved = run_dir is not None and not run_dir.closed and (run_dir.original or run_dir.no_data) and not run_dir.copying
    return moved and node.has_member and log is not None and log.hard_state.term >= MARGIN


def replaced(survey: Survey, run: ActiveRun) -> bool:
    """Return whether the survivor's machine or disk was replaced, so that the run has no data there any more."""
    survivor = survey.at_hand(run.survivor)
    if survivor is None or survivor.data is None:
        return False
    run_dir = survivor.keep(run.run)
    if run_dir is None:
        return True
    seeded = [node for node in heirs(survey, run.run) if node is not survivor]
    if run_dir.undone or run_dir.copying or run_dir.parted:
        return False
    if run_dir.original:  # the seed that replaced the original is gone, and other nodes run on it
        return (
            run_dir.proof is not None
            and not survivor.has_member
            and any(_seed_in_place(node, run.run) for node in seeded)
        )
    return not survivor.has_member or bool(seeded)


def undone_and_lost(survey: Survey, run: ActiveRun) -> bool:
    """Return whether a partial undo restored the survivor's data, and that data has since been lost."""
    survivor = survey.at_hand(run.survivor)
    run_dir = survivor.keep(run.run) if survivor is not None else None
    return (
        survivor is not None
        and run_dir is not None
        and run_dir.undone
        and not run_dir.original
        and not survivor.has_member
    )


def seeds_outlive_survivor(survey: Survey, dead: frozenset[str], run: ActiveRun) -> bool:
    """Return whether a reseed's survivor is gone, and every node that was seeded has the seed in place.

    The run is then over, and those nodes are ordinary members: they may form a quorum, or one may be the next survivor.
    """
    gone = run.survivor in dead or replaced(survey, run)
    seeded = heirs(survey, run.run) if run.method == RESEED and gone else ()
    return bool(seeded) and all(_seed_in_place(node, run.run) for node in seeded)


def lies_aside(node: NodeFacts) -> bool:
    """Return whether the node's log and database were read from an open run's backup, not from what its etcd runs on."""
    return moved_by(node) is not None


def goes_on_with(node: NodeFacts) -> RunDir | None:
    """Return the directory of an unfinished run that holds the node's data or recovers from it.

    Moving such data away by hand does not help, because the run would bring it back.
    """
    in_place = node.has_member
    return next(
        (
            run_dir
            for run_dir in node.keeps
            if run_dir.pin is not None
            and (run_dir.stale or not run_dir.closed)
            and ((run_dir.original and not in_place) or (moved(run_dir) and run_dir.pin.survivor == node.name))
        ),
        None,
    )


def moved(keep: RunDir) -> bool:
    """Return whether a reset has moved data in this directory, which fixes the run's survivor."""
    resets = keep.pin is not None and keep.pin.kind == Remedy.RESET
    return resets and keep.moved


def moves(node: NodeFacts, keep: RunDir) -> bool:
    """Return whether an undo still has data to move on the node."""
    has_member = node.has_member
    return keep.original or keep.parted or (keep.no_data and has_member)


def find_run(survey: Survey, wanted: str) -> str:
    """Return the id of the run that `wanted` names: an id, a prefix or suffix of one, or LAST for the latest not
    undone.

    Raises InputError if there is no single match, and Undetermined if no node is reachable.
    """
    if not any(node.reachable for node in survey.nodes):
        problems = "; ".join(node.problem.message for node in survey.nodes if node.problem)
        raise Undetermined(
            f"no node can be reached: {problems}; nothing was changed", hint="`fleetrecover diagnose` says more"
        )
    runs = [run for run in runs_of(survey) if wanted != LAST or (run.manifests and not run.undone_anywhere)]
    return match_run(wanted, {run.id for run in runs}, where=NODES)


def closed_runs(survey: Survey) -> tuple[str, ...]:
    """Return the ids of the runs that are finished or undone on some node, oldest first."""
    return tuple(run.id for run in runs_of(survey) if any(run_dir.pin and run_dir.closed for _, run_dir in run.dirs))


NODES = "on any node that can be reached"


def kind_of(keeps: Iterable[RunDir]) -> str:
    """Return a run's kind: restore or reset if it became one on any node, else start or repair.

    A planned reset counts as a repair if the quorum returned before it had moved any data.
    """
    there = [(run_dir.pin.kind, run_dir) for run_dir in keeps if run_dir.pin]
    kinds = {kind for kind, _ in there}
    if Remedy.REPAIR in kinds and not any(kind == Remedy.RESET and _has_reset(run_dir) for kind, run_dir in there):
        kinds -= {Remedy.RESET.value}
    return next((kind for kind in (RESTORE, Remedy.RESET.value) if kind in kinds), next(iter(sorted(kinds)), ""))


def _has_reset(run_dir: RunDir) -> bool:
    return (
        run_dir.moved
        or run_dir.undone
        or run_dir.undoing
        or bool(run_dir.withdrawn or run_dir.discarded or run_dir.reset_at)
    )


def only_names(survey: Survey, run: str) -> bool:
    """Return `Run.names_only`."""
    return run_of(survey, run).names_only


@dataclass(frozen=True)
class ActiveRun:
    """An open run, as needed to resume it. `pinned`: it has moved data, so its survivor can no longer change."""

    run: str
    survivor: str
    kind: str
    pinned: bool
    nodes: tuple[str, ...]
    started: str
    dead: tuple[str, ...]
    cluster: str = ""
    method: str = RESET
