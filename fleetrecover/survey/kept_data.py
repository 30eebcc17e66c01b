"""Read the backups that a run keeps on the nodes, before `undo` restores them or `clean` deletes them."""

import hashlib
import posixpath
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import cycle

from fleetrecover.cluster.lineage import last_written_term
from fleetrecover.errors import InputError, RemoteError
from fleetrecover.etcd.history import encode_key_value_row, encode_revision_key
from fleetrecover.etcd.stored_keys import Write, iter_writes_newest_first
from fleetrecover.facts import RESEED, KeptData, NodeFacts, RunDir, Survey
from fleetrecover.kubernetes.losses import Effect, classify_key
from fleetrecover.language import join_text
from fleetrecover.model import Host, Transport
from fleetrecover.remote import fan_out
from fleetrecover.shell import evidence, probes
from fleetrecover.shell.history import StoredKey, split_into_txn_batches
from fleetrecover.shell.paths import DEFAULT_DATA
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.live_file import read_if_db_unchanged
from fleetrecover.survey.reader import (
    NodeReader,
    is_database_empty,
    make_remote_page_reader,
    read_last_writes,
    read_remote_db,
)
from fleetrecover.survey.wal import read_remote_log

Writes = Mapping[bytes, bytes]
"""A digest of the write at each of the latest revisions, keyed by etcd's encoding of the revision."""
_PAGE_GROUPS = 64
"""How many times a backup's next latest pages are read in search of a write that the live cluster has too."""


def probe_run_backups(survey: Survey, transport: Transport, run: str) -> Survey:
    """Add the contents of the run's backups on each accessible node to the survey. An unreadable part has a `problem`."""
    wanted = {
        node.name: node
        for node in survey.nodes
        if node.is_accessible and (run_dir := node.run_dir(run)) is not None and run_dir.kept is None
    }
    if not any(_backup_part_paths(run_dir) for node in wanted.values() if (run_dir := node.run_dir(run))):
        return _with_backup_contents(survey, run, dict.fromkeys(wanted, ()))
    serving = {status.cluster_id for status in survey.healthy_statuses}

    def read_host_backups(host: Host) -> list[tuple[KeptData, Writes]]:
        run_dir = wanted[host.name].run_dir(run)
        reader = NodeReader(host, transport)
        return list(_read_run_backups(reader, run_dir, serving)) if run_dir is not None else []

    found = fan_out([node.host for node in wanted.values()], read_host_backups)
    known = [writes for parts in found.values() if isinstance(parts, list) for _, writes in parts if writes]
    served = _read_live_writes(survey, transport, known) if known else {}
    live = _LiveKeys(RunningMember(survey, transport, survey.healthy_nodes[0])) if survey.healthy_nodes else None

    def compare_with_live(name: str, data: KeptData, writes: Writes) -> KeptData:
        data = replace(data, differs=_first_differing_revision(writes, served))
        if data.differs is not None or data.revision is None or live is None:
            return replace(data, unmatched=None)
        if writes and max(writes) in served:
            return data  # the cluster has its very last write, so it has had all the earlier ones
        return _count_keys_only_in_backup(data, NodeReader(wanted[name].host, transport), live)

    backups_by_host: dict[str, tuple[KeptData, ...]] = {}
    for name, parts in found.items():
        if isinstance(parts, RemoteError):
            backups_by_host[name] = (KeptData("?", problem=parts.message),)
        else:
            backups_by_host[name] = tuple(compare_with_live(name, data, writes) for data, writes in parts)
    return _with_backup_contents(survey, run, backups_by_host)


@dataclass
class _LiveKeys:
    """Looks keys up in the live cluster. The hosts' backups are mostly alike, so each key is read once for all of them."""

    member: RunningMember
    _found: dict[tuple[int, bytes], StoredKey | None] = field(default_factory=dict)

    def pair_with_live_keys(self, writes: Mapping[bytes, Write], at: int) -> Iterator[tuple[Write, StoredKey | None]]:
        """Yield each write with the cluster's version of its key at a revision. A batch is read when it is reached."""
        for batch in split_into_txn_batches((key, len(write.value or b"")) for key, write in writes.items()):
            unread = [key for key in batch if (at, key) not in self._found]
            stored = dict(self.member.read_keys(unread, revision=at))
            self._found |= {(at, key): stored.get(key) for key in unread}
            yield from ((writes[key], self._found[at, key]) for key in batch)


