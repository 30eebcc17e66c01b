"""Every text that a person may read has a translation that fits it; what is missing, or there for nothing, is named."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections import Counter

import pytest

from fleetrecover.language.catalogue import HERE, Translation, catalogue
from fleetrecover.language.reader import chinese
from fleetrecover.language.template import numbered, parse, unfit
from tests.language.catalogues import written
from tests.language.extract import Text, texts

LATER = ("etcd/", "docker/", "lab/", "commands/")
"""What says why a byte, a container's setting or the rehearsal fleet is not as it should be: read last, translated last."""
FIRST_FLOOR, FLOOR = 0.9, 0.85
"""Shares of the texts that must have a translation: messages are written every day, `python -m tests.language` names the new."""
UNUSED = 0.1
"""Share of the catalogue that may wait for being dropped."""
CODE = re.compile(r"`[^`]*`")
SHOWN = 20


@pytest.fixture(scope="module")
def found() -> list[Text]:
    return texts()


@pytest.fixture(scope="module")
def entries() -> list[Translation]:
    return [entry for entry in catalogue("zh") if not entry.context]


@pytest.mark.long
def test_what_a_person_meets_first_is_translated(found: list[Text], entries: list[Translation]) -> None:
    known = {entry.text for entry in entries if entry.translation}
    for floor, some in ((FIRST_FLOOR, [t for t in found if not t.place.startswith(LATER)]), (FLOOR, found)):
        missing = [f"{text.place}: {text.template}" for text in some if text.template not in known]
        told = "\n".join([f"{len(missing)} of {len(some)} have no translation, such as", *missing[:SHOWN]])
        assert 1 - len(missing) / len(some) >= floor, told


@pytest.mark.long
def test_little_is_translated_that_nobody_says(found: list[Text], entries: list[Translation]) -> None:
    there = {text.template for text in found}
    unused = [entry.text for entry in entries if entry.text not in there]
    told = "\n".join([f"{len(unused)} are said nowhere; python -m tests.language --write drops them", *unused[:SHOWN]])
    assert len(unused) <= UNUSED * len(entries), told


def with_numbers(entries):
    return [Translation(*numbered(entry.text, entry.translation)) for entry in entries]


def test_every_translation_fits(entries: list[Translation]) -> None:
    """Each place is kept, but for words of grammar; so is each command, in the same order."""
    for entry in with_numbers(entries):
        if entry.translation:
            assert not unfit(entry.text, entry.translation), (
                entry.text,
                entry.translation,
                unfit(entry.text, entry.translation),
            )
            said, there = (
                CODE.findall(re.sub(r"\{(\d+)[^{}]*\}", r"{\1}", text)) for text in (entry.translation, entry.text)
            )
            assert said == there, (entry.text, entry.translation)


def test_words_of_which_one_is_said_are_translated(entries: list[Translation]) -> None:
    reader = chinese()
    for entry in with_numbers(entries):
        if not entry.translation or entry.translation == entry.text:
            continue
        there = {place.number: place for place in parse(entry.text).places}
        for place in parse(entry.translation).places:
            for word in () if place.words else there[place.number].words:
                assert not re.match(r"[A-Za-z]", word) or reader.told(word) != word, (
                    entry.text,
                    entry.translation,
                    word,
                )


def test_nothing_stands_in_it_twice(entries: list[Translation]) -> None:
    assert not [text for text, times in Counter(entry.text for entry in entries).items() if times > 1]


def test_a_catalogue_reads_back_as_written() -> None:
    texts = [Text('a "b" \\ {0}\nc\td', "x.py:1", ("some.name",)), Text("plain text", "y.py:2", ())]
    made = written("zh", texts, [Translation("none", "无", "word")], {"plain text": "纯文本"})
    assert made.count("msgid") == 4


@pytest.mark.skipif(shutil.which("msgfmt") is None, reason="gettext is not installed")
def test_gettext_reads_it() -> None:
    done = subprocess.run(["msgfmt", "-o", "/dev/null", HERE / "zh.po"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
