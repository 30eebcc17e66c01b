"""Read the survivor's data once, as the source for every host that is reseeded."""

from __future__ import annotations

import hashlib
import posixpath
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from fleetrecover import bounds, steps as s
from fleetrecover.commands import probes, seed as commands
from fleetrecover.commands.base import Action, Probe
from fleetrecover.commands.bump import KeyDigest
from fleetrecover.errors import CommandFailed
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import HEAD, Piece, Seed, leases_ended, segments
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import first_probes, read_remote_log

AHEAD = 16 * bounds.MIB
"""The amount by which bbolt grows a database file beyond its used size (`DefaultAllocSize`)."""
TORN = bounds.MIB // 4
"""The bytes after the last page within which an interrupted transaction usually wrote."""
WRITTEN = 1 << 16
"""The bytes read of what a booted copy appended to its WAL: about 500 entries."""
LITTLE = 4 * bounds.MIB
"""Data up to this size is fetched once for all hosts, because a stream to each host costs an SSH login each."""
WORTH_TRYING = 16 * bounds.MIB
"""Smaller data is sent uncompressed, because testing compression would take as long as it could save."""
SAVING = 0.7
"""A compressed sample must take less than this fraction of the time and bytes, since every host also decompresses."""


SourceStep = s.SeedData | s.BootSeed | s.BumpSeed


class NodeAccess(Protocol):
    """What the seed source needs of the driver that owns it."""

    survey: Survey
    transport: Transport

    @property
    def clock(self) -> Callable[[], float]:
        """The monotonic clock, in seconds."""

    def host(self, name: str) -> Host:
        """Return the host of that name."""

    def reader(self, name: str) -> NodeReader:
        """Return a reader for that host."""


@dataclass(frozen=True)
class SeedPayload:
    """The survivor's data that every host receives, stored at `place`.

    `sizes` has the file sizes in bytes, by relative path. `begins` has the first bytes of each WAL segment. `hashes`
    has, by path, the SHA-256 of the database and of the WAL content that all hosts share. `zeros` counts the trailing
    zero bytes of the database, which are not sent. `content` is the whole payload if it is no larger than LITTLE.
    """

    place: str
    log: Log
    sizes: Mapping[str, int]
    begins: Mapping[str, bytes]
    hashes: Mapping[str, str]
    zeros: int = 0
    content: bytes = field(default=b"", repr=False)

    @property
    def size(self) -> int:
        """The size of the database in bytes."""
        return self.sizes[commands.DATABASE]

    @property
    def sent(self) -> int:
        """The number of database bytes that are sent."""
        return self.size - self.zeros

    def pieces(self, seed: Seed) -> tuple[Piece, ...]:
        """Return the files of a host's WAL, and the snapshot file that it starts from. Raises FormatError."""
        lengths = {name: self.sizes[posixpath.join(commands.WAL, name)] for name in self.log.segments}
        made = segments(self.log, self.begins, lengths, seed)
        found = [replace(each, path=posixpath.join(commands.WAL, each.path)) for each in made]
        if self.log.snap_name:
            snap = posixpath.join(commands.SNAP, self.log.snap_name)
            found.insert(0, Piece(snap, 0, self.sizes[snap], self.sizes[snap]))
        return tuple(found)


@dataclass(frozen=True)
class BootResult:
    """A booted throwaway copy. Its log ended at `index` before the boot, and `written` reads what it appended since."""

    index: int
    written: Probe[list[bytes]]

    def revision(self, reader: NodeReader, status: EndpointStatus) -> int:
        """Return a revision that the staged data also has. Leases that expire in the copy can each add a revision."""
        [written] = reader.read(self.written)
        return status.header.revision - leases_ended(written, status.raft_index - self.index)


@dataclass(frozen=True)
class Bumped:
    """A bump that this process has made: the data's own `revision`, by how much it was raised, and its keys before."""

    revision: int
    bump: int
    content: KeyDigest

    @property
    def served(self) -> int:
        """The revision after the bump."""
        return self.revision + self.bump

    def __str__(self) -> str:
        return _("revision {revision} raised to {raised_revision}", revision=self.revision, raised_revision=self.served)


