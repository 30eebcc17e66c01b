"""Diverged histories: how each side is described, which is ahead, and which nodes are ahead of the live cluster."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover.cluster.histories import (
    FOLLOWER_SLACK,
    History,
    best_history,
    find_nodes_ahead_of_cluster,
    group_nodes_by_history,
    hosts_discarded_for_survivor,
    is_empty_but_diverged,
    positions_of_nodes_maybe_ahead,
)
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.cluster.replica import (
    By,
    Replica,
    find_rebootstrapped_hosts,
    have_diverged,
)
from fleetrecover.diagnosis.data_advice import conflict_advice, format_stop_and_move_command
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.rules.histories import (
    ahead_of_cluster_finding,
    diverged_histories_finding,
    several_clusters_finding,
)
from fleetrecover.etcd.log import Log, V2Left
from fleetrecover.facts import NodeFacts, Proof, Restored, RunDir, RunManifest
from tests.cluster.builders import FORK_PROOF, NEW_TERM, finished_run_dir
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey

RUN = "r20260101T000000Z-abcd"
DOWN = (container("exited"),)


def written(number: int, count: int, *, commit: int | None = None, term: int = 2) -> Log:
    """The log of one of three members, with so many writes of clients."""
    return log(number, [(1, 3), (term, count)], commit=commit, writes=count)


def serves(number: int, *, commit: int = 20, log: Log | None = None) -> NodeFacts:
    said = status(number, healthy=True, leader=1, commit=commit)
    return node(number, log, status=said, members=members(1, 2, 3))


def test_a_running_node_with_a_longer_wal_is_ahead_unless_it_is_a_member() -> None:
    there = [serves(n, commit=20) for n in (1, 2)]
    for number, more in ((3, False), (4, True)):
        found = survey(*there, node(number, log(number, [(2, 25)]), status=status(number, leader=1)))
        assert bool(find_nodes_ahead_of_cluster(found)) is more


# --- what is told of a side ---


def test_a_side_has_the_highest_position_of_its_nodes() -> None:
    poor, rich = node(1, written(1, 4), db=database(5)), node(2, written(2, 9), db=database(9))
    for nodes in ((poor, rich), (rich, poor)):
        side = History(nodes)
        assert (side.highest_revision, side.last_log_index, side.commit_index, side.client_write_count) == (
            9,
            12,
            12,
            9,
        )
        assert not side.is_empty and not side.is_revision_exact
    assert (
        History((node(1),)).last_log_index,
        History((node(1),)).commit_index,
        History((node(1),)).highest_revision,
    ) == (0, 0, None)


def test_a_sides_creation_time_is_that_of_its_oldest_wal_on_the_local_clock() -> None:
    nodes = node(1, made=200.0, clock_offset=None), node(2, made=190.0, clock_offset=-50.0), node(3)
    assert History(nodes).wal_created_at == 200.0
    assert History((node(3),)).wal_created_at is None


def test_of_two_equal_sides_neither_is_ahead() -> None:
    one, other = History((node(1, written(1, 5)),)), History((node(2, written(2, 5)),))
    assert best_history((one, other)) is None
    assert best_history((one,)) is one
    more = History((node(2, written(2, 6)),))
    assert best_history((one, more)) is more
    # the revisions decide only where both are known, and an empty side is never ahead
    told = History((node(1, written(1, 5), db=database(90)),))
    assert best_history((told, more)) is more
    assert best_history((told, History((node(2, written(2, 6), db=database(9)),)))) is told
    blank = History((node(3, log(3, [(1, 3), (2, 40)], writes=0)),))
    assert best_history((one, blank)) is one


# --- who is beyond what serves ---


def test_an_unhealthy_running_member_that_seems_ahead_is_probed_again() -> None:
    ill = node(3, written(3, 30), db=database(5))
    assert positions_of_nodes_maybe_ahead(survey(serves(1), ill)) == {"etcd3": (33, 5)}
    assert positions_of_nodes_maybe_ahead(survey(serves(1), replace(ill, db=database(11), log=written(3, 5)))) == {
        "etcd3": (8, 11)
    }
    assert positions_of_nodes_maybe_ahead(survey(serves(1), replace(ill, log=written(3, 17), db=database(10)))) == {}, (
        "level is not ahead"
    )
    assert positions_of_nodes_maybe_ahead(survey(serves(1), replace(ill, containers=DOWN))) == {}, (
        "what is at rest does not move"
    )
    assert (
        positions_of_nodes_maybe_ahead(survey(serves(1), replace(ill, log=log(3, [(1, 3), (2, 30)], cluster=8)))) == {}
    ), "another cluster"
    assert positions_of_nodes_maybe_ahead(survey(node(1), ill)) == {}, "nothing serves"


def test_a_running_follower_is_ahead_only_beyond_the_slack() -> None:
    full = serves(1, log=written(1, 17))
    assert find_nodes_ahead_of_cluster(survey(full, node(3, written(3, 40)))) == ()
    assert [n.name for n in find_nodes_ahead_of_cluster(survey(full, node(3, written(3, 40), containers=DOWN)))] == [
        "etcd3"
    ]
    assert [n.name for n in find_nodes_ahead_of_cluster(survey(full, node(3, written(3, 20 + FOLLOWER_SLACK))))] == [
        "etcd3"
    ]
    assert [
        n.name
        for n in find_nodes_ahead_of_cluster(survey(full, node(3, written(3, 4), db=database(11), containers=DOWN)))
    ] == ["etcd3"]


def test_a_member_with_writes_is_ahead_of_an_empty_live_cluster() -> None:
    empty = log(1, [(1, 3), (2, 17)], writes=0)
    live = replace(serves(1, log=empty), status=replace(status(1, healthy=True, leader=1), revision=1))
    assert [n.name for n in find_nodes_ahead_of_cluster(survey(live, node(3, written(3, 40))))] == ["etcd3"]
    assert find_nodes_ahead_of_cluster(survey(live, node(3, log(3, [(1, 3), (2, 40)], writes=0)))) == ()


def test_a_wal_that_diverges_from_one_healthy_member_is_ahead() -> None:
    other = node(3, log(3, [(1, 3), (3, 5)]), containers=DOWN)
    full = serves(1, log=written(1, 17))
    assert [n.name for n in find_nodes_ahead_of_cluster(survey(full, serves(2), other))] == ["etcd3"]


# --- what leads out ---


@pytest.mark.parametrize("part", ["original", "partial", "work", "booted", "reset"])
def test_a_reset_that_moved_data_must_be_undone_before_recovering_from_another_side(part: str) -> None:
    def advice(kind: str, *, in_place: bool = True, **parts: bool) -> str:
        manifest = RunManifest(RUN, "prod", "etcd2", "2026-01-01T00:00:00Z", kind)
        chief = node(2, log(2, [(1, 3), (3, 9)]), run_dirs=(RunDir(RUN, "/k", manifest, containers=True, **parts),))  # type: ignore[arg-type]
        assert chief.data is not None
        chief = replace(chief, data=replace(chief.data, has_member=in_place))
        sides = (History((node(1, written(1, 9)),)), History((chief,)))
        return diverged_histories_finding(survey(*sides[0].nodes, chief), sides).advice

    assert f"to recover from etcd1: `fleetrecover undo {RUN}`" in advice("reset", **{part: True})
    assert "undo" not in advice("reset"), "nothing was moved yet"
    assert "undo" not in advice("repair", **{part: True}), "its data lies in place"
    assert "undo" not in advice("repair", in_place=False)
    kept = advice("repair", in_place=False, **{part: True})
    assert "undo" not in kept, "it would be refused: members were exchanged by vote"
    assert "to recover from etcd1: `fleetrecover recover --survivor etcd1`" in kept


def test_undo_is_not_the_first_advice_while_the_runs_survivor_is_unreachable() -> None:
    """The writes that clients made on the survivor since the run are unknown."""
    manifest = RunManifest(RUN, "prod", "etcd3", "2026-01-01T00:00:00Z", "reset")
    one = node(1, written(1, 9), run_dirs=(RunDir(RUN, "/k", manifest, containers=True, original=True),))
    assert one.data is not None
    one = replace(one, data=replace(one.data, has_member=False))
    other, away = node(2, log(2, [(1, 3), (3, 9)])), node(3, containers=(), reachable=False)
    sides = (History((one,)), History((other,)))
    wait, gone = diverged_histories_finding(survey(one, other, away), sides).advice.split(
        "; or, if it is gone for good: "
    )
    assert "bring etcd3 back" in wait and "undo" not in wait
    assert gone.startswith(f"`fleetrecover undo {RUN} --accept-loss unknown`") and "only etcd3 had" in gone
    assert f"undo {RUN}" in diverged_histories_finding(survey(one, other, node(3)), sides).advice


def test_no_undo_is_advised_for_diverged_data_on_a_host_that_joined_the_run() -> None:
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
    joined = node(2, log(2, [(1, 3), (3, 9)]), run_dirs=(RunDir(RUN, "/k", manifest, containers=True, original=True),))
    sides = (History((node(1, written(1, 9)),)), History((joined,)))
    assert "undo" not in diverged_histories_finding(survey(*sides[0].nodes, joined), sides).advice


def test_a_running_etcd_is_stopped_before_its_data_is_moved() -> None:
    seen = survey(node(1), node(2, containers=DOWN))
    runs, rests = seen.nodes
    assert format_stop_and_move_command(seen, runs, "given-up").startswith("docker stop -t 30 etcd && mv ")
    assert format_stop_and_move_command(seen, rests, "given-up").startswith("mv ")
    assert format_stop_and_move_command(seen, rests, "") == "docker stop -t 30 etcd"
    tried = replace(seen, nodes=(node(1, containers=(container(network="none"),)), rests))
    assert format_stop_and_move_command(tried, tried.nodes[0], "given-up").startswith("mv "), (
        "a quarantine is not its etcd"
    )


def test_a_follower_is_ahead_if_an_earlier_probe_already_saw_it_ahead() -> None:
    follows = survey(serves(1, log=written(1, 17)), node(3, written(3, 40)))
    assert find_nodes_ahead_of_cluster(follows) == ()
    for known, names in (((21, 0), ["etcd3"]), ((20, 10), []), ((0, 11), ["etcd3"])):
        assert [n.name for n in find_nodes_ahead_of_cluster(replace(follows, decided={"etcd3": known}))] == names


def test_a_member_level_with_the_cluster_is_not_ahead() -> None:
    level = node(3, written(3, 17), db=database(10), containers=DOWN)
    assert find_nodes_ahead_of_cluster(survey(serves(1, log=written(1, 17)), level)) == ()


def test_a_revision_is_exact_if_etcd_reports_it_or_the_wal_is_fully_applied() -> None:
    assert History((serves(1, log=written(1, 17)),)).is_revision_exact
    assert History((node(1, written(1, 17), db=database(18, applied=20)),)).is_revision_exact
    assert not History((node(1, written(1, 17), db=database(18, applied=19)),)).is_revision_exact


def test_divergence_uses_the_commit_index_that_a_running_etcd_reports() -> None:
    """The commit index in a WAL lags until the next entry is written."""
    one = node(1, log(1, [(1, 3), (3, 5)], commit=5))
    serves = node(2, log(2, [(1, 3), (2, 5)], commit=3), status=status(2, healthy=True, leader=2, commit=5))
    assert have_diverged(one, serves) and have_diverged(serves, one)
    lags = replace(serves, status=status(2, healthy=True, leader=2, commit=3))
    assert not have_diverged(one, lags)
    earlier = replace(serves, status=status(2, healthy=True, leader=2, commit=5, term=4))
    assert not have_diverged(one, earlier), "in a later term a new leader may have replaced that entry"


def test_a_side_without_a_readable_wal_is_recovered_by_restoring_its_database() -> None:
    damaged = node(3, None, db=database(14, applied=16), containers=DOWN)
    found = diagnose(survey(serves(1), serves(2), damaged), RecoverOptions()).cause
    assert found is not None
    assert "etcd3: revision at least 14, no readable WAL" in found.message
    wanted = "to recover from etcd3 (ahead): `fleetrecover snapshot restore --replace-living etcd3:/var/lib/etcd/member/snap/db`"
    assert wanted in found.advice


# --- which data is of one history ---


def resting(number: int, revision: int, applied: int, **more: Any) -> NodeFacts:
    found = database(revision, applied=applied, stable=more.pop("stable", True))
    return node(number, written(number, 17), **({"containers": DOWN, "db": found} | more))


@pytest.mark.parametrize(
    ("one", "other", "falls"),
    [
        (resting(1, 9, 10), resting(2, 8, 11), True),
        (resting(1, 9, 10), resting(2, 9, 11), False),
        (resting(1, 9, 10), resting(2, 8, 10), False),
        (resting(1, 8, 10), resting(2, 9, 11), False),
        (resting(1, 9, 10, containers=(container(),)), resting(2, 8, 11), False),
        (resting(1, 9, 10, stable=False), resting(2, 8, 11), False),
        (resting(1, 9, 10, db=None), resting(2, 8, 11), False),
        (node(1, log(1, [(1, 3)], writes=0), db=database(1, applied=3), containers=DOWN), resting(2, 1, 4), False),
        (resting(1, 9, 10), node(2, log(2, [(1, 30)], writes=0), db=database(1, applied=30), containers=DOWN), False),
    ],
    ids=["more with less", "as many", "as far", "rising", "runs", "written to", "not read", "both empty", "one empty"],
)
def test_a_lower_revision_at_a_higher_applied_index_is_a_divergence(
    one: NodeFacts, other: NodeFacts, falls: bool
) -> None:
    assert have_diverged(one, other, By.REVISION_ORDER) is have_diverged(other, one, By.REVISION_ORDER) is falls


def test_wals_diverge_only_if_a_differing_entry_is_committed() -> None:
    """The two WALs are equal up to index 6."""
    for commit, excluded in ((6, False), (7, True)):
        one = node(1, log(1, [(1, 3), (2, 6)], commit=commit))
        other = node(2, log(2, [(1, 3), (2, 3), (3, 3)], commit=commit))
        assert have_diverged(one, other) is have_diverged(other, one) is excluded


def test_an_empty_replica_is_idle_only_if_no_write_can_be_in_flight() -> None:
    blank = log(1, [(1, 3)], writes=0)
    for there, empty in (
        (node(1, blank, containers=DOWN), True),
        (node(1, blank), False),
        (node(1, blank, status=replace(status(1), revision=1)), True),
        (node(1, blank, status=replace(status(1, leader=1), revision=1)), False),
        (node(1, written(1, 4), containers=DOWN), False),
        (node(1, None, status=replace(status(1), revision=1)), False),
    ):
        assert Replica.from_node(there).is_empty_and_idle is empty
    full = node(2, log(2, [(1, 3), (2, 9)], cluster=8), containers=DOWN)
    here, without = node(1, blank, containers=DOWN), node(3, None, containers=DOWN)
    assert [*find_rebootstrapped_hosts(survey(here, full, without))] == ["etcd1"]
    assert not find_rebootstrapped_hosts(survey(here, without))
    assert not find_rebootstrapped_hosts(survey(here, node(2, written(2, 9), containers=DOWN))), (
        "it may only lag behind"
    )


def test_a_node_that_diverges_from_one_node_of_a_side_forms_another_side() -> None:
    one, behind, other = node(1, written(1, 17)), node(2, written(2, 2)), node(3, log(3, [(1, 3), (2, 2), (3, 9)]))
    assert [side.host_names for side in group_nodes_by_history(survey(one, behind, other, node(4)))] == [
        "etcd1, etcd2",
        "etcd3",
    ]


# --- two clusters ---


def test_a_healthy_survivor_discards_only_leaderless_nodes_of_another_cluster() -> None:
    here = serves(1)
    old = log(3, [(1, 30)], cluster=8)
    ill, led = (replace(status(3, leader=leader), cluster_id=8) for leader in (0, 2))
    for there, given in (
        (node(3, old, containers=DOWN), {"etcd3"}),
        (node(3, old, status=ill), {"etcd3"}),
        (node(3, old, status=led), set[str]()),
        (node(3, written(3, 4)), set[str]()),
        (node(3), set[str]()),
    ):
        assert hosts_discarded_for_survivor(survey(here, there), "etcd1") == given
    assert (
        hosts_discarded_for_survivor(survey(here, node(3, old)), "etcd3")
        == hosts_discarded_for_survivor(survey(here, node(3, old)), None)
        == set()
    )


def test_the_advice_is_to_remove_a_node_of_neither_cluster_from_the_inventory() -> None:
    seen = survey(serves(1), node(3, log(3, [(1, 30)], cluster=8), containers=DOWN))
    found = several_clusters_finding(seen, [History((each,)) for each in seen.nodes])
    assert "to recover from etcd1: `fleetrecover recover --survivor etcd1`" in found.advice
    assert found.advice.endswith("; remove any node that belongs to neither from the inventory")


def test_a_side_without_a_container_is_recovered_with_the_same_command() -> None:
    bare, other = node(1, written(1, 9), containers=()), node(2, log(2, [(1, 3), (3, 5)]))
    told = diverged_histories_finding(survey(bare, other), (History((bare,)), History((other,)))).advice
    assert "to recover from etcd1 (ahead): `fleetrecover recover --survivor etcd1`" in told


def test_a_side_is_empty_or_exact_only_if_all_its_nodes_are() -> None:
    blank, full = node(1, log(1, [(1, 3)], writes=0), db=database(1, applied=3)), node(2, written(2, 4))
    assert not History((blank, full)).is_empty and not History((blank, full)).is_revision_exact
    assert History((node(3), full)).describe().startswith("etcd3, etcd2: revision unknown, last index 7")
    assert (
        History((node(3), serves(1))).has_quorum and "no readable WAL" not in History((node(3), serves(1))).describe()
    )
    poor, rich = node(1, db=database(5)), node(2, db=database(9))
    assert History((poor, rich)).highest_revision_node is History((rich, poor)).highest_revision_node is rich


def test_a_node_with_a_database_ranks_above_a_node_without_one() -> None:
    assert History((node(1), node(2, db=database(1)))).highest_revision_node.name == "etcd2"


@pytest.mark.parametrize(("stored", "revision"), [(9, 10), (11, 11)])
def test_the_revision_is_the_higher_of_etcds_status_and_its_database(stored: int, revision: int) -> None:
    assert Replica.from_node(node(1, status=status(1), db=database(stored))).revision == revision


@pytest.mark.parametrize(("revision", "empty"), [(1, True), (2, False)])
def test_a_replica_with_one_write_is_not_empty(revision: int, empty: bool) -> None:
    assert Replica.from_node(node(1, status=replace(status(1), revision=revision))).is_empty is empty


def test_no_node_counts_as_rebootstrapped_if_all_are_empty() -> None:
    blank = [node(n, log(n, [(1, 3)], writes=0, cluster=n), containers=DOWN) for n in (1, 2)]
    assert find_rebootstrapped_hosts(survey(*blank)) == {}


def test_wals_without_committed_entries_have_not_diverged() -> None:
    assert not have_diverged(node(1, log(1, [(1, 3)], commit=0)), node(2, log(2, [(2, 3)], commit=0)))


def test_a_lead_in_either_the_wal_or_the_database_causes_a_second_probe() -> None:
    assert positions_of_nodes_maybe_ahead(survey(serves(1), node(3, written(3, 30)))) == {"etcd3": (33, 0)}
    assert positions_of_nodes_maybe_ahead(survey(serves(1), node(3, status=status(3), db=database(11)))) == {
        "etcd3": (0, 11)
    }


def test_a_healthy_member_is_never_ahead_of_the_cluster() -> None:
    """Healthy members with diverged WALs are reported as a split brain instead."""
    assert (
        positions_of_nodes_maybe_ahead(survey(serves(1, log=log(1, [], snapshot=(2, 10), first=11, commit=25)))) == {}
    )
    assert (
        find_nodes_ahead_of_cluster(survey(serves(1, log=written(1, 17)), serves(2, log=written(2, 17, term=3)))) == ()
    )


def test_a_running_member_with_a_longer_wal_in_another_term_is_ahead() -> None:
    other = node(3, written(3, 40, term=3))
    assert find_nodes_ahead_of_cluster(survey(serves(1), other)) == (other,)


# --- beside what runs have done ---


PROOF = Proof(8, 1, -1, member_id=1, cluster_id=9, version="3.4.23", ended=2)


def kept(survivor: str, kind: str = "reset", **more: Any) -> RunDir:
    """The directory of a run that has set a host's data aside."""
    return RunDir(RUN, "/k", RunManifest(RUN, "prod", survivor, "2026-01-01T00:00:00Z", kind), original=True, **more)


