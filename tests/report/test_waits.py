"""What takes longer than a moment gets a line, and another every 30 s. The clock is a number."""

import io
import random
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import IO, Any

import pytest

from fleetrecover import limits
from fleetrecover.errors import HostKeyProblem, LoginFailed, SudoFailed, Unreachable
from fleetrecover.model import Command, Fleet, Host, Result
from fleetrecover.records.results import StepResult
from fleetrecover.report.console import ConsoleEvents
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.report.waits import PatientTransport, Waits
from fleetrecover.shell import probes
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import AwaitQuorum, EnsureImage, Fence, FenceTarget, Promote
from tests.fakes.transport import FakeTransport
from tests.survey.builders import Conversing

PATHS = RunPaths("/keep", "r1")


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


class Told:
    """Waits, their clock, and the lines that were said."""

    def __init__(self, *, verbose: bool = False) -> None:
        self.clock = Clock()
        self.lines: list[str] = []
        self.waits = Waits(self.lines.append, self.clock)
        self.waits.verbose = verbose

    def after(self, seconds: float) -> list[str]:
        self.clock.now += seconds
        self.waits.report_slow_waits()
        return self.lines


def test_a_short_wait_is_not_reported() -> None:
    told = Told()
    key = told.waits.begin("etcd1", "no answer yet")
    assert told.after(limits.TELL_AFTER - 0.1) == []
    told.waits.end(key, "answered")
    assert told.after(60) == []


def test_verbose_output_reports_when_a_slow_node_answered() -> None:
    told = Told(verbose=True)
    key = told.waits.begin("etcd1", "no answer yet")
    assert told.after(limits.TELL_AFTER) == ["   … etcd1: no answer yet"]
    assert len(told.after(10)) == 1
    told.waits.end(key, "answered")
    assert told.lines[1:] == ["   · etcd1: answered after 12.0 s"]


