"""Mock k3s and RKE2 servers around a real etcd, for lab hosts.

They reproduce how the real ones handle data, as read in their source (k3s `pkg/etcd`, `pkg/daemons/executor`,
`pkg/cluster`; RKE2's unit): the member's name is in a file, the settings are rewritten at each start, a copy of the
data is opened before the data itself, a removed member discards its data to rejoin, and the start fails without a token
or with another cluster's CA on disk. k3s's etcd is part of its process. RKE2's is a container that outlives the
service. There is no Kubernetes and no automatic join: a server with an empty disk waits.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from fleetrecover.lab import kubespray, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import HostSpec
from fleetrecover.lab.services import SystemdHost

INNER = "/var/lib/rancher-programs"
"""The directory of their embedded etcd binaries."""
TOKEN = "lab-cluster-join-value"

_SERVER = r"""#!/bin/sh
# The lab's mock of @OWN@: it handles data as the real one does, around a real etcd.
set -eu
[ "${1:-}" = server ] || { echo "this mock supports only 'server'" >&2; exit 2; }
db=@DATA@/server/db
umask 077
if [ -e "$db/etcd/tombstone" ]; then
  echo 'tombstone file has been detected, removing data dir to rejoin the cluster'
  mv "$db/etcd" "$db/etcd-backup-$(date +%s)"
fi
mkdir -p "$db/etcd"
if [ ! -e /etc/rancher/founded ]; then printf '%s' @MEMBER@ >"$db/etcd/name"; fi
[ -e "$db/etcd/name" ] || printf '%s-%s' @HOST@ "$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')" >"$db/etcd/name"
name=$(cat "$db/etcd/name")
first=
if [ -d "$db/etcd/member/wal" ]; then
  [ -s @DATA@/server/token ] || grep -qs '^token:' /etc/rancher/@OWN@/config.yaml ||
    { echo 'bootstrap data already found and encrypted with different token' >&2; exit 1; }
  ca=@DATA@/server/tls/etcd/server-ca.crt
  [ ! -s "$ca" ] || cmp -s @CA@ "$ca" || { echo "$ca newer than datastore" >&2; exit 1; }
  # it reads a copy of its own data before it contacts any peer
  rm -rf "$db/etcd-tmp"
  cp -a "$db/etcd" "$db/etcd-tmp"
  @INNER@/probe --name="$name" --data-dir="$db/etcd-tmp" --force-new-cluster --logger=zap \
    --listen-client-urls=http://127.0.0.1:2399 --advertise-client-urls=http://127.0.0.1:2399 \
    --listen-peer-urls=http://127.0.0.1:2400 --initial-advertise-peer-urls=http://127.0.0.1:2400 \
    --initial-cluster="$name=http://127.0.0.1:2400" >/dev/null 2>&1 &
  probe=$! n=0
  until ETCDCTL_API=3 etcdctl --endpoints=http://127.0.0.1:2399 get /bootstrap >/dev/null 2>&1; do
    n=$((n + 1))
    [ "$n" -lt 100 ] && kill -0 "$probe" || { echo 'Failed to reconcile with temporary etcd' >&2; exit 1; }
    sleep 0.1
  done
  kill "$probe"
  wait "$probe" || true
  rm -rf "$db/etcd-tmp"
elif [ -e /etc/rancher/founded ]; then
  echo 'no data: waiting for another server to join'
  @READY@
  exec sleep infinity
else
  : >/etc/rancher/founded
  first='initial-advertise-peer-urls: https://@ADDRESS@:2380
initial-cluster: @CLUSTER@
initial-cluster-state: new
'
fi
# the datastore has its certificates
tls=@DATA@/server/tls/etcd
mkdir -p "$tls" @DATA@/server/cred
echo @TOKEN@ | tee @DATA@/server/token >@DATA@/server/cred/passwd
cp @CERT@ "$tls/server-client.crt"
cp @KEY@ "$tls/server-client.key"
cp @CA@ "$tls/server-ca.crt"
for end in crt key; do cp "$tls/server-client.$end" "$tls/peer-server-client.$end"; done
cp @CA@ "$tls/peer-ca.crt"
cat >"$db/etcd/config" <<END
${first}advertise-client-urls: https://@ADDRESS@:2379
client-transport-security:
  cert-file: $tls/server-client.crt
  client-cert-auth: true
  key-file: $tls/server-client.key
  trusted-ca-file: $tls/server-ca.crt
data-dir: $db/etcd
election-timeout: @ELECTION@
experimental-initial-corrupt-check: true
experimental-watch-progress-notify-interval: 5000000000
heartbeat-interval: @HEARTBEAT@
listen-client-urls: https://127.0.0.1:2379,https://@ADDRESS@:2379
listen-metrics-urls: http://127.0.0.1:2381
listen-peer-urls: https://127.0.0.1:2380,https://@ADDRESS@:2380
log-outputs:
- stderr
logger: zap
name: $name
peer-transport-security:
  cert-file: $tls/peer-server-client.crt
  client-cert-auth: true
  key-file: $tls/peer-server-client.key
  trusted-ca-file: $tls/peer-ca.crt