def moved(there: NodeFacts, keep: RunDir) -> NodeFacts:
    """The node, its data in that directory and none in place."""
    assert there.data is not None
    return replace(there, run_dirs=(keep,), data=replace(there.data, has_member=False))


def way_from(*nodes: NodeFacts, beside: tuple[NodeFacts, ...] = ()) -> str:
    """What to type where each of the nodes is a side."""
    return conflict_advice(survey(*nodes, *beside), [History((each,)) for each in nodes])


def test_a_runs_backup_can_be_ahead_even_if_its_host_is_healthy() -> None:
    chief = replace(serves(3, log=written(3, 40)), run_dirs=(kept("etcd3"),))
    assert find_nodes_ahead_of_cluster(survey(serves(1), chief)) == (chief,)


def test_a_member_that_missed_a_reset_is_compared_with_the_fork_point() -> None:
    """The reset was at revision 8, and the cluster is now at revision 10 and index 20."""
    chief = replace(serves(1), members=members(1), run_dirs=(kept("etcd1", proof=PROOF, finished=True),))
    longer = node(3, written(3, 40), db=database(8, applied=43), containers=DOWN)
    assert find_nodes_ahead_of_cluster(survey(chief, longer)) == ()
    richer = node(3, written(3, 9), db=database(9, applied=12), containers=DOWN)
    assert find_nodes_ahead_of_cluster(survey(chief, richer)) == (richer,)
    assert find_nodes_ahead_of_cluster(survey(replace(chief, members=None), richer)) == (), (
        "without a list, it may be a member that lags"
    )


