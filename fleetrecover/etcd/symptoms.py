"""Read the symptoms of the last minutes from etcd's log, and its flush times from its metrics."""

import heapq
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import KW_ONLY, dataclass

from fleetrecover.etcd.output import (
    FORGOTTEN,
    LogLevel,
    LogRecord,
    extract_log_message,
    parse_log_records,
    truncate_middle,
)

WINDOW = 300.0
"""The seconds that count as recent."""

REMOVED = "the kubelet has removed an earlier container with its log"
RUN_ENDED = "a run of fleetrecover has ended"
"""The records that our own scripts add to a log."""

_START = "etcd Version: |starting an etcd server|Running: "
_SERVES = "ready to serve client requests"
_SIGNAL = "received (terminated|interrupt) signal|received signal; shutting down"
_ELECTION = "(elected leader [0-9a-f]+|changed leader from [0-9a-f]+ to [0-9a-f]+) at term"
_SLOW_FLUSH = "slow fdatasync|sync duration of"
_FATAL = '"level":"(fatal|panic)"| C [|] |panic: |fatal error: | level=fatal |FATAL] |(^| )F[0-9]+ [0-9]+:'
_NO_MEMBER = "the member has been permanently removed from the cluster"
INCONSISTENT = "found data inconsistency with peers"
"""Part of the error with which a starting member exits if a peer's hash differs, whichever of the two is right."""
EVENTS = f"{_START}|{_SERVES}|{_SIGNAL}|{_ELECTION}|{_SLOW_FLUSH}|{_FATAL}|{_NO_MEMBER}|{REMOVED}|{RUN_ENDED}"
WARNINGS = '"level":"(warn|error)"| [WE] [|] |rejected connection.*tls: '
"""Extended regular expressions for the lines that `parse_log_symptoms` needs, in JSON logs and in capnslog (before 3.5)."""

_SLOW_REQUEST = re.compile("took too long|took too much time|overloaded|timed out waiting|request timed out")
_DURATION = re.compile(r'(?:"took":"|sync duration of )(?:(\d{1,4})m(?=\d))?(\d{1,4}(?:\.\d+)?)s')
_MOST_WARNINGS = 3
_FIRST_LINE = 10.0
"""The seconds that may lie between a start, as the runtime dates it, and the first line of the log."""
_REJECTED = re.compile(
    r'rejected connection.*?(?:from |"remote-addr":)"\[?(?P<address>[0-9a-f.:]+)\]?:\d+"'
    r'.*?error(?: |":)"(?P<error>(?:remote error: )?tls: (?:[^"\\]|\\.)*)'
)
"""A failed TLS handshake. A check of the port, such as our own, ends with EOF instead."""
_PORT_CHECK = re.compile(r'rejected connection.*error(?: |":)"EOF"')
_AT_EVERY_START = re.compile(
    "simple token is not cryptographically signed|Running http and grpc server on single port"
    "|Deprecated '--logger=capnslog'"
)
OTHER_CLUSTER = "cluster ID mismatch"
_UNKNOWN_PEER = re.compile(f"{OTHER_CLUSTER}|failed to find remote peer|failed to find member")
"""A request from an etcd that is no member. A cluster that was begun anew can have the ID of its predecessor."""
_REJECTIONS, _REJECTION_WINDOW = 5, 60.0
"""So many rejections within so many seconds are no single attempt. A peer tries several times a second."""


@dataclass(frozen=True)
class Rejection:
    """A host whose connections a member keeps rejecting. For a request from an etcd that is no member, `address` is empty.

    Only newer versions say whether it was `on_peer_port`. Otherwise the host may be a client.
    """

    address: str
    error: str
    on_peer_port: bool


