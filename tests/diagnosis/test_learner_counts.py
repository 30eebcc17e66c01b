"""Messages do not count learners as voters."""

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from tests.fakes.logs import log
from tests.fakes.surveys import node, survey


@pytest.mark.parametrize(
    ("voters", "learners", "here", "said"),
    [
        ((1, 2, 3), (4,), (1, 4), "none of 3 voters"),
        ((2, 3), (1,), (1, 3), "none of 2 voters"),
        ((1, 2), (3, 4), (1, 3, 4), "none of 2 voters"),
    ],
)
def test_only_voters_are_counted(
    voters: tuple[int, ...], learners: tuple[int, ...], here: tuple[int, ...], said: str
) -> None:
    everyone = (*voters, *learners)
    logs = {n: log(n, [(2, 20)], voters=voters, learners=learners) for n in here}
    nodes = [node(n, logs.get(n)) for n in everyone]
    found = diagnose(survey(*nodes), RecoverOptions())
    assert found.remedy is Remedy.RESET
    assert said in found.why
