"""On real hosts: one that cannot take part is fenced and left out, and the same command adds it once it can."""

import json
import re

import pytest

from fleetrecover.lab import pki, rke, systemd
from fleetrecover.runtime import manual
from tests.e2e.advice import quoted, run_first, type_lines, types, with_sudo_password
from tests.e2e.builders import broken
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a lab that is removed afterwards
from tests.e2e.outages import assert_whole
from tests.e2e.past import certify, trust
from tests.e2e.scenes import image_on
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool, list_containers, original_containers, state_of, tree_hash
from tests.snapshots.files import rke_state
from tests.terminal import next_of

pytestmark = [pytest.mark.lab, pytest.mark.slow]
needs_systemd = pytest.mark.skipif(not systemd.PROGRAM.exists(), reason="systemd is not installed on this machine")

SSL, DATA = "/etc/kubernetes/ssl", "/var/lib/etcd"
METHODS = pytest.mark.parametrize("method", ["reseed", "reset", "restore"])


def command(lab, tool, method):
    """Return the words of a recovery by that method. A restore gets its snapshot now."""
    if method == "restore":
        return "snapshot", "restore", saved(tool, "before")["name"], "--yes", lab.name
    return "recover", "--method", method, "--yes", lab.name


def lose_data(lab, *names):
    for script in ("docker stop etcd", f"rm -rf {DATA}/member"):
        for name in names:
            lab.shell(name, script)


def assert_serves_without(lab, ran, written, absent, why):
    said = " ".join((ran.out + ran.err).split())
    assert ran.code == 10, said
    assert why in said
    for host in lab.hosts:
        if host.name in absent:
            assert lab.shell(host.name, "pgrep -x etcd || true") == ""
        else:
            assert lab.client().verify(written, host.name).is_intact


@METHODS
def test_a_host_with_anothers_certificate_is_left_out_until_it_has_its_own(newcomer, method, tmp_path):
    """RKE's own certificates list every host, so these come from a custom CA that names one host in each."""
    lab, __ = newcomer(3)
    tool, authority = Tool(lab.inventory, tmp_path / "state"), pki.Authority()
    for spec in lab.state.hosts:
        certify(lab, spec, authority)
        lab.shell(spec.name, "docker restart etcd")
    trust(lab, authority)
    lab.wait_healthy()
    before, written = original_containers(lab), lab.client().fill("/before/", 100)
    words = command(lab, tool, method)
    first, __, own = (f"{SSL}/{host.certificate}" for host in lab.state.hosts)
    lab.shell("etcd3", f"docker stop etcd; cp -a {SSL} /opt/rke/")
    for end in (".pem", "-key.pem"):
        lab.write("etcd3", own + end, lab.host("etcd1").path(first + end).read_bytes(), "600")
    lose_data(lab, "etcd2", "etcd3")
    lab.shell("etcd1", "docker stop etcd")
    ran = tool.run(*words)
    assert_serves_without(lab, ran, written, ["etcd3"], f"not for {lab.host('etcd3').address}")
    lab.shell("etcd3", f"cp -a /opt/rke/ssl/. {SSL}/")
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, written)
    assert original_containers(lab) == before


def test_missing_programs_are_named_before_anything_is_stopped(fleet):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 100)
    lose_data(lab, "etcd2", "etcd3")
    before = [state_of(lab, host.name) for host in lab.hosts]
    with broken(lab, "etcd1", "diff", fails=False):
        refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20
    assert "diff" in refused.err
    with broken(lab, "etcd3", "mv", fails=False):  # without it, nothing can be recorded or fenced there
        refused = tool.run("recover", "--yes", lab.name)
        assert refused.code == 20
        assert [state_of(lab, host.name) for host in lab.hosts] == before
        type_lines(refused.error)
        assert_serves_without(lab, tool.run("recover", "--yes", lab.name), written, ["etcd3"], "mv")
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, written)


