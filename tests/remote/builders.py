"""A local shell in place of a node's, and the processes that it leaves."""

import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from fleetrecover.lab.system import list_all_pids
from fleetrecover.model import Command


@dataclass(frozen=True)
class Shell:
    """A `sh` that is one of them, also for those that it starts. `in_place`: it is fed what only reads."""

    name: str
    directory: Path
    in_place: bool

    def start(self) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [self.directory / "sh"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={"PATH": f"{self.directory}:/usr/bin:/bin"},
            start_new_session=True,
        )

    def named(self, commands: Sequence[Command | str]) -> list[Command]:
        every = [c if isinstance(c, Command) else Command("test", c) for c in commands]
        return [replace(command, in_place=self.in_place) for command in every]


def running(mark: str, shell: Shell | None = None) -> list[str]:
    """Return the command lines that hold `mark`; with a shell only of what that has started, which has its PATH."""
    found = []
    for pid in list_all_pids():
        path = Path(f"/proc/{pid}/cmdline")
        try:
            line = path.read_bytes().replace(b"\0", b" ").decode("utf-8", "replace")
            ours = shell is None or str(shell.directory).encode() in path.with_name("environ").read_bytes()
        except OSError:
            continue
        if ours and mark in line:
            found.append(line)
    return found


def left(mark: str, shell: Shell | None = None) -> list[str]:
    """The command lines that hold `mark` and do not go away: what was sent KILL is given the time to die."""
    for _ in range(100):
        found = running(mark, shell)
        if not found:
            break
        time.sleep(0.1)
    return found
