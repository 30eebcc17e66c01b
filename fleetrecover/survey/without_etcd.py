"""Leave the k3s and RKE2 servers that have no etcd out of a survey, so that nothing counts them or changes them."""

from dataclasses import replace

from fleetrecover.cluster.distributions import datastore_without_etcd, describe_missing_etcd, k3s_or_rke2_server_of
from fleetrecover.cluster.members import addresses_of, host_of_url
from fleetrecover.errors import FormatError, InputError, RemoteError
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Datastore, LiveMember, NodeFacts, Survey
from fleetrecover.language import _, join_text
from fleetrecover.model import Transport
from fleetrecover.shell.snapshots import glance_at_snapshot_dir
from fleetrecover.survey.reader import NodeReader


class NoEtcd(InputError):
    """Every surveyed host is a server without etcd."""


def drop_servers_without_etcd(survey: Survey, transport: Transport, *, is_for_restore: bool = False) -> Survey:
    """Move those servers from `nodes` to `without_etcd`. Raises NoEtcd if no node is left."""
    # A WAL would name the server if it had been a member.
    may_be_restored = (is_for_restore or survey.fleet.s3 is not None) and all(node.log is None for node in survey.nodes)
    dropped = {}
    for node in survey.nodes:
        datastore = datastore_without_etcd(survey, node)
        # An interrupted repair has removed the member, and still has to start its server.
        if datastore is None or any(node.open_run_dirs()) or _is_named_as_member(survey, node):
            continue
        # A k3s server that has lost `server/db` starts on SQLite, unless it has `server:` or `cluster-init`.
        if datastore is Datastore.SQLITE:
            awaits_restore = not survey.healthy_nodes and (
                may_be_restored or _may_have_snapshots(survey, node, transport)
            )
            if node.run_dirs or awaits_restore:  # a run has taken it for a member, and may still hold its service
                continue
        dropped[node.name] = datastore
    if not dropped:
        return survey
    nodes = tuple(
        replace(node, ports=tuple(port for port in node.ports if port.name not in dropped))
        for node in survey.nodes
        if node.name not in dropped
    )
    if not nodes:
        reasons = (describe_missing_etcd(survey.fleet.host(name).address, each) for name, each in dropped.items())
        raise NoEtcd(join_text("; ", reasons), hint=_("if the cluster has servers with etcd, name those instead"))
    return replace(survey, nodes=nodes, without_etcd=dropped)


def _is_named_as_member(survey: Survey, node: NodeFacts) -> bool:
    """Return whether any member list, WAL or database names the node. A server's member is called HOSTNAME-RANDOM."""
    members: list[Member | LiveMember] = []
    for other in survey.nodes:
        members += other.members or ()
        if other.log is not None:
            members += (*other.log.configuration.members, *other.log.configuration_at_end.members)
        if other.db is not None:
            members += other.db.members
    addresses = {host_of_url(url) for member in members for url in member.peer_urls}
    hostnames = {member.name.rpartition("-")[0] for member in members} - {""}
    return node.hostname in hostnames or not addresses.isdisjoint(addresses_of(node))


def _may_have_snapshots(survey: Survey, node: NodeFacts, transport: Transport) -> bool:
    """Return whether a server may have a snapshot. A directory that cannot be read may hold one."""
    server, reader = k3s_or_rke2_server_of(survey, node), NodeReader(node.host, transport)
    assert server is not None
    try:
        found = [reader.read(glance_at_snapshot_dir(path)) for path in (server.snapshots, survey.fleet.etcd.snapshots)]
    except FormatError, RemoteError:
        return True
    return any(directory.forbidden or directory.files for directory in found)