@needs_systemd
def test_etcdctl_is_found_beside_etcd_and_a_host_without_any_is_left_out(newcomer, tmp_path):
    lab, __ = newcomer(3, runtime="systemd")
    tool = Tool(lab.inventory, tmp_path / "state")
    written = lab.client().fill("/before/", 100)
    for host in lab.hosts:
        lab.shell(
            host.name,
            "set -e; mkdir -p /opt/kube/bin; mv /usr/local/bin/etcd* /opt/kube/bin/\n"
            "sed -i s,/usr/local/bin/etcd,/opt/kube/bin/etcd, /etc/systemd/system/etcd.service\n"
            "systemctl daemon-reload; systemctl restart etcd",
        )
    lab.wait_healthy()
    assert tool.run("diagnose").code == 0
    for name in ("etcd2", "etcd3"):
        lab.shell(name, f"systemctl stop etcd; rm -rf {DATA}/member")
    lab.shell("etcd3", "mv /opt/kube/bin/etcdctl /root/")
    assert_serves_without(lab, tool.run("recover", "--yes", lab.name), written, ["etcd3"], "has no etcdctl")
    lab.shell("etcd3", "mv /root/etcdctl /opt/kube/bin/")
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, written)


@needs_systemd
def test_a_server_recovers_alone_after_rke2_was_uninstalled_on_the_others(newcomer, tmp_path):
    lab, __ = newcomer(3, "3.5.30", runtime="rke2")
    written = lab.client().fill("/before/", 100)
    for name in ("etcd2", "etcd3"):
        lab.shell(
            name,
            "systemctl disable --now rke2-server; kill -9 $(pgrep -x etcd)\n"
            f"rm -rf /etc/systemd/system/rke2-server* /usr/local/bin/rke2 /usr/local/bin/etcd* /etc/rancher {DATA}\n"
            "systemctl daemon-reload",
        )
    ran = Tool(lab.inventory, tmp_path / "state").run("recover", "--yes", lab.name)
    assert_serves_without(lab, ran, written, ["etcd2", "etcd3"], "has to be installed")


@pytest.mark.parametrize("method", ["reseed", "restore"])
def test_like_installs_the_missing_certificates_and_overwrites_none(fleet, method, tmp_path):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 100)
    words = command(lab, tool, method)
    ssl = lab.host("etcd1").path(SSL)
    bundle = {"kube-ca": {"certificatePEM": (ssl / "kube-ca.pem").read_text()}}
    for name in (host.certificate for host in lab.state.hosts):
        bundle[name] = {
            "certificatePEM": (ssl / f"{name}.pem").read_text(),
            "keyPEM": (ssl / f"{name}-key.pem").read_text(),
        }
    state = json.loads(
        rke_state(rke.rke_etcd_image_name(lab.state.etcd), {host.address: host.hostname for host in lab.hosts})
    )
    state["desiredState"]["certificatesBundle"], state["currentState"] = bundle, {}
    (like := tmp_path / "cluster.rkestate").write_text(json.dumps(state))
    for host in lab.hosts:
        lab.shell(host.name, "docker stop etcd; docker rm etcd")
    for name in ("etcd1", "etcd2"):
        lab.shell(name, "rm -r /etc/kubernetes/*")
    lab.shell("etcd3", f"echo '# edited' >>{SSL}/kube-ca.pem; rm {SSL}/*-key.pem")
    edited = lab.shell("etcd3", f"cat {SSL}/kube-ca.pem")
    ran = tool.run(*words, "--like", str(like), "-v")
    assert ran.code == 0, ran.err
    assert_whole(lab, tool, written)
    assert lab.shell("etcd3", f"cat {SSL}/kube-ca.pem") == edited
    assert lab.shell("etcd1", f"stat -c %a {SSL}/*-key.pem").split() == ["600"]
    secret = bundle[lab.state.hosts[0].certificate]["keyPEM"].splitlines()[1]
    journals = "".join(path.read_text() for path in tool.state.rglob("*.json*"))
    assert journals
    assert secret not in ran.out + ran.err + journals


