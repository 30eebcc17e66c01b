"""Check a member's files as a whole, and pair its WAL with the best database. See `pair.py` for the rule.

Files are read through callables, so the same code serves a host's files and a local copy. One WAL segment is held at a time.
"""

import dataclasses
import json
import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain, islice, tee
from typing import cast

from fleetrecover.errors import FormatError
from fleetrecover.etcd import bbolt, commits, integrity, snap as snap_format, wal
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.bump import COMPACTION_KEYS
from fleetrecover.etcd.crc import crc32c
from fleetrecover.etcd.frames import FRAME, SNAPSHOT, STATE, encode_wal_frame, parse_record_head, record_span
from fleetrecover.etcd.integrity import Gap, Tree
from fleetrecover.etcd.log import Log, compare_logs
from fleetrecover.etcd.membership import ConfState, hex_id
from fleetrecover.etcd.outline import Outline, cut_outline, find_offset_after_entry
from fleetrecover.etcd.pages import ReadPages, run_read_plan
from fleetrecover.etcd.pair import Base, BaseKind, DataPair
from fleetrecover.etcd.protobuf import encode_varint
from fleetrecover.etcd.requests import (
    Grants,
    LostKey,
    Request,
    find_lost_keys,
    find_lost_lease,
    find_unapplied_write,
    find_unrequested_puts,
    iter_requests_backwards,
    parse_initial_members,
    parse_requests_after_damage,
    read_leases_and_permissions,
    requests_since_last_row,
)
from fleetrecover.etcd.seed import MARGIN, encode_hard_state
from fleetrecover.etcd.stored_keys import KeyVersion
from fleetrecover.etcd.stores import WITHOUT_SNAP
from fleetrecover.language import _, format_text, join_text, pluralize
from fleetrecover.util.text import parse_version_numbers

PREALLOCATED = 64_000_000
"""Bytes that etcd allocates for a WAL segment before it writes to it."""
WINDOW = 2000
"""How many entries up to a database's consistent index are compared with it."""
_NEARBY = 64
"""How many entries before the last write an ordinary check adds, if it cannot tell which entry that is."""
EMPTY_DATABASE = DbFacts(
    page_size=4096,
    txid=0,
    size=0,
    consistent_index=0,
    term=None,
    revision=1,
    compact_revision=-1,
    scheduled_compact_revision=-1,
    conf_state=None,
    members=(),
    removed=frozenset(),
    cluster_version="",
    storage_version="",
    alarms=(),
    auth_enabled=False,
    buckets=(),
)


@dataclass(frozen=True)
class LogFiles:
    """A member's WAL segments and `.snap` files, with their sizes in bytes.

    `read` returns the content of one, by name. `part` returns some of it, by name, offset and size.
    `outline` returns a segment without its clients' values, or None if it has to be read whole.
    """

    segments: Mapping[str, int]
    snaps: Mapping[str, int]
    read: Callable[[str], bytes]
    part: Callable[[str, int, int], bytes]
    outline: Callable[[str], Outline | None] = dataclasses.field(default=lambda name: None, kw_only=True)


@dataclass(frozen=True)
class Database:
    """A candidate base and the reader of its file, without its patches. `log` is that of the member it belongs to.

    `raised` is set for the snapshot that a recorded restore started from, and is that restore's revision bump.
    """

    base: Base
    read: ReadPages
    log: Log | None = None
    raised: int | None = None


@dataclass(frozen=True)
class CheckedDatabase:
    """A database whose structure is intact. `damage` names the data that it lacks all the same."""

    db: DbFacts
    tree: Tree
    skipped: int  # the index of a write that it lacks, or 0
    torn: str = ""  # how it contradicts its previous transaction

    @property
    def damage(self) -> str:
        """What is missing; empty if the database passed every check."""
        if self.tree.missing:
            first = self.tree.first_missing
            return _(
                "it lacks {revisions} above the compaction, from revision {first} on",
                revisions=pluralize(self.tree.missing, "revision"),
                first=first,
            )
        if self.skipped:
            return _("it lacks the write of WAL entry {skipped}, which it claims to have applied", skipped=self.skipped)
        return self.torn


def check_database(
    read: ReadPages, size: int, log: Log | None, files: LogFiles, *, prune: bool = False, thorough: bool = False
) -> CheckedDatabase:
    """Read every page of a database of `size` bytes and apply `check_tree_against_wal`. Raises FormatError."""
    db = bbolt.read_db_facts(read, size=size, attempts=1)
    return check_tree_against_wal(
        db, partial(integrity.verify_page_tree, read, db, prune=prune), log, files, read=read, thorough=thorough
    )


