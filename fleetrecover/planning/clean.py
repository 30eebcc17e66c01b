"""Plan `clean`, and refuse it where a backup has data that the cluster lacks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.lineage import ahead_of_serving
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import can_undo, kind_of, runs_of
from fleetrecover.diagnosis.data_advice import way_back
from fleetrecover.errors import Refused
from fleetrecover.facts import Survey
from fleetrecover.language import _, formatted, joined
from fleetrecover.language.message import listed
from fleetrecover.planning.undo import where, why_unreachable
from fleetrecover.steps import RemoveKept, RemoveRun, Stage, Step, stage
from fleetrecover.util.run_names import short_id


@dataclass(frozen=True)
class AcceptedLoss:
    """The value of --accept-loss: up to `most` revisions or entries, or a loss of `unknown` size."""

    most: int = 0
    unknown: bool = False

    @property
    def argument(self) -> str:
        """The value as it is typed."""
        return ",".join([str(self.most)] * bool(self.most) + ["unknown"] * self.unknown)


def check_all_kept(survey: Survey, runs: Sequence[str], accepted: AcceptedLoss) -> None:
    """Raise Refused if `check_kept` refuses any of the runs. It shows each loss, and the one command that accepts all."""
    refusals = _refusals(survey, runs, accepted)
    if not refusals:
        return
    most = max(ahead_of_serving(survey, run).count for run in runs)
    needed = AcceptedLoss(most, unknown=bool(_refusals(survey, runs, AcceptedLoss(most))))
    losses = listed(describe_losses(survey, runs), _("nothing was removed"))
    raise Refused(
        _("deleting these backups can lose writes permanently: {losses}", losses=losses),
        hint=_(
            "`fleetrecover clean RUN` shows the loss of each of these runs: {runs}. To accept them all: `fleetrecover clean "
            "--finished --accept-loss {loss}`",
            runs=", ".join(refusals),
            loss=needed.argument,
        ),
    )


def describe_losses(survey: Survey, runs: Sequence[str]) -> list[str]:
    """Return a line for each loss that needs `--accept-loss`. One value covers all runs, so the operator has to see each."""
    lines = []
    for run in runs:
        found, losses = ahead_of_serving(survey, run), []
        if found.count:
            losses.append(
                _("{location} is {details} ahead of the live cluster", location=found.where, details=found.told)
            )
        if found.v2_hosts:
            hosts = ", ".join(found.v2_hosts)
            losses.append(_("the backups on {hosts} hold the last copy of the v2 keys", hosts=hosts))
        if found.unknown:
            losses.append(_("the loss is unknown ({unknown})", unknown=joined("; ", found.unknown)))
        lines += [_("run {run}: {error}", run=run, error=loss) for loss in losses]
    return lines


def _refusals(survey: Survey, runs: Sequence[str], accepted: AcceptedLoss) -> list[str]:
    refused = []
    for run in runs:
        try:
            check_kept(survey, run, accepted)
        except Refused:
            refused.append(run)
    return refused


def check_kept(survey: Survey, run: str, accepted: AcceptedLoss) -> None:
    """Raise Refused if a backup is ahead of the running cluster, or cannot be compared, unless that loss was accepted."""
    found = ahead_of_serving(survey, run)
    if found.count > accepted.most:
        loss = AcceptedLoss(found.count, bool(found.unknown or found.v2_hosts)).argument
        # What a run or its undo took out of service was given up on purpose, and must not replace the live cluster.
        original = ahead_of_serving(survey, run, originals_only=True)
        offers_back = original.count == found.count and can_undo(survey, run)
        back = formatted("; {}", way_back(survey, run, original)) if offers_back else ""
        raise Refused(
            _(
                "{location} is {details} ahead of the live cluster, and deleting it would lose those writes "
                "permanently; nothing was removed",
                location=found.where,
                details=found.told,
            )
            + (_(". Its v2 keys are the last copy, too") if found.v2_hosts else "")
            + (
                _(". The loss may be greater ({unknown})", unknown=joined("; ", found.unknown)) if found.unknown else ""
            ),
            hint=_(
                "to accept the loss: `fleetrecover clean {run} --accept-loss {loss}`{rollback}",
                run=run,
                loss=loss,
                rollback=back,
            ),
        )
    if found.v2_hosts and not accepted.unknown:
        raise Refused(
            _(
                "the backups on {hosts} hold the last copy of the v2 keys, which no snapshot contains; nothing was removed",
                hosts=", ".join(found.v2_hosts),
            ),
            hint=_(
                "once the clients have their v2 keys again, accept the loss: `fleetrecover clean {run} --accept-loss {loss}`",
                run=run,
                loss=AcceptedLoss(found.count, unknown=True).argument,
            ),
        )
    if found.unknown and not accepted.unknown:
        raise Refused(
            _(
                "cannot tell whether the backups are ahead of the live cluster ({unknown}); nothing was removed",
                unknown=joined("; ", found.unknown),
            ),
            hint=_(
                "`fleetrecover inspect` reads a copy of a backup; to accept any loss: `fleetrecover clean {run} "
                "--accept-loss {loss}`",
                run=run,
                loss=AcceptedLoss(found.count, unknown=True).argument,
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
    def bytes(self) -> int:
        """The disk space that it frees on all nodes."""
        return sum(self.frees.values())


def make_clean(survey: Survey, run: str) -> CleanPlan:
    """Return the plan that removes a run's directories and backed-up containers. Raises Refused unless the run is
    closed.

    A run that was killed while closing is marked as finished on some nodes only; that is allowed, with a note.
    `check_kept` separately compares the backups with the running cluster.
    """
    kept = [(node, run_dir) for node in survey.nodes if (run_dir := node.keep(run)) is not None]
    taken_back = any(run_dir.undone or run_dir.undoing for __, run_dir in kept)
    open_on = [node.name for node, run_dir in kept if not run_dir.closed]
    # An unfinished undo still needs the backups.
    if taken_back and open_on:
        raise Refused(
            _(
                "the undo of run {run} is not finished on {open_on}; nothing was removed",
                run=run,
                open_on=", ".join(open_on),
            ),
            hint=_("finish the undo first: fleetrecover undo {run}", run=run),
        )
    if not any(run_dir.closed for __, run_dir in kept):
        how = _("finish it with `fleetrecover recover`")
        repairs = kind_of(run_dir for __, run_dir in kept) == Remedy.REPAIR and bool(survey.healthy)
        raise Refused(
            _("run {run} is neither finished nor undone; nothing was removed", run=run),
            hint=how if repairs else _("{advice}, or roll it back with `fleetrecover undo`", advice=how),
        )
    _refuse_before_older(survey, run)
    return to_remove(survey, run)


def to_remove(survey: Survey, run: str) -> CleanPlan:
    """Return what cleaning a run would remove. `make_clean` checks whether that is allowed."""
    kept = [(node, run_dir) for node in survey.nodes if (run_dir := node.keep(run)) is not None]
    open_on = [node.name for node, run_dir in kept if not run_dir.closed]
    notes = [_("{name}: the run is marked as finished on the other nodes, but not here", name=name) for name in open_on]
    notes += [
        _("{node} cannot be inspected, so its backups stay: {reason}", node=node.name, reason=why_unreachable(node))
        for node in survey.nodes
        if not node.accessible
    ]
    lanes: list[list[Step]] = []
    frees: dict[str, int] = {}
    # Unmarked nodes go first, so that an interrupted clean leaves a run that is closed everywhere.
    for node, run_dir in sorted(kept, key=lambda pair: pair[1].closed):
        paths, data = where(node, run)
        # A host that the run left out has no other instance, and needs this one to come back.
        own = own_container(survey, node)
        aside = tuple((c.id, c.name) for c in node.theirs if c.kept_name and c.run == run and c is not own)
        lane: list[Step] = [RemoveKept(node.name, paths, data, aside)] if aside else []
        size = run_dir.bytes + run_dir.elsewhere_bytes
        lane.append(RemoveRun(node.name, paths, data, size))
        lanes.append(lane)
        frees[node.name] = size
    stages = [
        stage(
            f"clean-{lane[0].node}",
            _("Delete backups of {run} on {node}", run=short_id(run), node=lane[0].node),
            [lane],
        )
        for lane in lanes
    ]
    return CleanPlan(run, survey.fleet.cluster, tuple(p for p in stages if p is not None), frees, tuple(notes))


def _refuse_before_older(survey: Survey, run: str) -> None:
    """Refuse while an older run has backups: they can be compared with the cluster only through this run's record."""
    details = any(
        run_dir.pin is not None and run_dir.pin.kind != Remedy.REPAIR
        for n in survey.nodes
        if (run_dir := n.keep(run)) is not None
    )
    older = {
        other.id
        for other in runs_of(survey)
        for __, run_dir in other.dirs
        if other.id < run
        and run_dir.closed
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
            hint=_("clean the older run first: fleetrecover clean {older}", older=min(older)),
        )
