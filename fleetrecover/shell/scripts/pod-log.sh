# Functions that print the last $FR_LINES lines of each recent container of etcd's pod, the oldest first.
oldest_first() { head -n 4 | sed '1!G; h; $!d'; }
# `report_removed UID KEPT...` reports the containers before the kept ones. The kubelet deletes all but the last two with their
# logs, and leaves a file from the creation of each. A container had ended when the next was created.
report_removed() {
  stat -c %Y "/var/lib/kubelet/pods/$1/containers/etcd"/* 2>/dev/null | sort -n | tail -n 30 |
    awk -v kept=$(($# - 1)) -v text="$FR_REMOVED" '
      { created[NR] = $0 }
      END { for (n = 1; n <= NR - kept; n++) print "@" created[n + 1] " " text }'
}
labels_of_log() {
  echo "$1" | sed 's,.*/kube-system_\([^_]*\)_\([^/]*\)/.*,"io.kubernetes.pod.name": "\1" "io.kubernetes.pod.uid": "\2",'
}
# shellcheck disable=SC2012,SC2046  # the kubelet's paths have no blanks
log_from_files() {
  latest=$(ls -t /var/log/pods/kube-system_etcd*/etcd/*.log 2>/dev/null | only_of_pod etcd labels_of_log | head -n 1)
  [ -n "$latest" ] || return 0
  pod=${latest%/etcd/*}
  set -- $(ls -t "$pod"/etcd/*.log | oldest_first)
  report_removed "${pod##*_}" "$@"
  for file; do tail -n "$FR_LINES" "$file"; done
}
# Takes the ids, the latest first. Docker's log driver may write no file.
# shellcheck disable=SC2046  # ids
log_from_docker() {
  set -- $(oldest_first)
  [ "$#" != 0 ] || return 0
  report_removed "$(pod_label uid "$(docker inspect "$1")")" "$@"
  for id; do docker logs --tail "$FR_LINES" --timestamps "$id" 2>&1; done
}
