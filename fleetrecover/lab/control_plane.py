"""A real kube-apiserver and kube-controller-manager on the lab's first host.

On Docker they run in containers with RKE1's names, and the API server is given every etcd member. With static pods
kubeadm writes their manifests, and the API server uses the local member. There is no scheduler, so pods stay Pending.
"""

import base64
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import yaml

from fleetrecover.errors import InputError
from fleetrecover.lab import host, image, kubeadm, pki, pods
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.api_client import PORT, ApiClient
from fleetrecover.lab.client import Tls
from fleetrecover.lab.docker_pods import DockerPod
from fleetrecover.lab.kubelets import WITH_DOCKERSHIM
from fleetrecover.lab.layout import HostSpec, LabState
from fleetrecover.lab.packages import KUBERNETES_VERSIONS, Progress, fetch_kubernetes_programs
from fleetrecover.lab.rke import NODE_CERTIFICATE, SSL
from fleetrecover.lab.system import wait_until
from fleetrecover.language import _

API_SERVER, CONTROLLER_MANAGER = "kube-apiserver", "kube-controller-manager"
KUBEADM_PKI = "/etc/kubernetes/pki"
RKE_KUBECONFIG = f"{SSL}/kubecfg-{CONTROLLER_MANAGER}.yaml"
CONTROLLERS = "*"
"""All default controllers run, as in a real cluster."""
STARTUP = 600.0
"""Seconds for the API server to become ready. It takes about 10 on an idle machine, and minutes on a busy one."""


def fetch_control_plane(version: str, runtimes: Sequence[str], progress: Progress) -> None:
    """Download the programs and build their images. Raises InputError for a combination that the lab cannot run."""
    if set(runtimes) not in ({"docker"}, {"static-pod"}, {"static-pod-docker"}):
        raise InputError(
            _(
                "--kubernetes-version does not work with --runtime {runtimes}",
                runtimes=",".join(dict.fromkeys(runtimes)),
            ),
            hint=_("use --runtime docker or --runtime static-pod"),
        )
    newest = KUBERNETES_VERSIONS[0]
    if runtimes[0] == "static-pod" and version != newest:
        raise InputError(
            _("the lab runs static pods only with the kubelet and kubeadm of Kubernetes {newest}", newest=newest),
            hint=_("use --kubernetes-version {newest}, or --runtime docker", newest=newest),
        )
    if runtimes[0] == "static-pod-docker" and version != WITH_DOCKERSHIM:
        raise InputError(
            _("the kubelet of Kubernetes {version} cannot use Docker", version=version),
            hint=_("use --kubernetes-version {version}, or --runtime static-pod", version=WITH_DOCKERSHIM),
        )
    fetch_kubernetes_programs(version, progress)
    for name in (API_SERVER, CONTROLLER_MANAGER):
        _build_component_image(version, name)


def start_control_plane(lab: HostAccess) -> None:
    """Start the control plane on a healthy etcd, and wait until the API server is ready."""
    spec = lab.state.hosts[0]
    files = _issue_certificates(lab.state)
    folder = lab.state.path / "pki"
    admin = {"client-certificate": str(folder / "api-admin.pem"), "client-key": str(folder / "api-admin-key.pem")}
    host.write_private_file(
        kubeconfig_path(lab.state),
        _render_kubeconfig(spec, {"certificate-authority": str(folder / "api-ca.pem")}, admin),
    )
    if spec.runtime == "docker":
        start_containers(lab, spec, files)
    else:
        _start_static_pods(lab, spec, files)


def kubeconfig_path(state: LabState) -> Path:
    """Return the administrator's kubeconfig, for kubectl on this machine."""
    return state.path / "kubeconfig"


def create_api_client(state: LabState, spec: HostSpec | None = None) -> ApiClient:
    """Return a client on this machine with cluster administrator permissions, by default of the first host."""
    folder = state.path / "pki"
    tls = Tls(folder / "api-ca.pem", folder / "api-admin.pem", folder / "api-admin-key.pem")
    return ApiClient((spec or state.hosts[0]).address, tls)


def _build_component_image(version: str, name: str) -> tuple[str, Path]:
    """Return the name and the tar file of a component's image."""
    tar = image.build_program_image(fetch_kubernetes_programs(version) / name, version)
    return f"registry.k8s.io/{name}:v{version}", tar


def _issue_certificates(state: LabState) -> dict[str, bytes]:
    """Return the control plane's keys and certificates under kubeadm's file names, and save the administrator's."""
    authority, front_proxy = pki.Authority("kubernetes"), pki.Authority("front-proxy-ca")
    admin = authority.issue("admin", [], [], organization="system:masters")
    for name, body in (("ca", authority.certificate), ("admin", admin.certificate), ("admin-key", admin.key)):
        host.write_private_file(state.path / "pki" / f"api-{name}.pem", body)
    pairs = {
        "apiserver": authority.issue(
            API_SERVER, [*(each.address for each in state.hosts), "127.0.0.1"], ["kubernetes"]
        ),
        "apiserver-kubelet-client": authority.issue("kubelet-client", [], []),
        "front-proxy-client": front_proxy.issue("front-proxy-client", [], []),
        "controller-manager": authority.issue(f"system:{CONTROLLER_MANAGER}", [], []),
    }
    signing = authority.issue("service-accounts", [], []).key
    return {
        "ca.crt": authority.certificate,
        "ca.key": authority.key,
        "front-proxy-ca.crt": front_proxy.certificate,
        "sa.key": signing,
        "sa.pub": signing,  # the API server derives the public key from a private one
        **{f"{name}.crt": pair.certificate for name, pair in pairs.items()},
        **{f"{name}.key": pair.key for name, pair in pairs.items()},
    }


