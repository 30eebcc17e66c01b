"""What a recovery must know about a k3s or RKE2 server, or a control plane node of kubeadm, besides its etcd data.

A first k3s or RKE2 server whose disk was lost bootstraps a new cluster as soon as its unit starts, with new certificate
authorities. Given the old data, it exits at every start because `server/tls` and `server/cred` are "newer than
datastore". Without those files it restores them from the datastore, which it decrypts with the cluster's token (k3s
`pkg/cluster/bootstrap.go`).
"""

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import host_of_url
from fleetrecover.cluster.replica import have_diverged
from fleetrecover.cluster.versions import data_version_of_node, image_version, oldest_running_version
from fleetrecover.facts import Datastore, NodeFacts, PodSetup, Server, Survey
from fleetrecover.language import _
from fleetrecover.runtime import runtime_name_of


def k3s_or_rke2_server_of(survey: Survey, node: NodeFacts) -> Server | None:
    """The node's k3s or RKE2 service; None if its etcd is a separate program."""
    own = own_container(survey, node)
    return own.server if own is not None else None


def server_directory(survey: Survey, node: NodeFacts) -> str:
    """The directory `server` of the node's k3s or RKE2; empty if it has neither."""
    server = k3s_or_rke2_server_of(survey, node)
    return server.directory if server is not None else ""


def datastore_without_etcd(survey: Survey, node: NodeFacts) -> Datastore | None:
    """Return what a server uses in place of etcd; None unless it was seen to have no etcd data, and to run no etcd."""
    server = k3s_or_rke2_server_of(survey, node)
    if server is None or node.is_healthy or not _was_seen_without_data(node):
        return None
    return server.datastore


def _was_seen_without_data(node: NodeFacts) -> bool:
    data = node.data
    return data is not None and not data.has_member and not data.forbidden and data.absent is None


def describe_missing_etcd(host: str, datastore: Datastore) -> str:
    if datastore is Datastore.SQLITE:
        return _("{node} does not use etcd: it stores its data in SQLite", node=host)
    return _("{node} does not use etcd of its own: it has the setting {setting}", node=host, setting=datastore.value)


def lacks_etcd_binaries(survey: Survey, node: NodeFacts) -> bool:
    """Return whether the node is a k3s or RKE2 server without etcd's own programs, which neither of them installs."""
    own = own_container(survey, node)
    return own is not None and own.server is not None and not (image_version(own) and own.server.has_etcdctl)


def embedded_etcd_version(survey: Survey) -> tuple[int, ...]:
    """Return the minor version that the programs must have: a newer etcd would convert the data. () if it is unknown."""
    stored = (data_version_of_node(node) for node in survey.nodes)
    return oldest_running_version(survey)[:2] if any(node.status for node in survey.nodes) else max(stored, default=())


def server_directory_with_foreign_ca(survey: Survey, node: NodeFacts, survivor: NodeFacts) -> str:
    """Return the `server` directory if its certificates belong to another cluster than the survivor's; else empty."""
    own, theirs = k3s_or_rke2_server_of(survey, node), k3s_or_rke2_server_of(survey, survivor)
    if own is None or theirs is None or own.authority in ("", theirs.authority):
        return ""
    # A member's CA also differs while the CA is being rotated. A first server founds each cluster with the same id.
    member = node.log is not None and survivor.log is not None and node.log.cluster_id == survivor.log.cluster_id
    return "" if member and not have_diverged(node, survivor) else own.directory


def missing_token_advice(survey: Survey, node: NodeFacts, *, is_refounded: bool) -> str:
    """Why the server could not decrypt the recovered data, and what to do about it; empty if it has a token."""
    own = k3s_or_rke2_server_of(survey, node)
    if own is None or own.token_source == "settings":
        return ""
    if own.token_source == "disk" and not is_refounded:
        return ""
    program = own.program
    return _(
        "{node} does not have this cluster's token, so {program} would not start on the recovered data: set `token:` "
        "in /etc/rancher/{program}/config.yaml there (a server of this cluster has it in {directory}/token)",
        node=node.name,
        program=program,
        directory=own.directory,
    )


def join_url_of(survey: Survey, node: NodeFacts) -> str:
    """Return the `server:` setting with which another server joins through this one."""
    own = own_container(survey, node)
    assert own is not None and own.server is not None
    address = next(map(host_of_url, own.peer_urls), node.host.address)
    return f"https://{f'[{address}]' if ':' in address else address}:{own.server.join_port}"


def needs_server_install(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a host among k3s or RKE2 servers was replaced or reinstalled: it has neither the service nor data."""
    if not node.is_accessible or node.containers or node.unidentified:
        return False
    return _was_seen_without_data(node) and any(k3s_or_rke2_server_of(survey, each) for each in survey.nodes)


def is_stacked_control_plane(survey: Survey) -> bool:
    """Return whether etcd runs as a static pod on control plane nodes of kubeadm."""
    return any(node.is_control_plane for node in survey.nodes)


def needs_kubeadm_join(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a host of such a cluster was reinstalled or reset: it has no etcd, no data, and is not a node.

    Only `kubeadm join` can bring it into the control plane.
    """
    if not is_stacked_control_plane(survey) or runtime_name_of(survey.fleet, node.host) != "static-pod":
        return False
    is_empty = node.data is not None and node.data.absent is None and not node.has_member_data
    return node.pod_setup is PodSetup.NOT_A_NODE and is_empty and not node.containers
