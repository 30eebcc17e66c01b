"""Advice for hosts whose data conflicts: which copy to continue from, and how to back up the others."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Sequence
from shlex import quote

from fleetrecover.cluster.histories import History, best_side
from fleetrecover.cluster.instances import noun_for, own_container
from fleetrecover.cluster.lineage import BackupLead, is_original, kept_parts
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import ActiveRun, adopted, goes_on_with, heirs, moved, ready, replaced, undone_and_lost
from fleetrecover.commands.shell import join
from fleetrecover.diagnosis.advice import no_container, on_host, on_hosts, put_back, set_aside, to_restore
from fleetrecover.facts import RESEED, NodeFacts, Survey
from fleetrecover.runtime import runtime_of


def left_by_runs(survey: Survey, wanted: Collection[str] | None = None) -> str:
    """What brings back the data that a closed run keeps, one of the `wanted` if they are given; empty where none keeps any.

    The youngest first.
    """
    closed = {keep.run for node in survey.nodes for keep in node.keeps if keep.closed}
    for run in sorted(closed if wanted is None else closed & {*wanted}, reverse=True):
        there = [(node, keep) for node in survey.nodes if node.accessible and (keep := node.keep(run)) is not None]
        names = ", ".join(node.name for node, keep in there if keep.original)
        if names:
            # whatever came after it on the same nodes is undone before
            since = {keep.run for node, _ in there for keep in node.keeps if keep.run > run and not keep.undone}
            first = "".join(f"`fleetrecover undo {younger}`, then " for younger in sorted(since, reverse=True))
            return f"{first}`fleetrecover undo {run}` puts the data back that it keeps of {names}; then `fleetrecover recover`"
        for node, keep in there:
            part = next(iter([*sorted(keep.withdrawn, reverse=True), *(["work"] if keep.work else [])]), None)
            if part is not None:
                restored = to_restore(survey, node, where=posixpath.join(keep.path, part))
                return f"data that run {run} had put in place lies in {part} on {node.name}: {restored}"
    return ""


def way_back(survey: Survey, run: str, found: BackupLead) -> str:
    """The command that brings kept data back into service. `undo` restores only the original data, and only once."""
    node, data = next((n, d) for n, d in kept_parts(survey, run) if f"{d.part} on {n.name}" == found.where)
    if is_original(data):
        return f"`fleetrecover undo {run}` puts it back"
    return f"{to_restore(survey, node, '--replace-living', where=data.part)} replaces the cluster's data with it"


def without_survivor(survey: Survey, dead: frozenset[str], run: ActiveRun) -> str:
    """What to do where a run has moved data, and its survivor is away: an undo would leave behind what others were given."""
    given, undone = heirs(survey, run.run) if run.method == RESEED else (), undone_and_lost(survey, run)
    gone = undone or replaced(survey, run)
    if undone and not given:
        return f"`fleetrecover undo {run.run}` ends its undo on the others; then `fleetrecover recover`"
    if not given and (gone or any(node.name == run.survivor and not node.accessible for node in survey.nodes)):
        undo = undo_without(run.run, run.survivor)
        return undo if gone else f"bring {run.survivor} back; or, if it is gone for good: {undo}"
    if not given:
        return f"bring {run.survivor} back, or `fleetrecover undo {run.run}` and start again with another survivor"
    names = ", ".join(node.name for node in given)
    if run.survivor not in dead and not gone:
        return (
            f"bring {run.survivor} back; or, if gone for good and switched off, say so: `fleetrecover recover --dead "
            f"{quote(run.survivor)}` goes on from its data, which {names} {'has' if len(given) == 1 else 'have'}, too"
        )
    moves = ", ".join(_put_in_place(survey, node, run.run) for node in given if ready(node, run.run))
    return f"its data lies ready beside that of {names}: {moves}; then `fleetrecover recover`"


def undo_without(run: str, survivor: str) -> str:
    """What takes a run back whose survivor cannot be asked, and what that costs."""
    return (
        f"`fleetrecover undo {run} --accept-loss unknown` goes back to what the others had, and what {survivor} had "
        "beyond that is lost"
    )


def _put_in_place(survey: Survey, node: NodeFacts, run: str) -> str:
    keep, data = node.keep(run), node.data
    assert keep is not None and data is not None
    work = posixpath.join(keep.path, "work")
    if data.wal:
        return f"on {node.name} move {work}/member to {data.real}, and what is in its `wal` to {data.wal}"
    line = f"mv {quote(work)}/member {quote(data.real)}/member && rmdir {quote(work)}"
    return f"`{on_host(survey.fleet, node.host, line)}`"


def restored(survey: Survey, node: NodeFacts) -> str:
    """How data that cannot survive is brought back all the same: from its database, as from a snapshot."""
    return f"{node.name}'s data can only be restored, from its database: {to_restore(survey, node)}"


def go_on_serving(survey: Survey, serving: History, sides: Sequence[History]) -> str:
    """What leads on beside a cluster that serves: a word keeps it, and gives the others up; theirs takes moving it away."""
    first = min(node.name for node in serving.nodes if node.healthy)
    keeps = f"to go on from {serving.names}: `fleetrecover recover --survivor {first}`"
    leaves = {
        side.names: _leaves(survey, [each for each in sides if each is not side])
        for side in sides
        if side is not serving
    }
    back = "; ".join(f"to go on from {names}: {lines}" for names, lines in leaves.items())
    return f"decide which stays; the other is kept aside: {keeps}; {back}, then `fleetrecover recover`"


def way_out(survey: Survey, sides: Sequence[History]) -> str:
    """What to type. An empty side is only stopped; of sides with data one is moved away by hand, and nothing is deleted."""
    full = [side for side in sides if not side.empty]
    empty = [side for side in sides if side.empty]
    if len(full) == 1:
        what = _each(survey, empty, "")
        return f"stop the empty side, {what}; {_then(survey, full[0])}"
    return go_on_from(survey, sides, sides)


def go_on_from(survey: Survey, sides: Sequence[History], able: Sequence[History]) -> str:
    """What leads on from each of the sides that are `able`, the one that is ahead first: on all others the data is moved away."""
    keeps = [keep for side in sides for node in side.nodes if (keep := goes_on_with(node)) is not None]
    chiefs = {keep.pin.survivor: keep.run for keep in keeps if keep.pin is not None and keep.pin.kind != Remedy.REPAIR}
    silent = next((node.name for node in survey.nodes if node.name in chiefs and not node.accessible), None)
    if silent is not None:  # nobody knows what it has, so a plain undo would be refused
        return (
            f"bring {silent} back: the run that is open goes on from its data; then `fleetrecover recover`; or, if it is gone "
            f"for good: {undo_without(chiefs[silent], silent)}"
        )
    best = best_side(sides) if len(able) > 1 else None
    ways = []
    for side in sorted(able, key=lambda side: side is not best):
        leaves = from_database(survey, side) or _leaves(survey, [other for other in sides if other is not side])
        ways.append(
            f"to go on from {side.names}{' (ahead)' if side is best else ''}: {leaves}{_first_made(survey, side)}"
        )
    decide = "decide which stays; the other is kept aside: " if len(ways) > 1 else ""
    return f"{decide}{'; '.join(ways)}; then `fleetrecover recover`"


def _first_made(survey: Survey, side: History) -> str:
    """What else is to be done where nobody of a side has an etcd container to go on with; empty where one has."""
    if not side.nodes or any(own_container(survey, node) is not None for node in side.nodes):
        return ""
    first = side.richest
    return f"; {first.name} has no etcd {noun_for(survey, first)}: {no_container(survey, first)}"


def from_database(survey: Survey, side: History) -> str | None:
    """What brings a side back whose logs cannot be read: nobody can be reset there. None where one can be read."""
    if any(node.log is not None for node in side.nodes):
        return None
    return to_restore(survey, side.richest, "--replace-living")


def _leaves(survey: Survey, others: Sequence[History]) -> str:
    """What is to be typed so that these sides are out of the way."""
    for keep in (goes_on_with(node) for side in others for node in side.nodes):
        if keep is not None and keep.pin is not None and keep.pin.kind != Remedy.REPAIR and not keep.stale:
            return f"`fleetrecover undo {keep.run}`, which goes on from the other, and look again"
    return _each(survey, others, "given-up")


def _then(survey: Survey, full: History) -> str:
    """What comes after the empty side was stopped: what is said of the side with data must be what is done."""
    pinned = next((keep for n in survey.nodes for keep in n.open_keeps() if keep.pin and moved(keep)), None)
    names = {node.name for node in full.nodes}
    first = ""
    if pinned is not None and pinned.pin is not None and pinned.pin.survivor not in {*names, ""}:
        first = f"`fleetrecover undo {pinned.run}`, which goes on from {pinned.pin.survivor}, takes that back; "
    if any(node.log is not None and node.log.node_id in node.log.configuration_at_end.voters for node in full.nodes):
        return f"{first}then `fleetrecover recover` goes on from the data of {full.names}"
    return (
        f"{first}then `fleetrecover recover` tells how the data of {full.names} is restored, since no member's reset can "
        "go on from it"
    )


def _each(survey: Survey, sides: Iterable[History], suffix: str) -> str:
    """The command for each host, as it is typed on the bastion."""
    told = [(node.host, move_away(survey, node, suffix)) for side in sides for node in side.nodes]
    return ", ".join(f"`{line}`" for line in on_hosts(survey.fleet, told))


def move_away(survey: Survey, node: NodeFacts, suffix: str) -> str:
    """The command that stops a node's etcd, if it runs, and gives its data another name; without a suffix it only stops it.

    Data that a repair keeps gets that name where it lies: the undo of one puts nothing back that a vote has removed.
    But the data of a survivor whose reset copy is in place is that copy.
    """
    running = next((c.name for c in node.living), None)
    hand = runtime_of(survey.fleet, node.host).hand
    keep = goes_on_with(node)
    if suffix and keep is not None and not adopted(node, keep.run):
        return join(("mv", f"{keep.path}/original", f"{keep.path}/{suffix}"))
    words = [] if running is None and suffix else [hand.stop(running or "etcd")]
    words += [set_aside(node.data, suffix)] if suffix else []
    return " && ".join(words)


KEEP = "everything"
"""The name that is proposed for the snapshot."""


def everybody_from_it(*, serves: bool) -> str:
    """The two commands: `snapshot save` takes it from the member that has most."""
    replace = " --replace-living" if serves else ""
    return (
        f"`fleetrecover snapshot save {KEEP}`, then `fleetrecover snapshot restore {KEEP}{replace}`: all members then begin with "
        "that database"
    )


def made_anew(survey: Survey, node: NodeFacts) -> str:
    """What has etcd make a damaged database anew, from a log that is whole since its beginning; empty where it is not."""
    problem, log = node.db_problem, node.log
    if log is None or log.snapshot.index or problem is None or problem.kind != "corrupt" or node.data is None:
        return ""
    file = quote(f"{node.data.real}/member/snap/db")
    move = on_host(survey.fleet, node.host, " ".join(("mv", file, f"{file}.damaged")))
    return (
        f"{node.name}'s log is whole, and etcd makes its database anew once the damaged one is away: {put_back(node)}"
        f"`{move}`, then `fleetrecover recover`"
    )
