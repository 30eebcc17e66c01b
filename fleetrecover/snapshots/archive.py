"""Identify a snapshot file's format, and extract its database without trusting the file.

RKE and Rancher write a snapshot bare (old versions), as `.zip`, or in some versions as a `.gz` that is really a zip.
The zip has one entry with the absolute name `/backup/NAME`. It may have a second, `/etc/kubernetes/NAME.rkestate`,
which holds secrets and is never read here. RKE's restore looks for exactly `/backup/NAME` in `NAME.zip`, so it cannot
use a renamed zip (rke-tools, main.go, AddFileToZip and decompressFile).

People also keep copies of `member/snap/db`: compressed with gzip, bzip2 or xz, or in a zip or tar of the data directory.
A zip that a person made may have folders and other files.

Names in an archive are only compared, never used as paths. The output is bounded by the size that the archive declares
and by a limit, and must start like an etcd database.
"""

import bz2
import gzip
import lzma
import posixpath
import re
import struct
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum
from functools import partial
from typing import IO, Any

from fleetrecover import bounds
from fleetrecover.errors import FormatError, InputError
from fleetrecover.etcd.pages import MAGIC
from fleetrecover.etcd.snapshot import has_checksum_trailer
from fleetrecover.language import _
from fleetrecover.shell.packed import PackedDatabase

MAX_SIZE = 16 << 30
"""The largest accepted database. etcd recommends at most 8 GiB."""
MAX_RATIO = 200
"""Above BOMB_SIZE, a higher compression ratio means a zip bomb. Real databases compress by a factor of 3 to 12."""
BOMB_SIZE = 256 << 20
MAX_ENTRIES = 64
HEAD = 128
_CHUNK = 1 << 20
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:+@=-]{0,199}")
_META_MAGIC = struct.Struct("<I")
_ENTRY_HEADER = struct.Struct("<26xHH")
"""A zip entry's header ends with the lengths of the name and the extra field that follow it."""
GZIP_SIZES = 1 << 32
"""A gzip file ends with its unpacked size, modulo this number."""


class NoDatabase(FormatError):
    """A file shows no sign of holding a database, so it may never have been a snapshot."""


class ArchiveKind(StrEnum):
    """The format of a snapshot file."""

    BARE = "bare"
    ZIP = "zip"
    GZ_ZIP = _("gz, in fact zip")
    GZIP = "gzip"
    RAW = _("raw database")
    BZIP2 = "bzip2"
    XZ = "xz"
    TAR = "tar"

    @property
    def needs_extraction(self) -> bool:
        """Whether the database must be extracted."""
        return self not in (ArchiveKind.BARE, ArchiveKind.RAW)


_COMPRESSED = {b"\x1f\x8b": ArchiveKind.GZIP, b"BZh": ArchiveKind.BZIP2, b"\xfd7zXZ\0": ArchiveKind.XZ}
_OPENERS: Mapping[ArchiveKind, Callable[[IO[bytes]], Any]] = {
    ArchiveKind.GZIP: gzip.open,
    ArchiveKind.BZIP2: bz2.open,
    ArchiveKind.XZ: lzma.open,
}


@dataclass(frozen=True)
class Unpacked:
    """The result of an extraction. `entry` is the name inside a zip, and `notes` are warnings for the operator."""

    kind: ArchiveKind
    size: int
    entry: str = ""
    notes: tuple[str, ...] = ()


def validate_snapshot_name(name: str) -> str:
    """Validate the name of a new snapshot, and return it without `.zip`. Raises InputError."""
    bare = name.removesuffix(".zip")
    if not _NAME.fullmatch(bare):
        raise InputError(
            _("{name!r} is not a valid snapshot name", name=name),
            hint=_("use up to 200 letters, digits and . _ : + @ = -, starting with a letter or digit"),
        )
    return bare


def identify_archive_kind(head: bytes, size: int, name: str, *, source: str = "") -> ArchiveKind:
    """Identify the format from the first HEAD bytes, the size and the name. Raises FormatError with the reason."""
    source = source or name
    if size == 0:
        raise NoDatabase(_("the file is empty"), source=source)
    if head.startswith(b"PK\x03\x04"):
        return ArchiveKind.GZ_ZIP if name.endswith(".gz") else ArchiveKind.ZIP
    if head.startswith(b"PK\x05\x06"):
        raise NoDatabase(_("the zip is empty"), source=source)
    for magic, kind in _COMPRESSED.items():
        if head.startswith(magic):
            return kind
    if head.startswith(b"\x28\xb5\x2f\xfd"):
        raise FormatError(_("zstd is not supported: decompress it first"), source=source)
    if has_bbolt_magic(head):
        return ArchiveKind.BARE if has_checksum_trailer(size) else ArchiveKind.RAW
    if name.endswith(".tar"):  # A tar's magic number is beyond HEAD.
        return ArchiveKind.TAR
    if not any(head):
        raise FormatError(_("it begins with zeros: the write was incomplete, or a disk has failed"), source=source)
    raise NoDatabase(_("neither an etcd database nor a zip of one"), source=source)


