"""Whether an etcd is the cluster's."""

import pytest

from fleetrecover.runtime.identity import (
    Belongs,
    ClusterIdentity,
    Listener,
    RunningProcess,
    SnapshotHost,
    belongs_to_cluster,
)
from tests.runtime.instances import CLUSTER, etcd, member, peer, shop

YES, NO, UNKNOWN = Belongs.YES, Belongs.NO, Belongs.UNKNOWN
BESIDE_THE_MEMBER = ClusterIdentity(local=(member(),), remote=(member(number=2),), runs=frozenset({"r1"}))
WITHOUT_THE_MEMBER = ClusterIdentity(remote=(member(number=2),), runs=frozenset({"r1"}))


def on_second_address(name, flags=""):
    urls = "--listen-peer-urls=https://10.9.0.1:2380 --initial-advertise-peer-urls=https://10.9.0.1:2380"
    return etcd(name, "--network=host -v /srv/other:/data", f"{urls} {flags}")


@pytest.mark.parametrize(
    ("instance", "beside", "without"),
    [
        (member(), YES, YES),
        (etcd("same-data", "-v /var/lib/etcd:/data"), YES, YES),
        (etcd("same-url", "-p 2380:2380", peer("10.0.0.1")), YES, YES),
        (etcd("lists-a-member", "-v /srv/other:/data", f"{peer('10.0.0.7', 4380)} {CLUSTER}"), NO, YES),
        (etcd("isolated", "--network=none --label=fleetrecover.run=r1"), YES, YES),
        (etcd("isolated-by-another", "--network=none --label=fleetrecover.run=r2"), NO, NO),
        (shop("renamed.fleetrecover-r1"), YES, YES),
        (shop("shop.fleetrecover-r2"), NO, NO),
        (shop("labelled", options="--label=fleetrecover.run=r2"), NO, NO),
        (on_second_address("same-port", "--initial-cluster=s1=https://10.9.0.1:2380,s2=https://10.9.0.2:2380"), NO, NO),
        (on_second_address("same-port-no-peers"), NO, UNKNOWN),
        (etcd("hidden", "--network=host", program="/entrypoint.sh"), NO, UNKNOWN),
    ],
    ids=lambda value: value.name,
)
def test_an_instance_belongs_by_its_data_its_peer_url_or_a_recorded_run(instance, beside, without):
    assert belongs_to_cluster(instance, BESIDE_THE_MEMBER) is beside
    assert belongs_to_cluster(instance, WITHOUT_THE_MEMBER) is without


@pytest.mark.parametrize(
    ("urls", "answer"), [(("https://10.0.0.1:2380",), YES), (("http://10.42.0.7:2380",), NO), ((), UNKNOWN)]
)
def test_a_process_belongs_by_its_peer_url(urls, answer):
    assert belongs_to_cluster(RunningProcess(urls), BESIDE_THE_MEMBER) is answer


@pytest.mark.parametrize(
    ("listener", "answer"),
    [
        (Listener(cluster_id=9), YES),
        (Listener(cluster_id=9, is_signed_by_our_ca=False), YES),
        (Listener(cluster_id=8, is_signed_by_our_ca=True), NO),
        (Listener(is_signed_by_our_ca=False), NO),
        (Listener(is_etcd=False), NO),
        (Listener(is_signed_by_our_ca=True), UNKNOWN),
        (Listener(), UNKNOWN),
    ],
)
def test_a_listener_belongs_by_its_cluster_id(listener, answer):
    assert belongs_to_cluster(listener, ClusterIdentity(cluster_ids=frozenset({9}))) is answer


def test_a_cluster_id_shows_nothing_if_no_host_has_one():
    assert belongs_to_cluster(Listener(cluster_id=9), ClusterIdentity()) is UNKNOWN


@pytest.mark.parametrize(
    ("may_be_serving", "is_empty", "member_id", "answer"),
    [(False, True, None, YES), (False, False, 1, YES), (True, False, 1, NO), (False, False, 7, UNKNOWN)],
)
def test_a_host_of_a_snapshot_belongs_only_while_it_does_not_serve(may_be_serving, is_empty, member_id, answer):
    host = SnapshotHost(may_be_serving=may_be_serving, is_empty=is_empty, member_id=member_id)
    assert belongs_to_cluster(host, ClusterIdentity(member_ids=frozenset({1}))) is answer
