"""Every loss window that is stated contains the lost writes, whatever happened to the survivor's files."""

import os
import re
import subprocess
import sys
import time
from base64 import b64encode
from datetime import datetime
from pathlib import Path

import pytest

from fleetrecover.lab import Lab
from fleetrecover.lab.system import wait_until
from tests.e2e.conftest import Fleet
from tests.e2e.faults import killed
from tests.e2e.runbook import BLOCK, confirmed
from tests.e2e.tool import Tool
from tests.etcd.writers import lease
from tests.harness.faulty import Point

pytestmark = pytest.mark.lab

WINDOW = re.compile(r"Writes between (\S+) (\S+) and (\S+ )?(\S+) UTC may be lost")


LINUX_ONLY = {
    "socket": "TCP_USER_TIMEOUT TCP_QUICKACK TCP_KEEPIDLE TCP_CORK SO_PEERCRED",
    "fcntl": "F_SETPIPE_SZ F_GETPIPE_SZ",
    "os": "fdatasync memfd_create O_PATH O_TMPFILE pidfd_open pipe2 posix_fadvise posix_fallocate sched_getaffinity splice",
    "select": "epoll",
    "signal": "pidfd_send_signal sigtimedwait",
}


class LikeMacOS(Tool):
    """With `run_anew`, the program on a Python that lacks the names which macOS lacks."""

    def argv(self, *words: str) -> list[str]:
        lines = [
            f"import {module}; vars({module}).pop({name!r}, None)"
            for module, names in LINUX_ONLY.items()
            for name in names.split()
        ]
        return [sys.executable, "-c", "\n".join([*lines, "from fleetrecover.cli.entry import main; main()"]), *words]


def lose_writes(lab: Lab) -> tuple[float, float]:
    """Lose writes that etcd1 never got, then restart its etcd. Return when the first began and the last was acknowledged."""
    client = lab.client()
    changed, deleted = client.fill("/kept/", 2, host="etcd1")
    for __ in range(6):
        pair = {"key": b"/registry/leases/kube-system/kube-scheduler", "value": lease(int(time.time()))}
        body = {name: b64encode(value).decode() for name, value in pair.items()}
        client.connect("etcd1").request("POST", f"{client.api}/kv/put", body)
    lab.cut("etcd1")
    wait_until(lambda: client.healthy("etcd2") and client.healthy("etcd3"), "a leader without etcd1")
    first = time.time()
    client.fill("/lost/", 10, host="etcd2")
    client.put(changed, "lost", "etcd2")
    client.delete(deleted, "etcd2")
    last = time.time()
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd")
        lab.wipe(name)
    lab.reconnect("etcd1")
    wait_until(lambda: time.time() > last + 2, "the file times to be later than the lost writes")
    lab.shell("etcd1", "docker restart etcd")
    return first, last


def stated(text: str, lost: tuple[float, float]) -> set[tuple[float, float]]:
    """Return the windows in a text, which must have one, and check that each contains the lost writes."""
    windows = {
        (
            datetime.fromisoformat(f"{day} {start}Z").timestamp(),
            datetime.fromisoformat(f"{end_day.strip() or day} {end}Z").timestamp(),
        )
        for day, start, end_day, end in WINDOW.findall(" ".join(text.split()))
    }
    assert windows, text
    assert all(start <= lost[0] and lost[1] <= end for start, end in windows), (lost, text)
    assert not re.search(r"Data loss:\s+none", text)
    return windows


@pytest.mark.slow
def test_a_resumed_run_and_its_report_state_the_first_window(fleet: Fleet, tmp_path: Path) -> None:
    """It also runs as on macOS: the diagnosis with ssh(1), and the recovery with Paramiko."""
    lab, tool = fleet(3, "3.5.16")
    lost = lose_writes(lab)
    openssh = tmp_path / "openssh.toml"
    openssh.write_text(lab.inventory.read_text().replace("[ssh]", '[ssh]\nclient = "openssh"'))
    first = stated(LikeMacOS(openssh, tool.state).run_anew("diagnose").out, lost)
    killed(lab, Point("AdoptSeed", "etcd1", "adopt"), "recover")
    resumed = LikeMacOS(tool.inventory, tool.state).run_anew("recover", "--yes", lab.name)
    assert resumed.code == 0, resumed.err
    assert tool.run("report", "--last", "--markdown", str(tmp_path / "report.md")).code == 0
    for text in (resumed.err, resumed.out, (tmp_path / "report.md").read_text()):
        assert stated(text, lost) == first
    assert lab.client().count("/lost/") == 0


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("etcd", ["3.5.30", "3.5.16", "3.3.25"])
def test_the_runbook_runs_as_printed_states_one_window_and_closes_its_run(fleet, tmp_path, etcd) -> None:
    """The first task states it. A task that asked again would state it too."""
    lab, tool = fleet(3, etcd)
    lost = lose_writes(lab)
    done = subprocess.run(
        ["bash", "-c", confirmed(BLOCK, lab.name)],
        env=tool.environment | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=tmp_path,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    statements = done.stdout.split("Data loss:")[1:]
    assert len(statements) == 1, done.stdout
    assert len({window for each in statements for window in stated("Data loss:" + each, lost)}) == 1
    after = tool.run("diagnose", "--json")
    assert (after.code, after.document["run"]) == (0, None)
