"""API servers are ended only while etcd has no quorum, and only if a kubelet does not start etcd at once."""

from dataclasses import replace
from unittest import mock

import pytest

from fleetrecover import limits, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.apply.handlers import UNDO
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import CommandFailed
from fleetrecover.facts import Certificate
from fleetrecover.model import KubernetesSettings
from fleetrecover.planning.kubelets import with_api_servers_to_end
from fleetrecover.planning.recovery.fingerprint import fingerprint
from fleetrecover.shell.paths import RunPaths
from tests.fakes.transport import FakeTransport, failed
from tests.planning.builders import (
    degraded_fleet,
    healthy_survey,
    plan_for_survey,
    stopped_survey,
    with_container,
    with_node,
)

HOSTS = ("n1", "n2", "n3")
PATHS = RunPaths("/d.keep", "r1")


def on_kubeadm(survey, api_servers=HOSTS):
    for host in api_servers:
        survey = with_node(survey, host, api_server=True)
    return replace(survey, fleet=replace(survey.fleet, etcd=replace(survey.fleet.etcd, runtime="static-pod")))


def ended_by_host(stages):
    steps = [step for stage in stages for step in stage.steps]
    return {step.node: step.ends_api_servers_on for step in steps if getattr(step, "ends_api_servers_on", ())}


def put_back(host, *, start=True):
    return s.PutContainerBack(host, PATHS, "/d", "1f", "etcd", "always", start)


def stage_of(*steps):
    return s.build_stage("stage", "", [[step] for step in steps])


def test_a_reseed_may_end_the_api_servers_and_keeps_its_fingerprint():
    survey, bare = on_kubeadm(stopped_survey(3, wiped=2)), on_kubeadm(stopped_survey(3, wiped=2), ())
    plan, bare_plan = plan_for_survey(survey), plan_for_survey(bare)
    assert ended_by_host(plan.stages) == dict.fromkeys(HOSTS, HOSTS)
    assert "kube-apiserver and the kubelet are restarted" in plan.notes[-1]
    assert (ended_by_host(bare_plan.stages), fingerprint(bare, bare_plan)) == ({}, fingerprint(survey, plan))


def test_after_a_reset_only_the_survivors_start_ends_api_servers():
    plan = plan_for_survey(on_kubeadm(stopped_survey(3, wiped=2)), RecoverOptions(method="reset"))
    assert ended_by_host(plan.stages) == {"n1": HOSTS}


def test_the_repair_of_one_member_ends_no_api_server():
    plan = plan_for_survey(on_kubeadm(degraded_fleet(3, 1).survey()))
    assert any(isinstance(step, s.StartOriginal) for step in plan.steps) and not ended_by_host(plan.stages)


@pytest.mark.parametrize(("fenced", "ended"), [(HOSTS, {"n1": HOSTS}), (HOSTS[:2], {})])
def test_a_serving_cluster_loses_its_api_servers_only_once_every_member_is_stopped(fenced, ended):
    fence = stage_of(*(s.Fence(host, PATHS, "/d", ()) for host in fenced))
    start = stage_of(put_back("n1"), put_back("n2", start=False))
    assert ended_by_host(with_api_servers_to_end(on_kubeadm(healthy_survey()), [fence, None, start])) == ended


def start_of(host, waits_for):
    return s.StartOriginal(host, PATHS, "/d", "1f", "etcd", "always", waits_for=waits_for)


@pytest.mark.parametrize(
    ("first", "has_quorum"),
    [
        (start_of("n1", "nothing"), False),
        (start_of("n1", "health"), True),
        (s.AwaitQuorum("n1", PATHS, "/d", HOSTS), True),
    ],
)
def test_once_the_plan_has_brought_the_quorum_back_no_later_start_ends_an_api_server(first, has_quorum):
    stages = [stage_of(first, put_back("n2")), stage_of(put_back("n2")), stage_of(put_back("n3"))]
    marked = with_api_servers_to_end(on_kubeadm(stopped_survey(3, wiped=0), ("n1",)), stages)
    assert ended_by_host(marked[1:]) == ({} if has_quorum else {"n2": ("n1",), "n3": ("n1",)})


