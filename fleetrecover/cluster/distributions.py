"""What a reseed must know about a k3s or RKE2 server besides its etcd data.

A first server whose disk was lost bootstraps a new cluster as soon as its unit starts, with new certificate
authorities. Given the old data, it exits at every start because `server/tls` and `server/cred` are "newer than
datastore". Without those files it restores them from the datastore, which it decrypts with the cluster's token (k3s
`pkg/cluster/bootstrap.go`).
"""

from __future__ import annotations

from fleetrecover.cluster.instances import own_container
from fleetrecover.facts import NodeFacts, Server, Survey
from fleetrecover.language import _


def server_of(survey: Survey, node: NodeFacts) -> Server | None:
    """The node's k3s or RKE2 service; None if its etcd is a separate program."""
    own = own_container(survey, node)
    return own.server if own is not None else None


def server_directory(survey: Survey, node: NodeFacts) -> str:
    """The directory `server` of the node's k3s or RKE2; empty if it has neither."""
    server = server_of(survey, node)
    return server.directory if server is not None else ""


def foreign_bootstrap(survey: Survey, node: NodeFacts, survivor: NodeFacts) -> str:
    """Return the `server` directory if its certificates belong to another cluster than the survivor's; else empty."""
    own, theirs = server_of(survey, node), server_of(survey, survivor)
    if own is None or theirs is None or own.authority in ("", theirs.authority):
        return ""
    # a member's CA also differs while the CA is being rotated
    member = node.log is not None and survivor.log is not None and node.log.cluster_id == survivor.log.cluster_id
    return "" if member else own.directory


def missing_token(survey: Survey, node: NodeFacts, survivor: NodeFacts) -> str:
    """Why the server could not decrypt the survivor's data, and what to do about it; empty if it has a token."""
    own = server_of(survey, node)
    if own is None or own.token_source == "settings":
        return ""
    if own.token_source == "disk" and not foreign_bootstrap(survey, node, survivor):
        return ""
    program = own.program
    return _(
        "{node} does not have this cluster's token, so {program} would not start on the recovered data: set `token:` "
        "in /etc/rancher/{program}/config.yaml there (a server of this cluster has it in {directory}/token)",
        node=node.name,
        program=program,
        directory=own.directory,
    )
