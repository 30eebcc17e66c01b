"""The marker that keeps two write scripts from running on a node at once, in POSIX sh.

The marker is the file `busy` beside the lock directory. It outlives a released or broken lock, because the script may
still be running. It holds one line, `PID-BORN BOOT BEGUN LIMIT NAME`. BORN (field 22 of /proc/PID/stat) detects PID
reuse, and the kernel's boot id detects a reboot. BEGUN is in seconds since boot, so no clocks are compared. LIMIT is
the number of seconds after which the node kills the script. Any script removes a marker whose process is gone. The
previous version stored `PID-BORN` in hold/busy, which is also checked.
"""

import math
import posixpath
import re

from fleetrecover.model import Script
from fleetrecover.shell.environment import LOGIN
from fleetrecover.shell.syntax import sh_lines

LONGEST = 8 * 3600
"""The longest wait for a running script, in seconds."""
GRACE = 10
"""Seconds allowed for a script to exit after its time limit."""

_FUNCTIONS = sh_lines(
    # Shell builtins only, because every write begins with these. A zombie counts as exited.
    t"born() {{",
    t'  {{ read -r stat <"/proc/$1/stat"; }} 2>/dev/null || return 0',
    t"  # shellcheck disable=SC2086",
    t'  set -- ${{stat##*") "}}',
    t'  case ${{1:-Z}} in Z|X) ;; *) printf %s "${{20:-}}" ;; esac',
    t"}}",
    t"boot=",
    t"{{ read -r boot </proc/sys/kernel/random/boot_id; }} 2>/dev/null || true",
    t"up() {{",
    t"  now=0.0",
    t"  {{ read -r now _ </proc/uptime; }} 2>/dev/null || true",
    t'  printf %s "${{now%%.*}}"',
    t"}}",
    # $1: a marker's line. Succeeds if its process is alive.
    t"lives() {{",
    t"  # shellcheck disable=SC2086",
    t"  set -- $1",
    t'  [ -n "${{1:-}}" ] || return 1',
    t'  [ -z "${{2:-}}" ] || [ -z "$boot" ] || [ "$2" = "$boot" ] || return 1',
    t'  [ -n "${{1##*-}}" ] && [ "$(born "${{1%%-*}}")" = "${{1##*-}}" ]',
    t"}}",
    # $1: a marker's line. Prints the seconds that its process has left.
    t"left() {{",
    t"  # shellcheck disable=SC2086",
    t"  set -- $1",
    t"  more=$(( ${{3:-$(up)}} + ${{4:-120}} + {GRACE} - $(up) ))",
    t'  if [ "$more" -gt 0 ]; then echo "$more"; else echo 1; fi',
    t"}}",
    # $1: a stale marker, $2: its content. Removes it. The right to do so is itself a file that only one process can
    # create, so the marker cannot be replaced between the comparison and the removal.
    t"oust() {{",
    t'  if ln "$busy.$$" "$1.${{2%% *}}" 2>/dev/null; then',
    t'    [ "$(cat "$1" 2>/dev/null)" != "$2" ] || rm -f "$1"',
    t'    rm -f "$1.${{2%% *}}"',
    t"    return 0",
    t"  fi",
    t'  set -- "$1.${{2%% *}}"',
    t'  set -- "$1" "$(cat "$1" 2>/dev/null)"',
    t'  if [ -z "$2" ]; then return 0; fi',
    t'  if lives "$2"; then sleep 1; else oust "$1" "$2"; fi',
    t"}}",
)


def busy_marker_path(lock_dir: str) -> str:
    """Return the path of the marker for the lock directory `lock_dir`."""
    return posixpath.join(posixpath.dirname(lock_dir), "busy")


def legacy_busy_marker_path(lock_dir: str) -> str:
    """Return the path of the previous version's marker."""
    return posixpath.join(lock_dir, "busy")


