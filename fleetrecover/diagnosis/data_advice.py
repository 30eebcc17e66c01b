"""Advice for hosts whose data conflicts: which copy to continue from, and how to back up the others."""

import posixpath
from collections.abc import Collection, Iterable, Sequence
from datetime import UTC, datetime

from fleetrecover.cluster.histories import (
    GIVEN_UP,
    History,
    best_history,
    can_discard_other_side,
    choose_survivor_of_side,
    has_all_data_of_side,
    has_best_history_begun_later,
)
from fleetrecover.cluster.interrupted import (
    has_staged_seed,
    seeded_nodes,
    was_survivor_disk_replaced,
    was_survivor_lost_after_undo,
)
from fleetrecover.cluster.lineage import BackupLead, is_original_data, list_run_backups
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import find_run_using_node_data, is_reset_copy_installed
from fleetrecover.cluster.runs import ActiveRun, later_runs_not_undone, list_runs, run_by_id
from fleetrecover.diagnosis.advice import (
    format_ssh_line,
    format_ssh_lines,
    restore_own_database_advice,
    undo_first_advice,
)
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import N_, Ours, Rerun, _, format_commands, join_text
from fleetrecover.language.message import Message
from fleetrecover.runtime import manual, runtime_of
from fleetrecover.util.timestamps import parse_iso_timestamp


def restore_latest_backup_advice(survey: Survey, wanted: Collection[str] | None = None) -> str:
    """Return the advice that brings back the backup of the latest closed run, among `wanted` if given, or ""."""
    closed = {run.id for run in list_runs(survey) if run.is_closed_anywhere}
    for run in sorted(closed if wanted is None else closed & {*wanted}, reverse=True):
        there = [(node, run_dir) for node, run_dir in run_by_id(survey, run).dirs if node.is_accessible]
        names = ", ".join(node.name for node, run_dir in there if run_dir.original)
        if names:
            # Later runs on the same nodes have to be undone first.
            since = later_runs_not_undone(survey, run, [node.name for node, __ in there])
            first = join_text(
                "",
                (_("`{undo}`, then ", undo=Ours(("undo", younger))) for younger in sorted(since, reverse=True)),
            )
            return _(
                "{first}`{undo}` restores the backup of {names}; then `{recover}`",
                first=first,
                names=names,
                undo=Ours(("undo", run)),
            )
        for node, run_dir in there:
            part = next(iter([*sorted(run_dir.withdrawn, reverse=True), *(["work"] if run_dir.work else [])]), None)
            if part is not None:
                restored = restore_own_database_advice(node, where=posixpath.join(run_dir.path, part))
                return _(
                    "data that run {run} had installed is stored in {part} on {node}: {restore}",
                    run=run,
                    part=part,
                    node=node.name,
                    restore=restored,
                )
    return ""


def restore_newer_backup_advice(survey: Survey, run: str, lead: BackupLead) -> str:
    """Return the advice that restores the backup which is ahead. `undo` restores only the original data, once."""
    node, data = next((n, d) for n, d in list_run_backups(survey, run) if f"{d.part} on {n.name}" == lead.where)
    if is_original_data(data):
        return _("`{undo}` restores it", undo=Ours(("undo", run)))
    return _(
        "{restore_command} replaces the cluster's data with it",
        restore_command=restore_own_database_advice(node, "--replace-living", where=data.part),
    )


def lost_survivor_advice(survey: Survey, dead: frozenset[str], run: ActiveRun) -> str:
    """Return the advice for a run that has moved data and lost its survivor.

    If other nodes already have the survivor's data, an undo would discard it, so the advice continues from there.
    """
    given, undone = (
        seeded_nodes(survey, run.run) if run.method == RESEED else (),
        was_survivor_lost_after_undo(survey, run),
    )
    gone = undone or was_survivor_disk_replaced(survey, run)
    if undone and not given:
        return _("`{undo}` finishes the undo on the other hosts; then `{recover}`", undo=Ours(("undo", run.run)))
    if not given and (gone or any(node.name == run.survivor and not node.is_accessible for node in survey.nodes)):
        undo = undo_without_survivor_advice(run.run, run.survivor)
        return (
            undo
            if gone
            else _("bring {survivor} back; or, if it is gone for good: {undo}", survivor=run.survivor, undo=undo)
        )
    if not given:
        return _(
            "bring {survivor} back, or `{undo}` and start again with another survivor",
            survivor=run.survivor,
            undo=Ours(("undo", run.run)),
        )
    names = ", ".join(node.name for node in given)
    if run.survivor not in dead and not gone:
        return _(
            "bring {survivor} back; or, if it is powered off, `{command}` recovers from the copy of its data on {names}",
            survivor=run.survivor,
            names=names,
            command=Ours(("recover", "--dead", run.survivor)),
        )
    moves = join_text(
        ", ", (_install_staged_data_advice(survey, node, run.run) for node in given if has_staged_seed(node, run.run))
    )
    return _("its data is already staged on {names}. Install it: {moves}; then `{recover}`", names=names, moves=moves)


