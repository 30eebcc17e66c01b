"""The point at which a reset forked the cluster, and whether an absent member had writes beyond it."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.lineage import (
    did_reset_retain_all_writes,
    find_reset_that_lost_writes,
    find_run_before_rebootstrap,
    last_written_term,
    list_fork_points,
    resets_without_fork_point,
)
from fleetrecover.cluster.runs import run_by_id
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import VoterChange
from fleetrecover.etcd.seed import CAMPAIGNS, MARGIN
from fleetrecover.facts import NodeFacts, RunDir, Survey
from fleetrecover.util.timestamps import parse_iso_timestamp
from tests.cluster.builders import FIRST_RUN, FORK_PROOF, NEW_TERM, SECOND_RUN, finished_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import database, node, status, survey

SEATED = frozenset({1, 2})


def away(revision: int = 20, *, found: Log | None = None, **more: Any) -> NodeFacts:
    """A member that was away, of the old term; its database has applied all that it wrote."""
    there = found or log(3, [(4, 28)])
    return node(3, there, db=database(revision, applied=there.last.index), **more)


def beside(there: NodeFacts, *run_dirs: RunDir) -> Survey:
    return survey(node(1, log(1, [(4, 30), (NEW_TERM, 9)]), run_dirs=run_dirs or (finished_run_dir(FIRST_RUN),)), there)


def more(there: NodeFacts, *run_dirs: RunDir, seated: frozenset[int] = SEATED) -> str | None:
    found = find_reset_that_lost_writes(beside(there, *run_dirs), there, seated)
    return found.run if found else None


def test_fork_points_come_from_the_proofs_of_this_clusters_resets() -> None:
    second = finished_run_dir(SECOND_RUN, replace(FORK_PROOF, revision=50), undone=True)
    found = list_fork_points(
        beside(away(), second, finished_run_dir(FIRST_RUN), finished_run_dir("r3", replace(FORK_PROOF, cluster_id=8))),
        9,
    )
    assert [(each.run, each.revision, each.index, each.ended, each.term) for each in found] == [
        (FIRST_RUN, 20, 30, 4, NEW_TERM),
        (SECOND_RUN, 50, 30, 4, NEW_TERM),
    ]
    assert [each.stands for each in found] == [True, False]
    assert [each.began for each in found] == [
        parse_iso_timestamp("2026-01-01T00:00:00Z"),
        parse_iso_timestamp("2026-01-02T00:00:00Z"),
    ]
    assert not list_fork_points(beside(away(), finished_run_dir(FIRST_RUN, undoing=True)), 9)[0].stands
    others = (
        finished_run_dir("r4", kind="repair"),
        replace(finished_run_dir("r5"), manifest=None),
        finished_run_dir("r6", None),
    )
    assert list_fork_points(beside(away(), *others), 9) == ()


def test_only_a_run_of_kind_reset_has_planned_a_reset() -> None:
    seen = beside(away(), finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN, kind="repair"))
    assert (
        run_by_id(seen, FIRST_RUN).was_reset_planned,
        run_by_id(seen, SECOND_RUN).was_reset_planned,
        run_by_id(seen, "r3").was_reset_planned,
    ) == (True, False, False)
    assert run_by_id(beside(away(), finished_run_dir(FIRST_RUN), finished_run_dir("r3")), "r3").was_reset_planned


def test_data_with_an_unknown_term_does_not_count_as_past_the_fork() -> None:
    [parting] = list_fork_points(beside(away()), 9)
    assert [parting.lacks_writes_of_term(term) for term in (None, 4, 5)] == [False, False, True]


@pytest.mark.parametrize(
    ("mine", "others", "unknown"),
    [
        pytest.param((), finished_run_dir(FIRST_RUN, None), {FIRST_RUN}, id="the survivor's record is gone"),
        pytest.param((), finished_run_dir(FIRST_RUN), set(), id="every host was told"),
        pytest.param(
            (finished_run_dir(FIRST_RUN, None),),
            finished_run_dir(FIRST_RUN, None),
            set(),
            id="the survivor has its directory still",
        ),
        pytest.param((), finished_run_dir(FIRST_RUN, None, finished=False), set(), id="it is not over"),
        pytest.param((), finished_run_dir(FIRST_RUN, None, kind="repair"), set(), id="it has reset nothing"),
        pytest.param(
            (), replace(finished_run_dir(FIRST_RUN, None), manifest=None), set(), id="nobody knows what it was"
        ),
    ],
)
def test_a_finished_reset_is_unrecorded_if_its_survivors_record_is_gone(
    mine: tuple[RunDir, ...], others: RunDir, unknown: set[str]
) -> None:
    assert resets_without_fork_point(survey(node(1, run_dirs=mine), node(2, run_dirs=(others,)))) == unknown


def test_a_reset_lost_writes_if_an_absent_member_has_a_higher_revision_or_term() -> None:
    assert [more(away(revision)) for revision in (19, 20, 21)] == [None, None, FIRST_RUN]
    assert more(away(15, found=log(3, [(4, 20), (5, 8)]))) == FIRST_RUN
    assert (
        more(away(15, found=log(3, [(4, 20), (5, 8)])), finished_run_dir(FIRST_RUN, replace(FORK_PROOF, ended=0)))
        is None
    ), "not noted"


def test_a_current_member_or_unreadable_data_shows_no_writes_lost_by_a_reset() -> None:
    assert more(away(21), seated=frozenset({1, 3})) is None
    assert more(replace(away(21), db=None)) is None
    assert more(replace(away(21), log=None)) is None


BEGAN = parse_iso_timestamp("2026-01-01T00:00:00Z") or 0.0


@pytest.mark.parametrize(
    ("there", "found"),
    [
        pytest.param(away(21, made=BEGAN - 1), FIRST_RUN, id="its log was begun before"),
        pytest.param(away(21, made=BEGAN), None, id="its log was begun with the run"),
        pytest.param(away(21, made=BEGAN + 50, clock_offset=60.0), FIRST_RUN, id="before, by a clock that is ahead"),
        pytest.param(
            away(21, made=BEGAN - 1, clock_offset=None), FIRST_RUN, id="before, by a clock that nobody has read"
        ),
        pytest.param(away(21, run_dirs=(finished_run_dir(FIRST_RUN, None),)), None, id="the run has seen it"),
        pytest.param(
            away(21, run_dirs=(finished_run_dir(FIRST_RUN, None), finished_run_dir("r2025", None))),
            None,
            id="and an earlier one, too",
        ),
        pytest.param(away(21, found=log(3, [(4, 28), (NEW_TERM, 1)])), None, id="it has followed the run's cluster"),
        pytest.param(
            away(21, found=log(3, [(4, 28)], changes=[VoterChange(28, 1, joined=False, forced=True)])),
            None,
            id="it tells of a reset itself",
        ),
    ],
)
def test_a_member_that_joined_after_a_reset_lost_no_writes_to_it(there: NodeFacts, found: str | None) -> None:
    assert more(there) == found


def test_lost_writes_are_attributed_to_the_first_reset_that_the_member_missed_and_is_not_undone() -> None:
    later = finished_run_dir(SECOND_RUN, replace(FORK_PROOF, revision=50, term=NEW_TERM + MARGIN))
    assert more(away(21), finished_run_dir(FIRST_RUN), later) == FIRST_RUN
    assert more(away(21), finished_run_dir(FIRST_RUN, undone=True), later) is None
    assert more(away(51), finished_run_dir(FIRST_RUN, undone=True), later) == SECOND_RUN
    assert more(away(21, run_dirs=(finished_run_dir(FIRST_RUN, None),)), finished_run_dir(FIRST_RUN), later) is None
    assert (
        more(away(51, run_dirs=(finished_run_dir(FIRST_RUN, None),)), finished_run_dir(FIRST_RUN), later) == SECOND_RUN
    )


def test_a_reset_without_a_start_time_is_still_a_fork_point() -> None:
    undated = finished_run_dir(FIRST_RUN)
    assert undated.manifest is not None
    assert more(away(21, made=BEGAN), replace(undated, manifest=replace(undated.manifest, started=""))) == FIRST_RUN


def test_a_reset_without_a_recorded_term_is_still_a_fork_point() -> None:
    assert more(away(21), finished_run_dir(FIRST_RUN, replace(FORK_PROOF, term=0))) == FIRST_RUN


@pytest.mark.parametrize(
    ("there", "keep", "none"),
    [
        pytest.param(away(20), finished_run_dir(FIRST_RUN), True, id="as much"),
        pytest.param(away(21), finished_run_dir(FIRST_RUN), False, id="more"),
        pytest.param(away(15, found=log(3, [(4, 20), (5, 8)])), finished_run_dir(FIRST_RUN), False, id="a later term"),
        pytest.param(
            away(20), finished_run_dir(FIRST_RUN, replace(FORK_PROOF, ended=0)), False, id="its term was not noted"
        ),
        pytest.param(
            away(20),
            finished_run_dir(FIRST_RUN, replace(FORK_PROOF, ended=MARGIN + 4)),
            False,
            id="a reseed lies between",
        ),
        pytest.param(
            away(20), finished_run_dir(FIRST_RUN, replace(FORK_PROOF, ended=MARGIN + 3)), True, id="and none does"
        ),
        pytest.param(
            replace(away(20), db=database(20, applied=27)),
            finished_run_dir(FIRST_RUN),
            False,
            id="a write is not applied",
        ),
        pytest.param(replace(away(20), db=None), finished_run_dir(FIRST_RUN), False, id="no database"),
        pytest.param(replace(away(20), log=None), finished_run_dir(FIRST_RUN), False, id="no log"),
        pytest.param(
            away(20, found=replace(log(3, [(4, 28)]), last_write=None)),
            finished_run_dir(FIRST_RUN),
            False,
            id="no write known",
        ),
        pytest.param(away(20), finished_run_dir(FIRST_RUN, undone=True), False, id="no reset stands"),
    ],
)
def test_a_reset_kept_all_writes_only_if_the_absent_member_provably_had_no_more(
    there: NodeFacts, keep: RunDir, none: bool
) -> None:
    assert did_reset_retain_all_writes(beside(there, keep), there) is none


def test_the_term_of_the_last_write_is_that_of_its_entry() -> None:
    written = replace(log(3, [(4, 20), (5, 8)]), last_write=20)
    assert last_written_term(written) == 4
    assert last_written_term(replace(written, last_write=0)) == 5, "it has none: that of its end"
    assert last_written_term(replace(written, last_write=300)) == 5, "that entry was not read"


def serving(term: int, revision: int) -> NodeFacts:
    return node(1, log(1, [(4, 30)]), status=replace(status(1, healthy=True, leader=1, term=term), revision=revision))


@pytest.mark.parametrize(
    ("keep", "said", "run"),
    [
        pytest.param(finished_run_dir(FIRST_RUN), [(NEW_TERM, 20)], None, id="it goes on from the run"),
        pytest.param(finished_run_dir(FIRST_RUN), [(NEW_TERM - 1, 20)], FIRST_RUN, id="a term never falls"),
        pytest.param(finished_run_dir(FIRST_RUN), [(NEW_TERM, 19)], FIRST_RUN, id="nor does a revision"),
        pytest.param(finished_run_dir(FIRST_RUN), [(NEW_TERM - 1, 19), (NEW_TERM, 20)], None, id="one that lags"),
        pytest.param(finished_run_dir(FIRST_RUN, undone=True), [(4, 9)], None, id="it was undone"),
        pytest.param(
            finished_run_dir(FIRST_RUN, replace(FORK_PROOF, term=0)),
            [(3, 20)],
            FIRST_RUN,
            id="below the term before it",
        ),
        pytest.param(
            finished_run_dir(FIRST_RUN, replace(FORK_PROOF, term=0)), [(4, 20)], None, id="in the term before it"
        ),
    ],
)
def test_a_cluster_below_a_resets_term_or_revision_was_rebootstrapped(
    keep: RunDir, said: list[tuple[int, int]], run: str | None
) -> None:
    nodes = [replace(serving(*each), host=replace(serving(*each).host, name=f"n{at}")) for at, each in enumerate(said)]
    assert find_run_before_rebootstrap(survey(*nodes, node(2, run_dirs=(keep,)))) == run


@pytest.mark.parametrize(
    ("second", "run"),
    [
        pytest.param(
            finished_run_dir(SECOND_RUN, replace(FORK_PROOF, ended=NEW_TERM - 1)), FIRST_RUN, id="it had fallen"
        ),
        pytest.param(
            finished_run_dir(SECOND_RUN, replace(FORK_PROOF, revision=21)), FIRST_RUN, id="writes in the term of before"
        ),
        pytest.param(finished_run_dir(SECOND_RUN, replace(FORK_PROOF, ended=NEW_TERM)), None, id="it had gone on"),
        pytest.param(finished_run_dir(SECOND_RUN), None, id="nobody was elected in between"),
        pytest.param(finished_run_dir(SECOND_RUN, replace(FORK_PROOF, ended=0)), None, id="it was not noted"),
        pytest.param(finished_run_dir(SECOND_RUN, replace(FORK_PROOF, ended=3), undone=True), None, id="it was undone"),
    ],
)
def test_a_later_reset_does_not_hide_a_term_that_went_down(second: RunDir, run: str | None) -> None:
    """A snapshot was restored by hand between two reseeds, and the second reseed raised the term again."""
    assert (
        find_run_before_rebootstrap(
            survey(serving(3 * MARGIN, 21), node(2, run_dirs=(finished_run_dir(FIRST_RUN), second)))
        )
        == run
    )


def test_without_a_healthy_member_no_rebootstrap_is_detected() -> None:
    assert find_run_before_rebootstrap(beside(away())) is None


@pytest.mark.parametrize(("written", "lost"), [(30, None), (31, FIRST_RUN)])
def test_a_write_that_is_only_in_a_returned_members_wal_is_compared_by_its_index(written, lost):
    recorded = finished_run_dir(FIRST_RUN, replace(FORK_PROOF, last=30))
    earlier = (VoterChange(5, 7, joined=False, forced=True),)  # it had survived a recovery before this one
    wal = replace(log(3, [(4, 32)], commit=25), last_write=written, voter_changes=earlier)
    there = node(3, wal, db=database(15, applied=25))
    assert more(there, recorded) == lost
    assert did_reset_retain_all_writes(beside(there, recorded), there) is (lost is None)


@pytest.mark.parametrize(("last", "run"), [(32, None), (33, FIRST_RUN)])
def test_a_reseed_that_fell_back_on_its_own_padded_log_is_no_rebootstrap(last, run):
    first = replace(FORK_PROOF, term=NEW_TERM + CAMPAIGNS, last=30, index=32, bump=1000)
    second = replace(FORK_PROOF, revision=1020, term=2 * NEW_TERM, ended=NEW_TERM, last=last)
    run_dirs = (finished_run_dir(FIRST_RUN, first), finished_run_dir(SECOND_RUN, second))
    assert find_run_before_rebootstrap(survey(serving(3 * MARGIN, 1021), node(2, run_dirs=run_dirs))) == run
