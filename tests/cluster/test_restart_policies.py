"""A container's original restart policy, after runs have changed it."""

import pytest

from fleetrecover.cluster.instances import original_restart_policy, replacement_restart_policy
from tests.cluster.builders import reset_run_dir
from tests.fakes.surveys import container, node

ID, ASIDE = container().id, "etcd.fleetrecover-r1"


def test_after_all_runs_are_finished_the_current_policy_is_the_original() -> None:
    first = reset_run_dir("r1", finished=True, policies={ID: "always"}, names={ID: "etcd"})
    second = reset_run_dir("r2", finished=True, policies={ID: "no"}, names={ID: ASIDE})
    own = container(restart_policy="unless-stopped")
    assert original_restart_policy(node(1, containers=(own,), run_dirs=(first, second)), own) == "unless-stopped"


def test_a_policy_recorded_while_another_run_had_fenced_the_container_is_ignored() -> None:
    own = container("exited", name=ASIDE, restart_policy="no")
    later = reset_run_dir("r2", policies={ID: "no"}, names={ID: ASIDE})
    assert original_restart_policy(node(1, containers=(own,), run_dirs=(later,)), own) == "always"


@pytest.mark.parametrize(("has", "meant"), [("no", "always"), ("unless-stopped", "unless-stopped")])
def test_a_fenced_container_without_a_record_gets_a_policy_that_restarts_it(has: str, meant: str) -> None:
    own = container("exited", name=ASIDE, restart_policy=has)
    assert original_restart_policy(node(1, containers=(own,)), own) == meant


@pytest.mark.parametrize(
    ("forced", "has", "gets"),
    [(True, "no", "always"), (True, "", "always"), (True, "on-failure", "on-failure"), (False, "no", "no")],
)
def test_only_the_replacement_of_a_forced_container_without_a_policy_gets_always(
    forced: bool, has: str, gets: str
) -> None:
    own = container(forced=forced, restart_policy=has)
    assert replacement_restart_policy(node(1, containers=(own,)), own) == gets
