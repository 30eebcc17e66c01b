"""Plan `undo`: return every node to its state before a run.

It works from any intermediate state, including that of an interrupted undo. The order makes it safe: stop every etcd
that the run touched on all nodes, restore the data, and only then start instances. Old data therefore never runs beside
the recovered cluster, whose cluster id it shares. The member with the most data starts first. Members that could form a
quorum without it, having no data or too little, are not started.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace

from fleetrecover.cluster.declared_dead import ssh_responds
from fleetrecover.cluster.distributions import server_directory
from fleetrecover.cluster.instances import describe_instance, instance_noun_for
from fleetrecover.cluster.lineage import estimate_undo_loss_and_gain
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.runs import Run, run_by_id, run_kind_of, run_paths_and_data_dir
from fleetrecover.cluster.supervisors import (
    dependent_names_of,
    describe_why_unit_unblockable,
    is_recreated_by_unit,
    units_starting_etcd,
)
from fleetrecover.errors import Refused
from fleetrecover.etcd.leases import LeasedKeys
from fleetrecover.facts import RESTORE, Container, NodeFacts, Proof, RunDir, Survey, run_id_of_backup_name
from fleetrecover.kubernetes.losses import Losses
from fleetrecover.language import _, format_text, ngettext
from fleetrecover.limits import SHORT_GRACE
from fleetrecover.planning.guards import foreseen_refusal_finding
from fleetrecover.planning.kubelets import with_api_servers_to_end
from fleetrecover.planning.stop_order import build_fence_target, choose_stop_grace_seconds, stop_leader_last_stages
from fleetrecover.planning.undo.revision import (
    can_raise_revision,
    could_others_form_quorum,
    find_raising_run,
    has_run_served,
    is_old_data_below_served_revision,
    with_raise_recorded,
    would_serve_after_undo,
)
from fleetrecover.planning.undo.safety import (
    describe_last_copy_risk,
    measure_restore_undo,
    refuse_auto_remove_container,
    refuse_if_later_run_exists,
    refuse_missing_restore_backup,
    refuse_partial_undo,
    refuse_undoing_repair,
)
from fleetrecover.planning.undo.start_order import StartOrder, decide_start_order, hold_all_members
from fleetrecover.planning.units import Units, build_fence_targets
from fleetrecover.runtime import recreates_container
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoreState
from fleetrecover.steps import (
    ROLLING,
    BeginUndo,
    Fence,
    MarkUndone,
    PutContainerBack,
    PutDataBack,
    RaiseForUndo,
    RemoveOurs,
    RemoveStaged,
    Stage,
    StageName,
    StartStopped,
    Step,
    StopDependents,
    build_stage,
)

_HELD = _(
    "the old members stay stopped, with their restart policies disabled, because their revision is below the one that "
    "clients have seen"
)
ABSENT_QUORUM = _(
    "the absent members can form a quorum by themselves, at the old revision. If they do, restart the API servers first, "
    "then the kubelets and every other client that watches"
)


@dataclass(frozen=True)
class UndoPlan:
    """Everything that `undo` would do.

    - `written_since`: revisions written since the reset or restore, which the cluster loses; None if unknown.
    - `entries_since`: log entries added since, which include leases, users and roles; None if unknown.
    - `gains`: revisions by which the backup is ahead of the running cluster.
    - `agreed`: an earlier attempt has begun, so the loss was already accepted.
    - `away`: why a host cannot be handled now. `gone`: containers that no longer exist.
    - `held_back`: why an instance is not started, by (host, instance).
    - `serves_on`: only names are restored, and no etcd is stopped. `serving`: a member is healthy now.
    - `silent`: the hosts that do not respond at all, if another host has a WAL to recover from.
    - `hides`: the last copy of data that the undo would take out of use, and `instead` the alternative; empty if none.
    - `has_served`: clients have been served from the run's data. `leaves_quorum`: the old members would serve.
    - `holds`: every member stays stopped, for a `recover` that raises the revision.
    - `later`: the runs that continued this one after a failure, latest first. They are undone before it.
    """

    run: str
    cluster: str
    survivor: str
    stages: tuple[Stage, ...]
    finished: bool
    written_since: int | None
    away: Mapping[str, str]
    gone: tuple[str, ...]
    kind: str = ""
    entries_since: int | None = None
    gains: int = 0
    agreed: bool = False
    held_back: Mapping[tuple[str, str], str] = field(default_factory=dict)
    serves_on: bool = False
    serving: bool = True
    silent: tuple[str, ...] = ()
    hides: str = ""
    instead: str = ""
    lost_objects: Losses | None = None  # set for the prompt only
    _: KW_ONLY
    leased: LeasedKeys | None = None  # set for the prompt only
    lowers_revision: bool = False  # the run had raised it
    has_served: bool = False
    is_below_served: bool = False  # the old data's revision
    leaves_quorum: bool = False
    holds: bool = False
    was_available: bool | None = None  # whether a restore replaced a cluster that had quorum; None if not recorded
    lowers_term: bool = False  # the run had raised it
    later: tuple[str, ...] = ()
    changes_members: bool = True  # False if the run had stopped none and moved no data
    raises_revision: bool = False  # it has the stage RAISE, so the revision does not go down

    @property
    def discards_unknown_writes(self) -> bool:
        """Whether it discards an unknown number of writes, and that has not been accepted yet."""
        return self.written_since is None and bool(self.stages) and not self.agreed

    @property
    def goes_below_served_revision(self) -> bool:
        """Whether the old data, started as it is, would be behind what clients have seen."""
        return self.lowers_revision and self.has_served and self.is_below_served

    @property
    def blinds_watchers(self) -> bool:
        """Whether a quorum would serve that data."""
        return self.goes_below_served_revision and self.leaves_quorum

    @property
    def not_started_warnings(self) -> tuple[str, ...]:
        """A message for each instance that has a reason of its own to stay stopped."""
        return tuple(
            _("{node}: {name} is not started: {reason}", node=node, name=name, reason=why)
            for (node, name), why in self.held_back.items()
            if why
        )

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes that it acts on."""
        return tuple(dict.fromkeys(step.node for part in self.stages for step in part.steps))

    @property
    def warnings(self) -> tuple[str, ...]:
        """What the operator must know before confirming."""
        quorum = [self.quorum_warning] if self.quorum_warning else []
        return (*self.lost_writes, *self.client_warnings, *quorum, *self.host_warnings)

    @property
    def client_warnings(self) -> tuple[str, ...]:
        """Which clients have to be restarted afterwards."""
        details = []
        if self.lowers_revision and self.holds:
            details.append(ABSENT_QUORUM)
        elif self.lowers_revision and self.stages:
            details.append(
                _(
                    "the revision goes back down, and watchers then miss writes without any error. Once the cluster is "
                    "available, restart the API servers first, then the kubelets and every other client that watches"
                )
            )
        if self.lowers_term and self.stages:
            details.append(
                _("the Raft term goes back down. Restart the clients that reject a lower term, such as Patroni")
            )
        return tuple(details)

    @property
    def quorum_warning(self) -> str:
        """The warning that an available cluster may or will lose its quorum; empty if it does not."""
        if not self.finished or not self.serving or self.was_available:
            return ""
        if self.kind == RESTORE and self.was_available is None:
            return _(
                "the cluster is available now. The undo returns it to its state before the restore, which may "
                "have had no quorum"
            )
        return "" if self.serves_on else _("the cluster is available now, and will lose quorum again after the undo")

    @property
    def host_warnings(self) -> tuple[str, ...]:
        """The hosts and containers that are not put back as they were."""
        details = [_("{node} is left out: {reason}", node=name, reason=why) for name, why in self.away.items()]
        return (*details, *self.not_started_warnings, *self.lost_container_warnings)

    @property
    def notes(self) -> tuple[str, ...]:
        """What the operator gains by confirming."""
        notes = [_HELD] if self.holds and self.stages else []
        if self.gains and self.stages:
            notes.append(
                _(
                    "the backup is {revisions} ahead of the live cluster, so the undo recovers those writes",
                    revisions=_format_revision_count(self.gains),
                )
            )
        if self.raises_revision:
            notes.append(
                _(
                    "the revision is raised on a copy, so that clients reload their data. That compacts etcd's history of "
                    "older revisions. If the copy does not fit, etcd starts on the old revision, and the last lines say "
                    "what to restart"
                )
            )
        return tuple(notes)

    @property
    def lost_writes(self) -> tuple[str, ...]:
        """What the cluster loses of that which clients have written since the run."""
        details = []
        subject = _("the restore") if self.kind == RESTORE else _("the recovery")
        if self.written_since:
            details.append(
                ngettext(
                    "{revisions} was written since {subject}. The cluster LOSES these writes. A copy stays on the "
                    "nodes, under withdrawn/ in the run's directory",
                    "{revisions} were written since {subject}. The cluster LOSES these writes. A copy stays on the "
                    "nodes, under withdrawn/ in the run's directory",
                    self.written_since,
                    revisions=_format_revision_count(self.written_since),
                    subject=subject,
                )
            )
        elif self.written_since is None and self.stages:
            details.append(_("cannot tell what clients have written since the run. The cluster loses any such writes"))
        if self.entries_since and self.stages:
            details.append(
                ngettext(
                    "the Raft log has grown by {count} entry since {subject}. Changes without a revision (leases, "
                    "users and roles) are lost too",
                    "the Raft log has grown by {count} entries since {subject}. Changes without a revision (leases, "
                    "users and roles) are lost too",
                    self.entries_since,
                    count=self.entries_since,
                    subject=subject,
                )
            )
        return tuple(details)

    @property
    def lost_container_warnings(self) -> tuple[str, ...]:
        """A message for each container that cannot be restored."""
        return tuple(
            _(
                "{text} no longer exists and cannot be restored. Its definition is in the run's containers.json",
                text=text,
            )
            for text in self.gone
        )


