"""A run that stops counts the members that take writes, and gives advice that gets further."""

import re
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import CommandFailed, FleetRecoverError, OutcomeUnknown, Unreachable
from fleetrecover.flows import session
from fleetrecover.flows.recovery import flow as recover_flow
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.flows.restore import flow as restore
from fleetrecover.flows.undo.cleanup import delete_run_backups
from fleetrecover.flows.undo.flow import undo_run
from fleetrecover.shell.units import MADE_ANEW
from fleetrecover.steps.labels import list_step_classes
from tests.flows.builders import PANIC, env, fail_once, with_stopped_member
from tests.planning.builders import plan_restore, with_node
from tests.worlds.builders import off, product, say, serving, stopped, wiped  # noqa: F401 - product is a fixture
from tests.worlds.step_effects import Hands
from tests.worlds.world import World

HINT = "replace the fuse, then run the same command again"


def reinstalled(world, *hosts):
    wiped(world, *hosts)
    for host in hosts:
        world.host(host).containers = []


def recovery(lose, *hosts, dead=(), size=3, **options):
    world = serving(size, 5)
    lose(world, *hosts)
    return world, lambda world: recover(env(world), RecoverOptions(frozenset(dead), **options))


def after_recovery(command):
    world = serving(3, 5)
    reinstalled(world, "n2", "n3")
    run = say(world, "recover").report.run
    return world, lambda world: command(env(world), run)


@cache
def commands():
    """Return, by kind of step, a world and a command that runs such a step in it."""
    found, do = {}, Hands.call_step_handler
    for world, command in (
        recovery(stopped, size=1),
        recovery(wiped, "n3"),
        recovery(wiped, "n2", "n3", method="reset"),
        recovery(wiped, "n2", "n3", method="reseed"),
        recovery(reinstalled, "n2", "n3", method="reseed"),
        recovery(reinstalled, "n2", "n3", method="reset"),
        recovery(off, "n2", "n3", dead=("n2", "n3")),
        after_recovery(undo_run),
        after_recovery(delete_run_backups),
    ):

        def record(hands, step, case=(world, command)):
            found.setdefault(type(step), case)
            return do(hands, step)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Hands, "call_step_handler", record)
            command(world.copy())
    return found


def blown(step, hint=HINT, exit_code=1):
    return CommandFailed(step.node, "the fuse has blown", exit_code=exit_code, hint=hint)


def in_a_restore(monkeypatch, kind):
    """A world has no snapshots, units or k3s. Such a step is put first in a restore, where it fails before it acts."""
    world = serving(3, 5)
    wiped(world, "n2", "n3")
    plan = plan_restore(world.survey())
    step = object.__new__(kind)
    vars(step).update(node="n1", paths=plan.steps[0].paths)
    plan = replace(plan, stages=(s.build_stage("first", "First", [[step]], ["n1"]), *plan.stages))
    planner = SimpleNamespace(survey_and_plan=lambda *_: (world.survey(), plan), file=None, diagnosis=None)
    monkeypatch.setattr(restore, "RestorePlanner", lambda *_: planner)
    monkeypatch.setattr(restore, "stages_document", lambda *_: {})
    return world, lambda world: restore.restore_snapshot(SimpleNamespace(**vars(env(world)), progress=None), None)


def ending_of(world, command):
    """Return the error of a run that stops at its first failure, as that of a saved plan does."""
    with pytest.MonkeyPatch.context() as patch, pytest.raises(FleetRecoverError) as caught:
        patch.setattr(recover_flow, "RecoveryRun", lambda *args, exact: RecoveryRun(*args, exact=True))
        command(world)
    return caught.value


@pytest.mark.parametrize("hint", [HINT, None], ids=["with advice", "without"])
@pytest.mark.parametrize("kind", list(dict.fromkeys(list_step_classes())), ids=lambda kind: kind.__name__)
def test_a_step_that_fails_ends_with_the_writable_members_and_a_step_to_take_first(kind, hint, monkeypatch):
    world, command = commands().get(kind) or in_a_restore(monkeypatch, kind)
    world = world.copy()
    fail_once(monkeypatch, kind, lambda step: blown(step, hint))
    error = ending_of(world, command)

    writable = len(world.survey().healthy_nodes)
    counted = re.search(r"is available: (\d) member", error.message)
    assert error.code == 21
    assert "the fuse has blown" in error.message
    assert (int(counted[1]) if counted else 0) == writable
    assert ("No member" in error.message) == (writable == 0)
    assert error.hint.startswith(hint or "look for the cause on n")
    assert "--dead" not in error.hint
    if offered := re.search(r"fleetrecover undo (\S+)`", error.hint):
        run = offered[1]
        # A dead host keeps an undo open, after it has rolled the others back.
        assert re.match(rf"undone|run {run} is undone on n1;", say(world.copy(), "undo", run=run).message)
    if kind in commands():
        assert command(world).outcome in ("recovered", "undone", "cleaned")


