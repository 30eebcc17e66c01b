"""Findings about our own runs: open ones, interrupted undos, and the backups of closed ones."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Protocol

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.interrupted import has_undo_changed_hosts, list_idle_undos, list_unread_hosts
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.runs import ActiveRun, RunState, find_open_run, list_runs, run_by_id
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.result import Diagnosis, build_blocked_diagnosis
from fleetrecover.diagnosis.rules.instances import leftover_container_findings
from fleetrecover.facts import RESTORE, Survey
from fleetrecover.language import N_, RECOVER, Ours, _


class RunNamed(Protocol):
    """The part of an open run that `remedy_blocking_findings` needs."""

    @property
    def run(self) -> str:
        """The run's ID."""

    @property
    def cluster(self) -> str:
        """The cluster name under which the run was started."""


UNDO_INTERRUPTED = FindingType(
    "undo-open",
    Severity.ERROR,
    N_("the undo of run {run} was interrupted on {names}, so the old data is only partly restored"),
    N_("`{undo}` finishes it from any state; then check again"),
)

UNDO_MAY_HAVE_BEGUN = UNDO_INTERRUPTED.with_wording(
    N_("the undo of run {run} was interrupted, and may have moved data on {names}, which cannot be read"),
    N_(
        "make {names} readable, and check again: an undo that has not begun can be cancelled. Otherwise `{undo}` "
        "finishes it, and discards the writes since that run"
    ),
)

UNDO_WAITS_FOR_HOSTS = UNDO_MAY_HAVE_BEGUN.with_wording(
    UNDO_MAY_HAVE_BEGUN.message,
    N_("make {names} reachable, and check again. If they are off and stay off, `{cancel}` cancels the undo"),
)

# It degrades the cluster, because it may have left an API server stopped or a unit blocked.
UNDO_IDLE = FindingType(
    "undo-idle",
    Severity.WARNING,
    N_("the undo of run {run} was interrupted before it stopped a member"),
    N_("`{recover}` cancels it, and starts the dependents that it has stopped"),
    fixed_in_passing=True,
)


def interrupted_undo_finding(survey: Survey) -> Finding | None:
    """Return a finding if an undo was interrupted. Only that undo knows which data is where."""
    begun = {run.id: run.hosts_with_open_undo[-1] for run in list_runs(survey) if run.state is RunState.UNDOING}
    if not begun:
        return None
    run = max(begun)
    undo = Ours(("undo", run))
    unread = list_unread_hosts(survey)
    if unread and not has_undo_changed_hosts(survey, run_by_id(survey, run)):
        if not any(ssh_responds(survey.node(name)) for name in unread):
            cancel = replace(RECOVER, dead=tuple(unread))
            return UNDO_WAITS_FOR_HOSTS.build_finding(begun[run], run=run, names=", ".join(unread), cancel=cancel)
        return UNDO_MAY_HAVE_BEGUN.build_finding(begun[run], run=run, names=", ".join(unread), undo=undo)
    names = ", ".join(run_by_id(survey, run).hosts_with_open_undo)
    return UNDO_INTERRUPTED.build_finding(begun[run], run=run, names=names, undo=undo)


RUN_OPEN = FindingType(
    "run-open",
    Severity.WARNING,
    N_("run {run} ({survivor}started {started} UTC) is unfinished"),
    N_("{resume} finishes it; `{undo}` rolls it back"),
    fixed_in_passing=True,
)


def open_run_finding(run: ActiveRun, *, can_finish: bool = True, undoable: bool = True) -> Finding:
    """Return the finding for an open run. `can_finish` is false if it lacks its survivor, or there is no WAL at all."""
    resume = _("`{recover}`") if run.kind != RESTORE else _("the same `{snapshot_restore}` again")
    advice: str | None = None if undoable else _("{resume} finishes it", resume=resume)
    undo = Ours(("undo", run.run))
    if not can_finish:
        advice = _("`{undo}` rolls it back", undo=undo)
    survivor = _("survivor {survivor}, ", survivor=run.survivor) if run.survivor else ""
    started = run.started[:19].replace("T", " ")
    return RUN_OPEN.build_finding(
        None, run=run.run, survivor=survivor, started=started, resume=resume, undo=undo, advice=advice
    )


