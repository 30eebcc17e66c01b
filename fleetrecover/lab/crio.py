"""A host of the lab as kubeadm makes it with CRI-O: a Debian 13 with podman, CRI-O and a kubelet; etcd is its static pod.

Debian has neither CRI-O nor a kubelet, and both are real here: $FLEETRECOVER_LAB_CRIO names a directory with `crio`, `pinns` and
`crictl`, $FLEETRECOVER_LAB_KUBELET a kubelet.
"""

import os
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import kubelets, podman
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.kubelets import GROUPS_SEEN
from fleetrecover.lab.packages import Progress
from fleetrecover.lab.pods import StaticPod
from fleetrecover.language import _

PROGRAMS = ("crio", "pinns", "crictl")
SETTINGS = """\
[crio]
# after a power cut it would delete its images, and the lab has no registry to pull them from
clean_shutdown_file = ""
[crio.runtime]
cgroup_manager = "cgroupfs"
conmon_cgroup = "pod"
pinns_path = "/usr/local/bin/pinns"
disable_hostport_mapping = true
irqbalance_config_restore_file = "disable"
default_runtime = "crun"
[crio.runtime.runtimes.crun]
runtime_path = "/usr/local/sbin/lab-crun"
monitor_path = "/usr/bin/conmon"
monitor_cgroup = "pod"
[crio.image]
pause_image = "registry.k8s.io/pause:3.6"
pause_command = ""
"""
CRUN = """\
#!/bin/sh
# A machine that is itself a container cannot lower OOM scores and lacks some control groups, so those
# requests of Kubernetes are dropped.
last=
for word; do
  if [ "$last" = --bundle ]; then
    sed -i -e '/^\t\t"resources": {/,/^\t\t}/d' -e 's/"oomScoreAdj": -[0-9]*/"oomScoreAdj": 0/' "$word/config.json"
  fi
  last=$word
done
exec crun "$@"
"""


def find_crio_programs() -> dict[str, Path]:
    named = os.environ.get("FLEETRECOVER_LAB_CRIO")
    found = {name: Path(named, name) for name in PROGRAMS} if named else {}
    return {name: path for name, path in found.items() if path.is_file()}


def describe_missing_programs() -> str:
    """Return why this machine cannot run CRI-O hosts, or "" if it can."""
    absent = [name for name in PROGRAMS if name not in find_crio_programs()]
    if absent:
        return f"no {', '.join(absent)}: $FLEETRECOVER_LAB_CRIO is to name a directory with them"
    kubelet = kubelets.find_real_kubelet()
    return "" if kubelet is not None and kubelet.is_file() else "no kubelet: $FLEETRECOVER_LAB_KUBELET is to name one"


class Crio(StaticPod):
    """CRI-O in containerd's place."""

    tools = ("systemctl",)
    engine = "crio"
    asked = ("crictl", "--runtime-endpoint", "unix:///run/crio/crio.sock", "version")
    socket = "/run/crio/crio.sock"
    emptied = (
        "podman rm --all --force --time=0; crictl --runtime-endpoint unix:///run/crio/crio.sock rmp --all --force;"
    )

    @property
    def root(self) -> Path:
        """The Debian root filesystem that Podman hosts use too."""
        return podman.root_directory()

    def fetch(self, version: str, progress: Progress) -> None:
        """Build the etcd image and the root filesystem. Raises InputError if CRI-O or the kubelet is missing."""
        if describe_missing_programs():
            raise InputError(
                _("cannot build a CRI-O host: {missing}", missing=describe_missing_programs()),
                hint=_("see docs/lab.md"),
            )
        super().fetch(version, progress)
        podman.Podman().fetch(version, progress)

    def write_engine(self, lab: HostAccess, name: str) -> None:
        """CRI-O's programs and settings, and podman's."""
        for program, path in find_crio_programs().items():
            lab.write(name, f"/usr/local/bin/{program}", path.read_bytes(), "755")
        lab.write(name, "/etc/crio/crio.conf", SETTINGS.encode())
        lab.write(name, "/etc/containers/containers.conf", podman.SETTINGS.encode())
        lab.write(name, "/usr/local/sbin/lab-crun", CRUN.encode(), "755")
        lab.write(name, "/usr/local/sbin/lab-crio", f"#!/bin/sh\n{GROUPS_SEEN}exec crio\n".encode(), "755")

    def images(self, name: str) -> tuple[Sequence[str], Sequence[str]]:
        """Use Podman, which shares CRI-O's images."""
        return ["podman", "images", "--quiet", name], ["podman", "load"]
