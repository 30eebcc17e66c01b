"""The interface between a runtime (Docker, Podman, systemd, static pods) and the rest of the program.

Each method returns a Probe, an Action or a value, and has no side effects. An *instance* is one container, service or
pod. Its *definition*, which says how it is started, is opaque to callers and is only passed back to the runtime that it
came from. `tests/runtime/contract.py` tests what every runtime must do.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import Container, Definition, Role
from fleetrecover.model import Command, Script
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import Dependent, RestoredIdentity, RestoreTool
from fleetrecover.shell.schedule import Schedule, SchedulePaths

LOOPBACK = "http://127.0.0.1:2379"
"""The client URL of an isolated etcd, on the loopback of its own network namespace."""


@dataclass(frozen=True)
class InstanceState:
    """An instance's current state. `made_by` is the id of the run that created it.

    `status` is "running", "restarting", "paused", "created", "exited" or "dead".
    """

    id: str
    status: str
    made_by: str | None = None
    lacks_listener: bool = False  # of a k3s or RKE2 service, which starts its etcd some time after itself

    @property
    def is_running(self) -> bool:
        return self.status == "running"

    @property
    def has_exited(self) -> bool:
        """Whether its process has exited and is not being restarted."""
        return self.status in ("exited", "dead")


@dataclass(frozen=True)
class Listed:
    """A node's raw instance listing, which only its runtime can read. `wanted` is the name in the inventory."""

    rows: tuple[Mapping[str, Any], ...]
    wanted: str = ""


@dataclass(frozen=True)
class Defined:
    """An instance's name, its status, and its whole definition."""

    name: str
    status: str
    definition: Definition


class Read(Protocol):
    """Runs another probe on the node that is being surveyed. Raises FormatError, RemoteError."""

    def __call__[T](self, probe: Probe[T]) -> T:
        """Return the probe's value."""
        ...


@dataclass(frozen=True)
class MemberIdentity:
    """The identity for a member: its name, the address in its URLs and its host name."""

    name: str
    address: str
    hostname: str


class ManualCommands(Protocol):
    """The commands and terms for this runtime that messages suggest to the operator.

    Each command quotes its own arguments, which may come from a node or a snapshot. Only `words` is shell text already.
    """

    @property
    def noun(self) -> str:
        """The word for an instance: "container", "service" or "pod"."""
        ...

    @property
    def engine(self) -> str:
        """The word for the runtime: "container runtime" or "systemd"."""
        ...

    def of_version(self, version: str) -> str:
        """Describe what a host needs in order to run this version of etcd."""
        ...

    def list(self) -> str: ...

    def stop(self, name: str) -> str:
        """Return the command that stops an instance gracefully."""
        ...

    def start(self, name: str) -> str: ...

    def rename(self, name: str, to: str) -> str: ...

    def remove(self, name: str) -> str: ...

    def autostart(self, names: str) -> str:
        """Return the command that makes an instance start automatically."""
        ...

    def no_autostart(self, name: str) -> str:
        """Return the command that keeps an instance from starting automatically."""
        ...

    def copy_out(self, name: str, path: str, to: str) -> str:
        """Return the command that copies a directory out of an instance."""
        ...

    def when_mute(self, error_output: str, typed: Callable[[str], str]) -> str:
        """Return advice for a runtime that does not respond. `error_output` is its error output, in lower case."""
        ...

    def logs(self, name: str) -> str:
        """Return the command that shows an instance's last log lines."""
        ...

    def etcdctl(self, instance: Container, words: str) -> str:
        """Return the command that runs etcdctl against a running instance."""
        ...

    def get_image(self, image: str) -> str: ...

    def definition(self) -> str:
        """Describe the input that `--like` takes, as a phrase that follows "give"."""
        ...


