"""Keeps a language's catalogue in step with the sources: `python -m tests.language --write` adds and drops what came and went."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from fleetrecover.language.catalogue import Translation, catalogue
from fleetrecover.language.template import PLACE, lookup_key, parse
from tests.language.extract import Text

HEAD = """# fleetrecover in {language}. `python -m tests.language --write` keeps it in step with the sources: docs/design.md
msgid ""
msgstr ""
"Language: {language}\\n"
"MIME-Version: 1.0\\n"
"Content-Type: text/plain; charset=UTF-8\\n"
"Content-Transfer-Encoding: 8bit\\n"
"""


MANY = 12
"""Letters that a template must have for another one with the same to be taken for it."""


def quoted(text: str) -> str:
    """A string as a catalogue has it.

    >>> print(quoted('a "b"'))
    "a \\"b\\""
    """
    for plain, escaped in (("\\", "\\\\"), ('"', '\\"'), ("\n", "\\n"), ("\t", "\\t")):
        text = text.replace(plain, escaped)
    return f'"{text}"'


def written(language: str, texts: Iterable[Text], words: Iterable[Translation], known: Mapping[str, str]) -> str:
    """The whole catalogue: the words, then the texts in the order in which a person meets them."""
    parts = [HEAD.format(language=language)]
    parts += [f"msgctxt {quoted(e.context)}\nmsgid {quoted(e.text)}\nmsgstr {quoted(e.translation)}\n" for e in words]
    for text in texts:
        lines = [f"#. {{{at}}} {what}" for at, what in enumerate(text.holds)]
        lines.append(f"#: {text.place.partition(':')[0]}")
        lines += [f"msgid {quoted(text.template)}", f"msgstr {quoted(known.get(text.template, ''))}"]
        parts.append("\n".join(lines) + "\n")
    return "\n".join(parts)


def brought_up_to_date(language: str, texts: Iterable[Text]) -> str:
    """The catalogue as it should be now, with every translation that it has for what there still is."""
    entries = list(catalogue(language))
    known = {entry.text: entry.translation for entry in entries if not entry.context}
    alike = {_bare(text): translation for text, translation in known.items() if parse(text).letters > MANY}
    texts = list(texts)
    known = {text.template: known.get(text.template) or alike.get(_bare(text.template), "") for text in texts}
    return written(language, texts, [entry for entry in entries if entry.context], known)


def _bare(template: str) -> str:
    """A template without what is known of its places: where only that has changed, its translation still holds."""
    return PLACE.sub(lambda found: f"{{{found[1]}}}", lookup_key(template))
