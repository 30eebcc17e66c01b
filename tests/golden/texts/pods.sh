=== fence
fence: at most 120.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests.fleetrecover/etcd.fleetrecover-r1.yaml   (and on Docker, or if etcd runs on: systemctl stop kubelet; kill ITS-PROCESS; systemctl start kubelet)
set -eu
umask 077
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
k() {
crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s "$@"
}
pid_of() {
k inspect --output go-template --template "{{.info.pid}}" "$1"
}
of_crio() {
k ps "$@" --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | member k inspect
}
of_docker() {
docker ps "$@" --quiet --no-trunc --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | member docker inspect
}
FR_CRIO=CRI-O FR_DOCKER=Docker FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-engine.sh
kubelet() { systemctl is-active --quiet kubelet 2>/dev/null; }
of() { { stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32; }
FR_KUBELET=kubelet-to-start FR_GRACE=30 FR_TAKE_OVER=6 FR_SLOW_START=90
… pod-changes.sh
answers
find_it 1f
t="$a"/etcd.fleetrecover-r1.yaml
mkdir -p "$a"
if [ "${f%/*}" = "$a" ]; then n=${f##*/}; drop "${n%.yaml}"; fi
if [ "$f" != "$t" ]; then [ ! -e "$t" ] || exit 68; mv "$f" "$t"; sync; fi
end_pods || exit 71
ports=$(sed -n 's/.*--listen-[a-z]*-urls=//p' "$t" | grep -o ':[0-9][0-9]*' | tr -d : | sort -u)
for port in $ports; do
  hex=$(printf %04X "$port")
  ! grep -qi ":$hex [0-9A-F]*:0000 0A" /proc/net/tcp /proc/net/tcp6 2>/dev/null || exit 71
done
undo: the manifest etcd.yaml is moved back

=== has_image
has-image: at most 30.0 s, 8388608 bytes, exit codes 0
shown: crictl images 'it'"'"'s $HOME; a b'
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
if [ "$engine" = Docker ]; then
  docker inspect --type image --format '{{.Id}}' 'it'"'"'s $HOME; a b' 2>/dev/null || docker version >/dev/null
elif [ "$engine" = CRI-O ]; then
  crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s images --quiet 'it'"'"'s $HOME; a b'
else
  ctr --namespace k8s.io images ls 'name==it'"'"'s $HOME; a b' | sed -n '2s/.* \(sha256:[0-9a-f]*\) .*/\1/p'
fi

=== inside
sh
-c
m=$(sed -n "s/^staticPodPath: *//p" /var/lib/kubelet/config.yaml 2>/dev/null); i=$0; m=${m:-/etc/kubernetes/manifests}; m=${m%/}; pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }; if [ "$i" = kubelet ] || [ -e "$m/$i.yaml" ] || [ -e "$m/$i" ]; then i=; fi; settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac; if [ "$engine" = Docker ]; then p=$(if [ "$i" ]; then docker inspect --type container --format "{{.State.Pid}}" "fleetrecover-pod-$i"; else docker ps --quiet --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | member docker inspect | while read -r c; do docker inspect --type container --format "{{.State.Pid}}" "$c"; done; fi | head -n 1); elif [ "$engine" = CRI-O ]; then p=$(if [ "$i" ]; then podman inspect --format "{{.State.Pid}}" "$i"; else crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s ps --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | member crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s inspect | while read -r c; do crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s inspect --output go-template --template "{{.info.pid}}" "$c"; done; fi | head -n 1); else [ "$i" ] || i=$(ctr -n k8s.io c ls -q 'labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system' | member ctr -n k8s.io c info); p=$(ctr -n k8s.io t ls | while read -r c p s; do if [ "$s" = RUNNING ] && echo "$i" | grep -qxF "$c"; then echo "$p"; fi; done | head -n 1); fi; [ "${p:-0}" != 0 ] || { echo "$0: no etcd runs" >&2; exit 1; }; while [ "${1#[A-Z]*=}" != "$1" ]; do export "${1?}"; shift; done; exec nsenter -t "$p" -m -n -r -- "$@"
etcd
A=b c
etcdctl
it's $HOME; a b

=== let_start
restart-policy: at most 120.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
if [ ! -e "$m"/etcd.yaml ]; then
  drop etcd
  sed -i '/^ *fleetrecover.role: joining$/s/joining/member/' "$a"/etcd.yaml
  mv "$a"/etcd.yaml "$m"/etcd.yaml
  rm -f "$a"/etcd.log
  sync
fi
start_pod
undo: -

=== set_aside
fence: at most 120.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests.fleetrecover/etcd.yaml   (and on Docker, or if etcd runs on: systemctl stop kubelet; kill ITS-PROCESS; systemctl start kubelet)
set -eu
# the first 27 lines are those of fence
t="$a"/etcd.yaml
mkdir -p "$a"
if [ "${f%/*}" = "$a" ]; then n=${f##*/}; drop "${n%.yaml}"; fi
if [ "$f" != "$t" ]; then [ ! -e "$t" ] || exit 68; mv "$f" "$t"; sync; fi
end_pods || exit 71
ports=$(sed -n 's/.*--listen-[a-z]*-urls=//p' "$t" | grep -o ':[0-9][0-9]*' | tr -d : | sort -u)
for port in $ports; do
  hex=$(printf %04X "$port")
  ! grep -qi ":$hex [0-9A-F]*:0000 0A" /proc/net/tcp /proc/net/tcp6 2>/dev/null || exit 71
done
undo: the manifest etcd.yaml is moved back

=== listing
manifests: at most 40.0 s, 8388608 bytes, exit codes 0
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
k() {
crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s "$@"
}
pid_of() {
k inspect --output go-template --template "{{.info.pid}}" "$1"
}
of_crio() {
k ps "$@" --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | member k inspect
}
of_docker() {
docker ps "$@" --quiet --no-trunc --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | member docker inspect
}
FR_CRIO=CRI-O FR_DOCKER=Docker FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-engine.sh
kubelet() { systemctl is-active --quiet kubelet 2>/dev/null; }
of() { { stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32; }
answers || exit 1
u=$(ours)
echo "$engine $(if kubelet; then echo 1; else echo 0; fi) $(pods | grep -c .)"
for f in "$m"/* "$a"/*; do
  :
  if [ -f "$f" ] && grep -q etcd "$f"; then
    n=${f##*/}
    if echo "$u" | cut -d" " -f1 | grep -qxF "${n%.yaml}"; then r=1; else r=0; fi
    if [ "${f%/*}" = "$m" ]; then p=1; else p=0; fi
    echo "file $p $r $(of "$f") $(stat -c %Y "$f") $(head -c 262144 "$f" | base64 | tr -d '\n') $n"
  fi
done

=== listing of one
manifest: at most 40.0 s, 8388608 bytes, exit codes 0
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
k() {
crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s "$@"
}
pid_of() {
k inspect --output go-template --template "{{.info.pid}}" "$1"
}
of_crio() {
k ps "$@" --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | member k inspect
}
of_docker() {
docker ps "$@" --quiet --no-trunc --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | member docker inspect
}
FR_CRIO=CRI-O FR_DOCKER=Docker FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-engine.sh
kubelet() { systemctl is-active --quiet kubelet 2>/dev/null; }
of() { { stat -c %i "$1"; cat "$1"; } | sha256sum | cut -c 1-32; }
answers || exit 1
u=$(ours)
echo "$engine $(if kubelet; then echo 1; else echo 0; fi) $(pods | grep -c .)"
for f in "$m"/* "$a"/*; do
  [ "${f##*/}" = etcd.yaml ] || continue
  if [ -f "$f" ] && grep -q etcd "$f"; then
    n=${f##*/}
    if echo "$u" | cut -d" " -f1 | grep -qxF "${n%.yaml}"; then r=1; else r=0; fi
    if [ "${f%/*}" = "$m" ]; then p=1; else p=0; fi
    echo "file $p $r $(of "$f") $(stat -c %Y "$f") $(head -c 262144 "$f" | base64 | tr -d '\n') $n"
  fi
done

=== load_image
image-load: at most 3600.0 s, 8388608 bytes, exit codes 0
shown: ctr -n k8s.io images import -   (or podman load, docker load)
set -eu
umask 077
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
if [ "$engine" = Docker ]; then
  docker load >/dev/null
  docker inspect --type image etcd:1 >/dev/null
elif [ "$engine" = CRI-O ]; then
  podman load >/dev/null
  podman image exists etcd:1
else
  ctr --namespace k8s.io images import - >/dev/null
  ctr --namespace k8s.io images ls -q | grep -qxF etcd:1
fi
undo: the image stays

=== logs
container-logs: at most 20.0 s, 8388608 bytes, exit codes 0,1
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
pod_names() { sed -n "s/^  name: *[^a-z0-9]*\([a-z0-9.-]*\).*/\1/p" "$@" 2>/dev/null || true; }; label() { echo "$2" | sed -n "s/.*io.kubernetes.pod.$1\": *\"\([^\"]*\).*/\1/p" | head -n 1; }; member() { others=; if pod_names "$m"/* "$m.fleetrecover"/* | grep -qx etcd; then others=$(pod_names "$m"/*); fi; while read -r one; do said=$("$@" "$one" 2>/dev/null) || said=; case $(label uid "$said") in *-*) continue ;; esac; pod=$(label name "$said"); for other in $others; do case $pod in "$other"-*) [ "$other" = etcd ] || continue 2 ;; esac; done; echo "$one"; done; }
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
k() {
crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s "$@"
}
pid_of() {
k inspect --output go-template --template "{{.info.pid}}" "$1"
}
of_crio() {
k ps "$@" --quiet --label io.kubernetes.container.name=etcd --label io.kubernetes.pod.namespace=kube-system | member k inspect
}
of_docker() {
docker ps "$@" --quiet --no-trunc --filter label=io.kubernetes.container.name=etcd --filter label=io.kubernetes.pod.namespace=kube-system | member docker inspect
}
FR_CRIO=CRI-O FR_DOCKER=Docker FR_PREFIX=fleetrecover-pod- FR_THEIRS='labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
… pod-engine.sh
FR_LINES=5 FR_REMOVED='the kubelet has removed an earlier container with its log'
… pod-log.sh
l="$a"/etcd.log
if [ "$engine" != Docker ]; then
  if [ -e "$l" ]; then tail -n 5 "$l"; else log_from_files; fi
elif [ -e "$l" ]; then
  docker logs --tail 5 --timestamps fleetrecover-pod-etcd 2>&1
else
  theirs | log_from_docker
fi

=== place
start: at most 210.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests.fleetrecover/etcd.yaml… /etc/kubernetes/manifests/etcd.yaml; systemctl start kubelet
set -eu
# the first 27 lines are those of fence
t="$m"/etcd.yaml
if [ "$f" != "$t" ]; then [ ! -e "$t" ] || exit 68; mv "$f" "$t"; sync; fi
start_pod
undo: move the manifest out of the kubelet's directory again

=== place stopped
put-container-back: at most 210.0 s, 8388608 bytes, exit codes 0
shown: mv /etc/kubernetes/manifests.fleetrecover/etcd.yaml… /etc/kubernetes/manifests/etcd.yaml; systemctl stop kubelet
set -eu
# the first 26 lines are those of fence
if kubelet; then systemctl stop kubelet; fi
find_it 1f
t="$m"/etcd.yaml
if [ "$f" != "$t" ]; then [ ! -e "$t" ] || exit 68; mv "$f" "$t"; sync; fi
pods | while read -r _ pid; do end "$pid"; done
undo: move the manifest out of the kubelet's directory again

=== quiet
d=$(stat -L -c %d:%i /d 2>/dev/null) || d=none
for p in $(grep -lx etcd /proc/[0-9]*/comm 2>/dev/null); do
p=${p%/comm}
s=$(tr "\000" "\n" <"$p/cmdline" 2>/dev/null | sed -n "s/^--*data-dir=//p" | tail -n 1)
if [ -d "$p" ] && [ "$(stat -L -c %d:%i "$p/root/$s" 2>/dev/null)" = "$d" ]; then
exit 71
fi
done

=== record
record-containers: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
[ ! -s /d.keep/r1/containers.json ] || exit 0
comma=; running=$(pods)
state() { if [ -n "$running" ]; then echo running; elif kubelet; then echo restarting; else echo exited; fi; }
{
  printf "["
  for f in "$m"/* "$a"/*; do
    [ -f "$f" ] || continue
    i=$(of "$f")
    case $i in
      1f|2e)
        n=$(printf %s "${f##*/}" | tr -cd "A-Za-z0-9._-")
        if [ "${f%/*}" = "$m" ]; then s=$(state); r=always; else s=exited; r=no; fi
        printf '%s{"Id":"%s","Name":"/%s","State":{"Status":"%s"},"HostConfig":{"RestartPolicy":{"Name":"%s"}},"Manifest":"%s"}' "$comma" "$i" "${n%.yaml}" "$s" "$r" "$(base64 "$f" | tr -d '\n')"
        comma=, ;;
    esac
  done
  echo "]"
} >/d.keep/r1/containers.json.new
if [ -e /d/member ]; then rm -f /d.keep/r1/no-data; else : >/d.keep/r1/no-data; fi
mv /d.keep/r1/containers.json.new /d.keep/r1/containers.json
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: nothing to undo

=== remove
remove-container: at most 120.0 s, 8388608 bytes, exit codes 0
shown: kill ITS-PROCESS; remove the container etcd-quarantine-r1
set -eu
# the first 26 lines are those of fence
for f in "$m"/etcd-quarantine-r1.yaml "$a"/etcd-quarantine-r1.yaml; do
  [ -e "$f" ] || continue
  grep -qF 'fleetrecover.run: r1' "$f" || exit 68
  if [ "${f%/*}" = "$m" ]; then mkdir -p "$a"; mv "$f" "$a/removed"; end_pods; rm -f "$a/removed"; else
    drop etcd-quarantine-r1; rm -f "$f" "$a"/etcd-quarantine-r1.log
  fi
done
undo: the run created this container and can create it again

=== remove_kept
remove-kept-container: at most 90.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
find_it 1f 2>/dev/null || exit 0
[ "$f" = "$a"/etcd.fleetrecover-r1.yaml ] || exit 71
rm -f "$f"
undo: cannot be undone

=== remove_trials
trial-remove: at most 300.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
for f in "$a"/*.yaml; do
  if [ -e "$f" ] && grep -qF 'fleetrecover.run: trial-' "$f"; then
    n=${f##*/}; n=${n%.yaml}; drop "$n"; rm -f "$f" "$a/$n.log"
  fi
