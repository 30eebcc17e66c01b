"""A member that outgrows its quota as it catches up is defragmented alone, and only its own NOSPACE is disarmed."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.symptoms import DEFAULT_QUOTA
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.planning.recovery.alarms import defragment_stage
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.steps import Defragment, FreeSpace
from tests.diagnosis.builders import with_container
from tests.fakes.nodes import make_log
from tests.golden.fleets import lost, serving
from tests.planning.builders import plan_for_survey, with_node


def sized(*sizes, alarms=()):
    survey = serving().survey()
    for node, size in zip(survey.nodes, sizes, strict=True):
        survey = with_node(survey, node.name, status=replace(node.status, db_size=size), alarms=alarms)
    return survey


def with_third_stopped(alarms=()):
    fleet = serving()
    fleet.node("n3").container = replace(fleet.node("n3").container, state="exited")
    return with_node(fleet.survey(), "n1", alarms=alarms)


def test_the_plan_of_a_start_has_a_note_that_changes_no_fingerprint():
    survey = with_third_stopped()
    plan = plan_for_survey(survey)
    assert plan.catching_up == ("n3",) and any("outgrows its quota on n3" in note for note in plan.notes)
    assert not any(isinstance(step, Defragment | FreeSpace) for step in plan.steps)
    assert fingerprint(survey, plan) == fingerprint(survey, replace(plan, notes=(), catching_up=()))


def test_without_a_quorum_only_a_member_that_is_behind_may_be_defragmented():
    survey = lost(wiped=0).survey()
    for number, entries in ((1, 20), (2, 20), (3, 5)):
        survey = with_node(survey, f"n{number}", log=make_log(number, 3, entries), db=None)
    assert plan_for_survey(survey).catching_up == ("n3",)


@pytest.mark.parametrize(
    ("size", "alarms", "is_defragmented"),
    [
        (DEFAULT_QUOTA - 1, (), False),
        (DEFAULT_QUOTA, (), True),
        (DEFAULT_QUOTA - 1, ("NOSPACE 3",), True),
        (DEFAULT_QUOTA, ("NOSPACE 3", "CORRUPT 3"), False),
        (DEFAULT_QUOTA, ("NOSPACE 3", "NOSPACE 1"), False),
    ],
)
def test_a_started_member_is_defragmented_if_it_alone_is_full(size, alarms, is_defragmented):
    stage = defragment_stage(sized(1, 1, size, alarms=alarms), ["n3"], "r1")
    steps = [(step.node, step.disarms) for step in stage.steps] if stage else []
    assert steps == ([("n3", ("NOSPACE 3",))] if is_defragmented else [])


def test_a_member_that_the_plan_has_not_named_is_not_defragmented():
    assert defragment_stage(sized(DEFAULT_QUOTA, 1, 1), ["n3"], "r1") is None


def test_a_member_that_has_returned_by_itself_is_not_healthy_above_its_quota():
    survey = sized(1, 1, DEFAULT_QUOTA)
    diagnosis = diagnose(survey, RecoverOptions())
    assert (diagnosis.verdict, diagnosis.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)
    steps = [(step.code, step.node) for step in plan_for_survey(survey).steps]
    assert steps == [("OpenRun", "n3"), ("Defragment", "n3")]


def test_a_quota_that_may_have_been_misread_changes_no_verdict():
    survey = sized(1, 1, DEFAULT_QUOTA)
    wrapped = with_container(survey, "n3", config=replace(survey.node("n3").containers[0].config, opaque="start.sh"))
    for each in (wrapped, sized(*[DEFAULT_QUOTA] * 3)):
        assert "over-quota" not in [found.code for found in diagnose(each, RecoverOptions()).findings]


@pytest.mark.parametrize(("error", "is_left_out"), [("no space left on device", True), ("", False)])
def test_a_member_that_has_failed_on_a_full_disk_does_not_keep_the_alarm_raised(error, is_left_out):
    survey = with_third_stopped(alarms=("NOSPACE 1",))
    survey = with_node(survey, "n3", data=replace(survey.node("n3").data, free=0))
    survey = with_node(survey, "n3", containers=(replace(survey.node("n3").containers[0], error=error),))
    plan = plan_for_survey(survey)
    assert ("n3" in plan.left_out) is is_left_out
    assert any("n3 may raise the alarm again" in note for note in plan.notes) is is_left_out
    assert any(isinstance(step, FreeSpace) and step.last for step in plan.steps)
