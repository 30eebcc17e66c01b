"""The parts that both SSH transports share: the server's greeting, batches, uploads, downloads, and relays between nodes."""

import os
import re
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from typing import IO, Any

from fleetrecover import bounds
from fleetrecover.errors import FleetRecoverError, SudoFailed, Unreachable
from fleetrecover.language import _
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.remote import failures, sockets
from fleetrecover.remote.bulk import SMALL, RelayPipe
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.conversation import Progress
from fleetrecover.remote.credentials import Credentials
from fleetrecover.remote.login_shell import LoginShells
from fleetrecover.remote.reach import Reach, Report, proves_host_is_up, track_connection_attempt
from fleetrecover.remote.silence import SilentHosts
from fleetrecover.remote.sockets import QuickSocket, connect_tcp
from fleetrecover.shell.login_shell import LoginShell
from fleetrecover.util.parsing import wrap_internal_error

WIRE_LOG = "fleetrecover.remote.wire"
"""The logger of the SSH clients. Each server has a child of it."""

_NOT_NOW = "Not allowed at this time"
"""What sshd sends in place of its version to an address that it refuses for now."""


class Carrier(ABC):
    """The base of a `model.Transport`. Subclasses implement `_converse`, `_transfer` and `close`."""

    def __init__(
        self,
        fleet: Fleet,
        settings: TargetResolver,
        credentials: Credentials | None = None,
        *,
        report: Report | None = None,
    ) -> None:
        self._settings = settings
        self._credentials = credentials or Credentials()
        self._report: Report = report or (lambda *__: None)
        self._silent: SilentHosts = SilentHosts(
            lambda host: self._is_silent(
                settings.resolve_target(host), accepts=self._silent.accepts_without_banner(host)
            )
        )
        self._sudo_refusals: dict[str, SudoFailed] = {}
        self._shells = LoginShells(
            fleet,
            lambda host: settings.resolve_target(host).user,
            lambda host, command, shell: self._converse(host, [command], shell)[0],
            has_password=lambda host: self._credentials.may_answer_sudo(
                batch_mode=settings.resolve_target(host).batch_mode
            ),
        )

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        """Run the commands one after another over one channel; one result each, whatever the exit codes are."""
        if not commands:
            return []
        try:
            return self._run_in_login_shell(host, lambda shell: self._converse(host, list(commands), shell))
        except FleetRecoverError:
            raise
        except Exception as error:
            # Every failure of a host is a RemoteError by now. A reader would take anything else for the node's odd output.
            raise wrap_internal_error(error) from error

    def upload(self, host: Host, command: Command, source: IO[bytes], progress: Progress | None = None) -> Result:
        """Run one command with `source` streamed to its standard input.

        `progress` is called with the bytes sent so far. The command's script is not on a command line here either. If
        the connection is lost, the command sees the end of its input like any other: it must verify the size or hash of
        what it received.
        """
        bulk = _count_remaining_bytes(source) >= SMALL
        return self._run_streaming(host, command, source=source, progress=progress, bulk=bulk)

    def download(
        self,
        host: Host,
        command: Command,
        sink: IO[bytes],
        progress: Progress | None = None,
        *,
        size: int | None = None,
    ) -> Result:
        """Run one command and stream its standard output into `sink`; the Result's stdout is empty.

        `progress` is called with the bytes received so far. A command that says of itself that it prints little (`most`) saves a
        connection. `size`, the expected number of bytes, decides that instead and raises `most` if necessary.
        """
        bulk = (command.most if size is None else size) > SMALL
        command = replace(command, most=max(command.most, size or 0))
        return self._run_streaming(host, command, sink=sink, progress=progress, bulk=bulk)

    def relay(
        self, source: Host, read: Command, destination: Host, write: Command, progress: Progress | None = None
    ) -> tuple[Result, Result]:
        """Stream the output of `read` on one host to the input of `write` on another, through this machine.

        If reading fails, `write` is cut off rather than given a short input as if it were all; it must still check what
        it got. Returns both results, both accepted; raises CommandFailed, or the RemoteError of the side that failed.
        """
        pipe, bulk = RelayPipe(), read.most > SMALL
        outcome: list[Result | BaseException] = []

        def read_source() -> None:
            try:
                outcome.append(self._run_streaming(source, read, sink=pipe, bulk=bulk))
            except BaseException as error:
                outcome.append(error)
            pipe.close_writer(failed=not (isinstance(outcome[0], Result) and outcome[0].ok))

        thread = threading.Thread(target=read_source, daemon=True, name=_("relay from {source}", source=source.name))
        thread.start()
        try:
            written = self._run_streaming(destination, write, source=pipe, progress=progress, bulk=bulk)
        except BrokenPipeError:
            # Only a source that has failed breaks the pipe.
            thread.join()
            raise _relay_source_error(source, outcome[0]) from None
        finally:
            pipe.close_reader()
        thread.join()
        if not written.ok:
            raise failures.command_failed_error(destination.name, written)
        if isinstance(outcome[0], BrokenPipeError):
            raise failures.command_failed_error(destination.name, written, _("it exited before reading all its input"))
        if not isinstance(outcome[0], Result) or not outcome[0].ok:
            raise _relay_source_error(source, outcome[0])
        return outcome[0], written

    def _run_streaming(self, host: Host, command: Command, **streams: Any) -> Result:
        return self._run_in_login_shell(host, lambda shell: self._transfer(host, command, shell, **streams))

    def _is_silent(self, target: Target, *, accepts: bool = False) -> bool:
        """Return whether a server gives no answer for a whole connection attempt. Nothing is sent to it.

        If it is known that its port `accepts` connections, only data is an answer.
        """
        if target.proxy_command is not None and self._credentials.were_needed:
            return False  # unknown: the ProxyCommand may need a password, and would fail a login without it
        try:
            if target.gateway is not None:
                sock = self._forward(target.gateway, target)
                if sock is None:
                    return self._is_silent(target.gateway)
            elif target.proxy_command is not None:
                sock = sockets.ProxySocket(target.proxy_command)
            else:
                sock = connect_to(target)
            with closing(sock):
                # The pipes of a command are there before it has connected.
                if not accepts and not isinstance(sock, sockets.ProxySocket) and proves_host_is_up(target, Reach.PORT):
                    return False
                sock.settimeout(target.connect_timeout)
                return not (_sends_ssh_banner(sock) if target.is_tunnelled else sock.recv(1))
        except ConnectionRefusedError:
            return False
        except OSError:
            return True

    def _forward(self, gateway: Target, target: Target) -> Any:
        """Return a socket to a server through a jump host; None if we are not logged in to that. Raises OSError."""
        return None

    def _run_in_login_shell[T](self, host: Host, work: Callable[[LoginShell], T]) -> T:
        if host.name in self._sudo_refusals:  # sudo reports each refusal, and PAM may count it towards a lockout
            raise self._sudo_refusals[host.name]
        try:
            with (
                self._silent.guard_request(host),
                track_connection_attempt(self._settings.resolve_target(host), self._report),
            ):
                return work(self._shells.choose_shell(host))
        except SudoFailed as error:
            self._sudo_refusals[host.name] = error
            raise

    @abstractmethod
    def close(self) -> None:
        """Drop every connection. Can be called twice; a batch that is under way ends with OutcomeUnknown."""

    def __enter__[C: Carrier](self: C) -> C:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @abstractmethod
    def _converse(self, host: Host, commands: list[Command], shell: LoginShell, **streams: Any) -> list[Result]:
        """Run commands over one channel, in that shell."""

    @abstractmethod
    def _transfer(self, host: Host, command: Command, shell: LoginShell, *, bulk: bool, **streams: Any) -> Result:
        """Run one command with its streams; `bulk`: they may be large."""


