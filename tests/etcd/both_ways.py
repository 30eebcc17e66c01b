"""Readers of a log that also read it from a node's outline, and require the same result or the same error."""

import tempfile
from pathlib import Path

from fleetrecover.errors import FormatError
from fleetrecover.etcd import wal
from fleetrecover.model import Host
from fleetrecover.shell import probes
from fleetrecover.survey.reader import NodeReader
from tests.fakes.local import LocalTransport


def outlined(data):
    """Return a segment as it arrives from a node."""
    with tempfile.NamedTemporaryFile(suffix=".wal") as file:
        Path(file.name).write_bytes(data)
        return NodeReader(Host("n1", "127.0.0.1"), LocalTransport()).read(probes.read_wal_outline(file.name))


def outcome(segments, snaps=(), **options):
    try:
        return wal.read_log(segments, snaps, **options)
    except FormatError as error:
        return type(error), error.reason, error.source, error.offset


def compare(segments, snaps=(), **options):
    outlines = [(name, outlined(data)) for name, data in segments]
    assert outcome(outlines, snaps, **options) == outcome(segments, snaps, **options)


def read_log(segments, snaps=(), **options):
    segments, snaps = list(segments), list(snaps)
    compare(segments, snaps, **options)
    return wal.read_log(segments, snaps, **options)


def try_read_log(segments, snaps=()):
    segments, snaps = list(segments), list(snaps)
    compare(segments, snaps)
    return wal.try_read_log(segments, snaps)
