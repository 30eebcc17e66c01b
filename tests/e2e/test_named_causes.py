"""What is wrong with a host is named on real hosts, and the printed way out works."""

import shlex

import pytest

from fleetrecover.lab import rke
from fleetrecover.lab.debian import read_packaged_unit_files
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import finding, follow, quoted, run_first, type_line, type_lines, types, with_sudo_password
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import saved
from tests.e2e.tool import Tool
from tests.etcd import binaries

pytestmark = [pytest.mark.lab, pytest.mark.slow]

VERSION = "3.4.23"


@types("useradd --system --user-group {}")
def test_a_host_without_the_units_user_is_left_out_until_the_printed_command_adds_it(newcomer, tmp_path):
    lab, __ = newcomer(3, runtime="debian")
    tool = Tool(lab.inventory, tmp_path / "state")
    written = lab.client().fill("/before/", 50)
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "systemctl stop etcd")
        lab.wipe(name)
    lab.shell("etcd3", "userdel etcd; rm -r /var/lib/etcd")
    first = tool.recover(lab.name).document
    assert first["missing"] == ["etcd3"] and "the user etcd of" in first["left_out"]["etcd3"]
    assert lab.client().verify(written, "etcd1").is_intact
    type_lines(finding(tool, "user-missing")["advice"])
    tool.recover(lab.name)
    assert_whole(lab, tool, written)


@pytest.fixture
def unconfigured(newcomer, tmp_path):
    """etcd3 is a new machine. Its program, its unit and its settings are those of Debian's package."""
    lab, __ = newcomer(3, VERSION, runtime="debian")
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    written = lab.client().fill("/before/", 50)
    __, defaults = read_packaged_unit_files(VERSION)
    lab.shell("etcd3", "systemctl stop etcd; rm -r /var/lib/etcd/*; cp /etc/default/etcd /root/settings")
    lab.write("etcd3", "/etc/default/etcd", defaults)
    lab.shell("etcd3", "systemctl start etcd")
    return lab, tool, written


def test_a_packaged_etcd_that_has_taken_a_write_is_a_cluster_of_its_own(unconfigured):
    lab, tool, __ = unconfigured
    lab.shell("etcd3", "etcdctl put /own write")
    blocked = tool.run("recover", "--yes", lab.name)
    assert blocked.code == 12, blocked.err
    assert "/etc/default/etcd" not in blocked.err, blocked.err


def test_a_new_machine_with_debians_package_is_told_which_file_to_fill_in(unconfigured):
    lab, tool, written = unconfigured
    told = tool.run("recover", "--yes", lab.name)
    print(told.err)
    assert told.code == 12 and "write /etc/default/etcd on etcd3" in told.err and "--survivor" not in told.err
    lab.shell("etcd3", "cp /root/settings /etc/default/etcd")
    type_lines(told.err)
    assert not tool.recover(lab.name).document["next"]
    assert_whole(lab, tool, written)


def run_etcd(lab, name, peer_address, *options, listens="0.0.0.0"):
    """Create the host's container anew. Its peers use plain HTTP, so that no certificate has to name their addresses."""
    specs = lab.state.hosts
    words = rke.build_etcd_run_argv(next(spec for spec in specs if spec.name == name), specs, VERSION)
    line = shlex.join([*words[:2], *options, *words[2:]]).replace("https://0.0.0.0:2380", f"http://{listens}:2380")
    for spec in specs:
        line = line.replace(f"https://{spec.address}:2380", f"http://{peer_address(spec.address)}:2380")
    lab.shell(name, f"docker rm -f etcd; {line}")


def former(address):
    network, __, number = address.rpartition(".")
    return f"{network}.{int(number) + 100}"


def test_hosts_that_have_lost_their_peer_addresses_are_recovered_on_new_ones(newcomer, tmp_path):
    lab, __ = newcomer(3, VERSION)
    tool = Tool(lab.inventory, tmp_path / "state")
    for host in lab.hosts:
        lab.shell(
            host.name,
            f"docker stop -t 0 etcd; rm -r /var/lib/etcd/member; ip addr add {former(host.address)}/24 dev eth0",
        )
    for host in lab.hosts:
        run_etcd(lab, host.name, former)
    lab.wait_healthy()
    written = lab.client().fill("/before/", 50)
    for host in lab.hosts:
        lab.shell(host.name, f"docker stop -t 0 etcd; ip addr del {former(host.address)}/24 dev eth0")
    for host in lab.hosts:
        lab.shell(host.name, "docker start etcd")
    assert "etcd1, etcd2, etcd3 no longer have their peer addresses" in finding(tool, "address-gone")["message"]
    for host in lab.hosts:
        run_etcd(lab, host.name, str)
    tool.recover(lab.name)
    assert_whole(lab, tool, written)


def test_members_that_listen_on_another_address_of_their_hosts_are_recovered_there(newcomer, tmp_path):
    lab, __ = newcomer(2, VERSION)
    tool = Tool(lab.inventory, tmp_path / "state")
    for host in lab.hosts:
        lab.shell(
            host.name,
            f"docker stop -t 0 etcd; rm -r /var/lib/etcd/member; ip addr add {former(host.address)}/24 dev eth0",
        )
    for host in lab.hosts:
        run_etcd(lab, host.name, str)
    lab.wait_healthy()
    written = lab.client().fill("/before/", 50)
    for host in lab.hosts:
        run_etcd(lab, host.name, former, listens=former(host.address))
    assert "but the member list has" in finding(tool, "wrong-host")["message"]
    assert tool.recover(lab.name).code == 0
    assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)


