"""Replicas with writes that the survivor lacks block the recovery, and the advice matches what `recover` does."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.histories import group_nodes_by_history
from fleetrecover.cluster.logs import has_extra_uncommitted_writes
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.data_advice import restore_database_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.histories import diverged_histories_finding, duplicate_host_findings
from fleetrecover.diagnosis.rules.replicas import MORE_DATA, ahead_of_run_finding, ahead_of_survivor_finding
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET, ROLE_LABEL, RUN_LABEL, NodeFacts, Role, RunDir, RunManifest
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import OpenRun
from fleetrecover.survivor.choice import Choice, ProofKind, choose_survivor
from tests.cluster.builders import FIRST_RUN, FORK_PROOF, SECOND_RUN, finished_run_dir
from tests.fakes.logs import candidate, log
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import container, database, node, status, survey

DOWN = (container("exited"),)


def emptied(number: int, *runs: tuple[int, int]) -> Log:
    """A disk begun anew: the first members, perhaps more, and nothing of a client."""
    return log(number, [(1, 3), *runs], writes=0)


def promoted(number: int = 2) -> Log:
    """A member that has the data, compacted, and whose own promotion is the last that it knows, undecided."""
    new = 0x101
    return log(
        new,
        [(3, 1)],
        first=18,
        snapshot=(3, 17),
        commit=17,
        voters=(1, 3),
        learners=(new,),
        voters_at_end=(1, 3, new),
        learners_at_end=(),
        removed=(2,),
        removed_at={2: 9},
        writes=0,
    )


def removed() -> Log:
    """A member that knows of its own removal, undecided: it cannot be reset."""
    return log(3, [(1, 3), (4, 22)], commit=20, voters_at_end=(1, 2), writes=18)


# --- the choice ---


def test_a_member_with_an_uncommitted_promotion_is_preferred_to_a_wiped_member() -> None:
    choice = choose_survivor([candidate(emptied(1)), candidate(promoted())], {})
    assert isinstance(choice, Choice)
    assert (choice.survivor, choice.beyond, choice.proof) == ("etcd257", (), ProofKind.BEST)


def test_the_choice_names_the_members_that_are_ahead_of_a_wiped_survivor() -> None:
    choice = choose_survivor([candidate(emptied(2)), candidate(removed())], {})
    assert isinstance(choice, Choice)
    assert (choice.survivor, choice.beyond, choice.overridden) == ("etcd2", ("etcd3",), False)


def test_writes_above_the_commit_index_count_as_ahead() -> None:
    """A power cut can leave the commit index in the WAL behind."""
    behind = replace(removed(), hard_state=replace(removed().hard_state, commit=3))
    choice = choose_survivor([candidate(emptied(2)), candidate(behind)], {})
    assert isinstance(choice, Choice)
    assert choice.beyond == ("etcd3",)


def leaving(above: dict[str, int], *, changes: int = 1) -> Log:
    """A voter of three that leads, and whose log ends with its own removal; nothing above 14 is known to be decided."""
    removal = ConfChange(14 + sum(above.values()), 4, "remove", 3)
    found = log(3, [(3, 14), (4, sum(above.values()))], commit=13, voters_at_end=(1, 2), above=(removal,) * changes)
    return replace(
        found, above_commit={"put": 1, **above} if "put" not in above else {**above, "put": above["put"] + 1}
    )


def test_writes_before_a_voters_own_removal_count_as_ahead() -> None:
    """A quorum that included this voter may have acknowledged them."""
    behind = log(2, [(3, 14)], commit=13)
    choice = choose_survivor([candidate(behind), candidate(leaving({"empty": 1, "put": 5, "conf-change": 1}))], {})
    assert isinstance(choice, Choice)
    assert (choice.survivor, choice.beyond) == ("etcd2", ("etcd3",))


def test_a_wal_that_leads_only_by_a_removal_and_an_empty_entry_is_not_ahead() -> None:
    """The put above the commit is in both logs."""
    behind = log(2, [(3, 14)], commit=13)
    choice = choose_survivor([candidate(behind), candidate(leaving({"empty": 1, "conf-change": 1}))], {})
    assert isinstance(choice, Choice)
    assert (choice.survivor, choice.beyond) == ("etcd2", ())


def test_a_wal_with_a_different_last_entry_lacks_the_others_uncommitted_writes() -> None:
    other = log(2, [(3, 13), (2, 1)], commit=13)
    assert has_extra_uncommitted_writes(leaving({"empty": 1, "conf-change": 1}), other)
    assert not has_extra_uncommitted_writes(
        replace(leaving({"empty": 1, "conf-change": 1}), above_commit={"conf-change": 3}), other
    )


def test_no_restore_is_advised_for_writes_that_are_only_in_a_wal() -> None:
    gone = leaving({"empty": 1, "put": 5, "conf-change": 1})
    nodes = (
        node(2, log(2, [(3, 14)], commit=13), containers=DOWN),
        node(3, gone, containers=DOWN, db=database(9, applied=13)),
    )
    found = diagnose(survey(*nodes), dead(1))
    assert found.cause is not None and found.cause.code == MORE_DATA
    assert "--survivor etcd2" in found.cause.advice and "snapshot restore" not in found.cause.advice


@pytest.mark.parametrize(
    ("data", "place"),
    [(None, "etcd1:/var/lib/etcd"), ("/srv/etcd", "etcd1:/srv/etcd"), ("/srv/my etcd", "'etcd1:/srv/my etcd")],
)
def test_the_restore_advice_uses_the_nodes_real_data_path(data: str | None, place: str) -> None:
    there = node(1)
    assert there.data is not None
    there = replace(there, data=None if data is None else replace(there.data, real=data))
    assert f"`fleetrecover snapshot restore {place}/member/snap/db" in restore_database_advice(there)


def test_a_named_survivor_overrides_a_member_that_is_ahead() -> None:
    choice = choose_survivor([candidate(emptied(2)), candidate(removed())], {}, "etcd2")
    assert isinstance(choice, Choice)
    assert choice.overridden


@pytest.mark.parametrize("runs", [(), ((2, 1),)])
def test_wiped_disks_do_not_prove_each_other_complete(runs: tuple[tuple[int, int], ...]) -> None:
    """A WAL without client writes does not prove that there never were any."""
    choice = choose_survivor([candidate(emptied(number, *runs)) for number in (1, 2, 3)], {})
    assert isinstance(choice, Choice)
    assert choice.proof is ProofKind.BEST
    assert "or was wiped" in choice.doubts[0]


def test_one_client_write_is_enough_for_a_provably_complete_survivor() -> None:
    choice = choose_survivor([candidate(log(number, [(1, 3), (2, 2)], writes=1)) for number in (1, 2, 3)], {})
    assert isinstance(choice, Choice)
    assert choice.proof is ProofKind.COMPLETE


# --- the judgement ---


def test_a_reset_is_blocked_if_an_ineligible_member_has_more_data() -> None:
    found = diagnose(survey(node(2, emptied(2), containers=DOWN), node(3, removed(), containers=DOWN)), dead(1))
    assert (found.verdict, found.remedy) == (Verdict.QUORUM_LOST, Remedy.BLOCKED)
    assert found.cause is not None and found.cause.code == MORE_DATA
    assert (
        "restore etcd3:/var/lib/etcd/member/snap/db" in found.cause.advice and "--survivor etcd2" in found.cause.advice
    )


def dead(*numbers: int, survivor: str | None = None) -> RecoverOptions:
    return RecoverOptions(frozenset(f"{number}" for number in numbers), survivor)


def test_a_named_survivor_is_reset_even_if_an_ineligible_member_has_more_data() -> None:
    nodes = (node(2, emptied(2), containers=DOWN), node(3, removed(), containers=DOWN))
    found = diagnose(survey(*nodes), dead(1, survivor="etcd2"))
    assert found.remedy is Remedy.RESET
    assert found.choice is not None and found.choice.overridden


def damaged(revision: int, applied: int) -> NodeFacts:
    return node(1, None, db=database(revision, applied=applied), containers=DOWN)


def test_wiped_members_are_not_started_beside_a_damaged_wal_whose_database_has_data() -> None:
    young = [node(number, emptied(number), containers=DOWN) for number in (2, 3)]
    found = diagnose(survey(damaged(2, 4), *young), RecoverOptions())
    assert found.cause is not None and (found.remedy, found.cause.code) == (Remedy.BLOCKED, MORE_DATA)
    assert diagnose(survey(damaged(1, 3), *young), RecoverOptions()).remedy is Remedy.START


@pytest.mark.parametrize(("revision", "more"), [(7, False), (8, True)])
def test_only_a_database_with_a_higher_revision_is_ahead_of_a_restored_survivor(revision: int, more: bool) -> None:
    """A restored member has revisions in its database but no writes in its WAL."""
    restored = node(2, emptied(2), containers=DOWN, db=database(7, applied=3))
    choice = Choice("etcd2", "", ProofKind.BEST, 2, 1, 3, (), ("etcd2",))
    assert (
        ahead_of_survivor_finding(survey(damaged(revision, 3), restored), RecoverOptions(), choice) is not None
    ) is more


@pytest.mark.parametrize(("applied", "blocked"), [(21, True), (20, False)])
def test_a_member_with_a_damaged_wal_is_compared_by_its_applied_index(applied: int, blocked: bool) -> None:
    others = [node(number, log(number, [(1, 3), (2, 17)]), containers=DOWN) for number in (2, 3)]
    found = diagnose(survey(damaged(15, applied), *others), RecoverOptions())
    assert (found.cause is not None and found.cause.code == MORE_DATA) is blocked


def pinned(kind: str = "reset", survivor: str = "etcd3", **more: object) -> RunDir:
    manifest = RunManifest(RUN, "prod", survivor, "2026-01-01T00:00:00Z", kind)
    return RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", manifest, containers=True, **more)  # type: ignore[arg-type]


def test_a_run_with_a_wiped_survivor_is_blocked_once_a_member_with_data_returns() -> None:
    chief = node(3, emptied(3), run_dirs=(pinned(original=True, work=True),), containers=DOWN)
    back = node(1, log(1, [(1, 3), (2, 15)], writes=13), containers=DOWN)
    found = diagnose(survey(back, node(2), chief), RecoverOptions())
    assert found.cause is not None and (found.remedy, found.cause.code) == (Remedy.BLOCKED, MORE_DATA)
    assert f"fleetrecover undo {RUN}" in found.cause.advice
    settled = replace(back, run_dirs=(pinned(original=True),))
    assert diagnose(survey(settled, node(2), chief), RecoverOptions()).remedy is Remedy.RESET
    assert diagnose(survey(back, node(2), chief), RecoverOptions(survivor="etcd3")).remedy is Remedy.RESET


def best(*nodes: NodeFacts, wish: RecoverOptions | None = None) -> str:
    """What is said where etcd2 would survive and no log tells that another one has more."""
    choice = Choice("etcd2", "", ProofKind.BEST, 2, 1, 3, (), ("etcd2",))
    found = ahead_of_survivor_finding(survey(*nodes), wish or RecoverOptions(), choice)
    return f"{found.message} → {found.advice}" if found is not None else ""


def test_a_database_that_applied_more_than_its_wal_holds_can_be_ahead_of_the_survivor() -> None:
    """It is ignored if etcd wrote to it during the probe or its host is declared dead."""
    chief = node(2, log(2, [(1, 3), (2, 7)]), containers=DOWN)
    cut = log(1, [(1, 3), (2, 8)])

    def there(applied: int, *, stable: bool = True) -> NodeFacts:
        return node(1, cut, containers=DOWN, db=database(9, applied=applied, stable=stable))

    assert "lacks writes that are in the data of etcd1" in best(chief, there(12))
    assert not best(chief, there(11)), "its log has all of it"
    assert not best(chief, there(12, stable=False))
    assert not best(chief, there(12), wish=RecoverOptions(frozenset({"etcd1"})))
    rich = node(3, None, containers=DOWN, db=database(20, applied=12))
    assert "etcd3's data can only be restored" in best(there(12), chief, rich)
    learner = node(1, log(1, [(1, 3), (2, 9)], commit=12), containers=DOWN, db=database(9, applied=10))
    choice = Choice("etcd2", "", ProofKind.BEST, 2, 1, 3, (), ("etcd2",), beyond=("etcd1",))
    found = ahead_of_survivor_finding(survey(chief, learner), RecoverOptions(), choice)
    assert found is not None and "keep its disk" in found.advice, "its database has applied just what both logs have"


def test_a_finished_runs_backup_is_reported_if_it_is_ahead_of_the_survivor() -> None:

    def told(revision: int, *run_dirs: RunDir, applied: int = 10, alone: bool = False) -> str:
        chief = node(2, log(2, [(1, 3), (2, 7)]), containers=DOWN, db=database(revision, applied=applied))
        return best(
            node(1, run_dirs=run_dirs or (finished_run_dir(FIRST_RUN),)), replace(chief, db=None) if alone else chief
        )

    assert f"at revision 19, but run {FIRST_RUN} recovered from revision 20, and that data still exists" in told(19)
    assert f"`fleetrecover undo {FIRST_RUN}` restores the backup" in told(19)
    assert not told(20) and not told(19, applied=9) and not told(19, alone=True)
    two = (finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN, replace(FORK_PROOF, revision=50)))
    assert f"run {SECOND_RUN} recovered from revision 50" in told(19, *two)


@pytest.mark.parametrize(
    ("revision", "writes", "undone", "is_refused"),
    [(20, 0, True, False), (20, 1, True, True), (19, 0, True, True), (20, 0, False, True)],
    ids=["only the bump", "a write after the bump", "a write before the bump", "not undone"],
)
def test_an_undone_revision_bump_is_not_counted_as_writes(revision, writes, undone, is_refused):
    """A rebuild after a failed host starts from the revision that the first run has raised."""
    raised = replace(FORK_PROOF, bump=1000)
    rebuilt = replace(FORK_PROOF, revision=raised.served_revision + writes)
    state = {"undone": True, "original": False, "withdrawn": ("withdrawn",)} if undone else {}
    run_dirs = (finished_run_dir(FIRST_RUN, raised, **state), finished_run_dir(SECOND_RUN, rebuilt, **state))
    survivor = node(2, log(2, [(1, 3), (2, 7)]), containers=DOWN, db=database(revision, applied=10))
    assert ("that data still exists" in best(node(1, run_dirs=run_dirs), survivor)) is is_refused


@pytest.mark.parametrize(
    ("term", "written", "method", "seen", "counts"),
    [
        (MARGIN, 12, RESEED, True, False),
        (MARGIN, 0, RESEED, True, False),
        (MARGIN, 13, RESEED, True, True),
        (MARGIN - 1, 12, RESEED, True, True),
        (MARGIN, 12, RESET, True, True),
        (MARGIN, 12, RESEED, False, True),
    ],
    ids=["made by it", "of an empty one", "written to since", "of no new term", "a reset makes none", "not of the run"],
)
def test_data_created_by_a_reseed_is_not_ahead_of_its_survivor(
    term: int, written: int, method: str, seen: bool, counts: bool
) -> None:
    """The run continues even if that data was installed by hand."""

    def keep(**more: object) -> RunDir:
        there = pinned(**more)  # type: ignore[arg-type]
        assert there.manifest is not None
        return replace(there, manifest=replace(there.manifest, method=method))

    chief = node(3, log(3, [(1, 3), (2, 9)]), run_dirs=(keep(original=True),), containers=DOWN)
    made = replace(log(1, [(1, 3), (2, 9), (2 + term, 1)], commit=13), last_write=written or None)
    run = find_open_run(survey(chief))
    assert run is not None
    back = node(1, made, containers=DOWN, run_dirs=(keep(),) if seen else ())
    assert (ahead_of_run_finding(survey(back, chief), RecoverOptions(), run) is not None) is counts


def test_data_of_another_cluster_does_not_block_an_open_run() -> None:
    chief = node(3, log(3, [(1, 3), (2, 9)]), run_dirs=(pinned(original=True),), containers=DOWN)
    run = find_open_run(survey(chief))
    assert run is not None
    for cluster, counts in ((9, True), (8, False)):
        back = node(1, log(1, [(1, 3), (2, 20)], cluster=cluster), containers=DOWN)
        assert (ahead_of_run_finding(survey(back, chief), RecoverOptions(), run) is not None) is counts


def test_without_a_readable_wal_the_advice_restores_the_newest_database() -> None:
    """Empty databases and hosts that are declared dead are skipped."""
    empty, some, more = (
        node(n, None, containers=DOWN, db=database(revision)) for n, revision in ((1, 1), (2, 7), (3, 9))
    )

    def advice(*nodes: NodeFacts, dead: frozenset[str] = frozenset()) -> str:
        found = diagnose(survey(*nodes), RecoverOptions(dead))
        assert found.cause is not None and (found.remedy, found.cause.code) == (Remedy.BLOCKED, "no-survivor")
        return found.cause.advice

    def restores(number: int, *more: str) -> str:
        return " ".join([f"snapshot restore etcd{number}:/var/lib/etcd/member/snap/db", *more]) + "`"

    assert f"{restores(3)}; writes that are only in its WAL are lost" in advice(empty, some, more)
    assert restores(2, "--dead etcd3") in advice(empty, some, more, dead=frozenset({"etcd3"}))
    assert restores(2) in advice(empty, replace(some, db=database(2))), "one write"
    assert "snapshot restore" not in advice(empty)


def test_if_only_a_learner_has_data_the_advice_restores_its_database() -> None:
    learner = log(3, [(1, 2), (4, 30)], voters=(1, 2), learners=(3,))
    left = node(3, learner, containers=DOWN, db=database(20, applied=31))
    found = diagnose(survey(node(1, None, containers=DOWN), node(2, None, containers=DOWN), left), RecoverOptions())
    assert found.cause is not None and (found.verdict, found.cause.code) == (Verdict.QUORUM_LOST, "no-survivor")
    assert "snapshot restore etcd3:/var/lib/etcd/member/snap/db`" in found.cause.advice


def test_an_open_run_is_blocked_by_a_diverged_wal() -> None:
    chief = node(3, log(3, [(1, 3), (5, 9)]), run_dirs=(pinned(original=True),), containers=DOWN)
    back = node(1, log(1, [(1, 3), (3, 5)], commit=7), containers=DOWN)
    found = diagnose(survey(back, node(2), chief), RecoverOptions())
    assert found.cause is not None and (found.remedy, found.cause.code) == (Remedy.BLOCKED, MORE_DATA)
    assert "whose WAL has diverged" in found.cause.message and f"fleetrecover undo {RUN}" in found.cause.advice


@pytest.mark.parametrize(
    ("back", "lacks"),
    [
        (log(1, [(1, 3), (2, 10)], commit=13), "which lacks committed writes"),
        (log(1, [(1, 3), (2, 9)], commit=12), ""),  # level is not ahead
        (log(1, [(1, 3), (2, 20)], commit=12), ""),  # what it has beyond may never have been decided
        (log(1, [(1, 3), (2, 20)], writes=0), ""),  # nothing was ever written there
        (log(1, [(1, 3), (3, 5)], commit=8), "whose WAL has diverged"),
    ],
)
def test_only_committed_data_beyond_the_survivors_blocks_an_open_run(back: Log, lacks: str) -> None:
    run = find_open_run(survey(node(3, run_dirs=(pinned(original=True),))))
    assert run is not None
    chief = node(3, log(3, [(1, 3), (2, 9)]), run_dirs=(pinned(original=True),), containers=DOWN)

    def told(other: NodeFacts, wish: RecoverOptions | None = None, chief: NodeFacts = chief) -> str:
        found = ahead_of_run_finding(survey(other, node(2), chief), wish or RecoverOptions(), run)
        return found.message if found is not None else ""

    other = node(1, back, containers=DOWN, run_dirs=(pinned(),))
    assert (lacks in told(other)) and bool(told(other)) is bool(lacks)
    # the run has set it aside itself, or is told by name, or serves already, or the log is that of nobody
    assert not told(replace(other, run_dirs=(pinned(original=True),)))
    assert not told(other, RecoverOptions(survivor="etcd3"))
    assert not told(other, chief=replace(chief, status=status(3, healthy=True)))
    assert not told(other, chief=replace(chief, log=None))
    assert not told(replace(other, log=None))


def test_the_finding_says_diverged_only_if_every_returned_wal_has_diverged() -> None:
    chief = node(3, log(3, [(1, 3), (2, 9)]), run_dirs=(pinned(original=True),), containers=DOWN)
    run = find_open_run(survey(chief))
    assert run is not None
    other, beyond = node(1, log(1, [(1, 3), (3, 5)], commit=8)), node(2, log(2, [(1, 3), (2, 10)], commit=13))
    found = ahead_of_run_finding(survey(other, beyond, chief), RecoverOptions(), run)
    assert found is not None and "which lacks committed writes" in found.message


def test_the_finding_says_that_the_runs_survivor_is_empty() -> None:
    chief = node(3, emptied(3), run_dirs=(pinned(original=True),), containers=DOWN)
    back = node(1, log(1, [(1, 3)], writes=3), containers=DOWN)
    run = find_open_run(survey(chief))
    assert run is not None
    found = ahead_of_run_finding(survey(back, node(2), chief), RecoverOptions(), run)
    assert found is not None and "whose data is empty" in found.message


@pytest.mark.parametrize("removed_too", [False, True])
def test_for_writes_only_in_a_wal_the_advice_is_to_keep_the_disk_and_recover_without_it(removed_too: bool) -> None:
    """The command is the same where the survivor has no container, since `recover` creates one."""
    best = node(3, removed(), containers=DOWN, db=database(5, applied=10))
    chief = node(2, log(2, [(1, 3), (4, 12)], commit=9), containers=() if removed_too else DOWN)
    found = diagnose(survey(node(1, None), chief, best), RecoverOptions(frozenset({"etcd1"})))
    assert found.cause is not None and found.cause.code == MORE_DATA
    before, command, _ = found.cause.advice.partition(
        "`fleetrecover recover --survivor etcd2 --dead etcd1` recovers without it"
    )
    assert command and "keep its disk" in before
    assert "has no etcd container" not in before
    # as where the better data can be restored, and is to be given up
    better = replace(best, db=database(50, applied=25))
    found = diagnose(survey(node(1, None), chief, better), RecoverOptions(frozenset({"etcd1"})))
    before = found.cause.advice.partition("`fleetrecover recover --survivor etcd2`")[0] if found.cause else ""
    assert "to discard that data: " in before
    assert "has no etcd container" not in before


# --- what is announced is what is done ---


def advice(*nodes: NodeFacts) -> str:
    seen = survey(*nodes)
    return diverged_histories_finding(seen, group_nodes_by_history(seen)).advice


def test_the_advice_names_only_an_eligible_survivor() -> None:
    assert "`fleetrecover recover --survivor etcd1`" in advice(node(1, log(1, [(1, 3), (2, 9)])), node(2, emptied(2)))
    told = advice(node(2, emptied(2)), node(3, removed()))
    assert "--survivor" not in told and "`fleetrecover recover`" in told


def test_the_advice_undoes_an_open_reset_that_has_another_survivor() -> None:
    chief = node(3, emptied(3), run_dirs=(pinned(original=True),))
    assert f"`fleetrecover undo {RUN}`" in advice(node(1, log(1, [(1, 3), (2, 9)])), chief)
    assert "undo" not in advice(node(1, log(1, [(1, 3), (2, 9)])), replace(chief, run_dirs=(pinned("repair"),)))


def test_data_in_an_open_runs_backup_is_given_up_by_undo_and_not_by_hand() -> None:
    """Every survey would read it again from the run directory."""
    chosen, other = log(1, [(1, 3), (2, 9)], writes=4), log(1, [(1, 3), (3, 9)], writes=5)
    for has_member in (True, False):
        chief = node(1, chosen, run_dirs=(pinned(original=True, survivor="etcd1"),))
        assert chief.data is not None
        chief = replace(chief, data=replace(chief.data, has_member=has_member))
        told = duplicate_host_findings(survey(chief, node(2, other)))[0].advice
        assert f"to recover from etcd2: `fleetrecover undo {RUN}`" in told
        assert "to recover from etcd1: `fleetrecover recover --survivor etcd1`" in told


# --- a repair that lost its quorum ---


def test_a_repair_that_moved_data_and_lost_quorum_is_reset_from_the_newly_chosen_survivor() -> None:
    fleet = FakeFleet.broken(3, dead=1)
    seen = fleet.survey()
    keep = RunDir(
        RUN, "/k", RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", "repair"), containers=True, original=True
    )
    seen = replace(seen, nodes=tuple(replace(n, run_dirs=(keep,)) if n.name == "n2" else n for n in seen.nodes))
    wish = RecoverOptions(frozenset({"n3"}))
    found = diagnose(seen, replace(wish, survivor="n1"))
    assert found.open_run is not None and found.open_run.has_moved_data
    for run in (NEXT, RUN):
        assert make_plan(seen, found, wish, run=run, started="2026-01-02T00:00:00Z").survivor == "n1"


def test_a_run_records_the_leftover_containers_that_it_removes() -> None:
    """`undo` needs the record to report that they are gone."""
    fleet = FakeFleet.broken(3, wiped=1)
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    seen = fleet.survey()
    left = replace(seen.node("n3").containers[0], id="joined", name="etcd-joined", labels=labels)
    nodes = tuple(replace(n, containers=(*n.containers, left)) if n.name == "n3" else n for n in seen.nodes)
    seen = replace(seen, nodes=nodes)
    wish = RecoverOptions(survivor="n1")
    plan = make_plan(seen, diagnose(seen, wish), wish, run=NEXT, started="2026-01-02T00:00:00Z")
    opened = next(step for step in plan.steps if isinstance(step, OpenRun) and step.node == "n3")
    assert "joined" in opened.containers


@pytest.mark.parametrize(
    ("second", "third"),
    [
        (node(2, log(2, [(2, 40)])), node(3, db=database(1, applied=30))),
        (node(2, db=database(9, applied=30)), node(3, log(3, [(1, 1)]), db=database(9, applied=30))),
    ],
    ids=["a database of users and roles alone before none", "of equal databases the one with any log"],
)
def test_of_two_disks_ahead_of_the_survivor_the_one_with_more_to_restore_is_named(
    second: NodeFacts, third: NodeFacts
) -> None:
    first = log(1, [(2, 20)])
    choice = choose_survivor([candidate(first)], {})
    assert isinstance(choice, Choice)
    choice = replace(choice, beyond=("etcd2",) if second.log else ())
    found = ahead_of_survivor_finding(survey(node(1, first), second, third), RecoverOptions(), choice)
    assert found is not None and found.node == "etcd3"
