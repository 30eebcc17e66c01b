"""Which inspected containers count as etcd."""

import pytest

from fleetrecover.model import Result
from fleetrecover.runtime.container_facts import read_etcd_containers
from fleetrecover.util.timestamps import format_utc_timestamp, parse_iso_timestamp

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


@pytest.mark.parametrize(
    "spelling",
    ["2026-07-24T05:25:22.823804726Z", "2026-07-24T13:25:22.823804726+08:00", "2026-07-24T00:25:22.8-05:00"],
)
def test_a_start_in_the_hosts_zone_is_the_same_moment(spelling):
    """Docker reports UTC, and podman the host's zone."""
    inspected = SUPERVISED | {"State": {"Status": "running", "StartedAt": spelling}}
    [found] = read_etcd_containers(
        "podman", [inspected], lambda probe: probe.parse(Result(probe.command, 0, CHILD, b"")), "shop"
    )
    assert format_utc_timestamp(parse_iso_timestamp(found.started_at)) == "2026-07-24 05:25:22 UTC"
