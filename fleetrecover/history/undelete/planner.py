"""Decide which keys of a history go back into the running cluster, in which order, and what the operator must look at."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial

from fleetrecover import bounds
from fleetrecover.errors import Refused
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.history import helm
from fleetrecover.history.deletions import deletion_start_revision
from fleetrecover.history.dependencies import (
    Dependency,
    find_object_dependencies,
    find_owner_keys,
    last_non_terminating_version,
    last_volume_version_if_retained,
)
from fleetrecover.history.removals import find_erased_volume_key, is_heartbeat_key, was_obsolete_when_deleted
from fleetrecover.history.terminating import format_retain_volumes_command, retain_volumes_advice, volume_names
from fleetrecover.history.undelete.cautions import (
    lost_volume_data_warnings,
    missing_resources_warnings,
    replacement_warnings,
    service_address_warnings,
)
from fleetrecover.history.undelete.conflicts import ClusterAfter, Conflict, Protections, Rehearsal, find_conflict
from fleetrecover.history.undelete.helm_records import find_inconsistent_helm_records
from fleetrecover.history.undelete.order import may_trigger_controllers, order_writes_safely, owner_chain
from fleetrecover.history.undelete.rules import (
    Obstacle,
    RunningCluster,
    describe_access_grants,
    find_harmful_writes,
    find_unreadable_custom_resources,
    volumes_awaiting_erasure,
    volumes_to_retain,
)
from fleetrecover.kubernetes import content, objects
from fleetrecover.kubernetes.live_fields import preserve_live_values
from fleetrecover.kubernetes.losses import Effect, Losses, summarize_losses
from fleetrecover.kubernetes.objects import CLAIMS, NAMESPACES, VOLUMES, ObjectMetadata, ObjectName, object_name_of
from fleetrecover.language import Rerun, _, join_text, ngettext
from fleetrecover.shell.history import split_into_txn_batches


@dataclass(frozen=True)
class Wanted:
    """What to bring back. A key must match each field that is set, and one must be."""

    namespace: str = ""
    object: ObjectName | None = None
    prefix: bytes | None = None
    keys: frozenset[bytes] | None = None

    @property
    def cli_option(self) -> tuple[str, str]:
        """The option that asks for it, and its value."""
        if self.prefix is not None:
            return "--prefix", self.prefix.decode("utf-8", "backslashreplace")
        return ("--object", str(self.object)) if self.object else ("--namespace", self.namespace)

    def matches(self, key: bytes) -> bool:
        """Return whether a key is wanted. Heartbeats in a namespace are not."""
        if self.keys is not None and key not in self.keys:
            return False
        if self.prefix is not None and (not key.startswith(self.prefix) or key == b"compact_rev_key"):
            return False
        if self.object is not None:
            name = object_name_of(key)
            return name is not None and name.matches_kubectl_name(self.object)
        if not self.namespace:
            return self.keys is not None or self.prefix is not None
        own = NAMESPACES + self.namespace.encode()
        if self.namespace.encode() not in key:  # much faster than parsing it
            return False
        return key == own or own in objects.namespace_and_crd_keys(key)


@dataclass(frozen=True)
class UndeletePlan:
    """The `writes` to repeat, in order, and a count of the wanted keys that exist. It holds no value.

    Of the existing keys, `replaces` are among the writes, `conflicts` stay as they are, and `back` were written by an earlier
    run. `races` says that controllers would act on a part of the writes. `lacks_data`: a volume was probably destroyed.
    The `retained` volumes get the reclaim policy Retain. `grants` describes each role, binding and token among the writes.
    The `equal` keys have the wanted content without any run. `uids` maps the old uid of each object that was made again to
    its live one. The `adopted` writes are made by a controller whose own object exists, and are left to it.
    `kept` describes the live values that stay in the objects that are equal or replaced. `moments` has the revision at which
    each key is wanted. The `companions` come back only together with `--replace` of the conflicts. `next_commands` are the
    commands that replace conflicts.
    """

    revision: int
    writes: tuple[KeyWrite, ...]
    existing: int
    left_out: Mapping[Obstacle, tuple[bytes, ...]] = field(default_factory=dict)
    cautions: tuple[str, ...] = ()
    conflicts: tuple[Conflict, ...] = ()
    replaces: Mapping[bytes, Conflict] = field(default_factory=dict)
    back: tuple[KeyWrite, ...] = ()
    races: bool = False
    lacks_data: bool = False
    _: KW_ONLY
    retained: frozenset[bytes] = frozenset()
    grants: Mapping[bytes, str] = field(default_factory=dict)
    equal: tuple[KeyWrite, ...] = ()
    uids: Mapping[str, str] = field(default_factory=dict)
    adopted: frozenset[bytes] = frozenset()
    kept: Mapping[bytes, tuple[str, ...]] = field(default_factory=dict)
    moments: Mapping[bytes, int] = field(default_factory=dict)
    companions: frozenset[bytes] = frozenset()
    next_commands: tuple[Rerun, ...] = ()

    def value_to_write(self, history: KeyHistory, write: KeyWrite, live_value: bytes = b"") -> bytes:
        """Return what one of the writes puts into the cluster. `live_value` is the value that it replaces."""
        value, kind = history.read_value(write), objects.object_kind_of(write.key)
        if live_value:
            value = content.build_rollback_update(kind, value, live_value)
        if kind and self.uids:
            value = content.replace_uids(value, self.uids)
        # Its Deployment would trust the old status, and stop the running pods at once instead of rolling them.
        if kind == "replicasets" and write.key in self.adopted:
            value = content.with_zero_replicas(value)
        return objects.with_retain_policy(value) if write.key in self.retained else value

    @property
    def restored_objects(self) -> Losses:
        """The objects that come back, by kind and namespace."""
        return summarize_losses("", "", ((write.key, Effect.RESTORED) for write in self.writes))

    @property
    def is_partial(self) -> bool:
        """Whether something stays missing that its owner will not create again."""
        return bool(self.conflicts or self.lacks_data or self.unrecovered_keys)

    @property
    def unrecovered_keys(self) -> dict[Obstacle, tuple[bytes, ...]]:
        """The part of `left_out` that is a loss."""
        return {obstacle: keys for obstacle, keys in self.left_out.items() if obstacle not in _HARMLESS}

    @property
    def keys_accounted_for(self) -> set[bytes]:
        """The keys that come back, are back, or stay away for a reason other than the chosen moment."""
        keys = {write.key for write in (*self.writes, *self.back, *self.equal)}
        keys.update(each.earlier.key for each in self.conflicts)
        for obstacle, left_out in self.left_out.items():
            if obstacle != _TERMINATING:
                keys.update(left_out)
        return keys

    def with_keys_left_out(self, keys: set[bytes], obstacle: Obstacle) -> UndeletePlan:
        """Return the plan with these keys listed under this obstacle, and under no other."""
        left_out = {}
        for other, listed in self.left_out.items():
            if remaining := tuple(key for key in listed if key not in keys):
                left_out[other] = remaining
        left_out[obstacle] = tuple(sorted(keys))
        return replace(self, left_out=left_out)


_NAMED_NEEDS = 5
_LEASED = Obstacle("leased", _("they had an etcd lease, so their owner writes them again"))
_REPLACED = Obstacle("controlled", _("their controller exists and creates what it needs"))
_TERMINATING = Obstacle("terminating", _("their deletion had already begun at that moment"))
_EXPIRED = Obstacle("routine", _("they belong to a finished Job or an old Helm revision"))
_PENDING = Obstacle(
    "helm-pending", _("Helm was in the middle of this revision, and would refuse every upgrade. Deploy it again")
)
_HARMLESS = frozenset({_LEASED, _REPLACED, _TERMINATING, _EXPIRED, _PENDING})
_ORPHANED = Obstacle("owner", _("their owner is gone, so Kubernetes would delete them"))
_ERASED = Obstacle("erased", _("they were erased, and their claims were made again on other volumes"))
_STILL_TERMINATING = Obstacle(
    "still-terminating", _("they are still terminating; `{history}` shows how to keep a claim's data")
)


def find_last_deletion_revision(history: KeyHistory, wanted: Wanted) -> int | None:
    """Return the revision at which the last deletion of the namespace or object began; None if the history has none.

    Raises Refused if a namespace's value is encrypted, because its contents are deleted long before its key is.
    """
    for end in history.iter_deletions():
        if wanted.object and wanted.matches(end.key):
            return deletion_start_revision(history, end)
        if end.key != NAMESPACES + wanted.namespace.encode():
            continue
        if objects.parse_object_metadata(history.value_at(end.key, end.revision - 1)) is None:
            raise Refused(
                _(
                    "namespace {name} is stored encrypted, so the start of its deletion is unknown",
                    name=wanted.namespace,
                ),
                hint=_("`{history}` prints the --at to use", history=Rerun(("history", *wanted.cli_option))),
            )
        return deletion_start_revision(history, end)
    return None


def refuse_terminating(cluster: RunningCluster, keys: Iterable[bytes]) -> None:
    """Raise Refused if one of these namespaces or objects is being deleted. Its controller would delete our keys too."""
    for key, value in cluster.values(keys).items():
        if not objects.is_terminating(value):
            continue
        # Once the deletion has finished, a volume with the policy Delete is destroyed.
        retain = retain_volumes_advice(key, cluster.keys_under, cluster.values)
        then = _(
            "`{history}` shows what holds the deletion up, and whether the object can come back. If it can, run the "
            "same command again once it is gone"
        )
        raise Refused(
            _("{name} is still terminating; nothing was changed", name=object_name_of(key)),
            hint=join_text("\n", filter(None, (retain, then))),
        )


def plan_undelete(
    history: KeyHistory,
    wanted: Wanted,
    revision: int,
    cluster: RunningCluster,
    missing_key: Callable[[bytes], str],
    *,
    more: Sequence[tuple[Wanted, int]] = (),
    replace: bool = False,
    paused: bool = False,
    include: Sequence[bytes] = (),
    without_dependencies: bool = False,
    command: Rerun | None = None,
    snapshot: str = "",
) -> UndeletePlan:
    """Plan to bring back the wanted keys of a revision, `more` of other revisions, and the last versions of `include`.

    `missing_key` returns the name of a value's encryption key if an API server lacks it. `paused` says that the controller
    managers can be paused for the writes. Raises Refused, also for a missing dependency: the hint then extends `command`.
    `snapshot` names the history if it is one snapshot alone.
    """
    parts = ((wanted, revision), *more)
    protections = Protections(history, cluster, snapshot)
    request = _Request(
        history=history,
        missing_key=missing_key,
        protections=protections,
        parts=parts,
        include=include,
        replaces=replace,
        without_dependencies=without_dependencies,
    )
    planner, lacking, missing = request.decide_keys(cluster)
    planner.refuse_volume_erasure()
    if not without_dependencies and (lacking or missing):
        command = command or Rerun(("undelete", *wanted.cli_option, "--at", str(revision)))
        impossible = {each.needed.key: planner.left_out.get(each.needed.key, _ORPHANED) for each in missing}
        raise _missing_dependencies_error([*lacking, *missing], impossible, command)
    planner.simulate_replace()
    return planner.with_conflict_advice(planner.build_plan(revision, missing, paused=paused))


@dataclass(frozen=True)
class _Request:
    """The arguments of `plan_undelete`. Advice is tested by deciding the request that it would make."""

    history: KeyHistory
    missing_key: Callable[[bytes], str]
    protections: Protections
    parts: Sequence[tuple[Wanted, int]]
    include: Sequence[bytes] = ()
    replaces: bool = False
    without_dependencies: bool = False

    def decide_keys(self, cluster: RunningCluster) -> tuple[_Planner, list[Dependency], list[Dependency]]:
        """Return the decisions, the dependencies that had to be added for them, and those that stay missing."""
        added = {key: write for key in self.include if (write := last_non_terminating_version(self.history, key))}
        tried = set(added.values())
        lacking: list[Dependency] = []
        # Each round adds what the last one lacked, so that one refusal can name the dependencies of dependencies.
        while True:
            planner = _Planner(self, cluster)
            for wanted, revision in self.parts:
                planner.select_wanted_keys(wanted, revision)
            planner.add_included_writes(added.values())
            planner.find_absent_namespaces_and_crds()
            planner.compare_with_cluster(replace=self.replaces)
            planner.leave_out_impossible()
            planner.leave_out_orphans()
            planner.leave_out_harmful()
            if not self.without_dependencies:
                planner.add_erased_volumes()
            missing = planner.missing_dependencies(await_terminating=not self.without_dependencies)
            untried = [each for each in missing if each.needed not in tried]
            if self.without_dependencies or not untried:
                return planner, lacking, missing
            lacking += [each for each in untried if each.needed.key not in self.include]
            added |= {each.needed.key: each.needed for each in untried}
            tried.update(each.needed for each in untried)

    def simulate_undelete(self, key: bytes, moment: int, cluster: RunningCluster) -> Rehearsal:
        """Return what `undelete --object` would do for a key in a cluster that lacks it."""
        wanted = Wanted(object=object_name_of(key), prefix=key)  # the prefix only spares reading every key
        request = _Request(self.history, self.missing_key, self.protections, [(wanted, moment)])
        try:
            planner, lacking, missing = request.decide_keys(cluster)
        except Refused as error:
            return Rehearsal(error.ending.problem)
        if missing:
            return Rehearsal(join_text("; ", _describe_missing_dependencies(missing)))
        if key not in planner.coming:
            return Rehearsal(planner.left_out[key].reason)
        return Rehearsal(include=tuple(sorted({each.needed.key for each in lacking})))


def _describe_missing_dependencies(missing: Sequence[Dependency]) -> list[str]:
    """Return a sentence for each missing object, which names the first object that needs it."""
    dependents = {each.needed.key: each.dependent for each in reversed(missing)}
    return [
        _("{name} needs {other}, which is missing", name=format_key_name(dependent), other=format_key_name(key))
        for key, dependent in sorted(dependents.items())
    ]


def _missing_dependencies_error(
    missing: Sequence[Dependency], impossible: Mapping[bytes, Obstacle], command: Rerun
) -> Refused:
    hints = []
    for key, obstacle in impossible.items():
        hints.append(_("{name} cannot come back: {reason}", name=format_key_name(key), reason=obstacle.reason))
    keys = sorted({each.needed.key for each in missing} - impossible.keys())
    if not impossible:
        words = [word for key in keys for word in ("--include", format_key_name(key))]
        hints.append(_("`{undelete}` brings back what is missing too", undelete=Rerun((*command.arguments, *words))))
    hints.append(_("To go on without it, add --without-dependencies. A StatefulSet then gets new, empty claims."))
    needs = _describe_missing_dependencies(missing)
    if len(needs) > _NAMED_NEEDS:
        needs[_NAMED_NEEDS:] = [_("{count:,} more are missing", count=len(needs) - _NAMED_NEEDS)]
    return Refused.with_nothing_changed(join_text("; ", needs), hint=join_text("\n", hints))


class _Planner:
    """The steps of `plan_undelete`, in their order."""

    def __init__(self, request: _Request, cluster: RunningCluster) -> None:
        self.request = request
        self.history = request.history
        self.cluster = cluster
        self.missing_key = request.missing_key
        self.protections = request.protections
        self.wanted: dict[bytes, KeyWrite] = {}
        self.moments: dict[bytes, int] = {}
        self.named: set[bytes] = set()  # asked for by --object or --include
        self.added: set[bytes] = set()
        self.orphans: set[bytes] = set()  # left out for want of an owner that may come back
        self.absent_containers: set[bytes] = set()
        self.coming: dict[bytes, ObjectMetadata] = {}
        self.existing = 0
        self.back: list[KeyWrite] = []
        self.equal: list[KeyWrite] = []
        self.uids: dict[str, str] = {}
        self.adopted: set[bytes] = set()
        self.conflicts: dict[bytes, Conflict] = {}
        self.left_out: dict[bytes, Obstacle] = {}
        self.kept: dict[bytes, tuple[str, ...]] = {}
        self.companions: set[bytes] = set()

    def wanted_value(self, key: bytes) -> bytes:
        return self.history.read_value(self.wanted[key])

    def select_wanted_keys(self, wanted: Wanted, revision: int) -> None:
        keys = []
        for write in self.history.keys_with_prefix(wanted.prefix or b"", revision):
            if not wanted.matches(write.key):
                continue
            keys.append(write.key)
            self.wanted[write.key] = write
            self.moments[write.key] = revision
            if len(self.wanted) > bounds.DELETED_KEYS:
                raise Refused(
                    _("more than {count:,} keys match; nothing was changed", count=bounds.DELETED_KEYS),
                    hint=_("bring them back in parts, with a longer --prefix each"),
                )
        if wanted.object is not None:
            if len(keys) > 1:
                names = ", ".join(map(format_key_name, keys))
                raise Refused(_("{name} can mean several objects: {names}", name=wanted.object, names=names))
            self.named.update(keys)

    def add_included_writes(self, writes: Iterable[KeyWrite]) -> None:
        for write in writes:
            self.wanted[write.key] = write
            self.moments[write.key] = max(write.revision, self.history.first)
            self.named.add(write.key)
            self.added.add(write.key)

    def find_absent_namespaces_and_crds(self) -> None:
        """Find out which of the namespaces and definitions that the objects need are absent."""
        needed = set()
        for key, revision in self.moments.items():
            if key.startswith(NAMESPACES):
                needed.add(key)
            for container in objects.namespace_and_crd_keys(key):
                # A built-in kind has no definition.
                if container not in needed and self.history.get(container, revision):
                    needed.add(container)
        refuse_terminating(self.cluster, needed | self.named)
        self.absent_containers = needed - self.cluster.existing(needed)

    def compare_with_cluster(self, *, replace: bool) -> None:
        for batch in split_into_txn_batches((key, write.size) for key, write in self.wanted.items()):
            current = self.cluster.values(batch)
            for key in batch:
                if key in current:
                    self.compare_with_live_value(key, current[key])
                conflict = self.conflicts.get(key)
                if key not in current or (replace and conflict and not conflict.protected):
                    self.coming[key] = objects.parse_metadata_or_empty(self.wanted_value(key))

    def compare_with_live_value(self, key: bytes, live_value: bytes) -> None:
        write, then = self.wanted[key], self.wanted_value(key)
        self.existing += 1
        if (
            write.lease
            or is_heartbeat_key(key)
            or objects.is_terminating(then)
            or helm.is_pending_record(self.history, write)
        ):
            return
        old, live = objects.parse_metadata_or_empty(then), objects.parse_metadata_or_empty(live_value)
        if old.uid and live.uid and old.uid != live.uid:
            self.uids[old.uid] = live.uid
        if not objects.is_derived_by_controller(key, then) and (
            kept := preserve_live_values(objects.object_kind_of(key), then, live_value).details
        ):
            self.kept[key] = kept
        if objects.is_terminating(live_value) and not objects.is_replaced_by_controller(key, then):
            self.left_out[key] = _STILL_TERMINATING
        elif conflict := find_conflict(self.history, write, then, live_value):
            reason = self.protections.reason_against_replace(
                write, live_value, is_named=key in self.named and key not in self.added
            )
            self.conflicts[key] = replace(conflict, protected=reason)
        elif conflict := self.find_named_object_conflict(key, live_value):
            self.conflicts[key] = conflict
        elif objects.is_derived_by_controller(key, then):
            return
        elif old.uid == live.uid and self.history.next_deletion(write):
            self.back.append(write)
        else:
            self.equal.append(write)

    def find_named_object_conflict(self, key: bytes, live_value: bytes) -> Conflict | None:
        """Return a difference that counts only because `--object` names the object. `--replace` does not undo it."""
        write, then = self.wanted[key], self.wanted_value(key)
        if key not in self.named or key in self.added:
            return None
        parts = content.list_changed_parts(objects.object_kind_of(key), then, live_value)
        if parts and objects.is_derived_by_controller(key, then):
            reason = _("its controller sets its content. Put back the object that owns it")
        elif parts and key.startswith(VOLUMES) and not self.history.next_deletion(write):
            reason = _("--replace never sets the reclaim policy Delete. Edit it by hand")
        else:
            return None
        state = "made-again" if objects.parse_metadata_or_empty(then).uid in self.uids else "overwritten"
        return Conflict(write, state, protected=reason, parts=parts)

    def leave_out_impossible(self) -> None:
        # Containers first: whether they come back decides about their contents.
        for key in sorted(self.coming, key=lambda key: key not in self.absent_containers):
            if obstacle := self.find_obstacle(key):
                self.left_out[key] = obstacle
                del self.coming[key]

    def find_obstacle(self, key: bytes) -> Obstacle | None:
        write = self.wanted[key]
        if write.lease:  # without its lease it would never expire
            return _LEASED
        if self.coming[key].terminating:  # Kubernetes would finish that deletion
            return _TERMINATING
        if objects.is_managed_by_api_server(key, self.wanted_value(key)) and not objects.is_built_in_api_service(
            self.wanted_value(key)
        ):
            return _REPLACED  # the API server is not paused, and would delete it again
        if helm.is_pending_record(self.history, write):
            return _PENDING
        if key not in self.named and was_obsolete_when_deleted(self.history, write):
            return _EXPIRED
        if name := self.missing_key(self.wanted_value(key)):  # one such value makes every list of its kind fail
            reason = _("an API server lacks their encryption key {name}; add it, then run this again", name=name)
            return Obstacle("encryption-key", reason)
        for container in objects.namespace_and_crd_keys(key):
            if container in self.absent_containers and container not in self.coming:
                return _missing_parent_obstacle(container)
        if key not in self.named and find_erased_volume_key(self.history, write) == key:
            claim = self.conflicts.get(objects.bound_claim_key(self.wanted_value(key)))
            if claim is not None and claim.state == "made-again":
                return _ERASED
        return None

    def leave_out_orphans(self) -> None:
        """Leave out what the garbage collector would delete again, and the pods that a controller has replaced."""
        by_uid = {meta.uid: key for key, meta in self.coming.items()}
        owners = find_owner_keys(self.history, self.coming.values()) | by_uid
        alive = self.update_owner_uids(
            {uid: owners[uid] for meta in self.coming.values() for uid in meta.owners if uid in owners}
        )
        # Owners first, so that what they own is left out with them.
        for key in sorted(self.coming, key=lambda key: len(owner_chain(key, self.coming, by_uid))):
            meta = self.coming[key]
            places = [owners.get(uid, b"") for uid in meta.owners]
            running = [each in alive or each in self.adopted for each in places]
            if not places or any(each in self.coming and not runs for each, runs in zip(places, running, strict=True)):
                continue
            # An owner that the history does not show may be encrypted, and exist.
            if all(places) and not any(running):
                self.left_out[key] = self.left_out.get(places[0], _ORPHANED)
                if self.left_out[key] in (_ORPHANED, _TERMINATING):
                    self.orphans.add(key)
            elif key not in self.named and key not in self.conflicts and self.is_left_to_controller(key):
                self.left_out[key] = _REPLACED
            else:
                if any(running) and objects.is_derived_by_controller(key, self.wanted_value(key)):
                    self.adopted.add(key)
                continue
            del self.coming[key]

    def update_owner_uids(self, owners: Mapping[str, bytes]) -> set[bytes]:
        """Note the uid that each of these owners has after the writes. Return the keys of those that exist now."""
        now = {
            key: objects.parse_metadata_or_empty(value)
            for key, value in self.cluster.values(set(owners.values())).items()
        }
        for uid, key in owners.items():
            final = now.get(key) or self.coming.get(key)
            if final is not None and final.uid not in ("", uid):
                self.uids[uid] = final.uid
        return {key for key, meta in now.items() if meta.uid and not meta.terminating}

    def is_left_to_controller(self, key: bytes) -> bool:
        value = self.wanted_value(key)
        return objects.is_replaced_by_controller(key, value) or objects.has_pod_or_job_finished(key, value)

    def leave_out_harmful(self) -> None:
        found = find_harmful_writes(self.history, [self.wanted[key] for key in self.coming], self.cluster)
        found |= find_inconsistent_helm_records(self.history, self.wanted_versions(self.coming), self.cluster)
        found |= find_unreadable_custom_resources(self.history, self.wanted_versions(self.coming), self.cluster)
        for key, obstacle in found.items():
            self.left_out[key] = obstacle
            del self.coming[key]
        if found:
            self.leave_out_orphans()

    def wanted_versions(self, keys: Iterable[bytes]) -> list[tuple[KeyWrite, int]]:
        return [(self.wanted[key], self.moments[key]) for key in keys]

    def add_erased_volumes(self) -> None:
        """Add the volumes that went with these claims. A claim is Lost without its volume, and no namespace has that."""
        volumes = {}
        for key in (*self.coming, *(write.key for write in self.back)):
            volume = (
                VOLUMES + objects.bound_volume_name(self.wanted_value(key)).encode() if key.startswith(CLAIMS) else b""
            )
            write = self.history.get(volume, self.moments[key]) if volume and volume not in self.wanted else None
            # One that has kept its data is a dependency, and the operator decides about it.
            if write is not None and not last_volume_version_if_retained(self.history, volume):
                value = self.history.read_value(write)
                if objects.has_readable_spec(value) and not objects.is_terminating(value):
                    volumes[volume] = (write, self.moments[key])
        for key in sorted(volumes.keys() - self.cluster.existing(volumes)):
            self.wanted[key], self.moments[key] = volumes[key]
            self.coming[key] = objects.parse_metadata_or_empty(self.wanted_value(key))

    def missing_dependencies(self, *, await_terminating: bool) -> list[Dependency]:
        """Return what the objects need, and the history has, but neither the cluster nor the plan does."""
        versions = self.wanted_versions((*self.coming, *sorted(self.orphans)))
        found = [
            each for each in find_object_dependencies(self.history, versions) if each.needed.key not in self.coming
        ]
        # An orphan stays away, so only its topmost owner is asked for. The next round finds the rest.
        found = [each for each in found if each.dependent in self.coming or self.awaits_owner(each)]
        for key in sorted(self.added):
            for container in (
                self.absent_containers.intersection(objects.namespace_and_crd_keys(key)) - self.coming.keys()
            ):
                if needed := last_non_terminating_version(self.history, container):
                    found.append(Dependency(key, needed))
        keys = sorted({each.needed.key for each in found})
        if await_terminating:
            refuse_terminating(self.cluster, keys)
        existing = self.cluster.existing(keys)
        return [each for each in found if each.needed.key not in existing]

    def awaits_owner(self, dependency: Dependency) -> bool:
        return dependency.is_owner and dependency.needed.key not in self.orphans

    def refuse_volume_erasure(self) -> None:
        """Raise Refused if the writes could have a volume erased. Leaving its claim out would not save it."""
        coming = self.wanted_versions(self.coming)
        keys = volumes_awaiting_erasure(self.history, self.wanted.values(), coming, self.cluster)
        if not keys:
            return
        names = volume_names(keys)
        problem = ngettext(
            "volume {names} has lost its claim and has the reclaim policy Delete. A provisioner that comes back would "
            "erase it",
            "volumes {names} have lost their claims and have the reclaim policy Delete. A provisioner that comes back "
            "would erase them",
            len(names),
            names=", ".join(names),
        )
        hint = _(
            "keep the data, then run the same command again: `{retain}`", retain=format_retain_volumes_command(names)
        )
        raise Refused.with_nothing_changed(problem, hint=hint)

    def simulate_replace(self) -> None:
        """Without `--replace`, find out what it would do, so that it is advised only where it works."""
        if self.request.replaces or all(each.protected for each in self.conflicts.values()):
            return
        trial, __, __ = replace(self.request, replaces=True, without_dependencies=True).decide_keys(self.cluster)
        for key in self.conflicts.keys() & trial.left_out.keys():
            self.left_out[key] = trial.left_out[key]
        self.companions = trial.coming.keys() - self.coming.keys() - self.conflicts.keys()

    def build_plan(self, revision: int, missing: Sequence[Dependency], *, paused: bool) -> UndeletePlan:
        writes = order_writes_safely(self.wanted, self.coming, paused=paused)
        left_out: dict[Obstacle, list[bytes]] = {}
        for key, obstacle in self.left_out.items():
            if key not in self.conflicts:
                left_out.setdefault(obstacle, []).append(key)
        replaces = {key: each for key, each in self.conflicts.items() if key in self.coming}
        created = [write for write in writes if write.key not in replaces]
        others = [*self.back, *self.equal, *(each.earlier for each in self.conflicts.values())]
        volumes = list(lost_volume_data_warnings(self.history, created, self.cluster.values, others=others))
        services = service_address_warnings(self.history, created, self.cluster.keys_under, self.cluster.values)
        definitions = missing_resources_warnings(
            self.history, self.wanted_versions(write.key for write in created), self.wanted
        )
        replacements = replacement_warnings(replaces, [key for key, each in replaces.items() if each.is_encrypted])
        settled = {write.key for write in (*writes, *self.back, *self.equal)}
        return UndeletePlan(
            revision,
            writes,
            self.existing,
            {obstacle: tuple(keys) for obstacle, keys in left_out.items()},
            cautions=(*_describe_missing_dependencies(missing), *volumes, *services, *definitions, *replacements),
            conflicts=tuple(self.unresolved_conflict(key) for key in self.conflicts if key not in replaces),
            replaces=replaces,
            back=tuple(self.back),
            races=any(map(self.may_race_with_controllers, self.coming)),
            lacks_data=bool(volumes),
            retained=self.volumes_needing_retain(writes),
            grants=describe_access_grants(self.history, writes),
            equal=tuple(self.equal),
            uids=self.uids,
            adopted=frozenset(self.adopted),
            kept={key: details for key, details in self.kept.items() if key in settled},
            moments=self.moments,
            companions=frozenset(self.companions),
        )

    def volumes_needing_retain(self, writes: Sequence[KeyWrite]) -> frozenset[bytes]:
        """Return the volumes to write with Retain. A live one that already has the policy Delete keeps it."""
        volumes = volumes_to_retain(self.history, writes)
        live = self.cluster.values(volumes.intersection(self.conflicts))
        return frozenset(key for key in volumes if not objects.is_erased_with_claim(live.get(key, b"")))

    def unresolved_conflict(self, key: bytes) -> Conflict:
        if key in self.left_out:
            return replace(self.conflicts[key], protected=self.left_out[key].reason)
        return self.conflicts[key]

    def with_conflict_advice(self, plan: UndeletePlan) -> UndeletePlan:
        """Add to each protected conflict the steps that get its earlier version back after this plan's writes."""
        writes = {write.key: write for write in plan.writes}
        conflicts = []
        for conflict in plan.conflicts:
            key, steps = conflict.earlier.key, conflict.steps
            # The reason of a tolerated one, which has no fingerprint, or of one that is left out is all the advice.
            if conflict.protected and conflict.fingerprint and key not in self.left_out:
                gone = [key]
                if key.startswith(VOLUMES):  # a volume can be deleted only after its claim
                    gone.append(objects.bound_claim_key(self.cluster.values([key]).get(key, b"")))
                after = ClusterAfter(self.cluster, writes, partial(plan.value_to_write, self.history), gone)
                rehearse = partial(self.request.simulate_undelete, key, self.moments[key], after)
                steps = self.protections.manual_restore_advice(conflict.earlier, self.moments[key], after, rehearse)
            conflicts.append(replace(conflict, steps=steps))
        return replace(plan, conflicts=tuple(conflicts))

    def may_race_with_controllers(self, key: bytes) -> bool:
        """Return whether the controllers may act on a write, so that they pause and the final check waits for them."""
        meta = self.coming[key]
        return may_trigger_controllers(key, meta) or (
            not meta.uid and bool(self.protections.find_recreated_owner(self.wanted[key]))
        )


def _missing_parent_obstacle(key: bytes) -> Obstacle:
    name = key.rpartition(b"/")[2].decode("utf-8", "backslashreplace")
    if key.startswith(NAMESPACES):
        command = Rerun(("undelete", "--namespace", name))
        return Obstacle("namespace", _("their namespace is gone; `{undelete}` brings it back", undelete=command))
    command = Rerun(("undelete", "--object", f"crd/{name}"))
    reason = _("their definition is gone. Bring it back with `{undelete}`, then repeat this command", undelete=command)
    return Obstacle("definition", reason)


def format_key_name(key: bytes) -> str:
    """Return a key as kubectl would name its object, or else as it is."""
    return str(object_name_of(key) or key[: bounds.KEY_NAME].decode("utf-8", "backslashreplace"))
