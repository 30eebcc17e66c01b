"""The released planner classes. Their methods forward to the functions of a `PlanContext` that replaced them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from fleetrecover._compat import old_arguments
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import ClusterMember, choose_peer_address
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.commands.election import ElectionCandidate
from fleetrecover.commands.paths import RunPaths
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.etcd.log import Log
from fleetrecover.facts import Container, Definition, NodeFacts, RunDir, RunManifest, Survey, WorkDir
from fleetrecover.model import Fleet
from fleetrecover.planning import data_layout, fencing, guards, instances, run_record, space
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.plan import Method, Plan
from fleetrecover.planning.recovery import join, planner, repair
from fleetrecover.planning.recovery.methods import reseed, reset
from fleetrecover.planning.recovery.start import start_intact_members_stages
from fleetrecover.planning.restore.inputs import RestoreInputs, RestoreJob, RestorePlan
from fleetrecover.planning.restore.stages import build_restore_plan
from fleetrecover.runtime import Runtime
from fleetrecover.steps import KeepElsewhere, Quarantine, RemoveMember, Stage, Step, UpdateMember

_Stages = list[Stage | None]


@dataclass(kw_only=True)
class Site:
    """A survey and a run."""

    survey: Survey
    run: str
    started: str
    tool: str
    notes: list[str] = field(default_factory=list)
    settled: set[str] = field(default_factory=set)
    left_out: dict[str, str] = field(default_factory=dict)

    def _context(self) -> PlanContext:
        """Return a context of the fields as they are now. What a planner collects in it is collected here."""
        return self._sharing(PlanContext(survey=self.survey, run=self.run, started=self.started, tool=self.tool))

    def _sharing(self, ctx: PlanContext) -> PlanContext:
        return replace(ctx, notes=self.notes, switched_over=self.settled, left_out=self.left_out)

    def nodes(self) -> list[NodeFacts]:
        return self._context().reachable_nodes

    def name(self, node: NodeFacts) -> str:
        return self._context().instance_name(node)

    def data(self, node: NodeFacts) -> str:
        return self._context().data_dir(node)

    def paths(self, node: NodeFacts) -> RunPaths:
        return self._context().run_paths(node)

    def rt(self, node: NodeFacts) -> Runtime:
        return self._context().runtime(node)

    def where(self, node: NodeFacts) -> tuple[str, RunPaths, str]:
        return self._context().step_location(node)

    def keep(self, node: NodeFacts) -> RunDir | None:
        return self._context().run_dir(node)

    def fleet_policy(self) -> str:
        return instances.fleet_restart_policy(self._context())


@dataclass(kw_only=True)
class Recovering(Site):
    """The inputs of a recovery."""

    diagnosis: Diagnosis
    wish: RecoverOptions
    work: WorkDir | None = None
    names_only: bool = False
    method: Method | None = None

    def _context(self) -> PlanContext:
        ctx = PlanContext.from_diagnosis(
            self.survey, self.diagnosis, self.wish, run=self.run, started=self.started, tool=self.tool
        )
        return self._sharing(replace(ctx, work_dir=self.work, names_only=self.names_only, method=self.method))

    @property
    def open_run(self) -> ActiveRun | None:
        return self._context().open_run

    @property
    def resets(self) -> bool:
        return self._context().rebuilds_cluster

    def dead(self, node: NodeFacts) -> bool:
        return self._context().is_dead(node)

    def adopted(self, node: NodeFacts) -> bool:
        return self._context().has_installed_data(node)

    def around_units(self, stages: Sequence[Stage | None]) -> _Stages:
        return planner._with_systemd_unit_stages(self._context(), list(stages))

    def to_close(self, node: NodeFacts, stages: Iterable[Stage | None]) -> bool:
        return run_record.needs_run_closed(self._context(), node, stages)

    def pin(self, survivor: str | None) -> RunManifest:
        return run_record.build_recovery_manifest(self._context(), survivor)

    def open(self, node: NodeFacts, survivor: str | None) -> list[Step]:
        return run_record.plan_open_run(self._context(), node, survivor)

    def close_stale(self, node: NodeFacts) -> list[Step]:
        return run_record.plan_close_stale_runs(self._context(), node)

    def discard(self, node: NodeFacts) -> str:
        return run_record.unused_discard_dir_name(self._context(), node)

    def rolling(self, node: NodeFacts) -> list[Step]:
        return fencing.plan_stop_rolling_snapshots(self._context(), node)

    def rolling_again(self, node: NodeFacts) -> list[Step]:
        return fencing.plan_resume_rolling_snapshots(self._context(), node)

    def to_fence(self) -> list[NodeFacts]:
        return fencing.nodes_in_fencing_order(self._context())

    def fence(self, node: NodeFacts) -> list[Step]:
        return fencing.plan_fence(self._context(), node)

    def leftovers(self, node: NodeFacts) -> list[Step]:
        return fencing.plan_leftover_removal(self._context(), node)

    def quarantines(self, node: NodeFacts) -> tuple[str, ...]:
        return fencing.isolated_container_names(self._context(), node)

    def leftover(self, node: NodeFacts) -> tuple[str, ...]:
        return fencing.existing_isolated_containers(self._context(), node)

    def replaced_by(self, node: NodeFacts) -> str | None:
        return instances.temporary_instance_name(self._context(), node)

    def own(self, node: NodeFacts) -> Container:
        return instances.require_instance(self._context(), node)

    def spec(self, node: NodeFacts, own: Container) -> Definition:
        return instances.require_rewritable_definition(self._context(), node, own)

    def start_own(
        self,
        node: NodeFacts,
        *,
        waits_for: str = "health",
        afresh: bool = False,
        called: ElectionCandidate | None = None,
    ) -> list[Step]:
        return instances.plan_start_own_instance(
            self._context(), node, waits_for=waits_for, restart=afresh, candidate=called
        )

    def update(self, chief: NodeFacts, seat: ClusterMember, urls: tuple[str, ...], *, detour: bool) -> UpdateMember:
        return join.update_peer_urls_step(self._context(), chief, seat, urls, detour=detour)


class Room(Recovering):
    """Replaced by `planning.space` and `planning.data_layout`."""

    def refuse_work_dir(self) -> None:
        if self.wish.work_dir is not None:
            # That refusal comes first, whichever node is the survivor.
            raise reseed.refusals(replace(self._context(), survivor=self.survey.nodes[0].name))[0]

    def need(self, node: NodeFacts) -> tuple[int, bool]:
        return space.size_working_copy(self._context(), node)

    def wal_size(self, node: NodeFacts) -> int:
        return space.separate_wal_bytes(self._context(), node)

    def wal_again(self, node: NodeFacts) -> int:
        return space.extra_bytes_for_wal_copy(self._context(), node)

    def probe_reflink(self, node: NodeFacts) -> list[Step]:
        return space.plan_reflink_probe(self._context(), node)

    def keeps_elsewhere(self, node: NodeFacts, keep: RunDir | None) -> bool:
        return space.needs_work_dir_backup(self._context(), node, keep)

    def keep_elsewhere(self, node: NodeFacts, keep: RunDir | None, paths: RunPaths, data: str) -> KeepElsewhere:
        return space.work_dir_backup_step(self._context(), node, keep, paths, data)

    def crowded(self, node: NodeFacts, chief: NodeFacts) -> str | None:
        return space.why_no_space_to_join(self._context(), node, chief)

    def scattered(self, node: NodeFacts) -> str | None:
        return data_layout.why_data_is_unmovable(self._context(), node)

    def refuse_scattered(self, node: NodeFacts) -> None:
        data_layout.require_movable_data(self._context(), node)

    def walled(self, node: NodeFacts, chief: NodeFacts) -> str | None:
        return data_layout.why_wal_cannot_be_created(self._context(), node, chief)

    def cannot_join(self, node: NodeFacts, chief: NodeFacts) -> str | None:
        return join.why_cannot_join(self._context(), node, chief)


class Joining(Room):
    """Replaced by `planning.recovery.join`."""

    def etcd_address(self, node: NodeFacts) -> str:
        return choose_peer_address(self.survey, self.diagnosis.members, node)

    def joiners(self, survivor: str) -> list[NodeFacts]:
        return join.select_joiners(self._context(), survivor)

    def prepare(self, node: NodeFacts, chief: NodeFacts, *, seated: bool = False) -> list[Step]:
        return join.plan_joiner_preparation(self._context(), node, chief, retains_data=seated)

    def made_anew(self, node: NodeFacts) -> set[str]:
        return join.paths_created_on_start(self._context(), node)

    def join_spec(self, node: NodeFacts, chief: NodeFacts) -> tuple[Definition, tuple[str, ...]]:
        return join.joiner_definition(self._context(), node, chief)

    def learners(self, chief: NodeFacts) -> bool:
        return join.joins_as_learner(self._context(), chief)

    def grow(self, node: NodeFacts, chief: NodeFacts, seat: ClusterMember | None = None) -> Stage | None:
        return join.join_stage(self._context(), node, chief, seat)

    def takes_over(self, node: NodeFacts, *, joins: bool) -> Step | None:
        return join.plan_learner_container_switch(self._context(), node, joins=joins)

    def member_of(self, node: NodeFacts, spec: Definition) -> tuple[str, tuple[str, ...]]:
        return join.member_name_and_peer_urls(self._context(), node, spec)

    def settle(self, joined: Sequence[tuple[NodeFacts, bool]], chief: NodeFacts) -> Stage | None:
        return join.switch_to_own_instances_stage(self._context(), joined, chief)


class Resetting(Joining):
    """Replaced by `planning.recovery.methods.reset`."""

    def reset(self, survivor: str) -> tuple[_Stages, list[str]]:
        return reset.stages(replace(self._context(), survivor=survivor))

    def place_survivor(self, chief: NodeFacts) -> Stage | None:
        return reset.update_survivor_url_stage(self._context(), chief)

    def pending(self, chief: NodeFacts) -> Mapping[str, ClusterMember]:
        return reset._voters_added_since_reset(self._context(), chief)

    def seated(self, node: NodeFacts, pending: Mapping[str, ClusterMember]) -> bool:
        return reset.holds_voter_data(self._context(), node, pending)

    def survivor_lane(self, node: NodeFacts, *, alone: bool = True) -> list[Step]:
        return reset._reset_and_start_steps(self._context(), node, alone=alone)

    def reset_steps(self, node: NodeFacts, keep: RunDir | None, paths: RunPaths, data: str) -> list[Step]:
        return reset.reset_steps(self._context(), node, keep, paths, data)

    def quarantine(self, node: NodeFacts, log: Log, spec: Definition, paths: RunPaths, data: str) -> Quarantine:
        return reset._isolated_reset_step(self._context(), node, log, spec, paths, data)


class Repairing(Joining):
    """Replaced by `planning.recovery.repair`."""

    def repair(self, survivor: str | None) -> tuple[_Stages, list[str]]:
        ctx = replace(self._context(), survivor=survivor)
        planned = repair.repair_stages(ctx)
        self.names_only = ctx.names_only
        return planned

    def leader(self) -> NodeFacts:
        return repair._choose_contact_member(self._context())

    def name_back(self, node: NodeFacts) -> list[Step]:
        return repair._restore_instance_name_steps(self._context(), node)

    def remove_dead(self, seat: ClusterMember, chief: NodeFacts) -> RemoveMember:
        return repair.remove_dead_member_step(self._context(), seat, chief)

    def spelt(self, seat: ClusterMember) -> str:
        return repair._dead_option_value(self._context(), seat)

    def remove(self, seat: ClusterMember, chief: NodeFacts, why: str) -> RemoveMember:
        return repair._remove_member_step(self._context(), seat, chief, why)

    def removal(self, step: RemoveMember, chief: NodeFacts) -> Stage | None:
        return repair._removal_stage(self._context(), step, chief)

    def healthy(self, seat: ClusterMember) -> bool:
        return repair._is_member_healthy(self._context(), seat)

    def ended(self, node: NodeFacts, own: Container) -> bool:
        return repair._crashed_during_run(self._context(), node, own)

    def follows(self, node: NodeFacts, seat: ClusterMember) -> bool:
        return repair._is_learner_in_own_instance(self._context(), node, seat)

    def needed(self, node: NodeFacts, seat: ClusterMember | None) -> str | None:
        return repair.why_needed_for_quorum(self._context(), node, seat)

    def promotion(self, node: NodeFacts, seat: ClusterMember, chief: NodeFacts) -> Stage | None:
        return repair.promotion_stage(self._context(), node, seat, chief)

    def mend_healthy(self, node: NodeFacts, seat: ClusterMember, chief: NodeFacts, own: Container | None) -> _Stages:
        return repair._plan_healthy_host(self._context(), node, seat, chief, own)


class Maker(Resetting, Repairing):
    """Replaced by `planning.recovery.planner`."""

    def plan(self) -> Plan:
        ctx = self._context()
        plan = planner.build_plan(ctx, self.diagnosis)
        self.names_only, self.method = ctx.names_only, ctx.method
        return plan

    def within(self, survivor: str) -> str:
        node = self.survey.node(survivor)
        own = own_container(self.survey, node)
        return self.rt(node).within(own.spec) if own is not None and own.spec is not None else ""

    def start(self) -> _Stages:
        return start_intact_members_stages(self._context(), self.diagnosis.startable)


@old_arguments("check_plan")
def check_plan(fleet: Fleet, plan: Plan) -> None:
    """Check the invariants of a plan."""
    guards.check_plan_invariants(fleet, plan)


@dataclass
class ReseedStages:
    """Replaced by `planning.recovery.methods.reseed`."""

    maker: Maker
    survivor: str


@dataclass(kw_only=True)
class RestoredMembers(Site):
    """The inputs of a restore."""

    situation: RestoreInputs
    token: str
    note: Mapping[str, Any] | None


class RestoreMaker(RestoredMembers):
    """Replaced by `planning.restore.stages`."""

    def plan(self, *, resumed: bool) -> RestorePlan:
        """Return the plan of the restore."""
        ctx = self._context()
        ctx.options, ctx.members = RecoverOptions(dead=self.situation.dead), self.situation.seats
        return build_restore_plan(ctx, RestoreJob(self.situation, self.token, self.note), resumed=resumed)
