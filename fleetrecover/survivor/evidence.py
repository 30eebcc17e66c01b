"""Turns a survey into candidates, chooses the survivor, and weakens the proof where earlier runs require it."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.authentication import has_etcd_denied_access
from fleetrecover.cluster.declared_dead import resolve_dead_arguments
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import is_leader_on_restarted_wal
from fleetrecover.cluster.members import (
    ClusterMember,
    members_of_configuration,
    members_of_live_list,
    quorum,
    voting_members,
)
from fleetrecover.cluster.obstacles import find_unread_absent_disk
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.removed_members import describe_missed_removal
from fleetrecover.cluster.replica import Replica, describe_database_fault
from fleetrecover.cluster.runs import find_open_run, list_runs
from fleetrecover.cluster.versions import etcd_version_of
from fleetrecover.etcd.log import compare_logs
from fleetrecover.etcd.stores import lacks_own_member
from fleetrecover.facts import NodeFacts, RunManifest, Survey
from fleetrecover.language import N_, _, format_text, join_text
from fleetrecover.language.message import Message
from fleetrecover.survivor.candidates import Candidate, Disqualified, rank_candidates
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor, describe_override_loss
from fleetrecover.survivor.loss import possible_loss_sentences
from fleetrecover.util.text import parse_version_numbers

OTHER_CONTENT = "other-content"
"""The code for a member that is not shown to have the content that is kept."""


def choose_survivor_and_assess_loss(
    survey: Survey,
    options: RecoverOptions,
    candidates: Sequence[Candidate],
    members: Sequence[ClusterMember],
    rebootstrapped: Mapping[str, str],
) -> Choice | NoChoice:
    """Choose the survivor and estimate the possible loss. `rebootstrapped` maps rebootstrapped hosts to the reason."""
    choice = choose_survivor(candidates, {member.id: member.label for member in members}, options.survivor)
    out = tuple(Disqualified(host, "newborn", reason) for host, reason in rebootstrapped.items())
    choice = replace(choice, aside=(*choice.aside, *out))
    if isinstance(choice, NoChoice):
        return choice
    outliers = [node.name for node in survey.nodes if node.is_outlier]
    if outliers and len(survey.same_content) < quorum(len(voting_members(members))):
        choice = replace(choice, proof=ProofKind.BEST)
        if options.survivor is not None:
            loses = _describe_loss_of_outliers(choice.survivor, outliers, candidates)
            choice = replace(choice, overridden=True, loses=loses, forked=True)
    choice = replace(choice, may_miss=possible_loss_sentences(choice, survey, members))
    node = survey.node(choice.survivor)
    doubt = node.database_doubt
    damage = node.pair.data_loss_risks if node.pair is not None else (doubt,) if doubt else ()
    # Other logs can prove that the survivor's WAL is complete, but not that its database is.
    if not doubt and (node.pair is None or choice.proof is ProofKind.COMPLETE):
        return choice
    doubts = (format_text("{}: {}", choice.survivor, doubt), *choice.doubts) if doubt else choice.doubts
    return replace(choice, proof=ProofKind.BEST, doubts=doubts, may_miss=(*damage, *choice.may_miss), damage=damage)


def _describe_loss_of_outliers(survivor: str, outliers: Sequence[str], candidates: Sequence[Candidate]) -> str:
    """Name the data that is given up. An outlier cannot be chosen, but its log still shows what the survivor lacks."""
    data = _("the data of {hosts}", hosts=", ".join(outliers))
    chosen = next(each for each in candidates if each.host == survivor)
    known = (each for each in candidates if each.usable or each.host in (survivor, *outliers))
    entries = describe_override_loss(chosen, max(known, key=lambda each: each.last_term_and_index), complete=False)
    return join_text("; ", [data, entries]) if entries else data


def weaken_proof_for_earlier_runs(survey: Survey, choice: Choice | NoChoice) -> Choice | NoChoice:
    """Downgrade the proof if an earlier run recovered without the chosen member, or had no proof and never finished."""
    if isinstance(choice, NoChoice):
        return choice
    chosen = survey.node(choice.survivor)
    if removal := describe_missed_removal(survey, chosen):
        choice = replace(choice, proof=ProofKind.BEST, outdated=removal, may_miss=(removal, *choice.may_miss))
    given_up = next(
        (k.run for k in chosen.open_run_dirs() if k.original and k.manifest and k.manifest.kind == Remedy.REPAIR), None
    )
    if given_up is not None and not chosen.has_member_data:
        text = _(
            "writes since run {given_up} backed up {survivor}'s data: the cluster had quorum without {survivor}",
            given_up=given_up,
            survivor=chosen.name,
        )
        return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    if unproven := _find_unproven_source_run(chosen):
        text = _(
            "writes that {survivor} lacked when run {run} recovered from it",
            survivor=unproven.survivor,
            run=unproven.run,
        )
        choice = replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    resets = _list_earlier_resets(survey, choice.survivor)
    if not resets or resets[-1][1] == choice.survivor or _joined_after_reset(survey.node(choice.survivor), *resets[-1]):
        return choice
    run, survivor = resets[-1]
    if _has_wal_of_reset_cluster(chosen, survey.accessible_node(survivor), run):
        return choice
    text = _(
        "writes since run {run} recovered from {survivor}: they are not in {choice_survivor}'s WAL",
        run=run,
        survivor=survivor,
        choice_survivor=choice.survivor,
    )
    return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))


def _find_unproven_source_run(node: NodeFacts) -> RunManifest | None:
    """Return the unfinished run that the node's data comes from, if its survivor was not provably complete.

    Logs that were copied from one survivor agree with each other, whatever that survivor lacked.
    """
    unproven_run_open = any(each.manifest is not None and each.manifest.bump != 0 for each in node.open_run_dirs())
    for run_dir in node.run_dirs:
        manifest = run_dir.manifest
        if manifest is not None and manifest.kind == Remedy.RESET and manifest.bump != 0:
            replaced = (run_dir.original or run_dir.no_data) and not manifest.is_on_survivor(node.name)
            # A later run closes an unfinished one during its fence. Unlike a normal finish, that records no proof.
            superseded = unproven_run_open and run_dir.finished and run_dir.noted is None
            if run_dir.stale or superseded or (replaced and not run_dir.is_closed):
                return manifest
    return None


def _list_earlier_resets(survey: Survey, chosen: str) -> list[tuple[str, str]]:
    """Return (run, survivor) for each reset that may have served clients, oldest first, except the chosen host's open
    one.

    A reset counts as undone only if its survivor shows that. An undo without the survivor cannot know what was written
    there.
    """
    kept = [
        (node, run_dir, run_dir.manifest)
        for run in list_runs(survey)
        for node, run_dir in run.dirs
        if run_dir.manifest is not None
    ]
    undone = {manifest.run for node, run_dir, manifest in kept if run_dir.undone and manifest.survivor == node.name}
    return sorted(
        {
            (manifest.run, manifest.survivor)
            for _, run_dir, manifest in kept
            if manifest.kind == Remedy.RESET
            and not (run_dir.undone and manifest.run in undone)
            and (run_dir.is_closed or manifest.survivor != chosen)
        }
    )


def _joined_after_reset(node: NodeFacts, run: str, survivor: str) -> bool:
    """Return whether the node joined the reset cluster: in that run, another reset of that survivor, or a later repair."""
    manifests = [
        (run_dir, run_dir.manifest)
        for run_dir in node.run_dirs
        if run_dir.manifest is not None and (run_dir.original or run_dir.no_data)
    ]
    return node.has_member_data and any(
        (manifest.kind == Remedy.RESET and manifest.survivor == survivor)
        or (manifest.kind == Remedy.REPAIR and run_dir.run > run)
        for run_dir, manifest in manifests
    )


def _has_wal_of_reset_cluster(node: NodeFacts, survivor: NodeFacts | None, run: str) -> bool:
    """Return whether the WALs show that the node has followed a reset's survivor since, whoever has added it."""
    if survivor is None or survivor.log is None or node.log is None:
        return False
    # Members that were left out can reach any term among themselves, but the reset has removed their IDs.
    if node.log.node_id not in survivor.log.configuration_at_end.voters or compare_logs(node.log, survivor.log).fork:
        return False
    run_dir = survivor.run_dir(run)
    proof = run_dir.reset_proof if run_dir is not None else None
    reset_term = proof.term if proof is not None and proof.term else survivor.log.last.term
    return node.log.last.term >= reset_term


