"""The last look at the dead hosts may begin before the first start, but it must be recent."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply import driver as module
from fleetrecover.apply.unreachable_hosts import DeadMemberResponds, require_hosts_still_dead
from fleetrecover.errors import Unreachable
from fleetrecover.facts import Sighting
from tests.apply.builders import URL, Bench
from tests.fakes.cluster import Cluster, Engine, Listed
from tests.fakes.surveys import node, survey
from tests.fakes.transport import FakeTransport


@pytest.mark.parametrize(
    ("age", "looks"),
    [(None, [True]), (limits.JUST_SEEN, [True]), (limits.JUST_SEEN + 1, [False, True])],
    ids=["not begun", "recent", "old"],
)
def test_a_host_that_responds_to_the_last_look_stops_the_start(tmp_path, monkeypatch, age, looks):
    looks = list(looks)

    def look(*_):
        if looks.pop(0):
            raise DeadMemberResponds("etcd2")

    def at_once(work):
        try:
            work()
        except DeadMemberResponds as error:
            return Mock(side_effect=error)
        return Mock()

    monkeypatch.setattr(module, "require_hosts_still_dead", look)
    monkeypatch.setattr(module, "start_in_background", at_once)
    driver = Bench(tmp_path, Cluster([Listed(1, "n1", URL[1])], {"etcd1": Engine()}, {"etcd1": 1})).driver
    driver.dead, driver.clock = ("etcd2",), lambda: 0.0
    if age is not None:
        driver.start_dead_host_probe()
        driver.clock = lambda: age
    with pytest.raises(DeadMemberResponds):
        driver.call_step_handler(Mock(spec=s.StartOriginal))
    assert not looks


SILENT, OPEN = "0 silent\n1 silent\n2 silent\n", "0 open\n1 open\n2 open\n"
GONE = Unreachable("etcd2", "no answer")


@pytest.mark.parametrize(
    ("listed", "from_here", "from_node", "responds"),
    [
        (True, GONE, SILENT, None),
        (True, {"*": ""}, SILENT, "etcd2"),
        (True, GONE, OPEN, "etcd2"),
        (False, GONE, SILENT, None),
        (False, GONE, OPEN, "10.0.0.2"),
    ],
    ids=["dead", "greets us", "answers a node", "dead outsider", "outsider answers a node"],
)
def test_a_dead_member_must_still_be_silent_for_the_workstation_and_the_nodes(listed, from_here, from_node, responds):
    nodes = [node(1), node(2, reachable=False, cli_version=None)] if listed else [node(1)]
    sighting = Sighting(
        address="10.0.0.2", host="etcd2" * listed, ssh_port=22, ssh="silent", client="silent", peer="silent"
    )
    seen = replace(survey(*nodes), sightings=(sighting,))
    transport = FakeTransport({"etcd1": {"peer-ports": from_node}, "etcd2": from_here})
    try:
        require_hosts_still_dead(seen, transport, ["etcd2"] if listed else ["2"])
    except DeadMemberResponds as error:
        assert error.host == responds
    else:
        assert responds is None
