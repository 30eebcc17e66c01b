"""The prompt names a lock if the run may hand it back to an earlier holder."""

import shlex

import pytest

from tests.e2e.advice import quoted, run_first
from tests.e2e.builders import fab
from tests.e2e.faults import killed
from tests.e2e.snapshots import saved
from tests.harness.faulty import Point

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def test_a_restore_and_a_lagging_survivor_name_the_lock_but_a_complete_survivor_does_not(fleet):
    lab, tool = fleet(3)
    lease = lab.etcdctl("etcd1", "lease", "grant", "3000").stdout.split()[1]
    for key in ("/jobs/leader", "/registry/masterleases/10.0.0.1"):
        assert lab.etcdctl("etcd1", "put", key, "one", f"--lease={lease}").returncode == 0
    lab.client().fill("/k/", 200)
    saved(tool, "held")

    def prompt(*words):
        ran = tool.run(*words)
        assert "confirmation needed" in ran.err, ran.err
        return " ".join(ran.err.split())

    named = "Locks: The lease of /jobs/leader starts again."
    assert named in prompt("snapshot", "restore", "held", "--replace-living")
    for host in lab.hosts:
        lab.shell(host.name, "docker stop -t 2 etcd")
    lab.wipe("etcd3")
    lab.shell("etcd2", "docker rm etcd")
    complete = prompt("recover")
    assert "Data loss: none" in complete and "Locks" not in complete
    lab.wipe("etcd2")
    assert named in prompt("recover") and "TTL is 3,000 s" in prompt("recover", "--method", "reset")
    assert "Leased keys: /jobs/leader" in tool.run("plan").out


def elect(lab, name):
    """Write the keys with which Patroni makes a member the primary."""
    lease = lab.etcdctl("etcd1", "lease", "grant", "3000").stdout.split()[1]
    for key, value in ((f"/service/shop/members/{name}", "{}"), ("/service/shop/leader", name)):
        assert lab.etcdctl("etcd1", "put", key, value, f"--lease={lease}").returncode == 0


def test_a_restore_needs_the_primarys_name_only_after_a_failover_and_its_undo_lists_the_locks(fleet):
    lab, tool = fleet(1)
    elect(lab, "pg1")
    saved(tool, "held")
    restore = ("snapshot", "restore", "held", "--replace-living")
    killed(lab, Point("Fence", "etcd1", "fence"), *restore)
    resumed = tool.run(*restore, "--yes", lab.name)
    assert resumed.code == 0 and "Patroni" not in resumed.err, resumed.err

    elect(lab, "pg2")
    refused = tool.run(*restore, "--yes", lab.name)
    assert refused.code == 20 and "stop Patroni on pg1" in " ".join(refused.error.split()), refused.err
    assert lab.client().get("/service/shop/leader") == "pg2"
    assert run_first(tool, refused.error).code == 0
    assert lab.client().get("/service/shop/leader") == "pg1"

    refused = tool.run("undo", "--last", "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert lab.client().get("/service/shop/leader") == "pg1"
    undone = run_first(tool, refused.error)
    assert undone.code == 0, undone.err
    assert "Locks:" in undone.err and "/service/shop/leader makes pg2 the primary" in " ".join(undone.err.split())


def test_fab_fence_needs_the_primarys_name_and_what_resumes_its_run_does_not(fleet):
    lab, tool = fleet(3)
    elect(lab, "pg1")
    for host in ("etcd2", "etcd3"):
        lab.remove_etcd(host)
        lab.wipe(host)
    yes = ("--yes", lab.name)
    refused = fab(tool, "fence", *yes)
    assert refused.returncode == 20, refused.stderr
    assert fab(tool, *shlex.split(quoted(refused.stderr)[-1])[1:]).returncode == 0
    resumed = tool.run("recover", *yes)
    assert resumed.code == 0 and "Patroni" not in resumed.err, resumed.err
