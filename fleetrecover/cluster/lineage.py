"""Where resets and restores forked the cluster's history, and what the serving cluster inherited across them.

Revisions and indexes are comparable only up to a reset. Later writes reuse the same numbers and replace nothing that
was lost.

A restore starts a new cluster, often with bumped revisions, so no position is comparable across it. Each restore
therefore records its snapshot's position and the cluster it created (`facts.Restored`), and the chain of these records
leads back from the serving cluster.
"""

import posixpath
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace

from fleetrecover.cluster.bumps import count_skipped_revisions
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import EMPTY_REVISION, By, Comparison, Order, Replica, compare_replicas
from fleetrecover.cluster.run_data import has_data_for_undo_to_move, is_reset_copy_installed
from fleetrecover.cluster.runs import Run, list_runs, run_by_id
from fleetrecover.etcd.log import Log, TermRun
from fleetrecover.etcd.seed import CAMPAIGNS, MARGIN
from fleetrecover.facts import RESET, KeptData, NodeFacts, Proof, Restored, RunDir, Survey
from fleetrecover.language import _, format_text, ngettext
from fleetrecover.shell.schedule import BUMP_STEP
from fleetrecover.util.timestamps import parse_iso_timestamp


@dataclass(frozen=True)
class BackupLead:
    """How far a run's backups are ahead of the serving cluster.

    `where` names the backup that is furthest ahead. `unknown` lists those that could not be compared, with the reasons.
    `v2_hosts` have a backup with v2 keys that a restore has dropped.
    """

    revisions: int = 0
    entries: int = 0
    where: str = ""
    unknown: tuple[str, ...] = ()
    _: KW_ONLY
    v2_hosts: tuple[str, ...] = ()

    @property
    def count(self) -> int:
        """The lead in revisions, or in log entries if there is none in revisions."""
        return self.revisions or self.entries

    @property
    def count_with_unit(self) -> str:
        if self.revisions:
            return ngettext("{number} revision", "{number} revisions", self.count, number=self.count)
        return ngettext("{number} log entry", "{number} log entries", self.count, number=self.count)


def compare_backups_with_cluster(survey: Survey, run: str, *, originals_only: bool = False) -> BackupLead:
    """Compare all backups of a run, or only the original data, with the serving cluster."""
    best = BackupLead()
    unknown: list[str] = []
    v2_hosts: list[str] = []
    for node, data in list_run_backups(survey, run):
        if (originals_only and not is_original_data(data)) or _is_unused_seed(survey, run, data):
            continue
        found = _compare_backup_with_cluster(survey, run, data)
        # Only a restore leads to another cluster id, and etcd's snapshot has no v2 store.
        if data.has_v2_keys and all(status.cluster_id != data.cluster_id for status in survey.healthy_statuses):
            v2_hosts.append(node.name)
        if _is_lead_a_bump(data, found):
            found = _compare_without_revisions(data, found)
        reason = (
            found.reason if found.order is Order.UNKNOWN else _describe_unmatched_backup_keys(survey, run, data, found)
        )
        if reason or found.order is Order.UNKNOWN:
            unknown.append(format_text("{}: {}: {}", node.name, data.part, reason))
        if (found.revisions, found.entries) > (best.revisions, best.entries):
            best = BackupLead(
                found.revisions, found.entries, _("{subject} on {hosts}", subject=data.part, hosts=node.name)
            )
    # Revisions show no key that a database lost, and only the backups' WALs would have it.
    if any(manifest.unverified for manifest in run_by_id(survey, run).manifests) and list_run_backups(survey, run):
        unknown.append(_("run {run} recovered from a database that could not be verified", run=run))
    return replace(best, unknown=tuple(unknown), v2_hosts=tuple(dict.fromkeys(v2_hosts)))


