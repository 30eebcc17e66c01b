"""The journal of a run's intents and results: one JSON object per line, appended and fsynced.

It is a record, not a source of truth: a rerun surveys the nodes. Files have mode 0600, in a 0700 directory:
`$FLEETRECOVER_STATE`, else `$XDG_STATE_HOME/fleetrecover`, else `~/.local/state/fleetrecover`. Commands are recorded in
their display form, with secrets masked.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from threading import Lock
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.language.stored import extract_templates, restore_messages
from fleetrecover.util.clock import utc_now_iso
from fleetrecover.util.documents import OverLimit, parse_json
from fleetrecover.util.files import is_directory, read_bytes
from fleetrecover.util.run_names import match_run_id
from fleetrecover.util.secrets import redact_secrets
from fleetrecover.util.text import dump_safe_json

TEMPLATES = "templates"
"""The optional key of an event that lets `report` translate its messages. `read_events` does not return it."""
OPERATOR = "operator"
"""The optional key of a `begin` event that says who ran the command. A support archive leaves it out."""
CONTINUES = "continues"
"""The optional key of a `begin` event that names the run whose command has started this one, and whose journal has its steps."""
CLEAN = "clean"
"""The command that deletes a run's backups, and appends a session to its journal."""


def state_directory() -> Path:
    """Return the directory in which this workstation stores its journals."""
    configured = os.environ.get("FLEETRECOVER_STATE")
    if configured:
        return Path(configured)
    base = os.environ.get("XDG_STATE_HOME")
    return (Path(base) if base else Path.home() / ".local" / "state") / "fleetrecover"


def create_cluster_directory(directory: Path) -> None:
    """Create a cluster's directory in the state directory, for its owner alone. Raises OSError."""
    for level in (directory.parent, directory):
        # `parents=True` ignores `mode` for the parents, so create each level explicitly.
        level.mkdir(parents=True, exist_ok=True, mode=0o700)
    directory.chmod(0o700)


class Journal:
    """Append to one run's file. Thread-safe; every line is on the disk before `write` returns."""

    def __init__(self, path: Path, run: str) -> None:
        self.path = path
        self.run = run
        self._lock = Lock()
        create_cluster_directory(path.parent)
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        os.fchmod(self._fd, 0o600)

    @classmethod
    def open(cls, cluster: str, run: str, directory: Path | None = None) -> Journal:
        """Open a run's journal. A resumed run appends to the same file."""
        return cls((directory or state_directory()) / cluster / f"{run}.jsonl", run)

    def write(self, event: str, **fields: Any) -> None:
        """Append one event. `fields` must be JSON-serializable."""
        fields = redact_secrets(fields)  # first, so that no template is stored of a text that had one
        templates = extract_templates(fields)
        line = dump_safe_json(
            {
                "at": utc_now_iso(),
                "run": self.run,
                "event": event,
                **fields,
                **({TEMPLATES: templates} if templates else {}),
            }
        )
        with self._lock:
            os.write(self._fd, line.encode() + b"\n")
        os.fsync(self._fd)  # outside the lock, so that the lanes of all nodes share one flush

    def close(self) -> None:
        with self._lock:
            if self._fd >= 0:
                os.close(self._fd)
                self._fd = -1


@dataclass(frozen=True)
class PastRun:
    """A run that has a journal on this workstation. `outcome` is None if it never ended.

    `result` is the last outcome but those of `clean`.
    """

    run: str
    cluster: str
    command: str
    started: str
    ended: str | None
    outcome: str | None
    survivor: str | None
    path: Path
    members: tuple[int, int] | None = None  # from the final report: (members, expected members)
    _: KW_ONLY
    result: str | None = None
    method: str | None = None
    cleaned: str | None = None  # when its backups were deleted


