# Finds etcd whatever its name: each process that has a WAL and a database open, and each unit that starts etcd, k3s or RKE2.
export LC_ALL=C
echo "uid $(id -u)"
# shellcheck disable=SC2012  # busybox's find has no -lname
ls -l /proc/[0-9]*/fd 2>/dev/null | awk '
  /^\/proc\/[0-9]+\/fd:$/ { split($0, part, "/"); pid = part[3]; next }
  !sub(/^[^>]*-> /, "") { next }
  sub(/\/[0-9a-f]+-[0-9a-f]+\.wal$/, "") { wal[pid] = $0 }
  sub(/\/member\/snap\/db$/, "") { data[pid] = $0 }
  END { for (pid in wal) if (pid in data) print pid "\n" data[pid] "\n" wal[pid] }' | head -n $((3 * FR_MOST)) |
  while read -r p && IFS= read -r data && IFS= read -r wal; do
    # the UID of a workload's pod is a UUID; that of a static pod has no dashes
    if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$p/cgroup"; then continue; fi
    parent=$(sed -n 's/^PPid:[^0-9]*//p' "/proc/$p/status")
    printf 'process %s\nprogram %s\nparent %s\n' "$p" "$(cat "/proc/$p/comm")" "$(cat "/proc/$parent/comm")"
    printf 'data %s\nwal %s\n' "$data" "$wal"
    if here=$(stat -c %d:%i "$data") && [ "$here" = "$(stat -c %d:%i "/proc/$p/root$data")" ]; then echo 'on-host yes'; fi
    container=$(sed -n 's/^[^/]*\/.*\([0-9a-f]\{64\}\).*/\1/p' "/proc/$p/cgroup" | head -n 1)
    [ -n "$container" ] || continue
    for cli in docker podman; do
      name=$("$cli" inspect --type container --format '{{.Name}}' "$container" </dev/null) || continue
      printf 'runtime %s\ncontainer %s\n' "$cli" "${name#/}"
      break
    done
  done 2>/dev/null
command -v systemctl >/dev/null 2>&1 || exit 0
places=$(systemctl show --no-pager --property=UnitPath 2>/dev/null | sed -n 's/^UnitPath=//p')
# shellcheck disable=SC2086  # directories, with spaces between
grep -RlE '^ *ExecStart *=(.*[/ ])?(etcd|k3s|rke2)([ \\]|$)' ${places:-$FR_PLACES} 2>/dev/null |
  sed -n -e 's#\.d/[^/]*\.conf$##' -e 's#^.*/\([A-Za-z0-9:_.@-]*[A-Za-z0-9]\)\.service$#unit \1#p' |
  grep -v -e -fleetrecover | sort -u | head -n "$FR_MOST"
