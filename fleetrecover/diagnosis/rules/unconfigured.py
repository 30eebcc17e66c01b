"""A new machine on which etcd's package was installed, and has started a cluster of its own on localhost."""

from collections.abc import Iterator

from fleetrecover.cluster.histories import is_data_given_up
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.replica import may_have_client_writes
from fleetrecover.diagnosis.advice import format_stop_etcd_line
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import N_
from fleetrecover.runtime.identity import routable_peer_urls

_UNCONFIGURED = FindingType(
    "not-configured",
    Severity.ERROR,
    N_("etcd on {node} has no cluster settings"),
    N_(
        "write {file} on {node} as on {peer}, with {node}'s own name, address and certificates. Then run `{stop}` and "
        "`{recover}`"
    ),
    waits=True,
)


def unconfigured_etcd_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a service that has no peer URL, beside a host that has one."""
    own = own_container(survey, node)
    if own is None or own.config is None or own.config.opaque or not own.settings_file:
        return
    if own.config.given.get("initial-advertise-peer-urls") or own.config.given.get("listen-peer-urls"):
        return
    # An etcd with a client's write is a cluster of its own, which only the operator may give up.
    if may_have_client_writes(node) and not is_data_given_up(node):
        return
    peer = next((other for other in survey.nodes if any(map(routable_peer_urls, other.own_containers))), None)
    if peer is not None:
        stop = format_stop_etcd_line(survey, node)
        yield _UNCONFIGURED.build_finding(node.name, file=own.settings_file, peer=peer.name, stop=stop)
