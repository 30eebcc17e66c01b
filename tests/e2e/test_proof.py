"""What a copy has answered in quarantine, held against what serves afterwards: with leases, and after a compaction."""

import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import limits
from fleetrecover.apply import isolation, reseed
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.isolation import build_isolated_health_poll
from fleetrecover.errors import CheckFailed
from fleetrecover.lab import Lab
from fleetrecover.runtime import LOOPBACK
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.steps import ProveSeed
from tests.e2e.builders import reseeded
from tests.e2e.conftest import Fleet

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]


def leave_the_first(lab: Lab) -> None:
    """All stop, so that no lease ends any more, and two disks are lost."""
    for name in ("etcd3", "etcd2", "etcd1"):
        lab.shell(name, "docker kill etcd")
    lab.wipe("etcd2")
    lab.wipe("etcd3")


@pytest.mark.parametrize(("version", "keep"), [("3.3.25", False), ("3.7.1", True)])
@pytest.mark.slow
def test_a_lease_expiring_in_isolation_is_not_counted_as_a_survivors_write(
    fleet: Fleet, version: str, keep: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The copy runs while the data is sent, and every kube-apiserver has a key with a lease of 15 s."""
    lab, _ = fleet(3, version)
    lease = lab.etcdctl("etcd1", "lease", "grant", "15").stdout.split()[1]
    lab.etcdctl("etcd1", "put", "/registry/masterleases/a", "x", f"--lease={lease}")
    lab.etcdctl("etcd1", "lease", "keep-alive", "--once", lease)
    revision = lab.client().put("/last", "x", "etcd1")
    leave_the_first(lab)
    prove = reseed.record_seed_revision_and_hash

    def late(driver: Driver, step: ProveSeed) -> str:
        ctl = Etcdctl(driver.runtime_for(step.node), step.container, LOOPBACK)
        answers = build_isolated_health_poll(driver, step.node, step.container, ctl, "it ended")
        while not answers() or driver.run_probe(step.node, ctl.query_status()).header.revision == revision + step.bump:
            time.sleep(1)
        return prove(driver, step)

    monkeypatch.setitem(RECOVER, ProveSeed, late)
    report = reseeded(lab, tmp_path, monkeypatch, keep=keep)
    bump = report.revision.bump
    assert bool(bump) is not keep
    assert report.revision_before == revision
    assert report.verification is not None
    [check] = [each for each in report.verification.checks if each.name == "revision"]
    # The copy has moved past a bumped revision, which is compacted and can be hashed only while it is the current one.
    proven = (
        f"not behind the survivor's {revision + bump}" if bump else f"the hash at {revision} matches the survivor's"
    )
    assert proven in check.detail


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.3.25", "3.6.14", "3.7.1"])
def test_a_fully_compacted_cluster_is_verified_and_recovered(fleet: Fleet, version: str) -> None:
    """As the cure of NOSPACE leaves it: etcd then refuses a hash at that revision, unless it is called 0."""
    lab, tool = fleet(3, version)
    revision = lab.client().put("/last", "x", "etcd1")
    assert lab.etcdctl("etcd1", "compact", "--physical", str(revision)).returncode == 0
    assert tool.run("verify").code == 0
    leave_the_first(lab)
    assert tool.recover(lab.name).document["hash_equal"] is True


@pytest.mark.slow
@pytest.mark.parametrize("version", ["3.3.25", "3.4.23"])
def test_an_alarm_is_seen_on_every_member(fleet: Fleet, version: str) -> None:
    """From 3.4 on the list is asked for only where the status has an error."""
    lab, tool = fleet(3, version)
    client = lab.client()
    assert [node["alarms"] for node in tool.run("survey", "--json").document["nodes"]] == [[]] * 3
    with closing(client.connect("etcd1")) as first:
        first.request("POST", f"{client.api}/maintenance/alarm", {"action": 1, "memberID": 10, "alarm": 1})
    for host in lab.hosts:
        client.get("/applied", host.name)
    assert [node["alarms"] for node in tool.run("survey", "--json").document["nodes"]] == [["NOSPACE a"]] * 3
    assert tool.run("verify").code != 0


@pytest.mark.slow
def test_members_that_agree_with_each_other_but_not_with_the_proof_fail_the_check(
    fleet: Fleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, _ = fleet(3, "3.4.23")
    lab.client().put("/last", "x", "etcd1")
    leave_the_first(lab)
    proof = isolation.query_revision_and_hash

    def other(*given: Any) -> Any:
        return replace(proof(*given), hash=1)

    monkeypatch.setattr(isolation, "query_revision_and_hash", other)
    monkeypatch.setattr(limits, "VERIFY_ATTEMPTS", 2)
    with pytest.raises(CheckFailed, match="the survivor's was 1"):
        reseeded(lab, tmp_path, monkeypatch)
