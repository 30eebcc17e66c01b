"""What a snapshot's name says: its series, and its time if a known program has made the name."""

import re
from datetime import UTC, datetime
from functools import lru_cache

from fleetrecover.shell.schedule import PREFIX
from fleetrecover.shell.snapshots import MAX_FILES
from fleetrecover.snapshots.archive import strip_archive_suffix

K3S_PREFIX = "etcd-snapshot-"
"""The start of the names of the snapshots that k3s and RKE2 take on their schedule."""
_RFC_3339 = r"(\d{4}-\d\d-\d\d)T(\d\d)[:_.-](\d\d)[:_.-](\d\d)(?:\.\d+)?(Z|[+-]\d\d[:_.-]?\d\d)"
"""A copy on another system may have `_`, `.` or `-` in place of the colons."""
_RKE_TIMER = re.compile(rf"{_RFC_3339}_etcd")
_PREFIXED = re.compile(rf"(?:rke_etcd_snapshot_|{PREFIX}|c-[a-z0-9]+-[rm][ls]?-[a-z0-9]+_){_RFC_3339}")
"""The names of RKE and `snapshot save`, of our schedule, and of Rancher."""
_K3S = re.compile(r"([^-]+-.+-)(1\d{9})")
"""The names of k3s and RKE2: a prefix, the node, and the Unix time."""
_RANCHER_WORD = re.compile(r"^(c-[a-z0-9]+-[rm])[ls]?-[a-z0-9]+")
"""Rancher's names begin with the cluster's ID, `r` for recurring or `m` for manual, the storage, and a random word."""
_DATE = re.compile(r"(20\d\d)-?(\d\d)-?(\d\d)")
_CLOCK = r"([01]\d|2[0-3])[:_.-]?[0-5]\d([:_.-]?[0-5]\d|(?![:_.]?\d))"
"""Hours and minutes, with or without seconds. The start of an address or of a longer number does not match."""
_TIME_OF_DAY = re.compile(rf"(?<!\d)20\d\d-?(0[1-9]|1[0-2])-?([0-2]\d|3[01])[T_ -]?{_CLOCK}|-1\d{{9}}$")
LINKED_PREFIX = "linked-"
"""The start of the name of a kept hard link that changes when a job overwrites the original."""
_KEPT_PREFIX = re.compile(rf"^(?:{LINKED_PREFIX})?revision-(\d+)(?:\.\d+)?-")


def format_kept_name(name: str, revision: int, number: int = 1) -> str:
    """Return the name under which a run keeps a file. The `number` tells files of one name and revision apart.

    >>> format_kept_name("nightly.db", 812), format_kept_name("nightly.db", 812, 2)
    ('revision-812-nightly.db', 'revision-812.2-nightly.db')
    """
    return f"revision-{revision}-{name}" if number == 1 else f"revision-{revision}.{number}-{name}"


def strip_kept_prefix(name: str) -> str:
    """Return the name that a kept file had before."""
    return _KEPT_PREFIX.sub("", name)


def parse_kept_revision(name: str) -> int | None:
    """Return the revision that a file had when it was kept, if its name has it."""
    match = _KEPT_PREFIX.match(name)
    return int(match[1]) if match else None


@lru_cache(maxsize=4 * MAX_FILES)  # every comparison of two snapshots asks for it
def parse_exact_time(name: str) -> datetime | None:
    """Return the time in a name that RKE, Rancher, k3s or fleetrecover has made, in UTC.

    In any other name, a date may be the cluster's or a local one, so it is not read.

    >>> parse_exact_time("rke_etcd_snapshot_2019-04-05T10:11:12+02:00").isoformat(), parse_exact_time("etcd-20190405.db")
    ('2019-04-05T08:11:12+00:00', None)
    """
    bare = strip_archive_suffix(name)
    if k3s := _K3S.fullmatch(bare):
        return datetime.fromtimestamp(int(k3s[2]), UTC)
    match = _RKE_TIMER.fullmatch(bare) or _PREFIXED.fullmatch(bare)
    if match is None:
        return None
    day, hour, minute, second, zone = match.groups()
    offset = zone[0] + re.sub(r"\D", "", zone)
    try:
        return datetime.fromisoformat(f"{day}T{hour}:{minute}:{second}{offset}").astimezone(UTC)
    except ValueError, OverflowError:
        return None


def has_time_of_day(name: str) -> bool:
    """Return whether a name has a date with hours and minutes, or ends with a Unix time. Such a name is rarely used again.

    >>> has_time_of_day("etcd-20190405-0300.db"), has_time_of_day("etcd-1800003600.zip"), has_time_of_day("2019-04-05.db")
    (True, True, False)
    """
    return _TIME_OF_DAY.search(name.removesuffix(".zip")) is not None


def series_of_name(name: str) -> str:
    """Return what the names of one job's snapshots have in common.

    >>> series_of_name("c-f8r2m-rl-x7k2p_2026-01-01T00:00:00Z.zip"), series_of_name("etcd-20260101.db")
    ('c-f8r2m-r_*', 'etcd-00000000.db')
    >>> series_of_name("etcd-snapshot-cp1-1800003600")
    'etcd-snapshot-cp1-*'
    """
    bare = _RANCHER_WORD.sub(r"\1", strip_archive_suffix(name))
    if k3s := _K3S.fullmatch(bare):
        return f"{k3s[1]}*"
    if parse_exact_time(name) or _RANCHER_WORD.match(name):
        return re.sub(_RFC_3339, "*", bare)
    return re.sub(r"\d", "0", bare)


def sorts_before(name: str, other: str) -> bool:
    """Return whether two names suggest that the first is the older file. That proves nothing, so it only leads to a question.

    >>> sorts_before("etcd-01.db", "etcd-02.db"), sorts_before("old-20250101.db", "etcd-2026-01-01.db")
    (True, True)
    >>> sorts_before("Fri.db", "Thu.db")
    False
    """
    if series_of_name(name) == series_of_name(other):
        return name < other
    date, other_date = _DATE.search(name), _DATE.search(other)
    return date is not None and other_date is not None and date.groups() < other_date.groups()


def is_series_of_one_cluster(name: str) -> bool:
    """Return whether a name has Rancher's ID of its cluster, or the name of a k3s or RKE2 node."""
    is_of_k3s = name.startswith(K3S_PREFIX) and parse_exact_time(name) is not None
    return is_of_k3s or _RANCHER_WORD.match(name) is not None
