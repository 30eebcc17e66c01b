"""Turns a survey into candidates, chooses the survivor, and weakens the proof where earlier runs require it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster._disks import unread_disk
from fleetrecover.cluster._removed import describe_removal
from fleetrecover.cluster.authentication import has_denied_access
from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.leaders import leads_without_wal
from fleetrecover.cluster.members import ClusterMember, members_of, members_of_list, quorum, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica, without_database
from fleetrecover.cluster.runs import find_open_run, runs_of
from fleetrecover.facts import NodeFacts, RunManifest, Survey
from fleetrecover.language import _, formatted, joined
from fleetrecover.survivor.candidates import Candidate, Disqualified, rank
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from fleetrecover.survivor.loss import may_miss


def choose(
    survey: Survey,
    wish: RecoverOptions,
    candidates: Sequence[Candidate],
    known: Sequence[ClusterMember],
    anew: Mapping[str, str],
) -> Choice | NoChoice:
    """Choose the survivor and estimate the possible loss. `anew` maps rebootstrapped hosts to the reason."""
    choice = choose_survivor(candidates, {member.id: member.label for member in known}, wish.survivor)
    out = tuple(Disqualified(host, "newborn", reason) for host, reason in anew.items())
    choice = replace(choice, aside=(*choice.aside, *out))
    if isinstance(choice, NoChoice):
        return choice
    choice = replace(choice, may_miss=may_miss(choice, survey, known))
    node = survey.node(choice.survivor)
    doubt = node.database_doubt
    damage = node.pair.doubts if node.pair is not None else (doubt,) if doubt else ()
    # Other logs can prove that the survivor's WAL is complete, but not that its database is.
    if not doubt and (node.pair is None or choice.proof is ProofKind.COMPLETE):
        return choice
    doubts = (formatted("{}: {}", choice.survivor, doubt), *choice.doubts) if doubt else choice.doubts
    return replace(choice, proof=ProofKind.BEST, doubts=doubts, may_miss=(*damage, *choice.may_miss), damage=damage)


def discount_earlier_runs(survey: Survey, choice: Choice | NoChoice) -> Choice | NoChoice:
    """Downgrade the proof if an earlier run recovered without the chosen member, or had no proof and never finished."""
    if isinstance(choice, NoChoice):
        return choice
    chosen = survey.node(choice.survivor)
    if removal := describe_removal(survey, chosen):
        choice = replace(choice, proof=ProofKind.BEST, outdated=removal, may_miss=(removal, *choice.may_miss))
    given_up = next((k.run for k in chosen.open_keeps() if k.original and k.pin and k.pin.kind == Remedy.REPAIR), None)
    if given_up is not None and not chosen.has_member:
        text = _(
            "writes since run {given_up} backed up {survivor}'s data: the cluster had quorum without {survivor}",
            given_up=given_up,
            survivor=chosen.name,
        )
        return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    if unproven := _unproven_source(chosen):
        text = _(
            "writes that {survivor} lacked when run {run} recovered from it",
            survivor=unproven.survivor,
            run=unproven.run,
        )
        choice = replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    resets = _resets_before(survey, choice.survivor)
    if not resets or resets[-1][1] == choice.survivor or _came_in_after(survey.node(choice.survivor), *resets[-1]):
        return choice
    run, survivor = resets[-1]
    text = _(
        "writes since run {run} recovered from {survivor}: they are not in {choice_survivor}'s WAL",
        run=run,
        survivor=survivor,
        choice_survivor=choice.survivor,
    )
    return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))


def _unproven_source(node: NodeFacts) -> RunManifest | None:
    """Return the unfinished run that the node's data comes from, if its survivor was not provably complete.

    Logs that were copied from one survivor agree with each other, whatever that survivor lacked.
    """
    unproven_run_open = any(each.pin is not None and each.pin.bump != 0 for each in node.open_keeps())
    for run_dir in node.keeps:
        manifest = run_dir.pin
        if manifest is not None and manifest.kind == Remedy.RESET and manifest.bump != 0:
            replaced = (run_dir.original or run_dir.no_data) and not manifest.chose(node.name)
            # A later run closes an unfinished one during its fence. Unlike a normal finish, that records no proof.
            superseded = unproven_run_open and run_dir.finished and run_dir.noted is None
            if run_dir.stale or superseded or (replaced and not run_dir.closed):
                return manifest
    return None


def _resets_before(survey: Survey, chosen: str) -> list[tuple[str, str]]:
    """Return (run, survivor) for each reset that may have served clients, oldest first, except the chosen host's open
    one.

    A reset counts as undone only if its survivor shows that. An undo without the survivor cannot know what was written
    there.
    """
    kept = [
        (node, run_dir, run_dir.pin) for run in runs_of(survey) for node, run_dir in run.dirs if run_dir.pin is not None
    ]
    undone = {manifest.run for node, run_dir, manifest in kept if run_dir.undone and manifest.survivor == node.name}
    return sorted(
        {
            (manifest.run, manifest.survivor)
            for _, run_dir, manifest in kept
            if manifest.kind == Remedy.RESET
            and not (run_dir.undone and manifest.run in undone)
            and (run_dir.closed or manifest.survivor != chosen)
        }
    )


def _came_in_after(node: NodeFacts, run: str, survivor: str) -> bool:
    """Return whether the node joined the reset cluster: in that run, another reset of that survivor, or a later repair."""
    manifests = [
        (run_dir, run_dir.pin)
        for run_dir in node.keeps
        if run_dir.pin is not None and (run_dir.original or run_dir.no_data)
    ]
    return node.has_member and any(
        (manifest.kind == Remedy.RESET and manifest.survivor == survivor)
        or (manifest.kind == Remedy.REPAIR and run_dir.run > run)
        for run_dir, manifest in manifests
    )


def candidates_of(survey: Survey, wish: RecoverOptions) -> tuple[Candidate, ...]:
    """Return a candidate for each node that has a readable log and was not declared dead."""
    dead = resolved(survey, wish).dead
    confirmed = _confirmed_survivor(survey, wish)
    found = []
    for node in survey.nodes:
        if node.log is None or node.name in dead:
            continue
        replica, container = Replica.of(node), own_container(survey, node)
        if replica.db_fault is not None:
            note = without_database(node)
            found.append(Candidate(node.name, node.log, honest=False, note=note, usable=False, code="no-database"))
            continue
        lost = replica.lost_wal_entries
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
        if (disk := unread_disk(survey, node)) is not None:
            notes.append(
                _("{path} is not mounted on {node}, so its WAL may be an older copy", path=disk.path, node=node.name)
            )
        if node.pair is not None and node.pair.doubt:
            notes.append(formatted("{}: {}", node.name, node.pair.doubt))
        candidate = Candidate(
            node.name,
            node.log,
            honest=not notes,
            note=joined("; ", notes),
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


def known_members(survey: Survey, candidates: Sequence[Candidate]) -> tuple[ClusterMember, ...]:
    """Return the members at the end of the best log, or those of a member list if there is no candidate."""
    best = next(iter(rank(candidates)), None)
    if best is not None:
        return members_of(survey, best.log.configuration_at_end)
    return members_of_list(survey, next((node.members for node in survey.nodes if node.members), ()))


def may_be_electing(survey: Survey) -> bool:
    """Return whether a quorum of intact voters is running without a leader, so that another survey is worthwhile.

    A member that has provably lost data is not waited for. One whose database is ahead of its log is, because the
    election may have ended between the two reads.
    """
    if survey.healthy or any(map(leads_without_wal, survey.nodes)):
        return False
    if any(map(has_denied_access, survey.nodes)):  # no wait would change that answer
        return False
    nodes = tuple(replace(node, db=None) if Replica.of(node).lost_wal_entries else node for node in survey.nodes)
    candidates = candidates_of(replace(survey, nodes=nodes), RecoverOptions())
    known = known_members(survey, candidates)
    choice = choose_survivor(candidates, {})
    aside = {found.host for found in choice.aside}
    voters = voting(known)
    sound = {candidate.host for candidate in candidates if candidate.usable} - aside
    ready = [member for member in voters if member.host in sound and survey.node(member.host).up]
    return len(ready) >= quorum(len(voters)) and isinstance(choice, Choice)
