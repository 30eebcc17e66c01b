=== stamps
stamps: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
now=$(date +%s)
said=$(stat -c "%Y %i %s %y %z %n" wal/*.wal snap/* 2>/dev/null)
for when in $(printf "%s\n" "$said" | cut -d" " -f1); do [ "$when" -lt $((now - 2)) ] || exit 0; done
printf "%s" "$said"

=== stamps wal apart
stamps: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member 2>/dev/null || exit 0
now=$(date +%s)
said=$(stat -c "%Y %i %s %y %z %n" /fast/wal/*.wal snap/* 2>/dev/null)
for when in $(printf "%s\n" "$said" | cut -d" " -f1); do [ "$when" -lt $((now - 2)) ] || exit 0; done
printf "%s" "$said"

=== data_listing
data-listing: at most 40.0 s, 33554432 bytes, exit codes 0
login_facts() {
printf 'who=%s (uid %s)\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${FLEETRECOVER_NO_ENGINE:-}"
}
free_kib() {
stat -f -c '%a %S' "$1" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }'
}
… local-paths.sh
p=/d wal='' spare=/var/lib/d.absent.fleetrecover
… data-listing.sh

=== member_files
member-files: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member || exit 1
for f in wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== files_of_member
for f in wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== data_listing wal apart
data-listing: at most 40.0 s, 33554432 bytes, exit codes 0
login_facts() {
printf 'who=%s (uid %s)\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${FLEETRECOVER_NO_ENGINE:-}"
}
free_kib() {
stat -f -c '%a %S' "$1" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }'
}
… local-paths.sh
p=/d wal=/fast/wal spare=/var/lib/d.absent.fleetrecover
… data-listing.sh

=== member_files wal apart
member-files: at most 20.0 s, 8388608 bytes, exit codes 0
cd /d/member || exit 1
for f in /fast/wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== files_of_member wal apart
for f in /fast/wal/*.wal snap/*.snap snap/db snap/*.snap.db; do
  case $f in /*) n=$f ;; *) n=$PWD/$f ;; esac
  if [ -f "$f" ]; then stat -c "%s $n" "$f"; fi
done

=== file_bytes
file: at most 20.0 s, 8388608 bytes, exit codes 0
head -c 1048576 'it'"'"'s $HOME; a b'

=== file_bytes bounded
file: at most 20.0 s, 8388608 bytes, exit codes 0
head -c 100 /f

=== machine
machine: at most 20.0 s, 8388608 bytes, exit codes 0
say() { x=; [ ! -r "$2" ] || read -r x < "$2" || :; printf '%s\n' "$1=$x"; }
say hostname /proc/sys/kernel/hostname
say machine /etc/machine-id
say boot /proc/sys/kernel/random/boot_id
date "+clock=%s.%N%nzone=%z"
echo "uid=$(id -u)"
echo through=$FLEETRECOVER_THROUGH
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
is_restarting() {
[ -f /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml ] && [ "$(timeout 5 docker inspect --type container -f '{{.State.Restarting}}' "$1" 2>/dev/null)" = true ]
}
if [ -n "$(host_process kube-apiserver)" ] || [ -f /etc/kubernetes/manifests/kube-apiserver.yaml ] || is_restarting kube-apiserver; then
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
  kind=plain
  for name in kube-apiserver kube-controller-manager kube-scheduler; do [ ! -f "$manifests/$name.yaml" ] || kind=yes; done
  [ ! -f /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml ] || kind=yes
  echo "api-server=$kind"
fi

=== missing_programs
programs: at most 20.0 s, 8388608 bytes, exit codes 0
unset -f command awk basename cat cut date dirname du env find grep head id ls od readlink sed sha256sum sh sleep sort stat tail tr uname wc chmod chown cp dd ln mkdir mkfifo mktemp mv rm rmdir sync touch truncate diff tar base64 pgrep timeout openssl perl gzip cmp filefrag nsenter setsid bash nc flock curl ip chcon restorecon dmesg journalctl
eval '_works() {
command -v "$1" >/dev/null || return 1
case $1 in
  awk) [ "$(echo a | awk '"'"'{ print }'"'"')" = a ] ;;
  basename) [ "$(basename /a)" = a ] ;;
  cat) [ "$(echo a | cat)" = a ] ;;
  cut) [ "$(echo ab | cut -c 1)" = a ] ;;
  date) [ "$(date +%s)" -ge 0 ] ;;
  dirname) [ "$(dirname a/b)" = a ] ;;
  du) [ -n "$(du -sk /dev/null)" ] ;;
  env) env true ;;
  find) [ "$(find /dev/null)" = /dev/null ] ;;
  grep) echo a | grep -q a ;;
  head) [ "$(echo ab | head -c 1)" = a ] ;;
  id) [ "$(id -u)" -ge 0 ] ;;
  ls) [ "$(ls -d /)" = / ] ;;
  od) [ "$(printf a | od -An -tu1)" -eq 97 ] ;;
  readlink) [ "$(readlink -f /)" = / ] ;;
  sed) [ "$(echo b | sed s/b/a/)" = a ] ;;
  sha256sum) [ -n "$(sha256sum </dev/null)" ] ;;
  sleep) sleep 0 ;;
  sort) [ "$(echo a | sort)" = a ] ;;
  stat) [ "$(stat -c %s /)" -ge 0 ] ;;
  tail) [ "$(echo ba | tail -c +2)" = a ] ;;
  tr) [ "$(echo b | tr b a)" = a ] ;;
  uname) [ -n "$(uname -m)" ] ;;
  wc) [ "$(printf a | wc -c)" -eq 1 ] ;;
  diff) diff /dev/null /dev/null ;;
  base64) [ "$(echo YQ== | base64 -d)" = a ] ;;
  pgrep) pgrep -x sh || pgrep -f . ;;
  timeout) timeout -k 1 5 true ;;
  openssl) openssl version ;;
  perl) perl -e '"'"'use strict'"'"' ;;
  gzip) gzip -c </dev/null ;;
  cmp) cmp /dev/null /dev/null ;;
  nsenter) nsenter true ;;
  setsid) setsid true ;;
  bash) bash -c true ;;
  flock) flock -n -s 0 </dev/null ;;
  curl) curl --version ;;
  ip) ip -o addr ;;
esac </dev/null >/dev/null 2>&1
}
'
for name in awk basename cat cut date dirname du env find grep head id ls od readlink sed sha256sum sh sleep sort stat tail tr uname wc chmod chown cp dd ln mkdir mkfifo mktemp mv rm rmdir sync touch truncate diff tar base64 pgrep timeout openssl perl gzip cmp filefrag nsenter setsid bash nc flock curl ip chcon restorecon dmesg journalctl; do _works "$name" || echo "$name"; done

=== api_server
api-server: at most 70.0 s, 65536 bytes, exit codes 0
shown: curl https://API_SERVER/readyz, and the versions in its cached lists, with the controller manager's credentials
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
[ ! -s "$FR_MARK" ] || is_running || describe_pause
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
is_restarting() {
[ -f /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml ] && [ "$(timeout 5 docker inspect --type container -f '{{.State.Restarting}}' "$1" 2>/dev/null)" = true ]
}
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
FR_NEW_KUBELET=60 FR_NO_API_SERVER='Failed to initialize CSINode after retrying'
… restart-delay.sh
list_delayed kube-apiserver kube-controller-manager kube-scheduler
FR_STARTUP=300 FR_MANIFEST=/etc/kubernetes/manifests/kube-apiserver.yaml FR_RKE=/etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml FR_KUBECONFIGS='/etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml /etc/kubernetes/controller-manager.conf /etc/kubernetes/admin.conf' FR_LISTS='apis/coordination.k8s.io/v1/leases api/v1/configmaps apis/apps/v1/deployments' FR_SECONDS=10
… api-server.sh

=== delayed_components
delayed: at most 40.0 s, 65536 bytes, exit codes 0
shown: find which of kube-apiserver, kube-controller-manager, kube-scheduler wait for their next start
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
is_restarting() {
[ -f /etc/kubernetes/ssl/kubecfg-kube-controller-manager.yaml ] && [ "$(timeout 5 docker inspect --type container -f '{{.State.Restarting}}' "$1" 2>/dev/null)" = true ]
}
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
FR_NEW_KUBELET=60 FR_NO_API_SERVER='Failed to initialize CSINode after retrying'
… restart-delay.sh
list_delayed kube-apiserver kube-controller-manager kube-scheduler

=== start_delayed
start-delayed: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
docker restart kube-apiserver kube-controller-manager kube-scheduler >/dev/null
undo: -

=== kubelet_change
kubelet-change: at most 20.0 s, 65536 bytes, exit codes 0
shown: compare the kubelet's program, its settings and the host's swap with its process
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_DROP_IN_DIRS='/etc/systemd/system/kubelet.service.d /run/systemd/system/kubelet.service.d /usr/lib/systemd/system/kubelet.service.d'
… kubelet-change.sh
list_kubelet_changes

=== pod_containers
pod-containers: at most 40.0 s, 65536 bytes, exit codes 0
shown: list the containers of the static pod kube-apiserver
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
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
… static-containers.sh
engine_responds || exit 1
static_ids kube-apiserver
[ -z "$(static_pids kube-apiserver)" ] || echo running

=== kubelet_waits
kubelet-waits: at most 40.0 s, 65536 bytes, exit codes 0
shown: find the kubelet's connection, and the running container of the static pod kube-apiserver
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
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
… static-containers.sh
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_DROP_IN_DIRS='/etc/systemd/system/kubelet.service.d /run/systemd/system/kubelet.service.d /usr/lib/systemd/system/kubelet.service.d'
… kubelet-change.sh
… kubelet-connection.sh

[ "$engine" != Docker ] && kubelet_runs && is_kubelet_connected && engine_responds || exit 0
static_pids kube-apiserver

=== restart_kubelet
restart-kubelet: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh

if kubelet_runs; then restart_kubelet; fi
undo: -

=== restart_kubelet for etcd
restart-kubelet: at most 90.0 s, 8388608 bytes, exit codes 0
shown: kill -KILL ITS-PROCESS   (of the static pod kube-apiserver); systemctl restart kubelet
set -eu
umask 077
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
FR_STAYS_UP=2 FR_LOST=81
… kubelet.sh
… static-containers.sh

engine_responds
[ -z "$(kubelet_etcd_pids)" ] || exit 0
if [ -f "$manifests/kube-apiserver.yaml" ] && kubelet_runs; then
  for pid in $(static_pids kube-apiserver); do
    is_younger_than 15 "/proc/$pid" || kill -KILL "$pid" || [ ! -d "/proc/$pid" ]
  done
fi
restart_kubelet
undo: -

=== end_api_server
end-api-server: at most 90.0 s, 8388608 bytes, exit codes 0
shown: kill -KILL ITS-PROCESS   (of the static pod kube-apiserver)
set -eu
# the first 29 lines are those of restart_kubelet for etcd
if [ -f "$manifests/kube-apiserver.yaml" ] && kubelet_runs; then
  for pid in $(static_pids kube-apiserver); do
    is_younger_than 15 "/proc/$pid" || kill -KILL "$pid" || [ ! -d "/proc/$pid" ]
  done
fi
undo: -

=== controller_manager
controller-manager: at most 40.0 s, 8388608 bytes, exit codes 0
shown: find the container, unit or static pod of kube-controller-manager
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
is_stopped || echo running
[ -z "$(supervisor)" ] || [ ! -w "${FR_MARK%/*}" ] || echo pausable
[ ! -s "$FR_MARK" ] || echo paused

=== pause_controllers
pause-controllers: at most 240.0 s, 8388608 bytes, exit codes 0
shown: stop kube-controller-manager
set -eu
umask 077
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
cancel_timers
mkdir /var/lib/fleetrecover-paused.timer.
printf '%s' 'host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
run_timer '"'"''"'"' '"'"''"'"' 90 </dev/null
' | $(command -v setsid) sh >/dev/null 2>&1 3<&- 4>&- &
pause 'fleetrecover undelete --namespace shop' 'host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
after_boot
'
undo: -

=== renew_pause
renew-pause: at most 20.0 s, 8388608 bytes, exit codes 0
shown: extend the pause of kube-controller-manager
set -eu
umask 077
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
if is_stopped && { echo $$ >>/var/lib/fleetrecover-paused.timer.token/renewed; } 2>/dev/null; then echo paused; fi
undo: -

=== resume_controllers
resume-controllers: at most 240.0 s, 8388608 bytes, exit codes 0
shown: start kube-controller-manager
set -eu
umask 077
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
flush() {
sync -d "$1" 2>/dev/null || dd if=/dev/null conv=fsync 2>/dev/null 1<"$1" || [ ! -e "$1" ] || sync
}
FR_NAME=kube-controller-manager FR_MARK=/var/lib/fleetrecover-paused FR_SECONDS=120
… controller-manager.sh
await is_not_ending start || rm -rf "$ending"
resume
cancel_timers
undo: -

=== root_pages
root-pages: at most 20.0 s, 1048576 bytes, exit codes 0
f='it'"'"'s $HOME; a b'
size=$(($(od -An -tu4 -j24 -N4 "$f")))
pages() { dd if="$f" bs="$size" skip="$1" count="$2" 2>/dev/null | base64; }
metas=$(pages 0 2)
for at in 32 $((size + 32)); do
  root=$(($(echo "$metas" | base64 -d 2>/dev/null | od -An -tu8 -j"$at" -N8)))
  echo "@$((root * size)):"; pages "$root" 4
done
echo "@0:$metas"

=== encryption_keys
encryption-keys: at most 40.0 s, 65536 bytes, exit codes 0
shown: read the key names in the API server's --encryption-provider-config
host_process() {
  for comm in $(grep -lsx "$1" /proc/[0-9]*/comm); do
    if [ "${comm%/comm}/net/dev" -ef /proc/1/net/dev ]; then echo "${comm%/comm}"; return; fi
  done
}
cli=docker FR_MANIFEST=/etc/kubernetes/manifests/kube-apiserver.yaml
… encryption-keys.sh

