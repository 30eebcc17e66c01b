"""When `recover`, `plan` and the fab tasks repeat the survey, and what they refuse afterwards."""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover import limits
from fleetrecover.cluster.histories import SeenRevision, highest_stopped_revision
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.verification import Expectation, highest_retained_revision, run_verification_checks
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.errors import CommandFailed, FleetRecoverError, Held, Refused, StoppedPartWay, Undetermined
from fleetrecover.facts import RESEED, Container, Hashes, NodeFacts, Problem, RunDir, RunManifest, Survey
from fleetrecover.flows import salvage
from fleetrecover.flows.recovery import flow, observe, run as recover_run, single_step
from fleetrecover.flows.recovery.observe import merge_dead_hosts, survey_and_plan
from fleetrecover.flows.session import RunHandle
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.records.documents import plan_document
from fleetrecover.records.saved_plan import format_plan_file, read_plan
from fleetrecover.survey.collect import _refresh_etcd_status
from fleetrecover.survivor.choice import ProofKind
from fleetrecover.util.files import write_private
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet, make_container
from tests.fakes.recovery import finish
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.fakes.transport import FakeTransport, failed
from tests.flows.builders import Scenario, recovered_survey, scenario
from tests.golden import fleets
from tests.planning.builders import with_node

__all__ = ["scenario"]


class Confirmed(Exception):
    """The question was reached."""


def down(number: int) -> tuple[Container]:
    """The container of that host, stopped."""
    return (replace(make_container(number, 3), state="exited"),)


def broken() -> Survey:
    return FakeFleet.broken(3, wiped=2).survey()


# --- the second look, under the hold ---


