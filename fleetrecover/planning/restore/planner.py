"""Plan a restore from a survey, an inspected snapshot and whatever an interrupted restore has left.

No running etcd is touched until the snapshot has booted in an isolated container and every node has staged its restored
data. Then etcd is stopped, the old data is backed up, the new data is moved in, and every node's own instance is
started unchanged: etcd ignores `--initial-*` once it finds a WAL.

Invariants:
- a node's data is replaced only after it is backed up and its new data is staged;
- every node gets the same bytes, token and member list;
- no etcd is started while another is still to be stopped;
- systemd units are held once the data is staged, a serving member's only as it is stopped, and released last (see `units`).
"""

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import replace
from shlex import quote
from typing import Any

from fleetrecover.cluster.interrupted import mark_run_withdrawn
from fleetrecover.cluster.members import group_differing_members, quorum
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import ActiveRun, Run, can_undo, find_open_run, run_by_id
from fleetrecover.cluster.supervisors import is_recreated_by_unit
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.facts import RESTORE, Survey
from fleetrecover.language import Ours, _, join_text
from fleetrecover.model import Fleet
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.guards import blocking_finding
from fleetrecover.planning.restore.inputs import (
    RestoreInputs,
    RestoreJob,
    RestorePlan,
    has_restore_moved_data,
    is_restore_binding,
)
from fleetrecover.planning.restore.members import do_all_members_agree, list_member_hashes
from fleetrecover.planning.restore.preflight import (
    check_encryption_keys,
    require_compatible_snapshot,
    require_old_cluster_down,
)
from fleetrecover.planning.restore.servers import find_refounded_servers
from fleetrecover.planning.restore.stages import build_restore_plan
from fleetrecover.runtime import runtime_of
from fleetrecover.shell.restore import RestoreState
from fleetrecover.steps import (
    BackUpData,
    Fence,
    RestoreAndBump,
    RestoreData,
    SendSnapshot,
    StartNew,
    StartOriginal,
    Step,
)


def make_restore_plan(
    survey: Survey, inputs: RestoreInputs, *, run: str, token: str, started: str, tool: str
) -> RestorePlan:
    """Return the checked plan. `run` and `token` are used unless a restore is resumed. Raises Refused or Unsupported."""
    _refuse_other_open_run(survey, inputs.open_run)
    require_old_cluster_down(survey, inputs)
    survey, inputs = _withdraw_outdated_restore(survey, inputs)
    known = inputs.open_run
    ours = known if known is not None and known.kind == RESTORE else None
    note = next((s.note for s in inputs.states.values() if s.note is not None), None) if ours is not None else None
    # Some nodes may already have the first snapshot's data, and all members must get the same.
    if note is not None and note.get("identity") != inputs.chosen.identity:
        run_open = ours.run if ours else ""
        same = note.get("snapshot") == inputs.chosen.name  # same name, but the content has changed
        finish = (
            ""
            if same
            else _("finish it with `{restore}`, or ", restore=Ours(("snapshot", "restore", str(note.get("snapshot")))))
        )
        raise Refused(
            _(
                "run {run_open} is already restoring another snapshot, {snapshot}",
                run_open=run_open,
                snapshot=note.get("snapshot"),
            ),
            hint=_("{finish}roll it back: `{undo}`", finish=finish, undo=Ours(("undo", run_open))),
        )
    if ours is not None and note is not None:
        _refuse_empty_quorum(survey, run_by_id(survey, ours.run), inputs, len(note.get("hosts", ())))
    require_compatible_snapshot(survey, inputs)
    ctx = PlanContext(
        survey=survey,
        run=ours.run if ours is not None else run,
        started=ours.started if ours is not None else started,
        tool=tool,
        options=RecoverOptions(
            inputs.dead,
            bump=inputs.bump,
            journaled_revision=inputs.journaled_revision,
            like=inputs.like_file,
        ),
        members=inputs.members,
    )
    ctx.notes.extend(check_encryption_keys(inputs))
    # A resumed restore has moved what showed it, and its copy of the snapshot has a new time.
    refounded = tuple(note.get("refounded", ())) if note else find_refounded_servers(survey, inputs)
    job = RestoreJob(inputs, str(note["token"]) if note else token, note, refounded)
    plan = build_restore_plan(ctx, job, resumed=ours is not None)
    plan = replace(plan, has_moved_data=has_restore_moved_data(inputs))
    check_restore_invariants(survey.fleet, plan)
    blocker = blocking_finding(survey, [step for part in plan.stages for step in part.steps])
    if blocker is not None:
        raise Refused(_("{message}; nothing was changed", message=blocker.message), hint=blocker.next_steps)
    return plan


