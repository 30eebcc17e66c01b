"""A systemd unit that starts etcd is held before any stop, stopped before data is moved, and released at the end."""

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.supervisors import (
    describe_why_unit_unblockable,
    instance_names_of,
    is_recreated_by_unit,
    units_starting_etcd,
)
from fleetrecover.diagnosis.advice import missing_instance_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.rules.supervisors import supervisor_findings
from fleetrecover.errors import Refused
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, NodeFacts, RunDir, Survey
from fleetrecover.planning.guards import blocking_finding
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import build_fingerprint_basis, describe_basis_changes
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo import planner as u
from fleetrecover.planning.undo.start_order import StartOrder
from fleetrecover.planning.units import TOUCHING, Units, find_unblocked_units
from fleetrecover.runtime import recreates_container
from fleetrecover.steps import StageName
from fleetrecover.steps.labels import headline_and_explanation, step_time_limit
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet, Unit
from tests.fakes.recovery import RUN, all_steps, assert_whole, finish, interrupted_everywhere, planned
from tests.fakes.undo import UndoFleet, put_back
from tests.planning.builders import (
    ATTACHING_UNIT,
    RECREATING_UNIT,
    UNHOLDABLE,
    UNIT_KINDS,
    degraded_fleet,
    with_supervisor,
    with_units,
)

QUADLET = Unit(vanishes=True)


def lost(unit: Unit = RECREATING_UNIT, nodes: int = 3, wiped: int = 2, *without: str) -> UndoFleet:
    fleet = UndoFleet(FakeFleet.broken(nodes, wiped).nodes)
    with_units(fleet, unit, *without)
    return fleet


def first_plan(fleet: FakeFleet) -> Plan:
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    return plan


# --- to the end, from wherever it was interrupted ---


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize("kind", UNIT_KINDS)
@pytest.mark.parametrize(
    ("nodes", "wiped", "version"),
    [
        (1, 0, "3.4.23"),
        (3, 2, "3.3.25"),
        (3, 2, "3.4.23"),
        (3, 1, "3.4.23"),
        pytest.param(5, 2, "3.4.23", marks=pytest.mark.slow),
    ],
)
def test_a_recovery_interrupted_anywhere_ends_with_the_units_as_they_were(
    kind: str, nodes: int, wiped: int, version: str
) -> None:
    """The fake fleet fails where data is touched beside a unit that runs, or that could start."""
    fleet = with_units(FakeFleet.broken(nodes, wiped, version=version), UNIT_KINDS[kind])
    assert interrupted_everywhere(fleet, RecoverOptions()) > 0
    assert [node.unit for node in fleet.nodes] == [
        replace(UNIT_KINDS[kind], was_active=UNIT_KINDS[kind].active)
    ] * nodes
    made = [node.made > 0 for node in fleet.nodes]
    assert made == [UNIT_KINDS[kind] is RECREATING_UNIT] * nodes, (
        "who makes its container anew has done so, and proven that it can"
    )


@pytest.mark.parametrize("version", ["3.3.25", "3.4.23"])
def test_an_auto_remove_container_is_returned_to_its_unit_wherever_the_run_is_interrupted(version: str) -> None:
    """A Quadlet's container exists only while it runs, and no temporary copy of it may remain."""
    fleet = with_units(FakeFleet.broken(3, 2, version=version), QUADLET)
    assert interrupted_everywhere(fleet, RecoverOptions()) > 0
    assert [(node.unit, [(c.name, c.is_removed_on_stop) for c in node.containers]) for node in fleet.nodes] == [
        (replace(QUADLET, was_active=True), [("etcd", True)])
    ] * 3


def test_a_missing_quadlet_container_gets_advice_to_start_its_unit() -> None:
    """A container created by hand would conflict with the unit."""
    seen = lost(QUADLET).survey()
    one = replace(seen.nodes[0], containers=())
    said = missing_instance_advice(replace(seen, nodes=(one, *seen.nodes[1:])), one)
    assert said == 'the unit etcd.service creates it: `ssh 10.0.0.1 "systemctl start etcd.service"`'


