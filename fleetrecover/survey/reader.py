"""How one node is read: its answers, what is asked ahead of its time, and what need not be read again."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from fleetrecover import bounds, limits
from fleetrecover.commands import evidence, probes
from fleetrecover.commands.base import NOT_RUN, SIGNALLED, TIMED_OUT, Probe
from fleetrecover.errors import FormatError, OddAnswer
from fleetrecover.etcd import bbolt
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.model import Command, Host, Result, Transport
from fleetrecover.remote import LOOK_POLICY
from fleetrecover.util.parsing import understood

T = TypeVar("T")


@dataclass(frozen=True)
class NodeReader:
    """Reads one node: runs probes, repeats them when the connection fails, makes sense of the answers.

    `ahead` has answers to what will be asked soon: they came with others, to save a round trip. Each is given out once.
    `asked` is all that was asked, in its order. `since`: when the first answers in `ahead` were asked for, seconds since 1970.
    `steady` are the answers to what hardly changes.
    """

    host: Host
    transport: Transport
    ahead: dict[Command, Result] = field(default_factory=dict, compare=False)
    asked: dict[Command, None] = field(default_factory=dict, compare=False)
    since: float | None = field(default=None, compare=False)
    steady: dict[Command, Result] = field(default_factory=dict, compare=False)

    def batch(self, wanted: Sequence[Probe[Any]]) -> list[Result]:
        """Run all of them in one go; reads may be repeated freely."""
        self.foresee(wanted)
        missing = [probe.command for probe in wanted if probe.command not in self.ahead]  # not run, or asked for twice
        if missing:
            self._ask(missing)
        found = [self.ahead[probe.command] for probe in wanted]
        for probe in wanted:
            self.ahead.pop(probe.command, None)
        return found

    def foresee(self, wanted: Sequence[Probe[Any]]) -> None:
        """Ask now, in one go, what will be asked soon."""
        self.expect([probe.command for probe in wanted])

    def expect(self, wanted: Sequence[Command]) -> None:
        """The same of commands."""
        commands = [command for command in wanted if command not in self.ahead]
        if commands:
            self._ask(commands)

    def _ask(self, commands: Sequence[Command]) -> None:
        self.asked.update(dict.fromkeys(commands))
        results = LOOK_POLICY.run(lambda: self.transport.batch(self.host, commands))
        found = run(commands, results)
        self.ahead.update(found)
        self.steady.update({command: result for command, result in found.items() if command.name in STEADY})

    def read(self, probe: Probe[T]) -> T:
        """Run one probe. Raises RemoteError, of which OddAnswer is a FormatError, too."""
        [result] = self.batch([probe])
        return self.parse(probe, result)

    def parse(self, probe: Probe[T], result: Result) -> T:
        """Make sense of a result; raises OddAnswer where the command failed, or its answer cannot be read."""
        try:
            if not result.ok:
                # what was cut off is an answer, not a reason: a container's variables, it may be
                cut = result.exit_code == TIMED_OUT or result.exit_code > SIGNALLED
                said = result.error_text or ("" if cut or probe.command.name in DATA else result.text.strip())
                raise FormatError(f"exit code {result.exit_code}: {said[-300:]}", source=probe.command.name)
            return probe.parse(result)
        except FormatError as error:
            raise OddAnswer.of(self.host.name, error, probe.command.name) from error

    def attempt(self, probe: Probe[T], result: Result) -> tuple[T | None, Problem | None]:
        """The value, or why there is none."""
        return self.tried(probe.command.name, lambda: self.parse(probe, result))

    def tried(self, asked: str, work: Callable[[], T]) -> tuple[T | None, Problem | None]:
        """What `work` makes of this node's answers to what was `asked`, or why there is nothing."""
        try:
            return understood(asked, work), None
        except FormatError as error:
            return None, Problem("format", OddAnswer.of(self.host.name, error, asked).reason)


def run(commands: Sequence[Command], results: Sequence[Result]) -> dict[Command, Result]:
    """The results of those commands that were run."""
    return {c: r for c, r in zip(commands, results, strict=False) if r.exit_code != NOT_RUN}


