"""PURE: what forbids to begin, though it is clear what would have to be done: found before the first change.

Each is a finding like any other, so that `diagnose` and `check` tell it, too; `recover` refuses with it where its way needs
what is forbidden.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.finding import HALF_UNDONE, Finding, Severity
from fleetrecover.diagnosis.result import Diagnosis, blocked
from fleetrecover.facts import RESTORE, Survey


class RunNamed(Protocol):
    """What has to be known of the run that is under way."""

    @property
    def run(self) -> str:
        """Its id."""

    @property
    def cluster(self) -> str:
        """The cluster's name where it was begun."""


def half_undone(survey: Survey) -> Finding | None:
    """A run whose undo has begun on a node and not ended there: what lies where is its to say, nobody else's."""
    begun = {keep.run: node.name for node in survey.nodes for keep in node.keeps if keep.undoing}
    if not begun:
        return None
    run = max(begun)
    names = ", ".join(node.name for node in survey.nodes for keep in node.keeps if keep.run == run and keep.undoing)
    return Finding(
        Severity.ERROR,
        begun[run],
        HALF_UNDONE,
        f"the undo of run {run} was begun and has not ended on {names}: what was before the run is in place in part only",
        f"`fleetrecover undo {run}` ends it, whatever state it was interrupted in; then look again",
    )


def run_finding(run: ActiveRun, *, able: bool = True, undoable: bool = True) -> Finding:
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


def restore_open(run: ActiveRun | None, known: tuple[ClusterMember, ...], found: list[Finding]) -> Diagnosis | None:
    """That nothing can be recovered while a snapshot is being restored, and what to do; None where none is."""
    told = restore_under_way(run) if run is not None else None
    if told is None:
        return None
    problem, advice = told
    return blocked(Finding(Severity.ERROR, None, "restore-open", problem, advice), known, None, found, run)


def backup_findings(survey: Survey) -> Iterator[Finding]:
    """What runs that are over still keep: one line, however many they are."""
    back = {
        keep.run for node in survey.nodes for keep in node.keeps if keep.undoing and not keep.undone
    }  # being undone
    keeps = [(node.name, keep) for node in survey.nodes if node.reachable for keep in node.keeps if keep.pin]
    kept = [(name, keep) for name, keep in keeps if keep.closed and keep.run not in back]
    runs = sorted({keep.run for _, keep in kept})
    if not runs:
        return
    names = ", ".join(dict.fromkeys(name for name, _ in kept))
    size = sum(keep.bytes + keep.elsewhere_bytes for _, keep in kept) / 1e6
    who, word = (
        (f"run {runs[0]} keeps", runs[0]) if len(runs) == 1 else (f"{len(runs)} runs that are over keep", "--finished")
    )
    what = f"{size:,.0f} MB of what was there before" if size >= 1 else "what little was there before"
    message = f"{who} {what}, on {names}"
    yield Finding(
        Severity.INFO,
        None,
        "kept-data",
        message,
        f"`fleetrecover clean {word}` removes it, once all is whole and you are sure",
    )


def restore_under_way(run: ActiveRun) -> tuple[str, str] | None:
    """For `recover`: nothing but finishing a restore or taking it back is safe. Why, and what to do; None where none is open.

    Before data is moved, and after it serves again, what lives by etcd is stopped: only the restore knows what to start again.
    """
    if run.kind != RESTORE:
        return None
    return (
        f"run {run.run} is restoring a snapshot on {', '.join(run.nodes)}{' and has moved data' if run.pinned else ''}",
        f"finish it: the same `fleetrecover snapshot restore` again; or take it back: `fleetrecover undo {run.run}`",
    )
