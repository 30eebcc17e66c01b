"""SSH through Fabric, with strict host key checks and a timeout on every wait.

This overrides Fabric's defaults, which accept any host key, let one silent host hang everything, read standard input,
poll every 10 ms, and reread known_hosts for each host.
"""

import getpass
import io
import logging
import os
import select
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from typing import Any

import paramiko
from fabric import Config, Connection

from fleetrecover import limits
from fleetrecover.errors import HostKeyProblem, LoginFailed, RemoteError, SudoFailed
from fleetrecover.language import _
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.remote import carrier, failures, handover, sockets
from fleetrecover.remote.askpass import Askpass, serve_askpass
from fleetrecover.remote.bulk import CONNECTION_LOST, BulkUnavailable, build_ssh_argv
from fleetrecover.remote.carrier import WIRE_LOG, Carrier, sshd_penalty_error
from fleetrecover.remote.config.resolve import find_ssh_client
from fleetrecover.remote.config.settings import Target, TargetResolver
from fleetrecover.remote.conversation import Conversation, ShellGone, Wire, shell_start_error
from fleetrecover.remote.credentials import Credentials, Dialogue, is_boot_message
from fleetrecover.remote.fanout import fan_out
from fleetrecover.remote.host_keys import HostKeys
from fleetrecover.remote.known_hosts import HostKey, Trust, fingerprint
from fleetrecover.remote.login import Keys, Login
from fleetrecover.remote.reach import Reach, Report, record_connection_stage, track_connection_attempt
from fleetrecover.remote.sudo import start_ssh_shell, start_sudo_with_password
from fleetrecover.shell.base import SIGNALLED, TIMED_OUT
from fleetrecover.shell.login_shell import SUDO_WITH_PASSWORD, LoginShell

_LOG = logging.getLogger(__name__)
# Without a handler of its own, Paramiko's log would go to stderr through logging's last resort.
logging.getLogger(WIRE_LOG).addHandler(logging.NullHandler())

_AT_ONCE = 3
"""The most connections per host. More than one keeps a slow batch from blocking others."""
_RECEIVE = 1 << 20
_GREETING = 256
_AHEAD = 1 << 16
_NEVER = 1 << 62
_GLOBAL_REQUEST = b"\x50"  # RFC 4254, 4
_CIPHERS = ("aes128-gcm@openssh.com", "aes256-gcm@openssh.com")


