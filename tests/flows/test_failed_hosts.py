"""A host that fails during a run is left out only where no write can be lost and no second cluster can form."""

from contextlib import closing
from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.endings.run_advice import FinalState, describe_stopped_run
from fleetrecover.errors import CommandFailed, StoppedPartWay, Unreachable
from fleetrecover.facts import DataUser, Sighting
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import survey_and_plan
from fleetrecover.flows.undo import flow as undo
from fleetrecover.planning.failed_hosts import (
    Guard,
    Stakes,
    find_reason_not_to_continue,
    has_every_acknowledged_write,
    hosts_started_after_fence,
)
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.records.journal import Journal
from fleetrecover.records.saved_plan import SavedPlan
from fleetrecover.report.confirmation import build_consequence_rows
from fleetrecover.shell.codes import STILL_RUNNING
from fleetrecover.util.run_names import LAST
from tests.flows.builders import PANIC, env, fail_once, with_stopped_member
from tests.planning.builders import healthy_survey, with_node
from tests.worlds import outage_series
from tests.worlds.builders import off, on, product, say, serving, wiped  # noqa: F401 - product is a fixture
from tests.worlds.regressions import available
from tests.worlds.step_effects import Hands
from tests.worlds.world import World

HIDES = ("n3 has the last copy", "recover")


def cluster(version: str = "3.4.23", size: int = 3) -> World:
    return outage_series.serving(size, serving(1).dice, 5, version)


def before_step(monkeypatch, kind, node, deed):
    """Do something to the world just before that host's first step of that kind."""
    do, pending = Hands.call_step_handler, [deed]

    def doing(hands, step):
        if isinstance(step, kind) and step.node == node and pending:
            pending.pop()()
            hands.world.settle()
        return do(hands, step)

    monkeypatch.setattr(Hands, "call_step_handler", doing)


def has_all_writes(world: World) -> bool:
    return all(world.acknowledged <= world.host(f"n{number}").disk.writes for number in available(world))


@pytest.mark.parametrize("version", ["3.3.25", "3.4.23"])
@pytest.mark.parametrize("method", ["reseed", "reset"])
@pytest.mark.parametrize("broken", [("n2",), ("n2", "n3")])
def test_the_rest_serve_and_the_same_command_adds_the_mended_hosts(broken, method, version):
    world = cluster(version)
    wiped(world, "n2", "n3")
    for name in broken:
        world.host(name).is_broken = True
    world.is_busy = True
    report = recover(env(world), RecoverOptions(method=method))
    assert (report.outcome, report.exit_code, report.missing, report.dead) == ("recovered", 10, broken, ())
    assert all(name in report.next.partition("Left out:")[2].partition(": ")[0] for name in broken)
    assert len(available(world)) == 3 - len(broken) and has_all_writes(world)
    assert not any(world.host(name).disk or world.host(name).named("etcd") for name in broken)
    for name in broken:
        world.host(name).is_broken = False
    assert say(world, "recover").code == 0
    assert available(world) == {1, 2, 3} and has_all_writes(world)


def test_the_second_voter_of_two_is_left_out_although_it_is_unreachable(monkeypatch):
    world = cluster("3.3.25")
    wiped(world, "n2", "n3")
    world.is_busy = True
    before_step(monkeypatch, s.AddMember, "n3", lambda: world.power(world.host("n2"), "cut"))
    report = recover(env(world), RecoverOptions(method="reset"))
    assert (report.exit_code, report.missing) == (10, ("n2",))
    first, second = (kept.manifest.bump for __, kept in sorted(world.host("n1").kept.items()))
    assert first > 0 and second == 0, "a rebuild that loses nothing records so, in case it has to be resumed"
    assert available(world) == {1, 3} and has_all_writes(world)


