"""Check every page of a bbolt database, and find other trees in a damaged file. The format is described in `bbolt.py`.

bbolt has no checksums on its pages, and a stale page can be a valid smaller subtree, on which etcd starts without a warning.
So the check goes beyond the structure: above the compaction no revision may be missing. `requests.find_unapplied_write`
compares the last writes with the WAL, and `commits` the last transaction with the one before. Changed bytes inside a
value, and a leaf below the compaction that an earlier transaction lost, can pass all of these.

Memory is one bit for each page, plus the state of the keys that the caller asks for.
`commands.salvage.verify_tree_and_read_rows` applies the same rules on a host, so a new rule belongs in both.
"""

import heapq
import struct
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, protobuf
from fleetrecover.etcd.bbolt import BUCKET_LEAF, DbFacts
from fleetrecover.etcd.pages import (
    BRANCH,
    FREELIST,
    LEAF,
    MAGIC,
    MAX_DEPTH,
    MAX_NODE,
    META,
    NO_FREELIST,
    PAGE_SIZES,
    VERSION,
    Bucket,
    MetaPage,
    PageTree,
    Ranges,
    ReadPages,
    encode_leaf_page,
    fnv64a,
    read_meta,
    read_valid_meta_pages,
)
from fleetrecover.etcd.stored_keys import Element, KeyVersion, parse_key_version
from fleetrecover.language import _

_HEADER = struct.Struct("<QHHI")
_BRANCH = struct.Struct("<IIQ")
_LEAF = struct.Struct("<IIII")
_REVISION = struct.Struct(">QcQ")
_LONG_LIST = 0xFFFF
ROOTS = 8
"""How many of the root pages that a scan finds are tried, newest first. Older trees have been overwritten."""
MAX_DROPPED = 256
"""How many destroyed pages may be cut out of a tree."""
FOREIGN_PAGE = _("a page holds the keys of another bucket")


@dataclass(frozen=True)
class PagePatch:
    """Bytes, in hexadecimal, that are written at `offset` into a copy of a database."""

    offset: int
    data: str


@dataclass(frozen=True)
class Gap:
    """A place where rows are missing, with the nearest put on each side; None at the start or the end of the bucket."""

    before: KeyVersion | None
    after: KeyVersion | None


@dataclass(frozen=True)
class Tree:
    """What a walk over a structurally valid tree found.

    `missing` counts the revisions above the compaction that are absent or incomplete, from `first_missing` on. `last` is the
    newest row and `last_put` the newest row that is no deletion. `keys` has the newest row of each key that was asked for.
    `dropped` has the revision range of each destroyed page that `patches` cut out. `gaps` are the places of both.
    `freelist_fault` says what is wrong with the list of free pages. etcd cannot write to such a file, but no key is lost.
    """

    missing: int
    first_missing: int
    last: KeyVersion | None
    last_put: KeyVersion | None
    keys: Mapping[bytes, KeyVersion]
    gaps: tuple[Gap, ...] = ()
    dropped: tuple[tuple[int, int], ...] = ()
    patches: tuple[PagePatch, ...] = ()
    freelist_fault: str = ""


def patched_page_reader(read: ReadPages, patches: Sequence[PagePatch]) -> ReadPages:
    """Return a reader that sees the file as it will be once the patches are written."""
    changes = [(patch.offset, bytes.fromhex(patch.data)) for patch in patches]

    def apply_patches(offset: int, size: int, data: bytes) -> bytes:
        for at, new in changes:
            first, end = max(at, offset), min(at + len(new), offset + size)
            if first < end:
                before = data[: first - offset].ljust(first - offset, b"\0")  # a patch may extend the file
                data = before + new[first - at : end - at] + data[end - offset :]
        return data

    def read_patched(ranges: Ranges) -> list[bytes]:
        return [apply_patches(offset, size, data) for (offset, size), data in zip(ranges, read(ranges), strict=True)]

    return read_patched if changes else read


