"""Steps that raise the revision of a copy and mark older revisions compacted, so that every watcher lists again."""

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover.etcd.log import Position
from fleetrecover.etcd.seed import Seed
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.runtime import LOOPBACK, Runtime
from fleetrecover.shell import actions, bump, seed
from fleetrecover.shell.base import Action
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoredIdentity, RestoreTool, remove_run_subdirs
from fleetrecover.steps.base import Explained, Step
from fleetrecover.steps.data import format_bump_commands, remove_isolated_actions


@dataclass(frozen=True)
class BumpBooted(Step):
    """Raise the revision of the data that runs in the isolated `container` by `bump`, and boot it again with `spec`.

    This is for a member that is alone in its cluster, whose booted data is the data that will be installed.
    """

    words: ClassVar[str] = _("raise the revision")
    moves: ClassVar[bool] = True

    spec: Definition
    container: str
    bump: int

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            _("raise the revision by {bump:,} and mark older revisions compacted", bump=self.bump),
            format_bump_commands(self, rt, self.container, "booted", rt.shown(self.spec)),
            _("the isolated etcd has applied its whole log"),
            _("it has the new revision and the same keys"),
            _("only the copy is changed"),
        )


@dataclass(frozen=True)
class IsolatedCopy:
    """A copy of the survivor's data in the run's directory `part`. `seed` describes its log, and `spec` boots it."""

    part: str
    seed: Seed
    spec: Definition
    container: str


@dataclass(frozen=True)
class BumpSeed(Step):
    """Stage the source of a reseed with its revision raised by `bump`, as `bumped/`. Two copies boot side by side.

    The copy `applied` keeps its peers and therefore has no quorum in isolation: it applies its log, writes a `.snap` file, and
    does nothing else. It is then patched. The copy `reference` has removed its peers, so it can be asked for its keys, which
    ProveSeed compares. `kept`, `part`, `end`, `need` and `isolated_containers` are as in BootSeed.
    """

    words: ClassVar[str] = _("apply the log and raise the revision")
    moves: ClassVar[bool] = True

    applied: IsolatedCopy
    reference: IsolatedCopy
    kept: RunPaths
    end: Position
    need: int
    bump: int
    part: str = "original"
    isolated_containers: tuple[str, ...] = ()

    @property
    def seed(self) -> Seed:
        """The log of the copy that is bumped."""
        return self.applied.seed

    def create_dirs_action(self, copy: IsolatedCopy) -> Action:
        """Return the action that replaces a copy, and any result of an earlier attempt, with empty directories."""
        return seed.create_staging_dirs(self.paths, copy.part, (copy.part, bump.BUMPED), need=self.need)

    def remove_containers_actions(self, rt: Runtime) -> tuple[Action, ...]:
        """Return the actions that stop both copies."""
        return remove_isolated_actions(self, rt, (self.reference.container, self.applied.container))

    def finish_copy_actions(self) -> tuple[Action, ...]:
        """Return the actions that delete the reference and name the finished copy."""
        done = actions.rename_run_subdir(self.paths, self.applied.part, bump.BUMPED)
        return seed.remove_temporary_copy(self.paths, self.reference.part), done

    def explain(self, rt: Runtime) -> Explained:
        def format_boot_commands(copy: IsolatedCopy) -> tuple[str, ...]:
            copied = _(
                "copy {source} to {target}, with commit index {end}",
                source=self.kept.path_of(self.part),
                target=self.paths.path_of(copy.part),
                end=copy.seed.new_last_index,
            )
            return self.create_dirs_action(copy).command.display_text, copied, rt.shown(copy.spec)

        commands = (
            *(action.command.display_text for action in remove_isolated_actions(self, rt, self.isolated_containers)),
            *format_boot_commands(self.applied),
            *format_boot_commands(self.reference),
            bump.hash_unleased_keys(
                Etcdctl(rt, self.reference.container, LOOPBACK, anonymous=True)
            ).command.display_text.strip(),
            *(action.command.display_text for action in self.remove_containers_actions(rt)),
            bump.describe_database_patch(self.paths, self.applied.part),
            *(action.command.display_text for action in self.finish_copy_actions()),
        )
        return Explained(
            _("{step} by {bump:,} on a copy, and mark older revisions compacted", step=self.words, bump=self.bump),
            commands,
            _("{need:,.0f} MB and a margin are free", need=2 * self.need / 1e6),
            _("a .snap file covers entry {index}, and the database has the new revision", index=self.end.index),
            _("only the copy is changed"),
        )


@dataclass(frozen=True)
class RestoreAndBump(Step):
    """Restore as RestoreData does, but raise the revision by patching the database instead of with etcd's restore tool.

    The data is called `restored/` only after the patch, so an interrupted attempt is never installed.
    """

    words: ClassVar[str] = _("restore the snapshot and raise the revision")
    moves: ClassVar[bool] = True
    staged: ClassVar[str] = "unbumped"

    image: str
    tool: RestoreTool
    identity: RestoredIdentity
    size: int
    bump: int
    owner: str

    def restore_actions(self, rt: Runtime) -> tuple[Action, ...]:
        """Return the actions that restore the snapshot, replacing what an earlier attempt has left."""
        restore = rt.restore_into(
            self.image, self.tool, self.paths, self.staged, self.identity, size=self.size, bump=0, owner=self.owner
        )
        return remove_run_subdirs(self.paths, self.staged), restore

    def rename_restored_action(self) -> Action:
        """Return the action that names the finished data."""
        return actions.rename_run_subdir(self.paths, self.staged, "restored")

    def explain(self, rt: Runtime) -> Explained:
        restore = (action.command.display_text for action in self.restore_actions(rt))
        return Explained(
            _("{step} by {bump:,}, next to the old data", step=self.words, bump=self.bump),
            (
                *restore,
                bump.describe_database_patch(self.paths, self.staged),
                self.rename_restored_action().command.display_text,
            ),
            "",
            _("the database has the new revision"),
            _("rm -rf {target} (made from the snapshot)", target=self.paths.path_of("restored")),
        )


@dataclass(frozen=True)
class RaiseForUndo(Step):
    """Stands in the plan of an undo for the recovery that raises the revision. That is planned once the old data is back."""

    words: ClassVar[str] = _("raise the revision on a copy, and start etcd")

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            _("copy the old data, raise its revision, test it in isolation, and start etcd on the copy"),
            (),
            _("the copy fits, and no member's data is given up"),
            _("every member has the same keys and the new revision"),
            _("the old data is not changed, and etcd starts on it if this fails"),
        )
