"""After an undo that was interrupted or missed a node, `recover` or `undo` finishes with the backups intact."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished, resolve_open_undos
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.rules.runs import interrupted_undo_finding
from fleetrecover.facts import RunManifest
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo import planner as u
from fleetrecover.steps import BeginUndo, CloseEarlier, CopyData, FinishRun, OpenRun
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import NEXT, RUN, all_steps, assert_whole, finish, planned
from tests.fakes.undo import UndoFleet, picture, recovered
from tests.planning.builders import after_each_step, after_each_undo_effect, assert_recovers_or_undoes

CASES = [(2, 1, 0), (3, 2, 0), (3, 1, 1), (4, 2, 1), (5, 3, 0)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "wal"),
    [
        *(pytest.param(*case, False, marks=[pytest.mark.slow] if case[0] > 3 else []) for case in CASES),
        *((3, 2, 0, True), (3, 1, 1, True)),
    ],
)
def test_after_any_interrupted_undo_recover_finishes_or_asks_for_the_undo(
    nodes: int, wiped: int, dead: int, wal: bool
) -> None:
    """In either case, running the undo again restores the original state."""
    fleet = UndoFleet(FakeFleet.broken(nodes, wiped, dead, wal=wal).nodes)
    before, tried, refused = picture(fleet), 0, 0
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    for stopped in after_each_step(fleet, wish):
        for half in after_each_undo_effect(stopped):
            tried += 1
            survey = mark_stale_runs_finished(half.survey(), wish)
            for node in survey.nodes:
                if is_reset_copy_installed(node, RUN) and node.log is not None:
                    assert node.log.configuration_at_end.voters <= {node.log.node_id}, "the original for the reset copy"
            refused += assert_recovers_or_undoes(half, wish, before)
    assert tried > 100
    assert refused > 0


def test_an_interrupted_undo_is_reported_with_the_command_that_finishes_it() -> None:
    fleet = recovered()
    assert interrupted_undo_finding(fleet.survey()) is None
    fleet.do(
        [step for step in u.make_undo_plan(fleet.survey(), RUN).stages[0].steps if isinstance(step, BeginUndo)][:1]
    )
    finding = interrupted_undo_finding(fleet.survey())
    assert finding is not None
    assert finding.node == "n1"
    assert f"fleetrecover undo {RUN}" in finding.advice
    # Nothing was stopped yet, so `recover` may cancel that undo.
    found = diagnose(resolve_open_undos(fleet.survey()), RecoverOptions())
    assert (found.verdict, found.remedy, found.cause) == (Verdict.DEGRADED, Remedy.FINISH, None)


def missed(until: type, survivor_away: bool = True) -> UndoFleet:
    """A run interrupted after the first step of that kind, whose undo could not reach its survivor, or all the others."""
    fleet = UndoFleet(FakeFleet.broken(3, wiped=2).nodes)
    for _ in range(4):
        _, plan = planned(fleet, RecoverOptions())
        assert plan is not None
        for step in all_steps(plan):
            fleet.do([step])
            if isinstance(step, until):
                break
        else:
            continue
        break
    away = fleet.nodes[:1] if survivor_away else fleet.nodes[1:]
    for node in away:
        node.accessible = False
    for part in u.make_undo_plan(fleet.survey(), RUN).stages:
        fleet.do(part.steps)
    for node in away:
        node.accessible = True
    return fleet


@pytest.mark.parametrize("survivor_away", [True, False])
@pytest.mark.parametrize("until", [OpenRun, CopyData, FinishRun])
def test_after_an_undo_that_missed_nodes_either_recover_or_undo_finishes(until: type, survivor_away: bool) -> None:
    """The run resumes from its own backup on the nodes where it is still open."""
    fleet = missed(until, survivor_away)
    again = fleet.copy()
    end, survivors = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())
    assert set(survivors) <= {"n1"}
    for part in u.make_undo_plan(again.survey(), RUN).stages:
        again.do(part.steps)
    assert u.describe_undo_leftovers(again.survey(), RUN) == []
    assert all(keep.undone for node in again.nodes for keep in node.run_dirs.values())


def test_a_resumed_run_is_reopened_on_the_nodes_where_it_was_undone() -> None:
    """Otherwise a later undo would skip those nodes."""
    fleet = missed(CopyData)
    assert [fleet.node(name).run_dirs[RUN].undone for name in ("n1", "n2", "n3")] == [False, True, True]
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.run == RUN
    opened = {step.node for step in plan.steps if isinstance(step, OpenRun)}
    assert opened == {"n2", "n3"}
    fleet.do(all_steps(plan))
    assert not any(node.run_dirs[RUN].undone for node in fleet.nodes)


def test_a_run_undone_on_the_serving_members_is_stale_on_a_node_that_returns() -> None:
    fleet = recovered()
    assert fleet.nodes[2].container is None or fleet.nodes[2].container.name == "etcd"
    for node in fleet.nodes[:2]:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], undone=True, finished=False)
    fleet.nodes[2].run_dirs[RUN] = replace(fleet.nodes[2].run_dirs[RUN], finished=False)
    assert find_open_run(fleet.survey()) is None
    closed = mark_stale_runs_finished(fleet.survey(), RecoverOptions())
    assert [keep.stale for keep in closed.node("n3").run_dirs] == [True]


# --- a run of another name, and a run that changes its kind --------------------------------------------------------------


def test_a_run_begun_under_another_cluster_name_is_refused_with_that_name() -> None:
    fleet = UndoFleet(FakeFleet.broken(3, wiped=2).nodes)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    fleet.do(all_steps(plan))
    survey = fleet.survey()
    survey = replace(survey, fleet=replace(survey.fleet, cluster="etcd"))
    found = diagnose(survey, RecoverOptions())
    assert found.open_run is not None
    assert found.forbidding_finding is not None
    assert found.forbidding_finding.code == "other-name"
    assert 'cluster = "fake"' in found.forbidding_finding.advice
    assert diagnose(fleet.survey(), RecoverOptions()).forbidding_finding is None


def pinned(fleet: UndoFleet, kind: str, survivor: str = "") -> None:
    for node in fleet.nodes:
        node.run_dirs[RUN] = replace(
            node.run_dirs[RUN],
            manifest=RunManifest(RUN, "fake", survivor, "2026-01-01T00:00:00Z", kind),
            finished=False,
        )


def test_a_run_that_has_become_a_reset_on_any_node_is_undone_as_one() -> None:
    """The run began by starting members, and some nodes still record it as a repair."""
    fleet = recovered()
    keep = fleet.nodes[1].run_dirs[RUN]
    assert keep.manifest is not None
    fleet.nodes[1].run_dirs[RUN] = replace(keep, manifest=replace(keep.manifest, kind="repair", survivor=""))
    plan = u.make_undo_plan(fleet.survey(), RUN)
    assert (plan.kind, plan.survivor, plan.written_since) == ("reset", "n1", 0)
    run = find_open_run(replace_finished(fleet).survey())
    assert run is not None
    assert (run.kind, run.survivor) == ("reset", "n1")


def replace_finished(fleet: UndoFleet) -> UndoFleet:
    for node in fleet.nodes:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], finished=False)
    return fleet


def test_a_reset_records_its_kind_on_every_node_that_a_start_had_opened() -> None:
    fleet = UndoFleet(FakeFleet.broken(3, wiped=2).nodes)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    fleet.do([step for step in plan.steps if isinstance(step, OpenRun)])
    pinned(fleet, "repair")
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert (plan.remedy, plan.run) == (Remedy.RESET, RUN)
    assert {step.node: step.manifest.kind for step in plan.steps if isinstance(step, OpenRun)} == dict.fromkeys(
        ("n1", "n2", "n3"), "reset"
    )


def test_a_reset_after_a_repair_that_moved_data_is_a_new_run() -> None:
    """A reset from the repair's backup would lose the writes made since."""
    fleet = UndoFleet(FakeFleet.broken(3, wiped=2).nodes)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    fleet.do([step for step in plan.steps if isinstance(step, OpenRun)])
    pinned(fleet, "repair")
    fleet.nodes[0].run_dirs[RUN] = replace(fleet.nodes[0].run_dirs[RUN], original=True)
    fleet.nodes[0].kept = fleet.nodes[0].data
    survey = fleet.survey()
    found = diagnose(survey, RecoverOptions())
    assert found.remedy is Remedy.RESET
    plan = make_plan(survey, found, RecoverOptions(), run=NEXT, started="2026-01-02T00:00:00Z")
    assert (plan.run, plan.survivor, plan.resumed) == (NEXT, "n1", False)
    assert {step.earlier.run for step in plan.steps if isinstance(step, CloseEarlier)} == {RUN}
    assert all(step.paths.run == NEXT for step in plan.steps if isinstance(step, CopyData))
