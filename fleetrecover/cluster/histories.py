"""Groups of nodes whose data belongs to one history, and the nodes that are ahead of the serving cluster.

Histories diverge in two ways. Wiped members that restart with their old command bootstrap a new, empty cluster, under
the old member ids and often the old cluster id. Or someone resets or restores one side. The serving side may then not
be the best one, and a repair would discard the better data, so nothing is done until the operator has seen both.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.bumps import revision_without_missed_bumps
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.lineage import (
    ForkPoint,
    did_reset_retain_all_writes,
    find_reset_that_lost_writes,
    find_run_before_rebootstrap,
    list_restore_records,
)
from fleetrecover.cluster.members import addresses_of, host_of_url, member_id_of, peer_endpoint
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import (
    By,
    Replica,
    compare_replicas,
    have_diverged,
)
from fleetrecover.cluster.run_data import was_read_from_backup
from fleetrecover.cluster.runs import ActiveRun, find_open_run, last_recovery_run_dir, run_by_id
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.facts import KeptData, NodeFacts, Problem, Survey
from fleetrecover.language import _, format_text, join_text, ngettext
from fleetrecover.util.timestamps import format_utc_timestamp

FOLLOWER_SLACK = 5000
"""Entries or revisions by which a follower may be ahead of what its cluster reported a moment earlier."""
_CLOCK_SLACK = 2.0
"""Seconds by which the times of two hosts' files may differ, after their clocks' offsets are taken off."""
_COMMITTED_DATA = By.COMMIT | By.REVISION
GIVEN_UP = "given-up"
"""The problem kind for data that `--survivor` gives up, and the suffix of data that the operator moved for that reason."""


@dataclass(frozen=True)
class SeenRevision:
    """A revision, and the host on which it was seen."""

    revision: int
    host: str


def highest_stopped_revision(survey: Survey) -> SeenRevision | None:
    """Return the highest revision among stopped members. A running one may have advanced since the others were probed."""
    return highest_revision([n for n in survey.nodes if not n.active_containers])


def hosts_discarded_by_run(survey: Survey, run: ActiveRun | None) -> frozenset[str]:
    """Return the hosts whose data the open reset has replaced. That choice was made when the run started."""
    if run is None or run.kind != Remedy.RESET:
        return frozenset()
    if survey.healthy_nodes and not any(node.run_dir(run.run) is not None for node in survey.healthy_nodes):
        return frozenset()  # the serving cluster did not come from this run
    kept = {node.name for node, run_dir in run_by_id(survey, run.run).dirs if run_dir.original}
    return frozenset(kept - {run.survivor})


def highest_revision(nodes: list[NodeFacts]) -> SeenRevision | None:
    """Return the highest revision on these nodes, and its host; None if none is known."""
    found = [(revision, node.name) for node in nodes if (revision := Replica.from_node(node).revision) is not None]
    best = max(found, key=lambda pair: pair[0], default=None)
    return SeenRevision(*best) if best is not None else None


@dataclass(frozen=True)
class History:
    """Nodes whose data belongs to one history."""

    nodes: tuple[NodeFacts, ...]

    @property
    def host_names(self) -> str:
        return ", ".join(node.name for node in self.nodes)

    @property
    def cluster_id(self) -> int | None:
        return next((found for node in self.nodes if (found := Replica.from_node(node).cluster_id) is not None), None)

    @property
    def has_quorum(self) -> bool:
        return any(node.is_healthy for node in self.nodes)

    @property
    def highest_revision(self) -> int | None:
        """The highest revision among them."""
        return max(
            (found for node in self.nodes if (found := Replica.from_node(node).revision) is not None), default=None
        )

    @property
    def highest_revision_node(self) -> NodeFacts:
        return max(self.nodes, key=lambda node: Replica.from_node(node).revision or 0)

    @property
    def last_log_index(self) -> int:
        """The highest log index among them."""
        ends = [node.log.last.index for node in self.nodes if node.log]
        return max([*ends, *(node.status.commit for node in self.nodes if node.status)], default=0)

    @property
    def commit_index(self) -> int:
        """The highest commit index among them."""
        commits = [node.log.commit for node in self.nodes if node.log]
        return max([*commits, *(node.status.commit for node in self.nodes if node.status)], default=0)

    @property
    def wal_created_at(self) -> float | None:
        """When their oldest WAL was created, by the workstation's clock; None if no filesystem records it."""
        return min((n.made - (n.clock_offset or 0.0) for n in self.nodes if n.made is not None), default=None)

    @property
    def is_empty(self) -> bool:
        """Whether all of them are empty."""
        return all(Replica.from_node(node).is_empty for node in self.nodes)

    @property
    def client_write_count(self) -> int | None:
        """The highest number of client writes in any readable log."""
        return max((n.log.writes for n in self.nodes if n.log is not None and n.log.writes is not None), default=None)

    @property
    def has_v2_keys(self) -> bool:
        """Whether a log shows keys of the v2 store, which the revision does not count."""
        return any(node.log.has_v2_keys for node in self.nodes if node.log is not None)

    @property
    def is_revision_exact(self) -> bool:
        """Whether `highest_revision` is exact and not only a lower bound."""
        return self.is_empty or all(Replica.from_node(node).is_revision_exact for node in self.nodes)

    @property
    def furthest_replica(self) -> Replica:
        """The furthest positions that any of the nodes has reached."""
        return Replica(
            self.cluster_id, commit=self.commit_index, last=self.last_log_index, revision=self.highest_revision
        )

    def describe(self, *, cluster: bool = False, positions: bool = True) -> str:
        """Describe the history in one clause. `positions` are its last index and its commit index."""
        parts = [_("{names} (available)", names=self.host_names) if self.has_quorum else self.host_names]
        name = (
            _(" of cluster {member_id}", member_id=hex_id(self.cluster_id))
            if cluster and self.cluster_id is not None
            else ""
        )
        revision = (
            _("unknown")
            if self.highest_revision is None
            else f"{self.highest_revision:,}"
            if self.is_revision_exact
            else _("at least {revision:,}", revision=self.highest_revision)
        )
        parts.append(format_text("{}: revision {}", name, revision))
        if not any(node.log or node.status for node in self.nodes):
            parts.append(_(", no readable WAL"))
        elif positions:
            parts.append(
                _(
                    ", last index {index:,}, committed up to {commit:,}",
                    index=self.last_log_index,
                    commit=self.commit_index,
                )
            )
        if self.client_write_count:
            parts.append(
                ngettext(
                    ", {writes:,} write in the WAL",
                    ", {writes:,} writes in the WAL",
                    self.client_write_count,
                    writes=self.client_write_count,
                )
            )
        parts.append(_(", v2 keys (not compared)") if self.has_v2_keys else "")
        parts.append(_(", empty") if self.is_empty else "")
        parts.append(
            _(", created {time}", time=format_utc_timestamp(self.wal_created_at))
            if self.wal_created_at is not None
            else ""
        )
        return join_text("", parts)


