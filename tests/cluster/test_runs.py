"""One `Run` combines the run directories of all nodes, even if they disagree."""

import pytest

from fleetrecover.cluster.runs import RunState, later_runs_not_undone, list_runs, run_by_id
from tests.cluster.builders import reset_run_dir
from tests.fakes.surveys import node, survey


@pytest.mark.parametrize(
    ("first", "second", "state"),
    [
        ({}, {}, RunState.OPEN),
        ({}, {"original": True}, RunState.PINNED),
        ({"finished": True}, {"original": True}, RunState.FINISHED),
        ({"finished": True}, {"undoing": True}, RunState.UNDOING),
        ({"undone": True}, {"original": True}, RunState.PINNED),
        ({"undone": True}, {"undone": True}, RunState.UNDONE),
    ],
)
def test_a_runs_state_combines_the_markers_of_all_nodes(first, second, state):
    seen = survey(node(1, run_dirs=(reset_run_dir("r1", **first),)), node(2, run_dirs=(reset_run_dir("r1", **second),)))
    assert run_by_id(seen, "r1").state is state


def test_the_survivor_is_the_one_recorded_where_data_was_moved():
    moved, later = (
        reset_run_dir("r1", survivor="etcd1", original=True),
        reset_run_dir("r1", survivor="etcd2", started="2999"),
    )
    run = run_by_id(survey(node(1, run_dirs=(moved,)), node(2, run_dirs=(later,)), node(3)), "r1")
    assert (run.kind, run.method, run.survivor) == ("reset", "reset", "etcd1")
    assert (run.run_dir_on_host("etcd2"), run.run_dir_on_host("etcd3")) == (later, None)


def test_runs_are_built_once_and_listed_oldest_first():
    seen = survey(
        node(1, run_dirs=(reset_run_dir("r2"), reset_run_dir("r3", undone=True))),
        node(2, run_dirs=(reset_run_dir("r1"),)),
    )
    assert [run.id for run in list_runs(seen)] == ["r1", "r2", "r3"]
    assert list_runs(seen) is list_runs(seen)
    assert (later_runs_not_undone(seen, "r1", ["etcd1"]), later_runs_not_undone(seen, "r1", ["etcd2"])) == (("r2",), ())
    assert run_by_id(seen, "r9").state is RunState.UNKNOWN