@pytest.mark.slow
@pytest.mark.parametrize("unit", [*UNIT_KINDS.values(), QUADLET])
@pytest.mark.parametrize(("nodes", "wiped"), [(3, 2), (4, 2)])
def test_undo_after_every_effect_restores_the_data_and_releases_the_units(unit: Unit, nodes: int, wiped: int) -> None:
    """The unit of a wiped or rolled-back member stays held, because it would bootstrap another cluster."""
    fleet = lost(unit, nodes, wiped)
    before = [(node.data, [c.name for c in node.containers]) for node in fleet.nodes]
    tried = 0
    for _ in range(9):
        _, plan = planned(fleet, RecoverOptions())
        if plan is None or plan.remedy is not Remedy.RESET:
            break
        for step in all_steps(plan):
            for effect in fleet.effects(step):
                effect()
                if not any(RUN in node.run_dirs for node in fleet.nodes):
                    continue
                stages = u.make_undo_plan(fleet.survey(), RUN).stages
                total = sum(1 for part in stages for one in part.steps for _ in fleet.copy().effects(one))
                for stop in range(total + 1):
                    again = fleet.copy()
                    for do in [do for part in stages for one in part.steps for do in again.effects(one)][:stop]:
                        do()
                    put_back(again)
                    tried += 1
                    for node, (data, names) in zip(again.nodes, before, strict=True):
                        assert node.data == data, (step.code, stop)
                        theirs = [c.name for c in node.containers if c.name_before_backup is None]
                        assert theirs in (names, []), (step.code, stop)
                        assert node.unit is not None
                        back = (theirs, node.unit.active, node.unit.held_by) == (names, unit.active, "")
                        assert back or (node.name != "n1" and not node.unit.active and node.unit.held_by == RUN)
    assert tried > 20


def test_the_undo_of_a_run_that_stopped_nothing_only_releases_the_units() -> None:
    fleet = lost(QUADLET, 3, 0)
    fleet.do([step for step in first_plan(fleet).steps if isinstance(step, s.HoldUnit | s.OpenRun)])
    steps = [step for part in u.make_undo_plan(fleet.survey(), RUN).stages for step in part.steps]
    assert [type(step) for step in steps] == [s.ReleaseUnit, s.StartStopped, s.MarkUndone] * 3


def test_only_hosts_with_a_unit_get_unit_steps() -> None:
    fleet = lost(RECREATING_UNIT, 3, 2, "n1", "n3")
    plan = first_plan(fleet)
    assert {step.node for step in plan.steps if isinstance(step, s.HoldUnit | s.StopUnit | s.ReleaseUnit)} == {"n2"}
    assert_whole(fleet, finish(fleet, RecoverOptions())[0], RecoverOptions())


def test_a_repair_holds_only_the_unit_of_the_replaced_member() -> None:
    fleet = with_units(FakeFleet.broken(3), RECREATING_UNIT)
    finish(fleet, RecoverOptions())
    third = fleet.node("n3")
    third.data, third.run_dirs = None, {}
    for node in fleet.nodes:
        node.run_dirs = {}
    made = [node.made for node in fleet.nodes]
    plan = first_plan(fleet)
    assert plan.remedy is Remedy.REPAIR
    assert {step.node for step in plan.steps if isinstance(step, s.HoldUnit | s.ReleaseUnit)} == {"n3"}
    assert_whole(fleet, finish(fleet, RecoverOptions())[0], RecoverOptions())
    assert [node.made for node in fleet.nodes] == [*made[:2], made[2] + 1]


# --- the order ---


def test_units_are_held_first_stopped_before_the_first_change_and_released_last() -> None:
    plan = first_plan(lost())
    assert (plan.stages[0].name, plan.stages[-1].name) == (StageName.HOLD, StageName.RELEASE)
    last = plan.find_stage(StageName.RELEASE)
    assert last is not None
    assert len(last.lanes) == 1, "one after another: each start may take a member away for a moment"
    assert last.essential == {"n1", "n2", "n3"}
    for part in plan.stages:
        for lane in part.lanes:
            kinds = [type(step) for step in lane]
            if any(kind in TOUCHING for kind in kinds) and part.name == "fence":
                first = next(n for n, kind in enumerate(kinds) if kind in TOUCHING)
                assert kinds[first - 1] is s.StopUnit
                assert kinds.index(s.OpenRun) < first - 1, (
                    "what the containers were is written down before they are renamed"
                )


