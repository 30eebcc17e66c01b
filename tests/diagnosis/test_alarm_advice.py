"""Against an alarm there is one line, which a shell reads as it was meant, whatever runs etcd."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.advice import alarm_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import Survey
from fleetrecover.runtime import runtime_of
from tests.diagnosis.test_verification import changed, whole

ROOM = ("compact 12", "--command-timeout=10m defrag --cluster", "alarm disarm")


def alarmed(kind: str) -> Survey:
    seen = whole()
    for node in seen.nodes:
        [own] = node.containers
        status = replace(node.status, revision=12) if node.status else None
        seen = changed(seen, node.name, alarms=(f"{kind} 1", f"{kind} 2"), status=status, containers=(own,))
    return seen


def test_room_is_made_in_one_line() -> None:
    seen = alarmed("NOSPACE")
    [line] = re.findall(r"`([^`]+)`", alarm_advice(seen, seen.nodes[0], ["NOSPACE", "NOSPACE"]))
    ssh, address, command = shlex.split(line)
    assert (ssh, address) == ("ssh", seen.nodes[0].host.address)
    told = [part.split(" etcdctl ")[1] for part in command.split(" && ")]
    assert told == list(ROOM)


def test_a_member_that_differs_is_looked_for_before_the_alarm_is_taken_away() -> None:
    seen = alarmed("CORRUPT")
    lines = re.findall(r"`([^`]+)`", alarm_advice(seen, seen.nodes[0], ["CORRUPT"]))
    assert lines[0] == "fleetrecover verify" and lines[-1].endswith('etcdctl alarm disarm"')


def test_what_every_member_tells_of_is_said_once() -> None:
    found = [each for each in diagnose(alarmed("NOSPACE"), RecoverOptions()).findings if each.code == "alarm"]
    assert [each.message for each in found] == ["alarm NOSPACE of n1, 2"], "2 is a member that the list has not"


@pytest.mark.parametrize("runtime", ["docker", "podman", "systemd", "static-pod"])
def test_etcd_is_asked_with_its_endpoint_and_its_certificates(runtime: str) -> None:
    seen = whole()
    [own] = seen.nodes[0].containers
    own = replace(own, tls=("/ca.pem", "/cert.pem", "/key.pem"), endpoint="https://127.0.0.1:2379", spec=None)
    hand = runtime_of(replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime=runtime))).hand
    line = hand.etcdctl(own, "endpoint status")
    assert line.endswith("endpoint status") and " etcdctl " in line
    assert all(each in line for each in (own.endpoint, *own.tls))
