"""Estimate the time window of the writes that a recovery may lose.

The window must contain every lost write, so its start can only be too early and its end only too late. File times move when
etcd restarts or votes, and cannot give the start. It comes from the Kubernetes Leases in the survivor's WAL, or is unknown.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from fleetrecover.cluster.instances import instance_noun_for, own_container
from fleetrecover.cluster.members import ClusterMember, quorum
from fleetrecover.cluster.options import Remedy
from fleetrecover.cluster.runs import find_open_run, run_by_id
from fleetrecover.etcd.wal import parse_segment_name
from fleetrecover.facts import Container, NodeFacts, RunManifest, Survey
from fleetrecover.language import _, join_text, pluralize
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.timestamps import format_utc_timestamp, parse_iso_timestamp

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
    def from_times(cls, start: float | None, end: float | None, members: tuple[str, ...] = ()) -> LossWindow:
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
        start, end = self.bounds
        if start is None:
            return _("The time of any lost writes is unknown.")
        if end is None:
            return _("Writes after {start} may be lost.", start=format_utc_timestamp(start))
        first, last = format_utc_timestamp(start).removesuffix(" UTC"), format_utc_timestamp(end)
        same_day = start // 86_400 == end // 86_400
        return _("Writes between {start} and {end} may be lost.", start=first, end=last[11:] if same_day else last)


def find_loss_window(choice: Choice | None, survey: Survey, members: Sequence[ClusterMember]) -> LossWindow | None:
    """Return the window in which writes may be lost, as the open run has recorded it or else from the disks.

    It is None if the survivor is provably complete, or if no cluster is rebuilt from a survivor.
    """
    manifest, has_moved_data = _find_open_reset_manifest(survey)
    missing = choice.missing if choice is not None else ()
    recorded = LossWindow.from_times(manifest.loss_start, manifest.loss_end, missing) if manifest is not None else None
    if manifest is not None and has_moved_data:  # the disks no longer show what was known when the run began
        return None if manifest.bump == 0 else recorded
    if choice is None or (choice.proof is ProofKind.COMPLETE and not choice.loses):
        return None
    start = None if choice.forked else _loss_window_start(survey, survey.node(choice.survivor))
    if manifest is not None and (manifest.survivor, manifest.loss_start) == (choice.survivor, start):
        return recorded
    stopped = _last_seen_missing_member(survey, missing, members)
    # The times are cut off at the second. The members that --survivor passes over may have gone on for longer.
    end = int(stopped[0]) + 1 if stopped is not None and not choice.loses else None
    return LossWindow.from_times(start, end, missing)


def _last_seen_missing_member(
    survey: Survey, missing: Sequence[str], members: Sequence[ClusterMember]
) -> tuple[float, str, str] | None:
    """Return the time, evidence and name of the missing member that was seen last; None if any left no trace."""
    hosts = {member.label: member.host for member in members}
    signs = [
        (*sign, label)
        for label in missing
        if (host := hosts.get(label)) and (sign := find_last_seen_alive(survey, survey.node(host)))
    ]
    return max(signs) if signs and len(signs) == len(missing) else None


def _find_open_reset_manifest(survey: Survey) -> tuple[RunManifest | None, bool]:
    """Return the manifest of the open run if that rebuilds the cluster, and whether the run has moved data."""
    run = find_open_run(survey)
    if run is None or run.kind != Remedy.RESET:
        return None, False
    manifests = [each for each in run_by_id(survey, run.run).manifests if each.kind == Remedy.RESET]
    return max(manifests, key=lambda each: (each.survivor == run.survivor, each.is_on_survivor(""))), run.has_moved_data


def _loss_window_start(survey: Survey, survivor: NodeFacts) -> int | None:
    """Return a time before which the survivor has every write, by the workstation's clock or earlier."""
    if survivor.log is None or survivor.log.renewed is None or (survivor.pair and survivor.pair.base.doubt):
        return None  # a database that is in doubt may lack writes of any age
    offsets = sorted(node.clock_offset for node in survey.nodes if node.clock_offset is not None)
    if len(offsets) > 2:
        offsets.pop()  # the time of the Leases is not that of the one fastest clock (`safe_last_renewal_time`)
    renewed = survivor.log.renewed - max([0.0, *offsets])
    return int(min(renewed, last_entry_time(survivor) or renewed))


