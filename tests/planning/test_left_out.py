"""Why a plan leaves a host out is a value beside the message."""

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.planning.plan import LeftOutReason
from fleetrecover.planning.planner import make_plan
from tests.planning.builders import changed
from tests.planning.test_repair import ILL, OFF, whole


def plan(survey, **options):
    options = RecoverOptions(**options)
    return make_plan(survey, diagnose(survey, options), options, run="r1", started="")


@pytest.mark.parametrize(
    ("dead", "reason", "postponed"),
    [({"n3"}, LeftOutReason.DECLARED_DEAD, []), (set(), LeftOutReason.UNREACHABLE, ["n3"])],
)
def test_a_left_out_host_is_postponed_unless_it_is_declared_dead(dead, reason, postponed):
    survey = changed(changed(whole(5), "n3", **OFF), "n2", **ILL)
    made = plan(survey, dead=frozenset(dead))
    assert made.left_out_reasons["n3"] is reason
    assert list(made.postponed) == postponed
