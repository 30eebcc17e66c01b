"""Read etcd's log as records, and the cause of an exit from them.

Every runtime prints one line for each record, oldest first and across restarts. A line begins with the time at which the
runtime received it, if it keeps one. Where a host has more than one log for its etcd, NEXT_LOG separates them.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import IntEnum

NEXT_LOG = "--- next log ---"
STACK_LINES = 1000
"""The number of extra lines fetched, so that the line before a stack trace is included."""
_WRAPPER_FATAL = re.compile(r" level=fatal msg=|\[FATAL\] |^F\d{4} [\d:.]+ +\d+ \S+\] ")
"""The marks of a fatal error of k3s or RKE2, of Rancher, and of the Kubernetes components inside them."""
_ETCD_FATAL = r'"level":"(?:fatal|panic)"|(?:^|\s)C \||\bpanic:|\bfatal error:'
"""The marks of a fatal error in JSON logs (3.4 and later), in capnslog (before 3.5), and from the Go runtime."""
_REJECTED_FLAG = (
    r'^(?=flag (?:provided but not defined|needs an argument): -|invalid (?:boolean )?value ".*" for (?:flag )?-)'
)
"""The line of Go's `flag` package before etcd's usage text. The match is empty, because a mark is cut from the error."""
FATAL = re.compile(f"{_ETCD_FATAL}|{_REJECTED_FLAG}|{_WRAPPER_FATAL.pattern}")
FORGOTTEN = "is out of range [lastIndex("
"""Part of etcd's panic when the leader remembers more of its log than it has."""
_RECEIVED = re.compile(r"(?:@(\d{1,11}(?:\.\d+)?)|\S+ std(?:out|err) [FP]|\d{4}-\d\d-\d\dT\S+)(?: |$)")
"""The time before a line: seconds since 1970 from our own scripts, or the prefix of Docker or of a pod's log file."""
_TIME = re.compile(r"(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d+)?)(Z|[+-]\d\d:?\d\d)?")
_STACK = re.compile(
    rf"(?:{_RECEIVED.pattern})?"
    r"(?:|goroutine \d+ .*:|created by .*|\[signal .*|[\w./*()%@\[\]-]+\([^()]*\)|\s*\S+\.(?:go|s):\d+(?: .*0x\w+)?)"
)
"""A line of a Go stack trace."""
_JSON_FIELD = re.compile(r'"(?:msg|error)":"((?:[^"\\]|\\.)*)"')
_LAST = 8
"""A fatal line counts only among this many final lines. An earlier one belongs to an earlier start."""


class LogLevel(IntEnum):
    """How grave a record is."""

    INFO = 0
    WARNING = 1
    ERROR = 2
    FATAL = 3


_MARKS = {
    LogLevel.FATAL: FATAL,
    LogLevel.ERROR: re.compile(r'"level":"error"|(?:^|\s)E \|'),
    LogLevel.WARNING: re.compile(r'"level":"warn"|(?:^|\s)W \|'),
}


@dataclass(frozen=True)
class LogRecord:
    """One line of a log. `time` is in seconds since 1970 on the host's clock; None if no line has had a time yet."""

    time: float | None
    level: LogLevel
    text: str


def parse_log_records(output: str, utc_offset: int = 0) -> list[list[LogRecord]]:
    """Return the records of each log that a runtime has printed, without stack traces.

    `utc_offset` is the time zone, in seconds, of the times that name none.
    """
    logs: list[list[LogRecord]] = [[]]
    time = None
    for line in strip_stack_traces(output):
        if line == NEXT_LOG:
            logs.append([])
            time = None
            continue
        received = _RECEIVED.match(line)
        text = line[received.end() :] if received else line
        if received and received[1]:
            time = float(received[1])
        else:
            time = _parse_line_timestamp(line, utc_offset) or time  # Go prints a panic without a time
        level = next((level for level, mark in _MARKS.items() if mark.search(text)), LogLevel.INFO)
        logs[-1].append(LogRecord(time, level, text))
    return logs


def _parse_line_timestamp(line: str, utc_offset: int) -> float | None:
    found = _TIME.search(line[:120])
    if found is None:
        return None
    year, month, day, clock, zone = found.groups()
    try:
        moment = datetime.fromisoformat(f"{year}-{month}-{day}T{clock}{zone or ''}")
    except ValueError:
        return None
    return moment.timestamp() if zone else moment.replace(tzinfo=UTC).timestamp() - utc_offset


def parse_last_records(output: str, count: int) -> list[LogRecord]:
    """Return the last `count` records of each log that a runtime has printed."""
    return [record for records in parse_log_records(output) for record in records[-count:]]


def strip_stack_traces(log: str) -> list[str]:
    """Return the lines of a log, without stack traces."""
    return [line for line in log.splitlines() if not _STACK.fullmatch(line)]


def extract_log_message(line: str) -> str:
    """Return a log line's message and error, without the JSON around them.

    >>> extract_log_message('{"level":"fatal","msg":"discovery failed","error":"no such host","stacktrace":"main.go:40"}')
    'discovery failed: no such host'
    """
    parts = [part.replace('\\"', '"') for part in _JSON_FIELD.findall(line)]
    return truncate_middle((": ".join(parts) or line).strip(), 600)


def truncate_middle(text: str, max_length: int) -> str:
    """Cut the middle out of a long text. Go wraps errors, so the cause comes last.

    >>> truncate_middle("error validating peerURLs {ClusterID:1 Members:[…]}: member count is unequal", 53)
    'error validating peerURLs … member count is unequal'
    """
    if len(text) <= max_length:
        return text
    half = (max_length - 3) // 2
    return f"{text[:half].rstrip()} … {text[-half:].lstrip(' :')}"


def is_downgrade_error(error: str) -> bool:
    """Return whether a fatal error is that of an etcd which is older than its data."""
    return "downgrade" in error


def has_tls_trust_error(log: str) -> bool:
    """Return whether a log has a TLS handshake that failed because one side did not trust the other."""
    return re.search(r"unknown (?:certificate )?authority|bad certificate|certificate has expired", log) is not None


def find_fatal_error(log: str, *, restarted: bool = False) -> str:
    """Return the fatal error with which a log ends, or "". If etcd was just `restarted`, that of the start before."""
    errors = []
    for record in _find_fatal_records(log, restarted=restarted):
        error = FATAL.split(extract_log_message(record.text))[-1].strip()
        errors.append(truncate_middle(re.sub(r'^"(.*)"$', r"\1", error), 300))
    return "; ".join(errors)


def is_fatal_only_in_wrapper(log: str, *, restarted: bool = False) -> bool:
    """Return whether `find_fatal_error` has only the error of k3s, RKE2 or Rancher, and etcd has reported none."""
    fatal = _find_fatal_records(log, restarted=restarted)
    return bool(fatal) and all(_WRAPPER_FATAL.search(record.text) for record in fatal)


def _find_fatal_records(output: str, *, restarted: bool) -> list[LogRecord]:
    """Return the fatal record with which each log ends, if it has one."""
    found = []
    for records in parse_log_records(output):
        last = records if restarted else records[-_LAST:]
        if fatal := [record for record in last if record.level is LogLevel.FATAL]:
            found.append(max(reversed(fatal[-2:]), key=_rank_fatal_record))
    return found


def _rank_fatal_record(record: LogRecord) -> tuple[bool, bool]:
    """Rank the fatal records of one exit. A panic is logged twice, and Rancher only adds that its child has exited."""
    return _JSON_FIELD.search(record.text) is not None, "[FATAL]" not in record.text
