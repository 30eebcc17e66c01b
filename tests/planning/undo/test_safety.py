"""The writes that an undo loses or recovers, the members that it starts, and the backups that clean must keep."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.lineage import (
    BackupLead,
    UndoChange,
    compare_backups_with_cluster,
    estimate_undo_loss_and_gain,
)
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.errors import Refused
from fleetrecover.etcd.log import Log
from fleetrecover.facts import Container, KeptData, NodeFacts, Proof, RunDir, RunManifest, Survey
from fleetrecover.planning.undo import planner as u, safety
from fleetrecover.planning.undo.clean import (
    AcceptedLoss,
    make_clean_plan,
    refuse_any_unaccepted_loss,
    refuse_unaccepted_loss,
)
from fleetrecover.planning.undo.start_order import StartOrder, decide_start_order
from fleetrecover.steps import PutContainerBack
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.fakes.recovery import RUN
from tests.fakes.surveys import survey
from tests.fakes.undo import UndoFleet, recovered
from tests.planning.builders import database_at, restore_state, with_node

PATH = f"/var/lib/etcd.fleetrecover/{RUN}"


def kept(survey: Survey, name: str, **parts: object) -> Survey:
    """Return the survey with these changes to the run's directory on one node."""
    node = survey.node(name)
    run_dirs = tuple(replace(k, **parts) if k.run == RUN else k for k in node.run_dirs)  # type: ignore[arg-type]
    return with_node(survey, name, run_dirs=run_dirs)


def serving(survey: Survey, revision: int, commit: int = 50) -> Survey:
    nodes = tuple(
        replace(n, status=replace(n.status, revision=revision, commit=commit)) if n.status else n for n in survey.nodes
    )
    return replace(survey, nodes=nodes)


def original(revision: int | None, commit: int | None = 23, **more: object) -> KeptData:
    values: dict[str, object] = {"index": commit, "cluster_id": 0xC1, "member_id": 1, "voters": frozenset({1, 2, 3})}
    return KeptData(f"{PATH}/original", revision, commit=commit, **(values | more))  # type: ignore[arg-type]


# --- writes lost and recovered -------------------------------------------------------------------------------------------


def test_with_the_survivor_unreachable_the_writes_since_the_run_are_unknown() -> None:
    """An unknown number is reported as None, never as 0."""
    fleet = recovered()
    fleet.node("n1").accessible = False
    plan = u.make_undo_plan(fleet.survey(), RUN)
    assert plan.written_since is None
    assert plan.discards_unknown_writes
    assert any("cannot tell what clients have written" in text for text in plan.warnings)


def test_without_the_survivors_run_record_the_writes_since_the_run_are_unknown() -> None:
    seen = recovered().survey()
    assert estimate_undo_loss_and_gain(with_node(seen, "n1", run_dirs=()), RUN, "reset", seen.nodes).revisions is None
    assert u.make_undo_plan(seen, RUN).written_since is not None


def test_without_the_backup_the_number_of_lost_entries_is_unknown() -> None:
    seen = recovered().survey()
    there = estimate_undo_loss_and_gain(kept(seen, "n1", kept=(original(9),)), RUN, "reset", seen.nodes)
    gone = estimate_undo_loss_and_gain(kept(seen, "n1", kept=()), RUN, "reset", seen.nodes)
    assert there.entries is not None
    assert (gone.revisions, gone.entries) == (there.revisions, None)


def test_a_resumed_undo_does_not_ask_again_to_accept_an_unknown_loss() -> None:
    """An interrupted undo has already moved the proof away."""
    survey = kept(recovered().survey(), "n1", proof=None, undoing=True)
    plan = u.make_undo_plan(survey, RUN)
    assert (plan.written_since, plan.discards_unknown_writes) == (None, False)


def test_a_backup_is_compared_with_the_most_advanced_member() -> None:
    seen = serving(repaired(45), 30, commit=20)
    last = seen.node("n3").status
    assert last is not None
    seen = with_node(seen, "n3", status=replace(last, revision=40, commit=22))
    found = compare_backups_with_cluster(seen, RUN)
    assert (found.revisions, found.entries) == (5, 1)


@pytest.mark.parametrize("parts", [{"original": True}, {"discarded": ("d",)}, {"withdrawn": ("w",)}])
def test_an_uninspected_backup_counts_as_unknown(parts: dict[str, Any]) -> None:
    keep = RunDir(RUN, PATH, None, **parts)
    assert compare_backups_with_cluster(survey(surveys.node(1, run_dirs=(keep,))), RUN).unknown
    assert not compare_backups_with_cluster(survey(surveys.node(1, run_dirs=(RunDir(RUN, PATH, None),))), RUN).unknown


