"""Files that are too large, too deep, oddly named or unreadable get an error that names the file and the cause."""

import errno
import json
import os
from pathlib import Path

import pytest

from fleetrecover import bounds
from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible import program as ansible_tool
from fleetrecover.records.journal import read_events, read_past_runs
from fleetrecover.snapshots.listing import resolve_local_file
from fleetrecover.util import documents, files

HOST = '[[hosts]]\nname = "a"\naddress = "127.0.0.1"\n'
RKE = "nodes: [{address: 127.0.0.1, role: [etcd], hostname_override: n1}]\n"
ALIASES = "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [{f'*a{n - 1}, ' * 9}]\n" for n in range(1, 11))
CHAIN = "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [*a{n - 1}]\n" for n in range(1, 200))
INVENTORY, INIT = "hosts --inventory", "init -o - --from"
PLAN, SURVEY = "recover --plan", "diagnose --from"


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(ansible_tool, "find_ansible_inventory", lambda: None)

    def go(command, name, text=None):
        monkeypatch.setattr(settings, "_consoles", {})
        if text is not None:
            Path(name).write_text(text, encoding="utf-8")
        code = root.run_command_line([*command.split(), name])
        said = capsys.readouterr()
        return code, " ".join((said.out + said.err).split())

    return go


REFUSED = {
    "aliases.yml": (INIT, ALIASES + RKE, "aliases expanded"),
    "aliases": (INIT, ALIASES, "aliases expanded"),
    "chain.yml": (INIT, CHAIN, "nested too deeply"),
    "cycle.yml": (INIT, "a: &a [*a]", "nested too deeply"),
    "deep.yml": (INIT, "[" * 5000, "nested too deeply"),
    "deep.toml": (INVENTORY, "a = " + "[" * 600 + "]" * 600, "nested too deeply"),
    "dotted.toml": (INVENTORY, "a." * 100_000 + "a = 1", "nested too deeply"),
    "number.toml": (INVENTORY, "a = " + "9" * 5000, "digits"),
    "plan.json": (PLAN, "[" * 5000 + "]" * 5000, "nested too deeply"),
    "survey.json": (SURVEY, "[" * 500 + "]" * 500, "nested too deeply"),
    "comment.ini": (INIT, "[etcd]\na\n[all:vars]\nansible_user=ops  # checked\n", "line 4: user is"),
    "pasted.yml": (INIT, RKE.replace("0.1", "0.1\u200b"), "U+200B ZERO WIDTH SPACE"),
    "value.toml": (INVENTORY, f'cluster = "p"\n{HOST}user = "ops\u200b"', "U+200B ZERO WIDTH SPACE"),
    "syntax.toml": (INVENTORY, f'cluster\u00a0= "p"\n{HOST}', "U+00A0 NO-BREAK SPACE"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_the_error_names_the_file_and_the_cause(run, name):
    command, text, cause = REFUSED[name]
    code, said = run(command, name, text)
    assert code == 3, said
    assert name in said, said
    assert cause in said, said


@pytest.mark.parametrize("command", [INVENTORY, INIT, PLAN, SURVEY])
def test_a_large_file_is_refused_with_the_limit(run, command):
    with Path("large.yml").open("wb") as file:
        file.truncate(bounds.SAVED_FILE + 1)
    code, said = run(command, "large.yml")
    assert code == 3, said
    assert "larger than the limit of" in said, said


def test_a_file_without_an_end_is_refused():
    with pytest.raises(OSError, match="limit of 1 MiB"):
        files.read_bytes(Path("/dev/zero"), bounds.MIB)


def test_variables_are_measured_before_ansible_reads_them(run, monkeypatch):
    monkeypatch.setattr(ansible_tool, "find_ansible_inventory", lambda: "false")
    Path("group_vars").mkdir()
    Path("group_vars/all.yml").write_text(ALIASES)
    code, said = run(INIT, "hosts.ini", "[etcd]\na\n")
    assert code == 3, said
    assert "all.yml, line" in said, said


def test_a_deep_journal_is_refused(tmp_path):
    (tmp_path / "r.jsonl").write_text("[" * 5000 + "]" * 5000)
    with pytest.raises(InputError, match="line 1: it is nested too deeply"):
        read_events(tmp_path / "r.jsonl")


@pytest.mark.parametrize("parse", [documents.parse_json, documents.parse_yaml])
def test_the_nesting_limit_is_exact(parse):
    text = "[" * bounds.FILE_DEPTH + "]" * bounds.FILE_DEPTH
    assert parse(text) == json.loads(text)
    with pytest.raises(documents.OverLimit):
        parse(f"[{text}]")


def test_ordinary_aliases_work():
    assert documents.parse_yaml("a: &a {x: 1}\nb: {<<: *a, y: 2}")["b"] == {"x": 1, "y": 2}


@pytest.mark.parametrize(("name", "text"), [("C.YML", RKE), ("HOSTS.Yaml", "etcd: {hosts: {n1: }}")])
def test_endings_in_any_case(run, name, text):
    code, said = run(INIT, name, text)
    assert code == 0, said
    assert 'name = "n1"' in said, said


def test_names_in_another_script_are_replaced_with_a_note(run):
    code, said = run(INIT, "c.yml", "cluster_name: 生产\n" + RKE.replace("n1", "münchen"))
    assert code == 0
    assert "'生产' was renamed to local" in said
    assert "'münchen' was renamed to munchen" in said


@pytest.fixture
def closed_directory(monkeypatch):
    stat = os.stat

    def denied(path, **how):  # root may enter every real directory
        if "closed/" in str(path):
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return stat(path, **how)

    monkeypatch.setattr(os, "stat", denied)


@pytest.mark.parametrize("command", [INVENTORY, INIT, "check --all", "init --from root@127.0.0.1:1 --key"])
@pytest.mark.usefixtures("closed_directory")
def test_a_directory_that_may_not_be_entered(run, command):
    code, said = run(command, "closed/hosts.toml")
    assert code == 3, said
    assert "Permission denied" in said, said


@pytest.mark.usefixtures("closed_directory")
def test_a_data_directory_that_may_not_be_entered_is_not_called_empty(run, tmp_path):
    (tmp_path / "closed/member/wal").mkdir(parents=True)
    code, said = run("inspect", "closed")
    assert code == 3, said
    assert "Permission denied" in said, said


@pytest.mark.usefixtures("closed_directory")
def test_journals_that_may_not_be_looked_at_are_not_called_absent(tmp_path):
    with pytest.raises(PermissionError):
        list(read_past_runs(tmp_path / "closed/state"))


@pytest.mark.parametrize("closed", ["state", "state/prod"])
@pytest.mark.parametrize("command", ["report --last", "report 1ead", "runs"])
def test_journals_that_may_not_be_listed_are_not_called_absent(tmp_path, monkeypatch, capsys, command, closed):
    (tmp_path / "state/prod").mkdir(parents=True)
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path / "state"))
    scandir = os.scandir

    def denied(path):  # root may list every real directory
        if Path(path) == tmp_path / closed:
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return scandir(path)

    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", denied)
        assert root.run_command_line(command.split()) == 3
    assert "Permission denied" in " ".join(capsys.readouterr().err.split())


def test_a_directory_that_may_not_be_listed_hides_no_other_journal(tmp_path, monkeypatch):
    for name in ("lost+found", "prod"):
        (tmp_path / name).mkdir()
    (tmp_path / "prod/r20260101T000000Z-1ead.jsonl").touch()
    scandir = os.scandir

    def denied(path):
        if Path(path).name == "lost+found":
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return scandir(path)

    monkeypatch.setattr(os, "scandir", denied)
    assert [each.run for each in read_past_runs(tmp_path)] == ["r20260101T000000Z-1ead"]


@pytest.mark.usefixtures("closed_directory")
def test_a_snapshot_that_may_not_be_looked_at_is_taken_for_a_path_on_the_nodes(tmp_path):
    assert resolve_local_file(str(tmp_path / "closed/snapshot.zip")) is None
