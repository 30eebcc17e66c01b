"""Read a database file that etcd may be writing to, for the few facts that its API does not give."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from fleetrecover.errors import CommandFailed, FormatError
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.pages import run_read_plan
from fleetrecover.facts import EtcdStatus
from fleetrecover.shell import probes
from fleetrecover.shell.history import read_meta_and_root_pages
from fleetrecover.survey.reader import METAS, NodeReader, read_remote_db

_ATTEMPTS = 3


def read_if_db_unchanged[T](reader: NodeReader, path: str, read: Callable[[], T]) -> T | None:
    """Return the result of several reads of a database. If etcd committed meanwhile, return None, also for an error."""
    metas = probes.read_byte_ranges(path, [METAS])
    before = reader.read(metas)
    try:
        found = read()
    except FormatError:
        if reader.read(metas) == before:
            raise
        return None
    return found if reader.read(metas) == before else None


def read_member_db(reader: NodeReader, file: probes.WalFile, status: EtcdStatus | None) -> bbolt.DbFacts:
    """Read the facts of a member's database. If etcd is writing to it, the revision is that of `status`. Raises FormatError."""
    if status is None or not status.healthy:
        return read_remote_db(reader, file)
    try:
        db = read_remote_db(reader, file, attempts=1)  # a later attempt could be ahead of the WAL that was read
    except FormatError:  # etcd may have reused a page between two reads
        for __ in range(_ATTEMPTS):
            with suppress(FormatError, CommandFailed):
                return replace(_read_db_facts_without_keys(reader, file.path), revision=status.revision, stable=False)
        raise
    return db if db.stable else replace(db, revision=status.revision)


def _read_db_facts_without_keys(reader: NodeReader, path: str) -> bbolt.DbFacts:
    """Read the small buckets. Each commit moves the root page, so the host reads it along with the meta pages."""
    parts = reader.read(read_meta_and_root_pages(path))

    def read_range(offset: int, size: int) -> bytes:
        for start, data in parts.items():
            if start <= offset and offset + size <= start + len(data):
                return data[offset - start : offset - start + size]
        return reader.read(probes.read_byte_ranges(path, [(offset, size)]))[0]

    return run_read_plan(
        bbolt.plan_db_facts_read(path, last_key=False), lambda wanted: [read_range(*each) for each in wanted]
    )