def undo_without_survivor_advice(run: str, survivor: str) -> str:
    """Return the advice that undoes a run whose survivor is unreachable, and says what is lost."""
    return _(
        "`{undo}` restores the data of the other hosts, and loses any writes that only {survivor} had",
        survivor=survivor,
        undo=Ours(("undo", run, "--accept-loss", "unknown")),
    )


def _install_staged_data_advice(survey: Survey, node: NodeFacts, run: str) -> str:
    run_dir, data = node.run_dir(run), node.data
    assert run_dir is not None and data is not None
    work = posixpath.join(run_dir.path, "work")
    if data.wal:
        return _(
            "on {node} move {work}/member to {data_dir}, and the contents of its `wal` to {wal}",
            node=node.name,
            work=work,
            data_dir=data.real,
            wal=data.wal,
        )
    return format_commands(format_ssh_line(survey.fleet, node.host, manual.install_staged(work, data.real)))


def restore_database_advice(node: NodeFacts) -> str:
    """Return the advice that restores a node's database as a snapshot, since the node cannot be the survivor."""
    return _(
        "{node}'s data can only be restored from its database: {restore}",
        node=node.name,
        restore=restore_own_database_advice(node),
    )


def stay_or_switch_side_advice(survey: Survey, serving: History, sides: Sequence[History]) -> str:
    """Return the choice between the available cluster, which comes first, and the other sides."""
    return choose_side_advice(survey, sides, [serving, *(side for side in sides if side is not serving)], level=True)


def conflict_advice(survey: Survey, sides: Sequence[History], *, level: bool = False) -> str:
    """Return the advice for conflicting histories. An empty side is not offered, unless all are empty."""
    return choose_side_advice(survey, sides, [side for side in sides if not side.is_empty] or sides, level=level)


def choose_side_advice(
    survey: Survey,
    sides: Sequence[History],
    offered_sides: Sequence[History],
    *,
    level: bool = False,
    move_manually: bool = False,
) -> str:
    """Return the way on from each of `offered_sides`. The one that is ahead comes first, unless they count as `level`.

    With `move_manually`, the operator has to move the other sides away, because they may be the same machine.
    """
    run_dirs = [
        run_dir for side in sides for node in side.nodes if (run_dir := find_run_using_node_data(node)) is not None
    ]
    survivors = {
        run_dir.manifest.survivor: run_dir.run
        for run_dir in run_dirs
        if run_dir.manifest is not None and run_dir.manifest.kind != Remedy.REPAIR
    }
    silent = next((node.name for node in survey.nodes if node.name in survivors and not node.is_accessible), None)
    if silent is not None:  # its data is unknown, so a plain undo would be refused
        return _(
            "bring {survivor} back, since the open run recovers from its data; then `{recover}`; or, if it is "
            "gone for good: {undo}",
            survivor=silent,
            undo=undo_without_survivor_advice(survivors[silent], silent),
        )
    has_begun_later = has_best_history_begun_later(sides)
    best = best_history(sides) if len(offered_sides) > 1 and not level and not has_begun_later else None
    have_v2_keys = all(side.has_v2_keys and side.wal_created_at for side in offered_sides)
    if best is None and not level and (has_begun_later or have_v2_keys):
        # Members that were wiped have the younger WAL.
        offered_sides = sorted(offered_sides, key=lambda side: side.wal_created_at or 0)
    ways = [
        Message(
            N_("to recover from {names} (ahead): {steps}") if side is best else N_("to recover from {names}: {steps}"),
            names=side.host_names,
            steps=_recover_from_side_advice(
                survey, side, [other for other in sides if other is not side], move_manually=move_manually
            ),
        )
        for side in sorted(offered_sides, key=lambda side: side is not best)
    ]
    if len(ways) == 1:
        return ways[0]
    return _("choose one side (the other is backed up): {ways}", ways=join_text("; ", ways))


