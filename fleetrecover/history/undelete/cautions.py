"""What does not come back with an object: a volume's data, a service's load balancer, and a definition's resources."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history.removals import find_erased_volume_key
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import CLAIMS, DEFINITIONS, SERVICES, VOLUMES, object_name_of
from fleetrecover.language import _

_Values = Callable[[Iterable[bytes]], Mapping[bytes, bytes]]

MAYBE_TOKEN = _("encrypted, so it may be a token")


def lost_volume_data_warnings(
    history: KeyHistory, writes: Sequence[KeyWrite], values: _Values, *, others: Iterable[KeyWrite] = ()
) -> Iterator[str]:
    """Yield a warning for each volume whose data is gone, or probably is. `values` reads the running cluster.

    `others` are the wanted versions that are not created. An erased volume stays erased, whatever has come back since.
    """
    erased = {find_erased_volume_key(history, write) for write in (*writes, *others)} - {b""}
    yield from map(erased_volume_warning, sorted(erased))
    restored = {each.key: _value_before_deletion(history, each) for each in writes if each.key.startswith(VOLUMES)}
    claims = {}
    for write in writes:
        if write.key.startswith(CLAIMS) and (name := objects.bound_volume_name(history.read_value(write))):
            claims[VOLUMES + name.encode()] = write.key
    # Today's policy counts: the operator may have set Retain while the claim was terminating.
    volumes = {**values(claims), **restored}
    # A volume that went while its claim existed was not erased. A snapshot alone does not show when it went.
    seen_going = [restored[each.key] for each in writes if each.key in restored and history.next_deletion(each)]
    their_claims = values(filter(None, map(objects.bound_claim_key, seen_going)))
    live = {objects.parse_metadata_or_empty(each).uid for each in their_claims.values()} - {""}
    # A volume that still exists, and is bound to a claim that comes back, was never released.
    returning = {
        objects.parse_metadata_or_empty(history.read_value(each)).uid for each in writes if each.key.startswith(CLAIMS)
    }
    bound = [key for key in volumes.keys() - restored.keys() if objects.status_phase_of(volumes[key]) == "Bound"]
    intact = {key for key in bound if objects.bound_claim_uid(volumes[key]) in returning}
    for key in sorted((claims.keys() | restored.keys()) - intact):
        volume, claim = object_name_of(key), object_name_of(claims.get(key, key))
        if key not in volumes:
            yield _(
                "{volume} is gone, so {claim} will be Lost. Create the volume again if its disk exists, or else delete "
                "the claim and start with a new one",
                volume=volume,
                claim=claim,
            )
        elif (
            key not in erased
            and objects.is_erased_with_claim(volumes[key])
            and objects.bound_claim_uid(volumes[key]) not in live
        ):
            yield _(
                "{volume} had the reclaim policy Delete. {claim} comes back, but probably without its data",
                volume=volume,
                claim=claim,
            )


def erased_volume_warning(volume: bytes) -> str:
    """Return the warning for a volume whose data went with its claim."""
    return _(
        "{volume} was erased when its claim was deleted, because it had the reclaim policy Delete. Its data is gone, also "
        "if the claim is Bound. Restore the disk from a backup, or delete the claim and the volume and start with new ones",
        volume=object_name_of(volume),
    )


def replacement_warnings(keys: Iterable[bytes], encrypted: Sequence[bytes]) -> Iterator[str]:
    """Yield a warning for each definition among the replaced objects, and one for those that are encrypted."""
    for key in keys:
        if key.startswith(DEFINITIONS):
            yield _(
                "{name} gets its earlier schema. Its live resources, in every namespace, can lose the fields that this "
                "schema lacks",
                name=object_name_of(key),
            )
    if encrypted:
        yield _(
            "encrypted, and therefore written whole: {names}. If Kubernetes deletes one, its live version is put back",
            names=", ".join(str(object_name_of(key)) for key in encrypted),
        )


def missing_resources_warnings(
    history: KeyHistory, versions: Iterable[tuple[KeyWrite, int]], wanted: Container[bytes]
) -> Iterator[str]:
    """Yield a warning for each definition among these versions that had resources at its moment which are not wanted."""
    for write, moment in versions:
        if not write.key.startswith(DEFINITIONS):
            continue
        plural, __, group = write.key.removeprefix(DEFINITIONS).partition(b".")
        resources = history.keys_with_prefix(b"/registry/%s/%s/" % (group, plural), moment)
        if any(each.key not in wanted and not history.get(each.key) for each in resources):
            yield _(
                "{name} comes back without its resources. Repeat the command that left them out, or bring back their "
                "row of `{history}`",
                name=object_name_of(write.key),
            )


def _value_before_deletion(history: KeyHistory, write: KeyWrite) -> bytes:
    """Return the value that an object had just before its deletion, or its latest value."""
    end = history.next_deletion(write)
    return history.value_at(write.key, end.revision - 1 if end else None)


def service_address_warnings(
    history: KeyHistory, writes: Sequence[KeyWrite], keys_under: Callable[[bytes], Iterable[bytes]], values: _Values
) -> Iterator[str]:
    """Yield a warning for each service whose address may not be its own again."""
    ours = {each.key: history.read_value(each) for each in writes if each.key.startswith(SERVICES)}
    if not ours:
        return
    is_comparable = all(map(objects.has_readable_spec, values(keys_under(SERVICES)).values()))
    for key, value in ours.items():
        name = object_name_of(key)
        if not is_comparable or not objects.has_readable_spec(value):
            yield _("Services are encrypted, so it is unknown whether another has the address of {name}", name=name)
        if objects.is_load_balancer(value):
            yield _("{name} gets a new load balancer, whose external address may differ", name=name)
