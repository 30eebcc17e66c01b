"""A run as all nodes show it: its kind, its state, its files, and which run is still open."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import cast

from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import has_fixed_survivor, has_run_changed_member
from fleetrecover.errors import Undetermined
from fleetrecover.facts import RESET, RESTORE, Container, NodeFacts, RunDir, RunManifest, Survey
from fleetrecover.language import _, join_text
from fleetrecover.shell.paths import DEFAULT_DATA, RunPaths
from fleetrecover.util.run_names import LAST, match_run_id

NODES = _("on any node that can be reached")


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

    def run_dir_on_host(self, name: str) -> RunDir | None:
        """Return the run's directory on a host, if it has one."""
        return next((run_dir for node, run_dir in self.dirs if node.name == name), None)

    @property
    def manifests(self) -> tuple[RunManifest, ...]:
        """The manifests that could be read, in inventory order."""
        return tuple(run_dir.manifest for _, run_dir in self.dirs if run_dir.manifest)

    @property
    def kind(self) -> str:
        """What the run has become: see `run_kind_of`."""
        return run_kind_of(run_dir for _, run_dir in self.dirs)

    @property
    def survivor(self) -> str:
        """The host whose data the run recovers from; empty for a restore, or if no manifest could be read."""
        return _latest_manifest(self.dirs).survivor if self.manifests else ""

    @property
    def method(self) -> str:
        """RESET or RESEED; empty if no manifest could be read."""
        return _latest_manifest(self.dirs).method if self.manifests else ""

    @property
    def undoes(self) -> str:
        """The run for whose undo this one raises the revision; empty for any other run."""
        return next((manifest.undoes for manifest in self.manifests if manifest.undoes), "")

    @property
    def state(self) -> RunState:
        """The run's state. An undo in progress on one node overrides what the others show."""
        if self.hosts_with_open_undo:
            return RunState.UNDOING
        if (active := self.active_run) is not None:
            return RunState.PINNED if active.has_moved_data else RunState.OPEN
        if self.is_undone_anywhere:
            return RunState.UNDONE
        return RunState.FINISHED if self.is_closed_anywhere else RunState.UNKNOWN

    @property
    def is_over(self) -> bool:
        """Whether the run is closed, even if a node that was unreachable at the time does not show it."""
        # One finished node is enough. An undo counts only on a node with a quorum: otherwise the others still need it.
        return any(run_dir.finished or (run_dir.undone and node.is_healthy) for node, run_dir in self.dirs)

    @property
    def is_closed_anywhere(self) -> bool:
        """Whether any node marks the run as finished or undone."""
        return any(run_dir.is_closed for _, run_dir in self.dirs)

    @property
    def is_undone_anywhere(self) -> bool:
        """Whether an undo has completed on any node."""
        return any(run_dir.undone for _, run_dir in self.dirs)

    @property
    def hosts_with_open_undo(self) -> tuple[str, ...]:
        """The hosts on which an undo has started and not ended."""
        return tuple(node.name for node, run_dir in self.dirs if run_dir.undoing)

    @property
    def is_stale(self) -> bool:
        """Whether no node marks the run as finished, and `mark_stale_runs_finished` has closed it on all of them."""
        return bool(self.manifests) and all(run_dir.stale for _, run_dir in self.dirs)

    @property
    def has_only_prepared(self) -> bool:
        """Whether it is an unfinished restore or rebuild that has stopped no member and moved no data on any host.

        A repair never counts, because it also changes the membership, which leaves no trace on a host.
        """
        if self.kind not in (RESTORE, RESET) or any(run_dir.finished for _, run_dir in self.dirs):
            return False
        return not any(has_run_changed_member(node, run_dir) for node, run_dir in self.dirs)

    @cached_property
    def is_idle_restore(self) -> bool:
        """Whether it is an unfinished restore that has not begun to stop anything, and so binds nobody.

        One that may have stopped etcd's dependents, or has blocked a unit, is open: only it or its undo reverts that.
        test_a_restore_that_stopped_only_the_api_server_still_blocks_a_recovery
        """
        if self.kind != RESTORE or self.active_run is None or not self.has_only_prepared:
            return False
        return not self.holds_unit and not any(run_dir.began_stopping for _, run_dir in self.dirs)

    @property
    def holds_unit(self) -> bool:
        """Whether it keeps a systemd unit from starting etcd."""
        return any(unit.held_by == self.id for node, _ in self.dirs for unit in node.starters)

    @property
    def is_operators(self) -> bool:
        """Whether a command of the operator's has made it, unlike a trial or the recovery that is part of an undo."""
        return bool(self.manifests) and not self.undoes

    @property
    def is_trial(self) -> bool:
        """Whether the directory belongs to `diagnose --trial`."""
        return self.id.startswith("trial-")

    @property
    def was_reset_planned(self) -> bool:
        """Whether the run has reset a cluster or was going to. Unlike `kind`, this stays true if it ended as a repair."""
        return any(manifest.kind == RESET for manifest in self.manifests)

    @property
    def only_restores_names(self) -> bool:
        """Whether all manifests say that the run only gave containers their names back."""
        return bool(self.manifests) and all(manifest.names_only for manifest in self.manifests)

    @property
    def removable_backups(self) -> tuple[tuple[NodeFacts, RunDir], ...]:
        """The directories that `clean` can remove: closed and on a reachable node. There are none during an undo."""
        if any(run_dir.undoing and not run_dir.undone for _, run_dir in self.dirs):
            return ()
        if any(run_dir.is_withdrawn for _, run_dir in self.dirs):  # it is still open on the nodes
            return ()
        return tuple(
            (node, run_dir) for node, run_dir in self.dirs if node.reachable and run_dir.manifest and run_dir.is_closed
        )

    @cached_property
    def active_run(self) -> ActiveRun | None:
        """What is needed to resume the run, from the nodes on which it is still open; None if there are none."""
        over = self.is_over
        still_open = [(node, d) for node, d in self.dirs if d.manifest and not d.is_closed and (d.undoing or not over)]
        if not still_open:
            return None
        manifest = _latest_manifest(still_open)
        return ActiveRun(
            run=self.id,
            survivor=manifest.survivor,
            kind=manifest.kind,
            has_moved_data=any(run_dir.has_moved_data for _, run_dir in still_open),
            nodes=tuple(node.name for node, _ in still_open),
            started=manifest.started,
            dead=manifest.dead,
            cluster=manifest.cluster,
            method=manifest.method,
        )


