"""Whose content is kept after a member has failed etcd's initial corruption check.

A starting member exits if a running peer's hash differs, whichever of the two is right. The members that are down may
therefore be the sound majority. Their logs cannot tell: equal logs do not prove equal content.
"""

from collections.abc import Collection, Set
from dataclasses import replace

from fleetrecover.cluster.bumps import find_run_awaiting_raise
from fleetrecover.cluster.members import quorum, voting_members
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.symptoms import has_failed_corruption_check
from fleetrecover.diagnosis.data_advice import save_and_restore_advice, would_new_member_replay_wal
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity
from fleetrecover.diagnosis.rules.damage import CONTENTS_DIFFER
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.etcd.integrity import compaction_floor
from fleetrecover.etcd.log import compare_logs
from fleetrecover.facts import ContentComparison, DataCheck, NodeFacts, Survey
from fleetrecover.language import N_, Rerun, _, join_text
from fleetrecover.next_steps import NextStep
from fleetrecover.survivor.evidence import OTHER_CONTENT, best_known_members, build_survivor_candidates

NOT_THE_KEPT_CONTENT = FindingType(
    OTHER_CONTENT, Severity.INFO, "{problem}", meaning=N_("a member may not have the content that is kept")
)

_NO_QUORUM_AGREES = CONTENTS_DIFFER.with_wording(
    N_("etcd has found a data inconsistency, and no quorum is shown to have the same content: {results}")
)

_FAULTY_MEMBER_SERVES = CONTENTS_DIFFER.with_wording(
    N_("the serving members' contents differ, so etcd exits on {stopped}: {results}"),
    N_("{kept} are a quorum with the same content. To keep it, run `{choose}`. The others are backed up and replaced"),
)


def find_members_to_compare(survey: Survey) -> list[NodeFacts]:
    """Return the members whose database file is compared. Beside a quorum, those are only the ones that failed the check."""
    readable = [
        node
        for node in survey.nodes
        if node.is_accessible and node.log_path and node.db is not None and not node.damage and node.pair is None
    ]
    if survey.healthy_nodes:
        # One that responds or writes has passed the check since.
        at_rest = [node for node in readable if node.status is None and node.db is not None and node.db.stable]
        return [node for node in at_rest if has_failed_corruption_check(node)]
    # An empty database equals every other one at its revision.
    return [node for node in readable if not Replica.from_node(node).is_empty]


def apply_content_comparisons(survey: Survey, survivor: str | None) -> Survey:
    """Mark the members to replace: those not shown to have the content of an agreeing quorum, or else of `survivor`."""
    if survey.comparisons is None:
        return survey
    if survey.healthy_nodes:
        return _mark_outliers_beside_quorum(survey)
    kept = _find_agreeing_quorum(survey) or _find_members_that_served_on(survey)
    chosen = survey.accessible_node(survivor or "")
    if chosen is not None and chosen.log is not None and chosen.name not in kept:
        kept = _hosts_equal_to(survey, chosen.name)
    if not kept:
        return survey
    outliers = [node.name for node in find_members_to_compare(survey) if node.name not in kept]
    return replace(_mark_outliers(survey, outliers, kept), same_content=kept)


def _mark_outliers_beside_quorum(survey: Survey) -> Survey:
    """Mark each member that would fail the check again, because it differs from a member that serves."""
    if _is_serving_content_undecided(survey):
        return survey
    serving = {node.name for node in survey.healthy_nodes}
    stopped = (node.name for node in find_members_to_compare(survey))
    return _mark_outliers(survey, [name for name in stopped if not serving <= _hosts_equal_to(survey, name)], serving)


def _is_serving_content_undecided(survey: Survey) -> bool:
    return survey.hashes is not None and survey.hashes.are_equal is False and not survey.same_content


def _mark_outliers(survey: Survey, outliers: Collection[str], kept: Collection[str]) -> Survey:
    def mark_if_outlier(node: NodeFacts) -> NodeFacts:
        if node.name not in outliers:
            return node
        differing = [host for host in sorted(kept) if _do_contents_differ(survey, {node.name, host})]
        if differing:
            damage = _("content differs from that of {hosts}", hosts=", ".join(differing))
        else:
            damage = _("content cannot be compared with that of {chosen}", chosen=", ".join(sorted(kept)))
        return replace(node, check=DataCheck(damage, is_outlier=True))

    return replace(survey, nodes=tuple(map(mark_if_outlier, survey.nodes)))


def _hosts_equal_to(survey: Survey, host: str) -> frozenset[str]:
    """Return the host, and those that were shown to have its content."""
    pairs = (each.hosts for each in survey.comparisons or () if each.is_equal and host in each.hosts)
    return frozenset({host}).union(*pairs)


def _do_contents_differ(survey: Survey, hosts: Set[str]) -> bool:
    """Return whether two of the hosts were shown to differ."""
    return any(not each.is_equal and set(each.hosts) <= hosts for each in survey.comparisons or ())


def _is_quorum(survey: Survey, hosts: Collection[str]) -> bool:
    voters = voting_members(best_known_members(survey, build_survivor_candidates(survey, RecoverOptions())))
    return sum(voter.host in hosts for voter in voters) >= quorum(len(voters))