def _count_keys_only_in_backup(data: KeptData, reader: NodeReader, live: _LiveKeys) -> KeptData:
    """Look a backup's keys up in the live cluster, the latest first, until one was written there by the same write.

    The two share their history up to that write, so a key that differs from then on may be the backup's own.
    """
    path = posixpath.join(data.part, "member", "snap", "db")
    seen: set[bytes] = set()
    unmatched, contradicted = 0, False
    try:
        for number, writes in enumerate(iter_writes_newest_first(make_remote_page_reader(reader, path), path)):
            if unmatched:
                break  # older pages could only raise the count
            if number == _PAGE_GROUPS:
                return replace(data, unmatched=None)
            at = data.revision if data.revision and live.member.has_revision(data.revision) else 0
            latest: dict[bytes, Write] = {}
            for write in writes:
                if write.key not in seen:
                    seen.add(write.key)
                    latest[write.key] = write
            for write, theirs in live.pair_with_live_keys(latest, at):
                is_equal = write.value == (theirs.value if theirs else None)
                if is_equal and theirs and theirs.revision == write.revision:
                    return replace(data, unmatched=unmatched, contradicted=contradicted)
                if is_equal or classify_key(write.key, Effect.REMOVED) is None:  # nobody misses a heartbeat
                    continue
                unmatched += 1
                # No later write explains a difference at the backup's own revision, or a version that is not newer.
                contradicted |= bool(at) or (theirs is not None and theirs.revision <= write.revision)
    except InputError, RemoteError:
        return replace(data, unmatched=None)
    return replace(data, unmatched=unmatched, contradicted=contradicted)


def _read_live_writes(survey: Survey, transport: Transport, known: Sequence[Writes]) -> Writes:
    """Return the live cluster's writes in the revision range of each backup, except those that were compacted.

    Raises RemoteError after three failures, each on the next member.
    """
    for left, node in zip((2, 1, 0), cycle(survey.healthy_nodes), strict=False):
        member = RunningMember(survey, transport, node)
        try:
            writes = _read_writes_from_db_file(member, known)
            return _query_writes_via_api(member, known) if writes is None else writes
        except RemoteError:
            if not left:
                raise
    return {}


def _read_writes_from_db_file(member: RunningMember, known: Sequence[Writes]) -> Writes | None:
    """Read the writes from the member's file, which also has deletions and old versions. None if etcd wrote to it."""
    data = member.node.data
    path = posixpath.join(data.real if data else DEFAULT_DATA, "member", "snap", "db")
    spans = [(min(writes), max(writes)) for writes in known]
    return read_if_db_unchanged(member.reader, path, lambda: read_last_writes(member.reader, path, spans))


def _query_writes_via_api(member: RunningMember, known: Sequence[Writes]) -> Writes:
    """Query the keys that were last written at the backups' revisions: as of then, or after a compaction as of now."""
    served: dict[bytes, bytes] = {}
    for writes in {max(each): each for each in known}.values():
        positions: dict[int, list[bytes]] = {}
        for position in writes:
            positions.setdefault(int.from_bytes(position[:8], "big"), []).append(position)
        if min(writes) != encode_revision_key(min(positions)):
            del positions[min(positions)]  # only a part of that transaction was read
        last = max(positions, default=0)
        at, keys = member.list_key_revisions(last if member.has_revision(last) else 0)
        wanted = [key for key, revision in keys if revision in positions]
        for key, found in member.read_keys(wanted, revision=at):
            row = encode_key_value_row(key, found.created, found.revision, found.version, found.value, found.lease)
            # The API does not tell a key's position within its transaction, so any of them may match.
            digests = {each: hashlib.sha256(each + row).digest() for each in positions[found.revision]}
            equal = {each: digest for each, digest in digests.items() if writes[each] == digest}
            served.update(equal or digests)
            if not equal:
                break  # a later key of that transaction must not hide the difference
    return served


