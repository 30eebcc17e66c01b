"""Undo restores the state before a run, wherever the run or the undo itself was interrupted."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_run_id_on_nodes
from fleetrecover.errors import InputError, Refused
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Problem, Role, Survey
from fleetrecover.planning.undo import planner as u
from fleetrecover.planning.undo.clean import make_clean_plan
from fleetrecover.shell.restore import RestoreState
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import NEXT, RUN, all_steps, finish, planned
from tests.fakes.undo import UndoFleet, picture, put_back, recovered

CASES = [(2, 1, 0), (3, 2, 0), (3, 1, 1), (3, 0, 2), (4, 2, 1), (5, 3, 0)]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("wal", [False, True], ids=["", "wal apart"])
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead"), [pytest.param(*case, marks=[pytest.mark.slow] if case[0] > 3 else []) for case in CASES]
)
def test_undo_restores_the_original_state_wherever_recover_or_undo_was_interrupted(
    nodes: int, wiped: int, dead: int, wal: bool
) -> None:
    fleet = UndoFleet(FakeFleet.broken(nodes, wiped, dead, wal=wal).nodes)
    before = picture(fleet)
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    tried = 0
    for _ in range(6):
        _, plan = planned(fleet, wish)
        if plan is None or plan.remedy.value != "reset":
            break
        for step in all_steps(plan):
            for effect in fleet.effects(step):
                effect()
                if not any(node.run_dirs for node in fleet.nodes):
                    continue
                tried += 1
                stages = u.make_undo_plan(fleet.survey(), RUN).stages
                total = sum(1 for part in stages for one in part.steps for _ in fleet.copy().effects(one))
                for stop in range(total + 1):
                    again = fleet.copy()
                    done = [do for part in stages for one in part.steps for do in again.effects(one)]
                    for do in done[:stop]:
                        do()
                    put_back(again)
                    assert picture(again) == before, (step.code, stop)
                    assert u.make_undo_plan(again.survey(), RUN).stages == ()
    assert tried > 0


def test_undo_reports_the_revisions_written_since_the_recovery_as_lost() -> None:
    fleet = recovered()
    plan = u.make_undo_plan(fleet.survey(), RUN)
    assert (plan.written_since, plan.finished) == (0, True)
    survey = fleet.survey()
    nodes = tuple(replace(n, status=replace(n.status, revision=40)) if n.status else n for n in survey.nodes)
    plan = u.make_undo_plan(Survey(survey.fleet, nodes, survey.taken_at), RUN)
    assert plan.written_since == 10
    assert "LOSES" in plan.warnings[0]


def test_an_unreachable_node_is_reported_and_the_others_are_undone() -> None:
    fleet = recovered()
    fleet.node("n3").accessible = False
    plan = u.make_undo_plan(fleet.survey(), RUN)
    assert list(plan.away) == ["n3"]
    assert plan.silent == ("n3",)
    assert plan.nodes == ("n1", "n2")


def test_a_host_with_an_unresponsive_runtime_is_left_out() -> None:
    seen = recovered().survey()
    mute = replace(seen.node("n3"), cli_version=None, cli_problem=Problem("cli", "docker does not answer"))
    plan = u.make_undo_plan(replace(seen, nodes=(*seen.nodes[:2], mute)), RUN)
    assert (plan.nodes, dict(plan.away), plan.silent) == (("n1", "n2"), {"n3": "docker does not answer"}, ())


def test_everything_is_stopped_before_data_is_moved_and_moved_before_anything_starts() -> None:
    """Old data never runs beside the recovered cluster."""
    kinds = [part.name for part in u.make_undo_plan(recovered().survey(), RUN).stages]
    assert kinds == ["stop", "stop-leader", "data", "containers", "neighbours", "undone"]


def test_an_undo_is_refused_until_a_later_run_is_undone() -> None:
    """The later run's backup holds the data that the earlier run installed."""
    fleet = recovered()
    younger = "r20270101T000000Z-ffff"
    for node in fleet.nodes:
        node.run_dirs[younger] = replace(node.run_dirs[RUN], run=younger)
    with pytest.raises(Refused, match="came after"):
        u.make_undo_plan(fleet.survey(), RUN)