def test_the_finding_names_the_healthy_members_and_the_location_of_the_newer_data() -> None:
    better, aside = node(3, written(3, 40)), moved(node(4, written(4, 40)), kept("", "repair"))
    assert ahead_of_cluster_finding(survey(serves(1), better), [better]).message.startswith(
        "the cluster on etcd1 is available, but was wiped, rolled back or forked by an earlier reset. "
        "It lacks committed writes that are in etcd3's data"
    )
    told = ahead_of_cluster_finding(survey(serves(1), serves(2), better, aside), [better, aside]).message
    assert told.startswith("the cluster on etcd1, etcd2 is available, but ") and "a run's backup of" in told


@pytest.mark.parametrize(
    ("made", "is_serving", "told"),
    [(9, False, "cannot be compared"), (7, True, "cannot be compared"), (7, False, "; ahead: etcd3")],
)
def test_two_clusters_are_ranked_unless_one_serves_or_comes_from_a_restore(
    made: int, is_serving: bool, told: str
) -> None:
    note = Restored(5, 6, (1, 2, 3), 0, made, (1, 2, 3))
    keep = RunDir(
        RUN, "/k", RunManifest(RUN, "prod", "", "2026-01-01T00:00:00Z", "restore", restored=note), finished=True
    )
    first = replace(serves(1), run_dirs=(keep,), status=replace(serves(1).status, healthy=is_serving))
    seen = survey(first, node(3, log(3, [(1, 30)], cluster=8), containers=DOWN))
    assert several_clusters_finding(seen, [History((each,)) for each in seen.nodes]).message.endswith(told)