def verify_page_tree(
    read: ReadPages, db: DbFacts, wanted_keys: Set[bytes] = frozenset(), *, prune: bool = False
) -> Tree:
    """Read every page of the current transaction. Raises FormatError for the first page that breaks the structure.

    With `prune`, destroyed pages of the bucket `key` are cut out of their branches instead.
    """
    meta = read_meta(read)
    rows = _Rows(compaction_floor(db), wanted_keys)
    walker = _Walker(read, meta, rows.record_gap_start)
    buckets: list[Element] = []
    walker.walk_bucket(meta.root, buckets.extend)
    for flags, name, value in buckets:
        if not flags & BUCKET_LEAF or len(value) < 16:
            raise FormatError(_("the root page holds a key that is no bucket"), source="db")
        visit = rows.add_rows if name == b"key" else _check_lease_rows if name == b"lease" else lambda __: None
        root = int.from_bytes(value[:8], "little")
        if root:
            walker.walk_bucket(root, visit, prune=prune and name == b"key")
        else:
            visit(_parse_leaf_page(value[16:], _("an inline bucket")))
    tree = replace(rows.build_tree(), dropped=tuple(walker.dropped), patches=tuple(walker.patches))
    try:
        walker.walk_freelist()
    except FormatError as error:
        # Each commit moves the list, and the next one reuses its page.
        # test_a_list_that_etcd_replaces_while_it_is_read_is_not_damaged
        if read_meta(read) == meta:
            return replace(tree, freelist_fault=error.reason)
    return tree


def _check_lease_rows(rows: list[Element]) -> None:
    if any(len(key) != 8 for _flags, key, _value in rows):
        raise FormatError(FOREIGN_PAGE, source="db")


def compaction_floor(db: DbFacts) -> int:
    """Return the revision above which no compaction has removed anything."""
    return max(db.compact_revision, db.scheduled_compact_revision, 1)


def build_intact_tree(key_rows: Sequence[tuple[bytes, bytes]], wanted: Set[bytes]) -> Tree:
    """Return what `verify_page_tree` finds in a tree that lacks nothing, from the rows that it would keep. Raises FormatError."""
    rows = _Rows(protobuf.MASK64, wanted)
    rows.add_rows([(0, revision, value) for revision, value in sorted(key_rows)])
    return rows.build_tree()


_Visit = Callable[[list[Element]], None]


def _parse_leaf_page(page: bytes, name: str) -> list[Element]:
    count = int.from_bytes(page[10:12], "little")
    if len(page) < 16 + 16 * count:
        raise FormatError(_("{name} claims more elements than fit", name=name), source="db")
    found = []
    for at in range(16, 16 + 16 * count, 16):
        flags, start, key_size, value_size = _LEAF.unpack_from(page, at)
        middle = at + start + key_size
        if middle + value_size > len(page):
            raise FormatError(_("an element of {name} reaches past its end", name=name), source="db")
        found.append((flags, page[at + start : middle], page[middle : middle + value_size]))
    return found


def _parse_branch_page(page: bytes, name: str) -> list[tuple[bytes, int]]:
    count = int.from_bytes(page[10:12], "little")
    if not count or len(page) < 16 + 16 * count:
        raise FormatError(_("{name} is a branch with {count} children", name=name, count=count), source="db")
    elements = ((at, *_BRANCH.unpack_from(page, at)) for at in range(16, 16 + 16 * count, 16))
    return [(page[at + start : at + start + size], child) for at, start, size, child in elements]


class _CannotPrune(FormatError):
    """Cutting out the destroyed pages would leave a tree that bbolt cannot work with."""


