"""Steps that restore a snapshot."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, ClassVar

from fleetrecover import limits
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell import peer_copy, seed, snapshots as commands
from fleetrecover.shell.base import Action
from fleetrecover.shell.packed import PackedDatabase, format_unpack_command
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoredIdentity, RestoreTool, install_restored_data, write_run_json_file
from fleetrecover.steps.base import ActionStep, Explained, Launch, Step, build_explanation, derived_definition_note
from fleetrecover.steps.data import format_bump_commands


@dataclass(frozen=True)
class NoteRestore(ActionStep):
    """Write restore.json with the snapshot, the cluster token and the members, so that any workstation can resume."""

    words: ClassVar[str] = _("record the restore")

    note: Mapping[str, Any]

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (write_run_json_file(self.paths, "restore.json", self.note),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("record the restore: snapshot, cluster token and members"), undo=_("only a record is written"), rt=rt
        )

    def describe_result(self) -> str:
        return _("token {token}", token=self.note["token"])


RECEIVED = "received"
"""The part of a run's directory that holds a snapshot from another node until it is unpacked."""


@dataclass(frozen=True, kw_only=True)
class SnapshotSource:
    """A snapshot file on `node`. `route` leads from there to the node that needs it, unless the two are the same."""

    node: str
    packed: PackedDatabase
    route: peer_copy.PeerRoute | None = None

    @property
    def ranges(self) -> list[seed.Range]:
        """The part of the file that another node gets. RKE's state file, with its private keys, is not in it."""
        return [(self.packed.path, self.packed.offset, self.packed.length)]

    def as_received(self, paths: RunPaths) -> PackedDatabase:
        """Return where the other node stores that part."""
        return replace(self.packed, path=seed.bundle_path(paths, RECEIVED), offset=0)


@dataclass(frozen=True, kw_only=True)
class SnapshotPlacement:
    """A database of `size` bytes that a node needs at `path`. Without a `source`, the workstation uploads it."""

    path: str
    size: int
    sha256: str
    source: SnapshotSource | None

    def unpack_action(self, packed: PackedDatabase) -> Action:
        """Return the action that writes the database from a file on the same node."""
        return commands.unpack_snapshot(self.path, self.size, self.sha256, format_unpack_command(packed))


@dataclass(frozen=True)
class SendSnapshot(Step):
    """Put the unpacked snapshot on the node. It is kept only if its size (in bytes) and SHA-256 match."""

    words: ClassVar[str] = _("copy the snapshot")
    moves: ClassVar[bool] = True

    name: str
    size: int
    sha256: str
    _: KW_ONLY
    origin: SnapshotSource | None = None

    @property
    def placement(self) -> SnapshotPlacement:
        """Where the snapshot goes, and where it comes from."""
        path = self.paths.path_of("snapshot.db")
        return SnapshotPlacement(path=path, size=self.size, sha256=self.sha256, source=self.origin)

    def explain(self, rt: Runtime) -> Explained:
        origin = self.origin
        if origin is None:
            title = _("upload the snapshot {name}", name=self.name)
            actions = [commands.receive_snapshot(self.placement.path, self.size, self.sha256)]
        elif origin.route is None:
            title = _("unpack the snapshot {name}", name=self.name)
            actions = [self.placement.unpack_action(origin.packed)]
        else:
            title = _("copy the snapshot {name} from {node}", name=self.name, node=origin.node)
            receive = peer_copy.receive_from_peer(self.paths, RECEIVED, origin.packed.length, origin.route)
            actions = [receive, self.placement.unpack_action(origin.as_received(self.paths))]
        return build_explanation(title, actions, "", _("size and SHA-256 match"))


