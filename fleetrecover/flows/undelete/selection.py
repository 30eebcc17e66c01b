"""Turn the options of `undelete` into keys and revisions of a history, and find what that selection misses.

It can miss other keys of the same deletion, and changes that were made just before it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.errors import Refused
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.flows.history import OpenHistory
from fleetrecover.history.deletions import Deletion
from fleetrecover.history.dependencies import last_non_terminating_version
from fleetrecover.history.helm import is_managed_by_helm
from fleetrecover.history.object_lookup import find_object_key, list_object_versions
from fleetrecover.history.overwrites import find_changes_before_deletion
from fleetrecover.history.removals import SLOW_TICK, is_heartbeat_key
from fleetrecover.history.undelete.history_listing import list_dependencies_to_include
from fleetrecover.history.undelete.lost_writes import LostWrites, lost_writes_warnings
from fleetrecover.history.undelete.planner import (
    UndeletePlan,
    Wanted,
    find_last_deletion_revision,
    format_key_name,
    refuse_terminating,
)
from fleetrecover.history.undelete.rules import Obstacle, RunningCluster
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.objects import NAMESPACES, ObjectName, object_name_of
from fleetrecover.language import Rerun, _, join_text
from fleetrecover.shell.history import split_into_txn_batches
from fleetrecover.util.moments import Moment

FROM_A_SNAPSHOT = _("`{snapshot_list}` shows the snapshots; --from takes the objects from one of them")
"""The hint of a refusal whose cause may lie before the history."""
_LISTS = _("`{history}` lists what was deleted", history=Rerun(("history",)))


@dataclass(frozen=True)
class UndeleteOptions:
    """The command's arguments. `snapshot` is that of `--from`, and `more` are further namespaces or objects."""

    wanted: Wanted
    at: Moment | None = None
    snapshot: str = ""
    dry_run: bool = False
    more: tuple[Wanted, ...] = ()
    deletion: int = 0
    replace: bool = False
    _: KW_ONLY
    more_deletions: tuple[int, ...] = ()
    include: tuple[ObjectName, ...] = ()
    without_dependencies: bool = False

    @property
    def deletion_revisions(self) -> tuple[int, ...]:
        """The revisions of all rows that were named."""
        return tuple(filter(None, (self.deletion, *self.more_deletions)))

    def build_rerun_command(self, revision: int) -> Rerun:
        """Return the same command. `revision` stands for `--at`, because "20m ago" would mean another moment."""
        words = ["undelete"]
        for row in self.deletion_revisions:
            words += ["--deletion", str(row)]
        parts = (self.wanted, *self.more)
        for each in parts:
            if each.namespace and any(part.object for part in parts):  # --namespace would say where those are
                words += ["--object", f"namespaces/{each.namespace}"]
            elif each.namespace:
                words += ["--namespace", each.namespace]
            elif each.object:
                words += each.cli_option
        if self.wanted.prefix is not None:
            words += self.wanted.cli_option
        if self.at is not None:
            words += ["--at", str(revision)]
        if self.snapshot:
            words += ["--from", self.snapshot]
        if self.replace:
            words.append("--replace")
        for name in self.include:
            words += ["--include", str(name)]
        if self.without_dependencies:
            words.append("--without-dependencies")
        return Rerun(tuple(words))


@dataclass(frozen=True)
class Selection:
    """What comes back, each part as of its revision, and the keys of `--include`. A later part overrides an earlier one."""

    parts: Sequence[tuple[Wanted, int]]
    include: Sequence[bytes]


def resolve_selection(history: OpenHistory, options: UndeleteOptions, cluster: RunningCluster) -> Selection:
    """Resolve the options. Raises UsageError, or Refused if one of them matches nothing."""
    if history.lost is not None:
        return _select_from_lost_writes(history, history.lost, options, cluster)
    # Newest first: of an object that was deleted twice, the one from before all the rows comes back.
    rows = [_find_deletion_at(history, revision) for revision in sorted(options.deletion_revisions, reverse=True)]
    parts = []
    for selector in (options.wanted, *options.more):
        wanted = selector
        if selector.object is not None and (key := find_object_key(history.keys, selector.object)):
            refuse_terminating(cluster, [key])
            wanted = Wanted(object=object_name_of(key), keys=frozenset([key]))
        found = [(replace(wanted, keys=row.keys & (wanted.keys or row.keys)), row.revision_before) for row in rows]
        found = found or [(wanted, _choose_revision_to_restore(history, options, wanted))]
        matching = [part for part in found if _has_matching_key(history.keys, *part)]
        if not matching:
            moment = history.format_revision_with_time(found[0][1])
            problem = _(
                "{name} matches nothing at {moment}; nothing was changed", name=selector.cli_option[1], moment=moment
            )
            raise Refused(problem, hint=_LISTS)
        parts += matching
    return Selection(parts, [_find_included_object_key(history, name) for name in options.include])


