# Runs "$@", after its leading NAME=VALUE words, with the files and network of the container $0.
temporary=$0
if [ "$0" = "$FR_OWN" ] || [ -e "$manifests/$0.yaml" ] || [ -e "$manifests/$0" ]; then temporary=; fi
find_pids() {
  case $engine:$temporary in
  "$FR_DOCKER":) docker_etcd_ids | while read -r id; do docker_pid "$id"; done ;;
  "$FR_DOCKER":*) docker_pid "$FR_PREFIX$temporary" ;;
  "$FR_CRIO":) crio_etcd_ids | while read -r id; do crio_pid "$id"; done ;;
  "$FR_CRIO":*) podman inspect --format "{{.State.Pid}}" "$temporary" ;;
  *)
    ids=${temporary:-$(ctr -n k8s.io c ls -q "$FR_THEIRS" | only_of_pod etcd ctr -n k8s.io c info)}
    ctr -n k8s.io t ls | while read -r id pid state; do
      if [ "$state" = RUNNING ] && echo "$ids" | grep -qxF "$id"; then echo "$pid"; fi
    done
    ;;
  esac
}
pid=$(find_pids | head -n 1)
[ "${pid:-0}" != 0 ] || { echo "$0: no etcd runs" >&2; exit 1; }
while [ "${1#[A-Z]*=}" != "$1" ]; do export "${1?}"; shift; done
exec nsenter -t "$pid" -m -n -r -- "$@"