def _build_undo_stages(
    survey: Survey, run: str, kind: str, nodes_to_undo: Sequence[NodeFacts], start_order: StartOrder
) -> list[Stage | None]:
    """Return the stages for the nodes in `nodes_to_undo`; None for a stage with nothing to do."""
    return [
        *_put_data_back_stages(survey, run, kind, nodes_to_undo, start_order),
        *_start_members_stages(survey, run, nodes_to_undo, start_order),
        *_closing_stages(survey, run, nodes_to_undo),
    ]


def _put_data_back_stages(
    survey: Survey, run: str, kind: str, nodes_to_undo: Sequence[NodeFacts], start_order: StartOrder
) -> list[Stage | None]:
    stopping = [
        [
            BeginUndo(
                n.name,
                *run_paths_and_data_dir(n, run),
                holds=start_order.holds,
                held_index=start_order.held_indexes.get(n.name),
            ),
            *_block_units_steps(survey, n, run, start_order),
            *_stop_clients_steps(survey, n, run, nodes_to_undo, kind),
            *_stop_instances_steps(survey, n, run, start_order),
        ]
        for n in nodes_to_undo
    ]
    return [
        *stop_leader_last_stages(survey, build_stage("stop", _("Stop and remove the run's etcd instances"), stopping)),
        build_stage(
            "data",
            _("Restore the original data"),
            [_restore_original_data_steps(survey, n, run) for n in nodes_to_undo],
        ),
    ]


