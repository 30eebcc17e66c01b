"""List what a restore, an undo or a `--survivor` gives up, by comparing the keys of two databases. Read only.

A WAL entry is a request whose comparison may have failed, so only databases are read: a running member through etcdctl,
without values, and a stopped one from a temporary copy of its file. The keys are compared in SQLite on disk. The writes of a
member that missed a recovery come from `lost_writes.py`. The keys of etcd's v2 store are in no database, so a restore and a
salvage list them from the WAL.
"""

import posixpath
import sqlite3
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.histories import best_node_ahead_of_cluster, find_nodes_ahead_of_cluster
from fleetrecover.cluster.lineage import is_original_data
from fleetrecover.cluster.replica import Replica, have_diverged
from fleetrecover.errors import FleetRecoverError, FormatError, RemoteError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.v2_store import apply_v2_writes, parse_v2_keys_in_snap
from fleetrecover.facts import Hashes, KeptData, NodeFacts, Survey
from fleetrecover.flows.lost_writes import read_lost_writes_on_hosts
from fleetrecover.kubernetes.losses import Effect, Losses, summarize_losses
from fleetrecover.language import _, join_text, ngettext, pluralize
from fleetrecover.model import Transport
from fleetrecover.shell import probes, snapshots as commands
from fleetrecover.snapshots.transfer import download_from_node
from fleetrecover.survey.contents import Difference, find_differing_keys
from fleetrecover.survey.hashes import collect_member_hashes
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.signals import scratch_directory

_DIFFERENCES = """
    SELECT DISTINCT key, CASE WHEN target.revision IS NULL THEN 'removed' ELSE 'reverted' END
    FROM source LEFT JOIN target USING (key)
    WHERE source.revision IS NOT NULL AND source.revision IS NOT target.revision
    UNION ALL
    SELECT key, 'restored' FROM target
    WHERE revision IS NOT NULL AND key NOT IN (SELECT key FROM source WHERE revision IS NOT NULL)
"""
_EFFECTS = {
    Difference.ONLY_THERE: Effect.REMOVED,
    Difference.NEWER: Effect.REVERTED,
    Difference.OTHER_VALUE: Effect.REVERTED,
    Difference.MISSING: Effect.RESTORED,
}
_V2_KIND = "v2 keys"
_V2_SEGMENTS = 2
"""How many WAL segments are copied for the names of the v2 keys. More would prolong the outage."""
_V2_STORE_WARNING = _(
    "The v2 store is lost with all its keys, and its index starts again. Write the keys again, and restart the v2 clients, "
    "whose watches would stay silent."
)


@dataclass(frozen=True)
class _MemberData:
    """A member's data: through its running etcd if `path` is None, else its database file.

    `last_write` is the index of the last client request in its WAL.
    """

    label: str
    node: NodeFacts
    path: str | None
    last_write: int = 0


@dataclass(frozen=True)
class _SnapshotFile:
    label: str
    path: Path


def compute_restore_losses(survey: Survey, transport: Transport, name: str, file: Path) -> Losses | None:
    """Compare the most recent data of the cluster with the snapshot in `file`. None if no member has data."""
    sources = _find_data_to_be_replaced(survey, transport)
    target = _SnapshotFile(_("snapshot {name}", name=name), file)
    found = _diff_keys_into_losses(survey, transport, sources, target) if sources else None
    return _collect_v2_losses_of_restore(found, survey, transport, target.label)


def compute_undo_losses(survey: Survey, transport: Transport, run: str) -> Losses | None:
    """Compare the most recent data of the cluster with the best backup of the run. None if either does not exist."""
    best = find_best_backup(survey, run)
    if best is None or not (sources := _find_data_to_be_replaced(survey, transport)):
        return None
    node, data = best
    label = _("the backup on {node}", node=node.name)
    target = _MemberData(label, node, _database_path(f"{data.part}/member"), data.written or 0)
    return _diff_keys_into_losses(survey, transport, sources, target)


def find_best_backup(survey: Survey, run: str) -> tuple[NodeFacts, KeptData] | None:
    """Return the original data with the highest revision among the run's backups, and its node."""
    backups = [
        (node, data)
        for node in survey.nodes
        if (run_dir := node.run_dir(run)) is not None
        for data in run_dir.kept or ()
        if is_original_data(data) and data.revision is not None
    ]
    return max(backups, key=lambda pair: pair[1].revision or 0, default=None)


