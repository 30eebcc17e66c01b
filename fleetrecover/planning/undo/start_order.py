"""Decide which members may start after an undo, and which starts first."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field

from fleetrecover.cluster.instances import instance_noun_for
from fleetrecover.cluster.lineage import is_original_data
from fleetrecover.cluster.members import group_differing_members, quorum
from fleetrecover.cluster.replica import EMPTY_REVISION, By, Replica, compare_replicas
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.runs import Run, run_by_id
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.language import _


@dataclass(frozen=True)
class StartOrder:
    """The host to start first, if the order matters, and why the hosts in `not_these` are not started.

    The hosts in `last` start after all others. With `holds`, every member stays stopped, most without a reason of their own.
    """

    first: str | None = None
    not_these: Mapping[str, str] = field(default_factory=dict)
    _: KW_ONLY
    voters: int = field(default=0, compare=False)  # in the data of `first`; 0 if unknown
    last: frozenset[str] = frozenset()
    holds: bool = False
    held_indexes: Mapping[str, int | None] = field(default_factory=dict)  # `RunDir.held_index`, by host

    def leads(self, host: str) -> bool:
        """Return whether other members wait for this one's start."""
        return host not in self.last if self.last else host == self.first


def decide_start_order(survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts]) -> StartOrder:
    """Decide which members start after an undo, so that no quorum can form without the committed data."""
    disks = {node.name: _data_after_undo(node, run) for node in survey.nodes if node.is_accessible}
    stopped = _reasons_never_to_start(survey, run, nodes_to_undo, disks)
    running = {node.name for node in survey.nodes if node.running_containers and not _has_data_to_move(node, run)}
    ranking = _rank_disks(disks, running)
    if ranking is None:
        return StartOrder(None, stopped)
    against_all = _reason_against_any_start(survey, run, ranking)
    if against_all is not None:
        return StartOrder(None, {node.name: against_all for node in nodes_to_undo} | stopped)
    for node in nodes_to_undo:
        reason = _reason_against_start(node.name, ranking)
        if reason is not None:
            stopped[node.name] = reason
    # A starting member exits if a running peer's hash differs, so one that differed would keep the others from starting.
    agreeing = find_agreeing_old_members(run_by_id(survey, run), ranking.readable[ranking.best].voters)
    last = frozenset(name for name, disk in ranking.readable.items() if agreeing and disk.member_id not in agreeing)
    return StartOrder(ranking.best, stopped, voters=len(ranking.readable[ranking.best].voters), last=last)


def hold_all_members(survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts], order: StartOrder) -> StartOrder:
    """Return the order in which no member starts."""
    disks = {node.name: _data_after_undo(node, run) for node in nodes_to_undo}
    # An empty member's disk may yet be exchanged for the real one, whose longer WAL would not show a quorum.
    indexes = {name: disk.index for name, disk in disks.items() if disk and Replica.from_backup(disk).has_revisions}
    reasons = {name: order.not_these.get(name, "") for name in disks}
    return StartOrder(None, reasons, voters=order.voters, holds=True, held_indexes=indexes)


def find_agreeing_old_members(restore: Run, voters: Collection[int]) -> frozenset[int] | None:
    """Return the majority with one hash, if the members' contents differed when the restore began; else None.

    It is empty if no hash had a majority.
    """
    hashes = next((each.restored.old_hashes for each in restore.manifests if each.restored is not None), ())
    groups = group_differing_members(hashes)
    if not groups:
        return None
    largest = max(groups, key=len)
    return frozenset(largest if len(largest) >= quorum(len(voters) or len(hashes)) else ())


@dataclass(frozen=True)
class _Ranking:
    """How the hosts' data after an undo compares with that of `best`, which has the most committed entries."""

    readable: Mapping[str, KeptData]
    best: str
    empty: frozenset[str]  # no data at all
    wiped: frozenset[str]  # data without a write
    behind: frozenset[str]

    @property
    def is_best_outvoted(self) -> bool:
        """Whether the hosts that lack committed entries could form a quorum."""
        voters = self.readable[self.best].voters
        return bool(voters) and len(self.empty | self.wiped | self.behind) >= quorum(len(voters))


def _has_data_to_move(node: NodeFacts, run: str) -> bool:
    run_dir = node.run_dir(run)
    return run_dir is not None and has_data_for_undo_to_move(node, run_dir)


def _rank_disks(disks: Mapping[str, KeptData | None], running: Collection[str]) -> _Ranking | None:
    """Compare the hosts' data. Return None if no WAL is readable. etcd is writing to the data of the `running` hosts."""
    readable = {name: disk for name, disk in disks.items() if disk is not None and disk.commit is not None}
    if not readable:
        return None
    best = max(readable, key=lambda name: _disk_progress_key(readable[name]))
    wiped = _hosts_bootstrapped_empty(readable)
    # The WALs of running members were read at different moments, so the one that was read last looks ahead. They are
    # compared only with data at rest (`test_a_cluster_that_served_before_a_command_serves_after_either_way_out`).
    best_at_rest = max(
        (disk for name, disk in readable.items() if name not in running), key=_disk_progress_key, default=None
    )
    behind = set()
    for name in readable.keys() - wiped:
        other = best_at_rest if name in running else readable[best]
        if other is None:
            continue
        lead = compare_replicas(Replica.from_backup(other), Replica.from_backup(readable[name]), by=By.COMMIT)
        if not lead.is_same_or_behind:
            behind.add(name)
    empty = frozenset(name for name, disk in disks.items() if disk is None)
    return _Ranking(readable, best, empty, wiped, frozenset(behind))


