"""etcd's password: where it comes from, and the transport that hands it to the scripts that need it.

No `Command` holds the password, so no plan, journal, log or report can. A script refers to a shell variable instead, and
the assignment is put in front of it just before it is written to the remote shell's standard input.
"""

import getpass
import os
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import IO

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.model import Command, EtcdSettings, Host, Result, Transport
from fleetrecover.shell.etcdctl import LOGIN, WRONG_PASSWORD, is_denial
from fleetrecover.shell.syntax import sh
from fleetrecover.util.files import read_text
from fleetrecover.util.secrets import register_secrets

_SOURCES = _("set ETCDCTL_USER=NAME:PASSWORD, or ETCDCTL_PASSWORD, or password_file under [etcd] in the inventory")


def format_password_prompt(user: str | None) -> str:
    return _("Password of etcd user {user}: ", user=user)


def read_password(settings: EtcdSettings) -> str:
    """Return the password of `settings.user` from its file, else the environment, else a prompt. Raises InputError."""
    name, __, password = os.environ.get("ETCDCTL_USER", "").partition(":")
    password = (os.environ.get("ETCDCTL_PASSWORD") or password) if name in ("", settings.user) else ""
    if settings.password_file is not None:
        password = read_text(settings.password_file, bounds.INVENTORY_FILE).rstrip("\r\n")
    elif not password and sys.stdin.isatty():
        try:
            password = getpass.getpass(format_password_prompt(settings.user))
        except EOFError:
            password = ""
    if not password:
        raise InputError(_("etcd user {user} has no password", user=settings.user), hint=_SOURCES)
    if any(letter in password for letter in "\0\n"):
        raise InputError(
            _("the password of etcd user {user} must be one line of text", user=settings.user), hint=_SOURCES
        )
    return password


class LoginTransport:
    """Wraps a transport, and defines the login for each script that refers to it.

    The login may be given later, over the same connections. `was_denied` says whether etcd has asked for one.
    """

    def __init__(self, inner: Transport, user: str = "", password: str = "") -> None:
        self._inner = inner
        self.was_denied = False
        self.set_login(user, password)

    def set_login(self, user: str, password: str) -> None:
        """Use this login from now on, and keep the password out of all output."""
        register_secrets(password)
        self._user = user
        self._login = f"{user}:{password}"

    def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
        """See Transport. Also raises InputError if etcd rejects the password, which no retry can fix."""
        results = self._inner.batch(host, [self._with_login(command) for command in commands])
        return [
            self._check_and_redact_result(host, command, result)
            for command, result in zip(commands, results, strict=True)
        ]

    def _with_login(self, command: Command) -> Command:
        if f"${LOGIN}" not in command.script:
            return command
        return replace(command, script=sh(t"{LOGIN}={self._login}", command.script), shown=command.display_text)

    def _check_and_redact_result(self, host: Host, command: Command, result: Result) -> Result:
        if f"${LOGIN}" not in command.script:
            if result.stderr and "etcdctl" in command.script and is_denial(result.error_text):
                self.was_denied = True
            return result
        if WRONG_PASSWORD in result.error_text:
            raise InputError(
                _("{host}: etcd rejected the password of user {user}", host=host.name, user=self._user), hint=_SOURCES
            )
        # etcdctl quotes its environment in some errors and warnings.
        return replace(result, command=command, stderr=result.stderr.replace(os.fsencode(self._login), b"***"))

    def upload(
        self, host: Host, command: Command, source: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        return self._check_and_redact_result(
            host, command, self._inner.upload(host, self._with_login(command), source, progress)
        )

    def download(
        self, host: Host, command: Command, sink: IO[bytes], progress: Callable[[int], None] | None = None
    ) -> Result:
        return self._check_and_redact_result(
            host, command, self._inner.download(host, self._with_login(command), sink, progress)
        )

    def relay(
        self,
        source: Host,
        read: Command,
        destination: Host,
        write: Command,
        progress: Callable[[int], None] | None = None,
    ) -> tuple[Result, Result]:
        sent, taken = self._inner.relay(source, self._with_login(read), destination, self._with_login(write), progress)
        return self._check_and_redact_result(source, read, sent), self._check_and_redact_result(
            destination, write, taken
        )

    def close(self) -> None:
        self._inner.close()
