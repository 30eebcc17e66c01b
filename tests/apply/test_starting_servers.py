"""A k3s or RKE2 server starts its etcd some time after itself, and is not given up for that."""

from dataclasses import replace

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply import start, waiting
from fleetrecover.facts import Server
from fleetrecover.records.journal import Journal
from fleetrecover.remote import WaitTimeout
from fleetrecover.shell.paths import RunPaths
from tests.fakes import surveys
from tests.fakes.drivers import recovery_driver
from tests.fakes.silent import Silent
from tests.fakes.transport import FakeTransport

HOSTS = ("etcd1", "etcd2", "etcd3")
WHERE = ("etcd1", RunPaths("/d.fleetrecover", "r1"), "/d")
AWAIT_QUORUM = s.AwaitQuorum(*WHERE, nodes=HOSTS, else_reset=False)
NEVER = float("inf")


class Servers:
    """Three servers whose etcd listens from the given second on. Those in `exiting` exit every ten seconds."""

    def __init__(self, journal, listening_from, exiting, log):
        self.now, self.notes = 0.0, []
        self.listening_from, self.exiting = dict(zip(HOSTS, listening_from, strict=True)), exiting
        answers = {
            "service-state": self.state,
            "service-logs": lambda *_: f"{log} {self.now // 10}\n",
            "etcd-activity": b"0\n",
            "server-checked": b"",
            "start": b"",
        }
        self.transport = FakeTransport({host: dict(answers) for host in HOSTS})
        service = replace(surveys.container(), server=Server("rke2", "/server", "ours", "disk"))
        survey = surveys.survey(*(surveys.node(number, containers=(service,)) for number in (1, 2, 3)))
        fleet = replace(survey.fleet, etcd=replace(survey.fleet.etcd, runtime="systemd"))
        events = Silent()
        events.note = self.notes.append
        self.driver = recovery_driver(
            replace(survey, fleet=fleet), self.transport, "t", journal, events, self.sleep, lambda: self.now
        )

    def sleep(self, seconds):
        self.now += max(seconds, 1)

    def listens(self, name):
        return self.now >= self.listening_from[name]

    def serves(self, driver, name, **_):
        return self.listens(name) and sum(map(self.listens, HOSTS)) >= 2

    def state(self, host, _):
        status = "restarting" if host.name in self.exiting and self.now % 10 >= 5 else "running"
        return f"etcd.service\n{status}\n\n{'' if self.listens(host.name) else 'no-listener'}\n"


@pytest.fixture
def servers(tmp_path, monkeypatch):
    journal = Journal(tmp_path / "r1.jsonl", "r1")

    def make(*listening_from, exiting=(), log="Importing images"):
        made = Servers(journal, listening_from, exiting, log)
        monkeypatch.setattr(waiting, "answers_linearizable_read", made.serves)
        return made

    yield make
    journal.close()


@pytest.mark.parametrize("listening_from", [(280, 280, 280), (0, 0, 280)])
def test_a_slow_server_is_waited_for_with_or_without_a_quorum(servers, listening_from):
    made = servers(*listening_from)
    assert start.await_quorum(made.driver, AWAIT_QUORUM) == "leader elected"
    assert made.now == 280
    assert sum(note.startswith("etcd3: etcd is still starting") for note in made.notes) == 1


def test_a_single_start_waits_too(servers):
    made = servers(280, 0, 0)
    waiting.wait_healthy(made.driver, "etcd1", "etcd")
    assert made.now == 280


def test_prompt_servers_are_neither_waited_for_nor_mentioned(servers):
    made = servers(0, 0, 0)
    start.await_quorum(made.driver, AWAIT_QUORUM)
    assert made.now == 0
    assert made.notes == []


def test_only_the_servers_that_never_listen_fail_in_the_end(servers):
    made = servers(NEVER, 0, NEVER)
    with pytest.raises(WaitTimeout) as raised:
        start.await_quorum(made.driver, AWAIT_QUORUM)
    assert made.now == pytest.approx(limits.SERVER + limits.HEALTHY, abs=2)
    assert list(raised.value.ending.failures) == ["etcd1", "etcd3"]
    assert "its etcd has never listened" in raised.value.ending.failures["etcd3"].message


@pytest.mark.parametrize(
    ("log", "within"), [('time="" level=fatal msg="no token"', 30), ("no token", 30 + limits.HEALTHY)]
)
def test_a_service_that_keeps_exiting_gets_no_more_time(servers, log, within):
    made = servers(0, NEVER, NEVER, exiting=HOSTS[1:], log=log)
    with pytest.raises(WaitTimeout):
        start.await_quorum(made.driver, AWAIT_QUORUM)
    assert made.now < within


def test_a_server_keeps_its_turn_until_its_corruption_check_is_over(servers):
    made = servers(0, 0, 0)
    locked = []
    made.transport.script("etcd1", "server-checked", lambda *_: locked.append(made.driver.start_turn.locked()) or b"")
    start.start_original_etcd(
        made.driver, s.StartOriginal(*WHERE, "etcd.service", "etcd", "always", waits_for="nothing")
    )
    assert made.transport.names("etcd1") == ["start", "server-checked"]
    assert locked == [True]
