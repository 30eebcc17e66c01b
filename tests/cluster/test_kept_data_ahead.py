"""How far a run's backups are ahead of the live cluster, which decides whether `clean` may remove them."""

import json
from dataclasses import asdict, replace
from typing import Any

import pytest

from fleetrecover.cluster.lineage import BackupLead, compare_backups_with_cluster
from fleetrecover.cluster.run_data import is_reset_copy_installed, should_read_from_backup
from fleetrecover.diagnosis.data_advice import restore_latest_backup_advice
from fleetrecover.errors import Refused
from fleetrecover.etcd.log import Log, TermRun
from fleetrecover.facts import KeptData, NodeFacts, RunDir
from fleetrecover.planning.undo.safety import refuse_undoing_repair
from fleetrecover.shell.probes import parse_run_manifest
from tests.cluster.builders import FIRST_RUN, FORK_PROOF, NEW_TERM, SECOND_RUN, finished_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import members, node, status, survey

LATER = replace(FORK_PROOF, revision=50, index=60, ended=NEW_TERM, term=2 * NEW_TERM)


def data(part: str = "original", **more: Any) -> KeptData:
    """What the reset of FIRST went on from had revision 20, and entry 30, of term 4."""
    known = {"revision": 20, "index": 30, "commit": 30, "written": 30, "term": 4, "cluster_id": 9, "member_id": 2}
    return KeptData(f"/k/{part}", **(known | more))


def serves(term: int = 2 * NEW_TERM, *, revision: int = 100, commit: int = 200, found: Log | None = None) -> NodeFacts:
    said = replace(status(1, healthy=True, leader=1, term=term, commit=commit), revision=revision)
    return node(1, found, status=said)


def beyond(
    found: KeptData, *others: RunDir, run: str = FIRST_RUN, by: NodeFacts | None = None, mine: RunDir | None = None
) -> BackupLead:
    """Of what host 2 keeps of a run; host 3 has the directories of others."""
    mine = mine or finished_run_dir(run, FORK_PROOF if run == FIRST_RUN else LATER)
    return compare_backups_with_cluster(
        survey(by or serves(), node(2, run_dirs=(replace(mine, kept=(found,)),)), node(3, run_dirs=others)), run
    )


def count(found: BackupLead) -> tuple[int, int]:
    assert found.unknown == ()
    return found.revisions, found.entries


@pytest.mark.parametrize(
    ("found", "more"),
    [
        pytest.param(data(), (0, 0), id="as much"),
        pytest.param(data(revision=23), (3, 0), id="three revisions"),
        pytest.param(data(commit=33, written=33), (0, 3), id="three entries that are decided"),
        pytest.param(data(commit=31, written=33), (0, 1), id="of which one is"),
        pytest.param(data(commit=33), (0, 0), id="no client's"),
        pytest.param(data(commit=33, written=None), (0, 3), id="nobody knows whose"),
        pytest.param(data(revision=None, commit=29), (0, 0), id="no database"),
        pytest.param(data(revision=21, commit=None), (1, 0), id="no log"),
        pytest.param(
            data(revision=21, commit=99, written=99, cluster_id=None), (1, 0), id="no log that names its cluster"
        ),
        pytest.param(
            data("discarded-1", revision=100, commit=200, written=200, term=NEW_TERM), (0, 0), id="it had followed"
        ),
        pytest.param(
            data("discarded-1", revision=102, commit=200, written=200, term=NEW_TERM), (2, 0), id="and has more"
        ),
        pytest.param(
            data("withdrawn", revision=25, commit=40, written=40, term=NEW_TERM), (5, 10), id="taken out by an undo"
        ),
        pytest.param(data(revision=23, differs=21), (3, 0), id="the reset tells why others stand there"),
    ],
)
def test_a_backups_lead_is_counted_from_the_fork_point_of_its_reset(found: KeptData, more: tuple[int, int]) -> None:
    assert count(beyond(found)) == more


def test_without_a_recorded_index_the_lead_is_counted_from_the_live_commit_index() -> None:
    noted = finished_run_dir(FIRST_RUN, replace(FORK_PROOF, index=0))
    assert count(beyond(data(commit=203, written=203), mine=noted)) == (0, 3)


