"""Findings about what etcd, or a recovery, needs from a host beside its data: paths, programs, an image, its peers' trust."""

from collections.abc import Iterator

from fleetrecover.cluster.certificates import list_tls_file_faults
from fleetrecover.cluster.distributions import k3s_or_rke2_server_of
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.obstacles import (
    has_misnamed_peer_certificate,
    lacks_etcdctl,
    list_missing_required_programs,
    peer_certificate,
    trusts_other_ca,
)
from fleetrecover.diagnosis.advice import format_ssh_lines, is_rke, pull_image_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.rules.certificates import WRONG_CA, WRONG_NAMES, certificate_validity_findings
from fleetrecover.diagnosis.suggestions import OnHost, then_recover
from fleetrecover.facts import Certificate, NodeFacts, Survey
from fleetrecover.language import N_, _, format_commands
from fleetrecover.next_steps import NextStep
from fleetrecover.runtime import manual, runtime_of
from fleetrecover.shell.causes import KUBEADM_FILES

PATHS_MISSING = FindingType(
    "path-missing",
    Severity.ERROR,
    N_("{node} lacks paths that etcd's definition names: {paths}"),
    then_recover(N_("copy them there")),
    check="certificates",
)

NETWORK_MISSING = FindingType(
    "network-missing",
    Severity.ERROR,
    N_("{node} lacks the network {network}, which etcd's container needs"),
    then_recover(
        N_("create it with the driver and subnet that it has on the other hosts. For the defaults, run `{create}`")
    ),
    check="image",
)

NO_ETCDCTL = FindingType(
    "no-etcdctl",
    Severity.ERROR,
    N_("{node} has no etcdctl, neither beside etcd nor on the PATH"),
    then_recover(N_("install it beside etcd (package etcd-client, or the same release's archive)")),
    check="image",
    headline=True,
)

OTHER_ETCD = FindingType(
    "other-etcd",
    Severity.ERROR,
    N_("{node}: {path} is another version of etcd than the cluster's"),
    then_recover(N_("replace or remove it")),
    check="image",
    degrades=False,
)


def incomplete_installation_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Yield what is missing from etcd's installation on a host, other than its certificates."""
    if node.missing_paths and not list_tls_file_faults(node):
        yield PATHS_MISSING.build_finding(node.name, paths=", ".join(node.missing_paths))
    for network in node.missing_networks:
        create = OnHost(
            survey.fleet, node.host, manual.create_network(runtime_of(survey.fleet, node.host).cli, network)
        )
        yield NETWORK_MISSING.build_finding(node.name, network=network, create=create)
    if lacks_etcdctl(node):
        yield NO_ETCDCTL.build_finding(node.name)
    if node.other_etcd:
        yield OTHER_ETCD.build_finding(node.name, path=node.other_etcd)


_WRONG_PEER_NAMES = WRONG_NAMES.with_wording(
    N_("{node}: the other members would reject {path}, which is valid for {names} but not for {address}"),
    then_recover(N_("have the cluster's CA issue {node}'s certificates for {address}")),
    severity=Severity.ERROR,
)

_REISSUE = then_recover(N_("give {node} the cluster's CA and certificates that it has issued"))

_WRONG_PEER_ISSUER = WRONG_CA.with_wording(N_("{node}: {path} was not issued by the CA in {ca}"), _REISSUE)

_OTHER_CA = WRONG_CA.with_wording(N_("{node}: {ca} is another CA than that of {peer}"), _REISSUE)


def peer_trust_findings(survey: Survey, node: NodeFacts, peer: NodeFacts | None = None) -> Iterator[Finding]:
    """Yield why other members would reject the host's certificates. `peer` has the CA that the cluster trusts."""
    if k3s_or_rke2_server_of(survey, node) is None:  # k3s and RKE2 renew theirs when they start
        yield from certificate_validity_findings(survey, node)
    found = peer_certificate(node)
    if found is None:
        return
    if has_misnamed_peer_certificate(node):
        names = ", ".join(found.names)
        advice = _reissue_advice(survey, found)
        yield _WRONG_PEER_NAMES.build_finding(
            node.name, path=found.path, names=names, address=found.peer_hosts[0], advice=advice
        )
    if found.ca_matches is False:
        yield _WRONG_PEER_ISSUER.build_finding(node.name, path=found.path, ca=found.ca)
    if peer is not None and trusts_other_ca(node, peer):
        yield _OTHER_CA.build_finding(node.name, ca=found.ca, peer=peer.name)


def _reissue_advice(survey: Survey, certificate: Certificate) -> NextStep | None:
    """Return how the installer issues the peer certificates that lack their address; None if it is not known."""
    if is_rke(survey):
        return then_recover(
            _(
                "have RKE issue the certificates for the addresses in cluster.yml (`{rotate}`, Rancher: Rotate "
                "Certificates)",
                rotate=manual.rke_rotate_certificates(),
            )
        )
    if certificate.path not in KUBEADM_FILES:
        return None
    commands = [
        (node.host, manual.kubeadm_reissue_peer_cert(found.path, found.key, node.hostname, found.peer_hosts[0]))
        for node in survey.nodes
        if (found := peer_certificate(node)) is not None and has_misnamed_peer_certificate(node)
    ]
    lines = format_ssh_lines(survey.fleet, commands)
    return then_recover(_("run {commands}", commands=format_commands(*lines, separator=_(" and "))))


def other_ca_findings(survey: Survey, node: NodeFacts) -> Iterator[Finding]:
    """Report a host whose etcd runs, but shares no CA with any healthy member."""
    if not node.running_containers or not survey.healthy_nodes or k3s_or_rke2_server_of(survey, node) is not None:
        return
    found = peer_certificate(node)
    if found is not None and all(trusts_other_ca(node, peer) for peer in survey.healthy_nodes):
        yield _OTHER_CA.build_finding(node.name, ca=found.ca, peer=survey.healthy_nodes[0].name)


PROGRAMS_NEEDED = FindingType(
    "programs-needed",
    Severity.ERROR,
    N_("{node} lacks programs that the recovery runs there: {programs}"),
    then_recover(N_("install {programs} there")),
    headline=True,
)

_SURVIVOR_LACKS_IMAGE = FindingType(
    "survivor-image",
    Severity.ERROR,
    N_("{node} lacks the image {image}, in which its data has to be tested"),
    then_recover("{pull}", is_routine=True),
    headline=True,
)


def missing_tool_findings(survey: Survey, node: NodeFacts, *, survivor: bool = False) -> Iterator[Finding]:
    """Yield what the host lacks for getting new data or, as the `survivor`, for having its data copied and tested."""
    if lacking := list_missing_required_programs(survey, node, survivor=survivor):
        yield PROGRAMS_NEEDED.build_finding(node.name, programs=", ".join(f"`{name}`" for name in lacking))
    own = own_container(survey, node)
    if survivor and node.lacks_image and own is not None and own.id:
        pull = pull_image_advice(survey, node, own.image)
        yield _SURVIVOR_LACKS_IMAGE.build_finding(node.name, image=own.image, pull=pull)
