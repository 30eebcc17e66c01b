"""Members that run on another host than their peer URL names, and the order of the updates that repair this."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.members import ClusterMember, members_of_configuration
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.placement import (
    MisplacedMember,
    PeerUrlChange,
    are_temporary_urls,
    can_elect_leader,
    find_displaced_members,
    find_misplaced_members,
    plan_peer_url_changes,
    temporary_peer_url,
)
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.verification import expect_all_hosts_as_members, run_verification_checks
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import Log
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import AddMember, RemoveMember, UpdateMember
from tests.cluster.builders import fleet_with_swapped_disks
from tests.fakes import surveys
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import FakeFleet, address, make_container, make_log
from tests.fakes.recovery import all_steps, assert_whole, finish, interrupted_everywhere, planned
from tests.planning.builders import plan_for_survey


def url(number: int) -> str:
    return f"https://{address(number)}:2380"


def members(*numbers: int, urls: dict[int, int] | None = None) -> tuple[ClusterMember, ...]:
    """Members 1 and up on the hosts of their numbers; by `urls` a member has the URL of another number."""
    return tuple(ClusterMember(n, f"etcd-n{n}", (url((urls or {}).get(n, n)),), False, f"n{n}") for n in numbers)


def wrong(found: tuple[ClusterMember, ...], *numbers: int) -> list[MisplacedMember]:
    """Those of the seats that are to get the URL of their own number."""
    return [
        MisplacedMember(member, f"n{member.id}", ("n9",), (url(member.id),)) for member in found if member.id in numbers
    ]


def played(found: tuple[ClusterMember, ...], made: tuple[PeerUrlChange, ...]) -> dict[int, tuple[str, ...]]:
    """The URLs after the changes; none of which may be refused."""
    now = {member.id: member.peer_urls for member in found}
    for change in made:
        others = {each for other, urls in now.items() if other != change.member.id for each in urls}
        assert not others & set(change.peer_urls), "Peer URLs already exists"
        now[change.member.id] = change.peer_urls
    return now


@pytest.mark.parametrize(
    ("urls", "detours"),
    [
        ({1: 2, 2: 1}, 1),
        ({1: 2, 2: 3, 3: 1}, 1),
        ({1: 2, 2: 1, 3: 4, 4: 3}, 2),
        ({1: 2, 2: 7}, 0),  # a chain, whose end is free
        ({1: 8}, 0),
    ],
)
def test_no_peer_url_update_collides_with_another_members_url(urls: dict[int, int], detours: int) -> None:
    found = members(1, 2, 3, 4, 5, urls=urls)
    made, blocked = plan_peer_url_changes(wrong(found, *urls), found)
    assert not blocked
    assert played(found, made) == {n: (url(n),) for n in (1, 2, 3, 4, 5)}
    assert sum(change.detour for change in made) == detours


def test_an_update_is_blocked_by_the_member_that_holds_the_url_unless_that_is_removed() -> None:
    found = members(1, 2, 3, urls={1: 9, 2: 1})
    made, blocked = plan_peer_url_changes(wrong(found, 1), found)
    assert not made
    assert [(one.member.id, other.id) for one, other in blocked] == [(1, 2)]
    made, blocked = plan_peer_url_changes(wrong(found, 1), found, removed={2})
    assert ([change.peer_urls for change in made], blocked) == ([(url(1),)], ())
    assert plan_peer_url_changes(wrong(found, 1), found, removed={1}) == ((), ()), "it is gone itself"


def test_an_interrupted_swap_of_peer_urls_is_finished() -> None:
    fleet = fleet_with_swapped_disks()
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    steps = [step for step in plan.steps if isinstance(step, UpdateMember)]
    assert [step.detour for step in steps] == [True, False, False]
    opening = [step for step in plan.steps if not isinstance(step, UpdateMember)]
    fleet.do([*opening, *steps[:2]])
    [finding] = [
        finding for finding in diagnose(fleet.survey(), RecoverOptions()).findings if finding.code == "wrong-host"
    ]
    assert (
        finding.message == "n1: an interrupted swap of peer URLs left it with the temporary URL https://10.0.0.1:02380"
    )
    _, rest = planned(fleet, RecoverOptions())
    assert rest is not None
    left = [step for step in rest.steps if isinstance(step, UpdateMember)]
    assert [(step.member_id, step.peer_urls, step.detour) for step in left] == [(2, (url(1),), False)]


def test_swapped_disks_degrade_the_cluster_and_fail_the_placement_check() -> None:
    seen = fleet_with_swapped_disks().survey()
    found = diagnose(seen, RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)
    assert [finding.node for finding in found.findings if finding.code == "wrong-host"] == ["n1", "n2"]
    [check] = [
        check
        for check in run_verification_checks(seen, None, expect_all_hosts_as_members(seen)).checks
        if check.name == "members in place"
    ]
    assert not check.ok
    right = FakeFleet.broken(3)
    finish(right, RecoverOptions())
    [check] = [
        c
        for c in run_verification_checks(right.survey(), None, expect_all_hosts_as_members(right.survey())).checks
        if c.name == "members in place"
    ]
    assert check.ok


@pytest.mark.parametrize(("nodes", "serving"), [(3, True), (5, True), (3, False), (5, False)])
def test_swapped_disks_are_repaired_after_an_interruption_at_any_step(nodes: int, serving: bool) -> None:
    fleet = fleet_with_swapped_disks(nodes, serving=serving)
    assert interrupted_everywhere(fleet.copy(), RecoverOptions()) > 3
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())
    assert {member.id: member.peer_urls for member in fleet.live if member.id <= 2} == {1: (url(2),), 2: (url(1),)}


@pytest.mark.long
def test_two_swapped_members_that_cannot_elect_a_leader_are_reset() -> None:
    """The third disk is lost, so starting the other two would never give a quorum."""
    fleet = fleet_with_swapped_disks(serving=False)
    fleet.node("n3").data = None
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert (diagnosis.remedy, plan.survivor) == (Remedy.RESET, "n1")
    kinds = [type(step) for step in plan.steps]
    assert kinds.index(UpdateMember) < kinds.index(AddMember)
    [step] = [step for step in plan.steps if isinstance(step, UpdateMember)]
    assert (step.leader, step.member_id, step.peer_urls) == ("n1", 2, (url(1),))
    assert interrupted_everywhere(fleet, RecoverOptions()) > 10


@pytest.mark.long
def test_a_survivor_with_a_changed_address_gets_its_peer_url_before_members_are_added() -> None:
    """Joining members connect to that URL, whereas in a healthy cluster it may be a second address of the host."""
    fleet = FakeFleet.broken(3, wiped=2)
    chief = fleet.node("n1")
    assert chief.data is not None
    moved = tuple(
        replace(m, peer_urls=("https://10.9.9.9:2380",)) if m.id == 1 else m for m in chief.data.configuration.members
    )
    configuration = replace(chief.data.configuration, members=moved)
    chief.data = replace(chief.data, configuration=configuration, configuration_at_end=configuration)
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert [(step.peer_urls, step.detour) for step in plan.steps if isinstance(step, UpdateMember)] == [
        ((url(1),), False)
    ]
    assert interrupted_everywhere(fleet, RecoverOptions()) > 10
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    fleet.live[0] = replace(fleet.live[0], peer_urls=("https://10.9.9.9:2380",))
    assert diagnose(fleet.survey(), RecoverOptions()).verdict is Verdict.HEALTHY


def test_a_member_that_advertises_no_peer_url_must_be_updated_by_hand() -> None:
    fleet = fleet_with_swapped_disks()
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, config=None)
    advice = {f.node: f.advice for f in diagnose(fleet.survey(), RecoverOptions()).findings if f.code == "wrong-host"}
    assert "member update 2 --peer-urls=" in advice["n1"]
    assert advice["n2"] == "`fleetrecover recover` updates the peer URL to this host"


def test_an_unknown_peer_address_is_accepted_while_the_member_is_healthy_beside_others() -> None:
    """Otherwise the advertised URL replaces it, and a member that advertises none is left alone."""
    member = ClusterMember(1, "etcd1", ("https://10.9.9.9:2380",), False, "etcd1")
    told, mute = (
        surveys.node(1, log(1, [(2, 9)]), containers=(each,)) for each in (make_container(1, 3), surveys.container())
    )
    serves = replace(told, status=surveys.status(1, healthy=True))
    assert (
        find_misplaced_members(surveys.survey(serves), (member,))
        == find_misplaced_members(surveys.survey(told), (member,), sure=True)
        == ()
    )
    assert find_misplaced_members(surveys.survey(told), (member,)) == find_misplaced_members(
        surveys.survey(serves), (member,), sole_member_hosts=("etcd1",)
    )
    [one] = find_misplaced_members(surveys.survey(told), (member,), sole_member_hosts=("etcd1",))
    assert (one.host, one.named, one.wanted) == ("etcd1", ("10.9.9.9",), (url(1),))
    assert find_misplaced_members(surveys.survey(mute), (member,), sole_member_hosts=("etcd1",)) == ()
    assert (
        find_misplaced_members(surveys.survey(told), (replace(member, peer_urls=()),), sole_member_hosts=("etcd1",))
        == ()
    )


@pytest.mark.parametrize(("serves", "gone"), [(True, (9,)), (False, ())])
def test_a_member_is_displaced_only_if_healthy_members_run_at_all_its_urls(serves: bool, gone: tuple[int, ...]) -> None:
    lost = ClusterMember(9, "", ("https://10.0.0.1:2380", "https://10.0.0.2:2380"), False, None)
    there = [surveys.node(n, log(n, [(2, 9)]), status=surveys.status(n, healthy=n == 1 or serves)) for n in (1, 2)]
    found = find_displaced_members(surveys.survey(*there), (*members(1, 2), lost))
    assert tuple(member.id for member in found) == gone


def known(seen: Survey) -> tuple[ClusterMember, ...]:
    return diagnose(seen, RecoverOptions()).members


def test_one_temporary_url_among_several_marks_an_interrupted_swap() -> None:
    assert are_temporary_urls(("https://10.0.0.1:2380", "https://10.0.1.1:02380"))
    assert not are_temporary_urls(("https://10.0.0.1:2380", "https://10.0.1.1:2380"))


def test_a_quorum_with_swapped_members_can_elect_only_an_up_to_date_member_on_its_own_host() -> None:
    fleet = fleet_with_swapped_disks(5, serving=False)
    seen = fleet.survey()
    found = known(seen)
    assert [(one.host, one.named) for one in find_misplaced_members(seen, found)] == [("n1", ("n2",)), ("n2", ("n1",))]
    assert can_elect_leader(seen, found, ("n1", "n3", "n4"))
    assert can_elect_leader(seen, found, ("n3", "n4", "n5"))
    assert not can_elect_leader(seen, found, ("n3", "n4"))
    assert can_elect_leader(seen, [replace(member, learner=member.id > 3) for member in found], ("n1", "n3")), (
        "two of three voters"
    )
    # a leader that is where it belongs hears all, but must have a log that they vote for
    assert can_elect_leader(seen, found, ("n1", "n2", "n3"))
    third = fleet.node("n3")
    third.data = make_log(3, 5, 8)
    assert not can_elect_leader(fleet.survey(), found, ("n1", "n2", "n3"))
    assert can_elect_leader(fleet.survey(), found, ("n1", "n3", "n4"))


def test_swapped_members_cannot_elect_a_voter_whose_addition_they_have_not_committed() -> None:
    seen = fleet_with_swapped_disks(serving=False).survey()
    found = known(seen)
    assert can_elect_leader(seen, found, ("n1", "n2", "n3"))

    def unaware(node: NodeFacts) -> NodeFacts:
        assert node.log is not None
        before = replace(node.log.configuration, voters=frozenset({1, 2}))
        return replace(node, log=replace(node.log, configuration=before)) if node.name != "n3" else node

    assert not can_elect_leader(replace(seen, nodes=tuple(map(unaware, seen.nodes))), found, ("n1", "n2", "n3"))


def test_all_peer_url_updates_go_through_one_member() -> None:
    _, plan = planned(fleet_with_swapped_disks(5), RecoverOptions())
    assert isinstance(plan, Plan)
    asked = {step.leader for step in all_steps(plan) if isinstance(step, UpdateMember)}
    assert len(asked) == 1


def test_a_wiped_one_of_two_swapped_members_is_removed_before_the_other_takes_its_url() -> None:
    """Its host is found by name, because another member runs at its address."""
    fleet = fleet_with_swapped_disks(5)
    names = {1: "etcd-n2", 2: "etcd-n1"}  # as each has published itself from the host that it runs on
    fleet.live = [replace(member, name=names.get(member.id, member.name)) for member in fleet.live]
    node = fleet.node("n1")
    assert node.container is not None
    node.container, node.data = replace(node.container, state="exited"), None
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert plan.notes == ("a database that outgrows its quota on n1 is defragmented",)
    kinds = [step for step in plan.steps if isinstance(step, RemoveMember | UpdateMember | AddMember)]
    assert [type(step) for step in kinds] == [RemoveMember, UpdateMember, AddMember]
    assert [step.member_id for step in kinds if isinstance(step, RemoveMember | UpdateMember)] == [2, 1]
    assert plan.joins == ("n1",)
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())


def test_a_member_is_in_place_even_if_another_hosts_old_container_has_its_address() -> None:
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    seen = fleet.survey()
    [first] = seen.node("n1").containers
    [second] = seen.node("n2").containers
    old = replace(first, id="old", name="etcd-old", state="exited", restart_policy="no")
    nodes = tuple(replace(n, containers=(second, old)) if n.name == "n2" else n for n in seen.nodes)
    assert find_misplaced_members(replace(seen, nodes=nodes), known(seen)) == ()


def learning(found: Log, number: int) -> Log:
    """The log of a cluster in which that member is a learner."""
    then = found.configuration
    rows = tuple(replace(member, learner=member.id == number) for member in then.members)
    then = replace(then, members=rows, voters=then.voters - {number}, learners=frozenset({number}))
    return replace(found, configuration=then, configuration_at_end=then)


@pytest.mark.parametrize("third", ["wiped", "a learner"])
@pytest.mark.parametrize("exchanged", [True, False])
def test_running_members_without_a_status_block_unless_they_cannot_reach_each_other(
    exchanged: bool, third: str
) -> None:
    """Members that cannot be queried may have a quorum, but two with swapped disks cannot."""
    fleet = fleet_with_swapped_disks(serving=False)
    if not exchanged:
        fleet.swap_data("n1", "n2")
    for node in fleet.nodes:
        node.data = learning(node.data, 3) if node.data is not None and third == "a learner" else node.data
    fleet.node("n3").data = None if third == "wiped" else fleet.node("n3").data
    seen = fleet.survey()
    nodes = tuple(
        replace(
            n,
            containers=tuple(replace(c, state="running") for c in n.containers),
            status_problem=Problem("command", "context deadline exceeded"),
        )
        for n in seen.nodes
    )
    found = diagnose(replace(seen, nodes=nodes), RecoverOptions())
    assert found.remedy is (Remedy.RESET if exchanged else Remedy.BLOCKED)


def test_a_member_with_an_unknown_location_is_not_misplaced() -> None:
    """Nor is a member that has one URL of its host, or whose data is not on that host."""
    there = surveys.survey(*(surveys.node(n, log(n, [(2, 9)])) for n in (1, 2)))
    second = ClusterMember(2, "etcd2", (url(1),), False, "etcd2")
    assert [one.host for one in find_misplaced_members(there, [second])] == ["etcd2"]
    for member in (
        replace(second, host=None),
        replace(second, peer_urls=()),
        replace(second, peer_urls=(url(2),)),
        replace(second, peer_urls=(url(1), url(2))),
        replace(second, id=7),
    ):
        assert find_misplaced_members(there, [member]) == ()


def test_an_unhealthy_member_at_an_unknown_address_is_misplaced() -> None:
    """An address that its own command advertises is not unknown."""
    member = ClusterMember(2, "etcd-n2", ("https://192.168.0.2:2380",), False, "etcd2")
    own = make_container(2, 3)
    assert own.config is not None
    both = replace(own, config=replace(own.config, advertise_peer_urls=(url(2), *member.peer_urls)))
    ill = surveys.node(2, log(2, [(2, 9)]), containers=(own,))
    for there, sure, wrong in (
        (ill, False, True),
        (ill, True, False),
        (replace(ill, status=surveys.status(2, healthy=True)), False, False),
        (replace(ill, containers=(both,)), False, False),
    ):
        assert bool(find_misplaced_members(surveys.survey(surveys.node(1), there), [member], sure=sure)) is wrong


def test_a_member_without_an_advertised_url_gets_no_update() -> None:
    found = members(1, 2, urls={1: 9})
    [one] = wrong(found, 1)
    assert plan_peer_url_changes([replace(one, wanted=())], found) == ((), ())


def test_a_member_on_a_temporary_url_gets_no_second_one() -> None:
    found = members(1, 2, urls={1: 2, 2: 1})
    aside = tuple(
        replace(member, peer_urls=("https://10.0.0.1:02380",)) if member.id == 1 else member for member in found
    )
    made, blocked = plan_peer_url_changes(wrong(aside, 1, 2), aside)
    assert [change.member.id for change in made] == [2, 1] and not blocked


@pytest.mark.parametrize("host", ["10.0.0.1", "[fd00::1]", "etcd.example.org"])
def test_a_temporary_url_has_the_same_host_and_port(host: str) -> None:
    assert temporary_peer_url(f"https://{host}:2380") == f"https://{host}:02380"


def test_a_member_left_on_a_temporary_url_is_still_misplaced() -> None:
    member = replace(members(1)[0], peer_urls=(temporary_peer_url(url(1)),))
    [found] = find_misplaced_members(FakeFleet.broken(1).survey(), [member])
    assert (found.host, found.named, found.wanted) == ("n1", (address(1),), (url(1),))


@pytest.mark.parametrize(
    ("listed", "advertised", "is_misplaced"),
    [
        ("localhost", "10.0.0.1", True),
        ("10.9.0.1", "10.0.0.1", True),
        ("10.5.0.1", "10.0.0.1", False),  # the host's second address
        ("etcd.example.org", "10.0.0.1", False),
        ("localhost", "localhost", False),
        ("10.9.0.1", "localhost", False),
    ],
)
def test_the_peer_url_of_a_single_member_that_serves_is_checked(listed, advertised, is_misplaced) -> None:
    flag = f"--initial-advertise-peer-urls=http://{advertised}:2380"
    config = EtcdConfig.from_spec(parse_docker_run_argv(["docker", "run", "etcd", "etcd", flag]))
    one = surveys.node(
        1,
        status=surveys.status(1, healthy=True),
        containers=(surveys.container("running", config=config),),
        addresses=("10.0.0.1", "10.5.0.1"),
    )
    member = ClusterMember(1, "default", (f"http://{listed}:2380",), False, "etcd1")
    assert bool(find_misplaced_members(surveys.survey(one), [member])) is is_misplaced


def test_a_stopped_member_that_advertises_localhost_is_not_misplaced() -> None:
    local = "http://localhost:2380"
    config = EtcdConfig.from_spec(
        parse_docker_run_argv(["docker", "run", "etcd", "etcd", f"--initial-advertise-peer-urls={local}"])
    )
    one = surveys.node(1, log(1, [(2, 20)], voters=(1,)), containers=(surveys.container("exited", config=config),))
    assert find_misplaced_members(surveys.survey(one), [ClusterMember(1, "default", (local,), False, "etcd1")]) == ()


@pytest.mark.parametrize(("engine", "nowhere"), [("20.10", [1]), (None, [])])
def test_an_empty_data_directory_proves_nothing_if_the_container_runtime_is_down(
    engine: str | None, nowhere: list[int]
) -> None:
    """Its container may have the data elsewhere."""
    seen = surveys.survey(surveys.node(1, status=surveys.status(2, healthy=True)), surveys.node(2, cli_version=engine))
    one, two = members(1, 2)
    assert [
        member.id for member in find_displaced_members(seen, [replace(one, host=None), replace(two, host="etcd1")])
    ] == nowhere


def test_a_members_own_url_does_not_block_its_update() -> None:
    found = (replace(members(1)[0], peer_urls=(url(1), url(9))),)
    assert plan_peer_url_changes(wrong(found, 1), found) == ((PeerUrlChange(found[0], "n1", (url(1),)),), ())


def test_an_update_that_waits_for_a_blocked_update_is_blocked_too() -> None:
    found = members(1, 2, 3, urls={1: 9, 2: 1, 3: 2})
    _, blocked = plan_peer_url_changes(wrong(found, 1, 2), found)
    assert {(one.member.id, other.id) for one, other in blocked} == {(1, 2), (2, 3)}


@pytest.mark.parametrize(
    ("first", "third"),
    [
        (log(2, [(2, 25)]), log(3, [(2, 20)])),
        (
            log(1, [(2, 20)], voters=(2,), voters_at_end=(1, 2, 3)),
            log(3, [(2, 20)], voters=(2,), voters_at_end=(1, 2, 3)),
        ),
    ],
    ids=["the longest log is on the wrong host", "both are at home, and neither knows the other as decided"],
)
def test_two_of_three_voters_that_reach_each_other_can_elect(first: Log, third: Log) -> None:
    seen = surveys.survey(surveys.node(1, first), surveys.node(2), surveys.node(3, third))
    assert can_elect_leader(seen, members_of_configuration(seen, configuration((1, 2, 3))), ["etcd1", "etcd3"])


def relocated(listed, listens, addresses, *, number=2, **more):
    """A member that the list has at `listed`, and whose etcd now advertises 192.168.0.N."""
    own = make_container(number, 2)
    urls = {"advertise_peer_urls": (f"https://192.168.0.{number}:2380",), "listen_peer_urls": (listens,)}
    own = replace(own, config=replace(own.config, **urls))
    node = surveys.node(number, log(number, [(2, 9)], voters=(1, 2)), containers=(own,), addresses=addresses, **more)
    return node, ClusterMember(number, f"etcd-n{number}", (listed,), False, node.name)


BOTH = ("10.0.0.2", "192.168.0.2")


@pytest.mark.parametrize(
    ("listed", "listens", "addresses", "is_misplaced"),
    [
        pytest.param(url(2), "https://192.168.0.2:2380", BOTH, True, id="nothing listens at the old address"),
        pytest.param(url(2), "https://0.0.0.0:2380", BOTH, False, id="etcd listens on every address"),
        pytest.param(url(2), url(2), BOTH, False, id="etcd still listens there"),
        pytest.param(url(2), "https://192.168.0.2:2380", BOTH[1:], False, id="a NAT may forward it"),
        pytest.param(url(2), "https://192.168.0.2:2380", (), False, id="the addresses are unknown"),
        pytest.param("http://192.168.0.2:2380", "https://0.0.0.0:2380", (), True, id="TLS was switched on"),
        pytest.param("https://192.168.0.2:7001", "https://0.0.0.0:2380", (), True, id="the port has changed"),
        pytest.param("https://192.168.0.2:7001", "https://0.0.0.0:7001", (), False, id="the old port is served"),
    ],
)
def test_a_url_of_the_right_host_is_wrong_only_if_etcd_does_not_listen_there(listed, listens, addresses, is_misplaced):
    node, member = relocated(listed, listens, addresses)
    assert bool(find_misplaced_members(surveys.survey(surveys.node(1), node), [member])) is is_misplaced


def test_a_sole_survivor_gets_the_url_that_it_listens_on_and_a_healthy_member_is_left_alone():
    node, member = relocated(url(2), "https://192.168.0.2:2380", BOTH, status=surveys.status(2, healthy=True))
    assert find_misplaced_members(surveys.survey(node), [member]) == ()
    [found] = find_misplaced_members(
        surveys.survey(replace(node, addresses=())), [member], sole_member_hosts=("etcd2",)
    )
    assert found.wanted == ("https://192.168.0.2:2380",)


def test_members_that_all_listen_elsewhere_are_named_and_rebuilt_with_the_advertised_urls():
    fleet = FakeFleet.broken(2)
    nodes = []
    for number, node in enumerate(fleet.survey().nodes, 1):
        moved, __ = relocated("", f"https://192.168.0.{number}:2380", (), number=number)
        own = replace(node.containers[0], config=moved.containers[0].config)
        nodes.append(replace(node, containers=(own,), addresses=(address(number),)))
    seen = replace(fleet.survey(), nodes=tuple(nodes))
    found = diagnose(seen, RecoverOptions())
    assert found.remedy is Remedy.RESET
    named = [each.message for each in found.findings if each.code == "wrong-host"]
    assert named[0].startswith(f"n1 advertises https://192.168.0.1:2380, but the member list has {url(1)}")
    plan = plan_for_survey(seen)
    assert any(f"n2 at https://192.168.0.2:2380, not {url(2)}" in note for note in plan.notes)
    [update] = plan.find_stage("place").steps
    assert update.peer_urls == ("https://192.168.0.1:2380",)
