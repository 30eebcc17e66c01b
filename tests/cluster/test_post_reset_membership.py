"""The membership of an unfinished reset or reseed after further losses, and how the run continues."""

import re
from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.interrupted import (
    is_seeded_and_survivor_gone,
    post_reset_membership,
    seeded_nodes,
    was_survivor_disk_replaced,
    was_survivor_lost_after_undo,
)
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.data_advice import lost_survivor_advice
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, RESET, NodeFacts, Survey
from tests.cluster.builders import (
    DEAD_SURVIVOR,
    SURVIVOR_PROOF,
    reseed_run_dir,
    reset_survivor,
    seeded_node,
    staged_node,
    wiped_survivor,
    with_member_name,
)
from tests.fakes.logs import log
from tests.fakes.nodes import make_container
from tests.fakes.recovery import RUN
from tests.fakes.surveys import node, survey

RESEEDS = ActiveRun(RUN, "etcd1", "reset", True, ("etcd1", "etcd2", "etcd3"), "", (), method=RESEED)


# --- who votes since the reset ---


def test_there_is_a_post_reset_membership_only_for_an_unhealthy_survivor_with_other_voters() -> None:
    others = (node(2), node(3))
    assert post_reset_membership(survey(reset_survivor(), *others), frozenset(), RUN, "etcd1") is not None
    for alone in (reset_survivor(healthy=True), reset_survivor(voters=(1,)), reset_survivor(proof=None)):
        assert post_reset_membership(survey(alone, *others), frozenset(), RUN, "etcd1") is None


@pytest.mark.parametrize(
    ("three", "dead", "at_hand", "away", "enough"),
    [
        (node(3), "", ["etcd2", "etcd3"], [], True),
        (node(3, reachable=False, cli_version=None), "", ["etcd2"], [3], True),
        (node(3), "etcd3", ["etcd2"], [], True),
        (node(3, run_dirs=(reseed_run_dir(RESET, undone=True),)), "", ["etcd2"], [], True),
    ],
    ids=["at hand", "away", "declared dead", "taken out by an undo"],
)
def test_each_added_voter_is_reachable_or_awaited_unless_it_is_dead_or_undone(
    three: NodeFacts, dead: str, at_hand: list[str], away: list[int], enough: bool
) -> None:
    found = post_reset_membership(survey(reset_survivor(), node(2), three), frozenset({dead} - {""}), RUN, "etcd1")
    assert found is not None
    assert ([*found.at_hand], [member.id for member in found.away], found.can_form_quorum) == (at_hand, away, enough)
    assert not found.is_quorum_lost_for_good


def test_voters_without_a_host_are_awaited_and_quorum_is_lost_once_they_are_declared_dead() -> None:
    seen = survey(reset_survivor(voters=(1, 2, 98, 99)), node(2))
    found = post_reset_membership(seen, frozenset(), RUN, "etcd1")
    assert found is not None and [member.id for member in found.away] == [98, 99]
    assert (found.voters, found.can_form_quorum, found.is_quorum_lost_for_good) == (4, False, False)
    found = post_reset_membership(seen, frozenset({"62", "63"}), RUN, "etcd1")
    assert found is not None and found.is_quorum_lost_for_good


def test_a_reseeded_voter_that_lost_its_data_no_longer_counts() -> None:
    """It may have voted with that data, unlike a member that a reset has just added."""
    for method, two, at_hand in (
        (RESET, node(2), ["etcd2"]),
        (RESEED, node(2), []),
        (RESEED, staged_node(2), ["etcd2"]),
        (RESEED, seeded_node(2), ["etcd2"]),
    ):
        found = post_reset_membership(survey(reset_survivor(method=method), two), frozenset(), RUN, "etcd1")
        assert found is not None and [*found.at_hand] == at_hand


# --- who goes on from a reseed whose survivor is gone ---


