"""The facts that a survey collects from the nodes. Every decision is a function of these values.

A fact that could not be collected is None, with the reason in a field beside it, so that "absent" and "could not be
read" are never the same value. This module has no side effects.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Any

from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import Log, TermRun
from fleetrecover.etcd.pair import DataPair
from fleetrecover.etcd.symptoms import FlushTimes, Symptoms
from fleetrecover.model import Fleet, Host
from fleetrecover.systemd.unit import UnitSpec
from fleetrecover.util.codec import stored_as

Definition = ContainerSpec | UnitSpec
"""How a node starts etcd, with one type for each kind of runtime. Only the runtime (`runtime/`) reads its fields. In a
saved survey, every type except ContainerSpec is identified by its `TAG` (`util/codec.py`).
"""

RUN_LABEL = "fleetrecover.run"
ROLE_LABEL = "fleetrecover.role"
KEPT_INFIX = ".fleetrecover-"
RESET, RESEED = "reset", "reseed"
"""The recovery methods. RESET: the survivor becomes a one-member cluster and the others join it. RESEED: every host
gets the survivor's data under its own member id.
"""
RESTORE = "restore"
"""The kind of a run that restores a snapshot. Other runs are named after their remedy."""
FORBIDDEN, IN_CONTAINER = "forbidden", "in-container"
"""Problem kinds and finding codes: data that the login user may not read, and data that is not on a mounted volume."""
UNREAD, UNMOUNTED = "unread", "unmounted"
"""Problem kinds: a file whose read failed or timed out, and data on a disk that is not there. Neither says what is stored."""
UNKNOWN_DATA_DIR = "unknown-data-dir"
"""Problem kind and finding code: no directory was read, because the settings of the host's etcd could not be read."""
TOO_SLOW, TOO_LARGE = "timed-out", "too-much"
"""The kinds of a `cli_problem` that do not show the runtime to be down: its answer came too late, or was over its limit."""
AWAITS_QUORUM = "awaits-quorum"
"""The kind of a `status_problem`: etcd was started without a quorum, and serves no client."""


class Role(StrEnum):
    """The purpose of a container that fleetrecover created and labelled."""

    ISOLATED = "quarantine"  # boots a copy of the data without a network; never the real container
    JOINING = "joining"  # runs a joining member until the node's own container takes over
    MEMBER = "member"  # permanently replaces an original that could not be started again
    TWIN = "twin"  # replaces an original that is removed when it stops (`--rm`)


_ROLES = {role.value: role for role in Role}


@dataclass(frozen=True)
class Problem:
    """The reason why a fact is missing. `kind` comes from a RemoteError or from the probe; `message` is for the operator."""

    kind: str
    message: str
    hint: str | None = None


class Datastore(StrEnum):
    """What a k3s or RKE2 server uses in place of an etcd of its own."""

    SQLITE = "sqlite"
    EXTERNAL = "datastore-endpoint"
    OTHER_SERVERS = "disable-etcd"


@dataclass(frozen=True)
class Server:
    """The k3s or RKE2 server that embeds an etcd. `program` is "k3s" or "rke2".

    `directory` is the path of its `server` directory. `authority` is the SHA-256 of the etcd CA certificate there, or
    empty. `token_source` is where the server finds its token: "settings", "disk" (only `server/token`) or "nowhere".
    `config` is its configuration file, and `joining` whether a run has added its settings for a join there. `api_port` is 0
    without an API server. `architecture` is the host's, as `uname -m` prints it.
    """

    program: str
    directory: str
    authority: str
    token_source: str
    config: str = ""
    joining: bool = False
    join_port: int = 0
    api_port: int = 0
    snapshots: str = ""
    architecture: str = ""
    has_etcdctl: bool = True
    _: KW_ONLY
    datastore: Datastore | None = None  # by its settings and files; None while its etcd runs


@dataclass(frozen=True)
class Binaries:
    """The programs in `[etcd] binaries` on the workstation. `version` is empty if they cannot run there."""

    names: tuple[str, ...] = ()
    version: str = ""
    architecture: str = ""
    problem: str = ""


