"""How far back the history reaches, from the names and times of the members' WAL segments."""

import threading

import pytest

from fleetrecover.checks.base import HistoryReach
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from fleetrecover.snapshots.reach import probe_history_reach
from tests.fakes import surveys
from tests.fakes.nodes import make_log
from tests.fakes.transport import FakeTransport, failed

SNAPSHOT = SnapshotCopy("etcd1", "/snapshots/old", "old", 1, 0.0, SnapshotState.WHOLE, index=5)


def wal_from(index):
    return f"64 /var/lib/etcd/member/wal/{1:016x}-{index:016x}.wal\n"


def transport_with(*listings):
    """Return a transport to three members. Member N closed its first segment at N * 1000 s."""
    return FakeTransport(
        {f"etcd{n}": {"member-files": each, "file-times": f"1 {n * 1000}"} for n, each in enumerate(listings, 1)}
    )


def reach(transport):
    nodes = [surveys.node(n, make_log(n, 3, 20), status=surveys.status(n, healthy=True, leader=1)) for n in (1, 2, 3)]
    return probe_history_reach(
        surveys.survey(*nodes), transport, Catalogue((SnapshotRow((SNAPSHOT,), newest=True),), None)
    )


def test_the_members_are_listed_in_parallel_and_the_longest_wal_counts(monkeypatch):
    transport = transport_with(wal_from(300), wal_from(100), wal_from(200))
    everybody = threading.Barrier(3)
    answer = transport.batch

    def batch(host, commands):
        if commands[0].name == "member-files":
            everybody.wait(timeout=30)
        return answer(host, commands)

    monkeypatch.setattr(transport, "batch", batch)
    assert reach(transport) == HistoryReach("", 0, 2000)


@pytest.mark.parametrize("answer", [failed(1, "no such directory"), ""], ids=["cannot be listed", "has no segment"])
def test_the_reach_is_unknown_without_the_segments_of_every_member(answer):
    assert reach(transport_with(wal_from(300), answer, wal_from(200))) is None
