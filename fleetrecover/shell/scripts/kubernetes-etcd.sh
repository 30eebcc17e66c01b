# Prints how the host's kubelet runs an etcd, if it does. It needs no container runtime to respond.
if [ -f /etc/kubernetes/manifests/etcd.yaml ]; then echo static-pod; exit 0; fi
# The log directory is NAMESPACE_POD_UID/CONTAINER, and outlasts a crash. A StatefulSet's pod ends in its ordinal, and
# only the UID of a workload's pod has dashes.
for logs in /var/log/pods/*_*-[0-9]_*-*/etcd /var/log/pods/*_*etcd-[0-9]_*-*; do
  if [ -d "$logs" ]; then echo statefulset; exit 0; fi
done
for p in $(pgrep -x etcd 2>/dev/null); do
  if grep -qsE 'pod[0-9a-f]{8}[-_][0-9a-f]{4}[-_]' "/proc/$p/cgroup"; then echo statefulset; exit 0; fi
done
# Only root is sure to see a kubelet's files. RKE may keep them below a prefix, which a running kubelet's arguments show.
[ "$(id -u)" = 0 ] || exit 0
for file in /etc/kubernetes/kubelet.conf /etc/kubernetes/ssl/kubecfg-kube-node.yaml; do
  [ ! -e "$file" ] || exit 0
done
for p in $(pgrep -x kubelet 2>/dev/null); do
  if grep -qs kubecfg-kube-node "/proc/$p/cmdline"; then exit 0; fi
done
# RKE's kubelet is a container, which may be stopped. `docker` is not asked, because its socket would start the daemon.
if grep -qsF '"Name":"/kubelet"' /var/lib/docker/containers/*/config.v2.json; then exit 0; fi
echo not-a-node
