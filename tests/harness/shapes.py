"""What runs etcd on the hosts that are broken: how its cluster is lost with care, and what of ours may not be left there.

`docker` is RKE1's container, `podman` the same in a podman 5; `systemd` Kubespray's service on the host; `static-pod` kubeadm's,
by a kubelet that has not seen its apiserver since it started; `docker-unit` a container that a unit makes anew at each start, as
Kubespray's docker type; `k3s` and `rke2` are the lab's stand-ins for these.
"""

import shlex
from collections.abc import Callable
from dataclasses import dataclass

from fleetrecover.lab import Lab, rke, systemd
from fleetrecover.lab.kubelets import ALONE
from fleetrecover.lab.layout import UNITS
from fleetrecover.lab.system import find_tool
from tests.harness.systemd import boot_systemd, install_systemd_files

MAKES = """\
[Unit]
Description=etcd docker wrapper
StartLimitIntervalSec=0

[Service]
User=root
ExecStart=/usr/local/bin/etcd
ExecStartPre=-@DOCKER@ rm -f etcd
ExecStop=@DOCKER@ stop etcd
Restart=always
RestartSec=15s
TimeoutStartSec=30s

[Install]
WantedBy=lab.target
"""
"""As Kubespray writes it, but for what waits for Docker's own unit: the lab starts dockerd otherwise."""

_COMMON = r"""
[ ! -e @HOME@.fleetrecover/hold ] || echo "hold is left"
ps -eo args | grep -E '^(setsid )?sh$|[ ]alarm [0-9]+ [0-9]+$' || true
"""
_CONTAINERS = r"""
docker ps -a --format '{{.Names}} {{.State}}' | while read -r name state; do
  case "$name" in
    etcd) [ "$state" = running ] || echo "container $name is $state" ;;
    k8s_main_*) ;; # a worker's pods, which the witness judges
    kube-* | etcd-rolling-snapshots) [ "$state" = running ] || echo "container $name is $state" ;;
    etcd.fleetrecover-*) [ "$state" != running ] || echo "container $name runs" ;;
    *) echo "container $name is left" ;;
  esac
done
"""
_RUNS = r"""
[ "$(systemctl is-active etcd)" = active ] || echo "etcd.service does not run"
"""
_UNITS = r"""
find /etc/systemd/system /run/systemd/system -name '*fleetrecover*' | sed 's/$/ is left/'
systemctl list-units --all --plain --no-legend '*fleetrecover*' '*quarantine*' | sed 's/^/unit /; s/$/ is left/'
"""
_PODS = r"""
count=$(pgrep -xc etcd || true)
[ "$count" = 1 ] || echo "$count etcds run"
find /etc/kubernetes/manifests -mindepth 1 ! -name etcd.yaml | sed 's/$/ is left/'
ctr --namespace k8s.io containers ls -q | grep -E 'quarantine|fleetrecover' | sed 's/^/container /; s/$/ is left/'
"""


@dataclass(frozen=True)
class Shape:
    """`still` keeps a host's etcd from starting when the host boots, `lively` gives that back: lines of sh. `looks` tells what of
    ours is left, or does not run. `ready` is done to a fresh lab, `booted` to a host whose power has come back. `home` is
    etcd's data directory.
    """

    runtime: str
    still: str
    lively: str
    looks: str
    ready: Callable[[Lab], None] = lambda _: None
    booted: Callable[[Lab, str], None] = lambda *_: None
    clear: Callable[[Lab], None] = lambda _: None
    home: str = "/var/lib/etcd"

    @property
    def look(self) -> str:
        """`looks`, with the directory in it."""
        return self.looks.replace("@HOME@", self.home)


def manage(lab: Lab, unit: str) -> None:
    """Give every host's container to a unit that makes or starts it, and boot the hosts' systemd."""
    docker = find_tool("docker")
    assert docker is not None
    for spec in lab.state.hosts:
        lab.shell(spec.name, f"docker rm --force {rke.ROLLING_SNAPSHOTS}")  # such a host is not RKE's
        install_systemd_files(lab, spec.name)
        run = [word for word in rke.build_etcd_run_argv(spec, lab.state.hosts, lab.version) if word != "--detach"]
        run = ["--restart=on-failure:5" if word == "--restart=always" else word for word in run]
        rest = run[1:]
        # over several lines, as people and Kubespray write it
        text = "#!/bin/sh\nexec " + " \\\n  ".join([docker, *(shlex.quote(word) for word in rest)]) + "\n"
        lab.write(spec.name, "/usr/local/bin/etcd", text.encode(), "755")
        lab.write(spec.name, f"{systemd.SETTINGS}/etcd.service", unit.replace("@DOCKER@", docker).encode())
        lab.shell(spec.name, "/usr/bin/systemctl enable etcd.service")
    for spec in lab.state.hosts:
        boot_systemd(lab, spec.name)
    lab.wait_healthy()


def unmanage(lab: Lab) -> None:
    """No unit is left, nor the systemd that has run it."""
    names = [spec.name for spec in lab.state.hosts]
    lab.power_off(*names)
    lab.power_on(*names)
    for name in names:
        lab.shell(name, f"rm -rf {systemd.SETTINGS}/etcd.service* {systemd.SETTINGS}/lab.target* /usr/local/bin/etcd")


def _trapped(lab: Lab) -> None:
    for spec in lab.state.hosts:
        restart_without_apiserver(lab, spec.name)


def _own(name: str, unit: str) -> Shape:
    runs = f"pgrep -f 'config-file=/var/lib/etcd/{name}/server' >/dev/null || echo '{name} runs no etcd'\n"
    home = f"/var/lib/etcd/{name}/server/db/etcd"
    return Shape(name, f"systemctl disable {unit}", f"systemctl enable {unit}", runs + _UNITS + _COMMON, home=home)


SHAPES = {
    "docker": Shape(
        "docker", "docker update --restart=no etcd", "docker update --restart=always etcd", _CONTAINERS + _COMMON
    ),
    "podman": Shape(
        "podman",
        "podman update --restart=no etcd",
        "podman update --restart=always etcd",
        _CONTAINERS.replace("docker", "podman") + _COMMON,
    ),
    "systemd": Shape("systemd", "systemctl disable etcd", "systemctl enable etcd", _RUNS + _UNITS + _COMMON),
    "static-pod": Shape(
        "static-pod", "systemctl disable kubelet", "systemctl enable kubelet", _PODS + _COMMON, ready=_trapped
    ),
    "docker-unit": Shape(
        "docker",
        "systemctl disable etcd; docker update --restart=no etcd",
        "systemctl enable etcd; docker update --restart=on-failure:5 etcd",
        _CONTAINERS + _UNITS + _COMMON,  # the unit did not run when the run began, and is given back so
        ready=lambda lab: manage(lab, MAKES),
        booted=boot_systemd,
        clear=unmanage,
    ),
    **{own: _own(own, unit) for own, unit in UNITS.items()},
}
"""By the word after `--shape`."""


def restart_without_apiserver(lab, name):
    """Restart the host's kubelet as one that cannot reach the API server."""
    lab.shell(name, f"mkdir -p /var/lib/kubelet; touch {ALONE}; systemctl restart kubelet")