@pytest.mark.parametrize(
    ("there", "has"),
    [
        (seeded_node(), True),
        (seeded_node(original=False, no_data=True), True),
        (seeded_node(original=False), False),
        (seeded_node(partial=True), False),
        (seeded_node(finished=True), False),
        (seeded_node(term=MARGIN - 1), False),
        (replace(seeded_node(), data=node(2).data), False),
        (replace(seeded_node(), cli_version=None), False),
        (staged_node(), True),
        (staged_node(finished=True), False),
        (staged_node(work=False), False),
        (replace(staged_node(), data=seeded_node().data), False),
        (replace(staged_node(), cli_version=None), False),
        (node(2), False),
    ],
    ids=[
        *("in place", "where nothing was", "where something else lies", "being copied", "of a run that is over"),
        *("of a lower term", "whose data is gone", "with a silent engine", "ready", "of a run that is over, too"),
        *("not made", "not moved aside", "ready, with a silent engine", "of no run"),
    ],
)
def test_a_node_is_seeded_if_the_open_reseeds_data_is_installed_or_staged(there: NodeFacts, has: bool) -> None:
    assert seeded_nodes(survey(node(1), there), RUN) == ((there,) if has else ())


KEPT: dict[str, Any] = {"original": True, "proof": SURVIVOR_PROOF}


@pytest.mark.parametrize(
    ("first", "others", "is_so"),
    [
        (node(1), (), True),
        (replace(node(1), data=None), (), False),
        (replace(node(1), reachable=False, cli_version=None), (seeded_node(),), False),
        (wiped_survivor(), (), True),
        (reset_survivor(method=RESEED, original=False, proof=None), (), False),
        (reset_survivor(method=RESEED, original=False, proof=None), (staged_node(),), True),
        (wiped_survivor(undone=True), (seeded_node(),), False),
        (wiped_survivor(partial=True), (seeded_node(),), False),
        (wiped_survivor(parted=True), (seeded_node(),), False),
        (wiped_survivor(**KEPT), (seeded_node(), staged_node()), True),
        (wiped_survivor(**KEPT), (staged_node(),), False),
        (wiped_survivor(original=True), (seeded_node(),), False),
        (reset_survivor(method=RESEED), (seeded_node(),), False),
    ],
    ids=[
        *(
            "no trace of the run",
            "nobody could look",
            "away",
            "an empty disk",
            "other data",
            "other data, made for others",
        ),
        *("undone", "being copied", "its WAL apart", "lost what was put in place", "which nobody has in place yet"),
        *("before it was proven", "as it should be"),
    ],
)
def test_the_survivor_is_replaced_if_its_host_no_longer_has_the_runs_data(
    first: NodeFacts, others: tuple[NodeFacts, ...], is_so: bool
) -> None:
    assert was_survivor_disk_replaced(survey(first, *others), RESEEDS) is is_so


def test_the_survivor_is_lost_if_the_data_that_an_undo_restored_is_gone() -> None:
    for first, lost in (
        (wiped_survivor(undone=True), True),
        (wiped_survivor(undone=True, original=True), False),
        (wiped_survivor(), False),
        (reset_survivor(undone=True, original=False), False),
        (node(1), False),
        (replace(wiped_survivor(undone=True), reachable=False, cli_version=None), False),
    ):
        assert was_survivor_lost_after_undo(survey(first, node(2)), RESEEDS) is lost


def test_a_reseed_outlives_its_survivor_only_if_every_copy_is_installed() -> None:
    here = survey(node(1), seeded_node(2), seeded_node(3))
    half = survey(node(1), seeded_node(2), staged_node(3))
    assert is_seeded_and_survivor_gone(here, frozenset(), RESEEDS) and not is_seeded_and_survivor_gone(
        half, frozenset(), RESEEDS
    )
    assert not is_seeded_and_survivor_gone(here, frozenset(), replace(RESEEDS, method=RESET)), (
        "a reset gives nobody its data"
    )
    assert not is_seeded_and_survivor_gone(survey(node(1), node(2)), DEAD_SURVIVOR, RESEEDS)
    there = survey(reset_survivor(method=RESEED), seeded_node(2), seeded_node(3))
    assert is_seeded_and_survivor_gone(there, DEAD_SURVIVOR, RESEEDS) and not is_seeded_and_survivor_gone(
        there, frozenset(), RESEEDS
    )