def surveys_show(monkeypatch, host, **facts):
    survey = World.survey
    monkeypatch.setattr(World, "survey", lambda world, logs=True: with_node(survey(world, logs), host, **facts))


def test_under_an_alarm_the_cluster_is_not_called_available(monkeypatch):
    surveys_show(monkeypatch, "n1", alarms=("NOSPACE on 1",))
    fail_once(monkeypatch, s.FreeSpace, blown)
    error = ending_of(serving(1, 5), lambda world: recover(env(world), RecoverOptions()))
    assert error.message.endswith("No member takes writes, because of the alarm NOSPACE.")
    assert not re.search("available|leader|voter", error.message)
    assert error.hint == HINT


@pytest.mark.parametrize("back", [True, False])
def test_after_a_lost_connection_the_same_command_alone_is_advised_only_if_the_host_is_back(back, monkeypatch):
    world, command = recovery(wiped, "n2", "n3")

    def drop(step):
        off(world, *([] if back else [step.node]))
        return Unreachable(step.node, "no route to host", hint="check the cable")

    fail_once(monkeypatch, s.Fence, drop)
    hint = ending_of(world, command).hint
    assert ("responds again: run the same command again" in hint) is back
    assert ("the run is blocked" in hint) is not back
    assert say(world, "recover").code == (0 if back else 12)


def test_a_last_survey_that_fails_leaves_the_error_as_it_was(monkeypatch):
    world, command = after_recovery(delete_run_backups)
    fail_once(monkeypatch, s.RemoveRun, blown)

    def fails(*_, **__):
        raise Unreachable("n1", "no route to host")

    with monkeypatch.context() as patch:
        patch.setattr(session, "take_survey", fails)
        error = ending_of(world, command)
    assert error.code == 21
    assert error.message.endswith("the fuse has blown")


@pytest.mark.parametrize("lost", [("n3",), ("n2", "n3")])
def test_a_container_that_a_unit_has_just_made_is_fenced_by_the_same_run(lost, monkeypatch):
    world, command = recovery(wiped, *lost)
    fail_once(monkeypatch, s.Fence, lambda step: blown(step, exit_code=MADE_ANEW))
    assert command(world).exit_code == 0
    assert len(world.survey().healthy_nodes) == 3


def test_a_member_that_crashes_on_an_empty_log_is_replaced_at_once(monkeypatch):
    surveys_show(monkeypatch, "n3", last_error=PANIC)
    assert [plan.joins for plan in say(with_stopped_member(), "recover").plans] == [("n3",)]


@pytest.mark.parametrize(("error", "joins"), [(PANIC, [(), ("n3",)]), ("address already in use", [()])])
def test_a_member_that_crashes_at_its_start_is_replaced_after_a_prompt_only_if_it_lacks_entries(
    error, joins, monkeypatch
):
    def crash(step):
        surveys_show(monkeypatch, "n3", last_error=error)
        return blown(step)

    world = with_stopped_member()
    fail_once(monkeypatch, s.StartOriginal, crash)
    assert [plan.joins for plan in say(world, "recover").plans] == joins
    assert world.survey().node("n3").is_healthy is (error == PANIC)


def test_a_host_that_serves_in_the_open_runs_container_is_not_said_to_have_none(monkeypatch):
    world, command = recovery(reinstalled, "n3")
    assert "no-container" in [each.code for each in say(world, "diagnose").diagnoses[0].findings]
    fail_once(monkeypatch, s.RestorePolicy, blown)
    ending_of(world, command)
    assert "no-container" not in [each.code for each in say(world, "diagnose").diagnoses[0].findings]


def test_after_a_timeout_the_ending_has_its_advice_and_the_way_to_resume(monkeypatch):
    fail_once(monkeypatch, s.Join, lambda step: OutcomeUnknown(step.node, "timed out", hint="wait longer"))
    hint = ending_of(*recovery(wiped, "n3")).hint
    assert hint == "(1) wait longer; (2) n3 responds again: run the same command again to resume."
