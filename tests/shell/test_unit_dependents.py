"""The record of the units that systemd stops along with etcd. Real ones: tests/e2e/test_unit_dependents.py."""

import pytest

from fleetrecover.model import Command
from fleetrecover.shell import units
from tests.shell.shells import EACH_SHELL, program, run

pytestmark = pytest.mark.parametrize("shell", EACH_SHELL)

SYSTEMCTL = """case $1 in
  show) grep -E "^($(echo "$3" | tr , '|'))=" "$HOST/$5" ;;
  start) echo "$3 $5" ;;
esac"""


@pytest.fixture
def call(shell, tmp_path):
    tools = program(tmp_path / "bin", "systemctl", SYSTEMCTL)

    def call(function, **properties):
        for name, text in properties.items():
            (tmp_path / name.replace("_", ".")).write_text(text.replace("; ", "\n") + "\n")
        script = f"set -eu\n{units.DEPENDENTS}FR_UNIT_DIR=$HOST\n{function} etcd.service\n"
        done = run(shell, Command("dependents", script), tools, HOST=str(tmp_path))
        assert (done.returncode, done.stderr) == (0, b"")
        return done.stdout.decode().splitlines()

    return call


@pytest.mark.parametrize(
    ("state", "counts"),
    [
        ("ActiveState=active", True),
        ("ActiveState=activating; Type=notify", True),
        ("ActiveState=inactive; Job=7", True),
        ("ActiveState=active; Type=oneshot; ExecStop={ path=/bin/ip }", True),
        ("ActiveState=active; Type=oneshot", False),
        ("ActiveState=activating; Type=oneshot", False),
        ("ActiveState=inactive; Job=", False),
        ("ActiveState=failed", False),
    ],
)
def test_only_a_unit_that_runs_or_is_about_to_is_started_again(call, state, counts):
    call("record_dependents", etcd_service="RequiredBy=api.service", api_service=state)
    assert call("start_dependents") == ["--job-mode=ignore-requirements api.service"] * counts


def test_a_cycle_is_followed_once_and_a_target_starts_no_other_unit(call):
    call(
        "record_dependents",
        etcd_service="BoundBy=idle.service",
        idle_service="ActiveState=inactive; RequiredBy=plane.target",
        plane_target="ActiveState=active; ConsistsOf=etcd.service idle.service",
    )
    assert call("start_dependents") == ["--job-mode=ignore-requirements plane.target"]


def test_the_record_outlasts_a_second_stop_and_nothing_starts_while_etcd_is_down(call, tmp_path):
    call("record_dependents", etcd_service="RequiredBy=api.service", api_service="ActiveState=active")
    call("record_dependents", api_service="ActiveState=inactive")
    assert call("settle_dependents", etcd_service="ActiveState=inactive") == []
    assert call("settle_dependents", etcd_service="ActiveState=active") == [
        "--job-mode=ignore-requirements api.service"
    ]
    assert not (tmp_path / "etcd.service.d").exists()
