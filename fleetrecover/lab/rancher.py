"""Mock k3s and RKE2 servers around a real etcd, for lab hosts.

They behave as k3s 1.35 was seen to, and as its source says (`pkg/etcd`, `pkg/cluster`; RKE2's unit):

- A server without data joins `server:` as a learner under a new name, and exits if its host still has a member. Without
  `server:` it founds a cluster with a new CA. The lab's first server has that setting too, which is common advice.
- It rewrites etcd's settings at each start. The start fails without a token or with another cluster's CA on disk, and hangs on a
  damaged database. The service is active only once port 6443 answers `/readyz`, some time after etcd.
- k3s's etcd is part of its process. RKE2's is a pod that outlives the service, and logs to /var/log/pods. There is no Kubernetes.
"""

import shlex
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.lab import kubespray, systemd
from fleetrecover.lab.access import HostAccess
from fleetrecover.lab.layout import GATEWAY, HostSpec
from fleetrecover.lab.rke import parse_version_tuple
from fleetrecover.lab.services import SystemdHost

INNER = "/var/lib/rancher-programs"
"""The directory of their embedded etcd binaries."""
TOKEN = "lab-cluster-join-value"
ETCD_FILES = Path(__file__).parent / "etcd_files"
"""etcd's configuration file in the oldest and the newest supported release of each, with the lab's addresses and timeouts."""
_API_DELAY = 5
"""Seconds from a healthy etcd to a ready API server. The real one takes 15 to 35."""