@METHODS
def test_a_disk_that_was_given_up_is_not_written_to_and_rejoins_once_it_is_mounted(newcomer, method, tmp_path):
    """The data directory is a link to a place below the mount point, so the directory beside it is on that disk too."""
    lab, __ = newcomer(3)
    tool = Tool(lab.inventory, tmp_path / "state")
    before, written = original_containers(lab), lab.client().fill("/before/", 100)
    words = command(lab, tool, method)
    with image_on(lab, "etcd3", "data.img", "/opt/data"):
        lab.shell(
            "etcd3",
            "set -e; docker stop etcd; echo '/opt/data.img /opt/data ext4 loop,nofail 0 0' >>/etc/fstab\n"
            f"mkdir /opt/data; mount /opt/data; mv {DATA} /opt/data/; ln -s /opt/data/etcd {DATA}",
        )
        on_disk = tree_hash(lab, "etcd3", "/opt/data/etcd")
        lab.shell("etcd3", "umount /opt/data")
        lose_data(lab, "etcd2")
        lab.shell("etcd1", "docker stop etcd")
        refused = tool.run(*words)
        assert refused.code == (20 if method == "restore" else 12), refused.err
        assert "not mounted on etcd3" in " ".join(refused.err.split())
        give_up = ["--replace-living"] if method == "restore" else ["--survivor", "etcd1"]
        assert_serves_without(lab, tool.run(*words, *give_up), written, ["etcd3"], "not mounted")
        assert lab.shell("etcd3", "ls -A /opt/data") == ""
        [fenced] = set(list_containers(lab, "etcd3")) - {rke.ROLLING_SNAPSHOTS}
        assert lab.shell("etcd3", f"docker inspect -f '{{{{.HostConfig.RestartPolicy.Name}}}}' {fenced}") == "no\n"
        lab.shell("etcd3", "mount /opt/data")
        # After a restore the disk has another cluster's data, which only the operator may give up.
        run = tool.recover(lab.name, *(["--survivor", "etcd1"] if method == "restore" else [])).document["run"]
        assert_whole(lab, tool, written)
        assert original_containers(lab) == before
        assert tree_hash(lab, "etcd3", f"/opt/data/etcd.fleetrecover/{run}/original") == on_disk
        assert lab.shell("etcd3", "ls /var/lib | grep fleetrecover || true") == ""


@METHODS
@types(manual.move_file)
def test_missing_certificates_are_copied_by_the_run_and_a_bad_one_only_once_it_is_moved_away(fleet, method):
    lab, tool = with_sudo_password(*fleet(3))
    written = lab.client().fill("/before/", 100)
    words = command(lab, tool, method)
    __, second, third = (f"{SSL}/{host.certificate}-key.pem" for host in lab.state.hosts)
    lose_data(lab, "etcd2", "etcd3")
    lab.shell("etcd1", "docker stop etcd")
    lab.shell("etcd2", f"docker rm etcd; rm -r {SSL}")
    lab.shell("etcd3", f"echo junk >{third}")
    ran = tool.run(*words, "-v")
    assert_serves_without(lab, ran, written, ["etcd3"], "missing on etcd2 are copied from etcd1")
    assert lab.shell("etcd2", f"stat -c %a {second}") == "600\n"
    assert lab.shell("etcd3", f"cat {third}") == "junk\n"
    journals = "".join(path.read_text() for path in tool.state.rglob("*.json*"))
    assert lab.shell("etcd2", f"sed -n 2p {second}").strip() not in ran.out + ran.err + journals
    steps = next_of(ran.out)
    type_lines(steps)
    assert run_first(tool, steps, "--yes", lab.name).code == 0
    assert_whole(lab, tool, written)


@METHODS
def test_a_quorum_that_is_left_out_is_warned_of_and_gets_its_data_back_from_undo(fleet, method):
    """The only copies of their keys do not fit their certificates, so the run copies none."""
    lab, tool = fleet(3)
    written, others = lab.client().fill("/before/", 100), ("etcd2", "etcd3")
    words = command(lab, tool, method) + (() if method == "restore" else ("--survivor", "etcd1"))
    first, second, third = (f"{SSL}/{host.certificate}-key.pem" for host in lab.state.hosts)
    for name in others:
        lab.shell(name, f"docker stop etcd; rm {second} {third}")
    lab.shell("etcd1", f"docker stop etcd; cp {first} {second}; cp {first} {third}")
    before = [tree_hash(lab, name, f"{DATA}/member") for name in others]
    ran = tool.run(*words)
    assert_serves_without(lab, ran, written, others, "is missing")
    for screen in (ran.err, ran.out):  # the plan, and the result
        assert "etcd2, etcd3 can form a second cluster" in screen
    assert not any(lab.host(name).path(f"{DATA}/member").exists() for name in others)
    undone = tool.run("undo", "--last", "--yes", lab.name)
    assert undone.code == 0, undone.err
    assert [tree_hash(lab, name, f"{DATA}/member") for name in others] == before