TAKEN_OUT = data("withdrawn", revision=25, commit=40, written=40, term=NEW_TERM)


def test_data_withdrawn_by_an_undo_is_counted_from_its_own_reset() -> None:
    """The live cluster has since used the same terms and indexes for other writes."""
    assert count(beyond(TAKEN_OUT, mine=finished_run_dir(FIRST_RUN, undone=True))) == (5, 10)
    assert count(beyond(TAKEN_OUT, by=serves(found=log(1, [(4, 30), (6, 99)])))) == (5, 10)
    late = replace(TAKEN_OUT, term=3 * NEW_TERM)
    assert count(beyond(late)) == (5, 10)
    assert (
        "later Raft term" in beyond(late, mine=finished_run_dir(FIRST_RUN, replace(FORK_PROOF, ended=0))).unknown[0]
    ), "its term is all that is known"
    assert count(
        beyond(replace(TAKEN_OUT, revision=55, commit=60, written=60), finished_run_dir(FIRST_RUN), run=SECOND_RUN)
    ) == (5, 0)


def test_a_reset_without_a_recorded_term_is_matched_to_a_backup_by_its_run() -> None:
    assert count(beyond(data(revision=23), mine=finished_run_dir(FIRST_RUN, replace(FORK_PROOF, term=0)))) == (3, 0)
    followed = data("discarded-1", revision=60, commit=70, written=70, term=NEW_TERM)
    assert count(beyond(followed, finished_run_dir(SECOND_RUN, replace(LATER, term=0)))) == (10, 10)


def test_the_later_of_two_resets_counts_unless_it_was_undone() -> None:
    followed = data("discarded-1", revision=60, commit=70, written=70, term=NEW_TERM)
    assert count(beyond(followed, finished_run_dir(SECOND_RUN, LATER))) == (10, 10)
    assert count(beyond(followed, finished_run_dir(SECOND_RUN, LATER, undone=True))) == (0, 0)


def test_the_backup_of_a_member_that_missed_an_earlier_reset_is_counted_from_that_reset() -> None:
    assert count(beyond(data(revision=25), finished_run_dir(FIRST_RUN), run=SECOND_RUN)) == (5, 0)
    assert count(
        beyond(data(revision=50, commit=60, written=60, term=NEW_TERM), finished_run_dir(FIRST_RUN), run=SECOND_RUN)
    ) == (0, 0)
    assert count(beyond(data(revision=25, term=None), finished_run_dir(FIRST_RUN), run=SECOND_RUN)) == (0, 0), (
        "nobody knows that it was"
    )


def test_restored_data_in_term_1_counts_as_having_missed_the_earlier_reset() -> None:
    assert count(
        beyond(data(revision=25, commit=3, written=0, term=1), finished_run_dir(FIRST_RUN), run=SECOND_RUN)
    ) == (5, 0)


def test_a_backup_without_a_database_or_a_write_has_no_lead() -> None:
    assert count(beyond(data(revision=None, written=0), by=replace(serves(), status=None))) == (0, 0)


def test_without_a_healthy_member_the_whole_backup_is_ahead() -> None:
    silent = replace(serves(), status=None)
    assert count(beyond(data(), by=silent)) == (20, 0)
    assert count(beyond(data(cluster_id=8), by=silent)) == (20, 0)