def _find_agreeing_quorum(survey: Survey) -> frozenset[str]:
    """Return the hosts whose content a quorum of the voters has; none if there is no such content, or more than one."""
    compared = (node.name for node in find_members_to_compare(survey))
    confirmed = frozenset(name for name in compared if _is_quorum(survey, _hosts_equal_to(survey, name)))
    # A member that lags agrees with two that differ only after its revision. test_a_lagging_member_decides_nothing
    if _do_contents_differ(survey, confirmed) or not _is_quorum(survey, confirmed):
        return frozenset()
    return confirmed


def _find_members_that_served_on(survey: Survey) -> frozenset[str]:
    """Return the hosts that served long after the failed members had exited, if they all have the same content.

    No comparison with those members is possible any more, and their content lacks every write since.
    """
    compared = find_members_to_compare(survey)
    current = [node for node in compared if not any(_has_outlived(other, node) for other in compared)]
    if len(current) == len(compared) or any(map(has_failed_corruption_check, current)):
        return frozenset()
    hosts = frozenset(node.name for node in current)
    return hosts if all(hosts <= _hosts_equal_to(survey, host) for host in hosts) else frozenset()


def _has_outlived(node: NodeFacts, other: NodeFacts) -> bool:
    """Return whether both the log and the database show that a quorum has gone on without `other`."""
    if node.log is None or other.log is None or node.db is None or other.db is None:
        return False
    has_later_writes = node.log.commit > other.log.last.index and not compare_logs(node.log, other.log).fork
    return has_later_writes and compaction_floor(node.db) > other.db.revision


def no_agreed_content_finding(survey: Survey) -> Finding | None:
    """Return the finding that asks for `--survivor`, if the comparisons leave open whose content is right."""
    if survey.comparisons is None or survey.same_content:
        return None
    results = join_text("; ", map(_describe_comparison, survey.comparisons)) or _("no two members could be compared")
    if survey.healthy_nodes:
        if not _is_serving_content_undecided(survey):
            return None
        for stopped in find_members_to_compare(survey):
            kept = _hosts_equal_to(survey, stopped.name)
            serving = [node.name for node in survey.healthy_nodes if node.name in kept]
            # The other member has taken writes since, so only the operator may give it up.
            if 0 < len(serving) < len(survey.healthy_nodes) and _is_quorum(survey, kept):
                return _FAULTY_MEMBER_SERVES.build_finding(
                    None,
                    stopped=stopped.name,
                    results=results,
                    kept=", ".join(sorted(kept)),
                    choose=recover_command_with_survivor(serving[0]),
                )
    return _NO_QUORUM_AGREES.build_finding(None, results=results, choose=recover_command_with_survivor("NAME"))


_DIFFER_BEFORE_RAISE = CONTENTS_DIFFER.with_wording(
    N_("raising the revision would give every member the data of one, but their contents differ: {results}"),
    N_("to keep one member's content, and back up the others: `{choose}`"),
)


def must_compare_before_raise(survey: Survey, options: RecoverOptions) -> bool:
    """Return whether a recovery would rebuild, only for the revision, a quorum of members that have their own data."""
    if options.keep_revision or find_run_awaiting_raise(survey) is None:
        return False
    return _is_quorum(survey, [node.name for node in find_members_to_compare(survey)])


def differing_before_raise_finding(survey: Survey, options: RecoverOptions) -> Finding | None:
    """Return the refusal of such a recovery, if the members differ and the operator has chosen none."""
    differing = [each for each in survey.comparisons or () if not each.is_equal]
    if not differing or options.survivor is not None or options.keep_revision or not find_run_awaiting_raise(survey):
        return None
    results = join_text("; ", map(_describe_comparison, survey.comparisons or ()))
    finding = _DIFFER_BEFORE_RAISE.build_finding(None, results=results, choose=recover_command_with_survivor("NAME"))
    return finding.with_advice(finding.next_steps, keep_revision_step(options))


def keep_revision_step(options: RecoverOptions) -> NextStep:
    """Return the alternative to a raise that cannot be made after an undo."""
    sentence = _(
        "Or start each member on its own data at the old revision, and then restart every client that watches: `{start}`",
        start=Rerun(("recover", "--keep-revision"), tuple(sorted(options.dead))),
    )
    return NextStep(sentence, is_alternative=True)


def _describe_comparison(comparison: ContentComparison) -> str:
    one, other = comparison.hosts
    if comparison.is_equal:
        return _("{one} and {other} agree at revision {revision}", one=one, other=other, revision=comparison.revision)
    return _("{one} and {other} differ at revision {revision}", one=one, other=other, revision=comparison.revision)


_DATABASE_WOULD_NOT_SPREAD = CONTENTS_DIFFER.with_wording(
    N_(
        "--survivor cannot give {node}'s content to the other members. etcd has not written a Raft snapshot yet, so a new "
        "member would replay the WAL and could differ again"
    )
)


def survivor_without_raft_snapshot_finding(survey: Survey, survivor: str | None) -> Finding | None:
    """Return the refusal of a repair that is to spread a serving member's content, which no quorum has."""
    if survivor is None or survivor not in survey.same_content or not any(node.damage for node in survey.healthy_nodes):
        return None
    if _is_quorum(survey, survey.same_content | _hosts_equal_to(survey, survivor)):
        return None
    if not would_new_member_replay_wal(map(survey.node, survey.same_content)):
        return None
    return _DATABASE_WOULD_NOT_SPREAD.build_finding(
        survivor, advice=save_and_restore_advice(survey, serves=True, source=survivor)
    )
