"""PURE: steps of a reseed: every host's new data is made, proven, and only then put in place."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.commands import actions, seed
from fleetrecover.commands.base import Action
from fleetrecover.commands.distributions import keep_bootstrap
from fleetrecover.commands.paths import RunPaths
from fleetrecover.commands.shell import quote
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.seed import Seed
from fleetrecover.facts import Definition
from fleetrecover.runtime import Runtime
from fleetrecover.steps.base import Explained, Step, said
from fleetrecover.steps.data import quarantine_removed


def removals(made: Seed) -> str:
    """Which members a log removes, in words."""
    names = ", ".join(f"{member:x}" for member in made.removed)
    return f"removes {names}" if names else "removes nobody"


@dataclass(frozen=True)
class SeedData(Step):
    """Make the node's new data beside what it has: the survivor's database, and its log as this node's member's.

    `source` is the survivor's host, `kept` its paths; what is read there was moved aside. `end` is where its log ends, and
    `voters` are those of the new log. `quarantine` names what an interruption has left on another host than the survivor's.
    `need` in bytes; `owner` gets the data; `mode` and `label` are for a directory that has to be made.
    """

    words: ClassVar[str] = "make the survivor's data its own, beside what it has"
    moves: ClassVar[bool] = True

    source: str
    kept: RunPaths
    seed: Seed
    end: Position
    voters: frozenset[int]
    need: int
    owner: str = ""
    mode: str = ""
    label: str = ""
    quarantine: tuple[str, ...] = ()

    def begin(self) -> Action:
        """Make the directories. On the survivor's host what is booted may be running."""
        booted = () if self.node == self.source else ("booted",)
        return seed.begin(self.paths, "partial", ("partial", "work", *booted), need=self.need)

    def explain(self, rt: Runtime) -> Explained:
        source, part = posixpath.join(self.kept.at("original"), "member"), self.paths.at("partial")
        commands = (
            *(action.command.display for action in quarantine_removed(self, rt, self.quarantine)),
            self.begin().command.display,
            f"cat {quote(source)}/snap/db   (on {self.source}) > {quote(part)}/member/snap/db   (its SHA-256 is compared)",
            f"write {part}/member/snap/*.snap and {part}/member/wal/*.wal: {self.source}'s, the log as member "
            f"{self.seed.node_id:x}'s, its end in term {self.seed.term}: {removals(self.seed)}, commit {self.seed.end}",
            actions.rename_part(self.paths, "partial", "work").command.display,
        )
        return Explained(
            f"make new data beside the old: {self.source}'s, as that of member {self.seed.node_id:x}",
            commands,
            f"{self.need / 1e6:,.0f} MB and a margin are free",
            f"its log, read again, has all that {self.source}'s has, and that end; the databases have one SHA-256",
            f"rm -rf {quote(part)} (a copy of ours)",
        )


@dataclass(frozen=True)
class BootSeed(Step):
    """Start a copy of the survivor's new data without network. In its log, of which `seed` tells, the survivor is alone.

    `kept`, `end` and `need` are as in SeedData. `quarantine` names what an interruption may have left there. With `itself` it is
    no copy: what is booted is what is put in place.
    """

    words: ClassVar[str] = "boot a copy of the new data in quarantine"
    moves: ClassVar[bool] = True

    spec: Definition
    container: str
    kept: RunPaths
    seed: Seed
    end: Position
    need: int
    quarantine: tuple[str, ...] = ()
    itself: bool = False

    def boot(self) -> tuple[Action, ...]:
        """The new data itself is booted."""
        return seed.throw_away(self.paths, "booted"), actions.rename_part(self.paths, "work", "booted")

    def explain(self, rt: Runtime) -> Explained:
        copied = (
            f"copy the new data to {self.paths.at('booted')}, its log in term {self.seed.term}: {removals(self.seed)}"
        )
        made = [action.command.display for action in self.boot()] if self.itself else [copied]
        removed = (action.command.display for action in quarantine_removed(self, rt, self.quarantine))
        return Explained(
            "boot the new data in quarantine: no network, no restart policy"
            if self.itself
            else "boot a copy of the new data in quarantine: no network, no restart policy",
            (*removed, *made, rt.shown(self.spec)),
            "its new data is whole" if self.itself else f"{self.need / 1e6:,.0f} MB and a margin are free",
            "it is asked when the new data is made",
            "only new data is changed" if self.itself else "the copy is thrown away",
        )


@dataclass(frozen=True)
class ProveSeed(Step):
    """Record what the new data answers that was booted, and end it.

    `min_revision` is what it must have at least. The proof also says where the log of every host's data ends: `term` and `index`.
    """

    words: ClassVar[str] = "ask the new data in quarantine"
    patience: ClassVar[float] = limits.QUARANTINE

    container: str
    member_id: int
    min_revision: int
    term: int
    index: int
    itself: bool = False
    ended: int = 0  # the term in which the original's log ends

    def afterwards(self) -> Action:
        """What has become of the data that was booted."""
        return (
            actions.rename_part(self.paths, "booted", "work") if self.itself else seed.throw_away(self.paths, "booted")
        )

    def explain(self, rt: Runtime) -> Explained:
        etcdctl = " ".join(rt.exec(self.container, (), ("etcdctl",)))
        commands = (
            f"{etcdctl} … endpoint health; endpoint status; member list; endpoint hashkv",
            rt.remove(self.container, self.paths.run).command.display,
            self.afterwards().command.display,
            f"write {self.paths.proof}",
        )
        return Explained(
            "ask the new data in quarantine, and end it",
            commands,
            "it answers within two minutes",
            f"one member, {self.member_id:x}; revision at least {self.min_revision}; its content hash is recorded",
            "only new data is changed" if self.itself else "the copy is thrown away",
        )


@dataclass(frozen=True)
class AdoptSeed(Step):
    """Move the node's new data to where its etcd looks for it, if it is the member's, and its log is of that term and commit."""

    words: ClassVar[str] = "put the new data in place"

    member_id: int
    cluster_id: int
    term: int
    index: int
    quarantine: tuple[str, ...] = ()
    foreign_server: str = ""  # the directory `server` of a k3s or RKE2 that has another cluster's certificates

    def server_files(self) -> tuple[Action, ...]:
        """What moves those certificates aside first."""
        return (keep_bootstrap(self.paths, self.data, self.foreign_server),) if self.foreign_server else ()

    def adopt(self) -> Action:
        """What is sent, once the new data was read again."""
        return actions.adopt(self.paths, self.data, "work")

    def explain(self, rt: Runtime) -> Explained:
        did = (*quarantine_removed(self, rt, self.quarantine), *self.server_files(), self.adopt())
        before = f"the data directory is empty; the new data's log is member {self.member_id:x}'s, in term {self.term}"
        return said("move the new data into place", did, before, "it is there")
