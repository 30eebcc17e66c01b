"""Refuse an undo that would do harm, and work out what it would lose.

Zero and unknown are different values: if the survivor or its proof cannot be read, the writes since the run are None.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.interrupted import seeded_nodes
from fleetrecover.cluster.lineage import UndoChange, ahead_of_serving
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.run_data import moves
from fleetrecover.cluster.runs import find_open_run, run_of
from fleetrecover.commands.restore import RestoreState
from fleetrecover.diagnosis.advice import to_restore
from fleetrecover.diagnosis.data_advice import without_survivor
from fleetrecover.diagnosis.rules.instances import auto_remove
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, NodeFacts, RunDir, Survey
from fleetrecover.language import _, ngettext


def left_behind(survey: Survey, run: str) -> Mapping[str, str]:
    """Return `hides` and `instead` for an `UndoPlan` if a reseed's survivor is lost and its targets have the last copy."""
    open_run = find_open_run(survey)
    if open_run is None or (open_run.run, open_run.method) != (run, RESEED):
        return {}
    survivor = survey.at_hand(open_run.survivor)
    run_dir = survivor.keep(run) if survivor is not None else None
    given = seeded_nodes(survey, run)
    if not given or (survivor is not None and (survivor.has_member or (run_dir is not None and run_dir.original))):
        return {}
    names = ", ".join(node.name for node in given)
    return {
        "hides": ngettext(
            "{names} has the last reachable copy of the data of {survivor}",
            "{names} have the last reachable copy of the data of {survivor}",
            len(given),
            names=names,
            survivor=open_run.survivor,
        ),
        "instead": without_survivor(survey, frozenset(), open_run),
    }


def refuse_younger(survey: Survey, run: str) -> None:
    """Refuse while a later run is in effect on the same nodes: its backups are this run's result."""
    younger = sorted(
        {
            run_dir.run
            for node in survey.nodes
            for run_dir in node.keeps
            if run_dir.run > run
            and not run_dir.undone
            and run_dir.containers
            and (own := node.keep(run)) is not None
            and not own.undone
        }
    )
    if not younger:
        return
    last = younger[-1]
    after = _("run {last} came after {run} on the same nodes", last=last, run=run)
    try:
        refuse_repair(survey, last, run_of(survey, last).kind)
    except Refused as refused:
        raise Refused(
            _("{after}, and cannot be undone: {message}", after=after, message=refused.message),
            hint=_back_to(survey, run),
        ) from refused
    raise Refused(
        _("{message}; nothing was changed", message=after),
        hint=_("undo the later run first: fleetrecover undo {last}", last=last),
    )


def _back_to(survey: Survey, run: str) -> str:
    """Return the hint on how to go back to a run's backup by restoring it as a snapshot."""
    kept = [(node, run_dir) for node in survey.nodes if (run_dir := node.keep(run)) is not None and run_dir.original]
    best = next(((n, k) for n, k in kept if k.pin is not None and k.pin.survivor == n.name), next(iter(kept), None))
    if best is None:
        return _("`fleetrecover verify` checks the cluster")
    line = to_restore(survey, best[0], "--replace-living", where=posixpath.join(best[1].path, "original"))
    return _(
        "`fleetrecover verify` checks the cluster. To return every member to the data that {best} had before that "
        "run, and lose all later writes: {line}",
        best=best[0].name,
        line=line,
    )


def refuse_beside(survey: Survey, run: str, todo: Sequence[NodeFacts]) -> None:
    """Refuse to restore old data on only some members of a running cluster: they would vote under the same ids with
    less data.
    """
    back = {node.name for node in todo if (run_dir := node.keep(run)) is not None and moves(node, run_dir)}
    living = any(node.name in back for node in survey.healthy)
    stay = [node for node in survey.healthy if node.accessible and node.name not in back and _since(node, run)]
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
            hint=_back_to(survey, run),
        )


