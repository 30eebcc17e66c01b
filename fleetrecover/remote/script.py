r"""Build the script for the remote `sh` that runs a batch, and split its two output streams by command. Pure.

The script goes to the standard input of `sh` (or `sudo -n sh`), so a command's content never appears on a command line,
in the environment or in a file. One shell can run many batches. Its functions (`OPENING`) are sent once, before the
first. For each command it does the following, in POSIX sh:

    printf '%s\n' '{ SCRIPT } </dev/null' | setsid sh &    # its own process group; printf is a builtin of the shell
    (eval '{ SCRIPT } </dev/null') &                       # … or this, for what only reads: one process, not three
    setsid sh -c 'sleep N; …kill -ALRM us…' &              # the timer, in a group of its own
    wait                                                   # the alarm interrupts it: TERM to the group, KILL after 5 s

Short commands share one timer. It is restarted only if it would fire too late, or within the next SHARED seconds (or
three quarters of the command's timeout, if that is less). If it still fires early, it is restarted for the remaining
time. Early firing must be rare, because bash loses the exit code of a child that exits just as the signal arrives.

A here-document would be shorter, but bash writes one to $TMPDIR, and a full disk is a common cause of an outage.
`timeout` would do, but busybox's kills only its child, not the group. A command stopped by the timer has exit code 124.

What only reads (`Command.in_place`) shares the shell's process group, and so does what a login's rc files have started. At its
limit only those of the group are signalled that have inherited its descriptor 8, and their children.

Between commands a separator is printed on both streams: `NONCE INDEX CODE\n`. The nonce is random for each batch and
unknown to the commands, so their output may hold any byte. What comes before the first separator (INDEX 0) is the
noise of a login shell and is discarded; it also proves that sh, and sudo before it, did start. Anything else that holds
the nonce is output like any other: a shell whose login exports SHELLOPTS with xtrace or verbose shows it on its own.

A batch is one compound command, so sh runs nothing before all of it has arrived. If the connection drops, the next
separator cannot be written, and that ends the batch on the node; a shell that waits for a batch sees the end of its input.
"""

from __future__ import annotations

import math
import re
import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from io import BytesIO

from fleetrecover import bounds, limits
from fleetrecover._compat import keep_old_names
from fleetrecover.commands.base import NOT_RUN, TIMED_OUT
from fleetrecover.commands.shell import quote
from fleetrecover.language import _
from fleetrecover.model import Command

SHARED = 5
"""Seconds that a running timer must have left for another command to share it. Most reads take under a second."""

# $1: the batch's shell, $2: seconds. The timer signals only while that shell is its parent, so a reused PID is never
# signalled. It repeats every second, so a signal lost to a race is harmless. It stops after 20 signals, which means
# that the shell is idle. If no batch arrives then, the client is gone (sshd may keep a dead connection for hours), and
# the shell is killed.
_ALARM = (
    'sleep "$2"; rings=0; ours() { read -r _ _ _ parent _ </proc/$$/stat && [ "$parent" = "$1" ]; }; '
    'while [ "$rings" -lt 20 ] && ours "$1" && kill -ALRM "$1"; do rings=$((rings + 1)); sleep 1; done; '
    f'[ "$rings" -lt 20 ] || {{ sleep {limits.IDLE_SHELL}; ours "$1" && kill -TERM "$1"; }}'
)

