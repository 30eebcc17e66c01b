"""Store the templates of messages beside their English text, so that a journal can be shown in another language.

Each field is stored as it was rendered, so a value that a message abbreviates or omits is not stored.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from fleetrecover.language.message import Message, Placeholder, Translated, field_names, parse_template


def extract_templates(document: object) -> dict[str, Any]:
    """Return the stored form of each message with fields in a JSON document, by its English text."""
    return {message: _encode_message(message) for message in _iter_messages(document) if message.fields}


def restore_messages(document: Any, templates: object) -> Any:
    """Return a JSON document in which the texts that `extract_templates` described are messages again."""
    if isinstance(document, dict):
        return {key: restore_messages(value, templates) for key, value in document.items()}
    if isinstance(document, list):
        return [restore_messages(value, templates) for value in document]
    if isinstance(document, str) and isinstance(templates, dict) and document in templates:
        try:
            message = _decode_message(templates[document])
        except AttributeError, KeyError, TypeError, ValueError:
            return document  # a damaged entry costs only the translation
        return message if message == document else document
    return document


def _iter_messages(document: object) -> Iterator[Message]:
    if isinstance(document, Message):
        yield document
    elif isinstance(document, Mapping | list | tuple):
        for value in document.values() if isinstance(document, Mapping) else document:
            yield from _iter_messages(value)


def _encode_message(message: Message) -> dict[str, Any]:
    fields: dict[str, object] = {}
    for part in (*parse_template(message.template), *parse_template(message.plural)):
        if isinstance(part, Placeholder):
            value = message.fields[part.name]
            value = str(value) if isinstance(value, Exception) else value
            text = part.render(value)
            fields[part.name] = (
                _encode_message(value) if isinstance(value, Message) and value == text else str.__str__(text)
            )
    stored = {"template": message.template, "fields": fields, "plural": message.plural, "number": message.number}
    stored |= {"removed_prefix": message.removed_prefix, "removed_suffix": message.removed_suffix}
    return {key: value for key, value in stored.items() if value or value == 0}


def _decode_message(stored: Mapping[str, Any]) -> Message:
    template, plural, number = str(stored.get("template", "")), str(stored.get("plural", "")), stored.get("number")
    fields: dict[str, str] = {}
    for name in (*field_names(template), *field_names(plural)):
        value = stored["fields"][name]
        fields[name] = Translated(value) if isinstance(value, str) else _decode_message(value)
    # The file's formats are never applied: the fields are rendered already.
    parts = parse_template(template if number in (None, 1) else plural)
    text = "".join(part if isinstance(part, str) else fields[part.name] for part in parts)
    message = Message.from_rendered(
        text, template, fields, {"plural": plural, "number": None if number is None else int(number)}
    )
    return message.removeprefix(stored.get("removed_prefix", "")).removesuffix(stored.get("removed_suffix", ""))
