"""Hosts with the same advice share one step."""

from fleetrecover.diagnosis.merging import merge_steps
from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.language import format_text
from fleetrecover.model import Fleet, Host
from fleetrecover.next_steps import CommandForHost, NextStep

HOSTS = ("n1", "n2", "n3")


def merged_advice(fields):
    steps = [NextStep(format_text("start {}", field), hosts=(host,)) for host, field in zip(HOSTS, fields, strict=True)]
    return [(", ".join(each.hosts), each.sentence) for each in merge_steps(steps)]


def test_advice_for_each_host_is_given_once_for_all():
    assert merged_advice(HOSTS) == [("n1, n2, n3", "start n1, n2, n3")]


def test_advice_for_the_cluster_is_given_once_and_still_names_its_one_host():
    assert merged_advice(["n1"] * 3) == [("n1, n2, n3", "start n1")]


def test_different_advice_stays_apart():
    assert merged_advice(["n1", "n1", "n3"]) == [("n1, n2", "start n1"), ("n3", "start n3")]


def test_one_command_on_hosts_with_the_same_login_is_one_loop():
    fleet = Fleet("prod", (Host("n1", "10.0.0.1"), Host("n2", "10.0.0.2"), Host("n3", "10.0.0.3", port=2222)))
    assert merged_advice([OnHost(fleet, host, "docker pull etcd") for host in fleet.hosts]) == [
        ("n1, n2", 'start for host in 10.0.0.1 10.0.0.2; do ssh $host "docker pull etcd"; done'),
        ("n3", 'start ssh -p 2222 10.0.0.3 "docker pull etcd"'),
    ]


def test_each_host_keeps_its_own_command_in_the_shared_step():
    [(__, sentence)] = merged_advice([CommandForHost(f"forget {host}") for host in HOSTS])
    assert sentence == "start forget n1 && forget n2 && forget n3"