class SshTransport(Carrier):
    """Runs commands on a cluster's hosts. Implements `model.Transport` and is thread-safe.

    `sleep` is used while a server has no free session. `bulk_client` is the `ssh` for bulk data: None searches for it,
    and "" disables it. Without `credentials`, only keys without a passphrase and the agent are used.
    """

    def __init__(
        self,
        fleet: Fleet,
        *,
        settings: TargetResolver | None = None,
        sleep: Callable[[float], None] = time.sleep,
        bulk_client: str | None = None,
        credentials: Credentials | None = None,
        report: Report | None = None,
    ) -> None:
        super().__init__(fleet, settings or TargetResolver(fleet), credentials, report=report)
        _ensure_user_name()
        self._sleep = sleep
        self._client = find_ssh_client() if bulk_client is None else bulk_client
        self._lock = threading.Lock()
        self._freed = threading.Condition(self._lock)
        self._links: dict[Target, list[_Link]] = {}
        self._keys = Keys()
        self._host_keys = HostKeys(self._settings, self._credentials, self._scan_host_key)
        self._greetings: dict[str, _Greeting] = {}
        self._handover: handover.Handover[_Link] = handover.current_handover()
        self._handover.resolve = self._settings.resolve_target

    def connect_in_background(self, hosts: Iterable[Host]) -> None:
        """Start connecting in the background. Each host's first request waits for its connection and gets its error."""
        wanted = tuple(hosts)
        self._greetings.update({host.name: _Greeting() for host in wanted})

        def connect_host(host: Host) -> None:
            self._greetings[host.name].run_attempt(lambda: self._connect_and_start_shell(host))

        threading.Thread(target=fan_out, args=(wanted, connect_host), name="greetings", daemon=True).start()

    def _connect_and_start_shell(self, host: Host) -> None:
        link = self._acquire_link(self._settings.resolve_target(host))
        try:
            with track_connection_attempt(link.target, self._report):
                link.ensure_shell(
                    SUDO_WITH_PASSWORD if self._shells.needs_sudo_password(host) else self._shells.default_shell
                )
        finally:
            self._release_link(link)

    def close(self) -> None:
        """Drop every connection. Can be called twice; a batch that is under way ends with OutcomeUnknown."""
        self._silent.close()
        with self._lock:
            if self._handover.collects:
                self._handover.store_links(self._links)
                self._links = {}
            links = [link for several in self._links.values() for link in several]
        # Those behind a gateway first.
        for link in sorted(links, key=lambda link: link.target.gateway is None):
            link.close()

    def _transfer(self, host: Host, command: Command, shell: LoginShell, *, bulk: bool, **streams: Any) -> Result:
        """Run one command with its streams, through the ssh client if it is for bulk and there is one that works."""
        # ssh would have to log in again, and a secret that it lacks counts as a failed login.
        if bulk and self._client and not self._needs_secret(self._settings.resolve_target(host)):
            try:
                return self._transfer_via_ssh_client(host, command, shell, streams)
            except BulkUnavailable as error:
                # Nothing was run. Paramiko does it, or says exactly why it cannot be done.
                _LOG.debug("%s: the ssh client cannot be used: %s", host.name, error)
        return self._converse(host, [command], shell, **streams)[0]

    def _needs_secret(self, target: Target) -> bool:
        """Return whether the login to a target or one of its jump hosts has needed a password or another answer."""
        with self._lock:
            return any(link.answered for hop in (*target.gateways, target) for link in self._links.get(hop, ()))

    def _transfer_via_ssh_client(
        self, host: Host, command: Command, shell: LoginShell, streams: Mapping[str, Any]
    ) -> Result:
        target = self._settings.resolve_target(host)
        argv = build_ssh_argv(self._client, target, target.connect_timeout, *shell.words)
        wire = start_ssh_shell(argv, shell, target, self._credentials, 2 * target.login_timeout + shell.timeout)
        try:
            results = self._build_conversation(host, target, wire, [command], shell, streams).run()
            wire.finish()
        except BaseException:
            wire.kill()
            raise
        return results[0]

    def _converse(self, host: Host, commands: list[Command], shell: LoginShell, **streams: Any) -> list[Result]:
        if host.name in self._greetings:
            self._greetings[host.name].wait_for_attempt()
        target = self._settings.resolve_target(host)
        link = self._acquire_link(target, by_the_way=all(command.by_the_way for command in commands))
        try:
            if streams.get("source") is not None:
                return self._run_in_separate_shell(host, link, commands, shell, streams)
            while True:
                wire = link.ensure_shell(shell)
                more = {**streams, "fresh": not wire.used, "keep": True}
                if not wire.used:
                    record_connection_stage(host.name, Reach.LOGIN)
                wire.used = True
                with suppress(ShellGone):
                    results = self._build_conversation(host, target, wire, commands, shell, more).run()
                    if any(result.exit_code == TIMED_OUT for result in results):
                        link.close_cached_shell()  # what could not be killed there may still print
                    return results
                link.close_cached_shell()
        except SudoFailed:
            link.close_cached_shell()  # the connection is sound, and a new one may cost the operator a one-time code
            raise
        except BaseException:
            # Whatever it was, the channel is in an unknown state; the next batch makes a new connection.
            link.disconnect()
            raise
        finally:
            self._release_link(link)

    def _run_in_separate_shell(
        self, host: Host, link: _Link, commands: list[Command], shell: LoginShell, streams: Mapping[str, Any]
    ) -> list[Result]:
        """Run in a separate `sh`, so that input which the command leaves unread cannot run as a script."""
        wire = link.start_shell(shell)
        results = self._build_conversation(host, link.target, wire, commands, shell, streams).run()
        wire.finish()
        return results

    def _build_conversation(
        self,
        host: Host,
        target: Target,
        wire: Wire,
        commands: list[Command],
        shell: LoginShell,
        streams: Mapping[str, Any],
    ) -> Conversation:
        return Conversation(
            host=host.name,
            wire=wire,
            commands=commands,
            shell=shell,
            user=target.user,
            start_limit=target.session_timeout + shell.timeout,
            stretch=target.timeout_factor,
            **streams,
        )

    def _acquire_link(self, target: Target, *, by_the_way: bool = False) -> _Link:
        """Return a link with `busy` acquired: a free one, or else a new one, or else the next that is released.

        If the caller's request or a blocking one is `by_the_way`, wait briefly before opening a new link.
        """
        first, deadline = self._find_or_create_link(target), time.monotonic() + limits.BY_THE_WAY
        with self._freed:
            links = self._links[target]
            while True:
                for link in links:
                    if link.busy.acquire(blocking=False):
                        link.by_the_way = by_the_way
                        return link
                should_wait = (by_the_way or any(link.by_the_way for link in links)) and time.monotonic() < deadline
                if len(links) < _AT_ONCE and not should_wait:
                    links.append(first.clone_unconnected())
                else:
                    # closing a link does not notify, so the wait has a timeout
                    self._freed.wait(deadline - time.monotonic() if should_wait else limits.LISTEN)

    def _release_link(self, link: _Link) -> None:
        with self._freed:
            link.busy.release()
            self._freed.notify_all()

    def _find_or_create_link(self, target: Target) -> _Link:
        """Return the first link to a server; it is the one that connections through a gateway share."""
        failures.refuse_openssh_only_settings(target)
        gateway = self._find_or_create_link(target.gateway) if target.gateway else None
        with self._lock:
            if target not in self._links:
                # An unreadable known_hosts is reported before anything is connected to.
                self._host_keys.find_host_keys(target)
                self._links[target] = self._handover.take_links(target) or [
                    _Link(
                        target,
                        host_keys=self._host_keys,
                        credentials=self._credentials,
                        keys=self._keys,
                        gateway=gateway,
                        sleep=self._sleep,
                        early=self._handover.take_early_connection(target),
                    )
                ]
            return self._links[target][0]

    def _forward(self, gateway: Target, target: Target) -> paramiko.Channel | None:
        return self._find_or_create_link(gateway).open_forward_channel(target)

    def _scan_host_key(self, target: Target) -> HostKey | None:
        return self._find_or_create_link(target).clone_unconnected().scan_host_key()


