"""Decide which hosts have failed during a run, and whether the run may continue without them unasked.

It may if no acknowledged write can be lost, and if the hosts that cannot be stopped are too few for a quorum of their own.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import ClusterMember, live_members, members_of_configuration, quorum, voting_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import find_rebootstrapped_hosts
from fleetrecover.cluster.run_data import is_reset_copy_installed, was_read_from_backup
from fleetrecover.cluster.runs import run_paths
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import CommandFailed, FleetRecoverError, RemoteError, Unreachable, strip_host_prefix
from fleetrecover.etcd.output import FORGOTTEN
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_fence, plan_resume_rolling_snapshots
from fleetrecover.planning.instances import temporary_instance_name
from fleetrecover.planning.left_out import plan_left_out_backups
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.repair import has_panicked_on_lost_entries, remove_dead_member_step
from fleetrecover.planning.run_record import build_base_manifest
from fleetrecover.planning.units import unit_planner_for
from fleetrecover.shell.codes import STILL_RUNNING
from fleetrecover.steps import (
    AddMember,
    AwaitQuorum,
    BackUpData,
    Fence,
    FinishRun,
    InstallCopy,
    InstallSeed,
    OpenRun,
    RemoveLeftover,
    Stage,
    StageName,
    Step,
    StopUnit,
    build_stage,
)
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.evidence import build_survivor_candidates

Failures = Mapping[str, FleetRecoverError]
Done = Collection[tuple[str, str]]
"""Steps of a run, as (class name, host)."""


def writable_members(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the members that have committed a request. A read also succeeds while the quorum cannot store an entry."""
    return tuple(node for node in survey.healthy_nodes if node.alarms is not None)


# --- which hosts have failed ---


def find_hosts_at_fault(
    before: Survey, steps: Sequence[Step], new_survey: Survey, failures: Failures
) -> dict[str, FleetRecoverError]:
    """Return the hosts whose fault the `failures` are, each with its own error. `steps` were planned from `before`.

    A step also fails on a healthy host if the quorum or the source of its data is gone. So a host that has vanished is blamed
    first, and a member that served before and still runs never is.
    """
    stopped = {step.node for step in steps if isinstance(step, Fence | StopUnit)}
    serving = {node.name for node in before.healthy_nodes} - stopped
    own = {name: error for name, error in failures.items() if not isinstance(error, RemoteError) or error.host == name}
    vanished: dict[str, FleetRecoverError] = {}
    for node in new_survey.nodes:
        if not node.is_accessible and (before.node(node.name).is_accessible or node.name in own):
            problem = node.problem or node.cli_problem
            reason = strip_host_prefix(node.name, problem.message) if problem else _("not reachable")
            vanished[node.name] = Unreachable(node.name, reason)
        elif node.name in serving and not node.running_containers:
            exited = RemoteError(node.name, node.last_error or _("etcd is not running"))
            vanished[node.name] = own.get(node.name, exited)
    if vanished:
        return vanished
    return {name: error for name, error in own.items() if name not in serving and not new_survey.node(name).is_healthy}


def hosts_with_lost_entries(new_survey: Survey, failed: Failures) -> frozenset[str]:
    """Return the hosts whose etcd has panicked for lack of entries. A survey misses that while it is being restarted."""
    return frozenset(
        name
        for name, error in failed.items()
        if FORGOTTEN in error.message or has_panicked_on_lost_entries(new_survey.node(name))
    )


def hosts_started_after_fence(new_survey: Survey, failed: Failures, failed_steps: Done) -> frozenset[str]:
    """Return the hosts whose data was in use when it was to be moved, by nothing that another fence would leave running.

    The kubelet of a host that has just booted may start etcd from a manifest that it read before the fence.
    """
    found = set()
    for name, error in failed.items():
        node, was_in_use = new_survey.node(name), isinstance(error, CommandFailed) and error.exit_code == STILL_RUNNING
        if was_in_use and (BackUpData.code, name) in failed_steps and node.is_accessible and not node.data_users:
            found.add(name)
    return frozenset(found)


