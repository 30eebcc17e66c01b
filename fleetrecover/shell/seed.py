"""The writes of a reseed. A node's new data is built beside its current data, and appears atomically.

It is built in `partial/`, renamed to `work/` once verified, and installed from there. The isolated test boots a
separate copy, `booted/`, which is then discarded.
"""

import posixpath
from collections.abc import Iterator, Sequence

from fleetrecover import bounds, limits
from fleetrecover.errors import FormatError
from fleetrecover.etcd.seed import Piece
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell.actions import copy_data_dir_access, require_free_space
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.ownership import chown_data_dir
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.snapshots import SHA
from fleetrecover.shell.syntax import copy_preferring_reflink, flush_path, join, printf, quote, sh, sh_lines

SNAP, WAL = "member/snap", "member/wal"
DATABASE = f"{SNAP}/db"


def create_staging_dirs(paths: RunPaths, part: str, stale_parts: Sequence[str], *, need: int) -> Action:
    """Create the directories for new data, after removing the `stale_parts` of an earlier attempt. `need` is in bytes."""
    made = join(posixpath.join(paths.path_of(part), each) for each in (SNAP, WAL))
    away = join(paths.path_of(each) for each in stale_parts)
    lines = sh_lines(t"rm -rf -- {away}", *require_free_space(paths.root, need), t"mkdir -p {made}")
    return Action.from_lines(
        "seed-begin",
        *lines,
        timeout=limits.SETTLED,
        undo=_("rm -rf {partial} (a temporary copy)", partial=quote(paths.path_of(part))),
        ends_alone=True,
    )


Range = tuple[str, int, int]
"""A byte range of a file: path, offset and size."""


def _read_range_command(root: str, wanted: Range) -> Script:
    path, first, size = wanted
    if not first:
        return sh(t"head -c {size} {posixpath.join(root, path)}")
    return sh(t"tail -c +{first + 1} {posixpath.join(root, path)} | head -c {size}")


def _hash_range_command(root: str, wanted: Range) -> Script:
    """Return a command that hashes a range. An entire file is read directly, since a pipe costs more than the hash."""
    path, first, size = wanted
    file, piped = posixpath.join(root, path), sh(t"{_read_range_command(root, wanted)} | sha")
    return sh(piped if first else t'if [ "$(stat -c %s {file})" = {size} ]; then sha < {file}; else {piped}; fi')


def read_and_hash_ranges(root: str, read: Sequence[Range], hashed: Sequence[Range]) -> Probe[tuple[bytes | str, ...]]:
    """Read the ranges `read` and the SHA-256 of the ranges `hashed`, in that order. Paths are relative to `root`."""
    lines = [sh(t"{_read_range_command(root, each)} | od -An -v -tx1 | tr -d ' \\n'; echo") for each in read]
    lines += [_hash_range_command(root, each) for each in hashed]

    def parse(result: Result) -> tuple[bytes | str, ...]:
        answers = result.text.splitlines()
        if len(answers) != len(read) + len(hashed):
            raise FormatError(
                _(
                    "received {count} lines, expected {read_count}",
                    count=len(answers),
                    read_count=len(read) + len(hashed),
                ),
                source=root,
            )
        return *map(bytes.fromhex, answers[: len(read)]), *answers[len(read) :]

    timeout = limits.disk_io_timeout(sum(most for *__, most in hashed))
    return Probe(Command("seed-contents", SHA + sh(*lines, t""), timeout=timeout), parse)


def copy_database(paths: RunPaths, source: str, part: str, size: int, *, compare: bool = True) -> Action:
    """Copy the database at the path `source` into the new data on the survivor's own host.

    `compare` may be false for a copy that is hashed afterwards, or only booted and discarded.
    """
    target = posixpath.join(paths.path_of(part), DATABASE)
    lines = [copy_preferring_reflink(source, target)]
    if compare:
        lines.append(sh(t"diff -q {source} {target} >&2 || exit {DIFFERS}"))
    timeout = limits.disk_io_timeout(size, limits.RUN)
    action = Action.from_lines(
        "seed-database", *lines, timeout=timeout, undo=_("only the copy is changed"), ends_alone=True
    )
    return action.with_progress_path(target, size)


def ranges_for_every_host(database: int, pieces: Sequence[Piece]) -> list[Range]:
    """Return the ranges of the survivor's data that every host receives: `database` bytes, and those of the pieces."""
    return [(DATABASE, 0, database), *((piece.path, piece.begin, piece.size) for piece in pieces)]


def send_ranges(source: str, ranges: Sequence[Range], *, packed: bool = False) -> Command:
    """Write ranges of the data at `source` to standard output, gzipped if `packed`. This is a read, though a long one."""
    lines = [_read_range_command(source, each) for each in ranges]
    size = sum(most for _, _, most in ranges)
    if packed:
        lines, size = sh_lines(t"{{", *lines, t"}} | gzip -1"), size + size // 1000  # incompressible data grows
    script = sh(t"set -eu", *lines, t"")
    return Command(
        "seed-send", script, timeout=limits.download_timeout(size), most=size + bounds.MIB, shown="\n".join(lines)
    )


def fetch_ranges(source: str, ranges: Sequence[Range]) -> Probe[bytes]:
    """Read the output of `send_ranges` into memory."""
    return Probe(send_ranges(source, ranges), lambda result: result.stdout)


