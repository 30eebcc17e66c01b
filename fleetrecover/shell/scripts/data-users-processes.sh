# Prints the processes that have a file of the data open, or are an etcd that names it. With $FR_ONLY_ETCD, no others.
# shellcheck disable=SC2012  # busybox's find has no -lname
list_candidates() {
  grep -lsx etcd /proc/[0-9]*/comm | tr -dc '0-9\n'
  [ -n "$FR_ONLY_ETCD" ] || ls -l /proc/[0-9]*/fd 2>/dev/null | awk '
    /^\/proc\/[0-9]+\/fd:$/ { split($0, part, "/") }
    /\/member\/|\.wal/ || index($0, ENVIRON["FR_DATA"]) || (ENVIRON["FR_WAL"] != "" && index($0, ENVIRON["FR_WAL"])) { print part[3] }'
}
# Whether a unit or a static pod runs the process, and not a login, cron or a workload's pod, whose UID has dashes.
is_supervised() {
  grep -qsE '\.service|kubepods|/k8s\.io/|[0-9a-f]{64}' "/proc/$1/cgroup" &&
    ! grep -qsE '/(sshd?|crond?)\.service|pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$1/cgroup"
}
mounts=$(list_candidates | awk '!seen[$1]++ { print $1, $1 }' | list_mounts_of_data) || exit 1
printf '%s\n' "$mounts" | while IFS=$tab read -r pid _ how _ inside; do
  [ -n "$how" ] || continue
  read_program "$pid"
  has_file_open "$pid" "$inside" || { [ "$program" = etcd ] && names_data_dir "$pid" "$inside"; } ||
    { [ "$how" = unknown ] && [ -n "$FR_WAL" ] && has_file_open "$pid" "$FR_WAL/"; } || continue
  kind=process
  case $program in etcd | k3s* | rke2*) kind='etcd process' ;; esac
  if [ "$kind" != process ] || { open_files "$pid" | grep -q '\.wal' && open_files "$pid" | grep -q /snap/db; }; then
    # One that has exited meanwhile has no control group left to tell.
    if is_supervised "$pid" || ! readlink "/proc/$pid/root" >/dev/null 2>&1; then kind='supervised etcd'; fi
  fi
  printf '%s %s (%s) uses it at %s\n' "$kind" "$program" "$pid" "${inside%/}"
done
