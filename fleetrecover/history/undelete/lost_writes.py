"""The writes that a recovery went on without, as a member that missed it still has them, and how to get them back."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover import bounds
from fleetrecover.cluster.lineage import ForkPoint
from fleetrecover.cluster.replica import DataLoss
from fleetrecover.errors import Refused
from fleetrecover.etcd.history import KeyHistory, KeyWrite
from fleetrecover.etcd.requests import Request, iter_requests_backwards
from fleetrecover.etcd.salvage import UnbrokenLog
from fleetrecover.etcd.stored_keys import KeyVersion
from fleetrecover.history.undelete.planner import Wanted, format_key_name, plan_undelete
from fleetrecover.history.undelete.rules import RunningCluster
from fleetrecover.kubernetes import objects
from fleetrecover.kubernetes.losses import Effect, Losses, classify_key, summarize_losses
from fleetrecover.language import Rerun, _, join_text, ngettext, pluralize
from fleetrecover.language.message import join_paragraphs
from fleetrecover.shell.history import StoredKey
from fleetrecover.util.run_names import short_run_id

_NAMED = 5
"""Keys of each kind that a message names."""


@dataclass(frozen=True)
class LostWrites:
    """What the writes on `host` that the recovery `run` lacks have done, as far as the running cluster is without it.

    They created the `missing` keys. The cluster has the `changed` keys with other content, and still has the `deleted` ones.
    Its clients have deleted the `gone` keys, and it has the same content in the `present` ones. Heartbeats are
    left out. `backup` is the path of the data, unless that is still in place. `doubts` say what the lists may
    lack, and `problem` why there are none. Clients have written the `rewritten` ones of `changed` since the recovery.

    `undelete` never offers the `leased` keys, which the cluster lacks or has with other content. `changed_and_gone` are
    those of `gone` that the survivor had. `is_incomplete`: one of the doubts is about writes that no list has.
    `blocked` are those of `missing` that `undelete` would refuse or leave out. `superseded` are those of `present`
    that differ only in what `undelete --replace` leaves alone, such as a status or a lower number of replicas.
    `permissions` counts the writes to etcd's users and roles.
    """

    run: str
    host: str
    backup: str = ""
    missing: tuple[bytes, ...] = ()
    changed: tuple[bytes, ...] = ()
    deleted: tuple[bytes, ...] = ()
    gone: tuple[bytes, ...] = ()
    present: tuple[bytes, ...] = ()
    doubts: tuple[str, ...] = ()
    problem: str = ""
    rewritten: tuple[bytes, ...] = ()
    leased: tuple[bytes, ...] = ()
    changed_and_gone: tuple[bytes, ...] = ()
    is_incomplete: bool = False
    blocked: tuple[bytes, ...] = ()
    _: KW_ONLY
    superseded: tuple[bytes, ...] = ()
    permissions: int = 0

    @property
    def backup_location(self) -> str:
        return f"{self.host}:{self.backup}"

    def count_loss(self, hosts: Iterable[str]) -> DataLoss:
        """Return what is lost if the data of `hosts`, which has these writes, is replaced and `undelete` is run."""
        return DataLoss(
            hosts=tuple(hosts),
            created=len(self.leased) + len(self.blocked),
            changed=len(self.changed) + len(self.changed_and_gone) + len(self.superseded),
            deleted=len(self.deleted),
            returning=len(self.missing) - len(self.blocked),
            permissions=self.permissions,
            is_unknown=bool(self.problem) or self.is_incomplete,
        )

    def summarize_losses(self, survivor: str) -> Losses:
        """Return the keys as a plan lists them."""
        effects = {Effect.REMOVED: self.missing, Effect.REVERTED: (*self.changed, *self.superseded)}
        found = summarize_losses(
            self.host, survivor, ((key, effect) for effect, keys in effects.items() for key in keys)
        )
        stay = ngettext(
            "{count:,} key that was deleted on {host} stays in the cluster",
            "{count:,} keys that were deleted on {host} stay in the cluster",
            len(self.deleted),
            count=len(self.deleted),
            host=self.host,
        )
        return replace(found, notes=(stay, *self.doubts) if self.deleted else self.doubts, problem=self.problem)


def read_newest_requests_after(wal: UnbrokenLog, index: int) -> Iterator[Request]:
    """Yield the requests after an index, newest first, as far as the WAL reaches back."""
    upto = wal.log.entries.last
    for name in reversed(wal.log.segments):
        for request in iter_requests_backwards(name, wal.files.read(name), wal.log, upto):
            if request.index <= index:
                return
            yield request
            upto = request.index - 1


def find_last_shared_revision(history: KeyHistory, lost: Sequence[Request], fork: ForkPoint) -> int:
    """Return the last revision that a history shares with the survivor. `lost` made the later ones, and come newest first.

    The survivor's own revision can be higher: as a leader that was cut off, it may have logged writes that no other has.
    """
    rows: dict[int, list[KeyVersion]] = defaultdict(list)
    for write in history.iter_writes(first=history.last - len(lost) + 1):
        rows[write.revision].append(
            KeyVersion(write.key, write.revision, None if write.is_deletion else history.read_value(write))
        )
    revision, earlier = history.last, iter(lost)
    while rows[revision] and any(all(map(request.could_have_written, rows[revision])) for request in earlier):
        revision -= 1
    return min(revision, fork.revision)


def last_writes_after(history: KeyHistory, revision: int, *, with_leased: bool = False) -> dict[bytes, KeyWrite]:
    """Return the last write to each key after a revision, without Kubernetes' heartbeats."""
    latest = {write.key: write for write in history.iter_writes(first=revision + 1)}
    return {
        key: write
        for key, write in latest.items()
        if (with_leased or not write.lease) and classify_key(key, Effect.REMOVED)
    }