def test_a_run_that_never_served_loses_nothing() -> None:
    survey = kept(recovered().survey(), "n1", proof=None)
    assert u.make_undo_plan(survey, RUN).written_since == 0


def test_only_members_of_the_recovered_cluster_count_as_what_was_written_since() -> None:
    """A host that was declared dead returns at revision 76, and the undo recovers those writes."""
    survey = recovered().survey()
    back = replace(
        survey.node("n3"),
        status=None,
        db=database_at(76),
        run_dirs=(),
        members=None,
        log=replace_id(survey.node("n3"), 3),
    )
    survey = replace(survey, nodes=(*survey.nodes[:2], back))
    plan = u.make_undo_plan(survey, RUN)
    assert (plan.written_since, plan.gains) == (0, 46)
    assert not any("LOSES" in text for text in plan.warnings)
    assert any("46 revisions ahead" in text and "recovers those writes" in text for text in plan.notes)


def replace_id(node: NodeFacts, number: int) -> Log:
    assert node.log is not None
    return replace(node.log, node_id=number)


def test_without_a_live_cluster_only_the_disks_of_the_recovered_members_count() -> None:
    """These are the survivor and the members in its WAL. An unreadable one makes the count unknown."""
    survey = recovered().survey()
    for name, revision in (("n1", 35), ("n2", 90), ("n3", 90)):
        survey = with_node(survey, name, status=None, db=database_at(revision))
    assert u.make_undo_plan(survey, RUN).written_since == 5, "n2 and n3 are not in n1's log"
    survey = with_node(survey, "n1", db=None)
    assert u.make_undo_plan(survey, RUN).written_since is None


def test_writes_since_the_run_are_counted_on_the_most_advanced_member() -> None:
    survey = serving(recovered().survey(), 40)
    lags = survey.node("n2").status
    assert lags is not None
    survey = with_node(survey, "n2", status=replace(lags, revision=31))
    assert u.make_undo_plan(survey, RUN).written_since == 10


def test_lease_user_and_role_changes_count_as_lost_entries() -> None:
    """They have no revision, and show only in the WAL."""
    plan = u.make_undo_plan(serving(recovered().survey(), 30, commit=60), RUN)
    assert plan.written_since == 0
    assert plan.entries_since == 60 - 22
    assert any("leases, users and roles" in text for text in plan.warnings)


def repaired(revision: int) -> Survey:
    """A repair that exchanged n1 while the others served at revision 30; its original is at that revision."""
    survey = recovered(keep_revision=True).survey()
    for name in ("n1", "n2", "n3"):
        keep = survey.node(name).run_dir(RUN)
        assert keep is not None
        assert keep.manifest is not None
        survey = kept(survey, name, manifest=replace(keep.manifest, kind="repair"), proof=None, no_data=False)
    return kept(survey, "n1", kept=(original(revision),))


def test_a_repair_is_undone_only_if_its_backup_is_ahead_of_the_live_cluster() -> None:
    """A wiped quorum may have replaced the only member with the data."""
    with pytest.raises(Refused, match="changed its membership"):
        u.make_undo_plan(repaired(30), RUN)
    plan = u.make_undo_plan(repaired(61), RUN)
    assert (plan.written_since, plan.gains) == (0, 31)
    assert "n1" in plan.nodes
    assert "recovers those writes" in plan.notes[0] and not replace(plan, gains=0).notes and not plan.lowers_revision


def test_without_quorum_a_repairs_backup_is_compared_with_the_data_on_disk() -> None:
    """Restoring revision 30 over revision 40 loses ten. With an unreadable database the loss is unknown."""
    survey = repaired(30)
    for name in ("n1", "n2", "n3"):
        survey = with_node(survey, name, status=None, db=database_at(40))
    survey = with_node(survey, "n2", db=database_at(12))
    survey = with_node(survey, "n3", db=database_at(12))
    plan = u.make_undo_plan(survey, RUN)
    assert (plan.written_since, plan.lowers_revision) == (10, True)
    assert u.make_undo_plan(with_node(survey, "n1", db=None), RUN).written_since is None


def test_the_undo_of_a_run_that_moved_no_data_loses_nothing() -> None:
    survey = kept(repaired(30), "n1", original=False, kept=())
    for name in ("n1", "n2", "n3"):
        survey = with_node(survey, name, status=None)
    assert u.make_undo_plan(survey, RUN).written_since == 0


