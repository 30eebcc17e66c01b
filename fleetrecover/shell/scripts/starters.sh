# systemd loads each queried unit and its dependencies, which takes a second for all units of a host. So only units
# whose files or names mention a container runtime or etcd are queried. Scripts that a unit runs are searched too,
# because Kubespray's has the `docker run`.
export LC_ALL=C
# where systemd does not run, list-units fails at once, and reading all unit files would only cost time
if command -v systemctl >/dev/null 2>&1 &&
  units=$(systemctl list-units --all --plain --no-legend --no-pager --type=service 2>/dev/null); then
  places=$(systemctl show --no-pager --property=UnitPath 2>/dev/null | sed -n 's/^UnitPath=//p')
  # shellcheck disable=SC2086  # directories, with spaces between
  set -- ${places:-$FR_PLACES}
  about=$(grep -RlE "$FR_ENGINES|etcd" "$@" 2>&1)
  case $about in *'Permission denied'*) all=1 ;; *) all=0 ;; esac
  names=$( {
      printf '%s\n' "$about" |
        sed -n -e 's#/[^/]*\.conf$##' -e 's/\.d$//' -e 's#^/.*/\([^/]*\.service\)$#file \1#p'
      printf '%s\n' "$units"
      ls "$@" 2>/dev/null
    } | awk -v all="$all" -v words="$FR_ENGINES|etcd" '
      $1 == "file" { about[$2]; $1 = $2 }
      { template = $1; sub(/@[^@]*\.service$/, "@.service", template) }
      all == 1 || $1 in about || template in about || $1 ~ words { print $1 }' |
    grep '^[A-Za-z0-9:_.\\@-]*\.service$' | grep -v '@\.service$' | sort -u | head -n "$FR_MOST")
  # shellcheck disable=SC2086  # names of units: the characters are checked above
  shown=$([ -z "$names" ] || systemctl show --no-pager -p "$FR_PROPERTIES" -- $names 2>/dev/null |
    awk -v words="$FR_ENGINES|etcd" 'BEGIN { RS = ""; ORS = "\n\n" } $0 ~ words' | cut -c 1-2000)
  printf 'units\n%s\n' "$shown"
  printf '%s\n' "$shown" | sed -n 's/^Exec[A-Za-z]*=.*path=\([^ ;]*\).*/\1/p' | sort -u | while read -r path; do
    [ -f "$path" ] || continue
    [ "$(head -c 2 "$path")" = '#!' ] || continue
    head -c 65536 "$path" | awk '{ while (sub(/\\$/, "") && (getline more) > 0) $0 = $0 more; print }' |
      grep -E "$FR_ENGINES" | head -n 20 | cut -c 1-2000 | while read -r line; do
      printf 'script %s %s\n' "$path" "$line"
    done
  done
  if [ -w "$FR_SETTINGS" ]; then echo 'settings'; fi
  for file in "$FR_SETTINGS"/*.service.d/"$FR_DROP_IN"; do
    [ -f "$file" ] || continue
    unit=${file%/*}
    # the first line, as we have written it: `# fleetrecover RUN: …, WORD`
    head -n 1 "$file" | cut -c 1-300 | sed -n 's/^# fleetrecover \([A-Za-z0-9_.-]*\): .* \([a-z]*\)$/\1 \2/p' |
      while read -r run was; do printf 'held %s %s %s\n' "$(basename "$unit" .d)" "$run" "$was"; done
  done
elif [ -d /run/systemd/system ]; then
  echo 'systemd runs, but `systemctl list-units` fails' >&2
  exit 1
fi
# by its control group: whose an etcd is that runs now
for p in $(grep -lsx etcd /proc/[0-9]*/comm | tr -dc '0-9\n'); do # pgrep takes five times as long
  # the UID of a workload's pod is a UUID; that of a static pod has no dashes
  if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$p/cgroup"; then continue; fi
  sed -n -e 's/.*kubepods.*/runs static-pod/p;t' -e 's/.*libpod.*/runs podman/p;t' \
    -e 's/.*[/-][0-9a-f]\{64\}\(\.scope\)\{0,1\}$/runs docker/p' "/proc/$p/cgroup" 2>/dev/null
done | sort -u
set --
for file in /etc/crontab /etc/rc.local /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; do
  [ ! -f "$file" ] || set -- "$@" "$file"
done
# most say nothing of it, and are looked through by one process
[ $# = 0 ] || grep -lE "$FR_ENGINES|^$FR_MARK" "$@" 2>/dev/null | while IFS= read -r file; do
  grep -E "($FR_ENGINES)([^#]* )?(start|run|restart|up) " "$file" | grep -v '^[[:space:]]*#' | head -n 20 | cut -c 1-2000 |
    while read -r line; do printf 'cron %s %s\n' "$file" "$line"; done
  sed -n "s/^$FR_MARK//p" "$file" | head -n 20 | cut -c 1-2000 |
    while read -r line; do printf 'off %s %s\n' "$file" "$line"; done
done
true
