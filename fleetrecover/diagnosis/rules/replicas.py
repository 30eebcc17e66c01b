"""Findings about single copies of the data: ahead of the survivor, unreadable, or with a database ahead of its WAL.

A removed member, a learner, or a member with a damaged WAL cannot be the survivor, but may have the newest data. A
recovery without it would succeed and lose that data silently. So the operator has to restore it, or give it up with
`--survivor`.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from fleetrecover.cluster.histories import GIVEN_UP, History
from fleetrecover.cluster.instances import instance_noun_for, own_container
from fleetrecover.cluster.lineage import ForkPoint, list_fork_points
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import By, Replica, compare_replicas, describe_database_fault, have_diverged
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.cluster.versions import etcd_version_of
from fleetrecover.diagnosis.advice import can_build_instance, missing_instance_advice
from fleetrecover.diagnosis.data_advice import (
    rebuild_database_advice,
    restore_database_advice,
    restore_latest_backup_advice,
    save_and_restore_advice,
)
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_type_of
from fleetrecover.diagnosis.rules.unknown import absent_disk_findings, newer_disk_finding
from fleetrecover.diagnosis.suggestions import recover_command_with_survivor
from fleetrecover.etcd.seed import MARGIN
from fleetrecover.facts import FORBIDDEN, IN_CONTAINER, RESEED, UNKNOWN_DATA_DIR, NodeFacts, Problem, Survey
from fleetrecover.language import N_, NN_, Ours, _, join_text, pluralize
from fleetrecover.survivor.candidates import LOG_LOST, Disqualified
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind

MORE_DATA = "richer-disk"


def ahead_of_survivor_finding(survey: Survey, options: RecoverOptions, choice: Choice) -> Finding | None:
    """Return a finding if another disk has data that the survivor lacks, unless `--survivor` was given."""
    if options.survivor is not None:
        return None
    source = survey.node(choice.survivor)
    found = [*map(survey.node, choice.beyond), *_nodes_with_newer_database(survey, options, source)]
    return _newer_data_elsewhere_finding(survey, found, source) if found else _backup_ahead_finding(survey, source)


def record_discarded_databases(survey: Survey, options: RecoverOptions, choice: Choice) -> Choice:
    """Record in the choice that `--survivor` discards the newer databases that have no usable WAL."""
    source = survey.node(choice.survivor)
    ahead = [node.name for node in _nodes_with_newer_database(survey, options, source) if node is not source]
    if options.survivor is None or not ahead:
        return choice
    loses = choice.loses or _("the data of {hosts}", hosts=", ".join(ahead))
    return replace(choice, proof=ProofKind.BEST, overridden=True, loses=loses)


def _nodes_with_newer_database(survey: Survey, options: RecoverOptions, source: NodeFacts) -> list[NodeFacts]:
    unread = _nodes_with_db_but_unusable_wal(survey, options)
    return [
        node
        for node in unread
        if compare_replicas(Replica.from_node_disk(node), Replica.from_node(source), by=By.DATABASE).is_ahead
    ]


AHEAD_OF_SURVIVOR = FindingType(
    MORE_DATA,
    Severity.ERROR,
    N_("{survivor} is the best eligible survivor, but lacks writes that are in the data of {names}: {theirs}; {ours}"),
)

BACKUP_AHEAD = AHEAD_OF_SURVIVOR.with_wording(
    N_(
        "{node} is the best eligible survivor, at revision {revision:,}, but run {run} recovered from revision "
        "{before:,}, and that data still exists"
    ),
    N_("{restore}; to discard that data: `{recover}`"),
)


def _backup_ahead_finding(survey: Survey, source: NodeFacts) -> Finding | None:
    """Return a finding if the backup of a closed run is at a higher revision than the survivor."""
    revision = Replica.from_node(source).revision
    if source.log is None or revision is None or not History((source,)).is_revision_exact:
        return None  # its WAL may hold more revisions than its database shows
    further = _runs_ahead_of_revision(revision, list_fork_points(survey, source.log.cluster_id))
    there = restore_latest_backup_advice(survey, further)
    if not there:
        return None
    run = max(further, key=lambda run: further[run])
    return BACKUP_AHEAD.build_finding(
        source.name,
        revision=revision,
        run=run,
        before=further[run],
        restore=there,
        recover=recover_command_with_survivor(source.name),
    )


def _runs_ahead_of_revision(revision: int, forks: Sequence[ForkPoint]) -> dict[str, int]:
    """Return the revision of each run that recovered from data with writes beyond `revision`. `forks` are oldest first."""
    ahead: dict[str, int] = {}
    only_raised: set[int] = set()
    for fork in forks:
        if fork.revision > revision and fork.revision not in only_raised:
            ahead[fork.run] = fork.revision
        elif not fork.stands:
            # A later run that began exactly here had no new write (test_an_undone_revision_bump_is_not_counted_as_writes).
            only_raised.add(fork.revision + fork.bump)
    return ahead


def _nodes_with_db_but_unusable_wal(survey: Survey, options: RecoverOptions) -> list[NodeFacts]:
    """Return the nodes with a readable database whose WAL is unreadable, or ends before the applied index."""
    return [
        n
        for n in survey.nodes
        if n.db is not None
        and n.name not in options.dead
        and (n.log is None or Replica.from_node(n).is_db_ahead_of_log)
    ]


def _newer_data_elsewhere_finding(survey: Survey, found: Sequence[NodeFacts], source: NodeFacts) -> Finding:
    names = ", ".join(node.name for node in found)
    mine, theirs = History((source,)).describe(), join_text("; ", (History((node,)).describe() for node in found))
    best = max(found, key=lambda node: (node.db.revision if node.db else 0, node.log.commit if node.log else 0))
    advice = _restore_or_discard_advice(survey, best, source)
    return AHEAD_OF_SURVIVOR.build_finding(
        best.name, survivor=source.name, names=names, theirs=theirs, ours=mine, advice=advice
    )


def _restore_or_discard_advice(survey: Survey, best: NodeFacts, source: NodeFacts) -> str:
    """Return the advice for the node with the newest data, which cannot be the survivor."""
    first, recover = "", recover_command_with_survivor(source.name)
    if own_container(survey, source) is None and not can_build_instance(survey, source):
        noun, create = instance_noun_for(survey, source), missing_instance_advice(survey, source)
        first = _("{node} has no etcd {noun}: {create}; then ", node=source.name, noun=noun, create=create)
    problem = describe_database_fault(best)
    if problem and (rebuild := rebuild_database_advice(survey, best)):
        return _("{rebuild}; to recover without it: {first}`{recover}`", rebuild=rebuild, first=first, recover=recover)
    if problem:
        return _(
            "{problem}; keep its disk; {first}`{recover}` recovers without it",
            problem=problem,
            first=first,
            recover=recover,
        )
    if _is_ahead_only_in_log(Replica.from_node(best), Replica.from_node(source)):
        so = _(
            "the extra entries in {best}'s WAL are in no database and may never have been acknowledged: keep its "
            "disk; ",
            best=best.name,
        )
        return _("{first}`{recover}` recovers without it", first=so + first, recover=recover)
    return _(
        "{restore}; to discard that data: {first}`{recover}`",
        restore=restore_database_advice(best),
        first=first,
        recover=recover,
    )


def _is_ahead_only_in_log(one: Replica, survivor: Replica) -> bool:
    """Return whether a log is longer than the survivor's, but its database has applied none of the extra entries."""
    return (
        compare_replicas(one, survivor, by=By.APPLIED).is_same_or_behind
        and compare_replicas(one, survivor, by=By.LOG_END).is_ahead
    )


