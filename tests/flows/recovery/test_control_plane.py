"""A recovery ends the control plane's restart delay, and waits a bounded time for an API server that is starting."""

from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import RECOVER
from fleetrecover.apply.kubelet_restarts import KubeletRestarts
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.kubernetes import check_api_servers, delayed_components_advice
from fleetrecover.facts import Certificate
from fleetrecover.flows.last_checks import await_and_check_kubernetes
from fleetrecover.flows.recovery.control_plane import ControlPlaneStarter
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.model import KubernetesSettings
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.shell.kubernetes import COMPONENTS, Delayed
from fleetrecover.survey.kubernetes import query_control_plane
from tests.fakes.transport import FakeTransport, failed
from tests.planning.builders import (
    degraded_fleet,
    healthy_survey,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_node,
)

READY = "curl=0\nstatus=200\n"
LOADING_ROLES = "new=yes\ncurl=0\nstatus=403\n"
CONNECTING = "new=yes\ncurl=7\nstatus=000\n"
DELAYED = "delayed-by-kubelet=kube-apiserver\nrunning=no\nnext-start=kubelet\n"


def with_api_servers(survey, *hosts):
    for host in hosts or [node.name for node in survey.nodes]:
        survey = with_node(survey, host, api_server=True)
    return survey


def planned_hosts(survey):
    stage = plan_for_survey(survey).control_plane
    return [step.node for step in stage.steps] if stage else []


# --- the plan ---


@pytest.mark.parametrize("wiped", [0, 2])
def test_a_start_and_a_rebuild_name_the_restart_and_keep_their_fingerprint(wiped):
    """A plan that an earlier release has saved must still be accepted."""
    bare = stopped_survey(3, wiped=wiped)
    survey = with_api_servers(bare, "n1", "n3")
    plan = plan_for_survey(survey)
    assert planned_hosts(survey) == ["n1", "n3"]
    assert "on n1, n3 waits in a restart delay, the kubelet is restarted" in plan.notes[-1]
    assert plan.control_plane in plan.shown_stages
    assert fingerprint(survey, plan) == fingerprint(bare, plan_for_survey(bare))
    assert (planned_hosts(bare), plan_for_survey(bare).notes) == ([], plan.notes[:-1])


def test_the_end_of_an_alarm_is_the_end_of_an_outage():
    survey = with_api_servers(healthy_survey())
    for node in survey.nodes:
        survey = with_node(survey, node.name, alarms=("NOSPACE 1",))
    assert planned_hosts(survey) == ["n1", "n2", "n3"]


def test_a_repair_leaves_the_control_plane_of_healthy_members_alone():
    survey = with_api_servers(degraded_fleet(3, 1).survey())
    assert planned_hosts(survey) == [node.name for node in survey.nodes if not node.is_healthy] != []


def test_a_kubelet_with_expired_certificates_is_not_restarted():
    expired = Certificate("/etc/kubernetes/kubelet.conf", "", "", "", True, (), True, True)
    survey = with_node(with_api_servers(stopped_survey(3, wiped=0)), "n2", kubeadm_certificates=(expired,))
    assert planned_hosts(survey) == ["n1", "n3"]


def test_the_plan_names_no_restart_for_a_plain_api_server_and_no_kubelet_on_rke():
    survey = with_node(with_api_servers(stopped_survey(3, wiped=0)), "n2", has_plain_api_server=True)
    assert planned_hosts(survey) == ["n1", "n3"]
    note = plan_for_survey(with_container(survey, "n1", labels={"io.rancher.rke.container.name": "etcd"})).notes[-1]
    assert "container on n1, n3" in note and "kubelet" not in note


def test_the_inventory_can_forbid_the_restart():
    survey = with_api_servers(stopped_survey(3, wiped=0))
    assert not planned_hosts(replace(survey, fleet=replace(survey.fleet, kubernetes=KubernetesSettings(restart=()))))


# --- the run ---


@pytest.mark.parametrize(
    ("wiped", "method", "hosts"), [(1, "auto", {"n1", "n2"}), (2, "reseed", {"n1", "n2", "n3"}), (2, "reset", {"n1"})]
)
def test_the_delay_is_ended_where_etcd_first_serves_before_the_run_goes_on(wiped, method, hosts):
    survey, options, moments, done = with_api_servers(stopped_survey(3, wiped)), RecoverOptions(method=method), {}, []

    def run_stage(stage):
        serves = any(
            isinstance(each, s.AwaitQuorum) or getattr(each, "waits_for", "") == "health" for each in stage.steps
        )
        done.append("serves" if serves else "down")
        moments.update({"writable": 1.0} if serves else {})
        return {}

    with mock.patch.object(ControlPlaneStarter, "start_delayed", side_effect=done.append):
        driver = SimpleNamespace(survey=survey, moments=moments, run_stage=run_stage)
        RecoveryRun(mock.Mock(), options, mock.Mock()).run_stages(driver, plan_for_survey(survey, options))
    assert (done[done.index("serves") + 1], done.count(hosts)) == (hosts, 1)


