"""PURE: what an undo takes out of service and what it brings back, in revisions; and who may be started after it.

"Nothing" and "not known" are different values: where the survivor, or its proof, cannot be seen, nobody knows what clients
have written since, and None says so.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from fleetrecover.cluster.instances import noun_for
from fleetrecover.cluster.lineage import UndoChange, ahead_of_serving, is_original
from fleetrecover.cluster.members import quorum
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.replica import EMPTY_REVISION, By, Replica, compare
from fleetrecover.cluster.runs import find_open_run, heirs, moves, run_of
from fleetrecover.commands.restore import RestoreState
from fleetrecover.diagnosis.advice import to_restore
from fleetrecover.diagnosis.data_advice import without_survivor
from fleetrecover.diagnosis.rules.instances import auto_remove
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, KeptData, NodeFacts, RunDir, Survey


@dataclass(frozen=True)
class StartOrder:
    """Whose container is started first, if that matters; whose is not, and why."""

    first: str | None = None
    not_these: Mapping[str, str] = field(default_factory=dict)


# --- who is started ---


def who_starts(survey: Survey, run: str, todo: Sequence[NodeFacts]) -> StartOrder:
    """Who is started after the undo. Nobody may be able to begin an empty quorum, nor one that has forgotten.

    A member without data would begin the cluster anew, or vote as one that has forgotten. Members that are behind what the
    best log knows to be decided are as they may be, as long as they are too few for a quorum: else one of them has forgotten.
    A container with the force flag makes its member the only one at each start.
    """
    disks = {node.name: _after(node, run) for node in survey.nodes if node.accessible}
    known = {name: disk for name, disk in disks.items() if disk is not None and disk.commit is not None}
    best = max(
        known,
        key=lambda name: (Replica.kept(known[name]).has_revisions, known[name].commit or 0, known[name].revision or 0),
        default=None,
    )
    not_these = {
        node.name: "it had no data before the run, and would begin an empty cluster; it has no restart policy now. "
        "`fleetrecover recover` brings it in"
        for node in todo
        if disks.get(node.name) is None
    }
    not_these |= {
        node.name: f"its {noun_for(survey, node)} carries --force-new-cluster: started, it would expel every other "
        "member; it has no restart policy now. `fleetrecover recover` brings it in"
        for node in todo
        if node.name not in not_these and _expels(node, run, disks.get(node.name))
    }
    if best is None:
        return StartOrder(None, not_these)
    leader, voters = Replica.kept(known[best]), known[best].voters
    anew = _begun_anew(known)
    behind = [
        name
        for name, disk in known.items()
        if name not in anew and not compare(leader, Replica.kept(disk), by=By.COMMIT).contained
    ]
    stay = [n for n in survey.healthy if ((keep := n.keep(run)) is None or not moves(n, keep))]
    without = [node.name for node in stay if node.name in (*behind, *anew)]
    if without:
        beside = (
            f"{', '.join(without)} serve without what {best} has, and it would follow them; it has no restart policy now. "
            "`fleetrecover diagnose` shows both sides"
        )
        return StartOrder(None, {**{node.name: beside for node in todo}, **not_these})
    bare = f"it has no write, unlike {best}, and would vote for any other; it has no restart policy now. "
    not_these |= {node.name: f"{bare}`fleetrecover recover` brings it in" for node in todo if node.name in anew}
    forgetful = [name for name in disks if disks[name] is None or name in anew]
    if voters and len(behind) + len(forgetful) >= quorum(len(voters)):
        lag = (
            f"its log ends before what {best} knows to be decided, and with others it could begin a quorum without it; it has no "
            f"restart policy now. `fleetrecover diagnose` shows both sides"
        )
        not_these |= {node.name: lag for node in todo if node.name in behind}
    return StartOrder(best, not_these)


def _begun_anew(known: Mapping[str, KeptData]) -> frozenset[str]:
    """Whose data has no write, where another's has: elections alone may have brought its log as far."""
    written = any(Replica.kept(disk).has_revisions for disk in known.values())
    return frozenset(name for name, disk in known.items() if written and disk.revision == EMPTY_REVISION)


