"""The pieces of shell that find a static pod's engine, directories and containers."""

from fleetrecover import limits
from fleetrecover.model import Script
from fleetrecover.shell.codes import KUBELET_LOST
from fleetrecover.shell.syntax import define_shell_function, load_node_script, sh

MANIFESTS = "/etc/kubernetes/manifests"


CRIO = "CRI-O"
"""The name of that runtime in a listing."""


DOCKER = "Docker"
"""The name of that runtime in a listing."""


DOCKER_PREFIX = "fleetrecover-pod-"
"""Precedes a temporary container's name on Docker, where the operator may have a container called etcd, too."""


THEIRS = 'labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'


_OF_CRIO = sh(t"--label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system")


_OF_DOCKER = sh(
    t"--filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system"
)


_DOCKER_PID = Script('docker inspect --type container --format "{{.State.Pid}}"')


CRICTL = sh(t"crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s")


_PID = Script('inspect --output go-template --template "{{.info.pid}}"')


SETTINGS = (
    "/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service"
    " /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env"
    " /etc/default/kubelet /etc/sysconfig/kubelet"
)
"""The files that configure a kubelet. A later one overrides an earlier one."""


DETECT = load_node_script("pod-detect.sh", FR_SETTINGS=SETTINGS, FR_CRIO=CRIO, FR_DOCKER=DOCKER).rstrip()
"""Sets `engine` to the kubelet's container runtime."""


NO_API_SERVER = "Failed to initialize CSINode after retrying"
"""The last line of a young kubelet whose API server fails. After systemd's restart, it starts static pods as before."""
KUBELET_UNIT = load_node_script("kubelet.sh", FR_STAYS_UP=limits.KUBELET_STAYS_UP, FR_LOST=KUBELET_LOST)


KUBELET_CHANGE = load_node_script(
    "kubelet-change.sh",
    FR_SETTINGS=SETTINGS,
    FR_DROP_IN_DIRS=" ".join(f"{root}/systemd/system/kubelet.service.d" for root in ("/etc", "/run", "/usr/lib")),
)
"""Defines `list_kubelet_changes`, and needs KUBELET_UNIT."""


STATIC_CONTAINERS = load_node_script("static-containers.sh")
"""Defines `static_ids` and `static_pids`, and needs ENGINE."""


MEMBER = load_node_script("pod-member.sh").rstrip()


DIRECTORIES = sh(rt"""
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${{manifests:-{MANIFESTS}}}
manifests=${{manifests%/}}
fenced_dir=$manifests.fleetrecover
""")


QUERIES = (
    define_shell_function("cri", t'{CRICTL} "$@"')
    + define_shell_function("crio_pid", t'cri {_PID} "$1"')
    + define_shell_function("docker_pid", t'{_DOCKER_PID} "$1"')
    + define_shell_function("crio_etcd_ids", t'cri ps "$@" --quiet {_OF_CRIO} | only_of_pod etcd cri inspect')
    + define_shell_function(
        "docker_etcd_ids", t'docker ps "$@" --quiet --no-trunc {_OF_DOCKER} | only_of_pod etcd docker inspect'
    )
)


ENGINE = sh(t"{MEMBER}\n{DETECT}\n{QUERIES}") + load_node_script(
    "pod-engine.sh", FR_PREFIX=DOCKER_PREFIX, FR_THEIRS=THEIRS
)
