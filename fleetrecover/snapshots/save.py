"""Take a snapshot from the best member, with or without quorum, and store it on every reachable node.

The file is a zip that RKE's own restore accepts. It is verified three times: where etcdctl wrote it, on the workstation,
and on every node after the upload.
"""

import os
import posixpath
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from fleetrecover.apply.distributions import upload_missing_binaries
from fleetrecover.apply.events import Events
from fleetrecover.checks.snapshots import V2_KEYS_UNSAVED
from fleetrecover.cluster.instances import own_container
from fleetrecover.diagnosis.advice import refuse_missing_permissions
from fleetrecover.diagnosis.rules.members import AUTH_ENABLED
from fleetrecover.errors import CommandFailed, FormatError, InputError, Refused, RemoteError, StoppedPartWay
from fleetrecover.etcd.config import parse_bool_flag
from fleetrecover.facts import EtcdStatus, NodeFacts, Survey
from fleetrecover.language import _, format_text, join_text
from fleetrecover.model import Fleet, Host, Transport
from fleetrecover.remote import fan_out, probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.etcdctl import is_denial
from fleetrecover.snapshots import archive, definitions
from fleetrecover.snapshots.bucket import BucketStore, build_upload_metadata
from fleetrecover.snapshots.copies import SnapshotState
from fleetrecover.snapshots.permissions import require_snapshot_dir_access
from fleetrecover.snapshots.reach import query_member_files
from fleetrecover.snapshots.store import HostStore, LocalStore, StoreError
from fleetrecover.snapshots.transfer import (
    Content,
    Progress,
    download_from_node,
    extract_and_inspect_db,
    ignore_progress,
    sha256_of,
)
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd
from fleetrecover.survey.wal import read_remote_log
from fleetrecover.util.signals import scratch_directory
from fleetrecover.util.text import parse_version_numbers


@dataclass(frozen=True)
class SavedSnapshot:
    """A saved snapshot. `placed` maps each node to "" if the file is at `path` there, or else to the reason why not."""

    name: str
    source: str
    quorum: bool
    content: Content
    size: int
    sha256: str
    placed: Mapping[str, str]
    fetched: Path | None = None
    path: str = ""
    uploaded: str = ""  # its URL in the bucket
    upload_error: str = ""


def default_snapshot_name(now: datetime | None = None) -> str:
    """Return a name in the format that RKE uses for on-demand snapshots."""
    return f"rke_etcd_snapshot_{now or datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"


def choose_source_member(survey: Survey, member_name: str | None = None) -> NodeFacts:
    """Return the member `member_name`, or choose one: with quorum, else with the highest revision. Raises Refused.

    A learner is never chosen, because in etcd 3.4 a snapshot request to a learner hangs.
    """
    asked = [
        node
        for node in survey.nodes
        if node.status is not None and not node.status.is_learner and find_running_etcd(survey.fleet, node)
    ]
    if member_name is not None:
        asked = [node for node in asked if node.name == member_name]
        if not asked:
            raise Refused.with_nothing_changed(
                _("{node} has no running voter that can provide a snapshot", node=member_name),
                hint=_("`{diagnose}` shows why"),
            )
    if not asked:
        raise Refused(
            _("no running etcd can provide a snapshot; nothing was changed"),
            hint=_("`{survey}` shows why; to bring the cluster back: `{plain_recover}`"),
        )

    def rank_member(node: NodeFacts) -> tuple[bool, int, bool]:
        assert node.status is not None
        return (node.is_healthy, node.status.revision, not node.status.is_leader)

    return max(asked, key=rank_member)


