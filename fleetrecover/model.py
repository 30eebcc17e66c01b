"""The immutable types that all layers share: hosts, the inventory, remote commands, results and the transport.

Types that only one layer needs are defined in that layer's package.
"""

import posixpath
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Protocol, overload, runtime_checkable

from fleetrecover import bounds, limits
from fleetrecover.language import _

WAIT_LONGER = _("if the node is only slow, raise connect_timeout under [ssh] in hosts.toml")
"""The advice in every message about a timeout."""


@dataclass(frozen=True)
class SshSettings:
    """`[ssh]` of the inventory. Paths have ~ expanded, and `connect_timeout` is in seconds.

    If `user`, `port`, `key`, `gateway` or `gateway_key` is None, the SSH configuration supplies it. `client` is the SSH
    client to use: "paramiko", or "openssh" for the local ssh(1).
    """

    user: str | None = None
    port: int | None = None
    key: Path | None = None
    known_hosts: Path | None = None
    gateway: str | None = None
    gateway_key: Path | None = None
    connect_timeout: float = limits.CONNECT
    sudo: bool = False
    client: str = "paramiko"

    @property
    def timeout_factor(self) -> float:
        """The factor by which `connect_timeout` lengthens every wait on a node."""
        return limits.timeout_factor_for(self.connect_timeout)


@dataclass(frozen=True)
class EtcdSettings:
    """`[etcd]` of the inventory; the defaults are RKE1's.

    `runtime` is what runs etcd ("docker", "podman", "systemd" or "static-pod"), `unit` the name of its systemd unit.
    `binaries` is a directory on the workstation with etcd's programs, for k3s and RKE2 servers.
    """

    container: str = "etcd"
    cli: str = "docker"
    snapshots: str = "/opt/rke/etcd-snapshots"
    runtime: str = "docker"
    unit: str | None = None
    user: str | None = None  # for etcd's own authentication; only the transport knows the password
    password_file: Path | None = None
    binaries: Path | None = None

    @property
    def distribution(self) -> str:
        """The program "k3s" or "rke2" if `unit` names the service of one; else empty."""
        return {"k3s": "k3s", "rke2-server": "rke2"}.get((self.unit or "").removesuffix(".service"), "")


@dataclass(frozen=True)
class KubernetesSettings:
    """`[kubernetes]` of the inventory: containers to stop before and restart after a restore, in this order."""

    restart: tuple[str, ...] = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


@dataclass(frozen=True)
class S3Settings:
    """`[snapshots.s3]` of the inventory. It never holds credentials. None leaves a setting to boto3's defaults."""

    bucket: str
    endpoint: str | None = None
    folder: str | None = None
    region: str | None = None
    ca_file: Path | None = None
    path_style: bool | None = None

    @property
    def url(self) -> str | None:
        """The endpoint as a URL. RKE and k3s write it without a scheme, and mean HTTPS."""
        return self.endpoint if self.endpoint is None or "://" in self.endpoint else f"https://{self.endpoint}"


@dataclass(frozen=True)
class Host:
    """One `[[hosts]]` table: an etcd node. The per-host values win over `[ssh]`."""

    name: str
    address: str
    etcd_address: str | None = None
    user: str | None = None
    port: int | None = None
    key: Path | None = None
    gateway: str | None = None
    gateway_key: Path | None = None
    container: str | None = None
    runtime: str | None = None
    unit: str | None = None


@dataclass(frozen=True)
class Fleet:
    """The inventory: `hosts` in the order in which members are to join."""

    cluster: str
    hosts: tuple[Host, ...]
    ssh: SshSettings = field(default_factory=SshSettings)
    etcd: EtcdSettings = field(default_factory=EtcdSettings)
    kubernetes: KubernetesSettings = field(default_factory=KubernetesSettings)
    source: Path | None = None
    s3: S3Settings | None = None

    def host(self, name: str) -> Host:
        """Return the host called `name`; KeyError if there is none."""
        for host in self.hosts:
            if host.name == name:
                return host
        raise KeyError(name)

    def root_granting_cli(self, host: Host) -> str | None:
        """Return the container CLI that gives its users root access on a host; None if the runtime gives none.

        Docker's daemon runs as root. Rootless Podman gives no root access, and rootful Podman needs sudo like any other
        command.
        """
        kind = host.runtime or self.etcd.runtime
        cli = self.etcd.cli if kind == self.etcd.runtime else kind
        return cli if kind == "docker" and not posixpath.basename(cli).startswith("podman") else None


