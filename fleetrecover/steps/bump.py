"""Steps that raise the revision of a copy and mark older revisions compacted, so that every watcher lists again."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover.commands import actions, bump, seed
from fleetrecover.commands.base import Action
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.restore import RestoredIdentity, RestoreTool, remove_part
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.seed import Seed
from fleetrecover.facts import Definition
from fleetrecover.runtime import LOOPBACK, Runtime
from fleetrecover.steps.base import Explained, Step
from fleetrecover.steps.data import bump_in_place


@dataclass(frozen=True)
class BumpBooted(Step):
    """Raise the revision of the data that runs in the isolated `container` by `bump`, and boot it again with `spec`.

    This is for a member that is alone in its cluster, whose booted data is the data that will be installed.
    """

    words: ClassVar[str] = "raise the revision"
    moves: ClassVar[bool] = True

    spec: Definition
    container: str
    bump: int

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            f"raise the revision by {self.bump:,} and mark older revisions compacted",
            bump_in_place(self, rt, self.container, "booted", rt.shown(self.spec)),
            "the isolated etcd has applied its whole log",
            "it has the new revision and the same keys",
            "only the copy is changed",
        )


@dataclass(frozen=True)
class BumpSeed(Step):
    """Stage the source of a reseed with its revision raised by `bump`, as `bumped/`.

    It first hashes the keys of the copy that BootSeed has started in `container`; ProveSeed compares them. That copy has
    removed its peers, so the members cannot use it. A second copy keeps its peers and therefore has no quorum in isolation: it
    applies its log, writes a `.snap` file, and does nothing else. `seed` describes its log and `spec` boots it. `kept`, `part`,
    `end` and `need` are as in SeedData.
    """

    words: ClassVar[str] = "apply the log and raise the revision"
    moves: ClassVar[bool] = True

    spec: Definition
    container: str
    kept: RunPaths
    seed: Seed
    end: Position
    need: int
    bump: int
    part: str = "original"

    def begin(self) -> Action:
        """Return the action that replaces the first copy, and any result of an earlier attempt, with empty directories."""
        return seed.begin(self.paths, "booted", ("booted", bump.BUMPED), need=self.need)

    def finish(self) -> Action:
        """Return the action that names the finished copy."""
        return actions.rename_part(self.paths, "booted", bump.BUMPED)

    def explain(self, rt: Runtime) -> Explained:
        remove = rt.remove(self.container, self.paths.run).command.display
        commands = (
            bump.content(Etcdctl(rt, self.container, LOOPBACK, anonymous=True)).command.display.strip(),
            remove,
            self.begin().command.display,
            f"copy {self.kept.at(self.part)} to {self.paths.at('booted')}, with commit index {self.seed.end}",
            rt.shown(self.spec),
            remove,
            bump.patch_shown(self.paths, "booted"),
            self.finish().command.display,
        )
        return Explained(
            f"{self.words} by {self.bump:,} on a copy, and mark older revisions compacted",
            commands,
            f"{self.need / 1e6:,.0f} MB and a margin are free",
            f"a .snap file covers entry {self.end.index}, and the database has the new revision",
            "only the copy is changed",
        )


@dataclass(frozen=True)
class RestoreAndBump(Step):
    """Restore as RestoreData does, but raise the revision by patching the database instead of with etcd's restore tool.

    The data is called `restored/` only after the patch, so an interrupted attempt is never installed.
    """

    words: ClassVar[str] = "restore the snapshot and raise the revision"
    moves: ClassVar[bool] = True
    staged: ClassVar[str] = "unbumped"

    image: str
    tool: RestoreTool
    identity: RestoredIdentity
    size: int
    bump: int
    owner: str

    def restore(self, rt: Runtime) -> tuple[Action, ...]:
        """Return the actions that restore the snapshot, replacing what an earlier attempt has left."""
        restore = rt.restore_into(
            self.image, self.tool, self.paths, self.staged, self.identity, size=self.size, bump=0, owner=self.owner
        )
        return remove_part(self.paths, self.staged), restore

    def finish(self) -> Action:
        """Return the action that names the finished data."""
        return actions.rename_part(self.paths, self.staged, "restored")

    def explain(self, rt: Runtime) -> Explained:
        restore = (action.command.display for action in self.restore(rt))
        return Explained(
            f"{self.words} by {self.bump:,}, next to the old data",
            (*restore, bump.patch_shown(self.paths, self.staged), self.finish().command.display),
            "",
            "the database has the new revision",
            f"rm -rf {self.paths.at('restored')} (made from the snapshot)",
        )
