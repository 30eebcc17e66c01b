"""The prompt names a lock if the run may hand it back to an earlier holder."""

import pytest

from tests.e2e.snapshots import saved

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
    assert "provably complete" in complete and "Locks" not in complete
    lab.wipe("etcd2")
    assert named in prompt("recover") and "TTL is 3,000 s" in prompt("recover", "--method", "reset")
    assert "Leased keys: /jobs/leader" in tool.run("plan").out
