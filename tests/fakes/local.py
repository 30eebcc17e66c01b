"""A transport that runs scripts with this machine's shell."""

import os
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import IO

from fleetrecover.errors import CommandFailed, OutcomeUnknown
from fleetrecover.model import Command, Host, Result
from tests.fakes.silent import Silent


@dataclass
class LocalTransport:
    """Runs each host's scripts here. `cut_after` commands the connection is lost: that one has run, or not (`before`)."""

    shell: list[str] = field(default_factory=lambda: ["sh"])
    path: str = os.defpath
    cut_after: int = -1
    before: bool = False
    count: int = 0
    names: list[str] = field(default_factory=list)
    given: dict[str, bytes] = field(default_factory=dict)

    def clock(self) -> float:
        return time.monotonic()

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        return [self.run(host, command, b"") for command in commands]

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        self.given[host.name] = source.read()
        return self.run(host, command, self.given[host.name])

    def download(
        self, host: Host, command: Command, sink: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        done = self.run(host, command, b"")
        sink.write(done.stdout)
        return replace(done, stdout=b"")

    def close(self) -> None:
        """There is nothing to close."""

    def relay(
        self,
        source: Host,
        read: Command,
        destination: Host,
        write: Command,
        progress: Callable[[int], None] | None = None,
    ) -> tuple[Result, Result]:
        given = self.run(source, read, b"")
        self.given[destination.name] = given.stdout
        taken = self.run(destination, write, given.stdout)
        if not taken.ok:
            raise CommandFailed(destination.name, taken.error_text, exit_code=taken.exit_code)
        return given, taken

    def run(self, host: Host, command: Command, sent: bytes) -> Result:
        self.count += 1
        self.names.append(command.name)
        lost = OutcomeUnknown(host.name, "the connection was lost")
        if self.cut_after == self.count and self.before:
            raise lost
        environment = os.environ | {"PATH": self.path}
        done = subprocess.run(
            [*self.shell, "-c", command.script], input=sent, capture_output=True, env=environment, check=False
        )
        if self.cut_after == self.count:
            raise lost
        return Result(command, done.returncode, done.stdout, done.stderr)


class Quiet(Silent):
    """Nobody looks on, not even at what is moved."""

    def moved(self, *_: object, **__: object) -> None:
        pass