def check_tree_against_wal(
    db: DbFacts,
    walk: Callable[[Set[bytes]], Tree],
    log: Log | None,
    files: LogFiles,
    *,
    read: ReadPages | None = None,
    thorough: bool = False,
) -> CheckedDatabase:
    """Compare the end of a database with `log`, and with its previous transaction if `read` is given.

    `walk` reads its tree, given the keys whose newest rows are wanted. A second walk is needed only if writes follow the one
    that made the last row, or the last transaction removed rows. `thorough` compares all WINDOW entries, which also finds the
    writes that were lost before etcd started again and added others.
    """
    tree, index = walk(frozenset()), db.consistent_index
    commit = (commits.diff_last_transaction(read, db) if read is not None else None) or commits.LastCommit(index)
    recent, again = tee(_read_requests_backwards(log, files, index) if log is not None else ())
    behind = bool(commit.beyond) or commit.index > index
    unsure = behind or (tree.last is not None and tree.last.value is None)
    window = requests_since_last_row(recent, tree, WINDOW if thorough else _NEARBY * unsure)
    explained = bool(window) and tree.last is not None and window[-1].could_have_written(tree.last)
    writes = any(each.operations for each in window[: len(window) - explained])
    wanted = commit.changed_keys.union(*(each.involved_keys for each in window if writes))
    rows = walk(wanted).keys if wanted else {}
    ahead = _read_requests_after_index(log, files, index) if writes or behind else None
    since = _read_requests_after_index(log, files, min(commit.index, index)) if commit.leases is not None else None
    grants = (
        read_leases_and_permissions(read)
        if read is not None and (since or (writes and ahead is not None))
        else Grants()
    )
    given = grants if ahead is not None else None
    skipped = find_unapplied_write(window, db, tree, lambda __: rows, ahead=ahead or (), grants=given) if writes else 0
    odd, covered = find_unrequested_puts((*commit.altered, *commit.written), again, commit.index)
    garbled = next((row.revision for row in odd if covered or row in commit.altered), 0)
    # A previous transaction that is ahead may be a mixture with an interrupted one, so only the WAL can judge it.
    if revision := (0 if behind else commit.find_damaged_revision(rows)) or garbled:
        torn = _("its last transaction damaged the key of revision {revision}", revision=revision)
    elif since and (lease := find_lost_lease(commit.leases or frozenset(), since, db, grants)):
        torn = _("it lacks the lease {lease:x}", lease=lease)
    else:
        torn = _describe_lost_transaction(commit, db, tree, window, ahead) if ahead is not None else ""
    return CheckedDatabase(db, tree, skipped, torn)


def _describe_lost_transaction(
    commit: commits.LastCommit, db: DbFacts, tree: Tree, window: Sequence[Request], ahead: Sequence[Request]
) -> str:
    """Explain how a database is behind its previous transaction; empty if an interrupted one wrote those pages."""

    def is_written_by_any(requests: Sequence[Request], row: KeyVersion) -> bool:
        return any(each.could_have_written(row) for each in requests)

    if lost := next((row for row in commit.beyond if not is_written_by_any(ahead, row)), None):
        return _("it lacks revision {revision}, which its previous transaction has", revision=lost.revision)
    put = tree.last_put
    if (
        commit.index > db.consistent_index
        and put is not None
        and is_written_by_any(ahead, put)
        and not is_written_by_any(window, put)
    ):
        return _("it has a write from after WAL entry {index}, the last that it applied", index=db.consistent_index)
    return ""


@dataclass(frozen=True)
class DatabaseDamage:
    """What is wrong with a database. If it `has_every_key`, etcd cannot run on the file, but its content still counts."""

    reason: str
    has_every_key: bool = False


def find_database_damage(
    read: ReadPages, size: int, log: Log | None, files: LogFiles, *, thorough: bool = False
) -> DatabaseDamage | None:
    """Return what is wrong with a database; None if it passes every check."""
    try:
        checked = check_database(read, size, log, files, thorough=thorough)
    except FormatError as error:
        return DatabaseDamage(error.reason)
    if checked.damage:
        return DatabaseDamage(checked.damage)
    if fault := checked.tree.freelist_fault:
        return DatabaseDamage(_("its list of free pages is invalid ({fault})", fault=fault), has_every_key=True)
    return None


def have_same_content(one: ReadPages, other: ReadPages) -> bool:
    """Return whether two databases confirm each other: they are close in the log, and equal at the older one's revision.

    That leaves the newer one's last writes, which a `thorough` check compares with the WAL.
    """
    with suppress(FormatError):
        older, newer = sorted(
            (bbolt.read_db_facts(each, attempts=1) for each in (one, other)), key=lambda db: db.consistent_index
        )
        entries = newer.consistent_index - older.consistent_index
        close = 0 <= newer.revision - older.revision <= entries <= WINDOW
        if close and max(map(integrity.compaction_floor, (older, newer))) <= older.revision:
            return integrity.hash_keys_at_revision(one, older.revision) == integrity.hash_keys_at_revision(
                other, older.revision
            )
    return False


