"""The rules that hold for every `undelete`, whatever was selected.

1. No data is erased because of our write: every volume is written with the reclaim policy Retain (`volumes_to_retain`),
   nothing is written while a volume only waits for its provisioner (`volumes_awaiting_erasure`), and `--replace` changes no
   claim's volume (`history/undelete/conflicts.py`).
2. No live object is harmed: a Service does not come back on another's address or node port (`find_harmful_writes`), old
   records do not hide a Helm release (`find_inconsistent_helm_records`), and a replaced object keeps its uid, and so
   its dependents (`kubernetes/content.py`). No resource comes back in a version that its definition lacks
   (`find_unreadable_custom_resources`). If Kubernetes deletes a replaced object, its live version is put back
   (`apply/undelete.py`).
3. Access is not granted unseen: each role, binding and token is named before the prompt (`describe_access_grants`).
   Nothing is added to a selection, so a narrowed request brings none from outside it.
4. The controllers run again without us: each host ends its own pause (`apply/controllers.py`).
5. Nothing of the accident stays away unseen: the rest of its rows is named, with a command (`flows/undelete/selection.py`).

tests/history/undelete/test_rules.py checks all but the fourth on drawn accidents.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.history.undelete.cautions import MAYBE_TOKEN
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.custom_resources import crd_defined_versions, crd_stored_versions, custom_resource_version
from fleetrecover.kubernetes.live_fields import preserve_live_values
from fleetrecover.kubernetes.objects import CLAIMS, ENDPOINTS, SECRETS, SERVICES, VOLUMES, object_name_of
from fleetrecover.language import _


class RunningCluster(Protocol):
    """Reads the running cluster."""

    def existing(self, keys: Iterable[bytes]) -> set[bytes]:
        """Return the keys that exist."""

    def values(self, keys: Iterable[bytes]) -> Mapping[bytes, bytes]:
        """Return the values of the keys that exist."""

    def keys_under(self, prefix: bytes) -> Iterable[bytes]:
        """Return the keys with a prefix."""


@dataclass(frozen=True)
class Obstacle:
    """Why keys cannot come back. `code` is stable, and `reason` ends with the remedy if there is one."""

    code: str
    reason: str


_UNKNOWN_POLICY = Obstacle(
    "reclaim-policy",
    _("their reclaim policy cannot be read, and Delete would erase their data. Create them by hand, with Retain"),
)
_UNKNOWN_VERSION = Obstacle(
    "version",
    _(
        "their definition has changed, and encryption hides whether it still has their version. Create them from their "
        "manifests"
    ),
)
_INVALID_TOKEN = Obstacle(
    "token", _("their ServiceAccount was made again, so they are no longer valid and Kubernetes would delete them")
)


def volumes_to_retain(history: KeyHistory, writes: Sequence[KeyWrite]) -> frozenset[bytes]:
    """Return the volumes whose reclaim policy must be changed to Retain.

    Under Delete, Kubernetes erases a volume as soon as it sees it without its claim. Writing the claim too is not enough:
    another client can be first with a claim of that name, or the garbage collector can delete ours.
    """
    volumes = (each for each in writes if each.key.startswith(VOLUMES))
    return frozenset(each.key for each in volumes if objects.is_erased_with_claim(history.read_value(each)))


def volumes_awaiting_erasure(
    history: KeyHistory, wanted: Iterable[KeyWrite], coming: Sequence[tuple[KeyWrite, int]], cluster: RunningCluster
) -> list[bytes]:
    """Return the live volumes that are released under the policy Delete, if the `coming` versions may end their wait.

    Such a disk is intact for as long as its provisioner is gone or broken, and etcd does not show which objects that needs.
    So any write counts for the volume of a `wanted` claim. A workload counts for every volume that was bound at its moment.
    """
    if not coming:
        return []
    claims = [history.read_value(write) for write in wanted if write.key.startswith(CLAIMS)]
    keys = {VOLUMES + name.encode() for name in map(objects.bound_volume_name, claims) if name}
    for moment in {
        moment for write, moment in coming if objects.object_kind_of(write.key) in (*objects.WORKLOADS, "pods")
    }:
        volumes = history.keys_with_prefix(VOLUMES, moment)
        keys.update(each.key for each in volumes if objects.status_phase_of(history.read_value(each)) == "Bound")
    live = cluster.values(keys)
    released = [key for key, value in live.items() if objects.status_phase_of(value) in ("Released", "Failed")]
    return [key for key in released if objects.is_erased_with_claim(live[key])]


def find_harmful_writes(
    history: KeyHistory, writes: Sequence[KeyWrite], cluster: RunningCluster
) -> dict[bytes, Obstacle]:
    """Return the writes that must be left out, because they could erase data, or take a live Service's traffic or a token."""
    found = dict.fromkeys(_find_invalid_tokens(history, writes, cluster), _INVALID_TOKEN)
    for write in writes:
        if write.key.startswith(VOLUMES) and not objects.has_readable_spec(history.read_value(write)):
            found[write.key] = _UNKNOWN_POLICY
    services = {each.key: history.read_value(each) for each in writes if each.key.startswith(SERVICES)}
    keys = {each.key for each in writes}
    for key, obstacle in _taken_address_obstacles(services, cluster):
        found[key] = obstacle
        endpoints = ENDPOINTS + key.removeprefix(SERVICES)  # it has no owner reference that would keep it away
        if endpoints in keys:
            found[endpoints] = obstacle
    return found