def test_the_undo_of_a_run_that_made_backups_but_installed_no_data_loses_nothing() -> None:
    survey = repaired(30)
    for name in ("n1", "n2", "n3"):
        there = survey.node(name).data
        assert there is not None
        empty = replace(there, has_member=False)
        survey = with_node(kept(survey, name, original=True), name, status=None, db=None, data=empty)
    assert u.make_undo_plan(survey, RUN).written_since == 0
    assert u.make_undo_plan(with_node(survey, "n2", data=None), RUN).written_since is None, "who knows what lies there?"


def test_an_undo_that_is_already_done_plans_no_steps() -> None:
    """The operator may repeat an undo because one node was unreachable."""
    survey = repaired(30)
    for name in ("n1", "n2", "n3"):
        survey = kept(survey, name, undone=True)
    assert u.make_undo_plan(survey, RUN).stages == ()


# --- which members start -------------------------------------------------------------------------------------------------


def started(plan: u.UndoPlan) -> list[list[str]]:
    return [
        [s.node for s in part.steps if isinstance(s, PutContainerBack) and s.start]
        for part in plan.stages
        if part.name.startswith("containers")
    ]


def running_before(fleet: UndoFleet) -> UndoFleet:
    """As if every container had run before the run."""
    for node in fleet.nodes:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], ran=frozenset(node.run_dirs[RUN].names))
    return fleet


def test_empty_members_are_not_started_by_an_undo() -> None:
    """They would form an empty quorum without the member that has the data, so they get no restart policy either."""
    plan = u.make_undo_plan(running_before(recovered()).survey(), RUN)
    assert started(plan) == [["n1"]]
    assert {s.node: s.restart_policy for p in plan.stages for s in p.steps if isinstance(s, PutContainerBack)} == {
        "n1": "always",
        "n2": "no",
        "n3": "no",
    }
    assert set(plan.held_back) == {("n2", "etcd"), ("n3", "etcd")}
    assert any("n2: etcd is not started" in text for text in plan.warnings)


def test_held_back_containers_are_not_reported_as_remaining_differences() -> None:
    fleet = running_before(recovered())
    plan = u.make_undo_plan(fleet.survey(), RUN)
    for part in plan.stages:
        fleet.do(part.steps)
    assert u.describe_undo_leftovers(fleet.survey(), RUN, plan.held_back) == []
    assert u.describe_undo_leftovers(fleet.survey(), RUN) != []


def three_originals(*commits: int) -> Survey:
    survey = running_before(recovered()).survey()
    for number, commit in enumerate(commits, 1):
        data = original(30, commit, member_id=number)
        survey = kept(survey, f"n{number}", original=True, no_data=False, kept=(data,))
    return survey


def test_the_member_with_the_most_data_is_started_first_and_awaited() -> None:
    """The others follow, where they are too few to be a quorum without it."""
    plan = u.make_undo_plan(three_originals(20, 23, 23), RUN)
    assert plan.held_back == {}
    assert started(plan) == [["n2"], ["n1", "n3"]]
    first = [s for p in plan.stages for s in p.steps if isinstance(s, PutContainerBack) and s.wait]
    assert [s.node for s in first] == ["n2"]


def test_with_equal_commit_indexes_the_higher_revision_is_started_first() -> None:
    seen = three_originals(23, 23, 23)
    seen = kept(seen, "n3", original=True, no_data=False, kept=(original(31, 23, member_id=3),))
    assert decide_start_order(seen, RUN, seen.nodes).first == "n3"


def test_a_quorum_that_lacks_committed_entries_is_not_started() -> None:
    """Two of three WALs end before the third's commit index, so one of them has lost entries."""
    plan = u.make_undo_plan(three_originals(4, 5, 23), RUN)
    assert started(plan) == [["n3"]]
    assert {node for node, _ in plan.held_back} == {"n1", "n2"}


def test_a_newly_bootstrapped_quorum_is_not_started_despite_a_higher_commit_index() -> None:
    seen = three_originals(23, 23, 23)
    for name, number in (("n1", 1), ("n2", 2)):
        seen = kept(seen, name, original=True, no_data=False, kept=(original(1, 99, member_id=number),))
    plan = u.make_undo_plan(seen, RUN)
    assert started(plan) == [["n3"]]
    assert {node for node, _ in plan.held_back} == {"n1", "n2"}


def test_an_unreadable_disk_is_not_taken_for_an_empty_one() -> None:
    survey = kept(three_originals(20, 23, 23), "n1", kept=(KeptData(f"{PATH}/original", problem="corrupt"),))
    assert u.make_undo_plan(survey, RUN).held_back == {}
    survey = with_node(recovered().survey(), "n2", data=None, run_dirs=())
    assert "n2" not in decide_start_order(survey, RUN, survey.nodes).not_these


