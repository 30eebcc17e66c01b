"""What a command imports, counted: help in an outage comes at once, and a program may ask for `runs` often."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from fleetrecover.cli import entry
from fleetrecover.records.journal import Journal

ROOT = Path(__file__).parents[1]
SLOW = {"fabric", "paramiko", "invoke", "tenacity", "cryptography", "crc32c", "yaml", "_ssl", "pydantic"}
"""What only a command that reaches a node, or looks into a certificate, needs."""
COUNT = """
import contextlib, io, json, sys
from fleetrecover.cli.root import run
with contextlib.redirect_stdout(io.StringIO()) as out:
    code = run(sys.argv[1:])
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
        (("--help",), "The rehearsal fleet, kept, to practise on."),
        (("diagnose", "--help"), "--dead"),
        (("recover", "--help"), "--survivor"),
        (("snapshot", "--help"), "Snapshots: list"),
    ],
)
def test_help_imports_nothing_that_works(tmp_path: Path, words: tuple[str, ...], said: str) -> None:
    told, modules = imported(tmp_path, *words)
    assert said in told
    assert not {name.split(".")[0] for name in modules} & (SLOW | {"rich"})
    assert not ours(modules) & {"lab", "remote", "etcd", "docker", "facts", "survey", "recover", "snapshots"}


QUICK = """
import json, sys
from fleetrecover.cli.entry import main
main()
print(json.dumps(sorted(sys.modules)), file=sys.stderr)
"""


@pytest.mark.parametrize("word", ["--help", "-h", "--version", "-V"])
def test_the_parser_is_not_imported_for_help_and_version(tmp_path: Path, word: str) -> None:
    environment = {key: value for key, value in os.environ.items() if key != "COLUMNS"} | {"PYTHONPATH": str(ROOT)}
    argv = [sys.executable, "-c", QUICK, word]
    done = subprocess.run(argv, capture_output=True, text=True, cwd=tmp_path, env=environment, check=True)
    assert {name for name in json.loads(done.stderr) if name.startswith("fleetrecover")} == {
        "fleetrecover",
        "fleetrecover.cli.entry",
    }
    assert not {"typer", "rich", "dataclasses", "typing"} & set(json.loads(done.stderr))
    assert done.stdout == imported(tmp_path, word, COLUMNS="80")[0]


def test_the_kept_help_is_what_the_parser_prints() -> None:
    assert entry.page() == entry.made(), "write it anew: python -m fleetrecover.cli.entry"
    assert entry.page("zh") == entry.made("zh"), "write it anew: python -m fleetrecover.cli.entry"


def test_a_narrow_terminal_has_its_help_made_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "60")
    assert entry.quick(["--help"]) is None
    monkeypatch.setenv("COLUMNS", "200")
    assert entry.quick(["--help"]) == entry.page()
    assert entry.quick(["diagnose", "--help"]) is None


def test_runs_and_their_json_import_nothing_that_judges(tmp_path: Path) -> None:
    for words in (("runs",), ("runs", "--json")):
        _, modules = imported(tmp_path, *words)
        assert not {name.split(".")[0] for name in modules} & SLOW
        assert not ours(modules) & {"lab", "remote", "etcd", "docker", "facts", "survey", "recover", "snapshots"}


def test_a_part_is_imported_when_it_is_wanted(tmp_path: Path) -> None:
    told, modules = imported(tmp_path, "lab", "--help")
    assert "power-off" not in told and "break" in told
    assert "fleetrecover.cli.subcommands.lab" in modules
    assert "cryptography" not in modules


@pytest.mark.parametrize("words", [("runs",), ("runs", "--json"), ("--json", "runs")])
def test_past_runs_are_told_without_the_parser_and_as_it_tells_them(words: tuple[str, ...], tmp_path: Path) -> None:
    journal = Journal.open("prod", "r20260101T000000Z-ab12", tmp_path)
    journal.write("begin", command="recover", survivor="etcd1")
    journal.close()
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "FLEETRECOVER_STATE": str(tmp_path)}
    argv = [sys.executable, "-c", QUICK, *words]
    done = subprocess.run(argv, capture_output=True, text=True, cwd=tmp_path, env=environment, check=True)
    assert not {"typer", "fleetrecover.cli.root"} & set(json.loads(done.stderr))
    assert "ab12" in done.stdout
    assert done.stdout == imported(tmp_path, *words)[0]
    journal.path.write_text("not JSON\n\n{}\n")
    broken = subprocess.run(argv, capture_output=True, text=True, cwd=tmp_path, env=environment, check=False)
    assert (broken.returncode, "not JSON" in broken.stderr) == (3, True)


def test_a_terminal_hears_of_us_before_anything_is_imported() -> None:
    """That alone takes most of the tenth of a second after which a person wonders."""
    code = (
        "import json, sys; from fleetrecover.cli.entry import greet; said = greet(['diagnose']); "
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
        assert os.read(mine, 100) == b"fleetrecover begins ...\r"
    finally:
        os.close(mine)
        os.close(theirs)
    assert {name for name in modules if name.startswith("fleetrecover")} == {"fleetrecover", "fleetrecover.cli.entry"}
    assert not {"typer", "rich", "dataclasses"} & set(modules)
