"""Passwords and passphrases for SSH and sudo: where they come from, and which one an account is sent.

They exist only in memory, and no `Command` holds one. Accounts lock after a few failures, often for all hosts at once, so:

- a password that an account has not accepted yet is sent to one account at a time;
- an account is never sent a password again that it has refused;
- a password that has been refused, and accepted nowhere, is not sent to the other hosts;
- a jump host's password is sent only to jump hosts;
- a node's password is sent to a jump host only if that host is also a node.
"""

import re
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, MutableMapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import _, format_text
from fleetrecover.util.files import read_text
from fleetrecover.util.secrets import register_secrets
from fleetrecover.util.text import escape_control_chars

Prompt = Callable[[str, bool], str]
"""Asks the operator a question, showing the answer if the second argument is true. Returns "" if there is no answer."""

_MOST_GUESSES = 2
"""Refusals after which only the operator may supply another password. pam_faillock locks an account at the third."""
_MOST_REFUSALS = 3
"""Refusals after which the operator is not asked again, as in ssh and sudo."""

_PASSWORD = re.compile(r"password|密码", re.IGNORECASE)
_ONE_TIME = re.compile(r"one.?time|\botp\b|\btoken\b|\bcode\b|动态|验证码", re.IGNORECASE)
_PASSWORD_CHANGE = re.compile(r"\b(new|current|old)\b.*password|(新的?|当前的?) ?密码", re.IGNORECASE)


def is_boot_message(message: str) -> bool:
    """Return whether a server's message is the one with which systemd keeps ordinary users out during a reboot."""
    return re.search(r"system is (booting|going down)", message, re.IGNORECASE) is not None


class SecretKind(Enum):
    """What a secret is for. The value is the environment variable that holds it; with `_FILE` it names a file."""

    LOGIN = "FLEETRECOVER_SSH_PASSWORD"
    GATEWAY = "FLEETRECOVER_GATEWAY_PASSWORD"
    SUDO = "FLEETRECOVER_SUDO_PASSWORD"
    PASSPHRASE = "FLEETRECOVER_KEY_PASSPHRASE"


@dataclass(frozen=True)
class Account:
    """What checks a secret: a user on a server, or a key file. For a key, `user` is its path and `server` is empty.

    `label` tells apart servers that have the same address behind different jump hosts.
    """

    kind: SecretKind
    user: str
    server: str = ""
    label: str = ""

    def __str__(self) -> str:
        return f"{self.user}@{self.server}" if self.server else self.user

    @property
    def password_prompt(self) -> str:
        """The prompt for its secret."""
        if self.kind is SecretKind.PASSPHRASE:
            return _("Enter passphrase for key {path}: ", path=self.user)
        if self.kind is SecretKind.SUDO:
            return _("[sudo] password for {account}: ", account=str(self))
        return _("SSH password for {account}: ", account=str(self))


@dataclass(repr=False)
class _Record:
    """What is known about one account. `unsent` was typed for a connection that closed before it could be sent."""

    accepted: str | None = None
    refused: list[str] = field(default_factory=list)
    unsent: str | None = None
    given_up: bool = False


