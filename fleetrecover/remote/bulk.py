"""Bulk transfers through the system's `ssh` client, which is faster than Paramiko and reliable at any size.

The client is as strict as Paramiko is here and reads no configuration. All options are on its command line, which never
has a secret. Scripts go to the remote `sh` on standard input.

A harmless echo is sent before the script. If the client cannot connect, nothing has run, so Paramiko can take over or
report the exact cause.
"""

import fcntl
import os
import queue
import secrets
import select
import shlex
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from fleetrecover import bounds, limits
from fleetrecover.language import _
from fleetrecover.remote.config.settings import AGENT, Target

SMALL = 8 * 1024 * 1024
"""Bytes below which a new connection costs more than it saves."""

CONNECTION_LOST = 255
"""The exit code of ssh for an error of its own."""

_NO_SLOW_KEY_EXCHANGE = "-sntrup761*"
"""Disables the default of OpenSSH 9.0 to 9.8, which costs a third of a CPU second per login. The next choice is the one
that Paramiko uses or, from 9.9 on, mlkem768, which is also post-quantum but fast.
"""
_CIPHERS = "aes128-gcm@openssh.com,aes256-gcm@openssh.com,aes128-ctr,aes256-ctr,chacha20-poly1305@openssh.com"
_PIPE_SIZE = 1 << 20
_READ = 1 << 17
"""Bytes per read. Each host's stream has about a dozen of these in flight."""
_HEARD = 1 << 16
"""Bytes of login-shell output that are kept for error messages."""
_FAMILIES: dict[int, str] = {socket.AF_INET: "inet", socket.AF_INET6: "inet6"}