@pytest.mark.parametrize(
    ("found", "others", "by", "why"),
    [
        pytest.param(KeptData("/k/original"), (), None, "it was not probed", id="it was not probed"),
        pytest.param(KeptData("/k/original", problem="page 3"), (), None, "page 3", id="unreadable"),
        pytest.param(
            data(cluster_id=8, voters=frozenset({7})),
            (),
            None,
            "it belongs to a different cluster",
            id="another cluster",
        ),
        pytest.param(data(differs=20), (), None, "a different write at revision 20", id="another write"),
        pytest.param(
            data(term=5),
            (),
            None,
            "recovered from another member, and this data had advanced without",
            id="a later term",
        ),
        pytest.param(
            data(),
            (finished_run_dir(SECOND_RUN, None),),
            None,
            f"that run {SECOND_RUN} recovered from is no longer",
            id="a later run's record",
        ),
        pytest.param(
            data(), (), serves(found=log(1, [(4, 29), (5, 99)])), "different data at this copy's last", id="overwritten"
        ),
        pytest.param(
            data(),
            (),
            serves(NEW_TERM - 1),
            f"bootstrapped again under the same IDs after run {FIRST_RUN}",
            id="the term of what serves is lower",
        ),
        pytest.param(
            data(),
            (),
            serves(revision=19),
            f"bootstrapped again under the same IDs after run {FIRST_RUN}",
            id="its revision is",
        ),
    ],
)
def test_a_backup_that_cannot_be_compared_is_unknown_with_a_reason(
    found: KeptData, others: tuple[RunDir, ...], by: NodeFacts | None, why: str
) -> None:
    [told] = beyond(found, *others, by=by).unknown
    assert told.startswith("etcd2: /k/original: ") and why in told


def test_a_missing_proof_of_an_earlier_run_does_not_affect_the_lead() -> None:
    assert count(
        beyond(
            data(revision=50, commit=60, written=60, term=NEW_TERM), finished_run_dir(FIRST_RUN, None), run=SECOND_RUN
        )
    ) == (0, 0)


def test_without_its_runs_proof_only_a_backup_from_after_the_reset_can_be_compared() -> None:
    lost = finished_run_dir(FIRST_RUN, None)
    assert "is no longer known" in beyond(data(), mine=lost).unknown[0]
    assert count(beyond(data("discarded-1", term=NEW_TERM), mine=lost)) == (0, 0)
    open_still = replace(lost, finished=False)
    assert "is no longer known" in beyond(data("withdrawn"), mine=open_still).unknown[0]
    assert count(beyond(data("withdrawn", term=NEW_TERM), mine=finished_run_dir(FIRST_RUN, None, kind="repair"))) == (
        0,
        0,
    ), "it reset nothing"


@pytest.mark.parametrize(
    ("entries", "found"),
    [
        pytest.param([(4, 30), (5, 99)], data(), id="the same term there"),
        pytest.param([(5, 9)], data(), id="that entry is not there"),
        pytest.param([(4, 29), (5, 99)], data(written=0, commit=30), id="it has no write"),
        pytest.param([(4, 29), (5, 99)], data(term=None), id="nobody knows its term"),
        pytest.param([(4, 30), (5, 99)], data(written=31), id="its last write is not decided"),
    ],
)
def test_a_backup_has_no_lead_if_the_live_wal_does_not_contradict_its_last_write(
    entries: list[tuple[int, int]], found: KeptData
) -> None:
    assert count(beyond(found, by=serves(found=log(1, entries)))) == (0, 0)


def test_a_backup_with_a_higher_term_than_the_cluster_cannot_be_compared() -> None:
    ahead = data("discarded-1", term=3 * NEW_TERM)
    assert "later Raft term" in beyond(ahead).unknown[0]
    lags = replace(serves(), host=replace(serves().host, name="n4"))
    late = survey(serves(3 * NEW_TERM), lags, node(2, run_dirs=(replace(finished_run_dir(FIRST_RUN), kept=(ahead,)),)))
    assert count(compare_backups_with_cluster(late, FIRST_RUN)) == (0, 0)


def test_the_part_that_is_furthest_ahead_is_named() -> None:
    parts = (data(revision=22), data("withdrawn", revision=24), data("withdrawn-2", revision=24))
    seen = survey(serves(), node(2, run_dirs=(replace(finished_run_dir(FIRST_RUN), kept=parts),)))
    found = compare_backups_with_cluster(seen, FIRST_RUN)
    assert (found.count, found.where) == (4, "/k/withdrawn on etcd2")
    assert compare_backups_with_cluster(seen, FIRST_RUN, originals_only=True).where == "/k/original on etcd2"


RAISED = 6_289_710_000_000
RESET_PROOF = replace(FORK_PROOF, term=0, index=0, bump=RAISED)
VOTERS = frozenset({1, 2, 3})


