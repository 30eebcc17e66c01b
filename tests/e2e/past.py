"""Clusters with a past, and hosts that get another address."""

from dataclasses import replace

from fleetrecover.lab import pods, rke
from fleetrecover.lab.client import Client, EtcdFailed

KUBEADM = {"runtime": "static-pod", "kubernetes_version": "1.34.3"}


def with_a_past(lab):
    client = lab.client()
    client.fill("/k/gone/", 20)
    client.delete("/k/gone/")
    keys = client.fill("/k/old/", 100)
    client.compact()
    return keys | client.fill("/k/new/", 100)


def assert_served(lab, keys, client=None):
    client = client or lab.client()
    for host in lab.hosts:
        assert client.verify(keys, host.name).is_intact
        client.put("/after", host.name, host.name)


def follow_until_etcd_is_back(operator, screen):
    """If the kubelet starts etcd before `recover` does, that only reports the API server, which is still reconnecting."""
    for line in screen.commands:
        last = operator.type(line)
        if "if etcd has only just started, wait" in last.text:  # on a busy machine it outlasts the wait for an election
            operator.lab.wait_healthy()
            last = operator.type(line)
        assert last.code == 0 or "is degraded (the API server on" in last.text


def trust(lab, authority):
    """Give the test's own client a certificate of that CA."""
    pair, tls = authority.issue("client", [], []), lab.directory / "pki"
    (tls / "kube-ca.pem").write_bytes(authority.certificate)
    (tls / "client.pem").write_bytes(pair.certificate)
    (tls / "client-key.pem").write_bytes(pair.key)


def certify(lab, spec, authority):
    pair = authority.issue(spec.certificate, [spec.address, "127.0.0.1"], [spec.hostname, "localhost"])
    files = {"kube-ca": authority.certificate, spec.certificate: pair.certificate, f"{spec.certificate}-key": pair.key}
    for name, content in files.items():
        lab.write(spec.name, f"{rke.SSL}/{name}.pem", content, "600")
    if spec.runtime == "static-pod":
        lab.shell(spec.name, pods.build_certificate_script(spec))


def change_address(lab, name, old, new):
    lab.shell(name, f"ip addr del {old}/24 dev eth0; ip addr add {new}/24 dev eth0")
    known = lab.directory / "known_hosts"
    known.write_text(known.read_text().replace(f"{old} ", f"{new} "))


def moved(spec):
    network, _, host = spec.address.rpartition(".")
    return replace(spec, address=f"{network}.{int(host) + 100}")


def move_all_hosts(lab, tool):
    """Give every host a new address, in the inventory too, and return a client for those."""
    addresses = {spec.name: moved(spec).address for spec in lab.state.hosts}
    for spec in lab.state.hosts:
        change_address(lab, spec.name, spec.address, addresses[spec.name])
        tool.inventory.write_text(tool.inventory.read_text().replace(f'"{spec.address}"', f'"{addresses[spec.name]}"'))
    lab.kill_etcd(*addresses)
    return Client(addresses, lab.tls)


def gateway_answers(lab):
    """The lab's client uses etcd's HTTP gateway, whose gRPC client backs off for up to 2 minutes once it is rejected."""
    try:
        return lab.client().revision() > 0
    except EtcdFailed:
        return False
