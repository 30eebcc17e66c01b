# Functions that stop and start a static pod. $manifests holds the manifests, and $fenced_dir those that are set aside.
find_manifest() {
  for manifest in "$manifests"/* "$fenced_dir"/*; do
    if [ -f "$manifest" ] && [ "$(manifest_id "$manifest")" = "$1" ]; then return 0; fi
  done
  echo "no manifest has the id $1" >&2
  return 1
}
process_exists() { [ -d "/proc/$1" ]; }
is_listening() { grep -qi ":$(printf %04X "$1") [0-9A-F]*:0000 0A" /proc/net/tcp /proc/net/tcp6 2>/dev/null; }
stop_process() {
  kill "$1" 2>/dev/null || true
  tries=0
  while process_exists "$1" && [ "$tries" -lt $((FR_GRACE * 10)) ]; do sleep 0.1; tries=$((tries + 1)); done
  if process_exists "$1"; then kill -KILL "$1" 2>/dev/null || true; fi
  while process_exists "$1" && [ "$tries" -lt $((FR_GRACE * 10 + 50)) ]; do sleep 0.1; tries=$((tries + 1)); done
}
stop_container() { running_containers | while read -r id pid; do if [ "$id" = "$1" ]; then stop_process "$pid"; fi; done; }
remove_temporary() {
  stop_container "$1"
  delete_temporary "$1" >/dev/null 2>&1 || true
}
resume_kubelet() {
  if [ -e "$fenced_dir/$FR_KUBELET" ] || ! kubelet_runs; then systemctl start kubelet; rm -f "$fenced_dir/$FR_KUBELET"; fi
}
centiseconds() { sed 's/ .*//; s/[.]//' /proc/uptime; }
await_exit() {
  deadline=$(($(centiseconds) + $1 * 100))
  while kubelet_runs && [ -n "$(kubelet_etcd_pids)" ] && [ "$(centiseconds)" -lt "$deadline" ]; do sleep 0.2; done
  [ -z "$(kubelet_etcd_pids)" ]
}
stop_kubelet_etcd() {
  # The kubelets of Docker's years may start a removed pod's container once more, so seeing it stop proves nothing.
  if [ "$engine" != "$FR_DOCKER" ]; then
    if await_exit "$FR_TAKE_OVER"; then return 0; fi
    # A kubelet that has changed may not start again, so it gets all the time that it can need to stop the pod.
    if [ -n "$(list_kubelet_changes)" ] && await_exit "$FR_SLOW_STOP"; then return 0; fi
  fi
  if kubelet_runs; then : >"$fenced_dir/$FR_KUBELET"; flush_manifests; systemctl stop kubelet; fi
  kubelet_etcd_pids | while read -r _ pid; do stop_process "$pid"; done
  if [ -e "$fenced_dir/$FR_KUBELET" ]; then resume_kubelet; fi
  [ -z "$(kubelet_etcd_pids)" ]
}
# Waits until etcd runs, or the kubelet has made a new container for it. The caller asks etcd whether it stays up.
await_container() {
  deadline=$(($(centiseconds) + $1 * 100))
  until [ -n "$(kubelet_etcd_pids)" ] || kubelet_etcd_ids | grep -qvxF "$earlier_ids"; do
    [ "$(centiseconds)" -lt "$deadline" ] || return 1
    sleep 0.2
  done
}
# Prints $FR_WAITING if the kubelet delays the pod. Whether it may be restarted depends on the other hosts too.
start_pod() {
  earlier_ids=$(kubelet_etcd_ids)
  resume_kubelet
  # A kubelet looks for manifests every 20 s. It delays a crashing pod by up to 5 minutes, which only its restart ends.
  # Without an API server, kubelet 1.20.3 needs 50 s to start a pod, and an early restart would begin those again.
  if [ "$engine" = "$FR_DOCKER" ]; then patience=$FR_SLOW_START; else patience=25; fi
  await_container "$patience" || echo "$FR_WAITING"
}
