"""The journal of a run, told again: on the terminal, as JSON, as one HTML file."""

import json
import os
from html.parser import HTMLParser
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.cli import root
from fleetrecover.records.journal import Journal
from fleetrecover.report import markdown
from fleetrecover.report.html import render_html
from fleetrecover.report.summary import build_run_summary, list_remaining_backups
from fleetrecover.report.timeline import build_timeline, timeline_document
from tests.report.builders import KILLED, NASTY, RESUMED, begin, event


class TestTheStory:
    def test_steps_that_went_as_one_batch_have_each_their_own_result(self) -> None:
        """Both are begun before the first one's result is written down."""
        batch = [
            begin(),
            event("intent", step="BeginRun", node="etcd1"),
            event("intent", step="Fence", node="etcd1"),
            event("intent", step="Fence", node="etcd2"),
            event("command", node="etcd1", step="BeginRun", name="open-run", shown="write run.json"),
            event("command", node="etcd1", step="Fence", name="fence", shown="docker stop etcd"),
            event("result", step="BeginRun", node="etcd1", seconds=0.1, detail="r1", error=None),
            event("result", step="Fence", node="etcd1", seconds=0.4, detail="etcd.old", error=None),
        ]
        [session] = build_timeline("r1", "prod", batch).sessions
        assert [(act.step, act.node, act.seconds, act.detail, act.commands) for act in session.acts] == [
            ("BeginRun", "etcd1", 0.1, "r1", ("write run.json",)),
            ("Fence", "etcd1", 0.4, "etcd.old", ("docker stop etcd",)),
            ("Fence", "etcd2", None, "", ()),
        ]
        assert [act.own_seconds for act in session.acts] == [None, 0.4, None]

    def test_a_killed_run_and_its_resumption_are_separate_sessions(self) -> None:
        story = build_timeline("r1", "prod", [*KILLED, *RESUMED])
        killed, resumed = story.sessions
        assert killed.ended is None
        assert "process was killed" in killed.outcome_text
        assert killed.dead == ("etcd3",)
        done, cut = killed.acts
        assert (done.stage, done.result_text, done.seconds, done.commands) == (
            "Fence every node",
            "etcd.old",
            0.25,
            ("docker stop etcd",),
        )
        assert not cut.has_result
        assert cut.doubts == ("the connection dropped",)
        assert "interrupted here" in cut.result_text
        assert story.outcome == resumed.outcome == "partial"

    def test_a_command_sent_to_the_leader_is_attributed_to_its_step(self) -> None:
        [add] = build_timeline("r1", "prod", RESUMED).sessions[0].acts
        assert add.commands == ("etcdctl member add",)
        assert add.error == add.result_text == "etcd2: too few started members"

    def test_a_journal_without_a_begin_event_is_still_reported(self) -> None:
        story = build_timeline("r1", "prod", KILLED[1:])
        assert [act.step for act in story.sessions[0].acts] == ["Fence", "Fence"]
        assert build_timeline("r1", "prod", []).outcome == "nothing is recorded"

    def test_the_document_has_every_step(self) -> None:
        found = timeline_document(build_timeline("r1", "prod", [*KILLED, *RESUMED]))
        json.dumps(found)
        assert [len(session["steps"]) for session in found["sessions"]] == [2, 1]
        assert [step["ended"] for step in found["sessions"][0]["steps"]] == [True, False]


class Reader(HTMLParser):
    """The tags and the text of a page."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.tags: set[str] = set()
        self.text = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.add(tag)
        assert not any(name in ("src", "href") or name.startswith("on") for name, _ in attrs)

    def handle_data(self, data: str) -> None:
        self.text += data


class TestTheHtmlFile:
    def test_the_html_report_contains_the_timelines_facts(self) -> None:
        page = Reader(render_html(build_timeline("r1", "prod", [*KILLED, *RESUMED])))
        for word in (
            "Cluster prod, run r1",
            "Fence every node",
            "docker stop etcd",
            "too few started members",
            "partial, unfinished",
        ):
            assert word in page.text

    def test_node_output_is_escaped_in_the_html_report(self) -> None:
        nasty = [event("intent", step="Fence", node=NASTY), event("result", node=NASTY, seconds=0, detail=NASTY)]
        diagnosis = {"verdict": NASTY, "why": NASTY, "survivor": {"name": NASTY}, "nodes": [{"name": NASTY}]}
        page = Reader(render_html(build_timeline(NASTY, NASTY, [begin(diagnosis=diagnosis), *nasty, *RESUMED])))
        assert "script" not in page.tags
        assert page.text.count(NASTY) >= 8


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A bastion with one run."""
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "state"))
    journal = Journal.open("prod", "r20260101T000000Z-abcd")
    for one in [*KILLED, *RESUMED]:
        journal.write(one["event"], **{name: value for name, value in one.items() if name not in ("at", "event")})
    journal.close()
    return tmp_path


