"""A report begins with what was done and what had broken, and `clean` changes neither that nor the outcome in `runs`."""

import json

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.report.headline import build_headline
from fleetrecover.report.timeline import build_timeline
from tests import schemas
from tests.language.builders import english_in
from tests.report.builders import LOST, NODES, at

FIRST, SECOND = "r20260101T000000Z-0001", "r20260101T010000Z-0002"
RESTARTED = {"name": "etcd2", "reachable": True, "etcd": {}, "log": {"index": 3}, "revision": 1}
WIPED = LOST | {"nodes": [NODES[0], RESTARTED, NODES[2]], "findings": [{"node": "etcd2", "code": "newborn"}]}
RESEEDED = [
    at(0, "begin", command="recover", remedy="reset", survivor="etcd1", dead=["etcd3"], diagnosis=WIPED),
    at(9, "end", outcome="recovered", report={"method": "reseed", "members": ["etcd1", "etcd2"], "missing": ["etcd3"]}),
]
REPAIRED = [
    at(20, "begin", command="recover", remedy="repair"),
    at(29, "end", outcome="recovered", report={"members": ["etcd1", "etcd2", "etcd3"]}),
]
CLEANED = [at(40, "begin", command="clean"), at(41, "end", outcome="cleaned")]
HEADLINE = (
    "Recovered by a reseed from etcd1 (2 of 3 members). etcd2 had lost its data. etcd3 was declared dead. "
    f"etcd3 was a member again after run {SECOND}. Backups deleted on 2026-01-01."
)


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    (tmp_path / "prod").mkdir()
    for name, events in ((FIRST, RESEEDED), (SECOND, REPAIRED)):
        (tmp_path / "prod" / f"{name}.jsonl").write_text("".join(json.dumps(each) + "\n" for each in events + CLEANED))
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))

    def command(*words):
        settings._consoles.clear()
        assert root.run_command_line(list(words)) == 0
        return capsys.readouterr().out

    return command


def test_every_form_of_a_cleaned_runs_report_begins_with_the_recovery(run, tmp_path):
    assert run("report", FIRST).splitlines()[0] == HEADLINE
    run("report", FIRST, "--html", str(tmp_path / "r.html"), "--markdown", str(tmp_path / "r.md"))
    assert (tmp_path / "r.md").read_text().splitlines()[2] == HEADLINE
    page = (tmp_path / "r.html").read_text()
    assert f'</h1><p class="lead doubt">{HEADLINE}</p>' in page
    assert "etcd2: no data" in page and "etcd3: rejoined later" in page


def test_the_headline_is_translated(run):
    headline = run("--lang", "zh", "report", FIRST).splitlines()[0]
    assert headline.startswith("已恢复") and english_in(headline) == []


def test_runs_keeps_the_outcome_and_has_the_method(run):
    assert " ".join(run("runs").splitlines()[1].split()).startswith(f"{FIRST} recover reseed recovered (2 of 3) etcd1")


def test_the_json_keeps_its_outcome_and_has_the_result_beside_it(run):
    listed, report = json.loads(run("runs", "--json")), json.loads(run("report", FIRST, "--json"))
    schemas.check("runs", listed)
    for document in (listed["runs"][0], report):
        assert (document["outcome"], document["result"], document["method"]) == ("cleaned", "recovered", "reseed")
        assert document["cleaned"] == CLEANED[1]["at"]


def test_a_damaged_later_journal_does_not_block_a_report(run, tmp_path):
    (tmp_path / "prod" / f"{SECOND}.jsonl").write_text("{\n{}\n{}\n")
    assert "member again" not in run("report", FIRST)


ALARM = {"verdict": "degraded", "why": "NOSPACE", "nodes": NODES[:1]}
STOPPED = {"verdict": "quorum-lost", "nodes": [RESTARTED]}


@pytest.mark.parametrize(
    ("events", "headline"),
    [
        (
            [*RESEEDED, at(30, "begin", command="undo"), at(31, "end", outcome="undone")],
            "Outcome of a reseed from etcd1: undone",
        ),
        ([REPAIRED[0] | {"diagnosis": ALARM}, REPAIRED[1]], "Recovered by a repair. Cause: NOSPACE."),
        ([REPAIRED[0] | {"diagnosis": STOPPED}, REPAIRED[1]], "Recovered by a repair. etcd was down on etcd2."),
        (REPAIRED[:1], "Outcome of a repair: unfinished"),
        (CLEANED, "Outcome: cleaned."),
    ],
)
def test_a_headline_says_only_what_the_journal_has(events, headline):
    assert build_headline(build_timeline(FIRST, "prod", events)).startswith(headline)