def describe_obvious_damage(log: Log | str | None, db: DbFacts | str | None, received: Collection[int] = ()) -> str:
    """Return the damage that shows without reading every page; empty if there is none.

    A string marks a file that is unreadable for that reason, and None for one that is missing. `received` has the
    indexes of the databases that a leader sent.
    """
    if isinstance(log, str):
        return _("WAL is damaged: {log}", log=log)
    if log is None:
        written = isinstance(db, DbFacts) and db.revision > 1
        return _("wal/ is deleted or empty, and only the database remains") if written else ""
    if isinstance(db, str):
        return _("database is damaged: {reason}", reason=db)
    if db is None:
        rebuilds_itself = not log.snapshot.index and not log.restore_index  # etcd replays the WAL from entry 1
        return "" if rebuilds_itself else _("database is missing")
    start = log.snapshot.index
    if parse_version_numbers(db.version) >= WITHOUT_SNAP:  # it starts from the last record, even if that .snap is lost
        start = max([start, *(record.index for record in log.snapshot_records if record.index <= log.commit)])
    if db.consistent_index < start and start not in received:
        return _(
            "database is at entry {consistent_index}, behind its .snap file at {index}",
            consistent_index=db.consistent_index,
            index=start,
        )
    return ""


def _read_requests_backwards(log: Log, files: LogFiles, index: int, count: int = WINDOW) -> Iterator[Request]:
    """Yield up to `count` requests from `index` backwards. Each segment is read from its end, only as far as needed."""
    lowest = max(index - count + 1, log.entries.first)
    for name in reversed([name for name in log.segments if _segment_first_index(name) <= index <= log.entries.last]):
        end = log.tail.offset if name == log.tail.segment else files.segments[name]
        if (outline := files.outline(name)) is not None:
            end = find_offset_after_entry(outline, log.entries.term_at(index) or 0, index) or end
        data, start = b"", end
        while start and index >= lowest:
            start, known = max(0, start - max(1 << 16, 3 * (end - start))) & ~7, start
            data = files.part(name, start, known - start) + data
            for request in islice(iter_requests_backwards(name, data, log, index), index - lowest + 1):
                index = request.index - 1
                yield request


def _read_requests_after_index(log: Log | None, files: LogFiles, index: int) -> list[Request] | None:
    """Return all requests after `index`, newest first; None if the log lacks some or there are more than WINDOW."""
    if log is None or not 0 <= (count := log.entries.last - index) <= min(WINDOW, len(log.entries)):
        return None
    found = list(_read_requests_backwards(log, files, log.entries.last, count))
    return found if len(found) == count else None


def _segment_first_index(segment: str) -> int:
    return (wal.parse_segment_name(segment) or (0, 0))[1]


# --- the log ---


@dataclass(frozen=True)
class UnbrokenLog:
    """The longest unbroken stretch at the end of a WAL, read without a `.snap`. `doubt` and `lossy` are as in `DataPair`."""

    files: LogFiles
    log: Log
    doubt: str = ""
    lossy: bool = False
    last_record_torn: bool = False


def read_unbroken_log(files: LogFiles) -> UnbrokenLog:
    """Read the WAL from behind any damage in older segments, and cut it at damage in the last one. Raises FormatError."""
    names = sorted(name for name in files.segments if wal.parse_segment_name(name))
    end: int | None = None
    while True:
        try:
            log = wal.read_log(_read_segments(files, names, end), partial=True, last=names[-1] if names else "")
            break
        except FormatError as error:
            if error.source not in names:
                raise
            position = names.index(error.source)
            if position and not error.offset:  # the segment before it is missing or lost its end
                names = names[position:]
            elif error.source != names[-1]:
                names = names[position + 1 :]
            elif end is None and error.offset:
                end = error.offset
            else:
                raise
    name, last = names[-1], log.entries.last
    if not log.tail.offset:
        raise FormatError(_("the last segment is empty"), source=name)
    if end is not None and not _is_last_record(files.read(name), end):
        return UnbrokenLog(
            files, log, _("the WAL is cut at damage after entry {last}; later entries are lost", last=last), True
        )
    if end is not None:
        doubt = _("the last WAL record is lost, and may have been acknowledged")
        return UnbrokenLog(files, log, doubt, last_record_torn=True)
    if files.segments[name] < PREALLOCATED:
        return UnbrokenLog(
            files, log, _("the WAL's last segment was truncated, so entries after {last} may be lost", last=last)
        )
    return UnbrokenLog(files, log)