class _Walker:
    """Visits the leaves of each bucket in order, and checks that every page is where its branch says."""

    def __init__(self, read: ReadPages, meta: MetaPage, on_drop: Callable[[], None]) -> None:
        self.read, self.meta, self.on_drop = read, meta, on_drop
        self.seen = bytearray(meta.high_water // 8 + 1)
        self.dropped: list[tuple[int, int]] = []
        self.patches: list[PagePatch] = []
        self.leaf_depth, self.prune = 0, False

    def walk_bucket(self, root: int, visit: _Visit, *, prune: bool = False) -> None:
        self.leaf_depth, self.prune = 0, prune
        self.walk_subtree(root, None, None, 1, visit)

    def walk_subtree(self, page_id: int, first: bytes | None, end: bytes | None, depth: int, visit: _Visit) -> bytes:
        """Walk a page whose keys must begin with `first` and stay below `end`. Returns the first key that remains."""
        page, name = self.load_page(page_id), _("page {page_id}", page_id=page_id)
        is_leaf = page[8] & 0x1F == LEAF
        elements, children = (_parse_leaf_page(page, name), []) if is_leaf else ([], _parse_branch_page(page, name))
        keys = [element[1] for element in elements] or [key for key, __ in children]
        # bbolt copies a page's first key into its branch whenever it writes the page, so a stale page rarely matches
        if (first is not None and keys[:1] != [first]) or (end is not None and keys[-1] >= end):
            raise FormatError(_("{name} holds other keys than its branch says", name=name), source="db")
        if any(one >= other for one, other in pairwise(keys)):
            raise FormatError(_("the keys of {name} are out of order", name=name), source="db")
        if depth > MAX_DEPTH or (self.leaf_depth and is_leaf != (depth == self.leaf_depth)):
            raise FormatError(_("{name} is at the wrong depth of its tree", name=name), source="db")
        self.mark_pages_seen(page_id, len(page) // self.meta.page_size)
        if not is_leaf:
            return self.walk_branch(page_id, page, children, end, depth, visit)
        visit(elements)
        self.leaf_depth = depth
        return keys[0] if keys else b""

    def walk_branch(
        self, page_id: int, page: bytes, children: list[tuple[bytes, int]], end: bytes | None, depth: int, visit: _Visit
    ) -> bytes:
        kept = []
        for (key, child), following in zip(children, [*(key for key, __ in children[1:]), end], strict=True):
            try:
                kept.append((self.walk_subtree(child, key, following, depth + 1, visit), child))
            except FormatError as error:
                if not self.prune or isinstance(error, _CannotPrune):
                    raise
                self.on_drop()
                self.dropped.append((int.from_bytes(key[:8], "big"), int.from_bytes((following or b"")[:8], "big")))
        if kept != children:
            content = _encode_branch_page(page, kept)
            # bbolt asserts that a branch has two children when it rebalances one
            if len(kept) < 2 or len(content) > len(page) or len(self.dropped) > MAX_DROPPED:
                raise _CannotPrune(_("too much is destroyed below page {page_id}", page_id=page_id), source="db")
            self.patches.append(PagePatch(page_id * self.meta.page_size, content.hex()))
        return kept[0][0]

    def walk_freelist(self) -> None:
        """Check that no page is listed as free twice, or is in use. Call it last. A page that the list omits is only wasted."""
        first, size = self.meta.freelist, self.meta.page_size
        if first == NO_FREELIST:
            return
        head = self.read([(first * size, 24)])[0] if 2 <= first < self.meta.high_water else b""
        own, flags, count, overflow = _HEADER.unpack_from(head.ljust(16, b"\0"))
        start = 16
        if count == _LONG_LIST:
            start, count = 24, int.from_bytes(head[16:], "little")
        fits = first + overflow < self.meta.high_water and start + 8 * count <= (1 + overflow) * size
        if (own, flags) != (first, FREELIST) or not fits:
            raise FormatError(_("page {page_id} does not hold that list", page_id=first), source="db")
        self.mark_pages_seen(first, 1 + overflow)
        for at in range(0, 8 * count, size):
            length = min(size, 8 * count - at)
            [listed] = self.read([(first * size + start + at, length)])
            for (page_id,) in struct.iter_unpack("<Q", listed.ljust(length, b"\0")):
                if not 2 <= page_id < self.meta.high_water:
                    raise FormatError(_("page {page_id} cannot be free", page_id=page_id), source="db")
                self.mark_pages_seen(page_id, 1)

    def load_page(self, page_id: int) -> bytes:
        size, name = self.meta.page_size, _("page {page_id}", page_id=page_id)
        if not 2 <= page_id < self.meta.high_water:
            raise FormatError(
                _("{name} is outside the file's {high_water} pages", name=name, high_water=self.meta.high_water),
                source="db",
            )
        [page] = self.read([(page_id * size, size)])
        own, flags, __, overflow = _HEADER.unpack_from(page.ljust(16, b"\0"))
        if own != page_id:
            raise FormatError(_("{name} identifies itself as page {stored_id}", name=name, stored_id=own), source="db")
        if flags & 0x1F not in (BRANCH, LEAF):
            raise FormatError(_("{name} is neither a branch nor a leaf", name=name), source="db")
        if page_id + overflow >= self.meta.high_water or overflow * size > MAX_NODE:
            raise FormatError(_("{name} claims {overflow} overflow pages", name=name, overflow=overflow), source="db")
        if overflow:
            page += self.read([((page_id + 1) * size, overflow * size)])[0]
        if len(page) != (1 + overflow) * size:
            raise FormatError(_("{name} is cut off by the end of the file", name=name), source="db")
        return page

    def mark_pages_seen(self, first: int, count: int) -> None:
        for page_id in range(first, first + count):
            if self.seen[page_id >> 3] >> (page_id & 7) & 1:
                raise FormatError(_("page {page_id} is referenced twice", page_id=page_id), source="db")
            self.seen[page_id >> 3] |= 1 << (page_id & 7)


def _encode_branch_page(old: bytes, children: Sequence[tuple[bytes, int]]) -> bytes:
    page_id, flags, _, overflow = _HEADER.unpack_from(old)
    elements, keys = b"", b""
    for position, (key, child) in enumerate(children):
        elements += _BRANCH.pack(16 * (len(children) - position) + len(keys), len(key), child)
        keys += key
    return _HEADER.pack(page_id, flags, len(children), overflow) + elements + keys


class _Rows:
    """Takes the rows of the bucket `key` in order. Above `floor`, etcd numbers revisions and their parts without gaps."""

    def __init__(self, floor: int, wanted: Set[bytes]) -> None:
        self.floor, self.wanted = floor, wanted
        self.previous = (floor, -1)
        self.missing = self.first_missing = 0
        self.last: Element | None = None
        self.last_put: Element | None = None
        self.keys: dict[bytes, Element] = {}
        self.gaps: list[Gap] = []

    def add_rows(self, rows: list[Element]) -> None:
        if any(len(key) not in (17, 18) or key[8:9] != b"_" for _flags, key, _value in rows):
            raise FormatError(_("a key of the bucket `key` is not a revision"), source="db")
        for row in rows:
            __, revision, value = self.last = row
            main, __, sub = _REVISION.unpack_from(revision)
            if main > self.floor:
                self.count_missing_revisions(main, sub)
            if len(revision) == 17:
                self.last_put = row
                if self.gaps and self.gaps[-1].after is None:
                    self.gaps[-1] = replace(self.gaps[-1], after=parse_key_version(row))
            if self.wanted and (key := _parse_row_key(value)) in self.wanted:
                self.keys[key] = row

    def build_tree(self) -> Tree:
        last, last_put = (parse_key_version(row) if row else None for row in (self.last, self.last_put))
        keys = {key: parse_key_version(row) for key, row in self.keys.items()}
        return Tree(self.missing, self.first_missing, last, last_put, keys, tuple(self.gaps))

    def record_gap_start(self) -> None:
        if len(self.gaps) < MAX_DROPPED and not (self.gaps and self.gaps[-1].after is None):
            self.gaps.append(Gap(parse_key_version(self.last_put) if self.last_put else None, None))

    def count_missing_revisions(self, main: int, sub: int) -> None:
        before, part = self.previous
        self.previous = (main, sub)
        absent = max(0, main - before - 1)
        if lacking := absent + (sub != (part + 1 if main == before else 0)):
            self.first_missing = self.first_missing or main - absent
            self.missing += lacking
            self.record_gap_start()


def hash_keys_at_revision(read: ReadPages, revision: int) -> int:
    """Return a hash of the keys at `revision` that is comparable within this process. Raises FormatError.

    Unlike etcd's `hashkv`, it does not depend on how far a compaction has come. Memory is two numbers for each key.
    """
    newest: dict[int, int] = {}
    for name, rows in bbolt.walk_buckets(read):
        for position, value in rows if name == b"key" else ():
            if int.from_bytes(position[:8], "big") > revision:
                break
            if key := _parse_row_key(value):
                newest[hash(key)] = hash(value) if len(position) == 17 else 0
    return sum(newest.values())


def _parse_row_key(value: bytes) -> bytes:
    """Return the key of a row; empty for the one that `etcdutl --bump-revision` adds."""
    if value[:1] != b"\x0a":
        return b""
    size, start = protobuf.read_varint(value, 1, len(value), source="db")
    return value[start : start + size]


# --- other trees in the same file ---


def previous_transaction_patches(read: ReadPages) -> tuple[PagePatch, ...]:
    """Return the patches that make the older meta page count; none unless both meta pages are intact."""
    metas = read_valid_meta_pages(read)
    return _build_meta_page_patches(min(metas, key=lambda meta: meta.txid)) if len(metas) == 2 else ()


def freelist_removal_patches(read: ReadPages) -> tuple[PagePatch, ...]:
    """Return the patches that keep the current tree and drop its list of free pages."""
    return _build_meta_page_patches(read_meta(read))


def scan_for_root_pages(read: ReadPages, size: int) -> list[tuple[PagePatch, ...]]:
    """Scan a file of `size` bytes for root pages. Returns the patches that make each one count, newest first."""
    page_size = _detect_page_size(read)
    pages = size // page_size

    def iter_root_candidates() -> Iterator[tuple[int, int]]:
        for page_id in range(2, pages):
            [head] = read([(page_id * page_size, 20)])
            own, flags, _, _ = _HEADER.unpack_from(head)
            if (own, flags, head[16]) == (page_id, LEAF, BUCKET_LEAF):
                with suppress(FormatError):  # a leftover whose pages were reused
                    trial = patched_page_reader(read, _build_meta_page_patches(MetaPage(page_size, page_id, pages, 2)))
                    yield bbolt.read_db_facts(trial, attempts=1).consistent_index, page_id

    return [
        _build_meta_page_patches(MetaPage(page_size, root, pages, 2))
        for _, root in heapq.nlargest(ROOTS, iter_root_candidates())
    ]


def bucket_replacement_patches(
    read: ReadPages, buckets: Mapping[bytes, Mapping[bytes, bytes]]
) -> tuple[PagePatch, ...]:
    """Return the patches that give these small buckets a new content, each on a new page. Raises FormatError."""
    meta = read_meta(read)
    tree, patches, end = PageTree(meta, "db"), [], meta.high_water
    for leaf in tree.iter_leaf_pages(read, Bucket(meta.root)):
        for position, (_flags, name, _value) in enumerate(tree.iter_leaf_elements(leaf)):
            if name in buckets:
                element, page = 16 + 16 * position, encode_leaf_page(end, buckets[name])
                if len(page) > meta.page_size:
                    raise FormatError(_("a bucket is larger than one page"), source="db")
                pointer = leaf.offset + element + _LEAF.unpack_from(leaf.data, element)[1] + len(name)
                patches.append(PagePatch(pointer, end.to_bytes(8, "little").hex()))
                patches.append(PagePatch(end * meta.page_size, page.ljust(meta.page_size, b"\0").hex()))
                end += 1
    return (*patches, *_build_meta_page_patches(replace(meta, high_water=end)))


def file_extension_patch(size: int) -> PagePatch:
    """Return the patch that makes a shorter file `size` bytes long."""
    return PagePatch(size - 1, "00")


def _detect_page_size(read: ReadPages) -> int:
    """Return the page size of a meta page, or else the one at which most of the first pages carry their own number."""

    def count_matching_page_ids(size: int) -> int:
        heads = read([(page_id * size, 8) for page_id in range(2, 64)])
        return sum(int.from_bytes(head, "little") == page_id for page_id, head in enumerate(heads, start=2))

    return next((meta.page_size for meta in read_valid_meta_pages(read)), None) or max(
        PAGE_SIZES, key=count_matching_page_ids
    )


def _build_meta_page_patches(meta: MetaPage) -> tuple[PagePatch, ...]:
    """Write both meta pages for one tree. They name no freelist, so bbolt rebuilds it from that tree."""
    patches = []
    for page_id in (0, 1):
        numbers = (meta.page_size, 0, meta.root, 0, NO_FREELIST, meta.high_water, meta.txid // 2 * 2 + page_id)
        body = struct.pack("<IIIIQQQQQ", MAGIC, VERSION, *numbers)
        page = _HEADER.pack(page_id, META, 0, 0) + body + fnv64a(body).to_bytes(8, "little")
        patches.append(PagePatch(page_id * meta.page_size, page.hex()))
    return tuple(patches)
