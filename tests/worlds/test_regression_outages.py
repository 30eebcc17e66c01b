"""Regression tests for single outages. Each asserts its state, and that following the advice resolves it safely."""

import pytest

from fleetrecover.facts import RESEED, RESET, ROLE_LABEL, RUN_LABEL, Role
from fleetrecover.survivor.choice import ProofKind
from tests.worlds.builders import product  # noqa: F401 - an autouse fixture
from tests.worlds.disks import common
from tests.worlds.harness import Command
from tests.worlds.history import CLUSTER
from tests.worlds.regressions import Outage, available, fault, fenced, has_part, open_run

DISABLE = "docker update --restart=no etcd && docker stop etcd"
DISCARD = "docker stop -t 30 etcd && mv /var/lib/etcd/member /var/lib/etcd/member.given-up"


def is_alone(host):
    """Whether it is the only voter of a cluster that it made with --force-new-cluster."""
    return host.containers[0].forced and host.process.serving and host.disk.roster().voters == {host.disk.member}


def home_of(member, by):
    """Return the number of the host that gives a member its name and peer URL, according to the WAL of the host `by`."""
    return by.disk.roster().hosts[member]


# --- members and their names ---


def test_a_missing_member_is_declared_dead_by_id_if_a_reachable_one_has_its_name():
    o = Outage(20274493)
    assert o[5].accessible and home_of(o[5].disk.member, by=o[5]) == home_of(0x102, by=o[4])
    assert any("102" in answer.command.dead for answer in o.ends_as().answers)


def test_wiped_hosts_use_a_members_name_for_another_id():
    o = Outage(20337829)
    assert not o[1].disk.writes and not o[3].disk.writes
    assert o[2].disk.member != o[3].disk.member
    assert home_of(o[2].disk.member, by=o[2]) == home_of(o[3].disk.member, by=o[1])
    o.ends_as()


def test_a_host_without_a_container_has_a_member_with_another_hosts_url():
    o = Outage(20306925)
    assert not o[1].containers and home_of(o[1].disk.member, by=o[1]) == 2
    o.ends_as()


def test_the_disk_of_a_member_declared_dead_by_name_returns_on_another_host():
    o = Outage(90001772)
    assert o.recover("etcd-n3", "n1", "n2", "n4").code == 10
    o.bring_back("n2")
    assert home_of(o[2].disk.member, by=o[2]) == 3 and "etcd-n3" in o.dead
    o.ends_as()


def test_a_member_whose_disk_was_overwritten_is_declared_dead_by_id():
    o = Outage(60003911)
    assert 3 in o[1].disk.roster().voters - {host.disk.member for host in o.world.hosts}
    assert o[3].disk.member == 5
    o.by_hand(DISCARD, "n5")  # its data is of another cluster
    assert (o.recover().code, o.recover("3").code) == (12, 0)
    o.ends_as()


def test_the_member_of_a_host_that_is_off_leads_from_a_cloned_disk():
    o = Outage(40003182)
    assert o[6].trouble == "off" and o[4].disk.member == o[6].disk.member and o[4].process.leads
    o.ends_as()


def test_a_member_runs_on_another_host_while_its_own_is_declared_dead():
    o = Outage(20297964)
    assert o[3].process.serving and home_of(o[3].disk.member, by=o[3]) == 4 and "n4" in o.dead
    o.ends_as()


def test_running_members_would_have_quorum_only_by_an_uncommitted_change():
    o = Outage(30003276)
    o.bring_back("n1", "n4")
    running, disk = {host.disk.member for host in o.world.running()}, o[4].disk
    proposed, committed = disk.roster().voters, disk.roster(disk.commit).voters
    assert 2 * len(running & proposed) > len(proposed) and 2 * len(running & committed) <= len(committed)
    assert not available(o.world)
    o.ends_as()


# --- wiped disks ---


