"""Members that a recovery has removed come back, and then its survivor is lost."""

from dataclasses import replace

import pytest

from fleetrecover.lab.system import wait_until

pytestmark = [pytest.mark.lab, pytest.mark.slow]

REMOVED = ("etcd2", "etcd3")


@pytest.mark.parametrize("witness", ["log", "journal"])
def test_removed_members_are_only_the_best_available_and_their_revision_is_raised(fleet, witness, tmp_path):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 50)
    for name in REMOVED:
        lab.shell(name, "docker update --restart=no etcd")
    lab.flush()
    lab.power_off(*REMOVED)
    first = tool.recover(lab.name, "--dead", ",".join(REMOVED)).document
    lab.client().fill("/after/", 50, host="etcd1")
    lab.power_on(*REMOVED)
    if witness == "log":
        tool = replace(tool, state=tmp_path / "another-workstation")
        for name in REMOVED:
            lab.shell(name, "docker start etcd")
            wait_until(
                lambda name=name: "permanently removed" in lab.shell(name, "docker logs etcd 2>&1"), "the removal"
            )
            lab.shell(name, "docker stop etcd")
    lab.power_off("etcd1")

    shown = " ".join(tool.run("diagnose", "--dead", "etcd1").out.split())
    assert ("logged that it was removed" if witness == "log" else f"{first['run']} removed etcd2, etcd3") in shown
    second = tool.recover(lab.name, "--dead", "etcd1").document
    assert second["survivor"]["proof"] == "best-available"
    assert second["revision_after"] > first["revision_after"] + 50
    assert lab.client().verify(written, "etcd2").is_intact

    for name in REMOVED:
        lab.shell(name, "docker stop etcd")
    assert tool.run("diagnose", "--json", "--dead", "etcd1").document["remedy"] == "start"
