"""Removed members that have come back with their old data, and the split brain that they can cause."""

from collections.abc import Sequence
from dataclasses import dataclass

from fleetrecover.cluster.members import quorum
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _


@dataclass(frozen=True)
class ReturnedMember:
    """A host with the data of a removed member. `armed`: its etcd runs or would start by itself.

    A recovered cluster keeps its cluster id, so such a member exits once it reaches a current one. Until then it runs
    on its old data, and several of them can form the old quorum and serve the state from before the recovery.
    """

    node: str
    member_id: int
    electorate: frozenset[int]
    armed: bool


def find_returned_members(survey: Survey, members: frozenset[int], dead: frozenset[str]) -> tuple[ReturnedMember, ...]:
    """Return the hosts that have this cluster's data under an id that is not in its member list."""
    clusters = {status.cluster_id for status in survey.healthy_statuses}
    found = []
    for node in survey.nodes:
        log = node.log
        if log is None or node.name in dead or log.cluster_id not in clusters or log.node_id in members:
            continue
        if not node.has_member_data:
            continue
        found.append(
            ReturnedMember(node.name, log.node_id, log.configuration_at_end.voters, runs_or_autostarts_etcd(node))
        )
    return tuple(found)


def runs_or_autostarts_etcd(node: NodeFacts) -> bool:
    """Return whether an etcd with network access runs on the node, or would after a reboot."""
    return any(not c.is_isolated and c.runs_or_autostarts for c in node.own_containers)


def hosts_able_to_form_old_quorum(returned: Sequence[ReturnedMember]) -> tuple[str, ...]:
    """Return the hosts of returned members that could start and form a quorum of their old configuration."""
    for one in returned:
        mine = [other for other in returned if other.armed and other.member_id in one.electorate]
        if one.armed and len(mine) >= quorum(len(one.electorate)):
            return tuple(other.node for other in mine)
    return ()


def find_split_brain_sides(survey: Survey) -> tuple[tuple[str, ...], ...]:
    """Return the groups of healthy nodes that disagree about the membership; empty unless there is a split brain."""
    groups: dict[frozenset[int], list[str]] = {}
    for node in survey.nodes:
        if node.is_healthy and node.members is not None:
            groups.setdefault(frozenset(member.id for member in node.members), []).append(node.name)
    disjoint = {
        ids: names
        for ids, names in groups.items()
        if any(status.member_id not in ids for status in survey.healthy_statuses)
    }
    return tuple(tuple(names) for names in groups.values()) if len(groups) > 1 and disjoint else ()


def has_logged_removal(node: NodeFacts) -> bool:
    """Return whether the node's etcd was told that it is no member. A fence can delete that log, so the run records it."""
    if node.symptoms is not None and node.symptoms.removed:
        return True
    manifests = (run_dir.manifest for run_dir in node.open_run_dirs() if run_dir.manifest is not None)
    return any((manifest.host or node.name) in manifest.removed for manifest in manifests)


def describe_missed_removal(survey: Survey, survivor: NodeFacts) -> str:
    """Say which removal the chosen WAL does not have, and so why it is outdated; "" if none is known.

    Members that were removed while they were down do not have that in their own WALs. They agree with each other and
    can elect a leader, but lack every write since their removal.
    """
    if survivor.log is None:
        return ""
    members = survivor.log.configuration_at_end
    removed = [
        node
        for node in survey.nodes
        if node.log is not None and node.log.node_id in members.voters | members.learners
        if node.removed_by or has_logged_removal(node)
    ]
    if not removed:
        return ""
    hosts = ", ".join(node.name for node in removed)
    if run := max(node.removed_by for node in removed):
        return _("run {run} removed {hosts}, and the cluster went on with other data", hosts=hosts, run=run)
    return _("etcd on {hosts} logged that it was removed, so the cluster went on with other data", hosts=hosts)