class Ending:
    """The end of a recovery whose first host has an API server, on a clock that only sleeping advances."""

    def __init__(self, answers, servers="", **more):
        self.survey, self.now = with_api_servers(healthy_survey(), "n1"), 0.0
        members = self.survey.nodes[0].members
        members = tuple(replace(each, client_urls=(f"https://10.0.0.{n}:2379",)) for n, each in enumerate(members, 1))
        self.survey = with_node(self.survey, "n1", members=members)
        servers = servers or ",".join(each.client_urls[0] for each in members)
        answers = [f"etcd-servers={servers}\n{each}" for each in answers]
        self.transport = FakeTransport({"n1": {"api-server": answers, "delayed": DELAYED, "*": b"", **more}})
        self.kubelets = KubeletRestarts()
        self.starter = ControlPlaneStarter(self.build_driver)
        self.starter.add_plan(self.survey, plan_for_survey(with_api_servers(stopped_survey(3, wiped=0), "n1")))

    def build_driver(self, survey):
        return Driver(
            survey, self.transport, "token", mock.Mock(), mock.Mock(), handlers=RECOVER, kubelets=self.kubelets
        )

    def sleep(self, seconds):
        self.now += seconds

    def wait(self):
        env = SimpleNamespace(transport=self.transport, sleep=self.sleep, clock=lambda: self.now)
        return await_and_check_kubernetes(env, self.survey, self.kubelets, starter=self.starter)

    @property
    def starts(self):
        return sum(each.name == "restart-kubelet" for each in self.transport.asked)


def test_an_api_server_that_is_starting_is_waited_for_and_its_403_is_not_reported():
    ending = Ending(["running=no\nnext-start=new-kubelet\n", CONNECTING, LOADING_ROLES, READY])
    health = ending.wait()
    assert (health.checks[0].status, health.findings, ending.now, ending.starts) == ("ok", (), 3 * limits.POLL, 0)


def test_an_api_server_that_is_not_ready_after_the_whole_wait_fails_its_check():
    ending = Ending([CONNECTING])
    health = ending.wait()
    assert (ending.now, health.checks[0].status) == (limits.API_SERVER, "failed")
    assert [each.node for each in health.down_servers] == ["n1"]


def test_an_api_server_that_cannot_be_queried_during_the_whole_wait_is_unknown():
    ending = Ending([LOADING_ROLES])
    health = ending.wait()
    row = health.checks[0]
    assert (ending.now, row.status, health.down_servers) == (limits.API_SERVER, "unknown", ())
    assert "403" not in row.detail and "fleetrecover verify" in row.detail


@pytest.mark.parametrize(
    ("answers", "status"),
    [
        (["running=no\nnext-start=\n"], "failed"),
        (["unknown=no curl\n"], "unknown"),
        pytest.param([READY, CONNECTING], "unknown", id="it-was-ready-when-the-wait-ended"),
    ],
)
def test_without_a_wait_only_an_api_server_that_nothing_will_start_is_down(answers, status):
    assert Ending(answers).wait().checks[0].status == status


def test_ctrl_c_in_the_wait_fails_no_check_for_an_api_server_that_is_not_ready():
    ending = Ending([CONNECTING])
    ending.sleep = mock.Mock(side_effect=KeyboardInterrupt)
    health = ending.wait()
    assert (health.checks[0].status, health.down_servers) == ("unknown", ())


@pytest.mark.parametrize("answer", [READY, "running=no\nnext-start=\n", "curl=0\nstatus=403\n", "unknown=no curl\n"])
def test_an_api_server_that_will_not_change_is_not_waited_for(answer):
    ending = Ending([answer])
    ending.wait()
    assert (ending.now, ending.starts) == (0, 0)


def test_a_cluster_without_an_api_server_is_not_asked():
    ending = Ending([])
    ending.survey = healthy_survey()
    assert (ending.wait().checks, ending.transport.asked, ending.now) == ((), [], 0)


def test_ctrl_c_ends_the_wait_with_what_was_last_seen():
    ending = Ending([LOADING_ROLES])
    ending.sleep = mock.Mock(side_effect=KeyboardInterrupt)
    health = ending.wait()
    assert all(check.ok for check in health.checks) and "n1 is still starting" in health.checks[0].detail


def test_an_api_server_that_gives_up_just_after_the_outage_is_started():
    ending = Ending([CONNECTING, DELAYED, DELAYED, DELAYED, CONNECTING, READY])
    assert (ending.wait().checks[0].status, ending.starts) == ("ok", 1)


