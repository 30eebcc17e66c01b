# Functions for the kubelet's unit.
kubelet_runs() { systemctl is-active --quiet kubelet 2>/dev/null; }
kubelet_pid() { systemctl show --property MainPID kubelet | cut -d= -f2; }
last_kubelet_line() {
  journalctl --quiet --boot --output cat --lines 1 _SYSTEMD_UNIT=kubelet.service 2>/dev/null | cut -c 1-300 |
    sed '1!d; s/^/; it last logged: /'
}
# systemctl succeeds once the program has forked. A kubelet that has run for months may reject its settings a moment later.
# $1 may say what that means for the caller.
restart_kubelet() {
  systemctl restart kubelet || return 1
  new_pid=$(kubelet_pid)
  sleep "$FR_STAYS_UP"
  if kubelet_runs && [ "$(kubelet_pid)" = "$new_pid" ]; then return 0; fi
  echo "the kubelet ${1:-has exited after its restart}$(last_kubelet_line)" >&2
  return 1
}
