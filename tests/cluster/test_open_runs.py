"""Which run is open, which run is stale, and the findings for both."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.quorum_lost import _survivor_choice_of_run
from fleetrecover.diagnosis.rules.runs import open_run_finding, stale_run_findings
from fleetrecover.facts import NodeFacts
from tests.cluster.builders import DEAD_SURVIVOR, LATE, reset_run_dir, reset_survivor, seeded_node
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import log
from tests.fakes.surveys import container, node, status, survey


def closed(*nodes: NodeFacts) -> list[list[bool]]:
    """Of each node's runs, whether nothing is to be done for them any more."""
    return [
        [each.stale for each in found.run_dirs]
        for found in mark_stale_runs_finished(survey(*nodes), RecoverOptions()).nodes
    ]


@pytest.mark.parametrize("serves", [True, False])
def test_a_run_that_was_undone_on_a_healthy_member_is_closed(serves: bool) -> None:
    """A host that was unreachable during the undo still shows the run as open."""
    there = node(1, run_dirs=(reset_run_dir("r1", undone=True),), status=status(1, healthy=serves))
    found = find_open_run(survey(there, node(2, run_dirs=(reset_run_dir("r1", original=True),))))
    assert (found is None) is serves


def test_the_survivor_is_read_from_the_host_where_the_run_moved_data() -> None:
    moved, other = reset_run_dir("r1", original=True), reset_run_dir("r1", survivor="etcd2", started=LATE)
    found = find_open_run(survey(node(1, run_dirs=(moved,)), node(2, run_dirs=(other,))))
    assert found is not None and (found.survivor, found.nodes, found.has_moved_data) == (
        "etcd1",
        ("etcd1", "etcd2"),
        True,
    )


def test_only_a_reset_that_has_moved_data_closes_earlier_repairs() -> None:
    repair = reset_run_dir("r1", "repair")
    assert closed(node(1, run_dirs=(reset_run_dir("r2"),)), node(2, run_dirs=(repair,))) == [[False], [False]]
    assert closed(
        node(1, run_dirs=(reset_run_dir("r2", original=True),)), node(2, run_dirs=(repair, reset_run_dir("r2")))
    ) == [
        [False],
        [True, False],
    ]


def test_a_repair_that_became_a_reset_does_not_close_itself() -> None:
    assert (
        closed(
            node(1, run_dirs=(reset_run_dir("r1", original=True),)), node(2, run_dirs=(reset_run_dir("r1", "repair"),))
        )
        == [[False]] * 2
    )


def test_a_reseed_with_a_dead_survivor_stays_open_if_a_seeded_member_is_healthy() -> None:
    first, heirs = reset_survivor(method="reseed"), (seeded_node(2), seeded_node(3))
    for serves in (True, False):
        second = replace(heirs[0], status=status(2, healthy=serves))
        seen = mark_stale_runs_finished(survey(first, second, heirs[1]), RecoverOptions(DEAD_SURVIVOR))
        assert {each.stale for found in seen.nodes for each in found.run_dirs} == {not serves}


@pytest.mark.parametrize(
    ("kind", "again"),
    [("reset", "`fleetrecover recover`"), ("restore", "the same `fleetrecover snapshot restore` again")],
)
def test_the_finding_for_an_open_run_names_the_command_that_finishes_it(kind: str, again: str) -> None:
    run = find_open_run(survey(node(1, run_dirs=(reset_run_dir("r1", kind),))), with_idle_restores=True)
    assert run is not None
    told = open_run_finding(run)
    assert told.message == "run r1 (survivor etcd1, started 2026-01-01 10:00:00 UTC) is unfinished"
    assert told.advice == f"{again} finishes it; `fleetrecover undo r1` rolls it back"
    assert open_run_finding(run, can_finish=False).advice == "`fleetrecover undo r1` rolls it back"


def test_a_run_is_reported_as_stale_only_if_it_is_stale_on_every_host() -> None:
    over = replace(reset_run_dir("r1"), stale=True)
    nodes = [node(1, run_dirs=(replace(over, manifest=None), reset_run_dir("r2"))), node(2, run_dirs=(over,))]
    [told] = stale_run_findings(survey(*nodes))
    assert (told.code, told.node) == ("outgrown-run", "etcd1")
    assert told.message.startswith("quorum is lost again: run r1 reset etcd1 and added voters")
    assert stale_run_findings(survey(*nodes, node(3, run_dirs=(reset_run_dir("r1"),)))) == []


def test_an_interrupted_restore_is_reported_as_such_and_not_as_two_clusters() -> None:
    """It leaves the old cluster id on some nodes and the new one on others."""
    down = (container("exited"),)
    first = node(1, log(1, [(2, 20)]), containers=down, run_dirs=(reset_run_dir("r1", "restore", original=True),))
    found = diagnose(survey(first, node(2, log(2, [(2, 20)], cluster=8), containers=down)), RecoverOptions())
    assert found.cause is not None and found.cause.code == "restore-open"


def test_a_survivor_missing_from_the_inventory_is_reported_as_possibly_renamed() -> None:
    down = (container("exited"),)
    for survivor, named, renamed in (("old", None, True), ("etcd1", "etcd2", False)):
        first = node(
            1, log(1, [(2, 20)]), containers=down, run_dirs=(reset_run_dir("r1", survivor=survivor, original=True),)
        )
        second = node(2, log(2, [(2, 20)]), containers=down)
        cause = diagnose(survey(first, second, node(3, containers=down)), RecoverOptions(survivor=named)).cause
        assert cause is not None and cause.code == "pinned-survivor"
        assert cause.advice.startswith("if one of these hosts was called") is renamed


def test_a_survivor_pinned_by_a_run_claims_no_wal_evidence() -> None:
    run = find_open_run(survey(node(1, run_dirs=(reset_run_dir("r1"),))))
    assert run is not None
    choice = _survivor_choice_of_run(run)
    assert (choice.survivor, choice.logs_needed, choice.logs_read, choice.voters) == ("etcd1", 0, 0, 0)


def test_an_undo_that_has_begun_opens_a_finished_run_again() -> None:
    seen = survey(
        node(1, run_dirs=(reset_run_dir("r1", undoing=True),)), node(2, run_dirs=(reset_run_dir("r1", finished=True),))
    )
    found = find_open_run(seen)
    assert found is not None and (found.run, found.nodes) == ("r1", ("etcd1",))


@pytest.mark.parametrize(("dead", "over"), [({"etcd2"}, False), ({"etcd2", "etcd3"}, True)])
def test_a_reset_that_lost_quorum_again_is_closed_once_all_missing_voters_are_declared_dead(
    dead: set[str], over: bool
) -> None:
    seen = mark_stale_runs_finished(
        survey(reset_survivor(), unreachable_node(2), unreachable_node(3)), RecoverOptions(frozenset(dead))
    )
    assert (find_open_run(seen) is None) is over
