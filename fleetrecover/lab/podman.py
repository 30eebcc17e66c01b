"""A host of the lab that is a Debian 13, with RKE1's container in its podman, and systemd to start that at boot.

podman can change a restart policy, and so be recovered, from 5.1 on, which Debian 12 and Ubuntu 24.04 have not. The host has a
root directory of its own for it, made once by debootstrap.
"""

import shlex
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import apt, image, rke, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import HostSpec, LabState
from fleetrecover.lab.packages import Progress, cache_directory, create_directory_atomically
from fleetrecover.lab.services import SystemdHost
from fleetrecover.lab.system import find_tool, run_program
from fleetrecover.language import _

SUITE = "trixie"
PACKAGES = ("systemd", "podman", "crun", "openssh-server", "sudo", "iproute2", "procps", "psmisc", "ca-certificates")
SETTINGS = """\
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
[containers]
log_driver = "k8s-file"
pids_limit = 0
"""
"""The lab's systemd has neither a bus nor a journal, which podman would use, nor this machine's controllers."""


def root_directory() -> Path:
    return cache_directory() / f"debian-{SUITE}-podman-{apt.query_dpkg_architecture()}"


class Podman(SystemdHost):
    """podman, and what starts its containers at boot."""

    @property
    def root(self) -> Path:
        """The Debian root filesystem."""
        return root_directory()

    def fetch(self, version: str, progress: Progress) -> None:
        """Make the root directory, and etcd's image. Raises InputError where it cannot be had."""
        image.build_etcd_image(version, progress)
        if root_directory().is_dir():
            return
        debootstrap = find_tool("debootstrap")
        if debootstrap is None:
            raise InputError(
                _("a host with podman needs debootstrap"), hint="apt-get install -y debootstrap debian-archive-keyring"
            )
        mirrors = apt.list_mirror_urls(apt.read_apt_sources())
        mirror = next((each for each in mirrors if apt.download_url(f"{each}/dists/{SUITE}/InRelease")), None)
        if mirror is None:
            raise InputError(
                _("no package mirror of this machine has Debian's {suite}, whose podman is new enough", suite=SUITE)
            )
        progress(_("building a Debian {suite} image with podman (a minute or two, first time only)", suite=SUITE))
        with create_directory_atomically(root_directory()) as tree:
            wanted = f"--include={','.join(PACKAGES)}"
            run_program([debootstrap, "--variant=minbase", wanted, SUITE, str(tree), mirror], timeout=900)

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Become systemd."""
        return systemd.build_init_script(state, spec)

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """`podman run`, or `podman create`, as RKE1 would."""
        lab.write(spec.name, "/etc/containers/containers.conf", SETTINGS.encode())
        lab.shell(spec.name, f"systemctl add-wants {systemd.TARGET} podman-restart.service")
        lab.import_image(
            spec.name,
            rke.rke_etcd_image_name(version),
            image.build_etcd_image(version, print),
            image.ETCD_CHANGES,
            "podman",
        )
        state = lab.state
        _, _, *words = rke.build_etcd_run_argv(
            spec, state.hosts, version, internal=state.internal, election=state.election
        )
        made = [word for word in words if word != "--detach"]
        lab.shell(spec.name, shlex.join(["podman", *(("run", "--detach") if start else ("create",)), *made]))

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Stop the container, then remove it."""
        lab.shell(spec.name, "podman stop --time=30 etcd; podman rm etcd")

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """podman rm -f etcd"""
        lab.shell(spec.name, "podman rm --force --time=0 etcd")

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove every container on the host."""
        lab.shell(spec.name, "podman rm --all --force --time=0 --volumes")

    def state(self, lab: HostAccess, name: str) -> str:
        asked = lab.exec(name, ["podman", "inspect", "--format={{.State.Status}}", "etcd"])
        return asked.stdout.decode().strip() if asked.returncode == 0 else _("no container")

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """In the container, whose environment names endpoint and certificates."""
        return ["podman", "exec", "etcd", "etcdctl", *words]