def connect_to(target: Target) -> QuickSocket:
    """Connect directly to a server, with its settings. Raises OSError."""
    return connect_tcp(
        target.address, target.port, target.connect_timeout, family=target.family, source=target.bind_address
    )


def sshd_penalty_error(target: Target, greeting: str) -> Unreachable | None:
    """Return the error for an sshd that refuses this address for now, as OpenSSH 9.8 and later do; else None."""
    if _NOT_NOW not in greeting:
        return None
    return Unreachable(
        target.label,
        _('sshd turns this address away for now. It says: "{banner}"', banner=_NOT_NOW),
        hint=_(
            "sshd does that after failed logins (PerSourcePenalties, by default for up to 10 minutes), and when it has "
            "too many new connections (MaxStartups). Wait, then run the same command again"
        ),
    )


def parse_pre_version_banner(log: str) -> str:
    """Return what a server has sent in place of its version, from ssh's log; empty if it went on to send that."""
    return "" if "Remote protocol version" in log else "\n".join(re.findall(r"banner line \d+: (.*)", log))


def _sends_ssh_banner(sock: Any) -> bool:
    """Return whether an SSH server greets. Whatever else comes through a tunnel may be the tunnel's own error."""
    heard = b""
    while len(heard) < bounds.NOISE and (data := sock.recv(4096)):
        heard += data
        if b"\nSSH-" in b"\n" + heard:
            return True
    return False


def _relay_source_error(source: Host, outcome: Result | BaseException) -> BaseException:
    return outcome if isinstance(outcome, BaseException) else failures.command_failed_error(source.name, outcome)


def _count_remaining_bytes(source: IO[bytes]) -> int:
    """Return how much is left in a file; a stream that cannot tell counts as large."""
    try:
        here = source.tell()
        end = source.seek(0, os.SEEK_END)
        source.seek(here)
    except OSError, AttributeError, ValueError:
        return SMALL
    return end - here
