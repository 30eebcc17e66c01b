"""Which etcd containers on a host belong to the cluster, from what `docker inspect` shows."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.docker.argv import from_argv
from fleetrecover.facts import RUN_LABEL
from fleetrecover.runtime.container_facts import defined_by
from fleetrecover.runtime.one_cluster import across_hosts, of_one_cluster
from tests.fakes.surveys import container

CLUSTER = "--initial-cluster=n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380"
WORKLOAD = "--label=io.kubernetes.pod.namespace=kube-system --label=io.kubernetes.pod.uid=1b4e28ba-2fa1-11d2"


def etcd(name, options="", flags="", program="etcd --data-dir=/data"):
    spec = from_argv(f"docker run {options} coreos/etcd {program} {flags}".split())
    return defined_by(container(name=name, id=name, config=None, data_path=None), spec)


def peer(address, port=2380):
    return f"--listen-peer-urls=https://0.0.0.0:{port} --initial-advertise-peer-urls=https://{address}:{port}"


def member(name="etcd", number=1, data="/var/lib/etcd"):
    return etcd(name, f"--network=host -v {data}:/data", f"{peer(f'10.0.0.{number}')} {CLUSTER}")


OTHERS = [
    etcd("bare"),
    etcd("own-volume", "-v /var/lib/other:/data", peer("172.17.0.2")),
    etcd("pod", f"--network=container:sandbox {WORKLOAD}", peer("10.42.0.7")),
    etcd("other-port", "--network=host -v /var/lib/etcd-events:/data", peer("10.0.0.1", 2382)),
    etcd("loopback", "--network=host"),
    etcd("scripted", "-v /srv/shop:/bitnami", program="/entrypoint.sh"),
]


@pytest.mark.parametrize("other", OTHERS, ids=lambda one: one.name)
def test_an_unrelated_etcd_is_left_out(other):
    assert of_one_cluster((other, member()), "etcd", {"scripted": ["/srv/shop"]}) == (member(),)


@pytest.mark.parametrize("other", OTHERS, ids=lambda one: one.name)
def test_an_unrelated_etcd_is_not_taken_for_a_member_whose_container_was_removed(other):
    found = {"n1": (other,), "n2": (member(number=2),)}
    assert across_hosts(found, dict.fromkeys(found, "etcd")) == {**found, "n1": ()}


@pytest.mark.parametrize(
    "second",
    [
        etcd("same-data", "-v /var/lib/etcd:/data"),
        etcd("same-port", "--network=host", peer("10.9.9.9")),
        etcd("same-url", "-p 2380:2380", peer("10.0.0.1")),
        etcd("scripted", "-v /var/lib:/lib", program="/entrypoint.sh"),
        replace(etcd("ours"), labels={RUN_LABEL: "r1"}),
    ],
    ids=lambda one: one.name,
)
def test_an_etcd_that_a_run_created_or_that_conflicts_with_the_member_is_included(second):
    assert of_one_cluster((member(), second), "etcd", {"scripted": ["/var/lib"]}) == (member(), second)


def test_a_member_under_another_name_is_still_found():
    assert of_one_cluster((OTHERS[2], member("etcd1")), "etcd") == (member("etcd1"),)
    renamed = member("blue", data="/srv/etcd")
    for name in ("etcd", "green"):
        found = {"n1": (renamed, OTHERS[0]), "n2": (member(name, 2),)}
        assert across_hosts(found, dict.fromkeys(found, "etcd"))["n1"] == (renamed,)