@dataclass
class ReadCache:
    """What was read of files that have not changed since. For one run of the program; thread-safe.

    Files are the same where their number, size and times are; what was written less than a moment before it was read may have
    been written again within one tick of the node's clock, so that counts for nothing. `begun`: gives the survey
    that is under way, once. `along` is asked together with what a look asks; whoever wants to know it later has it `by_the_way`.
    """

    begun: Callable[[], Survey] | None = None
    along: tuple[Probe[Any], ...] = ()
    _by_the_way: dict[str, dict[Command, Result]] = field(default_factory=dict)
    _steady: dict[str, tuple[dict[Command, Result], float]] = field(default_factory=dict)
    _given: dict[str, tuple[dict[Command, Result], float]] = field(default_factory=dict)
    _lasting: dict[str, dict[Command, Result]] = field(default_factory=dict)
    _asked: dict[tuple[str, bool], tuple[Command, ...]] = field(default_factory=dict)
    _data: dict[str, tuple[str, str, bytes, NodeFacts]] = field(default_factory=dict)
    _images: dict[tuple[str, Command], Result] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def likely(self, name: str, *, logs: bool) -> tuple[Command, ...]:
        """What the next look at a node will ask if it is as it was, with its logs or without."""
        with self._lock:
            return self._asked.get((name, logs), ())

    def changing(self, name: str) -> tuple[Command, ...]:
        """The same without what a look that has just ended has found, and nobody changes in a moment."""
        with self._lock:
            known, at = self._steady.get(name, ({}, 0.0))
        steady = known if time.monotonic() - at < limits.FRESH else {}
        return tuple(each for each in self.likely(name, logs=True) if each not in steady)

    def give(self, name: str, results: dict[Command, Result], since: float) -> None:
        """Remember answers to what is `changing`, which came with something else, for the look that comes now."""
        with self._lock:
            self._given[name] = self._steady.get(name, ({}, 0.0))[0] | results, since

    def stopped(self) -> None:
        """Every etcd was just stopped: what a look of a moment ago has found beside them is taken from it in the next one."""
        with self._lock:
            for name, (known, at) in self._steady.items():
                if time.monotonic() - at < limits.FRESH:
                    self._lasting[name] = {each: known[each] for each in known if each.name in BESIDE}

    def reader(self, host: Host, transport: Transport) -> NodeReader:
        """What reads a node in a new look; it has the answers that were just given, if they are."""
        with self._lock:
            results, since = self._given.pop(host.name, ({}, 0.0))
            lasting = self._lasting.pop(host.name, {})
        if time.time() - since > limits.FRESH:
            return NodeReader(host, transport, lasting)
        return NodeReader(host, transport, dict(results), dict.fromkeys(results), since)

    def note(self, reader: NodeReader, *, logs: bool) -> None:
        """Remember what a whole look has asked of a node: all but contents, which are asked for only where they changed."""
        came = {each.command: reader.ahead.pop(each.command) for each in self.along if each.command in reader.ahead}
        with self._lock:
            self._by_the_way[reader.host.name] = came
            asked = tuple(each for each in reader.asked if each.name not in CONTENTS and each not in came)
            self._asked[reader.host.name, logs] = asked
            if logs and reader.since is None:
                self._steady[reader.host.name] = self._version(reader.host.name) | reader.steady, time.monotonic()

    def by_the_way(self, name: str) -> dict[Command, Result]:
        """The answers of a node to what was asked `along`; once."""
        with self._lock:
            return self._by_the_way.pop(name, {})

    def foretell(self, name: str, wanted: Sequence[Probe[Any]]) -> None:
        """What a look without logs will ask of a node: who it is, what runs there, and this of the etcd that serves now.

        The version of the engine that runs it was asked for at the beginning.
        """
        with self._lock:
            self._lasting[name] = self._version(name)
            known = (each for each in self._asked.get((name, True), ()) if each.name not in AROUND)
            wanted_now = (*known, *(probe.command for probe in wanted))
            self._asked[name, False] = tuple(each for each in wanted_now if each not in self._lasting[name])

    def _version(self, name: str) -> dict[Command, Result]:
        steady = self._steady.get(name, ({}, 0.0))[0]
        return {each: steady[each] for each in steady if each.name == VERSION}

    def read(self, reader: NodeReader, probe: Probe[T]) -> T:
        """Read it, unless it is of images, which do not change, and is known."""
        if probe.command.name != IMAGES:
            return reader.read(probe)
        key = (reader.host.name, probe.command)
        with self._lock:
            result = self._images.get(key)
        if result is None:
            [result] = reader.batch([probe])
            if result.exit_code == 0:  # none of them was missing
                with self._lock:
                    self._images[key] = result
        return reader.parse(probe, result)

    def probes(self, name: str) -> tuple[Probe[Any], ...]:
        """What tells whether a node's data is as it was when it was read."""
        with self._lock:
            known = self._data.get(name)
        return stamped(known[0], known[1]) if known else ()

    def of(self, reader: NodeReader, root: str, apart: str) -> NodeFacts | None:
        """The node as it was when its data was read there, if that has not changed; None where it has, or was not read there."""
        with self._lock:
            known = self._data.get(reader.host.name)
        if known is None or known[:2] != (root, apart):
            return None
        probe = probes.stamps(root, apart)
        [result] = reader.batch([probe])
        reader.ahead[probe.command] = result  # asked once for each look
        return known[3] if result.stdout == known[2] else None

    def keep(self, node: NodeFacts, stamps: bytes) -> None:
        """Remember what was read of the node's data, which had these stamps before."""
        with self._lock:
            self._data.pop(node.name, None)
            if stamps:
                self._data[node.name] = node.log_path or "", node.log_wal or "", stamps, node


