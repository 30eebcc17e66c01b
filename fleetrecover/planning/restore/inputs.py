"""The inputs and the plan of a restore, as values."""

from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from fleetrecover.cluster.members import ClusterMember, host_of_url, peer_endpoint
from fleetrecover.cluster.runs import ActiveRun, run_by_id
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import RESTORE, Definition, LiveMember, NodeFacts, Survey
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import Rerun
from fleetrecover.shell.kubernetes import EncryptionKeys
from fleetrecover.shell.packed import PackedDatabase
from fleetrecover.shell.restore import RestoreState, RestoreTool
from fleetrecover.steps import Stage, Step


@dataclass(frozen=True)
class ChosenSnapshot:
    """The snapshot to restore. `sha256` is that of the uncompressed file and `identity` that of its database; `size` is
    in bytes.

    `members` and `cluster_version` ("3.5.0") describe the cluster that it was taken from. `index` is the last applied
    entry. `taken` is in Unix seconds, and `by_file_time` says that it is only the file's time, which a copy changes.
    `unchecked` marks a database without a checksum. `encrypted` counts Kubernetes' objects by their encryption key.
    """

    name: str
    identity: str
    sha256: str
    size: int
    revision: int
    auth: bool = False
    source: str = ""
    members: tuple[Member, ...] = ()
    cluster_version: str = ""
    index: int = 0
    compact_revision: int = -1
    taken: float | None = None
    by_file_time: bool = False
    unchecked: bool = False
    encrypted: Mapping[str, int] = field(default_factory=dict, hash=False)
    _: KW_ONLY
    file: str = field(default="", compare=False)  # the file that `name` has led to, if it says more
    named_at: float | None = field(default=None, compare=False)  # the time in that file's name, if it is exact
    # The nodes `holders` can unpack the snapshot from `packed`.
    packed: PackedDatabase | None = field(default=None, compare=False)
    holders: tuple[str, ...] = field(default=(), compare=False)

    @property
    def display_name(self) -> str:
        """The snapshot's name for a reader. `name` may be "latest" or a hash, which a resumed restore repeats."""
        return self.file or self.name


@dataclass(frozen=True)
class RestoreInputs:
    """Everything beside the survey that the plan of a restore depends on.

    `states`, `tools` and `dependents` (the containers that depend on etcd) are by host. For a host that lacks the
    image, `givers` has the host to copy it from and the image id there. `like` is the definition given with --like,
    from the host `like_hostname`. `other_cluster` is --other-cluster.
    """

    chosen: ChosenSnapshot
    dead: frozenset[str]
    states: Mapping[str, RestoreState]
    tools: Mapping[str, RestoreTool]
    dependents: Mapping[str, tuple[str, ...]]
    members: tuple[ClusterMember, ...] = ()
    open_run: ActiveRun | None = None
    replace_living: bool = False
    like: Definition | None = None
    like_hostname: str = ""
    givers: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    other_cluster: bool = False
    definitions: Mapping[str, tuple[Definition, tuple[str, ...]]] = field(default_factory=dict)
    """If no host has an etcd: each target's new definition, and the values that were replaced in it."""
    api_keys: Mapping[str, EncryptionKeys] = field(default_factory=dict)
    """The encryption keys of each host that has an API server."""
    zip_keys: frozenset[str] = frozenset()
    """The snapshot's encryption keys that RKE's state file in its zip has."""
    accept_missing_keys: bool = False
    bump: int = 0
    journaled_revision: int = 0
    """Both are as in `RecoverOptions`."""
    _: KW_ONLY
    like_file: str | None = None
    """The path that was given as --like."""
    replacing_command: Rerun | None = None
    """The operator's command with --replace-living."""
    without_tool: Mapping[str, str] = field(default_factory=dict)
    """Why the snapshot cannot be restored with a host's image, by host."""
    withdrawn_note: Mapping[str, Any] = field(default_factory=dict)
    """The record of an open restore that has stopped no member, and that this one replaces."""
    ca_times: Mapping[str, float] = field(default_factory=dict)
    """The Unix time at which each k3s or RKE2 server's CA was made, if it could be read."""

    @property
    def inherits_snapshot(self) -> bool:
        """Whether the restore that this one replaces has the same snapshot, so that its copies can be used."""
        return self.withdrawn_note.get("sha256") == self.chosen.sha256


