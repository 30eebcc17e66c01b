"""The confirmed plan is compared with a fresh one after every etcd is fenced."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import StoppedPartWay
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.agreement import require_plan_still_holds
from fleetrecover.steps import OpenRun, StopDependents, build_stage
from fleetrecover.survivor.choice import Choice, ProofKind
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import planned


@pytest.fixture
def fleet() -> FakeFleet:
    """Return five members, of which two have data and one of those still runs."""
    fleet = FakeFleet.broken(5, wiped=3)
    fleet.nodes[1].container = replace(fleet.nodes[1].containers[0], state="running")
    return fleet


def look(fleet: FakeFleet) -> tuple[Plan, Choice]:
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert diagnosis.choice is not None
    return plan, diagnosis.choice


def fence(fleet: FakeFleet, plan: Plan) -> None:
    stage = plan.find_stage("fence")
    assert stage is not None
    fleet.do(stage.steps)


def test_an_unchanged_plan_proceeds_after_the_fence(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    assert require_plan_still_holds(plan, choice, fresh, judged) is fresh


def test_a_different_survivor_after_the_fence_stops_the_run(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    with pytest.raises(StoppedPartWay, match="the WALs now point to n2, not n1"):
        require_plan_still_holds(plan, choice, replace(fresh, survivor="n2"), judged)
    with pytest.raises(StoppedPartWay, match="nobody"):
        require_plan_still_holds(plan, choice, None, None)


def test_a_weaker_proof_after_the_fence_stops_the_run(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    assert judged.proof is ProofKind.BEST
    with pytest.raises(StoppedPartWay, match="2 of the 3 required WALs"):
        require_plan_still_holds(plan, replace(choice, proof=ProofKind.COMPLETE), fresh, judged)
    enough = replace(judged, logs_read=3, doubts=("etcd9 knows more",))
    with pytest.raises(
        StoppedPartWay, match="no longer proven to have every acknowledged write: etcd9 knows more; no data"
    ):
        require_plan_still_holds(plan, replace(choice, proof=ProofKind.COMPLETE), fresh, enough)
    for read, doubts, told in (
        (2, ("etcd9 knows more",), "2 of the 3 required WALs"),
        (3, (), "3 of the 3 required WALs"),
    ):
        with pytest.raises(StoppedPartWay, match=told):
            found = replace(judged, logs_read=read, doubts=doubts)
            require_plan_still_holds(plan, replace(choice, proof=ProofKind.COMPLETE), fresh, found)
    more = replace(judged, proof=ProofKind.COMPLETE)
    assert require_plan_still_holds(plan, choice, fresh, more) is fresh, (
        "more than was hoped for is no reason to ask again"
    )


def test_an_etcd_restarted_after_the_fence_stops_the_run(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    own = fleet.nodes[1].containers[0]
    fleet.nodes[1].others.append(replace(own, id="other", name="etcd", state="running"))
    fresh, judged = look(fleet)
    with pytest.raises(StoppedPartWay, match="something else restarted etcd on n2"):
        require_plan_still_holds(plan, choice, fresh, judged)


def test_a_dependent_that_still_runs_is_not_taken_for_a_restarted_etcd(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    stop = StopDependents("n1", "/var/lib/etcd.fleetrecover", plan.run, ("etcd-rolling-snapshots",))
    again = replace(fresh, stages=(replace(plan.find_stage("fence"), lanes=((stop,),)), *fresh.stages))
    assert require_plan_still_holds(plan, choice, again, judged) is again


def test_rewriting_the_run_record_is_not_taken_for_a_restarted_etcd(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    records = build_stage("fence", "Fence", [[step] for step in plan.steps if isinstance(step, OpenRun)])
    fresh = replace(fresh, stages=(records, *fresh.stages))
    assert records is not None and require_plan_still_holds(plan, choice, fresh, judged) is fresh


def test_a_different_method_after_the_fence_stops_the_run(fleet: FakeFleet) -> None:
    plan, choice = look(fleet)
    fence(fleet, plan)
    fresh, judged = look(fleet)
    assert plan.method is not None
    other = replace(fresh, method=replace(plan.method, name="another"))
    with pytest.raises(StoppedPartWay, match=f"the method changed from {plan.method.name} to another"):
        require_plan_still_holds(plan, choice, other, judged)
