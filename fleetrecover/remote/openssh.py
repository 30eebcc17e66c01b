"""The transport for `client = "openssh"`: one multiplexed ssh(1) connection per host (ControlMaster).

It supports old servers whose algorithms Paramiko has dropped, and the full ssh configuration. It is as strict as the
Paramiko transport: host keys are always checked, ssh asks only through `askpass`, and there is no forwarding. Hosts
share their jump host's connection. Scripts go to the remote `sh` on standard input, and no command line has a secret.
The sockets are in a private directory.

A master also exits if fleetrecover is killed, because a watchdog shell reads a pipe from it.
"""

import base64
import logging
import os
import shlex
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import IO, Any

from fleetrecover import limits
from fleetrecover.errors import HostKeyProblem, InputError, LoginFailed, RemoteError, Unreachable
from fleetrecover.language import _
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.remote import failures, openssh_errors
from fleetrecover.remote.askpass import Askpass, serve_askpass
from fleetrecover.remote.bulk import (
    CONNECTION_LOST,
    BulkUnavailable,
    ProcessWire,
    format_keepalive_option,
    quote_config_path,
)
from fleetrecover.remote.carrier import WIRE_LOG, Carrier, parse_pre_version_banner, sshd_penalty_error
from fleetrecover.remote.config.resolve import find_ssh_client
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.conversation import Conversation, ShellGone, root_shell_timeout_error, shell_start_error
from fleetrecover.remote.credentials import Credentials, Dialogue
from fleetrecover.remote.host_keys import HostKeys
from fleetrecover.remote.known_hosts import HostKey
from fleetrecover.remote.reach import Reach, Report, record_connection_stage
from fleetrecover.remote.sockets import ProxySocket
from fleetrecover.remote.sudo import start_ssh_shell
from fleetrecover.shell.base import TIMED_OUT
from fleetrecover.shell.login_shell import LoginShell

_LOG_SIZE = 1 << 16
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
wait "$master" 2>/dev/null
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

_ASKING = ("BatchMode=no", "NumberOfPasswordPrompts=4")
"""ssh may ask once more than `Credentials` answers, so that it shows each refusal by asking again."""
_SCANNING = (
    *("StrictHostKeyChecking=no", "HashKnownHosts=no", "CheckHostIP=no", "GlobalKnownHostsFile=/dev/null"),
    "PreferredAuthentications=none",
)
"""ssh writes the server's key to a scratch file and offers it no credentials. Such a connection never runs anything."""


def build_master_argv(
    client: str, config: str | None, target: Target, socket: Path, proxy: str, timeout: float
) -> list[str]:
    """Return the command line of the connection that all sessions with one host share.

    `proxy` is the command that leads through its jump host, "" if there is none.
    """
    assert target.asked is not None
    options = [
        *STRICT,
        *target.undone,
        "ControlMaster=yes",
        f"ControlPath={quote_config_path(socket)}",
        "ControlPersist=no",
    ]
    options.append(f"ConnectTimeout={max(1, round(timeout))}")
    if proxy:
        options += [f"ProxyCommand={proxy}", "ProxyUseFdpass=no"]
    elif target.proxy_command is None:
        options += ["ProxyJump=none", "ProxyCommand=none"]
    if target.own_keys:
        options += [f"IdentityFile={quote_config_path(path)}" for path in target.keys]
    if target.must_load:
        options.append("IdentitiesOnly=yes")
    if target.own_known_hosts:
        options += [f"UserKnownHostsFile={quote_config_path(path)}" for path in target.known_hosts]
        options.append("GlobalKnownHostsFile=/dev/null")
    argv = [client, *(["-F", config] if config is not None else []), "-N", "-T"]
    for option in options:
        argv += ["-o", option]
    user, port = ["-l", target.user], ["-p", str(target.port)]
    return [*argv, *user, *port, "--", target.asked.host]


