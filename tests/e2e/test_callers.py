"""A cluster of one on real hosts: called by a former peer that has the data, and by a monitor that only looks like one."""

import socket

import pytest

from fleetrecover.lab.client import encode_base64
from fleetrecover.lab.system import wait_until
from tests.e2e.advice import finding
from tests.e2e.outages import request
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]

STOP = "systemctl stop kubelet; pkill -KILL -x etcd; while pgrep -x etcd >/dev/null; do sleep 0.1; done"


def header(lab, host):
    return request(lab, host, "kv/range", {"key": encode_base64("x"), "serializable": True})["header"]


def test_a_wiped_first_member_is_not_healthy_while_a_former_peer_calls_it(fleet, tmp_path):
    lab, whole = fleet(3, "3.5.16", runtime="static-pod")
    first, __, third = lab.state.hosts
    lab.client().fill("/k/", 20)
    before = header(lab, "etcd1")
    for host in lab.hosts:
        lab.shell(host.name, STOP)
    lab.shell("etcd1", "rm -r /var/lib/etcd/member; systemctl start kubelet")
    lab.wait_healthy(["etcd1"])
    assert header(lab, "etcd1")["cluster_id"] == before["cluster_id"], "the lab has grown the cluster from etcd1"
    settings, own_table, *__ = lab.inventory.read_text().split("[[hosts]]")
    inventory = tmp_path / "hosts.toml"
    inventory.write_text(f"{settings}[[hosts]]{own_table}")
    tool = Tool(inventory, whole.state)

    with socket.create_connection((first.address, 2380)):  # a monitor
        assert tool.run("diagnose").code == 0

    lab.shell("etcd3", "systemctl start kubelet")
    rejections = "cat /var/log/pods/*etcd*/*/*.log | grep -c 'failed to find remote peer' || true"
    wait_until(lambda: int(lab.shell("etcd1", rejections)) > 20, "the rejections")
    assert tool.run("diagnose").code == 12
    assert f'address = "{third.address}"' in finding(tool, "peer-rejected")["advice"]
    assert tool.run("recover", "--yes", lab.name).code == 12

    alarm = {"action": "ACTIVATE", "memberID": before["member_id"], "alarm": "NOSPACE"}
    request(lab, "etcd1", "maintenance/alarm", alarm)
    cured = tool.run("recover", "--yes", lab.name)
    assert cured.code == 10 and third.address in cured.out + cured.err, cured.err
    assert lab.client().put("/after", "the cure", "etcd1")

    lab.shell("etcd3", STOP)
    assert tool.run("diagnose").code == 0
