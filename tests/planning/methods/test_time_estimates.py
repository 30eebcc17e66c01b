"""How long each way back takes by the size of the data, and which the plan prefers for it."""

from __future__ import annotations

import pytest

from fleetrecover.planning.methods.estimates import TimeEstimates

MB = 1_000_000


@pytest.mark.parametrize("hosts", [2, 3, 5, 7])
def test_there_is_a_size_from_which_on_writes_would_wait_too_long(hosts: int) -> None:
    large = [TimeEstimates(size * MB, hosts).large for size in range(0, 2000, 50)]
    assert not large[0] and large[-1] and large == sorted(large)


def test_nobody_waits_for_the_data_of_one_that_is_alone() -> None:
    assert not TimeEstimates(2000 * MB, 1).large


def test_a_quorum_is_writable_before_all_are_whole() -> None:
    ways = TimeEstimates(1100 * MB, 5)
    assert ways.quorum_first.writable == pytest.approx(ways.reseed.writable - 20), "two of four copies"
    assert ways.quorum_first.whole == ways.reseed.whole


def test_the_operator_is_told_only_what_was_measured() -> None:
    note = "with 1,000 MB of database and WAL, a reset accepts writes sooner than a reseed"
    assert TimeEstimates(1000 * MB, 3).told() == note
    assert TimeEstimates(1000 * MB, 3, link=2_500_000).told() == f"{note} (20 Mbit/s)"


def test_a_long_log_is_not_replayed_twice() -> None:
    assert [TimeEstimates(10 * MB, 3, 30 * MB, entries=count).large for count in (5000, 60_000)] == [False, True]


def test_a_log_is_only_sent_by_a_reseed() -> None:
    alone, beside = TimeEstimates(30 * MB, 3), TimeEstimates(30 * MB, 3, 330 * MB)
    assert beside.reseed.whole - alone.reseed.whole == pytest.approx(1.1 + 6)
    assert beside.reset.whole - alone.reset.whole == pytest.approx(1.1)
    assert (alone.large, beside.large) == (False, True)
