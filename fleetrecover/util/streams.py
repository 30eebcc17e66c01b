"""The encoding of the standard streams."""

import codecs
import io
import locale
import os
import sys

_CHINESE = ("gbk", "gb2312", "gb18030")


def use_locale_encoding(language: str) -> None:
    """Give Chinese screens the encoding of a locale such as GBK. Python starts with UTF-8."""
    encoding = locale.getencoding().lower()
    # English screens keep UTF-8. They are readable anyway, and a path in a printed command keeps its bytes.
    follows_locale = language == "zh" and encoding in _CHINESE and not os.environ.get("PYTHONIOENCODING")
    for stream in (sys.stdin, sys.stdout, sys.stderr):
        # `fab` runs several commands, and a stream that has been read cannot be configured again.
        if follows_locale and isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != encoding:
            stream.reconfigure(encoding=encoding, errors=stream.errors)
    if isinstance(sys.stdout, io.TextIOWrapper) and not is_stdout_utf8():
        sys.stdout.reconfigure(errors="backslashreplace")


def is_stdout_utf8() -> bool:
    """Return whether stdout can encode every character. A stream in memory has no encoding, and can."""
    return codecs.lookup(sys.stdout.encoding or "utf-8").name == "utf-8"


def write_stderr_unbuffered(text: str) -> None:
    """Write to stderr without its buffer and its lock, which a signal handler must not use. Raises OSError."""
    encoding = sys.__stderr__.encoding if sys.__stderr__ is not None else "utf-8"
    os.write(2, text.encode(encoding, "backslashreplace"))