def await_unhealthy_stage(survey: Survey, hosts: Collection[str], run: str) -> Stage | None:
    """Return the stage that waits for these members, if they are not healthy. One that has failed then gives its error.

    Without a quorum no member is healthy, so those that run are not suspected.
    """
    late = [
        node
        for node in map(survey.node, hosts)
        if not node.is_healthy and (survey.healthy_nodes or not node.running_containers)
    ]
    names = [node.name for node in late]
    lanes = [[_await_quorum_step(survey, [name], run)] for name in names]
    return build_stage("await", _("Wait for {hosts}", hosts=", ".join(names)), lanes, names)


def await_leader_stage(survey: Survey, hosts: Sequence[str], run: str) -> Stage:
    """Return the stage that waits for a leader among these members."""
    return Stage(
        StageName.QUORUM, _("Wait for a leader"), ((_await_quorum_step(survey, hosts, run),),), frozenset(hosts)
    )


def _await_quorum_step(survey: Survey, hosts: Sequence[str], run: str) -> AwaitQuorum:
    node = survey.node(hosts[0])
    data = node.data.real if node.data is not None else ""
    return AwaitQuorum(node.name, run_paths(node, run), data, nodes=tuple(hosts), else_reset=False)


# --- the guards ---


class Guard(Enum):
    """Why a run may not continue without some hosts. Each value completes "…, because"."""

    SAVED_PLAN = _("a saved plan runs exactly as it was saved")
    NOBODY_REMAINS = _("no other member would remain")
    SURVIVOR = _("no other host has the survivor's data")
    STILL_RUNS = _("etcd could not be stopped there, and still answers the other nodes")
    SECOND_CLUSTER = _("the voters that cannot be stopped could form a quorum of their own")
    WRITES = _("the remaining members may lack acknowledged writes")


def describe_why_not_continued(hosts: Iterable[str], reason: str) -> str:
    """Return the sentence of an ending that says why the run did not leave these hosts out."""
    return _("The run did not continue without {hosts}, because {reason}.", hosts=", ".join(hosts), reason=reason)


Voters = Sequence[str | None]
"""The host of each voter of one membership; None for a voter on no known host."""


def voter_hosts_of(members: Sequence[ClusterMember]) -> Voters:
    return [member.host for member in voting_members(members)]


@dataclass(frozen=True, kw_only=True)
class Stakes:
    """What a recovery or a restore must preserve if it continues without some hosts."""

    hosts: Collection[str]  # those that could serve in the end
    survivor: str | None = None  # it has the only copy of the data
    electorates: Sequence[Voters] = ()  # the memberships that could elect a leader


def find_reason_not_to_continue(
    stakes: Stakes, survey: Survey, failed: Collection[str], lost: Collection[str] = ()
) -> Guard | None:
    """Return why the run may not continue without the `failed` hosts; None if it may.

    etcd cannot be stopped on a host that the survey shows as inaccessible, or that was `lost` since.
    """
    if set(stakes.hosts) <= set(failed):
        return Guard.NOBODY_REMAINS
    if stakes.survivor in failed:
        return Guard.SURVIVOR
    present = [node.name for node in survey.nodes if node.is_accessible and node.name not in lost]
    for voters in stakes.electorates:
        # Voters that are unknown might be a quorum.
        if not voters or sum(host not in present for host in voters) >= quorum(len(voters)):
            return Guard.SECOND_CLUSTER
    # On a host that can be fenced, another program may have etcd's ports.
    if any(each.host in failed and each.host not in present and each.has_open_etcd_port for each in survey.sightings):
        return Guard.STILL_RUNS
    return None


def has_every_acknowledged_write(survey: Survey, survivor: str) -> bool:
    """Return whether the survivor has every write that its present cluster has acknowledged.

    A write that it lacks needs a quorum of voters whose logs are unknown or ahead of its own. Unlike the choice of a
    survivor, this leaves out the time before the run, whose losses the operator has accepted.
    """
    own = survey.node(survivor).log
    witnesses = _members_not_ahead_of_survivor(survey, survivor)
    if own is None or own.node_id not in witnesses:
        return False
    # A change of membership that is not known to be committed may never take effect.
    electorates = (own.configuration.voters, own.configuration_at_end.voters)
    return all(len(voters - witnesses) < quorum(len(voters)) for voters in electorates)


