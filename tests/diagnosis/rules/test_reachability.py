"""The findings and the advice for unreachable hosts and members."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.members import ClusterMember, members_of_configuration
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding
from fleetrecover.diagnosis.rules.reachability import (
    Again,
    disconnected_voter_advice,
    unaccounted_voters_finding,
    unreachable_host_finding,
    unreachable_member_finding,
    unreachable_survivor_finding,
)
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Problem, Survey
from tests.cluster.builders import with_member_name
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import node, status, survey

FIRST = node(1, log(1, [(2, 20)]))
CLOSED = replace(unreachable_node(2), problem=Problem("login", "it does not let op in", "see its keys"))
UNREADABLE = replace(node(2, log(2, [(2, 20)])), log=None)
LET_IN = "fix the login to etcd2: see its keys"
OR_REPLACED = ", then run the same command again. If a firewall or another machine answers there, "
OR_REPLACED += "remove etcd2 from the inventory, then run `fleetrecover diagnose`"
NO_HOST_HAS = "no host has the data of etcd9: find its disk; or, if it was overwritten or is gone for good: "


def members(there: Survey, *voters: int) -> tuple[ClusterMember, ...]:
    return members_of_configuration(there, configuration(voters))


@pytest.mark.parametrize(
    ("nodes", "away", "voters", "dead", "advice"),
    [
        (
            [FIRST, node(2), unreachable_node(3)],
            ["etcd3"],
            (1, 2, 3),
            [],
            "make etcd3 reachable; or, if powered off: `fleetrecover recover --dead etcd3`",
        ),
        (
            [FIRST, unreachable_node(2), unreachable_node(3)],
            ["etcd2"],
            (1, 2),
            [],
            "make etcd2 reachable; or, if powered off: `fleetrecover recover --dead etcd2`",
        ),
        ([FIRST, node(2)], ["etcd9"], (1, 2, 9), [], f"{NO_HOST_HAS}`fleetrecover recover --dead etcd9`"),
        (
            [FIRST, node(2), unreachable_node(3)],
            ["etcd9"],
            (1, 2, 9),
            [],
            f"bring etcd3 back: it may have the data of etcd9; {NO_HOST_HAS}`fleetrecover recover --dead etcd9`",
        ),
        (
            [FIRST, node(2), unreachable_node(3)],
            ["etcd9"],
            (1, 2, 9),
            ["etcd3"],
            "if etcd3 still exists, bring it back: it may have the data of etcd9; "
            f"{NO_HOST_HAS}`fleetrecover recover --dead etcd3 --dead etcd9`",
        ),
        (
            [FIRST, UNREADABLE],
            ["etcd9"],
            (1, 2, 9),
            [],
            "the data on etcd2 is unreadable and may belong to etcd9. If it does, or if that member's disk was overwritten or is "
            "gone for good: `fleetrecover recover --dead etcd9`",
        ),
        (
            [node(1), unreachable_node(3)],
            ["etcd3"],
            (1, 3),
            [],
            "make etcd3 reachable: no other member's WAL is readable. If gone for good, only a backup "
            "or a snapshot is left: `fleetrecover snapshot list`",
        ),
        (
            [unreachable_node(1), replace(unreachable_node(2), problem=Problem("x", "y", "try getent"))],
            ["etcd1", "etcd2"],
            (1, 2),
            [],
            "no host responds, so check this machine first (network, gateway, DNS, firewall): try getent",
        ),
        (
            [unreachable_node(1)],
            ["etcd1"],
            (1,),
            [],
            "no host responds, so check this machine first (network, gateway, DNS, firewall): "
            "`fleetrecover survey` shows what was tried",
        ),
        ([FIRST, CLOSED], ["etcd2"], (1, 2), [], LET_IN + OR_REPLACED),
    ],
)
def test_the_advice_for_an_unaccounted_voter_depends_on_why_it_is_missing(
    nodes: list[NodeFacts], away: list[str], voters: tuple[int, ...], dead: list[str], advice: str
) -> None:
    there = survey(*nodes)
    assert unaccounted_voters_finding(there, away, members(there, *voters), dead=frozenset(dead)).advice == advice


def test_the_finding_names_each_unaccounted_voter_and_the_reason() -> None:
    there = survey(FIRST, unreachable_node(2), unreachable_node(3))
    two = unaccounted_voters_finding(there, ["etcd2", "etcd3"], members(there, 1, 2, 3), command="undo r1")
    assert (two.node, two.message) == (
        None,
        "etcd2, etcd3 are unreachable and not declared dead, and may still be running behind a network partition "
        "(etcd2, etcd3: no route to it)",
    )
    assert two.advice.endswith("`fleetrecover undo r1 --dead etcd2 --dead etcd3`")
    one = unaccounted_voters_finding(there, ["etcd9"], members(there, 1, 9))
    assert (one.node, one.message) == (
        "etcd9",
        "etcd9 is on no host of the inventory and not declared dead, and may still be running elsewhere",
    )


REMOVED = "; or, if powered off, remove with `fleetrecover recover --dead {}`"
LED = replace(FIRST, status=status(1, healthy=True, leader=2))


@pytest.mark.parametrize(
    ("nodes", "who", "more", "code", "advice"),
    [
        ([FIRST, unreachable_node(2)], 2, {}, "member-unhealthy", f"bring etcd2 back{REMOVED.format('etcd2')}"),
        (
            [FIRST, unreachable_node(2)],
            2,
            {"name": ""},
            "member-unstarted",
            f"bring etcd2 back{REMOVED.format('etcd2')}",
        ),
        ([FIRST, CLOSED], 2, {}, "member-not-checked", LET_IN + OR_REPLACED),
        ([LED, unreachable_node(2)], 2, {}, "member-unhealthy", "bring etcd2 back"),
        ([FIRST, node(2)], 2, {}, "", ""),
        ([FIRST, replace(unreachable_node(2), status=status(2, healthy=True))], 2, {}, "", ""),
        ([FIRST, node(2)], 9, {}, "member-gone", f"add its host to the inventory{REMOVED.format('etcd9')}"),
        (
            [FIRST, unreachable_node(2)],
            9,
            {},
            "member-gone",
            f"bring etcd2 back: it may have the data of etcd9; add its host to the inventory{REMOVED.format('etcd9')}",
        ),
    ],
)
def test_an_unreachable_member_of_a_live_cluster_is_reported_unless_declared_dead(
    nodes: list[NodeFacts], who: int, more: dict[str, Any], code: str, advice: str
) -> None:
    there = survey(*nodes)
    [member] = (replace(member, **more) for member in members(there, 1, 2, 9) if member.id == who)
    found = unreachable_member_finding(there, member, frozenset())
    assert (("", "") if found is None else (found.code, found.advice)) == (code, advice)
    assert found is None or found.waits
    assert unreachable_member_finding(there, member, frozenset({f"etcd{who}"})) is None
    if who == 9:
        quiet = unreachable_member_finding(there, member, frozenset({"etcd2"}))
        assert quiet is not None and quiet.advice.startswith("add its host")


def listed(number: int, *, learner: bool = False) -> Member:
    return Member(number, f"etcd{number}", (f"https://10.0.0.{number}:2380",), (), learner)


@pytest.mark.parametrize(
    ("members", "names"),
    [
        ([listed(1), listed(2)], ["etcd2"]),
        ([listed(1), listed(2), listed(3)], ["etcd2", "etcd3"]),
        ([listed(1), listed(9)], ["etcd9"]),
        ([listed(1), listed(3, learner=True)], []),
        ([listed(1)], []),
    ],
)
def test_only_unreachable_voters_prevent_adding_a_member(members: Sequence[Member], names: list[str]) -> None:
    told = disconnected_voter_advice(survey(FIRST, unreachable_node(2), unreachable_node(3)), members)
    who, verb = " and ".join(names), "is" if len(names) == 1 else "are"
    assert told == (
        f"etcd accepts no new member until every voter is connected, and {who} {verb} unreachable: bring {who} back; "
        f"or, if powered off: `fleetrecover recover {' '.join(f'--dead {name}' for name in names)}`"
        if names
        else ""
    )


def test_the_advice_for_an_unreachable_non_member_or_survivor_is_to_bring_it_back() -> None:
    there = survey(FIRST, unreachable_node(2), unreachable_node(3))

    def told(found: Finding) -> tuple[str, str, bool]:
        return found.code, found.advice, found.waits

    brings = "then run `fleetrecover recover`"
    assert told(unreachable_host_finding(there, unreachable_node(3))) == (
        "host-not-member",
        f"start etcd3 (keep its disk if you can), {brings}",
        True,
    )
    assert told(unreachable_host_finding(survey(FIRST, CLOSED), CLOSED)) == (
        "host-not-member",
        f"{LET_IN}, {brings}",
        True,
    )
    again = "bring etcd3 back, then run the same command again; or X"
    assert told(unreachable_survivor_finding(there, unreachable_node(3), "X")) == ("no-survivor", again, False)
    assert told(unreachable_survivor_finding(there, CLOSED, "X")) == ("no-survivor", f"{LET_IN}; or X", False)


@pytest.mark.parametrize(
    ("others", "away", "dead", "begins"),
    [
        pytest.param(
            [unreachable_node(3)], ["etcd3", "etcd9"], [], "make etcd3, etcd9 reachable; ", id="asked for once"
        ),
        pytest.param([node(2)], ["etcd9"], ["etcd2"], NO_HOST_HAS, id="called dead, and seen to hold nothing"),
        pytest.param(
            [unreachable_node(2), unreachable_node(3)],
            ["etcd9"],
            ["etcd3"],
            "bring etcd2 back: ",
            id="the silent before the dead",
        ),
        pytest.param(
            [UNREADABLE, unreachable_node(3)], ["etcd3"], [], "make etcd3 reachable; ", id="its own host first"
        ),
    ],
)
def test_the_advice_begins_with_the_host_most_likely_to_have_the_members_data(
    others: list[NodeFacts], away: list[str], dead: list[str], begins: str
) -> None:
    there = survey(FIRST, *others)
    assert unaccounted_voters_finding(there, away, members(there, 1, 3, 9), dead=frozenset(dead)).advice.startswith(
        begins
    )


def test_a_disk_is_not_called_unreadable_while_the_container_runtime_is_down() -> None:
    there = survey(FIRST, replace(UNREADABLE, cli_version=None))
    advice = unaccounted_voters_finding(there, ["etcd9"], members(there, 1, 9)).advice
    assert "it may have the data of etcd9" in advice and "is unreadable" not in advice


def test_a_member_with_the_name_of_a_live_member_is_declared_dead_by_its_id() -> None:
    both = with_member_name(log(1, [(2, 20)], voters=(1, 9)), "default", 1, 9)
    there = survey(node(1, both))
    assert unaccounted_voters_finding(
        there, ["default"], members_of_configuration(there, both.configuration)
    ).advice.endswith("--dead 9`")


@pytest.mark.parametrize(
    ("silent", "who", "words"), [(["a"], "a is", "--dead a"), (["a", "b"], "a, b are", "--dead a --dead b")]
)
def test_the_advice_has_one_dead_option_for_each_awaited_host(silent: list[str], who: str, words: str) -> None:
    told = Again("recover", frozenset()).format_if_gone_clause(silent)
    assert told == f"; if {who} powered off: `fleetrecover recover {words}`"


def test_a_new_host_with_a_lost_members_name_does_not_account_for_that_member() -> None:
    """It has another address and an empty disk."""
    old = with_member_name(log(1, [(2, 20)], voters=(1, 9)), "etcd2", 9)
    there = survey(node(1, old), node(2, containers=(make_container(2, 2),)))
    found = diagnose(there, RecoverOptions()).cause
    assert found is not None and found.message.startswith("member 9 is on no host of the inventory")
    assert found.advice.endswith("`fleetrecover recover --dead 9`")
