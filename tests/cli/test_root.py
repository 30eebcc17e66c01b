"""The command line as typed: help that is whole, the version, colours, the first word of a survey, runs by their ends."""

import json
import os
import pty
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover import __version__
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.cli.discovery import build_unreachable_node_error
from fleetrecover.cluster.lineage import BackupLead
from fleetrecover.errors import HostKeyProblem, LoginFailed, OutcomeUnknown, RemoteError, Unreachable
from fleetrecover.facts import NodeFacts, Problem
from fleetrecover.model import Host
from fleetrecover.records.journal import Journal
from tests import forked
from tests.golden.fleets import lost, recovered
from tests.golden.stage import Situation, acted, say

ROOT = Path(__file__).parents[2]
NOWHERE = 'cluster = "prod"\n[ssh]\nknown_hosts = "known_hosts"\nconnect_timeout = 1\n' + "".join(
    f'[[hosts]]\nname = "etcd{n}"\naddress = "127.0.0.1"\nport = {n}\n' for n in (1, 2, 3)
)
"""Hosts on ports where nobody listens."""


def run(tmp_path: Path, *words: str, stdout: int | None = None, **environment: str) -> subprocess.CompletedProcess[str]:
    (tmp_path / "hosts.toml").write_text(NOWHERE)
    (tmp_path / "known_hosts").touch()
    found = {key: value for key, value in os.environ.items() if key not in ("NO_COLOR", "TERM", "COLUMNS")}
    found |= {
        "PYTHONPATH": str(ROOT),
        "FLEETRECOVER_STATE": str(tmp_path / "state"),
        "TERM": "xterm",
        "HOME": str(tmp_path),
    }
    if stdout is None:
        return subprocess.CompletedProcess(words, *forked.run(words, found | environment, tmp_path, timeout=60))
    return subprocess.run(
        [sys.executable, "-m", "fleetrecover", *words],
        stdin=subprocess.DEVNULL,
        stdout=stdout,
        stderr=subprocess.PIPE,
        text=True,
        cwd=tmp_path,
        env=found | environment,
        check=False,
    )


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("words", [("--help",), ("snapshot", "--help"), ("lab", "--help"), ()])
def test_help_is_never_cut_off(tmp_path: Path, words: tuple[str, ...]) -> None:
    done = run(tmp_path, *words)
    told = done.stdout + done.stderr
    assert "Show this message" in told and "..." not in told.partition("Show this message")[2]
    if words[:1] != ("snapshot",) and words[:1] != ("lab",):
        assert "-V, --version" in told and "$NO_COLOR" in told
        assert "has no harmful leftovers" in told
    assert done.returncode == (0 if words else 2)
    assert not told.startswith("fleetrecover: Usage")


@pytest.mark.sampled(first=3)
@pytest.mark.parametrize("words", [("-V",), ("--version",), ("--json", "-V"), ("survey", "--version")])
def test_the_version_option_prints_the_version(tmp_path: Path, words: tuple[str, ...]) -> None:
    done = run(tmp_path, *words)
    assert (done.returncode, done.stdout) == (0, f"fleetrecover {__version__}\n")


@pytest.mark.long
def test_a_survey_first_prints_which_nodes_it_queries(tmp_path: Path) -> None:
    done = run(tmp_path, "survey")
    assert done.returncode == 0, done.stderr
    assert done.stderr.startswith("querying 3 nodes: etcd1, etcd2, etcd3 …\n")
    one = run(tmp_path, "run-config", "etcd2")
    assert one.stderr.startswith("querying 1 node: etcd2 …\n")
    assert json.loads(run(tmp_path, "survey", "--json").stdout)["cluster"] == "prod"


def on_a_terminal(tmp_path: Path, *words: str, **environment: str) -> str:
    master, slave = pty.openpty()
    run(tmp_path, *words, stdout=slave, **environment)
    os.close(slave)
    said = b""
    try:
        while piece := os.read(master, 65536):
            said += piece
    except OSError:  # the end, on Linux
        said += b""
    os.close(master)
    return said.decode()


