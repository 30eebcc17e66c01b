"""One batch with one `sh`: send the script, split the output streams, and determine what ran if it fails.

A `Wire` is an SSH channel (connection.py) or the pipes of an `ssh` process (bulk.py). A reused wire runs one
conversation after another in the same `sh`.
"""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import IO, Protocol

from fleetrecover import bounds, limits
from fleetrecover.errors import LoginFailed, OutcomeUnknown, RemoteError, SudoFailed, SudoHangs, TooMuch, Unreachable
from fleetrecover.language import Typed, _, join_text
from fleetrecover.model import ARRIVING, WAIT_LONGER, Command, Result
from fleetrecover.remote import failures
from fleetrecover.remote.credentials import is_boot_message
from fleetrecover.remote.reach import Reach, record_connection_stage
from fleetrecover.remote.script import OPENING, BatchScript, Cutter, Flood, build_batch_script, round_up_timeout
from fleetrecover.shell.login_shell import PLAIN, LoginShell
lazy from fleetrecover.runtime import manual

_AT_ONCE = 4 * bounds.MIB
_CHUNK = 256 * 1024
_SENDING = re.compile(rb"^sending (\d{1,15})\n", re.MULTILINE)

Progress = Callable[[int], None]
"""Called with the number of bytes that have been moved so far."""


class Wire(Protocol):
    """Two output streams and an input, none of which blocks."""

    @property
    def closed(self) -> bool:
        """Whether nothing more can come."""

    @property
    def heard(self) -> float:
        """When the other side last sent anything, by `time.monotonic`."""

    def read(self) -> Iterator[tuple[int, bytes]]:
        """Yield what has come, as (1 or 2, data)."""

    def write(self, data: bytes | memoryview) -> int:
        """Send as much as can be sent now; return how much."""

    def end(self) -> None:
        """Say that no more input will come."""

    def wait(self, timeout: float, *, to_write: bool) -> None:
        """Wait until there is something to read, room to write if asked for, or the timeout has passed."""

    def status(self) -> int | None:
        """Return the exit code of `sh` (or what started it) once closed; None if the connection was lost first."""


class ShellGone(Exception):
    """A reused `sh` had exited before it received this batch. Nothing was run."""


