"""Rancher's single container, from `init` on. The container is a mock around a real etcd, with the paths of Rancher's source."""

import pytest

from fleetrecover.lab import rke
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, types
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - pytest finds the fixture by its name

pytestmark = [pytest.mark.lab, pytest.mark.slow]

NAME, VOLUME, QUOTA = "eager_wright", "/opt/rancher", 2_000_000
TLS = "/var/lib/rancher/k3s/server/tls/etcd"
KEYS = [f"/k/{number:02}" for number in range(30)]

# Rancher exits when its etcd does. A Raft snapshot every 10 entries gives the data a past.
CHILD = """#!/bin/sh
mkdir -p management-state
etcd --data-dir=management-state/etcd --snapshot-count=10 &
trap 'kill $!; wait' TERM
wait $!
"""
# No process is called etcd. As in the real entrypoint, older data is linked by its absolute path.
EMBEDDED = f"""#!/bin/sh
db=/var/lib/rancher/k3s/server/db
mkdir -p $db
[ ! -e management-state/etcd ] || [ -e $db/etcd ] || ln -s /var/lib/rancher/management-state/etcd $db/etcd
mkdir -p $db/etcd
cat >$db/etcd/config <<END
name: local-node-5eed0001
data-dir: $db/etcd
quota-backend-bytes: {QUOTA}
snapshot-count: 10
listen-client-urls: https://127.0.0.1:2379
advertise-client-urls: https://127.0.0.1:2379
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://172.17.0.2:2380
initial-cluster: local-node-5eed0001=http://172.17.0.2:2380
client-transport-security:
  cert-file: {TLS}/server-client.crt
  key-file: {TLS}/server-client.key
  trusted-ca-file: {TLS}/server-ca.crt
  client-cert-auth: true
END
k3s --config-file=$db/etcd/config >k3s.log 2>&1 &
trap 'kill $!; wait' TERM
wait $!
"""
# Its certificates are in the container, and not in the volume.
LIKE_RKE = f"""#!/bin/sh
mkdir -p /etc/kubernetes/ssl; cd /etc/kubernetes/ssl; own=kube-etcd-127-0-0-1
cat {TLS}/server-client.crt >$own.pem; cat {TLS}/server-client.key >$own-key.pem; cat {TLS}/server-ca.crt >kube-ca.pem
exec k3s --name=etcd-master --data-dir=/var/lib/rancher/etcd/ --listen-client-urls=https://0.0.0.0:2379 \\
  --advertise-client-urls=https://127.0.0.1:2379 --client-cert-auth --cert-file=$own.pem --key-file=$own-key.pem \\
  --trusted-ca-file=kube-ca.pem
"""
IMAGES = {
    "v2.1.7": (LIKE_RKE, "mv usr/bin/etcd usr/bin/k3s; mv usr/bin/etcdctl usr/bin/ours"),
    "v2.2.13": (CHILD.replace("\netcd ", "\nk3s "), "mv usr/bin/etcd usr/bin/k3s; mv usr/bin/etcdctl usr/bin/ours"),
    "v2.4.3": (CHILD, "true"),
    "stable": (EMBEDDED, "mv usr/bin/etcd usr/bin/k3s"),
}


