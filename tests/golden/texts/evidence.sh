=== certificates
certificates: at most 20.0 s, 8388608 bytes, exit codes 0
state() {
  if [ -z "$1" ]; then echo
  elif [ -d "$1" ]; then echo directory
  elif [ -s "$1" ]; then
    if [ ! -r "$1" ]; then echo hidden
    else
      grep -q -e "-----BEGIN .*$2-----" -- "$1" 2>/dev/null
      case $? in 0) echo there ;; 1) echo foreign ;; *) echo hidden ;; esac
    fi
  elif [ -e "$1" ]; then echo empty
  elif [ -L "$1" ]; then echo dangling
  else case $(LC_ALL=C ls -d -- "$1" 2>&1) in *"No such file"*) echo missing ;; *) echo hidden ;; esac
  fi
}
k=
k=$(openssl pkey -in /k.pem -pubout -outform DER 2>/dev/null | sha256sum 2>/dev/null)
k=${k%% *}
case $k in e3b0c442*|'') k= ;; esac
echo "cert=$(head -c 65536 /c.pem 2>/dev/null | base64 | tr -d '\n')"
echo "ca=$(head -c 65536 /ca.pem 2>/dev/null | base64 | tr -d '\n')"
echo "key=$k"
echo "state=$(state /c.pem CERTIFICATE)"
echo "state=$(state /k.pem 'PRIVATE KEY')"
echo "state=$(state /ca.pem CERTIFICATE)"

=== notable_lines
recent-log: at most 20.0 s, 8388608 bytes, exit codes 0
text=$(
docker logs --tail 15 --timestamps etcd 2>&1

) || { printf '%s\n' "$text" >&2; exit 1; }
printf '%s\n' "$text" | awk -v events='etcd Version: |starting an etcd server|Running: |ready to serve client requests|received (terminated|interrupt) signal|received signal; shutting down|(elected leader [0-9a-f]+|changed leader from [0-9a-f]+ to [0-9a-f]+) at term|slow fdatasync|sync duration of|"level":"(fatal|panic)"| C [|] |panic: |fatal error: | level=fatal |FATAL] |(^| )F[0-9]+ [0-9]+:|the member has been permanently removed from the cluster|the kubelet has removed an earlier container with its log|a run of fleetrecover has ended' -v warnings='"level":"(warn|error)"| [WE] [|] |rejected connection.*tls: ' -v next_log='--- next log ---' '
  function end_log(at) { if (!(at in line) && match(last, /^[^ ]* /)) line[at] = substr(last, 1, RLENGTH) "end of the log" }
  $0 == next_log { end_log(last_at); last = ""; line[NR] = $0; next }
  /^[@0-9]/ { last = $0; last_at = NR }
  $0 ~ events { line[NR] = $0; delete line[event[++e % 200]]; event[e % 200] = NR; next }
  $0 ~ warnings { line[NR] = $0; delete line[warning[++w % 30]]; warning[w % 30] = NR }
  END { end_log(last_at); for (n = 1; n <= NR; n++) if (n in line) print substr(line[n], 1, 600) }'

=== with_log_file
container-logs: at most 20.0 s, 8388608 bytes, exit codes 0,1,125
(
docker logs --tail 15 --timestamps etcd 2>&1

) || exit
printf '\n%s\n' '--- next log ---'
if [ -f 'it'"'"'s $HOME; a b' ] && [ ! -L 'it'"'"'s $HOME; a b' ]; then tail -n 50 'it'"'"'s $HOME; a b'; fi

=== with_last_cleaned_run
container-logs: at most 20.0 s, 8388608 bytes, exit codes 0,1,125
(
docker logs --tail 15 --timestamps etcd 2>&1

) || exit
printf '\n%s\n' '--- next log ---'
{ stat -c '@%Y a run of fleetrecover has ended' /run/fleetrecover-cleaned || awk -v text='a run of fleetrecover has ended' '$1 == "btime" { kernel = $2 } sub(/^1 .*[)] /, "") { printf "@%d %s\n", kernel + $20 / 100, text }' /proc/stat /proc/1/stat || :; } 2>/dev/null

=== flush_times
flush-times: at most 20.0 s, 8388608 bytes, exit codes 0
command -v curl >/dev/null || exit 0
curl -q --silent --globoff --noproxy '*' --max-time 5 --cacert /ca.pem --cert /c.pem --key /k.pem https://127.0.0.1:2379/metrics | grep '^etcd_disk_wal_fsync_duration_seconds' || :

