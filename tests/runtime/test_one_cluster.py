"""Which etcd containers on a host belong to the cluster, from what `docker inspect` shows."""

from dataclasses import replace

import pytest

from fleetrecover.facts import RUN_LABEL
from fleetrecover.runtime.identity import Belongs, belongs_to_cluster
from fleetrecover.runtime.one_cluster import (
    drop_other_clusters_instances,
    identify_cluster,
    select_own_instances_by_host,
)
from fleetrecover.runtime.rancher_container import STANDS_IN_FOR
from tests.runtime.instances import WORKLOAD, etcd, member, peer, shop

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
    assert drop_other_clusters_instances((other, member()), "etcd", {"scripted": ["/srv/shop"]}) == (member(),)


@pytest.mark.parametrize("other", OTHERS, ids=lambda one: one.name)
def test_an_unrelated_etcd_is_not_taken_for_a_member_whose_container_was_removed(other):
    found = {"n1": (other,), "n2": (member(number=2),)}
    assert select_own_instances_by_host(found, dict.fromkeys(found, "etcd")) == {**found, "n1": ()}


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
def test_an_etcd_that_takes_the_members_place_or_that_a_run_may_have_made_is_passed_on(second):
    assert drop_other_clusters_instances((member(), second), "etcd", {"scripted": ["/var/lib"]}) == (member(), second)


def test_a_member_under_another_name_is_still_found():
    assert drop_other_clusters_instances((OTHERS[2], member("etcd1")), "etcd") == (member("etcd1"),)
    renamed = member("blue", data="/srv/etcd")
    for name in ("etcd", "green"):
        found = {"n1": (renamed, OTHERS[0]), "n2": (member(name, 2),)}
        assert select_own_instances_by_host(found, dict.fromkeys(found, "etcd"))["n1"] == (renamed,)


def answers(found, wanted="etcd", **more):
    """Return the answer for each instance, by HOST/NAME."""
    identities = identify_cluster(found, dict.fromkeys(found, wanted), **more)
    return {f"{host}/{one.name}": belongs_to_cluster(one, identities[host]) for host in found for one in found[host]}


@pytest.mark.parametrize("names", [("etcd1", "etcd2"), ("etcd-old", "blue")])
def test_without_a_name_the_inventory_means_the_only_cluster_under_a_variant_of_the_default(names):
    found = {"n1": (shop(names[0]),), "n2": (shop(names[1], 2),)}
    assert set(answers(found).values()) == {Belongs.YES}


@pytest.mark.parametrize("other", [shop(), shop("etcd-events"), etcd("loopback", "--network=host -v /srv/app:/data")])
def test_the_only_cluster_is_not_meant_under_a_name_and_a_directory_of_its_own(other):
    assert answers({"n1": (other,)}) == {f"n1/{other.name}": Belongs.UNKNOWN}
    assert answers({"n1": (other,)}, other.name) == {f"n1/{other.name}": Belongs.YES}


def test_the_plain_etcd_that_stands_in_for_ranchers_is_meant():
    stand_in = etcd("rancher-etcd", f"--label {STANDS_IN_FOR}=rancher -v /opt/rancher/management-state/etcd:/data")
    assert answers({"n1": (stand_in,)}) == {"n1/rancher-etcd": Belongs.YES}


def test_the_only_cluster_is_in_doubt_beside_data_that_it_does_not_use():
    found = {"n1": (shop("etcd1"),), "n2": (shop("etcd2", 2),)}
    assert set(answers(found, has_default_data=True).values()) == {Belongs.UNKNOWN}
    assert answers({"n1": (member("blue"),)}, has_default_data=True) == {"n1/blue": Belongs.YES}


@pytest.mark.parametrize(
    "found", [{"n1": (member("etcd1"), shop())}, {"n1": (member("etcd1"),), "n2": (shop(number=2),)}]
)
def test_of_two_clusters_without_the_inventorys_name_neither_is_chosen(found):
    assert set(answers(found).values()) == {Belongs.UNKNOWN}


def on_loopback(name, port, ports):
    cluster = ",".join(f"m{each}=https://127.0.0.1:{each}" for each in ports)
    return etcd(name, f"--network=host -v /srv/{name}:/data", f"{peer('127.0.0.1', port)} --initial-cluster={cluster}")


def test_members_on_loopback_are_one_cluster_only_if_they_list_each_other_on_one_host():
    first, second = on_loopback("etcd1", 1, (1, 2)), on_loopback("etcd2", 2, (1, 2))
    assert set(answers({"n1": (first, second)}).values()) == {Belongs.YES}
    assert set(answers({"n1": (first,), "n2": (second,)}).values()) == {Belongs.NO}
    assert set(answers({"n1": (on_loopback("a", 1, (1,)), on_loopback("b", 1, (1,)))}).values()) == {Belongs.NO}


def test_a_name_in_the_hosts_own_table_rules_out_an_etcd_with_other_data():
    assert answers({"n1": (shop(),)}, hosts_with_own_name=["n1"]) == {"n1/shop": Belongs.NO}
    assert answers({"n1": (shop("etcd2"),)}, hosts_with_own_name=["n1"]) == {"n1/etcd2": Belongs.NO}
    assert answers({"n1": (shop("etcd-old"),)}, hosts_with_own_name=["n1"]) == {"n1/etcd-old": Belongs.YES}
    assert answers({"n1": (member("blue"),)}, hosts_with_own_name=["n1"]) == {"n1/blue": Belongs.YES}


@pytest.mark.parametrize("pinned", [(), ["n1"]])
def test_an_inventory_that_names_a_missing_instance_does_not_mean_the_default_cluster(pinned):
    assert answers({"n1": (member(),)}, "shop", hosts_with_own_name=pinned) == {"n1/etcd": Belongs.UNKNOWN}


@pytest.mark.parametrize("name", ["etcd", "etcd2", "etcd11"])
def test_a_configured_name_does_not_match_other_digits(name):
    assert answers({"n1": (member(name),)}, "etcd1") == {f"n1/{name}": Belongs.UNKNOWN}


@pytest.mark.parametrize("name", ["shop1", "shop1-old", "shop1.fleetrecover-r1"])
def test_a_variant_of_the_inventorys_name_is_the_member(name):
    assert answers({"n1": (shop(name), member())}, "shop1") == {f"n1/{name}": Belongs.YES, "n1/etcd": Belongs.NO}
