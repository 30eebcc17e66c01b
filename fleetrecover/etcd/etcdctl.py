"""What etcdctl prints with `-w json`, 3.2 to 3.6 (etcdctl/ctlv3/command/printer_json.go and ep_command.go).

It is Go's encoding/json over the protobuf messages: 64-bit ids are plain JSON numbers (a reader that makes floats of
them ruins them), and fields of value zero are left out. All functions take standard output and raise FormatError.
"""

import re
from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import FormatError
from fleetrecover.etcd.bbolt import ALARMS, Alarm
from fleetrecover.etcd.membership import Member, member_from_json, parse_bounded_json
from fleetrecover.language import _

OF_KEYS = -2
"""The `compact_revision` of a hash that was computed from the keys, not by etcd: no hash of etcd's has it."""

_SECONDS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "µs": 1e-6, "μs": 1e-6, "us": 1e-6, "ns": 1e-9}


@dataclass(frozen=True)
class Header:
    """The header of every response. `revision` is the store's current one, and `raft_term` the member's."""

    cluster_id: int = 0
    member_id: int = 0
    revision: int = 0
    raft_term: int = 0


@dataclass(frozen=True)
class EndpointStatus:
    """`endpoint status`. `leader` is 0 when the member knows of none; `raft_index` is its commit, not its last index.

    Sizes in bytes. `raft_applied_index`, `db_size_in_use`, `is_learner` and `errors` from 3.4 on, zero or empty before.
    """

    endpoint: str
    header: Header
    version: str
    db_size: int
    db_size_in_use: int
    leader: int
    raft_index: int
    raft_term: int
    raft_applied_index: int
    is_learner: bool
    errors: tuple[str, ...]

    @property
    def is_alarm_free(self) -> bool:
        """Whether the status proves that no alarm is active."""
        lists_alarms = (
            re.match(r"3\.([4-9]|\d\d)\.", self.version) is not None
        )  # among its errors (v3rpc/maintenance.go)
        return lists_alarms and not self.errors


@dataclass(frozen=True)
class HashKV:
    """`endpoint hashkv`. Equal data gives an equal hash, when `compact_revision` is equal too (-1: never compacted)."""

    endpoint: str
    header: Header
    hash: int
    compact_revision: int


@dataclass(frozen=True)
class MemberList:
    """The response to `member list` and similar commands. `name` is empty for a member that never started."""

    header: Header
    members: tuple[Member, ...]


@dataclass(frozen=True)
class Added:
    """`member add`: the new member, and all members with it."""

    header: Header
    member: Member
    members: tuple[Member, ...]


@dataclass(frozen=True)
class KeyValues:
    """`get`. Keys and values stay in base64, as printed; `count` is of all that match, not only of those returned."""

    header: Header
    count: int
    keys: tuple[str, ...]
    values: tuple[str, ...]
    mod_revisions: tuple[int, ...]
    _: KW_ONLY
    versions: tuple[int, ...] = ()


def parse_endpoint_status(text: str) -> tuple[EndpointStatus, ...]:
    """Parse `endpoint status -w json`.

    `[{"Endpoint":"127.0.0.1:2379","Status":{"header":{"cluster_id":1,"member_id":2,"revision":3,"raft_term":4},
    "version":"3.4.23","dbSize":20480,"leader":2,"raftIndex":29,"raftTerm":2,"raftAppliedIndex":29,
    "dbSizeInUse":20480}}]`; unreachable endpoints are omitted.
    """
    return tuple(_parse_status_row(row) for row in _parse_json_rows(text, "endpoint status"))


def _parse_status_row(row: dict[str, Any]) -> EndpointStatus:
    body = _object_field(row, "Status", "endpoint status")
    return EndpointStatus(
        endpoint=_string_field(row, "Endpoint"),
        header=_parse_response_header(body),
        version=_string_field(body, "version"),
        db_size=_integer_field(body, "dbSize"),
        db_size_in_use=_integer_field(body, "dbSizeInUse"),
        leader=_integer_field(body, "leader"),
        raft_index=_integer_field(body, "raftIndex"),
        raft_term=_integer_field(body, "raftTerm"),
        raft_applied_index=_integer_field(body, "raftAppliedIndex"),
        is_learner=_boolean_field(body, "isLearner"),
        errors=_string_list_field(body, "errors"),
    )


def parse_endpoint_hashkv(text: str) -> tuple[HashKV, ...]:
    """Parse `endpoint hashkv -w json`: `[{"Endpoint":"…","HashKV":{"header":{…},"hash":1946856601,…}}]`."""
    found: list[HashKV] = []
    for row in _parse_json_rows(text, "endpoint hashkv"):
        body = _object_field(row, "HashKV", "endpoint hashkv")
        found.append(
            HashKV(
                _string_field(row, "Endpoint"),
                _parse_response_header(body),
                _integer_field(body, "hash"),
                _integer_field(body, "compact_revision"),
            )
        )
    return tuple(found)


def parse_member_list(text: str) -> MemberList:
    """Parse `member list -w json`. `member remove`, `update` and `promote` print the same format.

    `{"header":{…},"members":[{"ID":1,"name":"n1","peerURLs":["…"],"clientURLs":["…"],"isLearner":true}]}`.
    """
    top = _parse_response_object(text, "member list")
    return MemberList(_parse_response_header(top), _parse_member_rows(top))


