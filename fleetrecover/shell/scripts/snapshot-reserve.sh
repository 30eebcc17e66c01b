# Sets `reserve` to the KiB that a copy must leave free in $kept, which has $disk KiB in all.
# That is $beside_etcd if the disk may have etcd's $data or $wal, and otherwise $elsewhere.
# If $spares_pods is set, a disk that is above a kubelet's default eviction threshold also stays above it.

# Device numbers cannot identify a disk, because btrfs has one for each subvolume.
shares_disk() {
  stat -f -c '%b %f' "$kept" "$@" 2>/dev/null |
    awk 'NR == 1 { own = $0 } NR > 1 && $0 == own { found = 1 } END { exit !found }'
}
# ZFS datasets of one pool differ in size, but share their free space.
is_other_disk() {
  stat -f -c '%b %a' "$kept" "$1" 2>/dev/null |
    awk 'NR == 1 { b = $1; a = $2 } END { exit !(NR == 2 && $1 != b && $2 != a) }'
}
# stay_above PERCENT DIRECTORY...
stay_above() {
  share=$((disk * $1 / 100))
  shift
  # The copy's own margin of 1 MiB must not raise a threshold.
  if [ "${free:-0}" -ge "$share" ] && [ "$reserve" -lt $((share - 1024)) ] && shares_disk "$@"; then
    reserve=$((share - 1024))
  fi
}

reserve=$beside_etcd
if is_other_disk "$data" && is_other_disk "$wal"; then reserve=$elsewhere; fi
# k3s and RKE2 have other thresholds, and no /etc/kubernetes.
if [ -n "$spares_pods" ] && [ -d /etc/kubernetes ]; then
  free=$(free_kib "$kept")
  set -- /var/lib/docker/containers /var/lib/containerd/io.containerd.content.v1.content /var/lib/containers/storage
  stay_above 10 /var/lib/kubelet "$@"
  stay_above 15 "$@"
fi