def _members_not_ahead_of_survivor(survey: Survey, survivor: str) -> set[int]:
    """Return the members that have forgotten nothing, and have no entry that the survivor lacks. A backup is no evidence."""
    own, bootstrapped = survey.node(survivor).log, find_rebootstrapped_hosts(survey)
    candidates = []
    for each in build_survivor_candidates(survey, RecoverOptions()):
        node = survey.node(each.host)
        is_member = own is not None and each.log.cluster_id == own.cluster_id and not was_read_from_backup(node)
        if is_member and each.honest and each.host not in bootstrapped and not has_panicked_on_lost_entries(node):
            candidates.append(each)
    choice = choose_survivor(candidates, {}, survivor)
    if own is None or isinstance(choice, NoChoice):
        return set()
    disqualified = {each.host for each in choice.aside}
    return {each.log.node_id for each in candidates if each.host not in disqualified and each.log.last <= own.last}


@dataclass(frozen=True)
class Attempt:
    """The plan that a recovery is applying, and what it was made from. `is_fenced`: its survivor was chosen from final logs."""

    survey: Survey
    diagnosis: Diagnosis
    plan: Plan
    is_fenced: bool = False

    @property
    def survivor(self) -> str | None:
        """The host from which the plan rebuilds the cluster, if it does."""
        return self.plan.survivor if self.plan.remedy is Remedy.RESET else None

    def is_rebuilding(self, new_survey: Survey) -> bool:
        """Return whether the survivor has yet to get the data of the new cluster, so that none of its members has run."""
        if self.survivor is None or (self.is_fenced and new_survey.healthy_nodes):
            return False
        return not is_reset_copy_installed(new_survey.node(self.survivor), self.plan.run)

    def assess_stakes(self, new_survey: Survey, failed: Collection[str], done_steps: Done) -> Stakes:
        """Return the stakes as a survey after the failures shows them."""
        electorates = list(self._earlier_electorates(new_survey, done_steps))
        writable = [node.name for node in writable_members(new_survey)]
        if set(writable) - set(failed):  # a quorum is on this side
            return Stakes(hosts=writable, electorates=electorates)
        logs = {node.name: node.log for node in new_survey.nodes if node.is_accessible and node.log is not None}
        best = max((log for name, log in logs.items() if name not in failed), key=lambda log: log.last, default=None)
        if best is not None:
            # A change of membership that is not known to be committed may never take effect.
            electorates += [
                voter_hosts_of(members_of_configuration(new_survey, each))
                for each in (best.configuration, best.configuration_at_end)
            ]
        # Only a reseed that has installed its data has other members with the survivor's.
        is_reseed = self.plan.method is not None and self.plan.method.name == RESEED
        has_copies = bool(writable) or (is_reseed and not self.is_rebuilding(new_survey))
        return Stakes(hosts=logs.keys(), survivor=None if has_copies else self.survivor, electorates=electorates)

    def _earlier_electorates(self, new_survey: Survey, done_steps: Done) -> Iterator[Voters]:
        """Yield the voters in the data of each lost host. That may be of an earlier cluster, or of a side that is given up."""
        for node in self.survey.nodes:
            is_out_of_reach = (
                not new_survey.node(node.name).is_accessible and (BackUpData.code, node.name) not in done_steps
            )
            if is_out_of_reach and node.log is not None and node.has_member_data:
                yield voter_hosts_of(members_of_configuration(self.survey, node.log.configuration_at_end))

    def predict_stakes(self, done_steps: Done) -> Stakes:
        """Return the stakes as the plan and its progress suggest them, while a lost host is still waited for."""
        installing = [(step.code, step.node) for step in self.plan.steps if isinstance(step, InstallCopy | InstallSeed)]
        if not installing:
            voters = voter_hosts_of(
                [each for each in self.diagnosis.members if not each.is_named_in(frozenset(self.plan.dead))]
            )
        elif any(each in done_steps for each in installing):  # the old members no longer count
            voters = [host for __, host in installing]
        else:
            voters = voter_hosts_of(self.diagnosis.members)
        added = {host for step, host in done_steps if step == AddMember.code} - set(voters)
        hosts = [node.name for node in self.survey.healthy_nodes] if self.survivor is None else [self.survivor]
        return Stakes(hosts=hosts, survivor=self.survivor, electorates=[[*voters, *added]])

    def preserves_every_write(self, new_survey: Survey, new_attempt: Attempt) -> bool:
        """Return whether a new plan loses no write beyond those that the operator has accepted to lose with this one."""
        if not set(new_attempt.plan.given_up) <= set(self.plan.given_up):
            return False
        if self.is_rebuilding(new_survey):
            if self.survey.healthy_nodes and not self.is_fenced:
                return False  # members were serving, and may have committed writes without the survivor
            # Until every etcd is stopped, the failed host may have acknowledged writes that the survivor lacks.
            is_as_proven = (
                self.is_fenced
                or _is_provably_complete(new_attempt.diagnosis.choice)
                or not _is_provably_complete(self.diagnosis.choice)
            )
            return is_as_proven and (new_attempt.plan.run, new_attempt.survivor) == (self.plan.run, self.survivor)
        if new_attempt.survivor is None or not new_attempt.is_rebuilding(new_survey):
            return True  # the members keep their data, and Raft keeps every write
        return has_every_acknowledged_write(new_survey, new_attempt.survivor)


