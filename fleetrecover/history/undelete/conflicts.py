"""Wanted keys that hold something else now: which of them `--replace` must leave as they are, and what to do instead."""

import hashlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from functools import cached_property

from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.history.dependencies import last_volume_version_if_retained
from fleetrecover.history.removals import was_volume_erased
from fleetrecover.history.terminating import (
    format_kubectl_command,
    format_retain_volumes_command,
    volumes_erased_by_deletion,
)
from fleetrecover.history.undelete.rules import RunningCluster
from fleetrecover.kubernetes import content, objects
from fleetrecover.kubernetes.custom_resources import changed_transition_rule_fields, has_transition_rules
from fleetrecover.kubernetes.encoding import MALFORMED, parse_metadata_document
from fleetrecover.kubernetes.live_fields import preserve_live_values
from fleetrecover.kubernetes.losses import REGISTRY
from fleetrecover.kubernetes.objects import (
    CLAIMS,
    CONFIG_MAPS,
    DEFINITIONS,
    PODS,
    SECRETS,
    VOLUMES,
    ObjectName,
    object_name_of,
)
from fleetrecover.language import Rerun, _, join_text
from fleetrecover.shell.history import split_into_txn_batches

_EDIT_MANUALLY = _("Edit it by hand. Deleting it can destroy data.")


@dataclass(frozen=True)
class Conflict:
    """A wanted key that holds something else than `earlier` now. `state` is "made-again" or "overwritten".

    `fingerprint` identifies what it holds. `protected` says why `--replace` leaves it alone, and `steps` what to do instead.
    `parts` names what differs.
    """

    earlier: KeyWrite
    state: str
    fingerprint: bytes = field(default=b"", repr=False)
    protected: str = ""
    steps: tuple[str, ...] = ()
    _: KW_ONLY
    parts: tuple[str, ...] = ()

    @property
    def is_encrypted(self) -> bool:
        """Whether either version of this object cannot be read, so that the earlier one can only be written whole."""
        return self.parts == (content.OPAQUE,) and object_name_of(self.earlier.key) is not None


@dataclass(frozen=True)
class Rehearsal:
    """What `undelete` would do for an object after its deletion: fail for the `obstacle`, or need to `include` these keys."""

    obstacle: str = ""
    include: tuple[bytes, ...] = ()


@dataclass(frozen=True)
class ClusterAfter:
    """The cluster after a plan's `writes`, and after the operator has deleted the keys that are `gone`.

    `written` returns what a write puts in place of the given value.
    """

    cluster: RunningCluster
    writes: Mapping[bytes, KeyWrite]
    written: Callable[[KeyWrite, bytes], bytes]
    gone: Collection[bytes]

    def existing(self, keys: Iterable[bytes]) -> set[bytes]:
        """Return the keys that will exist."""
        asked = set(keys).difference(self.gone)
        return self.cluster.existing(asked) | asked.intersection(self.writes)

    def values(self, keys: Iterable[bytes]) -> Mapping[bytes, bytes]:
        """Return the values of the keys that will exist."""
        asked = set(keys).difference(self.gone)
        found = dict(self.cluster.values(asked))
        for key in asked.intersection(self.writes):
            found[key] = self.written(self.writes[key], found.get(key, b""))
        return found

    def keys_under(self, prefix: bytes) -> Iterable[bytes]:
        """Return the keys with a prefix that will exist."""
        keys = {*self.cluster.keys_under(prefix), *(key for key in self.writes if key.startswith(prefix))}
        return sorted(keys.difference(self.gone))


def fingerprint_object(key: bytes, value: bytes) -> bytes:
    """Identify an object and its content. An update of its status is no change."""
    meta = objects.parse_metadata_or_empty(value)
    parts = sorted(content.split_content_parts(objects.object_kind_of(key), value).items())
    return f"{meta.uid} {meta.terminating} ".encode() + hashlib.sha256(repr(parts).encode()).digest()