def build_session_argv(client: str, target: Target, socket: Path, *words: str, forward: str = "") -> list[str]:
    """Return the command line of a session over a connection that is there; it can make none of its own.

    It runs `words`, or connects its standard input and output to `forward`, host:port as seen from there.
    """
    argv = [client, "-F", "/dev/null", "-T"]
    for option in ("BatchMode=yes", "ControlMaster=no", "RequestTTY=no", "ProxyCommand=exit 255", "LogLevel=ERROR"):
        argv += ["-o", option]
    return [*argv, "-S", str(socket), *(["-W", forward] if forward else []), "--", target.address, *words]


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
        credentials: Credentials | None = None,
        report: Report | None = None,
    ) -> None:
        super().__init__(fleet, settings or TargetResolver(fleet), credentials, report=report)
        self._host_keys = HostKeys(
            self._settings, self._credentials, lambda target: self._find_or_create_master(target).scan_host_key()
        )
        self._client = self._settings.client or find_ssh_client()
        if not self._client:
            raise InputError(
                _('[ssh] client = "openssh" in the inventory, but there is no `ssh` on this machine'),
                hint=_("install the OpenSSH client, or remove the line"),
            )
        self._sleep = sleep
        self._lock = threading.Lock()
        self._directory: Path | None = None
        self._masters: dict[Target, _Master] = {}

    def close(self) -> None:
        """Drop every connection, and remove the sockets. Can be called twice."""
        self._silent.close()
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
        target = self._settings.resolve_target(host)
        master = self._find_or_create_master(target)
        reuse_session = streams.get("source") is None  # input that a command leaves unread must not run as a script
        with master.turn:
            while True:
                wire = (master.take_idle_session(shell) if reuse_session else None) or self._start_shell(
                    host, master, commands, shell
                )
                conversation = Conversation(
                    host=host.name,
                    wire=wire,
                    commands=commands,
                    shell=shell,
                    user=target.user,
                    start_limit=target.session_timeout + shell.timeout,
                    stretch=target.timeout_factor,
                    fresh=not wire.used,
                    keep=reuse_session,
                    **streams,
                )
                try:
                    with master.count_session():
                        results = conversation.run()
                except ShellGone:
                    wire.kill()
                    continue
                except BaseException:
                    wire.kill()
                    raise
                if reuse_session and all(result.exit_code != TIMED_OUT for result in results):
                    master.store_idle_session(shell, wire)
                else:
                    wire.finish()
                return results

    def _forward(self, gateway: Target, target: Target) -> ProxySocket | None:
        master = self._masters.get(gateway)
        if master is None or not master.is_alive:
            return None
        return ProxySocket(master.build_forward_command(target))

    def _find_or_create_master(self, target: Target) -> _Master:
        """Return the connection to a server, not made yet; it is the one that those behind it share."""
        gateway = self._find_or_create_master(target.gateway) if target.gateway is not None else None
        with self._lock:
            if self._directory is None:
                self._directory = make_socket_directory()
            if target not in self._masters:
                socket = self._directory / str(len(self._masters))
                self._masters[target] = _Master(
                    target,
                    socket,
                    gateway,
                    client=self._client,
                    config=self._settings.config,
                    credentials=self._credentials,
                    host_keys=self._host_keys,
                )
            return self._masters[target]

    def _start_shell(self, host: Host, master: _Master, commands: list[Command], shell: LoginShell) -> ProcessWire:
        """Start `sh` in a session. Nothing runs before it responds, so this can be retried."""
        again, waits = True, iter(limits.SESSION_PAUSES)
        while True:
            socket = master.ensure_connected()
            argv = build_session_argv(self._client, master.target, socket, *shell.words)
            limit = master.target.session_timeout + shell.timeout
            record_connection_stage(host.name, Reach.LOGIN)
            try:
                return start_ssh_shell(argv, shell, master.target, self._credentials, limit)
            except BulkUnavailable as error:
                if openssh_errors.is_refused_session(error.err):
                    master.close_idle_sessions()  # idle shells may have all the sessions that there are
                    pause = next(waits, None)
                    if pause is None and not master.is_in_use:
                        raise failures.session_refused_error(master.target, _("too many open sessions")) from error
                    self._sleep(pause or limits.SESSION_PAUSES[-1])
                elif error.status == CONNECTION_LOST and again and not master.is_alive:
                    again = False  # it had died since the last batch; nothing was sent
                else:
                    raise self._build_shell_start_error(host, master.target, error, commands, shell, limit) from error

    def _build_shell_start_error(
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
                return root_shell_timeout_error(host.name, target.user, commands, limit, shell)
            return failures.session_timeout_error(target, limit)
        if error.status == CONNECTION_LOST or error.status < 0:
            reason = _("the login worked, but the connection ended before a session opened. Nothing was run")
            return failures.with_banner(
                Unreachable(host.name, reason, hint=failures.connect_timeout_advice(target)), error.out
            )
        stderr = error.err or error.out
        return shell_start_error(host.name, target.user, error.status, stderr, shell)


class _Repeat(Exception):
    """A login has failed in a way that a second connection may not."""

    def __init__(self, failure: RemoteError) -> None:
        super().__init__(failure.message)
        self.failure = failure


class _Master:
    """One connection, opened on first use and reopened after a failure. `turn` limits its sessions."""

    def __init__(
        self,
        target: Target,
        socket: Path,
        gateway: _Master | None,
        *,
        client: str,
        config: str | None,
        credentials: Credentials,
        host_keys: HostKeys,
    ) -> None:
        self._credentials = credentials
        self._host_keys = host_keys
        self._without_keys = False
        self.target = target
        self.turn = threading.Semaphore(_AT_ONCE)
        self._socket = socket
        self._gateway = gateway
        self._client = client
        self._config = config
        self._timeout = target.connect_timeout
        self._opening = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._sessions = 0
        self._count = threading.Lock()
        self._idle: list[tuple[LoginShell, ProcessWire]] = []
        self._closed = False

    @property
    def is_alive(self) -> bool:
        return self._process is not None and self._process.poll() is None and self._socket.exists()

    @property
    def is_in_use(self) -> bool:
        """Whether a session is under way on it."""
        return self._sessions > 0

    @contextmanager
    def count_session(self) -> Iterator[None]:
        """Count a session while it is under way."""
        with self._count:
            self._sessions += 1
        try:
            yield
        finally:
            with self._count:
                self._sessions -= 1

    def take_idle_session(self, shell: LoginShell) -> ProcessWire | None:
        """Return an idle session whose `sh` still responds, or None."""
        while True:
            with self._count:
                found = next((each for each in self._idle if each[0] == shell), None)
                if found is None:
                    return None
                self._idle.remove(found)
            try:
                found[1].await_shell(self.target.login_timeout)
            except BulkUnavailable:  # it had died since; nothing was sent
                found[1].kill()
            else:
                return found[1]

    def store_idle_session(self, shell: LoginShell, wire: ProcessWire) -> None:
        """Keep a session for the next batch in such a shell."""
        wire.used = True
        with self._count:
            self._idle.append((shell, wire))

    def close_idle_sessions(self) -> None:
        with self._count:
            idle, self._idle = self._idle, []
        for __, wire in idle:
            wire.finish()

    def ensure_connected(self) -> Path:
        """Return the socket of the connection, made now if there is none that lives."""
        with self._opening:
            if not self.is_alive:
                self._stop_process()
                record_connection_stage(self.target.label, Reach.NOTHING)
                self._connect()
            return self._socket

    def close(self) -> None:
        """End the connection for good, and with it the sessions on it."""
        self._closed = True
        self._stop_process()

    def scan_host_key(self) -> HostKey | None:
        """Return the key of a server for which none is known. Nothing is sent to it."""
        file = self._socket.with_suffix(".shown")
        scanner = _Master(
            self.target,
            self._socket.with_suffix(".s"),
            self._gateway,
            client=self._client,
            config=self._config,
            credentials=self._credentials,
            host_keys=self._host_keys,
        )
        with suppress(LoginFailed, _Repeat):  # which is how a scan ends
            scanner._attempt_login((*_SCANNING, f"UserKnownHostsFile={quote_config_path(file)}"))
        scanner.close()
        words = file.read_text().split() if file.exists() else []
        return HostKey(words[1], base64.b64decode(words[2]), "") if len(words) >= 3 else None

    def _connect(self) -> None:
        self._prepare_proxy_command()  # a jump host's key is confirmed by its own connection
        try:
            self._log_in()
            return
        except HostKeyProblem as error:
            failure = error
        self._host_keys.confirm_unknown_key(self.target, self._add_scanned_key_to_error(failure))
        self._log_in()

    def _log_in(self) -> None:
        """Start the master. That is repeated once if the server hangs up before it has judged a password."""
        try:
            self._attempt_login()
        except _Repeat:
            try:
                self._attempt_login()
            except _Repeat as repeat:
                raise repeat.failure from None

    def _build_argv(self, overrides: Sequence[str]) -> list[str]:
        """Return the master's command line. The options in `overrides` override all others."""
        target = self.target
        if line := self._host_keys.format_accepted_key_line(target):  # known_hosts may not be writable
            accepted = self._socket.with_suffix(".known")
            accepted.write_text(line + "\n")
            target = replace(target, known_hosts=(*target.known_hosts, accepted), own_known_hosts=True)
        client, *rest = build_master_argv(
            self._client, self._config, target, self._socket, self._prepare_proxy_command(), self._timeout
        )
        if target is not self.target:  # of several such options only the first counts
            overrides = (*overrides, "UserKnownHostsFile=" + " ".join(map(quote_config_path, target.known_hosts)))
        return [client, *(word for option in overrides for word in ("-o", option)), *rest]

    def _attempt_login(self, options: Sequence[str] = ()) -> None:
        if self._closed:
            raise Unreachable(self.target.label, _("the connection was closed"), hint=_("run it again"))
        self._prepare_proxy_command()  # before the dialogue, whose clock must not count the jump host's login
        with (
            tempfile.TemporaryFile() as stderr_file,
            self._credentials.open_dialogue(batch_mode=self.target.batch_mode) as dialogue,
            serve_askpass(self.target, dialogue) as askpass,
        ):
            dialogue.banner = lambda: openssh_errors.parse_server_banner(_read_log_tail(stderr_file))
            first = [*options, *(["PubkeyAuthentication=no"] if self._without_keys else [])]
            first += ["LogLevel=DEBUG1", format_keepalive_option(self.target)]  # that level shows how far it gets
            if askpass is not None:
                # ssh's own timeout would count the time for typing a ProxyCommand's password.
                first += [*_ASKING, *(["ConnectTimeout=0"] if self.target.proxy_command else [])]
            try:
                self._process = subprocess.Popen(
                    ["/bin/sh", "-c", _WATCH, "sh", *self._build_argv(first)],
                    env=askpass.environment if askpass is not None else None,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=stderr_file,
                    start_new_session=True,  # Ctrl-C is ours to handle
                )
            except OSError as error:
                raise InputError(
                    _("{argv} cannot be run: {reason}", argv=self._client, reason=error.strerror)
                ) from error
            try:
                self._await_login(self._process, stderr_file, dialogue, askpass)
            except RemoteError as error:
                raise failures.with_banner(error, dialogue.banner()) from error
            finally:
                log = _read_log_tail(stderr_file)
                is_own = _has_host_itself_answered(self.target, log)
                record_connection_stage(
                    self.target.label, openssh_errors.parse_connection_stage(log), is_certain=is_own
                )
                logging.getLogger(f"{WIRE_LOG}.{self.target.label}").debug("%s", openssh_errors.redact_commands(log))

    def _await_login(
        self, process: subprocess.Popen[bytes], stderr_file: IO[bytes], dialogue: Dialogue, askpass: Askpass | None
    ) -> None:
        """Wait until the master has logged in: then its socket is there."""
        while not self._socket.exists():
            if askpass is not None and askpass.unanswered.is_set():
                self._stop_process()
                if askpass.asked_by_proxy:
                    raise failures.no_proxy_password_error(self.target)
                raise failures.no_password_error(self.target, self._credentials, expired=dialogue.password_expired)
            if process.poll() is not None:
                self._stop_process()
                log = _read_log_tail(stderr_file)
                barred = sshd_penalty_error(self.target, parse_pre_version_banner(log))
                raise barred or self._build_login_error(openssh_errors.strip_debug_lines(log), dialogue)
            if dialogue.elapsed_seconds > self._timeout + self.target.login_timeout:
                self._stop_process()
                if openssh_errors.parse_connection_stage(_read_log_tail(stderr_file)) is Reach.SERVER:
                    raise failures.login_timeout_error(self.target)
                raise failures.no_banner_error(self.target, self._timeout)
            time.sleep(limits.MASTER_POLL)
        dialogue.mark_accepted()

    def _build_login_error(self, stderr: str, dialogue: Dialogue) -> Exception:
        """Return the error of a master that has exited, and tell the dialogue what became of its last answer."""
        error, account = openssh_errors.parse_ssh_error(self.target, stderr, self._timeout), self.target.account
        if dialogue.pending_account != account:
            dialogue.mark_accepted()  # ssh would have asked again for a passphrase or a jump host's password
        elif isinstance(error, LoginFailed):
            dialogue.mark_refused()
        elif dialogue.longest_wait > limits.LISTEN:  # LoginGraceTime has ended meanwhile
            dialogue.mark_unsent()
            return _Repeat(failures.with_banner(error, dialogue.banner()))
        if not isinstance(error, LoginFailed):
            return error
        if self._credentials.was_refused(account) or openssh_errors.offers_password(stderr):
            return failures.no_password_error(self.target, self._credentials, error)
        if (
            openssh_errors.has_too_many_auth_failures(stderr)
            and dialogue.can_answer(account)
            and not self._without_keys
        ):
            self._without_keys = True  # sshd may take a password from a connection that offers no keys
            return _Repeat(error)
        return error

    def _add_scanned_key_to_error(self, error: HostKeyProblem) -> HostKeyProblem:
        """Return the error with the offered host key. ssh prints that only when verbose, so it is run again."""
        with suppress(subprocess.TimeoutExpired, OSError, HostKeyProblem):
            trust = self._host_keys.find_host_keys(self.target)
            more = subprocess.run(
                self._build_argv(["LogLevel=DEBUG1"]),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=2 * self._timeout,
                check=False,
                start_new_session=True,  # a ProxyCommand must not ask on the terminal
            )
            shown = openssh_errors.parse_server_host_key(more.stderr.decode("utf-8", "replace"))
            if shown is not None and more.returncode != 0:
                return failures.untrusted_host_key_error(self.target, shown, trust)
        return error

    def _prepare_proxy_command(self) -> str:
        """Return the ProxyCommand over the jump host's connection, which is made before; "" if there is none."""
        if self._gateway is None:
            return ""
        try:
            self._gateway.ensure_connected()
        except RemoteError as error:
            raise type(error)(
                self.target.label, _("its {gateway_error}", gateway_error=error.message), hint=error.hint
            ) from error
        return self._gateway.build_forward_command(self.target).replace("%", "%%")

    def build_forward_command(self, target: Target) -> str:
        """Return the command that connects its standard input and output to a server behind this one."""
        address = f"[{target.address}]" if ":" in target.address else target.address
        return shlex.join(
            build_session_argv(self._client, self.target, self._socket, forward=f"{address}:{target.port}")
        )

    def _stop_process(self) -> None:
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


def _has_host_itself_answered(target: Target, log: str) -> bool:
    """Return whether ssh's log shows an answer of the host itself. A proxy or jump host on the way has errors of its own."""
    if "Remote protocol version" in log:
        return True
    if target.is_tunnelled:
        return False
    return "banner line" in log or (target.gateway is None and "Connection refused" in log)


def _read_log_tail(log: IO[bytes]) -> str:
    """Return the end of ssh's stderr. It does not seek, because ssh writes at the same place of the same open file."""
    if log.closed:
        return ""
    size = os.fstat(log.fileno()).st_size
    return os.pread(log.fileno(), _LOG_SIZE, max(0, size - _LOG_SIZE)).decode("utf-8", "replace")


def make_socket_directory() -> Path:
    """Make a directory of mode 0700 whose path is short enough for sockets."""
    base = tempfile.gettempdir()
    path = tempfile.mkdtemp(prefix="fleetrecover-", dir=base if len(base) < _LONGEST_SOCKET else "/tmp")
    return Path(path)
