"""PURE: who is chosen of the members at hand, what that proves, and what is said of the logs that are set aside."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from fleetrecover.cluster.declared_dead import resolved
from fleetrecover.cluster.instances import own_container
from fleetrecover.cluster.members import ClusterMember, quorum, seats_of, seats_of_list, voting
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica, without_database
from fleetrecover.cluster.runs import runs_of
from fleetrecover.facts import NodeFacts, Survey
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
    """The survivor that the logs name, or the operator does, with what may be missing; `anew` are hosts that were begun anew."""
    choice = choose_survivor(candidates, {seat.id: seat.label for seat in known}, wish.survivor)
    out = tuple(Disqualified(host, "newborn", reason) for host, reason in anew.items())
    choice = replace(choice, aside=(*choice.aside, *out))
    if isinstance(choice, NoChoice):
        return choice
    return replace(choice, may_miss=may_miss(choice, survey, known))


def beside_a_reset(survey: Survey, choice: Choice | NoChoice) -> Choice | NoChoice:
    """The choice; where a run has reset another host it proves nothing: what was written there since is in no log of before."""
    if isinstance(choice, NoChoice):
        return choice
    chosen = survey.node(choice.survivor)
    given_up = next((k.run for k in chosen.open_keeps() if k.original and k.pin and k.pin.kind == Remedy.REPAIR), None)
    if given_up is not None and not chosen.has_member:
        text = f"run {given_up}, which had set {chosen.name}'s data aside, did so by a quorum that stood without it"
        return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))
    resets = _resets_before(survey, choice.survivor)
    if not resets or resets[-1][1] == choice.survivor or _came_in_after(survey.node(choice.survivor), *resets[-1]):
        return choice
    run, survivor = resets[-1]
    text = f"what was written since run {run} has reset {survivor}'s data: it is not in the log of {choice.survivor}"
    return replace(choice, proof=ProofKind.BEST, may_miss=(*choice.may_miss, text))


def _resets_before(survey: Survey, chosen: str) -> list[tuple[str, str]]:
    """The resets that may have served, as (run, survivor), the oldest first; not the one that is under way for who is chosen.

    One is taken back only where its survivor shows that: an undo without it knows nothing of what was written there.
    """
    kept = [(node, keep, keep.pin) for run in runs_of(survey) for node, keep in run.dirs if keep.pin is not None]
    back = {pin.run for node, keep, pin in kept if keep.undone and pin.survivor == node.name}
    return sorted(
        {
            (pin.run, pin.survivor)
            for _, keep, pin in kept
            if pin.kind == Remedy.RESET
            and not (keep.undone and pin.run in back)
            and (keep.closed or pin.survivor != chosen)
        }
    )


def _came_in_after(node: NodeFacts, run: str, survivor: str) -> bool:
    """Whether a host's data is of the cluster that the reset has made: by that run, another of its kind, or a later repair."""
    pins = [(keep, keep.pin) for keep in node.keeps if keep.pin is not None and (keep.original or keep.no_data)]
    return node.has_member and any(
        (pin.kind == Remedy.RESET and pin.survivor == survivor) or (pin.kind == Remedy.REPAIR and keep.run > run)
        for keep, pin in pins
    )


# The members whose logs are evidence, and who the members are by the best of them.


def candidates_of(survey: Survey, wish: RecoverOptions) -> tuple[Candidate, ...]:
    """The members whose logs are evidence: sound, and not declared dead."""
    dead = resolved(survey, wish).dead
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
                f"{node.name}'s database has applied index {replica.applied}, its log ends at {replica.last}: "
                "its WAL has lost data"
            )
        if no_fsync:
            notes.append(f"{node.name} runs with --unsafe-no-fsync: what it acknowledged may not be on its disk")
        honest, note = not (lost or no_fsync), "; ".join(notes)
        found.append(Candidate(node.name, node.log, honest, note, usable=not lost, revision=replica.db_revision))
    return tuple(found)


def known_seats(survey: Survey, candidates: Sequence[Candidate]) -> tuple[ClusterMember, ...]:
    """The members by the end of the best log; by a member list, where no log is evidence."""
    best = next(iter(rank(candidates)), None)
    if best is not None:
        return seats_of(survey, best.log.configuration_at_end)
    return seats_of_list(survey, next((node.members for node in survey.nodes if node.members), ()))


def may_be_electing(survey: Survey) -> bool:
    """Whether enough sound voters run to make a quorum though none has a leader yet: worth another look in a moment.

    A member whose log a peer's log proves to be forgetful does not count: an emptied one must not be waited for. One
    whose database is ahead of its log does: that is read later, and its election may have ended in between.
    """
    if survey.healthy:
        return False
    nodes = tuple(replace(node, db=None) if Replica.of(node).lost_wal_entries else node for node in survey.nodes)
    candidates = candidates_of(replace(survey, nodes=nodes), RecoverOptions())
    known = known_seats(survey, candidates)
    choice = choose_survivor(candidates, {})
    aside = {found.host for found in choice.aside}
    voters = voting(known)
    sound = {candidate.host for candidate in candidates if candidate.usable} - aside
    ready = [seat for seat in voters if seat.host in sound and survey.node(seat.host).up]
    return len(ready) >= quorum(len(voters)) and isinstance(choice, Choice)