def find_nodes_ahead_of_cluster(survey: Survey, discarded_hosts: Collection[str] = ()) -> tuple[NodeFacts, ...]:
    """Return the nodes without a quorum whose data has something that the serving cluster lacks.

    Member ids are ignored, because a manual reset or a replacement may have removed the members that have the data.
    `discarded_hosts` are hosts whose data the operator has agreed to discard. An empty node has nothing to lose, however long its
    log.
    """
    live = serving_nodes(survey)
    if not live:
        return ()
    clusters = {Replica.from_node(node).cluster_id for node in live}
    discarded_hosts = {
        *discarded_hosts,
        *(node.name for node in survey.nodes if Replica.from_node(node).is_empty_and_idle),
    }
    return tuple(
        node
        for node in survey.nodes
        if (not node.is_healthy or was_read_from_backup(node))
        and node.name not in discarded_hosts
        and Replica.from_node(node).cluster_id in {*clusters, None}
        and not did_reset_retain_all_writes(survey, node)
        and _has_data_cluster_lacks(survey, node, live)
    )


def find_recoveries_that_lost_writes(survey: Survey, nodes: Sequence[NodeFacts]) -> dict[str, ForkPoint]:
    """Return, by host, the recovery of the serving cluster that went on without that member's last writes.

    It is empty unless a record explains each of the nodes in that way: a cluster that began on wiped disks has none.
    """
    live = History(serving_nodes(survey))
    members = frozenset(member.id for each in live.nodes for member in each.members or ())
    if not members or live.is_empty or find_run_before_rebootstrap(survey):
        return {}
    forks = {}
    for node in nodes:
        fork = (
            None
            if node.is_healthy or was_read_from_backup(node)
            else find_reset_that_lost_writes(survey, node, members)
        )
        if fork is None or not fork.last or fork.cluster != live.cluster_id:
            return {}
        forks[node.name] = fork
    return forks


