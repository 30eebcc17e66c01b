"""A long WAL is read on from where the last reading ended, with the same result as a whole reading."""

import subprocess

import pytest

from fleetrecover.errors import FormatError
from fleetrecover.etcd.wal import Bookmark, load_log, read_log
from fleetrecover.model import Result
from fleetrecover.shell import probes
from tests.etcd.writers import cluster, snap


def long_log(**options):
    return cluster(**options).entries(2, 4, 10).open(11).entries(2, 11, 20).state(2, 1, 18)


def read(segments, mark, snaps=()):
    """Return the log, and what was asked for as (segments, bytes skipped). Skipped bytes read as zeros, as from a node."""
    files, asked = dict([*segments, *snaps]), []

    def fetch(needed):
        asked.append((len(needed.segments), needed.skip))
        first, *rest = needed.segments
        sent = [(first, bytes(needed.skip) + files[first][needed.skip :]), *((name, files[name]) for name in rest)]
        return sent, [(needed.snap, files[needed.snap])] if needed.snap else []

    sizes = [{name: len(data) for name, data in each} for each in (segments, snaps)]
    return load_log(*sizes, fetch, mark), asked


@pytest.mark.parametrize(
    ("grow", "segments"),
    [
        pytest.param(lambda writer: writer, 1, id="unchanged"),
        pytest.param(lambda writer: writer.state(2, 1, 20), 1, id="commit raised"),
        pytest.param(lambda writer: writer.entries(3, 19, 25).state(3, 2, 25), 1, id="end overwritten"),
        pytest.param(lambda writer: writer.open(21).entries(2, 21, 30), 2, id="new segment"),
    ],
)
def test_only_the_last_record_and_what_follows_is_read_again(grow, segments):
    writer, mark = long_log(), Bookmark()
    before, last_record = writer.done(), writer.offsets[-1]
    first, _ = read(before, mark)
    after = grow(writer).done()
    assert read(after, mark) == (read_log(after), [(segments, last_record)])
    assert first == read_log(before), "the earlier result is not changed"


def test_a_new_snapshot_becomes_the_base():
    writer, mark = long_log(), Bookmark()
    read(writer.done(), mark)
    log, asked = read(writer.entries(2, 21, 22).state(2, 1, 22).snapshot(2, 21).done(), mark, [snap(2, 21)])
    assert (log.snapshot.index, log.last.index, len(asked)) == (21, 22, 1)
    assert asked[0][1] > 0


@pytest.mark.parametrize("other", [long_log(node_id=2), cluster().entries(2, 4, 10).open(11).entries(2, 11, 12)])
def test_a_different_or_shorter_wal_is_read_in_full(other):
    mark = Bookmark()
    read(long_log().done(), mark)
    log, asked = read(other.done(), mark)
    assert (log, asked[-1]) == (read_log(other.done()), (2, 0))


def test_damage_after_the_bookmark_is_found():
    writer, mark = long_log(), Bookmark()
    read(writer.done(), mark)
    first, (name, data) = writer.entries(2, 21, 90).done()
    at = writer.offsets[-60] + 24
    with pytest.raises(FormatError, match="checksum"):
        read([first, (name, data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :])], mark)


def test_a_short_wal_is_always_read_in_full():
    segments, mark = cluster().entries(2, 4, 10).done(), Bookmark()
    assert [read(segments, mark)[1] for _ in range(2)] == [[(1, 0)], [(1, 0)]]


@pytest.mark.parametrize("skip", [1, 150_000, 199_999, 10**7])
def test_a_node_sends_nothing_before_the_bookmark(tmp_path, skip):
    content = b"x" * 200_000
    (path := tmp_path / "a.wal").write_bytes(content)
    probe = probes.read_wal_file(str(path), skip)
    done = subprocess.run(["sh", "-c", probe.command.script], capture_output=True, check=True)
    assert (
        probe.parse(Result(probe.command, 0, done.stdout, done.stderr))
        == bytes(min(skip, len(content))) + content[skip:]
    )
