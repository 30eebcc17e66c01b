"""The runbook's reader: containers removed by hand, dead hosts, a cluster of two, and hosts with several addresses."""

import os
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.steps import ROLLING
from tests.e2e.advice import finding
from tests.e2e.outages import assert_whole
from tests.e2e.runbook import BLOCK, block_for, confirmed
from tests.e2e.scenes import lose_two
from tests.terminal import on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(900)]


def type_in(lab, tool, directory, text):
    """Run shell text, with `--yes` added to each command that asks."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    done = subprocess.run(
        ["bash", "-c", confirmed(text, lab.name)],
        env=tool.environment | {"PATH": path},
        cwd=directory,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.returncode, " ".join(done.stdout.split())


@pytest.mark.parametrize(("nodes", "etcd"), [(3, "3.5.16"), (2, "3.4.23"), (2, "3.3.25")])
def test_the_block_runs_after_the_containers_were_removed_and_its_report_is_true(fleet, tmp_path, nodes, etcd):
    lab, tool = fleet(nodes, etcd)
    acknowledged = lab.client().fill("/k/", 50)
    revision = lab.client().revision()
    for host in lab.hosts[1:]:
        lab.remove_etcd(host.name)
        lab.wipe(host.name)
    code, said = type_in(lab, tool, tmp_path, BLOCK)
    assert code == 0, said
    assert_whole(lab, tool, acknowledged)
    assert all(ROLLING in lab.shell(host.name, "docker ps") for host in lab.hosts)
    assert tool.run("report", "--last", "--markdown", str(tmp_path / "report.md")).code == 0
    report = (tmp_path / "report.md").read_text()
    assert re.search(rf"before {revision}\b", report) and "writable again at" in report, report


def test_the_block_of_0_8_0_still_runs_and_check_warns_while_rkes_snapshots_are_off(fleet, tmp_path):
    lab, tool = fleet(2, "3.4.23")
    acknowledged = lab.client().fill("/k/", 50)
    lab.kill_etcd("etcd2")
    lab.wipe("etcd2")
    code, said = type_in(lab, tool, tmp_path, f"{BLOCK.splitlines()[0]}\nfab fence keep-data reset start\n")
    assert code == 0, said
    advice = finding(tool, "rolling-snapshots-stopped", "check")["advice"].split("`")[1]
    subprocess.run(["sh", "-c", advice], env=tool.environment, stdin=subprocess.DEVNULL, check=True)
    assert ROLLING in lab.shell("etcd1", "docker ps")
    code, said = type_in(lab, tool, tmp_path, f"fab {'member-add join start promote ' * 2}&& fleetrecover recover\n")
    assert code == 0, said
    assert not finding(tool, "rolling-snapshots-stopped", "check")
    assert_whole(lab, tool, acknowledged)


@pytest.mark.parametrize("dead", [("etcd2", "etcd3"), ("etcd3",)])
def test_with_dead_hosts_the_hint_repeats_the_task_and_the_block_runs_with_its_options(fleet, tmp_path, dead):
    lab, tool = fleet(3, "3.4.23")
    acknowledged = lose_two(lab)
    lab.power_off(*dead)
    options = f"--dead {','.join(dead)}"
    code, said = type_in(lab, tool, tmp_path, BLOCK)
    assert code == 12 and said.endswith(f": fab fence {options}"), said
    assert f": fab diagnose {options}" in type_in(lab, tool, tmp_path, "fab diagnose")[1]
    code, said = type_in(lab, tool, tmp_path, block_for(dead))
    assert code == 10 and f"Recovered: {3 - len(dead)} of 3 members healthy" in said, said
    assert "To let Rancher or RKE rebuild" not in said
    assert lab.client().verify(acknowledged, "etcd1").is_intact


def test_hosts_without_a_container_are_matched_although_ssh_uses_another_address(fleet, tmp_path):
    lab, tool = fleet(3, "3.5.16")
    acknowledged = lose_two(lab)
    text = lab.inventory.read_text()
    keys = Path(re.search(r'known_hosts = "(.*)"', text)[1])
    known = keys.read_text()
    others = {host.name: "{}.1{}".format(*host.address.rsplit(".", 1)) for host in lab.hosts}
    for host in lab.hosts:
        lab.shell(host.name, f"ip address add {others[host.name]}/26 dev eth0")
        text = text.replace(f'"{host.address}"', f'"{others[host.name]}"')
        known = known.replace(f"{host.address} ", f"{others[host.name]} ")
    (tmp_path / "known_hosts").write_text(known)
    (tmp_path / "hosts.toml").write_text(text.replace(str(keys), str(tmp_path / "known_hosts")))
    try:
        assert replace(tool, inventory=tmp_path / "hosts.toml").recover(lab.name).document["outcome"] == "recovered"
    finally:
        for name, address in others.items():
            lab.shell(name, f"ip address del {address}/26 dev eth0")
    assert_whole(lab, tool, acknowledged)


@pytest.mark.parametrize("dead", [(), ("etcd2", "etcd3"), ("etcd3",)], ids=["all-up", "two-off", "one-off"])
def test_on_a_terminal_the_block_runs_as_printed_asks_once_and_keeps_a_fabfile(fleet, tmp_path, dead):
    """Only the first task asks. On etcd 3.2 the second member joins as a voter."""
    lab, tool = fleet(3, "3.2.21")
    acknowledged = lose_two(lab)
    if dead:
        lab.power_off(*dead)
    own = "from fleetrecover.tasks import *  # the operator's own file\n"
    (tmp_path / "fabfile.py").write_text(own)
    env = tool.environment | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = on_terminal(["bash", "-c", block_for(dead)], {"to continue: ": f"{lab.name}\n"}, env=env, cwd=tmp_path)
    assert (done.code, len(done.asked)) == (10 if dead else 0, 1), done.text
    assert f"Recovered: {3 - len(dead)} of 3 members healthy" in done.text
    assert done.text.count("takes no writes from now") == (len(dead) < 2)
    assert (tmp_path / "fabfile.py").read_text() == own
    assert lab.client().verify(acknowledged, "etcd1").is_intact
    if not dead:
        assert_whole(lab, tool, acknowledged)
