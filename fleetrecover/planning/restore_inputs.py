"""PURE: who the members of a restored cluster are: on which hosts, by which definitions, under which names and token."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from fleetrecover.cluster.instances import called, derived, noun_for, own_container
from fleetrecover.cluster.members import ClusterMember, host_of_url, quorum
from fleetrecover.cluster.runs import ActiveRun as RunUnderWay
from fleetrecover.commands.restore import RestoreState, RestoreTool
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.membership import Member, cluster_id, member_id
from fleetrecover.facts import RESTORE, Container, Definition, NodeFacts, Restored, Survey
from fleetrecover.planning.context import Site
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import SendSnapshot, Stage, Step


@dataclass(kw_only=True)
class RestoredMembers(Site):
    """A site on which a snapshot is to be restored. `note` is what an open run has written down of it."""

    situation: RestoreInputs
    token: str
    note: Mapping[str, Any] | None

    def state(self, node: NodeFacts) -> RestoreState:
        """What the run has made of the node already."""
        return self.situation.states.get(node.name, RestoreState())

    def targets(self) -> list[NodeFacts]:
        """The hosts on which it is restored; of the others it is noted why not. Raises Refused where there is none."""
        found, begun = [], {str(host) for host in (self.note or {}).get("hosts", [])}
        for node in self.survey.nodes:
            if begun and node.name not in begun:
                self.left_out[node.name] = (
                    "the restore has begun without it: `fleetrecover recover` brings it in afterwards"
                )
            elif node.name in self.situation.dead:
                self.left_out[node.name] = "declared dead"
            elif not node.accessible:
                self.left_out[node.name] = node.problem.message if node.problem else "not reachable"
            else:
                found.append(node)
        if not found and begun:
            raise Refused(
                f"run {self.run} restores on {', '.join(sorted(begun))}, and none of them can be reached",
                hint="if these hosts were called so: call them so in hosts.toml again",
            )
        if not found:
            raise Refused("there is no node left to restore on")
        return found

    def spec(self, node: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
        """The node's own command, or another's with the identity exchanged; and what was exchanged."""
        own = own_container(self.survey, node)
        if own is not None:
            return self.sound(node, own), ()
        return derived(self.survey, self.situation.seats, node, *self.model())

    def sound(self, node: NodeFacts, own: Container) -> Definition:
        """A container's definition. Raises Unsupported where it cannot be made again."""
        if own.spec is None or own.config is None:
            raise Unsupported(
                f"{node.name}: {called(self.survey, node, own)} has a setting that cannot be reproduced: {own.spec_problem}"
            )
        if own.config.opaque:
            raise Unsupported(f"{node.name}: {called(self.survey, node, own)}: {own.spec_problem}")
        return own.spec

    def model(self) -> tuple[Definition, str]:
        """The definition after which others are made, and its host's name. Raises Refused where none is known."""
        for node in self.survey.nodes:
            own = own_container(self.survey, node)
            if own is not None and own.spec is not None:
                return self.sound(node, own), node.hostname
        if self.situation.like is not None:
            return self.situation.like, self.situation.like_hostname
        typed = runtime_of(self.survey.fleet).hand.definition()
        raise Refused(
            f"no node has an etcd {noun_for(self.survey)}, so its command is not known; nothing was changed",
            hint=f"give {typed} as --like FILE: every run keeps it as containers.json",
        )

    def all(self, targets: Sequence[NodeFacts]) -> list[str]:
        """The names of the targets."""
        return [node.name for node in targets]

    def others(self, targets: Sequence[NodeFacts]) -> list[NodeFacts]:
        """Nodes that answer though they are declared dead: they are stopped, and so `undo` has to know of them."""
        names = {node.name for node in targets}
        return [node for node in self.survey.nodes if node.accessible and node.name not in names]

    def cluster(self, targets: Sequence[NodeFacts]) -> tuple[tuple[str, tuple[str, ...]], ...]:
        """Name and peer URLs of every member; those that the restore began with, where it has begun."""
        if self.note is not None and isinstance(self.note.get("cluster"), list):
            listed = tuple((str(name), tuple(str(url) for url in urls)) for name, urls in self.note["cluster"])
            hosts = [str(host) for host in self.note.get("hosts", [])]
            here = [node.name for node in targets]
            if len(here) < quorum(len(hosts)):
                raise Refused(
                    f"run {self.run} restores on {', '.join(hosts)}; now it would be {', '.join(here)}",
                    hint=f"`fleetrecover undo {self.run}`, then restore anew",
                )
            return listed
        found: dict[str, tuple[str, ...]] = {}
        for node in targets:
            config = self.rt(node).config(self.spec(node)[0])
            if not config.advertise_peer_urls:
                raise Unsupported(
                    f"{node.name}: its etcd's command gives no --name or no --initial-advertise-peer-urls"
                )
            if config.name in found:
                raise Refused(f"{node.name}: another node's etcd is called {config.name}, too")
            found[config.name] = config.advertise_peer_urls
        return tuple(found.items())

    def fresh_note(
        self, cluster: tuple[tuple[str, tuple[str, ...]], ...], bump: int, targets: Sequence[NodeFacts]
    ) -> Mapping[str, Any]:
        """What is written down of the restore, as it begins."""
        chosen = self.situation.chosen
        return {
            "snapshot": chosen.name,
            "identity": chosen.identity,
            "sha256": chosen.sha256,
            "size": chosen.size,
            "revision": chosen.revision,
            "token": self.token,
            "bump": bump,
            "cluster": [[name, list(urls)] for name, urls in cluster],
            "hosts": [node.name for node in targets],
        }

    def makes(self, note: Mapping[str, Any]) -> Restored:
        """What is noted for the day on which a host comes back that was left out, or somebody removes the old data."""
        chosen = self.situation.chosen
        members = [member_id(urls, str(note["token"])) for _, urls in note["cluster"]]
        return Restored(
            revision=chosen.revision,
            index=chosen.index,
            voters=tuple(sorted(member.id for member in chosen.members if not member.learner)),
            raised=int(note["bump"]),
            cluster=cluster_id(members),
            members=tuple(sorted(members)),
        )

    def bump(self, targets: Sequence[NodeFacts]) -> int:
        """By how much the revision is raised: what the note says, else as the tools can."""
        if self.note is not None:
            return int(self.note.get("bump") or 0)
        return BUMP if all(self.situation.tools[node.name].bumps for node in targets) else 0

    def tell(self, targets: Sequence[NodeFacts], bump: int, members: set[str]) -> None:
        """What the operator should know."""
        if bump:
            self.notes.append(
                f"the revision is raised by {bump} and what is below is compacted, so that watches start anew"
            )
        else:
            self.notes.append(
                "these etcd images cannot raise the revision (from 3.4.27 and 3.5.10): clients that have seen a higher one "
                "must be restarted; the containers of [kubernetes] restart are, on the hosts of this inventory"
            )
        gone = [seat.label for seat in self.situation.seats if seat.host not in {node.name for node in targets}]
        if gone and not self.note:
            self.notes.append(f"{', '.join(gone)} will not be a member any more")
        were = {member.name for member in self.situation.chosen.members}
        if were and were != members:
            self.notes.append(f"when it was taken the members were {', '.join(sorted(were))}")
        if is_of_another(self.survey, self.situation):
            self.notes.append("the snapshot is of ANOTHER CLUSTER; what is here is replaced by it")
        if self.situation.chosen.auth:
            self.notes.append("authentication is on in this snapshot: checks that ask etcd need a user and may fail")


