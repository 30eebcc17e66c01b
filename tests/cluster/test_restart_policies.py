"""Which restart policy is a container's own, whatever runs have done to it."""

from __future__ import annotations

import pytest

from fleetrecover.cluster.instances import original_restart_policy, replacement_restart_policy
from tests.cluster.builders import keep
from tests.fakes.surveys import container, node

ID, ASIDE = container().id, "etcd.fleetrecover-r1"


def test_after_all_runs_are_over_the_policy_is_the_operators() -> None:
    first = keep("r1", finished=True, policies={ID: "always"}, names={ID: "etcd"})
    second = keep("r2", finished=True, policies={ID: "no"}, names={ID: ASIDE})
    own = container(restart_policy="unless-stopped")
    assert original_restart_policy(node(1, containers=(own,), keeps=(first, second)), own) == "unless-stopped"


def test_what_was_noted_while_another_run_had_it_aside_is_not_its_own() -> None:
    own = container("exited", name=ASIDE, restart_policy="no")
    later = keep("r2", policies={ID: "no"}, names={ID: ASIDE})
    assert original_restart_policy(node(1, containers=(own,), keeps=(later,)), own) == "always"


@pytest.mark.parametrize(("has", "meant"), [("no", "always"), ("unless-stopped", "unless-stopped")])
def test_one_that_was_set_aside_without_a_note_starts_by_itself_again(has: str, meant: str) -> None:
    own = container("exited", name=ASIDE, restart_policy=has)
    assert original_restart_policy(node(1, containers=(own,)), own) == meant


@pytest.mark.parametrize(
    ("forced", "has", "gets"),
    [(True, "no", "always"), (True, "", "always"), (True, "on-failure", "on-failure"), (False, "no", "no")],
)
def test_only_what_had_none_for_the_force_flag_gets_another(forced: bool, has: str, gets: str) -> None:
    own = container(forced=forced, restart_policy=has)
    assert replacement_restart_policy(node(1, containers=(own,)), own) == gets
