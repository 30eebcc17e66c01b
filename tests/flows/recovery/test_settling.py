"""A member that seems ahead of the cluster is surveyed again only until the cluster has shown the same entries."""

import pytest

from fleetrecover.cluster.histories import find_nodes_ahead_of_cluster
from fleetrecover.flows.recovery import observe
from fleetrecover.survey.cache import ReadCache
from tests.fakes.logs import log
from tests.fakes.surveys import members, node, status, survey


def seen_with(cluster, follower):
    listed = members(1, 2, 3)
    live = [node(n, log(n, [(2, cluster)]), status=status(n, healthy=True, leader=1), members=listed) for n in (1, 2)]
    return survey(*live, node(3, log(3, [(2, follower)], commit=follower), status=status(3, leader=1)))


@pytest.mark.parametrize(
    ("positions", "surveys", "pauses", "is_ahead"),
    [
        pytest.param([(20, 24), (30, 34), (40, 44)], 2, 0, False, id="clients write"),
        pytest.param([(20, 24), (22, 24), (24, 24)], 3, 1, False, id="the cluster catches up late"),
        pytest.param([(20, 24), (20, 24), (20, 24)], 3, 1, True, id="it is ahead"),
    ],
)
def test_how_often_a_member_that_seems_ahead_is_surveyed(monkeypatch, positions, surveys, pauses, is_ahead):
    waiting = [seen_with(*each) for each in positions]
    monkeypatch.setattr(observe, "take_survey", lambda *_, **__: waiting.pop(0))
    slept = []
    settled = observe.survey_until_settled(waiting[0].fleet, None, slept.append)
    assert len(positions) - len(waiting) == surveys
    assert len(slept) == pauses
    assert bool(find_nodes_ahead_of_cluster(settled)) == is_ahead


def test_the_survey_of_a_new_inventory_takes_the_place_of_only_the_first(monkeypatch):
    earlier, later = seen_with(20, 20), seen_with(30, 30)
    monkeypatch.setattr(observe, "take_survey", lambda *_, **__: later)
    cache = ReadCache(of_new_inventory=earlier)
    assert observe.survey_until_settled(earlier.fleet, None, cache=cache).nodes == earlier.nodes
    assert observe.survey_until_settled(earlier.fleet, None, cache=cache).nodes == later.nodes