def _start_members_stages(
    survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts], start_order: StartOrder
) -> list[Stage | None]:
    first, rest = _restore_containers_lanes(survey, nodes_to_undo, run, start_order)
    return [
        build_stage("containers", _("Restore the original etcd instances"), first),
        build_stage("containers-rest", _("Start the remaining members"), rest),
        *_unblock_units_stages(survey, run, nodes_to_undo, start_order),
    ]


def _raise_stage(run: str, nodes_to_undo: Sequence[NodeFacts]) -> Stage | None:
    lanes = [[RaiseForUndo(node.name, *run_paths_and_data_dir(node, run))] for node in nodes_to_undo]
    return build_stage(StageName.RAISE, _("Raise the revision and start etcd"), lanes)


def _closing_stages(survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts]) -> list[Stage | None]:
    return [
        build_stage(
            StageName.DEPENDENTS,
            _("Start etcd's dependents"),
            [_start_stopped_dependents_steps(survey, n, run) for n in nodes_to_undo],
        ),
        build_stage(
            "undone",
            _("Mark the run as undone"),
            [[MarkUndone(n.name, *run_paths_and_data_dir(n, run))] for n in nodes_to_undo],
        ),
    ]


def plan_restart_after_fence(survey: Survey, run: str, hosts: Collection[str]) -> list[Stage]:
    """Return the stages that start these hosts' members again. The run has stopped them, and has not moved their data."""
    nodes = [survey.node(name) for name in hosts]
    return list(filter(None, _start_members_stages(survey, run, nodes, StartOrder())))


def unresponsive_hosts(survey: Survey) -> tuple[str, ...]:
    """Return the hosts that do not respond at all, if another host has a WAL to recover from."""
    if not any(node.log for node in survey.nodes):
        return ()
    return tuple(node.name for node in survey.nodes if not ssh_responds(node))


def make_undo_plan(
    survey: Survey,
    run: str,
    states: Mapping[str, RestoreState] | None = None,
    *,
    later_runs: Sequence[str] = (),
    may_raise: bool = False,
    holds: bool = False,
) -> UndoPlan:
    """Return the plan. `states` is what a restore has left on each node. Raises Refused if undoing the run would do harm.

    With `later_runs`, the plan is a preview of all their undos and this one, and describes the state after the last.
    With `may_raise`, it can have the stage RAISE, which only the flow can run. With `holds`, it starts no member.
    """
    plan = _plan_single_undo(
        survey, _simulate_undone_runs(survey, later_runs), run, states or {}, may_raise=may_raise, holds=holds
    )
    for position in reversed(range(len(later_runs))):
        before = _plan_single_undo(
            survey, _simulate_undone_runs(survey, later_runs[:position]), later_runs[position], {}
        )
        plan = _chain_undo_plans(before, plan)
    # An undo that has begun must be able to finish, whatever has happened since.
    if plan.kind == RESTORE and not plan.agreed:
        refuse_missing_restore_backup(survey, run)
    return plan


def suffix_stage_names_with_run(plan: UndoPlan) -> tuple[Stage, ...]:
    """Return the stages with the run's id in their names. Progress is numbered by name, and the next undo has the same ones."""
    return tuple(replace(each, name=f"{each.name}-{plan.run}") for each in plan.stages)


def _simulate_undone_runs(survey: Survey, runs: Collection[str]) -> Survey:
    """Return the survey as the next undo will find the nodes: without these runs' containers, and without their quorum."""
    nodes = []
    for node in survey.nodes:
        in_effect = [run_dir for run_dir in node.run_dirs if run_dir.run in runs and not run_dir.undone]
        nodes.append(
            replace(
                node,
                run_dirs=tuple(replace(each, undone=True) if each in in_effect else each for each in node.run_dirs),
                containers=tuple(each for each in node.containers if each.created_by_run not in runs),
                status=None if any(has_data_for_undo_to_move(node, each) for each in in_effect) else node.status,
            )
        )
    return replace(survey, nodes=tuple(nodes))


