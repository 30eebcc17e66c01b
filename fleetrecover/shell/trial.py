"""The writes of a trial: a copy beside the data, and its removal. The data itself is only read."""

import posixpath

from fleetrecover import limits
from fleetrecover.facts import ROLE_LABEL, Role
from fleetrecover.language import _
from fleetrecover.model import Command, Result
from fleetrecover.shell import wal_dir
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.codes import DIFFERS, NO_SPACE, NOT_OURS
from fleetrecover.shell.ownership import copy_owner_and_mode
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.space import check_free_kib, kib_with_margin
from fleetrecover.shell.syntax import copy_preferring_reflink, quote, sh, write_file

TRIAL_PREFIX = "trial-"
CHECK_TRIAL = TRIAL_PREFIX + "check-"
"""The prefix of the ids of `check --trial`."""


class TrialPaths(RunPaths):
    """The paths of `check --trial`. Its token and its busy marker are in its own directory, so they block no run."""

    @property
    def lock_dir(self) -> str:
        return self.path_of("own")


def create_trial_dir(paths: RunPaths, token: str) -> Action:
    """Create the directory of `check --trial`, with the token that its actions check."""
    return Action.from_lines(
        "trial-create",
        t"[ ! -L {paths.backup_root} ] || exit {NOT_OURS}",
        t"mkdir -p {paths.backup_root}",
        t'[ "$(stat -c %u {paths.backup_root})" = "$(id -u)" ] || exit {NOT_OURS}',
        t"mkdir -p {paths.lock_dir}",
        write_file(paths.lock_token_file, token.encode(), 0o600),
    )


def remove_trial_dir(paths: RunPaths) -> Action:
    """Remove one trial's directory, and its parent if that is then empty."""
    return Action.from_lines(
        "trial-remove-dir",
        t"rm -rf -- {paths.root}",
        t"rmdir {paths.backup_root} 2>/dev/null || true",
        timeout=limits.REMOVE,
    )


def read_trial_heartbeat(paths: RunPaths) -> Probe[str]:
    """Read when the heartbeat of `check --trial` was last written; empty if it has none."""
    beat = posixpath.join(paths.lock_dir, "beat")
    script = sh(t"[ ! -e {beat} ] || stat -c %Y {beat}\n")
    return Probe(Command("trial-heartbeat", script, timeout=limits.PEEK), lambda result: result.text.strip())


def read_disk_bytes(path: str) -> Probe[tuple[int, int]]:
    """Read the free and the total bytes of the filesystem of `path`."""

    def parse(result: Result) -> tuple[int, int]:
        free_blocks, all_blocks, block_size = map(int, result.text.split())
        return free_blocks * block_size, all_blocks * block_size

    return Probe(Command("disk-bytes", sh(t"stat -f -c '%a %b %S' {path}\n"), timeout=limits.PEEK), parse)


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
