"""A stacked control plane that the real `kubeadm init` and `kubeadm join` make on lab hosts, with registered kubelets.

The programs are conda-forge's, and the images are made of them. The first host's address stands for the load balancer.
There is no pod network, proxy or DNS.
"""

import json
import re
import shutil
import time
from contextlib import suppress

import yaml

from fleetrecover.lab import conda, image, kubelets, pods
from fleetrecover.lab.api_client import ApiClient, ApiFailed
from fleetrecover.lab.client import Client, Tls
from fleetrecover.lab.packages import cache_directory, create_directory_atomically, fetch_kubernetes_programs
from fleetrecover.lab.system import wait_until
from fleetrecover.runtime import manual

VERSION = "1.34.3"
API = "kubeadm.k8s.io/v1beta4"
REPOSITORY = "localhost/lab"
PKI = "/etc/kubernetes/pki"
MEMBERS = 3
COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
ON_THE_LAB = "--ignore-preflight-errors SystemVerification,Swap,NumCPU,Mem,FileContent--proc-sys-net-ipv4-ip_forward"
"""The checks of the machine, which a lab host does not pass."""
WITHOUT_API_SERVER = "--skip-phases control-plane-prepare/control-plane,wait-control-plane"
"""Three API servers are too many for two cores."""

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
TIMEOUT = 600
LEASES = {"leader-elect-lease-duration": "60s", "leader-elect-renew-deadline": "45s", "leader-elect-retry-period": "5s"}
"""A busy machine would make the leaders lose the usual lease of 15 s."""

KUBELET = """#!/bin/sh
{isolation}
[ ! -e /var/lib/kubelet/kubeadm-flags.env ] || . /var/lib/kubelet/kubeadm-flags.env
exec /usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml --node-ip={address} $KUBELET_KUBEADM_ARGS \\
  --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf
"""
"""The arguments of the drop-in that kubeadm's package ships."""


def programs():
    """Return each program by its name. The lab itself keeps no scheduler."""
    extra = cache_directory() / f"kube-scheduler-{VERSION}"
    if not extra.is_dir():
        with create_directory_atomically(extra) as tree:
            conda.install_conda_packages([f"kubernetes-server=={VERSION}"], tree.with_name("prefix"))
            tree.mkdir()
            shutil.copy(tree.with_name("prefix") / "bin/kube-scheduler", tree)
    return {path.name: path for folder in (fetch_kubernetes_programs(VERSION), extra) for path in folder.iterdir()}


def arguments(flags):
    return [{"name": name, "value": value} for name, value in flags.items()]