# Descriptor 4 is the real standard error: the shell's own notes ("Terminated") are not a command's output.
# _ours is the shell's own process group, _group that of the command, where it has one.
# A `wait` that ends with more than 128 was interrupted, or the child was killed: it is waited for again, until it is gone
# or cannot even be killed (a hanging disk).
# _rings and _end are in whole seconds since boot; with _end=0 the next alarm is for the running command.
# The timer is killed with KILL, the process before its group: between the two it cannot start another `sleep`.
# PIPE is caught, so that a shell whose reader has gone stops its timer. Its children keep the default action.
OPENING = rf"""{{
exec 4>&2 2>/dev/null
set +e +f +u +v +x +C
LC_ALL=C; export LC_ALL
PATH=${{PATH:-/usr/bin:/bin}}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin; export PATH
command -v setsid >/dev/null || setsid() {{ exec "$@"; }}
_rung=0 _rings=0 _clock= _ours=
_kin() {{ read -r _stat <"$1/stat" && set -- ${{_stat##*") "}} && _parent=$2 _its=$3; }}
if _kin /proc/$$; then _ours=$_its; fi
_signal() {{
  if [ -n "$_group" ]; then kill "$1" "-$_group" || kill "$1" "$_group"; return; fi
  _all=
  for _path in /proc/[0-9]*; do
    _kin "$_path" && [ "$_its" = "$_ours" ] || continue
    case "$_all " in
      *" $_parent "*) ;;
      *) [ "$_path $_parent" = "/proc/$_child $$" ] || [ "$_path/fd/8" -ef /proc/$$/stat ] || continue ;;
    esac
    _all="$_all ${{_path#/proc/}}"
  done
  kill "$1" $_all
}}
_stop() {{
  _rings=0
  [ -n "$_clock" ] || return 0
  kill -KILL "$_clock"; kill -KILL "-$_clock"; wait "$_clock"
  _clock=
}}
_wind() {{
  _stop
  setsid sh -c {quote(_ALARM)} alarm "$$" "$1" </dev/null >/dev/null 3<&- 4>&- &
  _clock=$! _rings=$((_now + $1)) _end=0
}}
_look() {{ read -r _now _ </proc/uptime; _now=${{_now%%.*}}; }}
trap '_rung=$((_rung + 1))' ALRM
trap : PIPE
trap _stop EXIT
_mark() {{ printf '%s %s %s
' "$_nonce" "$1" "$2" && printf '%s %s %s
' "$_nonce" "$1" "$2" >&4 || exit 1; }}
_run() {{
  printf '%s
' "$3" | setsid sh 2>&4 4>&- &
  _child=$! _group=$!
  _await "$1" "$2"
}}
_ask() {{
  if [ -z "$_ours" ]; then _run "$@"; return; fi
  (exec 2>&4 4>&- 8</proc/$$/stat; _text=$3; set --; eval "$_text") &
  _child=$! _group=
  _await "$1" "$2"
}}
_await() {{
  _late=0
  _look
  _end=$((_now + $2 + 1))
  _soon=$(($2 * 3 / 4)); [ "$_soon" -le {SHARED} ] || _soon={SHARED}
  if [ "$_rings" -le $((_now + _soon)) ] || [ "$_rings" -gt "$_end" ]; then _wind "$2"; fi
  while :; do
    _seen=$_rung
    wait "$_child"
    _code=$?
    [ "$_code" -gt 128 ] || break
    if [ "$_seen" = "$_rung" ]; then kill -0 "$_child" || break; continue; fi
    _look
    if [ "$_now" -lt "$_end" ]; then _wind $((_end - _now)); continue; fi
    _end=0 _late=$((_late + 1))
    case $_late in
      1) _signal -TERM ;;
      {limits.KILL_GRACE + 1}) _signal -KILL ;;
      {limits.KILL_GRACE + 2}) break ;;
    esac
  done
  if [ "$_late" != 0 ]; then _signal -KILL; _stop; _code={TIMED_OUT}; fi
  _mark "$1" "$_code"
}}
_then() {{ if [ "$_code" = 0 ]; then "$@"; else _mark "$2" {NOT_RUN}; fi; }}
}}
"""
"""Sent once to each shell, before its first batch."""


@dataclass(frozen=True)
class Script:
    """One batch, ready to be fed: the text for sh's standard input, and the nonce that its separators bear."""

    text: bytes
    nonce: bytes


