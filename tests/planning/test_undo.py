"""After every effect of every plan, undo brings back what was; interrupted after any of its own effects, given again, too."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import find_run
from fleetrecover.commands.restore import RestoreState
from fleetrecover.errors import InputError, Refused
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Problem, Role, Survey
from fleetrecover.planning import undo as u
from fleetrecover.planning.clean import make_clean
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import NEXT, RUN, all_steps, finish, planned
from tests.fakes.undo import UndoFleet, picture, put_back, recovered

CASES = [(2, 1, 0), (3, 2, 0), (3, 1, 1), (3, 0, 2), (4, 2, 1), (5, 3, 0)]


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("wal", [False, True], ids=["", "wal apart"])
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead"), [pytest.param(*case, marks=[pytest.mark.slow] if case[0] > 3 else []) for case in CASES]
)
def test_undo_after_every_effect(nodes: int, wiped: int, dead: int, wal: bool) -> None:
    """Wherever recover was interrupted, and wherever undo was interrupted after that."""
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
                if not any(node.keeps for node in fleet.nodes):
                    continue
                tried += 1
                stages = u.make_undo(fleet.survey(), RUN).stages
                total = sum(1 for part in stages for one in part.steps for _ in fleet.copy().effects(one))
                for stop in range(total + 1):
                    again = fleet.copy()
                    done = [do for part in stages for one in part.steps for do in again.effects(one)]
                    for do in done[:stop]:
                        do()
                    put_back(again)
                    assert picture(again) == before, (type(step).__name__, stop)
                    assert u.make_undo(again.survey(), RUN).stages == ()
    assert tried > 0


def test_it_says_what_clients_lose() -> None:
    """30 revisions when it was taken over, 30 now: none; ten more: ten."""
    fleet = recovered()
    plan = u.make_undo(fleet.survey(), RUN)
    assert (plan.written_since, plan.finished) == (0, True)
    survey = fleet.survey()
    nodes = tuple(replace(n, status=replace(n.status, revision=40)) if n.status else n for n in survey.nodes)
    plan = u.make_undo(Survey(survey.fleet, nodes, survey.taken_at), RUN)
    assert plan.written_since == 10
    assert "LOSES" in plan.warnings[0]


def test_an_unreachable_node_is_said_and_the_rest_is_planned() -> None:
    """It is in `away`, and in no step."""
    fleet = recovered()
    fleet.node("n3").accessible = False
    plan = u.make_undo(fleet.survey(), RUN)
    assert list(plan.away) == ["n3"]
    assert plan.silent == ("n3",)
    assert plan.nodes == ("n1", "n2")


def test_a_host_whose_engine_does_not_answer_is_left_out_too() -> None:
    """What the run has kept there is seen, and nothing can be done with it."""
    seen = recovered().survey()
    mute = replace(seen.node("n3"), cli_version=None, cli_problem=Problem("cli", "docker does not answer"))
    plan = u.make_undo(replace(seen, nodes=(*seen.nodes[:2], mute)), RUN)
    assert (plan.nodes, dict(plan.away), plan.silent) == (("n1", "n2"), {"n3": "docker does not answer"}, ())


def test_everything_is_stopped_before_data_is_moved_and_moved_before_anything_starts() -> None:
    """Old data never runs beside the recovered cluster."""
    kinds = [part.name for part in u.make_undo(recovered().survey(), RUN).stages]
    assert kinds == ["stop", "data", "containers", "neighbours", "undone"]


def test_a_younger_run_is_undone_first() -> None:
    """Its original is what the older run has made."""
    fleet = recovered()
    younger = "r20270101T000000Z-ffff"
    for node in fleet.nodes:
        node.keeps[younger] = replace(node.keeps[RUN], run=younger)
    with pytest.raises(Refused, match="came after"):
        u.make_undo(fleet.survey(), RUN)


def test_a_repair_is_not_undone_while_the_cluster_serves() -> None:
    """Its members were exchanged by vote."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.keeps[RUN]
        assert keep.pin is not None
        node.keeps[RUN] = replace(keep, pin=replace(keep.pin, kind="repair"))
    with pytest.raises(Refused, match="changed its membership"):
        u.make_undo(fleet.survey(), RUN)
    fleet.nodes[0].keeps[RUN] = replace(fleet.nodes[0].keeps[RUN], undone=True)
    with pytest.raises(Refused, match="changed its membership"):
        u.make_undo(fleet.survey(), RUN)