class Script(str):
    """Text of POSIX sh in which every value is quoted. Build it with `shell.syntax.sh`: `Script(text)` checks nothing."""

    @overload
    def __add__(self, other: Script) -> Script: ...
    @overload
    def __add__(self, other: str) -> str: ...
    def __add__(self, other: str) -> str:
        text = super().__add__(other)
        return Script(text) if isinstance(other, Script) else text

    def strip(self, chars: str | None = None) -> Script:
        return Script(super().strip(chars))

    def lstrip(self, chars: str | None = None) -> Script:
        return Script(super().lstrip(chars))

    def rstrip(self, chars: str | None = None) -> Script:
        return Script(super().rstrip(chars))


@dataclass(frozen=True)
class Command:
    """One remote command: a POSIX sh script and the limits on its result.

    - `script` is sent to `sh` on standard input, so its contents do not appear in the node's process list.
    - `shown` is the script with secrets masked, for plans, logs and the journal.
    - `timeout` is in seconds. It is also enforced on the node, so that no process outlives it.
    - `most` is the maximum number of bytes read from each output stream.
    - `after_good`: run only if the previous command in the batch exited with 0. Otherwise the exit code is 99.
    - `in_place`: the command only reads and needs no unique `$$`, so it runs without its own `sh`. Every Probe sets it.
    - `by_the_way`: the command is quick and not urgent, so it does not justify opening another SSH connection.
    - `writes`: the file or directory that the command fills and its final size in bytes, for a progress bar.
    """

    name: str
    script: Script
    timeout: float = limits.COMMAND
    ok_codes: tuple[int, ...] = (0,)
    shown: str = ""
    most: int = bounds.ANSWER
    after_good: bool = field(default=False, compare=False)
    in_place: bool = field(default=False, compare=False)
    by_the_way: bool = field(default=False, compare=False)
    writes: tuple[str, int] | None = field(default=None, compare=False)

    @property
    def display_text(self) -> str:
        """The text of the command that is safe to show and log."""
        return self.shown or self.script


@dataclass(frozen=True)
class Result:
    """The result of one remote command. Output is bytes, because WAL segments are also read this way."""

    command: Command
    exit_code: int
    stdout: bytes
    stderr: bytes

    @property
    def ok(self) -> bool:
        """Whether the exit code is one that the command accepts."""
        return self.exit_code in self.command.ok_codes

    @property
    def text(self) -> str:
        """Standard output as text; undecodable bytes are replaced."""
        return self.stdout.decode("utf-8", "replace")

    @property
    def error_text(self) -> str:
        """Standard error as text, stripped."""
        return self.stderr.decode("utf-8", "replace").strip()


ARRIVING: ContextVar[Callable[[int, int], None] | None] = ContextVar("arriving", default=None)
"""Called with the bytes received and expected, while a command runs that has printed `sending BYTES` to standard error."""


class Transport(Protocol):
    """Runs commands on hosts. `remote.SshTransport` is the implementation; the tests have a fake.

    Thread-safe. A connection to a host is opened on first use and reused.
    """

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        """Run the commands in order over one channel, and return one result each, whatever the exit codes.

        Each command's stdin is /dev/null. A failure skips only the following commands that have `after_good`. Raises
        Unreachable, HostKeyProblem, LoginFailed or SudoFailed before anything has run, and OutcomeUnknown afterwards.
        """

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        """Run one command with `source` streamed to its standard input."""

    def download(
        self, host: Host, command: Command, sink: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        """Run one command and stream its standard output into `sink`; the Result's stdout is empty."""

    def relay(
        self,
        source: Host,
        read: Command,
        destination: Host,
        write: Command,
        progress: Callable[[int], None] | None = None,
    ) -> tuple[Result, Result]:
        """Stream the output of `read` on one host to the input of `write` on another, through this machine.

        Returns both results, both accepted. Raises CommandFailed, or the RemoteError of the side that failed.
        """

    def close(self) -> None:
        """Close every connection. Safe to call twice."""


@runtime_checkable
class ReportingTransport(Protocol):
    """A transport that reports long waits to the operator."""

    def pausing(self, nodes: Sequence[str], text: str, limit: float) -> AbstractContextManager[None]:
        """Return a context that reports a deliberate wait on these nodes, with its reason and its limit in seconds."""