def compute_survivor_choice_losses(
    survey: Survey, transport: Transport, choice: Choice | None, survivor: str | None
) -> Losses | None:
    """Compare the most recent data of the other members with that of `--survivor`. None if it gives nothing up.

    For a survivor whose damage was accepted, list the keys that the damage costs instead. For serving members that are
    replaced because their content differs, list what they have differently.
    """
    if choice is not None:
        salvaged = survey.node(choice.survivor)
        if damaged := _collect_v2_losses_of_salvage(_list_damage_losses(salvaged), salvaged, transport):
            return damaged
    if survey.same_content and (differing := _compute_divergence_losses(survey, transport)):
        return differing
    if survivor is None:
        return None
    chosen = survey.node(survivor)
    returned = [node.name for node in find_nodes_ahead_of_cluster(survey)] if chosen.is_healthy else []
    if (lost := read_lost_writes_on_hosts(survey, transport, returned)) is not None:
        backed_up = () if lost.problem else tuple(returned)
        return replace(lost.summarize_losses(survivor), backed_up=backed_up, lost_writes=lost.count_loss(returned))
    ahead = {*choice.beyond, *(choice.ranking if choice.loses else ())} if choice is not None else set()

    def is_given_up(node: NodeFacts) -> bool:
        apart = Replica.from_node(node).cluster_id not in (None, Replica.from_node(chosen).cluster_id) or have_diverged(
            node, chosen
        )
        return node is not chosen and _node_revision(node) > 1 and (node.name in ahead or apart)

    source, target = (
        _choose_latest_data([node for node in survey.nodes if is_given_up(node)]),
        _choose_latest_data([chosen]),
    )
    if source is None or target is None:
        return None
    # Clients already see the keys of a survivor that serves, so those do not come back.
    stays_available = chosen.is_healthy and not source.node.is_healthy
    return _diff_keys_into_losses(survey, transport, [source], target, only_lost=stays_available)


def _list_damage_losses(node: NodeFacts) -> Losses | None:
    """List the keys that a survivor's accepted damage is known to cost. None if no damage was accepted."""
    if node.check is None or node.pair is None or not node.pair.lossy:
        return None
    keys = ((key.encode(), Effect(effect)) for key, effect in node.check.lost_keys)
    found = summarize_losses(_("{survivor} before the damage", survivor=node.name), node.name, keys)
    # There is no upper bound: a destroyed page may hold keys older than the WAL, and one lost request may delete any number.
    # test_the_loss_of_a_truncated_database_is_called_unknown
    return replace(found, problem=_("the damage may affect more keys than the WAL names"))


def _compute_divergence_losses(survey: Survey, transport: Transport) -> Losses | None:
    """List the keys that change for the clients of the serving members that are replaced. None if there is no such member."""
    replaced = [node for node in survey.healthy_nodes if node.damage]
    if not replaced or survey.hashes is None:
        return None
    kept = RunningMember(survey, transport, survey.node(min(survey.same_content)))
    source, target = ", ".join(node.name for node in replaced), kept.node.name
    effects: dict[bytes, Effect] = {}
    older = set()
    statuses = set()
    try:
        for node in _one_node_per_hash(replaced, survey.hashes):
            for key, how in find_differing_keys(RunningMember(survey, transport, node), kept, survey.hashes.revision):
                if how is Difference.OLDER:
                    older.add(key)
                elif how is Difference.NODE_STATUS:
                    statuses.add(key)
                elif how in _EFFECTS and effects.get(key) in (None, Effect.RESTORED):
                    effects[key] = _EFFECTS[how]
    except FleetRecoverError as error:
        return Losses(source, target, problem=error.message)
    note = ngettext(
        "{count:,} key is older on {source}, and is not listed.",
        "{count:,} keys are older on {source}, and are not listed.",
        len(older),
        count=len(older),
        source=source,
    )
    found = summarize_losses(source, target, effects.items())
    return replace(found, heartbeats=found.heartbeats + len(statuses), notes=(note,) if older else ())


def _one_node_per_hash(nodes: Iterable[NodeFacts], hashes: Hashes) -> list[NodeFacts]:
    """Return the first node of each content. A node without a hash counts as different from all."""
    first: dict[object, NodeFacts] = {}
    for node in nodes:
        first.setdefault(hashes.found.get(node.name) or node.name, node)
    return list(first.values())


