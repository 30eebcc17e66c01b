"""Hosts with the same advice share one step."""

from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.merging import merge_advice
from fleetrecover.language import format_text

HOSTS = ("n1", "n2", "n3")


def merged_advice(named_hosts):
    findings = [
        Finding(Severity.ERROR, host, "address-gone", "it has moved", format_text("start {}", named))
        for host, named in zip(HOSTS, named_hosts, strict=True)
    ]
    return [(each.node, each.advice) for each in merge_advice(findings)]


def test_advice_for_each_host_is_given_once_for_all():
    assert merged_advice(HOSTS) == [("n1, n2, n3", "start n1, n2, n3")]


def test_advice_for_the_cluster_is_given_once_and_still_names_its_one_host():
    assert merged_advice(["n1"] * 3) == [("n1, n2, n3", "start n1")]


def test_different_advice_stays_apart():
    assert merged_advice(["n1", "n1", "n3"]) == [("n1, n2", "start n1"), ("n3", "start n3")]
