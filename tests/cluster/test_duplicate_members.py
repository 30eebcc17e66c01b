"""Two hosts hold one member's data: which host is the member, and what happens to the copy."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.diagnosis.rules import histories
from fleetrecover.etcd.log import Log
from fleetrecover.facts import NodeFacts
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, node, status, survey

EQUAL = log(1, [(2, 20)])
AHEAD = log(1, [(2, 25)])
EMPTY = log(1, [(9, 4)], writes=0)
"""Begun anew: in a later term, and nobody has written anything."""


def host(number: int, found: Log | None, *, healthy: bool = False) -> NodeFacts:
    """Member 1 is at home on etcd1."""
    said = status(number, healthy=True, leader=1) if healthy else None
    return node(number, found, status=said, containers=() if said is None else (container(),))


@pytest.mark.parametrize(
    ("one", "other", "run_dirs"),
    [
        (host(1, EQUAL), host(2, EQUAL), ("etcd1", "is at the member's peer URL")),
        (host(1, EQUAL), host(2, EQUAL, healthy=True), ("etcd2", "is healthy")),
        (host(1, EQUAL, healthy=True), host(2, EQUAL, healthy=True), (None, "")),
        (host(1, EQUAL), host(2, AHEAD), ("etcd2", "has at least as much data as the other")),
        (host(1, EQUAL, healthy=True), host(2, AHEAD), (None, "")),
        (host(2, EQUAL), host(3, EQUAL), ("etcd2", "has at least as much data as the other")),
        (host(2, EQUAL), host(3, AHEAD), ("etcd3", "has at least as much data as the other")),
        (host(2, None), host(3, EQUAL), (None, "")),
        (host(2, EQUAL), host(3, None), (None, "")),
        (host(1, EMPTY), host(2, EQUAL), ("etcd2", "has at least as much data as the other")),
    ],
)
def test_the_host_with_less_data_is_never_chosen_as_the_member(
    one: NodeFacts, other: NodeFacts, run_dirs: tuple[str | None, str]
) -> None:
    """Its disk may have been wiped and bootstrapped again."""
    for pair in ((one, other), (other, one)):
        found, why = histories._choose_real_member(*pair)
        if run_dirs[1] == "has at least as much data as the other" and one.log is other.log:
            assert found is pair[0]
        else:
            assert (found and found.name, why) == run_dirs


@pytest.mark.parametrize(
    ("one", "other", "ahead"),
    [
        (EQUAL, EQUAL, None),
        (EQUAL, AHEAD, "etcd2"),
        (AHEAD, EQUAL, "etcd1"),
        (EMPTY, EQUAL, "etcd2"),
        (EQUAL, EMPTY, "etcd1"),
        (None, EQUAL, None),
        (EQUAL, None, None),
    ],
)
def test_the_copy_with_writes_that_the_other_lacks_is_ahead(
    one: Log | None, other: Log | None, ahead: str | None
) -> None:
    found = histories._node_with_newer_wal(host(1, one), host(2, other))
    assert (found and found.name) == ahead


def test_both_recoveries_are_offered_if_the_healthy_copy_has_less_data() -> None:
    there = survey(host(1, EQUAL, healthy=True), host(2, AHEAD), host(3, None))
    [found] = histories.duplicate_host_findings(there)
    assert found.advice.count("to recover from") == 2


def test_both_recoveries_are_offered_for_two_rebootstrapped_copies() -> None:
    other = log(1, [(8, 5)], writes=0)
    [found] = histories.duplicate_host_findings(survey(host(1, EMPTY), host(2, other)))
    assert found.advice.count("to recover from") == 2


def test_only_hosts_of_the_same_cluster_are_assigned_to_a_side() -> None:
    foreign = log(3, [(2, 20)], cluster=8)
    one, other = host(1, EQUAL), host(2, log(1, [(2, 9), (3, 20)]))
    sides = histories._split_into_histories(
        survey(one, other, host(3, foreign), host(4, None), host(5, log(5, [(2, 20)]))), one, other
    )
    assert [side.host_names for side in sides] == ["etcd1, etcd5", "etcd2"]


def test_data_in_a_runs_backup_is_not_a_duplicate() -> None:
    def moved(**more: Any) -> bool:
        found = replace(host(2, EQUAL), **more)
        assert found.data is not None
        return histories._was_data_moved_away(replace(found, data=replace(found.data, has_member=False)))

    assert moved()
    assert not moved(status=status(2))
    assert not histories._was_data_moved_away(host(2, EQUAL))


def test_a_peer_url_that_both_copies_advertise_does_not_decide() -> None:
    clone = replace(host(2, EQUAL), containers=(make_container(1, 3),))
    [found] = histories.duplicate_host_findings(survey(host(1, EQUAL), clone))
    assert "etcd1 has at least as much data as the other" in found.advice


def test_a_diverged_wal_is_not_moved_away_as_a_further_copy() -> None:
    found = histories.duplicate_host_findings(
        survey(host(1, EQUAL), host(2, EQUAL), host(3, log(1, [(2, 20)], salt=1)))
    )[0]
    assert "10.0.0.2" in found.advice and "10.0.0.3" not in found.advice


def test_a_copy_in_a_repairs_backup_is_renamed_inside_the_run_directory() -> None:
    kept = replace(host(2, None), log=EQUAL, run_dirs=(reset_run_dir("r1", "repair", original=True),))
    [found] = histories.duplicate_host_findings(survey(host(1, EQUAL), kept))
    assert "mv /k/r1/original /k/r1/copy" in found.advice
