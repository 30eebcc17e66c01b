"""Parse output from nodes so that every failure is a FormatError.

`Probe.parse` and every other reader of node output go through `parse_or_raise_format_error`. Unexpected output from one
node therefore cannot end the command for the others. A bug in a parser stays visible: the message has the exception's
type and location, and `-v` prints the traceback.
"""

import logging
import math
import traceback
import zlib
from collections.abc import Callable
from io import BytesIO
from pathlib import Path
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import FleetRecoverError, FormatError
from fleetrecover.language import _, format_text
from fleetrecover.util.documents import parse_json

LOG = logging.getLogger("fleetrecover.util.parsing")
"""Receives the traceback of each unexpected exception, at level DEBUG."""
_PACKAGE = str(Path(__file__).parents[1])


def parse_or_raise_format_error[T](source: str, read: Callable[[], T]) -> T:
    """Call `read`, which parses the output of `source`, and turn any unexpected exception into FormatError.

    A FleetRecoverError, such as RemoteError or Refused, propagates unchanged.
    """
    try:
        return read()
    except FleetRecoverError:
        raise
    except Exception as error:
        LOG.debug("%s: cannot parse the response", source, exc_info=True)
        raise FormatError(_("unexpected content: {error}", error=_describe_exception(error)), source=source) from error


def wrap_internal_error(error: Exception) -> FleetRecoverError:
    """Return the error for an unexpected exception outside a parser. No node is blamed for it."""
    LOG.debug("internal error", exc_info=error)
    return FleetRecoverError(
        _("internal error on this machine: {error}", error=_describe_exception(error)),
        hint=_("this is a bug in fleetrecover. Run the same command with -v to see the traceback"),
    )


def _describe_exception(error: Exception) -> str:
    """Describe an exception by its type, its location in this package and its message, which may quote node output."""
    ours = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename.startswith(_PACKAGE)]
    place = _(" at {path}:{lineno}", path=Path(ours[-1].filename).name, lineno=ours[-1].lineno) if ours else ""
    return format_text("{}{}: {}", type(error).__name__, place, str(error)[:200])


def load_json(
    data: str | bytes,
    source: str,
    *,
    offset: int | None = None,
    limit: int = bounds.JSON,
    values: int = bounds.JSON_VALUES,
) -> Any:
    """Parse JSON from a node. Raises FormatError for invalid JSON, non-finite numbers or an exceeded limit.

    `limit` is in bytes, or in characters for a str. `values` counts opening brackets and commas.
    """
    if len(data) > limit:
        raise FormatError(
            _("{count} bytes of JSON, more than {limit}", count=len(data), limit=limit), source=source, offset=offset
        )
    try:
        return parse_json(
            data,
            values=values,
            depth=bounds.JSON_DEPTH,
            parse_constant=_reject_nan_or_infinity,
            parse_float=_parse_finite_float,
            parse_int=parse_bounded_int,
        )
    except ValueError as error:
        raise FormatError(_("not JSON: {error}", error=error), source=source, offset=offset) from None


def _reject_nan_or_infinity(word: str) -> float:
    raise ValueError(_("{text} is not a number", text=word))


def _parse_finite_float(word: str) -> float:
    value = float(word)
    if not math.isfinite(value):
        raise ValueError(_("{word} is too large a number", word=word[:40]))
    return value


LARGEST = 10**30
"""Far above any 64-bit size or id, yet small enough that sums and products can still be divided and printed."""


def parse_bounded_int(word: str) -> int:
    """Parse an integer from a node. Raises ValueError, which `parse_or_raise_format_error` turns into FormatError."""
    value = int(word)
    if abs(value) > LARGEST:
        raise ValueError(_("{word} is too large a number", word=word[:40]))
    return value


def gunzip_bounded(data: bytes, size: int, source: str) -> bytes:
    """Decompress one gzip member of at most `size` bytes, ignoring what follows it. Raises FormatError."""
    stream, out = zlib.decompressobj(wbits=31), BytesIO()  # BytesIO returns its content without a copy
    try:
        for start in range(0, len(data), _PIECE):
            rest, piece = data[start : start + _PIECE], b""
            while not stream.eof and (rest or len(piece) == _PIECE):
                piece = stream.decompress(rest, _PIECE)
                rest = stream.unconsumed_tail
                if out.tell() + len(piece) > size:
                    raise FormatError(
                        _("it decompresses to more than the {size} bytes requested", size=size), source=source
                    )
                out.write(piece)
    except zlib.error as error:
        raise FormatError(_("not gzip: {error}", error=error), source=source) from error
    if not stream.eof:
        raise FormatError(_("truncated gzip data"), source=source)
    return out.getvalue()


_PIECE = 1 << 18


def parse_json_object(text: str, source: str) -> dict[str, Any]:
    """Parse a JSON object. Raises FormatError for anything else."""
    value = load_json(text, source)
    if not isinstance(value, dict):
        raise FormatError(_("not a JSON object"), source=source)
    return value


LAST_MOMENT = float(1 << 35)
"""A Unix time in the year 3058, low enough that sums and differences of such times are still valid dates."""


def clamp_timestamp(seconds: float) -> float:
    """Clamp a Unix time from a node to the range that date arithmetic can handle."""
    return min(LAST_MOMENT, max(0.0, seconds))
