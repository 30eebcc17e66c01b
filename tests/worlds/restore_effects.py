"""A snapshot restore on mock hosts: what its planner reads, and the effects of its own steps.

A world has one snapshot, `World.snapshot`, which is a copy of a disk.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from fleetrecover import steps as s
from fleetrecover.cluster.members import host_of_url
from fleetrecover.etcd.membership import compute_cluster_id, compute_member_id
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, KeptData, Role, Survey
from fleetrecover.planning.restore.inputs import ChosenSnapshot, RestoreInputs
from fleetrecover.shell.restore import RestoreState, RestoreTool
from tests.worlds.disks import ADD, WRITE, Disk, Entry
from tests.worlds.hosts import Host
from tests.worlds.world import World

if TYPE_CHECKING:
    from tests.worlds.step_effects import Effect

API_SERVER = "kube-apiserver"


def state_of(host: Host, run: str) -> RestoreState:
    record = host.kept.get(run)
    if record is None:
        return RestoreState()
    parts = record.files | ({"original"} & record.parts.keys()) | ({"restored"} if record.restored else set())
    trial = {} if "trial.json" in parts else None
    return RestoreState(record.note, frozenset(parts - {"trial.json"}), record.stopped, trial)


def _read_states(planner: Any, survey: Survey, run: str) -> dict[str, RestoreState]:
    world = planner.env.transport
    return {node.name: state_of(world.host(node.name), run) for node in survey.nodes if node.is_accessible}


def _choose(planner: Any, *_: object, **__: object) -> ChosenSnapshot:
    disk = planner.env.transport.snapshot
    digest = f"{disk.revision:064x}"
    return ChosenSnapshot(planner.options.snapshot, digest, digest, 1 << 20, disk.revision, index=disk.applied)


def _with_tools(_planner: Any, survey: Survey, inputs: RestoreInputs) -> RestoreInputs:
    return replace(inputs, tools={node.name: RestoreTool("etcdutl", True) for node in survey.nodes})


PLANNER = {
    "read_restore_states": _read_states,
    "fetch_and_check_snapshot": _choose,
    "collect_restore_tools": _with_tools,
    "query_dependent_containers": lambda _, survey: {node.name: (API_SERVER,) for node in survey.nodes},
    "_probe_tools_of_instances": lambda *_: None,
}
"""The methods of `RestorePlanner` that do I/O."""


class ProgressReader:
    """Stands for the `NodeReader` of an undo. Its probe is the run's paths."""

    def __init__(self, host: Any, world: World) -> None:
        self.host = world.host(host.name)

    def read(self, paths: Any) -> RestoreState:
        return state_of(self.host, paths.run)


def effects(world: World, host: Host, step: s.Step) -> Iterator[Effect]:
    from tests.worlds.step_effects import _container_like, _drop_ours, kept

    run = step.paths.run
    record = kept(host, run)

    def boot_trial() -> None:
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.ISOLATED.value}
        made = _container_like(world, host, f"trial-{run}", step.container, labels)
        host.containers.append(replace(made, network="none"))

    def install() -> None:
        if host.disk is None:
            host.disk, record.restored = record.restored, None

    match step:
        case s.NoteRestore():
            yield partial(setattr, record, "note", step.note)
        case s.SendSnapshot():
            yield lambda: setattr(record, "files", record.files | {"snapshot.db"})
        case s.TrialBoot():
            yield partial(_drop_ours, world, host, run, Role.ISOLATED)
            yield partial(setattr, record, "restored", None)
            yield boot_trial
            yield partial(_drop_ours, world, host, run, Role.ISOLATED)
            yield lambda: setattr(record, "files", record.files | {"trial.json"})
        case s.RestoreData():
            yield lambda: setattr(record, "restored", record.restored or _restored(world.snapshot, step))
        case s.InstallRestored():
            yield install
            yield lambda: setattr(record, "files", record.files | {"adopted"})


def _restored(snapshot: Disk, step: s.RestoreData) -> Disk:
    """The snapshot's writes in a new cluster, whose log begins behind them."""
    token = step.identity.token
    members = {compute_member_id(urls, token): urls[0] for _, urls in step.identity.cluster}
    entries = [Entry(1, ADD, member, int(host_of_url(url).rpartition(".")[2])) for member, url in members.items()]
    entries += [Entry(1, WRITE, write) for write in snapshot.by_revision.values()]
    own = compute_member_id(step.identity.peer_urls, token)
    disk = Disk(compute_cluster_id(list(members)), own, tuple(entries), term=1).bumped(step.bump)
    return replace(disk, first=len(disk.entries) + 1)


def stop_api_server(host: Host, step: s.StopDependents) -> None:
    if API_SERVER in step.names and host.has_api_server:
        host.kept[step.paths.run].stopped = (API_SERVER,)
        host.has_api_server = False


def start_api_server(host: Host, step: s.StartDependents | s.StartStopped) -> None:
    record = host.kept.get(step.paths.run)
    host.has_api_server |= record is not None and API_SERVER in step.names and API_SERVER in record.stopped


def withdraw_earlier(host: Host, step: s.WithdrawEarlier) -> None:
    earlier = host.kept[step.earlier.run]
    if earlier.stopped:
        host.kept[step.paths.run].stopped = earlier.stopped
    earlier.restored, earlier.undone = None, True


def remove_staged(host: Host, step: s.RemoveStaged) -> None:
    record = host.kept[step.paths.run]
    record.restored = None
    if step.with_snapshot:
        record.files -= {"snapshot.db"}


def find_snapshots_ahead(_survey: Survey, world: World, *rest: Any) -> list[KeptData]:
    """Stands for opening a host's snapshots. Whether they are opened at all is the product's decision."""
    node = rest[2]
    if world.snapshot is None or world.snapshot.revision <= node.status.revision:
        return []
    return [KeptData("/opt/rke/etcd-snapshots/nightly", revision=world.snapshot.revision)]
