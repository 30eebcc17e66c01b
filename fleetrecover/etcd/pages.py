"""bbolt's pages and the walk through its tree (etcd-io/bbolt, page.go and bucket.go)."""

import struct
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import zip_longest

from fleetrecover.errors import FormatError
from fleetrecover.etcd import protobuf
from fleetrecover.language import _

MAGIC, VERSION = 0xED0CDAED, 2


BRANCH, LEAF, META, FREELIST = 0x01, 0x02, 0x04, 0x10


NO_FREELIST = protobuf.MASK64
"""In a meta page: no list of free pages is stored, and bbolt derives it from the tree. etcd writes this from 3.3 on."""


PAGE_SIZES = (4096, 8192, 16384, 32768, 65536)


MAX_DEPTH = 32


# Limits against a malformed file: bytes of one node with its overflow, pages of a small bucket, and pages per batch in
# a full walk.
MAX_NODE = 64 << 20


MAX_PAGES = 4096


_BATCH = 8


_LAST_PAGES = 16  # pages whose writes are compared; a compaction may have emptied a single page


PAGE_HEADER = struct.Struct("<QHHI")


META_FIELDS = struct.Struct("<IIIIQQQQQQ")


_ELEMENT = struct.Struct("<IIQ")


LEAF_ELEMENT = struct.Struct("<IIII")


BUCKET_HEADER = struct.Struct("<QQ")


Ranges = Sequence[tuple[int, int]]


ReadPages = Callable[[Ranges], Sequence[bytes]]
"""Given (offset, size) pairs, return the bytes of each; shorter where the file ends."""


type Plan[T] = Generator[list[tuple[int, int]], Sequence[bytes], T]
"""A read in progress: it yields the ranges that it needs next, is sent their bytes, and returns its result."""


@dataclass(frozen=True)
class MetaPage:
    """A valid meta page."""

    page_size: int
    root: int
    high_water: int
    txid: int
    freelist: int = NO_FREELIST


@dataclass(frozen=True)
class Page:
    """A page with its overflow, or the page of an inline bucket. `offset` is its position in the file."""

    data: bytes
    offset: int
    flags: int
    count: int


@dataclass(frozen=True)
class Bucket:
    """A bucket's root: a page id, or the inline page itself."""

    root: int
    inline: Page | None = None


