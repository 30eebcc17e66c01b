"""The client requests in the WAL, and whether a database holds the last ones that it claims to have applied.

Formats (api/etcdserverpb/raft_internal.proto and rpc.proto, v3.5.16): InternalRaftRequest {4 put, 5 delete range, 6 txn,
9 lease revoke, 10 alarm, 1011 auth disable}; PutRequest {1 key, 2 value, 3 lease, 5 ignore value, 6 ignore lease};
DeleteRangeRequest {1 key, 2 range end}; TxnRequest {1 compare, 2 success, 3 failure}; RequestOp {1 range, 2 put, 3 delete
range, 4 txn}; Compare {1 result, 2 target, 3 key, 4 version, 5 create revision, 6 mod revision, 64 range end}.

The WAL holds requests, not their results. A request counts as missing only if it would certainly have changed the database.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from itertools import takewhile

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.entries import ENTRY_NORMAL, parse_entry
from fleetrecover.etcd.frames import ENTRY, FRAME, parse_head, span_of
from fleetrecover.etcd.integrity import Gap, KeyVersion, Tree
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.protobuf import BYTES, VARINT
from fleetrecover.language import _

_MAX_NESTING = 16


@dataclass(frozen=True)
class _Operation:
    """A put with the CRC of its value, or a deletion (`digest` None). `key` is None where any key may be deleted."""

    key: bytes | None
    digest: int | None
    keeps_value: bool = False

    def made(self, row: KeyVersion) -> bool:
        if row.value is None:
            return self.digest is None and self.key in (None, row.key)
        return (
            self.key == row.key and self.digest is not None and (self.keeps_value or self.digest == crc32c(row.value))
        )

    def changes(self, keys: Mapping[bytes, KeyVersion]) -> bool:
        if self.key is None:
            return False
        row = keys.get(self.key)
        return self.digest != (crc32c(row.value) if row is not None and row.value is not None else None)


@dataclass
class Request:
    """One entry, as a transaction. Each of `conditions` is (key, target, expected number).

    `predictable` is False where the request may fail or take a branch for reasons that the keys do not show. `barrier` marks
    an entry before which writes may have been rejected (an alarm, authentication) or cut from the WAL (a forced reset).
    """

    index: int
    conditions: list[tuple[bytes, int, int]] = field(default_factory=list)
    success: list[_Operation] = field(default_factory=list)
    failure: list[_Operation] = field(default_factory=list)
    predictable: bool = True
    barrier: bool = False

    @property
    def keys(self) -> set[bytes]:
        """The keys whose state decides what the request does."""
        written = {each.key for each in (*self.success, *self.failure) if each.key is not None}
        return written | {key for key, _, _ in self.conditions}

    @cached_property
    def writes(self) -> dict[bytes, _Operation]:
        """The last operation on each key that the request names, if it succeeds."""
        return {each.key: each for each in self.success if each.key is not None}

    def made(self, row: KeyVersion) -> bool:
        """Return whether the request may have written that row."""
        return any(each.made(row) for each in (*self.success, *self.failure))

    def changes(self, keys: Mapping[bytes, KeyVersion]) -> bool:
        """Return whether the request certainly changes a database with these keys."""
        holds = all(_numbers(keys.get(key))[target] == expected for key, target, expected in self.conditions)
        return self.predictable and any(each.changes(keys) for each in (self.success if holds else self.failure))


def _numbers(row: KeyVersion | None) -> tuple[int, int, int]:
    """Return version, create revision and mod revision, in the order of Compare's targets."""
    return (0, 0, 0) if row is None or row.value is None else (row.version, row.created, row.revision)


def skipped_write(
    requests: Iterable[Request], db: DbFacts, tree: Tree, rows_of: Callable[[Set[bytes]], Mapping[bytes, KeyVersion]]
) -> int:
    """Return the index of a write that the database lacks, or 0. `requests` go back from its consistent index.

    `rows_of` returns the newest row of each key. That takes another walk, which is needed only if requests follow the one
    that made the last revision.
    """
    last, compacted = tree.last, max(db.compact_revision, db.scheduled_compact_revision)
    if db.auth_enabled or db.alarms or (last.revision if last else 1) <= compacted:
        return 0
    # Every request after the one that made the last revision ran against the keys as they are now.
    later = list(takewhile(lambda request: not request.barrier and not (last and request.made(last)), requests))
    wanted = {key for request in later for key in request.keys}
    rows = rows_of(wanted) if wanted else {}
    return next((request.index for request in later if request.changes(rows)), 0)


@dataclass(frozen=True)
class LostKey:
    """A key whose last change is lost. `exists`: the salvaged data has the key. `deleted`: the change was a deletion."""

    key: bytes
    exists: bool
    deleted: bool


