"""States that no generator draws, from a third audit by hand: each was answered wrongly.

Most are sequences of commands typed into a world of `tests/worlds`, whose flows are those of the program.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.commands.snapshots import RestoreState
from fleetrecover.errors import InputError
from fleetrecover.facts import Survey
from fleetrecover.model import Fleet
from fleetrecover.model import Host as Address
from fleetrecover.snapshots import prune
from fleetrecover.snapshots.catalogue import make_catalogue
from fleetrecover.snapshots.restore import Means, Wanted, _Looker
from tests.apply.test_reseed import LocalTransport
from tests.fakes import surveys
from tests.fakes.nodes import address
from tests.snapshots.files import snapshot
from tests.snapshots.test_prune import HOURS, START, file, scheduled
from tests.worlds import hosts as hosts_of
from tests.worlds import lives
from tests.worlds import world as world_of
from tests.worlds.disks import ADD, EMPTY, WRITE, Disk, Entry
from tests.worlds.hosts import Host
from tests.worlds.lives import on_disks
from tests.worlds.seams import Answer
from tests.worlds.typed import new_machine, off, on, product, say, wiped  # noqa: F401 - pytest finds the fixture by its name
from tests.worlds.world import Hazard, World


def serving(size: int, writes: int = 10) -> World:
    return lives.serving(size, random.Random("third audit"), writes)


def disturbed(made: World, kind: str, name: str, where: Callable[[World, str], bool]) -> tuple[World, str]:
    """`recover` in which that happens to a host at the first moment that leaves such a state; the world then, and the
    run's id.
    """
    for effects in range(1, 80):
        tried = made.copy()
        tried.hazard = Hazard(effects, kind, name)
        answer = say(tried, "recover")
        if tried.hazard is None and answer.code in (21, 130) and where(tried, run := answer.plans[-1].run):
            return tried, run
    raise AssertionError("it never comes to that")


def hint(answer: Answer) -> str:
    """The first one; empty where there is none."""
    return next((text for text, _, _ in answer.hints), "")


def ready_on(name: str) -> Callable[[World, str], bool]:
    """Whether a reseed has made that host's data whole, and put nothing in place yet."""
    return lambda made, run: "work" in made.host(name).kept[run].parts and all(each.disk is None for each in made.hosts)


def in_place_on(name: str) -> Callable[[World, str], bool]:
    """Whether a reseed has put that host's new data in place, and nobody serves."""
    return lambda made, run: (
        made.host(name).disk is not None and "original" in made.host(name).kept[run].parts and made.leader() is None
    )


# --- the only copy is hidden, and removed ---


def test_undo_does_not_hide_what_a_reseed_has_given_to_the_others_when_its_survivor_burned() -> None:
    """GRAVE. n2 and n3 were empty, and have all data of n1 whole in `work/`, when n1 burns. The line that is printed
    then ("`fleetrecover undo RUN` takes it back") closes the run over it: from then on "no member's log could be
    read".
    """
    made = serving(3)
    before = on_disks(made)
    wiped(made, "n2", "n3")
    made, run = disturbed(made, "burn", "n1", ready_on("n3"))
    assert made.host("n2").kept[run].parts["work"].writes == made.host("n3").kept[run].parts["work"].writes == before
    undone = say(made, "undo", run=run)
    found = say(made, "diagnose", "n1")
    told = " ".join(text for text, _, code in found.hints if code != "kept-data")
    assert undone.code == 20 or f"{run}/work" in told, f"undo {undone.code}; diagnose: {found.message}"


def test_clean_does_not_remove_the_last_copy_that_a_reseed_had_made() -> None:
    """GRAVE. As above; then an older snapshot is restored by hand, and `clean` removes the rest without a question."""
    made = serving(3)
    wiped(made, "n2", "n3")
    made, run = disturbed(made, "burn", "n1", ready_on("n3"))
    new_machine(made, "n1")
    say(made, "undo", run=run)
    restored_by_hand(made, writes=5)
    before = on_disks(made)
    cleaned = say(made, "clean", run=run)
    assert cleaned.code == 20 and on_disks(made) == before, (
        f"{len(before - on_disks(made))} writes are on no disk any more"
    )