def _latest_manifest(dirs: Sequence[tuple[NodeFacts, RunDir]]) -> RunManifest:
    # Nodes on which data was moved take precedence: the survivor must not change after that.
    manifests = [d.manifest for _, d in dirs if d.manifest and d.has_moved_data] or [
        d.manifest for _, d in dirs if d.manifest
    ]
    # A run that began by starting members and then had to reset one is a reset.
    return max(manifests, key=lambda manifest: (manifest.kind == Remedy.RESET, manifest.started))


def list_runs(survey: Survey) -> tuple[Run, ...]:
    """Return every run that has a directory on some node, oldest first. The result is cached on the survey."""
    if "runs" not in survey.derived_cache:
        dirs: dict[str, list[tuple[NodeFacts, RunDir]]] = {}
        for node in survey.nodes:
            for run_dir in node.run_dirs:
                dirs.setdefault(run_dir.run, []).append((node, run_dir))
        survey.derived_cache["runs"] = tuple(Run(run_id, tuple(dirs[run_id])) for run_id in sorted(dirs))
    return cast("tuple[Run, ...]", survey.derived_cache["runs"])


def run_by_id(survey: Survey, run_id: str) -> Run:
    """Return the run with that id. It has no directories if no node knows it."""
    return next((run for run in list_runs(survey) if run.id == run_id), Run(run_id))


def is_left_by_idle_restore(survey: Survey, container: Container) -> bool:
    """Return whether it is the isolated container of an idle restore. It has no network, and none of a member's data."""
    run = run_by_id(survey, container.created_by_run or "")
    return run.is_idle_restore or any(run_dir.is_withdrawn for _, run_dir in run.dirs)


def run_paths(node: NodeFacts, run: str) -> RunPaths:
    return RunPaths.from_data_dir(node.data, run)


def last_recovery_run_dir(survey: Survey) -> RunDir | None:
    """Return a directory of the latest reset or restore that finished and was not undone; the one with the proof, if any."""
    for run in reversed(list_runs(survey)):
        finished = [
            d for _, d in run.dirs if d.manifest and d.manifest.kind != Remedy.REPAIR and d.finished and not d.undone
        ]
        if finished:
            return max(finished, key=lambda run_dir: run_dir.proof is not None)
    return None