def test_wiped_members_diverge_above_the_commit_index_on_their_disks():
    o = Outage(20286756)
    assert available(o.world) == {2, 3}
    assert o[2].disk.commit <= common(o[1].disk.entries, o[2].disk.entries) < o[2].process.known
    o.ends_as()


def test_an_empty_host_returns_to_a_cluster_that_never_had_a_write():
    o = Outage(20337627)
    o.bring_back("n1")
    o.recover("n2", survivor="n3")
    o.bring_back("n2")
    assert available(o.world) and not o.world.acknowledged and not o[2].disk.writes
    o.ends_as()


def test_a_wiped_member_bootstraps_while_the_others_are_being_fenced():
    o = Outage(20356329)
    o.bring_back("n5")
    o.by_hand(DISCARD, "n4", "n1", "n3")
    assert o[6].disk is None and o[6].containers[0].state == "restarting"
    o.recover()
    [run] = o[6].kept.values()
    assert run.no_data and [disk.writes for disk in run.parts.values()] == [frozenset()]
    o.ends_as()


def test_a_wal_ends_before_its_databases_index_beside_available_wiped_members():
    o = Outage(21040722)
    assert o[3].disk.applied > len(o[3].disk.entries)
    assert available(o.world) == {1, 2} and not o[1].disk.writes
    o.ends_as()


def test_two_wiped_removed_members_acknowledged_a_write_of_their_own():
    o = Outage(21066203)
    assert not {o[1].disk.member, o[3].disk.member} & o[2].disk.roster().voters
    assert (o[1].disk.writes & o[3].disk.writes & o.world.acknowledged) - o[2].disk.writes
    o.ends_as()


def test_a_wiped_removed_member_has_a_write_that_a_snapshot_erased_on_its_peers():
    o = Outage(44059180)
    assert o[3].disk.member not in o[4].disk.roster().voters
    for peer in (o[2], o[5]):
        assert (o[3].disk.writes & o.world.acknowledged) - peer.disk.writes
        assert peer.disk.first > peer.disk.snapshot > len(o[3].disk.entries)
    o.ends_as()


def test_a_member_applied_more_than_available_wiped_ones_but_nothing_was_written():
    o = Outage(48033944)
    assert not o.world.acknowledged and available(o.world) == {2, 3}
    assert o[1].disk.applied > max(o[2].disk.applied, o[3].disk.applied)
    o.ends_as()


def test_a_member_applied_an_entry_that_the_most_recent_wal_lacks():
    o = Outage(50002452)
    assert o[1].disk.last == max(host.disk.last for host in o.world.hosts)
    assert o[3].disk.applied > common(o[1].disk.entries, o[3].disk.entries)
    o.ends_as()


# --- hosts that were reset by hand ---


def test_a_host_with_the_force_flag_is_available_alone_beside_the_cluster():
    o = Outage(20314042)
    o.bring_back("n1", "n3", "n4")
    assert is_alone(o[4]) and available(o.world) > {4}
    o.ends_as()


def test_a_host_was_reset_by_hand_on_another_members_disk():
    o = Outage(21073490)
    assert is_alone(o[2]) and home_of(o[2].disk.member, by=o[1]) == 5
    o.ends_as()


def test_a_reset_member_is_cut_off_and_another_host_has_a_copy_of_its_disk():
    o = Outage(21096324)
    assert is_alone(o[1]) and o[1].trouble == "cut" and o[3].disk.member == o[1].disk.member
    o.ends_as()


def test_a_host_is_cut_off_and_available_alone_on_a_swapped_disk():
    o = Outage(47014848)
    assert is_alone(o[2]) and o[2].trouble == "cut" and o[4].accessible
    homes = o[3].disk.roster(o[3].disk.commit).hosts
    assert (homes[o[2].disk.member], homes[o[4].disk.member]) == (4, 2)
    o.ends_as()


