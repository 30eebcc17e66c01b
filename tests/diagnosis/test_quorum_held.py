"""A cluster with quorum: what degrades it, and the remedy."""

from dataclasses import replace
from typing import Any

from fleetrecover.cluster.members import live_members, members_of_configuration
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis import diagnose as diagnosis, quorum_held
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, NodeFacts
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import configuration, log
from tests.fakes.surveys import container, members, node, status, survey


def serves(number: int, *voters: int, **more: Any) -> NodeFacts:
    said = status(number, healthy=True, leader=1)
    return node(number, log(number, [(2, 20)], voters=voters), status=said, **{"members": members(*voters), **more})


def judged(*nodes: NodeFacts, survivor: str | None = None) -> Diagnosis:
    return diagnose(survey(*nodes), RecoverOptions(survivor=survivor))


def test_a_cluster_of_healthy_voters_is_healthy() -> None:
    assert (judged(serves(1, 1)).verdict, judged(serves(1, 1)).why) == (Verdict.HEALTHY, "its only member is healthy")
    three = [serves(number, 1, 2, 3) for number in (1, 2, 3)]
    assert judged(*three).why == "all 3 members are healthy voters and agree"
    first = replace(three[0], members=None)
    assert [member.id for member in live_members(survey(first, *three[1:]), [first, *three[1:]])] == [1, 2, 3]


def test_the_headline_gives_three_reasons_and_each_finding_appears_once() -> None:
    alarmed = [serves(number, 1, 2, 3, alarms=("NOSPACE 1", "CORRUPT 2")) for number in (1, 2)]
    found = judged(*alarmed, node(3), node(4))
    assert found.why.startswith("the cluster has quorum, but ") and found.why.count("; ") == 2
    assert len(found.findings) == len(set(found.findings)) > 3


def test_a_named_survivor_without_a_wal_blocks_only_if_a_repair_is_needed() -> None:
    repair = judged(serves(1, 1, 2), serves(2, 1, 2), node(3), survivor="etcd3")
    assert (repair.remedy, repair.cause and repair.cause.code) == (Remedy.BLOCKED, "no-survivor")
    first = serves(1, 1, 2, alarms=("CORRUPT 1",))
    found = judged(first, replace(serves(2, 1, 2), log=None), survivor="etcd2")
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.NONE)


def test_the_force_flag_on_a_runs_own_container_needs_no_repair() -> None:
    made = {ROLE_LABEL: "joining", RUN_LABEL: "r1"}
    for labels, forced in (({}, True), (made, False)):
        own = container(forced=True, labels=labels)
        there = survey(serves(1, 1, containers=(own,), run_dirs=(reset_run_dir("r1"),)))
        assert (
            quorum_held._runs_with_force_new_cluster(there, members_of_configuration(there, configuration((1,))))
            is forced
        )


def test_a_healthy_member_in_a_renamed_container_is_repaired() -> None:
    three = [serves(number, 1, 2, 3) for number in (1, 2)]
    found = judged(*three, serves(3, 1, 2, 3, containers=(container(name="etcd-old"),)))
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)


def test_an_alarm_is_attributed_to_a_member_that_reports_it() -> None:
    found = judged(serves(1, 1, 2), serves(2, 1, 2, alarms=("NOSPACE 2",)))
    [alarm] = (each for each in found.findings if each.code == "alarm")
    assert (alarm.node, alarm.message) == ("etcd2", "alarm NOSPACE of etcd2")


def test_each_verdict_has_its_exit_code() -> None:
    assert [(str(each), each.exit_code) for each in Verdict] == [
        ("healthy", 0),
        ("degraded", 10),
        ("quorum-lost", 11),
        ("undetermined", 12),
    ]


def test_two_dead_arguments_for_one_host_are_repeated_as_one() -> None:
    said = frozenset({("etcd-node3", "etcd3"), ("third", "etcd3")})
    assert diagnosis._build_recover_command(RecoverOptions(frozenset({"etcd3"}), spelt=said)).dead == ("etcd-node3",)


def test_a_host_that_is_declared_dead_is_not_reported_as_a_non_member() -> None:
    seen = survey(serves(1, 1), node(2, containers=()))
    for dead in (frozenset[str](), frozenset({"etcd2"})):
        assert any(
            each.code == "host-not-member" for each in diagnose(seen, RecoverOptions(dead)).findings
        ) is not bool(dead)


def test_nothing_is_called_healthy_finished_or_repaired_without_a_member_list() -> None:
    """The list is queried after the health check, and quorum may be lost in between."""
    cases: list[dict[str, Any]] = [
        {},
        {"run_dirs": (reset_run_dir("r1"),)},
        {"containers": (container(name="etcd-old"),)},
    ]
    for more in cases:
        found = judged(serves(1, 1, 2, 3, members=None, **more), serves(2, 1, 2, 3, members=None), node(3))
        assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
        assert found.why == "no healthy member returned a member list"


def test_an_open_run_on_a_healthy_cluster_is_reported_and_finished() -> None:
    found = judged(serves(1, 1, run_dirs=(reset_run_dir("r1"),)))
    assert found.remedy is Remedy.FINISH and "run-open" in {each.code for each in found.findings}
