"""Steps that change the member list."""

from dataclasses import dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.facts import Definition
from fleetrecover.language import _, join_text
from fleetrecover.runtime import Runtime
from fleetrecover.shell import actions
from fleetrecover.shell.base import Action
from fleetrecover.steps.base import Explained, Launch, Step, derived_definition_note


def format_etcdctl_on_leader(rt: Runtime, leader: str, words: str) -> tuple[str, ...]:
    """Return the etcdctl command that runs on the leader's node, for display only."""
    return (join_text(" ", (*rt.exec("…", (), ("etcdctl", words)), _("  (on {leader})", leader=leader))),)


def _format_etcdctl_outline(step: Step, host: str, request: str) -> str:
    """Return an etcdctl command for an outline. Its host is named unless it is the step's own."""
    command = f"etcdctl {request}"
    return command if host == step.node else _("{command} (on {host})", command=command, host=host)


@dataclass(frozen=True)
class RemoveMember(Step):
    """Remove a member that is dead or has lost its data. The request goes to `leader`, a node that has quorum."""

    words: ClassVar[str] = _("remove the old member")
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    timeout: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_id: int
    member_name: str
    why: str

    def explain(self, rt: Runtime) -> Explained:
        request = f"member remove {self.member_id:x}"
        return Explained(
            _("remove member {member_name}: {reason}", member_name=self.member_name, reason=self.why),
            format_etcdctl_on_leader(rt, self.leader, request),
            _("it is in the member list"),
            _("it is not in the member list"),
            _("add it again as a new member"),
            outline=(_format_etcdctl_outline(self, self.leader, request),),
        )


@dataclass(frozen=True)
class UpdateMember(Step):
    """Set a member's peer URLs to those of the host that it runs on. The request goes to `leader`.

    `detour` marks a temporary URL, which frees the member's current URL for another member.
    """

    words: ClassVar[str] = _("update the peer URL")
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    timeout: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_id: int
    member_name: str
    peer_urls: tuple[str, ...]
    detour: bool = False

    def explain(self, rt: Runtime) -> Explained:
        urls = ",".join(self.peer_urls)
        title = _("update the peer URL of {member_name} to that of its host", member_name=self.member_name)
        if self.detour:
            other = _("a temporary spelling of its host's peer URL, to free its current URL")
            title = _("give {member_name} {other}", member_name=self.member_name, other=other)
        request = f"member update {self.member_id:x} --peer-urls={urls}"
        return Explained(
            title,
            format_etcdctl_on_leader(rt, self.leader, request),
            _("no other member has that URL"),
            _("the member list shows the new URL"),
            _("member update with the previous URL"),
            outline=(_format_etcdctl_outline(self, self.leader, request),),
        )


@dataclass(frozen=True)
class DisarmAlarm(Step):
    """Disarm the alarm CORRUPT, once every remaining member has the same content hash."""

    words: ClassVar[str] = _("disarm the alarm")
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    timeout: ClassVar[float] = limits.MEMBER.total

    def explain(self, rt: Runtime) -> Explained:
        request = "alarm disarm"
        return Explained(
            _("disarm the alarm CORRUPT"),
            format_etcdctl_on_leader(rt, self.node, request),
            _("every remaining member has the same content hash"),
            _("no alarm is raised"),
            _("etcd raises it again if members differ"),
            outline=(_format_etcdctl_outline(self, self.node, request),),
        )


@dataclass(frozen=True)
class FreeSpace(Step):
    """Compact and defragment a member's database, which must then fit `quota` bytes. The `last` one disarms the alarm."""

    words: ClassVar[str] = _("compact and defragment")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.DEFRAGMENT

    quota: int
    last: bool

    def explain(self, rt: Runtime) -> Explained:
        words = ("compact --physical <its revision>", "defrag", *(["alarm disarm"] if self.last else []))
        return Explained(
            _("compact and defragment the database, which discards its history"),
            tuple(command for each in words for command in format_etcdctl_on_leader(rt, self.node, each)),
            _("the alarm NOSPACE is raised"),
            _("the database is below its quota"),
            _("not possible; every key keeps its current value"),
            outline=tuple(_format_etcdctl_outline(self, self.node, each) for each in words),
        )