@pytest.mark.slow
def test_colours_on_a_terminal_and_none_with_no_color(tmp_path: Path) -> None:
    assert "\x1b[" in on_a_terminal(tmp_path, "diagnose")
    assert "\x1b[" not in on_a_terminal(tmp_path, "diagnose", NO_COLOR="1")
    assert "\x1b[" not in on_a_terminal(tmp_path, "--no-color", "diagnose")
    assert "\x1b[" in on_a_terminal(tmp_path, "diagnose", NO_COLOR="")
    assert "\x1b[" not in run(tmp_path, "diagnose").stdout


# --- exit codes ---


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(
    ("words", "code"),
    [
        (("run-config", "etcd1"), 12),
        (("init", "--from", "root@127.0.0.1:1", "-o", "-"), 12),
        (("init", "--from", "no-such-host.invalid", "-o", "-"), 12),
        (("undo", "r1", "--yes", "prod"), 12),
        (("undo",), 2),
        (("undo", "r1", "--last"), 2),
        (("clean",), 2),
        (("clean", "r1", "--finished"), 2),
        (("snapshot", "list"), 12),
        (("report", "nothing"), 3),
        (("diagnose",), 12),
    ],
)
def test_unreachable_hosts_and_usage_errors_print_no_traceback(
    tmp_path: Path, words: tuple[str, ...], code: int
) -> None:
    done = run(tmp_path, *words)
    assert done.returncode == code, done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("kind", [RemoteError, Unreachable, HostKeyProblem, LoginFailed, OutcomeUnknown])
def test_a_remote_error_that_escapes_is_undetermined(kind: type[RemoteError]) -> None:
    assert kind("etcd1", "x").code == 12


def test_init_passes_on_the_host_key_error_and_hint() -> None:
    hint = "log in once and compare the fingerprint with the one on the node's console: `ssh …`"
    node = NodeFacts(
        Host("node", "x"), reachable=False, problem=Problem("host-key", "node: its host key is not in f", hint)
    )
    error = build_unreachable_node_error("root@10.0.0.1", node)
    assert (error.code, error.message, error.hint) == (12, "root@10.0.0.1: its host key is not in f", hint)


# --- runs ---


@pytest.mark.long
def test_report_finds_a_run_by_its_last_four_characters(tmp_path: Path) -> None:
    runs = [f"r2026010{n}T120000Z-ab{n}{n}" for n in range(1, 8)]
    for name in runs:
        journal = Journal.open("prod", name, tmp_path / "state")
        journal.write("begin", command="recover", cluster="prod", survivor="etcd1")
        journal.write("end", outcome="recovered", report={"members": ["a"], "left_out": {"b": "x", "c": "y"}})
        journal.close()
    assert runs[3] in run(tmp_path, "report", "ab44").stdout
    unknown = run(tmp_path, "report", "zz99")
    assert unknown.returncode == 3
    assert unknown.stderr.count("r2026010") == 5
    table = run(tmp_path, "runs").stdout
    assert all(name in table for name in runs)
    assert "recovered (1 of 3)" in table


def test_global_options_are_moved_before_the_command() -> None:
    assert root.hoist_global_options(["diagnose", "-V", "--json"]) == ["-V", "--json", "diagnose"]
    assert root.find_command_name(root.hoist_global_options(["undo", "r1", "--inventory", "x"])) == "undo"


@pytest.mark.long
def test_an_unknown_method_exits_2_and_lists_the_methods(tmp_path: Path) -> None:
    for command in ("plan", "recover"):
        done = run(tmp_path, command, "--method", "reseat")
        assert done.returncode == 2
        assert "--method reseat: unknown method" in done.stderr
        assert "auto, reseed, reset" in done.stderr


def test_the_help_groups_commands_by_task_and_lists_them_all(capsys: pytest.CaptureFixture[str]) -> None:
    assert root.run_command_line(["--help"]) == 0
    listed = capsys.readouterr().out.partition("Recover a cluster:")[2]
    assert re.findall(r"(?m)^  (\S+)", listed)[:3] == ["init", "diagnose", "recover"] and "Commands:" not in listed
    assert set(root.build_click_group().commands) <= set(re.findall(r"(?m)^  (\S+)", listed))


