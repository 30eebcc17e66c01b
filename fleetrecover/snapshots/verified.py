"""Remember which snapshots were found intact, so that each is unpacked only once on this workstation.

An entry counts only while its file has the same version. On a node that is the file's SHA-256, which is computed on every
use, so later damage is still found. An entry is dropped when its file is gone, and never for its age. A record that cannot
be read or written only costs time.
"""

import json
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from fleetrecover import bounds
from fleetrecover.errors import FormatError, InputError
from fleetrecover.language.stored import extract_templates, restore_messages
from fleetrecover.records.journal import create_cluster_directory, state_directory
from fleetrecover.snapshots.copies import SnapshotCopy, SnapshotState
from fleetrecover.snapshots.transfer import Content
from fleetrecover.util.codec import Malformed, decode_json_value, encode_json_value
from fleetrecover.util.files import read_bytes, write_private
from fleetrecover.util.parsing import load_json

FILE_NAME = "checked-snapshots-3.json"
"""In the cluster's state directory. The number is the format's version."""

ReadContent = Callable[[], Content | FormatError]
_Key = tuple[str, str]
"""The place that was listed, which is a host's directory or a bucket's folder, and a file's path there."""


@dataclass(frozen=True)
class IntactFile:
    place: str
    path: str
    version: str
    content: Content


@dataclass
class VerifiedSnapshots:
    """The intact files of one cluster. Thread-safe."""

    _files: dict[_Key, IntactFile] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @classmethod
    @contextmanager
    def of_cluster(cls, cluster: str) -> Iterator[VerifiedSnapshots]:
        """Yield what earlier commands have verified, and then store what has changed."""
        path = state_directory() / cluster / FILE_NAME
        before = _load_files(path)
        verified = cls(dict(before))
        yield verified
        with verified._lock:  # a host that has timed out may still be read
            after = dict(verified._files)
        if after != before:
            # Another command may have added entries meanwhile.
            added = {key: file for key, file in _load_files(path).items() if key not in before}
            _store_files(path, added | after)

    def find(self, place: str, path: str) -> IntactFile | None:
        with self._lock:
            return self._files.get((place, path))

    def get_or_read(self, place: str, path: str, version: str, read: ReadContent) -> Content | FormatError:
        """Return a file's contents. `read` is called unless this version was found intact before."""
        known = self.find(place, path)
        if known is not None and known.version == version:
            return known.content
        content = read()
        if isinstance(content, Content) and content.state is SnapshotState.WHOLE:
            with self._lock:
                self._files[place, path] = IntactFile(place, path, version, content)
        return content

    def add_looked_up_writes(self, files: Collection[SnapshotCopy]) -> None:
        """Remember what these files have in the place of other snapshots' last writes."""
        intact = [file for file in files if file.state is SnapshotState.WHOLE]
        looked_up = {file.identity: file.recent for file in intact if file.recent.asked}
        with self._lock:
            for key, file in self._files.items():
                if recent := looked_up.get(file.content.identity):
                    self._files[key] = replace(file, content=replace(file.content, recent=recent))

    def forget_missing(self, place: str, paths: Collection[str]) -> None:
        """Drop the entries of a place whose files are not in its complete listing."""
        with self._lock:
            self._files = {key: file for key, file in self._files.items() if file.place != place or file.path in paths}


def _load_files(path: Path) -> dict[_Key, IntactFile]:
    try:
        document = load_json(read_bytes(path, bounds.JSON), str(path))
        if not isinstance(document, dict):
            return {}
        stored = restore_messages(document.get("files"), document.get("templates"))
        files = decode_json_value(stored, tuple[IntactFile, ...], path.name)
    except OSError, FormatError, Malformed:
        return {}
    return {(file.place, file.path): file for file in files}


def _store_files(path: Path, files: dict[_Key, IntactFile]) -> None:
    stored = encode_json_value(tuple(files[key] for key in sorted(files)))
    with suppress(OSError, InputError):
        create_cluster_directory(path.parent)
        write_private(path, json.dumps({"files": stored, "templates": extract_templates(stored)}))
