"""List what a restore, an undo or a `--survivor` gives up, by comparing the keys of two databases. Read only.

A WAL entry is a request whose comparison may have failed, so only databases are read: a running member through etcdctl,
without values, and a stopped one from a temporary copy of its file. The keys are compared in SQLite on disk.
"""

from __future__ import annotations

import posixpath
import sqlite3
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.lineage import is_original
from fleetrecover.cluster.losses import Effect, Losses, summarize
from fleetrecover.cluster.replica import Replica, have_diverged
from fleetrecover.commands import snapshots as commands
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.etcd import bbolt, snapshot
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _, counted
from fleetrecover.model import Transport
from fleetrecover.snapshots.transfer import fetch
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survivor.choice import Choice
from fleetrecover.util.signals import scratch

_DIFFERENCES = """
    SELECT key, CASE WHEN target.revision IS NULL THEN 'removed' ELSE 'reverted' END
    FROM source LEFT JOIN target USING (key)
    WHERE source.revision IS NOT NULL AND source.revision IS NOT target.revision
    UNION ALL
    SELECT key, 'restored' FROM target LEFT JOIN source USING (key)
    WHERE target.revision IS NOT NULL AND source.revision IS NULL
"""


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


def losses_of_restore(survey: Survey, transport: Transport, name: str, file: Path) -> Losses | None:
    """Compare the most recent data of the cluster with the snapshot in `file`. None if no member has data."""
    source = _latest(survey.nodes)
    return (
        None
        if source is None
        else _compare(survey, transport, source, _SnapshotFile(_("snapshot {name}", name=name), file))
    )


def losses_of_undo(survey: Survey, transport: Transport, run: str) -> Losses | None:
    """Compare the most recent data of the cluster with the best backup of the run. None if either does not exist."""
    backups = [
        (
            data.revision,
            _MemberData(
                _("the backup on {node}", node=node.name), node, _database(f"{data.part}/member"), data.written or 0
            ),
        )
        for node in survey.nodes
        if (keep := node.keep(run)) is not None
        for data in keep.kept or ()
        if is_original(data) and data.revision is not None
    ]
    source = _latest(survey.nodes)
    if source is None or not backups:
        return None
    return _compare(survey, transport, source, max(backups, key=lambda pair: pair[0])[1])


def losses_of_choice(
    survey: Survey, transport: Transport, choice: Choice | None, survivor: str | None
) -> Losses | None:
    """Compare the most recent data of the other members with that of `--survivor`. None if it gives nothing up.

    For a survivor whose damage was accepted, list the keys that the damage costs instead.
    """
    if choice is not None and (damaged := _losses_of_damage(survey.node(choice.survivor))):
        return damaged
    if survivor is None:
        return None
    chosen = survey.node(survivor)
    ahead = {*choice.beyond, *(choice.ranking if choice.loses else ())} if choice is not None else set()

    def is_given_up(node: NodeFacts) -> bool:
        apart = Replica.of(node).cluster_id not in (None, Replica.of(chosen).cluster_id) or have_diverged(node, chosen)
        return node is not chosen and _revision(node) > 1 and (node.name in ahead or apart)

    source, target = _latest([node for node in survey.nodes if is_given_up(node)]), _latest([chosen])
    return None if source is None or target is None else _compare(survey, transport, source, target)


def _losses_of_damage(node: NodeFacts) -> Losses | None:
    """List the keys that a survivor's accepted damage is known to cost. None if no damage was accepted."""
    if node.check is None or node.pair is None or not node.pair.lossy:
        return None
    keys = ((key.encode(), Effect(effect)) for key, effect in node.check.lost_keys)
    found = summarize(_("{survivor} before the damage", survivor=node.name), node.name, keys)
    # There is no upper bound: a destroyed page may hold keys older than the WAL, and one lost request may delete any number.
    # test_the_loss_of_a_truncated_database_is_called_unknown
    return replace(found, problem=_("the damage may affect more keys than the WAL names"))