def test_a_start_holds_every_unit_and_releases_none_before_the_repair() -> None:
    fleet = lost(RECREATING_UNIT, 5, 2)
    plan = first_plan(fleet)
    assert plan.remedy is Remedy.START
    hold = plan.find_stage(StageName.HOLD)
    assert hold is not None
    assert {step.node for step in hold.steps} == {node.name for node in fleet.nodes}, (
        "the others are repaired right after"
    )
    assert plan.find_stage(StageName.RELEASE) is None


def test_the_unit_of_a_host_that_is_left_out_stays_held() -> None:
    """It would start an etcd that is no member any more."""
    fleet = lost(RECREATING_UNIT, 3, 2)
    survey = fleet.survey()
    crowded = survey.nodes[2]
    assert crowded.data is not None
    full = replace(crowded, data=replace(crowded.data, inner=("member/wal is a mount point",)))
    survey = replace(survey, nodes=(*survey.nodes[:2], full))
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
    assert list(plan.left_out) == ["n3"]
    given = {step.node: step.waits for step in plan.steps if isinstance(step, s.ReleaseUnit)}
    assert given == {"n1": True, "n2": True}
    assert "n3" in {step.node for step in plan.steps if isinstance(step, s.HoldUnit)}


def test_a_unit_that_did_not_run_is_not_started() -> None:
    plan = first_plan(lost(UNIT_KINDS["makes it anew, and is stopped"]))
    given = [(step.starts, step.waits) for step in plan.steps if isinstance(step, s.ReleaseUnit)]
    assert given == [(False, False)] * 3
    assert not any(isinstance(step, s.StopUnit) for step in plan.steps)


# --- who cannot be held ---


