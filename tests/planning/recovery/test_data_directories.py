"""Plans for data directories that lack space, need a work directory or contain mount points."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.facts import Survey, WorkDir
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.space import SPACE_MARGIN
from fleetrecover.steps import CopyData, KeepElsewhere, ProbeReflink
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import RUN, all_steps, assert_whole, finish

WISH = RecoverOptions()
SIZE = 10**9
WORK = WorkDir("/spare", "/spare", free=10**10)


def survey_with(fleet: FakeFleet, node: str, **data: Any) -> Survey:
    """A survey in which a node's data directory is as told."""
    survey = fleet.survey()
    changed = [
        replace(n, data=replace(n.data, **data)) if n.name == node and n.data is not None else n for n in survey.nodes
    ]
    return replace(survey, nodes=tuple(changed))


def plan_of(survey: Survey, work: WorkDir | None = None) -> Plan:
    diagnosis = diagnose(survey, WISH)
    return make_plan(survey, diagnosis, WISH, run=RUN, started="2026-01-01T00:00:00Z", work=work)


def kinds(plan: Plan, node: str = "n1") -> list[str]:
    return [step.code for step in plan.steps if step.node == node]


def test_too_little_space_is_refused_with_a_hint_to_use_a_work_directory() -> None:
    with pytest.raises(Refused) as caught:
        plan_of(survey_with(FakeFleet.broken(3, wiped=2), "n1", size=SIZE, free=SIZE // 2))
    assert "needs 1,067 MB, only 500 MB are free" in caught.value.message
    assert "--work-dir DIR" in str(caught.value.hint)


@pytest.mark.parametrize(("filesystem", "works"), [("btrfs", True), ("xfs", True), ("ext2/ext3", False)])
def test_a_full_disk_is_copied_by_reflink_if_the_filesystem_supports_it(filesystem: str, works: bool) -> None:
    """Reflink support is probed before etcd is stopped, and only if space is short."""
    fleet = FakeFleet.broken(3, wiped=2)
    crowded = survey_with(fleet, "n1", size=SIZE, free=2 * SPACE_MARGIN, filesystem=filesystem)
    if not works:
        with pytest.raises(Refused):
            plan_of(crowded)
        return
    plan = plan_of(crowded)
    fence = plan.find_stage("fence")
    assert fence is not None
    [lane] = (lane for lane in fence.lanes if lane[0].node == "n1")
    assert type(lane[1]) is ProbeReflink
    assert [step.reflink for step in plan.steps if isinstance(step, CopyData)] == [True]
    assert "ProbeReflink" not in kinds(plan_of(survey_with(fleet, "n1", filesystem=filesystem)))
    for step in fence.steps:
        if type(step) is not ProbeReflink:
            for effect in fleet.effects(step):
                effect()
    again = survey_with(fleet, "n1", size=SIZE, free=2 * SPACE_MARGIN, filesystem=filesystem)
    assert plan_of(again).find_stage("fence") is None, "or it would look as if somebody had started an etcd"


def test_with_a_work_directory_nothing_is_copied_where_there_is_no_space() -> None:
    plan = plan_of(survey_with(FakeFleet.broken(3, wiped=2), "n1", size=SIZE, free=SPACE_MARGIN), WORK)
    assert not {"KeepData", "CopyData"} & set(kinds(plan))
    [step] = [step for step in plan.steps if isinstance(step, KeepElsewhere)]
    assert (step.work, step.need) == ("/spare", SIZE)


@pytest.mark.parametrize(
    ("work", "free", "why"),
    [
        (replace(WORK, free=SIZE), SPACE_MARGIN, "only 1,000 MB are free"),
        (replace(WORK, problem="everybody may write there"), SPACE_MARGIN, "everybody may write there"),
        (replace(WORK, real="/var/lib/etcd/x"), SPACE_MARGIN, "inside the data directory"),
        (WORK, SPACE_MARGIN - 1, "a full WAL segment"),
    ],
)
def test_an_unusable_work_directory_is_refused_with_the_reason(work: WorkDir, free: int, why: str) -> None:
    with pytest.raises(Refused, match=why):
        plan_of(survey_with(FakeFleet.broken(3, wiped=2), "n1", size=SIZE, free=free), work)


@pytest.mark.long
def test_an_interrupted_run_resumes_without_naming_the_work_directory_again() -> None:
    """The node records where the backup is stored."""
    fleet = FakeFleet.broken(3, wiped=2)
    seen = 0
    for _ in range(6):
        survey = fleet.survey()
        diagnosis = diagnose(survey, WISH)
        plan = make_plan(survey, diagnosis, WISH, run=RUN, started="2026-01-01T00:00:00Z", work=WORK)
        for step in all_steps(plan):
            seen += isinstance(step, KeepElsewhere)
            for effect in fleet.effects(step):
                effect()
                interrupted = fleet.copy()
                end, survivors = finish(interrupted, WISH)
                assert_whole(interrupted, end, WISH)
                assert set(survivors) <= {"n1"}
        if plan.closing is not None and not any(part.name == "fence" for part in plan.stages):
            break
    assert seen == 1


def test_a_mount_point_in_the_data_refuses_the_survivor_and_leaves_out_a_joiner() -> None:
    fleet = FakeFleet.broken(5, wiped=3)
    inner = ("member/wal is a mount point",)
    with pytest.raises(Refused, match="member/wal is a mount point"):
        plan_of(survey_with(fleet, "n1", inner=inner))
    plan = plan_of(survey_with(fleet, "n2", inner=inner))
    assert "member/wal is a mount point" in plan.left_out["n2"]
    assert "Fence" in kinds(plan, "n2")
    assert not {"KeepData", "Join"} & set(kinds(plan, "n2"))


def test_a_joiner_without_space_for_the_new_data_is_left_out() -> None:
    """The new data must fit beside the backup of the old data."""
    survey = survey_with(FakeFleet.broken(5, wiped=3), "n2", free=10**8)
    db = DbFacts(4096, 1, SIZE, 1, 1, 1, 0, 0, None, (), frozenset(), "3.4.0", "", (), False, ())
    plan = plan_of(replace(survey, nodes=tuple(replace(n, db=db) if n.name == "n1" else n for n in survey.nodes)))
    assert "the new data needs 1,134 MB, but only 100 MB are free" in plan.left_out["n2"]
