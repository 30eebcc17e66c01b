"""The time of a revision where the nodes' clocks disagree."""

import pytest

from fleetrecover.etcd.clock import (
    LEASES,
    RevisionClock,
    drop_fast_clock_renewals,
    find_worst_clock_skew,
    parse_lease_renewal,
)
from fleetrecover.etcd.protobuf import encode_bytes_field, encode_number_field
from tests.fakes.history import stored

START = 10_000


def renewals(holders, wrong, seconds):
    """One renewal a second, so that a revision is its true time."""
    found = []
    for revision in range(START, START + 1200):
        holder = holders[revision % len(holders)]
        stamp = encode_number_field(1, revision + seconds * holder.startswith(wrong))
        spec = encode_bytes_field(1, holder.encode()) + encode_bytes_field(4, stamp)
        found.append(parse_lease_renewal(LEASES + holder.encode(), stored(spec=spec), revision))
    return found


def clock(found):
    return RevisionClock(((each.revision, each.time) for each in drop_fast_clock_renewals(found)), 1e9)


@pytest.mark.parametrize("seconds", [600, 45, -600])
@pytest.mark.parametrize("holders", ["b c a", "b c d e f g h i j a", "b c a a_manager a_scheduler a_operator"])
def test_one_wrong_clock_is_outvoted_and_named(holders, seconds):
    found = renewals(holders.split(), "a", seconds)
    for moment in (START + 20, START + 700, START + 1199):
        assert moment - 6 <= clock(found).last_revision_before(moment) < moment
        assert moment - 6 <= clock(found).time_of_revision(moment) <= moment
    assert find_worst_clock_skew(found)[seconds < 0].writer == "a"


@pytest.mark.parametrize("seconds", [600, -600])
def test_between_two_clocks_a_time_never_means_a_later_revision(seconds):
    assert clock(renewals(["a", "b"], "a", seconds)).last_revision_before(START + 700) < START + 700


def test_clocks_that_agree_all_count():
    found = renewals(["a", "b", "c"], "a", 0)
    assert list(drop_fast_clock_renewals(found)) == found and find_worst_clock_skew(found) is None