def test_the_undo_of_a_repair_that_was_interrupted_is_finished() -> None:
    """It was allowed since what was set aside was ahead; of what it has put back by now that is not so (world 97074721)."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.keeps[RUN]
        assert keep.pin is not None
        node.keeps[RUN] = replace(keep, pin=replace(keep.pin, kind="repair"), undoing=True)
    assert u.make_undo(fleet.survey(), RUN).stages


def test_an_undo_that_has_ended_on_a_host_was_agreed_to() -> None:
    fleet = recovered()
    assert not u.make_undo(fleet.survey(), RUN).agreed
    fleet.nodes[1].keeps[RUN] = replace(fleet.nodes[1].keeps[RUN], undone=True)
    assert u.make_undo(fleet.survey(), RUN).agreed


def test_a_run_that_only_started_members_has_nothing_to_put_back() -> None:
    """Nobody was voted in or out, and nothing is said of that."""
    fleet = FakeFleet.broken(3, wiped=1)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None and plan.remedy is Remedy.START
    finish(fleet, RecoverOptions())
    with pytest.raises(Refused, match="made no backups"):
        u.make_undo(fleet.survey(), RUN)
    own = fleet.nodes[0].container
    assert own is not None
    fleet.nodes[0].others.append(replace(own, id="x", name=f"etcd.fleetrecover-{NEXT}", state="exited"))
    with pytest.raises(Refused, match="made no backups"):  # another run has
        u.make_undo(fleet.survey(), RUN)


def test_who_is_not_to_run_is_stopped_though_nothing_of_it_was_moved() -> None:
    """n2 and n3 lack what n1 knows to be decided, and start by themselves: together they could begin without it."""
    fleet = UndoFleet(FakeFleet.broken(3).nodes)
    for node in fleet.nodes:
        assert node.container is not None
        node.container = replace(node.container, state="running")
    _, plan = planned(fleet, RecoverOptions(survivor="n1"))
    assert plan is not None
    fleet.do([step for step in plan.steps if isinstance(step, s.OpenRun)])
    steps = [step for part in u.make_undo(fleet.survey(), RUN).stages for step in part.steps]
    assert [step.node for step in steps if isinstance(step, s.Fence)] == ["n2", "n3"]


def test_what_another_run_has_made_stays() -> None:
    fleet = recovered()
    own = fleet.nodes[0].container
    assert own is not None
    for run in (RUN, NEXT):
        labels = {RUN_LABEL: run, ROLE_LABEL: Role.MEMBER.value}
        fleet.nodes[0].others.append(replace(own, id=run, name=f"of {run}", labels=labels, state="exited"))
    removed = [step for part in u.make_undo(fleet.survey(), RUN).stages for step in part.steps]
    assert [step.names for step in removed if isinstance(step, s.RemoveOurs)] == [(f"of {RUN}",)]


def restoring() -> UndoFleet:
    """As after a restore of revision 20, raised by 100, with 30 now: kept data, other data in place."""
    fleet = recovered()
    for node in fleet.nodes:
        keep = node.keeps[RUN]
        assert keep.pin is not None
        node.keeps[RUN] = replace(keep, pin=replace(keep.pin, kind="restore"), proof=None, original=True, no_data=False)
    return fleet


def test_the_undo_of_a_restore_stops_what_watches_before_data_goes_back() -> None:
    """Kubernetes' containers must not see revisions go back; they are started again in the end."""
    plan = u.make_undo(restoring().survey(), RUN, {})
    [stop] = [part for part in plan.stages if part.name == "stop"]
    for lane in stop.lanes:
        assert isinstance(lane[0], s.BeginUndo)
        assert isinstance(lane[1], s.StopNeighbours)
        assert "kube-apiserver" in lane[1].names
    assert any(isinstance(step, s.StartStopped) for part in plan.stages for step in part.steps)
    unbumped = u.make_undo(recovered(keep_revision=True).survey(), RUN)
    assert not any(isinstance(step, s.StopNeighbours) for part in unbumped.stages for step in part.steps)


