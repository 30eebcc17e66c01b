"""The diagnosis when the named or recorded survivor cannot be used, or a member must not be started."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Problem, RunDir, RunManifest, Survey
from fleetrecover.planning.planner import make_plan
from tests.diagnosis.builders import DOWN, off
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import finish
from tests.fakes.surveys import database, members, node, status, survey


def healthy(count: int = 3) -> Survey:
    return survey(
        *(
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in range(1, count + 1)
        )
    )


def test_who_has_applied_what_the_leader_to_be_has_not_is_not_started_with_it() -> None:
    """It would never follow: etcd takes no entry in the place of one that it has applied."""
    ahead = log(1, [(2, 10), (4, 3)], commit=10, voters=(1, 2))
    applied = log(2, [(2, 10), (3, 1)], commit=10, term=4, voters=(1, 2))
    for index, remedy in ((10, Remedy.START), (11, Remedy.RESET)):
        one = node(1, ahead, db=database(5, applied=10), containers=DOWN)
        two = node(2, applied, db=database(5, applied=index), containers=DOWN)
        assert diagnose(survey(one, two), RecoverOptions()).remedy is remedy


@pytest.mark.parametrize("word", ["etcd2", hex_id(2)])
def test_the_word_that_was_typed_is_the_one_to_leave_out(word: str) -> None:
    seen = survey(*healthy(2).nodes, off(3))
    wish = RecoverOptions(frozenset({word, "etcd3"}))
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
    found = diagnose(survey(best, node(2, None, containers=()), away), RecoverOptions())
    if waits:
        assert found.remedy is Remedy.BLOCKED
        assert "etcd3" in found.why
    else:
        assert found.remedy is Remedy.RESET


def test_a_survivor_that_cannot_be_is_left_out() -> None:
    best = node(3, log(3, [(2, 20)]), containers=DOWN)
    empty = [node(n, None, containers=()) for n in (1, 2)]
    found = diagnose(survey(*empty, best), RecoverOptions(survivor="etcd1"))
    assert found.cause is not None
    assert found.cause.advice == "leave --survivor out: etcd3 would be the survivor"
    nobody = diagnose(survey(*empty, off(3)), RecoverOptions(frozenset({"etcd3"}), survivor="etcd1"))
    assert nobody.cause is not None
    assert "leave --survivor out" not in nobody.cause.advice


def test_a_run_that_only_repaired_and_grew_into_a_reset_that_is_over_has_no_survivor_to_look_up() -> None:
    """Its pin names nobody: none is looked for in the inventory when the run is closed."""
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    run = "r20260103T000000Z-beef"
    pin = RunManifest(run, "fake", "", "2026-01-03T00:00:00Z", Remedy.RESET.value)
    fleet.node("n1").keeps[run] = RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", pin, containers=True)
    seen = fleet.survey()
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run=run, started="")
    assert plan is not None
    assert plan.survivor is None