def node_with_newest_database(survey: Survey, options: RecoverOptions) -> NodeFacts | None:
    """Return the node whose database has the highest revision, or None if no client ever wrote to any.

    A learner or a removed member counts too, although a reset cannot start from its WAL.
    """
    there = [
        node for node in survey.nodes if node.db is not None and node.db.revision > 1 and node.name not in options.dead
    ]
    return max(there, key=lambda node: node.db.revision if node.db else 0, default=None)


AHEAD_OF_RUN = AHEAD_OF_SURVIVOR.with_wording(
    N_("run {run} has chosen {survivor}, {lacks}, and the data of {names} is now reachable: {theirs}"),
    N_("`{undo}`, then `{recover}` recovers from the data of {node}; to discard that data: --survivor {survivor}"),
)


def ahead_of_run_finding(survey: Survey, options: RecoverOptions, run: ActiveRun) -> Finding | None:
    """Return a finding if the open run's survivor is empty, or lacks entries that another host has committed.

    That host was unreachable when the run began, and has come back. Data that the run has backed up was considered
    then.
    """
    source = survey.node(run.survivor)
    if options.survivor is not None or source.log is None or source.is_healthy:
        return None
    found = [node for node in survey.nodes if _has_writes_survivor_lacks(node, source, run)]
    if not found:
        return None
    names = ", ".join(node.name for node in found)
    lacks = _("whose data is empty") if Replica.from_node(source).is_empty else _("which lacks committed writes")
    if all(node.log is not None and have_diverged(node, source, By.LOG_FORK) for node in found):
        lacks = _("whose WAL has diverged")
    theirs = join_text("; ", (History((node,)).describe() for node in found))
    undo = Ours(("undo", run.run))
    return AHEAD_OF_RUN.build_finding(
        found[0].name, run=run.run, survivor=run.survivor, lacks=lacks, names=names, theirs=theirs, undo=undo
    )


