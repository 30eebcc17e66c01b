"""What clean must not remove after a restore: revisions and indexes of another cluster tell nothing by themselves."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.lineage import ahead_of_serving, compare_across_restores, restore_records, revision_bump
from fleetrecover.cluster.replica import Order
from fleetrecover.facts import KeptData, Restored, RunDir, RunManifest, Survey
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
    pin = RunManifest(run, "prod", "n1", "2026-01-01T00:00:00Z", "restore", restored=note)
    voters = frozenset(VOTERS.get(cluster, (7,)))
    data = KeptData(f"/d/{run}/{part}", revision, written, written, cluster, 1, voters, written=written)
    return replace(RunDir(run, f"/d/{run}", pin, finished=True, kept=(data,)), **more)  # type: ignore[arg-type]


def serving(cluster: int, revision: int, *keeps: RunDir) -> Survey:
    said = replace(surveys.status(VOTERS[cluster][0], healthy=True), cluster_id=cluster, revision=revision, commit=99)
    return survey(surveys.node(1, status=said, members=members(*VOTERS[cluster]), keeps=keeps))


@pytest.mark.parametrize(
    ("revision", "written", "ahead"),
    [(50, 60, (0, 0)), (57, 67, (7, 7)), (50, 63, (0, 3))],
    ids=["what the snapshot had", "seven writes more", "a user and two roles, which have no revision"],
)
def test_what_was_set_aside_is_held_against_the_snapshot(revision: int, written: int, ahead: tuple[int, int]) -> None:
    seen = serving(FIRST, 1090, kept("r1", ONE, OLD, revision, written))
    found = ahead_of_serving(seen, "r1")
    assert ((found.revisions, found.entries), found.unknown) == (ahead, ())
    assert revision_bump(seen) == BUMP


def test_of_two_restores_the_older_ones_data_is_followed_back() -> None:
    first, second = kept("r1", ONE, OLD, 57, 67), kept("r2", TWO, FIRST, 1074, 34)
    seen = serving(SECOND, 2100, first, second)
    assert ahead_of_serving(seen, "r1").revisions == 7
    assert ahead_of_serving(seen, "r2").revisions == 4
    assert ahead_of_serving(serving(SECOND, 2100, first), "r1").unknown, "who has made what serves is no longer known"


def test_the_same_snapshot_restored_again_loses_nothing() -> None:
    seen = serving(SECOND, 1050, kept("r1", ONE, OLD, 50, 60), kept("r2", AGAIN, FIRST, 1050, 0))
    for run in ("r1", "r2"):
        found = ahead_of_serving(seen, run)
        assert (found.count, found.unknown) == (0, ()), run
    role = serving(SECOND, 1050, kept("r1", ONE, OLD, 50, 60), kept("r2", AGAIN, FIRST, 1050, 6))
    assert ahead_of_serving(role, "r2").told == "3 log entries"


def test_what_was_written_after_a_restore_is_all_that_its_undo_has_taken_out() -> None:
    """Nothing of it is in what serves again, though that may have more revisions."""
    for revision, written, ahead in ((1050, 0, 0), (1054, 9, 4)):
        seen = serving(OLD, 60, kept("r1", ONE, FIRST, revision, written, "withdrawn", undone=True))
        found = ahead_of_serving(seen, "r1")
        assert (found.count, found.unknown) == (ahead, ())


def test_of_a_cluster_that_nobody_has_noted_it_cannot_be_told() -> None:
    assert ahead_of_serving(serving(FIRST, 1090, kept("r1", ONE, 77, 30, 40)), "r1").unknown
    assert not ahead_of_serving(serving(FIRST, 1090, kept("r1", ONE, 77, 1, 0)), "r1").unknown, (
        "nothing was ever written there"
    )


# --- how far data goes beyond what serves ---


@pytest.mark.parametrize(
    ("more", "standing", "ever"),
    [({}, 1, 1), ({"finished": False}, 0, 1), ({"undone": True}, 0, 1), ({"undoing": True}, 0, 1)],
)
def test_only_a_restore_that_was_finished_and_stands_has_made_what_serves(
    more: dict[str, Any], standing: int, ever: int
) -> None:
    seen = serving(FIRST, 1090, kept("r1", ONE, OLD, 50, 60, **more))
    assert (len([*restore_records(seen)]), len([*restore_records(seen, standing=False)])) == (standing, ever)
    assert revision_bump(seen) == (BUMP if standing else 0)
    assert revision_bump(serving(OLD, 60, kept("r1", ONE, OLD, 50, 60, **more))) == 0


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
def test_data_beyond_the_snapshot_that_serves(
    cluster: int, revision: int, written: int, reach: tuple[int, int] | None
) -> None:
    """What has nothing has nothing more, whosever it is."""
    [data] = kept("r0", ONE, cluster, revision, written).kept or ()
    assert lead(serving(FIRST, 1090, kept("r1", ONE, OLD, 50, 60)), data) == reach


@pytest.mark.parametrize(
    ("revision", "written", "reach"), [(1050, 3, (10, 0)), (1051, 3, (1, 0)), (1050, 4, (0, 1)), (1053, 5, (3, 2))]
)
def test_data_of_a_restore_that_was_taken_back(revision: int, written: int, reach: tuple[int, int]) -> None:
    """What it had of its own; else what its snapshot had beyond what serves, which is ten revisions here."""
    undone = kept("r2", AGAIN, SECOND, revision, written, undone=True)
    assert undone.kept is not None
    assert lead(serving(OLD, 40, undone), undone.kept[0]) == reach


def test_what_serves_is_as_far_as_its_best_member_and_has_the_voters_that_it_lists() -> None:
    """One may not list anybody, and learners have no vote."""
    seen = serving(OLD, 60)
    [first] = seen.nodes
    assert first.status is not None and first.members is not None
    learner = replace(first.members[0], id=99, is_learner=True)
    second = surveys.node(2, status=replace(first.status, revision=50), members=(*first.members, learner))
    both = survey(replace(first, members=None), second)
    [data] = kept("r0", ONE, OLD, 61, 0).kept or ()
    assert lead(both, data) == (1, 0)


def test_restores_are_followed_back_in_whatever_order_they_are_found() -> None:
    seen = serving(SECOND, 2100, kept("r2", TWO, FIRST, 1074, 34), kept("r1", ONE, OLD, 57, 67))
    assert ahead_of_serving(seen, "r1").revisions == 7


def test_data_on_which_nothing_was_written_is_beyond_nothing() -> None:
    assert lead(serving(FIRST, 1090), KeptData("/d/r1/original", 1, cluster_id=77, written=0)) == (0, 0)