def batch_script(commands: Sequence[Command], *, nonce: str | None = None, stdin: bool = False) -> Script:
    """Return the script that runs the commands one after another, whatever each of them returns; OPENING goes before it.

    With `stdin`, the commands inherit what comes on standard input after the script, instead of /dev/null. A shell may
    read ahead, so the feeder must not send any of it before the first separator has come; and what is left of it unread must
    not be taken for a script, so the shell ends.
    """
    nonce = nonce or secrets.token_hex(16)
    source = "<&3 3<&-" if stdin else "</dev/null"
    lines = ["{", *(["exec 3<&0"] if stdin else []), f"_nonce={nonce}", "_mark 0 0"]
    for index, command in enumerate(commands, 1):
        inner = f"{{ :\n{command.script}\n}} {source}"
        run = "_ask" if command.in_place else "_run"
        guard = ["_then"] if command.after_good and index > 1 else []
        lines.append(" ".join([*guard, run, str(index), str(seconds(command.timeout)), quote(inner)]))
    lines += [*(["exit 0"] if stdin else []), "}", ""]
    return Script("\n".join(lines).encode("utf-8", "surrogateescape"), nonce.encode())


def seconds(timeout: float) -> int:
    """Return a timeout as whole seconds, at least one: not every `sleep` knows fractions."""
    return max(1, math.ceil(timeout))


_MARK = re.compile(rb" (0|[1-9][0-9]{0,5}) ([0-9]{1,3})\n")
_MARK_SIZE = 12
"""Bytes of the longest separator after its nonce: ` INDEX CODE` and the line feed."""


class Flood(Exception):
    """A command printed more than its limit. `index` counts from 0, and is -1 before the first command."""

    def __init__(self, index: int, limit: int) -> None:
        super().__init__(_("more than {limit} bytes", limit=limit))
        self.index = index
        self.limit = limit


class Cutter:
    """Cuts one output stream at the separators, as it comes in.

    `done` says how many separators have come: 0 before sh has started, 1 while the first command runs, and so on.
    `pieces[i]` and `codes[i]` are the output and exit code of command i; with a `sink`, the output goes there instead.
    `most[i]` is how many bytes are taken of command i; more, or more noise than NOISE before the first, is Flood. Where
    `most` is not given nothing is limited.
    """

    def __init__(
        self, nonce: bytes, sink: Callable[[bytes], object] | None = None, most: Sequence[int] | None = None
    ) -> None:
        self._nonce = nonce
        self._sink = sink
        self._limits = None if most is None else [bounds.NOISE, *most]
        self._size = 0
        self._tail = b""
        self._piece = BytesIO()  # getvalue() returns the content without a copy
        self.done = 0
        self.pieces: list[bytes] = []
        self.codes: list[int] = []
        self.noise = b""

    def feed(self, data: bytes) -> None:
        """Take the next bytes of the stream."""
        data = self._tail + data
        start = 0  # where to look: before it there is only output
        while True:
            at = data.find(self._nonce, start)
            if at < 0:
                keep = min(len(data) - start, len(self._nonce) - 1)
                self._take(data[: len(data) - keep])
                self._tail = data[len(data) - keep :]
                return
            after = at + len(self._nonce)
            mark = _MARK.match(data, after)
            if mark is None and len(data) < after + _MARK_SIZE and b"\n" not in data[after:]:
                self._take(data[:at])
                self._tail = data[at:]
                return
            if mark is None or int(mark[1]) != self.done:
                start = after  # the nonce, but no separator: output like any other
                continue
            self._take(data[:at])
            self._cut(int(mark[2]))
            data, start = data[mark.end() :], 0

    def rest(self) -> bytes:
        """What came after the last separator: the output of a command that did not end, or sh's last words."""
        return self._piece.getvalue() + self._tail

    def _take(self, data: bytes) -> None:
        if not data:
            return
        self._size += len(data)
        if self._limits is not None:
            limit = self._limits[min(self.done, len(self._limits) - 1)]
            if self._size > limit:
                raise Flood(self.done - 1, limit)
        if self._sink is not None and self.done:
            self._sink(data)
        else:
            self._piece.write(data)

    def _cut(self, code: int) -> None:
        piece, self._piece = self._piece.getvalue(), BytesIO()
        self._size = 0
        if self.done:
            self.pieces.append(piece)
            self.codes.append(code)
        else:
            self.noise = piece
        self.done += 1


keep_old_names(__name__)
