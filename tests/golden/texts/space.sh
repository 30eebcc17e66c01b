=== compact
compact: at most 1820.0 s, 8388608 bytes, exit codes 0
shown: docker exec -e ETCDCTL_API=3 -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem etcd etcdctl --dial-timeout=3s --command-timeout=1800s compact --physical 7
said=$(docker exec -e ETCDCTL_API=3 -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem etcd etcdctl --dial-timeout=3s --command-timeout=1800s compact --physical 7 2>&1) && exit 0
case $said in *'required revision has been compacted'*) ;; *) printf '%s\n' "$said" >&2; exit 1 ;; esac
undo: -

=== defragment
defragment: at most 1820.0 s, 8388608 bytes, exit codes 0
docker exec -e ETCDCTL_API=3 -e ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 -e ETCDCTL_CACERT=/ca.pem -e ETCDCTL_CERT=/cert.pem -e ETCDCTL_KEY=/key.pem etcd etcdctl --dial-timeout=3s --command-timeout=1800s defrag
undo: -

=== require_room
room-to-defragment: at most 60.0 s, 8388608 bytes, exit codes 0
set -eu
umask 077
free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 1028 ]; then echo "$free KiB free, 1028 KiB needed" >&2; exit 69; fi
undo: -

=== free_kib
stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }'

=== unless_free
free=$(stat -f -c '%a %S' /d | awk '/^-?[0-9]+ [0-9]+$/ { printf "%.0f\n", ($1 < 0 ? 0 : $1 * $2 - $1 * $2 % 1024) / 1024 }')
case $free in ""|*[!0-9]*) free=unknown ;; esac
if [ "$free" = unknown ] || [ "$free" -lt 5000 ]; then exit 69; fi

