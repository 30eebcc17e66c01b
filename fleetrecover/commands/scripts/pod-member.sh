pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }
pod_label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }
# Filters container ids, one a line. Its arguments are a command that prints a container as JSON.
# Other pods in kube-system have a container called etcd, too. It drops those of workloads, whose UID has dashes, and those of
# other manifests beside the one of the pod etcd. A static pod is named after its manifest, and then the node.
only_of_member() {
  other_pods=
  if pod_names "$manifests"/* "$manifests.fleetrecover"/* | grep -qx etcd; then other_pods=$(pod_names "$manifests"/*); fi
  while read -r container; do
    description=$("$@" "$container" 2>/dev/null) || description=
    case $(pod_label uid "$description") in *-*) continue ;; esac
    pod=$(pod_label name "$description")
    for other_pod in $other_pods; do
      case $pod in "$other_pod"-*) [ "$other_pod" = etcd ] || continue 2 ;; esac
    done
    echo "$container"
  done
}