def _first_differing_revision(writes: Writes, served: Writes) -> int | None:
    """Return the first revision at which the two have different writes; None if all common revisions match."""
    differing = [revision for revision, digest in writes.items() if served.get(revision, digest) != digest]
    return int.from_bytes(min(differing)[:8], "big") if differing else None


def _with_backup_contents(survey: Survey, run: str, found: dict[str, tuple[KeptData, ...]]) -> Survey:
    def update_node(node: NodeFacts) -> NodeFacts:
        if node.name not in found:
            return node
        run_dirs = tuple(
            replace(run_dir, kept=found[node.name]) if run_dir.run == run else run_dir for run_dir in node.run_dirs
        )
        return replace(node, run_dirs=run_dirs)

    return replace(survey, nodes=tuple(update_node(node) for node in survey.nodes))


def _backup_part_paths(run_dir: RunDir) -> list[str]:
    """Return the paths of the run's directories that may contain a `member` directory."""
    # Data that a reseed staged but never installed may be the last copy of the survivor's data.
    made = ["work"] if run_dir.work and run_dir.manifest is not None and run_dir.manifest.method == RESEED else []
    if run_dir.booted and not (run_dir.original or made):
        made = ["booted"]  # an undo restored its source, which may have been lost since
    parts = [posixpath.join(run_dir.path, part) for part in (*run_dir.discarded, *run_dir.withdrawn, *made)]
    if run_dir.original:
        parts.insert(0, posixpath.join(run_dir.path, "original"))
    if run_dir.elsewhere is not None:
        away = posixpath.dirname(run_dir.elsewhere)
        parts += [posixpath.join(away, part) for part in ("withdrawn", "superseded")]
    return parts


def _read_run_backups(
    reader: NodeReader, run_dir: RunDir, serving: Collection[int]
) -> Iterator[tuple[KeptData, Writes]]:
    """Yield each of the run's backups on a node, with its latest writes if it belongs to a live cluster."""
    for path in _backup_part_paths(run_dir):
        files = read_backup_file_list(reader, run_dir, path)
        if files and not _is_only_empty_database(reader, files):  # a directory without etcd's files holds no data
            yield _read_backup(reader, path, files, serving)


def read_backup_file_list(reader: NodeReader, run_dir: RunDir, path: str) -> Sequence[probes.WalFile]:
    wal_link = posixpath.join(run_dir.path, f"wal-of-{posixpath.basename(path)}")
    return reader.read(evidence.list_backup_files(posixpath.join(path, "member"), wal_link)) or ()


def _find_database_file(files: Sequence[probes.WalFile]) -> probes.WalFile | None:
    return next((file for file in files if file.path.endswith("/snap/db")), None)


def _is_only_empty_database(reader: NodeReader, files: Sequence[probes.WalFile]) -> bool:
    """Return whether this is only an empty database, as left by a container that restarted on a wiped disk."""
    database = _find_database_file(files)
    begun = any(file.path.endswith((".wal", ".snap")) for file in files)
    return database is not None and not begun and is_database_empty(reader, database)


def _read_backup(
    reader: NodeReader, path: str, files: Sequence[probes.WalFile], serving: Collection[int]
) -> tuple[KeptData, Writes]:
    found, problems, writes = KeptData(path), [], {}
    try:
        log = read_remote_log(reader, files)
        found = replace(
            found,
            index=log.last.index,
            commit=log.commit,
            written=log.last_write,
            term=last_written_term(log),
            cluster_id=log.cluster_id,
            member_id=log.node_id,
            voters=log.configuration_at_end.voters,
            terms=log.terms,
            has_v2_keys=log.has_v2_keys,
        )
    except InputError as error:
        problems.append(error.message)
    database = _find_database_file(files)
    try:
        if database is not None:
            db = read_remote_db(reader, database)
            voters = found.voters or frozenset(each.id for each in db.members if not each.learner)
            found = replace(found, revision=db.revision, applied=db.consistent_index, voters=voters)
            if found.cluster_id in serving:
                writes = read_last_writes(reader, database.path)
    except InputError as error:
        problems.append(error.message)
    return replace(found, problem=join_text("; ", problems) or None), writes
