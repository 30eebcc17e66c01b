"""Advice for hosts whose data conflicts: which copy to continue from, and how to back up the others."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Sequence
from shlex import quote

from fleetrecover.cluster.histories import History, best_history
from fleetrecover.cluster.instances import noun_for, own_container
from fleetrecover.cluster.interrupted import has_staged_seed, seeded_nodes, survivor_lost_after_undo, survivor_replaced
from fleetrecover.cluster.lineage import BackupLead, backups_of, is_original
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import adopted, pins_survivor, run_using_data
from fleetrecover.cluster.runs import ActiveRun, later_runs, run_of, runs_of
from fleetrecover.commands.shell import join
from fleetrecover.diagnosis.advice import no_container, on_host, on_hosts, set_aside, to_restore, undo_first_advice
from fleetrecover.diagnosis.suggestions import Rerun, recover_from, suggest
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.language import N_, _, joined
from fleetrecover.runtime import runtime_of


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
                (_("`fleetrecover undo {younger}`, then ", younger=younger) for younger in sorted(since, reverse=True)),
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
    """The command that brings kept data back into service. `undo` restores only the original data, and only once."""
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
    keep, data = node.keep(run), node.data
    assert keep is not None and data is not None
    work = posixpath.join(keep.path, "work")
    if data.wal:
        return _(
            "on {node} move {work}/member to {real}, and the contents of its `wal` to {wal}",
            node=node.name,
            work=work,
            real=data.real,
            wal=data.wal,
        )
    line = f"mv {quote(work)}/member {quote(data.real)}/member && rmdir {quote(work)}"
    return f"`{on_host(survey.fleet, node.host, line)}`"


def restore_database_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice that restores a node's database as a snapshot, since the node cannot be the survivor."""
    return suggest(
        "{node}'s data can only be restored from its database: {restore}",
        node=node.name,
        restore=to_restore(survey, node),
    )


def keep_or_switch_advice(survey: Survey, serving: History, sides: Sequence[History]) -> str:
    """Return the choice between keeping the available cluster with `--survivor`, and moving its data away."""
    first = min(node.name for node in serving.nodes if node.healthy)
    keeps = suggest("to recover from {names}: `{recover}`", names=serving.names, recover=recover_from(first))
    leaves = {
        side.names: _leaves(survey, [each for each in sides if each is not side])
        for side in sides
        if side is not serving
    }
    back = joined(
        "; ", (_("to recover from {names}: {steps}", names=names, steps=lines) for names, lines in leaves.items())
    )
    return suggest(
        "choose one side (the other is backed up): {stay}; {switch}, then `{recover}`", stay=keeps, switch=back
    )


def conflict_advice(survey: Survey, sides: Sequence[History]) -> str:
    """Return the advice for conflicting histories. An empty side is only stopped; data is renamed, never deleted."""
    full = [side for side in sides if not side.empty]
    empty = [side for side in sides if side.empty]
    if len(full) == 1:
        what = _each(survey, empty, "")
        return suggest("stop the empty side: {stop}; {then}", stop=what, then=_then(survey, full[0]))
    return continue_from_advice(survey, sides, sides)


def continue_from_advice(survey: Survey, sides: Sequence[History], able: Sequence[History]) -> str:
    """Return the steps to continue from each side in `able`, the one that is ahead first. The other sides are moved away."""
    keeps = [keep for side in sides for node in side.nodes if (keep := run_using_data(node)) is not None]
    survivors = {
        keep.pin.survivor: keep.run for keep in keeps if keep.pin is not None and keep.pin.kind != Remedy.REPAIR
    }
    silent = next((node.name for node in survey.nodes if node.name in survivors and not node.accessible), None)
    if silent is not None:  # its data is unknown, so a plain undo would be refused
        return suggest(
            "bring {survivor} back, since the open run recovers from its data; then `{recover}`; or, if it is "
            "gone for good: {undo}",
            survivor=silent,
            undo=undo_without(survivors[silent], silent),
        )
    best = best_history(sides) if len(able) > 1 else None
    ways = []
    for side in sorted(able, key=lambda side: side is not best):
        leaves = from_database(survey, side) or _leaves(survey, [other for other in sides if other is not side])
        ways.append(
            suggest(
                N_("to recover from {names} (ahead): {steps}")
                if side is best
                else N_("to recover from {names}: {steps}"),
                names=side.names,
                steps=leaves + _first_made(survey, side),
            )
        )
    return suggest(
        N_("choose one side (the other is backed up): {ways}; then `{recover}`")
        if len(ways) > 1
        else N_("{ways}; then `{recover}`"),
        ways=joined("; ", ways),
    )


