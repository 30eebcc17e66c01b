"""Compare a database's last transaction with the one before it, which the other meta page names.

bbolt never overwrites a page of the previous transaction, so the two trees share every page that the last one did not write.
Only the others are read. An interrupted transaction may in turn have overwritten them, so a previous tree that breaks the
structure is ignored, and one that holds later writes than the database is checked against the WAL.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import NamedTuple

from fleetrecover.errors import FormatError, OddAnswer
from fleetrecover.etcd import bbolt, integrity
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.pages import (
    LEAF,
    MAX_DEPTH,
    MAX_NODE,
    Bucket,
    Page,
    PageTree,
    Plan,
    Ranges,
    ReadPages,
    read_valid_meta_pages,
    run_read_plan,
)
from fleetrecover.etcd.stored_keys import KeyVersion, parse_key_version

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
    def changed_keys(self) -> set[bytes]:
        """The keys whose newest rows `find_damaged_revision` needs, and those that the database may have lost a write to."""
        return {*self.removed, *(row.key for row in (*self.added, *self.beyond))}

    def find_damaged_revision(self, newest: Mapping[bytes, KeyVersion]) -> int:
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


def caching_page_reader(read: ReadPages) -> ReadPages:
    """Return a reader that fetches each range once."""
    known: dict[tuple[int, int], bytes] = {}

    def read_once(ranges: Ranges) -> list[bytes]:
        if missing := [each for each in dict.fromkeys(ranges) if each not in known]:
            known.update(zip(missing, read(missing), strict=True))
        return [known[each] for each in ranges]

    return read_once


def diff_last_transaction(read: ReadPages, db: DbFacts) -> LastCommit | None:
    """Compare the two transactions; None if the previous one is unreadable. Raises FormatError for a row that is not etcd's."""
    metas = sorted(read_valid_meta_pages(read), key=lambda meta: meta.txid, reverse=True)
    if len({meta.root for meta in metas}) != 2:  # one meta page is lost, or both name the same tree
        return None
    now = _Side(PageTree(metas[0], "db"))
    before = _Side(PageTree(metas[1], "db"))
    try:
        commit, complete_until = run_read_plan(_diff_page_trees(now, before, db), read)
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
    return replace(
        commit, added=now.parse_rows(added), written=now.parse_rows(written), altered=now.parse_rows(altered)
    )


def _diff_page_trees(now: _Side, before: _Side, db: DbFacts) -> Plan[tuple[LastCommit, bytes]]:
    """Read the pages that differ. Returns what only the previous tree has, and the last row up to which it has them all."""
    buckets, old_buckets = yield from bbolt.merge_read_plans([now.read_buckets(), before.read_buckets()])
    __, __, index, leases = yield from bbolt.merge_read_plans(
        [
            now.find_height_and_last_key(buckets[_KEY]),
            before.find_height_and_last_key(old_buckets[_KEY]),
            _read_consistent_index(before.tree, old_buckets[_META]),
            _read_previous_lease_ids(before.tree, old_buckets[_LEASE], buckets[_LEASE]),
        ]
    )
    # A tree of another height may be one page of an interrupted transaction, and lack every older row.
    complete_until = before.last if now.height == before.height else b""
    yield from _read_differing_pages(now, before)

    revision = max(db.revision, db.scheduled_compact_revision)
    beyond = []
    removed = {}
    for row in before.parse_rows(before.rows.keys() - now.rows.keys()):
        if row.revision > revision:
            beyond.append(row)
        else:
            removed[row.key] = row
    return LastCommit(index, tuple(beyond), removed, leases=leases), complete_until


def _read_consistent_index(tree: PageTree, meta: Bucket) -> Plan[int]:
    for __, key, value in (yield from tree.read_small_bucket(meta)):
        if key == b"consistent_index":
            return int.from_bytes(value, "big")
    return 0


def _read_previous_lease_ids(tree: PageTree, old: Bucket, new: Bucket) -> Plan[frozenset[int] | None]:
    """Read the previous transaction's lease ids; None unless the last one wrote pages of their own for them."""
    if new.root in (0, old.root):  # an inline bucket is part of the root page, and cannot be lost alone
        return None
    ids = set()
    for _flags, key, _value in (yield from tree.read_small_bucket(old)):
        _require_valid_page(len(key) == _LEASE_ID_BYTES)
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
                descents.append(side.descend_one_level())
        yield from bbolt.merge_read_plans(descents)


def _require_valid_page(condition: bool) -> None:
    if not condition:
        raise FormatError(integrity.FOREIGN_PAGE, source="db")


def _is_revision_key(key: bytes) -> bool:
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

    def parse_rows(self, positions: Iterable[bytes]) -> tuple[KeyVersion, ...]:
        versions = []
        for position in sorted(positions):
            if position < self.since:
                continue
            version = parse_key_version((0, position, self.rows[position]))
            if version.key:  # a revision bump writes a row without one
                versions.append(version)
        return tuple(versions)

    def read_buckets(self) -> Plan[dict[bytes, Bucket]]:
        buckets = {}
        for flags, name, value in (yield from self.tree.read_small_bucket(Bucket(self.tree.meta.root))):
            if flags & bbolt.BUCKET_LEAF:
                buckets[name] = self.tree.parse_bucket(value)
        _require_valid_page({_KEY, _META, _LEASE} <= buckets.keys())
        return buckets

    def find_height_and_last_key(self, bucket: Bucket) -> Plan[None]:
        """Find `height` and `last`, along the tree's right edge."""
        if bucket.inline is not None:
            self.collect_page(bucket.inline, _Link(0))
            self.last = max(self.rows, default=b"")
            return
        self.level = [_Link(bucket.root)]
        page_id = bucket.root
        while self.height < MAX_DEPTH:  # overwritten pages can form a cycle
            self.height += 1
            [page] = yield from self.tree.load_pages([page_id])
            if page.flags == LEAF:
                self.last = max((key for _flags, key, _value in self.tree.iter_leaf_elements(page)), default=b"")
                return
            page_id = self.tree.child_page_ids(page)[-1]

    def descend_one_level(self) -> Plan[None]:
        links, self.level = self.level, []
        pages = yield from self.tree.load_pages([link.page for link in links], MAX_NODE)
        _require_valid_page(len(pages) == len(links))
        self.height -= 1
        for page, link in zip(pages, links, strict=True):
            # All leaves of a B+ tree are at one depth.
            _require_valid_page((page.flags == LEAF) == (self.height == 0))
            self.collect_page(page, link)

    def collect_page(self, page: Page, link: _Link) -> None:
        """Collect a leaf's rows, or a branch's children."""
        keys = []
        if page.flags == LEAF:
            for __, key, value in self.tree.iter_leaf_elements(page):
                self.rows[key] = value
                keys.append(key)
        else:
            for child, first, following in self.tree.iter_child_key_ranges(page):
                self.level.append(_Link(child, first, following or link.end))
                keys.append(first)
        # A page that was reused has another bucket's keys, or keys outside of the range that its parent gives.
        _require_valid_page(all(map(_is_revision_key, keys)))
        _require_valid_page(link.first is None or keys[:1] == [link.first])
        _require_valid_page(all(one < other for one, other in pairwise([*keys, link.end or b"\xff"])))