def returned(by: NodeFacts, *others: RunDir, kind: str = "repair", **more: Any) -> BackupLead:
    """Of the data of a member that a later run has replaced."""
    found = data(**({"voters": VOTERS, "applied": 30} | more))
    return beyond(found, *others, run=SECOND_RUN, by=by, mine=finished_run_dir(SECOND_RUN, None, kind=kind))


def live(*ids: int, term: int = 5, revision: int = 100) -> NodeFacts:
    return replace(serves(term, revision=revision), members=members(*ids))


@pytest.mark.parametrize("bump", [RAISED, 0])
def test_the_backup_of_a_member_that_missed_a_lone_reset_is_counted_from_that_reset(bump: int) -> None:
    reset, by = finished_run_dir(FIRST_RUN, replace(RESET_PROOF, bump=bump)), live(1, 7, revision=bump + 100)
    assert count(returned(by, reset, revision=25, unmatched=5)) == (5, 0)
    assert count(returned(by, reset, unmatched=5)) == (0, 0)
    assert count(returned(by, reset, revision=bump + 50, term=5, voters=frozenset({1, 7}))) == (0, 0)


@pytest.mark.parametrize(
    "by",
    [live(1, 2, 7, revision=RAISED), live(1, 2, 7, term=NEW_TERM), live(1, 7, 8)],
    ids=["raised revision", "reseeded", "quorum replaced"],
)
def test_after_an_unrecorded_recovery_only_the_keys_clear_a_backup(by: NodeFacts) -> None:
    assert count(returned(by)) == (0, 0)
    assert "at least 5 keys that the running cluster lacks" in returned(by, unmatched=5).unknown[0]
    assert "could not be found" in returned(by, unmatched=None).unknown[0]
    assert "could not be found" in returned(by, applied=29).unknown[0], "its last write is only in its WAL"


def test_keys_that_clients_changed_after_a_recovery_do_not_block_clean() -> None:
    assert count(returned(live(1, 2, 7), unmatched=5, applied=29)) == (0, 0)
    source = replace(finished_run_dir(FIRST_RUN, RESET_PROOF), kept=(data(voters=VOTERS, applied=30, unmatched=5),))
    behind = replace(source, kept=(data(voters=VOTERS, revision=15, applied=24, written=24, unmatched=5),))
    seen = survey(replace(live(1, 7, 8, revision=RAISED + 100), run_dirs=(source,)), node(2, run_dirs=(behind,)))
    assert count(compare_backups_with_cluster(seen, FIRST_RUN)) == (0, 0)


def test_a_write_that_the_cluster_never_had_outweighs_the_positions() -> None:
    assert "never had" in returned(live(1, 2, 7), unmatched=1, contradicted=True).unknown[0]


def test_a_record_that_is_cleaned_first_does_not_vouch_for_a_backup() -> None:
    """Otherwise `clean --finished` would accept a loss up front, and refuse it after the older run is gone."""
    reset, by = finished_run_dir(FIRST_RUN, RESET_PROOF), live(1, 7, revision=RAISED + 100)
    assert returned(by, reset, kind="start", unmatched=5).unknown


EMPTY = RunDir(FIRST_RUN, "/k", finished_run_dir(FIRST_RUN).manifest, finished=True)


@pytest.mark.parametrize(
    ("there", "unknown"),
    [
        (EMPTY, False),
        (replace(EMPTY, original=True), True),
        (replace(EMPTY, discarded=("discarded-1",)), True),
        (replace(EMPTY, withdrawn=("withdrawn",)), True),
        (replace(EMPTY, work=True), True),
    ],
    ids=["nothing", "original", "discarded", "withdrawn", "work"],
)
def test_a_backup_that_was_not_probed_is_unknown_and_not_empty(there: RunDir, unknown: bool) -> None:
    assert (
        bool(compare_backups_with_cluster(survey(serves(), node(2, run_dirs=(there,))), FIRST_RUN).unknown) is unknown
    )


# --- where the last data is left ---


def holds(number: int, *run_dirs: RunDir, **more: Any) -> NodeFacts:
    return node(number, run_dirs=tuple(replace(keep, proof=None) for keep in run_dirs), **more)


