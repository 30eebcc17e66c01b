"""Reseed on real hosts: whole, nothing lost, every definition and every member as it was; refused; interrupted; taken back."""

from functools import partial
from pathlib import Path

import pytest

from fleetrecover.apply import reseed, seed_source
from fleetrecover.lab.system import wait_until
from tests.e2e.builders import reseeded
from tests.e2e.conftest import Fleet
from tests.e2e.faults import some_cells
from tests.e2e.outages import assert_whole, lose_most, tells_members
from tests.e2e.tool import Tool, original_containers, tree_hash
from tests.harness.fault_matrix import picture

pytestmark = [pytest.mark.lab, pytest.mark.timeout(3600)]

MEMBER = "/var/lib/etcd/member"
WORLDS = ((3, "3.3.25"), (5, "3.7.1"))


def ids_of(tool: Tool) -> dict[str, str]:
    """The members' ids by host, as the program sees them."""
    return {member["host"]: member["id"] for member in tool.run("diagnose", "--json").document["members"]}


@pytest.mark.parametrize(("nodes", "version"), WORLDS)
@pytest.mark.slow
def test_a_lost_majority_is_reseeded_under_the_same_ids_and_undone(fleet: Fleet, nodes: int, version: str) -> None:
    """Every host has all again under its own id, by its own definition, and after a power cut of all; then undo, byte by byte."""
    lab, tool = fleet(nodes, version)
    before, ids = original_containers(lab), ids_of(tool)
    acknowledged, leader, others = lose_most(lab)
    was = {host.name: picture(lab, host.name) for host in lab.hosts}
    planned = tool.run("plan", "--json", "--method", "reseed").document
    assert planned["method"] == "reseed"
    chief = planned["survivor"]["name"]  # of five a follower is left, too, and its log may end after the leader's
    assert chief == leader or (len(lab.hosts) > 3 and chief not in others)
    tree = tree_hash(lab, chief, MEMBER)
    assert {each["host"] for each in planned["excluded"]} == {host.name for host in lab.hosts} - {chief}
    assert {each["host"] for each in planned["excluded"] if each["code"] == "log-missing"} == set(others)
    done = tool.recover(lab.name, "--method", "reseed").document
    assert (done["outcome"], done["method"], done["survivor"]["name"]) == ("recovered", "reseed", chief)
    assert done["hash_equal"] is True
    kinds = {step["step"] for step in done["steps"]}
    assert {"BootSeed", "SeedData", "ProveSeed", "AdoptSeed"} <= kinds
    [waited] = [step["detail"] for step in done["steps"] if step["step"] == "AwaitQuorum"]
    assert waited == "leader elected (election triggered)"
    assert not kinds & {"AddMember", "Join", "Promote", "RemoveMember"}
    assert_whole(lab, tool, acknowledged)
    assert (original_containers(lab), ids_of(tool)) == (before, ids)
    assert tree_hash(lab, chief, f"/var/lib/etcd.fleetrecover/{done['run']}/original/member") == tree
    lab.kill_all_at_once(power=True)
    lab.power_on(*(host.name for host in lab.hosts))
    lab.wait_healthy()
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert {host.name: picture(lab, host.name) for host in lab.hosts} == was


@pytest.mark.slow
def test_a_quorum_serves_before_the_others_have_their_data(fleet: Fleet) -> None:
    """`--writable-first`: who follows is the member that it was, by its own definition, and lacks nothing."""
    lab, tool = fleet(3, "3.5.16")
    before, ids = original_containers(lab), ids_of(tool)
    acknowledged, _, _ = lose_most(lab)
    saved = lab.directory / "plan.json"
    planned = tool.run("plan", "--json", "--writable-first", "--method", "reseed", "-o", str(saved)).document
    assert planned["writable_first"] is True
    assert [part["name"] for part in planned["stages"]][-3:] == ["quorum", "follow", "finish"]
    done = tool.recover(lab.name, "--plan", str(saved)).document
    assert (done["outcome"], done["method"], done["hash_equal"]) == ("recovered", "reseed", True)
    steps = [step["step"] for step in done["steps"]]
    assert steps[steps.index("AwaitQuorum") + 1 : -6] == ["SeedData", "AdoptSeed", "StartOriginal"]
    assert sorted(steps[-6:]) == ["FinishRun"] * 3 + ["StartNeighbours"] * 3
    assert done["seconds_to_writable"] < done["seconds_to_whole"]
    assert_whole(lab, tool, acknowledged)
    assert (original_containers(lab), ids_of(tool)) == (before, ids)


