"""Verify a cluster with a fresh survey and the content hash of every member. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Literal

from fleetrecover.cluster.versions import running_version, version_of
from fleetrecover.commands.etcdctl import Etcdctl
from fleetrecover.diagnosis.rules.versions import FIRST
from fleetrecover.diagnosis.verification import Expectation, Hashes, Verification, expectation, judge, whole_fleet
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.etcdctl import OF_KEYS, HashKV
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Proof, Survey
from fleetrecover.model import Fleet, Host, Result, Transport
from fleetrecover.planning.plan import Plan
from fleetrecover.remote import look_at
from fleetrecover.runtime import runtime_of
from fleetrecover.steps import AddMember, RemoveMember, SeedData, UpdateMember
from fleetrecover.survey.collect import running_container, take_survey, when_it_serves
from fleetrecover.survey.reader import NodeReader, ReadCache

FUTURE = "future revision"
"""Part of etcd's error for a revision that it does not have yet (mvcc.ErrFutureRev)."""
COMPACTED = "has been compacted"
"""Part of etcd's error for a compacted revision (mvcc.ErrCompacted). If that is the current one, `hashkv 0` still works."""
_HASHED_TOGETHER = 256 << 20
"""Larger databases are hashed one at a time, because a member applies no write while it hashes."""

__all__ = ["expectation", "foretell", "take_hashes", "verify", "whole_fleet"]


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
    """
    asked = {node.name: node for node in survey.healthy}
    if not asked:
        return None
    revision = max(said.revision for said in survey.serving)

    then: list[HashKV | Literal[False] | None] = [None]

    def one(host: Host) -> HashKV | Literal[False] | None:
        node, reader = asked[host.name], NodeReader(host, transport, memory.by_the_way(host.name) if memory else {})
        now = _hash(survey.fleet, node, reader, revision)
        if proof is not None and node.status is not None and node.status.member_id == proof.member_id:
            then.append(now if proof.served == revision else _hash(survey.fleet, node, reader, proof.served))
        return now

    def by_keys(host: Host) -> HashKV | Literal[False] | None:
        """Hash the keys instead: during an upgrade from 3.2, only some members support `hashkv`."""
        return _hash(survey.fleet, asked[host.name], NodeReader(host, transport), revision, of_keys=True)

    hosts = [node.host for node in asked.values()]
    large = any(said.db_size > _HASHED_TOGETHER for said in survey.serving)
    turns = [[host] for host in hosts] if large else [hosts]
    found = {name: hashed for turn in turns for name, hashed in look_at(turn, one).items()}
    if len({hashed.compact_revision == OF_KEYS for hashed in found.values() if isinstance(hashed, HashKV)}) > 1:
        found = look_at(hosts, by_keys)
    behind = tuple(name for name, hashed in found.items() if hashed is False)
    return Hashes(revision, {name: _pair(hashed) for name, hashed in found.items()}, behind, _pair(then[-1]))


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
) -> HashKV | Literal[False] | None:
    """Return the hash; False if the member lacks that revision, and None if it could not be queried."""
    container = running_container(fleet, node)
    if container is None:
        return None
    ctl = runtime_of(fleet, node.host).ctl(container)
    read_probe, hash_probe = ctl.health(), ctl.hash_keys(revision) if of_keys else ctl.hashkv(revision)
    try:
        if ctl.hashkv(0).command in reader.ahead and (known := _present(reader, ctl, revision)):
            return known
        [hashed] = reader.batch([hash_probe])
        if COMPACTED in hashed.error_text + hashed.text and not of_keys:
            return _present(reader, ctl, revision)
        if _beyond(hashed):
            read, hashed = reader.batch([read_probe, hash_probe])
            if _beyond(hashed) and reader.parse(read_probe, read):
                return False
        return reader.parse(hash_probe, hashed)
    except (FormatError, RemoteError):
        return None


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