def _select_from_lost_writes(
    history: OpenHistory, lost: LostWrites, options: UndeleteOptions, cluster: RunningCluster
) -> Selection:
    """Select among the keys of the lost writes. Those that they only changed count if they are named, or with --replace."""
    keys = {*lost.missing, *lost.present}
    if options.wanted == Wanted():
        keys.update(lost.changed if options.replace else ())
        revision = history.revision_at(options.at, _LISTS) if options.at else history.keys.last
        return Selection(
            [(Wanted(keys=frozenset(keys)), revision)],
            [_find_included_object_key(history, each) for each in options.include],
        )
    keys.update(lost.changed)
    named = resolve_selection(replace(history, lost=None), options, cluster)
    parts = [(replace(each, keys=frozenset(keys & (each.keys or keys))), at) for each, at in named.parts]
    return replace(named, parts=parts)


def with_unrestored_key_cautions(plan: UndeletePlan, history: OpenHistory) -> UndeletePlan:
    """List what the lost writes of a backup did besides, and what therefore stays as it is."""
    if history.lost is None:
        return plan
    accounted_for = plan.keys_accounted_for
    unchanged = [key for key in history.lost.changed if key not in accounted_for]
    return replace(plan, cautions=(*plan.cautions, *lost_writes_warnings(history.lost, unchanged)))


def note_unselected_deletions(
    plan: UndeletePlan, history: OpenHistory, options: UndeleteOptions, selection: Selection, cluster: RunningCluster
) -> UndeletePlan:
    """List as left out what went in the same rows as the selection, matches the request, and stays missing.

    A moment can lie inside a row: `kubectl delete -f DIR` deletes some objects before their Namespace.
    """
    if options.deletion_revisions:  # a row is selected as of its own beginning
        return plan
    requests = [wanted for wanted, __ in selection.parts]
    accounted_for = plan.keys_accounted_for
    rest: list[tuple[KeyWrite, int]] = []
    for row in history.deletions:
        keys = [key for key in row.keys - accounted_for if any(each.matches(key) for each in requests)]
        if keys and row.undelete and _selection_overlaps_deletion(history.keys, selection, row):
            rest += [
                (write, row.revision_before)
                for write in _find_still_missing_versions(history.keys, keys, row.revision_before, cluster)
            ]
    if not rest:
        return plan

    lost = {write.key for write, __ in rest}
    rows = sorted({revision for __, revision in rest})
    wanted, *more = (each for each in requests if any(map(each.matches, lost)))  # any other would be refused
    include = list_dependencies_to_include(history.keys, rest, lost | accounted_for)
    options = replace(options, wanted=wanted, more=tuple(more), include=tuple(include))
    if options.snapshot:  # --deletion knows only the rows of the cluster's own history
        options = replace(options, at=Moment(rows[0]))
    else:
        options = replace(options, at=None, more_deletions=tuple(rows))
    reason = _(
        "they went in the same deletion, but were absent or terminating at that moment. `{undelete}` brings them back",
        undelete=options.build_rerun_command(rows[0]),
    )
    return plan.with_keys_left_out(lost, Obstacle("same-deletion", reason))


def _selection_overlaps_deletion(history: KeyHistory, selection: Selection, row: Deletion) -> bool:
    """Return whether any selected object went in this row."""
    versions = [last_non_terminating_version(history, key) for key in selection.include]
    for wanted, revision in selection.parts:
        versions += [history.get(key, revision) for key in row.keys if wanted.matches(key)]
    return any(row.has_deleted_version(history, each) for each in versions if each is not None)


def _find_still_missing_versions(
    history: KeyHistory, keys: list[bytes], revision: int, cluster: RunningCluster
) -> Iterator[KeyWrite]:
    """Yield the versions of a revision that the cluster lacks, and that no controller will replace."""
    versions = {key: write for key in keys if (write := history.get(key, revision))}
    for batch in split_into_txn_batches((key, write.size) for key, write in versions.items()):
        current = cluster.values(batch)
        for key in batch:
            then, now = history.read_value(versions[key]), current.get(key)
            is_finished_work = (
                objects.has_pod_or_job_finished(key, then) and objects.parse_metadata_or_empty(then).controller
            )
            if (
                is_finished_work
                or objects.is_replaced_by_controller(key, then)
                or objects.is_managed_by_api_server(key, then)
            ):
                continue
            if now is None or objects.is_terminating(now) or objects.classify_content_change(key, then, now):
                yield versions[key]


def revision_in_snapshot(snapshot: OpenHistory, moment: Moment | None) -> int | None:
    """Return a snapshot's last revision that is not after a moment; None if it has only later ones."""
    keys = snapshot.keys
    if moment is None:
        return keys.last
    revision = moment.revision
    if moment.time is not None:
        ended = snapshot.clock.time_of_revision(keys.last)
        if ended is None:
            return None
        revision = keys.last if moment.time.timestamp() > ended + SLOW_TICK else snapshot.first_revision_since(moment)
    return min(revision, keys.last) if revision >= keys.first else None


