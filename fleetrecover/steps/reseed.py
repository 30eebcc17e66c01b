"""Steps of a reseed. Every host's new data is staged and verified before it is installed."""

import posixpath
from dataclasses import KW_ONLY, dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.etcd.log import Position
from fleetrecover.etcd.seed import Seed
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.runtime import Runtime
from fleetrecover.shell import actions, peer_copy, seed
from fleetrecover.shell.base import Action
from fleetrecover.shell.distributions import back_up_bootstrap_files
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.peer_copy import PeerRoute
from fleetrecover.shell.syntax import quote
from fleetrecover.steps.base import Explained, Step, build_explanation
from fleetrecover.steps.data import remove_isolated_actions


def describe_removed_members(made: Seed) -> str:
    """Describe which members the seed's log removes."""
    names = ", ".join(f"{member:x}" for member in made.removed)
    return _("removes {names}", names=names) if names else _("removes no member")


@dataclass(frozen=True)
class SeedData(Step):
    """Stage the node's new data next to its old data: the survivor's database, and its WAL under this member's id.

    `source` is the survivor's host. The data is read from its backup, under the paths `kept`. `end` is the end of the
    survivor's log, and `voters` are those of the new log. `isolated_containers` names containers that an interrupted run left on
    a host other than the survivor's. `need` is in bytes. `owner` will own the data, and `mode` and `label` apply if the
    data directory must be created. `part` names the source under `kept`: the backup, or a copy that was staged from it.
    With a `route`, the data is sent from host to host instead of through the workstation.
    """

    words: ClassVar[str] = _("stage the survivor's data")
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
    isolated_containers: tuple[str, ...] = ()
    part: str = "original"
    route: PeerRoute | None = None

    def create_dirs_action(self) -> Action:
        """Return the action that creates the directories. It spares `booted/` on the survivor, where that may be in use."""
        booted = () if self.node == self.source else ("booted",)
        return seed.create_staging_dirs(self.paths, "partial", ("partial", "work", *booted), need=self.need)

    def explain(self, rt: Runtime) -> Explained:
        source, part = posixpath.join(self.kept.path_of(self.part), "member"), self.paths.path_of("partial")
        direct = () if self.route is None else (peer_copy.receive_from_peer(self.paths, "partial", 0, self.route),)
        commands = (
            *(
                action.command.display_text
                for action in (*remove_isolated_actions(self, rt, self.isolated_containers), self.create_dirs_action())
            ),
            *(action.command.display_text for action in direct),
            _(
                "cat {source}/snap/db   (on {host}) > {part}/member/snap/db   (its SHA-256 is compared)",
                source=quote(source),
                host=self.source,
                part=quote(part),
            ),
            _(
                "write {part}/member/snap/*.snap and {part}/member/wal/*.wal: from {source}, rewritten for member "
                "{node_id:x}, ending in term {term}: {removals}, commit {end}",
                part=part,
                source=self.source,
                node_id=self.seed.node_id,
                term=self.seed.term,
                removals=describe_removed_members(self.seed),
                end=self.seed.new_last_index,
            ),
            actions.rename_run_subdir(self.paths, "partial", "work").command.display_text,
        )
        return Explained(
            _(
                "copy the data of {source} next to the old data, as member {node_id:x}",
                source=self.source,
                node_id=self.seed.node_id,
            ),
            commands,
            _("{need:,.0f} MB plus a margin is free", need=self.need / 1e6),
            _(
                "the WAL, read again, has every entry of {source} and the new ending, and the database SHA-256 matches",
                source=self.source,
            ),
            _("rm -rf {part} (only a copy)", part=quote(part)),
            outline=(
                _(
                    "copy {host}:{source} to {target}",
                    host=self.source,
                    source=source,
                    target=self.paths.path_of("work"),
                ),
            ),
        )


