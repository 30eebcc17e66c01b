"""The kinds of lab hosts. Docker as in RKE1 is here; services, pods and distributions have their own modules.

To add a kind, implement `HostKind` and list it in KINDS.
"""

import json
import shlex
import socket
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from fleetrecover.errors import InputError
from fleetrecover.lab import files, image, rke, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.crio import Crio
from fleetrecover.lab.debian import Debian
from fleetrecover.lab.docker_pods import DockerPod
from fleetrecover.lab.layout import UNITS, HostSpec, LabState
from fleetrecover.lab.packages import Progress
from fleetrecover.lab.podman import Podman
from fleetrecover.lab.pods import StaticPod
from fleetrecover.lab.rancher import Distribution
from fleetrecover.lab.services import SystemdHost
from fleetrecover.lab.system import wait_until
from fleetrecover.language import _


class HostKind(Protocol):
    """What runs a host's etcd, seen from the machine below the lab."""

    @property
    def tools(self) -> tuple[str, ...]:
        """Programs that this machine must have for it."""
        ...

    @property
    def root(self) -> Path:
        """The lower directory of the host's root overlay: this machine's root, or another system's."""
        ...

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Return the last lines of the host's boot script, which never exit."""
        ...

    def answers(self, pid: int) -> bool:
        """Return whether the runtime is up on the host whose first process is `pid`."""
        ...

    def log(self, directory: Path) -> Path:
        """Return the runtime's log file. `directory` is the host's."""
        ...

    def revive(self, lab: HostAccess, spec: HostSpec) -> None:
        """Start the runtime again if it was stopped."""
        ...

    def fetch(self, version: str, progress: Progress) -> None:
        """Download or build that version of etcd, before any host is created."""
        ...

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Make the host's etcd in that version, and start it; there is none yet."""
        ...

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Stop the host's etcd gracefully and remove it. Its data stays."""
        ...

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """Kill and remove the host's etcd. Its data stays."""
        ...

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove every etcd instance, including those that a recovery created or fenced. Data stays."""
        ...

    def state(self, lab: HostAccess, name: str) -> str:
        """Return "running", or the runtime's word for etcd's state."""
        ...

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """The command that runs etcdctl on the host, with endpoint and certificates."""
        ...


class Docker:
    """A dockerd on each host, and RKE1's container."""

    tools = ("dockerd", "containerd", "runc", "docker")
    root = Path("/")

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Start the daemon and what /etc/lab.local adds, and wait."""
        local = "[ ! -f /etc/lab.local ] || sh /etc/lab.local"
        return f"set +e\nlab-dockerd start\n{local}\nwhile :; do sleep 86400 & wait $!; done\n"

    def answers(self, pid: int) -> bool:
        """Whether the host's dockerd responds on its socket."""
        if not Path(f"/proc/{pid}/root/run/docker.pid").exists():
            return False  # a request to systemd's socket would start it
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
                connection.settimeout(5)
                connection.connect(f"/proc/{pid}/root/run/docker.sock")
                connection.sendall(b"GET /_ping HTTP/1.0\r\nHost: docker\r\n\r\n")
                return b" 200 " in connection.recv(64)
        except OSError:
            return False

    def log(self, directory: Path) -> Path:
        return directory / "disk/var/log/dockerd.log"

    def revive(self, lab: HostAccess, spec: HostSpec) -> None:
        """Start dockerd and check twice, because one that is still exiting responds briefly and blocks a new one."""

        def probe_or_start() -> bool:
            if self.answers(lab.pid(spec.name)):
                return True
            if lab.exec(spec.name, ["pgrep", "-x", "dockerd"]).returncode != 0:
                lab.shell(spec.name, "lab-dockerd start")
            return False

        def answers_twice() -> bool:
            first = probe_or_start()
            time.sleep(0.3)
            return first and probe_or_start()

        wait_until(answers_twice, f"{spec.name}'s dockerd", timeout=90, interval=0.2)

    def fetch(self, version: str, progress: Progress) -> None:
        """Make its image."""
        image.build_etcd_image(version, progress)

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """`docker run`, or `docker create`."""
        state = lab.state
        lab.import_image(
            spec.name, rke.rke_etcd_image_name(version), image.build_etcd_image(version, print), image.ETCD_CHANGES
        )
        run = rke.build_etcd_run_argv(spec, state.hosts, version, internal=state.internal, election=state.election)
        made = run if start else ["docker", "create", *(word for word in run[2:] if word != "--detach")]
        lab.shell(spec.name, shlex.join(made))

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Stop the container, then remove it."""
        lab.shell(spec.name, "docker stop --time=30 etcd; docker rm etcd")

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """docker rm -f etcd"""
        lab.shell(spec.name, "docker rm --force etcd")

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove every container on the host, except a worker's own pods, which would only be made again."""
        listed = "docker ps --all --format '{{.ID}} {{.Names}}' | awk '$2 !~ /^k8s_main_/ { print $1 }'"
        lab.shell(spec.name, f'ids=$({listed}); [ -z "$ids" ] || docker rm --force --volumes $ids')

    def state(self, lab: HostAccess, name: str) -> str:
        asked = lab.exec(name, ["docker", "inspect", "--format={{.State.Status}}", "etcd"])
        return asked.stdout.decode().strip() if asked.returncode == 0 else _("no container")

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """In the container, whose environment names endpoint and certificates."""
        return ["docker", "exec", "etcd", "etcdctl", *words]