=== peer_callers
peer-callers: at most 20.0 s, 8388608 bytes, exit codes 0
printf ab | od -An -tx2
for comm in $(grep -lsx etcd /proc/[0-9]*/comm); do
  cat "${comm%/comm}/net/tcp" "${comm%/comm}/net/tcp6" 2>/dev/null || :
done | awk -v port=:094C '
  { peer = $3; sub(/:.*/, "", peer); sub(/^0000000000000000(FFFF0000|0000FFFF)/, "", peer) }
  $4 == "0A" && $2 ~ port { listens = 1 }
  $4 == "01" && $2 ~ port { calls[peer] = 1 }
  $4 == "01" && $3 ~ port { called[peer] = 1 }
  END { for (peer in calls) if (!(peer in called) && ++count <= 32) print peer; exit !listens }'

=== stoppers
stoppers: at most 20.0 s, 8388608 bytes, exit codes 0
… local-paths.sh
FR_SECONDS=300
… stoppers.sh

=== last_exit
last-exit: at most 20.0 s, 8388608 bytes, exit codes 0
journalctl --quiet --no-pager --output cat --since '300 seconds ago' --unit k3s | awk '
  /"level":"(error|fatal|panic)"| [CE] [|] |^[EF][0-9]+ [0-9]+:|level=(error|fatal)|^panic: / { error = substr($0, 1, 1000) }
  /: [Mm]ain process exited, code=/ {
    ended = ""
    if (sub(/.*code=exited, status=/, "")) ended = ($0 + 0) " " error
    error = ""
  }
  END { print ended }'

=== pod_stops
pod-stops: at most 20.0 s, 8388608 bytes, exit codes 0
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
… pod-member.sh
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh
cri() {
crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s "$@"
}
crio_pid() {
cri inspect --output go-template --template "{{.info.pid}}" "$1"
}
docker_pid() {
docker inspect --type container --format "{{.State.Pid}}" "$1"
}
crio_etcd_ids() {
cri ps "$@" --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | only_of_pod etcd cri inspect
}
docker_etcd_ids() {
docker ps "$@" --quiet --no-trunc --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | only_of_pod etcd docker inspect
}
FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-engine.sh
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet'
… pod-stops.sh

=== leads_nowhere
own-address: at most 12.0 s, 8388608 bytes, exit codes 0
said=$(LC_ALL=C timeout 2 bash -c 'exec 3<>"/dev/tcp/$0/$1"' 10.0.0.9 2380 2>&1)
case $?:$said in 124:* | *"No route"* | *unreachable*) echo nowhere ;; esac

=== missing_user
etcd-user: at most 20.0 s, 8388608 bytes, exit codes 0
id -u root >/dev/null || exit 1
id -u 'it'"'"'s $HOME; a b' >/dev/null 2>&1 || echo missing

=== leased_keys
leased-keys: at most 62.097152 s, 8388608 bytes, exit codes 0
shown: list the leased keys of /var/lib/etcd/member/snap/db with perl
LC_ALL=C perl -e '… leased-keys.pl
' -- /var/lib/etcd/member/snap/db 32 67108864 2>/dev/null || true

=== listen
peer-listen: at most 28.0 s, 8388608 bytes, exit codes 0
command -v openssl >/dev/null && command -v timeout >/dev/null || exit 0
timeout 8 openssl s_server -nocert -quiet -naccept 2 -accept 2380 </dev/null >/dev/null 2>&1
code=$?
[ "$code" != 1 ] || { timeout 8 openssl s_server -nocert -quiet -naccept 2 -accept 2380 -4 </dev/null >/dev/null 2>&1; code=$?; }
echo "$code"

=== query_port
peer-cluster: at most 14.0 s, 8388608 bytes, exit codes 0
request() {
  printf 'GET %s HTTP/1.0\r\n\r\n' /members | { timeout 2 "$@" 2>&1; echo " exit $?"; } |
    head -c 30000 | tr -d '\000'
}
reply=$(! command -v openssl >/dev/null || request openssl s_client -ign_eof -showcerts -connect 10.0.0.2:2380 -cert /peer.pem -key /peer-key.pem)
printf '%s\0' "$reply"
case $reply in *'BEGIN CERTIFICATE'*) ;; *) ! command -v bash >/dev/null || request bash -c 'exec 3<>"/dev/tcp/$0/$1" && echo CONNECTED && cat >&3 && cat <&3' 10.0.0.2 2380 ;; esac