done
rm -rf -- /d.keep/trial-*
undo: only temporary copies are removed

=== restart
restart: at most 120.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
if [ -e "$m"/etcd.yaml ]; then
  pods | while read -r _ pid; do end "$pid"; done
  start_pod
else
  end_ours etcd
  start_ours etcd
fi
undo: -

=== run
run q: at most 120.0 s, 8388608 bytes, exit codes 0
shown: ctr run …
set -eu
# the first 26 lines are those of fence
if [ "$engine" = Docker ]; then puller=docker; else puller=crictl; fi
has etcd:1 || { echo 'the image etcd:1 is not on this node any more:' "$puller" 'pull etcd:1' >&2; exit 1; }
mkdir -p "$a"
l="$a"/q.log
: >"$l"
{ printf '«kind: Pod
»'; } >"$a/new"
mv "$a/new" "$a"/q.yaml
printf '%s\n' 'A=it'"'"'s $HOME; a b' | if [ "$engine" = Docker ]; then
  docker run --security-opt label=disable  >/dev/null
elif [ "$engine" = CRI-O ]; then
  podman run --pull never --security-opt label=disable --log-driver k8s-file --log-opt "path=$l" --name=q etcd:1 >/dev/null
else
  c run --detach --log-uri "file://$l" etcd:1 q etcd >/dev/null
fi || { code=$?; drop q; rm -f "$a"/q.yaml "$l"; exit "$code"; }
undo: the container is removed

=== save_image
image-save: at most 3600.0 s, 17179869184 bytes, exit codes 0
shown: ctr -n k8s.io images export - etcd:1   (or podman save, docker save)
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
case $engine in
  Docker) docker save etcd:1 ;;
  CRI-O) podman save etcd:1 ;;
  *) ctr --namespace k8s.io images export - etcd:1 ;;