@pytest.fixture
def rebuilt(tmp_path, monkeypatch):
    """A cluster whose reset went on without a failed host, its writes from before, and the ids of the two runs."""
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    world = cluster("3.3.25")
    wiped(world, "n2", "n3")
    world.host("n2").is_broken = True
    original = world.host("n1").disk.writes
    report = recover(env(world), RecoverOptions(method="reset"))
    first, second = sorted(world.host("n1").kept)
    assert report.run == first and "An undo of this run includes it" in report.next
    assert say(world, "undo", run=first).code == 20, "without the journal, the runs are not known to belong together"
    with closing(Journal.open(world.fleet.cluster, second)) as journal:
        journal.write("begin", continues=first)
    return world, original, first, second


def undo_with_prompts(world, wanted):
    prompts = []
    report = undo.undo_run(replace(env(world), confirm=lambda _survey, plan: prompts.append(plan)), wanted)
    world.settle()
    return report, prompts


@pytest.mark.parametrize("form", ["last", "first", "prefix", "second"])
def test_one_undo_with_one_prompt_rolls_back_a_run_and_its_rebuild_after_a_failure(rebuilt, form):
    world, original, first, second = rebuilt
    world.client_writes(4)
    wanted = {"last": LAST, "first": first, "prefix": first[:-1], "second": second}[form]
    report, [plan] = undo_with_prompts(world, wanted)
    assert (report.run, plan.run, plan.later) == (first, first, (second,))
    assert report.written_since == plan.written_since == 4
    assert len({stage.name for stage in plan.stages}) == len(plan.stages), "progress is numbered by these names"
    assert report.nodes == plan.nodes and set(plan.nodes) == {"n1", "n2", "n3"}
    assert world.host("n1").disk.writes == original and len(world.host("n1").disk.roster().voters) == 3


def test_undo_last_leaves_the_command_before_the_last(rebuilt):
    world, __, first, second = rebuilt
    world.host("n2").is_broken = False
    wiped(world, "n3")
    assert say(world, "recover").code == 0
    report, [plan] = undo_with_prompts(world, LAST)
    assert report.run > second and not plan.later
    assert not any(world.host("n1").kept[run].undone for run in (first, second))


def test_the_rebuild_is_undone_alone_once_the_first_run_has_been_cleaned(rebuilt):
    world, __, first, second = rebuilt
    for host in world.hosts:
        host.kept.pop(first, None)
    report, [plan] = undo_with_prompts(world, LAST)
    assert report.run == second and any("will lose quorum" in warning for warning in plan.warnings)


def test_a_refusal_of_the_first_run_comes_before_its_rebuild_is_undone(rebuilt, monkeypatch):
    world, __, first, second = rebuilt
    monkeypatch.setattr(
        "fleetrecover.planning.undo.planner.describe_last_copy_risk",
        lambda _survey, run: HIDES if run == first else ("", ""),
    )
    assert say(world, "undo", run=LAST).code == 20
    assert available(world) == {1, 3} and not world.host("n1").kept[second].undone


def test_undo_last_finishes_an_undo_that_stopped_between_the_two_runs(rebuilt, monkeypatch):
    world, original, first, second = rebuilt

    def left_behind(survey, run):
        return HIDES if run == first and not survey.healthy_nodes and world.host("n1").kept[second].undone else ("", "")

    with monkeypatch.context() as patch:
        patch.setattr("fleetrecover.planning.undo.planner.describe_last_copy_risk", left_behind)
        assert say(world, "undo", run=LAST).code == 21
    assert say(world, "undo", run=LAST).code == 0
    assert world.host("n1").disk.writes == original and len(world.host("n1").disk.roster().voters) == 3


def test_two_unreachable_voters_of_three_are_not_left_out(monkeypatch):
    """They serve beyond the partition."""
    world = cluster()
    wiped(world, "n2", "n3")
    before_step(
        monkeypatch, s.AwaitQuorum, "n1", lambda: [world.power(world.host(name), "cut") for name in ("n2", "n3")]
    )
    answer = say(world, "recover")
    assert (answer.code, available(world)) == (21, set())
    assert "without n2, n3, because the voters that cannot be stopped could form a quorum" in answer.message


