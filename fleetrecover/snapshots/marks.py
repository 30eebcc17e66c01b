"""Mark the snapshots that have data which a restore or a recovery gives up, so that retention keeps them.

Both raise the revision, after which a comparison with the live cluster no longer shows that a snapshot is ahead.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from fleetrecover.apply.events import Events
from fleetrecover.cluster.bumps import bump_proofs_in_effect
from fleetrecover.cluster.instances import own_instance_name
from fleetrecover.cluster.lineage import highest_original_revision
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import run_by_id, run_paths
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import CommandFailed, RemoteError
from fleetrecover.facts import Survey
from fleetrecover.language import _
from fleetrecover.model import Host, Transport
from fleetrecover.next_steps import NO_ADVICE, Advice
from fleetrecover.planning.restore.inputs import ChosenSnapshot
from fleetrecover.remote import fan_out
from fleetrecover.shell.schedule import (
    PREFIX,
    LostRevisions,
    SchedulePaths,
    mark_snapshots,
    narrow_marks,
    record_installed_data,
)
from fleetrecover.shell.snapshots import glance_at_snapshot_dir
from fleetrecover.snapshots.copies import SnapshotRow
from fleetrecover.snapshots.findings import SNAPSHOT_AHEAD
from fleetrecover.snapshots.kept import GivenUp, describe_coming_moves, keep_marked_snapshots
from fleetrecover.snapshots.schedule import ScheduleRow, run_action_or_raise
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.reader import NodeReader

_RECORD = "marks"
"""The file in a restore's directory that has the marks which it added."""


@dataclass(frozen=True)
class Marks:
    """The marks of all nodes. They go by name, so they also cover a copy on another node or in the bucket.

    `recorded` comes from the runs' directories. It covers the runs of earlier releases, until those are cleaned.
    """

    by_name: Mapping[str, Sequence[LostRevisions]] = field(default_factory=dict)
    recorded: Sequence[LostRevisions] = ()

    def is_ahead(self, row: SnapshotRow) -> bool:
        """Return whether the snapshot has revisions that the cluster has given up."""
        marked = [lost for name in row.names for lost in self.by_name.get(name, ())]
        return any((row.first_copy.revision or 0) in lost for lost in (*marked, *self.recorded))


def collect_marks(survey: Survey, schedules: Sequence[ScheduleRow]) -> Marks:
    """Return the marks that were read with the schedules, and those that follow from the survey."""
    by_name: dict[str, list[LostRevisions]] = {}
    for row in schedules:
        for name, lost in row.status.marks if row.status is not None else ():
            by_name.setdefault(name, []).append(lost)
    manifests = [run_dir.manifest for node in survey.nodes for run_dir in node.run_dirs if not run_dir.undone]
    restores = {manifest.restored for manifest in manifests if manifest and manifest.restored}
    recorded = [LostRevisions(each.revision, each.revision + each.raised) for each in restores]
    recorded += _list_skipped_revisions(survey)
    # After a wipe the cluster passes through such a range again, and its new snapshots must still expire.
    live = max((status.revision for status in survey.healthy_statuses), default=0)
    return Marks(by_name, [lost for lost in recorded if lost.high <= live])


def _list_skipped_revisions(survey: Survey) -> list[LostRevisions]:
    """Return the revisions that recoveries of the available cluster have skipped."""
    cluster = next((status.cluster_id for status in survey.healthy_statuses), None)
    return [LostRevisions(each.revision, each.served_revision) for each in bump_proofs_in_effect(survey.nodes, cluster)]


def list_revisions_lost_by_restore(chosen: ChosenSnapshot) -> list[LostRevisions]:
    """Return the revisions above the restored one, and those below it in files that were written later."""
    # Its last Leases are a little older than the snapshot, and than the other hosts' files of the same round.
    since = max(chosen.taken or 0, chosen.named_at or 0)
    return [LostRevisions(chosen.revision), LostRevisions(0, chosen.revision, since=int(since))]


def mark_snapshots_ahead_of_restore(
    survey: Survey, transport: Transport, events: Events, chosen: ChosenSnapshot, *, run: str = ""
) -> None:
    """Mark the snapshots with a higher revision than the restored one, and those of a cluster that was wiped after it.

    The marks are also recorded in the directory of `run`, for its undo.
    """
    lost = list_revisions_lost_by_restore(chosen)
    _mark_on_hosts(survey, transport, events, [node.host for node in survey.nodes if node.reachable], lost, run)


