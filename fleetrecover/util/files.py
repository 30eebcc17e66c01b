"""Read files on the workstation up to a size limit, and write files that only their owner can read."""

import errno
import os
import stat
import tempfile
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.errors import InputError
from fleetrecover.language import _


def is_directory(path: Path) -> bool:
    """Return whether `path` is a directory. Raises OSError if it may not be looked at, unlike `Path.is_dir`."""
    return stat.S_ISDIR(_read_mode(path))


def is_file(path: Path) -> bool:
    """Return whether `path` is a regular file. Raises OSError if it may not be looked at, unlike `Path.is_file`."""
    return stat.S_ISREG(_read_mode(path))


def _read_mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except FileNotFoundError, NotADirectoryError:
        return 0


def read_bytes(path: Path, limit: int) -> bytes:
    """Return the content of a file or a pipe. Raises OSError, with EFBIG if it has more than `limit` bytes."""
    with path.open("rb") as file:
        if os.fstat(file.fileno()).st_size <= limit:
            data = bytearray()
            while len(data) <= limit and (part := file.read(bounds.MIB)):  # a pipe has no size
                data += part
            if len(data) <= limit:
                return bytes(data)
    shown = f"{limit // bounds.MIB} MiB" if limit % bounds.MIB == 0 else _("{limit:,} bytes", limit=limit)
    raise OSError(errno.EFBIG, _("larger than the limit of {limit}", limit=shown), str(path))


def read_text(path: Path, limit: int, *, hint: str | None = None) -> str:
    """Return a UTF-8 file's text without a byte order mark. Raises InputError; `hint` is for a file that cannot be read."""
    try:
        data = read_bytes(path, limit)
    except OSError as error:
        raise unreadable_file_error(path, error, hint) from error
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise InputError(
            _("{path}, line {line}: it is not UTF-8", path=path, line=line), hint=_("save the file in UTF-8")
        ) from error


def unreadable_file_error(path: Path | str, error: OSError, hint: str | None = None) -> InputError:
    """Return the error for a path that cannot be read."""
    return InputError(_("{path}: cannot be read: {reason}", path=path, reason=error.strerror), hint=hint)


def write_private(path: Path, text: str, mode: int = 0o600) -> None:
    """Write a file atomically: an existing one is replaced only when the new one is on disk. Raises InputError.

    Pass another `mode` for a file without secrets that another user must read.
    """
    write_private_bytes(path, text.encode("utf-8"), mode)


def write_private_bytes(path: Path, data: bytes, mode: int = 0o600) -> None:
    """Write bytes as `write_private` writes text."""
    try:
        handle, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
        try:
            with os.fdopen(handle, "wb") as file:
                file.write(data)
                os.fchmod(file.fileno(), mode)
                file.flush()
                os.fsync(file.fileno())
            Path(name).replace(path)
        except BaseException:
            Path(name).unlink(missing_ok=True)
            raise
    except OSError as error:
        raise InputError(_("{path} cannot be written: {reason}", path=path, reason=error.strerror)) from error