def test_a_repair_is_not_undone_while_the_cluster_serves() -> None:
    """The repair changed the membership through Raft."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.run_dirs[RUN]
        assert keep.manifest is not None
        node.run_dirs[RUN] = replace(keep, manifest=replace(keep.manifest, kind="repair"))
    with pytest.raises(Refused, match="changed its membership"):
        u.make_undo_plan(fleet.survey(), RUN)
    fleet.nodes[0].run_dirs[RUN] = replace(fleet.nodes[0].run_dirs[RUN], undone=True)
    with pytest.raises(Refused, match="changed its membership"):
        u.make_undo_plan(fleet.survey(), RUN)


def test_an_interrupted_undo_of_a_repair_can_be_finished() -> None:
    """The backup that was ahead of the cluster, and so allowed the undo, may already be restored."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.run_dirs[RUN]
        assert keep.manifest is not None
        node.run_dirs[RUN] = replace(keep, manifest=replace(keep.manifest, kind="repair"), undoing=True)
    assert u.make_undo_plan(fleet.survey(), RUN).stages


def test_an_undo_finished_on_one_host_counts_as_confirmed() -> None:
    fleet = recovered()
    assert not u.make_undo_plan(fleet.survey(), RUN).agreed
    fleet.nodes[1].run_dirs[RUN] = replace(fleet.nodes[1].run_dirs[RUN], undone=True)
    assert u.make_undo_plan(fleet.survey(), RUN).agreed


def test_the_undo_of_a_run_that_only_started_members_is_refused_for_lack_of_backups() -> None:
    fleet = FakeFleet.broken(3, wiped=1)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None and plan.remedy is Remedy.START
    finish(fleet, RecoverOptions())
    with pytest.raises(Refused, match="made no backups"):
        u.make_undo_plan(fleet.survey(), RUN)
    own = fleet.nodes[0].container
    assert own is not None
    fleet.nodes[0].others.append(replace(own, id="x", name=f"etcd.fleetrecover-{NEXT}", state="exited"))
    with pytest.raises(Refused, match="made no backups"):  # another run has
        u.make_undo_plan(fleet.survey(), RUN)


def test_members_that_must_not_run_are_fenced_even_if_their_data_was_not_moved() -> None:
    """n2 and n3 lack entries that n1 has committed, and could form a quorum without n1."""
    fleet = UndoFleet(FakeFleet.broken(3).nodes)
    for node in fleet.nodes:
        assert node.container is not None
        node.container = replace(node.container, state="running")
    _, plan = planned(fleet, RecoverOptions(survivor="n1"))
    assert plan is not None

    def fenced_by_undo() -> list[str]:
        stages = u.make_undo_plan(fleet.survey(), RUN).stages
        return [step.node for part in stages for step in part.steps if isinstance(step, s.Fence)]

    fleet.do([step for step in plan.steps if isinstance(step, s.OpenRun)])
    assert fenced_by_undo() == [], "the run has stopped no member"
    fleet.do([step for step in plan.steps if isinstance(step, s.Fence) and step.node == "n1"])
    assert fenced_by_undo() == ["n2", "n3"]


def test_undo_keeps_the_containers_of_another_run() -> None:
    fleet = recovered()
    own = fleet.nodes[0].container
    assert own is not None
    for run in (RUN, NEXT):
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.MEMBER.value}
        fleet.nodes[0].others.append(replace(own, id=run, name=f"of {run}", labels=labels, state="exited"))
    removed = [step for part in u.make_undo_plan(fleet.survey(), RUN).stages for step in part.steps]
    assert [step.names for step in removed if isinstance(step, s.RemoveOurs)] == [(f"of {RUN}",)]


