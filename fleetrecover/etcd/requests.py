"""The client requests in the WAL, and whether a database holds the last ones that it claims to have applied.

Formats (api/etcdserverpb/raft_internal.proto and rpc.proto, v3.5.16): InternalRaftRequest {4 put, 5 delete range, 6 txn,
8 lease grant {1 TTL, 2 id}, 9 lease revoke {1 id}, 10 alarm {1 action, 3 kind}, 100 header {2 user, 3 auth revision}, 1011 auth
disable}; PutRequest {1 key, 2 value, 3 lease, 5 ignore value, 6 ignore lease}; DeleteRangeRequest {1 key, 2 range end};
TxnRequest {1 compare, 2 success, 3 failure}; RequestOp {1 range, 2 put, 3 delete range, 4 txn}; Compare {1 result, 2 target,
3 key, 4 version, 5 create revision, 6 mod revision, 64 range end}. In api/authpb: User {3 role}, Role {2 permission {1 type,
2 key, 3 range end}}.

The WAL holds requests, not their results. A request counts as missing only if it would certainly have changed the database.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from enum import IntEnum
from functools import cached_property
from itertools import takewhile

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, protobuf
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.entries import ENTRY_CONF_CHANGE, ENTRY_NORMAL, parse_entry
from fleetrecover.etcd.frames import ENTRY, FRAME, parse_record_head, record_span
from fleetrecover.etcd.integrity import Gap, Tree
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.membership import Member, parse_conf_change
from fleetrecover.etcd.pages import ReadPages, run_read_plan
from fleetrecover.etcd.protobuf import BYTES, VARINT
from fleetrecover.etcd.stored_keys import KeyVersion
from fleetrecover.language import _

_MAX_NESTING = 16
_MAX_TTL = 9_000_000_000
_ID_MILLISECONDS = 1 << 40
_ACTIVATE, _READ_WRITE = 1, 2

_Span = tuple[bytes, bytes]
"""A key and a range end as etcd takes them: no end for one key, a zero byte for no limit."""


class AuthChange(IntEnum):
    """The fields of InternalRaftRequest that change users, roles or authentication."""

    ENABLE = 1000
    DISABLE = 1011
    USER_ADD = 1100
    USER_DELETE = 1101
    USER_CHANGE_PASSWORD = 1103
    USER_GRANT_ROLE = 1104
    USER_REVOKE_ROLE = 1105
    ROLE_ADD = 1200
    ROLE_DELETE = 1201
    ROLE_GRANT_PERMISSION = 1203
    ROLE_REVOKE_PERMISSION = 1204


AUTH_CHANGES = frozenset(AuthChange)


def _is_key_in_range(key: bytes, span: _Span) -> bool:
    first, end = span
    return key == first if not end else first <= key and (end == b"\0" or key < end)


@dataclass(frozen=True)
class _Operation:
    """A put with the CRC of its value, or a deletion (`digest` None).

    Without a `key` it deletes the keys in `span`, or else those of `lease`.
    """

    key: bytes | None
    digest: int | None
    keeps_value: bool = False
    lease: int = 0
    span: _Span | None = None

    def could_have_written(self, row: KeyVersion) -> bool:
        if row.value is None:
            return self.digest is None and (
                _is_key_in_range(row.key, self.span) if self.span else self.key in (None, row.key)
            )
        return (
            self.key == row.key and self.digest is not None and (self.keeps_value or self.digest == crc32c(row.value))
        )

    def would_change_keys(self, keys: Mapping[bytes, KeyVersion]) -> bool:
        if self.key is None:
            live = (row for row in keys.values() if row.value is not None)
            return any(
                _is_key_in_range(row.key, self.span) if self.span else row.lease == self.lease != 0 for row in live
            )
        row = keys.get(self.key)
        return self.digest != (crc32c(row.value) if row is not None and row.value is not None else None)


@dataclass
class Request:
    """One entry, as a transaction. Each of `conditions` is (key, target, expected number).

    `predictable` is False where the request may fail or take a branch for reasons that the database does not show. `barrier`
    marks an entry before which writes may have been cut from the WAL (a forced reset) or denied (`ends_auth`). `grants` is the
    id of a new lease, `alarm` is (action, kind), and `user` is (name, revision of the permissions).
    """

    index: int
    conditions: list[tuple[bytes, int, int]] = field(default_factory=list)
    success: list[_Operation] = field(default_factory=list)
    failure: list[_Operation] = field(default_factory=list)
    predictable: bool = True
    barrier: bool = False
    reads: list[_Span] = field(default_factory=list)
    grants: int = 0
    alarm: tuple[int, str] | None = None
    user: tuple[bytes, int] = (b"", 0)
    ends_auth: bool = False
    _: KW_ONLY
    id: int = 0
    changes_auth: bool = False  # it writes a user or a role, or switches authentication

    @property
    def operations(self) -> tuple[_Operation, ...]:
        """The writes of both branches."""
        return (*self.success, *self.failure)

    @property
    def involved_keys(self) -> set[bytes]:
        """The keys whose state decides what the request does."""
        written = {each.key for each in self.operations if each.key is not None}
        return written | {key for key, _, _ in self.conditions}

    @property
    def revoked_lease(self) -> int:
        """The id of the lease that it ends, or 0."""
        return next((each.lease for each in self.success if each.key is None), 0)

    @cached_property
    def last_write_by_key(self) -> dict[bytes, _Operation]:
        """The last operation on each key that the request names, if it succeeds."""
        return {each.key: each for each in self.success if each.key is not None}

    def could_have_written(self, row: KeyVersion) -> bool:
        """Return whether the request may have written that row."""
        return any(each.could_have_written(row) for each in self.operations)

    def keys_it_may_delete(self, keys: Set[bytes]) -> set[bytes]:
        """Return those of the keys that the request may delete: at once, or by giving them a lease."""
        found = set()
        for each in self.operations:
            if each.span is not None:
                found |= {key for key in keys if _is_key_in_range(key, each.span)}
            elif each.key is not None and each.key in keys and (each.digest is None or each.lease):
                found.add(each.key)
        return found

    def would_change_keys(self, keys: Mapping[bytes, KeyVersion]) -> bool:
        """Return whether the request certainly changes a database with these keys, unless etcd rejects it."""
        holds = all(
            _key_version_numbers(keys.get(key))[target] == expected for key, target, expected in self.conditions
        )
        return self.predictable and any(
            each.would_change_keys(keys) for each in (self.success if holds else self.failure)
        )


def _key_version_numbers(row: KeyVersion | None) -> tuple[int, int, int]:
    """Return version, create revision and mod revision, in the order of Compare's targets."""
    return (0, 0, 0) if row is None or row.value is None else (row.version, row.created, row.revision)


