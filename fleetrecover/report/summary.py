"""Summarize a run for the HTML and Markdown reports: data loss, downtime, the survivor and the backups."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from fleetrecover.language import _, format_text, join_text
from fleetrecover.report.timeline import Session, Timeline, build_restore_rows
from fleetrecover.survivor.choice import CONDITION
from fleetrecover.survivor.loss import LossWindow

KEEPING = ("KeepData", "KeepElsewhere", "Fence")
"""The steps whose result names a backup."""


def parse_event_time(text: str | None) -> datetime | None:
    """Parse an event's time; None if it is missing or invalid."""
    try:
        found = datetime.fromisoformat((text or "").replace("Z", "+00:00"))
    except ValueError:
        return None
    return found if found.tzinfo is not None else found.replace(tzinfo=UTC)


def build_run_summary(story: Timeline) -> list[tuple[str, str]]:
    """Return (title, text) pairs, omitting those for which the journal has no data."""
    first = next((each for each in story.sessions if each.diagnosis and not each.restore), None)
    choice: Mapping[str, Any] = (first.diagnosis.get("survivor") or {}) if first is not None else {}
    rows = [
        *build_restore_rows(story),
        (_("survivor"), format_text("{}: {}", choice["name"], choice.get("why") or "") if choice.get("name") else ""),
        (_("what may be lost"), _summarize_data_loss(choice, first.diagnosis) if first is not None else ""),
        (_("downtime"), _describe_outage(story)),
        ("revision", _describe_revisions(story)),
        (_("content"), _describe_hash_agreement(story)),
    ]
    return [(title, text) for title, text in rows if text]


def _summarize_data_loss(choice: Mapping[str, Any], diagnosis: Mapping[str, Any]) -> str:
    if (window := diagnosis.get("loss_window")) is not None:
        sentence = LossWindow.from_times(window.get("start"), window.get("end")).text
        if choice.get("loses"):
            return _("{window} --survivor discards {loss}.", window=sentence, loss=choice["loses"])
        return _("{window} The data is the best available, not proven complete.", window=sentence)
    if diagnosis.get("remedy") in ("start", "repair", "finish"):
        return _("nothing: no data was reset")
    if not choice:
        return ""
    loses = [str(choice["loses"])] if choice.get("loses") else []
    if choice.get("proof") == "provably-complete" and not loses:
        read, needed = choice.get("logs_read"), choice.get("logs_needed")
        return _(
            "nothing: provably complete, {read} WALs read and {needed} needed ({condition})",
            read=read,
            needed=needed,
            condition=CONDITION,
        )
    missing = ", ".join(choice.get("missing") or ())
    statements = list(loses)
    if missing:
        statements.append(_("writes that only {missing} held", missing=missing))
    result = _(
        "best available, not proven complete: {details}",
        details=join_text("; ", statements) or _("see the reasons below"),
    )
    return join_sentences([result, *(choice.get("may_miss") or ())])


def join_sentences(texts: Iterable[str]) -> str:
    """Join the texts of a journal so that each ends with one full stop."""
    return join_text(" ", (text if str(text).endswith(".") else _("{sentence}.", sentence=text) for text in texts))


def _describe_outage(story: Timeline) -> str:
    """Describe the outage from the start of the run until the cluster was writable; empty if it had quorum."""
    for session in story.sessions:
        found = session.diagnosis.get("verdict")
        begun = parse_event_time(session.begun)
        if begun is None or found != "quorum-lost":
            continue
        writable = next((end for each in story.sessions if (end := _find_writable_time(each)) is not None), None)
        since = _("at {time}, when the run began, the cluster was down", time=_format_utc_clock(begun))
        if writable is None:
            return _("{since}; the journal does not show it writable again", since=since)
        return _(
            "{since}; writable again at {time}, {writable:,.0f} s later",
            since=since,
            time=_format_utc_clock(writable),
            writable=(writable - begun).total_seconds(),
        )
    return ""


def _find_writable_time(session: Session) -> datetime | None:
    if session.command == "fab start" and session.diagnosis.get("verdict") == "quorum-lost":
        return _find_manual_start_time(session)
    begun, after = parse_event_time(session.begun), (session.report or session.restore).get("seconds_to_writable")
    return begun + timedelta(seconds=float(after)) if begun is not None and isinstance(after, int | float) else None


def _find_manual_start_time(session: Session) -> datetime | None:
    """Return when `fab start`, which writes no report, saw a leader or a healthy survivor."""
    waits = [act for act in session.acts if act.step == "AwaitQuorum"]
    starts = [
        act for act in session.acts if act.step in ("StartOriginal", "StartRebuilt") and act.node == session.survivor
    ]
    for act in waits or starts:
        if act.seconds is not None and act.error is None and (begun := parse_event_time(act.at)) is not None:
            return begun + timedelta(seconds=act.seconds)
    return None


