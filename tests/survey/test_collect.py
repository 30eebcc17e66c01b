"""What the survey does by itself between its looks at the nodes."""

import re
import threading
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import count

import pytest

from fleetrecover import limits
from fleetrecover.cluster.placement import closed_ports_between
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.run_data import should_read_from_backup
from fleetrecover.errors import FormatError, RemoteError, Unreachable
from fleetrecover.facts import (
    AWAITS_QUORUM,
    RESET,
    RESTORE,
    LastWrite,
    NodeFacts,
    PeerPort,
    Problem,
    RunDir,
    RunManifest,
)
from fleetrecover.model import Fleet, Host
from fleetrecover.shell.probes import WalFile
from fleetrecover.survey import collect
from fleetrecover.survey.cache import ReadCache, SurveyHooks
from fleetrecover.survey.collect import (
    REREADS,
    find_just_started_nodes,
    find_nodes_read_too_early,
    reread_lagging_nodes,
    take_survey,
)
from fleetrecover.survey.reader import NodeReader, read_remote_db
from tests.etcd.writers import etcd_db
from tests.fakes.local import LocalTransport
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, node, status, survey
from tests.fakes.transport import FakeTransport, failed
from tests.survey.builders import live, sound

STOPPED = {"containers": (container("exited"),)}


def early(*nodes: NodeFacts) -> set[str]:
    """Which of them are read again."""
    return set(find_nodes_read_too_early(survey(*nodes).fleet, nodes, dict.fromkeys((node.name for node in nodes), 0)))


@pytest.mark.parametrize("leader_then", [0, 1])
def test_the_leader_is_queried_again_after_a_read_times_out(leader_then):
    led = live(2)["endpoint-status"]
    answers = {
        "containers": sound(2)["containers"].replace('"exited"', '"running"'),
        "endpoint-status": [led, led.replace('"leader": 1', f'"leader": {leader_then}')],
        "endpoint-health": failed(1, '{"level":"warn","attempt":0}\nx is unhealthy: context deadline exceeded'),
    }
    transport = FakeTransport({"etcd2": sound(2) | live(2) | answers})
    [seen] = take_survey(Fleet("prod", (Host("etcd2", "10.0.0.2"),)), transport).nodes
    assert seen.status.leader_id == leader_then
    assert seen.status.problem == ("x is unhealthy: context deadline exceeded" if leader_then else "it has no leader")


@pytest.mark.parametrize("is_healthy", [True, False])
def test_only_a_member_that_serves_reads_is_asked_for_the_member_list(is_healthy):
    """etcdctl retries that request on a learner until it times out."""
    answers = {"containers": sound(2)["containers"].replace('"exited"', '"running"')}
    if not is_healthy:
        answers["endpoint-health"] = failed(1, "x is unhealthy: etcdserver: rpc not supported for learner")
    transport = FakeTransport({"etcd2": sound(2) | live(2) | answers})
    [seen] = take_survey(Fleet("prod", (Host("etcd2", "10.0.0.2"),)), transport).nodes
    assert seen.is_healthy == is_healthy
    assert [each.command.name for each in transport.asked].count("member-list") == is_healthy


@pytest.mark.parametrize(("commit_then", "skips"), [(20, True), (21, False), (None, False)])
def test_a_member_that_seems_to_skip_writes_is_asked_for_its_commit_index_again(monkeypatch, commit_then, skips):
    """A lease that is granted between the reads of the WAL and the database moves the index, and not the revision."""

    def said(commit):
        return re.sub(r'"raftIndex": \d+', f'"raftIndex": {commit}', live(2)["endpoint-status"])

    def read_data(reader, seen, *_):
        return replace(seen, log=log(2, [(2, 20)]), db=database(seen.status.revision, applied=21))

    monkeypatch.setattr("fleetrecover.survey.node.read_wal_and_database", read_data)
    answers = {
        "containers": sound(2)["containers"].replace('"exited"', '"running"'),
        "endpoint-status": [said(20), said(commit_then) if commit_then else failed(1, "connection refused")],
    }
    transport = FakeTransport({"etcd2": sound(2) | live(2) | answers})
    [seen] = take_survey(Fleet("prod", (Host("etcd2", "10.0.0.2"),)), transport).nodes
    assert (seen.status and seen.status.commit, Replica.from_node(seen).is_skipping_writes) == (commit_then, skips)


