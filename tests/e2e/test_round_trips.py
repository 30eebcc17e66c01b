"""How many conversations a whole recovery waits for, one after another: counted on real hosts, not timed."""

from contextlib import closing
from itertools import groupby
from pathlib import Path

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.flows.recovery.flow import recover
from fleetrecover.flows.recovery.observe import RecoverEnvironment
from fleetrecover.inventory.loader import load_fleet
from fleetrecover.remote import open_transport
from tests.e2e.conftest import Fleet
from tests.e2e.outages import assert_whole, lose_most
from tests.fakes.counting import Counting, in_series, pause
from tests.fakes.local import Quiet

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1200)]

MOST = 37
"""Round trips of a reseed. A poll counts once, and so does reading a database level by level."""
FOR_THE_BUMP = 16
"""Additional round trips of a revision bump: two more boots, and the patch with its read-back."""
FOR_ROLLING_SNAPSHOTS = 3
"""RKE's snapshot container is started again at the end: the run's record is read, it is started, and it is checked."""
FOR_RETENTION = 3
"""Once the cluster takes writes, the new data is recorded, the snapshots ahead of it are marked, and the schedules are read."""


@pytest.mark.slow
@pytest.mark.parametrize(("members", "keep"), [(3, False), (5, True)])
def test_a_reseed_stays_within_its_round_trip_budget(
    fleet: Fleet, members: int, keep: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, tool = fleet(members, "3.4.23")
    acknowledged, _, lost = lose_most(lab)
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    inventory = load_fleet(lab.inventory)
    with in_series(monkeypatch) as row, closing(open_transport(inventory)) as transport:
        means = RecoverEnvironment(inventory, Counting(transport), Quiet(), lambda *_: None, sleep=pause)  # type: ignore[arg-type]
        report = recover(means, RecoverOptions(method="reseed", keep_revision=keep))
    assert report.outcome == "recovered"
    waited = [each for each, _ in groupby(row.named)]
    closed = max(number for number, each in enumerate(waited) if "mark-finished" in each)
    comparing = [each for each in waited[closed + 1 :] if "schedule-status" not in each and "release-hold" not in each]
    budget = MOST + FOR_ROLLING_SNAPSHOTS + FOR_RETENTION + (0 if keep else FOR_THE_BUMP)
    assert len(waited) - len(comparing) <= budget, "\n".join(waited)
    # What it takes to compare the backups depends on how they differ. The survivor's alone needs no comparison.
    assert members - len(lost) > 1 or not comparing, "\n".join(waited)
    assert_whole(lab, tool, acknowledged)
