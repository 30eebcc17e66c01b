"""What the HTML and Markdown reports say about one session: who ran it, and the state that it found."""

from collections.abc import Mapping
from typing import Any

from fleetrecover.language import _, code_to_message, format_text, join_text
from fleetrecover.report.outcomes import format_check_status, format_outcome
from fleetrecover.report.summary import join_sentences
from fleetrecover.report.timeline import Session

NODE_COLUMNS = (_("node"), _("reached"), _("container"), "etcd", _("WAL: term, index (commit)"), "revision")
FINDING_COLUMNS = ("", _("node"), _("finding"), _("what to do"))
CHECK_COLUMNS = ("", _("check"), _("result"))


def format_session_command(session: Session) -> str:
    if not session.command:
        return _("Incomplete session")
    return session.command if session.command.startswith("fab ") else f"fleetrecover {session.command}"


def build_session_rows(session: Session) -> list[tuple[str, str]]:
    """Return (title, text) pairs. A text is empty if the journal has no data for it."""
    return [
        (_("operator"), session.operator),
        (_("started"), session.begun),
        (_("ended"), session.ended or session.outcome_text),
        (_("outcome"), format_outcome(session.outcome or "")),
        (_("declared dead"), ", ".join(session.dead)),
        (_("survivor"), session.survivor or ""),
        (_("error"), session.error or ""),
        *_build_result_rows(session.report),
    ]


def _build_result_rows(report: Mapping[str, Any]) -> list[tuple[str, str]]:
    if not report:
        return []
    named = {
        "revision_before": _("revision before"),
        "revision_after": _("revision after"),
        "seconds_to_writable": _("seconds until writable"),
        "seconds_to_whole": _("seconds until complete"),
        "hash_equal": _("equal hash on all members"),
    }
    if len(report.get("members") or ()) == 1:  # there was nothing to compare
        del named["hash_equal"]
    words = {True: _("yes"), False: _("no")}
    rows = [(title, report[key]) for key, title in named.items() if report.get(key) is not None]
    rows = [(title, words[value] if isinstance(value, bool) else str(value)) for title, value in rows]
    return rows + [(_("left out: {name}", name=name), str(why)) for name, why in (report.get("left_out") or {}).items()]


def describe_verdict(diagnosis: Mapping[str, Any]) -> str:
    return format_text("{}: {}", code_to_message(diagnosis.get("verdict")), diagnosis.get("why"))


def build_survivor_rows(session: Session) -> list[tuple[str, str]]:
    """Return (title, text) pairs on the choice of the survivor. A restore has none."""
    choice = session.diagnosis.get("survivor")
    if not choice or session.restore:
        return []
    read, needed = choice.get("logs_read"), choice.get("logs_needed")
    return [
        (_("survivor"), choice.get("name")),
        (_("why"), choice.get("why")),
        (_("proof"), choice.get("proof")),
        (_("WALs read"), _("{logs_read} of {logs_needed} needed", logs_read=read, logs_needed=needed)),
        (_("WALs missing"), ", ".join(choice.get("missing") or ())),
        (_("may be missing"), join_sentences(choice.get("may_miss") or ())),
        (_("reasons"), join_text("; ", choice.get("doubts") or ())),
        (_("what this choice loses"), choice.get("loses") or ""),
    ]


def build_node_rows(diagnosis: Mapping[str, Any]) -> list[tuple[str, ...]]:
    return [_build_node_cells(node) for node in diagnosis.get("nodes") or ()]


def _build_node_cells(node: Mapping[str, Any]) -> tuple[str, ...]:
    container, etcd, log = node.get("container") or {}, node.get("etcd") or {}, node.get("log") or {}
    is_seen = bool(node.get("reachable")) and not node.get("error")
    no_container = _("none") if is_seen else _("unknown")
    return (
        str(node.get("name")),
        _("yes") if node.get("reachable") else _("no: {error}", error=node.get("error")),
        f"{container.get('name')}: {container.get('state')}" if container else no_container,
        _format_etcd_cell(etcd, container, is_seen=is_seen),
        f"{log.get('term')}, {log.get('index')} ({log.get('commit')})" if log else str(node.get("log_error") or ""),
        str(node.get("revision") if node.get("revision") is not None else ""),
    )


def _format_etcd_cell(etcd: Mapping[str, Any], container: Mapping[str, Any], *, is_seen: bool) -> str:
    if etcd.get("version") and etcd.get("healthy"):
        return _("{etcd}, healthy", etcd=etcd["version"])
    if etcd.get("version"):
        return _("{version}, no leader", version=etcd["version"])
    if not is_seen:
        return _("unknown")
    return _("not responding") if container.get("state") == "running" else _("not running")


def build_finding_rows(diagnosis: Mapping[str, Any]) -> list[tuple[str, ...]]:
    keys = ("severity", "node", "message", "advice")
    return [tuple(finding.get(key) or "" for key in keys) for finding in diagnosis.get("findings") or ()]


def build_check_rows(session: Session) -> list[tuple[str, ...]]:
    return [(format_check_status(check), check.get("name", ""), check.get("detail", "")) for check in session.checks]
