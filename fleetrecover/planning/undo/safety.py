"""Refuse an undo that would do harm, and work out what it would lose.

Zero and unknown are different values: if the survivor or its proof cannot be read, the writes since the run are None.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.bumps import count_skipped_revisions
from fleetrecover.cluster.interrupted import list_unread_hosts, seeded_nodes
from fleetrecover.cluster.lineage import UndoChange, compare_backups_with_cluster, has_cluster_lost_backed_up_data
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import has_data_for_undo_to_move
from fleetrecover.cluster.runs import find_open_run, run_by_id
from fleetrecover.diagnosis.data_advice import lost_survivor_advice
from fleetrecover.diagnosis.rules.instances import auto_remove_findings
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, NodeFacts, RunDir, Survey
from fleetrecover.language import Ours, Rerun, _, ngettext
from fleetrecover.next_steps import NextStep, as_advice
from fleetrecover.planning.undo.backups import restore_backup_advice
from fleetrecover.shell.restore import RestoreState


def describe_last_copy_risk(survey: Survey, run: str) -> tuple[str, str]:
    """Return `hides` and `instead` for an `UndoPlan` if a reseed's survivor is lost and its targets have the last copy."""
    open_run = find_open_run(survey)
    if open_run is None or (open_run.run, open_run.method) != (run, RESEED):
        return "", ""
    survivor = survey.accessible_node(open_run.survivor)
    run_dir = survivor.run_dir(run) if survivor is not None else None
    given = seeded_nodes(survey, run)
    if not given or (survivor is not None and (survivor.has_member_data or (run_dir is not None and run_dir.original))):
        return "", ""
    names = ", ".join(node.name for node in given)
    hides = ngettext(
        "{names} has the last reachable copy of the data of {survivor}",
        "{names} have the last reachable copy of the data of {survivor}",
        len(given),
        names=names,
        survivor=open_run.survivor,
    )
    return hides, lost_survivor_advice(survey, frozenset(), open_run)


def refuse_if_later_run_exists(survey: Survey, run: str) -> None:
    """Refuse while a later run is in effect on the same nodes: its backups are this run's result."""
    younger = sorted(
        {
            run_dir.run
            for node in survey.nodes
            for run_dir in node.run_dirs
            if run_dir.run > run
            and not run_dir.undone
            and run_dir.containers
            and (own := node.run_dir(run)) is not None
            and not own.undone
        }
    )
    if not younger:
        return
    last = younger[-1]
    after = _("run {last} came after {run} on the same nodes", last=last, run=run)
    try:
        refuse_undoing_repair(survey, last, run_by_id(survey, last).kind)
    except Refused as refused:
        raise Refused(
            _("{after}, and cannot be undone: {message}", after=after, message=refused.message),
            hint=restore_backup_advice(survey, run, are_all_seen=not list_unread_hosts(survey)),
        ) from refused
    raise Refused(
        _("{message}; nothing was changed", message=after),
        hint=_("undo the later run first: {command}", command=Ours(("undo", last))),
    )


def refuse_missing_restore_backup(survey: Survey, run: str) -> None:
    """Refuse to undo a restore that has no backup for a serving member. No old member could start beside that one."""
    restored = {manifest.restored.cluster for manifest in run_by_id(survey, run).manifests if manifest.restored}
    lacking = []
    for node in survey.healthy_nodes:
        if not node.is_accessible or node.status is None or node.status.cluster_id not in restored:
            continue
        run_dir = node.run_dir(run)
        if run_dir is None or not has_data_for_undo_to_move(node, run_dir):
            lacking.append(node.name)
    if lacking:
        problem = ngettext(
            "cannot undo run {run}: {hosts} serves the restored data, and has no backup of that run",
            "cannot undo run {run}: {hosts} serve the restored data, and have no backup of that run",
            len(lacking),
            run=run,
            hosts=", ".join(lacking),
        )
        raise Refused.with_nothing_changed(problem, hint=restore_backup_advice(survey, run))


def build_lower_revision_refusal(survey: Survey, run: str, anyway: Rerun) -> Refused:
    """Return the refusal of an undo after which a quorum would serve at a lower revision. `anyway` overrides it."""
    problem = _(
        "the undo of run {run} would lower the revision, and watchers would then miss writes without any error", run=run
    )
    override = _("Or undo the run anyway, and then restart every client that watches: `{command}`", command=anyway)
    hint = as_advice(restore_backup_advice(survey, run), NextStep(override, is_alternative=True))
    return Refused.with_nothing_changed(problem, hint=hint)


def refuse_partial_undo(survey: Survey, run: str, nodes_to_undo: Sequence[NodeFacts]) -> None:
    """Refuse to restore old data on only some members of a running cluster: they would vote under the same ids with
    less data.
    """
    back = {
        node.name
        for node in nodes_to_undo
        if (run_dir := node.run_dir(run)) is not None and has_data_for_undo_to_move(node, run_dir)
    }
    living = any(node.name in back for node in survey.healthy_nodes)
    stay = [
        node
        for node in survey.healthy_nodes
        if node.is_accessible and node.name not in back and _joined_after_run(node, run)
    ]
    if stay and living:
        names, old = ", ".join(node.name for node in stay), ", ".join(sorted(back))
        raise Refused(
            _(
                "{names} joined after run {run}, and would keep running alongside the old data of {old}; nothing was "
                "changed",
                names=names,
                run=run,
                old=old,
            ),
            hint=restore_backup_advice(survey, run),
        )