def _chain_undo_plans(before: UndoPlan, last: UndoPlan) -> UndoPlan:
    """Return one plan for two undos. On the hosts that `last` acts on, only its result counts."""
    stays_stopped = {place: why for place, why in before.held_back.items() if place[0] not in last.nodes}
    # Both count up to the present revision, so the greater number includes the other.
    written_since = None
    if before.written_since is not None and last.written_since is not None:
        written_since = max(before.written_since, last.written_since)
    return replace(
        last,
        later=(before.run, *last.later),
        stages=(*suffix_stage_names_with_run(before), *last.stages),
        finished=before.finished or last.finished,
        written_since=written_since,
        gone=tuple(dict.fromkeys((*last.gone, *before.gone))),
        agreed=before.agreed or last.agreed,
        held_back={} if last.raises_revision else {**stays_stopped, **last.held_back},
        serves_on=before.serves_on and last.serves_on,
        hides=before.hides or last.hides,
        instead=before.instead or last.instead,
        has_served=before.has_served or last.has_served,
        lowers_revision=last.lowers_revision
        or (before.lowers_revision and not last.raises_revision and not last.holds),
        lowers_term=before.lowers_term or last.lowers_term,
        changes_members=before.changes_members or last.changes_members,
    )


def _plan_single_undo(
    now: Survey,
    survey: Survey,
    run: str,
    states: Mapping[str, RestoreState],
    *,
    may_raise: bool = False,
    holds: bool = False,
) -> UndoPlan:
    """Plan the undo of one run. It starts from `survey`, and its losses are measured against `now`."""
    kept = {node.name: run_dir for node in survey.nodes if (run_dir := node.run_dir(run)) is not None}
    kind = run_kind_of(kept.values())
    nodes_to_undo = _hosts_to_undo(survey, kept)
    if (raising := find_raising_run(survey, run)) is not None:
        return _plan_undo_after_handover(survey, run, kept, nodes_to_undo, raising)
    _refuse_harmful_undo(survey, run, kind, nodes_to_undo, kept)
    if run_by_id(survey, run).has_only_prepared:
        return _plan_undo_of_preparation(survey, run, kept, nodes_to_undo)
    # If the run only renamed instances, etcd keeps running and the start order does not matter.
    names = run_by_id(survey, run).only_restores_names
    start_order = StartOrder() if names else decide_start_order(survey, run, nodes_to_undo)
    if holds:
        start_order = hold_all_members(survey, run, nodes_to_undo, start_order)
    stages = _build_undo_stages(survey, run, kind, nodes_to_undo, start_order)
    blocker = foreseen_refusal_finding(survey, [step for stage in stages if stage for step in stage.steps])
    if blocker is not None:
        raise Refused.with_nothing_changed(blocker.message, hint=blocker.next_steps)
    if kind == RESTORE:
        change = measure_restore_undo(now, kept, states)
    else:
        change = estimate_undo_loss_and_gain(now, run, kind, _hosts_to_undo(now, kept))
    installed = [state.note for state in states.values() if state.is_installed and state.note]
    hides, instead = describe_last_copy_risk(survey, run)
    plan = UndoPlan(
        run=run,
        cluster=survey.fleet.cluster,
        survivor=_recorded_survivor(kept, kind),
        stages=tuple(with_api_servers_to_end(survey, stages)),
        finished=_was_run_in_service(survey, run),
        written_since=change.revisions,
        away=_inaccessible_hosts(survey),
        gone=_describe_missing_instances(survey, nodes_to_undo, kept),
        kind=kind,
        entries_since=change.entries,
        gains=change.gains,
        agreed=_has_undo_begun(kept),
        held_back=_why_instances_stay_stopped(nodes_to_undo, run, start_order),
        serves_on=names,
        lowers_revision=_was_bumped(survey, run) or any(note.get("bump") for note in installed),
        lowers_term=any(proof.term for proof in _reset_proofs_of_run(survey, run)),
        was_available=next((state.note.get("available") for state in states.values() if state.note), None),
        serving=bool(now.healthy_nodes),
        silent=unresponsive_hosts(survey),
        hides=hides,
        instead=instead,
        has_served=has_run_served(now, run, change.revisions),
        is_below_served=is_old_data_below_served_revision(now, run),
    )
    if holds:
        return replace(plan, holds=True, lowers_revision=could_others_form_quorum(survey, run, start_order))
    # Without a bump, the revision still goes down by the writes since the run.
    if plan.written_since != 0:
        plan = replace(plan, lowers_revision=True)
    if not would_serve_after_undo(survey, run, nodes_to_undo, start_order, was_available=plan.was_available):
        return plan
    # A raise rebuilds every member from one, so it would spread that member's faults and start members that were down.
    did_members_agree = any(note.get("agreed") for note in installed)
    if not may_raise or not did_members_agree or not can_raise_revision(survey, run):
        return replace(plan, leaves_quorum=True)
    stages = [
        *_put_data_back_stages(survey, run, kind, nodes_to_undo, start_order),
        _raise_stage(run, nodes_to_undo),
        *_closing_stages(survey, run, nodes_to_undo),
    ]
    return replace(
        plan,
        stages=with_raise_recorded(filter(None, stages)),
        held_back={},
        lowers_revision=False,
        raises_revision=True,
    )


