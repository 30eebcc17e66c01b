"""The plan that is made again after the fence does what was confirmed."""

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.flows.recover_run import RecoveryRun
from fleetrecover.planning.plan import RevisionAction, RevisionChange
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import planned
from tests.flows.builders import scenario  # noqa: F401 - a fixture


def after_fence(seen, options, plan, choice):
    return RecoveryRun(seen.means(), options, handle=None).after_fence(plan, choice)[2]


def test_members_that_the_fence_has_made_startable_are_still_rebuilt(scenario):  # noqa: F811
    """The fence creates the instance of a survivor that has none."""
    fleet = FakeFleet.broken(3, wiped=1)
    diagnosis, plan = planned(fleet, RecoverOptions(survivor="n1"))
    fleet.do(plan.stage("fence").steps)
    assert planned(fleet, RecoverOptions())[1].remedy is Remedy.START
    fresh = after_fence(scenario(fleet.survey()), RecoverOptions(), plan, diagnosis.choice)
    assert (fresh.remedy, fresh.survivor) == (Remedy.RESET, "n1")


def test_a_confirmed_bump_is_made_although_the_final_wals_prove_the_survivor_complete(scenario):  # noqa: F811
    fleet, options = FakeFleet.broken(3, wiped=1), RecoverOptions(survivor="n1")
    diagnosis, plan = planned(fleet, options)
    fleet.do(plan.stage("fence").steps)
    unchanged = after_fence(scenario(fleet.survey()), options, plan, diagnosis.choice).revision
    assert unchanged == RevisionChange(RevisionAction.NONE)
    raised = RevisionChange(RevisionAction.RAISE, 7_000_000_000_000)
    fresh = after_fence(scenario(fleet.survey()), options, replace(plan, revision=raised), diagnosis.choice)
    assert fresh.revision == raised
