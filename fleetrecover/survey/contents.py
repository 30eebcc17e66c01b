"""Compare the keys and values of two running members whose hashes differ. Read-only.

Each member applies a transaction to its own data and answers its own clients. Once it has missed a write, an update can
succeed on one side only. Counters cannot show that, least of all when they are read at different moments.
"""

import hashlib
import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from enum import Enum, auto

from fleetrecover import bounds
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.facts import KeyComparison
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import Effect, classify_key
from fleetrecover.language import _
from fleetrecover.shell.history import StoredKey, split_into_txn_batches
from fleetrecover.survey.live import RunningMember
from fleetrecover.util.signals import scratch_directory

_NAMED = 3
"""How many of a member's own keys a diagnosis names."""
_NOT_THE_SAME = """
    SELECT key, max(size) FROM listed GROUP BY key
    HAVING count(*) = 1 OR min(digest) != max(digest) OR min(revision) != max(revision)
"""


class Difference(Enum):
    """How a key on one member relates to that key on another."""

    ONLY_THERE = auto()
    NEWER = auto()
    """Another value, which is not known to be older."""
    OTHER_VALUE = auto()
    """Another value under the same revision and version, as from a damaged disk."""
    OLDER = auto()
    """An older value, or a key that the other member has deleted since it had that same write."""
    MISSING = auto()
    """The member has missed the key's creation, or it alone has deleted the key."""
    HIGHER_REVISION = auto()
    """The same write under a higher revision: the member had applied more writes by then."""
    NODE_STATUS = auto()
    """A Node that differs only in its status, which its kubelet writes again within minutes."""


def find_differing_keys(
    member: RunningMember, other: RunningMember, revision: int = 0
) -> Iterator[tuple[bytes, Difference]]:
    """Yield each key that `member` has differently from `other` at a revision. Raises FleetRecoverError.

    A member that lacks the revision, or has compacted it, is read at its current one. Values are held only as digests.
    """
    try:
        with scratch_directory() as directory, closing(sqlite3.connect(directory / "keys")) as index:
            index.executescript(
                "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;"
                "CREATE TABLE listed (key, side, digest, size, version, revision, PRIMARY KEY (key, side)) WITHOUT ROWID"
            )
            for side, each in enumerate((member, other)):
                index.executemany(
                    "INSERT OR REPLACE INTO listed VALUES (?, ?, ?, ?, ?, ?)",
                    _read_key_digest_rows(each, side, revision),
                )
            for batch in split_into_txn_batches(index.execute(_NOT_THE_SAME)):
                found = {
                    key: _classify_difference(_find_indexed_key(index, key, 0), _find_indexed_key(index, key, 1))
                    for key in batch
                }
                yield from _recheck_differences(member, other, {key: how for key, how in found.items() if how})
    except (OSError, OverflowError, sqlite3.Error) as error:
        raise FormatError(_("the keys could not be compared: {error}", error=error)) from error


def _read_key_digest_rows(
    member: RunningMember, side: int, revision: int
) -> Iterator[tuple[bytes, int, bytes, int, int, int]]:
    at = revision if revision and member.has_revision(revision) else 0
    for count, (key, stored) in enumerate(member.read_all_keys(at)):
        if count > bounds.COMPARED_KEYS:
            reason = _("it has more than {compared_keys:,} keys", compared_keys=bounds.COMPARED_KEYS)
            raise FormatError(reason, source=member.node.name)
        yield key, side, hashlib.sha256(stored.value).digest(), len(stored.value), stored.version, stored.revision


def _find_indexed_key(index: sqlite3.Connection, key: bytes, side: int) -> StoredKey | None:
    row = index.execute(
        "SELECT digest, version, revision FROM listed WHERE key = ? AND side = ?", (key, side)
    ).fetchone()
    return StoredKey(*row) if row else None


def _recheck_differences(
    member: RunningMember, other: RunningMember, found: dict[bytes, Difference]
) -> Iterator[tuple[bytes, Difference]]:
    """Read differing keys again, because the same revision is another moment on a member that has missed writes.

    `other` is read last, so it has every write that both apply. test_a_write_in_flight_is_not_the_members_own
    """
    keys: Sequence[bytes] = [key for key, how in found.items() if how is not Difference.HIGHER_REVISION]
    yield from ((key, how) for key, how in found.items() if how is Difference.HIGHER_REVISION)
    try:
        own = dict(member.read_keys(keys))
        theirs = dict(other.read_keys(keys))
    except FleetRecoverError:  # a k3s server without etcdctl has no `txn`; the first reading errs on the safe side
        yield from ((key, found[key]) for key in keys)
        return
    deleted = _find_deleted_keys(other, {key: stored for key, stored in own.items() if key not in theirs})
    for key in keys:
        if key in deleted:
            yield key, Difference.OLDER
        elif how := _classify_difference(own.get(key), theirs.get(key)):
            is_heartbeat = (
                key in own and key in theirs and _differs_only_in_node_status(key, own[key].value, theirs[key].value)
            )
            yield key, Difference.NODE_STATUS if is_heartbeat else how


def _find_deleted_keys(member: RunningMember, lacking: Mapping[bytes, StoredKey]) -> set[bytes]:
    """Return those of the keys that a member lacks which its history shows with the same write. A compacted one shows none."""
    if not lacking:
        return set()
    try:
        earlier = dict(member.read_keys(lacking, revision=max(each.revision for each in lacking.values())))
    except FleetRecoverError:
        return set()
    return {key for key, stored in earlier.items() if stored == lacking[key]}


def _differs_only_in_node_status(key: bytes, one: bytes, other: bytes) -> bool:
    """Return whether two values of a Node are known to differ only in status. It also holds a cordon, taints and labels."""
    if (
        objects.object_kind_of(key) != "nodes"
        or one == other
        or objects.parse_object_metadata(one) != objects.parse_object_metadata(other)
    ):
        return False
    return objects.content_digest(key, one) == objects.content_digest(key, other)


def _classify_difference(own: StoredKey | None, theirs: StoredKey | None) -> Difference | None:
    if own is None:
        return None if theirs is None else Difference.MISSING
    if theirs is None:
        return Difference.ONLY_THERE
    if own.value == theirs.value:
        is_same_write = own.version == theirs.version
        return Difference.HIGHER_REVISION if is_same_write and own.revision > theirs.revision else None
    if (own.version, own.revision) == (theirs.version, theirs.revision):
        return Difference.OTHER_VALUE
    # The revision alone would not do: a member that has missed many writes gives its own a low one.
    is_older = own.version < theirs.version and own.revision <= theirs.revision
    return Difference.OLDER if is_older else Difference.NEWER


def compare_keys(member: RunningMember, other: RunningMember, revision: int) -> KeyComparison:
    """Count what a member has differently from another. A failure to read becomes the result's `problem`."""
    differing, own, ahead = 0, 0, False
    names: list[str] = []
    try:
        for key, how in find_differing_keys(member, other, revision):
            if how is Difference.HIGHER_REVISION:
                ahead = True
            elif how is not Difference.NODE_STATUS and classify_key(key, Effect.REVERTED) is not None:
                differing += 1
                if how in (Difference.ONLY_THERE, Difference.NEWER):
                    own += 1
                    if len(names) < _NAMED:
                        names.append(key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace"))
    except FleetRecoverError as error:
        return KeyComparison(problem=error.message)
    return KeyComparison(differing, own, ahead, names=tuple(names))
