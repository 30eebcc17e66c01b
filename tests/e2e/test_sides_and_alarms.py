"""What `recover` does by itself after the prompt: give up a side, build a container, and clear the alarm NOSPACE."""

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import finding, quoted, run_first
from tests.e2e.builders import assert_watchers_list_again, data, run_etcd
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole
from tests.e2e.tool import original_containers
from tests.terminal import commands_in, next_of

pytestmark = pytest.mark.lab

QUOTA = 4_000_000


def exceed_quota(lab: Lab) -> dict[str, str]:
    """Give every member a small quota, and fill it with history."""
    for host in lab.hosts:
        lab.shell(host.name, "docker stop etcd; docker rm etcd")
        run_etcd(lab, host.name, ("/usr/local/bin/etcd", f"/usr/local/bin/etcd --quota-backend-bytes={QUOTA}"))
    lab.wait_healthy()
    client = lab.client()
    keys = client.fill("/k/", 20)
    with pytest.raises(Exception, match="database space exceeded"):
        for _ in range(1000):
            client.put("/churn", "x" * 100_000)
    return keys


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "lost"), [(1, ()), (3, ()), (3, ("etcd2", "etcd3"))])
def test_a_recovery_under_nospace_ends_writable_with_the_history_freed(fleet: Fleet, nodes: int, lost: tuple[str, ...]):
    lab, tool = fleet(nodes)
    keys = exceed_quota(lab)
    for name in lost:
        lab.remove_etcd(name)
        lab.wipe(name)
    assert tool.recover(lab.name).code == 0
    for host in lab.hosts:
        lab.client().put("/after", "1", host.name)
        assert lab.host(host.name).path("/var/lib/etcd/member/snap/db").stat().st_size < QUOTA / 2
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_survivor_fences_a_second_cluster_that_serves_and_backs_up_its_data(fleet: Fleet) -> None:
    """RKE starts two reinstalled hosts empty beside a member that was restored, and Kubernetes writes to both sides."""
    lab, tool = fleet(3)
    keys = lab.client().fill("/k/", 20)
    assert tool.run("snapshot", "save", "nightly").code == 0
    lab.power_off("etcd2", "etcd3")
    lab.wipe("etcd2")
    lab.wipe("etcd3")
    restore = ("snapshot", "restore", "nightly", "--dead", "etcd2", "--dead", "etcd3", "--replace-living")
    assert tool.run(*restore, "--yes", lab.name).code in (0, 10)
    lab.power_on("etcd2", "etcd3")
    lab.wait_healthy(["etcd2", "etcd3"])
    lab.client().put("/stray", "1", "etcd2")
    found = finding(tool, "two-clusters")
    assert "cannot be compared" in found["message"] and "(ahead)" not in found["advice"]
    assert tool.run("recover", "--yes", lab.name).code == 12
    with lab.client().writer("/strays/", threads=1, hosts=["etcd2", "etcd3"]) as writer:
        writer.wait_for(1)
        done = run_first(tool, found["advice"], "--yes", lab.name)
    assert done.code == 0, done.err
    assert "--survivor gives up etcd2, etcd3" in " ".join(done.err.split())
    assert_whole(lab, tool, keys)
    assert lab.client().get("/stray", "etcd2") is None
    assert "/stray" in lab.shell("etcd2", "grep -rahom1 /stray /var/lib/etcd.fleetrecover/*/original")


