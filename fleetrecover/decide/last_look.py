"""PURE: how much the look at the end of a run takes in.

What the members say tells whether the cluster is whole. Logs, databases, certificates and units are read again only where
`diagnose` may find something in them, so that both end alike: a long log takes as long to read as it took to send.
"""

from __future__ import annotations

from collections.abc import Iterable

from fleetrecover.decide.plan import Plan
from fleetrecover.decide.upgrade import FIRST, running_version
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.steps import AddMember, RemoveMember, SeedData, UpdateMember


def reads_all(before: Survey, plan: Plan) -> bool:
    """Whether it is a whole survey; `before` is what the plan was made from."""
    if any(map(_something_around, before.nodes)):
        return True
    return running_version(before) >= FIRST and not _sound_copies(before, plan)


def _something_around(node: NodeFacts) -> bool:
    bad = any(each.faults or each.expired or each.ca_ended or each.ca_matches is False for each in node.certificates)
    return bad or bool(node.starters) or node.starters_problem is not None


def _sound_copies(before: Survey, plan: Plan) -> bool:
    """Whether every host gets a copy of data that would not stop an upgrade, and the members stay as they are in it."""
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
