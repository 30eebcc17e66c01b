"""A run waits five minutes for a host that reboots, and `connect_timeout` lengthens its waits. The clock is a number."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fleetrecover import steps as s
from fleetrecover.apply.instances import describe_instance_and_log
from fleetrecover.apply.unreachable_hosts import LostHosts
from fleetrecover.apply.waiting import poll_with_progress, wait_healthy
from fleetrecover.errors import ScriptTimedOut, Unreachable
from fleetrecover.model import SshSettings
from fleetrecover.remote import WaitTimeout
from fleetrecover.shell import activity
from fleetrecover.shell.paths import RunPaths
from tests.fakes.transport import failed


def away_until(bench, moment):
    def answer(host, _):
        if bench.now < moment:
            raise Unreachable(host.name, "no route to host")
        return "0\n"

    bench.transport.script("etcd1", "written", answer)
    bench.transport.script("etcd1", "etcd-activity", answer)


def test_a_read_outlasts_a_reboot_of_almost_five_minutes(bench):
    away_until(bench, 285)
    assert bench.driver.run_probe("etcd1", activity.read_disk_usage("/d")) == 0


def test_a_read_gives_up_a_host_that_stays_away(bench):
    away_until(bench, 310)
    with pytest.raises(Unreachable):
        bench.driver.run_probe("etcd1", activity.read_disk_usage("/d"))


def test_a_shorter_wait_for_etcd_outlasts_a_reboot(bench):
    away_until(bench, 285)
    assert poll_with_progress(bench.driver, lambda: bench.now > 290, what="etcd", timeout=90, host="etcd1")


def test_connect_timeout_lengthens_a_wait_and_etcdctls_limits_and_the_error_names_it(bench):
    away_until(bench, 0)
    survey = bench.driver.survey
    bench.driver.survey = replace(survey, fleet=replace(survey.fleet, ssh=SshSettings(connect_timeout=30)))
    with pytest.raises(WaitTimeout, match="after 270 s") as caught:
        poll_with_progress(bench.driver, lambda: None, what="etcd", timeout=90, host="etcd1")
    assert "connect_timeout" in caught.value.hint
    assert "--command-timeout=15.0s" in bench.driver.etcdctl_for("etcd1").list_members().command.script


def lost(host, _):
    raise Unreachable(host.name, "no route to host")


def waiting_for_etcd1(bench, *, expendable, serving):
    """Return how long a read waits for a host that stays away, and what is said meanwhile. None loses etcd2 too."""
    away_until(bench, 1000)
    answers = {True: "{}", False: failed(1, "request timed out"), None: lost}
    bench.transport.script("etcd2", "alarm-list", answers[serving])
    bench.driver.is_expendable = lambda _: expendable
    notes = []
    bench.driver.events = SimpleNamespace(note=notes.append)
    with pytest.raises(Unreachable):
        bench.driver.run_probe("etcd1", activity.read_disk_usage("/d"))
    return bench.now, notes


def test_without_writes_an_expendable_host_is_given_up_after_30_s(bench):
    waited, [said] = waiting_for_etcd1(bench, expendable=True, serving=False)
    assert 30 <= waited < 36
    assert said.startswith("etcd1 does not respond (no route to host). The cluster takes no writes. Waiting up to 30 s")
    assert "Ctrl-C" in said


@pytest.mark.parametrize(("expendable", "serving"), [(True, True), (False, False)])
def test_a_host_gets_the_time_for_a_reboot_if_the_cluster_serves_or_needs_it(bench, expendable, serving):
    waited, notes = waiting_for_etcd1(bench, expendable=expendable, serving=serving)
    assert waited > 290 and len(notes) >= 9
    assert all(("The cluster takes writes" in said) is serving for said in notes)


def test_the_cluster_is_not_called_down_if_no_member_can_be_reached(bench):
    _, notes = waiting_for_etcd1(bench, expendable=False, serving=None)
    assert notes and all("It is unknown whether the cluster takes writes" in said for said in notes)


def test_hosts_that_are_lost_together_are_judged_as_a_set(bench):
    """The workstation has lost its network. The run could do without either host, but not without both."""
    away_until(bench, 120)
    bench.transport.script("etcd2", "alarm-list", lost)
    bench.driver.is_expendable = lambda host: len({host, *bench.driver.lost}) == 1
    notes = []
    bench.driver.events = SimpleNamespace(note=notes.append)
    assert bench.driver.run_probe("etcd1", activity.read_disk_usage("/d")) == 0
    assert notes and not any("--dead" in said or "takes no writes" in said for said in notes)


def test_an_instance_on_a_lost_host_is_not_called_gone_and_ends_the_wait_for_it(bench):
    for name in ("container-state", "container-logs", "endpoint-status"):
        bench.transport.script("etcd1", name, lost)
    bench.transport.script("etcd2", "alarm-list", failed(1, "request timed out"))
    bench.driver.is_expendable = lambda _: True
    assert "unknown state (no route to host)" in describe_instance_and_log(bench.driver, "etcd1", "etcd")
    with pytest.raises(WaitTimeout, match="etcd1: no route to host"):
        wait_healthy(bench.driver, "etcd1", "etcd")
    assert bench.now < 36


@pytest.mark.parametrize("responds", [True, False])
def test_no_etcd_is_started_if_a_dead_host_responds_again(bench, responds):
    def answer(host, _):
        if not responds:
            raise Unreachable(host.name, "no route to host")
        return ""

    bench.transport.script("etcd2", "local-addresses", answer)
    bench.driver.dead, started = ("etcd2",), []
    bench.driver.handlers = {s.StartOriginal: lambda _, step: started.append(step.node)}
    outcome = bench.driver.run_step(s.StartOriginal("etcd1", RunPaths("/k", "r1"), "/d", "id", "etcd", "always"))
    assert started == ([] if responds else ["etcd1"])
    assert ("etcd2: it was declared dead, but responds" in str(outcome.error)) is responds


@pytest.mark.parametrize("expendable", [True, False])
def test_a_host_whose_script_timed_out_is_not_called_silent(expendable):
    notes = []
    waiting = LostHosts(300, lambda: next(moments), notes.append, lambda _: False, lambda _: expendable)
    moments = iter([0, 1])
    error = ScriptTimedOut("etcd1", "keep-data did not finish on the node within 60 s")
    assert waiting.should_wait_longer(error) and waiting.should_wait_longer(error)
    [note] = notes
    assert note.startswith("etcd1 responds, but keep-data did not finish")
    assert "--dead" not in note
