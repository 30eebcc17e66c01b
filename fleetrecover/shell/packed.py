"""Commands that read the database in a snapshot file on its node.

A node needs no `unzip`: a zip entry's deflate stream, between a gzip header and the entry's CRC and size, is a gzip file
(RFC 1952). The node gets only offsets, so no name inside an archive can become a path.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from fleetrecover import bounds, limits
from fleetrecover.etcd.pages import MAX_DEPTH, MAX_NODE, Ranges
from fleetrecover.etcd.recent_writes import LEAVES, RENEWALS, Row, WriteChecksum
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Probe
from fleetrecover.shell.snapshots import SHA, Digest
from fleetrecover.shell.syntax import join, load_node_script, printf, sh

_GZIP_HEADER = b"\x1f\x8b\x08\0\0\0\0\0\0\x03"


@dataclass(frozen=True, kw_only=True)
class PackedDatabase:
    """The `length` bytes of a file, from `offset` on, that hold a database.

    A zip entry has a `gzip_trailer`, which is its CRC and its size.
    """

    path: str
    length: int
    offset: int = 0
    is_compressed: bool = False
    gzip_trailer: bytes = b""


def format_unpack_command(packed: PackedDatabase) -> Script:
    """Return a pipeline that prints the database."""
    content = sh(t"tail -c +{packed.offset + 1} {packed.path} 2>/dev/null | head -c {packed.length}")
    if packed.gzip_trailer:
        content = sh(t"{{ {printf(_GZIP_HEADER)}; {content}; {printf(packed.gzip_trailer)}; }}")
    return sh(t"{content} | gzip -dc" if packed.is_compressed else content)


@dataclass(frozen=True)
class SentPages:
    """The meta pages of a database, and the beginning of some pages in the tree below the page `root`."""

    root: int
    by_offset: Mapping[int, bytes]

    def read(self, wanted: Ranges) -> list[bytes]:
        """Read the database as `bbolt.ReadPages` does. What the node has not sent reads as zeros, which is no valid page."""
        parts = []
        for offset, size in wanted:
            start = max((each for each in self.by_offset if each <= offset), default=offset)
            sent = self.by_offset.get(start, b"")[offset - start :]
            parts.append(sent[:size].ljust(size, b"\0"))
        return parts


@dataclass(frozen=True, kw_only=True)
class DatabaseSummary:
    """What a node has read from a database of `size` bytes. `keys` is None if there are too many to count."""

    size: int
    digest: Digest
    keys: int | None
    pages: SentPages
    last_write: WriteChecksum | None
    leases: tuple[Row, ...]  # the last rows of Leases, latest first
    asked: Mapping[str, int | None]  # the checksums of the writes that it has at the given positions


def summarize_database(
    packed: PackedDatabase, max_size: int, positions: Sequence[str] = ()
) -> Probe[DatabaseSummary | None]:
    """Unpack, hash and read a database of up to `max_size` bytes in one pipeline, which writes no file.

    The result is None if the node lacks gzip or a 64-bit perl, or if either of them fails.
    """
    # A pipeline hides the failure of gzip, which finds a wrong CRC only after it has printed everything.
    unpack = t"{{ {format_unpack_command(packed)} && echo unpacked >&3; }}"
    pipeline = sh(t"{unpack} | {_format_perl_command(max_size, positions, peeks=False)} | sha | sed 's/^/sha256 /'")
    return Probe(_build_command("snapshot-facts", pipeline, packed, max_size), _parse_database_summary)


def peek_into_database(packed: PackedDatabase, max_size: int) -> Probe[SentPages | None]:
    """Like `summarize_database`, but unpack only as far as the pages with the database's facts, and verify nothing."""
    pipeline = sh(t"{format_unpack_command(packed)} | {_format_perl_command(max_size, peeks=True)}")
    return Probe(_build_command("snapshot-peek", pipeline, packed, max_size), lambda result: _parse_answer(result)[0])


def _format_perl_command(max_size: int, positions: Sequence[str] = (), *, peeks: bool) -> Script:
    numbers = (int(peeks), max_size, MAX_DEPTH, MAX_NODE, bounds.SUMMARY, bounds.COUNTED_ROWS)
    recent = (bounds.RECENT_PAGES, LEAVES, RENEWALS, *positions)
    return sh(t"LC_ALL=C ") + join(
        ["perl", "-e", load_node_script("snapshot-facts.pl"), "--", *map(str, numbers + recent)]
    )


def _build_command(name: str, pipeline: Script, packed: PackedDatabase, max_size: int) -> Command:
    script = sh(t"{SHA}{{ {pipeline}; }} 3>&1 2>/dev/null || true\n")
    return Command(name, script, timeout=limits.disk_io_timeout(max_size), shown=f"read {packed.path} with perl")


def _parse_answer(result: Result) -> tuple[SentPages | None, dict[str, str]]:
    facts: dict[str, str] = {}
    pages: dict[int, bytes] = {}
    for line in result.text.splitlines():
        name, __, value = line.partition(" ")
        if name == "page":
            offset, content = value.split(" ")
            pages[int(offset)] = bytes.fromhex(content)
        else:
            facts[name] = value
    is_complete = "size" in facts  # perl's last line
    return SentPages(int(facts["root"]), pages) if is_complete else None, facts


def _parse_database_summary(result: Result) -> DatabaseSummary | None:
    pages, facts = _parse_answer(result)
    if pages is None or "unpacked" not in facts or not re.fullmatch("[0-9a-f]{64}", facts.get("sha256", "")):
        return None
    lines = [line.split(" ") for line in result.text.splitlines()]
    last = [WriteChecksum(words[1], int(words[2])) for words in lines if words[0] == "last"]
    return DatabaseSummary(
        size=int(facts["size"]),
        digest=Digest(facts["sha256"], facts["checksum"]),
        keys=int(facts["keys"]) if "keys" in facts else None,
        pages=pages,
        last_write=last[0] if last else None,
        leases=tuple((bytes.fromhex(words[1]), bytes.fromhex(words[2])) for words in lines if words[0] == "lease"),
        asked={words[1]: int(words[2]) for words in lines if words[0] == "asked"},
    )