RUN_OBSOLETE = FindingType(
    "outgrown-run",
    Severity.WARNING,
    N_("quorum is lost again: run {run} reset {node} and added voters, and some of those are now dead"),
    N_("a new run recovers from the current data, including the writes made since"),
)


RESTORE_IDLE = FindingType(
    "restore-idle",
    Severity.INFO,
    N_("run {run} began to restore a snapshot, and has stopped nothing"),
    N_("to resume it, run the same `{snapshot_restore}` again; to remove its files, `{undo}`"),
    degrades=False,
)


def stale_run_findings(survey: Survey) -> list[Finding]:
    """Report undos and restores that have stopped no member, and runs whose new cluster has lost its quorum again."""
    found = [UNDO_IDLE.build_finding(None, run=each.id) for each in list_idle_undos(survey)]
    for each in list_runs(survey):
        if any(run_dir.is_withdrawn for __, run_dir in each.dirs):
            found.append(RESTORE_IDLE.build_finding(None, run=each.id, undo=Ours(("undo", each.id))))
        elif each.is_stale:  # only those are stale on every node
            run, manifest = each.id, each.manifests[0]
            found.append(RUN_OBSOLETE.build_finding(manifest.survivor, run=run))
    return found


RESTORE_OPEN = FindingType(
    "restore-open",
    Severity.ERROR,
    N_("run {run} is restoring a snapshot on {hosts}"),
    N_("to finish it, run the same `{snapshot_restore}` again; to roll it back, `{undo}`"),
)

RESTORE_MOVED_DATA = RESTORE_OPEN.with_wording(N_("run {run} is restoring a snapshot on {hosts} and has moved data"))


def _open_restore_finding(run: ActiveRun | None) -> Finding | None:
    # The restore has stopped the services that depend on etcd, or blocked its units. Only the restore knows which ones
    # to start again, so nothing but finishing or undoing it is safe.
    if run is None or run.kind != RESTORE:
        return None
    return (RESTORE_MOVED_DATA if run.has_moved_data else RESTORE_OPEN).build_finding(
        None, run=run.run, hosts=", ".join(run.nodes), undo=Ours(("undo", run.run))
    )


def block_if_restore_is_open(
    run: ActiveRun | None, known: tuple[ClusterMember, ...], found: list[Finding]
) -> Diagnosis | None:
    """Return a blocked diagnosis if the open run is a snapshot restore."""
    cause = _open_restore_finding(run)
    return build_blocked_diagnosis(cause, known, None, found, run) if cause is not None else None


BACKUPS_REMAIN = FindingType(
    "kept-data",
    Severity.INFO,
    N_("{runs} {what} on {names}"),
    N_("once the cluster is healthy and you no longer need the backups: `{clean}`"),
    degrades=False,
    meaning=N_("the backups of a closed run are still on the nodes"),
)


def remaining_backup_findings(survey: Survey) -> Iterator[Finding]:
    """Yield one note for the backups of all closed runs."""
    kept = [(node.name, run_dir) for run in list_runs(survey) for node, run_dir in run.removable_backups]
    runs = sorted({run_dir.run for __, run_dir in kept})
    if not runs:
        return
    names = ", ".join(node.name for node in survey.nodes if node.name in dict(kept))
    size = sum(run_dir.bytes + run_dir.elsewhere_bytes for __, run_dir in kept) / 1e6
    # The run that an undo has started is a part of the undone run, and `runs` does not list it.
    listed = sorted({run.undoes or run.id for run in list_runs(survey) if run.id in runs})
    who = (
        _("run {runs} left", runs=listed[0]) if len(listed) == 1 else _("{count} finished runs left", count=len(listed))
    )
    word = runs[0] if len(runs) == 1 else "--finished"
    what = _("{size:,.0f} MB of backups", size=size) if size >= 1 else _("less than 1 MB of files")
    yield BACKUPS_REMAIN.build_finding(None, runs=who, what=what, names=names, clean=Ours(("clean", word)))


def describe_open_restore(run: ActiveRun) -> tuple[str, str] | None:
    """Return the message and the advice for a run that is a snapshot restore, or None for any other run."""
    finding = _open_restore_finding(run)
    return (finding.message, finding.advice) if finding is not None else None


def _other_runs_container_findings(survey: Survey) -> list[Finding]:
    run = find_open_run(survey)
    return leftover_container_findings(survey, run.run if run is not None else None)


RULES: tuple[Rule, ...] = (stale_run_findings, _other_runs_container_findings)
