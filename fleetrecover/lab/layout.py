"""The names, addresses and paths of a lab, all derived from its directory."""

import hashlib
import ipaddress
import json
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.language import _

BASE = "/var/lib/fleetrecover-lab"
CGROUP = "fleetrecover-lab"
MAX_NODES = 7
MARK = "FLEETRECOVER_LAB_HOST"
NAME_PATTERN = re.compile(r"[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?")

#: directories of a host that are on its own disk and are bind-mounted; all else is an overlay over the machine's root.
#: /var/lib is one file system, so that etcd's data can be renamed to a sibling directory.
BINDS = ("/var/lib", "/var/log", "/opt", "/root", "/home", "/tmp", "/etc/kubernetes")


def base_directory(directory: Path | None = None) -> Path:
    """Return the labs' directory: the argument, else $FLEETRECOVER_LAB_DIR, else /var/lib/fleetrecover-lab."""
    return Path(directory or os.environ.get("FLEETRECOVER_LAB_DIR") or BASE).absolute()


def validate_lab_name(name: str) -> str:
    """A lab's name is a directory, a control group and part of the certificates: lower case, digits, dashes."""
    if not NAME_PATTERN.fullmatch(name):
        raise InputError(
            _("{name!r} is not a valid lab name", name=name),
            hint=_("use lower-case letters, digits and dashes, at most 32"),
        )
    return name


UNITS = {"k3s": "k3s", "rke2": "rke2-server"}
"""The services of the distributions that have an etcd inside."""
GATEWAY = 2382
"""Their port for etcd's JSON gateway. The client port takes only gRPC."""

DOCKER = ("docker", "docker-systemd")
"""Whose etcd is RKE1's container: under a bare dockerd, or under Docker's packaged units."""

PODS = ("static-pod", "cri-o", "static-pod-docker")
"""Whose etcd is a static pod: of a kubelet with containerd, with CRI-O, or with Docker."""


@dataclass(frozen=True)
class HostSpec:
    """What is fixed of a host: the inventory's name etcdN, the machine's own host name nodeN, its address, what runs its etcd."""

    number: int
    name: str
    hostname: str
    address: str
    runtime: str = "docker"

    @property
    def member(self) -> str:
        """The etcd member's name, as RKE1 has it, Kubespray (a systemd unit), kubeadm and Debian, or k3s and RKE2."""
        rke, begun = f"etcd-{self.hostname}", f"{self.hostname}-5eed{self.number:04x}"
        names = {"docker": rke, "docker-systemd": rke, "podman": rke, "k3s": begun, "rke2": begun}
        return self.hostname if self.runtime in (*PODS, "debian") else names.get(self.runtime, self.name)

    @property
    def settings(self) -> Mapping[str, str]:
        """What runs its etcd, as the inventory says it."""
        if self.runtime in DOCKER:
            return {"runtime": "docker"}
        if self.runtime == "podman":
            return {"cli": "podman"}
        if self.runtime in PODS:
            return {"runtime": "static-pod"}
        if self.runtime == "debian":
            return {"runtime": "systemd"}
        unit = UNITS.get(self.runtime)
        return {"runtime": self.runtime} if unit is None else {"runtime": "systemd", "unit": unit}

    @property
    def certificate(self) -> str:
        """RKE1's name for the certificate, which is not the member's."""
        return f"kube-etcd-{self.address.replace('.', '-')}"


TOKENS = dict.fromkeys((*DOCKER, "podman"), "etcd-cluster-1") | {"systemd": "k8s_etcd"}
"""`--initial-cluster-token` by what runs etcd; it is part of the cluster's id."""


def cluster_token_of(hosts: Sequence[HostSpec]) -> str:
    """Return the cluster token. With mixed runtimes it is the first host's, as if the others had joined later."""
    return TOKENS.get(hosts[0].runtime, "etcd-cluster")


RKE_ELECTION = 5000
"""The election timeout that RKE1 gives its etcd, in milliseconds; its heartbeat is a tenth of that."""