def has_keys_missing_from_cluster(
    snapshot: KeyHistory, options: UndeleteOptions, cluster: RunningCluster, *, at: int | None = None
) -> bool:
    """Return whether a snapshot has wanted objects, from before their deletion began, that the cluster lacks or has otherwise."""
    wanted = {}
    for selector in (options.wanted, *options.more):
        if selector.namespace and objects.is_terminating(
            snapshot.value_at(NAMESPACES + selector.namespace.encode(), at)
        ):
            return False
        for write in snapshot.keys_with_prefix(selector.prefix or b"", at):
            if write.lease or is_heartbeat_key(write.key) or not _matches_with_optional_namespace(selector, write.key):
                continue
            value = snapshot.read_value(write)
            if not objects.is_terminating(value) and (
                selector.object or not objects.is_derived_by_controller(write.key, value)
            ):
                wanted[write.key] = write
    for batch in split_into_txn_batches((key, write.size) for key, write in wanted.items()):
        current = cluster.values(batch)
        for key in batch:
            if key not in current or objects.classify_content_change(
                key, snapshot.read_value(wanted[key]), current[key]
            ):
                return True
    return False


def _matches_with_optional_namespace(selector: Wanted, key: bytes) -> bool:
    """Return whether a key is wanted, where an object's namespace may have been left out."""
    if selector.object is not None and not selector.object.namespace:
        selector = Wanted(object=replace(selector.object, namespace=(object_name_of(key) or selector.object).namespace))
    return selector.matches(key)


def _has_matching_key(history: KeyHistory, wanted: Wanted, revision: int) -> bool:
    return any(wanted.matches(each.key) for each in history.keys_with_prefix(wanted.prefix or b"", revision))


def _find_deletion_at(history: OpenHistory, revision: int) -> Deletion:
    for row in history.deletions:
        if row.revision_before == revision and row.undelete:
            return row
    raise history.build_out_of_range_error(_("no deletion is listed at revision {revision}", revision=revision), _LISTS)


def _find_included_object_key(history: OpenHistory, name: ObjectName) -> bytes:
    key = find_object_key(history.keys, name)
    if key is None:
        raise history.build_out_of_range_error(_("{name} is not in the history", name=name), _LISTS)
    return key


def _choose_revision_to_restore(history: OpenHistory, options: UndeleteOptions, wanted: Wanted) -> int:
    """Return the revision whose keys come back. Raises Refused if it cannot be reached."""
    keys = history.keys
    if options.at is not None:
        versions = [each for key in wanted.keys or () for each in list_object_versions(keys, key)]
        listed = [max(each.revision, keys.first) for each in versions if each.change in ("created", "changed")]
        return history.revision_at(options.at, FROM_A_SNAPSHOT, versions=listed)
    began = find_last_deletion_revision(keys, wanted) if wanted.prefix is None else None
    if options.snapshot and (began is None or any(wanted.matches(each.key) for each in keys.keys_with_prefix(b""))):
        return keys.last
    if began is None or began <= keys.first:
        hint: str = FROM_A_SNAPSHOT
        problem = _("no deletion of {name} begins in the history", name=wanted.cli_option[1])
        if began is None and wanted.namespace and keys.get(NAMESPACES + wanted.namespace.encode()):
            command = Rerun(("history", *wanted.cli_option))
            hint = _("the namespace exists; `{history}` lists what was deleted in it", history=command)
        elif began is None and wanted.keys:
            hint = _(
                "the object exists; `{history}` lists its versions", history=Rerun(("history", *wanted.cli_option))
            )
        raise history.build_out_of_range_error(problem, hint)
    return began - 1


def with_late_change_cautions(plan: UndeletePlan, history: OpenHistory, options: UndeleteOptions) -> UndeletePlan:
    """Add a caution for the wanted versions that were set shortly before their deletion, and so may be the wrong ones."""
    versions = (*plan.writes, *plan.back, *plan.equal, *(each.earlier for each in plan.conflicts))
    cautions = []
    for revision, changes in find_changes_before_deletion(history.keys, history.clock, versions).items():
        wanted, *more = (Wanted(object=object_name_of(each.key)) for each in changes)
        earlier = UndeleteOptions(wanted, Moment(revision), options.snapshot, more=tuple(more), replace=True)
        caution = _(
            "changed shortly before the deletion: {names}. If that was part of the accident, `{undelete}` puts back the "
            "content of {moment}",
            names=join_text(", ", [format_key_name(each.key) for each in changes]),
            undelete=earlier.build_rerun_command(revision),
            moment=history.format_revision_with_time(revision),
        )
        if any(is_managed_by_helm(history.keys.value_at(each.key, each.last)) for each in changes):
            caution += _(". If a Helm upgrade made that change, roll it back with Helm instead")
        cautions.append(caution)
    return replace(plan, cautions=(*plan.cautions, *cautions))