def parse_member_add(text: str) -> Added:
    """Parse `member add -w json`: like the list, with the new one as `member`."""
    top = _parse_response_object(text, "member add")
    return Added(
        _parse_response_header(top),
        _parse_member_row(_object_field(top, "member", "member add")),
        _parse_member_rows(top),
    )


def parse_alarm_list(text: str) -> tuple[Alarm, ...]:
    """Parse `alarm list -w json`: `{"header":{…},"alarms":[{"memberID":1,"alarm":1}]}`; `{}` when there is none."""
    top = _parse_response_object(text, "alarm list")
    found: list[Alarm] = []
    for row in _object_list_field(top, "alarms"):
        kind = row.get("alarm")
        found.append(Alarm(_integer_field(row, "memberID"), kind if isinstance(kind, str) else _parse_alarm_kind(row)))
    return tuple(found)


def parse_key_count(text: str) -> int:
    """Parse `get --limit=1 -w json`: `{"header":{…},"kvs":[…],"more":true,"count":24}`, without `count` when it is 0."""
    return _integer_field(_parse_response_object(text, "get"), "count")


def _parse_alarm_kind(row: dict[str, Any]) -> str:
    kind = _integer_field(row, "alarm")
    return ALARMS.get(kind, str(kind))


def parse_get(text: str) -> KeyValues:
    """Parse `get -w json`: `{"header":{…},"kvs":[{"key":"a2V5","mod_revision":17,"value":"dg==",…}],"count":1}`."""
    top = _parse_response_object(text, "get")
    rows = _object_list_field(top, "kvs")
    return KeyValues(
        _parse_response_header(top),
        _integer_field(top, "count"),
        tuple(_string_field(row, "key") for row in rows),
        tuple(_string_field(row, "value") for row in rows),
        tuple(_integer_field(row, "mod_revision") for row in rows),
        versions=tuple(_integer_field(row, "version") for row in rows),
    )


# ---------------------------------------------------------------------------------------------------------------------


def _parse_json_output(text: str, source: str) -> Any:
    return parse_bounded_json(
        text.strip().encode("utf-8", "surrogatepass"), source=f"etcdctl {source}", limit=bounds.JSON
    )


def _parse_json_rows(text: str, source: str) -> list[dict[str, Any]]:
    value = _parse_json_output(text, source)
    if value is None:
        return []
    if not isinstance(value, list) or not all(isinstance(row, dict) for row in value):
        raise FormatError(_("not a list of objects"), source=f"etcdctl {source}")
    return value


def _parse_response_object(text: str, source: str) -> dict[str, Any]:
    value = _parse_json_output(text, source)
    if not isinstance(value, dict):
        raise FormatError(_("not an object"), source=f"etcdctl {source}")
    return value


def _object_field(row: dict[str, Any], key: str, source: str) -> dict[str, Any]:
    value = row.get(key)
    if not isinstance(value, dict):
        raise FormatError(_("{key!r} is missing or not an object", key=key), source=f"etcdctl {source}")
    return value


def _object_list_field(row: dict[str, Any], key: str) -> list[dict[str, Any]]:
    value = row.get(key)
    if value is None:
        return []
    if not isinstance(value, list) or not all(isinstance(each, dict) for each in value):
        raise FormatError(_("{key!r} is not a list of objects", key=key), source="etcdctl")
    return value


def _integer_field(row: dict[str, Any], key: str) -> int:
    """A whole number; absent means 0. A string of digits is taken too, as protobuf's own JSON writes 64-bit numbers."""
    value = row.get(key, 0)
    if isinstance(value, str) and re.fullmatch(r"-?[0-9]{1,20}", value):
        value = int(value)
    if type(value) is not int:
        raise FormatError(_("{key!r} is not a whole number", key=key), source="etcdctl")
    return value


def _string_field(row: dict[str, Any], key: str) -> str:
    value = row.get(key) or ""
    if not isinstance(value, str):
        raise FormatError(_("{key!r} is not a string", key=key), source="etcdctl")
    return value


def _boolean_field(row: dict[str, Any], key: str) -> bool:
    value = row.get(key) or False
    if not isinstance(value, bool):
        raise FormatError(_("{key!r} is neither true nor false", key=key), source="etcdctl")
    return value


def _string_list_field(row: dict[str, Any], key: str) -> tuple[str, ...]:
    value = row.get(key) or []
    if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
        raise FormatError(_("{key!r} is not a list of strings", key=key), source="etcdctl")
    return tuple(value)


def _parse_response_header(row: dict[str, Any]) -> Header:
    value = row.get("header")
    if value is None:
        return Header()
    if not isinstance(value, dict):
        raise FormatError(_("'header' is not an object"), source="etcdctl")
    return Header(*(_integer_field(value, key) for key in ("cluster_id", "member_id", "revision", "raft_term")))


def _parse_member_rows(row: dict[str, Any]) -> tuple[Member, ...]:
    return tuple(_parse_member_row(each) for each in _object_list_field(row, "members"))


def _parse_member_row(row: dict[str, Any]) -> Member:
    number = _integer_field(row, "ID")
    if not 0 < number < 1 << 64:  # it goes into commands, in hex
        raise FormatError(_("{number} is not a member id", number=number), source="etcdctl")
    return member_from_json(row, number, source="etcdctl")


def _sum_duration_parts(parts: Iterable[tuple[str, str]]) -> float | None:
    try:
        return sum(float(number) * _SECONDS[unit] for number, unit in parts)
    except ValueError:
        return None