# What the plan of a restore is made from, and what it is.


KIND = RESTORE
BUMP = 1_000_000_000
"""So much the revision is raised, that no client has seen one that is higher: etcd's own advice."""


@dataclass(frozen=True)
class ChosenSnapshot:
    """The snapshot. `sha256` is of the plain file that is sent, `identity` of the database in it; sizes in bytes.

    `members` are the members of the cluster that it was taken from, `cluster_version` is that cluster's ("3.5.0"), and `index`
    the last of its log that the database has applied.
    """

    name: str
    identity: str
    sha256: str
    size: int
    revision: int
    auth: bool = False
    source: str = ""
    members: tuple[Member, ...] = ()
    cluster_version: str = ""
    index: int = 0


@dataclass(frozen=True)
class RestoreInputs:
    """All that a plan of a restore is a function of, beside the survey.

    `states` and `tools` are by host; `neighbours` names the containers beside etcd that exist on each. `givers` says for a
    host that lacks the image who gives it, and the image's id there. `like` is a container's spec given by the operator,
    with its host's name. `other_cluster`: the operator knows that the snapshot is of another cluster.
    """

    chosen: ChosenSnapshot
    dead: frozenset[str]
    states: Mapping[str, RestoreState]
    tools: Mapping[str, RestoreTool]
    neighbours: Mapping[str, tuple[str, ...]]
    seats: tuple[ClusterMember, ...] = ()
    open_run: RunUnderWay | None = None
    replace_living: bool = False
    like: Definition | None = None
    like_hostname: str = ""
    givers: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    other_cluster: bool = False


@dataclass(frozen=True)
class RestorePlan:
    """Everything that would be done. `targets` are the hosts that will be members; `bump` is 0 where no tool can."""

    run: str
    cluster: str
    chosen: ChosenSnapshot
    token: str
    bump: int
    targets: tuple[str, ...]
    prover: str
    stages: tuple[Stage, ...]
    closing: Stage | None
    left_out: Mapping[str, str] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    resumed: bool = False

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps but the closing ones."""
        return tuple(step for part in self.stages for step in part.steps)

    def stage(self, name: str) -> Stage | None:
        """The stage of that name."""
        return next((part for part in self.stages if part.name == name), None)

    @property
    def needs_snapshot(self) -> bool:
        """Whether the snapshot still has to be brought to a node."""
        return any(isinstance(step, SendSnapshot) for step in self.steps)


def is_of_another(survey: Survey, situation: RestoreInputs) -> bool:
    """Whether nothing in the snapshot's membership is known here; False where one of the two is not known at all."""
    ids = {seat.id for seat in situation.seats}
    places = {host_of_url(url) for seat in situation.seats for url in seat.peer_urls}
    for node in survey.nodes:
        places |= {node.host.address, node.host.etcd_address or ""}
        for container in node.containers:
            places |= {host_of_url(url) for url in container.peer_urls}
        if node.db is not None:
            ids |= {member.id for member in node.db.members}
    members = situation.chosen.members
    urls = {host_of_url(url) for member in members for url in member.peer_urls}
    return bool(members) and not ids & {member.id for member in members} and not (places - {""}) & urls
