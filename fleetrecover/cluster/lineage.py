"""PURE: what a run keeps, beside what serves: which of them knows more.

Within one cluster the index of what is decided tells, and the revision. Of another cluster's data only restores tell
(`restores`): it is in what serves as far as their snapshots had it. What cannot be told is not taken for nothing.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from fleetrecover.cluster.replica import By, Comparison, Order, Replica, compare
from fleetrecover.cluster.runs import Run, adopted, moves, run_of, runs_of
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
        found = _compare_backup(survey, run, data)
        if found.order is Order.UNKNOWN:
            unknown.append(f"{node.name}: {data.part}: {found.reason}")
        elif (found.revisions, found.entries) > (best.revisions, best.entries):
            best = BackupLead(found.revisions, found.entries, f"{data.part} on {node.name}")
    return replace(best, unknown=tuple(unknown))


def _compare_backup(survey: Survey, run: str, data: KeptData) -> Comparison:
    """Compare one backup of a run with the serving cluster. An UNKNOWN result has a reason."""
    serving = survey.serving
    if not data.known:
        return Comparison(Order.UNKNOWN, reason=data.problem or "nobody has looked")
    if serving and data.cluster_id not in (None, serving[0].cluster_id):
        return compare_across_restores(survey, data)
    shared = _shared_history(survey, run, data) if serving else Replica.at(index=0, revision=0)
    if isinstance(shared, Comparison):
        return shared
    # Entries after the last client write are elections and membership changes, which are no loss.
    commit = data.commit or 0
    commit = commit if data.written is None else min(commit, data.written)
    # A backup of which only the log or only the database is readable is judged by that part.
    backup = Replica.at(index=commit, revision=data.revision or 0)
    return compare(
        backup, shared, by=By.REVISION | By.COMMIT if serving and data.cluster_id is not None else By.REVISION
    )


def _shared_history(survey: Survey, run: str, data: KeptData) -> Replica | Comparison:
    """Return the serving cluster cut off at the resets that separate it from a backup, or UNKNOWN if there is no such point."""
    serving = survey.serving
    forks = partings(survey, serving[0].cluster_id)
    # Data that an undo took out has the writes of the reset's survivor and then its own, so it forks at that reset.
    own = next((fork for fork in forks if fork.run == run), None) if _taken_out(data) else None
    term = data.term if own is None else own.ended or data.term
    if reason := _why_incomparable(survey, run, data, own, term):
        return Comparison(Order.UNKNOWN, reason=reason)
    revision = max(status.revision for status in serving)
    commit = max(status.commit for status in serving)
    for fork in forks:
        # A member that came back after a reseed is still in a term from before it.
        missed_reseed = 0 < (term or 0) < fork.term
        after_backup = fork.run > run or missed_reseed or (fork.run == run and not _followed(data))
        if fork is own or (fork.stands and after_backup):
            if fork.lacks(term):
                reason = f"run {fork.run} went on from another member, without which this had gone on"
                return Comparison(Order.UNKNOWN, reason=reason)
            # Writes made after the fork reuse the same revisions and indexes, and replace nothing that was lost there.
            revision, commit = min(revision, fork.revision), min(commit, fork.index or commit)
    if data.differs is not None and data.differs <= revision:  # a fork that no recorded reset explains
        return Comparison(Order.UNKNOWN, reason=f"what serves has another write at its revision {data.differs}")
    return Replica.at(index=commit, revision=revision)


def _why_incomparable(survey: Survey, run: str, data: KeptData, own: ForkPoint | None, term: int | None) -> str | None:
    """Return why the recorded fork points do not describe how a backup relates to the serving cluster; None if they do."""
    # Data from an unfinished join already follows this run's reset, so that reset does not separate it from the cluster.
    unrecorded = [name for name in forgotten(survey) if name > run or (name == run and not _followed(data))]
    if _taken_out(data) and own is None and run_of(survey, run).planned_reset:
        unrecorded.append(run)
    if unrecorded:
        return f"from what run {min(unrecorded)} went on is not known any more"
    if own is None and _overwritten(survey, data):
        return "what serves has something else where its last write stands"
    since = begun_anew_since(survey)
    if since is not None or (term or 0) > max(status.raft_term for status in survey.serving):
        return f"what serves has begun anew since run {since or run}, under the same ids"
    return None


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
    for node, keep in run_of(survey, run).dirs:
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

    def compare(self, node: NodeFacts) -> Comparison:
        """Compare the data of a member that missed the reset with the data that the reset started from."""
        if node.log is not None and self.lacks(last_written_term(node.log)):
            return Comparison(Order.DIVERGED)
        return compare(Replica.on_disk(node), Replica.at(revision=self.revision), by=By.REVISION)


def partings(survey: Survey, cluster: int | None) -> tuple[ForkPoint, ...]:
    """Those of a cluster that are known, one for each run, the oldest first."""
    found: dict[str, ForkPoint] = {}
    for keep in (run_dir for run in runs_of(survey) for run_dir in _reset_dirs(run)):
        proof = keep.reset_at
        if proof is not None and proof.cluster_id == cluster:
            stands = not (keep.undone or keep.undoing)
            began = seconds(keep.pin.started) if keep.pin is not None else None
            where = (proof.revision, proof.index, proof.ended, proof.term)
            found[keep.run] = ForkPoint(keep.run, proof.cluster_id, *where, stands, began)
    return tuple(found[run] for run in sorted(found))


def forgotten(survey: Survey) -> frozenset[str]:
    """Return the finished resets whose fork point is unknown, because the survivor's record is gone."""
    return frozenset(
        run.id
        for run in runs_of(survey)
        if any(run_dir.finished for run_dir in _reset_dirs(run))
        and all(run_dir.reset_at is None for run_dir in _reset_dirs(run))
        and not any(run_dir.pin and run_dir.pin.survivor == node.name for node, run_dir in run.dirs)
    )


