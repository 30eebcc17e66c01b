"""A lab host as kubeadm sets it up: containerd, a kubelet, and etcd as a static pod.

systemd and containerd are this machine's. The kubelet is a mock unless a real one is configured (`lab/kubelets.py`).
"""

import hashlib
import io
import json
import os
import re
import tarfile
import threading
from collections.abc import Sequence
from pathlib import Path

import yaml

from fleetrecover.lab import growth, image, kubeadm, kubelets, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.kubelets import ALONE, GROUPS_SEEN
from fleetrecover.lab.layout import PODS, HostSpec, LabState
from fleetrecover.lab.packages import Progress, cache_directory, fetch_containerd_2
from fleetrecover.lab.rke import SSL, parse_version_tuple
from fleetrecover.lab.system import LabError, wait_until
from fleetrecover.language import _
from fleetrecover.shell import pods
from fleetrecover.shell.pod_scripts import MANIFESTS

PKI = "/etc/kubernetes/pki/etcd"
MANIFEST = f"{MANIFESTS}/etcd.yaml"
_STAGED_MANIFEST = f"{MANIFESTS}.etcd.yaml"
LAB_FLAGS = ("initial-cluster", "initial-cluster-state", "election-timeout", "heartbeat-interval")
"""The flags in which the lab's etcd differs from that of `kubeadm init`."""

GROUPS = """\
# every hierarchy of control groups that the machine has begins for this host at its own group, as containerd needs it
for top in /sys/fs/cgroup/*/; do
  top=${{top%/}}
  [ -e "$top/cgroup.procs" ] && [ ! -e "$top/cgroup.controllers" ] || continue
  for level in {group}; do
    mkdir -p "$top/$level"
    for file in cpuset.cpus cpuset.mems; do
      [ ! -e "$top/$level/$file" ] || cat "$top/$level/../$file" >"$top/$level/$file"
    done
  done
  echo $$ >"$top/$level/cgroup.procs"
done
"""
CONTAINERD = f"#!/bin/sh\n{GROUPS_SEEN}exec containerd\n"
SETTINGS = """\
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "registry.k8s.io/pause:3.6"
  restrict_oom_score_adj = true
"""
UNIT = """\
[Unit]
Description={name}
{after}StartLimitIntervalSec=0

[Service]
ExecStart={command}
KillMode={kill}
Restart=always
RestartSec=1

[Install]
WantedBy=lab.target
"""


def kubeadm_etcd_image_name(version: str) -> str:
    return f"registry.k8s.io/etcd:{version.partition('+')[0]}-0"


def build_etcd_image_archive(version: str, progress: Progress) -> Path:
    """The lab's image of etcd as an archive for `ctr images import`."""
    return _build_image_archive(image.build_etcd_image(version, progress), kubeadm_etcd_image_name(version), [])


def _build_image_archive(layer: Path, name: str, entrypoint: Sequence[str]) -> Path:
    target = cache_directory() / f"archive-{layer.name}"
    if target.is_file():
        return target
    body = layer.read_bytes()
    config = {
        "architecture": os.uname().machine.replace("x86_64", "amd64").replace("aarch64", "arm64"),
        "os": "linux",
        "config": {"Env": [f"PATH={image.PATH}"], "Entrypoint": list(entrypoint)},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(body).hexdigest()}"]},
    }
    listed = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    parts = {
        "config.json": json.dumps(config).encode(),
        "layer.tar": body,
        "manifest.json": json.dumps(listed).encode(),
    }
    partial = target.with_name(f".{target.name}.{os.getpid()}.{threading.get_ident()}")
    with tarfile.open(partial, "w") as made:
        for path, content in parts.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            made.addfile(entry, io.BytesIO(content))
    partial.replace(target)
    return target


def _is_grown_by_kubeadm(hosts: Sequence[HostSpec]) -> bool:
    """Return whether the members join one at a time. Other installers list all members, and start them together."""
    return all(each.runtime in PODS for each in hosts)


