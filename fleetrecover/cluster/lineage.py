"""PURE: what a run keeps, beside what serves: which of them knows more.

Within one cluster the index of what is decided tells, and the revision. Of another cluster's data only restores tell
(`restores`): it is in what serves as far as their snapshots had it. What cannot be told is not taken for nothing.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.runs import adopted, moves
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESET, KeptData, NodeFacts, Restored, RunDir, Survey
from fleetrecover.util.timestamps import seconds


@dataclass(frozen=True)
class BackupLead:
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


def ahead_of_serving(survey: Survey, run: str, *, originals_only: bool = False) -> BackupLead:
    """Compare everything that the run keeps (or its originals) with what serves now."""
    best = BackupLead()
    unknown: list[str] = []
    for node, data in kept_parts(survey, run):
        if originals_only and not is_original(data):
            continue
        beyond = _beyond(survey, run, data)
        if isinstance(beyond, str):
            unknown.append(f"{node.name}: {data.part}: {beyond}")
        elif beyond > (best.revisions, best.entries):
            best = BackupLead(*beyond, f"{data.part} on {node.name}")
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


def is_original(data: KeptData) -> bool:
    """Whether it is the data that lay in place before the run."""
    return data.part.endswith("/original")


# Where resets parted what serves from what was there before: what was beyond that point is in nothing that serves.
#
# Revisions and indexes of one cluster can be compared only up to there. However much is written afterwards, that makes up for
# nothing: a member that was away and had more has it still, and so has what a run keeps.


@dataclass(frozen=True)
class ForkPoint:
    """A reset of that cluster by a run: what it went on from had that `revision`, and `index` where that was noted, else 0.

    `ended` is the term in which its log had ended, and `term` that in which the new one begins; each 0 where it was not noted.
    `stands`: no undo has taken it back. `began`: when, in seconds since the epoch.
    """

    run: str
    cluster: int
    revision: int
    index: int
    ended: int
    term: int
    stands: bool
    began: float | None

    def lacks(self, term: int | None) -> bool:
        """Whether it cannot have had a write of that term: other members had gone on without the one whose data it was."""
        return bool(self.ended) and term is not None and term > self.ended


def partings(survey: Survey, cluster: int | None) -> tuple[ForkPoint, ...]:
    """Those of a cluster that are known, one for each run, the oldest first."""
    found: dict[str, ForkPoint] = {}
    for keep in _of_resets(survey):
        proof = keep.reset_at
        if proof is not None and proof.cluster_id == cluster:
            stands = not (keep.undone or keep.undoing)
            began = seconds(keep.pin.started) if keep.pin is not None else None
            where = (proof.revision, proof.index, proof.ended, proof.term)
            found[keep.run] = ForkPoint(keep.run, proof.cluster_id, *where, stands, began)
    return tuple(found[run] for run in sorted(found))


def forgotten(survey: Survey) -> frozenset[str]:
    """The runs that have reset a cluster, and of which nobody knows any more from what: the survivor's record is gone."""
    keeps = list(_of_resets(survey))
    known = {keep.run for keep in keeps if keep.reset_at is not None}
    known |= {keep.run for node in survey.nodes for keep in node.keeps if keep.pin and keep.pin.survivor == node.name}
    return frozenset(keep.run for keep in keeps if keep.finished and keep.run not in known)


def is_reset(survey: Survey, run: str) -> bool:
    """Whether a run has reset a cluster, or was to."""
    return any(keep.run == run for keep in _of_resets(survey))


def _of_resets(survey: Survey) -> Iterator[RunDir]:
    for node in survey.nodes:
        yield from (keep for keep in node.keeps if keep.pin is not None and keep.pin.kind == RESET)


def had_more(survey: Survey, node: NodeFacts, seated: frozenset[int]) -> ForkPoint | None:
    """The reset that went on without a member which had more; None where there is none. `seated` are the members now."""
    if node.log is None or node.db is None or node.log.node_id in seated:
        return None
    first = _without(survey, node)
    return first if first and (node.db.revision > first.revision or first.lacks(last_written_term(node.log))) else None


def had_no_more(survey: Survey, node: NodeFacts) -> bool:
    """Whether a reset went on without a member whose every write it had: what its log has beyond is nothing of a client's."""
    log, db = node.log, node.db
    if log is None or db is None or log.last_write is None or log.last_write > db.consistent_index:
        return False
    first, term = _without(survey, node), last_written_term(log)
    if first is None or not first.ended or first.ended - term >= MARGIN:  # it had parted by a reseed before that one
        return False
    return not first.lacks(term) and db.revision <= first.revision


