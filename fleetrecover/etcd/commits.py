"""Compare a database's last transaction with the one before it, which the other meta page names.

bbolt never overwrites a page of the previous transaction, so the two trees share every page that the last one did not write.
Only the others are read. An interrupted transaction may in turn have overwritten them, so a previous tree that breaks the
structure is no witness, and one that holds later writes than the database is judged by the WAL.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise

from fleetrecover.errors import FormatError, OddAnswer
from fleetrecover.etcd import bbolt, integrity
from fleetrecover.etcd.bbolt import DbFacts, Plan, Ranges, ReadPages, _Bucket, _Page, _Tree
from fleetrecover.etcd.integrity import KeyVersion

_MOST_PAGES = 2048
"""How many pages of one level are compared, the last ones. A compaction rewrites about 500 in one transaction."""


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
            superseded = now is not None and now.revision >= row.revision
            if not superseded and not (row.value is None and (now is None or now.value is None)):
                return row.revision
        return next((row.revision for row in self.added if row.value is not None and newest.get(row.key) == row), 0)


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
    metas = sorted(integrity._metas(read), key=lambda meta: meta.txid, reverse=True)
    if len({meta.root for meta in metas}) != 2:
        return None
    now, before = (_Side(_Tree(meta, "db")) for meta in metas)
    try:
        commit, upto = bbolt.drive(_compared(now, before, db), read)
    except OddAnswer:
        raise
    except FormatError:
        return None
    new = now.rows.keys() - before.rows.keys()
    return replace(
        commit,
        added=now.parsed(each for each in new if each <= upto),
        written=now.parsed(each for each in new if each > before.last),
        altered=now.parsed(each for each, row in now.rows.items() if before.rows.get(each, row) != row),
    )


def _lease_ids(rows: Iterable[tuple[int, bytes, bytes]]) -> frozenset[int]:
    """Return the ids in the rows of the bucket `lease`. Raises FormatError."""
    keys = [key for _, key, _ in rows]
    _require(all(len(key) == 8 for key in keys))
    return frozenset(int.from_bytes(key, "big") for key in keys)


def _require(holds: bool) -> None:
    if not holds:
        raise FormatError(integrity.FOREIGN_PAGE, source="db")


@dataclass
class _Side:
    """One tree's bucket `key`, read level by level. `level` has the id, first key and upper bound of the pages to read next."""

    tree: _Tree
    level: list[tuple[int, bytes | None, bytes | None]] = field(default_factory=list)
    height: int = 0
    last: bytes = b""
    since: bytes = b""  # rows before this one were not compared
    rows: dict[bytes, bytes] = field(default_factory=dict)

    def parsed(self, positions: Iterable[bytes]) -> tuple[KeyVersion, ...]:
        rows = (integrity._version((0, each, self.rows[each])) for each in sorted(positions) if each >= self.since)
        return tuple(row for row in rows if row.key)

    def measure(self, bucket: _Bucket) -> Plan[None]:
        if bucket.inline is not None:
            self.take(bucket.inline, None, None)
            self.last = max(self.rows, default=b"")
            return
        self.level, page_id = [(bucket.root, None, None)], bucket.root
        while self.height < bbolt.MAX_DEPTH:
            self.height += 1
            [page] = yield from self.tree.load([page_id])
            if page.flags == bbolt.LEAF:
                self.last = max((key for _, key, _ in self.tree.pairs(page)), default=b"")
                return
            page_id = self.tree.children(page)[-1]

    def descend(self) -> Plan[None]:
        level, self.level = self.level, []
        pages = yield from self.tree.load([page_id for page_id, _, _ in level], bbolt.MAX_NODE)
        self.height -= 1
        _require(len(pages) == len(level) and all((page.flags == bbolt.LEAF) == (not self.height) for page in pages))
        for page, (_, first, end) in zip(pages, level, strict=True):
            self.take(page, first, end)

    def take(self, page: _Page, first: bytes | None, end: bytes | None) -> None:
        if page.flags == bbolt.LEAF:
            rows = [(key, value) for _, key, value in self.tree.pairs(page)]
            self.rows.update(rows)
            keys = [key for key, _ in rows]
        else:
            children = list(self.tree.ranges(page))
            self.level += [(page_id, begins, following or end) for page_id, begins, following in children]
            keys = [begins for _, begins, _ in children]
        _require(all(len(key) in (17, 18) and key[8:9] == b"_" for key in keys))
        _require(first is None or keys[:1] == [first])
        _require(all(one < other for one, other in pairwise([*keys, end or b"\xff"])))


def _compared(now: _Side, before: _Side, db: DbFacts) -> Plan[tuple[LastCommit, bytes]]:
    """Read the pages that differ. Returns what only the previous tree has, and the last row up to which it has them all."""
    sides, trees = (now, before), (now.tree, before.tree)
    roots = yield from bbolt.together([tree.contents(_Bucket(tree.meta.root)) for tree in trees])
    buckets = [
        {name: tree.bucket(value) for flags, name, value in root if flags & bbolt.BUCKET_LEAF}
        for tree, root in zip(trees, roots, strict=True)
    ]
    _require(all({b"key", b"meta", b"lease"} <= each.keys() for each in buckets))
    # An inline bucket is part of the root page, and cannot be lost alone.
    wrote_leases = buckets[0][b"lease"].root not in (0, buckets[1][b"lease"].root)
    small = [before.tree.contents(buckets[1][name]) for name in (b"meta", b"lease")[: 1 + wrote_leases]]
    _, _, meta, *leases = yield from bbolt.together(
        [*(side.measure(each[b"key"]) for side, each in zip(sides, buckets, strict=True)), *small]
    )
    # A tree of another height may be one page of an interrupted transaction, and lack every older row.
    upto = before.last if now.height == before.height else b""
    while height := max(now.height, before.height):
        shared = {each[:2] for each in now.level} & {each[:2] for each in before.level}
        for side in sides:
            side.level = [each for each in side.level if each[:2] not in shared]
            if len(side.level) > _MOST_PAGES:
                side.level = side.level[-_MOST_PAGES:]
                now.since = before.since = max(now.since, side.level[0][1] or b"")
        yield from bbolt.together([side.descend() for side in sides if side.height == height])
    gone = before.parsed(before.rows.keys() - now.rows.keys())
    revision = max(db.revision, db.scheduled_compact_revision)
    return LastCommit(
        next((int.from_bytes(value, "big") for _, key, value in meta if key == b"consistent_index"), 0),
        tuple(row for row in gone if row.revision > revision),
        {row.key: row for row in gone if row.revision <= revision},
        leases=_lease_ids(leases[0]) if leases else None,
    ), upto