@pytest.mark.parametrize(("is_reachable", "guard"), [(True, None), (False, Guard.STILL_RUNS)])
def test_an_open_etcd_port_keeps_a_failed_host_in_only_if_it_cannot_be_fenced(is_reachable, guard):
    survey = with_node(cluster().survey(), "n2", reachable=is_reachable)
    survey = replace(survey, sightings=(Sighting(address="10.0.0.2", host="n2", client="open"),))
    hosts = ["n1", "n2", "n3"]
    assert find_reason_not_to_continue(Stakes(hosts=hosts, electorates=[hosts]), survey, ["n2"]) is guard


@pytest.mark.parametrize(
    ("voters", "lost", "guard"),
    [(3, 1, None), (2, 1, None), (3, 2, Guard.SECOND_CLUSTER), (3, 3, Guard.NOBODY_REMAINS), (5, 2, None)],
)
def test_a_run_continues_without_lost_hosts_unless_they_are_a_quorum(voters, lost, guard):
    hosts = [f"n{number + 1}" for number in range(voters)]
    gone = hosts[-lost:]
    assert (
        find_reason_not_to_continue(Stakes(hosts=hosts, electorates=[hosts]), cluster(size=voters).survey(), gone, gone)
        is guard
    )


@pytest.mark.parametrize(("kind", "code"), [(s.BackUpData, 21), (s.Join, 10)])
def test_a_lost_host_is_not_left_out_while_it_and_a_dead_one_have_the_old_data(kind, code, monkeypatch):
    world = cluster()
    off(world, "n2", "n3")
    assert say(world, "recover", "n2", "n3").code == 10
    on(world, "n2")
    before_step(monkeypatch, kind, "n2", lambda: world.power(world.host("n2"), "cut"))
    assert say(world, "recover", "n3").code == code


def test_a_survivor_that_may_lack_a_write_of_the_failed_hosts_is_not_recovered_from():
    world = cluster()
    world.power(world.host("n1"), "cut")
    world.settle()
    world.client_writes(3)
    for host in world.hosts:
        host.change(host.containers[0].id, restart_policy="no")
    off(world, "n1", "n2", "n3")
    on(world, "n1", "n2", "n3")
    assert [has_every_acknowledged_write(world.survey(), name) for name in ("n1", "n2")] == [False, True]
    off(world, "n3")
    assert [has_every_acknowledged_write(world.survey(), name) for name in ("n1", "n2")] == [False, True]
    off(world, "n1")
    assert not has_every_acknowledged_write(world.survey(), "n2")


def test_a_host_whose_log_made_the_proof_is_not_left_out_before_it_is_stopped(monkeypatch):
    world = cluster()
    wiped(world, "n3")
    for host in world.hosts:
        host.change(host.containers[0].id, restart_policy="no")
    off(world, "n1", "n2", "n3")
    on(world, "n1", "n2", "n3")
    survivor = say(world.copy(), "diagnose").choices[0].survivor
    [other] = {"n1", "n2"} - {survivor}
    lost_early, lost_late = world.copy(), world.copy()
    with monkeypatch.context() as patch:
        before_step(patch, s.Fence, other, lambda: off(lost_early, other))
        assert say(lost_early, "recover", survivor=survivor).code == 21
    before_step(monkeypatch, s.SeedData, other, lambda: off(lost_late, other))
    report = say(lost_late, "recover", survivor=survivor).report
    assert (report.exit_code, report.missing, report.revision.bump) == (10, (other,), 0)
    assert has_all_writes(lost_late)


def test_a_saved_plan_never_deviates():
    world = cluster()
    wiped(world, "n2", "n3")
    world.host("n2").is_broken = True
    options = RecoverOptions(method="reset")
    survey, diagnosis, plan = survey_and_plan(env(world), options)
    assert "removed" in dict(build_consequence_rows(survey, diagnosis, plan))["On failure"][0]
    assert "stops" in dict(build_consequence_rows(survey, diagnosis, replace(plan, exact=True)))["On failure"][0]
    with pytest.raises(StoppedPartWay, match="still to do: n2"):
        recover(env(world), options, agreed=SavedPlan(run=plan.run, fingerprint=fingerprint(survey, plan)))
    assert world.host("n2").kept[plan.run].finished is False