def measure_sample_size(source: str, ranges: Sequence[Range], *, packed: bool) -> Probe[int]:
    """Send SAMPLE bytes from the middles of the ranges, as `send_ranges` would, and count the bytes that arrive."""
    whole = max(SAMPLE, sum(size for _, _, size in ranges))
    some = [(path, first + size // 2, size * SAMPLE // whole) for path, first, size in ranges]
    return Probe(send_ranges(source, some, packed=packed), lambda result: len(result.stdout))


def download_random_sample() -> Probe[int]:
    """Send SAMPLE bytes that no SSH compression can shrink, and count them."""
    command = Command("link-sample", sh(t"head -c {SAMPLE} /dev/urandom\n"), timeout=limits.PAGES, most=2 * SAMPLE)
    return Probe(command, lambda result: len(result.stdout))


def probe_gzip() -> Probe[bool]:
    return Probe(
        Command("has-gzip", sh(t"command -v gzip || :\n"), timeout=limits.PEEK), lambda result: bool(result.stdout)
    )


SAMPLE = 2 * bounds.MIB
BUNDLE = "files"
"""The file in the new data that receives the output of `send_ranges`."""


def bundle_path(paths: RunPaths, part: str) -> str:
    """Return the path of the file that receives the output of `send_ranges`."""
    return posixpath.join(paths.path_of(part), BUNDLE)


def receive_bundle(paths: RunPaths, part: str, size: int, *, packed: bool = False) -> Action:
    """Store `size` bytes from `send_ranges` in one file. The content is verified after it is split into etcd's files."""
    file = bundle_path(paths, part)
    came = t'size=$(stat -c %s {file}); [ "$size" = {size} ] || {{ echo "received $size of {size} bytes" >&2; exit {DIFFERS}; }}'
    return Action.from_lines(
        "seed-receive",
        t"{t'gzip -d' if packed else t'cat'} > {file}",
        came,
        timeout=limits.RUN + limits.download_timeout(size),
        undo=_("only the copy is changed"),
    ).with_progress_path(bundle_path(paths, part), size)


def build_staged_files(
    paths: RunPaths,
    part: str,
    data: str,
    pieces: Sequence[Piece],
    *,
    database: int = 0,
    zeros: int = 0,
    source: str = "",
    owner: str = "",
) -> Action:
    """Create the files of the new data, give them to `owner` (default: the previous data's owner), and flush them.

    On the survivor's host they are built from its data at `source`. Elsewhere they are cut from the received bundle,
    last file first, so that they need no extra space. The bundle begins with `database` bytes of database, which are
    then extended by `zeros` zero bytes.
    """
    root, before = paths.path_of(part), posixpath.join(paths.path_of("original"), "member")
    lines = [] if source else [*_split_bundle_into_files(root, database, pieces)]
    if zeros:
        lines.append(sh(t"truncate -s {database + zeros} {posixpath.join(root, DATABASE)}"))
    for piece in pieces if source else ():
        lines += _write_piece_file(
            root, piece, sh(_read_range_command(source, (piece.path, piece.begin, piece.size)) if piece.size else t":")
        )
    lines += sh_lines(
        *copy_data_dir_access(data, root),
        t'like={before}; [ -e "$like" ] || like={data}',
        *chown_data_dir(root, owner, sh(t'"$like"')),
        t'chcon -R --reference="$like" {root}/member 2>/dev/null || true',
        flush_path(root),
    )
    timeout = limits.disk_io_timeout(2 * sum(piece.size for piece in pieces), limits.SETTLED)
    return Action.from_lines(
        "seed-settle", *lines, timeout=timeout, undo=_("only the copy is changed"), ends_alone=True
    )


def _split_bundle_into_files(root: str, database: int, pieces: Sequence[Piece]) -> Iterator[Script]:
    file, at = posixpath.join(root, BUNDLE), database + sum(piece.size for piece in pieces)
    yield sh(t"if [ -e {file} ]; then")
    yield sh(t"left=$(stat -c %s {file})")
    for piece in reversed(pieces):
        at -= piece.size
        yield sh(t'if [ "$left" -gt {at} ]; then')
        yield from _write_piece_file(root, piece, _read_range_command(root, (BUNDLE, at, piece.size)))
        yield sh(t"truncate -s {at} {file}")
        yield sh(t"fi")
    yield sh(t"mv {file} {posixpath.join(root, DATABASE)}")
    yield sh(t"fi")


def _write_piece_file(root: str, piece: Piece, body: Script) -> Iterator[Script]:
    target = posixpath.join(root, piece.path)
    before, after = (sh(t"{printf(data)}; " if data else t"") for data in (piece.head, piece.behind))
    yield sh(t"{{ {before}{body}; {after}}} > {target}")
    if piece.length > piece.size_without_padding:
        yield sh(t"truncate -s {piece.length} {target}")


def remove_temporary_copy(paths: RunPaths, part: str) -> Action:
    return Action.from_lines(
        "seed-remove",
        t"rm -rf -- {paths.path_of(part)}",
        timeout=limits.SETTLED,
        undo=_("only a temporary copy is removed"),
        ends_alone=True,
    )
