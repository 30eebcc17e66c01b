reload_systemd() { systemctl daemon-reload; }
block_unit() {
  (
    umask 022
    mkdir -p "$unit_dir/$1.d"
    cat >"$unit_dir/$1.d/$FR_HELD.new" <<'END'
# fleetrecover keeps this unit from starting while a run is under way, and where it has set it aside.
# To let it start: fleetrecover undo; or remove this file, then: systemctl daemon-reload
[Unit]
AssertPathExists=/set-aside-by-fleetrecover
END
  )
  mv -f "$unit_dir/$1.d/$FR_HELD.new" "$unit_dir/$1.d/$FR_HELD"
  flush "$unit_dir/$1.d"
}
remove_override() {
  rm -f "$runtime_unit_dir/$1.d/$FR_LENT" "$unit_dir/$1.d/$FR_LENT"
  rmdir "$runtime_unit_dir/$1.d" 2>/dev/null || true
}
unblock_unit() {
  remove_override "$1"
  rm -f "$unit_dir/$1.d/$FR_HELD"
  rmdir "$unit_dir/$1.d" 2>/dev/null || true
}
# Begins to stop a unit, and kills its processes if they still run after $kill_after seconds.
hurry_unit() {
  pid=$(unit_property "$1" MainPID)
  systemctl stop --no-block -- "$1"
  tries=0
  while [ -d "/proc/${pid:-0}" ]; do
    if [ "$tries" -ge $((kill_after * 10)) ]; then systemctl kill --signal=KILL -- "$1" 2>/dev/null || true; break; fi
    tries=$((tries + 1))
    sleep 0.1
  done
}
stop_unit() {
  if is_loaded "$1"; then
    record_dependents "$1"
    [ -z "${kill_after:-}" ] || hurry_unit "$1"
    systemctl stop -- "$1"
  fi
  case $(unit_property "$1" ActiveState) in inactive|failed|'') ;; *) exit "$FR_RUNS_ON" ;; esac
  tries=0
  # nothing restarts it: its supervisor exited with the service
  while remaining=$(leftover_pids "$1"); [ -n "$remaining" ]; do
    [ "$tries" -le $((FR_GRACE * 5 + 25)) ] || exit "$FR_RUNS_ON"
    # shellcheck disable=SC2086  # several numbers
    case $tries in 0) kill $remaining ;; "$((FR_GRACE * 5))") kill -KILL $remaining ;; esac
    tries=$((tries + 1))
    sleep 0.2
  done
}
start_unit() {
  systemctl reset-failed -- "$1" 2>/dev/null || true
  verb=start
  [ "$(unit_property "$1" SubState)" != auto-restart ] || verb=restart
  # systemd counts it as started once it has quorum, which may need the other members
  systemctl "$verb" --no-block -- "$1"
  start_dependents "$1"
  tries=0
  # a unit that exits at once is restarted or has failed; the caller reads its state
  until pid=$(unit_property "$1" MainPID); [ "${pid:-0}" != 0 ] ||
    case $(unit_property "$1" SubState) in auto-restart|failed) ;; *) false ;; esac; do
    tries=$((tries + 1)); [ "$tries" -le 100 ] || exit "$FR_DOES_NOT_START"
    sleep 0.1
  done
}
chmod_parents() {
  [ -f "$records/$1/$FR_OPENED" ] || return 0
  while IFS= read -r path; do [ ! -d "$path" ] || chmod "$2" "$path"; done <"$records/$1/$FR_OPENED"
}
# Makes an instance the one that its unit starts.
assign_unit() {
  unit=${1%%+*}
  if [ "$unit" = "$1" ]; then unblock_unit "$unit"; reload_systemd; return; fi
  if [ -e "$records/$1/alone" ]; then
    chmod_parents "$1" go+x; cp "$records/$1/lent" "$runtime_unit_dir/$unit"; reload_systemd; return
  fi
  # An instance that must not start at boot gets its override in /run, above the block that stays.
  policy=$(cat "$records/$1/policy") || policy=
  if [ "$policy" = no ]; then drop_ins=$runtime_unit_dir/$unit.d; block_unit "$unit"; else drop_ins=$unit_dir/$unit.d; fi
  remove_override "$unit"
  (umask 022; mkdir -p "$drop_ins"; cat "$records/$1/lent" >"$drop_ins/$FR_LENT.new")
  mv -f "$drop_ins/$FR_LENT.new" "$drop_ins/$FR_LENT"
  [ "$policy" = no ] || rm -f "$unit_dir/$unit.d/$FR_HELD"
  reload_systemd
  [ "$policy" = no ] || [ "$(unit_property "$unit" UnitFileState)" != disabled ] || systemctl enable -- "$unit"
}
# `rename_instance ID NAME` fails if another instance has that name.
rename_instance() {
  holder=$(instance_named "$2")
  [ -z "$holder" ] || [ "$holder" = "$1" ] || exit "$FR_NAME_TAKEN"
  if [ "$1" = "$2.service" ]; then rm -rf -- "${records:?}/$1"; return; fi
  mkdir -p "$records/$1"
  printf '%s\n' "$2" >"$records/$1/name.new"
  mv -f "$records/$1/name.new" "$records/$1/name"
}
# Stops an instance that a run has created, and removes its files.
remove_instance() {
  unit=${1%%+*}
  if [ -e "$records/$1/alone" ]; then
    stop_unit "$unit"; rm -f "$runtime_unit_dir/$unit"; chmod_parents "$1" go-x
  elif [ "$(current_instance "$unit")" = "$1" ]; then
    block_unit "$unit"; remove_override "$unit"; reload_systemd; stop_unit "$unit"
  fi
  if [ -e "$records/$unit/made" ] && [ "$(cat "$records/$unit/made")" = "$1" ]; then
    unblock_unit "$unit"; rm -f "$unit_dir/$unit" "$unit_dir"/*.wants/"$unit"; rm -rf -- "${records:?}/$unit"
  fi
  rm -rf -- "${records:?}/$1"
  reload_systemd
  systemctl reset-failed -- "$unit" 2>/dev/null || true
}
