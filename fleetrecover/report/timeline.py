"""Reconstruct a run from its journal: the diagnosis, the plan, the steps and the outcome.

A run can be started several times, because repeating the command resumes it. Each invocation is a session.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any

from fleetrecover.language import _, format_text
from fleetrecover.records.journal import CLEAN, OPERATOR, count_actual_and_expected, find_cleaning_time, find_method
from fleetrecover.report.outcomes import format_member_shortfall
from fleetrecover.util.timestamps import format_utc_timestamp


@dataclass(frozen=True)
class StepRecord:
    """One step in the journal. `seconds` is None if it started but has no result."""

    at: str
    stage: str
    step: str
    node: str
    seconds: float | None = None
    detail: str = ""
    error: str | None = None
    commands: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()
    _: KW_ONLY
    with_next: bool = False  # it was sent in one batch with the next step

    @property
    def own_seconds(self) -> float | None:
        """The seconds to show beside the step. Those of a batch stand once, at its last step."""
        return None if self.with_next else self.seconds

    @property
    def has_result(self) -> bool:
        """Whether the journal has its result."""
        return self.seconds is not None

    @property
    def result_text(self) -> str:
        if not self.has_result:
            return _("no result: the run was interrupted here")
        return self.error or self.detail or _("done")


@dataclass(frozen=True)
class Session:
    """One invocation of the command. Its documents are those of `diagnose --json`, `plan --json` and `recover --json`."""

    begun: str
    command: str
    survivor: str | None
    dead: tuple[str, ...]
    acts: tuple[StepRecord, ...]
    ended: str | None = None
    outcome: str | None = None
    error: str | None = None
    diagnosis: Mapping[str, Any] = field(default_factory=dict)
    plan: Mapping[str, Any] = field(default_factory=dict)
    report: Mapping[str, Any] = field(default_factory=dict)
    losses: Mapping[str, Any] = field(default_factory=dict)
    restore: Mapping[str, Any] = field(default_factory=dict)  # a restore's `begin` and `end` records, merged
    _: KW_ONLY
    operator: str = ""  # USER@HOST; older journals and support archives lack it
    checks: tuple[Mapping[str, Any], ...] = ()

    @property
    def outcome_text(self) -> str:
        if self.ended is None:
            return _("unfinished: the process was killed, or its machine went down")
        return self.outcome or "ended"


@dataclass(frozen=True)
class Timeline:
    """One run from its first event to its last."""

    run: str
    cluster: str
    sessions: tuple[Session, ...]
    _: KW_ONLY
    method: str | None = None
    cleaned: str | None = None  # when its backups were deleted
    rejoined: Mapping[str, str] = field(default_factory=dict)  # for a host that it left out, the run that added it

    @property
    def _last_own_session(self) -> Session | None:
        """The last session but those of `clean`, unless the journal has no other."""
        own = [each for each in self.sessions if each.command != CLEAN] or self.sessions
        return own[-1] if own else None

    @property
    def result(self) -> str:
        """The outcome for the cluster, which `clean` does not change."""
        return self._last_own_session.outcome_text if self._last_own_session else self.outcome

    @property
    def outcome(self) -> str:
        """The outcome of the last session."""
        return self.sessions[-1].outcome_text if self.sessions else _("nothing is recorded")

    @property
    def member_shortfall_text(self) -> str:
        """`(1 of 3 members)` if the run ended without some of the hosts; else empty."""
        report = self._last_own_session.report if self._last_own_session else {}
        members, total = count_actual_and_expected(report) or (0, 0)
        return format_member_shortfall(members, total - members)


def build_restore_rows(story: Timeline) -> list[tuple[str, str]]:
    """Return the summary of a restore as (title, text) pairs; nothing for any other run."""
    run = {key: value for session in story.sessions for key, value in session.restore.items()}
    if not run:
        return []
    taken = _(", taken {time}", time=format_utc_timestamp(run["taken"])) if run.get("taken") else ""
    rows = [
        (_("snapshot"), format_text("{}{}", run["snapshot"], taken)),
        (_("what may be lost"), _("all writes after revision {revision}", revision=run.get("revision"))),
    ]
    if run.get("seconds_to_writable") is not None:
        rows.append((_("writable"), _("{seconds:,.0f} s after the confirmation", seconds=run["seconds_to_writable"])))
    if run.get("revision_after"):
        rows.append(("revision", str(run["revision_after"]) + _(", raised by {bump:,}", bump=run.get("bump") or 0)))
    if run.get("hash_equal"):
        rows.append((_("content"), _("the same on all members, by its hash")))
    return rows


def build_timeline(run: str, cluster: str, events: Sequence[Mapping[str, Any]]) -> Timeline:
    """Build the timeline of these events. Events before the first `begin` form a session of their own."""
    sessions: list[list[Mapping[str, Any]]] = []
    for event in events:
        if event.get("event") == "begin" or not sessions:
            sessions.append([])
        sessions[-1].append(event)
    parsed = tuple(_parse_session(part) for part in sessions)
    return Timeline(run, cluster, parsed, method=find_method(events), cleaned=find_cleaning_time(events))


def _parse_session(events: list[Mapping[str, Any]]) -> Session:
    first = events[0]
    begun: Mapping[str, Any] = first if first.get("event") == "begin" else {}
    end: Mapping[str, Any] = next((event for event in reversed(events) if event.get("event") == "end"), {})
    report = end.get("report") or {}
    return Session(
        begun=_str_or_empty(first.get("at")),
        command=_str_or_empty(begun.get("command")),
        survivor=begun.get("survivor"),
        dead=tuple(begun.get("dead") or ()),
        acts=tuple(_parse_step_records(events)),
        ended=end.get("at"),
        outcome=end.get("outcome"),
        error=end.get("error"),
        diagnosis=begun.get("diagnosis") or {},
        plan=begun.get("plan") or {},
        report=report,
        losses=begun.get("losses") or {},
        restore={**begun, **end} if begun.get("snapshot") else {},
        operator=_str_or_empty(begun.get(OPERATOR)),
        checks=tuple(report.get("checks") or end.get("checks") or ()),
    )


def _parse_step_records(events: Iterable[Mapping[str, Any]]) -> list[StepRecord]:
    done: list[StepRecord] = []
    open_: list[int] = []
    stage = ""
    for event in events:
        kind = event.get("event")
        if kind == "stage":
            stage = _str_or_empty(event.get("title"))
        elif kind == "intent":
            open_.append(len(done))
            done.append(
                StepRecord(
                    _str_or_empty(event.get("at")),
                    stage,
                    _str_or_empty(event.get("step")),
                    _str_or_empty(event.get("node")),
                )
            )
        elif kind in ("command", "unknown", "result"):
            place = _find_open_step(event, {number: done[number] for number in open_})
            if place is None:
                continue
            done[place] = _apply_event(done[place], event)
            if kind == "result":
                open_.remove(place)
                if place + 1 in open_ and done[place + 1].node == done[place].node:
                    done[place] = replace(done[place], with_next=True)
    return done


def _find_open_step(event: Mapping[str, Any], open_: Mapping[int, StepRecord]) -> int | None:
    """Return the index of the open step that an event belongs to. A batch can have several open steps on one node."""
    of_node = [number for number, act in open_.items() if act.node == event.get("node")]
    named = [number for number in of_node if open_[number].step == event.get("step")]
    # A request that a step sends to the leader is journalled under the leader's name.
    return next(iter([*named, *of_node, *(open_ if len(open_) == 1 else ())]), None)


def _apply_event(act: StepRecord, event: Mapping[str, Any]) -> StepRecord:
    if event.get("event") == "command":
        return replace(act, commands=(*act.commands, _str_or_empty(event.get("shown"))))
    if event.get("event") == "unknown":
        return replace(act, doubts=(*act.doubts, _str_or_empty(event.get("error"))))
    return replace(
        act,
        seconds=float(event.get("seconds") or 0.0),
        detail=_str_or_empty(event.get("detail")),
        error=event.get("error"),
    )


def _str_or_empty(value: Any) -> str:
    return "" if value is None else str(value)


def timeline_document(story: Timeline) -> dict[str, Any]:
    """Return the document of `report RUN --json`."""
    return {
        "schema": 1,
        "run": story.run,
        "cluster": story.cluster,
        "outcome": story.outcome,
        "result": story.result,
        "method": story.method,
        "cleaned": story.cleaned,
        "sessions": [
            {
                "begun": session.begun,
                "ended": session.ended,
                "command": session.command,
                "outcome": session.outcome,
                "error": session.error,
                "survivor": session.survivor,
                "dead": list(session.dead),
                "diagnosis": dict(session.diagnosis) or None,
                "plan": dict(session.plan) or None,
                "report": dict(session.report) or None,
                **({"losses": dict(session.losses)} if session.losses else {}),
                "steps": [
                    {
                        "at": act.at,
                        "stage": act.stage,
                        "step": act.step,
                        "node": act.node,
                        "seconds": act.seconds,
                        "detail": act.detail,
                        "error": act.error,
                        "ended": act.has_result,
                        "commands": list(act.commands),
                        "outcome_unknown": list(act.doubts),
                    }
                    for act in session.acts
                ],
            }
            for session in story.sessions
        ],
    }
