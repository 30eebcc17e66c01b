=== fence
fence: at most 120.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests.fleetrecover/etcd.fleetrecover-r1.yaml   (and on Docker, or if etcd runs on: systemctl stop kubelet; kill ITS-PROCESS; systemctl start kubelet)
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
manifest_id() {
{ stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32
}
flush_manifests() {
for directory in "$manifests" "$fenced_dir"; do
sync -f "$directory" 2>/dev/null || { dirname "$directory"; find -H "$directory" -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
done
}
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_DROP_IN_DIRS='/etc/systemd/system/kubelet.service.d /run/systemd/system/kubelet.service.d /usr/lib/systemd/system/kubelet.service.d'
… kubelet-change.sh
FR_KUBELET=kubelet-to-start FR_GRACE=30 FR_TAKE_OVER=6 FR_SLOW_STOP=55 FR_SLOW_START=90 FR_WAITING=waiting
… pod-changes.sh
engine_responds
find_manifest 1f
target="$fenced_dir"/etcd.fleetrecover-r1.yaml
mkdir -p "$fenced_dir"
if [ "${manifest%/*}" = "$fenced_dir" ]; then file=${manifest##*/}; remove_temporary "${file%.yaml}"; fi
if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit 68; mv "$manifest" "$target"; flush_manifests; fi
stop_kubelet_etcd || exit 71
ports=$(sed -n 's/.*--listen-[a-z]*-urls=//p' "$target" | grep -o ':[0-9][0-9]*' | tr -d : | sort -u)
for port in $ports; do ! is_listening "$port" || exit 71; done
undo: the manifest etcd.yaml is moved back

=== has_image
has-image: at most 30.0 s, 8388608 bytes, exit codes 0
shown: crictl images 'it'"'"'s $HOME; a b'
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh
if [ "$engine" = Docker ]; then
  docker inspect --type image --format '{{.Id}}' 'it'"'"'s $HOME; a b' 2>/dev/null || docker version >/dev/null
elif [ "$engine" = CRI-O ]; then
  crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s images --quiet 'it'"'"'s $HOME; a b'
else
  ctr --namespace k8s.io images ls 'name==docker.io/library/it'"'"'s $HOME; a b:latest' | sed -n '2s/.* \(sha256:[0-9a-f]*\) .*/\1/p'
fi

=== inside
sh
-c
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
FR_OWN=kubelet FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-exec.sh
etcd
A=b c
etcdctl
it's $HOME; a b

=== let_start
restart-policy: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
if [ ! -e "$manifests"/etcd.yaml ]; then
  remove_temporary etcd
  sed -i '/^ *fleetrecover.role: joining$/s/joining/member/' "$fenced_dir"/etcd.yaml
  mkdir -p "$manifests"
  mv "$fenced_dir"/etcd.yaml "$manifests"/etcd.yaml
  rm -f "$fenced_dir"/etcd.log
  flush_manifests
fi
start_pod
undo: -

=== set_aside
fence: at most 120.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests.fleetrecover/etcd.yaml   (and on Docker, or if etcd runs on: systemctl stop kubelet; kill ITS-PROCESS; systemctl start kubelet)
set -eu
# the first 41 lines are those of fence
target="$fenced_dir"/etcd.yaml
mkdir -p "$fenced_dir"
if [ "${manifest%/*}" = "$fenced_dir" ]; then file=${manifest##*/}; remove_temporary "${file%.yaml}"; fi
if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit 68; mv "$manifest" "$target"; flush_manifests; fi
stop_kubelet_etcd || exit 71
ports=$(sed -n 's/.*--listen-[a-z]*-urls=//p' "$target" | grep -o ':[0-9][0-9]*' | tr -d : | sort -u)
for port in $ports; do ! is_listening "$port" || exit 71; done
undo: the manifest etcd.yaml is moved back

=== listing
manifests: at most 40.0 s, 8388608 bytes, exit codes 0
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
manifest_id() {
{ stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32
}
FR_ONLY='' FR_MOST=262144
… pod-listing.sh

=== listing of one
manifest: at most 40.0 s, 8388608 bytes, exit codes 0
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
manifest_id() {
{ stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32
}
FR_ONLY=etcd.yaml FR_MOST=262144
… pod-listing.sh

=== load_image
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: ctr -n k8s.io images import -   (or podman load, docker load)
set -eu
umask 077
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh
if [ "$engine" = Docker ]; then
  docker load >/dev/null
  docker inspect --type image etcd:1 >/dev/null
elif [ "$engine" = CRI-O ]; then
  podman load >/dev/null
  podman image exists etcd:1
else
  flag=$(ctr images import --help | sed -n 's/^ *--local .*/--local/p'); ctr --namespace k8s.io images import ${flag:+"$flag"} - >/dev/null
  ctr --namespace k8s.io images ls -q | grep -qxF docker.io/library/etcd:1
fi
undo: the image stays

=== logs
container-logs: at most 20.0 s, 8388608 bytes, exit codes 0,1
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
FR_LINES=5 FR_REMOVED='the kubelet has removed an earlier container with its log'
… pod-log.sh
log="$fenced_dir"/etcd.log
if [ "$engine" != Docker ]; then
  if [ -e "$log" ]; then tail -n 5 "$log"; else log_from_files; fi
elif [ -e "$log" ]; then
  docker logs --tail 5 --timestamps fleetrecover-pod-etcd 2>&1
else
  kubelet_etcd_ids | log_from_docker
fi

=== place
start: at most 210.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests.fleetrecover/etcd.yaml… /etc/kubernetes/manifests/etcd.yaml; systemctl start kubelet
set -eu
# the first 41 lines are those of fence
target="$manifests"/etcd.yaml
if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit 68; mv "$manifest" "$target"; flush_manifests; fi
start_pod
undo: move the manifest out of the kubelet's directory again

=== offer
offer-manifest: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 42 lines are those of place
earlier_ids=$(kubelet_etcd_ids)
if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit 68; mv "$manifest" "$target"; flush_manifests; fi
if kubelet_runs; then patience=3; else patience=6; fi
resume_kubelet
[ "$engine" != Docker ] || exit 0
await_container "$patience" || { echo waiting; exit 0; }
port=$(sed -n 's/.*--listen-metrics-urls=[^,]*:\([0-9][0-9]*\).*/\1/p' "$target")
tries=0
until [ -z "$port" ] || is_listening "$port" || [ "$tries" -ge 100 ]; do
  sleep 0.1; tries=$((tries + 1))
done
undo: -

=== place stopped
put-container-back: at most 210.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests.fleetrecover/etcd.yaml… /etc/kubernetes/manifests/etcd.yaml; systemctl stop kubelet
set -eu
# the first 40 lines are those of fence
if kubelet_runs; then systemctl stop kubelet; fi
find_manifest 1f
target="$manifests"/etcd.yaml
if [ "$manifest" != "$target" ]; then [ ! -e "$target" ] || exit 68; mv "$manifest" "$target"; flush_manifests; fi
kubelet_etcd_pids | while read -r _ pid; do stop_process "$pid"; done
undo: move the manifest out of the kubelet's directory again

=== quiet
# find_data_users: print the containers or processes that use '/d'
find_data_users() (
set +e
FR_DATA=/d FR_WAL=/fast/wal
… data-users.sh
FR_ONLY_ETCD=1
… data-users-processes.sh
)
data_users=$(find_data_users) || exit 1
[ -z "$data_users" ] || { printf '%s\n' "$data_users" | sort -u; exit 71; }

=== record
record-containers: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
[ ! -s /d.keep/r1/containers.json ] || exit 0
comma=; running=$(kubelet_etcd_pids)
pod_state() {
  if [ -n "$running" ]; then echo running; elif kubelet_runs; then echo restarting; else echo exited; fi
}
{
  printf "["
  for manifest in "$manifests"/* "$fenced_dir"/*; do
    [ -f "$manifest" ] || continue
    id=$(manifest_id "$manifest")
    case $id in
      1f|2e)
        file=$(printf %s "${manifest##*/}" | tr -cd "A-Za-z0-9._-")
        state=exited policy=no text=$(base64 "$manifest" | tr -d '\n')
        if [ "${manifest%/*}" = "$manifests" ]; then state=$(pod_state); policy=always; fi
        printf '%s{"Id":"%s","Name":"/%s","State":{"Status":"%s"},"HostConfig":{"RestartPolicy":{"Name":"%s"}},"Manifest":"%s"}' "$comma" "$id" "${file%.yaml}" "$state" "$policy" "$text"
        comma=, ;;
    esac
  done
  echo "]"
} >/d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : >/d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== remove
remove-container: at most 120.0 s, 8388608 bytes, exit codes 0
shown: kill ITS-PROCESS; remove the container etcd-quarantine-r1
set -eu
# the first 40 lines are those of fence
for manifest in "$manifests"/etcd-quarantine-r1.yaml "$fenced_dir"/etcd-quarantine-r1.yaml; do
  [ -e "$manifest" ] || continue
  grep -qF 'fleetrecover.run: r1' "$manifest" || exit 68
  if [ "${manifest%/*}" = "$manifests" ]; then
    mkdir -p "$fenced_dir"; mv "$manifest" "$fenced_dir/removed"; stop_kubelet_etcd; rm -f "$fenced_dir/removed"
  else
    remove_temporary etcd-quarantine-r1; rm -f "$manifest" "$fenced_dir"/etcd-quarantine-r1.log
  fi
done
undo: the run created this container and can create it again

=== remove_kept
remove-kept-container: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
find_manifest 1f 2>/dev/null || exit 0
[ "$manifest" = "$fenced_dir"/etcd.fleetrecover-r1.yaml ] || exit 71
rm -f "$manifest"
undo: cannot be undone

=== remove_trials
trial-remove: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
for manifest in "$fenced_dir"/*.yaml; do
  if [ -e "$manifest" ] && grep -qF 'fleetrecover.run: trial-' "$manifest"; then
    file=${manifest##*/}; file=${file%.yaml}; remove_temporary "$file"; rm -f "$manifest" "$fenced_dir/$file.log"
  fi
done
rm -rf -- /d.keep/trial-*
undo: only temporary copies are removed

=== restart
restart: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
if [ -e "$manifests"/etcd.yaml ]; then
  kubelet_etcd_pids | while read -r _ pid; do stop_process "$pid"; done
  start_pod
else
  stop_container etcd
  start_temporary etcd
fi
undo: -

=== run
run q: at most 120.0 s, 8388608 bytes, exit codes 0
shown: ctr run …
set -eu
# the first 40 lines are those of fence
if [ "$engine" = Docker ]; then puller=docker; else puller=crictl; fi
has_image etcd:1 docker.io/library/etcd:1 || { echo 'the image etcd:1 is not on this node any more:' "$puller" 'pull etcd:1' >&2; exit 1; }
mkdir -p "$fenced_dir"
log="$fenced_dir"/q.log
: >"$log"
{ printf '«kind: Pod
»'; } >"$fenced_dir/new"
mv "$fenced_dir/new" "$fenced_dir"/q.yaml
printf '%s\n' 'A=it'"'"'s $HOME; a b' | if [ "$engine" = Docker ]; then
  docker run --security-opt label=disable  >/dev/null
elif [ "$engine" = CRI-O ]; then
  podman run --pull never --security-opt label=disable --log-driver k8s-file --log-opt "path=$log" --name=q etcd:1 >/dev/null
else
  ctr_k8s run --detach --log-uri "file://$log" etcd:1 q etcd >/dev/null
fi || { code=$?; remove_temporary q
  rm -f "$fenced_dir"/q.yaml "$log"; exit "$code"; }
undo: the container is removed

=== save_image
image-save: at most 3600.0 s, 17179869184 bytes, exit codes 0
shown: ctr -n k8s.io images export - docker.io/library/etcd:1   (or podman save, docker save)
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh
case $engine in
  Docker) docker save etcd:1 ;;
  CRI-O) podman save etcd:1 ;;
  *) flag=$(ctr images export --help | sed -n 's/^ *--local .*/--local/p'); ctr --namespace k8s.io images export ${flag:+"$flag"} - docker.io/library/etcd:1 ;;
esac

=== run_once
if FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh; [ "$engine" = CRI-O ]; then podman run --replace --pull=never --name fleetrecover-restore --rm --network=none --security-opt=label=disable --user=0:0 -e ETCDCTL_API=3 -v /a:/b --entrypoint etcdutl etcd:1 'it'"'"'s $HOME; a b'; elif [ "$engine" = Docker ]; then docker rm --force fleetrecover-restore >/dev/null 2>&1 || true; docker run --name fleetrecover-restore --rm --network=none --security-opt=label=disable --user=0:0 -e ETCDCTL_API=3 -v /a:/b --entrypoint etcdutl etcd:1 'it'"'"'s $HOME; a b'; else { ctr --namespace k8s.io tasks delete --force fleetrecover-restore; ctr --namespace k8s.io containers delete fleetrecover-restore; } >/dev/null 2>&1 || true; ctr --namespace k8s.io run --rm --env ETCDCTL_API=3 --mount type=bind,src=/a,dst=/b,options=rbind:rw docker.io/library/etcd:1 fleetrecover-restore etcdutl 'it'"'"'s $HOME; a b' </dev/null; fi

=== placed
neighbours: at most 20.0 s, 8388608 bytes, exit codes 0
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
if systemctl is-active --quiet kubelet 2>/dev/null; then [ ! -f "$manifests"/kube-apiserver.yaml ] || echo kube-apiserver; [ ! -f "$manifests"/'it'"'"'s $HOME; a b.yaml' ] || echo 'it'"'"'s $HOME; a b'; :; fi

=== note_dependents
stop-neighbours: at most 60.0 s, 8388608 bytes, exit codes 0
shown: record which of these static pods run; they are restarted later
set -eu
umask 077
manifests=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || manifests=
manifests=${manifests:-/etc/kubernetes/manifests}
manifests=${manifests%/}
fenced_dir=$manifests.fleetrecover
umask 077
if systemctl is-active --quiet kubelet 2>/dev/null; then [ ! -f "$manifests"/kube-apiserver.yaml ] || echo kube-apiserver; [ ! -f "$manifests"/'it'"'"'s $HOME; a b.yaml' ] || echo 'it'"'"'s $HOME; a b'; :; fi >>/d.keep/r1/stopped
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== restart_dependents
start-neighbours: at most 120.0 s, 8388608 bytes, exit codes 0
shown: kill THEIR-PROCESSES   (of kube-apiserver, it's $HOME; a b; the kubelet is then restarted, unless it has changed)
set -eu
# the first 40 lines are those of fence
set -- kube-apiserver 'it'"'"'s $HOME; a b'
… static-containers.sh
FR_SHORT_GRACE=2
… pod-restart-dependents.sh
undo: -

=== start
start: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
if [ -e "$manifests"/etcd.yaml ]; then start_pod; exit 0; fi
if running_containers | cut -d' ' -f1 | grep -qxF etcd; then exit 0; fi
start_temporary etcd
undo: -

=== stop
stop: at most 90.0 s, 8388608 bytes, exit codes 0
shown: kill ITS-PROCESS   (of the container etcd)
set -eu
# the first 40 lines are those of fence
[ ! -e "$manifests"/etcd.yaml ]
stop_container etcd
undo: -

=== version
cli-version: at most 20.0 s, 8388608 bytes, exit codes 0
for distribution in rke2 k3s; do
  if [ -d "/var/lib/rancher/$distribution/server/db/etcd" ]; then echo "$distribution has its own etcd here" >&2; exit 1; fi
done
FR_SETTINGS='/var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet' FR_CRIO=CRI-O FR_DOCKER=Docker
… pod-detect.sh
if [ "$engine" = Docker ]; then
  version=$(docker version --format '{{.Server.Version}}') || exit 1
  echo "Docker $version"
elif [ "$engine" = CRI-O ]; then
  version=$(crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s version) || exit 1
  echo "CRI-O $(echo "$version" | sed -n 's/^RuntimeVersion: *//p')$(command -v podman >/dev/null || echo ' without podman')"
else
  version=$(ctr version) || exit 1
  echo "containerd $(echo "$version" | sed -n '/^Server/,$s/^ *Version: *//p')"
fi

=== write_manifest
run etcd: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 40 lines are those of fence
mkdir -p "$fenced_dir" "$manifests"
target="$manifests"/etcd.yaml
[ ! -e "$target" ] || exit 68
{ printf '«kind: Pod
»'; } >"$fenced_dir/new"
mv "$fenced_dir/new" "$target"
flush_manifests
start_pod
undo: the manifest is removed

