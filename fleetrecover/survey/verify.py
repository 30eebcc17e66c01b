"""Verify a cluster with a fresh survey and the content hash of every member. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial

from fleetrecover.cluster.versions import running_version, version_of
from fleetrecover.commands import bump
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.diagnosis.rules.versions import FIRST
from fleetrecover.diagnosis.verification import (
    Expectation,
    Verification,
    expectation,
    judge,
    split_by_quorum,
    whole_fleet,
)
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.etcdctl import HashKV
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Hashes, KeyComparison, NodeFacts, Proof, Survey
from fleetrecover.model import Fleet, Host, Result, Transport
from fleetrecover.planning.plan import Plan
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import AddMember, RemoveMember, SeedData, UpdateMember
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.contents import compare_keys
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader, ReadCache
from fleetrecover.survey.status import running_container, when_it_serves

FUTURE = "future revision"
"""Part of etcd's error for a revision that it does not have yet (mvcc.ErrFutureRev)."""
COMPACTED = "has been compacted"
"""Part of etcd's error for a compacted revision (mvcc.ErrCompacted). If that is the current one, `hashkv 0` still works."""
_HASHED_TOGETHER = 256 << 20
"""Larger databases are hashed one at a time, because a member applies no write while it hashes."""

__all__ = ["expectation", "foretell", "take_hashes", "verify", "whole_fleet"]


class _NoHash(Enum):
    """Why a member gave no hash for a revision."""

    BEHIND = auto()  # it has applied everything that is committed, and still lacks the revision
    COMPACTED = auto()
    FAILED = auto()


_Answers = dict[str, HashKV | _NoHash]


def verify(
    fleet: Fleet,
    transport: Transport,
    expected: Callable[[Survey], Expectation] | None = None,
    seen: Survey | None = None,
    memory: ReadCache | None = None,
) -> tuple[Survey, Verification]:
    """Survey the cluster and check it against `expected`. By default, every host must be a member.

    `seen` is a survey that was just taken, to use instead of a new one. Its `memory` may already have the hashes.
    """
    survey = seen if seen is not None else take_survey(fleet, transport, logs=False)
    wanted = (expected or whole_fleet)(survey)
    return survey, judge(survey, take_hashes(survey, transport, wanted.proof, memory), wanted)


def foretell(memory: ReadCache, before: Survey, hosts: Sequence[str]) -> None:
    """Make the next survey without logs query each of these hosts in one batch, including its current hash."""
    memory.along = ()
    for name in hosts:
        asked = when_it_serves(before, name, version_of(before, before.node(name)))
        memory.foretell(name, asked)
        memory.along += asked[-1:]


def take_hashes(
    survey: Survey, transport: Transport, proof: Proof | None = None, memory: ReadCache | None = None
) -> Hashes | None:
    """Return `hashkv` of every healthy member at the highest revision that any of them had in the survey.

    A member that lacks that revision is queried again after a linearizable read, which makes it apply everything
    committed. If it still lacks it, it always will. That happens when `--force-new-cluster` truncates a log below its
    database, so that the other members receive less.

    etcd's hash covers the history since its last compaction. If the members are at different ones, they are asked again at
    their current revision. If that does not help either, their keys are hashed.

    The keys of a member that differs from a quorum are compared too, which costs nothing while the hashes are equal.
    """
    if not survey.healthy:
        return None
    readers = {}
    for node in survey.healthy:
        readers[node.name] = NodeReader(node.host, transport, memory.by_the_way(node.name) if memory else {})
    ask = partial(_hash_members, survey, readers)

    revision = max(serving.revision for serving in survey.serving)
    found = ask(revision)
    then = None
    for node, status in zip(survey.healthy, survey.serving, strict=True):
        if proof is not None and status.member_id == proof.member_id:
            if proof.compact_revision == bump.OF_LISTING:
                then = _listed(survey.fleet, node, readers[node.name], proof.served)
            elif proof.served == revision:
                then = _pair(found[node.name])
            else:
                then = _pair(_hash(survey.fleet, node, readers[node.name], proof.served))

    if not _are_comparable(survey, found):
        # For the revision of a compaction etcd returns a remembered hash, but it always computes the current one.
        found = ask(0)
        current = {each.header.revision for each in found.values() if isinstance(each, HashKV)}
        revision = max(current, default=revision)
        if len(current) > 1:
            found = ask(revision)
    if not _are_comparable(survey, found):
        found = ask(revision, of_keys=True)
    behind = tuple(name for name, hashed in found.items() if hashed is _NoHash.BEHIND)
    hashes = Hashes(revision, {name: _pair(hashed) for name, hashed in found.items()}, behind, then)
    return replace(hashes, keys=_compared_with_quorum(survey, transport, hashes))


def _compared_with_quorum(survey: Survey, transport: Transport, hashes: Hashes) -> dict[str, KeyComparison]:
    """Compare the keys of each member whose hash differs from a quorum's with those of that quorum."""
    agreeing, differing = split_by_quorum(survey, hashes)
    members = {node.name: RunningMember(survey, transport, node) for node in survey.healthy}
    return {name: compare_keys(members[name], members[agreeing[0]], hashes.revision) for name in differing}


