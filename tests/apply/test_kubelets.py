"""A kubelet is restarted only if it should come back, and an API server is killed only while etcd has no quorum."""

import threading
from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import UNDO
from fleetrecover.apply.kubelets import restart_kubelets_meanwhile, start_dependents
from fleetrecover.errors import CommandFailed
from fleetrecover.remote import WaitTimeout
from fleetrecover.shell.codes import KUBELET_LOST
from fleetrecover.shell.paths import RunPaths
from tests.fakes.transport import FakeTransport, failed
from tests.planning.builders import stopped_survey

HOSTS = ("n1", "n2", "n3")
PATHS = RunPaths("/d.keep", "r1")
WAITS = {"offer-manifest": "waiting"}
WILL_WAIT = {"kubelet-waits": "4242\n"}
CHANGED = {"kubelet-change": "newer /etc/default/kubelet\n"}
LOST = {"restart-kubelet": failed(KUBELET_LOST, "the kubelet has exited after its restart; it last logged: bad flag")}


class Run:
    """A run on three static pods, on a clock that only sleeping advances. `serving` answer a linearizable read."""

    def __init__(self, **answers):
        survey = stopped_survey(3, wiped=0)
        fleet = replace(survey.fleet, etcd=replace(survey.fleet.etcd, runtime="static-pod"))
        self.now, self.notes, self.serving = 0.0, [], set()
        self.transport = FakeTransport({host: {"*": b"", **answers.get(host, {})} for host in HOSTS})
        events = mock.Mock(note=self.notes.append)
        self.driver = Driver(
            replace(survey, fleet=fleet),
            self.transport,
            "token",
            mock.Mock(),
            events,
            sleep=self.sleep,
            clock=lambda: self.now,
            handlers=UNDO,
        )

    def sleep(self, seconds):
        self.now += seconds

    def start(self, host, servers=HOSTS):
        step = s.StartOriginal(host, PATHS, "/d", "id", "etcd", "always", waits_for="nothing")
        with self._answering():
            self.driver.call_step_handler(replace(step, ends_api_servers_on=servers))

    def test_copy(self):
        """Give every kubelet its turn, as a rebuild does while it tests the copy."""
        starts = [s.StartOriginal(host, PATHS, "/d", "id", "etcd", "always") for host in HOSTS]
        with self._answering(), restart_kubelets_meanwhile(self.driver, starts) as await_restarts:
            await_restarts()

    def _answering(self):
        return mock.patch("fleetrecover.apply.kubelets._serves", lambda _, node: node in self.serving)

    def hosts_sent(self, words):
        return [each.host for each in self.transport.asked if words in each.command.display_text]

    @property
    def restarted(self):
        return self.hosts_sent("systemctl restart kubelet")

    @property
    def killed(self):
        return self.hosts_sent("kill -KILL")


@pytest.mark.parametrize(("serving", "killed"), [(set(), ["n1", "n2", "n3"]), ({"n3"}, [])])
def test_api_servers_are_killed_only_while_no_member_serves(serving, killed):
    run = Run(n1=WAITS)
    run.serving = serving
    run.start("n1")
    assert (run.restarted, run.killed) == (["n1"], killed)


def test_the_quorum_is_queried_again_before_each_kill():
    run = Run(n1=WAITS, n2={"end-api-server": lambda *_: run.serving.add("n3") or b""})
    run.start("n1")
    assert run.killed == ["n1", "n2"]


def test_a_changed_kubelet_keeps_its_api_server_and_the_screen_says_why_once():
    run = Run(n1=WAITS | CHANGED | {"start": "waiting", "pod-containers": ["", "", "c1\n"]})
    run.start("n1")
    [note] = run.notes
    assert (run.restarted, run.killed) == ([], [])
    assert "/etc/default/kubelet has changed" in note and "systemctl restart kubelet" in note


def test_the_api_server_of_another_hosts_changed_kubelet_is_left_alone():
    run = Run(n1=WAITS, n2=CHANGED)
    run.start("n1")
    assert run.killed == ["n1", "n3"]


@pytest.mark.parametrize(("change", "restarted"), [({}, ["n1"]), (CHANGED, [])])
def test_a_back_off_is_waited_out_unless_a_restart_ends_it(change, restarted):
    run = Run(n1=change | {"start": "waiting", "pod-containers": "exited-before\n"})
    with pytest.raises(WaitTimeout, match="the kubelet to start etcd"):
        run.start("n1", servers=())
    assert run.restarted == restarted
    assert (run.now > limits.KUBELET_BACK_OFF) == (not restarted)


@pytest.mark.parametrize(
    ("second", "serving", "restarted"),
    [
        (WILL_WAIT, set(), ["n1", "n2", "n3"]),
        (WILL_WAIT, {"n3"}, []),
        ({}, set(), ["n1", "n3"]),
        ({"kubelet-waits": failed(1, "no answer")}, set(), ["n1", "n3"]),
        (WILL_WAIT | CHANGED, set(), ["n1", "n3"]),
        (WILL_WAIT | LOST, set(), ["n1", "n2"]),
    ],
)
def test_while_the_copy_is_tested_only_kubelets_that_will_wait_and_come_back_are_restarted(second, serving, restarted):
    run = Run(n1=WILL_WAIT, n2=second, n3=WILL_WAIT)
    run.serving = serving
    run.test_copy()
    assert run.restarted == run.killed == restarted


