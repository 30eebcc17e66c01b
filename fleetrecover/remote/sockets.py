"""The TCP connection below SSH: bounded in time, name lookup too, and without needless delays."""

import os
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from fleetrecover import limits
from fleetrecover.language import _

_STDERR_BYTES = 2048


class LookupTimeout(TimeoutError):
    """A DNS lookup timed out, as opposed to a connection."""


class QuickSocket(socket.socket):
    """A socket that acknowledges at once, and sends at once.

    Paramiko's small packets otherwise wait for delayed acknowledgements; Linux clears TCP_QUICKACK by itself, so it is
    set again after each receive.
    """

    def set_tcp_options(self) -> None:
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):  # Linux only; elsewhere SSH's keepalives find a dead peer
            self.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(1000 * limits.DEAD_PEER))

    def recv(self, *args: Any) -> bytes:
        """Receive, and acknowledge at once."""
        data = super().recv(*args)
        if hasattr(socket, "TCP_QUICKACK"):
            with suppress(OSError):
                self.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return data


def connect_tcp(
    address: str, port: int, timeout: float, *, family: int = socket.AF_UNSPEC, source: str | None = None
) -> QuickSocket:
    """Connect within `timeout` seconds, including the DNS lookup. Raises OSError if no address responds.

    `family` is AddressFamily, `source` BindAddress of ssh_config(5).
    """
    deadline = time.monotonic() + timeout
    failure: OSError = TimeoutError(_("timed out"))
    for found, __, __, __, where in _resolve_address(address, port, timeout, family):
        left = deadline - time.monotonic()
        if left <= 0:
            break
        sock = QuickSocket(found, socket.SOCK_STREAM)
        try:
            sock.settimeout(left)
            if source:
                sock.bind((source, 0))
            sock.connect(where)
            sock.set_tcp_options()
        except OSError as error:
            sock.close()
            failure = error
        else:
            return sock
    raise failure


class ProxySocket:
    """A ProxyCommand's pipes as a socket: it is run by a shell, as ssh(1) does, and ends with the connection.

    The end of its standard error is kept for the error message.
    """

    def __init__(self, command: str, environment: Mapping[str, str] | None = None) -> None:
        self._sock, theirs = socket.socketpair()
        self._stderr_file = tempfile.TemporaryFile()  # noqa: SIM115 - it lives as long as the connection
        with theirs:
            try:
                self._process = subprocess.Popen(
                    [os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {command}"],
                    env=environment,
                    stdin=theirs.fileno(),
                    stdout=theirs.fileno(),
                    stderr=self._stderr_file.fileno(),
                    start_new_session=True,  # Ctrl-C is ours to handle
                )
            except OSError:
                self._sock.close()
                self._stderr_file.close()
                raise

    def read_stderr(self) -> str:
        """Return the last lines of the command's standard error."""
        file = self._stderr_file.fileno()
        # Never seek: the command writes at the same place of the same open file.
        return (
            os.pread(file, _STDERR_BYTES, max(0, os.fstat(file).st_size - _STDERR_BYTES))
            .decode("utf-8", "replace")
            .strip()
        )

    def close(self) -> None:
        """End the command, and whatever it has started."""
        self._sock.close()
        if self._process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGTERM)
            try:
                self._process.wait(limits.PROXY_END)
            except subprocess.TimeoutExpired:
                with suppress(ProcessLookupError):
                    os.killpg(self._process.pid, signal.SIGKILL)
                self._process.wait()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._sock, name)


def _resolve_address(address: str, port: int, timeout: float, family: int) -> list[Any]:
    """getaddrinfo, bounded: the C library's own limit is half a minute for each name server."""
    found: list[Any] = []
    failed: list[OSError] = []

    def call_getaddrinfo() -> None:
        try:
            found.extend(socket.getaddrinfo(address, port, family, socket.SOCK_STREAM))
        except UnicodeError as error:
            failed.append(socket.gaierror(socket.EAI_NONAME, _("not a host name: {error}", error=error)))
        except OSError as error:
            failed.append(error)

    if _is_ip_address(address):
        call_getaddrinfo()
    else:
        thread = threading.Thread(target=call_getaddrinfo, daemon=True, name=f"lookup {address}")
        thread.start()
        thread.join(timeout)
    if failed:
        raise failed[0]
    if not found:
        raise LookupTimeout(
            _("the DNS lookup of {address} timed out after {timeout:g} s", address=address, timeout=timeout)
        )
    return list(found)


def _is_ip_address(address: str) -> bool:
    for family in (socket.AF_INET, socket.AF_INET6):
        with suppress(OSError):
            socket.inet_pton(family, address)
            return True
    return False