@dataclass
class Conversation:
    """Runs commands over a wire. `host` names the node in errors; `start_limit` bounds the start of `sh`, in seconds.

    `source` is streamed to the (one) command's standard input; `sink` takes its standard output. `fresh` means that
    this `sh` has received nothing yet. With `keep` it is reused afterwards, so its input stays open. `stretch`
    multiplies the timeouts of the commands and of the connection.
    """

    host: str
    wire: Wire
    commands: Sequence[Command]
    shell: LoginShell = PLAIN
    user: str = ""
    start_limit: float = limits.CONNECT
    source: IO[bytes] | None = None
    sink: IO[bytes] | None = None
    progress: Progress | None = None
    fresh: bool = True
    keep: bool = False
    clock: Callable[[], float] = time.monotonic
    _: KW_ONLY
    stretch: float = 1.0

    def __post_init__(self) -> None:
        self._stretched = [replace(command, timeout=command.timeout * self.stretch) for command in self.commands]
        self._script: BatchScript = build_batch_script(self._stretched, stdin=self.source is not None)
        self._moved = 0
        most = [command.most for command in self.commands]
        self._out = Cutter(self._script.nonce, self._write_to_sink if self.sink is not None else None, most)
        self._err = Cutter(self._script.nonce, most=most)
        self._outbox = memoryview((OPENING.encode() if self.fresh else b"") + self._script.text)
        self._script_sent = False
        self._input_ended = False

    def run(self) -> list[Result]:
        """Hold the conversation; one result for each command.

        Raises TooMuch if the node sends more than a command's `most`, or keeps sending past its timeout. Raises
        ShellGone if a reused `sh` had exited.
        """
        step, since, heard = -1, self.clock(), self.clock()
        while True:
            came = self._read_output()
            if came:
                heard = self.clock()
                self._report_download_progress()
            if self._separator_count > len(self.commands):
                return self._build_results()
            if self._separator_count != step:
                step, since = self._separator_count, self.clock()
                if step and self.fresh:
                    record_connection_stage(self.host, Reach.SHELL)
            if self.wire.closed:
                raise self._closed_early_error()
            self._send_pending_input()
            now = self.clock()
            if now > since + self._current_timeout() and now > heard + limits.SILENCE * self.stretch:
                raise self._no_response_error(now - since)
            if now > since + self._current_timeout() + bounds.OVERTIME * self.stretch:
                raise self._endless_output_error(now - since)
            if now > max(heard, self.wire.heard) + limits.NO_SIGN * self.stretch:
                raise self._no_keepalive_error(now - max(heard, self.wire.heard))
            if came <= _AT_ONCE:
                self.wire.wait(limits.LISTEN, to_write=bool(self._outbox) or self._may_stream)

    def _read_output(self) -> int:
        """Read a bounded amount of output, so that a node that never pauses cannot block the timeout checks."""
        came = 0
        for stream, data in self.wire.read():
            try:
                (self._out if stream == 1 else self._err).feed(data)
            except Flood as flood:
                raise self._oversized_output_error(flood) from None
            came += len(data)
            if came > _AT_ONCE or self._separator_count > len(self.commands):
                break
        return came

    def _report_download_progress(self) -> None:
        report = ARRIVING.get()
        if report is None or self._out.done != self._err.done or self._err.current_output_size > _CHUNK:
            return
        announced = _SENDING.search(self._err.unfinished_output())
        if announced is not None:
            report(self._out.current_output_size, int(announced[1]))

    @property
    def _separator_count(self) -> int:
        """How many separators have come on both streams."""
        return min(self._out.done, self._err.done)

    @property
    def _may_stream(self) -> bool:
        return self.source is not None and not self._input_ended and self._separator_count > 0

    def _current_timeout(self) -> float:
        if self._separator_count == 0:
            return self.start_limit
        return round_up_timeout(self._stretched[self._separator_count - 1].timeout) + limits.KILL_GRACE

    def _send_pending_input(self) -> None:
        """Send what there is room for: the script, and after `sh` has started, the source."""
        while not self._input_ended:
            if not self._outbox:
                self._script_sent = True
                if self.source is None:
                    if not self.keep:
                        self._close_input()
                    return
                if not self._may_stream:
                    return
                self._outbox = memoryview(self.source.read(_CHUNK))
                if not self._outbox:
                    self._close_input()
                    return
            count = self.wire.write(self._outbox)
            if not count:
                return
            self._outbox = self._outbox[count:]
            if self._script_sent:
                self._count_transferred_bytes(count)
                return  # read the output before sending more: the command may have exited

    def _close_input(self) -> None:
        self._input_ended = True
        self.wire.end()

    def _write_to_sink(self, data: bytes) -> None:
        assert self.sink is not None
        self.sink.write(data)
        self._count_transferred_bytes(len(data))

    def _count_transferred_bytes(self, count: int) -> None:
        self._moved += count
        if self.progress is not None:
            self.progress(self._moved)

    def _build_results(self) -> list[Result]:
        # one stream may have brought a separator that nobody asked for
        pieces = zip(self.commands, self._out.codes, self._out.pieces, self._err.pieces, strict=False)
        return [Result(command, code, out, _SENDING.sub(b"", err)) for command, code, out, err in pieces]

    def _closed_early_error(self) -> RemoteError:
        """Say what is known when the streams end before the last separator."""
        status = self.wire.status()
        if self._separator_count:
            return outcome_unknown_error(
                self.host, self.commands, self._separator_count - 1, self._describe_early_close(status)
            )
        if status is not None and not self.fresh:
            raise ShellGone  # the shell prints a separator before it runs anything
        output = (self._err.unfinished_output() or self._out.unfinished_output()).decode("utf-8", "replace").strip()
        if status is None:
            if self._script_sent:
                return outcome_unknown_error(self.host, self.commands, 0, _("the connection was lost"))
            return Unreachable(self.host, _("the connection was lost before anything was run"), hint=_("run it again"))
        return shell_start_error(self.host, self.user, status, output, self.shell)

    def _describe_early_close(self, status: int | None) -> str:
        """Explain why a running script was cut off. Stopping the container runtime kills the shell that it provided."""
        if status is None or not self.shell.engine_cli:
            return _("the connection was lost")
        return _(
            "the `{engine}` container that provided the root shell exited (exit code {status})",
            engine=self.shell.engine_cli,
            status=status,
        )

    def _no_keepalive_error(self, after: float) -> RemoteError:
        return self._timeout_error(_("no keepalive for {after:.0f} s", after=after), after)

    def _timeout_error(self, why: str, after: float) -> RemoteError:
        if self._separator_count == 0 and not self._script_sent:
            reason = _("no response for {after:.0f} s. Nothing was run", after=after)
            return Unreachable(self.host, reason, hint=join_text("; ", [_("run it again"), WAIT_LONGER]))
        error = outcome_unknown_error(self.host, self.commands, max(0, self._separator_count - 1), why)
        error.hint = join_text("; ", [error.hint or "", WAIT_LONGER])
        return error

    def _endless_output_error(self, after: float) -> RemoteError:
        """Return the error for a node that keeps sending after the time limit."""
        if self._separator_count == 0:
            return self._output_limit_error(
                _("the login shell printed for {after:.0f} s without starting `sh`", after=after)
            )
        name = self.commands[self._separator_count - 1].name
        return self._output_limit_error(_("{name} was still printing after {after:.0f} s", name=name, after=after))

    def _oversized_output_error(self, flood: Flood) -> RemoteError:
        if flood.index < 0:
            return self._output_limit_error(
                _("the login shell printed more than {limit:,} bytes before starting `sh`", limit=flood.limit)
            )
        name = self.commands[min(flood.index, len(self.commands) - 1)].name
        return self._output_limit_error(_("{name} printed more than {limit:,} bytes", name=name, limit=flood.limit))

    def _output_limit_error(self, what: str) -> TooMuch:
        hint = _("log in and check the node's output, starting with shell startup files such as ~/.bashrc")
        return TooMuch(self.host, _("output limit reached: {subject}", subject=what), hint=hint)

    def _no_response_error(self, after: float) -> RemoteError:
        if self._separator_count == 0 and self.shell.by:
            return root_shell_timeout_error(self.host, self.user, self.commands, after, self.shell)
        return self._timeout_error(_("no response for {after:.0f} s", after=after), after)


