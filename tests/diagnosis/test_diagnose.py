"""The diagnoses that block a recovery to protect a live cluster or the newest data."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.members import members_of_configuration
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.replica import Replica
from fleetrecover.cluster.runs import find_open_run
from fleetrecover.diagnosis.diagnose import diagnose, group_hosts_by_cluster_id
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.log import Position
from fleetrecover.facts import NodeFacts, Problem, RunDir, RunManifest, Survey
from fleetrecover.survivor.accounting import find_unqueried_quorum
from fleetrecover.survivor.choice import ProofKind
from fleetrecover.survivor.evidence import build_survivor_candidates, may_be_electing
from tests.diagnosis.builders import DOWN, assert_blocked, rebootstrapped_member, unreachable_node
from tests.fakes.logs import FIVE, configuration, log
from tests.fakes.nodes import make_container
from tests.fakes.surveys import container, database, members, node, status, survey

MUTE = Problem("command", "endpoint-status: exit code 1: context deadline exceeded")


# --- an etcd that cannot be asked, or that names a leader ---


def mute(number: int, voters: tuple[int, ...] = (1, 2, 3)) -> NodeFacts:
    """A member that runs on sound data and gives no status."""
    return node(number, log(number, [(2, 20)], voters=voters), status_problem=MUTE)


def test_a_running_quorum_that_cannot_be_queried_is_not_reset() -> None:
    found = diagnose(survey(mute(1), mute(2), node(3, None, containers=DOWN)), RecoverOptions())
    assert_blocked(found, "not-asked")
    assert "context deadline exceeded" in found.why


def test_a_running_minority_that_cannot_be_queried_does_not_block_a_reset() -> None:
    """Members that have no data, are stopped or returned a status do not count."""
    seen = survey(mute(1), node(2, None, containers=DOWN), node(3, None, containers=DOWN))
    assert diagnose(seen, RecoverOptions()).remedy is Remedy.RESET
    known = members_of_configuration(seen, configuration((1, 2, 3)))
    assert find_unqueried_quorum(seen, known) == ()
    others = (
        replace(mute(2), log=None),
        replace(mute(2), containers=DOWN),
        replace(mute(2), containers=(container(network="none"),)),
        replace(mute(2), status=status(2)),
        replace(mute(2), status_problem=None),
    )
    assert [find_unqueried_quorum(survey(mute(1), other, node(3)), known) for other in others] == [()] * 5
    assert find_unqueried_quorum(survey(mute(1), mute(2), node(3)), known) == ("etcd1", "etcd2")


class TestReportedLeader:
    """With CheckQuorum, a member that keeps reporting a leader proves that the leader has a quorum."""

    def follower(self, number: int = 2, **more: object) -> NodeFacts:
        return node(
            number,
            log(number, [(5, 100)]),
            status=status(number, leader=1, term=5, commit=100),
            **more,
        )

    def test_one_follower_blocks_a_reset_even_if_its_leader_is_declared_dead(self) -> None:
        found = diagnose(
            survey(unreachable_node(1), self.follower(), node(3, None)), RecoverOptions(frozenset({"etcd1"}))
        )
        assert_blocked(found, "slow")
        assert "etcd2 reports etcd1 as leader" in found.why

    def test_a_follower_blocks_a_reset_if_its_leader_cannot_be_queried(self) -> None:
        leader = node(1, None, status_problem=MUTE, log_problem=Problem("corrupt", "no space left on device"))
        assert_blocked(diagnose(survey(leader, self.follower(), node(3, None)), RecoverOptions()), "slow")

    @pytest.mark.parametrize(
        ("error", "code"), [("etcdserver: user name is empty", "auth-enabled"), ("deadline exceeded", "slow")]
    )
    def test_only_a_member_that_has_denied_nothing_may_be_stopped(self, error: str, code: str) -> None:
        """Recent versions deny the request for the status too."""
        follower = self.follower()
        follower = replace(follower, status=replace(follower.status, problem=error))
        found = diagnose(survey(node(1, None), follower, node(3, None)), RecoverOptions())
        assert_blocked(found, code)
        without_status = [replace(mute(n), status_problem=Problem("command", error)) for n in (1, 2, 3)]
        assert may_be_electing(survey(*without_status)) is (code == "slow")
        for cause in (found.cause, diagnose(survey(*without_status), RecoverOptions()).cause):
            assert (" stop " in cause.advice) == (code == "slow")
            assert ("ETCDCTL_USER" in cause.advice) == (code != "slow")

    def test_the_error_of_the_failed_read_is_quoted(self) -> None:
        said = self.follower()
        assert said.status is not None
        said = replace(said, status=replace(said.status, problem="user name is empty"))
        found = diagnose(survey(unreachable_node(1), said, node(3, None)), RecoverOptions(frozenset({"etcd1"})))
        assert "user name is empty" in found.why

    def test_a_learner_blocks_a_reset_and_an_unknown_leader_is_named_by_its_id(self) -> None:
        learner = node(
            2,
            log(2, [(5, 100)], voters=(1, 3), learners=(2,)),
            status=replace(status(2, leader=0xAB, term=5), is_learner=True),
        )
        found = diagnose(survey(unreachable_node(1), learner, node(3, None)), RecoverOptions(frozenset({"etcd1"})))
        assert_blocked(found, "slow")
        assert "member ab" in found.why

    def test_a_removed_member_that_reports_another_leader_blocks_a_repair(self) -> None:
        """The live cluster was reset by hand, and the old members may still have a slow quorum."""
        reset = node(
            1,
            log(1, [(5, 200)], voters=(1,), removed=(2, 3), removed_at={2: 101, 3: 102}),
            status=status(1, healthy=True, leader=1, term=6, commit=200),
            members=members(1),
        )
        said = node(2, log(2, [(5, 100)]), status=status(2, leader=3, term=5, commit=100))
        assert_blocked(diagnose(survey(reset, said, unreachable_node(3)), RecoverOptions()), "split-brain")
        for harmless in (status(2), status(2, leader=1, term=6)):
            seen = survey(reset, replace(said, status=harmless), unreachable_node(3))
            assert diagnose(seen, RecoverOptions()).remedy is Remedy.REPAIR

    def test_a_reset_is_allowed_if_no_member_reports_a_leader(self) -> None:
        seen = survey(unreachable_node(1), replace(self.follower(), status=status(2)), node(3, None))
        assert diagnose(seen, RecoverOptions(frozenset({"etcd1"}))).remedy is Remedy.RESET

    def test_a_reported_leader_blocks_an_open_run_that_has_moved_data(self) -> None:
        manifest = RunManifest("r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
        keep = RunDir("r1", "/var/lib/etcd.fleetrecover/r1", manifest, original=True)
        first = node(1, log(1, [(5, 100)]), containers=DOWN, run_dirs=(keep,))
        seen = survey(first, self.follower(), node(3, None, containers=DOWN))
        assert_blocked(diagnose(seen, RecoverOptions()), "slow")
        quiet = survey(first, replace(self.follower(), status=status(2)), node(3, None, containers=DOWN))
        assert diagnose(quiet, RecoverOptions()).remedy is Remedy.RESET


# --- which log counts, which cluster, which run ---


def test_a_database_that_changes_during_the_probe_does_not_disqualify_the_wal() -> None:
    """Only a stable database that is ahead of its WAL proves that the WAL lost entries."""
    ahead = node(1, log(1, [(2, 20)]), db=database(30, applied=25, stable=False))
    [candidate] = build_survivor_candidates(survey(ahead), RecoverOptions())
    assert candidate.usable
    [candidate] = build_survivor_candidates(survey(replace(ahead, db=database(30, applied=25))), RecoverOptions())
    assert not candidate.usable
    [candidate] = build_survivor_candidates(survey(replace(ahead, db=database(30, applied=20))), RecoverOptions())
    assert candidate.usable


def test_unreachable_hosts_and_damaged_wals_are_reported_with_their_reasons() -> None:
    away = node(
        1,
        None,
        reachable=False,
        cli_version=None,
        problem=Problem("unreachable", "etcd1: no answer", "try `ssh etcd1`"),
    )
    damaged = node(2, None, log_problem=Problem("corrupt", "the checksum does not match"))
    told = {each.code: each for each in diagnose(survey(away, damaged), RecoverOptions()).findings}
    assert told["unreachable"].advice == "try `ssh etcd1`"
    assert "the checksum does not match" in told["log-unsound"].message


def test_without_a_member_list_no_host_is_reported_as_a_non_member() -> None:
    well = node(1, log(1, [(2, 20)]), status=status(1, healthy=True, leader=1))
    for listed, codes in ((None, set()), (members(1), {"host-not-member"})):
        found = diagnose(survey(replace(well, members=listed), node(2)), RecoverOptions()).findings
        assert {each.code for each in found if each.node == "etcd2"} == codes


def test_the_cluster_id_of_a_dead_host_is_ignored() -> None:
    one, other = node(1, log(1, [(2, 20)])), node(2, log(2, [(2, 20)], cluster=8))
    assert group_hosts_by_cluster_id(survey(one, other), RecoverOptions()) == {9: ("etcd1",), 8: ("etcd2",)}
    assert group_hosts_by_cluster_id(survey(one, other), RecoverOptions(frozenset({"etcd2"}))) == {9: ("etcd1",)}


def kept(run: str, started: str, **parts: bool) -> RunDir:
    return RunDir(run, f"/d/{run}", RunManifest(run, "prod", "etcd1", started, "reset"), **parts)  # type: ignore[arg-type]


def test_the_open_run_is_the_one_that_moved_data_or_else_the_latest() -> None:
    older, younger = kept("r1", "2026-01-01T00:00:00Z", original=True), kept("r2", "2026-01-02T00:00:00Z")
    found = find_open_run(survey(node(1, None, run_dirs=(older, younger))))
    assert found is not None and (found.run, found.has_moved_data) == ("r1", True)
    older = replace(older, original=False)
    found = find_open_run(survey(node(1, None, run_dirs=(older, younger))))
    assert found is not None and (found.run, found.has_moved_data) == ("r2", False)


def test_a_run_is_a_reset_if_any_host_records_it_as_one() -> None:
    reset, start = kept("r1", "2026-01-01T00:00:00Z"), kept("r1", "2026-01-02T00:00:00Z")
    assert start.manifest is not None
    start = replace(start, manifest=replace(start.manifest, kind="repair", survivor=""))
    found = find_open_run(survey(node(1, None, run_dirs=(reset,)), node(2, None, run_dirs=(start,))))
    assert found is not None and (found.kind, found.survivor, found.nodes) == ("reset", "etcd1", ("etcd1", "etcd2"))


def test_a_reset_closes_the_repairs_before_it() -> None:
    """A host that was unreachable during the reset still shows the repair as open."""
    reset = kept("r2", "2026-01-02T00:00:00Z", original=True)
    assert reset.manifest is not None
    for kind, run, over in (("repair", "r1", True), ("repair", "r3", False), ("reset", "r1", False)):
        other = kept(run, "2026-01-01T00:00:00Z")
        assert other.manifest is not None
        other = replace(other, manifest=replace(other.manifest, kind=kind))
        for first, closes in ((reset, over), (replace(reset, manifest=replace(reset.manifest, kind="restore")), False)):
            seen = mark_stale_runs_finished(
                survey(node(1, None, run_dirs=(first,)), node(2, None, run_dirs=(other,))), RecoverOptions()
            )
            assert [keep.stale for each in seen.nodes for keep in each.run_dirs] == [False, closes]


def test_a_run_is_closed_if_finished_on_any_host_but_not_if_undone_on_one() -> None:
    opened = kept("r1", "2026-01-01T00:00:00Z", original=True)
    for ended, open_still in ((replace(opened, finished=True), False), (replace(opened, undone=True), True)):
        found = find_open_run(survey(node(1, None, run_dirs=(opened,)), node(2, None, run_dirs=(ended,))))
        assert (found is not None) is open_still
    assert find_open_run(survey(node(1, None, run_dirs=(opened,)), node(2, None))) is not None


# --- one machine under two names ---


class TestSameMachine:
    def pair(self, **more: str) -> tuple[NodeFacts, NodeFacts]:
        facts = {"machine": "4c4c", "boot": "b007", "hostname": "db1"} | more
        mine = {key: value for key, value in facts.items() if key in ("machine", "boot", "hostname")}
        return (
            node(1, log(1, [(2, 20)]), containers=DOWN, **mine),
            node(2, log(2, [(2, 20)]), containers=DOWN, **mine),
        )

    def test_equal_machine_id_boot_id_and_hostname_block_as_one_machine(self) -> None:
        one, other = self.pair()
        for nodes in ((one, other), (other, one)):
            found = diagnose(survey(*nodes, unreachable_node(3)), RecoverOptions(frozenset({"etcd3"})))
            assert_blocked(found, "same-machine")
            assert "one machine under two names" in found.why

    @pytest.mark.parametrize("differs", ["machine", "boot", "hostname"])
    def test_hosts_that_differ_in_one_identifier_are_two_machines(self, differs: str) -> None:
        one, other = self.pair()
        seen = survey(one, replace(other, **{differs: "another"}), unreachable_node(3))  # type: ignore[arg-type]
        assert diagnose(seen, RecoverOptions(frozenset({"etcd3"}))).remedy is Remedy.START

    @pytest.mark.parametrize("unknown", ["machine", "boot"])
    def test_an_unknown_machine_or_boot_id_does_not_block(self, unknown: str) -> None:
        seen = survey(*self.pair(**{unknown: ""}), unreachable_node(3))
        assert diagnose(seen, RecoverOptions(frozenset({"etcd3"}))).remedy is Remedy.START

    def test_one_members_data_on_two_hosts_blocks(self) -> None:
        same = log(1, [(2, 20)])
        for first, second in ((1, 2), (2, 1)):
            nodes = (node(first, same, containers=DOWN), node(second, same, containers=DOWN), unreachable_node(3))
            found = diagnose(survey(*nodes), RecoverOptions(frozenset({"etcd3"})))
            assert_blocked(found, "same-machine")
            assert "data of member 1" in found.why

    def test_of_two_copies_the_one_at_the_members_peer_url_stays(self) -> None:
        same = log(1, [(2, 20)])
        nodes = (node(1, same, containers=DOWN), node(2, same, containers=DOWN), unreachable_node(3))
        for order in (nodes, (nodes[1], nodes[0], nodes[2])):
            found = diagnose(survey(*order), RecoverOptions(frozenset({"etcd3"})))
            assert found.cause is not None
            assert "etcd1 is at the member's peer URL. Move the copy away: `ssh 10.0.0.2 \"mv " in found.cause.advice

    def test_a_wiped_copy_at_the_members_peer_url_is_moved_away(self) -> None:
        full, anew = log(1, [(1, 3), (2, 20)]), log(1, [(1, 3)], writes=0)
        nodes = (node(1, anew, containers=DOWN), node(2, full, containers=DOWN), unreachable_node(3))
        for order in (nodes, (nodes[1], nodes[0], nodes[2])):
            found = diagnose(survey(*order), RecoverOptions(frozenset({"etcd3"})))
            assert found.cause is not None
            assert (
                'etcd2 has at least as much data as the other. Move the copy away: `ssh 10.0.0.1 "mv '
                in found.cause.advice
            )

    def test_of_two_copies_the_healthy_one_stays(self) -> None:
        """The survivor's data was moved to another host, and the original host has returned."""
        serves = node(
            2,
            log(1, [(2, 30)], voters=(1,), removed=(2, 3)),
            status=status(1, healthy=True, leader=1),
            members=members(1),
        )
        nodes = (node(1, log(1, [(2, 20)])), serves, unreachable_node(3))
        for order in (nodes, (nodes[1], nodes[0], nodes[2])):
            found = diagnose(survey(*order), RecoverOptions())
            assert_blocked(found, "same-machine")
            assert found.cause is not None
            assert (
                'etcd2 is healthy. Move the copy away: `ssh 10.0.0.1 "docker stop -t 30 etcd && mv '
                in found.cause.advice
            )

    def test_two_diverged_copies_are_both_offered_as_survivor(self) -> None:
        """The healthy copy was reset and lacks writes that the other one has."""
        serves = node(
            2,
            log(1, [(2, 15), (7, 9)], voters=(1,), removed=(2, 3), removed_at={2: 16, 3: 17}),
            status=status(1, healthy=True, leader=1, commit=24),
            members=members(1),
        )
        found = diagnose(survey(node(1, log(1, [(2, 20)], commit=20)), serves, unreachable_node(3)), RecoverOptions())
        assert_blocked(found, "same-machine")
        assert found.cause is not None
        assert "both hold the data of member 1" in found.why
        assert "ahead: etcd2" in found.why
        assert "to recover from etcd1: `fleetrecover recover --survivor etcd1 --dead etcd3`" in found.cause.advice

    @pytest.mark.parametrize(("peers", "given_up"), [(3, ("etcd1", "etcd2")), (0, ())])
    def test_copies_that_each_lead_a_cluster_are_given_up_only_if_configured_as_peers(self, peers, given_up) -> None:
        alone = [
            node(
                n,
                log(1, [(2, 5), (2 + n, 3)], voters=(1,), commit=8),
                status=status(1, healthy=True, leader=1, commit=8),
                members=(replace(members(1)[0], peer_urls=("http://localhost:2380",)),),
                containers=(make_container(n, peers),),
            )
            for n in (1, 2, 3)
        ]
        assert [each.code for each in diagnose(survey(*alone), RecoverOptions()).findings].count("same-machine") == 1
        assert diagnose(survey(*alone), RecoverOptions(survivor="etcd3")).given_up == given_up

    def test_a_member_that_matches_one_of_two_diverged_copies_is_listed_on_that_side(self) -> None:
        """Otherwise the suggested command would only report two histories again."""
        best = log(1, [(2, 15), (7, 9)], commit=24)
        others = [log(1, [(2, 20)], commit=20), log(3, [(2, 18)], commit=18)]
        nodes = [node(n, each, containers=DOWN) for n, each in enumerate([best, *others], 1)]
        found = diagnose(survey(*nodes), RecoverOptions())
        assert_blocked(found, "same-machine")
        assert found.cause is not None
        first, _, second = found.cause.advice.partition("; to recover from ")
        line = "`fleetrecover recover --survivor etcd1`"
        assert first.startswith(f"choose one side (the other is backed up): to recover from etcd1 (ahead): {line}")
        assert second == "etcd2, etcd3: `fleetrecover recover --survivor etcd2`"

    def test_if_no_copy_is_at_the_members_peer_url_the_longest_stays(self) -> None:
        more, less = log(1, [(2, 20)]), log(1, [(2, 18)])
        for second, third, leaves in ((more, less, 3), (less, more, 2), (more, more, 3)):
            nodes = (unreachable_node(1), node(2, second, containers=DOWN), node(3, third, containers=DOWN))
            found = diagnose(survey(*nodes), RecoverOptions(frozenset({"etcd1"})))
            assert found.cause is not None
            assert (
                f"etcd{5 - leaves} has at least as much data as the other. Move the copy away: `ssh 10.0.0.{leaves} "
                in (found.cause.advice)
            )

    def test_a_copy_in_a_runs_backup_does_not_block(self) -> None:
        leads = node(1, log(1, [(2, 20)]), status=status(1, healthy=True, leader=1), members=members(1, 2, 3))
        other = node(3, log(3, [(2, 20)]), status=status(3, healthy=True, leader=1), members=members(1, 2, 3))
        copied = node(2, log(1, [(2, 20)]), containers=DOWN)
        assert copied.data is not None
        aside = replace(copied, data=replace(copied.data, has_member=False))
        for second, said in ((copied, True), (aside, False)):
            found = diagnose(survey(leads, second, other), RecoverOptions())
            assert ("same-machine" in {finding.code for finding in found.findings}) is said

    def test_the_operator_decides_between_two_copies_if_one_is_unreadable(self) -> None:
        nodes = (
            unreachable_node(1),
            node(2, log(1, [(2, 20)]), containers=DOWN),
            node(3, None, status=status(1), containers=DOWN),
        )
        found = diagnose(survey(*nodes), RecoverOptions(frozenset({"etcd1"})))
        assert found.cause is not None
        assert "decide which host is the real member" in found.cause.advice

    def test_a_duplicate_member_blocks_the_repair_of_a_live_cluster(self) -> None:
        living = [
            node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3))
            for n in (1, 2)
        ]
        copied = node(3, log(2, [(2, 20)]), containers=DOWN)
        assert_blocked(diagnose(survey(*living, copied), RecoverOptions()), "same-machine")

    def test_equal_ids_in_different_clusters_are_two_members(self) -> None:
        seen = survey(
            node(1, log(1, [(2, 20)]), containers=DOWN), node(2, log(1, [(2, 20)], cluster=8), containers=DOWN)
        )
        assert "same-machine" not in {finding.code for finding in diagnose(seen, RecoverOptions()).findings}


