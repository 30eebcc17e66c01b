"""The writes of a trial: a copy beside the data, and its removal. The data itself is only read."""

import posixpath

from fleetrecover import limits
from fleetrecover.facts import ROLE_LABEL, Role
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.shell import wal_dir
from fleetrecover.shell.base import Action
from fleetrecover.shell.codes import DIFFERS, NO_SPACE
from fleetrecover.shell.ownership import copy_owner_and_mode
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin
from fleetrecover.shell.syntax import copy_preferring_reflink, quote, sh

TRIAL_PREFIX = "trial-"


def copy_for_trial(paths: RunPaths, member: str, data: str, *, need: int, wal: str | None = None) -> Action:
    """Copy a `member` directory to the trial's `partial/` and compare. Try up to three times, since etcd may be
    writing.

    `wal` is its separate WAL directory, if any. The copy has the WAL inside `member`.
    """
    partial = paths.path_of("partial")
    copy, source = quote(posixpath.join(partial, "member")), quote(member)
    need_kib = kib_with_margin(need)
    own = wal_dir.copy_wal_dir_into(wal, posixpath.join(partial, "member")) if wal is not None else [sh(t"true")]
    inside = sh(t"(", *own, t")")  # a subshell, so that a mismatch leads to a retry
    script = sh(
        t"set -eu",
        t"umask 077",
        t"mkdir -p {paths.root}",
        *check_free_kib(
            paths.root,
            need_kib,
            sh(t'echo "{need_kib} KiB needed, $free KiB free" >&2; rmdir {paths.root}; exit {NO_SPACE}'),
        ),
        t"for attempt in 1 2 3; do",
        t"  rm -rf -- {partial}; mkdir {partial}",
        t"  {copy_preferring_reflink(source, copy)}",
        t"  if diff -rq {source} {copy} >&2 && {inside}; then same=1; break; else same=0; sleep 1; fi",
        t"done",
        t'[ "$same" = 1 ] || exit {DIFFERS}',
        *copy_owner_and_mode(data, partial),
        t"",
    )
    shown = f"cp -a {source} {copy}; diff -rq {source} {copy}"
    undo = f"rm -rf {quote(paths.root)}"
    return Action(Command("trial-copy", script, timeout=limits.COMPARE, shown=shown), undo, ends_alone=True)


def remove_trials(cli: str, backup_root: str) -> Action:
    """Remove the containers and copies of this cluster's trials, including interrupted ones."""
    label = f"label={ROLE_LABEL}={Role.ISOLATED.value}"
    sources = "{{range .Mounts}} {{.Source}}{{end}}"
    # Another cluster's trial has the same labels, but its copy is beside that cluster's data.
    own_copy = f" {backup_root}/{TRIAL_PREFIX}"
    script = sh(
        t"set -eu",
        t"for c in $({cli} ps -aq --no-trunc --filter {label}); do",
        t'  case "$({cli} inspect -f {sources} "$c")" in',
        t'    *{own_copy}*) {cli} rm -f "$c" >/dev/null ;;',
        t"  esac",
        t"done",
        t"rm -rf -- {backup_root}/{TRIAL_PREFIX}*",
        t"",
    )
    return Action(Command("trial-remove", script, timeout=limits.REMOVE), undo=_("only temporary copies are removed"))
