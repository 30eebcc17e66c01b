"""Decide which hosts have failed during a run, and whether the run may continue without them unasked.

It may if no acknowledged write can be lost, and if the hosts that cannot be stopped are too few for a quorum of their own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum

from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import ClusterMember, live_seats, members_of, quorum, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import rebootstrapped
from fleetrecover.cluster.run_data import adopted, read_from_backup
from fleetrecover.cluster.run_ids import run_paths
from fleetrecover.diagnosis.result import Diagnosis
from fleetrecover.errors import FleetRecoverError, RemoteError, Unreachable, without_host
from fleetrecover.etcd._log_text import FORGOTTEN
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import fence, resume_rolling_snapshots
from fleetrecover.planning.instances import temporary_instance
from fleetrecover.planning.left_out import back_up_left_out
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.repair import has_forgotten_entries, remove_dead
from fleetrecover.planning.run_record import base_manifest
from fleetrecover.planning.units import units_of_plan
from fleetrecover.steps import (
    AddMember,
    Adopt,
    AdoptSeed,
    AwaitQuorum,
    Fence,
    FinishRun,
    KeepData,
    OpenRun,
    RemoveLeftover,
    Stage,
    Step,
    StopUnit,
    stage,
)
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.evidence import candidates_of

Failures = Mapping[str, FleetRecoverError]
Done = Collection[tuple[str, str]]
"""The steps of a run that have succeeded, as (class name, host)."""


def writable_members(survey: Survey) -> tuple[NodeFacts, ...]:
    """Return the members that have committed a request. A read also succeeds while the quorum cannot store an entry."""
    return tuple(node for node in survey.healthy if node.alarms is not None)


# --- which hosts have failed ---


def failed_hosts(
    before: Survey, steps: Sequence[Step], now: Survey, failures: Failures
) -> dict[str, FleetRecoverError]:
    """Return the hosts whose fault the `failures` are, each with its own error. `steps` were planned from `before`.

    A step also fails on a healthy host if the quorum or the source of its data is gone. So a host that has vanished is blamed
    first, and a member that served before and still runs never is.
    """
    stopped = {step.node for step in steps if isinstance(step, Fence | StopUnit)}
    serving = {node.name for node in before.healthy} - stopped
    own = {name: error for name, error in failures.items() if not isinstance(error, RemoteError) or error.host == name}
    vanished: dict[str, FleetRecoverError] = {}
    for node in now.nodes:
        if not node.accessible and (before.node(node.name).accessible or node.name in own):
            problem = node.problem or node.cli_problem
            reason = without_host(node.name, problem.message) if problem else _("not reachable")
            vanished[node.name] = Unreachable(node.name, reason)
        elif node.name in serving and not node.up:
            exited = RemoteError(node.name, node.last_error or _("etcd is not running"))
            vanished[node.name] = own.get(node.name, exited)
    if vanished:
        return vanished
    return {name: error for name, error in own.items() if name not in serving and not now.node(name).healthy}


def forgetful_hosts(now: Survey, failed: Failures) -> frozenset[str]:
    """Return the hosts whose etcd has panicked for lack of entries. A survey misses that while it is being restarted."""
    return frozenset(
        name for name, error in failed.items() if FORGOTTEN in error.message or has_forgotten_entries(now.node(name))
    )


def await_unhealthy(survey: Survey, hosts: Collection[str], run: str) -> Stage | None:
    """Return the stage that waits for these members, if they are not healthy. One that has failed then gives its error.

    Without a quorum no member is healthy, so those that run are not suspected.
    """
    late = [node for node in map(survey.node, hosts) if not node.healthy and (survey.healthy or not node.up)]
    names = [node.name for node in late]
    lanes = [[_await(survey, [name], run)] for name in names]
    return stage("await", _("Wait for {hosts}", hosts=", ".join(names)), lanes, names)


def await_leader(survey: Survey, hosts: Sequence[str], run: str) -> Stage:
    """Return the stage that waits for a leader among these members."""
    return Stage("quorum", _("Wait for a leader"), ((_await(survey, hosts, run),),), frozenset(hosts))


def _await(survey: Survey, hosts: Sequence[str], run: str) -> AwaitQuorum:
    node = survey.node(hosts[0])
    data = node.data.real if node.data is not None else ""
    return AwaitQuorum(node.name, run_paths(node, run), data, tuple(hosts), else_reset=False)


# --- the guards ---


class Guard(Enum):
    """Why a run may not continue without some hosts. Each value completes "…, because"."""

    SAVED_PLAN = _("a saved plan runs exactly as it was saved")
    NOBODY_REMAINS = _("no other member would remain")
    SURVIVOR = _("no other host has the survivor's data")
    STILL_RUNS = _("etcd could not be stopped there, and still answers the other nodes")
    SECOND_CLUSTER = _("the voters that cannot be stopped could form a quorum of their own")
    WRITES = _("the remaining members may lack acknowledged writes")


def not_continued(hosts: Iterable[str], reason: str) -> str:
    """Return the sentence of an ending that says why the run did not leave these hosts out."""
    return _("The run did not continue without {hosts}, because {reason}.", hosts=", ".join(hosts), reason=reason)


Voters = Sequence[str | None]
"""The host of each voter of one membership; None for a voter on no known host."""


def voters_of(members: Sequence[ClusterMember]) -> Voters:
    """Return the hosts of these members' voters."""
    return [member.host for member in voting(members)]