# --- what is ahead of what serves ---


def unseated(**more: object) -> NodeFacts:
    """The one member that has the data; it was replaced once, so nobody who begins anew knows its id."""
    values: dict[str, object] = {"db": database(61, applied=85), "containers": (container(),)} | more
    return node(1, log(0xA5, [(1, 3), (2, 82)], voters=(0xA5, 2, 3), writes=60), **values)


class TestAheadOfLiveCluster:
    def test_a_rebootstrapped_empty_quorum_is_not_repaired_over_a_member_with_data(self) -> None:
        found = diagnose(survey(unseated(), rebootstrapped_member(2), rebootstrapped_member(3)), RecoverOptions())
        assert_blocked(found, "forgotten")
        assert "etcd2, etcd3 (available): revision 1, empty" in found.why
        assert "created 2026-01-02 12:00:00 UTC" in found.why
        assert "etcd1: revision 61, 60 writes in the WAL" in found.why
        assert "ahead: etcd1" in found.why
        assert found.cause is not None
        assert found.cause.advice == "to recover from etcd1: `fleetrecover recover --survivor etcd1`"
        assert "--dead" not in found.cause.advice

    def test_once_the_empty_quorum_is_stopped_the_member_with_data_is_the_survivor(self) -> None:
        stopped = [
            replace(rebootstrapped_member(n), status=None, members=None, containers=DOWN, db=database(1))
            for n in (2, 3)
        ]
        found = diagnose(survey(unseated(), *stopped), RecoverOptions())
        assert (found.verdict, found.remedy) == (Verdict.QUORUM_LOST, Remedy.RESET)
        assert found.choice is not None
        assert found.choice.survivor == "etcd1"
        assert {aside.host: aside.code for aside in found.choice.aside} == {"etcd2": "newborn", "etcd3": "newborn"}
        assert found.startable == ("etcd1",)

    @pytest.mark.parametrize(
        "more",
        [
            {"db": database(2)},  # something was written
            {"log": log(2, [(1, 3), (2, 6)], salt=7, writes=1)},  # and the database only lags
            {"log": replace(log(2, [(1, 3), (2, 6)], salt=7), writes=None)},  # who knows
            {"containers": (container("running"),), "status_problem": MUTE},  # a write may be under way
        ],
    )
    def test_a_member_that_is_not_provably_empty_blocks_as_a_second_history(self, more: dict[str, object]) -> None:
        values = {"status": None, "members": None, "containers": DOWN, "db": database(1)} | more
        second = replace(rebootstrapped_member(2), **values)  # type: ignore[arg-type]
        assert_blocked(
            diagnose(survey(unseated(), second, node(3, None, containers=DOWN)), RecoverOptions()), "contradiction"
        )

    def test_a_member_with_writes_only_in_its_wal_is_not_empty(self) -> None:
        """After a power cut the database may lack every write of the WAL."""
        lagging = unseated(db=database(1))
        found = diagnose(survey(lagging, rebootstrapped_member(2), rebootstrapped_member(3)), RecoverOptions())
        assert_blocked(found, "forgotten")
        assert "etcd1: revision at least 1, 60 writes in the WAL" in found.why
        assert "ahead: etcd1" in found.why
        stopped = [replace(rebootstrapped_member(n), status=None, members=None, containers=DOWN) for n in (2, 3)]
        found = diagnose(survey(lagging, *stopped), RecoverOptions())
        assert found.choice is not None
        assert found.choice.survivor == "etcd1"

    def test_a_rebootstrapped_quorum_that_cannot_be_queried_is_reported_as_a_second_history(self) -> None:
        others = [
            replace(rebootstrapped_member(n), status=None, members=None, status_problem=MUTE, db=database(1))
            for n in (2, 3)
        ]
        found = diagnose(survey(unseated(), *others), RecoverOptions())
        assert_blocked(found, "contradiction")
        assert "2 histories" in found.why
        assert "etcd2, etcd3: revision 1" in found.why
        assert "ahead: etcd1" in found.why
        assert found.cause is not None
        assert found.cause.advice == "to recover from etcd1: `fleetrecover recover --survivor etcd1`"

    def test_an_empty_history_is_reported_even_if_the_wals_share_no_entry(self) -> None:
        """The WAL with the data was compacted, so none of its entries contradicts the new cluster."""
        data = unseated()
        assert data.log is not None
        kept = replace(data.log.entries, first=86, terms=(), digests=data.log.entries.digests[:0])
        compacted = replace(data, log=replace(data.log, snapshot=data.log.last, entries=kept))
        others = [replace(rebootstrapped_member(n), status=None, members=None, status_problem=MUTE) for n in (2, 3)]
        found = diagnose(survey(compacted, *others), RecoverOptions())
        assert_blocked(found, "contradiction")
        assert "ahead: etcd1" in found.why

    def test_a_log_that_has_only_a_snapshot_left_is_not_empty(self) -> None:
        received = node(
            2, replace(log(2, []), snapshot=Position(2, 50), last=Position(2, 50), writes=0), db=database(1)
        )
        assert not Replica.from_node(received).is_empty
        assert Replica.from_node(replace(received, log=log(2, [(1, 3)], writes=0))).is_empty
        assert not Replica.from_node(node(3, None)).is_empty, "nothing is known of it"

    def test_a_higher_commit_index_or_a_higher_revision_alone_blocks(self) -> None:
        by_index = unseated(db=None)
        assert_blocked(
            diagnose(
                survey(by_index, rebootstrapped_member(2, salt=0), rebootstrapped_member(3, salt=0)), RecoverOptions()
            ),
            "forgotten",
        )
        churned = [rebootstrapped_member(n, commit=500, term=2, salt=0) for n in (2, 3)]
        assert_blocked(diagnose(survey(unseated(), *churned), RecoverOptions()), "forgotten")
        unread = unseated(db=database(61))
        unread = replace(unread, log=None, log_problem=Problem("corrupt", "a bit flip"))
        assert_blocked(diagnose(survey(unread, *churned), RecoverOptions()), "forgotten")

    def test_a_removed_member_far_behind_the_cluster_is_repaired_as_a_returned_member(self) -> None:
        def knows(each: NodeFacts) -> NodeFacts:
            """That the member with the old disk was removed."""
            assert each.log is not None
            conf = replace(each.log.configuration, removed=frozenset({0xA5}))
            return replace(each, log=replace(each.log, configuration=conf, removed_at={0xA5: 100}))

        living = [knows(rebootstrapped_member(n, commit=500, revision=400, salt=0)) for n in (2, 3)]
        found = diagnose(survey(unseated(), *living), RecoverOptions())
        assert (found.verdict, found.remedy) == (Verdict.DEGRADED, Remedy.REPAIR)
        assert "returned-member" in {finding.code for finding in found.findings}

    def test_a_diverged_member_blocks_even_if_it_is_behind_the_cluster(self) -> None:
        living = [rebootstrapped_member(n, commit=500, revision=400) for n in (2, 3)]
        assert_blocked(diagnose(survey(unseated(), *living), RecoverOptions()), "forgotten")

    def test_a_running_follower_that_advanced_between_probes_does_not_block(self) -> None:
        living = [rebootstrapped_member(n, commit=500, revision=400, salt=0) for n in (2, 3)]
        following = node(1, log(1, [(1, 3), (2, 600)]), db=database(480))
        assert diagnose(survey(following, *living), RecoverOptions()).remedy is Remedy.REPAIR
        at_rest = replace(following, containers=DOWN)
        assert_blocked(diagnose(survey(at_rest, *living), RecoverOptions()), "forgotten")
        older = node(1, log(1, [(1, 3), (3, 600)], commit=603), db=database(480))
        assert_blocked(diagnose(survey(older, *living), RecoverOptions()), "forgotten")

    def test_after_a_manual_reset_of_the_wrong_member_both_sides_are_offered(self) -> None:
        """Each side has writes that the other lacks."""
        one = log(1, [(2, 900), (9, 20)], voters=(1,), removed=(2, 3))
        reset = node(1, one, status=replace(status(1, healthy=True, leader=1, commit=920)), members=members(1))
        better = node(2, log(2, [(2, 900), (3, 1100)]), db=database(1500), containers=DOWN)
        found = diagnose(survey(reset, better, node(3, None, containers=DOWN)), RecoverOptions())
        assert_blocked(found, "forgotten")
        assert found.cause is not None
        assert "to recover from etcd2 (ahead): `fleetrecover recover --survivor etcd2`" in found.cause.advice
        assert "to recover from etcd1: `fleetrecover recover --survivor etcd1`" in found.cause.advice

    def test_data_that_an_open_run_has_backed_up_does_not_block(self) -> None:
        manifest = RunManifest("r1", "prod", "etcd2", "2026-01-01T00:00:00Z", "reset")
        keep = RunDir("r1", "/d/r1", manifest, original=True)
        better = unseated(containers=DOWN, run_dirs=(keep,))
        chief = replace(rebootstrapped_member(2), run_dirs=(keep,))
        assert diagnose(survey(better, chief, rebootstrapped_member(3)), RecoverOptions()).remedy is Remedy.REPAIR
        assert_blocked(
            diagnose(survey(replace(better, run_dirs=()), chief, rebootstrapped_member(3)), RecoverOptions()),
            "forgotten",
        )


