"""The containers and systemd units that an undo stops, restores and starts on a host."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.errors import Refused
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, KeptData, NodeFacts, Supervisor
from fleetrecover.planning.undo.planner import UndoPlan, make_undo_plan
from tests.fakes.logs import log
from tests.fakes.nodes import Unit
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import container, node, survey
from tests.planning.builders import (
    AUTO_REMOVE_ETCD,
    FENCED_NAME,
    RECREATING_SUPERVISOR,
    RUNNING_ETCD,
    STOPPED_ETCD,
    recorded_run,
)

ANEW = container(id="anew")
OTHER = replace(STOPPED_ETCD, id="other", name="other")
ATTACHES = Unit(remakes=False).starter


def held(unit: Supervisor) -> Supervisor:
    return replace(unit, held_by=RUN, was_active=unit.active)


def host(*there: Container, number: int = 1, units: tuple[Supervisor, ...] = (), **more: Any) -> NodeFacts:
    """Return a host on which the run has staged a copy and left the data in place, unless `more` says otherwise."""
    run_dir = recorded_run(**({"work": True} | more))
    return node(number, log(number, [(2, 9)]), containers=there, starters=units, run_dirs=(run_dir,))


def moved(*there: Container, commit: int = 9, **more: Any) -> NodeFacts:
    """Return a host whose data the run backed up, with this commit index."""
    return host(*there, original=True, kept=(KeptData("/k/original", 30, 20, commit),), **more)


def empty(*there: Container, **more: Any) -> NodeFacts:
    """Return a host without data before or after the run, whose etcd must not start."""
    return replace(host(*there, no_data=True, **more), log=None, data=node(1).data)


def undo(*nodes: NodeFacts) -> UndoPlan:
    return make_undo_plan(survey(*nodes), RUN)


def steps[S: s.Step](plan: UndoPlan, kind: type[S]) -> list[S]:
    return [step for part in plan.stages for step in part.steps if isinstance(step, kind)]


def fenced(plan: UndoPlan) -> list[s.FenceTarget]:
    return [target for step in steps(plan, s.Fence) for target in step.targets]


def back(plan: UndoPlan) -> list[tuple[str, str, bool]]:
    """The name, the policy and whether it starts, of each container that is put back."""
    return [(step.name, step.restart_policy, step.start) for step in steps(plan, s.PutContainerBack)]


# --- what is stopped ---


@pytest.mark.parametrize(
    ("own", "targets"),
    [
        pytest.param(RUNNING_ETCD, [(FENCED_NAME, False)], id="it runs"),
        pytest.param(container("paused"), [(FENCED_NAME, True)], id="it is paused"),
        pytest.param(container(name=f"{FENCED_NAME}-"), [(f"{FENCED_NAME}-", False)], id="it has such a name already"),
        pytest.param(STOPPED_ETCD, [], id="nothing would start it"),
        pytest.param(AUTO_REMOVE_ETCD, [], id="its unit ends it"),
    ],
)
def test_a_container_that_could_run_on_the_moved_data_is_fenced(
    own: Container, targets: list[tuple[str, bool]]
) -> None:
    plan = undo(moved(own, units=(RECREATING_SUPERVISOR,) if own.is_removed_on_stop else ()))
    assert [(target.keep_as, target.paused) for target in fenced(plan)] == targets


@pytest.mark.parametrize(
    ("there", "ids"),
    [
        pytest.param(host(replace(STOPPED_ETCD, id="anew")), ["anew"], id="it has the name"),
        pytest.param(moved(STOPPED_ETCD, replace(OTHER, state="running")), ["other"], id="it runs on what is moved"),
        pytest.param(host(STOPPED_ETCD, replace(OTHER, state="running")), [], id="nothing is moved"),
        pytest.param(moved(STOPPED_ETCD, OTHER), [], id="nothing would start it"),
        pytest.param(host(replace(AUTO_REMOVE_ETCD, id="anew")), [], id="that would destroy it"),
        pytest.param(moved(ANEW, units=(RECREATING_SUPERVISOR,)), [], id="it ends with its unit"),
    ],
)
def test_a_container_created_since_the_run_is_fenced_if_it_has_the_name_or_uses_the_data(
    there: NodeFacts, ids: list[str]
) -> None:
    assert [target.id for target in fenced(undo(there))] == ids


def test_containers_created_by_the_run_are_removed_but_not_those_with_only_its_label() -> None:
    joiner = container(id="joiner", name="joiner", labels={RUN_LABEL: RUN, ROLE_LABEL: "joining"})
    plan = undo(moved(STOPPED_ETCD, joiner))
    assert (len(steps(plan, s.RemoveOurs)), fenced(plan)) == (1, [])
    assert steps(undo(moved(STOPPED_ETCD, replace(OTHER, labels={RUN_LABEL: RUN}))), s.RemoveOurs) == []


@pytest.mark.parametrize(
    ("unit", "stopped"),
    [
        pytest.param(ATTACHES, False, id="its unit has"),
        pytest.param(replace(ATTACHES, active=False), True, id="its unit does not run"),
        pytest.param(replace(ATTACHES, commands="docker start -a other"), True, id="the unit is another's"),
    ],
)
def test_a_container_that_did_not_run_before_is_stopped_unless_its_unit_started_it(
    unit: Supervisor, stopped: bool
) -> None:
    assert bool(fenced(undo(host(RUNNING_ETCD, OTHER, units=(unit,), ran=frozenset())))) is stopped


@pytest.mark.parametrize(
    ("kind", "original", "quiet"), [("restore", True, ["etcd1", "etcd2"]), ("restore", False, []), ("reset", True, [])]
)
def test_kubernetes_is_stopped_on_all_hosts_if_a_restore_is_rolled_back_on_any(
    kind: str, original: bool, quiet: list[str]
) -> None:
    plan = undo(host(RUNNING_ETCD, kind=kind, original=original), host(RUNNING_ETCD, number=2, kind=kind))
    assert [step.node for step in steps(plan, s.StopDependents)] == quiet


# --- what is put back ---


def test_a_container_with_another_name_is_not_restored_in_place_of_the_original() -> None:
    assert back(undo(moved(STOPPED_ETCD, replace(OTHER, state="running")))) == [("etcd", "always", True)]


@pytest.mark.parametrize("own", [RUNNING_ETCD, ANEW], ids=["its own", "made anew"])
@pytest.mark.parametrize("ran", [True, False])
def test_only_the_member_with_the_most_data_is_waited_for_and_only_if_it_is_started(own: Container, ran: bool) -> None:
    plan = undo(moved(own), moved(own, number=2, commit=20, ran=frozenset({RUNNING_ETCD.id} if ran else ())))
    assert [(step.node, step.wait) for step in steps(plan, s.PutContainerBack)] == [("etcd2", ran), ("etcd1", False)]


def test_a_host_waits_for_the_first_though_not_all_of_its_containers_start() -> None:
    plan = undo(
        moved(RUNNING_ETCD, OTHER, names={RUNNING_ETCD.id: "etcd", OTHER.id: "other"}),
        moved(RUNNING_ETCD, number=2, commit=20),
    )
    lanes = [{step.node for step in part.steps} for part in plan.stages if part.name.startswith("containers")]
    assert lanes == [{"etcd2"}, {"etcd1"}]


@pytest.mark.parametrize(
    ("unit", "by_us"),
    [(ATTACHES, False), (replace(ATTACHES, active=False), True), (replace(ATTACHES, settings=False), True)],
    ids=["it is given back", "it did not run", "it cannot be held"],
)
def test_the_start_is_left_to_a_unit_that_will_be_started(unit: Supervisor, by_us: bool) -> None:
    assert back(undo(moved(RUNNING_ETCD, units=(unit,)))) == [("etcd", "always", by_us)]


@pytest.mark.parametrize(
    ("unit", "lost"),
    [(RECREATING_SUPERVISOR, False), (replace(RECREATING_SUPERVISOR, active=False), True), (ATTACHES, True)],
    ids=["it does", "it is not started", "it only starts one"],
)
def test_a_container_that_its_unit_recreates_is_not_reported_as_gone(unit: Supervisor, lost: bool) -> None:
    assert undo(moved(units=(unit,))).gone == (("etcd1: container etcd",) if lost else ())


# --- units ---


def of_units(plan: UndoPlan) -> list[type[s.Step]]:
    return [type(step) for step in steps(plan, s.Step) if isinstance(step, s.HoldUnit | s.StopUnit | s.ReleaseUnit)]


SPARE = replace(ATTACHES, name="spare.service", active=False)


@pytest.mark.parametrize(
    ("there", "done"),
    [
        pytest.param(
            moved(RUNNING_ETCD, units=(RECREATING_SUPERVISOR,)),
            [s.HoldUnit, s.StopUnit, s.ReleaseUnit],
            id="data is moved",
        ),
        pytest.param(
            moved(RUNNING_ETCD, units=(held(RECREATING_SUPERVISOR),)),
            [s.StopUnit, s.ReleaseUnit],
            id="it is held still",
        ),
        pytest.param(host(RUNNING_ETCD, units=(RECREATING_SUPERVISOR,)), [], id="nothing is moved"),
        pytest.param(host(RUNNING_ETCD, units=(held(RECREATING_SUPERVISOR),)), [s.ReleaseUnit], id="it was only held"),
        pytest.param(
            host(ANEW, units=(RECREATING_SUPERVISOR,), no_data=True), [s.HoldUnit, s.StopUnit], id="no data is left"
        ),
        pytest.param(
            empty(AUTO_REMOVE_ETCD, OTHER, units=(RECREATING_SUPERVISOR,)),
            [s.HoldUnit, s.StopUnit],
            id="it is not to run",
        ),
        pytest.param(empty(replace(AUTO_REMOVE_ETCD, state="exited"), units=(SPARE,)), [], id="nor does it"),
        pytest.param(
            empty(units=(replace(held(RECREATING_SUPERVISOR), active=False),)), [], id="it was stopped, and stays held"
        ),
        pytest.param(
            empty(ANEW, units=(held(RECREATING_SUPERVISOR), SPARE)), [s.ReleaseUnit], id="it has run all the while"
        ),
    ],
)
def test_a_unit_is_held_stopped_and_released_only_as_needed(there: NodeFacts, done: list[type[s.Step]]) -> None:
    assert of_units(undo(there)) == done


def test_the_unit_of_the_member_with_the_most_data_is_released_first_and_awaited() -> None:
    plan = undo(
        moved(RUNNING_ETCD, units=(RECREATING_SUPERVISOR,)),
        moved(RUNNING_ETCD, number=2, commit=20, units=(RECREATING_SUPERVISOR,)),
    )
    assert [(step.node, step.waits) for step in steps(plan, s.ReleaseUnit)] == [("etcd2", True), ("etcd1", False)]


# --- members that must not start ---


@pytest.mark.parametrize(
    ("own", "unit"),
    [(AUTO_REMOVE_ETCD, RECREATING_SUPERVISOR), (RUNNING_ETCD, RECREATING_SUPERVISOR), (RUNNING_ETCD, ATTACHES)],
)
def test_the_unit_of_a_held_back_container_is_stopped_and_stays_held(own: Container, unit: Supervisor) -> None:
    """Even if no data is moved, a released unit would start the container again."""
    plan = undo(empty(own, units=(held(unit),)))
    assert (list(plan.held_back), of_units(plan)) == ([("etcd1", "etcd")], [s.StopUnit])
    assert of_units(undo(empty(own, units=(unit,)))) == [s.HoldUnit, s.StopUnit]


def test_a_container_stopped_with_its_unit_gets_its_name_back() -> None:
    assert back(undo(empty(container(restart_policy="no"), units=(held(ATTACHES),)))) == [("etcd", "no", False)]


def test_a_recreated_container_is_held_back_like_the_original() -> None:
    """On a host without data it would begin an empty cluster."""
    plan = undo(host(ANEW, no_data=True))
    assert (list(plan.held_back), back(plan)) == ([("etcd1", "etcd")], [("etcd", "no", False)])
    assert of_units(undo(empty(ANEW, units=(ATTACHES,)))) == [s.HoldUnit, s.StopUnit]


def test_a_missing_or_previously_stopped_container_is_not_reported_as_held_back() -> None:
    assert undo(empty()).held_back == undo(empty(STOPPED_ETCD, ran=frozenset())).held_back == {}


def test_a_recreated_container_that_was_only_renamed_loses_its_restart_policy() -> None:
    """Otherwise two etcd containers would start on one directory at the next boot."""
    renamed = container("exited", id="anew", name=FENCED_NAME)
    assert [(target.id, target.keep_as) for target in fenced(undo(moved(STOPPED_ETCD, renamed)))] == [
        ("anew", FENCED_NAME)
    ]
    assert fenced(undo(moved(STOPPED_ETCD, replace(renamed, restart_policy="no")))) == []


# --- recreated containers ---

FENCED = replace(STOPPED_ETCD, id="anew", name=FENCED_NAME)
YOUNGER = replace(FENCED, id="younger", name=f"{FENCED_NAME}-", created="2026-01-02T00:00:00Z")


def test_a_recreated_container_is_restored_by_an_undo_resumed_after_its_fence() -> None:
    for there in (moved(FENCED, undoing=True), host(FENCED, undoing=True)):
        assert back(undo(there)) == [("etcd", "always", True)]
    plan = undo(empty(FENCED, undoing=True))
    assert (list(plan.held_back), back(plan)) == ([("etcd1", "etcd")], [("etcd", "no", False)])
    assert of_units(undo(empty(replace(ANEW, name=FENCED_NAME), units=(held(ATTACHES),)))) == [s.StopUnit]


@pytest.mark.parametrize(
    ("there", "ids"),
    [
        pytest.param((YOUNGER, FENCED), ["younger"], id="the youngest"),
        pytest.param((ANEW, YOUNGER), ["anew"], id="the one that has it"),
        pytest.param((STOPPED_ETCD, FENCED), [RUNNING_ETCD.id], id="its own is there"),
        pytest.param((replace(FENCED, forced=True),), [], id="it would reset the old data"),
        pytest.param((replace(ANEW, forced=True),), [], id="so it would, and has the name"),
        pytest.param((replace(FENCED, name=f"etcd.fleetrecover-{NEXT}"),), [], id="another run keeps it"),
    ],
)
def test_at_most_one_container_gets_the_name(there: tuple[Container, ...], ids: list[str]) -> None:
    assert [step.container_id for step in steps(undo(moved(*there)), s.PutContainerBack)] == ids


def test_a_container_rebuilt_by_a_cleaned_repair_is_fenced_like_any_other() -> None:
    rebuilt = replace(ANEW, labels={RUN_LABEL: NEXT, ROLE_LABEL: "member"}, settled=True)
    plan = undo(moved(rebuilt))
    assert ([target.id for target in fenced(plan)], back(plan)) == (["anew"], [("etcd", "always", True)])


BY_HAND = replace(AUTO_REMOVE_ETCD, id="anew")


@pytest.mark.parametrize(
    "there", [moved(BY_HAND), host(replace(STOPPED_ETCD, name=FENCED_NAME), BY_HAND)], ids=["data", "name"]
)
def test_an_auto_remove_container_that_would_have_to_be_stopped_refuses_the_undo(there: NodeFacts) -> None:
    with pytest.raises(Refused, match=r"etcd1: container etcd was started with --rm.*nothing was changed") as refused:
        undo(there)
    assert "Remove --rm from it" in str(refused.value.hint)


@pytest.mark.parametrize(
    "there",
    [
        pytest.param(moved(BY_HAND, units=(RECREATING_SUPERVISOR,)), id="its unit ends it"),
        pytest.param(moved(replace(BY_HAND, state="created")), id="it does not run"),
        pytest.param(host(AUTO_REMOVE_ETCD), id="it has run all the while"),
        pytest.param(moved(replace(BY_HAND, labels={RUN_LABEL: RUN, ROLE_LABEL: "member"}, settled=True)), id="ours"),
    ],
)
def test_an_auto_remove_container_that_needs_no_fence_does_not_block_the_undo(there: NodeFacts) -> None:
    assert steps(undo(there), s.MarkUndone)
