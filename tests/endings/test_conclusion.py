"""`recover`, `verify` and `diagnose` give the same verdict, exit code and next command for one survey."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, cast

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.endings.conclusion import Conclusion, conclude_from_diagnosis, diagnose_and_verify, non_voter_hosts
from fleetrecover.endings.next import decide_next_steps, describe_next
from fleetrecover.errors import Degraded, FleetRecoverError
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Hashes, Role, Survey
from fleetrecover.flows.recovery import flow, observe
from fleetrecover.flows.recovery.observe import RecoverEnvironment, check_and_conclude
from fleetrecover.next_steps import as_advice
from tests.cluster.builders import fleet_with_swapped_disks
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import CASES, RUN, all_steps, finish, planned
from tests.planning.builders import degraded_fleet, fleet_with_failed_join

Break = Callable[[FakeFleet], None]


def forced_aside(fleet: FakeFleet) -> None:
    own = fleet.node("n2").container
    assert own is not None
    aside = replace(own, id="aside", name=f"etcd.fleetrecover-{RUN}", state="exited", restart_policy="no", forced=True)
    fleet.node("n2").others.append(aside)


def quarantine_left(fleet: FakeFleet) -> None:
    own = fleet.node("n1").container
    assert own is not None
    labels = {RUN_LABEL: "r20200101T000000Z-0000", ROLE_LABEL: Role.ISOLATED.value}
    left = replace(
        own, id="left", name="q", labels=labels, state="exited", restart_policy="no", network="none", forced=True
    )
    fleet.node("n1").others.append(left)


def joiner_left(fleet: FakeFleet) -> None:
    """No check is there for it: it would not start by itself, and is in nobody's place."""
    own = fleet.node("n1").container
    assert own is not None
    labels = {RUN_LABEL: "r20200101T000000Z-0000", ROLE_LABEL: Role.JOINING.value}
    fleet.node("n1").others.append(
        replace(own, id="left", name="etcd-join", labels=labels, state="exited", restart_policy="no")
    )


def second_runs(fleet: FakeFleet) -> None:
    own = fleet.node("n3").container
    assert own is not None
    fleet.node("n3").others.append(replace(own, id="two", name="etcd-two", restart_policy="no"))


def no_policy(fleet: FakeFleet) -> None:
    own = fleet.node("n1").container
    assert own is not None
    fleet.node("n1").container = replace(own, restart_policy="no")


def removed(fleet: FakeFleet) -> None:
    fleet.live.pop()
    fleet.node("n3").accessible = False


def stopped(fleet: FakeFleet) -> None:
    own = fleet.node("n2").container
    assert own is not None
    fleet.node("n2").container = replace(own, state="exited")


BREAKS: dict[str, tuple[Break, Verdict]] = {
    "nothing": (lambda _: None, Verdict.HEALTHY),
    "what lies aside carries the flag": (forced_aside, Verdict.HEALTHY),
    "a quarantine was left": (quarantine_left, Verdict.DEGRADED),
    "a joiner was left": (joiner_left, Verdict.DEGRADED),
    "a second one runs": (second_runs, Verdict.DEGRADED),
    "no restart policy": (no_policy, Verdict.HEALTHY),
    "a member was removed": (removed, Verdict.DEGRADED),
    "a member is stopped": (stopped, Verdict.DEGRADED),
}


def serving() -> FakeFleet:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    return fleet


def same_hashes(seen: Survey) -> Hashes:
    return Hashes(30, {node.name: (7, 0) for node in seen.nodes if node.is_healthy})


def three(seen: Survey, wish: RecoverOptions, monkeypatch: pytest.MonkeyPatch) -> tuple[Conclusion, int, int]:
    """What verify concludes, and the exit codes of `diagnose` and of a `recover` that has nothing to do."""
    monkeypatch.setattr(observe, "collect_member_hashes", lambda survey, _: same_hashes(survey))
    verified = check_and_conclude(seen, diagnose(seen, wish), cast("Any", None))
    diagnosed = diagnose_and_verify(seen, wish, same_hashes(seen)).exit_code
    nothing = cast("Any", None)
    means = RecoverEnvironment(seen.fleet, nothing, nothing, nothing)
    try:
        recovered = 0 if flow.build_report_if_healthy(means, seen, diagnose(seen, wish)).outcome == "healthy" else 1
    except Degraded as error:
        recovered = error.code
    except FleetRecoverError as error:
        recovered = error.code
    return verified, diagnosed, recovered


