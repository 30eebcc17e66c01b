"""`.snap` files: raft's snapshot of the membership, which 3.3 to 3.5 (and, for downgrades, 3.6) keep beside the WAL.

Format (server/etcdserver/api/snap/snapshotter.go, v3.5.16): snappb.Snapshot {1 crc32c, 2 data}, the data being
raftpb.Snapshot {1 data, 2 metadata {1 conf state, 2 index, 3 term}}, whose data is the v2 store as JSON. Named
`%016x-%016x.snap`, term first. `*.snap.db` beside it are databases received from a leader, another format.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.membership import (
    Configuration,
    ConfState,
    Member,
    Roster,
    parse_conf_state,
    parse_v2_store_members,
)
from fleetrecover.etcd.protobuf import BYTES, VARINT
from fleetrecover.language import _

_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.snap")


@dataclass(frozen=True)
class Snap:
    """One `.snap` file. It covers all entries up to and including `index`, which has the term `term`."""

    name: str
    term: int
    index: int
    conf_state: ConfState
    members: tuple[Member, ...]
    removed: frozenset[int]
    cluster_version: str
    foreign: bool = False
    """Whether its v2 store has more than the members: keys or users of clients."""

    def to_roster(self) -> Roster:
        """A membership to which the entries after `index` can be applied."""
        return Roster(
            members={member.id: member for member in self.members},
            voters=set(self.conf_state.voters),
            learners=set(self.conf_state.learners),
            removed=set(self.removed),
            cluster_version=self.cluster_version,
            base=self.index,
        )

    @property
    def configuration(self) -> Configuration:
        """The membership at `index`."""
        return self.to_roster().to_configuration()


def parse_snap_name(name: str) -> tuple[int, int] | None:
    """Return (term, index) of a `.snap` file's name; None for any other file."""
    match = _NAME.fullmatch(name)
    return (int(match[1], 16), int(match[2], 16)) if match else None


def parse_snap_file(name: str, data: bytes) -> Snap:
    """Parse and verify a `.snap` file. Raises FormatError with `name` as its source."""
    outer = protobuf.parse_message(data, {1: VARINT, 2: BYTES}, source=name)
    checksum, body = protobuf.number_in_field(outer, 1), protobuf.bytes_in_field(outer, 2)
    if not body or not checksum:
        raise FormatError(_("the snapshot is empty"), source=name, offset=0)
    if crc32c(body) != checksum:
        raise FormatError(_("the checksum does not match: the file is damaged"), source=name, offset=outer[2].offset)
    base = outer[2].offset
    inner = protobuf.parse_message(body, {1: BYTES, 2: BYTES}, source=name, base=base)
    meta_base = inner[2].offset if 2 in inner else base
    metadata = protobuf.parse_message(
        protobuf.bytes_in_field(inner, 2), {1: BYTES, 2: VARINT, 3: VARINT}, source=name, base=meta_base
    )
    index, term = protobuf.number_in_field(metadata, 2), protobuf.number_in_field(metadata, 3)
    if not index:
        raise FormatError(_("the snapshot has no index"), source=name, offset=meta_base)
    state = parse_conf_state(
        protobuf.bytes_in_field(metadata, 1), source=name, base=metadata[1].offset if 1 in metadata else meta_base
    )
    store = protobuf.bytes_in_field(inner, 1)
    store_base = inner[1].offset if 1 in inner else base
    members, removed, version, top = parse_v2_store_members(store, source=name, base=store_base)
    return Snap(
        name=name,
        term=term,
        index=index,
        conf_state=state,
        members=tuple(members[key] for key in sorted(members)),
        removed=removed,
        cluster_version=version,
        foreign=_has_v2_client_data(top),
    )


def _has_v2_client_data(store: Mapping[str, Any]) -> bool:
    """Return whether 3.6 rejects the v2 store at start (IsMetaStoreOnly). It allows `/0` and empty parts of `/2` (users)."""

    def children(node: object) -> Mapping[str, Any]:
        found = node.get("Children") if isinstance(node, dict) else None
        return found if isinstance(found, dict) else {}

    for name, node in children(store.get("Root")).items():
        inside = children(node)
        if name != "0" and (any(children(each) for each in inside.values()) if name == "2" else inside):
            return True
    return False