def has_bbolt_magic(head: bytes) -> bool:
    """Return whether these bytes start a bbolt file, which has its magic number after the page header."""
    return len(head) >= 20 and _META_MAGIC.unpack_from(head, 16)[0] == MAGIC


def strip_archive_suffix(name: str) -> str:
    """Return the name without its archive suffix.

    >>> strip_archive_suffix("c-x-rl-1.zip"), strip_archive_suffix("2019-01-01T00:00:00Z_etcd")
    ('c-x-rl-1', '2019-01-01T00:00:00Z_etcd')
    """
    for suffix in (".zip", ".gz"):
        if name.endswith(suffix):
            return name[: -len(suffix)]
    return name


def extract_database(
    file: IO[bytes], sink: IO[bytes], name: str, *, limit: int = MAX_SIZE, progress: Callable[[int], None] | None = None
) -> Unpacked:
    """Write the database of a snapshot file to `sink`, including its checksum if it has one. Raises FormatError.

    `file` must be seekable. `limit` is the maximum output in bytes, and `progress` receives the size of each chunk
    written.
    """
    size = file.seek(0, 2)
    file.seek(0)
    head = file.read(HEAD)
    kind = identify_archive_kind(head, size, name)
    file.seek(0)
    if kind in (ArchiveKind.ZIP, ArchiveKind.GZ_ZIP):
        return _unpack_zip(file, sink, name, kind, min(limit, MAX_SIZE), progress)
    if kind.needs_extraction:
        start = next((chunk for chunk in _decompress_chunks(file, kind, name) if chunk), b"")
        file.seek(0)
        kind = ArchiveKind.TAR if start[257:262] == b"ustar" and not has_bbolt_magic(start) else kind
    chunks = _read_database_from_tar(file, name) if kind is ArchiveKind.TAR else _decompress_chunks(file, kind, name)
    return Unpacked(kind, _write_database_chunks(chunks, sink, name, min(limit, MAX_SIZE), progress))


def locate_database(file: IO[bytes], path: str) -> tuple[PackedDatabase, Unpacked] | None:
    """Return where the file, which a node has at `path`, holds its database, and what the file declares of it.

    Only its ends are read. Returns None for a format that gzip cannot unpack. Raises FormatError as `extract_database` does.
    """
    name = posixpath.basename(path)
    size = file.seek(0, 2)
    file.seek(0)
    kind = identify_archive_kind(file.read(HEAD), size, name)
    if not kind.needs_extraction:
        return PackedDatabase(path=path, length=size), Unpacked(kind, size)
    if kind is ArchiveKind.GZIP:
        file.seek(max(0, size - 4))
        declared = int.from_bytes(file.read(4), "little")
        return PackedDatabase(path=path, length=size, is_compressed=True), Unpacked(kind, declared)
    if kind not in (ArchiveKind.ZIP, ArchiveKind.GZ_ZIP):
        return None
    with _open_snapshot_entry(file, name, MAX_SIZE) as (entry, __):
        file.seek(entry.header_offset)
        header_size = _ENTRY_HEADER.size + sum(_ENTRY_HEADER.unpack(file.read(_ENTRY_HEADER.size)))
    if entry.compress_type != zipfile.ZIP_DEFLATED:
        return None
    packed = PackedDatabase(
        path=path,
        offset=entry.header_offset + header_size,
        length=entry.compress_size,
        is_compressed=True,
        gzip_trailer=struct.pack("<II", entry.CRC, entry.file_size % GZIP_SIZES),
    )
    return packed, Unpacked(kind, entry.file_size, entry.orig_filename, _rke_entry_name_warnings(entry, name))


def _decompress_chunks(file: IO[bytes], kind: ArchiveKind, source: str) -> Iterator[bytes]:
    if kind not in _OPENERS:
        yield from _read_chunks(file)
        return
    try:
        with _OPENERS[kind](file) as stream:
            yield from _read_chunks(stream)
    except (OSError, EOFError, zlib.error, lzma.LZMAError) as error:
        raise FormatError(_("damaged {kind}: {error}", kind=kind.value, error=error), source=source) from error


