"""Another cluster on the same hosts, at a member's address or behind a snapshot is never changed. See docs/design.md."""

import shlex
from dataclasses import replace

import pytest

from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import type_lines, types, with_sudo_password
from tests.e2e.bystander import Bystander
from tests.e2e.newcomer import Newcomer
from tests.e2e.tool import state_of
from tests.e2e.witness import Witness
from tests.terminal import commands_in

pytestmark = pytest.mark.lab

STARTED = "docker inspect -f '{{.Name}} {{.State.StartedAt}}' $(docker ps -aq --filter 'name=etcd($|-)')"


def lose(lab, witness, *hosts):
    """Remove the members' containers and their data."""
    for host in hosts:
        lab.remove_etcd(host)
    witness.loses_disks(*hosts)
    for host in hosts:
        lab.shell(host, "rm -r /var/lib/etcd/member")


def test_a_recovery_leaves_a_cluster_alone_that_an_earlier_run_has_rebuilt(fleet, tmp_path):
    lab, tool = fleet(3)
    started = [lab.shell(host.name, STARTED) for host in lab.hosts]
    with Bystander(lab, tmp_path, container="etcd7") as bystander, Witness(lab, bystander=bystander) as witness:
        assert [lab.shell(host.name, STARTED) for host in lab.hosts] == started
        lose(lab, witness, "etcd2", "etcd3")
        assert witness.run(tool, "recover", "--yes", lab.name).code == 0
        assert witness.run(tool, "clean", "--finished", "--yes", lab.name).code == 0


@pytest.mark.slow
def test_a_unit_of_another_cluster_does_not_block_the_recovery_of_containers(fleet, tmp_path):
    lab, tool = fleet(2, runtime="docker-systemd")
    with Bystander(lab, tmp_path, as_unit=True) as bystander, Witness(lab, bystander=bystander) as witness:
        lose(lab, witness, "etcd2")
        assert witness.run(tool, "recover", "--yes", lab.name).code == 0


@pytest.mark.slow
def test_the_only_etcd_left_is_not_taken_for_a_cluster_whose_containers_are_all_gone(fleet, tmp_path):
    lab, tool = fleet(2)
    with Bystander(lab, tmp_path) as bystander:
        for host in lab.hosts:
            lab.remove_etcd(host.name)
        before = bystander.settled_state()
        refused = tool.run("recover", "--yes", lab.name)
        assert refused.code == 12
        assert 'Otherwise set container = "etcd" there' in " ".join(refused.err.split())

        pinned = replace(tool, inventory=tmp_path / "pinned.toml")
        pinned.inventory.write_text(lab.inventory.read_text().replace("[[hosts]]", '[[hosts]]\ncontainer = "etcd"'))
        diagnosed = pinned.run("diagnose")
        assert diagnosed.code == 11, diagnosed.out
        assert bystander.name not in diagnosed.out, diagnosed.out
        assert bystander.state() == before


@pytest.mark.slow
def test_the_only_etcd_left_is_neither_healthy_nor_saved_once_our_data_is_gone_too(fleet, tmp_path):
    lab, tool = fleet(2)
    with Bystander(lab, tmp_path):
        for host in lab.hosts:
            lab.remove_etcd(host.name)
            lab.wipe(host.name)
        diagnosed = tool.run("diagnose")
        assert diagnosed.code == 12
        assert 'set container = "etcd"' in " ".join(diagnosed.out.split())
        assert tool.run("snapshot", "save", "nightly").code != 0


@pytest.mark.slow
def test_an_inventory_whose_containers_are_all_gone_does_not_lead_to_the_default_cluster(fleet, tmp_path):
    lab, tool = fleet(2)
    tool = replace(tool, inventory=tmp_path / "hosts.toml")
    tool.inventory.write_text(lab.inventory.read_text().replace("[[hosts]]", '[[hosts]]\ncontainer = "etcd7"'))
    before = [state_of(lab, host.name) for host in lab.hosts]
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 12, refused.err
    assert "create etcd7 again" in " ".join(refused.err.split()), refused.err
    assert [state_of(lab, host.name) for host in lab.hosts] == before


