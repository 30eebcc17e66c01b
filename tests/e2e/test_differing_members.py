"""Members that serve different content, and disks that have more than the cluster: no write goes unlisted."""

import shlex

import pytest

from fleetrecover.lab.client import encode_base64
from tests.e2e.advice import finding, quoted
from tests.e2e.outages import assert_whole, miss_a_write, request
from tests.e2e.snapshots import saved
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def words(ran):
    return " ".join((ran.out + ran.err).split())


def update_through(lab, host, key):
    """Update a key as Kubernetes does, which succeeds only where its revision is the one that this member reports."""
    [read] = request(lab, host, "kv/range", {"key": encode_base64(key)})["kvs"]
    compare = {"key": encode_base64(key), "target": "MOD", "mod_revision": read["mod_revision"]}
    put = {"requestPut": {"key": encode_base64(key), "value": encode_base64(f"through {host}")}}
    assert request(lab, host, "kv/txn", {"compare": [compare], "success": [put]})["succeeded"]


@pytest.mark.parametrize("keep", ["etcd3", "quorum"])
def test_a_member_with_its_own_update_stays_until_the_operator_chooses(fleet, keep):
    lab, tool = fleet(3, "3.5.16")
    client = lab.client()
    for number in range(12):  # more than one answer holds
        client.put(f"/large/{number}", "x" * 900_000)
    miss_a_write(lab, "etcd3")
    client.put("/own", "first")
    update_through(lab, "etcd3", "/own")
    with client.writer(threads=1):
        refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 10 and "1 key is newer on etcd3 or only there ('/own')" in words(refused), refused.err
    choose, save, restore = (shlex.split(line)[1:] for line in quoted(finding(tool, "not-whole")["advice"]))
    if keep == "quorum":
        done = tool.run(*choose, "--yes", lab.name)
        assert "Data loss: yes" in words(done) and "Reverted: 1 key" in words(done)
        assert_whole(lab, tool, {"/own": "first", "/missed": "write"})
    else:
        assert tool.run(*save).code == 0
        assert "Removed: 1 key" in words(tool.run(*restore, "--yes", lab.name))
        assert_whole(lab, tool, {"/own": "through etcd3"})


def test_a_survivor_whose_database_no_new_member_would_get_is_refused(fleet):
    """Without a Raft snapshot, a new member replays the WAL, and gets the majority's content again."""
    lab, tool = fleet(3, "3.5.16")
    miss_a_write(lab, "etcd3")
    lab.client().put("/own", "first")
    update_through(lab, "etcd3", "/own")
    request(lab, "etcd3", "maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": 1})
    refused = tool.run("recover", "--survivor", "etcd3", "--yes", lab.name)
    assert refused.code == 20 and "nothing was changed" in words(refused), words(refused)
    save, restore = (shlex.split(line)[1:] for line in commands_in(refused.err))
    assert tool.run(*save).code == 0
    assert tool.run(*restore, "--yes", lab.name).code == 0  # the snapshot has the alarm too
    assert_whole(lab, tool, {"/own": "through etcd3"})


def test_a_stopped_member_that_only_lacks_a_write_is_replaced_after_a_second_prompt(fleet):
    lab, tool = fleet(3, "3.4.23")
    acknowledged = lab.client().fill("/k/", 50)
    miss_a_write(lab, "etcd3")
    acknowledged |= lab.client().fill("/later/", 5)
    lab.shell("etcd3", "docker stop etcd")
    done = tool.run("recover", "--yes", lab.name)
    assert done.code == 0, done.err
    assert "Data loss: possible (the members' contents differ)" in words(done) and "Comes back: 1 key" in words(done)
    assert_whole(lab, tool, acknowledged | {"/missed": "write"})


def test_beside_an_empty_cluster_losses_are_measured_against_the_disk_with_data(fleet):
    lab, tool = fleet(3, "3.4.23")
    lab.client().fill("/old/", 10)
    saved(tool, "nightly")
    lab.client().fill("/new/", 30)
    for host in ("etcd1", "etcd2", "etcd3"):
        lab.shell(host, "docker stop etcd")
    for host in ("etcd1", "etcd3"):
        lab.shell(host, "rm -r /var/lib/etcd/member && docker start etcd")
    lab.wait_healthy(["etcd1", "etcd3"])
    assert "snapshot restore" not in words(tool.run("diagnose", "-v"))
    assert tool.run("snapshot", "list", "--json").document["best"]["node"] == "etcd2"
    preview = words(tool.run("snapshot", "restore", "nightly", "--replace-living", "--dry-run"))
    assert "Removed: 30 keys" in preview and "Comes back" not in preview