def stamped(root: str, apart: str) -> tuple[Probe[Any], ...]:
    """When the data in a `member` directory was written, in three ways; `apart` is its WAL's own directory, if it has one."""
    return probes.stamps(root, apart), evidence.signs(root, apart), evidence.made(root, apart)


IMAGES = "images"
VERSION = "cli-version"
BESIDE = (VERSION, "certificates", "peer-ports")
"""What is the same whether or not etcd runs, or better known while it does."""
STEADY = (*BESIDE, "starters")
"""What a second look, within a moment after the first, takes from that."""
CONTENTS = (IMAGES, "wal-file", "ranges")
"""What is asked of things that have mostly not changed since."""
DATA = ("wal-file", "ranges", "seed-contents", "seed-send", "server-configuration")
"""What prints a cluster's data, with its secrets: never quoted."""
AROUND = (
    *("endpoint-status", "endpoint-health", "member-list", "alarm-list"),
    *("stamps", "signs", "made", "certificates", "peer-ports", "starters"),
)
"""What is asked of an etcd as it was before, and of what it stands on."""
HEAD = bounds.MIB
"""Bytes of a database that are fetched in one go: many are no larger, and of the others the pages that tell are mostly there,
since bbolt writes to the lowest free ones."""
METAS = (0, bbolt.PAGE_SIZES[-1] + 4096)


def database_head(path: str) -> Probe[list[bytes]]:
    """The beginning of a database, and after that its first pages once more: by them it is seen whether it has changed."""
    return probes.ranges(path, [(0, HEAD), METAS])


def _pages(reader: NodeReader, path: str) -> bbolt.ReadPages:
    """What gives the pages of a node's database, each batch in one go."""
    return lambda wanted: reader.read(probes.ranges(path, wanted))


def never_written(reader: NodeReader, file: probes.WalFile) -> bool:
    """Whether nothing at all stands in a database.

    etcd makes it first, then asks the other members, and ends where they do not answer: without a log, its buckets empty or
    not there.
    """
    try:
        buckets = bbolt.walk_buckets(_pages(reader, file.path), file.path)
        return not any(True for _, rows in buckets for _ in rows)
    except FormatError:
        return False


def read_remote_db(reader: NodeReader, file: probes.WalFile) -> bbolt.DbFacts:
    """Fetch the few pages of the database that tell its facts. Raises FormatError."""
    path, size = file.path, file.size
    head, again = reader.read(database_head(path))
    looks, beyond = 0, False

    def pages(wanted: Sequence[tuple[int, int]]) -> list[bytes]:
        nonlocal looks, beyond
        looks += wanted[0][0] == 0  # each look begins with the first pages, and ends with them
        known, most = ((head, HEAD), (again, METAS[1]))[min(looks, 2) - 1]
        # one that came short has the whole file
        enough = len(known) < most or all(offset + length <= len(known) for offset, length in wanted)
        if looks <= 2 and not beyond and enough:
            return [known[offset : offset + length] for offset, length in wanted]
        beyond = True
        return reader.read(probes.ranges(path, wanted))

    return bbolt.read_facts(pages, source=path, size=size)


def read_last_writes(
    reader: NodeReader, path: str, spans: Sequence[tuple[bytes, bytes]] = ((b"", b"\xff"),)
) -> dict[bytes, bytes]:
    """The last writes of a database, or those within some spans of revisions: see `bbolt.writes_plan`. Raises OddAnswer."""
    plan = bbolt.together([bbolt.writes_plan(path, *span) for span in spans])
    try:
        found = bbolt.drive(plan, _pages(reader, path))
    except FormatError as error:
        raise OddAnswer.of(reader.host.name, error, path) from error
    return {revision: digest for writes in found for revision, digest in writes.items()}