def _is_lead_a_bump(data: KeptData, lead: Comparison) -> bool:
    """Return whether a lead cannot be a number of writes, because each of those takes a log entry.

    The backup then has a bump that was undone. The run that made the bump may have been cleaned, and its record with it.
    """
    return lead.revisions > max(data.index or data.applied or 0, BUMP_STEP // 2)


def _compare_without_revisions(data: KeptData, lead: Comparison) -> Comparison:
    """Compare a backup whose revision says nothing about its writes. Its keys and its log must both show no loss."""
    if data.unmatched == 0 and data.differs is None and not _has_unapplied_writes(data):
        return Comparison(Order.AHEAD, entries=lead.entries) if lead.entries else Comparison(Order.BEHIND)
    reason = _("its revision was raised, and its latest writes could not be found in the running cluster")
    return Comparison(Order.UNKNOWN, reason=reason)


def has_cluster_lost_backed_up_data(survey: Survey, run: str) -> bool:
    """Return whether an original backup is ahead of the serving cluster, and no recorded recovery or restore explains it."""
    cluster = survey.healthy_statuses[0].cluster_id
    was_restored = any(each.cluster == cluster for each in list_restore_records(survey))
    for __, data in list_run_backups(survey, run):
        if not is_original_data(data) or not _compare_backup_with_cluster(survey, run, data).is_ahead:
            continue
        forks = _list_fork_points_for_run(survey, run, data.cluster_id)
        has_missed_recovery = any(fork._separates_backup_from_cluster(run, data) for fork in forks)
        has_missed_restore = was_restored and data.cluster_id != cluster
        if not has_missed_recovery and not has_missed_restore:
            return True
    return False


def _is_unused_seed(survey: Survey, run: str, data: KeptData) -> bool:
    """Return whether a backup is the run's own raised copy, on a host that failed before it got any entry of the new term."""
    own = next((fork for fork in list_fork_points(survey, data.cluster_id) if fork.run == run and fork.stands), None)
    if own is None or not own.bump or not _was_left_by_unfinished_join(data):
        return False
    return (data.revision or 0) >= own.revision + own.bump and 0 < (data.term or 0) < own.term


def _compare_backup_with_cluster(survey: Survey, run: str, data: KeptData) -> Comparison:
    """Compare one backup of a run with the serving cluster. An UNKNOWN result has a reason."""
    serving = survey.healthy_statuses
    if not data.has_known_position:
        return Comparison(Order.UNKNOWN, reason=data.problem or _("it was not probed"))
    if serving and data.cluster_id not in (None, serving[0].cluster_id):
        return compare_across_restores(survey, data)
    shared = _last_position_shared_with(survey, run, data) if serving else Replica.from_position(index=0, revision=0)
    if isinstance(shared, Comparison):
        return shared
    # Entries after the last client write are elections and membership changes, which are no loss.
    commit = data.commit or 0
    commit = commit if data.written is None else min(commit, data.written)
    # A power cut leaves the commit index behind the acknowledged writes.
    # test_a_write_beyond_the_survivors_log_counts_whatever_the_commit_index_says
    if find_fork_that_lost_writes(survey, run, data) is not None:
        commit = data.written or 0
    # A backup of which only the log or only the database is readable is judged by that part.
    backup = Replica.from_position(
        index=commit, revision=(data.revision or 0) - _bump_applied_to_backup(survey, run, data)
    )
    return compare_replicas(
        backup, shared, by=By.REVISION | By.COMMIT if serving and data.cluster_id is not None else By.REVISION
    )


def find_fork_that_lost_writes(survey: Survey, run: str, data: KeptData) -> ForkPoint | None:
    """Return the recovery whose survivor's log lacks a client write of this backup, if its record shows that."""
    if (
        not survey.healthy_statuses
        or data.cluster_id != survey.healthy_statuses[0].cluster_id
        or _was_removed_by_undo(data)
    ):
        return None
    forks = (
        fork
        for fork in _list_fork_points_for_run(survey, run, data.cluster_id)
        if fork._separates_backup_from_cluster(run, data)
    )
    first = next(forks, None)
    return first if first is not None and first.ends_before_entry(data.term or 0, data.written or 0) else None


def _describe_unmatched_backup_keys(survey: Survey, run: str, data: KeptData, lead: Comparison) -> str:
    """Return why a backup's keys do not bear out `lead`, which compares positions only; empty if they do."""
    if data.contradicted and not lead.is_ahead:
        return _("it has writes that the running cluster never had")
    is_matched = data.unmatched == 0 and not _has_unapplied_writes(data)
    # Clients overwrite and delete keys, and a compaction leaves no trace of that. So other keys are to be expected in a
    # backup that the cluster descends from. test_keys_that_clients_changed_after_a_recovery_do_not_block_clean
    if is_matched or not survey.healthy_statuses or _is_backup_in_same_lineage(survey, run, data):
        return ""
    if not data.unmatched:
        return _("it may have missed a recovery, and its latest writes could not be found in the running cluster")
    return ngettext(
        "it may have missed a recovery, and has at least {count:,} key that the running cluster lacks or has with another "
        "value",
        "it may have missed a recovery, and has at least {count:,} keys that the running cluster lacks or has with other "
        "values",
        data.unmatched,
        count=data.unmatched,
    )


def _has_unapplied_writes(data: KeptData) -> bool:
    """Return whether the backup's WAL has client writes that its database does not show."""
    return data.applied is not None and (data.written or 0) > data.applied


@dataclass(frozen=True)
class _Ancestor:
    """A state from which the serving cluster is known to descend. `index` and `term` are 0 if they are unknown."""

    revision: int
    index: int
    term: int
    voters: frozenset[int]


def _is_backup_in_same_lineage(survey: Survey, run: str, data: KeptData) -> bool:
    """Return whether no recovery separates a backup from the state with which its position is compared.

    The record of such a recovery may have been cleaned, and one that was made by hand has none. But each leaves a mark.
    """
    ancestor = _find_ancestor_for_backup(survey, run, data)
    if ancestor is None:
        return False
    # Every revision takes a log entry, unless it was raised.
    entries = (ancestor.index or max(status.commit for status in survey.healthy_statuses)) - (
        data.applied or data.commit or 0
    )
    was_raised = data.revision is not None and ancestor.revision - data.revision > max(0, entries)
    was_recovered = data.term is not None and ancestor.term - data.term >= MARGIN
    lost_quorum = len(data.voters - ancestor.voters) > len(data.voters) // 2
    return not (was_raised or was_recovered or lost_quorum)


def _find_ancestor_for_backup(survey: Survey, run: str, data: KeptData) -> _Ancestor | None:
    """Return the earliest recorded state that can vouch for a backup, or else the serving cluster. None if none can."""
    itself = _Ancestor(data.revision or 0, data.applied or 0, data.term or 0, data.voters)
    cluster = survey.healthy_statuses[0].cluster_id if data.cluster_id is None else data.cluster_id
    forks = _list_fork_points_for_run(survey, run, cluster)
    if _was_removed_by_undo(data) and any(fork.run == run for fork in forks):
        return itself  # it began at this run's reset, and its lead is counted from there
    inherited = _inherited_positions_by_voters(survey)
    if cluster == survey.healthy_statuses[0].cluster_id:
        voters, (revision, index) = next(iter(inherited.items()))
        latest = _Ancestor(revision, index, max(status.raft_term for status in survey.healthy_statuses), voters)
        forks = tuple(fork for fork in forks if fork._separates_backup_from_cluster(run, data))
    elif data.voters in inherited:
        latest = _Ancestor(*inherited[data.voters], 0, data.voters)
        forks = tuple(
            fork for fork in forks if fork._separates_backup_from_cluster(run, data) and fork.revision < latest.revision
        )
        if any((data.revision or 0) > fork.revision for fork in forks):
            return None  # a lead across a restore is counted from the snapshot, which hides this one
    else:
        return itself  # a restore created its cluster, and its lead is counted from that start
    return _ancestor_at_fork(survey, run, data, forks[0], latest.voters) if forks else latest


def _ancestor_at_fork(
    survey: Survey, run: str, data: KeptData, fork: ForkPoint, voters: frozenset[int]
) -> _Ancestor | None:
    """Return the data that a reset started from, if its record can vouch for a backup. `voters` are those after it."""
    index = fork.index
    if fork.run == run:
        survivor = run_by_id(survey, run).survivor
        for node, source in list_run_backups(survey, run):
            if node.name == survivor and is_original_data(source):
                index, voters = index or source.index or 0, source.voters or voters
        if index and _has_unapplied_writes(data) and min(data.written or 0, data.commit or 0) > index > fork.index:
            return None  # only its WAL is ahead, and the record has no index to count that from
    elif fork.run < run:
        # Only a repair can be cleaned before an older run. Any other must not rely on a record that goes first.
        if run_by_id(survey, run).kind != Remedy.REPAIR or (_has_unapplied_writes(data) and not index):
            return None
        voters = data.voters if fork.survivor in data.voters else voters
    return _Ancestor(fork.revision, index, fork.ended, voters)


def _bump_applied_to_backup(survey: Survey, run: str, data: KeptData) -> int:
    """Return by how much the run had raised the revision of data that its undo took out."""
    proofs = (run_dir.reset_proof for node in survey.nodes if (run_dir := node.run_dir(run)) is not None)
    proof = next(filter(None, proofs), None)
    return (
        proof.bump
        if proof is not None and _was_removed_by_undo(data) and (data.revision or 0) >= proof.served_revision
        else 0
    )


def _last_position_shared_with(survey: Survey, run: str, data: KeptData) -> Replica | Comparison:
    """Return the serving cluster cut off at the resets that separate it from a backup, or UNKNOWN if there is no such point."""
    serving = survey.healthy_statuses
    forks = _list_fork_points_for_run(survey, run, serving[0].cluster_id)
    # Data that an undo took out has the writes of the reset's survivor and then its own, so it forks at that reset.
    own = next((fork for fork in forks if fork.run == run), None) if _was_removed_by_undo(data) else None
    term = data.term if own is None else own.ended or data.term
    if reason := _describe_why_incomparable(survey, run, data, own, term):
        return Comparison(Order.UNKNOWN, reason=reason)
    revision = max(status.revision for status in serving)
    commit = max(status.commit for status in serving)
    for fork in forks:
        if fork is own or fork._separates_backup_from_cluster(run, replace(data, term=term)):
            if fork.lacks_writes_of_term(term) and not (fork.last and data.terms and data.written):
                reason = _(
                    "run {run} recovered from another member, and this data had advanced without that member",
                    run=fork.run,
                )
                return Comparison(Order.UNKNOWN, reason=reason)
            # Writes made after the fork reuse the same revisions and indexes, and replace nothing that was lost there.
            revision, commit = min(revision, fork.revision), min(commit, fork.last_shared_index(data.terms) or commit)
    # A survivor that was cut off as the leader has its own writes at the revisions of the first lost ones.
    lost_at = find_fork_that_lost_writes(survey, run, data)
    survivors_own = lost_at.last - lost_at.last_shared_index(data.terms) if lost_at else 0
    if data.differs is not None and data.differs <= revision - survivors_own:  # a fork that no recorded reset explains
        return Comparison(
            Order.UNKNOWN,
            reason=_("the running cluster has a different write at revision {revision}", revision=data.differs),
        )
    return Replica.from_position(index=commit, revision=revision)


def _describe_why_incomparable(
    survey: Survey, run: str, data: KeptData, own: ForkPoint | None, term: int | None
) -> str | None:
    """Return why the recorded fork points do not describe how a backup relates to the serving cluster; None if they do."""
    # Data from an unfinished join already follows this run's reset, so that reset does not separate it from the cluster.
    unrecorded = [
        name
        for name in resets_without_fork_point(survey)
        if name > run or (name == run and not _was_left_by_unfinished_join(data))
    ]
    if _was_removed_by_undo(data) and own is None and run_by_id(survey, run).was_reset_planned:
        unrecorded.append(run)
    if unrecorded:
        return _("the data that run {unrecorded} recovered from is no longer known", unrecorded=min(unrecorded))
    if (
        own is None
        and _was_last_write_overwritten(survey, data)
        and find_fork_that_lost_writes(survey, run, data) is None
    ):
        return _("the running cluster has different data at this copy's last write")
    if (since := find_run_before_rebootstrap(survey)) is not None:
        return _("the running cluster was bootstrapped again under the same IDs after run {since}", since=since)
    if (term or 0) > max(status.raft_term for status in survey.healthy_statuses):
        return _("it has entries of a later Raft term than the running cluster has reached")
    return None


def _was_last_write_overwritten(survey: Survey, data: KeptData) -> bool:
    """Return whether a serving log has another term at the backup's last committed write, which proves an earlier fork.

    An equal term proves nothing, because a newly bootstrapped cluster counts terms and indexes from the start again.
    """
    at = data.written
    if not at or data.term is None or at > (data.commit or 0):
        return False
    terms = (node.log.term_at(at) for node in survey.healthy_nodes if node.log is not None)
    return any(term not in (None, data.term) for term in terms)


def _was_left_by_unfinished_join(data: KeptData) -> bool:
    """Return whether the backup was left by an unfinished join of the run."""
    return posixpath.basename(data.part).startswith("discarded")


def _was_removed_by_undo(data: KeptData) -> bool:
    """Return whether the run had put the data in place and an undo took it out."""
    return posixpath.basename(data.part).startswith("withdrawn")


def list_run_backups(survey: Survey, run: str) -> list[tuple[NodeFacts, KeptData]]:
    """Return all backups of a run with their nodes. A directory that was not inspected counts as one unknown backup."""
    found: list[tuple[NodeFacts, KeptData]] = []
    for node, run_dir in run_by_id(survey, run).dirs:
        if run_dir.kept is None and (run_dir.original or run_dir.discarded or run_dir.withdrawn or run_dir.work):
            found.append((node, KeptData(run_dir.path)))
        found += [(node, data) for data in run_dir.kept or ()]
    return found


def highest_original_revision(survey: Survey, run: str) -> int:
    """Return the highest revision among the run's readable backups of the data from before it, or 0."""
    return max((data.revision or 0 for __, data in list_run_backups(survey, run) if is_original_data(data)), default=0)


def is_original_data(data: KeptData) -> bool:
    """Return whether the backup is the data that was in place before the run."""
    return data.part.endswith("/original")


@dataclass(frozen=True)
class ForkPoint:
    """The position from which a run has reset a cluster. `index`, `ended`, `last` and `term` are 0 if they were not recorded.

    The survivor's log ended in the term `ended`, at the index `last`. `index` is `last`, or in an older record of a reseed
    the end of the removals after it. `term` is the first one of the new log. `stands`: the reset was not undone. `began` is
    in seconds since the epoch. `survivor` is a member id, and `bump` what the run added to the revision. `seeded` is the
    index at which the logs of a reseed ended when they were installed.
    """

    run: str
    cluster: int
    revision: int
    index: int
    ended: int
    term: int
    stands: bool
    began: float | None
    survivor: int = 0
    bump: int = 0
    _: KW_ONLY
    last: int = 0
    seeded: int = 0

    def _separates_backup_from_cluster(self, run: str, data: KeptData) -> bool:
        """Return whether this reset stands between the serving cluster and a backup that `run` made."""
        # A member that came back after an earlier run is still in a term, or at a revision, from before it.
        has_old_term = 0 < (data.term or 0) < max(self.term, self.ended + 1)
        has_old_revision = bool(self.bump) and EMPTY_REVISION < (data.revision or 0) < self.revision + self.bump
        is_later = self.run > run or (self.run == run and not _was_left_by_unfinished_join(data))
        return self.stands and (is_later or has_old_term or has_old_revision)

    def has_same_log_as(self, earlier: ForkPoint) -> bool:
        """Return whether this reset started from the same log as an earlier one, whose cluster never had a leader."""
        is_same_log = bool(self.last) and (self.ended, self.last) == (earlier.ended, earlier.last)
        # A reseed that raises the revision pads the log with empty entries, in a term below the one that it starts in.
        is_padded_log = bool(earlier.bump) and (self.ended, self.last) == (earlier.term - CAMPAIGNS, earlier.seeded)
        return self.stands and earlier.run < self.run and (is_same_log or is_padded_log)

    def lacks_writes_of_term(self, term: int | None) -> bool:
        """Return whether a write in that term is missing from the reset, because it came after the survivor's last term."""
        return bool(self.ended) and term is not None and term > self.ended

    def ends_before_entry(self, term: int, index: int) -> bool:
        """Return whether the survivor's log is known to end before an entry. Raft would discard one of an earlier term."""
        return bool(self.last and index) and (term, index) > (self.ended, self.last)

    def last_shared_index(self, terms: Sequence[TermRun]) -> int:
        """Return the index up to which a log with these terms can agree with the survivor's.

        A leader that was cut off has entries at the end of its log which the others have replaced in a later term.
        """
        return min([self.index, *(each.first - 1 for each in terms if self.lacks_writes_of_term(each.term))])

    def compare_node_data(self, node: NodeFacts) -> Comparison:
        """Compare the data of a member that missed the reset with the data that the reset started from."""
        if node.log is not None and self.lacks_writes_of_term(last_written_term(node.log)):
            return Comparison(Order.DIVERGED)
        if node.log is not None and self.ends_before_entry(last_written_term(node.log), node.log.last_write or 0):
            return Comparison(Order.AHEAD, entries=(node.log.last_write or 0) - self.last)
        return compare_replicas(
            Replica.from_node_disk(node), Replica.from_position(revision=self.revision), by=By.REVISION
        )


def list_fork_points(survey: Survey, cluster: int | None) -> tuple[ForkPoint, ...]:
    """Return the recorded fork points of a cluster, one per run, oldest first."""
    found: dict[str, ForkPoint] = {}
    for reset_dir in (run_dir for run in list_runs(survey) for run_dir in _run_dirs_of_reset(run)):
        proof = reset_dir.reset_proof
        if proof is not None and proof.cluster_id == cluster:
            stands = not (reset_dir.undone or reset_dir.undoing)
            began = parse_iso_timestamp(reset_dir.manifest.started) if reset_dir.manifest is not None else None
            found[reset_dir.run] = _fork_point_from_proof(reset_dir.run, proof, stands=stands, began=began)
    return tuple(found[run] for run in sorted(found))


def _fork_point_from_proof(run: str, proof: Proof, *, stands: bool, began: float | None) -> ForkPoint:
    return ForkPoint(
        run=run,
        cluster=proof.cluster_id,
        revision=proof.revision,
        index=proof.last or proof.index,
        ended=proof.ended,
        term=proof.term,
        stands=stands,
        began=began,
        survivor=proof.member_id,
        bump=proof.bump,
        last=proof.last,
        seeded=proof.index,
    )


def _list_fork_points_for_run(survey: Survey, run: str, cluster: int | None) -> tuple[ForkPoint, ...]:
    """Return `list_fork_points`, and those that only this run's manifest still has, because their own run was cleaned.

    One that the run has repeated is left out: the run's own record says the same of its backups, and is cleaned with them.
    """
    found = {fork.run: fork for fork in list_fork_points(survey, cluster)}
    for manifest in run_by_id(survey, run).manifests:
        for earlier, proof in manifest.missed:
            if proof.cluster_id == cluster:
                found.setdefault(earlier, _fork_point_from_proof(earlier, proof, stands=True, began=None))
    own = found.get(run)
    return tuple(found[each] for each in sorted(found) if own is None or not own.has_same_log_as(found[each]))


def resets_without_fork_point(survey: Survey) -> frozenset[str]:
    """Return the finished resets whose fork point is unknown, because the survivor's record is gone."""
    return frozenset(
        run.id
        for run in list_runs(survey)
        if any(run_dir.finished for run_dir in _run_dirs_of_reset(run))
        and all(run_dir.reset_proof is None for run_dir in _run_dirs_of_reset(run))
        and not any(run_dir.manifest and run_dir.manifest.survivor == node.name for node, run_dir in run.dirs)
    )


def _run_dirs_of_reset(run: Run) -> list[RunDir]:
    return [run_dir for _, run_dir in run.dirs if run_dir.manifest is not None and run_dir.manifest.kind == RESET]


def find_reset_that_lost_writes(survey: Survey, node: NodeFacts, member_ids: frozenset[int]) -> ForkPoint | None:
    """Return the reset that lost writes which this former member has, if any. `member_ids` are the ids of the current members."""
    if node.log is None or node.db is None or node.log.node_id in member_ids:
        return None
    fork = _first_missed_reset(survey, node)
    return fork if fork is not None and not fork.compare_node_data(node).is_same_or_behind else None


def did_reset_retain_all_writes(survey: Survey, node: NodeFacts) -> bool:
    """Return whether a reset that this member missed kept all of its client writes."""
    log, db = node.log, node.db
    if log is None or db is None or log.last_write is None:
        return False
    first, term = _first_missed_reset(survey, node), last_written_term(log)
    if first is None or not first.ended or first.ended - term >= MARGIN:  # it had already forked at an earlier recovery
        return False
    # Without the survivor's last index, the database's revision speaks for the log only if it has applied the last write.
    if log.last_write > db.consistent_index and not (term == first.ended and first.last):
        return False
    return first.compare_node_data(node).is_same_or_behind


def _first_missed_reset(survey: Survey, node: NodeFacts) -> ForkPoint | None:
    """Return the first reset that this member missed. Later resets say nothing about its data.

    A node that took part has the run's directory. One that joined afterwards has a newer WAL, or a log that records
    the reset.
    """
    assert node.log is not None
    last = max((run_dir.run for run_dir in node.run_dirs), default="")
    made = None if node.made is None else node.made - (node.clock_offset or 0.0)
    for each in list_fork_points(survey, node.log.cluster_id):
        # The forced removals in a log may be those of an earlier recovery, so a recorded term takes precedence.
        records_it = bool(node.log.force_removed_voters) and not (each.last and each.term)
        after = (made is not None and each.began is not None and made >= each.began) or records_it
        if each.stands and each.run > last and not after and not 0 < each.term <= node.log.last.term:
            return each
    return None


def last_written_term(log: Log) -> int:
    """Return the term of the last client write if the log shows it, else the log's last term."""
    return (log.term_at(log.last_write) if log.last_write else None) or log.last.term


def find_run_before_rebootstrap(survey: Survey) -> str | None:
    """Return the run from whose reset the serving cluster cannot descend, because terms and revisions never decrease.

    The cluster id does not show this: RKE restores snapshots under the old ids, and so does a bootstrap on a wiped
    disk.
    """
    if not survey.healthy_statuses:
        return None
    term = max(status.raft_term for status in survey.healthy_statuses)
    revision = max(status.revision for status in survey.healthy_statuses)
    standing = [each for each in list_fork_points(survey, survey.healthy_statuses[0].cluster_id) if each.stands]
    for each in standing:
        # A later recovery raises the term again. Its survivor's last term shows what the term was before, unless both
        # runs started from the same position: then no leader was elected between them.
        since = [x for x in standing if x.run > each.run and (x.ended, x.revision) != (each.ended, each.revision)]
        lowest = min([term, *(later.ended for later in since if later.ended and not later.has_same_log_as(each))])
        if max(each.term, each.ended) > lowest or each.revision > revision:
            return each.run
    return None


Position = tuple[int, int]
"""A revision and the index of the last write, or a lead in both."""


def list_restore_records(survey: Survey, *, standing: bool = True) -> Iterator[Restored]:
    """Yield the records of restores; with `standing`, only of those that finished and were not undone."""
    for node in survey.nodes:
        for run_dir in node.run_dirs:
            stands = run_dir.finished and not (run_dir.undone or run_dir.undoing)
            if run_dir.manifest is not None and run_dir.manifest.restored is not None and (stands or not standing):
                yield run_dir.manifest.restored


def revision_bump_of_restore(survey: Survey) -> int:
    """Return by how much a restore has bumped the serving cluster's revisions."""
    clusters = {status.cluster_id for status in survey.healthy_statuses}
    return next((each.raised for each in list_restore_records(survey) if each.cluster in clusters), 0)


def compare_across_restores(survey: Survey, data: KeptData) -> Comparison:
    """Compare a backup of another cluster with as much of that cluster as restores have carried into the serving one."""
    backup = Replica.from_position(index=data.written or 0, revision=data.revision or 0)
    if not backup.has_revisions and not data.written:
        return Comparison(Order.BEHIND)
    by, carried, voters = By.REVISION | By.COMMIT, _inherited_positions_by_voters(survey), data.voters
    origin = next(
        (each for each in list_restore_records(survey, standing=False) if each.cluster == data.cluster_id), None
    )
    if voters not in carried and origin is not None:
        # The backup's cluster came from a restore. Its log starts with one entry per member, and anything later is its own.
        start = Replica.from_position(index=len(origin.members), revision=origin.revision + origin.raised)
        if (own_writes := compare_replicas(backup, start, by=by)).is_ahead:
            return _subtract_skipped_revisions(survey, data, own_writes)
        backup, voters = Replica.from_position(index=origin.index, revision=origin.revision), frozenset(origin.voters)
        # It is only the snapshot, whose cluster may have had members replaced since. A member's id belongs to one cluster.
        voters = voters if voters in carried else next((each for each in carried if each & voters), voters)
    if voters not in carried:
        return Comparison(Order.UNKNOWN, reason=_("it belongs to a different cluster than the running one"))
    revision, index = carried[voters]
    lead = compare_replicas(backup, Replica.from_position(index=index, revision=revision), by=by)
    return _subtract_skipped_revisions(survey, data, lead) if backup.revision == data.revision else lead


def _subtract_skipped_revisions(survey: Survey, data: KeptData, lead: Comparison) -> Comparison:
    """Return a backup's lead without the revisions that recoveries of its cluster have skipped."""
    high = data.revision or 0
    return replace(
        lead,
        revisions=lead.revisions - count_skipped_revisions(survey.nodes, data.cluster_id, high - lead.revisions, high),
    )


def _inherited_positions_by_voters(survey: Survey) -> dict[frozenset[int], Position]:
    """Return how much of each ancestor cluster the serving one contains, keyed by the ancestor's voters."""
    status = max(survey.healthy_statuses, key=lambda each: each.revision, default=None)
    if status is None:
        return {}
    listed = next((node.members for node in survey.healthy_nodes if node.members is not None), None) or ()
    found = {frozenset(each.id for each in listed if not each.is_learner): (status.revision, status.commit)}
    notes = list(list_restore_records(survey))
    note = next((each for each in notes if each.cluster == status.cluster_id), None)
    while note is not None and (voters := frozenset(note.voters)) not in found:
        found[voters] = (note.revision, note.index)
        note = next((each for each in notes if frozenset(each.members) == voters), None)
    return found


@dataclass(frozen=True)
class UndoChange:
    """The `revisions` and log `entries` that an undo loses; None if unknown.

    `gains` is the number of revisions by which the data that it restores is ahead of the current data.
    """

    revisions: int | None
    entries: int | None = None
    gains: int = 0


def estimate_undo_loss_and_gain(survey: Survey, run: str, kind: str, todo: Sequence[NodeFacts]) -> UndoChange:
    """Return what the undo of a reset or repair loses and regains. `todo` are the nodes that it acts on."""
    moving = [
        node for node in todo if (run_dir := node.run_dir(run)) is not None and has_data_for_undo_to_move(node, run_dir)
    ]
    if not moving:
        return UndoChange(0)
    after = _highest_revision_after_undo(survey, run, moving)
    if kind == "reset":
        return _count_writes_since_reset(survey, run, moving, after)
    stays = [node for node in survey.healthy_nodes if node not in moving]
    if not stays and not any(node.data is None or node.data.has_member for node in moving):
        return UndoChange(0)  # the run backed the data up and put nothing in its place
    now = _highest_current_revision(stays or moving)
    if stays:
        return UndoChange(0, 0, _count_revisions_gained(after, now))
    lost = None if now is None or after is None else max(0, now - after)
    return UndoChange(lost, None, _count_revisions_gained(after, now))


def _count_writes_since_reset(survey: Survey, run: str, moving: Sequence[NodeFacts], after: int | None) -> UndoChange:
    """Return what was written since the reset was verified; 0 if the survivor never became available."""
    name = next((manifest.survivor for manifest in run_by_id(survey, run).manifests if manifest.kind == "reset"), "")
    survivor = survey.accessible_node(name)
    run_dir = survivor.run_dir(run) if survivor is not None else None
    if survivor is None or run_dir is None:
        return UndoChange(None)  # only the survivor records the revision to count from
    if run_dir.proof is None:
        return _undo_loss_without_proof(run_dir)
    if _was_cluster_replaced(survey, run_dir.proof):
        return UndoChange(None)
    members = _members_of_reset_cluster(survey, survivor, run)
    if not members:
        return _undo_loss_without_members(survivor, run, moving)
    now = _revision_without_bump(members, run_dir.proof)
    revisions = None if now is None else max(0, now - run_dir.proof.revision)
    return UndoChange(revisions, _count_entries_since_backup(members, run_dir), _count_revisions_gained(after, now))


def _undo_loss_without_proof(run_dir: RunDir) -> UndoChange:
    """A copy that was never verified was never started. But an undo moves the proof away, and joiners may have writes."""
    return UndoChange(None if run_dir.undoing or run_dir.undone else 0)


def _was_cluster_replaced(survey: Survey, proof: Proof) -> bool:
    """Return whether another cluster has started since the reset. Its revisions cannot be compared with the proof's."""
    has_other_id = any(status.cluster_id != proof.cluster_id for status in survey.healthy_statuses)
    return has_other_id or bool(find_run_before_rebootstrap(survey))


def _undo_loss_without_members(survivor: NodeFacts, run: str, moving: Sequence[NodeFacts]) -> UndoChange:
    """No member of the reset cluster can be read. Its writes are unknown if any host still has data from it."""
    if survivor.has_member_data and is_reset_copy_installed(survivor, run):
        return UndoChange(None)
    others = [node for node in moving if node is not survivor and node.has_member_data]
    return UndoChange(None if _has_run_replaced_data(others, run) else 0)


def _revision_without_bump(members: Sequence[NodeFacts], proof: Proof) -> int | None:
    """Return the members' highest revision, less the revisions that the bump skipped: those are not writes."""
    revision = _highest_current_revision(members)
    if revision is not None and revision >= proof.served_revision:
        return revision - proof.bump
    return revision


def _count_entries_since_backup(members: Sequence[NodeFacts], run_dir: RunDir) -> int | None:
    """Return how far the members' logs reach beyond the survivor's backup; None if that is unreadable."""
    original = next(filter(is_original_data, run_dir.kept or ()), None)
    if original is None or original.index is None:
        return None
    last = original.index
    for node in members:
        if node.status_if_healthy:
            last = max(last, node.status_if_healthy.commit)
        elif node.log:
            last = max(last, node.log.last.index)
    return last - original.index


def _has_run_replaced_data(nodes: Iterable[NodeFacts], run: str) -> bool:
    return any(run_dir.original or run_dir.no_data for node in nodes if (run_dir := node.run_dir(run)) is not None)


def _members_of_reset_cluster(survey: Survey, survivor: NodeFacts, run: str) -> list[NodeFacts]:
    """Return the members of the reset cluster: the healthy ones, else those in the survivor's log."""
    live = list(survey.healthy_nodes)
    if live:
        return live
    if not is_reset_copy_installed(survivor, run) or survivor.log is None:
        return []
    ids = {member.id for member in survivor.log.configuration_at_end.members} | {survivor.log.node_id}
    return [node for node in survey.nodes if node.has_member_data and node.log is not None and node.log.node_id in ids]


def _highest_current_revision(nodes: Iterable[NodeFacts]) -> int | None:
    """Return the highest revision in service or in place on these nodes; None if one of them cannot be read."""
    found: list[int] = []
    for node in nodes:
        if node.status_if_healthy is not None:
            found.append(node.status_if_healthy.revision)
        elif not node.has_member_data:
            continue
        elif node.db is None:
            return None
        else:
            found.append(node.db.revision)
    return max(found, default=None)


def _highest_revision_after_undo(survey: Survey, run: str, moving: Sequence[NodeFacts]) -> int | None:
    """Return the highest revision on any disk after the undo; None if none is known."""
    found: list[int] = []
    for node in survey.nodes:
        run_dir = node.run_dir(run)
        if node in moving:
            found += [
                d.revision
                for d in (run_dir.kept or () if run_dir else ())
                if is_original_data(d) and d.revision is not None
            ]
        elif node.status_if_healthy is not None:
            found.append(node.status_if_healthy.revision)
        elif node.db is not None and node.has_member_data:
            found.append(node.db.revision)
    return max(found, default=None)


def _count_revisions_gained(after: int | None, now: int | None) -> int:
    return max(0, after - now) if after is not None and now is not None else 0