def restored_by_hand(made: World, writes: int) -> None:
    """All hosts get a snapshot with so many writes, as a new cluster."""
    ids = [0xE00 + host.number for host in made.hosts]
    begun = [*(Entry(1, ADD, member, number) for number, member in enumerate(ids, 1)), Entry(2, EMPTY)]
    entries = (*begun, *(Entry(2, WRITE, number) for number in range(1, writes + 1)))
    for host in made.hosts:
        for container in host.containers:
            made.stop(host, container.id)
        host.disk = Disk(0xEE, 0xE00 + host.number, entries, 2, 0, len(entries), applied=len(entries))
    for host in made.hosts:
        for container in host.containers:
            host.change(container.id, restart_policy="always")
            made.start(host, container.id)
    made.settle()


def test_clean_asks_for_what_the_undo_of_a_reset_has_taken_out_though_more_was_written_since() -> None:
    """GRAVE. 20 writes were acknowledged after a recovery, and its undo keeps them in `withdrawn/`. Another 40 since
    the next recovery make what serves "ahead" by number, so they are removed without a word; after a restore it is
    asked.
    """
    made = serving(3)
    off(made, "n2", "n3")
    run = say(made, "recover", "n2", "n3").plans[-1].run
    made.client_writes(20)
    say(made, "undo", run=run)
    assert say(made, "recover", "n2", "n3").code == 10
    made.client_writes(40)
    new_machine(made, "n2", "n3")
    assert (say(made, "recover").code, say(made, "verify").code) == (0, 0)
    before = on_disks(made)
    cleaned = say(made, "clean", run=run)
    assert cleaned.code == 20, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_who_comes_back_with_more_than_the_reset_went_on_from_is_told_of_and_not_cleaned_away() -> None:
    """GRAVE. n1 and n2 acknowledged 30 writes without n3, from which the cluster was reset while they were off. They
    come back when its log begins behind a snapshot: "mends what is missing", "nothing was lost", and `clean` removes
    both disks' data. The run's own proof, beside the survivor's data, says at which revision it was reset: they had
    30 more.
    """
    made = serving(3)
    off(made, "n3")
    made.client_writes(30)
    off(made, "n1", "n2")
    on(made, "n3")
    assert say(made, "recover", "n1", "n2").code == 10
    made.client_writes(100)
    lives.compacted(made.host("n3"))
    on(made, "n1", "n2")
    before = on_disks(made)
    back = say(made, "recover")
    if back.code == 0:
        say(made, "clean", run=back.plans[-1].run)
    assert on_disks(made) == before, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_clean_asks_for_better_data_that_was_given_up_by_name() -> None:
    """The same without any crash: `--survivor` names a disk that lacks 30 writes, which lie kept; 100 later ones hide
    them.
    """
    made = serving(3)
    off(made, "n3")
    made.client_writes(30)
    off(made, "n1", "n2")
    on(made, "n3")
    wiped(made, "n2")
    for name in ("n1", "n2"):
        host = made.host(name)
        host.containers = [replace(each, restart_policy="no") for each in host.containers]
        on(made, name)
    done = say(made, "recover", survivor="n3")
    assert done.code == 0
    made.client_writes(100)
    before = on_disks(made)
    cleaned = say(made, "clean", run=done.plans[-1].run)
    assert cleaned.code == 20, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_prune_keeps_the_last_snapshots_from_before_the_cluster_was_emptied(monkeypatch: pytest.MonkeyPatch) -> None:
    """GRAVE. All disks were emptied and etcd has begun anew: it serves, and the schedule goes on. `diagnose` says "if
    it is not new: `fleetrecover snapshot list` shows what can be restored", and `snapshot prune --keep 6` removes
    just that.
    """
    said = replace(surveys.status(1, healthy=True, leader=1), revision=3)
    seen = surveys.survey(surveys.node(1, status=said, members=surveys.members(1)))
    good = [replace(file("etcd1", scheduled(hour * HOURS)), revision=50_000 + hour) for hour in range(6)]
    empty = [replace(file("etcd1", scheduled(hour * HOURS)), revision=3) for hour in range(6, 12)]
    monkeypatch.setattr(prune, "take_survey", lambda *_, **__: seen)
    monkeypatch.setattr(prune, "refuse_without_snapshots", lambda *_: None)
    monkeypatch.setattr(prune, "list_snapshots", lambda *_, **__: make_catalogue([*good, *empty]))
    monkeypatch.setattr("fleetrecover.snapshots.schedule.status", lambda *_: [])
    assert datetime.now(UTC) - START > timedelta(hours=12)
    gone = prune.plan(seen.fleet, LocalTransport(), 6, 0, lambda *_: None).rows
    assert not [row.first.revision for row in gone if (row.first.revision or 0) > 3]


