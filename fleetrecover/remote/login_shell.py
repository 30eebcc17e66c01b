"""Choose each host's shell: sudo's if the inventory says so, or else the login user's or root's through the container runtime.

A login that is not root and has no sudo is checked once per host for root access through the container runtime.
"""

import logging
import threading
from collections.abc import Callable

from fleetrecover.errors import FormatError, LoginFailed, OddAnswer, OutcomeUnknown
from fleetrecover.language import _
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.shell.login_shell import (
    PLAIN,
    SUDO,
    SUDO_WITH_PASSWORD,
    LoginShell,
    RootAccess,
    describe_engine_root_failure,
    probe_root_access,
    probe_root_via_engine,
    root_shell_via_engine,
    unprivileged_shell,
)

_LOG = logging.getLogger(__name__)

Ask = Callable[[Host, Command, LoginShell], Result]
"""Runs one command on a host in that shell."""


class LoginShells:
    """The shell for each host. `user_of` returns a host's login user. Thread-safe.

    `has_password` says whether a prompt of a host's sudo could be answered.
    """

    def __init__(
        self,
        fleet: Fleet,
        user_of: Callable[[Host], str],
        ask: Ask,
        *,
        has_password: Callable[[Host], bool] = lambda __: False,
    ) -> None:
        self._has_password = has_password
        self._fleet = fleet
        self._user_of = user_of
        self._ask = ask
        self._lock = threading.Lock()
        self._each: dict[str, threading.Lock] = {}
        self._found: dict[str, LoginShell] = {}

    @property
    def default_shell(self) -> LoginShell:
        """The shell for a host's first request, if no password is available."""
        return SUDO if self._fleet.ssh.sudo else PLAIN

    def choose_shell(self, host: Host) -> LoginShell:
        """Return the host's shell, detecting it on first use. Raises the RemoteError of that probe."""
        if self._fleet.ssh.sudo:
            return SUDO_WITH_PASSWORD if self.needs_sudo_password(host) else SUDO
        cli = self._fleet.root_granting_cli(host)
        if cli is None or self._user_of(host) == "root":
            return self.default_shell
        with self._lock:
            own = self._each.setdefault(host.name, threading.Lock())
        with own:
            if host.name in self._found:
                return self._found[host.name]
            shell, lasting = self._detect_root_shell(host, cli)
            if lasting:
                self._found[host.name] = shell
            return shell

    def needs_sudo_password(self, host: Host) -> bool:
        """Return whether to start the sudo that may ask. Some versions count a refused `sudo -n` as a failed login."""
        return self._fleet.ssh.sudo and self._has_password(host)

    def _detect_root_shell(self, host: Host, cli: str) -> tuple[LoginShell, bool]:
        """Return the shell and whether to cache it. A container runtime that is down may come back."""
        offer = self._probe_root_access(host, cli)
        if offer.root:
            return PLAIN, True
        if offer.problem:
            _LOG.info(_("%s: cannot get root through the container runtime: %s"), host.name, offer.problem)
            return unprivileged_shell(offer.problem), not offer.passing
        shell = root_shell_via_engine(cli, offer)
        probe = probe_root_access()
        try:
            if probe.parse(self._ask(host, probe.command, shell)):
                return shell, True
            problem = _("a container of `{cli}` is not root on the host", cli=cli)
        except (LoginFailed, OutcomeUnknown) as error:
            problem = error.message
        _LOG.info(_("%s: cannot get root through the container runtime: %s"), host.name, problem)
        return unprivileged_shell(describe_engine_root_failure(cli, problem)), False

    def _probe_root_access(self, host: Host, cli: str) -> RootAccess:
        probe = probe_root_via_engine(cli)
        result = self._ask(host, probe.command, PLAIN)
        if result.exit_code != 0:
            return RootAccess(
                problem=describe_engine_root_failure(
                    cli, _("the probe failed: {error_text}", error_text=result.error_text[-200:])
                ),
                passing=True,
            )
        try:
            return probe.parse(result)
        except FormatError as error:
            raise OddAnswer.from_format_error(host.name, error, probe.command.name) from error