def test_a_manifest_that_stays_away_from_the_kubelet_ends_no_api_server():
    stage = stage_of(replace(put_back("n1"), restart_policy="no"))
    assert not ended_by_host(with_api_servers_to_end(on_kubeadm(stopped_survey(3, wiped=0)), [stage]))


def test_only_static_pods_wait_for_an_api_server():
    survey = with_node(stopped_survey(3, wiped=0), "n1", api_server=True)
    assert not ended_by_host(with_api_servers_to_end(survey, [stage_of(put_back("n1"))]))


def test_expired_certificates_and_the_inventory_forbid_it():
    survey, start = on_kubeadm(stopped_survey(3, wiped=0)), [stage_of(put_back("n1"), put_back("n2"))]
    expired = (Certificate("/etc/kubernetes/kubelet.conf", "", "", "", True, (), True, True),)
    old = with_node(with_node(survey, "n2", kubeadm_certificates=expired), "n3", kubeadm_certificates=expired)
    assert ended_by_host(with_api_servers_to_end(old, start)) == {"n1": ("n1",)}
    forbidden = replace(survey, fleet=replace(survey.fleet, kubernetes=KubernetesSettings(restart=())))
    assert not ended_by_host(with_api_servers_to_end(forbidden, start))


def run_step(step, answers):
    transport = FakeTransport({host: {"*": b"", **answers.get(host, {})} for host in HOSTS})
    survey = on_kubeadm(stopped_survey(3, wiped=0))
    Driver(survey, transport, "token", mock.Mock(), mock.Mock(), handlers=UNDO).call_step_handler(step)
    return [
        (each.host, each.name, "restart kubelet" in each.command.display_text)
        for each in transport.asked
        if not each.command.in_place
    ]


STARTS = [put_back("n1"), start_of("n1", "nothing")]


@pytest.mark.parametrize("step", STARTS)
def test_a_kubelet_that_starts_etcd_at_once_is_left_alone(step):
    sent = run_step(replace(step, ends_api_servers_on=("n2", "n1")), {})
    assert sent == [("n1", "offer-manifest", False), ("n1", "start", False)]


def test_a_member_that_starts_alone_gets_the_same_help(monkeypatch):
    monkeypatch.setattr("fleetrecover.apply.start.wait_healthy", mock.Mock())
    alone = replace(STARTS[1], waits_for="health", ends_api_servers_on=("n1",))
    assert ("n1", "restart-kubelet", True) in run_step(alone, {"n1": {"offer-manifest": "waiting"}})


OWN, OTHER = ("n1", "restart-kubelet", True), ("n2", "end-api-server", False)


@pytest.mark.parametrize("step", STARTS)
@pytest.mark.parametrize(
    ("servers", "offers", "ended"),
    [
        (("n1", "n2"), ["waiting", ""], [OWN]),
        (("n1", "n2"), ["waiting"], [OWN, OTHER]),
        (("n2",), ["waiting", ""], [OWN]),
        (("n2",), ["waiting"], [OWN, OTHER]),
    ],
)
def test_a_waiting_kubelet_loses_its_own_api_server_first_and_another_hosts_fault_stops_nothing(
    step, servers, offers, ended
):
    answers = {"n1": {"offer-manifest": offers}, "n2": {"end-api-server": failed(1, "no such process")}}
    sent = run_step(replace(step, ends_api_servers_on=servers), answers)
    assert [each for each in sent if each[1] != "offer-manifest"] == [*ended, ("n1", "start", False)]