def fnv64a(data: bytes) -> int:
    """The 64-bit FNV-1a hash, which guards the meta pages."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & protobuf.MASK64
    return value


def parse_meta(data: bytes, *, source: str, offset: int) -> MetaPage:
    """Parse and verify a meta page, header included (80 bytes suffice). Raises FormatError."""
    if len(data) < PAGE_HEADER.size + META_FIELDS.size:
        raise FormatError(_("the file is too short for a meta page"), source=source, offset=offset)
    __, flags, __, __ = PAGE_HEADER.unpack_from(data)
    magic, version, page_size, __, root, __, freelist, high_water, txid, checksum = META_FIELDS.unpack_from(
        data, PAGE_HEADER.size
    )
    if magic != MAGIC or not flags & META:
        raise FormatError(_("not a meta page of bbolt"), source=source, offset=offset)
    if version != VERSION:
        raise FormatError(
            _("bbolt's format version {version} is not known", version=version), source=source, offset=offset
        )
    if fnv64a(data[PAGE_HEADER.size : PAGE_HEADER.size + META_FIELDS.size - 8]) != checksum:
        raise FormatError(_("the meta page's checksum does not match"), source=source, offset=offset)
    if page_size not in PAGE_SIZES or not 2 <= root < high_water or high_water * page_size > 1 << 62:
        raise FormatError(_("the meta page has invalid values"), source=source, offset=offset)
    return MetaPage(page_size, root, high_water, txid, freelist)


def plan_current_meta_read(source: str) -> Plan[MetaPage]:
    """Find the current meta page: the valid one with the higher transaction id."""
    size = PAGE_HEADER.size + META_FIELDS.size
    offsets = (0, *PAGE_SIZES)
    parts = yield [(offset, size) for offset in offsets]
    good: list[MetaPage] = []
    reasons: list[FormatError] = []
    for offset, data in zip(offsets, parts, strict=False):
        try:
            meta = parse_meta(data, source=source, offset=offset)
        except FormatError as error:
            reasons.append(error)
            continue
        if offset in (0, meta.page_size):
            good.append(meta)
    if not good:  # the first one is always there to be read
        raise reasons[0]
    return max(good, key=lambda meta: meta.txid)


class PageTree:
    """Reads the pages of one transaction."""

    def __init__(self, meta: MetaPage, source: str) -> None:
        self.meta = meta
        self.source = source
        self.loaded = 0

    def format_error(self, message: str, offset: int) -> FormatError:
        """Build a FormatError. No tree page is at offset 0, so 0 means an unknown position, as in an inline bucket."""
        return FormatError(message, source=self.source, offset=offset or None)

    def load_pages(self, ids: Sequence[int], max_bytes: int | None = None) -> Plan[list[Page]]:
        """Read pages by id, with their overflow. No page is part of two trees, so all of them fit in the file.

        With `max_bytes`, in bytes, the first ones are left out whose overflow would make it more.
        """
        size = self.meta.page_size
        for page_id in ids:
            if not 2 <= page_id < self.meta.high_water:
                raise self.format_error(
                    _(
                        "page {page_id} is outside of the file's {high_water} pages",
                        page_id=page_id,
                        high_water=self.meta.high_water,
                    ),
                    0,
                )
        if not ids:
            return []
        heads = yield [(page_id * size, size) for page_id in ids]
        pages: list[Page] = []
        more: list[tuple[int, int]] = []
        for page_id, data in zip(ids, heads, strict=True):
            offset = page_id * size
            flags, count, overflow = self._parse_page_header(page_id, data)
            if overflow:
                if page_id + overflow >= self.meta.high_water or overflow * size > MAX_NODE:
                    raise self.format_error(
                        _("page {page_id} claims {overflow} overflow pages", page_id=page_id, overflow=overflow), offset
                    )
                more.append((offset + size, overflow * size))
            self.loaded += (1 + overflow) * size
            pages.append(Page(data, offset, flags & 0x1F, count))
        if self.loaded > self.meta.high_water * size:
            raise self.format_error(_("pages overlap"), pages[0].offset)
        while max_bytes is not None and sum(length for __, length in more) > max_bytes:
            left_out = more.pop(0)[0] - size
            pages = [page for page in pages if page.offset != left_out]
        if more:
            rests = yield more
            by_offset = {start - size: (length, rest) for (start, length), rest in zip(more, rests, strict=True)}
            for position, page in enumerate(pages):
                if page.offset in by_offset:
                    length, rest = by_offset[page.offset]
                    if len(rest) < length:
                        raise self.format_error(_("overflow pages are cut off by the end of the file"), page.offset)
                    pages[position] = Page(page.data + rest, page.offset, page.flags, page.count)
        return pages

    def _parse_page_header(self, page_id: int, data: bytes) -> tuple[int, int, int]:
        """Return the flags, the number of elements and the number of overflow pages of a branch or leaf page."""
        size = self.meta.page_size
        offset = page_id * size
        if len(data) < size:
            raise self.format_error(_("page {page_id} is cut off by the end of the file", page_id=page_id), offset)
        own, flags, count, overflow = PAGE_HEADER.unpack_from(data)
        if own != page_id:
            raise self.format_error(
                _("page {page_id} identifies itself as page {stored_id}", page_id=page_id, stored_id=own), offset
            )
        if flags & 0x1F not in (BRANCH, LEAF):
            raise self.format_error(
                _(
                    "page {page_id} is neither branch nor leaf, its flags are {flags:#x}",
                    page_id=page_id,
                    flags=flags,
                ),
                offset,
            )
        return flags, count, overflow

    def child_page_ids(self, page: Page) -> list[int]:
        self._check_element_count(page)
        return [_ELEMENT.unpack_from(page.data, 16 + 16 * position)[2] for position in range(page.count)]

    def parse_leaf_element(self, page: Page, position: int) -> tuple[int, bytes, bytes]:
        """The element at `position` of a leaf page: (flags, key, value)."""
        at = 16 + 16 * position
        flags, start, key_size, value_size = LEAF_ELEMENT.unpack_from(page.data, at)
        start += at
        middle = start + key_size
        end = middle + value_size
        if end > len(page.data):
            raise self.format_error(
                _("an element reaches over the end of its page"), page.offset + at if page.offset else 0
            )
        return flags, page.data[start:middle], page.data[middle:end]

    def iter_leaf_elements(self, page: Page) -> Iterator[tuple[int, bytes, bytes]]:
        self._check_element_count(page)
        for position in range(page.count):
            yield self.parse_leaf_element(page, position)

    def _check_element_count(self, page: Page) -> None:
        if 16 + 16 * page.count > len(page.data):
            raise self.format_error(_("the page claims {count} elements, more than fit", count=page.count), page.offset)
        if page.flags == BRANCH and not page.count:
            raise self.format_error(_("a branch page without children"), page.offset)

    def parse_bucket(self, value: bytes) -> Bucket:
        if len(value) < BUCKET_HEADER.size:
            raise self.format_error(_("a bucket's header is cut off"), 0)
        root, __ = BUCKET_HEADER.unpack_from(value)
        if root:
            return Bucket(root)
        inline = value[BUCKET_HEADER.size :]
        if len(inline) < PAGE_HEADER.size:
            raise self.format_error(_("an inline bucket is cut off"), 0)
        __, flags, count, __ = PAGE_HEADER.unpack_from(inline)
        if flags & 0x1F != LEAF:
            raise self.format_error(_("an inline bucket is not a leaf"), 0)
        return Bucket(0, Page(inline, 0, LEAF, count))

    def read_small_bucket(self, bucket: Bucket) -> Plan[list[tuple[int, bytes, bytes]]]:
        """All of a small bucket, level by level: (flags, key, value) in order."""
        if bucket.inline is not None:
            return list(self.iter_leaf_elements(bucket.inline))
        found: list[tuple[int, bytes, bytes]] = []
        total = 0
        seen: set[int] = set()
        ids = [bucket.root]
        while ids:
            seen.update(ids)
            if len(seen) > MAX_PAGES:
                raise self.format_error(
                    _("a bucket of more than {max_pages} pages that should be small", max_pages=MAX_PAGES), 0
                )
            below: list[int] = []
            for page in (yield from self.load_pages(ids)):
                if page.flags == BRANCH:
                    below.extend(self.child_page_ids(page))
                else:
                    found.extend(self.iter_leaf_elements(page))
                    total += len(page.data)
            if total > MAX_NODE:
                raise self.format_error(
                    _("a bucket of more than {max_node} bytes that should be small", max_node=MAX_NODE), 0
                )
            if len(set(below)) != len(below) or seen.intersection(below):
                raise self.format_error(_("the page references form a cycle"), bucket.root * self.meta.page_size)
            ids = below
        return found

    def read_last_key(self, bucket: Bucket) -> Plan[bytes | None]:
        """The last key of a bucket of any size; None when it is empty."""
        page = bucket.inline
        page_id = bucket.root
        for __ in range(MAX_DEPTH):
            if page is None:
                (page,) = yield from self.load_pages([page_id])
            self._check_element_count(page)
            if page.flags == LEAF:
                return self.parse_leaf_element(page, page.count - 1)[1] if page.count else None
            page_id = _ELEMENT.unpack_from(page.data, 16 * page.count)[2]
            page = None
        raise self.format_error(
            _("the tree is more than {max_depth} levels deep", max_depth=MAX_DEPTH), page_id * self.meta.page_size
        )

    def read_leaves_between(
        self, bucket: Bucket, first: bytes, last: bytes, max_pages: int, max_bytes: int = MAX_NODE
    ) -> Plan[list[Page]]:
        """Read the last `max_pages` leaf pages of a bucket that may hold keys from `first` to `last`."""
        pages = [bucket.inline] if bucket.inline is not None else (yield from self.load_pages([bucket.root]))
        for __ in range(MAX_DEPTH):
            if all(page.flags == LEAF for page in pages):
                return pages
            below = [child for page in pages if page.flags == BRANCH for child in self.iter_child_key_ranges(page)]
            ids = [page_id for page_id, begins, ends in below if begins <= last and (ends is None or ends > first)]
            pages = yield from self.load_pages(ids[-max_pages:], max_bytes)
        raise self.format_error(_("the tree is more than {max_depth} levels deep", max_depth=MAX_DEPTH), 0)

    def iter_child_key_ranges(self, page: Page) -> Iterator[tuple[int, bytes, bytes | None]]:
        """Yield each child of a branch page: its id, its first key, and the next child's first key or None."""
        self._check_element_count(page)
        starts = []
        for at in range(16, 16 + 16 * page.count, 16):
            start, size, page_id = _ELEMENT.unpack_from(page.data, at)
            if at + start + size > len(page.data):
                raise self.format_error(_("an element reaches over the end of its page"), page.offset + at)
            starts.append((page_id, page.data[at + start : at + start + size]))
        for (page_id, begins), following in zip_longest(starts, starts[1:]):
            yield page_id, begins, following[1] if following else None

    def iter_leaf_pages(self, read: ReadPages, bucket: Bucket) -> Iterator[Page]:
        """The leaf pages of a bucket of any size, in order, a batch of pages at a time."""
        if bucket.inline is not None:
            yield bucket.inline
        else:
            yield from self._descend_to_leaves(read, [bucket.root], set(), 1)

    def _descend_to_leaves(self, read: ReadPages, ids: list[int], seen: set[int], depth: int) -> Iterator[Page]:
        if depth > MAX_DEPTH:
            raise self.format_error(
                _("the tree is more than {max_depth} levels deep", max_depth=MAX_DEPTH), ids[0] * self.meta.page_size
            )
        for start in range(0, len(ids), _BATCH):
            batch = ids[start : start + _BATCH]
            for page_id in batch:
                if page_id in seen:
                    raise self.format_error(_("the page references form a cycle"), page_id * self.meta.page_size)
                seen.add(page_id)
            for page in run_read_plan(self.load_pages(batch), read):
                if page.flags == BRANCH:
                    yield from self._descend_to_leaves(read, self.child_page_ids(page), seen, depth + 1)
                else:
                    yield page


