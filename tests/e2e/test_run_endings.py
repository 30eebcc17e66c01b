"""A signal at each stage of a run, and after its last, while clients write. The operator types what the screen says."""

import json
import os
import shlex
import signal
import subprocess
from contextlib import suppress

import pytest

from fleetrecover.lab import EtcdFailed
from tests.e2e.snapshots import destroy, restored, saved
from tests.e2e.tool import STARTED
from tests.e2e.work import Work
from tests.terminal import commands_in

pytestmark = [pytest.mark.lab, pytest.mark.slow]

RAISED = 1_000_000
"""Each of these runs raises the revision by more than this, and no client does."""


def run_with_signal(tool, words, number, signalled):
    """Send the signal at the first stage that has had none, and once more after the run's last mark."""
    events, events_out = os.pipe()
    argv = ["env", "--default-signal", *tool.argv("--events", str(events_out), *words)]
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    process = subprocess.Popen(argv, env=tool.environment, pass_fds=[events_out], text=True, **pipes)
    STARTED.append(process)
    os.close(events_out)
    last_step, is_sent = "MarkUndone" if words[0] == "undo" else "FinishRun", False
    with os.fdopen(events) as lines:
        for event in map(json.loads, lines):
            if event["event"] == "stage" and event["name"] not in signalled and not is_sent:
                signalled.append(event["name"])
                process.send_signal(number)
                is_sent = True
            elif event["event"] == "step-end" and event["step"] == last_step:
                process.send_signal(number)
    screen = process.communicate()[0]
    return process.returncode, screen


def next_command(words, screen):
    ending = screen.rpartition("fleetrecover: ")[2]
    if "same command again" in ending or "nothing was changed" in ending:
        return words
    return (*shlex.split(commands_in(ending)[0])[1:], *words[-2:])


def prepare_recovery(lab, tool):
    destroy(lab, "etcd2", "etcd3")
    return ("recover",)


def prepare_restore(lab, tool):
    return ("snapshot", "restore", "nightly", "--replace-living")


def prepare_undo(lab, tool):
    restored(tool, lab, "nightly", "--replace-living")
    return ("undo", "--last")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["SIGINT", "SIGTERM"])
@pytest.mark.parametrize("prepare", [prepare_recovery, prepare_restore, prepare_undo])
def test_no_write_is_lost_by_a_signal_at_any_stage_or_after_the_last(fleet, prepare, number):
    lab, tool = fleet(3, "3.5.16")
    client, signalled = lab.client(timeout=3), []
    owed = lab.client().fill("/before/", 50)
    with Work(lab) as work:
        work.wait_for_writes()
        with work.losing_writes():
            saved(tool, "nightly")
            words = (*prepare(lab, tool), "--yes", lab.name)
            before = 0 if prepare is prepare_recovery else lab.client().revision()
            code, screen = run_with_signal(tool, words, number, signalled)
            while code == 128 + number:
                key = f"/between/{len(signalled)}"
                with suppress(EtcdFailed):  # there is no quorum yet
                    if client.put(key, "x", "etcd1") > before + RAISED:
                        owed[key] = "x"
                words = next_command(words, screen)
                code, screen = run_with_signal(tool, words, number, signalled)
        assert code == 0, screen
        assert "same command again" not in screen
        assert len(signalled) >= 5
        assert [lab.client().verify(owed, host.name).is_intact for host in lab.hosts] == [True] * 3
        work.assert_healthy(tool)
    runs = {path.name for path in lab.host("etcd1").path("/var/lib/etcd.fleetrecover").glob("r2*")}
    assert len(runs) == (2 if prepare is prepare_undo else 1), "the undo's second run raises the revision"