def save_snapshot(
    fleet: Fleet,
    transport: Transport,
    events: Events,
    name: str | None = None,
    *,
    fetch_to: Path | None = None,
    progress: Progress = ignore_progress,
    member: str | None = None,
) -> SavedSnapshot:
    """Take a new snapshot. `member` is the host to take it from.

    Raises Refused before anything is written, and StoppedPartWay if no node received it.
    """
    bare = archive.validate_snapshot_name(name or default_snapshot_name())
    survey, node = _survey_and_choose_source(fleet, transport, member)
    require_snapshot_dir_access(fleet, transport)
    if name:
        _refuse_taken_name(survey, transport, f"{bare}.zip", fetch_to)
    if fetch_to is not None:
        _create_fetch_directory(fetch_to)
    with _take_verified_zip(survey, transport, events, node, bare, progress) as (zip_path, content):
        size, digest = zip_path.stat().st_size, sha256_of(zip_path)
        fetched = Path(LocalStore(fetch_to).put(zip_path, digest)) if fetch_to is not None else None
        uploaded, upload_error = upload_to_bucket(
            fleet, transport, zip_path, sha256=digest, content=content, progress=progress, status=node.status
        )
        if uploaded:
            events.note(_("uploaded to {url}", url=uploaded))  # reported now, because the next step can fail
        placed = upload_to_nodes(fleet, transport, survey, zip_path, digest, progress)
        path = posixpath.join(fleet.etcd.snapshots, zip_path.name)
    warn_of_unsaved_v2_keys(survey, transport, events, node)  # last, so that it delays no snapshot
    return SavedSnapshot(
        name=bare,
        source=node.name,
        quorum=node.is_healthy,
        content=content,
        size=size,
        sha256=digest,
        placed=placed,
        fetched=fetched,
        path=path,
        uploaded=uploaded,
        upload_error=upload_error,
    )


def stream_snapshot(
    fleet: Fleet,
    transport: Transport,
    events: Events,
    write: Callable[[Path], None],
    name: str | None = None,
    *,
    progress: Progress = ignore_progress,
    member: str | None = None,
) -> SavedSnapshot:
    """Take a new snapshot, and pass its zip to `write` once it is verified. No node and no bucket keeps a copy."""
    bare = archive.validate_snapshot_name(name or default_snapshot_name())
    survey, node = _survey_and_choose_source(fleet, transport, member)
    require_snapshot_dir_access(replace(fleet, hosts=(node.host,)), transport)  # etcdctl's file passes through it
    with _take_verified_zip(survey, transport, events, node, bare, progress) as (zip_path, content):
        size, digest = zip_path.stat().st_size, sha256_of(zip_path)
        write(zip_path)
    warn_of_unsaved_v2_keys(survey, transport, events, node)
    return SavedSnapshot(
        name=bare, source=node.name, quorum=node.is_healthy, content=content, size=size, sha256=digest, placed={}
    )


def _survey_and_choose_source(fleet: Fleet, transport: Transport, member: str | None) -> tuple[Survey, NodeFacts]:
    if member is not None and member not in (hosts := [host.name for host in fleet.hosts]):
        raise InputError(
            _("there is no host {host} in the inventory", host=member),
            hint=_("one of: {choices}", choices=", ".join(hosts)),
        )
    survey = take_survey(fleet, transport, logs=False)
    node = choose_source_member(survey, member)
    refuse_missing_permissions([node], write=False)
    return survey, node


@contextmanager
def _take_verified_zip(
    survey: Survey, transport: Transport, events: Events, node: NodeFacts, bare: str, progress: Progress
) -> Iterator[tuple[Path, Content]]:
    """Take a snapshot from a member, and yield its zip in a temporary directory."""
    fleet = survey.fleet
    upload_missing_binaries(survey, transport, events, [node])
    if not node.is_healthy:
        events.note(
            _("there is no quorum: saving {node}'s applied state, which may lack the latest writes", node=node.name)
        )
    with scratch_directory() as directory:
        raw, plain, zip_path = directory / "raw", directory / "db", directory / f"{bare}.zip"
        take_and_download_snapshot(fleet, transport, node, bare, raw, progress)
        content = extract_and_inspect_db(raw, bare, plain)
        if content.state is not SnapshotState.WHOLE:
            raise CommandFailed(
                node.name, _("the snapshot that etcdctl wrote is {state}", state=content.state.value), exit_code=0
            )
        with raw.open("rb") as database, zip_path.open("wb") as sink:
            folder = "" if fleet.etcd.distribution else "/backup/"  # k3s unpacks to the name of the entry
            members = serialize_member_definitions(survey, events)
            archive.write_snapshot_zip(database, sink, bare, content.size, comment=members, folder=folder)
        verify_snapshot_zip(zip_path, content, plain)
        yield zip_path, content


