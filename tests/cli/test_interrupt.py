"""Ctrl-C, in a process of its own: what was in the middle, what to type next, exit code 130. No test looks at a clock."""

import os
import pty
import signal
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from fleetrecover.cli.interrupt import build_interrupted_error
from fleetrecover.report.waits import Wait, Waits

ROOT = Path(__file__).parents[2]
INVENTORY = 'cluster = "prod"\n[[hosts]]\nname = "etcd1"\naddress = "127.0.0.1"\nport = 1\n'
DRIVER = """
import signal, sys, threading, time
signal.signal(signal.SIGINT, signal.default_int_handler)  # whoever runs the tests may ignore it
from fleetrecover.cli import context, root
from fleetrecover.flows.recovery import flow, observe
from fleetrecover.survey import collect
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import AwaitQuorum, Promote

STEP = AwaitQuorum("etcd1", RunPaths("/keep", "r1"), "/data", ("etcd1",))
def stay(*_, **__):
    print("MARKER", file=sys.stderr, flush=True)
    while True:
        time.sleep(0.05)
"""


@pytest.fixture
def terminal() -> Iterator[int]:
    """The slave side of a terminal, for the standard input."""
    master, slave = pty.openpty()
    yield slave
    os.close(master)
    os.close(slave)


def interrupted(
    tmp_path: Path, body: str, *words: str, marker: str = "MARKER", stdin: int | None = None
) -> tuple[int, str]:
    """Run a command line with parts of the program replaced by `body`; press Ctrl-C when `marker` is on stderr."""
    (tmp_path / "hosts.toml").write_text(INVENTORY)
    script = DRIVER + textwrap.dedent(body) + f"\nsys.exit(root.run_command_line({list(words)!r}))\n"
    environment = os.environ | {"PYTHONPATH": str(ROOT), "FLEETRECOVER_STATE": str(tmp_path / "state")}
    process = subprocess.Popen(
        [sys.executable, "-c", script],
        stdin=subprocess.DEVNULL if stdin is None else stdin,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        cwd=tmp_path,
        env=environment,
    )
    assert process.stderr is not None
    seen = b""
    while marker.encode() not in seen:
        byte = process.stderr.read(1)
        assert byte, seen.decode()
        seen += byte
    process.send_signal(signal.SIGINT)
    seen += process.stderr.read()
    return process.wait(), seen.decode()


@pytest.mark.long
def test_ctrl_c_during_a_step_names_the_step_and_the_next_command(tmp_path: Path) -> None:
    body = """
    def run(env, options, agreed=None):
        env.events.step_begins(STEP)
        stay()
    flow.recover = run
    """
    code, said = interrupted(tmp_path, body, "recover", "--yes", "prod")
    assert code == 130
    assert "interrupted in the middle of etcd1: wait for a leader. It may still run on etcd1" in said
    assert said.endswith(
        "resumes it:\n    fleetrecover recover\n  or this command rolls it back:\n    fleetrecover undo r1\n"
    )
    assert "AwaitQuorum" not in said and "Traceback" not in said


@pytest.mark.long
def test_steps_on_other_threads_are_named_too(tmp_path: Path) -> None:
    body = """
    def run(env, options, agreed=None):
        other = Promote("etcd2", RunPaths("/keep", "r1"), "/data", "etcd1", ())
        worker = threading.Thread(target=lambda: (env.events.step_begins(other), time.sleep(600)), daemon=True)
        env.events.step_begins(STEP)
        worker.start()
        while len(context.settings.waits.list_running_steps()) < 2:
            time.sleep(0.01)
        stay()
    flow.recover = run
    """
    code, said = interrupted(tmp_path, body, "recover", "--yes", "prod")
    assert code == 130
    assert (
        "in the middle of etcd1: wait for a leader; etcd2: promote the learner. It may still run on etcd1, etcd2"
        in said
    )


@pytest.mark.long
def test_ctrl_c_reports_the_unlocking_before_the_final_message(tmp_path: Path) -> None:
    """The nodes' holds are released before the last word; a step that ends meanwhile was still in the middle."""
    body = """
    from fleetrecover.records.results import StepResult
    def run(env, options, agreed=None):
        env.events.step_begins(STEP)
        try:
            stay()
        finally:
            env.events.step_ends(STEP, StepResult("AwaitQuorum", "etcd1", 1.0))
            print("RELEASED", file=sys.stderr, flush=True)
    flow.recover = run
    """
    code, said = interrupted(tmp_path, body, "recover", "--yes", "prod")
    assert code == 130
    assert said.index("unlocking the nodes") < said.index("RELEASED") < said.index("in the middle of etcd1")


@pytest.mark.long
def test_ctrl_c_at_the_prompt_reports_no_change_on_a_new_line(tmp_path: Path, terminal: int) -> None:
    body = "flow.recover = lambda *_, **__: context.require_confirmation('prod', None)"
    code, said = interrupted(tmp_path, body, "recover", marker="to continue: ", stdin=terminal)
    assert code == 130
    assert said.endswith("to continue: \nfleetrecover: interrupted; nothing was changed\n")


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("words", [("survey",), ("--json", "diagnose"), ("verify",)])
def test_ctrl_c_during_a_survey_reports_that_nothing_was_changed(tmp_path: Path, words: tuple[str, ...]) -> None:
    body = """
    import fleetrecover.flows.verification
    collect.take_survey = observe.take_survey = fleetrecover.flows.verification.take_survey = stay
    """
    code, said = interrupted(tmp_path, body, *words)
    assert code == 130
    assert "interrupted; nothing was changed" in said


# --- the words alone ---


def steps(*names: str) -> tuple[Wait, ...]:
    return tuple(Wait(name, "", 0.0, "stop and set aside", "r1") for name in names)


@pytest.mark.parametrize(
    ("command", "hint"),
    [
        ("recover", "`fleetrecover recover` resumes it; or `fleetrecover undo r1` rolls it back"),
        ("step", "`fleetrecover recover` resumes it; or `fleetrecover undo r1` rolls it back"),
        ("restore", "run the same command again to resume; or `fleetrecover undo r1` rolls it back"),
        (
            "undo",
            "`fleetrecover undo r1` resumes it; or, if it has stopped no member yet, `fleetrecover recover` cancels it "
            "and starts the API servers again",
        ),
        ("drill", "`fleetrecover drill` starts again"),
        ("clean", "`fleetrecover clean r1` resumes it"),
    ],
)
def test_the_hint_after_ctrl_c_depends_on_the_command(command: str, hint: str) -> None:
    assert build_interrupted_error(command, steps("etcd1"), 0, "r1").hint == hint
    between = build_interrupted_error(command, (), 3, "r1")
    assert between.hint == hint and "between two steps of run r1" in between.message


def test_an_interrupted_save_does_not_claim_that_nothing_was_changed() -> None:
    assert build_interrupted_error("save", (), 0, "").message == "interrupted"
    assert build_interrupted_error("recover", (), 0, "").message == "interrupted; nothing was changed"


def test_a_plain_wait_is_not_listed_as_a_running_step() -> None:
    waits = Waits(lambda _: None)
    waits.begin("etcd1", "no answer yet")
    assert waits.list_running_steps() == ()


def test_an_interrupted_repair_is_not_offered_an_undo() -> None:
    assert "fleetrecover undo r1" in (build_interrupted_error("recover", (), 1, "r1").hint or "")
    assert build_interrupted_error("recover", (), 1, "r1", undoable=False).hint == "`fleetrecover recover` resumes it"
