"""`undo` after the fleet has changed: it never hides the only copy, and never disturbs a cluster that serves."""

from __future__ import annotations

import re
from dataclasses import replace

from tests.worlds.hosts import own_container
from tests.worlds.lives import on_disks
from tests.worlds.scenarios import (
    begun_beside_the_run,
    disturbed,
    hint,
    interrupted,
    ready_on,
    recovered_and_restored,
    restored_by_hand,
)
from tests.worlds.typed import (
    new_machine,
    off,
    on,
    product,  # noqa: F401 - pytest finds the fixture by its name
    say,
    serving,
    stopped,
    wiped,
)


def test_undo_does_not_hide_what_a_reseed_has_given_to_the_others_when_its_survivor_burned() -> None:
    """GRAVE. n2 and n3 were empty, and have all data of n1 whole in `work/`, when n1 burns. The line that is printed
    then ("`fleetrecover undo RUN` takes it back") closes the run over it: from then on "no member's log could be
    read".
    """
    made = serving(3, 10)
    before = on_disks(made)
    wiped(made, "n2", "n3")
    made, run = disturbed(made, "burn", "n1", ready_on("n3"))
    assert made.host("n2").kept[run].parts["work"].writes == made.host("n3").kept[run].parts["work"].writes == before
    undone = say(made, "undo", run=run)
    found = say(made, "diagnose", "n1")
    told = " ".join(text for text, _, code in found.hints if code != "kept-data")
    assert undone.code == 20 or f"{run}/work" in told, f"undo {undone.code}; diagnose: {found.message}"


def test_an_undo_does_not_put_old_data_beside_a_cluster_that_serves_on() -> None:
    """GRAVE. n2 and n3 came in after the run, and are a quorum: only n1 is taken back, under the member id that they
    still count, without what it has acknowledged since. "The cluster ... will be without quorum again after this";
    exit code 0, "undone".

    That way leads there: undo of the first run, refused, names that of the repair; refused, too, it names `clean`;
    and then.
    """
    made = serving(3, 10)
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


def test_the_undo_that_is_named_first_is_not_refused() -> None:
    """A dead host was replaced after the recovery. "undo the younger one first: fleetrecover undo R2": "that run has
    set nothing aside".
    """
    made = serving(3, 10)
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
    made = serving(5, 10)
    wiped(made, "n3", "n4", "n5")
    made, run = disturbed(made, "burn", "n1", lambda then, run: "original" in then.host("n2").kept[run].parts)
    new_machine(made, "n1")
    again = say(made, "recover")
    assert again.code in (0, 10) or f"fleetrecover undo {run}" in hint(again), (
        f"{again.code} {again.message} -> {hint(again)}"
    )


def test_an_undo_says_what_to_do_about_a_container_that_was_made_meanwhile() -> None:
    """As above; somebody stops those etcds, and types `undo`. The data is back in place, and then "the name etcd is taken":
    "when that is mended, give the same command again". `recover`: "undo ends it". Neither says `docker rm etcd`, nor takes
    the container away, as a fence of ours does with whatever it finds.
    """
    made, run = begun_beside_the_run(writes=0)
    stopped(made)
    codes = [say(made, "undo", run=run).code for _ in range(2)]
    again, looked = say(made, "recover"), say(made, "diagnose")
    told = " ".join(text for answer in (again, looked) for text, _, _ in answer.hints)
    assert codes[-1] == 0 or "docker r" in told, f"undo {codes}; recover {again.code} -> {again.hints[:1]}"


def test_an_undo_does_not_take_a_cluster_for_its_own_that_rke_has_restored_since() -> None:
    """GRAVE. A cluster is known by its id alone, and RKE's restores have the same id. Since the revision is lower than the
    run's, it counts nothing as written since: `undo` takes 20 acknowledged writes out of service, and says only that 35
    revisions "come back".
    """
    made, run = recovered_and_restored(since=20)
    undone = say(made, "undo", run=run)
    assert undone.code == 20, f"undo {undone.code}: {undone.message}, and 20 acknowledged writes serve no more"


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
