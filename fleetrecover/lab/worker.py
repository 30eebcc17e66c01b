"""What a host has when it is a Kubernetes worker too: running pods, a volume whose server is off, and a local time zone."""

import contextlib
import shlex
import struct
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.lab import image, kubelets, rke, system
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.kinds import KINDS, host_kind_of
from fleetrecover.lab.layout import DOCKER, HostSpec
from fleetrecover.lab.pods import StaticPod

DEAD_MOUNT = "/media/filer"
"""Every access at or below this path waits for ever, unless this machine has no FUSE."""
UTC_OFFSET = 8 * 3600
_MARK = "worker"
"""The file in a host's directory that makes it start its pods after a boot."""


@dataclass(frozen=True)
class WorkerPod:
    """A pod with one container that sleeps. Its number of `seconds` tells its process from all others."""

    name: str
    uid: str
    host_path: str
    seconds: int

    @property
    def container(self) -> str:
        """The name that dockershim gives the container."""
        return f"k8s_main_{self.name}_default_{self.uid}_0"

    @property
    def labels(self) -> Mapping[str, str]:
        """The labels that the kubelet sets."""
        values = {"container.name": "main", "pod.name": self.name, "pod.namespace": "default", "pod.uid": self.uid}
        return {f"io.kubernetes.{key}": value for key, value in values.items()}


PODS = (
    WorkerPod("node-debugger-etcd-x7k2p", "0b5e6f1c-7d2a-4c39-9e41-5a8d3c2b1f01", "/", 2_000_000_001),
    WorkerPod("uploads-5f6d8-q9w4z", "6c1d9a72-3e58-4b07-8f26-d4b7e0a95c02", f"{DEAD_MOUNT}/uploads", 2_000_000_002),
)
"""The pod that `kubectl debug node/…` leaves behind, and one with a volume on a file server."""

# No runtime can start a container on a dead mount, so the pods start first.
_REMOVE_DEAD_MOUNT = f"""
if [ -e /run/lab-filer.pid ]; then
  kill "$(cat /run/lab-filer.pid)"; rm /run/lab-filer.pid
  umount --lazy --no-canonicalize --internal-only {DEAD_MOUNT}
fi
mkdir -p {DEAD_MOUNT}/uploads
"""
# A FUSE mount that nobody serves. It exists only in the host's mount namespace, and a signal ends a wait for it. The
# `sleep` holds its connection, and dies with the host. Every access then fails at once, so nothing outlasts a power cut.
_ADD_DEAD_MOUNT = f"""
[ -c /dev/fuse ] && (exec 3<>/dev/fuse) || exit 0
exec 3<>/dev/fuse
setsid sleep infinity </dev/null >/dev/null 2>&1 &
echo $! >/run/lab-filer.pid
options=fd=3,rootmode=40000,user_id=0,group_id=0,allow_other
mount --no-canonicalize --no-mtab --internal-only -t fuse -o $options filer:/export {DEAD_MOUNT} || rm /run/lab-filer.pid
"""


def make_worker(lab: HostAccess, spec: HostSpec) -> None:
    """Give a host its time zone, its pods and its dead mount. A host without a container runtime gets Docker."""
    mark = lab.state.host_directory(spec) / _MARK
    if not mark.exists():
        lab.write(spec.name, "/etc/localtime", _build_time_zone_file())
        mark.touch()
    if len(find_running_pods(lab, spec.name)) == len(PODS):
        return
    kind = host_kind_of(spec)
    if isinstance(kind, StaticPod):
        kind.import_layer(lab, spec, kubelets.PAUSE, image.build_busybox_image(), ("/bin/sleep", "1000000000"))
    elif spec.runtime not in DOCKER:
        KINDS["docker"].revive(lab, spec)
        lab.import_image(spec.name, rke.TOOLS, image.build_busybox_image(), image.BUSYBOX_CHANGES)
    lab.shell(spec.name, _build_start_script(spec))


def restart_pods(lab: HostAccess, spec: HostSpec) -> None:
    """Start a worker's pods after a boot or a restart of its runtime, as its kubelet would.

    A host that was broken on purpose, for example by a full disk, may be unable to. Nothing is flushed.
    """
    if not (lab.state.host_directory(spec) / _MARK).exists() or len(find_running_pods(lab, spec.name)) == len(PODS):
        return
    if spec.runtime not in DOCKER and not isinstance(host_kind_of(spec), StaticPod):
        KINDS["docker"].revive(lab, spec)
    lab.exec(spec.name, ["sh", "-c", _build_start_script(spec)])


def find_running_pods(lab: HostAccess, name: str) -> dict[str, int]:
    """Return the process of each pod that runs on a host, as this machine numbers it. It needs no runtime to respond."""
    network = system.read_network_namespace(lab.pid(name))
    names = {f"/bin/sleep\0{pod.seconds}\0".encode(): pod.name for pod in PODS}
    found = {}
    for pid in system.list_all_pids():
        if system.read_network_namespace(pid) == network:
            with contextlib.suppress(OSError):  # it has exited
                command = Path(f"/proc/{pid}/cmdline").read_bytes()
                if command in names:
                    found[names[command]] = pid
    return found


def _build_start_script(spec: HostSpec) -> str:
    start = _start_with_containerd if isinstance(host_kind_of(spec), StaticPod) else _start_with_docker
    return "\n".join([_REMOVE_DEAD_MOUNT, *(f"{start(pod)} || exit 1" for pod in PODS), _ADD_DEAD_MOUNT])


def build_pod_run_argv(pod: WorkerPod) -> list[str]:
    """Return the `docker run` of a pod's container. Like a kubelet's, it has no restart policy."""
    return [
        *("docker", "run", "--detach", f"--name={pod.container}", "--network=host", "--stop-signal=KILL"),
        *(f"--label={key}={value}" for key, value in pod.labels.items()),
        *(f"--volume={pod.host_path}:/host", "--entrypoint=/bin/sleep", rke.TOOLS, str(pod.seconds)),
    ]


def _start_with_docker(pod: WorkerPod) -> str:
    run = shlex.join(build_pod_run_argv(pod))
    return f"docker start {pod.container} 2>/dev/null || {{ docker rm --force {pod.container}; {run}; }}"


def _start_with_containerd(pod: WorkerPod) -> str:
    ctr = "ctr --namespace k8s.io"
    labels = shlex.join(f"--label={key}={value}" for key, value in pod.labels.items())
    return (
        f"for _ in $(seq 100); do {ctr} version && break; sleep 0.1; done;"
        f" {ctr} tasks delete --force {pod.name}; {ctr} containers delete {pod.name};"
        f" {ctr} run --detach --null-io --net-host {labels} --cgroup /kubepods/pod{pod.uid}"
        f" --mount type=bind,src={pod.host_path},dst=/host,options=rbind:rw {kubelets.PAUSE} {pod.name}"
        f" /bin/sleep {pod.seconds}"
    )


def _build_time_zone_file() -> bytes:
    """Return a TZif file (RFC 8536) with one fixed offset, so that the machine needs no tzdata."""
    counts = struct.pack(">6I", 0, 0, 0, 0, 1, 4)  # one type of local time, and four bytes for its name
    return b"TZif" + bytes(16) + counts + struct.pack(">i2B", UTC_OFFSET, 0, 0) + b"CST\0"
