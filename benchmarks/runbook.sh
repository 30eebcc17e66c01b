#!/bin/bash
# The runbook as a careful person would script it: what `benchmarks/recovery.py` compares with. It is no advice.
#
#   runbook.sh SSH_CONFIG SURVIVOR OTHER…
#
# The hosts are names in SSH_CONFIG. Each host's etcd is a container named `etcd`, as RKE makes it. The survivor starts anew with
# `--force-new-cluster` on a copy's original; the others join it one after another, their old data moved aside. One connection
# to each host is kept (ControlMaster), every step is waited for, every refusal that passes is tried again.
# Without OTHER it takes only the runbook's own steps for machines that are gone: stop, rename and run.
set -euo pipefail
config=$1 survivor=$2
shift 2

on() { ssh -F "$config" "$1" "$2"; }
say() { printf '%s %s\n' "$(date +%T)" "$*" >&2; }
# a word of Go's %q, as `docker inspect` prints it, is one for sh too where it has no `$` or backquote: RKE's have none
flags() { on "$1" "docker inspect -f '{{range .Config.Cmd}}{{printf \"%q \" .}}{{end}}' $2"; }
run() { # HOST NAME FLAG…: a container made from the one that was set aside, with more flags at the end
  local host=$1 name=$2
  shift 2
  on "$host" "
    set -e
    docker inspect -f '{{range .Config.Env}}{{println .}}{{end}}' etcd-old > /run/etcd.env
    docker run -d --name $name --network host --restart always --env-file /run/etcd.env \
      \$(docker inspect -f '{{range .HostConfig.Binds}}-v {{.}} {{end}}' etcd-old) \
      \$(docker inspect -f '{{.Config.Image}}' etcd-old) $(flags "$host" etcd-old) $* >/dev/null
    rm /run/etcd.env"
}
ctl() { on "$survivor" "docker exec etcd etcdctl $*"; }
until_good() { # SECONDS COMMAND…
  local end=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || { say "gave up: $*"; exit 1; }
    sleep 0.5
  done
}
flag() { flags "$1" etcd-old | tr ' ' '\n' | tr -d '"' | sed -n "s/^--$2=//p" | tail -1; }

say "stopping every etcd, and setting its container aside"
for host in "$survivor" "$@"; do
  on "$host" "docker update --restart=no etcd >/dev/null; docker stop etcd >/dev/null; docker rename etcd etcd-old" &
done
wait
if [ $# -gt 0 ]; then
  say "copying the survivor's data"
  on "$survivor" "cp -a /var/lib/etcd /var/lib/etcd-before-$$"
fi
cluster="$(flag "$survivor" name)=$(flag "$survivor" initial-advertise-peer-urls)"
say "starting $survivor alone"
run "$survivor" etcd --force-new-cluster "--initial-cluster=$cluster"
until_good 120 ctl endpoint health
for host in "$@"; do
  name=$(flag "$host" name) url=$(flag "$host" initial-advertise-peer-urls)
  say "adding $host"
  until_good 60 ctl member add "$name" "--peer-urls=$url"
  on "$host" "mkdir -p /var/lib/etcd-aside-$$; find /var/lib/etcd -mindepth 1 -maxdepth 1 -exec mv -t /var/lib/etcd-aside-$$ {} +"
  cluster="$cluster,$name=$url"
  run "$host" etcd "--initial-cluster=$cluster" --initial-cluster-state=existing
  until_good 120 on "$host" "docker exec etcd etcdctl endpoint health"
done
say "members:"
ctl member list >&2
