"""Commands for a cluster's keys: read and create them with `etcdctl txn`, and read the files that store them.

Keys and values go to etcdctl's standard input, never on a command line.
"""

import re
from base64 import b64decode
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.etcd.leases import LeasedKeys, PatroniPrimary
from fleetrecover.etcd.pages import MAX_DEPTH, MAX_NODE
from fleetrecover.language import _
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.syntax import join, load_node_script, sh
from fleetrecover.util.documents import parse_json
from fleetrecover.util.parsing import parse_bounded_int

_OPERATIONS = 100
"""Keys in one transaction. etcd allows 128 by default."""
_BYTES = bounds.MIB
"""Bytes of keys and values in one transaction, unless one key has more. etcd allows 1.5 MiB by default."""
_ERRORS = "etcdserver: [a-z ,:]+|context deadline exceeded|etcdctl: not found on this host"
_ESCAPED = re.compile(rb"[^A-Za-z0-9/._:-]+")


@dataclass(frozen=True)
class StoredKey:
    """A key in the running cluster. `value` is empty unless it was asked for. `version` counts its writes."""

    value: bytes
    version: int
    revision: int = 0
    created: int = 0
    lease: int = 0


@dataclass(frozen=True)
class TxnResult:
    """Whether a transaction's comparisons held, and the keys that it read."""

    succeeded: bool
    keys: dict[bytes, StoredKey]


def split_into_txn_batches(sizes: Iterable[tuple[bytes, int]]) -> Iterator[list[bytes]]:
    """Cut keys, each given with the size of its value, into groups that fit in one transaction."""
    batch: list[bytes] = []
    total = 0
    for key, size in sizes:
        if batch and (len(batch) == _OPERATIONS or total + size + 3 * len(key) > _BYTES):
            yield batch
            batch, total = [], 0
        batch.append(key)
        total += size + 3 * len(key)
    yield from [batch] if batch else []


def build_read_txn(keys: Sequence[bytes], *, values: bool = False, prefix: bool = False, revision: int = 0) -> bytes:
    """Return the input of a transaction that only reads."""
    flags = (b"" if values else b"--keys-only ") + (b"--prefix " if prefix else b"")
    if revision:
        flags += b"--rev=%d " % revision
    return b"\n" + b"".join(b"get %s-- %s\n" % (flags, _quote_go_string(key)) for key in keys) + b"\n\n"


def build_create_txn(pairs: Sequence[tuple[bytes, bytes]]) -> bytes:
    """Return the input of a transaction that creates all these keys, or none if any of them exists."""
    absent = b"".join(b'create(%s) = "0"\n' % _quote_go_string(key) for key, __ in pairs)
    return (
        absent
        + b"\n"
        + b"".join(b"put -- %s %s\n" % (_quote_go_string(key), _quote_go_string(value)) for key, value in pairs)
        + b"\n\n"
    )


def build_replace_txn(key: bytes, value: bytes, revision: int) -> bytes:
    """Return the input of a transaction that overwrites a key only if it was last written at that revision."""
    return b'mod(%s) = "%d"\n\nput -- %s %s\n\n\n' % (
        _quote_go_string(key),
        revision,
        _quote_go_string(key),
        _quote_go_string(value),
    )


def _quote_go_string(data: bytes) -> bytes:
    """Quote bytes as a Go string, which is what etcdctl parses."""
    return b'"%s"' % _ESCAPED.sub(lambda found: b"\\x" + found[0].hex(" ").encode().replace(b" ", b"\\x"), data)


def build_txn_command(ctl: Etcdctl, name: str) -> Command:
    """Return the command that runs the transaction on its standard input."""
    line = replace(ctl, stdin=True).format_command_line(["txn"], timeout=limits.COUNT)
    # etcdctl quotes a line that it cannot parse, and its debug log may too. Only etcd's own errors get through.
    script = sh(
        t"{{ said=$({line} 2>&1 >&3); }} 3>&1 && exit 0\n"
        t"printf '%s\\n' \"$said\" | grep -oE {_ERRORS} | tail -n 1 >&2\nexit 1\n"
    )
    return Command(name, script, timeout=limits.COUNT + limits.ETCD_LOGIN + limits.ETCDCTL_MORE, shown=line)


