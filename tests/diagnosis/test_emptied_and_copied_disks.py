"""Disks that were emptied and bootstrapped again, and disks that are copies of one member."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.histories import duplicate_host_findings
from fleetrecover.etcd.log import Log
from fleetrecover.survivor.choice import Choice, ProofKind, choose_survivor
from tests.diagnosis.builders import DOWN, unreachable_node
from tests.fakes.logs import candidate, log
from tests.fakes.surveys import container, database, node, status, survey
from tests.planning.builders import degraded_fleet, plan_for_fleet


def begun(snapshot: int, *, writes: int = 0) -> Log:
    return log(1, [(1, 5), (4, 7)], voters=(1,), removed=(2, 3, 4, 5), snapshot=(1, snapshot), writes=writes)


def test_a_crash_looping_wiped_member_is_fenced_and_backed_up_before_it_is_added() -> None:
    """It may bootstrap a new cluster before the fence, and the joiner must not start on that data."""
    fleet = degraded_fleet(3, 1)
    three = fleet.node("n3")
    assert three.container is not None
    three.container = replace(three.container, state="restarting")
    steps = [step for step in plan_for_fleet(fleet).steps if step.node == "n3"]
    assert [type(step) for step in steps if isinstance(step, s.Fence | s.BackUpData | s.AddMember)] == [
        s.Fence,
        s.BackUpData,
        s.AddMember,
    ]
    assert [step.part for step in steps if isinstance(step, s.BackUpData)] == ["discarded-unread"]


@pytest.mark.parametrize(
    ("snapshot", "writes", "proof"), [(5, 0, "best"), (6, 0, "all"), (5, 1, "all"), (0, 0, "best")]
)
def test_a_raft_snapshot_of_only_the_initial_members_proves_no_write(snapshot: int, writes: int, proof: str) -> None:
    choice = choose_survivor([candidate(begun(snapshot, writes=writes))], {})
    assert isinstance(choice, Choice)
    assert choice.proof is (ProofKind.BEST if proof == "best" else ProofKind.COMPLETE)


def test_a_wal_with_an_initial_snapshot_is_empty_only_if_its_database_is() -> None:
    assert Replica.from_node(node(1, begun(5), db=database(1), containers=(container("exited"),))).is_empty
    assert not Replica.from_node(node(1, begun(5), db=database(9))).is_empty
    assert not Replica.from_node(node(1, begun(5), db=None)).is_empty, "its database is not known"
    assert not Replica.from_node(node(1, begun(6), db=database(1))).is_empty


def test_an_empty_duplicate_of_a_member_is_not_offered_as_survivor() -> None:
    said = replace(status(1, healthy=True, leader=1), revision=1)
    empty = node(1, log(1, [(1, 3), (3, 4)], salt=9, writes=0), status=said, db=database(1))
    full = node(3, log(1, [(1, 3), (2, 8)], commit=10, writes=6), db=database(7), containers=DOWN)
    found = diagnose(survey(empty, unreachable_node(2), full), RecoverOptions(frozenset({"etcd2"})))
    assert found.cause is not None
    assert found.cause.code == "same-machine"
    assert found.cause.advice.startswith("to recover from etcd3: `fleetrecover recover --survivor etcd3 ")
    assert "to recover from etcd1" not in found.cause.advice


def test_all_copies_of_a_member_are_moved_away_by_one_command() -> None:
    """Data that is ahead, has diverged or belongs to another member is not included."""
    down = (container("exited"),)
    one, two, three = (node(n, log(1, [(2, 9)]), containers=down) for n in (1, 2, 3))
    assert three.data is not None
    both = 'for host in 10.0.0.2 10.0.0.3; do ssh $host "mv /var/lib/etcd/member /var/lib/etcd/member.copy"; done'
    alone = 'ssh 10.0.0.2 "mv /var/lib/etcd/member /var/lib/etcd/member.copy"'
    for third, line in (
        (three, both),
        (replace(three, log=log(1, [(2, 12)])), alone),
        (replace(three, log=log(1, [(1, 2), (3, 7)])), alone),
        (replace(three, data=replace(three.data, has_member=False)), alone),
        (node(3, log(3, [(2, 9)]), containers=down), alone),
    ):
        assert (
            f"etcd1 is at the member's peer URL. Move the copy away: `{line}`"
            in duplicate_host_findings(survey(one, two, third))[0].advice
        )
    known: dict[str, Any] = {"machine": "m", "boot": "b", "hostname": "h"}
    twice = survey(replace(one, **known), two, replace(three, **known))
    assert f"`{alone}`" in duplicate_host_findings(twice)[0].advice, "one machine under two names"
