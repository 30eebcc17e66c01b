"""Plan `clean`, and refuse it where a backup has data that the cluster lacks."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from fleetrecover.cluster.lineage import ahead_of_serving
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import kind_of, runs_of
from fleetrecover.diagnosis.data_advice import way_back
from fleetrecover.errors import Refused
from fleetrecover.facts import Survey
from fleetrecover.planning.undo import where, why_unreachable
from fleetrecover.steps import RemoveKept, RemoveRun, Stage, Step, stage


@dataclass(frozen=True)
class AcceptedLoss:
    """What the operator has said may be lost, in words of his own: so many revisions or entries, or whatever it is."""

    most: int = 0
    unknown: bool = False


def check_kept(survey: Survey, run: str, accepted: AcceptedLoss) -> None:
    """Raise Refused where what is kept is ahead of what serves, or it cannot be told, unless that was said to be accepted."""
    found = ahead_of_serving(survey, run)
    if found.count > accepted.most:
        raise Refused(
            f"{found.where} is {found.told} ahead of what serves: removing it would lose them for ever; nothing was removed",
            hint=f"{way_back(survey, run, found)}; if it is to be lost: fleetrecover clean {run} --accept-loss {found.count}",
        )
    if found.unknown and not accepted.unknown:
        raise Refused(
            f"it cannot be told whether what is kept is ahead of what serves ({'; '.join(found.unknown)}); nothing was removed",
            hint="`fleetrecover inspect` reads a copy of it; if it may be lost whatever it is: fleetrecover clean "
            f"{run} --accept-loss unknown",
        )


@dataclass(frozen=True)
class CleanPlan:
    """What `clean` would remove. `notes` are to be told before somebody says yes."""

    run: str
    cluster: str
    stages: tuple[Stage, ...]
    frees: Mapping[str, int]
    notes: tuple[str, ...] = ()

    @property
    def bytes(self) -> int:
        """All the space that it frees."""
        return sum(self.frees.values())


def make_clean(survey: Survey, run: str) -> CleanPlan:
    """What is to be removed: the run's directories, and the containers that it set aside. Raises Refused.

    The run must be closed on every node that can be seen. One that was killed between two nodes' last marks is finished on
    the first only: that is told. What it keeps is compared with what serves by `check_kept`.
    """
    kept = [(node, keep) for node in survey.nodes if (keep := node.keep(run)) is not None]
    taken_back = any(keep.undone or keep.undoing for _, keep in kept)
    open_on = [node.name for node, keep in kept if not keep.closed]
    if taken_back and open_on:
        raise Refused(
            f"run {run} is being taken back, and not yet on {', '.join(open_on)}; nothing was removed",
            hint=f"end that first: fleetrecover undo {run}",
        )
    if not any(keep.closed for _, keep in kept):
        how = "finish it with `fleetrecover recover`"
        repairs = kind_of(keep for _, keep in kept) == Remedy.REPAIR and bool(survey.healthy)
        raise Refused(
            f"run {run} is neither finished nor undone; nothing was removed",
            hint=how if repairs else f"{how}, or take it back with `fleetrecover undo`",
        )
    _refuse_before_older(survey, run)
    return to_remove(survey, run)


def to_remove(survey: Survey, run: str) -> CleanPlan:
    """What cleaning a run removes, whether or not that is allowed yet: `make_clean` checks that."""
    kept = [(node, keep) for node in survey.nodes if (keep := node.keep(run)) is not None]
    open_on = [node.name for node, keep in kept if not keep.closed]
    notes = [f"{name}: the run was not marked as finished there, as on the others" for name in open_on]
    notes += [
        f"{node.name} cannot be looked at: {why_unreachable(node)}; what it keeps stays there"
        for node in survey.nodes
        if not node.accessible
    ]
    lanes: list[list[Step]] = []
    frees: dict[str, int] = {}
    # those that are not marked go first: what is left of an interrupted removal is then a closed run
    for node, keep in sorted(kept, key=lambda pair: pair[1].closed):
        paths, data = where(node, run)
        aside = tuple((c.id, c.name) for c in node.theirs if c.kept_name and c.run == run)
        lane: list[Step] = [RemoveKept(node.name, paths, data, aside)] if aside else []
        size = keep.bytes + keep.elsewhere_bytes
        lane.append(RemoveRun(node.name, paths, data, size))
        lanes.append(lane)
        frees[node.name] = size
    stages = [stage(f"clean-{lane[0].node}", f"Remove what is kept on {lane[0].node}", [lane]) for lane in lanes]
    return CleanPlan(run, survey.fleet.cluster, tuple(p for p in stages if p is not None), frees, tuple(notes))


def _refuse_before_older(survey: Survey, run: str) -> None:
    """What older runs keep is compared with what this one went on from, and only it knows what that was."""
    told = any(
        keep.pin is not None and keep.pin.kind != Remedy.REPAIR
        for n in survey.nodes
        if (keep := n.keep(run)) is not None
    )
    older = {
        other.id
        for other in runs_of(survey)
        for _, keep in other.dirs
        if other.id < run and keep.closed and (keep.original or keep.discarded or keep.withdrawn or keep.work)
    }
    if told and older:
        raise Refused(
            f"run {min(older)} keeps data, too, and how much of that serves is told by what run {run} went on from; nothing was "
            "removed",
            hint=f"clean the older one first: fleetrecover clean {min(older)}",
        )
