# Succeeds if the kubelet has a connection to its API server. If a load balancer refuses that, the kubelet waits for nothing.
# In /proc/net/tcp, column 3 has the remote address and port, state 01 means established, and column 10 is the inode.
is_kubelet_connected() {
  kubelet=/proc/$(kubelet_pid)
  port=$(kubeconfig_values server | sed -n 's|.*:\([0-9][0-9]*\)/*$|\1|p' | head -n 1)
  sockets=$(cat "$kubelet"/net/tcp* |
    awk -v port="$(printf ':%04X$' "${port:-443}")" '$4 == "01" && $3 ~ port { print "socket:[" $10 "]" }')
  # shellcheck disable=SC2010  # only the links' targets are read
  [ -n "$sockets" ] && ls -l "$kubelet/fd" 2>/dev/null | grep -qF "$sockets"
}
