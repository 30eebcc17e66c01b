"""Read the content hash of every healthy member, at one revision. Read-only."""

from dataclasses import replace
from enum import Enum, auto
from functools import partial

from fleetrecover.cluster.members import (
    split_hosts_by_quorum_hash,
)
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.etcdctl import HashKV
from fleetrecover.facts import Hashes, KeyComparison, NodeFacts, Proof, Survey
from fleetrecover.model import Fleet, Host, Result, Transport
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import bump
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.survey.contents import compare_keys
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd

FUTURE = "future revision"
"""Part of etcd's error for a revision that it does not have yet (mvcc.ErrFutureRev)."""
COMPACTED = "has been compacted"
"""Part of etcd's error for a compacted revision (mvcc.ErrCompacted). If that is the current one, `hashkv 0` still works."""
_HASHED_TOGETHER = 256 << 20
"""Larger databases are hashed one at a time, because a member applies no write while it hashes."""


class _NoHash(Enum):
    """Why a member gave no hash for a revision."""

    BEHIND = auto()  # it has applied everything that is committed, and still lacks the revision
    COMPACTED = auto()
    FAILED = auto()


_Answers = dict[str, HashKV | _NoHash]


def collect_member_hashes(survey: Survey, transport: Transport, proof: Proof | None = None) -> Hashes | None:
    """Return `hashkv` of every healthy member at the highest revision that any of them had in the survey.

    A member that lacks that revision is queried again after a linearizable read, which makes it apply everything
    committed. If it still lacks it, it always will. That happens when `--force-new-cluster` truncates a log below its
    database, so that the other members receive less.

    etcd's hash covers the history since its last compaction. If the members are at different ones, they are asked again at
    their current revision. If that does not help either, their keys are hashed.

    The keys of a member that differs from a quorum are compared too, which costs nothing while the hashes are equal.
    """
    if not survey.healthy_nodes:
        return None
    readers = {node.name: NodeReader(node.host, transport) for node in survey.healthy_nodes}
    ask = partial(_hash_members, survey, readers)

    revision = max(serving.revision for serving in survey.healthy_statuses)
    found = ask(revision)
    then = None
    for node, status in zip(survey.healthy_nodes, survey.healthy_statuses, strict=True):
        if proof is not None and status.member_id == proof.member_id:
            if proof.compact_revision == bump.OF_LISTING:
                then = _query_key_digest(survey.fleet, node, readers[node.name], proof.served_revision)
            elif proof.served_revision == revision:
                then = _hash_and_compact_revision(found[node.name])
            else:
                then = _hash_and_compact_revision(
                    _query_member_hash(survey.fleet, node, readers[node.name], proof.served_revision)
                )

    if not _are_hashes_comparable(survey, found):
        # For the revision of a compaction etcd returns a remembered hash, but it always computes the current one.
        found = ask(0)
        current = {each.header.revision for each in found.values() if isinstance(each, HashKV)}
        revision = max(current, default=revision)
        if len(current) > 1:
            found = ask(revision)
    if not _are_hashes_comparable(survey, found):
        found = ask(revision, of_keys=True)
    behind = tuple(name for name, hashed in found.items() if hashed is _NoHash.BEHIND)
    hashes = Hashes(
        revision, {name: _hash_and_compact_revision(hashed) for name, hashed in found.items()}, behind, then
    )
    return replace(hashes, keys=_compare_keys_with_quorum(survey, transport, hashes))


def _compare_keys_with_quorum(survey: Survey, transport: Transport, hashes: Hashes) -> dict[str, KeyComparison]:
    """Compare the keys of each member whose hash differs from a quorum's with those of that quorum."""
    agreeing, differing = split_hosts_by_quorum_hash(survey, hashes)
    members = {node.name: RunningMember(survey, transport, node) for node in survey.healthy_nodes}
    return {name: compare_keys(members[name], members[agreeing[0]], hashes.revision) for name in differing}


