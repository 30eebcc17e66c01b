"""A directory made from another member's, as a reseed makes it on a node: by the product's own reader and writer."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from fleetrecover.etcd.local import inspect_path
from fleetrecover.etcd.log import Log
from fleetrecover.etcd.seed import HEAD, Seed, plan_seeded_segments


def read(directory: Path) -> Log:
    """The log in a data directory, which must be readable."""
    found = inspect_path(directory)
    assert isinstance(found.log, Log), found.log
    return found.log


def seed_from(source: Path, target: Path, seed: Seed, log: Log | None = None) -> None:
    """What is done on a node: the database and the snapshot that is used as they are, the log, `source`'s, rewritten."""
    log = log or read(source)
    shutil.rmtree(target, ignore_errors=True)
    (target / "member/snap").mkdir(parents=True)
    (target / "member/wal").mkdir()
    target.chmod(0o700)
    for name in ("db", *([log.snap_name] if log.snap_name else [])):
        shutil.copy(source / "member/snap" / name, target / "member/snap" / name)
    paths = {name: source / "member/wal" / name for name in log.segments}
    begins, sizes = (
        {name: _part(path, 0, HEAD) for name, path in paths.items()},
        {name: path.stat().st_size for name, path in paths.items()},
    )
    for each in plan_seeded_segments(log, begins, sizes, seed):
        with (target / "member/wal" / each.path).open("wb") as file:
            copied = _part(paths[each.path], each.begin, each.size) if each.size else b""  # a cut adds a segment
            file.write(each.head + copied + each.behind)
            file.truncate(max(file.tell(), each.length))


def _part(path: Path, offset: int, size: int) -> bytes:
    with path.open("rb") as file:
        file.seek(offset)
        return file.read(size)


def seeded(parts: Sequence[tuple[str, bytes]], seed: Seed, log: Log) -> list[tuple[str, bytes]]:
    """The segments, of which that log was read, as they come to lie on a node: as long as they were, or longer."""
    content = dict(parts)
    begins, sizes = ({name: data[:HEAD] for name, data in parts}, {name: len(data) for name, data in parts})
    return [
        (
            each.path,
            (each.head + content.get(each.path, b"")[each.begin :][: each.size] + each.behind).ljust(
                each.length, b"\0"
            ),
        )
        for each in plan_seeded_segments(log, begins, sizes, seed)
    ]
