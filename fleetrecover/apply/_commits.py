"""Find out whether members take writes, without writing a key.

A linearizable read needs only the heartbeats of a quorum, so it succeeds beside a voter that receives no entries. `alarm
list` goes through the Raft log like a write, and changes nothing.
"""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Host, Transport
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import running_container


def with_commits(survey: Survey, transport: Transport) -> Survey:
    """Return the survey with `alarms` set only for the members that have just committed the request for them."""

    def alarms(host: Host) -> tuple[str, ...] | None:
        container = running_container(survey.fleet, survey.node(host.name))
        if container is None:
            return None
        return NodeReader(host, transport).read(runtime_of(survey.fleet, host).ctl(container).alarms())

    answers = look_at([node.host for node in survey.healthy if node.alarms == ()], alarms)

    def probed(node: NodeFacts) -> NodeFacts:
        answer = answers.get(node.name, node.alarms)
        return replace(node, alarms=answer if isinstance(answer, tuple) else None)

    return replace(survey, nodes=tuple(map(probed, survey.nodes)))
