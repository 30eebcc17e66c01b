"""States that no generator draws, from a fifth audit by hand: each was answered wrongly.

Most are sequences of commands typed into a world of `tests/worlds`, whose flows are those of the program.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

import fleetrecover.recover
from fleetrecover.decide.diagnosis import diagnose
from fleetrecover.decide.words import Wish
from fleetrecover.facts import Certificate
from fleetrecover.model import Fleet
from fleetrecover.model import Host as Address
from fleetrecover.snapshots import prune
from fleetrecover.snapshots.catalogue import make_catalogue
from tests.apply.test_reseed import LocalTransport
from tests.fakes import surveys
from tests.fakes.nodes import address
from tests.snapshots.test_prune import HOURS, START, file, scheduled
from tests.worlds import hosts as hosts_of
from tests.worlds import lives
from tests.worlds import world as world_of
from tests.worlds.disks import ADD, EMPTY, WRITE, Disk, Entry
from tests.worlds.history import CLUSTER
from tests.worlds.hosts import Host, own_container
from tests.worlds.lives import on_disks
from tests.worlds.seams import Answer, Clock, Command, type_in
from tests.worlds.typed import off, on, product, say, stopped, wiped  # noqa: F401 - pytest finds the fixture by its name
from tests.worlds.world import Hazard, World


def serving(size: int, writes: int = 20) -> World:
    return lives.serving(size, random.Random("a fifth audit"), writes)


# --- where histories part ---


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


# --- a snapshot that RKE has restored ---


def restored_by_rke(made: World, writes: int) -> None:
    """`rke etcd snapshot-restore`, or Rancher's: all get a snapshot with the first so many writes.

    Cluster and member ids are what they were: they are made of the peer URLs and of the token, which is `etcd-cluster-1` each
    time (tried on real etcd 3.4.23 and 3.5.16).
    """
    members = [Entry(1, ADD, host.number, host.number) for host in made.hosts]
    had = [Entry(2, WRITE, number) for number in sorted(made.acknowledged)[:writes]]
    entries = (*members, Entry(2, EMPTY), *had)
    for host in made.hosts:
        for container in host.containers:
            made.stop(host, container.id)
        host.disk = Disk(CLUSTER, host.number, entries, 2, 0, len(entries), applied=len(entries))
    for host in made.hosts:
        for container in host.containers:
            made.start(host, container.id)
    made.settle()
    assert made.leader() is not None


def recovered_and_restored(since: int) -> tuple[World, str]:
    """A recovery, whose run keeps 60 writes; then RKE restores a snapshot with 5 of them, and clients write."""
    made = serving(3, writes=60)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    restored_by_rke(made, 5)
    made.client_writes(since)
    return made, run


def test_an_undo_does_not_take_a_cluster_for_its_own_that_rke_has_restored_since() -> None:
    """GRAVE. A cluster is known by its id alone, and RKE's restores have the same id. Since the revision is lower than the
    run's, it counts nothing as written since: `undo` takes 20 acknowledged writes out of service, and says only that 35
    revisions "come back".
    """
    made, run = recovered_and_restored(since=20)
    undone = say(made, "undo", run=run)
    assert undone.code == 20, f"undo {undone.code}: {undone.message}, and 20 acknowledged writes serve no more"


def test_clean_asks_for_what_rke_has_rolled_back() -> None:
    """GRAVE. The same, when more was written since than the run keeps: more than 50 writes are in nothing that serves, and are
    removed without a question. Of a cluster with another id it is asked.
    """
    made, run = recovered_and_restored(since=80)
    before = on_disks(made)
    cleaned = say(made, "clean", run=run)
    assert cleaned.code == 20, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_clean_asks_for_what_a_cluster_that_was_begun_anew_has_never_had() -> None:
    """GRAVE. All disks are wiped, and etcd begins anew by its own `--initial-cluster-state=new`: with the same ids, too. As
    soon as it has as many revisions as the old one had, `diagnose` says 0, and `clean` removes the last copy of everything,
    without a question.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    wiped(made, "n1", "n2", "n3")
    for host in made.hosts:
        for container in host.containers:
            made.start(host, container.id)
    made.settle()
    made.client_writes(60)
    before = on_disks(made)
    cleaned = say(made, "clean", run=run)
    assert cleaned.code == 20, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


# --- a run that is open still ---


def interrupted(
    made: World, *dead: str, kind: str, name: str, where: Callable[[World, str], bool]
) -> tuple[World, str]:
    """`recover` in which that happens at the first moment that leaves such a state; the world then, and the run's id."""
    for effects in range(1, 80):
        tried = made.copy()
        tried.hazard = Hazard(effects, kind, name)
        answer = say(tried, "recover", *dead)
        if tried.hazard is None and where(tried, run := answer.plans[-1].run):
            return tried, run
    raise AssertionError("it never comes to that")


