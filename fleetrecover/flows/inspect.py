"""`inspect`: identify and read a local path, including snapshot archives of RKE, Rancher and `snapshot save`."""

import shutil
from pathlib import Path

from fleetrecover.errors import FormatError, InputError
from fleetrecover.etcd import local
from fleetrecover.etcd.local import Inspection
from fleetrecover.language import _, format_text
from fleetrecover.snapshots import archive
from fleetrecover.util.signals import scratch_directory

SPARE = 256 << 20
"""Bytes of local disk space to leave free when unpacking."""


def inspect_local_path(path: Path, *, full: bool = False) -> Inspection:
    """Find out what `path` is and read it. Raises InputError, FormatError."""
    try:
        kind = _detect_file_archive_kind(path)
        if kind is not None:
            return _inspect_local_archive(path, kind, full)
        return _inspect_uncompressed(path, full)
    except OSError as error:
        raise InputError(format_text("{}: {}", path, error.strerror or error)) from error


def _inspect_uncompressed(path: Path, full: bool) -> Inspection:
    try:
        return local.inspect_path(path, full=full)
    except FormatError:
        known = path.is_dir() or ".wal" in path.name or ".snap" in path.name
        if not known:  # `identify_archive_kind` gives a more useful error than "not a database"
            with path.open("rb") as file:
                archive.identify_archive_kind(file.read(archive.HEAD), path.stat().st_size, path.name)
        raise


def _detect_file_archive_kind(path: Path) -> archive.ArchiveKind | None:
    """Return a file's archive format, from its first bytes and not its name; None if it is not an archive."""
    if not path.is_file():
        return None
    with path.open("rb") as file:
        head = file.read(archive.HEAD)
    if not head.startswith((b"PK", b"\x1f\x8b")):
        return None
    return archive.identify_archive_kind(head, path.stat().st_size, path.name)


def _inspect_local_archive(path: Path, kind: archive.ArchiveKind, full: bool) -> Inspection:
    with scratch_directory() as directory:
        plain = directory / "db"
        room = shutil.disk_usage(directory).free - SPARE
        if room <= 0:
            raise InputError(
                _("{path}: no space in {parent} to unpack it", path=path, parent=directory.parent),
                hint=_("set TMPDIR to a directory with more free space"),
            )
        with path.open("rb") as file, plain.open("xb") as sink:
            archive.extract_database(file, sink, path.name, limit=room)
        return local.inspect_database(path, plain, full, kind.value)
