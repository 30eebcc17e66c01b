"""The bbolt database of etcd (`member/snap/db`, and a snapshot without its trailer), read a few pages at a time.

Format (go.etcd.io/bbolt, page.go, db.go and bucket.go; version 2 since the beginning; numbers little endian):

- Pages of the operating system's page size. A page opens with id u64, flags u16, count u16, overflow u32; with overflow
  n, the n pages behind it belong to it too.
- Pages 0 and 1 are metas: magic 0xED0CDAED, version, page size, flags (u32 each), root bucket (root page u64, sequence
  u64), freelist page, high-water mark, transaction id, FNV-64a of all before (u64 each). The intact one with the higher
  transaction id counts.
- Branch elements: position u32, key size u32, page u64. Leaf elements: flags u32 (1: a bucket), position u32, key size
  u32, value size u32. Positions are relative to the element.
- The list of free pages has `count` page ids, u64. With a count of 0xFFFF, the first u64 is the real count.
- A bucket's value is root page u64, sequence u64; root page 0 means that the bucket's only page follows inline.

What etcd keeps in it: server/mvcc/buckets and server/storage/schema of v3.5.16 and v3.6.0; its numbers are big
endian.

Nothing is read but through a callable that is given a batch of ranges, so a remote reader can fetch each batch in one
round trip; `read_db_facts` needs about five batches whatever the size of the database.
"""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.etcd.membership import (
    ConfState,
    Member,
    member_from_json,
    parse_bounded_json,
    parse_member_id,
)
from fleetrecover.etcd.pages import (
    Bucket,
    MetaPage,
    PageTree,
    Plan,
    Ranges,
    ReadPages,
    count_key_rows,
    plan_current_meta_read,
    plan_key_rows_read,
    read_meta,
    run_read_plan,
)
from fleetrecover.etcd.protobuf import VARINT
from fleetrecover.language import _

BUCKET_LEAF = 0x01


ALARMS = {0: "NONE", 1: "NOSPACE", 2: "CORRUPT"}


@dataclass(frozen=True)
class Alarm:
    """A raised alarm; `kind` is "NOSPACE" or "CORRUPT"."""

    member_id: int
    kind: str


@dataclass(frozen=True)
class DbFacts:
    """What is known of a database from a few of its pages.

    - `txid` and `size` (bytes in use of the file, a multiple of `page_size`) of the meta that counts.
    - `consistent_index`: the last entry of the log that is in it; `term`: that entry's, from 3.5 on.
    - `revision`: what etcd would report, at least 1; `compact_revision`: the last finished compaction's, -1 for none,
      as etcd gives it; `scheduled_compact_revision`: one that was asked for, it may still be under way.
    - `members` and `removed` are etcd's own copy of the membership. 3.3 to 3.5 load the membership from snapshot and
      log instead; ghosts in here are a known fault of 3.5 before 3.5.22.
    - `storage_version`: from 3.6 on, else empty.
    - `downgrade`: the version that a downgrade under way leads to (3.5 on), "3.5.0"; empty where none is enabled.
    - `keys`: number of keys in the bucket `key` (revisions, not names), when it was asked for.
    - `stable`: False when etcd wrote to the file while it was read; the facts may then be of two moments.
    """

    page_size: int
    txid: int
    size: int
    consistent_index: int
    term: int | None
    revision: int
    compact_revision: int
    scheduled_compact_revision: int
    conf_state: ConfState | None
    members: tuple[Member, ...]
    removed: frozenset[int]
    cluster_version: str
    storage_version: str
    alarms: tuple[Alarm, ...]
    auth_enabled: bool
    buckets: tuple[str, ...]
    keys: int | None = None
    stable: bool = True
    downgrade: str = ""
    admins: tuple[str, ...] = ()  # the users with the root role, if authentication is enabled

    @property
    def version(self) -> str:
        """The version that its data are of: its own, else the cluster's."""
        return self.storage_version or self.cluster_version


# ---------------------------------------------------------------------------------------------------------------------
# Pages


# ---------------------------------------------------------------------------------------------------------------------
# Driving plans