def test_what_a_reseed_gave_to_others_is_gone_on_with_when_its_survivor_has_lost_its_own() -> None:
    """GRAVE. A reseed serves, and is open still, since n3 was off at the end of it (for weeks, maybe); 30 writes more are
    acknowledged. Then n1, its survivor, loses /var/lib/etcd, and n3 its own. n2 has all. "n1's disk lacks what was decided, and
    n2's data is here now": "`fleetrecover undo RUN`, then `fleetrecover recover` goes on from the data of n2". That undo is
    refused, "if it may be lost whatever it is: --accept-loss unknown"; and it is just what takes n2's data away: "recovered",
    0, with what n1 had before the run.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    made, run = interrupted(
        made,
        kind="power",
        name="n3",
        where=lambda then, run: then.leader() is not None and not then.host("n1").kept[run].finished,
    )
    made.client_writes(30)
    on(made, "n3")
    wiped(made, "n1", "n3")
    best = made.host("n2").disk
    assert best is not None
    answer, typed = say(made, "recover"), []
    if answer.code not in (0, 10):
        for whatever in (False, True):
            undone = type_in(made, Command("undo", run=run, whatever=whatever))
            typed.append(f"{undone.command}: {undone.code}")
        typed.append(f"recover: {say(made, 'recover').code}")
    leader = made.leader()
    assert leader is not None and leader.disk is not None
    lost = len(best.writes - leader.disk.writes)
    assert not lost, f"{answer.message} -> {answer.hints[0][0]}; {typed}: {lost} acknowledged writes serve no more"


def test_data_that_an_undo_has_put_back_is_not_denied() -> None:
    """n2 was off when a run was undone; n1 has its data back, served on with n3, and 30 writes more were acknowledged. Now n3
    is gone, and n2 is back, where the run is open: "has chosen n1, and data was moved, but nothing is left there of its data":
    "its data lies ready beside that of n2: mv ...", which is the copy from before the undo, and makes a second history. `undo
    RUN` again would end it, and nobody says so.
    """
    made = serving(3)
    off(made, "n3")
    wiped(made, "n2")
    made, run = interrupted(
        made,
        "n3",
        kind="power",
        name="n2",
        where=lambda then, run: run in then.host("n2").kept and "work" in then.host("n2").kept[run].parts,
    )
    assert say(made, "undo", run=run).code == 21
    on(made, "n3")
    made.client_writes(30)
    off(made, "n3")
    on(made, "n2")
    possible = made.copy()
    say(possible, "undo", run=run)
    assert say(possible, "recover", "n3").code == 10
    again = say(made, "recover", "n3")
    told = f"{again.code} {again.message} -> {again.hints[0][0]}"
    assert again.code == 10 or f"fleetrecover undo {run}" in again.hints[0][0], told


# --- another bastion ---


def called(monkeypatch: pytest.MonkeyPatch, made: World, names: Mapping[int, str]) -> None:
    """From now on the inventory calls the hosts so."""
    at = {host.number: Address(names[host.number], address(host.number)) for host in made.hosts}
    monkeypatch.setattr(Host, "name", property(lambda host: names[host.number]))
    for module in (hosts_of, world_of):
        monkeypatch.setattr(module, "host_address", at.__getitem__)
    made.fleet = Fleet("world", tuple(at.values()))


def test_a_run_is_not_gone_on_with_from_another_host_that_has_its_survivors_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """GRAVE. `recover` was interrupted when n1's data lay aside, and n1 is off for a moment. On another bastion hosts.toml
    calls n2 "n1", and n1 "n2". Who is silent keeps the name that he had, which is now another's: "its survivor is n1"; without
    any `--dead` the cluster is begun from a disk that lacks 10 acknowledged writes, and serves: "with n1's data, the best that
    was at hand".
    """
    made = serving(5)
    off(made, "n2")
    made.client_writes(10)
    stopped(made)
    on(made, "n2")
    wiped(made, "n3", "n4", "n5")
    for effects in range(1, 60):
        tried = made.copy()
        tried.hazard = Hazard(effects, "interrupt")
        run = say(tried, "recover").plans[-1].run
        if all("original" in tried.host(name).kept[run].parts for name in ("n1", "n2")):
            break
    else:
        raise AssertionError("it never comes to that")
    assert all(host.disk is None for host in tried.hosts)
    off(tried, "n1")
    called(monkeypatch, tried, {1: "n2", 2: "n1", 3: "n3", 4: "n4", 5: "n5"})
    again = say(tried, "recover")
    leader = tried.leader()
    assert leader is None, f"{again.code} {again.message}: {len(leader.disk.writes) if leader.disk else 0} of 30 writes"


def test_of_two_open_runs_the_younger_is_gone_on_with_though_another_bastions_clock_was_ahead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The first run was begun on a laptop whose clock is 8 h ahead, and is undone everywhere but on n3, which was off. The
    second was interrupted when n1's data lay aside. Its id sorts after the first one's, since that was mended; but which run is
    open is still decided by `started`, which is each bastion's own time. So the dead first one is gone on with, and the second
    is never mentioned: 12, "nothing is left there of its data". With right clocks the same command ends well.
    """

    def second_recovery() -> Answer:
        made = serving(5)
        wiped(made, "n3", "n4", "n5")
        off(made, "n2")
        ahead.append("2026-01-01T20:00:00Z" if wrong else "")
        made, run = interrupted(
            made,
            "n2",
            kind="power",
            name="n3",
            where=lambda then, run: run in then.host("n3").kept and "work" in then.host("n3").kept[run].parts,
        )
        ahead.clear()
        assert say(made, "undo", run=run).code == 21
        made, _ = interrupted(
            made,
            *("n2", "n3"),
            kind="interrupt",
            name="",
            where=lambda then, run: then.host("n1").disk is None and "original" in then.host("n1").kept[run].parts,
        )
        on(made, "n3")
        return say(made, "recover", "n2")

    ahead: list[str] = []
    monkeypatch.setattr(fleetrecover.recover, "now", lambda: next((moment for moment in ahead if moment), Clock.now()))
    wrong = False
    assert second_recovery().code == 10
    wrong = True
    again = second_recovery()
    assert again.code == 10, f"{again.code} {again.message}"


