"""`--trace FILE`: what was asked of each node and what came back, and the SSH client's log, as JSON lines.

A script is recorded with its secrets masked, as in a plan. Output is recorded only for the probes in `_SAFE`, and as a size
for all others. Nothing that is streamed is recorded.
"""

import logging
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from typing import IO

from fleetrecover.errors import CommandFailed, FleetRecoverError
from fleetrecover.model import Command, Fleet, Host, Result, Transport
from fleetrecover.remote.carrier import WIRE_LOG
from fleetrecover.report.events import Lines

_SAFE = frozenset(
    (
        *("machine", "programs", "cli-version", "systemd-version", "operating-system", "scheduler"),
        *("has-image", "has-program", "has-gzip", "has-openssl", "peer-ports", "local-addresses", "host-addresses"),
        *("data-listing", "member-files", "kept-files", "stamps", "signs", "made", "file-times", "last-written"),
        *("missing-files", "changed-files", "foreign-files", "other-databases", "work-dir", "server-files"),
        *("file-size", "written", "etcd-activity", "flush-times"),
        *("endpoint-status", "endpoint-health", "member-list", "alarm-list"),
    )
)
"""Probes that print only names, versions, sizes, times and states. Definitions, logs and certificate files can hold secrets."""

# A listing has the definitions that earlier runs saved, and etcdctl warns of its variables with their values.
_DEFINITION = re.compile(r"(^before=|ETCD\w*=).*", re.MULTILINE)
_LONGEST = 1 << 16
"""Bytes that are recorded of each stream."""
_REQUESTS = count(1)

_Progress = Callable[[int], None] | None


class _ClientLog(logging.Handler):
    def __init__(self, lines: Lines) -> None:
        super().__init__()
        self._lines = lines

    def emit(self, record: logging.LogRecord) -> None:
        self._lines.write("ssh", server=record.name.removeprefix(f"{WIRE_LOG}."), text=record.getMessage())


def trace_ssh_client(lines: Lines) -> None:
    log = logging.getLogger(WIRE_LOG)
    log.setLevel(logging.DEBUG)
    log.handlers = [_ClientLog(lines)]


class TracedTransport:
    """Wraps a transport, and writes each request to `lines` before it is sent, so that one that hangs is there too."""

    def __init__(self, inner: Transport, lines: Lines, fleet: Fleet) -> None:
        self._inner = inner
        self._lines = lines
        hosts = [{"host": host.name, "address": host.address} for host in fleet.hosts]
        lines.write("inventory", cluster=fleet.cluster, hosts=hosts)

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        with self._trace_request(host, commands) as results:
            results.extend(self._inner.batch(host, commands))
        return results

    def upload(self, host: Host, command: Command, source: IO[bytes], progress: _Progress = None) -> Result:
        with self._trace_request(host, [command]) as results:
            results.append(self._inner.upload(host, command, source, progress))
        return results[0]

    def download(self, host: Host, command: Command, sink: IO[bytes], progress: _Progress = None) -> Result:
        with self._trace_request(host, [command]) as results:
            results.append(self._inner.download(host, command, sink, progress))
        return results[0]

    def relay(
        self, source: Host, read: Command, destination: Host, write: Command, progress: _Progress = None
    ) -> tuple[Result, Result]:
        with self._trace_request(source, [read]) as reads, self._trace_request(destination, [write]) as writes:
            sent, written = self._inner.relay(source, read, destination, write, progress)
            reads.append(sent)
            writes.append(written)
        return sent, written

    def close(self) -> None:
        self._inner.close()

    @contextmanager
    def _trace_request(self, host: Host, commands: Sequence[Command]) -> Iterator[list[Result]]:
        """Record a request, and then the results that the caller adds to the list, or the failure."""
        request = {"request": next(_REQUESTS), "host": host.name}
        for command in commands:
            self._lines.write("ask", **request, command=command.name, script=command.display_text)
        begun = time.monotonic()
        results: list[Result] = []
        try:
            yield results
        except FleetRecoverError as error:
            # The error of a command quotes its output.
            reason = f"exit code {error.exit_code}" if isinstance(error, CommandFailed) else error.message
            self._lines.write(
                "failure", **request, seconds=_seconds_since(begun), kind=type(error).__name__, error=reason
            )
            raise
        seconds = _seconds_since(begun)
        for result in results:
            self._lines.write("answer", **request, seconds=seconds, **_build_result_fields(result))


def _seconds_since(begun: float) -> float:
    return round(time.monotonic() - begun, 3)


def _build_result_fields(result: Result) -> dict[str, object]:
    fields: dict[str, object] = {"command": result.command.name, "exit_code": result.exit_code}
    for stream, data in (("stdout", result.stdout), ("stderr", result.stderr)):
        fields[f"{stream}_bytes"] = len(data)
        if result.command.name in _SAFE:
            fields[stream] = _DEFINITION.sub(r"\1***", data[:_LONGEST].decode("utf-8", "replace"))
    return fields
