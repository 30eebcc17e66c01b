"""etcd 3.6 and 3.7 on real hosts, and what 3.5 leaves behind for the day on which it becomes 3.6."""

import json
import time
from contextlib import closing
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.local import inspect_path
from fleetrecover.etcd.log import Log
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.lab import Lab
from fleetrecover.remote import open_transport
from tests.e2e.builders import lead
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, write_and_kill
from tests.e2e.tool import Tool, inventory, restart_policy, tree_hash
from tests.fakes.local import Quiet
from tests.harness.fault_matrix import picture

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def test_three_lost_disks_of_five_are_recovered_and_undone(fleet: Fleet) -> None:
    """`undo` puts every byte back where it was."""
    lab, tool = fleet(5, "3.6.14")
    restart_policy(lab, "no")
    acknowledged, leader, others = write_and_kill(lab)
    for name in others[:3]:
        lab.wipe(name)
    was = {host.name: tree_hash(lab, host.name, "/var/lib/etcd") for host in lab.hosts}
    assert tool.recover(lab.name).document["survivor"]["name"] in {leader, *others[3:]}, "whose log ends last"
    assert_whole(lab, tool, acknowledged)
    lab.kill_all_at_once(power=True)
    lab.power_on(*(host.name for host in lab.hosts))
    for host in lab.hosts:
        lab.shell(host.name, "docker start etcd")
    lab.wait_healthy()
    assert_whole(lab, tool, acknowledged)
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert {host.name: tree_hash(lab, host.name, "/var/lib/etcd") for host in lab.hosts} == was


@pytest.mark.parametrize(("old", "new"), [("3.5.30", "3.6.14"), ("3.6.14", "3.7.1")])
def test_a_half_upgraded_cluster_refuses_incompatible_joins_and_can_be_reseeded(
    fleet: Fleet, old: str, new: str
) -> None:
    """One of three is upgraded, and only its disk is left: whose etcd could not join it is named, nothing is touched.

    A reseed needs no join: each starts on the survivor's data with the etcd that it had.
    """
    lab, tool = fleet(3, old)
    lab.upgrade_etcd("etcd1", new)
    lab.wait_healthy()
    lead(lab, "etcd1")
    restart_policy(lab, "no")
    acknowledged, leader, others = write_and_kill(lab, 100)
    assert leader == "etcd1"
    for name in others:
        lab.wipe(name)
    was = {host.name: picture(lab, host.name) for host in lab.hosts}
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "etcd2, etcd3: its etcd is" in refused.err
    assert "older etcd cannot join" in refused.err
    assert {host.name: picture(lab, host.name) for host in lab.hosts} == was
    reseeded = tool.recover(lab.name, "--method", "reseed").document
    assert (reseeded["outcome"], reseeded["survivor"]["name"]) == ("recovered", "etcd1")
    assert_whole(lab, tool, acknowledged)
    said = {node["name"]: node["etcd"]["version"] for node in tool.run("diagnose", "--json").document["nodes"]}
    assert said == {"etcd1": new, "etcd2": old, "etcd3": old}
    assert tool.run("undo", reseeded["run"], "--keep-revision", "--yes", lab.name).code == 0
    assert {host.name: picture(lab, host.name) for host in lab.hosts} == was
    for name in others:  # what it says is to be done
        lab.upgrade_etcd(name, new, start=False)  # two that start blank would be an empty cluster
    done = tool.recover(lab.name).document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", "etcd1")
    assert_whole(lab, tool, acknowledged)


def promote_two(lab: Lab, monkeypatch: pytest.MonkeyPatch, tool: Tool) -> None:
    """Lose two disks, and recover as a plan of an earlier release does: with both members added as learners."""
    lose_two(lab)
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tool.state))
    hosts = load_fleet(lab.inventory)
    with closing(open_transport(hosts)) as transport:
        means = RecoverEnvironment(hosts, transport, Quiet(), lambda *_: None)
        report = recover(means, RecoverOptions(method="reset", always_learners=True))
    assert (report.outcome, report.exit_code) == ("recovered", 10)
    assert "3.5.26" in report.next


def test_joins_on_3_5_16_leave_the_way_to_3_6_open(fleet: Fleet) -> None:
    """Beside a quorum a member joins as a voter. Only the one that joins a sole voter stays a learner in the database."""
    lab, tool = fleet(3, "3.5.16")
    acknowledged = lab.client().fill("/before/", 50)

    def stale() -> list[str]:
        findings = tool.run("diagnose", "--json").document["findings"]
        return [each["severity"] for each in findings if each["code"] == "stale-learner"]

    lab.shell("etcd3", "docker kill etcd; rm -rf /var/lib/etcd/member")
    assert (tool.recover(lab.name).code, stale()) == (0, [])
    lose_two(lab)
    assert (tool.recover(lab.name, "--method", "reset").code, stale()) == (0, ["info"])
    assert lab.client().verify(acknowledged, "etcd3").is_intact


