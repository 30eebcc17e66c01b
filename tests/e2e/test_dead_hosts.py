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
        diagnosed = " ".join(tool.run("diagnose").out.split())
        assert "--dead" not in diagnosed and "from the inventory" not in diagnosed, "its sshd may only be stopped"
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
    assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)


_BEHIND_A_PROXY = """docker update --restart=no etcd; docker kill etcd; kill $(cat /run/sshd.pid); sleep 1
iptables -I INPUT -j DROP; iptables -I INPUT -p tcp --dport 22 -s {workstation} -j ACCEPT
setsid -f python3 -c 'import socket, time; port = socket.create_server(("", 22)); time.sleep(900)' </dev/null >/dev/null 2>&1
"""


def test_an_address_that_only_a_proxy_answers_for_can_be_declared_dead(fleet):
    lab, tool = fleet(2)
    written = lab.client().fill("/before/", 100)
    try:
        lab.shell("etcd2", _BEHIND_A_PROXY.format(workstation=lab.state.gateway))
        assert tool.recover(lab.name, "--dead", "etcd2").code == 10
        assert lab.client().verify(written, "etcd1").is_intact
    finally:
        lab.power_off("etcd2")


def test_a_host_whose_etcd_answers_the_other_nodes_cannot_be_declared_dead(fleet):
    lab, tool = fleet(3)
    try:
        lab.shell("etcd3", "iptables -I INPUT -p tcp --dport 22 -j DROP")
        refused = tool.run("recover", "--dead", "etcd3", "--yes", lab.name)
        assert refused.code == 20, refused.err
        assert "its etcd answers" in refused.err, refused.err
    finally:
        lab.power_off("etcd3")


def test_a_saved_start_names_and_numbers_the_removal_of_the_dead_member(fleet, tmp_path):
    lab, tool = fleet(3)
    acknowledged = lab.client().fill("/before/", 20)
    lab.flush()
    lab.power_off("etcd2")
    lab.shell("etcd3", "docker stop -t 0 etcd")
    saved = str(tmp_path / "plan.json")
    shown = tool.run("plan", "--dead", "etcd2", "-o", saved)
    done = tool.run("recover", "--dead", "etcd2", "--plan", saved, "--yes", lab.name)
    assert done.code == 10, done.err
    before, __, progress = done.err.partition("[1/3]")
    for plan in (shown.out + shown.err, before):
        assert "remove member etcd2 (declared dead)" in " ".join(plan.split())
    assert "[3.1/3] Remove etcd2" in progress
    assert lab.client().verify(acknowledged, "etcd1").is_intact
