"""The lines that move etcd and Kubernetes to new addresses. fleetrecover edits no definition and issues no certificate."""

import posixpath
import re
from collections.abc import Mapping

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import host_of_url, quorum
from fleetrecover.cluster.obstacles import peer_certificate
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.placement import advertised_peer_urls
from fleetrecover.cluster.replica import find_rebootstrapped_hosts
from fleetrecover.cluster.symptoms import has_lost_address
from fleetrecover.diagnosis import moved_control_plane as control_plane
from fleetrecover.diagnosis.advice import is_rke
from fleetrecover.diagnosis.data_advice import suggest_snapshot_name
from fleetrecover.diagnosis.installers import rke_restore_advice
from fleetrecover.diagnosis.suggestions import OnHost, recover_command_with_survivor
from fleetrecover.facts import MovedControlPlane, NodeFacts, Survey
from fleetrecover.language import Ours, _, join_text
from fleetrecover.language.message import format_numbered_steps, join_paragraphs
from fleetrecover.runtime import manual, runtime_name_of
from fleetrecover.shell.causes import KUBEADM_FILES
from fleetrecover.survivor.choice import NoChoice, choose_survivor
from fleetrecover.survivor.evidence import build_survivor_candidates


def new_address_advice(survey: Survey) -> str | None:
    """Return the advice for all hosts that have lost their address; None if a line for one would be a guess."""
    if is_rke(survey):
        return _rke_advice(survey)
    planes = control_plane.moved_control_planes(survey)
    moves = {}
    for node in survey.nodes:
        lost = {*node.lost_addresses, *node.lost_peer_addresses}
        new = _new_address(survey, node)
        has_two_networks = node.host.address in node.addresses and node.host.address != new
        if node.name in planes and planes[node.name].address not in lost and (lost or has_two_networks):
            del planes[node.name]  # etcd's address may not be the API server's. `verify` names its files
        if node.name in planes:
            lost.add(planes[node.name].address)
        if not lost:
            continue
        if len(lost) > 1 or new is None:
            return None
        moves[node.name] = (lost.pop(), new)
    if not moves:  # the last survey of a run may not have read the hosts' addresses
        return None
    obstacle = control_plane.explain_why_unmovable(planes, dict(moves.values())) if planes else ""
    steps = _list_steps(survey, moves, {} if obstacle else planes)
    if steps is None:
        return None
    if not obstacle:
        return format_numbered_steps(join_text(" ", (_OLD_ADDRESS, _("If that is impossible:"))), steps)
    files = dict.fromkeys(file for plane in planes.values() for file in control_plane.files_with_lost_address(plane))
    by_hand = _(
        "Otherwise Kubernetes stays down until you change the address in {files}. There are no lines for that, because "
        "{reason}.",
        files=", ".join(files),
        reason=obstacle,
    )
    only_etcd = format_numbered_steps(_("These steps move only etcd:"), steps) if steps else ""
    return join_paragraphs([_OLD_ADDRESS, by_hand, only_etcd])


def _new_address(survey: Survey, node: NodeFacts) -> str | None:
    """Return the address to which etcd has already moved, or else the inventory's; None if the host lacks it."""
    moved_to = () if has_lost_address(node) else map(host_of_url, advertised_peer_urls(survey, node))
    candidates = (*moved_to, node.host.etcd_address or node.host.address)
    return next((each for each in candidates if each in node.addresses and not each.startswith("127.")), None)


def _list_steps(
    survey: Survey, moves: Mapping[str, tuple[str, str]], planes: Mapping[str, MovedControlPlane]
) -> list[str] | None:
    """Return the steps that move etcd and these control planes. `moves` has each host's old and new address."""
    addresses = dict(moves.values())
    endpoints = {plane.endpoint for plane in planes.values()}
    certificates, edits = [], []
    # An edited host no longer shows its old address. The endpoint's comes last, so that a later survey still knows it.
    for name in sorted(moves, key=lambda name: moves[name][0] in endpoints):
        node, (old, new), plane = survey.node(name), moves[name], planes.get(name)
        if has_lost_address(node):
            edit = _edit_command(survey, node, old, new)
            if not edit:
                return None
            certificates += _certificate_steps(survey, node, new)
            if plane is None:  # otherwise etcd's manifest is one of the control plane's files
                line = OnHost(survey.fleet, node.host, edit)
                edits.append(_("put {address} in etcd's URLs: `{edit}`", address=new, edit=line))
        if plane is not None:
            certificates += control_plane.api_server_certificate_steps(survey, node, plane, addresses)
            edits.append(control_plane.edit_step(survey, node, plane, addresses))
    # The kubelet starts etcd as soon as its manifest changes, so the certificates come first.
    if not planes:
        return [*certificates, *edits, _("run `{recover}`")] if edits else []
    first = next(iter(planes))
    return [
        *control_plane.endpoint_steps(planes, addresses),
        *certificates,
        *edits,
        _(
            "give the kubelet a minute to start etcd, then run `{recover}`. It restarts the controller manager and the "
            "scheduler. Then go on with this list"
        ),
        *control_plane.steps_after_recover(survey, survey.node(first), planes[first], addresses),
    ]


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
    missing_keys = node.moved_control_plane.missing_keys if node.moved_control_plane else ()
    is_kubeadms = (
        certificate.path in KUBEADM_FILES and f"{posixpath.dirname(certificate.path)}/ca.key" not in missing_keys
    )
    if certificate.problem or not is_kubeadms or not (issue := _reissue_command(node, address)):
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
