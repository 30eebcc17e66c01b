"""PURE: why a voter cannot be vouched for, and what to type: the cause where a host answers, `--dead` only where none does.

A host that answers is never called dead, nor are all of them at once: where nobody answers the fault is most likely on
this machine's side of the wire (network, gateway, names, key), and declaring all dead would end with nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from shlex import quote

from fleetrecover.cluster.declared_dead import answers, living_dead, resolved, word_for
from fleetrecover.cluster.members import ClusterMember, leading, seats, voting
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.advice import by_etcdctl, engine_advice, to_stop
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.errors import InputError, Refused
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.runtime import runtime_of


def away_finding(
    survey: Survey,
    labels: Sequence[str],
    known: Sequence[ClusterMember],
    so: str = "",
    *,
    dead: frozenset[str] = frozenset(),
    command: str = "recover",
) -> Finding:
    """That these voters, as `unaccounted` names them, may be serving elsewhere; why each is away, and what leads out.

    `so` replaces the sentence that says what of it; `command` is what goes on once they are declared dead, beside `dead`.
    """
    of: dict[str, ClusterMember | NodeFacts] = {seat.by_id: seat for seat in known}
    of |= {seat.label: seat for seat in reversed(known)}  # of two with one name the first has it
    of |= {node.name: node for node in survey.nodes}
    hosts = [host for label in labels if (host := _host(survey, label, of.get(label))) is not None]
    verb = "is" if len(labels) == 1 else "are"
    names = ", ".join(labels)
    what = f"{names} {verb} neither reachable nor declared dead, and may be serving on the other side of a partition"
    if not hosts:
        what = f"{names} {verb} on no host of the inventory and not declared dead, and may be serving elsewhere"
    causes = [f"{node.name}: {cause(survey, node)}" for node in hosts]
    message = (so or what) + (f" ({'; '.join(causes)})" if causes else "")
    advice = _advice(survey, labels, hosts, of, Again(command, dead))
    lost = [label for label in labels if _host(survey, label, of.get(label)) is None]
    hidden = [node for node in survey.nodes if not node.accessible and node.name not in dead and node not in hosts]
    if lost and hidden:
        advice = "; ".join([*(_maybe(survey, node, lost) for node in hidden), advice])
    gone = [node.name for node in survey.nodes if not node.accessible and node.name in dead]
    if lost and gone and not hidden:
        advice = (
            f"if {' or '.join(gone)} lives after all, bring it back: {' or '.join(lost)} may be what it holds; {advice}"
        )
    return Finding(Severity.ERROR, labels[0] if len(labels) == 1 else None, "unaccounted", message, advice)


def _maybe(survey: Survey, node: NodeFacts, lost: Sequence[str]) -> str:
    """That a host whose disk we cannot read may be where members without a host are: disks are exchanged now and then."""
    back = _mend(survey, node) if answers(node) else f"bring {node.name} back"
    return f"{back}: {' or '.join(lost)} may be what it holds"


def missed(survey: Survey, seat: ClusterMember, dead: frozenset[str]) -> Finding | None:
    """That a member of what serves is out of our reach and not declared dead: nothing mends it before somebody acts."""
    if seat.among(dead):
        return None
    removes = f"`fleetrecover recover --dead {quote(word_for(survey, seat))}` has it removed"
    gone = "" if seat.id in leading(survey) else f"; or, if it is gone for good and switched off, {removes}"
    if seat.host is None:
        message = f"{seat.called} is no host of the inventory"
        hidden = [node for node in survey.nodes if not node.accessible and node.name not in dead]
        advice = f"add its host to the inventory{gone}"
        advice = "; ".join([*(_maybe(survey, node, [seat.label]) for node in hidden), advice])
        return Finding(Severity.WARNING, None, "member-gone", message, advice, waits=True)
    node = survey.node(seat.host)
    if node.accessible or node.healthy:
        return None
    message, code = f"{seat.called} cannot be looked after: {cause(survey, node)}", "member-unhealthy"
    if not seat.name:
        code = "member-unstarted"
        message = (
            f"{seat.label} was added as a member but has not started, and cannot be reached: {cause(survey, node)}"
        )
    advice = f"bring {node.name} back{gone}"
    if answers(node):
        advice = _mend(survey, node)
    return Finding(Severity.WARNING, node.name, code, message, advice, waits=True)


def keeps_others_out(survey: Survey, listed: Sequence[Member]) -> str:
    """What to type where etcd refuses a new member because a voter is not connected: each that is on no host that answers.

    Empty where all are on one that does.
    """
    found = seats(survey, tuple(listed), frozenset(member.id for member in listed if member.learner))
    away = [seat for seat in voting(found) if seat.host is None or not survey.node(seat.host).accessible]
    if not away:
        return ""
    names, verb = " and ".join(seat.label for seat in away), "is" if len(away) == 1 else "are"
    gone = Again("recover", frozenset()).with_dead(word_for(survey, seat) for seat in away)
    return (
        f"etcd takes no new member before every voter is connected, and {names} {verb} on no host that answers: bring {names} "
        f"back; or, if gone for good and switched off: {gone}"
    )


def outside(survey: Survey, node: NodeFacts) -> Finding:
    """That a host that is no member of what serves is out of our reach."""
    message = f"{node.name} is not a member of the cluster, and cannot be reached: {cause(survey, node)}"
    back = _mend(survey, node) if answers(node) else f"bring {node.name} back (an empty disk is fine)"
    advice = f"{back}: then `fleetrecover recover` brings it in"
    return Finding(Severity.WARNING, node.name, "host-not-member", message, advice, waits=True)


def silent_survivor(survey: Survey, node: NodeFacts, otherwise: str) -> Finding:
    """That the host which the operator has named as survivor cannot be looked at; `otherwise` is what else can be done."""
    message = f"{node.name} was named as survivor, and its log cannot be read: {cause(survey, node)}"
    back = _mend(survey, node) if answers(node) else f"bring {node.name} back, then run the same command again"
    return Finding(Severity.ERROR, node.name, "no-survivor", message, f"{back}; or {otherwise}")


def _host(survey: Survey, label: str, found: ClusterMember | NodeFacts | None) -> NodeFacts | None:
    if isinstance(found, NodeFacts):
        return found
    name = found.host if found is not None else None
    return survey.node(name) if name is not None else None


def cause(survey: Survey, node: NodeFacts) -> str:
    """Why we cannot stop etcd there, without the host's name."""
    if node.reachable:
        said = node.cli_problem.message.removeprefix(f"{node.name}: ") if node.cli_problem else "no answer"
        return f"answers SSH, but `{runtime_of(survey.fleet, node.host).cli}` does not: {said}"
    said = node.problem.message if node.problem else "cannot be reached"
    return said.removeprefix(f"{node.name}: ")