def restoring() -> UndoFleet:
    """Return a fleet as a restore leaves it, with backups and with other data installed."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.run_dirs[RUN]
        assert keep.manifest is not None
        node.run_dirs[RUN] = replace(
            keep, manifest=replace(keep.manifest, kind="restore"), proof=None, original=True, no_data=False
        )
    return fleet


def test_the_undo_of_a_restore_stops_kubernetes_before_the_data_is_rolled_back() -> None:
    """Kubernetes must not see the revision decrease, and is started again at the end."""
    plan = u.make_undo_plan(restoring().survey(), RUN, {})
    [stop] = [part for part in plan.stages if part.name == "stop"]
    for lane in stop.lanes:
        assert isinstance(lane[0], s.BeginUndo)
        assert isinstance(lane[1], s.StopDependents)
        assert "kube-apiserver" in lane[1].names
    assert any(isinstance(step, s.StartStopped) for part in plan.stages for step in part.steps)
    unbumped = u.make_undo_plan(recovered(keep_revision=True).survey(), RUN)
    assert not any(isinstance(step, s.StopDependents) for part in unbumped.stages for step in part.steps)


def test_the_undo_of_a_restore_counts_lost_revisions_from_the_snapshot_and_its_bump() -> None:
    survey = restoring().survey()
    state = RestoreState({"revision": 12, "bump": 8}, frozenset({"original", "adopted"}))
    plan = u.make_undo_plan(survey, RUN, {node.name: state for node in survey.nodes})
    assert plan.written_since == 10
    assert "since the restore" in plan.warnings[0]
    for note, since in (({"revision": 22, "bump": 8}, 0), ({"revision": 20}, 10), ({"bump": 20}, 10)):
        states = {node.name: replace(state, note=note) for node in survey.nodes}
        assert u.make_undo_plan(survey, RUN, states).written_since == since
    unknown = {node.name: replace(state, note=None) for node in survey.nodes}
    assert u.make_undo_plan(survey, RUN, unknown).written_since is None, "nobody knows with which revision it began"
    assert not any("will lose quorum" in text for text in plan.warnings)
    states = {node.name: replace(state, note={"revision": n, "bump": 8}) for n, node in enumerate(survey.nodes, 10)}
    ahead = survey.node("n2").status
    assert ahead is not None
    further = replace(
        survey, nodes=(survey.nodes[0], replace(survey.nodes[1], status=replace(ahead, revision=33)), survey.nodes[2])
    )
    assert u.make_undo_plan(further, RUN, states).written_since == 33 - 20, (
        "the one that is furthest, since the last that came"
    )
    not_yet = replace(state, parts=frozenset({"original"}))
    assert u.make_undo_plan(survey, RUN, {node.name: not_yet for node in survey.nodes}).written_since == 0


def test_the_undo_of_a_restore_reports_how_far_the_backup_is_ahead_of_the_live_cluster() -> None:
    """The backup is at revision 30. Without a live cluster there is no gain to report."""
    seen = restoring().survey()
    for revision, gains in ((20, 10), (30, 0), (None, 0)):
        said = [
            None if revision is None or n.status is None else replace(n.status, revision=revision) for n in seen.nodes
        ]
        nodes = tuple(replace(n, status=each) for n, each in zip(seen.nodes, said, strict=True))
        assert u.make_undo_plan(replace(seen, nodes=nodes), RUN, {}).gains == gains


def test_clean_removes_the_directories_of_a_closed_run() -> None:
    fleet = recovered()
    plan = make_clean_plan(fleet.survey(), RUN)
    for part in plan.stages:
        for step in part.steps:
            for effect in fleet.effects(step):
                effect()
    assert not any(node.run_dirs for node in fleet.nodes)
    assert all(node.serving for node in fleet.nodes)


def test_clean_removes_only_the_containers_that_this_run_fenced() -> None:
    fleet = recovered()
    own = fleet.nodes[0].container
    assert own is not None
    for run in (RUN, NEXT):
        fleet.nodes[0].others.append(
            replace(own, id=run, name=f"etcd.fleetrecover-{run}", state="exited", restart_policy="no")
        )
    steps = [step for part in make_clean_plan(fleet.survey(), RUN).stages for step in part.steps]
    assert [step.containers for step in steps if isinstance(step, s.RemoveKept)] == [
        ((RUN, f"etcd.fleetrecover-{RUN}"),)
    ]


def test_clean_refuses_an_open_run() -> None:
    """An open run still needs its backups."""
    fleet = recovered()
    for node in fleet.nodes:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], finished=False)
    with pytest.raises(Refused, match="neither finished nor undone") as refused:
        make_clean_plan(fleet.survey(), RUN)
    assert refused.value.hint == "finish it with `fleetrecover recover`, or roll it back with `fleetrecover undo`"


def test_a_run_is_found_by_an_id_prefix_and_an_unknown_id_is_an_input_error() -> None:
    survey = recovered().survey()
    assert find_run_id_on_nodes(survey, RUN[:6]) == RUN
    with pytest.raises(InputError):
        find_run_id_on_nodes(survey, "r1999")