_DAEMON = {
    **dict.fromkeys(("iptables", "ip6tables", "ip-forward", "ip-masq"), False),
    "bridge": "none",
    "storage-driver": "overlay2",
    "seccomp-profile": files.SECCOMP,
}
_ENABLE_DOCKER = f"""\
echo '{json.dumps(_DAEMON)}' >/etc/docker/daemon.json
printf '[Manager]\\nDefaultEnvironment={files.FRUGAL}\\n' >/etc/systemd/system.conf
systemctl --root=/ add-wants {systemd.TARGET} docker.socket docker.service
cat >/usr/local/sbin/lab-dockerd <<'END'
#!/bin/sh
[ "$1" != crash ] || set -- kill --signal=KILL
exec systemctl "$@" docker.service
END
"""


class _BootedDocker(Docker):
    """RKE1's container on a host that boots systemd, which runs Docker's packaged service and socket."""

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Become systemd."""
        return systemd.build_init_script(state, spec, setup=_ENABLE_DOCKER)

    def log(self, directory: Path) -> Path:
        """Return the boot log. dockerd logs to the host's journal."""
        return directory / "boot.log"


KINDS: dict[str, HostKind] = {
    "docker": Docker(),
    "docker-systemd": _BootedDocker(),
    "systemd": SystemdHost(),
    "debian": Debian(),
    "static-pod": StaticPod(),
    "static-pod-docker": DockerPod(),
    "cri-o": Crio(),
    "podman": Podman(),
    **{own: Distribution(own, unit) for own, unit in UNITS.items()},
}
"""By their names on the lab; in the inventory k3s and RKE2 are services, and every engine's pod is `static-pod`."""


def host_kind_of(spec: HostSpec) -> HostKind:
    """What runs that host's etcd."""
    return KINDS[spec.runtime]


def parse_host_runtimes(text: str, nodes: int) -> tuple[str, ...]:
    """One for each host, from `docker`, or `docker,systemd,systemd`. InputError, naming it, for what is not built."""
    words = tuple(text.split(","))
    unknown = next((word for word in words if word not in KINDS), None)
    if unknown is not None:
        raise InputError(
            _("unknown lab runtime {unknown!r}", unknown=unknown), hint=_("one of: {choices}", choices=", ".join(KINDS))
        )
    if len(set(words)) > 1 and not UNITS.keys().isdisjoint(words):
        raise InputError(_("k3s and RKE2 servers only join servers of their own kind"), hint=_("give one runtime"))
    if len(words) not in (1, nodes):
        raise InputError(
            _("{count} runtimes for {nodes} hosts", count=len(words), nodes=nodes),
            hint=_("give one runtime, or one per host"),
        )
    return words if len(words) == nodes else words * nodes


def fetch_etcd_for_hosts(state: LabState, progress: Progress) -> None:
    """Fetch the lab's etcd version for each kind of host that it has."""
    for name in dict.fromkeys(spec.runtime for spec in state.hosts):
        KINDS[name].fetch(state.etcd, progress)
