"""RKE1's standard etcd container, for a host that has none (rancher/rke, cluster/plan.go, BuildEtcdProcess)."""

import posixpath
import re
from dataclasses import dataclass

from fleetrecover.docker.parts import Pairs
from fleetrecover.docker.spec import ContainerSpec

SSL = "/etc/kubernetes/ssl"
DATA = "/var/lib/rancher/etcd/"


@dataclass(frozen=True)
class RkeEtcd:
    """The parts of an RKE configuration that shape its etcd containers.

    `prefix` is RKE's `prefix_path`, `user` is `uid:gid` or empty, and `names` maps each etcd node's internal address to
    its `hostname_override`.
    """

    image: str
    prefix: str = "/"
    user: str = ""
    extra_args: Pairs = ()
    extra_binds: tuple[str, ...] = ()
    extra_env: tuple[str, ...] = ()
    names: Pairs = ()
    repeated_args: Pairs = ()  # extra_args_array


def build_rke_etcd_container(
    settings: RkeEtcd, host: str, address: str, *, internal: bool, system: str = ""
) -> ContainerSpec:
    """Return the container that RKE would run on a host, as a cluster of one member.

    With `internal`, etcd listens only on `address`, as it does when RKE's `internal_address` differs from `address`.
    `system` is the host's operating system, from which RKE chooses a prefix if none is set (hosts/hosts.go, SetPrefixPath).
    """
    read_only_root = any(each in system for each in ("Flatcar", "CoreOS", "RancherOS"))
    prefix = "/opt/rke" if settings.prefix == "/" and read_only_root else settings.prefix
    name = f"etcd-{dict(settings.names).get(address, host)}"
    certificate = f"{SSL}/kube-etcd-{re.sub(r'[.:]', '-', address)}"
    ca, cert, key = f"{SSL}/kube-ca.pem", f"{certificate}.pem", f"{certificate}-key.pem"
    advertised = f"[{address}]" if ":" in address else address
    listen = advertised if internal else "0.0.0.0"
    tls = {"trusted-ca-file": ca, "cert-file": cert, "key-file": key, "client-cert-auth": "true"}
    flags = {
        "name": name,
        "data-dir": DATA,
        "listen-client-urls": f"https://{listen}:2379",
        "listen-peer-urls": f"https://{listen}:2380",
        "advertise-client-urls": f"https://{advertised}:2379",
        "initial-advertise-peer-urls": f"https://{advertised}:2380",
        "initial-cluster-token": "etcd-cluster-1",
        "initial-cluster": f"{name}=https://{advertised}:2380",
        "initial-cluster-state": "new",
        **tls,
        **{f"peer-{flag}": value for flag, value in tls.items()},
        "heartbeat-interval": "500",
        "election-timeout": "5000",
        **dict(settings.extra_args),
    }
    return ContainerSpec(
        settings.image,
        name="etcd",
        command=(
            "/usr/local/bin/etcd",
            *(f"--{flag}={value}" for flag, value in (*flags.items(), *settings.repeated_args)),
        ),
        env=(
            *("ETCDCTL_API=3", f"ETCDCTL_CACERT={ca}", f"ETCDCTL_CERT={cert}", f"ETCDCTL_KEY={key}"),
            f"ETCDCTL_ENDPOINTS=https://{advertised if internal else '127.0.0.1'}:2379",
            *settings.extra_env,
        ),
        labels=(("io.rancher.rke.container.name", "etcd"),),
        user=settings.user,
        attach=(),
        restart="always",
        network="host",
        binds=(
            f"{posixpath.join(prefix, 'var/lib/etcd')}:{DATA}:z",
            f"{posixpath.join(prefix, 'etc/kubernetes')}:/etc/kubernetes:z",
            *settings.extra_binds,
        ),
    )
