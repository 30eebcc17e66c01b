"""On a short screen, the line with the way out is the last to be hidden."""

from rich.console import Console

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.report.diagnosis import print_diagnosis
from fleetrecover.snapshots.advice import add_snapshot_finding
from fleetrecover.snapshots.catalogue import Catalogue, SnapshotCopy, SnapshotState, make_catalogue
from tests.fakes.surveys import node, survey


def test_the_snapshot_to_restore_stays_when_other_warnings_are_hidden():
    seen = survey(*(node(number, containers=()) for number in (1, 2, 3)))
    saved = SnapshotCopy(
        "etcd2", "/s/nightly.zip", "nightly.zip", 1, 0.0, SnapshotState.WHOLE, identity="a", revision=9
    )
    found = add_snapshot_finding(lambda: make_catalogue([saved]), seen, diagnose(seen, RecoverOptions()))
    out = Console(width=80, height=12, force_terminal=True, record=True)
    print_diagnosis(out, seen, found)
    shown = " ".join(out.export_text().split())
    assert "3 warnings hidden" in shown and "fleetrecover snapshot restore nightly.zip" in shown


def test_unreadable_hosts_are_not_reported_as_having_no_snapshot():
    seen = survey(node(1, reachable=False, cli_version=None, containers=(), data=None))
    found = add_snapshot_finding(lambda: Catalogue((), None), seen, diagnose(seen, RecoverOptions()))
    messages = [each.message for each in found.findings]
    assert "cannot list the snapshots: etcd1 could not be read" in messages
    assert not any("no intact snapshot" in each for each in messages)