def outcome_unknown_error(host: str, commands: Sequence[Command], running: int, why: str) -> OutcomeUnknown:
    """Return the error for a batch that was cut off while command number `running` (from 0) ran.

    It has the command's name but never its script, which may be a page long. The journal has the redacted script.
    """
    what = commands[running].name
    after = len(commands) - running - 1
    more = _(" and the next {after}", after=after) if after else ""
    return OutcomeUnknown(
        host,
        _(
            "{reason} while {subject} was running. This command{more} may or may not have run",
            reason=why,
            subject=what,
            more=more,
        ),
        hint=_("run the same fleetrecover command again. It checks the node's state before it changes anything"),
    )


def no_shell_error(host: str, user: str, status: int, output: str) -> LoginFailed:
    """Return the error for a login that starts something else than `sh`, or nothing."""
    return LoginFailed(
        host,
        _(
            "{user} logged in, but `sh` did not start (exit code {status}): {details}",
            user=user or _("the login user"),
            status=status,
            details=output or _("no error output"),
        ),
        hint=_("the login user needs a shell that can start `sh`. Check its entry in /etc/passwd"),
    )


def shell_start_error(host: str, user: str, status: int, output: str, shell: LoginShell) -> RemoteError:
    """Return the error for a login in which `sh` did not start, directly or through sudo or the container runtime."""
    if failures.is_password_expired(output):
        return failures.expired_password_error(host, user, output)
    if is_boot_message(output):  # without PAM, sshd shows /etc/nologin in the session
        return failures.with_banner(no_shell_error(host, user, status, output), output)
    if shell.uses_sudo:
        return sudo_failed_error(host, user, output)
    if shell.engine_cli:
        return container_root_shell_error(host, user, output, shell.engine_cli)
    return no_shell_error(host, user, status, output)


def container_root_shell_error(host: str, user: str, output: str, cli: str) -> LoginFailed:
    """Return the error for a container runtime that no longer provides a root shell."""
    return LoginFailed(
        host,
        _(
            "{user} has no sudo, and getting a root shell through `{cli} run` failed: {details}",
            user=user or _("the login user"),
            cli=cli,
            details=output or _("no error output"),
        ),
        hint=_(
            "run `{start}` as root on the node and try again. You can also log in as root, or set `sudo "
            "= true` under [ssh] in hosts.toml",
            start=Typed(manual.start_unit(cli)),
        ),
    )


def root_shell_timeout_error(
    host: str, user: str, commands: Sequence[Command], after: float, shell: LoginShell
) -> OutcomeUnknown:
    """Return the error for a `sudo -n` or container runtime that has not started the shell yet, but still may."""
    if shell.engine_cli:
        return OutcomeUnknown(
            host,
            _(
                "waited {after:.0f} s for `{engine} run` to give {user} a root shell. The command {commands} may "
                "still run",
                after=after,
                engine=shell.engine_cli,
                user=user or _("the login user"),
                commands=commands[0].name,
            ),
            hint=_(
                "log in and try `time {engine} version`. The container runtime may be overloaded, or its disk hung",
                engine=shell.engine_cli,
            )
            + "; "
            + WAIT_LONGER,
        )
    return SudoHangs(
        host,
        _(
            "waited {after:.0f} s for `sudo -n sh` to start for {user}. The command {commands} may still run",
            after=after,
            user=user or _("the login user"),
            commands=commands[0].name,
        ),
        hint=_(
            "log in and try `time sudo true`. sudo may be waiting for DNS or LDAP. To wait longer, raise "
            "connect_timeout under [ssh] in hosts.toml"
        ),
    )


def sudo_failed_error(host: str, user: str, output: str) -> SudoFailed:
    """Return the error for a sudo that has exited without starting the shell, with what to configure."""
    if re.search("(password|authentication) is required", output):  # the second wording is that of sudo-rs
        return failures.sudo_needs_password_error(host, user)
    reason = _(
        "sudo does not let {user} run `sh`: {details}",
        user=user or _("the login user"),
        details=output or _("no error output"),
    )
    # PAM refuses a locked account without asking, and sudo-rs reports only the number of attempts.
    if re.search(r"\blocked|incorrect (password|authentication)", output):
        return SudoFailed(host, reason, hint=failures.locked_account_advice(user))
    hint = _(
        "allow it as root on the node with `visudo -f /etc/sudoers.d/fleetrecover`: `{user} ALL=(root) ALL` "
        "and, if sudo requires a terminal, `Defaults:{user} !requiretty`. Or set sudo = false, and log in as "
        "root or as a user who may use the container runtime",
        user=user or "USER",
    )
    return SudoFailed(host, reason, hint=hint)
