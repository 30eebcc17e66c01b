"""Definitions for a restore onto hosts that have no etcd: each for its own address, all with one `--initial-cluster`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import derived
from fleetrecover.cluster.members import ClusterMember, host_of_url, peer_address
from fleetrecover.errors import Refused
from fleetrecover.etcd.config import show_cluster
from fleetrecover.facts import Definition, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.runtime import RkeEtcd, kind_of, rke_container, runtime_of, with_flags

Made = tuple[Definition, tuple[str, ...]]
"""A definition, and a text for each value in it that was replaced."""


@dataclass(frozen=True)
class OldMember:
    """An old member's definition, its host's hostname, and that host's name in the inventory if it is known."""

    definition: Definition
    hostname: str
    host: str = ""


def from_templates(
    survey: Survey, seats: Sequence[ClusterMember], targets: Sequence[NodeFacts], templates: Sequence[OldMember]
) -> dict[str, Made]:
    """Give each host the definition of the member that had its address, or else a copy made for its own address.

    The copy is made from the member with the same name in the inventory, or else from the first one.
    """
    made: dict[str, Made] = {}
    for node in targets:
        rt, address = runtime_of(survey.fleet, node.host), peer_address(survey, seats, node)
        at_address = (t for t in templates if address in map(host_of_url, rt.config(t.definition).advertise_peer_urls))
        if (same := next(at_address, None)) is not None:
            made[node.name] = (same.definition, ())
        else:
            model = next((each for each in templates if each.host == node.name), templates[0])
            made[node.name] = derived(survey, seats, node, model.definition, model.hostname)
    return _as_one_cluster(survey, made)


def from_rke_settings(
    survey: Survey,
    seats: Sequence[ClusterMember],
    targets: Sequence[NodeFacts],
    settings: RkeEtcd,
    system: Callable[[NodeFacts], str] = lambda __: "",
) -> dict[str, Made]:
    """Give each host the container that RKE would run there. `system` returns a host's operating system. Raises Refused."""
    made: dict[str, Made] = {}
    for node in targets:
        address = peer_address(survey, seats, node)
        if kind_of(survey.fleet, node.host) == "static-pod":
            raise Refused.unchanged(
                _(
                    "{node} has no etcd manifest, and RKE's container is no static pod",
                    node=node.name,
                ),
                hint=_("put kubeadm's etcd.yaml into the kubelet's directory, then run the same command again"),
            )
        internal = node.host.etcd_address not in (None, node.host.address)
        made[node.name] = (rke_container(settings, node.name, address, internal=internal, system=system(node)), ())
    return _as_one_cluster(survey, made)


def _as_one_cluster(survey: Survey, made: Mapping[str, Made]) -> dict[str, Made]:
    """List the new members in `--initial-cluster`. etcd ignores it now, but uses it if a disk is wiped later."""
    configs = {name: runtime_of(survey.fleet, name).config(definition) for name, (definition, __) in made.items()}
    members = {config.name: tuple(config.advertise_peer_urls) for config in configs.values()}
    flags = {"initial-cluster": show_cluster({name: ",".join(urls) for name, urls in members.items()})}

    def is_current(host: str) -> bool:
        listed = configs[host].initial_cluster
        return not listed or {name: tuple(urls) for name, urls in listed.items()} == members

    return {
        host: (definition if is_current(host) else with_flags(definition, flags), replaced)
        for host, (definition, replaced) in made.items()
    }


def data_places(survey: Survey, made: Mapping[str, Made]) -> dict[str, tuple[str, str]]:
    """Return each host's data directory and separate WAL directory ("" if none), as its definition mounts them."""
    places = {}
    for host, (definition, __) in made.items():
        rt = runtime_of(survey.fleet, host)
        config = rt.config(definition)
        wal = rt.on_host(definition, config.wal_dir) if config.wal_apart else ""
        if data := rt.on_host(definition, config.data_dir):
            places[host] = (data, wal or "")
    return places