def test_the_restart_policy_of_a_rebuilt_container_is_removed_by_hand():
    o = Outage(40003382)
    o.recover()
    o.bring_back("n1")
    o.recover()
    o.bring_back("n4")
    o.by_hand(DISABLE, "n5")
    assert RUN_LABEL in o[5].named("etcd").labels and o[5].named("etcd").restart_policy == "no"
    o.ends_as()


# --- the survivor ---


def test_the_survivors_container_was_removed():
    o = Outage(8300811)
    assert not o[3].containers
    assert next(plan.survivor for answer in o.ends_as().answers for plan in answer.plans) == "n3"


def test_the_named_survivor_loses_power_during_the_run():
    o = Outage(20265484)
    answer = o.recover("n3", survivor="n1", fault=fault("power", "n1", when=lambda world: world.host("n2").kept))
    assert answer.code == 21 and open_run(o[2]).manifest.survivor == "n1" and o[1].trouble == "off"
    o.ends_as()


def test_the_named_survivor_is_empty_and_the_data_returns_on_another_host():
    o = Outage(40005130)
    o.recover("n1", "n2", "n4", survivor="n3")
    o.bring_back("n2")
    assert o.survivor == "n3" and not o[3].disk.writes and o[2].disk.writes
    o.ends_as()


def test_a_host_outside_the_reseeded_cluster_returns_with_the_only_data():
    o = Outage(30002187)
    o.recover("n3")
    o.bring_back("n3")
    assert o[3].disk.member not in o[1].disk.roster().voters
    assert o[3].disk.writes and not o[1].disk.writes | o[2].disk.writes
    assert o.recover().code == 12
    o.by_hand("docker stop -t 30 etcd", "n1", "n2")
    assert o.recover(survivor="n1").plans[-1].method.name == RESEED
    o.ends_as()


def test_the_survivor_is_destroyed_while_another_host_is_declared_dead():
    o = Outage(21000777)
    o.recover("n1", fault=fault("burn", "n2", when=has_part("original", "n2", "n3")))
    assert open_run(o[3]).manifest.survivor == "n2" and o[2].gone and open_run(o[3]).manifest.dead == ("n1",)
    o.ends_as()


def test_the_survivor_is_destroyed_during_a_reseed_and_another_host_has_no_container():
    o = Outage(44029720)
    assert not o[3].containers
    o.bring_back("n1")
    o.recover(fault=fault("burn", "n2", when=has_part("work", "n1")))
    assert (open_run(o[1]).manifest.survivor, open_run(o[1]).manifest.method) == ("n2", RESEED) and o[2].gone
    o.ends_as()


def test_one_side_of_a_split_is_discarded_and_the_other_sides_host_is_destroyed():
    o = Outage(22031739)
    o.recover("n1")
    o.bring_back("n1")
    o.by_hand(DISCARD, "n2", "n3")
    o.recover(fault=fault("burn", "n1", when=has_part("work", "n2", "n3")))
    assert o[2].given_up and o[3].given_up and open_run(o[2]).manifest.survivor == "n1" and o[1].gone
    o.ends_as()


def test_a_reseeds_survivor_is_destroyed_and_a_host_is_available_alone_without_the_backups_entries():
    o = Outage(45002127)
    o.bring_back("n1")
    o.recover("n3", "n4", "n5", fault=fault("burn", "n1", when=has_part("work", "n2")))
    run = open_run(o[2])
    o.by_hand(f"mv /var/lib/etcd.fleetrecover/{run.manifest.run}/work/member /var/lib/etcd/member", "n2")
    o.bring_back("n4", "n5")
    assert (run.manifest.survivor, run.manifest.method) == ("n1", RESEED) and o[1].gone and is_alone(o[5])
    backup = run.parts["original"].entries
    assert common(backup, o[5].disk.entries) < len(backup)
    o.ends_as()


# --- interrupted runs ---


