"""A host without an instance is matched to its member by its own addresses and certificates."""

from dataclasses import replace

import pytest

from fleetrecover.model import Host, Result
from fleetrecover.shell.evidence import read_host_addresses
from fleetrecover.survey.addresses import discover_etcd_addresses
from tests.fakes.local import LocalTransport
from tests.fakes.surveys import members, node, survey

EVERY_CERTIFICATE = "certificate 10-0-0-1\ncertificate 10-0-0-2\ncertificate 10-0-0-3\n"


class Hosts:
    def __init__(self, **answers):
        self.answers = answers

    def batch(self, host, commands):
        return [Result(command, 0, self.answers[host.name].encode(), b"") for command in commands]


def bare(number, **host):
    return replace(node(number, containers=()), host=Host(f"etcd{number}", f"192.0.2.{number}", **host))


@pytest.mark.parametrize(
    ("second", "third", "expected"),
    [
        pytest.param("ipv4 172.17.0.1\nipv4 10.0.0.2\n", "ipv4 10.0.0.3\n", ["10.0.0.2", "10.0.0.3"], id="interfaces"),
        pytest.param("certificate 10-0-0-2\n", EVERY_CERTIFICATE, ["10.0.0.2", None], id="behind NAT"),
        pytest.param("ipv4 10.0.0.9\ncertificate 10-0-0-9\n", "", ["10.0.0.9", None], id="new host"),
        pytest.param("ipv4 10.0.0.2\n", "ipv4 10.0.0.2\n", [None, None], id="shared address"),
        pytest.param("ipv4 10.0.0.2\nipv4 10.0.0.3\n", "", [None, None], id="two members' addresses"),
        pytest.param("certificate 10-0-0-1\n", "", [None, None], id="another host's certificate"),
        pytest.param("certificate 10-0-0-2\n", "certificate 10-0-0-2\n", [None, None], id="cloned certificate"),
    ],
)
def test_an_address_is_taken_only_if_it_is_the_one_choice(second, third, expected):
    seen = survey(node(1, members=members(1, 2, 3)), bare(2), bare(3))
    found = discover_etcd_addresses(seen, Hosts(etcd2=second, etcd3=third))
    assert [each.host.etcd_address for each in found.nodes[1:]] == expected


def test_no_host_is_queried_if_the_inventory_has_its_peer_address():
    seen = survey(node(1, members=members(1, 2, 3)), node(2, containers=()), bare(3, etcd_address="10.0.0.3"))
    assert discover_etcd_addresses(seen, Hosts()) is seen


def test_the_probe_reads_this_machines_addresses():
    probe = read_host_addresses()
    [result] = LocalTransport().batch(Host("here", "127.0.0.1"), [probe.command])
    assert "127.0.0.1" in probe.parse(result).interfaces