def test_what_a_finished_run_has_kept_is_named_when_it_is_all_that_is_left() -> None:
    """Somebody has removed /var/lib/etcd everywhere; beside it lies all data of the day before, and `undo` brings it
    back. What is said is "`fleetrecover snapshot list`", and that `fleetrecover clean` removes it.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    wiped(made, "n1", "n2", "n3")
    possible = made.copy()
    assert (say(possible, "undo", run=run).code, say(possible, "recover").code) == (0, 0)
    assert possible.leader() is not None
    told = " ".join(text for text, _, _ in say(made, "diagnose").hints)
    assert f"fleetrecover undo {run}" in told or f"{run}/original/member/snap/db" in told, told


# --- what serves ---


def test_an_undo_does_not_put_old_data_beside_a_cluster_that_serves_on() -> None:
    """GRAVE. n2 and n3 came in after the run, and are a quorum: only n1 is taken back, under the member id that they
    still count, without what it has acknowledged since. "The cluster ... will be without quorum again after this";
    exit code 0, "undone".

    That way leads there: undo of the first run, refused, names that of the repair; refused, too, it names `clean`;
    and then.
    """
    made = serving(3)
    off(made, "n2", "n3")
    run = say(made, "recover", "n2", "n3").plans[-1].run
    new_machine(made, "n2", "n3")
    repair = say(made, "recover")
    assert (repair.code, say(made, "clean", run=repair.plans[-1].run).code) == (0, 0)
    made.client_writes(5)
    undone = say(made, "undo", run=run)
    assert undone.code == 20 or made.leader() is None, f"undo {undone.code}, {undone.message}, and it serves as before"


def test_an_undo_does_not_take_a_cluster_for_its_own_that_was_restored_since() -> None:
    """A snapshot was restored by hand after a recovery. Its revisions are lower, so `undo` counts nothing as written
    since, takes all members of what serves out, and says of no loss (only that 36 revisions "come back").
    """
    made = serving(3, writes=60)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    restored_by_hand(made, writes=5)
    made.client_writes(20)
    undone = say(made, "undo", run=run)
    assert undone.code == 20, f"undo {undone.code}: {undone.message}, and 25 writes serve no more"


# --- rings, and hints that are refused ---


def test_the_undo_that_is_named_first_is_not_refused() -> None:
    """A dead host was replaced after the recovery. "undo the younger one first: fleetrecover undo R2": "that run has
    set nothing aside".
    """
    made = serving(3)
    off(made, "n2", "n3")
    first = say(made, "recover", "n2", "n3").plans[-1].run
    new_machine(made, "n2")
    say(made, "recover", "n3")
    refused = say(made, "undo", run=first)
    named = re.search(r"fleetrecover undo (\S+)", hint(refused))
    assert named is None or say(made, "undo", run=named[1]).code != 20


def test_a_run_whose_survivor_is_another_machine_by_now_is_taken_back_and_not_sent_in_a_ring() -> None:
    """n1 burns in the middle, and a new machine gets its name; n2 has everything. "n1's log cannot be read": "let the
    survivor be reset: --method reset"; that: "it cannot change to reset now": "`fleetrecover recover` goes on with
    it". `--dead n1` is refused, too.
    """
    made = serving(5)
    wiped(made, "n3", "n4", "n5")
    made, run = disturbed(made, "burn", "n1", lambda then, run: "original" in then.host("n2").kept[run].parts)
    new_machine(made, "n1")
    again = say(made, "recover")
    assert again.code in (0, 10) or f"fleetrecover undo {run}" in hint(again), (
        f"{again.code} {again.message} -> {hint(again)}"
    )


@pytest.mark.parametrize(("size", "lost"), [(2, ("n2",)), (3, ("n2", "n3")), (5, ("n3", "n4", "n5"))])
def test_who_was_given_the_data_and_has_lost_it_again_is_not_waited_for(size: int, lost: tuple[str, ...]) -> None:
    """The survivor has its new data in place, in which the others vote; their machines are replaced before they
    start. Each `recover` waits 90 s for a quorum that cannot come, and says "run the same command again"; `diagnose`
    names `recover`, too.
    """
    made = serving(size)
    wiped(made, *lost)
    made, _ = disturbed(made, "burn", lost[0], in_place_on("n1"))
    new_machine(made, *lost)
    codes = [say(made, "recover").code for _ in range(3)]
    assert codes[-1] in (0, 10), codes


# --- another bastion, another inventory ---


def called(monkeypatch: pytest.MonkeyPatch, made: World, name: str) -> None:
    """From now on the inventory calls the hosts otherwise."""
    at = {host.number: Address(f"{name}{host.number}", address(host.number)) for host in made.hosts}
    monkeypatch.setattr(Host, "name", property(lambda host: f"{name}{host.number}"))
    for module in (hosts_of, world_of):
        monkeypatch.setattr(module, "host_address", at.__getitem__)
    made.fleet = Fleet("world", tuple(at.values()))


@pytest.mark.parametrize("serves", [False, True])
def test_a_run_is_finished_from_a_bastion_that_calls_the_hosts_otherwise(
    monkeypatch: pytest.MonkeyPatch, serves: bool
) -> None:
    """A run belongs to the nodes. From there it is "which is not in this inventory", `--dead n1` is "no such host",
    `undo` cannot tell what was written; where it serves already `diagnose` ends with 0 or 10, and `recover` with a
    KeyError, exit code 1.
    """
    made = serving(3)
    wiped(made, "n2", "n3")
    made, _ = disturbed(
        made,
        "interrupt",
        "",
        lambda then, run: (then.leader() is not None) is serves and "original" in then.host("n1").kept[run].parts,
    )
    called(monkeypatch, made, "node")
    again = say(made, "recover")
    assert again.code in (0, 10) or "hosts.toml" in hint(again), f"{again.code} {again.message} {again.hints[:1]}"


def test_a_member_that_the_inventory_lacks_does_not_keep_a_repair_open_for_ever(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """n3 serves and is missing in hosts.toml; n1 was wiped, and is mended. "everything was done, but the final check
    failed", exit code 22, "`fleetrecover verify` looks again"; that: "`fleetrecover recover` closes the run that is
    open"; which ends with 22 again. That n3 is to be added to the inventory is said by `diagnose` alone.
    """
    made = serving(3)
    wiped(made, "n1")
    whole = World.survey

    def without(seen: World, logs: bool = True) -> Survey:
        found = whole(seen, logs)
        return replace(found, fleet=made.fleet, nodes=tuple(node for node in found.nodes if node.name != "n3"))

    made.fleet = replace(made.fleet, hosts=made.fleet.hosts[:2])
    monkeypatch.setattr(World, "survey", without)
    assert say(made, "recover").code in (10, 22)
    again, looked = say(made, "recover"), say(made, "diagnose")
    assert (again.code, looked.code) == (10, 10), f"{again.message} -> {hint(again)}"


def test_a_restore_is_finished_where_its_file_is_not_at_hand_any_more(tmp_path: Path) -> None:
    """It was given as a file of a bastion that burned down (or lay on a host that did), and has moved data. It stands
    whole on every node, checked, as the run's `snapshot.db`; "the same command again" says that there is no such
    file.
    """
    content, run = snapshot(10), "r20260101T000000Z-abcd"
    (tmp_path / "snapshots").mkdir()
    kept = tmp_path / "etcd.fleetrecover" / run
    kept.mkdir(parents=True)
    (kept / "snapshot.db").write_bytes(content)
    there = surveys.node(1)
    assert there.data is not None
    there = replace(there, data=replace(there.data, keep_root=str(kept.parent)))
    seen = surveys.survey(there)
    fleet = replace(seen.fleet, etcd=replace(seen.fleet.etcd, snapshots=str(tmp_path / "snapshots")))
    means = Means(fleet, LocalTransport(), SimpleNamespace(note=lambda _: None), lambda *_: None)
    note: dict[str, Any] = {"snapshot": "/root/before.db", "identity": content[-32:].hex(), "size": len(content)}
    states = {"etcd1": RestoreState(note, frozenset({"snapshot.db", "original", "adopted"}))}
    looker = _Looker(means, Wanted("/root/before.db"), tmp_path)
    try:
        found = looker.choose(replace(seen, fleet=fleet), note, states, run)
    except InputError as error:
        pytest.fail(f"{error.message} -> {error.hint}")
    assert found.identity == note["identity"]