def test_a_long_copy_is_reported_with_its_bytes_and_the_time_left(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(limits, "TELL_AFTER", 0.0)
    told, copy, go_on = Told(), tmp_path / "copy", tmp_path / "go on"
    script = f"head -c 3000000 /dev/urandom > {copy}; until [ -e '{go_on}' ]; do sleep 0.02; done"
    transport = PatientTransport(Shell(), told.waits, 10)
    with ThreadPoolExecutor() as pool:
        pool.submit(
            transport.batch, Host("etcd1", "127.0.0.1"), [Command("copy", script, writes=(str(copy), 12_000_000))]
        )
        try:
            while not any(wait.moved >= 3_000_000 for wait in told.waits.copy_state().open):
                time.sleep(0.02)
            assert told.after(2)[-1] == "   … etcd1: collecting state: 3 of 12 MB, 6 s left"
        finally:
            go_on.touch()


class Shell:
    def batch(self, _host, commands):
        done = subprocess.run(["sh", "-c", commands[0].script], capture_output=True, check=False)
        return [Result(commands[0], done.returncode, done.stdout, done.stderr)]


def test_queries_during_a_step_are_not_reported_separately() -> None:
    told = Told()
    told.waits.begin("etcd1", "wait for a leader, at most 90 s", step="wait for a leader")
    told.waits.begin("etcd2", "no answer yet")
    assert told.after(limits.TELL_AFTER) == ["   … etcd1: wait for a leader, at most 90 s"]


@pytest.mark.parametrize(
    ("step", "line"),
    [
        (AwaitQuorum("etcd1", PATHS, "/d", ("etcd1",)), "wait for a leader, at most 90 s"),
        (Fence("etcd1", PATHS, "/d", (FenceTarget("c", "etcd", "x"),)), "stop and fence etcd, at most 90 s"),
        (Promote("etcd1", PATHS, "/d", "etcd2", ()), "promote the learner, at most 15 min"),
        (
            EnsureImage("etcd1", PATHS, "/d", "i", "", "etcd2"),
            "ensure the etcd image, no timeout while data is transferred",
        ),
    ],
)
def test_a_slow_step_is_named_and_only_verbose_output_has_its_timeout(step: Any, line: str) -> None:
    told, out = Told(), io.StringIO()
    events = ConsoleEvents(SafeConsole(file=out, width=160), Fleet("c", (Host("etcd1", "10.0.0.1"),)), waits=told.waits)
    events.step_begins(step)
    assert told.after(limits.TELL_AFTER) == [f"   … etcd1: {line.partition(',')[0]}"]
    assert out.getvalue() == ""
    events.step_ends(step, StepResult(step.code, "etcd1", 2.5, "done so"))
    detail = "" if isinstance(step, Fence) else ": done so"  # a fence's only repeats the run's ID
    assert out.getvalue() == f"   ✓ etcd1: {line.partition(',')[0]} (2.5 s){detail}\n"
    assert told.waits.list_running_steps() == ()
    events.verbose = True
    events.step_begins(step)
    assert out.getvalue().endswith(f"   … etcd1: {line}\n")


class Slow(FakeTransport):
    """A transport that lets time pass."""

    def __init__(self, told: Told, seconds: float, answers: Any) -> None:
        super().__init__(answers)
        self.told, self.seconds = told, seconds

    def batch(self, host: Host, commands: Any) -> list[Result]:
        self.told.after(self.seconds)
        return super().batch(host, commands)

    def upload(self, host: Host, command: Command, source: IO[bytes], progress: Any = None) -> Result:
        self.told.after(self.seconds)
        return super().upload(host, command, source, progress)


HOST = Host("etcd1", "192.0.2.1")


def test_a_slow_node_is_reported_with_its_timeouts() -> None:
    told = Told(verbose=True)
    patient = PatientTransport(Slow(told, 3.0, {"etcd1": {"*": b""}}), told.waits, 10)
    patient.batch(HOST, [Command("machine", "", timeout=20), Command("containers", "", timeout=30)])
    assert told.lines == [
        "   … etcd1: still collecting state: machine, containers, timeout 50 s (at most 10 s for a connection)",
        "   · etcd1: answered after 3.0 s",
    ]
    told.lines.clear()
    patient.upload(HOST, Command("load", "", timeout=60), io.BytesIO(b"x"))
    assert "the upload (load), at most 60 s" in told.lines[0]


def test_many_slow_commands_share_one_line_every_30_seconds() -> None:
    told = Told()
    patient = PatientTransport(Slow(told, 3.1, {"etcd1": {"*": b""}}), told.waits, 10)
    for __ in range(30):
        patient.batch(HOST, [Command("machine", "")])
    assert told.lines == ["   … etcd1: collecting state"] * 3


def test_a_finished_transfer_names_the_step_that_goes_on() -> None:
    told = Told()
    told.waits.begin("etcd1", "stage the data, at most 90 s", step="stage the data")
    told.waits.begin("etcd1", "transferring data")
    told.clock.now += 9
    told.waits.record_bytes(5_000_000, 10_000_000)
    assert told.after(1) == ["   … etcd1: stage the data: 5 of 10 MB, 10 s left"]
    told.waits.record_bytes(10_000_000)
    assert told.after(29)[1:] == []
    assert told.after(1)[1:] == ["   … etcd1: stage the data, at most 90 s (40 s elapsed)"]


def test_a_node_that_never_responds_is_reported_when_the_wait_ends() -> None:
    told = Told()
    patient = PatientTransport(Slow(told, 10.0, {"etcd1": Unreachable("etcd1", "no route")}), told.waits, 10)
    with pytest.raises(Unreachable):
        patient.batch(HOST, [Command("machine", "")])
    assert told.lines[-1] == "   · etcd1: no response after 10.0 s"


@pytest.mark.parametrize("refusal", [HostKeyProblem, LoginFailed, SudoFailed])
def test_a_node_that_refuses_the_login_is_not_reported_as_silent(refusal) -> None:
    told = Told()
    patient = PatientTransport(Slow(told, 34.0, {"etcd1": refusal("etcd1", "refused")}), told.waits, 10)
    with pytest.raises(refusal):
        patient.batch(HOST, [Command("machine", "")])
    assert told.lines and not any("no response" in line for line in told.lines)


def test_a_question_comes_after_a_line_that_is_being_printed_and_no_line_comes_into_it() -> None:
    printing, screen, clock = threading.Event(), [], Clock()

    def print_slowly(line: str) -> None:
        printing.set()
        time.sleep(0.05)  # the first line imports the console
        screen.append(line)

    waits = Waits(print_slowly, clock)
    keys = [waits.begin(node, "collecting state") for node in ("etcd2", "etcd3")]
    for key in keys:
        waits.get(key).was_reported = True
    with ThreadPoolExecutor() as pool:
        pool.submit(waits.end, keys[0], "no response")
        printing.wait()
        with waits.suspend_for_prompt():
            screen.append("question")
            waits.end(keys[1], "no response")
    assert screen == ["   · etcd2: no response after 0.0 s", "question"]


def test_background_commands_are_not_reported_as_waits() -> None:
    told = Told()
    PatientTransport(Slow(told, 3.0, {"etcd1": {"*": b""}}), told.waits, 10).batch(HOST, [Command("beat", "")])
    assert told.lines == []


@pytest.mark.parametrize("packs", [False, True])
def test_a_full_segment_download_shows_bytes_and_time_left(tmp_path, packs) -> None:
    told, dice, lines = Told(), random.Random(1), []
    content = dice.randbytes(12_000_000)
    if packs:
        content = b"".join(content[at : at + 1000] * 3 for at in range(0, len(content), 1000))
    (tmp_path / "0.wal").write_bytes(content)
    moved = told.waits.record_bytes

    def slowly(done, whole):
        moved(done, whole)
        if done >= 1_000_000 and not lines:
            lines.extend(told.after(limits.TELL_AFTER))

    told.waits.record_bytes = slowly
    probe = probes.read_wal_file(str(tmp_path / "0.wal"))
    [result] = PatientTransport(Conversing(), told.waits, 5).batch(Host("etcd1", "127.0.0.1"), [probe.command])
    assert re.search(r"etcd1: .* \d+ of 1[23] MB, \d+ s left", lines[0])
    assert probe.parse(result) == content and b"sending" not in result.stderr


def test_a_command_that_waits_for_its_connection_names_the_stage_and_its_limit():
    told = Told()
    told.waits.record_connection_wait("etcd2", "no answer yet: connecting", 10)
    told.waits.begin("etcd2", "collecting state", asked="collecting state", connect=10)
    assert told.after(3) == ["   … etcd2: no answer yet: connecting, at most 10 s"]
    told.waits.record_connection_wait("etcd2", "", 0)
    assert [(wait.asked, wait.connect) for wait in told.waits.copy_state().open] == [("collecting state", 0)]
