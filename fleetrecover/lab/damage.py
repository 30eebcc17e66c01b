"""Damage the files of a stopped member the way a power cut does on a disk that ignores flushes."""

from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.etcd import local, snapshot
from fleetrecover.etcd.frames import ENTRY, encode_wal_frame
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.pages import read_meta
from fleetrecover.language import _


def tear_database(member: Path) -> None:
    """Zero the root page of the last transaction, as if only its meta page had reached the disk."""
    if not (member / "snap/db").is_file():
        raise InputError(_("{member} has no database to tear", member=member))
    with (member / "snap/db").open("r+b") as file:
        meta = read_meta(snapshot.file_range_reader(file))
        file.seek(meta.root * meta.page_size)
        file.write(bytes(meta.page_size))


def tear_wal(member: Path) -> None:
    """Append a record with a wrong checksum, as if only part of an unacknowledged write had reached the disk."""
    log = local.inspect_path(member).log
    if not isinstance(log, Log):
        raise InputError(_("{member} has no intact WAL to tear", member=member))
    with (member / "wal" / log.tail.segment).open("r+b") as file:
        file.seek(log.tail.offset)
        file.write(encode_wal_frame(ENTRY, b"\x55" * 600, log.tail.crc))
