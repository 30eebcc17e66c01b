"""Members that run on another host than their peer URL names: seen, said, and set right in an order that etcd takes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover.cluster.members import ClusterMember, members_of
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.placement import (
    MisplacedMember,
    PeerUrlChange,
    are_temporary_urls,
    can_elect,
    changes,
    displaced,
    misplaced,
    temporary_url,
)
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.diagnosis.verification import judge, whole_fleet
from fleetrecover.docker.argv import from_argv
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import Log
from fleetrecover.facts import NodeFacts, Problem, Survey
from fleetrecover.planning.plan import Plan
from fleetrecover.steps import AddMember, RemoveMember, UpdateMember
from tests.fakes import surveys
from tests.fakes.logs import configuration, log
from tests.fakes.nodes import FakeFleet, address, make_container, make_log
from tests.fakes.recovery import all_steps, assert_whole, finish, interrupted_everywhere, planned


def url(number: int) -> str:
    return f"https://{address(number)}:2380"


def swapped(nodes: int = 3, *, serving: bool = True) -> FakeFleet:
    """Two hosts have each other's data; with `serving` the cluster has found a leader all the same."""
    fleet = FakeFleet.broken(nodes)
    for node in fleet.nodes:
        node.data = make_log(node.number, nodes, 9)
    if serving:
        finish(fleet, RecoverOptions())
    fleet.swap_data("n1", "n2")
    return fleet


def seats(*numbers: int, urls: dict[int, int] | None = None) -> tuple[ClusterMember, ...]:
    """Members 1 and up on the hosts of their numbers; by `urls` a member has the URL of another number."""
    return tuple(ClusterMember(n, f"etcd-n{n}", (url((urls or {}).get(n, n)),), False, f"n{n}") for n in numbers)


def wrong(found: tuple[ClusterMember, ...], *numbers: int) -> list[MisplacedMember]:
    """Those of the seats that are to get the URL of their own number."""
    return [MisplacedMember(seat, f"n{seat.id}", ("n9",), (url(seat.id),)) for seat in found if seat.id in numbers]


def played(found: tuple[ClusterMember, ...], made: tuple[PeerUrlChange, ...]) -> dict[int, tuple[str, ...]]:
    """The URLs after the changes; none of which may be refused."""
    now = {seat.id: seat.peer_urls for seat in found}
    for change in made:
        others = {each for other, urls in now.items() if other != change.seat.id for each in urls}
        assert not others & set(change.peer_urls), "Peer URLs already exists"
        now[change.seat.id] = change.peer_urls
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
def test_no_change_is_one_that_etcd_refuses(urls: dict[int, int], detours: int) -> None:
    found = seats(1, 2, 3, 4, 5, urls=urls)
    made, blocked = changes(wrong(found, *urls), found)
    assert not blocked
    assert played(found, made) == {n: (url(n),) for n in (1, 2, 3, 4, 5)}
    assert sum(change.detour for change in made) == detours


def test_a_url_that_a_member_has_who_is_away_is_waited_for_unless_he_is_removed() -> None:
    found = seats(1, 2, 3, urls={1: 9, 2: 1})
    made, blocked = changes(wrong(found, 1), found)
    assert not made
    assert [(one.seat.id, other.id) for one, other in blocked] == [(1, 2)]
    made, blocked = changes(wrong(found, 1), found, removed={2})
    assert ([change.peer_urls for change in made], blocked) == ([(url(1),)], ())
    assert changes(wrong(found, 1), found, removed={1}) == ((), ()), "it is gone itself"


def test_an_exchange_that_was_interrupted_is_finished() -> None:
    """The detour is a URL of the right host, but nobody's last one."""
    fleet = swapped()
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


def test_the_finding_the_check_and_the_verdict() -> None:
    seen = swapped().survey()
    found = diagnose(seen, RecoverOptions())
    assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)
    assert [finding.node for finding in found.findings if finding.code == "wrong-host"] == ["n1", "n2"]
    [check] = [check for check in judge(seen, None, whole_fleet(seen)).checks if check.name == "members in place"]
    assert not check.ok
    right = FakeFleet.broken(3)
    finish(right, RecoverOptions())
    [check] = [
        c for c in judge(right.survey(), None, whole_fleet(right.survey())).checks if c.name == "members in place"
    ]
    assert check.ok


