pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }
pod_label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }
# Filters container ids, one a line, for those of the static pod $1. The other arguments are a command that prints a container as
# JSON. Other pods may have a container of the same name. It drops those of workloads, whose UID has dashes, and those of
# other manifests beside the one of that pod. A static pod is named after its manifest, and then the node.
only_of_pod() {
  own_pod=$1 other_pods=
  shift
  if pod_names "$manifests"/* "$manifests.fleetrecover"/* | grep -qxF "$own_pod"; then other_pods=$(pod_names "$manifests"/*); fi
  while read -r container; do
    description=$("$@" "$container" 2>/dev/null) || description=
    case $(pod_label uid "$description") in *-*) continue ;; esac
    pod=$(pod_label name "$description")
    for other_pod in $other_pods; do
      case $pod in "$other_pod"-*) [ "$other_pod" = "$own_pod" ] || continue 2 ;; esac
    done
    echo "$container"
  done
}
