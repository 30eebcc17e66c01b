"""`undo` after the fleet has changed: it never hides the only copy, and never disturbs a cluster that serves."""

import re
from dataclasses import replace

from tests.worlds.builders import (
    new_machine,
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
    wiped,
)
from tests.worlds.hosts import own_container
from tests.worlds.outage_series import on_disks
from tests.worlds.scenarios import (
    begun_beside_the_run,
    disturbed,
    hint,
    interrupted,
    ready_on,
    recovered_and_restored,
    restored_by_hand,
)


def test_undo_does_not_hide_the_staged_copies_of_a_lost_survivor() -> None:
    """The copies in `work/` on n2 and n3 are the only data left."""
    made = serving(3, 10)
    before = on_disks(made)
    wiped(made, "n2", "n3")
    made, run = disturbed(made, "burn", "n1", ready_on("n3"))
    assert made.host("n2").kept[run].parts["work"].writes == made.host("n3").kept[run].parts["work"].writes == before
    undone = say(made, "undo", run=run)
    found = say(made, "diagnose", "n1")
    told = " ".join(text for text, _, code in found.hints if code != "kept-data")
    assert undone.code == 20 or f"{run}/work" in told, f"undo {undone.code}; diagnose: {found.message}"


def test_undo_does_not_restore_old_data_beside_a_quorum_that_keeps_serving() -> None:
    """n2 and n3 joined after the run, and n1 would return under its member id without the writes it acknowledged."""
    made = serving(3, 10)
    off(made, "n2", "n3")
    run = say(made, "recover", "n2", "n3").plans[-1].run
    new_machine(made, "n2", "n3")
    repair = say(made, "recover")
    assert (repair.code, say(made, "clean", run=repair.plans[-1].run).code) == (0, 0)
    made.client_writes(5)
    undone = say(made, "undo", run=run)
    assert undone.code == 20 or made.leader() is None, f"undo {undone.code}, {undone.message}, and it serves as before"


def test_undo_is_refused_if_a_snapshot_was_restored_by_hand_since_the_run() -> None:
    """The restored cluster has lower revisions, so its new writes cannot be counted from the run's revision."""
    made = serving(3, writes=60)
    wiped(made, "n2", "n3")
    run = say(made, "recover").plans[-1].run
    restored_by_hand(made, writes=5)
    made.client_writes(20)
    undone = say(made, "undo", run=run)
    assert undone.code == 20, f"undo {undone.code}: {undone.message}, and 25 writes serve no more"


def test_an_undo_that_a_refusal_suggests_is_not_refused_too() -> None:
    """A later repair replaced a dead host and has no backup to restore."""
    made = serving(3, 10)
    off(made, "n2", "n3")
    first = say(made, "recover", "n2", "n3").plans[-1].run
    new_machine(made, "n2")
    say(made, "recover", "n3")
    refused = say(made, "undo", run=first)
    named = re.search(r"fleetrecover undo (\S+)", hint(refused))
    assert named is None or say(made, "undo", run=named[1]).code != 20


def test_a_run_whose_survivor_was_replaced_by_a_new_machine_is_finished_or_advises_undo() -> None:
    made = serving(5, 10)
    wiped(made, "n3", "n4", "n5")
    made, run = disturbed(made, "burn", "n1", lambda then, run: "original" in then.host("n2").kept[run].parts)
    new_machine(made, "n1")
    again = say(made, "recover")
    assert again.code in (0, 10) or f"fleetrecover undo {run}" in hint(again), (
        f"{again.code} {again.message} -> {hint(again)}"
    )


def test_undo_succeeds_or_advises_removing_a_container_created_during_the_run() -> None:
    """That container has the name that the original needs back."""
    made, run = begun_beside_the_run(writes=0)
    stopped(made)
    codes = [say(made, "undo", run=run).code for _ in range(2)]
    again, looked = say(made, "recover"), say(made, "diagnose")
    told = " ".join(text for answer in (again, looked) for text, _, _ in answer.hints)
    assert codes[-1] == 0 or "docker r" in told, f"undo {codes}; recover {again.code} -> {again.hints[:1]}"


def test_undo_is_refused_if_rke_has_restored_the_cluster_since_the_run() -> None:
    """An RKE restore keeps the cluster id and lowers the revision, which hides the writes since."""
    made, run = recovered_and_restored(since=20)
    undone = say(made, "undo", run=run)
    assert undone.code == 20, f"undo {undone.code}: {undone.message}, and 20 acknowledged writes serve no more"


def test_a_host_that_missed_an_undo_does_not_hide_the_data_that_the_undo_restored() -> None:
    """n2's staged copy predates the undo, so `recover` must use n1's data or advise finishing the undo."""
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


def test_containers_recreated_by_rke_start_after_a_reboot_following_undo_and_recover() -> None:
    """If their restart policy is still disabled, `verify` must fail."""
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