def test_the_latest_run_with_a_backup_is_advised_first() -> None:
    seen = survey(
        holds(1, finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN)), holds(2, finished_run_dir(SECOND_RUN))
    )
    assert restore_latest_backup_advice(seen).startswith(
        f"`fleetrecover undo {SECOND_RUN}` restores the backup of etcd1, etcd2;"
    )


def test_later_runs_on_the_same_hosts_are_undone_first() -> None:
    older = {FIRST_RUN}
    told = f"`fleetrecover undo {FIRST_RUN}` restores the backup of etcd1;"
    seen = survey(
        holds(1, finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN)), holds(2, finished_run_dir(SECOND_RUN))
    )
    assert restore_latest_backup_advice(seen, older).startswith(f"`fleetrecover undo {SECOND_RUN}`, then {told}")
    third = survey(
        holds(1, finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN), finished_run_dir("r20260103T000000Z-cccc"))
    )
    assert restore_latest_backup_advice(third, older).startswith(
        f"`fleetrecover undo r20260103T000000Z-cccc`, then `fleetrecover undo {SECOND_RUN}`, then"
    )
    for other in (
        holds(1, finished_run_dir(FIRST_RUN), finished_run_dir(SECOND_RUN, undone=True)),
        holds(1, finished_run_dir(FIRST_RUN)),
    ):
        assert restore_latest_backup_advice(survey(other, holds(2, finished_run_dir(SECOND_RUN))), older).startswith(
            told
        )
    both = survey(holds(1, finished_run_dir(FIRST_RUN)), holds(2, replace(finished_run_dir(FIRST_RUN), original=False)))
    assert restore_latest_backup_advice(both, older).startswith(told), "the other one had none"


@pytest.mark.parametrize(
    "there",
    [
        pytest.param(holds(1, finished_run_dir(FIRST_RUN, finished=False)), id="it is not over"),
        pytest.param(holds(1, finished_run_dir(FIRST_RUN), cli_version=None), id="its host cannot be looked at"),
        pytest.param(holds(1, replace(finished_run_dir(FIRST_RUN), original=False)), id="it keeps nothing"),
        pytest.param(holds(1), id="there is none"),
    ],
)
def test_without_a_usable_backup_there_is_no_advice(there: NodeFacts) -> None:
    assert restore_latest_backup_advice(survey(there, holds(2))) == ""


def test_without_an_original_the_advice_restores_the_newest_withdrawn_or_staged_data() -> None:
    part = replace(finished_run_dir(FIRST_RUN), original=False, work=True)
    assert "is stored in work on etcd1: `fleetrecover snapshot restore etcd1:/k/" in restore_latest_backup_advice(
        survey(holds(1, part))
    )
    out = replace(part, withdrawn=("withdrawn", "withdrawn-2"))
    assert "is stored in withdrawn-2 on etcd1" in restore_latest_backup_advice(
        survey(holds(1, replace(part, work=False)), holds(1, out))
    )


# --- whether what lies in place is the evidence ---

OPEN = replace(finished_run_dir(FIRST_RUN, finished=False), proof=None)
PLACED = node(1, log(1, [(4, 30)]))
"""The run's survivor, data in place."""


@pytest.mark.parametrize(
    ("there", "keep", "moved"),
    [
        pytest.param(PLACED, OPEN, True, id="somebody has put something there"),
        pytest.param(PLACED, replace(OPEN, proof=FORK_PROOF), False, id="the proven copy lies there"),
        pytest.param(PLACED, replace(OPEN, proof=FORK_PROOF, work=True), True, id="it is ready, and not there yet"),
        pytest.param(node(1), replace(OPEN, proof=FORK_PROOF), True, id="nothing lies there"),
        pytest.param(PLACED, replace(OPEN, original=False), False, id="nothing was moved"),
        pytest.param(PLACED, replace(OPEN, finished=True), False, id="the run is over"),
        pytest.param(PLACED, replace(OPEN, manifest=None), False, id="nobody knows what run that is"),
        pytest.param(
            PLACED,
            replace(finished_run_dir(FIRST_RUN, None, kind="restore"), finished=False),
            False,
            id="a restore chooses no disk",
        ),
        pytest.param(node(2, log(2, [(4, 30)])), OPEN, False, id="a joiner has new data"),
        pytest.param(node(2), OPEN, True, id="a joiner has none yet"),
    ],
)
def test_a_runs_backup_is_the_evidence_until_new_data_is_installed(there: NodeFacts, keep: RunDir, moved: bool) -> None:
    assert should_read_from_backup(there, keep) is moved


