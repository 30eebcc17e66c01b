"""Kubespray's shape of etcd on a host: a unit that reads `/etc/etcd.env`, programs in /usr/local/bin.

Pure, but for `fetch_etcd_binaries`.

This follows Kubespray's templates `etcd-host.service.j2` and `etcd.env.j2` with their default values.
"""

from collections.abc import Sequence
from pathlib import Path

from fleetrecover.lab import rke
from fleetrecover.lab.layout import RKE_ELECTION, HostSpec, cluster_token_of
from fleetrecover.lab.packages import fetch_etcd_programs
from fleetrecover.lab.rke import parse_version_tuple

BINARIES = "/usr/local/bin"
ENVIRONMENT = "/etc/etcd.env"
SSL = "/etc/ssl/etcd/ssl"
UNIT = """\
[Unit]
Description=etcd
After=network.target

[Service]
Type=notify
User=root
EnvironmentFile=/etc/etcd.env
ExecStart=/usr/local/bin/etcd
NotifyAccess=all
Restart=always
RestartSec=10s
LimitNOFILE=40000

[Install]
WantedBy=lab.target
"""
"""Its own is wanted by multi-user.target, which starts more than a host of the lab has."""


def fetch_etcd_binaries(version: str) -> tuple[Path, ...]:
    """The programs of that version, on this machine."""
    return fetch_etcd_programs(version, print).files


def render_service_files(
    spec: HostSpec, hosts: Sequence[HostSpec], version: str, *, election: int = RKE_ELECTION
) -> dict[str, str]:
    """The files of the host's etcd, by path."""
    return {
        ENVIRONMENT: render_etcd_env(spec, hosts, version, election=election),
        "/etc/systemd/system/etcd.service": UNIT,
    }


def render_etcd_env(spec: HostSpec, hosts: Sequence[HostSpec], version: str, *, election: int = RKE_ELECTION) -> str:
    """`/etc/etcd.env`. `election` in milliseconds."""
    address = spec.address
    member, admin = (f"{SSL}/{who}-{spec.hostname}" for who in ("member", "admin"))
    lines = [
        f"# Environment file for etcd {version}",
        "ETCD_DATA_DIR=/var/lib/etcd",
        f"ETCD_ADVERTISE_CLIENT_URLS=https://{address}:2379",
        f"ETCD_INITIAL_ADVERTISE_PEER_URLS=https://{address}:2380",
        "ETCD_INITIAL_CLUSTER_STATE=new",
        "ETCD_METRICS=basic",
        f"ETCD_LISTEN_CLIENT_URLS=https://{address}:2379,https://127.0.0.1:2379",
        f"ETCD_ELECTION_TIMEOUT={election}",
        f"ETCD_HEARTBEAT_INTERVAL={max(10, election // 20)}",
        f"ETCD_INITIAL_CLUSTER_TOKEN={cluster_token_of(hosts)}",
        f"ETCD_LISTEN_PEER_URLS=https://{address}:2380",
        f"ETCD_NAME={spec.member}",
        *(["ETCD_PROXY=off"] if parse_version_tuple(version) < (3, 6) else []),
        f"ETCD_INITIAL_CLUSTER={','.join(f'{peer.member}=https://{peer.address}:2380' for peer in hosts)}",
        "ETCD_AUTO_COMPACTION_RETENTION=8",
        "ETCD_SNAPSHOT_COUNT=10000",
        "",
        "# TLS settings",
        f"ETCD_TRUSTED_CA_FILE={SSL}/ca.pem",
        f"ETCD_CERT_FILE={member}.pem",
        f"ETCD_KEY_FILE={member}-key.pem",
        "ETCD_CLIENT_CERT_AUTH=true",
        f"ETCD_PEER_TRUSTED_CA_FILE={SSL}/ca.pem",
        f"ETCD_PEER_CERT_FILE={member}.pem",
        f"ETCD_PEER_KEY_FILE={member}-key.pem",
        "ETCD_PEER_CLIENT_CERT_AUTH=True",
        "",
        "# CLI settings",
        "ETCDCTL_API=3",
        "ETCDCTL_ENDPOINTS=https://127.0.0.1:2379",
        f"ETCDCTL_CACERT={SSL}/ca.pem",
        f"ETCDCTL_KEY={admin}-key.pem",
        f"ETCDCTL_CERT={admin}.pem",
    ]
    return "\n".join(lines) + "\n"


def build_certificate_script(spec: HostSpec) -> str:
    """Lines of sh that put the host's certificates where Kubespray has them; they are RKE's of the lab."""
    own = f"{rke.SSL}/{spec.certificate}"
    lines = [f"mkdir -p {SSL}", f"cp {rke.SSL}/kube-ca.pem {SSL}/ca.pem"]
    for who in ("member", "admin"):
        lines += [f"cp {own}{end}.pem {SSL}/{who}-{spec.hostname}{end}.pem" for end in ("", "-key")]
    return "\n".join(["set -e", *lines, f"chmod 700 {SSL}", ""])
