"""Which certificates are taken from RKE's state file."""

import pytest

from fleetrecover.inventory.rke_state import extract_etcd_certificates


def state(authority, issue, *hosts):
    bundle = {"kube-ca": {"certificatePEM": f"-----BEGIN {authority}", "keyPEM": "-----BEGIN secret"}}
    for host in hosts:
        bundle[f"kube-etcd-{host}"] = dict.fromkeys(("certificatePEM", "keyPEM"), f"-----BEGIN {issue}")
    return {"certificatesBundle": bundle}


@pytest.mark.parametrize(("authority", "added"), [("ours", b"-----BEGIN desired"), ("rotated", None)])
def test_a_host_that_only_the_desired_state_has_gets_its_certificate_if_the_ca_is_the_same(authority, added):
    document = {"currentState": state("ours", "deployed", "a"), "desiredState": state(authority, "desired", "a", "b")}
    files = extract_etcd_certificates(document, "cluster.rkestate")
    assert files.get("kube-etcd-b.pem") == files.get("kube-etcd-b-key.pem") == added
    assert files["kube-etcd-a.pem"] == files["kube-etcd-a-key.pem"] == b"-----BEGIN deployed"
    assert files["kube-ca.pem"] == b"-----BEGIN ours" and "kube-ca-key.pem" not in files
