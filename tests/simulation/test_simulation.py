"""Random histories of a modelled Raft cluster; `python -m tests.simulation` does ten thousand, and nightly a hundred thousand."""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import pytest

from fleetrecover.cluster import logs as raft_logs
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.wal import read_log
from fleetrecover.survivor import candidates, choice, electorates
from fleetrecover.survivor.electorates import Committed, Electorates
from tests.simulation import judge
from tests.simulation.disks import written
from tests.simulation.judge import Count, history
from tests.simulation.raft import TAMPERS, Cluster, log_of

IN_A_THOUSAND = {
    "complete": 2667,
    "old_complete": 2667,
    "best_lost": 167,
    "acknowledged": 6667,
    "sure": 3334,
    "tampered": 100,
    "split": 34,
    "forgetful": 4,
    "hidden": 167,
}
"""How often each outcome must occur, so that the histories exercise the whole proof."""


@pytest.mark.slow
def test_a_provably_complete_choice_loses_no_acknowledged_write() -> None:
    counted, thousands = Count(), 3
    for number in range(1000 * thousands):
        history(f"check-{number}", counted)
    assert counted.failures == []
    assert counted.wrong == 0
    assert counted.old_lost > 0, "these histories cannot tell a good rule from a bad one"
    for outcome, least in IN_A_THOUSAND.items():
        assert getattr(counted, outcome) > least * thousands, outcome


@pytest.mark.parametrize("seed", ["77-19355", "2436538994-68560", "2436538994-72949"])
def test_regression_histories_with_repeated_disk_loss_pass(seed: str) -> None:
    """Each of 100,000: disks emptied or put back twice and thrice, so that decided entries were decided anew."""
    count = Count()
    history(seed, count)
    assert count.failures == []


def test_a_loss_that_no_read_disk_shows_is_undetectable_once_a_cluster_has_regrown_from_two_resets() -> None:
    count = Count()
    history("1-74069", count)
    assert count.failures == []
    assert count.reset_shown >= 1


@pytest.mark.parametrize("seed", ["20261225-10041", "20261225-18441", "20261225-81", "20261225-2113"])
def test_regression_histories_with_hidden_resets_and_foreign_disks_pass(seed: str) -> None:
    """A reset that only another log shows, one of the first term; a stranger's disk, a vote for a stranger."""
    count = Count()
    history(seed, count)
    assert count.failures == []


@pytest.mark.parametrize("seed", ["1-6085", "1-7687", "1-7904"])
def test_a_second_learner_that_only_one_log_has_in_its_snapshot_is_no_fork(seed: str) -> None:
    count = Count()
    history(seed, count)
    assert (count.failures, count.contradictions) == ([], 0)


def test_divergence_hidden_by_a_snapshot_is_outside_the_guarantee() -> None:
    """Two emptied disks of three have decided anew, and the third went on with them right where its entries begin.

    Writes are lost whoever is chosen, and it is called complete: a limit of the proof, which docs/data-loss.md names.
    """
    count = Count()
    history("20261225-75029", count)
    assert (count.failures, count.outside) == ([], 4)


# --- the model can fail ---


def lost(monkeypatch: pytest.MonkeyPatch, histories: int = 1500) -> bool:
    """Whether a weaker rule, which must be in place already, errs in so many histories."""
    count = Count()
    for number in range(histories):
        history(f"weaker-{number}", count)
        if count.wrong:
            return True
    return False


@pytest.mark.parametrize(
    "weaker",
    [
        pytest.param(lambda log: (log.configuration.voters,), id="only the membership at the commit"),
        pytest.param(lambda log: (log.configuration_at_end.voters,), id="only the membership at the end"),
    ],
)
def test_the_model_catches_a_rule_that_checks_too_few_voter_sets(
    weaker: Callable[[Log], Electorates], monkeypatch: pytest.MonkeyPatch
) -> None:
    whole = electorates.combine_commit_knowledge
    monkeypatch.setattr(choice, "possible_voter_sets", weaker)
    monkeypatch.setattr(
        choice, "combine_commit_knowledge", lambda logs: replace(whole(logs), electorates=weaker(whole(logs).by))
    )
    assert lost(monkeypatch)