@pytest.mark.parametrize("why", UNHOLDABLE)
def test_a_unit_that_cannot_be_held_refuses_the_plan_and_says_what_to_type(why: str) -> None:
    survey = lost().survey()
    for number in range(3):
        shut = with_supervisor(survey, number, **UNHOLDABLE[why])
        reason = describe_why_unit_unblockable(shut.nodes[number], shut.nodes[number].starters[0])
        assert reason
        [told] = [each for each in supervisor_findings(shut) if each.node == f"n{number + 1}"]
        assert told.severity == Severity.ERROR
        assert reason in told.message
        with pytest.raises(Refused, match=r"etcd\.service") as caught:
            make_plan(shut, diagnose(shut, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
        assert "systemctl disable --now etcd.service" in (caught.value.hint or "")


def test_a_unit_cannot_be_held_with_an_unsafe_path_or_if_it_recreates_a_forced_container() -> None:
    node = lost().survey().nodes[0]
    [unit] = node.starters
    assert describe_why_unit_unblockable(node, unit) == ""
    assert node.data is not None
    assert "my data" in describe_why_unit_unblockable(
        replace(node, data=replace(node.data, backup_root="/my data")), unit
    )
    assert describe_why_unit_unblockable(replace(node, data=replace(node.data, backup_root="/100%/etcd")), unit)
    forced = replace(node, containers=(replace(node.containers[0], forced=True),))
    assert "--force-new-cluster" in describe_why_unit_unblockable(forced, unit)
    assert describe_why_unit_unblockable(forced, lost(ATTACHING_UNIT).survey().nodes[0].starters[0]) == ""


def test_a_step_is_refused_unless_the_same_run_holds_the_hosts_unit() -> None:
    survey = lost().survey()
    node = survey.nodes[0]
    base = first_plan(lost()).steps[0]
    where = (base.node, base.paths, base.data)
    fence, hold = s.Fence(*where, ()), s.HoldUnit(*where, "etcd.service")
    told = blocking_finding(survey, [fence])
    assert told is not None
    assert (told.code, told.severity) == ("managed-by-unit", Severity.ERROR)
    assert blocking_finding(survey, [hold, fence]) is None
    assert blocking_finding(survey, [replace(hold, unit="other.service"), fence]) is not None
    assert blocking_finding(survey, [replace(hold, node="n2"), fence]) is not None
    for run, free in ((base.paths.run, frozenset[str]()), ("r-other", frozenset({"etcd.service"}))):
        held = with_supervisor(survey, 0, held_by=run)
        assert find_unblocked_units(held, held.nodes[0], [fence]) == free
    assert set(units_starting_etcd(survey, node)) == {"etcd.service"}


def test_a_cron_job_refuses_the_plan_even_beside_a_unit_that_can_be_held() -> None:
    from tests.diagnosis.builders import CRON_SUPERVISOR

    survey = lost().survey()
    nodes = (replace(survey.nodes[0], starters=(*survey.nodes[0].starters, CRON_SUPERVISOR)), *survey.nodes[1:])
    both = replace(survey, nodes=nodes)
    with pytest.raises(Refused, match=r"/etc/cron\.d/etcd"):
        make_plan(both, diagnose(both, RecoverOptions()), RecoverOptions(), run=RUN, started="t")


def test_a_unit_for_another_container_is_ignored() -> None:
    survey = with_supervisor(lost().survey(), 0, commands="/usr/bin/docker run --name=redis redis")
    assert units_starting_etcd(survey, survey.nodes[0]) == {}
    assert not recreates_container(survey.nodes[0].starters[0], "etcd")


def test_units_are_matched_by_the_original_or_default_container_names() -> None:
    """A fenced container counts by its old name, and a run's temporary container does not count."""
    [node] = (survey := surveys.survey(surveys.node(1, containers=()))).nodes
    assert instance_names_of(survey, node) == ("etcd",)
    aside = surveys.container(id="a", name="etcd9.fleetrecover-r1")
    beside = surveys.container(id="b", name="etcd8", state="exited")
    ours = surveys.container(id="q", name="etcd-quarantine-r1", labels={ROLE_LABEL: "quarantine", RUN_LABEL: "r1"})
    [node] = (survey := surveys.survey(surveys.node(1, containers=(aside, beside, ours)))).nodes
    assert set(instance_names_of(survey, node)) >= {"etcd8", "etcd9"}
    assert not any("quarantine" in name or "fleetrecover" in name for name in instance_names_of(survey, node))


def test_only_a_unit_that_runs_the_container_by_name_recreates_it() -> None:
    from tests.diagnosis.builders import CRON_SUPERVISOR

    survey = lost().survey()
    node = survey.nodes[0]
    [unit] = node.starters
    [own] = node.containers
    cron = replace(CRON_SUPERVISOR, commands=unit.commands)
    with_cron = replace(node, starters=(cron,))
    assert units_starting_etcd(replace(survey, nodes=(with_cron, *survey.nodes[1:])), with_cron) == {}
    aside = replace(own, name="etcd.fleetrecover-r1")
    for container, starter, made in (
        (own, unit, True),
        (aside, unit, True),
        (replace(own, name="redis"), unit, False),
        (own, cron, False),
        (own, replace(unit, commands="docker start -a etcd"), False),
    ):
        assert is_recreated_by_unit(replace(node, starters=(starter,)), container) is made


def test_a_hold_on_another_node_does_not_hold_this_nodes_unit() -> None:
    survey = lost().survey()
    [first, second] = [step for step in first_plan(lost()).steps if isinstance(step, s.HoldUnit)][:2]
    assert find_unblocked_units(survey, survey.nodes[0], [second]) == {"etcd.service"}
    assert find_unblocked_units(survey, survey.nodes[0], [first, second]) == frozenset()
    held = with_supervisor(survey, 0, held_by="r-there")
    there = replace(second, paths=replace(second.paths, run="r-there"))
    assert find_unblocked_units(held, held.nodes[0], [replace(first, unit="x"), there]) == {"etcd.service"}


def test_the_unit_of_an_unreachable_host_is_neither_held_nor_released() -> None:
    fleet = lost(RECREATING_UNIT, 4, 2)
    fleet.node("n4").accessible = False
    survey = fleet.survey()
    away = replace(survey.nodes[3], starters=survey.nodes[0].starters)
    survey = replace(survey, nodes=(*survey.nodes[:3], away))
    wish = RecoverOptions(dead=frozenset({"n4"}))
    plan = make_plan(survey, diagnose(survey, wish), wish, run=RUN, started="t")
    assert {step.node for step in plan.steps if isinstance(step, s.HoldUnit | s.ReleaseUnit)} == {"n1", "n2", "n3"}


def around(*steps: s.Step, spared: set[str]) -> list[str]:
    """The names of the stages around one of these steps, and whose units are held."""
    survey = lost().survey()
    units = Units(survey, RUN, lambda node: (steps[0].paths, steps[0].data))
    stages = units.add_unit_steps(
        [s.build_stage("x", "X", [steps])], spared=frozenset(spared), alone=frozenset(), release=True
    )
    first = next((part for part in stages if part is not None and part.name == StageName.HOLD), None)
    return sorted({step.node for step in first.steps}) if first else []


def test_a_unit_that_cannot_be_held_is_stopped_and_released_only_if_already_held() -> None:
    survey = lost().survey()
    base = first_plan(lost()).steps[0]
    for settings, given in ((True, ["etcd.service"]), (False, [])):
        one = with_supervisor(survey, 0, settings=settings)
        units = Units(one, RUN, lambda node: (base.paths, base.data))
        node = one.nodes[0]
        assert [step.unit for step in units.plan_block(node) if isinstance(step, s.HoldUnit)] == given
        back = units.plan_unblock(node, waits=True, held={"n1"})
        assert [step.unit for step in back if isinstance(step, s.ReleaseUnit)] == given
        assert [step.unit for step in units.plan_stop(node, ())] == given
    held = with_supervisor(survey, 0, settings=False, held_by="r0")
    units = Units(held, RUN, lambda node: (base.paths, base.data))
    assert units.plan_unblock(held.nodes[0], waits=True) != []
    assert list(units.plan_stop(held.nodes[0], ())) != []


def test_stopping_a_unit_targets_only_its_own_containers() -> None:
    fleet = lost()
    first = fleet.nodes[0]
    assert first.container is not None
    first.others = [replace(first.container, id="beside", name="etcd-events")]
    survey, base = fleet.survey(), first_plan(lost()).steps[0]
    units = Units(survey, RUN, lambda node: (base.paths, base.data))
    [step] = units.plan_stop(survey.nodes[0], units.fence_targets_on(survey.nodes[0]))
    assert [(target.id, target.keep_as) for target in step.targets] == [
        ("own1", base.paths.backup_container_name("etcd"))
    ]


def test_a_serving_members_unit_is_held_only_if_touched_and_none_if_nothing_is_touched() -> None:
    base = first_plan(lost()).steps[0]
    fence, note = s.Fence("n1", base.paths, base.data, ()), s.FinishRun("n1", base.paths, base.data)
    everybody = {"n1", "n2", "n3"}
    assert around(fence, spared=everybody) == ["n1"]
    assert around(fence, spared={"n1", "n2"}) == ["n1", "n3"]
    assert around(note, spared=set()) == []
    assert around(note, fence, spared=everybody) == ["n1"]


# --- findings and step descriptions ---


def test_a_unit_is_an_info_finding_and_a_leftover_hold_is_a_warning_with_commands() -> None:
    survey = lost().survey()
    for told in supervisor_findings(survey):
        assert (told.code, told.severity) == ("managed-by-unit", Severity.INFO)
        assert "then releases it" in told.advice
    left = with_supervisor(survey, 0, held_by="r-gone", was_active=True, active=False)
    [found] = [each for each in supervisor_findings(left) if each.code == "unit-held"]
    assert (found.node, found.severity) == ("n1", Severity.WARNING)
    assert "rm /etc/systemd/system/etcd.service.d/50-fleetrecover.conf" in found.advice
    assert "systemctl start etcd.service" in found.advice
    [other] = [
        each for each in supervisor_findings(with_supervisor(left, 0, was_active=False)) if each.code == "unit-held"
    ]
    assert "systemctl start" not in other.advice


def test_a_unit_held_by_the_open_run_is_not_reported() -> None:
    fleet = lost()
    for part in (plan := first_plan(fleet)).stages[:1]:
        fleet.do(part.steps)
    fleet.do(step for step in first_plan(fleet).steps if isinstance(step, s.OpenRun))
    assert plan.run == RUN
    assert not any(each.code == "unit-held" for each in supervisor_findings(fleet.survey()))


def test_a_container_recreated_by_its_unit_does_not_change_the_confirmed_plan() -> None:
    """A crash-looping unit creates a container with a new ID every few seconds."""
    survey = lost().survey()
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
    third = survey.nodes[2]
    anew = replace(third, containers=(replace(third.containers[0], id="anew"),))
    again = replace(survey, nodes=(*survey.nodes[:2], anew))
    fresh = make_plan(again, diagnose(again, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
    assert describe_basis_changes(build_fingerprint_basis(survey, plan), build_fingerprint_basis(again, fresh)) == ()
    plain, other = (replace_starters(each) for each in (survey, again))
    one, two = (
        make_plan(each, diagnose(each, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
        for each in (plain, other)
    )
    assert describe_basis_changes(build_fingerprint_basis(plain, one), build_fingerprint_basis(other, two)), (
        "without a unit, another id is another container"
    )
    free = with_supervisor(survey, 1, name="other.service")
    held = make_plan(free, diagnose(free, RecoverOptions()), RecoverOptions(), run=RUN, started="t")
    assert describe_basis_changes(build_fingerprint_basis(survey, plan), build_fingerprint_basis(free, held)), (
        "which units are held is agreed to"
    )


def replace_starters(survey: Survey) -> Survey:
    nodes: list[NodeFacts] = [replace(node, starters=()) for node in survey.nodes]
    return replace(survey, nodes=tuple(nodes))


@pytest.mark.parametrize("unit", [RECREATING_UNIT, ATTACHING_UNIT])
def test_unit_steps_describe_their_commands_and_a_release_has_a_timeout(unit: Unit) -> None:
    fleet = lost(unit)
    plan = first_plan(fleet)
    said = {step.code: headline_and_explanation(step, fleet.survey().fleet) for step in plan.steps}
    assert "block the unit" in said["HoldUnit"][0]
    assert "50-fleetrecover.conf" in " ".join(said["HoldUnit"][1].commands)
    assert "daemon-reload" in said["HoldUnit"][1].undo
    assert "systemctl stop etcd.service" in " ".join(said["StopUnit"][1].commands)
    assert ("recreates etcd" in said["ReleaseUnit"][0]) is unit.remakes
    waits = [step_time_limit(step, fleet.survey().fleet) for step in plan.steps if isinstance(step, s.ReleaseUnit)]
    assert all(limit is not None and limit > 200 for limit in waits)


def test_a_container_started_by_its_unit_does_not_count_as_started_by_the_run() -> None:
    for fleet, ours in ((lost(ATTACHING_UNIT), False), (UndoFleet(FakeFleet.broken(3, 2).nodes), True)):
        seen = fleet.survey()
        node, keep = seen.nodes[0], RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", None)
        [own] = node.containers
        assert u.is_started_since_run(seen, node, keep, replace(own, state="running")) is ours


def test_an_inactive_unit_is_not_released_if_its_etcd_is_held_back() -> None:
    keep = RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", None)
    for unit, released in ((ATTACHING_UNIT, True), (replace(ATTACHING_UNIT, active=False), False)):
        seen = lost(unit).survey()
        node = replace(seen.nodes[0], run_dirs=(keep,))
        found = u._unblock_units_stages(seen, RUN, [node], StartOrder(None, {node.name: "it is behind"}))
        assert bool(found) is released


def test_a_repair_stops_a_unit_once() -> None:
    """A later stop would find the run's own joiner under the name of the unit's container."""
    plan = first_plan(with_units(degraded_fleet(3, 1), RECREATING_UNIT))
    assert [step.node for step in plan.steps if isinstance(step, s.StopUnit)] == ["n3"]
