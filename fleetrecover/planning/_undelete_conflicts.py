"""Which live objects `--replace` must leave as they are, and the steps that get their earlier versions back instead."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property

from fleetrecover.cluster import _content, helm, objects
from fleetrecover.cluster._encoding import MALFORMED, metadata_document
from fleetrecover.cluster.dependencies import _was_erased, surviving_volume
from fleetrecover.cluster.losses import REGISTRY
from fleetrecover.cluster.objects import CLAIMS, CONFIG_MAPS, DEFINITIONS, SECRETS, VOLUMES, ObjectName, name_of
from fleetrecover.commands.history import batches
from fleetrecover.diagnosis.suggestions import Rerun
from fleetrecover.diagnosis.terminating import kubectl, retain_command
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.language import _
from fleetrecover.planning.undelete_rules import RunningCluster


@dataclass
class Protections:
    """Judges the wanted versions whose keys hold something else now. `snapshot` is that of `--from`."""

    history: KeyHistory
    cluster: RunningCluster
    snapshot: str = ""

    def reason(self, write: KeyWrite, now: bytes) -> str:
        """Return why `--replace` leaves a live object alone; empty if it can take the earlier version as an update."""
        key, then, kind = write.key, self.history.value(write), objects.kind_of(write.key)
        if not kind:
            return ""
        if _content.is_opaque(kind, then) or _content.is_opaque(kind, now):
            return self._reason_if_encrypted(write)
        fixed = _content.fixed_fields(kind, then, now)
        is_new_claim = key.startswith(CLAIMS) and _is_another(then, now)
        if is_new_claim and (fixed or objects.phase(then) != objects.phase(now)):
            return _("--replace cannot give a new claim the old one's volume or spec")
        if fixed:
            return _("--replace leaves it, because no update can put back its {fields}", fields=", ".join(fixed))
        if kind == "statefulsets" and _drops_claims(then, now):
            return _("--replace leaves it, because Kubernetes would delete the claims of the replicas added since")
        return ""

    def _reason_if_encrypted(self, write: KeyWrite) -> str:
        """An encrypted version can only be written as it is: with its old uid, and the old uids of its owners."""
        if write.key.startswith((CLAIMS, VOLUMES)):
            return _("--replace never replaces a claim or volume that is encrypted, because it may be bound")
        latest = self.history.get(write.key)
        if latest is not None and latest != write and latest.created == write.created:
            return ""  # it was only overwritten, and still has that uid
        if not write.key.startswith((SECRETS, CONFIG_MAPS)) or name_of(write.key) in self._owners_by_name:
            return _("it is encrypted, so it cannot keep its new UID, and Kubernetes would delete what it owns")
        if owner := self.lost_owner(write):
            return _(
                "it is encrypted, so its owner is unknown. If that was {owner}, which was made again, Kubernetes would "
                "delete the earlier version",
                owner=name_of(owner),
            )
        return ""

    @cached_property
    def _owners_by_name(self) -> set[ObjectName]:
        """The Secrets and ConfigMaps that own a readable object at the end of the history."""
        found = set()
        for write in self.history.under(REGISTRY.encode()):
            try:
                for owner in metadata_document(self.history.value(write)).get("ownerReferences") or ():
                    if owner["kind"] in ("Secret", "ConfigMap"):
                        found.add(
                            ObjectName(f"{owner['kind'].lower()}s", objects.namespace_of(write.key), owner["name"])
                        )
            except MALFORMED:
                continue
        return found

    def lost_owner(self, write: KeyWrite) -> bytes:
        """Return a custom resource that may own an encrypted version and has another uid now; empty if there is none."""
        name = name_of(write.key)
        if name is None or helm.is_record(write.key):
            return b""
        resources = self._resources.get(name.namespace, ())
        for key in (each for each in resources if each in self._live_uids):
            earlier = self.history.get(key, max(write.revision, self.history.first))
            if earlier is None or earlier.created > write.revision:  # a reference cannot be older than its owner
                continue
            if self._live_uids[key] != _uid(self.history.value(earlier)):
                return key
        return b""

    @cached_property
    def _resources(self) -> dict[str, list[bytes]]:
        """The keys of the custom resources in each namespace."""
        found: dict[str, list[bytes]] = {}
        for key in self.history.keys_ever(REGISTRY.encode()):
            name = name_of(key)
            if name is not None and name.namespace and "." in name.kind:
                found.setdefault(name.namespace, []).append(key)
        return found

    @cached_property
    def _live_uids(self) -> dict[bytes, str]:
        """The uids of the custom resources that can have been made again. A snapshot alone does not show which."""
        sizes = []
        for keys in self._resources.values():
            for key in keys:
                versions = list(self.history.versions(key))
                if self.snapshot or any(each.deleted for each in versions):
                    sizes.append((key, max(each.size for each in versions)))
        return {key: _uid(value) for batch in batches(sizes) for key, value in self.cluster.values(batch).items()}

    def steps(self, write: KeyWrite, moment: int, coming: Collection[bytes]) -> tuple[str, ...]:
        """Return how to get a protected version back after the keys that are `coming` were written."""
        key, name = write.key, name_of(write.key)
        then, now = self.history.value(write), self.cluster.values([key]).get(key, b"")
        if name is None:
            return ()
        source = ("--from", self.snapshot) if self.snapshot else ()
        undelete = Rerun(("undelete", "--object", str(name), "--at", str(moment), *source))
        is_same_storage = key.startswith((CLAIMS, VOLUMES)) and not _is_another(then, now)
        if is_same_storage or key.startswith((DEFINITIONS, objects.NAMESPACES)) or _drops_claims(then, now):
            return (_("Edit it by hand. Deleting it can destroy data."),)
        if key.startswith(CLAIMS):
            return self._steps_to_swap_claim(name, then, now, undelete, coming)
        back = _("Bring the earlier version back: `{undelete}`", undelete=undelete)
        if key.startswith(VOLUMES):
            keep = _("Keep the new volume: `{retain}`", retain=retain_command((name.name,)))
            return keep, _("Delete its claim, if it has one, then `{delete}`", delete=kubectl("delete", name)), back
        if key.startswith((SECRETS, CONFIG_MAPS)) and self.lost_owner(write) and objects.metadata(then) is None:
            check = _("Go on only if the live object has no ownerReferences. Else let its operator keep it.")
            return check, _("Stop whatever made it again, then `{delete}`", delete=kubectl("delete", name)), back
        if name.kind == "statefulsets" or objects.metadata(now) is None:
            delete = _(
                "Stop whatever changed it, then delete it without what it owns: `{delete}`",
                delete=kubectl("delete", name, "--cascade=orphan"),
            )
        else:
            delete = _(
                "Stop whatever changed it, then delete it with all that it owns: `{delete}`",
                delete=kubectl("delete", name),
            )
        return delete, back

    def _steps_to_swap_claim(
        self, name: ObjectName, then: bytes, now: bytes, undelete: Rerun, coming: Collection[bytes]
    ) -> tuple[str, ...]:
        """Return how to get a claim back on its old volume, and keep the new volume too."""
        old, new = objects.volume_of(then), objects.volume_of(now)
        if not old:
            return (_("Edit it by hand. Deleting it can destroy data."),)
        volume = VOLUMES + old.encode()
        if _was_erased(self.history, volume, _uid(then)):
            return (_("Its old volume {volume} was erased, so keep the new claim.", volume=old),)
        keep = []
        if volume in coming or self.cluster.existing([volume]):
            both = dict.fromkeys(filter(None, (old, new)))
            keep.append(_("Keep the volumes: `{retain}`", retain=retain_command(both)))
        elif surviving_volume(self.history, volume):
            if new:
                keep.append(_("Keep the new volume: `{retain}`", retain=retain_command((new,))))
            undelete = Rerun((*undelete.arguments, "--include", str(name_of(volume))))
        else:
            return (_("Its old volume {volume} is gone.", volume=old),)
        return (
            *keep,
            _("Stop its pods and whatever made it again, then `{delete}`", delete=kubectl("delete", name)),
            _("Bring the old claim back: `{undelete}`", undelete=undelete),
        )


def _uid(value: bytes) -> str:
    return objects.metadata_or_empty(value).uid


def _is_another(then: bytes, now: bytes) -> bool:
    return _uid(then) != _uid(now)


def _drops_claims(then: bytes, now: bytes) -> bool:
    """Return whether an earlier version of a StatefulSet would scale it down, and delete claims with the replicas."""
    kept, running = objects.ordinals(then), objects.ordinals(now)
    return objects.deletes_claims_when_scaled(then) and any(number not in kept for number in running)