@dataclass(frozen=True)
class BootSeed(Step):
    """Boot a copy of the survivor's new data without a network. `seed` describes its log, which has only that member.

    `kept`, `part`, `end` and `need` are as in SeedData. `isolated_containers` names containers that an interrupted run may have
    left. With `itself`, the data that will be installed is booted instead of a copy.
    """

    words: ClassVar[str] = _("boot the staged data in isolation")
    moves: ClassVar[bool] = True

    spec: Definition
    container: str
    kept: RunPaths
    seed: Seed
    end: Position
    need: int
    isolated_containers: tuple[str, ...] = ()
    itself: bool = False
    part: str = "original"

    def prepare_boot_actions(self) -> tuple[Action, ...]:
        """Return the actions that prepare to boot the new data itself."""
        return seed.remove_temporary_copy(self.paths, "booted"), actions.rename_run_subdir(self.paths, "work", "booted")

    def explain(self, rt: Runtime) -> Explained:
        copied = _(
            "copy the staged data to {path}, with its WAL in term {term}: {removals}",
            path=self.paths.path_of("booted"),
            term=self.seed.term,
            removals=describe_removed_members(self.seed),
        )
        made = [action.command.display_text for action in self.prepare_boot_actions()] if self.itself else [copied]
        removed = (
            action.command.display_text for action in remove_isolated_actions(self, rt, self.isolated_containers)
        )
        return Explained(
            _("boot the staged data in isolation: no network, no restart policy")
            if self.itself
            else _("boot the staged data in isolation, from a copy: no network, no restart policy"),
            (*removed, *made, rt.shown(self.spec)),
            _("the staged data is complete")
            if self.itself
            else _("{need:,.0f} MB plus a margin is free", need=self.need / 1e6),
            _("it is verified once the data is staged"),
            _("only the staged data is changed") if self.itself else _("the copy is deleted"),
        )


@dataclass(frozen=True)
class ProveSeed(Step):
    """Query the booted data, record the proof and remove the container.

    The revision must be at least `min_revision`. The proof also records `term` and `index`, where every host's log
    ends. If an earlier step has raised the revision by `bump`, the keys must be the same as before that.
    """

    words: ClassVar[str] = _("verify the staged data")
    timeout: ClassVar[float] = limits.ISOLATED_BOOT

    container: str
    member_id: int
    min_revision: int
    term: int
    index: int
    itself: bool = False
    ended: int = 0  # the term in which the original's log ends
    bump: int = 0
    _: KW_ONLY
    last: int = 0  # the index at which it ends

    def retain_or_delete_action(self) -> Action:
        """Return the action that keeps the booted data as `work/`, or deletes it if it was a copy."""
        return (
            actions.rename_run_subdir(self.paths, "booted", "work")
            if self.itself
            else seed.remove_temporary_copy(self.paths, "booted")
        )

    def explain(self, rt: Runtime) -> Explained:
        etcdctl = " ".join(rt.exec(self.container, (), ("etcdctl",)))
        remove = rt.remove(self.container, self.paths.run)
        commands = (
            f"{etcdctl} … endpoint health; endpoint status; member list; endpoint hashkv",
            remove.command.display_text,
            self.retain_or_delete_action().command.display_text,
            _("write {path}", path=self.paths.proof_file),
        )
        return Explained(
            _("verify the staged data (revision and hash), then stop the isolated etcd"),
            commands,
            _("etcd responds within two minutes"),
            _(
                "one member ({member_id:x}), revision at least {min_revision}, content hash recorded",
                member_id=self.member_id,
                min_revision=self.min_revision + self.bump,
            )
            + (_("; it has the same keys as before the bump") if self.bump else ""),
            _("only the staged data is changed") if self.itself else _("the copy is deleted"),
        )


@dataclass(frozen=True)
class InstallSeed(Step):
    """Move the staged data into the data directory, if its log has the expected member id, term and commit index."""

    code: ClassVar[str] = "AdoptSeed"
    words: ClassVar[str] = _("install the staged data")

    member_id: int
    cluster_id: int
    term: int
    index: int
    isolated_containers: tuple[str, ...] = ()
    foreign_server: str = ""  # the `server` directory of a k3s or RKE2 with another cluster's certificates

    def back_up_certificates_actions(self) -> tuple[Action, ...]:
        """Return the actions that first back up the other cluster's certificates."""
        return (back_up_bootstrap_files(self.paths, self.data, self.foreign_server),) if self.foreign_server else ()

    def install_action(self) -> Action:
        """Return the action that installs the staged data after it has been checked."""
        return actions.install_verified_copy(self.paths, self.data, "work")

    def explain(self, rt: Runtime) -> Explained:
        did = (
            *remove_isolated_actions(self, rt, self.isolated_containers),
            *self.back_up_certificates_actions(),
            self.install_action(),
        )
        before = _(
            "the data directory is empty, and the staged WAL belongs to member {member_id:x}, in term {term}",
            member_id=self.member_id,
            term=self.term,
        )
        return build_explanation(
            _("install the staged data in the data directory"), did, before, _("the data is installed")
        )
