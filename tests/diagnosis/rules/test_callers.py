"""An etcd outside the inventory that calls a healthy member, beside the monitor that looks like one."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.etcd.symptoms import Rejection, Symptoms, parse_log_symptoms
from fleetrecover.facts import Problem, RunDir, RunManifest
from fleetrecover.inventory.from_node import draft_from_node
from tests.fakes import surveys
from tests.fakes.logs import log

MISMATCH = Symptoms(rejections=(Rejection("", "cluster ID mismatch", on_peer_port=True),))
PEER, MONITOR = "10.9.0.3", "10.9.0.99"
CALLED = {"peer_callers": (PEER, MONITOR), "answering_callers": (PEER,)}


def member(number, voters, **facts):
    serving = {"status": surveys.status(number, healthy=True, leader=1), "members": surveys.members(*voters)}
    return surveys.node(number, log(number, [(2, 20)], voters=voters), **serving, **facts)


def alone(**facts):
    return member(1, (1,), **facts)


def diagnosed(*nodes):
    found = diagnose_and_verify(surveys.survey(*nodes), RecoverOptions()).diagnosis
    return found, next((each for each in found.findings if each.code == "peer-rejected"), None)


@pytest.mark.parametrize("symptoms", [MISMATCH, Symptoms(), None], ids=["logged", "not logged", "log unread"])
def test_one_answering_caller_blocks_a_sole_member(symptoms):
    found, finding = diagnosed(alone(symptoms=symptoms, **CALLED))
    assert (found.verdict, found.remedy, found.cause) == (Verdict.UNDETERMINED, Remedy.BLOCKED, finding)
    assert f'address = "{PEER}"' in finding.advice
    assert MONITOR not in finding.message + finding.advice


@pytest.mark.parametrize("callers", [(), (MONITOR,), None])
def test_a_sole_member_that_no_etcd_calls_is_healthy(callers):
    assert diagnosed(alone(symptoms=Symptoms(), peer_callers=callers))[0].verdict is Verdict.HEALTHY


@pytest.mark.parametrize(("callers", "says"), [((PEER,), PEER), (("127.0.0.1",), "127.0.0.1"), (None, "not be read")])
def test_rejections_count_if_no_callers_peer_port_answers(callers, says):
    found, finding = diagnosed(alone(symptoms=MISMATCH, peer_callers=callers))
    assert (found.verdict, found.cause) == (Verdict.UNDETERMINED, finding)
    assert says in finding.message


def test_rejections_have_ended_once_nobody_is_connected():
    assert diagnosed(alone(symptoms=MISMATCH, peer_callers=()))[0].verdict is Verdict.HEALTHY


def test_a_full_database_is_cured_beside_a_caller():
    found, finding = diagnosed(alone(alarms=("NOSPACE",), **CALLED))
    assert (found.verdict, found.remedy, found.cause) == (Verdict.UNDETERMINED, Remedy.REPAIR, None)
    assert PEER in finding.message


@pytest.mark.parametrize("facts", [{"containers": ()}, {}], ids=["no container", "crash-looping"])
def test_no_wiped_host_is_added_to_a_sole_member_that_is_called(facts):
    wiped = replace(surveys.node(2, **facts), log_problem=Problem("missing", "no WAL there"))
    found, finding = diagnosed(alone(**CALLED), wiped)
    assert (found.remedy, found.cause) == (Remedy.BLOCKED, finding)
    assert diagnosed(alone(peer_callers=()), wiped)[0].remedy is Remedy.REPAIR


def test_an_open_run_is_not_blocked_by_a_caller():
    run_dir = RunDir("r1", "/k/r1", RunManifest("r1", "prod", "", surveys.TAKEN, "repair"))
    found, __ = diagnosed(alone(run_dirs=(run_dir,), **CALLED))
    assert found.remedy is Remedy.FINISH


def test_a_host_of_the_inventory_that_runs_an_etcd_may_be_one_caller():
    running = surveys.node(2, log(2, [(2, 10)], voters=(1,)))
    assert diagnosed(alone(symptoms=MISMATCH, **CALLED), running)[1] is None
    two = (PEER, "10.9.0.4")
    assert diagnosed(alone(peer_callers=two, answering_callers=two), running)[1] is not None


def test_a_whole_cluster_that_a_forgotten_member_calls_is_only_warned_of_and_still_repaired():
    first, second, third = (member(number, (1, 2, 3), symptoms=MISMATCH, **CALLED) for number in (1, 2, 3))
    found, finding = diagnosed(first, second, third)
    assert (found.verdict, found.cause) == (Verdict.DEGRADED, None) and PEER in finding.message
    stopped = replace(third, status=None, containers=tuple(replace(each, state="exited") for each in third.containers))
    assert diagnosed(first, second, stopped)[0].remedy is Remedy.REPAIR


@pytest.mark.parametrize(
    "line",
    [
        '{"level":"warn","msg":"failed to find remote peer in cluster","remote-peer-id-from":"2"}',
        "E | rafthttp: failed to find member 2 in cluster 1",
    ],
)
def test_a_peer_that_is_not_found_counts_only_for_a_sole_member(line):
    """A member that has just joined logs the same line."""
    facts = {"symptoms": parse_log_symptoms(f"@1000 {line}\n" * 5, 1001), "peer_callers": None}
    assert diagnosed(alone(**facts))[0].verdict is Verdict.UNDETERMINED
    assert diagnosed(*(member(number, (1, 2, 3), **facts) for number in (1, 2, 3)))[1] is None


def test_only_answering_callers_are_comments_in_a_new_inventory():
    draft = draft_from_node(alone(**CALLED), "prod")
    assert (len(draft.rows), [row.address for row in draft.candidates]) == (1, [PEER])


def test_a_rejected_caller_is_a_comment_of_the_inventory_although_its_port_is_hidden():
    draft = draft_from_node(alone(symptoms=MISMATCH, peer_callers=(PEER, "127.0.0.1")), "prod")
    assert [row.address for row in draft.candidates] == [PEER]