@dataclass(frozen=True)
class Symptoms:
    """What a member has logged in the last `WINDOW` seconds.

    `stalls` are the flushes of the WAL that took over a second, in seconds. `stops` counts how often it served and then
    ended without an error, and `signalled` means that the last time it was asked to. `elections` counts the leaders since its
    start, of which the last was elected `elected_ago` seconds ago. `is_slow` means that it has warned of slow requests.
    `warnings` are its last distinct ones, of any age.
    """

    stalls: tuple[float, ...] = ()
    stops: int = 0
    signalled: bool = False
    elections: int = 0
    elected_ago: int = 0
    is_slow: bool = False
    warnings: tuple[str, ...] = ()
    _: KW_ONLY
    rejections: tuple[Rejection, ...] = ()
    removed: bool = False  # it was told that it is no member, and has not served since
    inconsistent: bool = False  # it has exited with `INCONSISTENT`, and not served since


def parse_log_symptoms(log: str, now: float, utc_offset: int = 0, *, running: bool = True) -> Symptoms:
    """Read a log at the host's time `now`. `utc_offset` is the host's time zone, in seconds."""
    aged_records = list(heapq.merge(*_parse_records_with_ages(log, now, utc_offset), key=lambda each: -each[0]))
    records = [record for __, record in aged_records]
    recent = [record.text for age, record in aged_records if age < WINDOW]
    stalls = []
    for line in recent:
        if re.search(_SLOW_FLUSH, line) and (took := _DURATION.search(line)):
            stalls.append(round(60 * int(took[1] or 0) + float(took[2]), 1))
    stops, signalled = _count_recent_stops(aged_records, running=running)
    elections: list[float] = []
    for age, record in aged_records:
        if re.search(_START, record.text):
            elections.clear()
        elif age < WINDOW and re.search(_ELECTION, record.text):
            elections.append(age)
    return Symptoms(
        stalls=tuple(stalls),
        stops=stops,
        signalled=signalled,
        elections=len(elections),
        elected_ago=round(min(elections, default=0)),
        is_slow=any(_SLOW_REQUEST.search(line) for line in recent),
        rejections=_find_rejected_connections(aged_records),
        warnings=_last_distinct_warnings(records),
        removed=_is_logged_since_serving(records, _NO_MEMBER),
        inconsistent=_is_logged_since_serving(records, INCONSISTENT),
    )


def _is_logged_since_serving(records: Sequence[LogRecord], text: str) -> bool:
    """Return whether the member has logged a text, at any time. If it served later, that is over."""
    for record in reversed(records):
        if _SERVES in record.text:
            return False
        if text in record.text:
            return True
    return False


def has_served_since_panic(log: str) -> bool:
    """Return whether etcd has served after it last panicked for lack of entries. The log must have such a panic."""
    return _SERVES in log.rpartition(FORGOTTEN)[2]


def log_predates_start(log: str, start_time: float, now: float, utc_offset: int) -> bool:
    """Return whether a log has no line since etcd's `start_time`, so that it cannot be that of the running process."""
    ages = [
        age
        for aged_records in _parse_records_with_ages(log, now, utc_offset)
        for age, record in aged_records
        if record.text != RUN_ENDED
    ]
    return now - start_time > _FIRST_LINE and all(age > now - start_time + _FIRST_LINE for age in ages)


def _parse_records_with_ages(output: str, now: float, utc_offset: int) -> Iterator[list[tuple[float, LogRecord]]]:
    """Yield the member's records in each log, with their ages in seconds. One of unknown age counts as old.

    In a plain file, capnslog names no time zone. It is UTC in most containers, and else the host's: the one that makes the
    log end last, but not in the future.
    """
    for in_each_zone in zip(parse_log_records(output), parse_log_records(output, utc_offset), strict=True):
        readings = []
        for records in in_each_zone:
            readings.append([(now - (record.time or 0.0), record) for record in _filter_member_records(records)])
        possible = [reading for reading in readings if reading and reading[-1][0] > -60]
        yield min(possible, key=lambda reading: reading[-1][0], default=[])


def _filter_member_records(records: Sequence[LogRecord]) -> Iterator[LogRecord]:
    """Leave out the records of etcd's clients in k3s and RKE2, and of the temporary etcd that they run at each start."""
    is_temporary = False
    for record in records:
        if re.search(_START, record.text):
            is_temporary = "/db/etcd-tmp" in record.text
        if not is_temporary and '"logger":"etcd-client"' not in record.text:
            yield record