@pytest.mark.parametrize("state", [STOPPED, {"status": status(1)}], ids=["stopped", "leaderless"])
@pytest.mark.parametrize(("applied", "written", "read_twice"), [(20, 2**40, False), (22, 0, False), (22, 2**40, True)])
def test_a_member_that_writes_its_database_past_its_wal_is_read_again(monkeypatch, state, applied, written, read_twice):
    db = database(6, applied=applied, stable=True)
    first = survey(node(1, log(1, [(2, 20)]), db=db, signs=(LastWrite("db", written),), **state))
    second = survey(node(1, log(1, [(2, 25)]), status=status(1, healthy=True, leader=1)))
    surveys = iter([first, second])
    monkeypatch.setattr(collect, "_read_nodes_and_cross_check", lambda *_: next(surveys))
    monkeypatch.setattr("fleetrecover.survey.collect.may_be_electing", lambda _: False)
    assert bool(take_survey(first.fleet, FakeTransport({})).healthy_nodes) is read_twice


@pytest.mark.parametrize(("wal_then", "has_lost"), [(21, True), (22, False)])
def test_a_member_that_keeps_writing_has_lost_entries_only_if_its_wal_is_behind_the_earlier_database(
    monkeypatch, wal_then, has_lost
):
    def seen(wal, applied):
        db = database(6, applied=applied, stable=True)
        return survey(node(1, log(1, [(2, wal)]), db=db, signs=(LastWrite("db", 2**40),)))

    surveys = iter([seen(20, 22), seen(wal_then, 30)])
    monkeypatch.setattr(collect, "_read_nodes_and_cross_check", lambda *_: next(surveys))
    monkeypatch.setattr("fleetrecover.survey.collect.may_be_electing", lambda _: False)
    [member] = take_survey(seen(1, 1).fleet, FakeTransport({})).nodes
    assert Replica.from_node(member).has_lost_wal_entries is has_lost


class TestReadAgain:
    def test_a_running_member_with_a_lower_term_is_reread(self) -> None:
        assert early(node(1, log(1, [(2, 14), (3, 1)], commit=14)), node(3, log(3, [(2, 14)], commit=13))) == {"etcd3"}

    def test_a_running_member_lacking_committed_entries_is_reread(self) -> None:
        assert early(node(1, log(1, [(2, 20)], commit=20)), node(2, log(2, [(2, 18)], commit=18))) == {"etcd2"}

    def test_a_stopped_member_is_not_reread(self) -> None:
        assert early(node(1, log(1, [(3, 20)])), node(2, log(2, [(2, 18)]), **STOPPED)) == set()

    def test_no_wal_is_reread_while_the_cluster_is_available(self) -> None:
        serving = node(1, log(1, [(3, 20)]), status=status(1, healthy=True, leader=1))
        assert early(serving, node(2, log(2, [(2, 18)]))) == set()

    def test_no_wal_is_reread_if_all_agree_or_none_was_read(self) -> None:
        assert early(node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 20)]))) == set()
        assert early(node(1), node(2)) == set()


def test_a_member_that_just_started_beside_healthy_ones_counts_as_starting() -> None:
    """It may need a moment; one that has run for long without serving is ill, and one whose clock is ahead is as old."""
    serving = node(1, log(1, [(1, 3)]), status=status(1, healthy=True, leader=1))

    def young(began: str, *others: NodeFacts, **more: object) -> frozenset[str]:
        it = replace(container(), started_at=began)
        seen = survey(*(others or (serving,)), node(2, log(2, [(1, 3)]), containers=(it,), **more))
        return find_just_started_nodes(replace(seen, taken_at="2026-01-02T12:00:10.000Z"))

    assert young("2026-01-02T12:00:06.123456789Z") == {"etcd2"}
    assert young("2026-01-02T12:00:01Z") == young("") == young("0001-01-01T00:00:00Z") == frozenset()
    assert young("2026-01-02T13:00:06Z", clock_offset=3600.0) == {"etcd2"}
    assert young("2026-01-02T12:00:06Z", clock_offset=3600.0) == frozenset()
    assert young("2026-01-02T12:00:06Z", status=status(2, healthy=True, leader=1)) == frozenset()
    assert young("2026-01-02T12:00:06Z", node(1, log(1, [(1, 3)]))) == frozenset(), "nobody serves: that is an election"


@pytest.mark.parametrize(
    ("answer", "state"),
    [
        ({"status_problem": Problem("failed", "no such container")}, "exited"),
        ({"status_problem": Problem(AWAITS_QUORUM, "")}, "running"),
        ({"status": status(1)}, "running"),
    ],
)
def test_only_an_etcd_that_stayed_silent_during_the_election_wait_is_inspected_again(monkeypatch, answer, state):
    """An etcd in a crash loop runs for a moment, and the first look may fall into that moment."""
    running = [node(n, log(n, [(1, 3)]), **answer) for n in (1, 2, 3)]
    looks = [survey(*running), survey(*(replace(each, **STOPPED) for each in running))]
    monkeypatch.setattr(collect, "_read_nodes_and_cross_check", lambda *_: looks.pop(0))
    monkeypatch.setattr(collect, "_refresh_etcd_status", lambda seen, *_: seen)
    pauses = []
    seen = take_survey(looks[0].fleet, LocalTransport(), sleep=pauses.append, clock=count().__next__)
    assert pauses
    assert seen.node("etcd1").containers[0].state == state


