"""Read etcd's files on this machine, for `fleetrecover inspect PATH`.

This is the only module here that opens files, and only for reading. It detects the type from names and contents: a data
directory (with or without `member/`), a WAL directory, a segment, a database, a `.snap` file or a snapshot.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.errors import FormatError, InputError
from fleetrecover.etcd import bbolt, salvage, snap as snap_format, snapshot, stores, wal
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.frames import CRC
from fleetrecover.etcd.log import Broken, Log
from fleetrecover.etcd.pages import read_meta
from fleetrecover.etcd.snap import Snap
from fleetrecover.etcd.snapshot import SnapshotFacts
from fleetrecover.language import _, format_text
from fleetrecover.util.files import is_directory, is_file

# A segment is 64 MB and ends with the record that fills it; a .snap holds the v2 store. Larger ones are not etcd's.
MAX_SEGMENT = 1 << 30
_RECEIVED = re.compile(r"([0-9a-f]{16})\.snap\.db")


@dataclass(frozen=True)
class Inspection:
    """The type of one path, and the facts read from it.

    `kind` is "data directory", "WAL directory", "WAL segment", "database", "snapshot" or ".snap file". Only the facts
    of that kind are set. A part that is damaged or missing is a Broken. `packed` names its archive format.
    """

    path: Path
    kind: str
    log: Log | Broken | None = None
    db: DbFacts | Broken | None = None
    snap: Snap | None = None
    snapshot: SnapshotFacts | None = None
    packed: str = ""
    damage: str = ""  # as `diagnose` reports it; a directory is checked page by page, a single file only with `full`

    @property
    def wal_db_inconsistency(self) -> str:
        """Why the WAL and the database are inconsistent, or empty if they are not."""
        if (
            isinstance(self.log, Log)
            and isinstance(self.db, DbFacts)
            and self.db.consistent_index > self.log.last.index
        ):
            return _(
                "the database has applied entry {consistent_index}, but the log ends at {index}: the WAL has lost "
                "entries",
                consistent_index=self.db.consistent_index,
                index=self.log.last.index,
            )
        return ""

    @property
    def is_intact(self) -> bool:
        """Whether everything that was inspected is intact."""
        checksum = self.snapshot.checksum if self.snapshot else None
        bad_checksum = checksum is not None and checksum.present and not checksum.sound
        broken = isinstance(self.log, Broken) or isinstance(self.db, Broken)
        return not (broken or bad_checksum or self.wal_db_inconsistency or self.damage)


def inspect_path(path: Path, *, full: bool = False) -> Inspection:
    """Find out what `path` is and read it. With `full`, every page of a snapshot or database is read and hashed.

    Raises InputError when there is nothing to read, and FormatError when a single file is not what it should be; in a
    directory, a damaged part is a value beside the others.
    """
    try:
        return _inspect_directory(path) if path.is_dir() else _inspect_file(path, full)
    except OSError as error:
        raise InputError(format_text("{}: {}", path, error.strerror or error)) from error


def _inspect_directory(path: Path) -> Inspection:
    root = path / "member" if is_directory(path / "member") else path
    if is_directory(root / "wal") or is_directory(root / "snap"):
        log, db = _try_load_wal(root / "wal", root / "snap"), _try_read_database(root / "snap" / "db")
        log = _try_complete_members(log, db)
        return Inspection(path, _("data directory"), log=log, db=db, damage=_find_member_damage(root, log, db))
    if any(wal.parse_segment_name(each.name) for each in root.iterdir()):
        beside = root.parent / "snap"
        return Inspection(path, "WAL directory", log=_try_load_wal(root, beside))
    raise InputError(
        _("{path} is not an etcd data directory: it has neither member/ nor WAL segments", path=path),
        hint=_("pass the directory that etcd's --data-dir names"),
    )


def _find_member_damage(member: Path, log: Log | Broken, db: DbFacts | Broken | None) -> str:
    """Check a `member` directory as the survey checks that of a member whose etcd does not respond."""
    segments = {name: size for name, size in _list_file_sizes(member / "wal").items() if wal.parse_segment_name(name)}
    received = [int(match[1], 16) for name in _list_file_sizes(member / "snap") if (match := _RECEIVED.fullmatch(name))]
    readable = log if isinstance(log, Log) else log.reason if segments else None
    found = salvage.describe_obvious_damage(readable, db.reason if isinstance(db, Broken) else db, received)
    if found or not isinstance(db, DbFacts):
        return found
    return _find_page_damage(member / "snap" / "db", db, log if isinstance(log, Log) else None, member / "wal")


def _find_page_damage(path: Path, db: DbFacts, log: Log | None = None, wal_directory: Path = Path()) -> str:
    def read_segment_part(name: str, offset: int, size: int) -> bytes:
        with (wal_directory / name).open("rb") as segment:
            return snapshot.file_range_reader(segment)([(offset, size)])[0]

    sizes = _list_file_sizes(wal_directory) if log is not None else {}
    files = salvage.LogFiles(sizes, {}, lambda name: _read_bounded_file(wal_directory / name), read_segment_part)
    with path.open("rb", buffering=0) as file:
        found = salvage.find_database_damage(snapshot.file_range_reader(file), path.stat().st_size, log, files)
        # a running etcd reuses pages while they are read
        changed = read_meta(snapshot.file_range_reader(file)).txid != db.txid
    return _("database is damaged: {reason}", reason=found.reason) if found and not changed else ""


def _list_file_sizes(directory: Path) -> dict[str, int]:
    return (
        {each.name: each.stat().st_size for each in directory.iterdir() if is_file(each)}
        if is_directory(directory)
        else {}
    )


def _try_load_wal(wal_directory: Path, snap_directory: Path) -> Log | Broken:
    def read(directory: Path, names: Iterable[str]) -> Iterator[tuple[str, bytes]]:
        return ((name, _read_bounded_file(directory / name)) for name in names)

    def fetch(needed: wal.Needed) -> tuple[Iterable[tuple[str, bytes]], Iterable[tuple[str, bytes]]]:
        return read(wal_directory, needed.segments), read(snap_directory, [needed.snap] if needed.snap else [])

    try:
        return wal.load_log(_list_file_sizes(wal_directory), _list_file_sizes(snap_directory), fetch)
    except FormatError as error:
        return Broken(error.reason, error.source, error.offset)


def _try_complete_members(log: Log | Broken, db: DbFacts | Broken | None) -> Log | Broken:
    try:
        return (
            stores.complete_members_from_db(log, db if isinstance(db, DbFacts) else None)
            if isinstance(log, Log)
            else log
        )
    except FormatError as error:
        return Broken(error.reason, error.source, error.offset)


def _read_bounded_file(path: Path) -> bytes:
    if path.stat().st_size > MAX_SEGMENT:
        raise FormatError(_("larger than {max_segment} bytes", max_segment=MAX_SEGMENT), source=path.name)
    return path.read_bytes()


def _try_read_database(path: Path) -> DbFacts | Broken | None:
    if not is_file(path):
        return None
    try:
        with path.open("rb") as file:
            return bbolt.read_db_facts(snapshot.file_range_reader(file), source=path.name, size=path.stat().st_size)
    except FormatError as error:
        return Broken(error.reason, error.source, error.offset)


def _inspect_file(path: Path, full: bool) -> Inspection:
    # etcd renames files that it repairs or cannot use, and an operator may have renamed them again.
    name = re.sub(r"(\.(wal|snap))\.[^/]*$", r"\1", path.name)
    if not wal.parse_segment_name(name) and (name.endswith(".wal") or _has_wal_header(path)):
        name = "0000000000000000-0000000000000000.wal"  # its number is lost with its name; one segment needs none
    if wal.parse_segment_name(name):
        return Inspection(path, "WAL segment", log=wal.read_log([(name, _read_bounded_file(path))], partial=True))
    if name.endswith(".snap"):
        return Inspection(path, _(".snap file"), snap=snap_format.parse_snap_file(name, _read_bounded_file(path)))
    return inspect_database(path, path, full)


def _has_wal_header(path: Path) -> bool:
    """Whether a file begins as each WAL segment does: with a record of type crc (wal/encoder.go, saveCrc)."""
    with path.open("rb") as file:
        return file.read(11)[8:] == bytes([0x08, CRC, 0x10])


def inspect_database(path: Path, plain: Path, full: bool, packed: str = "") -> Inspection:
    """The database or snapshot at `plain`, which is what `path` is or holds. Raises FormatError."""
    with plain.open("rb") as file:
        facts = snapshot.read_snapshot(file, source=path.name, full=full)
    kind = "snapshot" if facts.checksum.present else "database"
    damage = _find_page_damage(plain, facts.db) if full else ""
    return Inspection(path, kind, db=facts.db, snapshot=facts, packed=packed, damage=damage)
