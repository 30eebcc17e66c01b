# The same functions for Docker, CRI-O and containerd. The plural *_pids and running_containers print lines of "ID PID".
# A temporary container is one that a run has started without the kubelet.
# has_image takes the name as the manifest has it, and the full name.
if [ "$engine" = "$FR_DOCKER" ]; then
  # Docker lists a container as running for a moment after its process has gone.
  with_pids() {
    while read -r id; do
      pid=$(docker_pid "$id" 2>/dev/null) || pid=0
      if [ -d "/proc/$pid" ]; then echo "${id#"$FR_PREFIX"} $pid"; fi
    done
  }
  engine_responds() { docker version >/dev/null; }
  kubelet_etcd_ids() { docker_etcd_ids --all; }
  kubelet_etcd_pids() { kubelet_etcd_ids | with_pids; } # `inspect` waits for a start that is under way, and `ps` does not
  has_image() { docker inspect --type image "$1" >/dev/null 2>&1; }
  running_containers() { docker ps --format '{{.Names}}' | sed -n "/^$FR_PREFIX/p" | with_pids; }
  start_temporary() { docker restart "$FR_PREFIX$1" >/dev/null; }
  delete_temporary() { docker rm --force --volumes "$FR_PREFIX$1"; }
elif [ "$engine" = "$FR_CRIO" ]; then
  engine_responds() { cri version >/dev/null; }
  kubelet_etcd_ids() { crio_etcd_ids --all; }
  kubelet_etcd_pids() {
    crio_etcd_ids | while read -r id; do
      pid=$(crio_pid "$id") || pid=
      if [ -n "$pid" ] && [ -d "/proc/$pid" ]; then echo "$id $pid"; fi
    done
  }
  has_image() { [ -n "$(cri images --quiet "$1")" ]; }
  running_containers() { if command -v podman >/dev/null; then podman ps --format '{{.Names}} {{.Pid}}' | sed '/ 0$/d'; fi; }
  start_temporary() { podman start "$1" >/dev/null; }
  delete_temporary() { podman rm --force "$1"; }
else
  ctr_k8s() { ctr --namespace k8s.io "$@"; }
  engine_responds() { ctr_k8s tasks ls >/dev/null; }
  kubelet_etcd_ids() { ctr_k8s containers ls -q "$FR_THEIRS" | only_of_pod etcd ctr_k8s containers info; }
  has_image() { [ -n "$(ctr_k8s images ls -q "name==$2")" ]; }
  running_containers() { ctr_k8s tasks ls | while read -r id pid state _; do if [ "$state" = RUNNING ]; then echo "$id $pid"; fi; done; }
  kubelet_etcd_pids() {
    etcd_ids=$(kubelet_etcd_ids)
    running_containers | while read -r id pid; do if echo "$etcd_ids" | grep -qxF "$id"; then echo "$id $pid"; fi; done
  }
  start_temporary() {
    ctr_k8s tasks delete "$1" >/dev/null 2>&1 || true
    ctr_k8s tasks start --detach --log-uri "file://$fenced_dir/$1.log" "$1" >/dev/null
  }
  delete_temporary() { ctr_k8s tasks delete "$1"; ctr_k8s containers delete "$1"; }
fi
