"""PURE: where resets parted what serves from what was there before: what was beyond that point is in nothing that serves.

Revisions and indexes of one cluster can be compared only up to there. However much is written afterwards, that makes up for
nothing: a member that was away and had more has it still, and so has what a run keeps.
"""

from __future__ import annotations

from collections.abc import Iterator

from fleetrecover.decide.moments import seconds
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import RESET, Keep, NodeFacts, Survey
from fleetrecover.frozen import frozen


@frozen
class Parting:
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


def partings(survey: Survey, cluster: int | None) -> tuple[Parting, ...]:
    """Those of a cluster that are known, one for each run, the oldest first."""
    found: dict[str, Parting] = {}
    for keep in _of_resets(survey):
        proof = keep.reset_at
        if proof is not None and proof.cluster_id == cluster:
            stands = not (keep.undone or keep.undoing)
            began = seconds(keep.pin.started) if keep.pin is not None else None
            where = (proof.revision, proof.index, proof.ended, proof.term)
            found[keep.run] = Parting(keep.run, proof.cluster_id, *where, stands, began)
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


def _of_resets(survey: Survey) -> Iterator[Keep]:
    for node in survey.nodes:
        yield from (keep for keep in node.keeps if keep.pin is not None and keep.pin.kind == RESET)


def had_more(survey: Survey, node: NodeFacts, seated: frozenset[int]) -> Parting | None:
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


def _without(survey: Survey, node: NodeFacts) -> Parting | None:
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
