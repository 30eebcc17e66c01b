"""`fab`: the tasks in the runbook's order, each with its number; what one did, and which comes next."""

import ast
import importlib
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from fabric.main import make_program

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.cli.subcommands import recovery
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.errors import Refused
from fleetrecover.flows.recovery import single_step
from fleetrecover.flows.recovery.single_step import was_plan_confirmed_earlier
from fleetrecover.next_steps import as_advice
from fleetrecover.planning.plan import RevisionAction, RevisionChange
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.documents import plan_document
from fleetrecover.records.journal import Journal
from fleetrecover.records.results import StepResult
from fleetrecover.remote.credentials import Account, Credentials, SecretKind
from fleetrecover.steps import AddMember
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import planned
from tests.flows.builders import recovered_survey, scenario
from tests.golden.fleets import lost
from tests.golden.stage import Situation, acted

__all__ = ["scenario"]

ROOT = Path(__file__).parents[1]
ORDER = [
    *("survey", "diagnose", "plan", "run-config", "fence", "keep-data", "reset", "start"),
    *("member-add", "join", "promote", "verify", "undo"),
]


def test_the_top_level_module_names_every_task_and_offers_the_rest_of_the_packages_module() -> None:
    tree = ast.parse((ROOT / "tasks.py").read_text())
    named = {alias.name for node in tree.body if isinstance(node, ast.ImportFrom) for alias in node.names}
    assert named == {"*", *(name.replace("-", "_") for name in ORDER)}


@pytest.mark.long
def test_the_tasks_are_listed_in_the_runbooks_order() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "fabric", "--list"],
        cwd=ROOT,
        env=os.environ | {"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=True,
    )
    rows = re.findall(r"^  ([a-z-]+) +(\d+)\. ", done.stdout, re.MULTILINE)
    assert rows == [(name, str(number)) for number, name in enumerate(ORDER, 1)]


@pytest.fixture
def fab(monkeypatch):
    """Run Fabric's command line in this process, and return the exit code."""

    def run(line):
        program = make_program()
        monkeypatch.setattr("fleetrecover.remote.fab.program", program)
        try:
            program.run(["fab", "--write-pyc", "--search-root", str(ROOT), *line.split()])
        except SystemExit as end:
            return end.code
        return 0

    monkeypatch.setattr("getpass.getpass", lambda _: "secret")
    for name, value in {"fab_options": None, "_consoles": {}, "json": False, "verbose": False}.items():
        monkeypatch.setattr(settings, name, value)
    return run


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("--dry -H n2 fence", "--hosts"),
        ("fence -H n2", "--hosts"),
        ("-i key undo ab12", "--identity"),
        ("fence --identity key", "--identity"),
        ("-t 5 survey", "--connect-timeout"),
        ("-T 5 reset", "--command-timeout"),
        ("-w fence", "--warn-only"),
        ("-p fence", "--pty"),
        ("--hide both fence", "--hide"),
        ("-f other.yml fence", "--config"),
    ],
)
def test_an_option_of_fabric_that_would_be_ignored_is_refused_by_name(fab, monkeypatch, capsys, line, named):
    monkeypatch.setattr(root, "run_command_line", pytest.fail)
    assert fab(line) == 2
    assert f"{named};" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("option", "kind"),
    [("login-password", SecretKind.LOGIN), ("sudo-password", SecretKind.SUDO), ("passphrase", SecretKind.PASSPHRASE)],
)
def test_a_secret_that_fabric_prompts_for_is_used_for_its_kind_only(fab, monkeypatch, option, kind):
    credentials = Credentials()
    monkeypatch.setitem(vars(settings), "credentials", credentials)
    monkeypatch.setattr(root, "run_command_line", lambda _: 0)
    assert fab(f"--prompt-for-{option} verify") == 0
    for each in (SecretKind.LOGIN, SecretKind.SUDO, SecretKind.PASSPHRASE):
        with credentials.open_dialogue() as dialogue:
            assert dialogue.obtain_secret(Account(each, "ops", "10.0.0.1")) == ("secret" if each is kind else None)


def test_fabrics_ssh_config_is_used(fab, monkeypatch, tmp_path):
    config, used = tmp_path / "config", []
    config.touch()
    monkeypatch.setenv("FLEETRECOVER_SSH_CONFIG", "another")
    monkeypatch.setattr(root, "run_command_line", lambda _: used.append(os.environ["FLEETRECOVER_SSH_CONFIG"]))
    assert fab(f"-S {config} verify") == 0
    assert used == [str(config)]


