"""Compare a database's last transaction with the one before it, which the other meta page names.

bbolt never overwrites a page of the previous transaction, so the two trees share every page that the last one did not write.
Only the others are read. An interrupted transaction may in turn have overwritten them, so a previous tree that breaks the
structure is ignored, and one that holds later writes than the database is checked against the WAL.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import NamedTuple

from fleetrecover.errors import FormatError, OddAnswer
from fleetrecover.etcd import bbolt, integrity
from fleetrecover.etcd._pages import Bucket, Page, PageTree, valid_metas
from fleetrecover.etcd._versions import parse_version
from fleetrecover.etcd.bbolt import DbFacts, Plan, Ranges, ReadPages
from fleetrecover.etcd.integrity import KeyVersion

_MOST_PAGES = 2048
"""How many pages of one level are compared, the last ones. A compaction rewrites about 500 in one transaction."""
_KEY, _META, _LEASE = b"key", b"meta", b"lease"
_LEASE_ID_BYTES = 8


@dataclass(frozen=True)
class LastCommit:
    """The rows in which a database differs from its previous transaction.

    `index` is the previous consistent index. Of the rows that only the previous transaction has, `beyond` are above the
    database's revision, and `removed` has the newest other one of each key. `added` are old rows that only the database has.
    `written` are its new rows, and `altered` those whose bytes differ: the later pages of a large value have no header to check.
    `leases` are the previous transaction's, if the last one wrote their pages.
    """

    index: int
    beyond: tuple[KeyVersion, ...] = ()
    removed: Mapping[bytes, KeyVersion] = field(default_factory=dict)
    added: tuple[KeyVersion, ...] = ()
    leases: frozenset[int] | None = None
    written: tuple[KeyVersion, ...] = ()
    altered: tuple[KeyVersion, ...] = ()

    @property
    def keys(self) -> set[bytes]:
        """The keys whose newest rows `changed_revision` needs, and those that the database may have lost a write to."""
        return {*self.removed, *(row.key for row in (*self.added, *self.beyond))}

    def changed_revision(self, newest: Mapping[bytes, KeyVersion]) -> int:
        """Return a revision whose key differs from the previous transaction's by more than a compaction, or 0."""
        for row in self.removed.values():
            now = newest.get(row.key)
            # A compaction removes a row that a later one supersedes, and the deletion of a key that stays deleted.
            superseded = now is not None and now.revision >= row.revision
            stays_deleted = row.value is None and (now is None or now.value is None)
            if not superseded and not stays_deleted:
                return row.revision
        for row in self.added:
            # No transaction adds an old row, so this is a stale page. It matters only if a client would read it.
            if row.value is not None and newest.get(row.key) == row:
                return row.revision
        return 0


def cached(read: ReadPages) -> ReadPages:
    """Return a reader that fetches each range once."""
    known: dict[tuple[int, int], bytes] = {}

    def read_once(ranges: Ranges) -> list[bytes]:
        if missing := [each for each in dict.fromkeys(ranges) if each not in known]:
            known.update(zip(missing, read(missing), strict=True))
        return [known[each] for each in ranges]

    return read_once


def last_commit(read: ReadPages, db: DbFacts) -> LastCommit | None:
    """Compare the two transactions; None if the previous one is unreadable. Raises FormatError for a row that is not etcd's."""
    metas = sorted(valid_metas(read), key=lambda meta: meta.txid, reverse=True)
    if len({meta.root for meta in metas}) != 2:  # one meta page is lost, or both name the same tree
        return None
    now = _Side(PageTree(metas[0], "db"))
    before = _Side(PageTree(metas[1], "db"))
    try:
        commit, complete_until = bbolt.drive(_compared(now, before, db), read)
    except OddAnswer:  # the host failed, which says nothing about the file
        raise
    except FormatError:
        return None
    added, written, altered = [], [], []
    for position, row in now.rows.items():
        if position in before.rows:
            if before.rows[position] != row:
                altered.append(position)
        elif position > before.last:
            written.append(position)
        elif position <= complete_until:
            added.append(position)
    return replace(commit, added=now.parsed(added), written=now.parsed(written), altered=now.parsed(altered))


def _compared(now: _Side, before: _Side, db: DbFacts) -> Plan[tuple[LastCommit, bytes]]:
    """Read the pages that differ. Returns what only the previous tree has, and the last row up to which it has them all."""
    buckets, old_buckets = yield from bbolt.together([now.read_buckets(), before.read_buckets()])
    __, __, index, leases = yield from bbolt.together(
        [
            now.measure(buckets[_KEY]),
            before.measure(old_buckets[_KEY]),
            _consistent_index(before.tree, old_buckets[_META]),
            _rewritten_leases(before.tree, old_buckets[_LEASE], buckets[_LEASE]),
        ]
    )
    # A tree of another height may be one page of an interrupted transaction, and lack every older row.
    complete_until = before.last if now.height == before.height else b""
    yield from _read_differing_pages(now, before)

    revision = max(db.revision, db.scheduled_compact_revision)
    beyond = []
    removed = {}
    for row in before.parsed(before.rows.keys() - now.rows.keys()):
        if row.revision > revision:
            beyond.append(row)
        else:
            removed[row.key] = row
    return LastCommit(index, tuple(beyond), removed, leases=leases), complete_until


