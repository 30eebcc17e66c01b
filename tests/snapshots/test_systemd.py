"""The schedule where systemd runs: the units as systemd-analyze sees them, and a real systemd that runs them."""

import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from fleetrecover.shell.schedule import (
    CRON,
    LOOP,
    SYSTEMD,
    UNIT,
    SchedulePaths,
    build_timer_unit_files,
    detect_scheduler,
    install_schedule,
    read_schedule_status,
    remove_schedule,
)
from tests.shell.builders import Node
from tests.snapshots.systemd import NotPossible, systemd


def test_the_service_and_timer_units_have_the_expected_settings() -> None:
    """It looks every minute at the most, however long the interval, so that a node that was off catches up."""
    paths = SchedulePaths("/opt/rke/etcd-snapshots")
    units = build_timer_unit_files(paths, 12 * 3600)
    assert set(units) == {f"/etc/systemd/system/{UNIT}.service", f"/etc/systemd/system/{UNIT}.timer"}
    service, timer = (units[f"/etc/systemd/system/{UNIT}.{kind}"] for kind in ("service", "timer"))
    assert "ExecStart=/bin/sh /opt/rke/fleetrecover/snapshot.sh due" in service
    assert "Type=oneshot" in service
    assert "OnUnitInactiveSec=60s" in timer
    assert "OnUnitInactiveSec=5s" in build_timer_unit_files(paths, 5)[f"/etc/systemd/system/{UNIT}.timer"]
    script = install_schedule(paths, "#!/bin/sh\n", SYSTEMD, 60).command.script
    assert "sync -d /etc/systemd/system/timers.target.wants" in script.partition("systemctl enable --now")[2]
    for other in (CRON, LOOP):
        assert "enable --now" not in install_schedule(paths, "#!/bin/sh\n", other, 60).command.script


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")
@pytest.mark.parametrize("directory", ["/opt/rke/etcd-snapshots", "/srv/snap shots 100%/$x/snaps"])
def test_systemd_finds_no_fault_with_the_units(tmp_path: Path, directory: str) -> None:
    paths = SchedulePaths(directory)
    files = []
    for name, text in build_timer_unit_files(paths, 60).items():
        file = tmp_path / Path(name).name
        file.write_text(text)
        files.append(str(file))
    done = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", *files], capture_output=True, text=True, check=False
    )
    said = [line for line in done.stderr.splitlines() if UNIT in line]
    assert (done.returncode, said) == (0, []), done.stderr


def wait(check: Callable[[], bool], what: str, seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not check():
        assert time.monotonic() < end, what
        time.sleep(0.2)


@pytest.mark.lab
@pytest.mark.slow
def test_the_schedule_runs_under_real_systemd(tmp_path: Path) -> None:
    """Taken every second, two kept; none removed while none succeeds; on after a reboot; gone when taken away."""
    shared = tmp_path / "shared"
    shared.mkdir()
    node = Node(shared, ["sh"], keep=2)
    script = Path(node.paths.script).read_text()
    try:
        with systemd(shared) as machine:
            found = machine.run("sh", script=detect_scheduler().command.script)
            assert found.stdout.strip() == SYSTEMD

            install = install_schedule(node.paths, script, SYSTEMD, 1).command.script
            done = machine.run("sh", script=install)
            assert done.returncode == 0, done.stderr
            seen: set[str] = set()

            def taken(wanted: int) -> bool:
                seen.update(node.names)
                return len(seen) >= wanted

            wait(lambda: taken(4), "four have been taken")
            wait(lambda: len({n for n in node.names if not n.startswith(".")}) == 2, "two are kept")

            status = read_schedule_status(node.paths)
            (shared / "unhealthy").touch()
            state = Path(node.paths.state_file)
            wait(lambda: "outcome=failed" in state.read_text(), "without quorum it fails")
            kept = node.names
            failures = state.read_text()
            wait(lambda: state.read_text() != failures, "it goes on trying")
            assert node.names == kept
            said = machine.run("sh", script=status.command.script).stdout
            assert "means=systemd" in said

            (shared / "unhealthy").unlink()
            machine.cut()
            machine.boot()
            wait(lambda: not kept & node.names, "after a reboot it goes on")

            done = machine.run("sh", script=remove_schedule(node.paths).command.script)
            assert done.returncode == 0, done.stderr
            assert UNIT not in machine.run("systemctl", "list-timers", "--all").stdout
            assert "means=" not in machine.run("sh", script=status.command.script).stdout
            assert machine.run("systemctl", "--failed", "--plain", "--no-legend").stdout == ""
    except NotPossible as error:
        pytest.skip(f"systemd cannot be booted here: {error}")


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.skipif(shutil.which("cron") is None, reason="needs cron")
def test_the_schedule_runs_under_real_cron(tmp_path: Path) -> None:
    """Cron looks once a minute."""
    shared = tmp_path / "shared"
    shared.mkdir()
    node = Node(shared, ["sh"], keep=2)
    script = Path(node.paths.script).read_text()
    try:
        with systemd(shared) as machine:
            assert machine.run("cron").returncode == 0
            done = machine.run("sh", script=install_schedule(node.paths, script, CRON, 1).command.script)
            assert done.returncode == 0, done.stderr
            wait(lambda: bool(node.names), "cron has run it", 150)
            status = read_schedule_status(node.paths).command.script
            assert "means=cron" in machine.run("sh", script=status).stdout
            machine.run("sh", script=remove_schedule(node.paths).command.script)
            assert "means=" not in machine.run("sh", script=status).stdout
    except NotPossible as error:
        pytest.skip(f"systemd cannot be booted here: {error}")
