"""Add a finding about snapshots to the diagnosis of a lost quorum. Nothing here restores one."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from fleetrecover.checks.snapshots import NO_SNAPSHOT, SNAPSHOTS_UNREADABLE
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import Finding, Severity, ranked
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.diagnosis.rules.instances import UNSUPPORTED_SETUP
from fleetrecover.diagnosis.rules.replicas import WAL_UNREAD
from fleetrecover.diagnosis.rules.runs import restore_under_way
from fleetrecover.diagnosis.rules.unknown import HOST_LACKS_PROGRAM, NOT_MOUNTED
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Fleet, Transport
from fleetrecover.snapshots.catalogue import Catalogue, snapshot_finding
from fleetrecover.snapshots.listing import list_snapshots, readable_log
from fleetrecover.survey.reader import ReadCache

NEWEST = 2
"""How many snapshots of each node are opened. Reading all of them would prolong the outage."""
_UNSEEN = frozenset(each.code for each in (UNSUPPORTED_SETUP, HOST_LACKS_PROGRAM, NOT_MOUNTED, WAL_UNREAD))
"""The causes for which data was not inspected. It may be intact, and newer than any snapshot."""


def advised(
    fleet: Fleet, transport: Transport, survey: Survey, diagnosis: Diagnosis, memory: ReadCache | None = None
) -> Diagnosis:
    """Return the diagnosis with a finding about snapshots if no WAL is readable, or a snapshot is ahead of the survivor."""
    return advised_by(lambda: youngest(fleet, transport, survey, memory), survey, diagnosis)


def youngest(fleet: Fleet, transport: Transport, survey: Survey, memory: ReadCache | None = None) -> Catalogue:
    """List the snapshots on the reachable hosts, opening only the latest. Raises FleetRecoverError."""
    if readable_log(survey):
        fleet = replace(fleet, s3=None)  # A download must not delay a recovery that does not need a snapshot.
    return list_snapshots(reachable(fleet, survey), transport, survey=survey, newest=NEWEST, memory=memory)


def advised_by(look: Callable[[], Catalogue], survey: Survey, diagnosis: Diagnosis) -> Diagnosis:
    """Add a finding about snapshots to the diagnosis. The catalogue is loaded only if they matter, which may fail."""
    lost = diagnosis.verdict in (Verdict.QUORUM_LOST, Verdict.UNDETERMINED)
    if not lost or diagnosis.remedy not in (Remedy.RESET, Remedy.BLOCKED):
        return diagnosis
    if diagnosis.cause is not None and diagnosis.cause.code in _UNSEEN:
        return diagnosis
    if diagnosis.open_run is not None and (diagnosis.open_run.pinned or restore_under_way(diagnosis.open_run)):
        return diagnosis
    if not readable_log(survey) and any(node.data is not None and node.data.forbidden for node in survey.nodes):
        return diagnosis  # the WALs may be intact, and a restore would discard their writes
    try:
        found = look()
    except FleetRecoverError as error:
        finding: Finding | None = SNAPSHOTS_UNREADABLE.on(
            None, severity=Severity.INFO, problem=error.message, advice=""
        )
    else:
        finding = snapshot_finding(found, log_readable=readable_log(survey))
        unread = [*(node.name for node in survey.nodes if not node.reachable), *(place for place, __ in found.problems)]
        if finding is not None and finding.code == NO_SNAPSHOT.code and unread:
            problem = _("{places} could not be read", places=", ".join(unread))
            finding = SNAPSHOTS_UNREADABLE.on(None, problem=problem, advice="")
    if finding is None:
        return diagnosis
    return replace(diagnosis, findings=ranked([*diagnosis.findings, finding]))


def reachable(fleet: Fleet, survey: Survey) -> Fleet:
    """Return the inventory without the hosts that were unreachable in the survey, to avoid waiting for them again."""
    return replace(fleet, hosts=tuple(node.host for node in survey.nodes if node.reachable))
