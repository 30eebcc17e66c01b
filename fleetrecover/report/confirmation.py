"""The summary above the confirmation prompt: the plan, data loss, downtime, changes and rollback."""

from collections.abc import Sequence

from rich.console import Console

from fleetrecover.cluster.bumps import count_revisions_since
from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import strip_host_prefix
from fleetrecover.facts import RESEED, Survey
from fleetrecover.language import Ours, _, code_to_message, format_text, join_text, pluralize
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.restore.inputs import ChosenSnapshot, RestorePlan
from fleetrecover.report.data_loss import describe_data_loss
from fleetrecover.report.losses import leased_key_warning_rows, loss_rows_for_prompt
from fleetrecover.report.overview import COLOURS, print_labelled
from fleetrecover.report.revision import summarize_revision_change
from fleetrecover.report.tables import print_wrapped
from fleetrecover.runtime import uses_systemd_unit
from fleetrecover.steps import (
    ROLLING,
    AddMember,
    BackUpData,
    EnsureImage,
    Fence,
    InstallSeed,
    Promote,
    ReleaseUnit,
    RemoveMember,
    StartOriginal,
    Step,
    StopDependents,
    StopUnit,
    UpdateMember,
)
from fleetrecover.util.run_names import short_run_id
from fleetrecover.util.timestamps import format_utc_timestamp
lazy from fleetrecover.planning.undo.planner import UndoPlan

NAMED = 3
"""The maximum number of names listed. For more, only the count is shown."""
_NO_CHANGE = ("open", "prepare", "quorum")
"""The stages that only record, check or wait."""


def print_summary(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, verbose: bool = False) -> None:
    """Print the plan in one line, and then its consequences. `verbose` has more on the revision."""
    print_plan_headline(out, survey, diagnosis, plan)
    print_consequences(out, survey, diagnosis, plan, verbose=verbose)


