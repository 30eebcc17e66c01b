"""Look messages up in a compiled gettext catalogue, and render them with their translated fields."""

import re
from collections.abc import Sequence
from functools import cache, cached_property
from gettext import GNUTranslations
from importlib.resources import files

from rich.cells import cell_len

from fleetrecover.language.message import Message, Placeholder, Translated, field_names, parse_template

WIDE = re.compile(r"[\u2e80-\u9fff\uff00-\uffef]")
"""Chinese characters and punctuation."""
_TOUCHING = re.compile(r"[\u3400-\u9fff][A-Za-z0-9_`+$/-]|[A-Za-z0-9_`][\u3400-\u9fff]")
_PUNCTUATION = re.compile(r"[.,:;] |[.,:;]$| ?\(|\) ?")
_ONLY_PUNCTUATION = re.compile(r"[\s.,:;()→…]+")
_FULL_WIDTH = dict(zip(".,:;()", "。，：；（）", strict=True))
_FIELD_NAME = re.compile(r"(?<=\{)[a-z]\w*(?=[!:}])")
_WIDTH = re.compile(r"([<>]?)(\d{1,3})")
"""A format that pads a text to a number of columns."""


class Translator:
    """Translates messages into Chinese. It is thread-safe."""

    def __init__(self, catalogue: GNUTranslations) -> None:
        self._catalogue = catalogue

    def translate(self, text: str) -> str:
        """Translate a message. Plain text is translated only if all of it is a message id."""
        if isinstance(text, Message):
            return self._translate_message(text)
        if not text or isinstance(text, Translated):
            return text
        return self._catalogue.gettext(text)

    def _translate_message(self, message: Message) -> str:
        template = self._translate_template(message)
        parts = [
            part if isinstance(part, str) else self._translate_field(part, message.fields[part.name])
            for part in parse_template(template)
        ]
        text = _join_with_cjk_spacing(_use_chinese_punctuation(parts) if template == message.template else parts)
        prefix = message.removed_prefix
        text = text.removeprefix(prefix if text.startswith(prefix) else _to_full_width_punctuation(prefix))
        return text.removesuffix(self.translate(message.removed_suffix))

    def _translate_template(self, message: Message) -> str:
        """Return the translated template, or else the English one."""
        current = self._templates_by_wording.get(_strip_field_names(message.template))
        if current is None or message.template in current:
            return self._call_gettext(message.template, message)
        # A journal of an earlier release may have other names for the same fields.
        old_names = dict(zip(field_names(current[0]), field_names(message.template), strict=True))
        translated = self._call_gettext(current[0], message)
        renamed = _FIELD_NAME.sub(lambda found: old_names.get(found[0], found[0]), translated)
        return renamed if message.fields.keys() >= set(field_names(renamed)) else message.template

    def _call_gettext(self, template: str, message: Message) -> str:
        if message.number is not None:
            return self._catalogue.ngettext(template, message.plural, message.number)
        return template and self._catalogue.gettext(template)  # "" is the catalogue's header

    @cached_property
    def _templates_by_wording(self) -> dict[str, list[str]]:
        """The catalogue's templates, by their text without the names of their fields."""
        templates: dict[str, list[str]] = {}
        for key in vars(self._catalogue)["_catalog"]:  # gettext has no public way to list its messages
            template = key[0] if isinstance(key, tuple) else key
            templates.setdefault(_strip_field_names(template), []).append(template)
        return templates

    def _translate_field(self, placeholder: Placeholder, value: object) -> str:
        if isinstance(value, Exception):
            value = str(value)
        if not isinstance(value, str):
            return placeholder.render(value)
        # A single word may be the name of a host, so it is translated only if it is a message.
        text = self.translate(value) if isinstance(value, Message) or " " in value else value
        if width := _WIDTH.fullmatch(placeholder.spec):
            padding = " " * (int(width[2]) - cell_len(text))
            return padding + text if width[1] == ">" else text + padding
        return text if isinstance(value, Translated) else placeholder.render(text)


def _strip_field_names(template: str) -> str:
    return _FIELD_NAME.sub("FIELD", template)


def _use_chinese_punctuation(parts: Sequence[str]) -> Sequence[str]:
    """Use Chinese punctuation between the parts of a layout, unless they are only names and numbers."""
    if not any(WIDE.search(part) for part in parts):
        return parts
    return [_to_full_width_punctuation(part) if _ONLY_PUNCTUATION.fullmatch(part) else part for part in parts]


def _to_full_width_punctuation(text: str) -> str:
    return _PUNCTUATION.sub(lambda found: _FULL_WIDTH[found[0].strip()], text)


def _join_with_cjk_spacing(parts: Sequence[str]) -> str:
    """Join parts with a space between Chinese and Latin characters, and none between two Chinese characters."""
    text = ""
    for part in parts:
        if _TOUCHING.fullmatch(text[-1:] + part[:1]):
            text += " "
        elif text[-1:] == " " and WIDE.match(text[-2:]) and WIDE.match(part):
            text = text[:-1]
        elif part[:1] == " " and WIDE.match(text[-1:]) and WIDE.match(part[1:]):
            text += part[1:]
            continue
        text += part
    return text


@cache
def load_chinese_translator() -> Translator:
    with files(__package__).joinpath("zh.mo").open("rb") as compiled:
        return Translator(GNUTranslations(compiled))
