"""Members with intact data and no leader: the headline is the cause, and a reset is never the remedy."""

from dataclasses import replace

import pytest

from fleetrecover import steps
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.facts import Certificate, Launcher, PeerPort, PodSetup, Problem
from fleetrecover.planning.recovery.planner import make_plan
from tests.fakes import surveys
from tests.fakes.nodes import FakeFleet, make_log

MUTE = Problem("command", "context deadline exceeded")
PEER = "/etc/kubernetes/pki/etcd/peer.crt"
VALID = Certificate(PEER, "", "2020-01-01T00:00:00Z", "2040-01-01T00:00:00Z", False, (), True, True)


def cluster(state="exited", each=({}, {}, {}), **common):
    seen, nodes = FakeFleet.broken(3).survey(), []
    for node, own in zip(seen.nodes, each, strict=True):
        [container] = node.containers
        container = replace(container, state=state, config=replace(container.config, peer_cert_file=PEER))
        nodes.append(replace(node, containers=(container,), log=make_log(node.log.node_id, 3, 20), **common, **own))
    return replace(seen, nodes=tuple(nodes))


def judged(*shape, **facts):
    return diagnose(cluster(*shape, **facts), RecoverOptions())


def ports(answer):
    return tuple(PeerPort(f"n{number}", f"10.0.0.{number}", 2380, answer) for number in (1, 2, 3))


@pytest.mark.parametrize(
    ("state", "facts", "remedy", "cause"),
    [
        ("running", {}, Remedy.START, "has elected no leader"),
        ("restarting", {}, Remedy.START, "does not stay up"),
        ("exited", {"launcher": Launcher("kubelet", "stopped")}, Remedy.START, "the kubelet is stopped"),
        ("exited", {"launcher": Launcher("kubelet", "failing", "swap is on")}, Remedy.BLOCKED, "swap is on"),
        ("restarting", {"launcher": Launcher("kubelet", "running", "ErrImagePull")}, Remedy.START, "ErrImagePull"),
        (
            "exited",
            {"launcher": Launcher("docker", "failing", "bad JSON"), "cli_version": None},
            Remedy.BLOCKED,
            "JSON",
        ),
        ("running", {"ports": ports("silent")}, Remedy.BLOCKED, "cannot connect to each other"),
    ],
)
def test_the_headline_names_why_there_is_no_leader(state, facts, remedy, cause):
    found = judged(state, **facts)
    assert found.remedy is remedy
    assert cause in found.why and "simply" not in found.why


@pytest.mark.parametrize(
    ("runtime", "engine"),
    [("static-pod", "containerd"), ("static-pod", "crio"), ("static-pod", "docker"), ("docker", "docker")],
)
def test_the_advice_restarts_the_kubelet_after_the_container_runtime(runtime, engine):
    seen = cluster(launcher=Launcher(engine, "failing", "bad configuration"), cli_version=None)
    seen = replace(seen, fleet=replace(seen.fleet, etcd=replace(seen.fleet.etcd, runtime=runtime)))
    advice = diagnose(seen, RecoverOptions()).cause.advice
    assert f"systemctl start {engine}" in advice
    assert ("systemctl restart kubelet" in advice) == (runtime == "static-pod")


@pytest.mark.parametrize("has_container", [True, False])
def test_a_static_pod_in_an_inventory_for_docker_blocks_and_names_the_runtime_to_set(has_container):
    """Otherwise `recover` would rename the kubelet's container, or create a second etcd beside it."""
    seen = cluster(pod_setup=PodSetup.STATIC_POD)
    labels = {"io.kubernetes.pod.name": "etcd-n1"}
    nodes = [
        replace(node, containers=(replace(node.containers[0], labels=labels),) if has_container else ())
        for node in seen.nodes
    ]
    found = diagnose(replace(seen, nodes=tuple(nodes)), RecoverOptions())
    assert found.remedy is Remedy.BLOCKED
    assert 'runtime = "static-pod"' in found.cause.advice


def test_silent_ports_of_stopped_members_do_not_block_their_start():
    assert judged("exited", ports=ports("silent")).remedy is Remedy.START


def test_all_hosts_whose_container_runtime_is_down_are_named_at_once():
    cause = judged(each=[{}, {"cli_version": None}, {"cli_version": None}]).cause
    assert "n2" in cause.message and "n3" in cause.message
    assert "10.0.0.2" in cause.advice and "10.0.0.3" in cause.advice


def test_closed_ports_of_stopped_members_and_one_open_direction_block_nothing():
    assert judged(ports=ports("refused")).remedy is Remedy.START
    assert judged(each=[{"ports": ports(answer)} for answer in ("open", "silent", "silent")]).remedy is Remedy.START


@pytest.mark.parametrize(
    ("trusted", "remedy"),
    [(("a", "b", "c"), Remedy.BLOCKED), (("a", "a", "c"), Remedy.START), (("a", "ab", "b"), Remedy.START)],
)
def test_different_cas_block_only_if_no_quorum_shares_one(trusted, remedy):
    each = [{"certificates": (replace(VALID, authorities=tuple(keys)),)} for keys in trusted]
    assert judged(each=each).remedy is remedy


@pytest.mark.parametrize(
    ("error", "facts", "quoted"),
    [
        ("write db: no space left on device", {}, False),
        ("open db: read-only file system", {}, False),
        ("listen tcp 10.0.0.1:2380: bind: cannot assign requested address", {"listen_addresses": ("10.0.0.1",)}, False),
        ("listen tcp [fd00::1]:2380: bind: cannot assign requested address", {}, True),
        (f"open {PEER}: no such file or directory", {"certificates": (VALID,)}, False),
        ("open /other: no such file or directory", {"certificates": (VALID,)}, True),
    ],
)
def test_an_error_is_quoted_unless_its_cause_is_known_to_be_gone(error, facts, quoted):
    found = judged(last_error=error, **facts)
    assert any(error in text for text in (found.why, *(each.message for each in found.findings))) is quoted


def test_members_that_cannot_be_queried_are_only_ever_restarted_and_only_for_an_old_ca():
    seen = cluster("running", status_problem=MUTE, runs_with_old_ca=True)
    plan = make_plan(seen, diagnose(seen, RecoverOptions()), RecoverOptions(), run="r", started="")
    changes = [type(step) for step in plan.find_stage("start").steps]
    assert changes == [steps.OpenRun, steps.Fence, steps.StartOriginal] * 3
    assert diagnose(seen, RecoverOptions(survivor="n1")).cause.code == "not-asked"
    assert judged("running", [{"runs_with_old_ca": True}, {}, {}], status_problem=MUTE).cause.code == "not-asked"


@pytest.mark.parametrize(("path", "advice"), [(PEER, "kubeadm certs renew all"), ("/c.pem", "the tool that issued it")])
def test_the_renewal_advice_does_not_mention_rke_for_other_installers(path, advice):
    expired = replace(VALID, path=path, not_after="2021-01-01T00:00:00Z", expired=True)
    cause = judged(certificates=(expired,)).cause
    assert advice in cause.advice and "rke" not in cause.advice


def test_a_statefulset_beside_a_member_is_only_a_workload():
    bare = surveys.node(1, containers=(), pod_setup=PodSetup.STATEFUL_SET)
    assert "StatefulSet" in diagnose(surveys.survey(bare), RecoverOptions()).why
    assert "StatefulSet" not in diagnose(surveys.survey(bare, surveys.node(2)), RecoverOptions()).why