def refuse_fleeting(survey: Survey, node: NodeFacts, keep: RunDir) -> None:
    """Refuse if a container started with --rm is in the way. Stopping it would destroy it, but it holds a name or the
    data.
    """
    wanted = {keep.names.get(c.id) for c in node.containers}
    new = [c for c in node.containers if c.id not in keep.names and c.made_by != keep.run]
    in_the_way = tuple(c for c in new if c.name in wanted or (c.running and moves(node, keep)))
    blocker = next(auto_remove(survey, replace(node, containers=in_the_way)), None)
    if blocker is not None:
        raise Refused(_("{message}; nothing was changed", message=blocker.message), hint=blocker.advice)


def _since(node: NodeFacts, run: str) -> bool:
    """Return whether a host joined after the run: it took no part in it, or a later run added it again."""
    run_dir = node.keep(run)
    return run_dir is None or (run_dir.undone and any(each.run > run and not each.undone for each in node.keeps))


def refuse_repair(survey: Survey, run: str, kind: str) -> None:
    """Refuse to undo a repair: its backups belong to members that the running cluster has removed.

    It is allowed if a backup is ahead of the cluster, which has then lost data; if the undo has already begun; and if
    the run only renamed instances.
    """
    if run_of(survey, run).names_only:
        return
    run_dirs = [run_dir for node in survey.nodes if node.accessible and (run_dir := node.keep(run)) is not None]
    if (
        all(run_dir.undone for run_dir in run_dirs)
        or any(run_dir.undoing for run_dir in run_dirs)
        or kind != Remedy.REPAIR
        or not survey.healthy
        or ahead_of_serving(survey, run, originals_only=True).count
    ):
        return
    aside = [c for node in survey.nodes for c in node.containers if c.run == run and c.kept_name]
    run_dirs = [run_dir for node in survey.nodes if (run_dir := node.keep(run)) is not None]
    closed = any(run_dir.finished for run_dir in run_dirs)
    if not aside and not any(run_dir.original or run_dir.partial for run_dir in run_dirs):
        raise Refused(
            _("that run made no backups, so there is nothing to undo; nothing was changed"),
            hint=_("`fleetrecover verify` checks the cluster") if closed else _("`fleetrecover recover` finishes it"),
        )
    raise Refused(
        _(
            "cannot undo a repair of a cluster that has quorum: the run changed its membership, and the backups "
            "belong to members that were removed; nothing was changed"
        ),
        hint=_("`fleetrecover verify` checks the cluster; `fleetrecover clean` deletes the backups")
        if closed
        else _("`fleetrecover recover` finishes it"),
    )


def restored_change(survey: Survey, kept: Mapping[str, RunDir], states: Mapping[str, RestoreState]) -> UndoChange:
    """Return how many revisions undoing a restore would lose and regain."""
    run = next(iter(kept.values())).run if kept else ""
    gains = ahead_of_serving(survey, run, originals_only=True).revisions if survey.healthy else 0
    return UndoChange(_restored_since(survey, kept, states), None, gains)


def _restored_since(survey: Survey, kept: Mapping[str, RunDir], states: Mapping[str, RestoreState]) -> int | None:
    """Return the revisions written on the restored data: 0 if none is in place, None if unknown."""
    served: list[int] = []
    begun: list[int] = []
    for node in survey.nodes:
        run_dir, state = kept.get(node.name), states.get(node.name)
        if run_dir is None or state is None or not state.adopted or not moves(node, run_dir):
            continue
        if node.data is not None and not node.has_member and run_dir.discarded:
            continue  # it has failed, and was left out only because the others had all its writes
        found = [node.status.revision] if node.status else [node.db.revision] if node.db else []
        if not found or state.note is None:
            return None
        served += found
        begun.append(int(state.note.get("revision") or 0) + int(state.note.get("bump") or 0))
    return max(0, max(served) - max(begun)) if served else 0