def classify_lost_writes(
    lost: LostWrites, history: KeyHistory, revision: int, stored: Iterable[tuple[KeyWrite, StoredKey | None]]
) -> LostWrites:
    """Sort the `last_writes_after` a revision into the lists. `stored` has each with its key in the running cluster."""
    missing, changed, rewritten, deleted, gone, present = [], [], [], [], [], []
    leased, superseded = [], []
    for write, now in stored:
        key = write.key
        if write.is_deletion:
            # A deletion has no lease of its own. If the key has one, that was its end, and its owner still holds it here.
            if now is not None and now.created <= revision and not now.lease:
                deleted.append(key)
        elif write.lease:
            if now is None or now.value != history.read_value(write):
                leased.append(key)
        elif now is None and write.created > revision and history.get(key, revision) is None:
            missing.append(key)
        elif now is None:  # the survivor had it
            gone.append(key)
        elif objects.classify_content_change(key, history.read_value(write), now.value):
            changed.append(key)
            if now.revision > revision:
                rewritten.append(key)
        else:
            present.append(key)
            if now.value != history.read_value(write):
                superseded.append(key)
    return replace(
        lost,
        missing=tuple(sorted(missing)),
        changed=tuple(sorted(changed)),
        rewritten=tuple(sorted(rewritten)),
        deleted=tuple(sorted(deleted)),
        gone=tuple(sorted(gone)),
        present=tuple(sorted(present)),
        leased=tuple(sorted(leased)),
        changed_and_gone=tuple(sorted(gone)),
        superseded=tuple(sorted(superseded)),
    )


def with_later_deletions_applied(lost: LostWrites, later_requests: Iterable[Request]) -> LostWrites:
    """Take out of `missing` what the running cluster's own requests since the recovery have deleted."""
    missing = set(lost.missing)
    for request in later_requests:
        missing -= request.keys_it_may_delete(missing)
    gone = sorted({*lost.gone, *lost.missing} - missing)
    return replace(lost, missing=tuple(sorted(missing)), gone=tuple(gone))


def find_blocked_keys(lost: LostWrites, history: KeyHistory, cluster: RunningCluster) -> tuple[bytes, ...]:
    """Return the `missing` keys that `undelete` would not bring back, such as those in a namespace that is gone."""
    if not lost.missing:
        return ()
    wanted = Wanted(keys=frozenset((*lost.missing, *lost.present)))
    try:
        plan = plan_undelete(history, wanted, history.last, cluster, missing_key=lambda __: "")
    except Refused:
        return lost.missing
    left_out = {key for keys in plan.unrecovered_keys.values() for key in keys}
    return tuple(key for key in lost.missing if key in left_out)


def _format_key_names(keys: Sequence[bytes], limit: int = _NAMED) -> str:
    names = ", ".join(map(format_key_name, keys[:limit]))
    return _("{names} and {more:,} more", names=names, more=len(keys) - limit) if len(keys) > limit else names


@dataclass(frozen=True)
class KeyNames:
    """Keys as a field of a message. A screen may name a few of them, and count the rest."""

    keys: tuple[bytes, ...]

    def describe(self, *, in_full: bool) -> str:
        return _format_key_names(self.keys, bounds.LOSS_NAMES if in_full else _NAMED)

    def __str__(self) -> str:
        return str(self.describe(in_full=True))


def append_lost_keys(message: str, lost: LostWrites) -> str:
    """Return a message about the lost writes, followed by their keys. Like the message, it ends without a full stop."""
    *lines, last = (message, *_describe_lost_keys(lost), *lost.doubts)
    return join_paragraphs([*(_("{sentence}.", sentence=line) for line in lines), last])


