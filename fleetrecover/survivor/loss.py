"""Estimates how much data may be missing when too few logs are readable for a proof.

The estimates use file and container timestamps, corrected for clock offsets. A member without a leader also writes its
WAL at every failed election.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from fleetrecover.cluster.instances import noun_for, own_container
from fleetrecover.cluster.members import ClusterMember, quorum
from fleetrecover.etcd.wal import parse_name
from fleetrecover.facts import Container, NodeFacts, Survey
from fleetrecover.language import _, counted, joined, ngettext
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.timestamps import iso, seconds

MIN_SPAN = 10


@dataclass(frozen=True)
class LossWindow:
    """How long the `members` whose WALs are missing may have accepted writes without the survivor.

    `last_write` is the survivor's, in seconds since the epoch. `seconds` is None if any of the members left no trace of
    when it stopped. After `failed_elections` the survivor's files may be newer than its last write.
    """

    members: tuple[str, ...]
    last_write: float | None
    seconds: float | None
    failed_elections: int


def loss_window(choice: Choice, survey: Survey, members: Sequence[ClusterMember]) -> LossWindow | None:
    """Return the window in which writes may be lost; None if the choice is proven, or no WAL is missing."""
    if choice.proof is ProofKind.COMPLETE or not choice.missing:
        return None
    survivor, hosts = survey.node(choice.survivor), {member.label: member.host for member in members}
    last_write = last_entry(survivor)
    stopped = [sign[0] for label in choice.missing if (sign := _last_seen_on(survey, hosts.get(label))) is not None]
    gap = max(stopped) - last_write if last_write is not None and len(stopped) == len(choice.missing) else None
    elections = survivor.log.hard_state.term - survivor.log.last.term if survivor.log is not None else 0
    return LossWindow(tuple(choice.missing), last_write, gap, max(0, elections))


def may_miss(choice: Choice, survey: Survey, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the sentences that describe the possible loss; none if the choice is provably complete."""
    if choice.proof is ProofKind.COMPLETE or not choice.missing:
        return ()
    survivor = survey.node(choice.survivor)
    ended = last_entry(survivor)
    rate = entries_per_second(survivor)
    hosts = {member.label: member.host for member in known}
    signs = {label: _last_seen_on(survey, hosts.get(label)) for label in choice.missing}
    sentences = [
        _describe_member(label, sign, choice.survivor, ended, rate) for label, sign in signs.items() if sign is not None
    ]
    unknown = [label for label, sign in signs.items() if sign is None]
    sentences += [_unknown(unknown, choice.survivor, ended, rate)] if unknown else []
    needed = quorum(choice.voters)
    if len(choice.missing) >= needed:
        who = _("{needed} of {missing}", needed=needed, missing=joined(", ", choice.missing))
        who = joined(_(" and "), choice.missing) if len(choice.missing) == needed == 2 else who
        sentences.append(_("only writes that {user} committed without the readable members are at risk", user=who))
    if survivor.log is not None and survivor.log.hard_state.term > survivor.log.last.term:
        failed = survivor.log.hard_state.term - survivor.log.last.term
        sentences.append(
            _(
                "{survivor} logged {elections} after its last write, so the loss window may be longer",
                survivor=choice.survivor,
                elections=counted(failed, "failed election"),
            )
        )
    return tuple(sentences)


def _last_seen_on(survey: Survey, host: str | None) -> tuple[float, str] | None:
    return last_seen(survey, survey.node(host)) if host is not None else None


def _unknown(labels: Sequence[str], survivor: str, ended: float | None, rate: float | None) -> str:
    """Describe the members that have no last-seen time."""
    names = joined(", ", labels)
    more = _("{names} may have had more writes, and there is no evidence of how many", names=names)
    if ended is not None:
        more += _(": {survivor}'s WAL was last written {time}", survivor=survivor, time=iso(ended))
    tail = (
        "" if rate is None else _(" ({survivor} was writing {rate:.1f} entries a second)", survivor=survivor, rate=rate)
    )
    return ngettext(
        "{more}. Find out when it was last seen (monitoring, the hypervisor): writes acknowledged without {survivor} "
        "until then are missing{tail}",
        "{more}. Find out when they were last seen (monitoring, the hypervisor): writes acknowledged without "
        "{survivor} until then are missing{tail}",
        len(labels),
        more=more,
        survivor=survivor,
        tail=tail,
    )