def best_node_ahead_of_cluster(survey: Survey) -> NodeFacts | None:
    """Return the node with the highest revision among those that have more than the serving cluster, or None.

    A node of another cluster counts by its revision alone: wiped members may have bootstrapped under a new cluster id.
    """
    live = History(serving_nodes(survey))
    if not live.nodes:
        return None
    ahead = list(find_nodes_ahead_of_cluster(survey, hosts_discarded_by_run(survey, find_open_run(survey))))
    for node in survey.nodes:
        replica = Replica.from_node(node)
        if (
            not node.is_healthy
            and replica.cluster_id != live.cluster_id
            and (replica.revision or 0) > (live.highest_revision or 0)
        ):
            ahead.append(node)
    readable = [node for node in ahead if Replica.from_node(node).has_revisions]
    return History(tuple(readable)).highest_revision_node if readable else None


def is_empty_but_diverged(survey: Survey, node: NodeFacts) -> bool:
    """Return whether an empty member has applied entries that the serving cluster does not have.

    It cannot be started as it is: the leader would overwrite those entries, and its database would skip their
    replacements.
    """
    live = serving_nodes(survey)
    if not live or not Replica.from_node(node).is_empty_and_idle:
        return False
    lead = compare_replicas(Replica.from_node(node), History(live).furthest_replica, by=By.KNOWN_COMMIT)
    return lead.is_ahead or any(have_diverged(node, other) for other in live)


def may_have_started_empty(node: NodeFacts) -> bool:
    """Return whether a healthy member may have started on an empty directory, and not from a restore or a bump.

    Each revision takes a log entry, so more revisions than entries were inherited. A restore also starts the log with a
    snapshot, at the index of its last member.

    Such a cluster is rarely at revision 1, because Kubernetes fills it with its defaults at once.
    """
    if node.status_if_healthy is None or node.status_if_healthy.revision > node.status_if_healthy.commit:
        return False
    return node.log is None or not 0 < node.log.snapshot.index <= len(node.log.configuration.voters)


def is_database_ahead_of_cluster(node: NodeFacts, revision: int, members: Iterable[Member]) -> bool:
    """Return whether a database with this revision and these members is ahead of a healthy member's cluster."""
    live = node.members or ()
    ids = {each.id for each in live}
    urls = [url for each in live for url in each.peer_urls]
    ours = any(each.id in ids or _has_peer_url(each, urls) for each in members)
    return ours and node.status_if_healthy is not None and revision > node.status_if_healthy.revision


def is_database_of_hosts(survey: Survey, members: Iterable[Member]) -> bool:
    """Return whether a database has a member at the peer URL of a host's etcd, or at the usual one of a host without."""
    urls: list[str] = []
    for node in survey.nodes:
        own = own_container(survey, node)
        urls += own.peer_urls if own is not None else [f"https://{node.host.address}:2380"]
    return any(_has_peer_url(each, urls) for each in members)


