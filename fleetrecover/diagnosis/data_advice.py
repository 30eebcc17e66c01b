"""Advice for hosts whose data conflicts: which copy to continue from, and how to back up the others."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Sequence
from shlex import quote

from fleetrecover.cluster.histories import GIVEN_UP, History, best_history, can_give_up, is_best_of, survivor_in
from fleetrecover.cluster.interrupted import has_staged_seed, seeded_nodes, survivor_lost_after_undo, survivor_replaced
from fleetrecover.cluster.lineage import BackupLead, backups_of, is_original
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import adopted, run_using_data
from fleetrecover.cluster.runs import ActiveRun, later_runs, run_of, runs_of
from fleetrecover.diagnosis.advice import on_host, on_hosts, to_restore, undo_first_advice
from fleetrecover.diagnosis.suggestions import Rerun, recover_from, suggest
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import N_, _, joined
from fleetrecover.runtime import manual, runtime_of


def backup_advice(survey: Survey, wanted: Collection[str] | None = None) -> str:
    """Return the advice that brings back the backup of the latest closed run, among `wanted` if given, or ""."""
    closed = {run.id for run in runs_of(survey) if run.closed_anywhere}
    for run in sorted(closed if wanted is None else closed & {*wanted}, reverse=True):
        there = [(node, keep) for node, keep in run_of(survey, run).dirs if node.accessible]
        names = ", ".join(node.name for node, keep in there if keep.original)
        if names:
            # Later runs on the same nodes have to be undone first.
            since = later_runs(survey, run, [node.name for node, __ in there])
            first = joined(
                "",
                (
                    _("`fleetrecover undo {later_run}`, then ", later_run=younger)
                    for younger in sorted(since, reverse=True)
                ),
            )
            return suggest(
                "{first}`fleetrecover undo {run}` restores the backup of {names}; then `{recover}`",
                first=first,
                run=run,
                names=names,
            )
        for node, keep in there:
            part = next(iter([*sorted(keep.withdrawn, reverse=True), *(["work"] if keep.work else [])]), None)
            if part is not None:
                restored = to_restore(survey, node, where=posixpath.join(keep.path, part))
                return suggest(
                    "data that run {run} had installed is stored in {part} on {node}: {restore}",
                    run=run,
                    part=part,
                    node=node.name,
                    restore=restored,
                )
    return ""


def way_back(survey: Survey, run: str, found: BackupLead) -> str:
    """Return the advice that restores the backup which is ahead. `undo` restores only the original data, once."""
    node, data = next((n, d) for n, d in backups_of(survey, run) if f"{d.part} on {n.name}" == found.where)
    if is_original(data):
        return _("`fleetrecover undo {run}` restores it", run=run)
    return _(
        "{restore_command} replaces the cluster's data with it",
        restore_command=to_restore(survey, node, "--replace-living", where=data.part),
    )


def without_survivor(survey: Survey, dead: frozenset[str], run: ActiveRun) -> str:
    """Return the advice for a run that has moved data and lost its survivor.

    If other nodes already have the survivor's data, an undo would discard it, so the advice continues from there.
    """
    given, undone = seeded_nodes(survey, run.run) if run.method == RESEED else (), survivor_lost_after_undo(survey, run)
    gone = undone or survivor_replaced(survey, run)
    if undone and not given:
        return suggest("`fleetrecover undo {run}` finishes the undo on the other hosts; then `{recover}`", run=run.run)
    if not given and (gone or any(node.name == run.survivor and not node.accessible for node in survey.nodes)):
        undo = undo_without(run.run, run.survivor)
        return (
            undo
            if gone
            else _("bring {survivor} back; or, if it is gone for good: {undo}", survivor=run.survivor, undo=undo)
        )
    if not given:
        return _(
            "bring {survivor} back, or `fleetrecover undo {run}` and start again with another survivor",
            survivor=run.survivor,
            run=run.run,
        )
    names = ", ".join(node.name for node in given)
    if run.survivor not in dead and not gone:
        return _(
            "bring {survivor} back; or, if it is gone for good and powered off, `fleetrecover recover --dead "
            "{argument}` recovers from the copy of its data on {names}",
            survivor=run.survivor,
            argument=quote(run.survivor),
            names=names,
        )
    moves = joined(", ", (_put_in_place(survey, node, run.run) for node in given if has_staged_seed(node, run.run)))
    return suggest(
        "its data is already staged on {names}. Install it: {moves}; then `{recover}`", names=names, moves=moves
    )


def undo_without(run: str, survivor: str) -> str:
    """Return the advice that undoes a run whose survivor is unreachable, and says what is lost."""
    return _(
        "`fleetrecover undo {run} --accept-loss unknown` restores the data of the other hosts, and loses any writes "
        "that only {survivor} had",
        run=run,
        survivor=survivor,
    )


def _put_in_place(survey: Survey, node: NodeFacts, run: str) -> str:
    run_dir, data = node.keep(run), node.data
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
    return f"`{on_host(survey.fleet, node.host, manual.install_staged(work, data.real))}`"


def restore_database_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice that restores a node's database as a snapshot, since the node cannot be the survivor."""
    return suggest(
        "{node}'s data can only be restored from its database: {restore}",
        node=node.name,
        restore=to_restore(survey, node),
    )


def keep_or_switch_advice(survey: Survey, serving: History, sides: Sequence[History]) -> str:
    """Return the choice between the available cluster, which comes first, and the other sides."""
    return continue_from_advice(survey, sides, [serving, *(side for side in sides if side is not serving)], level=True)


def conflict_advice(survey: Survey, sides: Sequence[History], *, level: bool = False) -> str:
    """Return the advice for conflicting histories. An empty side is not offered, unless all are empty."""
    return continue_from_advice(survey, sides, [side for side in sides if not side.empty] or sides, level=level)