def claim_busy_marker(lock_dir: str, name: str, limit: float, *, refusal_code: int) -> list[Script]:
    """Return lines that set the marker for this shell, or exit with `refusal_code` if another script is running.

    They leave `$busy` and its hard link `$busy.$$`, which the caller must remove at the end. If two scripts race, only
    one sets the marker, and only one removes a stale marker.
    """
    word = Script(re.sub(r"[^\w.-]", "-", name)[:60] or "command")  # nothing in it is special to sh
    return sh_lines(
        *_FUNCTIONS,
        t"busy={busy_marker_path(lock_dir)}",
        t'me="$$-$(born $$) ${{boot:--}} $(up) {math.ceil(limit)} {word}"',
        t"other() {{",
        t'  name=$(printf %s "${{1##* }}" | tr -cd "A-Za-z0-9._-")',
        t'  printf "busy: %s, at most %s s more\\n" "${{name:-command}}" "$(left "$1")" >&2',
        t"  exit {refusal_code}",
        t"}}",
        t"old=",
        t"{{ read -r old <{legacy_busy_marker_path(lock_dir)}; }} 2>/dev/null || true",
        t'if lives "$old"; then other "$old - $(up) 120 command"; fi',
        # Writing and then linking makes the marker appear atomically with its content, and only one link can succeed.
        t'echo "$me" > "$busy.$$" || exit 1',
        t"tries=0",
        t'until ln "$busy.$$" "$busy" 2>/dev/null; do',
        t"  tries=$((tries + 1))",
        t'  if [ "$tries" -gt 9 ]; then echo "$busy cannot be made" >&2; rm -f "$busy.$$"; exit 1; fi',
        t'  found=$(cat "$busy" 2>/dev/null) || continue',
        t'  if lives "$found"; then rm -f "$busy.$$"; other "$found"; fi',
        t'  oust "$busy" "$found"',
        t"done",
    )


def clear_stale_marker(backup_root: str, lock_dir: str) -> list[Script]:
    """Return lines that remove a stale marker, and preserve a live old-format marker before its lock is removed."""
    mark, old = posixpath.join(backup_root, "busy"), legacy_busy_marker_path(lock_dir)
    return sh_lines(
        *_FUNCTIONS,
        t"busy={mark}",
        t"old=$(cat {old} 2>/dev/null) || old=",
        t'if lives "$old" && [ ! -e "$busy" ]; then echo "$old ${{boot:--}} $(up) 120 command" > "$busy"; fi',
        t'found=$(cat "$busy" 2>/dev/null) || found=',
        t'if [ -n "$found" ] && ! lives "$found"; then',
        t'  echo "$$-$(born $$) ${{boot:--}} $(up) 1 clear" > "$busy.$$" && oust "$busy" "$found"',
        t"fi",
        t'if [ ! -e "$busy" ]; then rm -f "$busy".*; fi',
    )


WITH_THE_CONNECTION = sh_lines(
    t"kin() {{",
    t'  {{ read -r stat <"/proc/$1/stat"; }} 2>/dev/null || stat=',
    t"  # shellcheck disable=SC2086",
    t'  set -- ${{stat##*") "}}',
    t"  parent=${{2:-1}} group=${{3:-}}",
    t"}}",
    # The script has its own process group (setsid). The connection's sshd process is its ancestor or, for a shell
    # started through the container runtime, the ancestor of the runtime's client.
    t"sshd=${{{LOGIN}:-$$}}",
    t'while [ "$sshd" -gt 1 ]; do',
    t'  kin "$sshd"',
    t'  case $stat in "$sshd (sshd"*) break ;; esac',
    t"  sshd=$parent",
    t"done",
    t"kin $$",
    t"watcher=",
    t'if [ "$sshd" -gt 1 ] && [ "$group" = $$ ]; then',
    t'  since=$(born "$sshd")',
    t"  {{",
    t'    while sleep 2; do [ "$(born "$sshd")" = "$since" ] || kill -TERM "-$group"; done',
    t"  }} </dev/null >/dev/null 2>&1 3<&- 4>&- &",
    t"  watcher=$!",
    t"fi",
)
"""Lines that kill the script and its children soon after its SSH connection is gone."""

LET_GO = sh_lines(t'[ -z "$watcher" ] || kill "$watcher" 2>/dev/null || true')
