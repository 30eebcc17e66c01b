"""A lab host as kubeadm set it up before Kubernetes 1.24: dockerd, a real kubelet with dockershim, and etcd as a static pod."""

import shlex
from collections.abc import Sequence

from fleetrecover.lab import files, kubelets
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.packages import Progress, fetch_kubernetes_programs
from fleetrecover.lab.pods import StaticPod

_RUNC = """\
#!/bin/sh
# A machine that is itself a container cannot lower OOM scores, so that request of the kubelet is dropped.
last=
for word; do
  [ "$last" != --bundle ] || sed -i 's/"oomScoreAdj":-[0-9]*/"oomScoreAdj":0/' "$word/config.json"
  last=$word
done
exec runc "$@"
"""


class DockerPod(StaticPod):
    """Docker in containerd's place."""

    tools = ("systemctl", "dockerd", "containerd", "runc", "docker")
    engine = "docker"
    asked = ("docker", "version")
    socket = kubelets.DOCKERSHIM
    emptied = 'ids=$(docker ps --all --quiet); [ -z "$ids" ] || docker rm --force $ids >/dev/null;'

    def fetch(self, version: str, progress: Progress) -> None:
        """Build the etcd image and download the kubelet."""
        super().fetch(version, progress)
        fetch_kubernetes_programs(kubelets.WITH_DOCKERSHIM, progress)

    def kubernetes_version(self, lab: HostAccess) -> str:
        """Return the version that has dockershim. The mock kubelet cannot use Docker."""
        return kubelets.WITH_DOCKERSHIM

    def write_engine(self, lab: HostAccess, name: str) -> None:
        """Write dockerd's start script. The host is in its own control groups already, so it needs no parent group."""
        spec = next(each for each in lab.state.hosts if each.name == name)
        argv = [word for word in files.build_dockerd_argv(lab.state, spec, "dockerd") if "--cgroup-parent" not in word]
        argv += ["--add-runtime=lab=/usr/local/sbin/lab-runc", "--default-runtime=lab"]
        script = f"#!/bin/sh\n{kubelets.GROUPS_SEEN}{files.FRUGAL} exec {shlex.join(argv)}\n"
        lab.write(name, files.SECCOMP, files.ALLOW_ALL.encode())
        lab.write(name, "/usr/local/sbin/lab-runc", _RUNC.encode(), "755")
        lab.write(name, "/usr/local/sbin/lab-docker", script.encode(), "755")

    def images(self, name: str) -> tuple[Sequence[str], Sequence[str]]:
        """Return Docker's commands that check for an image and that load one."""
        return ["docker", "images", "--quiet", name], ["docker", "load"]
