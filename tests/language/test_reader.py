"""A finished text in Chinese: whatever it is made of, its numbers, names and commands stay; what is not known stays English."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.cells import cell_len

from fleetrecover.language import Translated, of_words, speak, spoken, told
from fleetrecover.language.catalogue import Translation
from fleetrecover.language.layout import wide_lines
from fleetrecover.language.reader import LONGEST, Translator, chinese
from tests.golden.scenes import scene
from tests.golden.stage import say

HEARD = {
    "n1 has no etcd container": "n1 没有 etcd 容器",
    "n1: certificate /a/b.pem expired 2025-12-31": "n1：证书 /a/b.pem 已于 2025-12-31 过期",
    "querying 3 nodes: data, none, leader …": "正在询问 3 个节点：data, none, leader …",
    "the snapshot of data is there": "the snapshot of data is there",
    "Cannot connect to the Docker daemon": "Cannot connect to the Docker daemon",
    "  warning ": "  警告    ",
}
"""What is said, and what is heard; hosts may be called as they like."""


@pytest.mark.parametrize("text", HEARD)
def test_what_is_heard(text: str) -> None:
    assert chinese().told(text) == HEARD[text]


def test_an_order_of_places_may_change_and_a_command_never_does() -> None:
    reader = Translator(
        [Translation("on {0:=}: `{1}`", "在 {0} 上：`{1}`"), Translation("{0} on {1:=}", "{1} 上的 {0}")]
    )
    two = "on n1: `rm a on b`, on n2: `rm c; rm d`"
    assert reader.told(two) == "在 n1 上：`rm a on b`，在 n2 上：`rm c; rm d`"


def test_a_translation_that_loses_a_number_is_not_used() -> None:
    assert Translator([Translation("it has 3 logs", "有日志")]).told("it has 3 logs") == "it has 3 logs"
    assert Translator([Translation("it has {0}", "有日志")]).told("it has logs") == "it has logs"


def test_a_long_answer_of_a_node_is_left_alone() -> None:
    for text in ("on n1: " * LONGEST, "a: b; " * 90, "no " + "member " * 400):
        assert chinese().told(text) == text


@pytest.mark.long
@given(
    st.lists(
        st.sampled_from([*HEARD, "n1", "`rm -rf /a; b`", ": ", "; ", " on ", "(", ")", "12", "\n", " to ", ", "]),
        max_size=9,
    )
)
def test_whatever_is_put_together_keeps_its_facts(parts: list[str]) -> None:
    text = " ".join(parts)
    said = chinese().told(text)
    assert sorted(re.findall(r"\d+", said)) == sorted(re.findall(r"\d+", text))
    assert re.findall(r"`[^`]*`", said) == re.findall(r"`[^`]*`", text)


@given(st.text(alphabet="成员，。（ab `1 ", max_size=60), st.integers(20, 50))
def test_no_line_is_wider_and_nothing_is_lost(text: str, width: int) -> None:
    lines = wide_lines(text, width, "", "  ")
    held = max((cell_len(found) for found in re.findall(r"`[^`]*`|[ab1`]+", text)), default=0)
    assert all(cell_len(line) <= max(width, held + 8) for line in lines)
    assert re.sub(r"[\s\\]", "", "".join(lines)) == re.sub(r"\s", "", text)


def test_the_language_is_the_option_s_then_the_locale_s() -> None:
    assert of_words(["diagnose"], {"LANG": "zh_CN.UTF-8"}) == "zh"
    assert of_words(["--lang", "en", "diagnose"], {"LANG": "zh_CN.UTF-8"}) == "en"
    assert of_words(["lab", "ssh", "--", "--lang", "zh"], {}) == "en"


def test_english_costs_nothing() -> None:
    speak("en")
    text = Translated("as it is")
    assert spoken() is None and told(text) is text


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("name", ["lost", "all-down", "recovered", "healthy-but-ill", "drawn-654", "drawn-59"])
def test_the_same_is_said_and_would_be_done(name: str) -> None:
    """In both languages: the exit code, the plan, every number and command; and nearly nothing stays English."""
    there = scene(name)
    for words in there.typed:
        english, other = (say(there.situation(), ["--lang", lang, *words.split()], width=400) for lang in ("en", "zh"))
        assert (english.code, english.plan) == (other.code, other.plan)
        codes = [re.findall(r"`[^`\n]*`", said.text) for said in (english, other)]
        assert sorted(codes[0]) == sorted(codes[1])
        left = re.findall(
            r"(?<![\w/`-])[a-z]{2,} [a-z]{2,} [a-z]{2,}(?![\w/`-])", re.sub(r"`[^`]*`|\n {8}.*", "", other.text)
        )
        assert len(set(left)) <= 2, left