def _read_segments(
    files: LogFiles, names: list[str], end: int | None, behind: bytes = b""
) -> Iterator[tuple[str, bytes]]:
    for name in names:
        outline = files.outline(name)
        if name != names[-1] or end is None:
            yield name, files.read(name) if outline is None else cast(bytes, outline)
        else:
            cut = None if outline is None else cut_outline(outline, end, behind)
            yield name, cut or files.read(name)[:end] + behind


def _is_last_record(data: bytes, offset: int) -> bool:
    """Return whether only zeros follow the damaged record at `offset`, whose own length must agree with its frame."""
    with suppress(FormatError):
        start, end, after = record_span(FRAME.unpack_from(data, offset)[0], offset)
        head = parse_record_head(data, start, end) if after <= len(data) else None
        return head is not None and head[2] + head[3] == end and data.count(0, after) == len(data) - after
    return False


# --- the pair ---


@dataclass(frozen=True)
class Salvaged:
    """A pair, and the log and the database as they read once it is assembled. `lost` are the keys that it is known to lack."""

    pair: DataPair
    log: Log
    db: DbFacts
    lost: tuple[LostKey, ...] = ()
    last_record_torn: bool = False


def choose_database_for_wal(
    files: LogFiles, own: Database | None, others: Iterable[Database], on_rejected: Callable[[Base, str], None]
) -> Salvaged | None:
    """Pair a member's WAL with the best base; None if none fits. Raises FormatError for an unreadable WAL.

    That is the first one without a doubt, else the first other.

    `others` are the databases of other members and the snapshots; they are fetched only as far as needed. `on_rejected` is
    called with the reason why each base that was tried does not fit.
    """
    unbroken, reached = read_unbroken_log(files), _try_read_db_facts(own)
    last = unbroken.log.entries.last
    if reached is not None and reached.consistent_index > last:
        # An older base would fit this WAL, and silently lack what only the member's own database has.
        raise FormatError(
            _(
                "it ends at entry {last}, and the database has applied {consistent_index}",
                last=last,
                consistent_index=reached.consistent_index,
            )
        )
    newest_snap = _newest_snap_index(files)
    if newest_snap > last and not unbroken.lossy:
        doubt = _(
            "the WAL ends at entry {last}, before the .snap file at {newest_snap}; later entries are lost",
            last=last,
            newest_snap=newest_snap,
        )
        unbroken = replace(unbroken, doubt=doubt, lossy=True)

    def try_database(database: Database) -> Salvaged | None:
        try:
            return _pair_database_with_wal(unbroken, database, reached)
        except FormatError as error:
            on_rejected(database.base, error.reason)
            return None

    doubtful, origins = None, list[tuple[float, Salvaged]]()
    for database in chain([own] if own is not None else [], others, [_EMPTY]):
        found = try_database(database)
        if found is None and database.base.kind is BaseKind.SNAPSHOT and _begins_at_restore(unbroken.log):
            try:
                matches, restored = _patch_snapshot_as_restored(unbroken, database)
                origins.append((matches, origin := _pair_database_with_wal(unbroken, restored, reached, restored=True)))
                found = None if origin.pair.base.doubt else origin
            except FormatError as error:
                on_rejected(database.base, error.reason)
        if found is not None and not found.pair.base.doubt:
            return found
        doubtful = doubtful or found
    found = (
        doubtful
        or next(filter(None, map(try_database, _iter_older_page_trees(own))), None)
        or _choose_likeliest_snapshot(origins, on_rejected)
    )
    return found or (
        try_database(replace(own, base=replace(own.base, kind=BaseKind.DAMAGED))) if own is not None else None
    )


def _newest_snap_index(files: LogFiles) -> int:
    return max((parsed[1] for name in files.snaps if (parsed := snap_format.parse_snap_name(name))), default=0)


def _try_read_db_facts(own: Database | None) -> DbFacts | None:
    """Return what the member's own database says of itself, even if other pages of it are damaged."""
    with suppress(FormatError):
        return bbolt.read_db_facts(own.read, attempts=1) if own is not None else None
    return None


_UNVERIFIED = _("the database's older pages cannot be verified")
_V2_LOST = _("the keys of the v2 store are lost, because no usable .snap file has them")
_EMPTY = Database(Base(BaseKind.EMPTY), lambda ranges: [b""] * len(ranges))


def _iter_older_page_trees(own: Database | None) -> Iterator[Database]:
    if own is None:
        return
    if patches := integrity.previous_transaction_patches(own.read):
        yield replace(own, base=replace(own.base, kind=BaseKind.PREVIOUS, patches=patches, doubt=_UNVERIFIED))
    for patches in integrity.scan_for_root_pages(own.read, own.base.size):
        yield replace(own, base=replace(own.base, kind=BaseKind.SCANNED, patches=patches, doubt=_UNVERIFIED))