def test_the_undo_of_a_restore_counts_from_the_snapshot() -> None:
    """Revision 30 now: of a snapshot of 20, ten were written since; none before anything is in place."""
    survey = restoring().survey()
    state = RestoreState({"revision": 12, "bump": 8}, frozenset({"original", "adopted"}))
    plan = u.make_undo(survey, RUN, {node.name: state for node in survey.nodes})
    assert plan.written_since == 10
    assert "since the restore" in plan.warnings[0]
    for note, since in (({"revision": 22, "bump": 8}, 0), ({"revision": 20}, 10), ({"bump": 20}, 10)):
        states = {node.name: replace(state, note=note) for node in survey.nodes}
        assert u.make_undo(survey, RUN, states).written_since == since
    unknown = {node.name: replace(state, note=None) for node in survey.nodes}
    assert u.make_undo(survey, RUN, unknown).written_since is None, "nobody knows with which revision it began"
    assert not any("will lose quorum" in text for text in plan.warnings)
    states = {node.name: replace(state, note={"revision": n, "bump": 8}) for n, node in enumerate(survey.nodes, 10)}
    ahead = survey.node("n2").status
    assert ahead is not None
    further = replace(
        survey, nodes=(survey.nodes[0], replace(survey.nodes[1], status=replace(ahead, revision=33)), survey.nodes[2])
    )
    assert u.make_undo(further, RUN, states).written_since == 33 - 20, (
        "the one that is furthest, since the last that came"
    )
    not_yet = replace(state, parts=frozenset({"original"}))
    assert u.make_undo(survey, RUN, {node.name: not_yet for node in survey.nodes}).written_since == 0


def test_what_a_restore_had_replaced_may_be_ahead_of_what_serves() -> None:
    """The original has revision 30; where nothing serves, it is ahead of nothing."""
    seen = restoring().survey()
    for revision, gains in ((20, 10), (30, 0), (None, 0)):
        said = [
            None if revision is None or n.status is None else replace(n.status, revision=revision) for n in seen.nodes
        ]
        nodes = tuple(replace(n, status=each) for n, each in zip(seen.nodes, said, strict=True))
        assert u.make_undo(replace(seen, nodes=nodes), RUN, {}).gains == gains


def test_clean_removes_the_runs_directories() -> None:
    """Only of a run that is closed."""
    fleet = recovered()
    plan = make_clean(fleet.survey(), RUN)
    for part in plan.stages:
        for step in part.steps:
            for effect in fleet.effects(step):
                effect()
    assert not any(node.keeps for node in fleet.nodes)
    assert all(node.serving for node in fleet.nodes)


def test_clean_removes_the_containers_that_this_run_has_set_aside() -> None:
    fleet = recovered()
    own = fleet.nodes[0].container
    assert own is not None
    for run in (RUN, NEXT):
        fleet.nodes[0].others.append(
            replace(own, id=run, name=f"etcd.fleetrecover-{run}", state="exited", restart_policy="no")
        )
    steps = [step for part in make_clean(fleet.survey(), RUN).stages for step in part.steps]
    assert [step.containers for step in steps if isinstance(step, s.RemoveKept)] == [
        ((RUN, f"etcd.fleetrecover-{RUN}"),)
    ]


def test_clean_refuses_an_open_run() -> None:
    """What it keeps is still needed."""
    fleet = recovered()
    for node in fleet.nodes:
        node.keeps[RUN] = replace(node.keeps[RUN], finished=False)
    with pytest.raises(Refused, match="neither finished nor undone") as refused:
        make_clean(fleet.survey(), RUN)
    assert refused.value.hint == "finish it with `fleetrecover recover`, or roll it back with `fleetrecover undo`"


def test_a_run_is_found_by_its_beginning() -> None:
    """And an unknown one is an input error that names those that are known."""
    survey = recovered().survey()
    assert find_run(survey, RUN[:6]) == RUN
    with pytest.raises(InputError):
        find_run(survey, "r1999")
