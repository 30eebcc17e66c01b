"""`Hosts`: the current state of a lab's hosts, and access to them without SSH."""

import subprocess
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import host, rke
from fleetrecover.lab.client import Client, Tls
from fleetrecover.lab.host import LabHost
from fleetrecover.lab.kinds import host_kind_of
from fleetrecover.lab.layout import GATEWAY, UNITS, HostSpec, LabState
from fleetrecover.lab.lock import hold_lock
from fleetrecover.lab.system import LabError, run_program, wait_until
from fleetrecover.language import _

Progress = Callable[[str], None]


def discard_progress(_: str) -> None:
    """Discard a progress message."""


class Hosts:
    """A lab's hosts with their names, addresses and paths. Each kind of host acts on them through this class."""

    def __init__(self, state: LabState, progress: Progress = discard_progress) -> None:
        self._state = state
        self._progress = progress

    # --- what it is made of ---

    @property
    def name(self) -> str:
        """The lab's name, which is the cluster's name in the inventory."""
        return self._state.name

    @property
    def directory(self) -> Path:
        return self._state.path

    @property
    def inventory(self) -> Path:
        return self._state.path / "hosts.toml"

    @property
    def version(self) -> str:
        return self._state.etcd

    @property
    def state(self) -> LabState:
        """Names, addresses, places."""
        return self._state

    @property
    def hosts(self) -> tuple[LabHost, ...]:
        """The hosts as they are at this moment."""
        return tuple(host.probe_lab_host(self._state, spec) for spec in self._state.hosts)

    def host(self, name: str) -> LabHost:
        return host.probe_lab_host(self._state, self._find_host_spec(name))

    # --- access without SSH ---

    def exec(
        self, name: str, argv: Sequence[str], input: bytes | None = None, timeout: float = 120.0
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a program in a host as root, through its namespaces. The exit code is the caller's to judge."""
        return run_program(host.build_nsenter_argv(self.pid(name), argv), check=False, input=input, timeout=timeout)

    def write(self, name: str, path: str, content: bytes, mode: str = "644") -> None:
        """Write a file on a host, and the directories above it. One that is being run is replaced, not written into."""
        script = 'mkdir -p "${1%/*}" && cat >"$1.new" && chmod "$2" "$1.new" && mv "$1.new" "$1"'
        run_program(host.build_nsenter_argv(self.pid(name), ["sh", "-c", script, "write", path, mode]), input=content)
        self.flush(name)

    def shell(self, name: str, script: str, timeout: float = 120.0) -> str:
        """Run a piece of sh in a host and return its output; LabError when it fails.

        It sets up a state that is meant to have lasted a while, so the disk is flushed. `exec` does not flush.
        """
        argv = host.build_nsenter_argv(self.pid(name), ["sh", "-c", script])
        done = run_program(argv, timeout=timeout)
        self.flush(name)
        return done.stdout.decode("utf-8", "replace")

    def flush(self, *names: str) -> None:
        """Flush the disks of these hosts (default: all), so that a power cut loses nothing that is written by now."""
        self._run_on_hosts(lambda spec: host.flush_disk(self._state.host_directory(spec)), names or None)

    def etcdctl(self, name: str, *args: str, timeout: float = 60.0) -> subprocess.CompletedProcess[str]:
        """Run etcdctl where the host's etcd runs, with endpoint and certificates."""
        done = self.exec(name, host_kind_of(self._find_host_spec(name)).etcdctl(args), timeout=timeout)
        texts = (done.stdout.decode("utf-8", "replace"), done.stderr.decode("utf-8", "replace"))
        return subprocess.CompletedProcess(done.args, done.returncode, *texts)

    def ssh_argv(self, name: str, *command: str, user: str = "root") -> list[str]:
        """A command line of the real ssh that logs in to a host."""
        options = [
            "BatchMode=yes",
            "IdentitiesOnly=yes",
            "StrictHostKeyChecking=yes",
            f"UserKnownHostsFile={self.directory / 'known_hosts'}",
            "GlobalKnownHostsFile=/dev/null",
            "ConnectTimeout=10",
        ]
        flags = [part for option in options for part in ("-o", option)]
        key = str(self.directory / "id_ed25519")
        return ["ssh", "-F", "/dev/null", "-i", key, *flags, f"{user}@{self._find_host_spec(name).address}", *command]

    @property
    def tls(self) -> Tls:
        """The TLS files for an etcd client on this machine."""
        folder = self.directory / "pki"
        return Tls(folder / "kube-ca.pem", folder / "client.pem", folder / "client-key.pem")

    def client(self, timeout: float = 10.0) -> Client:
        """An etcd client on this machine, past SSH and Docker."""
        version = rke.parse_version_tuple(self.version)
        api = "/v3alpha" if version < (3, 3) else "/v3beta" if version < (3, 4) else "/v3"
        members = {spec.name: spec.address for spec in self._state.hosts}
        client = Client(members, self.tls, api, timeout)
        client.ports = {spec.name: GATEWAY for spec in self._state.hosts if spec.runtime in UNITS and version >= (3, 5)}
        return client

    def wait_healthy(self, names: Iterable[str] | None = None, timeout: float = 60.0) -> None:
        """Wait until the members (default: all) are healthy, which needs quorum."""
        client = self.client()
        for name in names or [spec.name for spec in self._state.hosts]:
            wait_until(lambda name=name: client.healthy(name), _("etcd on {name} to be healthy", name=name), timeout)  # type: ignore[misc]

    def import_image(
        self, name: str, reference: str, tar: Path, changes: Sequence[str], engine: str = "docker"
    ) -> None:
        """Import an image into a host's container runtime, unless it has one of that name."""
        if self.exec(name, [engine, "image", "inspect", "--format={{.Id}}", reference]).returncode == 0:
            return
        options = [f"--change={change}" for change in changes]
        with tar.open("rb") as source:
            argv = [engine, "import", *options, "-", reference]
            run_program(host.build_nsenter_argv(self.pid(name), argv), stdin=source, timeout=180)

    # --- helper methods ---

    def _hold_lock(self) -> AbstractContextManager[None]:
        return hold_lock(lock_path(self.directory))

    def _find_host_spec(self, name: str) -> HostSpec:
        for spec in self._state.hosts:
            if spec.name == name:
                return spec
        raise InputError(
            _("lab {lab} has no host {host!r}", lab=self.name, host=name),
            hint=", ".join(spec.name for spec in self._state.hosts),
        )

    def pid(self, name: str) -> int:
        """The host's first process; LabError when it is powered off."""
        pid = self.host(name).pid
        if pid is None:
            raise LabError(_("{name} is powered off", name=name), hint=f"fleetrecover lab break {name} power-on")
        return pid

    def _run_on_hosts[T](self, work: Callable[[HostSpec], T], names: Iterable[str] | None = None) -> list[T]:
        """Run `work` on the hosts (default: all) in parallel. The first failure is raised after all have finished."""
        specs = [self._find_host_spec(name) for name in names] if names is not None else list(self._state.hosts)
        with ThreadPoolExecutor(max_workers=max(1, len(specs))) as pool:
            futures = [pool.submit(work, spec) for spec in specs]
        return [future.result() for future in futures]


def lock_path(path: Path) -> Path:
    """Return the lock file of the lab in that directory."""
    return path.with_name(f".{path.name}.lock")
