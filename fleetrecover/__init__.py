"""Restore an etcd cluster after permanent quorum loss, and report which writes may have been lost."""

from __future__ import annotations

import codecs
import io
import sys

__version__ = "0.11.0"

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

VARIABLES = ("LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG")
"""The locale variables in gettext's order. The first one that is set selects the language."""


def language_of_locale(environment: Mapping[str, str]) -> str:
    """Return the language of the environment's locale; English if there is no translation for it.

    >>> language_of_locale({"LANG": "zh_CN.UTF-8"})
    'zh'
    >>> language_of_locale({"LANG": "zh_CN.UTF-8", "LC_ALL": "C"})
    'en'
    >>> language_of_locale({})
    'en'
    """
    found = next((environment[name] for name in VARIABLES if environment.get(name)), "")
    return "zh" if found.startswith("zh") else "en"


def escape_unencodable() -> None:
    r"""Make stdout write a character that the locale cannot encode as `\uXXXX`, which JSON reads back, and not fail."""

    def escape(error: UnicodeError) -> tuple[str, int]:
        if not isinstance(error, UnicodeEncodeError):
            raise error
        units = error.object[error.start : error.end].encode("utf-16-be", "surrogatepass").hex()
        return "".join(f"\\u{units[at : at + 4]}" for at in range(0, len(units), 4)), error.end

    codecs.register_error("fleetrecover.escape", escape)
    if isinstance(sys.stdout, io.TextIOWrapper) and codecs.lookup(sys.stdout.encoding).name != "utf-8":
        sys.stdout.reconfigure(errors="fleetrecover.escape")
