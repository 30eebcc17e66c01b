"""Name the backup that a refused undo offers in its place, to be restored like a snapshot."""

import posixpath
from collections.abc import Sequence

from fleetrecover.cluster.lineage import is_original_data, list_run_backups
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.runs import run_by_id
from fleetrecover.diagnosis.advice import restore_own_database_advice
from fleetrecover.facts import RESTORE, KeptData, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.next_steps import Advice, NextStep, as_advice
from fleetrecover.planning.undo.start_order import find_agreeing_old_members

Backup = tuple[NodeFacts, KeptData]

_UNAPPLIED = _(
    "The backups' WALs have entries that this database has not applied. A restore leaves them out, although some may "
    "have been acknowledged."
)


def restore_backup_advice(survey: Survey, run: str, *, are_all_seen: bool = False) -> Advice:
    """Return how to go back to the data from before a run. `are_all_seen`: no unread host can have another backup."""
    if run_by_id(survey, run).kind != RESTORE:
        return as_advice(_restore_survivor_backup_advice(survey, run))
    backups = [(node, data) for node, data in list_run_backups(survey, run) if is_original_data(data)]
    # The servers would exit on such a backup, because they have the restored cluster's certificates again.
    refounded = {node.name for node, run_dir in run_by_id(survey, run).dirs if run_dir.server_files}
    backups = [(node, data) for node, data in backups if node.name not in refounded]
    if refounded and not backups:
        return as_advice(
            _("keep the restored cluster. Its backup is of another cluster, whose certificates only an undo puts back")
        )
    originals = [data for __, data in backups]
    fit = _select_fit_backups(survey, run, backups, are_all_seen=are_all_seen)
    if not fit:
        return _list_backups_advice(backups)
    node, data = min(fit, key=lambda backup: _lacks_logged_writes(backup[1], originals))
    step = _(
        "to go back to the old data with a raised revision, and lose the writes since the restore: {command}",
        command=restore_own_database_advice(node, "--replace-living", where=data.part),
    )
    return Advice(facts=(_UNAPPLIED,) if _lacks_logged_writes(data, originals) else (), steps=(NextStep(step),))


def _restore_survivor_backup_advice(survey: Survey, run: str) -> str:
    kept = [(node, run_dir) for node, run_dir in run_by_id(survey, run).dirs if run_dir.original]
    if not kept:
        return _("`{verify}` checks the cluster")
    survivors = (each for each in kept if each[1].manifest is not None and each[1].manifest.survivor == each[0].name)
    node, run_dir = next(survivors, kept[0])
    return _(
        "`{verify}` checks the cluster. To return every member to the data that {best} had before that run, and lose "
        "all later writes: {line}",
        best=node.name,
        line=restore_own_database_advice(node, "--replace-living", where=posixpath.join(run_dir.path, "original")),
    )


def _select_fit_backups(survey: Survey, run: str, backups: Sequence[Backup], *, are_all_seen: bool) -> list[Backup]:
    """Return the backups with the highest revision that a majority of the old members confirms."""
    originals = [data for __, data in backups]
    agreeing = find_agreeing_old_members(
        run_by_id(survey, run), max((each.voters for each in originals), key=len, default=())
    )
    if agreeing is None:
        highest = max((data.revision or 0 for data in originals), default=0)
        latest = [(node, data) for node, data in backups if data.revision == highest and not data.problem]
        return [(node, data) for node, data in latest if _has_majority(data, originals, are_all_seen=are_all_seen)]
    # The contents differed, so equal revisions prove nothing.
    confirmed = [(node, data) for node, data in backups if data.member_id in agreeing]
    highest = max((data.revision or 0 for __, data in confirmed), default=0)
    return [(node, data) for node, data in confirmed if data.revision == highest and not data.problem]


def _has_majority(backup: KeptData, originals: Sequence[KeptData], *, are_all_seen: bool) -> bool:
    """Return whether a majority of the old voters is in step with this backup.

    If `are_all_seen`, it is also enough that all backups are: fewer than a majority may have survived until the restore.
    """
    peers = [other for other in originals if other.cluster_id == backup.cluster_id]
    in_step = {other.member_id for other in peers if _are_revisions_in_step(backup, other)} & backup.voters
    return len(in_step) >= quorum(len(backup.voters)) or (are_all_seen and len(in_step) == len(originals))


def _are_revisions_in_step(backup: KeptData, other: KeptData) -> bool:
    """Return whether the two have the same revision, or `other` lacks one for each entry that it has not applied.

    Members stop at different moments. One that has skipped or repeated a write is out of step with the others.
    """
    if backup.revision is None or other.revision is None:
        return False
    if backup.written is None or other.written is None:
        return backup.revision == other.revision
    return backup.revision - other.revision in (0, _last_applied_write(backup) - _last_applied_write(other))


def _last_applied_write(backup: KeptData) -> int:
    """Return the highest index at which the database can have a client's write."""
    written = backup.written or 0
    return written if backup.applied is None else min(written, backup.applied)


def _lacks_logged_writes(backup: KeptData, originals: Sequence[KeptData]) -> bool:
    """Return whether a WAL has a client's entry that the database lacks. The leader stops last, and logs some in vain."""
    peers = (other for other in originals if other.cluster_id == backup.cluster_id)
    return backup.applied is not None and any((other.written or 0) > backup.applied for other in peers)


def _list_backups_advice(backups: Sequence[Backup]) -> Advice:
    """Return one alternative for each readable backup, the highest revision first."""
    readable = [(node, data) for node, data in backups if data.revision is not None]
    if not readable:
        return as_advice(_("no backup can be read. `{snapshot_list}` shows what else can be restored"))
    steps = [NextStep(_("choose a backup yourself, because no majority of the old members confirms the latest"))]
    for node, data in sorted(readable, key=lambda backup: -(backup[1].revision or 0)):
        command = restore_own_database_advice(node, "--replace-living", where=data.part)
        sentence = _(
            "{node} has revision {revision}: {command}", node=node.name, revision=data.revision, command=command
        )
        steps.append(NextStep(sentence, is_alternative=True))
    return as_advice(*steps)