@dataclass(frozen=True)
class Container:
    """One etcd container of a node, in any state and under any name.

    `spec` and `config` are None if the container has a setting that cannot be reproduced, or if etcd's settings cannot
    be determined; `spec_problem` then names the setting. `endpoint` and `tls` are for running etcdctl inside the
    container. `forced` means that it has --force-new-cluster. `data_path` is its data directory on the host. The `state`
    "starting" is that of a k3s or RKE2 service that runs, but has no etcd listening; k3s hangs so on a damaged database.
    """

    id: str
    name: str
    state: str
    image: str
    image_id: str
    restart_policy: str
    network: str
    labels: Mapping[str, str]
    exit_code: int
    created: str
    config: EtcdConfig | None
    data_path: str | None
    endpoint: str = ""
    tls: tuple[str, ...] = ()
    forced: bool = False
    spec: Definition | None = None
    spec_problem: str | None = None
    error: str = ""
    started_at: str = ""  # ISO 8601, as the container runtime reports it
    finished_at: str = ""
    settled: bool = False  # created by a run that is closed, so it now counts as the node's own
    wal_path: str | None = None  # its WAL directory on the host, if that is separate
    unseen: bool = False  # it runs, although the container runtime reports it as stopped
    inside: str = ""  # container path of a data or WAL directory that is not on a mounted volume
    server: Server | None = None
    _: KW_ONLY
    lacks_etcdctl: bool = False  # a service's is neither beside etcd nor on the PATH
    settings_file: str = ""  # where a service has its URLs, or would get them, if known
    alias: str = ""  # the inventory's name, if systemd resolves it to this service
    writable_mounts: tuple[str, ...] = field(default=(), compare=False)  # only if its settings are hidden

    @property
    def is_removed_on_stop(self) -> bool:
        return self.spec is not None and self.spec.auto_remove

    @property
    def is_isolated(self) -> bool:
        """Whether the container has no network, and so cannot be a member of a live cluster."""
        return self.network == "none"

    @property
    def peer_urls(self) -> tuple[str, ...]:
        """The advertised peer URLs; empty if etcd's settings are unknown."""
        return self.config.advertise_peer_urls if self.config else ()

    @property
    def etcd_name(self) -> str:
        """The member name (`--name`); empty if etcd's settings are unknown."""
        return self.config.name if self.config else ""

    @property
    def is_running(self) -> bool:
        """Whether its process can write to the data directory, now or at any moment without being started.

        That includes paused and restarting containers, like `NodeFacts.active_containers` and unlike `running_containers`.
        """
        return self.state in ("running", "restarting", "paused", "starting")

    @property
    def runs_or_autostarts(self) -> bool:
        """Whether the container runs or has a restart policy that starts it, at the latest after a reboot."""
        return self.is_running or self.restart_policy not in ("no", "")

    @property
    def created_for_role(self) -> Role | None:
        """The role that a run created the container for; None if fleetrecover did not create it."""
        return _ROLES.get(self.labels.get(ROLE_LABEL, ""))

    @property
    def created_by_run(self) -> str | None:
        """The id of the run that created the container; None if fleetrecover did not create it."""
        return self.labels.get(RUN_LABEL)

    @property
    def role(self) -> Role | None:
        """The container's role in an open run; None for the node's own container and for its twin."""
        return None if self.settled or self.created_for_role is Role.TWIN else self.created_for_role

    @property
    def run(self) -> str | None:
        """The id of the open run that created the container (from its label), or of the run that renamed it."""
        if self.created_by_run is not None and not self.settled:
            return self.created_by_run
        return run_id_of_backup_name(self.name)

    @property
    def is_inactive_backup(self) -> bool:
        """Whether a run renamed the container and nothing will start it. Such a backup is harmless whatever its flags."""
        return self.name_before_backup is not None and not self.runs_or_autostarts

    @property
    def original_name(self) -> str:
        """The container's name, or its former name if a run renamed it as a backup."""
        return self.name_before_backup or self.name

    @property
    def name_before_backup(self) -> str | None:
        """The name that the container had before a run renamed it as a backup; None if no run did."""
        name, found, _ = self.name.partition(KEPT_INFIX)
        return name if found else None


def run_id_of_backup_name(name: str) -> str | None:
    """Return the id of the run that gave a container this backup name; None for any other name.

    >>> run_id_of_backup_name("etcd.fleetrecover-r20270101T000000Z-0123-"), run_id_of_backup_name("etcd")
    ('r20270101T000000Z-0123', None)
    """
    _, found, run = name.partition(KEPT_INFIX)
    return run.rstrip("-") if found else None


def mark_permanent_containers(containers: Iterable[Container], run_dirs: Iterable[RunDir]) -> tuple[Container, ...]:
    """Return the containers with `settled` set on those that a closed or cleaned run left as the node's own.

    A joiner is temporary. It counts as the node's own only if the node has no other container that could be started.
    """
    there = tuple(containers)
    open_runs = {run_dir.run for run_dir in run_dirs if not run_dir.is_closed}

    def is_from_closed_run(container: Container, role: Role) -> bool:
        return container.created_for_role is role and container.created_by_run not in open_runs

    has_own = any(
        (c.created_for_role in (None, Role.TWIN) and not c.forced) or is_from_closed_run(c, Role.MEMBER) for c in there
    )
    found = [is_from_closed_run(c, Role.MEMBER) or (not has_own and is_from_closed_run(c, Role.JOINING)) for c in there]
    return tuple(c if c.settled is own else replace(c, settled=own) for c, own in zip(there, found, strict=True))


@dataclass(frozen=True)
class EtcdStatus:
    """The status that a running etcd reports. `commit` is etcd's `raftIndex`."""

    version: str
    member_id: int
    cluster_id: int
    leader_id: int
    raft_term: int
    commit: int
    revision: int
    db_size: int
    is_learner: bool
    healthy: bool
    problem: str | None = None

    @property
    def is_leader(self) -> bool:
        return self.leader_id == self.member_id != 0


