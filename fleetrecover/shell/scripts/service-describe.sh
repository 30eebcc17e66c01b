base64_line() { base64 | tr -d '\n'; echo; }
describe_unit() {
  # systemctl prints times in the local zone, under an abbreviation that can be ambiguous.
  TZ=UTC systemctl show -p "$FR_PROPERTIES" -- "$1" 2>/dev/null | grep -v '^$'
  pid=$(unit_property "$1" MainPID)
  program=$(unit_property "$1" ExecStart | sed -n '1s/^{ path=\([^ ;]*\) .*/\1/p')
  if is_distribution "$1"; then
    echo "distribution=$distribution"
    echo "inner=${data_dir:-/var/lib/rancher/$distribution/server/db/etcd}/config"
    for etcd_pid in $(leftover_pids "$1"); do
      tr '\000' '\n' <"/proc/$etcd_pid/cmdline" | sed -n 's|^--config-file=\(.*\)/db/etcd/config$|running=\1|p'
    done 2>/dev/null
    find "/proc/${pid:-0}/fd" -lname '*/server/db/etcd/member/snap/db' -exec readlink {} ';' 2>/dev/null |
      sed 's|\(.*\)/db/etcd/member/snap/db$|running=\1|'
    program=$(command -v etcd || echo /usr/local/bin/etcd)
    echo "program=$program"
    echo "architecture=$(uname -m)"
    command -v etcdctl >/dev/null 2>&1 || [ -x /usr/local/bin/etcdctl ] || echo etcdctl=no
    has_etcd_listener || echo listens=no
    printf 'addresses='
    ip -o addr show scope global | awk '{ sub("/.*", "", $4); printf "%s ", $4 } END { print "" }'
  elif [ "${pid:-0}" != 0 ]; then
    printf 'cmdline='; base64_line 2>/dev/null <"/proc/$pid/cmdline" || echo
    printf 'environ='; base64_line 2>/dev/null <"/proc/$pid/environ" || echo
    exe=$(readlink "/proc/$pid/exe" 2>/dev/null) && program=$exe && echo "exe=$exe"
  fi
  unit_property "$1" EnvironmentFiles | sed 's/ (ignore_errors=[a-z]*)$//' | while read -r file; do
    if [ -r "$file" ]; then printf 'file=%s ' "$file"; head -c 262144 "$file" | base64_line; fi
  done
  printf 'settings='
  { unit_property "$1" FragmentPath; unit_property "$1" DropInPaths | tr ' ' '\n' | grep -v -e '-fleetrecover' -e '/50-fleetrecover'; } |
    while read -r file; do if [ -r "$file" ]; then cat "$file"; echo; fi; done | head -c 65536 | base64_line
  if [ "$(head -c 4 "$program" 2>/dev/null | tail -c 3)" = ELF ]; then
    # a shell around it becomes etcd when it runs
    case $program in */etcd) ;; *) program=$(command -v etcd || echo "$program") ;; esac
    echo "program=$program"
    is_distribution "$1" || (find_etcdctl "$1") || echo etcdctl=no
    echo "version=$(env -i "$program" --version 2>/dev/null | sed -n 's/^etcd Version: //p')"
  fi
}
