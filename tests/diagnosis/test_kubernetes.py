"""The judgement of API servers."""

from dataclasses import replace

import pytest

from fleetrecover.diagnosis.kubernetes import KubernetesHealth, check_api_servers
from fleetrecover.shell.kubernetes import ApiServer, ControlPlane
from fleetrecover.survey.kubernetes import query_control_plane
from tests.fakes.surveys import members, node, status, survey
from tests.fakes.transport import FakeTransport, failed


def urls(*numbers):
    return tuple(f"https://10.0.0.{n}:2379" for n in numbers)


def cluster(*numbers, away=(), api_server=False):
    listed = tuple(replace(member, client_urls=urls(member.id)) for member in members(*numbers))
    nodes = [
        node(n, status=status(n, healthy=True, leader=1), members=listed, api_server=api_server and n == 1)
        for n in numbers
    ]
    return survey(*nodes, *(node(n, reachable=False) for n in away))


def judged(servers, found=None, *, pending=(), **more):
    server = ApiServer(servers, **({"ready": True, "list_version": 10} | more))
    return check_api_servers(found or cluster(1, 2, 3), ControlPlane({"etcd1": server}, 10), pending=pending)


def statuses(health):
    return [check.status for check in health.checks]


@pytest.mark.parametrize("servers", [urls(3, 1, 2), ("https://127.0.0.1:2379",), ("https://etcd2:2379", *urls(1, 3))])
def test_an_api_server_that_lists_all_members_or_the_local_one_passes(servers):
    health = judged(servers)
    assert (statuses(health), health.findings) == (["ok"] * 3, ())


@pytest.mark.parametrize("servers", [urls(1, 8, 9), urls(1, 2), urls(1, 2, 3, 9)])
@pytest.mark.parametrize(
    ("installer", "words"),
    [("rke", ("cluster.yml", "`rke up`")), ("kubeadm", ("manifests/kube-apiserver.yaml", "kubeadm-config")), ("", ())],
)
def test_stale_servers_come_with_the_change_for_the_installer(servers, installer, words):
    [found] = judged(servers, installer=installer).findings
    assert found.code == "etcd-servers-stale"
    assert all(word in found.advice for word in (f"--etcd-servers={','.join(urls(1, 2, 3))}", *words))


def test_a_host_that_recover_will_add_again_is_not_stale():
    assert judged(urls(1, 2, 3), cluster(1, 2, away=[3])).findings == ()


@pytest.mark.parametrize("servers", [urls(7, 8, 9), ("https://127.0.0.1:4002",)])
def test_a_ready_api_server_of_another_etcd_is_not_applicable(servers):
    assert judged(servers, list_version=999) == KubernetesHealth()


def test_an_api_server_whose_members_were_all_replaced_is_stale():
    health = judged(urls(7, 8, 9), ready=False, list_version=None)
    assert [found.code for found in health.findings] == ["etcd-servers-stale", "api-server-not-ready"]


def test_lists_ahead_of_etcd_fail_although_the_server_is_ready():
    assert statuses(judged(urls(1, 2, 3), list_version=11)) == ["ok", "failed", "ok"]


def test_not_ready_fails_except_right_after_a_recovery():
    assert statuses(judged(urls(1, 2, 3), ready=False))[0] == "failed"
    assert statuses(judged(urls(1, 2, 3), ready=False, pending=["etcd1"]))[0] == "unknown"


def test_without_an_api_server_no_host_is_contacted():
    transport = FakeTransport({})
    assert query_control_plane(cluster(1, 2, 3), transport) == ControlPlane()
    assert not transport.asked


def test_writes_since_the_survey_do_not_put_the_lists_ahead():
    found, now = cluster(1, api_server=True), '{"header":{"revision":31}}'
    answer = f"etcd-servers={urls(1)[0]}\ncurl=0\nstatus=200\nversion=30\nversion=7\n"
    plane = query_control_plane(found, FakeTransport({"etcd1": {"api-server": answer, "revision": now}}))
    assert (plane.servers["etcd1"].list_version, plane.revision) == (30, 31)
    assert statuses(check_api_servers(found, plane)) == ["ok"] * 3


@pytest.mark.parametrize(
    "answer",
    ["unknown=curl is not installed\n", "curl=0\nstatus=401\n", "curl=60\nstatus=000\n", "junk", failed(1, "no")],
)
def test_an_api_server_that_cannot_be_queried_is_unknown(answer):
    found = cluster(1, api_server=True)
    health = check_api_servers(found, query_control_plane(found, FakeTransport({"etcd1": {"api-server": answer}})))
    assert statuses(health) == ["unknown"] * 3
    assert [each.code for each in health.findings] == ["api-server-unknown"]