def test_the_model_catches_a_rule_that_trusts_a_snapshots_voters(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody knows who voted before, and it is called complete all the same."""
    whole = electorates.combine_commit_knowledge

    def sure(logs: list[Log]) -> Committed:
        return replace(whole(logs), unknown="")

    monkeypatch.setattr(choice, "combine_commit_knowledge", sure)
    assert lost(monkeypatch, 6000)


def test_the_model_catches_a_rule_that_trusts_newly_bootstrapped_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(candidates, "is_bootstrap_only", lambda log: False)
    monkeypatch.setattr(raft_logs, "is_bootstrap_only", lambda log: False)
    monkeypatch.setattr(choice, "is_bootstrap_only", lambda log: False)
    assert lost(monkeypatch)


def test_the_model_catches_a_rule_that_disqualifies_by_one_voter_set(monkeypatch: pytest.MonkeyPatch) -> None:
    """By one electorate instead of all."""
    monkeypatch.setattr(electorates, "voters_before_last_change", lambda log, index, after=0: ())
    monkeypatch.setattr(candidates, "voters_before_last_change", lambda log, index, after=0: ())
    assert lost(monkeypatch)


@pytest.mark.slow
@pytest.mark.parametrize("database", [True, False])
def test_wals_without_snap_files_need_the_databases_removed_members(
    monkeypatch: pytest.MonkeyPatch, database: bool
) -> None:
    """As etcd 3.7 starts without .snap files. Who was removed stands in the database; without it sound disks are accused."""
    monkeypatch.setattr(judge, "log_of", partial(log_of, by_record=True, database=database))
    assert lost(monkeypatch) is not database


# --- the model and the real formats ---


@pytest.mark.long
def test_the_models_disks_read_the_same_through_real_bytes() -> None:
    """Written as a WAL and .snap files and read by the real reader, a disk of the model says what the model says of it."""
    seen: Counter[str] = Counter()
    for seed in range(120):
        tampers = TAMPERS if seed % 4 == 3 else ()
        cluster = Cluster(3, random.Random(seed), changes=seed % 2 == 0, snapshots=seed % 3 > 0, tampers=tampers)
        cluster.run(500)
        for node in cluster.nodes.values():
            real, model = read_log(*written(node)), log_of(node)
            assert (real.last, real.hard_state, real.terms) == (model.last, model.hard_state, model.terms)
            assert (real.snapshot, real.first_index_of_voter_history) == (
                model.snapshot,
                model.first_index_of_voter_history,
            )
            for mine, theirs in (
                (real.configuration, model.configuration),
                (real.configuration_at_end, model.configuration_at_end),
            ):
                assert (mine.voters, mine.learners, mine.removed) == (theirs.voters, theirs.learners, theirs.removed)
            assert (real.voters_before, real.voter_changes) == (model.voters_before, model.voter_changes)
            assert dict(real.removed_at) == dict(model.removed_at)
            assert choice.possible_voter_sets(real) == choice.possible_voter_sets(model)
            seen["all"] += 1
            seen["snapshot"] += bool(real.snapshot.index)
            seen["received"] += bool(real.snapshot.index) and real.first_index_of_voter_history > real.snapshot.index
            seen["learner"] += bool(real.configuration.learners)
            seen["removed"] += bool(real.configuration.removed)
            seen["hidden change"] += any(c.index <= real.snapshot.index for c in real.voter_changes)
            seen["bare"] += not len(real.entries)
    assert all(
        seen[kind] > 5 for kind in ("all", "snapshot", "received", "learner", "removed", "hidden change", "bare")
    )
