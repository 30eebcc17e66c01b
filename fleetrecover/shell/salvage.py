"""Commands that check a database on its host, and assemble a pair's data directory. They only read the members' own files.

The directory grows in `partial/` and is renamed to `salvaged/` when it is complete. The reseed reads it from there.
"""

import posixpath
from collections.abc import Set

from fleetrecover import bounds, limits
from fleetrecover.etcd.pages import MAX_DEPTH, MAX_NODE, NO_FREELIST, MetaPage
from fleetrecover.etcd.pair import DataPair
from fleetrecover.language import _
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import seed
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.snapshots import SHA
from fleetrecover.shell.syntax import (
    copy_preferring_reflink,
    flush_path,
    join,
    load_node_script,
    printf,
    quote,
    sh,
    sh_lines,
)

PART, SCRATCH = "salvaged", "partial"
_UNDO = _("only the copy is changed")


def verify_tree_and_read_rows(
    path: str, meta: MetaPage, floor: int, wanted: Set[bytes]
) -> Probe[list[tuple[bytes, bytes]] | None]:
    """Walk a database on its host as `integrity.verify_page_tree` does, and return rows for `integrity.build_intact_tree`.

    The result is None if a rule is broken, a revision above `floor` is missing, or the host has no 64-bit perl. So this can only
    pass a database: `integrity.verify_page_tree` judges every other one. tests/flows/test_salvage.py compares the two
    on random damage.
    """
    freelist = "none" if meta.freelist == NO_FREELIST else meta.freelist
    most = (MAX_DEPTH, MAX_NODE, bounds.ANSWER - bounds.MIB)
    numbers = (meta.page_size, meta.root, meta.high_water, freelist, floor, *most)
    keys = "".join(f"{key.hex()}\n" for key in sorted(wanted))
    words = join(["perl", "-e", load_node_script("tree-check.pl"), "--", path, *map(str, numbers)])
    walk = t"LC_ALL=C {words} 2>/dev/null || true\n"
    timeout = limits.disk_io_timeout(2 * meta.high_water * meta.page_size, limits.PAGES)

    def parse(result: Result) -> list[tuple[bytes, bytes]] | None:
        *rows, verdict = result.text.splitlines() or [""]
        pairs = (row.split(" ") for row in rows)
        return [(bytes.fromhex(key), bytes.fromhex(value)) for key, value in pairs] if verdict == "intact" else None

    # cat fills the page cache meanwhile: a cold disk is far faster in the file's order than in the tree's.
    script = sh(t"{{ printf %s {keys}; exec cat {path} >/dev/null 2>&1; }} | {walk}")
    return Probe(Command("tree-check", script, timeout=timeout, shown=f"check every page of {path} with perl"), parse)


def create_salvage_dirs(paths: RunPaths, need: int) -> Action:
    """Remove what an earlier attempt left, and make the empty directories. `need` is in bytes."""
    return seed.create_staging_dirs(paths, SCRATCH, (SCRATCH, PART), need=need)


def _scratch_database_path(paths: RunPaths) -> Script:
    return quote(posixpath.join(paths.path_of(SCRATCH), seed.DATABASE))


def copy_base_database(paths: RunPaths, source: str, size: int) -> Action:
    line = copy_preferring_reflink(source, _scratch_database_path(paths))
    return Action.from_lines(
        "salvage-copy", line, timeout=limits.disk_io_timeout(size, limits.RUN), undo=_UNDO, ends_alone=True
    )


def receive_base_database(paths: RunPaths, size: int, *, is_compressed: bool = False) -> Action:
    """Write the base from standard input."""
    line = t"{t'gzip -dc' if is_compressed else t'cat'} > {_scratch_database_path(paths)}"
    return Action.from_lines("salvage-receive", line, timeout=limits.RUN + limits.download_timeout(size), undo=_UNDO)


def assemble_salvaged_data(paths: RunPaths, pair: DataPair, size: int) -> Action:
    """Verify and patch the base, add the WAL and the `.snap` from `original/`, and rename the result. `size` is in bytes."""
    base, database = pair.base, _scratch_database_path(paths)
    original, root = paths.path_of("original"), paths.path_of(SCRATCH)
    lines = sh_lines(t": >> {database}", t"truncate -s {base.size} {database}")
    if base.size:
        differs = t'echo "the database is not the one that was checked" >&2; exit {DIFFERS}'
        lines += sh_lines(SHA.rstrip(), t'[ "$(sha < {database})" = {base.sha256} ] || {{ {differs}; }}')
    for patch in base.patches:
        written = t"dd of={database} bs=1 seek={patch.offset} conv=notrunc 2>/dev/null"
        lines.append(sh(t"{{ {printf(bytes.fromhex(patch.data))}; }} | {written}"))
    *whole, (last, cut) = [
        (quote(posixpath.join(original, seed.WAL, name)), quote(posixpath.join(root, seed.WAL, name)))
        for name in pair.segments
    ]
    lines += [copy_preferring_reflink(source, target) for source, target in whole]
    lines.append(sh(t"{{ head -c {pair.end} {last} && {printf(bytes.fromhex(pair.appended))}; }} > {cut}"))
    lines.append(sh(t'size=$(stat -c %s {last}); [ "$(stat -c %s {cut})" -ge "$size" ] || truncate -s "$size" {cut}'))
    if pair.snap:
        source, target = (quote(posixpath.join(each, seed.SNAP, pair.snap)) for each in (original, root))
        made = sh(t"{{ {printf(bytes.fromhex(pair.made_snap))}; }} > {target}")
        lines.append(made if pair.made_snap else copy_preferring_reflink(source, target))
    lines += sh_lines(flush_path(root), t"mv {root} {paths.path_of(PART)}")
    shown = f"write {root}/member: the database, SHA-256 {base.sha256[:12] or 'none'}; {', '.join(pair.segments)}, "
    shown += f"the last up to byte {pair.end}; {pair.snap or 'no .snap'}\n{lines[-1]}"
    timeout = limits.disk_io_timeout(2 * size, limits.SETTLED)
    return Action.from_lines("salvage-assemble", *lines, timeout=timeout, undo=_UNDO, shown=shown, ends_alone=True)