def _format_utc_clock(when: datetime) -> str:
    return when.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def _describe_revisions(story: Timeline) -> str:
    report = _last_report(story)
    before, after = report.get("revision_before"), report.get("revision_after")
    if after is None:
        return ""
    if len(story.sessions) > 1:  # the last session began on data that the run had already changed
        before = _revision_at_start(story.sessions[0].diagnosis)
    bump = (report.get("revision") or {}).get("bump")
    return (
        f"{after}"
        + (_(", before {before}", before=before) if before is not None else "")
        + (_(", raised by {bump:,}", bump=bump) if bump else "")
    )


def _revision_at_start(diagnosis: Mapping[str, Any]) -> int | None:
    """Return the highest revision in a diagnosis, or the survivor's if the operator gave up the others."""
    choice = diagnosis.get("survivor") or {}
    nodes = [node for node in diagnosis.get("nodes") or () if not choice.get("loses") or node["name"] == choice["name"]]
    return max((node["revision"] for node in nodes if node.get("revision") is not None), default=None)


def _describe_hash_agreement(story: Timeline) -> str:
    equal = _last_report(story).get("hash_equal")
    if equal is None or len(_last_report(story).get("members") or ()) == 1:
        return ""
    return _("the same on all members, by its hash") if equal else _("NOT the same on all members")


def _last_report(story: Timeline) -> Mapping[str, Any]:
    return next((each.report for each in reversed(story.sessions) if each.report), {})


def list_remaining_backups(story: Timeline) -> list[tuple[str, str]]:
    """Return (node, backup) pairs for the data and containers that remain; empty after an undo or clean."""
    if story.result == "undone" or story.cleaned:
        return []
    data: list[tuple[str, str]] = []
    fenced: dict[str, set[str]] = {}
    for session in story.sessions:
        for act in session.acts:
            if not act.has_result or act.error is not None or not act.detail:
                continue
            if act.step == "Fence":
                fenced.setdefault(act.node, set()).update(act.detail.split(", "))
            elif act.step == "StartOriginal":
                fenced[act.node] = _list_still_fenced(fenced.get(act.node, set()), act.detail.partition(",")[0])
            elif act.step in KEEPING:
                data.append((act.node, act.detail))
    containers = [(node, ", ".join(sorted(names))) for node, names in fenced.items() if names]
    return list(dict.fromkeys(containers + data))


def _list_still_fenced(names: set[str], started: str) -> set[str]:
    """Return a node's fenced containers without the one that was renamed to `started`, and is no backup any more."""
    if len(names) == 1:
        return set()
    return {name for name in names if not name.startswith(f"{started}.")}


def list_members_before_after(story: Timeline) -> tuple[list[tuple[str, str, bool]], list[tuple[str, str, bool]]]:
    """Return the nodes before and after the run, each as (name, state, whether that state is good)."""
    first = next((each for each in story.sessions if each.diagnosis), None)
    nodes = (first.diagnosis.get("nodes") or ()) if first is not None else ()
    report = _last_report(story)
    voters = [str(name) for name in report.get("members") or ()]
    without_data = find_hosts_without_data(first.diagnosis) if first is not None else set()
    before = [(str(node.get("name")), *_describe_node_state(node, without_data)) for node in nodes]
    after = []
    for name in dict.fromkeys([*(name for name, *__ in before), *voters]) if voters else ():
        absent = _("rejoined later") if name in story.rejoined else _("no member")
        after.append((name, _("voter") if name in voters else absent, name in voters))
    return before, after


def find_hosts_without_data(diagnosis: Mapping[str, Any]) -> set[str]:
    """Return the hosts of a journal's diagnosis that had none of the cluster's data.

    A wiped member that has started again has a WAL, but only that of a new member.
    """
    hosts = {each.get("node") for each in diagnosis.get("findings") or () if each.get("code") == "newborn"}
    for node in diagnosis.get("nodes") or ():
        is_seen = node.get("reachable") and not node.get("error") and not (node.get("etcd") or {}).get("version")
        if is_seen and not node.get("log") and (node.get("revision") or 0) <= 1:
            hosts.add(node.get("name"))
    return hosts


def _describe_node_state(node: Mapping[str, Any], without_data: set[str]) -> tuple[str, bool]:
    etcd = node.get("etcd") or {}
    if not node.get("reachable"):
        return _("unreachable"), False
    if node.get("name") in without_data:
        return _("no data"), False
    if etcd.get("healthy"):
        return _("healthy"), True
    if etcd.get("version"):
        return _("no leader"), False
    return (_("unknown") if node.get("error") else _("stopped, has data"), False)