@dataclass(frozen=True, kw_only=True)
class Stakes:
    """What a recovery or a restore must preserve if it continues without some hosts."""

    hosts: Collection[str]  # those that could serve in the end
    survivor: str | None = None  # it has the only copy of the data
    electorates: Sequence[Voters] = ()  # the memberships that could elect a leader


def guard_against(stakes: Stakes, survey: Survey, failed: Collection[str], lost: Collection[str] = ()) -> Guard | None:
    """Return why the run may not continue without the `failed` hosts; None if it may.

    etcd cannot be stopped on a host that the survey shows as inaccessible, or that was `lost` since.
    """
    if set(stakes.hosts) <= set(failed):
        return Guard.NOBODY_REMAINS
    if stakes.survivor in failed:
        return Guard.SURVIVOR
    present = [node.name for node in survey.nodes if node.accessible and node.name not in lost]
    for voters in stakes.electorates:
        # Voters that are unknown might be a quorum.
        if not voters or sum(host not in present for host in voters) >= quorum(len(voters)):
            return Guard.SECOND_CLUSTER
    # On a host that can be fenced, another program may have etcd's ports.
    if any(each.host in failed and each.host not in present and each.etcd_answers for each in survey.sightings):
        return Guard.STILL_RUNS
    return None


def has_every_write(survey: Survey, survivor: str) -> bool:
    """Return whether the survivor has every write that its present cluster has acknowledged.

    A write that it lacks needs a quorum of voters whose logs are unknown or ahead of its own. Unlike the choice of a
    survivor, this leaves out the time before the run, whose losses the operator has accepted.
    """
    own = survey.node(survivor).log
    witnesses = _witnesses(survey, survivor)
    if own is None or own.node_id not in witnesses:
        return False
    # A change of membership that is not known to be committed may never take effect.
    electorates = (own.configuration.voters, own.configuration_at_end.voters)
    return all(len(voters - witnesses) < quorum(len(voters)) for voters in electorates)