@pytest.mark.parametrize(("nodes", "serving"), [(3, True), (5, True), (3, False), (5, False)])
def test_it_is_set_right_whatever_interrupts_it(nodes: int, serving: bool) -> None:
    fleet = swapped(nodes, serving=serving)
    assert interrupted_everywhere(fleet.copy(), RecoverOptions()) > 3
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())
    assert {member.id: member.peer_urls for member in fleet.live if member.id <= 2} == {1: (url(2),), 2: (url(1),)}


@pytest.mark.long
def test_two_that_do_not_hear_each_other_are_not_waited_for() -> None:
    """The third disk is lost: both have sound data, and could be started for ever without electing a leader."""
    fleet = swapped(serving=False)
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
def test_a_survivor_whose_address_was_changed_gets_its_own_before_anybody_is_added() -> None:
    """Nobody has the old one; while others are members it may be another way to the host, alone it is what joiners are told."""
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


def test_who_names_no_peer_url_in_its_command_is_given_one_by_hand() -> None:
    """Nobody can tell then which URLs it is to have."""
    fleet = swapped()
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, config=None)
    advice = {f.node: f.advice for f in diagnose(fleet.survey(), RecoverOptions()).findings if f.code == "wrong-host"}
    assert "member update 2 --peer-urls=" in advice["n1"]
    assert advice["n2"] == "`fleetrecover recover` updates the peer URL to this host"


def test_an_address_that_nobody_has_is_another_one_of_its_host_while_it_serves_beside_others() -> None:
    """Else its own command says where it is: the host may have a new address. One that says nothing is left as it is."""
    seat = ClusterMember(1, "etcd1", ("https://10.9.9.9:2380",), False, "etcd1")
    told, mute = (
        surveys.node(1, log(1, [(2, 9)]), containers=(each,)) for each in (make_container(1, 3), surveys.container())
    )
    serves = replace(told, status=surveys.status(1, healthy=True))
    assert misplaced(surveys.survey(serves), (seat,)) == misplaced(surveys.survey(told), (seat,), sure=True) == ()
    assert misplaced(surveys.survey(told), (seat,)) == misplaced(surveys.survey(serves), (seat,), sole=("etcd1",))
    [one] = misplaced(surveys.survey(told), (seat,), sole=("etcd1",))
    assert (one.host, one.named, one.wanted) == ("etcd1", ("10.9.9.9",), (url(1),))
    assert misplaced(surveys.survey(mute), (seat,), sole=("etcd1",)) == ()
    assert misplaced(surveys.survey(told), (replace(seat, peer_urls=()),), sole=("etcd1",)) == ()


@pytest.mark.parametrize(("serves", "gone"), [(True, (9,)), (False, ())])
def test_a_member_runs_nowhere_only_where_others_serve_at_all_its_urls(serves: bool, gone: tuple[int, ...]) -> None:
    lost = ClusterMember(9, "", ("https://10.0.0.1:2380", "https://10.0.0.2:2380"), False, None)
    there = [surveys.node(n, log(n, [(2, 9)]), status=surveys.status(n, healthy=n == 1 or serves)) for n in (1, 2)]
    found = displaced(surveys.survey(*there), (*seats(1, 2), lost))
    assert tuple(seat.id for seat in found) == gone


def known(seen: Survey) -> tuple[ClusterMember, ...]:
    return diagnose(seen, RecoverOptions()).seats


def test_one_url_of_several_tells_of_an_interrupted_exchange() -> None:
    assert are_temporary_urls(("https://10.0.0.1:2380", "https://10.0.1.1:02380"))
    assert not are_temporary_urls(("https://10.0.0.1:2380", "https://10.0.1.1:2380"))


def test_who_can_elect() -> None:
    """Two of five are exchanged: with two that are right they are enough, with one it depends on whose log is longer."""
    fleet = swapped(5, serving=False)
    seen = fleet.survey()
    found = known(seen)
    assert [(one.host, one.named) for one in misplaced(seen, found)] == [("n1", ("n2",)), ("n2", ("n1",))]
    assert can_elect(seen, found, ("n1", "n3", "n4"))
    assert can_elect(seen, found, ("n3", "n4", "n5"))
    assert not can_elect(seen, found, ("n3", "n4"))
    assert can_elect(seen, [replace(seat, learner=seat.id > 3) for seat in found], ("n1", "n3")), "two of three voters"
    # a leader that is where it belongs hears all, but must have a log that they vote for
    assert can_elect(seen, found, ("n1", "n2", "n3"))
    third = fleet.node("n3")
    third.data = make_log(3, 5, 8)
    assert not can_elect(fleet.survey(), found, ("n1", "n2", "n3"))
    assert can_elect(fleet.survey(), found, ("n1", "n3", "n4"))


