"""Write the database of one revision of a history, as a file that `etcdutl snapshot restore` takes.

The format is in `bbolt.py`. The trees are built bottom-up from sorted rows, so only the first key of each page is held.
"""

import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import IO

from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.history import KeyHistory, encode_revision_key
from fleetrecover.etcd.pages import BRANCH, LEAF, MAGIC, META, NO_FREELIST, VERSION, fnv64a
from fleetrecover.etcd.protobuf import MASK64, encode_number_field

_PAGE = 4096
_NODE = 8 * _PAGE
"""The bytes at which a node is closed. Rounding up to whole pages then wastes little, whatever the size of the rows."""
_UNKNOWN_TTL = 3600
"""Seconds for a lease that had ended before the snapshot was taken: Kubernetes' default for events."""


def write_snapshot_at_revision(history: KeyHistory, revision: int, file: IO[bytes]) -> None:
    """Write the keys and leases at `revision`, with a checksum. Users, roles and members are those of the history's base.

    Older versions are compacted, except that the rows of `revision` itself stay: etcd takes its revision from the last row.
    """
    compacted = max(revision - 1, history.first)
    wanted = {write.offset for write in history.keys_with_prefix(b"", compacted)}
    rows = (each for each in history.iter_writes(last=revision) if each.offset in wanted or each.revision == revision)
    leases = {
        lease: ttl
        for lease, (ttl, granted, revoked) in history.leases.items()
        if granted <= revision and (revoked is None or revision <= revoked)
    }
    used = {write.lease for write in history.keys_with_prefix(b"", revision) if write.lease}
    marks = dict.fromkeys((b"finishedCompactRev", b"scheduledCompactRev"), encode_revision_key(compacted))
    small = history.buckets | {
        b"meta": history.buckets[b"meta"] | (marks if compacted > 1 else {}),
        b"lease": dict(_encode_lease_row(*each) for each in (dict.fromkeys(used, _UNKNOWN_TTL) | leases).items()),
        b"alarm": {},
    }
    buckets = {name: sorted(pairs.items()) for name, pairs in small.items()}
    write_database(file, {**buckets, b"key": ((write.row_key, history.read_row(write)) for write in rows)})
    snapshot.append_snapshot_checksum(file)


def write_database(file: IO[bytes], buckets: Mapping[bytes, Iterable[tuple[bytes, bytes]]]) -> None:
    """Write a bbolt database. Each bucket's rows must be sorted."""
    writer = _Writer(file)
    roots = [(name, struct.pack("<QQ", writer.write_tree(buckets[name]), 0)) for name in sorted(buckets)]
    writer.write_meta_pages(writer.write_tree(roots, bbolt.BUCKET_LEAF))


def _encode_lease_row(lease: int, ttl: int) -> tuple[bytes, bytes]:
    """Return a row of the bucket `lease`: leasepb.Lease {1 id, 2 TTL}."""
    return (lease & MASK64).to_bytes(8, "big"), encode_number_field(1, lease & MASK64) + encode_number_field(2, ttl)


class _Writer:
    def __init__(self, file: IO[bytes]) -> None:
        self.file, self.pages = file, 2
        file.seek(2 * _PAGE)

    def write_tree(self, rows: Iterable[tuple[bytes, bytes]], flags: int = 0) -> int:
        """Write a bucket's sorted rows, and return the id of its root page."""
        level = [(node[0][0] if node else b"", self.write_leaf(node, flags)) for node in _split_rows_into_nodes(rows)]
        while len(level) > 1:
            nodes = _split_rows_into_nodes((key, page.to_bytes(8, "little")) for key, page in level)
            level = [(node[0][0], self.write_branch(node)) for node in nodes]
        return level[0][1]

    def write_leaf(self, rows: Sequence[tuple[bytes, bytes]], flags: int) -> int:
        heads, position = [], 16 * len(rows)
        for key, value in rows:
            heads.append(struct.pack("<IIII", flags, position, len(key), len(value)))
            position += len(key) + len(value) - 16
        return self.write_page(LEAF, heads, chain.from_iterable(rows))

    def write_branch(self, children: Sequence[tuple[bytes, bytes]]) -> int:
        heads, position = [], 16 * len(children)
        for key, page in children:
            heads.append(struct.pack("<II", position, len(key)) + page)
            position += len(key) - 16
        return self.write_page(BRANCH, heads, (key for key, __ in children))

    def write_page(self, flags: int, heads: Sequence[bytes], data: Iterable[bytes]) -> int:
        body, own = b"".join((*heads, *data)), self.pages
        overflow = (15 + len(body)) // _PAGE
        header = struct.pack("<QHHI", own, flags, len(heads), overflow)
        self.file.write((header + body).ljust((1 + overflow) * _PAGE, b"\0"))
        self.pages += 1 + overflow
        return own

    def write_meta_pages(self, root: int) -> None:
        self.file.seek(0)
        for txid in (0, 1):
            meta = struct.pack("<IIIIQQQQQ", MAGIC, VERSION, _PAGE, 0, root, 0, NO_FREELIST, self.pages, txid)
            page = struct.pack("<QHHI", txid, META, 0, 0) + meta + struct.pack("<Q", fnv64a(meta))
            self.file.write(page.ljust(_PAGE, b"\0"))


def _split_rows_into_nodes(rows: Iterable[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Cut rows into nodes. Each has at least two, as bbolt expects of a branch, unless there are fewer in all."""
    closed: list[tuple[bytes, bytes]] = []
    node: list[tuple[bytes, bytes]] = []
    size = 0
    for key, value in rows:
        if size >= _NODE and len(node) >= 2:
            yield from [closed] if closed else []
            closed, node, size = node, [], 0
        node.append((key, value))
        size += 16 + len(key) + len(value)
    yield from [closed, node] if closed and len(node) >= 2 else [closed + node]
