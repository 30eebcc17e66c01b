"""The planner is asked again after every effect of every plan: it always goes on, to the same end, with the same survivor."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir, RunManifest
from fleetrecover.steps import AddMember, Adopt, CloseEarlier, Join, KeepData, Promote, Quarantine, Step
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
    """Interrupted anywhere, asked again, it finishes; once data was moved the survivor is the same."""
    fleet = FakeFleet.broken(nodes, wiped, dead, version)
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    assert interrupted_everywhere(fleet, wish) > 0


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "version"),
    [pytest.param(*case, marks=BY_SIZE.get(case[0], ())) for case in CASES if case[0] in (1, 3, 4)],
)
def test_with_a_wal_directory_of_its_own(nodes: int, wiped: int, dead: int, version: str) -> None:
    """The same where data and log are moved one after the other: no etcd is ever started on one of them alone."""
    fleet = FakeFleet.broken(nodes, wiped, dead, version, wal=True)
    wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
    assert interrupted_everywhere(fleet, wish) > 0


def test_a_healthy_fleet_needs_nothing() -> None:
    """No plan at all."""
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert (diagnosis.verdict, plan) == (Verdict.HEALTHY, None)


def test_a_run_that_is_open_beside_a_cluster_that_serves_is_told() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    finish(fleet, RecoverOptions())
    for node in fleet.nodes:
        node.keeps[RUN] = replace(node.keeps[RUN], finished=False)
    found = diagnose(fleet.survey(), RecoverOptions())
    assert (found.remedy, [each.code for each in found.findings]) == (Remedy.FINISH, ["run-open"])


def test_the_best_log_survives() -> None:
    """Two of five are left: the longer log is chosen."""
    fleet = FakeFleet.broken(5, wiped=3)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert (plan.remedy, plan.survivor, plan.joins) == (Remedy.RESET, "n1", ("n2", "n3", "n4", "n5"))


def test_enough_members_with_their_data_are_started() -> None:
    """Three of five have everything: no reset, and the other two are replaced afterwards."""
    fleet = FakeFleet.broken(5, wiped=2)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.remedy is Remedy.START
    assert not any(type(step).__name__ == "CopyData" for step in plan.steps)
    assert plan.notes == ("once there is quorum, n4, n5 are re-checked and repaired one member at a time",)


def test_whoever_runs_without_its_data_has_no_vote_when_the_others_are_started() -> None:
    """Emptied members that are started again and again vote for the first that comes, and it may have less (world 97017101)."""
    fleet = FakeFleet.broken(5, wiped=2)
    emptied = fleet.nodes[4]
    assert emptied.container is not None
    emptied.container = replace(emptied.container, state="restarting")
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.remedy is Remedy.START
    first, second = plan.stages[:2]
    assert [(type(step).__name__, step.node) for step in first.steps] == [("OpenRun", "n5"), ("Fence", "n5")]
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
def test_a_voter_that_was_added_and_never_comes_back(version: str, after: type[Step]) -> None:
    """The cluster that the run has made has lost its quorum in turn: it is recovered as it is now, by a run of its own."""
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
    assert all(keep.finished for node in fleet.nodes if node.accessible for keep in node.keeps.values())


def test_a_voter_that_was_added_and_has_not_started_is_brought_in_first() -> None:
    """Before 3.4: the survivor has no quorum until that one is there, so nobody waits for it alone, nor adds another."""
    fleet = one_more_voter("3.3.25", AddMember)
    joiner = fleet.nodes[1]
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    kinds = [(type(step).__name__, step.node) for step in plan.steps]
    assert ("StartOriginal", "n1") not in kinds
    assert [step.node for step in plan.steps if isinstance(step, AddMember | Join)] == ["n2", "n3", "n3"]
    assert fleet.nodes[0].data is not None
    both = fleet.nodes[0].data.configuration
    joiner.data = replace(make_log(102, 3, 5), configuration=both, configuration_at_end=both)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert not [step for step in plan.steps if isinstance(step, KeepData) and step.node == "n2"]
    joiner.accessible = False
    found = diagnose(close_stale(fleet.survey(), RecoverOptions()), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert "n2, added as a voter after" in found.why
    assert any(finding.code == "unaccounted" and "--dead n2" in finding.advice for finding in found.findings)


def test_a_run_that_was_killed_between_two_nodes_last_marks_is_finished_on_all() -> None:
    """What it made on the other node is that node's own: else it could not be fenced, nor survive, the next time."""
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.nodes[1]
    assert node.container is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.JOINING.value}
    node.container = replace(node.container, labels=labels)
    for each, finished in zip(fleet.nodes, (True, False), strict=True):
        each.keeps[RUN] = RunDir(
            RUN, f"/d/{RUN}", RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset"), finished=finished
        )
    seen = fleet.survey()
    assert seen.node("n2").original("etcd") is None
    closed = close_stale(seen, RecoverOptions()).node("n2")
    assert closed.original("etcd") == closed.containers[0]
    assert [keep.stale for keep in closed.keeps] == [True]
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert [step.node for step in plan.steps if isinstance(step, CloseEarlier)] == ["n2"]


def test_what_a_repair_has_rebuilt_is_the_nodes_own_for_the_reset_that_came_after_it() -> None:
    """The node was away when the second run began: what the first has made there is fenced, and stands in no one's way."""
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.nodes[1]
    assert node.container is not None
    labels = {RUN_LABEL: RUN, ROLE_LABEL: Role.MEMBER.value}
    node.container = replace(node.container, labels=labels)
    node.keeps[RUN] = RunDir(
        RUN, f"/d/{RUN}", RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", "repair"), containers=True
    )
    pin = RunManifest(NEXT, "fake", "n1", "2026-01-02T00:00:00Z", "reset")
    fleet.nodes[0].keeps[NEXT] = RunDir(NEXT, f"/d/{NEXT}", pin, containers=True, original=True)
    seen = close_stale(fleet.survey(), RecoverOptions()).node("n2")
    assert seen.original("etcd") == seen.containers[0]
    assert [keep.stale for keep in seen.keeps] == [True]
    # one that has begun since, or resets too, is not over
    for later in (replace(pin, run=f"{NEXT}-since", kind="repair"), replace(pin, run=RUN)):
        node.keeps[RUN] = replace(node.keeps[RUN], run=later.run, pin=later)
        assert not close_stale(fleet.survey(), RecoverOptions()).node("n2").keeps[0].stale


def test_a_reset_that_is_proven_is_not_done_once_more() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    for _ in range(3):
        _, plan = planned(fleet, RecoverOptions())
        assert plan is not None
        steps = list(all_steps(plan))
        done = next((at + 1 for at, step in enumerate(steps) if isinstance(step, Quarantine)), len(steps))
        fleet.do(steps[:done])
        if done < len(steps):
            break
    _, rest = planned(fleet, RecoverOptions())
    assert rest is not None and isinstance(steps[done - 1], Quarantine)
    left = [type(step) for step in rest.steps]
    assert Adopt in left and Quarantine not in left