def _listed(fleet: Fleet, node: NodeFacts, reader: NodeReader, revision: int) -> tuple[int, int] | None:
    """Return the digest of a member's keys at a revision, as a proof records it; None if they cannot be listed."""
    container = running_container(fleet, node)
    if container is None or node.status is None:
        return None
    ctl, pages = runtime_of(fleet, node.host).ctl(container), node.status.db_size // bump.PAGE_BYTES + 1
    try:
        return reader.read(bump.content(ctl, values=False, pages=pages, revision=revision)).short, bump.OF_LISTING
    except (FormatError, RemoteError):
        return None


def _hash_members(survey: Survey, readers: dict[str, NodeReader], revision: int, *, of_keys: bool = False) -> _Answers:
    """Ask every healthy member for its hash at a revision; 0 is its current one."""

    def one(host: Host) -> HashKV | _NoHash:
        return _hash(survey.fleet, survey.node(host.name), readers[host.name], revision, of_keys=of_keys)

    hosts = [node.host for node in survey.healthy]
    turns = [hosts]
    if any(status.db_size > _HASHED_TOGETHER for status in survey.serving):
        turns = [[host] for host in hosts]
    found: _Answers = {}
    for turn in turns:
        for name, hashed in look_at(turn, one).items():
            found[name] = _NoHash.FAILED if isinstance(hashed, RemoteError) else hashed
    return found


def _are_comparable(survey: Survey, found: _Answers) -> bool:
    """Return whether different hashes among these would mean different content."""
    hashes = [each for each in found.values() if isinstance(each, HashKV)]
    if _NoHash.COMPACTED in found.values() or len({each.compact_revision for each in hashes}) > 1:
        return False
    # Versions differ in what a compaction keeps, so a mismatch during an upgrade proves nothing.
    upgrading = len({status.version for status in survey.serving}) > 1
    return not upgrading or len({each.hash for each in hashes}) <= 1


def _pair(hashed: object) -> tuple[int, int] | None:
    return (hashed.hash, hashed.compact_revision) if isinstance(hashed, HashKV) else None


def _present(reader: NodeReader, ctl: Etcdctl, revision: int) -> HashKV | None:
    """Return the hash at the member's current revision, if that equals `revision`."""
    found, _ = reader.attempt(ctl.hashkv(0), reader.batch([ctl.hashkv(0)])[0])
    return found if found is not None and found.header.revision == revision else None


def _beyond(hashed: Result) -> bool:
    """Return whether the member reports that it does not have the revision yet."""
    return not hashed.ok and FUTURE in f"{hashed.error_text}\n{hashed.text}"


def _hash(
    fleet: Fleet, node: NodeFacts, reader: NodeReader, revision: int, *, of_keys: bool = False
) -> HashKV | _NoHash:
    """Return one member's hash at a revision, or why there is none."""
    container = running_container(fleet, node)
    if container is None:
        return _NoHash.FAILED
    ctl = runtime_of(fleet, node.host).ctl(container)
    read_probe, hash_probe = ctl.health(), ctl.hash_keys(revision) if of_keys else ctl.hashkv(revision)
    try:
        if ctl.hashkv(0).command in reader.ahead and (known := _present(reader, ctl, revision)):
            return known
        [hashed] = reader.batch([hash_probe])
        if COMPACTED in hashed.error_text + hashed.text and not of_keys:
            return _present(reader, ctl, revision) or _NoHash.COMPACTED
        if _beyond(hashed):
            read, hashed = reader.batch([read_probe, hash_probe])
            if _beyond(hashed) and reader.parse(read_probe, read):
                return _NoHash.BEHIND
        return reader.parse(hash_probe, hashed)
    except (FormatError, RemoteError):
        return _NoHash.FAILED


# --- the scope of the final survey ---


def reads_all(before: Survey, plan: Plan) -> bool:
    """Return whether the survey at the end of a run must be a full one. `before` is the plan's survey.

    The members' status shows whether the cluster is healthy. Logs, databases, certificates and units are read again
    only if `diagnose` could find something in them, so that both commands agree. A long log takes as long to read as it
    took to send.
    """
    if any(map(_something_around, before.nodes)):
        return True
    return running_version(before) >= FIRST and not _sound_copies(before, plan)


def _something_around(node: NodeFacts) -> bool:
    bad = any(each.faults or each.expired or each.ca_ended or each.ca_matches is False for each in node.certificates)
    return bad or bool(node.starters) or node.starters_problem is not None


def _sound_copies(before: Survey, plan: Plan) -> bool:
    """Return whether every host gets a copy of data that would not block an upgrade, with its membership unchanged."""
    seeded = {step.node: step for step in plan.steps if isinstance(step, SeedData)}
    changes = any(isinstance(step, AddMember | RemoveMember | UpdateMember) for step in plan.steps)
    if changes or len(seeded) != len(before.nodes):
        return False
    one = next(iter(seeded.values()))
    log, db = before.node(one.source).log, before.node(one.source).db
    if log is None or db is None or one.seed.removed or log.v2.kept or log.configuration_at_end.learners:
        return False
    return _stored(db.members) == _stored(log.configuration_at_end.members)


def _stored(members: Iterable[Member]) -> set[tuple[int, bool, frozenset[str]]]:
    return {(member.id, member.learner, frozenset(member.peer_urls)) for member in members}
