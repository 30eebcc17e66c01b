"""The order in which the members of a serving cluster are stopped."""

from __future__ import annotations

from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.steps import Fence, RemoveOurs, Stage, StopUnit, stage


def leader_last(survey: Survey, stopping: Stage | None) -> list[Stage | None]:
    """Move the stop of the leader's etcd into a stage of its own, after that of the other members.

    A leader that is stopped first hands over to a connected member. If that one stops too, the leader waits 15 s in vain.
    """
    leaders = {node.name for node in survey.healthy if node.status is not None and node.status.leader}
    stops = [step for step in stopping.steps if isinstance(step, Fence | StopUnit | RemoveOurs)] if stopping else []
    if stopping is None or leaders.issuperset(step.node for step in stops):
        return [stopping]
    first, last = [], []
    for lane in stopping.lanes:
        at = next((n for n, step in enumerate(lane) if step in stops and step.node in leaders), len(lane))
        first.append(lane[:at])
        last.append(lane[at:])
    essential = tuple(stopping.essential)
    return [
        stage(stopping.name, stopping.title, first, essential),
        stage(f"{stopping.name}-leader", _("Stop the leader"), last, essential),
    ]