def _has_peer_url(member: Member, urls: Iterable[str]) -> bool:
    # A directory that etcd or etcdutl made without flags lists only the default URL, and was still meant for this host.
    endpoints = {peer_endpoint(url) for url in (*urls, "http://localhost:2380")}
    return not endpoints.isdisjoint(map(peer_endpoint, member.peer_urls))


def best_other_database(nodes: Iterable[NodeFacts]) -> tuple[NodeFacts, KeptData] | None:
    """Return the `other_data` with the highest revision, and its node. Data that the operator has given up does not count."""
    found = [(node, data) for node in nodes for data in node.other_data if f".{GIVEN_UP}/" not in data.part]
    return max(found, key=lambda pair: pair[1].revision or 0, default=None)


def is_cluster_result_of_run(survey: Survey) -> bool:
    """Return whether the available cluster is the result of one of our runs, which has shown what it gave up."""
    clusters = {status.cluster_id for status in survey.healthy_statuses}
    if any(each.cluster in clusters for each in list_restore_records(survey)):
        return True
    last, revision = (
        last_recovery_run_dir(survey),
        max((status.revision for status in survey.healthy_statuses), default=0),
    )
    return last is not None and last.proof is not None and revision >= last.proof.served_revision


def serving_nodes(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the healthy nodes, without any log or database that was read from a backup."""
    return tuple(
        replace(node, log=None, db=None) if was_read_from_backup(node) else node for node in survey.healthy_nodes
    )


def _has_data_cluster_lacks(survey: Survey, node: NodeFacts, live: Sequence[NodeFacts]) -> bool:
    """Return whether a node has committed data that the serving nodes lack, or belongs to another history."""
    serving = History(tuple(live))
    # A follower is probed after the cluster and may have advanced in between. A backup cannot have, and an empty cluster
    # has not: writes beside it are older than it is.
    predates_cluster = serving.is_empty and not Replica.from_node(node).is_empty
    slack = (
        FOLLOWER_SLACK
        if _is_current_follower(node, live) and not was_read_from_backup(node) and not predates_cluster
        else 0
    )
    disk, cluster = Replica.from_node_disk(node), Replica.from_node(live[0]).cluster_id
    served = revision_without_missed_bumps(
        survey.nodes, cluster, serving.furthest_replica.revision or 0, disk.revision or 0
    )
    if compare_replicas(
        disk,
        Replica.from_position(index=serving.furthest_replica.last, revision=served),
        by=_COMMITTED_DATA,
        slack=slack,
    ).is_ahead:
        return True
    # A second survey allows no slack: the cluster must by now have what the node had committed during the first.
    if _lacks_position(serving, *survey.decided.get(node.name, (0, 0))):
        return True
    member_ids = frozenset(member.id for each in live for member in each.members or ())
    if member_ids and find_reset_that_lost_writes(survey, node, member_ids) is not None:
        return True
    return any(have_diverged(node, other) for other in live)


def _lacks_position(serving: History, commit: int, revision: int) -> bool:
    position = Replica.from_position(index=commit, revision=revision)
    return compare_replicas(position, serving.furthest_replica, by=_COMMITTED_DATA).is_ahead


def has_cluster_caught_up(survey: Survey, name: str) -> bool:
    """Return whether the serving cluster has what that node had committed during the survey before."""
    return name in survey.decided and not _lacks_position(History(survey.healthy_nodes), *survey.decided[name])


def positions_of_nodes_maybe_ahead(survey: Survey) -> dict[str, tuple[int, int]]:
    """Return (commit, revision) by host for running, unhealthy members that appear to be ahead of the serving cluster.

    A follower may simply have advanced between the probes, so the caller surveys again with this as `Survey.decided`.
    """
    live = survey.healthy_nodes
    serving, clusters = History(live).furthest_replica, {Replica.from_node(node).cluster_id for node in live}
    found = {}
    for node in survey.nodes:
        if node.running_containers and not node.is_healthy and Replica.from_node(node).cluster_id in clusters:
            disk = Replica.from_node_disk(node)
            if compare_replicas(disk, serving, by=_COMMITTED_DATA).is_ahead:
                found[node.name] = (disk.commit or 0, disk.revision or 0)
    return found


def _is_current_follower(node: NodeFacts, live: Sequence[NodeFacts]) -> bool:
    """Return whether a node runs as a member of the serving cluster, in its current term."""
    runs = bool(node.running_containers)
    terms = {each.status.raft_term for each in live if each.status}
    member_ids = {member.id for each in live for member in each.members or ()}
    return runs and node.log is not None and node.log.last.term in terms and node.log.node_id in member_ids


def histories_of_host_groups(survey: Survey, host_groups: Iterable[Iterable[str]]) -> tuple[History, ...]:
    """Return one history per cluster, given each cluster's hosts."""
    return tuple(History(tuple(survey.node(name) for name in names)) for names in host_groups)


def group_nodes_by_history(survey: Survey) -> tuple[History, ...]:
    """Group the nodes that have a log so that no two in a group have diverged. Empty nodes form groups of their own."""
    groups: list[list[NodeFacts]] = []
    for node in survey.nodes:
        if node.log is None:
            continue
        home = next((group for group in groups if all(_have_same_history(node, other) for other in group)), None)
        if home is None:
            groups.append([node])
        else:
            home.append(node)
    return tuple(History(tuple(group)) for group in groups)


def _have_same_history(one: NodeFacts, other: NodeFacts) -> bool:
    return Replica.from_node(one).is_empty == Replica.from_node(other).is_empty and not have_diverged(one, other)


def hosts_discarded_for_survivor(survey: Survey, survivor: str | None) -> frozenset[str]:
    """Return the hosts of other clusters, if a member of a serving cluster was named as survivor."""
    chief = next((node for node in survey.healthy_nodes if node.name == survivor), None)
    if chief is None:
        return frozenset()
    return frozenset(
        node.name
        for node in survey.nodes
        # A node that has a leader may be serving clients, so naming a survivor is not enough to discard it.
        if Replica.from_node(node).cluster_id not in (None, Replica.from_node(chief).cluster_id)
        and (node.status is None or not node.status.leader_id)
    )


def best_history(sides: Sequence[History]) -> History | None:
    """Return the furthest history, by revision if all are known, else by commit index; None if the best two are level."""
    all_known = all(history.highest_revision is not None for history in sides)
    lowest = min((history.highest_revision or 0 for history in sides), default=0)

    def rank(history: History) -> tuple[bool, int, int, int]:
        revision = revision_without_missed_bumps(
            history.nodes, history.cluster_id, history.highest_revision or 0, lowest
        )
        return (not history.is_empty, revision if all_known else 0, history.commit_index, history.last_log_index)

    order = sorted(sides, key=rank, reverse=True)
    level = len(order) > 1 and rank(order[0]) == rank(order[1])
    # A few v2 heartbeats make a longer log than all the keys that the other side has.
    if len(order) > 1 and order[1].has_v2_keys and order[0].highest_revision == order[1].highest_revision:
        return None
    return None if level else order[0]


def has_best_history_begun_later(sides: Sequence[History]) -> bool:
    """Return whether the furthest side began empty after another that has data. Its revision then counts other writes.

    The time of a directory is only a sign, so this may choose words and no action.
    """
    best = best_history(sides)
    if best is None or best.wal_created_at is None:
        return False
    # A restore and a reset make a new directory too, but continue the revision.
    logs = [node.log for node in best.nodes if node.log is not None]
    if any(not log.has_full_history or log.restore_index or log.force_removed_voters for log in logs):
        return False
    others = [side.wal_created_at for side in sides if not side.is_empty]
    return any(began is not None and began + _CLOCK_SLACK < best.wal_created_at for began in others)


def choose_survivor_of_side(side: History) -> NodeFacts | None:
    """Return the node to name with `--survivor` to keep a side: a healthy one, else the voter with the latest WAL."""
    healthy = [node for node in side.nodes if node.is_healthy]
    voters = [
        (node.log.last, node)
        for node in side.nodes
        if node.log is not None and node.log.node_id in node.log.configuration_at_end.voters
    ]
    return healthy[0] if healthy else max(voters, key=lambda pair: pair[0], default=(None, None))[1]


def has_all_data_of_side(side: History, survivor: NodeFacts) -> bool:
    """Return whether a survivor has all that its side has. `--survivor` would otherwise skip a salvage or a fuller disk."""
    rest = (node for node in side.nodes if choose_survivor_of_side(History((node,))) is None)
    fuller = any((Replica.from_node(node).revision or 0) > (Replica.from_node(survivor).revision or 0) for node in rest)
    return survivor.is_healthy or not (fuller or survivor.damage)


def can_discard_other_side(survey: Survey, kept: History, other: History) -> bool:
    """Return whether `recover` may fence and replace the side `other` in order to keep `kept`.

    A side that has a leader may be someone else's cluster, of which the inventory lists a host by mistake. It counts as
    ours only if that leader and all its members are in the inventory, and the two sides claim a host in common, or it is
    a copy of the kept member whose `--initial-cluster` names that member's host.
    """
    if kept.is_empty and not other.is_empty:
        return False
    # The operator has decided one conflict, and has not been shown this second one.
    if any(map(is_data_given_up, survey.nodes)) and best_history((kept, other)) is other:
        return False
    leaders = {node.status.leader_id for node in other.nodes if node.status is not None} - {0}
    if not leaders or not leaders <= {member_id_of(node) for node in other.nodes}:
        return not leaders
    theirs = _hosts_in_membership(survey, other)
    if None in theirs:
        return False
    return bool(theirs & _hosts_in_membership(survey, kept)) or _is_copy_among_peers(survey, other, kept)


def _is_copy_among_peers(survey: Survey, side: History, kept: History) -> bool:
    """Return whether each etcd of a side runs as a member of `kept`, although it was set up as a peer of that member."""
    if not {member_id_of(node) for node in side.nodes} <= {member_id_of(node) for node in kept.nodes}:
        return False
    wanted = {address for node in kept.nodes for address in addresses_of(node)}
    for node in side.nodes:
        own = own_container(survey, node)
        peers = own.config.initial_cluster.values() if own is not None and own.config is not None else ()
        if not wanted & {host_of_url(url) for urls in peers for url in urls}:
            return False
    return True


def _hosts_in_membership(survey: Survey, side: History) -> set[str | None]:
    """Return a side's hosts and those of its members. None stands for a member outside the inventory."""
    claimed: set[str | None] = {node.name for node in side.nodes}
    for node in side.nodes:
        listed = node.members or (node.log.configuration_at_end.members if node.log is not None else ())
        for member in (each for each in listed if each.id != member_id_of(node)):
            named = {host_of_url(url) for url in member.peer_urls}
            claimed.add(next((each.name for each in survey.nodes if named & addresses_of(each)), None))
    return claimed


def is_data_given_up(node: NodeFacts) -> bool:
    """Return whether `hide_data_of_hosts` has hidden the node's data."""
    return node.log_problem is not None and node.log_problem.kind == GIVEN_UP


def hide_data_of_hosts(survey: Survey, hosts: Collection[str]) -> Survey:
    """Return the survey as if these hosts' data were unusable, so that a plan fences them, backs it up and replaces it."""
    if not hosts:
        return survey
    problem = Problem(GIVEN_UP, _("--survivor gives its data up"))

    def hide_node_data(node: NodeFacts) -> NodeFacts:
        silent = replace(node, status=None, status_problem=None, members=None, alarms=None, check=None, pair=None)
        return replace(silent, log=None, log_problem=problem, db=None, db_problem=problem)

    return replace(
        survey,
        nodes=tuple(hide_node_data(node) if node.name in hosts else node for node in survey.nodes),
        decided={name: at for name, at in survey.decided.items() if name not in hosts},
    )
