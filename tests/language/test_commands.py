"""The main commands do the same in Chinese as in English, and leave no English sentence in their output."""

import re

import pytest

from fleetrecover.cli import root
from fleetrecover.cli.context import settings
from fleetrecover.cli.manpage import list_manual_entries
from tests.golden.scenes import scene
from tests.golden.stage import say
from tests.language.builders import english_in
from tests.terminal import commands_in


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("name", ["lost", "all-down", "recovered", "healthy-but-ill", "drawn-654", "drawn-59"])
def test_a_scene_has_the_same_result_and_no_english(name: str) -> None:
    """English appears where an f-string or `str.join` has combined messages: use `formatted` or `joined` there."""
    there = scene(name)
    problems = [node.problem for node in there.situation().survey.nodes if node.problem]
    # The simulated hosts report their problems as plain text, where the SSH client would give messages.
    simulated = [text.partition(": ")[2] or text for each in problems for text in (each.message, each.hint) if text]
    for words in there.typed:
        english, chinese = (
            say(there.situation(), ["--lang", language, *words.split()], width=900) for language in ("en", "zh")
        )
        assert (english.code, english.plan) == (chinese.code, chinese.plan)
        assert sorted(commands_in(english.text)) == sorted(commands_in(chinese.text))
        assert not [line for line in english_in(chinese.text) if not any(text in line for text in simulated)]


@pytest.mark.long
def test_no_help_has_english(capsys: pytest.CaptureFixture[str]) -> None:
    for entry in list_manual_entries(root.build_click_group()):
        assert root.run_command_line(["--lang", "zh", *entry.path.split(), "--help"]) == 0
        lines = english_in(capsys.readouterr().out)
        assert not [line for line in lines if not re.match(r"(用法：| *)fleetrecover ", line)]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("diagnos", "没有 'diagnos' 这个命令。是否想输入 'diagnose'？"),
        ("diagnose --ded n1", "没有这个选项：--ded（可能是：--dead）"),
        ("diagnose --dead", "选项 '--dead' 需要一个参数。"),
        ("inspect", "缺少参数 'DIR-OR-FILE'。"),
    ],
)
def test_a_usage_error_is_translated_but_not_in_json(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, words: str, expected: str
) -> None:
    monkeypatch.setattr(settings, "_consoles", {})
    assert root.run_command_line(["--lang", "zh", "--json", *words.split()]) == 2
    printed = capsys.readouterr()
    assert expected in printed.err
    assert printed.out.isascii()