# --- clean ---------------------------------------------------------------------------------------------------------------


def test_clean_refuses_a_backup_ahead_of_the_live_cluster_unless_the_loss_is_accepted() -> None:
    survey = kept(recovered().survey(), "n1", kept=(original(61),))
    with pytest.raises(Refused, match="31 revisions ahead") as told:
        refuse_unaccepted_loss(survey, RUN, AcceptedLoss())
    assert "--accept-loss 31" in (told.value.hint or "")
    with pytest.raises(Refused):
        refuse_unaccepted_loss(survey, RUN, AcceptedLoss(30))
    with pytest.raises(Refused):
        refuse_unaccepted_loss(survey, RUN, AcceptedLoss(unknown=True))
    refuse_unaccepted_loss(survey, RUN, AcceptedLoss(31))


def test_clean_counts_data_withdrawn_by_an_undo_and_entries_without_a_revision() -> None:
    withdrawn = replace(original(30, commit=57), part=f"{PATH}/withdrawn")
    survey = kept(recovered().survey(), "n1", kept=(original(30), withdrawn))
    found = compare_backups_with_cluster(survey, RUN)
    assert (found.revisions, found.entries, found.count_with_unit) == (0, 7, "7 log entries")
    assert compare_backups_with_cluster(survey, RUN, originals_only=True).count == 0
    told = [BackupLead(1, 9).count_with_unit, BackupLead(2, 1).count_with_unit, BackupLead(0, 1).count_with_unit]
    assert told == ["1 revision", "2 revisions", "1 log entry"]
    other = replace(withdrawn, cluster_id=0xC2)
    assert compare_backups_with_cluster(kept(survey, "n1", kept=(other,)), RUN).count == 0, "indexes of another cluster"


def test_clean_refuses_an_unreadable_backup_unless_an_unknown_loss_is_accepted() -> None:
    """Either a readable WAL or a readable database is enough. An uninspected backup counts as unreadable."""
    survey = recovered().survey()
    blind = kept(survey, "n1", kept=(KeptData(f"{PATH}/original", problem="not a WAL"),))
    for seen in (blind, kept(survey, "n1", kept=None)):
        with pytest.raises(Refused, match="cannot tell whether the backups") as told:
            refuse_unaccepted_loss(seen, RUN, AcceptedLoss(99))
        assert "--accept-loss unknown" in (told.value.hint or "")
        refuse_unaccepted_loss(seen, RUN, AcceptedLoss(unknown=True))
    refuse_unaccepted_loss(kept(survey, "n1", kept=(original(30, None, index=None),)), RUN, AcceptedLoss())


def test_cleaning_several_runs_is_refused_beforehand_with_a_value_that_covers_them_all() -> None:
    survey = kept(recovered().survey(), "n1", kept=(original(45),))
    [first] = survey.node("n1").run_dirs
    blind = KeptData(f"{PATH}/discarded-1", problem="not a WAL")
    survey = with_node(survey, "n1", run_dirs=(first, replace(first, run="r9", kept=(original(61), blind))))
    with pytest.raises(Refused, match=r"run r9: .* 31 revisions ahead") as told:
        refuse_any_unaccepted_loss(survey, (RUN, "r9"), AcceptedLoss(15))
    assert (told.value.hint or "").endswith("fleetrecover clean --finished --accept-loss 31,unknown`")
    refuse_any_unaccepted_loss(survey, (RUN, "r9"), AcceptedLoss(31, unknown=True))
    with pytest.raises(
        Refused, match=rf"run {RUN}: .* 15 revisions ahead.*run r9: .* 31 revisions.*run r9: .*not a WAL"
    ):
        refuse_any_unaccepted_loss(survey, (RUN, "r9"), AcceptedLoss())


def test_clean_does_not_advise_to_restore_what_an_undo_took_out() -> None:
    withdrawn = replace(original(30, commit=57), part=f"{PATH}/withdrawn")
    with pytest.raises(Refused) as told:
        refuse_unaccepted_loss(kept(recovered().survey(), "n1", kept=(original(30), withdrawn)), RUN, AcceptedLoss())
    assert told.value.hint == f"to accept the loss: `fleetrecover clean {RUN} --accept-loss 7`"


