"""The methods of the released planner classes return the steps that today's functions plan."""

from __future__ import annotations

from dataclasses import replace

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import WorkDir
from tests.compat.test_wrappers import released
from tests.fakes.nodes import DATA, WAL, FakeFleet, address, make_db
from tests.fakes.recovery import NEXT, RUN
from tests.planning.builders import PATHS, degraded_fleet, fleet_with_failed_join, with_node


def maker_of(survey, **options):
    wish = RecoverOptions(**options)
    maker = released("decide.plan", "Maker")
    return maker(survey=survey, diagnosis=diagnose(survey, wish), wish=wish, run=RUN, started="", tool="")


def kinds(steps):
    return [type(step) for step in steps]


def names(stages):
    return [stage.name for stage in stages if stage is not None]


def seat_of(maker, host):
    return next(seat for seat in maker.diagnosis.seats if seat.host == host)


@pytest.fixture
def lost():
    """The maker for three stopped members, of which only n1 has data."""
    return maker_of(FakeFleet.broken(3, wiped=2).survey(), method="reset")


@pytest.fixture
def serving():
    """The maker for a cluster with quorum, whose n3 has lost its data."""
    return replace(maker_of(degraded_fleet(3, 1).survey()), run=NEXT)


def test_a_site_names_the_instances_and_paths_of_reachable_nodes():
    survey = FakeFleet.broken(3, dead=1).survey()
    site = released("decide.site", "Site")(survey=survey, run=RUN, started="", tool="")
    n1, n2 = site.nodes()
    assert (n1.name, n2.name) == ("n1", "n2")
    assert site.where(n1) == ("n1", site.paths(n1), site.data(n1)) == ("n1", PATHS, DATA)
    assert (site.name(n1), site.keep(n1), site.fleet_policy()) == ("etcd", None, "always")
    assert site.rt(n1).config(n1.containers[0].spec).advertise_peer_urls == (f"https://{address(1)}:2380",)


def test_a_new_run_is_recorded_with_its_survivor(lost):
    n1 = lost.survey.node("n1")
    assert lost.resets and lost.open_run is None and not lost.adopted(n1) and not lost.dead(n1)
    [step] = lost.open(n1, "n1")
    assert step.pin == lost.pin("n1") and (step.pin.survivor, step.pin.kind) == ("n1", "reset")
    opening = s.stage("open", "", [[step]])
    assert lost.to_close(n1, [opening]) and not lost.to_close(n1, [])
    assert names(lost.around_units([opening])) == ["open"]
    assert lost.close_stale(n1) == []
    assert lost.discard(n1) == "discarded-1"


def test_fencing_stops_etcd_and_the_rolling_snapshots(lost):
    n1 = replace(lost.survey.node("n1"), helpers=((s.ROLLING, "running"),))
    assert [node.name for node in lost.to_fence()] == ["n1", "n2", "n3"]
    assert kinds(lost.fence(n1)) == [s.Fence]
    assert kinds(lost.rolling(n1) + lost.rolling_again(n1)) == [s.StopNeighbours, s.StartNeighbours]
    assert lost.quarantines(n1) == (PATHS.quarantine_name("etcd"),) and lost.leftover(n1) == ()


def test_a_runs_joiner_is_a_leftover_to_the_next_run():
    maker = maker_of(fleet_with_failed_join(running=False, keep="open").survey())
    n3 = maker.survey.node("n3")
    assert maker.replaced_by(n3) == "etcd"
    maker.run = "another"
    assert maker.replaced_by(n3) is None and kinds(maker.leftovers(n3)) == [s.RemoveLeftover]


def test_a_stopped_instance_is_started_by_its_own_definition(lost):
    n1 = lost.survey.node("n1")
    [container] = n1.containers
    assert lost.own(n1) == container and lost.spec(n1, container) == container.spec
    [step] = lost.start_own(n1, waits_for="nothing")
    assert isinstance(step, s.StartOriginal) and step.waits_for == "nothing"
    assert lost.within("n1") == ""


def test_a_copy_that_does_not_fit_needs_a_reflink_or_a_work_dir(lost):
    n1 = lost.survey.node("n1")
    assert lost.need(n1) == (10**6, False)
    full = replace(n1, data=replace(n1.data, size=10**9, free=5 * 10**8, filesystem="xfs"))
    assert lost.need(full) == (10**9, True) and kinds(lost.probe_reflink(full)) == [s.ProbeReflink]
    assert not lost.keeps_elsewhere(full, None)
    lost.work = WorkDir("/big", "/big", free=10**10)
    assert lost.keeps_elsewhere(full, None) and lost.keep_elsewhere(full, None, PATHS, DATA).work == "/big"


def test_a_reseed_refuses_a_work_dir(lost):
    lost.refuse_work_dir()
    lost.wish = RecoverOptions(work_dir="/big")
    with pytest.raises(Refused, match="--work-dir only applies to a reset"):
        lost.refuse_work_dir()


