"""Read from one node: run probes in batches, parse their results, and fetch the pages of its database."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from fleetrecover import bounds
from fleetrecover.errors import FormatError, MissingProgram, OddAnswer
from fleetrecover.etcd import bbolt
from fleetrecover.etcd.pages import PAGE_SIZES, ReadPages, run_read_plan
from fleetrecover.facts import UNREAD, Problem
from fleetrecover.language import _, ngettext
from fleetrecover.model import WAIT_LONGER, Command, Host, Result, Transport
from fleetrecover.remote import PROBE_POLICY, Policy
from fleetrecover.shell import evidence, probes
from fleetrecover.shell.base import NO_PROGRAM, NOT_RUN, SIGNALLED, TIMED_OUT, Probe
from fleetrecover.shell.node_programs import filter_required_programs
from fleetrecover.util.parsing import parse_or_raise_format_error

IMAGES = "images"
DATA = (
    "read-keys",
    "value-page",
    "wal-file",
    "ranges",
    "file-part",
    "tree-check",
    "snapshot-facts",
    "snapshot-peek",
    "leased-keys",
    "seed-contents",
    "seed-send",
    "server-configuration",
)
"""Probes that print cluster data, including secrets. Their output is never quoted in a message."""
HEAD = bounds.MIB
"""A database of at most so many bytes is fetched whole, in one request."""
METAS = (0, PAGE_SIZES[-1] + 4096)


@dataclass(frozen=True)
class NodeReader:
    """Runs probes on one node, retries them if the connection fails, and parses the results.

    - `ahead` has prefetched results, which came with another batch to save a round trip. Each is used once.
    - `policy` says how long a lost node is waited for.
    """

    host: Host
    transport: Transport
    ahead: dict[Command, Result] = field(default_factory=dict, compare=False)
    _: KW_ONLY
    policy: Policy | None = field(default=None, compare=False)

    def run_batch(self, wanted: Sequence[Probe[Any]]) -> list[Result]:
        """Return the probes' results, fetching the missing ones in one batch. Reads are safe to repeat."""
        self.prefetch(wanted)
        missing = [probe.command for probe in wanted if probe.command not in self.ahead]  # skipped, or requested twice
        if missing:
            self._send_commands(missing)
        found = [self.ahead[probe.command] for probe in wanted]
        for probe in wanted:
            self.ahead.pop(probe.command, None)
        return found

    def prefetch(self, wanted: Sequence[Probe[Any]]) -> None:
        """Prefetch the results of these probes in one batch."""
        commands = [probe.command for probe in wanted if probe.command not in self.ahead]
        if commands:
            self._send_commands(commands)

    def _send_commands(self, commands: Sequence[Command]) -> None:
        results = (self.policy or PROBE_POLICY).run(lambda: self.transport.batch(self.host, commands))
        for command, result in zip(commands, results, strict=False):
            if result.exit_code != NOT_RUN:
                self.ahead[command] = result

    def read[T](self, probe: Probe[T]) -> T:
        """Run one probe and return its value. Raises RemoteError; OddAnswer is also a FormatError."""
        [result] = self.run_batch([probe])
        return self.parse(probe, result)

    def read_or_none[T](self, probe: Probe[T]) -> T | None:
        """Run one probe and return its value, or None if it has failed."""
        return self.try_parse(probe, self.run_batch([probe])[0])[0]

    def parse[T](self, probe: Probe[T], result: Result) -> T:
        """Parse a result. Raises MissingProgram, or OddAnswer if the command failed or its output cannot be parsed."""
        lacking = filter_required_programs(tuple(result.error_text.split())) if result.exit_code == NO_PROGRAM else ()
        if lacking:
            raise _missing_program_error(self.host, lacking)
        try:
            if not result.ok:
                # Never quote truncated output: it is data, not an error, and may hold a container's environment.
                cut = result.exit_code == TIMED_OUT or result.exit_code > SIGNALLED
                output = result.error_text or ("" if cut or probe.command.name in DATA else result.text.strip())
                reason = _(
                    "exit code {exit_code}: {details}", exit_code=result.exit_code, details=_tail_of_output(output)
                )
                if result.exit_code == TIMED_OUT:
                    reason += _(" (timed out; {advice})", advice=WAIT_LONGER)
                raise FormatError(reason, source=probe.command.name)
            return probe.parse(result)
        except FormatError as error:
            raise OddAnswer.from_format_error(self.host.name, error, probe.command.name) from error

    def try_parse[T](self, probe: Probe[T], result: Result) -> tuple[T | None, Problem | None]:
        """Parse a result, and return (value, None) or (None, problem)."""
        return self.catch_parse_problem(probe.command.name, lambda: self.parse(probe, result))

    def catch_parse_problem[T](
        self, query_name: str, work: Callable[[], T], *, prefix_name: bool = True
    ) -> tuple[T | None, Problem | None]:
        """Call `work`, which parses this node's output for the query `query_name`, and return (value, None) or (None,
        problem). With `prefix_name`, the problem's message begins with `query_name`.
        """
        try:
            return parse_or_raise_format_error(query_name, work), None
        except FormatError as error:
            # An OddAnswer is a read that failed. Any other error is about the content that was read.
            kind = UNREAD if isinstance(error, OddAnswer) else "format"
            return None, Problem(
                kind, OddAnswer.from_format_error(self.host.name, error, query_name if prefix_name else "").reason
            )


