"""What is left of an interrupted reset, reseed or undo after further failures, and whether it can or must be resumed."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from fleetrecover.cluster.declared_dead import resolve_dead_arguments
from fleetrecover.cluster.members import ClusterMember, members_of_configuration, quorum, voting_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import has_data_for_undo_to_move, is_reset_copy_installed
from fleetrecover.cluster.runs import ActiveRun, Run, RunState, find_open_run, list_runs
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESEED, NodeFacts, RunDir, RunManifest, Survey, mark_permanent_containers


def mark_stale_runs_finished(survey: Survey, options: RecoverOptions) -> Survey:
    """Return the survey with the runs that need no further work marked as finished. The next run closes them on the
    nodes.

    - a run that was killed after marking only some nodes as finished;
    - a completed reset whose cluster has lost its quorum again, with every missing voter declared dead;
    - a reseed whose survivor is gone, and whose data is in place on other nodes.

    A restore that has stopped nothing is marked as undone instead.
    """
    survey = mark_idle_restores_undone(_mark_handed_over_undos_done(survey, options))
    over = {run.id for run in list_runs(survey) if run.is_over}
    run, options = find_open_run(survey), resolve_dead_arguments(survey, options)
    if run is not None and run.has_moved_data and run.kind == Remedy.RESET:
        survivor = survey.accessible_node(run.survivor)
        membership = (
            post_reset_membership(survey, options.dead, run.run, run.survivor) if survivor is not None else None
        )
        left = (membership is not None and membership.is_quorum_lost_for_good) or is_seeded_and_survivor_gone(
            survey, options.dead, run
        )
        if left and not survey.healthy_nodes:  # with a quorum, the run is finished normally
            over.add(run.run)
        # A reset supersedes earlier repairs, which a node that was unreachable still shows as open.
        over |= {
            manifest.run
            for manifest in _open_manifests(survey)
            if manifest.kind == Remedy.REPAIR and manifest.run < run.run
        }
    return replace(survey, nodes=tuple(_mark_runs_finished(node, over) for node in survey.nodes))


def _mark_handed_over_undos_done(survey: Survey, options: RecoverOptions) -> Survey:
    """Return the survey with the undo marked as done whose data this recovery raises. To any other command it stays open.

    An undo removes no voter, so `recover` may finish its recovery instead if that takes a removal.
    """
    waiting = {options.undoes}
    if options.dead or _is_replacement_held_up(survey):
        waiting.update(run.undoes for run in list_runs(survey) if run.active_run is not None)
    if not any(waiting):
        return survey
    nodes = []
    for node in survey.nodes:
        run_dirs = tuple(
            replace(each, undone=True, undoing=False) if each.run in waiting else each for each in node.run_dirs
        )
        nodes.append(replace(node, run_dirs=run_dirs))
    return replace(survey, nodes=tuple(nodes))


def _is_replacement_held_up(survey: Survey) -> bool:
    """Return whether a member of an available cluster has lost its WAL, and etcd would refuse to add it while another is down."""
    down = [node for node in survey.nodes if not node.is_healthy and node.run_dirs]
    has_lost_wal = any(node.has_no_wal or not node.has_member_data for node in down)
    return bool(survey.healthy_nodes) and len(down) > 1 and has_lost_wal


def mark_idle_restores_undone(survey: Survey) -> Survey:
    """Return the survey with each idle restore marked as undone, so that the next run removes its files."""
    for run in list_runs(survey):
        if run.is_idle_restore:
            survey = mark_run_withdrawn(survey, run.id)
    return survey


def mark_run_withdrawn(survey: Survey, run: str) -> Survey:
    """Return the survey with a run that has only prepared marked as undone. The next run removes its files."""
    nodes = []
    for node in survey.nodes:
        run_dirs = tuple(
            replace(run_dir, undone=True, stale=True) if run_dir.run == run and not run_dir.undone else run_dir
            for run_dir in node.run_dirs
        )
        nodes.append(replace(node, run_dirs=run_dirs))
    return replace(survey, nodes=tuple(nodes))


def _open_manifests(survey: Survey) -> Iterator[RunManifest]:
    return (
        run_dir.manifest for node in survey.nodes for run_dir in node.open_run_dirs() if run_dir.manifest is not None
    )


def mark_run_superseded(survey: Survey, run: str) -> Survey:
    """Return the survey with a run marked as finished, because another run replaces it."""
    return replace(survey, nodes=tuple(_mark_runs_finished(node, {run}) for node in survey.nodes))


def _mark_runs_finished(node: NodeFacts, run_ids: Collection[str]) -> NodeFacts:
    if not any(run_dir.run in run_ids for run_dir in node.open_run_dirs()):
        return node
    stale = {run_dir.run for run_dir in node.open_run_dirs() if run_dir.run in run_ids and not run_dir.undoing}
    run_dirs = tuple(
        replace(run_dir, finished=True, stale=True) if run_dir.run in stale else run_dir for run_dir in node.run_dirs
    )
    return replace(node, run_dirs=run_dirs, containers=mark_permanent_containers(node.containers, run_dirs))


@dataclass(frozen=True)
class PostResetMembership:
    """The voters of a cluster that an unfinished run has reset and then added members to.

    Such a cluster can lose its quorum again. If the missing voters return, the run resumes with them. If they are
    declared dead, a new run recovers from the current data, so that writes since the reset are kept.

    `at_hand` has the other voters that can be started, by host, and `away` the unreachable ones. Members declared dead
    are in neither.
    """

    voters: int
    at_hand: Mapping[str, ClusterMember]
    away: tuple[ClusterMember, ...]

    @property
    def can_form_quorum(self) -> bool:
        """Whether the survivor and the reachable voters form a quorum."""
        return len(self.at_hand) + 1 >= quorum(self.voters)

    @property
    def is_quorum_lost_for_good(self) -> bool:
        """Whether there is no quorum, and no voter is left to wait for."""
        return not self.can_form_quorum and not self.away


def _was_data_removed_by_undo(survey: Survey, member: ClusterMember, run: str) -> bool:
    """Return whether an undo of the run has removed this voter's data, so that it is gone although its host is reachable."""
    run_dir = survey.node(member.host).run_dir(run) if member.host is not None else None
    return run_dir is not None and run_dir.undone


