"""Estimate the time window of the writes that a recovery may lose.

The window must contain every lost write, so its start can only be too early and its end only too late. File times move when
etcd restarts or votes, and cannot give the start. It comes from the Kubernetes Leases in the survivor's WAL, or is unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from fleetrecover.cluster.instances import noun_for, own_container
from fleetrecover.cluster.members import ClusterMember, quorum
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import find_open_run, run_of
from fleetrecover.etcd.wal import parse_name
from fleetrecover.facts import Container, NodeFacts, RunManifest, Survey
from fleetrecover.language import _, counted, joined
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.timestamps import iso, seconds

MIN_SPAN = 10


@dataclass(frozen=True)
class LossWindow:
    """When the `members` whose WALs are missing may have accepted writes without the survivor.

    The survivor has every write from before `last_write`, a Unix time, and the window lasts for `seconds`. Either is None if
    it is unknown. `failed_elections` is not set any more.
    """

    members: tuple[str, ...]
    last_write: float | None
    seconds: float | None
    failed_elections: int = 0

    @classmethod
    def between(cls, start: float | None, end: float | None, members: tuple[str, ...] = ()) -> LossWindow:
        """Return the window between two times. An end that contradicts the start is dropped."""
        return cls(members, start, end - start if start is not None and end is not None and end > start else None)

    @property
    def bounds(self) -> tuple[int | None, int | None]:
        """The start and the end, as Unix times."""
        if self.last_write is None:
            return None, None
        return int(self.last_write), None if self.seconds is None else int(self.last_write + self.seconds)

    @property
    def text(self) -> str:
        """The window as one sentence."""
        start, end = self.bounds
        if start is None:
            return _("The time of any lost writes is unknown.")
        if end is None:
            return _("Writes after {start} may be lost.", start=iso(start))
        first, last = iso(start).removesuffix(" UTC"), iso(end)
        same_day = start // 86_400 == end // 86_400
        return _("Writes between {start} and {end} may be lost.", start=first, end=last[11:] if same_day else last)


def loss_window(choice: Choice | None, survey: Survey, members: Sequence[ClusterMember]) -> LossWindow | None:
    """Return the window in which writes may be lost, as the open run has recorded it or else from the disks.

    It is None if the survivor is provably complete, or if no cluster is rebuilt from a survivor.
    """
    manifest, pinned = _open_reset(survey)
    missing = choice.missing if choice is not None else ()
    recorded = LossWindow.between(manifest.loss_start, manifest.loss_end, missing) if manifest is not None else None
    if manifest is not None and pinned:  # the disks no longer show what was known when the run began
        return None if manifest.bump == 0 else recorded
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return None
    start = None if choice.forked else _start(survey, survey.node(choice.survivor))
    if manifest is not None and (manifest.survivor, manifest.loss_start) == (choice.survivor, start):
        return recorded
    stopped = _last_stop(survey, missing, members)
    # The times are cut off at the second. The members that --survivor passes over may have gone on for longer.
    end = int(stopped[0]) + 1 if stopped is not None and not choice.loses else None
    return LossWindow.between(start, end, missing)


def _last_stop(
    survey: Survey, missing: Sequence[str], members: Sequence[ClusterMember]
) -> tuple[float, str, str] | None:
    """Return the time, evidence and name of the missing member that was seen last; None if any left no trace."""
    hosts = {member.label: member.host for member in members}
    signs = [
        (*sign, label)
        for label in missing
        if (host := hosts.get(label)) and (sign := last_seen(survey, survey.node(host)))
    ]
    return max(signs) if signs and len(signs) == len(missing) else None


def _open_reset(survey: Survey) -> tuple[RunManifest | None, bool]:
    """Return the manifest of the open run if that rebuilds the cluster, and whether the run has moved data."""
    run = find_open_run(survey)
    if run is None or run.kind != Remedy.RESET:
        return None, False
    manifests = [each for each in run_of(survey, run.run).manifests if each.kind == Remedy.RESET]
    return max(manifests, key=lambda each: (each.survivor == run.survivor, each.chose(""))), run.pinned


def _start(survey: Survey, survivor: NodeFacts) -> int | None:
    """Return a time before which the survivor has every write, by the workstation's clock or earlier."""
    if survivor.log is None or survivor.log.renewed is None or (survivor.pair and survivor.pair.base.doubt):
        return None  # a database that is in doubt may lack writes of any age
    offsets = sorted(node.clock_offset for node in survey.nodes if node.clock_offset is not None)
    if len(offsets) > 2:
        offsets.pop()  # the time of the Leases is not that of the one fastest clock (`last_certain_time`)
    renewed = survivor.log.renewed - max([0.0, *offsets])
    return int(min(renewed, last_entry(survivor) or renewed))


def may_miss(choice: Choice, survey: Survey, known: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the sentences that describe the possible loss; none if the choice is provably complete."""
    window = loss_window(choice, survey, known)
    if window is None or choice.proof is ProofKind.COMPLETE or not choice.missing:
        return ()
    sentences = [window.text]
    needed = quorum(choice.voters)
    if len(choice.missing) >= needed:
        who = _("{needed} of {missing}", needed=needed, missing=joined(", ", choice.missing))
        who = joined(_(" and "), choice.missing) if len(choice.missing) == needed == 2 else who
        sentences.append(_("Only writes that {hosts} committed without the readable members are at risk", hosts=who))
    if (stopped := _last_stop(survey, choice.missing, known)) is not None:
        moment, evidence, label = stopped
        sentences.append(
            _("{label} was seen last, {time} ({evidence})", label=label, time=iso(moment), evidence=evidence)
        )
    log = survey.node(choice.survivor).log
    if window.last_write is None and log is not None and (failed := log.hard_state.term - log.last.term) > 0:
        sentences.append(
            _(
                "{survivor} logged {elections} after its last write, so its file times do not date that write",
                survivor=choice.survivor,
                elections=counted(failed, "failed election"),
            )
        )
    if (rate := entries_per_second(survey.node(choice.survivor))) is not None:
        sentences.append(_("{survivor} was writing {rate:.1f} entries a second", survivor=choice.survivor, rate=rate))
    return tuple(sentences)


def last_entry(node: NodeFacts) -> float | None:
    """Return the latest possible time of the last entry, by the workstation's clock: the older of the WAL's and database's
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