@dataclass
class SeedSource:
    """Reads the survivor's data once and caches it. `whole` has the hosts whose staged data has been verified."""

    found: dict[tuple[str, str], SeedPayload] = field(default_factory=dict)
    layouts: dict[tuple[str, str], SeedPayload] = field(default_factory=dict, kw_only=True)
    hashing: threading.Lock = field(default_factory=threading.Lock, kw_only=True)
    whole: dict[str, Seed] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)
    booted: BootResult | None = None
    packed: bool | None = None
    trying: threading.Lock = field(default_factory=threading.Lock)
    bumped: Bumped | None = None

    def packs(self, applier: NodeAccess, source: str, place: str, ranges: Sequence[commands.Range]) -> bool:
        """Return whether gzip speeds up the transfer, tested once on a sample. gzip is slower than a data centre network."""
        reader = applier.reader(source)

        def tried(*, packed: bool) -> tuple[float, int]:
            begun, size = applier.clock(), reader.read(commands.sample(place, ranges, packed=packed))
            return applier.clock() - begun, size

        with self.trying:
            if self.packed is None:
                self.packed = reader.read(commands.has_gzip()) and all(
                    small < SAVING * plain for small, plain in zip(tried(packed=True), tried(packed=False), strict=True)
                )
            return self.packed

    def layout(self, applier: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
        """Return the data in the step's source part on the survivor, without hashes. Raises CommandFailed, RemoteError."""
        with self.lock:
            if (source, step.part) not in self.layouts:
                self.layouts[source, step.part] = _read_layout(applier, step, source)
            return self.layouts[source, step.part]

    def of(self, applier: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
        """Return the `layout` with its hashes, which takes a read of all the data."""
        layout = self.layout(applier, step, source)
        with self.hashing:
            if (source, step.part) not in self.found:
                self.found[source, step.part] = _with_hashes(applier, layout, step.seed, source)
            return self.found[source, step.part]


def local_copy(
    step: SourceStep, source: SeedPayload, pieces: Sequence[Piece], part: str, *, compare: bool = False
) -> tuple[Action, Action]:
    """Return the actions that stage new data on the survivor's own host. `compare` is as in `seed.copy_database`."""
    database = posixpath.join(source.place, commands.DATABASE)
    return (
        commands.copy_database(step.paths, database, part, source.size, compare=compare),
        commands.settle(step.paths, part, step.data, pieces, source=source.place),
    )


def _read_layout(driver: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
    place = step.kept.at(step.part)
    member, reader, log = posixpath.join(place, "member"), driver.reader(source), driver.survey.node(source).log
    # The survey's log may be that of the data in place, and is never that of a staged copy.
    if step.part != "original" or log is None or log.last != step.end or log.hard_state.term >= step.seed.term:
        log = read_remote_log(reader, reader.read(probes.member_files(member)))
    reader.foresee([probes.member_files(member), _begins(place, log)])
    sizes = {posixpath.relpath(file.path, place): file.size for file in reader.read(probes.member_files(member))}
    if commands.DATABASE not in sizes:
        raise CommandFailed(
            source,
            _("there is no database at {database}", database=posixpath.join(place, commands.DATABASE)),
            exit_code=0,
        )
    return SeedPayload(place, log, sizes, dict(zip(log.segments, reader.read(_begins(place, log)), strict=True)), {})


def _with_hashes(driver: NodeAccess, found: SeedPayload, seed: Seed, source: str) -> SeedPayload:
    reader, pieces, db = driver.reader(source), found.pieces(seed), driver.survey.node(source).db
    same = commands.common(found.size, pieces)
    spare = min(AHEAD, max(0, found.size - db.size - TORN)) if db is not None else 0
    hashed = commands.contents(found.place, (), [*same, (commands.DATABASE, found.size - spare, spare)])
    sent = commands.common(found.size - spare, pieces)
    fetched = [commands.fetch(found.place, sent)] if sum(size for _, _, size in sent) <= LITTLE else []
    reader.foresee([hashed, *fetched])
    *hashes, end = reader.read(hashed)
    found = replace(found, hashes={path: str(each) for (path, _, _), each in zip(same, hashes, strict=True)})
    if end != hashlib.sha256(bytes(spare)).hexdigest():
        return found
    return replace(found, zeros=spare, content=b"".join(map(reader.read, fetched)))


def _begins(place: str, log: Log) -> Probe[tuple[Any, ...]]:
    """Return the probe that reads the head of each WAL segment."""
    return commands.contents(place, [(posixpath.join(commands.WAL, name), 0, HEAD) for name in log.segments], ())


def first_of(log: Log, member: str) -> tuple[Probe[Any], ...]:
    """Return the first probes that reading this log from the directory `member` needs, for prefetching."""
    snap = posixpath.join(member, "snap", log.snap_name) if log.snap_name else None
    return first_probes([posixpath.join(member, "wal", name) for name in log.segments], snap)