def read_events(path: Path, *, translatable: bool = False) -> list[dict[str, Any]]:
    """Return a journal's events, skipping a last line that a crash truncated. Raises InputError.

    With `translatable`, texts are returned as messages where the journal has their templates. Such events must not be
    redacted, because redaction does not reach the fields of a message.
    """
    events: list[dict[str, Any]] = []
    try:
        lines = read_bytes(path, bounds.SAVED_FILE).decode("utf-8", "replace").split("\n")
    except OSError as error:
        raise InputError(_("{path}: the journal cannot be read: {reason}", path=path, reason=error.strerror)) from error
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            event = parse_json(line)
        except OverLimit as error:
            raise InputError(_("{path}, line {number}: {error}", path=path, number=number, error=error)) from error
        except ValueError as error:
            if number >= len(lines) - 1:
                break
            raise InputError(
                _("{path}, line {number}: not JSON: {error}", path=path, number=number, error=error)
            ) from error
        if isinstance(event, dict):
            templates = event.pop(TEMPLATES, None)
            events.append(restore_messages(event, templates) if templates and translatable else event)
    return events


def read_past_runs(directory: Path | None = None) -> Iterator[PastRun]:
    """Yield every run on this workstation, oldest first."""
    for path in _list_journals(directory or state_directory()):
        yield summarize_journal(path)


def _list_journals(root: Path) -> list[Path]:
    """Return the journals of all clusters, oldest first. Raises OSError if there are none, and a directory cannot be listed."""
    if not is_directory(root):
        return []
    journals: list[Path] = []
    denied = None
    for cluster in filter(is_directory, root.iterdir()):
        try:
            journals += (path for path in cluster.iterdir() if path.suffix == ".jsonl")
        except OSError as error:  # one such as lost+found must not hide the others
            denied = error
    if denied is not None and not journals:
        raise denied
    return sorted(journals, key=lambda path: path.name)


def read_highest_journaled_revision(cluster: str, current: str | None = None) -> int:
    """Return the highest revision that runs other than `current` may have given to a cluster's clients; 0 if none has."""
    highest = 0
    for path in sorted((state_directory() / cluster).glob("*.jsonl")):
        if path.stem == current:
            continue
        try:
            events = read_events(path)
        except InputError:
            continue  # a damaged journal must not block a recovery; `runs` reports it
        bump = 0
        for event in events:
            # A restore stores these values in the event, and a recovery in its plan and its report.
            if event.get("event") == "begin":
                bump = _int_at_path(event, "bump") or _int_at_path(event, "plan", "revision", "bump")
                highest = max(highest, _int_at_path(event, "revision") + bump)
            after = _int_at_path(event, "revision_after") or _int_at_path(event, "report", "revision_after")
            highest = max(highest, after)
            # A bump ends below the earlier ones only if the operator chose its amount. That choice stands.
            if bump and after and event.get("outcome") in ("recovered", "restored"):
                highest = after
    return highest


def _int_at_path(document: Any, *keys: str) -> int:
    """Return the integer at this path in a document; 0 if there is none."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document if isinstance(document, int) else 0


def runs_document(runs: Iterable[PastRun]) -> dict[str, Any]:
    names = ("run", "cluster", "command", "started", "ended", "outcome", "survivor", "result", "method", "cleaned")
    return {"schema": 1, "runs": [{name: getattr(run, name) for name in names} for run in runs]}


def find_journal_path(run: str, directory: Path | None = None) -> Path:
    """Return the journal path for a run id, or for a unique prefix or suffix of it. Raises InputError."""
    paths = {path.stem: path for path in _list_journals(directory or state_directory())}
    path = paths[match_run_id(run, paths, where="on this workstation")]
    return paths.get(_read_first_run_id(path), path)


def list_continuation_runs(cluster: str, run: str) -> list[str]:
    """Return the runs that a run's command has started after it, latest first.

    A command starts another run to rebuild the cluster without a host that has failed.
    """
    journals = sorted((state_directory() / cluster).glob("*.jsonl"), reverse=True)
    return [path.stem for path in journals if path.stem != run and _read_first_run_id(path) == run]


def find_original_run(cluster: str, run: str) -> str:
    """Return the run that this one continues, or else this one."""
    return _read_first_run_id(state_directory() / cluster / f"{run}.jsonl")


def _read_first_run_id(journal: Path) -> str:
    """Return the run with which a journal's command began. That is another one if the command fell back after a failure."""
    try:
        events = read_events(journal)
    except InputError:
        return journal.stem  # a missing or damaged journal must not block an undo; `runs` reports the damage
    return next((str(event[CONTINUES]) for event in events if CONTINUES in event), journal.stem)