class Rancher:
    """The mock on a lab's only host."""

    def __init__(self, lab):
        self.lab, self.tag, self.name = lab, "", NAME
        own = f"{rke.SSL}/{lab.state.hosts[0].certificate}"
        tls = TLS.replace("/var/lib/rancher", VOLUME)
        self.sh(
            "docker network create own;"  # the lab's dockerd has no default bridge
            f"docker rm -f $(docker ps -aq); rm -rf /var/lib/etcd /opt/rke; mkdir -p {tls}; cp {own}.pem {tls}/server-client.crt;"
            f"cp {own}-key.pem {tls}/server-client.key; cp {rke.SSL}/kube-ca.pem {tls}/server-ca.crt"
        )

    def sh(self, script):
        return self.lab.shell("etcd1", f"set -e; {script}")

    def run(self, tag, name=NAME):
        self.tag, self.name = tag, name
        script, edit = IMAGES[tag]
        self.lab.write("etcd1", "/root/entrypoint.sh", script.encode(), "755")
        self.sh(
            f"mkdir /root/{tag}; cd /root/{tag}; docker create --name=base {rke.rke_etcd_image_name(self.lab.version)};"
            "docker export base | tar x; docker rm base; mkdir -p usr/bin; mv usr/local/bin/* /root/entrypoint.sh usr/bin;"
            f"for name in mkdir ln cat; do ln -sf /bin/busybox bin/$name; done; {edit};"
            "tar c . | docker import -c 'ENTRYPOINT [\"entrypoint.sh\"]' -c 'WORKDIR /var/lib/rancher'"
            f" -c 'VOLUME /var/lib/rancher' -c 'ENV PATH=/usr/bin:/bin' - rancher/rancher:{tag}"
        )
        quota = "" if tag == "stable" else f"-e ETCD_QUOTA_BACKEND_BYTES={QUOTA}"
        self.sh(
            f"docker run -d --name={name} --network=own --restart=unless-stopped {quota}"
            f" -v {VOLUME}:/var/lib/rancher rancher/rancher:{tag}"
        )
        self.write([])

    def etcdctl(self, *words):
        tls = [f"--cacert={TLS}/server-ca.crt", f"--cert={TLS}/server-client.crt", f"--key={TLS}/server-client.key"]
        program = "ours" if self.tag in ("v2.1.7", "v2.2.13") else "etcdctl"
        options = ["--endpoints=https://127.0.0.1:2379", *tls] if self.tag in ("v2.1.7", "stable") else []
        return self.lab.exec("etcd1", ["docker", "exec", self.name, program, *options, *words])

    def write(self, keys):
        wait_until(lambda: self.etcdctl("get", "x").returncode == 0, "etcd", 120)
        for key in keys:
            assert self.etcdctl("put", key, key).returncode == 0

    def assert_served(self):
        self.write(["/after"])
        assert self.etcdctl("get", "--prefix", "/k/", "--print-value-only").stdout.decode().split() == KEYS

    def started(self):
        return self.sh(f"docker inspect -f '{{{{.State.StartedAt}}}}' {self.name}")


def install(newcomer, *tags):
    """Install the first version, and upgrade to each further one as Rancher's manual says, keeping the old containers."""
    lab, operator = newcomer(1, "3.4.23")
    rancher = Rancher(lab)
    rancher.run(tags[0])
    rancher.write(KEYS)
    for tag in tags[1:]:
        rancher.sh(
            f"docker stop {NAME}; docker create --volumes-from {NAME} --name rancher-data rancher/rancher:{tags[0]}"
        )
        rancher.run(tag, "upgraded")
    return rancher, operator


@pytest.mark.parametrize("tags", [["v2.4.3"], ["stable"], ["v2.4.3", "stable"]], ids="+".join)
def test_nospace_is_cleared_and_a_snapshot_saved_without_a_restart(newcomer, tags):
    rancher, operator = install(newcomer, *tags)
    wait_until(lambda: b"space exceeded" in rancher.etcdctl("put", "/big", "x" * 100_000).stderr, "the quota", 120)
    started = rancher.started()
    screen = operator.begin()
    assert "NOSPACE" in screen.headline and "no WAL" not in screen.text
    operator.follow(screen)
    rancher.assert_served()
    assert operator.type("fleetrecover snapshot save").code == 0
    assert operator.type("fleetrecover diagnose -v").code == 0
    assert rancher.started() == started

    rancher.sh(f"docker stop {rancher.name}")
    refused = operator.type("fleetrecover recover")
    assert refused.code == 20
    operator.follow(refused)
    rancher.assert_served()


