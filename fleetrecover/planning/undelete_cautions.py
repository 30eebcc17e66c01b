"""What does not come back with an object: a volume's data, a service's load balancer, and a definition's resources."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence

from fleetrecover.cluster import objects
from fleetrecover.cluster.dependencies import _erased_volume
from fleetrecover.cluster.objects import CLAIMS, DEFINITIONS, SERVICES, VOLUMES, name_of
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _

_Values = Callable[[Iterable[bytes]], Mapping[bytes, bytes]]


def volume_cautions(
    history: KeyHistory, writes: Sequence[KeyWrite], values: _Values, *, others: Iterable[KeyWrite] = ()
) -> Iterator[str]:
    """Yield a warning for each volume whose data is gone, or probably is. `values` reads the running cluster.

    `others` are the wanted versions that are not created. An erased volume stays erased, whatever has come back since.
    """
    erased = {_erased_volume(history, write) for write in (*writes, *others)} - {b""}
    yield from map(_erased_caution, sorted(erased))
    restored = {each.key: _final_value(history, each) for each in writes if each.key.startswith(VOLUMES)}
    claims = {}
    for write in writes:
        if write.key.startswith(CLAIMS) and (name := objects.volume_of(history.value(write))):
            claims[VOLUMES + name.encode()] = write.key
    # Today's policy counts: the operator may have set Retain while the claim was terminating.
    volumes = {**values(claims), **restored}
    # A volume that went while its claim existed was not erased. A snapshot alone does not show when it went.
    seen_going = [restored[each.key] for each in writes if each.key in restored and history.next_deletion(each)]
    their_claims = values(filter(None, map(objects.claim_key, seen_going)))
    live = {objects.metadata_or_empty(each).uid for each in their_claims.values()} - {""}
    for key in sorted(claims.keys() | restored.keys()):
        volume, claim = name_of(key), name_of(claims.get(key, key))
        if key not in volumes:
            yield _(
                "{volume} is gone, so {claim} will be Lost. Create the volume again if its disk exists, or else delete "
                "the claim and start with a new one",
                volume=volume,
                claim=claim,
            )
        elif key not in erased and objects.loses_its_data(volumes[key]) and objects.claim_uid(volumes[key]) not in live:
            yield _(
                "{volume} had the reclaim policy Delete. {claim} comes back, but probably without its data",
                volume=volume,
                claim=claim,
            )


def _erased_caution(volume: bytes) -> str:
    return _(
        "{volume} was erased when its claim was deleted, because it had the reclaim policy Delete. Its data is gone, also "
        "if the claim is Bound. Restore the disk from a backup, or delete the claim and the volume and start with new ones",
        volume=name_of(volume),
    )


def _definition_cautions(
    history: KeyHistory, versions: Iterable[tuple[KeyWrite, int]], wanted: Container[bytes]
) -> Iterator[str]:
    """Yield a warning for each definition among these versions that had resources at its moment which are not wanted."""
    for write, moment in versions:
        if not write.key.startswith(DEFINITIONS):
            continue
        plural, __, group = write.key.removeprefix(DEFINITIONS).partition(b".")
        resources = history.under(b"/registry/%s/%s/" % (group, plural), moment)
        if any(each.key not in wanted and not history.get(each.key) for each in resources):
            yield _(
                "{name} comes back without its resources. Repeat the command that left them out, or bring back their "
                "row of `fleetrecover history`",
                name=name_of(write.key),
            )


def replacement_cautions(keys: Iterable[bytes], encrypted: Sequence[bytes]) -> Iterator[str]:
    """Yield a warning for each definition among the replaced objects, and one for those that are encrypted."""
    for key in keys:
        if key.startswith(DEFINITIONS):
            yield _(
                "{name} gets its earlier schema. Its live resources, in every namespace, can lose the fields that this "
                "schema lacks",
                name=name_of(key),
            )
    if encrypted:
        yield _(
            "encrypted, and therefore written whole: {names}. If Kubernetes deletes one, its live version is put back",
            names=", ".join(str(name_of(key)) for key in encrypted),
        )


def _final_value(history: KeyHistory, write: KeyWrite) -> bytes:
    """Return the value that an object had when it went."""
    end = history.next_deletion(write)
    return history.value_at(write.key, end.revision - 1 if end else None)


def service_cautions(
    history: KeyHistory, writes: Sequence[KeyWrite], keys_under: Callable[[bytes], Iterable[bytes]], values: _Values
) -> Iterator[str]:
    """Yield a warning for each service whose address may not be its own again."""
    ours = {each.key: history.value(each) for each in writes if each.key.startswith(SERVICES)}
    if not ours:
        return
    is_comparable = all(map(objects.is_readable, values(keys_under(SERVICES)).values()))
    for key, value in ours.items():
        name = name_of(key)
        if not is_comparable or not objects.is_readable(value):
            yield _("Services are encrypted, so it is unknown whether another has the address of {name}", name=name)
        if objects.is_load_balancer(value):
            yield _("{name} gets a new load balancer, whose external address may differ", name=name)