class Credentials:
    """The secrets of one process. `prompt` is None without a terminal. Thread-safe."""

    def __init__(self, prompt: Prompt | None = None) -> None:
        self.prompt = prompt
        self._given: dict[SecretKind, str] = {}
        self._records: defaultdict[Account, _Record] = defaultdict(_Record)
        self._declined: set[tuple[SecretKind, str]] = set()
        self._confirmations: dict[str, str] = {}
        self._login_turn = threading.Lock()
        self._sudo_turn = threading.Lock()  # a lock of its own, because sudo may have to wait for a new login

    def take_from_environment(self, environment: MutableMapping[str, str]) -> None:
        """Move the secrets out of an environment, so that no child process inherits them. Raises InputError."""
        for kind in SecretKind:
            value, path = environment.pop(kind.value, ""), environment.pop(f"{kind.value}_FILE", "")
            if path:
                hint = _("check ${variable}", variable=f"{kind.value}_FILE")
                value = read_text(Path(path), bounds.INVENTORY_FILE, hint=hint).rstrip("\r\n")
            self.set_secret(kind, value, source=path or f"${kind.value}")

    def set_secret(self, kind: SecretKind, value: str, *, source: str) -> None:
        """Set the secret that is tried before anybody is asked. Raises InputError that names `source`."""
        if any(letter in value for letter in "\0\r\n"):
            raise InputError(_("{source}: a password must be one line of text", source=source))
        if value:
            self._given[kind] = value
            register_secrets(value)

    @property
    def were_needed(self) -> bool:
        """Whether any login has asked for more than a key."""
        return any(account.kind is not SecretKind.SUDO for account in self._records.copy())

    def is_given(self, kind: SecretKind) -> bool:
        """Return whether a secret of this kind was given beforehand."""
        return kind in self._given

    def may_answer_sudo(self, *, batch_mode: bool) -> bool:
        """Return whether there is any source for sudo's password."""
        may_ask = self.prompt is not None and not batch_mode
        return may_ask or self.is_given(SecretKind.SUDO) or self.is_given(SecretKind.LOGIN)

    def was_refused(self, account: Account) -> bool:
        """Return whether an account has refused a secret and accepted none since."""
        record = self._records[account]
        return bool(record.refused) and record.accepted is None

    def has_accepted(self, account: Account) -> bool:
        """Return whether an account's secret is known."""
        return self._records[account].accepted is not None

    def is_withheld(self, account: Account) -> bool:
        """Return whether the secret that was given is not sent to an account, because others have refused it."""
        given = self._given.get(account.kind)
        return given is not None and self._is_discredited(account.kind, given)

    @contextmanager
    def open_dialogue(self, *, batch_mode: bool = False) -> Iterator[Dialogue]:
        """Yield the dialogue of one attempt to log in. With `batch_mode`, the operator is not asked."""
        dialogue = Dialogue(self, None if batch_mode else self.prompt)
        try:
            yield dialogue
        finally:
            dialogue.close()

    def _lock_for_account(self, account: Account) -> threading.Lock:
        return self._sudo_turn if account.kind is SecretKind.SUDO else self._login_turn

    def _may_prompt(self, account: Account) -> bool:
        record = self._records[account]
        declined = (account.kind, account.user) in self._declined
        return not declined and not record.given_up and len(record.refused) < _MOST_REFUSALS

    def _find_known_secret(self, account: Account) -> str | None:
        """Return the secret to send without asking, if there is one."""
        record = self._records[account]
        if record.accepted or record.unsent:
            return record.accepted or record.unsent
        if record.given_up or len(record.refused) >= _MOST_GUESSES:
            return None
        for guess in self._list_candidate_secrets(account):
            if guess not in record.refused and not self._is_discredited(account.kind, guess):
                return guess
        return None

    def _list_candidate_secrets(self, account: Account) -> Iterator[str]:
        """Yield the secret that was given, then the passwords that the same user has elsewhere, the likeliest first."""
        if (given := self._given.get(account.kind)) is not None:
            yield given
        own = [(other, record) for other, record in self._records.copy().items() if other.user == account.user]
        if account.kind is SecretKind.SUDO:  # it usually wants the login password of that host
            likely = [each for each in own if each[0].label == account.label]
            likely += [each for each in own if each[0].kind is SecretKind.SUDO]
        else:
            likely = [each for each in own if each[0].kind is account.kind]
        yield from (record.accepted for __, record in likely if record.accepted is not None)

    def _is_discredited(self, kind: SecretKind, value: str) -> bool:
        """Return whether a password has been refused and accepted nowhere. A key file cannot be locked out."""
        records = [record for account, record in self._records.copy().items() if account.kind is kind]
        if kind is SecretKind.PASSPHRASE or any(record.accepted == value for record in records):
            return False
        # A script cannot be asked again, so one host with another password must not keep it from all the others.
        allowed = _MOST_GUESSES if self.prompt is None else 1
        return sum(value in record.refused for record in records) >= allowed

    def _prompt_for_secret(self, account: Account, prompt: Prompt) -> str | None:
        """Ask the operator. An empty answer skips the account, and all of the user's while none has accepted a secret."""
        record = self._records[account]
        question = account.password_prompt
        if record.refused:
            question = format_text("{}\n{}", _("Permission denied. Try again, or press Enter to skip."), question)
        answer = prompt(question, False)
        register_secrets(answer)
        if answer and answer not in record.refused:
            return answer
        record.given_up = True
        alike = (record for other, record in self._records.copy().items() if other.kind is account.kind)
        if not answer and not any(each.accepted for each in alike):
            self._declined.add((account.kind, account.user))
        return None


