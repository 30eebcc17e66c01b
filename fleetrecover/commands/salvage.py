"""Commands that assemble a pair's data directory on the survivor's host. They only read the members' own files.

The directory grows in `partial/` and is renamed to `salvaged/` when it is complete. The reseed reads it from there.
"""

from __future__ import annotations

import posixpath

from fleetrecover import limits
from fleetrecover.commands import seed
from fleetrecover.commands.base import Action
from fleetrecover.commands.codes import DIFFERS
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.shell import copied, printf, quote, synced
from fleetrecover.commands.snapshots import SHA
from fleetrecover.etcd.pair import DataPair

PART, SCRATCH = "salvaged", "partial"
_UNDO = "only the copy is changed"


def begin(paths: RunPaths, need: int) -> Action:
    """Remove what an earlier attempt left, and make the empty directories. `need` is in bytes."""
    return seed.begin(paths, SCRATCH, (SCRATCH, PART), need=need)


def _database(paths: RunPaths) -> str:
    return quote(posixpath.join(paths.at(SCRATCH), seed.DATABASE))


def copy_base(paths: RunPaths, source: str, size: int) -> Action:
    """Copy the base from a path on the same host."""
    line = copied(quote(source), _database(paths))
    return Action.of("salvage-copy", [line], timeout=limits.for_bytes(size, limits.RUN), undo=_UNDO, ends_alone=True)


def receive_base(paths: RunPaths, size: int) -> Action:
    """Write the base from standard input."""
    timeout = limits.RUN + limits.for_line(size)
    return Action.of("salvage-receive", [f"cat > {_database(paths)}"], timeout=timeout, undo=_UNDO)


def assemble(paths: RunPaths, pair: DataPair, size: int) -> Action:
    """Verify and patch the base, add the WAL and the `.snap` from `original/`, and rename the result. `size` is in bytes."""
    base, database = pair.base, _database(paths)
    original, root = paths.at("original"), paths.at(SCRATCH)
    lines = [f": >> {database}", f"truncate -s {base.size} {database}"]
    if base.size:
        differs = f'echo "the database is not the one that was checked" >&2; exit {DIFFERS}'
        lines += [SHA.rstrip(), f'[ "$(sha < {database})" = {quote(base.sha256)} ] || {{ {differs}; }}']
    for patch in base.patches:
        written = f"dd of={database} bs=1 seek={patch.offset} conv=notrunc 2>/dev/null"
        lines.append(f"{{ {printf(bytes.fromhex(patch.data))}; }} | {written}")
    *whole, (last, cut) = [
        (quote(posixpath.join(original, seed.WAL, name)), quote(posixpath.join(root, seed.WAL, name)))
        for name in pair.segments
    ]
    lines += [copied(source, target) for source, target in whole]
    lines.append(f"{{ head -c {pair.end} {last} && {printf(bytes.fromhex(pair.appended))}; }} > {cut}")
    lines.append(f'size=$(stat -c %s {last}); [ "$(stat -c %s {cut})" -ge "$size" ] || truncate -s "$size" {cut}')
    if pair.snap:
        source, target = (quote(posixpath.join(each, seed.SNAP, pair.snap)) for each in (original, root))
        made = f"{{ {printf(bytes.fromhex(pair.made_snap))}; }} > {target}"
        lines.append(made if pair.made_snap else copied(source, target))
    lines += [synced(root), f"mv {quote(root)} {quote(paths.at(PART))}"]
    shown = f"write {root}/member: the database, SHA-256 {base.sha256[:12] or 'none'}; {', '.join(pair.segments)}, "
    shown += f"the last up to byte {pair.end}; {pair.snap or 'no .snap'}\n{lines[-1]}"
    timeout = limits.for_bytes(2 * size, limits.SETTLED)
    return Action.of("salvage-assemble", lines, timeout=timeout, undo=_UNDO, shown=shown, ends_alone=True)
