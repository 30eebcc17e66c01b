"""No command ends with 0 while etcd is healthy, but Kubernetes is known to be down."""

import pytest

from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a fixture
from tests.e2e.past import change_address, moved
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]

MANIFEST, KUBECONFIG = "/etc/kubernetes/manifests/kube-apiserver.yaml", "/etc/kubernetes/scheduler.conf"


def test_an_api_server_at_a_lost_address_is_the_cause_of_a_recoverys_exit_code(newcomer, tmp_path):
    """The outage is an alarm, because the mock kubelet would start a stopped etcd at once."""
    lab, __ = newcomer(1, "3.5.16", runtime="static-pod")
    tool, lost = Tool(lab.inventory, tmp_path / "state"), moved(lab.state.hosts[0]).address
    lab.write("etcd1", MANIFEST, f"- --advertise-address={lost}\nlivenessProbe:\n  host: {lost}\n".encode())
    lab.write("etcd1", KUBECONFIG, f"server: https://{lost}:6443\n".encode())
    etcd = lab.client().connect("etcd1")
    member = etcd.request("POST", "/v3/maintenance/status", {})["header"]["member_id"]
    etcd.request("POST", "/v3/maintenance/alarm", {"action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE"})
    recovered, verified = tool.run("recover", "--yes", lab.name), tool.run("verify")
    print(recovered.err, recovered.out, verified.out)
    assert (recovered.code, verified.code) == (10, 10)
    assert f"etcd is recovered, but the API server on etcd1 advertises {lost}" in " ".join(recovered.out.split())
    assert MANIFEST in verified.out and KUBECONFIG in verified.out


def test_a_sole_member_is_degraded_until_its_host_has_the_advertised_address_again(newcomer, tmp_path):
    lab, __ = newcomer(1)
    old, tool = lab.state.hosts[0], Tool(tmp_path / "moved.toml", tmp_path / "state")
    new = moved(old).address
    change_address(lab, "etcd1", old.address, new)
    tool.inventory.write_text(lab.inventory.read_text().replace(f'"{old.address}"', f'"{new}"'))
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 10 and f"nc -vz {old.address} 2379" in ran.error
    lab.shell("etcd1", f"ip addr add {old.address}/24 dev eth0")
    assert tool.run("verify").code == 0