@dataclass(frozen=True)
class LabState:
    """What `lab.json` says. It is written before anything is made, so that a killed `up` can be cleaned up.

    `election` is etcd's election timeout, in milliseconds.
    """

    name: str
    directory: str
    subnet: str
    etcd: str
    kubernetes: bool = False
    internal: bool = False
    complete: bool = False
    election: int = RKE_ELECTION
    hosts: tuple[HostSpec, ...] = field(default_factory=tuple)
    kubernetes_version: str = ""  # of the real control plane; `kubernetes` alone means mocks
    always_learners: bool = (
        False  # static pods join as learners even where etcd forgets their promotion, as with kubeadm
    )

    @property
    def path(self) -> Path:
        return Path(self.directory)

    @property
    def tag(self) -> str:
        """Six hex digits that tell this lab's links from any other's."""
        return hash_lab_directory(self.path)

    @property
    def bridge(self) -> str:
        """The bridge that all hosts are plugged into."""
        return f"frb-{self.tag}"

    @property
    def gateway(self) -> str:
        """This machine's own address on the bridge."""
        return str(ipaddress.ip_network(self.subnet)[1])

    @property
    def cgroup(self) -> str:
        """The control group of everything in the lab, relative to the hierarchy."""
        return f"{CGROUP}/{self.path.name}-{self.tag}"

    def veth(self, spec: HostSpec) -> str:
        """The machine's end of a host's cable."""
        return f"frv-{self.tag}-{spec.number}"

    def host_directory(self, spec: HostSpec) -> Path:
        """Return the directory with a host's disk and boot script."""
        return self.path / spec.name

    def dumps(self) -> str:
        return json.dumps(asdict(self), indent=2) + "\n"


def parse_lab_state(text: str) -> LabState:
    """Read `lab.json`; InputError when it is not one."""
    try:
        raw = json.loads(text)
        hosts = tuple(HostSpec(**host) for host in raw.pop("hosts"))
        return LabState(hosts=hosts, **raw)
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise InputError(
            _("the lab's state file cannot be read: {error}", error=error), hint="fleetrecover lab down"
        ) from error


def hash_lab_directory(directory: Path) -> str:
    """Six hex digits from the lab's place: a killed `up` that left no state is found by them."""
    return hashlib.sha256(str(directory).encode()).hexdigest()[:6]


def build_host_specs(subnet: str, nodes: int, runtimes: Sequence[str] = ()) -> tuple[HostSpec, ...]:
    """Hosts etcd1… at .11…; `runtimes`: what runs etcd on each, docker by default."""
    if not 1 <= nodes <= MAX_NODES:
        raise InputError(_("a lab has 1 to {max_nodes} hosts, not {nodes}", max_nodes=MAX_NODES, nodes=nodes))
    network = ipaddress.ip_network(subnet)
    kinds = runtimes or ("docker",) * nodes
    return tuple(HostSpec(n, f"etcd{n}", f"node{n}", str(network[10 + n]), kinds[n - 1]) for n in range(1, nodes + 1))


def choose_subnet(tag: str, taken: Iterable[str]) -> str:
    """A 10.x.y.0/24 that overlaps nothing in `taken` (routes, other labs); the same lab gets the same one again."""
    networks = [ipaddress.ip_network(text, strict=False) for text in taken]
    start = int(tag, 16)
    for step in range(0x8000):
        second, third = divmod((start + step * 257) % 0x8000, 256)
        subnet = ipaddress.ip_network(f"10.{second + 64}.{third}.0/24")
        if not any(network.version == 4 and network.overlaps(subnet) for network in networks):
            return str(subnet)
    raise InputError(_("no free 10.x.y.0/24 network is left on this machine"))


def parse_route_networks(routes_json: str) -> list[str]:
    """The destinations in `ip -json route show table all`; default routes are no obstacle."""
    destinations = [route.get("dst", "") for route in json.loads(routes_json or "[]")]
    return [text for text in destinations if text and text != "default" and ":" not in text and text != "0.0.0.0/0"]