def _first_made(survey: Survey, side: History) -> str:
    """Return the extra step for a side without any etcd container, or ""."""
    if not side.nodes or any(own_container(survey, node) is not None for node in side.nodes):
        return ""
    first = side.richest
    return suggest(
        "; {node} has no etcd {noun}: {create}",
        node=first.name,
        noun=noun_for(survey, first),
        create=no_container(survey, first),
    )


def from_database(survey: Survey, side: History) -> str | None:
    """Return the advice that restores a side without a readable WAL, which cannot be reset. None if it has one."""
    if any(node.log is not None for node in side.nodes):
        return None
    return to_restore(survey, side.richest, "--replace-living")


def _leaves(survey: Survey, others: Sequence[History]) -> str:
    """Return the commands that take these sides out of the way."""
    for keep in (run_using_data(node) for side in others for node in side.nodes):
        if keep is not None and keep.pin is not None and keep.pin.kind != Remedy.REPAIR and not keep.stale:
            return _("`fleetrecover undo {run}` (that run recovers from the other side), and check again", run=keep.run)
    return _each(survey, others, "given-up")


def _then(survey: Survey, full: History) -> str:
    """Return the step after the empty side was stopped. It must match what `recover` will do with the remaining data."""
    pinned = next((keep for n in survey.nodes for keep in n.open_keeps() if keep.pin and pins_survivor(keep)), None)
    names = {node.name for node in full.nodes}
    first = ""
    if pinned is not None and pinned.pin is not None and pinned.pin.survivor not in {*names, ""}:
        first = _(
            "`fleetrecover undo {run}` rolls back the recovery from {survivor}; ",
            run=pinned.run,
            survivor=pinned.pin.survivor,
        )
    if any(node.log is not None and node.log.node_id in node.log.configuration_at_end.voters for node in full.nodes):
        return suggest("{first}then `{recover}` recovers from the data of {names}", first=first, names=full.names)
    return suggest(
        "{first}then `{recover}` shows how to restore the data of {names}, which cannot be the survivor",
        first=first,
        names=full.names,
    )


def _each(survey: Survey, sides: Iterable[History], suffix: str) -> str:
    """Return the `ssh` lines that apply `move_away` to every host of these sides."""
    told = [(node.host, move_away(survey, node, suffix)) for side in sides for node in side.nodes]
    return ", ".join(f"`{line}`" for line in on_hosts(survey.fleet, told))


def move_away(survey: Survey, node: NodeFacts, suffix: str) -> str:
    """Return the command that stops a node's etcd if it runs and renames its data. Without a suffix it only stops etcd.

    Data in a repair's backup is renamed there, because undoing a repair does not bring a removed member back. If a
    survivor's reset copy is in place, that copy is its data.
    """
    running = next((c.name for c in node.living), None)
    hand = runtime_of(survey.fleet, node.host).hand
    keep = run_using_data(node)
    if suffix and keep is not None and not adopted(node, keep.run):
        return join(("mv", f"{keep.path}/original", f"{keep.path}/{suffix}"))
    words = [] if running is None and suffix else [hand.stop(running or "etcd")]
    words += [set_aside(node.data, suffix)] if suffix else []
    return " && ".join(words)


KEEP = "everything"
"""The suggested name of the snapshot."""


def save_and_restore_advice(*, serves: bool) -> str:
    """Return the advice that saves a snapshot from the member with the newest data and restores it on all."""
    restore = Rerun(("snapshot", "restore", KEEP))
    command = f"{restore} --replace-living" if serves else restore
    return suggest(
        "`fleetrecover snapshot save {name}`, then `{restore}`, so that all members start from that database",
        name=KEEP,
        restore=command,
    )


def rebuild_database_advice(survey: Survey, node: NodeFacts) -> str:
    """Return the advice that lets etcd rebuild a damaged database from a WAL that starts at index 1, or ""."""
    problem, log = node.db_problem, node.log
    if log is None or log.snapshot.index or problem is None or problem.kind != "corrupt" or node.data is None:
        return ""
    file = quote(f"{node.data.real}/member/snap/db")
    move = on_host(survey.fleet, node.host, " ".join(("mv", file, f"{file}.damaged")))
    return suggest(
        "{node}'s WAL is complete, so etcd rebuilds the database once you move the damaged one away: "
        "{undo}`{move}`, then `{recover}`",
        node=node.name,
        undo=undo_first_advice(node),
        move=move,
    )
