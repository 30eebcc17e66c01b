home=
systemctl show -p Version >/dev/null || exit 1
units=$( { echo "$wanted.service"
    distributions | sed -e 's/^rke2$/rke2-server/' -e 's/$/.service/'
    for p in $(pgrep -x k3s-server); do
      find "/proc/$p/fd" -lname '*/server/db/etcd/member/snap/db' -exec echo k3s.service ';'
    done
    systemctl list-unit-files --no-legend --no-pager --type=service '*etcd*'
    systemctl list-units --all --plain --no-legend --no-pager --type=service '*etcd*'
    # whatever it is called, by the control group of what runs
    for p in $(pgrep -x etcd); do
      sed -n 's/^[0-9]*:[a-z=]*:.*\/\([^/]*\.service\)$/\1/p' "/proc/$p/cgroup" 2>/dev/null || true
    done
  } 2>/dev/null | awk '{ print $1 }' | grep '^[A-Za-z0-9:_.\\@-]*\.service$' | grep -v '@\.service$' | sort -u |
  head -n 100)
# an alias is the same unit under another name
units=$(for u in $units; do id=$(said "$u" Id); echo "${id:-$u}"; done | sort -u)
meant=$(said "$wanted.service" Id)
for u in $units; do
  there "$u" || continue
  [ ! -e "$r/$u/gone" ] && [ ! -e "$r/$u/made" ] || continue
  case $u in *-fleetrecover-*) continue ;; esac
  [ ! -f "$v/$u" ] || ! grep -q '^# fleetrecover ' "$v/$u" || continue
  echo "instance=$u"
  printf 'name=%s\nstatus=%s\npolicy=%s\n' "$(name "$u")" "$(status "$u")" "$(policy "$u")"
  if [ "$u" = "$meant" ] && [ "$u" != "$wanted.service" ]; then echo "alias=$wanted"; fi
  describe "$u"
done
for d in "$r"/*+*; do
  [ -f "$d/definition" ] || continue
  i=${d##*/}
  echo "instance=$i"
  printf 'name=%s\nstatus=%s\npolicy=%s\n' "$(name "$i")" "$(status "$i")" "$(policy "$i")"
  printf 'created=%s\ndefinition=%s\n' "$(cat "$d/created")" "$(base64 <"$d/definition" | tr -d '\n')"
  systemctl show -p ExecMainStatus -p ExecMainStartTimestamp -p ExecMainExitTimestamp -- "${i%%+*}" 2>/dev/null | grep -v '^$'
done
true