@dataclass(frozen=True)
class LiveMember:
    """One row of a running cluster's member list. `name` is empty until the member has started."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool

    @property
    def has_started(self) -> bool:
        """Whether the member has ever started and published its name."""
        return bool(self.name)


@dataclass(frozen=True)
class Proof:
    """The state of the data as booted in isolation. The recovered cluster must have at least this.

    `hash` is the result of `hashkv` at `revision`, or 0 if there is none. Two hashes are comparable only at the same
    `compact_revision`. `term` is the new term, and in a reseed `index` is the commit index at which every host's log ends.
    `ended` and `last` are the term and index of the survivor's last entry. Each is 0 if it was not recorded.

    `revision` is the data's own, which can be compared with other disks. If the run raised it by `bump`, clients see
    `served_revision`, and `hash` is taken there.
    """

    revision: int
    hash: int
    compact_revision: int
    member_id: int
    cluster_id: int
    version: str
    term: int = 0
    index: int = 0
    ended: int = 0
    bump: int = 0
    _: KW_ONLY
    last: int = 0

    @property
    def served_revision(self) -> int:
        """The revision at which the recovered cluster starts."""
        return self.revision + self.bump


@dataclass(frozen=True)
class Restored:
    """The source and result of a restore.

    `revision`, `index` (the last applied) and `voters` describe the snapshot. `raised` is the revision bump. `cluster`
    and `members` are the ids of the new cluster. `old_hashes` has (member id, hash, compact revision) of the members that
    served when the restore began, all at one revision. Older versions did not record it.
    """

    revision: int
    index: int
    voters: tuple[int, ...]
    raised: int
    cluster: int
    members: tuple[int, ...]
    old_hashes: tuple[tuple[int, int, int], ...] = ()


@dataclass(frozen=True)
class RunManifest:
    """`run.json`: the record that a run writes on each node, so that any workstation can resume it.

    - `survivor` is a host name, and `kind` is the remedy.
    - `meant` maps each word that was given to `--dead` to the host or member id that it meant when the run began.
    - `names_only`: the run only restores container names, so it can be undone while the cluster is available.
    - `method`: how a run of kind `reset` brings the members back, RESET or RESEED.
    - `restored` is set only for a restore, and not by older versions.
    - `host` is this host's name in the inventory that started the run, and `naming` identifies that inventory's names.
    - `bump`: by how much a run of kind `reset` raises the revision, 0 if its survivor is provably complete. It is None with
      `--keep-revision` and in records of older versions.
    - `loss_start` and `loss_end`: the Unix times between which writes may be lost; None where that is unknown.
    """

    run: str
    cluster: str
    survivor: str
    started: str
    kind: str
    dead: tuple[str, ...] = ()
    tool: str = ""
    meant: tuple[tuple[str, str], ...] = ()
    names_only: bool = False
    method: str = RESET
    restored: Restored | None = None
    host: str = field(default="", compare=False)
    naming: str = field(default="", compare=False)
    bump: int | None = None
    loss_start: int | None = None
    loss_end: int | None = None
    _: KW_ONLY
    unverified: bool = False  # the survivor has a `database_doubt`
    removed: tuple[str, ...] = ()  # hosts whose etcd had logged its removal
    missed: tuple[tuple[str, Proof], ...] = ()  # a repair's earlier recoveries
    undoes: str = ""  # the run for whose undo this one raises the revision
    was_available: bool = False  # a recovery began while a member served, as after a split brain

    def is_on_survivor(self, name: str) -> bool:
        """Return whether the host that stores this manifest is the survivor, even if it was since renamed to `name`."""
        return bool(self.survivor) and self.survivor == (self.host or name)


@dataclass(frozen=True)
class KeptData:
    """The contents of one `member` directory in a run's backup. `part` is its subdirectory of the run's directory.

    `revision` is read from the database, `index` and `commit` from the WAL. `written` is the index of the last client
    write, and `term` is that write's term, or else the log's last term. `differs` is the first of its latest revisions
    at which the live cluster has a different write. A value that cannot be read is None, and `problem` says why.

    `applied` is the database's consistent index. `unmatched` counts keys that it wrote after the last write that it shares
    with the live cluster, and that the cluster lacks or has with another value; None if the keys could not be compared.
    `contradicted`: the cluster has not merely overwritten or deleted one of them since, but never had it.
    """

    part: str
    revision: int | None = None
    index: int | None = None
    commit: int | None = None
    cluster_id: int | None = None
    member_id: int | None = None
    voters: frozenset[int] = frozenset()
    problem: str | None = None
    written: int | None = None
    term: int | None = None
    differs: int | None = None
    _: KW_ONLY
    applied: int | None = None
    unmatched: int | None = 0
    contradicted: bool = False
    terms: tuple[TermRun, ...] = ()  # of the entries that were read
    has_v2_keys: bool = False

    @property
    def has_known_position(self) -> bool:
        """Whether the revision or the commit index could be read. Without either, the contents are unknown."""
        return self.revision is not None or self.commit is not None


@dataclass(frozen=True)
class RunDir:
    """One run's directory on a node, and which of its parts exist. See docs/formats.md."""

    run: str
    path: str
    manifest: RunManifest | None = field(metadata=stored_as("pin"))  # None if `run.json` is missing or unreadable
    containers: bool = False
    original: bool = False
    partial: bool = False
    work: bool = False
    booted: bool = False
    reset: bool = False
    finished: bool = False
    undone: bool = False
    undoing: bool = False  # an undo is open here; in a whole survey this overrides `finished`
    undo_raises: bool | None = None  # whether that undo has planned to raise the revision; None if not recorded
    idle_undo: bool = False  # in place of `undoing`, if that undo has begun on no host: see `resolve_open_undos`
    proof: Proof | None = None
    bytes: int = 0
    wal_bytes: int = 0  # backups next to a separate WAL directory; included in `bytes`
    policies: Mapping[str, str] = field(default_factory=dict)  # container id → restart policy before the run
    ran: frozenset[str] = frozenset()  # ids of the containers that ran before the run
    names: Mapping[str, str] = field(default_factory=dict)  # container id → name before the run
    no_data: bool = False  # the node had no data when the run began
    parted: bool = False  # an interruption left the WAL in the backup and its data in place
    discarded: tuple[str, ...] = ()
    withdrawn: tuple[str, ...] = ()  # parts that an undo moved out of the data directory
    kept: tuple[KeptData, ...] | None = None  # contents of the backed-up data; None if it was not read
    elsewhere: str | None = None  # with --work-dir: where the original is stored or being copied to
    elsewhere_bytes: int = 0
    taken_back: Proof | None = None  # the proof of a reset whose copy an undo has moved out
    noted: Proof | None = None  # the proof of a finished run, as recorded on every host
    stale: bool = False  # not marked as finished here, but has no work left: see `mark_stale_runs_finished`
    problem: str | None = None
    bumped: bool = False  # the source of a reseed, with its revision raised
    _: KW_ONLY
    began_stopping: bool = False  # it has reached the stage that stops etcd and its dependents
    server_files: bool = False  # it has the certificates of the cluster that a k3s or RKE2 server had founded
    elsewhere_free: int | None = None  # bytes, while the original is in the work directory
    elsewhere_original: int = 0  # the bytes of that original
    reopened: bool = False  # it is finished, and `undoing` has overridden that
    undo_holds: bool = False  # its undo leaves the members stopped, for a `recover` that raises the revision
    held_index: int | None = None  # where the WAL ended that this undo put back, if that had writes

    @property
    def is_closed(self) -> bool:
        return self.finished or self.undone

    @property
    def is_withdrawn(self) -> bool:
        """Whether the run is open on the node but counts as undone: see `mark_idle_restores_undone`."""
        return self.stale and self.undone

    @property
    def has_pending_copy(self) -> bool:
        """Whether a copy of the data is being made or is ready, and is not installed yet."""
        return self.partial or self.work or self.booted or self.reset

    @property
    def reset_proof(self) -> Proof | None:
        """The proof of the reset that the run continued from, if this node has a record of it."""
        return self.proof or self.taken_back or self.noted

    @property
    def has_moved_data(self) -> bool:
        return self.original or self.has_pending_copy or self.proof is not None