def probe_failure_entries(probe: Probe[Any], problem: Problem | None) -> tuple[Problem, ...]:
    """Return a probe's problem, if it has one, as an entry of `NodeFacts.unknown`."""
    return () if problem is None else (Problem(probe.command.name, problem.message),)


def _missing_program_error(host: Host, names: Sequence[str]) -> MissingProgram:
    programs = ", ".join(f"`{name}`" for name in names)
    reason = ngettext(
        "the program {programs} is missing or does not work",
        "the programs {programs} are missing or do not work",
        len(names),
        programs=programs,
    )
    return MissingProgram(
        host.name, reason, hint=_("install {programs}, then run the same command again", programs=programs)
    )


def file_time_probes(root: str, wal_dir: str) -> tuple[Probe[Any], ...]:
    """Return the three probes for a `member` directory's file times. `wal_dir` is its separate WAL directory, if any."""
    return (
        probes.read_file_stamps(root, wal_dir),
        evidence.read_last_write_times(root, wal_dir),
        evidence.read_wal_creation_time(root, wal_dir),
    )


def database_head_probe(path: str) -> Probe[list[bytes]]:
    """Return a probe that reads the start of a database, then its meta pages again to detect a concurrent write."""
    return probes.read_byte_ranges(path, [(0, HEAD), METAS])


def first_database_probe(file: probes.WalFile) -> Probe[Any]:
    """Return the first probe of `read_remote_db`, for prefetching."""
    if file.size <= HEAD:
        return database_head_probe(file.path)
    return probes.read_database_pages(file.path, next(bbolt.plan_db_facts_read()))


def make_remote_page_reader(reader: NodeReader, path: str) -> ReadPages:
    """Return a function that reads pages of a node's database, with at most one request per batch.

    The meta pages are never cached, and the pages that the node sends with them are used until the next such read.
    """
    ahead: dict[tuple[int, int], bytes] = {}
    has_perl = True

    def read_pages(wanted: Sequence[tuple[int, int]]) -> list[bytes]:
        nonlocal ahead, has_perl
        of_metas = bool(wanted) and wanted[0][0] == 0
        if of_metas:
            ahead = {}
        found = _slice_known_ranges(ahead, wanted)
        if found is None and has_perl:
            sent = reader.read(probes.read_database_pages(path, wanted))
            found, has_perl = _slice_known_ranges(sent, wanted), bool(sent)
            if of_metas:
                ahead = sent
        return reader.read(probes.read_byte_ranges(path, wanted)) if found is None else found

    return read_pages