@pytest.mark.parametrize(
    ("there", "keep", "is_ours"),
    [
        pytest.param(PLACED, replace(OPEN, proof=FORK_PROOF), True, id="it is"),
        pytest.param(node(1, log(2, [(4, 30)])), replace(OPEN, proof=FORK_PROOF), False, id="another member's"),
        pytest.param(
            node(1, log(1, [(4, 30)], cluster=8)), replace(OPEN, proof=FORK_PROOF), False, id="another cluster's"
        ),
        pytest.param(replace(PLACED, log=None), replace(OPEN, proof=FORK_PROOF), True, id="it could not be read"),
        pytest.param(PLACED, replace(OPEN, proof=FORK_PROOF, work=True), False, id="it lies ready"),
        pytest.param(PLACED, OPEN, False, id="nothing is proven"),
        pytest.param(PLACED, replace(OPEN, proof=FORK_PROOF, original=False), False, id="the original was put back"),
        pytest.param(node(1), replace(OPEN, proof=FORK_PROOF), False, id="nothing is there"),
    ],
)
def test_a_run_has_adopted_only_if_its_proven_copy_is_installed(there: NodeFacts, keep: RunDir, is_ours: bool) -> None:
    assert is_reset_copy_installed(replace(there, run_dirs=(keep,)), FIRST_RUN) is is_ours
    assert not is_reset_copy_installed(there, FIRST_RUN)


RECORDED = replace(FORK_PROOF, index=0, last=30)
THREE = frozenset({1, 2, 3})


def repaired(*earlier: RunDir, missed=(), **more: Any) -> BackupLead:
    """The lead of a backup that the repair SECOND_RUN made of a member that missed FIRST_RUN."""
    repair = finished_run_dir(SECOND_RUN, None, kind="repair")
    repair = replace(repair, manifest=replace(repair.manifest, missed=missed))
    found = data(**({"applied": 25, "commit": 27, "voters": THREE, "unmatched": 2} | more))
    cluster = serves(found=log(1, [(4, 30), (NEW_TERM, 170)]))
    return beyond(found, *earlier, run=SECOND_RUN, mine=repair, by=cluster)


@pytest.mark.parametrize(
    ("backup", "lead"),
    [
        pytest.param({"written": 30}, (0, 0), id="the survivor's last entry"),
        pytest.param({"written": 31}, (0, 1), id="one more, above the commit index"),
        pytest.param({"written": 33, "commit": 33}, (0, 3), id="where the cluster's log has another term"),
        pytest.param({"written": 33, "term": 3}, (0, 0), id="of a deposed leader"),
        pytest.param(
            {"written": 29, "term": 5, "terms": (TermRun(4, 1, 27), TermRun(5, 28, 29))},
            (0, 2),
            id="of a later leader, at an index that the survivor has too",
        ),
    ],
)
def test_a_write_beyond_the_survivors_log_counts_whatever_the_commit_index_says(backup, lead):
    assert count(repaired(finished_run_dir(FIRST_RUN, RECORDED), **backup)) == lead
    assert count(repaired(missed=((FIRST_RUN, RECORDED),), **backup)) == lead, "after the recovery was cleaned"


@pytest.mark.parametrize("bump", [0, 10**9])
@pytest.mark.parametrize(("written", "entries"), [(30, 0), (31, 1)])
def test_a_rebuild_from_data_that_never_had_a_leader_vouches_for_its_own_backups(bump, written, entries):
    """The first run's members lost their quorum before an election, so the second started from the same log."""
    first, revision = replace(RECORDED, bump=bump), RECORDED.revision + bump
    second = finished_run_dir(SECOND_RUN, replace(RECORDED, revision=revision))
    backup = data(revision=revision, applied=30, commit=30, written=written, unmatched=2)
    cluster = serves(found=log(1, [(4, 30), (NEW_TERM, 170)]))
    cluster = replace(cluster, status=replace(cluster.status, revision=revision + 100))
    found = beyond(backup, finished_run_dir(FIRST_RUN, first), run=SECOND_RUN, mine=second, by=cluster)
    assert (count(found), found.unknown) == ((0, entries), ())