class TestTheCommand:
    def test_report_writes_text_json_and_html(self, state: Path, capsys: pytest.CaptureFixture[str]) -> None:
        assert root.run_command_line(["report", "r2026"]) == 0
        said = capsys.readouterr().out
        assert "Bring etcd2 in" in said
        assert NASTY in said
        assert root.run_command_line(["report", "r20260101T000000Z-abcd", "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["outcome"] == "partial"
        page = state / "post-mortem.html"
        assert root.run_command_line(["report", "r2026", "--html", str(page)]) == 0
        assert page.read_text().startswith("<!doctype html>")
        assert page.stat().st_mode & 0o777 == 0o600

    def test_report_exits_3_for_an_unknown_run_and_lists_known_ones(
        self, state: Path, capsys: pytest.CaptureFixture[str]
    ) -> None:
        assert root.run_command_line(["report", "r1999"]) == 3
        assert "r20260101T000000Z-abcd" in capsys.readouterr().err

    def test_report_exits_3_for_an_unwritable_file(self, state: Path, capsys: pytest.CaptureFixture[str]) -> None:
        assert root.run_command_line(["report", "r2026", "--html", os.fspath(state / "nowhere" / "x.html")]) == 3
        assert "cannot be written" in capsys.readouterr().err


def test_a_recovery_of_one_member_of_three_is_not_green() -> None:
    check = {"name": "no force flag", "ok": True, "detail": "on no container; not known: etcd2, etcd3 were not reached"}
    report = {"members": ["etcd1"], "missing": ["etcd2", "etcd3"], "checks": [check]}
    story = build_timeline("r1", "prod", [begin(), event("end", outcome="recovered", report=report)])
    assert '<p class="lead doubt">Outcome: recovered (1 of 3 members).</p>' in render_html(story)
    assert '<td class="doubt">unknown</td>' in render_html(story)
    assert "recovered (1 of 3 members)" in markdown.render_markdown(story)
    assert "| unknown | no force flag |" in markdown.render_markdown(story)


def test_a_failed_check_is_red() -> None:
    report = {"members": ["etcd1"], "checks": [{"name": "healthy", "ok": False, "detail": "no read on etcd1"}]}
    story = build_timeline("r1", "prod", [begin(), event("end", outcome="check-failed", report=report)])
    assert '<td class="bad">FAIL</td>' in render_html(story)


def test_a_restore_is_summarised_by_its_snapshot_and_lists_only_backups() -> None:
    start = begin(command="snapshot restore", survivor=None, snapshot="nightly", taken=86400.0, revision=77, bump=1000)
    steps = [
        event(kind, step=step, node="etcd1", seconds=0.1, detail=detail, error=None)
        for step, detail in (("KeepData", "/kept/original"), ("AdoptRestored", "/var/lib/etcd"))
        for kind in ("intent", "result")
    ]
    story = build_timeline(
        "r1", "prod", [start, *steps, event("end", outcome="restored", revision_after=1077, hash_equal=True)]
    )
    rows = dict(build_run_summary(story))
    assert (rows["snapshot"], rows["revision"]) == ("nightly, taken 1970-01-02 00:00:00 UTC", "1077, raised by 1,000")
    assert rows["what may be lost"] == "all writes after revision 77"
    assert list_remaining_backups(story) == [("etcd1", "/kept/original")]
    assert "survivor" not in render_html(story)


def test_a_run_by_fab_is_measured_from_its_first_task() -> None:
    down = {"verdict": "quorum-lost", "nodes": [{"name": "etcd1", "revision": 21}, {"name": "etcd2", "revision": None}]}
    events = [
        begin(command="fab fence", diagnosis=down),
        begin(command="fab start", diagnosis=down),
        event("intent", step="StartOriginal", node="etcd1"),
        event("result", step="StartOriginal", node="etcd1", seconds=2.0, detail="", error=None),
        begin(),
        event("end", outcome="recovered", report={"revision_before": 1021, "revision_after": 1021}),
    ]
    rows = dict(build_run_summary(build_timeline("r1", "prod", events)))
    assert rows["revision"] == "1021, before 21"
    assert rows["downtime"].endswith("writable again at 2026-01-01 00:00:03 UTC, 3 s later")


def test_the_container_and_etcd_of_a_host_that_was_not_reached_are_unknown() -> None:
    def page(**node: Any) -> str:
        return render_html(
            build_timeline(
                "r1", "prod", [begin(diagnosis={"verdict": "quorum-lost", "nodes": [{"name": "n1", **node}]})]
            )
        )

    assert page(reachable=False, error="no route to host").count(">unknown</td>") == 2
    assert "<td>none</td><td>not running</td>" in page(reachable=True)
