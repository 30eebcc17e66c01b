"""The steps that systemd units add to a plan, on minimal surveys."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.facts import Container, NodeFacts
from fleetrecover.planning.units import Units, find_unblocked_units
from fleetrecover.shell.paths import RunPaths
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import node, status, survey
from tests.planning.builders import AUTO_REMOVE_ETCD, FENCED_NAME, RECREATING_SUPERVISOR, RUNNING_ETCD, STOPPED_ETCD

WHERE = (RunPaths.from_data_dir(node(1).data, RUN), "/var/lib/etcd")
ONE, TWO = (node(number, starters=(RECREATING_SUPERVISOR,)) for number in (1, 2))
FENCE = s.Fence("etcd1", *WHERE, ())


def units(*nodes: NodeFacts) -> Units:
    return Units(survey(*nodes), RUN, lambda _: WHERE)


def around(*lane: s.Step, second: NodeFacts = TWO, spared: str = "", alone: str = "") -> list[s.Step]:
    stages = units(ONE, second).add_unit_steps(
        [s.build_stage("x", "X", [lane])],
        spared=frozenset(spared.split()),
        alone=frozenset(alone.split()),
        release=True,
    )
    return [step for part in stages if part is not None for step in part.steps]


@pytest.mark.parametrize(
    ("step", "second", "spared", "held"),
    [
        pytest.param(FENCE, TWO, "", ["etcd1", "etcd2"], id="all"),
        pytest.param(FENCE, TWO, "etcd1 etcd2", ["etcd1"], id="who is spared only if it is touched"),
        pytest.param(FENCE, replace(TWO, cli_version=None), "", ["etcd1"], id="not who is out of reach"),
        pytest.param(s.FinishRun("etcd1", *WHERE), TWO, "", [], id="nobody where nothing is touched"),
    ],
)
def test_units_of_reachable_hosts_are_held_and_released_if_any_etcd_is_touched(
    step: s.Step, second: NodeFacts, spared: str, held: list[str]
) -> None:
    found = around(step, second=second, spared=spared)
    for kind in (s.HoldUnit, s.ReleaseUnit):
        assert [each.node for each in found if isinstance(each, kind)] == held


def test_a_unit_that_could_not_be_held_is_not_released() -> None:
    shut = node(1, starters=(replace(RECREATING_SUPERVISOR, settings=False),))
    assert units(shut).plan_unblock(shut, waits=True, held={"etcd1"}) == []


@pytest.mark.parametrize(("active", "alone"), [(True, "etcd2"), (False, "")], ids=["left out", "it did not run"])
def test_a_release_does_not_wait_for_an_etcd_that_is_left_out_or_was_stopped(active: bool, alone: str) -> None:
    found = around(FENCE, second=node(2, starters=(replace(RECREATING_SUPERVISOR, active=active),)), alone=alone)
    assert {step.node: step.waits for step in found if isinstance(step, s.ReleaseUnit)} == {
        "etcd1": True,
        "etcd2": False,
    }


@pytest.mark.parametrize(
    ("serves", "active", "expected"),
    [
        (True, True, ["HoldUnit etcd1", "StopUnit etcd2 blocks", "Fence etcd2"]),
        (False, True, ["HoldUnit etcd1", "HoldUnit etcd2", "StopUnit etcd2", "Fence etcd2"]),
        (True, False, ["HoldUnit etcd1", "HoldUnit etcd2", "Fence etcd2"]),
    ],
    ids=["serving", "without a leader", "serving beside an inactive unit"],
)
def test_a_serving_members_unit_is_blocked_only_where_the_member_is_stopped(serves, active, expected) -> None:
    second = node(2, starters=(replace(RECREATING_SUPERVISOR, active=active),), status=status(2, healthy=serves))
    stage = s.build_stage("fence", "Fence", [[replace(FENCE, node="etcd2")]])
    hold, fence, release = units(ONE, second).add_unit_steps(
        [stage], spared=frozenset(), alone=frozenset(), release=True
    )
    steps = [*hold.steps, *fence.steps]
    assert [f"{type(step).__name__} {step.node}" + " blocks" * getattr(step, "blocks", 0) for step in steps] == expected
    assert ("etcd2" in {step.node for step in hold.steps}) is not serves
    assert find_unblocked_units(survey(ONE, second), second, steps) == frozenset()
    assert [step.node for step in release.steps] == ["etcd1", "etcd2"]


@pytest.mark.parametrize(
    ("removed", "at", "expected"),
    [
        (2, 0, ["HoldUnit", "RemoveMember", "StopUnit", "Fence"]),
        (2, 1, ["StopUnit blocks", "Fence", "RemoveMember"]),
        (3, 0, ["RemoveMember", "StopUnit blocks", "Fence"]),
    ],
    ids=["removed first", "stopped first", "another member is removed"],
)
def test_a_serving_members_unit_is_blocked_before_its_removal_ends_etcd(removed, at, expected) -> None:
    second = replace(TWO, status=status(2, healthy=True))
    lane = [replace(FENCE, node="etcd2")]
    lane.insert(at, s.RemoveMember("etcd1", *WHERE, leader="etcd1", member_id=removed, member_name="x", why="differs"))
    steps = around(*lane, second=second, spared="etcd1 etcd2")
    assert [type(step).__name__ + " blocks" * getattr(step, "blocks", 0) for step in steps] == [
        *expected,
        "ReleaseUnit",
    ]


def test_a_unit_is_stopped_once_in_a_lane() -> None:
    found = around(FENCE, FENCE, spared="etcd2")
    assert [type(step) for step in found] == [s.HoldUnit, s.StopUnit, s.Fence, s.Fence, s.ReleaseUnit]


@pytest.mark.parametrize(
    ("there", "active", "stops"),
    [
        pytest.param((RUNNING_ETCD,), True, [[(FENCED_NAME, False)]], id="one that stays"),
        pytest.param((RUNNING_ETCD,), False, [], id="one that stays, without its unit"),
        pytest.param((AUTO_REMOVE_ETCD,), True, [[("etcd", False)]], id="it runs"),
        pytest.param((replace(AUTO_REMOVE_ETCD, state="paused"),), True, [[("etcd", True)]], id="it is paused"),
        pytest.param((replace(AUTO_REMOVE_ETCD, state="created"),), False, [], id="it was never started"),
        pytest.param(
            (replace(STOPPED_ETCD, id="twin", name=FENCED_NAME), AUTO_REMOVE_ETCD),
            False,
            [[(FENCED_NAME, False), ("etcd", False)]],
            id="without its unit",
        ),
    ],
)
def test_an_auto_remove_container_keeps_its_name_and_is_stopped_even_if_its_unit_is_inactive(
    there: tuple[Container, ...], active: bool, stops: list[list[tuple[str, bool]]]
) -> None:
    one = node(1, containers=there, starters=(replace(RECREATING_SUPERVISOR, active=active),))
    found = units(one).plan_stop(one, units(one).fence_targets_on(one))
    assert [[(target.keep_as, target.paused) for target in step.targets] for step in found] == stops


@pytest.mark.parametrize("by", ["", RUN, NEXT])
def test_only_steps_on_its_own_host_hold_a_unit(by: str) -> None:
    one = node(1, starters=(replace(RECREATING_SUPERVISOR, held_by=by),))
    for name, free in (("etcd1", set[str]()), ("etcd2", {RECREATING_SUPERVISOR.name})):
        assert (
            find_unblocked_units(survey(one, TWO), one, [s.HoldUnit(name, *WHERE, RECREATING_SUPERVISOR.name)]) == free
        )
