"""Reads and writes are different types: a dry run holds no Action, so it cannot write.

A Probe may be repeated freely. An Action is never repeated without probing the node first. Its script checks the run's
lock, so a controller that was suspended while another took over can no longer write.
"""

import re
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, replace
from string.templatelib import Template
from typing import Self

from fleetrecover import limits
from fleetrecover.model import Command, Result, Script
from fleetrecover.shell import busy
from fleetrecover.shell.syntax import sh, sh_lines
from fleetrecover.util.parsing import parse_or_raise_format_error

WAITING = "waiting"
"""The output of an action that has asked another program for a change, which that program has not made yet."""
TIMED_OUT = 124
"""Exit code of a command that the node killed at its time limit, as with coreutils' timeout."""
SIGNALLED = 128
"""A shell that is killed by a signal exits with this plus the signal's number."""
NO_PROGRAM = 94
"""Exit code of a command that needs a program which the node lacks (`node_programs`). Nothing was done."""
LOST_HOLD = 97
"""Exit code of an Action whose run no longer has the node's lock. Nothing was done."""
BUSY = 98
"""Exit code of an Action that found an earlier Action still running on the node. Nothing was done."""
NOT_RUN = 99
"""Exit code of an `after_good` command that was skipped because the previous command in its batch failed."""
MAY_RUN_STILL = (TIMED_OUT, BUSY)
"""Exit codes that leave an Action's result unknown. The node must be probed before anything else is done."""


@dataclass(frozen=True)
class Probe[T]:
    """A read: a command, and a pure function from its result to a value.

    `parse` receives the result only if its exit code is accepted. Any malformed output is a FormatError.
    """

    command: Command
    meaning: Callable[[Result], T]

    def __post_init__(self) -> None:
        object.__setattr__(self, "command", replace(self.command, in_place=True))

    def parse(self, result: Result) -> T:
        """Parse a result. Raises only FormatError."""
        return parse_or_raise_format_error(self.command.name, lambda: self.meaning(result))

    def only_after_success(self) -> Self:
        """Return a copy that runs only if the previous command in its batch succeeded."""
        return replace(self, command=replace(self.command, after_good=True))


@dataclass(frozen=True)
class Action:
    """A write. `undo` tells the operator how it is reverted. New files are private to the login user (umask 077).

    `ends_alone` means that it can be killed at any time without harm, because an incomplete copy is discarded. It then
    exits when the node notices that its SSH connection is gone.

    `outline` has the commands that an operator would type instead, without the script's guards and flushes. It is None
    if the command is displayed that way already.

    `awaits_kubelet` means that it prints WAITING if the kubelet has not started etcd's pod. The driver then takes over the wait.

    `touches_no_data` means that it may run beside another Action on its node.
    """

    command: Command
    undo: str = ""
    ends_alone: bool = False
    _: KW_ONLY
    outline: tuple[str, ...] | None = None
    awaits_kubelet: bool = False
    touches_no_data: bool = False

    @classmethod
    def from_lines(
        cls,
        name: str,
        *lines: Script | Template,
        timeout: float = limits.CHANGE,
        undo: str = "",
        shown: str = "",
        ends_alone: bool = False,
    ) -> Action:
        """Build an Action from script lines that stop at the first failure. `shown` defaults to the lines.

        Of an item that begins with a comment, such as a long function, only that comment is shown.
        """
        script = sh(t"set -eu", t"umask 077", *lines, t"")
        brief = (line.partition("\n")[0] if line.lstrip().startswith("# ") else line for line in sh_lines(*lines))
        return cls(Command(name, script, timeout=timeout, shown=shown or "\n".join(brief)), undo, ends_alone)

    def with_outline(self, *commands: str) -> Action:
        return replace(self, outline=commands)

    def with_progress_path(self, path: str, size: int) -> Action:
        """Return a copy whose progress is how far `path` has grown towards `size` bytes."""
        return replace(self, command=replace(self.command, writes=(path, size)))

    def guard_with_lock(self, lock_dir: str, token: str) -> Command:
        """Return a command that runs only if the run with `token` has the node's lock and no other Action is running.

        `lock_dir` is the lock directory. A marker beside it, which outlives the lock, shows whether an Action is running
        (see `busy`). The token is checked again after the marker is set, because the lock may have been broken in
        between.
        """
        held = t"holder=; {{ read -r holder <{lock_dir + '/token'}; }} 2>/dev/null || true"
        mine = t'{held}; [ "$holder" = {token} ] || '
        if self.touches_no_data:
            script = sh(t"{mine}exit {LOST_HOLD}", self.command.script)
            return replace(self.command, script=script, shown=self.command.display_text)
        name, limit = self.command.name, self.command.timeout
        script = sh(
            t"umask 077",
            t"{mine}exit {LOST_HOLD}",
            *busy.claim_busy_marker(lock_dir, name, limit, refusal_code=BUSY),
            t'{mine}{{ rm -f "$busy" "$busy.$$"; exit {LOST_HOLD}; }}',
            *(busy.WITH_THE_CONNECTION if self.ends_alone else ()),
            t"(",
            self.command.script.rstrip("\n"),
            t")",
            t"code=$?",
            *(busy.LET_GO if self.ends_alone else ()),
            t'rm -f "$busy" "$busy.$$"',
            t'exit "$code"',
            t"",
        )
        return replace(self.command, script=script, shown=self.command.display_text)


@dataclass(frozen=True)
class Busy:
    """An Action that is still running on a node: its name, and the seconds left until its time limit."""

    name: str
    seconds: float


def parse_blocking_action(result: Result) -> Busy | None:
    """Return the blocking Action if the exit code is BUSY, else None. The node's values are bounded."""
    if result.exit_code != BUSY:
        return None
    found = re.search(r"^busy: ([A-Za-z0-9._ -]{1,60}), at most (\d{1,6}) s more$", result.error_text, re.MULTILINE)
    return Busy(found[1], float(min(int(found[2]), busy.LONGEST))) if found else Busy("a command", 120.0)


def action_with_default_umask(
    name: str, *lines: Script | Template, timeout: float = limits.CHANGE, undo: str = "", shown: str = ""
) -> Action:
    """Like `Action.from_lines`, but with the node's umask, so that systemd and cron can read a schedule's files."""
    return Action(Command(name, sh(t"set -eu", *lines, t""), timeout=timeout, shown=shown or sh(*lines)), undo=undo)