def _read_database_from_tar(file: IO[bytes], source: str) -> Iterator[bytes]:
    """Yield the only database in a tar. A `.snap.db` is one that a leader was sending, and does not count."""
    found = False
    try:
        with tarfile.open(fileobj=file, mode="r:*") as archive:
            for entry in archive:
                stream = archive.extractfile(entry) if entry.isfile() and not entry.name.endswith(".snap.db") else None
                if stream is None or not has_bbolt_magic(head := stream.read(HEAD)):
                    continue
                if found:
                    raise FormatError(_("the tar has several databases: extract the one to restore"), source=source)
                found = True
                yield head
                yield from _read_chunks(stream)
            while archive.fileobj.read(_CHUNK):  # The compression's checksum is verified at the end of the stream.
                continue
    except (tarfile.TarError, OSError, EOFError, zlib.error, lzma.LZMAError) as error:
        raise FormatError(_("damaged {kind}: {error}", kind="tar", error=error), source=source) from error


def _read_chunks(file: IO[bytes]) -> Iterator[bytes]:
    while chunk := file.read(_CHUNK):
        yield chunk


def _write_database_chunks(
    chunks: Iterator[bytes], sink: IO[bytes], source: str, limit: int, progress: Callable[[int], None] | None
) -> int:
    """Copy at most `limit` bytes, and only if they start like a database."""
    written = 0
    head = b""
    for chunk in chunks:
        if len(head) < 20:
            head += chunk[:64]
            if len(head) >= 20 and not has_bbolt_magic(head):
                raise NoDatabase(_("the archive does not contain an etcd database"), source=source)
        written += len(chunk)
        if written > limit:
            raise FormatError(_("it unpacks to more than the limit of {limit} bytes", limit=limit), source=source)
        sink.write(chunk)
        if progress is not None:
            progress(len(chunk))
    if not has_bbolt_magic(head):
        raise NoDatabase(_("the archive does not contain an etcd database"), source=source)
    return written


# --- zip -------------------------------------------------------------------------------------------------------------


@contextmanager
def _open_snapshot_entry(file: IO[bytes], name: str, limit: int) -> Iterator[tuple[zipfile.ZipInfo, IO[bytes]]]:
    try:
        with zipfile.ZipFile(file) as archive:
            entry = choose_snapshot_zip_entry(
                archive.infolist(), name, may_be_database=partial(_may_be_database, archive)
            )
            _refuse_unsafe_zip_entry(entry, name, limit)
            if entry.header_offset < 0:  # the file has lost bytes before its directory
                raise zipfile.BadZipFile("Bad offset for file header")
            with archive.open(entry) as stream:
                yield entry, stream
    except (zipfile.BadZipFile, zlib.error, EOFError, NotImplementedError, RuntimeError, ValueError) as error:
        raise FormatError(_("damaged zip: {error}", error=error), source=name) from error


def _unpack_zip(
    file: IO[bytes], sink: IO[bytes], name: str, kind: ArchiveKind, limit: int, progress: Callable[[int], None] | None
) -> Unpacked:
    with _open_snapshot_entry(file, name, limit) as (entry, stream):
        size = _write_database_chunks(
            _read_zip_entry_chunks(stream, entry, name), sink, name, entry.file_size, progress
        )
    if size != entry.file_size:
        raise FormatError(
            _("the zip unpacked to {size} bytes, but declares {file_size}", size=size, file_size=entry.file_size),
            source=name,
        )
    return Unpacked(kind, size, entry.orig_filename, _rke_entry_name_warnings(entry, name))


def _read_zip_entry_chunks(stream: IO[bytes], entry: zipfile.ZipInfo, source: str) -> Iterator[bytes]:
    try:
        yield from _read_chunks(stream)
    except zipfile.BadZipFile as error:
        raise FormatError(
            _("{orig_filename} in the zip is damaged: {error}", orig_filename=entry.orig_filename, error=error),
            source=source,
        ) from error


def _may_be_database(archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> bool:
    """Return whether an entry begins like a database, or is one that is not unpacked to find out."""
    if (
        entry.flag_bits & 0x1
        or entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)
        or entry.header_offset < 0
    ):
        return True
    with archive.open(entry) as stream:
        return has_bbolt_magic(stream.read(HEAD))


def choose_snapshot_zip_entry(
    entries: list[zipfile.ZipInfo], source: str, *, may_be_database: Callable[[zipfile.ZipInfo], bool] | None = None
) -> zipfile.ZipInfo:
    """Return the snapshot's entry: the only file, or the only one for which `may_be_database` holds. Raises FormatError.

    A `.rkestate` entry is ignored. In a zip of a data directory, only `snap/db` counts.
    """
    if len(entries) > MAX_ENTRIES:
        raise FormatError(_("a zip with {count} entries is not a snapshot", count=len(entries)), source=source)
    found: list[zipfile.ZipInfo] = []
    copies = [entry for entry in entries if f"/{entry.orig_filename}".endswith("/snap/db")]
    for entry in entries:
        path = entry.orig_filename
        # Neither RKE nor Rancher writes such a name, so the archive was made or changed by something else.
        if "\0" in path or "\\" in path or ".." in path.split("/"):
            raise FormatError(_("unsafe zip: the entry {path!r} points outside the archive", path=path), source=source)
        if path.endswith("/") or copies:
            continue
        folder, base = posixpath.split(path)
        if base.endswith(".rkestate") and folder in ("/etc/kubernetes", "etc/kubernetes", ""):
            continue
        # The format forbids an absolute path, and zip programs drop its slash. Only RKE writes one.
        if path.startswith("/") and folder != "/backup":
            raise FormatError(
                _("unsafe zip: the entry {path!r} does not belong in a snapshot", path=path), source=source
            )
        found.append(entry)
    found += copies
    if len(found) > 1 and may_be_database is not None:
        found = list(filter(may_be_database, found))
    if not found:
        raise NoDatabase(_("there is no snapshot in the zip"), source=source)
    if len(found) > 1:
        names = ", ".join(entry.orig_filename for entry in found)
        raise FormatError(
            _(
                "cannot tell which of the {count} files in the zip is the snapshot: {names}",
                count=len(found),
                names=names,
            ),
            source=source,
        )
    return found[0]