def _pair_database_with_wal(
    unbroken: UnbrokenLog, database: Database, reached: DbFacts | None, *, restored: bool = False
) -> Salvaged:
    """Pair a database with the WAL, or raise FormatError with the reason. A `restored` one is already checked."""
    base, stretch, db = database.base, unbroken.log, EMPTY_DATABASE
    gaps: tuple[Gap, ...] = ()
    if restored:
        db = bbolt.read_db_facts(integrity.patched_page_reader(database.read, base.patches), attempts=1)
    elif base.kind is not BaseKind.EMPTY:
        base, db, gaps = _verify_base_database(unbroken, database)
    elif stretch.entries.first != 1:
        raise FormatError(_("the WAL does not begin at entry 1"))
    if db.consistent_index < stretch.restore_index:
        # The replay would succeed, without the restored keys. etcd itself creates an empty database in place of a missing one.
        # test_the_wal_of_a_restored_cluster_is_not_replayed_on_an_empty_database
        raise FormatError(_("the cluster was restored from a snapshot, whose keys are not in the WAL"))
    revision = reached.revision if reached is not None and base.kind is not BaseKind.DAMAGED else 0
    if revision > db.revision + stretch.entries.last - db.consistent_index:
        raise FormatError(_("the WAL has too few entries to bring it to revision {revision}", revision=revision))
    lossy = unbroken.lossy or base.kind is BaseKind.DAMAGED
    pair = DataPair(base, (), stretch.tail.offset, doubt=unbroken.doubt, revision=revision, lossy=lossy)
    pair, log = _choose_replay_start(pair, unbroken, db)
    current = base.kind is BaseKind.MEMBER or (
        base.kind is BaseKind.OWN and _newest_snap_index(unbroken.files) <= db.consistent_index
    )
    if not current and _has_recovery_after_db(log, db) and (reached is None or _has_recovery_after_db(log, reached)):
        # A recovery may raise the revision in the database alone. Without that, the replay would compare other revisions.
        raise FormatError(
            _("it is older than an earlier recovery, which may have changed the database outside the WAL")
        )
    # A scanned tree may be from before a restore. Some unknown members prove nothing: 3.4's restore leaves the previous ones.
    listed, known = {member.id for member in db.members}, log.configuration_at_end
    if listed and base.kind is BaseKind.SCANNED and listed.isdisjoint(known.voters | known.learners | known.removed):
        raise FormatError(
            _("it has the member {member_id}, which the WAL does not know", member_id=hex_id(min(listed)))
        )
    lost = _list_lost_keys(unbroken, replace(database, base=base), db, gaps) if lossy else ()
    return Salvaged(pair, log, db, lost, unbroken.last_record_torn)


def _begins_at_restore(log: Log) -> bool:
    return bool(log.restore_index) and log.entries.first == 1


def _patch_snapshot_as_restored(unbroken: UnbrokenLog, snapshot: Database) -> tuple[float, Database]:
    """Patch a snapshot as the restore that began this WAL did, and count the WAL's conditions that it meets.

    A client names the revision at which it last read a key, so the first condition on each key tells snapshots apart.
    Raises FormatError if the WAL contradicts the snapshot.
    """
    files, log, base = unbroken.files, unbroken.log, snapshot.base
    checked = check_database(snapshot.read, base.size, None, files)
    if checked.damage:
        raise FormatError(checked.damage)
    db, matches = checked.db, 0
    if snapshot.raised is None:
        requests = _read_requests_backwards(log, files, min(log.entries.last, log.restore_index + WINDOW))
        named = [(key, number) for each in requests for key, target, number in each.conditions if target == 2]
        if any(number > db.revision + len(log.entries) for __, number in named):
            raise FormatError(_("the cluster was restored with a revision bump of unknown size"))
        first = {key: number for key, number in named if 0 < number <= db.revision}
        rows = integrity.verify_page_tree(snapshot.read, db, first.keys()).keys
        matches = sum(row.revision == first[key] for key, row in rows.items())
        if 2 * matches < len(first):
            raise FormatError(_("it cannot be shown to be of this WAL's history"))
        base = replace(base, doubt=_("nothing proves that the cluster was restored from this snapshot"))
    members = parse_initial_members(log.segments[0], files.part(log.segments[0], 0, 1 << 16), log.restore_index)
    meta = run_read_plan(bbolt.plan_buckets_read(b"meta"), snapshot.read)[b"meta"]
    state = json.dumps({"voters": [member.id for member in members]}).encode()
    renewed = {
        b"consistent_index": log.restore_index.to_bytes(8, "big"),
        b"term": (1).to_bytes(8, "big"),
        b"confState": state,
    }
    meta |= {key: value for key, value in renewed.items() if key in meta}
    if snapshot.raised:
        meta |= dict.fromkeys(COMPACTION_KEYS, (db.revision + snapshot.raised).to_bytes(8, "big") + b"_" + bytes(8))
    listed = {
        hex_id(each.id).encode(): json.dumps({"id": each.id, "peerURLs": each.peer_urls, "name": each.name}).encode()
        for each in members
    }
    patches = integrity.bucket_replacement_patches(
        snapshot.read, {b"meta": meta, b"members": listed, b"members_removed": {}}
    )
    # A file on the workstation is the one that the operator named.
    return matches if base.host else math.inf, replace(snapshot, base=replace(base, patches=patches))