class Definitions(Protocol):
    """Reads and derives definitions. A derived definition changes one aspect and preserves everything else."""

    def config(self, definition: Definition) -> EtcdConfig:
        """Return the definition's etcd settings. Raises Unsupported for a command that cannot be rewritten."""
        ...

    def isolated(
        self,
        definition: Definition,
        *,
        name: str,
        data: str,
        wal: str | None,
        run: str,
        force: bool = True,
        extra: Mapping[str, str] | None = None,
    ) -> Definition:
        """Derive a definition for a copy of the data at `data` and `wal`, without a network or autostart.

        `force` adds --force-new-cluster. Raises Unsupported if the data is not on the node's own filesystem.
        """
        ...

    def plain(self, definition: Definition, *, name: str, run: str, role: Role) -> Definition:
        """Derive a definition without --force-new-cluster, labelled with the run and role."""
        ...

    def joiner(self, definition: Definition, *, name: str, initial_cluster: Mapping[str, str] | str) -> Definition:
        """Derive a definition for a newly added member: the given initial cluster, state `existing`, and no autostart."""
        ...

    def joins_itself(self, definition: Definition) -> str:
        """Return why this etcd can only join through its own service, and what to do; empty if `joiner` works."""
        ...

    def within(self, definition: Definition) -> str:
        """Return the distribution that embeds this etcd and joins its servers itself, such as "k3s"; else empty."""
        ...

    def as_member(
        self, definition: Definition, hostname: str, to: Callable[[str], MemberIdentity]
    ) -> tuple[Definition, tuple[str, ...]]:
        """Derive another host's definition from this one of `hostname`. Also return a description of each replacement.

        `to` gets the source member's name, and returns the new identity.
        """
        ...

    def autostarting(self, definition: Definition, policy: str) -> Definition: ...

    def on_host(self, definition: Definition, path: str) -> str | None:
        """Return the host path of a path that etcd sees; None if it is not on the host."""
        ...

    def recorded(self, value: Any, source: str) -> tuple[Definition, str] | None:
        """Parse the output of `record`, or a `--like` file, into etcd's definition and host name; None if it has no
        etcd.

        Raises FormatError, Refused, Unsupported.
        """
        ...

    def files(self, definition: Definition) -> tuple[str, ...]:
        """Return the host paths of the files and directories that must exist before it starts."""
        ...

    def own_mount(self, definition: Definition, path: str) -> bool:
        """Return whether this directory of etcd's is a mount point, which etcd cannot recreate."""
        ...

    def check_isolated(self, definition: Definition) -> None:
        """Raise Refused unless the definition has no network and no autostart."""
        ...

    def check_isolation(self, definition: Definition) -> None:
        """Raise Refused if the definition has --force-new-cluster and is not isolated."""
        ...

    def check_no_force(self, definition: Definition) -> None:
        """Raise Refused if the definition has --force-new-cluster."""
        ...

    def secrets(self, definition: Definition) -> tuple[str, ...]:
        """Return the secrets in the definition, which must never be shown."""
        ...

    def masked(self, definition: Definition) -> Definition: ...

    def shown(self, definition: Definition) -> str:
        """Return the command that starts it, with secrets masked."""
        ...

    def pasted(self, definition: Definition) -> str:
        """Return a shell command that recreates and starts it, with secrets included."""
        ...

    def created(self, definition: Definition) -> str | None:
        """Return a shell command that recreates it without starting it; None if the runtime cannot do that."""
        ...

    def document(self, definition: Definition) -> Mapping[str, Any]: ...


class Images(Protocol):
    """Finds and transfers images. For a runtime without containers, an image is etcd's binaries."""

    def has_image(self, reference: str) -> Probe[str | None]:
        """Return a probe for an image's id, which is None if the node lacks the image."""
        ...

    def etcd_images(self) -> Probe[tuple[str, ...]] | None:
        """Return a probe for the node's images of etcd; None if `created_from` has no use for them."""
        ...

    def created_from(self, definition: Definition, image: str) -> str | None:
        """Return one line that creates the instance from another image, stopped; None if none is exact and free of secrets."""
        ...

    def missing_networks(self, definition: Definition) -> Probe[tuple[str, ...]] | None:
        """Return a probe for the networks that a new instance needs and the node lacks; None if it needs none."""
        ...

    def save_image(self, reference: str) -> Command:
        """Return the command that writes an image to standard output."""
        ...

    def load_image(self, reference: str, image_id: str) -> Action:
        """Return the action that loads an image from standard input and tags it as `reference`."""
        ...