def _without(survey: Survey, node: NodeFacts) -> ForkPoint | None:
    """The first reset that has gone on while a member was away: what came after it says nothing of that member's data.

    Who was at hand then has that run's directory. Who came in afterwards has a log that began later, or that tells of the reset.
    """
    assert node.log is not None
    last = max((keep.run for keep in node.keeps), default="")
    made = None if node.made is None else node.made - (node.clock_offset or 0.0)
    for each in partings(survey, node.log.cluster_id):
        after = (made is not None and each.began is not None and made >= each.began) or bool(node.log.expelled)
        if each.stands and each.run > last and not after and not 0 < each.term <= node.log.last.term:
            return each
    return None


def last_written_term(log: Log) -> int:
    """The term of a client's last write, as far as the log tells; else that of its end."""
    return (log.term_at(log.last_write) if log.last_write else None) or log.last.term


def begun_anew_since(survey: Survey) -> str | None:
    """The run whose reset what serves cannot come from, though it has the same id: a term never falls, nor does a revision.

    RKE restores a snapshot under the old ids, and so does etcd begin anew on an emptied disk.
    """
    if not survey.serving:
        return None
    term = max(said.raft_term for said in survey.serving)
    revision = max(said.revision for said in survey.serving)
    standing = [each for each in partings(survey, survey.serving[0].cluster_id) if each.stands]
    for each in standing:
        # a later reseed raises the term again; where its survivor's log had ended tells what it was before, unless that
        # is where this one's had: then nobody was elected between the two
        since = [x for x in standing if x.run > each.run and (x.ended, x.revision) != (each.ended, each.revision)]
        lowest = min([term, *(later.ended for later in since if later.ended)])
        if max(each.term, each.ended) > lowest or each.revision > revision:
            return each.run
    return None


# What the restores on these hosts have made of what, and so how much of some old data is in what serves now.
#
# A restore begins a new cluster, often with raised revisions: neither indexes nor revisions can be compared with what was there
# before. So each writes down of whom its snapshot was, how far it went, and what it has made (`facts.Restored`). From the one
# that has made what serves one goes back, snapshot by snapshot.


Reach = tuple[int, int]
"""How far data goes: its revision, and the index of its last write; or by how much it goes beyond."""


def restores(survey: Survey, *, standing: bool = True) -> Iterator[Restored]:
    """What the restores have noted; with `standing` only of those that were finished and not taken back."""
    for node in survey.nodes:
        for keep in node.keeps:
            stands = keep.finished and not (keep.undone or keep.undoing)
            if keep.pin is not None and keep.pin.restored is not None and (stands or not standing):
                yield keep.pin.restored


def raised(survey: Survey) -> int:
    """By how much a restore has raised the revisions of what serves."""
    clusters = {said.cluster_id for said in survey.serving}
    return next((each.raised for each in restores(survey) if each.cluster in clusters), 0)


def beyond_served(survey: Survey, data: KeptData) -> Reach | None:
    """How far data of another cluster goes beyond what serves has of it; None where that cannot be told."""
    revision, written = data.revision or 0, data.written or 0
    if revision <= 1 and not written:
        return 0, 0
    had = _served_of(survey)
    made = next((each for each in restores(survey, standing=False) if each.cluster == data.cluster_id), None)
    if data.voters not in had and made is not None:
        since = revision - made.revision - made.raised
        own = written - len(made.members)  # which begins with an entry for each
        if since > 0 or own > 0:
            return max(0, since), max(0, own)
        revision, written, voters = made.revision, made.index, frozenset(made.voters)
    else:
        voters = data.voters
    if voters not in had:
        return None
    return max(0, revision - had[voters][0]), max(0, written - had[voters][1])


def _served_of(survey: Survey) -> dict[frozenset[int], Reach]:
    """How much of a cluster is in what serves now, by who its voters were when it was last taken over."""
    said = max(survey.serving, key=lambda each: each.revision, default=None)
    if said is None:
        return {}
    listed = next((node.members for node in survey.healthy if node.members is not None), None) or ()
    found = {frozenset(each.id for each in listed if not each.is_learner): (said.revision, said.commit)}
    notes = list(restores(survey))
    note = next((each for each in notes if each.cluster == said.cluster_id), None)
    while note is not None and (voters := frozenset(note.voters)) not in found:
        found[voters] = (note.revision, note.index)
        note = next((each for each in notes if frozenset(each.members) == voters), None)
    return found


