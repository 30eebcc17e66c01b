"""The diagnosis when the named or recorded survivor cannot be used, or a member must not be started."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import Problem, RunDir, RunManifest, Survey
from fleetrecover.planning.recovery.planner import make_plan
from tests.diagnosis.builders import DOWN, unreachable_node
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


def test_a_member_that_applied_an_entry_which_the_next_leader_lacks_is_not_started() -> None:
    """etcd never replaces an applied entry, so the member could not follow."""
    ahead = log(1, [(2, 10), (4, 3)], commit=10, voters=(1, 2))
    applied = log(2, [(2, 10), (3, 1)], commit=10, term=4, voters=(1, 2))
    for index, remedy in ((10, Remedy.START), (11, Remedy.RESET)):
        one = node(1, ahead, db=database(5, applied=10), containers=DOWN)
        two = node(2, applied, db=database(5, applied=index), containers=DOWN)
        assert diagnose(survey(one, two), RecoverOptions()).remedy is remedy


@pytest.mark.parametrize("word", ["etcd2", hex_id(2)])
def test_the_hint_repeats_the_dead_argument_as_it_was_typed(word: str) -> None:
    seen = survey(*healthy(2).nodes, unreachable_node(3))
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
def test_an_unprobed_host_blocks_a_reset_if_it_may_be_a_removed_member(
    kind: str, removed: tuple[int, ...], waits: bool
) -> None:
    """A removed member is known only by its id, and may have been restarted with --force-new-cluster."""
    away = replace(unreachable_node(3), problem=Problem(kind, "etcd3: it says no"))
    best = node(1, log(1, [(2, 20)], voters=(1, 2), removed=removed), db=database(1), containers=DOWN)
    found = diagnose(survey(best, node(2, None, containers=()), away), RecoverOptions())
    if waits:
        assert found.remedy is Remedy.BLOCKED
        assert "etcd3" in found.why
    else:
        assert found.remedy is Remedy.RESET


def test_the_advice_for_an_ineligible_survivor_is_to_omit_the_option() -> None:
    best = node(3, log(3, [(2, 20)]), containers=DOWN)
    empty = [node(n, None, containers=()) for n in (1, 2)]
    found = diagnose(survey(*empty, best), RecoverOptions(survivor="etcd1"))
    assert found.cause is not None
    assert found.cause.advice == "leave --survivor out: etcd3 would be the survivor"
    nobody = diagnose(survey(*empty, unreachable_node(3)), RecoverOptions(frozenset({"etcd3"}), survivor="etcd1"))
    assert nobody.cause is not None
    assert "leave --survivor out" not in nobody.cause.advice


def test_a_run_whose_manifest_names_no_survivor_is_closed_without_one() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    run = "r20260103T000000Z-beef"
    manifest = RunManifest(run, "fake", "", "2026-01-03T00:00:00Z", Remedy.RESET.value)
    fleet.node("n1").run_dirs[run] = RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", manifest, containers=True)
    seen = fleet.survey()
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run=run, started="")
    assert plan is not None
    assert plan.survivor is None