def test_a_member_is_replaced_if_only_the_failed_step_has_seen_its_panic(monkeypatch):
    world = with_stopped_member()
    fail_once(monkeypatch, s.StartOriginal, lambda step: CommandFailed(step.node, PANIC, exit_code=1))
    answer = say(world, "recover")
    assert (answer.code, [plan.joins for plan in answer.plans]) == (0, [(), ("n3",)])


@pytest.mark.parametrize("method", ["reseed", "reset"])
@pytest.mark.parametrize(("starts", "missing"), [(1, ()), (2, ("n3",))])
def test_a_host_whose_etcd_starts_after_the_fence_is_fenced_once_more(monkeypatch, method, starts, missing):
    world = cluster()
    for host in map(world.host, ("n1", "n2", "n3")):
        world.stop(host, host.containers[0].id)
    wiped(world, "n2")
    do, n3, left = Hands.call_step_handler, world.host("n3"), [None] * starts

    def doing(hands, step):
        if isinstance(step, s.BackUpData) and step.node == "n3" and left:
            left.pop()
            world.start(n3, n3.containers[0].id)
            raise CommandFailed("n3", "a container still runs on that data", exit_code=STILL_RUNNING)
        return do(hands, step)

    monkeypatch.setattr(Hands, "call_step_handler", doing)
    report = recover(env(world), RecoverOptions(method=method, survivor="n1"))
    assert (report.outcome, report.missing, left) == ("recovered", missing, [])
    assert len(available(world)) == 3 - len(missing) and has_all_writes(world)


def test_a_host_whose_data_another_container_uses_is_not_fenced_again():
    failed = {"n2": CommandFailed("n2", "a container still runs on that data", exit_code=STILL_RUNNING)}
    seen, move = healthy_survey(), {(s.BackUpData.code, "n2")}
    used = with_node(
        seen,
        "n2",
        data_users=(DataUser(id="ab", name="backup", path="/var/lib/etcd", is_container=True, is_etcd=False),),
    )
    assert hosts_started_after_fence(seen, failed, move) == {"n2"}
    assert not hosts_started_after_fence(used, failed, move)
    assert not hosts_started_after_fence(seen, failed, {(s.Fence.code, "n2")})


def test_a_host_that_responds_again_is_not_left_out(monkeypatch):
    world = cluster()
    wiped(world, "n2", "n3")
    before = Hands.call_step_handler
    failures = [Unreachable("n2", "no route to host")]

    def doing(hands, step):
        if isinstance(step, s.SeedData) and step.node == "n2" and failures:
            raise failures.pop()
        return before(hands, step)

    monkeypatch.setattr(Hands, "call_step_handler", doing)
    assert say(world, "recover").code == 0


def test_a_member_that_only_answers_reads_is_not_said_to_take_writes():
    survey = with_node(serving(1).survey(), "n1", alarms=None)
    message, __ = describe_stopped_run(StoppedPartWay("it failed"), FinalState(survey=survey), "r1")
    assert "No member is known to take writes" in message


@pytest.mark.parametrize(
    ("version", "size", "pauses"), [("3.3.25", 2, True), ("3.3.25", 3, False), ("3.4.23", 2, False)]
)
def test_the_plan_says_that_writes_pause_only_if_a_second_voter_is_added(version, size, pauses):
    world = cluster(version, 3)
    dead = ("n2", "n3") if size == 2 else ("n3",)
    off(world, *dead)
    assert say(world, "recover", *dead).code == 10
    wiped(world, dead[0])
    on(world, dead[0])
    [said] = dict(build_consequence_rows(*survey_and_plan(env(world), RecoverOptions(frozenset(dead[1:])))))["Downtime"]
    assert said.startswith("writes pause while n2" if pauses else "none")