@dataclass(frozen=True)
class Grants:
    """The leases and permissions in a database. `spans` has what each user may read and write; None for every key."""

    leases: frozenset[int] = frozenset()
    revision: int = 0
    spans: Mapping[bytes, Sequence[_Span] | None] = field(default_factory=dict)

    def permits_request(self, request: Request) -> bool:
        """Return whether the request certainly passed authentication."""
        user, revision = request.user
        if revision != self.revision or user not in self.spans:
            return False
        spans = self.spans[user]
        # A range or a lease touches keys that the request does not name.
        named = all(each.key and not each.lease for each in request.operations) and not any(
            e for __, e in request.reads
        )
        keys = (*request.involved_keys, *(key for key, __ in request.reads))
        return spans is None or (named and all(any(_is_key_in_range(key, span) for span in spans) for key in keys))


def read_leases_and_permissions(read: ReadPages) -> Grants:
    """Read a database's leases, users and roles. Raises FormatError."""
    found = run_read_plan(bbolt.plan_buckets_read(b"lease", b"auth", b"authUsers", b"authRoles"), read)

    def repeated_field(message: bytes, number: int) -> list[bytes]:
        return [part.data for part in protobuf.iter_fields(message, source="db") if part.number == number]

    def permitted_key_ranges(roles: Sequence[bytes]) -> list[_Span] | None:
        given = (each for role in roles for each in repeated_field(found[b"authRoles"].get(role, b""), 2))
        parsed = (protobuf.parse_message(each, {1: VARINT, 2: BYTES, 3: BYTES}, source="db") for each in given)
        full = (each for each in parsed if protobuf.number_in_field(each, 1) == _READ_WRITE)
        return (
            None
            if b"root" in roles
            else [(protobuf.bytes_in_field(each, 2), protobuf.bytes_in_field(each, 3)) for each in full]
        )

    return Grants(
        frozenset(int.from_bytes(key, "big") for key in found[b"lease"]),
        int.from_bytes(found[b"auth"].get(b"authRevision", b""), "big"),
        {name: permitted_key_ranges(repeated_field(user, 3)) for name, user in found[b"authUsers"].items()},
    )