@dataclass(frozen=True)
class Again:
    """What is typed in the end, and who is declared dead in it already."""

    command: str
    dead: frozenset[str]

    def with_dead(self, words: Iterable[str]) -> str:
        """The whole command."""
        options = " ".join(f"--dead {quote(word)}" for word in [*sorted(self.dead), *words])
        return f"`fleetrecover {self.command} {options}`"

    def if_gone(self, silent: Sequence[str]) -> str:
        """What follows a hint that waits for these hosts; nothing where there are none."""
        if not silent:
            return ""
        verb = "is" if len(silent) == 1 else "are"
        return f"; if {', '.join(silent)} {verb} gone for good and switched off: {self.with_dead(silent)}"


def _advice(
    survey: Survey,
    labels: Sequence[str],
    hosts: Sequence[NodeFacts],
    of: dict[str, ClusterMember | NodeFacts],
    again: Again,
) -> str:
    alive = [node for node in hosts if answers(node)]
    silent = [node for node in hosts if not answers(node)]
    told = [_mend(survey, node) for node in alive]
    if silent and not any(answers(node) for node in survey.nodes):
        hints = dict.fromkeys(node.problem.hint for node in silent if node.problem and node.problem.hint)
        told.append(
            "no host answers at all, so look on this machine's side first (network, gateway, names, firewall): "
            + ("; ".join(hints) or "`fleetrecover survey` says what was tried")
        )
        return "; ".join(told)
    words = [_word(survey, label, of.get(label)) for label in labels if _nobody_answers(label, of.get(label), alive)]
    if words:
        names = ", ".join(label for label in labels if _nobody_answers(label, of.get(label), alive))
        if not any(node.log is not None for node in survey.nodes):
            told.append(
                f"make {names} reachable: no other member's log can be read; if gone for good, what is left is data that "
                "was moved aside, or a snapshot: `fleetrecover snapshot list`"
            )
            return "; ".join(told)
        unread = ", ".join(
            node.name for node in survey.nodes if node.accessible and node.has_member and node.log is None
        )
        if not hosts and unread:
            told.append(
                f"what lies on {unread} cannot be read, and may be the data of {names}: if it is, or if its disk was overwritten "
                f"or is gone for good, say so: {again.with_dead(words)}"
            )
        elif not hosts:
            told.append(
                f"no host has the data of {names}: find its disk; or, if it was overwritten or is gone for good, say so: "
                f"{again.with_dead(words)}"
            )
        else:
            told.append(
                f"make {names} reachable; or, if gone for good and switched off, say so: {again.with_dead(words)}"
            )
    return "; ".join(told)


def _nobody_answers(label: str, found: ClusterMember | NodeFacts | None, alive: Sequence[NodeFacts]) -> bool:
    name = found.host if isinstance(found, ClusterMember) else label
    return name not in {node.name for node in alive}


def _word(survey: Survey, label: str, found: ClusterMember | NodeFacts | None) -> str:
    """What to type for it: a member that is no host has a name, else its id."""
    if isinstance(found, ClusterMember):
        return word_for(survey, found)
    return label


def _mend(survey: Survey, node: NodeFacts) -> str:
    if node.reachable:
        return engine_advice(survey, node)
    hint = node.problem.hint if node.problem is not None else None
    return f"{node.name} is switched on, but does not let us in: {hint or 'see `fleetrecover survey`'}"