def _withdraw_outdated_restore(survey: Survey, inputs: RestoreInputs) -> tuple[Survey, RestoreInputs]:
    """Start a new run in place of an open restore that has stopped no member, unless its record still fits.

    Raises Refused if the same name now means another snapshot: the operator may mean either.
    """
    note = next((state.note for state in inputs.states.values() if state.note is not None), None)
    if inputs.open_run is None or note is None or is_restore_binding(survey, inputs.open_run.run, inputs.states):
        return survey, inputs
    run = run_by_id(survey, inputs.open_run.run)
    is_same_snapshot = note.get("identity") == inputs.chosen.identity
    if not is_same_snapshot and note.get("snapshot") == inputs.chosen.name:
        raise _build_changed_name_refusal(run, note, inputs)
    # The undo trusts what the record says of the members, which may have changed in the weeks since.
    is_same_cluster_state = note.get("agreed", False) == do_all_members_agree(survey, inputs)
    is_same_cluster_state &= group_differing_members(note.get("hashes", [])) == group_differing_members(
        list_member_hashes(survey)
    )
    if is_same_snapshot and is_same_cluster_state and _does_record_fit_hosts(survey, run, note, inputs.dead):
        return survey, inputs
    survey = mark_run_withdrawn(survey, run.id)
    return survey, replace(
        inputs, open_run=find_open_run(survey, with_idle_restores=True), states={}, withdrawn_note=note
    )


def _does_record_fit_hosts(survey: Survey, run: Run, note: Mapping[str, Any], dead: Collection[str]) -> bool:
    """Return whether the hosts are as the run has recorded them. Its member list and its undo rest on that record."""
    usable = {node.name for node in survey.nodes if node.is_accessible and node.name not in dead}
    if set(note.get("hosts", ())) != usable:
        return False
    for node, run_dir in run.dirs:
        lasting = [each for each in node.own_containers if not is_recreated_by_unit(node, each)]
        has_same_containers = all(
            each.id in run_dir.names and each.is_running == (each.id in run_dir.ran) for each in lasting
        )
        if run_dir.containers and (not has_same_containers or run_dir.no_data == node.has_member_data):
            return False
    return True


def _build_changed_name_refusal(run: Run, note: Mapping[str, Any], inputs: RestoreInputs) -> Refused:
    chosen = inputs.chosen
    problem = _(
        "{name} now means {new} (revision {new_revision}), but the unfinished run {run} began with {old} (revision "
        "{old_revision})",
        name=chosen.name,
        new=chosen.display_name,
        new_revision=chosen.revision,
        run=run.id,
        old=note.get("file") or chosen.name,
        old_revision=note.get("revision"),
    )
    hint = _(
        "to restore revision {revision}, run `{undo}`, which stops nothing, and then the same command again",
        revision=chosen.revision,
        undo=Ours(("undo", run.id)),
    )
    for node, run_dir in run.dirs:
        if "snapshot.db" in inputs.states.get(node.name, RestoreState()).parts:
            copy = f"{node.name}:{run_dir.path}/snapshot.db"
            older = _("to restore the earlier snapshot, name the run's copy instead: {copy}", copy=quote(copy))
            return Refused.with_nothing_changed(problem, hint=join_text("; ", (hint, older)))
    return Refused.with_nothing_changed(problem, hint=hint)


