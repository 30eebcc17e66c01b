# systemd passes the stop of a unit on to the units that require it, but not its start. These functions record those
# units beside its drop-ins, where the record outlasts a reboot and the run, and start them again.
dependents_file() { printf '%s\n' "$FR_UNIT_DIR/$1.d/$FR_DEPENDENTS"; }
unit_values() { systemctl show -p "$2" -- "$1" 2>/dev/null | cut -d= -f2-; }
# Prints the units that a stop of $1 reaches, also through others. systemctl quotes a name that has a backslash.
list_dependents() (
  set -f
  seen=" $1 "
  while [ $# -gt 0 ]; do
    for other in $(unit_values "$1" RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo | sed 's/"//g; s/\\\\/\\/g'); do
      case $seen in *" $other "*) continue ;; esac
      seen="$seen$other "
      set -- "$@" "$other"
      printf '%s\n' "$other"
    done
    shift
  done
)
should_run() {
  case $(unit_values "$1" ActiveState) in
  # A one-time job that has finished is repeated only if its stop undoes something.
  active) [ "$(unit_values "$1" Type)" != oneshot ] || [ -n "$(unit_values "$1" ExecStop,ExecStopPost)" ] ;;
  reloading | refreshing) ;;
  # A service that crashes without etcd counts. A one-time job, such as a backup, is not repeated.
  activating) [ "$(unit_values "$1" Type)" != oneshot ] ;;
  # After a reboot without quorum, its start still waits for etcd's.
  inactive) [ -n "$(unit_values "$1" Job)" ] && [ "$(unit_values "$1" Type)" != oneshot ] ;;
  *) return 1 ;;
  esac
}
record_dependents() {
  dependents=$(dependents_file "$1")
  list_dependents "$1" | while read -r other; do
    if should_run "$other" && ! grep -qsxF -e "$other" "$dependents"; then
      (umask 022; mkdir -p "${dependents%/*}"; printf '%s\n' "$other" >>"$dependents")
      flush_dependents "${dependents%/*}"
    fi
  done
}
# The starts are only queued, since they wait for a unit that may itself wait for a quorum.
start_dependents() {
  dependents=$(dependents_file "$1")
  [ -f "$dependents" ] || return 0
  while read -r other; do
    systemctl reset-failed -- "$other" 2>/dev/null || true
    # A unit that has been masked or removed since must not keep etcd down.
    # A plain start would also start the units that it wants, even those that were stopped on purpose. The order is kept.
    systemctl start --no-block --job-mode=ignore-requirements -- "$other" </dev/null || true
  done <"$dependents"
}
# A queued start is cancelled if that of $1 fails, so the record stays until $1 is active.
# On a host whose etcd stays down nothing is started, because those units need etcd.
settle_dependents() {
  dependents=$(dependents_file "$1")
  tries=0
  while [ -f "$dependents" ] && [ "$(unit_values "$1" ActiveState)" = activating ] && [ "$tries" -lt $((FR_READY * 5)) ]; do
    sleep 0.2; tries=$((tries + 1))
  done
  [ -f "$dependents" ] && [ "$(unit_values "$1" ActiveState)" = active ] || return 0
  start_dependents "$1"
  rm -f "$dependents"
  rmdir "${dependents%/*}" 2>/dev/null || true
}