def find_conflict(history: KeyHistory, write: KeyWrite, earlier_value: bytes, live_value: bytes) -> Conflict | None:
    """Return how the live object differs from the wanted value `earlier_value`; None if it has that content."""
    key = write.key
    state = objects.classify_content_change(key, earlier_value, live_value)
    if not state:
        return None
    # An encrypted value does not show its uid, but the history shows when its key was created.
    latest = history.get(key)
    if (
        object_name_of(key)
        and objects.parse_object_metadata(earlier_value) is None
        and latest is not None
        and latest.created != write.created
    ):
        state = "overwritten" if history.value_at(key, latest.created) == earlier_value else "made-again"
    return Conflict(
        write,
        state,
        fingerprint_object(key, live_value),
        parts=objects.parts_missing_from_live_object(key, earlier_value, live_value),
    )


@dataclass
class Protections:
    """Decides which live objects `--replace` must leave unchanged. `snapshot` is that of `--from`."""

    history: KeyHistory
    cluster: RunningCluster
    snapshot: str = ""
    _definitions: dict[bytes, bytes] = field(default_factory=dict, init=False, repr=False)

    def reason_against_replace(self, write: KeyWrite, live_value: bytes, *, is_named: bool) -> str:
        """Return why `--replace` leaves a live object alone; empty if it can take the earlier version as an update."""
        reason = self._reason_if_transition_rule(write, live_value) or self._reason_if_immutable(write, live_value)
        if not reason and write.key.startswith(DEFINITIONS) and not is_named:
            return _(
                "--replace takes a definition only if --object names it, because live resources can lose the fields that "
                "the earlier schema lacks"
            )
        return reason

    def _reason_if_transition_rule(self, write: KeyWrite, live_value: bytes) -> str:
        """A rule with `oldSelf` can forbid a change, such as a database's downgrade. Only the API server can evaluate it."""
        place = objects.crd_key_of(write.key)
        if place and place not in self._definitions:
            self._definitions[place] = self.cluster.values([place]).get(place, b"")
        definition = self._definitions.get(place)
        if not definition or not (objects.is_encrypted(place, definition) or has_transition_rules(definition)):
            return ""
        earlier_value = preserve_live_values(
            objects.object_kind_of(write.key), self.history.read_value(write), live_value
        ).value
        changed = changed_transition_rule_fields(definition, earlier_value, live_value)
        if changed is None:
            return _("--replace leaves it, because encryption hides whether its definition allows that change")
        if changed:
            return _(
                "--replace leaves it, because its definition has a rule with oldSelf for its {fields}",
                fields=", ".join(changed),
            )
        return ""

    def _reason_if_immutable(self, write: KeyWrite, live_value: bytes) -> str:
        key, earlier_value, kind = write.key, self.history.read_value(write), objects.object_kind_of(write.key)
        if not kind:
            return ""
        if content.is_opaque_value(kind, earlier_value) or content.is_opaque_value(kind, live_value):
            return self._reason_if_encrypted(write)
        fixed = content.changed_immutable_fields(kind, earlier_value, live_value)
        is_new_claim = key.startswith(CLAIMS) and _has_different_uid(earlier_value, live_value)
        if is_new_claim and (fixed or objects.status_phase_of(earlier_value) != objects.status_phase_of(live_value)):
            return _("--replace cannot give a new claim the old one's volume or spec")
        if fixed:
            return _("--replace leaves it, because no update can put back its {fields}", fields=", ".join(fixed))
        if kind == "statefulsets" and _would_delete_claims(earlier_value, live_value):
            return _("--replace leaves it, because Kubernetes would delete the claims of the replicas added since")
        return ""

    def _reason_if_encrypted(self, write: KeyWrite) -> str:
        """An encrypted version can only be written as it is: with its old uid, and the old uids of its owners."""
        if write.key.startswith((CLAIMS, VOLUMES)):
            return _("--replace never replaces a claim or volume that is encrypted, because it may be bound")
        latest = self.history.get(write.key)
        if latest is not None and latest != write and latest.created == write.created:
            return ""  # it was only overwritten, and still has that uid
        if (
            not write.key.startswith((SECRETS, CONFIG_MAPS))
            or object_name_of(write.key) in self._owning_secrets_and_configmaps
        ):
            return _("it is encrypted, so it cannot keep its new UID, and Kubernetes would delete what it owns")
        if owner := self.find_recreated_owner(write):
            return _(
                "it is encrypted, so its owner is unknown. If that was {owner}, which was made again, Kubernetes would "
                "delete the earlier version",
                owner=object_name_of(owner),
            )
        return ""

    @cached_property
    def _owning_secrets_and_configmaps(self) -> set[ObjectName]:
        """The Secrets and ConfigMaps that own a readable object at the end of the history."""
        found = set()
        for write in self.history.keys_with_prefix(REGISTRY.encode()):
            try:
                for owner in parse_metadata_document(self.history.read_value(write)).get("ownerReferences") or ():
                    if owner["kind"] in ("Secret", "ConfigMap"):
                        found.add(
                            ObjectName(f"{owner['kind'].lower()}s", objects.namespace_of(write.key), owner["name"])
                        )
            except MALFORMED:
                continue
        return found

    def find_recreated_owner(self, write: KeyWrite) -> bytes:
        """Return a custom resource that may own an encrypted version and has another uid now; empty if there is none."""
        name = object_name_of(write.key)
        if name is None or helm.is_release_record(write.key):
            return b""
        resources = self._custom_resources_by_namespace.get(name.namespace, ())
        for key in (each for each in resources if each in self._live_uids):
            earlier = self.history.get(key, max(write.revision, self.history.first))
            if earlier is None or earlier.created > write.revision:  # a reference cannot be older than its owner
                continue
            if self._live_uids[key] != _object_uid(self.history.read_value(earlier)):
                return key
        return b""

    @cached_property
    def _custom_resources_by_namespace(self) -> dict[str, list[bytes]]:
        found: dict[str, list[bytes]] = {}
        for key in self.history.keys_ever_written(REGISTRY.encode()):
            name = object_name_of(key)
            if name is not None and name.namespace and "." in name.kind:
                found.setdefault(name.namespace, []).append(key)
        return found

    @cached_property
    def _live_uids(self) -> dict[bytes, str]:
        """The uids of the custom resources that can have been made again. A snapshot alone does not show which."""
        sizes = []
        for keys in self._custom_resources_by_namespace.values():
            for key in keys:
                versions = list(self.history.iter_key_versions(key))
                if self.snapshot or any(each.is_deletion for each in versions):
                    sizes.append((key, max(each.size for each in versions)))
        return {
            key: _object_uid(value)
            for batch in split_into_txn_batches(sizes)
            for key, value in self.cluster.values(batch).items()
        }

    def manual_restore_advice(
        self, write: KeyWrite, moment: int, cluster_after: RunningCluster, rehearse: Callable[[], Rehearsal]
    ) -> tuple[str, ...]:
        """Return how to get a protected version back. `cluster_after` is the cluster after this run.

        A deletion is advised only if `rehearse` shows that the earlier version then comes back, and only after its cost.
        """
        key, name = write.key, object_name_of(write.key)
        earlier_value, live_value = self.history.read_value(write), self.cluster.values([key]).get(key, b"")
        if name is None or key.startswith(PODS):  # a running pod's state would be lost, and no history has that
            return ()
        source = ("--from", self.snapshot) if self.snapshot else ()
        words = ("undelete", "--object", str(name), "--at", str(moment), *source)
        if self._reason_if_transition_rule(write, live_value):
            return (_("Change it with kubectl, so that the API server checks the update."),)
        if key.startswith(DEFINITIONS) and not self._reason_if_immutable(write, live_value):
            return (_("To accept that: `{undelete}`", undelete=Rerun((*words, "--replace"))),)
        if instead := self._advice_instead_of_deletion(key, earlier_value, live_value, cluster_after):
            return (instead,)
        rehearsal = rehearse()
        if rehearsal.obstacle:
            warning = _(
                "Do not delete it. The earlier version could not come back: {reason}", reason=rehearsal.obstacle
            )
            return (warning,)
        included = (word for each in rehearsal.include for word in ("--include", str(object_name_of(each))))
        undelete = Rerun((*words, *included))
        if key.startswith(CLAIMS):
            return _swap_claim_advice(key, name, earlier_value, live_value, undelete, cluster_after)
        back = _("Bring the earlier version back: `{undelete}`", undelete=undelete)
        if key.startswith(VOLUMES):
            warning = _("Keep the new volume: `{retain}`", retain=format_retain_volumes_command((name.name,)))
            delete = _(
                "Its pods lose their storage until the next step ends. Delete its claim, if it has one, then `{delete}`",
                delete=format_kubectl_command("delete", name),
            )
            return warning, delete, back
        return _delete_object_advice(name, live_value), back

    def _advice_instead_of_deletion(
        self, key: bytes, earlier_value: bytes, live_value: bytes, after: RunningCluster
    ) -> str:
        """Return what to do if deleting the live object can destroy data, or may not get the earlier version back."""
        is_same_storage = key.startswith((CLAIMS, VOLUMES)) and not _has_different_uid(earlier_value, live_value)
        if (
            is_same_storage
            or key.startswith((DEFINITIONS, objects.NAMESPACES))
            or _would_delete_claims(earlier_value, live_value)
        ):
            return _EDIT_MANUALLY
        if objects.is_encrypted(key, earlier_value) or objects.is_encrypted(key, live_value):
            return _("Edit it by hand. Encryption hides whether the earlier version would stay after a deletion.")
        if not key.startswith(CLAIMS):
            return ""
        old = objects.bound_volume_name(earlier_value)
        if not old:
            return _EDIT_MANUALLY
        volume = VOLUMES + old.encode()
        if was_volume_erased(self.history, volume, _object_uid(earlier_value)):
            return _("Its old volume {volume} was erased, so keep the new claim.", volume=old)
        if not after.existing([volume]) and not last_volume_version_if_retained(self.history, volume):
            return _("Its old volume {volume} is gone.", volume=old)
        return ""


