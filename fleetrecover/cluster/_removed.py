"""Find the members that were removed from the cluster while they were down, so that their own WALs do not show it.

Such members agree with each other and can elect a leader, but lack every write since their removal.
"""

from __future__ import annotations

from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _


def has_logged_removal(node: NodeFacts) -> bool:
    """Return whether the node's etcd was told that it is no member. A fence can delete that log, so the run records it."""
    if node.symptoms is not None and node.symptoms.removed:
        return True
    manifests = (run_dir.manifest for run_dir in node.open_run_dirs() if run_dir.manifest is not None)
    return any((manifest.host or node.name) in manifest.removed for manifest in manifests)


def describe_missed_removal(survey: Survey, survivor: NodeFacts) -> str:
    """Say which removal the chosen WAL does not have, and so why it is outdated; "" if none is known."""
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
