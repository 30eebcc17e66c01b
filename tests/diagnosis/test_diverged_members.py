"""Members that have writes which the serving cluster lacks, or that no longer apply writes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.verification import Hashes
from fleetrecover.planning.conclusion import combine
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.worlds import lives
from tests.worlds.disks import WRITE, Entry
from tests.worlds.lives import on_disks
from tests.worlds.typed import (
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
)


def test_members_that_have_lost_their_wal_and_apply_no_write_are_not_healthy() -> None:
    """GRAVE. The WALs had a disk of their own, which was lost on all three; etcd has begun new ones beside the old databases.
    It answers every read, and applies no write before its log is as long as the old one was: each put times out (tried on
    real etcd 3.4.23 and 3.5.16, from which these numbers are). `diagnose` and `verify`: 0, "healthy", "Nothing to do".
    """
    nodes = []
    for number in (1, 2, 3):
        said = replace(surveys.status(number, healthy=True, leader=1, commit=8), revision=31)
        known = {"status": said, "members": surveys.members(1, 2, 3), "alarms": (), "hostname": f"etcd{number}"}
        begun = log(number, [(1, 3), (2, 5)], commit=7, writes=0)
        nodes.append(surveys.node(number, begun, db=surveys.database(31, applied=38), **known))
    seen = surveys.survey(*nodes)
    alike = Hashes(31, {node.name: (7, -1) for node in seen.nodes}, ())
    found = combine(seen, diagnose(seen, RecoverOptions()), alike, RecoverOptions())
    assert found.exit_code != 0, found.diagnosis.why


@pytest.mark.parametrize("hours_later", [False, True])
def test_who_acknowledged_without_the_survivor_is_told_of_though_the_survivors_own_tail_was_longer(
    hours_later: bool,
) -> None:
    """GRAVE. n1 led, and was cut off: 40 writes are in its log alone, and nobody was told that they are safe. n2 and n3 went
    on, and acknowledged 30. Then they burn, as it seems, and the cluster is reset from n1, which keeps its tail. When they are
    back, they have fewer revisions than the reset went on from: "mends what is missing", 0, "recovered", and `clean` removes
    the 30 without a question. Numbers tell only who has more of one history: here both are 20 long in common, and have parted
    before the reset. Before `had_no_more` the two sides were shown, as long as the logs reached back to there.
    """
    made = serving(3)
    leader = made.leader()
    assert leader is not None
    others = [host.name for host in made.hosts if host is not leader]
    for name in others:
        made.power(made.host(name), "cut")
    assert leader.disk is not None
    tail = (Entry(leader.disk.term, WRITE, 500_000 + number) for number in range(40))
    leader.disk = replace(leader.disk, entries=(*leader.disk.entries, *tail))
    off(made, leader.name)
    on(made, *others)
    made.client_writes(30)
    off(made, *others)
    on(made, leader.name)
    assert say(made, "recover", *others).code == 10
    made.client_writes(50)
    if hours_later:
        lives.compacted(leader)
    on(made, *others)
    before = on_disks(made)
    looked, back = say(made, "diagnose"), say(made, "recover")
    for run in sorted({run for host in made.hosts for run in host.kept}):
        say(made, "clean", run=run)
    told = f"diagnose {looked.code}, recover {back.code} {back.message}"
    assert on_disks(made) == before, (
        f"{told}: {len(before - on_disks(made))} acknowledged writes are on no disk any more"
    )


def test_a_host_whose_every_write_serves_is_no_other_side() -> None:
    """n3 came in after the reset, served for a while, was removed as dead, and is back. All that it has is in what serves: "n1,
    n2 serve, but n3's data has what was decided and is not there ... an earlier reset has forked the cluster", 12, and nothing
    is done before a good disk is moved away by hand. It is taken for one that was away when the reset went on without it, since
    no run's directory says otherwise (it was cleaned away; or RKE has brought the host in), and no birth of its WAL directory
    is known: `stat -c %W` knows none before coreutils 8.31, so on CentOS 7, RHEL 8, Ubuntu 20.04.
    """
    made = serving(3)
    off(made, "n2", "n3")
    say(made, "recover", "n2", "n3")
    made.client_writes(5)
    for name in ("n2", "n3"):
        lives.new_machine(made, made.host(name))
    joined = say(made, "recover").plans[-1].run
    made.client_writes(5)
    assert say(made, "clean", run=joined).code == 0
    off(made, "n3")
    made.client_writes(5)
    assert say(made, "recover", "n3").code == 10
    made.client_writes(5)
    on(made, "n3")
    there, serves = made.host("n3").disk, made.host("n1").disk
    assert there is not None and serves is not None and there.writes < serves.writes
    back = say(made, "recover")
    assert back.code == 0, f"{back.code} {back.message}"
