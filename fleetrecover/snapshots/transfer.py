"""Download, inspect and upload snapshot files. Files are streamed in constant memory, and every file is hashed."""

import hashlib
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import IO

from fleetrecover.errors import CommandFailed, FormatError, OutcomeUnknown, Refused
from fleetrecover.etcd import bbolt, integrity, snapshot
from fleetrecover.etcd.membership import Member
from fleetrecover.etcd.recent_writes import RecentWrites, read_recent_writes
from fleetrecover.etcd.stored_keys import count_existing_keys
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Host, Result, Transport
from fleetrecover.remote import READ_POLICY, RECONNECT_POLICY
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.base import MAY_RUN_STILL, Action
from fleetrecover.shell.packed import PackedDatabase
from fleetrecover.snapshots import archive
from fleetrecover.snapshots.archive import ArchiveKind
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.survey.download import download_file
from fleetrecover.survey.reader import NodeReader
from fleetrecover.util.background import start_in_background

Progress = Callable[[str, int, int], None]
"""Receives a description of the transfer, the bytes done and the total bytes."""


_SPARE = 256 << 20


@dataclass(frozen=True)
class Content:
    """The contents of a snapshot file. `identity` is the SHA-256 of the database without its checksum."""

    kind: ArchiveKind
    state: SnapshotState
    identity: str
    size: int
    revision: int
    compact_revision: int
    keys: int | None
    cluster_version: str
    auth: bool
    reason: str = ""
    notes: tuple[str, ...] = ()
    members: tuple[Member, ...] = ()
    index: int = 0
    admins: tuple[str, ...] = ()
    recent: RecentWrites = field(default_factory=RecentWrites)


@dataclass(frozen=True)
class Obtained:
    """A snapshot that is extracted to a local file. `sha256` is that of the file at `path`.

    `modified` is the original file's time in Unix seconds, or 0 if it is unknown. `original` is that file, if it was listed.
    The nodes `holders` can unpack the same bytes from `packed`.
    """

    path: Path
    name: str
    size: int
    sha256: str
    content: Content
    source: str
    attachments: archive.Attachments | None = None
    modified: float = 0
    _: KW_ONLY
    original: SnapshotCopy | None = None
    packed: PackedDatabase | None = None
    holders: tuple[str, ...] = ()


def ignore_progress(_what: str, _done: int, _all: int) -> None:
    """Discard a progress report."""


