"""Script lines that move, copy and restore a WAL in a separate directory (`--wal-dir`).

Data and WAL may be on different filesystems, so a backup takes two renames and can be interrupted between them. A fixed
order leaves only one such state: the WAL moves out before `member`, and back in after it. So `member` is in place and
its WAL is in a part without a `member`, and `move_separated_wal_back` moves it back. etcd must not start before that,
because it would create a new WAL beside the old database.

The functions return no lines if etcd has no separate WAL directory.
"""

import posixpath
from collections.abc import Sequence

from fleetrecover.model import Script
from fleetrecover.shell.codes import DIFFERS, ELSEWHERE, NO_SPACE, NOT_OURS, OCCUPIED
from fleetrecover.shell.ownership import copy_owner_and_mode
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib
from fleetrecover.shell.syntax import copy_preferring_reflink, flush_path, quote, sh, sh_lines

NO_MEMBER = "no-member"
"""Marks a part that has only a WAL, because the node had no `member`."""
PUT = "wal-put"
"""A copy's WAL is moved here once installed, so that `member` is installed without it."""


def dir_not_empty_condition(path: str) -> Script:
    """Return a shell condition that the directory `path` is not empty."""
    return sh(t'[ -n "$(ls -A {path} 2>/dev/null)" ]')


def data_exists_condition(paths: RunPaths, member: str) -> Script:
    """Return a shell condition that the node has `member` (a path) or a WAL in place."""
    if not paths.wal:
        return sh(t"[ -e {member} ]")
    return sh(t"{{ [ -e {member} ] || {dir_not_empty_condition(paths.wal)}; }}")


def move_wal_to_backup(paths: RunPaths, part: str) -> list[Script]:
    """Move the WAL into the backup of `part`. The link to it is created first."""
    if not paths.wal:
        return []
    wal, kept, link = paths.wal, paths.wal_backup_path(part), paths.wal_link(part)
    return sh_lines(
        *_create_wal_backup_dir(paths),
        t"ln -sfn {kept} {link}",
        t"if {dir_not_empty_condition(wal)}; then",
        t"  [ ! -e {kept} ] || exit {OCCUPIED}",
        *(t"  {line}" for line in _move_wal_and_flush(paths, kept)),
        t"fi",
    )


def move_wal_to_new_backup(paths: RunPaths) -> list[Script]:
    """Move the WAL out like `move_wal_to_backup`, for the new part whose path the script has chosen in `$away`."""
    if not paths.wal:
        return []
    wal, root = paths.wal, paths.wal_backup_path("")
    return sh_lines(
        *_create_wal_backup_dir(paths),
        t'to={root}"${{away##*/}}"',
        t'[ ! -e "$to" ] || exit {OCCUPIED}',
        t'ln -sfn "$to" {paths.wal_link("")}"${{away##*/}}"',
        t"if {dir_not_empty_condition(wal)}; then",
        *(t"  {line}" for line in _move_wal_and_flush(paths, sh(t'"$to"'))),
        t"fi",
    )


def move_installed_wal_out(paths: RunPaths, name: Script) -> list[Script]:
    """Move out the WAL that the run installed, if the original is backed up. Its `member` is kept as `name`."""
    if not paths.wal:
        return []
    wal, part = paths.wal, t'{paths.path_of("")}"{name}"'
    to = sh(t'{paths.wal_backup_path("")}"{name}"')
    return sh_lines(
        t"if [ -d {paths.wal_backup_path('original')} ] && {dir_not_empty_condition(wal)}; then",
        t"  [ ! -e {to} ] || exit {OCCUPIED}",
        t"  mkdir -p {part}; : > {part}/{NO_MEMBER}",
        t'  ln -sfn {to} {paths.wal_link("")}"{name}"',
        *(t"  {line}" for line in _move_wal_and_flush(paths, to)),
        t"fi",
    )


def _move_wal_and_flush(paths: RunPaths, target: str) -> list[Script]:
    """Return lines that move the WAL to `target`. The link to it is on another filesystem, and is flushed first."""
    return sh_lines(flush_path(paths.root), t"mv {paths.wal} {target}", flush_path(target))


def _move_into_wal_dir(source: str, wal: str) -> list[Script]:
    """Return lines that move `source` to `wal`. An empty directory is replaced; anything else is refused."""
    return sh_lines(
        t"rmdir {wal} 2>/dev/null || [ ! -e {wal} ] || exit {OCCUPIED}", t"mv {source} {wal}", flush_path(wal)
    )


def restore_wal_from_backup(paths: RunPaths, part: str) -> list[Script]:
    """Move the WAL of a part back in place. One that has none is left alone."""
    if not paths.wal:
        return []
    wal, kept = paths.wal, paths.wal_backup_path(part)
    return sh_lines(
        t"if [ -d {kept} ]; then",
        *(t"  {line}" for line in _move_into_wal_dir(kept, wal)),
        t"fi",
    )


def refuse_changed_wal_dir(paths: RunPaths) -> list[Script]:
    """Refuse if etcd's WAL directory has changed since the run backed it up."""
    if not paths.wal:
        return []
    link, kept = paths.wal_link("original"), paths.wal_backup_path("original")
    return [sh(t'[ ! -L {link} ] || [ "$(readlink {link})" = {kept} ] || exit {ELSEWHERE}')]


