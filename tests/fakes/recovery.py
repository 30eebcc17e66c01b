"""Plan and run a recovery on a fake fleet, interrupt it anywhere, and check the result."""

from collections.abc import Iterator

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished, resolve_open_undos
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.steps import StageName, Step
from tests.fakes.nodes import FakeFleet

RUN, NEXT = "r20260101T000000Z-abcd", "r20260102T000000Z-abcd"


def planned(fleet: FakeFleet, wish: RecoverOptions) -> tuple[Diagnosis, Plan | None]:
    """The verdict and the plan that a look at the fleet gives now; no plan where nothing is to be done."""
    survey = mark_stale_runs_finished(resolve_open_undos(fleet.survey(), wish.dead), wish)
    diagnosis = diagnose(survey, wish)
    assert diagnosis.remedy is not Remedy.BLOCKED, diagnosis.why
    if diagnosis.remedy is Remedy.NONE:
        return diagnosis, None
    over = {keep.run for node in survey.nodes for keep in node.run_dirs if keep.finished}
    number, run = next((number, run) for number, run in enumerate((RUN, NEXT), 1) if run not in over)
    return diagnosis, make_plan(survey, diagnosis, wish, run=run, started=f"2026-01-0{number}T00:00:00Z")


def all_steps(plan: Plan) -> Iterator[Step]:
    """The steps as `recover` does them: after the hold, and the fence, it looks again, so only that is done of such a plan."""
    for first in (plan.find_stage(StageName.HOLD), plan.find_stage("fence")):
        if first is not None:
            yield from first.steps
            return
    yield from plan.steps
    if plan.closing is not None and plan.remedy is not Remedy.START:
        yield from plan.closing.steps


def finish(fleet: FakeFleet, wish: RecoverOptions) -> tuple[Diagnosis, list[str]]:
    """Plan and do until nothing is left; returns the end and the survivors that were named on the way."""
    survivors: list[str] = []
    plan: Plan | None = None
    for _ in range(9):
        diagnosis, plan = planned(fleet, wish)
        if plan is None:
            return diagnosis, survivors
        survivors += [plan.survivor] if plan.survivor else []
        fleet.do(all_steps(plan))
    raise AssertionError(f"it does not come to an end: {[type(s).__name__ for s in plan.steps] if plan else '?'}")


Ended = tuple[FakeFleet, tuple[Diagnosis, list[str], FakeFleet]]
"""A state of a fleet, and what it comes to: the verdict, the survivors that are named on the way, the fleet at the end."""


def end_of(fleet: FakeFleet, wish: RecoverOptions, ended: list[Ended]) -> tuple[Diagnosis, list[str], FakeFleet]:
    """As `finish`. What a state comes to is a matter of that state alone: one that is in `ended` is not gone on from again."""
    survivors: list[str] = []
    passed: list[tuple[FakeFleet, int]] = []
    for _ in range(9):
        known = next((found for state, found in ended if vars(state) == vars(fleet)), None)
        if known is None:
            passed.append((fleet.copy(), len(survivors)))
            diagnosis, plan = planned(fleet, wish)
            if plan is not None:
                survivors += [plan.survivor] if plan.survivor else []
                fleet.do(all_steps(plan))
                continue
            known = diagnosis, [], fleet
        end, later, whole = known
        survivors += later
        ended += [(state, (end, survivors[at:], whole)) for state, at in passed]
        return end, survivors, whole
    raise AssertionError("it does not come to an end")


def assert_whole(fleet: FakeFleet, diagnosis: Diagnosis, wish: RecoverOptions) -> None:
    """Everybody who is not dead is a voter again, in its own container, and nothing is open."""
    wanted = {node.name for node in fleet.nodes if node.name not in wish.dead}
    assert diagnosis.verdict is Verdict.HEALTHY, diagnosis.why
    assert diagnosis.open_run is None
    assert {member.host for member in diagnosis.voters} == wanted
    for node in fleet.nodes:
        if node.name in wanted:
            assert [c.name for c in node.containers] == ["etcd"]
            # what a unit makes anew needs none
            assert node.containers[0].restart_policy == ("no" if node.containers[0].is_removed_on_stop else "always")
            assert not node.containers[0].forced


BY_SIZE = dict.fromkeys((4, 5, 6, 7), pytest.mark.slow)


CASES = [
    (nodes, wiped, dead, version)
    for nodes in range(1, 8)
    for wiped in range(nodes)
    for dead in range(nodes - wiped)
    for version in ("3.3.25", "3.4.23")
]


def interrupted_everywhere(fleet: FakeFleet, wish: RecoverOptions) -> int:
    """Do the plans to the end; after every effect, let another one that starts there come to the same end. How many did."""
    chosen: str | None = None
    interruptions = 0
    ended: list[Ended] = []
    for _ in range(6):
        _, plan = planned(fleet, wish)
        if plan is None:
            break
        chosen = chosen or plan.survivor
        for step in all_steps(plan):
            for effect in fleet.effects(step):
                effect()
                end, survivors, whole = end_of(fleet.copy(), wish, ended)
                interruptions += 1
                assert_whole(whole, end, wish)
                assert set(survivors) <= {chosen}
    end, _ = finish(fleet, wish)
    assert_whole(fleet, end, wish)
    return interruptions
