"""On a short screen, the line with the way out is the last to be hidden."""

import pytest
from rich.console import Console

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import KeptData
from fleetrecover.report.diagnosis import print_diagnosis
from fleetrecover.snapshots.advice import add_snapshot_finding
from fleetrecover.snapshots.catalogue import Catalogue, make_catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from tests.fakes.surveys import container, node, survey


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


def told_without_wal(*snapshots, path="/srv/shop.etcd/member/snap/db"):
    seen = survey(node(1, containers=(container("exited"),), other_data=(KeptData(path, revision=50),)))
    found = add_snapshot_finding(lambda: make_catalogue(snapshots), seen, diagnose(seen, RecoverOptions()))
    assert found.remedy is Remedy.BLOCKED
    out = Console(width=200, record=True)
    print_diagnosis(out, seen, found)
    return " ".join(out.export_text().split())


def test_data_beside_the_data_directory_is_named_with_its_restore_unless_it_was_given_up():
    shown = told_without_wal()
    assert "revision 50 in /srv/shop.etcd," in shown and "snapshot restore etcd1:/srv/shop.etcd/member/snap/db" in shown
    assert "Only /opt/rke/etcd-snapshots on each host was searched" in shown
    assert "revision 50" not in told_without_wal(path="/var/lib/etcd/member.given-up/snap/db")


@pytest.mark.parametrize(("revision", "first"), [(9, "etcd1:/srv/shop.etcd/member/snap/db"), (90, "nightly.zip")])
def test_the_newer_of_a_snapshot_and_the_data_beside_is_offered_first(revision, first):
    saved = SnapshotCopy(
        "etcd1", "/s/nightly.zip", "nightly.zip", 1, 0.0, SnapshotState.WHOLE, identity="a", revision=revision
    )
    shown = told_without_wal(saved)
    assert "in /srv/shop.etcd," in shown and shown.partition("fleetrecover snapshot restore ")[2].startswith(first)