def _plan_undo_after_handover(
    survey: Survey, run: str, run_dirs: Mapping[str, RunDir], nodes_to_undo: Sequence[NodeFacts], raising: Run
) -> UndoPlan:
    """Plan the rest of an undo whose data the run `raising` has taken over. The members on its hosts are left to that run."""
    others = [node for node in nodes_to_undo if node.run_dir(raising.id) is None]
    start_order = decide_start_order(survey, run, others)
    if raising.is_over:
        stages = _start_members_stages(survey, run, others, start_order)
    else:
        stages = [_raise_stage(run, nodes_to_undo)]
    return replace(
        _build_plan_without_loss(survey, run, run_dirs, [*stages, *_closing_stages(survey, run, nodes_to_undo)]),
        agreed=True,
        held_back=_why_instances_stay_stopped(others, run, start_order) if raising.is_over else {},
        was_available=True,
        raises_revision=not raising.is_over,
    )


def _plan_undo_of_preparation(
    survey: Survey, run: str, run_dirs: Mapping[str, RunDir], nodes_to_undo: Sequence[NodeFacts]
) -> UndoPlan:
    """Plan the undo of a run that has stopped no member and moved no data. It leaves every member as it is now."""
    kind = run_kind_of(run_dirs.values())
    lanes = []
    for node in nodes_to_undo:
        paths, data = run_paths_and_data_dir(node, run)
        lane: list[Step] = []
        if isolated := _containers_created_by_run(node, run):
            lane.append(
                RemoveOurs(node.name, paths, data, names=tuple(each.name for each in isolated), grace=SHORT_GRACE)
            )
        lane += _build_unit_planner(survey, run).plan_unblock(node, waits=False)
        lane += _start_stopped_dependents_steps(survey, node, run)
        if kind == RESTORE:  # The run's copy of its snapshot may be the last one, so it stays until `clean`.
            lane.append(RemoveStaged(node.name, paths, data))
        lanes.append([*lane, MarkUndone(node.name, paths, data)])
    plan = _build_plan_without_loss(survey, run, run_dirs, [build_stage("files", _("Remove the run's files"), lanes)])
    return replace(plan, serves_on=True, changes_members=False)


def _build_plan_without_loss(
    survey: Survey, run: str, run_dirs: Mapping[str, RunDir], stages: Sequence[Stage | None]
) -> UndoPlan:
    """Return the plan for stages that move no data."""
    kind = run_kind_of(run_dirs.values())
    return UndoPlan(
        run=run,
        cluster=survey.fleet.cluster,
        survivor=_recorded_survivor(run_dirs, kind),
        stages=tuple(filter(None, stages)),
        finished=False,
        written_since=0,
        away=_inaccessible_hosts(survey),
        gone=(),
        kind=kind,
        serving=bool(survey.healthy_nodes),
        silent=unresponsive_hosts(survey),
    )


def _hosts_to_undo(survey: Survey, run_dirs: Mapping[str, RunDir]) -> list[NodeFacts]:
    """Return the accessible hosts of the run. One that an earlier undo has finished is not changed again."""
    recorded = [node for node in survey.nodes if node.name in run_dirs]
    return [node for node in recorded if node.is_accessible and not run_dirs[node.name].undone]


def _refuse_harmful_undo(
    survey: Survey, run: str, kind: str, nodes_to_undo: Sequence[NodeFacts], run_dirs: Mapping[str, RunDir]
) -> None:
    """Raise Refused for the first reason why the run must not be undone."""
    # The data in place is a later run's, and this run's result is in that run's backups.
    refuse_if_later_run_exists(survey, run)
    # etcd has removed a replaced member for good, so its data cannot rejoin.
    refuse_undoing_repair(survey, run, kind)
    # Beside members of the reset cluster, old data would vote under the same ids with fewer entries.
    if kind == Remedy.RESET:
        refuse_partial_undo(survey, run, nodes_to_undo)
    # A container that is deleted when it stops could not be started again.
    for node in nodes_to_undo:
        refuse_auto_remove_container(survey, node, run_dirs[node.name])


def _recorded_survivor(run_dirs: Mapping[str, RunDir], kind: str) -> str:
    for run_dir in run_dirs.values():
        if run_dir.manifest and run_dir.manifest.kind == kind:
            return run_dir.manifest.survivor
    return ""


def _was_run_in_service(survey: Survey, run: str) -> bool:
    """Return whether the run is finished, or its data still serves although an undo has opened it again."""
    for node, run_dir in run_by_id(survey, run).dirs:
        if run_dir.finished or (run_dir.undoing and node.is_healthy and has_data_for_undo_to_move(node, run_dir)):
            return True
    return False


def _has_undo_begun(run_dirs: Mapping[str, RunDir]) -> bool:
    """Return whether an undo has begun on any host, so that the operator has accepted its loss already."""
    return any(run_dir.undoing or run_dir.undone for run_dir in run_dirs.values())


