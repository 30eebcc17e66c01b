"""How `--dead` arguments resolve to members, and the refusal when such a host responds."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.declared_dead import dead_argument_for, find_responding_dead_hosts, resolve_dead_arguments
from fleetrecover.cluster.leaders import is_reported_leader_stopped
from fleetrecover.cluster.members import ClusterMember, members_of_configuration
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.reachability import refuse_dead_hosts_that_respond, validate_dead_and_survivor
from fleetrecover.errors import InputError, Refused
from fleetrecover.facts import LiveMember, NodeFacts, Problem, RunDir, RunManifest
from fleetrecover.model import Host
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.survivor.accounting import find_unaccounted_voters
from tests.cluster.builders import with_member_name
from tests.diagnosis.builders import healthy_survey
from tests.fakes.logs import log
from tests.fakes.surveys import container, members, node, status, survey

RUN = "r20260101T000000Z-abcd"


def away(number: int, kind: str) -> NodeFacts:
    return node(number, reachable=False, cli_version=None, problem=Problem(kind, f"etcd{number}: it said so"))


@pytest.mark.parametrize(
    ("kind", "lives"), [("unreachable", False), ("login", True), ("host-key", True), ("sudo", True)]
)
def test_only_an_unreachable_host_can_be_declared_dead(kind: str, lives: bool) -> None:
    seen, wish = survey(node(1, log(1, [(1, 3)])), away(2, kind)), RecoverOptions(frozenset({"etcd2"}))
    assert [n.name for n in find_responding_dead_hosts(seen, wish)] == (["etcd2"] if lives else [])
    assert find_responding_dead_hosts(seen, RecoverOptions()) == ()
    if lives:
        with pytest.raises(Refused, match="the login failed: it said so") as refused:
            refuse_dead_hosts_that_respond(seen, wish)
        assert "fix the login to" in (refused.value.hint or "")
    else:
        refuse_dead_hosts_that_respond(seen, wish)


@pytest.mark.parametrize(
    ("mine", "told"),
    [
        ([(1, 3), (2, 9)], "1 entry ahead of etcd2"),
        ([(1, 3), (2, 8)], "etcd1 responds to SSH;"),
        ([(1, 3), (2, 2)], "etcd1 responds to SSH;"),
        ([(1, 30)], "etcd1 responds to SSH;"),  # longer, and of an older term
        ([(1, 3), (3, 2)], "ends in term 3, etcd2's in term 2"),
    ],
)
def test_the_refusal_says_how_far_a_responding_dead_host_is_ahead(mine: list[tuple[int, int]], told: str) -> None:
    seen = survey(node(1, log(1, mine)), node(2, log(2, [(1, 3), (2, 8)])), node(3, log(3, [(1, 3)])))
    with pytest.raises(Refused) as refused:
        refuse_dead_hosts_that_respond(seen, RecoverOptions(frozenset({"etcd1"})))
    assert told in refused.value.message
    assert refused.value.hint is not None and refused.value.hint.startswith("leave --dead etcd1 out")
    assert refused.value.hint.endswith("out: etcd1's WAL then counts as evidence")


def test_the_refusal_says_if_the_dead_host_has_the_only_wal_or_is_healthy() -> None:
    only = survey(node(1, log(1, [(1, 3)])), node(2))
    with pytest.raises(Refused, match="the only readable WAL"):
        refuse_dead_hosts_that_respond(only, RecoverOptions(frozenset({"etcd1"})))
    well = survey(node(1, status=status(1, healthy=True), members=members(1, 2)), node(2))
    with pytest.raises(Refused, match="its etcd is healthy"):
        refuse_dead_hosts_that_respond(well, RecoverOptions(frozenset({"etcd1"})))
    # where it is the survivor, too, the words contradict each other, which is another error
    refuse_dead_hosts_that_respond(only, RecoverOptions(frozenset({"etcd1"}), survivor="etcd1"))


def test_a_hosts_address_counts_as_its_name() -> None:
    found = survey(node(1, log(1, [(2, 5)])), away(2, "unreachable"))
    typed = frozenset({found.node("etcd2").host.address, "10.9.9.9"})
    assert resolve_dead_arguments(found, RecoverOptions(typed)).dead == {"etcd2", "10.9.9.9"}


def test_a_dead_argument_keeps_the_member_id_that_the_run_recorded() -> None:
    """Repeating the command must not declare the replacement member of the same name dead."""
    old = log(1, [(1, 3)], voters=(1, 2, 3))
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", meant=(("three", "3"),))
    keep = RunDir(RUN, "/k", manifest, containers=True)

    def means(keep: RunDir) -> frozenset[str]:
        return resolve_dead_arguments(
            survey(node(1, old, run_dirs=(keep,)), node(2)), RecoverOptions(frozenset({"three"}))
        ).dead

    assert means(keep) == {"3"}
    assert means(replace(keep, finished=True)) == {"3"}, "it is nobody's name any more"
    assert means(replace(keep, undone=True)) == {"three"}
    assert means(replace(keep, manifest=None)) == {"three"}


def test_a_dead_argument_is_refused_once_the_members_disk_is_back() -> None:
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset", meant=(("etcd3", "3"),))
    closed = node(1, log(1, [(1, 3)]), run_dirs=(RunDir(RUN, "/k", manifest, finished=True),))
    back = replace(node(2, log(3, [(1, 9)])), host=Host("etcd2", "10.0.0.3"))
    wish = RecoverOptions(frozenset({"etcd3"}))
    assert resolve_dead_arguments(survey(closed, node(2)), wish).dead == {"3"}
    assert resolve_dead_arguments(survey(closed, back), wish).dead == {"etcd2"}
    with pytest.raises(Refused, match="etcd2 responds to SSH") as refused:
        refuse_dead_hosts_that_respond(survey(closed, back), wish)
    assert (refused.value.hint or "").startswith("leave --dead etcd3 out")


def test_a_dead_argument_resolves_from_a_host_name_member_name_or_id() -> None:
    seen = survey(node(1, log(1, [(1, 3)], voters=(1, 2, 10))), node(2))
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"etcd2"}))).dead == {"etcd2"}
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"a"}))).dead == {"a"}
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"etcd10"}))).dead == {"a"}
    once = resolve_dead_arguments(seen, RecoverOptions(frozenset({"etcd10", "nobody"})))
    assert once.dead == {"a", "nobody"}
    assert resolve_dead_arguments(seen, once) == once


def test_a_reused_member_name_means_the_newest_member() -> None:
    """The earlier member of that name is addressed by its id."""
    newest, older = log(1, [(1, 3), (2, 9)], voters=(1, 2, 9)), log(2, [(1, 3)])
    newest = with_member_name(newest, "etcd3", 9)
    now = newest.configuration
    seen = survey(node(1, newest), node(2, older))
    both = {
        dead_member.id: dead_member
        for dead_member in (*members_of_configuration(seen, now), *members_of_configuration(seen, older.configuration))
    }
    assert {member: dead_argument_for(seen, both[member]) for member in (1, 3, 9)} == {1: "etcd1", 3: "3", 9: "etcd3"}
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"etcd3"}))).dead == {"9"}


def test_the_live_leader_is_not_removed_even_if_declared_dead() -> None:
    """etcd1 is unreachable over SSH, but etcd2 and etcd3 still read through it."""
    followers = (
        node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3)) for n in (2, 3)
    )
    seen, wish = survey(away(1, "unreachable"), *followers), RecoverOptions(frozenset({"etcd1"}))
    with pytest.raises(Refused, match="member 1 is the leader of the live cluster"):
        make_plan(seen, diagnose(seen, wish), wish, run=RUN, started="2026-01-01T00:00:00Z")


def test_a_stopped_member_that_followers_still_report_as_leader_has_just_stopped() -> None:
    gone = node(1, log(1, [(2, 20)]), containers=())
    others = [node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1)) for n in (2, 3)]
    assert is_reported_leader_stopped(survey(gone, *others))
    assert not is_reported_leader_stopped(survey(replace(gone, containers=(container(),)), *others)), "it runs"
    elected = [replace(each, status=status(n, healthy=True, leader=3)) for n, each in zip((2, 3), others, strict=True)]
    assert not is_reported_leader_stopped(survey(gone, *elected))


def test_an_unreachable_voter_is_unaccounted_for_even_without_a_readable_wal() -> None:
    seen = survey(node(1), node(2), replace(node(3), reachable=False, problem=Problem("unreachable", "it is off")))
    known = [ClusterMember(n, f"etcd{n}", (), False, f"etcd{n}") for n in (1, 2, 3)]
    assert find_unaccounted_voters(seen, RecoverOptions(), known) == ("etcd3",)
    assert find_unaccounted_voters(seen, RecoverOptions(frozenset({"etcd3"})), known) == ()


def test_the_second_of_two_missing_members_of_one_name_is_called_by_its_id() -> None:
    known = [ClusterMember(n, "twin", (), False, None) for n in (7, 8)]
    assert find_unaccounted_voters(survey(node(1)), RecoverOptions(), known) == ("twin", known[1].id_label)


def test_of_two_members_with_one_name_dead_means_the_one_without_a_host() -> None:
    both = with_member_name(log(1, [(1, 3)], voters=(1, 2, 9)), "etcd7", 2, 9)
    now = both.configuration
    seen = survey(node(1, both), node(2))
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"etcd7"}))).dead == {"9"}
    by_id = {member.id: member for member in members_of_configuration(seen, now)}
    assert (dead_argument_for(seen, by_id[2]), dead_argument_for(seen, by_id[9])) == ("etcd2", "9"), (
        "the name is another one's, too"
    )
    alone = replace(seen, nodes=seen.nodes[:1])
    apart = {member.id: member for member in members_of_configuration(alone, now)}
    assert dead_argument_for(alone, apart[9]) == "9"


def test_a_member_named_like_another_host_is_declared_dead_by_its_id() -> None:
    """`--dead etcd2` would mean the host."""
    found = with_member_name(log(1, [(1, 3)], voters=(1, 9)), "etcd2", 9)
    seen = survey(node(1, found), node(2, log(5, [(1, 2)])))
    member = next(member for member in members_of_configuration(seen, found.configuration) if member.id == 9)
    assert dead_argument_for(seen, replace(member, host=None)) == "9"


def test_a_dead_name_is_resolved_from_healthy_members_and_never_from_an_empty_cluster() -> None:

    def listed(member: int) -> tuple[LiveMember, ...]:
        return tuple(replace(each, name="gone") if each.id == member else each for each in members(1, 2, 7, 8))

    ill, well = node(1, status=status(1), members=listed(7)), node(2, status=status(2, healthy=True), members=listed(8))
    assert resolve_dead_arguments(survey(ill, well), RecoverOptions(frozenset({"gone"}))).dead == {"8"}
    empty = log(1, [(1, 30)], voters=(1, 2, 7), writes=0, cluster=8)
    full = log(2, [(1, 3), (2, 9)], voters=(1, 2, 8))
    blank = node(1, empty, containers=(container("exited"),))
    assert resolve_dead_arguments(survey(blank, node(2, full)), RecoverOptions(frozenset({"etcd7", "etcd8"}))).dead == {
        "etcd7",
        "8",
    }
    assert resolve_dead_arguments(survey(node(1, full)), RecoverOptions(frozenset({"g"}))).dead == {"g"}, "no number"


def test_the_hint_drops_only_the_dead_arguments_of_hosts_that_respond() -> None:
    seen = survey(node(1, log(1, [(1, 3)])), node(2, log(2, [(1, 3)])), away(3, "unreachable"))
    with pytest.raises(Refused) as refused:
        refuse_dead_hosts_that_respond(seen, RecoverOptions(frozenset({"etcd1", "etcd3"})))
    assert (refused.value.hint or "").startswith("leave --dead etcd1 out: ")
    silent = node(2, reachable=False, cli_version=None, problem=Problem("login", "no key", "give it --user"))
    for problem, why in (
        (silent.problem, "(give it --user)"),
        (Problem("login", "no key"), "(check the SSH user and key)"),
    ):
        with pytest.raises(Refused) as refused:
            refuse_dead_hosts_that_respond(
                survey(node(1), replace(silent, problem=problem)), RecoverOptions(frozenset({"etcd2"}))
            )
        assert why in (refused.value.hint or "")


def test_the_advice_says_that_an_unreadable_disk_may_belong_to_the_missing_member() -> None:
    voters, down = (1, 3, 9), (container("exited"),)
    whole = [node(n, log(n, [(2, 9)], voters=voters), containers=down) for n in (1, 3)]
    second = node(2, containers=down)
    assert second.data is not None
    damaged = replace(second, data=replace(second.data, has_member=True))
    for there, told in (
        (
            damaged,
            "the data on etcd2 is unreadable and may belong to etcd9. If it does, or if that member's disk was overwritten",
        ),
        (second, "no host has the data of etcd9: find its disk; or, if it was overwritten"),
    ):
        found = diagnose(survey(whole[0], there, whole[1]), RecoverOptions()).cause
        assert found is not None
        assert found.advice.startswith(told) and "--dead etcd9" in found.advice


def test_of_two_hosts_with_one_member_name_dead_means_the_unreachable_one() -> None:
    seen = survey(node(1, with_member_name(log(1, [(2, 20)]), "default", 1, 2)), away(2, "unreachable"))
    assert resolve_dead_arguments(seen, RecoverOptions(frozenset({"default"}))).dead == {"etcd2"}


def test_a_member_that_has_moved_out_of_the_inventory_is_still_called_by_its_name() -> None:
    moved = LiveMember(2, "two", ("https://10.0.0.9:2380",), (), is_learner=False)
    seen = survey(node(1, with_member_name(log(1, [(2, 20)]), "two", 2), members=(*members(1), moved)), node(2))
    assert dead_argument_for(seen, ClusterMember(2, "two", moved.peer_urls, False, None)) == "two"


def test_a_member_is_not_called_by_the_name_of_a_host_that_it_is_not_on() -> None:
    assert dead_argument_for(survey(node(1), node(2)), ClusterMember(0xAB, "etcd2", (), False, None)) == "ab"


@pytest.mark.parametrize(
    ("wish", "said"),
    [
        (
            RecoverOptions(frozenset({""})),
            "--dead : there is no such host",
        ),  # a shell's empty variable is no member's name
        (RecoverOptions(survivor="etcd7"), "--survivor etcd7: there is no such host"),
        (RecoverOptions(frozenset({"etcd1"}), "etcd1"), "etcd1 cannot be both --survivor and --dead"),
    ],
)
def test_invalid_dead_and_survivor_options_are_rejected(wish: RecoverOptions, said: str) -> None:
    with pytest.raises(InputError, match=said):
        validate_dead_and_survivor(
            survey(node(1)), wish, [ClusterMember(1, "etcd1", (), False, "etcd1"), ClusterMember(9, "", (), True, None)]
        )


def test_a_wal_of_equal_length_with_a_higher_term_is_reported_as_ahead() -> None:
    seen = survey(node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 19), (3, 1)])))
    with pytest.raises(Refused, match="its WAL ends in term 3, etcd1's in term 2"):
        refuse_dead_hosts_that_respond(seen, RecoverOptions(frozenset({"etcd2"})))


def test_an_empty_dead_argument_does_not_match_a_member_without_a_name() -> None:
    """`--dead "$HOST"` passes an empty string if the variable is unset."""
    seen = survey(node(1, with_member_name(log(1, [(2, 20)], voters=(1, 9)), "", 9)))
    with pytest.raises(InputError, match="--dead : there is no such host"):
        diagnose(seen, RecoverOptions(frozenset({""})))


def test_the_refusal_promises_no_stop_of_a_healthy_member() -> None:
    with pytest.raises(Refused) as refused:
        refuse_dead_hosts_that_respond(healthy_survey(), RecoverOptions(frozenset({"n3"})))
    assert refused.value.hint == "leave --dead n3 out: n3 is a healthy member"