def _refuse_taken_name(survey: Survey, transport: Transport, file_name: str, fetch_to: Path | None) -> None:
    """Raise Refused if any place has the name. That file may be the last copy of its data, and must not pass for a new one."""
    fleet = survey.fleet
    hosts = [node.host for node in survey.nodes if node.reachable]
    probe = commands.read_file_size(posixpath.join(fleet.etcd.snapshots, file_name))
    sizes = probe_hosts(hosts, lambda host: NodeReader(host, transport).read(probe))
    places = [node for node, size in sizes.items() if isinstance(size, int) and size]
    if fleet.s3 is not None:
        bucket = BucketStore(fleet.s3, transport=transport)
        with suppress(StoreError):  # the upload reports it, and replaces no object
            if bucket.has_object(file_name):
                places.append(bucket.name)
    if fetch_to is not None and os.path.lexists(fetch_to / file_name):
        places.append(str(fetch_to.absolute()))
    if places:
        raise Refused.with_nothing_changed(
            _(
                "no snapshot was taken, because {name} already exists ({places})",
                name=file_name,
                places=", ".join(places),
            ),
            hint=_("save the snapshot under another name"),
        )


def _create_fetch_directory(directory: Path) -> None:
    try:
        directory.mkdir(0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise InputError(
            _("--fetch {directory}: cannot create the directory: {reason}", directory=directory, reason=error.strerror),
            hint=_("give a directory that you can write to"),
        ) from error


def warn_of_unsaved_v2_keys(survey: Survey, transport: Transport, events: Events, node: NodeFacts) -> None:
    """Warn that a snapshot lacks the v2 store, if a running member's WAL has clients' keys in it. A failure stops no snapshot."""
    if node.status is None or parse_version_numbers(node.status.version, 2) >= (3, 6):  # it does not start with any
        return
    try:
        if node.data is None or not node.has_member_data:
            raise FormatError(_("its data directory cannot be read"))
        log = read_remote_log(NodeReader(node.host, transport), query_member_files(node, transport))
    except (FormatError, RemoteError) as error:
        if _is_v2_api_enabled(survey, node):
            unknown = _(
                "{node} serves the v2 API, whose keys are in no snapshot. Whether it has any is unknown: {reason}",
                node=node.name,
                reason=error.reason,
            )
            events.note(unknown)
        return
    if log.has_v2_keys:
        events.note(V2_KEYS_UNSAVED.build_finding(None).message)


def _is_v2_api_enabled(survey: Survey, node: NodeFacts) -> bool:
    """The API is on by default up to 3.3."""
    own = own_container(survey, node)
    if own is not None and own.config is not None and "enable-v2" in own.config.given:
        return parse_bool_flag(own.config.given["enable-v2"])
    return node.status is not None and parse_version_numbers(node.status.version, 2) < (3, 4)


def upload_to_bucket(
    fleet: Fleet,
    transport: Transport,
    zip_path: Path,
    sha256: str,
    content: Content,
    progress: Progress,
    status: EtcdStatus | None = None,
) -> tuple[str, str]:
    """Upload the zip if the inventory has a bucket. Return its URL and the error, which must not keep it from the nodes."""
    if fleet.s3 is None:
        return "", ""
    try:
        metadata = build_upload_metadata(fleet.cluster, content, status.cluster_id if status else None)
        return BucketStore(fleet.s3, progress, transport, metadata).put(zip_path, sha256), ""
    except StoreError as error:
        return "", error.summary


def serialize_member_definitions(survey: Survey, events: Events) -> bytes:
    """Return the members' definitions to store with a snapshot, and report those that cannot be stored."""
    document, skipped = definitions.build_definitions_document(survey.fleet, survey.nodes)
    for host, reason in skipped.items():
        events.note(
            _("{host}: its etcd definition is not stored with the snapshot: {reason}", host=host, reason=reason)
        )
    return document


def take_and_download_snapshot(
    fleet: Fleet, transport: Transport, node: NodeFacts, name: str, target: Path, progress: Progress
) -> None:
    """Have the node's etcd write a snapshot, verify it, download it, and remove it from the node."""
    container = find_running_etcd(fleet, node)
    if container is None or node.status is None:
        raise Refused(_("{node}: its etcd is not running", node=node.name))
    ctl = replace(
        runtime_of(fleet, node.host).etcdctl(container), anonymous=not node.is_healthy
    )  # a login needs quorum
    work = posixpath.join(fleet.etcd.snapshots, f".fleetrecover-{name}")
    need = node.status.db_size
    if container.config is not None and container.config.data_dir and container.data_path:
        file = f".fleetrecover-{name}"
        inside, outside = posixpath.join(container.config.data_dir, file), posixpath.join(container.data_path, file)
        action = commands.save_snapshot_via_data_dir(ctl, inside, outside, work, need=need)
    else:
        action = runtime_of(fleet, node.host).save_by_copy(ctl, f"/tmp/fleetrecover-{name}", work, need=need)
    [result] = transport.batch(node.host, [action.command])
    if not result.ok:
        why = commands.REFUSALS.get(result.exit_code, "")
        reason = join_text("; ", (part for part in (why, result.error_text[-300:]) if part))
        if is_denial(result.error_text):
            raise Refused(
                _(
                    "{node}: etcd has authentication enabled, and denied the snapshot; nothing was changed",
                    node=node.name,
                ),
                hint=AUTH_ENABLED.advice
                if node.is_healthy
                else _("a login needs quorum, so run `{plain_recover}` first"),
            )
        raise CommandFailed(node.name, format_text("snapshot save: {}", reason), exit_code=result.exit_code)
    try:
        reader = NodeReader(node.host, transport)
        found = reader.read(commands.read_file_size(work))
        if not found:
            raise CommandFailed(node.name, _("snapshot save: the file is missing afterwards"), exit_code=0)
        digest = reader.read(commands.hash_snapshot_file(work, found))
        if not digest.has_valid_checksum:
            raise CommandFailed(node.name, _("snapshot save: the file's checksum is wrong on the node"), exit_code=0)
        download_from_node(
            host=node.host, transport=transport, path=work, size=found, sha256="", target=target, progress=progress
        )
    finally:
        transport.batch(node.host, [commands.remove_file(work).command])


def verify_snapshot_zip(zip_path: Path, content: Content, plain: Path) -> None:
    """Read the zip back. Raises FormatError if its contents differ from the original."""
    again = extract_and_inspect_db(zip_path, zip_path.name, plain, count_keys=False)
    if (again.identity, again.state, again.size) != (content.identity, SnapshotState.WHOLE, content.size):
        raise FormatError(_("the zip does not match the snapshot that was packed"), source=zip_path.name)


def upload_to_nodes(
    fleet: Fleet, transport: Transport, survey: Survey, zip_path: Path, sha256: str, progress: Progress
) -> dict[str, str]:
    """Upload the zip to every reachable node and verify it there. Return, by node, "" or the reason for a failure."""
    hosts = [node.host for node in survey.nodes if node.reachable]

    def upload_to_host(host: Host) -> str:
        try:
            HostStore(host, transport, fleet.etcd.snapshots, progress).put(zip_path, sha256)
        except (CommandFailed, FormatError, StoreError) as error:
            return error.message
        return ""

    done = fan_out(hosts, upload_to_host)
    placed = {name: value.reason if isinstance(value, RemoteError) else value for name, value in done.items()}
    for node in survey.nodes:
        if not node.reachable:
            placed[node.name] = node.problem.message if node.problem else _("not reachable")
    if all(placed.values()):
        reasons = join_text("; ", (format_text("{}: {}", name, why) for name, why in placed.items()))
        raise StoppedPartWay(
            _("the snapshot could not be stored on any node: {details}", details=reasons),
            hint=_("`--fetch DIR` saves it on this machine"),
        )
    return placed