=== missing_files
missing-files: at most 20.0 s, 8388608 bytes, exit codes 0
[ -e /a ] || printf '%s\n' /a
[ -e 'it'"'"'s $HOME; a b' ] || printf '%s\n' 'it'"'"'s $HOME; a b'
true

=== ranges
ranges: at most 60.0 s, 1050844 bytes, exit codes 0
[ -r /f ] || exit 1
if command -v gzip >/dev/null; then pack() { gzip -1 -c; }; else pack() { cat; }; echo unpacked >&2; fi
tail -c +1 /f | head -c 1000 | pack | od -An -v -tx1 | tr -d ' \n'; echo
tail -c +4097 /f | head -c 5 | pack | od -An -v -tx1 | tr -d ' \n'; echo

=== restart_policy
on-failure:5
on-failure
always
no

=== restart_policy of nothing
no
no

=== wal_file
wal-file: at most 600.0 s, 269484032 bytes, exit codes 0
f=/f skip=0 FR_ZEROS=65536
… wal-file.sh

=== wal_outline
wal-file: at most 600.0 s, 269484032 bytes, exit codes 0
outline() {
LC_ALL=C perl -e '… wal-outline.pl
' -- /f.wal 0 /registry/leases/ 48 64 4096
}
f=/f.wal skip=0 FR_ZEROS=65536
… wal-outline.sh
… wal-file.sh