def find_unreadable_custom_resources(
    history: KeyHistory, versions: Sequence[tuple[KeyWrite, int]], cluster: RunningCluster
) -> dict[bytes, Obstacle]:
    """Return the custom resources among these versions, each given with its moment, that the API server may not read.

    One resource in a version that its definition lacks makes every list and watch of its kind fail, and cannot be deleted.
    """
    places = {write.key: place for write, __ in versions if (place := objects.crd_key_of(write.key))}
    needed = set(places.values())
    definitions = dict(cluster.values(needed))
    definitions |= {write.key: history.read_value(write) for write, __ in versions if write.key in needed}
    defined = {place: crd_defined_versions(value) for place, value in definitions.items()}
    found = {}
    for write, moment in versions:
        place = places.get(write.key, b"")
        if place not in definitions:  # a built-in kind has no definition
            continue
        earlier = history.value_at(place, moment)
        if earlier == definitions[place]:
            continue
        version, known = custom_resource_version(history.read_value(write)), defined[place]
        # An encrypted resource is in one of the versions that its definition stored at that time.
        possible = {version} if version else set(crd_stored_versions(earlier))
        if known is None or not possible:
            found[write.key] = _UNKNOWN_VERSION
        elif lacking := sorted(possible - known):
            found[write.key] = _dropped_version_obstacle(", ".join(lacking))
    return found


def _dropped_version_obstacle(version: str) -> Obstacle:
    reason = _(
        "their definition no longer has the version {version}, and one resource that is stored in it breaks every list of "
        "its kind. Create them from their manifests, or add that version to the definition and run the same command again",
        version=version,
    )
    return Obstacle("version", reason)


def _find_invalid_tokens(history: KeyHistory, writes: Sequence[KeyWrite], cluster: RunningCluster) -> list[bytes]:
    """Return the tokens that name another uid than that of the live ServiceAccount."""
    accounts = {}
    for write in writes:
        marks = objects.labels_and_annotations(history.read_value(write)) if write.key.startswith(SECRETS) else {}
        if uid := marks.get("kubernetes.io/service-account.uid"):
            place = f"{objects.namespace_of(write.key)}/{marks.get('kubernetes.io/service-account.name')}"
            accounts[write.key] = (f"/registry/serviceaccounts/{place}".encode(), uid)
    live = cluster.values({account for account, __ in accounts.values()})
    uids = {account: objects.parse_metadata_or_empty(value).uid for account, value in live.items()}
    return [key for key, (account, uid) in accounts.items() if uids.get(account, "") not in ("", uid)]


def _taken_address_obstacles(
    services: Mapping[bytes, bytes], cluster: RunningCluster
) -> Iterator[tuple[bytes, Obstacle]]:
    if not services:
        return
    holders: dict[str, bytes] = {}
    live = cluster.values(cluster.keys_under(SERVICES))
    for key, value in live.items():
        holders |= dict.fromkeys(_cluster_ips_and_node_ports(value), key)
    # Two deleted Services can have had the same address at different times, so the first to come back holds it.
    for key, earlier in services.items():
        value = preserve_live_values("services", earlier, live.get(key, b"")).value
        taken = [each for each in _cluster_ips_and_node_ports(value) if holders.get(each, key) != key]
        if not taken:
            holders |= dict.fromkeys(_cluster_ips_and_node_ports(value), key)
            continue
        reason = _(
            "the address or node port ({taken}) belongs to {others} now. Create the Service from its manifest, which "
            "gives it a new one. Or move the other Service first, and run the same command again",
            taken=", ".join(taken),
            others=", ".join(sorted({str(object_name_of(holders[each])) for each in taken})),
        )
        yield key, Obstacle("address-taken", reason)


def _cluster_ips_and_node_ports(service: bytes) -> list[str]:
    return sorted(objects.cluster_ips(service) | objects.node_ports(service))


def describe_access_grants(history: KeyHistory, writes: Sequence[KeyWrite]) -> dict[bytes, str]:
    """Return the roles, bindings and tokens among the writes, each with what is known of it."""
    found = {}
    for write in writes:
        if object_name_of(write.key) is None:
            continue
        value = history.read_value(write)
        if objects.grants_access(write.key, value):
            found[write.key] = _describe_grant(write.key, value)
        elif (
            write.key.startswith(SECRETS)
            and objects.parse_object_metadata(value) is None
            and not helm.is_release_record(write.key)
        ):
            found[write.key] = MAYBE_TOKEN
    return found


def _describe_grant(key: bytes, value: bytes) -> str:
    if key.startswith(SECRETS):
        return _("token")
    role, subjects = objects.role_and_subjects(value) if objects.object_kind_of(key).endswith("bindings") else ("", [])
    return _("{role} for {subjects}", role=role, subjects=", ".join(subjects)) if role and subjects else ""
