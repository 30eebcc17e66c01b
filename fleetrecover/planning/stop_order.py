"""The order in which members are stopped, and how long each may take."""

from fleetrecover import limits
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.runtime import is_rancher
from fleetrecover.steps import Fence, FenceTarget, RemoveOurs, Stage, StopUnit, build_stage
from fleetrecover.util.text import parse_version_numbers


def build_fence_target(node: NodeFacts, instance: Container, backup_name: str, *, stays_available: bool) -> FenceTarget:
    """Return the target that stops an instance and renames it to `backup_name`."""
    grace = choose_stop_grace_seconds(node, instance, stays_available=stays_available)
    return FenceTarget(instance.id, instance.name, backup_name, instance.state == "paused", grace=grace)


def choose_stop_grace_seconds(node: NodeFacts, instance: Container, *, stays_available: bool) -> int:
    """Return the seconds between SIGTERM and SIGKILL. `stays_available`: the cluster stays available during the run.

    etcd flushes an entry before it acknowledges it, so a kill loses no write. A member that serves nobody still waits in its
    shutdown: 15 s for its clients, and as a former leader until TCP gives up on its dead peers.
    """
    is_whole_server = instance.server is not None or is_rancher(instance.spec)
    may_skip_fsync = instance.config is None or instance.config.unsafe_no_fsync
    if is_whole_server or may_skip_fsync:
        return limits.STOP_GRACE
    if node.status is not None and node.status.leader_id == 0:  # it has answered, so it is not defragmenting either
        return limits.SHORT_GRACE
    if stays_available or _may_break_if_killed(node):
        return limits.STOP_GRACE
    return limits.SHORT_GRACE


def _may_break_if_killed(node: NodeFacts) -> bool:
    """etcd 3.5.0 to 3.5.5 can skip or repeat entries after a kill while it applies or defragments (etcd#13766, etcd#14685)."""
    if not node.has_member_data or not node.active_containers:
        return False
    if node.status is not None:
        return (3, 5) <= parse_version_numbers(node.status.version) <= (3, 5, 5)
    stored = parse_version_numbers(node.db.cluster_version, 2) if node.db is not None else ()
    return stored in ((), (3, 5))


def stop_leader_last_stages(survey: Survey, stop_stage: Stage | None) -> list[Stage | None]:
    """Move the stop of the leader's etcd into a stage of its own, after that of the other members.

    A leader that is stopped first hands over to a connected member. If that one stops too, the leader waits 15 s in vain.
    """
    leaders = {node.name for node in survey.healthy_nodes if node.status is not None and node.status.is_leader}
    stops = [step for step in stop_stage.steps if isinstance(step, Fence | StopUnit | RemoveOurs)] if stop_stage else []
    if stop_stage is None or leaders.issuperset(step.node for step in stops):
        return [stop_stage]
    first, last = [], []
    for lane in stop_stage.lanes:
        at = next((n for n, step in enumerate(lane) if step in stops and step.node in leaders), len(lane))
        first.append(lane[:at])
        last.append(lane[at:])
    essential = tuple(stop_stage.essential)
    return [
        build_stage(stop_stage.name, stop_stage.title, first, essential),
        build_stage(f"{stop_stage.name}-leader", _("Stop the leader"), last, essential),
    ]
