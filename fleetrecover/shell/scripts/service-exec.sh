# Runs `env "$@"` in the network namespace of the instance with the id or name $0.
find_etcdctl "${0%%+*}"
command -v etcdctl >/dev/null 2>&1 || { echo 'etcdctl: not found on this host' >&2; exit 127; }
for record in "$records"/*+*; do
  [ -e "$record/alone" ] || continue
  instance=${record##*/}
  [ "$instance" = "$0" ] || [ "$(cat "$record/name")" = "$0" ] || continue
  pid=$(systemctl show -p MainPID -- "${instance%%+*}" | sed 's/^MainPID=//')
  # shellcheck disable=SC2093  # the first match ends the script
  exec nsenter -n -t "$pid" env "$@"
done
exec env "$@"
