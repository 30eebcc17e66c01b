"""How members are matched to hosts, and how they are named."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.members import (
    ClusterMember,
    addresses_of,
    choose_member_name,
    host_of_url,
    is_learner_with_leader,
    logs_needed_for_all_writes,
    map_members_to_hosts,
    members_of_configuration,
    peer_addresses,
    port_of_url,
    quorum,
)
from fleetrecover.etcd.membership import Configuration, Member
from fleetrecover.model import Host
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, node, status, survey


@pytest.mark.parametrize("voters", range(1, 12))
def test_the_wals_needed_are_the_fewest_that_intersect_every_quorum(voters: int) -> None:
    assert logs_needed_for_all_writes(voters) + quorum(voters) == voters + 1
    assert 2 * quorum(voters) > voters


@pytest.mark.parametrize(
    ("url", "host", "port"),
    [
        ("https://10.0.0.1:2381", "10.0.0.1", 2381),
        ("https://[fd00::1]:2380", "fd00::1", 2380),
        ("https://etcd1", "etcd1", 2380),
        ("https://[broken", "", 2380),
        ("", "", 2380),
    ],
)
def test_a_url_is_split_into_host_and_port_with_defaults(url: str, host: str, port: int) -> None:
    assert (host_of_url(url), port_of_url(url)) == (host, port)


def test_a_member_is_found_by_its_id_before_its_address() -> None:
    """etcd1's disk was put into etcd2's machine: the id in the data says whose it is."""
    swapped = survey(node(1), node(2, log(1, [(1, 9)])))
    found = members_of_configuration(swapped, configuration((1, 2)))
    assert {member.id: member.host for member in found}[1] == "etcd2"


def test_a_member_is_found_by_its_address_then_by_its_name() -> None:
    by_address = Member(7, "whoever", ("https://10.0.0.2:2380",))
    by_name = Member(8, "etcd3", ("https://192.168.0.3:2380",))
    found = map_members_to_hosts(survey(node(1), node(2), node(3)), (by_address, by_name), frozenset())
    assert {member.id: member.host for member in found} == {7: "etcd2", 8: "etcd3"}


def test_a_member_is_found_by_the_name_in_its_containers_command() -> None:
    """A container with another peer URL does not match: it may be a new host that reuses the name."""
    elsewhere = Member(8, "etcd-n3", ("https://192.168.0.3:2380",))
    new = make_container(3, 3)
    assert new.config is not None
    silent = replace(new, config=replace(new.config, advertise_peer_urls=()))
    for there, host in ((silent, "etcd3"), (new, None)):
        seen = survey(node(1), node(2), node(3, containers=(there,)))
        assert [member.host for member in map_members_to_hosts(seen, (elsewhere,), frozenset())] == [host]
        nowhere = replace(elsewhere, peer_urls=())
        assert [member.host for member in map_members_to_hosts(seen, (nowhere,), frozenset())] == ["etcd3"], (
            "nobody says that it is elsewhere"
        )


def test_the_name_decides_between_two_hosts_that_advertise_one_address() -> None:
    """A definition was copied to another host, and not changed."""
    seen = survey(node(1), node(2, containers=(make_container(3, 3),)), node(3, containers=(make_container(3, 3),)))
    wanted = Member(8, "etcd3", ("https://10.0.0.3:2380",))
    assert [member.host for member in map_members_to_hosts(seen, (wanted,), frozenset())] == ["etcd3"]


def test_a_stopped_copy_is_not_matched_to_a_leader_on_an_unreachable_host() -> None:
    """etcd2 holds a copy of etcd1's disk, and a wrong match could remove the live leader."""
    leads = status(3, healthy=True, leader=1)
    copied = node(2, log(1, [(1, 9)]))
    seen = survey(node(1, reachable=False), copied, node(3, log(3, [(1, 9)]), status=leads))
    assert {member.id: member.host for member in members_of_configuration(seen, configuration((1, 2, 3)))} == {
        1: "etcd1",
        2: "etcd2",
        3: "etcd3",
    }
    looked_at = survey(node(1), copied, node(3, log(3, [(1, 9)]), status=leads))
    assert {member.id: member.host for member in members_of_configuration(looked_at, configuration((1, 2, 3)))}[
        1
    ] == "etcd2"
    nobody_serves = survey(node(1, reachable=False), copied, node(3, log(3, [(1, 9)])))
    assert {member.id: member.host for member in members_of_configuration(nobody_serves, configuration((1, 2, 3)))}[
        1
    ] == "etcd2"


def test_of_two_hosts_with_one_member_id_the_running_one_is_the_member() -> None:
    runs = node(1, log(1, [(1, 9)]), status=status(1, healthy=True, leader=1))
    for order in ((runs, node(2, log(1, [(1, 9)]))), (node(2, log(1, [(1, 9)])), runs)):
        found = members_of_configuration(survey(*order, node(3)), configuration((1, 2, 3)))
        assert {member.id: member.host for member in found} == {1: "etcd1", 2: "etcd2", 3: "etcd3"}