class Dialogue:
    """The questions and answers of one attempt to log in, or to start sudo.

    After `obtain_secret`, the caller reports the outcome with `mark_accepted`, `mark_refused` or `mark_unsent`. Other
    attempts wait for that. `answered` says whether any answer was given. Timeouts count from `elapsed_seconds`, so that
    nobody has to type fast. `banner` returns the messages that the server has shown so far.
    """

    def __init__(self, credentials: Credentials, prompt: Prompt | None) -> None:
        self._credentials = credentials
        self._prompt = prompt
        self._pending: tuple[Account, str] | None = None
        self._turn: threading.Lock | None = None
        self._since: float | None = time.monotonic()
        self._second_factor = False
        self._closed = False
        self.answered = False
        self.longest_wait = 0.0
        self.password_expired = False
        self.banner: Callable[[], str] = lambda: ""

    @property
    def _is_refused_while_booting(self) -> bool:
        """Whether a booting server has turned an answer away. That says nothing about the password."""
        return self.answered and is_boot_message(self.banner())

    @property
    def elapsed_seconds(self) -> float:
        """Seconds since the attempt began, or since it last gave an answer. It is 0 while it waits for one."""
        since = self._since
        return 0.0 if since is None else time.monotonic() - since

    @property
    def has_secret_source(self) -> bool:
        """Whether there is any source of secrets for a login."""
        return self._prompt is not None or any(kind is not SecretKind.SUDO for kind in self._credentials._given)

    @property
    def pending_account(self) -> Account | None:
        """The account that was last given a secret, until the outcome is reported."""
        return self._pending[0] if self._pending is not None else None

    def can_answer(self, account: Account) -> bool:
        """Return whether `obtain_secret` may have something to send. A login that is begun and abandoned counts as a failure."""
        if self._is_refused_while_booting:
            return False
        may_ask = self._prompt is not None and self._credentials._may_prompt(account)
        return may_ask or self._credentials._find_known_secret(account) is not None

    def obtain_secret(self, account: Account) -> str | None:
        """Return the secret to send to an account, or None if there is none.

        A question for the same account means that the last secret was refused, one for another that it was accepted.
        """
        if self._is_refused_while_booting:
            return None
        if self.pending_account == account:
            self.mark_refused()
        elif self.pending_account is not None:
            self.mark_accepted()
        credentials = self._credentials
        value = credentials._records[account].accepted
        if value is None:
            with self._pause_clock():
                if self._turn is None:
                    turn = credentials._lock_for_account(account)
                    turn.acquire()
                    self._turn = turn
                value = credentials._find_known_secret(account)
                if value is None and self._prompt is not None and credentials._may_prompt(account) and not self._closed:
                    value = credentials._prompt_for_secret(account, self._prompt)
        if value is None or self._closed:
            self._release_lock()
            return None
        self._pending, self.answered = (account, value), True
        return value

    def answer_question(self, account: Account, question: str, *, echo: bool = False) -> str | None:
        """Answer a server's question: with the account's password if it asks for that, else by asking the operator."""
        if _PASSWORD_CHANGE.search(question):
            self.mark_accepted()
            self.password_expired = True
            return None
        if _PASSWORD.search(question) and not _ONE_TIME.search(question) and not echo:
            return self.obtain_secret(account)
        return self.ask_operator(account, question, echo=echo)

    def ask_operator(self, account: Account, question: str, *, echo: bool = False) -> str | None:
        """Put a server's question to the operator, such as for a one-time code. The answer is not kept."""
        if self._prompt is None or not self._credentials._may_prompt(account):
            return None
        if self._second_factor and self._pending is None:
            self._credentials._records[account].refused.append("")  # bounds the questions of a server that only repeats
        self._second_factor = self.answered = True
        with self._pause_clock():
            return self._prompt(format_text("({}) {}", str(account), escape_control_chars(question)), echo) or None

    def ask_confirmation(self, question: str) -> str:
        """Put another program's yes-or-no question to the operator, once for all connections."""
        answers = self._credentials._confirmations
        self.mark_accepted()
        with self._pause_clock(), self._credentials._login_turn:
            if question not in answers and self._prompt is not None:
                answers[question] = self._prompt(question, True)
        return answers.get(question) or "no"

    def mark_accepted(self) -> None:
        """Report that the last secret was right."""
        self._record_outcome(accepted=True)

    def mark_refused(self) -> None:
        """Report that the last secret was wrong. The lock stays held, so that the next question is about the same account."""
        self._record_outcome(accepted=False, retain_lock=True)

    def mark_unsent(self) -> None:
        """Report that the last secret never reached its account. It is used for the next attempt."""
        if self._pending is not None:
            account, value = self._pending
            self._credentials._records[account].unsent = value
        self._pending = None
        self._release_lock()

    def close(self) -> None:
        """End the attempt. A secret without an outcome may have been counted as a failure, unless it is known to be right."""
        self._closed = True
        if self._pending is not None:
            self._record_outcome(accepted=self._credentials.has_accepted(self._pending[0]))
        self._release_lock()

    def _record_outcome(self, *, accepted: bool, retain_lock: bool = False) -> None:
        if not accepted and self._is_refused_while_booting:
            self.mark_unsent()
        if self._pending is not None:
            account, value = self._pending
            record = self._credentials._records[account]
            record.accepted, record.unsent = (value if accepted else None), None
            if not accepted:
                # With a one-time code the server does not say which was wrong, so the password may be typed again.
                record.refused.append("" if self._second_factor else value)
                self._second_factor = False
        self._pending = None
        if not retain_lock:
            self._release_lock()

    def _release_lock(self) -> None:
        turn, self._turn = self._turn, None
        if turn is not None:
            turn.release()

    @contextmanager
    def _pause_clock(self) -> Iterator[None]:
        begun, self._since = time.monotonic(), None
        try:
            yield
        finally:
            self._since = time.monotonic()
            self.longest_wait = max(self.longest_wait, self._since - begun)
