"""Which member is prompted to campaign after the start, and when the election timeout is awaited instead."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.facts import RESEED, RESET, NodeFacts, Survey
from fleetrecover.planning.recovery.election import (
    build_election_candidate,
    build_sole_voter_candidate,
    find_most_up_to_date_node,
)
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import AwaitQuorum, StartOriginal
from tests.fakes import logs
from tests.fakes.surveys import database
from tests.planning.builders import stopped_survey, with_node

ALL = ("n1", "n2", "n3")
FILES = {
    "cert-file": "/etc/kubernetes/ssl/p.pem",
    "key-file": "/etc/kubernetes/ssl/k.pem",
    "trusted-ca-file": "/etc/kubernetes/ca",
}


def secured(survey: Survey, name: str, **files: str) -> Survey:
    """The survey in which a member has files for its peers."""
    [own] = survey.node(name).containers
    assert own.spec is not None
    spec = require_container_spec(own.spec)
    more = tuple(f"--peer-{flag}={path}" for flag, path in (FILES | files).items() if path)
    spec = replace(spec, command=(*(spec.command or ()), *more))
    return with_node(survey, name, containers=(replace(own, spec=spec, config=EtcdConfig.from_spec(spec)),))


def peer_at(survey: Survey, url: str) -> Survey:
    """The survey in which the log of n1 has another peer URL for member 2."""
    log = survey.node("n1").log
    assert log is not None
    known = log.configuration_at_end
    members = tuple(replace(m, peer_urls=(url,)) if m.id == 2 else m for m in known.members)
    return with_node(survey, "n1", log=replace(log, configuration_at_end=replace(known, members=members)))


def test_the_candidate_is_called_at_its_own_peer_url_with_its_own_tls_files() -> None:
    survey = secured(stopped_survey(), "n1")
    found = build_election_candidate(survey, survey.node("n1"), 77, ALL)
    assert found is not None
    assert (found.url, found.term, found.votes, found.ports) == ("https://10.0.0.1:2380", 77, 1, (2380,))
    assert found.sender != found.member_id
    assert found.files.key == "/etc/kubernetes/ssl/k.pem"


@pytest.mark.parametrize("files", [{"key-file": ""}, {"trusted-ca-file": ""}, {"cert-file": "/nowhere/on/the/host"}])
def test_a_member_without_peer_tls_files_is_not_a_candidate(files: dict[str, str]) -> None:
    survey = secured(stopped_survey(), "n1", **files)
    assert build_election_candidate(survey, survey.node("n1"), 77, ALL) is None


def test_a_member_started_without_its_peers_is_not_a_candidate() -> None:
    survey = secured(stopped_survey(), "n1")
    assert build_election_candidate(survey, survey.node("n1"), 77, ["n1"]) is None


@pytest.mark.parametrize("url", ["http://10.0.0.2:2380", "https://10.0.0.2", "https://10.0.0.2:port"])
def test_a_peer_url_without_tls_or_a_valid_port_leaves_no_candidate(url: str) -> None:
    survey = peer_at(secured(stopped_survey(), "n1"), url)
    assert build_election_candidate(survey, survey.node("n1"), 77, ALL) is None


def test_a_member_on_a_bridge_network_is_not_a_candidate() -> None:
    survey = secured(stopped_survey(), "n1")
    [own] = survey.node("n1").containers
    survey = with_node(survey, "n1", containers=(replace(own, network="bridge"),))
    assert build_election_candidate(survey, survey.node("n1"), 77, ALL) is None


def test_the_member_with_the_highest_last_term_is_the_most_up_to_date() -> None:
    survey = stopped_survey(3, wiped=0)
    log = survey.node("n2").log
    assert log is not None
    survey = with_node(survey, "n2", log=replace(log, last=replace(log.last, term=9, index=1)))
    assert find_most_up_to_date_node(survey, ALL).name == "n2"


def test_a_reseed_calls_the_election_in_its_own_term() -> None:
    survey = secured(stopped_survey(3, 2), "n1")
    wish = RecoverOptions(method=RESEED)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r20260101T000000Z-abcd", started="", tool="")
    [wait] = [step for step in plan.steps if isinstance(step, AwaitQuorum)]
    assert wait.candidate is not None
    log = survey.node("n1").log
    assert log is not None
    assert wait.candidate.term > log.last.term + 10**8
    assert wait.candidate.votes == 1


def test_a_reset_calls_an_election_only_on_the_survivor() -> None:
    survey = secured(secured(stopped_survey(3, 2), "n1"), "n2")
    wish = RecoverOptions(method=RESET)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r20260101T000000Z-abcd", started="", tool="")
    [(node, found)] = [(s.node, s.candidate) for s in plan.steps if isinstance(s, StartOriginal) and s.candidate]
    assert (node, found.url, found.member_id, found.sender) == ("n1", "https://10.0.0.1:2380", 1, 1)
    assert (found.term, found.votes, found.ports) == (0, 0, (2380,))


@pytest.mark.parametrize(("dead", "votes"), [({"n2", "n3"}, 0), ({"n3"}, 1)])
def test_a_reseed_with_dead_hosts_still_calls_an_election(dead: set[str], votes: int) -> None:
    survey = secured(stopped_survey(3, 2), "n1")
    nodes = tuple(NodeFacts(node.host, reachable=False) if node.name in dead else node for node in survey.nodes)
    survey, wish = replace(survey, nodes=nodes), RecoverOptions(frozenset(dead), method=RESEED)
    plan = make_plan(survey, diagnose(survey, wish), wish, run="r20260101T000000Z-abcd", started="", tool="")
    assert [s.candidate.votes for s in plan.steps if isinstance(s, AwaitQuorum) and s.candidate] == [votes]


@pytest.mark.parametrize(("started", "votes"), [(2, 1), (3, 2), (5, 2)])
def test_a_candidate_waits_for_no_more_votes_than_it_needs_or_can_get(started: int, votes: int) -> None:
    survey = with_node(secured(stopped_survey(5), "n1"), "n1", db=replace(database(10), cluster_version="3.5.0"))
    found = build_election_candidate(survey, survey.node("n1"), 77, [each.name for each in survey.nodes[:started]])
    assert found is not None and (found.votes, found.sender) == (votes, 2)


def test_a_learner_is_not_a_candidate() -> None:
    survey = with_node(secured(stopped_survey(), "n1"), "n1", log=logs.log(1, [(2, 20)], voters=(2, 3), learners=(1,)))
    assert build_election_candidate(survey, survey.node("n1"), 77, ALL) is None


def test_a_member_with_a_plain_http_peer_url_in_the_wal_is_not_a_candidate() -> None:
    survey = peer_at(secured(stopped_survey(), "n2"), "http://10.0.0.2:2380")
    known = survey.node("n1").log
    assert known is not None
    survey = with_node(survey, "n2", log=replace(known, node_id=2))
    assert build_election_candidate(survey, survey.node("n2"), 77, ALL) is None


def test_a_member_that_advertises_plain_http_is_not_a_candidate_despite_tls_files() -> None:
    survey = secured(stopped_survey(), "n1")
    [own] = survey.node("n1").containers
    assert own.config is not None
    plain = replace(own, config=replace(own.config, advertise_peer_urls=("http://10.0.0.1:2380",)))
    survey = with_node(survey, "n1", containers=(plain,))
    assert build_sole_voter_candidate(survey, survey.node("n1")) is None


@pytest.mark.parametrize(
    ("version", "voters", "removed", "is_triggered"),
    [
        ("3.4.0", 3, (), True),
        ("3.4.0", 4, (), False),
        ("", 5, (), False),
        ("3.4.0", 5, (4, 5), True),
        ("3.5.0", 5, (), True),
    ],
)
def test_no_election_is_triggered_among_more_than_three_voters_before_3_5(version, voters, removed, is_triggered):
    survey = secured(stopped_survey(voters), "n1")
    survey = with_node(survey, "n1", db=replace(database(10), cluster_version=version))
    candidate = build_election_candidate(survey, survey.node("n1"), 77, ALL, removed=removed)
    assert (candidate is not None) is is_triggered