def continue_from_advice(
    survey: Survey, sides: Sequence[History], able: Sequence[History], *, level: bool = False, by_hand: bool = False
) -> str:
    """Return the way to continue from each side in `able`. The one that is ahead comes first, unless they count as `level`.

    With `by_hand`, the operator has to move the other sides away, because they may be the same machine.
    """
    run_dirs = [run_dir for side in sides for node in side.nodes if (run_dir := run_using_data(node)) is not None]
    survivors = {
        run_dir.pin.survivor: run_dir.run
        for run_dir in run_dirs
        if run_dir.pin is not None and run_dir.pin.kind != Remedy.REPAIR
    }
    silent = next((node.name for node in survey.nodes if node.name in survivors and not node.accessible), None)
    if silent is not None:  # its data is unknown, so a plain undo would be refused
        return suggest(
            "bring {survivor} back, since the open run recovers from its data; then `{recover}`; or, if it is "
            "gone for good: {undo}",
            survivor=silent,
            undo=undo_without(survivors[silent], silent),
        )
    best = best_history(sides) if len(able) > 1 and not level else None
    if best is None and not level and all(side.has_v2_keys and side.made for side in able):
        able = sorted(able, key=lambda side: side.made or 0)  # members that were wiped have the younger WAL
    ways = [
        suggest(
            N_("to recover from {names} (ahead): {steps}") if side is best else N_("to recover from {names}: {steps}"),
            names=side.names,
            steps=_keeping(survey, side, [other for other in sides if other is not side], by_hand=by_hand),
        )
        for side in sorted(able, key=lambda side: side is not best)
    ]
    if len(ways) == 1:
        return ways[0]
    return suggest("choose one side (the other is backed up): {ways}", ways=joined("; ", ways))


def _keeping(survey: Survey, side: History, others: Sequence[History], *, by_hand: bool) -> str:
    """Return the steps that keep one side's data and give up the others'."""
    # Once an empty side is stopped, `recover` may salvage more than a restore of the database has.
    all_empty = all(other.empty for other in others) and any(node.living for other in others for node in other.nodes)
    if not all_empty and (restore := from_database(survey, side)):
        return restore
    if (run := run_against(side, others)) is not None:
        return _("`fleetrecover undo {run}` (that run recovers from the other side), and check again", run=run)
    survivor = survivor_in(side)
    by_hand = by_hand or not all(can_give_up(survey, side, other) for other in others)
    if survivor is not None and not by_hand and is_best_of(side, survivor):
        return suggest("`{recover}`", recover=recover_from(survivor.name))
    moves = [
        (node.host, move_away(survey, node, "" if other.empty and node.living else GIVEN_UP))
        for other in others
        for node in other.nodes
    ]
    return suggest("{lines}, then `{recover}`", lines=", ".join(f"`{line}`" for line in on_hosts(survey.fleet, moves)))


def from_database(survey: Survey, side: History) -> str | None:
    """Return the advice that restores a side without a voter's WAL, which cannot be reset. None if it has one."""
    if survivor_in(side) is not None or (side.richest.db is None and any(node.log for node in side.nodes)):
        return None
    return to_restore(survey, side.richest, "--replace-living")


def run_against(kept: History, others: Sequence[History]) -> str | None:
    """Return the open run that holds the others' data and does not recover from `kept`. It has to be undone first."""
    ours = {node.name for node in kept.nodes}
    for node in (node for side in others for node in side.nodes):
        keep = run_using_data(node)
        if keep and keep.pin and keep.pin.kind != Remedy.REPAIR and not keep.stale and keep.pin.survivor not in ours:
            return keep.run
    return None


def move_away(survey: Survey, node: NodeFacts, suffix: str) -> str:
    """Return the command that stops a node's etcd if it runs and renames its data. Without a suffix it only stops etcd.

    Data in a repair's backup is renamed there, because undoing a repair does not bring a removed member back. If a
    survivor's reset copy is in place, that copy is its data.
    """
    running = next((c.name for c in node.living), None)
    hand = runtime_of(survey.fleet, node.host).hand
    keep = run_using_data(node)
    if suffix and keep is not None and not adopted(node, keep.run):
        return manual.move_file(f"{keep.path}/original", f"{keep.path}/{suffix}")
    stop = "" if running is None and suffix else manual.stop(hand, running or "etcd")
    return manual.move_data(node.data, suffix, after=stop) if suffix else stop


KEEP = "everything"
"""The suggested name of the snapshot."""


def save_and_restore_advice(*, serves: bool, source: str = "") -> str:
    """Return the advice that saves a snapshot and restores it on all. `source` is the member, if their contents differ."""
    restore = Rerun(("snapshot", "restore", KEEP))
    command = f"{restore} --replace-living" if serves else restore
    return suggest(
        "`fleetrecover snapshot save {name}`, then `{restore}`, so that all members start from that database",
        name=f"{KEEP} --from {quote(source)}" if source else KEEP,
        restore=command,
    )


def rebuild_database_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice that lets etcd rebuild a damaged database from a WAL that starts at index 1, or ""."""
    problem, log = node.db_problem, node.log
    if log is None or log.snapshot.index or problem is None or problem.kind != "corrupt" or node.data is None:
        return ""
    file = f"{node.data.real}/member/snap/db"
    move = on_host(survey.fleet, node.host, manual.move_file(file, f"{file}.damaged"))
    return suggest(
        "{node}'s WAL is complete, so etcd rebuilds the database once you move the damaged one away: "
        "{undo}`{move}`, then `{recover}`",
        node=node.name,
        undo=undo_first_advice(node),
        move=move,
    )
