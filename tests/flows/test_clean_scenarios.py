"""`clean` asks before it removes data that the serving cluster lacks."""

from __future__ import annotations

from dataclasses import replace

from tests.worlds import lives
from tests.worlds.lives import on_disks
from tests.worlds.scenarios import disturbed, ready_on, recovered_and_restored, restored_by_hand
from tests.worlds.typed import (
    new_machine,
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    wiped,
)


def test_clean_does_not_remove_the_last_copy_that_a_reseed_had_made() -> None:
    """GRAVE. As above; then an older snapshot is restored by hand, and `clean` removes the rest without a question."""
    made = serving(3, 10)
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


def test_clean_asks_for_what_the_undo_of_a_reset_has_taken_out_though_more_was_written_since() -> None:
    """GRAVE. 20 writes were acknowledged after a recovery, and its undo keeps them in `withdrawn/`. Another 40 since
    the next recovery make what serves "ahead" by number, so they are removed without a word; after a restore it is
    asked.
    """
    made = serving(3, 10)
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
    made = serving(3, 10)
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
    made = serving(3, 10)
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


def test_what_a_finished_run_has_kept_is_named_when_it_is_all_that_is_left() -> None:
    """Somebody has removed /var/lib/etcd everywhere; beside it lies all data of the day before, and `undo` brings it
    back. What is said is "`fleetrecover snapshot list`", and that `fleetrecover clean` removes it.
    """
    made = serving(3, 10)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    wiped(made, "n1", "n2", "n3")
    possible = made.copy()
    assert (say(possible, "undo", run=run).code, say(possible, "recover").code) == (0, 0)
    assert possible.leader() is not None
    told = " ".join(text for text, _, _ in say(made, "diagnose").hints)
    assert f"fleetrecover undo {run}" in told or f"{run}/original/member/snap/db" in told, told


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
