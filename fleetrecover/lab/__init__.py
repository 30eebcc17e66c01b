"""The lab: hosts with real sshd, container runtime and etcd on one Linux machine. Needs root.

    from fleetrecover.lab import Lab

    lab = Lab.up("demo", nodes=3, etcd="3.4.23", progress=print)   # or Lab.load("demo"); 3 s with a warm cache
    client = lab.client()                                          # past SSH, Docker and etcdctl
    with client.writer(threads=8) as writer:                       # remembers what etcd acknowledged
        writer.wait_for(1000)
        lab.kill_all_at_once()                                     # every host loses power in the same instant
        acknowledged = writer.stop()
    lab.power_on("etcd1")                                          # the same disk; quorum is lost
    # … fleetrecover recover --inventory {lab.inventory} …
    assert not client.verify(acknowledged, "etcd1").missing
    lab.reset_etcd("3.5.16")                                       # all repaired, a fresh cluster, seconds
    lab.down()                                                     # Lab.clear("demo") also clears half a lab

A host (`LabHost`: name etcd1, host name node1, address, pid, directory) is a set of mount, network, PID, UTS and IPC
namespaces. Its root is an overlay over the machine's own, so every file can be changed in it; /var/lib, /opt, /root,
/etc/kubernetes and some more are on a disk image of its own (`lab.host("etcd1").path("/var/lib/etcd")` is where they can
be read from here, powered off or not). In it run an sshd, a dockerd with its containerd, and an etcd as RKE1 starts it.
Users: root, `ops` (may `sudo -n`), `nosudo`; all with the lab's key.

    inspecting  exec, shell, etcdctl, ssh_argv, status
    breaking    power_off, cut, kill_etcd, kill_all_at_once, remove_etcd, wipe, stop_dockerd, fill_disk
    repairing   power_on, reconnect, start_dockerd, unfill_disk, reset_etcd, wait_healthy

Layers: `fleet` (Lab) → `host` → `system`; pure: `layout`, `files`, `rke`; programs: `apt` → `packages` → `image`.
"""

lazy from fleetrecover.lab.client import Client, EtcdFailed, WriteAudit, Writer
lazy from fleetrecover.lab.fleet import HostStatus, Lab, LabStatus
lazy from fleetrecover.lab.host import LabHost
lazy from fleetrecover.lab.system import LabError, MissingTools

__all__ = [
    "Client",
    "EtcdFailed",
    "HostStatus",
    "Lab",
    "LabError",
    "LabHost",
    "LabStatus",
    "MissingTools",
    "WriteAudit",
    "Writer",
]
