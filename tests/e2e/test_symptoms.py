"""Causes in etcd's own log and metrics, on real hosts: each is named, and `recover` does not claim to have cured it."""

import shutil

import pytest

from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e.advice import finding, type_lines, types, with_sudo_password
from tests.e2e.builders import as_user
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.outages import assert_whole
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace, which `make test-all` installs")
@pytest.mark.parametrize("version", ["3.4.23", "3.5.16"])
def test_a_stalling_disk_is_named_with_its_flush_time_and_not_repaired(fleet, version):
    lab, tool = fleet(3, version)
    assert "mean time of a flush: etcd1" in tool.run("check", "-v").out
    delay = "timeout 10 strace -qq -o /dev/null -f -p $(pgrep -x etcd) -e trace=fdatasync -e inject=fdatasync:delay_enter=6000000"
    lab.shell("etcd3", f"{delay} & sleep 1; docker exec etcd etcdctl put a b >/dev/null 2>&1; wait")
    slow = finding(tool, "slow-disk")
    assert (slow["severity"], slow["node"]) == ("warning", "etcd3")
    assert "up to 6." in slow["message"] and "on average" in slow["message"]
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 10 and "slow disk" in ran.err


@pytest.mark.parametrize(("nodes", "runtime"), [(3, "docker"), (1, "docker"), (1, "systemd")])
def test_a_member_that_keeps_being_stopped_is_not_called_recovered(newcomer, nodes, runtime, tmp_path):
    lab, __ = newcomer(nodes, runtime=runtime)
    tool = Tool(lab.inventory, tmp_path / "state")
    stop, start = (
        ("docker stop etcd", "docker start etcd")
        if runtime == "docker"
        else ("systemctl stop etcd", "systemctl start etcd")
    )
    lab.shell("etcd1", f"mkdir -p /etc/cron.d; echo '* * * * * root {stop}' >/etc/cron.d/cleanup")
    try:
        for __ in range(3):
            lab.shell("etcd1", f"{stop}; {start}")
            lab.wait_healthy()
        assert "/etc/cron.d/cleanup" in finding(tool, "keeps-stopping")["message"]
        lab.shell("etcd1", stop)
        ran = tool.run("recover", "--yes", lab.name)
    finally:
        lab.shell("etcd1", "rm /etc/cron.d/cleanup")
    said = " ".join((ran.out + ran.err).split())
    assert ran.code == 10 and "/etc/cron.d/cleanup" in said and "Recovered" not in said
    assert lab.client().healthy("etcd1", timeout=2) is (nodes == 1), "only a cluster that is down is started"


@types(manual.change_owner)
@pytest.mark.parametrize("version", ["3.4.23", "3.5.16"])
def test_data_of_the_wrong_owner_gets_the_chown_that_cures_it(fleet, version):
    lab, tool = with_sudo_password(*fleet(3, version))
    written = lab.client().fill("/before/", 50)
    as_user(lab, "etcd3")
    lab.wait_healthy()
    lab.shell("etcd3", "docker stop etcd; chown -R 0:0 /var/lib/etcd/member; docker start etcd")
    wait_until(lambda: finding(tool, "wrong-owner") is not None, "etcd to exit")
    assert tool.run("recover", "--yes", lab.name).code == 10
    type_lines(finding(tool, "wrong-owner")["advice"])
    tool.recover(lab.name)
    assert_whole(lab, tool, written)