@pytest.mark.slow
def test_with_all_containers_gone_the_survivors_is_rebuilt_from_a_snapshots_definitions(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    assert tool.run("snapshot", "save").code == 0
    keys, before = lab.client().fill("/k/", 20), original_containers(lab)
    lab.wait_healthy()
    for host in lab.hosts:
        lab.remove_etcd(host.name)
    lab.wipe("etcd1")
    lab.wipe("etcd2")
    seen = tool.run("diagnose")
    assert (
        seen.code == 11 and commands_in(next_of(seen.out))[0] == "fleetrecover recover" and "rke up" not in seen.out
    ), seen.out
    assert tool.recover(lab.name).document["survivor"]["name"] == "etcd3"
    assert_whole(lab, tool, keys)
    for name, built in original_containers(lab).items():
        assert (built["binds"], built["restart"]) == (before[name]["binds"], "always")
        assert "--initial-cluster-state=existing" in built["command"]


@pytest.mark.slow
@pytest.mark.parametrize("evidence", ["directory", "snapshot"])
def test_a_wiped_cluster_is_not_healthy_beside_fuller_data_and_one_command_brings_that_back(
    fleet: Fleet, evidence: str
):
    lab, tool = fleet(1)
    keys = {f"/k/{n}": "v" for n in range(20)}
    for key, value in keys.items():
        lab.client().put(key, value)
    if evidence == "snapshot":
        assert tool.run("snapshot", "save", "nightly").code == 0
    assert tool.run("diagnose").code == 0
    away = "mv member member.bak" if evidence == "directory" else "rm -r member"
    lab.shell("etcd1", f"docker stop etcd; cd /var/lib/etcd; {away}; docker start etcd")
    lab.wait_healthy()
    lab.client().put("/registry/namespaces/default", "as Kubernetes does at once")
    assert [tool.run(command).code for command in ("diagnose", "check")] == [10, 10]
    done = run_first(tool, finding(tool, "fuller-data")["advice"], "--yes", lab.name)
    assert done.code == 0, done.err
    assert_whole(lab, tool, keys)
    assert tool.run("diagnose").code == 0


@pytest.mark.slow
def test_diagnose_names_why_etcd_exits_on_intact_data(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.30")
    for swap, code, cause in (
        (("https://0.0.0.0:2380", "https://192.0.2.7:2380"), "address-gone", "192.0.2.7"),
        (
            ("--election-timeout", "--listen-metrics-urls=http://127.0.0.1:22 --election-timeout"),
            "etcd-exits",
            "address already in use",
        ),
    ):
        lab.shell("etcd1", "docker rm -f etcd")
        run_etcd(lab, "etcd1", swap, ("--restart=always", "--restart=no"))
        lab.shell("etcd1", "docker wait etcd")
        seen = tool.run("diagnose", "--json").document
        assert code in {each["code"] for each in seen["findings"]}, seen
        assert cause in seen["why"] and "{" not in seen["why"] and "simply" not in seen["why"]


@pytest.mark.slow
def test_a_k3s_database_without_its_wal_comes_back_by_the_printed_restore(fleet: Fleet) -> None:
    lab, tool = fleet(1, "3.5.30", runtime="k3s")
    keys = lab.client().fill("/k/", 20)
    lab.shell("etcd1", f"systemctl stop k3s; rm -r {data('k3s')}/wal")
    refused = tool.run("recover", "--yes", lab.name, "--json")
    restore = next(line for line in quoted(refused.document["hint"]) if "snapshot restore" in line)
    done = run_first(tool, f"`{restore}`", "--yes", lab.name)
    assert done.code == 0, done.err
    assert_whole(lab, tool, keys)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["reseed", "reset"])
def test_giving_up_a_serving_side_raises_the_revision_above_both(at_work, method: str) -> None:
    """etcd3 was started as a cluster of its own, and has since passed the majority, whose clients keep writing."""
    lab, tool, work = at_work("3.5.16", once_restored=False)
    work.avoided = {"etcd3"}
    lab.shell("etcd3", "docker stop etcd; mv /var/lib/etcd/member/snap/db /var/lib/etcd/db; rm -r /var/lib/etcd/member")
    url, name = f"https://{lab.host('etcd3').address}:2380", lab.state.hosts[2].member
    lab.shell(
        "etcd3",
        "docker run --rm --network=none -v /var/lib/etcd:/d --entrypoint etcdutl $(docker inspect -f '{{.Image}}' etcd)"
        f" snapshot restore /d/db --skip-hash-check --data-dir /d/new --name {name} --initial-cluster {name}={url}"
        f" --initial-advertise-peer-urls {url} --bump-revision 70000000000000 --mark-compacted"
        " && cd /var/lib/etcd && mv new/member . && rm -r new db && docker start etcd",
    )
    lab.wait_healthy()
    seen = lab.client().put("/stray", "1", "etcd3")
    done = tool.run("recover", "--survivor", "etcd1", "--method", method, "--yes", lab.name)
    assert done.code == 0, done.err
    assert "Data loss: yes" in " ".join(done.err.split())
    assert lab.client().revision("etcd3") > seen and lab.client().get("/stray", "etcd3") is None
    assert_watchers_list_again(lab, seen)
    work.assert_healthy(tool)


@pytest.mark.slow
def test_the_database_of_a_second_etcd_on_the_host_is_ignored(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    peer, client = f"http://{lab.host('etcd1').address}:2382", "http://127.0.0.1:2383"
    lab.shell(
        "etcd1",
        "docker run -d --name=events --network=host -v /var/lib/etcd-events:/data $(docker inspect -f '{{.Image}}' etcd)"
        f" /usr/local/bin/etcd --name=events --data-dir=/data --listen-peer-urls={peer} --initial-cluster=events={peer}"
        f" --initial-advertise-peer-urls={peer} --listen-client-urls={client} --advertise-client-urls={client}",
    )
    put = ["docker", "exec", "events", "etcdctl", f"--endpoints={client}", "put", "/event", "x"]
    wait_until(lambda: lab.exec("etcd1", put).returncode == 0, "the second etcd")
    assert tool.run("diagnose").code == 0
    lab.shell("etcd1", "docker stop events")
    assert tool.run("diagnose").code == 0
    database = "etcd1:/var/lib/etcd-events/member/snap/db"
    refused = tool.run("snapshot", "restore", database, "--replace-living", "--yes", lab.name)
    assert refused.code == 20 and "--other-cluster" in refused.err, refused.err


@pytest.mark.slow
def test_nospace_is_not_cleared_on_a_disk_without_room_to_defragment(fleet: Fleet) -> None:
    lab, tool = fleet(1)
    keys = exceed_quota(lab)
    lab.shell("etcd1", "fallocate -l 2M /opt/spare")
    lab.fill_disk("etcd1")
    lab.shell("etcd1", "rm /opt/spare")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20 and "cannot defragment" in refused.err, refused.err
    lab.unfill_disk("etcd1")
    tool.recover(lab.name)
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_a_member_that_was_restored_alone_is_replaced_with_keep_revision_while_the_others_serve(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.16")
    keys = lab.client().fill("/k/", 20)
    url, name = f"https://{lab.host('etcd3').address}:2380", lab.state.hosts[2].member
    lab.shell(
        "etcd3",
        "docker stop etcd && cd /var/lib/etcd && mv member/snap/db . && rm -r member &&"
        " docker run --rm --network=none -v /var/lib/etcd:/d --entrypoint etcdutl $(docker inspect -f '{{.Image}}' etcd)"
        f" snapshot restore /d/db --skip-hash-check --data-dir /d/new --name {name} --initial-cluster {name}={url}"
        f" --initial-advertise-peer-urls {url} && mv new/member . && rm -r new db && docker start etcd",
    )
    lab.wait_healthy()
    processes = [lab.shell(each, "pgrep -x etcd") for each in ("etcd1", "etcd2")]
    advice = finding(tool, "two-clusters")["advice"]
    assert "add --keep-revision" in " ".join(run_first(tool, advice).err.split())
    done = run_first(tool, advice, "--keep-revision", "--yes", lab.name)
    assert done.code == 0, done.err
    assert [lab.shell(each, "pgrep -x etcd") for each in ("etcd1", "etcd2")] == processes
    assert_whole(lab, tool, keys)