esac

=== run_once
if settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac; [ "$engine" = CRI-O ]; then podman run --replace --pull=never --name fleetrecover-restore --rm --network=none --security-opt=label=disable --user=0:0 -e ETCDCTL_API=3 -v /a:/b --entrypoint etcdutl etcd:1 'it'"'"'s $HOME; a b'; elif [ "$engine" = Docker ]; then docker rm --force fleetrecover-restore >/dev/null 2>&1 || true; docker run --name fleetrecover-restore --rm --network=none --security-opt=label=disable --user=0:0 -e ETCDCTL_API=3 -v /a:/b --entrypoint etcdutl etcd:1 'it'"'"'s $HOME; a b'; else { ctr --namespace k8s.io tasks delete --force fleetrecover-restore; ctr --namespace k8s.io containers delete fleetrecover-restore; } >/dev/null 2>&1 || true; ctr --namespace k8s.io run --rm --env ETCDCTL_API=3 --mount type=bind,src=/a,dst=/b,options=rbind:rw etcd:1 fleetrecover-restore etcdutl 'it'"'"'s $HOME; a b' </dev/null; fi

=== placed
neighbours: at most 20.0 s, 8388608 bytes, exit codes 0
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
if systemctl is-active --quiet kubelet 2>/dev/null; then [ ! -f "$m"/kube-apiserver.yaml ] || echo kube-apiserver; [ ! -f "$m"/'it'"'"'s $HOME; a b.yaml' ] || echo 'it'"'"'s $HOME; a b'; :; fi