def _describe_member(
    label: str, sign: tuple[float, str], survivor: str, ended: float | None, rate: float | None
) -> str:
    moment, what = sign
    if ended is None:
        return _(
            "{label} may have had more writes: it was last seen {time} ({subject})",
            label=label,
            time=iso(moment),
            subject=what,
        )
    end = _("{survivor}'s WAL was last written {time}", survivor=survivor, time=iso(ended))
    gap = moment - ended
    if gap <= 0:
        return _(
            "{label} seems to have stopped before {survivor}: it was last seen {time} ({subject}), and {end}. Only "
            "writes in flight at that moment are likely to be at risk",
            label=label,
            survivor=survivor,
            time=iso(moment),
            subject=what,
            end=end,
        )
    count = "" if rate is None else _(" (about {gap:,.0f} writes)", gap=gap * rate)
    return _(
        "{label} ran for up to {gap:,.0f} s{count} longer than {survivor}: it was last seen {time} ({subject}), and "
        "{end}",
        label=label,
        gap=gap,
        count=count,
        survivor=survivor,
        time=iso(moment),
        subject=what,
        end=end,
    )


def last_entry(node: NodeFacts) -> float | None:
    """Return the latest possible time of the last entry, by the bastion's clock: the older of the WAL's and database's
    mtime.
    """
    wal = max((sign.mtime for sign in node.signs if parse_name(sign.name)), default=None)
    database = max((sign.mtime for sign in node.signs if sign.name == "db"), default=None)
    found = [moment for moment in (wal, database) if moment is not None]
    return min(found) - (node.clock_offset or 0.0) if found else None


def last_seen(survey: Survey, node: NodeFacts) -> tuple[float, str] | None:
    """Return when the node's etcd was last known to be alive, and the evidence for that."""
    offset = node.clock_offset or 0.0
    found: list[tuple[float, str]] = []
    read = node.data is not None and not node.data.forbidden
    wiped = read and not any(parse_name(sign.name) for sign in node.signs)
    for container in _own(survey, node):
        if container.running and wiped:
            return None  # it is crash-looping on a wiped disk, so its timestamps say nothing about the old member
        if container.running:
            found.append((seconds(survey.taken_at) or 0.0, _("its {noun} is running", noun=noun_for(survey, node))))
        elif (ended := seconds(container.finished_at)) is not None:
            found.append((ended - offset, _("its {noun} exited", noun=noun_for(survey, node))))
    found += [(sign.mtime - offset, _("its file {sign} was written", sign=sign.name)) for sign in node.signs]
    return max(found, default=None)


def _own(survey: Survey, node: NodeFacts) -> Iterable[Container]:
    found = own_container(survey, node)
    return [found] if found is not None else []


def entries_per_second(node: NodeFacts) -> float | None:
    """Estimate the log's growth rate from the indexes in segment and snapshot names, and those files' mtimes.

    A segment starts when its predecessor was last written. A snapshot file is written when its index is reached.
    """
    if node.log is None or not node.signs:
        return None
    segments = sorted((sign for sign in node.signs if parse_name(sign.name)), key=lambda sign: sign.name)
    points: list[tuple[float, int]] = []
    for before, after in pairwise(segments):
        parsed = parse_name(after.name)
        if parsed is not None:
            points.append((before.mtime, parsed[1]))
    for sign in node.signs:
        stem, _, suffix = sign.name.partition(".")
        place = stem.partition("-")[2]
        if suffix == "snap" and len(place) == 16:
            points.append((sign.mtime, int(place, 16)))
    end = last_entry(node)
    if end is None or not points:
        return None
    begin, index = min(points)
    span = end + (node.clock_offset or 0.0) - begin
    membership = node.log.last.index - index
    return membership / span if span >= MIN_SPAN and membership > 0 else None
