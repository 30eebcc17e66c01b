"""When the end of a run reads logs, databases and surroundings again."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.etcd.log import V2Left
from fleetrecover.facts import Certificate, FileFault, Problem, Survey
from fleetrecover.flows.verification import needs_full_final_survey
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import AddMember, SeedData, Stage, Step
from tests.fakes.nodes import FakeFleet
from tests.planning.builders import ETCD_SUPERVISOR, RESEED_OPTIONS, with_database, with_log, with_node

RESET = RecoverOptions(method="reset")
GOOD = Certificate("/c.pem", "", "", "", False, (), None, None)


def broken(version: str = "3.5.16") -> Survey:
    seen = replace(FakeFleet.broken(3, 2, version=version), databases=True).survey()
    chief = seen.node("n1").log
    assert chief is not None
    return with_database(seen, members=chief.configuration_at_end.members)


def planned(seen: Survey, wish: RecoverOptions = RESEED_OPTIONS) -> Plan:
    return make_plan(seen, diagnose(seen, wish), wish, run="r1", started="now")


@pytest.mark.parametrize(
    ("version", "wish", "reads"),
    [
        ("3.4.23", RESEED_OPTIONS, False),
        ("3.4.23", RESET, False),
        ("3.5.16", RESEED_OPTIONS, False),
        ("3.5.16", RESET, True),
    ],
)
def test_a_full_final_survey_is_needed_after_joins_that_may_leave_stale_members(
    version: str, wish: RecoverOptions, reads: bool
) -> None:
    seen = with_node(broken(version), "n2", certificates=(GOOD,))
    assert needs_full_final_survey(seen, planned(seen, wish)) is reads


@pytest.mark.parametrize(
    "around",
    [
        {"starters": (ETCD_SUPERVISOR,)},
        {"starters_problem": Problem("format", "no answer")},
        {"certificates": (GOOD, replace(GOOD, expired=True))},
        {"certificates": (replace(GOOD, ca_matches=False),)},
        {"certificates": (replace(GOOD, ca_ended="2020-01-01T00:00:00Z"),)},
        {"certificates": (replace(GOOD, faults=(FileFault("/c.pem", "is empty"),)),)},
    ],
)
def test_an_earlier_finding_about_the_host_forces_a_full_final_survey(around: dict[str, Any]) -> None:
    seen = broken("3.4.23")
    assert needs_full_final_survey(with_node(seen, "n2", **around), planned(seen))


def test_a_membership_flaw_of_the_survivor_forces_a_full_final_survey() -> None:
    seen = broken()
    plan, chief = planned(seen), seen.node("n1").log
    assert chief is not None
    first, *rest = chief.configuration_at_end.members
    for odd in (replace(first, learner=True), replace(first, id=99), replace(first, peer_urls=("https://old:2380",))):
        assert needs_full_final_survey(with_database(seen, members=(odd, *rest)), plan)
    learns = replace(chief.configuration_at_end, members=(replace(first, learner=True), *rest), learners=frozenset({1}))
    assert needs_full_final_survey(
        with_log(with_database(seen, members=learns.members), "n1", configuration_at_end=learns), plan
    )
    assert needs_full_final_survey(with_log(seen, "n1", v2=V2Left(kept=True)), plan)
    assert needs_full_final_survey(with_node(seen, "n1", log=None), plan)
    assert needs_full_final_survey(with_node(with_node(seen, "n2", db=seen.node("n1").db), "n1", db=None), plan)


def test_membership_changes_or_unseeded_hosts_force_a_full_final_survey() -> None:
    seen = broken()
    plan = planned(seen)

    def reads(*steps: Step) -> bool:
        return needs_full_final_survey(seen, replace(plan, stages=(Stage("all", "all", (steps,)),)))

    seeds = [step for step in plan.steps if isinstance(step, SeedData)]
    assert not reads(*seeds)
    assert reads(*seeds[1:])
    assert reads(*seeds, next(step for step in planned(seen, RESET).steps if isinstance(step, AddMember)))
    assert reads(*(replace(step, seed=replace(step.seed, removed=(9,))) for step in seeds))


@pytest.mark.parametrize(("callers", "reads"), [(("10.9.0.1",), True), ((), False)])
def test_a_full_final_survey_is_needed_while_another_cluster_calls(callers: tuple[str, ...], reads: bool) -> None:
    seen = broken()
    assert needs_full_final_survey(with_node(seen, "n1", peer_callers=callers), planned(seen)) is reads
