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
from fleetrecover.shell.syntax import copy_preferring_reflink, quote

TRIAL_PREFIX = "trial-"


def copy_for_trial(paths: RunPaths, member: str, data: str, *, need: int, wal: str | None = None) -> Action:
    """Copy a `member` directory to the trial's `partial/` and compare. Try up to three times, since etcd may be
    writing.

    `wal` is its separate WAL directory, if any. The copy has the WAL inside `member`.
    """
    partial = quote(paths.path_of("partial"))
    copy, source = quote(posixpath.join(paths.path_of("partial"), "member")), quote(member)
    need_kib = kib_with_margin(need)
    own = (
        wal_dir.copy_wal_dir_into(wal, posixpath.join(paths.path_of("partial"), "member"))
        if wal is not None
        else ["true"]
    )
    inside = "\n".join(["(", *own, ")"])  # a subshell, so that a mismatch leads to a retry
    script = "\n".join(
        [
            "set -eu",
            "umask 077",
            f"mkdir -p {quote(paths.root)}",
            *check_free_kib(
                quote(paths.root),
                str(need_kib),
                f'echo "{need_kib} KiB needed, $free KiB free" >&2; rmdir {quote(paths.root)}; exit {NO_SPACE}',
            ),
            "for attempt in 1 2 3; do",
            f"  rm -rf -- {partial}; mkdir {partial}",
            f"  {copy_preferring_reflink(source, copy)}",
            f"  if diff -rq {source} {copy} >&2 && {inside}; then same=1; break; else same=0; sleep 1; fi",
            "done",
            f'[ "$same" = 1 ] || exit {DIFFERS}',
            *copy_owner_and_mode(quote(data), partial),
            "",
        ]
    )
    shown = f"cp -a {source} {copy}; diff -rq {source} {copy}"
    undo = f"rm -rf {quote(paths.root)}"
    return Action(Command("trial-copy", script, timeout=limits.COMPARE, shown=shown), undo, ends_alone=True)


def remove_trials(cli: str, backup_root: str) -> Action:
    """Remove the containers and copies of this cluster's trials, including interrupted ones."""
    label = quote(f"label={ROLE_LABEL}={Role.ISOLATED.value}")
    sources = quote("{{range .Mounts}} {{.Source}}{{end}}")
    # Another cluster's trial has the same labels, but its copy is beside that cluster's data.
    own_copy = quote(f" {backup_root}/{TRIAL_PREFIX}")
    script = "\n".join(
        [
            "set -eu",
            f"for c in $({quote(cli)} ps -aq --no-trunc --filter {label}); do",
            f'  case "$({quote(cli)} inspect -f {sources} "$c")" in',
            f'    *{own_copy}*) {quote(cli)} rm -f "$c" >/dev/null ;;',
            "  esac",
            "done",
            f"rm -rf -- {quote(backup_root)}/{TRIAL_PREFIX}*",
            "",
        ]
    )
    return Action(Command("trial-remove", script, timeout=limits.REMOVE), undo=_("only temporary copies are removed"))