@dataclass(frozen=True)
class AbsentDisk:
    """A mount point or a link's target that should hold the data, and is not there.

    `source` is what names `path`: /etc/fstab, the file of a mount unit, or the link.
    """

    path: str
    source: str
    is_link: bool = False
    _: KW_ONLY
    at_boot: bool = True  # False for `noauto`, and for a mount unit that is not enabled
    written: int | None = None  # Unix time of the last write to etcd's files below it
    bypassed: bool = False  # it comes at boot, but etcd last ran on those files
    attached: bool | None = None  # whether the host has its device; None if unknown


@dataclass(frozen=True)
class DataDir:
    """A data directory on a node. Sizes are in bytes.

    `path` is as given in the container's definition, and `real` has symbolic links resolved. `backup_root` holds the run
    directories. It is next to the data directory if that is on the same filesystem, and otherwise inside it, so that a
    move is always a rename. `inner` lists the parts of `member` that are symbolic links or mount points, in which case
    the data is not all in one place.
    """

    path: str
    real: str
    exists: bool
    has_member: bool
    backup_root: str = field(metadata=stored_as("keep_root"))
    size: int = 0
    free: int = 0
    owner: str = ""
    mode: str = ""
    mount_point: bool = False
    symlink: bool = False
    others: tuple[str, ...] = ()
    filesystem: str = ""
    label: str = ""  # SELinux label; empty if there is none
    inner: tuple[str, ...] = ()
    wal: str = ""  # separate WAL directory, links resolved; empty if the WAL is in `member`
    wal_size: int = 0  # size of that directory; included in `size`
    wal_free: int = 0  # free space on that directory's filesystem
    wal_shared: bool = False  # the WAL directory is on the same filesystem as the data
    wal_mount: bool = False  # the WAL directory is a mount point, so it cannot be moved
    who: str = ""  # the user that read the directory, for messages
    forbidden: str = ""  # the first path that this user may not read
    unwritable: str = ""  # the first path that this user may not write to
    foreign: str = ""  # `backup_root` if it is a link or another user's; it is then not read
    no_engine: str = ""  # why a non-root login cannot act as root through the container runtime
    _: KW_ONLY
    absent: AbsentDisk | None = None  # the other fields then describe what lies below it
    unused_mount: AbsentDisk | None = None  # absent too, but optional or given up
    hiding_mount: str = ""  # mounted over the files that the running etcd uses
    foreign_wal_root: str = ""  # the WAL's backup directory, if a link or another user's

    @property
    def can_reflink(self) -> bool:
        """Whether the filesystem type may support reflinks, which copy a file without using space."""
        return self.filesystem in ("btrfs", "xfs", "bcachefs")


@dataclass(frozen=True, kw_only=True)
class DataUser:
    """A container or process that uses a node's etcd data, so that the data cannot be moved."""

    id: str  # the start of the container's id, or the PID
    name: str  # of the container, or of the process's program
    path: str  # the container's mount that leads to the data, or the directory as the process sees it
    is_container: bool
    is_etcd: bool


@dataclass(frozen=True)
class WorkDir:
    """The `--work-dir` directory on the survivor's node. `free` is in bytes; `problem` says why it cannot be used."""

    path: str
    real: str
    free: int
    problem: str | None = None


