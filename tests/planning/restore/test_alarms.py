"""A restore disarms the alarm CORRUPT only if every member is known to have the same content."""

from dataclasses import replace

import pytest

from fleetrecover.diagnosis.verification import Verification
from fleetrecover.planning.restore.alarms import disarm_restored_alarm_stage
from tests.planning.builders import healthy_survey, plan_restore, with_node

MEMBERS = ("n1", "n2", "n3")


def alarmed(*alarms):
    survey = healthy_survey()
    return replace(survey, nodes=tuple(replace(node, alarms=alarms) for node in survey.nodes))


@pytest.mark.parametrize(
    ("survey", "hash_equal", "is_disarmed"),
    [
        (alarmed("CORRUPT 1"), True, True),
        (alarmed("CORRUPT 1"), False, False),
        (alarmed("CORRUPT 1"), None, False),
        (with_node(alarmed("CORRUPT 1"), "n3", status=None), True, False),
        (alarmed("CORRUPT 1", "NOSPACE 1"), True, False),
        (alarmed("NOSPACE 1"), True, False),
        (alarmed(), True, False),
    ],
    ids=["equal", "different", "unknown", "one is down", "both alarms", "NOSPACE", "no alarm"],
)
def test_the_alarm_is_disarmed_only_once_all_hashes_match(survey, hash_equal, is_disarmed):
    stage = disarm_restored_alarm_stage(survey, Verification((), MEMBERS, 5, hash_equal), MEMBERS, "r1")
    assert (stage is not None) is is_disarmed


@pytest.mark.parametrize("alarms", [(), ("CORRUPT 1",)])
def test_the_plan_says_that_the_alarm_is_disarmed(alarms):
    notes = plan_restore(alarmed(*alarms), replace_living=True).notes
    assert any("CORRUPT" in note for note in notes) is bool(alarms)