def _inaccessible_hosts(survey: Survey) -> dict[str, str]:
    return {node.name: why_unreachable(node) for node in survey.nodes if not node.is_accessible}


def _describe_missing_instances(
    survey: Survey, nodes_to_undo: Sequence[NodeFacts], run_dirs: Mapping[str, RunDir]
) -> tuple[str, ...]:
    """Describe the instances that the undo cannot restore, because they were removed since."""
    missing = []
    for node in nodes_to_undo:
        for name in _removed_container_names(survey, node, run_dirs[node.name]):
            missing.append(format_text("{}: {} {}", node.name, instance_noun_for(survey, node), name))
    return tuple(missing)


def _why_instances_stay_stopped(
    nodes_to_undo: Sequence[NodeFacts], run: str, start_order: StartOrder
) -> dict[tuple[str, str], str]:
    """Return why an instance stays stopped, by its host and name."""
    return {
        (node.name, name): why
        for node in nodes_to_undo
        for name, why in _why_containers_stay_stopped(node, run, start_order).items()
    }


def why_unreachable(node: NodeFacts) -> str:
    """Return why no steps can run on a node."""
    problem = node.cli_problem if node.reachable else node.problem
    return problem.message if problem else _("it is unreachable")


def _format_revision_count(count: int) -> str:
    return ngettext("{number} revision", "{number} revisions", count, number=count)


def _removed_container_names(survey: Survey, node: NodeFacts, run_dir: RunDir) -> list[str]:
    """Return the containers that no longer exist, except those that were replaced or that a unit recreates."""
    there = {container.id for container in node.containers} | _find_replacement_containers(node, run_dir).keys()
    made = {
        about
        for unit, about in units_starting_etcd(survey, node).values()
        if unit.was_active_before_run and recreates_container(unit, about)
    }
    return [name for cid, name in run_dir.names.items() if cid not in there and name not in made]


def _build_unit_planner(survey: Survey, run: str) -> Units:
    return Units(survey, run, lambda node: run_paths_and_data_dir(node, run), stays_available=False)


def _block_units_steps(survey: Survey, node: NodeFacts, run: str, start_order: StartOrder) -> list[Step]:
    """Hold the units that could start etcd while its data is moved, unless the run still holds them."""
    return [*_build_unit_planner(survey, run).plan_block(node)] if _must_stop_units(node, run, start_order) else []


def _must_stop_units(node: NodeFacts, run: str, start_order: StartOrder) -> bool:
    """Return whether the node's units must stop: its data is moved, or they would restart an instance that is held back."""
    run_dir, held = node.run_dir(run), _why_containers_stay_stopped(node, run, start_order)
    assert run_dir is not None
    left = any(c.is_running and run_dir.names.get(c.id, c.original_name) in held for c in node.containers)
    return has_data_for_undo_to_move(node, run_dir) or left


def _unblock_units_stages(
    survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts], start_order: StartOrder
) -> list[Stage | None]:
    """Release the units, starting with the member that has the most data. Those of a held-back member stay held.

    A unit that kept running throughout is released without a restart.
    """
    units, stages = _build_unit_planner(survey, run), []
    for node in sorted(
        nodes_to_undo, key=lambda node: (not start_order.leads(node.name), node.name != start_order.first)
    ):
        run_dir = node.run_dir(run)
        moved = run_dir is not None and has_data_for_undo_to_move(node, run_dir)
        ended = moved or bool(_why_containers_stay_stopped(node, run, start_order))
        runs = not ended and any(unit.active for unit, __ in units_starting_etcd(survey, node).values())
        if runs or node.name not in start_order.not_these:
            held = frozenset({node.name} if moved else ())
            lane = units.plan_unblock(node, waits=start_order.leads(node.name), held=held)
            stages.append(
                build_stage(
                    f"{StageName.RELEASE}-{node.name}", _("Unblock the units on {node}", node=node.name), [lane]
                )
            )
    return stages


def _containers_created_by_run(node: NodeFacts, run: str) -> list[Container]:
    return [c for c in node.containers if c.created_for_role is not None and c.created_by_run == run]


def _is_container_restored(node: NodeFacts, container: Container, policy: str, *, runs: bool) -> bool:
    """Return whether a container already has its original name and the given policy and state."""
    original_name = next(run_dir.names[container.id] for run_dir in node.run_dirs if container.id in run_dir.names)
    return (container.name, container.restart_policy, container.is_running) == (original_name, policy, runs)


def _reset_proofs_of_run(survey: Survey, run: str) -> list[Proof]:
    return [run_dir.reset_proof for node in survey.nodes if (run_dir := node.run_dir(run)) and run_dir.reset_proof]


def _was_bumped(survey: Survey, run: str) -> bool:
    """Return whether a recovery has raised the revision."""
    return any(proof.bump for proof in _reset_proofs_of_run(survey, run))