@dataclass(frozen=True)
class Lease:
    """The lock that a run holds on a node. `beat` is a heartbeat that changes every few seconds while the holder runs."""

    token: str
    run: str
    who: str
    host: str
    pid: int
    born: str
    since: str
    beat: str


@dataclass(frozen=True)
class FileFault:
    """A file in etcd's configuration that keeps etcd from starting. `what` completes the sentence "PATH …"."""

    path: str
    what: str
    donors: tuple[str, ...] = ()  # the other hosts that have a copy of it
    _: KW_ONLY
    absent: bool = False  # nothing is at the path, so a copy would overwrite nothing


@dataclass(frozen=True)
class Certificate:
    """A certificate file in etcd's configuration, as read on the node. Times are in ISO 8601, UTC.

    `faults` cover the certificate, its key and its CA. With any of them etcd fails to start or rejects every peer.
    """

    path: str
    subject: str
    not_before: str
    not_after: str
    expired: bool
    names: tuple[str, ...]
    key_matches: bool | None
    ca_matches: bool | None
    problem: str | None = None
    key: str = ""
    ca: str = ""
    faults: tuple[FileFault, ...] = ()
    hidden: bool = False  # the login user may not read the file, so the other fields are unknown
    ca_ended: str = ""  # when the issuing CA expired; empty if it has not
    authorities: tuple[str, ...] = ()  # a short digest of the public key of each CA in the file `ca`
    _: KW_ONLY
    peer_hosts: tuple[str, ...] = ()  # other members check that it names one of these


@dataclass(frozen=True)
class LastWrite:
    """A file of the data directory and its modification time, in seconds by the node's clock: when etcd last ran."""

    name: str
    mtime: int


@dataclass(frozen=True)
class MovedControlPlane:
    """A control plane of kubeadm whose host has lost `address`, the API server's --advertise-address."""

    address: str
    port: int
    _: KW_ONLY
    is_probed: bool = False  # the kubelet probes the API server at that address
    endpoint: str = ""  # the name or address that admin.conf calls
    files: tuple[tuple[str, str], ...] = ()  # (path, address), for each IPv4 address in its settings
    missing_keys: tuple[str, ...] = ()  # those of its CAs that the host lacks
    names: tuple[str, ...] = ()  # in the API server's certificate


@dataclass(frozen=True)
class PeerPort:
    """A connection attempt to another node's peer port. `answer` is "open", "refused", "silent" or "unknown"."""

    name: str
    address: str
    port: int
    answer: str


@dataclass(frozen=True, kw_only=True)
class Sighting:
    """What a reachable node, `witness`, got from the address of a member that the workstation cannot log in to.

    `ssh`, `client` and `peer` are answers as in `PeerPort`. If the inventory lacks the member, `host` is empty and its SSH
    port is not tried.
    """

    address: str
    host: str = ""
    member_id: int = 0
    ssh_port: int = 0
    client_port: int = 2379
    peer_port: int = 2380
    witness: str = ""
    ssh: str = "unknown"
    client: str = "unknown"
    peer: str = "unknown"
    is_this_cluster: bool = False  # what answers there is shown to be this cluster's etcd
    is_other_cluster: bool = False  # it is shown to be something else

    @property
    def probe_key(self) -> str:
        """What was tried, as a key."""
        return f"{self.host or self.member_id} {self.address} {self.peer_port}"

    @property
    def has_open_etcd_port(self) -> bool:
        """Whether one of etcd's ports is open. That does not show which program listens there."""
        return "open" in (self.client, self.peer)

    @property
    def is_silent(self) -> bool:
        """Whether every port that was tried is silent."""
        return self.client == self.peer == "silent" and (self.ssh == "silent" or not self.ssh_port)


class SupervisorKind(StrEnum):
    """The kinds of supervisor that can start a container or an etcd automatically."""

    UNIT = "unit"
    CRON = "cron"
    ENGINE = "engine"  # a runtime that runs an etcd now, named as in the inventory


@dataclass(frozen=True)
class Supervisor:
    """Something that starts etcd automatically. `name` is a systemd unit or the path of a cron file.

    - `commands`: the commands that it runs, one per line.
    - `active`: it runs now. `enabled`: it starts at boot. `restarts`: it restarts a process that exits.
    - For a unit, `service` is its Type, `lasting` is whether it still exists after it is stopped, and `settings` is
      whether the login user may add to systemd's configuration.
    - `held_by`: the run whose drop-in keeps the unit from starting. `was_active`: whether it ran before that.
    """

    kind: SupervisorKind
    name: str
    commands: str
    active: bool = False
    enabled: bool = True
    restarts: bool = False
    service: str = ""
    lasting: bool = True
    settings: bool = False
    held_by: str = ""
    was_active: bool = False

    @property
    def was_active_before_run(self) -> bool:
        """Whether it was active before any run blocked it, and so must be started again afterwards."""
        return self.was_active if self.held_by else self.active


@dataclass(frozen=True)
class Launcher:
    """The systemd unit of the kubelet or container engine that has to start etcd, and its own last error.

    `state` is "running", "stopped", "masked" or "failing".
    """

    unit: str
    state: str
    error: str = ""
    _: KW_ONLY
    is_disabled: bool = False  # systemd does not start it at boot

    @property
    def is_broken(self) -> bool:
        """Whether starting the unit would not be enough."""
        return self.state in ("masked", "failing")


