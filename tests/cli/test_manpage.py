"""The manual page and the completion say what `--help` says, and the shells take them."""

import re
import shutil
import subprocess
import sys

import pytest

from fleetrecover.cli import manpage, root
from fleetrecover.cli.group import EXAMPLES
from fleetrecover.cli.root import build_click_group
from fleetrecover.planning.recovery.methods.registry import METHODS
from scripts.pages import findings


def test_every_command_option_and_example_is_in_the_page() -> None:
    page, found = (
        manpage.render_man_page(build_click_group()).replace("\\-", "-"),
        manpage.list_manual_entries(build_click_group()),
    )
    assert {"snapshot restore", "lab up", "diagnose", "support", ""} <= {each.path for each in found}
    for each in found:
        assert not each.path or f".SS fleetrecover {each.path} " in page
        for written, _ in each.options:
            assert f".B {written}" in page
    assert set(EXAMPLES) <= {each.path for each in found}
    for told in EXAMPLES.values():
        assert all(f"fleetrecover {example}" in page for example in told)
    assert not re.search(r"^[.'](?!TH|SH|SS|PP|TP|B )", page, re.MULTILINE)


@pytest.mark.long
def test_the_page_explains_every_finding_code() -> None:
    """It runs in a process of its own, because a code is known only once its module is imported."""
    page = subprocess.check_output([sys.executable, "-m", "fleetrecover", "manual"], text=True).replace("\\-", "-")
    explained = dict(re.findall(r"\.TP\n\.B (.+)\n(.+)", page.partition(".SH FINDINGS")[2]))
    assert list(explained) == list(findings())
    assert explained["grafted"] == "a WAL has entries of one history appended to those of another"
    assert explained["learner"] == "<member> is still a learner"
    # Such a message leaves its subject to a value, so its type needs a `meaning`.
    assert [code for code, text in explained.items() if text.startswith("<problem>")] == []
    assert [code for code, text in explained.items() if len(re.sub(r"<\w+>", "", text).split()) < 3] == []


def test_the_help_shows_examples(capsys: pytest.CaptureFixture[str]) -> None:
    assert root.run_command_line(["diagnose", "--help"]) == 0
    assert "Examples:\n    fleetrecover diagnose\n" in capsys.readouterr().out


def completed(*words: str) -> set[str]:
    """What bash offers after these words."""
    script = manpage.render_completion_script(build_click_group(), "bash")
    asked = f"{script}\nCOMP_WORDS=({' '.join(repr(word) for word in words)})\nCOMP_CWORD={len(words) - 1}\n"
    asked += "_fleetrecover; printf '%s\\n' \"${COMPREPLY[@]}\""
    done = subprocess.run(["bash"], input=asked, capture_output=True, text=True, check=True)
    assert not done.stderr
    return set(done.stdout.split())


@pytest.mark.skipif(shutil.which("bash") is None, reason="no bash here")
def test_bash_completes() -> None:
    assert completed("fleetrecover", "dia") == {"diagnose"}
    assert {"--dead", "--from", "--json"} <= completed("fleetrecover", "--json", "diagnose", "--")
    assert completed("fleetrecover", "--inventory", "recover", "snapshot", "re") == {"restore"}
    assert "--fetch" in completed("fleetrecover", "snapshot", "save", "--")


@pytest.mark.skipif(shutil.which("bash") is None, reason="no bash here")
def test_bash_offers_values_and_no_flag_where_a_value_is_due(tmp_path, monkeypatch) -> None:
    (tmp_path / "hosts.toml").write_text('cluster = "prod"\n[[hosts]]\nname = "etcd1"\n[[hosts]]\nname = "etcd2"\n')
    (tmp_path / "prod").mkdir()
    (tmp_path / "prod/r20260101T000000Z-ab12.jsonl").touch()
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    inventory = ("--inventory", str(tmp_path / "hosts.toml"))
    assert completed("fleetrecover", *inventory, "recover", "--dead", "") == {"etcd1", "etcd2"}
    assert completed("fleetrecover", "recover", "--method", "") == set(METHODS)
    assert completed("fleetrecover", "undo", "") == {"r20260101T000000Z-ab12"}
    assert completed("fleetrecover", "snapshot", "restore", "") == {"latest"}
    assert completed("fleetrecover", "recover", "--plan", "") == set()


@pytest.mark.parametrize("command", ["recover", "snapshot prune", "lab up", "drill", "undelete"])
def test_the_help_shows_none_of_the_parsers_types(command: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert root.run_command_line([*command.split(), "--help"]) == 0
    assert not re.search(r"<\w+ ?\w*>|x[<>]=|INTEGER", capsys.readouterr().out)


@pytest.mark.long
@pytest.mark.parametrize("shell", manpage.SHELLS)
def test_each_shell_can_read_its_script(shell: str) -> None:
    script = manpage.render_completion_script(build_click_group(), shell)
    assert "diagnose" in script and "restore" in script
    if shutil.which(shell) is not None:
        subprocess.run([shell, "-n"], input=script, text=True, check=True)


def test_another_shell_is_refused() -> None:
    assert root.run_command_line(["completion", "tcsh"]) == 2