def _recover_from_side_advice(survey: Survey, side: History, others: Sequence[History], *, move_manually: bool) -> str:
    """Return the steps that keep one side's data and give up the others'."""
    # Once an empty side is stopped, `recover` may salvage more than a restore of the database has.
    all_empty = all(other.is_empty for other in others) and any(
        node.active_containers for other in others for node in other.nodes
    )
    if not all_empty and (restore := restore_side_database_advice(side)):
        return restore
    if (run := find_run_for_other_side(side, others)) is not None:
        return _("`{undo}` (that run recovers from the other side), and check again", undo=Ours(("undo", run)))
    survivor = choose_survivor_of_side(side)
    move_manually = move_manually or not all(can_discard_other_side(survey, side, other) for other in others)
    if survivor is not None and not move_manually and has_all_data_of_side(side, survivor):
        return _("`{recover}`", recover=recover_command_with_survivor(survivor.name))
    moves = [
        (
            node.host,
            format_stop_and_move_command(survey, node, "" if other.is_empty and node.active_containers else GIVEN_UP),
        )
        for other in others
        for node in other.nodes
    ]
    return _("{lines}, then `{recover}`", lines=format_commands(*format_ssh_lines(survey.fleet, moves)))


def restore_side_database_advice(side: History) -> str | None:
    """Return the advice that restores a side without a voter's WAL, which cannot be reset. None if it has one."""
    if choose_survivor_of_side(side) is not None or (
        side.highest_revision_node.db is None and any(node.log for node in side.nodes)
    ):
        return None
    return restore_own_database_advice(side.highest_revision_node, "--replace-living")


def find_run_for_other_side(kept: History, others: Sequence[History]) -> str | None:
    """Return the open run that holds the others' data and does not recover from `kept`. It has to be undone first."""
    ours = {node.name for node in kept.nodes}
    for node in (node for side in others for node in side.nodes):
        run_dir = find_run_using_node_data(node)
        if (
            run_dir
            and run_dir.manifest
            and run_dir.manifest.kind != Remedy.REPAIR
            and not run_dir.stale
            and run_dir.manifest.survivor not in ours
        ):
            return run_dir.run
    return None


def format_stop_and_move_command(survey: Survey, node: NodeFacts, suffix: str) -> str:
    """Return the command that stops a node's etcd if it runs and renames its data. Without a suffix it only stops etcd.

    Data in a repair's backup is renamed there, because undoing a repair does not bring a removed member back. If a
    survivor's reset copy is in place, that copy is its data.
    """
    running = next((c.name for c in node.active_containers), None)
    manual_commands = runtime_of(survey.fleet, node.host).manual_commands
    run_dir = find_run_using_node_data(node)
    if suffix and run_dir is not None and not is_reset_copy_installed(node, run_dir.run):
        return manual.move_file(f"{run_dir.path}/original", f"{run_dir.path}/{suffix}")
    stop = "" if running is None and suffix else manual.stop_instance_command(manual_commands, running or "etcd")
    return manual.rename_data_dir_command(node.data, suffix, after=stop) if suffix else stop


def suggest_snapshot_name(survey: Survey, purpose: str) -> str:
    """Return a name that earlier advice has not used. The save refuses a taken name, and the restore would find the old file."""
    taken_at = datetime.fromtimestamp(parse_iso_timestamp(survey.taken_at) or 0, UTC)
    return f"{purpose}-{taken_at:%Y%m%d-%H%M%S}"


def would_new_member_replay_wal(nodes: Iterable[NodeFacts]) -> bool:
    """Return whether one of these members has no Raft snapshot yet. As the leader, it sends its WAL and not its database."""
    return any(node.log is not None and not node.log.snapshot.index for node in nodes)


def save_and_restore_advice(survey: Survey, *, serves: bool, source: str = "") -> str:
    """Return the advice that saves a snapshot and restores it on all. `source` is the member, if their contents differ."""
    name = suggest_snapshot_name(survey, "everything")
    restore = Rerun(("snapshot", "restore", name))
    command = Ours((*restore.arguments, "--replace-living")) if serves else restore
    return _(
        "`{save}`, then `{restore}`, so that all members start from that database",
        save=Ours(("snapshot", "save", name, *(("--from", source) if source else ()))),
        restore=command,
    )


def rebuild_database_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice that lets etcd rebuild a damaged database from a WAL that starts at index 1, or ""."""
    problem, log = node.db_problem, node.log
    if log is None or log.snapshot.index or problem is None or problem.kind != "corrupt" or node.data is None:
        return ""
    file = f"{node.data.real}/member/snap/db"
    move = format_ssh_line(survey.fleet, node.host, manual.move_file(file, f"{file}.damaged"))
    return _(
        "{node}'s WAL is complete, so etcd rebuilds the database once you move the damaged one away: "
        "{undo}`{move}`, then `{recover}`",
        node=node.name,
        undo=undo_first_advice(node),
        move=move,
    )
