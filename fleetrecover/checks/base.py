"""The input of every check, and the definition of a check."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, field, replace

from fleetrecover.diagnosis.finding import Finding, Severity, finding_codes_of_check
from fleetrecover.endings.conclusion import Conclusion
from fleetrecover.etcd.symptoms import FlushTimes
from fleetrecover.facts import Survey

_ORDER = (Severity.INFO, Severity.WARNING, Severity.ERROR)


@dataclass(frozen=True)
class SnapshotSeen:
    """A place's newest snapshot. `taken` is in seconds since the epoch, and `whole` means that its checksum is OK.

    `late` says what is wrong with the node's snapshot schedule, or is "" if nothing is or there is no schedule.
    """

    node: str
    name: str = ""
    taken: float | None = None
    whole: bool = False
    late: str = ""
    _: KW_ONLY
    is_scheduled: bool = False
    is_rolling_left_stopped: bool = False  # a run stopped RKE's snapshot container


@dataclass(frozen=True)
class HistoryReach:
    """The oldest snapshot that a WAL is known to reach back to, or "" if there is none. Times are in Unix seconds.

    `wal_since` is a time from which on the WAL has every entry. `is_new` means that it has them all, but the latest
    snapshot is from before a restore or a revision bump.
    """

    snapshot: str
    taken: float
    wal_since: float
    is_new: bool = False


@dataclass(frozen=True)
class Observed:
    """The survey, its conclusion, and the facts that only `check` collects.

    `images` maps each host to the ID that it has for each etcd image on any host, or to None if it lacks the image.
    `snapshots` covers the hosts that could be queried. `snapshots_problem` says why none could be listed, or is "".
    """

    survey: Survey
    conclusion: Conclusion
    images: Mapping[str, Mapping[str, str | None]] = field(default_factory=dict)
    snapshots: tuple[SnapshotSeen, ...] = ()
    snapshots_problem: str = ""
    history: HistoryReach | None = None
    _: KW_ONLY
    flush_times: Mapping[str, FlushTimes] = field(default_factory=dict)  # of the hosts that reported them

    @property
    def findings(self) -> tuple[Finding, ...]:
        return self.conclusion.diagnosis.findings


@dataclass(frozen=True)
class Check:
    """One row of `fleetrecover check`. `codes` are the finding codes that belong to it."""

    name: str
    title: str
    find: Callable[[Observed], Iterable[Finding]]
    codes: frozenset[str] = frozenset()


def diagnosis_findings(
    observed: Observed, codes: Iterable[str], min_severity: Severity = Severity.INFO
) -> Iterator[Finding]:
    """Yield the diagnosis's findings with these codes, raised to severity `min_severity`.

    A note about an available cluster may be enough to stop a recovery later.
    """
    wanted = frozenset(codes)
    for found in observed.findings:
        if found.code in wanted:
            yield replace(found, severity=max(found.severity, min_severity, key=_ORDER.index))


def build_check_from_codes(name: str, title: str, *codes: str, min_severity: Severity = Severity.INFO) -> Check:
    """Return a check that only shows findings of `diagnose`: those with these codes, or else those declared for `name`."""
    shown = frozenset(codes) or finding_codes_of_check(name)
    return Check(name, title, lambda observed: diagnosis_findings(observed, shown, min_severity), shown)
