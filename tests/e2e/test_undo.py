"""Undo and clean on real hosts, and two operators at once."""

import json
import os
import signal
from pathlib import Path

import pytest

from fleetrecover.lab import Lab
from fleetrecover.steps import ROLLING
from tests.e2e.builders import until
from tests.e2e.conftest import Fleet
from tests.e2e.tool import Tool, list_containers
from tests.harness.fault_matrix import CORRUPT, HOSTS, break_cluster, picture
from tests.harness.faulty import SURVIVOR

pytestmark = pytest.mark.lab


def still(lab: Lab) -> None:
    """Stop what would change by itself, so that before and after can be compared byte by byte."""
    for name in (SURVIVOR, CORRUPT):
        lab.shell(name, "docker kill etcd >/dev/null 2>&1 || docker stop etcd")


STARTED = f"docker inspect -f '{{{{.State.StartedAt}}}} {{{{.State.Running}}}}' {ROLLING}"


def run_of(lab: Lab) -> str:
    """The id of the only run that has left something on the survivor."""
    [path] = lab.host(SURVIVOR).path("/var/lib/etcd.fleetrecover").glob("r*")
    return path.name


@pytest.mark.slow
def test_undo_of_a_finished_recovery_restores_containers_and_data_exactly(fleet: Fleet) -> None:
    """Inspect output and data are as before, byte by byte; it says what clients lose; a second undo has nothing to do."""
    lab, tool = fleet(3, "3.4.23")
    break_cluster(lab)
    still(lab)
    before = {name: picture(lab, name) for name in HOSTS}
    since = lab.shell(SURVIVOR, STARTED)
    ran = tool.recover(lab.name, "--method", "reset")
    steps = [(step["step"], step["detail"]) for step in ran.document["steps"]]
    assert ("StopNeighbours", ROLLING) in steps
    assert ("StartNeighbours", f"{ROLLING} running") in steps
    assert lab.shell(SURVIVOR, STARTED) != since, "RKE's snapshots were stopped, and taken up again"
    for number in range(5):
        lab.client().put(f"/later/{number}", "x")
    run = run_of(lab)
    undone = tool.run("undo", run, "--keep-revision", "--yes", lab.name, "--json")
    assert undone.code == 0, undone.err
    assert undone.document["outcome"] == "undone"
    assert undone.document["written_since"] >= 5
    assert "LOSES" in undone.err
    assert {name: picture(lab, name) for name in HOSTS} == before
    again = tool.run("undo", run, "--yes", lab.name, "--json")
    assert (again.code, again.document["outcome"]) == (0, "nothing")
    # and from there it can be recovered anew
    assert tool.recover(lab.name, "--method", "reset").document["outcome"] == "recovered"


@pytest.mark.slow
def test_undo_names_an_unreachable_host_and_finishes_when_repeated(fleet: Fleet) -> None:
    """An unreachable node is said, the rest is done; the same command finishes it."""
    lab, tool = fleet(3, "3.4.23")
    break_cluster(lab)
    tool.recover(lab.name, "--method", "reset")
    run = run_of(lab)
    lab.cut("etcd3")
    first = tool.run("undo", run, "--keep-revision", "--yes", lab.name)
    assert first.code == 21, first.err
    assert "etcd3" in first.err
    assert "running" in lab.shell(
        SURVIVOR, "docker inspect -f '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}' etcd"
    )
    lab.reconnect("etcd3")
    second = tool.run("undo", run, "--keep-revision", "--yes", lab.name)
    assert second.code == 0, second.err
    assert list_containers(lab, "etcd3") == [ROLLING]


@pytest.mark.slow
def test_clean_requires_a_healthy_cluster_and_frees_the_space(fleet: Fleet) -> None:
    """Refused while a member is away; then the run's directory is gone and the cluster as good as before."""
    lab, tool = fleet(3, "3.4.23")
    break_cluster(lab)
    tool.recover(lab.name, "--method", "reset")
    run = run_of(lab)
    lab.shell("etcd2", "docker stop etcd")
    refused = tool.run("clean", run, "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert lab.host(SURVIVOR).path("/var/lib/etcd.fleetrecover").joinpath(run, "original").is_dir()
    lab.shell("etcd2", "docker start etcd")
    lab.wait_healthy()
    cleaned = tool.run("clean", run, "--yes", lab.name, "--json")
    assert cleaned.code == 0, cleaned.err
    assert cleaned.document["bytes"] > 10**6
    for name in HOSTS:
        assert not lab.host(name).path("/var/lib/etcd.fleetrecover").exists()
    assert tool.run("verify").code == 0


@pytest.mark.slow
def test_a_second_operator_is_locked_out_and_a_suspended_holder_loses_the_lock(fleet: Fleet, tmp_path: Path) -> None:
    """The second gets 23 and is told who; a stopped holder is taken over from, and writes nothing when it wakes."""
    lab, tool = fleet(3, "3.4.23")
    break_cluster(lab)
    first = tool.start("recover", "--yes", lab.name, "--method", "reset", "--json")
    hold = lab.host(SURVIVOR).path("/var/lib/etcd.fleetrecover/hold/holder.json")
    token = hold.with_name("token")
    until(token.exists)
    other = Tool(lab.inventory, tmp_path / "other")
    second = other.run("recover", "--yes", lab.name, "--method", "reset")
    assert second.code == 23, second.err
    assert f"process {first.pid}" in second.err
    assert "since" in second.err
    first.send_signal(signal.SIGSTOP)
    # as seen from another bastion: nothing is known of the process, only that its counter stands still
    document = json.loads(hold.read_text())
    hold.write_text(json.dumps(document | {"host": "elsewhere 0"}))
    third = other.run("recover", "--yes", lab.name, "--method", "reset", "--json")
    assert third.code == 0, third.err
    before = {name: picture(lab, name)[0] for name in HOSTS}
    first.send_signal(signal.SIGCONT)
    _, said = first.communicate(timeout=300)
    assert first.returncode == 23, said
    assert {name: picture(lab, name)[0] for name in HOSTS} == before
    assert other.run("verify").code == 0


@pytest.mark.slow
def test_a_killed_lock_holder_does_not_block(fleet: Fleet) -> None:
    """Its process is gone on this machine, so nobody waits for its counter."""
    lab, tool = fleet(3, "3.4.23")
    break_cluster(lab)
    first = tool.start("recover", "--yes", lab.name, "--method", "reset", "--json")
    until(lambda: lab.host(SURVIVOR).path("/var/lib/etcd.fleetrecover/hold/token").exists())
    os.kill(first.pid, signal.SIGKILL)
    first.communicate()
    assert tool.recover(lab.name, "--method", "reset").document["outcome"] == "recovered"
