# Succeeds if the unit's etcd has an etcdctl. One that is only beside etcd's own program is put on the PATH.
find_etcdctl() {
  PATH=$PATH:/usr/local/bin:/usr/bin:/opt/bin:/usr/local/sbin:/usr/sbin
  command -v etcdctl >/dev/null 2>&1 && return
  shown=$(systemctl show -p MainPID -p ExecStart -- "${1%.service}.service" 2>/dev/null)
  running=$(readlink "/proc/$(printf '%s\n' "$shown" | sed -n 's/^MainPID=//p')/exe" 2>/dev/null) || running=
  # The program comes before its flags, also where a shell starts it.
  started=$(printf '%s\n' "$shown" | sed 's/path=//' | tr ' ' '\n' | grep -x '/.*/etcd' | head -n 1)
  for beside in "$running" "$started"; do
    if [ -n "$beside" ] && [ -x "${beside%/*}/etcdctl" ]; then PATH=$PATH:${beside%/*}; return 0; fi
  done
  return 1
}
