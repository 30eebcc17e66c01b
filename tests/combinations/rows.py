"""The settings of a cluster, and a table in which every pair of their values meets."""

from typing import NamedTuple

RKE, DEBIAN, KUBESPRAY, POD = "docker-systemd", "debian", "systemd", "static-pod"
KEY, PASSWORD = "key", "password"
SMALL, LARGE = "small", "large"
DISKS_LOST, MACHINES_OFF, CONTAINERS_REMOVED = "disks-lost", "machines-off", "containers-removed"
AUTH, OPEN = "auth", "open"
JUMP, DIRECT = "jump", "direct"
LED, FROM, HOST_FAILS = "led", "from", "host-fails"
"""A survivor was the leader; the operator has no inventory; etcd cannot start on one of the lost hosts."""
BYSTANDER = "bystander"
"""A second cluster runs on the same hosts."""
CONTAINERD_2 = "containerd-2"
"""The static pods run on containerd 2, in place of this machine's own version."""


class Row(NamedTuple):
    runtime: str
    etcd: str
    members: int
    authentication: str  # etcd's own
    login: str  # root with a key, or an account with a password and sudo
    data: str  # below or above the size from which `recover` resets instead of reseeding
    outage: str  # without containers, the unit or the manifest is removed
    route: str
    twists: tuple[str, ...] = ()  # not every pair of these meets

    def __str__(self) -> str:
        return "-".join(map(str, (*self[:-1], *self.twists)))


VALUES = Row(
    runtime=(RKE, DEBIAN, KUBESPRAY, POD),
    etcd=("3.2.21", "3.4.23", "3.5.16"),
    members=(2, 3, 5),
    authentication=(AUTH, OPEN),
    login=(KEY, PASSWORD),
    data=(SMALL, LARGE),
    outage=(DISKS_LOST, MACHINES_OFF, CONTAINERS_REMOVED),
    route=(JUMP, DIRECT),
)

# The first row is the outage of the manual runbook.
ROWS = (
    Row(RKE, "3.2.21", 3, OPEN, PASSWORD, LARGE, MACHINES_OFF, DIRECT, (LED, FROM)),
    Row(RKE, "3.4.23", 5, OPEN, KEY, LARGE, CONTAINERS_REMOVED, JUMP),
    Row(RKE, "3.5.16", 2, AUTH, PASSWORD, SMALL, DISKS_LOST, JUMP, (LED, HOST_FAILS, BYSTANDER)),
    Row(DEBIAN, "3.2.21", 5, AUTH, KEY, SMALL, CONTAINERS_REMOVED, JUMP),
    Row(DEBIAN, "3.4.23", 2, AUTH, PASSWORD, LARGE, MACHINES_OFF, DIRECT, (LED,)),
    Row(DEBIAN, "3.5.16", 3, OPEN, PASSWORD, SMALL, DISKS_LOST, DIRECT, (LED, FROM, BYSTANDER)),
    Row(KUBESPRAY, "3.2.21", 3, AUTH, KEY, SMALL, MACHINES_OFF, JUMP, (BYSTANDER,)),
    Row(KUBESPRAY, "3.4.23", 5, OPEN, PASSWORD, SMALL, DISKS_LOST, JUMP, (HOST_FAILS,)),
    Row(KUBESPRAY, "3.5.16", 2, OPEN, PASSWORD, LARGE, CONTAINERS_REMOVED, DIRECT),
    Row(POD, "3.2.21", 2, AUTH, KEY, LARGE, DISKS_LOST, DIRECT, (CONTAINERD_2,)),
    Row(POD, "3.4.23", 3, OPEN, PASSWORD, SMALL, CONTAINERS_REMOVED, JUMP, (BYSTANDER, CONTAINERD_2)),
    Row(POD, "3.5.16", 5, OPEN, KEY, SMALL, MACHINES_OFF, DIRECT, (LED,)),
)
