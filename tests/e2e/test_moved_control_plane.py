"""`Next` moves a control plane that the real kubeadm has made to new addresses, and a new pod then runs on a worker."""

import os
import re
import shlex

import pytest
from cryptography import x509

from fleetrecover.lab import Lab
from fleetrecover.lab.api_client import ApiClient
from fleetrecover.lab.client import Client
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual
from tests.e2e import stacked
from tests.e2e.advice import type_lines, type_on, types, with_sudo_password
from tests.e2e.conftest import OWNER, process
from tests.e2e.past import change_address, moved
from tests.e2e.stacked import PKI, TIMEOUT, Cluster, arguments
from tests.e2e.tool import Tool

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OWN_NAMES = ("api.example.org", "*.api.example.org")
OWN_FLAG = "--event-ttl=2h"
SYSTEM = "/api/v1/namespaces/kube-system"


class Movable(Cluster):
    """Every host but the last has a whole control plane. With several, the first one's address is the endpoint."""

    join_options = ""

    def __init__(self, lab, desk):
        super().__init__(lab, desk)
        self.members = len(lab.hosts) - 1
        self.addresses = {host.name: host.address for host in lab.hosts[: self.members]}

    def _cluster(self):
        own = {"certSANs": list(OWN_NAMES), "extraArgs": arguments({"event-ttl": "2h"})}
        cluster = super()._cluster() | {"featureGates": {}, "apiServer": own}
        if self.members == 1:
            del cluster["controlPlaneEndpoint"]
        return cluster

    def build(self):
        super().build()
        for name, address in self.addresses.items():
            self.run(name, f"sed -i 's/ARGS=\"/&--node-ip={address} /' /var/lib/kubelet/kubeadm-flags.env")
        # The lab has no kube-proxy. These stand for its settings and its pod.
        settings = {"kubeconfig.conf": f"server: https://{self.first.address}:6443\n"}
        self.change("POST", f"{SYSTEM}/configmaps", {"metadata": {"name": "kube-proxy"}, "data": settings}, 409)
        pod = {"containers": [{"name": "proxy", "image": "none"}], "schedulerName": "none"}
        metadata = {"name": "kube-proxy", "labels": {"k8s-app": "kube-proxy"}}
        self.change("POST", f"{SYSTEM}/pods", {"metadata": metadata, "spec": pod}, 409)

    def api(self, name, timeout=20):
        return ApiClient(self.addresses[name], self._tls("ca.crt", "apiserver-kubelet-client"), timeout)

    def get(self, path):
        return self.api(self.first.name, 120).request("GET", path)

    def move(self, inventory):
        for spec in self.lab.state.hosts[: self.members]:
            new = self.addresses[spec.name] = moved(spec).address
            change_address(self.lab, spec.name, spec.address, new)
            inventory.write_text(inventory.read_text().replace(f'"{spec.address}"', f'"{new}"'))
        self.lab.kill_etcd(*self.addresses)
        has_failed = ["sh", "-c", "grep -qs 'cannot assign requested address' /var/log/pods/*/etcd/*.log"]
        for name in self.addresses:
            wait_until(lambda name=name: self.lab.exec(name, has_failed).returncode == 0, "etcd to fail", TIMEOUT, 1)

    def await_etcd(self):
        for name, address in self.addresses.items():
            listens = ["bash", "-c", f"exec 3<>/dev/tcp/{address}/2380"]
            wait_until(lambda name=name, argv=listens: self.lab.exec(name, argv).returncode == 0, "etcd", TIMEOUT, 1)

    def identity(self):
        return self.run(self.first.name, f"cd {PKI} && sha256sum ca.* sa.* etcd/ca.* front-proxy-ca.*")

    def ready_addresses(self):
        statuses = [node["status"] for node in self.get("/api/v1/nodes")["items"]]
        ready = [
            each for each in statuses if ("Ready", "True") in [(c["type"], c["status"]) for c in each["conditions"]]
        ]
        return {each["addresses"][0]["address"] for each in ready}