class Stacked:
    """`lab` has static pods under the real kubelet. `desk` is a directory for the clients' certificates."""

    etcd_flags = (("election-timeout", "5000"), ("heartbeat-interval", "500"))
    """A busy machine causes no election with these."""

    join_options = WITHOUT_API_SERVER

    members = MEMBERS
    """The first hosts form the control plane."""

    def __init__(self, lab, desk):
        self.lab, self.desk, self.first = lab, desk, lab.hosts[0]

    def build(self):
        lab, first = self.lab, self.first.name
        config = self._config()
        for spec in lab.state.hosts:
            self._install_packages(spec)
            self.erase(spec.name)
        lab.write(first, "/root/init.yaml", yaml.safe_dump_all(config).encode())
        self.run(first, f"kubeadm init --config /root/init.yaml {ON_THE_LAB}")
        for host in lab.hosts[1 : self.members]:
            printed = self.run(first, manual.kubeadm_prepare_join())
            self.run(host.name, f"{join_line(printed, manual.kubeadm_join_options(host.address))} {self.join_options}")
        lab.flush()

    def run(self, name, line):
        done = self.lab.exec(name, ["sh", "-c", line], timeout=900)
        assert done.returncode == 0, (done.stdout + done.stderr).decode()
        return done.stdout.decode()

    def erase(self, name):
        """Leave a host as a fresh installation: with the packages and the images, and a kubelet that keeps exiting."""
        [spec] = [each for each in self.lab.state.hosts if each.name == name]
        pods.StaticPod().clear(self.lab, spec)
        self.lab.shell(
            name, "rm -rf /etc/kubernetes/* /var/lib/etcd* /var/lib/kubelet/*; mkdir /etc/kubernetes/manifests"
        )
        wait_until(lambda: self.lab.exec(name, ["ctr", "version"]).returncode == 0, "containerd")
        self.lab.shell(name, "systemctl start kubelet")

    def delay_api_server(self, delay="5m0s"):
        """During an outage, end the first host's API server until the kubelet reports this delay, by default its longest.

        That takes about as long as the delay. The API server exits by itself without etcd, but needs three times as long.
        """
        name, since = self.first.name, int(time.time()) + 1
        reported = (
            f"journalctl -u kubelet --since @{since} -o cat | grep -q 'back-off {delay} .*container=kube-apiserver'"
        )

        def is_delayed():
            has_ended_one = self.lab.exec(name, ["sh", "-c", "kill -KILL $(pgrep -x kube-apiserver)"]).returncode == 0
            return not has_ended_one and self.lab.exec(name, ["sh", "-c", reported]).returncode == 0

        wait_until(is_delayed, f"the kubelet's delay of {delay}", 900, 1)

    def _install_packages(self, spec):
        lab, name, found = self.lab, spec.name, programs()
        # kubeadm must reach nothing outside the lab.
        assert not lab.shell(name, "ip route show default")
        lab.shell(name, "rm -f /etc/resolv.conf; echo nameserver 127.0.0.1 >/etc/resolv.conf")
        lab.write(name, "/usr/local/bin/kubeadm", found["kubeadm"].read_bytes(), "755")
        script = KUBELET.format(isolation=kubelets.GROUPS_SEEN + kubelets.PROTECT_KERNEL, address=spec.address)
        lab.write(name, "/usr/local/sbin/lab-kubelet", script.encode(), "755")
        lab.write(name, "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf", b"[Service]\nRestartSec=10\n")
        network = {"cniVersion": "0.3.1", "name": "lo", "type": "loopback"}  # a node needs one to be Ready
        lab.write(name, "/etc/cni/net.d/lo.conf", json.dumps(network).encode())
        lab.shell(name, "systemctl daemon-reload")
        etcd = pods.kubeadm_etcd_image_name(lab.version)
        sources = {"etcd": etcd, "pause": kubelets.PAUSE}
        for component in COMPONENTS:
            sources[component] = f"{etcd.partition('/')[0]}/{component}:v{VERSION}"  # the name in the lab's cache
            pods.StaticPod().import_layer(
                lab, spec, sources[component], image.build_program_image(found[component], VERSION)
            )
        lab.write(name, "/root/cluster.yaml", yaml.safe_dump(self._cluster()).encode())
        for wanted in lab.shell(name, "kubeadm config images list --config /root/cluster.yaml").split():
            source = sources[wanted.rpartition("/")[2].partition(":")[0]]
            lab.shell(name, f"ctr -n k8s.io images tag {source} {wanted}")

    def _cluster(self):
        controllers = "bootstrapsigner,csrapproving,csrsigning,nodelifecycle,podgc,serviceaccount"
        return {
            "apiVersion": API,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": f"v{VERSION}",
            "controlPlaneEndpoint": f"{self.first.address}:6443",
            "imageRepository": REPOSITORY,
            "encryptionAlgorithm": "ECDSA-P256",
            "dns": {"disabled": True},
            "proxy": {"disabled": True},
            "featureGates": {"ControlPlaneKubeletLocalMode": False},  # for WITHOUT_API_SERVER
            # Without an election, it does not exit in the outage, and waits for no back-off afterwards.
            "controllerManager": {"extraArgs": arguments({"controllers": controllers, "leader-elect": "false"})},
            "etcd": {"local": {"imageTag": f"{self.lab.version}-0", "extraArgs": arguments(dict(self.etcd_flags))}},
        }

    def _config(self):
        kubelet = yaml.safe_load(self.lab.shell(self.first.name, "cat /var/lib/kubelet/config.yaml"))
        for standalone in ("authentication", "authorization", "containerRuntimeEndpoint"):
            del kubelet[standalone]
        kubelet["enforceNodeAllocatable"] = ["none"]  # kubeadm drops an empty list
        endpoint = {"advertiseAddress": self.first.address}
        return [
            {"apiVersion": API, "kind": "InitConfiguration", "localAPIEndpoint": endpoint},
            self._cluster(),
            kubelet,
        ]

    def _tls(self, authority, pair):
        copies = []
        for file in (authority, f"{pair}.crt", f"{pair}.key"):
            copies.append(self.desk / file.replace("/", "-"))
            shutil.copy(self.first.path(f"{PKI}/{file}"), copies[-1])
        return Tls(*copies)

    def etcd(self):
        members = {host.name: host.address for host in self.lab.hosts[: self.members]}
        return Client(members, self.etcd_tls())

    def etcd_tls(self):
        return self._tls("etcd/ca.crt", "apiserver-etcd-client")

    def api(self, name, timeout=20):
        """Return an administrator's client of the API server on that host."""
        return ApiClient(self.lab.host(name).address, self._tls("ca.crt", "apiserver-kubelet-client"), timeout)