def release_marks_of_undone_restore(survey: Survey, transport: Transport, events: Events, run: str) -> None:
    """Let the snapshots expire again whose data the undo has brought back. `survey` has read the run's backups.

    A snapshot that is ahead of the old data too, as of a cluster that was wiped, stays marked.
    test_after_an_undo_only_a_snapshot_ahead_of_the_old_data_stays_marked
    """
    revision = highest_original_revision(survey, run)
    paths = SchedulePaths(survey.fleet.etcd.snapshots)

    def release_on_host(host: Host) -> None:
        record = run_paths(survey.node(host.name), run).path_of(_RECORD)
        run_action_or_raise(transport, host, narrow_marks(paths, record, revision))

    hosts = [node.host for node, __ in run_by_id(survey, run).dirs if node.is_accessible]
    for name, result in fan_out(hosts, release_on_host).items():
        if isinstance(result, RemoteError):
            events.note(_("{node}: its snapshots stay marked as ahead: {reason}", node=name, reason=result.reason))


def describe_moves_of_recovery(
    survey: Survey, transport: Transport, cache: ReadCache, diagnosis: Diagnosis, options: RecoverOptions
) -> tuple[str, ...]:
    """Return the note for the plan of a recovery that raises the revision, if it will move snapshots."""
    # The diagnosis has compared the snapshots with the best data, so only another survivor needs a second look.
    is_any_ahead = any(finding.code == SNAPSHOT_AHEAD.code for finding in diagnosis.findings)
    if diagnosis.choice is None or not (is_any_ahead or options.survivor):
        return ()
    survivor = survey.node(diagnosis.choice.survivor)
    known = survivor.status or survivor.db
    return describe_coming_moves(survey, transport, cache, GivenUp([LostRevisions(known.revision if known else 0)]))


def mark_snapshots_ahead_of_recovery(
    survey: Survey, transport: Transport, events: Events, run: str, *, cache: ReadCache | None = None
) -> Advice:
    """Mark and keep the snapshots that are ahead of the survivor, and return what the run's ending says of them.

    `survey` shows the recovered cluster. A recovery that can have lost nothing has no bump. Earlier bumps count too,
    because a host that rejoins in this run may have been off then.
    """
    _record_data_installed_by_run(survey, transport, events, run)
    lost = _list_skipped_revisions(survey)
    if not lost:
        return NO_ADVICE
    hosts = [node.host for node in survey.healthy_nodes if node.run_dir(run)]
    marked = _mark_on_hosts(survey, transport, events, hosts, lost)
    if all(name.startswith(PREFIX) for name in marked):  # the schedule reads the marks
        return NO_ADVICE
    return keep_marked_snapshots(survey, transport, cache or ReadCache(), run, GivenUp(lost))


def _record_data_installed_by_run(survey: Survey, transport: Transport, events: Events, run: str) -> None:
    """Keep the schedules from taking a reseed for a wipe. They cannot tell by the run's directory, which `clean` deletes."""
    paths = SchedulePaths(survey.fleet.etcd.snapshots)
    actions = {}
    for node in survey.nodes:
        run_dir = node.run_dir(run)
        # A run that has only started a member must not hide that it was wiped.
        is_installed = run_dir is not None and (run_dir.original or run_dir.no_data or bool(run_dir.discarded))
        if is_installed and node.is_accessible and node.data is not None:
            actions[node.host] = record_installed_data(paths, own_instance_name(survey, node), node.data.real)
    for name, result in fan_out(
        list(actions), lambda host: run_action_or_raise(transport, host, actions[host])
    ).items():
        if isinstance(result, RemoteError):
            events.note(
                _(
                    "{node}: its snapshot schedule may take this recovery for a wipe: {reason}",
                    node=name,
                    reason=result.reason,
                )
            )


def _mark_on_hosts(
    survey: Survey,
    transport: Transport,
    events: Events,
    hosts: Sequence[Host],
    lost: Sequence[LostRevisions],
    run: str = "",
) -> list[str]:
    """Write the marks, and return the names of the hosts' files. A failure is reported, but must not keep a cluster down."""
    paths = SchedulePaths(survey.fleet.etcd.snapshots)

    def mark_on_host(host: Host) -> list[str]:
        listing = glance_at_snapshot_dir(paths.snapshots)  # it fails early on a dead mount
        node = survey.node(host.name)
        record = run_paths(node, run).path_of(_RECORD) if run and node.is_accessible else ""
        marking = mark_snapshots(paths, own_instance_name(survey, node), lost, record=record).command
        listed, marked = transport.batch(host, [listing.command, replace(marking, after_good=True)])
        directory = NodeReader(host, transport).parse(listing, listed)
        if not marked.ok:
            reason = marked.error_text[-300:] or _("exit code {exit_code}", exit_code=marked.exit_code)
            raise CommandFailed(host.name, reason, exit_code=marked.exit_code)
        return [file.name for file in directory.files]

    names: list[str] = []
    for name, result in fan_out(hosts, mark_on_host).items():
        if not isinstance(result, RemoteError):
            names += result
        else:
            events.note(
                _(
                    "{node}: its snapshots could not be marked, so those with newer data may expire: {reason}",
                    node=name,
                    reason=result.reason,
                )
            )
    return names
