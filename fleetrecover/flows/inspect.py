"""`inspect`: identify and read a local path, including snapshot archives of RKE, Rancher and `snapshot save`."""

from __future__ import annotations

import shutil
from pathlib import Path

from fleetrecover.errors import FormatError, InputError
from fleetrecover.etcd import local
from fleetrecover.etcd.local import Inspection
from fleetrecover.language import _, formatted
from fleetrecover.snapshots import archive
from fleetrecover.util.signals import scratch

SPARE = 256 << 20
"""Bytes of local disk space to leave free when unpacking."""


def inspect(path: Path, *, full: bool = False) -> Inspection:
    """Find out what `path` is and read it. Raises InputError, FormatError."""
    try:
        kind = _packing(path)
        if kind is not None:
            return _unpacked(path, kind, full)
        return _bare(path, full)
    except OSError as error:
        raise InputError(formatted("{}: {}", path, error.strerror or error)) from error


def _bare(path: Path, full: bool) -> Inspection:
    try:
        return local.inspect(path, full=full)
    except FormatError:
        known = path.is_dir() or ".wal" in path.name or ".snap" in path.name
        if not known:  # `recognise` gives a more useful error than "not a database"
            with path.open("rb") as file:
                archive.recognise(file.read(archive.HEAD), path.stat().st_size, path.name)
        raise


def _packing(path: Path) -> archive.ArchiveKind | None:
    """Return a file's archive format, from its first bytes and not its name; None if it is not an archive."""
    if not path.is_file():
        return None
    with path.open("rb") as file:
        head = file.read(archive.HEAD)
    if not head.startswith((b"PK", b"\x1f\x8b")):
        return None
    return archive.recognise(head, path.stat().st_size, path.name)


def _unpacked(path: Path, kind: archive.ArchiveKind, full: bool) -> Inspection:
    with scratch() as directory:
        plain = directory / "db"
        room = shutil.disk_usage(directory).free - SPARE
        if room <= 0:
            raise InputError(
                _("{path}: no space in {parent} to unpack it", path=path, parent=directory.parent),
                hint=_("set TMPDIR to a directory with more free space"),
            )
        with path.open("rb") as file, plain.open("xb") as sink:
            archive.unpack(file, sink, path.name, limit=room)
        return local.inspect_database(path, plain, full, kind.value)