def print_plan_headline(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    state, style = code_to_message(diagnosis.verdict.value), f"bold {COLOURS[diagnosis.verdict]}"
    _print_headline(out, survey, state, plan.run, _describe_plan_goal(plan), style)


def print_consequences(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan, *, verbose: bool) -> None:
    for label, lines in build_consequence_rows(survey, diagnosis, plan, verbose=verbose):
        print_labelled(out, label, lines)


def print_restore_summary(out: Console, survey: Survey, plan: RestorePlan) -> None:
    """Print a restore in one line, and then its consequences."""
    goal = _("resume the unfinished run") if plan.resumed else _("restore a snapshot")
    _print_headline(out, survey, _describe_healthy_hosts(survey), plan.run, goal)
    for label, text in build_restore_summary(survey, plan):
        print_labelled(out, label, [text])


def print_undo_summary(out: Console, survey: Survey, plan: UndoPlan) -> None:
    """Print an undo in one line, and then its consequences."""
    _print_headline(out, survey, _describe_healthy_hosts(survey), plan.run, _("undo that run"))
    if plan.quorum_warning:
        print_labelled(out, _("Quorum"), [plan.quorum_warning], style="bold red")
    print_labelled(out, _("Data loss"), [join_text("; ", plan.lost_writes) or _("none")])
    later = (_("Run {run} continued it after a failure, and is undone first.", run=run) for run in plan.later)
    rows = [
        *loss_rows_for_prompt(plan.lost_objects),
        *leased_key_warning_rows(plan.leased),
        (_("Downtime"), describe_downtime(survey, plan)),
        *((_("Clients"), text) for text in plan.client_warnings),
        *((_("Left out"), text) for text in plan.host_warnings),
        *((_("Note"), text) for text in (*later, *plan.notes)),
    ]
    for label, text in rows:
        print_labelled(out, label, [text])


def _print_headline(out: Console, survey: Survey, state: str, run: str, goal: str, style: str = "bold") -> None:
    headline = _(
        "Cluster {cluster}: {verdict}. Plan {run}: {goal}.",
        cluster=survey.fleet.cluster,
        verdict=state,
        run=short_run_id(run),
        goal=goal,
    )
    print_wrapped(out, headline, then="  ", style=style)


def _describe_healthy_hosts(survey: Survey) -> str:
    """Describe the cluster's state for a command that makes no diagnosis, and so has no verdict."""
    state = _("{healthy} of {hosts} members available", healthy=len(survey.healthy_nodes), hosts=len(survey.nodes))
    unseen = [node.name for node in survey.nodes if not node.is_accessible and not node.is_healthy]
    return _("{state}, {hosts} not checked", state=state, hosts=", ".join(unseen)) if unseen else state


def print_risks(out: Console, survey: Survey, diagnosis: Diagnosis, plan: Plan) -> None:
    """Print the summary's lines on data loss, on the members that leave the cluster, and on rollback."""
    print_labelled(
        out, _("Data loss"), describe_data_loss(survey, diagnosis, plan.lost_objects, runs_undelete=plan.runs_undelete)
    )
    if plan.dropped_members:
        print_labelled(out, _("Members"), [plan.dropped_members])
    for label, text in _failure_rows(survey, plan):
        print_labelled(out, label, [text])
    # `recover` gives any other plan a new ID, so `undo` would not find this one.
    if plan.exact or plan.resumed or not plan.undoable:
        print_labelled(out, _("Rollback"), [_describe_rollback(plan)])


def build_consequence_rows(
    survey: Survey, diagnosis: Diagnosis, plan: Plan, *, verbose: bool = True
) -> list[tuple[str, list[str]]]:
    """Return the labelled lines of the summary."""
    return [
        (_("Data loss"), describe_data_loss(survey, diagnosis, plan.lost_objects, runs_undelete=plan.runs_undelete)),
        *(
            (label, [text])
            for label, text in (*loss_rows_for_prompt(plan.lost_objects), *leased_key_warning_rows(plan.leased))
        ),
        *(
            [("Revision", [summarize_revision_change(plan.revision, verbose=verbose)])]
            if plan.revision is not None
            else []
        ),
        (_("Downtime"), [describe_downtime(survey, plan)]),
        *_salvage_rows(survey, plan),
        (_("Changes"), _list_plan_changes(survey, plan)),
        *((label, [text]) for label, text in _failure_rows(survey, plan)),
        *((_("Left out"), [format_text("{}: {}", hosts, why)]) for hosts, why in list_left_out_hosts(plan)),
        *((_("Note"), [note]) for note in plan.notes),
        (_("Rollback"), [_describe_rollback(plan)]),
    ]


def list_left_out_hosts(plan: Plan | RestorePlan) -> list[tuple[str, str]]:
    """Return the hosts that are left out, and why. Hosts with the same reason share a row."""
    hosts: dict[str, list[str]] = {}
    # A start leaves the dead to the repair that follows it.
    dead = plan.dead if isinstance(plan, Plan) and plan.remedy is Remedy.START else ()
    for name, why in {**dict.fromkeys(dead, _("declared dead")), **plan.left_out}.items():
        hosts.setdefault(strip_host_prefix(name, why), []).append(name)
    return [(", ".join(names), why) for why, names in hosts.items()]


def _describe_plan_goal(plan: Plan) -> str:
    if plan.resumed:
        return _("resume the unfinished run")
    if plan.method is not None and plan.method.name == RESEED:
        hosts = sorted({step.node for step in plan.steps if isinstance(step, InstallSeed)})
        if hosts == [plan.survivor]:
            return _("make {survivor} a one-member cluster", survivor=plan.survivor)
        return _(
            "reseed {hosts} from {survivor}", hosts=_format_names_or_count(hosts, "member"), survivor=plan.survivor
        )
    if plan.method is not None:
        return (
            _(
                "reset {survivor}, then add {joins}",
                survivor=plan.survivor,
                joins=_format_names_or_count(plan.joins, "member"),
            )
            if plan.joins
            else _("reset {survivor} to a one-member cluster", survivor=plan.survivor)
        )
    if plan.remedy is Remedy.FINISH and not plan.resumed:
        return _("cancel the interrupted undo")
    return {Remedy.START: _("start the members"), Remedy.FINISH: _("finish the run")}.get(
        plan.remedy, _("repair the cluster")
    )


def _salvage_rows(survey: Survey, plan: Plan) -> list[tuple[str, list[str]]]:
    if plan.method is None or plan.survivor is None or survey.node(plan.survivor).pair is None:
        return []
    return [(_("Salvage"), [plan.method.why])]


def _list_plan_changes(survey: Survey, plan: Plan) -> list[str]:
    """Return a line with the plan's own changes, and one with those of the repair that follows them."""
    own = [_describe_plan_changes(plan), *_describe_etcd_installs(survey, plan), plan.dropped_members]
    later = [plan.later_repair.title] if plan.later_repair is not None else []
    return [join_text("; ", filter(None, own)), *later]


def _describe_plan_changes(plan: Plan) -> str:
    if plan.method is None or plan.resumed:
        changing = [stage for stage in plan.stages if stage.name not in _NO_CHANGE]
        return join_text("; ", (stage.title for stage in changing or (*plan.stages, *filter(None, [plan.closing]))))
    if plan.method.name == RESEED:
        return _("stop etcd, back up its data, install the data of {survivor}, start etcd", survivor=plan.survivor)
    return _("stop etcd, back up its data, reset a copy on {survivor}, start etcd", survivor=plan.survivor)


def _describe_etcd_installs(survey: Survey, plan: Plan | RestorePlan) -> list[str]:
    """Say on which hosts etcd's programs are installed. A container's image is no part of its host."""
    nodes = [survey.node(step.node) for step in plan.steps if isinstance(step, EnsureImage)]
    hosts = [node.name for node in nodes if node.lacks_image and uses_systemd_unit(survey.fleet, node.host)]
    return (
        [_("install etcd's programs on {hosts}", hosts=_format_names_or_count(list(dict.fromkeys(hosts)), "host"))]
        if hosts
        else []
    )


def _failure_rows(survey: Survey, plan: Plan | RestorePlan) -> list[tuple[str, str]]:
    """Say what becomes of a member that fails during the run. Nothing is said if no other would remain."""
    if not plan.steps or (len(survey.nodes) - len(plan.left_out) <= 1):
        return []
    if isinstance(plan, RestorePlan):
        text = _("any member that fails is removed, if no write is lost")
    elif not plan.exact and plan.remedy in (Remedy.REPAIR, Remedy.START):
        text = _(
            "any member that fails is replaced or removed, if no write is lost. If that costs the quorum, all members "
            "are rebuilt from one"
        )
    elif not plan.exact:
        text = _("any member that fails is replaced or removed, if no write is lost")
    elif plan.remedy is Remedy.START or plan.later_repair is not None:  # a saved plan includes that repair
        text = _("the run stops, but the repair replaces any member that cannot run with its data")
    else:
        text = _("the run stops, because it never deviates from a saved plan")
    return [(_("On failure"), text)]


def _describe_write_pauses(survey: Survey, steps: Sequence[Step]) -> list[str]:
    """Say when an available cluster has to wait for a member, because it is one of only two voters."""
    voters = {node.name for node in survey.healthy_nodes}
    waited_for = []
    for step in steps:
        if isinstance(step, Fence | StopUnit):
            voters.discard(step.node)
        is_added = isinstance(step, AddMember) and not step.learner
        is_restarted = isinstance(step, StartOriginal) and step.replaces is not None and step.node in voters
        is_remade = isinstance(step, ReleaseUnit) and step.starts and step.remakes and step.node in voters
        is_started = isinstance(step, StartOriginal) and step.waits_for == "health"
        if is_added or is_started or isinstance(step, Promote):
            voters.add(step.node)
        if len(voters) == 2 and (is_added or is_restarted or is_remade):
            waited_for.append(step.node)
    if not survey.healthy_nodes or not waited_for:
        return []
    return [_("writes pause while {host} starts as the second voter", host=waited_for[0])]


def _describe_rollback(plan: Plan) -> str:
    if not plan.undoable and plan.remedy is Remedy.REPAIR:
        if not any(isinstance(step, AddMember | BackUpData | RemoveMember) for step in plan.steps):
            updates_urls = any(isinstance(step, UpdateMember) for step in plan.steps)
            return _("not possible, but only peer URLs change") if updates_urls else _("not needed")
        if plan.lost_objects is not None and plan.lost_objects.backed_up:
            return _("not possible, but no key leaves the running cluster")
        return _("not possible, because etcd never takes a removed member back")
    if not plan.undoable:
        return _("not possible once there is a quorum (no data is deleted)")
    return _("`{undo}` (discards writes made after the recovery)", undo=Ours(("undo", short_run_id(plan.run))))


def describe_downtime(survey: Survey, plan: Plan | RestorePlan | UndoPlan) -> str:
    """Describe what a plan stops."""
    steps = [step for part in plan.stages for step in part.steps]
    fenced = {step.node for step in steps if isinstance(step, Fence | StopUnit)}
    # A member with an old CA cannot be queried, but may still serve the clients that are connected.
    touched = [node for node in survey.nodes if node.name in fenced]
    stops_service = any(node.is_healthy or node.runs_with_old_ca for node in touched)
    serving = [node.name for node in touched if node.is_healthy or node.running_containers] if stops_service else []
    dependents = sorted({name for step in steps if isinstance(step, StopDependents) for name in step.names} - {ROLLING})
    stopped = [_("etcd is stopped on {serving}", serving=_format_names_or_count(serving, "host"))] if serving else []
    if dependents:  # An undo's plan names them whether they exist or not.
        names = (
            _("etcd's dependents") if isinstance(plan, UndoPlan) else _format_names_or_count(dependents, _("container"))
        )
        stopped.append(_("{dependents} will be restarted", dependents=names))
    stopped += [] if serving else _describe_write_pauses(survey, steps)
    if stopped:
        return join_text("; ", stopped)
    return (
        _("none (the cluster stays available)")
        if survey.healthy_nodes
        else _("none added (the cluster is already down)")
    )


def build_restore_summary(survey: Survey, plan: RestorePlan) -> tuple[tuple[str, str], ...]:
    """Return a restore's summary: what is restored, the data loss and the downtime."""
    chosen = plan.chosen
    known = [(node.status.revision, node.status.commit) for node in survey.nodes if node.status is not None]
    known += [(node.db.revision, node.db.consistent_index) for node in survey.nodes if node.db is not None]
    revision, index = max(known, default=(0, 0))
    # The revisions of nodes that already have the restored data prove nothing.
    behind = 0 if plan.has_moved_data else count_revisions_since(chosen.revision, revision, index - chosen.index)
    lost = _("all writes after revision {revision}", revision=chosen.revision)
    return (
        (
            _("Snapshot"),
            _(
                "{snapshot} from {source}, revision {revision}, on {targets}",
                snapshot=chosen.display_name,
                source=chosen.source,
                revision=chosen.revision,
                targets=_format_names_or_count(plan.targets, "host"),
            ),
        ),
        (_("Taken"), _format_snapshot_time(chosen)),
        (
            _("Data loss"),
            lost + (_(" (at least {revisions})", revisions=pluralize(behind, "revision")) if behind > 0 else ""),
        ),
        *loss_rows_for_prompt(plan.lost_objects),
        *leased_key_warning_rows(plan.leased),
        (_("Downtime"), describe_downtime(survey, plan)),
        *((_("Changes"), text) for text in _describe_etcd_installs(survey, plan)),
        *_failure_rows(survey, plan),
        *((_("Left out"), format_text("{}: {}", hosts, why)) for hosts, why in list_left_out_hosts(plan)),
        *((_("Note"), note) for note in plan.notes),
        (
            _("Rollback"),
            _("`{undo}` (discards writes made after the restore)", undo=Ours(("undo", short_run_id(plan.run)))),
        ),
    )


def _format_snapshot_time(chosen: ChosenSnapshot) -> str:
    if chosen.taken is None:
        return _("unknown")
    return (
        _("{time} (the file's time)", time=format_utc_timestamp(chosen.taken))
        if chosen.by_file_time
        else format_utc_timestamp(chosen.taken)
    )


def _format_names_or_count(names: Sequence[str], noun: str) -> str:
    return ", ".join(names) if len(names) <= NAMED else pluralize(len(names), noun)