=== note_dependents
stop-neighbours: at most 60.0 s, 8388608 bytes, exit codes 0
shown: record which of these static pods run; they are restarted later
set -eu
umask 077
m=$(sed -n 's/^staticPodPath:[[:space:]]*//p' /var/lib/kubelet/config.yaml 2>/dev/null | tr -d "\"'") || m=
m=${m:-/etc/kubernetes/manifests}
m=${m%/}
a=$m.fleetrecover
umask 077
if systemctl is-active --quiet kubelet 2>/dev/null; then [ ! -f "$m"/kube-apiserver.yaml ] || echo kube-apiserver; [ ! -f "$m"/'it'"'"'s $HOME; a b.yaml' ] || echo 'it'"'"'s $HOME; a b'; :; fi >>/d.keep/r1/stopped
sync -f /d.keep/r1 2>/dev/null || { dirname /d.keep/r1; find -H /d.keep/r1 -xdev -type f -o -type d; } 2>/dev/null | while IFS= read -r _f; do dd if=/dev/null conv=fsync 2>/dev/null 1<"$_f" || [ ! -e "$_f" ] || sync; done
undo: -

=== restart_dependents
start-neighbours: at most 120.0 s, 8388608 bytes, exit codes 0
shown: kill THEIR-PROCESSES   (of kube-apiserver, it's $HOME; a b); systemctl restart kubelet
set -eu
# the first 26 lines are those of fence
static() { case $(label uid "$("$@")") in *-*) return 1 ;; esac; }
for name in kube-apiserver 'it'"'"'s $HOME; a b'; do
  if [ "$engine" = Docker ]; then
    for id in $(docker ps --quiet --filter "label=io.kubernetes.container.name=$name"); do
      if static docker inspect "$id"; then pid=$(docker inspect --type container --format "{{.State.Pid}}" "$id"); [ "$pid" = 0 ] || end "$pid" & fi
    done
  elif [ "$engine" = CRI-O ]; then
    for id in $(k ps --quiet --label "io.kubernetes.container.name=$name"); do
      if static k inspect "$id"; then pid=$(k inspect --output go-template --template "{{.info.pid}}" "$id"); [ "$pid" = 0 ] || end "$pid" & fi
    done
  else
    for id in $(c containers ls -q "labels.\"io.kubernetes.container.name\"==$name"); do
      if static c containers info "$id"; then end_ours "$id" & fi
    done
  fi