def run_read_plan[T](plan: Plan[T], read: ReadPages) -> T:
    """Run a plan to its end. Raises FormatError when `read` does not return one answer for each range."""
    try:
        wanted = next(plan)
        while True:
            parts = read(wanted)
            if len(parts) != len(wanted):
                raise FormatError(
                    _(
                        "received {parts_count} ranges, expected {wanted_count}",
                        wanted_count=len(wanted),
                        parts_count=len(parts),
                    )
                )
            wanted = plan.send(parts)
    except StopIteration as stop:
        result: T = stop.value
        return result


def count_key_rows(read: ReadPages, source: str) -> int:
    """Count the rows of the bucket `key` from its leaf pages, without parsing them. Raises FormatError."""
    tree = PageTree(read_meta(read, source), source)
    for __, name, value in run_read_plan(tree.read_small_bucket(Bucket(tree.meta.root)), read):
        if name == b"key":
            return sum(page.count for page in tree.iter_leaf_pages(read, tree.parse_bucket(value)))
    return 0


def plan_key_rows_read(
    source: str, first: bytes, last: bytes, leaves: int = _LAST_PAGES, max_bytes: int = MAX_NODE
) -> Plan[list[tuple[bytes, bytes]]]:
    """Plan a read of the rows in the last `leaves` pages of the bucket `key` between two of its keys, oldest first."""
    tree = PageTree((yield from plan_current_meta_read(source)), source)
    root = yield from tree.read_small_bucket(Bucket(tree.meta.root))
    buckets = [tree.parse_bucket(value) for _, name, value in root if name == b"key"]
    pages = (yield from tree.read_leaves_between(buckets[0], first, last, leaves, max_bytes)) if buckets else []
    return [
        (key, value)
        for page in pages
        for _, key, value in tree.iter_leaf_elements(page)
        if len(key) in (17, 18) and key[8:9] == b"_" and first <= key[:17] <= last
    ]


def read_meta(read: ReadPages, source: str = "db") -> MetaPage:
    """Read the current meta page. Raises FormatError if neither is valid."""
    return run_read_plan(plan_current_meta_read(source), read)


def encode_leaf_page(page_id: int, pairs: Mapping[bytes, bytes]) -> bytes:
    """Return a leaf page that holds these keys and values, without padding."""
    elements, body = b"", b""
    for position, (key, value) in enumerate(sorted(pairs.items())):
        start = (len(pairs) - position) * LEAF_ELEMENT.size + len(body)  # relative to the element
        elements += LEAF_ELEMENT.pack(0, start, len(key), len(value))
        body += key + value
    return PAGE_HEADER.pack(page_id, LEAF, len(pairs), 0) + elements + body


def read_valid_meta_pages(read: ReadPages) -> list[MetaPage]:
    """Return the valid meta pages. The page size is not known yet, so the second is looked for at each possible one."""
    offsets, found = (0, *PAGE_SIZES), []
    for offset, data in zip(offsets, read([(offset, 80) for offset in offsets]), strict=True):
        with suppress(FormatError):
            meta = parse_meta(data, source="db", offset=offset)
            found += [meta] if offset in (0, meta.page_size) else []
    return found
