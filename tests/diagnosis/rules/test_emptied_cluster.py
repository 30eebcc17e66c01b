"""A cluster that was wiped and bootstrapped again looks healthy, and is reported."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.histories import wiped_cluster_finding
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.facts import NodeFacts, Proof, RunDir, RunManifest, Survey
from tests.fakes import surveys
from tests.golden.fleets import lost, recovered, serving


def at(survey: Survey, revision: int, writes: int | None = None) -> Survey:
    """The survey with every member at that revision."""

    def one(node: NodeFacts) -> NodeFacts:
        assert node.status is not None
        log = node.log if writes is None or node.log is None else replace(node.log, writes=writes)
        return replace(node, status=replace(node.status, revision=revision), db=None, log=log)

    return replace(survey, nodes=tuple(one(node) for node in survey.nodes))


def proven(survey: Survey) -> int:
    """The revision with which the last run ended."""
    return next(keep.proof.served_revision for node in survey.nodes for keep in node.run_dirs if keep.proof is not None)


def test_a_revision_below_the_last_runs_degrades_the_cluster() -> None:
    survey = recovered(lost()).survey()
    ended = proven(survey)
    fine = diagnose_and_verify(at(survey, ended), RecoverOptions())
    assert fine.verdict is Verdict.HEALTHY and fine.diagnosis.findings[0].code == "kept-data"
    undone = tuple(replace(n, run_dirs=tuple(replace(k, undone=True) for k in n.run_dirs)) for n in survey.nodes)
    taken_back = diagnose_and_verify(at(replace(survey, nodes=undone), ended - 1), RecoverOptions())
    assert "less-than-before" not in {found.code for found in taken_back.diagnosis.findings}, "that was to be so"
    less = diagnose_and_verify(at(survey, ended - 1), RecoverOptions())
    assert less.verdict is Verdict.DEGRADED
    assert less.diagnosis.findings[0].code == "less-than-before"
    assert "fleetrecover clean" not in " ".join(found.advice for found in less.diagnosis.findings)


def test_an_empty_cluster_is_healthy_and_reported_as_empty() -> None:
    survey = serving().survey()
    assert not [
        found
        for found in diagnose_and_verify(survey, RecoverOptions()).diagnosis.findings
        if found.code == "nothing-written"
    ]
    empty = diagnose_and_verify(at(survey, 1, writes=0), RecoverOptions())
    assert empty.verdict is Verdict.HEALTHY
    assert empty.diagnosis.findings[0].message.endswith("is empty: nothing was ever written to it")


ENDED = RunDir(
    "r1", "/k/r1", RunManifest("r1", "prod", "etcd1", "", "reset"), finished=True, proof=Proof(30, 0, 0, 1, 9, "3.4.23")
)


def told(revisions: list[int], *run_dirs: RunDir) -> str:
    """What is said of members that serve these revisions."""
    live = [
        surveys.node(n, status=replace(surveys.status(n, healthy=True), revision=revision), run_dirs=run_dirs)
        for n, revision in enumerate(revisions, 1)
    ]
    found = wiped_cluster_finding(surveys.survey(*live), live)
    return found.message.partition(":")[0] if found else ""


@pytest.mark.parametrize(("revisions", "who"), [([29], "etcd1 is at"), ([28, 29], "etcd1, etcd2 are at")])
def test_the_members_below_the_last_runs_revision_are_named(revisions: list[int], who: str) -> None:
    assert told(revisions, ENDED) == f"{who} revision 29, but run r1 ended at revision 30"


def test_a_member_that_has_yet_to_catch_up_is_no_loss() -> None:
    assert told([30, 1], ENDED) == ""


@pytest.mark.parametrize(
    "later",
    [
        RunDir("r2", "/k/r2", None, finished=True),
        RunDir("r2", "/k/r2", RunManifest("r2", "prod", "", "", "repair")),
        RunDir("r2", "/k/r2", RunManifest("r2", "prod", "etcd1", "", "reset")),
    ],
)
def test_a_run_without_a_record_or_an_end_hides_no_loss(later: RunDir) -> None:
    assert told([29], ENDED, later).endswith("run r1 ended at revision 30")


@pytest.mark.parametrize(("kind", "warned"), [("repair", True), ("restore", False), ("reset", False)])
def test_only_a_later_reset_or_restore_explains_a_lower_revision(kind: str, warned: bool) -> None:
    """Their proof may be on an unreachable host."""
    later = RunDir(
        "r2", "/k/r2", RunManifest("r2", "prod", "" if kind == "repair" else "etcd2", "", kind), finished=True
    )
    assert bool(told([29], ENDED, later)) is warned


def test_a_runs_revision_is_read_from_the_host_that_has_its_proof() -> None:
    assert told([29], replace(ENDED, proof=None), ENDED).endswith("run r1 ended at revision 30")