def _expels(node: NodeFacts, run: str, disk: KeptData | None) -> bool:
    """Whether a container that ran before the run carries the force flag, on data of more than one member."""
    keep = node.keep(run)
    forced = keep is not None and any(c.forced and c.id in keep.ran for c in node.containers)
    return forced and (disk is None or disk.member_id is None or disk.voters != {disk.member_id})


def _after(node: NodeFacts, run: str) -> KeptData | None:
    """What will lie in place on a node; None for nothing. What cannot be read is something of which nothing is known."""
    keep = node.keep(run)
    if keep is not None and keep.original:
        return next((data for data in keep.kept or () if is_original(data)), KeptData(keep.path))
    if keep is not None and keep.no_data:
        return None
    if node.data is None:
        return KeptData("its data directory, which could not be looked at")
    if not node.data.has_member:
        return None
    log = node.log
    if log is None:
        return KeptData(node.data.path, node.db.revision if node.db else None)
    voters = log.configuration_at_end.voters
    revision = node.db.revision if node.db else None
    return KeptData(node.data.path, revision, log.last.index, log.commit, log.cluster_id, log.node_id, voters)


def left_behind(survey: Survey, run: str) -> Mapping[str, str]:
    """`hides` and `instead`: where a reseed has given its survivor's data to others, and it is gone, theirs is the last copy."""
    open_run = find_open_run(survey)
    if open_run is None or (open_run.run, open_run.method) != (run, RESEED):
        return {}
    chief = survey.at_hand(open_run.survivor)
    keep = chief.keep(run) if chief is not None else None
    given = heirs(survey, run)
    if not given or (chief is not None and (chief.has_member or (keep is not None and keep.original))):
        return {}
    names = ", ".join(node.name for node in given)
    return {
        "hides": f"{names} {'has' if len(given) == 1 else 'have'} the last copy at hand of the data of {open_run.survivor}",
        "instead": without_survivor(survey, frozenset(), open_run),
    }


def refuse_younger(survey: Survey, run: str) -> None:
    """What a younger run has kept is what this one has made. Where this one is undone already nothing is touched."""
    younger = sorted(
        {
            keep.run
            for node in survey.nodes
            for keep in node.keeps
            if keep.run > run
            and not keep.undone
            and keep.containers
            and (own := node.keep(run)) is not None
            and not own.undone
        }
    )
    if not younger:
        return
    last = younger[-1]
    after = f"run {last} came after {run} on the same nodes"
    try:
        refuse_repair(survey, last, run_of(survey, last).kind)
    except Refused as refused:
        raise Refused(
            f"{after}, and cannot be taken back itself: {refused.message}", hint=_back_to(survey, run)
        ) from refused
    raise Refused(f"{after}; nothing was changed", hint=f"undo the younger one first: fleetrecover undo {last}")


def _back_to(survey: Survey, run: str) -> str:
    """How a cluster that serves goes back to what a run keeps all the same."""
    kept = [(node, keep) for node in survey.nodes if (keep := node.keep(run)) is not None and keep.original]
    best = next(((n, k) for n, k in kept if k.pin is not None and k.pin.survivor == n.name), next(iter(kept), None))
    if best is None:
        return "`fleetrecover verify` looks whether all is well"
    line = to_restore(survey, best[0], "--replace-living", where=posixpath.join(best[1].path, "original"))
    return (
        f"`fleetrecover verify` looks whether all is well; if all are to go back to what {best[0].name} had before that run, and "
        f"lose what was written since: {line}"
    )


