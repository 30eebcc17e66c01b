"""`clean` compares backups across restores by lineage, because revisions of different clusters are not comparable."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.lineage import (
    compare_across_restores,
    compare_backups_with_cluster,
    list_restore_records,
    revision_bump_of_restore,
)
from fleetrecover.cluster.replica import Order
from fleetrecover.errors import Refused
from fleetrecover.facts import KeptData, Restored, RunDir, RunManifest, Survey
from fleetrecover.planning.undo.clean import AcceptedLoss, refuse_unaccepted_loss
from tests.fakes import surveys
from tests.fakes.surveys import members, survey

OLD, FIRST, SECOND = 9, 5, 6
"""Clusters: the one that was there, and what two restores have made."""
VOTERS = {OLD: (1, 2, 3), FIRST: (11, 12, 13), SECOND: (21, 22, 23)}
BUMP = 1000
ONE = Restored(50, 60, VOTERS[OLD], BUMP, FIRST, VOTERS[FIRST])
"""Restored first: a snapshot of the old cluster."""
TWO = Restored(1070, 30, VOTERS[FIRST], BUMP, SECOND, VOTERS[SECOND])
"""Then one of what that had made, with twenty writes more."""
AGAIN = replace(ONE, cluster=SECOND, members=VOTERS[SECOND])
"""Or the first one again."""


def lead(seen, data):
    found = compare_across_restores(seen, data)
    return None if found.order is Order.UNKNOWN else (found.revisions, found.entries)


def kept(
    run: str, note: Restored, cluster: int, revision: int, written: int, part: str = "original", **more: bool
) -> RunDir:
    """The directory of a restore, with data of a cluster."""
    manifest = RunManifest(run, "prod", "n1", "2026-01-01T00:00:00Z", "restore", restored=note)
    voters = frozenset(VOTERS.get(cluster, (7,)))
    data = KeptData(f"/d/{run}/{part}", revision, written, written, cluster, 1, voters, written=written)
    return replace(RunDir(run, f"/d/{run}", manifest, finished=True, kept=(data,)), **more)  # type: ignore[arg-type]


def test_a_snapshots_raised_revision_does_not_clear_a_backup_with_other_keys() -> None:
    def unknown(note: Restored, unmatched: int) -> tuple[str, ...]:
        run_dir = kept("r1", note, OLD, 45, 55)
        run_dir = replace(run_dir, kept=(replace(run_dir.kept[0], unmatched=unmatched),))
        return compare_backups_with_cluster(serving(FIRST, note.revision + BUMP, run_dir), "r1").unknown

    raised = replace(ONE, revision=10**12)
    assert (unknown(ONE, 3), unknown(raised, 0)) == ((), ())
    assert "at least 3 keys" in unknown(raised, 3)[0]


def serving(cluster: int, revision: int, *run_dirs: RunDir) -> Survey:
    said = replace(surveys.status(VOTERS[cluster][0], healthy=True), cluster_id=cluster, revision=revision, commit=99)
    return survey(surveys.node(1, status=said, members=members(*VOTERS[cluster]), run_dirs=run_dirs))


@pytest.mark.parametrize(
    ("revision", "written", "ahead"),
    [(50, 60, (0, 0)), (57, 67, (7, 7)), (50, 63, (0, 3))],
    ids=["what the snapshot had", "seven writes more", "a user and two roles, which have no revision"],
)
def test_a_restores_backup_is_compared_with_the_snapshot(revision: int, written: int, ahead: tuple[int, int]) -> None:
    seen = serving(FIRST, 1090, kept("r1", ONE, OLD, revision, written))
    found = compare_backups_with_cluster(seen, "r1")
    assert ((found.revisions, found.entries), found.unknown) == (ahead, ())
    assert revision_bump_of_restore(seen) == BUMP


def test_the_backup_of_an_older_restore_is_traced_through_the_newer_one() -> None:
    first, second = kept("r1", ONE, OLD, 57, 67), kept("r2", TWO, FIRST, 1074, 34)
    seen = serving(SECOND, 2100, first, second)
    assert compare_backups_with_cluster(seen, "r1").revisions == 7
    assert compare_backups_with_cluster(seen, "r2").revisions == 4
    assert compare_backups_with_cluster(serving(SECOND, 2100, first), "r1").unknown, (
        "who has made what serves is no longer known"
    )


def test_the_same_snapshot_restored_again_loses_nothing() -> None:
    seen = serving(SECOND, 1050, kept("r1", ONE, OLD, 50, 60), kept("r2", AGAIN, FIRST, 1050, 0))
    for run in ("r1", "r2"):
        found = compare_backups_with_cluster(seen, run)
        assert (found.count, found.unknown) == (0, ()), run
    role = serving(SECOND, 1050, kept("r1", ONE, OLD, 50, 60), kept("r2", AGAIN, FIRST, 1050, 6))
    assert compare_backups_with_cluster(role, "r2").count_with_unit == "3 log entries"


def test_data_withdrawn_by_undoing_a_restore_is_ahead_by_the_writes_since_the_restore() -> None:
    """The live cluster has none of those writes, whatever its revision."""
    for revision, written, ahead in ((1050, 0, 0), (1054, 9, 4)):
        seen = serving(OLD, 60, kept("r1", ONE, FIRST, revision, written, "withdrawn", undone=True))
        found = compare_backups_with_cluster(seen, "r1")
        assert (found.count, found.unknown) == (ahead, ())


def test_the_lead_of_an_unrecorded_cluster_is_unknown_unless_it_is_empty() -> None:
    assert compare_backups_with_cluster(serving(FIRST, 1090, kept("r1", ONE, 77, 30, 40)), "r1").unknown
    assert not compare_backups_with_cluster(serving(FIRST, 1090, kept("r1", ONE, 77, 1, 0)), "r1").unknown, (
        "nothing was ever written there"
    )


# --- how far data goes beyond what serves ---


@pytest.mark.parametrize(
    ("more", "standing", "ever"),
    [({}, 1, 1), ({"finished": False}, 0, 1), ({"undone": True}, 0, 1), ({"undoing": True}, 0, 1)],
)
def test_only_a_finished_restore_that_was_not_undone_counts_for_the_live_cluster(
    more: dict[str, Any], standing: int, ever: int
) -> None:
    seen = serving(FIRST, 1090, kept("r1", ONE, OLD, 50, 60, **more))
    assert (len([*list_restore_records(seen)]), len([*list_restore_records(seen, standing=False)])) == (standing, ever)
    assert revision_bump_of_restore(seen) == (BUMP if standing else 0)
    assert revision_bump_of_restore(serving(OLD, 60, kept("r1", ONE, OLD, 50, 60, **more))) == 0


@pytest.mark.parametrize(
    ("cluster", "revision", "written", "reach"),
    [
        (OLD, 50, 60, (0, 0)),
        (OLD, 51, 60, (1, 0)),
        (OLD, 50, 61, (0, 1)),
        (OLD, 1, 61, (0, 1)),
        (OLD, 51, 0, (1, 0)),
        (77, 1, 0, (0, 0)),
        (77, 2, 0, None),
        (77, 1, 1, None),
    ],
)
def test_the_lead_over_a_restored_cluster_is_counted_from_its_snapshot(
    cluster: int, revision: int, written: int, reach: tuple[int, int] | None
) -> None:
    """Empty data has no lead, whichever cluster it belongs to."""
    [data] = kept("r0", ONE, cluster, revision, written).kept or ()
    assert lead(serving(FIRST, 1090, kept("r1", ONE, OLD, 50, 60)), data) == reach


@pytest.mark.parametrize(
    ("revision", "written", "reach"), [(1050, 3, (10, 0)), (1051, 3, (1, 0)), (1050, 4, (0, 1)), (1053, 5, (3, 2))]
)
def test_data_of_an_undone_restore_leads_by_its_own_writes_or_else_by_its_snapshot(
    revision: int, written: int, reach: tuple[int, int]
) -> None:
    """The snapshot is ten revisions ahead of the live cluster."""
    undone = kept("r2", AGAIN, SECOND, revision, written, undone=True)
    assert undone.kept is not None
    assert lead(serving(OLD, 40, undone), undone.kept[0]) == reach


def test_the_live_cluster_has_its_highest_revision_and_its_listed_voters() -> None:
    """One member returns no member list, and the other lists a learner."""
    seen = serving(OLD, 60)
    [first] = seen.nodes
    assert first.status is not None and first.members is not None
    learner = replace(first.members[0], id=99, is_learner=True)
    second = surveys.node(2, status=replace(first.status, revision=50), members=(*first.members, learner))
    both = survey(replace(first, members=None), second)
    [data] = kept("r0", ONE, OLD, 61, 0).kept or ()
    assert lead(both, data) == (1, 0)


def test_restores_are_traced_in_whatever_order_they_are_found() -> None:
    seen = serving(SECOND, 2100, kept("r2", TWO, FIRST, 1074, 34), kept("r1", ONE, OLD, 57, 67))
    assert compare_backups_with_cluster(seen, "r1").revisions == 7


def test_data_without_writes_has_no_lead() -> None:
    assert lead(serving(FIRST, 1090), KeptData("/d/r1/original", 1, cluster_id=77, written=0)) == (0, 0)


def test_clean_keeps_the_last_copy_of_the_v2_keys_after_a_restore():
    def check(has_v2_keys, accepted):
        run_dir = kept("r1", ONE, OLD, 50, 60)
        run_dir = replace(run_dir, kept=(replace(run_dir.kept[0], has_v2_keys=has_v2_keys),))
        refuse_unaccepted_loss(serving(FIRST, 50 + BUMP, run_dir), "r1", accepted)

    check(False, AcceptedLoss())
    with pytest.raises(Refused, match="last copy of the v2 keys") as refusal:
        check(True, AcceptedLoss(100))
    assert "`fleetrecover clean r1 --accept-loss unknown`" in refusal.value.hint
    check(True, AcceptedLoss(unknown=True))


@pytest.mark.parametrize(
    ("voters", "written", "ahead"), [((1, 8, 9), 3, (0, 0)), ((1, 8, 9), 5, (2, 2)), ((7, 8, 9), 3, None)]
)
def test_the_data_of_an_undone_restore_is_compared_although_members_were_replaced_since(voters, written, ahead) -> None:
    run_dir = kept(
        "r1", ONE, FIRST, ONE.revision + BUMP + written - 3, written, "withdrawn", undone=True, finished=False
    )
    [old] = serving(OLD, 80, run_dir).nodes
    assert lead(survey(replace(old, members=members(*voters))), run_dir.kept[0]) == ahead