def test_the_advice_to_keep_the_live_cluster_names_a_healthy_member_once() -> None:
    seen = survey(node(1, written(1, 4), containers=DOWN), serves(2), node(3, log(3, [(1, 30)], cluster=8)))
    told = several_clusters_finding(seen, [History(seen.nodes[:2]), History(seen.nodes[2:])]).advice
    assert "to recover from etcd1, etcd2: `fleetrecover recover --survivor etcd2`" in told
    assert told.count("to recover from etcd1, etcd2") == 1


def test_the_advice_does_not_wait_for_the_unreachable_survivor_of_a_repair() -> None:
    one, away = moved(node(1, written(1, 9)), kept("etcd3", "repair")), node(3, containers=(), reachable=False)
    assert way_from(one, node(2, written(2, 9, term=3)), beside=(away,)).startswith("choose one side")


@pytest.mark.parametrize(
    ("there", "typed"),
    [
        (moved(node(1, written(1, 9)), kept("etcd1", finished=True, stale=True)), "mv /k/original /k/given-up"),
        (node(1, written(1, 9), run_dirs=(kept("etcd1", finished=True),)), "mv /var/lib/etcd/member "),
        (
            node(1, written(1, 9), run_dirs=(kept("etcd1", proof=PROOF, finished=True, stale=True),)),
            "mv /var/lib/etcd/member ",
        ),
    ],
    ids=["not marked as finished, data aside", "finished", "not marked as finished, the reset copy in place"],
)
def test_no_undo_is_advised_for_a_finished_run_and_its_data_is_renamed_in_place(there: NodeFacts, typed: str) -> None:
    told = way_from(node(2, written(2, 20, term=3)), there).partition("; to recover from etcd1")[0]
    assert "`fleetrecover recover --survivor etcd2`" in told and "undo" not in told
    assert typed in format_stop_and_move_command(survey(there), there, "given-up")