def _choose_likeliest_snapshot(
    origins: Sequence[tuple[float, Salvaged]], on_rejected: Callable[[Base, str], None]
) -> Salvaged | None:
    """Return the snapshot that meets the most conditions of a restored cluster's WAL, unless another meets as many."""
    most = max((matches for matches, __ in origins), default=0)
    best = {found.pair.base.sha256: found for matches, found in origins if matches == most}
    if len(best) == 1:
        return next(iter(best.values()))
    for found in best.values():
        on_rejected(found.pair.base, _("the cluster was restored from one of several snapshots; name it with --base"))
    return None


def _list_lost_keys(
    unbroken: UnbrokenLog, database: Database, db: DbFacts, gaps: tuple[Gap, ...]
) -> tuple[LostKey, ...]:
    files, log = unbroken.files, unbroken.log

    def read_newest_rows(keys: Set[bytes]) -> Mapping[bytes, KeyVersion]:
        read = integrity.patched_page_reader(database.read, database.base.patches)
        return integrity.verify_page_tree(read, db, keys).keys if database.base.kind is not BaseKind.EMPTY else {}

    cut = _read_truncated_requests(files, log) if unbroken.lossy else []
    kept = _read_requests_backwards(log, files, log.entries.last, len(log.entries))
    return tuple(find_lost_keys(cut, kept, db.consistent_index, gaps, read_newest_rows))


def _read_truncated_requests(files: LogFiles, log: Log) -> list[Request]:
    return parse_requests_after_damage(
        log.tail.segment, files.read(log.tail.segment)[log.tail.offset :], log.entries.last
    )


def _has_recovery_after_db(log: Log, db: DbFacts) -> bool:
    """Return whether the WAL shows a reseed or a forced reset after the last entry that the database has applied."""
    index = db.consistent_index
    term = _term_at(log, index) or log.first_known_position.term
    return log.hard_state.term - term >= MARGIN or any(each.forced and each.index > index for each in log.voter_changes)


def _verify_base_database(unbroken: UnbrokenLog, database: Database) -> tuple[Base, DbFacts, tuple[Gap, ...]]:
    base, log = database.base, unbroken.log
    read, size, prune = (
        integrity.patched_page_reader(database.read, base.patches),
        base.size,
        base.kind is BaseKind.DAMAGED,
    )
    if prune:  # the pages that a truncated file lacks are destroyed like any others
        size = max(size, bbolt.read_db_facts(read, attempts=1).size)
    index = bbolt.read_db_facts(read, size=size, attempts=1).consistent_index
    if not log.entries.first - 1 <= index <= log.entries.last:
        raise FormatError(
            _(
                "it is at entry {index}, and the WAL has {first} to {last}",
                index=index,
                first=log.entries.first,
                last=log.entries.last,
            )
        )
    checked = check_database(read, size, log, unbroken.files, prune=prune, thorough=base.kind is not BaseKind.SNAPSHOT)
    if checked.tree.freelist_fault:
        base = replace(base, patches=base.patches + integrity.freelist_removal_patches(read))
    if prune:
        if not checked.damage and not checked.tree.dropped:
            raise FormatError(_("no page of it is destroyed"))
        extension = (integrity.file_extension_patch(size),) if size > base.size else ()
        patches = base.patches + checked.tree.patches + extension
        db = bbolt.read_db_facts(integrity.patched_page_reader(read, patches), size=size, attempts=1)
        at_end = (Gap(checked.tree.last_put, None),) if checked.skipped else ()
        return replace(base, patches=patches, doubt=_describe_database_losses(checked)), db, checked.tree.gaps + at_end
    if checked.damage:
        raise FormatError(checked.damage)
    if base.kind in (BaseKind.MEMBER, BaseKind.SNAPSHOT) and not _has_same_history(unbroken, database.log, checked):
        raise FormatError(_("it cannot be shown to be of this WAL's history"))
    return base, checked.db, ()


