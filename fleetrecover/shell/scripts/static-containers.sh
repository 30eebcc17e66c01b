# Functions that find the containers of the static pod $1, whose container has the same name.
# A process or a workload of that name may be another cluster's, so only the container runtime's labels count.
if [ "$engine" = "$FR_DOCKER" ]; then
  named_ids() { docker ps --all --quiet --no-trunc --filter "label=io.kubernetes.container.name=$1"; }
  describe_container() { docker inspect "$1"; }
  container_pid() { docker_pid "$1"; }
elif [ "$engine" = "$FR_CRIO" ]; then
  named_ids() { cri ps --all --quiet --label "io.kubernetes.container.name=$1"; }
  describe_container() { cri inspect "$1"; }
  # CRI-O still reports the PID of a container that has exited, and another process may have it by now.
  container_pid() { if cri ps --quiet | grep -qxF "$1"; then crio_pid "$1"; fi; }
else
  named_ids() { ctr_k8s containers ls -q "labels.\"io.kubernetes.container.name\"==$1"; }
  describe_container() { ctr_k8s containers info "$1"; }
  container_pid() { running_containers | sed -n "s/^$1 //p"; }
fi
# Unlike `only_of_pod`, this drops a container whose labels could not be read.
is_of_static_pod() {
  description=$(describe_container "$2" 2>/dev/null) || return 1
  case $(pod_label uid "$description") in '' | *-*) return 1 ;; esac
  [ "$1" != kube-apiserver ] || case $(pod_label namespace "$description")/$(pod_label name "$description") in
  kube-system/kube-apiserver-*) ;;
  *) return 1 ;;
  esac
}
static_ids() {
  named_ids "$1" | only_of_pod "$1" describe_container | while read -r id; do
    if is_of_static_pod "$1" "$id"; then echo "$id"; fi
  done
}
static_pids() {
  static_ids "$1" | while read -r id; do
    pid=$(container_pid "$id") || pid=
    if [ -n "$pid" ] && [ -d "/proc/$pid" ]; then echo "$pid"; fi
  done
}
