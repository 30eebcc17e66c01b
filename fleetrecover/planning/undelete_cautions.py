"""What does not come back with an object: a volume's data, and a service's ports and addresses."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from fleetrecover.cluster import objects
from fleetrecover.cluster.objects import CLAIMS, SERVICES, VOLUMES, name_of
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _

_Values = Callable[[Iterable[bytes]], Mapping[bytes, bytes]]


def volume_cautions(history: KeyHistory, writes: Sequence[KeyWrite], values: _Values) -> Iterator[str]:
    """Yield a warning for each volume whose data is probably gone. `values` reads the running cluster."""
    restored = {each.key: history.value(each) for each in writes if each.key.startswith(VOLUMES)}
    claims = {}
    for write in writes:
        if write.key.startswith(CLAIMS) and (name := objects.volume_of(history.value(write))):
            claims[VOLUMES + name.encode()] = write.key
    # Today's policy counts: the operator may have set Retain while the claim was terminating.
    volumes = {**values(claims), **restored}
    for key in sorted(claims.keys() | restored.keys()):
        volume, claim = name_of(key), name_of(claims.get(key, key))
        if key not in volumes:
            yield _("{volume} is gone, so {claim} will be Lost", volume=volume, claim=claim)
        elif objects.loses_its_data(volumes[key]):
            yield _(
                "{volume} has the reclaim policy Delete. {claim} comes back, but probably without its data",
                volume=volume,
                claim=claim,
            )


def service_cautions(
    history: KeyHistory, writes: Sequence[KeyWrite], keys_under: Callable[[bytes], Iterable[bytes]], values: _Values
) -> Iterator[str]:
    """Yield a warning for each port or address that a service does not get back."""
    ours = {each.key: history.value(each) for each in writes if each.key.startswith(SERVICES)}
    if not ours:
        return
    ports: dict[str, bytes] = {}
    addresses: dict[str, bytes] = {}
    for key, value in values(set(keys_under(SERVICES)) - ours.keys()).items():
        ports |= dict.fromkeys(objects.node_ports(value), key)
        addresses |= dict.fromkeys(objects.cluster_ips(value), key)
    for key, value in ours.items():
        name = name_of(key)
        for port in sorted(objects.node_ports(value) & ports.keys()):
            other = name_of(ports[port])
            yield _(
                "{name} had node port {port}, which {other} has now; change either", name=name, port=port, other=other
            )
        for address in sorted(objects.cluster_ips(value) & addresses.keys()):
            yield _(
                "{name} had the address {address}, which {other} has now; delete and create either again",
                name=name,
                address=address,
                other=name_of(addresses[address]),
            )
        if objects.is_load_balancer(value):
            yield _("{name} gets a new load balancer, whose external address may differ", name=name)