def test_a_kubelet_that_was_restarted_beforehand_gets_the_whole_time_to_start_etcd():
    run = Run(n1=WILL_WAIT)
    run.test_copy()
    run.start("n1")
    [offer] = [each.command.script for each in run.transport.asked if each.name == "offer-manifest"]
    assert f"then patience={limits.PROMPT_KUBELET};" in offer and run.restarted == ["n1"]


def test_a_kubelet_that_was_lost_beforehand_is_the_error_of_its_members_start():
    run = Run(n1=WILL_WAIT | WAITS | LOST)
    run.test_copy()
    with pytest.raises(CommandFailed, match="bad flag"):
        run.start("n1")
    assert run.restarted == ["n1"]


def test_no_kubelet_is_restarted_once_the_stages_have_ended():
    has_ended = threading.Event()
    run = Run(n1=WILL_WAIT | {"restart-kubelet": lambda *_: has_ended.wait() and b""}, n2=WILL_WAIT)
    starts = [s.StartOriginal(host, PATHS, "/d", "id", "etcd", "always") for host in HOSTS]
    with restart_kubelets_meanwhile(run.driver, starts) as await_restarts:
        pass
    has_ended.set()
    await_restarts()
    assert "n2" not in run.restarted


def test_a_start_among_batched_steps_gets_the_same_help():
    run = Run(n1={"restart-policy": "waiting", "pod-containers": "running\n"})
    lane = [s.BeginStop("n1", PATHS, "/d"), s.RestorePolicy("n1", PATHS, "/d", "etcd", "always")]
    assert run.driver.run_stage(s.build_stage("settle", "", [[*lane, lane[0]]])) == {}
    changes = [each.name for each in run.transport.asked if not each.command.in_place]
    assert changes == ["begin-stop", "restart-policy", "restart-kubelet", "begin-stop"]


def test_after_one_kubelet_has_failed_no_other_is_restarted():
    run = Run(n1=WAITS | LOST, n2=WAITS, n3={"delayed": "delayed-by-kubelet=kube-apiserver\n"})
    with pytest.raises(CommandFailed, match="bad flag"):
        run.start("n1")
    run.start("n2")
    start_dependents(run.driver, s.StartStopped("n2", PATHS, "/d", ()), ["kube-apiserver"])
    run.driver.call_step_handler(s.StartDelayed("n3", PATHS, "/d", ("kube-apiserver",)))
    assert (run.restarted, run.killed, run.hosts_sent("kill THEIR")) == (["n1"], ["n1"], ["n2"])
    advice = run.driver.kubelets.spared["n3"]
    assert "the kubelet on n1 has failed" in advice and "systemctl" not in advice


def test_parallel_lanes_lose_only_one_kubelet():
    run = Run(**dict.fromkeys(HOSTS, LOST | {"restore-state": "stopped=kube-apiserver\n"}))
    lanes = [[s.StartStopped(host, PATHS, "/d", ("kube-apiserver",))] for host in HOSTS]
    assert run.driver.run_stage(s.build_stage("dependents", "", lanes)) == {}
    assert (len(run.restarted), sorted(run.hosts_sent("kill THEIR"))) == (1, list(HOSTS))


@pytest.mark.parametrize(("state", "restarted"), [("failing", ["n1"]), ("running", ["n1", "n2"])])
def test_a_kubelet_that_fails_a_moment_after_its_restart_counts_too(state, restarted):
    run = Run(n1=WAITS | {"launcher": f"kubelet {state}\n"}, n2=WAITS)
    run.start("n1")
    run.start("n2")
    assert run.restarted == restarted


def test_a_refused_restart_holds_no_other_back():
    run = Run(n1=WAITS | {"restart-kubelet": failed(1, "Operation refused")}, n2=WAITS)
    with pytest.raises(CommandFailed):
        run.start("n1")
    run.start("n2")
    assert run.restarted == ["n1", "n2"]


def test_the_wait_for_a_leader_names_the_failed_kubelet():
    run = Run(n1=WAITS | LOST | {"manifest": "containerd 0 0\n"})
    with pytest.raises(CommandFailed):
        run.start("n1")
    with pytest.raises(WaitTimeout, match="n1: the kubelet has exited") as error:
        run.driver.call_step_handler(s.AwaitQuorum("n1", PATHS, "/d", ("n1",)))
    assert "systemctl start kubelet" in error.value.hint


@pytest.mark.parametrize(("starter", "sent"), [("kubelet", "systemctl restart kubelet"), ("docker", "docker restart")])
def test_a_delay_is_ended_by_one_restart_of_what_imposes_it(starter, sent):
    run = Run(n1={"delayed": f"delayed-by-{starter}=kube-apiserver\ndelayed-by-{starter}=kube-scheduler\n"})
    run.driver.call_step_handler(s.StartDelayed("n1", PATHS, "/d", ("kube-apiserver", "kube-scheduler")))
    assert run.hosts_sent(" restart ") == run.hosts_sent(sent) == ["n1"]


def test_a_component_whose_container_runs_under_another_process_name_costs_no_restart():
    run = Run(n1={"delayed": "delayed-by-kubelet=kube-apiserver\n", "pod-containers": "c1\nrunning\n"})
    run.driver.call_step_handler(s.StartDelayed("n1", PATHS, "/d", ("kube-apiserver",)))
    assert run.restarted == []
