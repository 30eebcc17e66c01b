"""How the program ends early: SIGTERM and SIGHUP become an exception, as Ctrl-C does, so that everything is put away.

A dropped login to the bastion, `systemctl stop` or a reboot then leaves no hold on a node and no secret in a file. What
lies in `scratch` is removed at the latest when the process ends, also where a thread was using it; what a process has left that
was killed outright, by the next one.
"""

from __future__ import annotations

import atexit
import fcntl
import os
import shutil
import signal
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType

HEEDED = (signal.SIGTERM, signal.SIGHUP)


class Terminated(BaseException):
    """The process was told to end by a signal; `code` is the exit code that a shell gives for it."""

    def __init__(self, number: int) -> None:
        super().__init__(f"ended by {signal.Signals(number).name}")
        self.number = number
        self.code = 128 + number


def heed_signals() -> None:
    """Have SIGTERM and SIGHUP raise Terminated in the main thread; one that is ignored (nohup) stays so."""
    if threading.current_thread() is not threading.main_thread():
        return
    for number in HEEDED:
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _end)


def _end(number: int, _frame: FrameType | None) -> None:
    for each in HEEDED:  # the second one must not interrupt the putting away; SIGKILL still ends it
        signal.signal(each, signal.SIG_IGN)
    raise Terminated(number)


PREFIX = "fleetrecover-scratch-"
_in_use: dict[str, int] = {}
"""Each directory with the descriptor whose lock says that its process lives: the kernel gives it up, however that ends."""


@contextmanager
def scratch() -> Iterator[Path]:
    """A private directory (0700) that is gone afterwards, however the program ends: snapshots hold secrets."""
    heed_signals()
    sweep()
    name = _made()
    try:
        yield Path(name)
    finally:
        _remove(name)


def sweep() -> None:
    """Remove what dead processes of this user have left: directories of ours on which nobody has the lock."""
    with suppress(OSError):
        with os.scandir(tempfile.gettempdir()) as entries:
            found = [entry.path for entry in entries if entry.name.startswith(PREFIX) and entry.path not in _in_use]
        for name in found:
            with suppress(OSError):  # somebody else's, or in use, or gone by now
                _sweep_one(name)


def _sweep_one(name: str) -> None:
    lock = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        if os.fstat(lock).st_uid == os.geteuid():  # root could remove anybody's: a link there would be theirs, too
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(name, ignore_errors=True)
    finally:
        os.close(lock)


def _made() -> str:
    """A new directory, locked. One that was swept before it had its lock is made anew."""
    while True:
        name = tempfile.mkdtemp(prefix=PREFIX)
        lock = os.open(name, os.O_RDONLY | os.O_DIRECTORY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fstat(lock).st_nlink and Path(name).exists():
            _in_use[name] = lock
            return name
        os.close(lock)


def _remove(name: str) -> None:
    shutil.rmtree(name, ignore_errors=True)
    if (lock := _in_use.pop(name, None)) is not None:
        os.close(lock)


@atexit.register
def _remove_all() -> None:
    """Threads are not waited for; what they had open is gone with the process, and nothing of it has a name any more."""
    for name in tuple(_in_use):
        _remove(name)