def create_keys(ctl: Etcdctl) -> Action:
    """Return the action that runs the input from `build_create_txn`."""
    return Action(build_txn_command(ctl, "create-keys"), undo=_("delete the objects again"))


def parse_txn_response(result: Result) -> TxnResult:
    """Parse etcdctl's JSON. The names around each `kvs` differ between versions."""
    document = parse_json(result.text)

    def find_kvs(part: Any) -> Iterator[Any]:
        if isinstance(part, dict):
            yield from part.get("kvs") or (row for each in part.values() for row in find_kvs(each))

    keys = {}
    for response in document.get("responses") or ():
        for row in find_kvs(response):
            numbers = (int(row.get(name, 0)) for name in ("version", "mod_revision", "create_revision", "lease"))
            keys[b64decode(row["key"])] = StoredKey(b64decode(row.get("value", "")), *numbers)
    return TxnResult(bool(document.get("succeeded")), keys)


def read_file_times(path: str) -> Probe[tuple[int, int]]:
    """Read when a file was created and last written, in Unix seconds. A time that is not recorded is 0."""
    script = sh(
        *(t"stat -c {each} {path} 2>/dev/null | grep -xE '[0-9]+' || echo 0\n" for each in ("%W", "%Y")), sep=""
    )

    def parse(result: Result) -> tuple[int, int]:
        created, written = map(parse_bounded_int, result.text.split())
        return created, written

    return Probe(Command("file-times", script, timeout=limits.PEEK), parse)


def read_meta_and_root_pages(path: str) -> Probe[dict[int, bytes]]:
    """Read a database's meta pages and the root page that each names, at once. The result maps offsets to bytes."""
    # A meta page has the page size at byte 24, and the id of the root page at byte 32.
    script = sh(t"""f={path}
size=$(($(od -An -tu4 -j24 -N4 "$f")))
pages() {{ dd if="$f" bs="$size" skip="$1" count="$2" 2>/dev/null | base64; }}
metas=$(pages 0 2)
for at in 32 $((size + 32)); do
  root=$(($(echo "$metas" | base64 -d 2>/dev/null | od -An -tu8 -j"$at" -N8)))
  echo "@$((root * size)):"; pages "$root" 4
done
echo "@0:$metas"
""")

    def parse(result: Result) -> dict[int, bytes]:
        parts = (part.split(":") for part in result.text.split("@")[1:])
        return {parse_bounded_int(offset): b64decode(data) for offset, data in parts}

    return Probe(Command("root-pages", script, timeout=limits.PEEK, most=bounds.MIB), parse)


def list_leased_keys(path: str, size: int) -> Probe[LeasedKeys | None]:
    """Read the leased keys of a database of `size` bytes. None if the host has no 64-bit perl, or a page is damaged.

    They are listed on the host, so that the file need not be copied during an outage.
    """
    numbers = map(str, (MAX_DEPTH, MAX_NODE))
    script = sh(
        t"LC_ALL=C {join(['perl', '-e', load_node_script('leased-keys.pl'), '--', path, *numbers])} 2>/dev/null || true\n"
    )

    def parse(result: Result) -> LeasedKeys | None:
        *rows, last = result.text.splitlines() or [""]
        if last != "end":
            return None
        ttls, primaries = {}, set()
        for key, ttl, name in (row.split(" ") for row in rows):
            ttls[bytes.fromhex(key)] = int(ttl)
            if name:
                primaries.add(PatroniPrimary(bytes.fromhex(key), bytes.fromhex(name)))
        return LeasedKeys(frozenset(ttls), max(ttls.values(), default=0), primaries=frozenset(primaries))

    timeout = limits.disk_io_timeout(2 * size, limits.PAGES)
    return Probe(
        Command("leased-keys", script, timeout=timeout, shown=f"list the leased keys of {path} with perl"), parse
    )