def build_kubeadm_etcd_flags(spec: HostSpec, hosts: Sequence[HostSpec], version: str, election: int) -> dict[str, str]:
    """etcd's, as kubeadm gives them: the first node begins a cluster of itself, each next one joins those before it."""
    is_grown = _is_grown_by_kubeadm(hosts)
    peers = hosts[: spec.number] if is_grown else hosts
    more = {"initial-cluster-state": "existing"} if is_grown and len(peers) > 1 else {}
    new = parse_version_tuple(version) >= (3, 6)
    checks = {"feature-gates": "InitialCorruptCheck=true"} if new else {"experimental-initial-corrupt-check": "true"}
    given = {
        "advertise-client-urls": f"https://{spec.address}:2379",
        "cert-file": f"{PKI}/server.crt",
        "client-cert-auth": "true",
        "data-dir": "/var/lib/etcd",
        "election-timeout": str(election),
        **checks,
        "heartbeat-interval": str(election // 10),
        "initial-advertise-peer-urls": f"https://{spec.address}:2380",
        "initial-cluster": ",".join(f"{peer.member}=https://{peer.address}:2380" for peer in peers),
        **more,
        "key-file": f"{PKI}/server.key",
        "listen-client-urls": f"https://127.0.0.1:2379,https://{spec.address}:2379",
        "listen-metrics-urls": "http://127.0.0.1:2381",
        "listen-peer-urls": f"https://{spec.address}:2380",
        "name": spec.member,
        "peer-cert-file": f"{PKI}/peer.crt",
        "peer-client-cert-auth": "true",
        "peer-key-file": f"{PKI}/peer.key",
        "peer-trusted-ca-file": f"{PKI}/ca.crt",
        "snapshot-count": "10000",
        "trusted-ca-file": f"{PKI}/ca.crt",
    }
    if parse_version_tuple(version) < (3, 3):  # which introduced these flags
        del given["listen-metrics-urls"], given["experimental-initial-corrupt-check"]
    return given


def render_etcd_manifest(spec: HostSpec, hosts: Sequence[HostSpec], version: str, election: int) -> str:
    """The static pod, as kubeadm writes it."""
    given = build_kubeadm_etcd_flags(spec, hosts, version, election)
    volumes = {"etcd-data": "/var/lib/etcd", "etcd-certs": PKI}
    probe = {"httpGet": {"host": "127.0.0.1", "path": "/health?serializable=true", "port": 2381, "scheme": "HTTP"}}
    container = {
        "command": ["etcd", *(f"--{name}={value}" for name, value in given.items())],
        "image": kubeadm_etcd_image_name(version),
        "imagePullPolicy": "IfNotPresent",
        "livenessProbe": {"failureThreshold": 8, **probe, "initialDelaySeconds": 10, "timeoutSeconds": 15},
        "name": "etcd",
        "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}},
        "volumeMounts": [{"mountPath": path, "name": name} for name, path in volumes.items()],
    }
    if "listen-metrics-urls" not in given:
        del container["livenessProbe"]
    advertised = {"kubeadm.kubernetes.io/etcd.advertise-client-urls": given["advertise-client-urls"]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "annotations": advertised,
            "labels": {"component": "etcd", "tier": "control-plane"},
            "name": "etcd",
            "namespace": "kube-system",
        },
        "spec": {
            "containers": [container],
            "hostNetwork": True,
            "priorityClassName": "system-node-critical",
            "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
            "volumes": [
                {"hostPath": {"path": path, "type": "DirectoryOrCreate"}, "name": name}
                for name, path in volumes.items()
            ],
        },
        "status": {},
    }
    return yaml.safe_dump(pod, default_flow_style=False, width=1000)