def test_a_member_without_a_host_stays_in_the_member_list() -> None:
    found = members_of_configuration(survey(node(1, log(1, [(1, 9)]))), Configuration(voters=frozenset({1, 99})))
    assert [(member.label, member.host) for member in found] == [("etcd1", "etcd1"), ("member 63", None)]


def test_a_host_is_matched_to_at_most_one_member() -> None:
    twice = (Member(1, "etcd1", ("https://10.0.0.1:2380",)), Member(4, "etcd1", ("https://10.0.0.1:2380",)))
    found = map_members_to_hosts(survey(node(1, log(1, [(1, 9)]))), twice, frozenset())
    assert sorted((member.id, member.host) for member in found) == [(1, "etcd1"), (4, None)]


def test_a_member_matches_by_host_or_id_and_by_name_only_without_a_host() -> None:
    """Its name may be the name of another member's host."""
    seated = ClusterMember(0xAB, "etcd3", (), learner=False, host="etcd1")
    assert seated.is_named_in(frozenset({"etcd1"})) and seated.is_named_in(frozenset({"ab"}))
    assert not seated.is_named_in(frozenset({"etcd3"}))
    away = ClusterMember(0xAB, "etcd3", (), learner=False, host=None)
    assert away.is_named_in(frozenset({"etcd3"})) and away.is_named_in(frozenset({"ab"}))
    assert not away.is_named_in(frozenset({"etcd1"}))


def test_a_member_is_labelled_by_host_then_name_then_id() -> None:
    """Its etcd name is the existing one, else one modelled on another member's, else the host's name."""
    members = (
        ClusterMember(0xA, "etcd-a", (), False, "etcd1"),
        ClusterMember(0xB, "", (), False, "etcd2"),
        ClusterMember(0xC, "gone", (), False, None),
    )
    assert [member.label for member in members] == ["etcd1", "etcd2", "gone"]
    assert [member.label_with_noun for member in members] == ["member etcd1", "member etcd2", "member gone"]
    nameless = ClusterMember(0xD, "", (), False, None)
    assert (nameless.label, nameless.label_with_noun) == ("member d", "member d")
    first, second = node(1, hostname="h1"), node(2, hostname="h2")
    assert choose_member_name(members, first, "etcd-h0", "h0") == "etcd-a"
    assert choose_member_name(members, second, "etcd-h0", "h0") == "etcd-h2"
    for here, old, hostname in ((second, "etcd-h0", ""), (second, "etcd", "h0"), (node(2), "etcd-h0", "h0")):
        assert choose_member_name(members, here, old, hostname) == "etcd2"


def test_a_peer_address_is_the_first_valid_advertised_url() -> None:
    several = (container(), make_container(3, 3), make_container(2, 3))
    assert peer_addresses([node(1, containers=several), node(2)]) == {"etcd1": ("10.0.0.3", 2380)}
    first, second = make_container(3, 3), make_container(2, 3)
    assert first.config is not None
    broken = replace(first, config=replace(first.config, advertise_peer_urls=("https://[fd00",)))
    assert peer_addresses([node(1, containers=(broken, second))]) == {"etcd1": ("10.0.0.2", 2380)}


def test_a_hosts_addresses_include_its_etcd_address_and_advertised_urls() -> None:
    inside = replace(node(1), host=Host("etcd1", "203.0.113.1", etcd_address="10.0.0.1"))
    assert addresses_of(inside) == {"203.0.113.1", "10.0.0.1"}
    own = replace(inside, containers=(container(), make_container(3, 3)))
    assert addresses_of(own) == {"203.0.113.1", "10.0.0.1", "10.0.0.3"}, "and what its own command names"


@pytest.mark.parametrize(
    ("member", "said", "follows"),
    [
        ({}, {}, True),
        ({"learner": False}, {}, False),
        ({"id": 2}, {}, False),
        ({}, {"is_learner": False}, False),
        ({}, {"leader_id": 0}, False),
    ],
)
def test_a_learner_is_following_only_if_it_reports_a_leader(
    member: dict[str, Any], said: dict[str, Any], follows: bool
) -> None:
    learner = replace(ClusterMember(1, "etcd1", (), True, "etcd1"), **member)
    assert (
        is_learner_with_leader(node(1, status=replace(status(1, leader=3), **{"is_learner": True, **said})), learner)
        is follows
    )
    assert not is_learner_with_leader(node(1), learner)


def test_members_are_in_inventory_order_and_those_without_a_host_come_last() -> None:
    found = members_of_configuration(survey(node(4), node(3)), configuration((1, 2, 3, 4)))
    assert [member.id for member in found] == [4, 3, 1, 2]
