"""If an undo's raise has compacted a revision, the refusal of `undelete` names the backup that still has it."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from fleetrecover.errors import Refused
from fleetrecover.facts import RunDir, RunManifest
from fleetrecover.flows.history import OpenHistory
from fleetrecover.flows.undelete import advice
from fleetrecover.flows.undelete.selection import FROM_A_SNAPSHOT, UndeleteOptions
from fleetrecover.history.undelete.planner import Wanted
from tests.fakes import surveys
from tests.fakes.local import Quiet

RUN = "r20270104T120000Z-abcd"
BACKUP = f"etcd2:/runs/{RUN}/original/member/snap/db"
TAKEN = {"monday": datetime(2027, 1, 4, tzinfo=UTC), "tuesday": datetime(2027, 1, 5, tzinfo=UTC)}


def searched(monkeypatch, *, undoes="r1", original=True, snapshots=(), given=""):
    """Return the names that are opened in search of the keys, in order."""
    manifest = RunManifest(RUN, "prod", "etcd2", "", "reset", undoes=undoes)
    run_dirs = (RunDir(RUN, f"/runs/{RUN}", manifest, original=original, finished=True),)
    nodes = [surveys.node(n, status=surveys.status(n, healthy=True, leader=1), run_dirs=run_dirs) for n in (1, 2)]
    reader = SimpleNamespace(survey=surveys.survey(*nodes), transport=None, events=Quiet())
    opened = []

    def open_nothing(_reader, name):
        opened.append(name)
        raise Refused("unreadable")

    monkeypatch.setattr(advice, "open_snapshot_history", open_nothing)
    history = OpenHistory(None, unpaired=dict.fromkeys(snapshots, ""), taken=TAKEN)
    options = UndeleteOptions(Wanted(prefix=b"/shop/"), None, given)
    with pytest.raises(Refused), advice.add_snapshot_advice_on_error(reader, history, options):
        raise Refused("out of reach", hint=FROM_A_SNAPSHOT)
    return opened


def test_the_backup_is_searched_in_its_place_among_the_snapshots_latest_first(monkeypatch):
    assert searched(monkeypatch) == [BACKUP]
    assert searched(monkeypatch, snapshots=TAKEN) == ["tuesday", BACKUP, "monday"]


@pytest.mark.parametrize("state", [{"undoes": ""}, {"original": False}, {"given": "monday"}])
def test_no_backup_is_searched_if_no_raise_has_one_or_a_source_was_named(monkeypatch, state):
    assert searched(monkeypatch, **state) == []