@pytest.mark.parametrize(("survivor", "undone"), [("etcd1", True), ("etcd2", False)])
def test_an_empty_side_is_given_up_unless_a_run_recovers_from_it(survivor: str, undone: bool) -> None:
    blank = moved(node(1, log(1, [(1, 3)], writes=0)), kept(survivor))
    told = way_from(blank, node(2, written(2, 9)))
    assert ("`fleetrecover recover --survivor etcd2`" in told) is not undone
    assert (f"`fleetrecover undo {RUN}`" in told) is undone


@pytest.mark.parametrize("writes", [0, 5])
def test_a_side_with_one_readable_voter_wal_needs_no_restore(writes: int) -> None:
    other = node(3, log(3, [(1, 3), (3, 5)], writes=writes))
    seen = survey(node(1, db=database(9)), node(2, written(2, 9)), other)
    told = conflict_advice(seen, [History(seen.nodes[:2]), History((other,))])
    assert "then `fleetrecover recover`" in told and "restore" not in told
    assert "--survivor etcd2" not in told, "it would give up etcd1's fuller database without a word"


@pytest.mark.parametrize("older", [kept("etcd2", "repair"), kept("etcd2", finished=True, stale=True)])
def test_an_open_reset_is_undone_even_if_another_host_has_an_older_runs_backup(older: RunDir) -> None:
    first = moved(node(1, written(1, 9)), replace(older, run="r0"))
    chief, other = moved(node(2, written(2, 9)), kept("etcd2")), node(3, written(3, 20, term=3))
    told = conflict_advice(survey(first, chief, other), [History((first, chief)), History((other,))])
    assert f"to recover from etcd3 (ahead): `fleetrecover undo {RUN}`" in told