def refuse_auto_remove_container(survey: Survey, node: NodeFacts, run_dir: RunDir) -> None:
    """Refuse if a container started with --rm is in the way. Stopping it would destroy it, but it holds a name or the
    data.
    """
    wanted = {run_dir.names.get(c.id) for c in node.containers}
    new = [c for c in node.containers if c.id not in run_dir.names and c.created_by_run != run_dir.run]
    in_the_way = tuple(
        c for c in new if c.name in wanted or (c.is_running and has_data_for_undo_to_move(node, run_dir))
    )
    blocker = next(auto_remove_findings(survey, replace(node, containers=in_the_way)), None)
    if blocker is not None:
        raise Refused(_("{message}; nothing was changed", message=blocker.message), hint=blocker.next_steps)


def _joined_after_run(node: NodeFacts, run: str) -> bool:
    """Return whether a host joined after the run: it took no part in it, or a later run added it again."""
    run_dir = node.run_dir(run)
    return run_dir is None or (run_dir.undone and any(each.run > run and not each.undone for each in node.run_dirs))


def refuse_undoing_repair(survey: Survey, run: str, kind: str) -> None:
    """Refuse to undo a repair: its backups belong to members that the running cluster has removed.

    It is allowed if the cluster has lost data that a backup has, if the undo has already begun, and if the run only
    renamed instances. Writes that a recovery went on without are no such loss: `undelete` brings those back.
    """
    if run_by_id(survey, run).only_restores_names:
        return
    run_dirs = [run_dir for node in survey.nodes if node.is_accessible and (run_dir := node.run_dir(run)) is not None]
    if (
        all(run_dir.undone for run_dir in run_dirs)
        or any(run_dir.undoing for run_dir in run_dirs)
        or kind != Remedy.REPAIR
        or not survey.healthy_nodes
        or has_cluster_lost_backed_up_data(survey, run)
    ):
        return
    aside = [c for node in survey.nodes for c in node.containers if c.run == run and c.name_before_backup]
    run_dirs = [run_dir for node in survey.nodes if (run_dir := node.run_dir(run)) is not None]
    closed = any(run_dir.finished for run_dir in run_dirs)
    if not aside and not any(run_dir.original or run_dir.partial for run_dir in run_dirs):
        raise Refused(
            _("that run made no backups, so there is nothing to undo; nothing was changed"),
            hint=_("`{verify}` checks the cluster") if closed else _("`{plain_recover}` finishes it"),
        )
    raise Refused(
        _(
            "cannot undo a repair of a cluster that has quorum: the run changed its membership, and the backups "
            "belong to members that were removed; nothing was changed"
        ),
        hint=_("`{verify}` checks the cluster; `{clean}` deletes the backups", clean=Ours(("clean",)))
        if closed
        else _("`{plain_recover}` finishes it"),
    )


def measure_restore_undo(
    survey: Survey, run_dirs: Mapping[str, RunDir], states: Mapping[str, RestoreState]
) -> UndoChange:
    """Return what undoing a restore would lose and regain."""
    run = next(iter(run_dirs.values())).run if run_dirs else ""
    gains = compare_backups_with_cluster(survey, run, originals_only=True).revisions if survey.healthy_nodes else 0
    revisions = _count_revisions_since_restore(survey, run_dirs, states)
    return UndoChange(revisions, _count_client_entries_since_restore(survey, run), gains)


def _count_client_entries_since_restore(survey: Survey, run: str) -> int | None:
    """Return the clients' entries in the restored cluster's log. Users, roles and leases take one, but no revision."""
    restored = {manifest.restored.cluster for manifest in run_by_id(survey, run).manifests if manifest.restored}
    logs = [node.log for node in survey.nodes if node.log is not None and node.log.cluster_id in restored]
    return max((log.writes for log in logs if log.writes is not None), default=None)


def _count_revisions_since_restore(
    survey: Survey, run_dirs: Mapping[str, RunDir], states: Mapping[str, RestoreState]
) -> int | None:
    """Return the revisions written on the restored data: 0 if none is in place, None if unknown."""
    served: list[int] = []
    begun: list[int] = []
    for node in survey.nodes:
        run_dir, state = run_dirs.get(node.name), states.get(node.name)
        if run_dir is None or state is None or not state.is_installed or not has_data_for_undo_to_move(node, run_dir):
            continue
        if node.data is not None and not node.has_member_data and run_dir.discarded:
            continue  # it has failed, and was left out only because the others had all its writes
        found = [node.status.revision] if node.status else [node.db.revision] if node.db else []
        if not found or state.note is None:
            return None
        served += found
        begun.append(int(state.note.get("revision") or 0) + int(state.note.get("bump") or 0))
    if not served:
        return 0
    cluster = next((status.cluster_id for status in survey.healthy_statuses), None)
    skipped = count_skipped_revisions(survey.nodes, cluster, max(begun), max(served))
    return max(0, max(served) - max(begun) - skipped)
