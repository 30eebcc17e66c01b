"""Deletions that have only begun: what they wait for, and the volumes to retain before they may finish.

A terminating object still works, so doing nothing is safe. A step that lets one go is printed only if the history can bring
it back, and only after its cost.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass

from fleetrecover.etcd.history import KeyHistory
from fleetrecover.history.removals import HOLDERS, list_unfinished_removals, terminating_since_revision
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import REGISTRY
from fleetrecover.kubernetes.objects import CLAIMS, NAMESPACES, PODS, VOLUMES, ObjectName, object_name_of
from fleetrecover.language import Local, _
from fleetrecover.shell.syntax import join

_BUILT_IN = ("kubernetes.io/pvc-protection", "kubernetes.io/pv-protection", "foregroundDeletion", "orphan")
"""Finalizers that Kubernetes removes by itself."""
_KeysUnder = Callable[[bytes], Iterable[bytes]]
_Values = Callable[[Iterable[bytes]], Mapping[bytes, bytes]]


def format_kubectl_command(verb: str, name: ObjectName, *more: str) -> Local:
    namespace = ("-n", name.namespace) if name.namespace else ()
    return Local(join(("kubectl", verb, *namespace, name.kind, name.name, *more)))


def format_retain_volumes_command(volumes: Iterable[str]) -> Local:
    """Return the command that lets these volumes outlive their claims."""
    retain = '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'
    return Local(join(("kubectl", "patch", "pv", *volumes, "-p", retain)))


def retain_volumes_advice(key: bytes, keys_under: _KeysUnder, values: _Values) -> str:
    """Return what to do before an object's deletion finishes; empty if that destroys no volume."""
    if object_name_of(key) is None:
        return ""
    volumes = volumes_erased_by_deletion(key, keys_under, values)
    if volumes is None:
        return _("First give its volumes the reclaim policy Retain, or their data may be destroyed.")
    if not volumes:
        return ""
    return _(
        "First keep the data, which the deletion could destroy: `{retain}`",
        retain=format_retain_volumes_command(volumes),
    )


def volumes_erased_by_deletion(key: bytes, keys_under: _KeysUnder, values: _Values) -> list[str] | None:
    """Return the names of the volumes that an object's deletion could erase; None if encryption hides them.

    For a claim, those are the volumes of its whole namespace. It goes only after its pods, and a StatefulSet or an operator
    that is scaled down can delete the claims of all its replicas.
    """
    claims: list[bytes] = []
    keys = [key]
    if not key.startswith(VOLUMES):
        namespace = f"{objects.namespace_of(key)}/".lstrip("/")
        claims = list(values(keys_under(CLAIMS + namespace.encode())).values())
        if not key.startswith((CLAIMS, NAMESPACES)):  # it may own claims, or be the pod that keeps one from going
            claims = [
                each for each in claims if objects.parse_metadata_or_empty(each).owners or objects.is_terminating(each)
            ]
        keys = [VOLUMES + volume.encode() for volume in map(objects.bound_volume_name, claims) if volume]
    volumes = values(keys)
    if any(objects.parse_object_metadata(each) is None for each in (*claims, *volumes.values())):
        return None
    return volume_names(at for at in volumes if objects.is_erased_with_claim(volumes[at]))


def volume_names(keys: Iterable[bytes]) -> list[str]:
    return sorted(key.removeprefix(VOLUMES).decode(errors="replace") for key in keys)


@dataclass(frozen=True)
class Terminating:
    """An object whose deletion began after revision `before`. `steps` let it finish without a loss, in their order.

    If there is a `caution`, its end would lose an object for good, and the steps only keep the volumes.
    """

    key: bytes
    before: int
    waits_for: tuple[str, ...]
    steps: tuple[str, ...]
    _: KW_ONLY
    caution: str = ""