def _stop_clients_steps(
    survey: Survey, node: NodeFacts, run: str, nodes_to_undo: Sequence[NodeFacts], kind: str
) -> list[Step]:
    """Stop etcd's clients before a restore or a bump is undone: their watches must not see the revision go backwards."""
    kept = [(each, run_dir) for each in nodes_to_undo if (run_dir := each.run_dir(run)) is not None]
    if not (kind == RESTORE or _was_bumped(survey, run)) or not any(has_data_for_undo_to_move(*each) for each in kept):
        return []
    names = dependent_names_of(survey.fleet, node)
    return [StopDependents(node.name, *run_paths_and_data_dir(node, run), names=names)] if names else []


def _stop_instances_steps(survey: Survey, node: NodeFacts, run: str, start_order: StartOrder) -> list[Step]:
    """Stop instances whose data is moved, that did not run before, or that must not run afterwards."""
    run_dir, held = node.run_dir(run), _why_containers_stay_stopped(node, run, start_order)
    assert run_dir is not None
    paths, data = run_paths_and_data_dir(node, run)
    steps: list[Step] = []
    ours = _containers_created_by_run(node, run)
    if ours:
        grace = max(choose_stop_grace_seconds(node, c, stays_available=False) for c in ours)
        steps.append(RemoveOurs(node.name, paths, data, names=tuple(c.name for c in ours), grace=grace))
    if _must_stop_units(node, run, start_order):
        units = _build_unit_planner(survey, run)
        steps += units.plan_stop(node, units.fence_targets_on(node))
    targets = [
        build_fence_target(node, c, _backup_name(run_dir, paths, c), stays_available=False)
        for c in node.containers
        if c.id in run_dir.names
        and not c.is_removed_on_stop  # its unit stops it
        and (
            is_started_since_run(survey, node, run_dir, c)
            or (c.runs_or_autostarts and (run_dir.names[c.id] in held or has_data_for_undo_to_move(node, run_dir)))
        )
    ]
    targets += build_fence_targets(paths, node, _conflicting_new_containers(node, run_dir), stays_available=False)
    if targets:
        steps.append(Fence(node.name, paths, data, targets=tuple(targets)))
    return steps


def _containers_created_by_others(node: NodeFacts, run_dir: RunDir) -> list[Container]:
    """Return the containers that others have created since the run began, and that survive a stop.

    A container that a unit recreates at every start does not count: it replaces the recorded one and stops with its
    unit.
    """
    return [
        c
        for c in node.containers
        if c.id not in run_dir.names
        and c.created_by_run != run_dir.run
        and not c.is_removed_on_stop
        and not is_recreated_by_unit(node, c)
    ]


def _conflicting_new_containers(node: NodeFacts, run_dir: RunDir) -> list[Container]:
    """Return the new containers that hold an original container's name, or could run on data that is moved."""
    return [
        c
        for c in _containers_created_by_others(node, run_dir)
        if c.name in run_dir.names.values() or (c.runs_or_autostarts and has_data_for_undo_to_move(node, run_dir))
    ]


def _find_replacement_containers(node: NodeFacts, run_dir: RunDir) -> dict[str, Container]:
    """Return the replacement for each original container that is gone, by the original's id.

    It has no --force-new-cluster, and either holds the name or is the latest to have held it before this run renamed
    it.
    """
    new = sorted((c for c in _containers_created_by_others(node, run_dir) if not c.forced), key=lambda c: c.created)
    named = {c.original_name: c for c in new if run_id_of_backup_name(c.name) == run_dir.run}
    named |= {c.name: c for c in new}
    there, was = {c.id for c in node.containers}, {name: cid for cid, name in run_dir.names.items()}
    return {cid: named[name] for name, cid in was.items() if cid not in there and name in named}


def is_started_since_run(survey: Survey, node: NodeFacts, run_dir: RunDir, container: Container) -> bool:
    """Return whether a container runs now but did not before the run, unless a unit that was active then has started it."""
    names = (container.name, container.name_before_backup)
    by_unit = any(
        unit.was_active_before_run and about in names for unit, about in units_starting_etcd(survey, node).values()
    )
    return container.is_running and container.id not in run_dir.ran and not by_unit


def _backup_name(run_dir: RunDir, paths: RunPaths, container: Container) -> str:
    """Return the backup name that a container has while its data is moved."""
    return container.name if container.name_before_backup else paths.backup_container_name(run_dir.names[container.id])


def _restore_original_data_steps(survey: Survey, node: NodeFacts, run: str) -> list[Step]:
    run_dir = node.run_dir(run)
    assert run_dir is not None
    return (
        [PutDataBack(node.name, *run_paths_and_data_dir(node, run), server=server_directory(survey, node))]
        if has_data_for_undo_to_move(node, run_dir)
        else []
    )


def _restore_containers_lanes(
    survey: Survey, nodes_to_undo: Sequence[NodeFacts], run: str, start_order: StartOrder
) -> tuple[list[list[Step]], list[list[Step]]]:
    """Return two groups of lanes: the member with the most data and nodes that start nothing; then the others."""
    first: list[list[Step]] = []
    rest: list[list[Step]] = []
    for node in nodes_to_undo:
        steps = _restore_containers_steps(survey, node, run, start_order)
        waits = start_order.first is not None and not start_order.leads(node.name) and any(step.start for step in steps)
        (rest if waits else first).append(list(steps))
    return first, rest