def test_one_that_was_added_last_is_found_by_nobody_who_does_not_know_it() -> None:
    """Two of three are exchanged, and the third stands in their logs as not decided yet (world 97022429)."""
    seen = swapped(serving=False).survey()
    found = known(seen)
    assert can_elect(seen, found, ("n1", "n2", "n3"))

    def unaware(node: NodeFacts) -> NodeFacts:
        assert node.log is not None
        before = replace(node.log.configuration, voters=frozenset({1, 2}))
        return replace(node, log=replace(node.log, configuration=before)) if node.name != "n3" else node

    assert not can_elect(replace(seen, nodes=tuple(map(unaware, seen.nodes))), found, ("n1", "n2", "n3"))


def test_the_update_is_asked_of_one_that_has_quorum() -> None:
    _, plan = planned(swapped(5), RecoverOptions())
    assert isinstance(plan, Plan)
    asked = {step.leader for step in all_steps(plan) if isinstance(step, UpdateMember)}
    assert len(asked) == 1


def test_one_of_two_that_were_exchanged_is_lost_then() -> None:
    """Its host is known by its name, since at its address another member runs; removed, it leaves the URL to that one."""
    fleet = swapped(5)
    names = {1: "etcd-n2", 2: "etcd-n1"}  # as each has published itself from the host that it runs on
    fleet.live = [replace(member, name=names.get(member.id, member.name)) for member in fleet.live]
    node = fleet.node("n1")
    assert node.container is not None
    node.container, node.data = replace(node.container, state="exited"), None
    _, plan = planned(fleet, RecoverOptions())
    assert plan is not None
    assert not plan.notes
    kinds = [step for step in plan.steps if isinstance(step, RemoveMember | UpdateMember | AddMember)]
    assert [type(step) for step in kinds] == [RemoveMember, UpdateMember, AddMember]
    assert [step.member_id for step in kinds if isinstance(step, RemoveMember | UpdateMember)] == [2, 1]
    assert plan.joins == ("n1",)
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())


def test_an_address_that_is_also_the_hosts_own_is_in_place() -> None:
    """Another host has still the container with which this member ran there before it moved."""
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions())
    seen = fleet.survey()
    [first] = seen.node("n1").containers
    [second] = seen.node("n2").containers
    old = replace(first, id="old", name="etcd-old", state="exited", restart_policy="no")
    nodes = tuple(replace(n, containers=(second, old)) if n.name == "n2" else n for n in seen.nodes)
    assert misplaced(replace(seen, nodes=nodes), known(seen)) == ()


def learning(found: Log, number: int) -> Log:
    """The log of a cluster in which that member is a learner."""
    then = found.configuration
    rows = tuple(replace(member, learner=member.id == number) for member in then.members)
    then = replace(then, members=rows, voters=then.voters - {number}, learners=frozenset({number}))
    return replace(found, configuration=then, configuration_at_end=then)


@pytest.mark.parametrize("third", ["wiped", "a learner"])
@pytest.mark.parametrize("exchanged", [True, False])
def test_members_that_run_and_do_not_answer_block_unless_they_cannot_hear_each_other(
    exchanged: bool, third: str
) -> None:
    """An etcd that has started without quorum takes no client: it may be serving all the same, but not these two."""
    fleet = swapped(serving=False)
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


def test_whose_place_is_not_known_is_not_called_misplaced() -> None:
    """Nor who is found at its URL by any address of its host, nor whose data another host has."""
    there = surveys.survey(*(surveys.node(n, log(n, [(2, 9)])) for n in (1, 2)))
    second = ClusterMember(2, "etcd2", (url(1),), False, "etcd2")
    assert [one.host for one in misplaced(there, [second])] == ["etcd2"]
    for seat in (
        replace(second, host=None),
        replace(second, peer_urls=()),
        replace(second, peer_urls=(url(2),)),
        replace(second, peer_urls=(url(1), url(2))),
        replace(second, id=7),
    ):
        assert misplaced(there, [seat]) == ()