def test_once_a_kubelet_has_waited_the_next_one_gets_less_time():
    transport = FakeTransport({host: {"*": b"", "offer-manifest": ["waiting", ""]} for host in HOSTS})
    driver = Driver(on_kubeadm(stopped_survey(3, wiped=0)), transport, "token", mock.Mock(), mock.Mock(), handlers=UNDO)
    for host in ("n1", "n2"):
        driver.call_step_handler(replace(put_back(host), ends_api_servers_on=HOSTS))
    offers = [each.command.script for each in transport.asked if each.name == "offer-manifest"]
    assert [f"then patience={limits.NEXT_KUBELET};" in each for each in offers] == [False, False, True, False]


def checking_peers(survey, flag, value):
    for node in survey.nodes:
        survey = with_container(survey, node.name, config=replace(node.containers[0].config, given={flag: value}))
    return survey


@pytest.mark.parametrize("servers", [(), HOSTS])
@pytest.mark.parametrize(
    ("flag", "value", "takes_turns"),
    [
        ("experimental-initial-corrupt-check", "true", True),
        ("feature-gates", "StopGRPCServiceOnDefrag=true,InitialCorruptCheck=true", True),
        ("experimental-initial-corrupt-check", "false", False),
    ],
)
def test_members_with_the_initial_corruption_check_start_one_at_a_time(servers, flag, value, takes_turns):
    """Each would wait for the hash of another that listens, but answers only after its own check."""
    others_must_wait = []

    def offer(host, command):
        others_must_wait.append(driver.start_turn.locked())
        return "waiting"

    transport = FakeTransport({host: {"*": b"", "offer-manifest": offer} for host in HOSTS})
    survey = checking_peers(on_kubeadm(stopped_survey(3, wiped=0)), flag, value)
    driver = Driver(survey, transport, "token", mock.Mock(), mock.Mock(), sleep=mock.Mock(), handlers=UNDO)
    driver.call_step_handler(replace(STARTS[1], ends_api_servers_on=servers))
    assert any(others_must_wait) == takes_turns and len(set(others_must_wait)) <= 1
    assert not driver.start_turn.locked()
    assert any(each.name == "restart-kubelet" for each in transport.asked) == bool(servers)


def test_a_container_with_the_initial_corruption_check_is_just_started():
    transport = FakeTransport({"n1": {"*": b""}})
    survey = checking_peers(stopped_survey(3, wiped=0), "experimental-initial-corrupt-check", "true")
    Driver(survey, transport, "token", mock.Mock(), mock.Mock(), handlers=UNDO).call_step_handler(STARTS[1])
    assert [each.name for each in transport.asked] == ["start"]


def test_a_turn_that_never_ends_stops_no_other_member(monkeypatch):
    monkeypatch.setattr(limits, "START_TURN", 0)
    transport = FakeTransport({"n1": {"*": b""}})
    survey = checking_peers(on_kubeadm(stopped_survey(3, wiped=0)), "experimental-initial-corrupt-check", "true")
    driver = Driver(survey, transport, "token", mock.Mock(), mock.Mock(), handlers=UNDO)
    with driver.start_turn:
        driver.call_step_handler(STARTS[1])
    assert [each.name for each in transport.asked] == ["offer-manifest", "start"]


def test_an_api_server_that_nothing_will_start_is_not_waited_for():
    with pytest.raises(CommandFailed, match="the kubelet does not run"):
        run_step(s.AwaitApiServer("n1", PATHS, "/d"), {"n1": {"api-server": "running=no\nnext-start=\n"}})


@pytest.mark.parametrize(
    "first", ["", "running=no\nnext-start=new-kubelet\n", "running=no\ndelayed-by-kubelet=kube-apiserver\n"]
)
def test_an_api_server_that_is_ready_or_will_be_started_is_awaited(first):
    answers = [*filter(None, [first]), "curl=0\nstatus=200\n"]
    transport = FakeTransport({"n1": {"api-server": answers}})
    survey = on_kubeadm(stopped_survey(3, wiped=0))
    driver = Driver(survey, transport, "token", mock.Mock(), mock.Mock(), sleep=mock.Mock(), handlers=UNDO)
    assert driver.call_step_handler(s.AwaitApiServer("n1", PATHS, "/d")) == "API server ready"
    assert len(transport.asked) == len(answers)