def lost_keys(
    cut: Iterable[Request],
    kept: Iterable[Request],
    applied: int,
    gaps: Sequence[Gap],
    rows_of: Callable[[Set[bytes]], Mapping[bytes, KeyVersion]],
) -> list[LostKey]:
    """Name the keys that the requests `cut` from a WAL wrote, and those that belong in the `gaps` of a database.

    Requests come newest first, and the database has applied those of `kept` up to the index `applied`. The list is an estimate:
    each transaction is taken to have succeeded, and a gap that the WAL does not reach back to adds nothing.
    """
    beyond = {key: write for request in reversed(list(cut)) for key, write in request.writes.items()}
    later: dict[
        bytes, _Operation
    ] = {}  # the writes that the replay makes, and the deletions that a compaction may hide
    lacking: dict[bytes, tuple[_Operation, Gap]] = {}
    pending, inside = list(gaps), False
    for request in kept:
        if request.index <= applied and not pending:
            break
        # One transaction can have written the rows on both sides of a gap, or of several.
        while request.index <= applied and pending:
            gap = pending[-1]
            inside = inside or gap.after is None or request.made(gap.after)
            for key in request.writes.keys() - later.keys() if inside else ():
                lacking.setdefault(key, (request.writes[key], gap))
            if not (inside and gap.before is not None and request.made(gap.before)):
                break
            pending, inside = pending[:-1], False
        for key, write in request.writes.items():
            if request.index > applied or write.digest is None:
                later.setdefault(key, write)
    rows = rows_of(beyond.keys() | lacking.keys()) if beyond or lacking else {}
    lost = {
        key: write for key, (write, gap) in lacking.items() if write.changes(rows) and not _is_past(rows.get(key), gap)
    }

    def exists(key: bytes) -> bool:
        return later[key].digest is not None if key in later and key not in lost else _numbers(rows.get(key))[0] > 0

    found = (LostKey(key, exists(key), write.digest is None) for key, write in sorted((lost | beyond).items()))
    return [each for each in found if each.exists or not each.deleted]


def _is_past(row: KeyVersion | None, gap: Gap) -> bool:
    return row is not None and gap.after is not None and row.revision >= gap.after.revision


def requests_behind(name: str, data: bytes, last: int) -> list[Request]:
    """Return what can be read of the requests after the index `last` in the damaged end of a segment, newest first."""
    places = {index: (start, end) for kind, _, index, start, end in entries_in(name, data) if kind == ENTRY_NORMAL}
    return [_request(index, data[slice(*places[index])]) for index in sorted(places, reverse=True) if index > last]


def requests_in(name: str, data: bytes, log: Log, upto: int) -> Iterator[Request]:
    """Yield the requests in part of a segment of `log` from index `upto` backwards, as far as they are contiguous."""
    view = memoryview(data)
    places = {
        index: (kind, start, end)
        for kind, term, index, start, end in entries_in(name, data)
        if index <= upto
        and log.entries.term_at(index) == term
        and log.digest_at(index) == crc32c(view[start:end], kind)
    }
    while upto in places:
        kind, start, end = places[upto]
        yield _request(upto, data[start:end]) if kind == ENTRY_NORMAL else Request(upto, barrier=True)
        upto -= 1


def entries_in(name: str, data: bytes) -> Iterator[tuple[int, int, int, int, int]]:
    """Yield whatever has the form of an entry, without verifying it. `data` may begin inside a record, at a multiple of 8."""
    offset = 0
    while offset + 8 <= len(data):
        start, end, after = span_of(FRAME.unpack_from(data, offset)[0], offset)
        offset += 8
        if after > len(data) or after % 8:
            continue
        with suppress(FormatError):
            head = parse_head(data, start, end)
            if head is not None and head[2] + head[3] == end:
                offset = after
                yield from [parse_entry(name, data, head[2], end)] if head[0] == ENTRY else []


def _request(index: int, payload: bytes) -> Request:
    request = Request(index)
    if payload[:1] == b"\x08":  # a request to the v2 store
        return request
    try:
        for part in protobuf.fields(payload):
            if part.number in (4, 5):
                request.success += _operations(request, part.number - 2, part.data, 0)
            elif part.number == 6:
                request.success, request.failure = _transaction(request, part.data, 0)
            elif part.number == 9:
                request.success.append(_Operation(None, None))
            request.barrier |= part.number == 1011 or (part.number == 10 and bool(part.data))
    except FormatError:
        return Request(index, barrier=True)
    return request


def _transaction(request: Request, data: bytes, depth: int) -> tuple[list[_Operation], list[_Operation]]:
    if depth > _MAX_NESTING:
        raise FormatError(_("transactions are nested too deeply"))
    branches: dict[int, list[_Operation]] = {2: [], 3: []}
    for part in protobuf.fields(data):
        if part.number == 1:
            found = protobuf.message(part.data, {3: BYTES, 64: BYTES} | dict.fromkeys((1, 2, 4, 5, 6), VARINT))
            target = protobuf.number(found, 2)
            if protobuf.number(found, 1) or target > 2 or protobuf.content(found, 64):
                request.predictable = False
            else:
                request.conditions.append((protobuf.content(found, 3), target, protobuf.number(found, 4 + target)))
        elif part.number in branches:
            for operation in protobuf.fields(part.data):
                branches[part.number] += _operations(request, operation.number, operation.data, depth)
    return branches[2], branches[3]


def _operations(request: Request, kind: int, data: bytes, depth: int) -> list[_Operation]:
    """Parse one RequestOp, whose field number is `kind`."""
    if kind == 4:
        request.predictable = False
        return [each for branch in _transaction(request, data, depth + 1) for each in branch]
    found = {part.number: part for part in protobuf.fields(data)}
    key = protobuf.content(found, 1)
    if kind == 2:
        request.predictable &= not any(protobuf.number(found, option) for option in (3, 5, 6))
        return [_Operation(key, crc32c(protobuf.content(found, 2)), keeps_value=bool(protobuf.number(found, 5)))]
    if kind == 3:
        return [_Operation(None if protobuf.content(found, 2) else key, None)]
    request.predictable &= not protobuf.number(found, 4)  # a read at a compacted revision fails the transaction
    return []