def post_reset_membership(survey: Survey, dead: frozenset[str], run: str, survivor: str) -> PostResetMembership | None:
    """Return the voters in the survivor's log after its reset; None if it is alone, has a quorum, or has not been
    reset.

    `dead` are the host names, member names or hexadecimal ids that the operator has declared dead.
    """
    chief = survey.node(survivor)
    if not is_reset_copy_installed(chief, run) or chief.is_healthy or chief.log is None:
        return None
    known = voting_members(members_of_configuration(survey, chief.log.configuration_at_end))
    if all(member.id == chief.log.node_id for member in known):
        return None
    wanted = [
        member
        for member in known
        if member.id != chief.log.node_id
        and not member.is_named_in(dead)
        and not _was_data_removed_by_undo(survey, member, run)
    ]
    run_dir = chief.run_dir(run)
    reseeded = run_dir is not None and run_dir.manifest is not None and run_dir.manifest.method == RESEED
    hosts = {
        member.host: member for member in wanted if member.host is not None and survey.node(member.host).is_accessible
    }
    # A seeded member that has lost its data has forgotten what it acknowledged, so it must not vote again.
    reachable = {
        host: member
        for host, member in hosts.items()
        if not reseeded or _has_data_or_staged_seed(survey.node(host), run)
    }
    return PostResetMembership(len(known), reachable, tuple(member for member in wanted if member.host not in hosts))


def _has_data_or_staged_seed(node: NodeFacts, run: str) -> bool:
    return node.has_member_data or has_staged_seed(node, run)


def seeded_nodes(survey: Survey, run: str) -> tuple[NodeFacts, ...]:
    """Return the accessible nodes that have a complete copy of a reseed's data, staged or in place."""
    return tuple(
        node
        for node in survey.nodes
        if node.is_accessible and (has_staged_seed(node, run) or _is_seed_installed(node, run))
    )


def has_staged_seed(node: NodeFacts, run: str) -> bool:
    """Return whether an open reseed has staged its data on the node, and no member data is in place."""
    run_dir = node.run_dir(run)
    return run_dir is not None and not run_dir.is_closed and run_dir.work and not node.has_member_data


def _is_seed_installed(node: NodeFacts, run: str) -> bool:
    """Return whether the node's data directory holds this run's seed. No election raises the term as high as MARGIN."""
    run_dir, log = node.run_dir(run), node.log
    if run_dir is None or (run_dir.manifest is not None and run_dir.manifest.method != RESEED):
        return False
    moved = not run_dir.is_closed and (run_dir.original or run_dir.no_data) and not run_dir.has_pending_copy
    return moved and node.has_member_data and log is not None and log.hard_state.term >= MARGIN


def was_survivor_disk_replaced(survey: Survey, run: ActiveRun) -> bool:
    """Return whether the survivor's machine or disk was replaced, so that the run has no data there any more."""
    survivor = survey.accessible_node(run.survivor)
    if survivor is None or survivor.data is None:
        return False
    run_dir = survivor.run_dir(run.run)
    if run_dir is None:
        return True
    seeded = [node for node in seeded_nodes(survey, run.run) if node is not survivor]
    if run_dir.undone or run_dir.has_pending_copy or run_dir.parted:
        return False
    if run_dir.original:  # the seed that replaced the original is gone, and other nodes run on it
        return (
            run_dir.proof is not None
            and not survivor.has_member_data
            and any(_is_seed_installed(node, run.run) for node in seeded)
        )
    return not survivor.has_member_data or bool(seeded)


def was_survivor_lost_after_undo(survey: Survey, run: ActiveRun) -> bool:
    """Return whether a partial undo restored the survivor's data, and that data has since been lost."""
    survivor = survey.accessible_node(run.survivor)
    run_dir = survivor.run_dir(run.run) if survivor is not None else None
    return (
        survivor is not None
        and run_dir is not None
        and run_dir.undone
        and not run_dir.original
        and not survivor.has_member_data
    )


