"""`recover` clears the alarm NOSPACE, and the alarm CORRUPT only once the members were compared."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.advice import alarm_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import Survey
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import FreeSpace
from tests.diagnosis.builders import healthy_survey, with_node_facts


def alarmed(kind: str) -> Survey:
    seen = healthy_survey()
    for node in seen.nodes:
        [own] = node.containers
        status = replace(node.status, revision=12) if node.status else None
        seen = with_node_facts(seen, node.name, alarms=(f"{kind} 1", f"{kind} 2"), status=status, containers=(own,))
    return seen


def test_recover_frees_space_on_one_member_after_another_and_then_disarms_the_alarm() -> None:
    seen = alarmed("NOSPACE")
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r", started="")
    [lane] = plan.find_stage("space").lanes
    freed = [(step.node, step.last) for step in lane if isinstance(step, FreeSpace)]
    assert freed == [("n1", False), ("n2", False), ("n3", True)]
    assert any("history is compacted" in note for note in plan.notes)


def test_the_alarm_corrupt_stays_until_the_members_were_compared() -> None:
    seen = alarmed("CORRUPT")
    both = with_node_facts(seen, "n1", alarms=("CORRUPT 1", "NOSPACE 1"))
    assert {diagnose(each, RecoverOptions()).remedy for each in (seen, both)} == {Remedy.NONE}
    assert "could not be compared" in alarm_advice(seen, seen.nodes[0], ["CORRUPT"])


def test_an_alarm_that_every_member_reports_is_one_finding() -> None:
    found = [each for each in diagnose(alarmed("NOSPACE"), RecoverOptions()).findings if each.code == "alarm"]
    assert [each.message for each in found] == ["alarm NOSPACE of n1, 2"], "2 is a member that the list has not"


@pytest.mark.parametrize("runtime", ["docker", "podman", "systemd", "static-pod"])
def test_the_etcdctl_command_has_the_endpoint_and_the_certificates(runtime: str) -> None:
    seen = healthy_survey()
    [own] = seen.nodes[0].containers
    own = replace(own, tls=("/ca.pem", "/cert.pem", "/key.pem"), endpoint="https://127.0.0.1:2379", spec=None)
    manual_commands = runtime_of(replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime=runtime))).manual_commands
    line = manual_commands.etcdctl(own, "endpoint status")
    assert line.endswith("endpoint status") and " etcdctl " in line
    assert all(each in line for each in (own.endpoint, *own.tls))