@pytest.mark.slow
def test_dead_members_are_removed_in_the_wal_and_rejected_when_they_return(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.16")
    acknowledged, leader, (wiped, gone) = lose_most(lab)
    lab.power_off(gone)
    done = tool.recover(lab.name, "--method", "reseed", "--dead", gone).document
    assert done["left_out"] == {gone: "declared dead"}
    assert len(done["members"]) == 2
    for name in (leader, wiped):
        assert lab.client().verify(acknowledged, name).missing == ()
    lab.power_on(gone)
    back = tool.recover(lab.name).document
    assert back["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_member_that_was_still_a_learner_is_promoted(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.5.30")
    acknowledged, joining = lab.client().fill("/before/", 50), lab.state.hosts[2]
    command, old = tool.run("run-config", "etcd3").out.strip(), ids_of(tool)["etcd3"]
    lab.shell("etcd3", f"docker rm --force etcd && rm -r {MEMBER}")
    for change in (f"remove {old}", f"add {joining.member} --learner --peer-urls=https://{joining.address}:2380"):
        lab.shell(
            "etcd1", f"for n in $(seq 60); do docker exec etcd etcdctl member {change} && exit; sleep 1; done; false"
        )
    lab.shell("etcd3", command.replace("state=new", "state=existing"))
    wait_until(partial(tells_members, lab, "etcd3"), "the learner to start")
    ids = ids_of(tool)
    lab.kill_all_at_once(power=False)
    lab.shell("etcd2", "docker stop etcd")
    lab.wipe("etcd2")
    done = tool.recover(lab.name, "--method", "reseed")
    assert (done.code, done.document["method"]) == (0, "reseed"), done.err
    assert "Promote" in {step["step"] for step in done.document["steps"]}
    assert ids_of(tool) == ids
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_a_sole_remaining_member_starts_on_the_booted_copy(fleet: Fleet) -> None:
    """It has taken a snapshot by which it is alone, and everything that was acknowledged; the others come in again later."""
    lab, tool = fleet(3, "3.4.23")
    acknowledged, leader, others = lose_most(lab)
    lab.power_off(*others)
    done = tool.recover(
        lab.name, "--method", "reseed", *(word for name in others for word in ("--dead", name))
    ).document
    assert (done["method"], len(done["members"])) == ("reseed", 1)
    assert "work" not in lab.shell(leader, "ls /var/lib/etcd.fleetrecover/*/")
    assert lab.shell(leader, f"ls {MEMBER}/snap").count(".snap") >= 1
    assert lab.client().verify(acknowledged, leader).missing == ()
    lab.power_on(*others)
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert_whole(lab, tool, acknowledged)


@pytest.mark.slow
def test_hosts_whose_containers_were_removed_are_reseeded(fleet: Fleet) -> None:
    """The runbook's `docker rm -f etcd` on one host, a replaced machine for the other. A reset would leave stale learners."""
    lab, tool = fleet(3, "3.5.16")
    ids = ids_of(tool)
    acknowledged, _, (removed, replaced) = lose_most(lab)
    lab.remove_etcd(removed)
    lab.shell(replaced, "docker rm -f etcd; docker rmi -f $(docker images -q) || true; rm -rf /var/lib/etcd")
    was = {host.name: picture(lab, host.name) for host in lab.hosts}
    recovered = tool.recover(lab.name)
    done = recovered.document
    assert (recovered.code, done["outcome"], done["method"]) == (0, "recovered", "reseed")
    assert {step["node"] for step in done["steps"] if step["step"] == "StartNew"} == {removed, replaced}
    assert_whole(lab, tool, acknowledged)
    assert ids_of(tool) == ids
    undone = tool.run("undo", done["run"], "--keep-revision", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert {host.name: picture(lab, host.name) for host in lab.hosts} == was


@pytest.mark.slow
@pytest.mark.parametrize(("version", "undo"), [("3.5.16", False), ("3.4.23", True)])
def test_a_reseed_is_finished_or_undone_whatever_fails(version: str, undo: bool) -> None:
    some_cells(version, undo=undo, job="reseed")


@pytest.mark.slow
def test_a_reseed_works_with_compressed_transfers(
    fleet: Fleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As over a narrow line; whether this one is narrow is a matter of the clock, and is not asked."""
    lab, tool = fleet(3, "3.5.16")
    acknowledged, _, _ = lose_most(lab)
    monkeypatch.setattr(seed_source, "LITTLE", 0)
    monkeypatch.setattr(reseed, "WORTH_TRYING", 0)
    monkeypatch.setattr(seed_source, "SAVING", float("inf"))
    assert reseeded(lab, tmp_path, monkeypatch).outcome == "recovered"
    assert any("gzip -d" in journal.read_text() for journal in (tmp_path / "runs").rglob("*.jsonl"))
    assert_whole(lab, tool, acknowledged)