class Dependents(Protocol):
    """Controls the instances that depend on etcd on the same node, such as the API server."""

    def dependents(self, names: Sequence[str]) -> Probe[tuple[Dependent, ...]]:
        """Return a probe for the state of those named instances that exist."""
        ...

    def stop_dependents(self, paths: RunPaths, names: Sequence[str]) -> Action:
        """Return the action that stops them and records which were running."""
        ...

    def start_dependents(self, names: Sequence[str]) -> Action:
        """Return the action that starts them in the given order."""
        ...


class Restoring(Protocol):
    """Restores, tests, saves and schedules snapshots."""

    def restore_tool(self, image: str) -> Probe[RestoreTool]: ...

    def restore_into(
        self,
        image: str,
        tool: RestoreTool,
        paths: RunPaths,
        part: str,
        identity: RestoredIdentity,
        *,
        size: int,
        bump: int,
        owner: str,
    ) -> Action:
        """Return the action that restores the run's snapshot into the directory `part`, without a network."""
        ...

    def boot_proof(self, image: str, paths: RunPaths, name: str, environment: Sequence[str]) -> Action:
        """Return the action that boots the restored trial data without a network."""
        ...

    def save_by_copy(self, ctl: Etcdctl, inside: str, work: str, *, need: int) -> Action:
        """Return the action that saves a snapshot when etcd's data is not on the node's own filesystem."""
        ...

    def scheduler(self) -> Probe[str]: ...

    def schedule_script(
        self, ctl: Etcdctl, name: str, inside: str, on_host: str, paths: SchedulePaths, wanted: Schedule
    ) -> str: ...