def mute_finding(survey: Survey, mute: Sequence[str]) -> Finding:
    """That etcd runs on these hosts, would be a quorum there, and could not be asked."""
    chief = survey.node(mute[0])
    why = chief.status_problem.message if chief.status_problem is not None else "no answer"
    message = f"etcd runs on {', '.join(mute)} but could not be asked: {why}"
    asked = by_etcdctl(survey, chief, "endpoint status")
    advice = (
        f"see that `{asked}` works: the cluster may be serving; where it does not, and its clients get nothing either, "
        f"`{to_stop(survey, chief)}`, then run the same command again"
    )
    return Finding(Severity.ERROR, chief.name, "not-asked", message, advice)


def check_wish(survey: Survey, wish: RecoverOptions, known: Sequence[ClusterMember]) -> None:
    """Raise InputError for a name in the wish that is neither a host nor a member; where no member is known, none is refused."""
    hosts = {node.name for node in survey.nodes}
    members = {seat.name for seat in known if seat.name} | {hex_id(seat.id) for seat in known}
    unknown = wish.dead - hosts - members - {member for _, member in wish.meant} if members else ()
    for name in sorted(unknown):
        raise InputError(
            f"--dead {name}: there is no such host in the inventory and no such member in the cluster",
            hint=f"hosts: {', '.join(sorted(hosts))}; members: {', '.join(sorted(members)) or 'not known'}; if it was one and is "
            f"removed by now, leave --dead {name} out",
        )
    if wish.survivor is not None and wish.survivor not in hosts:
        raise InputError(
            f"--survivor {wish.survivor}: there is no such host in the inventory",
            hint=f"hosts: {', '.join(sorted(hosts))}",
        )
    if wish.survivor in wish.dead:
        raise InputError(f"{wish.survivor} cannot be both --survivor and --dead")


def refuse_living_dead(survey: Survey, wish: RecoverOptions) -> None:
    """Raise Refused where a host that was declared dead answers, with what its log has that the others lack."""
    alive = living_dead(survey, wish)
    if not alive or wish.survivor in resolved(survey, wish).dead:
        return  # or else the words contradict each other, which `check_wish` says
    told = "; ".join(_told(survey, node, wish) for node in alive)
    stands_for = dict(resolved(survey, wish).spelt)
    typed = [word for node in alive for word in sorted(wish.dead) if stands_for.get(word, word) == node.name]
    words = " ".join(f"--dead {word}" for word in typed)
    raise Refused(
        f"{told}; --dead is for hosts that are switched off; nothing was changed",
        hint=f"leave {words} out: {' and '.join(_dead_advice(survey, node) for node in alive)}",
    )


def _told(survey: Survey, node: NodeFacts, wish: RecoverOptions) -> str:
    if node.healthy:
        return f"{node.name} answers SSH, and its etcd is healthy"
    if not node.reachable:
        return f"{node.name} answers SSH, but does not let us in: {_message(node, node.problem)}"
    if node.cli_version is None:
        hand = runtime_of(survey.fleet, node.host).hand
        return f"{node.name} answers SSH, but its {hand.engine} does not: {_message(node, node.cli_problem)}"
    return f"{node.name} answers SSH{_lead(survey, node, wish)}"


def _message(node: NodeFacts, problem: Problem | None) -> str:
    return problem.message.removeprefix(f"{node.name}: ") if problem is not None else "no answer"


def _lead(survey: Survey, node: NodeFacts, wish: RecoverOptions) -> str:
    """What its log has beyond the best of the others, in words; nothing where it has none that can be read."""
    if node.log is None:
        return ""
    dead = resolved(survey, wish).dead
    ends = [(other.log.last, other.name) for other in survey.nodes if other.log is not None and other.name not in dead]
    best = max(ends, default=None)
    if best is None:
        return ", and its log is the only one that could be read"
    end, name = best
    ahead = node.log.last.index - end.index
    if node.log.last > end and ahead > 0:
        return f" and its log is {entries(ahead)} ahead of {name}"
    if node.log.last > end:
        return f" and its log ends in term {node.log.last.term}, that of {name} in term {end.term}"
    return ""


def entries(count: int) -> str:
    """
    >>> entries(1), entries(1100)
    ('1 entry', '1,100 entries')
    """
    return f"{count:,} {'entry' if count == 1 else 'entries'}"


def _dead_advice(survey: Survey, node: NodeFacts) -> str:
    if not node.reachable:
        why = node.problem.hint if node.problem is not None and node.problem.hint else "let us in there"
        return f"{node.name} can be read once we are let in ({why}), or else must be switched off"
    if node.cli_version is None:
        return f"{engine_advice(survey, node)}; or switch {node.name} off, if it is to be left out"
    if node.log is None:
        return f"{node.name} is stopped and joins anew as it is, with or without its data"
    return f"{node.name}'s etcd is stopped like the others, and its log counts"