def list_terminating_objects(history: KeyHistory) -> list[Terminating]:
    """Return the objects that are held in deletion at the end of a history."""

    def current_values(keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return {key: history.value_at(key) for key in keys if history.get(key)}

    unfinished = [each for each in list_unfinished_removals(history) if _should_report_terminating(history, each.key)]
    unfinished.sort(key=lambda each: not each.key.startswith(NAMESPACES))
    contents: dict[bytes, list[bytes]] = {each.key: [] for each in unfinished}
    if unfinished:
        for write in history.keys_with_prefix(REGISTRY.encode()):
            for container in contents.keys() & objects.namespace_and_crd_keys(write.key):
                contents[container].append(write.key)
    found = []
    for removal in unfinished:
        waits_for, releases = _find_deletion_blockers(history, removal.key, contents[removal.key])
        steps = [retain_volumes_advice(removal.key, history.keys_ever_written, current_values)]
        caution = ""
        releasable = [key for key in releases if _can_be_undeleted(history, key)]
        if not _can_be_undeleted(history, removal.key):
            caution = _describe_too_old_deletion(removal.key)
        elif releasable:
            steps.append(releases[releasable[0]])
        elif releases:
            caution = _describe_too_old_deletion(next(iter(releases)))
        before = removal.began - 1
        found.append(Terminating(removal.key, before, tuple(waits_for), tuple(filter(None, steps)), caution=caution))
    return found


def _can_be_undeleted(history: KeyHistory, key: bytes) -> bool:
    """Return whether the history reaches a moment before the deletion of a terminating object began."""
    latest = history.get(key)
    return latest is not None and terminating_since_revision(history, latest) > history.first


def _describe_too_old_deletion(key: bytes) -> str:
    return _(
        "The deletion of {name} began before this history, so `undelete` could not bring it back from here. A "
        "terminating object still works.",
        name=object_name_of(key),
    )


def _should_report_terminating(history: KeyHistory, key: bytes) -> bool:
    """Return whether a terminating object gets a row. The row of a terminating namespace covers its contents."""
    if key.startswith(HOLDERS):
        return True
    value = history.value_at(key)
    if objects.is_derived_by_controller(key, value) or not objects.parse_metadata_or_empty(value).finalizers:
        return False
    return not any(objects.is_terminating(history.value_at(each)) for each in objects.namespace_and_crd_keys(key))


def _format_finalizer_patch(name: ObjectName) -> str:
    return format_kubectl_command("patch", name, "--type=merge", "-p", '{"metadata":{"finalizers":null}}')


def _find_deletion_blockers(
    history: KeyHistory, key: bytes, contents: list[bytes]
) -> tuple[list[str], dict[bytes, str]]:
    """Return what a deletion waits for, and the step that lets each of the held objects go, by its key."""
    if pods := _pods_using_claim(history, key):
        return pods, {}
    if (claim := _live_claim_of_volume(history, key)) and (volume := object_name_of(key)):
        # Nothing takes a deletion back, and this one never ends by itself.
        step = _(
            "Let the volume's object go. Its claim is Lost until `undelete` brings it back: `{patch}`",
            patch=_format_finalizer_patch(volume),
        )
        return [str(claim)], {key: step}
    waits_for: list[str] = []
    releases: dict[bytes, str] = {}
    # Kubernetes may delete a namespace's pods first. The other objects then hold nothing up yet.
    going = [each for each in contents if objects.is_terminating(history.value_at(each))]
    for each in going or contents or [key]:
        name = object_name_of(each)
        meta = objects.parse_metadata_or_empty(history.value_at(each))
        if name is None or not meta.finalizers:
            if each != key:
                waits_for.append(str(name))
            continue
        waits_for.insert(0, _("finalizer {finalizers} of {name}", finalizers=", ".join(meta.finalizers), name=name))
        # Without its finalizers, a claim or volume would go while it is mounted.
        if meta.terminating and set(meta.finalizers).isdisjoint(_BUILT_IN):
            releases[each] = _(
                "This step deletes {name} with all that it owns, and their pods are down until you bring it back. If a "
                "finalizer's controller runs, stop it so that it cleans nothing up. Then remove the finalizer: `{patch}`",
                name=name,
                patch=_format_finalizer_patch(name),
            )
    return waits_for or ["kube-controller-manager"], releases


def _live_claim_of_volume(history: KeyHistory, key: bytes) -> ObjectName | None:
    """Return the claim of a volume, if that claim exists and is not being deleted."""
    if not key.startswith(VOLUMES):
        return None
    volume = history.value_at(key)
    claim = objects.parse_metadata_or_empty(history.value_at(objects.bound_claim_key(volume)))
    if not claim.uid or claim.uid != objects.bound_claim_uid(volume) or claim.terminating:
        return None
    return object_name_of(objects.bound_claim_key(volume))


def _pods_using_claim(history: KeyHistory, key: bytes) -> list[str]:
    claim = object_name_of(key)
    if claim is None or not key.startswith(CLAIMS):
        return []
    pods = history.keys_with_prefix(PODS + f"{claim.namespace}/".encode())
    return [
        str(object_name_of(pod.key))
        for pod in pods
        if claim.name in objects.mounted_claim_names(history.read_value(pod))
    ]