=== foreign_files
foreign-files: at most 20.0 s, 8388608 bytes, exit codes 0
foreign() { [ -z "$(find -H "$@" ! -user etcd ! -perm -g+w -print | head -n 1)" ] || printf '%s\n' "$1"; }
foreign 'it'"'"'s $HOME; a b' -name .fleetrecover -prune -o -name lost+found -prune -o
foreign /key.pem

=== kept_files
kept-files: at most 20.0 s, 8388608 bytes, exit codes 0
[ -d /d/member ] || [ -d ''/ ] || { echo absent; exit 0; }
if [ -d /d/member ]; then cd /d/member || exit 1; else cd ''/ || exit 1; fi
if [ -n '' ] && [ -L '' ]; then
for f in wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done
else
for f in wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done
fi

=== made
made: at most 20.0 s, 8388608 bytes, exit codes 0,1
stat -c %W /d/member/wal 2>/dev/null

=== signs
signs: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
for f in wal/*.wal snap/*.snap snap/db; do
  if [ -f "$f" ]; then stat -c "%Y ${f##*/}" "$f"; fi
done

=== kept_files wal apart
kept-files: at most 20.0 s, 8388608 bytes, exit codes 0
[ -d /d/member ] || [ -d /fast/wal/ ] || { echo absent; exit 0; }
if [ -d /d/member ]; then cd /d/member || exit 1; else cd /fast/wal/ || exit 1; fi
if [ -n /fast/wal ] && [ -L /fast/wal ]; then
for f in /fast/wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done
else
for f in wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done
fi

=== made wal apart
made: at most 20.0 s, 8388608 bytes, exit codes 0,1
stat -c %W /fast/wal 2>/dev/null

=== signs wal apart
signs: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
for f in /fast/wal/*.wal snap/*.snap snap/db; do
  if [ -f "$f" ]; then stat -c "%Y ${f##*/}" "$f"; fi
done

=== launcher
launcher: at most 25.0 s, 8388608 bytes, exit codes 0
unit=
FR_UNITS='crio containerd' FR_SECONDS=5 FR_LINES=300
… unit-state.sh

=== kubelet_error
kubelet-log: at most 20.0 s, 8388608 bytes, exit codes 0
tail -n 300 /var/lib/rancher/rke2/agent/logs/kubelet.log | cut -c 1-1000

=== pod_setup
pod-setup: at most 20.0 s, 8388608 bytes, exit codes 0
… kubernetes-etcd.sh

=== traces
etcd-search: at most 40.0 s, 8388608 bytes, exit codes 0
FR_PLACES='/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system' FR_MOST=8
… etcd-search.sh

=== rancher etcd_on
rancher-etcd: at most 20.0 s, 8388608 bytes, exit codes 0
v='it'"'"'s $HOME; a b'
if [ -L "$v/k3s/server/db/etcd" ] || [ -d "$v/k3s/server/db/etcd" ]; then
  d=$(readlink "$v/k3s/server/db/etcd") || d=/var/lib/rancher/k3s/server/db/etcd
  echo "k3s $d"
  sed -n -e 's/^name: */flag --name=/p' -e 's/^quota-backend-bytes: */flag --quota-backend-bytes=/p' \
    "$v/${d#/var/lib/rancher/}/config" 2>/dev/null || true
elif [ -d "$v/etcd" ] && [ ! -e "$v/management-state/etcd" ]; then
  echo "rke /var/lib/rancher/etcd"
fi

=== rancher has_member_data
other-etcd-data: at most 20.0 s, 8388608 bytes, exit codes 0
if [ -d /var/lib/etcd/member ] || { [ -d /var/lib/etcd ] && [ ! -x /var/lib/etcd ]; }; then echo yes; fi

=== changed_since_start
changed-files: at most 20.0 s, 8388608 bytes, exit codes 0
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
started() {
  process=$(host_process "$1")
  [ -n "$process" ] || return 0
  awk '/^btime / { boot = $2 } FILENAME != "/proc/stat" { printf "%.0f\n", boot + int($22 / 100) + 1 }' \
    /proc/stat "$process/stat" 2>/dev/null
}
start=$(started etcd)
for at in $(stat -L -c %Z -- /ca.pem 'it'"'"'s $HOME; a b' 2>/dev/null); do
  if [ "$at" -gt "${start:-$at}" ] && [ "$at" -le "$(date +%s)" ]; then echo changed; fi