@pytest.fixture(params=[1, 3], ids=["one", "three"])
def cluster(request, labs, programs, tmp_path, monkeypatch):
    monkeypatch.setenv("FLEETRECOVER_LAB_KUBELET", str(stacked.programs()["kubelet"]))
    lab = labs["moved"] = Lab.up(f"moved-{os.getpid()}", nodes=request.param + 1, etcd="3.5.30", runtime="static-pod")
    (lab.directory / OWNER).write_text(process(os.getpid()))
    made = Movable(lab, tmp_path)
    made.build()
    for name in made.addresses:
        lab.write(name, "/usr/local/bin/kubectl", (programs / "kubectl").read_bytes(), "755")
    yield made
    labs.pop("moved").down()


@types(
    manual.kubeadm_reissue_api_server_cert,
    manual.change_addresses_on_node,
    manual.change_addresses_in_config_maps,
)
def test_a_new_pod_runs_on_a_worker_after_the_printed_lines(cluster, tmp_path):
    lab, tool = with_sudo_password(cluster.lab, Tool(cluster.write_inventory(), tmp_path / "state"))
    worker, old = lab.hosts[-1], cluster.first.address
    cluster.deploy("steady")
    steady, identity = cluster.containers("steady"), cluster.identity()
    cluster.move(tool.inventory)

    refused = tool.run("recover", "--yes", lab.name, timeout=900)
    print(refused.err, refused.out)
    screen = refused.error.partition("Next:")[2]
    assert refused.code == 20 and "old address back" in screen.partition("ssh ")[0]
    lines = re.findall(r"(?m)^ {7,}(\S.*)$", screen)
    assert len(lines) == 3 * cluster.members + 4
    for line in lines:
        if line.startswith("ssh "):
            type_lines(f"`{line}`")
        elif line == "fleetrecover recover":
            cluster.await_etcd()
            recovered = tool.run("recover", "--yes", lab.name, timeout=900)
            print(recovered.err, recovered.out)
            assert recovered.code == 0
        elif line == "fleetrecover verify":
            verified = tool.run("verify", timeout=900)
            assert verified.code == 0, verified.out
        else:
            assert type_on(lab, worker.name, f"sudo sh -c {shlex.quote(line)}").code == 0

    cluster.deploy("new")
    expected = {*cluster.addresses.values(), worker.address}
    wait_until(lambda: cluster.ready_addresses() == expected, "every node to be Ready at its address", TIMEOUT, 2)
    assert (cluster.containers("steady"), cluster.identity()) == (steady, identity)
    for host in lab.hosts[: cluster.members]:
        certificate = x509.load_pem_x509_certificate(host.path(f"{PKI}/apiserver.crt").read_bytes())
        names = {
            str(each.value)
            for each in certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        }
        assert names >= {*OWN_NAMES, cluster.addresses[host.name]} and host.address not in names
        assert OWN_FLAG in lab.shell(host.name, "pgrep -ax kube-apiserver")
        assert host.address in lab.shell(host.name, f"cat /root/before-{host.address}/scheduler.conf")
    maps = [f"{SYSTEM}/configmaps/kube-proxy", f"{SYSTEM}/configmaps/kubeadm-config"]
    for path in (*maps, "/api/v1/namespaces/kube-public/configmaps/cluster-info"):
        assert f"{old}:" not in str(cluster.get(path)["data"])
    assert not cluster.get(f"{SYSTEM}/pods?labelSelector=k8s-app%3Dkube-proxy")["items"]
    etcd = Client(cluster.addresses, cluster.etcd_tls()).connect(cluster.first.name)
    listed = {
        url for each in etcd.request("POST", "/v3/cluster/member/list", {})["members"] for url in each["peerURLs"]
    }
    assert listed == {f"https://{address}:2380" for address in cluster.addresses.values()}
