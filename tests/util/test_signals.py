"""Ended by a signal: nothing secret is left in a file, the nodes are let go, and the exit code is the signal's."""

import json
import os
import pty
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.apply.lease import LeaseHolder, NodeLease
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.cluster.runs import run_paths
from fleetrecover.util import signals
from fleetrecover.util.signals import HEEDED, Terminated, install_signal_handlers, scratch_directory
from tests.fakes.surveys import node
from tests.fakes.transport import FakeTransport

PROJECT = Path(__file__).parents[2]
SLEEP = "[time.sleep(0.1) for _ in range(600)]"
"""Not at one go: a signal that comes right before a sleep begins is heeded when that ends."""
WAIT = f"print('ready', flush=True); {SLEEP}\n"
MAIN = "with scratch_directory() as d:\n    (d / 'snapshot.db').write_text('secret'); " + WAIT
THREAD = f"""
import threading
def work():
    with scratch_directory() as d:
        (d / 'snapshot.db').write_text('secret')
        {WAIT}
ending.install_signal_handlers()
threading.Thread(target=work, daemon=True).start()
{SLEEP}
"""


@pytest.fixture(autouse=True)
def _signals(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Every test leaves the handlers as they were. A run in an earlier test may have called `outlive_terminal`."""
    monkeypatch.setattr(signals, "_outlives_terminal", threading.Event())
    before = {number: signal.getsignal(number) for number in HEEDED}
    for number in HEEDED:
        signal.signal(number, signal.SIG_DFL)
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
@pytest.mark.parametrize("where", [MAIN, THREAD], ids=["main", "thread"])
def test_a_signal_leaves_nothing_secret(tmp_path: Path, name: str, where: str) -> None:
    # a suite that is begun in the background, or by nohup, hands on that they are ignored
    heard = "from signal import *\nsignal(SIGINT, default_int_handler)\nsignal(SIGHUP, SIG_DFL)\n"
    code = (
        heard
        + "import time\nfrom fleetrecover.util import signals as ending\n"
        + "from fleetrecover.util.signals import scratch_directory\n"
        + where
    )
    with subprocess.Popen(
        [sys.executable, "-c", code],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": str(PROJECT), "TMPDIR": str(tmp_path)},
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        [directory] = tmp_path.iterdir()
        assert directory.stat().st_mode & 0o777 == 0o700
        process.send_signal(getattr(signal, name))
        process.wait(30)
    assert list(tmp_path.iterdir()) == []


def test_a_directory_is_gone_after_its_use_and_after_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with scratch_directory() as one:
        (one / "x").write_text("secret")
        assert str(one) in signals._in_use
    with pytest.raises(ZeroDivisionError), scratch_directory() as two:
        raise ZeroDivisionError
    assert not one.exists()
    assert not two.exists()
    assert not signals._in_use.keys() & {str(one), str(two)}


def test_scratch_files_of_a_killed_process_are_removed_by_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """SIGKILL lets nobody put anything away. What a living process has, and what is not ours, stays."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    code = """
from fleetrecover.util.signals import scratch_directory
with scratch_directory() as path:
    (path / "snapshot.db").write_text("secret")
    print(path, flush=True)
    input()
"""
    environment = {**os.environ, "PYTHONPATH": str(PROJECT), "TMPDIR": str(tmp_path)}
    with subprocess.Popen(
        [sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
    ) as one:
        assert one.stdout is not None
        left = Path(one.stdout.readline().decode().strip())
        elsewhere = tmp_path / "elsewhere"
        elsewhere.mkdir()
        (tmp_path / f"{signals.PREFIX}link").symlink_to(elsewhere)
        (tmp_path / f"{signals.PREFIX}file").write_text("a file")
        signals.remove_stale_scratch_dirs()
        assert (left / "snapshot.db").read_text() == "secret", "it is in use"
        one.kill()
        one.wait(30)
        assert left.exists()
        with scratch_directory() as mine:
            assert not left.exists()
            signals.remove_stale_scratch_dirs()
            assert mine.exists()
    assert elsewhere.exists()


@pytest.mark.parametrize("number", HEEDED)
def test_a_signal_exits_with_128_plus_its_number(
    number: signal.Signals, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def work(*_: object, **__: object) -> None:
        os.kill(os.getpid(), number)
        signal.sigtimedwait([], 10)  # never comes here
        pytest.fail("it went on")

    monkeypatch.setattr(root, "app", work)
    monkeypatch.setattr(settings, "json", True)
    assert root.run_command_line([]) == 128 + number
    assert json.loads(capsys.readouterr().out)["exit_code"] == 128 + number


def test_an_ignored_signal_stays_ignored_and_a_second_signal_does_not_interrupt() -> None:
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # nohup
    install_signal_handlers()
    assert signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    with pytest.raises(Terminated) as caught:
        signal.raise_signal(signal.SIGTERM)
    assert caught.value.code == 143
    signal.raise_signal(signal.SIGTERM)


def test_a_signal_releases_the_node_locks() -> None:
    nodes = [node(1), node(2)]
    transport = FakeTransport({name: {"*": b""} for name in ("etcd1", "etcd2")})
    hold = NodeLease(transport, nodes, lambda n: run_paths(n, "r1"), LeaseHolder("t", "r1", "w", "h", 1, "1", "now"))
    install_signal_handlers()
    with pytest.raises(Terminated), hold:
        signal.raise_signal(signal.SIGTERM)
    for name in ("etcd1", "etcd2"):
        assert [asked for asked in transport.names(name) if asked != "beat"] == [
            "take-hold",
            "still-held",
            "release-hold",
        ]


AFTER_THE_FENCE = """
import os, signal, sys
from fleetrecover.cli import root
from fleetrecover.cli.context import print_json, print_message
from fleetrecover.cli.questions import ask_until_valid_answer
from fleetrecover.util.signals import outlive_terminal

def work(*_, **__):
    if sys.argv[1] == "fenced":
        outlive_terminal()
    print("ready", flush=True)
    os.read(int(sys.argv[2]), 1)
    print_message("progress")
    is_yes = ask_until_valid_answer("Go on? ", lambda answer: "" if answer == "yes" else "no", print_message)
    print_json({})
    return 1 if is_yes else 0

signal.signal(signal.SIGHUP, signal.SIG_DFL)
root.app = work
sys.exit(root.run_command_line([]))
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("state", "closes", "number", "code"),
    [
        ("fenced", "terminal", signal.SIGHUP, 0),
        ("fenced", "terminal", None, 0),
        ("fenced", "pipe", None, 0),
        ("fenced", None, signal.SIGHUP, 0),
        ("fenced", None, signal.SIGTERM, 143),
        ("planning", None, signal.SIGHUP, 129),
    ],
)
def test_after_its_first_stop_a_run_outlives_its_terminal_and_takes_a_question_for_refused(state, closes, number, code):
    ours, theirs = os.pipe() if closes == "pipe" else pty.openpty()
    waiting, go_on = os.pipe()
    argv = [sys.executable, "-c", AFTER_THE_FENCE, state, str(waiting)]
    stdin = subprocess.DEVNULL if closes == "pipe" else theirs
    with subprocess.Popen(argv, stdin=stdin, stdout=theirs, stderr=theirs, pass_fds=[waiting]) as process:
        seen = b""
        while not seen.endswith(b"\n"):
            seen += os.read(ours, 100)
        assert seen.strip() == b"ready"
        if closes:
            os.close(ours)
        if number is not None:
            process.send_signal(number)
        os.close(go_on)
        assert process.wait() == code
    for descriptor in (theirs, waiting) if closes else (theirs, waiting, ours):
        os.close(descriptor)


@pytest.mark.parametrize("closed", ["stdout", "stderr"])
def test_a_stream_that_was_closed_before_the_start_stays_absent(closed, monkeypatch):
    monkeypatch.setattr(signals, "_outlives_terminal", threading.Event())
    with monkeypatch.context() as patch:
        patch.setattr(sys, closed, None)
        with signals.guard_output():
            signals.outlive_terminal()
            stream = getattr(sys, closed)
    assert stream is None


@pytest.mark.parametrize(("second", "is_finished"), [(signal.SIGTERM, True), (signal.SIGINT, False)])
def test_a_deferred_signal_arrives_after_the_block_whose_waits_only_a_second_ctrl_c_ends(second, is_finished, capfd):
    def work():
        with signals.defer_signals("one moment"):
            signal.raise_signal(signal.SIGTERM)
            signal.raise_signal(second)
            moved.append(True)
            signals.raise_if_impatient()
            finished.append(True)

    moved, finished = [], []
    install_signal_handlers()
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(Terminated):
            work()
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)
    assert moved
    assert bool(finished) is is_finished and "one moment" in capfd.readouterr().err