def _describe_database_losses(checked: CheckedDatabase) -> str:
    dropped = checked.tree.dropped
    if not dropped:
        return _("the database is incomplete: {damage}", damage=checked.damage)
    spans = join_text(
        ", ",
        (
            _("{first} to {last}", first=first, last=last) if last else _("{first} to the last", first=first)
            for first, last in dropped[:5]
        ),
    )
    more = _(" and {count} more ranges", count=len(dropped) - 5) if len(dropped) > 5 else ""
    gaps = format_text(" ({})", checked.damage) if checked.damage else ""
    return _(
        "the database loses {pages} with changes of revisions {spans}{more}{gaps}; the keys changed there will be "
        "missing, outdated or undeleted",
        pages=pluralize(len(dropped), "destroyed page"),
        spans=spans,
        more=more,
        gaps=gaps,
    )


def _has_same_history(unbroken: UnbrokenLog, other: Log | None, checked: CheckedDatabase) -> bool:
    """Return whether a database from elsewhere has applied the entries that `log` has up to its consistent index.

    A restored cluster can have the ids of the one before it and count its entries from the start, so ids prove nothing.
    """
    log, index, put = unbroken.log, checked.db.consistent_index, checked.tree.last_put
    term = _term_at(log, index)
    if checked.db.term and checked.db.term != term:
        return False
    # An etcd that starts after its wal/ was deleted writes a new one, which says nothing about the database.
    if other is None or other.term_at(index) is None:
        return put is not None and any(
            request.could_have_written(put) for request in _read_requests_backwards(log, unbroken.files, index)
        )
    return compare_logs(log, other).fork is None and other.term_at(index) == term


def _term_at(log: Log, index: int) -> int | None:
    recorded = (record.term for record in log.snapshot_records if record.index == index)
    return log.entries.term_at(index) or next(recorded, None)


def _choose_replay_start(pair: DataPair, unbroken: UnbrokenLog, db: DbFacts) -> tuple[DataPair, Log]:
    """Choose where etcd starts its replay: the newest `.snap` that is old enough, else entry 1, else a `.snap` that is made."""
    files, stretch, index = unbroken.files, unbroken.log, db.consistent_index
    snaps = list(_read_intact_snap_files(files))
    starts = [(each.name, each.index, each.term, each.conf_state) for each in snaps if each.index <= index]
    # Without a .snap, a member that joins later gets only the WAL, which has neither restored keys nor a bump.
    if not stretch.restore_index and db.revision <= index + 1:
        starts.append(("", 0, 0, ConfState()))
    recorded = {(record.index, record.term) for record in stretch.snapshot_records}
    for name, at, term, state in starts:
        # 3.7 starts from the WAL's last snapshot record, whatever the .snap files say.
        repeated = (at, term) in recorded and any(each > at for each, __ in recorded)
        with suppress(FormatError):  # the WAL has no record of it, or does not reach back to it
            appended = _encode_snapshot_records(stretch, at, term, state) if repeated else ""
            return _read_as_assembled(replace(pair, snap=name, appended=appended), unbroken)
    if any(snap.foreign for snap in snaps):
        raise FormatError(_("no .snap file is old enough, and a new one would lack the keys of the v2 store"))
    known, state = _term_at(stretch, index), _derive_conf_state(db, stretch, snaps)
    if known is None or not state.voters:
        raise FormatError(_("no .snap file is old enough, and none can be made at entry {index}", index=index))
    name, content = f"{known:016x}-{index:016x}.snap", _build_snap_file(db, state, known)
    appended = _encode_snapshot_records(stretch, index, known, state)
    # A later .snap without keys shows that those writes were deleted. As a doubt, the loss also keeps the backups.
    if stretch.v2.written and not any(snap.index >= index for snap in snaps):
        doubt = join_text("; ", filter(None, (pair.base.doubt, _V2_LOST)))
        pair = replace(pair, base=replace(pair.base, doubt=doubt), loses_v2=True)
    return _read_as_assembled(replace(pair, snap=name, made_snap=content.hex(), appended=appended), unbroken)


def _encode_snapshot_records(log: Log, index: int, term: int, state: ConfState) -> str:
    """Return, in hexadecimal, the records that make this snapshot the last one of the WAL."""
    records = [
        (
            SNAPSHOT,
            _encode_varint_field(1, index)
            + _encode_varint_field(2, term)
            + _encode_bytes_field(3, _encode_conf_state(state)),
        )
    ]
    if log.commit < index:  # etcd ignores a snapshot above the commit, and what was applied is committed
        records.append((STATE, encode_hard_state(max(log.hard_state.term, term), index)))
    appended, crc = b"", log.tail.crc
    for kind, data in records:
        crc = crc32c(data, crc)
        appended += encode_wal_frame(kind, data, crc)
    return appended.hex()