class TestTwoClusters:
    def test_both_clusters_are_described_and_dead_is_not_advised(self) -> None:
        restored = node(1, log(5, [(2, 85)], cluster=8, voters=(5,)), db=database(61, applied=85), containers=DOWN)
        found = diagnose(survey(restored, rebootstrapped_member(2), rebootstrapped_member(3)), RecoverOptions())
        assert_blocked(found, "two-clusters")
        assert "etcd1 of cluster 8: revision 61, 85 writes" in found.why
        assert "etcd2, etcd3 (available) of cluster 9: revision 1, empty" in found.why
        assert "ahead: etcd1" in found.why
        assert found.cause is not None
        assert "`fleetrecover recover --survivor etcd1`" in found.cause.advice
        assert "--dead" not in found.cause.advice

    def test_a_stopped_empty_cluster_does_not_block_the_reset(self) -> None:
        restored = node(1, log(5, [(2, 85)], cluster=8, voters=(5, 2, 3)), db=database(61), containers=DOWN)
        stopped = [
            replace(rebootstrapped_member(n), status=None, members=None, containers=DOWN, db=database(1))
            for n in (2, 3)
        ]
        found = diagnose(survey(restored, *stopped), RecoverOptions())
        assert found.remedy is Remedy.RESET
        assert found.choice is not None
        assert found.choice.survivor == "etcd1"

    def test_two_clusters_with_data_are_both_offered_and_neither_is_called_empty(self) -> None:
        one = node(1, log(1, [(2, 85)], cluster=8), db=database(61), containers=DOWN)
        other = node(2, log(2, [(2, 85)]), db=database(50), containers=DOWN)
        found = diagnose(survey(one, other, node(3, None)), RecoverOptions())
        assert_blocked(found, "two-clusters")
        assert "empty" not in found.why
        assert found.cause is not None
        assert found.cause.advice.count("recover --survivor") == 2


