"""Plan for a kubelet that waits for an API server which has no etcd.

A kubelet asks the API server for a static pod's mirror pod before it starts the container. An API server that has lost etcd
holds that request for a minute. A new kubelet does not send it while no API server has a cache from which it learns its Node.
"""

from collections.abc import Sequence
from dataclasses import replace

from fleetrecover.cluster.supervisors import clients_to_restart
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.runtime import runtime_name_of
from fleetrecover.shell.kubernetes import API_SERVER
from fleetrecover.steps import AwaitQuorum, Fence, PutContainerBack, RemoveOurs, Stage, StartOriginal, Step


def with_api_servers_to_end(survey: Survey, stages: Sequence[Stage | None]) -> list[Stage]:
    """Return the stages, with `ends_api_servers_on` set in the steps that start a static pod while etcd has no quorum."""
    serving = {node.name for node in survey.healthy_nodes}
    has_quorum_again = False
    marked = []
    for stage in filter(None, stages):
        serving -= {step.node for step in stage.steps if isinstance(step, Fence | RemoveOurs)}
        # While a member serves, so may the API servers, and their clients must not be cut off.
        marked.append(stage if serving or has_quorum_again else _mark_starts(survey, stage))
        has_quorum_again = has_quorum_again or any(map(_awaits_quorum, stage.steps))
    return marked


def select_starts_beside_api_servers(stages: Sequence[Stage]) -> list[Step]:
    """Return the steps that start a member without quorum on a host with an API server."""
    starts = [step for stage in stages for step in stage.steps if isinstance(step, StartOriginal)]
    return [step for step in starts if step.node in step.ends_api_servers_on]


def api_server_end_notes(stages: Sequence[Stage]) -> list[str]:
    """Return the plan's note for the steps that `with_api_servers_to_end` has marked; none if there is no such step."""
    if any(isinstance(step, StartOriginal) and step.ends_api_servers_on for stage in stages for step in stage.steps):
        return [_("if they would delay etcd, kube-apiserver and the kubelet are restarted")]
    return []


def _awaits_quorum(step: Step) -> bool:
    return isinstance(step, AwaitQuorum) or (isinstance(step, StartOriginal) and step.waits_for == "health")


def _may_restart_control_plane(survey: Survey, node: NodeFacts) -> bool:
    # With expired certificates, neither the API server nor the kubelet might come back.
    return (
        node.is_accessible
        and runtime_name_of(survey.fleet, node.host) == "static-pod"
        and API_SERVER in clients_to_restart(survey.fleet, node)
        and not node.kubeadm_certificates
    )


def _mark_starts(survey: Survey, stage: Stage) -> Stage:
    hosts = [node.name for node in survey.nodes if _may_restart_control_plane(survey, node)]
    servers = tuple(name for name in hosts if survey.node(name).api_server)

    def mark(step: Step) -> Step:
        if step.node not in hosts or not isinstance(step, StartOriginal | PutContainerBack):
            return step
        stays_down = isinstance(step, PutContainerBack) and (not step.start or step.restart_policy in ("no", ""))
        return step if stays_down else replace(step, ends_api_servers_on=servers)

    return replace(stage, lanes=tuple(tuple(map(mark, lane)) for lane in stage.lanes))
