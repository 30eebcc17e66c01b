"""The last look at the dead hosts may begin before the first start, but it must be recent."""

from unittest.mock import Mock

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply import driver as module
from fleetrecover.apply._dead_hosts import DeadMemberResponds
from tests.apply.test_membership import URL, Bench, Cluster, Engine, Listed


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

    monkeypatch.setattr(module, "require_dead", look)
    monkeypatch.setattr(module, "in_background", at_once)
    driver = Bench(tmp_path, Cluster([Listed(1, "n1", URL[1])], {"etcd1": Engine()}, {"etcd1": 1})).applier
    driver.dead, driver.clock = ("etcd2",), lambda: 0.0
    if age is not None:
        driver.look_at_dead()
        driver.clock = lambda: age
    with pytest.raises(DeadMemberResponds):
        driver.do(Mock(spec=s.StartOriginal))
    assert not looks
