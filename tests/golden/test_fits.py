"""The answer fits on the terminal, in every scene: 80 x 24 for up to three hosts, 100 x 40 for more; what is left out is named.

`plan` is no answer but a document: it goes through a pager there (tests/report/test_pager.py).
"""

import re
import shlex

import pytest
from rich.cells import cell_len

from tests.golden.scenes import drawn, names, scene
from tests.golden.stage import say
from tests.terminal import commands_in, next_of

ASKED = "fleetrecover: confirmation needed"
"""What is said where a person would see a question, which takes an empty line and its own."""
QUESTION = ["", "Type the name"]


def size_for(hosts: int) -> tuple[int, int]:
    """Columns and rows."""
    return (80, 24) if hosts <= 3 else (100, 40)


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("name", names())
def test_every_commands_output_fits_the_screen(name: str) -> None:
    there = scene(name)
    situation = there.situation()
    width, height = size_for(len(situation.survey.nodes))
    for words in there.typed:
        if words.startswith("plan"):
            continue
        text = say(situation, shlex.split(words), width, height).text
        seen = text.partition(ASKED)[0].splitlines() + (QUESTION if ASKED in text else ["$ "])
        assert len(seen) <= height, (words, len(seen), text)
        too_wide = [line for line in seen if cell_len(line) > width and len(line.split()) > 1]
        too_wide = [line for line in too_wide if commands_in(line) != [line.strip()]]  # a command is never wrapped
        assert not too_wide, (words, too_wide)


@pytest.mark.sampled(first=5)
@pytest.mark.parametrize("name", names())
def test_hidden_output_is_shown_by_the_suggested_verbose_command(name: str) -> None:
    there = scene(name)
    situation = there.situation()
    size = size_for(len(situation.survey.nodes))
    for words in there.typed:
        if not words.startswith("diagnose"):
            continue
        short, whole = (say(situation, shlex.split(typed), *size).text for typed in (words, f"{words} -v"))
        assert "hidden; diagnose -v" not in whole
        assert next_of(whole) == next_of(short)
        shown = re.findall(r"(?m)^  (?:error|warning|info) ", whole)
        assert len(shown) >= len(re.findall(r"(?m)^  (?:error|warning|info) ", short)) + ("hidden;" in short)


@pytest.mark.sampled(first=2)
@pytest.mark.parametrize("name", names())
def test_a_diagnosis_has_the_verdict_then_the_table_and_no_long_command_inside_a_sentence(name: str) -> None:
    there = scene(name)
    for words in (each for each in there.typed if each.startswith("diagnose")):
        text = say(there.situation(), shlex.split(words), 80, 24).text
        assert [each for each in re.findall(r"`([^`]+)`", text) if len(each.split()) > 3] == []
        assert re.match(r"querying .*\n(?:Cluster .*\n(?:  .*\n)*\nNODE |fleetrecover: )", text), text


def test_a_split_has_one_row_for_each_side_and_ends_with_the_command() -> None:
    lines = say(scene("drawn-801").situation(), ["diagnose"], 80, 24).text.splitlines()
    assert lines[1] == "Cluster world: undetermined (split brain)"
    assert [line for line in lines if line.startswith("  - ")] == [
        "  - n3 (available): revision 1, empty",
        "  - n1: revision at least 5, 5 writes in the WAL",
    ]
    assert lines[-1].strip() == "fleetrecover recover --survivor n1"


def test_the_advice_for_several_unreachable_members_is_given_once() -> None:
    text = say(drawn(1004).situation(), ["diagnose"], 80, 40).text
    assert commands_in(text) == ["fleetrecover recover --dead n2 --dead n5"]