@pytest.mark.parametrize(
    ("runs", "applied", "apart"),
    [
        pytest.param([(1, 3), (2, 1)], 4, False, id="as far as what serves"),
        pytest.param([(1, 3), (3, 1)], 3, False, id="another entry, not applied"),
        pytest.param([(1, 3), (3, 1)], 4, True, id="another entry, applied"),
        pytest.param([(1, 3), (2, 1), (3, 1)], 5, True, id="one more, applied"),
    ],
)
def test_an_empty_member_has_diverged_if_it_applied_entries_that_the_cluster_lacks(
    runs: list[tuple[int, int]], applied: int, apart: bool
) -> None:
    said = replace(status(2, healthy=True, leader=2, commit=4), revision=1)
    serving = node(2, log(2, [(1, 3), (2, 1)], commit=3, writes=0), status=said)
    there = node(1, log(1, runs, commit=3, writes=0), db=database(1, applied=applied), containers=DOWN)
    assert is_empty_but_diverged(survey(there, serving), there) is apart
    unread = node(3, status=replace(said, member_id=3))
    assert is_empty_but_diverged(survey(there, serving, unread), there) is apart, "one log that tells is enough"
    assert not is_empty_but_diverged(survey(there), there), "nothing serves"
    full = replace(there, db=database(2, applied=applied))
    assert not is_empty_but_diverged(survey(full, serving), full), "that is for a person to decide"


