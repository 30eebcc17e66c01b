"""How earlier runs weaken the proof of a choice, and the findings for disqualified WALs."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.rules.replicas import survivor_choice_findings
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.survivor import evidence
from fleetrecover.survivor.candidates import LOG_LOST, Disqualified
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import database, node, survey
from tests.survivor.builders import COMPLETE_CHOICE


def without_data(**more: Any) -> NodeFacts:
    """Return a node whose WAL was read from a run's backup."""
    found = node(1, log(1, [(2, 20)]), **more)
    assert found.data is not None
    return replace(found, data=replace(found.data, has_member=False))


def beside(*nodes: NodeFacts) -> tuple[bool, tuple[str, ...]]:
    choice = evidence.weaken_proof_for_earlier_runs(survey(*nodes), COMPLETE_CHOICE)
    assert isinstance(choice, Choice)
    return choice.proof is ProofKind.COMPLETE, choice.may_miss


def test_a_wal_from_a_repairs_backup_is_only_best_available() -> None:
    by_quorum = "writes since run r1 backed up etcd1's data: the cluster had quorum without etcd1"
    assert beside(without_data(run_dirs=(reset_run_dir("r1", "repair", original=True),))) == (False, (by_quorum,))
    for other in (reset_run_dir("r1", "repair"), reset_run_dir("r1", "reset", original=True)):
        assert beside(without_data(run_dirs=(other,))) == (True, ())
    assert beside(without_data()) == (True, ())
    assert beside(node(1, log(1, [(2, 20)]), run_dirs=(reset_run_dir("r1", "repair", original=True),))) == (True, ())


@pytest.mark.parametrize("going_on", [(), (reset_run_dir("r2"),)], ids=["before the next run", "within it"])
def test_writes_since_a_reset_may_be_missing_until_its_undo_reaches_the_survivor(going_on: Any) -> None:
    undone = reset_run_dir("r1", survivor="etcd3", undone=True)
    first = node(1, log(1, [(2, 20)]), run_dirs=(undone, *going_on))
    since = "writes since run r1 recovered from etcd3: they are not in etcd1's WAL"
    assert beside(first, node(3, reachable=False)) == (False, (since,))
    assert beside(first, node(3, run_dirs=(undone,))) == (True, ())


@pytest.mark.parametrize(
    ("kept", "came_in"),
    [
        (reset_run_dir("r2", original=True), True),
        (reset_run_dir("r2", no_data=True), True),
        (reset_run_dir("r2"), False),
        (reset_run_dir("r2", survivor="etcd9", original=True), False),
        (reset_run_dir("r3", "repair", "", original=True), True),
        (reset_run_dir("r1", "repair", "", original=True), False),
        (reset_run_dir("r1", "repair", "etcd1", original=True), False),
        (reset_run_dir("r3", "restore", "", original=True), False),
    ],
)
def test_a_member_joined_after_a_reset_if_that_run_or_a_later_repair_replaced_its_data(
    kept: Any, came_in: bool
) -> None:
    there = node(2, log(2, [(2, 20)]), run_dirs=(kept,))
    assert evidence._joined_after_reset(there, "r2", "etcd1") is came_in
    assert not evidence._joined_after_reset(node(2, None, run_dirs=(kept,)), "r2", "etcd1")


def test_a_disqualified_wal_is_reported_with_the_severity_and_advice_for_its_reason() -> None:
    there = survey(node(1, log(1, [(2, 20)]), db=database(10, applied=20)))
    damaged = survey(node(1, log(1, [(2, 20)]), db_problem=Problem("corrupt", "a page is cut off")))

    def told(code: str, there: Survey = there) -> tuple[Severity, str, str]:
        [found] = survivor_choice_findings(there, NoChoice("none", aside=(Disqualified("etcd1", code, "it is so"),)))
        assert (found.node, found.code) == ("etcd1", code)
        return found.severity, found.message, found.advice

    assert told("unproven") == (
        Severity.WARNING,
        "it is so; it is not counted as evidence, nor started with the others",
        "",
    )
    assert told("learner-log") == (Severity.INFO, "it is so; it is not counted as evidence", "")
    assert told("of a later version") == (Severity.WARNING, "it is so", "")
    assert told("rolled-back")[2] == "find out whether the disk was restored from a backup or an image"
    assert told("no-database")[2].startswith("keep its disk: its WAL may hold writes that no other member has")
    assert told(LOG_LOST)[2].startswith("as a last resort: ")
    assert "member/snap/db" in told("no-database", damaged)[2], "etcd makes it anew from a whole log"
    assert told("unproven", damaged)[2] == ""


def test_a_reset_may_have_served_writes_unless_it_was_undone_on_every_host() -> None:
    def before(*nodes: NodeFacts) -> list[tuple[str, str]]:
        return evidence._list_earlier_resets(survey(*nodes), "etcd1")

    by_third = reset_run_dir("r1", survivor="etcd3")
    undone = replace(by_third, undone=True)
    assert before(node(1, run_dirs=(undone,)), node(3, run_dirs=(by_third,))) == [("r1", "etcd3")]
    assert before(node(1, run_dirs=(undone,)), node(3, run_dirs=(reset_run_dir("r1", "repair", "etcd3"),))) == [
        ("r1", "etcd3")
    ]
    assert before(node(1, run_dirs=(by_third,)), node(3, run_dirs=(undone,))) == [("r1", "etcd3")], "not undone on all"
    assert before(node(1, run_dirs=(reset_run_dir("r1", finished=True), reset_run_dir("r2")))) == [("r1", "etcd1")]


@pytest.mark.parametrize(
    ("own", "theirs", "is_claimed"),
    [
        pytest.param(log(1, [(2, 20), (9, 5)]), log(3, [(2, 20), (9, 5)]), False, id="added by another tool"),
        pytest.param(log(1, [(2, 20)]), log(3, [(2, 20), (9, 5)]), True, id="not in the new term"),
        pytest.param(log(1, [(2, 20), (11, 5)]), log(3, [(2, 20), (9, 5)]), True, id="diverged"),
        pytest.param(
            log(1, [(2, 20), (9, 5)]),
            log(3, [(9, 5)], first=900, snapshot=(9, 899), voters=(3,), removed=(1, 2)),
            True,
            id="removed, and no entry in common",
        ),
        pytest.param(log(1, [(2, 20), (9, 5)]), None, True, id="the survivor's WAL is unknown"),
    ],
)
def test_no_write_since_a_reset_is_missing_from_a_wal_that_has_followed_its_survivor(own, theirs, is_claimed) -> None:
    reset = reset_run_dir("r1", survivor="etcd3", finished=True)
    __, may_miss = beside(node(1, own), node(3, theirs, run_dirs=(reset,)))
    assert bool(may_miss) is is_claimed
