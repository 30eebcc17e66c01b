"""Findings about an etcd outside the inventory that calls a healthy member.

The inventory may then be one side of a split. A member that was wiped or restored alone serves as a cluster of one, while
its former peers, which have the data, keep calling it.
"""

from fleetrecover.cluster.members import addresses_of
from fleetrecover.cluster.symptoms import addresses_outside_inventory, is_sole_member, unknown_peer_error
from fleetrecover.diagnosis.advice import format_host_entries
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_, NN_, Rerun, _

REJECTED_STRANGER = FindingType(
    "peer-rejected",
    Severity.WARNING,
    N_("{node} keeps rejecting the peer {peer}, which is not in the inventory ({error})"),
    N_("if that host belongs to the cluster, add it to the inventory and run `{diagnose}`. Otherwise stop its etcd"),
    waits=True,
)

_OTHER_CLUSTER_CALLS = REJECTED_STRANGER.with_wording(
    NN_(
        "{node} keeps rejecting another etcd cluster ({error}). The inventory lacks the caller {callers}",
        "{node} keeps rejecting another etcd cluster ({error}). The inventory lacks the callers {callers}",
    ),
    N_(
        "that cluster may have newer data. To compare both, add this to hosts.toml:{entries}\nThen run `{diagnose}`. If "
        "that cluster is no longer needed, stop its etcd instead"
    ),
)

_UNREAD_CALLERS = REJECTED_STRANGER.with_wording(
    N_("{node} keeps rejecting another etcd cluster ({error}). The callers' addresses could not be read"),
    N_(
        "look for the hosts that connect to the peer port. Add them to the inventory and run `{diagnose}`, or stop "
        "their etcd"
    ),
)

_UNCONFIRMED_CALLERS = _UNREAD_CALLERS.with_wording(
    N_("{node} keeps rejecting another etcd cluster ({error}). Its peer port has connections from {callers}"),
    N_(
        "find the etcd behind those connections. Add its host to the inventory and run `{diagnose}`, or stop that etcd "
        "and wait a minute"
    ),
)

_DIAGNOSE = Rerun(("diagnose",))


def outside_callers_finding(survey: Survey) -> Finding | None:
    """Return the finding for an available cluster that another etcd keeps calling from outside the inventory.

    It is an error if the cluster has one member, or if the callers outnumber the inventory's hosts.
    """
    if len({each.cluster_id for each in survey.healthy_statuses}) > 1:
        return None  # the inventory has both sides
    # A host of the inventory may be a caller, from a second address. It has a finding of its own.
    suspects = [node for node in survey.nodes if _may_call_from_inventory(node)]
    return _answering_callers_finding(survey, suspects) or (None if suspects else _logged_rejections_finding(survey))


def _may_call_from_inventory(node: NodeFacts) -> bool:
    """An etcd without a WAL has never started, and calls nobody."""
    return not node.is_accessible or (bool(node.active_containers) and not node.is_healthy and not node.has_no_wal)


def _answering_callers_finding(survey: Survey, suspects: list[NodeFacts]) -> Finding | None:
    """Report the callers whose own peer port answers. A connection alone may be a monitor's."""
    called = [node for node in survey.healthy_nodes if addresses_outside_inventory(survey, node.answering_callers)]
    callers = addresses_outside_inventory(survey, (each for node in called for each in node.answering_callers))
    # An etcd on a host that we cannot read is as unknown as one outside the inventory.
    if len(callers) <= sum(node.is_accessible for node in suspects):
        return None
    may_be_smaller_side = is_sole_member(called[0]) or len(callers) > len(survey.nodes)
    return _OTHER_CLUSTER_CALLS.build_finding(
        called[0].name,
        len(callers),
        severity=Severity.ERROR if may_be_smaller_side else None,
        error=unknown_peer_error(called[0]) or _("not in its member list"),
        callers=", ".join(callers),
        entries=format_host_entries({address.replace(":", "-"): address for address in callers}),
        diagnose=_DIAGNOSE,
    )


def _logged_rejections_finding(survey: Survey) -> Finding | None:
    """Report the rejections in a member's log. A firewall, a NAT or a proxy can hide the caller's peer port."""
    for node in survey.healthy_nodes:
        error = unknown_peer_error(node)
        if not error:
            continue
        severity = Severity.ERROR if is_sole_member(node) else None
        if node.peer_callers is None:
            return _UNREAD_CALLERS.build_finding(node.name, severity=severity, error=error, diagnose=_DIAGNOSE)
        # The log shows rejections for a minute after they have ended, but a calling etcd keeps a connection open.
        other_hosts = {address for other in survey.nodes if other is not node for address in addresses_of(other)}
        if callers := [address for address in node.peer_callers if address not in other_hosts]:
            return _UNCONFIRMED_CALLERS.build_finding(
                node.name, severity=severity, error=error, callers=", ".join(callers), diagnose=_DIAGNOSE
            )
    return None
