"""Add a finding about snapshots to the diagnosis of a lost quorum. Nothing here restores one."""

from collections.abc import Callable
from dataclasses import replace

from fleetrecover.checks.snapshots import NO_SNAPSHOT, SNAPSHOTS_UNREADABLE
from fleetrecover.cluster.histories import best_other_database
from fleetrecover.cluster.obstacles import has_unread_data
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import Finding, Severity, sort_by_severity
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.instances import UNSUPPORTED_SETUP
from fleetrecover.diagnosis.rules.replicas import WAL_UNREAD
from fleetrecover.diagnosis.rules.runs import describe_open_restore
from fleetrecover.diagnosis.rules.unknown import HOST_LACKS_PROGRAM, NOT_MOUNTED
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import UNKNOWN_DATA_DIR, Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Transport
from fleetrecover.snapshots.catalogue import Catalogue, LatestData
from fleetrecover.snapshots.findings import snapshot_finding
from fleetrecover.snapshots.listing import best_revision_without_quorum, has_readable_wal, list_snapshots
from fleetrecover.snapshots.newest import RIVALS
from fleetrecover.survey.cache import ReadCache

NEWEST = 2
"""How many snapshots of each node are opened while a WAL is readable. Reading all of them would prolong the outage."""
_UNSEEN = (UNSUPPORTED_SETUP.code, HOST_LACKS_PROGRAM.code, NOT_MOUNTED.code, WAL_UNREAD.code, UNKNOWN_DATA_DIR)
"""The causes for which data was not inspected. It may be intact, and newer than any snapshot."""


def check_snapshots_for_diagnosis(
    fleet: Fleet, transport: Transport, survey: Survey, diagnosis: Diagnosis, cache: ReadCache | None = None
) -> Diagnosis:
    """Return the diagnosis with a finding about snapshots if no WAL is readable, or a snapshot is ahead of the survivor."""
    return add_snapshot_finding(lambda: list_latest_snapshots(fleet, transport, survey, cache), survey, diagnosis)


def list_latest_snapshots(
    fleet: Fleet, transport: Transport, survey: Survey, cache: ReadCache | None = None
) -> Catalogue:
    """List the snapshots on the reachable hosts, opening only the latest. Raises FleetRecoverError."""
    there = without_unreachable_hosts(fleet, survey)
    if not has_readable_wal(survey):
        return list_snapshots(there, transport, survey=survey, newest=RIVALS, cache=cache, seeks_latest=True)
    above = best_revision_without_quorum(survey)  # Only a snapshot that is ahead gets a finding.
    on_nodes = replace(there, s3=None)  # A download must not delay a recovery that does not need a snapshot.
    return list_snapshots(on_nodes, transport, survey=survey, newest=NEWEST, cache=cache, above=above)


def add_snapshot_finding(load_catalogue: Callable[[], Catalogue], survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Add a finding about snapshots to the diagnosis. The catalogue is loaded only if they matter, which may fail."""
    lost = diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED)
    if not lost or diagnosis.remedy not in (Remedy.RESET, Remedy.BLOCKED):
        return diagnosis
    if diagnosis.cause is not None and diagnosis.cause.code in _UNSEEN:
        return diagnosis
    if diagnosis.open_run is not None and (
        diagnosis.open_run.has_moved_data or describe_open_restore(diagnosis.open_run)
    ):
        return diagnosis
    # Its WAL may be intact, and a restore would discard its writes. test_no_restore_is_advised_while_data_is_unread
    is_data_unread = any(has_unread_data(node) for node in survey.nodes)
    if is_data_unread and not has_readable_wal(survey):
        return diagnosis
    try:
        found = load_catalogue()
    except FleetRecoverError as error:
        finding: Finding | None = SNAPSHOTS_UNREADABLE.build_finding(
            None, severity=Severity.INFO, problem=error.message, advice=""
        )
    else:
        node, data = best_other_database(survey.nodes) or (None, None)
        if node is not None and data is not None:  # a snapshot that is older than this database is not advised
            found = replace(found, best=LatestData(node.name, data.revision, None))
        finding = snapshot_finding(found, log_readable=has_readable_wal(survey))
        unread = [*(node.name for node in survey.nodes if not node.reachable), *(place for place, __ in found.problems)]
        if finding is not None and finding.code == NO_SNAPSHOT.code and unread:
            problem = _("{places} could not be read", places=", ".join(unread))
            finding = SNAPSHOTS_UNREADABLE.build_finding(None, problem=problem, advice="")
        elif finding is not None and finding.code == NO_SNAPSHOT.code:
            finding = replace(finding, message=_add_searched_places(finding.message, survey.fleet))
    if finding is None:
        return diagnosis
    if is_data_unread:  # a snapshot that is ahead of the survivor is still named
        finding = finding.with_advice()
    return replace(diagnosis, findings=sort_by_severity([*diagnosis.findings, finding]))


def _add_searched_places(problem: str, fleet: Fleet) -> str:
    """Say where no snapshot was found. An installer may keep its own in another directory."""
    if fleet.s3 is None:
        return _(
            "{problem}. Only {directory} on each host was searched", problem=problem, directory=fleet.etcd.snapshots
        )
    return _(
        "{problem}. Only {directory} on each host and the bucket were searched",
        problem=problem,
        directory=fleet.etcd.snapshots,
    )


def without_unreachable_hosts(fleet: Fleet, survey: Survey) -> Fleet:
    """Return the inventory without the hosts that were unreachable in the survey, to avoid waiting for them again."""
    return replace(fleet, hosts=tuple(node.host for node in survey.nodes if node.reachable))