def _find_data_to_be_replaced(survey: Survey, transport: Transport) -> list[_MemberData]:
    """Return the data that a restore or an undo replaces: a disk that is ahead of the cluster, and each content it serves."""
    serving = sorted(survey.healthy_nodes, key=_node_revision, reverse=True)
    hashes = collect_member_hashes(survey, transport) if len(serving) > 1 else None
    nodes = _one_node_per_hash(serving, hashes) if hashes is not None and hashes.are_equal is False else serving[:1]
    if (ahead := best_node_ahead_of_cluster(survey)) is not None:
        nodes = [ahead, *(node for node in nodes if Replica.from_node(node).has_revisions)]
    found = [_choose_latest_data([node]) for node in nodes] or [_choose_latest_data(survey.nodes)]
    return [data for data in found if data is not None]


def _node_revision(node: NodeFacts) -> int:
    return Replica.from_node(node).revision or 0


def _database_path(member_dir: str) -> str:
    return posixpath.join(member_dir, "snap", "db")


def _choose_latest_data(nodes: Sequence[NodeFacts]) -> _MemberData | None:
    """Return the data that clients see, or else the data with the highest revision."""
    node = max(nodes, key=lambda each: (each.is_healthy, _node_revision(each), each.status is not None), default=None)
    if node is None or not _node_revision(node):
        return None
    last_write = (node.log.last_write or 0) if node.log and not node.is_healthy else 0
    return _MemberData(node.name, node, None if node.status else _database_path(node.log_path or ""), last_write)


def _diff_keys_into_losses(
    survey: Survey,
    transport: Transport,
    sources: Sequence[_MemberData],
    target: _MemberData | _SnapshotFile,
    *,
    only_lost: bool = False,
) -> Losses:
    """Compare the keys of the sources and the target. A read error is returned in `problem`, and blocks no recovery."""
    source, label = ", ".join(each.label for each in sources), target.label
    notes: tuple[str, ...] = ()
    if len(sources) > 1:
        notes = (_("{members} differ, so a key may be listed although its value is the same.", members=source),)
    try:
        with scratch_directory() as directory, closing(sqlite3.connect(directory / "keys")) as index:
            index.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
            loader = _Loader(survey, transport, index, directory / "db")
            for number, each in enumerate(sources):
                notes += loader.load_member_keys(f"source{number}", each)
            tables = " UNION ALL ".join(f"SELECT * FROM source{number}" for number in range(len(sources)))
            index.execute(f"CREATE VIEW source AS {tables}")
            if isinstance(target, _MemberData):
                notes += loader.load_member_keys("target", target)
            else:
                loader.load_file_keys("target", target.path, label)
            changes = ((key, Effect(effect)) for key, effect in index.execute(_DIFFERENCES))
            if only_lost:
                changes = ((key, effect) for key, effect in changes if effect is not Effect.RESTORED)
            return replace(summarize_losses(source, label, changes), notes=notes)
    except FleetRecoverError as error:
        return Losses(source, label, problem=error.message)
    except (OSError, OverflowError, sqlite3.Error) as error:
        return Losses(source, label, problem=_("the keys could not be compared: {error}", error=error))


@dataclass(frozen=True)
class _Loader:
    """Fills a table of `index` with each key and its last revision, which is NULL for a deleted key."""

    survey: Survey
    transport: Transport
    index: sqlite3.Connection
    copy: Path

    def load_member_keys(self, table: str, data: _MemberData) -> tuple[str, ...]:
        """Return a note if the member's WAL has requests that its database has not applied."""
        if data.path is None:
            __, keys = RunningMember(self.survey, self.transport, data.node).list_key_revisions()
            self._create_key_table(table, keys, data.label)
            applied = data.node.status.commit if data.node.status else 0
        else:
            self._download_database(data.node, data.path)
            applied = self.load_file_keys(table, self.copy, data.label)
        if data.last_write <= applied:
            return ()
        entries = pluralize(data.last_write - applied, "WAL entry")
        return (
            _(
                "The list does not cover {entries} that {data} has not applied to its database.",
                entries=entries,
                data=data.label,
            ),
        )

    def load_file_keys(self, table: str, file: Path, label: str) -> int:
        """Return the index of the last entry that the database has applied."""
        with file.open("rb") as handle:
            read = snapshot.file_range_reader(handle)
            self._create_key_table(table, bbolt.iter_key_revisions(read, label), label)
            return bbolt.read_db_facts(read, source=label).consistent_index

    def _create_key_table(self, table: str, rows: Iterable[tuple[bytes, int | None]], label: str) -> None:
        pending = iter(rows)
        self.index.execute(f"CREATE TABLE {table} (key BLOB PRIMARY KEY, revision INTEGER) WITHOUT ROWID")
        self.index.executemany(f"INSERT OR REPLACE INTO {table} VALUES (?, ?)", islice(pending, bounds.COMPARED_KEYS))
        if next(pending, None) is not None:
            raise FormatError(
                _("it has more than {compared_keys:,} keys", compared_keys=bounds.COMPARED_KEYS), source=label
            )

    def _download_database(self, node: NodeFacts, path: str) -> None:
        reader = NodeReader(node.host, self.transport)
        size = reader.read(commands.read_file_size(path))
        if size > bounds.COMPARED_DATABASE:
            raise FormatError(
                _("it is larger than {compared_database} GiB", compared_database=bounds.COMPARED_DATABASE >> 30),
                source=f"{node.name}:{path}",
            )
        digest = reader.read(commands.hash_snapshot_file(path, size, checksum=False)).body
        download_from_node(node.host, self.transport, path, size, digest, self.copy)