def merge_read_plans(plans: Sequence[Plan[Any]]) -> Plan[list[Any]]:
    """Run several plans side by side, so that each level of all of them is one batch."""
    results: list[Any] = [None] * len(plans)
    wanted: dict[int, list[tuple[int, int]]] = {}
    for position, plan in enumerate(plans):
        try:
            wanted[position] = next(plan)
        except StopIteration as stop:
            results[position] = stop.value
    while wanted:
        order = sorted(wanted)
        parts = yield [each for position in order for each in wanted[position]]
        at = 0
        following: dict[int, list[tuple[int, int]]] = {}
        for position in order:
            count = len(wanted[position])
            mine = parts[at : at + count]
            at += count
            try:
                following[position] = plans[position].send(mine)
            except StopIteration as stop:
                results[position] = stop.value
        wanted = following
    return results


# ---------------------------------------------------------------------------------------------------------------------
# etcd's facts


_SMALL = ("meta", "cluster", "members", "members_removed", "alarm", "auth", "authUsers")
_FEW = 16  # pages in one level of the small buckets, unless they have hundreds of users or removed members


def plan_db_facts_read(source: str = "db", size: int | None = None, *, last_key: bool = True) -> Plan[DbFacts]:
    """Plan the reading of DbFacts without `keys`; see `read_db_facts`. Without `last_key` the revision is only a lower bound."""
    meta = yield from plan_current_meta_read(source)
    if size is not None and meta.high_water * meta.page_size > size:
        raise FormatError(
            _(
                "the file has {size} bytes, {high_water} are in use: it is cut off",
                size=size,
                high_water=meta.high_water * meta.page_size,
            ),
            source=source,
            offset=size,
        )
    tree = PageTree(meta, source)
    root = yield from tree.read_small_bucket(Bucket(meta.root))
    buckets = {key: tree.parse_bucket(value) for flags, key, value in root if flags & BUCKET_LEAF}
    if b"meta" not in buckets or b"key" not in buckets:
        raise FormatError(
            _("a bbolt database, but not etcd's: it has no buckets `meta` and `key`"),
            source=source,
            offset=meta.root * meta.page_size,
        )
    small = [name for name in _SMALL if name.encode() in buckets]
    plans: list[Plan[Any]] = [tree.read_small_bucket(buckets[name.encode()]) for name in small]
    if last_key:
        *contents, last = yield from merge_read_plans([*plans, tree.read_last_key(buckets[b"key"])])
    else:
        contents, last = (yield from merge_read_plans(plans)), None
    found: dict[str, dict[bytes, bytes]] = {
        name: {key: value for __, key, value in pairs} for name, pairs in zip(small, contents, strict=True)
    }
    return _build_db_facts(
        meta, source, found, last, tuple(sorted(name.decode("utf-8", "replace") for name in buckets))
    )


def read_db_facts(
    read: ReadPages, *, source: str = "db", size: int | None = None, count_keys: bool = False, attempts: int = 3
) -> DbFacts:
    """Read an etcd database's facts through `read`, which is given a batch of (offset, size) at a time.

    `size` is the file's, if known, for noticing that it was cut off. Afterwards the meta pages are read again: if etcd
    committed in the meantime, everything is read again, up to `attempts` times; after that the facts are returned with
    `stable` False. With `count_keys` every page of the key bucket is read. Raises FormatError.
    """
    for left in reversed(range(attempts)):
        try:
            facts = run_read_plan(
                plan_db_facts_read(source, size), _abort_reads_after_commit(read, source) if left else read
            )
            if count_keys:
                facts = replace(facts, keys=count_key_rows(read, source))
        except FormatError:
            if not left:
                raise
            continue
        stable = read_meta(read, source).txid == facts.txid
        if stable or not left:
            return replace(facts, stable=stable)
    raise ValueError(_("attempts must be at least 1"))


def _abort_reads_after_commit(read: ReadPages, source: str) -> ReadPages:
    """Return `read`, but refuse many pages at once after etcd has committed.

    It may have reused a page of a small bucket for a branch of the keys, which would lead through all of them.
    """
    metas: list[tuple[Ranges, Sequence[bytes]]] = []  # the first request and its answer

    def read_unless_changed(wanted: Ranges) -> Sequence[bytes]:
        if not metas:
            metas.append((wanted, read(wanted)))
            return metas[0][1]
        if len(wanted) > _FEW and read(metas[0][0]) != metas[0][1]:
            raise FormatError(_("the database changed while it was read"), source=source)
        return read(wanted)

    return read_unless_changed


