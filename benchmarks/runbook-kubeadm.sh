#!/bin/bash
# The manual procedure on a kubeadm cluster, as a careful person would script it, for `benchmarks/kubernetes.py`. It is no advice.
#
#   runbook-kubeadm.sh SSH_CONFIG SURVIVOR OTHER…
#
# The survivor's etcd starts once with `--force-new-cluster`, and again without. The others have empty disks and stopped
# kubelets, and join one after another. With RESTART_KUBELET=1, the survivor's kubelet is restarted at the end.
# shellcheck disable=SC2016  # the hosts expand these
set -euo pipefail
config=$1 survivor=$2
shift 2
manifest=/etc/kubernetes/manifests/etcd.yaml
pki=/etc/kubernetes/pki/etcd

on() { ssh -F "$config" "$1" "$2"; }
say() { printf '%s %s\n' "$(date +%T)" "$*" >&2; }
ctl() { # HOST ARGUMENT…: the etcdctl of the host's running etcd container
  on "$1" "nsenter --mount --target \$(pgrep -x etcd) etcdctl --cacert $pki/ca.crt --cert $pki/server.crt --key $pki/server.key ${*:2}"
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
edit() { on "$1" "sed '$2' $manifest >/etc/kubernetes/etcd.new && mv /etc/kubernetes/etcd.new $manifest"; }
runs_with_flag() { [ "$(on "$survivor" 'pid=$(pgrep -x etcd) && grep -c force-new-cluster /proc/$pid/cmdline')" = "$1" ]; }

say "copying the survivor's data"
on "$survivor" "cp -a /var/lib/etcd /var/lib/etcd-before-$$"
say "starting $survivor alone"
edit "$survivor" '/^    - etcd$/a\    - --force-new-cluster'
until_good 300 runs_with_flag 1
until_good 120 ctl "$survivor" endpoint health
say "removing the flag"
edit "$survivor" '/--force-new-cluster/d'
until_good 300 runs_with_flag 0
until_good 120 ctl "$survivor" endpoint health
cluster="$(flag "$survivor" name)=$(flag "$survivor" initial-advertise-peer-urls)"
for host in "$@"; do
  name=$(flag "$host" name) url=$(flag "$host" initial-advertise-peer-urls)
  say "adding $host"
  until_good 60 ctl "$survivor" member add "$name" "--peer-urls=$url"
  cluster="$cluster,$name=$url"
  edit "$host" "s|--initial-cluster=.*|--initial-cluster=$cluster|" # kubeadm has given it --initial-cluster-state=existing
  on "$host" "systemctl start kubelet"
  until_good 300 ctl "$host" endpoint health
done
if [ "${RESTART_KUBELET:-}" = 1 ]; then
  say "restarting the kubelet"
  on "$survivor" "systemctl restart kubelet"
fi