def _disk_progress_key(disk: KeptData) -> tuple[bool, int, int]:
    """Return the sort key of a disk. Writes come first, because elections alone raise the commit index too."""
    return Replica.from_backup(disk).has_revisions, disk.commit or 0, disk.revision or 0


def _reason_against_any_start(survey: Survey, run: str, ranking: _Ranking) -> str | None:
    """Members that keep serving without the best data have a leader, which would overwrite any member that starts."""
    lacking = []
    for node in survey.healthy_nodes:
        if not _has_data_to_move(node, run) and node.name in ranking.behind | ranking.wiped:
            lacking.append(node.name)
    if not lacking:
        return None
    return _(
        "{hosts} would keep serving without the writes of {best}, and it would follow them. Its restart policy is "
        "disabled. `{diagnose}` shows both sides",
        hosts=", ".join(lacking),
        best=ranking.best,
    )


def _reason_against_start(host: str, ranking: _Ranking) -> str | None:
    """Return the first reason why a host with data must stay stopped, or None if it may start."""
    best = ranking.best
    # A minority that is behind is normal. If such members could form a quorum, one of them has lost data.
    if host in ranking.behind and ranking.is_best_outvoted:
        return _(
            "its WAL ends before the commit index of {best}, and it could form a quorum without those entries. Its "
            "restart policy is disabled. `{diagnose}` shows both sides",
            best=best,
        )
    # It may have the only copy of its side's writes.
    if _would_be_overwritten(ranking.readable.get(host), ranking.readable[best]):
        return _(
            "its data has diverged from that of {best}, which would overwrite it. Its restart policy is disabled. "
            "`{diagnose}` shows both sides",
            best=best,
        )
    # It would vote without the entries that it once acknowledged.
    if host in ranking.wiped:
        reason = _(
            "it has no writes, unlike {best}, and would vote for any other member. Its restart policy is disabled. ",
            best=best,
        )
        return _("{reason}`{plain_recover}` adds it back", reason=reason)
    return None


def _reasons_never_to_start(
    survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts], disks: Mapping[str, KeptData | None]
) -> dict[str, str]:
    """Return why a host must stay stopped whatever the others have: it has no data, or has --force-new-cluster."""
    held = {
        node.name: _(
            "it had no data before the run, and would bootstrap an empty cluster. Its restart policy is disabled. "
            "`{plain_recover}` adds it back"
        )
        for node in nodes_to_undo
        if disks.get(node.name) is None
    }
    held |= {
        node.name: _(
            "its {noun} has --force-new-cluster, so starting it would remove every other member. Its restart policy is "
            "disabled. `{plain_recover}` adds it back",
            noun=instance_noun_for(survey, node),
        )
        for node in nodes_to_undo
        if node.name not in held and _would_force_new_cluster(node, run, disks.get(node.name))
    }
    return held


def _hosts_bootstrapped_empty(disks: Mapping[str, KeptData]) -> frozenset[str]:
    """Return the hosts whose data has no write although another's has. Elections alone may have made their logs as long."""
    written = any(Replica.from_backup(disk).has_revisions for disk in disks.values())
    return frozenset(name for name, disk in disks.items() if written and disk.revision == EMPTY_REVISION)


def _would_be_overwritten(disk: KeptData | None, best: KeptData) -> bool:
    """Return whether the data has writes of another history, and its member would follow the cluster of `best`."""
    if disk is None or disk.differs is None or best.differs is not None or disk.cluster_id != best.cluster_id:
        return False
    return disk.voters & best.voters > {disk.member_id}  # a member that was reset alone accepts no other


def _would_force_new_cluster(node: NodeFacts, run: str, disk: KeptData | None) -> bool:
    """Return whether an instance that ran before has --force-new-cluster, on data that may list other members."""
    run_dir = node.run_dir(run)
    forced = run_dir is not None and any(c.forced and c.id in run_dir.ran for c in node.containers)
    return forced and (disk is None or disk.member_id is None or disk.voters != {disk.member_id})


def _data_after_undo(node: NodeFacts, run: str) -> KeptData | None:
    """Return the data that a node will have after the undo, or None. Unreadable data counts as present, with unknown
    values.
    """
    run_dir = node.run_dir(run)
    if run_dir is not None and run_dir.original:
        return next((data for data in run_dir.kept or () if is_original_data(data)), KeptData(run_dir.path))
    if run_dir is not None and run_dir.no_data:
        return None
    if node.data is None:
        return KeptData(_("its data directory, which could not be inspected"))
    if not node.data.has_member:
        return None
    log = node.log
    if log is None:
        return KeptData(node.data.path, node.db.revision if node.db else None)
    voters = log.configuration_at_end.voters
    revision = node.db.revision if node.db else None
    return KeptData(
        part=node.data.path,
        revision=revision,
        index=log.last.index,
        commit=log.commit,
        cluster_id=log.cluster_id,
        member_id=log.node_id,
        voters=voters,
    )