def _collect_v2_losses_of_restore(
    losses: Losses | None, survey: Survey, transport: Transport, target: str
) -> Losses | None:
    """Add the v2 keys of the member that is furthest ahead. No snapshot has any."""
    logs = [(node.log, node) for node in survey.nodes if node.log is not None and node.log.has_v2_keys]
    if not logs:
        return losses
    log, node = max(logs, key=lambda each: (each[1].is_healthy, each[0].last.index))
    return _collect_v2_key_losses(losses or Losses(node.name, target), node, log, transport)


def _collect_v2_losses_of_salvage(losses: Losses | None, node: NodeFacts, transport: Transport) -> Losses | None:
    """Add the v2 keys that a survivor's WAL still names, if its data is assembled without the v2 store."""
    if node.pair is None or node.log is None or not node.pair.loses_v2:
        return losses
    losses = losses or Losses(_("{survivor} before the damage", survivor=node.name), node.name)
    unknown = _("the WAL names only the v2 keys that were written lately")
    return _collect_v2_key_losses(_with_problem(losses, unknown), node, None, transport)


def _with_problem(losses: Losses, problem: str) -> Losses:
    return replace(losses, problem=join_text("; ", filter(None, (losses.problem, problem))))


def _collect_v2_key_losses(losses: Losses, node: NodeFacts, log: Log | None, transport: Transport) -> Losses:
    losses = replace(losses, notes=(*losses.notes, _V2_STORE_WARNING))
    try:
        keys = _read_v2_keys(node, log, NodeReader(node.host, transport))
    except (FormatError, RemoteError) as error:
        return _with_problem(losses, _("the v2 keys could not be listed: {reason}", reason=error.reason))
    if log is not None and log.v2.written > log.snapshot.index and len(log.segments) > _V2_SEGMENTS:
        losses = _with_problem(losses, _("the v2 keys of older WAL segments are not listed"))
    found = summarize_losses("", "", ((key, Effect.REMOVED) for key in sorted(keys)))
    counts = {replace(group, kind=_V2_KIND): count for group, count in found.counts.items()}
    names = {replace(group, kind=_V2_KIND): each for group, each in found.names.items()}
    return replace(losses, counts={**losses.counts, **counts}, names={**losses.names, **names})


def _read_v2_keys(node: NodeFacts, log: Log | None, reader: NodeReader) -> set[bytes]:
    """Return the keys of the `.snap` file of `log`, and of the writes since. Without a log, only the WAL is read."""
    files = reader.read(probes.list_member_files(node.log_path or "", node.log_wal or ""))
    paths = {posixpath.basename(file.path): file.path for file in files}
    segments = sorted(name for name in paths if name.endswith(".wal"))
    keys: set[bytes] = set()
    after = 0
    if log is not None:
        after = log.snapshot.index
        segments = [name for name in segments if name >= log.segments[0] and log.v2.written > after]
        if log.v2.kept:
            if log.snap_name not in paths:
                raise FormatError(_("{file} is gone", file=log.snap_name))
            keys = parse_v2_keys_in_snap(log.snap_name, reader.read(probes.read_wal_file(paths[log.snap_name])))
    for name in segments[-_V2_SEGMENTS:]:
        keys = apply_v2_writes(keys, name, reader.read(probes.read_wal_file(paths[name])), after)
    return keys
