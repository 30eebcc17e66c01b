"""The error classes and their exit codes.

    FleetRecoverError            1   a bug in the program
    ├── UsageError               2   wrong usage of a command or option
    ├── InputError               3   the inventory or another input file is wrong
    │   └── FormatError          3   malformed data; carries the offset
    ├── Degraded                10   the cluster has quorum, but a member is missing or unhealthy
    ├── QuorumLost              11   quorum is lost
    ├── Undetermined            12   a voter is unaccounted for, or the evidence contradicts itself
    ├── Refused                 20   doing it would not be safe; nothing was changed
    │   ├── NotConfirmed        20   the operator cancelled at the prompt
    │   └── Unsupported         20   a setting that cannot be reproduced; names it
    ├── StoppedPartWay          21   something was changed; gives the current state and the next command
    ├── CheckFailed             22   done, but the final check failed
    ├── Held                    23   another run has locked this cluster
    └── Interrupted            130   by the operator

    RemoteError             12   one node's failure: usually returned as a value beside the other nodes' results
    ├── Unreachable       no connection: refused, timed out, no route, gateway down
    ├── HostKeyProblem    the host's key is unknown, changed or revoked
    ├── LoginFailed       no key was accepted
    ├── SudoFailed        `sudo -n` was refused
    ├── MissingProgram    the host lacks a program that a read needs
    ├── CommandFailed     it ran and returned an exit code that was not expected
    ├── OddAnswer         its output could not be parsed; also a FormatError
    └── OutcomeUnknown    it may have run: timed out, or the connection dropped; check the node first
        ├── SudoHangs     `sudo -n` timed out without starting the command
        ├── ScriptTimedOut the node responds, and has ended the command at its time limit
        └── TooMuch       its output exceeded the size or time limit: see bounds.py

A RemoteError that escapes before anything was changed means that the state is unknown: 12. One that escapes
afterwards leaves the work half done, so `report_as_stopped_part_way` turns it into StoppedPartWay: 21. No other code
makes that choice.

An error says which node or file, what is wrong, why, and the next command to type (`hint`).
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Self

from fleetrecover.language import Rerun, _, format_text
from fleetrecover.next_steps import Advice, Advised, as_advice


@dataclass(frozen=True)
class Continuation:
    """The command that `recover` may go on to after a refusal, because it overwrites no client's write."""

    command: Rerun
    silent: tuple[str, ...]  # the hosts that do not respond, and that the command declares dead
    reasons: tuple[str, ...]  # what happened when each of them was tried


@dataclass(kw_only=True)
class ErrorEnding:
    """How an error ends a command. Each layer that the error passes adds what it knows."""

    problem: str  # the message, without the assurance that `with_nothing_changed` adds
    advice: Advice
    brief: str = ""  # shown in place of the message without -v, if that has details which would mislead
    failures: Mapping[str, FleetRecoverError] = field(default_factory=dict)  # what has stopped the run on each host
    undoable: bool = False  # whether `undo` may be offered
    guard: str = ""  # why the run did not continue without the hosts that have failed, as a sentence
    needs_etcd_user: bool = False  # whether the command could go on as an etcd user with the root role
    continuation: Continuation | None = None
    diagnosed: object = None  # the `Diagnosed` from which the screen is made, if a recovery ends without a plan
    report: object = None  # the `RecoveryReport` of a run that has fallen short


class FleetRecoverError(Exception):
    """The base of all errors. `code` is the process's exit code."""

    code = 1

    def __init__(self, message: str, *, hint: Advised = None) -> None:
        super().__init__(message)
        self.message = message
        self.ending = ErrorEnding(problem=message, advice=as_advice(hint))

    @property
    def hint(self) -> str | None:
        """The text of the ending's advice."""
        return self.ending.advice.text or None

    @hint.setter
    def hint(self, advised: Advised) -> None:
        self.ending.advice = as_advice(advised)

    def record_failures(self, failures: Mapping[str, FleetRecoverError], *, undoable: bool = False) -> Self:
        """Record the failures that have stopped a run, and return the error. Their advice replaces `hint` in the ending."""
        self.ending.failures = dict(failures)
        self.ending.undoable = undoable
        return self

    @classmethod
    def with_nothing_changed(cls, problem: str, *, hint: Advised = None) -> Self:
        """Return the error with the assurance that nothing was changed. A run that is under way shows only `problem`."""
        error = cls(_("{message}; nothing was changed", message=problem), hint=hint)
        error.ending.problem = problem
        return error


class UsageError(FleetRecoverError):
    """A command or option was used wrongly."""

    code = 2


class InputError(FleetRecoverError):
    """The inventory or another input file is wrong."""

    code = 3


