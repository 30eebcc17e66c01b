"""The lines that move etcd to the new addresses of its hosts. fleetrecover edits no definition and issues no certificate."""

import posixpath
import re

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.obstacles import peer_certificate
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import find_rebootstrapped_hosts
from fleetrecover.cluster.symptoms import has_lost_address
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.data_advice import suggest_snapshot_name
from fleetrecover.diagnosis.installers import rke_restore_advice
from fleetrecover.diagnosis.suggestions import OnHost, recover_command_with_survivor
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import Ours, _, join_text
from fleetrecover.language.message import format_numbered_steps
from fleetrecover.runtime import manual, runtime_name_of
from fleetrecover.shell.causes import KUBEADM_FILES
from fleetrecover.survivor.choice import NoChoice, choose_survivor
from fleetrecover.survivor.evidence import build_survivor_candidates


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
    if not edits:  # the last survey of a run may not have read the hosts' addresses
        return None
    # The kubelet starts etcd as soon as its manifest changes, so the certificates come first.
    steps = [*certificates, *edits, _("run `{recover}`")]
    return format_numbered_steps(join_text(" ", (_OLD_ADDRESS, _("If that is impossible:"))), steps)


_OLD_ADDRESS = _("give each host its old address back, as a second one if need be.")
_NODE_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_PLAIN_NAME = re.compile(r"[\w.-]+", re.ASCII)


def _rke_advice(survey: Survey) -> str | None:
    """Return a sequence that has worked with RKE. `rke up` replaces hosts with new addresses only if the others have a quorum."""
    in_place = [node for node in survey.healthy_nodes if not has_lost_address(node)]
    if len(in_place) >= quorum(len(survey.nodes)):
        otherwise = _(
            "If that is impossible, put the new addresses in cluster.yml and run `{rke_up}`, which issues the "
            "certificates. It reports success although etcd fails on those hosts, so then run `{recover}`. In Rancher, "
            "delete such a node, remove its etcd container and data, and register it again",
            rke_up=manual.rke_up(),
        )
        return join_text(" ", (_OLD_ADDRESS, otherwise))
    steps = []
    if not survey.healthy_nodes:
        rebootstrapped = find_rebootstrapped_hosts(survey)
        candidates = build_survivor_candidates(survey, RecoverOptions())
        choice = choose_survivor([each for each in candidates if each.host not in rebootstrapped], {})
        if isinstance(choice, NoChoice):
            return None
        if lost := survey.node(choice.survivor).lost_addresses:
            add = _(
                "add {addresses} to any interface of {node}, because its etcd listens there",
                addresses=", ".join(lost),
                node=choice.survivor,
            )
            steps.append(add)
        steps.append(_("bring one member back: `{recover}`", recover=recover_command_with_survivor(choice.survivor)))
    name = suggest_snapshot_name(survey, "new-addresses")
    steps += [
        _(
            "save its data: `{save}`. The restore loses every write after that",
            save=Ours(("snapshot", "save", name, "--fetch", ".")),
        ),
        _("put the new addresses in cluster.yml"),
    ]
    title = join_text(" ", (_OLD_ADDRESS, _("If that is impossible, RKE has to restore the cluster:")))
    return rke_restore_advice(title, steps, name)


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
    if certificate.problem or certificate.path not in KUBEADM_FILES or not (issue := _reissue_command(node, address)):
        return [_("have your CA issue etcd's certificates on {node} for {address}", node=node.name, address=address)]
    line = OnHost(survey.fleet, node.host, issue)
    return [_("have kubeadm issue the certificates for {address}: `{issue}`", address=address, issue=line)]


def _reissue_command(node: NodeFacts, address: str) -> str:
    """Return kubeadm's command for certificates with all names of the old ones but the lost address; empty if it has none."""
    old = {posixpath.basename(each.path): each for each in node.certificates}
    peer = old.get("peer.crt") or node.certificates[-1]
    # kubeadm makes the node's name the subject. The host's own name may be one that Kubernetes rejects.
    name = next((each for each in (peer.subject, node.hostname) if _NODE_NAME.fullmatch(each)), "node")
    implied = {name, address, "localhost", "127.0.0.1", "::1", *node.lost_addresses, *node.lost_peer_addresses}
    server_names, peer_names = (
        [each for each in certificate.names if each not in implied]
        for certificate in (old.get("server.crt", peer), peer)
    )
    if not all(map(_PLAIN_NAME.fullmatch, (*server_names, *peer_names))):
        return ""  # such a name would need quotes in kubeadm's configuration
    return manual.kubeadm_reissue_etcd_certs(
        posixpath.dirname(peer.path), name, address, server_names=server_names, peer_names=peer_names
    )
