"""Who must be accounted for: hosts that are silent, and may have been members that nobody can place."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.members import members_of, voter_hosts
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.rules.reachability import unresponsive_finding
from fleetrecover.facts import NodeFacts, Problem
from fleetrecover.model import Host
from fleetrecover.survivor import accounting
from fleetrecover.survivor.evidence import candidates_of, may_be_electing
from tests.diagnosis.builders import off
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, node, status, survey


def test_a_learner_was_never_one_who_could_serve_by_itself() -> None:
    there = survey(node(1, log(1, [(2, 20)], voters=(1, 2), learners=(3,))), node(2), off(3))
    assert accounting._former_voters(there) == {"etcd1", "etcd2"}


@pytest.mark.parametrize("address", ["10.0.0.3", "node3.example.com"])
def test_a_disk_on_another_host_tells_not_that_its_own_host_runs_nothing(address: str) -> None:
    """The disks were exchanged, and the silent host serves alone on the other one, by its force flag."""
    holder = node(2, log(3, [(2, 20)]), containers=(make_container(2, 3),))
    silent = replace(off(3), host=Host("third", address))
    spare = replace(off(4), host=Host("spare", "10.0.0.4"))
    found = accounting._former_voters(survey(node(1, log(1, [(2, 20)])), holder, silent, spare))
    assert ("third" in found, "spare" in found) == (True, address != "10.0.0.3")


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
def test_removed_members_may_live_where_nobody_answers(removed: tuple[int, ...], second: Any, others: bool) -> None:
    first = node(1, log(1, [(2, 20)], voters=(1,), removed=removed))
    assert accounting._others_removed(survey(first, node(2, second), off(3))) is others


def test_a_copy_on_another_members_host_tells_not_where_it_lived() -> None:
    removed = log(1, [(2, 20)], voters=(1, 2), removed=(7,))
    copy = log(7, [(2, 9)], voters=(1, 2))
    assert accounting._others_removed(survey(node(1, removed), node(2, copy), off(3)))


def test_whether_members_are_known_by_the_inventorys_addresses() -> None:
    """Those that a container names; the inventory may have others, of another network, or not be asked at all."""
    own = make_container(1, 3)
    assert own.config is not None
    elsewhere = replace(own, config=replace(own.config, advertise_peer_urls=("https://192.168.7.1:2380",)))
    at_home = replace(own, config=replace(own.config, advertise_peer_urls=("https://10.0.0.1:2380",)))
    for containers, known in (((), True), ((elsewhere,), False), ((at_home,), True)):
        assert accounting._known_by_address(survey(node(1, containers=containers), off(2))) is known
    assert accounting._known_by_address(survey(node(1, containers=(at_home,)), node(2, containers=(elsewhere,))))


def test_nobody_answers_for_the_voters_of_what_was_begun_anew() -> None:
    empty = log(2, [(9, 4)], voters=(1, 2, 3, 4), writes=0)
    there = survey(
        node(1, log(1, [(2, 20)]), containers=(container("exited"),)), node(2, empty, containers=(container("exited"),))
    )
    known = members_of(there, configuration((1, 2, 3)))
    assert [seat.id for seat in accounting.accountable(there, RecoverOptions(), known)] == [1, 2, 3]


def test_who_runs_as_the_member_that_it_is() -> None:
    def runs(number: int, **more: Any) -> NodeFacts:
        return node(number, log(number, [(2, 20)]), **more)

    anew = node(3, None)
    there = survey(runs(1), runs(2, containers=(container("exited"),)), anew, node(4, log(9, [(2, 20)])))
    assert accounting.running_voters(there, members_of(there, configuration((1, 2, 3, 4)))) == ("etcd1",)


def test_why_an_etcd_could_not_be_asked_is_told_of_the_first() -> None:
    nodes = [node(n, log(n, [(2, 20)]), status_problem=Problem("command", f"no answer of {n}")) for n in (1, 2)]
    found = unresponsive_finding(survey(*nodes), ("etcd1", "etcd2"))
    assert found.node == "etcd1" and found.message.endswith("etcd1, etcd2 but could not be queried: no answer of 1")


# --- whose logs are evidence ---


def test_a_log_is_no_evidence_for_each_reason_alone() -> None:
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
        each.host: (each.honest, each.usable) for each in candidates_of(there, RecoverOptions(frozenset({"etcd5"})))
    }
    assert found == {
        "etcd1": (True, True),
        "etcd2": (False, True),
        "etcd3": (False, False),
        "etcd4": (False, False),
    }


def test_a_quorum_that_runs_may_be_electing() -> None:
    def three(**second: Any) -> list[NodeFacts]:
        return [node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 20)]), **second), node(3)]

    assert may_be_electing(survey(*three()))
    assert not may_be_electing(survey(*three(status=status(2, healthy=True))))
    assert not may_be_electing(survey(*three(containers=(container("exited"),))))
    # it has found its leader, and written, between the reading of its log and that of its database
    assert may_be_electing(survey(*three(db=database(9, applied=21))))
    assert not may_be_electing(survey(*three(db=database(9, applied=21), containers=(container("exited"),))))


def test_a_removed_member_whose_disk_is_at_hand_lives_on_no_silent_host() -> None:
    there = survey(
        *(node(n, log(member, [(2, 20)], voters=(1,), removed=(7,))) for n, member in ((1, 1), (2, 7))), off(3)
    )
    assert accounting.unaccounted(there, RecoverOptions(), members_of(there, configuration((1,)))) == ()


def test_nor_does_one_whose_host_is_known_though_the_inventory_has_other_addresses() -> None:
    removing = log(1, [(2, 20)], voters=(1, 2), voters_at_end=(1,), removed=(2,))
    there = survey(node(1, removing, containers=(make_container(8, 3),)), node(2), off(3))
    assert accounting.unaccounted(there, RecoverOptions(), members_of(there, configuration((1,)))) == ()


def test_where_voters_belong_whose_addresses_the_inventory_has_not() -> None:
    voters = configuration((3,))
    name = voters.members[0].name
    named, other = (replace(off(3), host=Host(each, "node3.example.com")) for each in (name, "third"))
    assert voter_hosts(survey(named, off(4)), voters) == {name}
    elsewhere = (make_container(2, 3),)
    for holder, homes in (
        (node(2, log(3, [(2, 20)]), containers=elsewhere), {"third"}),
        (node(2, log(2, [(2, 20)]), containers=elsewhere), set()),  # its disk is not at hand: it is asked for by its id
        (node(2, log(3, [(2, 20)])), set()),  # nothing says that this is not its host
    ):
        assert voter_hosts(survey(holder, other), voters) == homes