def sha256_of(path: Path) -> str:
    """Return a local file's SHA-256 in hexadecimal."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def extract_and_inspect_db(
    path: Path, name: str, db_path: Path, *, count_keys: bool = True, positions: Sequence[str] = ()
) -> Content:
    """Extract the database from the file at `path` into `db_path`, and read it. Raises FormatError if it is unreadable.

    `positions` are those of other snapshots' last writes, which are looked up.
    """
    return extract_and_hash_db(path, name, db_path, count_keys=count_keys, positions=positions)[0]


def extract_and_hash_db(
    path: Path, name: str, db_path: Path, *, count_keys: bool, positions: Sequence[str] = ()
) -> tuple[Content, str]:
    """Like `extract_and_inspect_db`, and also return the SHA-256 of the file `db_path`."""
    room = shutil.disk_usage(db_path.parent).free - _SPARE
    with path.open("rb") as file, _open_private_file(db_path) as sink:
        unpacked = archive.extract_database(file, sink, name, limit=max(1, min(room, archive.MAX_SIZE)))
    with db_path.open("rb") as database, db_path.open("rb") as hashed:
        await_checksum = start_in_background(lambda: snapshot.verify_snapshot_checksum(hashed))
        size = database.seek(0, 2)
        body = size - snapshot.TRAILER if snapshot.has_checksum_trailer(size) else size
        try:
            db = bbolt.read_db_facts(snapshot.file_range_reader(database), source=name, size=body, attempts=1)
            keys = count_existing_keys(snapshot.file_range_reader(database), name) if count_keys else None
            recent = read_recent_writes(snapshot.file_range_reader(database), db, positions)
        except FormatError as error:
            checksum = await_checksum()
            if checksum.present and not checksum.sound:
                raise FormatError(_("its checksum is wrong, and {reason}", reason=error.reason), source=name) from error
            raise
        checksum = await_checksum()
    return replace(build_content(unpacked, checksum, db), keys=keys, recent=recent), checksum.file_sha256


def build_content(unpacked: archive.Unpacked, checksum: snapshot.Checksum, db: bbolt.DbFacts) -> Content:
    """Return the contents of a snapshot file, without the number of its keys and its recent writes."""
    reason = ""
    if checksum.sound:
        state = SnapshotState.WHOLE
    elif checksum.present:
        state = SnapshotState.DAMAGED
        reason = _("its SHA-256 does not match: the file was truncated or changed after it was written")
    else:
        state = SnapshotState.UNCHECKED
        reason = _("a copy of a database; a restore checks every page of it first")
    return Content(
        kind=unpacked.kind,
        state=state,
        identity=checksum.sha256,
        size=unpacked.size,
        revision=db.revision,
        compact_revision=db.compact_revision,
        keys=None,
        cluster_version=db.cluster_version,
        auth=db.auth_enabled,
        reason=reason,
        notes=unpacked.notes,
        members=db.members,
        index=db.consistent_index,
        admins=db.admins,
    )


def with_content(copy: SnapshotCopy, content: Content) -> SnapshotCopy:
    return replace(
        copy,
        kind=content.kind,
        state=content.state,
        identity=content.identity,
        db_size=content.size,
        revision=content.revision,
        compact_revision=content.compact_revision,
        keys=content.keys,
        cluster_version=content.cluster_version,
        auth=content.auth,
        reason=content.reason,
        notes=content.notes,
        members=content.members,
        index=content.index,
        recent=content.recent,
    )


def download_from_node(
    host: Host,
    transport: Transport,
    path: str,
    size: int,
    sha256: str,
    target: Path,
    progress: Progress = ignore_progress,
) -> None:
    """Download a file from a node, and check it if `sha256` is given. A broken transfer restarts. Raises FormatError."""
    if shutil.disk_usage(target.parent).free < size + _SPARE:
        raise Refused(
            _(
                "{size:,.0f} MB from {host} do not fit on this machine ({parent})",
                size=size / 1e6,
                host=host.name,
                parent=target.parent,
            ),
            hint=_("set TMPDIR to a directory with more free space"),
        )

    def try_download() -> None:
        with _open_private_file(target) as sink:
            reader = NodeReader(host, transport)
            download_file(reader, path, size, sink, lambda done: progress(f"{host.name}:{path}", done, size))

    READ_POLICY.run(try_download)
    if sha256 and (target.stat().st_size != size or sha256_of(target) != sha256):
        raise FormatError(
            _("the download does not match the file on the node: it is still being written, or a disk is failing"),
            source=path,
        )


@contextmanager
def _open_private_file(path: Path) -> Iterator[IO[bytes]]:
    handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(handle, "wb") as sink:
        yield sink


def upload_to_node(
    host: Host, transport: Transport, action: Action, source: Path, progress: Progress = ignore_progress
) -> Result:
    """Upload a file to a node with an action from `commands.snapshots.receive_snapshot`. Raises CommandFailed.

    The action checks the state first and writes the file atomically, so an unknown outcome is simply retried.
    """
    size = source.stat().st_size

    def try_upload() -> Result:
        with source.open("rb") as file:
            result = transport.upload(
                host, action.command, file, lambda done: progress(_("to {node}", node=host.name), done, size)
            )
        if result.exit_code in MAY_RUN_STILL:
            raise OutcomeUnknown(host.name, _("{command} timed out", command=action.command.name))
        return result

    result = RECONNECT_POLICY.run(try_upload)
    if not result.ok:
        why = commands.REFUSALS.get(result.exit_code, "")
        reason = join_text("; ", (part for part in (why, result.error_text[-300:]) if part))
        raise CommandFailed(
            host.name,
            format_text("{}: {}", action.command.name, reason),
            exit_code=result.exit_code,
            stderr=result.error_text,
        )
    return result


def require_restorable(obtained: Obtained) -> Obtained:
    """Return the snapshot if it can be restored. Raises Refused if it is damaged.

    A database without a checksum is checked page by page, and then gets the checksum that etcd's restore asks for. Its
    state stays UNCHECKED, because a changed byte inside a value passes that check.
    """
    if obtained.content.state is SnapshotState.UNCHECKED:
        if not (damage := _check_database_pages(obtained.path)):
            with obtained.path.open("r+b") as file:
                snapshot.append_snapshot_checksum(file)
                size = file.tell()
                content = replace(obtained.content, identity=snapshot.verify_snapshot_checksum(file).sha256)
            return replace(obtained, size=size, sha256=sha256_of(obtained.path), content=content, holders=())
        obtained = replace(obtained, content=replace(obtained.content, state=SnapshotState.DAMAGED, reason=damage))
    if obtained.content.state is not SnapshotState.WHOLE:
        raise Refused(
            _(
                "{name} ({source}) is damaged: {reason}; nothing was changed",
                name=obtained.name,
                source=obtained.source,
                reason=obtained.content.reason,
            ),
            hint=_("choose another snapshot: `{snapshot_list}` shows the state of each"),
        )
    return obtained


def _check_database_pages(path: Path) -> str:
    """Return what is wrong with a database's pages; empty if nothing. A copy of a running etcd's file can be torn."""
    with path.open("rb") as file:
        read = snapshot.file_range_reader(file)
        try:
            tree = integrity.verify_page_tree(read, bbolt.read_db_facts(read, attempts=1))
        except FormatError as error:
            return error.reason
    return _("its writes from revision {revision} on have a gap", revision=tree.first_missing) if tree.missing else ""
