"""Which recovery belongs to an undo, and whether that undo may still begin one."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.runs import find_run_id_on_nodes, run_by_id
from fleetrecover.facts import RunDir, RunManifest, Supervisor, SupervisorKind
from fleetrecover.planning.undo import planner, revision
from fleetrecover.planning.undo.start_order import StartOrder
from fleetrecover.steps import PutContainerBack
from fleetrecover.util.run_names import LAST
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, status, survey

STOPPED = (container("exited"),)


def run_dir(run, kind="restore", undoes="", **marks):
    return RunDir(run, f"/k/{run}", RunManifest(run, "prod", "etcd1", "", kind, undoes=undoes), **marks)


def one_host(*run_dirs, **facts):
    return survey(node(1, log(1, [(2, 20)]), run_dirs=run_dirs, **facts))


@pytest.mark.parametrize(
    ("marks", "found"), [({}, True), ({"finished": True}, True), ({"undone": True}, False), ({"undoing": True}, False)]
)
def test_a_raise_belongs_to_its_undo_until_it_is_rolled_back(marks, found):
    seen = one_host(run_dir("r1"), run_dir("r2", "reset", "r1", **marks))
    assert (revision.find_raising_run(seen, "r1") is not None) == found
    assert revision.find_raising_run(seen, "r0") is None
    assert revision.list_raising_runs_to_undo(seen, "r1") == ([] if found else ["r2"])


def test_only_the_raises_of_later_runs_are_rolled_back_first():
    seen = one_host(run_dir("r2", "reset", "r1"), run_dir("r3"), run_dir("r4"), run_dir("r5", "reset", "r4"))
    assert revision.list_raising_runs_to_undo(seen, "r3") == ["r5"]


@pytest.mark.parametrize(
    ("run_dirs", "facts", "can"),
    [
        ([run_dir("r1")], {}, True),
        ([run_dir("r1"), run_dir("r3", "reset", "r2")], {}, True),
        ([run_dir("r1")], {"cli_version": None}, False),
        ([run_dir("r1", undone=True)], {}, False),
        ([run_dir("r1"), run_dir("r2", "reset", "r1", undone=True)], {}, False),
        ([run_dir("r1", undoing=True)], {}, False),
        ([run_dir("r1", undoing=True)], {"containers": STOPPED}, True),
        ([run_dir("r1", undoing=True, original=True)], {}, True),
    ],
)
def test_a_raise_needs_every_host_and_is_not_tried_twice_or_after_the_old_data_has_started(run_dirs, facts, can):
    other = node(2, log(2, [(2, 20)]), run_dirs=(run_dir("r1"),))
    assert revision.can_raise_revision(survey(one_host(*run_dirs, **facts).nodes[0], other), "r1") is can


@pytest.mark.parametrize(
    ("marks", "is_healthy", "has_failed"),
    [({"finished": True}, True, False), ({"finished": True}, False, True), ({"original": True}, False, False)],
)
def test_a_member_that_is_down_counts_as_failed_only_after_a_finished_run(marks, is_healthy, has_failed):
    nodes = [
        node(n, run_dirs=(run_dir("r1", **marks),), status=status(n, healthy=n == 1 or is_healthy)) for n in (1, 2)
    ]
    assert revision.has_member_failed_since(survey(*nodes), "r1") is has_failed


def member(number, state, kind):
    """Return a host that took part in the run and `ran`, had a `unit` or was `down`, or else is `back`, `off` or `empty`."""
    if state in ("back", "off", "empty"):
        wal = None if state == "empty" else log(number, [(2, 20)])
        return node(number, wal, containers=STOPPED if state == "off" else (container(),))
    ran = frozenset({container().id} if state == "ran" else ())
    unit = Supervisor(SupervisorKind.UNIT, "etcd.service", "docker start -a etcd", active=state == "unit")
    units = (unit, replace(unit, name="unused.service", active=False))
    return node(number, log(number, [(2, 20)]), run_dirs=(run_dir("r1", kind, ran=ran),), starters=units)


@pytest.mark.parametrize(
    ("kind", "states", "order", "was_available", "serves"),
    [
        ("restore", "ran ran down", {}, True, True),
        ("restore", "ran unit down", {}, None, True),
        ("restore", "ran ran ran", {}, False, False),
        ("restore", "ran down down", {}, True, False),
        ("restore", "ran down down", {"voters": 1}, True, True),
        ("restore", "ran ran down", {"not_these": {"etcd2": ""}}, True, False),
        ("reset", "ran ran ran", {}, None, False),
        ("reset", "ran back down", {}, None, True),
        ("reset", "ran off empty", {}, None, False),
        ("reset", "down back down", {}, None, False),
    ],
)
def test_the_old_data_serves_if_a_quorum_starts_that_had_one_or_has_returned(
    kind, states, order, was_available, serves
):
    seen = survey(*(member(number, state, kind) for number, state in enumerate(states.split(), 1)))
    to_undo = [each for each in seen.nodes if each.run_dirs]
    assert (
        revision.would_serve_after_undo(seen, "r1", to_undo, StartOrder(**order), was_available=was_available) is serves
    )


@pytest.mark.parametrize("is_over", [False, True])
def test_after_the_handover_an_undo_starts_only_the_members_that_the_raise_does_not_have(monkeypatch, is_over):
    monkeypatch.setattr(planner, "_why_instances_stay_stopped", lambda nodes, *_: {each.name: "" for each in nodes})
    marks = {"containers": True, "names": {STOPPED[0].id: "etcd"}, "ran": frozenset({STOPPED[0].id})}
    undoing, raising = run_dir("r1", undoing=True, **marks), run_dir("r2", "reset", "r1", finished=is_over)
    run_dirs = {1: (undoing, raising), 2: (undoing,)}
    seen = survey(*(node(n, log(n, [(2, 20)]), containers=STOPPED, run_dirs=kept) for n, kept in run_dirs.items()))
    by_host = {each.name: undoing for each in seen.nodes}
    plan = planner._plan_undo_after_handover(seen, "r1", by_host, seen.nodes, run_by_id(seen, "r2"))
    started = {step.node for stage in plan.stages for step in stage.steps if isinstance(step, PutContainerBack)}
    assert started == set(plan.held_back) == ({"etcd2"} if is_over else set())
    assert plan.agreed and plan.was_available and plan.raises_revision is not is_over
    assert {line.partition(":")[0] for line in planner.describe_undo_leftovers(seen, "r1")} == {"etcd2"}


def test_last_means_a_run_with_a_manifest_that_is_no_raise():
    seen = one_host(run_dir("r1"), run_dir("r2", "reset", "r1"), RunDir("r3", "/k/r3", None))
    assert find_run_id_on_nodes(seen, LAST) == "r1"
