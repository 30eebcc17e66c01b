"""The places where RKE leaves etcd's settings, image and certificates. A recovery and a restore try them in the same order."""

import io
import posixpath
import re
import stat
import tarfile
import time
import zipfile
import zlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.cluster.certificates import ca_key_fingerprints
from fleetrecover.errors import FormatError, InputError, Refused, RemoteError
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.runtime import runtime_name_of
from fleetrecover.runtime.manual import RKE_STATE_FILE
from fleetrecover.shell import probes
from fleetrecover.shell.snapshots import read_file_size
from fleetrecover.snapshots.advice import NEWEST, without_unreachable_hosts
from fleetrecover.snapshots.archive import Attachments
from fleetrecover.snapshots.attachments import read_attachments_on_node
from fleetrecover.snapshots.bucket import BucketStore
from fleetrecover.snapshots.copies import SnapshotCopy
from fleetrecover.snapshots.definitions import parse_member_definitions
from fleetrecover.snapshots.listing import hosts_by_name, list_snapshots
from fleetrecover.snapshots.store import fetch_first_readable_copy
from fleetrecover.snapshots.transfer import Obtained, ignore_progress
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.rke_state import (
    OBJECT,
    RkeSource,
    find_rke_states_in_database,
    read_rke_states_from_etcd,
    rke_source_from_etcd_value,
    rke_source_from_state_file,
    unusable_rke_source,
)
from fleetrecover.util.files import read_bytes, write_private_bytes
from fleetrecover.util.signals import scratch_directory

Attached = Callable[[], Attachments]
"""Returns what is stored with the snapshot. It may have to download it."""

_BUNDLE = "pki.bundle.tar.gz"
"""RKE 0.1 saves its certificates under this name beside the snapshots (rancher/rke, pki/deploy.go)."""
_OF_ETCD = re.compile(r"kube-ca\.pem|kube-etcd-[\w-]+\.pem")
"""The files that are taken from it. The CA's key is not."""


def read_rke_sources(survey: Survey, transport: Transport, attached: Attached) -> Iterator[RkeSource]:
    """Yield the sources, the most recent first. Each is read only when its turn comes."""
    yield from read_rke_states_from_etcd(survey, transport)
    yield from list_rke_sources_in_snapshot(attached())


def list_rke_sources_in_snapshot(snapshot: Attachments) -> Iterator[RkeSource]:
    """Yield the sources in and beside a snapshot, the most recent first."""
    if snapshot.rke_state:
        called = _("the RKE state file in the snapshot")
        yield rke_source_from_state_file(called, called, snapshot.rke_state)
    for value in snapshot.stored_state.values():
        called = _("{object} in the snapshot", object=OBJECT)
        yield rke_source_from_etcd_value(called, called, value)
    if snapshot.pki_bundle:
        yield _parse_pki_bundle(snapshot.pki_bundle)


def find_state_with_trusted_ca(snapshot: Attachments, survey: Survey) -> bytes | None:
    """Return the first of a snapshot's states that has the CA which etcd trusts. With another, `rke up` would fail."""
    in_use = {authority for node in survey.nodes for each in node.certificates for authority in each.authorities}
    for source in list_rke_sources_in_snapshot(snapshot):
        if source.state_file and not in_use.isdisjoint(
            ca_key_fingerprints(source.certificates.get("kube-ca.pem", b""))
        ):
            return source.state_file
    return None


def write_state_zip(path: Path, state: bytes) -> None:
    """Write the zip for `manual.extract_rke_state`. Only its owner may read it, or the file in it. Raises InputError."""
    entry = zipfile.ZipInfo(RKE_STATE_FILE, time.localtime()[:6])
    entry.external_attr = (stat.S_IFREG | 0o600) << 16
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
        archive.writestr(entry, state)
    write_private_bytes(path, packed.getvalue())


def _parse_pki_bundle(packed: bytes) -> RkeSource:
    called, files = _("{name} beside the snapshot", name=_BUNDLE), {}
    try:
        unpacked = zlib.decompressobj(wbits=31).decompress(packed, bounds.JSON)
        with tarfile.open(fileobj=io.BytesIO(unpacked), mode="r:") as archive:
            for entry in archive:
                name = posixpath.basename(entry.name)
                is_wanted = entry.isfile() and entry.size <= bounds.MIB and _OF_ETCD.fullmatch(name)
                if is_wanted and (file := archive.extractfile(entry)) is not None:
                    files[name] = file.read()
    except (tarfile.TarError, zlib.error) as error:
        return unusable_rke_source(called, error)
    return RkeSource(called, called, certificates=files)


def read_snapshot_attachments(survey: Survey, transport: Transport, file: Obtained) -> Attachments:
    """Return what is stored with a snapshot, in its database, and beside it."""
    found = file.attachments or Attachments()
    try:
        with file.path.open("rb") as database:
            found = replace(found, stored_state=find_rke_states_in_database(database, file.name))
        return replace(
            found, pki_bundle=_read_pki_bundle_beside(survey, transport, file.original) if file.original else b""
        )
    except (FormatError, InputError, OSError) as error:
        return replace(found, problem=found.problem or unusable_rke_source(file.name, error).problem)


def _read_pki_bundle_beside(survey: Survey, transport: Transport, file: SnapshotCopy) -> bytes:
    path = posixpath.join(posixpath.dirname(file.path), _BUNDLE)
    if file.node is not None:
        reader = NodeReader(survey.fleet.host(file.node), transport)
        return reader.read(probes.read_file_head(path, bounds.JSON)) if reader.read(read_file_size(path)) else b""
    return read_bytes(Path(path), bounds.JSON) if not file.is_in_bucket and Path(path).is_file() else b""


def read_latest_definitions(survey: Survey, transport: Transport, cache: ReadCache) -> Attachments:
    """Return the attachments that say how the latest snapshot's members were started.

    The snapshot is downloaded only if nothing but its database can tell, or if it is only in the bucket.
    """
    on_nodes = replace(without_unreachable_hosts(survey.fleet, survey), s3=None)
    for row in list_snapshots(on_nodes, transport, newest=NEWEST, inspects=False).rows:
        file = row.first_copy
        try:
            attached = read_attachments_on_node(survey.fleet.host(file.location), transport, file)
            members = parse_member_definitions(attached.members, file.name)
        except InputError, RemoteError:
            continue  # another copy, or the snapshot before it, may be readable
        has_members = any(each.runtime == runtime_name_of(survey.fleet) for each in members)
        if has_members or any(source.settings for source in list_rke_sources_in_snapshot(attached)):
            return attached
        break
    return download_latest_attachments(survey, transport, cache)


def download_latest_attachments(survey: Survey, transport: Transport, cache: ReadCache | None = None) -> Attachments:
    """Download the latest snapshot, and return its attachments. With a `cache`, that happens once."""
    if cache is not None:
        return cache.download_once(Attachments, lambda __: download_latest_attachments(survey, transport))
    try:
        row = list_snapshots(without_unreachable_hosts(survey.fleet, survey), transport, newest=1).youngest_intact
        if row is None:
            return Attachments(problem=_("no snapshot says how it was started"))
        bucket = BucketStore(survey.fleet.s3, ignore_progress, transport) if survey.fleet.s3 else None
        with scratch_directory() as directory:
            found = fetch_first_readable_copy(
                row, hosts_by_name(survey.fleet.hosts), transport, directory, ignore_progress, bucket
            )
            return read_snapshot_attachments(survey, transport, found)
    except (InputError, Refused) as error:
        return Attachments(problem=error.message)
