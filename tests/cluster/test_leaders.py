"""Conclusions from the leader that each member reports."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.leaders import is_reported_leader_stopped
from fleetrecover.cluster.members import members_of_configuration
from fleetrecover.diagnosis.rules.members import leader_without_reads_finding, second_quorum_finding
from tests.fakes.logs import configuration, log
from tests.fakes.surveys import container, members, node, status, survey


@pytest.mark.parametrize(("engine", "gone"), [("20.10", True), (None, False)])
def test_a_leader_does_not_count_as_stopped_if_its_container_runtime_is_down(engine: str | None, gone: bool) -> None:
    leader = node(2, log(2, [(2, 20)]), containers=(), cli_version=engine)
    assert is_reported_leader_stopped(survey(node(1, status=status(1, healthy=True, leader=2)), leader)) is gone


@pytest.mark.parametrize("state", ["exited", "restarting", "running"])
@pytest.mark.parametrize(("leader", "stopped"), [(2, True), (1, False)])
def test_a_leader_that_lost_its_disk_has_stopped_whatever_its_container_does(state, leader, stopped) -> None:
    follower = node(1, status=status(1, healthy=True, leader=leader), members=members(1, 2, 3))
    wiped = node(2, containers=(container(state),))
    assert is_reported_leader_stopped(survey(follower, wiped)) is stopped


@pytest.mark.parametrize(("voters", "beside"), [((1,), True), ((1, 2, 3), False), ((), False)])
def test_only_a_known_non_member_with_another_leader_indicates_a_second_quorum(
    voters: tuple[int, ...], beside: bool
) -> None:
    """A member may not have heard of the last election yet."""
    seen = survey(node(1, status=status(1, healthy=True, leader=1)), node(2, status=status(2, leader=3)))
    assert (second_quorum_finding(seen, members_of_configuration(seen, configuration(voters))) is not None) is beside


def test_the_finding_quotes_the_first_error_of_a_linearizable_read() -> None:
    denied = replace(status(2, leader=1), problem="permission denied")
    found = leader_without_reads_finding(survey(node(1, status=status(1, leader=1)), node(2, status=denied)), ())
    assert found is not None and found.message.endswith("no linearizable read succeeded: permission denied")