_UNKNOWN_MEMBER = N_(
    "{node}'s database does not list its own member, as after a restore by an old etcdctl. "
    'From 3.6 on, etcd then panics with "member unknown"'
)


def _is_unknown_to_own_database(survey: Survey, node: NodeFacts) -> bool:
    """Return whether etcd reads its membership from a database that does not list it. A reset would panic too."""
    if node.log is None or node.db is None or node.is_healthy:
        return False
    return lacks_own_member(node.log, node.db) and parse_version_numbers(etcd_version_of(survey, node), 2) >= (3, 6)


def build_survivor_candidates(survey: Survey, options: RecoverOptions) -> tuple[Candidate, ...]:
    """Return a candidate for each node that has a readable log and was not declared dead."""
    dead = resolve_dead_arguments(survey, options).dead
    confirmed = _confirmed_survivor(survey, options)
    found = []
    for node in survey.nodes:
        if node.log is None or node.name in dead:
            continue
        replica, container = Replica.from_node(node), own_container(survey, node)
        if replica.db_fault is not None or _is_unknown_to_own_database(survey, node):
            note = describe_database_fault(node) if replica.db_fault else Message(_UNKNOWN_MEMBER, node=node.name)
            found.append(Candidate(node.name, node.log, honest=False, note=note, usable=False, code="no-database"))
            continue
        # Its log may be the longest, but a reseed spreads its database. test_an_outlier_with_the_longest_log_is_not_chosen
        if survey.same_content and not survey.healthy_nodes and node.name not in survey.same_content:
            note = _("{node} is not shown to have the content that is kept", node=node.name)
            found.append(Candidate(node.name, node.log, honest=False, note=note, usable=False, code=OTHER_CONTENT))
            continue
        lost = replica.has_lost_wal_entries
        no_fsync = container is not None and container.config is not None and container.config.unsafe_no_fsync
        notes = []
        if lost:
            notes.append(
                _(
                    "{node}'s WAL has lost data: it ends at index {last}, but the database has applied index {applied}",
                    node=node.name,
                    last=replica.last,
                    applied=replica.applied,
                )
            )
        if no_fsync:
            notes.append(
                _(
                    "{node} runs with --unsafe-no-fsync: writes that it acknowledged may not be on its disk",
                    node=node.name,
                )
            )
        if (disk := find_unread_absent_disk(survey, node)) is not None:
            notes.append(
                _("{path} is not mounted on {node}, so its WAL may be an older copy", path=disk.path, node=node.name)
            )
        if node.pair is not None and node.pair.doubt:
            notes.append(format_text("{}: {}", node.name, node.pair.doubt))
        candidate = Candidate(
            node.name,
            node.log,
            honest=not notes,
            note=join_text("; ", notes),
            usable=not lost,
            revision=replica.db_revision,
            salvaged=node.pair is not None,
            unverified=bool(node.database_doubt),
            confirmed=node.name == confirmed,
        )
        found.append(candidate)
    return tuple(found)