AWAY = replace(node(1), reachable=False, cli_version=None)


@pytest.mark.parametrize(
    ("seen", "dead", "method", "told"),
    [
        (
            survey(wiped_survivor(undone=True), node(2)),
            DEAD_SURVIVOR,
            RESEED,
            "finishes the undo on the other hosts; then",
        ),
        (
            survey(wiped_survivor(undone=True), staged_node(2)),
            DEAD_SURVIVOR,
            RESEED,
            "its data is already staged on etcd2. Install it: `ssh",
        ),
        (
            survey(node(1), node(2)),
            DEAD_SURVIVOR,
            RESEED,
            "`fleetrecover undo .* --accept-loss unknown` restores the data",
        ),
        (
            survey(AWAY, node(2)),
            frozenset(),
            RESEED,
            "bring etcd1 back; or, if it is gone for good: `fleetrecover undo",
        ),
        (
            survey(AWAY, staged_node(2)),
            frozenset(),
            RESET,
            "bring etcd1 back; or, if it is gone for good: `fleetrecover undo",
        ),
        (
            survey(reset_survivor(method=RESEED), replace(node(2), reachable=False, cli_version=None)),
            frozenset(),
            RESEED,
            "bring etcd1 back, or `fleetrecover undo .*` and start again with another survivor",
        ),
        (survey(AWAY, staged_node(2)), frozenset(), RESEED, r"powered off, `.* --dead etcd1` .* of its data on etcd2$"),
        (survey(AWAY, staged_node(2), staged_node(3)), frozenset(), RESEED, r"of its data on etcd2, etcd3$"),
        (
            survey(AWAY, seeded_node(2), staged_node(3)),
            DEAD_SURVIVOR,
            RESEED,
            r"staged on etcd2, etcd3\. Install it: `ssh 10\.0\.0\.3 [^`]*`; then",
        ),
        (survey(node(1), staged_node(2)), frozenset(), RESEED, "its data is already staged on etcd2"),
    ],
    ids=[
        *("undone there", "undone there alone", "replaced", "away", "away in a reset", "there", "away, and given"),
        *("given to two", "declared dead", "replaced, and given"),
    ],
)
def test_the_advice_for_a_missing_survivor_depends_on_where_its_data_is_left(
    seen: Survey, dead: frozenset[str], method: str, told: str
) -> None:
    assert re.search(told, lost_survivor_advice(seen, dead, replace(RESEEDS, method=method)))


def test_a_survivor_with_the_term_of_an_earlier_reseed_is_not_replaced() -> None:
    assert not was_survivor_disk_replaced(survey(seeded_node(1, original=False, no_data=True), node(2)), RESEEDS)


def test_the_staged_copy_is_advised_if_the_survivor_lost_its_data_after_an_undo() -> None:
    seen = survey(node(1, run_dirs=(reseed_run_dir(undone=True),)), staged_node())
    assert lost_survivor_advice(seen, frozenset(), RESEEDS).startswith("its data is already staged on etcd3")


@pytest.mark.parametrize(("name", "called", "word"), [("etcd2", "member 9", "9"), ("old", "old", "old")])
@pytest.mark.parametrize(
    ("method", "so"),
    [
        (RESET, "without {}, added as a voter after etcd1 was reset"),
        (RESEED, "without {}, reseeded from etcd1 as a voter"),
    ],
)
def test_a_new_host_is_not_taken_for_the_lost_voter_whose_name_it_has(
    name: str, called: str, word: str, method: str, so: str
) -> None:
    """It has another address and an empty disk, and it answers."""
    first = replace(reset_survivor(method=method), log=with_member_name(log(1, [(2, 9)], voters=(1, 9)), name, 9))
    found = diagnose(survey(first, node(2, containers=(make_container(2, 2),))), RecoverOptions()).cause
    assert found is not None and found.node is None
    assert found.message == f"there is no quorum {so.format(called)}"
    assert found.advice.endswith(f"`fleetrecover recover --dead {word}`; writes since the {method} are preserved")
