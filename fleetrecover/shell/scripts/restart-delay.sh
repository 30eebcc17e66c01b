# Functions that find the control plane's components which have exited, and wait for their next start.
# One that was stopped on purpose does not wait: its manifest is gone, the kubelet is stopped, or Docker lists it as exited.
# Prints what will start the component $1 again, if it waits: docker, kubelet or new-kubelet.
# A new kubelet has no long delay yet. It may still be starting its pods, and a restart would make it begin again.
next_start_by() {
  [ -z "$(host_process "$(printf %.15s "$1")")" ] || return 0
  if [ -f "$manifests/$1.yaml" ] && kubelet_runs; then
    if is_younger_than "$FR_NEW_KUBELET" "/proc/$(kubelet_pid)"; then echo new-kubelet; else echo kubelet; fi
  elif [ -f "$manifests/$1.yaml" ] && has_kubelet_missed_api_server; then
    echo new-kubelet
  elif is_restarting "$1"; then
    echo docker
  fi
}
has_kubelet_missed_api_server() {
  systemctl show --property SubState kubelet 2>/dev/null | grep -q =auto-restart && last_kubelet_line | grep -qF "$FR_NO_API_SERVER"
}
list_delayed() {
  for component; do
    starter=$(next_start_by "$component")
    case $starter in docker | kubelet) echo "delayed-by-$starter=$component" ;; esac
  done
}