@dataclass(frozen=True)
class RestorePlan:
    """Everything that a restore would do. `targets` are the future members; `bump` is by how much the revision
    is raised: 0 only in a restore that an older version started.
    """

    run: str
    cluster: str
    chosen: ChosenSnapshot
    token: str
    bump: int
    targets: tuple[str, ...]
    prover: str
    stages: tuple[Stage, ...]
    closing: Stage | None
    left_out: Mapping[str, str] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    resumed: bool = False
    lost_objects: Losses | None = None  # set for the prompt only
    dropped: tuple[str, ...] = ()  # the members that have no host in the inventory, and will be members no more
    _: KW_ONLY
    leased: LeasedKeys | None = None  # set for the prompt only
    hosts_unable_to_join: tuple[str, ...] = ()  # as in `Plan`
    second_cluster: tuple[str, ...] = ()  # as in `Plan`
    dead: tuple[str, ...] = ()  # the hosts that were declared dead
    has_moved_data: bool = False  # an earlier attempt has, so some data may be the snapshot's
    disarms_alarm: bool = False  # the cluster has CORRUPT, and a note has said what the restore does about it

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps except the closing ones."""
        return tuple(step for part in self.stages for step in part.steps)

    def find_stage(self, name: str) -> Stage | None:
        return next((part for part in self.stages if part.name == name), None)


def is_from_other_cluster(survey: Survey, inputs: RestoreInputs) -> bool:
    """Return whether no member id or peer address in the snapshot is known here. False if the snapshot lists no members."""
    if inputs.definitions and not any(node.has_member_data for node in survey.nodes):
        return False  # Empty hosts belong to no cluster, and a restore replaces nothing on them.
    return are_members_unknown(survey, inputs.chosen.members, inputs.members)


def are_members_unknown(
    survey: Survey, members: Sequence[Member], cluster_members: Sequence[ClusterMember] = ()
) -> bool:
    """Return whether a snapshot has members, and the hosts know none of their ids and peer URLs."""
    known: list[Member | ClusterMember | LiveMember] = list(cluster_members)
    addresses, urls = set(), []
    for node in survey.nodes:
        known += [*(node.members or ()), *(node.db.members if node.db is not None else ())]
        addresses |= {node.host.address, node.host.etcd_address}
        urls += [url for container in node.containers for url in container.peer_urls]
    urls += [url for member in known for url in member.peer_urls]
    addresses.update(map(host_of_url, urls))
    # A host that has lost its etcd shows no port, so those of the other hosts count for it.
    ports = {port for __, port in map(peer_endpoint, urls)}

    def is_known_peer_url(url: str) -> bool:
        address, port = peer_endpoint(url)
        return bool(address) and address in addresses and (not ports or port in ports)

    ids = {member.id for member in known}
    return bool(members) and not any(
        member.id in ids or any(map(is_known_peer_url, member.peer_urls)) for member in members
    )


def has_restore_moved_data(inputs: RestoreInputs) -> bool:
    """Return whether a restore has begun to move data. From then on it can only be finished or undone."""
    run = inputs.open_run
    return (
        run is not None
        and run.kind == RESTORE
        and any(
            state.note is not None and ("original" in state.parts or state.is_installed)
            for state in inputs.states.values()
        )
    )


def is_restore_binding(survey: Survey, run: str, states: Mapping[str, RestoreState]) -> bool:
    """Return whether an open restore has blocked a unit, stopped a member or moved data. Its snapshot is then fixed."""
    has_moved = any("original" in state.parts or state.is_installed for state in states.values())
    found = run_by_id(survey, run)
    return has_moved or found.holds_unit or not found.has_only_prepared


@dataclass(frozen=True)
class RestoreJob:
    """What the restore planners need beside the `PlanContext`. `note` is the record of the restore that is resumed."""

    inputs: RestoreInputs
    token: str
    note: Mapping[str, Any] | None
    refounded: tuple[str, ...] = ()  # the k3s or RKE2 servers whose certificates and token are another cluster's

    def restore_state_of(self, node: NodeFacts) -> RestoreState:
        """Return how far the restore has come on a node."""
        return self.inputs.states.get(node.name, RestoreState())
