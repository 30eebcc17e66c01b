"""A member that was down while history filled the quota replays that history, and must not stop the cluster's writes."""

from contextlib import nullcontext

import pytest

from fleetrecover.lab.client import encode_base64
from tests.e2e.builders import run_etcd
from tests.e2e.outages import assert_whole, request

pytestmark = [pytest.mark.lab, pytest.mark.slow]

QUOTA = 4_000_000


def database(lab, name):
    return lab.host(name).path("/var/lib/etcd/member/snap/db").stat()


def fill_quota(lab):
    client = lab.client()
    with pytest.raises(Exception, match="database space exceeded"):
        for _ in range(1000):
            client.put("/churn", "x" * 100_000, "etcd1")


@pytest.mark.parametrize("has_writers", [True, False])
def test_only_the_member_that_returns_is_defragmented_and_every_member_takes_writes(fleet, has_writers):
    lab, tool = fleet(3, "3.5.16")
    # A replay packs its pages more tightly, by an amount that varies. Half the quota is sure to be passed.
    for name, quota in (("etcd1", 2 * QUOTA), ("etcd2", 2 * QUOTA), ("etcd3", QUOTA)):
        lab.shell(name, "docker stop etcd; docker rm etcd")
        run_etcd(lab, name, ("/usr/local/bin/etcd", f"/usr/local/bin/etcd --quota-backend-bytes={quota}"))
    lab.wait_healthy()
    client = lab.client()
    keys = client.fill("/k/", 20)
    lab.shell("etcd3", "docker stop etcd")
    lab.wait_healthy(["etcd1", "etcd2"])
    lab.fill_disk("etcd3")
    try:
        assert b"no space left on device" in lab.exec("etcd3", ["docker", "start", "etcd"]).stderr
        fill_quota(lab)
        cleared = tool.run("recover", "--yes", lab.name)
        print(cleared.err, cleared.out)
        assert cleared.code == 10 and "Start etcd on etcd3" not in cleared.err
        assert "etcd3 may raise the alarm again" in " ".join(cleared.err.split())
    finally:
        lab.unfill_disk("etcd3")
    earlier = client.put("/history", "first", "etcd1")
    client.put("/history", "second", "etcd1")
    files = {name: database(lab, name).st_ino for name in ("etcd1", "etcd2")}

    with client.writer(threads=1, hosts=["etcd1"]) if has_writers else nullcontext() as writer:
        if writer:
            writer.wait_for(1)
        done = tool.run("recover", "--yes", lab.name)
        keys |= writer.stop() if writer else {}
    print(done.err, done.out)
    assert done.code == 0 and "Defragment etcd3" in done.err
    assert "outgrows its quota on etcd3" in " ".join(done.err.split())
    assert int(request(lab, "etcd3", "maintenance/status", {})["dbSize"]) < QUOTA
    assert {name: database(lab, name).st_ino for name in files} == files
    for host in lab.hosts:
        client.put("/after", "1", host.name)
    [old] = request(lab, "etcd3", "kv/range", {"key": encode_base64("/history"), "revision": earlier})["kvs"]
    assert old["value"] == encode_base64("first")
    assert_whole(lab, tool, keys)


def outgrow_quota_of_stopped_member(lab):
    """The quota of etcd3 is smaller than the others', and nobody has compacted the history. Returns the keys."""
    client = lab.client()
    keys = client.fill("/k/", 20)
    lab.shell("etcd3", "docker stop etcd; docker rm etcd")
    run_etcd(lab, "etcd3", ("/usr/local/bin/etcd", "/usr/local/bin/etcd --quota-backend-bytes=2000000"))
    lab.wait_healthy()
    lab.shell("etcd3", "docker stop etcd")
    lab.wait_healthy(["etcd1", "etcd2"])
    for _ in range(40):
        client.put("/churn", "x" * 100_000, "etcd1")
    return keys


def test_a_member_that_stays_above_its_quota_does_not_end_the_run_with_0(fleet):
    lab, tool = fleet(3, "3.5.16")
    client = lab.client()
    keys = outgrow_quota_of_stopped_member(lab)
    stuck = tool.run("recover", "--yes", lab.name)
    print(stuck.err, stuck.out)
    assert stuck.code == 21 and "the database still has 4 MB" in " ".join(stuck.err.split())
    fill_quota(lab)  # a fast replay ends before etcd sees the new size, and then only the next write raises the alarm
    assert tool.run("recover", "--yes", lab.name).code == 0
    client.put("/after", "1", "etcd3")
    assert_whole(lab, tool, keys)


def test_a_start_compacts_if_the_defragmentation_is_not_enough_and_the_hashes_stay_current(fleet):
    lab, tool = fleet(3, "3.5.16")
    client = lab.client()
    keys = outgrow_quota_of_stopped_member(lab)
    lab.shell("etcd2", "docker stop etcd")
    with client.writer(threads=1, hosts=["etcd1"]) as writer:
        done = tool.run("recover", "--yes", lab.name)
        keys |= writer.stop()
    assert done.code == 0, done.err
    assert "is defragmented, or else compacted" in " ".join(done.err.split())
    before = request(lab, "etcd1", "maintenance/hashkv", {})["hash"]
    client.put("/after", "1", "etcd3")
    assert request(lab, "etcd1", "maintenance/hashkv", {})["hash"] != before
    assert_whole(lab, tool, keys)
