"""The main job on real hosts: nothing acknowledged is lost, and the cluster is whole."""

import shutil

import pytest

from fleetrecover.lab import Lab
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.outages import (
    assert_whole,
    lose_disks,
    lose_most,
    power_cut,
    write_and_kill,
)
from tests.e2e.tool import original_containers, restart_policy, state_of, tree_hash
from tests.harness.faulty import Point

pytestmark = pytest.mark.lab

WITH_AND_WITHOUT_LEARNERS = ("3.5.30", "3.3.25")


@pytest.mark.slow
def test_a_survivor_without_a_container_gets_one_like_another_hosts(fleet: Fleet) -> None:
    """Made after another's, and not started: beside two disks that were emptied it could elect one of them."""
    lab, tool = fleet(3)
    restart_policy(lab, "no")
    before = original_containers(lab)
    acknowledged, leader, others = write_and_kill(lab)
    for name in others:
        lab.wipe(name)
    lab.shell(leader, "docker rm --force etcd")
    assert tool.recover(lab.name).document["survivor"]["name"] == leader
    assert_whole(lab, tool, acknowledged)
    after = original_containers(lab)
    after[leader]["restart"] = "no"  # a new container gets `always`
    differing = after[leader].pop("command") ^ before[leader].pop("command")
    assert all(flag.startswith("--initial-cluster") for flag in differing) and after == before


@pytest.mark.slow
@pytest.mark.parametrize("version", WITH_AND_WITHOUT_LEARNERS)
def test_two_lost_disks_of_three_are_recovered(fleet: Fleet, version: str) -> None:
    """Killed all at once under load, two disks lost: what the readable log holds is there, on three healthy members."""
    lab, tool = fleet(3, version)
    before = original_containers(lab)
    acknowledged, leader, _ = lose_disks(lab)
    done = tool.recover(lab.name).document
    assert done["outcome"] == "recovered"
    assert done["survivor"]["name"] == leader
    assert done["survivor"]["proof"] == "best-available"
    assert done["survivor"]["logs_read"] == 1
    assert done["hash_equal"] is True
    assert done["revision_after"] >= done["revision_before"]
    assert len(done["members"]) == 3
    assert_whole(lab, tool, acknowledged)
    assert original_containers(lab) == before


@pytest.mark.slow
def test_three_lost_disks_of_five_are_recovered(fleet: Fleet) -> None:
    """Five members, three disks lost."""
    lab, tool = fleet(5, "3.5.30")
    acknowledged, _, lost = lose_disks(lab)
    done = tool.recover(lab.name).document
    assert done["survivor"]["name"] not in lost
    assert (done["survivor"]["logs_needed"], done["survivor"]["logs_read"]) == (3, 2)
    assert len(done["members"]) == 5
    assert_whole(lab, tool, acknowledged)


def lag_and_kill(lab: Lab) -> dict[str, str]:
    """etcd2 misses the last writes, then all are killed and etcd3's disk is lost; returns what was acknowledged."""
    writer = lab.client().writer(prefix="/first/", threads=8)
    writer.start()
    writer.wait_for(200)
    acknowledged = dict(writer.stop())
    lab.shell("etcd2", "docker update --restart=no etcd; docker kill etcd")
    client = lab.client()
    writer = client.writer(prefix="/second/", threads=8)
    writer.start()
    writer.wait_for(300)
    restart_policy(lab, "no")
    lab.kill_all_at_once(power=True)
    acknowledged |= writer.stop()
    lab.power_on(*(host.name for host in lab.hosts))
    restart_policy(lab, "always")
    lab.wipe("etcd3")
    return acknowledged


@pytest.mark.slow
def test_two_of_three_disks_readable_the_better_log_is_chosen(fleet: Fleet) -> None:
    """Two logs of three are proof: not one acknowledged write is missing, though the other log lacks 300 of them."""
    lab, tool = fleet(3, "3.5.30")
    acknowledged = lag_and_kill(lab)
    lab.remove_etcd("etcd2")  # it cannot simply be started, so one survivor is chosen
    judged = tool.run("diagnose", "--json")
    assert judged.code == 11, judged.err
    assert judged.document["survivor"]["name"] == "etcd1"
    assert judged.document["survivor"]["proof"] == "provably-complete"
    before = tree_hash(lab, "etcd1", "/var/lib/etcd/member")
    done = tool.recover(lab.name, "--method", "reset").document
    assert done["survivor"]["name"] == "etcd1"
    assert_whole(lab, tool, acknowledged)
    kept = f"/var/lib/etcd.fleetrecover/{done['run']}/original/member"
    assert tree_hash(lab, "etcd1", kept) == before