def _consistent_index(tree: PageTree, meta: Bucket) -> Plan[int]:
    for __, key, value in (yield from tree.contents(meta)):
        if key == b"consistent_index":
            return int.from_bytes(value, "big")
    return 0


def _rewritten_leases(tree: PageTree, old: Bucket, new: Bucket) -> Plan[frozenset[int] | None]:
    """Read the previous transaction's lease ids; None unless the last one wrote pages of their own for them."""
    if new.root in (0, old.root):  # an inline bucket is part of the root page, and cannot be lost alone
        return None
    ids = set()
    for _flags, key, _value in (yield from tree.contents(old)):
        _require(len(key) == _LEASE_ID_BYTES)
        ids.add(int.from_bytes(key, "big"))
    return frozenset(ids)


def _read_differing_pages(now: _Side, before: _Side) -> Plan[None]:
    """Go down both trees to their rows, and skip each subtree that they share."""
    while height := max(now.height, before.height):
        shared = {link.identity for link in now.level} & {link.identity for link in before.level}
        descents = []
        for side in (now, before):
            side.level = [link for link in side.level if link.identity not in shared]
            if len(side.level) > _MOST_PAGES:
                side.level = side.level[-_MOST_PAGES:]
                # Both skip the earlier rows, or those would seem to be missing from this side.
                now.since = before.since = max(now.since, side.level[0].first or b"")
            if side.height == height:
                descents.append(side.descend())
        yield from bbolt.together(descents)


def _require(holds: bool) -> None:
    if not holds:
        raise FormatError(integrity.FOREIGN_PAGE, source="db")


def _is_position(key: bytes) -> bool:
    """Return whether a key is a revision: 8 bytes, `_`, 8 bytes, and `t` for a deletion."""
    return len(key) in (17, 18) and key[8:9] == b"_"


class _Link(NamedTuple):
    """A page as its parent names it, with its first key and upper bound. The root has neither."""

    page: int
    first: bytes | None = None
    end: bytes | None = None

    @property
    def identity(self) -> tuple[int, bytes | None]:
        return self.page, self.first


@dataclass
class _Side:
    """One tree's bucket `key`, read level by level. `level` has the pages to read next, and `last` is its last row."""

    tree: PageTree
    level: list[_Link] = field(default_factory=list)
    height: int = 0
    last: bytes = b""
    since: bytes = b""  # rows before this one were not compared
    rows: dict[bytes, bytes] = field(default_factory=dict)

    def parsed(self, positions: Iterable[bytes]) -> tuple[KeyVersion, ...]:
        versions = []
        for position in sorted(positions):
            if position < self.since:
                continue
            version = parse_version((0, position, self.rows[position]))
            if version.key:  # a revision bump writes a row without one
                versions.append(version)
        return tuple(versions)

    def read_buckets(self) -> Plan[dict[bytes, Bucket]]:
        buckets = {}
        for flags, name, value in (yield from self.tree.contents(Bucket(self.tree.meta.root))):
            if flags & bbolt.BUCKET_LEAF:
                buckets[name] = self.tree.bucket(value)
        _require({_KEY, _META, _LEASE} <= buckets.keys())
        return buckets

    def measure(self, bucket: Bucket) -> Plan[None]:
        """Find `height` and `last`, along the tree's right edge."""
        if bucket.inline is not None:
            self.take(bucket.inline, _Link(0))
            self.last = max(self.rows, default=b"")
            return
        self.level = [_Link(bucket.root)]
        page_id = bucket.root
        while self.height < bbolt.MAX_DEPTH:  # overwritten pages can form a cycle
            self.height += 1
            [page] = yield from self.tree.load([page_id])
            if page.flags == bbolt.LEAF:
                self.last = max((key for _flags, key, _value in self.tree.pairs(page)), default=b"")
                return
            page_id = self.tree.children(page)[-1]

    def descend(self) -> Plan[None]:
        links, self.level = self.level, []
        pages = yield from self.tree.load([link.page for link in links], bbolt.MAX_NODE)
        _require(len(pages) == len(links))
        self.height -= 1
        for page, link in zip(pages, links, strict=True):
            _require((page.flags == bbolt.LEAF) == (self.height == 0))  # all leaves of a B+ tree are at one depth
            self.take(page, link)

    def take(self, page: Page, link: _Link) -> None:
        """Collect a leaf's rows, or a branch's children."""
        keys = []
        if page.flags == bbolt.LEAF:
            for __, key, value in self.tree.pairs(page):
                self.rows[key] = value
                keys.append(key)
        else:
            for child, first, following in self.tree.ranges(page):
                self.level.append(_Link(child, first, following or link.end))
                keys.append(first)
        # A page that was reused has another bucket's keys, or keys outside of the range that its parent gives.
        _require(all(map(_is_position, keys)))
        _require(link.first is None or keys[:1] == [link.first])
        _require(all(one < other for one, other in pairwise([*keys, link.end or b"\xff"])))
