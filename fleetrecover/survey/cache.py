"""What one survey leaves for the next in the same process: the cached reads, and the caller's hooks and hints."""

import threading
import weakref
from collections.abc import Callable, Hashable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.etcd.salvage import DatabaseDamage, Salvaged
from fleetrecover.etcd.wal import Bookmark
from fleetrecover.facts import ContentComparison, DataCheck, Definition, NodeFacts, Sighting, Survey
from fleetrecover.model import Command, Result
from fleetrecover.remote import Policy
from fleetrecover.shell import probes
from fleetrecover.shell.base import Probe
from fleetrecover.survey.reader import IMAGES, NodeReader, file_time_probes
from fleetrecover.util.signals import scratch_directory


@dataclass(kw_only=True)
class SurveyHooks:
    """Functions that a survey calls, so that its caller can start other work early."""

    on_instances: Callable[[NodeFacts], None] | None = None  # a node's instances are listed, and its data is read next
    while_waiting: Callable[[Survey], None] | None = None  # runs in the background while a late host is waited for


@dataclass(kw_only=True)
class HostHints:
    """What a flow knows about the hosts that a single survey cannot see."""

    data_dirs: Mapping[str, tuple[str, str]] = field(default_factory=dict)  # (data, WAL), if no definition names them
    definitions: Mapping[str, Definition] = field(default_factory=dict)  # the stored ones that name those directories
    awaited: dict[str, Policy] = field(default_factory=dict)  # hosts that a survey waits for if they are lost
    responded: set[str] = field(default_factory=set)  # hosts whose etcd has responded so far
    are_contents_in_doubt: bool = False  # a member has failed etcd's initial corruption check
    is_for_restore: bool = False  # the operator has a snapshot, so a server on SQLite may have had etcd


@dataclass(kw_only=True)
class ReadCache:
    """Caches reads between the surveys of one process. Thread-safe.

    Files count as unchanged if their number, sizes and times are the same. A file written just before it was read is
    not cached, because it may have been written again within one tick of the node's clock.

    The `hooks` and `hints` serve the same surveys, so they are passed along with the cache.
    """

    hooks: SurveyHooks = field(default_factory=SurveyHooks)
    hints: HostHints = field(default_factory=HostHints)

    checked: dict[Hashable, DatabaseDamage | None] = field(default_factory=dict)  # results of full database checks
    unverified: dict[Hashable, str] = field(default_factory=dict)  # why no other member confirms a database, or ""
    compared: dict[Hashable, tuple[ContentComparison, ...]] = field(default_factory=dict)  # by the databases' facts
    outliers: dict[Hashable, DataCheck] = field(default_factory=dict)  # by database, as judged without a quorum
    paired: dict[Hashable, tuple[Salvaged | None, tuple[str, ...]]] = field(default_factory=dict)  # database with WAL
    peeked: dict[Hashable, DbFacts | None] = field(default_factory=dict)  # of snapshots that were not verified
    heads: dict[Hashable, bytes] = field(default_factory=dict)  # the first bytes of files in a snapshot directory
    stalled: dict[Hashable, float] = field(default_factory=dict)  # seconds waited in vain for a snapshot directory
    attached: Any = None  # the `Attachments` of the latest snapshot, once they are read
    silent: dict[str, Sighting] = field(default_factory=dict)  # the addresses that the nodes found silent
    outdated: Survey | None = None  # the next survey tries its silent addresses again
    of_new_inventory: Survey | None = None  # `recover --from` has just taken it, and begins with it
    bookmarks: dict[str, Bookmark] = field(default_factory=dict)  # by node; each checks that the log is still the same
    _data: dict[str, tuple[str, str, bytes, NodeFacts]] = field(default_factory=dict)
    _images: dict[tuple[str, Command], Result] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _downloads: dict[Hashable, Any] = field(default_factory=dict)
    _downloading: threading.Lock = field(default_factory=threading.Lock)

    def download_once[T](self, key: Hashable, download: Callable[[Path], T]) -> T:
        """Return the result of `download`, which runs once for each key. Its directory lasts as long as this cache."""
        with self._downloading:
            if key not in self._downloads:
                with ExitStack() as cleanup:
                    self._downloads[key] = download(cleanup.enter_context(scratch_directory()))
                    weakref.finalize(self, cleanup.pop_all().close)
            return cast(T, self._downloads[key])

    def bookmark(self, name: str) -> Bookmark:
        """Return where the reading of a node's WAL ended."""
        with self._lock:
            return self.bookmarks.setdefault(name, Bookmark())

    def with_bookmark_only(self, name: str, new_name: str) -> ReadCache:
        """Return a new cache that reads a node's WAL on from here, for an inventory that gives the node another name."""
        return ReadCache(bookmarks={new_name: self.bookmark(name)})

    def read_caching_images[T](self, reader: NodeReader, probe: Probe[T]) -> T:
        """Run a probe. Results about images are cached, because images are immutable."""
        if probe.command.name != IMAGES:
            return reader.read(probe)
        key = (reader.host.name, probe.command)
        with self._lock:
            result = self._images.get(key)
        if result is None:
            [result] = reader.run_batch([probe])
            if result.exit_code == 0:  # every image was found
                with self._lock:
                    self._images[key] = result
        return reader.parse(probe, result)

    def change_detection_probes(self, name: str) -> tuple[Probe[Any], ...]:
        """Return the probes that show whether a node's cached data has changed."""
        with self._lock:
            known = self._data.get(name)
        return file_time_probes(known[0], known[1]) if known else ()

    def cached_facts_if_unchanged(self, reader: NodeReader, root: str, wal_dir: str) -> NodeFacts | None:
        """Return the cached facts of the data at `root`; None if it has changed or was not read from there."""
        with self._lock:
            known = self._data.get(reader.host.name)
        if known is None or known[:2] != (root, wal_dir):
            return None
        probe = probes.read_file_stamps(root, wal_dir)
        [result] = reader.run_batch([probe])
        reader.ahead[probe.command] = result  # keep it, so that each survey sends it only once
        return known[3] if result.stdout == known[2] else None

    def store_data_facts(self, node: NodeFacts, stamps: bytes) -> None:
        """Cache the facts of a node's data, with the stamps that were taken before it was read."""
        with self._lock:
            self._data.pop(node.name, None)
            if stamps:
                self._data[node.name] = node.log_path or "", node.log_wal or "", stamps, node
