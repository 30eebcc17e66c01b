"""The estimated duration of each method by data size, and the size at which a reset is preferred."""

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.planning.recovery.methods.estimates import TimeEstimates
from tests.golden.fleets import lost
from tests.planning.builders import plan_for_survey, with_database

MB = 1_000_000


@pytest.mark.parametrize("hosts", [2, 3, 5, 7])
def test_data_counts_as_large_above_a_size_threshold(hosts: int) -> None:
    large = [TimeEstimates(size * MB, hosts).is_too_large_to_reseed for size in range(0, 2000, 50)]
    assert not large[0] and large[-1] and large == sorted(large)


@pytest.mark.parametrize(("size", "method"), [(1 * MB, "reseed"), (111 * MB, "reset")])
def test_a_lone_survivor_with_a_large_database_is_reset(size, method) -> None:
    survey = with_database(lost(wiped=0, dead=2).survey(), size=size)
    assert plan_for_survey(survey, RecoverOptions(frozenset({"n2", "n3"}))).method.name == method


def test_data_that_is_sent_to_no_other_host_does_not_count_as_large() -> None:
    assert not TimeEstimates(2000 * MB, 1).is_too_large_to_reseed


def test_the_note_gives_the_link_speed_only_if_it_was_measured() -> None:
    note = "with 1,000 MB of database and WAL, a reset accepts writes sooner than a reseed"
    assert TimeEstimates(1000 * MB, 3).describe_slow_reseed() == note
    assert TimeEstimates(1000 * MB, 3, link=2_500_000).describe_slow_reseed() == f"{note} (20 Mbit/s)"


def test_a_wal_with_many_entries_counts_as_large() -> None:
    assert [TimeEstimates(10 * MB, 3, 30 * MB, entries=count).is_too_large_to_reseed for count in (5000, 60_000)] == [
        False,
        True,
    ]


def test_the_transfer_time_of_the_wal_counts_only_for_a_reseed() -> None:
    alone, beside = TimeEstimates(30 * MB, 3), TimeEstimates(30 * MB, 3, 330 * MB)
    assert beside.reseed_estimate.whole - alone.reseed_estimate.whole == pytest.approx(1.1 + 6)
    assert beside.reset_estimate.whole - alone.reset_estimate.whole == pytest.approx(1.1)
    assert (alone.is_too_large_to_reseed, beside.is_too_large_to_reseed) == (False, True)