def is_seeded_and_survivor_gone(survey: Survey, dead: frozenset[str], run: ActiveRun) -> bool:
    """Return whether a reseed's survivor is gone, and every node that was seeded has the seed in place.

    The run is then over, and those nodes are ordinary members: they may form a quorum, or one may be the next survivor.
    """
    gone = run.survivor in dead or was_survivor_disk_replaced(survey, run)
    seeded = seeded_nodes(survey, run.run) if run.method == RESEED and gone else ()
    return bool(seeded) and all(_is_seed_installed(node, run.run) for node in seeded)


def resolve_open_undos(survey: Survey, dead: Collection[str] = ()) -> Survey:
    """Return the survey in which an idle undo is only an `idle_undo`, and any other has opened its run again.

    The file `undoing` shows only that the operator has confirmed an undo. One that has stopped no member and moved no data
    binds nobody: the cluster has served on, and finishing that undo would discard every write since.
    """
    marked = [run for run in list_runs(survey) if run.hosts_with_open_undo]
    if not marked:
        return survey
    # A host that cannot be read may be the one on which the undo has begun. A dead one serves nobody, whatever it has.
    unread = [name for name in list_unread_hosts(survey) if name not in dead]
    idle = {run.id for run in marked if not unread and not has_undo_changed_hosts(survey, run)}

    def resolve(run_dir: RunDir) -> RunDir:
        if not run_dir.undoing:
            return run_dir
        was_finished = run_dir.finished or run_dir.reopened
        if run_dir.run in idle:
            run_dir = replace(run_dir, undoing=False, undo_raises=None, undo_holds=False, idle_undo=True)
            return replace(run_dir, finished=was_finished, reopened=False)
        return replace(run_dir, finished=False, reopened=was_finished)

    nodes = []
    for node in survey.nodes:
        run_dirs = tuple(map(resolve, node.run_dirs))
        nodes.append(replace(node, run_dirs=run_dirs, containers=mark_permanent_containers(node.containers, run_dirs)))
    return replace(survey, nodes=tuple(nodes))


def list_unread_hosts(survey: Survey) -> list[str]:
    """Return the hosts whose instances or run directories could not be read."""
    return [node.name for node in survey.nodes if not node.is_accessible or node.data is None or node.data.absent]


def list_idle_undos(survey: Survey) -> list[Run]:
    """Return the runs whose undo was interrupted before it began."""
    return [run for run in list_runs(survey) if any(run_dir.idle_undo for __, run_dir in run.dirs)]


def has_undo_changed_hosts(survey: Survey, run: Run) -> bool:
    """Return whether the hosts that were read show that the run's undo may have stopped a member or moved data."""
    if run.is_undone_anywhere or any(each.undoes == run.id for each in list_runs(survey)):
        return True
    # A later run has cancelled the undo without these hosts, so what one shows on its return must not revive it.
    later = (each for each in list_runs(survey) if each.id > run.id and each.state is RunState.FINISHED)
    given_up = {name for each in later for manifest in each.manifests for name in manifest.dead}
    dirs = [(node, run_dir) for node, run_dir in run.dirs if node.name not in given_up]
    if not any(run_dir.undoing for __, run_dir in dirs):
        return False
    if any(run_dir.withdrawn or run_dir.parted for __, run_dir in dirs):
        return True
    # The undo writes its file on a host before it does anything else there.
    with_data = [(node, run_dir) for node, run_dir in dirs if run_dir.undoing and node.has_member_data]
    installed = [(node, run_dir) for node, run_dir in with_data if has_data_for_undo_to_move(node, run_dir)]
    if installed:
        # No data is moved before every member is stopped, so the run has left the other hosts as they are.
        return any(_is_member_fenced(node, run_dir) for node, run_dir in installed)
    # Data that was put back onto an empty disk looks like data that the run never moved.
    return bool(with_data)


def _is_member_fenced(node: NodeFacts, run_dir: RunDir) -> bool:
    """Return whether the undo has begun to stop the member. One that is merely down may have failed by itself."""
    if any((container.run or "") > run_dir.run for container in node.containers):
        return False  # a later run has fenced it, and could not remove the undo's file from a read-only disk
    current = [each for each in node.containers if each.name_before_backup is None and not each.is_isolated]
    if not current:
        # An undo removes only an instance that the run or a unit has created. It renames any other.
        is_held = any(unit.held_by == run_dir.run for unit in node.starters)
        return bool(node.containers) or not run_dir.names or is_held
    # A fence begins by disabling the restart policy.
    for container in current:
        had_policy = run_dir.policies.get(container.id, "no") != "no"
        is_own_and_stopped = container.created_by_run == run_dir.run and not container.is_running
        if container.restart_policy == "no" and (had_policy or is_own_and_stopped):
            return True
    # Another instance under its own name, such as a stopped `etcd-old`, must not hide the fenced one.
    was_renamed = any(each.run == run_dir.run and each.name_before_backup for each in node.containers)
    return was_renamed and not any(each.runs_or_autostarts for each in current)