def _refuse_unsafe_zip_entry(entry: zipfile.ZipInfo, source: str, limit: int) -> None:
    if entry.flag_bits & 0x1:
        raise FormatError(_("the zip is encrypted"), source=source)
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise FormatError(
            _("the zip uses compression method {compress_type}, not deflate", compress_type=entry.compress_type),
            source=source,
        )
    if entry.file_size > limit:
        raise FormatError(
            _(
                "the zip declares {file_size} bytes, more than {limit}: a zip bomb, or not a snapshot",
                file_size=entry.file_size,
                limit=limit,
            ),
            source=source,
        )
    if entry.file_size > BOMB_SIZE and entry.file_size > MAX_RATIO * max(1, entry.compress_size):
        raise FormatError(
            _(
                "{compress_size} bytes in the zip would unpack to {file_size}: a zip bomb, not a snapshot",
                compress_size=entry.compress_size,
                file_size=entry.file_size,
            ),
            source=source,
        )


def _rke_entry_name_warnings(entry: zipfile.ZipInfo, name: str) -> tuple[str, ...]:
    wanted = f"/backup/{strip_archive_suffix(name)}"
    if entry.orig_filename == wanted or not name.endswith(".zip"):
        return ()
    return (
        _(
            "its entry is {orig_filename}, not {wanted}: RKE's own restore would not find it",
            orig_filename=entry.orig_filename,
            wanted=wanted,
        ),
    )


@dataclass(frozen=True)
class Attachments:
    """The data stored with a snapshot: the members' definitions, and RKE's state file, which holds secrets.

    `problem` says why one could not be read. That matters only to a restore that needs it. The last two are read only
    for hosts that lack etcd: the values of RKE's `full-cluster-state` by key, and the `pki.bundle.tar.gz` beside the file.
    """

    members: bytes = b""
    rke_state: bytes = field(default=b"", repr=False)
    problem: str = ""
    _: KW_ONLY
    stored_state: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    pki_bundle: bytes = field(default=b"", repr=False)


def read_zip_attachments(file: IO[bytes]) -> Attachments | None:
    """Read the attachments of a zip that `extract_database` has accepted. Return None for any other kind of snapshot."""
    file.seek(0)
    if file.read(4) != b"PK\x03\x04":
        return None
    with zipfile.ZipFile(file) as archive:
        entry = next((each for each in archive.infolist() if each.orig_filename.endswith(".rkestate")), None)
        if entry is None:
            return Attachments(archive.comment)
        try:
            _refuse_unsafe_zip_entry(entry, entry.orig_filename, bounds.JSON)
            with archive.open(entry) as stream:
                return Attachments(archive.comment, stream.read(bounds.JSON))
        except (FormatError, zipfile.BadZipFile, zlib.error, EOFError) as error:
            return Attachments(archive.comment, problem=_("its RKE state file is unreadable: {error}", error=error))


def write_snapshot_zip(
    source: IO[bytes],
    sink: IO[bytes],
    name: str,
    size: int,
    progress: Callable[[int], None] | None = None,
    comment: bytes = b"",
    folder: str = "/backup/",
) -> None:
    """Write the zip that RKE's own restore accepts as `NAME.zip`: one entry `/backup/NAME`, deflated, of `size` bytes."""
    entry = zipfile.ZipInfo(folder + name, date_time=(1980, 1, 1, 0, 0, 0))
    entry.compress_type = zipfile.ZIP_DEFLATED
    entry.external_attr = 0o100600 << 16
    entry.create_system = 3
    entry.file_size = size
    with (
        zipfile.ZipFile(sink, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive,
        archive.open(entry, "w", force_zip64=size >= (1 << 31)) as target,
    ):
        archive.comment = comment
        for chunk in _read_chunks(source):
            target.write(chunk)
            if progress is not None:
                progress(len(chunk))