def _has_unmodified_seed_of_run(node: NodeFacts, source: NodeFacts, run: ActiveRun) -> bool:
    """Return whether the node has the run's seed, moved into place by hand and not written to since."""
    if run.method != RESEED or node.run_dir(run.run) is None or node.log is None or source.log is None:
        return False
    made = node.log.last.term - source.log.last.term >= MARGIN
    return made and (node.log.last_write or 0) <= source.log.last.index


def _has_writes_survivor_lacks(node: NodeFacts, source: NodeFacts, run: ActiveRun) -> bool:
    run_dir = node.run_dir(run.run)
    settled = run_dir is not None and bool(run_dir.original)
    if (
        settled
        or _has_unmodified_seed_of_run(node, source, run)
        or node.log is None
        or source.log is None
        or Replica.from_node(node).is_empty
    ):
        return False
    if node.log.cluster_id != source.log.cluster_id:
        return False
    survivor = Replica.from_node(source)
    return (
        survivor.is_empty
        or not compare_replicas(Replica.from_node(node), survivor, by=By.COMMIT | By.LOG_FORK).is_same_or_behind
    )


UNLOGGED_WRITES = FindingType(
    "unlogged",
    Severity.ERROR,
    N_(
        "{node}'s database has {revisions} missing from its WAL (a manual --force-new-cluster truncates the WAL). A "
        "new member would receive only the WAL and never get them"
    ),
)


def writes_missing_from_wal_finding(survey: Survey, nodes: Iterable[NodeFacts]) -> Finding | None:
    """Return a finding if a node's database has writes that are not in its WAL.

    A manual `--force-new-cluster` truncates the WAL at the stored commit index, which lags behind the applied index, and
    leaves the database as it is. A new member is sent the log from its start, so it lacks those writes while the cluster
    looks healthy. If the log starts with a snapshot, a new member is sent the database, and nothing is lost.
    """
    node = next((each for each in nodes if Replica.from_node(each).unlogged_revisions), None)
    if node is None:
        return None
    start = "" if node.status is not None else _("start {node}'s etcd, then ", node=node.name)
    advice = start + save_and_restore_advice(survey, serves=node.is_healthy, source=node.name)
    return UNLOGGED_WRITES.build_finding(
        node.name, revisions=pluralize(Replica.from_node(node).unlogged_revisions, "revision"), advice=advice
    )


