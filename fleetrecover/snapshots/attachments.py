"""Read what is stored with a snapshot on a node, without downloading its database."""

import posixpath
import zipfile

from fleetrecover.errors import FormatError
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.snapshots.archive import Attachments, read_zip_attachments
from fleetrecover.snapshots.copies import SnapshotCopy
from fleetrecover.snapshots.node_file import open_node_file
from fleetrecover.snapshots.store import HostStore
from fleetrecover.survey.reader import NodeReader


def read_attachments_on_node(host: Host, transport: Transport, file: SnapshotCopy) -> Attachments:
    """Return a zip's comment and state file, or the file beside another snapshot. Raises InputError, RemoteError."""
    remote = open_node_file(NodeReader(host, transport), file.path, file.size)
    try:
        attached = read_zip_attachments(remote)
    except (zipfile.BadZipFile, NotImplementedError, OSError, ValueError) as error:
        raise FormatError(_("damaged zip: {error}", error=error), source=file.name) from error
    return attached or Attachments(HostStore(host, transport, posixpath.dirname(file.path)).sidecar(file))


def read_comment_of_restorable_zip(host: Host, transport: Transport, file: SnapshotCopy) -> bytes | None:
    """Return the comment of a zip that RKE or `snapshot save` wrote under this name, or else None. Raises RemoteError.

    A job may copy such a zip to a name of its own every night. The entry then still has the first name.
    """
    if not file.name.endswith(".zip"):
        return None
    try:
        with zipfile.ZipFile(open_node_file(NodeReader(host, transport), file.path, file.size)) as archive:
            entries = [posixpath.basename(entry) for entry in archive.namelist()]
            return archive.comment if file.name.removesuffix(".zip") in entries else None
    except zipfile.BadZipFile, NotImplementedError, OSError, ValueError:
        return None