def possible_loss_sentences(choice: Choice, survey: Survey, members: Sequence[ClusterMember]) -> tuple[str, ...]:
    """Return the sentences that describe the possible loss; none if the choice is provably complete."""
    window = find_loss_window(choice, survey, members)
    if window is None or choice.proof is ProofKind.COMPLETE or not choice.missing:
        return ()
    sentences = [window.text]
    needed = quorum(choice.voters)
    if len(choice.missing) >= needed:
        who = _("{needed} of {missing}", needed=needed, missing=join_text(", ", choice.missing))
        who = join_text(_(" and "), choice.missing) if len(choice.missing) == needed == 2 else who
        sentences.append(_("Only writes that {hosts} committed without the readable members are at risk", hosts=who))
    if (stopped := _last_seen_missing_member(survey, choice.missing, members)) is not None:
        moment, evidence, label = stopped
        sentences.append(
            _(
                "{label} was seen last, {time} ({evidence})",
                label=label,
                time=format_utc_timestamp(moment),
                evidence=evidence,
            )
        )
    log = survey.node(choice.survivor).log
    if window.last_write is None and log is not None and (failed := log.hard_state.term - log.last.term) > 0:
        sentences.append(
            _(
                "{survivor} logged {elections} after its last write, so its file times do not date that write",
                survivor=choice.survivor,
                elections=pluralize(failed, "failed election"),
            )
        )
    if (rate := entries_per_second(survey.node(choice.survivor))) is not None:
        sentences.append(_("{survivor} was writing {rate:.1f} entries a second", survivor=choice.survivor, rate=rate))
    return tuple(sentences)


def last_entry_time(node: NodeFacts) -> float | None:
    """Return the latest possible time of the last entry, by the workstation's clock: the older of the WAL's and database's
    mtime.
    """
    wal = max((sign.mtime for sign in node.signs if parse_segment_name(sign.name)), default=None)
    database = max((sign.mtime for sign in node.signs if sign.name == "db"), default=None)
    found = [moment for moment in (wal, database) if moment is not None]
    return min(found) - (node.clock_offset or 0.0) if found else None


def find_last_seen_alive(survey: Survey, node: NodeFacts) -> tuple[float, str] | None:
    """Return when the node's etcd was last known to be alive, and the evidence for that."""
    offset = node.clock_offset or 0.0
    found: list[tuple[float, str]] = []
    read = node.data is not None and not node.data.forbidden
    wiped = read and not any(parse_segment_name(sign.name) for sign in node.signs)
    for container in _own_container_as_list(survey, node):
        if container.is_running and wiped:
            return None  # it is crash-looping on a wiped disk, so its timestamps say nothing about the old member
        if container.is_running:
            found.append(
                (
                    parse_iso_timestamp(survey.taken_at) or 0.0,
                    _("its {noun} is running", noun=instance_noun_for(survey, node)),
                )
            )
        elif (ended := parse_iso_timestamp(container.finished_at)) is not None:
            found.append((ended - offset, _("its {noun} exited", noun=instance_noun_for(survey, node))))
    found += [(sign.mtime - offset, _("its file {sign} was written", sign=sign.name)) for sign in node.signs]
    return max(found, default=None)


def _own_container_as_list(survey: Survey, node: NodeFacts) -> Iterable[Container]:
    found = own_container(survey, node)
    return [found] if found is not None else []


def entries_per_second(node: NodeFacts) -> float | None:
    """Estimate the log's growth rate from the indexes in segment and snapshot names, and those files' mtimes.

    A segment starts when its predecessor was last written. A snapshot file is written when its index is reached.
    """
    if node.log is None or not node.signs:
        return None
    segments = sorted((sign for sign in node.signs if parse_segment_name(sign.name)), key=lambda sign: sign.name)
    points: list[tuple[float, int]] = []
    for before, after in pairwise(segments):
        parsed = parse_segment_name(after.name)
        if parsed is not None:
            points.append((before.mtime, parsed[1]))
    for sign in node.signs:
        stem, _, suffix = sign.name.partition(".")
        place = stem.partition("-")[2]
        if suffix == "snap" and len(place) == 16:
            points.append((sign.mtime, int(place, 16)))
    end = last_entry_time(node)
    if end is None or not points:
        return None
    begin, index = min(points)
    span = end + (node.clock_offset or 0.0) - begin
    membership = node.log.last.index - index
    return membership / span if span >= MIN_SPAN and membership > 0 else None