def test_a_join_fails_right_after_the_member_was_added():
    o = Outage(5000839)
    assert o[1].named("etcd").labels[ROLE_LABEL] == Role.JOINING.value and not o[1].process
    o.recover("n3", "n4")
    o.bring_back("n3")
    o.recover("n4", fault=fault("fail", "n3", when=lambda world: world.leader().disk.roster().learners))
    assert available(o.world) and not o[3].process
    o.ends_as()


def test_a_run_that_began_as_a_reseed_resumes_as_a_reset():
    o = Outage(30005606)
    o.bring_back("n2")
    began = o.recover("n1", "n3", "n5", fault=fault("power", "n2", when=fenced("n2"))).plans[-1]
    o.bring_back("n1")
    o.by_hand(DISCARD, "n1")
    o.bring_back("n2")
    resumed = o.recover("n3", "n5").plans[-1]
    assert (began.method.name, resumed.method.name, resumed.run) == (RESEED, RESET, began.run)
    o.ends_as()


def test_a_repair_is_interrupted_between_the_backup_and_the_new_data():
    o = Outage(30002764)
    o.bring_back("n2")
    o.recover(fault=fault("interrupt", when=has_part("original", "n1")))
    assert open_run(o[1]).manifest.kind == "repair" and o[1].disk is None
    o.ends_as()


def test_a_survivor_without_data_is_named_after_an_interrupted_repair():
    o = Outage(21009133)
    o.recover("n2", "n3", fault=fault("interrupt", when=has_part("original", "n4")))
    assert open_run(o[4]).manifest.kind == "repair" and o[6].disk is None
    o.survivor = "n6"
    o.ends_as()


def test_a_recovery_from_data_that_the_others_started_without_is_interrupted():
    o = Outage(21094535)
    o.recover("n2", "n4")
    o.bring_back("n2", "n4")
    assert available(o.world) == {1, 3} and common(o[2].disk.entries, o[1].disk.entries) < len(o[2].disk.entries)
    o.by_hand(DISCARD, "n1", "n3")
    answer = o.recover(fault=fault("interrupt", when=has_part("original", "n2")))
    assert (answer.code, answer.plans[-1].survivor) == (130, "n2")
    o.ends_as()


# --- undo ---


def test_an_undo_misses_a_host_that_is_gone_for_good():
    o = Outage(20289781)
    o.by_hand(DISCARD, "n1")  # it is available alone, and a repair beside it could not be undone
    o.bring_back("n3")
    run = o.recover("n4", "n5").plans[-1].run
    o.bring_back("n4")
    answer = o.run(Command("undo", run=run, whatever=True))
    assert o[5].gone and answer.code == 21 and "n5" in answer.message and o[2].kept[run].undone
    o.ends_as()


def test_an_undo_cannot_query_a_survivor_that_took_a_write_and_was_destroyed():
    o = Outage(47019486)
    o.recover("n3", fault=fault("burn", "n2", when=fenced("n1")))
    o.bring_back("n3")
    plan = o.recover("etcd-n4", "n2", fault=fault("burn", "n3", when=lambda world: available(world) == {3})).plans[-1]
    assert plan.survivor == "n3" and o[3].gone and o[3].disk.term > o[3].kept[plan.run].parts["original"].term
    assert Command("undo", run=plan.run, whatever=True) in [answer.command for answer in o.ends_as().answers]


# --- the best remaining data has no readable WAL, so the advice leads to a snapshot ---


def test_the_survivor_is_destroyed_and_then_another_host_during_the_undo():
    o = Outage(44010950)
    o.recover("n3")
    o.bring_back("n3")
    o.by_hand(DISABLE, "n3")
    o.by_hand(DISCARD, "n1", "n2")
    plan = o.recover(fault=fault("burn", "n3", when=has_part("original", "n3"))).plans[-1]
    o.run(Command("undo", run=plan.run, whatever=True), fault("burn", "n1", when=lambda _: True))
    assert plan.survivor == "n3" and o[3].gone and o[1].gone
    # n2's backup is offered before a snapshot.
    assert "undo" in [answer.command.verb for answer in o.ends_as().answers] and available(o.world) == {2}