@types(manual.swap_rancher_for_plain_etcd, manual.switch_back_to_rancher)
@pytest.mark.parametrize(
    ("tags", "data", "damaged"),
    [
        (["v2.4.3"], "management-state/etcd", "database"),
        (["v2.4.3", "stable"], "management-state/etcd", "database"),
        (["stable"], "k3s/server/db/etcd", "WAL"),
    ],
)
def test_damaged_files_are_named_and_recovered_by_the_printed_steps(newcomer, tags, data, damaged):
    rancher, operator = install(newcomer, *tags)
    operator = operator.with_sudo_password()
    member = f"{VOLUME}/{data}/member"
    damage = f"dd if=/dev/zero of={member}/snap/db bs=4096 count=2 conv=notrunc"
    if damaged == "WAL":
        damage = f"for wal in {member}/wal/*.wal; do dd if=/dev/urandom of=$wal bs=64 count=1 conv=notrunc; done"
    rancher.sh(f"docker stop {rancher.name}; {damage}; docker start {rancher.name}")
    wait_until(lambda: rancher.sh(f"docker inspect -f {{{{.RestartCount}}}} {rancher.name}").strip() != "0", "a crash")
    screen = operator.begin()
    assert damaged in screen.headline
    [swap] = {line for line in quoted(screen.text) if "docker create" in line}
    assert ("IMAGE" in swap) == (rancher.tag == "stable")
    assert operator.type(swap.replace("IMAGE", rke.rke_etcd_image_name(rancher.lab.version))).code == 0
    recovered = operator.type("fleetrecover recover")
    if damaged == "WAL":
        [restore] = [line for line in quoted(recovered.text) if line.startswith("fleetrecover snapshot restore")]
        recovered = operator.type(f"{restore} --yes prod")
    assert recovered.code == 0
    [back] = {line for line in quoted(operator.type("fleetrecover diagnose").text) if "docker start" in line}
    assert damaged == "WAL" or back in quoted(recovered.text)
    assert operator.type(back).code == 0
    rancher.assert_served()
    assert operator.type("fleetrecover diagnose").code == 0


def test_an_error_of_k3s_is_quoted_from_its_file_and_sound_data_stays_with_rancher(newcomer):
    rancher, operator = install(newcomer, "stable")
    fails = b"""#!/bin/sh
echo 'time="2026-01-01T00:00:00Z" level=fatal msg="failed to find cpuset cgroup"' >k3s.log
echo '2026/01/01 00:00:00 [FATAL] k3s exited with: exit status 1'; exit 1
"""
    rancher.lab.write("etcd1", "/root/entrypoint.sh", fails, "755")
    rancher.sh(f"docker update --restart=no {NAME}; docker cp /root/entrypoint.sh {NAME}:/usr/bin/")
    rancher.sh(f"docker restart {NAME}; docker wait {NAME}")
    said = " ".join(operator.begin().text.split())
    assert "k3s exited" in said and "cpuset cgroup" in said and "docker create" not in said


@pytest.mark.parametrize("tag", ["v2.1.7", "v2.2.13"])
def test_an_image_without_etcdctl_is_not_called_empty_or_dead(newcomer, tag):
    rancher, operator = install(newcomer, tag)
    screen = operator.begin()
    assert ("ETCDCTL_CACERT" in screen.text) == (tag == "v2.1.7") and "certificate" not in screen.text
    assert "etcdctl" in screen.text and "no WAL" not in screen.text and "quorum-lost" not in screen.headline
    rancher.assert_served()


def test_beside_a_member_whose_container_was_removed_rancher_is_not_taken_for_it(newcomer):
    rancher, operator = install(newcomer, "v2.4.3")
    assert operator.begin().code == 0
    rancher.sh(f"cp -a {VOLUME}/management-state/etcd /var/lib/etcd")
    screen = operator.type("fleetrecover diagnose -v")
    assert screen.code != 0 and NAME not in screen.text