class FormatError(InputError):
    """Data is not in the expected format.

    `offset` is the byte in the file `source` at which the problem was detected.
    """

    def __init__(self, message: str, *, source: str = "", offset: int | None = None, hint: Advised = None) -> None:
        place = source if offset is None else _("{source} at offset {offset}", source=source or "input", offset=offset)
        super().__init__(format_text("{}: {}", place, message) if place else message, hint=hint)
        self.source = source
        self.offset = offset
        self.reason = message


class Degraded(FleetRecoverError):
    """The cluster has quorum, but a member is missing or unhealthy."""

    code = 10


class QuorumLost(FleetRecoverError):
    """Quorum is lost."""

    code = 11


class Undetermined(FleetRecoverError):
    """A voter is unaccounted for, or the evidence contradicts itself."""

    code = 12


class Refused(FleetRecoverError):
    """The operation would not be safe. Nothing was changed."""

    code = 20


class NotConfirmed(Refused):
    """The operator cancelled at the prompt."""


class Unsupported(Refused):
    """A setting of a container or of etcd cannot be reproduced. The message names it."""


class StoppedPartWay(FleetRecoverError):
    """The run stopped after changing something. The message gives the current state and the next command."""

    code = 21


class CheckFailed(FleetRecoverError):
    """Everything was done, but the final check failed."""

    code = 22


class Held(FleetRecoverError):
    """Another run has locked this cluster."""

    code = 23


class Interrupted(FleetRecoverError):
    """The operator interrupted the command."""

    code = 130


class RemoteError(FleetRecoverError):
    """Communication with a node failed. `host` names the node."""

    kind = "remote"
    code = 12

    def __init__(self, host: str, message: str, *, hint: Advised = None) -> None:
        super().__init__(format_text("{}: {}", host, message), hint=hint)
        self.host = host
        self.reason = message


def strip_host_prefix(host: str, message: str) -> str:
    """Return a message without the host that RemoteError puts first. Surveys and plans store only the whole text."""
    return message.removeprefix(f"{host}: ")


class Unreachable(RemoteError):
    """No connection could be made, or it was lost before anything was sent."""

    kind = "unreachable"


class HostKeyProblem(RemoteError):
    """The host key is unknown, changed or revoked, so the connection was rejected."""

    kind = "host-key"


class LoginFailed(RemoteError):
    """The host accepted none of the SSH keys."""

    kind = "login"


class SudoFailed(RemoteError):
    """`sudo -n` was refused for the login user."""

    kind = "sudo"


class MissingProgram(RemoteError):
    """A read needs a program that the host lacks. It is no FormatError, so no reader takes it for damage or absence."""

    kind = "no-program"


class CommandFailed(RemoteError):
    """A remote command returned an exit code that was not expected."""

    kind = "command"

    def __init__(self, host: str, message: str, *, exit_code: int, stderr: str = "", hint: Advised = None) -> None:
        super().__init__(host, message, hint=hint)
        self.exit_code = exit_code
        self.stderr = stderr


class OutcomeUnknown(RemoteError):
    """A remote command may or may not have run: it timed out or the connection dropped.

    Check the node's state before doing anything else. Only reads are retried without that check.
    """

    kind = "unknown"


class SudoHangs(OutcomeUnknown):
    """`sudo -n` neither failed nor started the command before the timeout."""

    kind = "sudo"


class ScriptTimedOut(OutcomeUnknown):
    """The node itself ended a command at its time limit. The node responds."""


class TooMuch(OutcomeUnknown):
    """A node's output exceeded the size or time limit. A retry would give the same result."""

    kind = "too-much"


class OddAnswer(RemoteError, FormatError):
    """A node's output could not be parsed. This counts as the node's failure, never as a bad input file.

    `source` names the query.
    """

    kind = "answer"
    code = 12

    def __init__(self, host: str, message: str, *, source: str = "", hint: Advised = None) -> None:
        RemoteError.__init__(self, host, message, hint=hint)
        self.source = source
        self.offset = None

    @classmethod
    def from_format_error(cls, host: str, error: FormatError, query: str = "") -> OddAnswer:
        """Convert a FormatError into an OddAnswer that names the host and the query."""
        if isinstance(error, OddAnswer):
            return error
        prefix = "" if not query or query in error.source else f"{query}: "
        return cls(host, prefix + error.message, source=query or error.source, hint=error.ending.advice)


AGAIN = _("check the nodes with `{survey}`, then run the same command again to resume")


@contextmanager
def report_as_stopped_part_way(hint: str = AGAIN) -> Iterator[None]:
    """Mark a block that may change a node: a RemoteError or InputError that escapes it becomes StoppedPartWay."""
    try:
        yield
    except (RemoteError, InputError) as error:
        raise StoppedPartWay(
            _("stopped part-way: {error}", error=error.message),
            hint=format_text("{}; {}", error.hint, hint) if error.hint else hint,
        ).record_failures({error.host: error} if isinstance(error, RemoteError) else {}) from error