done
wait
if kubelet; then systemctl restart kubelet; fi
undo: -

=== start
start: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
if [ -e "$m"/etcd.yaml ]; then start_pod; exit 0; fi
if ours | cut -d' ' -f1 | grep -qxF etcd; then exit 0; fi
start_ours etcd
undo: -

=== stop
stop: at most 90.0 s, 8388608 bytes, exit codes 0
shown: kill ITS-PROCESS   (of the container etcd)
set -eu
# the first 26 lines are those of fence
[ ! -e "$m"/etcd.yaml ]
end_ours etcd
undo: -

=== version
cli-version: at most 20.0 s, 8388608 bytes, exit codes 0
for own in rke2 k3s; do
  if [ -d "/var/lib/rancher/$own/server/db/etcd" ]; then echo "$own has its own etcd here" >&2; exit 1; fi
done
settings=$(grep -hsv "^ *#" /var/lib/kubelet/config.yaml /var/lib/kubelet/instance-config.yaml /etc/systemd/system/kubelet.service /etc/systemd/system/kubelet.service.d/*.conf /etc/kubernetes/kubelet.env /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet || true); case $(echo "$settings" | sed -n "s/.*container-*[Rr]untime-*[Ee]ndpoint[=: ]*\([^ ]*\).*/\1/p" | tail -n 1) in *crio.sock*) engine=CRI-O ;; *docker*) engine=Docker ;; *containerd*) engine=containerd ;; *) case $settings in *--container-runtime=remote*) engine=containerd ;; *--container-runtime=docker* | *--network-plugin=*) engine=Docker ;; *) case $(command kubelet --version 2>/dev/null) in *" v1.1"[0-9].* | *" v1.2"[0-3].*) engine=Docker ;; *) engine=containerd ;; esac ;; esac; if { ! command -v ctr && command -v crio; } >/dev/null; then engine=CRI-O; fi ;; esac
if [ "$engine" = Docker ]; then
  v=$(docker version --format '{{.Server.Version}}') || exit 1
  echo "Docker $v"
elif [ "$engine" = CRI-O ]; then
  v=$(crictl --config /dev/null --runtime-endpoint unix:///run/crio/crio.sock --timeout 30s version) || exit 1
  echo "CRI-O $(echo "$v" | sed -n 's/^RuntimeVersion: *//p')$(command -v podman >/dev/null || echo ' without podman')"
else
  v=$(ctr version) || exit 1
  echo "containerd $(echo "$v" | sed -n '/^Server/,$s/^ *Version: *//p')"
fi

=== write_manifest
run etcd: at most 210.0 s, 8388608 bytes, exit codes 0
set -eu
# the first 26 lines are those of fence
mkdir -p "$a"
t="$m"/etcd.yaml
[ ! -e "$t" ] || exit 68
{ printf '«kind: Pod
»'; } >"$a/new"
mv "$a/new" "$t"
sync
start_pod
undo: the manifest is removed