def is_reset(survey: Survey, run: str) -> bool:
    """Return `Run.planned_reset`."""
    return run_of(survey, run).planned_reset


def _reset_dirs(run: Run) -> list[RunDir]:
    return [run_dir for _, run_dir in run.dirs if run_dir.pin is not None and run_dir.pin.kind == RESET]


def had_more(survey: Survey, node: NodeFacts, seated: frozenset[int]) -> ForkPoint | None:
    """Return the reset that lost writes which this former member has, if any. `seated` are the ids of the current members."""
    if node.log is None or node.db is None or node.log.node_id in seated:
        return None
    fork = _without(survey, node)
    return fork if fork is not None and not fork.compare(node).contained else None


def had_no_more(survey: Survey, node: NodeFacts) -> bool:
    """Whether a reset went on without a member whose every write it had: what its log has beyond is nothing of a client's."""
    log, db = node.log, node.db
    if log is None or db is None or log.last_write is None or log.last_write > db.consistent_index:
        return False
    first, term = _without(survey, node), last_written_term(log)
    if first is None or not first.ended or first.ended - term >= MARGIN:  # it had parted by a reseed before that one
        return False
    return first.compare(node).contained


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


def compare_across_restores(survey: Survey, data: KeptData) -> Comparison:
    """Compare a backup of another cluster with as much of that cluster as restores have carried into the serving one."""
    backup = Replica.at(index=data.written or 0, revision=data.revision or 0)
    if not backup.has_revisions and not data.written:
        return Comparison(Order.BEHIND)
    by, carried, voters = By.REVISION | By.COMMIT, _served_of(survey), data.voters
    origin = next((each for each in restores(survey, standing=False) if each.cluster == data.cluster_id), None)
    if voters not in carried and origin is not None:
        # The backup's cluster came from a restore. Its log starts with one entry per member, and anything later is its own.
        start = Replica.at(index=len(origin.members), revision=origin.revision + origin.raised)
        if (own_writes := compare(backup, start, by=by)).ahead:
            return own_writes
        backup, voters = Replica.at(index=origin.index, revision=origin.revision), frozenset(origin.voters)
    if voters not in carried:
        return Comparison(Order.UNKNOWN, reason="it is of another cluster than what serves")
    revision, index = carried[voters]
    return compare(backup, Replica.at(index=index, revision=revision), by=by)


def beyond_served(survey: Survey, data: KeptData) -> Reach | None:
    """Return the lead that `compare_across_restores` finds, in revisions and entries; None if it is unknown."""
    found = compare_across_restores(survey, data)
    return None if found.order is Order.UNKNOWN else (found.revisions, found.entries)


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
    name = next((pin.survivor for pin in run_of(survey, run).manifests if pin.kind == "reset"), "")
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
