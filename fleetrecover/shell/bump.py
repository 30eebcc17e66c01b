"""Commands of a revision bump: patch a copy's database, wait for a copy to apply its log, and hash a copy's keys."""

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd.bump import Patch
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import NOT_OURS
from fleetrecover.shell.etcdctl import NEXT_PAGE, Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.seed import DATABASE, SNAP
from fleetrecover.shell.snapshots import SHA
from fleetrecover.shell.syntax import flush_path, printf, quote, sh, write_file

BUMPED = "bumped"
"""The part of a run's directory with the survivor's data after the bump: the source of a reseed of several hosts."""
RECORD = "bump.json"
"""The file in BUMPED that says what was bumped, so that a resumed run can use that copy."""
WITH_VALUES = 32 * bounds.MIB
"""The largest database whose values `hash_unleased_keys` covers. etcdctl prints about 20 MB of them a second."""
OF_LISTING = -3
"""The `compact_revision` of a proof whose hash is a `KeyDigest.truncated_hash` without values, and not etcd's own."""
PAGE_BYTES = 64 * bounds.MIB
"""The share of a database whose keys are listed at once. etcd needs about as much memory for it."""
PAGE = 50_000
"""Keys in one page of `hash_unleased_keys`. Pages should be few: each costs a process and a walk over etcd's whole index."""

# Pages are read as in `Etcdctl.hash_keys`, but all records go through one hash (descriptor 3), without the repeated first key of
# each page. The result then does not depend on where the pages end, which changes when a lease expires.
_RECORDS = Script(r"""records() { { get "$@" && echo '{complete'; } | tr '{' '\n' | awk '
  /^"key":/ {
    if (!index($0, "\"lease\":")) print substr($0, 1, index($0, "}")) | "cat >&3"
    last = substr($0, 8, index(substr($0, 8), "\"") - 1); more = index($0, "],\"more\":true"); next
  }
  /^complete$/ { complete = 1 }
  END { if (close("cat >&3") > 0 || !complete) exit 1; print more + 0, last }'; }
""")
_PAGES = rt"""  summary=$(records --from-key --limit="$limit" -- "$from") || exit 1
  set -- $summary
  [ "$1" != 0 ] || break
  last=$2
{NEXT_PAGE}
"""
# From 3.7 on, a listing without values shows no lease unless it is sorted by value. The first listing only finds the end.
_SORTED_PAGES = rt"""  summary=$(records --from-key --limit="$limit" -- "$from" 3>/dev/null) || exit 1
  set -- $summary
  [ "$1" != 0 ] || {{ records --sort-by=VALUE --from-key -- "$from" >/dev/null || exit 1; break; }}
  last=$2 begin=${{from:-$(printf '\001')}}
{NEXT_PAGE}
  records --sort-by=VALUE -- "$begin" "$from" >/dev/null || exit 1
"""
_SHORTER = Script(r"""count=$(get --from-key --limit=1 -- "" | sed -n 's/.*"count":\([0-9]*\).*/\1/p')
[ $((${count:-0} / pages)) -ge "$limit" ] || limit=$((${count:-0} / pages + 100))
""")
_HASH = Script(r"""awk -F, '
  /^complete$/ { print "keys", keys + 0 | "cat >&4"; next }
  !seen[$1]++ { keys++; print }' | sha""")


@dataclass(frozen=True)
class KeyDigest:
    """The number of keys without a lease, and the SHA-256 of their names, versions and revisions, and perhaps values."""

    keys: int
    sha256: str

    @property
    def truncated_hash(self) -> int:
        """The first 48 bits of the SHA-256, which any reader of JSON keeps exactly."""
        return int(self.sha256[:12], 16)

    def __str__(self) -> str:
        return f"{self.keys:,} keys with SHA-256 {self.sha256[:12]}"


