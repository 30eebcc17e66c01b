"""Removed members that return with their old data."""

from dataclasses import replace

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.removed_members import (
    ReturnedMember,
    find_returned_members,
    find_split_brain_sides,
    hosts_able_to_form_old_quorum,
    runs_or_autostarts_etcd,
)
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.verification import Expectation, highest_retained_revision, run_verification_checks
from fleetrecover.facts import NodeFacts, Survey
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.fakes.nodes import CLUSTER, FakeFleet, make_log
from tests.fakes.recovery import finish
from tests.fakes.surveys import members, status, survey


def with_old_ones(count: int) -> FakeFleet:
    """A cluster that was recovered without its last `count` hosts, and then these hosts are there again, as they were."""
    fleet = FakeFleet.broken(3, dead=count)
    finish(fleet, RecoverOptions(dead=frozenset(node.name for node in fleet.nodes if not node.accessible)))
    for node in fleet.nodes[3 - count :]:
        node.accessible, node.data = True, make_log(node.number, 3, 20 - node.number)
    return fleet


def test_a_returned_member_is_a_warning_and_is_added_as_a_new_member() -> None:
    fleet = with_old_ones(1)
    fleet.live = [replace(m, id=m.id + 50) if m.id == 3 else m for m in fleet.live if m.id != 3]
    found = diagnose(fleet.survey(), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)
    [finding] = [f for f in found.findings if f.code == "returned-member"]
    assert (finding.node, finding.severity) == ("n3", Severity.WARNING)
    finish(fleet, RecoverOptions())
    assert {m.peer_urls for m in fleet.live} == {(f"https://10.0.0.{n}:2380",) for n in (1, 2, 3)}
    assert 3 not in {m.id for m in fleet.live}


def test_two_returned_members_that_could_form_the_old_quorum_are_an_error() -> None:
    found = diagnose(with_old_ones(2).survey(), RecoverOptions())
    loud = [f for f in found.findings if f.code == "returned-member"]
    assert [f.severity for f in loud] == [Severity.ERROR, Severity.ERROR]
    assert "n2, n3 could form the OLD quorum" in loud[0].message
    checked = {
        c.name: c for c in run_verification_checks(with_old_ones(2).survey(), None, Expectation(("n1",), {})).checks
    }
    assert not checked["no returned member"].ok
    assert "OLD quorum" in checked["no returned member"].detail


def test_a_member_counts_as_returned_only_to_a_cluster_with_a_healthy_member() -> None:
    back = surveys.node(3, log(7, [(2, 9)], cluster=5))
    for healthy, hosts in ((False, []), (True, ["etcd3"])):
        other = replace(status(2, healthy=healthy), cluster_id=5)
        seen = survey(surveys.node(1, status=status(1, healthy=True)), surveys.node(2, status=other), back)
        assert [found.node for found in find_returned_members(seen, frozenset({1, 2}), frozenset())] == hosts


def test_a_host_declared_dead_or_without_installed_data_is_not_a_returned_member() -> None:
    back = surveys.node(3, log(7, [(2, 9)]))
    assert back.data is not None
    aside = replace(back, data=replace(back.data, has_member=False))
    for node, dead, count in (
        (back, frozenset[str](), 1),
        (back, frozenset({"etcd3"}), 0),
        (aside, frozenset[str](), 0),
    ):
        seen = survey(surveys.node(1, status=status(1, healthy=True)), node)
        assert len(find_returned_members(seen, frozenset({1}), dead)) == count


def test_only_startable_members_that_list_each_other_form_an_old_quorum() -> None:
    three, alone = frozenset({1, 2, 3}), frozenset({7, 8})
    first, second = ReturnedMember("etcd1", 1, three, True), ReturnedMember("etcd2", 2, three, True)
    stranger = ReturnedMember("etcd3", 7, alone, True)
    assert hosts_able_to_form_old_quorum([first, stranger, second]) == ("etcd1", "etcd2")
    assert hosts_able_to_form_old_quorum([first, stranger]) == ()
    assert hosts_able_to_form_old_quorum([first, replace(second, armed=False)]) == ()
    five = frozenset({1, 2, 3, 4, 5})
    idle = ReturnedMember("etcd4", 4, three, False)
    assert (
        hosts_able_to_form_old_quorum([idle, replace(first, electorate=five), replace(second, electorate=five)]) == ()
    )


