"""Start a root shell through a sudo that asks for a password.

The password is written to sudo's standard input only after its prompt has been seen, and the script only after the shell
has said that it runs. So the password never reaches a shell, and no line of a script is taken for another attempt.

PAM counts a prompt that meets the end of its input as a failed login. So a retry is typed at the next prompt of the same sudo,
and a sudo for which there is no password is killed.
"""

import logging
import os
import subprocess
import time
from collections.abc import Callable
from typing import Protocol

from fleetrecover import bounds, limits
from fleetrecover.errors import Unreachable
from fleetrecover.language import _, join_text
from fleetrecover.model import WAIT_LONGER
from fleetrecover.remote import failures
from fleetrecover.remote.bulk import CONNECTION_LOST, BulkUnavailable, ProcessWire
from fleetrecover.remote.config.settings import Target
from fleetrecover.remote.conversation import Wire, sudo_failed_error
from fleetrecover.remote.credentials import Credentials, Dialogue
from fleetrecover.shell.login_shell import SUDO_PID, SUDO_PROMPT, SUDO_READY, SUDO_WITH_PASSWORD, LoginShell

_LOG = logging.getLogger(__name__)
_SHOWN = 1000
_WRONG = (b"incorrect password", b"Authentication failed", b"incorrect authentication")
"""What sudo and sudo-rs print after the last attempt that they allow."""


class _Session(Wire, Protocol):
    def kill(self) -> None:
        """End the session."""


def start_ssh_shell(
    argv: list[str], shell: LoginShell, target: Target, credentials: Credentials, timeout: float
) -> ProcessWire:
    """Run an ssh(1) that starts `shell`, and return it once that waits for a script. Raises like `start_sudo_with_password`."""
    if shell != SUDO_WITH_PASSWORD:
        return ProcessWire(argv, timeout)

    def run_as_login_user(line: str) -> None:
        ssh = argv[: -len(shell.words)]
        quiet = subprocess.DEVNULL
        subprocess.run([*ssh, line], stdin=quiet, stdout=quiet, stderr=quiet, timeout=timeout, check=True)

    return start_sudo_with_password(
        lambda: ProcessWire(argv, timeout, greet=False), target, credentials, timeout, run=run_as_login_user
    )


def start_sudo_with_password[S: _Session](
    start: Callable[[], S],
    target: Target,
    credentials: Credentials,
    timeout: float,
    *,
    run: Callable[[str], None] = lambda __: None,
) -> S:
    """Return a session whose root shell waits for a script. `start` starts `SUDO_WITH_PASSWORD` in a new session.

    `run` runs a command line as the login user, in another session. Raises a RemoteError, or BulkUnavailable if sudo
    neither asked nor started the shell. In both cases nothing was run.
    """
    with credentials.open_dialogue(batch_mode=target.batch_mode) as dialogue:
        while True:
            session = start()
            sudo = _Sudo(session, timeout)
            try:
                if _answer_sudo_prompts(sudo, dialogue, target):
                    return session
            except BaseException:
                sudo.kill_session(run)
                raise
            may_start_again = session.closed and dialogue.can_answer(target.sudo_account)
            sudo.kill_session(run)
            if not may_start_again:
                raise failures.no_sudo_password_error(target, credentials)


class _Sudo:
    """A running sudo, and its output since the last password."""

    def __init__(self, session: _Session, timeout: float) -> None:
        self.session = session
        self._timeout = timeout
        self._heard = {1: b"", 2: b""}
        self._pid = 0

    @property
    def is_ready(self) -> bool:
        return SUDO_READY in self._heard[1]

    @property
    def is_prompting(self) -> bool:
        return SUDO_PROMPT in self._heard[2] and not self.session.closed

    @property
    def has_given_up(self) -> bool:
        return any(sign in self._heard[2] for sign in _WRONG)

    @property
    def output(self) -> str:
        text = SUDO_PID.sub(b"", self._heard[1]) + self._heard[2].replace(SUDO_PROMPT, b"")
        return text[-_SHOWN:].decode("utf-8", "replace").strip()

    def read_until_prompt(self) -> None:
        """Read until sudo asks, starts the shell, exits or times out."""
        until = time.monotonic() + self._timeout
        while time.monotonic() < until and max(map(len, self._heard.values())) <= bounds.NOISE:
            received = list(self.session.read())
            for stream, data in received:
                self._heard[stream] += data
            if received:
                continue
            if self.is_ready or self.is_prompting or self.session.closed:
                break
            self.session.wait(limits.WAKE, to_write=False)
        if found := SUDO_PID.search(self._heard[1]):
            self._pid = int(found[1])

    def send_password(self, password: str) -> None:
        self._heard = {1: b"", 2: b""}
        self.session.write(os.fsencode(password) + b"\n")
        self.read_until_prompt()

    def kill_session(self, run: Callable[[str], None]) -> None:
        """End the session. See test_a_prompt_of_sudo_that_gets_no_password_costs_no_failure."""
        if self.is_prompting and self._pid:
            try:
                run(f"kill -9 {self._pid}")
            except (OSError, subprocess.SubprocessError) as error:
                _LOG.debug("sudo could not be killed at its prompt: %s", error)
        self.session.kill()


def _answer_sudo_prompts(sudo: _Sudo, dialogue: Dialogue, target: Target) -> bool:
    """Answer sudo's prompts. Return whether the shell runs, or False if sudo got no password that it accepts."""
    sudo.read_until_prompt()
    # After an expired password, the prompts are those for changing it.
    while sudo.is_prompting and not failures.is_password_expired(sudo.output):
        password = dialogue.obtain_secret(target.sudo_account)
        sudo.read_until_prompt()  # it may have stopped waiting for the operator
        if password is None or not sudo.is_prompting:
            dialogue.mark_unsent()
            return False
        sudo.send_password(password)
    if sudo.is_ready:
        dialogue.mark_accepted()
        return True
    if failures.is_password_expired(sudo.output):
        dialogue.mark_accepted()
        raise failures.expired_password_error(target.label, target.user, sudo.output)
    status = sudo.session.status() if sudo.session.closed else None
    if dialogue.pending_account is None:
        if status is None and sudo.session.closed:
            status = CONNECTION_LOST
        raise BulkUnavailable(sudo.output or _("sudo did not start the shell"), status=status, err=sudo.output)
    if status is None:
        hint = _("log in and try `time sudo true`. sudo may be waiting for DNS or LDAP")
        reason = _("sudo did not respond to the password. Nothing was run")
        raise Unreachable(target.label, reason, hint=join_text("; ", [hint, WAIT_LONGER]))
    if sudo.has_given_up:
        dialogue.mark_refused()
        return False
    dialogue.mark_accepted()  # sudo checks the password before its rules
    raise sudo_failed_error(target.label, target.user, sudo.output)
