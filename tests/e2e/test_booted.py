"""What only a booted host has: a socket that starts Docker, a journal, and a kubelet that replaces containers."""

import pytest

from fleetrecover.lab import systemd
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import finding, type_lines, with_sudo_password
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.snapshots import restored, saved
from tests.e2e.tool import Tool, inventory

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine"),
]

BOOTED = "docker-systemd"


def assert_quiet(tool, unreadable_logs=()):
    ran = tool.run("diagnose", "--json")
    findings = [
        each
        for each in ran.document["findings"]
        if not (each["node"] in unreadable_logs and "no line since etcd's last start" in each["message"])
    ]
    assert (ran.code, findings) == (0, [])


def hosts_with_zeros_in_the_log(lab):
    """Docker does not flush a container's log. A power cut can leave zeros in it, at which `docker logs` stops."""
    count = "tr -cd '\\0' < $(docker inspect -f '{{.LogPath}}' etcd) | wc -c"
    return [host.name for host in lab.hosts if int(lab.shell(host.name, count))]


def clean(lab, tool):
    for run in sorted(lab.shell("etcd1", "ls /var/lib/etcd.fleetrecover").split()):
        assert tool.run("clean", run, "--yes", lab.name).code == 0


def test_reading_leaves_a_stopped_docker_stopped_and_the_printed_command_starts_it(newcomer, tmp_path):
    lab, operator = newcomer(3, runtime=BOOTED)
    __, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    lab.shell("etcd1", "usermod -aG docker nosudo; systemctl stop docker")

    def assert_stopped(after):
        assert lab.shell("etcd1", "systemctl is-active docker.socket docker").split() == ["active", "inactive"], after

    for line in (
        "diagnose",
        "survey",
        "check",
        "plan",
        "verify",
        "runs",
        "history",
        "snapshot list",
        "snapshot status",
    ):
        assert tool.run(*line.split()).code not in (1, 2), line
        assert_stopped(line)
    operator.begin()
    assert_stopped("init")
    other = Tool(inventory(lab, tmp_path, {"user": "nosudo"}), tool.state)
    other.inventory.write_text(other.inventory.read_text() + '[etcd]\ncli = "/usr/bin/docker"\n')
    assert "stopped" in other.run("diagnose", "-v").out
    assert_stopped("a login in the docker group, and a client with a path")

    assert tool.run("survey", "--json").document["nodes"][0]["log"] is not None
    findings = tool.run("diagnose", "--json").document["findings"]
    stopped = next(each for each in findings if "docker.service is stopped" in each["message"])
    type_lines(stopped["advice"])
    lab.wait_healthy()


def test_a_cluster_at_work_has_no_finding_before_an_outage_or_after_its_recovery(at_work):
    lab, tool, work = at_work(runtime=BOOTED)
    clean(lab, tool)
    for __ in range(20):
        assert_quiet(tool)
    work.lose_quorum()
    tool.recover(lab.name)
    clean(lab, tool)
    assert_quiet(tool, hosts_with_zeros_in_the_log(lab))
    work.assert_healthy(tool)


def test_after_clean_our_own_stops_do_not_count_and_later_ones_do(fleet):
    lab, tool = fleet(1, runtime=BOOTED)
    saved(tool, "past")
    lab.shell("etcd1", "docker restart etcd")
    lab.wait_healthy()
    run = restored(tool, lab, "past", "--replace-living")["run"]
    assert tool.run("undo", run, "--yes", lab.name).code == 0
    clean(lab, tool)
    assert lab.shell("etcd1", "docker logs etcd 2>&1").count("received terminated signal") == 3
    assert finding(tool, "keeps-stopping") is None
    for __ in range(3):
        lab.shell("etcd1", "docker restart etcd")
        lab.wait_healthy()
    assert "3 times" in finding(tool, "keeps-stopping")["message"]


@pytest.mark.parametrize("version", ["3.4.23", "3.5.16"])
def test_a_fatal_error_is_found_in_the_journal_of_a_unit_at_its_start_limit(fleet, version):
    lab, tool = fleet(1, version, runtime="debian")
    restarts = b"[Service]\nRestart=on-failure\nStartLimitInterval=600\n"
    lab.write("etcd1", f"{systemd.SETTINGS}/etcd.service.d/restart.conf", restarts)
    lab.shell("etcd1", "systemctl daemon-reload; systemctl stop etcd; chown -R root: /var/lib/etcd/default/member")
    lab.shell("etcd1", "systemctl start --no-block etcd")
    wait_until(lambda: "too quickly" in lab.shell("etcd1", "journalctl -u etcd -n 5"), "the start limit", 120, 0.5)
    type_lines(finding(tool, "wrong-owner")["advice"])
    tool.recover(lab.name)


@pytest.mark.parametrize(
    "shape",
    [{"runtime": "static-pod", "kubernetes_version": "1.34.3"}, {"runtime": "static-pod-docker"}, {"runtime": "rke2"}],
    ids=lambda shape: shape["runtime"],
)
def test_a_pod_that_was_stopped_three_times_is_not_healthy(newcomer, shape, tmp_path):
    lab, __ = newcomer(1, "3.5.30", **shape)
    tool = Tool(lab.inventory, tmp_path / "state")
    for __ in range(3):
        assert finding(tool, "keeps-stopping") is None
        lab.shell("etcd1", "pid=$(pgrep -x etcd); kill $pid; tail -s 0.2 --pid=$pid -f /dev/null")
        lab.wait_healthy(timeout=180)
    assert "3 times" in finding(tool, "keeps-stopping")["message"]
