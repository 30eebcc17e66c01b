"""PURE: what a run keeps, beside what serves: which of them knows more.

Within one cluster the index of what is decided tells, and the revision. Of another cluster's data only restores tell
(`restores`): it is in what serves as far as their snapshots had it. What cannot be told is not taken for nothing.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection
from dataclasses import replace

from fleetrecover.decide.by_hand import to_restore
from fleetrecover.decide.partings import begun_anew_since, forgotten, is_reset, partings
from fleetrecover.decide.restores import beyond_served
from fleetrecover.errors import Refused
from fleetrecover.facts import KeptData, NodeFacts, Survey
from fleetrecover.frozen import frozen


@frozen
class Loss:
    """What the operator has said may be lost, in words of his own: so many revisions or entries, or whatever it is."""

    most: int = 0
    unknown: bool = False


@frozen
class Ahead:
    """By how much a run's kept data is ahead of what serves. `where` names the part that is furthest ahead.

    `unknown` says of which parts it cannot be told, and why.
    """

    revisions: int = 0
    entries: int = 0
    where: str = ""
    unknown: tuple[str, ...] = ()

    @property
    def count(self) -> int:
        """So many revisions; where there are none, so many entries of the log."""
        return self.revisions or self.entries

    @property
    def told(self) -> str:
        """The count in words."""
        number, what = self.count, "revision" if self.revisions else "log entry"
        return f"{number} {what}" if number == 1 else f"{number} {'revisions' if self.revisions else 'log entries'}"


def ahead_of_serving(survey: Survey, run: str, *, originals_only: bool = False) -> Ahead:
    """Compare everything that the run keeps (or its originals) with what serves now."""
    best = Ahead()
    unknown: list[str] = []
    for node, data in kept_parts(survey, run):
        if originals_only and not is_original(data):
            continue
        beyond = _beyond(survey, run, data)
        if isinstance(beyond, str):
            unknown.append(f"{node.name}: {data.part}: {beyond}")
        elif beyond > (best.revisions, best.entries):
            best = Ahead(*beyond, f"{data.part} on {node.name}")
    return replace(best, unknown=tuple(unknown))


def _beyond(survey: Survey, run: str, data: KeptData) -> tuple[int, int] | str:
    """By how many revisions, and entries, it is ahead of what serves; why, where that cannot be told."""
    serving = survey.serving
    if not data.known:
        return data.problem or "nobody has looked"
    if serving and data.cluster_id not in (None, serving[0].cluster_id):
        return beyond_served(survey, data) or "it is of another cluster than what serves"
    revision = max((status.revision for status in serving), default=0)
    commit = max((status.commit for status in serving), default=0)
    if serving:
        # what a join has left had followed what the run has made, and what an undo took out is that
        parted = partings(survey, serving[0].cluster_id)
        later = [name for name in forgotten(survey) if name > run or (name == run and not _followed(data))]
        if _taken_out(data) and is_reset(survey, run) and all(each.run != run for each in parted):
            later.append(run)
        if later:
            return f"from what run {min(later)} went on is not known any more"
        # what an undo took out has the writes of its reset's survivor, and then its own: it parts from all others there
        own = next((each for each in parted if each.run == run), None) if _taken_out(data) else None
        term = data.term if own is None else own.ended or data.term
        if own is None and _overwritten(survey, data):
            return "what serves has something else where its last write stands"
        anew = begun_anew_since(survey)
        if anew is not None or (term or 0) > max(said.raft_term for said in serving):
            return f"what serves has begun anew since run {anew or run}, under the same ids"
        for each in parted:
            # one that came back after a reseed was away when the members went on in another term
            away = 0 < (term or 0) < each.term
            after = each.run > run or away or (each.run == run and not _followed(data))
            if each is own or (each.stands and after):
                if each.lacks(term):
                    return f"run {each.run} went on from another member, without which this had gone on"
                revision, commit = min(revision, each.revision), min(commit, each.index or commit)
        if data.differs is not None and data.differs <= revision:  # where no reset that is known has parted them
            return f"what serves has another write at its revision {data.differs}"
    known = data.commit or 0
    known = known if data.written is None else min(known, data.written)  # elections and changes of members are no loss
    entries = known - commit if serving and data.cluster_id is not None else 0
    return max(0, (data.revision or 0) - revision), max(0, entries)


def _overwritten(survey: Survey, data: KeptData) -> bool:
    """Whether a log that serves has another term where the last decided write of the data stands: it parted before that.

    The same term proves nothing: a cluster that was begun anew counts terms and indexes from the beginning.
    """
    at = data.written
    if not at or data.term is None or at > (data.commit or 0):
        return False
    terms = (node.log.term_at(at) for node in survey.healthy if node.log is not None)
    return any(term not in (None, data.term) for term in terms)


def _followed(data: KeptData) -> bool:
    """Whether a join of the run has made it, which did not come to its end."""
    return posixpath.basename(data.part).startswith("discarded")


def _taken_out(data: KeptData) -> bool:
    """Whether the run had put it in place, and its undo has taken it out."""
    return posixpath.basename(data.part).startswith("withdrawn")


def kept_parts(survey: Survey, run: str) -> list[tuple[NodeFacts, KeptData]]:
    """Everything that the run keeps, with its node; a keep at which nobody has looked is one part that is not known."""
    found: list[tuple[NodeFacts, KeptData]] = []
    for node in survey.nodes:
        keep = node.keep(run)
        if keep is None:
            continue
        if keep.kept is None and (keep.original or keep.discarded or keep.withdrawn or keep.work):
            found.append((node, KeptData(keep.path)))
        found += [(node, data) for data in keep.kept or ()]
    return found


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


def is_original(data: KeptData) -> bool:
    """Whether it is the data that lay in place before the run."""
    return data.part.endswith("/original")


def _way_back(survey: Survey, run: str, found: Ahead) -> str:
    """The command that brings kept data back into service. `undo` restores only the original data, and only once."""
    node, data = next((n, d) for n, d in kept_parts(survey, run) if f"{d.part} on {n.name}" == found.where)
    if is_original(data):
        return f"`fleetrecover undo {run}` puts it back"
    return f"{to_restore(survey, node, '--replace-living', where=data.part)} replaces the cluster's data with it"


def check_kept(survey: Survey, run: str, accepted: Loss) -> None:
    """Raise Refused where what is kept is ahead of what serves, or it cannot be told, unless that was said to be accepted."""
    found = ahead_of_serving(survey, run)
    if found.count > accepted.most:
        raise Refused(
            f"{found.where} is {found.told} ahead of what serves: removing it would lose them for ever; nothing was removed",
            hint=f"{_way_back(survey, run, found)}; if it is to be lost: fleetrecover clean {run} --accept-loss {found.count}",
        )
    if found.unknown and not accepted.unknown:
        raise Refused(
            f"it cannot be told whether what is kept is ahead of what serves ({'; '.join(found.unknown)}); nothing was removed",
            hint="`fleetrecover inspect` reads a copy of it; if it may be lost whatever it is: fleetrecover clean "
            f"{run} --accept-loss unknown",
        )
