"""Quorum stands, or can stand again by starting what is there: no reset, on real hosts."""

from typing import Any

import pytest

from fleetrecover.lab import Lab
from tests.e2e.builders import STOPPED, assert_whole, written
from tests.e2e.conftest import Fleet
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool, original_containers, query_leader

pytestmark = pytest.mark.lab

VERSIONS = ("3.3.25", "3.7.1")
"""The oldest and the newest. A replacement also runs on 3.4, the first version with learners."""
REPLACED = ("3.3.25", "3.4.23", "3.7.1")


def repaired(lab: Lab, tool: Tool, *more: str, starts: bool = False) -> dict[str, Any]:
    """Run `recover`; it must be good, must not have reset anything, and only `starts` where it should."""
    done = tool.recover(lab.name, *more).document
    assert done["outcome"] == "recovered"
    steps = {step["step"] for step in done["steps"]}
    assert not {"CopyData", "RaiseCommit", "Quarantine", "Adopt"} & steps
    assert ("AwaitQuorum" in steps) is starts
    return done


@pytest.mark.slow
@pytest.mark.parametrize("version", REPLACED)
def test_a_wiped_member_is_replaced(at_work, version: str) -> None:
    lab, tool, work = at_work(version)
    before = original_containers(lab)
    lab.shell("etcd2", "docker stop etcd")
    lab.wipe("etcd2")
    assert tool.run("diagnose", "--json").document["verdict"] == "degraded"
    repaired(lab, tool)
    work.assert_healthy(tool)
    assert original_containers(lab) == before


@pytest.mark.slow
@pytest.mark.parametrize("serves", [True, False], ids=["serving", "stopped"])
def test_a_member_with_other_content_is_replaced_without_an_alarm(at_work, serves: bool) -> None:
    lab, tool, work = at_work("3.5.16")
    odd = query_leader(lab)
    lab.shell(odd, "docker stop etcd")
    database = lab.host(odd).path("/var/lib/etcd/member/snap/db")
    database.write_bytes(database.read_bytes().replace(b"00000007=x", b"00000007=y"))
    if serves:
        lab.shell(odd, "docker start etcd")
        lab.wait_healthy()
        seen = tool.run("diagnose", "--json")
        assert (seen.code, seen.document["remedy"]) == (10, "repair"), seen.out
        assert tool.run("verify", "--json").document["hash_equal"] is False
    done = repaired(lab, tool)
    assert {step["node"] for step in done["steps"] if step["step"] == "Fence"} == {odd}
    assert f"Restart the clients of {odd}" in done["next"]
    work.assert_healthy(tool)


@pytest.mark.slow
def test_a_healthy_cluster_at_work_gets_the_same_answers_twenty_times(at_work) -> None:
    lab, tool, work = at_work()
    written(lab)
    saved(tool, "nightly")
    lab.client().delete("/before/")
    work.wait_for_writes(50)

    def answers() -> tuple:
        ran = [tool.run(command, "--json") for command in ("diagnose", "verify", "history")]
        assert [each.code for each in ran] == [0, 0, 0], ran
        diagnosis, verification, history = (each.document for each in ran)
        findings = [(each["code"], each["node"]) for each in diagnosis["findings"]]
        return findings, [(each["name"], each["status"]) for each in verification["checks"]], history["deletions"]

    first = answers()
    assert len(first[-1]) == 1
    for _ in range(19):
        assert answers() == first


def test_a_stopped_member_is_started(fleet: Fleet) -> None:
    lab, tool = fleet(3)
    keys = written(lab)
    lab.shell("etcd3", "docker stop etcd")
    assert tool.run("diagnose", "--json").code == 10
    repaired(lab, tool)
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_a_dead_member_is_removed(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.7.1")
    keys = written(lab)
    lab.power_off("etcd3")
    done = repaired(lab, tool, "--dead", "etcd3")
    assert sorted(done["members"]) == ["etcd1", "etcd2"]
    assert_whole(lab, tool, keys, ("etcd1", "etcd2"))
    # and it comes back: the same command without --dead brings it in as a new member
    lab.power_on("etcd3")
    done = repaired(lab, tool)
    assert len(done["members"]) == 3
    assert_whole(lab, tool, keys)


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
def test_a_member_without_container_gets_one(fleet: Fleet, version: str) -> None:
    lab, tool = fleet(3, version)
    keys = written(lab)
    lab.remove_etcd("etcd2")
    repaired(lab, tool)
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_two_of_three_stopped_are_started(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.3.25")
    keys = written(lab)
    before = original_containers(lab)
    for host in ("etcd1", "etcd2"):
        lab.shell(host, "docker stop etcd")
    seen = tool.run("diagnose", "--json")
    assert (seen.code, seen.document["remedy"]) == (11, "start"), seen.document
    repaired(lab, tool, starts=True)
    assert_whole(lab, tool, keys)
    assert original_containers(lab) == before


@pytest.mark.slow
def test_all_three_killed_and_stopped_are_started(fleet: Fleet) -> None:
    """Killed under load, so the commit on disk lags: a start, unlike a reset, needs no help to keep the tail."""
    lab, tool = fleet(3, "3.3.25")
    writer = lab.client().writer(prefix="/load/", threads=4)
    writer.start()
    writer.wait_for(300)
    for host in lab.hosts:
        lab.shell(host.name, "docker update --restart=no etcd")
    lab.kill_etcd("etcd1", "etcd2", "etcd3")
    keys = writer.stop()
    for host in lab.hosts:
        lab.shell(host.name, STOPPED)
    repaired(lab, tool, starts=True)
    assert_whole(lab, tool, keys)


@pytest.mark.slow
def test_one_wiped_and_one_stopped_start_first_then_replace(fleet: Fleet) -> None:
    lab, tool = fleet(3, "3.4.23")
    keys = written(lab)
    for host in ("etcd1", "etcd2", "etcd3"):
        lab.shell(host, "docker stop etcd")
    lab.wipe("etcd2")
    repaired(lab, tool, starts=True)
    assert_whole(lab, tool, keys)
