"""What a plan loses of the writes that still exist. A write on a missing disk is the subject of `survivor.loss`."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from fleetrecover.cluster.replica import Replica
from fleetrecover.facts import NodeFacts


@dataclass(frozen=True, kw_only=True)
class DataLoss:
    """The writes that a plan gives up. The label, the decision to go on and the check after the prompt read this value.

    `hosts` have client writes, and the plan replaces their data. `created`, `changed` and `deleted` count the keys whose
    last write there stays lost, and `returning` those that `undelete` brings back. `is_unknown`: more may be lost.
    """

    hosts: tuple[str, ...] = ()
    created: int = 0
    changed: int = 0
    deleted: int = 0
    returning: int = 0
    is_unknown: bool = False

    @property
    def is_none(self) -> bool:
        """Whether the cluster is known to have every write, once `undelete` has run."""
        return not (self.created or self.changed or self.deleted or self.is_unknown)

    def exceeds(self, shown: DataLoss) -> bool:
        """Return whether a confirmation of `shown` does not cover this loss. Data that was shown as lost may grow."""
        if self.is_none:
            return False
        return shown.is_none or not set(self.hosts) <= set(shown.hosts)


def may_have_client_writes(node: NodeFacts) -> bool:
    """Return whether a node has a client's write, or a WAL that cannot be read."""
    replica = Replica.from_node(node)
    if replica.has_revisions:
        return True
    # After a crash the last writes are only in the WAL, and no revision counts the v2 keys.
    if node.log is not None:
        return not replica.is_empty or node.log.has_v2_keys
    return node.has_member_data and not node.has_no_wal and not replica.is_empty


def loss_of_replacing(nodes: Iterable[NodeFacts], counted: DataLoss | None = None) -> DataLoss:
    """Return the loss if the data of these nodes is replaced. It is unknown unless `counted` covers all that have writes."""
    hosts = tuple(node.name for node in nodes if may_have_client_writes(node))
    if not hosts:
        return DataLoss()
    if counted is not None and set(hosts) <= set(counted.hosts):
        return counted
    return DataLoss(hosts=hosts, is_unknown=True)