def _ensure_user_name() -> None:
    """Name a UID that is not in /etc/passwd, as in a pod with `runAsUser`. Fabric and Paramiko fail without a name."""
    try:
        getpass.getuser()
    except OSError:
        os.environ["LOGNAME"] = str(os.getuid())


class _Greeting:
    """A connection attempt that starts before the first request."""

    def __init__(self) -> None:
        self._ended = threading.Event()
        self._error: BaseException | None = None

    def run_attempt(self, connect: Callable[[], None]) -> None:
        """Connect, and store any error for `wait_for_attempt`."""
        try:
            connect()
        except BaseException as error:
            self._error = error
        finally:
            self._ended.set()

    def wait_for_attempt(self) -> None:
        """Wait for the attempt. Raises its error only once, so that a later request reconnects."""
        self._ended.wait()
        error, self._error = self._error, None
        if error is not None:
            raise error


class _Link:
    """One SSH connection, opened on first use and reopened after a failure. `busy` is held while it is in use.

    It reuses one `sh` for all batches, so a batch costs one round trip and a slow login is paid for once. If the login of
    the `first` link to the server needed an answer, this one shares its connection: another login may cost a one-time code.
    """

    def __init__(
        self,
        target: Target,
        *,
        host_keys: HostKeys,
        credentials: Credentials,
        keys: Keys,
        gateway: _Link | None,
        sleep: Callable[[float], None],
        first: _Link | None = None,
        early: Future[sockets.QuickSocket] | None = None,
    ) -> None:
        self.target = target
        self.busy = threading.Lock()
        self.by_the_way = False  # of what it was last claimed for
        self._host_keys = host_keys
        self._credentials = credentials
        self._keys = keys
        self._gateway = gateway
        self._first = first
        self._early = early  # a TCP connection that was begun for its first login
        self._timeout = target.connect_timeout
        self._sleep = sleep
        self._opening = threading.Lock()
        self._connection: Connection | None = None
        self._server: OfferedTransport | None = None
        self._policy: KnownKeysOnly | None = None
        self.answered = False  # whether a login has needed a password, a passphrase or another answer
        self._cached_shell: tuple[LoginShell, _ChannelWire] | None = None

    def clone_unconnected(self) -> _Link:
        """Return one more link to the same server, not connected yet."""
        return _Link(
            self.target,
            host_keys=self._host_keys,
            credentials=self._credentials,
            keys=self._keys,
            gateway=self._gateway,
            sleep=self._sleep,
            first=self,
        )

    def scan_host_key(self) -> HostKey | None:
        """Return the key of a server for which none is known. Nothing is sent to it."""
        gateway = self._open_gateway()
        with suppress(HostKeyProblem), self._credentials.open_dialogue(batch_mode=self.target.batch_mode) as dialogue:
            self._open_connection(Login(self.target, self._keys), gateway, dialogue, Trust())
        return self._policy.shown if self._policy is not None else None

    def open_forward_channel(self, target: Target) -> paramiko.Channel | None:
        """Return a channel to a server behind this one; None if this one is not connected. Raises OSError."""
        connection = self._connection
        if connection is None or not self._seems_alive():
            return None
        try:
            return connection.transport.open_channel(
                "direct-tcpip", (target.address, target.port), ("", 0), timeout=self._timeout
            )
        except (paramiko.SSHException, EOFError) as error:
            raise OSError(str(error)) from error

    def ensure_connected(self) -> Connection:
        """Return the connection, made now if there is none that lives."""
        with self._opening:
            if self._connection is None or _is_connection_dead(self._connection, self.target.timeout_factor):
                self.disconnect()
                record_connection_stage(self.target.label, Reach.NOTHING)
                self._connection = self._shared_link.ensure_connected() if self._shared_link else self._connect()
                record_connection_stage(self.target.label, Reach.LOGIN)
            return self._connection

    @property
    def _shared_link(self) -> _Link | None:
        """The link whose connection this one shares."""
        return self._first if self._first is not None and self._first.answered else None

    def disconnect(self) -> None:
        """Close the connection, if there is one."""
        connection, self._connection, self._cached_shell = self._connection, None, None
        if connection is not None:
            # Connection.close() leaves a client alone that is half open.
            connection.client.close()

    def close(self) -> None:
        """Close the connection. A shell from the container runtime exits first, so that its container is removed."""
        if self._cached_shell is not None and self._cached_shell[0].engine_cli and self.busy.acquire(blocking=False):
            try:
                self.close_cached_shell()
            finally:
                self.busy.release()
        self.disconnect()

    def ensure_shell(self, shell: LoginShell) -> _ChannelWire:
        """Return the cached shell if it matches and is alive, or else start a new one."""
        if (
            self._cached_shell is not None
            and self._cached_shell[0] == shell
            and self._seems_alive()
            and not self._cached_shell[1].closed
        ):
            return self._cached_shell[1]
        self.close_cached_shell()
        self._cached_shell = shell, self.start_shell(shell)
        return self._cached_shell[1]

    def start_shell(self, shell: LoginShell) -> _ChannelWire:
        """Start a shell in a new channel, and give sudo its password if it is one that asks."""

        def start() -> _ChannelWire:
            return _ChannelWire(self.exec_in_new_channel(" ".join(shell.words)))

        if shell != SUDO_WITH_PASSWORD:
            return start()
        try:
            return start_sudo_with_password(
                start, self.target, self._credentials, self.target.session_timeout, run=self._run_in_new_session
            )
        except BulkUnavailable as error:
            if error.status is None:
                raise failures.session_timeout_error(self.target, self.target.session_timeout) from error
            if error.status == CONNECTION_LOST:
                raise failures.session_refused_error(self.target, str(error)) from error
            raise shell_start_error(self.target.label, self.target.user, error.status, error.err, shell) from error

    def _run_in_new_session(self, line: str) -> None:
        """Run a command line in another session of the open connection, and wait for it. Raises OSError."""
        connection = self._connection
        if connection is None:
            raise ConnectionError
        limit = self.target.session_timeout
        try:
            with self._close_on_timeout(connection, limit), connection.transport.open_session(timeout=limit) as channel:
                channel.exec_command(line)
                channel.recv_exit_status()
        except (paramiko.SSHException, EOFError) as error:
            raise OSError(str(error)) from error

    def close_cached_shell(self) -> None:
        """End the cached `sh`, if there is one."""
        kept, self._cached_shell = self._cached_shell, None
        if kept is not None:
            kept[1].end()
            kept[1].finish()

    def _seems_alive(self) -> bool:
        """Return whether the connection looks alive. If not, a new channel is opened first, so a failure sends nothing."""
        transport = self._connection.transport if self._connection is not None else None
        if transport is None or not transport.is_active() or transport.sock.ended:
            return False
        return bool(time.monotonic() - transport.sock.last < limits.KEEPALIVE + limits.SIGN_DELAY)

    def exec_in_new_channel(self, shell: str) -> paramiko.Channel:
        """Open a channel and start `shell` in it; the script has not been sent yet, so this may be tried twice."""
        earlier = self._connection
        connection = self.ensure_connected()
        # PAM opens its session once for a connection. An older connection that hangs has probably died.
        is_new = connection is not earlier
        limit = self.target.session_timeout if is_new else self.target.login_timeout
        begun = time.monotonic()
        try:
            with self._close_on_timeout(connection, limit):
                channel = self._open_session(connection.transport, limit)
                channel.settimeout(limit)
                channel.exec_command(shell)
        except (paramiko.SSHException, EOFError, OSError) as error:
            is_refused = isinstance(error, paramiko.ChannelException)
            if is_refused and self._shared_link is not None:  # MaxSessions leaves no choice but another login
                self._first = self._connection = None
                return self.exec_in_new_channel(shell)
            self.disconnect()
            if not is_new and not is_refused:
                return self.exec_in_new_channel(shell)
            record_connection_stage(self.target.label, Reach.LOGIN)
            if time.monotonic() - begun >= limit:
                raise failures.session_timeout_error(self.target, limit) from error
            raise failures.no_session_error(self.target, error, limit) from error
        record_connection_stage(self.target.label, Reach.LOGIN)
        return channel

    def _open_session(self, transport: paramiko.Transport, timeout: float) -> paramiko.Channel:
        """Open a session channel. With MaxSessions 1 the server may need a moment to forget the last one."""
        for pause in limits.SESSION_PAUSES:
            try:
                return transport.open_session(timeout=timeout)
            except paramiko.ChannelException:
                self.close_cached_shell()  # it may have the only one that there is
                self._sleep(pause)
        return transport.open_session(timeout=timeout)

    def _connect(self) -> Connection:
        gateway = self._open_gateway()
        try:
            return self._log_in(gateway)
        except HostKeyProblem as error:
            self._host_keys.confirm_unknown_key(self.target, error)
        return self._log_in(self._open_gateway())

    def _log_in(self, gateway: Any, *, may_repeat: bool = True) -> Connection:
        """Connect and log in. That is repeated once if the server hangs up before it has judged a password."""
        with self._credentials.open_dialogue(batch_mode=self.target.batch_mode) as dialogue:
            login = Login(self.target, self._keys, dialogue)
            try:
                connection = self._open_connection(login, gateway, dialogue)
            except RemoteError as error:
                failure = error
            else:
                self.answered = self.answered or dialogue.answered
                return connection
        if login.wants_password and not login.again and not login.only_sha1 and isinstance(failure, LoginFailed):
            failure = failures.no_password_error(
                self.target, self._credentials, failure, expired=dialogue.password_expired
            )
        if login.old_for_certificate and isinstance(failure, LoginFailed):
            failure = failures.rsa_certificate_error(self.target, failure)
        failure = failures.with_banner(failure, dialogue.banner())
        if is_boot_message(dialogue.banner()):
            raise failure
        if may_repeat and login.again:
            return self._log_in(gateway, may_repeat=False)
        if may_repeat and login.cut_off and dialogue.can_answer(self.target.account):
            # sshd hangs up after a few keys. It may take a password from a connection that offers none.
            self._keys.useless.add(self.target)
            try:
                return self._log_in(gateway, may_repeat=False)
            except LoginFailed:
                self._keys.useless.discard(self.target)
                if self._credentials.was_refused(self.target.account):
                    raise
        raise failure

    def _open_connection(
        self, login: Login, gateway: Any, dialogue: Dialogue, trust: Trust | None = None
    ) -> Connection:
        connection = self._build_connection(login, gateway, trust)
        sock: sockets.QuickSocket | sockets.ProxySocket | None = None
        self._server = None
        try:
            with self._close_on_timeout(connection, self.target.login_timeout, dialogue):
                if connection.gateway is False:
                    sock = self._open_socket(dialogue)
                    connection.connect_kwargs["sock"] = sock
                self._set_timeouts(connection, max(0.1, self._timeout - dialogue.elapsed_seconds))
                connection.open()
        except RemoteError:
            connection.client.close()
            if sock is not None:
                sock.close()
            raise
        except (paramiko.SSHException, EOFError, OSError) as error:
            connection.client.close()
            proxy_output = sock.read_stderr() if isinstance(sock, sockets.ProxySocket) else ""
            if sock is not None:
                sock.close()
            raise self._build_connect_error(error, login, proxy_output, dialogue.elapsed_seconds) from error
        connection.connect_kwargs.pop("sock", None)
        _enable_keepalives(connection.transport)
        return connection

    def _build_connection(self, login: Login, gateway: Any, trust: Trust | None = None) -> Connection:
        """Return Fabric's connection, not open yet. Its Config is its own: one that threads share is a race."""
        connection = _Connection(
            host=self.target.address,
            user=self.target.user,
            port=self.target.port,
            gateway=gateway,
            forward_agent=False,
            config=Config(lazy=True, ssh_config=paramiko.SSHConfig()),
            connect_kwargs={
                "auth_strategy": login,
                "look_for_keys": False,
                "allow_agent": False,
                "transport_factory": self._build_paramiko_transport,
            },
        )
        self._policy = KnownKeysOnly(
            self.target, self._host_keys.find_host_keys(self.target) if trust is None else trust
        )
        connection.client.set_missing_host_key_policy(self._policy)
        connection.client.set_log_channel(f"{WIRE_LOG}.{self.target.label}")
        return connection

    def _set_timeouts(self, connection: Connection, seconds_left: float) -> None:
        connection.connect_timeout = seconds_left
        connection.connect_kwargs.update(
            banner_timeout=seconds_left, auth_timeout=self.target.login_timeout, channel_timeout=seconds_left
        )

    def _open_socket(self, dialogue: Dialogue) -> sockets.QuickSocket | sockets.ProxySocket:
        """Return what reaches the server where no jump host does: TCP, or the pipes of its ProxyCommand."""
        target = self.target
        if target.proxy_command is None:
            early, self._early = self._early, None
            return carrier.connect_to(target) if early is None else early.result()
        with serve_askpass(target, dialogue) as askpass:
            sock = sockets.ProxySocket(target.proxy_command, askpass.environment if askpass else None)
            if askpass is not None:
                self._await_proxy(sock, askpass, dialogue)
        return sock

    def _await_proxy(self, sock: sockets.ProxySocket, askpass: Askpass, dialogue: Dialogue) -> None:
        """Wait for the server's first byte while a ProxyCommand, such as `ssh -W`, may ask for a password."""
        poll = select.poll()
        poll.register(sock.fileno(), select.POLLIN)
        while dialogue.elapsed_seconds < self._timeout and not poll.poll(1000 * limits.GLANCE):
            if askpass.unanswered.is_set():
                sock.close()
                raise failures.no_proxy_password_error(self.target)
        if "Permission denied" in sock.read_stderr():
            dialogue.mark_refused()
        else:
            dialogue.mark_accepted()

    def _open_gateway(self) -> Any:
        """Return what Fabric takes as gateway: a connection that is open, or False for none."""
        if self._gateway is None:
            return False
        try:
            return self._gateway.ensure_connected()
        except RemoteError as error:
            raise type(error)(
                self.target.label, _("its {gateway_error}", gateway_error=error.message), hint=error.hint
            ) from error

    def _build_paramiko_transport(self, sock: Any, **options: Any) -> paramiko.Transport:
        """Make Paramiko's transport: ask for the kind of key that we know, use a fast cipher, never re-key.

        Re-keying in the middle of a bulk transfer can deadlock (paramiko#822); AES-GCM and AES-CTR are good for far
        more than what we move. Only this instance is changed.
        """
        record_connection_stage(self.target.label, Reach.PORT)
        transport = self._server = OfferedTransport(_Heard(sock), **options)
        transport.packetizer.REKEY_BYTES = _NEVER
        transport.packetizer.REKEY_PACKETS = 1 << 31
        wanted = transport.get_security_options()
        wanted.ciphers = _order_by_preference(_CIPHERS, wanted.ciphers)
        wanted.key_types = _order_by_preference(
            _list_signature_algorithms(self._host_keys.find_host_keys(self.target).key_types), wanted.key_types
        )
        return transport

    def _build_connect_error(self, error: Exception, login: Login, proxy_output: str, elapsed: float) -> RemoteError:
        has_spoken = self._server is not None and self._server.sock.has_spoken
        if self._server is not None and has_spoken:
            # A ProxyCommand or a tunnel may print its own errors where the server's greeting would be.
            is_own = bool(self._server.remote_version) or not self.target.is_tunnelled
            record_connection_stage(self.target.label, Reach.SERVER, is_certain=is_own)
        elif isinstance(error, ConnectionRefusedError):
            record_connection_stage(self.target.label, Reach.PORT, is_certain=True)
        if self._server is not None and (barred := sshd_penalty_error(self.target, self._server.sock.greeting)):
            return barred
        late = elapsed >= (self.target.login_timeout if has_spoken else self._timeout) - limits.GLANCE
        if late and has_spoken:
            return failures.login_timeout_error(self.target)
        if isinstance(error, paramiko.ssh_exception.IncompatiblePeer) and self._server is not None:
            return failures.no_common_algorithm_error(self.target, error, self._server)
        if (login.tried or login.wants_password or isinstance(error, paramiko.AuthenticationException)) and not late:
            refused = isinstance(error, paramiko.AuthenticationException)
            # else sshd hung up on us after too many keys
            why = (login.why or str(error)) if refused else (str(error) or _("the server closed the connection"))
            return failures.login_failed_error(
                self.target,
                login.tried,
                why,
                passed_over=login.describe_unusable_keys(),
                rsa_refused=login.rsa_refused,
                only_sha1=login.only_sha1,
            )
        if late and self._server is not None:
            return failures.no_banner_error(self.target, self._timeout, proxy_output)
        if late and not isinstance(error, TimeoutError):  # the jump host got no answer
            error = TimeoutError()
        return failures.unreachable_error(self.target, error, self._timeout, proxy_output)

    @contextmanager
    def _close_on_timeout(
        self, connection: Connection, limit: float, dialogue: Dialogue | None = None
    ) -> Iterator[None]:
        """Close the connection if what is inside takes longer than `limit` seconds, apart from a dialogue's waits.

        Some of Paramiko's waits have no timeout of their own, such as that for the reply to an exec request.
        """
        ended = threading.Event()

        def close_when_overdue() -> None:
            left = limit
            while not ended.wait(left):
                left = limit - dialogue.elapsed_seconds if dialogue is not None else 0
                if left <= 0:
                    connection.client.close()
                    return

        threading.Thread(target=close_when_overdue, name="connect timeout", daemon=True).start()
        try:
            yield
        finally:
            ended.set()


