"""A message is translated by its template. Names, numbers and unknown text stay as they are."""

import io
from gettext import GNUTranslations

import pytest
from babel.messages import Catalog
from hypothesis import example, given, strategies as st
from rich.cells import cell_len

from fleetrecover.errors import Unreachable
from fleetrecover.language import (
    Translated,
    _,
    current_translator,
    detect_language,
    format_text,
    join_text,
    pad_text,
    pluralize,
    set_language,
    translate,
)
from fleetrecover.language.layout import wrap_wide_text
from fleetrecover.language.translator import Translator
from tests.language.catalogue import compiled

ENTRIES = {
    "{address}:{port} is closed": "端口 {port} 在 {address} 上已关闭",
    "{node} is down": "{node} 已停机",
    "{node}: stop {node} because {reason}": "{node}：因为{reason}，停止 {node}",
    "{node} has {keys}; nothing was changed": "{node} 有 {keys}；未做任何更改",
    "; nothing was changed": "；未做任何更改",
    "no leader": "没有 leader",
    "data": "数据",
    ("{count:,} key", "{count:,} keys"): ("{count:,} 个键",),
}
DOWN = _("{node} is down", node="n2")
STOP = _("{node}: stop {node} because {reason}", node="n1", reason=DOWN)
UNCHANGED = _("{node} has {keys}; nothing was changed", node="n1", keys=pluralize(1, "key"))


@pytest.fixture(scope="module")
def translator() -> Translator:
    catalogue = Catalog(locale="zh")
    for template, translation in ENTRIES.items():
        catalogue.add(template, translation)
    return Translator(GNUTranslations(io.BytesIO(compiled(catalogue))))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (_("{address}:{port} is closed", address="[::1]", port=2380), "端口 2380 在 [::1] 上已关闭"),
        (STOP, "n1：因为 n2 已停机，停止 n1"),
        (STOP.removeprefix("n1: "), "因为 n2 已停机，停止 n1"),
        (UNCHANGED.removesuffix(_("; nothing was changed")), "n1 有 1 个键"),
        (pluralize(1200, "key"), "1,200 个键"),
        (join_text("; ", [DOWN, _("no leader")]) + ".", "n2 已停机；没有 leader。"),
        (format_text("{} ({})", "n1", _("data")), "n1（数据）"),
        (format_text("{}", Unreachable("n1", DOWN)), "n1：n2 已停机"),
        (pad_text(_("data"), 6) + "|", "数据  |"),
        (format_text("{:>6} ", _("data")), "  数据 "),
        ("no leader", "没有 leader"),
        # What is not a message, or not in the catalogue, is left alone.
        (_("{node} is down", node="data"), "data 已停机"),
        (join_text(", ", ["n1", "data"]), "n1, data"),
        (_("{node} is new: {reason}", node="n1", reason=DOWN), "n1 is new: n2 已停机"),
        ("n2 is down", "n2 is down"),
        (Translated("no leader"), "no leader"),
        (join_text("; ", []), ""),
        ("", ""),
    ],
)
def test_messages_are_translated_as_expected(translator: Translator, text: str, expected: str) -> None:
    assert translator.translate(text) == expected


@given(st.text(alphabet="成员，。（ab `1 ", max_size=60), st.integers(20, 50))
def test_wrapping_wide_characters_keeps_all_text(text: str, width: int) -> None:
    assert "".join(wrap_wide_text(text, width, "", "  ")).replace(" ", "") == text.replace(" ", "")


UNIT = st.from_regex(
    r"（{0,2}([成员] ?|[ab1]{1,30} |`[ab1][ab1 。]{0,30}` |([成员]|[ab1]{1,30}|`a b`)[，。]{1,12})", fullmatch=True
)
"""What must stay on one line: a character, a word or a command, with its punctuation."""


@given(st.lists(UNIT, min_size=1, max_size=20), st.integers(20, 50))
@example(["`111111111111。。1` ", "成" + "。" * 12], 20)
def test_wrapping_fills_each_line_with_whole_units(units: list[str], width: int) -> None:
    left = list(units)
    for number, line in enumerate(wrap_wide_text("".join(units), width, "", "  ")):
        indent = "  " if number else ""
        grown = [indent + "".join(left[:count]).rstrip() for count in range(1, len(left) + 1)]
        count = grown.index(line) + 1
        assert count == 1 or cell_len(line) <= width
        assert count == len(left) or cell_len(grown[count]) > width
        del left[:count]
    assert not left


def test_the_lang_option_overrides_the_locale() -> None:
    assert detect_language(["diagnose"], {"LANG": "zh_CN.UTF-8"}) == "zh"
    assert detect_language(["--lang", "en", "diagnose"], {"LANG": "zh_CN.UTF-8"}) == "en"
    assert detect_language(["lab", "ssh", "--", "--lang", "zh"], {}) == "en"


def test_english_uses_no_translator() -> None:
    set_language("en")
    text = Translated("as it is")
    assert current_translator() is None and translate(text) is text
