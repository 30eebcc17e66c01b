"""Unreachable hosts that may run a member must be accounted for before a recovery."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.members import members_of_configuration, possible_voter_hosts
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.rules.reachability import unresponsive_finding
from fleetrecover.facts import NodeFacts, Problem
from fleetrecover.model import Host
from fleetrecover.survivor import accounting
from fleetrecover.survivor.evidence import build_survivor_candidates, may_be_electing
from tests.diagnosis.builders import unreachable_node
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, node, status, survey


def test_a_learner_is_not_counted_as_a_former_voter() -> None:
    there = survey(node(1, log(1, [(2, 20)], voters=(1, 2), learners=(3,))), node(2), unreachable_node(3))
    assert accounting._past_and_present_voter_hosts(there) == {"etcd1", "etcd2"}


@pytest.mark.parametrize("address", ["10.0.0.3", "node3.example.com"])
def test_an_unreachable_host_stays_a_former_voter_when_its_disk_is_on_another_host(address: str) -> None:
    """After a disk swap, the unreachable host may serve alone from the other disk with --force-new-cluster."""
    holder = node(2, log(3, [(2, 20)]), containers=(make_container(2, 3),))
    silent = replace(unreachable_node(3), host=Host("third", address))
    spare = replace(unreachable_node(4), host=Host("spare", "10.0.0.4"))
    found = accounting._past_and_present_voter_hosts(survey(node(1, log(1, [(2, 20)])), holder, silent, spare))
    assert "third" in found
    assert ("spare" in found) == (address != "10.0.0.3")


@pytest.mark.parametrize(
    ("removed", "second", "others"),
    [
        ((), None, False),
        ((7,), None, True),  # nobody knows where that one lived
        ((3,), None, True),  # removed, and no log has its address any more
        ((7,), log(7, [(2, 9)], voters=(7,)), False),  # it lies there, where no other member lives
        ((1,), None, False),  # its disk is the one that tells it
    ],
)
def test_a_removed_member_with_an_unknown_host_may_be_on_an_unreachable_host(
    removed: tuple[int, ...], second: Any, others: bool
) -> None:
    first = node(1, log(1, [(2, 20)], voters=(1,), removed=removed))
    assert accounting._has_unlocated_removed_member(survey(first, node(2, second), unreachable_node(3))) is others


def test_a_removed_members_disk_on_another_members_host_does_not_locate_it() -> None:
    removed = log(1, [(2, 20)], voters=(1, 2), removed=(7,))
    copy = log(7, [(2, 9)], voters=(1, 2))
    assert accounting._has_unlocated_removed_member(survey(node(1, removed), node(2, copy), unreachable_node(3)))


def test_members_are_known_by_address_unless_no_advertised_peer_url_matches_the_inventory() -> None:
    """The inventory may list addresses on another network than the peer URLs."""
    own = make_container(1, 3)
    assert own.config is not None
    elsewhere = replace(own, config=replace(own.config, advertise_peer_urls=("https://192.168.7.1:2380",)))
    at_home = replace(own, config=replace(own.config, advertise_peer_urls=("https://10.0.0.1:2380",)))
    for containers, known in (((), True), ((elsewhere,), False), ((at_home,), True)):
        assert (
            accounting._inventory_has_peer_addresses(survey(node(1, containers=containers), unreachable_node(2)))
            is known
        )
    assert accounting._inventory_has_peer_addresses(
        survey(node(1, containers=(at_home,)), node(2, containers=(elsewhere,)))
    )


def test_voters_of_a_newly_bootstrapped_cluster_need_not_be_accounted_for() -> None:
    empty = log(2, [(9, 4)], voters=(1, 2, 3, 4), writes=0)
    there = survey(
        node(1, log(1, [(2, 20)]), containers=(container("exited"),)), node(2, empty, containers=(container("exited"),))
    )
    known = members_of_configuration(there, configuration((1, 2, 3)))
    assert [member.id for member in accounting.members_to_account_for(there, RecoverOptions(), known)] == [1, 2, 3]


def test_a_voter_counts_as_running_only_with_a_running_etcd_and_its_own_wal() -> None:
    def runs(number: int, **more: Any) -> NodeFacts:
        return node(number, log(number, [(2, 20)]), **more)

    anew = node(3, None)
    there = survey(runs(1), runs(2, containers=(container("exited"),)), anew, node(4, log(9, [(2, 20)])))
    assert accounting.running_voter_hosts(there, members_of_configuration(there, configuration((1, 2, 3, 4)))) == (
        "etcd1",
    )


def test_the_unresponsive_finding_gives_the_error_of_the_first_member() -> None:
    nodes = [node(n, log(n, [(2, 20)]), status_problem=Problem("command", f"no answer of {n}")) for n in (1, 2)]
    found = unresponsive_finding(survey(*nodes), ("etcd1", "etcd2"))
    assert found.node == "etcd1" and found.message.endswith("etcd1, etcd2 but could not be queried: no answer of 1")


# --- which WALs are evidence ---


def test_no_fsync_or_a_corrupt_or_newer_database_disqualifies_a_wal_as_evidence() -> None:
    own = make_container(2, 3)
    assert own.config is not None
    unsafe = replace(own, config=replace(own.config, unsafe_no_fsync=True))
    down = (container("exited"),)
    bare = node(3, log(3, [(2, 20)]), containers=down, db_problem=Problem("corrupt", "a page is cut off"))
    there = survey(
        node(1, log(1, [(2, 20)])),
        node(2, log(2, [(2, 20)]), containers=(unsafe,)),
        bare,
        node(4, log(4, [(2, 20)]), db=database(9, applied=21)),
        node(5, log(5, [(2, 20)])),
    )
    found = {
        each.host: (each.honest, each.usable)
        for each in build_survivor_candidates(there, RecoverOptions(frozenset({"etcd5"})))
    }
    assert found == {
        "etcd1": (True, True),
        "etcd2": (False, True),
        "etcd3": (False, False),
        "etcd4": (False, False),
    }


def test_a_running_quorum_without_a_healthy_member_may_be_electing() -> None:
    def three(**second: Any) -> list[NodeFacts]:
        return [node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 20)]), **second), node(3)]

    assert may_be_electing(survey(*three()))
    assert not may_be_electing(survey(*three(status=status(2, healthy=True))))
    assert not may_be_electing(survey(*three(containers=(container("exited"),))))
    # it has found its leader, and written, between the reading of its log and that of its database
    assert may_be_electing(survey(*three(db=database(9, applied=21))))
    assert not may_be_electing(survey(*three(db=database(9, applied=21), containers=(container("exited"),))))


def test_a_removed_member_whose_disk_was_read_leaves_no_host_unaccounted_for() -> None:
    there = survey(
        *(node(n, log(member, [(2, 20)], voters=(1,), removed=(7,))) for n, member in ((1, 1), (2, 7))),
        unreachable_node(3),
    )
    assert (
        accounting.find_unaccounted_voters(
            there, RecoverOptions(), members_of_configuration(there, configuration((1,)))
        )
        == ()
    )


def test_a_removed_member_with_a_known_host_is_accounted_for_despite_other_inventory_addresses() -> None:
    removing = log(1, [(2, 20)], voters=(1, 2), voters_at_end=(1,), removed=(2,))
    there = survey(node(1, removing, containers=(make_container(8, 3),)), node(2), unreachable_node(3))
    assert (
        accounting.find_unaccounted_voters(
            there, RecoverOptions(), members_of_configuration(there, configuration((1,)))
        )
        == ()
    )


def test_a_voter_with_an_unlisted_address_is_matched_to_a_host_by_name_or_by_a_misplaced_disk() -> None:
    voters = configuration((3,))
    name = voters.members[0].name
    named, other = (replace(unreachable_node(3), host=Host(each, "node3.example.com")) for each in (name, "third"))
    assert possible_voter_hosts(survey(named, unreachable_node(4)), voters) == {name}
    elsewhere = (make_container(2, 3),)
    for holder, homes in (
        (node(2, log(3, [(2, 20)]), containers=elsewhere), {"third"}),
        (node(2, log(2, [(2, 20)]), containers=elsewhere), set()),  # its disk is not at hand: it is asked for by its id
        (node(2, log(3, [(2, 20)])), set()),  # nothing says that this is not its host
    ):
        assert possible_voter_hosts(survey(holder, other), voters) == homes
