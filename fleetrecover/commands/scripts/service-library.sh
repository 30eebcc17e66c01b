export LC_ALL=C
said() { systemctl show -p "$2" -- "$1" 2>/dev/null | sed -n "s/^$2=//p"; }
there() { [ "$(said "$1" LoadState)" = loaded ]; }
# which of its etcds a unit would start: an id, or nothing where it is held
now() {
  for f in "$v/$1.d/$FR_LENT" "$s/$1.d/$FR_LENT"; do
    if [ -f "$f" ]; then sed -n '1s/^# fleetrecover \([^ ]*\).*/\1/p' "$f"; return; fi
  done
  [ -f "$s/$1.d/$FR_HELD" ] || echo "$1"
}
# whether a unit is k3s's or RKE2's server: sets `own` to which
inner() {
  case $(said "$1" ExecStart) in */k3s' server '*) own=k3s ;; */rke2' server '*) own=rke2 ;; *) return 1 ;; esac
}
# the etcd of RKE2's container, which outlives its service; one in another network namespace is a workload's
left() {
  inner "$1" && [ "$own" = rke2 ] || return 0
  for q in $(pgrep -x etcd); do
    net=$(readlink "/proc/$q/ns/net") && host=$(readlink /proc/1/ns/net) && [ "$net" != "$host" ] && continue
    if tr '\000' '\n' <"/proc/$q/cmdline" 2>/dev/null | grep -qx -e '--config-file=/.*/server/db/etcd/config'; then
      echo "$q"
    fi
  done
}
runs() {
  p=$(said "${1%%+*}" MainPID)
  if [ "${p:-0}" = 0 ]; then [ -n "$(left "$1")" ]; return; fi
  m=$(tr '\000' '\n' <"/proc/$p/environ" 2>/dev/null | sed -n "s/^$FR_MARK=//p")
  [ "${m:-${1%%+*}}" = "$1" ]
}
status() {
  if runs "$1"; then echo running
  elif [ "$(said "${1%%+*}" SubState)" = auto-restart ] && [ "$(now "${1%%+*}")" = "$1" ]; then echo restarting
  else echo exited; fi
}
policy() {
  if [ -f "$r/$1/policy" ]; then cat "$r/$1/policy"
  elif [ "$(now "$1")" != "$1" ]; then echo no
  else case $(said "$1" UnitFileState) in disabled|masked*|linked*|bad|'') echo no ;; *) echo always ;; esac; fi
}
name() { cat "$r/$1/name" 2>/dev/null || echo "${1%.service}"; }
# the id of the one with that name
named() {
  for d in "$r"/*; do
    if [ -f "$d/name" ] && [ "$(cat "$d/name")" = "$1" ]; then echo "${d##*/}"; return; fi
  done
  if [ ! -e "$r/$1.service" ] && there "$1.service"; then echo "$1.service"; fi
}