def test_a_component_that_the_kubelet_starts_at_once_costs_no_restart():
    ending = Ending([DELAYED, DELAYED, READY])
    assert (ending.wait().checks[0].status, ending.starts) == ("ok", 0)


def test_a_host_gets_one_attempt_and_none_while_nothing_waits():
    ending = Ending([DELAYED], delayed=["", DELAYED])
    starts = []
    for __ in range(3):
        ending.starter.start_delayed(["n1", "n2"])
        starts.append(ending.starts)
    assert starts == [0, 1, 1]


def test_a_failed_start_raises_nothing_and_leaves_the_line_to_type():
    ending = Ending([DELAYED], **{"restart-kubelet": failed(1, "Operation refused")})
    health = ending.wait()
    assert "systemctl restart kubelet" in health.checks[0].hint and ending.now < limits.API_SERVER
    assert ending.starter.failed == health.delayed == {"n1": Delayed(by_kubelet=COMPONENTS[:1])}
    [line] = delayed_components_advice(ending.survey, health.delayed)
    assert "systemctl restart kubelet" in line


@pytest.mark.parametrize(
    ("containers", "is_limit_reached"), [(["old\n"] * 9 + ["old\nnew\n"], False), (["old\n"], True)]
)
def test_the_back_off_of_a_changed_kubelet_is_waited_for_until_its_next_attempt(containers, is_limit_reached):
    ending = Ending([DELAYED], **{"kubelet-change": "swap\n", "pod-containers": containers})
    health = ending.wait()
    assert ending.starts == 0
    assert (ending.now > limits.KUBELET_BACK_OFF) == is_limit_reached
    assert ending.now >= 9 * limits.POLL and "swap is on" in health.advice
    assert health.down_servers and "restart kubelet" not in health.checks[0].hint


def test_verify_names_the_line_that_ends_a_delay():
    ending = Ending(["delayed-by-docker=kube-apiserver\nrunning=no\nnext-start=docker\n"])
    [finding] = check_api_servers(ending.survey, query_control_plane(ending.survey, ending.transport)).findings
    assert finding.code == "api-server-not-ready"
    assert "docker restart kube-apiserver" in finding.advice


@pytest.mark.parametrize(
    ("ports", "waits"),
    [("0 silent\n1 refused\n", False), ("0 silent\n1 open\n", True), ("0 silent\n1 unknown\n", True)],
)
def test_an_api_server_whose_etcd_servers_are_all_lost_is_not_waited_for(ports, waits):
    ending = Ending([CONNECTING], servers="https://10.9.0.1:2379,https://10.9.0.2:2379", **{"peer-ports": ports})
    row = ending.wait().checks[0]
    assert (ending.now > 0) == waits
    assert row.status == "failed"
    assert ("none of its" not in row.detail) == waits


SWAP = "Error: running with swap on is not supported"


@pytest.mark.parametrize("server", [READY, "running=no\nnext-start=\n"])
def test_a_failed_kubelet_is_the_first_thing_named_and_the_only_advice(server):
    ending = Ending([f"installer=kubeadm\n{server}"], launcher=f"kubelet failing\n{SWAP}\n")
    verified = check_api_servers(ending.survey, query_control_plane(ending.survey, ending.transport))
    for health in (ending.wait(), verified):
        first, *others = health.checks
        assert first.ok is False
        assert SWAP in first.detail
        assert "systemctl start kubelet" in first.hint
        assert not any(check.hint or "in a minute" in check.detail for check in others)
        assert (health.findings[0].code, health.failed_kubelets) == ("kubelet-failed", ("n1",))


@pytest.mark.parametrize(
    ("installer", "state"), [("kubeadm", "running"), ("kubeadm", "stopped"), ("kubeadm", "masked"), ("rke", "failing")]
)
def test_a_kubelet_that_runs_was_stopped_or_has_no_static_pods_is_no_finding(installer, state):
    health = Ending([f"installer={installer}\n{READY}"], launcher=f"kubelet {state}\n{SWAP}\n").wait()
    assert health.findings == () and all(check.ok for check in health.checks)


def test_a_failed_kubelet_is_named_on_a_host_that_has_only_etcds_pod():
    survey = healthy_survey()
    survey = replace(survey, fleet=replace(survey.fleet, etcd=replace(survey.fleet.etcd, runtime="static-pod")))
    states = {"n1": "running", "n2": "failing", "n3": "running"}
    transport = FakeTransport({host: {"launcher": f"kubelet {state}\n"} for host, state in states.items()})
    [finding] = check_api_servers(survey, query_control_plane(survey, transport)).findings
    assert finding.node == "n2" and "systemctl status kubelet" in finding.message
