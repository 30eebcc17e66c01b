"""Type a command on a real terminal. Only the nodes are replaced, by the surveys of a situation."""

import os
from contextlib import ExitStack
from pathlib import Path
from unittest import mock

import fleetrecover.remote
from fleetrecover.cli import context, root
from fleetrecover.snapshots.catalogue import Catalogue
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotRow, SnapshotState
from tests.fakes.transport import FakeTransport
from tests.golden.stage import acted
from tests.terminal import on_terminal

NIGHTLY = SnapshotCopy("n1", "/s/nightly", "nightly", 5, 1.0, SnapshotState.WHOLE, identity="a", revision=77)
SNAPSHOTS = Catalogue((SnapshotRow((NIGHTLY,), newest=True),), None)
CONFIRM, DEAD = r'Type "\S+" to continue: ', "Type their names to declare them dead: "
LOGIN = "<SSH login>"
"""What the screen shows each time the hosts are connected to."""


def type_on_terminal(situation, line, answers, directory, *, patches=(), hosts=None, has_terminal=True):
    """`patches` are (object, name, replacement), and `hosts` the answers of a FakeTransport. Other questions get Enter."""

    def open_transport(*_):
        print(LOGIN)
        return FakeTransport(hosts or {})

    def command():
        if not has_terminal:
            with Path(os.devnull).open() as nothing, mock.patch("sys.stdin", nothing):
                return run()
        return run()

    def run():
        context.settings._consoles.clear()
        real = [
            (context, "connect_to_hosts", context.connect_to_hosts),
            (fleetrecover.remote, "open_transport", open_transport),
        ]
        with acted(situation), ExitStack() as stack:
            for target, name, replacement in (*real, *patches):
                stack.enter_context(mock.patch.object(target, name, replacement))
            return root.run_command_line(line.split())

    env = {"TERM": "xterm", "NO_COLOR": "1", "HOME": str(directory), "FLEETRECOVER_STATE": str(directory)}
    answers = answers | {question: "\n" for question in (CONFIRM, DEAD) if question not in answers}
    return on_terminal(command, answers, env=env, cwd=directory)


def flat(session):
    """The screen's text on one line."""
    return " ".join(session.text.split())