def _restore_containers_steps(
    survey: Survey, node: NodeFacts, run: str, start_order: StartOrder
) -> list[PutContainerBack]:
    run_dir = node.run_dir(run)
    assert run_dir is not None
    paths, data = run_paths_and_data_dir(node, run)
    moved, held = has_data_for_undo_to_move(node, run_dir), _why_containers_stay_stopped(node, run, start_order)
    # An instance that a unit starts or recreates is left to that unit, which `_unblock_units_stages` starts.
    by_unit = {
        about
        for unit, about in units_starting_etcd(survey, node).values()
        if unit.was_active_before_run and not describe_why_unit_unblockable(node, unit)
    }
    by_unit -= held.keys()
    steps = []
    for c in node.containers:
        if c.id not in run_dir.names:
            continue
        name = run_dir.names[c.id]
        ran = c.id in run_dir.ran and name not in held and name not in by_unit
        policy = "no" if name in held else run_dir.policies.get(c.id, "no")
        if moved or not _is_container_restored(node, c, policy, runs=c.is_running if name in by_unit else ran):
            wait = ran and start_order.leads(node.name)
            steps.append(
                PutContainerBack(
                    node.name, paths, data, container_id=c.id, name=name, restart_policy=policy, start=ran, wait=wait
                )
            )
    for old, c in _find_replacement_containers(node, run_dir).items():
        name = run_dir.names[old]
        ran = old in run_dir.ran and name not in held
        policy = "no" if name in held else run_dir.policies.get(old, "no")
        wait = ran and start_order.leads(node.name)
        steps.append(
            PutContainerBack(
                node.name, paths, data, container_id=c.id, name=name, restart_policy=policy, start=ran, wait=wait
            )
        )
    return steps


def _why_containers_stay_stopped(node: NodeFacts, run: str, start_order: StartOrder) -> dict[str, str]:
    """Return why each container that ran before the run is not started, by its original name."""
    run_dir, why = node.run_dir(run), start_order.not_these.get(node.name)
    if why is None:
        return {}
    assert run_dir is not None
    # A container recreated under the same name counts as the original.
    there = {run_dir.names.get(c.id) for c in node.containers} | {
        run_dir.names[old] for old in _find_replacement_containers(node, run_dir)
    }
    # A restart policy would start a container at the next boot, even if that was stopped before the run.
    starting = {cid for cid, policy in run_dir.policies.items() if start_order.holds and policy not in ("no", "")}
    reasons = dict.fromkeys(starting, "") | dict.fromkeys(run_dir.ran, why)
    return {name: reasons[cid] for cid, name in run_dir.names.items() if cid in reasons and name in there}


def _start_stopped_dependents_steps(survey: Survey, node: NodeFacts, run: str) -> list[Step]:
    return [
        StartStopped(node.name, *run_paths_and_data_dir(node, run), names=(*survey.fleet.kubernetes.restart, ROLLING))
    ]


def describe_undo_leftovers(survey: Survey, run: str, held_back: Collection[tuple[str, str]] = ()) -> list[str]:
    """Return what still differs from the state before the run; empty if `undo` is complete on every reachable node.

    Containers in `held_back` are expected to have no restart policy, so that nothing starts them.
    """
    wrong: list[str] = []
    raising = find_raising_run(survey, run)  # it has verified its own hosts
    for node in survey.nodes:
        run_dir = node.run_dir(run)
        if run_dir is None or not node.is_accessible or (raising is not None and node.run_dir(raising.id)):
            continue
        wrong += [
            _(
                "{node}: {instance}, created by the run, still exists",
                node=node.name,
                instance=describe_instance(survey, node, c),
            )
            for c in _containers_created_by_run(node, run)
        ]
        own = {c.id: c for c in node.containers if c.id in run_dir.names} | _find_replacement_containers(node, run_dir)
        for old, container in own.items():
            name = run_dir.names[old]
            was = (name, "no" if (node.name, name) in held_back else run_dir.policies.get(old, "no"))
            now = (container.name, container.restart_policy)
            if was != now:
                wrong.append(
                    _(
                        "{node}: {instance}, restart {policy}, was {earlier_state}, restart {earlier_policy}",
                        node=node.name,
                        instance=describe_instance(survey, node, container),
                        policy=now[1],
                        earlier_state=was[0],
                        earlier_policy=was[1],
                    )
                )
            elif is_started_since_run(survey, node, run_dir, replace(container, id=old)):
                wrong.append(
                    _(
                        "{node}: {noun} {name} is running, but was not before the run",
                        node=node.name,
                        noun=instance_noun_for(survey, node),
                        name=name,
                    )
                )
        if run_dir.original:
            wrong.append(_("{node}: its original data is still in {path}", node=node.name, path=run_dir.path))
        if run_dir.parted:
            wrong.append(_("{node}: its WAL is still in the backup of run {run}", node=node.name, run=run))
        if run_dir.no_data and node.has_member_data and not run_dir.ran:
            wrong.append(_("{node}: it had no data before the run, but has data now", node=node.name))
    return wrong
