"""The marker that keeps two write scripts from running on a node at once, in POSIX sh.

The marker is the file `busy` beside the lock directory. It outlives a released or broken lock, because the script may
still be running. It holds one line, `PID-BORN BOOT BEGUN LIMIT NAME`. BORN (field 22 of /proc/PID/stat) detects PID
reuse, and the kernel's boot id detects a reboot. BEGUN is in seconds since boot, so no clocks are compared. LIMIT is
the number of seconds after which the node kills the script. Any script removes a marker whose process is gone. The
previous version stored `PID-BORN` in hold/busy, which is also checked.
"""

import math
import posixpath
from collections.abc import Sequence

from fleetrecover.shell.environment import LOGIN
from fleetrecover.shell.syntax import quote

LONGEST = 8 * 3600
"""The longest wait for a running script, in seconds."""
GRACE = 10
"""Seconds allowed for a script to exit after its time limit."""

_FUNCTIONS = (
    # Shell builtins only, because every write begins with these. A zombie counts as exited.
    "born() {",
    '  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0',
    "  # shellcheck disable=SC2086",
    '  set -- ${stat##*") "}',
    '  case ${1:-Z} in Z|X) ;; *) printf %s "${20:-}" ;; esac',
    "}",
    "boot=",
    "{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null || true",
    "up() {",
    "  now=0.0",
    "  { read -r now _ </proc/uptime; } 2>/dev/null || true",
    '  printf %s "${now%%.*}"',
    "}",
    # $1: a marker's line. Succeeds if its process is alive.
    "lives() {",
    "  # shellcheck disable=SC2086",
    "  set -- $1",
    '  [ -n "${1:-}" ] || return 1',
    '  [ -z "${2:-}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1',
    '  [ -n "${1##*-}" ] && [ "$(born "${1%%-*}")" = "${1##*-}" ]',
    "}",
    # $1: a marker's line. Prints the seconds that its process has left.
    "left() {",
    "  # shellcheck disable=SC2086",
    "  set -- $1",
    f"  more=$(( ${{3:-$(up)}} + ${{4:-120}} + {GRACE} - $(up) ))",
    '  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi',
    "}",
    # $1: a stale marker, $2: its content. Removes it. The right to do so is itself a file that only one process can
    # create, so the marker cannot be replaced between the comparison and the removal.
    "oust() {",
    '  if ln "$busy.$$" "$1.${2%% *}" 2>/dev/null; then',
    '    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"',
    '    rm -f "$1.${2%% *}"',
    "    return 0",
    "  fi",
    '  set -- "$1.${2%% *}"',
    '  set -- "$1" "$(cat "$1" 2>/dev/null)"',
    '  if [ -z "$2" ]; then return 0; fi',
    '  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi',
    "}",
)


def busy_marker_path(lock_dir: str) -> str:
    """Return the path of the marker for the lock directory `lock_dir`."""
    return posixpath.join(posixpath.dirname(lock_dir), "busy")


def legacy_busy_marker_path(lock_dir: str) -> str:
    """Return the path of the previous version's marker."""
    return posixpath.join(lock_dir, "busy")


def claim_busy_marker(lock_dir: str, name: str, limit: float, *, refusal_code: int) -> list[str]:
    """Return lines that set the marker for this shell, or exit with `refusal_code` if another script is running.

    They leave `$busy` and its hard link `$busy.$$`, which the caller must remove at the end. If two scripts race, only
    one sets the marker, and only one removes a stale marker.
    """
    word = "".join(char if char.isalnum() or char in "._-" else "-" for char in name)[:60] or "command"
    return [
        *_FUNCTIONS,
        f"busy={quote(busy_marker_path(lock_dir))}",
        f'me="$$-$(born $$) ${{boot:--}} $(up) {math.ceil(limit)} {word}"',
        "other() {",
        '  name=$(printf %s "${1##* }" | tr -cd "A-Za-z0-9._-")',
        '  printf "busy: %s, at most %s s more\\n" "${name:-command}" "$(left "$1")" >&2',
        f"  exit {refusal_code}",
        "}",
        "old=",
        f"{{ read -r old <{quote(legacy_busy_marker_path(lock_dir))}; }} 2>/dev/null || true",
        'if lives "$old"; then other "$old - $(up) 120 command"; fi',
        # Writing and then linking makes the marker appear atomically with its content, and only one link can succeed.
        'echo "$me" > "$busy.$$" || exit 1',
        "tries=0",
        'until ln "$busy.$$" "$busy" 2>/dev/null; do',
        "  tries=$((tries + 1))",
        '  if [ "$tries" -gt 9 ]; then echo "$busy cannot be made" >&2; rm -f "$busy.$$"; exit 1; fi',
        '  found=$(cat "$busy" 2>/dev/null) || continue',
        '  if lives "$found"; then rm -f "$busy.$$"; other "$found"; fi',
        '  oust "$busy" "$found"',
        "done",
    ]


def clear_stale_marker(backup_root: str, lock_dir: str) -> list[str]:
    """Return lines that remove a stale marker, and preserve a live old-format marker before its lock is removed."""
    mark, old = quote(posixpath.join(backup_root, "busy")), quote(legacy_busy_marker_path(lock_dir))
    return [
        *_FUNCTIONS,
        f"busy={mark}",
        f"old=$(cat {old} 2>/dev/null) || old=",
        'if lives "$old" && [ ! -e "$busy" ]; then echo "$old ${boot:--} $(up) 120 command" > "$busy"; fi',
        'found=$(cat "$busy" 2>/dev/null) || found=',
        'if [ -n "$found" ] && ! lives "$found"; then',
        '  echo "$$-$(born $$) ${boot:--} $(up) 1 clear" > "$busy.$$" && oust "$busy" "$found"',
        "fi",
        'if [ ! -e "$busy" ]; then rm -f "$busy".*; fi',
    ]


WITH_THE_CONNECTION: Sequence[str] = (
    "kin() {",
    '  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || stat=',
    "  # shellcheck disable=SC2086",
    '  set -- ${stat##*") "}',
    "  parent=${2:-1} group=${3:-}",
    "}",
    # The script has its own process group (setsid). The connection's sshd process is its ancestor or, for a shell
    # started through the container runtime, the ancestor of the runtime's client.
    f"sshd=${{{LOGIN}:-$$}}",
    'while [ "$sshd" -gt 1 ]; do',
    '  kin "$sshd"',
    '  case $stat in "$sshd (sshd"*) break ;; esac',
    "  sshd=$parent",
    "done",
    "kin $$",
    "watcher=",
    'if [ "$sshd" -gt 1 ] && [ "$group" = $$ ]; then',
    '  since=$(born "$sshd")',
    "  {",
    '    while sleep 2; do [ "$(born "$sshd")" = "$since" ] || kill -TERM "-$group"; done',
    "  } </dev/null >/dev/null 2>&1 3<&- 4>&- &",
    "  watcher=$!",
    "fi",
)
"""Lines that kill the script and its children soon after its SSH connection is gone."""

LET_GO: Sequence[str] = ('[ -z "$watcher" ] || kill "$watcher" 2>/dev/null || true',)
