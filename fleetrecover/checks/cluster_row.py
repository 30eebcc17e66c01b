"""What `check --all` keeps of each cluster."""

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass

from fleetrecover.checks.snapshots import latest_snapshot_age
from fleetrecover.checks.table import CheckReport
from fleetrecover.cluster.symptoms import database_quota, database_size
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.util.text import parse_version_numbers
from fleetrecover.util.timestamps import parse_iso_timestamp


@dataclass(frozen=True)
class ClusterRow:
    """One inventory's row. If it could not be checked, `verdict` is empty and `error` says why. None is unknown."""

    inventory: str
    cluster: str
    hosts: int
    exit_code: int
    verdict: str = ""
    errors: int = 0
    warnings: int = 0
    first: str = ""
    error: str = ""
    _: KW_ONLY
    members: int | None = None  # the voters
    healthy_members: int | None = None
    versions: tuple[str, ...] = ()  # of the members that respond
    database_bytes: int | None = None  # of the member that is closest to its quota
    quota_bytes: int | None = None
    snapshot_age_seconds: int | None = None
    certificate_days: int | None = None  # until the first one expires


def summarize_report_as_row(inventory: str, report: CheckReport) -> ClusterRow:
    survey, found = report.observed.survey, report.findings
    members, healthy = count_voters(report)
    size, quota = _find_fullest_database(survey)
    ends = [end for node in survey.nodes if (end := first_certificate_expiry(node)) is not None]
    now = parse_iso_timestamp(survey.taken_at) or 0.0
    return ClusterRow(
        inventory=inventory,
        cluster=survey.fleet.cluster,
        hosts=len(survey.nodes),
        exit_code=report.exit_code,
        verdict=report.verdict.value,
        errors=sum(each.severity is Severity.ERROR for each in found),
        warnings=sum(each.severity is Severity.WARNING for each in found),
        first=next((each.message for each in found if each.severity is not Severity.INFO), ""),
        members=members,
        healthy_members=healthy,
        versions=tuple(
            sorted({node.status.version for node in survey.nodes if node.status}, key=parse_version_numbers)
        ),
        database_bytes=size,
        quota_bytes=quota,
        snapshot_age_seconds=latest_snapshot_age(report.observed),
        certificate_days=int((min(ends) - now) // 86400) if ends else None,
    )


def count_voters(report: CheckReport) -> tuple[int, int] | tuple[None, None]:
    """Return the number of voters, and of those that were seen to be healthy; None if no host knows the members."""
    voters = report.observed.conclusion.diagnosis.voters
    healthy = {node.name for node in report.observed.survey.healthy_nodes}
    return (len(voters), sum(voter.host in healthy for voter in voters)) if voters else (None, None)


def first_certificate_expiry(node: NodeFacts) -> float | None:
    """Return when the first of a host's certificates expires, in Unix seconds."""
    ends = (parse_iso_timestamp(each.not_after) for each in node.certificates)
    return min((end for end in ends if end is not None), default=None)


def _find_fullest_database(survey: Survey) -> tuple[int | None, int | None]:
    """Return the size and the quota of the database that is closest to its quota, or else of the largest."""
    known = []
    for node in survey.nodes:
        size, quota = database_size(node), database_quota(survey, node)
        if size is not None:
            known.append((size, quota))
    if not known:
        return None, None
    return max(known, key=lambda each: (each[0] / each[1] if each[1] else 0.0, each[0]))


_WORST = (11, 12, 10, 0)


def worst_exit_code(rows: Sequence[ClusterRow]) -> int:
    """Return the exit code for many clusters: quorum lost, else undetermined, else degraded, else the highest other
    code.

    >>> worst_exit_code([ClusterRow("a", "a", 3, 0), ClusterRow("b", "b", 3, 12), ClusterRow("c", "c", 3, 10)])
    12
    """
    codes = {row.exit_code for row in rows}
    other = max(codes - set(_WORST), default=0)
    found = next((code for code in _WORST if code in codes), 0)
    return found or other
