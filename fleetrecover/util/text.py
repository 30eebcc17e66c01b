"""Make text from nodes safe for terminals, files and JSON output; and other small text helpers.

A name, path or log line from a node may contain terminal escapes, C0 or C1 control characters, bidirectional marks and
lone surrogates. Each is shown as its code, so that it is visible and has no effect.
"""

import ipaddress
import json
import posixpath
import re
import unicodedata
from collections.abc import Mapping
from typing import Any

from fleetrecover.language import format_text, join_text

_UNSAFE = r"\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff\ud800-\udfff"
_CONTROL = re.compile(rf"[\x00-\x08\x0b-\x1f{_UNSAFE}]")
_IN_JSON = re.compile(rf"[{_UNSAFE}]")


def escape_control_chars(text: str) -> str:
    r"""Return `text` with every character that a terminal would act on shown as its code. Newlines and tabs are kept.

    >>> escape_control_chars("\x1b[2Jgone")
    '\\x1b[2Jgone'
    """
    return _CONTROL.sub(_escape_matched_char, text)


def has_control_chars(text: str) -> bool:
    """Return whether the text has a character that a terminal would act on."""
    return _CONTROL.search(text) is not None


def name_invisible_char(text: str) -> str:
    r"""Name the first character that cannot be seen, or looks like a space and is none; empty if there is none.

    >>> name_invisible_char("ops\u200b"), name_invisible_char("a b")
    ('U+200B ZERO WIDTH SPACE', '')
    """
    found = next((each for each in text if not each.isprintable() and each not in "\t\r\n"), "")
    return f"U+{ord(found):04X} {unicodedata.name(found, '')}".rstrip() if found else ""


def dump_safe_json(document: Any, *, indent: int | None = None, ensure_ascii: bool = False) -> str:
    r"""Return `document` as JSON that is safe to print and encode, and that parses back to the same value.

    >>> dump_safe_json({"name": "\x9b2J\u202e"})
    '{"name": "\\u009b2J\\u202e"}'
    """
    text = json.dumps(document, indent=indent, ensure_ascii=ensure_ascii, default=str)
    return _IN_JSON.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def _escape_matched_char(found: re.Match[str]) -> str:
    number = ord(found[0])
    return f"\\x{number:02x}" if number < 0x100 else f"\\u{number:04x}"


def is_ip_address(text: str) -> bool:
    """Return whether the whole text is an IPv4 or IPv6 address."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def parse_version_numbers(text: str, parts: int = 3) -> tuple[int, ...]:
    """Return a version's numbers for comparison; () if it has none.

    >>> parse_version_numbers("3.5.16")
    (3, 5, 16)
    >>> parse_version_numbers("3.10.0", 2) > parse_version_numbers("3.4.23", 2)
    True
    >>> parse_version_numbers("")
    ()
    """
    return tuple(int(part) for part in re.findall(r"\d+", text)[:parts])


def format_version(numbers: tuple[int, ...]) -> str:
    """Format version numbers: (3, 6) becomes "3.6"."""
    return ".".join(map(str, numbers))


def join_host_messages(messages: Mapping[str, str]) -> str:
    """Join messages by host, each prefixed with the host's name exactly once. Hosts with the same message share it.

    >>> join_host_messages({"n1": "n1: no answer", "n2": "declared dead", "n3": "no answer"})
    'n1, n3: no answer; n2: declared dead'
    """
    hosts_by_reason: dict[str, list[str]] = {}
    for name, why in messages.items():
        hosts_by_reason.setdefault(why.removeprefix(f"{name}: "), []).append(name)
    return join_text("; ", (format_text("{}: {}", ", ".join(names), why) for why, names in hosts_by_reason.items()))


def clean_path(path: str) -> str:
    """Normalize a path as Go's `path.Clean` does: no trailing or doubled slashes, and no dot segments."""
    return re.sub(r"^//+", "/", posixpath.normpath(path)) if path else path


def is_path_inside(path: str, directory: str) -> bool:
    path, directory = clean_path(path), clean_path(directory)
    return path == directory or path.startswith(directory.rstrip("/") + "/")


def split_words(text: str) -> tuple[str, ...]:
    """Split a text into words, as a readable way to write a long list of names."""
    return tuple(text.split())
