"""A plan's fingerprint covers the facts that decide the plan, and ignores those that change on their own."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import Lease, RunDir, RunManifest, Survey
from fleetrecover.flows.recovery.flow import refuse_if_plan_changed
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import (
    build_fingerprint_basis,
    describe_basis_changes,
    describe_plan_changes,
    fingerprint,
)
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import AddMember, BackUpData, Fence, Join, KeepElsewhere, RemoveMember, StartOriginal, Step
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import finish, planned
from tests.golden.fleets import serving, wiped_last
from tests.planning.builders import (
    ATTACHING_UNIT,
    RECREATING_UNIT,
    degraded_fleet,
    plan_for_fleet,
    plan_for_survey,
    with_node,
    with_units,
)


def grown(survey: Survey, name: str) -> Survey:
    """The same survey, but that node's log has gone on."""
    nodes = tuple(
        replace(n, log=make_log(n.log.node_id, 3, 29)) if n.name == name and n.log else n for n in survey.nodes
    )
    return Survey(survey.fleet, nodes, survey.taken_at)


def test_writes_to_a_joining_member_do_not_change_a_repairs_fingerprint() -> None:
    fleet = FakeFleet.broken(3, wiped=1)
    finish(fleet, RecoverOptions())
    node = fleet.node("n3")
    assert node.container is not None
    node.container = replace(node.container, state="exited")
    plan = plan_for_fleet(fleet)
    assert plan.remedy is Remedy.REPAIR
    assert fingerprint(fleet.survey(), plan) == fingerprint(grown(fleet.survey(), "n3"), plan)


def test_a_longer_wal_changes_a_resets_fingerprint() -> None:
    """A longer WAL may mean a different survivor."""
    fleet = FakeFleet.broken(3, wiped=2)
    plan = plan_for_fleet(fleet)
    assert plan.remedy is Remedy.RESET
    assert fingerprint(fleet.survey(), plan) != fingerprint(grown(fleet.survey(), "n1"), plan)


def test_writes_to_an_abandoned_member_do_not_change_the_fingerprint() -> None:
    """Kubernetes keeps writing to a wiped cluster, so the end of its log is never the same twice."""
    fleet = FakeFleet.broken(3, wiped=1)
    plan = replace(plan_for_fleet(FakeFleet.broken(3, wiped=2)), given_up=("n2",))
    assert fingerprint(fleet.survey(), plan) == fingerprint(grown(fleet.survey(), "n2"), plan)
    assert fingerprint(fleet.survey(), plan) != fingerprint(grown(fleet.survey(), "n1"), plan)


def test_a_new_leader_does_not_change_the_fingerprint() -> None:
    fleet = FakeFleet.broken(3, wiped=1)
    finish(fleet, RecoverOptions())
    node = fleet.node("n3")
    node.container, node.data = None, None
    plan = plan_for_fleet(fleet)
    fleet.live.sort(key=lambda member: member.id != 2)
    other = plan_for_fleet(fleet)
    assert {step.node for step in plan.steps} != {step.node for step in other.steps}
    assert fingerprint(fleet.survey(), plan) == fingerprint(fleet.survey(), other)


def test_a_briefly_unresponsive_member_does_not_change_the_fingerprint() -> None:
    fleet = degraded_fleet(3, 1)
    node = fleet.node("n3")
    node.container = None
    seen, plan = fleet.survey(), plan_for_fleet(fleet)
    status = seen.node("n2").status
    assert status is not None
    for other in (None, replace(status, healthy=False)):
        slow = with_node(seen, "n2", status=other, members=None)
        fresh = make_plan(
            slow, diagnose(slow, RecoverOptions()), RecoverOptions(), run=plan.run, started="2026-01-01T00:00:00Z"
        )
        assert [type(step) for step in fresh.steps] != [type(step) for step in plan.steps], "it would be waited for"
        assert fingerprint(slow, fresh) == fingerprint(seen, plan)
        assert describe_basis_changes(build_fingerprint_basis(seen, plan), build_fingerprint_basis(slow, fresh)) == ()


@pytest.mark.parametrize(
    "change",
    [
        {"log": make_log(2, 3, 29)},
        {"hold": Lease("t", "r0", "somebody", "bastion", 7, "", "", "9")},
        {"clock_offset": 3.0},
        {"alarms": ("NOSPACE 1",)},
    ],
)
def test_wal_growth_locks_clock_offsets_and_alarms_do_not_change_a_repairs_fingerprint(
    change: dict[str, object],
) -> None:
    fleet = degraded_fleet(3, 1)
    seen, plan = fleet.survey(), plan_for_fleet(fleet)
    assert fingerprint(with_node(seen, "n2", **change), plan) == fingerprint(seen, plan)


