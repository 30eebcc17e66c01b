# Prints the running containers of $cli that use the data. A mount above the data is not enough: many agents mount /.
list_groups() { grep -s -m 1 -E '(/|docker-|libpod-)[0-9a-f]{64}' /proc/[0-9]*/cgroup /dev/null; }
groups=$(list_groups)
# Listing hundreds of running containers is costly, and needless if /proc shows their processes.
list_unseen() {
  if [ -n "$groups" ] && [ "${cli##*/}" = docker ]; then
    # `docker` may be podman's wrapper, and podman rejects this filter.
    "$cli" ps -q --no-trunc --filter status=restarting </dev/null 2>/dev/null && return
  fi
  "$cli" ps -q --no-trunc </dev/null
}
unseen=$(list_unseen) || exit 1
# A container that $cli does not list has exited meanwhile, or is another runtime's.
report() {
  name=$("$cli" ps --no-trunc --filter "id=$id" --format '{{.Names}}' </dev/null) || exit 1
  [ -z "$name" ] || printf '%s %s (%.12s) uses it at %s\n' "$1" "$name" "$id" "$2"
}
# A container that waits for its restart has no process, so its definition has to tell.
judge_by_definition() {
  if ! said=$("$cli" inspect --type container -f "$FR_TEMPLATE" "$id" 2>/dev/null </dev/null); then
    report container '(unknown, because `inspect` fails)'
    return
  fi
  find_remote_mounts "$FR_DATA" "$FR_WAL"
  printf '%s\n' "$said" | while read -r writable source; do
    case $writable in
      is=*) case "$writable $source " in *[/\"=-]etcd[\"\ :@]*) kind='etcd container' ;; *) kind=container ;; esac; continue ;;
      true | false) ;;
      *) continue ;;
    esac
    [ -n "$source" ] || continue
    resolve "$source"
    for place in "$FR_DATA" ${FR_WAL:+"$FR_WAL"}; do
      case $resolved/ in "$place"/*) report container "$source" ;; esac
      case $place/ in "$resolved"/?*) [ "$writable $kind" != 'true etcd container' ] || report container "$source" ;; esac
    done
  done
}
# The processes are listed again, because a container may have been restarted in between.
mounts=$({ printf '%s\n' "$unseen" "$groups"; list_groups; } | awk '
  /^[0-9a-f]+$/ { print 0, $1; next }
  !seen[$0]++ {
    for (i = split($0, part, "/"); i >= 5; i--) {
      gsub(/^docker-|^libpod-|\.scope$/, "", part[i])
      if (length(part[i]) == 64 && part[i] !~ /[^0-9a-f]/) { print part[3], part[i]; break }
    }
  }' | list_mounts_of_data) || exit 1
printf '%s\n' "$mounts" | while IFS=$tab read -r pid id how point inside; do
  case $how in unknown) judge_by_definition || exit 1; continue ;; '' | ro) continue ;; esac
  # The container through which a login of the group `docker` is root has the host's own mounts.
  [ ! "/proc/$pid/ns/mnt" -ef /proc/self/ns/mnt ] || continue
  [ "$point" = / ] || point=${point%/}
  read_program "$pid"
  # An etcd without a database is starting, and may be about to open this one.
  if [ "$program" = etcd ] && { has_file_open "$pid" "$inside" || ! open_files "$pid" | grep -q /member/snap/db; }; then
    [ ! -e "/proc/$pid/fd" ] || report 'etcd container' "$point"
  elif [ "$how" = bound ] || has_file_open "$pid" "$inside"; then
    report container "$point"
  fi
done
