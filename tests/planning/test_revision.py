"""When a recovery raises the revision, by how much, and what happens instead where it does not."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.bumps import BUMP
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET
from fleetrecover.planning.plan import Plan, RevisionAction, RevisionChange
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo.planner import make_undo_plan
from fleetrecover.records.documents import plan_document
from fleetrecover.records.saved_plan import format_plan_file, read_plan
from fleetrecover.report.confirmation import build_consequence_rows
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import RUN, finish, planned
from tests.fakes.undo import UndoFleet
from tests.planning.builders import run_until

AMOUNT = 3_153_600_000_000
"""The bump of a run that starts on 2026-01-01."""
RAISED = RevisionChange(RevisionAction.RAISE, AMOUNT)
CLIENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
METHODS = pytest.mark.parametrize("method", [RESEED, RESET])


def lost(wiped: int = 2, dead: int = 0) -> UndoFleet:
    fleet = UndoFleet(FakeFleet.broken(3, wiped, dead).nodes)
    fleet.databases = True
    return fleet


def bumps(plan: Plan) -> list[int]:
    return [
        step.bump
        for step in plan.steps
        if isinstance(step, s.BumpSeed | s.BumpBooted | s.ResetInIsolation) and step.bump
    ]


@METHODS
@pytest.mark.parametrize("dead", [(), ("n2", "n3")])
def test_a_best_available_recovery_bumps_once_and_says_so(method: str, dead: tuple[str, ...]) -> None:
    fleet = lost(2 - len(dead), len(dead))
    diagnosis, plan = planned(fleet, RecoverOptions(frozenset(dead), method=method))
    assert (plan.revision, bumps(plan)) == (RAISED, [AMOUNT])
    assert f"raised by {AMOUNT:,}" in dict(build_consequence_rows(fleet.survey(), diagnosis, plan))["Revision"][0]


@METHODS
def test_a_provably_complete_recovery_keeps_its_revision_even_when_resumed(method: str) -> None:
    fleet, options = lost(wiped=1), RecoverOptions(survivor="n1", method=method)
    _, plan = planned(fleet, options)
    assert (plan.revision, bumps(plan)) == (RevisionChange(RevisionAction.NONE), [])
    run_until(fleet, options, s.SeedData, s.CopyData)
    fleet.node("n2").kept = None
    assert planned(fleet, options)[1].revision == RevisionChange(RevisionAction.NONE)


@METHODS
def test_keep_revision_plans_neither_a_bump_nor_a_restart_and_names_the_consequence(method: str) -> None:
    fleet = lost()
    diagnosis, plan = planned(fleet, RecoverOptions(method=method, keep_revision=True))
    assert (plan.revision.action, bumps(plan)) == (RevisionAction.KEEP, [])
    assert {type(step) for step in plan.closing.steps} == {s.FinishRun}
    assert "watchers need a restart" in dict(build_consequence_rows(fleet.survey(), diagnosis, plan))["Revision"][0]
    _, bumping = planned(fleet, RecoverOptions(method=method))
    assert fingerprint(fleet.survey(), plan) != fingerprint(fleet.survey(), bumping)


@METHODS
@pytest.mark.parametrize(
    "last", [s.BackUpData, s.BootSeed | s.RaiseCommit, s.ProveSeed | s.ResetInIsolation, s.StartOriginal]
)
def test_a_resumed_run_ends_with_one_bump(method: str, last: type[s.Step]) -> None:
    fleet, options = lost(), RecoverOptions(method=method)
    run_until(fleet, options, last)
    assert planned(fleet, options)[1].revision == RAISED
    finish(fleet, options)
    assert fleet.node("n1").run_dirs[RUN].proof.bump == AMOUNT


@METHODS
def test_clients_are_restarted_when_data_without_a_bump_is_in_place(method: str) -> None:
    """An older version leaves the same records as --keep-revision does."""
    fleet = lost()
    run_until(fleet, RecoverOptions(method=method, keep_revision=True), s.InstallSeed, s.InstallCopy)
    _, plan = planned(fleet, RecoverOptions(method=method))
    assert (plan.revision.action, bumps(plan)) == (RevisionAction.RESTART, [])
    for lane in plan.closing.lanes:
        assert [type(step) for step in lane] == [s.StopDependents, s.StartDependents, s.FinishRun]
        assert lane[0].names == lane[1].names == CLIENTS


@pytest.mark.parametrize("keep", [False, True])
def test_undo_restarts_clients_only_if_it_lowers_the_revision_and_counts_no_bump_as_loss(keep: bool) -> None:
    fleet = lost()
    finish(fleet, RecoverOptions(method=RESET, keep_revision=keep))
    plan = make_undo_plan(fleet.survey(), RUN)
    stops = [step for part in plan.stages for step in part.steps if isinstance(step, s.StopDependents)]
    assert [set(CLIENTS) <= set(step.names) for step in stops] == ([] if keep else [True] * 3)
    assert any("the revision goes back down" in warning for warning in plan.warnings) is not keep
    assert plan.written_since == 0


def test_a_reseed_needs_space_for_one_more_copy_and_falls_back_to_a_reset() -> None:
    fleet = lost()
    diagnosis, plan = planned(fleet, RecoverOptions())
    size = next(step.need for step in plan.steps if isinstance(step, s.BumpSeed))
    survey = fleet.survey()
    first, *others = survey.nodes
    survey = replace(survey, nodes=(replace(first, data=replace(first.data, free=3 * size)), *others))
    plans = [
        make_plan(survey, diagnosis, RecoverOptions(keep_revision=keep), run=RUN, started="") for keep in (False, True)
    ]
    assert [each.method.name for each in plans] == [RESET, RESEED]
    assert bumps(plans[0]) == [AMOUNT]


@pytest.mark.parametrize(("keep", "older"), [(False, False), (True, False), (True, True)])
def test_a_saved_plan_remembers_that_it_has_no_bump(keep: bool, older: bool, tmp_path) -> None:
    fleet = lost()
    document = plan_document(fleet.survey(), *planned(fleet, RecoverOptions(keep_revision=keep)))
    if older:
        del document["revision"]
    (tmp_path / "plan.json").write_text(format_plan_file(document))
    assert read_plan(tmp_path / "plan.json").keep_revision is keep


@pytest.mark.parametrize("amount", [AMOUNT, BUMP], ids=["this release", "an earlier release"])
def test_a_saved_plan_keeps_its_amount(amount: int, tmp_path) -> None:
    fleet = lost()
    document = plan_document(fleet.survey(), *planned(fleet, RecoverOptions()))
    (tmp_path / "plan.json").write_text(format_plan_file(document | {"revision": {"action": "raised", "bump": amount}}))
    options = RecoverOptions(saved_bump=read_plan(tmp_path / "plan.json").bump)
    assert bumps(planned(fleet, options)[1]) == [amount]


def test_a_later_plan_of_the_same_survey_has_a_larger_bump_and_the_same_fingerprint() -> None:
    fleet = lost()
    diagnosis, plan = planned(fleet, RecoverOptions())
    later = make_plan(fleet.survey(), diagnosis, RecoverOptions(), run="r20270101T000000Z-abcd", started="")
    assert bumps(later) > bumps(plan)
    assert fingerprint(fleet.survey(), later) == fingerprint(fleet.survey(), plan)


def test_a_reset_raises_the_term_above_every_known_one():
    fleet = lost()
    __, plan = planned(fleet, RecoverOptions(method=RESET))
    [raising] = [step for step in plan.steps if isinstance(step, s.RaiseCommit)]
    [isolated] = [step for step in plan.steps if isinstance(step, s.ResetInIsolation)]
    log = fleet.survey().node(plan.survivor).log
    assert raising.append.hard_state.term == isolated.term == log.hard_state.term + MARGIN
    assert (isolated.ended, isolated.last) == (log.last.term, log.last.index)


def test_the_undo_of_a_raised_term_names_the_clients_to_restart():
    fleet = lost()
    finish(fleet, RecoverOptions(method=RESEED))
    assert any("the Raft term goes back down" in each for each in make_undo_plan(fleet.survey(), RUN).warnings)