class PodSetup(StrEnum):
    """How a kubelet runs an etcd. Only a static pod can be recovered."""

    STATIC_POD = "static-pod"
    UNSUPPORTED_ENGINE = "unsupported-engine"  # Docker, in a survey of format 5
    STATEFUL_SET = "statefulset"
    NOT_A_NODE = "not-a-node"  # neither kubeadm nor RKE has set a kubelet up


@dataclass(frozen=True)
class DataCheck:
    """What the full check of a member's files found. A member that passed it, or was not checked, has none.

    `damage` completes "NODE's …", and `panic` is etcd's own last error. `rejected` says why each other database does not fit
    its WAL. `last_resort` is what `--accept-damage` would lose. `failure` says why the files could not be read for the check.
    `lost_keys` has the name and the `Effect` of each key that the WAL shows to be lost; only a pair in use has them.
    `unverified` says why a database that passed the check may still lack writes.
    """

    damage: str = ""
    panic: str = ""
    rejected: tuple[str, ...] = ()
    last_resort: str = ""
    failure: str = ""
    lost_keys: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    unverified: str = ""
    _: KW_ONLY
    is_outlier: bool = False  # the damage is that its content is not the one that is kept


@dataclass(frozen=True)
class NodeFacts:
    """Everything that is known of one node."""

    host: Host
    reachable: bool
    problem: Problem | None = None
    _: KW_ONLY

    # --- the host ---
    hostname: str = ""
    machine: str = ""
    boot: str = ""  # the kernel's boot id, which differs for each boot and each machine
    through: str = ""  # the container CLI, if the login acts as root through it
    clock_offset: float | None = None
    utc_offset: int = 0  # of the host's time zone, in seconds
    addresses: tuple[str, ...] = ()  # the host's; read if etcd binds or has lost one
    missing_programs: tuple[str, ...] = ()  # of `node_programs`; also those that fail
    unknown: tuple[Problem, ...] = ()  # other probes that gave no value; `kind` names each

    # --- its runtime and instances ---
    cli_version: str | None = None
    cli_problem: Problem | None = None
    containers: tuple[Container, ...] = ()
    raw_inspect: Mapping[str, Any] = field(default_factory=dict, repr=False, compare=False)
    unidentified: tuple[Container, ...] = ()  # may be its member; never queried or changed
    is_secondary: bool = False  # its instance called `etcd` is another cluster's
    taken_name: str = ""  # the instance's name, if a container that is no etcd has it
    helpers: tuple[tuple[str, str], ...] = ()  # other containers that matter: (name, state)
    images: frozenset[str] = frozenset()
    etcd_images: tuple[
        str, ...
    ] = ()  # by name and tag; read only if its etcd is down, and of another version than its data
    lacks_image: bool = False  # read only for a static pod, and for a future service
    starters: tuple[Supervisor, ...] = ()
    starters_problem: Problem | None = None  # why the supervisors of etcd could not be listed
    launcher: Launcher | None = None  # read only if it may be why etcd is down
    pod_setup: PodSetup | None = None  # read only if the runtime shows no running etcd
    missing_networks: tuple[str, ...] = ()  # named by the container that it would get
    missing_user: str = ""  # its service runs as this user, whom the host does not know
    other_etcd: str = ""  # the path at which a future service finds another etcd version

    # --- certificates and other files that etcd needs ---
    certificates: tuple[Certificate, ...] = ()
    kubeadm_certificates: tuple[Certificate, ...] = ()  # only those that have expired
    missing_paths: tuple[str, ...] = ()  # named by its etcd, or by the one it would get
    supplied_files: tuple[str, ...] = ()  # missing, but judged as if they were installed
    donor: str = ""  # the host that has the `supplied_files`; empty if `--like` has them
    # HOST:KEY of RKE's state in etcd, if that has the `supplied_files`.
    stored_state: str = ""
    stored_state_problem: str = ""  # why that state, which was looked for, supplies none

    # --- Kubernetes ---
    api_server: bool = False  # a kube-apiserver runs on the host, or has a manifest there
    has_plain_api_server: bool = False  # no component is a static pod or RKE's container
    is_control_plane: bool = False  # of kubeadm; read only where etcd is a static pod
    moved_control_plane: MovedControlPlane | None = None  # read only where etcd is a static pod
    kubelet_change: str = ""  # how the kubelet has changed since its start; read only on Docker, if the member serves
    outdated_dependents: tuple[str, ...] = ()  # started before a certificate's renewal

    # --- the data ---
    data: DataDir | None = None
    run_dirs: tuple[RunDir, ...] = field(default=(), metadata=stored_as("keeps"))
    hold: Lease | None = None
    log: Log | None = None
    log_problem: Problem | None = None
    log_path: str | None = None
    log_wal: str | None = None  # directory of the WAL that was read, if it is not in `log_path`
    db: DbFacts | None = None
    db_problem: Problem | None = None
    received: tuple[int, ...] = ()  # indexes of the `*.snap.db` files received from a leader
    signs: tuple[LastWrite, ...] = ()
    made: float | None = None  # WAL directory's creation time by the node's clock; None if the filesystem has none
    moved: bool = False  # the log grew during the survey: etcd is running and writing
    check: DataCheck | None = None
    pair: DataPair | None = None  # where it is set, `log` and `db` are those of the pair and not of the files in place
    other_data: tuple[KeptData, ...] = ()  # databases ahead of its etcd or of its data directory, by file
    data_users: tuple[DataUser, ...] = ()  # those that the fence would not stop

    # --- etcd's status ---
    status: EtcdStatus | None = None
    status_problem: Problem | None = None
    members: tuple[LiveMember, ...] | None = None
    alarms: tuple[str, ...] | None = None
    etcd_user: str = ""  # whom etcd takes this node's etcdctl for; read only if authentication needs it
    ports: tuple[PeerPort, ...] = ()
    listen_addresses: tuple[str, ...] = ()  # etcd listens on them; the host has them
    # The addresses that call its peer port, and that it does not call. Read if it is the only member, or rejects peers.
    peer_callers: tuple[str, ...] | None = None
    answering_callers: tuple[str, ...] = ()  # those of them whose own peer port is open

    # --- causes of an outage ---
    last_error: str = ""  # the fatal error with which its etcd has exited
    wrapper_failed: bool = False  # that error is from k3s, RKE2 or Rancher, not from etcd
    exit_code: int = 0  # of its last stop; read only after repeated stops
    exit_error: str = ""  # the last error that it logged before that exit
    symptoms: Symptoms | None = None  # without the stops that our runs explain
    stoppers: tuple[str, ...] = ()  # read only after repeated stops
    flush_times: FlushTimes | None = None  # read only if its log shows it to be slow
    foreign_files: tuple[str, ...] = ()  # denied to its etcd, and owned by another user
    lost_addresses: tuple[str, ...] = ()  # etcd listens on them; the host lacks them
    lost_peer_addresses: tuple[str, ...] = ()  # advertised; it lacks and cannot reach them
    runs_with_old_ca: bool = False  # its etcd is unhealthy, and older than its CA file
    cgroup_drivers: tuple[tuple[str, str], ...] = ()  # (file, driver), if they differ
    removed_by: str = ""  # the run in this workstation's journal that removed its member

    @property
    def damage(self) -> str:
        """The damage that keeps etcd from starting on the files in place, or makes it serve less than it acknowledged."""
        return self.check.damage if self.check is not None else ""

    @property
    def is_outlier(self) -> bool:
        """Whether it does not serve, and is to be replaced because its content is not the one that is kept."""
        return self.check is not None and self.check.is_outlier

    @property
    def database_doubt(self) -> str:
        """Why the database that a recovery would use may lack writes that it has applied; empty if it is verified."""
        if self.pair is not None:
            return self.pair.base.doubt
        return self.check.unverified if self.check is not None else ""

    @property
    def name(self) -> str:
        return self.host.name

    @property
    def status_if_healthy(self) -> EtcdStatus | None:
        """The etcd status if the member answered a linearizable read, which shows that it has quorum; else None."""
        return self.status if self.status is not None and self.status.healthy else None

    @property
    def is_healthy(self) -> bool:
        """Whether the member answered a linearizable read."""
        return self.status_if_healthy is not None

    @property
    def has_member_data(self) -> bool:
        """Whether the data directory holds a member's data; False if it could not be read."""
        return self.data is not None and self.data.has_member

    @property
    def has_no_wal(self) -> bool:
        """Whether the data directory was read, and has no WAL. An etcd that crashes at its start leaves only `member/`."""
        return self.log_problem is not None and self.log_problem.kind == "missing"

    @property
    def own_containers(self) -> tuple[Container, ...]:
        """The node's own containers and their twins, without those that an open run created."""
        return tuple(container for container in self.containers if container.role is None)

    @property
    def running_containers(self) -> tuple[Container, ...]:
        """The containers in state "running" that have a network. For those of `Container.is_running`, see `active_containers`."""
        return tuple(c for c in self.containers if c.state == "running" and not c.is_isolated)

    @property
    def active_containers(self) -> tuple[Container, ...]:
        """The containers that have a network and are running, restarting or paused, as `Container.is_running` counts them."""
        return tuple(c for c in self.containers if c.is_running and not c.is_isolated)

    @property
    def is_accessible(self) -> bool:
        """Whether etcd can be stopped on this node: the SSH login worked and the runtime's CLI responds."""
        return self.reachable and self.cli_version is not None

    @property
    def is_answer_over_limit(self) -> bool:
        """Whether its instances are unknown only because the answer took too long or was too large."""
        return self.cli_problem is not None and self.cli_problem.kind in (TOO_SLOW, TOO_LARGE)

    def run_dir(self, run: str) -> RunDir | None:
        return next((run_dir for run_dir in self.run_dirs if run_dir.run == run), None)

    def open_run_dirs(self) -> Iterator[RunDir]:
        """Return the runs that began on this node and are neither finished nor undone."""
        return (run_dir for run_dir in self.run_dirs if run_dir.manifest and not run_dir.is_closed)

    @cached_property
    def _original_container_cache(self) -> dict[str, Container | None]:
        """The cache of `original_container`, by name. Each plan calls it about a hundred times."""
        return {}

    def original_container(self, name: str) -> Container | None:
        """Return the node's own etcd container: the one called `name`, or the one that a run renamed from `name`.

        There can be several renamed ones, because a supervisor may have created another since, or an earlier run may
        have left a backup. Prefer the one that had the name when an open run began, then the latest. If none has or had
        that name, take the one that is active or was when the open run began. A container that an open run renamed is
        the original whatever its name was. `cluster.instances.own_instance_name` determines `name`.
        """
        if name not in self._original_container_cache:
            self._original_container_cache[name] = self._find_original_container(name)
        return self._original_container_cache[name]

    def _find_original_container(self, name: str) -> Container | None:
        found = {identifier for run_dir in self.open_run_dirs() for identifier in run_dir.names}
        stood = {
            cid
            for run_dir in self.open_run_dirs()
            for cid, was in run_dir.names.items()
            if run_id_of_backup_name(was) is None
        }
        theirs = self.own_containers
        named = [c for c in theirs if c.name == name]
        aside = [c for c in theirs if c.name_before_backup == name]
        kept = sorted(aside, key=lambda c: (c.id in stood, c.id in found, c.created), reverse=True)
        rest = [c for c in theirs if name not in (c.name, c.name_before_backup)]
        others = sorted(
            rest,
            key=lambda c: (self._is_or_was_active(c), c.id in found or c.name_before_backup is None, c.created),
            reverse=True,
        )
        return next(iter([*named, *kept, *others]), None)

    def _is_or_was_active(self, container: Container) -> bool:
        """Return whether a container runs or has a restart policy, now or when an open run began."""
        policies = [
            container.restart_policy,
            *(run_dir.policies.get(container.id, "") for run_dir in self.open_run_dirs()),
        ]
        ran = any(container.id in run_dir.ran for run_dir in self.open_run_dirs())
        return container.is_running or ran or any(policy not in ("no", "") for policy in policies)

    def find_container(self, name: str) -> Container | None:
        return next((c for c in self.containers if c.name == name), None)