def requests_since_last_row(requests: Iterable[Request], tree: Tree, more: int = 0) -> list[Request]:
    """Return the `requests`, newest first, back to the one that made the database's last row, and `more` before that one."""
    found: list[Request] = []
    left = None
    for request in takewhile(lambda each: not each.barrier, requests):
        found.append(request)
        if left is None and tree.last is not None and request.could_have_written(tree.last):
            left = more
        if left is not None and (left := left - 1) < 0:
            break
    return found


def find_unapplied_write(
    requests: Iterable[Request],
    db: DbFacts,
    tree: Tree,
    rows_of: Callable[[Set[bytes]], Mapping[bytes, KeyVersion]],
    *,
    ahead: Sequence[Request] = (),
    grants: Grants | None = None,
) -> int:
    """Return the index of a write that the database lacks, or 0. `requests` go back from its consistent index.

    A key that no later request may have changed was then as it is now, so a request that would change it was not applied.
    `rows_of` returns the newest row of each key. `ahead` are the requests after the consistent index: before 3.5 the
    database may already have their leases, alarms and users.
    """
    window, grants = list(takewhile(lambda each: not each.barrier, requests)), grants or Grants()
    if any(each.ends_auth for each in ahead):
        return 0
    wanted = {key for request in window for key in request.involved_keys}
    rows = dict(rows_of(wanted)) if wanted or any(each.operations for each in window) else {}
    absent = {key for key in wanted if not _key_version_numbers(rows.get(key))[0]}
    changed: set[bytes] = set()
    leases, revoked = set(grants.leases) - {each.grants for each in ahead}, set[int]()
    for request, unblocked in _iter_with_alarm_clearance(window, ahead, db, tree):
        made = {key for key in request.involved_keys - absent - changed if request.could_have_written(rows[key])}
        for each in request.operations:
            if each.span is not None:
                made |= {key for key in absent - changed if _is_key_in_range(key, each.span)}
            elif each.key in absent and (each.digest is None or each.lease in revoked):
                made.add(each.key)
        # A key that is absent now may have had any lease that has ended since.
        unknown = changed | {key for key, __, __ in request.conditions if key in absent} if revoked else changed
        accepted = unblocked and (not db.auth_enabled or grants.permits_request(request))
        accepted = accepted and all(each.lease in leases for each in request.operations if each.key and each.lease)
        if accepted and not made and unknown.isdisjoint(request.involved_keys) and request.would_change_keys(rows):
            return request.index
        changed |= made
        for key in made:
            rows.pop(key, None)
        leases.discard(request.grants)
        revoked |= {request.revoked_lease} - {0}
    return 0


def _iter_with_alarm_clearance(
    window: Sequence[Request], ahead: Sequence[Request], db: DbFacts, tree: Tree
) -> Iterator[tuple[Request, bool]]:
    """Yield the requests whose alarms are known, each with whether no alarm rejected it. There was none at the last put."""
    put = next(
        (each.index for each in window if tree.last_put is not None and each.could_have_written(tree.last_put)), 0
    )
    since = {each.index: each.alarm for each in (*ahead, *window) if each.alarm and each.index > put}
    kinds = {each.kind for each in db.alarms} | {kind for __, kind in since.values()}
    raised = min(since) if put and since and since[min(since)][0] == _ACTIVATE else 0
    for request in takewhile(lambda each: not (each.alarm and each.index < put), window):
        clear = not kinds or request.index < raised or (not db.alarms and request.index > max(since))
        yield request, clear or (kinds == {"NOSPACE"} and all(each.digest is None for each in request.operations))


