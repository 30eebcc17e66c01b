"""Clean up on early exit: SIGTERM and SIGHUP raise an exception, as Ctrl-C does.

A dropped login to the workstation, `systemctl stop` or a reboot then leaves no lock on a node and no secret in a file. A
`scratch_directory` is removed at the latest when the process exits, even if a thread was using it. If the process is
killed outright, the next one removes it.

Once a run has stopped or blocked anything, a dropped login no longer ends it, because nobody would start etcd again.
Once a run is being closed, no signal ends the command: repeating it would start a new run, and could discard writes.
"""

import atexit
import errno
import fcntl
import os
import shutil
import signal
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from types import FrameType
from typing import Any, TextIO, cast

from fleetrecover.language import _
from fleetrecover.util.streams import write_stderr_unbuffered

HEEDED = (signal.SIGTERM, signal.SIGHUP)
_outlives_terminal = threading.Event()
_is_ending = threading.Event()
_is_waiting = threading.Event()
_is_hurried = threading.Event()  # a signal has come since `finish_despite_signals`
_is_impatient = threading.Event()  # a second Ctrl-C has come inside `defer_signals`


class Terminated(BaseException):
    """The process received a termination signal. `code` is the shell's exit code for that signal."""

    def __init__(self, number: int) -> None:
        super().__init__(_("terminated by {signals}", signals=signal.Signals(number).name))
        self.number = number
        self.code = 128 + number


def install_signal_handlers() -> None:
    """Make SIGTERM and SIGHUP raise Terminated in the main thread. An ignored signal (nohup) stays ignored."""
    if threading.current_thread() is not threading.main_thread():
        return
    for number in HEEDED:
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _handle_signal)


def _handle_signal(number: int, _frame: FrameType | None) -> None:
    if number == signal.SIGHUP and _outlives_terminal.is_set():
        _redirect_to_null(sys.stdin)  # a later question then gets no answer, and does not wait for one
        return
    if absorb_signal():
        return
    for each in HEEDED:  # a second signal must not interrupt the cleanup; SIGKILL still works
        signal.signal(each, signal.SIG_IGN)
    raise Terminated(number)


def finish_despite_signals() -> None:
    """Let the command run to its ending. From now on, SIGINT and SIGTERM only shorten its waits."""
    _is_ending.set()
    outlive_terminal()  # Ctrl-C also ends the `tee` that reads the output


def heed_signals() -> None:
    """Let a signal end the process again, because another command begins."""
    _is_ending.clear()
    _is_hurried.clear()


def is_ending() -> bool:
    return _is_ending.is_set()


def is_hurried() -> bool:
    return _is_hurried.is_set()


def absorb_signal() -> bool:
    """Return whether a signal handler has nothing to do, because the command is ending. Raises to end an optional wait."""
    if not is_ending():
        return False
    _is_hurried.set()
    if _is_waiting.is_set():
        _is_waiting.clear()
        raise KeyboardInterrupt
    return True


def wait_unless_interrupted(wait: Callable[[], None]) -> bool:
    """Run a wait that the command can end without, and return whether it was complete.

    Ctrl-C ends only the wait. So does SIGTERM if the command is ending, also if it came before the wait.
    """
    try:
        try:
            _is_waiting.set()
            if is_hurried():
                return False
            wait()
        finally:
            _is_waiting.clear()
    except KeyboardInterrupt:
        return False
    return True


@contextmanager
def defer_signals(notice: str) -> Iterator[None]:
    """Deliver SIGINT or SIGTERM only at the end of the block, and print `notice` at once. See `raise_if_impatient`."""
    received: list[int] = []

    def record(number: int, _frame: FrameType | None) -> None:
        if received and number == signal.SIGINT:
            _is_impatient.set()
            return
        received.append(number)
        write_from_handler(f"\n{notice}\n")

    # An ignored signal stays ignored, and one without a handler ends the process without any cleanup anyway.
    can_defer = threading.current_thread() is threading.main_thread() and not is_ending()
    numbers = (signal.SIGINT, signal.SIGTERM) if can_defer else ()
    before = {number: signal.signal(number, record) for number in numbers if callable(signal.getsignal(number))}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        _is_impatient.clear()
        if received:
            signal.raise_signal(received[0])


