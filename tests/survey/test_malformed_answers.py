"""One odd node among sound ones, in every command that looks: it is a row with a problem, and the others are as they are."""

from typing import Any

import pytest

from fleetrecover.apply.lease import LeaseHolder, NodeLease
from fleetrecover.cluster.runs import run_paths
from fleetrecover.errors import FormatError, OddAnswer, RemoteError, TooMuch, Undetermined
from fleetrecover.facts import NodeFacts
from fleetrecover.flows.verification import verify_cluster
from fleetrecover.model import Fleet, Host
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.shell import actions
from fleetrecover.shell.probes import read_machine_identity
from fleetrecover.snapshots import schedule
from fleetrecover.snapshots.listing import list_snapshots
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from tests.fakes.transport import FakeTransport, failed
from tests.survey.builders import INSPECT, odd, sound

HOSTS = tuple(Host(f"etcd{number}", f"10.0.0.{number}") for number in (1, 2, 3))
FLEET = Fleet("prod", HOSTS)


def fleet_with(answers: Any) -> FakeTransport:
    """Three nodes of which the second is odd."""
    return FakeTransport({"etcd1": sound(1), "etcd2": answers, "etcd3": sound(3)})


def fine(node: NodeFacts) -> bool:
    """Whether a sound node was seen as it is."""
    return node.is_accessible and node.hostname == node.name and len(node.containers) == 1 and node.data is not None


@pytest.mark.sampled(first=12)
@pytest.mark.parametrize("seed", range(60))
def test_a_node_with_malformed_responses_still_has_a_survey_row(seed: int) -> None:
    found = take_survey(
        FLEET, fleet_with(odd(f"survey {seed}")), sleep=lambda _: None, clock=iter(range(9**9)).__next__
    )
    assert [node.name for node in found.nodes] == ["etcd1", "etcd2", "etcd3"]
    assert fine(found.nodes[0])
    assert fine(found.nodes[2])
    assert found.nodes[1].reachable, "it answers: it can never be declared dead for what it says"


@pytest.mark.sampled(first=7)
@pytest.mark.parametrize("seed", range(40))
def test_snapshot_list_status_and_verify_tolerate_a_malformed_node(seed: int) -> None:
    listed = list_snapshots(FLEET, fleet_with(odd(f"list {seed}")))
    assert {name for name, _ in listed.problems} <= {"etcd2"}
    rows = schedule.query_schedule_statuses(FLEET, fleet_with(odd(f"status {seed}")))
    assert [row.node for row in rows] == ["etcd1", "etcd2", "etcd3"]
    assert not rows[0].problem
    assert not rows[2].problem
    seen, verification = verify_cluster(FLEET, fleet_with(odd(f"verify {seed}")))
    assert not verification.ok
    assert fine(seen.nodes[0])


@pytest.mark.parametrize(
    ("probe", "answer"),
    [
        ("machine", "clock=inf\nuid=nan\n"),
        ("containers", '[{"State":[1]}]'),
        ("containers", INSPECT.replace('"Labels": {}', '"Labels": ["x"]')),
        ("containers", INSPECT.replace('"Cmd"', '"Env": 5, "Cmd"')),
        ("images", '[{"Id": 5}]'),
        ("data-listing", "real=/d\nsize=inf\n"),
        ("data-listing", "[" * 9999),
        ("data-listing", ""),
    ],
)
def test_the_problem_names_the_probe(probe: str, answer: str) -> None:
    node = take_survey(FLEET, fleet_with({**sound(2), probe: answer})).node("etcd2")
    problems = [p for p in (node.problem, node.cli_problem, node.log_problem, node.status_problem) if p is not None]
    told = " ".join(p.message for p in problems)
    if probe == "machine":
        assert node.is_accessible, "its name and clock are not needed"
    else:
        assert any(word in told for word in (probe, "inspect", "data listing")), told
    if probe in ("containers", "images"):
        assert not node.is_accessible, "what runs there is not known, so nothing there can be stopped"


def test_a_node_that_sends_too_much_is_reachable_and_not_accessible() -> None:
    node = take_survey(FLEET, fleet_with(TooMuch("etcd2", "containers printed more than 1 bytes"))).node("etcd2")
    assert node.reachable
    assert not node.is_accessible
    assert node.cli_problem is not None
    assert "printed more than" in node.cli_problem.message


def test_an_internal_error_fails_one_node_in_a_read_and_the_command_in_a_write() -> None:
    def work(host: Host) -> str:
        if host.name == "etcd2":
            raise ZeroDivisionError("a fault of ours")
        return "fine"

    found = probe_hosts(HOSTS, work)
    assert [found["etcd1"], found["etcd3"]] == ["fine", "fine"]
    error = found["etcd2"]
    assert isinstance(error, OddAnswer)
    assert error.host == "etcd2"
    assert "ZeroDivisionError" in error.message
    assert "test_odd_nodes" not in error.message, "places are those of the program"
    with pytest.raises(ZeroDivisionError):
        fan_out(HOSTS, work)


def test_a_failed_probe_is_a_remote_error_naming_node_and_probe() -> None:
    reader = NodeReader(HOSTS[1], fleet_with({"*": failed(3, "no luck")}))
    with pytest.raises(FormatError, match="etcd2: machine: exit code 3: no luck") as caught:
        reader.read(read_machine_identity())
    assert isinstance(caught.value, RemoteError)
    assert caught.value.code == 12


def test_an_unreadable_lock_is_not_broken_and_other_locks_are_released() -> None:
    """Somebody holds etcd2, and what it says of the holder cannot be read: it is not broken, and etcd1 is let go."""
    nodes = take_survey(FLEET, fleet_with(sound(2))).nodes
    transport = fleet_with({"take-hold": actions.HELD, "*": "[" * 999})
    holder = LeaseHolder("t", "r1", "me", "here", 1, "1", "now")
    with (
        pytest.raises(Undetermined, match="nothing was changed"),
        NodeLease(transport, nodes, lambda node: run_paths(node, "r1"), holder, sleep=lambda _: None),
    ):
        pytest.fail("it was entered")
    assert "break-hold" not in transport.names("etcd2")
    assert transport.names("etcd1")[-1] == "release-hold"
