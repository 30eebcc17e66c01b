"""etcd containers as `docker inspect` shows them, for the tests of whose they are."""

from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.runtime.container_facts import with_facts_from_spec
from tests.fakes.surveys import container

CLUSTER = "--initial-cluster=n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380"
WORKLOAD = "--label=io.kubernetes.pod.namespace=kube-system --label=io.kubernetes.pod.uid=1b4e28ba-2fa1-11d2"


def etcd(name, options="", flags="", program="etcd --data-dir=/data"):
    spec = parse_docker_run_argv(f"docker run {options} coreos/etcd {program} {flags}".split())
    return with_facts_from_spec(container(name=name, id=name, config=None, data_path=None), spec)


def peer(address, port=2380):
    return f"--listen-peer-urls=https://0.0.0.0:{port} --initial-advertise-peer-urls=https://{address}:{port}"


def member(name="etcd", number=1, data="/var/lib/etcd"):
    return etcd(name, f"--network=host -v {data}:/data", f"{peer(f'10.0.0.{number}')} {CLUSTER}")


def shop(name="shop", number=1, options=""):
    """A member of another cluster, with its own data, ports and peers."""
    peers = "--initial-cluster=s1=https://10.0.0.1:3380,s2=https://10.0.0.2:3380"
    return etcd(name, f"--network=host -v /var/lib/shop:/data {options}", f"{peer(f'10.0.0.{number}', 3380)} {peers}")