@dataclass(frozen=True)
class KeyComparison:
    """How a member's keys differ from those of a quorum. Kubernetes' heartbeats do not count.

    `differing` counts all such keys, and `own` those that are newer on the member or only there. `names` has the first few of
    the latter, and is not saved. `ahead` means that the member has applied more writes. `problem` says why nothing is known.
    """

    differing: int = 0
    own: int = 0
    ahead: bool = False
    problem: str = ""
    names: tuple[str, ...] = field(default=(), repr=False, compare=False)

    @property
    def may_have_more(self) -> bool:
        """Whether the member may hold the only copy of some writes."""
        return bool(self.own or self.ahead or self.problem)


@dataclass(frozen=True)
class Hashes:
    """The hashkv of every member at one revision. `found` maps a host to (hash, compact revision), or None if that failed.

    `behind` are the members that answer linearizable reads but lack that revision. `then` is the hash that the member
    which gave the proof now reports for the proof's revision. `keys` has the members whose hash differs from a quorum's.
    """

    revision: int
    found: Mapping[str, tuple[int, int] | None]
    behind: tuple[str, ...] = ()
    then: tuple[int, int] | None = None
    _: KW_ONLY
    keys: Mapping[str, KeyComparison] = field(default_factory=dict)

    @property
    def are_equal(self) -> bool | None:
        """Whether the members have the same content; None if a hash is missing or was taken after another compaction."""
        known = {value for value in self.found.values() if value is not None}
        compactions = {compacted for __, compacted in known}
        if self.behind or len(known) > len(compactions):
            return False
        if len(compactions) != 1 or None in self.found.values():
            return None
        return True


