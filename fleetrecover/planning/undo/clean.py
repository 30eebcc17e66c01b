"""Plan `clean`, and refuse it where a backup has data that the cluster lacks."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.lineage import compare_backups_with_cluster
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import can_undo, list_runs, run_by_id, run_kind_of, run_paths_and_data_dir
from fleetrecover.diagnosis.data_advice import restore_newer_backup_advice
from fleetrecover.errors import Refused
from fleetrecover.facts import Survey
from fleetrecover.language import Ours, _, format_text, join_text
from fleetrecover.language.message import format_bullet_list
from fleetrecover.planning.undo.cancel import plan_cancel_idle_undos
from fleetrecover.planning.undo.planner import why_unreachable
from fleetrecover.steps import RemoveKept, RemoveRun, Stage, Step, build_stage
from fleetrecover.util.run_names import short_run_id


@dataclass(frozen=True)
class AcceptedLoss:
    """The value of --accept-loss: up to `most` revisions or entries, or a loss of `unknown` size."""

    most: int = 0
    unknown: bool = False

    @property
    def cli_argument(self) -> str:
        """The value as it is typed."""
        return ",".join([str(self.most)] * bool(self.most) + ["unknown"] * self.unknown)


def refuse_any_unaccepted_loss(survey: Survey, runs: Sequence[str], accepted_loss: AcceptedLoss) -> None:
    """Raise Refused if `refuse_unaccepted_loss` refuses any of the runs. It shows each loss, and one command to accept all."""
    refusals = _runs_with_unaccepted_loss(survey, runs, accepted_loss)
    if not refusals:
        return
    most = max(compare_backups_with_cluster(survey, run).count for run in runs)
    needed = AcceptedLoss(most, unknown=bool(_runs_with_unaccepted_loss(survey, runs, AcceptedLoss(most))))
    losses = format_bullet_list(describe_losses(survey, runs), _("nothing was removed"))
    raise Refused(
        _("deleting these backups can lose writes permanently: {losses}", losses=losses),
        hint=_(
            "to accept the loss for {runs}: `{clean}`",
            runs=", ".join(refusals),
            clean=Ours(("clean", "--finished", "--accept-loss", needed.cli_argument)),
        ),
    )


def describe_losses(survey: Survey, runs: Sequence[str]) -> list[str]:
    """Return a line for each loss that needs `--accept-loss`. One value covers all runs, so the operator has to see each."""
    lines = []
    for run in runs:
        found, losses = compare_backups_with_cluster(survey, run), []
        if found.count:
            losses.append(
                _(
                    "{location} is {details} ahead of the live cluster",
                    location=found.where,
                    details=found.count_with_unit,
                )
            )
        if found.v2_hosts:
            hosts = ", ".join(found.v2_hosts)
            losses.append(_("the backups on {hosts} hold the last copy of the v2 keys", hosts=hosts))
        if found.unknown:
            losses.append(_("the loss is unknown ({unknown})", unknown=join_text("; ", found.unknown)))
        lines += [_("run {run}: {error}", run=run, error=loss) for loss in losses]
    return lines


def _runs_with_unaccepted_loss(survey: Survey, runs: Sequence[str], accepted_loss: AcceptedLoss) -> list[str]:
    refused = []
    for run in runs:
        try:
            refuse_unaccepted_loss(survey, run, accepted_loss)
        except Refused:
            refused.append(run)
    return refused


def refuse_unaccepted_loss(survey: Survey, run: str, accepted_loss: AcceptedLoss) -> None:
    """Raise Refused if a backup is ahead of the running cluster, or cannot be compared, unless that loss was accepted."""
    found = compare_backups_with_cluster(survey, run)
    if found.count > accepted_loss.most:
        loss = AcceptedLoss(found.count, bool(found.unknown or found.v2_hosts)).cli_argument
        # What a run or its undo took out of service was given up on purpose, and must not replace the live cluster.
        original = compare_backups_with_cluster(survey, run, originals_only=True)
        offers_back = original.count == found.count and can_undo(survey, run)
        back = format_text("; {}", restore_newer_backup_advice(survey, run, original)) if offers_back else ""
        raise Refused(
            _(
                "{location} is {details} ahead of the live cluster, and deleting it would lose those writes "
                "permanently; nothing was removed",
                location=found.where,
                details=found.count_with_unit,
            )
            + (_(". Its v2 keys are the last copy, too") if found.v2_hosts else "")
            + (
                _(". The loss may be greater ({unknown})", unknown=join_text("; ", found.unknown))
                if found.unknown
                else ""
            ),
            hint=_(
                "to accept the loss: `{clean}`{rollback}",
                rollback=back,
                clean=Ours(("clean", run, "--accept-loss", loss)),
            ),
        )
    if found.v2_hosts and not accepted_loss.unknown:
        raise Refused(
            _(
                "the backups on {hosts} hold the last copy of the v2 keys, which no snapshot contains; nothing was removed",
                hosts=", ".join(found.v2_hosts),
            ),
            hint=_(
                "once the clients have their v2 keys again, accept the loss: `{clean}`",
                clean=Ours(("clean", run, "--accept-loss", AcceptedLoss(found.count, unknown=True).cli_argument)),
            ),
        )
    if found.unknown and not accepted_loss.unknown:
        raise Refused(
            _(
                "cannot tell whether the backups are ahead of the live cluster ({unknown}); nothing was removed",
                unknown=join_text("; ", found.unknown),
            ),
            hint=_(
                "`{inspect}` reads a copy of a backup; to accept any loss: `{clean}`",
                inspect=Ours(("inspect",)),
                clean=Ours(("clean", run, "--accept-loss", AcceptedLoss(found.count, unknown=True).cli_argument)),
            ),
        )


@dataclass(frozen=True)
class CleanPlan:
    """Everything that `clean` would remove. `notes` are shown before the confirmation."""

    run: str
    cluster: str
    stages: tuple[Stage, ...]
    frees: Mapping[str, int]
    notes: tuple[str, ...] = ()

    @property
    def freed_bytes(self) -> int:
        """The disk space that it frees on all nodes."""
        return sum(self.frees.values())


def make_clean_plan(survey: Survey, run: str) -> CleanPlan:
    """Return the plan that removes a run's directories and backed-up containers. Raises Refused unless the run is
    closed.

    A run that was killed while closing is marked as finished on some nodes only; that is allowed, with a note.
    `refuse_unaccepted_loss` separately compares the backups with the running cluster.
    """
    kept = [(node, run_dir) for node in survey.nodes if (run_dir := node.run_dir(run)) is not None]
    taken_back = any(run_dir.undone or run_dir.undoing for __, run_dir in kept)
    open_on = [node.name for node, run_dir in kept if not run_dir.is_closed]
    # An unfinished undo still needs the backups.
    if taken_back and open_on:
        raise Refused(
            _(
                "the undo of run {run} is not finished on {open_on}; nothing was removed",
                run=run,
                open_on=", ".join(open_on),
            ),
            hint=_("finish the undo first: {command}", command=Ours(("undo", run))),
        )
    if not any(run_dir.is_closed for __, run_dir in kept):
        how = _("finish it with `{plain_recover}`")
        repairs = run_kind_of(run_dir for __, run_dir in kept) == Remedy.REPAIR and bool(survey.healthy_nodes)
        raise Refused(
            _("run {run} is neither finished nor undone; nothing was removed", run=run),
            hint=how if repairs else _("{advice}, or roll it back with `{undo}`", advice=how, undo=Ours(("undo",))),
        )
    _refuse_if_older_run_has_backups(survey, run)
    return plan_backup_removal(survey, run)


def plan_backup_removal(survey: Survey, run: str) -> CleanPlan:
    """Return what cleaning a run would remove. `make_clean_plan` checks whether that is allowed."""
    kept = [(node, run_dir) for node in survey.nodes if (run_dir := node.run_dir(run)) is not None]
    open_on = [node.name for node, run_dir in kept if not run_dir.is_closed]
    notes = [_("{name}: the run is marked as finished on the other nodes, but not here", name=name) for name in open_on]
    notes += [
        _("{node} cannot be inspected, so its backups stay: {reason}", node=node.name, reason=why_unreachable(node))
        for node in survey.nodes
        if not node.is_accessible
    ]
    if undone := run_by_id(survey, run).undoes:  # the operator has not started it, and `runs` does not list it
        notes.append(_("run {run} is part of the undo of run {undone}", run=run, undone=undone))
    lanes: list[list[Step]] = []
    frees: dict[str, int] = {}
    # Unmarked nodes go first, so that an interrupted clean leaves a run that is closed everywhere.
    for node, run_dir in sorted(kept, key=lambda pair: pair[1].is_closed):
        paths, data = run_paths_and_data_dir(node, run)
        # A host that the run left out has no other instance, and needs this one to come back.
        own = own_container(survey, node)
        aside = tuple(
            (c.id, c.name) for c in node.own_containers if c.name_before_backup and c.run == run and c is not own
        )
        lane: list[Step] = [RemoveKept(node.name, paths, data, containers=aside)] if aside else []
        size = run_dir.bytes + run_dir.elsewhere_bytes
        lane.append(RemoveRun(node.name, paths, data, frees=size))
        lanes.append(lane)
        frees[node.name] = size
    stages = [
        build_stage(
            f"clean-{lane[0].node}",
            _("Delete backups of {run} on {node}", run=short_run_id(run), node=lane[0].node),
            [lane],
        )
        for lane in lanes
    ]
    # The run's directory has the only record of what an idle undo has stopped.
    stages.insert(0, plan_cancel_idle_undos(survey, run))
    return CleanPlan(run, survey.fleet.cluster, tuple(p for p in stages if p is not None), frees, tuple(notes))


def _refuse_if_older_run_has_backups(survey: Survey, run: str) -> None:
    """Refuse while an older run has backups: they can be compared with the cluster only through this run's record."""
    details = any(
        run_dir.manifest is not None and run_dir.manifest.kind != Remedy.REPAIR
        for n in survey.nodes
        if (run_dir := n.run_dir(run)) is not None
    )
    older = {
        other.id
        for other in list_runs(survey)
        for __, run_dir in other.dirs
        if other.id < run
        and run_dir.is_closed
        and (run_dir.original or run_dir.discarded or run_dir.withdrawn or run_dir.work)
    }
    if details and older:
        raise Refused(
            _(
                "the older run {older} also has backups, and the records of run {run} are needed to compare them with "
                "the live cluster; nothing was removed",
                older=min(older),
                run=run,
            ),
            hint=_("clean the older run first: {command}", command=Ours(("clean", min(older)))),
        )