@pytest.mark.parametrize("method", ["auto", "restore"])
def test_dead_hosts_come_back_with_their_old_data_in_the_printed_order(fleet, method):
    lab, tool = fleet(3)
    written = lab.client().fill("/before/", 100)
    words = command(lab, tool, method)
    lab.flush()
    lab.power_off("etcd2", "etcd3")
    lab.shell("etcd1", "docker stop etcd")
    ran = tool.run(*words, "--dead", "etcd2,etcd3")
    assert ran.code == 10, ran.err
    assert "unreachable" not in ran.out
    written |= lab.client().fill("/since/", 5)
    steps = re.findall(r"(?m)^  \d\. start (?:only )?(\w+)(.*\n.*)", ran.out)
    for (host, step), code in zip(steps, (10, 0), strict=True):
        lab.power_on(host)
        added = run_first(tool, step, "--yes", lab.name)
        assert added.code == code, added.err
    assert_whole(lab, tool, written)


def test_an_empty_host_with_a_full_disk_is_left_out_until_space_is_freed(fleet):
    lab, tool = fleet(2)
    written = lab.client().fill("/before/", 100)
    lab.shell("etcd2", f"docker rm -f etcd; rm -r {DATA}/member")
    lab.shell("etcd1", "docker stop etcd")
    lab.fill_disk("etcd2")
    ran = tool.run("recover", "--yes", lab.name)
    assert_serves_without(lab, ran, written, ["etcd2"], "no space is left")
    lab.unfill_disk("etcd2")
    assert run_first(tool, next_of(ran.out), "--yes", lab.name).code == 0
    assert_whole(lab, tool, written)


@pytest.mark.parametrize("target", ["DROP", "REJECT"])
def test_a_host_behind_a_firewall_is_left_out_before_the_prompt(newcomer, target, tmp_path):
    lab, __ = newcomer(2)
    tool, written = Tool(lab.inventory, tmp_path / "state"), lab.client().fill("/before/", 100)
    for host in lab.hosts:
        lab.shell(host.name, f"iptables -A INPUT ! -i lo -p tcp --dport 2380 -j {target}")
    lose_data(lab, "etcd2")
    lab.shell("etcd2", "docker start etcd")
    ran = tool.run("recover", "--survivor", "etcd1", "--yes", lab.name)
    assert_serves_without(lab, ran, written, ["etcd2"], "etcd2 is cut off from etcd1")
    assert "has failed" not in ran.err
    for host in lab.hosts:
        lab.shell(host.name, "iptables -F INPUT")
    assert "fleetrecover recover" in quoted(next_of(ran.out))
    assert tool.recover(lab.name).code == 0
    assert_whole(lab, tool, written)


def test_members_that_run_without_a_leader_are_not_started_and_the_printed_commands_work(newcomer, tmp_path):
    """A connection opens, but carries no data."""
    lab, __ = newcomer(2)
    tool, written = Tool(lab.inventory, tmp_path / "state"), lab.client().fill("/before/", 100)
    for host in lab.hosts:
        lab.shell(host.name, "iptables -A INPUT ! -i lo -p tcp --dport 2380 --tcp-flags PSH PSH -j DROP")
        lab.shell(host.name, "docker restart -t 1 etcd")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20
    assert "already runs" in refused.err
    type_lines(refused.error)
    rebuilt = run_first(tool, refused.error, "--yes", lab.name)
    assert rebuilt.code == 10
    for host in lab.hosts:
        lab.shell(host.name, "iptables -F INPUT")
    whole = tool.run("recover", "--yes", lab.name)
    assert_whole(lab, tool, written)
    assert run_first(tool, whole.out.partition("Delete backups:")[2], "--yes", lab.name).code == 0
    assert "--accept-loss" not in whole.out