def _confirmed_survivor(survey: Survey, options: RecoverOptions) -> str | None:
    """Return the survivor of the confirmed plan, or else that of the open run. With `--survivor`, neither counts."""
    if options.survivor is not None:
        return None
    if options.confirmed_survivor is not None:
        return options.confirmed_survivor
    run = find_open_run(survey)
    return run.survivor if run is not None and run.kind == Remedy.RESET else None


def best_known_members(survey: Survey, candidates: Sequence[Candidate]) -> tuple[ClusterMember, ...]:
    """Return the members at the end of the best log, or those of a member list if there is no candidate."""
    best = next(iter(rank_candidates(candidates)), None)
    if best is not None:
        return members_of_configuration(survey, best.log.configuration_at_end)
    return members_of_live_list(survey, next((node.members for node in survey.nodes if node.members), ()))


def may_be_electing(survey: Survey) -> bool:
    """Return whether a quorum of intact voters is running without a leader, so that another survey is worthwhile.

    A member that has provably lost data is not waited for. One whose database is ahead of its log is, because the
    election may have ended between the two reads.
    """
    if survey.healthy_nodes or any(map(is_leader_on_restarted_wal, survey.nodes)):
        return False
    if any(map(has_etcd_denied_access, survey.nodes)):  # no wait would change that answer
        return False
    nodes = tuple(
        replace(node, db=None) if Replica.from_node(node).has_lost_wal_entries else node for node in survey.nodes
    )
    candidates = build_survivor_candidates(replace(survey, nodes=nodes), RecoverOptions())
    known = best_known_members(survey, candidates)
    choice = choose_survivor(candidates, {})
    aside = {found.host for found in choice.aside}
    voters = voting_members(known)
    sound = {candidate.host for candidate in candidates if candidate.usable} - aside
    ready = [member for member in voters if member.host in sound and survey.node(member.host).running_containers]
    return len(ready) >= quorum(len(voters)) and isinstance(choice, Choice)