def _read_intact_snap_files(files: LogFiles) -> Iterator[snap_format.Snap]:
    for name in sorted((name for name in files.snaps if snap_format.parse_snap_name(name)), reverse=True):
        with suppress(FormatError):
            yield snap_format.parse_snap_file(name, files.read(name))


def _read_as_assembled(pair: DataPair, unbroken: UnbrokenLog) -> tuple[DataPair, Log]:
    """Read the pair's files as they will be once they are assembled. Raises FormatError if etcd could not start from them."""
    files = unbroken.files
    sizes = {name: files.segments[name] for name in unbroken.log.segments}
    names = list(wal.choose_files_to_read(sizes, {pair.snap: 0} if pair.snap else {}).segments)
    snaps = [(pair.snap, bytes.fromhex(pair.made_snap) or files.read(pair.snap))] if pair.snap else []
    log = wal.read_log(_read_segments(files, names, pair.end, bytes.fromhex(pair.appended)), snaps, last=names[-1])
    if log.snap_name != pair.snap or log.last.index != unbroken.log.entries.last:
        raise FormatError(_("the WAL does not continue from its .snap file"), source=pair.snap)
    return replace(pair, segments=tuple(names)), log


# --- a .snap file made from the database's copy of the membership; the format is in snap.py ---


def _derive_conf_state(db: DbFacts, log: Log, snaps: Sequence[snap_format.Snap]) -> ConfState:
    """Prefer raft's own record: in the bucket `members`, 3.5 leaves removed members and promoted learners unchanged.

    A restore leaves the previous cluster in one or the other, so only the ids that the WAL or a `.snap` knows count.
    """
    states = [log.configuration_at_end, *(snap.configuration for snap in snaps)]
    known = {each for state in states for each in state.voters | state.learners | state.removed}
    everyone = log.complete or bool(snaps) or any(record.conf_state for record in log.snapshot_records)
    members = [member for member in db.members if member.id in known or not everyone]
    recorded = db.conf_state or ConfState()
    if recorded.voters and {member.id for member in members}.issuperset(recorded.voters):
        return recorded
    voters = tuple(member.id for member in members if not member.learner)
    return ConfState(voters, tuple(member.id for member in members if member.learner))


def _build_snap_file(db: DbFacts, state: ConfState, term: int) -> bytes:
    members: dict[str, object] = {}
    for member in db.members:
        if member.id in (*state.voters, *state.learners):
            raft = {"peerURLs": member.peer_urls} | ({"isLearner": True} if member.id in state.learners else {})
            published = {"name": member.name, "clientURLs": member.client_urls}
            members[hex_id(member.id)] = {"raftAttributes": json.dumps(raft), "attributes": json.dumps(published)}
    cluster: dict[str, object] = {
        "members": members,
        "removed_members": dict.fromkeys(map(hex_id, sorted(db.removed)), ""),
    }
    if db.cluster_version:
        cluster["version"] = db.cluster_version
    store = {"Root": _build_v2_store_node("/", {"0": cluster, "1": {}}), "CurrentIndex": 1, "CurrentVersion": 2}
    metadata = (
        _encode_bytes_field(1, _encode_conf_state(state))
        + _encode_varint_field(2, db.consistent_index)
        + _encode_varint_field(3, term)
    )
    body = _encode_bytes_field(1, json.dumps(store).encode()) + _encode_bytes_field(2, metadata)
    return _encode_varint_field(1, crc32c(body)) + _encode_bytes_field(2, body)


def _build_v2_store_node(path: str, content: object) -> dict[str, object]:
    node: dict[str, object] = {
        "Path": path,
        "CreatedIndex": 1,
        "ModifiedIndex": 1,
        "ExpireTime": "0001-01-01T00:00:00Z",
    }
    if not isinstance(content, dict):
        return node | {"Value": content, "Children": None}
    children = {name: _build_v2_store_node(f"{path.rstrip('/')}/{name}", each) for name, each in content.items()}
    return node | {"Value": "", "Children": children}


def _encode_conf_state(state: ConfState) -> bytes:
    return b"".join(
        [
            *(_encode_varint_field(1, each) for each in state.voters),
            *(_encode_varint_field(2, each) for each in state.learners),
        ]
    )


def _encode_varint_field(field: int, value: int) -> bytes:
    return encode_varint(field << 3) + encode_varint(value)


def _encode_bytes_field(field: int, data: bytes) -> bytes:
    return encode_varint(field << 3 | 2) + encode_varint(len(data)) + data