def _is_provably_complete(choice: Choice | None) -> bool:
    return choice is not None and choice.proof is ProofKind.COMPLETE and not choice.loses


# --- what happens to the failed hosts ---


def stop_left_out_stages(ctx: PlanContext, *, backs_up: bool) -> list[Stage]:
    """Return the stages that stop etcd for good on the hosts in `ctx.left_out`, and with `backs_up` move its data away."""
    backups = plan_left_out_backups(ctx) if backs_up else {}
    lanes = []
    for node in ctx.reachable_nodes:
        if node.name not in ctx.left_out:
            continue
        ours = temporary_instance_name(ctx, node)
        lane: list[Step] = (
            [RemoveLeftover(*ctx.step_location(node), name=ours, made_by=ctx.run)] if ours is not None else []
        )
        lane += [*plan_fence(ctx, node), *backups.get(node.name, ())]
        if (lane or backs_up) and ctx.run_dir(node) is None:
            manifest = build_base_manifest(ctx, Remedy.REPAIR.value, "")
            lane.insert(
                0,
                OpenRun(
                    *ctx.step_location(node),
                    manifest=manifest,
                    containers=tuple(each.id for each in node.own_containers),
                ),
            )
        lanes.append(lane)
    hosts = ", ".join(lane[0].node for lane in lanes if lane)
    title = (
        _("Stop etcd and back up its data on {hosts}", hosts=hosts)
        if backs_up
        else _("Stop etcd on {hosts}", hosts=hosts)
    )
    everyone = frozenset(node.name for node in ctx.survey.nodes)
    stages = unit_planner_for(ctx).add_unit_steps(
        [build_stage("leave-out", title, lanes)], spared=everyone, alone=everyone, release=False
    )
    return [replace(part, essential=frozenset()) for part in stages if part is not None]


def finish_left_out_stage(ctx: PlanContext) -> Stage | None:
    """Return the stage that ends the run on the hosts in `ctx.left_out`, which the later plans do not see."""
    nodes = [node for node in ctx.reachable_nodes if node.name in ctx.left_out]
    lanes = [[*plan_resume_rolling_snapshots(ctx, node), FinishRun(*ctx.step_location(node))] for node in nodes]
    return build_stage("finish", _("Mark the run as finished"), lanes)


def remove_left_out_stage(ctx: PlanContext) -> Stage | None:
    """Return the stage that removes the members of the hosts in `ctx.left_out` from a cluster that has a quorum."""
    contact = next(
        (node for node in ctx.survey.healthy_nodes if own_container(ctx.survey, node)), ctx.survey.healthy_nodes[0]
    )
    members = [member for member in live_members(ctx.survey, ctx.survey.healthy_nodes) if member.host in ctx.left_out]
    steps = [remove_dead_member_step(ctx, member, contact) for member in members]
    title = _("Remove {hosts}", hosts=", ".join(member.label for member in members))
    return build_stage("remove", title, [steps], [contact.name])