@pytest.mark.parametrize("later", ["open", "refused"])
def test_peer_ports_that_were_closed_before_the_election_wait_are_probed_again(monkeypatch, later):
    """A member that has just started opens its peer port during the wait. A firewall stays."""

    def members(answer):
        ports = tuple(PeerPort(f"etcd{n}", f"10.0.0.{n}", 2380, answer) for n in (1, 2, 3))
        return survey(*(node(n, log(n, [(1, 3)]), status=status(n), ports=ports) for n in (1, 2, 3)))

    looks = [members("refused"), members(later)]
    monkeypatch.setattr(collect, "_read_nodes_and_cross_check", lambda *_: looks.pop(0))
    monkeypatch.setattr(collect, "_refresh_etcd_status", lambda seen, *_: seen)
    seen = take_survey(looks[0].fleet, LocalTransport(), sleep=lambda _: None, clock=count().__next__)
    assert (closed_ports_between(seen, *seen.nodes[:2]) == ()) == (later == "open")
    assert looks == []


def test_a_member_that_writes_past_its_wal_after_the_election_wait_is_read_again(monkeypatch):
    waiting = [node(n, log(n, [(1, 3)]), status_problem=Problem("failed", "timeout")) for n in (1, 2, 3)]
    db, signs = database(6, applied=5, stable=True), (LastWrite("db", 2**40),)
    writing = [replace(each, db=db, signs=signs) for each in waiting]
    serving = [node(n, log(n, [(1, 5)]), status=status(n, healthy=True, leader=1)) for n in (1, 2, 3)]
    looks = [survey(*waiting), survey(*writing), survey(*serving)]
    monkeypatch.setattr(collect, "_read_nodes_and_cross_check", lambda *_: looks.pop(0))
    monkeypatch.setattr(collect, "_refresh_etcd_status", lambda seen, *_: seen)
    seen = take_survey(looks[0].fleet, LocalTransport(), sleep=lambda _: None, clock=count().__next__)
    assert len(seen.healthy_nodes) == 3


def test_rereading_one_wal_can_trigger_a_reread_of_its_peer() -> None:
    """Two without a quorum take turns in asking for votes: each new term makes the other one's log look forgetful."""
    terms = {"etcd1": [4, 6], "etcd2": [3, 5, 6]}

    def look(names: Iterable[str]) -> dict[str, NodeFacts | RemoteError]:
        return {name: node(int(name[-1]), log(int(name[-1]), [(1, 3)], term=terms[name].pop(0))) for name in names}

    first = {name: found for name, found in look(terms).items() if isinstance(found, NodeFacts)}
    fresh = reread_lagging_nodes(survey(*first.values()).fleet, first, look)
    assert not any(terms.values()), "each was read until they agreed"
    assert {n.log.hard_state.term for n in fresh.values() if isinstance(n, NodeFacts) and n.log} == {6}


def test_a_wal_that_still_lags_is_reread_only_once() -> None:
    old = node(1, log(1, [(1, 3)], term=1))
    new = node(2, log(2, [(1, 3)], term=9))
    asked: list[frozenset[str]] = []

    def look(names: frozenset[str]) -> dict[str, NodeFacts | RemoteError]:
        asked.append(names)
        return {"etcd1": old}

    reread_lagging_nodes(survey(old, new).fleet, {"etcd1": old, "etcd2": new}, look)
    assert asked == [frozenset({"etcd1"})]


def test_rereads_are_limited_during_endless_elections() -> None:
    terms = {"etcd1": iter(range(2, 99, 2)), "etcd2": iter(range(1, 99, 2))}
    asked = 0

    def look(names: Iterable[str]) -> dict[str, NodeFacts | RemoteError]:
        nonlocal asked
        asked += 1
        return {name: node(int(name[-1]), log(int(name[-1]), [(1, 3)], term=next(terms[name]))) for name in names}

    first = {name: found for name, found in look(terms).items() if isinstance(found, NodeFacts)}
    reread_lagging_nodes(survey(*first.values()).fleet, first, look)
    assert asked == 1 + REREADS


