"""How many conversations a look at a fleet waits for, one after another: counted, not timed."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from fleetrecover.facts import Survey
from fleetrecover.model import Command, Fleet, Host
from fleetrecover.survey.cache import ReadCache
from fleetrecover.survey.collect import take_survey
from tests.etcd.writers import WalWriter, etcd_db, put
from tests.fakes.counting import Counting, in_series
from tests.fakes.transport import Answer, FakeTransport, Reply
from tests.survey.builders import inspected, live, sound

HOSTS = tuple(Host(f"etcd{number}", f"10.0.0.{number}") for number in (1, 2, 3))
HERE = ("data-listing", "wal-file", "ranges", "stamps", "signs", "made")
"""What is answered by our own scripts, run on this machine on real files."""


Look = Callable[..., tuple[Survey, tuple[str, ...]]]


def run(_host: Host, command: Command) -> Reply:
    done = subprocess.run(["sh"], input=command.script.encode(), capture_output=True, check=False)
    return Reply(done.stdout, done.stderr, done.returncode)


@pytest.fixture
def look(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Look:
    """`look(serves, cache)`: a survey of three nodes with real files, and the conversations that were waited for."""

    def member(number: int) -> Path:
        return tmp_path / str(number) / "member"

    nodes: dict[str, dict[str, Answer]] = {}
    for number, host in enumerate(HOSTS, 1):
        writer = WalWriter(node_id=number, cluster_id=9).open()
        writer.entry(2, 1, put("k"))
        writer.state(2, 1, 1)
        for part in ("wal", "snap"):
            (member(number) / part).mkdir(parents=True)
        for name, content in writer.done():
            (member(number) / "wal" / name).write_bytes(content)
        (member(number) / "snap/db").write_bytes(etcd_db())
        for file in member(number).rglob("*"):
            os.utime(file, (time.time() - 60, time.time() - 60))
        document = inspected("etcd", "--data-dir=/data", binds={str(member(number).parent): "/data"})
        nodes[host.name] = {**sound(number), "containers": json.dumps([document]), **dict.fromkeys(HERE, run)}

    def take(*, serves: bool = False, cache: ReadCache | None = None) -> tuple[Survey, tuple[str, ...]]:
        for number, answers in enumerate(nodes.values(), 1):
            document = json.loads(answers["containers"])
            document[0]["State"]["Status"] = "running" if serves else "exited"
            answers.update({"containers": json.dumps(document)} | (live(number) if serves else {}))
        with in_series(monkeypatch) as row:
            survey = take_survey(Fleet("prod", HOSTS), Counting(FakeTransport(nodes)), cache=cache)
        for node in survey.nodes:
            assert node.log is not None and node.db is not None, (node.log_problem, node.db_problem)
            assert node.signs
            assert node.is_healthy is serves
        return survey, row.named

    return take


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("serves", [True, False])
def test_a_survey_takes_at_most_four_round_trips(look: Look, serves: bool) -> None:
    assert len(waited := look(serves=serves)[1]) <= 4, waited


@pytest.mark.long
def test_unchanged_files_are_not_read_again(look: Look, tmp_path: Path) -> None:
    cache = ReadCache()
    first, _ = look(cache=cache)
    again, waited = look(cache=cache)
    for before, now in zip(first.nodes, again.nodes, strict=True):
        assert (now.log, now.db, now.signs, now.made) == (before.log, before.db, before.signs, before.made)
    assert len(waited) == 2, waited  # the instances, and then the rest with the stamps
    writer = WalWriter(node_id=2, cluster_id=9).open()
    writer.entry(2, 1, put("k"))
    writer.entry(2, 2, put("k"))
    writer.state(2, 1, 2)
    [(name, content)] = writer.done()
    (tmp_path / "2/member/wal" / name).write_bytes(content)
    changed, _ = look(cache=cache)
    assert [node.log.last.index for node in changed.nodes if node.log] == [1, 2, 1]


@pytest.mark.parametrize(
    ("version", "errors", "asked"),
    [("3.3.25", [], True), ("", [], True), ("3.4.0", [], False), ("3.10.1", [], False), ("3.5.16", ["alarm"], True)],
)
def test_alarms_are_asked_for_unless_the_status_shows_that_there_is_none(
    version: str, errors: list[str], asked: bool
) -> None:
    answers = sound(1) | live(1)
    [said] = json.loads(str(answers["endpoint-status"]))
    said["Status"] |= {"version": version, "errors": errors}
    document = inspected("etcd", "--data-dir=/data", binds={"/var/lib/etcd": "/data"})
    document["State"]["Status"] = "running"
    answers["endpoint-status"], answers["containers"] = json.dumps([said]), json.dumps([document])
    answers["alarm-list"] = json.dumps({"header": said["Status"]["header"], "alarms": [{"memberID": 1, "alarm": 1}]})
    [node] = take_survey(Fleet("prod", HOSTS[:1]), FakeTransport({HOSTS[0].name: answers}), logs=False).nodes
    assert node.alarms == (("NOSPACE 1",) if asked else ())
