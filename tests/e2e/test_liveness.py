"""Each case of `is_member_alive`, on real hosts."""

import re
import shlex
import signal
import tomllib
from contextlib import contextmanager
from dataclasses import replace

import pytest

from tests.e2e.builders import await_event
from tests.e2e.newcomer import Newcomer, newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.tool import ROOT, state_of
from tests.terminal import commands_in, on_terminal

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OTHERS = ("etcd2", "etcd3")
DEAD = ("--dead", "etcd2,etcd3")


@pytest.fixture
def cluster(fleet):
    """Three members, of which etcd1 is stopped and lacks 20 keys. A power cut at the end clears the hosts' firewalls."""
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 20)
    assert lab.client().verify(written, "etcd1").is_intact
    lab.shell("etcd1", "docker stop -t 2 etcd")
    lab.wait_healthy(OTHERS)
    written |= lab.client().fill("/later/", 20, host="etcd2")
    lab.flush()
    yield lab, tool, written
    lab.power_off("etcd1", *OTHERS)


def edited(tool, tmp_path, text):
    (tmp_path / "hosts.toml").write_text(text)
    return replace(tool, inventory=tmp_path / "hosts.toml")


def only_etcd1(lab):
    return "[[hosts]]".join(lab.inventory.read_text().split("[[hosts]]")[:2])


def firewall(lab, verb, rule):
    for host in OTHERS:
        lab.shell(host, f"iptables {verb} INPUT {rule}")


@contextmanager
def refused_unchanged(lab):
    before = state_of(lab, "etcd1")
    yield
    assert state_of(lab, "etcd1") == before


def test_a_refusal_from_the_hosts_own_address_outweighs_a_node_that_is_cut_off(cluster):
    lab, tool, _ = cluster
    firewall(lab, "-I", f"-s {lab.host('etcd1').address} -j DROP")
    for host in OTHERS:
        lab.shell(host, 'kill "$(cat /run/sshd.pid)"')
    with refused_unchanged(lab):
        ran = tool.run("recover", *DEAD, "--yes", lab.name)
    assert ran.code == 20, ran.err
    assert "connection refused" in ran.err, ran.err


def test_a_host_that_only_a_node_reaches_is_alive_and_the_printed_jump_host_works(cluster, tmp_path):
    lab, tool, written = cluster
    for host in OTHERS:
        lab.shell(host, "docker stop -t 2 etcd")
    firewall(lab, "-I", f"-s {lab.state.gateway} -p tcp --dport 22 -j DROP")
    with refused_unchanged(lab):
        ran = tool.run("recover", *DEAD, "--yes", lab.name)
    assert ran.code == 20, ran.err
    assert "its SSH port answers etcd1" in ran.err, ran.err

    setting = re.search(r'gateway = "\S+"', ran.err)[0]
    text = re.sub(r'(name = "etcd[23]")', rf"\1\n{setting}", lab.inventory.read_text())
    assert edited(tool, tmp_path, text).recover(lab.name).code == 0
    assert lab.client().verify(written, "etcd1").is_intact


def test_from_records_its_host_as_the_jump_host_of_those_that_only_it_reaches(newcomer):
    lab, operator = newcomer(3)
    firewall(lab, "-I", f"-s {lab.state.gateway} -p tcp --dport 22 -j DROP")
    login = f"root@{lab.host('etcd1').address}"
    screen = operator.type(f"fleetrecover recover --from {login}")
    assert screen.code == 0
    assert "the cluster is healthy" in screen.text
    hosts = tomllib.loads((operator.home / "hosts.toml").read_text())["hosts"]
    assert [host.get("gateway") for host in hosts] == [None, login, login]


def test_from_lists_the_former_members_that_still_serve_beside_a_host_that_was_reset(cluster, tmp_path):
    lab, tool, _ = cluster
    command = tool.run("run-config", "etcd1").out.strip()
    # A member that reaches etcd1 learns of its removal and exits.
    lab.shell("etcd1", "iptables -I INPUT ! -i lo -p tcp --dport 2380 -j DROP")
    lab.shell("etcd1", f"docker rm etcd; {command} --force-new-cluster")
    lab.wait_healthy(["etcd1"])
    operator = Newcomer(lab, tmp_path)
    assert operator.type(f"fleetrecover recover --from root@{lab.host('etcd1').address}").code == 12
    assert len(tomllib.loads((tmp_path / "hosts.toml").read_text())["hosts"]) == 3


