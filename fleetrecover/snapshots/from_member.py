"""The database of a member that cannot serve any more, as a snapshot: it is read where it lies, and nothing changes there.

It is called by its place, `NODE:/var/lib/etcd/member/snap/db`. It has no checksum of its own: it is hashed on the node, must
arrive as it was hashed, and gets that hash as etcd writes it at the end of a snapshot (see `etcd/snapshot.py`). bbolt writes
the first pages last, so a file that was written to in between does not arrive as it was hashed.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.commands import snapshots as commands
from fleetrecover.commands.restore import RestoreState
from fleetrecover.diagnosis.advice import to_stop
from fleetrecover.errors import FormatError, InputError, Refused, Undetermined
from fleetrecover.etcd.snapshot import seal
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Transport
from fleetrecover.snapshots.transfer import Obtained, Progress, accepted, fetch, look_inside, sha256_of
from fleetrecover.survey.reader import NodeReader

END = "/member/snap/db"
"""How the path of a member's database ends, wherever its data directory is."""
_ATTEMPTS = 3


def named_member(survey: Survey, wanted: str) -> tuple[str, str] | None:
    """The host and the path that are meant by `NODE:/…/member/snap/db`; None where something else is."""
    node, colon, path = wanted.partition(":")
    known = any(each.name == node for each in survey.nodes)
    return (node, path) if colon and known and path.startswith("/") and path.endswith(END) else None


@dataclass(frozen=True)
class MemberFetcher:
    """Fetches what a member has into `directory`, as a snapshot that may be restored."""

    survey: Survey
    transport: Transport
    directory: Path
    progress: Progress

    def database(self, name: str, path: str) -> Obtained:
        """A member's own database. Raises Undetermined, InputError where there is none, Refused."""
        node, wanted, reason = self.survey.node(name), f"{name}:{path}", ""
        if not node.accessible:
            why = node.problem.message if node.problem else f"{name} cannot be looked at"
            raise Undetermined(f"{why}; nothing was changed", hint="when that is mended, give the same command again")
        size = NodeReader(node.host, self.transport).read(commands.file_size(path))
        if not size:
            raise InputError(
                f"{wanted}: there is no such file", hint="`fleetrecover diagnose` says whose data is left, and where"
            )
        for _ in range(_ATTEMPTS):
            try:
                return self._obtained(node, path, size, sealed=False)
            except FormatError as error:
                reason = error.message
        raise Refused(
            f"{wanted} could not be read: {reason}; nothing was changed",
            hint=f"if its etcd is writing there: `{to_stop(self.survey, node)}`; then give the same command again",
        )

    def sent(self, run: str, states: Mapping[str, RestoreState], note: Mapping[str, Any]) -> Obtained | None:
        """The snapshot as an interrupted restore has brought it to a node, since the database may lie elsewhere by now.

        None where it has reached none whole. Raises Refused where it cannot be restored.
        """
        for name in (name for name, state in states.items() if "snapshot.db" in state.parts):
            node = self.survey.node(name)
            try:
                found = self._obtained(node, run_paths(node, run).at("snapshot.db"), int(note["size"]), sealed=True)
            except FormatError:
                continue  # it may have been interrupted there, and another node has it whole
            if found.content.identity == note["identity"]:
                return found
        return None

    def _obtained(self, node: NodeFacts, path: str, size: int, *, sealed: bool) -> Obtained:
        """Fetch a file that is `sealed` with its checksum, or seal it here. Raises FormatError, Refused."""
        packed, plain, name = self.directory / "fetched", self.directory / "snapshot.db", f"{node.name}:{path}"
        digest = NodeReader(node.host, self.transport).read(commands.digest(path, size, checksum=False)).body
        fetch(node.host, self.transport, path, size, digest, packed, self.progress)
        if not sealed:
            with packed.open("r+b") as file:
                seal(file)
        content = look_inside(packed, name, plain)
        packed.unlink()
        return accepted(Obtained(plain, name, plain.stat().st_size, sha256_of(plain), content, name))
