"""Read a node's WAL and database, from its data directory or from a run's backup."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.run_data import adopted, evidence_backup
from fleetrecover.commands import probes
from fleetrecover.commands.base import Probe
from fleetrecover.etcd import stores, wal
from fleetrecover.facts import (
    UNREAD,
    NodeFacts,
    Problem,
    RunDir,
)
from fleetrecover.language import _
from fleetrecover.survey.live_file import read_member_db
from fleetrecover.survey.reader import (
    NodeReader,
    ReadCache,
    first_pages,
    has_no_commit,
    stamped,
)
from fleetrecover.survey.wal import first_files, read_remote_log, received


def files_to_assess(node: NodeFacts, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    """Return the `member` directory to assess and its files: a run's backup if it moved the data, else the data in place."""
    moved = evidence_backup(node)
    if moved is not None:
        return _original_of(moved, listing)
    return posixpath.join(listing.data.real, "member"), listing.files


def _newest(node: NodeFacts) -> list[RunDir]:
    return sorted(node.keeps, key=lambda k: k.run, reverse=True)


def read_data(reader: NodeReader, node: NodeFacts, listing: probes.DataListing, memory: ReadCache) -> NodeFacts:
    """Read the WAL and the database."""
    root, files = files_to_assess(node, listing)
    seen = _read_evidence(reader, node, root, files, memory)
    if evidence_backup(node) is not None:
        return seen
    # If the survivor's data directory does not hold the copy that its run verified, assess the backup instead.
    stranger = next(
        (k for k in _newest(node) if _is_open_original(k, node) and k.proof and not adopted(seen, k.run)), None
    )
    return seen if stranger is None else _read_evidence(reader, node, *_original_of(stranger, listing), memory)


def _original_of(run_dir: RunDir, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    return posixpath.join(run_dir.path, "original", "member"), listing.kept_files.get(run_dir.run, ())


def _is_open_original(run_dir: RunDir, node: NodeFacts) -> bool:
    """Return whether this is an open run that chose this node as the survivor and has backed up its data."""
    return bool(run_dir.pin and run_dir.pin.chose(node.name) and run_dir.original and not run_dir.closed)


def _separate_wal_dir(root: str, files: Sequence[probes.WalFile]) -> str:
    """Return the separate WAL directory; empty if there is none."""
    segments = {posixpath.dirname(file.path) for file in files if file.path.endswith(".wal")}
    return next(iter(sorted(segments - {posixpath.join(root, "wal")})), "")


def first_data_probes(
    reader: NodeReader, memory: ReadCache, root: str, files: Sequence[probes.WalFile]
) -> tuple[Probe[Any], ...]:
    """Return the first probes for the WAL and database; empty if they are cached. Only one segment is prefetched."""
    apart = _separate_wal_dir(root, files)
    if memory.of(reader, root, apart) is not None:
        return ()
    first = first_files(files, memory.bookmark(reader.host.name))
    for file in files:
        if file.path == posixpath.join(root, "snap", "db"):
            first = (*first, first_pages(file))
    return (*stamped(root, apart), *first)


def _read_evidence(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], memory: ReadCache
) -> NodeFacts:
    apart = _separate_wal_dir(root, files)
    node = replace(node, log_path=root, log_wal=apart or None)
    known = memory.of(reader, root, apart)
    if known is not None:
        parts = ("log", "log_problem", "received", "db", "db_problem")
        return replace(node, **{part: getattr(known, part) for part in parts})
    before = reader.read(probes.stamps(root, apart))
    seen = _read_files(reader, node, root, files, memory.bookmark(node.name))
    failed = any(each is not None and each.kind == UNREAD for each in (seen.log_problem, seen.db_problem))
    memory.keep(seen, b"" if failed else before)
    return seen


def _read_files(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], mark: wal.Bookmark
) -> NodeFacts:
    log, bad = reader.tried("its WAL", lambda: read_remote_log(reader, files, mark), named=False)
    if not any(file.path.endswith(".wal") for file in files):
        bad = Problem("missing", _("no WAL there"))
    node = replace(node, log=log, log_problem=_as_damage(bad))
    node = replace(node, received=received(file.path for file in files))
    database = next((file for file in files if file.path == posixpath.join(root, "snap", "db")), None)
    if database is None:
        return _with_names(reader, replace(node, db_problem=Problem("missing", _("no database there"))))
    is_backup = any(root.startswith(f"{run_dir.path}/") for run_dir in node.keeps)
    status = None if is_backup else node.status
    db, bad = reader.tried(_("its database"), lambda: read_member_db(reader, database, status), named=False)
    # etcd creates the file before its first commit. A member that was stopped in between has no database, not a damaged one.
    if bad is not None and bad.kind != UNREAD and has_no_commit(reader, database):
        bad = Problem("missing", _("its database never had a commit"))
    return _with_names(reader, replace(node, db=db, db_problem=_as_damage(bad)))


def _as_damage(problem: Problem | None) -> Problem | None:
    """Return content that could not be parsed as `corrupt`. A read that failed says nothing about the file."""
    return replace(problem, kind="corrupt") if problem is not None and problem.kind == "format" else problem


def _with_names(reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Complete the log's membership from the database, or drop the log if its etcd could not use it."""
    log, db = node.log, node.db
    if log is None:
        return node
    found, bad = reader.tried("its WAL", lambda: stores.named(log, db), named=False)
    return replace(node, log=found, log_problem=Problem("corrupt", bad.message) if bad else None)
