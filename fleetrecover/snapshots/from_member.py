"""Use the database of a member that can no longer run as a snapshot. It is read in place and not changed.

It is named by its location, `NODE:/var/lib/etcd/member/snap/db`. It is hashed on the node and checked on arrival. bbolt
writes its meta pages last, so a write between the hash and the transfer causes a mismatch.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from fleetrecover.cluster.runs import run_paths
from fleetrecover.diagnosis.advice import format_stop_etcd_line
from fleetrecover.endings.run_advice import reconnect_advice
from fleetrecover.errors import FormatError, InputError, Refused, Undetermined
from fleetrecover.etcd.snapshot import TRAILER, has_checksum_trailer
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.shell import snapshots as commands
from fleetrecover.shell.packed import PackedDatabase
from fleetrecover.shell.restore import RestoreState
from fleetrecover.snapshots.transfer import (
    Obtained,
    Progress,
    download_from_node,
    extract_and_inspect_db,
    require_restorable,
    sha256_of,
)
from fleetrecover.survey.reader import NodeReader

END = "/member/snap/db"
"""The suffix of every member database's path."""
_ATTEMPTS = 3


def parse_member_db_location(survey: Survey, wanted: str) -> tuple[str, str] | None:
    """Parse `NODE:/…/member/snap/db` into (host, path); None if `wanted` has another form."""
    node, colon, path = wanted.partition(":")
    known = any(each.name == node for each in survey.nodes)
    return (node, path) if colon and known and path.startswith("/") and path.endswith(END) else None


@dataclass(frozen=True)
class MemberFetcher:
    """Fetches a database from a node into `directory`, as a snapshot that can be restored."""

    survey: Survey
    transport: Transport
    directory: Path
    progress: Progress

    def fetch_member_database(self, name: str, path: str) -> Obtained:
        """Fetch a member's own database. Raises Undetermined, Refused, or InputError if it does not exist."""
        node, wanted, reason = self.survey.node(name), f"{name}:{path}", ""
        if not node.is_accessible:
            why = node.problem.message if node.problem else _("{name} cannot be inspected", name=name)
            raise Undetermined(
                _("{message}; nothing was changed", message=why), hint=reconnect_advice(self.survey, [node])
            )
        size = NodeReader(node.host, self.transport).read(commands.read_file_size(path))
        if not size:
            raise InputError(
                _("{path}: there is no such file", path=wanted),
                hint=_("`{diagnose}` shows which members still have data, and where"),
            )
        for __ in range(_ATTEMPTS):
            try:
                return self._download_and_verify(node, path, size, sealed=False)
            except FormatError as error:
                reason = error.message
        raise Refused(
            _("{path} could not be read: {reason}; nothing was changed", path=wanted, reason=reason),
            hint=_(
                "if etcd is writing to it, stop etcd with `{stop_command}`, then run the same command again",
                stop_command=format_stop_etcd_line(self.survey, node),
            ),
        )

    def fetch_uploaded_snapshot(
        self, run: str, states: Mapping[str, RestoreState], note: Mapping[str, Any]
    ) -> Obtained | None:
        """Fetch the snapshot that an interrupted restore uploaded to a node, since the source database may have moved.

        Returns None if no node has a complete copy. Raises Refused if it cannot be restored.
        """
        for name in (name for name, state in states.items() if "snapshot.db" in state.parts):
            node = self.survey.node(name)
            path = run_paths(node, run).path_of("snapshot.db")
            try:
                found = self._download_and_verify(node, path, int(note["size"]), sealed=True)
            except FormatError:
                continue  # the upload may have been interrupted here and be complete elsewhere
            if found.content.identity == note["identity"]:
                return replace(found, packed=PackedDatabase(path=path, length=found.size), holders=(name,))
        return None

    def _download_and_verify(self, node: NodeFacts, path: str, size: int, *, sealed: bool) -> Obtained:
        """Fetch a file, which is a snapshot if `sealed` and else a member's database. Raises FormatError, Refused."""
        packed, plain, name = self.directory / "fetched", self.directory / "snapshot.db", f"{node.name}:{path}"
        digest = (
            NodeReader(node.host, self.transport).read(commands.hash_snapshot_file(path, size, checksum=False)).body
        )
        download_from_node(
            host=node.host,
            transport=self.transport,
            path=path,
            size=size,
            sha256=digest,
            target=packed,
            progress=self.progress,
        )
        # A snapshot that was copied into place, and that etcd may have changed.
        if not sealed and has_checksum_trailer(size):
            os.truncate(packed, size - TRAILER)
        content = extract_and_inspect_db(packed, name, plain)
        packed.unlink()
        return require_restorable(Obtained(plain, name, plain.stat().st_size, sha256_of(plain), content, name))
