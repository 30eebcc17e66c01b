"""PURE: the stages of a reseed that remain, from what the nodes show.

    fence all → move each one's data aside → make the new data beside it, on every host, and read it back; meanwhile boot a copy
    in quarantine: the proof → put the new data in place, the survivor's first → start all → wait for a leader

Where a run was interrupted shows in what lies on the nodes:

- the survivor's new data is not in place: nothing has started. What was made (`work/`) is read and compared, and made anew
  unless it is just what this plan would make; the proof is taken again;
- it is in place: every host's data was whole then, and proven. Each one that still has its `work/` adopts it; all are started.
  Nothing is ever made anew from there on, for a member that has started may have promised something.

The survivor is first since its data in place is the mark of that step; until all have adopted theirs every container stays
fenced, so that a power cut leaves nothing that starts by itself.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from fleetrecover.cluster.distributions import foreign_bootstrap
from fleetrecover.cluster.instances import called, noun_for, own_container, standing_container, true_policy
from fleetrecover.cluster.members import ClusterMember, quorum, seats_of
from fleetrecover.cluster.versions import version_of
from fleetrecover.errors import Refused
from fleetrecover.facts import Definition, NodeFacts, Proof, Role
from fleetrecover.planning.election import alone, candidate
from fleetrecover.planning.methods.reseed_preflight import ReseedSpec, SeedTarget, built, need, told
from fleetrecover.planning.ownership import data_owner
from fleetrecover.steps import (
    AdoptSeed,
    AwaitQuorum,
    BootSeed,
    KeepData,
    ProveSeed,
    SeedData,
    Stage,
    StartNew,
    StartOriginal,
    Step,
    stage,
)

if TYPE_CHECKING:
    from fleetrecover.planning.methods.reseed_preflight import Refusal
    from fleetrecover.planning.planner import Maker


FIRST, REST, FOLLOW = "adopt-first", "adopt", "follow"
"""The names of the stages in which new data comes in place: the survivor's, the others', and theirs who get it when a quorum
serves."""
COMMON = frozenset({"", "host", "none", "bridge", "default"})
"""Networks that every host has, and nobody made: a container on another one starts only while that is there."""


def refuse(refusals: Sequence[Refusal]) -> Refused:
    """That it cannot be reseeded, and what to do instead."""
    return Refused(
        f"it cannot be reseeded: {told(refusals)}; nothing was changed",
        hint="mend that, or let the survivor be reset and the others join it: --method reset",
    )


class ReseedStages:
    """Makes the stages. `maker` knows the run, its paths, and how a node's own container comes back."""

    def __init__(self, maker: Maker, survivor: str) -> None:
        self.maker = maker
        self.survey = maker.survey
        self.chief = self.survey.node(survivor)

    def stages(self, found: ReseedSpec | tuple[Refusal, ...]) -> tuple[list[Stage | None], list[str]]:
        """The stages, and the hosts that come in afterwards, one at a time, when quorum stands. Raises Refused."""
        if self.maker.adopted(self.chief):
            return self.go_on()
        if not isinstance(found, ReseedSpec):
            raise refuse(found)
        self.tell()
        begin, wait = self.waves(found)
        nodes, hosts = [self.survey.node(heir.host) for heir in begin], [heir.host for heir in begin]
        seeding = [self.making(heir, found) for heir in begin]
        first = [self.adoption(heir, found) for heir in begin if heir.host == self.chief.name]
        rest = [self.adoption(heir, found) for heir in begin if heir.host != self.chief.name]
        # who comes in afterwards gives its data up now: until then it would be data that the cluster lacks
        later = self.others(found.hosts)
        aside = [self.survey.node(name) for name in (*found.hosts, *later)]
        stages = [
            stage("fence", "Fence every node", self.fences(()), essential=[n.name for n in self.maker.nodes()]),
            self.prepare(found.hosts),
            stage("keep", "Move the data of each aside", [self.keep(node) for node in aside], found.hosts),
            stage(
                "seed", f"Give each the data of {self.chief.name}, beside its own; boot a copy of it", seeding, hosts
            ),
            stage(FIRST, f"Put the new data in place on {self.chief.name}", first, [self.chief.name]),
            stage(REST, "Put the new data in place on the others", rest, hosts),
            *self.start(nodes, found.term, standing=()),
            self.follow(wait, found),
        ]
        return stages, later

    def waves(self, found: ReseedSpec) -> tuple[Sequence[SeedTarget], Sequence[SeedTarget]]:
        """Who starts at first, and who when these serve. With `writable_first` a quorum begins, the survivor among it."""
        if not self.maker.wish.writable_first:
            return found.heirs, ()
        order = sorted(found.heirs, key=lambda heir: (heir.host != self.chief.name, heir.member.id not in found.voters))
        begin = order[: quorum(len(found.voters))]
        return [heir for heir in found.heirs if heir in begin], [heir for heir in found.heirs if heir not in begin]

    def follow(self, heirs: Sequence[SeedTarget], found: ReseedSpec) -> Stage | None:
        """Who gets the data while the others serve: as a member that was away since, each for itself.

        Nothing lies in place there before it is whole, and nobody has promised anything by its id in the new term.
        """
        lanes = [
            [self.seed(heir, found), *self.adoption(heir, found), self.own(self.survey.node(heir.host), "health")]
            for heir in heirs
        ]
        return stage(FOLLOW, f"Give the others the data of {self.chief.name}, and start them", lanes)

    def tell(self) -> None:
        """What the operator should know of the survivor's data before everybody gets it."""
        db, version = self.chief.db, version_of(self.survey, self.chief)
        if re.match(r"3\.5\.[012](?!\d)", version):
            self.maker.notes.append(
                f"etcd {version} is known to lose writes of its database in a crash: `fleetrecover diagnose --trial` compares "
                "the copies' hashes, and with --survivor another is chosen; then upgrade"
            )
        for alarm in db.alarms if db is not None else ():
            self.maker.notes.append(
                f"the alarm {alarm.kind} is raised in {self.chief.name}'s data, and stays so on all"
            )

    def go_on(self) -> tuple[list[Stage | None], list[str]]:
        """The survivor's new data is in place: the others' too, or it lies ready."""
        keep, log = self.maker.keep(self.chief), self.chief.log
        if keep is None or keep.proof is None or log is None:
            raise Refused(f"{self.chief.name}: what lies in place there cannot be read")
        ready: list[NodeFacts] = []
        standing: list[str] = []
        adopting: list[list[Step]] = []
        for seat in seats_of(self.survey, log.configuration_at_end):
            node = self.survey.node(seat.host) if seat.host is not None else None
            if node is None or not node.accessible or self.maker.dead(node):
                continue
            if self.waits(node):
                adopt = self.adopt(node.name, seat, keep.proof.term, keep.proof.index)
                adopting.append([*self.keep(node), adopt])
            elif self.stands(node, seat, keep.proof):
                standing.append(node.name)
            else:
                continue
            ready.append(node)
        hosts = [node.name for node in ready]
        fences = self.fences(standing)
        stages = [
            stage("fence", "Fence every node", fences, essential=[n.name for n in self.maker.nodes()]),
            stage(REST, "Put the new data in place on the others", adopting, hosts),
            *self.start(ready, log.hard_state.term, standing),
        ]
        return stages, self.others(hosts)

    def waits(self, node: NodeFacts) -> bool:
        """Whether its new data lies ready: whatever lies in place is not it."""
        keep = self.maker.keep(node)
        return keep is not None and keep.work

    def stands(self, node: NodeFacts, seat: ClusterMember, proof: Proof) -> bool:
        """Whether what lies in place is the data of that member of the cluster that this run has made."""
        log = node.log
        return node.has_member and log is not None and log.node_id == seat.id and log.hard_state.term >= proof.term

    # --- the stages ---

    def fences(self, standing: Sequence[str]) -> list[list[Step]]:
        """Every node that answers, but for those whose new data stands in place."""
        maker, lanes = self.maker, []
        for node in maker.to_fence():
            fences = [] if node.name in standing else maker.fence(node)
            opening = [*maker.close_stale(node), *maker.open(node, self.chief.name)]
            lanes.append([*opening, *maker.leftovers(node), *maker.rolling(node), *fences])
        return lanes

    def prepare(self, hosts: Sequence[str]) -> Stage | None:
        """Check that the hosts without a definition can run the survivor's, while a reset is still possible."""
        bare = [node for node in map(self.survey.node, hosts) if own_container(self.survey, node) is None]
        hint = "copy them there, or recover the other members first: `fleetrecover recover --method reset`"
        lanes = [self.maker.requirements(node, self.chief, self.definition(node)[0], hint) for node in bare]
        names = [node.name for node in bare]
        return stage("prepare", f"Prepare {', '.join(names)}", lanes, names)

    def definition(self, node: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
        """The definition for a node that has none, and the values that were replaced in the survivor's."""
        return built(self.survey, node, self.chief, self.maker.spec(self.chief, self.maker.own(self.chief)))

    def keep(self, node: NodeFacts) -> list[Step]:
        """Move aside whatever lies in place."""
        maker = self.maker
        if not node.has_member:
            return []
        keep = maker.keep(node)
        part = maker.discard(node) if keep is not None and keep.original else "original"
        return [KeepData(node.name, maker.paths(node), maker.data(node), part=part)]

    def seed(self, heir: SeedTarget, found: ReseedSpec) -> Step:
        """Make its new data; where it has no directory for it, one like the survivor's."""
        maker, node, data = self.maker, self.survey.node(heir.host), self.chief.data
        absent = node.data is None or not node.data.exists
        own = own_container(self.survey, node) or own_container(self.survey, self.chief)
        return SeedData(
            *maker.where(node),
            source=self.chief.name,
            kept=maker.paths(self.chief),
            seed=found.seed(heir),
            end=found.log.last,
            voters=found.voters,
            need=need(self.chief),
            owner=data_owner(own.spec if own else None, node, [self.chief]),
            mode=data.mode if data is not None and absent else "",
            label=data.label if data is not None and absent else "",
            quarantine=() if node is self.chief else maker.leftover(node),  # what is booted there may be running
        )

    def making(self, heir: SeedTarget, found: ReseedSpec) -> list[Step]:
        """Make a host's new data. On the survivor's it is booted, too, and answers by the time that all of it is made.

        A copy is booted, made of what was moved aside; where nobody else gets the data, the data itself: a member that is alone,
        and whose .snap knows others, waits for a whole election timeout before it stands for election, so it takes a snapshot
        in quarantine, and starts with that.
        """
        made = self.seed(heir, found)
        if heir.host != self.chief.name:
            return [made]
        itself = len(found.heirs) == 1
        boot, ask = self.prove(found, itself=itself)
        return [made, boot, ask] if itself else [boot, made, ask]

    def prove(self, found: ReseedSpec, *, itself: bool) -> tuple[Step, Step]:
        """Boot the survivor's data, alone, and ask it."""
        maker, chief = self.maker, self.chief
        paths, own = maker.paths(chief), maker.own(chief)
        name = paths.quarantine_name(maker.name(chief))
        spec = maker.rt(chief).quarantined(
            maker.spec(chief, own),
            name=name,
            data=paths.at("booted"),
            wal=None,
            run=maker.run,
            force=False,
            extra={"snapshot-count": "1"} if itself else {},
        )
        boot = BootSeed(
            *maker.where(chief),
            spec=spec,
            container=name,
            kept=paths,
            seed=found.alone,
            end=found.log.last,
            need=need(chief),
            quarantine=maker.quarantines(chief),
            itself=itself,
        )
        revision = chief.db.revision if chief.db is not None else 0
        where, member = maker.where(chief), found.log.node_id
        ended = found.log.last.term
        return boot, ProveSeed(*where, name, member, revision, found.term, found.last, itself=itself, ended=ended)

    def adoption(self, heir: SeedTarget, found: ReseedSpec) -> list[Step]:
        """Put in place what was made for a host."""
        return [self.adopt(heir.host, heir.member, found.term, found.seed(heir).end)]

    def adopt(self, host: str, seat: ClusterMember, term: int, index: int) -> Step:
        """Put a host's new data in place."""
        node = self.survey.node(host)
        cluster = self.chief.log.cluster_id if self.chief.log is not None else 0
        return AdoptSeed(
            *self.maker.where(node),
            member_id=seat.id,
            cluster_id=cluster,
            term=term,
            index=index,
            quarantine=self.maker.quarantines(node),
            foreign_server=foreign_bootstrap(self.survey, node, self.chief),
        )

    def start(self, nodes: Sequence[NodeFacts], term: int, standing: Sequence[str]) -> list[Stage | None]:
        """Each one's own container as it was, in that term; of those that stand already only what is missing."""
        hosts = [node.name for node in nodes]
        lanes = [self.resume(node) if node.name in standing else [self.own(node)] for node in nodes]
        called = candidate(self.survey, self.chief, term, hosts) if len(hosts) > 1 else alone(self.survey, self.chief)
        wait = AwaitQuorum(*self.maker.where(self.chief), nodes=tuple(hosts), else_reset=False, candidate=called)
        return [
            stage("start", "Start all, as they were", lanes, hosts),
            stage("quorum", "Wait for a leader", [[wait]], hosts),
        ]

    def resume(self, node: NodeFacts) -> list[Step]:
        """Start a node whose new data is already in place, unless it runs."""
        if own_container(self.survey, node) is not None:
            return self.maker.start_own(node, waits_for="nothing")
        there = standing_container(self.survey, node)
        runs = there is not None and there.made_by == self.maker.run and there.state == "running"
        return [*self.maker.leftovers(node), *([] if runs else [self.new(node)])]

    def new(self, node: NodeFacts, waits_for: str = "nothing") -> Step:
        """Create and start a container for a node that has none. It stays as the node's own when the run is closed."""
        maker, name = self.maker, self.maker.name(node)
        spec, replaced = self.definition(node)
        marked = maker.rt(node).plain(spec, name=name, run=maker.run, role=Role.MEMBER)
        reason = f"the node has no etcd {noun_for(self.survey, node)} of its own"
        return StartNew(*maker.where(node), marked, name, maker.fleet_policy(), reason, replaced, waits_for)

    def own(self, node: NodeFacts, waits_for: str = "nothing") -> Step:
        """Start the node's own container, unchanged, or a new one if it has none; the others bring the quorum."""
        if own_container(self.survey, node) is None:
            return self.new(node, waits_for)
        maker, own = self.maker, self.maker.own(node)
        policy, replaces = true_policy(node, own), maker.replaced_by(node)
        if own.network not in COMMON:
            maker.notes.append(f"{node.name}'s {called(self.survey, node, own)} starts on its network {own.network}")
        return StartOriginal(*maker.where(node), own.id, maker.name(node), policy, replaces, waits_for)

    def others(self, hosts: Sequence[str]) -> list[str]:
        """Who is no member: left out where that is nobody to bring in, and brought in afterwards where it is."""
        later = []
        for node in self.survey.nodes:
            if node.name in hosts:
                continue
            if self.maker.dead(node):
                self.maker.left_out[node.name] = "declared dead"
            elif not node.accessible:
                self.maker.left_out[node.name] = node.problem.message if node.problem else "not reachable"
            else:
                later.append(node.name)
        if later:
            names = ", ".join(later)
            self.maker.notes.append(
                f"when quorum stands, {names} {'is' if len(later) == 1 else 'are'} brought in as new"
            )
        return later