def _slice_known_ranges(
    known: Mapping[tuple[int, int], bytes], wanted: Sequence[tuple[int, int]]
) -> list[bytes] | None:
    """Return the wanted (offset, size) ranges; None if one of them is not within a known range."""
    found = []
    for offset, size in wanted:
        for (start, length), data in known.items():
            if start <= offset and offset + size <= start + length:
                found.append(data[offset - start : offset - start + size])
                break
        else:
            return None
    return found


def is_database_empty(reader: NodeReader, file: probes.WalFile) -> bool:
    """Return whether a database is completely empty.

    etcd creates the database first, then contacts the other members, and exits if they do not respond. That leaves no
    WAL, and buckets that are empty or missing.
    """
    try:
        buckets = bbolt.walk_buckets(make_remote_page_reader(reader, file.path), file.path)
        return not any(True for _, rows in buckets for _ in rows)
    except FormatError:
        return False


def _tail_of_output(text: str) -> str:
    """Return at most the last 300 characters, without the remainder of a line that is cut."""
    end = text[-300:]
    return end if end == text else end.partition("\n")[2] or end


def has_no_commit(reader: NodeReader, file: probes.WalFile) -> bool:
    """Return whether a database is intact and has no buckets, except those that etcd creates before its key-value store."""
    try:
        buckets = {name for name, __ in bbolt.walk_buckets(make_remote_page_reader(reader, file.path))}
        return buckets <= {b"cluster", b"members", b"members_removed"}
    except FormatError:
        return False


def _make_small_db_page_reader(reader: NodeReader, path: str) -> ReadPages:
    """Like `make_remote_page_reader`, for a small database: the first attempt of `bbolt.read_db_facts` takes one request."""
    head, again = reader.read(database_head_probe(path))
    meta_reads, beyond = 0, False

    def read_pages(wanted: Sequence[tuple[int, int]]) -> list[bytes]:
        nonlocal meta_reads, beyond
        meta_reads += wanted[0][0] == 0  # each attempt starts and ends by reading the meta pages
        known, most = ((head, HEAD), (again, METAS[1]))[min(meta_reads, 2) - 1]
        # A short read means that the whole file was fetched.
        enough = len(known) < most or all(offset + length <= len(known) for offset, length in wanted)
        if meta_reads <= 2 and not beyond and enough:
            return [known[offset : offset + length] for offset, length in wanted]
        beyond = True
        return reader.read(probes.read_byte_ranges(path, wanted))

    return read_pages


def read_remote_db(reader: NodeReader, file: probes.WalFile, *, attempts: int = 3) -> bbolt.DbFacts:
    """Read a database's facts by fetching only the pages that hold them. Raises FormatError."""
    path, size = file.path, file.size
    pages = _make_small_db_page_reader(reader, path) if size <= HEAD else make_remote_page_reader(reader, path)
    try:
        return bbolt.read_db_facts(pages, source=path, size=size, attempts=attempts)
    except FormatError:
        if reader.read(probes.read_byte_ranges(path, [(size, 1)])) == [b""]:
            raise
        # A running etcd has grown the file since it was listed, so that size proves nothing.
        return bbolt.read_db_facts(make_remote_page_reader(reader, path), source=path, attempts=attempts)


def read_last_writes(
    reader: NodeReader, path: str, spans: Sequence[tuple[bytes, bytes]] = ((b"", b"\xff"),)
) -> dict[bytes, bytes]:
    """Return the digests of a database's latest writes by revision, optionally within `spans`. Raises OddAnswer."""
    plan = bbolt.merge_read_plans([bbolt.plan_write_digests_read(path, *span) for span in spans])
    try:
        found = run_read_plan(plan, make_remote_page_reader(reader, path))
    except FormatError as error:
        raise OddAnswer.from_format_error(reader.host.name, error, path) from error
    return {revision: digest for writes in found for revision, digest in writes.items()}