def test_the_help_of_recover_has_its_main_options_first_and_every_option_once(capsys) -> None:
    assert root.run_command_line(["recover", "--help"]) == 0
    sections = [re.findall(r"(?m)^  (?:-\w, )?(--\S+)", each) for each in capsys.readouterr().out.split("\n\n")]
    main, *others = filter(None, sections)
    assert main == ["--from", "--dead", "--dry-run", "--yes"] and max(map(len, others)) <= 6
    options = [max(each.opts, key=len) for each in root.build_click_group().commands["recover"].params]
    assert sorted(sum(others, main)) == sorted([*options, "--help"])


@pytest.mark.parametrize(
    ("typed", "code", "answer"),
    [
        ("version", 0, f"fleetrecover {__version__}"),
        ("help", 0, "Recover a cluster:"),
        ("help undo", 0, "--accept-loss"),
        ("snapshot help restore", 0, "--replace-living"),
        ("restore", 2, "Did you mean 'recover', 'snapshot restore'?"),
        ("status", 2, "Did you mean 'diagnose'?"),
        ("backup", 2, "Did you mean 'snapshot save'?"),
        ("snapshot ls", 2, "Did you mean 'list'?"),
        ("diagnose -i hosts.toml", 2, "--inventory FILE"),
        ("diagnose -o json", 2, "--json"),
        ("recover -y", 2, "--yes CLUSTER"),
        ("recover --yes", 2, "--yes CLUSTER"),
        ("snapshot restore --frobnicate", 2, "fleetrecover snapshot restore --help"),
    ],
)
def test_a_habit_from_another_tool_works_or_names_the_right_words(typed, code, answer, capsys):
    settings._consoles.clear()
    assert root.run_command_line(typed.split()) == code
    assert answer in "".join(capsys.readouterr())


@pytest.mark.parametrize("typed", ["undo --last", "clean --finished"])
def test_a_dry_run_of_undo_or_clean_shows_the_plan_and_sends_no_command(typed):
    """The situation's transport fails the test if it is used."""
    said = say(Situation(recovered(lost()).survey()), [*typed.split(), "--dry-run", "--yes", "world"])
    assert said.code == 0
    assert "n1, n2, n3" in said.text and said.text.endswith("Dry run: nothing was changed.\n")


def test_a_dry_run_with_json_prints_the_commands_usual_document(capsys):
    with acted(Situation(recovered(lost()).survey())):
        assert root.run_command_line(["undo", "--last", "--dry-run", "--json"]) == 0
        undo = json.loads(capsys.readouterr().out)
        assert root.run_command_line(["clean", "--finished", "--dry-run", "--json"]) == 0
        [clean] = json.loads(capsys.readouterr().out)["runs"]
    assert (undo["outcome"], clean["outcome"], undo["nodes"]) == ("dry-run", "dry-run", ["n1", "n2", "n3"])


def test_clean_finished_shows_the_loss_of_each_run_that_one_accept_loss_covers(monkeypatch):
    survey = recovered(lost()).survey()
    nodes = [
        replace(node, run_dirs=(*node.run_dirs, *(replace(each, run="r9") for each in node.run_dirs)))
        for node in survey.nodes
    ]

    def lead(_survey, run, *, originals_only=False):
        if originals_only:
            return BackupLead()
        return BackupLead(40, where="discarded on n2") if run == "r9" else BackupLead(10**12, where="withdrawn on n1")

    monkeypatch.setattr("fleetrecover.planning.undo.clean.compare_backups_with_cluster", lead)
    for options, code in (((), 20), (("--accept-loss", str(10**12)), 0)):
        said = say(Situation(replace(survey, nodes=tuple(nodes))), ["clean", "--finished", "--dry-run", *options])
        screen = " ".join(said.text.split())
        assert said.code == code, screen
        assert "run r9: discarded on n2 is 40 revisions ahead" in screen and f"{10**12} revisions ahead" in screen