WAL_RESTARTED = FindingType(
    "log-begun-anew",
    Severity.ERROR,
    N_(
        "{node} serves reads but applies no writes: etcd lost its WAL and started a new one. The WAL ends at index "
        "{last:,}, and the database has applied index {applied:,}"
    ),
)


def restarted_wal_finding(survey: Survey, live: Iterable[NodeFacts]) -> Finding | None:
    """Return a finding if a healthy member has started a new WAL beside an old database.

    etcd serves reads from that database and skips every entry up to its applied index, so no write takes effect until
    the new WAL is as long as the lost one. A member whose revision changed during the survey is applying writes, and is
    skipped.
    """
    for node in live:
        replica = Replica.from_node(node)
        if replica.is_skipping_writes:
            advice = save_and_restore_advice(survey, serves=True)
            return WAL_RESTARTED.build_finding(node.name, last=replica.last, applied=replica.applied, advice=advice)
    return None


CODE = "log-unread"
EXPLAINED_PROBLEMS = frozenset({"missing", "corrupt", GIVEN_UP, FORBIDDEN, IN_CONTAINER, UNKNOWN_DATA_DIR})
"""The kinds of WAL problem after which we know what is on the disk, or which have their own finding."""


WAL_UNREAD = FindingType(
    CODE,
    Severity.ERROR,
    NN_("cannot determine what data {names} has: {problems}", "cannot determine what data {names} have: {problems}"),
    N_(
        "fix that and check again: the data may restore quorum, or be ahead of {survivor}'s; to recover without it: "
        "`{recover}`"
    ),
)


def unreadable_data_finding(survey: Survey, options: RecoverOptions, survivor: str | None) -> Finding | None:
    """Return a finding if data could not be read, since a reset or a restore might discard newer writes.

    `survivor` is the best of the others, if there is one. Naming it with `--survivor` gives up the unread data.
    """
    found = [node for node in survey.nodes if node.name not in options.dead and _has_unreadable_data(node)]
    if options.survivor is not None and survivor is not None:
        return None
    newer = newer_disk_finding(survey, survey.node(survivor)) if survivor is not None else None
    if not found and newer is None:
        return None
    absent = next(absent_disk_findings(survey), newer)
    if absent is not None and survivor is not None:
        recover = recover_command_with_survivor(survivor)
        return absent.with_advice(
            _("{advice}. To recover without that data: `{recover}`", advice=absent.advice, recover=recover)
        )
    return absent or WAL_UNREAD.build_finding(
        found[0].name,
        len(found),
        names=", ".join(node.name for node in found),
        problems=_describe_read_problems(found),
        survivor=survivor,
        recover=recover_command_with_survivor(survivor or ""),
        advice=None if survivor else _("make those files readable, then run the same command again"),
    )


def _has_unreadable_data(node: NodeFacts) -> bool:
    lacks_disk = node.data is not None and node.data.absent is not None
    return node.is_accessible and (lacks_disk or _first_read_problem(node) is not None)


def _first_read_problem(node: NodeFacts) -> Problem | None:
    return next(
        (each for each in (node.log_problem, node.db_problem) if each and each.kind not in EXPLAINED_PROBLEMS), None
    )


def _describe_read_problems(nodes: Sequence[NodeFacts]) -> str:
    return join_text("; ", dict.fromkeys(problem.message for node in nodes if (problem := _first_read_problem(node))))


_NOT_USED = N_("{problem}; it is not used")

_NO_EVIDENCE = N_("{problem}; it is not counted as evidence")

_BACKED_UP = N_("{problem}; its data is backed up when the node rejoins")

WAL_LOST_DATA = FindingType(
    LOG_LOST, Severity.WARNING, _NOT_USED, meaning=N_("a member's database is ahead of its WAL")
)

NO_DATABASE = FindingType(
    "no-database",
    Severity.WARNING,
    _NOT_USED,
    N_("keep its disk: its WAL may hold writes that no other member has"),
    always_shown=True,
    is_caution=True,
    meaning=N_("a member has a WAL, but no usable database"),
)

