"""Ask for passwords and about host keys on the controlling terminal, from whichever thread meets the need."""

import os
import select
import sys
import termios
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from fleetrecover import limits
from fleetrecover.language import translate
from fleetrecover.remote.credentials import Prompt
from fleetrecover.report.waits import Waits
from fleetrecover.util.text import escape_control_chars

_LONGEST_LINE = 4096
_LOCAL_MODES = 3  # the index in the result of tcgetattr


@contextmanager
def open_terminal_prompt(waits: Waits) -> Iterator[Prompt | None]:
    """Yield the function that asks the operator, or None if standard input is not a terminal.

    Leaving the context ends an open question, so that Ctrl-C never leaves the terminal without echo.
    """
    descriptor = None
    if sys.stdin is not None and sys.stdin.isatty():
        with suppress(OSError):  # there is no controlling terminal
            descriptor = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
    if descriptor is None:
        yield None
        return
    terminal = _Terminal(descriptor, waits)
    try:
        yield terminal.ask
    finally:
        terminal.close()


class _Terminal:
    """The controlling terminal. It is used instead of stderr, which may go to a file. One question is open at a time."""

    def __init__(self, descriptor: int, waits: Waits) -> None:
        self._descriptor = descriptor
        self._waits = waits
        self._asking = threading.Lock()
        self._closed = False

    def ask(self, question: str, echo: bool) -> str:
        """Return the line that the operator types; "" at the end of input, or once the terminal is closed."""
        with self._asking, suppress(OSError, termios.error):  # the terminal may have been hung up
            if not self._closed:
                with self._waits.suspend_for_prompt(), self._set_echo(on=echo):
                    os.write(
                        self._descriptor,
                        escape_control_chars(translate(question)).encode(sys.stderr.encoding, "replace"),
                    )
                    return self._read_line()
        return ""

    def close(self) -> None:
        """End an open question, and wait until it has restored the terminal."""
        self._closed = True
        with self._asking:
            os.close(self._descriptor)

    def _read_line(self) -> str:
        while not self._closed and sys.stdin.isatty():  # a hangup takes standard input away
            if select.select([self._descriptor], [], [], limits.WAKE)[0]:
                return os.fsdecode(os.read(self._descriptor, _LONGEST_LINE)).rstrip("\r\n")
        return ""

    @contextmanager
    def _set_echo(self, *, on: bool) -> Iterator[None]:
        """Set the echo. What was typed before the question, or left unfinished after it, is discarded."""
        before = termios.tcgetattr(self._descriptor)
        during = list(before)
        if not on:
            during[_LOCAL_MODES] = before[_LOCAL_MODES] & ~termios.ECHO | termios.ECHONL
        termios.tcsetattr(self._descriptor, termios.TCSAFLUSH, during)
        try:
            yield
        finally:
            termios.tcsetattr(self._descriptor, termios.TCSAFLUSH, before)