class Instances(Protocol):
    """Probes and actions for instances. Every action checks the state first, so it is safe to repeat."""

    def version(self) -> Probe[str]:
        """Return a probe for the runtime's version, which fails if the runtime does not respond."""
        ...

    def listing(self, name: str) -> Probe[Listed]:
        """Return a probe for all instances, in any state, that may be an etcd or belong to a run. `name` is the
        expected one.
        """
        ...

    def instances(self, listed: Listed, read: Read) -> tuple[Container, ...]:
        """Return the listed instances that are an etcd. Raises FormatError, RemoteError."""
        ...

    def names(self, listed: Listed) -> tuple[str, ...]: ...

    def defined(self, name: str, read: Read) -> Defined | None:
        """Return the named instance, whatever it runs; None if there is none. Raises Unsupported, Refused, RemoteError."""
        ...

    def helpers(self, listed: Listed) -> tuple[tuple[str, str], ...]:
        """Return the name and state of each related instance that is not an etcd."""
        ...

    def state(self, name: str) -> Probe[InstanceState | None]:
        """Return a probe for an instance's current state, which is None if it does not exist."""
        ...

    def logs(self, name: str, lines: int) -> Probe[str]:
        """Return a probe for an instance's last log lines across its restarts, as `etcd.output.parse_log_records` takes them."""
        ...

    @property
    def has_login(self) -> bool:
        """Whether the operator has given an etcd user and password."""
        ...

    @property
    def stretch(self) -> float:
        """The factor of etcdctl's timeouts."""
        ...

    def exec(
        self, name: str, environment: Sequence[tuple[str, str | None]], words: Sequence[str], *, stdin: bool = False
    ) -> tuple[str, ...]:
        """Return the argv that runs a program with the instance's network and files. A None variable is inherited.

        Only with `stdin` is the program sure to get the standard input.
        """
        ...

    def ask(self, name: str, environment: Sequence[tuple[str, str]], words: Sequence[str]) -> Script:
        """Return a script that does the same as `exec` for a read-only query, in the fastest way available."""
        ...

    def etcdctl(self, instance: Container) -> Etcdctl: ...

    def ctl_of(self, definition: Definition, name: str) -> Etcdctl:
        """Return the etcdctl client for an instance that is started from this definition under this name."""
        ...

    def in_use_guard(self, data: str, wal: str) -> list[Script]:
        """Return script lines that exit with STILL_RUNNING if anything is running that may write below `data` or `wal`."""
        ...

    def record(self, paths: RunPaths, ids: Sequence[str], data: str) -> Action:
        """Return the action that records, once and before any change, `containers.json` for undo and whether data exists."""
        ...

    def fence(self, identity: str, name: str, backup_name: str, *, paused: bool = False) -> Action:
        """Return the action that stops an instance, keeps it stopped across reboots, and renames it `backup_name`."""
        ...

    def launch(self, definition: Definition, name: str) -> Action:
        """Return the action that creates and starts an instance, with no secret on a command line.

        Raises Unsupported if its environment cannot be passed.
        """
        ...

    def preserve(self, definition: Definition, name: str, run: str) -> Action:
        """Return the action that creates a stopped twin of an instance that is removed when it stops; a no-op if none is."""
        ...

    def start_own(self, identity: str, name: str, policy: str, data: str = "") -> Action:
        """Return the action that starts the node's own instance with its original name, autostart and definition."""
        ...

    def offer(self, identity: str, name: str, timeout: int) -> Action | None:
        """Return the action that hands the instance to the program that starts it, or None if there is no such program.

        The action prints WAITING unless the instance starts within `timeout` seconds.
        """
        ...

    def put_back(self, identity: str, name: str, policy: str, *, start: bool) -> Action:
        """Return the action that restores an instance's name and autostart, and starts it if `start` is set."""
        ...

    def start(self, name: str) -> Action:
        """Return the action that starts a stopped instance. It does nothing if the instance is running."""
        ...

    def restart(self, name: str) -> Action:
        """Return the action that stops an instance gracefully and starts it again."""
        ...

    def stop(self, name: str) -> Action: ...

    def remove(self, name: str, run: str) -> Action:
        """Return the action that stops and removes an instance, if that run created it."""
        ...

    def remove_kept(self, identity: str, name: str) -> Action:
        """Return the action that removes a backup instance, if it still has that name and is not running."""
        ...

    def remove_trials(self, backup_root: str) -> Action:
        """Return the action that removes whatever trials have left."""
        ...

    def rename(self, identity: str, was: str, name: str) -> Action:
        """Return the action that restores the name of an instance, which may be running, unless that name is taken."""
        ...

    def autostart(self, name: str, policy: str) -> Action:
        """Return the action that sets an instance's restart policy."""
        ...

    def stop_unit(self, paths: RunPaths, unit: str, name: str, targets: Sequence[tuple[str, str, bool]]) -> Action:
        """Return the action that stops a blocked unit and keeps its instances as backups: (id, backup name, paused)."""
        ...

    def release_unit(self, paths: RunPaths, unit: str, name: str, *, remakes: bool) -> Action:
        """Return the action that unblocks a unit, and starts it if it was active before."""
        ...


class Runtime(Instances, Definitions, Images, Dependents, Restoring, Protocol):
    """The runtime that runs etcd on one node."""

    @property
    def name(self) -> str:
        """The runtime's name in the inventory."""
        ...

    @property
    def cli(self) -> str:
        """The runtime's command-line tool."""
        ...

    @property
    def manual_commands(self) -> ManualCommands: ...

    def cannot_fence(self, version: str) -> str:
        """Return why this version of the runtime cannot keep etcd from starting automatically; empty if it can."""
        ...
