"""One process at a time acts on a lab; within a process, one thread."""

import contextlib
import fcntl
import os
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from fleetrecover.errors import Held
from fleetrecover.language import _

WAIT = 60.0

_inside: dict[Path, threading.RLock] = {}
_depth: dict[Path, int] = {}
_guard = threading.Lock()


@contextlib.contextmanager
def hold_lock(path: Path, wait: float = WAIT) -> Iterator[None]:
    """Hold the lab's lock file. Reentrant. Raises Held if another process does not release it."""
    with _guard:
        inside = _inside.setdefault(path, threading.RLock())
    with inside:
        if _depth.get(path, 0):
            yield
            return
        handle = _acquire_lock_file(path, wait)
        _depth[path] = 1
        try:
            yield
        finally:
            _depth[path] = 0
            os.close(handle)


def _acquire_lock_file(path: Path, wait: float) -> int:
    path.parent.mkdir(parents=True, exist_ok=True)
    end = time.monotonic() + wait
    while True:
        handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            os.close(handle)
            if time.monotonic() > end:
                raise Held(
                    _("another process is acting on the lab ({path})", path=path), hint=_("wait for it, then try again")
                ) from error
            time.sleep(0.1)
            continue
        if _is_same_file(handle, path):
            return handle
        os.close(handle)  # `down` of another process deleted the file that we locked


def _is_same_file(handle: int, path: Path) -> bool:
    try:
        return os.fstat(handle).st_ino == path.stat().st_ino
    except FileNotFoundError:
        return False
