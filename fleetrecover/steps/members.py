"""Steps that change the member list."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.facts import Definition
from fleetrecover.runtime import Runtime
from fleetrecover.steps.base import Explained, Step


def asked(rt: Runtime, leader: str, words: str) -> tuple[str, ...]:
    """Return the etcdctl command that runs on the leader's node, for display only."""
    return (" ".join((*rt.exec("…", (), ("etcdctl", words)), f"  (on {leader})")),)


@dataclass(frozen=True)
class RemoveMember(Step):
    """Remove a member that is dead or has lost its data. The request goes to `leader`, a node that has quorum."""

    words: ClassVar[str] = "remove the old member"
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    patience: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_id: int
    member_name: str
    why: str

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            f"remove member {self.member_name}: {self.why}",
            asked(rt, self.leader, f"member remove {self.member_id:x}"),
            "it is in the member list",
            "it is not in the member list",
            "add it again as a new member",
        )


@dataclass(frozen=True)
class UpdateMember(Step):
    """Set a member's peer URLs to those of the host that it runs on. The request goes to `leader`.

    `detour` marks a temporary URL, which frees the member's current URL for another member.
    """

    words: ClassVar[str] = "update the peer URL"
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    patience: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_id: int
    member_name: str
    peer_urls: tuple[str, ...]
    detour: bool = False

    def explain(self, rt: Runtime) -> Explained:
        urls = ",".join(self.peer_urls)
        title = f"update the peer URL of {self.member_name} to that of its host"
        if self.detour:
            other = "a temporary spelling of its host's peer URL, to free its current URL"
            title = f"give {self.member_name} {other}"
        return Explained(
            title,
            asked(rt, self.leader, f"member update {self.member_id:x} --peer-urls={urls}"),
            "no other member has that URL",
            "the member list shows the new URL",
            "member update with the previous URL",
        )


@dataclass(frozen=True)
class DisarmAlarm(Step):
    """Disarm the alarm CORRUPT, once every remaining member has the same content hash."""

    words: ClassVar[str] = "disarm the alarm"
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    patience: ClassVar[float] = limits.MEMBER.total

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            "disarm the alarm CORRUPT",
            asked(rt, self.node, "alarm disarm"),
            "every remaining member has the same content hash",
            "no alarm is raised",
            "etcd raises it again if members differ",
        )


@dataclass(frozen=True)
class AddMember(Step):
    """Add the node as a member, as a learner on etcd 3.4 and later. The request goes to `leader`."""

    words: ClassVar[str] = "add the member"
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    patience: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_name: str
    peer_urls: tuple[str, ...]
    learner: bool

    def explain(self, rt: Runtime) -> Explained:
        learner = " --learner" if self.learner else ""
        urls = ",".join(self.peer_urls)
        return Explained(
            f"add {self.member_name} as a {'learner' if self.learner else 'voter'}",
            asked(rt, self.leader, f"member add {self.member_name} --peer-urls={urls}{learner}"),
            "it is not in the member list, and etcd is ready for a membership change",
            "it is in the member list",
            "member remove",
        )


@dataclass(frozen=True)
class Join(Step):
    """Start the joiner with an empty data directory, and with the current member list as its initial cluster.

    `replacements` lists, for display, what was changed to derive its command from another member's. It is empty if the
    node's own command is reused.
    """

    words: ClassVar[str] = "join"
    tasks: ClassVar[tuple[str, ...]] = ("join",)
    patience: ClassVar[float] = limits.JOINED

    leader: str
    spec: Definition
    name: str
    member_name: str
    peer_urls: tuple[str, ...]
    owner: str
    mode: str
    replacements: tuple[str, ...] = ()
    label: str = ""

    def explain(self, rt: Runtime) -> Explained:
        shaped = rt.joiner(
            self.spec,
            name=self.name,
            initial_cluster=f"{self.member_name}={self.peer_urls[0]},…=<from member list>",
        )
        diff = ("exchanged:", *self.replacements) if self.replacements else ()
        return Explained(
            f"start {self.name} with no data, to join as {self.member_name}",
            (
                *(f"create the empty WAL directory {self.paths.wal}" for _ in self.paths.wal[:1]),
                rt.shown(shaped),
                *diff,
            ),
            "the image and files exist, and the data directory is empty",
            "etcd has started with its member id",
            "stop and remove it, and back up its data",
        )


@dataclass(frozen=True)
class Promote(Step):
    """Promote the learner once it has caught up. If `waits` names a container, wait until its etcd is healthy."""

    words: ClassVar[str] = "promote the learner"
    tasks: ClassVar[tuple[str, ...]] = ("promote",)
    patience: ClassVar[float] = limits.PROMOTE.total

    leader: str
    peer_urls: tuple[str, ...]
    waits: str = ""

    def explain(self, rt: Runtime) -> Explained:
        return Explained(
            "promote the learner once it has caught up",
            asked(rt, self.leader, "member promote <its id>"),
            "it is a learner and has started",
            "it is a voter, and a linearizable read succeeds there" if self.waits else "it is a voter",
            "member remove",
        )