class Cluster(Stacked):
    """All controllers run, with leader election. The last host is a worker, which the inventory does not list."""

    def _cluster(self):
        elected = {"extraArgs": arguments(LEASES)}
        return super()._cluster() | {"controllerManager": elected, "scheduler": elected}

    def build(self):
        super().build()
        join = self.run(self.first.name, "kubeadm token create --print-join-command").strip()
        self.run(self.lab.hosts[self.members].name, f"{join} {ON_THE_LAB}")

    def write_inventory(self):
        path = self.desk / "hosts.toml"
        path.write_text(self.lab.inventory.read_text().rpartition("[[hosts]]")[0])
        return path

    def change(self, method, path, body, done_before):
        """Repeat a request until it is accepted. An attempt that has timed out makes the next one get `done_before`."""

        def is_accepted():
            try:
                self.api(self.first.name).request(method, path, body)
            except ApiFailed as error:
                return error.status == done_before
            return True

        wait_until(is_accepted, f"{method} {path}", TIMEOUT, 1)

    def containers(self, app):
        """Return the ids of an application's running containers on each node, from containerd and not from Kubernetes."""
        ctr, found = "ctr --namespace k8s.io", []
        for host in self.lab.hosts:
            own = self.lab.shell(
                host.name, f"""{ctr} containers ls -q 'labels."io.kubernetes.container.name"=={app}'"""
            )
            tasks = [line.split() for line in self.lab.shell(host.name, f"{ctr} tasks ls").splitlines()]
            found.append([task[0] for task in tasks if task[0] in own.split() and task[-1] == "RUNNING"])
        return found

    def await_containers(self, app, count):
        def is_so():
            return all(len(ids) == count for ids in self.containers(app))

        wait_until(is_so, f"{count} containers of {app} on every node", TIMEOUT, 2)

    def deploy(self, app):
        """Create a Deployment, and wait until it runs on every node."""
        selector = {"matchLabels": {"app": app}}
        apart = [{"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"}]
        pod = {
            "containers": [{"name": app, "image": kubelets.PAUSE, "imagePullPolicy": "Never"}],
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}},
            "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
            "hostNetwork": True,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 1,
        }
        template = {"metadata": {"labels": {"app": app}}, "spec": pod}
        spec = {"replicas": len(self.lab.hosts), "selector": selector, "template": template}
        self.change("POST", DEPLOYMENTS, {"metadata": {"name": app}, "spec": spec}, 409)
        self.await_containers(app, 1)

    def delete(self, app):
        """Delete a Deployment, and wait until it runs nowhere and its pods are gone."""

        def has_no_pods():
            with suppress(ApiFailed):
                return not self.api(self.first.name).request("GET", f"/api/v1/pods?labelSelector=app%3D{app}")["items"]
            return False

        self.change("DELETE", f"{DEPLOYMENTS}/{app}", None, 404)
        self.await_containers(app, 0)
        wait_until(has_no_pods, f"the pods of {app} to be deleted", TIMEOUT, 1)


def join_line(printed, options):
    """Return the join command that kubeadm has printed, with these options and the printed certificate key."""
    key = re.search(r"(?m)^([0-9a-f]{64})\s*$", printed)[1]
    command = re.search(r"kubeadm join .*\S", printed)[0]
    return f"{command} {options.replace('KEY', key)} {ON_THE_LAB}"
