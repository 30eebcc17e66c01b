"""Script lines that move, copy and restore a WAL in a separate directory (`--wal-dir`).

Data and WAL may be on different filesystems, so a backup takes two renames and can be interrupted between them. A fixed
order leaves only one such state: the WAL moves out before `member`, and back in after it. So `member` is in place and
its WAL is in a part without a `member`, and `move_separated_wal_back` moves it back. etcd must not start before that,
because it would create a new WAL beside the old database.

The functions return no lines if etcd has no separate WAL directory.
"""

import posixpath
from collections.abc import Sequence

from fleetrecover.shell.codes import DIFFERS, ELSEWHERE, NO_SPACE, NOT_OURS, OCCUPIED
from fleetrecover.shell.ownership import copy_owner_and_mode
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib
from fleetrecover.shell.syntax import copy_preferring_reflink, flush_path, flush_tree, quote

NO_MEMBER = "no-member"
"""Marks a part that has only a WAL, because the node had no `member`."""
PUT = "wal-put"
"""A copy's WAL is moved here once installed, so that `member` is installed without it."""


def dir_not_empty_condition(path: str) -> str:
    """Return a shell condition that the directory `path`, a shell word, is not empty."""
    return f'[ -n "$(ls -A {path} 2>/dev/null)" ]'


def data_exists_condition(paths: RunPaths, member: str) -> str:
    """Return a shell condition that the node has `member` (a path) or a WAL in place."""
    if not paths.wal:
        return f"[ -e {quote(member)} ]"
    return f"{{ [ -e {quote(member)} ] || {dir_not_empty_condition(quote(paths.wal))}; }}"


def move_wal_to_backup(paths: RunPaths, part: str) -> list[str]:
    """Move the WAL into the backup of `part`. The link to it is created first."""
    if not paths.wal:
        return []
    wal, kept, link = quote(paths.wal), quote(paths.wal_backup_path(part)), quote(paths.wal_link(part))
    return [
        *_create_wal_backup_dir(paths),
        f"ln -sfn {kept} {link}",
        f"if {dir_not_empty_condition(wal)}; then",
        f"  [ ! -e {kept} ] || exit {OCCUPIED}",
        *(f"  {line}" for line in _move_wal_and_flush(paths, kept)),
        "fi",
    ]


def move_wal_to_new_backup(paths: RunPaths) -> list[str]:
    """Move the WAL out like `move_wal_to_backup`, for the new part whose path the script has chosen in `$away`."""
    if not paths.wal:
        return []
    wal, root = quote(paths.wal), quote(paths.wal_backup_path(""))
    return [
        *_create_wal_backup_dir(paths),
        f'to={root}"${{away##*/}}"',
        '[ ! -e "$to" ] || exit ' + str(OCCUPIED),
        f'ln -sfn "$to" {quote(paths.wal_link(""))}"${{away##*/}}"',
        f"if {dir_not_empty_condition(wal)}; then",
        *(f"  {line}" for line in _move_wal_and_flush(paths, '"$to"')),
        "fi",
    ]


def move_installed_wal_out(paths: RunPaths, name: str) -> list[str]:
    """Move out the WAL that the run installed, if the original is backed up.

    `name` is a shell word: the name under which its `member` goes to the work directory.
    """
    if not paths.wal:
        return []
    wal, part = quote(paths.wal), f'{quote(paths.path_of(""))}"{name}"'
    to = f'{quote(paths.wal_backup_path(""))}"{name}"'
    return [
        f"if [ -d {quote(paths.wal_backup_path('original'))} ] && {dir_not_empty_condition(wal)}; then",
        f"  [ ! -e {to} ] || exit {OCCUPIED}",
        f"  mkdir -p {part}; : > {part}/{NO_MEMBER}",
        f'  ln -sfn {to} {quote(paths.wal_link(""))}"{name}"',
        *(f"  {line}" for line in _move_wal_and_flush(paths, to)),
        "fi",
    ]


def _move_wal_and_flush(paths: RunPaths, target: str) -> list[str]:
    """Return lines that move the WAL to `target`, a shell word. The link to it is on another filesystem, and is flushed first."""
    return [flush_path(paths.root), f"mv {quote(paths.wal)} {target}", flush_tree(target)]


def _move_into_wal_dir(source: str, wal: str) -> list[str]:
    """Return lines that move `source` to `wal`, both quoted. An empty directory is replaced; anything else is refused."""
    return [f"rmdir {wal} 2>/dev/null || [ ! -e {wal} ] || exit {OCCUPIED}", f"mv {source} {wal}", flush_tree(wal)]


def restore_wal_from_backup(paths: RunPaths, part: str) -> list[str]:
    """Move the WAL of a part back in place. One that has none is left alone."""
    if not paths.wal:
        return []
    wal, kept = quote(paths.wal), quote(paths.wal_backup_path(part))
    return [
        f"if [ -d {kept} ]; then",
        *(f"  {line}" for line in _move_into_wal_dir(kept, wal)),
        "fi",
    ]


def refuse_changed_wal_dir(paths: RunPaths) -> list[str]:
    """Refuse if etcd's WAL directory has changed since the run backed it up."""
    if not paths.wal:
        return []
    link, kept = quote(paths.wal_link("original")), quote(paths.wal_backup_path("original"))
    return [f'[ ! -L {link} ] || [ "$(readlink {link})" = {kept} ] || exit {ELSEWHERE}']


