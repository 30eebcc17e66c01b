"""Probes for the etcd in Rancher's single container. `runtime/rancher_container.py` lists where each version keeps it."""

from collections.abc import Mapping

from fleetrecover import limits
from fleetrecover.etcd.wrappers import EtcdProcess
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Probe
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.shell.syntax import sh
from fleetrecover.util.text import clean_path

HOME = "/var/lib/rancher"
K3S_LOG = f"{HOME}/k3s.log"
"""The output of k3s, and from 2.6.3 of the etcd inside it. The container's log has only Rancher's own."""
_K3S = "k3s/server/db/etcd"
_K3S_TLS = f"{HOME}/k3s/server/tls/etcd"
_K3S_FLAGS = (
    "--listen-client-urls=https://127.0.0.1:2379",
    "--advertise-client-urls=https://127.0.0.1:2379",
    "--listen-peer-urls=https://127.0.0.1:2380",
    "--client-cert-auth",
    f"--cert-file={_K3S_TLS}/server-client.crt",
    f"--key-file={_K3S_TLS}/server-client.key",
    f"--trusted-ca-file={_K3S_TLS}/server-ca.crt",
)
_RKE_FLAGS = (
    "--name=etcd-master",
    "--listen-client-urls=https://0.0.0.0:2379",
    "--advertise-client-urls=https://127.0.0.1:2379",
    "--listen-peer-urls=https://0.0.0.0:2380",
    "--client-cert-auth",
    "--cert-file=/etc/kubernetes/ssl/kube-etcd-127-0-0-1.pem",
    "--key-file=/etc/kubernetes/ssl/kube-etcd-127-0-0-1-key.pem",
    "--trusted-ca-file=/etc/kubernetes/ssl/kube-ca.pem",
)
"""Rancher 2.0 and 2.1 set etcd up as RKE does, with certificates inside the container (rancher/rancher#13330)."""


def read_rancher_etcd_process(volume: str, environment: Mapping[str, str]) -> Probe[EtcdProcess]:
    """Read how Rancher starts the etcd whose files are in `volume`, the host path of HOME. It need not be running."""
    # The link of an upgraded install is absolute, and so means another place on the host.
    script = sh(t"""v={volume}
if [ -L "$v/{_K3S}" ] || [ -d "$v/{_K3S}" ]; then
  d=$(readlink "$v/{_K3S}") || d={HOME}/{_K3S}
  echo "k3s $d"
  sed -n -e 's/^name: */flag --name=/p' -e 's/^quota-backend-bytes: */flag --quota-backend-bytes=/p' \\
    "$v/${{d#{HOME}/}}/config" 2>/dev/null || true
elif [ -d "$v/etcd" ] && [ ! -e "$v/management-state/etcd" ]; then
  echo "rke {HOME}/etcd"
fi
""")

    def parse(result: Result) -> EtcdProcess:
        first, *rest = result.text.splitlines() or ["plain management-state/etcd"]
        kind, __, path = first.partition(" ")
        if kind == "rke":
            return EtcdProcess(("etcd", f"--data-dir={path}", *_RKE_FLAGS), environment, HOME)
        if kind != "k3s":
            return EtcdProcess(("etcd", f"--data-dir={path}"), environment, HOME)
        data = path if path.startswith("/") else clean_path(f"{HOME}/{_K3S}/../{path}")
        flags = [line.removeprefix("flag ") for line in rest]
        # k3s passes a configuration file, beside which etcd ignores its variables.
        return EtcdProcess(("etcd", f"--data-dir={data}", *_K3S_FLAGS, *flags), {}, HOME)

    return Probe(Command("rancher-etcd", script, timeout=limits.PEEK), parse)


def probe_default_member_data() -> Probe[bool]:
    """Check whether the host may have a member's data in the default directory. It may if that cannot be entered."""
    script = sh(
        t"if [ -d {DEFAULT_DATA}/member ] || {{ [ -d {DEFAULT_DATA} ] && [ ! -x {DEFAULT_DATA} ]; }}; then echo yes; fi\n"
    )
    return Probe(Command("other-etcd-data", script, timeout=limits.PEEK), lambda result: bool(result.text.strip()))