done

=== kubeadm_certificates
kubeadm-certificates: at most 20.0 s, 8388608 bytes, exit codes 0
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
started() {
  process=$(host_process "$1")
  [ -n "$process" ] || return 0
  awk '/^btime / { boot = $2 } FILENAME != "/proc/stat" { printf "%.0f\n", boot + int($22 / 100) + 1 }' \
    /proc/stat "$process/stat" 2>/dev/null
}
FR_FILES='/etc/kubernetes/pki/etcd/server.crt /etc/kubernetes/pki/etcd/peer.crt /etc/kubernetes/pki/etcd/healthcheck-client.crt /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver-etcd-client.crt /etc/kubernetes/pki/apiserver-kubelet-client.crt /etc/kubernetes/pki/front-proxy-client.crt /etc/kubernetes/controller-manager.conf /etc/kubernetes/scheduler.conf /etc/kubernetes/admin.conf /etc/kubernetes/super-admin.conf /etc/kubernetes/kubelet.conf' FR_COMPONENTS='kube-apiserver kube-controller-manager kube-scheduler' FR_MOST=65536
… kubeadm-certificates.sh

=== moved_control_plane
control-plane-address: at most 20.0 s, 8388608 bytes, exit codes 0
FR_HOME=/etc/kubernetes FR_KUBELET_FLAGS='/var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_KEPT='issuer|audiences'
… control-plane-address.sh

=== local_addresses
local-addresses: at most 20.0 s, 8388608 bytes, exit codes 0
[ "$(cat /proc/sys/net/ipv4/ip_nonlocal_bind 2>/dev/null)" != 1 ] || exit 0
awk '/ host LOCAL/ { if (/32 host/) found = found address ORS; else if (address !~ /^127[.]/) any = 1 }
/[|]--/ { address = $2 } END { if (!any) printf "%s", found }' /proc/net/fib_trie 2>/dev/null || true

=== host_addresses
host-addresses: at most 20.0 s, 8388608 bytes, exit codes 0
awk '/32 host LOCAL/ { print "ipv4", address } /[|]--/ { address = $2 }' /proc/net/fib_trie
awk '{ print "ipv6", $1 }' /proc/net/if_inet6
for f in /etc/kubernetes/ssl/kube-etcd-*-key.pem /opt/rke/etc/kubernetes/ssl/kube-etcd-*-key.pem; do
  f=${f##*/kube-etcd-}; echo "certificate ${f%-key.pem}"
done

=== other_databases
other-databases: at most 20.0 s, 8388608 bytes, exit codes 0
… local-paths.sh
d=/d
find_remote_mounts "$(readlink -f "$d")"
for o in "$d" "$d"?* "${d%/*}"/*etcd* /m 'it'"'"'s $HOME; a b'; do
  resolve "$o" || continue
  for inner in "$o" "$o"/*; do for f in "$inner"/snap/db "$inner"/member/snap/db; do
    case $f in *.fleetrecover/*|*[!A-Za-z0-9._:+/-]*) continue ;; esac
    resolve "$f" && [ -f "$f" ] && [ -r "$f" ] || continue
    if command -v flock >/dev/null; then flock -n -s 0 <"$f" || continue
    elif grep -qs ":$(stat -L -c %i "$f") " /proc/locks; then continue; fi
    stat -L -c "%s %n" "$f"
  done; done
done

=== ports
peer-ports: at most 12.0 s, 8388608 bytes, exit codes 0
try() {
  if command -v bash >/dev/null && command -v timeout >/dev/null; then
    said=$(timeout 2 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1)
    case $?:$said in 0:*) echo "$3 open" ;; 124:*) echo "$3 silent" ;;
      *refused*) echo "$3 refused" ;; *"No route"*) echo "$3 refused" ;;
      *"Host is unreachable"*) echo "$3 refused" ;; *unreachable*) echo "$3 refused" ;;
      *) echo "$3 unknown" ;; esac
  elif command -v nc >/dev/null; then
    if nc -z -w 2 "$1" "$2" >/dev/null 2>&1; then echo "$3 open"; else echo "$3 unknown"; fi
  else echo "$3 unknown"; fi
}
(
try 10.0.0.1 2380 0 &
try ::1 2380 1 &
wait
)

