"""Each excluded host is reported with the code of its own reason."""

from dataclasses import replace

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.endings.conclusion import explain_excluded_hosts
from fleetrecover.facts import Problem
from fleetrecover.planning.plan import Plan
from fleetrecover.survivor.choice import Choice, choose_survivor
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import candidate, log
from tests.fakes.surveys import node, survey


def test_a_left_out_host_has_the_code_unreachable_only_if_it_is_unreachable() -> None:
    seen = survey(
        node(1),
        unreachable_node(2),
        replace(unreachable_node(3), problem=Problem("login", "no key fits")),
        unreachable_node(4),
    )
    plan = Plan(
        "r1", "prod", Remedy.REPAIR, None, (), None, left_out={each.name: "why" for each in seen.nodes}, dead=("etcd4",)
    )
    found = explain_excluded_hosts(seen, Diagnosis(Verdict.DEGRADED, Remedy.REPAIR, (), ()), plan)
    assert [each.code for each in found] == ["left-out", "unreachable", "login", "declared-dead"]


def test_each_wal_that_was_not_chosen_has_its_own_reason() -> None:
    logs = [log(n, [(2, 21 - n)], commit=9, learners=(4,)) for n in (1, 2, 4)]
    choice = choose_survivor([candidate(each) for each in logs], {})
    assert isinstance(choice, Choice)
    seen, plan = (
        survey(*(node(each.node_id, each) for each in logs)),
        Plan("r1", "prod", Remedy.RESET, "etcd1", (), None),
    )
    found = explain_excluded_hosts(seen, Diagnosis(Verdict.QUORUM_LOST, Remedy.RESET, (), (), choice), plan)
    assert {each.host: each.code for each in found} == {"etcd2": "shorter-log", "etcd4": "learner-log"}
