"""A machine that allows no lab, or whose mirror lacks the default etcd."""

import json
import subprocess
import sys

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.lab import apt, drill, packages
from tests import machine


@pytest.fixture(autouse=True)
def _fresh_consoles(monkeypatch):
    monkeypatch.setattr(settings, "_consoles", {})
    monkeypatch.setattr(settings, "json", False)


def test_the_example_is_a_lost_quorum_with_a_loss_window(capsys):
    assert root.run_command_line(["diagnose", "--from", str(drill.EXAMPLE)]) == 11
    assert "Writes between" in capsys.readouterr().out


def test_a_drill_without_root_shows_the_example_and_fails(monkeypatch, capsys):
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert root.run_command_line(["drill"]) == 2
    shown = capsys.readouterr()
    assert "quorum-lost" in shown.out
    assert "Stop and fence etcd" in shown.out
    assert "nothing was recovered: the lab needs root" in shown.err
    assert root.run_command_line(["drill", "--json"]) == 2
    assert "error" in json.loads(capsys.readouterr().out)


@pytest.mark.lab
@pytest.mark.parametrize("capability", ["sys_admin", "net_admin"])
def test_the_probe_names_the_capability_that_root_lacks(capability):
    without = ["setpriv", f"--bounding-set=-{capability}", f"--inh-caps=-{capability}"]
    done = subprocess.run(
        [*without, sys.executable, "-m", "fleetrecover.lab.install", "--probe"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 3
    assert f"CAP_{capability.upper()}" in done.stderr


@pytest.mark.parametrize(("required", "outcome"), [("", pytest.skip.Exception), ("1", pytest.fail.Exception)])
def test_a_missing_lab_fails_only_where_it_is_required(monkeypatch, required, outcome):
    monkeypatch.setenv("REQUIRE_LAB", required)
    with pytest.raises(BaseException, match="no root") as caught:
        machine.unavailable("no root")
    assert caught.type is outcome


@pytest.mark.parametrize(("offered", "chosen"), [(["3.4.30-1ubuntu0.24.04.2"], "3.4.30"), ([], "3.4.3")])
def test_the_default_etcd_is_one_that_this_machine_can_get(monkeypatch, tmp_path, offered, chosen):
    index = [apt.Package(name, version, "", "") for version in offered for name in packages.NAMES]
    monkeypatch.setenv("FLEETRECOVER_CACHE", str(tmp_path))
    monkeypatch.setattr(apt, "query_dpkg_architecture", lambda: "amd64")
    monkeypatch.setattr(apt, "read_apt_sources", lambda: [apt.Source("file:/mirror", "noble")])
    monkeypatch.setattr(apt, "download_url", lambda *_: None)
    monkeypatch.setattr(packages, "_search_package_indexes", lambda *_: [("file:/mirror", index)])
    assert packages.find_default_etcd_version.__wrapped__() == chosen
