"""Choose a lab host's kubelet: the mock in `lab/kubelet.py`, or the real one that $FLEETRECOVER_LAB_KUBELET names.

A lab with `--kubernetes-version` has the real kubelet of that version, and a host with Docker has WITH_DOCKERSHIM. A real
one runs standalone. If ALONE exists on the host, it is given an apiserver that never responds.
"""

import os
import sys
from pathlib import Path

import yaml

from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import BINDS
from fleetrecover.lab.packages import fetch_kubernetes_programs
from fleetrecover.lab.system import LabError
from fleetrecover.language import _
from fleetrecover.shell.pod_scripts import MANIFESTS

HOME = "/usr/local/lib/lab-kubelet"
ALONE = "/var/lib/kubelet/alone"
PAUSE = "registry.k8s.io/pause:3.6"
DOCKERSHIM = "/var/run/dockershim.sock"
WITH_DOCKERSHIM = "1.20.3"
"""The lab's Kubernetes version whose kubelet can use Docker."""
_FLAGS_FILE = "/var/lib/kubelet/kubeadm-flags.env"
_DOCKER_FLAGS = f'KUBELET_KUBEADM_ARGS="--network-plugin=cni --pod-infra-container-image={PAUSE}"\n'
"""What kubeadm 1.20 writes on a host with Docker. It does not name the runtime, which was the default."""

GROUPS_SEEN = """\
if [ "${1:-}" != seen ]; then exec unshare --mount "$0" seen; fi
if grep -q '^[0-9]*:[a-z]' /proc/self/cgroup; then
  umount -l /sys/fs/cgroup
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for kind in $(cut -d: -f2 /proc/self/cgroup | grep .); do
    mkdir "/sys/fs/cgroup/${kind#name=}"
    case $kind in name=*) options=none,$kind ;; *) options=$kind ;; esac
    mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/${kind#name=}"
  done
fi
"""
"""Mounts the cgroup v1 hierarchies, if the machine has them, for programs that run containers. The host's systemd sees
only v2.
"""
PROTECT_KERNEL = """\
for name in kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes \\
  vm/overcommit_memory vm/panic_on_oom; do
  [ -e "/proc/sys/$name" ] || continue
  copy=/run/lab-sysctl-${name##*/}
  cat "/proc/sys/$name" >"$copy" && mount --bind "$copy" "/proc/sys/$name" || exit
done
"""
"""Covers the kernel settings that a kubelet writes with copies. They belong to no namespace, so a kubelet would make the
whole machine reboot after a kernel oops. It follows GROUPS_SEEN, whose mount namespace it uses.
"""
_START = f"""\
#!/bin/sh
{GROUPS_SEEN}{PROTECT_KERNEL}
[ ! -e {_FLAGS_FILE} ] || . {_FLAGS_FILE}
set -- --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS
[ ! -e {ALONE} ] || set -- "$@" --kubeconfig=/var/lib/kubelet/nobody
exec /usr/local/bin/kubelet "$@"
"""
_CONFIG = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "staticPodPath": MANIFESTS,
    "cgroupDriver": "cgroupfs",
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    "localStorageCapacityIsolation": False,
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "0%"},
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
}
_NOBODY = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "a", "user": {"token": "none"}}],
    "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
    "current-context": "a",
}


def find_real_kubelet(kubernetes_version: str = "") -> Path | None:
    """Return the kubelet of the lab's Kubernetes, else the one in $FLEETRECOVER_LAB_KUBELET; None means the mock."""
    if kubernetes_version:
        return fetch_kubernetes_programs(kubernetes_version) / "kubelet"
    named = os.environ.get("FLEETRECOVER_LAB_KUBELET")
    return Path(named) if named else None


def install_kubelet(lab: HostAccess, name: str, socket: str, kubernetes_version: str = "") -> str:
    """Install the kubelet on a host whose container runtime listens on `socket`. Return its service's command."""
    program = find_real_kubelet(kubernetes_version or lab.state.kubernetes_version)
    if program is not None:
        lab.write(name, "/usr/local/bin/kubelet", program.read_bytes(), "755")
        config = dict(_CONFIG)
        if socket == DOCKERSHIM:
            del config["localStorageCapacityIsolation"]  # a feature gate in that version
            config["featureGates"] = {"LocalStorageCapacityIsolation": False}
            lab.write(name, _FLAGS_FILE, _DOCKER_FLAGS.encode())
        else:
            config["containerRuntimeEndpoint"] = f"unix://{socket}"
        lab.write(name, "/var/lib/kubelet/config.yaml", yaml.safe_dump(config).encode())
        lab.write(name, "/var/lib/kubelet/nobody", yaml.safe_dump(_NOBODY).encode())
        lab.write(name, "/usr/local/sbin/lab-kubelet", _START.encode(), "755")
        return "/usr/local/sbin/lab-kubelet"
    for file in Path(str(yaml.__file__)).parent.glob("*.py"):
        lab.write(name, f"{HOME}/yaml/{file.name}", file.read_bytes())
    lab.write(name, f"{HOME}/kubelet.py", Path(__file__).with_name("kubelet.py").read_bytes())
    # The hosts see this machine's swap, and fleetrecover restarts no kubelet that does not allow it.
    has_swap = len(Path("/proc/swaps").read_text().splitlines()) > 1
    flags = " --fail-swap-on=false" if has_swap else ""
    return f"{find_system_python()} {HOME}/kubelet.py {MANIFESTS}{flags}"


def find_system_python() -> Path:
    """Return a Python that the hosts can see, outside the directories that they replace with their own."""
    found = [Path("/usr/bin/python3"), Path("/usr/local/bin/python3"), Path(sys.executable).resolve()]
    for each in found:
        if each.exists() and not any(each.resolve().is_relative_to(bind) for bind in BINDS):
            return each
    raise LabError(_("the mock kubelet needs a system Python that the lab hosts can see"), hint="apt install python3")
