"""Findings about members whose files are damaged, and about what can be salvaged from them."""

from collections.abc import Iterator
from dataclasses import replace

from fleetrecover.cluster.members import live_members, member_id_of, quorum_hash, voting_members
from fleetrecover.cluster.removed_members import find_split_brain_sides
from fleetrecover.cluster.replica import Replica
from fleetrecover.diagnosis.advice import recover_command_for_content
from fleetrecover.diagnosis.data_advice import save_and_restore_advice, would_new_member_replay_wal
from fleetrecover.diagnosis.finding import Finding, FindingType, Rule, Severity
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.diagnosis.verification import describe_unique_writes, find_hash_outliers, hash_mismatch_advice
from fleetrecover.facts import DataCheck, Hashes, NodeFacts, Survey
from fleetrecover.language import N_, Rerun, _
from fleetrecover.language.message import Message, join_text

DATA_DAMAGED = FindingType(
    "data-damaged",
    Severity.ERROR,
    "{node}'s {damage}",
    needs_repair=True,
    meaning=N_("a member's database or WAL is damaged"),
)
DATA_DAMAGED_WITH_PANIC = DATA_DAMAGED.with_wording(N_("{node}'s {damage} (etcd: {panic})"))
BASE_REJECTED = FindingType("base-rejected", Severity.INFO, N_("{node} cannot be rebuilt from {reason}"))
DATA_UNCHECKED = FindingType(
    "data-unchecked",
    Severity.WARNING,
    N_("{node}'s files could not be checked for damage: {failure}"),
    N_("the check needs room for a copy of the database in TMPDIR on this machine"),
    degrades=False,
)
WAL_DELETED = FindingType(
    "wal-deleted",
    Severity.ERROR,
    N_("{node}'s wal/ was deleted while etcd runs. etcd exits within a minute, and cannot start on the database alone"),
    N_("run `{snapshot_save}` now, and `{diagnose}` again once etcd has exited"),
)
ALARM_EXPLAINED = FindingType(
    "alarm-explained",
    Severity.WARNING,
    N_("the alarm CORRUPT is raised, and {hosts} have the same content"),
    N_("`{recover}` disarms it once no other member is left"),
    needs_repair=True,
)
ALARM_DECIDED = ALARM_EXPLAINED.with_wording(
    N_("the alarm CORRUPT is raised, and --survivor keeps the content of {hosts}")
)
CONTENTS_DIFFER = FindingType(
    "contents-differ",
    Severity.ERROR,
    N_("the alarm CORRUPT is raised, and no quorum has the same content: {hashes}"),
    N_("choose the member whose content to keep, and run `{choose}`. The others are backed up and replaced"),
    meaning=N_("the members' keys or values differ"),
)
_OWN_WRITES = CONTENTS_DIFFER.with_wording(N_("the members' contents differ: {detail}"), "")

ACCEPT_DAMAGE = Rerun(("recover", "--accept-damage"))
WITH_BASE = Rerun(("recover", "--base", "FILE"))


def damage_finding(survey: Survey, node: NodeFacts) -> Finding:
    """Return the finding that names a member's damage, with etcd's own error and the way to save its data."""
    assert node.check is not None
    declared = DATA_DAMAGED_WITH_PANIC if node.check.panic else DATA_DAMAGED
    return declared.build_finding(
        node.name, damage=node.damage, panic=node.check.panic, advice=_damaged_member_advice(survey, node)
    )


def _damaged_member_advice(survey: Survey, node: NodeFacts) -> str:
    assert node.check is not None
    if survey.healthy_nodes or node.is_outlier:
        return _("`{recover}` replaces this member", recover=recover_command_for_content(survey))
    if node.pair is not None:
        return _("its data can be rebuilt from {base} and its WAL", base=node.pair.base.label)
    if node.check.last_resort:
        return _(
            "`{accept}` keeps what can be read: {loss}. A snapshot may save more: `{base}`",
            accept=ACCEPT_DAMAGE,
            loss=node.check.last_resort,
            base=WITH_BASE,
        )
    if node.log is not None and not Replica.from_node(node).has_lost_wal_entries:
        return _(
            "its WAL is intact, and a snapshot that it reaches back to saves every write: `{base}`", base=WITH_BASE
        )
    return ""


def explain_no_survivor_by_damage(survey: Survey, no_survivor: Finding) -> Finding:
    """Return the reason why no member can survive: a member's damage if there is any, with the advice of both findings."""
    damaged = [node for node in survey.nodes if node.damage and node.pair is None]
    if not damaged:
        return no_survivor
    found = damage_finding(survey, max(damaged, key=lambda node: bool(node.check and node.check.last_resort)))
    advice = (
        _("{first}. Otherwise: {advice}", first=found.advice, advice=no_survivor.advice)
        if found.advice
        else no_survivor.advice
    )
    return found.with_advice(advice)


def has_corrupt_alarm(survey: Survey) -> bool:
    """Return whether a healthy member reports the alarm CORRUPT."""
    return any(alarm.startswith("CORRUPT") for node in survey.healthy_nodes for alarm in node.alarms or ())


def can_compare_contents(survey: Survey) -> bool:
    """Return whether the healthy members' hashes can show one of them to be damaged. In a split brain they differ anyway."""
    if has_corrupt_alarm(survey):
        return True
    followed = {(status.cluster_id, status.leader_id) for status in survey.healthy_statuses}
    return len(survey.healthy_nodes) > 1 and len(followed) == 1 and not find_split_brain_sides(survey)


