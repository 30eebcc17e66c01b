"""A plan that is made again, as it is after the fence, does what was confirmed."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.errors import Refused, StoppedPartWay
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.flows.recovery.single_step import run_task_steps
from fleetrecover.planning.plan import RevisionAction, RevisionChange
from fleetrecover.records.documents import plan_document
from fleetrecover.records.saved_plan import format_plan_file, read_plan
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import planned
from tests.flows.builders import scenario

__all__ = ["scenario"]


def after_fence(seen, options, plan, choice):
    return RecoveryRun(seen.env(), options, handle=None).replan_after_fence(plan, choice)[2]


def test_members_that_the_fence_has_made_startable_are_still_rebuilt(scenario):
    """The fence creates the instance of a survivor that has none."""
    fleet = FakeFleet.broken(3, wiped=1)
    diagnosis, plan = planned(fleet, RecoverOptions(survivor="n1"))
    fleet.do(plan.find_stage("fence").steps)
    assert planned(fleet, RecoverOptions())[1].remedy is Remedy.START
    fresh = after_fence(scenario(fleet.survey()), RecoverOptions(), plan, diagnosis.choice)
    assert (fresh.remedy, fresh.survivor) == (Remedy.RESET, "n1")


def test_a_confirmed_bump_is_made_although_the_final_wals_prove_the_survivor_complete(scenario):
    fleet, options = FakeFleet.broken(3, wiped=1), RecoverOptions(survivor="n1")
    diagnosis, plan = planned(fleet, options)
    fleet.do(plan.find_stage("fence").steps)
    unchanged = after_fence(scenario(fleet.survey()), options, plan, diagnosis.choice).revision
    assert unchanged == RevisionChange(RevisionAction.NONE)
    raised = RevisionChange(RevisionAction.RAISE, 7_000_000_000_000)
    fresh = after_fence(scenario(fleet.survey()), options, replace(plan, revision=raised), diagnosis.choice)
    assert fresh.revision == raised


# --- WALs that end at the same entry ---


@pytest.fixture
def tied():
    """Five members, of which two have the same entries. Only n2 has flushed its commit index, so it is chosen."""
    fleet = FakeFleet.broken(5, wiped=3)
    log = make_log(1, 5, 18)
    fleet.node("n1").data = replace(log, hard_state=replace(log.hard_state, commit=log.commit - 1))
    assert planned(fleet, RecoverOptions())[1].survivor == "n2"
    return fleet


def flush_n1(fleet, new_entries=0):
    """Do to n1's WAL what a graceful stop does, and return the survey."""
    fleet.node("n1").data = make_log(1, 5, 18 + new_entries)
    return fleet.survey()


class Started(Exception):
    """The run got as far as its first change, with this survivor."""


@pytest.fixture
def until_start(monkeypatch):
    def execute(self, survey, diagnosis, plan):
        raise Started(plan.survivor)

    monkeypatch.setattr(RecoveryRun, "execute", execute)


def test_a_commit_index_that_the_fence_flushes_does_not_change_the_survivor(scenario, tied):
    options = RecoverOptions()
    diagnosis, plan = planned(tied, options)
    tied.do(plan.find_stage("fence").steps)
    assert after_fence(scenario(flush_n1(tied)), options, plan, diagnosis.choice).survivor == "n2"


def test_one_more_entry_on_another_member_stops_the_run_after_the_fence(scenario, tied):
    diagnosis, plan = planned(tied, RecoverOptions())
    tied.do(plan.find_stage("fence").steps)
    with pytest.raises(StoppedPartWay, match="the WALs now point to n1, not n2"):
        after_fence(scenario(flush_n1(tied, new_entries=1)), RecoverOptions(), plan, diagnosis.choice)


def test_a_run_keeps_its_survivor_before_any_node_has_recorded_it(scenario, tied):
    """That is the state in which the units are blocked."""
    _, plan = planned(tied, RecoverOptions())
    run = RecoveryRun(scenario(flush_n1(tied)).env(), RecoverOptions(), handle=None)
    assert run.plan_again(plan)[2].survivor == "n2"


@pytest.mark.parametrize(("new_entries", "survivor"), [(0, "n2"), (1, "n1")])
def test_the_next_command_keeps_a_fenced_runs_survivor_unless_a_wal_is_longer(tied, new_entries, survivor):
    tied.do(planned(tied, RecoverOptions())[1].find_stage("fence").steps)
    flush_n1(tied, new_entries)
    choice = planned(tied, RecoverOptions())[0].choice
    assert (choice.survivor, choice.overridden) == (survivor, False)


@pytest.mark.parametrize(("named", "overridden"), [("n1", False), ("n2", True)])
def test_a_fenced_run_has_no_effect_on_a_named_survivor(tied, named, overridden):
    tied.do(planned(tied, RecoverOptions())[1].find_stage("fence").steps)
    flush_n1(tied)
    choice = planned(tied, RecoverOptions(survivor=named))[0].choice
    assert (choice.survivor, choice.overridden) == (named, overridden)


@pytest.mark.parametrize(("new_entries", "ending", "text"), [(0, Started, "n2"), (1, Refused, "was n2, is n1")])
def test_a_restart_at_the_prompt_changes_the_plan_only_with_a_new_entry(
    scenario, tied, until_start, new_entries, ending, text
):
    seen = scenario(tied.survey(), flush_n1(tied, new_entries))
    with pytest.raises(ending, match=text):
        recover(seen.env(), RecoverOptions())


def test_a_restart_at_the_prompt_of_a_fab_task_does_not_change_the_plan(scenario, tied):
    seen = scenario(tied.survey(), flush_n1(tied))
    run_task_steps(seen.env(), RecoverOptions(method="reset"), "fence")
    assert "Fence on n2" in seen.done


@pytest.mark.parametrize(("new_entries", "ending", "text"), [(0, Started, "n2"), (1, Refused, "since that plan")])
def test_a_restart_outdates_a_saved_plan_only_with_a_new_entry(
    scenario, tied, until_start, tmp_path, new_entries, ending, text
):
    saved = tmp_path / "plan.json"
    saved.write_text(format_plan_file(plan_document(tied.survey(), *planned(tied, RecoverOptions()))))
    with pytest.raises(ending, match=text):
        recover(scenario(flush_n1(tied, new_entries)).env(), RecoverOptions(), agreed=read_plan(saved))