def test_clean_notes_a_node_where_the_run_is_open_and_refuses_an_unfinished_undo() -> None:
    survey = recovered().survey()
    open_there = kept(survey, "n2", finished=False)
    assert any("n2" in note for note in make_clean_plan(open_there, RUN).notes)
    assert make_clean_plan(survey, RUN).notes == ()
    for begun in ({"undone": True}, {"undoing": True, "finished": False}):
        with pytest.raises(Refused, match="n2") as told:
            make_clean_plan(kept(open_there, "n3", **begun), RUN)
        assert f"undo {RUN}" in (told.value.hint or "")


def test_undo_and_clean_both_advise_recover_for_an_unfinished_repair() -> None:
    """Neither advises the other, so the hints form no loop."""
    survey = repaired(30)
    for name in ("n1", "n2", "n3"):
        survey = kept(survey, name, finished=False)
    with pytest.raises(Refused) as undo:
        u.make_undo_plan(survey, RUN)
    with pytest.raises(Refused) as clean:
        make_clean_plan(survey, RUN)
    assert "recover" in (undo.value.hint or "") and "clean" not in (undo.value.hint or "")
    assert "recover" in (clean.value.hint or "") and "undo" not in (clean.value.hint or "")


# --- later runs ----------------------------------------------------------------------------------------------------------


def test_a_later_run_that_is_undone_does_not_block_an_undo() -> None:
    fleet = recovered()
    younger = "r20270101T000000Z-ffff"
    for node in fleet.nodes:
        node.run_dirs[younger] = replace(node.run_dirs[RUN], run=younger, undone=True, original=False)
    assert u.make_undo_plan(fleet.survey(), RUN).nodes == ("n1", "n2", "n3")
    seen = kept(fleet.survey(), "n2", no_data=False)  # it only had its container exchanged
    before = replace(seen.node("n2").run_dirs[0], run="r20250101T000000Z-0000", names={}, finished=True)
    after = with_node(seen, "n2", run_dirs=(before, *seen.node("n2").run_dirs))
    assert u.make_undo_plan(after, RUN).stages == u.make_undo_plan(seen, RUN).stages


def test_a_later_run_on_nodes_where_this_one_is_undone_need_not_be_undone_first() -> None:
    """The undo missed a node that was off, and another run has since recovered the others."""
    fleet = recovered()
    younger = RunDir("r20270101T000000Z-ffff", "/x", fleet.nodes[0].run_dirs[RUN].manifest, containers=True)
    for node in fleet.nodes[1:]:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], undone=True)
        node.run_dirs[younger.run] = younger
    with pytest.raises(Refused, match="n2, n3 joined after run"):
        u.make_undo_plan(fleet.survey(), RUN)
    back = with_node(fleet.survey(), "n1", status=None, members=None)
    assert u.make_undo_plan(back, RUN).nodes == ("n1",)


# --- surveys built from values, without a simulated run --------------------------------------------------------------------


def part(name: str, revision: int | None, index: int | None = 20, member: int | None = 1) -> KeptData:
    return KeptData(f"{PATH}/{name}", revision, index, index, 9, member, frozenset({1, 2, 3}))


def disk(
    number: int, revision: int, commit: int = 20, last: int = 0, keep: RunDir | None = None, **more: object
) -> NodeFacts:
    """Return a host whose etcd is down, with data at this revision, commit index and last index."""
    mine = log(number, [(2, last or commit)], commit=commit)
    found = surveys.node(number, mine, db=database_at(revision), run_dirs=(keep,) if keep else ())
    found = replace(found, containers=(surveys.container(state="running" if "status" in more else "exited"),))
    return replace(found, **more)  # type: ignore[arg-type]


def serves(number: int, revision: int, keep: RunDir | None = None) -> NodeFacts:
    said = replace(surveys.status(number, healthy=True), revision=revision)
    return disk(number, revision, keep=keep, status=said)


