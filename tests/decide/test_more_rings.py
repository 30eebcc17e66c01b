"""Nights in which an operator went in a ring, or was let do harm, found by drawing worlds; each with the line that ends it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.decide.diagnosis import diagnose
from fleetrecover.decide.plan import make_plan
from fleetrecover.decide.same_machine import same_machine
from fleetrecover.decide.sides import never_written
from fleetrecover.decide.survivor import Choice, ProofKind, choose_survivor
from fleetrecover.decide.words import Remedy, Wish
from fleetrecover.errors import Refused
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Keep, Pin, Problem, Role, Survey
from tests.diagnosis.test_diagnose import DOWN, off
from tests.fakes.logs import candidate, log
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.planning.test_planner import PATHS, degraded, of
from tests.planning.test_resume import finish


def test_a_stopped_member_with_the_force_flag_makes_room_for_the_one_that_is_rebuilt() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, Wish())
    three = fleet.node("n3")
    assert three.container is not None
    three.container = replace(three.container, forced=True, state="exited")
    seen = fleet.survey()
    plan = make_plan(seen, diagnose(seen, Wish()), Wish(), run="r20260102T000000Z-beef", started="")
    assert plan is not None
    kinds = [type(step) for step in plan.steps if step.node == "n3"]
    assert kinds.index(s.Fence) < kinds.index(s.StartRebuilt)


@pytest.mark.parametrize("state", ["running", "exited"])
def test_what_was_rebuilt_without_the_flag_gets_its_policy_back(state: str) -> None:
    """It was taken by hand, as a hint had said; every later look missed it, and nothing gave it back."""
    fleet = FakeFleet.broken(3)
    finish(fleet, Wish())
    run = "r20260102T000000Z-beef"
    seen = fleet.survey()
    one = seen.node("n1")
    [own] = one.containers
    labels = {RUN_LABEL: run, ROLE_LABEL: Role.MEMBER.value}
    kept = replace(own, id="forced", name=f"etcd.fleetrecover-{run}", forced=True, state="exited", restart_policy="no")
    rebuilt = replace(own, id="rebuilt", labels=labels, state=state, restart_policy="no")
    keep = Keep(
        run, PATHS.root, Pin(run, "fake", "", "", Remedy.REPAIR.value), containers=True, names={"forced": "etcd"}
    )
    one = replace(one, containers=(kept, rebuilt), keeps=(replace(keep, policies={"forced": "always"}),))
    if state == "exited":
        one = replace(one, status=None, members=None)
    seen = replace(seen, nodes=(one, *seen.nodes[1:]))
    plan = make_plan(seen, diagnose(seen, Wish()), Wish(), run=run, started="")
    assert plan is not None
    given = [step for step in plan.steps if isinstance(step, s.RestorePolicy)]
    assert [(step.node, step.name, step.restart_policy) for step in given] == [("n1", "etcd", "always")]


def test_an_emptied_disk_that_is_tried_again_and_again_may_begin_anew_meanwhile() -> None:
    """What it has written by the time it is stopped is moved away, else the joiner would start on it."""
    fleet = degraded(3, 1)
    three = fleet.node("n3")
    assert three.container is not None
    three.container = replace(three.container, state="restarting")
    steps = [step for step in of(fleet).steps if step.node == "n3"]
    assert [type(step) for step in steps if isinstance(step, s.Fence | s.KeepData | s.AddMember)] == [
        s.Fence,
        s.KeepData,
        s.AddMember,
    ]
    assert [step.part for step in steps if isinstance(step, s.KeepData)] == ["discarded-unread"]


def test_a_joiner_on_data_that_it_cannot_go_on_with_is_taken_away_first() -> None:
    fleet = degraded(3, 1)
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
    plan = make_plan(seen, diagnose(seen, Wish()), Wish(), run=run, started="")
    assert plan is not None
    kinds = [type(step) for step in plan.steps if step.node == "n3"]
    assert kinds.index(s.RemoveLeftover) < kinds.index(s.KeepData) < kinds.index(s.AddMember)


def test_who_has_applied_what_the_leader_to_be_has_not_is_not_started_with_it() -> None:
    """It would never follow: etcd takes no entry in the place of one that it has applied."""
    ahead = log(1, [(2, 10), (4, 3)], commit=10, voters=(1, 2))
    applied = log(2, [(2, 10), (3, 1)], commit=10, term=4, voters=(1, 2))
    for index, remedy in ((10, Remedy.START), (11, Remedy.RESET)):
        one = node(1, ahead, db=database(5, applied=10), containers=DOWN)
        two = node(2, applied, db=database(5, applied=index), containers=DOWN)
        assert diagnose(survey(one, two), Wish()).remedy is remedy


def test_what_an_earlier_run_left_in_the_way_of_one_that_is_started_is_no_reason_to_start_it_twice() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, Wish())
    seen = fleet.survey()
    three = seen.node("n3")
    labels = {RUN_LABEL: "r20251231T000000Z-0ld1", ROLE_LABEL: Role.JOINING.value}
    joiner = replace(three.containers[0], id="j", labels=labels, state="exited")
    own = replace(three.containers[0], name="etcd.fleetrecover-r20251231T000000Z-0ld1", state="exited")
    three = replace(three, containers=(own, joiner), status=None, members=None)
    plan = make_plan(
        ill := replace(seen, nodes=(*seen.nodes[:2], three)), diagnose(ill, Wish()), Wish(), run="r2", started=""
    )
    assert plan is not None
    assert [type(step) for step in plan.steps if step.node == "n3"].count(s.StartOriginal) == 1


def healthy(count: int = 3) -> Survey:
    return survey(
        *(
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in range(1, count + 1)
        )
    )


@pytest.mark.parametrize("word", ["etcd2", hex_id(2)])
def test_the_word_that_was_typed_is_the_one_to_leave_out(word: str) -> None:
    seen = survey(*healthy(2).nodes, off(3))
    wish = Wish(frozenset({word, "etcd3"}))
    with pytest.raises(Refused, match="etcd2 was declared dead") as told:
        make_plan(seen, diagnose(seen, wish), wish, run="r20260102T000000Z-beef", started="")
    assert told.value.hint == f"leave out --dead {word}"


@pytest.mark.parametrize(
    ("kind", "removed", "waits"),
    [
        ("login", (), True),
        ("sudo", (), True),
        ("host-key", (), True),
        ("unreachable", (), False),
        ("unreachable", (3,), True),
    ],
)
def test_a_host_that_we_cannot_see_may_serve_though_the_best_log_has_removed_its_member(
    kind: str, removed: tuple[int, ...], waits: bool
) -> None:
    """One that was forced by hand after it had been removed: nothing is reset beside it unseen.

    Of a removed member only the id is known, so a silent host may be it; where none was removed, it was never a member.
    """
    away = replace(off(3), problem=Problem(kind, "etcd3: it says no"))
    best = node(1, log(1, [(2, 20)], voters=(1, 2), removed=removed), db=database(1), containers=DOWN)
    found = diagnose(survey(best, node(2, None, containers=()), away), Wish())
    if waits:
        assert found.remedy is Remedy.BLOCKED
        assert "etcd3" in found.why
    else:
        assert found.remedy is Remedy.RESET


# --- emptied, and begun anew, with a snapshot of nothing ---


def begun(snapshot: int, *, writes: int = 0) -> Log:
    return log(1, [(1, 5), (4, 7)], voters=(1,), removed=(2, 3, 4, 5), snapshot=(1, snapshot), writes=writes)


@pytest.mark.parametrize(
    ("snapshot", "writes", "proof"), [(5, 0, "best"), (6, 0, "all"), (5, 1, "all"), (0, 0, "best")]
)
def test_a_snapshot_of_the_first_members_alone_tells_of_no_write(snapshot: int, writes: int, proof: str) -> None:
    choice = choose_survivor([candidate(begun(snapshot, writes=writes))], {})
    assert isinstance(choice, Choice)
    assert choice.proof is (ProofKind.BEST if proof == "best" else ProofKind.COMPLETE)


def test_nor_is_it_empty_where_its_database_may_have_been_restored() -> None:
    assert never_written(node(1, begun(5), db=database(1), containers=(container("exited"),)))
    assert not never_written(node(1, begun(5), db=database(9)))
    assert not never_written(node(1, begun(5), db=None)), "its database is not known"
    assert not never_written(node(1, begun(6), db=database(1)))


# --- words, and a run that has no survivor ---


def test_a_survivor_that_cannot_be_is_left_out() -> None:
    best = node(3, log(3, [(2, 20)]), containers=DOWN)
    empty = [node(n, None, containers=()) for n in (1, 2)]
    found = diagnose(survey(*empty, best), Wish(survivor="etcd1"))
    assert found.cause is not None
    assert found.cause.advice == "leave --survivor out: etcd3 would survive"
    nobody = diagnose(survey(*empty, off(3)), Wish(frozenset({"etcd3"}), survivor="etcd1"))
    assert nobody.cause is not None
    assert "leave --survivor out" not in nobody.cause.advice


def test_a_run_that_only_repaired_and_grew_into_a_reset_that_is_over_has_no_survivor_to_look_up() -> None:
    """Its pin names nobody: none is looked for in the inventory when the run is closed."""
    fleet = FakeFleet.broken(3)
    finish(fleet, Wish())
    run = "r20260103T000000Z-beef"
    pin = Pin(run, "fake", "", "2026-01-03T00:00:00Z", Remedy.RESET.value)
    fleet.node("n1").keeps[run] = Keep(run, f"/var/lib/etcd.fleetrecover/{run}", pin, containers=True)
    seen = fleet.survey()
    plan = make_plan(seen, diagnose(seen, Wish()), Wish(), run=run, started="")
    assert plan is not None
    assert plan.survivor is None


def test_of_two_that_claim_to_be_one_member_an_empty_one_is_moved_away_too() -> None:
    """To stop it is not enough: it would still be counted as the member."""
    said = replace(status(1, healthy=True, leader=1), revision=1)
    empty = node(1, log(1, [(1, 3), (3, 4)], salt=9, writes=0), status=said, db=database(1))
    full = node(3, log(1, [(1, 3), (2, 8)], commit=10, writes=6), db=database(7), containers=DOWN)
    found = diagnose(survey(empty, off(2), full), Wish(frozenset({"etcd2"})))
    assert found.cause is not None
    assert found.cause.code == "same-machine"
    assert found.cause.advice.startswith('to go on from etcd3: `ssh 10.0.0.1 "docker stop -t 30 etcd && mv ')
    assert "to go on from etcd1" not in found.cause.advice


def test_all_copies_of_a_member_are_moved_away_by_one_line() -> None:
    """They were told one after another (a night on the lab). Never what may be the member's own data, or better."""
    down = (container("exited"),)
    one, two, three = (node(n, log(1, [(2, 9)]), containers=down) for n in (1, 2, 3))
    assert three.data is not None
    both = 'for host in 10.0.0.2 10.0.0.3; do ssh $host "mv /var/lib/etcd/member /var/lib/etcd/member.copy"; done'
    alone = 'ssh 10.0.0.2 "mv /var/lib/etcd/member /var/lib/etcd/member.copy"'
    for third, line in (
        (three, both),
        (replace(three, log=log(1, [(2, 12)])), alone),
        (replace(three, log=log(1, [(1, 2), (3, 7)])), alone),
        (replace(three, data=replace(three.data, has_member=False)), alone),
        (node(3, log(3, [(2, 9)]), containers=down), alone),
    ):
        assert f"etcd1 is where its peer URL leads: `{line}`" in same_machine(survey(one, two, third))[0].advice
    known: dict[str, Any] = {"machine": "m", "boot": "b", "hostname": "h"}
    twice = survey(replace(one, **known), two, replace(three, **known))
    assert f"`{alone}`" in same_machine(twice)[0].advice, "one machine under two names"