@pytest.mark.parametrize(("line", "variable"), [("--dry fence", "0"), ("fence -R", "0"), ("fence", "1")])
def test_a_dry_task_prints_its_commands_and_takes_no_lock(fab, monkeypatch, capsys, line, variable):
    survey = FakeFleet.broken(3, wiped=2).survey()
    monkeypatch.setenv("INVOKE_RUN_DRY", variable)
    monkeypatch.setenv("FABRIC_RUN_DRY", variable)
    with acted(Situation(survey)), monkeypatch.context() as patch:
        patch.setattr("fleetrecover.flows.session.lock_nodes", pytest.fail)
        assert fab(f"{line} --yes {survey.fleet.cluster}") == 0
    shown = capsys.readouterr().err
    assert "docker stop" in shown
    assert shown.endswith("Dry run: nothing was changed.\n")


def test_every_task_of_a_step_is_one_that_fab_has() -> None:
    assert set(single_step.TASKS) <= set(ORDER)


@pytest.mark.parametrize("was_confirmed", [False, True])
def test_a_task_shows_only_what_it_does_and_ends_with_the_next(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], was_confirmed: bool
) -> None:
    survey = FakeFleet.broken(3, wiped=2).survey()
    judged = diagnose(survey, RecoverOptions())
    plan = make_plan(survey, judged, RecoverOptions(), run="r1", started="", tool="")

    @contextmanager
    def reached(only: str | None = None) -> Iterator[tuple[Any, Any]]:
        yield survey.fleet, None

    def do_next(means: Any, wish: RecoverOptions, task: str, host: str | None) -> tuple[StepResult, ...]:
        means.confirm(survey, judged, plan)
        chosen, _ = single_step.find_ready_task_steps(plan, task, host)
        return tuple(StepResult(step.code, step.node, 0.1) for step in chosen)

    monkeypatch.setattr(recovery, "open_fleet", reached)
    monkeypatch.setattr(single_step, "run_task_steps", do_next)
    monkeypatch.setattr(settings, "_consoles", {})
    monkeypatch.setattr(settings, "json", False)
    monkeypatch.setattr("fleetrecover.flows.recovery.single_step.was_plan_confirmed_earlier", lambda _: was_confirmed)
    assert root.run_command_line(["step", "fence", "--yes", survey.fleet.cluster]) == 0
    shown = capsys.readouterr()
    assert shown.out == "fence: done on n1, n2, n3\n\nNext: back up the data, on n1:\n    fab keep-data\n"
    assert "fab fence, of run r1: quorum-lost" in shown.err
    assert "n1: stop and fence etcd" not in shown.err, "a step is printed only when it ends"
    assert ("Data loss:" in shown.err) is not was_confirmed
    assert "isolation" not in shown.err
    assert not re.search(r"\b(OpenRun|KeepData|AddMember)\b", shown.out + shown.err)


@pytest.mark.parametrize(
    ("version", "joining"),
    [("3.4.23", ("member-add", "join", "promote") * 2), ("3.2.24", (*("member-add", "join") * 2, "promote"))],
)
def test_typing_each_suggested_task_completes_the_runbook(version, joining) -> None:
    """Only the task that was named last is typed: each does something, and the last one leaves nothing to do."""
    fleet = FakeFleet.broken(3, wiped=2, version=version)
    typed: list[str] = []
    task = "fence"
    for _ in range(20):
        survey = fleet.survey()
        judged = diagnose(survey, RecoverOptions())
        plan = make_plan(survey, judged, RecoverOptions(), run="r1", started="", tool="")
        chosen, first = single_step.find_ready_task_steps(plan, task, None)
        assert chosen, f"after {typed}: {task} can do nothing, first comes {first}"
        fleet.do(chosen)
        typed.append(task)
        told = re.search(r": `fab ([a-z-]+)`", single_step.describe_next_command(plan, chosen))
        if told is None:
            break
        task = told.group(1)
    assert typed == ["fence", "keep-data", "reset", "start", *joining]


@pytest.mark.parametrize("task", ["member-add", "join", "promote", "start"])
def test_another_nodes_preparation_does_not_block_this_nodes_step(task: str) -> None:
    """etcd3's image and files are looked at before etcd3 is added, not before etcd2 is made a voter."""
    fleet = FakeFleet.broken(3, wiped=2)
    alone = [(name, None) for name in ("fence", "keep-data", "reset", "start")]
    for name, host in (*alone, *((name, "n2") for name in ("member-add", "join", "start", "promote"))):
        survey = fleet.survey()
        plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="", tool="")
        if name == task and host is not None:
            early, first = single_step.find_ready_task_steps(plan, name, "n3")
            assert not early
            assert "n2" in first or "on n3" in first
        chosen, first = single_step.find_ready_task_steps(plan, name, host)
        assert chosen, first
        assert host is None or {step.node for step in chosen} == {host}
        fleet.do(chosen)


def test_a_nodes_own_preparation_must_precede_its_next_step() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    for name in ("fence", "keep-data", "reset", "start"):
        survey = fleet.survey()
        plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="", tool="")
        fleet.do(single_step.find_ready_task_steps(plan, name, None)[0])
    survey = fleet.survey()
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="", tool="")
    assert [
        step.code
        for step in single_step.find_ready_steps(plan, lambda step: isinstance(step, AddMember) and step.node == "n2")[
            0
        ]
    ] == []
    assert (
        "ensure the etcd image"
        in single_step.find_ready_steps(plan, lambda step: isinstance(step, AddMember) and step.node == "n2")[1]
    )


