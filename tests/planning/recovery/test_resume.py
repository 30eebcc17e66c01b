"""A recovery that is replanned after any effect reaches the same result with the same survivor."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir, RunManifest
from fleetrecover.steps import AddMember, BackUpData, CloseEarlier, InstallCopy, Join, Promote, ResetInIsolation, Step
from tests.fakes.nodes import FakeFleet, make_log, voters_only
from tests.fakes.recovery import (
    BY_SIZE,
    CASES,
    NEXT,
    RUN,
    all_steps,
    finish,
    interrupted_everywhere,
    planned,
)


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "version"),
    [pytest.param(*case, marks=BY_SIZE.get(case[0], ())) for case in CASES],
)
def test_replanning_after_every_effect_comes_to_the_same_end(nodes: int, wiped: int, dead: int, version: str) -> None:
    """The survivor does not change once data has been moved."""
    fleet = FakeFleet.broken(nodes, wiped, dead, version)
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    assert interrupted_everywhere(fleet, wish) > 0


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "version"),
    [pytest.param(*case, marks=BY_SIZE.get(case[0], ())) for case in CASES if case[0] in (1, 3, 4)],
)
def test_replanning_with_a_separate_wal_directory_comes_to_the_same_end(
    nodes: int, wiped: int, dead: int, version: str
) -> None:
    """Data and WAL are moved one after the other, and etcd never starts with only one of them."""
    fleet = FakeFleet.broken(nodes, wiped, dead, version, wal=True)
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    assert interrupted_everywhere(fleet, wish) > 0


def test_a_healthy_cluster_gets_no_plan() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert (diagnosis.verdict, plan) == (Verdict.HEALTHY, None)


def test_an_open_run_on_a_healthy_cluster_is_reported_and_only_needs_finishing() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    for node in fleet.nodes:
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], finished=False)
    found = diagnose(fleet.survey(), RecoverOptions())
    assert (found.remedy, [each.code for each in found.findings]) == (Remedy.FINISH, ["run-open"])


def test_the_longer_of_two_remaining_wals_is_the_survivor() -> None:
    fleet = FakeFleet.broken(5, wiped=3)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert (plan.remedy, plan.survivor, plan.joins) == (Remedy.RESET, "n1", ("n2", "n3", "n4", "n5"))


def test_a_quorum_with_its_data_is_started_without_a_reset() -> None:
    """The two wiped members are replaced afterwards."""
    fleet = FakeFleet.broken(5, wiped=2)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.remedy is Remedy.START
    assert not any(step.code == "CopyData" for step in plan.steps)
    assert plan.later_repair.title == (
        "Once there is a quorum, replace member n4 (its data is gone); replace member n5 (its data is gone)"
    )


def test_a_wiped_member_that_runs_is_fenced_before_the_others_are_started() -> None:
    """A wiped member votes for the first candidate, which may lack committed entries."""
    fleet = FakeFleet.broken(5, wiped=2)
    emptied = fleet.nodes[4]
    assert emptied.container is not None
    emptied.container = replace(emptied.container, state="restarting")
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.remedy is Remedy.START
    first, second = plan.stages[:2]
    assert [(step.code, step.node) for step in first.steps] == [("OpenRun", "n5"), ("Fence", "n5")]
    assert first.essential == {"n5"}
    assert second.name == "start"


def one_more_voter(version: str, after: type[Step]) -> FakeFleet:
    """Three, of which one survives; after that step the second host is a voter, and then the power fails everywhere."""
    fleet = FakeFleet.broken(3, wiped=2, version=version)
    step: Step | None = None
    while not isinstance(step, after):
        _, plan = planned(fleet, RecoverOptions())
        assert plan is not None
        for step in all_steps(plan):
            fleet.do([step])
            if isinstance(step, after):
                break
    chief = fleet.nodes[0]
    assert chief.data is not None
    both = voters_only(chief.data, 1, 102)  # as etcd's log has it now; 102 has the address of the second host
    chief.data = replace(chief.data, configuration=both, configuration_at_end=both)
    fleet.live = []
    return fleet


@pytest.mark.parametrize(("version", "after"), [("3.3.25", AddMember), ("3.4.23", Promote)])
def test_losing_a_newly_added_voter_starts_a_new_run_from_the_current_data(version: str, after: type[Step]) -> None:
    fleet = one_more_voter(version, after)
    fleet.nodes[1].accessible = False
    wish = RecoverOptions(dead=frozenset({"n2"}))
    diagnosis, plan = planned(fleet, wish)
    assert plan is not None
    assert (plan.run, plan.survivor, plan.joins) == (NEXT, "n1", ("n3",))
    assert "outgrown-run" in [finding.code for finding in diagnosis.findings]
    assert interrupted_everywhere(fleet, wish) > 10
    chief = fleet.nodes[0]
    assert [log.configuration.voters for log in [chief.kept] if log] == [{1, 102}], (
        "what was written since is kept, too"
    )
    assert len(chief.earlier) == 1
    assert all(keep.finished for node in fleet.nodes if node.accessible for keep in node.run_dirs.values())


def test_an_added_voter_that_has_not_started_joins_first() -> None:
    """Before 3.4 the survivor has no quorum until that voter starts, so no other member can be added."""
    fleet = one_more_voter("3.3.25", AddMember)
    joiner = fleet.nodes[1]
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    kinds = [(step.code, step.node) for step in plan.steps]
    assert ("StartOriginal", "n1") not in kinds
    assert [step.node for step in plan.steps if isinstance(step, AddMember | Join)] == ["n2", "n3", "n3"]
    assert fleet.nodes[0].data is not None
    both = fleet.nodes[0].data.configuration
    joiner.data = replace(make_log(102, 3, 5), configuration=both, configuration_at_end=both)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert not [step for step in plan.steps if isinstance(step, BackUpData) and step.node == "n2"]
    joiner.accessible = False
    found = diagnose(mark_stale_runs_finished(fleet.survey(), RecoverOptions()), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert "n2, added as a voter after" in found.why
    assert any(finding.code == "unaccounted" and "--dead n2" in finding.advice for finding in found.findings)


def test_a_run_marked_finished_on_one_node_is_closed_on_all() -> None:
    """Its containers then count as the nodes' own, so a later run can fence them."""
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.nodes[1]
    assert node.container is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    node.container = replace(node.container, labels=labels)
    for each, finished in zip(fleet.nodes, (True, False), strict=True):
        each.run_dirs[RUN] = RunDir(
            RUN, f"/d/{RUN}", RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset"), finished=finished
        )
    seen = fleet.survey()
    assert seen.node("n2").original_container("etcd") is None
    closed = mark_stale_runs_finished(seen, RecoverOptions()).node("n2")
    assert closed.original_container("etcd") == closed.containers[0]
    assert [keep.stale for keep in closed.run_dirs] == [True]
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert [step.node for step in plan.steps if isinstance(step, CloseEarlier)] == ["n2"]