@pytest.mark.parametrize(("seed", "foreign_hosts"), [(44033945, 2), (44034199, 1)])
def test_beside_a_foreign_cluster_the_latest_data_is_a_database_without_a_wal(seed, foreign_hosts):
    o = Outage(seed)
    assert sum(host.disk is not None and host.disk.cluster != CLUSTER for host in o.world.hosts) == foreign_hosts
    assert not o[1].disk.sound
    night = o.ends_as("escalated")
    [live] = available(o.world)
    assert o[1].disk.applied > common(o[1].disk.entries, o[live].disk.entries)
    assert "fleetrecover snapshot" in night.why


# --- sides that are given up ---


def test_a_member_with_its_own_id_in_another_cluster_is_replaced_and_not_started():
    o = Outage(1138)
    assert o[4].disk.member == 4 and o[4].disk.cluster != o[5].disk.cluster
    o.ends_as()
    assert o[4].disk.cluster == o[5].disk.cluster


def test_a_reseed_that_gave_up_a_diverged_side_resumes():
    o = Outage(1299)
    o.bring_back("n3")
    o.by_hand("docker stop -t 30 etcd", "n1")
    assert "diverged" in o.recover().message
    assert o.recover(survivor="n3", fault=fault("fail", "n3", when=has_part("original", "n3"))).code == 21
    assert o.recover(survivor="n3").code == 0


def test_a_host_joins_after_a_reseed_whose_leader_had_no_container():
    o = Outage(400)
    assert not o[3].containers and o[4].disk.member not in o[3].disk.roster().voters
    o.ends_as()
    assert o[3].process.leads and o[4].process.serving


def test_an_undo_does_not_let_the_leader_overwrite_the_side_that_was_given_up():
    o = Outage(1514)
    given_up = o[1].disk.writes - o[2].disk.writes
    assert given_up and available(o.world) == {1, 3}
    o.bring_back("n2")
    [plan] = o.recover(survivor="n2").plans
    assert o.run(Command("undo", run=plan.run, whatever=True)).code == 0
    assert o[1].process is None and given_up <= o[1].disk.writes


def test_a_member_whose_host_has_a_clone_of_the_side_that_is_given_up_can_be_declared_dead():
    o = Outage(2862)
    assert o[1].disk.member == o[2].disk.member == 2
    assert "--dead 1" in str(o.recover(survivor="n3").hints)
    assert o.recover("1", survivor="n3").code == 0


def test_a_newer_database_without_a_wal_is_discarded_as_advised_and_named_as_the_loss():
    o = Outage(6027)
    assert not o[5].disk.sound and o[5].disk.revision > o[3].disk.revision
    assert "to discard that data" in str(o.recover("n1", "n2", "n4").hints)
    answer = o.recover("n1", "n2", "n4", survivor="n3")
    assert (answer.code, answer.choices[0].loses) == (10, "the data of n5")


def test_a_member_that_a_recovery_removed_can_be_chosen_over_the_recovered_cluster():
    o = Outage(6027)
    o.recover("n1", "n2", "n4", survivor="n3")
    o.bring_back("n1", "n2")
    assert o[1].disk.member not in o[3].disk.roster().voters
    newest = o[1].disk.writes
    assert "--survivor n3" in str(o.recover("n4").hints)  # the advice keeps the running cluster
    assert o.recover("n4", survivor="n1").code == 10
    assert newest <= o[3].disk.writes


