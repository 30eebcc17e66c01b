# Functions for the kubelet's unit.
kubelet_runs() { systemctl is-active --quiet kubelet 2>/dev/null; }
kubelet_pid() { systemctl show --property MainPID kubelet | cut -d= -f2; }
last_kubelet_line() {
  journalctl --quiet --boot --output cat --lines 1 _SYSTEMD_UNIT=kubelet.service 2>/dev/null | cut -c 1-300 |
    sed '1!d; s/^/; it last logged: /'
}
# Field 22 of /proc/PID/stat is the start of the process $1, in hundredths of a second since the boot (proc(5)).
start_ticks() { sed 's/.*) //' "$1/stat" 2>/dev/null | cut -d ' ' -f 20; }
is_younger_than() {
  read -r uptime _ </proc/uptime
  ticks=$(start_ticks "$2")
  [ -n "$ticks" ] && [ $((${uptime%%.*} - ticks / 100)) -lt "$1" ]
}
# systemctl succeeds once the program has forked. A kubelet that has run for months may reject its settings a moment later.
restart_kubelet() {
  if kubelet_runs; then failure='has exited after its restart'; else failure='does not start etcd'; fi
  # It also fails if systemd refuses the restart, and then the old kubelet still runs.
  systemctl restart kubelet || ! kubelet_runs || return 1
  new_pid=$(kubelet_pid)
  sleep "$FR_STAYS_UP"
  if kubelet_runs && [ "$(kubelet_pid)" = "$new_pid" ]; then return 0; fi
  echo "the kubelet $failure$(last_kubelet_line)" >&2
  return "$FR_LOST"
}