def move_separated_wal_back(paths: RunPaths, data: str, in_use_guard: Sequence[str]) -> list[str]:
    """Move a WAL back in place if an interruption separated it from `member`. `in_use_guard` refuses if the data is in use."""
    if not paths.wal:
        return []
    wal, member = quote(paths.wal), quote(posixpath.join(data, "member"))
    return [
        *refuse_changed_wal_dir(paths),
        f"for link in {quote(paths.backup_root)}/*/wal-of-*; do",
        '  part=${link%/wal-of-*}/${link##*/wal-of-}; run=${link%/*}; aside=$(readlink "$link") || continue',
        f'  [ -d "$aside" ] && [ -e {member} ] || continue',
        f'  [ ! -e "$part/member" ] && [ ! -e "$part/{NO_MEMBER}" ] || continue',
        '  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue',
        *(f"  {line}" for line in in_use_guard),
        *(f"  {line}" for line in _move_into_wal_dir('"$aside"', wal)),
        "done",
    ]


def copy_backup_wal_into(paths: RunPaths, part: str, copy: str) -> list[str]:
    """Copy the WAL of a part into the copy of its `member`, as its `wal`, and compare."""
    return copy_wal_dir_into(paths.wal_backup_path(part), copy) if paths.wal else []


def copy_wal_dir_into(wal: str, copy: str) -> list[str]:
    """Copy a WAL directory to `copy`/wal and compare. Whatever was there is replaced, because etcd did not use it."""
    inside = quote(posixpath.join(copy, "wal"))
    return [
        f"rm -rf -- {inside}",
        f"if [ -d {quote(wal)} ]; then",
        f"  {copy_preferring_reflink(quote(wal), inside)}",
        f"  diff -rq {quote(wal)} {inside} >&2 || exit {DIFFERS}",
        "fi",
    ]


def install_wal_of_copy(paths: RunPaths, part: str) -> list[str]:
    """Install a copy's WAL before its `member`. It is copied and compared, since it may go to another filesystem."""
    if not paths.wal:
        return []
    wal, parent = quote(paths.wal), quote(posixpath.dirname(paths.wal))
    source, fresh = (
        quote(posixpath.join(paths.path_of(part), "member", "wal")),
        quote(paths.wal_backup_path("incoming")),
    )
    gone = quote(posixpath.join(paths.path_of(part), PUT))
    short = f'echo "$need KiB needed, $free KiB free in" {parent} >&2; exit {NO_SPACE}'
    return [
        f"if [ -e {source} ]; then",
        f"  if {dir_not_empty_condition(wal)}; then",
        f"    diff -rq {source} {wal} >&2 || exit {OCCUPIED}",
        "  else",
        *(f"    {line}" for line in _create_wal_backup_dir(paths)),
        f"    rm -rf -- {fresh}",
        f"    need=$(( $(du -sk {source} | cut -f1) + 1024 ))",
        *(f"    {line}" for line in check_free_kib(parent, '"$need"', short)),
        f"    cp -a {source} {fresh}",
        f"    diff -rq {source} {fresh} >&2 || exit {DIFFERS}",
        f"    chcon -R --reference={quote(paths.wal_backup_path('original'))} {fresh} 2>/dev/null || true",
        f"    {flush_tree(fresh)}",
        *(f"    {line}" for line in _move_into_wal_dir(fresh, wal)),
        "  fi",
        f"  rm -rf -- {gone}; mv {source} {gone}",
        f"  {flush_path(paths.path_of(part))}",
        "fi",
        f"{dir_not_empty_condition(wal)} || exit {DIFFERS}",
        f"rm -rf -- {gone}",
    ]


def create_empty_wal_dir(paths: RunPaths, data: str) -> list[str]:
    """Create an empty WAL directory with the owner, mode and label of the previous one, or of the data directory."""
    if not paths.wal:
        return []
    wal = quote(paths.wal)
    return [
        f"if [ ! -d {wal} ]; then",
        f"  (umask 022; mkdir -p {quote(posixpath.dirname(paths.wal))}); mkdir {wal}",
        f'  like={quote(paths.wal_backup_path("original"))}; [ -d "$like" ] || like={quote(data)}',
        *(f"  {line}" for line in copy_owner_and_mode('"$like"', wal)),
        "fi",
    ]


def remove_wal_backups(paths: RunPaths) -> list[str]:
    """Remove the run's WAL backups. Do this before their parts, so that none looks separated by an interruption."""
    return [
        f"for link in {quote(paths.root)}/wal-of-*; do",
        '  [ -L "$link" ] || continue',
        '  aside=$(readlink "$link"); top=${aside%/*}',
        f"  case $top in /*.fleetrecover/{quote(paths.run)}) ;; *) continue ;; esac",
        '  rm -rf -- "$top"; rmdir "${top%/*}" 2>/dev/null || true',
        "done",
    ]


def _create_wal_backup_dir(paths: RunPaths) -> list[str]:
    """Create the run's directory beside the WAL directory. Refuse a symbolic link or another user's directory."""
    root, mine = quote(paths.wal_backup_root), quote(posixpath.join(paths.wal_backup_root, paths.run))
    return [
        f"[ ! -L {root} ] || exit {NOT_OURS}",
        f"mkdir -p {mine}",
        f'[ "$(stat -c %u {root})" = "$(id -u)" ] || exit {NOT_OURS}',
        f"chmod 700 {root} {mine}",
    ]
