"""Verify a cluster with a fresh survey and the content hash of every member. Read-only."""

from collections.abc import Callable, Iterable

from fleetrecover.cluster.symptoms import addresses_outside_inventory
from fleetrecover.cluster.versions import oldest_running_version
from fleetrecover.diagnosis.rules.versions import FIRST
from fleetrecover.diagnosis.verification import (
    Expectation,
    Verification,
    expect_all_hosts_as_members,
    run_verification_checks,
)
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.model import Fleet, Transport
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import AddMember, RemoveMember, SeedData, UpdateMember
from fleetrecover.survey.collect import take_survey
from fleetrecover.survey.hashes import collect_member_hashes


def verify_cluster(
    fleet: Fleet,
    transport: Transport,
    expected: Callable[[Survey], Expectation] | None = None,
    fresh_survey: Survey | None = None,
) -> tuple[Survey, Verification]:
    """Survey the cluster and check it against `expected`. By default, every host must be a member.

    `fresh_survey` is a survey that was just taken, to use instead of a new one.
    """
    survey = fresh_survey if fresh_survey is not None else take_survey(fleet, transport, logs=False)
    wanted = (expected or expect_all_hosts_as_members)(survey)
    return survey, run_verification_checks(survey, collect_member_hashes(survey, transport, wanted.proof), wanted)


# --- the scope of the final survey ---


def needs_full_final_survey(before: Survey, plan: Plan) -> bool:
    """Return whether the survey at the end of a run must be a full one. `before` is the plan's survey.

    The members' status shows whether the cluster is healthy. Logs, databases, certificates and units are read again
    only if `diagnose` could find something in them, so that both commands agree. A long log takes as long to read as it
    took to send.
    """
    if any(_has_cert_issue_or_supervisor(node) or node.moved_control_plane for node in before.nodes):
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
