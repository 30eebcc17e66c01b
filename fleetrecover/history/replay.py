"""Apply the committed requests of a WAL to a history, as etcd does, but keep what etcd compacts.

The rules are those of server/etcdserver/apply.go and txn/txn.go (3.4 to 3.7). The field numbers are those of
api/etcdserverpb/raft_internal.proto and rpc.proto.

Roles are not evaluated, so a write that etcd denied to a known user is applied here. No result may be used before it has
been compared with a member's database: see test_a_denied_write_makes_the_replay_differ_from_the_member.
"""

import operator
from collections.abc import Callable, Iterator, Sequence
from enum import IntEnum
from typing import NamedTuple

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.bbolt import ALARMS
from fleetrecover.etcd.entries import ENTRY_NORMAL
from fleetrecover.etcd.history import KeyHistory, KeyWrite, to_signed_int64
from fleetrecover.etcd.protobuf import Field, bytes_in_field, number_in_field
from fleetrecover.etcd.requests import AUTH_CHANGES, AuthChange, scan_wal_entries
from fleetrecover.etcd.salvage import UnbrokenLog
from fleetrecover.language import _


class _Request(IntEnum):
    """The fields of InternalRaftRequest."""

    PUT = 4
    DELETE_RANGE = 5
    TXN = 6
    COMPACTION = 7
    LEASE_GRANT = 8
    LEASE_REVOKE = 9
    ALARM = 10
    HEADER = 100


class _Op(IntEnum):
    """The fields of RequestOp."""

    RANGE = 1
    PUT = 2
    DELETE_RANGE = 3
    TXN = 4


class _Put(IntEnum):
    KEY = 1
    VALUE = 2
    LEASE = 3
    IGNORE_VALUE = 5
    IGNORE_LEASE = 6


class _Range(IntEnum):
    """The fields of RangeRequest. DeleteRangeRequest shares the first two."""

    KEY = 1
    END = 2
    REVISION = 4


class _Txn(IntEnum):
    COMPARE = 1
    SUCCESS = 2
    FAILURE = 3


class _Compare(IntEnum):
    RESULT = 1
    TARGET = 2
    KEY = 3
    VERSION = 4
    CREATE_REVISION = 5
    MOD_REVISION = 6
    VALUE = 7
    LEASE = 8
    RANGE_END = 64


class _Alarm(IntEnum):
    ACTION = 1
    MEMBER = 2
    KIND = 3


_HEADER_AUTH_REVISION = 3
_COMPACTION_REVISION = 1
_GRANT_TTL, _GRANT_ID = 1, 2
_REVOKE_ID = 1
_ACTIVATE, _DEACTIVATE = 1, 2
_V2_REQUEST = b"\x08"
"""The first byte of a request to the v2 store."""

_WRITES: dict[int, _Op] = {_Request.PUT: _Op.PUT, _Request.DELETE_RANGE: _Op.DELETE_RANGE, _Request.TXN: _Op.TXN}
_RESULTS = (operator.eq, operator.gt, operator.lt, operator.ne)
"""The test for each value of Compare.result."""
_TARGETS = (_Compare.VERSION, _Compare.CREATE_REVISION, _Compare.MOD_REVISION, _Compare.VALUE, _Compare.LEASE)
"""The field with the operand, for each value of Compare.target."""
_MAX_TTL = 9_000_000_000
_MAX_NESTING = 128

_Message = dict[int, Field]


class Bump(NamedTuple):
    """A raise of the revision by `amount`, on data at `revision` whose WAL ended at `last_index`. No entry records it."""

    last_index: int
    revision: int
    amount: int


def require_wal_covers_index(wal: UnbrokenLog, index: int, end: int) -> None:
    """Raise FormatError unless the WAL continues a database that has applied the entry `index`."""
    first = wal.log.entries.first
    if not first - 1 <= index <= end:
        raise FormatError(
            _("it is at entry {index}, and the WAL has {first} to {last}", index=index, first=first, last=end)
        )


def replay_wal(
    history: KeyHistory,
    wal: UnbrokenLog,
    end: int,
    on_applied: Callable[[int], None],
    *,
    until: int | None = None,
    version: tuple[int, ...] = (),
    bumps: Sequence[Bump] = (),
) -> None:
    """Apply the entries after the history's base, up to the committed index `end`. Raises FormatError.

    It stops earlier at the revision `until`. `on_applied` is called with the index of each entry once it is applied.
    `version` is that of the etcd that applied them, and `bumps` were made in between.
    """
    start = history.base.consistent_index
    require_wal_covers_index(wal, start, end)
    state = _State(history, version)
    for index, request in _iter_wal_requests(wal, start, end):
        if history.last == until:
            return
        for bump in bumps:
            if index > bump.last_index and history.last == bump.revision:
                history.last += bump.amount
        state.apply_request(request)
        on_applied(index)