# --- who is away, and why ---


class TestUnaccountedVoters:
    """The message gives the cause, and `--dead` is offered only for unreachable hosts, never for all of them."""

    def told(self, *nodes: NodeFacts, fleet_cli: str = "docker") -> tuple[str, str]:
        found = diagnose(survey(*nodes), RecoverOptions())
        assert_blocked(found, "unaccounted")
        assert found.cause is not None
        return found.cause.message, found.cause.advice

    def engine(self, number: int, said: str) -> NodeFacts:
        return node(
            number, log(number, [(2, 20)]), cli_version=None, cli_problem=Problem("format", said), containers=()
        )

    def test_dead_is_offered_for_an_unreachable_host(self) -> None:
        message, advice = self.told(node(1, log(1, [(2, 20)]), containers=DOWN), node(2, None), unreachable_node(3))
        assert "etcd3 is unreachable and not declared dead" in message
        assert "no route to it" in message
        assert "--dead etcd3" in advice

    def test_a_stopped_container_runtime_is_to_be_started_and_not_declared_dead(self) -> None:
        down = self.engine(2, "Cannot connect to the Docker daemon at unix:///var/run/docker.sock")
        message, advice = self.told(node(1, log(1, [(2, 20)]), containers=DOWN), down, unreachable_node(3))
        assert "etcd2: SSH works, but `docker` is not responding: Cannot connect" in message
        assert "start the container runtime" in advice
        assert "--dead etcd3" in advice
        assert "--dead etcd2" not in advice

    def test_a_denied_runtime_socket_leads_to_advice_to_use_sudo(self) -> None:
        denied = self.engine(2, "permission denied while trying to connect to the Docker daemon socket")
        _, advice = self.told(node(1, log(1, [(2, 20)]), containers=DOWN), denied, node(3, None))
        assert "sudo = true" in advice
        assert "start the container runtime" not in advice
        assert "--dead" not in advice

    def test_a_missing_runtime_leads_to_advice_to_fix_the_inventory(self) -> None:
        none = self.engine(2, "exit code 127: sh: 1: docker: not found")
        _, advice = self.told(node(1, log(1, [(2, 20)]), containers=DOWN), none, node(3, None))
        assert "under [etcd]" in advice

    @pytest.mark.parametrize("kind", ["host-key", "login", "sudo"])
    def test_dead_is_not_offered_for_a_host_that_rejects_the_login(self, kind: str) -> None:
        closed = replace(
            unreachable_node(3), problem=Problem(kind, "etcd3: its host key is not known", "compare the fingerprint")
        )
        message, advice = self.told(node(1, log(1, [(2, 20)]), containers=DOWN), node(2, None), closed)
        assert "its host key is not known" in message
        assert "compare the fingerprint" in advice
        assert "--dead" not in advice

    def test_if_no_host_responds_the_advice_is_to_check_this_machine(self) -> None:
        nodes = [
            replace(unreachable_node(n), problem=Problem("unreachable", "the name is not known", "try getent"))
            for n in (1, 2, 3)
        ]
        message, advice = self.told(*nodes)
        assert "the name is not known" in message
        assert "check this machine first" in advice
        assert "try getent" in advice
        assert "--dead" not in advice

    def test_a_nameless_member_without_a_host_is_declared_dead_by_its_id(self) -> None:
        four = log(1, [(2, 20)], voters=(1, 2, 3, 0xAB))
        bare = replace(four.configuration_at_end, members=four.configuration_at_end.members[:3])
        four = replace(four, configuration=bare, configuration_at_end=bare)
        nodes = [node(1, four, containers=DOWN), node(2, None), node(3, None)]
        _, advice = self.told(*nodes)
        assert "--dead ab" in advice
        assert diagnose(survey(*nodes), RecoverOptions(frozenset({"ab"}))).remedy is Remedy.RESET