def test_a_separate_wal_is_measured_and_refused_on_a_mount_point():
    maker = maker_of(FakeFleet.broken(3, wiped=2, wal=True).survey())
    n1 = maker.survey.node("n1")
    assert (maker.wal_size(n1), maker.wal_again(n1), maker.scattered(n1)) == (10**5, 0, None)
    mounted = replace(n1, data=replace(n1.data, wal_mount=True))
    assert WAL in maker.scattered(mounted)
    with pytest.raises(Refused, match="mount point"):
        maker.refuse_scattered(mounted)
    assert maker.walled(n1, n1) is None


def test_hosts_that_cannot_join_are_left_out_with_the_reason():
    survey = FakeFleet.broken(5, dead=1).survey()
    n1, n2 = survey.nodes[:2]
    survey = with_node(survey, "n1", db=make_db(n1.log, "3.4.23"))
    survey = with_node(survey, "n2", data=replace(n2.data, free=10**8))
    maker, (n1, n2) = maker_of(survey, dead=frozenset({"n5"})), survey.nodes[:2]
    assert [node.name for node in maker.joiners("n1")] == ["n3", "n4"]
    assert maker.left_out == {"n2": maker.cannot_join(n2, n1), "n5": "declared dead"}
    assert "only 100 MB are free" in maker.crowded(n2, n1)


def test_a_joiner_is_prepared_added_as_a_learner_and_handed_over(lost):
    n1, n2, n3 = lost.survey.nodes
    assert s.KeepData in kinds(lost.prepare(n1, n1)) and s.KeepData not in kinds(lost.prepare(n1, n1, seated=True))
    spec, replaced = lost.join_spec(n2, n1)
    assert replaced == () and lost.member_of(n2, spec)[1] == (f"https://{address(2)}:2380",)
    assert lost.etcd_address(n2) == address(2) and DATA in lost.made_anew(n2)
    assert lost.learners(n1)
    assert kinds(lost.grow(n2, n1).steps) == [s.AddMember, s.Join, s.StartOriginal, s.Promote]
    assert [step.node for step in lost.settle([(n2, True), (n3, True)], n1).steps] == ["n3"]
    assert isinstance(lost.takes_over(n3, joins=True), s.StartOriginal)
    assert lost.settled == {"n2", "n3"}


def test_a_reset_copies_the_survivors_data_and_adds_the_others(lost):
    n1 = lost.survey.node("n1")
    steps = lost.reset_steps(n1, None, PATHS, DATA)
    assert kinds(steps) == [s.KeepData, s.CopyData, s.RaiseCommit, s.Quarantine, s.Adopt]
    assert lost.quarantine(n1, n1.log, n1.containers[0].spec, PATHS, DATA) in steps
    assert lost.survivor_lane(n1, alone=False) == steps + lost.start_own(n1, waits_for="nothing")
    assert lost.pending(n1) == {} and lost.place_survivor(n1) is None
    assert lost.seated(n1, {"n1": seat_of(lost, "n1")}) and not lost.seated(n1, {})
    stages, joins = lost.reset("n1")
    assert (names(stages), joins) == (["fence", "reset", "join-n2", "join-n3"], ["n2", "n3"])


def test_a_plan_leaves_its_method_in_the_maker(lost):
    assert lost.plan().method == lost.method and lost.method.name == "reset"


def test_members_that_have_their_data_are_started():
    assert names(maker_of(FakeFleet.broken(3).survey()).start()) == ["start", "quorum"]


def test_a_repair_replaces_the_member_without_data(serving):
    stages, joins = serving.repair(None)
    assert names(stages) == ["open", "prepare", f"remove-{seat_of(serving, 'n3').label}", "join-n3"]
    assert joins == ["n3"] and not serving.names_only


def test_a_repair_of_a_name_alone_sets_names_only():
    fleet = degraded_fleet(3, 0)
    fleet.node("n2").container = replace(fleet.node("n2").container, name="etcd-old")
    maker = maker_of(fleet.survey())
    assert kinds(maker.name_back(maker.survey.node("n2"))) == [s.GiveNameBack]
    maker.repair(None)
    assert maker.names_only


def test_members_are_changed_through_the_leader_unless_they_are_alive(serving):
    chief, second, third = serving.leader(), seat_of(serving, "n2"), seat_of(serving, "n3")
    assert chief.name == "n1" and serving.healthy(second) and not serving.healthy(third)
    step = serving.remove_dead(third, chief)
    assert step == serving.remove(third, chief, "declared dead") and step.member_id == third.id
    assert serving.removal(step, chief).steps == (step,)
    assert serving.spelt(third) == third.label
    assert serving.update(chief, third, ("https://new:2380",), detour=False).peer_urls == ("https://new:2380",)
    with pytest.raises(Refused, match="responding and healthy"):
        serving.remove_dead(second, chief)


def test_a_healthy_voter_needs_nothing_and_a_learner_its_promotion(serving):
    chief, n2, seat = serving.leader(), serving.survey.node("n2"), seat_of(serving, "n2")
    own, learner = serving.own(n2), replace(seat, learner=True)
    assert serving.mend_healthy(n2, seat, chief, own) == []
    assert not serving.ended(n2, own) and not serving.follows(n2, seat) and serving.needed(n2, seat) is None
    promotion = serving.promotion(n2, learner, chief)
    assert kinds(promotion.steps) == [s.Promote] and serving.mend_healthy(n2, learner, chief, own) == [promotion]
