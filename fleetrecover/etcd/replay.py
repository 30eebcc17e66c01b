"""Apply the committed requests of a WAL to a history, as etcd does, but keep what etcd compacts.

The rules are those of server/etcdserver/apply.go and txn/txn.go (3.4 to 3.7); `requests.py` has the formats. Also used:
CompactionRequest {1 revision}, LeaseGrantRequest {1 TTL, 2 id}, LeaseRevokeRequest {1 id}, AlarmRequest {1 action, 2 member,
3 alarm}, RequestHeader {3 auth revision}, Compare {7 value, 8 lease}.

Roles are not evaluated, so a write that etcd denied to a known user is applied here. No result may be used before it has
been compared with a member's database: see test_a_denied_write_makes_the_replay_differ_from_the_member.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator
from itertools import chain

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.bbolt import ALARMS
from fleetrecover.etcd.entries import ENTRY_NORMAL
from fleetrecover.etcd.history import KeyHistory, KeyWrite, signed
from fleetrecover.etcd.protobuf import Field, content, number
from fleetrecover.etcd.requests import entries_in
from fleetrecover.etcd.salvage import UnbrokenLog
from fleetrecover.language import _

_Message = dict[int, Field]
_Operation = tuple[int, _Message]
_RANGE, _PUT, _DELETE, _TXN = 1, 2, 3, 4
_RESULTS = (operator.eq, operator.gt, operator.lt, operator.ne)
_VALUE = 3
_AUTH_ENABLE, _AUTH_DISABLE = 1000, 1011
_USER_CHANGES = frozenset((_AUTH_ENABLE, _AUTH_DISABLE, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204))
_MAX_TTL = 9_000_000_000
_MAX_NESTING = 128


def check_reach(wal: UnbrokenLog, index: int, end: int) -> None:
    """Raise FormatError unless the WAL continues a database that has applied the entry `index`."""
    first = wal.log.entries.first
    if not first - 1 <= index <= end:
        raise FormatError(
            _("it is at entry {index}, and the WAL has {first} to {last}", index=index, first=first, last=end)
        )


def replay(history: KeyHistory, wal: UnbrokenLog, end: int, applied: Callable[[int], None]) -> None:
    """Apply the entries after the history's base, up to the committed index `end`. Raises FormatError.

    `applied` is called with the index of each entry once it is applied.
    """
    entries, index, state = wal.log.entries, history.base.consistent_index, _State(history)
    check_reach(wal, index, end)
    for name in wal.log.segments:
        data = wal.files.read(name)[: wal.log.tail.offset if name == wal.log.tail.segment else None]
        for kind, term, at, start, stop in entries_in(name, data):
            # An entry that a later leader replaced has another term.
            if at == index + 1 <= end and term == entries.term_at(at):
                index = at
                if kind == ENTRY_NORMAL and data[start : start + 1] != b"\x08":  # else a request to the v2 store
                    state.apply(_message(data[start:stop]))
                applied(index)
        del data  # before the next one is read
    if index != end:
        raise FormatError(_("the WAL lacks entry {index}", index=index + 1))


def _message(data: bytes) -> _Message:
    return {each.number: each for each in protobuf.fields(data)}


class _State:
    """What decides the outcome of a request besides the keys: the compaction, the alarms and authentication."""

    def __init__(self, history: KeyHistory) -> None:
        self.history, self.compacted, self.auth = history, history.first, history.base.auth_enabled
        self.alarms = {(alarm.member_id, alarm.kind) for alarm in history.base.alarms}

    def raised(self, kind: str) -> bool:
        return any(each == kind for __, each in self.alarms)

    def apply(self, request: _Message) -> None:
        history = self.history
        anonymous = self.auth and not number(_message(content(request, 100)), 3)
        for which, part in request.items():
            if which in _USER_CHANGES and not anonymous:
                history.users_changed = history.users_changed or history.last
                self.auth = {_AUTH_ENABLE: True, _AUTH_DISABLE: False}.get(which, self.auth)
            elif which == 10:
                self.alarm(_message(part.data))
            elif self.alarms and self.raised("CORRUPT"):
                continue
            elif which in (4, 5, 6) and not anonymous:
                self.write(which - 2, part.data)
            elif which == 7 and self.compacted < (revision := number(_message(part.data), 1)) <= history.last:
                self.compacted = revision
            elif which == 8 and not self.raised("NOSPACE"):
                self.grant(_message(part.data))
            elif which == 9:
                self.revoke(signed(number(_message(part.data), 1)))
        history.commit()

    def alarm(self, request: _Message) -> None:
        action, alarm = number(request, 1), (number(request, 2), ALARMS.get(number(request, 3), ""))
        if action:
            (self.alarms.add if action == 1 else self.alarms.discard)(alarm)

    def has_lease(self, lease: int) -> bool:
        return lease in self.history.leases and self.history.leases[lease][2] is None

    def grant(self, request: _Message) -> None:
        ttl, lease = signed(number(request, 1)), signed(number(request, 2))
        if lease and ttl <= _MAX_TTL and not self.has_lease(lease):
            self.history.leases[lease] = (max(ttl, 1), self.history.last, None)

    def revoke(self, lease: int) -> None:
        history = self.history
        if self.has_lease(lease):
            history.leases[lease] = (*history.leases[lease][:2], history.last)
            for key in history.attached(lease):
                history.delete(key)

    def write(self, kind: int, data: bytes) -> None:
        """Apply a put, a deletion or a transaction. All comparisons and checks see the keys as they were before it."""
        if self.alarms and self.raised("NOSPACE") and _needs_space(kind, data):
            return
        operations = list(self.path(kind, data, 0))
        if not all(self.passes(*each) for each in operations):
            return
        history = self.history
        for which, operation in operations:
            key = content(operation, 1)
            if which == _DELETE:
                for found in list(history.between(key, content(operation, 2))):
                    history.delete(found.key)
            elif which == _PUT:
                keeps_value, keeps_lease = number(operation, 5), number(operation, 6)
                before = history.get(key) if keeps_value or keeps_lease else None
                value = history.value(before) if before and keeps_value else content(operation, 2)
                history.put(key, value, before.lease if before and keeps_lease else signed(number(operation, 3)))

    def path(self, kind: int, data: bytes, depth: int) -> Iterator[_Operation]:
        """Yield the operations in the branches that the comparisons choose."""
        if kind != _TXN:
            yield kind, _message(data)
            return
        if depth > _MAX_NESTING:
            raise FormatError(_("transactions are nested too deeply"))
        parts = list(protobuf.fields(data))
        branch = 2 if all(self.holds(_message(each.data)) for each in parts if each.number == 1) else 3
        for operation in chain.from_iterable(protobuf.fields(each.data) for each in parts if each.number == branch):
            yield from self.path(operation.number, operation.data, depth + 1)

    def holds(self, compare: _Message) -> bool:
        history, result, target = self.history, number(compare, 1), number(compare, 2)
        if result >= len(_RESULTS) or target > 4:
            raise FormatError(_("a transaction has a comparison that is not known"))
        key, end = content(compare, 3), content(compare, 64)
        found = list(history.between(key, end)) if end else list(filter(None, [history.get(key)]))
        if target == _VALUE:
            return bool(found) and all(_RESULTS[result](history.value(each), content(compare, 7)) for each in found)
        numbers = [_numbers(each)[target] for each in found] or [0]
        return all(_RESULTS[result](each, signed(number(compare, 4 + target))) for each in numbers)

    def passes(self, kind: int, operation: _Message) -> bool:
        if kind == _RANGE:
            return not (revision := number(operation, 4)) or self.compacted <= revision <= self.history.last
        if kind != _PUT:
            return True
        if (number(operation, 5) or number(operation, 6)) and self.history.get(content(operation, 1)) is None:
            return False
        return not (lease := signed(number(operation, 3))) or self.has_lease(lease)


def _numbers(write: KeyWrite) -> tuple[int, ...]:
    """Return what a comparison can look at, in the order of Compare's targets. The value has no number."""
    return write.version, write.created, write.revision, 0, write.lease


def _needs_space(kind: int, data: bytes) -> bool:
    """Return whether NOSPACE rejects a request: a put, or a transaction with a put directly in either branch."""
    branches = (each.data for each in protobuf.fields(data) if each.number in (2, 3)) if kind == _TXN else ()
    return kind == _PUT or any(_PUT in _message(each) for each in branches)
