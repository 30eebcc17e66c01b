"""An ordinary screen fits 80 x 24 in both languages without hiding a warning for lack of space, and begins with its answer."""

import contextlib
from dataclasses import replace
from types import SimpleNamespace

import pytest
from rich.cells import cell_len

from fleetrecover.checks.base import SnapshotSeen
from fleetrecover.checks.cluster_row import summarize_report_as_row
from fleetrecover.checks.table import run_all_checks
from fleetrecover.etcd.symptoms import Symptoms
from fleetrecover.facts import RunDir, RunManifest
from fleetrecover.flows import session
from fleetrecover.flows.undo import cleanup
from fleetrecover.language import set_language
from fleetrecover.records.results import StepResult
from fleetrecover.report.clusters import print_cluster_table
from fleetrecover.report.console import print_recovery_report
from tests.checks.builders import observed
from tests.diagnosis.builders import healthy_survey, with_node_facts
from tests.golden.fleets import lost, serving
from tests.golden.scenes import TAKEN
from tests.golden.stage import Situation, say
from tests.language.builders import english_in
from tests.report.builders import Screen
from tests.worlds import builders as worlds
from tests.worlds.harness import exchanged

PROMPT = 2
"""The rows of the question below a plan. Any other screen is followed by the shell's prompt, and has the typed line above."""


@pytest.fixture(params=["en", "zh"])
def language(request):
    set_language(request.param)
    yield request.param
    set_language("en")


def assert_fits(lines, language, english, chinese):
    assert len(lines) + PROMPT <= 24, "\n".join(lines)
    assert [line for line in lines if cell_len(line) > 80] == []
    answer = next(line for line in lines if not line.endswith("…"))  # the line that says which nodes are queried
    assert answer.startswith(english if language == "en" else chinese), "\n".join(lines)
    assert language == "en" or english_in("\n".join(lines)) == []


def typed(situation, language, words):
    """Return the lines on a screen so high that nothing is hidden to fit it, up to a question."""
    text = say(situation, ["--lang", language, *words.split()]).text
    return text.partition("fleetrecover: ")[0].partition("fleetrecover：")[0].splitlines()


def healthy():
    return Situation(serving().survey(), taken=(SnapshotSeen("n1", "nightly", TAKEN - 3600, whole=True),))


def outage():
    return Situation(lost(wiped=1, dead=1).survey())


@pytest.mark.parametrize(
    ("situation", "words", "english", "chinese"),
    [
        (healthy, "check", "Cluster is healthy. No check failed.", "集群"),
        (healthy, "check --without n1", "n1 may be taken down", "n1"),
        (healthy, "verify", "Cluster fake: healthy", "集群 fake"),
        (outage, "diagnose", "Cluster fake: undetermined", "集群 fake"),
        (outage, "diagnose --dead n3", "Cluster fake: quorum-lost", "集群 fake"),
        (outage, "recover --dead n3", "Cluster fake: quorum-lost. Plan ab12: ", "集群 fake"),
    ],
)
def test_a_command_fits(situation, words, english, chinese, language):
    lines = typed(situation(), language, words)
    assert_fits(lines, language, english, chinese)
    assert [line for line in lines if line.lstrip().startswith("ok ")] == []


def test_the_last_screen_of_a_recovery_fits(language):
    with exchanged():
        world = worlds.serving(3, 5)
        worlds.wiped(world, "n2")
        worlds.off(world, "n3")
        report = worlds.say(world, "recover", "n3").report
    screen = Screen(80)
    print_recovery_report(screen.out, report)
    assert_fits(screen.lines, language, "Recovered: 2 of 3 members healthy", "已恢复")


class _Driver:
    """Reports every step as done."""

    outcomes = ()

    def __init__(self, env, *_):
        self.events = env.events

    def run_stages_despite_failures(self, stages):
        for stage in stages:
            self.events.stage_begins(stage)
            for step in stage.steps:
                self.events.step_begins(step)
                self.events.step_ends(step, StepResult(step.code, step.node, 0.1))
        return {}


def test_clean_of_nine_runs_fits_and_names_each_once(language, monkeypatch, tmp_path):
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    monkeypatch.setattr(cleanup, "build_undo_driver", _Driver)
    monkeypatch.setattr(session, "lock_nodes", lambda *_: contextlib.nullcontext(SimpleNamespace(token="t")))
    fleet, runs = serving(), [f"r2026010{day}T000000Z-ab1{day}" for day in range(1, 10)]
    for node in fleet.nodes:
        node.run_dirs.clear()
        for run in runs:
            kept = RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", RunManifest(run, "fake", "n1", "", "repair"))
            node.run_dirs[run] = replace(kept, finished=True, bytes=128 * 10**6)
    lines = typed(Situation(fleet.survey()), language, "clean --finished --yes fake")
    assert_fits(lines, language, "Delete the backups of 9 runs. It cannot be undone.", "删除")
    assert [sum(run[-4:] in line for line in lines) for run in runs] == [1] * 9
    assert "3,456.0 MB" in lines[-1]


def test_a_dozen_clusters_fit_with_one_row_each(language):
    reports = [run_all_checks(observed(healthy_survey()))] * 10
    reports += [run_all_checks(observed(healthy_survey(), snapshots=()))] * 2
    more = {"database_bytes": 1_234_000_000, "quota_bytes": 2**33, "certificate_days": 3650}
    rows = [
        replace(summarize_report_as_row(f"{number}.toml", report), cluster=f"prod-eu-{number}", **more)
        for number, report in enumerate(reports)
    ]
    screen = Screen(80)
    print_cluster_table(screen.out, rows)
    assert_fits(screen.lines, language, "10 of 12 clusters passed", "12")
    assert screen.lines[2].split()[2:6] == ["3/3", "3.4.23", "1,234/8,590", "MB"]
    assert screen.lines[-1].strip() == "fleetrecover check --inventory 10.toml"


@pytest.mark.parametrize("command", ["diagnose", "recover", "check"])
def test_only_verbose_quotes_the_warnings_in_etcds_log(command):
    survey = serving().survey()
    status = replace(survey.node("n3").status, healthy=False)
    survey = with_node_facts(survey, "n3", status=status, symptoms=Symptoms(warnings=("publish error",)))
    assert "publish error" not in say(Situation(survey), [command], 200).text
    assert "publish error" in say(Situation(survey), [command, "-v"], 200).text


def test_verify_shows_a_passed_check_that_leaves_something_to_do():
    survey = serving().survey()
    [own] = survey.node("n1").containers
    survey = with_node_facts(survey, "n1", containers=(replace(own, restart_policy="no"),), run_dirs=())
    assert "no restart policy on n1" in say(Situation(survey), ["verify"], 900).text
