"""`support RUN`: bundle a run's journal, report and diagnosis for a support request, with names redacted.

The archive (tar.gz, 0600) has `journal.jsonl`, `report.json`, `report.html` and `diagnosis.json`. It is built from the
workstation's journal, which never contains secrets, and no node is queried. A trace is added as `trace.jsonl`.
"""

import gzip
import io
import re
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from fleetrecover import __version__
from fleetrecover.errors import InputError
from fleetrecover.language import Ours, _
from fleetrecover.records.journal import OPERATOR, read_events
from fleetrecover.records.redact import Redactor, iter_strings, map_strings, without_object_names
from fleetrecover.report import timeline
from fleetrecover.report.html import render_html
from fleetrecover.util.text import dump_safe_json

ABOUT = """What one run of fleetrecover did, from its journal. The names of hosts, members and the cluster are replaced
consistently, and so are addresses. Paths, versions, times and ids are unchanged.
"""
_ABOUT_TRACE = """trace.jsonl has what was asked of each node and what came back. Host names and addresses are replaced where they
were recognized. User names, paths and banners are unchanged, so read it before you pass it on.
"""
_NAME_IN_TEXT = re.compile(
    r'(?:hostname=|--name[= ]|"(?:name|host|survivor)": ?"|https?://|Connecting to |^gateway )(\w[\w.-]*)'
)


def build_support_files(journal: Path | None, *, trace: Path | None = None) -> dict[str, str]:
    """Return the archive's redacted files by name. Raises InputError if the journal or the trace cannot be read."""
    events = without_object_names(read_events(journal)) if journal else []
    for event in events:
        event.pop(OPERATOR, None)
    traced = _read_trace(trace) if trace else []
    clusters = [journal.parent.name] if journal else []
    clusters += [str(event["cluster"]) for event in traced if "cluster" in event]
    names = [name for text in iter_strings(traced) for name in _NAME_IN_TEXT.findall(text)]
    # One redactor for both, so that a host has the same placeholder in each file.
    redactor = Redactor.from_documents(next(iter(clusters), "cluster"), [events, traced, {"name": names + clusters}])
    about = ""
    files: dict[str, str] = {}
    if journal:
        about += ABOUT
        files |= _build_run_files(journal, events, redactor)
    if trace:
        about += _ABOUT_TRACE
        files["trace.jsonl"] = "".join(f"{dump_safe_json(_redact_event(event, redactor))}\n" for event in traced)
    return {"README": f"{about}Made by fleetrecover {__version__}.\n", **files}


def _read_trace(path: Path) -> list[dict[str, Any]]:
    events = read_events(path)
    # Any other file may hold secrets.
    if not events or events[0].get("event") != "begin":
        hint = _("write one with `{command}`", command=Ours(("diagnose", "--trace", "FILE")))
        raise InputError(_("{path} is not a trace", path=path), hint=hint)
    return events


def _redact_event(event: dict[str, Any], redactor: Redactor) -> dict[str, Any]:
    return {key: map_strings(value, redactor) for key, value in event.items()}


def _build_run_files(journal: Path, events: list[dict[str, Any]], redactor: Redactor) -> dict[str, str]:
    shown: list[dict[str, Any]] = map_strings(events, redactor)
    story = timeline.build_timeline(journal.stem, redactor(journal.parent.name), shown)
    diagnosis = next((event["diagnosis"] for event in reversed(shown) if "diagnosis" in event), None)
    return {
        "journal.jsonl": "".join(f"{dump_safe_json(event)}\n" for event in shown),
        "report.json": dump_safe_json(timeline.timeline_document(story), indent=2) + "\n",
        "report.html": render_html(story),
        "diagnosis.json": dump_safe_json(diagnosis, indent=2) + "\n",
    }


def pack_support_archive(run: str, files: Mapping[str, str]) -> bytes:
    """Return the archive, with all files in a directory named after the run. The output is reproducible."""
    out = io.BytesIO()
    with (
        gzip.GzipFile(fileobj=out, mode="wb", mtime=0) as zipped,
        tarfile.open(fileobj=zipped, mode="w", format=tarfile.PAX_FORMAT) as archive,
    ):
        for name, text in files.items():
            data = text.encode("utf-8")
            entry = tarfile.TarInfo(f"fleetrecover-{run}/{name}")
            entry.size, entry.mode = len(data), 0o600
            archive.addfile(entry, io.BytesIO(data))
    return out.getvalue()