snapshot-count: 10000
socket-options: {}
END
@RUN@
"""
_K3S = 'exec @INNER@/k3s-server --config-file="$db/etcd/config"'
_RKE2 = r"""# as the kubelet does: restart an exited container, leave a running one alone
while :; do
  if ! pgrep -f "etcd --config-file=$db/etcd/config" >/dev/null; then
    (cd /; exec setsid @INNER@/etcd --config-file="$db/etcd/config" </dev/null >/dev/null 2>&1) &
  fi
  @READY@
  sleep 0.5
done"""
_UNIT = """\
[Unit]
Description=a mock of @OWN@
After=network-online.target

[Service]
Type=notify
NotifyAccess=all
KillMode=process
Delegate=yes
TimeoutStartSec=0
Restart=always
RestartSec=5s
ExecStart=/usr/local/bin/@OWN@ \\
    server \\
    --data-dir @DATA@

[Install]
WantedBy=lab.target
"""


class Distribution(SystemdHost):
    """k3s, or RKE2: `own` is its program, `unit` its service."""

    def __init__(self, own: str, unit: str) -> None:
        self.own, self.unit = own, unit

    @property
    def home(self) -> str:
        """The `--data-dir`, inside the directory that the lab wipes to simulate a lost disk."""
        return f"/var/lib/etcd/{self.own}"

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Install the mock, its unit, and the etcd programs that an operator would add."""
        for program in kubespray.programs(version):
            lab.write(spec.name, f"{kubespray.BINARIES}/{program.name}", program.read_bytes(), "755")
        lab.write(spec.name, f"/usr/local/bin/{self.own}", self.script(lab, spec).encode(), "755")
        lab.write(spec.name, f"{systemd.SETTINGS}/{self.unit}.service", self.filled(_UNIT).encode())
        lab.shell(spec.name, f"rm -rf /etc/rancher/{self.own}")
        lab.write(spec.name, f"/etc/rancher/{self.own}/config.yaml", f"token: {TOKEN}\n".encode(), "600")
        lab.shell(spec.name, kubespray.certificates(spec))
        names = " ".join(f"{INNER}/{name}" for name in ("k3s-server", "probe", "etcd"))
        lab.shell(
            spec.name,
            f"set -e; rm -f /etc/rancher/founded; mkdir -p /etc/rancher {INNER}\n"
            f"for f in {names}; do ln -f {kubespray.BINARIES}/etcd $f 2>/dev/null || cp {kubespray.BINARIES}/etcd $f; done\n"
            f"systemctl daemon-reload; systemctl enable {self.unit}.service",
        )
        if start:
            lab.shell(spec.name, f"systemctl start --no-block {self.unit}.service")

    def filled(self, text: str, **more: str) -> str:
        """Fill the placeholders in a text with the common values and `more`."""
        ready = "systemd-notify --ready"
        known = {"OWN": self.own, "DATA": self.home, "INNER": INNER, "TOKEN": TOKEN, "READY": ready, **more}
        for name, value in known.items():
            text = text.replace(f"@{name}@", value)
        return text

    def script(self, lab: HostAccess, spec: HostSpec) -> str:
        """Return the mock's script for that host."""
        state, member = lab.state, f"{kubespray.SSL}/member-{spec.hostname}"
        cluster = ",".join(f"{peer.member}=https://{peer.address}:2380" for peer in state.hosts)
        return self.filled(
            _SERVER.replace("@RUN@", _K3S if self.own == "k3s" else _RKE2),
            HOST=spec.hostname,
            MEMBER=spec.member,
            ADDRESS=spec.address,
            CLUSTER=cluster,
            CERT=f"{member}.pem",
            KEY=f"{member}-key.pem",
            CA=f"{kubespray.SSL}/ca.pem",
            ELECTION=str(state.election),
            HEARTBEAT=str(max(10, state.election // 10)),
        )

    def stop(self, lab: HostAccess, spec: HostSpec) -> None:
        """Stop the service and what it leaves running, then remove it."""
        lab.shell(spec.name, f"systemctl stop {self.unit}.service; pkill -x etcd; true")
        self.remove(lab, spec)

    def remove(self, lab: HostAccess, spec: HostSpec) -> None:
        """Kill and remove the unit, and the etcd that it leaves running."""
        super().remove(lab, spec)
        lab.shell(spec.name, "pkill -KILL -x etcd || true")

    def clear(self, lab: HostAccess, spec: HostSpec) -> None:
        """Remove the service, and every other etcd or fleetrecover unit."""
        self.remove(lab, spec)
        super().clear(lab, spec)

    def state(self, lab: HostAccess, name: str) -> str:
        """Whether an etcd of its own runs: the service may wait for one."""
        runs = lab.exec(name, ["pgrep", "-f", f"config-file={self.home}/server/db/etcd/config"]).returncode == 0
        return "running" if runs else lab.exec(name, ["systemctl", "is-active", self.unit]).stdout.decode().strip()

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """With the programs beside it."""
        tls = (("CACERT", "ca.pem"), ("CERT", "admin-$(hostname).pem"), ("KEY", "admin-$(hostname)-key.pem"))
        given = "; ".join(f"export ETCDCTL_{name}={kubespray.SSL}/{file}" for name, file in tls)
        line = (
            f"{given}; export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://127.0.0.1:2379; exec etcdctl {shlex.join(words)}"
        )
        return ["sh", "-c", line]
