"""What a command imports, counted: help in an outage comes at once, and a program may ask for `runs` often."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
SLOW = {"fabric", "paramiko", "invoke", "tenacity", "cryptography", "crc32c", "yaml", "_ssl", "pydantic"}
"""What only a command that reaches a node, or looks into a certificate, needs."""
COUNT = """
import contextlib, io, json, sys
from fleetrecover.cli.root import run_command_line
with contextlib.redirect_stdout(io.StringIO()) as out:
    code = run_command_line(sys.argv[1:])
print(json.dumps([code, out.getvalue(), sorted(sys.modules)]))
"""


def imported(tmp_path: Path, *words: str, **environment: str) -> tuple[str, set[str]]:
    """What that command line prints, and the modules that it has imported."""
    done = subprocess.run(
        [sys.executable, "-c", COUNT, *words],
        capture_output=True,
        text=True,
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "FLEETRECOVER_STATE": str(tmp_path), **environment},
        check=True,
    )
    code, out, modules = json.loads(done.stdout)
    assert code == 0, done.stderr
    return out, set(modules)


def ours(modules: set[str]) -> set[str]:
    return {name.split(".")[1] for name in modules if name.startswith("fleetrecover.")}


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--version",), "fleetrecover 0."),
        (("-V",), "fleetrecover 0."),
        (("--help",), "Manage a local practice cluster."),
        (("diagnose", "--help"), "--dead"),
        (("recover", "--help"), "--survivor"),
        (("snapshot", "--help"), "List, save"),
    ],
)
def test_help_imports_no_heavy_module(tmp_path: Path, words: tuple[str, ...], said: str) -> None:
    told, modules = imported(tmp_path, *words)
    assert said in told
    assert not {name.split(".")[0] for name in modules} & (SLOW | {"rich"})
    assert not ours(modules) & {"lab", "remote", "etcd", "docker", "facts", "survey", "flows", "snapshots"}


def test_the_runs_command_imports_no_survey_or_ssh_module(tmp_path: Path) -> None:
    for words in (("runs",), ("runs", "--json")):
        _, modules = imported(tmp_path, *words)
        assert not {name.split(".")[0] for name in modules} & SLOW
        assert not ours(modules) & {"lab", "remote", "etcd", "docker", "facts", "survey", "flows", "snapshots"}


def test_english_loads_no_catalogue(tmp_path: Path) -> None:
    for language in ("en", "zh"):
        _, modules = imported(tmp_path, "--lang", language, "runs")
        assert ("fleetrecover.language.translator" in modules) == (language == "zh")


def test_a_subcommand_is_imported_on_demand(tmp_path: Path) -> None:
    told, modules = imported(tmp_path, "lab", "--help")
    assert "power-off" not in told and "break" in told
    assert "fleetrecover.cli.subcommands.lab" in modules
    assert "cryptography" not in modules


def test_a_startup_message_is_printed_before_the_slow_imports() -> None:
    """That alone takes most of the tenth of a second after which a person wonders."""
    code = (
        "import json, sys; from fleetrecover.cli.entry import print_startup_line; said = print_startup_line(['diagnose']); "
        "print(json.dumps([said, sorted(sys.modules)]), flush=True)"
    )
    mine, theirs = os.openpty()
    gone = ("CI", "NO_COLOR")
    environment = {key: value for key, value in os.environ.items() if key not in gone}
    environment |= {"TERM": "xterm", "PYTHONPATH": str(ROOT)}
    try:
        done = subprocess.run(
            [sys.executable, "-c", code], stdout=subprocess.PIPE, stderr=theirs, env=environment, check=True
        )
        said, modules = json.loads(done.stdout)
        assert said
        assert os.read(mine, 100) == b"fleetrecover is starting ...\r"
    finally:
        os.close(mine)
        os.close(theirs)
    assert {name for name in modules if name.startswith("fleetrecover")} <= {
        "fleetrecover",
        "fleetrecover.cli",
        "fleetrecover.cli.entry",
        "fleetrecover.language",
        "fleetrecover.language.message",
        "fleetrecover.util",
        "fleetrecover.util.streams",
    }
    assert not {"typer", "rich", "dataclasses"} & set(modules)