def test_member_lists_that_differ_during_a_membership_change_are_no_split_brain() -> None:
    """A split brain needs a healthy member that is missing from the others' lists."""
    well = [surveys.node(n, status=status(n, healthy=True), members=members(1, 2, 3)) for n in (1, 2)]
    assert find_split_brain_sides(survey(*well)) == ()
    assert find_split_brain_sides(survey(well[0], replace(well[1], members=members(1, 2, 3, 4)))) == ()
    other = replace(well[1], members=members(2, 4))
    assert find_split_brain_sides(survey(well[0], other)) == (("etcd1",), ("etcd2",))
    assert find_split_brain_sides(survey(well[0], replace(other, status=status(2)))) == (), (
        "it has a list of a moment before"
    )
    assert find_split_brain_sides(survey(other)) == (("etcd2",),)[:0], "one list alone contradicts nobody"
    assert find_split_brain_sides(survey(replace(well[0], members=members(2, 3)))) == (), (
        "one that was removed has heard of it"
    )


def beside(back: NodeFacts) -> Survey:
    """Two members of a restored cluster serve, and a third host comes back with the data of the one before."""
    new = [
        surveys.node(
            n,
            log(n + 10, [(2, 9)], cluster=5, voters=(11, 12)),
            status=replace(status(n + 10, healthy=True, leader=11), cluster_id=5),
            members=members(11, 12),
        )
        for n in (1, 2)
    ]
    return survey(*new, back)


def test_a_host_of_the_cluster_before_a_restore_is_discarded_by_naming_a_healthy_survivor() -> None:
    """It blocks until then, because it may have writes that the snapshot lacked."""
    seen = beside(surveys.node(3, log(3, [(2, 23)]), db=surveys.database(20, applied=23)))
    asked = diagnose(seen, RecoverOptions())
    assert asked.cause is not None and (asked.remedy, asked.cause.code) == (Remedy.BLOCKED, "two-clusters")
    assert "to recover from etcd1, etcd2: `fleetrecover recover --survivor etcd1`" in asked.cause.advice
    named = RecoverOptions(survivor="etcd1")
    found = diagnose(seen, named)
    assert found.remedy is Remedy.REPAIR
    best = highest_retained_revision(seen, found, named)
    assert best is not None and best.revision == 10, "the revisions of what was given up are no measure for what serves"


def test_the_advice_to_recover_from_one_of_three_clusters_covers_both_others() -> None:
    third, fourth = (surveys.node(n, log(n, [(2, 23)], cluster=c), containers=()) for n, c in ((3, 9), (4, 8)))
    seen = beside(third)
    asked = diagnose(survey(*seen.nodes, fourth), RecoverOptions()).cause
    assert asked is not None
    back = asked.advice.partition("to recover from etcd3: ")[2].partition("; to recover from etcd4: ")[0]
    assert all(f"10.0.0.{n}" in back for n in (1, 2, 4)) and "10.0.0.3" not in back


def test_a_node_of_another_cluster_that_reports_a_leader_blocks_despite_survivor() -> None:
    led = replace(status(3, leader=2), cluster_id=9)
    back = surveys.node(3, log(3, [(2, 23)]), status=led)
    assert diagnose(beside(back), RecoverOptions(survivor="etcd1")).remedy is Remedy.BLOCKED


def test_a_container_without_a_network_cannot_return() -> None:
    for network, starts in (("none", False), ("host", True)):
        one = surveys.node(1, containers=(surveys.container("exited", network=network),))
        assert runs_or_autostarts_etcd(one) is starts
        idle = surveys.container("exited", id="i", name="idle", restart_policy="no")
        two = replace(one, containers=(*one.containers, idle))
        assert runs_or_autostarts_etcd(two) is starts


def test_stopped_returned_members_without_a_restart_policy_are_only_a_warning() -> None:
    fleet = with_old_ones(2)
    for node in fleet.nodes[1:]:
        assert node.container is not None
        node.container = replace(node.container, restart_policy="no", state="exited")
    found = diagnose(fleet.survey(), RecoverOptions())
    assert {f.severity for f in found.findings if f.code == "returned-member"} == {Severity.WARNING}


def test_two_healthy_sides_are_a_split_brain_and_block() -> None:
    fleet = with_old_ones(2)
    survey = fleet.survey()
    status = survey.nodes[0].status
    members = survey.nodes[0].members
    assert status is not None and members is not None
    old = tuple(replace(members[0], id=n, name=f"etcd-n{n}") for n in (1, 2, 3))
    nodes = [survey.nodes[0]] + [
        replace(n, status=replace(status, member_id=i, cluster_id=CLUSTER), members=old)
        for i, n in enumerate(survey.nodes[1:], 2)
    ]
    found = diagnose(Survey(survey.fleet, tuple(nodes), survey.taken_at), RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.UNDETERMINED, Remedy.BLOCKED)
    assert "SPLIT BRAIN" in found.why