@pytest.mark.parametrize("name", BREAKS)
def test_recover_verify_and_diagnose_agree_on_each_defect(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    broken, verdict = BREAKS[name]
    fleet = serving()
    broken(fleet)
    told, diagnosed, recovered = three(fleet.survey(), RecoverOptions(), monkeypatch)
    assert told.verdict is verdict, told.diagnosis.why
    assert told.exit_code == diagnosed == recovered == verdict.exit_code
    assert told.verification.ok is (verdict is Verdict.HEALTHY), "no ten good checks beside another verdict"
    assert (describe_next(told.diagnosis, decide_next_steps(fleet.survey(), told.diagnosis)) == "Nothing to do.") is (
        verdict is Verdict.HEALTHY
    )


def worlds() -> Iterator[tuple[FakeFleet, RecoverOptions]]:
    """Every state that the suite's fakes come through: after each step of each plan, and what they begin with."""
    for nodes, wiped, dead, version in CASES:
        if nodes > 4:
            continue
        fleet = FakeFleet.broken(nodes, wiped, dead, version)
        wish = RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible))
        for _ in range(6):
            yield fleet, wish
            _, plan = planned(fleet, wish)
            if plan is None:
                break
            for step in all_steps(plan):
                fleet.do([step])
                yield fleet, wish
    for fleet in (
        fleet_with_swapped_disks(),
        fleet_with_swapped_disks(5),
        degraded_fleet(5, 2),
        degraded_fleet(5, 2, gone=1),
        serving(),
    ):
        yield fleet, RecoverOptions()
    for running in (True, False):
        for keep in ("open", "finished", "gone"):
            yield fleet_with_failed_join(running=running, keep=keep), RecoverOptions()


@pytest.mark.slow
def test_recover_verify_and_diagnose_agree_after_every_step_of_every_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    count = 0
    for fleet, wish in worlds():
        seen = mark_stale_runs_finished(fleet.survey(), wish)
        told, diagnosed, recovered = three(seen, wish, monkeypatch)
        assert told.exit_code == diagnosed
        assert told.verification.ok is (told.verdict is Verdict.HEALTHY)
        assert (told.exit_code == 0) is (recovered == 0)
        if not decide_next_steps(seen, told.diagnosis):
            assert told.verdict is Verdict.HEALTHY
        count += 1
    assert count > 500


def test_members_with_different_hashes_are_degraded() -> None:
    seen = serving().survey()
    told = diagnose_and_verify(seen, RecoverOptions(), Hashes(30, {"n1": (7, 0), "n2": (8, 0), "n3": (7, 0)}))
    assert (told.verdict, told.diagnosis.remedy) == (Verdict.DEGRADED, Remedy.NONE)
    assert next(finding.code for finding in told.diagnosis.findings) == "not-whole"
    assert decide_next_steps(seen, told.diagnosis).steps
    assert diagnose_and_verify(seen, RecoverOptions()).verdict is Verdict.HEALTHY, (
        "nothing is said of what was not asked"
    )


def test_a_cluster_with_a_dead_member_names_it_and_the_next_command() -> None:
    fleet = serving()
    removed(fleet)
    wish = RecoverOptions(dead=frozenset({"n3"}))
    seen = fleet.survey()
    told = conclude_from_diagnosis(seen, diagnose(seen, wish), same_hashes(seen))
    assert (told.exit_code, told.missing) == (10, ("n3",))
    assert decide_next_steps(seen, told.diagnosis).text == (
        "The cluster is available on only 2 of 3 members. "
        "start n3, then run `fleetrecover recover`. Keep its disk if you can: it may hold lost writes."
    )


def test_a_learner_and_an_unstarted_member_are_listed_as_non_voters() -> None:
    voter, learner, added = surveys.members(1, 2, 3)
    listed = (voter, replace(learner, is_learner=True), replace(added, name=""))
    first = surveys.node(1, status=surveys.status(1, healthy=True, leader=1), members=listed)
    assert non_voter_hosts(surveys.survey(first, surveys.node(2), surveys.node(3))) == ("etcd2", "etcd3")


def test_manual_advice_joins_the_advice_of_errors_and_warnings() -> None:
    seen = serving().survey()

    def of(*found: tuple[Severity, str]) -> list[str]:
        findings = tuple(Finding(severity, None, "some", "so it is", as_advice(advice)) for severity, advice in found)
        return decide_next_steps(seen, Diagnosis(Verdict.DEGRADED, Remedy.NONE, (), findings)).step_texts

    mute, aside = (Severity.WARNING, ""), (Severity.INFO, "clean some day")
    assert of((Severity.WARNING, "stop it"), mute, (Severity.WARNING, "disarm"), aside) == ["stop it", "disarm"]
    assert of(mute, aside)[0].startswith("`recover` cannot fix this")