def summarize_journal(path: Path) -> PastRun:
    events = read_events(path)
    begun: Mapping[str, Any] = next((event for event in events if event.get("event") == "begin"), {})
    ended: Mapping[str, Any] = next((event for event in reversed(events) if event.get("event") == "end"), {})
    own = _find_last_own_end(events)
    return PastRun(
        run=path.stem,
        cluster=path.parent.name,
        command=str(begun.get("command", "")),
        started=str(events[0].get("at", "")) if events else "",
        ended=ended.get("at"),
        outcome=ended.get("outcome"),
        survivor=begun.get("survivor"),
        path=path,
        members=count_actual_and_expected(own.get("report")),
        result=own.get("outcome"),
        method=find_method(events),
        cleaned=find_cleaning_time(events),
    )


def _find_last_own_end(events: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
    """Return the last `end` event but those of `clean`, unless the journal has only that command."""
    ends, commands = [], []
    for event in events:
        if event.get("event") == "begin":
            commands.append(event.get("command"))
        elif event.get("event") == "end" and (commands[-1:] != [CLEAN] or commands[0] == CLEAN):
            ends.append(event)
    return ends[-1] if ends else {}


def find_method(events: Sequence[Mapping[str, Any]]) -> str | None:
    """Return how a run recovered the cluster: reseed, reset, restore, start or repair. A run can change its method."""
    documents = [event.get("report") or event.get("plan") for event in events]
    methods = [each["method"] for each in documents if isinstance(each, dict) and each.get("method")]
    # A session that resumes the run only finishes what the first one began.
    return methods[-1] if methods else next((event["remedy"] for event in events if event.get("remedy")), None)


def find_cleaning_time(events: Sequence[Mapping[str, Any]]) -> str | None:
    return next((event.get("at") for event in reversed(events) if event.get("outcome") == "cleaned"), None)


def find_runs_that_added_hosts(journal: Path) -> dict[str, str]:
    """Return, for each host that a run ended without, the first later run of its cluster that ended with it."""
    added: dict[str, str] = {}
    __, absent = _split_hosts(_find_last_own_end(read_events(journal)).get("report"))
    for path in sorted(journal.parent.glob("*.jsonl")):
        if path.name <= journal.name or absent <= added.keys():
            continue
        try:
            present, __ = _split_hosts(_find_last_own_end(read_events(path)).get("report"))
        except InputError:
            continue  # a damaged journal must not block another run's report; `runs` reports it
        added |= dict.fromkeys(sorted((absent & present) - added.keys()), path.stem)
    return added


def count_actual_and_expected(report: Any) -> tuple[int, int] | None:
    """Return (voters that were not left out, expected members), or None if the report has no member list.

    A host that was left out can still be a voter:

    >>> count_actual_and_expected({"members": ["a", "b", "c"], "missing": [], "left_out": {"c": "its key is empty"}})
    (2, 3)
    >>> count_actual_and_expected({"members": ["a", "b"], "missing": ["c"], "left_out": {"c": "declared dead"}})
    (2, 3)
    """
    if not isinstance(report, dict) or not isinstance(report.get("members"), list):
        return None
    present, absent = _split_hosts(report)
    return len(present), len(present | absent)


def _split_hosts(report: Any) -> tuple[set[str], set[str]]:
    """Return a report's voters that were not left out, and the hosts that the run ended without."""
    if not isinstance(report, dict):
        return set(), set()
    absent = _to_name_set(report.get("missing")) | _to_name_set(report.get("left_out"))
    return _to_name_set(report.get("members")) - absent, absent


def _to_name_set(listed: Any) -> set[str]:
    return set(map(str, listed)) if isinstance(listed, list | dict) else set()
