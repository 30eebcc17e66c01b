"""Read the survivor's data once, as the source for every host that is reseeded."""

import hashlib
import posixpath
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any, Protocol

from fleetrecover import bounds, steps as s
from fleetrecover.errors import CommandFailed
from fleetrecover.etcd.etcdctl import EndpointStatus
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import HEAD, Piece, Seed, count_expired_leases, plan_seeded_segments
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.shell import probes, seed as commands
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.bump import KeyDigest
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.wal import read_remote_log, wal_probes_for_paths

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
    def database_bytes_sent(self) -> int:
        """The number of database bytes that are sent."""
        return self.size - self.zeros

    def wal_and_snap_files(self, seed: Seed) -> tuple[Piece, ...]:
        """Return the files of a host's WAL, and the snapshot file that it starts from. Raises FormatError."""
        lengths = {name: self.sizes[posixpath.join(commands.WAL, name)] for name in self.log.segments}
        made = plan_seeded_segments(self.log, self.begins, lengths, seed)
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

    def read_revision_before_expiries(self, reader: NodeReader, status: EndpointStatus) -> int:
        """Return a revision that the staged data also has. Leases that expire in the copy can each add a revision."""
        [written] = reader.read(self.written)
        return status.header.revision - count_expired_leases(written, status.raft_index - self.index)


@dataclass(frozen=True)
class Bumped:
    """A bump that this process has made: the data's own `revision`, by how much it was raised, and its keys before."""

    revision: int
    bump: int
    content: KeyDigest

    @property
    def raised_revision(self) -> int:
        """The revision after the bump."""
        return self.revision + self.bump

    def __str__(self) -> str:
        return _(
            "revision {revision} raised to {raised_revision}",
            revision=self.revision,
            raised_revision=self.raised_revision,
        )


@dataclass
class SeedSource:
    """Reads the survivor's data once and caches it. `verified_seeds` has the hosts whose staged data has been verified."""

    hashed_payloads: dict[tuple[str, str], SeedPayload] = field(default_factory=dict)
    _: KW_ONLY
    layouts: dict[tuple[str, str], SeedPayload] = field(default_factory=dict)
    hashing: threading.Lock = field(default_factory=threading.Lock)
    verified_seeds: dict[str, Seed] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)
    booted: BootResult | None = None
    packed: bool | None = None
    trying: threading.Lock = field(default_factory=threading.Lock)
    bumped: Bumped | None = None

    def is_gzip_worthwhile(self, driver: NodeAccess, source: str, place: str, ranges: Sequence[commands.Range]) -> bool:
        """Return whether gzip speeds up the transfer, tested once on a sample. gzip is slower than a data centre network."""
        reader = driver.reader(source)

        def time_sample_transfer(*, packed: bool) -> tuple[float, int]:
            begun, size = driver.clock(), reader.read(commands.measure_sample_size(place, ranges, packed=packed))
            return driver.clock() - begun, size

        with self.trying:
            if self.packed is None:
                self.packed = reader.read(commands.probe_gzip()) and all(
                    small < SAVING * plain
                    for small, plain in zip(
                        time_sample_transfer(packed=True), time_sample_transfer(packed=False), strict=True
                    )
                )
            return self.packed

    def read_payload_layout(self, driver: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
        """Return the data in the step's source part on the survivor, without hashes. Raises CommandFailed, RemoteError."""
        with self.lock:
            if (source, step.part) not in self.layouts:
                self.layouts[source, step.part] = _read_layout(driver, step, source)
            return self.layouts[source, step.part]

    def read_hashed_payload(self, driver: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
        """Return the `layout` with its hashes, which takes a read of all the data."""
        layout = self.read_payload_layout(driver, step, source)
        with self.hashing:
            if (source, step.part) not in self.hashed_payloads:
                self.hashed_payloads[source, step.part] = _read_payload_hashes(driver, layout, step.seed, source)
            return self.hashed_payloads[source, step.part]


def local_copy_actions(
    step: SourceStep, source: SeedPayload, pieces: Sequence[Piece], part: str, *, compare: bool = False
) -> tuple[Action, Action]:
    """Return the actions that stage new data on the survivor's own host. `compare` is as in `seed.copy_database`."""
    database = posixpath.join(source.place, commands.DATABASE)
    return (
        commands.copy_database(step.paths, database, part, source.size, compare=compare),
        commands.build_staged_files(step.paths, part, step.data, pieces, source=source.place),
    )


def _read_layout(driver: NodeAccess, step: SourceStep, source: str) -> SeedPayload:
    place = step.kept.path_of(step.part)
    member, reader, log = posixpath.join(place, "member"), driver.reader(source), driver.survey.node(source).log
    # The survey's log may be that of the data in place, and is never that of a staged copy.
    if step.part != "original" or log is None or log.last != step.end or log.hard_state.term >= step.seed.term:
        log = read_remote_log(reader, reader.read(probes.list_member_files(member)))
    reader.prefetch([probes.list_member_files(member), _wal_heads_probe(place, log)])
    sizes = {posixpath.relpath(file.path, place): file.size for file in reader.read(probes.list_member_files(member))}
    if commands.DATABASE not in sizes:
        raise CommandFailed(
            source,
            _("there is no database at {database}", database=posixpath.join(place, commands.DATABASE)),
            exit_code=0,
        )
    return SeedPayload(
        place, log, sizes, dict(zip(log.segments, reader.read(_wal_heads_probe(place, log)), strict=True)), {}
    )


def _read_payload_hashes(driver: NodeAccess, payload: SeedPayload, seed: Seed, source: str) -> SeedPayload:
    reader, pieces, db = driver.reader(source), payload.wal_and_snap_files(seed), driver.survey.node(source).db
    same = commands.ranges_for_every_host(payload.size, pieces)
    spare = min(AHEAD, max(0, payload.size - db.size - TORN)) if db is not None else 0
    hashed = commands.read_and_hash_ranges(payload.place, (), [*same, (commands.DATABASE, payload.size - spare, spare)])
    sent = commands.ranges_for_every_host(payload.size - spare, pieces)
    fetched = [commands.fetch_ranges(payload.place, sent)] if sum(size for _, _, size in sent) <= LITTLE else []
    reader.prefetch([hashed, *fetched])
    *hashes, end = reader.read(hashed)
    payload = replace(payload, hashes={path: str(each) for (path, _, _), each in zip(same, hashes, strict=True)})
    if end != hashlib.sha256(bytes(spare)).hexdigest():
        return payload
    return replace(payload, zeros=spare, content=b"".join(map(reader.read, fetched)))


def _wal_heads_probe(place: str, log: Log) -> Probe[tuple[Any, ...]]:
    """Return the probe that reads the head of each WAL segment."""
    return commands.read_and_hash_ranges(
        place, [(posixpath.join(commands.WAL, name), 0, HEAD) for name in log.segments], ()
    )


def wal_prefetch_probes(log: Log, member_dir: str) -> tuple[Probe[Any], ...]:
    """Return the first probes that reading this log from the directory `member_dir` needs, for prefetching."""
    snap = posixpath.join(member_dir, "snap", log.snap_name) if log.snap_name else None
    return wal_probes_for_paths([posixpath.join(member_dir, "wal", name) for name in log.segments], snap)