def find_unrequested_puts(
    rows: Iterable[KeyVersion], requests: Iterable[Request], after: int
) -> tuple[list[KeyVersion], bool]:
    """Return the puts among `rows` that none of the `requests` made, and whether those go back to the index `after`."""
    left: dict[bytes, list[KeyVersion]] = {}
    for row in (each for each in rows if each.value is not None):
        left.setdefault(row.key, []).append(row)
    reached = False
    for request in takewhile(lambda each: not (each.barrier and each.index > after), requests if left else ()):
        reached = request.index <= after + 1
        leases = {each.lease for each in request.operations if request.predictable}
        for key in request.involved_keys & left.keys():
            left[key] = [
                row
                for row in left[key]
                if not (request.could_have_written(row) and row.lease in (leases or {row.lease}))
            ]
            if not left[key]:
                del left[key]
        if not left:
            break
    return [row for each in left.values() for row in each], reached


def find_lost_lease(before: Set[int], since: Sequence[Request], db: DbFacts, grants: Grants) -> int:
    """Return the id of a lease that the database lacks, or 0. It had the leases `before`, and `since` are all later requests."""
    rejects = bool(db.alarms) or db.auth_enabled or any(each.alarm or each.barrier for each in since)
    granted = {each.grants for each in since if each.index <= db.consistent_index and not rejects}
    unsure = {each.revoked_lease for each in since} | {
        each.grants for each in since if each.index > db.consistent_index
    }
    return min({*before, *granted} - unsure - grants.leases - {0}, default=0)


def parse_initial_members(name: str, data: bytes, count: int) -> list[Member]:
    """Return the members that the first `count` entries add. `data` is the start of the first segment. Raises FormatError."""
    changes = (
        parse_conf_change(data[start:end], index=index, term=term, source=name)
        for kind, term, index, start, end in scan_wal_entries(name, data)
        if kind == ENTRY_CONF_CHANGE and index <= count
    )
    return [change.member for change in changes if change.member is not None]


@dataclass(frozen=True)
class LostKey:
    """A key whose last change is lost. `exists`: the salvaged data has the key. `deleted`: the change was a deletion."""

    key: bytes
    exists: bool
    deleted: bool


