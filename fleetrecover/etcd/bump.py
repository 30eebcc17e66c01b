"""Compute the writes that raise the revision of a stopped etcd's database and mark all older revisions compacted.

At startup etcd takes its current revision to be at least `finishedCompactRev` in the bucket `meta`. Setting that key and
`scheduledCompactRev` therefore raises the revision without touching a key, on every etcd from 3.2 on. A watch from an older
revision is cancelled as compacted, so its client lists again. The next real compaction removes the old history.

The two keys exist only after a first compaction, and `meta` is normally stored inline in its parent's page, which may have no
room for them. So the bucket gets a page of its own at the end of the file. No other page moves. `bbolt` describes the format.
"""

from dataclasses import dataclass

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.pages import (
    BUCKET_HEADER,
    LEAF,
    LEAF_ELEMENT,
    MAX_DEPTH,
    META_FIELDS,
    PAGE_HEADER,
    MetaPage,
    Page,
    PageTree,
    Plan,
    encode_leaf_page,
    fnv64a,
    plan_current_meta_read,
)
from fleetrecover.language import _

COMPACTION_KEYS = (b"finishedCompactRev", b"scheduledCompactRev")


@dataclass(frozen=True)
class Patch:
    """Bytes to write at an offset of the database file."""

    offset: int
    data: bytes


def plan_revision_bump(source: str, revision: int) -> Plan[tuple[Patch, ...]]:
    """Plan the reading of the few pages that are needed, and return the patches that set the revision. Raises FormatError."""
    meta = yield from plan_current_meta_read(source)
    tree = PageTree(meta, source)
    pointer, value = yield from _find_meta_bucket(tree)
    bucket = tree.parse_bucket(value)
    (leaf,) = [bucket.inline] if bucket.inline is not None else (yield from tree.load_pages([bucket.root]))
    stored = {key: each for __, key, each in tree.iter_leaf_elements(leaf)} if leaf.flags == LEAF else {}
    stored |= dict.fromkeys(COMPACTION_KEYS, revision.to_bytes(8, "big") + b"_" + bytes(8))
    page_id = bucket.root or meta.high_water
    page = encode_leaf_page(page_id, stored)
    if leaf.flags != LEAF or max(len(leaf.data), len(page)) > meta.page_size:
        raise FormatError(_("the bucket `meta` is larger than one page"), source=source)
    written = Patch(page_id * meta.page_size, page.ljust(meta.page_size, b"\0"))
    if bucket.inline is None:
        return (written,)
    # bbolt ignores the old inline page behind the bucket's header once the header names a root page.
    header = Patch(pointer, BUCKET_HEADER.pack(page_id, BUCKET_HEADER.unpack_from(value)[1]))
    return written, (yield from _patch_high_water_mark(meta, source)), header


def _find_meta_bucket(tree: PageTree) -> Plan[tuple[int, bytes]]:
    """Return the file offset and the value of the root bucket's entry for `meta`."""
    page_id = tree.meta.root
    for __ in range(MAX_DEPTH):
        (page,) = yield from tree.load_pages([page_id])
        if page.flags == LEAF:
            return _find_meta_element(tree, page)
        children = list(tree.iter_child_key_ranges(page))
        page_id = next((child for child, first, __ in reversed(children) if first <= b"meta"), children[0][0])
    raise tree.format_error(_("the tree is more than {max_depth} levels deep", max_depth=MAX_DEPTH), 0)


def _find_meta_element(tree: PageTree, page: Page) -> tuple[int, bytes]:
    for position, (flags, key, value) in enumerate(tree.iter_leaf_elements(page)):
        if key == b"meta" and flags & bbolt.BUCKET_LEAF:
            element = PAGE_HEADER.size + position * LEAF_ELEMENT.size
            start = LEAF_ELEMENT.unpack_from(page.data, element)[1]
            return page.offset + element + start + len(key), value
    raise tree.format_error(_("the database has no bucket `meta`"), page.offset)


def _patch_high_water_mark(meta: MetaPage, source: str) -> Plan[Patch]:
    """Return the patch that raises the high-water mark in the current meta page."""
    offsets = (PAGE_HEADER.size, meta.page_size + PAGE_HEADER.size)
    stored = yield [(offset, META_FIELDS.size) for offset in offsets]
    for offset, data in zip(offsets, stored, strict=True):
        *fields, high_water, txid, checksum = META_FIELDS.unpack(data)
        if txid == meta.txid and checksum == fnv64a(data[:-8]):
            body = META_FIELDS.pack(*fields, high_water + 1, txid, 0)[:-8]
            return Patch(offset, body + fnv64a(body).to_bytes(8, "little"))
    raise FormatError(_("the database changed while it was read"), source=source)