def test_a_container_rebuilt_by_a_repair_is_the_original_for_a_later_reset() -> None:
    """The repair is stale even on a node that was unreachable when the reset began."""
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.nodes[1]
    assert node.container is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.MEMBER.value}
    node.container = replace(node.container, labels=labels)
    node.run_dirs[RUN] = RunDir(
        RUN, f"/d/{RUN}", RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", "repair"), containers=True
    )
    manifest = RunManifest(NEXT, "fake", "n1", "2026-01-02T00:00:00Z", "reset")
    fleet.nodes[0].run_dirs[NEXT] = RunDir(NEXT, f"/d/{NEXT}", manifest, containers=True, original=True)
    seen = mark_stale_runs_finished(fleet.survey(), RecoverOptions()).node("n2")
    assert seen.original_container("etcd") == seen.containers[0]
    assert [keep.stale for keep in seen.run_dirs] == [True]
    # one that has begun since, or resets too, is not over
    for later in (replace(manifest, run=f"{NEXT}-since", kind="repair"), replace(manifest, run=RUN)):
        node.run_dirs[RUN] = replace(node.run_dirs[RUN], run=later.run, manifest=later)
        assert not mark_stale_runs_finished(fleet.survey(), RecoverOptions()).node("n2").run_dirs[0].stale


def test_a_verified_reset_is_not_repeated_on_resume() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    for _ in range(3):
        _, plan = planned(fleet, RecoverOptions())
        assert plan is not None
        steps = list(all_steps(plan))
        done = next((at + 1 for at, step in enumerate(steps) if isinstance(step, ResetInIsolation)), len(steps))
        fleet.do(steps[:done])
        if done < len(steps):
            break
    _, rest = planned(fleet, RecoverOptions())
    assert rest is not None and isinstance(steps[done - 1], ResetInIsolation)
    left = [type(step) for step in rest.steps]
    assert InstallCopy in left and ResetInIsolation not in left
