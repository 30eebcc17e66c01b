"""Rancher's single container, with its volume on this machine."""

from fleetrecover.model import Host
from fleetrecover.runtime.container_facts import read_etcd_containers
from fleetrecover.shell.rancher import HOME
from tests.fakes.local import LocalTransport

K3S = "k3s/server/db/etcd"


def inspected(volume, name="rancher", state="exited", tag="v2.4.3", created="2020", labels=None):
    config = {"Image": f"rancher/rancher:{tag}", "Entrypoint": ["entrypoint.sh"], "WorkingDir": HOME, "Labels": labels}
    return {
        "Id": name,
        "Name": f"/{name}",
        "Created": created,
        "Path": "entrypoint.sh",
        "Args": [],
        "State": {"Status": state},
        "Config": config,
        "HostConfig": {"Binds": [f"{volume}:{HOME}"], "NetworkMode": "default"},
        "Mounts": [{"Type": "bind", "Source": str(volume), "Destination": HOME, "RW": True}],
    }


def found(*documents):
    def read(probe):
        [result] = LocalTransport().batch(Host("here", "127.0.0.1"), [probe.command])
        return probe.parse(result)

    return read_etcd_containers("docker", documents, read)
