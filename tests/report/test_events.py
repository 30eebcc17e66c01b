"""Events for programs: a line each, as they happen; and no reader can hold up what is done."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cli import root
from fleetrecover.errors import InputError, UsageError
from fleetrecover.report.events import Lines

NOBODY = 'cluster = "prod"\n[ssh]\nknown_hosts = "k"\nconnect_timeout = 1\n[[hosts]]\nname = "a"\naddress = "127.0.0.1"\nport=1\n'


def told(text: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in text.splitlines()]


def test_the_log_file_and_event_stream_get_the_same_events(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hosts.toml").write_text(NOBODY)
    (tmp_path / "k").touch()
    reader, writer = os.pipe()
    assert root.run_command_line(["recover", "--log", "log.jsonl", "--yes", "prod", f"--events={writer}"]) == 12
    events = told((tmp_path / "log.jsonl").read_text())
    assert (tmp_path / "log.jsonl").stat().st_mode & 0o777 == 0o600
    assert [events[0]["event"], events[0]["command"]] == ["begin", "recover"]
    assert [each["event"] for each in events[-2:]] == ["error", "end"]
    assert events[-1]["exit_code"] == events[-2]["exit_code"] == 12
    assert {each["schema"] for each in events} == {1}
    with os.fdopen(reader) as stream:
        assert told(stream.read()) == events
    assert root.run_command_line(["recover", "--log", "log.jsonl", "--yes", "prod"]) == 12
    assert len(told((tmp_path / "log.jsonl").read_text())) == 2 * len(events), "a log is added to"


def test_a_blocked_or_closed_event_reader_is_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("fleetrecover.limits.READER", 0.01)
    said: list[str] = []
    lines = Lines(said.append)
    reader, full = os.pipe()
    gone, closed = os.pipe()
    os.close(gone)
    lines.add_descriptor(full)
    lines.add_descriptor(closed)
    for _ in range(40):
        lines.write("note", text="x" * 4000)
    assert [each.partition(": ")[2] for each in said] == [
        "Broken pipe; nothing more is written there",
        "nobody reads it; nothing more is written there",
    ]
    os.close(reader)


def test_an_unwritable_log_or_event_destination_is_refused(tmp_path: Path) -> None:
    lines = Lines(lambda _: None)
    with pytest.raises(UsageError, match="--events 1"):
        lines.add_descriptor(1)
    with pytest.raises(UsageError, match="--events 999: Bad file"):
        lines.add_descriptor(999)
    with pytest.raises(InputError, match="--log"):
        lines.add_file(tmp_path)


def test_log_and_events_options_may_follow_the_command() -> None:
    words = root.hoist_global_options(["undo", "r1", "--log", "x", "--events=3"])
    assert words == ["--log", "x", "--events=3", "undo", "r1"]
    assert root.find_command_name(words) == "undo"
