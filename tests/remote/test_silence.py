"""A command waits for a silent host once, and still notices when it answers."""

import threading
from contextlib import closing
from dataclasses import replace
from itertools import count

import pytest

from fleetrecover import limits
from fleetrecover.errors import Unreachable
from fleetrecover.lab.system import wait_until
from fleetrecover.model import Command, Host
from fleetrecover.remote import open_transport
from fleetrecover.remote.silence import SilentHosts
from fleetrecover.survey.collect import take_survey
from tests.e2e.proxy import proxied

HOST = Host("etcd2", "10.0.0.2")


def fail(hosts):
    with pytest.raises(Unreachable, match="timed out"), hosts.guard_request(HOST):
        raise Unreachable(HOST.name, "timed out")


def is_let_through(hosts):
    try:
        with hosts.guard_request(HOST):
            return True
    except Unreachable:
        return False


def test_a_host_that_fails_at_once_is_tried_by_each_request():
    with closing(SilentHosts(lambda _: True, clock=lambda: 0)) as hosts:
        fail(hosts)
        assert is_let_through(hosts)


def test_a_host_that_came_up_during_a_background_attempt_is_reached(monkeypatch):
    monkeypatch.setattr(limits, "SILENT_RECHECK", 60)
    trying, timed_out = threading.Event(), threading.Event()

    def is_silent(_):
        if trying.is_set():
            return False
        trying.set()
        return timed_out.wait()

    with closing(SilentHosts(is_silent, clock=count(step=10).__next__)) as hosts:
        fail(hosts)
        trying.wait()
        assert is_let_through(hosts)
    timed_out.set()


@pytest.mark.lab
@pytest.mark.parametrize("client", ["paramiko", "openssh"])
@pytest.mark.parametrize("jump", [False, True])
def test_four_surveys_wait_for_a_dead_host_once_and_it_is_reached_when_it_is_back(sshd, monkeypatch, client, jump):
    with proxied(("127.0.0.1", sshd.port)) as [proxy]:
        proxy.mute = True
        known = sshd.known_line() + sshd.known_line(f"[127.0.0.1]:{proxy.port}")
        fleet = sshd.fleet(known=known, port=proxy.port, connect_timeout=3, client=client)
        if jump:
            fleet = replace(fleet, ssh=replace(fleet.ssh, gateway=f"root@127.0.0.1:{sshd.port}"))
        with closing(open_transport(fleet, fleet.hosts)) as transport:
            waits, converse = [], transport._converse
            monkeypatch.setattr(transport, "_converse", lambda *args: waits.append(args) or converse(*args))
            problems = [take_survey(fleet, transport).nodes[0].problem for _ in range(4)]
            assert len(waits) == 1
            assert problems == [replace(problems[0], kind="unreachable")] * 4

            def answers():
                try:
                    return transport.batch(fleet.hosts[0], [Command("true", "true")])[0].ok
                except Unreachable:
                    return False

            proxy.mute = False
            wait_until(answers, "the host that is back")