def find_lost_keys(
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
    beyond = {key: write for request in reversed(list(cut)) for key, write in request.last_write_by_key.items()}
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
            inside = inside or gap.after is None or request.could_have_written(gap.after)
            for key in request.last_write_by_key.keys() - later.keys() if inside else ():
                lacking.setdefault(key, (request.last_write_by_key[key], gap))
            if not (inside and gap.before is not None and request.could_have_written(gap.before)):
                break
            pending, inside = pending[:-1], False
        for key, write in request.last_write_by_key.items():
            if request.index > applied or write.digest is None:
                later.setdefault(key, write)
    rows = rows_of(beyond.keys() | lacking.keys()) if beyond or lacking else {}
    lost = {
        key: write
        for key, (write, gap) in lacking.items()
        if write.would_change_keys(rows) and not _is_row_after_gap(rows.get(key), gap)
    }

    def key_exists(key: bytes) -> bool:
        return (
            later[key].digest is not None
            if key in later and key not in lost
            else _key_version_numbers(rows.get(key))[0] > 0
        )

    found = (LostKey(key, key_exists(key), write.digest is None) for key, write in sorted((lost | beyond).items()))
    return [each for each in found if each.exists or not each.deleted]


def _is_row_after_gap(row: KeyVersion | None, gap: Gap) -> bool:
    return row is not None and gap.after is not None and row.revision >= gap.after.revision


def parse_requests_after_damage(name: str, data: bytes, last: int) -> list[Request]:
    """Return what can be read of the requests after the index `last` in the damaged end of a segment, newest first."""
    places = {
        index: (start, end) for kind, _, index, start, end in scan_wal_entries(name, data) if kind == ENTRY_NORMAL
    }
    return [
        _parse_request(index, data[slice(*places[index])]) for index in sorted(places, reverse=True) if index > last
    ]


def iter_requests_backwards(name: str, data: bytes, log: Log, upto: int) -> Iterator[Request]:
    """Yield the requests in part of a segment of `log` from index `upto` backwards, as far as they are contiguous."""
    view = memoryview(data)
    places = {
        index: (kind, start, end)
        for kind, term, index, start, end in scan_wal_entries(name, data)
        if index <= upto
        and log.entries.term_at(index) == term
        and log.digest_at(index) == crc32c(view[start:end], kind)
    }
    while upto in places:
        kind, start, end = places[upto]
        yield _parse_request(upto, data[start:end]) if kind == ENTRY_NORMAL else Request(upto, barrier=True)
        upto -= 1


def scan_wal_entries(name: str, data: bytes) -> Iterator[tuple[int, int, int, int, int]]:
    """Yield whatever has the form of an entry, without verifying it. `data` may begin inside a record, at a multiple of 8."""
    offset = 0
    while offset + 8 <= len(data):
        start, end, after = record_span(FRAME.unpack_from(data, offset)[0], offset)
        offset += 8
        if after > len(data) or after % 8:
            continue
        with suppress(FormatError):
            head = parse_record_head(data, start, end)
            if head is not None and head[2] + head[3] == end:
                offset = after
                yield from [parse_entry(name, data, head[2], end)] if head[0] == ENTRY else []


def _parse_request(index: int, payload: bytes) -> Request:
    request = Request(index)
    if payload[:1] == b"\x08":  # a request to the v2 store
        with suppress(FormatError):
            request.id = _parse_varint_field(payload, 1)
        return request
    try:
        for part in protobuf.iter_fields(payload):
            if part.number in (4, 5):
                request.success += _parse_request_op(request, part.number - 2, part.data, 0)
            elif part.number == 6:
                request.success, request.failure = _parse_txn_request(request, part.data, 0)
            elif part.number == 9:
                request.success.append(_Operation(None, None, lease=_parse_varint_field(part.data, 1)))
            elif part.number == 8 and _parse_varint_field(part.data, 1) <= _MAX_TTL:
                request.grants = _parse_varint_field(part.data, 2)
            elif part.number == 10 and (action := _parse_varint_field(part.data, 1)):
                request.alarm = action, bbolt.ALARMS.get(_parse_varint_field(part.data, 3), "")
            elif part.number == 100:
                request.id = _parse_varint_field(part.data, 1)
                request.user = (
                    protobuf.bytes_in_field(protobuf.parse_message(part.data, {2: BYTES}), 2),
                    _parse_varint_field(part.data, 3),
                )
            elif part.number == AuthChange.DISABLE:
                request.barrier = request.ends_auth = True
            request.changes_auth |= part.number in AUTH_CHANGES
    except FormatError:
        return Request(index, barrier=True)
    return request


def _parse_varint_field(message: bytes, which: int) -> int:
    return protobuf.number_in_field(protobuf.parse_message(message, {which: VARINT}), which)


def _parse_txn_request(request: Request, data: bytes, depth: int) -> tuple[list[_Operation], list[_Operation]]:
    if depth > _MAX_NESTING:
        raise FormatError(_("transactions are nested too deeply"))
    branches: dict[int, list[_Operation]] = {2: [], 3: []}
    for part in protobuf.iter_fields(data):
        if part.number == 1:
            found = protobuf.parse_message(part.data, {3: BYTES, 64: BYTES} | dict.fromkeys((1, 2, 4, 5, 6), VARINT))
            target = protobuf.number_in_field(found, 2)
            if protobuf.number_in_field(found, 1) or target > 2 or protobuf.bytes_in_field(found, 64):
                request.predictable = False
            else:
                request.conditions.append(
                    (protobuf.bytes_in_field(found, 3), target, protobuf.number_in_field(found, 4 + target))
                )
        elif part.number in branches:
            for operation in protobuf.iter_fields(part.data):
                branches[part.number] += _parse_request_op(request, operation.number, operation.data, depth)
    return branches[2], branches[3]


def _parse_request_op(request: Request, kind: int, data: bytes, depth: int) -> list[_Operation]:
    """Parse one RequestOp, whose field number is `kind`."""
    if kind == 4:
        request.predictable = False
        return [each for branch in _parse_txn_request(request, data, depth + 1) for each in branch]
    found = {part.number: part for part in protobuf.iter_fields(data)}
    key, second = protobuf.bytes_in_field(found, 1), protobuf.bytes_in_field(found, 2)
    if kind == 2:
        request.predictable &= not any(protobuf.number_in_field(found, option) for option in (5, 6))
        return [
            _Operation(
                key, crc32c(second), bool(protobuf.number_in_field(found, 5)), protobuf.number_in_field(found, 3)
            )
        ]
    if kind == 3:
        return [_Operation(None, None, span=(key, second)) if second else _Operation(key, None)]
    request.reads.append((key, second))
    # A read at a compacted revision fails the transaction.
    request.predictable &= not protobuf.number_in_field(found, 4)
    return []