# --- whom --dead means ---


WORDS = {"etcd3": "a host", "member-three": "a member's name", "3": "its id", "0003": "its id in another spelling"}


def named() -> Survey:
    """Three members whose names are not their hosts'; the third one is off."""
    base = log(1, [(2, 20)])
    three = base.configuration_at_end
    call = {1: "member-one", 2: "member-two", 3: "member-three"}
    told = replace(three, members=tuple(replace(member, name=call[member.id]) for member in three.members))
    own = replace(base, configuration=told, configuration_at_end=told)
    return survey(node(1, own, containers=DOWN), node(2, None, containers=DOWN), unreachable_node(3))


@pytest.mark.parametrize("word", WORDS)
def test_dead_by_host_name_member_name_or_id_gives_the_same_diagnosis(word: str) -> None:
    found = diagnose(named(), RecoverOptions(frozenset({word})))
    assert found == diagnose(named(), RecoverOptions(frozenset({"etcd3"})))
    assert found.remedy is Remedy.RESET


def test_dead_prefers_a_host_name_to_an_equal_member_name() -> None:
    seen = named()
    first = seen.node("etcd1")
    assert first.log is not None
    told = first.log.configuration_at_end
    call = {1: "etcd3", 2: "etcd2", 3: "etcd1"}
    swapped = replace(told, members=tuple(replace(member, name=call[member.id]) for member in told.members))
    first = replace(first, log=replace(first.log, configuration=swapped, configuration_at_end=swapped))
    found = diagnose(Survey(seen.fleet, (first, *seen.nodes[1:]), seen.taken_at), RecoverOptions(frozenset({"etcd3"})))
    assert found.remedy is Remedy.RESET
    assert found.choice is not None
    assert found.choice.survivor == "etcd1"