def its(**parts: object) -> RunDir:
    return RunDir(RUN, PATH, RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset"), **parts)  # type: ignore[arg-type]


def bare(node: NodeFacts) -> NodeFacts:
    """Return the node without data in place, as if its WAL was read from the backup."""
    assert node.data is not None
    return replace(node, data=replace(node.data, has_member=False))


@pytest.mark.parametrize(
    ("keep", "to_move"),
    [
        (its(), (False, False)),
        (its(original=True), (True, True)),
        (its(parted=True), (True, True)),
        (its(no_data=True), (True, False)),
        (its(reset=True, discarded=("x",)), (False, False)),
    ],
    ids=["nothing", "original", "its log", "none before", "only copies"],
)
def test_undo_moves_data_if_there_is_a_backup_or_an_empty_host_has_gained_data(
    keep: RunDir, to_move: tuple[bool, bool]
) -> None:
    there = disk(1, 30, keep=keep)
    assert (has_data_for_undo_to_move(there, keep), has_data_for_undo_to_move(bare(there), keep)) == to_move
    assert has_data_for_undo_to_move(replace(there, data=None), keep) is to_move[1]


def test_undoing_a_repair_while_others_serve_loses_nothing_and_gains_the_backups_lead() -> None:
    """The backup is compared with the members that stay, not with the data that is withdrawn."""
    out = serves(1, 50, keep=its(original=True, kept=(part("withdrawn", 99), part("original", 45))))
    seen = survey(out, serves(2, 40), disk(3, 41))
    assert estimate_undo_loss_and_gain(seen, RUN, "repair", [out]) == UndoChange(0, 0, 5)
    assert estimate_undo_loss_and_gain(survey(out, serves(2, 46)), RUN, "repair", [out]) == UndoChange(0, 0, 0)
    assert estimate_undo_loss_and_gain(survey(bare(out), serves(2, 40)), RUN, "repair", [bare(out)]) == UndoChange(
        0, 0, 5
    )
    assert estimate_undo_loss_and_gain(survey(out, disk(2, 42)), RUN, "repair", [out]) == UndoChange(5, None, 0), (
        "nobody else serves"
    )
    assert estimate_undo_loss_and_gain(survey(out, disk(2, 57)), RUN, "repair", [out]) == UndoChange(0, None, 7)
    down = disk(1, 44, keep=its(original=True, kept=(part("original", 45),)))
    aside = bare(disk(2, 99, keep=its(original=True)))
    for todo in ([down, aside], [down]):
        assert estimate_undo_loss_and_gain(survey(down, aside), RUN, "repair", todo) == UndoChange(0, None, 1), (
            "99 is not in place"
        )
    gone = replace(out, run_dirs=(its(),))
    assert estimate_undo_loss_and_gain(survey(gone, serves(2, 40)), RUN, "repair", [gone]) == UndoChange(0)


PROOF = Proof(30, 7, 0, 1, 9, "3.4.23")
CHIEF = disk(1, 35, 26, keep=its(original=True, proof=PROOF, kept=(part("withdrawn", 99, 99), part("original", 30))))


UNSURE = replace(surveys.status(1, commit=21), revision=31)


@pytest.mark.parametrize(
    ("chief", "others", "change"),
    [
        (CHIEF, [bare(disk(2, 1))], UndoChange(5, 6)),
        (disk(1, 30, 20, keep=CHIEF.run_dirs[0]), [], UndoChange(0, 0)),
        (replace(CHIEF, status=UNSURE), [], UndoChange(5, 6)),
        (CHIEF, [disk(2, 37, 28, keep=its(no_data=True))], UndoChange(7, 8)),
        (CHIEF, [bare(disk(2, 37, 28, keep=its(original=True)))], UndoChange(5, 6)),
        (CHIEF, [disk(4, 90, 90, keep=its(no_data=True))], UndoChange(5, 6)),
        (CHIEF, [disk(4, 90, 90, status=surveys.status(4))], UndoChange(5, 6, 55)),
        (replace(CHIEF, db=None), [], UndoChange(None, 6)),
        (replace(CHIEF, log=None, db=None), [disk(2, 90)], UndoChange(None)),
        (replace(CHIEF, cli_version=None), [disk(2, 37)], UndoChange(None)),
        (bare(CHIEF), [disk(2, 37, keep=its(no_data=True)), disk(3, 37, keep=its(parted=True))], UndoChange(None)),
        (bare(CHIEF), [disk(2, 37, keep=its(original=True))], UndoChange(None)),
        (bare(CHIEF), [disk(2, 37, keep=its(parted=True))], UndoChange(0)),
        (bare(CHIEF), [bare(disk(2, 1, keep=its(original=True)))], UndoChange(0)),
        (disk(1, 37, keep=its(proof=PROOF)), [bare(disk(2, 1, keep=its(original=True)))], UndoChange(0)),
    ],
    ids=[
        "alone",
        "nothing",
        "without quorum",
        "with a member",
        "with a member that is taken out",
        "with a stranger",
        "with a stranger that stays",
        "without a database",
        "unreadable",
        "out of reach",
        "taken out, a member has it still",
        "taken out, one in another's place",
        "taken out, the other is as it was",
        "taken out everywhere",
        "put back already, and the proof was left there",
    ],
)
def test_writes_since_a_reset_are_counted_on_the_members_that_it_created(
    chief: NodeFacts, others: list[NodeFacts], change: UndoChange
) -> None:
    """The reset was verified at revision 30, and the backed-up WAL ends at index 20."""
    seen = survey(chief, *others)
    assert estimate_undo_loss_and_gain(seen, RUN, "reset", seen.nodes) == change


def test_a_reset_copy_that_is_not_installed_yet_has_no_writes_to_lose() -> None:
    """An etcd that bootstrapped in the survivor's empty directory is not a member of the reset cluster."""
    chief = disk(1, 1, keep=its(original=True, proof=PROOF, reset=True))
    assert estimate_undo_loss_and_gain(survey(chief), RUN, "reset", [chief]) == UndoChange(0)


def test_a_repair_that_became_a_reset_takes_its_survivor_from_the_reset_record() -> None:
    """A node that has been unreachable since the repair records no survivor."""
    early = bare(
        disk(2, 1, keep=replace(its(original=True), manifest=RunManifest(RUN, "prod", "", "2026-01-01", "repair")))
    )
    assert estimate_undo_loss_and_gain(survey(early, CHIEF), RUN, "reset", [early, CHIEF]) == UndoChange(5, 6)


def test_after_a_partial_undo_the_writes_since_the_run_are_unknown() -> None:
    """The proof is gone, and a member that the undo has not reached may hold new writes."""
    for parts, lost in (({}, 0), ({"undoing": True}, None), ({"undone": True}, None)):
        seen = survey(disk(1, 30, keep=its(original=True, **parts)), disk(2, 37, keep=its(no_data=True)))
        assert estimate_undo_loss_and_gain(seen, RUN, "reset", seen.nodes) == UndoChange(lost)


BEHIND, BARE, EMPTY = "its WAL ends before", "it has no writes", "it had no data"


@pytest.mark.parametrize(
    ("disks", "first", "held"),
    [
        ([disk(1, 30, 20, last=22), disk(2, 30, 22), disk(3, 30, 21, last=22)], 2, {}),
        ([disk(1, 30, 20), disk(2, 31, 20), disk(3, 30, 20)], 2, {}),
        ([replace(disk(1, 1, 20), db=None), disk(2, 1, 20)], 2, {}),
        ([disk(1, 1, 99), disk(2, 2, 20), disk(3, 2, 20)], 2, {1: BARE}),
        ([disk(1, 1, 9), disk(2, 2, 20), disk(3, 2, 20)], 2, {1: BARE}),
        ([disk(1, 1, 5), disk(2, 1, 20), disk(3, 1, 5)], 2, {1: BEHIND, 3: BEHIND}),
        ([disk(1, 30, 5, last=19), disk(2, 30, 20), disk(3, 30, 5, last=20)], 2, {}),
        ([disk(1, 30, 5, last=19), disk(2, 30, 20), disk(3, 30, 5, last=19)], 2, {1: BEHIND, 3: BEHIND}),
        ([disk(1, 30, 5), disk(2, 30, 20), bare(disk(3, 1))], 2, {1: BEHIND, 3: EMPTY}),
        ([disk(1, 30, 5), disk(2, 30, 20), disk(3, 1, 99)], 2, {1: BEHIND, 3: BARE}),
        ([disk(1, 30, 5), disk(2, 30, 20), replace(bare(disk(3, 1)), cli_version=None)], 2, {}),
        ([bare(disk(1, 1)), bare(disk(2, 1))], None, {1: EMPTY, 2: EMPTY}),
        ([replace(disk(1, 30), log=None), bare(disk(2, 1))], None, {2: EMPTY}),
    ],
    ids=[
        "decided",
        "revision",
        "one without a database",
        "one begun anew",
        "one begun anew with a short log",
        "nothing was ever written",
        "one is behind",
        "two are behind",
        "one behind, one empty",
        "one behind, one begun anew",
        "one behind, one away",
        "no data",
        "nothing is known",
    ],
)
def test_members_that_could_form_a_quorum_without_committed_data_are_held_back(
    disks: list[NodeFacts], first: int | None, held: dict[int, str]
) -> None:
    seen = survey(*disks)
    found = decide_start_order(seen, RUN, [node for node in disks if node.is_accessible])
    assert found.first == (f"etcd{first}" if first else None)
    assert found.not_these.keys() == {f"etcd{number}" for number in held}
    assert all(found.not_these[f"etcd{number}"].startswith(why) for number, why in held.items())


@pytest.mark.parametrize(("entries", "first", "held"), [(0, "etcd1", []), (1, "etcd3", ["etcd1", "etcd2"])])
def test_a_wal_without_entries_is_behind_any_wal_with_one(entries: int, first: str, held: list[str]) -> None:
    """A joiner that has received nothing yet has such a WAL."""
    seen = survey(disk(1, 1, 0), disk(2, 1, 0), disk(3, 1, entries))
    found = decide_start_order(seen, RUN, seen.nodes)
    assert (found.first, list(found.not_these)) == (first, held)


def test_running_members_are_ranked_against_a_backup_but_not_against_each_other() -> None:
    early = [serves(1, 30), serves(2, 30)]
    late = disk(3, 35, 25, status=serves(3, 35).status)
    assert decide_start_order(survey(*early, late), RUN, [*early, late]).not_these == {}
    backed_up = disk(3, 35, keep=its(original=True, kept=(part("original", 35, 25),)))
    assert len(decide_start_order(survey(*early, backed_up), RUN, [*early, backed_up]).not_these) == 3
    mixed = [early[0], disk(2, 30), backed_up]
    assert len(decide_start_order(survey(*mixed), RUN, mixed).not_these) == 3, "the best data at rest counts"


def test_writes_since_a_restore_count_from_the_most_advanced_member_and_without_later_bumps(monkeypatch) -> None:
    run_dir = its(original=True)
    seen = survey(serves(1, 1030, run_dir), serves(2, 1035, run_dir))
    states = {node.name: restore_state("adopted", note={"revision": 20}) for node in seen.nodes}
    monkeypatch.setattr(safety, "count_skipped_revisions", lambda _nodes, _cluster, _low, high: 1000 * (high == 1035))
    assert safety._count_revisions_since_restore(seen, dict.fromkeys(states, run_dir), states) == 15


def test_no_member_is_held_back_if_the_best_wal_lists_no_voters() -> None:
    best = replace(part("original", 30, 40), voters=frozenset())
    seen = survey(disk(1, 30, keep=its(original=True, kept=(part("booted", 50, 50), best))), disk(2, 30), disk(3, 30))
    assert decide_start_order(seen, RUN, seen.nodes) == StartOrder("etcd1")


@pytest.mark.parametrize("keep", [None, its(undone=True)], ids=["no part in it", "put back already"])
def test_a_restored_member_is_not_started_beside_members_that_serve_without_its_writes(keep: RunDir | None) -> None:
    """A member that is down, or whose data the undo also restores, does not count as serving."""
    ahead = disk(1, 30, keep=its(original=True, kept=(part("original", 60, 60),)))
    behind = serves(2, 30, keep=keep)
    found = decide_start_order(survey(ahead, behind, disk(3, 30, 60)), RUN, [ahead])
    assert found.first is None
    assert found.not_these["etcd1"].startswith("etcd2 would keep serving without the writes of etcd1")
    moved = replace(behind, run_dirs=(its(original=True, kept=(part("original", 30, 20),)),))
    for other in (moved, disk(2, 30, keep=keep)):
        assert decide_start_order(survey(ahead, other, disk(3, 30, 60)), RUN, [ahead]) == StartOrder("etcd1")


FORCED = surveys.container("exited", id="f", forced=True)


@pytest.mark.parametrize(
    ("containers", "ran", "kept", "held"),
    [
        ((FORCED,), {"f"}, part("original", 30), True),
        ((FORCED, surveys.container(id="c", name="other")), {"f", "c"}, part("original", 30), True),
        ((FORCED, surveys.container(id="c", name="other")), {"c"}, part("original", 30), False),
        ((surveys.container(id="c"),), {"c"}, part("original", 30), False),
        ((FORCED,), {"f"}, replace(part("original", 30), voters=frozenset({1})), False),
        ((FORCED,), {"f"}, replace(part("original", 30), voters=frozenset({2})), True),
        ((FORCED,), {"f"}, KeptData(f"{PATH}/original", problem="corrupt"), True),
        ((FORCED,), {"f"}, None, False),
    ],
    ids=["alone", "beside another", "did not run", "not forced", "the only member", "of another", "unreadable", "bare"],
)
def test_a_container_whose_force_flag_would_remove_other_members_is_not_started(
    containers: tuple[Container, ...], ran: set[str], kept: KeptData | None, held: bool
) -> None:
    """--force-new-cluster is harmless on a sole member and on a host without data."""
    aside = {"original": True, "kept": (kept,)} if kept else {"no_data": True}
    node = disk(1, 30, keep=its(ran=frozenset(ran), **aside), containers=containers)
    found = decide_start_order(survey(node), RUN, [node]).not_these
    assert any("would remove every other member" in why for why in found.values()) is held
