"""PURE: the greatest revision that was seen before a run, on whichever disk: what comes of the run must not be behind it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.lineage import had_more, had_no_more
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import (
    By,
    Replica,
    compare,
    have_diverged,
)
from fleetrecover.cluster.runs import ActiveRun, lies_aside, run_of
from fleetrecover.etcd.membership import hex_id
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.util.timestamps import iso


@dataclass(frozen=True)
class SeenRevision:
    """A revision, and the host on which it was seen."""

    revision: int
    host: str


def best_at_rest(survey: Survey) -> SeenRevision | None:
    """The same of what does not run: a member that runs may have moved on since the others were asked."""
    return greatest_seen([n for n in survey.nodes if not n.living])


def given_up(survey: Survey, run: ActiveRun | None) -> frozenset[str]:
    """The hosts whose data the run under way has set aside: whose data it goes on with was settled when it began."""
    if run is None or run.kind != Remedy.RESET:
        return frozenset()
    if survey.healthy and not any(node.keep(run.run) is not None for node in survey.healthy):
        return frozenset()  # what serves is not what that run has made
    kept = {node.name for node, run_dir in run_of(survey, run.run).dirs if run_dir.original}
    return frozenset(kept - {run.survivor})


def greatest_seen(nodes: list[NodeFacts]) -> SeenRevision | None:
    """Return the highest revision on these nodes, and its host; None if none is known."""
    found = [(revision, node.name) for node in nodes if (revision := Replica.of(node).revision) is not None]
    best = max(found, key=lambda pair: pair[0], default=None)
    return SeenRevision(*best) if best is not None else None


# Histories of a cluster that exclude each other: whose data is ahead, which is empty, and what leads out of it.
#
# Two ways lead there. Members whose disks were emptied and that start again with their old command make a new cluster, under
# the old ids and often the old cluster id: it answers, and it is empty. And somebody has reset or restored one side. What
# serves is then not what is best, and repairing it would set the better data aside; so nothing is done before a person has
# seen both sides.


MOVING = 5000
"""Entries, or revisions, that a member that follows may be ahead of what its cluster said a moment before."""

_COMMITTED_DATA = By.COMMIT | By.REVISION


@dataclass(frozen=True)
class History:
    """Nodes whose data is of one history."""

    nodes: tuple[NodeFacts, ...]

    @property
    def names(self) -> str:
        """The hosts, for a sentence."""
        return ", ".join(node.name for node in self.nodes)

    @property
    def cluster(self) -> int | None:
        """The id of the cluster that they name."""
        return next((found for node in self.nodes if (found := Replica.of(node).cluster_id) is not None), None)

    @property
    def serves(self) -> bool:
        """Whether one of them has a quorum behind it."""
        return any(node.healthy for node in self.nodes)

    @property
    def revision(self) -> int | None:
        """The greatest revision that one of them tells of."""
        return max((found for node in self.nodes if (found := Replica.of(node).revision) is not None), default=None)

    @property
    def richest(self) -> NodeFacts:
        """The one whose data has the greatest revision."""
        return max(self.nodes, key=lambda node: Replica.of(node).revision or 0)

    @property
    def index(self) -> int:
        """The last index that one of them knows."""
        ends = [node.log.last.index for node in self.nodes if node.log]
        return max([*ends, *(node.status.commit for node in self.nodes if node.status)], default=0)

    @property
    def commit(self) -> int:
        """The last index that one of them knows to be decided."""
        decided = [node.log.commit for node in self.nodes if node.log]
        return max([*decided, *(node.status.commit for node in self.nodes if node.status)], default=0)

    @property
    def made(self) -> float | None:
        """When the oldest of their WALs was begun, in our time; None where no filesystem tells."""
        return min((n.made - (n.clock_offset or 0.0) for n in self.nodes if n.made is not None), default=None)

    @property
    def empty(self) -> bool:
        """Whether nothing was ever written there, as far as every one of them tells."""
        return all(Replica.of(node).is_empty for node in self.nodes)

    @property
    def writes(self) -> int | None:
        """How many writes of clients the logs hold that could be read."""
        return max((n.log.writes for n in self.nodes if n.log is not None and n.log.writes is not None), default=None)

    @property
    def exact(self) -> bool:
        """Whether the revision is of all that the log holds: said by a running etcd, or applied to the end."""
        return self.empty or all(Replica.of(node).revision_is_exact for node in self.nodes)

    @property
    def replica(self) -> Replica:
        """The furthest positions that any of the nodes has reached."""
        return Replica(self.cluster, commit=self.commit, last=self.index, revision=self.revision)

    def told(self, *, cluster: bool = False) -> str:
        """The side in one clause."""
        verb = "serves" if len(self.nodes) == 1 else "serve"
        parts = [f"{self.names} ({verb})" if self.serves else self.names]
        name = f" of cluster {hex_id(self.cluster)}" if cluster and self.cluster is not None else ""
        floor = "" if self.exact else "at least "
        revision = "not known" if self.revision is None else f"{floor}{self.revision:,}"
        parts.append(f"{name}: revision {revision}")
        if any(node.log or node.status for node in self.nodes):
            parts.append(f", last index {self.index:,}, decided up to {self.commit:,}")
        else:
            parts.append(", and no log that can be read")
        if self.writes:
            parts.append(f", {self.writes:,} {'write' if self.writes == 1 else 'writes'} in the log")
        parts.append(", empty: nothing was ever written there" if self.empty else "")
        parts.append(f", begun {iso(self.made)}" if self.made is not None else "")
        return "".join(parts)


# --- what serves, and what is beyond it ---


def beyond(survey: Survey, spare: Collection[str] = ()) -> tuple[NodeFacts, ...]:
    """The nodes at rest, or running without a quorum, whose data has what the cluster that serves has not.

    Whatever their member ids: a hand-made reset, or one replacement before the disks were emptied, unseats those who
    have the data. `spare` are hosts whose data was given up with open eyes. One that is empty has nothing that could be
    missing, however far its log goes.
    """
    live = as_they_serve(survey)
    if not live:
        return ()
    clusters = {Replica.of(node).cluster_id for node in live}
    spare = {*spare, *(node.name for node in survey.nodes if Replica.of(node).is_empty_and_idle)}
    return tuple(
        node
        for node in survey.nodes
        if (not node.healthy or lies_aside(node))
        and node.name not in spare
        and Replica.of(node).cluster_id in {*clusters, None}
        and not had_no_more(survey, node)
        and _has_more(survey, node, live)
    )


def empty_and_apart(survey: Survey, node: NodeFacts) -> bool:
    """Whether a member that has no write to lose has applied entries all the same that what serves has not.

    It cannot be started as it is: the leader would overwrite them, and its database skip whatever comes in their place.
    """
    live = as_they_serve(survey)
    if not live or not Replica.of(node).is_empty_and_idle:
        return False
    lead = compare(Replica.of(node), History(live).replica, by=By.KNOWN_COMMIT)
    return lead.ahead or any(have_diverged(node, other) for other in live)


def as_they_serve(survey: Survey) -> tuple[NodeFacts, ...]:
    """The healthy nodes, without what a run keeps beside what they serve."""
    return tuple(replace(node, log=None, db=None) if lies_aside(node) else node for node in survey.healthy)


def _has_more(survey: Survey, node: NodeFacts, live: Sequence[NodeFacts]) -> bool:
    """Return whether a node has committed data that the serving nodes lack, or belongs to another history."""
    serving = History(tuple(live))
    # A follower is probed after the cluster and may have advanced in between. A backup cannot have, and an empty cluster
    # has not: writes beside it are older than it is.
    predates_cluster = serving.empty and not Replica.of(node).is_empty
    slack = MOVING if _follows(node, live) and not lies_aside(node) and not predates_cluster else 0
    if compare(Replica.on_disk(node), serving.replica, by=_COMMITTED_DATA, slack=slack).ahead:
        return True
    # A second survey allows no slack: the cluster must by now have what the node had committed during the first.
    commit, revision = survey.decided.get(node.name, (0, 0))
    if compare(Replica.at(index=commit, revision=revision), serving.replica, by=_COMMITTED_DATA).ahead:
        return True
    member_ids = frozenset(member.id for each in live for member in each.members or ())
    if member_ids and had_more(survey, node, member_ids) is not None:
        return True
    return any(have_diverged(node, other) for other in live)


def ahead(survey: Survey) -> dict[str, tuple[int, int]]:
    """Return (commit, revision) by host for running, unhealthy members that appear to be ahead of the serving cluster.

    A follower may simply have advanced between the probes, so the caller surveys again with this as `Survey.decided`.
    """
    live = survey.healthy
    serving, clusters = History(live).replica, {Replica.of(node).cluster_id for node in live}
    found = {}
    for node in survey.nodes:
        if node.up and not node.healthy and Replica.of(node).cluster_id in clusters:
            disk = Replica.on_disk(node)
            if compare(disk, serving, by=_COMMITTED_DATA).ahead:
                found[node.name] = (disk.commit or 0, disk.revision or 0)
    return found


def _follows(node: NodeFacts, live: Sequence[NodeFacts]) -> bool:
    """Whether a node runs as a member of the cluster that serves, in its term: it may have moved on while we looked."""
    runs = bool(node.up)
    terms = {each.status.raft_term for each in live if each.status}
    seated = {member.id for each in live for member in each.members or ()}
    return runs and node.log is not None and node.log.last.term in terms and node.log.node_id in seated


# --- sides that exclude each other ---


def by_cluster(survey: Survey, clusters: Iterable[Iterable[str]]) -> tuple[History, ...]:
    """One side for each cluster, given its hosts."""
    return tuple(History(tuple(survey.node(name) for name in names)) for names in clusters)


def histories(survey: Survey) -> tuple[History, ...]:
    """The nodes with a log, in groups in which no two exclude each other; empty ones apart from those with data."""
    groups: list[list[NodeFacts]] = []
    for node in survey.nodes:
        if node.log is None:
            continue
        home = next((group for group in groups if all(_fit(node, other) for other in group)), None)
        if home is None:
            groups.append([node])
        else:
            home.append(node)
    return tuple(History(tuple(group)) for group in groups)


def _fit(one: NodeFacts, other: NodeFacts) -> bool:
    return Replica.of(one).is_empty == Replica.of(other).is_empty and not have_diverged(one, other)


def given_up_for(survey: Survey, survivor: str | None) -> frozenset[str]:
    """The hosts whose data is of another cluster than the one that serves, where a member of that was named as survivor.

    What serves, or names a leader, is not given up by a word.
    """
    chief = next((node for node in survey.healthy if node.name == survivor), None)
    if chief is None:
        return frozenset()
    return frozenset(
        node.name
        for node in survey.nodes
        if Replica.of(node).cluster_id not in (None, Replica.of(chief).cluster_id)
        and (node.status is None or not node.status.leader_id)
    )


def best_side(sides: Sequence[History]) -> History | None:
    """The side that is ahead, by revision where all tell theirs, else by what is decided; None where two are level."""
    told = all(side.revision is not None for side in sides)

    def rank(side: History) -> tuple[bool, int, int, int]:
        return (not side.empty, (side.revision or 0) if told else 0, side.commit, side.index)

    order = sorted(sides, key=rank, reverse=True)
    level = len(order) > 1 and rank(order[0]) == rank(order[1])
    return None if level else order[0]
