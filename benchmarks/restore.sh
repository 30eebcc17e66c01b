#!/bin/bash
# A restore with etcdctl over ssh: what `benchmarks/restore.py` compares with. It tests nothing and raises no revision.
#
#   restore.sh SSH_CONFIG NAME HOST…
#
# All hosts at once unzip their own NAME.zip, restore it into the empty data directory, and start RKE's container.
set -euo pipefail
config=$1 name=$2
shift 2

restore() {
  ssh -F "$config" "$1" sh -s "$name" <<'ON_HOST'
set -e
cd /var/lib/etcd
unzip -p "/opt/rke/etcd-snapshots/$1.zip" "*backup/$1" > snapshot.db
flags=$(docker inspect -f '{{range .Config.Cmd}}{{println .}}{{end}}' etcd |
  grep -E '^--(name|initial-cluster|initial-cluster-token|initial-advertise-peer-urls)=')
docker run --rm --network none -e ETCDCTL_API=3 -v /var/lib/etcd:/data "$(docker inspect -f '{{.Config.Image}}' etcd)" \
  /usr/local/bin/etcdctl snapshot restore /data/snapshot.db --data-dir /data/restored $flags
mv restored/member .
docker start etcd
rm -r restored snapshot.db
for _ in $(seq 240); do docker exec etcd etcdctl endpoint health && exit; sleep 0.5; done
exit 1
ON_HOST
}

jobs=()
for host in "$@"; do
  restore "$host" &
  jobs+=($!)
done
for job in "${jobs[@]}"; do wait "$job"; done
