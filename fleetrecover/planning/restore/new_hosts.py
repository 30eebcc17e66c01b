"""Definitions for a restore onto hosts that have no etcd: each for its own address, all with one `--initial-cluster`."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import derive_member_definition
from fleetrecover.cluster.members import ClusterMember, choose_peer_address, host_of_url
from fleetrecover.errors import Refused
from fleetrecover.etcd.config import format_initial_cluster
from fleetrecover.facts import Definition, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.runtime import RkeEtcd, build_rke_etcd_container, runtime_name_of, runtime_of, with_flags

Made = tuple[Definition, tuple[str, ...]]
"""A definition, and a text for each value in it that was replaced."""


@dataclass(frozen=True)
class OldMember:
    """An old member's definition, its host's hostname, and that host's name in the inventory if it is known."""

    definition: Definition
    hostname: str
    host: str = ""


def definitions_from_templates(
    survey: Survey, members: Sequence[ClusterMember], targets: Sequence[NodeFacts], templates: Sequence[OldMember]
) -> dict[str, Made]:
    """Give each host the definition of the member that had its address, or else a copy made for its own address.

    The copy is made from the member with the same name in the inventory, or else from the first one.
    """
    definitions: dict[str, Made] = {}
    for node in targets:
        rt, address = runtime_of(survey.fleet, node.host), choose_peer_address(survey, members, node)
        at_address = (t for t in templates if address in map(host_of_url, rt.config(t.definition).advertise_peer_urls))
        if (same := next(at_address, None)) is not None:
            definitions[node.name] = (same.definition, ())
        else:
            model = next((each for each in templates if each.host == node.name), templates[0])
            definitions[node.name] = derive_member_definition(survey, members, node, model.definition, model.hostname)
    return _with_shared_initial_cluster(survey, definitions)


def definitions_from_rke_settings(
    survey: Survey,
    members: Sequence[ClusterMember],
    targets: Sequence[NodeFacts],
    settings: RkeEtcd,
    system: Callable[[NodeFacts], str] = lambda __: "",
) -> dict[str, Made]:
    """Give each host the container that RKE would run there. `system` returns a host's operating system. Raises Refused."""
    definitions: dict[str, Made] = {}
    for node in targets:
        address = choose_peer_address(survey, members, node)
        if runtime_name_of(survey.fleet, node.host) == "static-pod":
            raise Refused.with_nothing_changed(
                _(
                    "{node} has no etcd manifest, and RKE's container is no static pod",
                    node=node.name,
                ),
                hint=_("put kubeadm's etcd.yaml into the kubelet's directory, then run the same command again"),
            )
        internal = node.host.etcd_address not in (None, node.host.address)
        definitions[node.name] = (
            build_rke_etcd_container(settings, node.name, address, internal=internal, system=system(node)),
            (),
        )
    return _with_shared_initial_cluster(survey, definitions)


def _with_shared_initial_cluster(survey: Survey, definitions: Mapping[str, Made]) -> dict[str, Made]:
    """List the new members in `--initial-cluster`. etcd ignores it now, but uses it if a disk is wiped later."""
    configs = {
        name: runtime_of(survey.fleet, name).config(definition) for name, (definition, __) in definitions.items()
    }
    members = {config.name: tuple(config.advertise_peer_urls) for config in configs.values()}
    flags = {"initial-cluster": format_initial_cluster({name: ",".join(urls) for name, urls in members.items()})}

    def has_current_member_list(host: str) -> bool:
        listed = configs[host].initial_cluster
        return not listed or {name: tuple(urls) for name, urls in listed.items()} == members

    return {
        host: (definition if has_current_member_list(host) else with_flags(definition, flags), replaced)
        for host, (definition, replaced) in definitions.items()
    }


def data_and_wal_dirs_by_host(survey: Survey, definitions: Mapping[str, Made]) -> dict[str, tuple[str, str]]:
    """Return each host's data directory and separate WAL directory ("" if none), as its definition mounts them."""
    places = {}
    for host, (definition, __) in definitions.items():
        rt = runtime_of(survey.fleet, host)
        config = rt.config(definition)
        wal = rt.on_host(definition, config.wal_dir) if config.separate_wal_dir else ""
        if data := rt.on_host(definition, config.data_dir):
            places[host] = (data, wal or "")
    return places
