#!/bin/bash
# The manual procedure on a kubeadm cluster, scripted for the earliest write, for `benchmarks/kubernetes.py`. It is no advice.
#
#   runbook-kubeadm.sh SSH_CONFIG SURVIVOR OTHER…
#
# The survivor's etcd starts once with `--force-new-cluster`. The flag stays until the API server has taken a write. Then etcd
# starts again without it, and the others join as learners, one after another. They have empty disks and stopped kubelets.
# shellcheck disable=SC2016  # the hosts expand these
set -euo pipefail
config=$1 survivor=$2
shift 2
manifest=/etc/kubernetes/manifests/etcd.yaml
pki=/etc/kubernetes/pki

on() { ssh -F "$config" "$1" "$2"; }
say() { printf '%s %s\n' "$(date +%T)" "$*" >&2; }
ctl() { # HOST ARGUMENT…: the etcdctl of the host's running etcd container
  on "$1" "nsenter --mount --target \$(pgrep -x etcd) etcdctl --cacert $pki/etcd/ca.crt --cert $pki/etcd/server.crt \
    --key $pki/etcd/server.key ${*:2}"
}
until_good() { # SECONDS COMMAND…
  local end=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || { say "gave up: $*"; exit 1; }
    sleep 0.5
  done
}
flag() { on "$1" "sed -n 's/^ *- --$2=//p' $manifest"; }
# The copy is written outside the kubelet's directory, or it would run too.
edited() { echo "sed '$1' $manifest >/etc/kubernetes/etcd.new && mv /etc/kubernetes/etcd.new $manifest"; }
# SIGNAL COMMAND: runs the command while the survivor's etcd is down. A new kubelet has no restart delay, and an API server
# without etcd would keep it waiting for a minute.
restart_survivor() {
  on "$survivor" "set -e; systemctl stop kubelet; pkill -KILL -x kube-apiserver || true; pkill -$1 -x etcd || true
    while pgrep -x etcd >/dev/null; do sleep 0.05; done; $2; systemctl start kubelet"
}
kubernetes_writes() {
  on "$survivor" "curl --fail --silent --max-time 2 --noproxy '*' --cacert $pki/ca.crt --cert $pki/apiserver-kubelet-client.crt \
    --key $pki/apiserver-kubelet-client.key -H 'Content-Type: application/json' -d '{\"metadata\":{\"generateName\":\"up-\"}}' \
    https://\$(sed -n 's/^ *- --advertise-address=//p' ${manifest%/*}/kube-apiserver.yaml):6443/api/v1/namespaces/default/configmaps"
}

say "copying the data of $survivor, and starting it alone"
restart_survivor KILL "cp -a /var/lib/etcd /var/lib/etcd-before-$$; $(edited '/^    - etcd$/a\    - --force-new-cluster')"
until_good 300 kubernetes_writes
sleep 1 # for the other clients
say "removing the flag"
restart_survivor TERM "$(edited '/--force-new-cluster/d')"
until_good 300 kubernetes_writes
cluster="$(flag "$survivor" name)=$(flag "$survivor" initial-advertise-peer-urls)"
for host in "$@"; do
  name=$(flag "$host" name) url=$(flag "$host" initial-advertise-peer-urls)
  say "adding $host"
  until_good 60 ctl "$survivor" member add "$name" --learner "--peer-urls=$url"
  cluster="$cluster,$name=$url"
  # kubeadm has given it --initial-cluster-state=existing.
  on "$host" "set -e; $(edited "s|--initial-cluster=.*|--initial-cluster=$cluster|"); systemctl start kubelet"
  id=$(ctl "$survivor" member list | grep -F "$url" | cut -d, -f1)
  until_good 300 ctl "$survivor" member promote "$id"
  until_good 300 ctl "$host" endpoint health
done
