"""A program on a pseudo-terminal, and somebody at the keyboard who answers its questions."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import sys
import termios
import traceback
from contextlib import suppress
from dataclasses import dataclass

import pyte

ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")
TIMEOUT = 300
_LONG = r"(?:fleetrecover|fab|ssh|for host in|docker|systemctl)(?: [^ `\n]+){3,}"
_VERBS = "check|clean|diagnose|drill|history|hosts|lab|plan|recover|run-config|runs|snapshot|survey|undo|verify"
_PROGRAMS = "fab|rke|ssh|ssh-keygen|ssh-keyscan|kubectl|unzip|nc|faillock|systemctl|printf|ansible-inventory"
_INDENTED = rf"(?:(?<=  )fleetrecover (?:{_VERBS})|(?<=    )(?:{_PROGRAMS}))(?: [^ `\n]+)*"
COMMAND = re.compile(
    rf"`([^`]+)`|^ *(?:→ |Delete backups: +|(?!Usage|用法)\w+[:：] +)?({_LONG}|{_INDENTED})$", re.MULTILINE
)


NESTED_QUOTE = """'"'"'"""
"""What a single quote becomes inside single quotes. Nobody can read a line with it."""


def commands_in(text):
    """The commands of a screen in order, whether in backquotes or on a line of their own."""
    return [" ".join((quoted or alone).split()) for quoted, alone in COMMAND.findall(text)]


def next_of(text):
    """The `Next` of a screen, which is its end; empty if it has none."""
    return "".join(text.rpartition("\nNext:")[1:]).lstrip("\n") if "\nNext:" in text else ""


def with_backquotes(text):
    """A screen with backquotes around the commands that stand on a line of their own, too."""
    return COMMAND.sub(lambda found: found[0].replace(found[2], f"`{found[2]}`") if found[2] else found[0], text)


@dataclass(frozen=True)
class Session:
    """What was on the screen, the questions that were answered, and whether the terminal echoes afterwards."""

    code: int
    text: str
    asked: tuple[str, ...]
    echoes: bool
    raw: bytes = b""

    @property
    def screen(self):
        """The lines that stay on a terminal of 80 columns."""
        screen = pyte.Screen(80, 1000)
        pyte.ByteStream(screen).feed(self.raw)
        return "\n".join(line.rstrip() for line in screen.display).rstrip().splitlines()


def _call(function, env):
    os.environ.clear()
    os.environ.update(env)
    # Standard input is a copy, because GNU readline would take over the real one.
    sys.stdin, sys.stdout, sys.stderr = os.fdopen(os.dup(0)), os.fdopen(1, "w", 1), os.fdopen(2, "w", 1)
    try:
        return function()
    except Exception:
        traceback.print_exc()
        return 1


def on_terminal(argv, answers, *, env, cwd, meanwhile=lambda: None):
    """Run a program at 80 x 24. `answers` maps the pattern of a question to the keys to type, or a function for them.

    `argv` may be a function that returns the exit code. It runs in a copy of this process.
    """
    pid, terminal = pty.fork()
    if not pid:
        try:
            fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.chdir(cwd)
            if callable(argv):
                os._exit(_call(argv, env))
            os.execvpe(argv[0], argv, env)
        finally:
            os._exit(127)
    seen, answered, asked = b"", 0, []
    with suppress(OSError):  # EIO: the program has exited
        while select.select([terminal], [], [], TIMEOUT)[0]:
            seen += os.read(terminal, 65536)
            meanwhile()
            line = ESCAPES.sub("", seen[answered:].decode(errors="replace")).rpartition("\n")[2]
            if question := next((each for each in answers if re.search(f"{each}$", line)), None):
                keys = answers[question]
                os.write(terminal, (keys() if callable(keys) else keys).encode())
                answered = len(seen)
                asked.append(question)
    echoes = bool(termios.tcgetattr(terminal)[3] & termios.ECHO)
    os.close(terminal)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    text = ESCAPES.sub("", seen.decode(errors="replace"))
    print(f"{text}[exit {code}]\n", flush=True)
    return Session(code, text, tuple(asked), echoes, seen)
