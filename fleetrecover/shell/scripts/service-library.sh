# Functions that read units. An instance is one etcd that a unit can run: its id is the unit's name, or UNIT+RANDOM if a run
# created it. $records has a directory for each instance that a run has created or renamed.
export LC_ALL=C
unit_property() { systemctl show -p "$2" -- "$1" 2>/dev/null | sed -n "s/^$2=//p"; }
is_loaded() { [ "$(unit_property "$1" LoadState)" = loaded ]; }
# Prints the id of the instance that a unit would start, or nothing if the unit is blocked.
current_instance() {
  for override in "$runtime_unit_dir/$1.d/$FR_LENT" "$unit_dir/$1.d/$FR_LENT"; do
    if [ -f "$override" ]; then sed -n '1s/^# fleetrecover \([^ ]*\).*/\1/p' "$override"; return; fi
  done
  [ -f "$unit_dir/$1.d/$FR_HELD" ] || echo "$1"
}
# Succeeds if a unit is the server of k3s or RKE2, and sets $distribution.
is_distribution() {
  case $(unit_property "$1" ExecStart) in
  */k3s' server '*) distribution=k3s ;;
  */rke2' server '*) distribution=rke2 ;;
  *) return 1 ;;
  esac
}
# Prints the pid of the etcd in RKE2's container, which outlives its service. One in another network namespace is a workload's.
leftover_pids() {
  is_distribution "$1" && [ "$distribution" = rke2 ] || return 0
  for etcd_pid in $(pgrep -x etcd); do
    net=$(readlink "/proc/$etcd_pid/ns/net") && host=$(readlink /proc/1/ns/net) && [ "$net" != "$host" ] && continue
    if tr '\000' '\n' <"/proc/$etcd_pid/cmdline" 2>/dev/null | grep -qx -e '--config-file=/.*/server/db/etcd/config'; then
      echo "$etcd_pid"
    fi
  done
}
# Succeeds if a socket listens on port 2379 or 2380 (proc(5)).
has_etcd_listener() { grep -qsE ':094[BC] 0+:0000 0A' /proc/net/tcp /proc/net/tcp6; }
is_running() {
  pid=$(unit_property "${1%%+*}" MainPID)
  if [ "${pid:-0}" = 0 ]; then [ -n "$(leftover_pids "$1")" ]; return; fi
  # systemd sets MainPID at the fork, and only the exec gives the process its environment. Until then, the unit's files tell.
  case $(readlink "/proc/$pid/exe" 2>/dev/null) in
  */systemd | */systemd-executor | */systemd*' (deleted)') variables= ;;
  *) variables=$(tr '\000' '\n' 2>/dev/null <"/proc/$pid/environ") || variables= ;;
  esac
  if [ -n "$variables" ]; then mark=$(printf '%s\n' "$variables" | sed -n "s/^$FR_MARK=//p")
  elif [ -e "$records/$1/alone" ]; then mark=$1
  else mark=$(current_instance "${1%%+*}"); fi
  [ "${mark:-${1%%+*}}" = "$1" ]
}
instance_status() {
  if is_running "$1"; then echo running; return; fi
  if [ "$(current_instance "${1%%+*}")" != "$1" ]; then echo exited; return; fi
  case $(unit_property "${1%%+*}" SubState) in
  auto-restart*) echo restarting ;;
  condition | start-pre) echo created ;;
  *) if is_running "$1"; then echo running; else echo exited; fi ;; # it may have been started since the first look
  esac
}
restart_policy() {
  if [ -f "$records/$1/policy" ]; then cat "$records/$1/policy"
  elif [ "$(current_instance "$1")" != "$1" ]; then echo no
  else case $(unit_property "$1" UnitFileState) in disabled|masked*|linked*|bad|'') echo no ;; *) echo always ;; esac; fi
}
instance_name() { cat "$records/$1/name" 2>/dev/null || echo "${1%.service}"; }
# Prints the id of the instance with that name.
instance_named() {
  for record in "$records"/*; do
    if [ -f "$record/name" ] && [ "$(cat "$record/name")" = "$1" ]; then echo "${record##*/}"; return; fi
  done
  if [ ! -e "$records/$1.service" ] && is_loaded "$1.service"; then echo "$1.service"; fi
}