class StaticPod:
    """A host whose etcd is a static pod under containerd."""

    tools: tuple[str, ...] = ("systemctl", "containerd", "runc", "ctr")
    engine = "containerd"
    asked: tuple[str, ...] = ("ctr", "version")
    socket = "/run/containerd/containerd.sock"
    emptied = (
        "c='ctr --namespace k8s.io'; for i in $($c containers ls -q); do"
        " $c tasks kill --signal SIGKILL $i; $c tasks delete --force $i; $c containers delete $i; done >/dev/null 2>&1;"
    )

    @property
    def root(self) -> Path:
        """This machine's root directory."""
        return Path("/")

    def last(self, state: LabState, spec: HostSpec) -> str:
        """Become systemd, in control groups of its own."""
        parts = f"{state.cgroup}/{spec.name}".split("/")
        levels = " ".join("/".join(parts[: n + 1]) for n in range(len(parts)))
        return GROUPS.format(group=levels) + systemd.build_init_script(state, spec)

    def answers(self, pid: int) -> bool:
        """Whether systemd has started what is enabled."""
        return systemd.has_finished_booting(pid)

    def log(self, directory: Path) -> Path:
        """Where the first process says what is wrong."""
        return directory / "boot.log"

    def revive(self, lab: HostAccess, spec: HostSpec) -> None:
        """Start what was stopped."""
        lab.shell(spec.name, f"systemctl start {self.engine} kubelet 2>/dev/null || true")

    def fetch(self, version: str, progress: Progress) -> None:
        """Make its image."""
        build_etcd_image_archive(version, progress)

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Install the services, the image and the manifest. A host without data joins the hosts before it."""
        self.install(lab, spec)
        self._await_engine(lab, spec)  # `clear` has restarted it
        self.import_image(lab, spec, version)
        lab.shell(spec.name, build_certificate_script(spec))
        state = lab.state
        has_data = (lab.host(spec.name).path("/var/lib/etcd") / "member").exists()
        joins = start and not has_data and spec.number > 1 and _is_grown_by_kubeadm(state.hosts)
        if start:
            lab.shell(spec.name, "systemctl start kubelet")  # it boots while the host waits for its turn
        if joins:
            growth.add_member_in_turn(lab, spec, version)
        if state.kubernetes_version:
            given = build_kubeadm_etcd_flags(spec, state.hosts, version, state.election)
            kubeadm.write_etcd_manifest(lab, spec, version, {name: given[name] for name in LAB_FLAGS if name in given})
        else:
            manifest = render_etcd_manifest(spec, state.hosts, version, state.election)
            # The kubelet would also run the temporary file that `write` makes beside its target.
            lab.write(spec.name, _STAGED_MANIFEST, manifest.encode(), "600")
            lab.shell(spec.name, f"mv {_STAGED_MANIFEST} {MANIFEST}")
        if joins:
            growth.promote_member(lab, spec)

    def install(self, lab: HostAccess, spec: HostSpec) -> None:
        """Install the container runtime and the kubelet as services."""
        if lab.exec(spec.name, ["systemctl", "is-active", self.engine]).returncode == 0:
            return
        self.write_engine(lab, spec.name)
        version = self.kubernetes_version(lab)
        units = {
            self.engine: (f"/usr/local/sbin/lab-{self.engine}", "process", ""),
            "kubelet": (
                kubelets.install_kubelet(lab, spec.name, self.socket, version),
                "process" if kubelets.find_real_kubelet(version) else "control-group",
                f"After={self.engine}.service\n",
            ),
        }
        for name, (words, mode, after) in units.items():
            text = UNIT.format(name=name, command=words, kill=mode, after=after)
            lab.write(spec.name, f"{systemd.SETTINGS}/{name}.service", text.encode())
        lab.shell(
            spec.name,
            f"systemctl daemon-reload; systemctl enable {self.engine} kubelet; systemctl start {self.engine}",
        )
        self._await_engine(lab, spec)

    def _await_engine(self, lab: HostAccess, spec: HostSpec) -> None:
        wait_until(
            lambda: lab.exec(spec.name, self.asked).returncode == 0,
            _("{host}'s {engine}", host=spec.name, engine=self.engine),
            timeout=60,
        )

    def kubernetes_version(self, lab: HostAccess) -> str:
        """Return the version of the host's real kubelet, or "" if `kubelets.find_real_kubelet` is to choose."""
        return lab.state.kubernetes_version

    def write_engine(self, lab: HostAccess, name: str) -> None:
        """Write the container runtime's configuration and start script."""
        lab.write(name, "/etc/containerd/config.toml", SETTINGS.encode())
        lab.write(name, "/usr/local/sbin/lab-containerd", CONTAINERD.encode(), "755")

    def import_image(self, lab: HostAccess, spec: HostSpec, version: str) -> None:
        """Import the image into the container runtime, unless it has one of that name."""
        self.import_layer(lab, spec, kubeadm_etcd_image_name(version), image.build_etcd_image(version, print))
        if kubelets.find_real_kubelet(self.kubernetes_version(lab)):
            self.import_layer(lab, spec, kubelets.PAUSE, image.build_busybox_image(), ("/bin/sleep", "1000000000"))

    def import_layer(
        self, lab: HostAccess, spec: HostSpec, name: str, layer: Path, entrypoint: Sequence[str] = ()
    ) -> None:
        """Import a tar as the image `name`, unless the host has that image."""
        there, take = self.images(name)
        if lab.exec(spec.name, there).stdout.strip():
            return
        done = lab.exec(spec.name, take, _build_image_archive(layer, name, entrypoint).read_bytes())
        if done.returncode != 0:
            raise LabError(
                _(
                    "{host}: {engine} rejected {name}: {stderr}",
                    host=spec.name,
                    engine=self.engine,
                    name=name,
                    stderr=done.stderr.decode()[-300:],
                )
            )

    def images(self, name: str) -> tuple[Sequence[str], Sequence[str]]:
        """Return the commands that check for an image and that load one from standard input."""
        ctr = ["ctr", "-n", "k8s.io", "images"]
        return [*ctr, "ls", "-q", f"name=={name}"], [*ctr, "import", "-"]

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Have the kubelet stop the pod."""
        lab.shell(spec.name, f"rm -f {ALONE}; systemctl restart kubelet; rm -f {MANIFEST}")
        gone = ["sh", "-c", "! pgrep -x etcd"]
        wait_until(
            lambda: lab.exec(spec.name, gone).returncode == 0, _("{host}'s etcd to end", host=spec.name), timeout=60
        )

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove the manifest and kill etcd."""
        lab.shell(spec.name, f"rm -f {MANIFEST} {ALONE}; systemctl restart kubelet; pkill -KILL -x etcd || true")

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove all manifests and containers, with their logs and the kubelet's records of them."""
        lab.shell(
            spec.name,
            f"systemctl stop kubelet 2>/dev/null; rm -rf {ALONE} {MANIFESTS}*; {self.emptied}"
            f" rm -rf /var/log/pods/* /var/lib/kubelet/pods/*/containers; systemctl try-restart {self.engine}",
        )

    def state(self, lab: HostAccess, name: str) -> str:
        """Whether its process runs."""
        return "running" if lab.exec(name, ["pgrep", "-x", "etcd"]).returncode == 0 else _("not running")

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """As `crictl exec` would run it."""
        files = zip(("CACERT", "CERT", "KEY"), ("ca.crt", "server.crt", "server.key"), strict=True)
        given = [
            ("ETCDCTL_API", "3"),
            ("ETCDCTL_ENDPOINTS", "https://127.0.0.1:2379"),
            *((f"ETCDCTL_{k}", f"{PKI}/{file}") for k, file in files),
        ]
        return list(pods.build_pod_exec_argv(pods.OWN, given, ("etcdctl", *words)))


def upgrade_to_containerd_2(lab: HostAccess, name: str) -> None:
    """Replace this machine's containerd on a host. Its containers keep running, as in an upgrade of the package."""
    for program in fetch_containerd_2(print).iterdir():
        lab.write(name, f"/usr/bin/{program.name}", program.read_bytes(), "755")
    lab.shell(name, "systemctl restart containerd")
    wait_until(
        lambda: re.search(rb"Server:\s+Version: +v?2\.", lab.exec(name, ["ctr", "version"]).stdout) is not None,
        _("{host}'s {engine}", host=name, engine="containerd 2"),
        timeout=60,
    )


def build_certificate_script(spec: HostSpec) -> str:
    """Lines of sh that give the lab's certificates kubeadm's names."""
    own = f"{SSL}/{spec.certificate}"
    return (
        f"mkdir -p {PKI} {MANIFESTS}; cp {SSL}/kube-ca.pem {PKI}/ca.crt; for name in server peer healthcheck-client; do"
        f" cp {own}.pem {PKI}/$name.crt; cp {own}-key.pem {PKI}/$name.key; done"
    )
