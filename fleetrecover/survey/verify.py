"""Verify a cluster with a fresh survey and the content hash of every member. Read-only."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial

from fleetrecover.cluster.symptoms import addresses_outside_inventory
from fleetrecover.cluster.versions import etcd_version_of, oldest_running_version
from fleetrecover.diagnosis.rules.versions import FIRST
from fleetrecover.diagnosis.verification import (
    Expectation,
    Verification,
    expect_all_hosts_as_members,
    run_verification_checks,
    split_hosts_by_quorum_hash,
)
from fleetrecover.errors import FormatError, RemoteError
from fleetrecover.etcd.etcdctl import HashKV
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Hashes, KeyComparison, NodeFacts, Proof, Survey
from fleetrecover.model import Fleet, Host, Result, Transport
from fleetrecover.planning.plan import Plan
from fleetrecover.remote import probe_hosts
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import bump
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.steps import AddMember, RemoveMember, SeedData, UpdateMember
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.contents import compare_keys
from fleetrecover.survey.live import RunningMember
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd, probes_after_restart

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


def verify_cluster(
    fleet: Fleet,
    transport: Transport,
    expected: Callable[[Survey], Expectation] | None = None,
    fresh_survey: Survey | None = None,
    cache: ReadCache | None = None,
) -> tuple[Survey, Verification]:
    """Survey the cluster and check it against `expected`. By default, every host must be a member.

    `fresh_survey` is a survey that was just taken, to use instead of a new one. Its `cache` may already have the hashes.
    """
    survey = fresh_survey if fresh_survey is not None else take_survey(fleet, transport, logs=False)
    wanted = (expected or expect_all_hosts_as_members)(survey)
    return survey, run_verification_checks(
        survey, collect_member_hashes(survey, transport, wanted.proof, cache), wanted
    )


def prepare_verification_batch(cache: ReadCache, before: Survey, hosts: Sequence[str]) -> None:
    """Make the next survey without logs query each of these hosts in one batch, including its current hash."""
    cache.prefetcher.extra_probes = ()
    for name in hosts:
        asked = probes_after_restart(before, name, etcd_version_of(before, before.node(name)))
        cache.prefetcher.set_next_survey_commands(name, asked)
        cache.prefetcher.extra_probes += asked[-1:]


def collect_member_hashes(
    survey: Survey, transport: Transport, proof: Proof | None = None, cache: ReadCache | None = None
) -> Hashes | None:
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
    readers = {}
    for node in survey.healthy_nodes:
        readers[node.name] = NodeReader(
            node.host, transport, cache.prefetcher.pop_extra_results(node.name) if cache else {}
        )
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
        if ctl.hashkv(0).command in reader.ahead and (known := _query_hash_if_current(reader, ctl, revision)):
            return known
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


# --- the scope of the final survey ---


def needs_full_final_survey(before: Survey, plan: Plan) -> bool:
    """Return whether the survey at the end of a run must be a full one. `before` is the plan's survey.

    The members' status shows whether the cluster is healthy. Logs, databases, certificates and units are read again
    only if `diagnose` could find something in them, so that both commands agree. A long log takes as long to read as it
    took to send.
    """
    if any(map(_has_cert_issue_or_supervisor, before.nodes)):
        return True
    callers = [address for node in before.nodes for address in node.peer_callers or ()]
    # The callers of a sole member show only once it runs.
    if len(before.nodes) == 1 or addresses_outside_inventory(before, callers):
        return True
    return oldest_running_version(before) >= FIRST and not _reseeds_all_with_intact_data(before, plan)


def _has_cert_issue_or_supervisor(node: NodeFacts) -> bool:
    bad = any(each.faults or each.expired or each.ca_ended or each.ca_matches is False for each in node.certificates)
    return bad or bool(node.starters) or node.starters_problem is not None


def _reseeds_all_with_intact_data(before: Survey, plan: Plan) -> bool:
    """Return whether every host gets a copy of data that would not block an upgrade, with its membership unchanged."""
    seeded = {step.node: step for step in plan.steps if isinstance(step, SeedData)}
    changes = any(isinstance(step, AddMember | RemoveMember | UpdateMember) for step in plan.steps)
    if changes or len(seeded) != len(before.nodes):
        return False
    one = next(iter(seeded.values()))
    log, db = before.node(one.source).log, before.node(one.source).db
    if log is None or db is None or one.seed.removed or log.v2.kept or log.configuration_at_end.learners:
        return False
    return _comparable_membership(db.members) == _comparable_membership(log.configuration_at_end.members)


def _comparable_membership(members: Iterable[Member]) -> set[tuple[int, bool, frozenset[str]]]:
    return {(member.id, member.learner, frozenset(member.peer_urls)) for member in members}
