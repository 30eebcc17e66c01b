data_dir=
systemctl show -p Version >/dev/null || exit 1
units=$( { echo "$wanted.service"
    distributions | sed -e 's/^rke2$/rke2-server/' -e 's/$/.service/'
    for pid in $(pgrep -x k3s-server); do
      find "/proc/$pid/fd" -lname '*/server/db/etcd/member/snap/db' -exec echo k3s.service ';'
    done
    systemctl list-unit-files --no-legend --no-pager --type=service '*etcd*'
    systemctl list-units --all --plain --no-legend --no-pager --type=service '*etcd*'
    # whatever it is called, by the control group of what runs
    for pid in $(pgrep -x etcd); do
      sed -n 's/^[0-9]*:[a-z=]*:.*\/\([^/]*\.service\)$/\1/p' "/proc/$pid/cgroup" 2>/dev/null || true
    done
  } 2>/dev/null | awk '{ print $1 }' | grep '^[A-Za-z0-9:_.\\@-]*\.service$' | grep -v '@\.service$' | sort -u |
  head -n 100)
# an alias is the same unit under another name
units=$(for unit in $units; do id=$(unit_property "$unit" Id); echo "${id:-$unit}"; done | sort -u)
wanted_id=$(unit_property "$wanted.service" Id)
for unit in $units; do
  is_loaded "$unit" || continue
  [ ! -e "$records/$unit/gone" ] && [ ! -e "$records/$unit/made" ] || continue
  case $unit in *-fleetrecover-*) continue ;; esac
  [ ! -f "$runtime_unit_dir/$unit" ] || ! grep -q '^# fleetrecover ' "$runtime_unit_dir/$unit" || continue
  echo "instance=$unit"
  printf 'name=%s\nstatus=%s\npolicy=%s\n' "$(instance_name "$unit")" "$(instance_status "$unit")" "$(restart_policy "$unit")"
  if [ "$unit" = "$wanted_id" ] && [ "$unit" != "$wanted.service" ]; then echo "alias=$wanted"; fi
  describe_unit "$unit"
done
for record in "$records"/*+*; do
  [ -f "$record/definition" ] || continue
  instance=${record##*/}
  echo "instance=$instance"
  printf 'name=%s\nstatus=%s\npolicy=%s\n' "$(instance_name "$instance")" "$(instance_status "$instance")" "$(restart_policy "$instance")"
  printf 'created=%s\ndefinition=%s\n' "$(cat "$record/created")" "$(base64 <"$record/definition" | tr -d '\n')"
  TZ=UTC systemctl show -p ExecMainStatus -p ExecMainStartTimestamp -p ExecMainExitTimestamp -- "${instance%%+*}" 2>/dev/null | grep -v '^$'
done
true
