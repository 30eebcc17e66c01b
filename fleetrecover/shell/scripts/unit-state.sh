# Prints the state of the first installed unit of $FR_UNITS (running, stopped, masked, restarting or failing) and
# whether it is enabled, and then its log.
show() { systemctl show -p "$1" "$unit" 2>/dev/null | cut -d= -f2-; }
# A `unit` that is already set comes first.
for unit in ${unit:-} $FR_UNITS ''; do
  [ -n "$unit" ] || exit 0
  case $(show LoadState) in '' | not-found) ;; *) break ;; esac
done
# A crash-looping unit is running for a moment each time, so one that was just restarted is watched for a while.
just_restarted() {
  [ "$(show SubState)" = running ] && [ "$(show NRestarts)" != 0 ] || return 1
  age=$(($(cut -d. -f1 /proc/uptime) - $(show ExecMainStartTimestampMonotonic) / 1000000))
  [ "$age" -lt "$FR_SECONDS" ]
}
first=$(show MainPID) n=0
while [ "$n" -lt $((FR_SECONDS * 5)) ] && just_restarted; do sleep 0.2; n=$((n + 1)); done
case $(show LoadState)/$(show SubState) in
  */running) if [ "$(show MainPID)" = "$first" ]; then state=running; else state=failing; fi ;;
  masked/*) state=masked ;;
  */failed*) state=failing ;;
  */auto-restart*) state=restarting ;;
  */start*) case $(show NRestarts) in '' | 0) state=stopped ;; *) state=failing ;; esac ;;
  *) state=stopped ;;
esac
echo "$unit $state $(show UnitFileState)"
file=$(systemctl cat "$unit" 2>/dev/null | sed -n 's,^StandardOutput=[a-z]*:/,/,p' | tail -n 1)
if [ -f "$file" ]; then
  tail -n "$FR_LINES" "$file"
else
  journalctl --quiet --no-pager --boot --output cat --lines "$FR_LINES" "_SYSTEMD_UNIT=$unit.service"
fi 2>/dev/null | cut -c 1-1000
