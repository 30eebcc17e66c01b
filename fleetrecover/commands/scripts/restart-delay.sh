# Functions that find the control plane's components which have exited, and wait for their next start.
# One that was stopped on purpose does not wait: its manifest is gone, the kubelet is stopped, or Docker lists it as exited.
is_younger_than() {
  read -r uptime _ </proc/uptime
  ticks=$(sed 's/.*) //' "$2/stat" 2>/dev/null | cut -d ' ' -f 20)
  [ -n "$ticks" ] && [ $((${uptime%%.*} - ticks / 100)) -lt "$1" ]
}
# Prints what will start the component $1 again, if it waits: docker, kubelet or new-kubelet.
# A new kubelet has no long delay yet. It may still be starting its pods, and a restart would make it begin again.
next_start_by() {
  [ -z "$(host_process "$(printf %.15s "$1")")" ] || return 0
  if [ -f "$manifests/$1.yaml" ] && kubelet_runs; then
    if is_younger_than "$FR_NEW_KUBELET" "/proc/$(kubelet_pid)"; then echo new-kubelet; else echo kubelet; fi
  elif is_restarting "$1"; then
    echo docker
  fi
}
list_delayed() {
  for component; do
    starter=$(next_start_by "$component")
    case $starter in docker | kubelet) echo "delayed-by-$starter=$component" ;; esac
  done
}
# The kubelet keeps its delays in memory, and has no request that ends one. Its restart stops no container by itself.
# The other ways change a manifest, or remove the exited containers with their logs, which needs crictl.
start_delayed() {
  delayed=$(list_delayed "$@")
  for container in $(echo "$delayed" | sed -n 's/^delayed-by-docker=//p'); do docker restart "$container" >/dev/null; done
  case $delayed in *delayed-by-kubelet=*) restart_kubelet ;; esac
}
