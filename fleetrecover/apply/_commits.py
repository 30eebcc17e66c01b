"""Find out whether members take writes, without writing a key.

A linearizable read needs only the heartbeats of a quorum, so it succeeds beside a voter that receives no entries. `alarm
list` goes through the Raft log like a write, and changes nothing.
"""

from __future__ import annotations

from dataclasses import replace

from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Host, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd


def probe_which_members_commit(survey: Survey, transport: Transport) -> Survey:
    """Return the survey with `query_alarms` set only for the members that have just committed the request for them."""

    def query_alarms(host: Host) -> tuple[str, ...] | None:
        container = find_running_etcd(survey.fleet, survey.node(host.name))
        if container is None:
            return None
        return NodeReader(host, transport).read(runtime_of(survey.fleet, host).ctl(container).list_alarms())

    answers = probe_hosts([node.host for node in survey.healthy_nodes if node.alarms == ()], query_alarms)

    def with_probed_alarms(node: NodeFacts) -> NodeFacts:
        answer = answers.get(node.name, node.alarms)
        return replace(node, alarms=answer if isinstance(answer, tuple) else None)

    return replace(survey, nodes=tuple(map(with_probed_alarms, survey.nodes)))
