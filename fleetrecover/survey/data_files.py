"""Read a node's WAL and database, from its data directory or from a run's backup."""

import posixpath
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from fleetrecover.cluster.run_data import find_backup_to_read, is_reset_copy_installed
from fleetrecover.etcd import stores, wal
from fleetrecover.facts import (
    UNREAD,
    NodeFacts,
    Problem,
    RunDir,
)
from fleetrecover.language import _
from fleetrecover.shell import probes
from fleetrecover.shell.base import Probe
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.live_file import read_member_db
from fleetrecover.survey.reader import NodeReader, file_time_probes, first_database_probe, has_no_commit
from fleetrecover.survey.wal import read_remote_log, received_snapshot_indexes, wal_probes_to_prefetch


def files_to_assess(node: NodeFacts, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    """Return the `member` directory to assess and its files: a run's backup if it moved the data, else the data in place."""
    moved = find_backup_to_read(node)
    if moved is not None:
        return _original_backup_files(moved, listing)
    return posixpath.join(listing.data.real, "member"), listing.files


def _run_dirs_newest_first(node: NodeFacts) -> list[RunDir]:
    return sorted(node.run_dirs, key=lambda k: k.run, reverse=True)


def read_wal_and_database(
    reader: NodeReader, node: NodeFacts, listing: probes.DataListing, cache: ReadCache
) -> NodeFacts:
    root, files = files_to_assess(node, listing)
    seen = _read_data_unless_cached(reader, node, root, files, cache)
    if find_backup_to_read(node) is not None:
        return seen
    # If the survivor's data directory does not hold the copy that its run verified, assess the backup instead.
    stranger = next(
        (
            k
            for k in _run_dirs_newest_first(node)
            if _is_open_survivor_backup(k, node) and k.proof and not is_reset_copy_installed(seen, k.run)
        ),
        None,
    )
    return (
        seen
        if stranger is None
        else _read_data_unless_cached(reader, node, *_original_backup_files(stranger, listing), cache)
    )


def _original_backup_files(run_dir: RunDir, listing: probes.DataListing) -> tuple[str, Sequence[probes.WalFile]]:
    return posixpath.join(run_dir.path, "original", "member"), listing.kept_files.get(run_dir.run, ())


def _is_open_survivor_backup(run_dir: RunDir, node: NodeFacts) -> bool:
    """Return whether this is an open run that chose this node as the survivor and has backed up its data."""
    return bool(
        run_dir.manifest and run_dir.manifest.is_on_survivor(node.name) and run_dir.original and not run_dir.is_closed
    )


def _separate_wal_dir(root: str, files: Sequence[probes.WalFile]) -> str:
    """Return the separate WAL directory; empty if there is none."""
    segments = {posixpath.dirname(file.path) for file in files if file.path.endswith(".wal")}
    return next(iter(sorted(segments - {posixpath.join(root, "wal")})), "")


def first_data_probes(
    reader: NodeReader, cache: ReadCache, root: str, files: Sequence[probes.WalFile]
) -> tuple[Probe[Any], ...]:
    """Return the first probes for the WAL and database; empty if they are cached. Only one segment is prefetched."""
    apart = _separate_wal_dir(root, files)
    if cache.cached_facts_if_unchanged(reader, root, apart) is not None:
        return ()
    first = wal_probes_to_prefetch(files, cache.bookmark(reader.host.name))
    for file in files:
        if file.path == posixpath.join(root, "snap", "db"):
            first = (*first, first_database_probe(file))
    return (*file_time_probes(root, apart), *first)


def _read_data_unless_cached(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], cache: ReadCache
) -> NodeFacts:
    apart = _separate_wal_dir(root, files)
    node = replace(node, log_path=root, log_wal=apart or None)
    known = cache.cached_facts_if_unchanged(reader, root, apart)
    if known is not None:
        parts = ("log", "log_problem", "received", "db", "db_problem")
        return replace(node, **{part: getattr(known, part) for part in parts})
    before = reader.read(probes.read_file_stamps(root, apart))
    seen = _read_data_files(reader, node, root, files, cache.bookmark(node.name))
    failed = any(each is not None and each.kind == UNREAD for each in (seen.log_problem, seen.db_problem))
    cache.store_data_facts(seen, b"" if failed else before)
    return seen


def _read_data_files(
    reader: NodeReader, node: NodeFacts, root: str, files: Sequence[probes.WalFile], mark: wal.Bookmark
) -> NodeFacts:
    log, bad = reader.catch_parse_problem("its WAL", lambda: read_remote_log(reader, files, mark), prefix_name=False)
    if not any(file.path.endswith(".wal") for file in files):
        bad = Problem("missing", _("no WAL there"))
    node = replace(node, log=log, log_problem=_format_problem_as_corrupt(bad))
    node = replace(node, received=received_snapshot_indexes(file.path for file in files))
    database = next((file for file in files if file.path == posixpath.join(root, "snap", "db")), None)
    if database is None:
        return _complete_log_membership(reader, replace(node, db_problem=Problem("missing", _("no database there"))))
    is_backup = any(root.startswith(f"{run_dir.path}/") for run_dir in node.run_dirs)
    status = None if is_backup else node.status
    db, bad = reader.catch_parse_problem(
        _("its database"), lambda: read_member_db(reader, database, status), prefix_name=False
    )
    # etcd creates the file before its first commit. A member that was stopped in between has no database, not a damaged one.
    if bad is not None and bad.kind != UNREAD and has_no_commit(reader, database):
        bad = Problem("missing", _("its database never had a commit"))
    return _complete_log_membership(reader, replace(node, db=db, db_problem=_format_problem_as_corrupt(bad)))


def _format_problem_as_corrupt(problem: Problem | None) -> Problem | None:
    """Return content that could not be parsed as `corrupt`. A read that failed says nothing about the file."""
    return replace(problem, kind="corrupt") if problem is not None and problem.kind == "format" else problem


def _complete_log_membership(reader: NodeReader, node: NodeFacts) -> NodeFacts:
    """Complete the log's membership from the database, or drop the log if its etcd could not use it."""
    log, db = node.log, node.db
    if log is None:
        return node
    found, bad = reader.catch_parse_problem(
        "its WAL", lambda: stores.complete_members_from_db(log, db), prefix_name=False
    )
    return replace(node, log=found, log_problem=Problem("corrupt", bad.message) if bad else None)
