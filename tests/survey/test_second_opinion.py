"""A host that does not greet as SSH is dead only if its address is silent for a reachable node too."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import Mock

import pytest

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.errors import Refused, Unreachable
from fleetrecover.facts import Problem, Sighting
from fleetrecover.flows import session
from fleetrecover.flows.session import Observation
from fleetrecover.model import Fleet, Host
from fleetrecover.remote.reach import NotReady, _NoGreeting
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.second_opinion import with_peer_sightings
from tests.fakes import surveys
from tests.fakes.transport import FakeTransport, failed
from tests.survey.builders import sound

FLEET = Fleet("prod", (Host("etcd1", "10.0.0.1"), Host("etcd2", "10.0.0.2")))


def surveyed(error, ssh, client, peer, fleet=FLEET):
    answer = failed() if ssh is None else f"0 {ssh}\n1 {client}\n2 {peer}\n"
    transport = FakeTransport({"etcd1": {**sound(1), "peer-ports": answer}, "etcd2": error("etcd2", "no greeting")})
    return take_survey(fleet, transport, sleep=lambda _: None).node("etcd2")


@pytest.mark.parametrize(
    ("error", "answers", "kind"),
    [
        (_NoGreeting, ("silent", "silent", "silent"), "unreachable"),
        (_NoGreeting, ("refused", "silent", "silent"), "not-ready"),
        (_NoGreeting, ("silent", "silent", "open"), "not-ready"),
        (_NoGreeting, ("unknown", "unknown", "unknown"), "not-ready"),
        (_NoGreeting, (None, None, None), "not-ready"),
        (NotReady, ("silent", "silent", "silent"), "not-ready"),
        (Unreachable, ("silent", "silent", "silent"), "unreachable"),
        (Unreachable, ("unknown", "unknown", "unknown"), "unreachable"),
        (Unreachable, ("silent", "open", "silent"), "not-ready"),
    ],
)
def test_what_a_node_gets_from_the_address_decides(error, answers, kind):
    node = surveyed(error, *answers)
    assert (node.problem.kind, ssh_responds(node)) == (kind, kind == "not-ready")


def test_a_node_is_not_asked_about_an_address_that_would_be_its_own():
    forwarded = replace(FLEET, hosts=(FLEET.hosts[0], Host("etcd2", "127.0.0.1", port=2202)))
    assert surveyed(Unreachable, "open", "open", "open", forwarded).problem.kind == "unreachable"


def test_a_silent_address_is_waited_for_once_in_a_command():
    answers = {**sound(1), "peer-ports": "0 silent\n1 silent\n2 silent\n"}
    transport, memory = FakeTransport({"etcd1": answers, "etcd2": _NoGreeting("etcd2", "no greeting")}), ReadCache()
    kinds = [take_survey(FLEET, transport, cache=memory).node("etcd2").problem.kind for _ in range(2)]
    asked = [each for each in transport.asked if "10.0.0.2 22 " in each.command.script]
    assert (kinds, len(asked)) == (["unreachable"] * 2, 1)


def test_a_mute_client_port_shows_nothing_while_the_peer_port_is_filtered():
    mute = "CONNECTED exit 1\0CONNECTED exit 0"
    found = {}
    for peer in ("refused", "silent"):
        answers = {**sound(1), "peer-ports": f"0 silent\n1 open\n2 {peer}\n", "peer-cluster": mute}
        transport = FakeTransport({"etcd1": answers, "etcd2": Unreachable("etcd2", "no answer")})
        survey = take_survey(FLEET, transport, sleep=lambda _: None)
        found[peer] = survey.sightings[0].is_other_cluster
        assert "its etcd answers" not in survey.node("etcd2").problem.message
    assert found == {"refused": True, "silent": False}


@pytest.mark.parametrize(("kind", "is_kept"), [("unreachable", True), ("login", False)])
def test_the_sighting_of_a_late_host_is_dropped_once_it_has_greeted(kind, is_kept):
    late = surveys.node(2, reachable=False, cli_version=None, problem=Problem(kind, "late"))
    sighting = Sighting(address="10.0.0.2", host="etcd2", witness="etcd1", ssh="open")
    assert bool(with_peer_sightings(surveys.survey(surveys.node(1), late), [sighting]).sightings) is is_kept


def test_a_silent_address_is_tried_again_after_the_prompt(monkeypatch):
    ports = ["0 silent\n1 silent\n2 silent\n"]
    answers = {**sound(1), "peer-ports": lambda *_: ports[0]}
    transport = FakeTransport({"etcd1": answers, "etcd2": Unreachable("etcd2", "no answer")})
    flow = Mock(cache=ReadCache(), unasked=False)
    flow.survey_and_plan = lambda _: Observation(take_survey(FLEET, transport, cache=flow.cache), "r1", None)
    flow.confirm = lambda _: ports.insert(0, "0 open\n1 open\n2 open\n")
    flow.refuse_changed_plan.side_effect = Refused("changed")
    monkeypatch.setattr(session, "lock_nodes", lambda *_: nullcontext(Mock()))
    with pytest.raises(Refused):
        session.run_flow(flow, Mock())
    assert [ssh_responds(seen.survey.node("etcd2")) for seen in flow.refuse_changed_plan.call_args.args] == [
        False,
        True,
    ]