def apply_hash_comparison(survey: Survey, hashes: Hashes | None, survivor: str | None) -> Survey:
    """Add the hashes, and mark the members to replace. etcd raises no alarm by default, so none is required."""
    if hashes is None:
        return survey
    survey = replace(survey, hashes=hashes)
    decided = hashes.are_equal is False and survivor in hashes.found
    if describe_unique_writes(hashes) and not decided:
        return survey  # only the operator may give those writes up, with or without the alarm
    if has_corrupt_alarm(survey) or decided or find_hash_outliers(survey, hashes):
        return mark_hash_outliers(survey, hashes, survivor)
    return survey


def mark_hash_outliers(survey: Survey, hashes: Hashes, survivor: str | None = None) -> Survey:
    """Mark each member whose content differs from that of `survivor`, or else from that of a quorum of the voters."""
    if len({member_id_of(node) for node in survey.healthy_nodes}) < len(survey.healthy_nodes):
        return survey  # copies of one member are the sides of a split, and none is an outlier
    voters = voting_members(live_members(survey, survey.healthy_nodes))
    majority = quorum_hash(survey, hashes)
    chosen = survivor if any(member.host == survivor for member in voters) and survivor in hashes.found else None
    agreed = hashes.found[chosen] if chosen else majority
    same = [name for name, found in hashes.found.items() if name == chosen or (found and found == agreed)]
    by_quorum = majority is not None and agreed == majority

    def mark_if_outlier(node: NodeFacts) -> NodeFacts:
        found = hashes.found.get(node.name)
        if not same or node.name in same or node.name not in hashes.found:
            return node
        # hashes are comparable only after the same compaction
        if found and agreed and found[1] == agreed[1]:
            differs = _(
                "hash {found} at revision {revision}, not {agreed}",
                found=found[0],
                revision=hashes.revision,
                agreed=agreed[0],
            )
        elif node.name in hashes.behind:
            differs = _("it lacks revision {revision}", revision=hashes.revision)
        elif chosen:
            return replace(node, check=DataCheck(_("content cannot be compared with that of {chosen}", chosen=chosen)))
        else:
            return node
        return replace(
            node,
            check=DataCheck(
                _("content differs from that of {hosts}: {difference}", hosts=", ".join(same), difference=differs)
            ),
        )

    shown = {} if by_quorum else {name: found[0] if found else None for name, found in hashes.found.items()}
    return replace(
        survey, nodes=tuple(map(mark_if_outlier, survey.nodes)), same_content=frozenset(same), content_hashes=shown
    )


def undecided_content_finding(survey: Survey) -> Finding | None:
    """Return the finding that shows each member's hash and asks for `--survivor`, if the alarm CORRUPT calls for that."""
    compared = survey.hashes
    if (
        compared is not None
        and not survey.same_content
        and has_corrupt_alarm(survey)
        and describe_unique_writes(compared)
    ):
        detail = join_text("; ", describe_unique_writes(compared, with_key_names=True))
        return _OWN_WRITES.build_finding(None, detail=detail, advice=hash_mismatch_advice(survey, compared))
    # With fewer than two hashes nothing is known to differ, unless the revisions do.
    known = [found for found in survey.content_hashes.values() if found is not None]
    if survey.same_content or (
        len(set(known)) < 2 and len({status.revision for status in survey.healthy_statuses}) < 2
    ):
        return None
    hashes = [
        Message("{node} has hash {hash} at revision {revision}", node=node.name, hash=found, revision=status.revision)
        if (found := survey.content_hashes.get(node.name)) is not None
        else Message("{node} is at revision {revision}", node=node.name, revision=status.revision)
        for node, status in zip(survey.healthy_nodes, survey.healthy_statuses, strict=True)
    ]
    if not known:
        return None
    choose, restore = recover_command_with_survivor("NAME"), save_and_restore_advice(survey, serves=True, source="NAME")
    advice = restore if would_new_member_replay_wal(survey.healthy_nodes) else None
    return CONTENTS_DIFFER.build_finding(None, hashes=join_text(", ", hashes), choose=choose, advice=advice)


def damaged_member_findings(survey: Survey) -> Iterator[Finding]:
    """Yield what the full check of each member's files found."""
    if survey.same_content and has_corrupt_alarm(survey):
        declared = ALARM_DECIDED if survey.content_hashes else ALARM_EXPLAINED
        yield declared.build_finding(
            None, hosts=", ".join(sorted(survey.same_content)), recover=recover_command_for_content(survey)
        )
    for node in survey.nodes:
        missing = node.log_problem is not None and node.log_problem.kind == "missing"
        # A separate WAL directory may only be out of sight.
        if missing and node.status is not None and node.db is not None and node.data is not None and not node.data.wal:
            yield WAL_DELETED.build_finding(node.name)
        if node.check is None:
            continue
        if node.damage:
            yield damage_finding(survey, node)
        yield from (BASE_REJECTED.build_finding(node.name, reason=reason) for reason in node.check.rejected)
        if node.check.failure:
            yield DATA_UNCHECKED.build_finding(node.name, failure=node.check.failure)


RULES: tuple[Rule, ...] = (damaged_member_findings,)