def test_stale_learners_are_reported_by_all_commands(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    lab, tool = fleet(3, "3.5.16")
    lab.client().fill("/before/", 50)
    promote_two(lab, monkeypatch, tool)
    lab.client().fill("/after/", 5)
    judged = tool.run("diagnose", "--json")
    assert judged.code == 10
    [found] = [each for each in judged.document["findings"] if each["code"] == "stale-learner"]
    assert "etcd-node2" in found["message"]
    assert "etcd-node3" in found["message"]
    assert tool.run("verify", "--json").code == 10


def test_stale_learners_block_etcd_3_6_until_the_advice_is_followed(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Promotions on 3.5.16 stop 3.6.14. Each brought to a later 3.5, each started once more: `verify` is silent, 3.6 starts."""
    lab, tool = fleet(3, "3.5.16")
    acknowledged = lab.client().fill("/before/", 50)
    names = [host.name for host in lab.hosts]
    promote_two(lab, monkeypatch, tool)
    lab.upgrade_etcd("etcd1", "3.6.14")
    said = "for n in $(seq 60); do docker logs etcd 2>&1 | grep -m 1 'too many learner members' && break; sleep 1; done"
    assert "too many learner members" in lab.shell("etcd1", said)
    for version in ("3.5.16", "3.5.30", "3.5.30"):
        for name in names[: 1 if version == "3.5.16" else None]:
            lab.upgrade_etcd(name, version)
            lab.wait_healthy()
    silent = tool.run("verify", "--json")
    assert silent.code == 0, silent.err
    for name in names:
        lab.upgrade_etcd(name, "3.6.14")
        lab.wait_healthy()
    for name in names:
        assert lab.client().verify(acknowledged, name).missing == ()
    checked = tool.run("diagnose", "--json")
    assert checked.code == 0, checked.err  # what 3.5 published is in the logs still, and goes by itself
    assert [each["code"] for each in checked.document["findings"] if each["code"].startswith("v2")] == ["v2-entries"]


def test_a_ghost_member_from_a_manual_reset_crashes_3_6_and_the_advice_fixes_it(fleet: Fleet, tmp_path) -> None:
    """`--force-new-cluster` by hand on 3.5.16 leaves who it removed in the database; 3.6.14 dies of his removal."""
    lab, tool = fleet(3, "3.5.16")
    name = beyond_its_commit(lab)
    by_hand = tool.run("run-config", name).out.strip()
    lab.shell(name, f"docker rename etcd etcd-old && {by_hand} --force-new-cluster")
    insist(lab, name, "put", "/after", "x")
    [ghost] = [each for each in findings(tool) if each["code"] == "ghost-member"]
    assert ghost["advice"] is None, "no upgrade is advised while two hosts are down"
    alone = SimpleNamespace(name=lab.name, directory=lab.directory, hosts=[lab.host(name)])
    tool = Tool(inventory(alone, tmp_path, {}), tool.state)
    [ghost] = [each for each in findings(tool) if each["code"] == "ghost-member"]
    assert "3.5.26" in ghost["advice"]
    lab.shell(name, "docker stop --time=30 etcd && cp -a /var/lib/etcd /var/lib/etcd.kept")
    lab.upgrade_etcd(name, "3.6.14")
    listed = json.loads(insist(lab, name, "member", "list", "-w", "json"))["members"]
    assert len(listed) > 1
    own = json.loads(insist(lab, name, "endpoint", "status", "-w", "json"))[0]["Status"]["header"]["member_id"]
    gone = next(each["ID"] for each in listed if each["ID"] != own)
    assert lab.etcdctl(name, "member", "remove", f"{gone:x}").returncode != 0
    assert "failed to delete member from store" in lab.shell(
        name, "docker logs etcd 2>&1 | grep -m 1 'failed to delete'"
    )
    lab.shell(
        name, "docker stop --time=1 etcd; rm -rf /var/lib/etcd/member && mv /var/lib/etcd.kept/member /var/lib/etcd/"
    )
    for version in ("3.5.30", "3.5.30", "3.6.14"):
        lab.upgrade_etcd(name, version)
        insist(lab, name, "put", "/after", version)
        assert not [each for each in findings(tool) if each["code"] == "ghost-member"]
    assert len(json.loads(insist(lab, name, "member", "list", "-w", "json"))["members"]) == 1


def findings(tool: Tool) -> list[dict[str, Any]]:
    """What `diagnose` finds."""
    found: list[dict[str, Any]] = tool.run("diagnose", "--json").document["findings"]
    return found


def insist(lab: Lab, name: str, *words: str) -> str:
    """Ask until it is answered: what stands at an index that is applied already is skipped, and its put waits in vain."""
    for _ in range(30):
        done = lab.etcdctl(name, *words)
        if done.returncode == 0:
            return done.stdout
        time.sleep(1)
    raise AssertionError(done.stderr)


def beyond_its_commit(lab: Lab) -> str:
    """Kill all when a database has applied more than its log says to be decided; the host of the longest log."""
    restart_policy(lab, "no")
    for _ in range(12):
        writer = lab.client().writer(prefix="/burst/", threads=14)
        writer.start()
        writer.wait_for(14)
        writer.stop()
        time.sleep(0.5)  # etcd commits every 100 ms
        lab.kill_all_at_once(power=False)
        seen = {host.name: inspect_path(lab.host(host.name).path("/var/lib/etcd")) for host in lab.hosts}
        logs = {name: each.log for name, each in seen.items() if isinstance(each.log, Log)}
        best = max(logs, key=lambda name: logs[name].last)
        db = seen[best].db
        if isinstance(db, DbFacts) and db.consistent_index > logs[best].commit:
            return best
        for host in lab.hosts:
            lab.shell(host.name, "docker start etcd")
        lab.wait_healthy()
    raise AssertionError("twelve times the commit was on the disk")


def lose_two(lab: Lab) -> None:
    """The disks of all but the first, and the power of all."""
    lab.kill_all_at_once(power=True)
    lab.power_on(*(host.name for host in lab.hosts))
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop --time=1 etcd")  # restarted empty, it can bootstrap again and be refilled by etcd1
        lab.wipe(name)