def _revision(node: NodeFacts) -> int:
    return Replica.of(node).revision or 0


def _database(member: str) -> str:
    return posixpath.join(member, "snap", "db")


def _latest(nodes: Sequence[NodeFacts]) -> _MemberData | None:
    """Return the data that clients see, or else the data with the highest revision."""
    node = max(nodes, key=lambda each: (each.healthy, _revision(each), each.status is not None), default=None)
    if node is None or not _revision(node):
        return None
    last_write = (node.log.last_write or 0) if node.log and not node.healthy else 0
    return _MemberData(node.name, node, None if node.status else _database(node.log_path or ""), last_write)


def _compare(survey: Survey, transport: Transport, source: _MemberData, target: _MemberData | _SnapshotFile) -> Losses:
    """Never raises for a failure to read: the list is advice, and must not block a recovery."""
    label = target.label
    try:
        with scratch() as directory, closing(sqlite3.connect(directory / "keys")) as index:
            index.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
            loader = _Loader(survey, transport, index, directory / "db")
            notes = loader.load_member("source", source)
            if isinstance(target, _MemberData):
                notes += loader.load_member("target", target)
            else:
                loader.load_file("target", target.path, label)
            changes = ((key, Effect(effect)) for key, effect in index.execute(_DIFFERENCES))
            return replace(summarize(source.label, label, changes), notes=notes)
    except FleetRecoverError as error:
        return Losses(source.label, label, problem=error.message)
    except (OSError, OverflowError, sqlite3.Error) as error:
        return Losses(source.label, label, problem=_("the keys could not be compared: {error}", error=error))


@dataclass(frozen=True)
class _Loader:
    """Fills a table of `index` with each key and its last revision, which is NULL for a deleted key."""

    survey: Survey
    transport: Transport
    index: sqlite3.Connection
    copy: Path

    def load_member(self, table: str, data: _MemberData) -> tuple[str, ...]:
        """Return a note if the member's WAL has requests that its database has not applied."""
        if data.path is None:
            __, keys = RunningMember(self.survey, self.transport, data.node).key_revisions()
            self._insert(table, keys, data.label)
            applied = data.node.status.commit if data.node.status else 0
        else:
            self._download(data.node, data.path)
            applied = self.load_file(table, self.copy, data.label)
        if data.last_write <= applied:
            return ()
        entries = counted(data.last_write - applied, "WAL entry")
        return (
            _(
                "The list does not cover {entries} that {data} has not applied to its database.",
                entries=entries,
                data=data.label,
            ),
        )

    def load_file(self, table: str, file: Path, label: str) -> int:
        """Return the index of the last entry that the database has applied."""
        with file.open("rb") as handle:
            read = snapshot.reader(handle)
            self._insert(table, bbolt.key_revisions(read, label), label)
            return bbolt.read_facts(read, source=label).consistent_index

    def _insert(self, table: str, rows: Iterable[tuple[bytes, int | None]], label: str) -> None:
        pending = iter(rows)
        self.index.execute(f"CREATE TABLE {table} (key BLOB PRIMARY KEY, revision INTEGER) WITHOUT ROWID")
        self.index.executemany(f"INSERT OR REPLACE INTO {table} VALUES (?, ?)", islice(pending, bounds.COMPARED_KEYS))
        if next(pending, None) is not None:
            raise FormatError(
                _("it has more than {compared_keys:,} keys", compared_keys=bounds.COMPARED_KEYS), source=label
            )

    def _download(self, node: NodeFacts, path: str) -> None:
        reader = NodeReader(node.host, self.transport)
        size = reader.read(commands.file_size(path))
        if size > bounds.COMPARED_DATABASE:
            raise FormatError(
                _("it is larger than {compared_database} GiB", compared_database=bounds.COMPARED_DATABASE >> 30),
                source=f"{node.name}:{path}",
            )
        digest = reader.read(commands.digest(path, size, checksum=False)).body
        fetch(node.host, self.transport, path, size, digest, self.copy)