def test_wal_segments_are_fetched_one_at_a_time() -> None:
    """A node's whole log at once would be as much memory as the node likes."""
    from fleetrecover.model import Command, Host, Result
    from fleetrecover.shell.probes import WalFile
    from fleetrecover.survey.reader import NodeReader
    from fleetrecover.survey.wal import read_remote_log
    from tests.etcd.writers import WalWriter, put
    from tests.fakes.transport import FakeTransport, Reply

    writer = WalWriter(node_id=1, cluster_id=9).open()
    for index in range(1, 30):
        writer.entry(1, index, put(f"k{index}"))
        if index in (10, 20):
            writer.state(1, 1, index).open(index + 1)
    writer.state(1, 1, 29)
    files = dict(writer.done())
    batches: list[int] = []

    class Counting(FakeTransport):
        def batch(self, host: Host, commands: Sequence[Command]) -> list[Result]:
            batches.append(len(commands))
            return super().batch(host, commands)

    def answer(_host: Host, command: Command) -> Reply:
        data = next(data for name, data in files.items() if name in command.script)
        return Reply(data, f"{len(data)} {len(data)} raw\n".encode())

    reader = NodeReader(Host("etcd1", "10.0.0.1"), Counting({"etcd1": {"wal-file": answer}}))
    listing = [WalFile(f"/d/member/wal/{name}", len(data)) for name, data in files.items()]
    assert read_remote_log(reader, listing).last.index == 29
    assert len(files) == 3
    assert batches == [1, 1, 1, 1]  # the first asks for two outlines, which this node cannot make


def test_after_a_restore_the_installed_data_is_read_on_the_source_host_too() -> None:
    """Else the undo counts what its original had beyond the snapshot as written since the restore."""

    def moved(name: str, kind: str) -> bool:
        manifest = RunManifest("r1", "prod", "etcd1", "2026-12-18", kind)
        return should_read_from_backup(
            node(int(name[-1]), log(1, [(1, 3)])), RunDir("r1", "/d/r1", manifest, original=True)
        )

    assert [moved("etcd1", RESTORE), moved("etcd2", RESTORE)] == [False, False]
    assert [moved("etcd1", RESET), moved("etcd2", RESET)] == [True, False], "a reset's copy is proven first"


def test_a_database_that_grew_after_it_was_listed_is_not_cut_off(tmp_path) -> None:
    """A member that catches up grows its database between the listing of its files and the read of its pages."""
    reader, path, data = NodeReader(Host("n1", "127.0.0.1"), LocalTransport()), tmp_path / "db", etcd_db(500)
    path.write_bytes(data)
    assert read_remote_db(reader, WalFile(str(path), 20480)) == read_remote_db(reader, WalFile(str(path), len(data)))
    path.write_bytes(data[:20480])
    with pytest.raises(FormatError, match="the file has 20480 bytes"):
        read_remote_db(reader, WalFile(str(path), 20480))


@pytest.mark.parametrize("answers", [False, True])
def test_a_host_is_read_to_the_end_while_another_is_waited_for(monkeypatch, answers):
    monkeypatch.setattr(limits, "LATE_HOST", 0.01)
    read, waits = threading.Event(), []

    class Late(FakeTransport):
        def batch(self, host, commands):
            if (host.name, commands[0].name) == ("etcd2", "machine"):
                waits.append(read.wait(60))
                if not answers:
                    raise Unreachable(host.name, "timed out")
            return super().batch(host, commands)

    transport = Late({"etcd1": sound(1) | {"peer-ports": lambda *_: read.set() or ""}, "etcd2": sound(2)})
    one, two = take_survey(Fleet("prod", (Host("etcd1", "10.0.0.1"), Host("etcd2", "10.0.0.2"))), transport).nodes
    assert waits == [True]
    assert one.data is not None
    assert two.reachable == answers
    assert (two.data is not None) == answers
    assert two.problem == (None if answers else Problem("unreachable", "etcd2: timed out", None))


def test_other_work_is_done_while_a_host_is_waited_for_and_only_then(monkeypatch):
    monkeypatch.setattr(limits, "LATE_HOST", 0.01)
    worked, waits = threading.Event(), []

    class Late(FakeTransport):
        def batch(self, host, commands):
            if host.name == "etcd2":
                waits.append(worked.wait(60))
                raise Unreachable(host.name, "timed out")
            return super().batch(host, commands)

    hosts = (Host("etcd1", "10.0.0.1"), Host("etcd2", "10.0.0.2"))
    transport, memory = Late({"etcd1": sound(1)}), ReadCache(hooks=SurveyHooks(while_waiting=lambda _: worked.set()))
    take_survey(Fleet("prod", hosts[:1]), transport, cache=memory)
    assert not worked.is_set()
    take_survey(Fleet("prod", hosts), transport, cache=memory)
    assert waits == [True]