def _witnesses(survey: Survey, survivor: str) -> set[int]:
    """Return the members that have forgotten nothing, and have no entry that the survivor lacks. A backup is no evidence."""
    own, bootstrapped = survey.node(survivor).log, rebootstrapped(survey)
    candidates = []
    for each in candidates_of(survey, RecoverOptions()):
        node = survey.node(each.host)
        is_member = own is not None and each.log.cluster_id == own.cluster_id and not read_from_backup(node)
        if is_member and each.honest and each.host not in bootstrapped and not has_forgotten_entries(node):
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

    def is_rebuilding(self, now: Survey) -> bool:
        """Return whether the survivor has yet to get the data of the new cluster, so that none of its members has run."""
        if self.survivor is None or (self.is_fenced and now.healthy):
            return False
        return not adopted(now.node(self.survivor), self.plan.run)

    def stakes(self, now: Survey, failed: Collection[str], done: Done) -> Stakes:
        """Return the stakes as a survey after the failures shows them."""
        electorates = list(self._earlier_electorates(now, done))
        writable = [node.name for node in writable_members(now)]
        if set(writable) - set(failed):  # a quorum is on this side
            return Stakes(hosts=writable, electorates=electorates)
        logs = {node.name: node.log for node in now.nodes if node.accessible and node.log is not None}
        best = max((log for name, log in logs.items() if name not in failed), key=lambda log: log.last, default=None)
        if best is not None:
            # A change of membership that is not known to be committed may never take effect.
            electorates += [
                voters_of(members_of(now, each)) for each in (best.configuration, best.configuration_at_end)
            ]
        # Only a reseed that has installed its data has other members with the survivor's.
        is_reseed = self.plan.method is not None and self.plan.method.name == RESEED
        has_copies = bool(writable) or (is_reseed and not self.is_rebuilding(now))
        return Stakes(hosts=logs.keys(), survivor=None if has_copies else self.survivor, electorates=electorates)

    def _earlier_electorates(self, now: Survey, done: Done) -> Iterator[Voters]:
        """Yield the voters in the data of each lost host. That may be of an earlier cluster, or of a side that is given up."""
        for node in self.survey.nodes:
            is_out_of_reach = not now.node(node.name).accessible and (KeepData.__name__, node.name) not in done
            if is_out_of_reach and node.log is not None and node.has_member:
                yield voters_of(members_of(self.survey, node.log.configuration_at_end))

    def expected_stakes(self, done: Done) -> Stakes:
        """Return the stakes as the plan and its progress suggest them, while a lost host is still waited for."""
        installing = [
            (type(step).__name__, step.node) for step in self.plan.steps if isinstance(step, Adopt | AdoptSeed)
        ]
        if not installing:
            voters = voters_of([each for each in self.diagnosis.seats if not each.among(frozenset(self.plan.dead))])
        elif any(each in done for each in installing):  # the old members no longer count
            voters = [host for __, host in installing]
        else:
            voters = voters_of(self.diagnosis.seats)
        added = {host for step, host in done if step == AddMember.__name__} - set(voters)
        hosts = [node.name for node in self.survey.healthy] if self.survivor is None else [self.survivor]
        return Stakes(hosts=hosts, survivor=self.survivor, electorates=[[*voters, *added]])

    def keeps_every_write(self, now: Survey, fresh: Attempt) -> bool:
        """Return whether a new plan loses no write beyond those that the operator has accepted to lose with this one."""
        if not set(fresh.plan.given_up) <= set(self.plan.given_up):
            return False
        if self.is_rebuilding(now):
            if self.survey.healthy and not self.is_fenced:
                return False  # members were serving, and may have committed writes without the survivor
            # Until every etcd is stopped, the failed host may have acknowledged writes that the survivor lacks.
            is_as_proven = (
                self.is_fenced or _is_complete(fresh.diagnosis.choice) or not _is_complete(self.diagnosis.choice)
            )
            return is_as_proven and (fresh.plan.run, fresh.survivor) == (self.plan.run, self.survivor)
        if fresh.survivor is None or not fresh.is_rebuilding(now):
            return True  # the members keep their data, and Raft keeps every write
        return has_every_write(now, fresh.survivor)


def _is_complete(choice: Choice | None) -> bool:
    return choice is not None and choice.proof is ProofKind.COMPLETE and not choice.loses


# --- what happens to the failed hosts ---


def setting_aside(ctx: PlanContext, *, backs_up: bool) -> list[Stage]:
    """Return the stages that stop etcd for good on the hosts in `ctx.left_out`, and with `backs_up` move its data away."""
    backups = back_up_left_out(ctx) if backs_up else {}
    lanes = []
    for node in ctx.reachable:
        if node.name not in ctx.left_out:
            continue
        ours = temporary_instance(ctx, node)
        lane: list[Step] = [RemoveLeftover(*ctx.where(node), ours, ctx.run)] if ours is not None else []
        lane += [*fence(ctx, node), *backups.get(node.name, ())]
        if (lane or backs_up) and ctx.run_dir(node) is None:
            manifest = base_manifest(ctx, Remedy.REPAIR.value, "")
            lane.insert(0, OpenRun(*ctx.where(node), manifest, tuple(each.id for each in node.theirs)))
        lanes.append(lane)
    hosts = ", ".join(lane[0].node for lane in lanes if lane)
    title = (
        _("Stop etcd and back up its data on {hosts}", hosts=hosts)
        if backs_up
        else _("Stop etcd on {hosts}", hosts=hosts)
    )
    everyone = frozenset(node.name for node in ctx.survey.nodes)
    stages = units_of_plan(ctx).around(
        [stage("leave-out", title, lanes)], spared=everyone, alone=everyone, release=False
    )
    return [replace(part, essential=frozenset()) for part in stages if part is not None]


def closing(ctx: PlanContext) -> Stage | None:
    """Return the stage that ends the run on the hosts in `ctx.left_out`, which the later plans do not see."""
    nodes = [node for node in ctx.reachable if node.name in ctx.left_out]
    lanes = [[*resume_rolling_snapshots(ctx, node), FinishRun(*ctx.where(node))] for node in nodes]
    return stage("finish", _("Mark the run as finished"), lanes)


def removing(ctx: PlanContext) -> Stage | None:
    """Return the stage that removes the members of the hosts in `ctx.left_out` from a cluster that has a quorum."""
    contact = next((node for node in ctx.survey.healthy if own_container(ctx.survey, node)), ctx.survey.healthy[0])
    members = [member for member in live_seats(ctx.survey, ctx.survey.healthy) if member.host in ctx.left_out]
    steps = [remove_dead(ctx, member, contact) for member in members]
    title = _("Remove {hosts}", hosts=", ".join(member.label for member in members))
    return stage("remove", title, [steps], [contact.name])