def test_container_states_and_restarts_do_not_change_the_fingerprint() -> None:
    """A crash-looping container has a different state at each probe."""
    fleet = degraded_fleet(3, 1)
    seen, plan = fleet.survey(), plan_for_fleet(fleet)
    [own] = seen.node("n3").containers
    for state in ("running", "restarting", "exited", "dead"):
        flapping = replace(own, state=state, exit_code=1, started_at="2026-01-03T00:00:00Z")
        assert fingerprint(with_node(seen, "n3", containers=(flapping,)), plan) == fingerprint(seen, plan)


def reset() -> tuple[Survey, Plan]:
    fleet = FakeFleet.broken(3)
    plan = plan_for_fleet(fleet)
    assert plan.remedy is Remedy.RESET
    return fleet.survey(), plan


def test_each_deciding_fact_changes_the_fingerprint_and_is_described() -> None:
    seen, plan = reset()
    [own] = seen.node("n2").containers
    changes: list[tuple[Survey, Plan, str]] = [
        (with_node(seen, "n2", cli_version=None), plan, "n2: access: was given, is not given"),
        (with_node(seen, "n2", containers=()), plan, "n2: containers: was etcd (own2), is none"),
        (with_node(seen, "n2", containers=(replace(own, id="other"),)), plan, "is etcd (other)"),
        (with_node(seen, "n2", log=make_log(2, 3, 29)), plan, "n2: its log: was of member 2, to term 2, index 21"),
        (seen, replace(plan, survivor="n2"), "the survivor: was n1, is n2"),
        (seen, replace(plan, dead=("n3",)), "declared dead: was none, is n3"),
        (seen, replace(plan, remedy=Remedy.START), "the way: was reset, is start"),
    ]
    for other, fresh, said in changes:
        assert fingerprint(other, fresh) != fingerprint(seen, plan), said
        found = describe_basis_changes(build_fingerprint_basis(seen, plan), build_fingerprint_basis(other, fresh))
        assert any(said in each for each in found), (said, found)


def altered(plan: Plan, old: Step, new: Step) -> Plan:
    stages = tuple(
        replace(p, lanes=tuple(tuple(new if step is old else step for step in lane) for lane in p.lanes))
        for p in plan.stages
    )
    return replace(plan, stages=stages)


def test_the_learner_flag_and_the_work_directory_are_part_of_the_fingerprint() -> None:
    seen, plan = reset()
    add = next(step for step in plan.steps if isinstance(step, AddMember))
    other = altered(plan, add, replace(add, learner=False))
    assert (
        f"additional steps: {AddMember.words} (of n2 as a voter"
        in describe_basis_changes(build_fingerprint_basis(seen, plan), build_fingerprint_basis(seen, other))[-1]
    )
    keep = next(step for step in plan.steps if isinstance(step, BackUpData))
    places = [
        fingerprint(seen, altered(plan, keep, KeepElsewhere(keep.node, keep.paths, keep.data, work, 1)))
        for work in ("/a", "/b")
    ]
    assert len(set(places)) == 2


def test_a_confirmation_covers_the_order_of_each_hosts_steps_but_not_that_of_the_hosts() -> None:
    seen, plan = reset()
    fence, *rest = plan.stages
    other_host_first = replace(plan, stages=(replace(fence, lanes=fence.lanes[::-1]), *rest))
    assert fingerprint(seen, other_host_first) != fingerprint(seen, plan)
    refuse_if_plan_changed(seen, plan, seen, other_host_first)
    with pytest.raises(Refused, match="in another order"):
        refuse_if_plan_changed(seen, plan, seen, replace(plan, stages=plan.stages[::-1]))


@pytest.mark.parametrize("unit", [RECREATING_UNIT, ATTACHING_UNIT], ids=["recreates it", "only starts it"])
def test_a_joiners_container_may_come_and_go_during_the_prompt_only_if_its_unit_recreates_it(unit) -> None:
    fleet = with_units(FakeFleet.broken(3, wiped=2), unit)
    present = fleet.survey(), planned(fleet, RecoverOptions())[1]
    fleet.nodes[1].container = None
    absent = fleet.survey(), planned(fleet, RecoverOptions())[1]
    for agreed, fresh in ((present, absent), (absent, present)):
        with nullcontext() if unit.remakes else pytest.raises(Refused, match=rf"{Fence.words} \(on n2\)"):
            refuse_if_plan_changed(*agreed, *fresh)


def test_reordered_steps_are_reported_as_a_difference() -> None:
    seen, plan = reset()
    turned = replace(plan, stages=plan.stages[::-1])
    assert describe_basis_changes(build_fingerprint_basis(seen, plan), build_fingerprint_basis(seen, turned)) == (
        "the steps are in another order",
    )


