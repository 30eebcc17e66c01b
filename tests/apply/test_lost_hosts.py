"""A run waits five minutes for a host that reboots, and `connect_timeout` lengthens its waits. The clock is a number."""

from dataclasses import replace

import pytest

from fleetrecover.apply.waiting import wait
from fleetrecover.commands import activity
from fleetrecover.errors import Unreachable
from fleetrecover.model import SshSettings
from fleetrecover.remote import WaitTimeout
from tests.apply import test_waiting

bench = test_waiting.bench


def away_until(bench, moment):
    def answer(host, _):
        if bench.now < moment:
            raise Unreachable(host.name, "no route to host")
        return "0\n"

    bench.transport.script("etcd1", "written", answer)
    bench.transport.script("etcd1", "etcd-activity", answer)


def test_a_read_outlasts_a_reboot_of_almost_five_minutes(bench):
    away_until(bench, 285)
    assert bench.applier.read("etcd1", activity.written("/d")) == 0


def test_a_read_gives_up_a_host_that_stays_away(bench):
    away_until(bench, 310)
    with pytest.raises(Unreachable):
        bench.applier.read("etcd1", activity.written("/d"))


def test_a_shorter_wait_for_etcd_outlasts_a_reboot(bench):
    away_until(bench, 285)
    assert wait(bench.applier, lambda: bench.now > 290, what="etcd", timeout=90, host="etcd1")


def test_connect_timeout_lengthens_a_wait_and_etcdctls_limits_and_the_error_names_it(bench):
    away_until(bench, 0)
    survey = bench.applier.survey
    bench.applier.survey = replace(survey, fleet=replace(survey.fleet, ssh=SshSettings(connect_timeout=30)))
    with pytest.raises(WaitTimeout, match="after 270 s") as caught:
        wait(bench.applier, lambda: None, what="etcd", timeout=90, host="etcd1")
    assert "connect_timeout" in caught.value.hint
    assert "--command-timeout=15.0s" in bench.applier.ctl("etcd1").members().command.script