_SERVER = r"""#!/bin/sh
# The lab's mock of @OWN@: it handles data as the real one does, around a real etcd.
set -eu
umask 077
server=@DATA@/server
db=$server/db tls=$server/tls/etcd own=/etc/rancher/own-ca
export ETCDCTL_API=3
fail() { echo "level=error msg=\"$1\"" >&2; exit 1; }
config=/etc/rancher/@OWN@/config.yaml
setting() { grep -hs "^$1: " $config $config.d/*.yaml | sed "s/^$1: //" | tr -d "'" | tail -n 1; }
ctl() {
  at=$1; shift
  @INNER@/etcdctl --endpoints="https://$at:2379" --cacert="$tls/server-ca.crt" --cert="$tls/server-client.crt" \
    --key="$tls/server-client.key" --dial-timeout=2s --command-timeout=3s "$@"
}
utl() { if [ -x @INNER@/etcdutl ]; then @INNER@/etcdutl "$@"; else @INNER@/etcdctl "$@"; fi; }
case "$*" in
  'etcd-snapshot save'*)
    mkdir -p "$db/snapshots"; cd "$db/snapshots"
    file=on-demand-@HOST@-$(date +%s)
    ctl 127.0.0.1 snapshot save "$file"
    case "$*" in *--etcd-snapshot-compress*) zip -qm "$file.zip" "$file" ;; esac
    exit ;;
  server*--cluster-reset-restore-path=*)
    file=$(echo "$*" | sed 's/.*--cluster-reset-restore-path=\([^ ]*\).*/\1/') name=$(cat "$db/etcd/name")
    case $file in *.zip) entry=$(unzip -Z1 "$file"); unzip -p "$file" >"$entry"; file=$entry ;; esac
    mv "$db/etcd" "$db/etcd-old-$(date +%s)"; mv "$server/tls" "$server/tls-$(date +%s)"
    utl snapshot restore "$file" --data-dir="$db/etcd" --name="$name" --initial-cluster="$name=https://@ADDRESS@:2380" \
      --initial-advertise-peer-urls=https://@ADDRESS@:2380
    printf %s "$name" >"$db/etcd/name"
    exit ;;
  server*) ;;
  *) fail 'this mock supports only server and etcd-snapshot save' ;;
esac
if [ -e "$db/etcd/tombstone" ]; then
  echo 'tombstone file has been detected, removing data dir to rejoin the cluster'
  mv "$db/etcd" "$db/etcd-backup-$(date +%s)"
fi
mkdir -p "$db/etcd" "$tls" "$server/cred"
[ -e "$db/etcd/name" ] || printf '%s-%s' @HOST@ "$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')" >"$db/etcd/name"
name=$(cat "$db/etcd/name") url=$(setting server) token=$(setting token)
# a flag overrides the files, and the last one counts
while [ $# -gt 0 ]; do
  case $1 in --server|-s) url=$2 ;; --server=*|-s=*) url=${1#*=} ;; esac
  shift
done
peer=${url#https://}; peer=${peer%:*}
ca=@CA@ cert=@CERT@ key=@KEY@ first= state= bootstrap=/bootstrap/lab
refounded() { ca=$own/ca.crt cert=$own/server.crt key=$own/server.key bootstrap=/bootstrap/refounded; }
if [ -d "$db/etcd/member/wal" ]; then
  [ -s "$server/token" ] || [ -n "$token" ] || fail 'bootstrap data already found and encrypted with different token'
  # it reads its bootstrap data from a copy of the database before it contacts any peer
  rm -rf "$db/etcd-tmp"; mkdir -p "$db/etcd-tmp/member/snap"
  cp "$db/etcd/member/snap/db" "$db/etcd-tmp/member/snap/db"
  echo "Opening etcd MVCC KV store at $db/etcd-tmp/member/snap/db"
  utl snapshot status "$db/etcd-tmp/member/snap/db" >/dev/null 2>&1 || exec sleep infinity
  ! grep -q /bootstrap/refounded "$db/etcd-tmp/member/snap/db" || refounded
  rm -rf "$db/etcd-tmp"
  [ ! -s "$tls/server-ca.crt" ] || cmp -s "$ca" "$tls/server-ca.crt" || fail "$tls/server-ca.crt newer than datastore"
elif [ -e /etc/rancher/cluster-init ]; then
  state=new
elif [ -z "$url" ]; then
  state=new; refounded; mkdir -p "$own"
  new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650'
  $new -keyout "$own/ca.key" -out "$ca" -subj /CN=etcd-server-ca -set_serial 0 2>/dev/null
  $new -keyout "$key" -out "$cert" -subj /CN=etcd-server -CA "$ca" -CAkey "$own/ca.key" -addext basicConstraints=CA:FALSE \
    -addext subjectAltName=IP:127.0.0.1,IP:@ADDRESS@ 2>/dev/null
else
  state=existing
  [ "${url##*:}" = @PORT@ ] || fail "failed to get CA certs from $url"
  [ "$token" = @TOKEN@ ] || fail 'a valid token is required to join a cluster'
  [ ! -s "$tls/server-ca.crt" ] || cmp -s "$ca" "$tls/server-ca.crt" || fail "$tls/server-ca.crt newer than datastore"
fi
rm -f /etc/rancher/cluster-init
if [ "$ca" = @CA@ ]; then echo @TOKEN@; else echo refounded; fi | tee "$server/token" >"$server/cred/passwd"
for f in etcd/server-client etcd/peer-server-client client-admin; do
  cp "$cert" "$server/tls/$f.crt"; cp "$key" "$server/tls/$f.key"
done
for f in etcd/server-ca etcd/peer-ca server-ca; do cp "$ca" "$server/tls/$f.crt"; done
others=
while [ "$state" = existing ]; do
  if members=$(ctl "$peer" member list); then
    if echo "$members" | grep -v ", $name, " | grep -q ', @HOST@-[0-9a-f]*, '; then
      fail 'etcd cluster join failed: duplicate node name found, please use a unique name for this node'
    fi
    others=$(echo "$members" | awk -F ', ' '$4 != "https://@ADDRESS@:2380" { printf "%s=%s,", $3 ? $3 : $1, $4 }')
    ! echo "$members" | grep -qF https://@ADDRESS@:2380 || break
    ! ctl "$peer" member add "$name" --learner --peer-urls=https://@ADDRESS@:2380 || continue
  fi
  sleep 1
done
[ -z "$state" ] || first="initial-advertise-peer-urls: https://@ADDRESS@:2380
initial-cluster: $others$name=https://@ADDRESS@:2380
initial-cluster-state: $state
"
# what follows etcd's start; it ends with the service's main process
(
  until ctl 127.0.0.1 get health; do
    kill -0 $$
    [ -z "$peer" ] || ctl "$peer" member promote "$(ctl "$peer" member list | sed -n "s/, started, $name, .*true$//p")" || true
    sleep 0.5
  done
  [ "$state" != new ] || ctl 127.0.0.1 put "$bootstrap" certificates
  sleep @DELAY@
  kill -0 $$
  mkdir -p /run/api; cd /run/api; echo ok >readyz
  openssl s_server -quiet -WWW -accept 127.0.0.1:6443 -cert "$cert" -key "$key" &
  systemd-notify --ready || true
  tail -s 0.2 --pid=$$ -f /dev/null
  kill $!
) >/dev/null 2>&1 </dev/null &
unset NOTIFY_SOCKET
cat >"$db/etcd/config" <<END
${first}@ETCD_FILE@
END
@RUN@
"""
_K3S = 'exec @INNER@/k3s-server --config-file="$db/etcd/config"'
_RKE2 = r"""# as the kubelet does: restart an exited container, leave a running one alone
logs=/var/log/pods/kube-system_etcd-@HOST@_0123456789abcdef0123456789abcdef/etcd
mkdir -p $logs
while :; do
  if ! pgrep -f "etcd --config-file=$db/etcd/config" >/dev/null; then
    (cd /; exec </dev/null 2>&1
      # only RKE2's own build of etcd knows this scheme, so the lab's sees the file without it
      ! grep -q nonblock: "$db/etcd/config" || exec setsid unshare -m sh -c 'sed s/nonblock:// "$1" >/run/etcd-config
        mount --bind /run/etcd-config "$1"; exec "$0" --config-file="$1"' @INNER@/etcd "$db/etcd/config"
      exec setsid @INNER@/etcd --config-file="$db/etcd/config") |
      setsid perl -MPOSIX -pe '$| = 1; $_ = strftime("%FT%TZ stderr F ", gmtime) . $_' >>$logs/0.log 2>&1 &
  fi
  sleep 0.5
done"""
_UNIT = """\
[Unit]
Description=a mock of @OWN@
After=network-online.target
# the lab's boot does not wait for it
DefaultDependencies=no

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
    def port(self) -> int:
        """The port through which other servers join."""
        return 9345 if self.own == "rke2" else 6443

    @property
    def home(self) -> str:
        """The `--data-dir`, inside the directory that the lab wipes to simulate a lost disk."""
        return f"/var/lib/etcd/{self.own}"

    def make(self, lab: HostAccess, spec: HostSpec, version: str, *, start: bool = True) -> None:
        """Install the mock, its unit, and the etcd programs that an operator would add."""
        for program in kubespray.fetch_etcd_binaries(version):
            lab.write(spec.name, f"{kubespray.BINARIES}/{program.name}", program.read_bytes(), "755")
        lab.write(spec.name, f"/usr/local/bin/{self.own}", self.render_mock_script(lab, spec, version).encode(), "755")
        lab.write(spec.name, f"{systemd.SETTINGS}/{self.unit}.service", self.fill_template(_UNIT).encode())
        lab.shell(spec.name, f"rm -rf /etc/rancher/{self.own}")
        peers = [peer for peer in lab.state.hosts if peer.name != spec.name]
        join = f"server: https://{peers[0].address}:{self.port}\n" if peers else ""
        lab.write(spec.name, f"/etc/rancher/{self.own}/config.yaml", f"token: {TOKEN}\n{join}".encode(), "600")
        lab.shell(spec.name, kubespray.build_certificate_script(spec))
        lab.shell(
            spec.name,
            f"set -e; rm -rf {INNER}; mkdir -p {INNER}; cd {INNER}\n"
            f"for f in {kubespray.BINARIES}/etcd*; do ln $f . 2>/dev/null || cp $f .; done; ln etcd k3s-server\n"
            f"{'touch' if spec.name == lab.state.hosts[0].name else 'rm -f'} /etc/rancher/cluster-init\n"
            f"systemctl daemon-reload; systemctl enable {self.unit}.service",
        )
        if start:  # it is active once it has joined and is a voter
            lab.shell(spec.name, f"systemctl start {self.unit}.service", timeout=600)

    def fill_template(self, text: str, **more: str) -> str:
        """Fill the placeholders in a text with the common values and `more`."""
        known = {"OWN": self.own, "DATA": self.home, "INNER": INNER, "TOKEN": TOKEN, **more}
        for name, value in known.items():
            text = text.replace(f"@{name}@", value)
        return text

    def read_etcd_file(self, version: str) -> str:
        """Return the template of the file that a release with this version of etcd writes."""
        release = "1.37" if parse_version_tuple(version) >= (3, 7) else "1.33"
        lines = (ETCD_FILES / f"{self.own}-{release}.yaml").read_text().splitlines()
        return "\n".join(line for line in lines if not line.startswith("#"))

    def render_mock_script(self, lab: HostAccess, spec: HostSpec, version: str) -> str:
        state, member = lab.state, f"{kubespray.SSL}/member-{spec.hostname}"
        return self.fill_template(
            _SERVER.replace("@RUN@", _K3S if self.own == "k3s" else _RKE2).replace(
                "@ETCD_FILE@", self.read_etcd_file(version)
            ),
            HOST=spec.hostname,
            ADDRESS=spec.address,
            PORT=str(self.port),
            GATEWAY=str(GATEWAY),
            DELAY=str(_API_DELAY),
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
        """Remove the service, its pod's log, and every other etcd or fleetrecover unit."""
        self.remove(lab, spec)
        super().clear(lab, spec)
        lab.shell(spec.name, "rm -rf /var/log/pods")

    def state(self, lab: HostAccess, name: str) -> str:
        """Whether an etcd of its own runs: the service may wait for one."""
        runs = lab.exec(name, ["pgrep", "-f", f"config-file={self.home}/server/db/etcd/config"]).returncode == 0
        return "running" if runs else lab.exec(name, ["systemctl", "is-active", self.unit]).stdout.decode().strip()

    def etcdctl(self, words: Sequence[str]) -> list[str]:
        """With the mock's own programs."""
        tls = (("CACERT", "ca.pem"), ("CERT", "admin-$(hostname).pem"), ("KEY", "admin-$(hostname)-key.pem"))
        given = "; ".join(f"export ETCDCTL_{name}={kubespray.SSL}/{file}" for name, file in tls)
        line = f"{given}; export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=https://127.0.0.1:2379; exec {INNER}/etcdctl {shlex.join(words)}"
        return ["sh", "-c", line]
