"""Static pod manifests, written on a lab host by the real kubeadm."""

from collections.abc import Mapping

import yaml

from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.kubelets import DOCKERSHIM, PAUSE, WITH_DOCKERSHIM
from fleetrecover.lab.layout import HostSpec
from fleetrecover.lab.packages import fetch_kubernetes_programs

PROGRAM = "/usr/local/bin/kubeadm"
CONFIG = "/etc/kubernetes/kubeadm.yaml"
API_VERSION = "kubeadm.k8s.io/v1beta4"


def write_etcd_manifest(lab: HostAccess, spec: HostSpec, version: str, flags: Mapping[str, str]) -> None:
    """Write the manifest of etcd `version`, with `flags` in addition to kubeadm's own."""
    local = {"imageTag": f"{version.partition('+')[0]}-0", "extraArgs": _build_extra_args(lab, flags)}
    _run_kubeadm_phases(lab, spec, {"etcd": {"local": local}}, "etcd local")


def write_control_plane_manifests(lab: HostAccess, spec: HostSpec) -> None:
    """Write the manifests of the API server and the controller manager."""
    # A lab host has no default route from which the API server could choose an address.
    cluster = {"apiServer": {"extraArgs": _build_extra_args(lab, {"bind-address": spec.address})}}
    _run_kubeadm_phases(lab, spec, cluster, "control-plane apiserver", "control-plane controller-manager")


def _build_extra_args(lab: HostAccess, flags: Mapping[str, str]) -> list[dict[str, str]] | dict[str, str]:
    if lab.state.kubernetes_version == WITH_DOCKERSHIM:
        return dict(flags)  # a map until v1beta4
    return [{"name": name, "value": value} for name, value in flags.items()]


def _run_kubeadm_phases(lab: HostAccess, spec: HostSpec, cluster: Mapping[str, object], *phases: str) -> None:
    version = lab.state.kubernetes_version
    if lab.exec(spec.name, ["test", "-x", PROGRAM]).returncode != 0:
        lab.write(spec.name, PROGRAM, (fetch_kubernetes_programs(version) / "kubeadm").read_bytes(), "755")
    api_version, socket = API_VERSION, "unix:///run/containerd/containerd.sock"
    if version == WITH_DOCKERSHIM:
        api_version, socket = "kubeadm.k8s.io/v1beta2", DOCKERSHIM
        cluster = {**cluster, "imageRepository": PAUSE.partition("/")[0]}  # the later default, as in the lab's images
    documents = [
        {
            "apiVersion": api_version,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": spec.address},
            "nodeRegistration": {"name": spec.hostname, "criSocket": socket},
        },
        {"apiVersion": api_version, "kind": "ClusterConfiguration", "kubernetesVersion": f"v{version}", **cluster},
    ]
    lab.write(spec.name, CONFIG, yaml.safe_dump_all(documents).encode())
    for phase in phases:
        lab.shell(spec.name, f"{PROGRAM} init phase {phase} --config {CONFIG}")