class BulkUnavailable(Exception):
    """The client could not start a shell. Nothing was run.

    `status` is its exit code (255: ssh's own error, None: abandoned). `out` and `err` are its output.
    """

    def __init__(self, message: str, *, status: int | None = None, out: str = "", err: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.out = out
        self.err = err


def build_ssh_argv(client: str, target: Target, timeout: float, *words: str) -> list[str]:
    """Return the command line that logs in to `target` as strictly as `connection` does, and runs `words` there.

    Through a gateway it is a ProxyCommand of the same strictness: ProxyJump would take the gateway's options from the
    user's configuration.
    """
    options = [
        "BatchMode=yes",
        "StrictHostKeyChecking=yes",
        f"UserKnownHostsFile={' '.join(quote_config_path(p) for p in target.known_hosts) or '/dev/null'}",
        "GlobalKnownHostsFile=/dev/null",
        "UpdateHostKeys=no",
        "PasswordAuthentication=no",
        "ForwardAgent=no",
        "ForwardX11=no",
        "ControlMaster=no",
        "ControlPath=none",
        "Compression=no",
        f"Ciphers={_CIPHERS}",
        f"KexAlgorithms={_NO_SLOW_KEY_EXCHANGE}",
        f"ConnectTimeout={max(1, round(timeout))}",
        "ServerAliveInterval=5",
        format_keepalive_option(target),
        "LogLevel=ERROR",
        *(f"IdentityFile={quote_config_path(p)}" for p in target.keys),
        *(f"CertificateFile={quote_config_path(p)}" for p in target.certificates),
        *(["IdentitiesOnly=yes"] if target.only_keys else []),
        *build_agent_options(target.agent),
        *([f"HostKeyAlias={target.alias}"] if target.alias else []),
        *([f"AddressFamily={_FAMILIES[target.family]}"] if target.family in _FAMILIES else []),
        *([f"BindAddress={target.bind_address}"] if target.bind_address else []),
        *([f"ProxyCommand={command}"] if (command := _build_proxy_command(client, target, timeout)) else []),
    ]
    argv = [client, "-F", "/dev/null", "-T", "-p", str(target.port), "-l", target.user]
    for option in options:
        argv += ["-o", option]
    return [*argv, *words] if words[:1] == ("-W",) else [*argv, "--", target.address, *words]


def format_keepalive_option(target: Target) -> str:
    """Return the option that makes ssh give up a connection after `limits.NO_SIGN`."""
    return f"ServerAliveCountMax={round(target.timeout_factor * limits.NO_SIGN / limits.KEEPALIVE)}"


def build_agent_options(path: str | None) -> list[str]:
    """Return the option that selects the agent. None is needed if its socket is in the environment."""
    if path is None:
        return ["IdentityAgent=none"]
    return [] if path == os.environ.get(AGENT) else [f"IdentityAgent={quote_config_path(Path(path))}"]


def _build_proxy_command(client: str, target: Target, timeout: float) -> str:
    if target.gateway is not None:
        forward = f"[{target.address}]:{target.port}" if ":" in target.address else f"{target.address}:{target.port}"
        argv = build_ssh_argv(client, target.gateway, timeout, "-W", forward)
        argv += ["--", target.gateway.address]
        return shlex.join(argv).replace("%", "%%")
    return (target.proxy_command or "").replace("%", "%%")


def quote_config_path(path: Path) -> str:
    """Return a path as a word of ssh_config: in quotes, with `%` taken literally."""
    return '"' + str(path).replace("%", "%%") + '"'


class ProcessWire:
    """The pipes of an `ssh` process as a `Wire`. BulkUnavailable if it does not come up within `timeout` seconds.

    `used`: its `sh` has run a batch, and waits for the next. Without `greet`, the caller waits for the shell itself.
    """

    used = False

    def __init__(self, argv: list[str], timeout: float, *, greet: bool = True) -> None:
        try:
            self._process = subprocess.Popen(
                argv,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                bufsize=0,
                start_new_session=True,  # Ctrl-C is ours to handle
            )
        except OSError as error:
            raise BulkUnavailable(str(error)) from error
        assert self._process.stdin and self._process.stdout and self._process.stderr
        self._stdin: int | None = self._process.stdin.fileno()
        self._streams = {self._process.stdout.fileno(): 1, self._process.stderr.fileno(): 2}
        self._early: list[tuple[int, bytes]] = []
        for descriptor in (self._stdin, *self._streams):
            os.set_blocking(descriptor, False)
            if hasattr(fcntl, "F_SETPIPE_SZ"):  # Linux only
                with suppress(OSError):
                    fcntl.fcntl(descriptor, fcntl.F_SETPIPE_SZ, _PIPE_SIZE)
        try:
            if greet:
                self.await_shell(timeout)
        except BaseException:
            self.kill()
            raise

    def await_shell(self, timeout: float) -> None:
        """Wait for the shell to respond, ignoring earlier output. Raises BulkUnavailable."""
        token = secrets.token_hex(16).encode()
        self.write(b"echo " + token + b"\n")
        heard = {1: b"", 2: b""}
        until = time.monotonic() + timeout
        while token + b"\n" not in heard[1]:
            for stream, data in self.read():
                heard[stream] += data
            if max(map(len, heard.values())) > bounds.NOISE:
                raise BulkUnavailable(_("the login shell printed more than {noise:,} bytes", noise=bounds.NOISE))
            out, err = (heard[stream][-_HEARD:].decode("utf-8", "replace").strip() for stream in (1, 2))
            if self.closed:
                raise BulkUnavailable(err or _("ssh exited"), status=self._await_exit_code(), out=out, err=err)
            if time.monotonic() > until:
                raise BulkUnavailable(_("ssh did not connect within {timeout:g} s", timeout=timeout), out=out, err=err)
            if token + b"\n" not in heard[1]:
                self.wait(limits.WAKE, to_write=False)

    @property
    def heard(self) -> float:
        """Always the current time, because the client sends its own keepalives and exits if the server is gone."""
        return time.monotonic()

    @property
    def closed(self) -> bool:
        """Whether both output streams are closed."""
        return not self._streams

    def read(self) -> Iterator[tuple[int, bytes]]:
        """Yield the output received so far."""
        for descriptor, stream in list(self._streams.items()):
            try:
                data = os.read(descriptor, _READ)
            except BlockingIOError:
                continue
            except OSError:
                data = b""
            if data:
                yield stream, data
            else:
                del self._streams[descriptor]

    def write(self, data: bytes | memoryview) -> int:
        """Send as much as the pipe takes."""
        if self._stdin is None:
            return 0
        try:
            return os.write(self._stdin, data)
        except BlockingIOError:
            return 0
        except OSError:  # ssh has exited, which `closed` reports
            self._stdin = None
            return 0

    def end(self) -> None:
        """Close the standard input."""
        self._stdin = None
        if self._process.stdin is not None:
            self._process.stdin.close()

    def wait(self, timeout: float, *, to_write: bool) -> None:
        """Wait for the pipes."""
        poll = select.poll()
        for descriptor in self._streams:
            poll.register(descriptor, select.POLLIN)
        if to_write and self._stdin is not None:
            poll.register(self._stdin, select.POLLOUT)
        poll.poll(timeout * 1000)

    def status(self) -> int | None:
        """Return the exit code, or None if ssh lost the connection (exit code 255)."""
        code = self._await_exit_code()
        return None if code is None or code == CONNECTION_LOST or code < 0 else code

    def _await_exit_code(self) -> int | None:
        try:
            return self._process.wait(limits.CLIENT_END)
        except subprocess.TimeoutExpired:
            return None

    def finish(self) -> None:
        """Wait for the process to exit, and reap it."""
        self.end()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(limits.CLIENT_END)
        self.kill()

    def kill(self) -> None:
        """Kill and reap the process. Its ProxyCommand exits when its pipes close."""
        if self._process.poll() is None:
            self._process.kill()
            self._process.wait()
        self._stdin = None
        self._streams.clear()
        for stream in (self._process.stdin, self._process.stdout, self._process.stderr):
            if stream is not None:
                stream.close()


class RelayPipe:
    """A bounded pipe between two threads that can break: a reader never takes a failed source for its end.

    It is the `sink` of a download and the `source` of an upload.
    """

    def __init__(self, depth: int = 4) -> None:
        self._chunks: queue.Queue[bytes] = queue.Queue(depth)
        self._ended = False
        self._broken = False
        self._gone = False

    def write(self, data: bytes) -> int:
        """Put in some data; BrokenPipeError if nobody reads any more."""
        while not self._gone:
            try:
                self._chunks.put(data, timeout=limits.WAKE)
            except queue.Full:
                continue
            return len(data)
        raise BrokenPipeError(_("the receiving end has failed"))

    def read(self, _size: int = -1) -> bytes:
        """Return the next data, b"" at the end; BrokenPipeError if the source has failed."""
        while True:
            if self._broken:
                raise BrokenPipeError(_("the sending end has failed"))
            try:
                return self._chunks.get(timeout=limits.GLANCE)
            except queue.Empty:
                if self._ended and self._chunks.empty() and not self._broken:
                    return b""

    def close_writer(self, *, failed: bool) -> None:
        """Close the writing end, after the last chunk or a failure of the source."""
        self._broken = failed
        self._ended = True

    def close_reader(self) -> None:
        """Close the reading end."""
        self._gone = True
