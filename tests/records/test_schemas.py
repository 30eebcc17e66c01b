"""Every JSON document is as docs/schema says, no key more and none fewer: over drawn worlds, and as the program prints it."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from fleetrecover.checks.cluster_row import ClusterRow
from fleetrecover.cli import root
from fleetrecover.cli.manpage import list_manual_entries
from fleetrecover.cli.root import build_click_group
from fleetrecover.cli.subcommands.lab import lab_status_document
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.errors import FleetRecoverError, Refused
from fleetrecover.flows import offline
from fleetrecover.flows.offline import SavedSurvey
from fleetrecover.lab.drill import DrillResult
from fleetrecover.lab.fleet import HostStatus, LabStatus
from fleetrecover.lab.practice import Score
from fleetrecover.records.documents import (
    diagnosis_document,
    error_document,
    plan_document,
    report_document,
    survey_document,
    verification_document,
)
from fleetrecover.records.journal import Journal
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.report.clusters import clusters_document
from fleetrecover.report.events import LinedEvents, Lines
from fleetrecover.report.snapshots import prune_result_document, save_result_document, schedule_document
from fleetrecover.shell.schedule import ScheduleStatus
from fleetrecover.snapshots.save import SavedSnapshot
from fleetrecover.snapshots.schedule import ScheduleRow
from fleetrecover.steps import Fence
from fleetrecover.survivor.choice import ProofKind
from fleetrecover.util.text import dump_safe_json
from tests.fakes.nodes import FakeFleet
from tests.flows.builders import survey_with_private_names
from tests.golden.standins import catalogue
from tests.golden.terminals import SHOTS, seen_on
from tests.schemas import HOME, check, schema, violations
from tests.worlds.outages import draw


def shown(document: Any) -> Any:
    """As it is printed and read."""
    return json.loads(dump_safe_json(document))


@pytest.mark.long
def test_json_of_generated_scenarios_matches_the_schemas() -> None:
    held = [SavedSurvey(draw(seed).world.survey(True)) for seed in range(25)]
    held += [SavedSurvey(FakeFleet.broken(3, wiped=2).survey()), SavedSurvey(survey_with_private_names())]
    plans = 0
    for each in held:
        check("saved-survey", json.loads(offline.serialize_saved_survey(each)))
        check("survey", shown(survey_document(each.survey)))
        try:
            found, told = offline.conclude_saved_survey(each, RecoverOptions())
            check("diagnose", shown(diagnosis_document(found, told.diagnosis)))
            found, diagnosis, plan = offline.plan_from_saved_survey(
                each, RecoverOptions(), run="r1", started="2026-01-01T00:00:00Z"
            )
        except FleetRecoverError as error:
            check("error", shown(error_document(error)))
            continue
        if plan is not None:
            check("plan", shown(plan_document(found, diagnosis, plan)))
            plans += 1
    assert plans > 3


def test_recover_and_verify_json_matches_the_schemas() -> None:
    verification = Verification((CheckResult("all voters", True, "3"),), ("a",), 7, True)
    outcomes = (StepResult("Fence", "a", 0.1, "stopped", None), StepResult("Fence", "b", 0.1, "", Refused("no")))
    for told in (verification, None):
        report = RecoveryReport(
            "r1",
            "recovered",
            Remedy.RESET,
            None,
            7,
            8,
            told,
            outcomes=outcomes,
            left_out={"c": "away"},
            seconds_to_writable=1.5,
            seconds_to_whole=2.5,
        )
        check("recover", shown(report_document(report)))
    rest = {"cluster": "prod", "verdict": Verdict.HEALTHY.value, "missing": [], "next": "Nothing to do."}
    check("verify", shown(verification_document(verification) | rest))


def test_the_programs_real_output_matches_the_schemas(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    for run in ("r1", "r2"):
        journal = Journal.open("prod", run)
        journal.write("begin", command="recover", survivor="a")
        journal.close()
    log = ["--log", "l.jsonl"]
    for words, name in ((["runs"], "runs"), (["support", "r1"], "support"), (["report", "nothing"], "error")):
        root.run_command_line([*words, "--json", *log])
        check(name, json.loads(capsys.readouterr().out))
    events = [json.loads(line) for line in (tmp_path / "l.jsonl").read_text().splitlines()]
    assert {each["event"] for each in events} == {"begin", "error", "end"}
    for each in events:
        check("event", each)


class Quiet:
    """An onlooker who says nothing."""

    def __getattr__(self, name: str) -> Any:
        return lambda *_, **__: None


def test_the_events_of_a_plan_match_the_schema(tmp_path: Path) -> None:
    found = FakeFleet.broken(3, wiped=2).survey()
    plan = offline.plan_from_saved_survey(
        SavedSurvey(found), RecoverOptions(), run="r1", started="2026-01-01T00:00:00Z"
    )[2]
    assert plan is not None
    lines = Lines(pytest.fail)
    lines.add_file(tmp_path / "l")
    events = LinedEvents(Quiet(), lines)
    for stage in plan.stages:
        events.stage_begins(stage)
        for step in stage.steps:
            events.step_begins(step)
            events.step_ends(step, StepResult(step.code, step.node, 0.1, "done", None))
    events.note("x")
    events.moved("db", 5)
    events.moved("db", 9, ended=True)
    lines.write("wait", text="…")
    lines.close()
    told = [json.loads(line) for line in (tmp_path / "l").read_text().splitlines()]
    assert {each["event"] for each in told} == {"stage", "step-begin", "step-end", "note", "moved", "wait"}
    assert Fence.__name__ in {each.get("step") for each in told}
    for each in told:
        check("event", each)


def test_schema_enums_match_the_programs_enums() -> None:
    told = schema("diagnose")
    assert set(told["properties"]["verdict"]["enum"]) == {each.value for each in Verdict}
    assert set(told["properties"]["remedy"]["enum"]) == {each.value for each in Remedy}
    assert set(told["$defs"]["finding"]["properties"]["severity"]["enum"]) == {each.value for each in Severity}
    assert set(told["$defs"]["choice"]["properties"]["proof"]["enum"]) == {each.value for each in ProofKind}


def test_the_validator_can_fail() -> None:
    """Each kind of rule is broken once, and told."""
    good = {"schema": 1, "runs": []}
    for bad in (
        {**good, "more": 1},
        {"schema": 1},
        {**good, "schema": True},
        {**good, "runs": [3]},
        {**good, "runs": {}},
    ):
        assert violations(bad, schema("runs")), bad
    assert violations("A b", {"pattern": "^[a-z]+$"}) and violations(3, {"enum": [4]})
    for path in sorted(HOME.glob("*.json")):
        assert schema(path.stem)["$id"] == f"{path.stem}-{2 if path.stem == 'saved-survey' else 1}"


SHOWN = ("check", "report", "hosts", "run-config", "inspect", "snapshot-list")


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("name", SHOWN)
def test_each_commands_json_on_mock_hosts_matches_its_schema(name: str) -> None:
    shot = SHOTS[name]
    text, _ = seen_on(replace(shot, words=("--json", *shot.words)), 160)
    check(name, json.JSONDecoder().raw_decode(text[text.index("{") :])[0])


def test_drill_lab_and_check_all_json_matches_the_schemas() -> None:
    report = RecoveryReport(
        "r1", "recovered", Remedy.RESET, None, 7, 8, None, seconds_to_writable=1.5, seconds_to_whole=2.5
    )
    check("drill", shown(DrillResult(3, "3.4.23", ("etcd1",), 9, 9, 0, True, report).document))
    for seconds in (None, 3.0):
        check("score", shown(Score(7, "x", seconds, 9, 8, 0, ((20, "recover"),), ("members: 2",)).document))
    host = HostStatus("etcd1", "node1", "10.0.0.1", None, "cut", "docker", False, "power is off", False)
    hosts = (host, replace(host, answers=True), replace(host, answers=True, runtime="systemd"))
    status = shown(lab_status_document(LabStatus("lab", "/l", "/l/hosts.toml", "3.4.23", True, hosts)))
    check("lab-status", status)
    assert [each["dockerd"] for each in status["hosts"]] == [False, True, False]
    rows = [ClusterRow("a.toml", "a", 3, 0, "healthy"), ClusterRow("b.toml", "", 0, 3, error="no cluster")]
    check("clusters", shown(clusters_document(rows)))


def test_snapshot_json_matches_the_schemas() -> None:
    some: Any = SimpleNamespace
    content = some(revision=5, keys=3, size=4096, identity="a")
    saved_one = SavedSnapshot(
        "sn", "etcd1", True, content, 99, "b", {"etcd1": "", "etcd2": "no room"}, None, "/s/sn.zip"
    )
    check("snapshot-save", shown(save_result_document("prod", saved_one)))
    found = catalogue()
    check("snapshot-prune", shown(prune_result_document("prod", some(rows=found.rows[:1], kept=found.rows[1:]))))
    status = ScheduleStatus(True, "cron", 43200, 6, 0, 1.5, "good", "", None, "sn", 0, 2.0)
    rows = [
        ScheduleRow("n1", status, note="y"),
        ScheduleRow("n2", None, problem="x"),
    ]
    check("snapshot-status", shown(schedule_document("prod", rows)))


def test_every_document_has_its_schema() -> None:
    """By the name of the command, or of what it prints: a new `--json` is described, too."""
    printed = {entry.path.replace(" ", "-") for entry in list_manual_entries(build_click_group()) if entry.path}
    without = {"completion", "manual", "snapshot", "lab", "lab-up", "lab-down", "lab-ssh", "lab-break"}
    same = {"clean": "undo", "snapshot-schedule": "snapshot-status", "snapshot-unschedule": "snapshot-status"}
    there = {path.stem for path in HOME.glob("*.json")}
    assert {same.get(name, name) for name in printed - without} <= there