def _describe_lost_keys(lost: LostWrites) -> list[str]:
    if lost.problem:
        return [_("The keys of those writes could not be read: {problem}", problem=lost.problem)]
    lines: list[str] = []
    if lost.missing:
        count, names = pluralize(len(lost.missing), "key"), _format_key_names(lost.missing)
        lines.append(_("Created only on {host} ({count}): {names}", host=lost.host, count=count, names=names))
    if lost.blocked:
        lines.append(_("Of those, `undelete` would not bring back: {names}", names=_format_key_names(lost.blocked)))
    if differing := sorted((*lost.changed, *lost.superseded)):
        lines.append(_("With another value on {host}: {names}", host=lost.host, names=_format_key_names(differing)))
    if lost.deleted:
        lines.append(_("Deleted on {host}: {names}", host=lost.host, names=_format_key_names(lost.deleted)))
    if lost.leased:
        lines.append(_("Written with a lease on {host}: {names}", host=lost.host, names=_format_key_names(lost.leased)))
    if lost.permissions:
        lines.append(_("Writes to etcd's users and roles on {host}: {count:,}", host=lost.host, count=lost.permissions))
    if lost.changed_and_gone or (lost.gone and not lines):
        lines.append(_("Clients have deleted their keys since: {names}", names=_format_key_names(lost.gone)))
    return lines or [_("The cluster lacks no key of those writes, apart from heartbeats")]


def describe_writes_left_behind(loss: DataLoss) -> str:
    """Return the sentence, without a full stop, on the lost writes that stay lost after a plain `undelete`."""
    counts = []
    if loss.created:
        counts.append(_("the creation of {keys}", keys=pluralize(loss.created, "key")))
    if loss.changed:
        counts.append(_("the change of {keys}", keys=pluralize(loss.changed, "key")))
    if loss.deleted:
        counts.append(_("the deletion of {keys}", keys=pluralize(loss.deleted, "key")))
    if loss.permissions:
        counts.append(_("{writes} to etcd's users and roles", writes=pluralize(loss.permissions, "write")))
    if loss.is_unknown:
        counts.append(_("any write that could not be listed"))
    return _("Keeping the running cluster loses {writes}", writes=join_text(", ", counts))


def undelete_from_backup_advice(lost: LostWrites) -> str:
    """Return the advice for a backup; empty if the cluster lacks nothing of it. It names no key, since a journal stores it."""
    run, undelete = short_run_id(lost.run), Rerun(("undelete", "--from", lost.backup_location))
    if lost.problem:
        return _(
            "The writes that run {run} could not recover are in the backup {backup}",
            run=run,
            backup=lost.backup_location,
        )
    if lost.missing:
        return ngettext(
            "To bring back the key that run {run} could not recover: `{undelete}`",
            "To bring back the {count:,} keys that run {run} could not recover: `{undelete}`",
            len(lost.missing),
            count=len(lost.missing),
            run=run,
            undelete=undelete,
        )
    if lost.changed or lost.deleted:
        return _(
            "The writes that run {run} could not recover changed or deleted keys. To list those: `{undelete}`",
            run=run,
            undelete=undelete,
        )
    return ""


def lost_writes_warnings(lost: LostWrites, unchanged: Sequence[bytes]) -> tuple[str, ...]:
    """Return what `undelete` says about the keys that it leaves. `unchanged` are those of `changed` that were not asked for."""
    found = []
    if unchanged:
        last = max(unchanged)  # as a prefix, it matches none of the others
        selector = ("--prefix", last.decode("utf-8", "backslashreplace"))
        # --object would mean all that is in it.
        if objects.object_name_of(last) and not last.startswith(objects.NAMESPACES):
            selector = ("--object", format_key_name(last))
        found.append(
            _(
                "the lost writes changed these keys, which stay as they are: {names}. To take the lost version of the last: "
                "`{undelete}`",
                names=KeyNames(tuple(unchanged)),
                undelete=Rerun(("undelete", "--from", lost.backup_location, *selector, "--replace")),
            )
        )
    if rewritten := sorted(set(unchanged) & set(lost.rewritten)):
        names = KeyNames(tuple(rewritten))
        found.append(
            _("clients have written these keys since the recovery, and --replace overwrites that: {names}", names=names)
        )
    if lost.superseded:
        found.append(
            _(
                "the lost writes changed only fields that `undelete` never sets, such as a status, in: {names}",
                names=KeyNames(lost.superseded),
            )
        )
    if lost.permissions:
        found.append(_("the lost writes changed etcd's users or roles, which stay as they are"))
    if lost.deleted:
        names = KeyNames(lost.deleted)
        found.append(_("the lost writes deleted these keys, which stay until you delete them: {names}", names=names))
    if lost.gone:
        names = KeyNames(lost.gone)
        found.append(
            _("clients have deleted these keys since the recovery, so they stay deleted: {names}", names=names)
        )
    return (*found, *lost.doubts)
