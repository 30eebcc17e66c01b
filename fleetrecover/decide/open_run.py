"""PURE: the run that has begun and is not closed: which one it is, and which ones are over though a node does not show it."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from fleetrecover.decide.dead import resolved
from fleetrecover.decide.finding import Finding, Severity
from fleetrecover.decide.membership import Seat
from fleetrecover.decide.regrown import inherited, regrown
from fleetrecover.decide.words import Diagnosis, OpenRun, Remedy, Wish, blocked, restore_under_way
from fleetrecover.facts import RESTORE, Keep, NodeFacts, Pin, Survey, settle


def find_open_run(survey: Survey) -> OpenRun | None:
    """The run that has begun and is not closed; the youngest of those that moved data, else the youngest.

    A run that is finished on any node is finished: the others were away when it ended. One that was only taken back on
    some nodes is open on the others, unless the cluster serves without it. The cluster's name in the inventory of the
    bastion that began it may be another: it is the same run all the same.
    """
    closed = _over(survey)
    found: dict[str, list[tuple[str, Keep]]] = {}
    for node in survey.nodes:
        for keep in node.open_keeps():
            if keep.undoing or keep.run not in closed:
                found.setdefault(keep.run, []).append((node.name, keep))
    runs = [_open_run(run, keeps) for run, keeps in found.items()]
    return max(runs, key=lambda run: (run.pinned, run.run), default=None)


def _over(survey: Survey) -> set[str]:
    """The runs that are closed, though a node that was away then may not show it: finished, or undone where etcd serves."""
    return {keep.run for node in survey.nodes for keep in node.keeps if keep.finished or (keep.undone and node.healthy)}


def close_stale(survey: Survey, wish: Wish) -> Survey:
    """The survey in which runs that nothing is to be done for any more are finished, and what they made is the node's own.

    Such are: a run that another node has marked as finished, when it was killed in between; one whose reset is done,
    but whose cluster has lost its quorum again, with every missing voter declared dead (`regrown`); and a reseed whose
    survivor is dead, and all that it had in place on others (`inherited`). The next run closes them on the nodes.
    """
    over = _over(survey)
    run, wish = find_open_run(survey), resolved(survey, wish)
    if run is not None and run.pinned and run.kind == Remedy.RESET:
        chief = survey.at_hand(run.survivor)
        grown = regrown(survey, wish.dead, run.run, run.survivor) if chief is not None else None
        left = (grown is not None and grown.lost) or inherited(survey, wish.dead, run)
        if left and not survey.healthy:  # where a quorum serves, it is finished
            over.add(run.run)
        # a run that resets takes the place of those that only repaired: a node that was away then shows it when it is back
        over |= {pin.run for pin in _open_pins(survey) if pin.kind == Remedy.REPAIR and pin.run < run.run}
    return replace(survey, nodes=tuple(_closed(node, over) for node in survey.nodes))


def _open_pins(survey: Survey) -> Iterator[Pin]:
    return (keep.pin for node in survey.nodes for keep in node.open_keeps() if keep.pin is not None)


def superseded(survey: Survey, run: str) -> Survey:
    """The survey in which that run is over: another one takes its place."""
    return replace(survey, nodes=tuple(_closed(node, {run}) for node in survey.nodes))


def _closed(node: NodeFacts, over: Collection[str]) -> NodeFacts:
    if not any(keep.run in over for keep in node.open_keeps()):
        return node
    stale = {keep.run for keep in node.open_keeps() if keep.run in over and not keep.undoing}
    keeps = tuple(replace(keep, finished=True, stale=True) if keep.run in stale else keep for keep in node.keeps)
    return replace(node, keeps=keeps, containers=settle(node.containers, keeps))


def _open_run(run: str, keeps: list[tuple[str, Keep]]) -> OpenRun:
    moved = [(name, k) for name, k in keeps if k.moved]
    pins = [keep.pin for _, keep in moved or keeps if keep.pin]
    # a run that began to start members, and then had to reset one, is of the kind that it has become
    newest = max(pins, key=lambda pin: (pin.kind == Remedy.RESET, pin.started))
    return OpenRun(
        run=run,
        survivor=newest.survivor,
        kind=newest.kind,
        pinned=bool(moved),
        nodes=tuple(name for name, _ in keeps),
        started=newest.started,
        dead=newest.dead,
        cluster=newest.cluster,
        method=newest.method,
    )


def run_finding(run: OpenRun, *, able: bool = True, undoable: bool = True) -> Finding:
    """That a run is open. `able`: it can be finished, which one without its survivor, or without any log, cannot."""
    begun = run.started[:19].replace("T", " ")
    again = "`fleetrecover recover`" if run.kind != RESTORE else "the same `fleetrecover snapshot restore` again"
    advice = f"{again} finishes it; `fleetrecover undo {run.run}` takes it back" if undoable else f"{again} finishes it"
    if not able:
        advice = f"`fleetrecover undo {run.run}` takes it back"
    return Finding(
        Severity.WARNING,
        None,
        "run-open",
        f"run {run.run} ({f'survivor {run.survivor}, ' if run.survivor else ''}begun {begun} UTC) has not been finished",
        advice,
    )


def stale_findings(survey: Survey) -> list[Finding]:
    """Runs whose cluster has lost its quorum again: the only ones that are stale everywhere."""
    found = []
    for run in sorted({keep.run for node in survey.nodes for keep in node.keeps}):
        keeps = [keep for node in survey.nodes for keep in node.keeps if keep.run == run]
        pin = next((keep.pin for keep in keeps if keep.pin), None)
        if pin is not None and all(keep.stale for keep in keeps):
            message = (
                f"run {run} had reset {pin.survivor} and added voters since, and without those that are dead now there is no "
                "quorum again"
            )
            advice = "a new run recovers it from the data as it is now, with what was written since"
            found.append(Finding(Severity.WARNING, pin.survivor, "outgrown-run", message, advice))
    return found


def restore_open(run: OpenRun | None, known: tuple[Seat, ...], found: list[Finding]) -> Diagnosis | None:
    """That nothing can be recovered while a snapshot is being restored, and what to do; None where none is."""
    told = restore_under_way(run) if run is not None else None
    if told is None:
        return None
    problem, advice = told
    return blocked(Finding(Severity.ERROR, None, "restore-open", problem, advice), known, None, found, run)
