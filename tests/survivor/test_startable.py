"""Which members can be started as they are, and which must be accounted for first."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

import fleetrecover.survivor.startable as module
from fleetrecover.cluster.members import members_of_configuration
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis import quorum_lost
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.quorum_lost import block_if_start_is_obstructed
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import ConfChange
from fleetrecover.facts import NodeFacts, Problem
from fleetrecover.survivor.accounting import find_unaccounted_voters
from fleetrecover.survivor.evidence import build_survivor_candidates
from fleetrecover.survivor.startable import find_startable_hosts
from tests.fakes.logs import configuration, log
from tests.fakes.surveys import container, node, survey
from tests.survivor.builders import COMPLETE_CHOICE

FOUR = (1, 2, 3, 4)


def database(applied: int) -> DbFacts:
    return DbFacts(4096, 7, 4096, applied, 2, 10, -1, -1, None, (), frozenset(), "3.4.0", "", (), False, ())


def stopped(number: int, found: Log | None = None, **more: Any) -> NodeFacts:
    return node(number, found, **{"containers": (container("exited"),), **more})


def ready(*nodes: NodeFacts, aside: Sequence[str] = (), dead: Sequence[str] = ()) -> tuple[str, ...]:
    looked = survey(*nodes)
    best = next(each.log for each in nodes if each.log is not None)
    known = members_of_configuration(looked, best.configuration_at_end)
    return find_startable_hosts(looked, RecoverOptions(frozenset(dead)), known, frozenset(aside))


def three(**more: Any) -> list[NodeFacts]:
    return [stopped(n, log(n, [(2, 20)]), **(more if n == 2 else {})) for n in (1, 2, 3)]


def judged(*nodes: NodeFacts, dead: Sequence[str] = ()) -> Diagnosis:
    return diagnose(survey(*nodes), RecoverOptions(frozenset(dead)))


def test_intact_voters_with_their_data_in_place_are_startable() -> None:
    assert ready(*three()) == ("etcd1", "etcd2", "etcd3")
    assert ready(*three(), aside=["etcd3"]) == ("etcd1", "etcd2")
    assert ready(*three(), dead=["etcd1"]) == ("etcd2", "etcd3")
    assert ready(*three(), dead=["2"]) == ("etcd1", "etcd3")
    there = stopped(2).data
    assert there is not None and not there.has_member
    assert ready(*three(data=there)) == ("etcd1", "etcd3"), "its log was read where it lies aside"
    assert ready(*three(cli_version=None)) == ("etcd1", "etcd3"), "nothing can be started there"


def test_a_container_that_forces_a_new_cluster_is_not_started() -> None:
    forced = (container("exited", forced=True),)
    assert ready(*three(containers=forced)) == ("etcd1", "etcd3")


def test_a_host_with_another_members_data_is_not_started() -> None:
    swapped = [stopped(1, log(1, [(2, 20)])), stopped(2, log(3, [(2, 20)])), stopped(3, log(2, [(2, 20)]))]
    looked = survey(*swapped)
    known = tuple(
        replace(member, host=f"etcd{member.id}")
        for member in members_of_configuration(looked, log(1, [(2, 20)]).configuration_at_end)
    )
    assert find_startable_hosts(looked, RecoverOptions(), known) == ("etcd1",)


@pytest.mark.parametrize(("applied", "expected"), [(19, True), (20, True), (21, False)])
def test_a_database_ahead_of_its_log_is_neither_started_nor_evidence(applied: int, expected: bool) -> None:
    nodes = three(db=database(applied))
    assert ("etcd2" in ready(*nodes)) is expected
    found = {each.host: each for each in build_survivor_candidates(survey(*nodes), RecoverOptions())}
    assert (found["etcd2"].usable, found["etcd2"].honest) == (expected, expected)


# --- an uncommitted membership change ---


def removing(number: int) -> Log:
    """Four voters, and the removal of the fourth, undecided, at the end."""
    removal = ConfChange(20, 2, "remove", 4)
    return log(number, [(2, 20)], commit=19, voters=FOUR, above=[removal], voters_at_end=(1, 2, 3))


def test_two_members_are_no_quorum_while_the_removal_of_the_fourth_is_uncommitted() -> None:
    """etcd starts with the committed membership, which needs three of four voters."""
    one, two = stopped(1, removing(1)), stopped(2, log(2, [(2, 19)], voters=FOUR))
    found = judged(one, two, stopped(3), stopped(4), dead=["etcd3", "etcd4"])
    assert (found.remedy, found.startable) == (Remedy.RESET, ())
    assert ready(one, two, stopped(3, log(3, [(2, 19)], voters=FOUR))) == ("etcd1", "etcd2", "etcd3")


def test_a_member_whose_removal_is_uncommitted_must_be_accounted_for() -> None:
    one, two = stopped(1, removing(1)), stopped(2, log(2, [(2, 19)], voters=FOUR))
    away = node(4, reachable=False, cli_version=None, containers=())
    found = judged(one, two, stopped(3), away)
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert "etcd4" in found.why
    assert judged(one, two, stopped(3), away, dead=["etcd4"]).remedy is Remedy.RESET


def test_a_member_with_an_uncommitted_removal_and_no_host_can_be_declared_dead() -> None:
    one, two = stopped(1, removing(1)), stopped(2, log(2, [(2, 19)], voters=FOUR))
    looked = survey(one, two, stopped(3))
    known = members_of_configuration(looked, removing(1).configuration_at_end)
    assert find_unaccounted_voters(looked, RecoverOptions(), known) == ("etcd4",)
    assert find_unaccounted_voters(looked, RecoverOptions(frozenset({"4"})), known) == ()
    assert diagnose(looked, RecoverOptions(frozenset({"etcd4"}))).remedy is Remedy.RESET


# --- its own configuration ---


def holding(voters: Sequence[int], at_end: Sequence[int]) -> Log:
    found = log(1, [(2, 20)])
    return replace(found, configuration=configuration(voters), configuration_at_end=configuration(at_end))


def test_a_member_whose_own_wal_has_an_incompatible_membership_is_not_started() -> None:
    """It could serve its own history regardless of the leader that the others elect."""
    others = [stopped(n, log(n, [(2, 22)])) for n in (2, 3)]
    known = members_of_configuration(survey(*others), log(2, [(2, 22)]).configuration_at_end)
    known = tuple(replace(member, host=f"etcd{member.id}") for member in known)
    alone = stopped(1, holding((1,), (1,)))
    stranger = stopped(1, holding((2, 3), (1, 2, 3)))
    assert find_startable_hosts(survey(stranger, *others), RecoverOptions(), known) == ("etcd2", "etcd3")
    minority = stopped(1, holding((1, 8, 9), (1, 2, 3)))
    assert find_startable_hosts(survey(minority, *others), RecoverOptions(), known) == ("etcd2", "etcd3")
    assert find_startable_hosts(survey(alone, *others), RecoverOptions(), known) == ("etcd2", "etcd3")


def test_rolled_back_members_are_not_started_beside_the_member_with_the_data() -> None:
    full = stopped(1, log(1, [(2, 900)], commit=900))
    behind = [stopped(n, log(n, [(2, 20)], commit=20)) for n in (2, 3)]
    found = judged(full, *behind)
    assert (found.remedy, found.startable) == (Remedy.RESET, ("etcd1",))
    assert found.choice is not None and found.choice.survivor == "etcd1"


def test_learners_and_members_with_a_corrupt_database_are_not_started() -> None:
    learning = [stopped(n, log(n, [(2, 20)], voters=(1, 2), learners=(3,))) for n in (1, 2, 3)]
    assert ready(*learning) == ("etcd1", "etcd2")
    assert ready(learning[0], stopped(2), learning[2]) == ("etcd1",), "nor where they are no quorum"
    assert ready(*three(db_problem=Problem("corrupt", "a page is cut off"))) == ("etcd1", "etcd3")


def test_a_member_one_membership_change_behind_may_vote_with_the_others() -> None:
    """The quorums of the two memberships overlap."""
    best = log(1, [(2, 20)], voters=(1, 2, 3), voters_at_end=FOUR)
    others = {2: ("etcd2", log(2, [(2, 19)], voters=(1, 2))), 3: ("etcd3", log(3, [(2, 19)]))}
    assert set(module._filter_electable({1: ("etcd1", best), **others})) == {1, 2, 3}


@pytest.mark.parametrize(
    ("survivor", "with_files", "without", "asked"),
    [
        (None, ("a", "b"), ("a", "b", "c"), None),
        (None, ("a",), ("a", "b"), ("a", "b")),
        (None, ("a",), ("a",), ("etcd1",)),
        ("a", ("a", "b"), ("a", "b"), ("etcd1",)),
    ],
)
def test_files_are_awaited_on_a_startable_quorum_or_else_on_the_survivor(
    survivor: str | None, with_files: Any, without: Any, asked: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quorum_lost, "find_startable_hosts", lambda *_, files=True: with_files if files else without)
    monkeypatch.setattr(quorum_lost, "block_if_etcd_cannot_run", lambda _, hosts, *rest: hosts)
    there = survey(*three())
    known = members_of_configuration(there, configuration((1, 2, 3)))
    assert (
        block_if_start_is_obstructed(
            there, RecoverOptions(survivor=survivor), known, frozenset(), COMPLETE_CHOICE, [], None
        )
        == asked
    )
