"""On real hosts: where missing certificates come from, and which ones are never copied."""

import base64
import json

import pytest

from fleetrecover.lab import control_plane, kubespray, rke
from fleetrecover.lab.pki import Authority
from tests.e2e.advice import with_rke_login
from tests.e2e.certificates import NAME, SSL, state_of
from tests.e2e.outages import assert_whole

pytestmark = [pytest.mark.lab, pytest.mark.slow]


def words(ran):
    return " ".join((ran.out + ran.err).split())


def store(lab, kind, state):
    """Have the API server write the state, as RKE does."""
    text = json.dumps(state)
    data = base64.b64encode(text.encode()).decode() if kind == "secrets" else text
    body = {"metadata": {"name": NAME}, "data": {NAME: data}}
    control_plane.create_api_client(lab.state).request("POST", f"/api/v1/namespaces/kube-system/{kind}", body)


@pytest.mark.parametrize(("nodes", "kind", "containers"), [(1, "secrets", "stopped"), (3, "configmaps", "removed")])
def test_a_custom_cluster_gets_its_certificates_from_its_own_database(fleet, nodes, kind, containers):
    lab, tool = with_rke_login(*fleet(nodes, "3.5.16", kubernetes_version="1.34.3"))
    state = state_of(lab)
    store(lab, kind, state)
    written = lab.client().fill("/before/", 50)
    for host in lab.hosts:
        lab.shell(host.name, f"docker stop -t 3 etcd; rm {SSL}/kube-ca.pem {SSL}/kube-etcd-*")
        if containers == "removed":
            lab.shell(host.name, "docker rm etcd")
    if nodes > 1:
        lab.shell("etcd3", "rm -r /var/lib/etcd/member")
    image = ["--image", rke.rke_etcd_image_name(lab.state.etcd)] if containers == "removed" else []
    said = words(tool.run("diagnose", "-v"))
    assert "lacks the certificates" in said and f"/registry/{kind}/kube-system/{NAME}" in said, said
    ran = tool.run("recover", *image, "--yes", lab.name)
    assert ran.code == 0, words(ran)
    assert all(lab.client().verify(written, host.name).is_intact for host in lab.hosts)
    assert lab.shell("etcd1", f"stat -c %a:%u {SSL}/kube-etcd-*-key.pem").split() == ["600:0"]
    assert "PRIVATE KEY" not in "".join(path.read_text() for path in tool.state.rglob("*.jsonl"))


@pytest.mark.parametrize("use_rsa", [True, False], ids=["same type of key", "another type of key"])
def test_a_stored_certificate_from_another_ca_is_called_stale_and_not_installed(fleet, use_rsa):
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    [host] = lab.state.hosts
    former = Authority(use_rsa=use_rsa)
    pair = former.issue("kube-etcd", [host.address], [])
    bundle = {
        "kube-ca": {"certificatePEM": former.certificate.decode()},
        host.certificate: {"certificatePEM": pair.certificate.decode(), "keyPEM": pair.key.decode()},
    }
    store(lab, "configmaps", {"currentState": {"certificatesBundle": bundle}})
    lab.shell("etcd1", f"docker stop etcd; rm {SSL}/kube-etcd-*")
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 20 and "is stale" in words(ran), words(ran)
    assert "kube-etcd" not in lab.shell("etcd1", f"ls {SSL}")


def test_the_certificate_that_etcdctl_uses_is_copied_too(fleet):
    lab, tool = fleet(3, runtime="systemd")
    written = lab.client().fill("/before/", 50)
    packed = lab.shell("etcd3", f"tar -C {kubespray.SSL} -cz . | base64 -w0")
    lab.shell("etcd1", f"echo {packed} | base64 -d | tar -C {kubespray.SSL} -xz")
    lab.shell("etcd3", f"systemctl stop etcd; rm -r /var/lib/etcd/member {kubespray.SSL}")
    assert "admin-" in words(tool.run("diagnose"))
    ran = tool.run("recover", "--yes", lab.name)
    assert ran.code == 0, words(ran)
    assert_whole(lab, tool, written)
