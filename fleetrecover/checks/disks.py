"""Report how long each member's disk takes to flush the WAL."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.cluster.symptoms import has_slow_disk
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.diagnosis.rules.symptoms import SLOW_DISK
from fleetrecover.language import N_, _, format_text, join_text

FLUSH_TIMES = FindingType("flush-times", Severity.INFO, N_("mean time of a flush: {times}"), check="disks")
_SLOW_FLUSH_TIMES = FLUSH_TIMES.with_wording(
    N_("mean time of a flush: {times}; etcd needs under 10 ms"), SLOW_DISK.advice
)
_NEEDED_FLUSH = 0.01
"""The seconds that the advice names."""

_CODES = finding_codes_of_check("disks")


def has_slow_flushes(observed: Observed) -> bool:
    """Return whether a member flushes more slowly than etcd needs, whether or not that harms it now."""
    is_slow_on_average = any(times.mean >= _NEEDED_FLUSH for times in observed.flush_times.values())
    return is_slow_on_average or any(has_slow_disk(node) for node in observed.survey.nodes)


def _disk_speed_findings(observed: Observed) -> Iterator[Finding]:
    """Yield the diagnosis's finding about slow disks, and one note with every member's figures."""
    yield from diagnosis_findings(observed, _CODES)
    times = []
    for node in observed.survey.nodes:
        found = observed.flush_times.get(node.name)
        if found is None:
            continue
        p99_text = "" if found.p99 is None else _(" (99% within {milliseconds:,.0f} ms)", milliseconds=1000 * found.p99)
        times.append(format_text("{} {:,.1f} ms{}", node.name, 1000 * found.mean, p99_text))
    if observed.flush_times:
        note = _SLOW_FLUSH_TIMES if has_slow_flushes(observed) else FLUSH_TIMES
        yield note.build_finding(None, times=join_text(", ", times))


CHECK = Check("disks", _("speed of the disks"), _disk_speed_findings, _CODES)