@dataclass(frozen=True)
class ContentComparison:
    """Whether two members have the same keys and values at `revision`, the highest that both have."""

    hosts: tuple[str, str]
    revision: int
    is_equal: bool


@dataclass(frozen=True)
class Survey:
    """The facts of all nodes at one time, in inventory order. `taken_at` is in ISO 8601, UTC.

    `decided` holds (commit, revision) by host, from a survey just before, for hosts that were ahead of the live
    cluster.
    """

    fleet: Fleet
    nodes: tuple[NodeFacts, ...]
    taken_at: str
    decided: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    same_content: frozenset[str] = frozenset()  # the hosts whose content is kept, if any differs
    content_hashes: Mapping[str, int | None] = field(default_factory=dict)  # by host, unless those hosts are a quorum
    binaries: Binaries | None = None
    _: KW_ONLY
    hashes: Hashes | None = field(default=None, compare=False)  # if the members were compared
    sightings: tuple[Sighting, ...] = ()
    # One for each pair that could be compared; None unless a member has failed etcd's initial corruption check.
    comparisons: tuple[ContentComparison, ...] | None = None
    without_etcd: Mapping[str, Datastore] = field(default_factory=dict)  # hosts that are not among the `nodes`

    @cached_property
    def derived_cache(self) -> dict[Hashable, Any]:
        """A cache for values derived from this survey, which is immutable and is queried thousands of times."""
        return {}

    @cached_property
    def healthy_nodes(self) -> tuple[NodeFacts, ...]:
        """The nodes whose etcd has quorum."""
        return tuple(node for node in self.nodes if node.is_healthy)

    @cached_property
    def healthy_statuses(self) -> tuple[EtcdStatus, ...]:
        """The status of each member that has quorum."""
        return tuple(status for node in self.nodes if (status := node.status_if_healthy) is not None)

    def node(self, name: str) -> NodeFacts:
        """Return the facts of the host called `name`; KeyError if there is none. A server without etcd has no facts."""
        for node in self.nodes:
            if node.name == name:
                return node
        if name in self.without_etcd:
            return NodeFacts(self.fleet.host(name), reachable=True)
        raise KeyError(name)

    def accessible_node(self, name: str) -> NodeFacts | None:
        """Return the facts of the host called `name`; None if there is none or it is not accessible."""
        return next((node for node in self.nodes if node.name == name and node.is_accessible), None)