@pytest.mark.slow
def test_two_members_with_their_data_are_started_not_reset(fleet: Fleet) -> None:
    """Where a quorum of members has its data, Raft itself chooses the better log; nothing is reset."""
    lab, tool = fleet(3)
    acknowledged = lag_and_kill(lab)
    done = tool.recover(lab.name).document
    assert done["remedy"] == "repair"
    assert not any(step["step"] == "Quarantine" for step in done["steps"])
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_reseed_at_work_survives_a_power_cut_and_leaves_nothing_to_do(at_work) -> None:
    """The force flag is nowhere, and all is flushed: the cluster comes back as it was, by itself."""
    lab, tool, work = at_work()
    work.lose_quorum()
    done = tool.recover(lab.name).document
    assert (done["method"], done["revision"]["action"]) == ("reseed", "raised")
    power_cut(lab)
    work.assert_healthy(tool)
    before = {host.name: state_of(lab, host.name) for host in lab.hosts}
    again = tool.recover(lab.name).document
    assert (again["outcome"], again["run"]) == ("healthy", None)
    assert {host.name: state_of(lab, host.name) for host in lab.hosts} == before
    listed = tool.run("runs", "--json").document["runs"]
    assert [(row["run"], row["outcome"]) for row in listed[1:]] == [(done["run"], "recovered")]
    for host in lab.hosts:
        assert "force-new-cluster" not in lab.shell(host.name, "docker inspect $(docker ps -aq)")


@pytest.mark.slow
def test_an_unreachable_node_that_nobody_declared_dead_blocks(fleet: Fleet) -> None:
    """It may be serving on the other side: exit 12, and nothing changed anywhere. Declared dead, it does not block."""
    lab, tool = fleet(3)
    acknowledged, leader, (wiped, gone) = write_and_kill(lab)
    lab.power_off(gone)
    lab.wipe(wiped)
    for name in (leader, wiped):  # nothing but us may change these hosts now
        lab.shell(name, "docker kill etcd || true")
    lab.shell(wiped, "rm -rf /var/lib/etcd/member")
    before = {name: state_of(lab, name) for name in (leader, wiped)}
    for command in (["diagnose"], ["recover", "--yes", lab.name]):
        ran = tool.run(*command)
        assert ran.code == 12, ran.err
        assert f"--dead {gone}" in ran.out + ran.err
    assert {name: state_of(lab, name) for name in (leader, wiped)} == before
    done = tool.recover(lab.name, "--dead", gone).document
    assert done["left_out"] == {gone: "declared dead"}
    assert len(done["members"]) == 2
    for name in (leader, wiped):
        assert lab.client().verify(acknowledged, name).missing == ()


@pytest.mark.slow
def test_a_replaced_host_gets_image_and_command_from_the_survivor(fleet: Fleet) -> None:
    """A bare node in the place of a lost one: no container, no image, no data. Registries may be out of reach."""
    lab, tool = fleet(3)
    acknowledged, leader, (bare, _) = lose_disks(lab)
    lab.shell(bare, "docker rm -f etcd; docker rmi -f $(docker images -q) || true; rm -rf /var/lib/etcd")
    done = tool.recover(lab.name, "--method", "reset").document
    assert done["survivor"]["name"] == leader
    brought = [step for step in done["steps"] if (step["step"], step["node"]) == ("EnsureImage", bare)]
    assert "from " + leader in brought[0]["detail"]
    assert_whole(lab, tool, acknowledged)
    config = original_containers(lab)[bare]
    assert any(f"--name=etcd-{lab.host(bare).hostname}" == word for word in config["command"])
    assert config["restart"] == "always"
    lab.power_off(bare)
    lab.power_on(bare)
    lab.wait_healthy()


@pytest.mark.slow
def test_a_join_that_lost_the_leaders_database_is_completed_before_it_starts(fleet: Fleet) -> None:
    """A power cut undoes etcd's rename of the received database. The one in its place looks current, with other content."""
    lab, tool = fleet(3, "3.5.16")
    acknowledged, _, (_, joiner) = lose_most(lab)
    killed(lab, Point("Join", joiner, "run etcd"), "recover", "--method", "reset")
    lab.wait_healthy([joiner])
    restart_policy(lab, "no")
    lab.kill_all_at_once()
    snap = lab.host(joiner).path("/var/lib/etcd/member/snap")
    index = max(snap.glob("*.snap")).stem.partition("-")[2]
    shutil.copy(snap / "db", snap / f"{index}.snap.db")
    (snap / "db").write_bytes((snap / "db").read_bytes().replace(b"xxxxxxxx", b"yyyyyyyy"))
    lab.power_on(*(host.name for host in lab.hosts))
    done = tool.recover(lab.name, "--method", "reset").document
    assert "RemoveMember" not in {step["step"] for step in done["steps"]}, "it served, and had to be replaced"
    assert_whole(lab, tool, acknowledged)
