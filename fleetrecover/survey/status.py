"""Query the etcd that runs on a node: its status, health, members and alarms, and whether it takes writes."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.instances import own_container_in_fleet
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import (
    AWAITS_QUORUM,
    Container,
    EtcdStatus,
    LiveMember,
    NodeFacts,
    Problem,
    Survey,
)
from fleetrecover.language import _
from fleetrecover.model import Fleet, Host, Result, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.base import Probe
from fleetrecover.shell.etcdctl import NOT_ACCEPTING, Etcdctl
from fleetrecover.survey.reader import (
    NodeReader,
)


def find_running_etcd(fleet: Fleet, node: NodeFacts) -> Container | None:
    """Return the node's running etcd container, preferring its own. Isolated containers do not count."""
    named = own_container_in_fleet(fleet, node)
    others = [c for c in node.containers if not c.is_isolated]
    return next((c for c in [*([named] if named else []), *others] if c.state == "running"), None)


def status_probe(fleet: Fleet, node: NodeFacts) -> Probe[EndpointStatus] | None:
    """Return the probe for the status of the node's etcd; None if none is running."""
    container = find_running_etcd(fleet, node)
    return runtime_of(fleet, node.host).etcdctl(container).query_status() if container is not None else None


def probes_needing_leader(fleet: Fleet, node: NodeFacts) -> tuple[Probe[Any], ...]:
    """Return the probes for a member that has a leader: a linearizable read and, if that succeeds, the member list.

    Without a leader the read cannot succeed, and etcdctl takes 8 s to fail. The probes therefore follow the status
    probe, and run only if that names a leader.
    """
    container = find_running_etcd(fleet, node)
    return _health_and_member_probes(runtime_of(fleet, node.host).etcdctl(container)) if container is not None else ()


def _health_and_member_probes(ctl: Etcdctl) -> tuple[Probe[Any], ...]:
    return ctl.query_health().only_after_success(), ctl.list_members().only_after_success()


def probes_after_status(fleet: Fleet, reader: NodeReader, node: NodeFacts, status: Result) -> tuple[Probe[Any], ...]:
    """Return the follow-up probes for a member with this status; empty if it has no leader, or has failed the read."""
    asked = status_probe(fleet, node)
    endpoint = reader.try_parse(asked, status)[0] if asked is not None else None
    container = find_running_etcd(fleet, node)
    if endpoint is None or not endpoint.leader or container is None:
        return ()
    ctl = runtime_of(fleet, node.host).etcdctl(container)
    health = reader.ahead.get(ctl.query_health().command)
    if health is not None and health.exit_code != 0:  # as on a learner, where the member list would only time out
        return ()
    return *_health_and_member_probes(ctl), *(
        () if endpoint.is_alarm_free else (ctl.list_alarms().only_after_success(),)
    )


def collect_etcd_status(
    fleet: Fleet, reader: NodeReader, node: NodeFacts, probe: Probe[EndpointStatus], result: Result
) -> NodeFacts:
    """Add the member's status to the facts, and the results of the `probes_after_status` probes if it has a leader."""
    endpoint, problem = reader.try_parse(probe, result)
    container = find_running_etcd(fleet, node)
    if result.exit_code == NOT_ACCEPTING:
        problem = Problem(AWAITS_QUORUM, _("etcd accepts no client until it has joined a quorum"))
    if endpoint is None or container is None:
        return replace(node, status_problem=problem)
    ctl = runtime_of(fleet, node.host).etcdctl(container)
    healthy, why = False, _("it has no leader")
    if endpoint.leader:
        reader.prefetch(probes_after_status(fleet, reader, node, result))
        [answer] = reader.run_batch([ctl.query_health()])
        healthy = bool(reader.try_parse(ctl.query_health(), answer)[0])
        # etcdctl logs each retry as JSON before it states the error.
        errors = [line for line in answer.error_text.splitlines() if not line.startswith('{"level"')]
        why = ("\n".join(errors) or answer.error_text)[-200:]
    status = EtcdStatus(
        version=endpoint.version,
        member_id=endpoint.header.member_id,
        cluster_id=endpoint.header.cluster_id,
        leader_id=endpoint.leader,
        raft_term=endpoint.raft_term,
        commit=endpoint.raft_index,
        revision=endpoint.header.revision,
        db_size=endpoint.db_size,
        is_learner=endpoint.is_learner,
        healthy=healthy,
        problem=None if healthy else why or None,
    )
    node = replace(node, status=status)
    if not healthy:
        return node
    listed, *alarms = reader.run_batch([ctl.list_members(), *([] if endpoint.is_alarm_free else [ctl.list_alarms()])])
    members, __ = reader.try_parse(ctl.list_members(), listed)
    raised = reader.try_parse(ctl.list_alarms(), alarms[0])[0] if alarms else ()
    return replace(node, members=to_live_members(members) if members is not None else None, alarms=raised)


def to_live_members(found: Iterable[Member]) -> tuple[LiveMember, ...]:
    """Convert a member list to LiveMember rows."""
    return tuple(LiveMember(m.id, m.name, m.peer_urls, m.client_urls, m.learner) for m in found)


def probe_which_members_commit(survey: Survey, transport: Transport) -> Survey:
    """Return the survey with `alarms` set only for the members that have just committed the request for them.

    This shows which members take writes, without writing a key: `alarm list` goes through the Raft log like a write, and
    changes nothing. A linearizable read would not do. It needs only the heartbeats of a quorum, so it succeeds beside a
    voter that receives no entries.
    """

    def query_alarms(host: Host) -> tuple[str, ...] | None:
        container = find_running_etcd(survey.fleet, survey.node(host.name))
        if container is None:
            return None
        return NodeReader(host, transport).read(runtime_of(survey.fleet, host).etcdctl(container).list_alarms())

    answers = probe_hosts([node.host for node in survey.healthy_nodes if node.alarms == ()], query_alarms)

    def with_probed_alarms(node: NodeFacts) -> NodeFacts:
        answer = answers.get(node.name, node.alarms)
        return replace(node, alarms=answer if isinstance(answer, tuple) else None)

    return replace(survey, nodes=tuple(map(with_probed_alarms, survey.nodes)))