def _delete_object_advice(name: ObjectName, live_value: bytes) -> str:
    """Return the step that deletes a live object. Its cost comes first."""
    sentences = [_("These steps are optional. The object is absent until the next one ends.")]
    if name.kind == "services" and objects.is_load_balancer(live_value):
        sentences.append(_("Its load balancer is released, and a new one may have another external address."))
    if name.kind == "statefulsets":
        delete = format_kubectl_command("delete", name, "--cascade=orphan")
        sentences.append(_("Stop whatever changed it, then delete it without what it owns: `{delete}`", delete=delete))
        return join_text(" ", sentences)
    if name.kind in (*objects.WORKLOADS, "replicasets"):
        sentences.append(_("All its pods stop."))
    delete = format_kubectl_command("delete", name)
    sentences.append(_("Stop whatever changed it, then delete it with all that it owns: `{delete}`", delete=delete))
    return join_text(" ", sentences)


def _swap_claim_advice(
    key: bytes, name: ObjectName, earlier_value: bytes, live_value: bytes, undelete: Rerun, after: RunningCluster
) -> tuple[str, ...]:
    """Return how to get a claim back on its old volume, and keep every volume that stopping its pods could erase."""
    old, new = objects.bound_volume_name(earlier_value), objects.bound_volume_name(live_value)
    others = volumes_erased_by_deletion(key, after.keys_under, after.values)
    if others is None:
        return (_EDIT_MANUALLY,)
    own = (old, new) if after.existing([VOLUMES + old.encode()]) else (new,)
    steps = []
    if volumes := dict.fromkeys(filter(None, (*own, *others))):
        steps.append(_("Keep the volumes: `{retain}`", retain=format_retain_volumes_command(volumes)))
    delete = _(
        "Its pods are down until the next step ends, and their latest data stays on the new volume. Stop them and whatever "
        "made the claim again, then `{delete}`",
        delete=format_kubectl_command("delete", name),
    )
    return *steps, delete, _("Bring the old claim back: `{undelete}`", undelete=undelete)


def _object_uid(value: bytes) -> str:
    return objects.parse_metadata_or_empty(value).uid


def _has_different_uid(earlier_value: bytes, live_value: bytes) -> bool:
    return _object_uid(earlier_value) != _object_uid(live_value)


def _would_delete_claims(earlier_value: bytes, live_value: bytes) -> bool:
    """Return whether an earlier version of a StatefulSet would scale it down, and delete claims with the replicas."""
    kept, running = (
        objects.pod_ordinals(preserve_live_values("statefulsets", earlier_value, live_value).value),
        objects.pod_ordinals(live_value),
    )
    return objects.deletes_claims_when_scaled(earlier_value) and any(number not in kept for number in running)
