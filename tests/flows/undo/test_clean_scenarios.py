"""`clean` asks before it removes data that the serving cluster lacks."""

from dataclasses import replace

from tests.worlds import outage_series
from tests.worlds.builders import (
    new_machine,
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    wiped,
)
from tests.worlds.outage_series import on_disks
from tests.worlds.scenarios import disturbed, ready_on, recovered_and_restored, restored_by_hand


def test_clean_refuses_to_remove_the_last_copy_that_a_reseed_staged() -> None:
    """The survivor is lost, and an older snapshot is then restored by hand."""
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


def test_clean_refuses_to_remove_writes_withdrawn_by_an_undo_even_if_the_cluster_has_more() -> None:
    """A higher revision does not mean that the live cluster contains those writes."""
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


def test_writes_of_members_that_missed_a_reset_survive_recover_and_clean() -> None:
    """The run's proof records the fork point, even after the survivor's WAL was compacted."""
    made = serving(3, 10)
    off(made, "n3")
    made.client_writes(30)
    off(made, "n1", "n2")
    on(made, "n3")
    assert say(made, "recover", "n1", "n2").code == 10
    made.client_writes(100)
    outage_series.compacted(made.host("n3"))
    on(made, "n1", "n2")
    before = on_disks(made)
    back = say(made, "recover")
    if back.code == 0:
        say(made, "clean", run=back.plans[-1].run)
    assert on_disks(made) == before, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_clean_refuses_to_remove_newer_data_that_was_discarded_with_survivor() -> None:
    """The backup has 30 writes that the cluster lacks, although the cluster's revision is higher."""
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


def test_diagnose_names_a_finished_runs_backup_if_it_is_the_only_data_left() -> None:
    made = serving(3, 10)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    wiped(made, "n1", "n2", "n3")
    possible = made.copy()
    assert (say(possible, "undo", run=run).code, say(possible, "recover").code) == (0, 0)
    assert possible.leader() is not None
    told = " ".join(text for text, _, _ in say(made, "diagnose").hints)
    assert f"fleetrecover undo {run}" in told or f"{run}/original/member/snap/db" in told, told


def test_clean_refuses_to_remove_writes_that_an_rke_restore_rolled_back() -> None:
    """RKE restores under the same cluster id, and the cluster has since passed the backup's revision."""
    made, run = recovered_and_restored(since=80)
    before = on_disks(made)
    cleaned = say(made, "clean", run=run)
    assert cleaned.code == 20, f"{len(before - on_disks(made))} acknowledged writes are on no disk any more"


def test_clean_refuses_to_remove_writes_that_a_rebootstrapped_cluster_never_had() -> None:
    """The new cluster has the same ids and has passed the backup's revision."""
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
