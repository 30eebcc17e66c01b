"""The transport for `client = "openssh"`: one multiplexed ssh(1) connection per host (ControlMaster).

It supports old servers whose algorithms Paramiko has dropped, and the full ssh configuration. It is as strict as the
Paramiko transport: host keys are always checked, and there are no prompts and no forwarding. Hosts share their jump
host's connection. Scripts go to the remote `sh` on standard input, and no command line has a secret. The sockets are in
a private directory.

A master also exits if fleetrecover is killed, because a watchdog shell reads a pipe from it.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from fleetrecover import limits
from fleetrecover.commands.base import TIMED_OUT
from fleetrecover.commands.login_shell import LoginShell
from fleetrecover.errors import InputError, RemoteError, Unreachable
from fleetrecover.language import _
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.remote import failures, openssh_errors
from fleetrecover.remote.bulk import BulkUnavailable, ProcessWire
from fleetrecover.remote.carrier import Carrier
from fleetrecover.remote.config.resolve import find_client
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.conversation import Conversation, ShellGone, no_start, slow_start
from fleetrecover.remote.known_hosts import KnownHosts

_AT_ONCE = 4
"""Sessions on one connection at most; sshd's own limit is 10 (MaxSessions)."""
_LONGEST_SOCKET = 56
"""Characters of the temporary directory. macOS allows a socket 104, of which our names and ssh's suffix take up to 48."""

# Job control is off, so a background job's standard input is /dev/null unless it is redirected.
_WATCH = """
exec 3<&0
"$@" </dev/null 3<&- &
master=$!
{ read -r _ <&3; kill "$master"; } 2>/dev/null &
watch=$!
exec 3<&-
wait "$master"
code=$?
kill "$watch" 2>/dev/null
exit "$code"
"""

STRICT = (
    "BatchMode=yes",
    "StrictHostKeyChecking=yes",
    "NoHostAuthenticationForLocalhost=no",
    "VerifyHostKeyDNS=no",
    "UpdateHostKeys=no",
    "ForwardAgent=no",
    "ForwardX11=no",
    "ClearAllForwardings=yes",
    "PermitLocalCommand=no",
    "Tunnel=no",
    "AddKeysToAgent=no",
    "RequestTTY=no",
    "VisualHostKey=no",
    "Compression=no",
    "ConnectionAttempts=1",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=6",
    "LogLevel=INFO",  # ssh logs missing algorithms at this level
)
"""Options that override the ssh configuration, because the first value wins."""


def master_argv(client: str, config: str | None, target: Target, socket: Path, proxy: str, timeout: float) -> list[str]:
    """Return the command line of the connection that all sessions with one host share.

    `proxy` is the command that leads through its jump host, "" if there is none.
    """
    assert target.asked is not None
    options = [*STRICT, *target.undone, "ControlMaster=yes", f"ControlPath={_quoted(socket)}", "ControlPersist=no"]
    options.append(f"ConnectTimeout={max(1, round(timeout))}")
    if proxy:
        options += [f"ProxyCommand={proxy}", "ProxyUseFdpass=no"]
    elif target.proxy_command is None:
        options += ["ProxyJump=none", "ProxyCommand=none"]
    if target.own_keys:
        options += [f"IdentityFile={_quoted(path)}" for path in target.keys]
    if target.must_load:
        options.append("IdentitiesOnly=yes")
    if target.own_known_hosts:
        options += [f"UserKnownHostsFile={_quoted(path)}" for path in target.known_hosts]
        options.append("GlobalKnownHostsFile=/dev/null")
    argv = [client, *(["-F", config] if config is not None else []), "-N", "-T"]
    for option in options:
        argv += ["-o", option]
    user, port = ["-l", target.user], ["-p", str(target.port)]
    return [*argv, *user, *port, "--", target.asked.host]


def session_argv(client: str, target: Target, socket: Path, *words: str, forward: str = "") -> list[str]:
    """Return the command line of a session over a connection that is there; it can make none of its own.

    It runs `words`, or connects its standard input and output to `forward`, host:port as seen from there.
    """
    argv = [client, "-F", "/dev/null", "-T"]
    for option in ("BatchMode=yes", "ControlMaster=no", "RequestTTY=no", "ProxyCommand=exit 255", "LogLevel=ERROR"):
        argv += ["-o", option]
    return [*argv, "-S", str(socket), *(["-W", forward] if forward else []), "--", target.address, *words]


def _quoted(path: Path) -> str:
    """Return a path as a word of ssh_config: in quotes, with `%` taken literally."""
    return '"' + str(path).replace("%", "%%") + '"'