def _count_recent_stops(aged_records: Sequence[tuple[float, LogRecord]], *, running: bool) -> tuple[int, bool]:
    """Return the recent stops of a serving etcd, and whether the last followed a signal. A kill shows only by the next start."""
    stops, removed, signalled = 0, 0, False
    serving: bool | None = None  # unknown at first: the start may be older than the lines that were read
    for age, record in aged_records:
        is_signal = re.search(_SIGNAL, record.text) is not None
        is_start = re.search(_START, record.text) is not None
        if age < WINDOW and ((is_signal and serving is not False) or (is_start and serving)):
            stops, signalled = stops + 1, is_signal
        if is_signal or is_start:
            serving = False
        elif record.level is LogLevel.FATAL:
            serving, removed = False, 0
        elif _SERVES in record.text:
            serving = True
        elif record.text == REMOVED and age < WINDOW:
            removed += 1
        elif record.text == RUN_ENDED:
            stops, removed = 0, 0
    if serving and (stops or removed) and not running:
        stops, signalled = stops + 1, False
    # The containers whose logs are gone are taken to have ended like those whose logs are left.
    return (stops + removed if stops else 0), signalled


def _find_rejected_connections(aged_records: Sequence[tuple[float, LogRecord]]) -> tuple[Rejection, ...]:
    """Return the hosts that were rejected again and again in the last minute, and since our last run."""
    counts = Counter[Rejection]()
    for age, record in aged_records:
        if age >= _REJECTION_WINDOW or record.text == RUN_ENDED:
            counts.clear()
        elif found := _REJECTED.search(record.text):
            # An expired certificate's error goes on with the current time.
            error = found["error"].replace('\\"', "").partition(": current time")[0][:160]
            counts[Rejection(found["address"], error, on_peer_port="on peer endpoint" in record.text)] += 1
        elif unknown := _UNKNOWN_PEER.search(record.text):
            counts[Rejection("", unknown[0], on_peer_port=True)] += 1
    return tuple(each for each, count in counts.items() if count >= _REJECTIONS)


def is_database_lock_warning(warning: str) -> bool:
    """Return whether etcd logs this while it waits for the lock on its database."""
    return "another etcd process is using" in warning or "flocked by another process" in warning


def _last_distinct_warnings(records: Sequence[LogRecord]) -> tuple[str, ...]:
    """Return the last warnings that differ in more than their numbers. Quoted text may name a key, and is left out."""
    found: dict[str, str] = {}
    for record in reversed(records):
        if _PORT_CHECK.search(record.text) or _AT_EVERY_START.search(record.text):
            continue
        if record.level in (LogLevel.WARNING, LogLevel.ERROR) and len(found) < _MOST_WARNINGS:
            text = truncate_middle(
                re.sub(r' ?"(.*"|.*)', "", re.split(r"\b[WE] \| ", extract_log_message(record.text))[-1]), 160
            )
            found.setdefault(re.sub(r"[0-9a-f]*\d[0-9a-f.]*", "", text), text)
    return tuple(reversed(found.values()))


FLUSH_METRIC = "etcd_disk_wal_fsync_duration_seconds"


@dataclass(frozen=True)
class FlushTimes:
    """The flushes of a member's WAL since it started. 99% took at most `p99` seconds, or None if over the last bucket."""

    count: int
    mean: float
    p99: float | None


def parse_wal_fsync_metrics(metrics: str) -> FlushTimes | None:
    """Read the histogram `FLUSH_METRIC`; None if it is absent or empty."""
    values = dict(re.findall(rf"^{FLUSH_METRIC}_(\S+) (\d[\d.e+-]{{0,24}})$", metrics, re.MULTILINE))
    count = int(float(values.get("count", 0)))
    if not count or "sum" not in values:
        return None
    limits = {float(name.split('"')[1]): float(value) for name, value in values.items() if name.startswith("bucket")}
    within = [limit for limit, flushes in limits.items() if flushes >= 0.99 * count and limit != float("inf")]
    return FlushTimes(count, float(values["sum"]) / count, min(within, default=None))