def test_a_longer_log_does_not_put_a_side_ahead_of_one_with_v2_keys():
    def side(number, count, made, v2):
        wal = replace(written(number, count), v2=v2)
        return History((node(number, wal, db=database(1), made=made, containers=DOWN),))

    wiped, old = side(2, 151, 2000.0, V2Left(written=151)), side(1, 61, 1000.0, V2Left(kept=True))
    assert best_history([wiped, old]) is None
    assert "v2 keys (not compared)" in old.describe()
    advice = conflict_advice(survey(*old.nodes, *wiped.nodes), [wiped, old])
    assert advice.index("from etcd1") < advice.index("from etcd2") and "(ahead)" not in advice
    health_checks = side(1, 61, 1000.0, V2Left(asked=61))
    assert best_history([wiped, health_checks]) is wiped


@pytest.mark.parametrize(("last", "term", "explained"), [(30, NEW_TERM, True), (0, NEW_TERM, False), (30, 2, False)])
def test_a_member_is_said_to_have_lost_writes_only_if_a_record_explains_them(last, term, explained):
    """An earlier release records no index, and a cluster in a lower term than the recovery's began on wiped disks."""
    record = finished_run_dir(RUN, replace(FORK_PROOF, last=last))
    said = replace(status(1, healthy=True, leader=1, term=term, commit=99), revision=90)
    live = node(1, status=said, members=members(1), run_dirs=(record,))
    back = node(2, replace(log(2, [(4, 33)]), last_write=33), db=database(23, applied=33), containers=DOWN)
    found = ahead_of_cluster_finding(survey(live, back), [back])
    assert ("etcd2 has writes that run abcd could not recover" in found.message) is explained
    assert ("etcd1 is available, but was wiped" in found.message) is not explained
    assert ("--survivor etcd2" in found.advice) is not explained and "--survivor etcd1" in found.advice


@pytest.mark.parametrize(
    ("created", "is_ranked"),
    [((900.0, 100.0), False), ((100.0, 900.0), True), ((101.0, 100.0), True), ((None, 100.0), True)],
)
def test_a_side_that_began_empty_after_the_other_is_not_recommended_by_its_revision(created, is_ranked) -> None:
    more = node(1, written(1, 61), db=database(62, applied=64), containers=DOWN, made=created[0])
    fewer = node(3, written(3, 55, term=3), db=database(56, applied=58), containers=DOWN, made=created[1])
    found = diverged_histories_finding(survey(more, fewer), [History((more,)), History((fewer,))])
    assert ("ahead: etcd1" in found.message) == is_ranked
    assert ("(ahead)" in found.advice) == is_ranked
    assert (found.advice.index("--survivor etcd1") < found.advice.index("--survivor etcd3")) is is_ranked