def test_read_only_tasks_also_name_the_next_task(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.syspath_prepend(str(ROOT))
    tasks = importlib.import_module("tasks")
    monkeypatch.setattr(settings, "fab_options", None)
    monkeypatch.setattr(settings, "_consoles", {})
    with acted(Situation(lost(wiped=1, dead=1).survey())):
        tasks.survey.body(None)
        assert capsys.readouterr().err.endswith("Next:\n    fab diagnose\n")
        with pytest.raises(SystemExit):
            tasks.diagnose.body(None, dead="n3")
        assert capsys.readouterr().out.endswith("begins the recovery:\n    fab fence --dead n3\n")
        tasks.plan.body(None, dead="n3")
        assert "Next: record run state, on n1:\n    fab fence --dead n3\n" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("remedy", "command"), [(Remedy.FINISH, "fleetrecover recover"), (Remedy.BLOCKED, "fab diagnose")]
)
def test_fab_diagnose_names_itself_only_after_a_cure(monkeypatch, remedy, command) -> None:
    monkeypatch.setattr(settings, "fab_options", ("--dead", "n3"))
    found = diagnose(lost(wiped=1, dead=1).survey(), RecoverOptions(frozenset({"n3"})))
    found = replace(found, remedy=remedy, cause=found.findings[0] if remedy is Remedy.BLOCKED else None)
    advice = recovery._advise_fab_tasks(as_advice(then_recover("wait", found.command)), found, None)
    assert advice.text == f"wait, then run `{command} --dead n3`"


def test_a_run_is_confirmed_once_and_again_only_if_its_plan_has_changed(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    fleet, options = FakeFleet.broken(3, wiped=2), RecoverOptions(method="reset")
    diagnosis, first = planned(fleet, options)
    document = plan_document(fleet.survey(), diagnosis, first)
    fleet.do(first.find_stage("fence").steps)
    _, second = planned(fleet, options)
    assert not was_plan_confirmed_earlier(second), "another workstation has no journal"
    with closing(Journal.open(first.cluster, first.run)) as journal:
        journal.write("begin", survivor=first.survivor, plan=document)
    asked = []
    for task in ("keep-data", "reset", "start", *("member-add", "join", "start", "promote") * 2):
        _, plan = planned(fleet, options)
        asked.append(not was_plan_confirmed_earlier(plan))
        fleet.do(single_step.find_ready_task_steps(plan, task, None)[0])
    assert not any(asked)
    for changed in (
        {"survivor": "n2"},
        {"left_out": {"n3": "dead"}},
        {"revision": RevisionChange(RevisionAction.KEEP)},
    ):
        assert not was_plan_confirmed_earlier(replace(second, **changed))


@pytest.mark.parametrize("version", ["3.3.25", "3.4.23"])
def test_the_listed_order_completes_the_plan_with_its_last_task(version) -> None:
    fleet, options = FakeFleet.broken(3, wiped=2, version=version), RecoverOptions(method="reset")
    completes = []
    for task in (*single_step.TASKS, "member-add", "join", "promote"):
        _, plan = planned(fleet, options)
        chosen, first = single_step.find_ready_task_steps(plan, task, None)
        assert chosen or (task, version) == ("promote", "3.3.25"), f"{task}: {first}"  # 3.3 has no learners
        if task == "start":
            assert not single_step.find_ready_task_steps(plan, "promote", None)[0]
        completes.append(single_step.does_task_complete_plan(plan, chosen))
        fleet.do(chosen)
    assert completes == [False] * 9 + [True]


def test_finishing_a_run_does_no_step_that_remains(scenario) -> None:
    seen = scenario(FakeFleet.broken(3, wiped=2).survey())
    assert single_step.finish_run(seen.env(), RecoverOptions(method="reset")).find_stage("fence")
    assert seen.done == []


@pytest.mark.parametrize(
    ("task", "has_run", "is_spare"), [("join", True, True), ("fence", True, False), ("join", False, False)]
)
def test_only_the_blocks_spare_tasks_succeed_on_a_healthy_cluster(
    scenario, monkeypatch, task, has_run, is_spare
) -> None:
    survey = recovered_survey()
    if not has_run:
        survey = replace(survey, nodes=tuple(replace(node, run_dirs=()) for node in survey.nodes))
    monkeypatch.setattr(
        single_step, "survey_and_plan", lambda *_, **__: (survey, diagnose(survey, RecoverOptions()), None)
    )
    with nullcontext() if is_spare else pytest.raises(Refused, match="nothing to do"):
        assert single_step.run_task_steps(scenario(survey).env(), RecoverOptions(), task) == ()