def plan_write_digests_read(source: str, first: bytes = b"", last: bytes = b"\xff") -> Plan[dict[bytes, bytes]]:
    """Plan a read of the last writes between two revisions, given as keys of the bucket `key`.

    The result maps each 17-byte revision to a digest. A revision's content is the same on every member until it is
    compacted, so concurrent writes by etcd can make entries missing, but not wrong.
    """
    rows = yield from plan_key_rows_read(source, first, last)
    return {key[:17]: hashlib.sha256(key + value).digest() for key, value in rows}


def plan_buckets_read(*names: bytes) -> Plan[dict[bytes, dict[bytes, bytes]]]:
    """Plan a read of these small buckets. One that does not exist is empty."""
    tree = PageTree((yield from plan_current_meta_read("db")), "db")
    root = yield from tree.read_small_bucket(Bucket(tree.meta.root))
    there = {name: tree.parse_bucket(value) for __, name, value in root if name in names}
    found = dict(
        zip(
            there, (yield from merge_read_plans([tree.read_small_bucket(each) for each in there.values()])), strict=True
        )
    )
    return {name: {key: value for __, key, value in found.get(name, ())} for name in names}


def walk_buckets(read: ReadPages, source: str = "db") -> Iterator[tuple[bytes, Iterator[tuple[bytes, bytes]]]]:
    """Yield each bucket's name and an iterator over its (key, value), in the order in which etcd hashes them.

    Raises FormatError on a damaged page, in the middle of the walk.
    """
    tree = PageTree(read_meta(read, source), source)
    for flags, name, value in run_read_plan(tree.read_small_bucket(Bucket(tree.meta.root)), read):
        if not flags & BUCKET_LEAF:
            raise tree.format_error(_("a key is outside any bucket"), tree.meta.root * tree.meta.page_size)
        yield name, _iter_bucket_rows(tree, read, tree.parse_bucket(value))


def iter_key_revisions(read: ReadPages, source: str = "db") -> Iterator[tuple[bytes, int | None]]:
    """Yield the key and the revision of every stored write, oldest first. A deletion has the revision None.

    The values of the bucket `key` are mvccpb.KeyValue {1 key, …}. Raises FormatError.
    """
    subject = _("a key of the bucket `key`")
    for name, rows in walk_buckets(read, source):
        for revision, value in rows if name == b"key" else ():
            key = next((field.data for field in protobuf.iter_fields(value, source=source) if field.number == 1), b"")
            main = _parse_main_revision(revision, subject, source)
            yield key, None if len(revision) == 18 else main


def _iter_bucket_rows(tree: PageTree, read: ReadPages, bucket: Bucket) -> Iterator[tuple[bytes, bytes]]:
    for page in tree.iter_leaf_pages(read, bucket):
        for flags, key, value in tree.iter_leaf_elements(page):
            yield key, b"" if flags & BUCKET_LEAF else value


def _parse_uint64(value: bytes | None, what: str, source: str) -> int | None:
    if value is None:
        return None
    if len(value) != 8:
        raise FormatError(_("{subject} has {count} bytes, not 8", subject=what, count=len(value)), source=source)
    return int.from_bytes(value, "big")


def _parse_main_revision(value: bytes | None, what: str, source: str) -> int | None:
    """Read the main part of a revision: 8 bytes, `_`, 8 bytes, and `t` for a deletion."""
    if value is None:
        return None
    if len(value) not in (17, 18) or value[8:9] != b"_":
        raise FormatError(_("{subject} is not a revision", subject=what), source=source)
    return int.from_bytes(value[:8], "big")


