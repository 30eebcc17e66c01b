"""Read a running member's keys through its API, at a fixed revision.

Its database file is no substitute: etcd commits every 100 ms and reuses freed pages, so two reads of the file can belong to
different transactions.
"""

import io
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from fleetrecover import bounds
from fleetrecover.errors import FormatError, TooMuch
from fleetrecover.facts import NodeFacts, Survey
from fleetrecover.language import _
from fleetrecover.model import Transport
from fleetrecover.remote import READ_POLICY
from fleetrecover.runtime import runtime_of
from fleetrecover.shell import history as commands
from fleetrecover.shell.base import Probe
from fleetrecover.shell.etcdctl import KEY_PAGE, KEYS_PER_PAGE, Etcdctl
from fleetrecover.survey.reader import NodeReader
from fleetrecover.survey.status import find_running_etcd

_SMALLEST_PAGE = 3
"""So many values of etcd's default maximum, 1.5 MiB, fit in one answer."""


@dataclass(frozen=True)
class RunningMember:
    """A member that has reported its status. Every read raises FormatError or RemoteError."""

    survey: Survey
    transport: Transport
    node: NodeFacts

    @property
    def ctl(self) -> Etcdctl:
        container = find_running_etcd(self.survey.fleet, self.node)
        assert container is not None  # it has reported its status
        return runtime_of(self.survey.fleet, self.node.host).etcdctl(container)

    @property
    def reader(self) -> NodeReader:
        return NodeReader(self.node.host, self.transport)

    def has_revision(self, revision: int) -> bool:
        """Return whether the member can still be read at a revision."""
        question = self.ctl.build_query("has-revision", ["get", "health", "--keys-only", f"--rev={revision}"])
        return self.reader.read(Probe(replace(question, ok_codes=(0, 1)), lambda result: result.exit_code == 0))

    def list_key_revisions(self, revision: int = 0) -> tuple[int, Iterator[tuple[bytes, int]]]:
        """Return a revision, by default the current one, and every key at it with its mod_revision. A key can come twice."""
        current, page = self.reader.read(self.ctl.list_keys_from(b"", revision))
        revision = revision or current
        return revision, self._iterate_key_pages(page, revision)

    def _iterate_key_pages(self, page: list[tuple[bytes, int]], revision: int) -> Iterator[tuple[bytes, int]]:
        start = b""
        while len(page) >= KEY_PAGE:
            yield from page
            last = page[-1][0]
            if last <= start:
                raise FormatError(_("its binary keys cannot be listed in pages"), source=self.node.name)
            start = last
            __, page = self.reader.read(self.ctl.list_keys_from(start, revision))
        yield from page

    def read_all_keys(self, revision: int = 0) -> Iterator[tuple[bytes, commands.StoredKey]]:
        """Yield every key at a revision, by default the current one, with its value. A key can come twice."""
        start, limit = b"", KEYS_PER_PAGE
        while True:
            try:
                page = self.reader.read(self.ctl.read_values_from(start, revision, limit))
            except TooMuch:
                if limit == _SMALLEST_PAGE:
                    raise
                limit = max(limit // 5, _SMALLEST_PAGE)
                continue
            revision = revision or page.header.revision
            keys = [b64decode(key) for key in page.keys]
            for key, value, version, written in zip(keys, page.values, page.versions, page.mod_revisions, strict=True):
                yield key, commands.StoredKey(b64decode(value), version, written)
            if len(keys) < limit:
                return
            if keys[-1] <= start:
                raise FormatError(_("its binary keys cannot be listed in pages"), source=self.node.name)
            start = keys[-1]
            if sum(map(len, page.values)) < bounds.MIB:  # the large values are behind us
                limit = min(limit * 5, KEYS_PER_PAGE)

    def read_keys(
        self, keys: Iterable[bytes], *, values: bool = True, revision: int = 0
    ) -> Iterator[tuple[bytes, commands.StoredKey]]:
        """Yield those of the keys that exist, by linearizable reads. Large values take several smaller reads."""
        for batch in commands.split_into_txn_batches((key, 0) for key in keys):
            start, limit = 0, len(batch)
            while page := batch[start : start + limit]:
                try:
                    found = self._run_read_txn(commands.build_read_txn(page, values=values, revision=revision))
                except TooMuch:
                    if limit <= _SMALLEST_PAGE:
                        raise
                    limit = max(limit // 5, _SMALLEST_PAGE)
                    continue
                yield from found.items()
                start += limit

    def existing(self, keys: Iterable[bytes]) -> set[bytes]:
        return {key for key, __ in self.read_keys(keys, values=False)}

    def values(self, keys: Iterable[bytes]) -> Mapping[bytes, bytes]:
        return {key: found.value for key, found in self.read_keys(keys)}

    def keys_under(self, prefix: bytes) -> Iterable[bytes]:
        return self._run_read_txn(commands.build_read_txn([prefix], prefix=True))

    def _run_read_txn(self, text: bytes) -> dict[bytes, commands.StoredKey]:
        probe = Probe(commands.build_txn_command(self.ctl, "read-keys"), commands.parse_txn_response)
        command = replace(probe.command, in_place=False)
        result = READ_POLICY.run(lambda: self.transport.upload(self.node.host, command, io.BytesIO(text)))
        return self.reader.parse(probe, result).keys