class OpenSshTransport(Carrier):
    """Runs commands on a cluster's hosts over ssh(1). Implements `model.Transport` and is thread-safe.

    `sleep` is used while a server has no free session. Raises InputError if ssh(1) is not installed.
    """

    def __init__(
        self,
        fleet: Fleet,
        *,
        settings: TargetResolver | None = None,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        super().__init__(fleet, settings or TargetResolver(fleet))
        self._client = self._settings.client or find_client()
        if not self._client:
            raise InputError(
                _('[ssh] client = "openssh" in the inventory, but there is no `ssh` on this machine'),
                hint=_("install the OpenSSH client, or remove the line"),
            )
        self._sleep = sleep
        self._timeout = fleet.ssh.connect_timeout
        self._lock = threading.Lock()
        self._directory: Path | None = None
        self._masters: dict[Target, _Master] = {}

    def close(self) -> None:
        """Drop every connection, and remove the sockets. Can be called twice."""
        with self._lock:
            masters, self._masters = list(self._masters.values()), {}
            directory, self._directory = self._directory, None
        # Those behind a gateway first.
        for master in sorted(masters, key=lambda master: -len(master.target.gateways)):
            master.close()
        if directory is not None:
            shutil.rmtree(directory, ignore_errors=True)

    def _transfer(self, host: Host, command: Command, shell: LoginShell, *, bulk: bool, **streams: Any) -> Result:
        return self._converse(host, [command], shell, **streams)[0]

    def _converse(self, host: Host, commands: list[Command], shell: LoginShell, **streams: Any) -> list[Result]:
        target = self._settings.target(host)
        master = self._master(target)
        keep = streams.get("source") is None  # input that a command leaves unread must not run as a script
        with master.turn:
            while True:
                wire = (master.idle(shell) if keep else None) or self._start(host, master, commands, shell)
                conversation = Conversation(
                    host=host.name,
                    wire=wire,
                    commands=commands,
                    shell=shell,
                    user=target.user,
                    start_limit=self._timeout + shell.patience,
                    fresh=not wire.used,
                    keep=keep,
                    **streams,
                )
                try:
                    with master.counted():
                        results = conversation.run()
                except ShellGone:
                    wire.kill()
                    continue
                except BaseException:
                    wire.kill()
                    raise
                if keep and all(result.exit_code != TIMED_OUT for result in results):
                    master.keep(shell, wire)
                else:
                    wire.finish()
                return results

    def _master(self, target: Target) -> _Master:
        """Return the connection to a server, not made yet; it is the one that those behind it share."""
        gateway = self._master(target.gateway) if target.gateway is not None else None
        with self._lock:
            if self._directory is None:
                self._directory = socket_directory()
            if target not in self._masters:
                socket = self._directory / str(len(self._masters))
                self._masters[target] = _Master(
                    target, socket, gateway, client=self._client, config=self._settings.config, timeout=self._timeout
                )
            return self._masters[target]

    def _start(self, host: Host, master: _Master, commands: list[Command], shell: LoginShell) -> ProcessWire:
        """Start `sh` in a session. Nothing runs before it responds, so this can be retried."""
        again, waits = True, iter(limits.SESSION_PAUSES)
        while True:
            socket = master.connected()
            argv = session_argv(self._client, master.target, socket, *shell.words)
            limit = 2 * self._timeout + shell.patience
            try:
                return ProcessWire(argv, limit)
            except BulkUnavailable as error:
                if openssh_errors.is_refused_session(error.err):
                    master.leave()  # idle shells may have all the sessions that there are
                    pause = next(waits, None)
                    if pause is None and not master.in_use:
                        raise failures.no_command(master.target, _("too many open sessions")) from error
                    self._sleep(pause or limits.SESSION_PAUSES[-1])
                elif error.status == 255 and again and not master.lives:
                    again = False  # it had died since the last batch; nothing was sent
                else:
                    raise self._explain(host, master.target, error, commands, shell, limit) from error

    def _explain(
        self,
        host: Host,
        target: Target,
        error: BulkUnavailable,
        commands: list[Command],
        shell: LoginShell,
        limit: float,
    ) -> RemoteError:
        """Say why `sh` did not come up though we are logged in."""
        if error.status is None:
            if shell.by:
                return slow_start(host.name, target.user, commands, limit, shell)
            return Unreachable(
                host.name,
                _("the host stopped responding ({error}). Nothing was run", error=error),
                hint=_("run it again"),
            )
        if error.status == 255 or error.status < 0:
            return openssh_errors.explain(target, error.err, self._timeout)
        said = error.err or error.out
        return no_start(host.name, target.user, error.status, said, shell)


class _Master:
    """One connection, opened on first use and reopened after a failure. `turn` limits its sessions."""

    def __init__(
        self, target: Target, socket: Path, gateway: _Master | None, *, client: str, config: str | None, timeout: float
    ) -> None:
        self.target = target
        self.turn = threading.Semaphore(_AT_ONCE)
        self._socket = socket
        self._gateway = gateway
        self._client = client
        self._config = config
        self._timeout = timeout
        self._opening = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._sessions = 0
        self._count = threading.Lock()
        self._idle: list[tuple[LoginShell, ProcessWire]] = []
        self._closed = False

    @property
    def lives(self) -> bool:
        """Whether the connection is there."""
        return self._process is not None and self._process.poll() is None and self._socket.exists()

    @property
    def in_use(self) -> bool:
        """Whether a session is under way on it."""
        return self._sessions > 0

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Count a session while it is under way."""
        with self._count:
            self._sessions += 1
        try:
            yield
        finally:
            with self._count:
                self._sessions -= 1

    def idle(self, shell: LoginShell) -> ProcessWire | None:
        """Return an idle session whose `sh` still responds, or None."""
        while True:
            with self._count:
                found = next((each for each in self._idle if each[0] == shell), None)
                if found is None:
                    return None
                self._idle.remove(found)
            try:
                found[1].greet(self._timeout)
            except BulkUnavailable:  # it had died since; nothing was sent
                found[1].kill()
            else:
                return found[1]

    def keep(self, shell: LoginShell, wire: ProcessWire) -> None:
        """Keep a session for the next batch in such a shell."""
        wire.used = True
        with self._count:
            self._idle.append((shell, wire))

    def leave(self) -> None:
        """End the sessions that are kept."""
        with self._count:
            idle, self._idle = self._idle, []
        for __, wire in idle:
            wire.finish()

    def connected(self) -> Path:
        """Return the socket of the connection, made now if there is none that lives."""
        with self._opening:
            if not self.lives:
                self._end()
                self._open()
            return self._socket

    def close(self) -> None:
        """End the connection for good, and with it the sessions on it."""
        self._closed = True
        self._end()

    def _open(self) -> None:
        if self._closed:
            raise Unreachable(self.target.label, _("the connection was closed"), hint=_("run it again"))
        argv = master_argv(self._client, self._config, self.target, self._socket, self._proxy(), self._timeout)
        with tempfile.TemporaryFile() as said:
            try:
                self._process = subprocess.Popen(
                    ["/bin/sh", "-c", _WATCH, "sh", *argv],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=said,
                    start_new_session=True,  # Ctrl-C is ours to handle
                )
            except OSError as error:
                raise InputError(
                    _("{argv} cannot be run: {reason}", argv=self._client, reason=error.strerror)
                ) from error
            self._await(said)

    def _await(self, said: IO[bytes]) -> None:
        """Wait until the master has logged in: then its socket is there."""
        assert self._process is not None
        until = time.monotonic() + 2 * self._timeout
        while not self._socket.exists():
            if self._process.poll() is not None or time.monotonic() > until:
                late = self._process.poll() is None
                self._end()
                size = os.fstat(said.fileno()).st_size
                text = os.pread(said.fileno(), 1 << 16, max(0, size - (1 << 16))).decode("utf-8", "replace")
                raise failures.silent(self.target, self._timeout) if late else self._explain(text)
            time.sleep(limits.MASTER_POLL)

    def _explain(self, said: str) -> RemoteError:
        """Explain a failed login. ssh prints the offered host key only when verbose, so it is run again for that."""
        if openssh_errors.is_host_key(said):
            argv = master_argv(self._client, self._config, self.target, self._socket, self._proxy(), self._timeout)
            argv[1:1] = ["-o", "LogLevel=DEBUG1"]
            with suppress(subprocess.TimeoutExpired, OSError):
                more = subprocess.run(
                    argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=2 * self._timeout, check=False
                )
                shown = openssh_errors.shown_key(more.stderr.decode("utf-8", "replace"))
                if shown is not None and more.returncode != 0:
                    trust = KnownHosts.load(self.target.known_hosts).trust(self.target.known_as, self.target.known_port)
                    return failures.unknown_key(self.target, shown, trust)
        return openssh_errors.explain(self.target, said, self._timeout)

    def _proxy(self) -> str:
        """Return the ProxyCommand over the jump host's connection, which is made before; "" if there is none."""
        if self._gateway is None:
            return ""
        try:
            socket = self._gateway.connected()
        except RemoteError as error:
            raise type(error)(self.target.label, _("its {damage}", damage=error.message), hint=error.hint) from error
        address = f"[{self.target.address}]" if ":" in self.target.address else self.target.address
        argv = session_argv(self._client, self._gateway.target, socket, forward=f"{address}:{self.target.port}")
        return shlex.join(argv).replace("%", "%%")

    def _end(self) -> None:
        """End the process and what it has started, and remove its socket."""
        with self._count:
            idle, self._idle = self._idle, []
        for __, wire in idle:
            wire.kill()
        process, self._process = self._process, None
        if process is not None:
            assert process.stdin is not None
            process.stdin.close()  # the watching shell ends it
            try:
                process.wait(limits.CLIENT_END)
            except subprocess.TimeoutExpired:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, 9)
                process.wait()
        self._socket.unlink(missing_ok=True)


def socket_directory() -> Path:
    """Make a directory of mode 0700 whose path is short enough for sockets."""
    base = tempfile.gettempdir()
    path = tempfile.mkdtemp(prefix="fleetrecover-", dir=base if len(base) < _LONGEST_SOCKET else "/tmp")
    return Path(path)
