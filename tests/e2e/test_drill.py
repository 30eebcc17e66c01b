"""The rehearsal, and going by hand with one task for each step."""

import contextlib
import json
import os
import pty
import signal
import subprocess
import time
from pathlib import Path

import pytest

from fleetrecover.lab import Lab, drill
from tests.e2e.builders import fab
from tests.e2e.conftest import Fleet
from tests.e2e.outages import lose_disks
from tests.e2e.tool import Tool, state_of
from tests.wheels import installed_by_uv, wheelhouse

pytestmark = pytest.mark.lab


@pytest.mark.parametrize(
    ("words", "method"), [((), "reseed"), pytest.param(("--method", "reset"), "reset", marks=pytest.mark.slow)]
)
def test_the_drill_recovers_every_key_with_either_method(tmp_path: Path, words: tuple[str, ...], method: str) -> None:
    """What `make drill` runs, and `make drill ARGS="--method reset"`."""
    tool = Tool(tmp_path / "none.toml", tmp_path / "state")
    ran = tool.run("drill", "--json", "--name", f"w{os.getpid()}", *words)
    assert ran.code == 0, ran.err
    assert ran.document["keys_found"] == ran.document["keys_acknowledged"] >= 2000
    [journal] = (tmp_path / "state").rglob("*.jsonl")
    assert json.loads(journal.read_text().splitlines()[-1])["report"]["method"] == method


@pytest.mark.slow
def test_the_drill_does_not_take_an_open_peer_port_for_a_started_member(fleet: Fleet) -> None:
    lab, _ = fleet()
    lab.power_off("etcd2", "etcd3")
    assert drill._knows_its_members(lab, "etcd1"), "it needs no quorum for that"
    lab.shell("etcd1", "pkill -STOP -x etcd")
    try:
        assert not drill._knows_its_members(lab, "etcd1")
    finally:
        lab.shell("etcd1", "pkill -CONT -x etcd")


@pytest.mark.slow
def test_a_drill_cleans_up_after_a_killed_drill(tmp_path: Path) -> None:
    """Killed in the middle, the next one, of the program as `uv tool install` leaves it, clears up, and shows that not one
    acknowledged key is missing.
    """
    name = f"d{os.getpid()}"
    tool = Tool(tmp_path / "none.toml", tmp_path / "state")
    killed = tool.start("drill", "--name", name)
    deadline = time.monotonic() + 120
    while name not in Lab.names() and time.monotonic() < deadline:
        time.sleep(0.2)
    killed.send_signal(signal.SIGKILL)
    killed.wait()
    program = installed_by_uv(wheelhouse(tmp_path), tmp_path / "uv")
    argv = [str(program), "drill", "--json", "--name", name]
    ran = subprocess.run(argv, capture_output=True, text=True, env=tool.environment, cwd=tmp_path, check=False)
    assert ran.returncode == 0, ran.stderr
    assert "run `fleetrecover lab up`" in ran.stderr
    proof = json.loads(ran.stdout)
    assert proof["ok"] is True
    assert proof["keys_found"] == proof["keys_acknowledged"] >= 2000
    assert name not in Lab.names()


@pytest.mark.slow
def test_an_interactive_drill_scores_the_typed_commands(tmp_path: Path) -> None:
    """On a terminal of its own: a prompt, one wrong step, the right one, `exit`, and the score of just that.

    One disk is an older copy of itself, another is gone; every write is on the third.
    """
    name = f"p{os.getpid()}"
    tool = Tool(tmp_path / "none.toml", tmp_path / "state")
    person, terminal = pty.openpty()
    argv = tool.argv("drill", "--interactive", "--seed", "1", "--json", "--name", name)
    playing = subprocess.Popen(
        argv, env=tool.environment, stdin=terminal, stdout=subprocess.PIPE, stderr=terminal, start_new_session=True
    )
    os.close(terminal)
    lines = [
        f"fleetrecover recover --yes {name} --dead etcd1 --dead etcd2 --dead etcd3",
        f"fleetrecover recover --yes {name}",
    ]
    shown = ""
    for line in (*lines, "exit"):
        while not shown.endswith("drill$ "):
            shown += os.read(person, 65536).decode(errors="replace")
        os.write(person, f"{line}\n".encode())
        shown += "\n"
    with contextlib.suppress(OSError):  # the terminal is gone when the last who has it ends
        while more := os.read(person, 65536):
            shown += more.decode(errors="replace")
    out, _ = playing.communicate(timeout=60)
    score = json.loads(out)
    assert (playing.returncode, score["ok"]) == (0, True), shown
    assert score["keys_found"] == score["keys_acknowledged"] >= 1000
    assert [each["exit_code"] for each in score["typed"]] == [20, 0], shown
    assert len(score["wrong_steps"]) == 1
    assert name not in Lab.names()


@pytest.mark.parametrize("nodes", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_fab_tasks_recover_step_by_step_and_refuse_a_wrong_order(fleet: Fleet, nodes: int) -> None:
    """Every step by hand, in order; a step that is not its turn is refused and changes nothing. `recover` adds a third."""
    lab, tool = fleet(nodes)
    acknowledged, _, others = lose_disks(lab)
    yes = ("--yes", lab.name)
    before = [state_of(lab, host.name) for host in lab.hosts]
    assert fab(tool, "--dry", "fence", *yes).returncode == 0
    assert [state_of(lab, host.name) for host in lab.hosts] == before
    early = fab(tool, "reset", *yes)
    assert early.returncode == 20, early.stderr
    assert "Next: first " in early.stderr
    first = others[0]
    order = [
        ("keep-data",), ("reset",), ("start",),
        ("member-add", "--host", first), ("join", "--host", first), ("promote", "--host", first),
    ]  # fmt: skip
    assert fab(tool, "fence", *yes).returncode == 0
    for task in order:  # what fab runs, without its start-up; test_loss_window.py types the whole runbook
        done = tool.run("step", *task, *yes)
        assert done.code == 0, f"{task}: {done.err}"
    assert ("the run is finished" in done.out) is (nodes == 2)
    if nodes > 2:
        tool.recover(lab.name)
    [run] = [path.parent.name for path in lab.host(first).path("/var/lib/etcd.fleetrecover").glob("*/finished")]
    assert all("etcd-rolling-snapshots" in lab.shell(host.name, "docker ps") for host in lab.hosts)
    assert "Dry run" in fab(tool, "--dry", "undo", run, *yes).stderr
    assert fab(tool, "verify").returncode == 0
    assert tool.run("clean", run, *yes).code == 0
    for host in lab.hosts:
        assert not host.path(f"/var/lib/etcd.fleetrecover/{run}/original").exists()
        assert lab.client().verify(acknowledged, host.name).missing == ()