def _iter_wal_requests(wal: UnbrokenLog, index: int, end: int) -> Iterator[tuple[int, _Message]]:
    """Yield each entry after `index` up to `end`, with its v3 request, which may be empty. Raises FormatError."""
    for name in wal.log.segments:
        data = wal.files.read(name)
        if name == wal.log.tail.segment:
            data = data[: wal.log.tail.offset]
        for kind, term, at, start, stop in scan_wal_entries(name, data):
            if at != index + 1 or at > end:
                continue
            if term != wal.log.entries.term_at(at):  # a later leader replaced this entry
                continue
            index = at
            if kind == ENTRY_NORMAL and not data.startswith(_V2_REQUEST, start):
                yield index, _parse_fields_by_number(data[start:stop])
            else:
                yield index, {}
        del data  # so that only one segment is in memory
    if index != end:
        raise FormatError(_("the WAL lacks entry {index}", index=index + 1))


def _parse_fields_by_number(data: bytes) -> _Message:
    return {each.number: each for each in protobuf.iter_fields(data)}


class _State:
    """What decides the outcome of a request besides the keys: the compaction, the alarms and authentication."""

    def __init__(self, history: KeyHistory, version: tuple[int, ...]) -> None:
        self.history = history
        self.compacted = history.first
        self.auth_enabled = history.base.auth_enabled
        self.alarms = {(alarm.member_id, alarm.kind) for alarm in history.base.alarms}
        self.counts_nested_puts = version >= (3, 6)  # storage/quota.go

    def is_alarm_active(self, kind: str) -> bool:
        return any(each == kind for __, each in self.alarms)

    def is_anonymous(self, request: _Message) -> bool:
        """Return whether etcd denied a request because it came without a user."""
        if not self.auth_enabled:
            return False
        header = _parse_fields_by_number(bytes_in_field(request, _Request.HEADER))
        return not number_in_field(header, _HEADER_AUTH_REVISION)

    def apply_request(self, request: _Message) -> None:
        permitted = not self.is_anonymous(request)
        for which, part in request.items():
            if which in AUTH_CHANGES and permitted:
                self.apply_auth_change(which)
            elif which == _Request.ALARM:
                self.apply_alarm(_parse_fields_by_number(part.data))
            elif self.is_alarm_active("CORRUPT"):  # etcd rejects all of the following
                continue
            elif which in _WRITES and permitted:
                self.apply_write(_WRITES[which], part.data)
            elif which == _Request.COMPACTION:
                self.apply_compaction(_parse_fields_by_number(part.data))
            elif which == _Request.LEASE_GRANT:
                self.grant_lease(_parse_fields_by_number(part.data))
            elif which == _Request.LEASE_REVOKE:
                self.revoke_lease(_parse_fields_by_number(part.data))
        self.history.commit()

    def apply_auth_change(self, which: int) -> None:
        if self.history.users_changed is None:
            self.history.users_changed = self.history.last
        if which in (AuthChange.ENABLE, AuthChange.DISABLE):
            self.auth_enabled = which == AuthChange.ENABLE

    def apply_alarm(self, request: _Message) -> None:
        kind = ALARMS.get(number_in_field(request, _Alarm.KIND), "")
        alarm = (number_in_field(request, _Alarm.MEMBER), kind)
        action = number_in_field(request, _Alarm.ACTION)
        if action == _ACTIVATE:
            self.alarms.add(alarm)
        elif action == _DEACTIVATE:
            self.alarms.discard(alarm)

    def apply_compaction(self, request: _Message) -> None:
        revision = number_in_field(request, _COMPACTION_REVISION)
        if self.compacted < revision <= self.history.last:
            self.compacted = revision

    def has_lease(self, lease: int) -> bool:
        if lease not in self.history.leases:
            return False
        __, __, revoked = self.history.leases[lease]
        return revoked is None

    def grant_lease(self, request: _Message) -> None:
        ttl = to_signed_int64(number_in_field(request, _GRANT_TTL))
        lease = to_signed_int64(number_in_field(request, _GRANT_ID))
        if not lease or ttl > _MAX_TTL or self.has_lease(lease) or self.is_alarm_active("NOSPACE"):
            return
        self.history.leases[lease] = (max(ttl, 1), self.history.last, None)

    def revoke_lease(self, request: _Message) -> None:
        lease = to_signed_int64(number_in_field(request, _REVOKE_ID))
        if not self.has_lease(lease):
            return
        ttl, granted, __ = self.history.leases[lease]
        self.history.leases[lease] = (ttl, granted, self.history.last)
        for key in self.history.keys_with_lease(lease):
            self.history.delete(key)

    def apply_write(self, kind: int, data: bytes) -> None:
        """Apply a put, a deletion or a transaction."""
        if self.is_alarm_active("NOSPACE") and self.is_rejected_by_nospace(kind, data, 0):
            return
        # etcd makes all comparisons and checks before the first write, and one failed check rejects the whole request.
        operations = list(self.choose_txn_operations(kind, data, 0))
        if not all(self.is_valid_operation(which, operation) for which, operation in operations):
            return
        for which, operation in operations:
            if which == _Op.PUT:
                self.apply_put(operation)
            elif which == _Op.DELETE_RANGE:
                for found in self.keys_in_range(
                    bytes_in_field(operation, _Range.KEY), bytes_in_field(operation, _Range.END)
                ):
                    self.history.delete(found.key)

    def apply_put(self, request: _Message) -> None:
        key = bytes_in_field(request, _Put.KEY)
        value = bytes_in_field(request, _Put.VALUE)
        lease = to_signed_int64(number_in_field(request, _Put.LEASE))
        if _ignores_value_or_lease(request) and (before := self.history.get(key)):
            if number_in_field(request, _Put.IGNORE_VALUE):
                value = self.history.read_value(before)
            if number_in_field(request, _Put.IGNORE_LEASE):
                lease = before.lease
        self.history.put(key, value, lease)

    def keys_in_range(self, key: bytes, end: bytes) -> list[KeyWrite]:
        if end:
            return list(self.history.keys_in_range(key, end))
        found = self.history.get(key)
        return [found] if found else []

    def is_rejected_by_nospace(self, kind: int, data: bytes, depth: int) -> bool:
        """Return whether NOSPACE rejects a request: a put, or a transaction with a put in either branch."""
        if kind != _Op.TXN:
            return kind == _Op.PUT
        if depth and not self.counts_nested_puts:
            return False
        operations = _iter_branch_operations(list(protobuf.iter_fields(data)), (_Txn.SUCCESS, _Txn.FAILURE), depth)
        return any(self.is_rejected_by_nospace(each.number, each.data, depth + 1) for each in operations)

    def choose_txn_operations(self, kind: int, data: bytes, depth: int) -> Iterator[tuple[int, _Message]]:
        """Yield the operations in the branches that the comparisons choose."""
        if kind != _Op.TXN:
            yield kind, _parse_fields_by_number(data)
            return
        parts = list(protobuf.iter_fields(data))
        branch = _Txn.SUCCESS
        for part in parts:
            if part.number == _Txn.COMPARE and not self.evaluate_compare(_parse_fields_by_number(part.data)):
                branch = _Txn.FAILURE
        for operation in _iter_branch_operations(parts, (branch,), depth):
            yield from self.choose_txn_operations(operation.number, operation.data, depth + 1)

    def evaluate_compare(self, compare: _Message) -> bool:
        try:
            test = _RESULTS[number_in_field(compare, _Compare.RESULT)]
            target = _TARGETS[number_in_field(compare, _Compare.TARGET)]
        except IndexError:
            raise FormatError(_("a transaction has a comparison that is not known")) from None
        found = self.keys_in_range(bytes_in_field(compare, _Compare.KEY), bytes_in_field(compare, _Compare.RANGE_END))
        if target == _Compare.VALUE:  # an absent key fails every comparison of values
            return bool(found) and all(
                test(self.history.read_value(each), bytes_in_field(compare, target)) for each in found
            )
        operand = to_signed_int64(number_in_field(compare, target))
        if not found:  # all numbers of an absent key are 0
            return bool(test(0, operand))
        return all(test(_compare_target_value(each, target), operand) for each in found)

    def is_valid_operation(self, kind: int, operation: _Message) -> bool:
        if kind == _Op.RANGE:
            revision = number_in_field(operation, _Range.REVISION)
            return not revision or self.compacted <= revision <= self.history.last
        if kind != _Op.PUT:
            return True
        if _ignores_value_or_lease(operation) and self.history.get(bytes_in_field(operation, _Put.KEY)) is None:
            return False
        lease = to_signed_int64(number_in_field(operation, _Put.LEASE))
        return not lease or self.has_lease(lease)


def _iter_branch_operations(transaction: list[Field], branches: tuple[_Txn, ...], depth: int) -> Iterator[Field]:
    if depth > _MAX_NESTING:
        raise FormatError(_("transactions are nested too deeply"))
    for part in transaction:
        if part.number in branches:
            yield from protobuf.iter_fields(part.data)


def _ignores_value_or_lease(put: _Message) -> bool:
    """Return whether a put keeps the key's value or lease, and therefore needs the key to exist."""
    return bool(number_in_field(put, _Put.IGNORE_VALUE) or number_in_field(put, _Put.IGNORE_LEASE))


def _compare_target_value(write: KeyWrite, target: _Compare) -> int:
    if target == _Compare.MOD_REVISION:
        return write.revision
    if target == _Compare.CREATE_REVISION:
        return write.created
    if target == _Compare.VERSION:
        return write.version
    return write.lease