def test_a_directory_just_created_by_a_wiped_member_is_not_a_difference() -> None:
    """A crash-looping member may create a data directory without a WAL between two surveys."""
    before = FakeFleet.broken(3, wiped=2).survey()
    data = before.node("n1").data
    assert data is not None and before.node("n2").log is None
    after = with_node(before, "n2", data=data)
    first, second = (
        make_plan(each, diagnose(each, RecoverOptions()), RecoverOptions(), run="r1", started="t")
        for each in (before, after)
    )
    kept = [[step.node for step in plan.steps if isinstance(step, BackUpData)] for plan in (first, second)]
    assert "n2" not in kept[0] and "n2" in kept[1]
    assert describe_basis_changes(build_fingerprint_basis(before, first), build_fingerprint_basis(after, second)) == ()


def test_a_host_without_open_runs_is_described_as_none() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    told = build_fingerprint_basis(fleet.survey(), plan_for_fleet(fleet))
    assert told["n1", "runs under way"] == "none"


def test_a_fingerprint_has_16_characters_as_in_saved_plans() -> None:
    assert len(fingerprint(*reset())) == 16


def test_only_the_facts_that_differ_are_reported() -> None:
    seen, plan = reset()
    assert describe_basis_changes(
        build_fingerprint_basis(seen, plan), build_fingerprint_basis(seen, replace(plan, survivor=None))
    ) == ("the survivor: was n1, is none",)
    keep = RunDir("r1", "/k/r1", RunManifest("r1", "fake", "n1", "", "reset"), original=True, booted=True)
    begun = with_node(seen, "n1", run_dirs=(keep,))
    assert describe_basis_changes(build_fingerprint_basis(seen, plan), build_fingerprint_basis(begun, plan)) == (
        "n1: runs under way: was none, is r1 original booted",
    )


def test_a_host_whose_obstacle_comes_or_goes_during_the_prompt_is_named_instead_of_its_steps() -> None:
    able = FakeFleet.broken(3, wiped=2).survey()
    unable = with_node(able, "n3", missing_networks=("shop",))
    without, whole = ((each, plan_for_survey(each)) for each in (unable, able))
    with pytest.raises(Refused, match="reviewed the plan: n3 can now be added; nothing was changed"):
        refuse_if_plan_changed(*without, *whole)
    with pytest.raises(Refused, match="reviewed the plan: n3 can no longer be added; nothing was changed"):
        refuse_if_plan_changed(*whole, *without)


def test_a_restart_of_the_control_plane_may_drop_out_of_a_confirmed_plan_but_not_come_into_it() -> None:
    restarted = FakeFleet.broken(3, wiped=2).survey()
    outdated = with_node(restarted, "n1", outdated_dependents=("kube-scheduler",))
    without, with_restart = ((each, plan_for_survey(each)) for each in (restarted, outdated))
    assert describe_plan_changes(*with_restart, *without) == ()
    with pytest.raises(Refused, match="additional steps: stop etcd's dependents"):
        refuse_if_plan_changed(*without, *with_restart)


def test_removed_and_added_steps_are_reported_separately() -> None:
    before, after = ({("", "step   1"): "Fence on n1", ("", "step   2"): f"Join on {name}"} for name in ("n2", "n3"))
    assert describe_basis_changes(before, after) == (
        f"steps no longer needed: {Join.words} (on n2)",
        f"additional steps: {Join.words} (on n3)",
    )


@pytest.mark.parametrize(
    ("own", "policy", "counts"), [("own1", "always", False), ("own1", "no", True), ("other", "always", True)]
)
def test_a_start_is_fingerprinted_only_if_it_changes_the_container_or_restart_policy(
    own: str, policy: str, counts: bool
) -> None:
    seen, plan = reset()
    start = next(step for step in plan.steps if isinstance(step, StartOriginal) and step.node == "n1")
    told = build_fingerprint_basis(seen, altered(plan, start, replace(start, container_id=own, restart_policy=policy)))
    assert (f"StartOriginal on n1, restart policy {policy}" in told.values()) is counts


def test_a_new_leader_does_not_change_the_order_of_the_confirmed_steps() -> None:
    survey = wiped_last(serving()).survey()
    plan = plan_for_survey(survey)

    def through(contact: str) -> Plan:
        def move(step: Step) -> Step:
            return replace(step, node=contact) if isinstance(step, RemoveMember) else step

        stages = (replace(each, lanes=tuple(tuple(map(move, lane)) for lane in each.lanes)) for each in plan.stages)
        return replace(plan, stages=tuple(stages))

    assert describe_plan_changes(survey, through("n1"), survey, through("n4")) == ()
