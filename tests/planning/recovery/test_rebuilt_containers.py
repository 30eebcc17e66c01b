"""Containers that carry --force-new-cluster, or that an earlier run left behind, when a member is started or joins."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role, RunDir, RunManifest
from fleetrecover.planning.recovery.planner import make_plan
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import finish
from tests.planning.builders import PATHS, degraded_fleet


def test_a_stopped_container_with_the_force_flag_is_fenced_before_it_is_rebuilt() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    three = fleet.node("n3")
    assert three.container is not None
    three.container = replace(three.container, forced=True, state="exited")
    seen = fleet.survey()
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r20260102T000000Z-beef", started="")
    assert plan is not None
    kinds = [type(step) for step in plan.steps if step.node == "n3"]
    assert kinds.index(s.Fence) < kinds.index(s.StartRebuilt)


@pytest.mark.parametrize("state", ["running", "exited"])
def test_a_container_rebuilt_without_the_force_flag_gets_its_restart_policy_back(state: str) -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    run = "r20260102T000000Z-beef"
    seen = fleet.survey()
    one = seen.node("n1")
    [own] = one.containers
    labels = {RUN_LABEL: run, ROLE_LABEL: Role.MEMBER.value}
    kept = replace(own, id="forced", name=f"etcd.fleetrecover-{run}", forced=True, state="exited", restart_policy="no")
    rebuilt = replace(own, id="rebuilt", labels=labels, state=state, restart_policy="no")
    keep = RunDir(
        run,
        PATHS.root,
        RunManifest(run, "fake", "", "", Remedy.REPAIR.value),
        containers=True,
        names={"forced": "etcd"},
    )
    one = replace(one, containers=(kept, rebuilt), run_dirs=(replace(keep, policies={"forced": "always"}),))
    if state == "exited":
        one = replace(one, status=None, members=None)
    seen = replace(seen, nodes=(one, *seen.nodes[1:]))
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run=run, started="")
    assert plan is not None
    given = [step for step in plan.steps if isinstance(step, s.RestorePolicy)]
    assert [(step.node, step.name, step.restart_policy) for step in given] == [("n1", "etcd", "always")]


def test_a_joining_container_on_unusable_data_is_removed_before_the_member_is_added() -> None:
    fleet = degraded_fleet(3, 1)
    seen = fleet.survey()
    run = "r20260102T000000Z-beef"
    three = seen.node("n3")
    labels = {RUN_LABEL: run, ROLE_LABEL: Role.JOINING.value}
    joiner = replace(three.containers[0], id="j", labels=labels, state="running")
    own = replace(three.containers[0], name=f"etcd.fleetrecover-{run}")
    stray = make_log(77, 3, 0)
    assert three.data is not None
    three = replace(three, containers=(own, joiner), log=stray, data=replace(three.data, has_member=True))
    seen = replace(seen, nodes=(*seen.nodes[:2], three))
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run=run, started="")
    assert plan is not None
    kinds = [type(step) for step in plan.steps if step.node == "n3"]
    assert kinds.index(s.RemoveLeftover) < kinds.index(s.BackUpData) < kinds.index(s.AddMember)


def test_a_member_with_a_leftover_joining_container_is_started_only_once() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    seen = fleet.survey()
    three = seen.node("n3")
    labels = {RUN_LABEL: "r20251231T000000Z-0ld1", ROLE_LABEL: Role.JOINING.value}
    joiner = replace(three.containers[0], id="j", labels=labels, state="exited")
    own = replace(three.containers[0], name="etcd.fleetrecover-r20251231T000000Z-0ld1", state="exited")
    three = replace(three, containers=(own, joiner), status=None, members=None)
    plan = make_plan(
        ill := replace(seen, nodes=(*seen.nodes[:2], three)),
        diagnose(ill, RecoverOptions()),
        RecoverOptions(),
        run="r2",
        started="",
    )
    assert plan is not None
    assert [type(step) for step in plan.steps if step.node == "n3"].count(s.StartOriginal) == 1