@pytest.mark.parametrize(("raised_by", "is_known"), [(10**9, True), (0, False)])
def test_the_raised_copy_of_a_host_that_failed_to_start_is_no_loss(raised_by, is_known):
    """The boot that raised the revision has left a term between the survivor's and the new cluster's."""
    own = finished_run_dir(FIRST_RUN, replace(RECORDED, bump=10**9))
    copy = data("discarded-1", revision=20 + raised_by, written=0, term=1_000_004, unmatched=2)
    found = beyond(copy, mine=own, by=serves(revision=10**9 + 100))
    assert (found.count, not found.unknown) == (0, is_known)


def test_only_a_difference_among_the_survivors_own_last_writes_is_explained():
    backup = {"written": 33, "term": 5, "terms": (TermRun(4, 1, 29), TermRun(5, 30, 33))}
    record = finished_run_dir(FIRST_RUN, RECORDED)
    assert count(repaired(record, differs=20, **backup)) == (0, 4)
    assert "a different write at revision 19" in repaired(record, differs=19, **backup).unknown[0]


def test_a_later_term_whose_writes_a_snapshot_hides_cannot_be_counted():
    found = repaired(finished_run_dir(FIRST_RUN, RECORDED), written=0, term=5, terms=(TermRun(5, 29, 29),))
    assert "had advanced without that member" in found.unknown[0]


def test_a_repairs_manifest_keeps_the_proofs_of_the_recoveries_that_were_missed():
    manifest = replace(finished_run_dir(SECOND_RUN, kind="repair").manifest, missed=((FIRST_RUN, RECORDED),))
    assert parse_run_manifest(json.dumps(asdict(manifest))) == manifest


def test_a_reset_of_an_earlier_release_cannot_vouch_for_writes_that_are_only_in_the_wal():
    found = repaired(finished_run_dir(FIRST_RUN, replace(RECORDED, last=0, term=0)))
    assert "may have missed a recovery" in found.unknown[0]


def test_a_repair_may_be_undone_only_for_a_lead_that_no_recovery_explains():
    repair = finished_run_dir(SECOND_RUN, None, kind="repair", kept=(data(revision=150, commit=250, written=250),))
    nodes = (serves(), node(2, run_dirs=(repair,)))
    refuse_undoing_repair(survey(*nodes), SECOND_RUN, "repair")
    with pytest.raises(Refused, match="cannot undo a repair"):
        refuse_undoing_repair(survey(*nodes, node(3, run_dirs=(finished_run_dir(FIRST_RUN),))), SECOND_RUN, "repair")


@pytest.mark.parametrize("part", ["withdrawn", "discarded-2"])
@pytest.mark.parametrize(
    ("more", "is_unknown"),
    [({}, False), ({"unmatched": 3}, True), ({"unmatched": None}, True), ({"applied": 29}, True)],
    ids=["no write of its own", "three keys", "keys not compared", "a write in its WAL"],
)
def test_a_bump_that_was_undone_is_no_loss_but_a_write_on_top_of_it_is(part, more, is_unknown) -> None:
    """No record has that bump any more, because the run that made it is cleaned first."""
    mine = finished_run_dir(FIRST_RUN, None, undone=True, finished=False)
    mine = replace(mine, manifest=replace(mine.manifest, kind="repair"))
    lead = beyond(data(part, revision=20 + 6 * 10**12, **more), mine=mine)
    assert (lead.count, bool(lead.unknown)) == (0, is_unknown)


def test_a_large_lead_that_the_log_can_hold_is_a_number_of_writes() -> None:
    entries = dict.fromkeys(("index", "commit", "written"), 9_000_000)
    assert beyond(data(revision=8_000_020, **entries)).revisions == 8_000_000


def test_a_backup_with_an_undone_bump_is_still_ahead_by_its_log_entries() -> None:
    entries = dict.fromkeys(("index", "commit", "written"), 35)
    assert count(beyond(data(revision=6 * 10**12, **entries))) == (0, 5)
