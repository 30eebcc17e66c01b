"""Which containers created by runs are leftovers for the current run."""

import pytest

from fleetrecover.cluster.instances import find_leftover_containers
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Role
from tests.fakes.surveys import container, node


@pytest.mark.parametrize(
    ("role", "run", "resets", "left"),
    [
        (Role.ISOLATED, "r1", True, True),
        (Role.ISOLATED, "r2", True, False),
        (Role.ISOLATED, "r2", False, True),
        (Role.JOINING, "r2", False, False),
        (Role.JOINING, None, False, False),
    ],
)
def test_a_container_is_a_leftover_if_a_run_created_it_and_the_current_run_does_not_need_it(
    role: Role, run: str | None, resets: bool, left: bool
) -> None:
    made = container(labels={ROLE_LABEL: role.value} | ({RUN_LABEL: run} if run else {}))
    assert find_leftover_containers(node(1, containers=(made,)), "r2", resets=resets) == ((made,) if left else ())