@dataclass(frozen=True)
class Defragment(Step):
    """Defragment a member's database, which keeps its history and must then fit `quota` bytes.

    Afterwards the alarms in `disarms` are disarmed, unless any other is raised.
    """

    words: ClassVar[str] = _("defragment")
    tasks: ClassVar[tuple[str, ...]] = ("start",)
    timeout: ClassVar[float] = limits.DEFRAGMENT

    quota: int
    disarms: tuple[str, ...]

    def explain(self, rt: Runtime) -> Explained:
        words = ("defrag", *(["alarm disarm"] if self.disarms else []))
        return Explained(
            _("defragment the database, which keeps its history"),
            tuple(command for each in words for command in format_etcdctl_on_leader(rt, self.node, each)),
            _("the database has outgrown its quota"),
            _("the database is below its quota"),
            _("not possible; every key keeps its current value"),
            outline=tuple(_format_etcdctl_outline(self, self.node, each) for each in words),
        )


@dataclass(frozen=True)
class AddMember(Step):
    """Add the node as a member, as a learner on etcd 3.4 and later. The request goes to `leader`."""

    words: ClassVar[str] = _("add the member")
    tasks: ClassVar[tuple[str, ...]] = ("member-add",)
    timeout: ClassVar[float] = limits.MEMBER.total

    leader: str
    member_name: str
    peer_urls: tuple[str, ...]
    learner: bool

    def explain(self, rt: Runtime) -> Explained:
        learner = " --learner" if self.learner else ""
        urls = ",".join(self.peer_urls)
        request = f"member add {self.member_name} --peer-urls={urls}{learner}"
        return Explained(
            _("add {member_name} as a learner", member_name=self.member_name)
            if self.learner
            else _("add {member_name} as a voter", member_name=self.member_name),
            format_etcdctl_on_leader(rt, self.leader, request),
            _(
                "it is not in the member list, the members reach its peer port, and etcd is ready for a membership change"
            ),
            _("it is in the member list"),
            "member remove",
            outline=(_format_etcdctl_outline(self, self.leader, request),),
        )


@dataclass(frozen=True)
class Join(Step):
    """Start the joiner with an empty data directory, and with the current member list as its initial cluster.

    `replacements` lists, for display, what was changed to derive its command from another member's. It is empty if the
    node's own command is reused. `received` is the index of a leader's database that an interrupted join did not install.
    """

    words: ClassVar[str] = _("join")
    tasks: ClassVar[tuple[str, ...]] = ("join",)
    timeout: ClassVar[float] = limits.JOINED

    leader: str
    spec: Definition
    name: str
    member_name: str
    peer_urls: tuple[str, ...]
    owner: str
    mode: str
    replacements: tuple[str, ...] = ()
    label: str = ""
    received: int = 0

    @property
    def resume_join_actions(self) -> tuple[Action, ...]:
        """The actions that complete the data of an interrupted join before etcd starts on it."""
        return (actions.install_received_database(self.data, self.received),) if self.received else ()

    def explain(self, rt: Runtime) -> Explained:
        shaped = rt.joiner(
            self.spec,
            name=self.name,
            initial_cluster=f"{self.member_name}={self.peer_urls[0]},…=<from member list>",
        )
        diff = ("exchanged:", *self.replacements) if self.replacements else ()
        return Explained(
            _("start {name} with no data, as the member {member_name}", name=self.name, member_name=self.member_name),
            (
                *(_("create the empty WAL directory {wal}", wal=self.paths.wal) for __ in self.paths.wal[:1]),
                *(action.command.display_text for action in self.resume_join_actions),
                rt.shown(shaped),
                *diff,
            ),
            _("the image and files exist, and the data directory is empty"),
            _("etcd has started with its member id"),
            _("stop and remove it, and back up its data"),
            outline=(Launch(shaped, self.spec), *derived_definition_note(self.replacements)),
        )


@dataclass(frozen=True)
class Promote(Step):
    """Promote the learner once it has caught up. If `waits` names a container, wait until its etcd is healthy."""

    words: ClassVar[str] = _("promote the learner")
    tasks: ClassVar[tuple[str, ...]] = ("promote",)
    timeout: ClassVar[float] = limits.PROMOTE.total

    leader: str
    peer_urls: tuple[str, ...]
    waits: str = ""

    def explain(self, rt: Runtime) -> Explained:
        request = "member promote <its id>"
        return Explained(
            _("promote the learner once it has caught up"),
            format_etcdctl_on_leader(rt, self.leader, request),
            _("it is a learner and has started"),
            _("it is a voter, and a linearizable read succeeds there") if self.waits else _("it is a voter"),
            "member remove",
            outline=(_format_etcdctl_outline(self, self.leader, request),),
        )
