"""The revision that a recovery must reach, and the data that the operator chose to discard."""

import pytest

from fleetrecover.cluster.histories import SeenRevision, hosts_discarded_by_run
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.verification import highest_retained_revision
from tests.cluster.builders import reset_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import database, node, survey


@pytest.mark.parametrize(("kind", "hosts"), [("reset", {"etcd2"}), ("repair", set())])
def test_only_a_reset_discards_the_data_that_it_backs_up(kind: str, hosts: set[str]) -> None:
    seen = survey(node(1), node(2, run_dirs=(reset_run_dir("r1", kind, original=True),)))
    assert hosts_discarded_by_run(seen, find_open_run(seen)) == hosts


def test_a_named_survivor_with_less_data_sets_the_revision_to_reach() -> None:
    poorer = node(1, log(1, [(2, 20)]), db=database(10), run_dirs=(reset_run_dir("r1"),))
    seen = survey(poorer, node(2, log(2, [(2, 25)]), db=database(15)), node(3))
    assert highest_retained_revision(seen, diagnose(seen, RecoverOptions(survivor="etcd1"))) == SeenRevision(
        10, "etcd1"
    )
