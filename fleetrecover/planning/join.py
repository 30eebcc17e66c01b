"""PURE: how hosts come in as members: prepared, added, started, promoted, and given their own containers back."""

from __future__ import annotations

from collections.abc import Sequence

from fleetrecover.cluster.instances import derived, own_container, standing_container, true_policy
from fleetrecover.cluster.members import ClusterMember, peer_address
from fleetrecover.cluster.versions import OLDEST, image_version, survivor_version, version_of
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.facts import (
    Definition,
    NodeFacts,
    Role,
    Survey,
)
from fleetrecover.planning.ownership import data_owner
from fleetrecover.planning.space import Room
from fleetrecover.steps import (
    AddMember,
    CheckFiles,
    EnsureImage,
    Join,
    KeepData,
    Promote,
    Reopen,
    RestorePolicy,
    Stage,
    StartOriginal,
    Step,
    stage,
)
from fleetrecover.util.text import version_numbers

LEARNERS = (3, 4)
"""Since which version a cluster knows members without a vote."""
PROMOTES = (3, 4, 4)
"""The first version that promotes a learner beside a single voter (etcd-io/etcd#11633)."""


class Joining(Room):
    """Makes the steps of those that come in."""

    def joiners(self, survivor: str) -> list[NodeFacts]:
        """The hosts that come in; of the others it is noted why not."""
        found = []
        for node in self.survey.nodes:
            if node.name == survivor:
                continue
            if self.dead(node):
                self.left_out[node.name] = "declared dead"
            elif not node.accessible:
                self.left_out[node.name] = node.problem.message if node.problem else "not reachable"
            elif why := self.cannot_join(node, self.survey.node(survivor)):
                self.left_out[node.name] = why
            else:
                found.append(node)
        return found

    def prepare(self, node: NodeFacts, chief: NodeFacts, *, seated: bool = False) -> list[Step]:
        """All that can be done to a joiner before it is added: its old data out of the way, image and files there."""
        paths, data = self.paths(node), self.data(node)
        keep = self.keep(node)
        steps: list[Step] = []
        there = node.has_member
        # one that is tried again and again on an empty disk begins anew as soon as no peer says that it had begun before
        restless = not there and any(c.running for c in node.theirs)
        if (there or restless) and not seated:
            part = self.discard(node) if restless or (keep is not None and keep.original) else "original"
            steps.append(KeepData(node.name, paths, data, part=part))
        return [*steps, *self.requirements(node, chief, self.join_spec(node, chief)[0])]

    def requirements(self, node: NodeFacts, chief: NodeFacts, spec: Definition, hint: str = "") -> list[Step]:
        """Bring the image that a definition needs to the node, and check its files; `hint` is shown if one is missing."""
        paths, data = self.paths(node), self.data(node)
        image_id = chief_image(self.survey, chief) if spec.image == self.own(chief).image else ""
        steps: list[Step] = [EnsureImage(node.name, paths, data, spec.image, image_id, chief.name)]
        files = tuple(sorted(set(self.rt(node).files(spec)) - self.made_anew(node)))
        if files:
            steps.append(CheckFiles(node.name, paths, data, files, hint))
        return steps

    def made_anew(self, node: NodeFacts) -> set[str]:
        """The paths of a mount's source that need not be there: the data's, and the WAL's where it has its own."""
        data, paths = self.data(node), self.paths(node)
        return {data, node.data.path if node.data else data, paths.wal}

    def join_spec(self, node: NodeFacts, chief: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
        """The joiner's own old command, or the survivor's with the identity exchanged; and what was exchanged."""
        own = own_container(self.survey, node)
        if own is not None:
            return self.spec(node, own), ()
        return derived(self.survey, self.diagnosis.seats, node, self.spec(chief, self.own(chief)), chief.hostname)

    def etcd_address(self, node: NodeFacts) -> str:
        """The address in the node's etcd URLs."""
        return peer_address(self.survey, self.diagnosis.seats, node)

    def learners(self, chief: NodeFacts) -> bool:
        """Whether members join as learners: from 3.4 on, unless a host runs 3.4.0 to 3.4.3, which as leader may not promote.

        In its first seconds a cluster writes down that it is of version 3.0: there the image tells.
        """
        keep, own = self.keep(chief), own_container(self.survey, chief)
        said = chief.status.version if chief.status else ""
        if not said and keep is not None and keep.proof is not None:
            said = keep.proof.version
        version = version_numbers(said, 2) or survivor_version(chief)
        if version < OLDEST and own is not None:
            version = image_version(own) or version
        if not version:
            raise Refused(
                f"{chief.name}: neither its database nor its image tells its etcd's version, "
                "so it is not known how members must join"
            )
        running = [said, *(version_of(self.survey, node) for node in self.survey.nodes)]
        return version >= LEARNERS and not any(LEARNERS <= version_numbers(each) < PROMOTES for each in running)

    def grow(self, node: NodeFacts, chief: NodeFacts, seat: ClusterMember | None = None) -> Stage | None:
        """Add, start and promote one member; of one that has a seat only what is missing."""
        spec, replaced = self.join_spec(node, chief)
        name, urls = self.member_of(node, spec)
        learner = self.learners(chief)
        paths, data = self.paths(node), self.data(node)
        shaped = self.rt(node).plain(spec, name=self.name(node), run=self.run, role=Role.JOINING)
        owner, mode = data_owner(spec, node, [chief]), chief.data.mode if chief.data else ""
        label = chief.data.label if chief.data else ""
        if node.data is not None and node.data.exists:
            mode = node.data.mode
        steps: list[Step] = []
        if seat is None:
            steps.append(AddMember(node.name, paths, data, chief.name, name, urls, learner))
        there = standing_container(self.survey, node)
        joined = seat is not None and bool(seat.name) and there is not None and there.state == "running"
        if not joined:
            steps.append(
                Join(
                    node.name,
                    paths,
                    data,
                    chief.name,
                    shaped,
                    self.name(node),
                    name,
                    urls,
                    owner,
                    mode,
                    replaced,
                    label,
                )
            )
        if learner if seat is None else seat.learner:
            own = self.takes_over(node, joins=not joined)
            steps += [own] if own is not None else []
            ours = there is not None and there.role is Role.JOINING
            waits = self.name(node) if own is not None or (joined and not ours) else ""
            steps.append(Promote(node.name, paths, data, chief.name, urls, waits))
        essential = [] if learner else [node.name]
        return stage(f"join-{node.name}", f"Bring {node.name} in", [steps], essential=essential)

    def takes_over(self, node: NodeFacts, *, joins: bool) -> Step | None:
        """The node's own container in place of the joining one, while it is a learner: then nobody's quorum waits for it.

        One that got a snapshot from its leader opens its client port only after a quarter of a minute, or when it is started
        again; without that the next one could not be made a voter.
        """
        own, there = own_container(self.survey, node), standing_container(self.survey, node)
        ours = there is not None and there.role is Role.JOINING
        if own is None or own.forced or not (joins or ours):
            return None
        self.settled.add(node.name)
        replaces = self.name(node) if joins else self.replaced_by(node)
        policy = true_policy(node, own)
        where = (node.name, self.paths(node), self.data(node))
        return StartOriginal(*where, own.id, self.name(node), policy, replaces=replaces, waits_for="nothing")

    def member_of(self, node: NodeFacts, spec: Definition) -> tuple[str, tuple[str, ...]]:
        """Name and peer URLs that a definition gives its member. Raises Unsupported where it gives none."""
        config = self.rt(node).config(spec)
        if not config.advertise_peer_urls:
            raise Unsupported(
                f"{node.name}: its etcd's command gives no --name or no --initial-advertise-peer-urls, so it cannot be added"
            )
        return config.name, config.advertise_peer_urls

    def settle(self, joined: Sequence[tuple[NodeFacts, bool]], chief: NodeFacts) -> Stage | None:
        """One after another: the node's own container takes over from the joining one, as it was."""
        steps: list[Step] = []
        for node, joins in joined:
            own = own_container(self.survey, node)
            paths, data = self.paths(node), self.data(node)
            there = standing_container(self.survey, node)
            ours = there is not None and there.role is Role.JOINING and there.made_by == self.run
            if node.name in self.settled or (not joins and not ours):
                continue
            if own is not None and not own.forced:
                policy = true_policy(node, own)
                replaces = self.name(node) if joins else self.replaced_by(node)
                steps.append(StartOriginal(node.name, paths, data, own.id, self.name(node), policy, replaces=replaces))
            else:
                policy = self.fleet_policy()
                if joins or (there is not None and there.restart_policy != policy):
                    spec = there.spec if ours and there is not None else None
                    spec = spec or self.join_spec(node, chief)[0]
                    steps.append(Reopen(node.name, paths, data, spec, self.name(node)))
                    steps.append(RestorePolicy(node.name, paths, data, self.name(node), policy))
        return stage("settle", "Give every node its own etcd back", [steps])


def chief_image(survey: Survey, chief: NodeFacts) -> str:
    """The id of the image that the survivor's container ran."""
    own = own_container(survey, chief)
    return own.image_id if own else ""