class _Connection(Connection):  # type: ignore[misc]
    """Fabric's Connection with plain attributes. Invoke's setter lists all attributes and merges its configuration again."""

    __setattr__ = object.__setattr__


class OfferedTransport(paramiko.Transport):  # type: ignore[misc]
    """Paramiko's transport, which records the server's algorithms for the error if none is supported."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self.offered: Mapping[str, list[str]] = {}
        super().__init__(*args, **options)

    def _really_parse_kex_init(self, message: Any, ignore_first_byte: bool = False) -> Any:
        parsed = super()._really_parse_kex_init(message, ignore_first_byte)
        if not ignore_first_byte and not self.offered:  # our own has the first byte
            self.offered = {key: list(value) for key, value in parsed.items() if isinstance(value, list)}
        return parsed

    def _send_user_message(self, data: Any) -> None:
        """Close the connection if a write finds it broken, as Paramiko does for a read. Its channels then report `closed`."""
        try:
            super()._send_user_message(data)
        except EOFError:
            self.close()


class _Heard:
    """A socket or gateway channel that records when data last arrived."""

    def __init__(self, sock: Any) -> None:
        self._sock = sock
        self._ahead = io.BytesIO()
        self.has_spoken = False
        self.greeting = ""  # the start of what the server has sent
        self.last = time.monotonic()

    def recv(self, size: int) -> bytes:
        """Receive, and note the moment. Paramiko asks for each packet in parts: all that has come is taken at once."""
        data = self._ahead.read(size)
        if not data:
            self._ahead = io.BytesIO(self._sock.recv(max(size, _AHEAD)))
            data = self._ahead.read(size)
        if data and not self.has_spoken:
            self.greeting = self._ahead.getvalue()[:_GREETING].decode("ascii", "replace")
        if data:
            self.has_spoken = True
            self.last = time.monotonic()
        return data

    @property
    def ended(self) -> bool:
        """Whether the other side has hung up, though nobody may have read that far yet."""
        if isinstance(self._sock, paramiko.Channel):  # through a gateway
            return bool(self._sock.closed or self._sock.eof_received or self._sock.get_transport().sock.ended)
        poll = select.poll()
        try:
            poll.register(self._sock.fileno(), getattr(select, "POLLRDHUP", 0))
        except OSError, ValueError:  # closed
            return True
        return bool(poll.poll(0))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._sock, name)


def _enable_keepalives(transport: paramiko.Transport) -> None:
    """Send a keepalive that requires a reply every few seconds.

    A hung server or gateway still acknowledges TCP, and Paramiko's own keepalive asks for no reply. Any reply counts,
    even a refusal.
    """

    server = weakref.proxy(transport)

    def send_keepalive() -> None:
        message = paramiko.Message()
        message.add_byte(_GLOBAL_REQUEST)
        message.add_string("keepalive@openssh.com")
        message.add_boolean(True)
        server._send_user_message(message)

    transport.packetizer.set_keepalive(limits.KEEPALIVE, send_keepalive)


def _is_connection_dead(connection: Connection, stretch: float) -> bool:
    """Return whether the connection has ended, or the server has been silent for too long."""
    return not connection.is_connected or time.monotonic() - connection.transport.sock.last > limits.NO_SIGN * stretch


class KnownKeysOnly(paramiko.RejectPolicy):  # type: ignore[misc]
    """Accepts a key that known_hosts has for this very host, and rejects all else.

    The client is given no keys of its own, so Paramiko asks this policy about every key: it knows of several keys of
    one kind, of @revoked, and of what to tell the operator.
    """

    def __init__(self, target: Target, trust: Trust) -> None:
        self._target = target
        self._trust = trust
        self.shown: HostKey | None = None

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        """Return if the key is known; else raise HostKeyProblem."""
        self.shown = HostKey(key.get_name(), key.asbytes(), "")
        if not self._trust.accepts(key.asbytes()):
            offered = getattr(client.get_transport(), "offered", {}).get("server_key_algo_list", ())
            shown = failures.ShownKey(key.get_name(), fingerprint(key.asbytes()))
            raise failures.untrusted_host_key_error(self._target, shown, self._trust, offered)


class _ChannelWire:
    """A Paramiko channel as a `Wire`. `used`: its `sh` has been fed something."""

    used = False

    def __init__(self, channel: paramiko.Channel) -> None:
        self._channel = channel
        self._signal = _Signal()
        channel.in_buffer.set_event(self._signal)
        channel.in_stderr_buffer.set_event(self._signal)

    @property
    def heard(self) -> float:
        return float(self._channel.get_transport().sock.last)

    @property
    def closed(self) -> bool:
        channel = self._channel
        ended = channel.closed or channel.eof_received
        return ended and not channel.recv_ready() and not channel.recv_stderr_ready()

    def read(self) -> Iterator[tuple[int, bytes]]:
        self._signal.reset()
        while self._channel.recv_ready():
            yield 1, self._channel.recv(_RECEIVE)
        while self._channel.recv_stderr_ready():
            yield 2, self._channel.recv_stderr(_RECEIVE)

    def write(self, data: bytes | memoryview) -> int:
        if not self._channel.send_ready():
            return 0
        try:
            return int(self._channel.send(bytes(data[:65536])))
        except OSError:  # closed meanwhile, which `closed` reports
            return 0

    def end(self) -> None:
        with suppress(OSError, EOFError, paramiko.SSHException):
            self._channel.shutdown_write()

    def wait(self, timeout: float, *, to_write: bool) -> None:
        if not to_write:
            self._signal.wait(timeout)
        elif not self._channel.send_ready():
            # Paramiko tells nobody when the window opens again.
            self._signal.wait(limits.FEW_PACKETS)

    def status(self) -> int | None:
        # The exit status may come a moment after the end of the output.
        self._channel.status_event.wait(limits.CLOSE)
        if self._channel.exit_status == -1:
            return SIGNALLED if self._channel.eof_received else None
        return int(self._channel.exit_status)

    def kill(self) -> None:
        """End a session in which no shell runs."""
        self.end()
        self.finish()

    def finish(self) -> None:
        """Wait until the server has closed the channel too: with MaxSessions 1 the next one is refused before."""
        until = time.monotonic() + limits.CLOSE
        while not self._channel.closed and time.monotonic() < until:
            self._signal.reset()
            if not self._channel.closed:
                self._signal.wait(limits.GLANCE)
        self._channel.close()


class _Signal(threading.Event):
    """An event that two buffers set and only the reader clears, so an empty buffer cannot hide the other's data."""

    def clear(self) -> None:
        """Do nothing: this is how a buffer says that it is empty."""

    def reset(self) -> None:
        """Make ready for the next wait; what comes from now on raises it."""
        super().clear()


def _order_by_preference(wanted: Sequence[str], available: Sequence[str]) -> list[str]:
    """Return the available algorithms, the wanted ones first."""
    chosen = [name for name in wanted if name in available]
    return chosen + [name for name in available if name not in chosen]


def _list_signature_algorithms(kinds: Sequence[str]) -> list[str]:
    """Return the signature algorithms for kinds of keys: an ssh-rsa key signs with SHA-2 today."""
    return [name for kind in kinds for name in (("rsa-sha2-512", "rsa-sha2-256") if kind == "ssh-rsa" else (kind,))]