@dataclass(frozen=True)
class UndoChange:
    """What an undo changes. `revisions` and `entries` of the log are lost by it; None where that cannot be known.

    `gains`: by how many revisions what is put back is ahead of what serves or lies in place now.
    """

    revisions: int | None
    entries: int | None = None
    gains: int = 0


def change_by(survey: Survey, run: str, kind: str, todo: Sequence[NodeFacts]) -> UndoChange:
    """What the undo of a run that is no restore takes out and brings back. `todo` are the nodes that it acts on."""
    moving = [node for node in todo if (keep := node.keep(run)) is not None and moves(node, keep)]
    if not moving:
        return UndoChange(0)
    after = _best_after(survey, run, moving)
    if kind == "reset":
        return _since_the_proof(survey, run, moving, after)
    stays = [node for node in survey.healthy if node not in moving]
    if not stays and not any(node.data is None or node.data.has_member for node in moving):
        return UndoChange(0)  # the run had moved the data aside, and nothing has come in its place
    now = _in_place(stays or moving)
    if stays:
        return UndoChange(0, 0, _more(after, now))
    lost = None if now is None or after is None else max(0, now - after)
    return UndoChange(lost, None, _more(after, now))


def _since_the_proof(survey: Survey, run: str, moving: Sequence[NodeFacts], after: int | None) -> UndoChange:
    """Since the reset's proof, on the survivor: 0 where it never got so far as to serve."""
    pins = [keep.pin for node in survey.nodes if (keep := node.keep(run)) is not None and keep.pin]
    name = next((pin.survivor for pin in pins if pin.kind == "reset"), "")
    chief = survey.at_hand(name)
    keep = chief.keep(run) if chief is not None else None
    if chief is None or keep is None:
        return UndoChange(None)
    if keep.proof is None:
        # an undo sets the proof aside once the copy is out; then others may still have what was written to it
        return UndoChange(None if keep.undoing or keep.undone else 0)
    if any(said.cluster_id != keep.proof.cluster_id for said in survey.serving) or begun_anew_since(survey):
        return UndoChange(None)  # another one was begun since, by a restore
    members = _recovered(survey, chief, run)
    if not members:
        others = [node for node in moving if node is not chief and node.has_member]
        in_place = chief.has_member and adopted(chief, run)
        return UndoChange(None if in_place or (others and _joined_by(others, run)) else 0)
    now = _in_place(members)
    original = next((data for data in keep.kept or () if is_original(data)), None)
    ends = [n.serves.commit if n.serves else n.log.last.index if n.log else 0 for n in members]
    entries = max(0, max(ends) - original.index) if original is not None and original.index is not None else None
    return UndoChange(None if now is None else max(0, now - keep.proof.revision), entries, _more(after, now))


def _joined_by(nodes: Iterable[NodeFacts], run: str) -> bool:
    """Whether any of them has data in place that is not its original: what the run has brought in."""
    return any(keep.original or keep.no_data for node in nodes if (keep := node.keep(run)) is not None)


def _recovered(survey: Survey, chief: NodeFacts, run: str) -> list[NodeFacts]:
    """The members of the cluster that the reset has made: those that serve, else those that the survivor's log counts."""
    live = list(survey.healthy)
    if live:
        return live
    if not adopted(chief, run) or chief.log is None:
        return []
    ids = {member.id for member in chief.log.configuration_at_end.members} | {chief.log.node_id}
    return [node for node in survey.nodes if node.has_member and node.log is not None and node.log.node_id in ids]


def _in_place(nodes: Iterable[NodeFacts]) -> int | None:
    """The highest revision that serves or lies in place on these nodes; None where one of them cannot be read."""
    found: list[int] = []
    for node in nodes:
        if node.serves is not None:
            found.append(node.serves.revision)
        elif not node.has_member:
            continue
        elif node.db is None:
            return None
        else:
            found.append(node.db.revision)
    return max(found, default=None)


def _best_after(survey: Survey, run: str, moving: Sequence[NodeFacts]) -> int | None:
    """The highest revision that the disks have after the undo; None where none of them is known."""
    found: list[int] = []
    for node in survey.nodes:
        keep = node.keep(run)
        if node in moving:
            found += [
                d.revision for d in (keep.kept or () if keep else ()) if is_original(d) and d.revision is not None
            ]
        elif node.serves is not None:
            found.append(node.serves.revision)
        elif node.db is not None and node.has_member:
            found.append(node.db.revision)
    return max(found, default=None)


def _more(after: int | None, now: int | None) -> int:
    return max(0, after - now) if after is not None and now is not None else 0