def _query_key_digest(fleet: Fleet, node: NodeFacts, reader: NodeReader, revision: int) -> tuple[int, int] | None:
    """Return the digest of a member's keys at a revision, as a proof records it; None if they cannot be listed."""
    container = find_running_etcd(fleet, node)
    if container is None or node.status is None:
        return None
    ctl, pages = runtime_of(fleet, node.host).etcdctl(container), node.status.db_size // bump.PAGE_BYTES + 1
    try:
        return reader.read(
            bump.hash_unleased_keys(ctl, values=False, pages=pages, revision=revision)
        ).truncated_hash, bump.OF_LISTING
    except FormatError, RemoteError:
        return None


def _hash_members(survey: Survey, readers: dict[str, NodeReader], revision: int, *, of_keys: bool = False) -> _Answers:
    """Ask every healthy member for its hash at a revision; 0 is its current one."""

    def hash_host(host: Host) -> HashKV | _NoHash:
        return _query_member_hash(survey.fleet, survey.node(host.name), readers[host.name], revision, of_keys=of_keys)

    hosts = [node.host for node in survey.healthy_nodes]
    turns = [hosts]
    if any(status.db_size > _HASHED_TOGETHER for status in survey.healthy_statuses):
        turns = [[host] for host in hosts]
    found: _Answers = {}
    for turn in turns:
        for name, hashed in probe_hosts(turn, hash_host).items():
            found[name] = _NoHash.FAILED if isinstance(hashed, RemoteError) else hashed
    return found


def _are_hashes_comparable(survey: Survey, found: _Answers) -> bool:
    """Return whether different hashes among these would mean different content."""
    hashes = [each for each in found.values() if isinstance(each, HashKV)]
    if _NoHash.COMPACTED in found.values() or len({each.compact_revision for each in hashes}) > 1:
        return False
    # Versions differ in what a compaction keeps, so a mismatch during an upgrade proves nothing.
    upgrading = len({status.version for status in survey.healthy_statuses}) > 1
    return not upgrading or len({each.hash for each in hashes}) <= 1


def _hash_and_compact_revision(hashed: object) -> tuple[int, int] | None:
    return (hashed.hash, hashed.compact_revision) if isinstance(hashed, HashKV) else None


def _query_hash_if_current(reader: NodeReader, ctl: Etcdctl, revision: int) -> HashKV | None:
    """Return the hash at the member's current revision, if that equals `revision`."""
    found, _ = reader.try_parse(ctl.hashkv(0), reader.run_batch([ctl.hashkv(0)])[0])
    return found if found is not None and found.header.revision == revision else None


def _is_future_revision_error(hashed: Result) -> bool:
    """Return whether the member reports that it does not have the revision yet."""
    return not hashed.ok and FUTURE in f"{hashed.error_text}\n{hashed.text}"


def _query_member_hash(
    fleet: Fleet, node: NodeFacts, reader: NodeReader, revision: int, *, of_keys: bool = False
) -> HashKV | _NoHash:
    """Return one member's hash at a revision, or why there is none."""
    container = find_running_etcd(fleet, node)
    if container is None:
        return _NoHash.FAILED
    ctl = runtime_of(fleet, node.host).etcdctl(container)
    read_probe, hash_probe = ctl.query_health(), ctl.hash_keys(revision) if of_keys else ctl.hashkv(revision)
    try:
        [hashed] = reader.run_batch([hash_probe])
        if COMPACTED in hashed.error_text + hashed.text and not of_keys:
            return _query_hash_if_current(reader, ctl, revision) or _NoHash.COMPACTED
        if _is_future_revision_error(hashed):
            read, hashed = reader.run_batch([read_probe, hash_probe])
            if _is_future_revision_error(hashed) and reader.parse(read_probe, read):
                return _NoHash.BEHIND
        return reader.parse(hash_probe, hashed)
    except FormatError, RemoteError:
        return _NoHash.FAILED
