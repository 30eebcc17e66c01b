# Prints the ids of the sandboxes of etcd's pod, and the cgroup drivers of the kubelet and of its container runtime.
# A sandbox that the kubelet has replaced stays for as long as one of its containers does.
id=$(kubelet_etcd_ids | head -n 1)
case $engine in
"$FR_DOCKER")
  uid=$(pod_label uid "$(docker inspect "$id")")
  docker ps --all --quiet --filter "label=io.kubernetes.pod.uid=$uid" --filter label=io.kubernetes.docker.type=podsandbox
  file=/etc/docker/daemon.json
  driver=$(docker info --format '{{.CgroupDriver}}')
  ;;
"$FR_CRIO")
  uid=$(pod_label uid "$(cri inspect "$id")")
  cri pods --quiet --label "io.kubernetes.pod.uid=$uid"
  file=/etc/crio/crio.conf
  driver=$(cat "$file" "$file.d"/* | sed -n 's/^ *cgroup_manager *= *"\([a-z]*\)".*/\1/p' | tail -n 1)
  ;;
*)
  uid=$(pod_label uid "$(ctr_k8s containers info "$id")")
  ctr_k8s containers ls -q "labels.\"io.cri-containerd.kind\"==sandbox,labels.\"io.kubernetes.pod.uid\"==\"$uid\""
  file=/etc/containerd/config.toml
  # The dump has the imported files too.
  driver=$(containerd config dump | awk '
    { driver = driver ? driver : "cgroupfs" } /^ *(SystemdCgroup|systemd_cgroup) *= *true/ { driver = "systemd" }
    END { print driver }')
  ;;
esac 2>/dev/null
echo "driver $driver $file"
# A later file overrides an earlier one.
# shellcheck disable=SC2086  # a list with patterns
grep -sHE '^[^#]*cgroup(Driver|-driver)' $FR_SETTINGS |
  sed -nE 's/^([^:]*):.*cgroup(Driver|-driver)[=: "]*(systemd|cgroupfs).*/driver \3 \1/p' | tail -n 1