def _render_kubeconfig(spec: HostSpec, authority: Mapping[str, str], user: Mapping[str, str]) -> bytes:
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "lab", "cluster": {"server": f"https://{spec.address}:{PORT}", **authority}}],
        "users": [{"name": "lab", "user": dict(user)}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
        "current-context": "lab",
    }
    return yaml.safe_dump(config).encode()


def _wait_until_ready(lab: HostAccess) -> None:
    wait_until(create_api_client(lab.state).is_ready, _("the API server to be ready"), timeout=STARTUP, interval=0.5)


def start_containers(lab: HostAccess, spec: HostSpec, files: Mapping[str, bytes]) -> None:
    at = f"{SSL}/control-plane"
    for name, body in files.items():
        lab.write(spec.name, f"{at}/{name}", body, "600")
    user = {"client-certificate": f"{at}/controller-manager.crt", "client-key": f"{at}/controller-manager.key"}
    lab.write(
        spec.name, RKE_KUBECONFIG, _render_kubeconfig(spec, {"certificate-authority": f"{at}/ca.crt"}, user), "600"
    )
    api_server = {
        "etcd-servers": ",".join(f"https://{member.address}:2379" for member in lab.state.hosts),
        "etcd-cafile": f"{SSL}/kube-ca.pem",
        "etcd-certfile": f"{SSL}/{NODE_CERTIFICATE}.pem",
        "etcd-keyfile": f"{SSL}/{NODE_CERTIFICATE}-key.pem",
        "advertise-address": spec.address,
        "bind-address": spec.address,
        "secure-port": str(PORT),
        "tls-cert-file": f"{at}/apiserver.crt",
        "tls-private-key-file": f"{at}/apiserver.key",
        "client-ca-file": f"{at}/ca.crt",
        "anonymous-auth": "false",
        "authorization-mode": "RBAC",
        "service-cluster-ip-range": "10.43.0.0/16",
        "service-account-issuer": "rke",
        "service-account-key-file": f"{at}/sa.pub",
        "service-account-signing-key-file": f"{at}/sa.key",
    }
    manager = {
        "kubeconfig": RKE_KUBECONFIG,
        "secure-port": "0",
        "bind-address": "127.0.0.1",
        "controllers": CONTROLLERS,
        "use-service-account-credentials": "true",
        "service-account-private-key-file": f"{at}/sa.key",
        "root-ca-file": f"{at}/ca.crt",
    }
    _run_container(lab, spec, API_SERVER, api_server)
    _run_container(lab, spec, CONTROLLER_MANAGER, manager)
    _wait_until_ready(lab)


def _run_container(lab: HostAccess, spec: HostSpec, name: str, flags: Mapping[str, str]) -> None:
    reference, tar = _build_component_image(lab.state.kubernetes_version, name)
    lab.import_image(spec.name, reference, tar, image.BUSYBOX_CHANGES)
    argv = [
        *("docker", "run", "--detach", f"--name={name}", "--network=host", "--restart=always"),
        *(f"--label=io.rancher.rke.container.name={name}", "--volume=/etc/kubernetes:/etc/kubernetes:z"),
        *(reference, name, *(f"--{flag}={value}" for flag, value in flags.items())),
    ]
    lab.shell(spec.name, shlex.join(argv))


def _start_static_pods(lab: HostAccess, spec: HostSpec, files: Mapping[str, bytes]) -> None:
    for name, body in files.items():
        lab.write(spec.name, f"{KUBEADM_PKI}/{name}", body, "600")
    for ending in ("crt", "key"):
        lab.shell(spec.name, f"cp {pods.PKI}/server.{ending} {KUBEADM_PKI}/apiserver-etcd-client.{ending}")
    data = {name: base64.b64encode(body).decode() for name, body in files.items()}
    user = {
        "client-certificate-data": data["controller-manager.crt"],
        "client-key-data": data["controller-manager.key"],
    }
    config = _render_kubeconfig(spec, {"certificate-authority-data": data["ca.crt"]}, user)
    lab.write(spec.name, "/etc/kubernetes/controller-manager.conf", config, "600")
    kind = DockerPod() if spec.runtime == "static-pod-docker" else pods.StaticPod()
    for name in (API_SERVER, CONTROLLER_MANAGER):
        kind.import_layer(lab, spec, *_build_component_image(lab.state.kubernetes_version, name))
    kubeadm.write_control_plane_manifests(lab, spec)
    _wait_until_ready(lab)
