"""The lines that move a kubeadm control plane to new addresses. They edit its files, and issue one certificate.

kubeadm's own phases would keep the old files, or reset the operator's flags. `addresses` maps each lost address to the new one.
"""

import re
from collections.abc import Mapping

from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.facts import MovedControlPlane, NodeFacts, Survey
from fleetrecover.language import Typed, _
from fleetrecover.runtime import manual
from fleetrecover.shell.causes import API_SERVER_CERTIFICATE, KUBELET_CONFIG

_CERTIFICATE_NAME = re.compile(r"[\w.*:-]+", re.ASCII)


def moved_control_planes(survey: Survey) -> dict[str, MovedControlPlane]:
    """Return the control planes that have lost their own address, by host. One that several advertise is a virtual one."""
    planes = {node.name: node.moved_control_plane for node in survey.nodes if node.moved_control_plane}
    advertised = [plane.address for plane in planes.values()]
    return {host: plane for host, plane in planes.items() if advertised.count(plane.address) == 1}


def files_with_lost_address(plane: MovedControlPlane) -> list[str]:
    certificates = [API_SERVER_CERTIFICATE] if plane.address in plane.names else []
    return [*files_to_edit(plane, {plane.address: ""}), *certificates]


def files_to_edit(plane: MovedControlPlane, addresses: Mapping[str, str]) -> list[str]:
    """Return the files with a lost address. The API server's manifest is last, since only it shows an unfinished move."""
    files = dict.fromkeys(path for path, address in plane.files if address in addresses)
    return sorted(files, key=lambda path: path.endswith("/kube-apiserver.yaml"))


def explain_why_unmovable(planes: Mapping[str, MovedControlPlane], addresses: Mapping[str, str]) -> str:
    """Return why no lines can be printed for these control planes; empty if they can."""
    if reused := sorted(addresses.keys() & set(addresses.values())):
        return _(
            "{address} is one host's new address and another's old one, so replacing it would mix them up",
            address=reused[0],
        )
    for host, plane in planes.items():
        if plane.missing_keys:
            return _("{node} has no {path} to issue certificates with", node=host, path=plane.missing_keys[0])
        if not plane.names or not all(map(_CERTIFICATE_NAME.fullmatch, plane.names)):
            return _("the names in {path} on {node} could not be read", node=host, path=API_SERVER_CERTIFICATE)
    return ""


def api_server_certificate_steps(
    survey: Survey, node: NodeFacts, plane: MovedControlPlane, addresses: Mapping[str, str]
) -> list[str]:
    """Return the step that reissues the API server's certificate with all its names, unless it has the new ones."""
    new = addresses[plane.address]
    names = list(dict.fromkeys(_replace_addresses(name, addresses) for name in plane.names))
    if {new, *names} <= set(plane.names):
        return []
    line = OnHost(survey.fleet, node.host, manual.kubeadm_reissue_api_server_cert(new, names))
    return [_("have kubeadm issue the API server's certificate for {address}: `{issue}`", address=new, issue=line)]


def edit_step(survey: Survey, node: NodeFacts, plane: MovedControlPlane, addresses: Mapping[str, str]) -> str:
    command = manual.change_addresses_on_node(files_to_edit(plane, addresses), addresses, plane.address)
    return _(
        "put {address} in the files of etcd and Kubernetes: `{edit}`",
        address=addresses[plane.address],
        edit=OnHost(survey.fleet, node.host, command),
    )


def endpoint_steps(planes: Mapping[str, MovedControlPlane], addresses: Mapping[str, str]) -> list[str]:
    """Return a step for each endpoint that the lines do not replace, such as a name or a load balancer."""
    endpoints = dict.fromkeys(plane.endpoint for plane in planes.values() if plane.endpoint)
    return [
        _("if {endpoint} leads to an old address, change that in DNS, /etc/hosts or the load balancer", endpoint=each)
        for each in endpoints
        if _replace_addresses(each, addresses) == each
    ]


def steps_after_recover(
    survey: Survey, node: NodeFacts, plane: MovedControlPlane, addresses: Mapping[str, str]
) -> list[str]:
    """Return the steps for the other nodes, which are unknown while Kubernetes is down, and for the stored objects."""
    return [
        _(
            "on every other node, run `{edit}` as root. Change the address in any other kubeconfig too, such as "
            "~/.kube/config, and in the --node-ip of a worker that has moved",
            edit=Typed(manual.change_addresses_on_node([KUBELET_CONFIG], addresses, plane.address)),
        ),
        _(
            "change the ConfigMaps of kube-proxy and kubeadm: `{edit}`",
            edit=OnHost(survey.fleet, node.host, manual.change_addresses_in_config_maps(addresses, plane.address)),
        ),
        _("run `{verify}`, and start a pod on a worker. A node that is cut off still shows Ready at first"),
    ]


def _replace_addresses(name: str, addresses: Mapping[str, str]) -> str:
    """Change a name as the printed lines change it in a file."""
    for old, new in addresses.items():
        name = re.sub(rf"^{re.escape(old)}\b", new, name)
    return name
