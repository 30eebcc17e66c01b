"""The lines that move etcd to the new addresses of its hosts. fleetrecover edits no definition and issues no certificate."""

from __future__ import annotations

import posixpath

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.obstacles import peer_certificate
from fleetrecover.commands.causes import KUBEADM_FILES
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.suggestions import OnHost, render_advice
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, join_text
from fleetrecover.language.message import format_numbered_steps
from fleetrecover.runtime import manual, runtime_name_of


def new_address_advice(survey: Survey) -> str | None:
    """Return the advice for all hosts that have lost etcd's address; None if a line for one would be a guess."""
    if is_rke(survey):
        return _rke_advice(survey)
    certificates, edits = [], []
    for node in survey.nodes:
        lost = {*node.lost_addresses, *node.lost_peer_addresses}
        if not lost:
            continue
        new = node.host.etcd_address or node.host.address
        if len(lost) > 1 or new not in node.addresses:
            return None
        edit = _edit_command(survey, node, lost.pop(), new)
        if not edit:
            return None
        certificates += _certificate_steps(survey, node, new)
        edits.append(
            _("put {address} in etcd's URLs: `{edit}`", address=new, edit=OnHost(survey.fleet, node.host, edit))
        )
    # The kubelet starts etcd as soon as its manifest changes, so the certificates come first.
    steps = [*certificates, *edits, render_advice("run `{recover}`")]
    return format_numbered_steps(join_text(" ", (_OLD_ADDRESS, _("If that is impossible:"))), steps)


_OLD_ADDRESS = _("give each host its old address back, as a second one if need be.")


def _rke_advice(survey: Survey) -> str | None:
    # RKE would start an empty cluster on a majority of hosts without data.
    if sum(node.log is not None for node in survey.nodes) < quorum(len(survey.nodes)):
        return None
    otherwise = render_advice(
        "If that is impossible, put the new addresses in cluster.yml and run `{rke_up}`, which issues the certificates "
        "and recreates etcd's containers. Then run `{recover}`",
        rke_up=manual.rke_up(),
    )
    return join_text(" ", (_OLD_ADDRESS, otherwise))


def _edit_command(survey: Survey, node: NodeFacts, old: str, new: str) -> str:
    """Return the command that edits a host's manifest or settings; empty if that file is not known."""
    own = own_container(survey, node)
    if own is None:
        return ""
    if own.settings_file:
        return manual.change_address_in_settings(own.settings_file, own.name, old, new)
    if runtime_name_of(survey.fleet, node.host) == "static-pod" and own.runs_or_autostarts:
        return manual.change_address_in_manifest(own.name, old, new)
    return ""


def _certificate_steps(survey: Survey, node: NodeFacts, address: str) -> list[str]:
    """Return the step that gives a host certificates for an address, unless it has them or uses none."""
    if not node.certificates:
        return []
    # No other member checks the certificate of a single one, so none of its files is marked as the peer's.
    certificate = peer_certificate(node) or node.certificates[-1]
    if address in certificate.names:
        return []
    if certificate.problem or certificate.path not in KUBEADM_FILES:
        return [_("have your CA issue etcd's certificates on {node} for {address}", node=node.name, address=address)]
    issue = manual.kubeadm_reissue_etcd_certs(posixpath.dirname(certificate.path), node.hostname, address)
    line = OnHost(survey.fleet, node.host, issue)
    return [_("have kubeadm issue the certificates for {address}: `{issue}`", address=address, issue=line)]