@pytest.mark.slow
def test_a_snapshot_on_a_spare_host_does_not_lead_to_the_cluster_that_serves(fleet, tmp_path):
    lab, _ = fleet(3)
    [spare] = [line for line in lab.etcdctl("etcd1", "member", "list").stdout.splitlines() if "etcd-node3" in line]
    removal = ("etcd1", "member", "remove", spare.partition(",")[0])
    wait_until(lambda: lab.etcdctl(*removal).returncode == 0, "the removal", timeout=60)
    lab.shell("etcd3", "docker rm -f etcd; rm -r /var/lib/etcd/member")
    lab.wait_healthy(["etcd1", "etcd2"])
    lab.etcdctl("etcd1", "snapshot", "save", "/var/lib/rancher/etcd/saved")
    lab.write("etcd3", "/opt/rke/etcd-snapshots/nightly", lab.host("etcd1").path("/var/lib/etcd/saved").read_bytes())

    operator = Newcomer(lab, tmp_path)
    screen = operator.type(f"fleetrecover recover --from root@{lab.host('etcd3').address} --dry-run")
    assert "the snapshot's cluster is alive" in screen.text
    assert (tmp_path / "hosts.toml").read_text().count("\n[[hosts]]") == 1
    [line] = {line for line in commands_in(screen.text) if "--inventory" in line}
    assert "the cluster is healthy" in operator.type(line).text
    assert len(lab.etcdctl("etcd1", "member", "list").stdout.splitlines()) == 2


_STRANGER = """docker rm -f etcd; rm -r /var/lib/etcd/member
setsid -f python3 -c 'import socket, time; port = socket.create_server(("", {port})); time.sleep(900)' </dev/null >/dev/null 2>&1
"""


@pytest.fixture
def outsider(fleet, tmp_path):
    """Two members, of which the inventory lists only etcd1. A power cut at the end clears the hosts' firewalls."""
    lab, tool = with_sudo_password(*fleet(2))
    tool.inventory.write_text(tool.inventory.read_text().rpartition("[[hosts]]")[0])
    yield lab, tool, lab.client().fill("/before/", 20)
    lab.power_off("etcd1", "etcd2")


@pytest.mark.slow
def test_a_program_that_is_no_etcd_on_a_dead_members_client_port_does_not_block(outsider):
    lab, tool, written = outsider
    lab.shell("etcd2", _STRANGER.format(port=2379))
    [line] = commands_in(tool.run("recover", "--yes", lab.name).error)
    ran = tool.run(*shlex.split(line)[1:], "--yes", lab.name)
    assert ran.code == 0, ran.err
    assert lab.client().verify(written, "etcd1").is_intact


@pytest.mark.slow
def test_a_member_whose_peer_port_is_rejected_and_whose_client_port_is_etcds_still_blocks(outsider):
    lab, tool, _ = outsider
    lab.shell("etcd2", "iptables -I INPUT -p tcp --dport 2380 -j REJECT")
    lab.shell("etcd1", "docker stop -t 1 etcd")
    before = state_of(lab, "etcd1")
    refused = tool.run("recover", "--dead", "etcd-node2", "--yes", lab.name)
    assert (refused.code, state_of(lab, "etcd1")) == (20, before), refused.err


@pytest.mark.slow
@types(manual.drop_packets_to)
def test_a_peer_port_that_cannot_be_identified_blocks_until_the_printed_rule_hides_it(outsider):
    lab, tool, written = outsider
    lab.shell("etcd2", _STRANGER.format(port=2380))
    refused = tool.run("recover", "--dead", "etcd-node2", "--yes", lab.name)
    assert refused.code == 20, refused.err
    assert "whose etcd answers" not in refused.err, refused.err
    type_lines(refused.error)
    assert tool.recover(lab.name, "--dead", "etcd-node2").code == 0
    assert lab.client().verify(written, "etcd1").is_intact
