"""Members whose disks were emptied, and that begin the cluster anew before the one with the data is there again."""

import time

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import run_first
from tests.e2e.conftest import Fleet
from tests.e2e.tool import Tool, tree_hash

pytestmark = pytest.mark.lab


def begun_anew(lab: Lab, tool: Tool, *, starts: bool) -> dict[str, str]:
    """etcd1 was replaced once; then all lose power, two come back with empty disks and elect, etcd1 comes later.

    Its etcd only if it `starts`: the empty ones know its address, and may vote for it, since its log is the longer one.
    """
    lab.shell("etcd1", "docker stop etcd")
    lab.wipe("etcd1")
    tool.recover(lab.name)
    written = lab.client().fill("/before/", 60)
    if not starts:
        lab.shell("etcd1", "docker update --restart no etcd")
    lab.power_off("etcd1", "etcd2", "etcd3")
    lab.wipe("etcd2")
    lab.wipe("etcd3")
    lab.power_on("etcd2", "etcd3")
    lab.wait_healthy(["etcd2", "etcd3"])
    lab.power_on("etcd1")
    if not starts:
        lab.shell("etcd1", "docker update --restart always etcd")
    return written


def has_logged(lab: Lab, text: str) -> bool:
    """Return whether the log of a wiped member has the text."""
    return any(text in lab.shell(name, "docker logs etcd 2>&1") for name in ("etcd2", "etcd3"))


def refused_and_obeyed(lab: Lab, tool: Tool, keys: dict[str, str]) -> None:
    """`recover` touches nothing; after what its hint says it goes on from etcd1, and every key is on every member."""
    kept = tree_hash(lab, "etcd1", "/var/lib/etcd")
    refused = tool.run("recover", "--yes", lab.name, "--json")
    assert refused.code == 12, refused.err
    assert tree_hash(lab, "etcd1", "/var/lib/etcd") == kept
    ran = run_first(tool, refused.document["hint"], "--yes", lab.name, "--json")
    assert ran.code == 0, ran.err
    done = ran.document
    assert (done["outcome"], done["survivor"]["name"]) == ("recovered", "etcd1")
    assert done["revision_after"] >= done["revision_before"]
    deadline = time.monotonic() + 30
    client = lab.client()
    while not all(client.verify(keys, host.name).is_intact for host in lab.hosts):
        assert time.monotonic() < deadline
        time.sleep(1)
    assert tool.run("verify").code == 0


@pytest.mark.slow
def test_an_empty_quorum_is_not_repaired_over_the_only_data(fleet: Fleet) -> None:
    """It is said which side is empty and which is ahead; nothing is done; what the hint says brings every key back."""
    lab, tool = fleet(3, "3.4.23")
    keys = begun_anew(lab, tool, starts=False)
    seen = tool.run("diagnose", "--json")
    assert (seen.code, seen.document["verdict"]) == (12, "undetermined"), seen.out
    assert "revision 1, empty" in seen.document["why"]
    assert "ahead: etcd1" in seen.document["why"]
    assert tool.run("verify").code == 12
    refused_and_obeyed(lab, tool, keys)


@pytest.mark.slow
def test_wiped_members_that_voted_for_the_one_with_data_are_reported_as_diverged(fleet: Fleet) -> None:
    """Its entries then follow theirs in their logs, which no etcd can start with: told as another history, with data."""
    lab, tool = fleet(3, "3.4.23")
    keys = begun_anew(lab, tool, starts=True)
    wait_until(lambda: has_logged(lab, "failed to find member") or has_logged(lab, "panic"), "a call from etcd1")
    # While etcd1 runs, it deposes the others' leader. They then elect a new one, unless its entries make them panic.
    lab.shell("etcd1", "docker stop etcd")
    wait_until(lambda: has_logged(lab, "panic") or lab.client().healthy("etcd2"), "the end of their election")
    seen = tool.run("diagnose", "--json")
    assert (seen.code, seen.document["verdict"]) == (12, "undetermined"), seen.out
    assert "ahead: etcd1" in seen.document["why"]
    refused_and_obeyed(lab, tool, keys)