def test_an_address_that_nobody_has_counts_for_who_does_not_answer_well() -> None:
    """Where its own command says another one; where that names this one, too, it is another way there."""
    seat = ClusterMember(2, "etcd-n2", ("https://192.168.0.2:2380",), False, "etcd2")
    own = make_container(2, 3)
    assert own.config is not None
    both = replace(own, config=replace(own.config, advertise_peer_urls=(url(2), *seat.peer_urls)))
    ill = surveys.node(2, log(2, [(2, 9)]), containers=(own,))
    for there, sure, wrong in (
        (ill, False, True),
        (ill, True, False),
        (replace(ill, status=surveys.status(2, healthy=True)), False, False),
        (replace(ill, containers=(both,)), False, False),
    ):
        assert bool(misplaced(surveys.survey(surveys.node(1), there), [seat], sure=sure)) is wrong


def test_without_a_url_of_its_own_nothing_can_be_set_right() -> None:
    found = seats(1, 2, urls={1: 9})
    [one] = wrong(found, 1)
    assert changes([replace(one, wanted=())], found) == ((), ())


def test_one_that_is_on_its_detour_already_takes_no_other() -> None:
    """The URL that it is to get is another's, who is to have another one, too, and waits for it."""
    found = seats(1, 2, urls={1: 2, 2: 1})
    aside = tuple(replace(seat, peer_urls=("https://10.0.0.1:02380",)) if seat.id == 1 else seat for seat in found)
    made, blocked = changes(wrong(aside, 1, 2), aside)
    assert [change.seat.id for change in made] == [2, 1] and not blocked


@pytest.mark.parametrize("host", ["10.0.0.1", "[fd00::1]", "etcd.example.org"])
def test_a_detour_leads_to_the_same_host_and_port(host: str) -> None:
    assert temporary_url(f"https://{host}:2380") == f"https://{host}:02380"


def test_one_that_was_left_on_a_detour_to_its_own_host_is_still_to_be_set_right() -> None:
    seat = replace(seats(1)[0], peer_urls=(temporary_url(url(1)),))
    [found] = misplaced(FakeFleet.broken(1).survey(), [seat])
    assert (found.host, found.named, found.wanted) == ("n1", (address(1),), (url(1),))


def test_a_stopped_member_at_localhost_is_where_its_command_says() -> None:
    local = "http://localhost:2380"
    config = EtcdConfig.of(from_argv(["docker", "run", "etcd", "etcd", f"--initial-advertise-peer-urls={local}"]))
    one = surveys.node(1, log(1, [(2, 20)], voters=(1,)), containers=(surveys.container("exited", config=config),))
    assert misplaced(surveys.survey(one), [ClusterMember(1, "default", (local,), False, "etcd1")]) == ()


@pytest.mark.parametrize(("engine", "nowhere"), [("20.10", [1]), (None, [])])
def test_an_empty_directory_proves_nothing_where_the_engine_is_mute(engine: str | None, nowhere: list[int]) -> None:
    """Its container may have the data elsewhere."""
    seen = surveys.survey(surveys.node(1, status=surveys.status(2, healthy=True)), surveys.node(2, cli_version=engine))
    one, two = seats(1, 2)
    assert [seat.id for seat in displaced(seen, [replace(one, host=None), replace(two, host="etcd1")])] == nowhere


def test_a_member_is_not_in_its_own_way() -> None:
    found = (replace(seats(1)[0], peer_urls=(url(1), url(9))),)
    assert changes(wrong(found, 1), found) == ((PeerUrlChange(found[0], "n1", (url(1),)),), ())


def test_who_waits_for_one_that_is_blocked_is_blocked_too() -> None:
    found = seats(1, 2, 3, urls={1: 9, 2: 1, 3: 2})
    _, blocked = changes(wrong(found, 1, 2), found)
    assert {(one.seat.id, other.id) for one, other in blocked} == {(1, 2), (2, 3)}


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
def test_two_of_three_that_hear_each_other_elect(first: Log, third: Log) -> None:
    seen = surveys.survey(surveys.node(1, first), surveys.node(2), surveys.node(3, third))
    assert can_elect(seen, members_of(seen, configuration((1, 2, 3))), ["etcd1", "etcd3"])
