"""Answer the questions of an ssh(1) that has no terminal, through $SSH_ASKPASS.

ssh runs a small script, which passes the question and the answer through two named pipes in a private directory. So no
secret is ever in a file, in the environment or on a command line.
"""

import os
import re
import select
import shutil
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from fleetrecover import limits
from fleetrecover.remote.config.settings import Target
from fleetrecover.remote.credentials import Account, Dialogue, SecretKind

_SCRIPT = """#!/bin/sh
[ "$SSH_ASKPASS_PROMPT" != none ] || exit 0
exec 3<"${0%/*}/answer"
printf '%s\\0' "$1" >"${0%/*}/question"
IFS= read -r answer <&3 && printf '%s\\n' "$answer"
"""
_LONGEST_QUESTION = 1 << 16

_PASSPHRASE = re.compile(r"Enter passphrase for key '(?P<path>.*)': ?")
_PASSWORD = re.compile(r"(?P<user>\S+)@(?P<host>\S+)'s password: ?")
_INTERACTIVE = re.compile(r"\((?P<user>\S+)@(?P<host>\S+)\) (?P<question>.*)", re.DOTALL)  # from OpenSSH 8.5 on


class Askpass:
    """Serves one ssh process, and any ssh that its ProxyCommand starts. Start that process with `environment`.

    `unanswered` is set when there is no password to give. The caller must then end ssh, which would otherwise send an
    empty password.
    """

    def __init__(self, target: Target, dialogue: Dialogue) -> None:
        self._target = target
        self._dialogue = dialogue
        self._directory = Path(tempfile.mkdtemp(prefix="fleetrecover-", dir=_find_executable_directory()))
        script = self._directory / "askpass"
        script.write_text(_SCRIPT)
        script.chmod(0o700)
        self._questions, self._answers = self._create_fifo("question"), self._create_fifo("answer")
        self._closed = threading.Event()
        self.unanswered = threading.Event()
        self.asked_by_proxy = False
        self.environment = {
            **os.environ,
            "SSH_ASKPASS": str(script),
            "SSH_ASKPASS_REQUIRE": "force",
            "DISPLAY": os.environ.get("DISPLAY") or "none",  # before 8.4, ssh asks only if this is set
        }
        threading.Thread(target=self._serve_questions, name="askpass", daemon=True).start()

    def close(self) -> None:
        """Stop answering, and remove the script and the pipes."""
        self._closed.set()
        shutil.rmtree(self._directory, ignore_errors=True)

    def _create_fifo(self, name: str) -> int:
        os.mkfifo(self._directory / name, 0o600)
        return os.open(self._directory / name, os.O_RDWR)  # for both directions, so that opening never blocks

    def _serve_questions(self) -> None:
        poll, heard = select.poll(), b""
        poll.register(self._questions, select.POLLIN)
        try:
            while not self._closed.is_set():
                if poll.poll(1000 * limits.WAKE):
                    heard = (heard + os.read(self._questions, _LONGEST_QUESTION))[-_LONGEST_QUESTION:]
                if heard.endswith(b"\0"):
                    self._send_answer(heard[:-1].decode("utf-8", "replace"))
                    heard = b""
        finally:
            os.close(self._questions)
            os.close(self._answers)

    def _send_answer(self, question: str) -> None:
        answer = self._find_answer(question)
        if answer is None:
            self.unanswered.set()
        else:
            os.write(self._answers, os.fsencode(answer) + b"\n")

    def _find_answer(self, question: str) -> str | None:
        if found := _PASSPHRASE.fullmatch(question):
            return self._dialogue.obtain_secret(Account(SecretKind.PASSPHRASE, found["path"])) or ""  # "" skips the key
        if found := _PASSWORD.fullmatch(question):
            return self._dialogue.obtain_secret(self._identify_account(found["user"], found["host"]))
        if found := _INTERACTIVE.fullmatch(question):
            return self._dialogue.answer_question(
                self._identify_account(found["user"], found["host"]), found["question"]
            )
        if "(yes/no" in question:  # the ssh of a ProxyCommand has met a host key that it does not know
            return self._dialogue.ask_confirmation(question)
        if self._target.proxy_command is not None:
            # An older ssh does not say which server asks, so no stored password is sent.
            return self._dialogue.ask_operator(self._target.account, question)
        return self._dialogue.answer_question(self._target.account, question)

    def _identify_account(self, user: str, host: str) -> Account:
        """Return the account that a question names: the target's, or that of a jump host in its ProxyCommand."""
        target = self._target
        is_target = user == target.user and host.lower() in (target.address.lower(), target.known_as.lower())
        self.asked_by_proxy = target.proxy_command is not None and not is_target
        return Account(SecretKind.GATEWAY, user, host) if self.asked_by_proxy else target.account


@contextmanager
def serve_askpass(target: Target, dialogue: Dialogue) -> Iterator[Askpass | None]:
    """Yield an Askpass for one attempt to log in, or None if there is nothing that it could answer with."""
    if not dialogue.has_secret_source:
        yield None
        return
    askpass = Askpass(target, dialogue)
    try:
        yield askpass
    finally:
        askpass.close()


def _find_executable_directory() -> str | None:
    """Return a directory for the script. A hardened workstation mounts /tmp with noexec."""
    for directory in (tempfile.gettempdir(), os.environ.get("XDG_RUNTIME_DIR"), os.environ.get("HOME")):
        with suppress(OSError):
            if directory and not os.statvfs(directory).f_flag & getattr(os, "ST_NOEXEC", 0):
                return directory
    return None