def later_runs_not_undone(survey: Survey, run_id: str, hosts: Collection[str]) -> tuple[str, ...]:
    """Return the later runs that are not undone on one of the hosts, oldest first. They must be undone before this one."""
    return tuple(
        run.id
        for run in list_runs(survey)
        if run.id > run_id and any(node.name in hosts and not run_dir.undone for node, run_dir in run.dirs)
    )


def can_undo(survey: Survey, run: str) -> bool:
    """Return whether advice may offer `undo` for an open run. Undoing a repair is refused while the cluster has a quorum."""
    found = run_by_id(survey, run)
    repairs = any(manifest.kind not in (RESET, RESTORE) and not manifest.names_only for manifest in found.manifests)
    resets = any(has_fixed_survivor(run_dir) for _, run_dir in found.dirs)
    return not survey.healthy_nodes or not repairs or resets


def find_open_run(survey: Survey, *, with_idle_restores: bool = False) -> ActiveRun | None:
    """Return the run to resume: the latest open one that has moved data, else the latest open one.

    An idle restore is open only for the restore that may resume it. Every probe and rule must see the cluster as without it.
    The cluster name is ignored, because the run may have been started from a workstation whose inventory uses another.
    """
    runs = [run for run in list_runs(survey) if with_idle_restores or not run.is_idle_restore]
    active = [run.active_run for run in runs if run.active_run is not None]
    return max(active, key=lambda run: (run.has_moved_data, run.run), default=None)


def find_run_id_on_nodes(survey: Survey, wanted: str) -> str:
    """Return the id of the run that `wanted` names: an id, a prefix or suffix of one, or LAST for the newest.

    Raises InputError if there is no single match, and Undetermined if no node is reachable.
    """
    if not any(node.reachable for node in survey.nodes):
        problems = join_text("; ", (node.problem.message for node in survey.nodes if node.problem))
        raise Undetermined(
            _("no node can be reached: {problems}; nothing was changed", problems=problems),
            hint=_("`{diagnose}` shows details"),
        )
    runs = [run for run in list_runs(survey) if wanted != LAST or run.is_operators]
    return match_run_id(wanted, {run.id for run in runs}, where=NODES)


def find_previous_run(survey: Survey, run_id: str) -> str | None:
    """Return the newest of the operator's runs before this one that is not undone."""
    earlier = (run for run in list_runs(survey) if run.id < run_id and run.is_operators)
    return max((run.id for run in earlier if not run.is_undone_anywhere), default=None)


def closed_run_ids(survey: Survey) -> tuple[str, ...]:
    """Return the ids of the runs that are finished or undone on some node, oldest first."""
    return tuple(
        run.id for run in list_runs(survey) if any(run_dir.manifest and run_dir.is_closed for _, run_dir in run.dirs)
    )


def run_kind_of(run_dirs: Iterable[RunDir]) -> str:
    """Return a run's kind: restore or reset if it became one on any node, else start or repair.

    A planned reset counts as a repair if the quorum returned before it had moved any data.
    """
    there = [(run_dir.manifest.kind, run_dir) for run_dir in run_dirs if run_dir.manifest]
    kinds = {kind for kind, _ in there}
    if Remedy.REPAIR in kinds and not any(
        kind == Remedy.RESET and _has_reset_begun(run_dir) for kind, run_dir in there
    ):
        kinds -= {Remedy.RESET.value}
    return next((kind for kind in (RESTORE, Remedy.RESET.value) if kind in kinds), next(iter(sorted(kinds)), ""))


def _has_reset_begun(run_dir: RunDir) -> bool:
    return (
        run_dir.has_moved_data
        or run_dir.undone
        or run_dir.undoing
        or bool(run_dir.withdrawn or run_dir.discarded or run_dir.reset_proof)
    )


@dataclass(frozen=True)
class ActiveRun:
    """An open run, as needed to resume it. `pinned`: it has moved data, so its survivor can no longer change."""

    run: str
    survivor: str
    kind: str
    has_moved_data: bool
    nodes: tuple[str, ...]
    started: str
    dead: tuple[str, ...]
    cluster: str = ""
    method: str = RESET


def run_paths_and_data_dir(node: NodeFacts, run: str) -> tuple[RunPaths, str]:
    return run_paths(node, run), node.data.real if node.data else DEFAULT_DATA