=== wal_outlines
wal-file: at most 600.0 s, 269484032 bytes, exit codes 0
first() {
LC_ALL=C perl -e '… wal-outline.pl
' -- /f.wal 0 /registry/leases/ 48 64 4096
}
second() {
LC_ALL=C perl -e '… wal-outline.pl
' -- /g.wal 0 /registry/leases/ 48 64 4096
}
… wal-outlines.sh

=== database_pages
ranges: at most 60.0 s, 1048672 bytes, exit codes 0
if command -v gzip >/dev/null; then pack() { gzip -1 -c; }; else pack() { cat; }; echo unpacked >&2; fi
LC_ALL=C perl -e '… database-pages.pl
' -- /f 262144 0 80 2>/dev/null | pack

=== work_dir
work-dir: at most 20.0 s, 8388608 bytes, exit codes 0
p=/w
[ -d "$p" ] || { echo "problem=there is no such directory"; exit 0; }
r=$(readlink -f "$p")
case $r in *"
"*) exit 1 ;; esac
echo "real=$r"
echo "free=$(stat -f -c '%a %S' "$r" | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')"
[ "$(stat -c %u "$r")" = "$(id -u)" ] || { echo "problem=it belongs to somebody else"; exit 0; }
case $(stat -c %A "$r") in ????????w?) echo "problem=everybody may write there" ;; esac

=== file_times
file-times: at most 20.0 s, 8388608 bytes, exit codes 0
stat -c %W 'it'"'"'s $HOME; a b' 2>/dev/null | grep -xE '[0-9]+' || echo 0
stat -c %Y 'it'"'"'s $HOME; a b' 2>/dev/null | grep -xE '[0-9]+' || echo 0

=== etcd_is_working
etcd-activity: at most 20.0 s, 8388608 bytes, exit codes 0
used() { cat /proc/[0-9]*/stat 2>/dev/null |
  awk '$2 ~ /^\((etcd|k3s.*)\)$/ { sum += $12 + $14 + $15 } END { printf "%.0f\n", sum }'; }
before=$(used); sleep 2; echo $(($(used) - before))

=== written
written: at most 20.0 s, 8388608 bytes, exit codes 0
du -sk 'it'"'"'s $HOME; a b'

=== is_root
is-root: at most 20.0 s, 8388608 bytes, exit codes 0,1
[ "$(id -u)" = 0 ] && readlink /proc/1/ns/mnt >/dev/null && echo root=1

=== engine_offer
engine-offer: at most 30.0 s, 8388608 bytes, exit codes 0
cli=docker FR_LABEL=fleetrecover.helper
… engine-offer.sh

