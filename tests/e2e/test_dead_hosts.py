"""Hosts that were declared dead or that reboot, on real machines."""

import shlex
from dataclasses import replace

import pytest

from fleetrecover.lab.system import wait_until
from tests.e2e.tool import ROOT, state_of
from tests.terminal import commands_in, on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]

DEAD = ("--dead", "etcd2", "--dead", "etcd3")


def test_a_dead_host_that_is_powered_on_during_the_prompt_stops_the_run(fleet):
    lab, tool = fleet(3)
    lab.shell("etcd2", "docker update --restart=no etcd")  # only SSH shows that it is back
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    before = state_of(lab, "etcd1")

    def power_on_and_confirm():
        lab.power_on("etcd2")
        return f"{lab.name}\n"

    answers = {"to continue: ": power_on_and_confirm}
    session = on_terminal(tool.argv("recover", *DEAD), answers, env=tool.environment, cwd=ROOT)
    assert (session.code, len(session.asked)) == (20, 1)
    assert "etcd2 responds to SSH" in " ".join(session.text.split())
    assert state_of(lab, "etcd1") == before

    lab.power_off("etcd2")
    assert tool.recover(lab.name, *DEAD).document["outcome"] == "recovered"


def test_a_host_that_refuses_the_connection_is_not_dead_while_it_is_in_the_inventory(fleet, tmp_path):
    lab, tool = fleet(3)
    lab.shell("etcd3", 'docker stop etcd; kill "$(cat /run/sshd.pid)"')
    try:
        lab.wait_healthy(["etcd1", "etcd2"])
        assert "--dead" not in tool.run("diagnose").out
        refused = tool.run("recover", "--dead", "etcd3", "--yes", lab.name)
        assert refused.code == 20, refused.err
        assert "remove etcd3 from the inventory" in " ".join(refused.err.split())

        tool = replace(tool, inventory=tmp_path / "hosts.toml")
        tool.inventory.write_text(lab.inventory.read_text().rpartition("[[hosts]]")[0])
        [line] = {line for line in commands_in(tool.run("diagnose").out) if "--dead" in line}
        ran = tool.run(*shlex.split(line)[1:], "--yes", lab.name)
        assert ran.code == 0, ran.err
    finally:
        lab.power_off("etcd3")


def test_a_run_whose_survivor_reboots_waits_for_it_and_finishes(fleet, tmp_path):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 100)
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd; rm -rf /var/lib/etcd/member")
    lab.flush()
    trace = tmp_path / "trace"
    trace.touch()
    running = tool.start("recover", "--yes", lab.name, "--trace", str(trace))
    wait_until(lambda: '"command": "fence"' in trace.read_text(), "the fence", timeout=200)
    lab.power_off("etcd1")
    wait_until(lambda: trace.read_text().count('"Unreachable"') > 8, "more tries than a read has", timeout=200)
    lab.power_on("etcd1")
    _, err = running.communicate(timeout=600)
    assert running.returncode == 0, err
    assert all(lab.client().verify(written, host.name).whole for host in lab.hosts)