@pytest.mark.parametrize(("seed", "survivor"), [(6598, "n3"), (6802, None)], ids=["over data", "on empty disks"])
def test_the_seeds_of_an_unproven_survivor_do_not_prove_each_other_complete(seed, survivor):
    o = Outage(seed)
    if survivor is None:
        o.by_hand("docker stop -t 30 etcd && mv /var/lib/etcd/member /var/lib/etcd/member.copy", "n1")
    assert o.recover(survivor=survivor, fault=fault("burn", "n3", when=has_part("work", "n1", "n2"))).code == 21
    [run] = o[1].kept
    work = f"/var/lib/etcd.fleetrecover/{run}/work"
    o.by_hand(f"mv {work}/member /var/lib/etcd/member && rmdir {work}", "n1", "n2")
    answer = o.recover("n3")
    assert (answer.code, answer.choices[0].proof) == (10, ProofKind.BEST)


def test_a_running_member_that_is_given_up_is_replaced_although_it_counts_towards_the_quorum():
    o = Outage(6325)
    o.bring_back("n1")
    assert available(o.world) == {3} and o[1].process is not None and o[2].process is None
    o.ends_as()
    assert available(o.world) == {1, 2, 3}


def test_a_member_whose_disk_was_swapped_with_the_survivors_can_be_declared_dead():
    o = Outage(13063)
    assert (o[2].disk.member, o[3].disk.member) == (3, 2)
    o.recover("n2", "n3")
    o.bring_back("n3")
    assert "--dead 3" in str(o.recover(survivor="n3").hints)
    assert o.recover("3", "n2", survivor="n3").code == 10


def test_a_reseed_resumes_if_only_the_side_that_it_gives_up_was_backed_up():
    o = Outage(12705)
    o.bring_back("n2")
    assert "diverged" in o.recover().message
    assert o.recover(survivor="n3", fault=fault("interrupt", "n3", when=has_part("original", "n1"))).code == 130
    assert not has_part("original", "n3")(o.world)
    assert o.recover(survivor="n3").code == 0


def test_a_reseed_promotes_a_learner():
    o = Outage(12705)
    o.bring_back("n2")
    [learner] = o[3].disk.roster().learners
    answer = o.recover(survivor="n3")
    assert (answer.code, answer.plans[0].method.name) == (0, RESEED)
    assert o[2].disk.member == learner and learner in o[3].disk.roster().voters


def test_a_reseed_that_gives_up_a_side_resumes_without_the_survivor_being_named_again():
    o = Outage(31390)
    o.recover("n2", survivor="n1")
    o.bring_back("n2")
    assert available(o.world) == {1, 3}
    assert o.recover(survivor="n2", fault=fault("interrupt", when=has_part("original", "n1", "n2", "n3"))).code == 130
    assert o.recover().code == 0


def test_the_kept_member_is_not_elected_by_the_side_that_is_given_up_during_the_fence():
    o = Outage(35767)
    assert available(o.world) == {1, 3} and o[2].process is not None
    [plan] = o.recover(survivor="n2").plans
    assert all(o[number].kept[plan.run].parts["original"].roster().voters == {1, 2, 3} for number in (1, 3))


def test_the_host_on_which_the_leader_may_run_is_named():
    o = Outage(28043)
    assert o[1].trouble == "login" and o[1].process.leads and o[1].disk.member == 2
    o.by_hand("mv /var/lib/etcd/member /var/lib/etcd/member.copy", "n2")
    assert "fix the login to n1" in str(o.recover().hints)
    o.ends_as()


def test_a_member_whose_swapped_disk_is_given_up_can_be_declared_dead():
    o = Outage(43515)
    assert o[3].disk.member == 1 and o[3].disk.roster().voters == {1}
    assert "--dead 1" in str(o.recover(survivor="n1").hints)
    assert o.recover("1", survivor="n1").code == 0


def test_an_unreachable_survivor_is_not_reported_as_having_no_wal():
    o = Outage(45106)
    assert available(o.world) == {2} and o[3].trouble == "off"
    o.by_hand(DISCARD, "n1")
    answer = o.recover(survivor="n3")
    assert answer.code == 20 and "bring n3 back" in answer.hints[0][0]
