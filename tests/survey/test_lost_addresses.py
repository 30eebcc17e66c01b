"""A sole member is healthy on its loopback. Its address counts as lost only if every witness agrees."""

import errno
import socket
from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.report.next_steps import next_steps_document
from fleetrecover.survey import lost_addresses
from fleetrecover.survey.causes import cause_probes_to_prefetch, collect_failure_causes
from fleetrecover.survey.reader import NodeReader
from tests.diagnosis.builders import container_with_flags
from tests.fakes.surveys import members, node, status, survey
from tests.fakes.transport import FakeTransport

OLD, NEW = "10.0.0.9", "10.0.0.1"
READY = "curl=0\nstatus=200\n"


@pytest.fixture(autouse=True)
def workstation(monkeypatch):
    """The attempts to connect to OLD. The host's own address answers."""
    connect = mock.Mock(side_effect=TimeoutError)
    monkeypatch.setattr(lost_addresses, "connect_tcp", lambda *to: connect(*to) if to[0] == OLD else mock.Mock())
    return connect


def surveyed(advertised=OLD, *, second=(), listed=None, count=1, network="host", rke=False, **answers):
    """Return the survey of a healthy member that listens on all addresses, and the probes beyond the prefetched ones."""
    own = container_with_flags("3.5.16")
    config = replace(
        own.config,
        advertise_client_urls=tuple(f"https://{each}:2379" for each in (advertised, *second)),
        advertise_peer_urls=(f"https://{advertised}:2380",),
    )
    labels = {"io.rancher.rke.container.name": "etcd"} if rke else {}
    own = replace(own, state="running", network=network, config=config, labels=labels)
    first, *others = members(*range(1, count + 1))
    first = replace(first, peer_urls=(f"https://{listed or advertised}:2380",))
    facts = node(1, containers=(own,), status=status(1, healthy=True, leader=1), members=(first, *others))
    facts = replace(facts, api_server="api_server" in answers)
    given = {"local-addresses": NEW, "own-address": "nowhere", "*": ""}
    transport = FakeTransport({"etcd1": given | {name.replace("_", "-"): each for name, each in answers.items()}})
    fleet, reader = survey(facts).fleet, NodeReader(facts.host, transport)
    reader.prefetch(cause_probes_to_prefetch(fleet, facts))
    prefetched = len(transport.asked)
    return survey(collect_failure_causes(fleet, reader, facts)), transport.names()[prefetched:]


def concluded(*arguments, **state):
    return diagnose_and_verify(surveyed(*arguments, **state)[0], RecoverOptions())


@pytest.mark.parametrize(
    "error", [TimeoutError(), OSError(errno.EHOSTUNREACH, ""), OSError(errno.ENETUNREACH, "")], ids=repr
)
def test_an_address_at_which_nothing_answers_is_lost(workstation, error):
    workstation.side_effect = error
    conclusion = concluded()
    assert conclusion.exit_code == 10 and OLD in conclusion.diagnosis.why
    assert workstation.call_args.args[:2] == (OLD, 2379)


@pytest.mark.parametrize("answer", [None, ConnectionRefusedError(errno.ECONNREFUSED, ""), PermissionError()], ids=repr)
def test_an_address_that_answers_the_workstation_or_was_not_tried_is_not_lost(workstation, answer):
    workstation.side_effect = answer
    assert concluded().exit_code == 0


@pytest.mark.parametrize(("state", "code"), [({}, 0), ({"api_server": "curl=7\nstatus=000\n"}, 10)])
def test_a_workstation_that_reaches_etcd_at_no_address_is_no_witness(monkeypatch, state, code):
    monkeypatch.setattr(lost_addresses, "connect_tcp", mock.Mock(side_effect=TimeoutError))
    assert concluded(**state).exit_code == code


@pytest.mark.parametrize(
    ("second", "state", "code"),
    [(NEW, {}, 0), ("etcd1", {}, 0), ("127.0.0.1", {}, 10), (NEW, {"api_server": "curl=7\nstatus=000\n"}, 10)],
    ids=["held", "a name", "loopback", "the API server is down"],
)
def test_a_second_advertised_address_that_works_keeps_the_member_healthy(second, state, code):
    assert concluded(second=[second], **state).exit_code == code


def test_a_listed_peer_url_that_is_forwarded_stays():
    assert concluded(NEW, listed=OLD, own_address="").diagnosis.remedy is Remedy.NONE


def test_a_real_refusal_is_an_answer(monkeypatch):
    monkeypatch.undo()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert lost_addresses._answers_workstation(*closed.getsockname())


def test_an_address_that_a_nat_forwards_for_the_host_is_not_lost(workstation):
    assert concluded(own_address="").exit_code == 0
    workstation.assert_not_called()


@pytest.mark.parametrize(
    "state",
    [
        *({"advertised": each} for each in ("localhost", "127.0.0.1", "0.0.0.0", "etcd", NEW)),
        {"local_addresses": f"{NEW} {OLD}"},
        {"local_addresses": ""},
        {"network": "bridge"},
        {"count": 3},
    ],
    ids=str,
)
def test_an_ordinary_member_is_not_judged_and_costs_no_round_trip(workstation, state):
    seen, probes = surveyed(**state)
    assert (seen.nodes[0].lost_peer_addresses, probes) == ((), [])
    workstation.assert_not_called()


@pytest.mark.parametrize(
    ("uses", "answer", "code"),
    [
        ("127.0.0.1:2379", READY, 0),
        (f"{OLD}:2379", READY, 0),
        ("etcd.example.org:2379", READY, 0),
        ("10.0.0.7:2379", READY, 10),
        ("127.0.0.1:4002", READY, 10),
        ("127.0.0.1:2379", "curl=7\nstatus=000\n", 10),
        ("127.0.0.1:2379", "unknown=no curl\n", 10),
    ],
)
def test_only_a_ready_api_server_that_uses_the_member_clears_it(uses, answer, code):
    assert concluded(api_server=f"etcd-servers=https://{uses}\n{answer}").exit_code == code


@pytest.mark.parametrize("rke", [False, True])
def test_the_advice_begins_with_a_check_and_leaves_every_command_to_the_operator(rke):
    seen, __ = surveyed(rke=rke)
    diagnosis = diagnose_and_verify(seen, RecoverOptions()).diagnosis
    advice = decide_next_steps(seen, diagnosis)
    commands = [each for each in next_steps_document(advice, None) if "`" in each["text"]]
    assert diagnosis.remedy is Remedy.NONE
    assert f"nc -vz {OLD} 2379" in commands[0]["text"] and all(each["needs_decision"] for each in commands)
    assert ("snapshot-restore" in advice.text) == rke


@pytest.mark.parametrize(
    ("advertised", "listed", "present", "remedy"),
    [
        (NEW, OLD, NEW, Remedy.REPAIR),
        (NEW, NEW, NEW, Remedy.NONE),
        (NEW, OLD, f"{NEW} {OLD}", Remedy.NONE),
        (NEW, "etcd", NEW, Remedy.NONE),
        ("etcd", OLD, NEW, Remedy.NONE),
    ],
)
def test_the_listed_peer_url_is_corrected_once_the_member_advertises_its_new_address(
    advertised, listed, present, remedy
):
    assert concluded(advertised, listed=listed, local_addresses=present).diagnosis.remedy is remedy