ROLLED_BACK = FindingType(
    "rolled-back",
    Severity.WARNING,
    _NO_EVIDENCE,
    N_("find out whether the disk was restored from a backup or an image"),
    meaning=N_("a disk has gone back to an older state"),
)

UNPROVEN = FindingType(
    "unproven",
    Severity.WARNING,
    N_("{problem}; it is not counted as evidence, nor started with the others"),
    meaning=N_("a member may have been wiped or rolled back"),
)

GRAFTED = FindingType(
    "grafted",
    Severity.WARNING,
    N_(
        "{problem}; it is not counted as evidence, nor started with the others: applying it would give different data "
        "than the other members have"
    ),
    meaning=N_("a WAL has entries of one history appended to those of another"),
)

DUPLICATE_MEMBER = FindingType(
    "same-member",
    Severity.WARNING,
    _NO_EVIDENCE,
    N_("check which of the two hosts the member belongs to"),
    meaning=N_("two hosts have the data of the same member"),
)

REBOOTSTRAPPED = FindingType(
    "newborn",
    Severity.WARNING,
    N_(
        "{problem}; it is not counted as evidence, nor started with the others; its data is backed up when the node "
        "rejoins"
    ),
    meaning=N_("a member seems to have been wiped and restarted under its old ID"),
)

LEARNER_WAL = FindingType(
    "learner-log", Severity.INFO, _NO_EVIDENCE, meaning=N_("a learner's WAL does not count towards a quorum")
)

REMOVED_MEMBER = FindingType(
    "removed-member", Severity.INFO, _BACKED_UP, meaning=N_("a host has the data of a member that was removed")
)

OLDER_MEMBERSHIP = FindingType(
    "older-membership", Severity.INFO, _BACKED_UP, meaning=N_("a host has the data of a member that is not a voter")
)

POSSIBLE_LOSS = FindingType(
    "may-be-missing",
    Severity.WARNING,
    "{problem}",
    N_("if a missing member's disk still exists, bring it back before you recover; otherwise continue"),
    is_data_loss=True,
    meaning=N_("the survivor may lack acknowledged writes"),
)


def survivor_choice_findings(survey: Survey, choice: Choice | NoChoice) -> list[Finding]:
    """Report the WALs that the choice of a survivor has disqualified, and the writes that may be lost."""
    found = [_disqualified_wal_finding(survey, aside) for aside in choice.aside]
    if isinstance(choice, Choice):
        found += [
            POSSIBLE_LOSS.build_finding(None, problem=text) for text in choice.may_miss if text not in choice.damage
        ]
        found += _skipped_write_risk_findings(survey, choice.survivor)
    return found


SKIPPING = ("3.5.0", "3.5.1", "3.5.2")
"""If killed under load, these may have saved the consistent index without its write (etcd issue 13766; not tested)."""


MAY_HAVE_SKIPPED = FindingType(
    "may-have-skipped",
    Severity.WARNING,
    N_("{node} runs etcd {version}, which can lose a write from its database in a crash. No check can detect that"),
    N_("continue, keep the run's backups, and then upgrade to the latest 3.5"),
)


def _skipped_write_risk_findings(survey: Survey, survivor: str) -> list[Finding]:
    """Warn that the proof covers only WALs. A write that the survivor's database skipped will be missing on every member."""
    version = etcd_version_of(survey, survey.node(survivor))
    return [MAY_HAVE_SKIPPED.build_finding(survivor, version=version)] if version in SKIPPING else []


def _disqualified_wal_finding(survey: Survey, disqualified: Disqualified) -> Finding:
    declared, advice = finding_type_of(disqualified.code), None
    if declared is NO_DATABASE:
        advice = rebuild_database_advice(survey, survey.node(disqualified.host)) or None
    elif declared is WAL_LOST_DATA:
        advice = _("as a last resort: {restore}", restore=restore_database_advice(survey.node(disqualified.host)))
    return declared.build_finding(disqualified.host, problem=disqualified.reason, advice=advice)
