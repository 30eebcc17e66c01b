"""A member that serves nobody is killed after a short grace, and one that hangs is restarted."""

import pytest

from fleetrecover.lab.drill import query_leader
from tests.e2e.conditions import give_lead, watching
from tests.e2e.witness import Witness

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.parametrize("outage", range(4))
@pytest.mark.parametrize("etcd", ["3.2.21", "3.5.16"])
def test_the_short_stop_loses_no_write_that_the_survivor_had(fleet, etcd, outage):
    """The leader and a follower take turns as the survivor, and so do the methods."""
    lab, tool = fleet(3, etcd)
    client, leader, leader_survives = lab.client(), query_leader(lab), outage % 2 == 0
    survivor = next(host.name for host in lab.hosts if (host.name == leader) is leader_survives)
    lost = [host.name for host in lab.hosts if host.name != survivor]
    with watching(lab, survivor):
        with client.writer(threads=4) as writer:
            writer.wait_for(300)
            lab.power_off(*lost)
            acknowledged = writer.stop()
        had = client.read("/w/", survivor, serializable=True)
        tool.recover(lab.name, "--dead", ",".join(lost), "--method", "reset" if outage % 4 < 2 else "reseed")
    killed = lab.shell(survivor, "docker events --since 10m --until 0s --filter event=kill")
    assert "signal=9" in killed or not lab.version.startswith("3.2"), "etcd 3.2 waits for the watch"
    assert len(had) > 200 and client.verify(had, survivor).is_intact
    assert not leader_survives or client.verify(acknowledged, survivor).is_intact


def test_a_former_leader_under_systemd_is_killed_before_the_units_timeout(fleet):
    lab, tool = fleet(3, "3.2.21", runtime="systemd")
    give_lead(lab, ["etcd1"])
    written = lab.client().fill("/before/", 50, host="etcd1")
    with watching(lab, "etcd1"):
        lab.power_off("etcd2", "etcd3")
        assert tool.recover(lab.name, "--dead", "etcd2,etcd3").code == 10
    journal = lab.shell("etcd1", "journalctl --unit etcd --output cat")
    assert "status=9/KILL" in journal and "timed out. Killing" not in journal
    assert lab.client().verify(written, "etcd1").is_intact


@pytest.mark.parametrize("runtime", ["docker", "systemd"])
def test_a_member_that_hangs_is_restarted_in_the_first_run(fleet, runtime):
    lab, tool = fleet(3, runtime=runtime)
    give_lead(lab, ["etcd1"])
    with Witness(lab) as witness:
        lab.shell("etcd2", "kill -STOP $(pgrep -x etcd)")
        witness.wait_for_writes()
        ran = witness.run(tool, "recover", "--yes", lab.name)
        assert ran.code == 0
        assert "runs but does not answer" in ran.err
        assert list(witness.members()) == witness.hosts