def hash_unleased_keys(
    ctl: Etcdctl, page: int = PAGE, *, values: bool = True, pages: int = 1, from_index: bool = False, revision: int = 0
) -> Probe[KeyDigest]:
    """Return a probe that hashes the keys on the node, now or at `revision`. Unlike `hashkv`, it is the same after a bump.

    Keys with a lease are left out, because leases expire in a booted copy. Without `values` it is many times faster, and a
    key's revision stands for its value: that names the row which holds the value, and a bump writes to no such row.
    etcd loads a page's values even then, so the keys are spread over at least `pages`. `from_index`: etcd is 3.7 or later.
    """
    words = ["get", "--consistency=s"]
    if not values:
        words.append("--keys-only")
    if revision:
        words.append(f"--rev={revision}")
    get = ctl.format_command_line(words, timeout=limits.HASH)
    body, order = (_SORTED_PAGES, t"LC_ALL=C sort | ") if from_index and not values else (_PAGES, t"")
    script = sh(
        t'{SHA}get() {{ {get} "$@"; }}\n{_RECORDS}limit={page} pages={pages} from=\n{_SHORTER if pages > 1 else t""}'
    )
    script += sh(t"{{ {{ while :; do\n{body}done; echo complete; }} 3>&1 | {order}{_HASH}; }} 4>&1\n")
    shown = f"{get} --from-key --limit={page} KEY | sha256sum  # all pages\n"

    def parse(result: Result) -> KeyDigest:
        keys, digest = (re.search(line, result.text, re.MULTILINE) for line in (r"^keys (\d+)$", r"^[0-9a-f]{64}$"))
        if keys is None or digest is None:
            raise FormatError(
                _("the keys could not be read: {error_text}", error_text=result.error_text.strip()[-300:]),
                source=ctl.container,
            )
        return KeyDigest(int(keys[1]), digest[0])

    return Probe(Command("bump-content", script, timeout=limits.HASH_KEYS, shown=shown), parse)


def write_bump_record(paths: RunPaths, part: str, record: Mapping[str, object]) -> Action:
    """Write RECORD into a copy."""
    path = posixpath.join(paths.path_of(part), RECORD)
    return Action.from_lines(
        "bump-record", write_file(path, json.dumps(record).encode()), shown=_("write {path}", path=path)
    )


def read_bump_record(paths: RunPaths) -> Probe[Any]:
    """Read the RECORD of a finished copy. Fails if there is none."""
    script = sh(t"cat {posixpath.join(paths.path_of(BUMPED), RECORD)}\n")
    return Probe(Command("bump-record", script, timeout=limits.PEEK), lambda result: json.loads(result.text))


def read_latest_snap_index(paths: RunPaths, part: str) -> Probe[int]:
    """Return a probe for the index of a copy's latest `.snap` file, 0 if it has none.

    It then flushes the file system, which takes as long as etcd's own flush of that file. etcd records the snapshot in its WAL
    right after that.
    """
    directory = posixpath.join(paths.path_of(part), SNAP)

    def parse(result: Result) -> int:
        indexes = re.findall(r"^[0-9a-f]{16}-([0-9a-f]{16})\.snap$", result.text, re.MULTILINE)
        return max((int(index, 16) for index in indexes), default=0)

    script = sh(t"ls {directory} || exit 1\n{flush_path(directory)}\n")
    return Probe(Command("bump-snapshots", script, timeout=limits.SETTLED), parse)


def patch_database(paths: RunPaths, part: str, patches: Sequence[Patch]) -> Action:
    """Write patches into the database of a copy whose etcd is stopped."""
    database = posixpath.join(paths.path_of(part), DATABASE)
    writes = (
        sh(t"{{ {printf(patch.data)}; }} | dd of={database} bs=1 seek={patch.offset} conv=notrunc 2>/dev/null")
        for patch in patches
    )
    return Action.from_lines(
        "bump-database",
        # A link could lead to the original.
        t"[ -f {database} ] && [ ! -L {database} ] || exit {NOT_OURS}",
        *writes,
        flush_path(database),
        timeout=limits.SETTLED,
        undo=_("only the copy is changed"),
        shown=describe_database_patch(paths, part),
    )


def describe_database_patch(paths: RunPaths, part: str) -> str:
    """Return `patch_database` as a plan shows it. The bytes are known only once the log has been applied."""
    database = quote(posixpath.join(paths.path_of(part), DATABASE))
    return _(
        "dd of={database} conv=notrunc   (sets finishedCompactRev and scheduledCompactRev in the bucket meta)",
        database=database,
    )
