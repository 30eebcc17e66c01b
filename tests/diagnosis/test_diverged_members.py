"""Members that have writes which the serving cluster lacks, or that no longer apply writes."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.endings.conclusion import conclude_from_diagnosis
from fleetrecover.facts import Hashes
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.worlds import outage_series
from tests.worlds.builders import (
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
)
from tests.worlds.disks import WRITE, Entry
from tests.worlds.outage_series import on_disks


def test_members_that_have_lost_their_wal_and_apply_no_write_are_not_healthy() -> None:
    """With a new WAL beside an old database, etcd answers reads but skips writes up to the old applied index."""
    nodes = []
    for number in (1, 2, 3):
        said = replace(surveys.status(number, healthy=True, leader=1, commit=8), revision=31)
        known = {"status": said, "members": surveys.members(1, 2, 3), "alarms": (), "hostname": f"etcd{number}"}
        begun = log(number, [(1, 3), (2, 5)], commit=7, writes=0)
        nodes.append(surveys.node(number, begun, db=surveys.database(31, applied=38), **known))
    seen = surveys.survey(*nodes)
    alike = Hashes(31, {node.name: (7, -1) for node in seen.nodes}, ())
    found = conclude_from_diagnosis(seen, diagnose(seen, RecoverOptions()), alike, RecoverOptions())
    assert found.exit_code != 0, found.diagnosis.why


@pytest.mark.parametrize("hours_later", [False, True])
def test_writes_acknowledged_without_the_survivor_are_kept_even_if_its_wal_was_longer(
    hours_later: bool,
) -> None:
    """n1 has 40 uncommitted writes and n2 and n3 committed 30 others, so revisions alone cannot rank the sides."""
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
        outage_series.compacted(leader)
    on(made, *others)
    before = on_disks(made)
    looked, back = say(made, "diagnose"), say(made, "recover")
    for run in sorted({run for host in made.hosts for run in host.kept}):
        say(made, "clean", run=run)
    told = f"diagnose {looked.code}, recover {back.code} {back.message}"
    assert on_disks(made) == before, (
        f"{told}: {len(before - on_disks(made))} acknowledged writes are on no disk any more"
    )


def test_a_returned_member_whose_writes_are_all_in_the_cluster_is_repaired() -> None:
    """This holds even if no run directory or WAL creation time shows that it joined after the reset."""
    made = serving(3)
    off(made, "n2", "n3")
    say(made, "recover", "n2", "n3")
    made.client_writes(5)
    for name in ("n2", "n3"):
        outage_series.new_machine(made, made.host(name))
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
