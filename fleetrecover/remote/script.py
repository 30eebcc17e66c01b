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

import math
import re
import secrets
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from io import BytesIO

from fleetrecover import bounds, limits
from fleetrecover.language import _
from fleetrecover.model import Command
from fleetrecover.shell.base import NO_PROGRAM, NOT_RUN, TIMED_OUT
from fleetrecover.shell.node_programs import SUBSTITUTE, WORKS, Need, find_programs_in_script
from fleetrecover.shell.syntax import load_node_script, quote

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

NO_PROGRAM_TEXT = "missing or not working on this host:"
"""What a command with the exit code NO_PROGRAM prints before the programs' names."""

OPENING = (
    WORKS
    + SUBSTITUTE
    + load_node_script(
        "opening.sh",
        _no_program=NO_PROGRAM,
        _no_program_text=NO_PROGRAM_TEXT,
        _alarm=_ALARM,
        _shared=SHARED,
        _grace=limits.KILL_GRACE,
        _timed_out=TIMED_OUT,
        _not_run=NOT_RUN,
    )
)
"""Sent once to each shell, before its first batch."""


@dataclass(frozen=True)
class BatchScript:
    """One batch, ready to be fed: the text for sh's standard input, and the nonce that its separators bear."""

    text: bytes
    nonce: bytes


def build_batch_script(commands: Sequence[Command], *, nonce: str | None = None, stdin: bool = False) -> BatchScript:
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
        call = " ".join([*guard, run, str(index), str(round_up_timeout(command.timeout)), quote(inner)])
        lines.append(f"{_build_program_check(index, command)} && {call}")
    lines += [*(["exit 0"] if stdin else []), "}", ""]
    return BatchScript("\n".join(lines).encode("utf-8", "surrogateescape"), nonce.encode())


def _build_program_check(index: int, command: Command) -> str:
    """Return the call that tests a command's programs. Its timer needs `sleep`."""
    programs = find_programs_in_script(f"sleep\n{command.script}")
    required = " ".join(each.name for each in programs if each.need is Need.REQUIRED)
    optional = " ".join(each.name for each in programs if each.need is Need.OPTIONAL)
    return f"_uses {index} {quote(required)} {optional}"


def round_up_timeout(timeout: float) -> int:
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
                tail_size = min(len(data) - start, len(self._nonce) - 1)
                self._append_output(data[: len(data) - tail_size])
                self._tail = data[len(data) - tail_size :]
                return
            after = at + len(self._nonce)
            mark = _MARK.match(data, after)
            if mark is None and len(data) < after + _MARK_SIZE and b"\n" not in data[after:]:
                self._append_output(data[:at])
                self._tail = data[at:]
                return
            if mark is None or int(mark[1]) != self.done:
                start = after  # the nonce, but no separator: output like any other
                continue
            self._append_output(data[:at])
            self._finish_command_output(int(mark[2]))
            data, start = data[mark.end() :], 0

    @property
    def current_output_size(self) -> int:
        """The bytes that the running command has printed."""
        return self._size

    def unfinished_output(self) -> bytes:
        """What came after the last separator: the output of a command that did not end, or sh's last words."""
        return self._piece.getvalue() + self._tail

    def _append_output(self, data: bytes) -> None:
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

    def _finish_command_output(self, code: int) -> None:
        piece, self._piece = self._piece.getvalue(), BytesIO()
        self._size = 0
        if self.done:
            self.pieces.append(piece)
            self.codes.append(code)
        else:
            self.noise = piece
        self.done += 1
