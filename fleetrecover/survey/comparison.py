"""Compare the content of members that do not serve with that of the others. Read-only.

A member that does not serve cannot be asked for its hash, so its database file is hashed instead.
"""

from collections.abc import Callable, Sequence
from functools import cache
from itertools import combinations, product

from fleetrecover.errors import FleetRecoverError
from fleetrecover.etcd.integrity import compaction_floor
from fleetrecover.etcd.pages import ReadPages
from fleetrecover.etcd.stored_keys import ContentHash, hash_content, hash_key
from fleetrecover.facts import ContentComparison, NodeFacts, Survey
from fleetrecover.model import Transport
from fleetrecover.survey.live import RunningMember


def compare_contents(
    survey: Survey, transport: Transport, stopped: Sequence[NodeFacts], open_database: Callable[[NodeFacts], ReadPages]
) -> tuple[ContentComparison, ...]:
    """Compare the `stopped` members with each serving member, or with each other if none serves.

    A pair is left out if one of the two cannot be read, or has compacted the other's revision.
    """

    @cache
    def hash_file(name: str, revision: int, compacted: int) -> ContentHash | None:
        try:
            return hash_content(open_database(survey.node(name)), revision, compacted)
        except FleetRecoverError, OSError:
            return None

    def compare_pair(one: NodeFacts, other: NodeFacts) -> ContentComparison | None:
        databases = [node.db for node in (one, other) if node.db is not None and not node.is_healthy]
        revisions = [db.revision for db in databases]
        if other.status_if_healthy is not None:
            revisions.append(other.status_if_healthy.revision)
        revision, compacted = min(revisions), max(map(compaction_floor, databases))
        own = hash_file(one.name, revision, compacted) if compacted <= revision else None
        if own is None:
            return None
        hosts = (one.name, other.name)
        if other.is_healthy:
            served = _hash_served_keys(RunningMember(survey, transport, other), revision)
            return None if served is None else ContentComparison(hosts, revision, is_equal=served == own.keys)
        stored = hash_file(other.name, revision, compacted)
        return None if stored is None else ContentComparison(hosts, revision, is_equal=stored == own)

    pairs = product(stopped, survey.healthy_nodes) if survey.healthy_nodes else combinations(stopped, 2)
    return tuple(filter(None, (compare_pair(one, other) for one, other in pairs)))


def _hash_served_keys(member: RunningMember, revision: int) -> int | None:
    """Return `ContentHash.keys` of a serving member; None if it cannot be read at that revision."""
    try:
        hashes = {
            hash_key(key, stored.value, stored.version, stored.revision)
            for key, stored in member.read_all_keys(revision)
        }
    except FleetRecoverError:
        return None
    return sum(hashes)