def refuse_beside(survey: Survey, run: str, todo: Sequence[NodeFacts]) -> None:
    """Old data is not put back on some members of a cluster whose others stay: it would vote by the same ids, with less."""
    back = {node.name for node in todo if (keep := node.keep(run)) is not None and moves(node, keep)}
    living = any(node.name in back for node in survey.healthy)
    stay = [node for node in survey.healthy if node.accessible and node.name not in back and _since(node, run)]
    if stay and living:
        names, old = ", ".join(node.name for node in stay), ", ".join(sorted(back))
        raise Refused(
            f"{names} came in after run {run}, and would go on beside the old data of {old}; nothing was changed",
            hint=_back_to(survey, run),
        )


def refuse_fleeting(survey: Survey, node: NodeFacts, keep: RunDir) -> None:
    """What a stop would destroy is not stopped; but no data is moved under it, and no other one can have its name."""
    wanted = {keep.names.get(c.id) for c in node.containers}
    new = [c for c in node.containers if c.id not in keep.names and c.made_by != keep.run]
    in_the_way = tuple(c for c in new if c.name in wanted or (c.running and moves(node, keep)))
    forbids = next(auto_remove(survey, replace(node, containers=in_the_way)), None)
    if forbids is not None:
        raise Refused(f"{forbids.message}; nothing was changed", hint=forbids.advice)


def _since(node: NodeFacts, run: str) -> bool:
    """Whether a host's member came after a run: it was away then, or that is undone there and another run has brought it in."""
    keep = node.keep(run)
    return keep is None or (keep.undone and any(each.run > run and not each.undone for each in node.keeps))


def refuse_repair(survey: Survey, run: str, kind: str) -> None:
    """A repair changed the membership of a living cluster by its own votes: the old data is of members that are no more.

    It is put back all the same where it is ahead of what serves: then those who voted had forgotten it; and what was begun
    for that is finished. A run that gave containers their names back, and no more, voted nobody in or out.
    """
    if run_of(survey, run).names_only:
        return
    keeps = [keep for node in survey.nodes if node.accessible and (keep := node.keep(run)) is not None]
    if (
        all(keep.undone for keep in keeps)
        or any(keep.undoing for keep in keeps)
        or kind != Remedy.REPAIR
        or not survey.healthy
        or ahead_of_serving(survey, run, originals_only=True).count
    ):
        return
    aside = [c for node in survey.nodes for c in node.containers if c.run == run and c.kept_name]
    keeps = [keep for node in survey.nodes if (keep := node.keep(run)) is not None]
    closed = any(keep.finished for keep in keeps)
    if not aside and not any(keep.original or keep.partial for keep in keeps):
        raise Refused(
            "that run has set nothing aside, so there is nothing to put back; nothing was changed",
            hint="`fleetrecover verify` looks whether all is well" if closed else "`fleetrecover recover` finishes it",
        )
    raise Refused(
        "that run repaired a cluster that has quorum: its members were exchanged by vote, and what was set aside belongs "
        "to members that are no more; nothing was changed",
        hint="`fleetrecover verify` looks whether all is well; `fleetrecover clean` removes what was set aside"
        if closed
        else "`fleetrecover recover` finishes it",
    )


def restored_change(survey: Survey, kept: Mapping[str, RunDir], states: Mapping[str, RestoreState]) -> UndoChange:
    run = next(iter(kept.values())).run if kept else ""
    gains = ahead_of_serving(survey, run, originals_only=True).revisions if survey.healthy else 0
    return UndoChange(_restored_since(survey, kept, states), None, gains)


def _restored_since(survey: Survey, kept: Mapping[str, RunDir], states: Mapping[str, RestoreState]) -> int | None:
    """How many revisions were made on the restored data; 0 where none is in place."""
    served: list[int] = []
    begun: list[int] = []
    for node in survey.nodes:
        keep, state = kept.get(node.name), states.get(node.name)
        if keep is None or state is None or not state.adopted or not moves(node, keep):
            continue
        found = [node.status.revision] if node.status else [node.db.revision] if node.db else []
        if not found or state.note is None:
            return None
        served += found
        begun.append(int(state.note.get("revision") or 0) + int(state.note.get("bump") or 0))
    return max(0, max(served) - max(begun)) if served else 0
