"""Tell which k3s or RKE2 servers have the certificates of another cluster than the snapshot's.

Such a server exits on the restored data (see `cluster/distributions.py`). The snapshot's own CA is encrypted with the token,
so it cannot be compared. Cluster and member ids repeat at each founding, but a member's name has a random suffix.
"""

import posixpath

from fleetrecover.cluster.distributions import (
    datastore_without_etcd,
    k3s_or_rke2_server_of,
    server_directory_with_foreign_ca,
)
from fleetrecover.cluster.instances import own_container, own_instance_name
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.suggestions import OnHost, recover_command_with_survivor
from fleetrecover.errors import Refused
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.restore.inputs import RestoreInputs, is_from_other_cluster
from fleetrecover.runtime import manual


def find_refounded_servers(survey: Survey, inputs: RestoreInputs) -> tuple[str, ...]:
    """Return the hosts that are shown to have founded another cluster. Raises Refused for one that only looks so."""
    nodes = [node for node in survey.nodes if (server := k3s_or_rke2_server_of(survey, node)) and server.authority]
    unchanged = [node for node in nodes if _is_member_of_snapshot(survey, inputs, node)]
    refounded = []
    for node in nodes:
        if node in unchanged or node.name in inputs.dead:
            continue
        if unchanged:
            if all(server_directory_with_foreign_ca(survey, node, member) for member in unchanged):
                refounded.append(node.name)
        elif _has_ca_newer_than_snapshot(inputs, node):
            refounded.append(node.name)
        elif _looks_refounded(survey, inputs, node):
            raise _build_own_restore_refusal(survey, inputs, node)
    return tuple(refounded)


def _is_member_of_snapshot(survey: Survey, inputs: RestoreInputs, node: NodeFacts) -> bool:
    own = own_container(survey, node)
    if own is None or own.etcd_name not in {member.name for member in inputs.chosen.members}:
        return False
    if node.has_member_data and Replica.from_node(node).revision is None:  # nothing shows another founding
        return True
    # The name outlasts a founding if only `member` was deleted. A newer CA alone may come from a rotation.
    return not (_has_ca_newer_than_snapshot(inputs, node) and _is_behind_snapshot(inputs, node))


def _has_ca_newer_than_snapshot(inputs: RestoreInputs, node: NodeFacts) -> bool:
    created, taken = inputs.ca_times.get(node.name), inputs.chosen.taken
    return created is not None and taken is not None and created >= int(taken)


def _is_behind_snapshot(inputs: RestoreInputs, node: NodeFacts) -> bool:
    return (Replica.from_node(node).revision or 0) < inputs.chosen.revision


def _looks_refounded(survey: Survey, inputs: RestoreInputs, node: NodeFacts) -> bool:
    """Return whether a server that the snapshot does not name runs a cluster whose CA may be another one."""
    if not node.has_member_data and datastore_without_etcd(survey, node) is None:
        return False
    # Another cluster may have been founded at any time.
    if is_from_other_cluster(survey, inputs):
        return True
    # A server also gets a new name when it rejoins. A copy of a snapshot can be newer than any CA.
    is_ca_older = node.name in inputs.ca_times and not inputs.chosen.by_file_time
    return not is_ca_older and _is_behind_snapshot(inputs, node)


def _build_own_restore_refusal(survey: Survey, inputs: RestoreInputs, node: NodeFacts) -> Refused:
    server, chosen = k3s_or_rke2_server_of(survey, node), inputs.chosen
    assert server is not None
    path = chosen.packed.path if chosen.packed is not None and node.name in chosen.holders else "SNAPSHOT"
    restore = manual.restore_server_snapshot(
        server.program, own_instance_name(survey, node), posixpath.dirname(server.directory), path
    )
    return Refused.with_nothing_changed(
        _(
            "{node} may have founded another cluster than the snapshot's. {program} would then exit on the restored data",
            node=node.name,
            program=server.program,
        ),
        hint=_(
            "use {program}'s own restore, with {program} stopped on any other server. In {config} on {node}, remove "
            "`server:` and set `token:` to the token of the snapshot's cluster. With the snapshot at {path} there, run "
            "`{restore}`. Other servers then rejoin with `{rejoin}`",
            program=server.program,
            config=server.config,
            node=node.name,
            path=path,
            restore=OnHost(survey.fleet, node.host, restore),
            rejoin=recover_command_with_survivor(node.name),  # their data may be ahead of the snapshot
        ),
    )