@dataclass(frozen=True)
class TrialBoot(Step):
    """Restore into a scratch directory and boot it without a network. It must report the snapshot's revision.

    With `bump`, the patch that RestoreAndBump applies is tried on it, too, and must leave its keys unchanged.
    """

    words: ClassVar[str] = _("test the snapshot in isolation")
    timeout: ClassVar[float] = limits.TRIAL

    image: str
    tool: RestoreTool
    container: str
    size: int
    revision: int
    environment: tuple[str, ...]
    bump: int = 0

    def restore_action(self, rt: Runtime) -> Action:
        """Return the action that restores into the scratch directory."""
        identity = trial_boot_identity(self.paths.run)
        return rt.restore_into(self.image, self.tool, self.paths, "trial", identity, size=self.size, bump=0, owner="")

    def boot_action(self, rt: Runtime) -> Action:
        return rt.boot_proof(self.image, self.paths, self.container, self.environment)

    def explain(self, rt: Runtime) -> Explained:
        trial = build_explanation(
            _("restore into a scratch directory and boot it without a network"),
            [self.restore_action(rt), self.boot_action(rt)],
            "",
            _(
                "etcd reports revision {revision}, its content hash is recorded, and the test copy is removed",
                revision=self.revision,
            ),
            _("nothing else is changed"),
        )
        if not self.bump:
            return trial
        bumping = format_bump_commands(self, rt, self.container, "trial", self.boot_action(rt).command.display_text)
        after = _("{after}; it has the same keys after a bump", after=trial.after)
        return replace(trial, commands=(*trial.commands, *bumping), after=after)


@dataclass(frozen=True)
class RestoreData(ActionStep):
    """Restore next to the old data, in a container without a network. `owner` is uid:gid, and `size` is in bytes."""

    words: ClassVar[str] = _("restore the snapshot")

    image: str
    tool: RestoreTool
    identity: RestoredIdentity
    size: int
    bump: int
    owner: str

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        made = rt.restore_into(
            self.image,
            self.tool,
            self.paths,
            "restored",
            self.identity,
            size=self.size,
            bump=self.bump,
            owner=self.owner,
        )
        return (made,)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("restore the snapshot next to the old data"), after=_("a database and a WAL exist there"), rt=rt
        )

    def describe_result(self) -> str:
        raised = _(", revision bumped by {bump}", bump=self.bump) if self.bump else ""
        return _("{tool}, as {identity}{raised}", tool=self.tool.name, identity=self.identity.name, raised=raised)


@dataclass(frozen=True, kw_only=True)
class InstallRestored(ActionStep):
    """Move the restored data into the data directory."""

    code: ClassVar[str] = "AdoptRestored"
    words: ClassVar[str] = _("install the restored data")

    label: str = ""  # the SELinux label for a data directory that has to be created

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (install_restored_data(self.paths, self.data, self.label),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(_("install the restored data in the data directory"), rt=rt)

    def describe_result(self) -> str:
        return self.data


@dataclass(frozen=True)
class StartNew(Step):
    """Start a container derived from another node's, or rebuilt without --force-new-cluster.

    `waits_for` is as in StartOriginal.
    """

    words: ClassVar[str] = _("create and start etcd")

    spec: Definition
    name: str
    restart_policy: str
    reason: str
    replacements: tuple[str, ...] = ()
    waits_for: str = "nothing"

    def longest_wait(self) -> float:
        return limits.HEALTHY if self.waits_for == "health" else 0.0

    def explain(self, rt: Runtime) -> Explained:
        changed = [line for text in self.replacements for line in text.splitlines()]
        shown = (rt.shown(self.spec), *changed)
        return Explained(
            _("start a new {noun} {name}: {reason}", noun=rt.manual_commands.noun, name=self.name, reason=self.reason),
            shown,
            "",
            "",
            _("remove it"),
            outline=(Launch(self.spec, self.spec if changed else None), *derived_definition_note(self.replacements)),
        )


def trial_boot_identity(run: str) -> RestoredIdentity:
    """Return the identity of a trial boot: a one-member cluster on its own loopback."""
    url = "http://127.0.0.1:2380"
    return RestoredIdentity("trial", (url,), (("trial", (url,)),), f"trial-{run}")