def test_two_of_five_voters_can_be_declared_dead_by_their_ids() -> None:
    nodes = [node(n, log(n, [(2, 20)], voters=FIVE), containers=DOWN) for n in (1, 2)]
    seen = survey(*nodes, node(3, None, containers=DOWN), unreachable_node(4), unreachable_node(5))
    assert diagnose(seen, RecoverOptions(frozenset({"4", "5"}))).remedy is Remedy.RESET
    assert_blocked(diagnose(seen, RecoverOptions(frozenset({"4"}))), "unaccounted")


def test_the_election_timeout_is_the_longest_of_the_running_containers() -> None:
    from fleetrecover.cluster.leaders import DEFAULT_ELECTION, longest_election_timeout

    made = make_container(1, 3)
    assert isinstance(made.config, EtcdConfig)
    slow = replace(made, config=replace(made.config, election=7000))
    assert longest_election_timeout(survey(node(1, None, containers=(slow,)), node(2, None, containers=(made,)))) == 7.0
    assert (
        longest_election_timeout(survey(node(1, None, containers=(replace(slow, state="exited"),)))) == DEFAULT_ELECTION
    )


def test_an_unreachable_former_member_must_be_accounted_for() -> None:
    """It may have been reset by hand and be serving on its own."""
    old, new = log(1, [(1, 4)], voters=(1, 2, 3, 4)), log(2, [(1, 4), (2, 9)], voters=(1, 2, 3), removed=(4,))
    known = [node(1, old, containers=DOWN), node(2, new, containers=DOWN), node(3, None, containers=DOWN)]
    assert_blocked(found := diagnose(survey(*known, unreachable_node(4)), RecoverOptions()), "unaccounted")
    assert "--dead etcd4" in found.cause.advice if found.cause else False
    assert (
        diagnose(survey(*known, unreachable_node(4)), RecoverOptions(frozenset({"etcd4"}))).remedy is not Remedy.BLOCKED
    )
    # one that no log has ever heard of cannot
    assert diagnose(survey(*known, unreachable_node(5)), RecoverOptions()).remedy is not Remedy.BLOCKED


@pytest.mark.parametrize(
    ("parts", "proven"),
    [({}, False), ({"original": True}, True), ({"no_data": True}, True), ({"undone": True}, False)],
    ids=["was away then", "its data was exchanged", "it had none", "taken back without its survivor"],
)
def test_members_that_missed_a_reset_cannot_prove_completeness(parts: dict[str, bool], proven: bool) -> None:
    """Later writes are only on the reset member and the members that joined it."""
    manifest = RunManifest("r1", "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
    keep = replace(RunDir("r1", "/k/r1", manifest, containers=True, finished=True), **parts)  # type: ignore[arg-type]
    left = (node(number, log(number, [(2, 20)]), containers=DOWN, run_dirs=(keep,)) for number in (2, 3))
    choice = diagnose(survey(unreachable_node(1), *left), RecoverOptions(frozenset({"etcd1"}))).choice
    assert choice is not None
    assert (choice.proof is ProofKind.COMPLETE) is proven
    assert any("writes since run r1 recovered from etcd1" in each for each in choice.may_miss) is not proven