def test_nothing_is_changed_if_the_cluster_recovers_during_the_prompt(
    scenario: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (observe, salvage):
        monkeypatch.setattr(
            module, "collect_member_hashes", lambda *_: Hashes(10, dict.fromkeys(("n1", "n2", "n3"), (7, 0)))
        )
    seen = scenario(broken(), recovered_survey())
    report = flow.recover(seen.env(), RecoverOptions())
    assert (report.outcome, seen.looks, seen.done) == ("healthy", 2, [])


def test_a_plan_that_differs_after_the_second_survey_is_refused(scenario: Callable[..., Scenario]) -> None:
    """One container was recreated between the surveys."""
    first = broken()
    last = first.nodes[2]
    anew = replace(last, containers=(replace(last.containers[0], id="made anew"),))
    other = replace(first, nodes=(*first.nodes[:2], anew))
    for act in (
        lambda seen: flow.recover(seen.env(), RecoverOptions()),
        lambda seen: single_step.run_task_steps(seen.env(), RecoverOptions(), "fence"),
    ):
        seen = scenario(first, other)
        with pytest.raises(Refused, match="nothing was changed"):
            act(seen)
        assert (seen.looks, seen.done) == (2, [])


def test_an_alarm_that_is_raised_during_the_prompt_is_named_as_the_reason(scenario):
    fleet = fleets.serving()
    fleet.node("n3").container = replace(fleet.node("n3").container, state="exited")
    seen = scenario(fleet.survey(), with_node(fleet.survey(), "n1", alarms=("NOSPACE 1",)))
    with pytest.raises(Refused) as refusal:
        flow.recover(seen.env(), RecoverOptions())
    assert "NOSPACE was raised while you reviewed the plan" in refusal.value.ending.brief
    assert seen.done == []


def test_recover_proceeds_if_the_second_survey_is_unchanged(scenario: Callable[..., Scenario]) -> None:
    seen = scenario(broken())
    with contextlib.suppress(FleetRecoverError, AttributeError):
        flow.recover(seen.env(), RecoverOptions())
    assert seen.done[:2] == ["OpenRun on n1", "Fence on n1"]


@pytest.mark.parametrize("why", ["", "it took long", "another run was met"])
def test_without_a_prompt_a_fresh_survey_is_not_repeated(
    scenario: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    """With --yes the nodes are locked right after the survey, unless that is slow or another run held the lock."""
    seen = scenario(broken())
    seen.fails = CommandFailed("n1", "docker stop failed", exit_code=1)
    seen.hold.is_uncontended = why != "another run was met"
    if why == "it took long":
        monkeypatch.setattr(limits, "JUST_SEEN", 0.0)
    with contextlib.suppress(FleetRecoverError, AttributeError):
        flow.recover(replace(seen.env(), unasked=True), RecoverOptions())
    assert seen.done
    assert seen.looks_before_changes == (2 if why else 1)


def test_a_fab_task_repeats_the_survey_before_its_first_change(scenario: Callable[..., Scenario]) -> None:
    seen = scenario(broken(), recovered_survey())
    with pytest.raises(Refused, match="changed while you reviewed the plan; nothing was changed"):
        single_step.run_task_steps(seen.env(), RecoverOptions(), "fence")
    assert (seen.looks, seen.done) == (2, [])
    same = scenario(broken())
    single_step.run_task_steps(same.env(), RecoverOptions(), "fence", "n1")
    assert same.done == ["OpenRun on n1", "Fence on n1"]


@pytest.mark.parametrize(
    ("error", "code"), [(CommandFailed("n1", "docker stop failed", exit_code=1), 21), (Held("another run"), 23)]
)
def test_a_failed_fab_task_has_the_exit_code_of_its_error(
    scenario: Callable[..., Scenario], error: FleetRecoverError, code: int
) -> None:
    seen = scenario(broken())
    seen.fails = error
    with pytest.raises(FleetRecoverError) as raised:
        single_step.run_task_steps(seen.env(), RecoverOptions(), "fence", "n1")
    assert raised.value.code == code
    assert error.message in raised.value.message


def test_an_error_after_the_fence_does_not_say_that_nothing_was_changed(scenario: Callable[..., Scenario]) -> None:
    seen = broken()
    gone = replace(seen, nodes=(replace(seen.nodes[0], reachable=False, cli_version=None), *seen.nodes[1:]))
    made = scenario(seen, seen, gone)
    with pytest.raises(StoppedPartWay) as raised:
        flow.recover(made.env(), RecoverOptions())
    assert "n1 is unreachable and not declared dead" in raised.value.message
    assert "nothing was changed" not in raised.value.message


# --- a saved plan ---


def test_a_saved_plan_is_refused_if_a_container_has_changed(scenario: Callable[..., Scenario], tmp_path: Path) -> None:
    seen = scenario(broken())
    found, diagnosis, plan = survey_and_plan(seen.env(), RecoverOptions())
    assert plan is not None
    saved = tmp_path / "plan.json"
    write_private(saved, format_plan_file(plan_document(found, diagnosis, plan)))

    def confirm(*_: object) -> None:
        raise Confirmed

    with pytest.raises(Confirmed):
        flow.recover(scenario(broken()).env(confirm), RecoverOptions(), agreed=read_plan(saved))
    other = FakeFleet.broken(3, wiped=2)
    assert other.nodes[2].container is not None
    other.nodes[2].container = replace(other.nodes[2].container, id="made anew")
    changed = scenario(other.survey())
    with pytest.raises(Refused, match="changed since that plan was made; nothing was changed"):
        flow.recover(changed.env(confirm), RecoverOptions(), agreed=read_plan(saved))
    assert changed.done == []


def plan_of(seen: Survey) -> Plan:
    from fleetrecover.diagnosis.diagnose import diagnose
    from fleetrecover.planning.recovery.planner import make_plan

    return make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r", started="2026-01-01T00:00:00Z")


def test_the_fingerprint_covers_each_hosts_runtime_and_containers() -> None:
    """The same steps on a changed fleet are not the plan that was confirmed."""
    seen = broken()
    plan = plan_of(seen)
    last = seen.nodes[2]
    for other in (
        replace(last, cli_version=None),
        replace(last, containers=(replace(last.containers[0], id="other"),)),
        replace(last, containers=(replace(last.containers[0], name="other"),)),
        replace(last, containers=()),
    ):
        assert fingerprint(replace(seen, nodes=(*seen.nodes[:2], other)), plan) != fingerprint(seen, plan)
    assert fingerprint(seen, plan) == fingerprint(broken(), plan)


# --- a leader that is named ---


def led(*, leader: int = 1, containers: tuple[Any, ...] = ()) -> Survey:
    """etcd1 is off; etcd2 names it as its leader, or nobody."""
    follower = node(2, log(2, [(5, 100)]), status=status(2, leader=leader, term=5, commit=100))
    own = containers or (electing(5000),)
    return survey(unreachable_node(1), replace(follower, containers=own), node(3, None, containers=down(3)))


def electing(milliseconds: int) -> Container:
    """etcd2's container, running with that election timeout."""
    made = make_container(2, 3)
    assert made.config is not None
    return replace(made, config=replace(made.config, election=milliseconds))


def test_a_leader_that_is_still_reported_after_an_election_timeout_blocks(
    scenario: Callable[..., Scenario],
) -> None:
    seen = scenario(led())
    with pytest.raises(Undetermined, match="etcd2 reports etcd1 as leader"):
        flow.recover(seen.env(), RecoverOptions(frozenset({"etcd1"})))
    assert seen.waits == [5.0, 6.0]
    assert seen.done == []


def test_a_leader_that_has_just_died_does_not_block_the_reset(scenario: Callable[..., Scenario]) -> None:
    for names_it in (1, 2):
        seen = scenario(*[led()] * names_it, led(leader=0))
        _, diagnosis, plan = survey_and_plan(seen.env(), RecoverOptions(frozenset({"etcd1"})))
        assert plan is not None
        assert diagnosis.remedy == "reset"
        assert len(seen.waits) == names_it


def test_the_wait_is_the_containers_election_timeout_and_only_for_a_reported_leader(
    scenario: Callable[..., Scenario],
) -> None:
    seen = scenario(led(containers=(electing(2500),)), led(leader=0))
    survey_and_plan(seen.env(), RecoverOptions(frozenset({"etcd1"})))
    assert seen.waits == [2.5]
    quiet = scenario(led(leader=0))
    survey_and_plan(quiet.env(), RecoverOptions(frozenset({"etcd1"})))
    assert quiet.waits == []
    healthy = scenario(recovered_survey())
    survey_and_plan(healthy.env(), RecoverOptions())
    assert healthy.waits == []


def test_a_quorum_whose_status_query_fails_is_blocked_and_not_reset() -> None:
    nodes = [node(n, log(n, [(2, 20)]), containers=(replace(make_container(n, 3), state="running"),)) for n in (1, 2)]
    transport = FakeTransport({f"etcd{n}": {"*": failed(1, "context deadline exceeded")} for n in (1, 2)})
    asked = _refresh_etcd_status(survey(*nodes, node(3, None, containers=(container("exited"),))), transport)
    assert [n.status for n in asked.nodes] == [None] * 3
    from fleetrecover.diagnosis.diagnose import diagnose

    found = diagnose(asked, RecoverOptions())
    assert found.cause is not None
    assert (found.remedy, found.cause.code) == ("blocked", "not-asked")
    assert "context deadline exceeded" in found.why


# --- --dead for a host that answers ---


def answering(**more: Any) -> Survey:
    """etcd1 has the longest log; etcd2 is stale; etcd3 is off."""
    first = node(1, log(1, [(2, 56)]), containers=down(1))
    return survey(replace(first, **more), node(2, log(2, [(2, 16)]), containers=down(2)), unreachable_node(3))


class TestDeadHostThatResponds:
    def refused(self, scenario: Callable[..., Scenario], seen: Survey, *dead: str) -> Refused:
        made = scenario(seen)
        with pytest.raises(Refused) as raised:
            flow.recover(made.env(), RecoverOptions(frozenset(dead)))
        assert made.done == []
        assert raised.value.code == 20
        assert "--dead is for hosts that are powered off; nothing was changed" in raised.value.message
        return raised.value

    @pytest.mark.parametrize("word", ["etcd1", "1"])
    def test_the_refusal_says_how_many_entries_would_be_lost(
        self, scenario: Callable[..., Scenario], word: str
    ) -> None:
        error = self.refused(scenario, answering(), word, "etcd3")
        assert "etcd1 responds to SSH and its WAL is 40 entries ahead of etcd2" in error.message
        assert error.hint is not None
        assert f"leave --dead {word} out" in error.hint

    def test_a_lead_of_one_entry_is_worded_in_the_singular(self, scenario: Callable[..., Scenario]) -> None:
        error = self.refused(scenario, answering(log=log(1, [(2, 17)])), "etcd1", "etcd3")
        assert "its WAL is 1 entry ahead of etcd2" in error.message

    def test_a_healthy_member_cannot_be_declared_dead(self, scenario: Callable[..., Scenario]) -> None:
        error = self.refused(scenario, recovered_survey(), "n2")
        assert "n2 responds to SSH, and its etcd is healthy" in error.message

    def test_a_host_with_a_corrupt_wal_is_replaced_without_being_declared_dead(
        self, scenario: Callable[..., Scenario]
    ) -> None:
        ruined = answering(log=None, log_problem=Problem("corrupt", "a bit flip"))
        error = self.refused(scenario, ruined, "etcd1", "etcd3")
        assert error.hint is not None
        assert "added as a new member" in error.hint
        _, _, plan = survey_and_plan(scenario(ruined).env(), RecoverOptions(frozenset({"etcd3"})))
        assert plan is not None
        assert plan.survivor == "etcd2"

    def test_the_refusal_names_an_unresponsive_container_runtime(self, scenario: Callable[..., Scenario]) -> None:
        seen = answering(cli_version=None, cli_problem=Problem("format", "Cannot connect to the Docker daemon"))
        error = self.refused(scenario, seen, "etcd1", "etcd3")
        assert "its container runtime is not responding: Cannot connect" in error.message
        assert error.hint is not None
        assert "start the container runtime" in error.hint
        assert "power etcd1 off" in error.hint

    @pytest.mark.parametrize("kind", ["host-key", "login", "sudo"])
    def test_a_host_that_rejects_the_login_cannot_be_declared_dead(
        self, scenario: Callable[..., Scenario], kind: str
    ) -> None:
        closed = replace(unreachable_node(3), problem=Problem(kind, "etcd3: no key was accepted", "see [ssh]"))
        seen = answering()
        error = self.refused(scenario, replace(seen, nodes=(*seen.nodes[:2], closed)), "etcd3")
        assert "no key was accepted" in error.message

    def test_an_unreachable_host_can_be_declared_dead(self, scenario: Callable[..., Scenario]) -> None:
        _, _, plan = survey_and_plan(scenario(answering()).env(), RecoverOptions(frozenset({"etcd3"})))
        assert plan is not None
        assert plan.remedy == "start"
        assert {step.node for step in plan.steps} == {"etcd1", "etcd2"}


@pytest.mark.parametrize("word", ["n3", "etcd-n3", "3"])
def test_dead_by_host_name_member_name_or_id_gives_the_same_plan(word: str) -> None:
    """This holds with and without quorum."""
    from fleetrecover.diagnosis.diagnose import diagnose
    from fleetrecover.planning.recovery.planner import make_plan

    def steps(seen: Survey, dead: str) -> tuple[object, ...]:
        wish = RecoverOptions(frozenset({dead}))
        plan = make_plan(seen, diagnose(seen, wish), wish, run="r", started="2026-01-01T00:00:00Z")
        return ([(each.code, each.node) for each in plan.steps], plan.joins, dict(plan.left_out))

    fleet = FakeFleet.broken(3, dead=1)
    fleet.nodes[1].data = None
    assert steps(fleet.survey(), word) == steps(fleet.survey(), "n3")
    assert steps(fleet.survey(), word)[2] == {"n3": "declared dead"}
    whole = FakeFleet.broken(3)
    finish(whole, RecoverOptions())
    whole.nodes[2].accessible = False
    if word == "3":
        word = format(next(member.id for member in whole.live if member.name == "etcd-n3"), "x")
    assert steps(whole.survey(), word) == steps(whole.survey(), "n3")
    assert ("RemoveMember", "n1") in steps(whole.survey(), word)[0]  # type: ignore[operator]


def test_a_run_remembers_its_dead_hosts_while_they_stay_unreachable() -> None:
    """Runs of earlier versions recorded the arguments as they were typed."""
    manifest = RunManifest(
        "r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", dead=("3", "etcd3", "never-heard-of")
    )
    keep = RunDir("r1", "/d/r1", manifest, original=True)
    first = node(1, log(1, [(2, 56)]), containers=(container("exited"),), run_dirs=(keep,))
    away = survey(first, node(2, None), unreachable_node(3))
    assert merge_dead_hosts(RecoverOptions(), away).dead == {"etcd3"}
    back = survey(first, node(2, None), node(3, None))
    assert merge_dead_hosts(RecoverOptions(), back).dead == frozenset()
    closed = survey(first, node(2, None), replace(unreachable_node(3), problem=Problem("host-key", "changed")))
    assert merge_dead_hosts(RecoverOptions(), closed).dead == frozenset()


# --- not behind the best that was seen before ---


class TestRevisionToReach:
    def judged(self, before: SeenRevision | None) -> tuple[bool, str]:
        nodes = [
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in (1, 2, 3)
        ]
        expected = Expectation(("etcd1", "etcd2", "etcd3"), {}, before=before)
        checks = run_verification_checks(survey(*nodes), Hashes(10, {}), expected).checks
        [check] = [check for check in checks if check.name == "revision"]
        return check.ok, check.detail

    def test_a_lower_revision_fails_the_check_and_names_the_host_that_had_more(self) -> None:
        assert self.judged(SeenRevision(61, "etcd1")) == (False, "revision 10; etcd1 had 61")
        assert self.judged(SeenRevision(11, "etcd1"))[0] is False
        assert self.judged(SeenRevision(10, "etcd1")) == (True, "revision 10, not behind the 10 that etcd1 had")
        assert self.judged(None) == (True, "revision 10")

    def test_the_best_seen_revision_is_the_highest_on_any_disk_or_in_any_status(self) -> None:
        from fleetrecover.diagnosis.diagnose import diagnose

        stopped = node(2, log(2, [(2, 20)]), db=database(9, applied=20), containers=(container("exited"),))
        seen = survey(node(1, log(1, [(2, 20)]), status=status(1)), stopped, node(3, None))
        assert highest_retained_revision(seen, diagnose(seen, RecoverOptions())) == SeenRevision(10, "etcd1")
        assert highest_stopped_revision(seen) == SeenRevision(9, "etcd2")
        ahead = survey(*seen.nodes[:1], replace(stopped, db=database(30, applied=20)), node(3, None))
        assert highest_retained_revision(ahead, diagnose(ahead, RecoverOptions())) == SeenRevision(30, "etcd2")

    def test_data_discarded_by_naming_a_survivor_does_not_count(self) -> None:
        from fleetrecover.diagnosis.diagnose import diagnose

        one = node(1, log(1, [(2, 56)]), db=database(46, applied=56), containers=(container("exited"),))
        other = node(2, log(2, [(2, 16)]), db=database(6, applied=16), containers=(container("exited"),))
        seen = survey(one, other, node(3, None))
        assert highest_retained_revision(seen, diagnose(seen, RecoverOptions(survivor="etcd2"))) == SeenRevision(
            6, "etcd2"
        )
        assert highest_retained_revision(seen, diagnose(seen, RecoverOptions())) == SeenRevision(46, "etcd1")

    def test_data_that_an_open_run_has_backed_up_does_not_count(self) -> None:
        from fleetrecover.diagnosis.diagnose import diagnose

        keep = RunDir("r1", "/d/r1", RunManifest("r1", "prod", "etcd2", "2026-01-01T00:00:00Z", "reset"), original=True)
        one = node(1, log(1, [(2, 56)]), db=database(46, applied=56), containers=down(1), run_dirs=(keep,))
        other = node(2, log(2, [(2, 16)]), db=database(6, applied=16), containers=down(2), run_dirs=(keep,))
        seen = survey(one, other, node(3, None, containers=down(3)))
        diagnosis = replace(diagnose(seen, RecoverOptions()), choice=None)
        assert diagnosis.open_run is not None
        assert highest_retained_revision(seen, diagnosis) == SeenRevision(6, "etcd2")
        assert highest_retained_revision(seen, replace(diagnosis, open_run=None)) == SeenRevision(46, "etcd1")

    @pytest.mark.parametrize("failures", [{}, {"etcd3": Held("x")}])
    def test_a_run_that_ends_at_a_lower_revision_has_the_outcome_check_failed(
        self, monkeypatch: pytest.MonkeyPatch, failures: dict[str, FleetRecoverError]
    ) -> None:
        """This outcome takes precedence over the failure of a host."""
        nodes = [
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in (1, 2, 3)
        ]
        seen = survey(*nodes)
        monkeypatch.setattr(
            recover_run,
            "verify_cluster",
            lambda _, __, wanted, *_seen: (seen, run_verification_checks(seen, Hashes(10, {}), wanted(seen))),
        )
        scenario = Scenario([seen])
        run = recover_run.RecoveryRun(
            scenario.env(),
            RecoverOptions(),
            RunHandle(SimpleNamespace(), "t"),
            failures=failures,
            highest=SeenRevision(61, "etcd1"),
        )  # type: ignore[arg-type]
        plan = Plan("r1", "prod", Remedy.REPAIR, None, (), None)
        report = run.verify_close_and_report(seen, plan, None, SimpleNamespace(), 0.0)  # type: ignore[arg-type]
        assert (report.outcome, report.revision_before, report.revision_after) == ("check-failed", 61, 10)
        assert report.verification is not None
        assert "revision 10; etcd1 had 61" in {check.detail for check in report.verification.checks if not check.ok}

    def test_closing_a_run_in_a_survey_leaves_the_other_runs_open(self) -> None:
        keep = RunDir("r1", "/d/r1", RunManifest("r1", "prod", "etcd2", "2026-01-01T00:00:00Z", "reset"), original=True)
        other = replace(keep, run="r2")
        seen = survey(node(1, log(1, [(2, 56)]), run_dirs=(keep, other)))
        assert [each.run for each in recover_run.with_run_marked_closed(seen, "r1").nodes[0].open_run_dirs()] == ["r2"]

    def test_a_run_records_the_highest_revision_before_its_first_change(
        self, scenario: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        noted: list[SeenRevision | None] = []

        def driver_for(self: Any, *_: object) -> None:
            noted.append(self.highest)
            raise Confirmed

        monkeypatch.setattr(recover_run.RecoveryRun, "build_driver_for_plan", driver_for)
        fleet = FakeFleet.broken(3, wiped=2).survey()
        first = replace(fleet.nodes[0], db=database(18, applied=22))
        with pytest.raises(Confirmed):
            flow.recover(scenario(replace(fleet, nodes=(first, *fleet.nodes[1:]))).env(), RecoverOptions())
        assert noted == [SeenRevision(18, "n1")]


# --- what was not reached is not known ---


def test_checks_name_an_unreachable_host_and_do_not_guess_its_state() -> None:
    def checks(away: NodeFacts, hosts: tuple[str, ...]) -> dict[str, tuple[bool, str]]:
        nodes = [
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in (1, 3)
        ]
        policies = dict.fromkeys(hosts, "always")
        first, third = (replace(each, alarms=()) for each in nodes)
        found = run_verification_checks(survey(first, away, third), None, Expectation(hosts, {}, policies=policies))
        return {check.name: (check.ok, check.detail) for check in found.checks}

    seen = checks(unreachable_node(2), ("etcd1", "etcd2", "etcd3"))
    assert seen["restart policies"] == (False, "etcd2 unreachable")
    assert seen["healthy"] == (False, "no linearizable read on etcd2 (etcd2 unreachable)")
    for name in ("no returned member", "no second container", "no force flag", "no alarm"):
        assert seen[name][1].endswith("; etcd2 unreachable"), seen[name]
    left_out = checks(unreachable_node(2), ("etcd1", "etcd3"))
    assert left_out["restart policies"] == (True, "always on etcd1, etcd3")
    there = checks(node(2, None, containers=()), ("etcd1", "etcd2", "etcd3"))
    assert there["restart policies"] == (False, "etcd2 has no container etcd")
    assert there["no alarm"] == (True, "none raised")


# --- reseed ---


def to_reseed(**parts: Any) -> Survey:
    """Quorum lost, two disks of three; `parts`: what is otherwise of the survivor's database."""
    fleet = FakeFleet.broken(3, wiped=2)
    fleet.databases = True
    seen = fleet.survey()
    chief = seen.nodes[0]
    assert chief.db is not None
    return replace(seen, nodes=(replace(chief, db=replace(chief.db, **parts)), *seen.nodes[1:]))


def test_a_reseed_cannot_be_run_step_by_step(scenario: Callable[..., Scenario]) -> None:
    """A single step continues after a host fails, and could install incomplete data."""
    seen = scenario(to_reseed())
    with pytest.raises(Refused, match="cannot be run step by step; nothing was changed") as caught:
        single_step.run_task_steps(seen.env(), RecoverOptions(method=RESEED), "fence")
    assert "`fleetrecover recover` resumes it" in (caught.value.hint or "")
    assert seen.done == []


def test_an_obstacle_to_a_reseed_is_refused_before_the_fence_and_stops_the_run_after_it(
    scenario: Callable[..., Scenario], monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = scenario(to_reseed(downgrade="3.4.0"))
    with pytest.raises(Refused, match=r"a downgrade to 3\.4\.0 is enabled"):
        flow.recover(seen.env(), RecoverOptions(method=RESEED))
    assert seen.done == []
    monkeypatch.setattr(observe, "generate_run_id", lambda *_: "r1")
    recorded = with_node(to_reseed(downgrade="3.4.0"), "n1", run_dirs=(RunDir("r1", "/kept/r1", None),))
    seen = scenario(to_reseed(), to_reseed(), recorded)
    with pytest.raises(StoppedPartWay, match=r"a downgrade to 3\.4\.0 is enabled") as caught:
        flow.recover(seen.env(), RecoverOptions(method=RESEED))
    assert {done.partition(" ")[0] for done in seen.done} == {"OpenRun", "Fence"}
    assert "fleetrecover undo" in (caught.value.hint or "")


# --- what is said at the end ---


def test_nothing_was_lost_is_printed_only_for_provably_complete_data() -> None:
    choice = diagnose(broken(), RecoverOptions()).choice
    assert choice is not None
    proven, best = (replace(choice, proof=kind) for kind in (ProofKind.COMPLETE, ProofKind.BEST))
    assert flow._describe_recovered_data(proven) == flow._describe_recovered_data(None) == "and nothing was lost"
    assert "nothing was lost" not in flow._describe_recovered_data(
        best
    ) and f"{choice.survivor}'s data" in flow._describe_recovered_data(best)


@pytest.mark.parametrize(("serving", "code"), [(3, 0), (2, 10), (0, 21)])
def test_a_failure_after_the_last_check_does_not_exit_as_a_refusal(serving: int, code: int) -> None:
    """Exit code 12 would mean that nothing was changed."""
    whole = recovered_survey()
    nodes = [replace(n, status=None, members=None, containers=down(i)) for i, n in enumerate(whole.nodes, 1)]
    left = replace(whole, nodes=(*whole.nodes[:serving], *nodes[serving:]))
    assert recover_run._exit_code_from_conclusion(diagnose_and_verify(left, RecoverOptions())) == code


@pytest.mark.parametrize(
    ("wiped", "dead", "declared", "silent"),
    [(0, 2, (), ("n2", "n3")), (0, 2, ("n2",), ("n3",)), (0, 3, (), ()), (1, 2, (), ())],
    ids=["two-off", "one-declared", "all-off", "no-data-left"],
)
def test_a_refusal_names_the_silent_hosts_only_if_nothing_else_blocks(scenario, wiped, dead, declared, silent) -> None:
    seen = scenario(FakeFleet.broken(3, wiped, dead).survey())
    with pytest.raises(Undetermined) as refusal:
        flow.recover(seen.env(), RecoverOptions(frozenset(declared)))
    continuation = refusal.value.ending.continuation
    assert (continuation.silent if continuation else ()) == silent