def _refuse_empty_quorum(survey: Survey, run: Run, inputs: RestoreInputs, voters: int) -> None:
    """Refuse to resume if a quorum has lost the restored data. Those hosts would outvote the rest as an empty cluster."""
    restored = {manifest.restored.cluster for manifest in run.manifests if manifest.restored}
    lost = []
    for node in survey.nodes:
        has_other_data = bool(restored) and node.log is not None and node.log.cluster_id not in restored
        has_no_data = node.data is not None and not node.has_member_data
        if inputs.states.get(node.name, RestoreState()).is_installed and (has_no_data or has_other_data):
            lost.append(node.name)
    if len(lost) >= quorum(voters):
        raise Refused.with_nothing_changed(
            _("the data that run {run} has restored is gone from {hosts}", run=run.id, hosts=", ".join(lost)),
            hint=_(
                "roll the run back, which keeps the remaining members' newer data as a backup, and then restore again: "
                "`{undo}`",
                undo=Ours(("undo", run.id)),
            ),
        )


def _refuse_other_open_run(survey: Survey, open_run: ActiveRun | None) -> None:
    # The only copy of a member's data may be in that run's directory, where a restore would not back it up.
    if open_run is not None and open_run.kind != RESTORE and open_run.has_moved_data:
        back = (
            _(", or roll it back with `{undo}`", undo=Ours(("undo", open_run.run)))
            if can_undo(survey, open_run.run)
            else ""
        )
        raise Refused(
            _(
                "run {run} ({kind}) is unfinished on {nodes} and has moved data; nothing was changed",
                run=open_run.run,
                kind=open_run.kind,
                nodes=", ".join(open_run.nodes),
            ),
            hint=_("finish it with `{plain_recover}`{rollback}", rollback=back),
        )


def check_restore_invariants(fleet: Fleet, plan: RestorePlan) -> None:
    """Check the order of the steps. Raises FleetRecoverError, which means a bug in the planner."""
    seen: dict[str, set[type[Step]]] = {}
    identities = {
        (s.identity.token, s.identity.cluster, s.bump)
        for s in plan.steps
        if isinstance(s, RestoreData | RestoreAndBump)
    }
    sent = {(s.sha256, s.size) for s in plan.steps if isinstance(s, SendSnapshot)}
    if len(identities) > 1 or len(sent) > 1:
        raise FleetRecoverError(_("invariant broken: the nodes would not all get the same snapshot and members"))
    started = False
    for step in plan.steps:
        done = seen.setdefault(step.node, set())
        if isinstance(step, Fence) and started:
            raise FleetRecoverError(
                _("invariant broken: {node} would be stopped after another was started", node=step.node)
            )
        if isinstance(step, RestoreData | RestoreAndBump) and done & {Fence, BackUpData}:
            raise FleetRecoverError(
                _("invariant broken: {node} would be stopped before its new data is ready", node=step.node)
            )
        if isinstance(step, StartOriginal | StartNew):
            started = True
        if isinstance(step, StartNew):
            runtime_of(fleet, step.node).check_no_force(step.spec)
        done.add(type(step))


def fingerprint_restore_plan(survey: Survey, plan: RestorePlan) -> str:
    """Return a short hash of what a confirmation of this plan covers."""
    basis: list[object] = [plan.cluster, plan.chosen.sha256, plan.targets, plan.bump]
    for node in survey.nodes:
        lasting = [(c.id, c.name) for c in node.containers if not is_recreated_by_unit(node, c)]
        basis.append((node.name, node.is_accessible, node.is_healthy, lasting))
        basis.append([(run_dir.run, run_dir.original) for run_dir in node.open_run_dirs()])
    basis += sorted((step.code, step.node) for step in plan.steps)  # a new leader changes only their order
    return hashlib.sha256(repr(basis).encode()).hexdigest()[:16]
