"""How many bytes each command moves between the workstation and hosts that have RKE's snapshots: counted, not timed."""

from dataclasses import replace

import pytest

from benchmarks.dataset import write
from benchmarks.recovery import linked
from tests.e2e.rolling_snapshots import save_rolling_snapshots
from tests.e2e.snapshots import DIRECTORY, destroy

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1200)]

FACTS = 2_000_000
"""Bytes for a command's scripts and their answers. One zip has more."""
FAST_GZIP = 1.2
"""How much larger than RKE's zip a database is after `gzip -1`."""


class Cluster:
    """Three members with 22 MB of data, and two zips on each host."""

    def __init__(self, lab, tool):
        self.lab, self.tool, self.yes = lab, tool, ("--yes", lab.name)
        write(lab, range(4000), 20, 2)
        self.saved = lab.client().fill("/saved/", 50)
        self.older, self.newest = save_rolling_snapshots(lab, 2)
        self.later = lab.client().fill("/later/", 50)
        self.zip_size = lab.hosts[0].path(f"{DIRECTORY}/{self.newest}.zip").stat().st_size
        assert self.zip_size > FACTS
        self.assert_has(self.later)

    def run(self, *words, copies=0, code=0):
        """Run a command, which may move the facts and that many compressed copies of the database."""
        with linked(self.lab, 0, 0) as (path, moved):
            ran = replace(self.tool, inventory=path / "hosts.toml").run(*words)
            assert ran.code == code, ran.out + ran.err
            assert moved() < FACTS + copies * FAST_GZIP * self.zip_size, ran.out + ran.err
        return " ".join((ran.out + ran.err).split())

    def assert_has(self, keys):
        for host in self.lab.hosts:
            assert not host.is_running or self.lab.client().verify(keys, host.name).is_intact

    def files(self):
        listing = "find /opt/rke /var/lib/etcd* -type f ! -path '*/member/*' | sort"
        return [self.lab.shell(host.name, listing) for host in self.lab.hosts]


@pytest.fixture
def cluster(fleet):
    return Cluster(*fleet())


def test_commands_on_a_serving_cluster(cluster):
    before = cluster.files()
    for command in ("diagnose", "check", "snapshot list"):
        cluster.run(*command.split())
    assert cluster.files() == before
    revision = str(cluster.lab.client().revision())
    cluster.lab.client().delete("/later/")
    cluster.run("undelete", "--prefix", "/later/", "--at", revision, *cluster.yes, copies=1)
    cluster.assert_has(cluster.later)
    cluster.run("snapshot", "restore", cluster.newest, "--replace-living", *cluster.yes, copies=3)
    assert cluster.lab.client().count("/later/") == 0
    cluster.run("undo", "--last", *cluster.yes, copies=1)
    cluster.assert_has(cluster.later)
    cluster.run("snapshot", "save", copies=4)
    cluster.run("snapshot", "prune", "--keep", "1", *cluster.yes)
    assert cluster.older not in "".join(cluster.files())


def test_a_recovery_moves_no_snapshot(cluster):
    cluster.lab.shell("etcd1", "docker stop etcd")
    destroy(cluster.lab, "etcd2", "etcd3")
    cluster.run("recover", *cluster.yes)
    cluster.assert_has(cluster.later)
    cluster.lab.power_off("etcd2", "etcd3")
    cluster.run("recover", "--dead", "etcd2", "--dead", "etcd3", *cluster.yes, code=10)
    cluster.assert_has(cluster.later)


def test_a_snapshot_ahead_of_the_survivor_is_named_although_its_file_looks_old(cluster):
    lab = cluster.lab
    lab.shell("etcd1", "docker stop etcd")
    lab.wait_healthy(["etcd2", "etcd3"])
    lab.client().fill("/ahead/", 50, host="etcd2")
    lab.shell("etcd2", "docker exec etcd etcdctl snapshot save /var/lib/rancher/etcd/ahead")
    lab.shell("etcd2", f"cd {DIRECTORY}; gzip -1 < /var/lib/etcd/ahead > ahead.gz; touch -d '12 hours ago' ahead.gz")
    destroy(lab, "etcd2", "etcd3")
    screen = cluster.run("recover", code=20)  # it stops at the prompt
    assert "ahead of the best survivor" in screen and "ahead.gz" in screen


def test_a_restore_downloads_one_file_and_the_nodes_pass_it_on(cluster):
    destroy(cluster.lab)
    cluster.run("diagnose", code=11)
    cluster.run("snapshot", "restore", "latest", *cluster.yes, copies=1)
    cluster.assert_has(cluster.saved)
    destroy(cluster.lab)
    cluster.run("snapshot", "restore", cluster.older, *cluster.yes, copies=1)
    cluster.assert_has(cluster.saved)


def test_a_local_snapshot_is_uploaded_once_and_again_only_for_a_host_behind_a_firewall(cluster, tmp_path):
    lab, file = cluster.lab, tmp_path / "local.zip"
    file.write_bytes(lab.hosts[0].path(f"{DIRECTORY}/{cluster.newest}.zip").read_bytes())
    destroy(lab)
    # The rule counts only until etcd3 has the snapshot, so that its etcd can join.
    rule = "INPUT -p tcp --dport 2380 -j DROP"
    lift = f"for i in $(seq 900); do ls /var/lib/etcd.fleetrecover/*/snapshot.db && break; sleep 0.2; done; iptables -D {rule}"
    lab.shell("etcd3", f"iptables -A {rule}; setsid -f sh -c '{lift}' </dev/null >/dev/null 2>&1")
    screen = cluster.run("snapshot", "restore", str(file), *cluster.yes, copies=2)
    assert "etcd3: cannot copy directly from etcd1" in screen
    cluster.assert_has(cluster.saved)


def test_three_databases_without_meta_pages_are_rebuilt_from_one_download(cluster):
    for host in cluster.lab.hosts:
        erase = "dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=2 conv=notrunc"
        cluster.lab.shell(host.name, f"docker kill etcd; {erase}")
    assert "the snapshot" in cluster.run("recover", *cluster.yes, copies=2)  # and the ends of three WALs
    cluster.assert_has(cluster.later)
