"""Recognizes a stacked control plane of kubeadm, and the hosts that only `kubeadm join` can bring into it."""

from __future__ import annotations

from fleetrecover.facts import NodeFacts, PodSetup, Survey
from fleetrecover.runtime import runtime_name_of


def is_stacked_control_plane(survey: Survey) -> bool:
    """Return whether etcd runs as a static pod on control plane nodes of kubeadm."""
    return any(node.is_control_plane for node in survey.nodes)


def needs_kubeadm_join(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a host of such a cluster was reinstalled or reset: it has no etcd, no data, and is not a node."""
    if not is_stacked_control_plane(survey) or runtime_name_of(survey.fleet, node.host) != "static-pod":
        return False
    is_empty = node.data is not None and node.data.absent is None and not node.has_member_data
    return node.pod_setup is PodSetup.NOT_A_NODE and is_empty and not node.containers
