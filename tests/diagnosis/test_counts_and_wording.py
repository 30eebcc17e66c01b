"""Counts and short phrases in a diagnosis that an operator acts on."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.histories import hosts_discarded_by_run
from fleetrecover.cluster.logs import has_extra_uncommitted_writes
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.histories import ahead_of_cluster_finding
from fleetrecover.diagnosis.rules.reachability import unaccounted_voters_finding
from fleetrecover.diagnosis.rules.replicas import unreadable_data_finding
from fleetrecover.diagnosis.verification import Expectation, run_verification_checks
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange
from fleetrecover.facts import NodeFacts, Problem, RunDir, RunManifest
from fleetrecover.model import Host
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey

RUN = "r20260101T000000Z-abcd"
DOWN = (container("exited"),)


def off(number: int) -> NodeFacts:
    name = f"etcd{number}"
    return NodeFacts(Host(name, f"10.0.0.{number}"), reachable=False, problem=Problem("unreachable", f"{name}: silent"))


def serves(number: int, **more: object) -> NodeFacts:
    said = status(number, healthy=True, leader=1)
    return node(number, log(number, [(2, 20)]), status=said, members=members(1, 2, 3), **more)


def test_three_voters_have_a_quorum_of_two() -> None:
    found = diagnose(survey(*(node(n, log(n, [(2, 20)]), containers=DOWN) for n in (1, 2, 3))), RecoverOptions())
    assert (len(found.voters), found.quorum) == (3, 2)
    assert replace(found, members=()).quorum == 0


def test_a_shared_membership_change_does_not_hide_an_extra_write() -> None:
    change = ConfChange(15, 2, "remove", 9)
    longer: Log = replace(log(1, [(2, 16)], commit=14, above=(change,)), above_commit={"conf-change": 1, "put": 1})
    assert has_extra_uncommitted_writes(longer, log(2, [(2, 15)], commit=14))


def test_the_error_of_the_first_member_that_cannot_be_queried_is_quoted() -> None:
    mute = [node(n, log(n, [(2, 20)]), status_problem=Problem("format", f"etcd{n}: no such option")) for n in (1, 2, 3)]
    found = diagnose(survey(*mute), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED and "could not be queried: etcd1: no such option" in found.why


def test_a_member_without_a_host_gets_no_advice_to_check_the_local_network() -> None:
    told = unaccounted_voters_finding(survey(off(1)), ["etcd9"], ())
    assert "check this machine first" not in told.advice


def test_an_alarm_on_one_member_fails_the_check_with_advice_to_recover() -> None:
    well = [serves(n, alarms=("NOSPACE 2",) if n == 2 else None) for n in (1, 2, 3)]
    [check] = [
        each
        for each in run_verification_checks(survey(*well), None, Expectation(("etcd1",), {})).checks
        if each.name == "no alarm"
    ]
    assert not check.ok and "`fleetrecover recover` will compact" in check.hint


def test_a_failed_data_probe_on_a_dead_host_does_not_block() -> None:
    unseen = node(2, None, log_problem=Problem("format", "no answer"))
    for dead, waits in ((frozenset[str](), True), (frozenset({"etcd2"}), False)):
        assert (unreadable_data_finding(survey(node(1), unseen), RecoverOptions(dead), "etcd1") is not None) is waits


@pytest.mark.parametrize("survivor", ["etcd1", "etcd3", None])
def test_the_side_that_is_ahead_is_offered_first_whichever_survivor_is_named(survivor: str | None) -> None:
    better = node(3, log(3, [(2, 90)]), db=database(80, applied=90), containers=DOWN)
    advice = ahead_of_cluster_finding(survey(serves(1), serves(2), better), [better], survivor).advice
    assert advice.index("to recover from etcd3 (ahead)") < advice.index("to recover from etcd1, etcd2")


@pytest.mark.parametrize("original", [True, False])
def test_a_run_discards_only_the_data_that_it_has_backed_up(original: bool) -> None:
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
    keep = RunDir(RUN, f"/d/{RUN}", manifest, original=original)
    run = ActiveRun(RUN, "etcd1", "reset", has_moved_data=True, nodes=("etcd2",), started="", dead=())
    assert hosts_discarded_by_run(survey(off(1), node(2, run_dirs=(keep,))), run) == ({"etcd2"} if original else set())
