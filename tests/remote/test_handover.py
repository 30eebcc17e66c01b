"""A connection that is begun early serves the next transport's login, or is closed."""

import socket
from contextlib import closing
from dataclasses import replace

import pytest

from fleetrecover import limits
from fleetrecover.model import Command
from fleetrecover.remote import carrier, open_transport
from fleetrecover.remote.handover import share_connections

pytestmark = pytest.mark.lab


@pytest.fixture
def attempts(monkeypatch):
    """The labels of the servers for which a TCP connection was begun. An early one has none."""
    begun, connect = [], carrier.connect_to
    monkeypatch.setattr(carrier, "connect_to", lambda target: begun.append(target.label) or connect(target))
    return begun


def connect_early(handover, fleet):
    open_transport(fleet).close()
    handover.connect_early(replace(fleet.hosts[0], name="not named yet"))


def answers(fleet):
    with closing(open_transport(fleet, fleet.hosts)) as transport:
        return transport.batch(fleet.hosts[0], [Command("true", "true")])[0].ok


def test_the_login_uses_the_early_connection(sshd, attempts, monkeypatch):
    monkeypatch.setattr(limits, "FRESH", 60)
    with share_connections() as handover:
        connect_early(handover, sshd.fleet())
        assert answers(sshd.fleet())
    assert attempts == [""]


def test_a_transport_without_a_handover_begins_with_an_early_connection(sshd, attempts, monkeypatch):
    monkeypatch.setattr(limits, "FRESH", 60)
    assert answers(sshd.fleet())
    assert attempts == [""]


def test_a_link_that_is_handed_over_gets_no_early_connection(sshd, attempts):
    with share_connections() as handover:
        assert answers(sshd.fleet())
        handover.collects = False
        assert answers(sshd.fleet())
    assert len(attempts) == 1


def test_a_host_that_refused_the_early_connection_is_tried_again(sshd, monkeypatch):
    def refuse(_):
        raise ConnectionRefusedError

    with share_connections() as handover:
        with monkeypatch.context() as patch:
            patch.setattr(carrier, "connect_to", refuse)
            connect_early(handover, sshd.fleet())
            [attempt] = handover._early.values()
            assert isinstance(attempt.exception(), ConnectionRefusedError)
        assert answers(sshd.fleet())


def test_an_early_connection_that_nobody_takes_is_closed_and_carries_nothing(sshd, monkeypatch):
    monkeypatch.setattr(limits, "FRESH", 0)
    with socket.create_server(("127.0.0.1", 0)) as server, share_connections() as handover:
        connect_early(handover, sshd.fleet(port=server.getsockname()[1]))
        with server.accept()[0] as accepted:
            assert accepted.recv(1) == b""


def test_a_host_behind_a_jump_host_gets_no_early_connection(sshd):
    fleet = sshd.fleet(gateway=f"root@127.0.0.2:{sshd.port}")
    with share_connections() as handover:
        connect_early(handover, fleet)
        assert not handover._early
