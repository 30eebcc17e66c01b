"""Machine-readable progress: one JSON object per line, to a file (`--log`) or an open descriptor (`--events`).

Each object has `schema`, `at` (ISO 8601, UTC) and `event`; docs/schema/event.json has the rest. A reader must never
delay a recovery: one that is closed, full or has not read for a second is dropped with a message.
"""

import os
import select
import stat
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from fleetrecover import limits
from fleetrecover.errors import InputError, UsageError
from fleetrecover.language import _
from fleetrecover.util.secrets import redact_secrets
from fleetrecover.util.text import dump_safe_json
lazy from fleetrecover.apply.events import Events
lazy from fleetrecover.records.documents import step_result_document
lazy from fleetrecover.records.results import StepResult
lazy from fleetrecover.steps import Stage, Step
lazy from fleetrecover.util.clock import utc_now_iso

SCHEMA = 1


class Lines:
    """The destinations of events. Thread-safe. `complain` is called when a destination is dropped."""

    def __init__(self, complain: Callable[[str], None]) -> None:
        self._complain = complain
        self._targets: dict[int, str] = {}
        self._lock = threading.Lock()

    @property
    def has_destination(self) -> bool:
        return bool(self._targets)

    def add_file(self, path: Path, *, option: str = "--log", private: bool = False) -> None:
        """Append to a file, which is created with mode 0600. With `private`, an existing one gets it too. Raises InputError."""
        try:
            fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
            if private and stat.S_ISREG(os.fstat(fd).st_mode):
                os.fchmod(fd, 0o600)
        except OSError as error:
            raise InputError(f"{option} {path}: {error.strerror}", hint=_("name a file that you may write")) from error
        self._targets[fd] = f"{option} {path}"

    def add_descriptor(self, fd: int) -> None:
        """Write to an inherited descriptor, which is made non-blocking. Raises UsageError."""
        hint = _("open one for it: fleetrecover --events 3 … 3>events.jsonl")
        if fd < 3:
            raise UsageError(_("--events {fd}: that descriptor is used for normal output", fd=fd), hint=hint)
        try:
            os.write(fd, b"")
            os.set_blocking(fd, False)
        except OSError as error:
            raise UsageError(f"--events {fd}: {error.strerror}", hint=hint) from error
        os.set_inheritable(fd, False)
        self._targets[fd] = f"--events {fd}"

    def write(self, event: str, **fields: Any) -> None:
        """Write one event. `fields` must be JSON-serializable."""
        if not self._targets:
            return
        line = (
            dump_safe_json({"schema": SCHEMA, "at": utc_now_iso(), "event": event, **redact_secrets(fields)}).encode()
            + b"\n"
        )
        lost: list[str] = []
        with self._lock:
            for fd, name in tuple(self._targets.items()):
                problem = _write_with_timeout(fd, line)
                if problem:
                    del self._targets[fd]
                    os.close(fd)
                    lost.append(_("{name}: {problem}; nothing more is written there", name=name, problem=problem))
        for each in lost:
            self._complain(each)

    def close(self) -> None:
        with self._lock:
            for fd in self._targets:
                os.close(fd)
            self._targets.clear()


def _write_with_timeout(fd: int, data: bytes) -> str:
    """Write all of the data. Return the error as text, or "" on success."""
    deadline = time.monotonic() + limits.READER
    while data:
        try:
            data = data[os.write(fd, data) :]
        except BlockingIOError:
            left = deadline - time.monotonic()
            if left <= 0 or not select.select([], [fd], [], left)[1]:
                return _("nobody reads it")
        except OSError as error:
            return error.strerror or _("cannot be written")
    return ""


class LinedEvents:
    """Forwards events to another receiver, and also writes them as JSON lines."""

    def __init__(self, onlooker: Events, lines: Lines) -> None:
        self._onlooker, self._lines = onlooker, lines

    def stage_begins(self, stage: Stage) -> None:
        """Write and forward the start of a stage."""
        self._lines.write("stage", name=stage.name, title=stage.title)
        self._onlooker.stage_begins(stage)

    def step_begins(self, step: Step) -> None:
        """Write and forward the start of a step."""
        self._lines.write("step-begin", run=step.paths.run, node=step.node, step=step.code)
        self._onlooker.step_begins(step)

    def step_ends(self, step: Step, outcome: StepResult) -> None:
        """Write and forward the result of a step."""
        self._lines.write("step-end", **(step_result_document(outcome) | {"run": step.paths.run}))
        self._onlooker.step_ends(step, outcome)

    def note(self, message: str) -> None:
        """Write and forward a message."""
        self._lines.write("note", text=message)
        self._onlooker.note(message)

    def moved(self, what: str, done: int, *, ended: bool = False) -> None:
        """Forward a transfer's progress, and write a line when it ends."""
        if ended:
            self._lines.write("moved", what=what, bytes=done)
        self._onlooker.moved(what, done, ended=ended)
