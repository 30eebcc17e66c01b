"""Which inspected containers count as etcd."""

from __future__ import annotations

import pytest

from fleetrecover.model import Result
from fleetrecover.runtime.container_facts import read_etcd_containers

SUPERVISED = {
    "Id": "a" * 64,
    "Name": "/shop",
    "Path": "supervisord",
    "Args": ["-n"],
    "State": {"Status": "running"},
    "Config": {"Image": "shop/all-in-one", "Cmd": ["supervisord", "-n"]},
    "HostConfig": {"Binds": ["/srv/shop:/data"], "NetworkMode": "host"},
    "Mounts": [{"Type": "bind", "Source": "/srv/shop", "Destination": "/data", "RW": True}],
}
CHILD = b"/\nargument etcd\nargument --data-dir=/data/etcd\n"


@pytest.mark.parametrize(
    ("wanted", "process", "paths"), [("shop", CHILD, ["/srv/shop/etcd"]), ("shop", b"", []), ("etcd", CHILD, [])]
)
def test_another_programs_child_counts_only_in_the_container_that_the_inventory_names(wanted, process, paths):
    found = read_etcd_containers(
        "docker", [SUPERVISED], lambda probe: probe.parse(Result(probe.command, 0, process, b"")), wanted
    )
    assert [each.data_path for each in found] == paths
    assert all(each.config.scripted for each in found)