def test_a_member_outside_the_inventory_whose_etcd_answers_is_alive_and_the_printed_entries_work(cluster, tmp_path):
    lab, tool, written = cluster
    tool = edited(tool, tmp_path, only_etcd1(lab))
    with refused_unchanged(lab):
        blocked = tool.run("recover", "--yes", lab.name)
        refused = tool.run("recover", "--dead", "etcd-node2,etcd-node3", "--yes", lab.name)
    assert blocked.code == 12, blocked.err + refused.err
    assert "--dead" not in blocked.err, blocked.err + refused.err
    assert refused.code == 20, blocked.err + refused.err

    entries = "\n".join(re.findall(r'(?m)^ *(\[\[hosts]]|\w+ = ".*")$', blocked.err))
    assert edited(tool, tmp_path, f"{only_etcd1(lab)}\n{entries}\n").recover(lab.name).code == 0
    assert lab.client().verify(written, "etcd1").is_intact


def test_a_member_outside_the_inventory_can_be_declared_dead_if_another_cluster_has_its_address(cluster, tmp_path):
    lab, tool, _ = cluster
    command = tool.run("run-config", "etcd2").out.strip()
    lab.power_off("etcd3")
    alone = f"--initial-cluster=etcd-node2=https://{lab.host('etcd2').address}:2380 --initial-cluster-state=new"
    lab.shell("etcd2", f"docker rm -f etcd; rm -r /var/lib/etcd/member; {command} {alone}")
    lab.wait_healthy(["etcd2"])
    tool = edited(tool, tmp_path, only_etcd1(lab))
    [line] = commands_in(tool.run("recover", "--yes", lab.name).error)
    ran = tool.run(*shlex.split(line)[1:], "--yes", lab.name)
    assert ran.code == 0, ran.err
    assert (lab.client().count("/before/", "etcd1"), lab.client().count("/", "etcd2")) == (20, 0)


@pytest.mark.parametrize("client", ["paramiko", "openssh"])
@pytest.mark.parametrize(("is_off", "code"), [(True, 10), (False, 20)])
def test_what_a_proxy_command_prints_is_no_greeting(cluster, tmp_path, monkeypatch, client, is_off, code):
    lab, tool, _ = cluster
    addresses = " ".join(lab.host(host).address for host in OTHERS)
    (tmp_path / "ssh_config").write_text(f"Host {addresses}\nProxyCommand echo HTTP/1.1 503 Service Unavailable\n")
    monkeypatch.setenv("FLEETRECOVER_SSH_CONFIG", str(tmp_path / "ssh_config"))
    tool = edited(tool, tmp_path, lab.inventory.read_text().replace("[ssh]", f'[ssh]\nclient = "{client}"'))
    if is_off:
        lab.power_off(*OTHERS)
    ran = tool.run("recover", *DEAD, "--yes", lab.name)
    assert ran.code == code, ran.err


def test_silence_from_the_workstation_decides_if_no_node_can_be_asked(cluster):
    lab, tool, _ = cluster
    lab.power_off(*OTHERS)
    hiding = 'for program in bash nc; do path=$(command -v $program) && mv "$path" "$path.away"; done; true'
    lab.shell("etcd1", f"usermod -s /bin/sh root; {hiding}")
    try:
        assert tool.recover(lab.name, *DEAD).code == 10
    finally:
        lab.shell(
            "etcd1", 'for path in /usr/bin/*.away; do mv "$path" "${path%.away}"; done; usermod -s /bin/bash root'
        )


def silent_until_reopened(lab):
    """The two hosts are silent for everybody. The result lets the nodes through again, but not the workstation."""
    firewall(lab, "-I", f"-s {lab.state.gateway} -j DROP")
    firewall(lab, "-I", f"-s {lab.host('etcd1').address} -j DROP")
    return lambda: firewall(lab, "-D", f"-s {lab.host('etcd1').address} -j DROP")


def test_the_nodes_are_asked_again_after_the_prompt(cluster):
    lab, tool, _ = cluster
    reopen = silent_until_reopened(lab)
    answers = {"to continue: ": lambda: reopen() or f"{lab.name}\n"}
    with refused_unchanged(lab):
        session = on_terminal(tool.argv("recover", *DEAD), answers, env=tool.environment, cwd=ROOT)
    assert (session.code, len(session.asked)) == (20, 1)
    assert "its etcd answers the other nodes" in " ".join(session.text.split())


def test_the_nodes_are_asked_again_before_the_first_start(cluster):
    lab, tool, _ = cluster
    reopen = silent_until_reopened(lab)
    running = tool.start("recover", *DEAD, "--yes", lab.name)
    await_event(tool, "intent", step="KeepData")
    running.send_signal(signal.SIGSTOP)
    reopen()
    running.send_signal(signal.SIGCONT)
    said = " ".join(running.communicate(timeout=600)[1].split())
    assert running.returncode == 21, said
    assert "it was declared dead, but responds now" in said, said
    assert "etcd" not in lab.shell("etcd1", "docker ps --format '{{.Names}}'").split()