def test_a_log_that_cannot_be_read_is_unknown(newcomer, tmp_path):
    lab, __ = newcomer(1, VERSION)
    tool = Tool(lab.inventory, tmp_path / "state")
    assert finding(tool, "probe-failed") is None
    run_etcd(lab, "etcd1", str, "--log-driver=none")
    lab.wait_healthy()
    assert "etcd's log could not be read" in finding(tool, "probe-failed")["message"]


def test_a_service_that_exits_with_a_code_is_not_said_to_be_killed(newcomer, tmp_path):
    """Go exits with 2 on SIGQUIT, and logs nothing that is marked as fatal. Its stack dump would fill the lines that are read."""
    lab, __ = newcomer(1, runtime="debian")
    drop_in = "/etc/systemd/system/etcd.service.d"
    lab.shell("etcd1", f"mkdir -p {drop_in}; printf '[Service]\\nStandardError=null\\n' >{drop_in}/quiet.conf")
    lab.shell("etcd1", "systemctl daemon-reload; systemctl restart etcd")
    lab.wait_healthy()
    tool = Tool(lab.inventory, tmp_path / "state")
    for __ in range(3):
        lab.shell("etcd1", "kill -QUIT $(systemctl show --value -p MainPID etcd)")
        wait_until(lambda: lab.shell("etcd1", "systemctl show --value -p MainPID etcd").strip() == "0", "the exit")
        lab.shell("etcd1", "systemctl start etcd")
        lab.wait_healthy()
    assert "last with exit code 2" in finding(tool, "keeps-stopping")["message"]


def test_data_beside_the_data_directory_is_named_and_restored_only_by_the_printed_command(fleet):
    lab, tool = fleet(1, VERSION)
    written = lab.client().fill("/before/", 50)
    lab.shell("etcd1", "docker stop etcd; mv /var/lib/etcd/member /var/lib/etcd/member.bak")
    refused = tool.run("recover", "--yes", lab.name)
    assert refused.code == 20 and "/var/lib/etcd/member.bak," in refused.err, refused.err
    restored = run_first(tool, finding(tool, "data-elsewhere")["advice"], "--yes", lab.name)
    assert restored.code == 0, restored.err
    assert_whole(lab, tool, written)


@types(manual.install_program)
def test_a_restore_without_etcdutl_prints_the_commands_that_install_it(newcomer, tmp_path):
    lab, __ = newcomer(1, "3.6.14", runtime="systemd")
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    written = lab.client().fill("/before/", 50)
    saved(tool, "nightly")
    lab.shell("etcd1", "systemctl stop etcd; rm -r /var/lib/etcd/member /usr/local/bin/etcdutl")
    refused = tool.run("snapshot", "restore", "nightly", "--yes", lab.name)
    assert refused.code == 20 and "only with etcdutl" in " ".join(refused.err.split()), refused.err
    for line in (each for each in quoted(refused.err) if each.startswith("ssh ")):
        typed = type_line(f"cd {binaries.find('3.6.14', 'etcdutl').parent}; {line}")
        assert typed.code == 0, typed.text
    restored = tool.run("snapshot", "restore", "nightly", "--yes", lab.name)
    assert restored.code == 0, restored.err
    assert_whole(lab, tool, written)


@types(manual.replace_container)
def test_a_container_that_is_older_than_its_data_is_recreated_by_the_printed_command(newcomer, tmp_path):
    lab, __ = newcomer(1, VERSION)
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    written = lab.client().fill("/before/", 50)
    lab.upgrade_etcd("etcd1", "3.3.25")
    wait_until(lambda: "cannot be downgraded" in lab.shell("etcd1", "docker logs etcd 2>&1"), "etcd's refusal", 60)
    assert tool.run("recover", "--yes", lab.name).code == 20
    follow(tool, "image-version")
    assert tool.recover(lab.name).document["outcome"] == "recovered"
    assert lab.client().verify(written, "etcd1").is_intact


@types(manual.create_network)
def test_a_host_without_the_containers_network_is_left_out_of_the_plan_until_it_is_created(newcomer, tmp_path):
    lab, __ = newcomer(3, VERSION)
    lab, tool = with_sudo_password(lab, Tool(lab.inventory, tmp_path / "state"))
    lab.client().fill("/before/", 50)
    for name in ("etcd1", "etcd2"):
        create = tool.run("run-config", name).out.replace("docker run", "docker create").replace("--detach", "")
        on_network = create.replace("--network=host", "--network=shop -p 2379:2379 -p 2380:2380")
        lab.shell(name, f"docker rm -f etcd; docker network create shop; {on_network}")
    for name in ("etcd2", "etcd3"):
        lab.shell(name, "docker stop etcd; rm -r /var/lib/etcd/member")
    lab.shell("etcd3", "docker rm etcd")
    assert "lacks the network shop" in tool.run("plan", "--json").document["left_out"]["etcd3"]
    follow(tool, "network-missing")
    assert not tool.run("plan", "--json").document["left_out"]