def _build_db_facts(
    meta: MetaPage, source: str, found: dict[str, dict[bytes, bytes]], last_key: bytes | None, buckets: tuple[str, ...]
) -> DbFacts:
    kept, auth = found.get("meta", {}), found.get("auth", {}).get(b"authEnabled") == b"\x01"
    cluster = found.get("cluster", {})
    last = _parse_main_revision(last_key, _("the last key"), source)
    finished = _parse_main_revision(kept.get(b"finishedCompactRev"), "finishedCompactRev", source)
    scheduled = _parse_main_revision(kept.get(b"scheduledCompactRev"), "scheduledCompactRev", source)
    removed = found.get("members_removed", {})
    return DbFacts(
        page_size=meta.page_size,
        txid=meta.txid,
        size=meta.high_water * meta.page_size,
        consistent_index=_parse_uint64(kept.get(b"consistent_index"), "consistent_index", source) or 0,
        term=_parse_uint64(kept.get(b"term"), "term", source),
        revision=max(last or 1, finished or 1),
        compact_revision=-1 if finished is None else finished,
        scheduled_compact_revision=-1 if scheduled is None else scheduled,
        conf_state=_parse_conf_state_json(kept.get(b"confState"), source),
        members=tuple(sorted(_parse_members_bucket(found.get("members", {}), source), key=lambda member: member.id)),
        removed=frozenset(_parse_member_id_key(key, source) for key in removed),
        cluster_version=protobuf.decode_utf8(cluster.get(b"clusterVersion", b""), source=source),
        storage_version=protobuf.decode_utf8(kept.get(b"storageVersion", b""), source=source),
        alarms=tuple(_parse_alarm_key(key, source) for key in found.get("alarm", {})),
        auth_enabled=auth,
        buckets=buckets,
        downgrade=_parse_downgrade_target(cluster.get(b"downgrade"), source),
        admins=_list_root_users(found.get("authUsers", {}), source) if auth else (),
    )


def _list_root_users(users: dict[bytes, bytes], source: str) -> tuple[str, ...]:
    """Return the users with the root role. In authpb.User, field 3 is a role; field 2, the password's hash, is not kept."""
    return tuple(
        name.decode("utf-8", "replace")
        for name, user in users.items()
        if any(field.number == 3 and field.data == b"root" for field in protobuf.iter_fields(user, source=source))
    )


def _parse_downgrade_target(value: bytes | None, source: str) -> str:
    """Parse `cluster/downgrade`: JSON {"target-version": "3.5.0", "enabled": true} (3.5 on)."""
    parsed = parse_bounded_json(value, source=source) if value else {}
    if not isinstance(parsed, dict):
        raise FormatError(_("the downgrade is not an object"), source=source)
    return str(parsed.get("target-version") or "unknown") if parsed.get("enabled") else ""


def _parse_member_id_key(key: bytes, source: str) -> int:
    return parse_member_id(protobuf.decode_utf8(key, source=source), source=source)


def _parse_members_bucket(found: dict[bytes, bytes], source: str) -> Iterator[Member]:
    for key, value in found.items():
        parsed = parse_bounded_json(value, source=source)
        if not isinstance(parsed, dict):
            raise FormatError(_("a member is not an object"), source=source)
        yield member_from_json(parsed, _parse_member_id_key(key, source), source=source)


def _parse_conf_state_json(value: bytes | None, source: str) -> ConfState | None:
    """Parse `meta/confState`: JSON of raftpb.ConfState, {"voters": […], "learners": […], …}."""
    if value is None:
        return None
    parsed = parse_bounded_json(value, source=source)
    if not isinstance(parsed, dict):
        raise FormatError(_("confState is not an object"), source=source)

    def parse_id_list(name: str) -> tuple[int, ...]:
        listed = parsed.get(name) or []
        if not isinstance(listed, list) or not all(type(item) is int for item in listed):
            raise FormatError(_("confState's {name} is not a list of ids", name=name), source=source)
        return tuple(listed)

    return ConfState(parse_id_list("voters"), parse_id_list("learners"))


def _parse_alarm_key(key: bytes, source: str) -> Alarm:
    """Parse an alarm, which is a key: etcdserverpb.AlarmMember {1 member id, 2 alarm}."""
    found = protobuf.parse_message(key, {1: VARINT, 2: VARINT}, source=source)
    kind = protobuf.number_in_field(found, 2)
    return Alarm(protobuf.number_in_field(found, 1), ALARMS.get(kind, str(kind)))