def move_separated_wal_back(paths: RunPaths, data: str, in_use_guard: Sequence[Script]) -> list[Script]:
    """Move a WAL back in place if an interruption separated it from `member`. `in_use_guard` refuses if the data is in use."""
    if not paths.wal:
        return []
    wal, member = paths.wal, posixpath.join(data, "member")
    return sh_lines(
        *refuse_changed_wal_dir(paths),
        t"for link in {paths.backup_root}/*/wal-of-*; do",
        t'  part=${{link%/wal-of-*}}/${{link##*/wal-of-}}; run=${{link%/*}}; aside=$(readlink "$link") || continue',
        t'  [ -d "$aside" ] && [ -e {member} ] || continue',
        t'  [ ! -e "$part/member" ] && [ ! -e "$part/{NO_MEMBER}" ] || continue',
        t'  [ ! -e "$run/finished" ] && [ ! -e "$run/undone" ] || continue',
        *(t"  {line}" for line in in_use_guard),
        *(t"  {line}" for line in _move_into_wal_dir(sh(t'"$aside"'), wal)),
        t"done",
    )


def copy_backup_wal_into(paths: RunPaths, part: str, copy: str) -> list[Script]:
    """Copy the WAL of a part into the copy of its `member`, as its `wal`, and compare."""
    return copy_wal_dir_into(paths.wal_backup_path(part), copy) if paths.wal else []


def copy_wal_dir_into(wal: str, copy: str) -> list[Script]:
    """Copy a WAL directory to `copy`/wal and compare. Whatever was there is replaced, because etcd did not use it."""
    inside = posixpath.join(copy, "wal")
    return sh_lines(
        t"rm -rf -- {inside}",
        t"if [ -d {wal} ]; then",
        t"  {copy_preferring_reflink(wal, inside)}",
        t"  diff -rq {wal} {inside} >&2 || exit {DIFFERS}",
        t"fi",
    )


def install_wal_of_copy(paths: RunPaths, part: str) -> list[Script]:
    """Install a copy's WAL before its `member`. It is copied and compared, since it may go to another filesystem."""
    if not paths.wal:
        return []
    wal, parent = paths.wal, posixpath.dirname(paths.wal)
    source, fresh = (
        posixpath.join(paths.path_of(part), "member", "wal"),
        paths.wal_backup_path("incoming"),
    )
    gone = posixpath.join(paths.path_of(part), PUT)
    short = sh(t'echo "$need KiB needed, $free KiB free in" {parent} >&2; exit {NO_SPACE}')
    return sh_lines(
        t"if [ -e {source} ]; then",
        t"  if {dir_not_empty_condition(wal)}; then",
        t"    diff -rq {source} {wal} >&2 || exit {OCCUPIED}",
        t"  else",
        *(t"    {line}" for line in _create_wal_backup_dir(paths)),
        t"    rm -rf -- {fresh}",
        t"    need=$(( $(du -sk {source} | cut -f1) + 1024 ))",
        *(t"    {line}" for line in check_free_kib(parent, sh(t'"$need"'), short)),
        t"    cp -a {source} {fresh}",
        t"    diff -rq {source} {fresh} >&2 || exit {DIFFERS}",
        t"    chcon -R --reference={paths.wal_backup_path('original')} {fresh} 2>/dev/null || true",
        t"    {flush_path(fresh)}",
        *(t"    {line}" for line in _move_into_wal_dir(fresh, wal)),
        t"  fi",
        t"  rm -rf -- {gone}; mv {source} {gone}",
        t"  {flush_path(paths.path_of(part))}",
        t"fi",
        t"{dir_not_empty_condition(wal)} || exit {DIFFERS}",
        t"rm -rf -- {gone}",
    )


def create_empty_wal_dir(paths: RunPaths, data: str) -> list[Script]:
    """Create an empty WAL directory with the owner, mode and label of the previous one, or of the data directory."""
    if not paths.wal:
        return []
    wal = quote(paths.wal)
    return sh_lines(
        t"if [ ! -d {wal} ]; then",
        t"  (umask 022; mkdir -p {posixpath.dirname(paths.wal)}); mkdir {wal}",
        t'  like={paths.wal_backup_path("original")}; [ -d "$like" ] || like={data}',
        *(t"  {line}" for line in copy_owner_and_mode(sh(t'"$like"'), wal)),
        t"fi",
    )


def remove_wal_backups(paths: RunPaths) -> list[Script]:
    """Remove the run's WAL backups. Do this before their parts, so that none looks separated by an interruption."""
    return sh_lines(
        t"for link in {paths.root}/wal-of-*; do",
        t'  [ -L "$link" ] || continue',
        t'  aside=$(readlink "$link"); top=${{aside%/*}}',
        t"  case $top in /*.fleetrecover/{paths.run}) ;; *) continue ;; esac",
        t'  rm -rf -- "$top"; rmdir "${{top%/*}}" 2>/dev/null || true',
        t"done",
    )


def _create_wal_backup_dir(paths: RunPaths) -> list[Script]:
    """Create the run's directory beside the WAL directory. Refuse a symbolic link or another user's directory."""
    root, mine = paths.wal_backup_root, posixpath.join(paths.wal_backup_root, paths.run)
    return sh_lines(
        t"[ ! -L {root} ] || exit {NOT_OURS}",
        t"mkdir -p {mine}",
        t'[ "$(stat -c %u {root})" = "$(id -u)" ] || exit {NOT_OURS}',
        t"chmod 700 {root} {mine}",
    )