def test_prune_keeps_the_last_snapshots_though_this_machines_clock_is_late(monkeypatch: pytest.MonkeyPatch) -> None:
    """GRAVE. It is typed on a laptop that is two hours late (its clock has local time, or it has slept). What was taken in
    those two hours is "yet to come", and so the oldest: `snapshot prune --keep 6` removes the last two snapshots, and keeps six
    older ones. How far the nodes' clocks are from ours is in every survey. `snapshot list` and `recover` call an older one the
    youngest, too.
    """
    late, now = 2 * HOURS, datetime.now(UTC)
    said = replace(surveys.status(1, healthy=True, leader=1), revision=1000)
    seen = surveys.survey(
        surveys.node(1, status=said, members=surveys.members(1), clock_offset=float(late))  # ahead of us by that
    )
    youngest = int((now - START + timedelta(seconds=late)).total_seconds()) - 60
    files = [replace(file("etcd1", scheduled(youngest - hour * HOURS)), revision=100 - hour) for hour in range(12)]
    monkeypatch.setattr(prune, "take_survey", lambda *_, **__: seen)
    monkeypatch.setattr(prune, "refuse_without_snapshots", lambda *_: None)
    monkeypatch.setattr(prune, "list_snapshots", lambda *_, **__: make_catalogue(files, now=now))
    monkeypatch.setattr("fleetrecover.snapshots.schedule.status", lambda *_: [])
    gone = prune.plan(seen.fleet, LocalTransport(), 6, 0, lambda *_: None).rows
    assert 100 not in [row.first.revision for row in gone], "the last snapshot that was taken goes"


# --- what starts by itself ---


def test_what_an_agent_has_made_since_starts_by_itself_after_an_undo_and_the_next_recovery() -> None:
    """`rke up` has made all containers anew after a recovery, as it does with each upgrade. `undo` takes them for what was made
    in the middle of the run, and leaves them without a restart policy; `recover` gives them their names back, and not that: 0,
    `verify`: 0, "Nothing to do". The next power cut takes the cluster away.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    for host in made.hosts:
        for container in list(host.containers):
            made.stop(host, container.id)
        anew = replace(own_container(host.number, 3, made.version), id=f"rke{host.number}")
        host.containers = [anew]
        made.start(host, anew.id)
    made.settle()
    assert say(made, "verify").code == 0 and made.leader() is not None
    assert (say(made, "undo", run=run).code, say(made, "recover").code) == (0, 0)
    looked = say(made, "verify")
    off(made, "n1", "n2", "n3")
    on(made, "n1", "n2", "n3")
    assert made.leader() is not None or looked.code != 0, f"verify {looked.code}, and nothing starts after a reboot"


def test_certificates_that_are_not_valid_yet_are_no_reason_to_renew_them() -> None:
    """After the power cut all clocks are years behind (no battery, no NTP yet). "certificate is not valid before 2025-06-01":
    "renew it (RKE: `rke cert rotate`), then give the same command again". A new one is no older, so it is said again. That the
    clocks are wrong is known, and stands below as a warning.
    """
    made = serving(3)
    stopped(made)
    early = Certificate(
        "/c.pem",
        "kube-etcd",
        not_before="2025-06-01T00:00:00Z",
        not_after="2035-06-01T00:00:00Z",
        expired=True,
        names=(),
        key_matches=True,
        ca_matches=True,
    )
    seen = made.survey()
    behind = -6 * 365 * 86400.0
    seen = replace(seen, nodes=tuple(replace(node, certificates=(early,), clock_offset=behind) for node in seen.nodes))
    found = diagnose(seen, Wish())
    first = found.refusal or found.cause
    assert first is None or "chrony" in first.advice or "clock" in first.advice, f"{first.message} -> {first.advice}"