def raise_if_impatient() -> None:
    """Raise KeyboardInterrupt after a second Ctrl-C inside `defer_signals`. Any thread may call it while it only waits."""
    if _is_impatient.is_set():
        raise KeyboardInterrupt


def write_from_handler(text: str) -> None:
    """Write to stderr without a console or a lock, because a signal handler can interrupt any code."""
    with suppress(OSError):  # the terminal or the pipe's reader may be gone
        write_stderr_unbuffered(text)


def outlive_terminal() -> None:
    """Go on after SIGHUP, and drop output that nobody reads any more. This lasts, because more `fab` tasks may follow."""
    _outlives_terminal.set()


@contextmanager
def guard_output() -> Iterator[None]:
    """Let `outlive_terminal` take effect on stdout and stderr. A write can fail before SIGHUP arrives, or without one."""
    out = _guard_stream(sys.stdout)
    with redirect_stdout(out), redirect_stderr(_guard_stream(sys.stderr)):
        yield
    if out is not None and _outlives_terminal.is_set():
        out.flush()  # a failed flush at the exit would change the exit code


def _guard_stream(stream: TextIO | None) -> TextIO | None:
    """A stream that the process was started without stays None, which is how `print` knows to drop its output."""
    return None if stream is None else cast("TextIO", _GuardedStream(stream))


class _GuardedStream:
    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def write(self, text: str) -> int:
        with self._drop_if_reader_is_gone():
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        with self._drop_if_reader_is_gone():
            self._stream.flush()

    @contextmanager
    def _drop_if_reader_is_gone(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            is_gone = error.errno == errno.EIO or isinstance(error, ConnectionError)  # a terminal, or a pipe
            if not (is_gone and _outlives_terminal.is_set()):
                raise
            _redirect_to_null(self._stream)


def _redirect_to_null(stream: TextIO | None) -> None:
    if stream is not None:  # None if the process was started without it
        with Path(os.devnull).open("r+b") as null:
            os.dup2(null.fileno(), stream.fileno())


PREFIX = "fleetrecover-scratch-"
_in_use: dict[str, int] = {}
"""Each scratch directory and its locked descriptor. The kernel releases the lock however the process ends."""


@contextmanager
def scratch_directory() -> Iterator[Path]:
    """Yield a private directory (0700) that is removed however the program ends, because snapshots hold secrets."""
    install_signal_handlers()
    remove_stale_scratch_dirs()
    name = _create_locked_scratch_dir()
    try:
        yield Path(name)
    finally:
        _remove_scratch_dir(name)


def remove_stale_scratch_dirs() -> None:
    """Remove the scratch directories of this user's dead processes: those that nobody has locked."""
    with suppress(OSError):
        with os.scandir(tempfile.gettempdir()) as entries:
            found = [entry.path for entry in entries if entry.name.startswith(PREFIX) and entry.path not in _in_use]
        for name in found:
            with suppress(OSError):  # another user's, in use, or already gone
                _remove_if_unlocked(name)


def _remove_if_unlocked(name: str) -> None:
    lock = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        if os.fstat(lock).st_uid == os.geteuid():  # root could remove any user's, and that user controls its links
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(name, ignore_errors=True)
    finally:
        os.close(lock)


def _create_locked_scratch_dir() -> str:
    """Create and lock a new directory. Retry if another process or thread swept it before it was locked."""
    while True:
        name = tempfile.mkdtemp(prefix=PREFIX)
        try:
            lock = os.open(name, os.O_RDONLY | os.O_DIRECTORY)
        except FileNotFoundError:
            continue
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fstat(lock).st_nlink and Path(name).exists():
            _in_use[name] = lock
            return name
        os.close(lock)


def _remove_scratch_dir(name: str) -> None:
    shutil.rmtree(name, ignore_errors=True)
    if (lock := _in_use.pop(name, None)) is not None:
        os.close(lock)


@atexit.register
def _remove_all_scratch_dirs() -> None:
    """Remove the remaining directories without waiting for threads. Files they have open vanish with the process."""
    for name in tuple(_in_use):
        _remove_scratch_dir(name)
