# Stops the containers of the static pods "$@", and restarts the kubelet.
# The UID of a workload has dashes, and that of a static pod has none.
is_static() { case $(pod_label uid "$("$@")") in *-*) return 1 ;; esac; }
usual_grace=$FR_GRACE
for name; do
  # After SIGTERM an API server takes no connection, but serves its watches from its cache for another minute.
  if [ "$name" = kube-apiserver ]; then FR_GRACE=$FR_SHORT_GRACE; else FR_GRACE=$usual_grace; fi
  if [ "$engine" = "$FR_DOCKER" ]; then
    for id in $(docker ps --quiet --filter "label=io.kubernetes.container.name=$name"); do
      if is_static docker inspect "$id"; then pid=$(docker_pid "$id"); [ "$pid" = 0 ] || stop_process "$pid" & fi
    done
  elif [ "$engine" = "$FR_CRIO" ]; then
    for id in $(cri ps --quiet --label "io.kubernetes.container.name=$name"); do
      if is_static cri inspect "$id"; then pid=$(crio_pid "$id"); [ "$pid" = 0 ] || stop_process "$pid" & fi
    done
  else
    for id in $(ctr_k8s containers ls -q "labels.\"io.kubernetes.container.name\"==$name"); do
      if is_static ctr_k8s containers info "$id"; then stop_container "$id" & fi
    done
  fi
done
wait
# etcd serves whether or not the kubelet returns, so that is left to the run's last check.
if kubelet_runs; then restart_kubelet || true; fi
