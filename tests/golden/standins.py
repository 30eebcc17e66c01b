"""What stands in for the nodes, and for the rehearsal fleet, where a command of `tests/golden/terminals.py` would ask them."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import fleetrecover.flows.run_config
import fleetrecover.lab
import fleetrecover.lab.drill
import fleetrecover.snapshots.listing
import fleetrecover.snapshots.prune
import fleetrecover.snapshots.save
import fleetrecover.snapshots.schedule
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.facts import Survey
from fleetrecover.flows.run_config import RunConfig as Config
from fleetrecover.lab.drill import DrillResult
from fleetrecover.lab.fleet import HostStatus, LabStatus
from fleetrecover.records.results import RecoveryReport
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.schedule import ScheduleStatus
from fleetrecover.snapshots.archive import ArchiveKind
from fleetrecover.snapshots.catalogue import Catalogue, LatestData, make_catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.prune import Pruning
from fleetrecover.snapshots.save import SavedSnapshot
from fleetrecover.snapshots.schedule import ScheduleRow
from fleetrecover.snapshots.transfer import Content
from tests.golden.stage import RUN

DAY = datetime(2026, 1, 1, tzinfo=UTC).timestamp()
INVENTORY = "/var/lib/fleetrecover-lab/lab/hosts.toml"


def exchanged(survey: Survey) -> Iterator[tuple[Any, str, Any]]:
    """Module, name and what stands there instead."""
    yield fleetrecover.flows.run_config, "read_run_config", lambda _fleet, _transport, host, _: _config(survey, host)
    yield fleetrecover.snapshots.listing, "list_snapshots", lambda *_a, **_k: catalogue()
    yield fleetrecover.snapshots.save, "save_snapshot", lambda *_a, **_k: _saved()
    for name in ("install_schedules", "query_schedule_statuses"):
        yield fleetrecover.snapshots.schedule, name, lambda *_: _scheduled()
    gone = ScheduleStatus(False, "", 0, 0, 0, None, "", "", None, "", 0, DAY)
    yield (
        fleetrecover.snapshots.schedule,
        "remove_schedules",
        lambda *_: tuple(ScheduleRow(f"n{n}", gone) for n in (1, 2, 3)),
    )
    latest, named = (row for row in catalogue().rows if row.state is SnapshotState.WHOLE)
    yield fleetrecover.snapshots.prune, "plan_pruning", lambda *_: Pruning((), (latest,), by_hand=(named,))
    yield fleetrecover.snapshots.prune, "delete_pruned_snapshots", lambda *_: None
    yield fleetrecover.lab.drill, "require_root", lambda: None
    yield fleetrecover.lab.drill, "run_drill", lambda _recover, _say, **_: _proof()
    yield fleetrecover.lab, "Lab", _lab()


def catalogue() -> Catalogue:
    """Two points in time on three hosts, one file of which is damaged."""

    def file(
        node: str, name: str, at: float, revision: int | None, state: SnapshotState = SnapshotState.WHOLE
    ) -> SnapshotCopy:
        known = {"identity": f"{revision}", "db_size": 5 << 20, "revision": revision, "keys": 41}
        more = known if state is SnapshotState.WHOLE else {"reason": "the checksum does not match"}
        path = f"/opt/rke/etcd-snapshots/{name}"
        return SnapshotCopy(node, path, name, 4 << 20, at, state, ArchiveKind.BARE, cluster_version="3.4.0", **more)

    files = [file(node, "2026-01-01T00:00:00Z_etcd", DAY, 28) for node in ("n1", "n2")]
    files += [
        file("n1", "before-the-upgrade", DAY - 86400, 20),
        file("n2", "nightly", DAY, None, SnapshotState.DAMAGED),
    ]
    return make_catalogue(files, LatestData("n1", 30, datetime(2026, 1, 1, 0, 30, tzinfo=UTC)))


def _config(survey: Survey, host: str) -> Config:
    """The container of the survey."""
    found = survey.node(host).containers[0]
    assert found.spec is not None
    rt = runtime_of(survey.fleet, host)
    return Config(survey.node(host).host, found.name, found.state, rt.pasted(found.spec), rt.document(found.spec))


def _saved() -> SavedSnapshot:
    """One that is on two of three hosts."""
    content = Content(ArchiveKind.BARE, SnapshotState.WHOLE, "5e" * 32, 5 << 20, 30, 1, 41, "3.4.0", auth=False)
    placed = {"n1": "", "n2": "", "n3": "no space left on /opt/rke/etcd-snapshots"}
    path = "/opt/rke/etcd-snapshots/before-the-upgrade.zip"
    return SavedSnapshot("before-the-upgrade", "n1", True, content, 1 << 20, "c0" * 32, placed, path=path)


def _scheduled() -> tuple[ScheduleRow, ...]:
    """One that goes well, one that fails, one that was not reached."""
    well = ScheduleStatus(True, "systemd", 43200, 6, 0, DAY - 3600, "saved", "", DAY - 3600, "fr-2026-01-01", 0, DAY)
    ill = ScheduleStatus(True, "cron", 43200, 6, 0, DAY - 3600, "failed", "no leader", DAY - 90000, "fr-old", 2, DAY)
    return (
        ScheduleRow("n1", well),
        ScheduleRow("n2", ill, problem="no leader (2 in a row); nothing was removed"),
        ScheduleRow("n3", None, problem="did not answer within 10 s"),
    )


def _proof() -> DrillResult:
    """A drill that went well."""
    checks = (CheckResult("same content", True, "hash 5eed at revision 2043 on all 3"),)
    judged = Verification(checks, ("etcd1", "etcd2", "etcd3"), 2043, hash_equal=True)
    report = RecoveryReport(
        RUN, "recovered", Remedy.RESET, None, 2040, 2043, judged, seconds_to_writable=4.2, seconds_to_whole=12.8
    )
    return DrillResult(3, "3.4.23", ("etcd2", "etcd3"), 2024, 2024, 0, True, report)


def _lab() -> Any:
    """The rehearsal fleet: three hosts, one of which is off."""
    hosts = tuple(
        HostStatus(f"etcd{n}", f"etcd{n}", f"10.89.0.{n}", pid, "in", "docker", n < 3, "running" if pid else "?", n < 3)
        for n, pid in ((1, 101), (2, 102), (3, None))
    )
    status = LabStatus("lab", str(Path(INVENTORY).parent), INVENTORY, "3.4.23", True, hosts)
    made = SimpleNamespace(inventory=INVENTORY, hosts=hosts, status=lambda: status, wipe=lambda _host: None)
    return mock.Mock(load=lambda *_a, **_k: made, up=lambda *_a, **_k: made, clear=lambda _name: None)
