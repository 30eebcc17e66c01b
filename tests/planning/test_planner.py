"""The plan's safety lines, one at a time: each test fails where its line is inverted or dropped."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.instances import leftovers, original_restart_policy
from fleetrecover.cluster.interrupted import close_stale
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import adopted
from fleetrecover.cluster.runs import ActiveRun as UnderWay
from fleetrecover.diagnosis.advice import model_for
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.docker.spec import container_spec
from fleetrecover.errors import FleetRecoverError, Refused, Unsupported
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Proof, Role, RunDir, RunManifest
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import fence
from fleetrecover.planning.guards import check_plan
from fleetrecover.planning.instances import fleet_restart_policy, require_definition
from fleetrecover.planning.join import hand_over_stage, member_identity
from fleetrecover.planning.methods.reset import holds_voter_data, reset_steps
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.planner import definition_like
from fleetrecover.planning.run_record import close_stale_runs, needs_closing, recovery_manifest
from fleetrecover.planning.space import SPACE_MARGIN
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.containers import Containers
from tests.fakes import surveys
from tests.fakes.nodes import CLUSTER, DATA, FakeFleet, address, make_log
from tests.fakes.recovery import NEXT, RUN, all_steps, assert_whole, finish, interrupted_everywhere, planned
from tests.planning.builders import PATHS, changed, context, degraded, left_behind, made, of


def steps_of(plan: Plan, kind: type[s.Step]) -> list[s.Step]:
    return [step for step in plan.steps if isinstance(step, kind)]


# --- the reset ---


def test_a_reset_outside_of_quarantine_is_no_plan() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = of(fleet), fleet.survey().fleet
    [good] = [step for step in plan.steps if isinstance(step, s.Quarantine)]
    check_plan(known, plan)
    own = container_spec(good.spec)
    for spec in (replace(own, network="host"), replace(own, restart="always")):
        bad = replace(good, spec=spec)
        stages = (s.Stage("reset", "", ((bad,),)),)
        with pytest.raises(FleetRecoverError):
            check_plan(known, replace(plan, stages=stages))


def test_nothing_is_copied_before_it_was_moved_aside() -> None:
    """That the node was fenced is not enough."""
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = of(fleet), fleet.survey().fleet
    bare = [
        s.Stage(
            part.name, part.title, tuple(tuple(x for x in lane if not isinstance(x, s.KeepData)) for lane in part.lanes)
        )
        for part in plan.stages
    ]
    assert any(isinstance(step, s.CopyData) for step in plan.steps)
    with pytest.raises(FleetRecoverError, match="would be copied before it was backed up"):
        check_plan(known, replace(plan, stages=tuple(bare)))


def test_a_forced_container_is_neither_joined_nor_rebuilt() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = of(fleet), fleet.survey().fleet
    join = next(step for step in plan.steps if isinstance(step, s.Join))
    own = container_spec(join.spec)
    forced = replace(own, command=(*(own.command or ()), "--force-new-cluster"))
    with pytest.raises(FleetRecoverError):
        check_plan(known, replace(plan, stages=(*plan.stages, s.Stage("x", "", ((replace(join, spec=forced),),)))))


def test_only_the_survivor_whose_copy_is_in_place_is_left_unfenced() -> None:
    """Another node whose data looks like a proven copy of this run is stopped like all others."""
    fleet = FakeFleet.broken(3, wiped=1)
    pin = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    for node in fleet.nodes[:2]:
        proof = Proof(30, 7, 0, node.number, CLUSTER, "3.4.23")
        node.keeps[RUN] = RunDir(RUN, PATHS.root, pin, containers=True, original=True, proof=proof)
        node.kept = node.data
    fenced = {step.node for step in of(fleet).steps if isinstance(step, s.Fence)}
    assert fenced == {"n2", "n3"}


@pytest.mark.parametrize("part", ["partial", "work", "booted", "reset"])
def test_a_copy_that_is_not_whole_is_not_in_place(part: str) -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    proof = Proof(30, 7, 0, 1, CLUSTER, "3.4.23")
    keep = RunDir(RUN, PATHS.root, None, original=True, proof=proof)
    seen = changed(fleet.survey(), "n1", keeps=(keep,))
    assert adopted(seen.node("n1"), RUN)
    more: dict[str, Any] = {part: True}
    assert not adopted(changed(seen, "n1", keeps=(replace(keep, **more),)).node("n1"), RUN)


def test_only_the_runs_own_quarantines_are_cleared_away_before_the_copy() -> None:
    """One may have the name that an older version gave it; what stands for the node's own container stays."""
    fleet = FakeFleet.broken(3, wiped=2)
    own = fleet.nodes[0].container
    assert own is not None

    def ours(name: str, role: Role, run: str) -> Container:
        labels = {RUN_LABEL: run, ROLE_LABEL: role.value}
        return replace(own, id=name, name=name, labels=labels, restart_policy="no")

    made_before = [("old-name", Role.QUARANTINE, RUN), ("stands", Role.MEMBER, RUN), ("other", Role.QUARANTINE, NEXT)]
    fleet.nodes[0].others = [ours(*each) for each in made_before]
    [copy] = steps_of(of(fleet), s.CopyData)
    assert isinstance(copy, s.CopyData)
    assert copy.quarantine == (PATHS.quarantine_name("etcd"), "old-name")


def test_what_an_earlier_run_made_for_a_while_is_a_leftover() -> None:
    """Not what stays, nor what goes on, nor a trial's, which cleans up by itself."""
    own = FakeFleet.broken(1).nodes[0].container
    assert own is not None
    made = [
        (Role.JOINING, NEXT),
        (Role.QUARANTINE, NEXT),
        (Role.MEMBER, NEXT),
        (Role.JOINING, RUN),
        (Role.QUARANTINE, "trial-1"),
    ]
    there = tuple(
        replace(own, id=str(n), labels={RUN_LABEL: run, ROLE_LABEL: role.value}) for n, (role, run) in enumerate(made)
    )
    assert [each.id for each in leftovers(surveys.node(1, containers=(own, *there)), RUN)] == ["0", "1"]


def test_what_cannot_be_made_again_is_refused_by_name() -> None:
    seen = FakeFleet.broken(1).survey()
    [node] = seen.nodes
    [own] = node.containers
    assert own.config is not None and require_definition(context(seen), node, own) is own.spec
    for change, said in (
        ({"spec": None, "spec_problem": "--gpus"}, "a setting that cannot be reproduced: --gpus"),
        ({"config": None, "spec_problem": "a script"}, "container etcd: a script"),
        ({"config": replace(own.config, opaque="run.sh"), "spec_problem": "run.sh"}, "container etcd: run.sh"),
    ):
        odd: dict[str, Any] = dict(change)
        with pytest.raises(Unsupported, match=said):
            require_definition(context(seen), node, replace(own, **odd))


def test_who_has_no_peer_url_cannot_be_added() -> None:
    seen = FakeFleet.broken(1).survey()
    [node] = seen.nodes
    spec = container_spec(node.containers[0].spec)
    assert member_identity(context(seen), node, spec) == ("etcd-n1", ("https://10.0.0.1:2380",))
    less = replace(spec, command=tuple(word for word in spec.command or () if "advertise-peer-urls" not in word))
    with pytest.raises(Unsupported, match="lacks --name or --initial-advertise-peer-urls"):
        member_identity(context(seen), node, less)


def test_the_fleets_policy_is_that_of_the_first_that_starts_by_itself() -> None:
    seen = FakeFleet.broken(3).survey()
    [one], [two] = seen.nodes[0].containers, seen.nodes[1].containers
    seen = changed(seen, "n1", containers=(replace(one, restart_policy="no"),))
    seen = changed(seen, "n2", containers=(replace(two, restart_policy="unless-stopped"),))
    assert fleet_restart_policy(context(seen)) == "unless-stopped"
    nobody = replace(seen, nodes=seen.nodes[:1])
    assert fleet_restart_policy(context(nobody)) == "always"


def test_what_has_the_name_is_set_aside_though_it_is_down_for_good() -> None:
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    idle = replace(own, restart_policy="no")
    for there, fenced in (((idle,), ["etcd"]), ((own, replace(idle, id="x", name="other")), ["etcd"])):
        node = replace(seen.nodes[0], containers=there)
        [step] = fence(context(replace(seen, nodes=(node,))), node)
        assert isinstance(step, s.Fence) and [target.name for target in step.targets] == fenced


def test_what_goes_when_it_stops_is_left_alone_where_no_unit_makes_it_anew() -> None:
    """It is refused before; a plan would neither stop it nor make one like it."""
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    leaving = replace(own, state="running", spec=replace(container_spec(own.spec), auto_remove=True))
    node = replace(seen.nodes[0], containers=(leaving,))
    assert fence(context(replace(seen, nodes=(node,))), node) == []


def test_who_joins_is_asked_as_its_own_command_says_and_not_as_a_joiner_that_was_left() -> None:
    """Another run has made that one for a while, with what it knew then."""
    fleet = FakeFleet.broken(2)
    own = fleet.nodes[1].container
    assert own is not None
    labels = {RUN_LABEL: NEXT, ROLE_LABEL: Role.JOINING.value}
    old = replace(container_spec(own.spec), command=("etcd", "--listen-client-urls=http://10.0.0.2:4001"))
    left = replace(own, id="left", labels=labels, spec=old)
    fleet.nodes[1].container, fleet.nodes[1].others = None, [left]
    fleet.nodes[1].keeps[NEXT] = RunDir(NEXT, "/k", RunManifest(NEXT, "fake", "n1", "2026-01-01T00:00:00Z", "reset"))
    seen = fleet.survey()
    part = hand_over_stage(context(seen), [(seen.node("n2"), True)], seen.node("n1"))
    assert part is not None
    [asked] = [step for step in part.steps if isinstance(step, s.Reopen)]
    assert member_identity(context(seen), seen.node("n2"), asked.spec) == ("etcd-n2", ("https://10.0.0.2:2380",))


def test_a_policy_that_is_as_it_was_is_not_given_back() -> None:
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    pin = RunManifest(NEXT, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    for policy, steps in (("always", [s.CloseEarlier]), ("no", [s.RestorePolicy, s.CloseEarlier])):
        keep = RunDir(NEXT, "/k", pin, finished=True, stale=True, policies={own.id: "always"})
        node = replace(seen.nodes[0], keeps=(keep,), containers=(replace(own, restart_policy=policy),))
        assert [type(step) for step in close_stale_runs(context(replace(seen, nodes=(node,))), node)] == steps


def test_data_that_lies_aside_is_no_voters_that_could_be_started() -> None:
    """The log that is read there is the one that was moved, whoever's it is."""
    fleet = FakeFleet.broken(3)
    there = fleet.survey()
    data = there.node("n2").data
    assert data is not None
    pending = {"n2": next(seat for seat in diagnose(there, RecoverOptions()).seats if seat.host == "n2")}
    moved = changed(there, "n2", data=replace(data, has_member=False))
    assert holds_voter_data(context(there), there.node("n2"), pending)
    assert not holds_voter_data(context(there), moved.node("n2"), pending)


def test_a_voter_that_is_waited_for_is_started_on_its_own_data_alone() -> None:
    there = FakeFleet.broken(3).survey()
    pending = {"n2": next(seat for seat in diagnose(there, RecoverOptions()).seats if seat.host == "n2")}
    assert not holds_voter_data(context(there), replace(there.node("n2"), log=make_log(3, 3, 18)), pending)
    assert not holds_voter_data(context(there), there.node("n3"), pending)


@pytest.mark.parametrize(
    ("keep", "steps"),
    [
        ({}, ["KeepData original", "CopyData", "RaiseCommit", "Quarantine", "Adopt"]),
        ({"original": True}, ["KeepData discarded-1", "CopyData", "RaiseCommit", "Quarantine", "Adopt"]),
        ({"original": True, "work": True}, ["KeepData discarded-1", "Quarantine", "Adopt"]),
        (
            {"original": True, "work": True, "booted": True},
            ["KeepData discarded-1", "CopyData", "RaiseCommit", "Quarantine", "Adopt"],
        ),
        (
            {"original": True, "proof": Proof(30, 7, 0, 1, CLUSTER, "3.4.23")},
            ["KeepData discarded-1", "CopyData", "RaiseCommit", "Quarantine", "Adopt"],
        ),
        ({"original": True, "reset": True}, ["KeepData discarded-1", "CopyData", "RaiseCommit", "Quarantine", "Adopt"]),
        (
            {"original": True, "reset": True, "proof": Proof(30, 7, 0, 1, CLUSTER, "3.4.23")},
            ["KeepData discarded-1", "Adopt"],
        ),
    ],
    ids=["nothing", "moved aside", "copied", "booted", "of an answer alone", "reset, without its answer", "proven"],
)
@pytest.mark.parametrize("there", [True, False], ids=["beside other data", "alone"])
def test_a_reset_goes_on_from_what_lies_there(keep: dict[str, Any], steps: list[str], there: bool) -> None:
    """Whatever has come in the survivor's place since its data was moved is put aside, too."""
    seen = FakeFleet.broken(3, wiped=2).survey()
    pin = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    node = seen.node("n1")
    assert node.data is not None
    kept = RunDir(RUN, PATHS.root, pin, containers=True, **keep)
    node = replace(node, keeps=(kept,), data=replace(node.data, has_member=there))
    left = reset_steps(context(seen), node, kept, PATHS, DATA)
    told = [f"{type(step).__name__} {getattr(step, 'part', '')}".rstrip() for step in left]
    assert told == [each for each in steps if there or not each.startswith("KeepData") or not keep]


def test_what_is_written_down_of_a_run_that_is_gone_on_with() -> None:
    """One that has moved data in a reset stays one; another run's kind and method are no matter of this one."""
    seen = degraded(3, 1).survey()
    there = diagnose(seen, RecoverOptions())
    for run, kind, pinned, kept in (
        (RUN, "reset", True, ("reset", "reseed")),
        (RUN, "reset", False, ("repair", "reseed")),
        (RUN, "repair", True, ("repair", "reseed")),
        (NEXT, "reset", True, ("repair", "reset")),
    ):
        under_way = UnderWay(run, "n1", kind, pinned, ("n1",), "2026-01-01T00:00:00Z", (), method="reseed")
        found = replace(there, open_run=under_way)
        pin = recovery_manifest(
            PlanContext.of(survey=seen, run=RUN, started="", tool="", diagnosis=found, options=RecoverOptions()), "n1"
        )
        assert (pin.kind, pin.method) == kept


def test_a_run_is_closed_where_it_has_begun_or_begins() -> None:
    seen = FakeFleet.broken(3).survey()
    pin = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    opens = s.OpenRun("n1", PATHS, DATA, pin, ())
    stages = [None, s.stage("fence", "", [[opens], [s.Fence("n2", PATHS, DATA, ())]])]
    assert [needs_closing(context(seen), node, stages) for node in seen.nodes] == [True, False, False]
    for finished in (False, True):
        begun = replace(seen.node("n2"), keeps=(RunDir(RUN, PATHS.root, pin, finished=finished),))
        assert needs_closing(context(seen), begun, stages) is not finished


def test_the_space_for_the_copy_is_asked_to_the_byte() -> None:
    seen = FakeFleet.broken(3, wiped=2).survey()
    data = seen.node("n1").data
    assert data is not None
    need = data.size + SPACE_MARGIN
    assert SPACE_MARGIN >= 64 << 20
    assert made(changed(seen, "n1", data=replace(data, free=need))).survivor == "n1"
    with pytest.raises(Refused, match="needs"):
        made(changed(seen, "n1", data=replace(data, free=need - 1)))


def database(revision: int) -> DbFacts:
    return DbFacts(4096, 1, 4096, 1, None, revision, -1, -1, None, (), frozenset(), "3.4.0", "", (), False, ())


def test_the_reset_must_have_what_the_database_had() -> None:
    seen = FakeFleet.broken(3, wiped=2).survey()
    [step] = steps_of(made(changed(seen, "n1", db=database(1234))), s.ProveSeed)
    assert isinstance(step, s.ProveSeed)
    assert step.min_revision == 1234


@pytest.mark.parametrize(("had", "gets"), [("no", "always"), ("unless-stopped", "unless-stopped")])
def test_a_rebuilt_container_starts_by_itself_again(had: str, gets: str) -> None:
    """The container that carries the force flag is rebuilt; one that somebody made by hand had no restart policy."""
    fleet = FakeFleet.broken(3, wiped=2)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, forced=True, restart_policy=had)
    fleet.do(all_steps(of(fleet)))  # the fence
    [step] = steps_of(of(fleet), s.StartRebuilt)
    assert isinstance(step, s.StartRebuilt)
    assert step.restart_policy == gets


def test_a_run_that_only_repaired_is_not_the_one_that_resets() -> None:
    """What began as a start and changes to a reset gets an id of its own, so that each can be taken back for what it was."""
    fleet = FakeFleet.broken(3, wiped=1)
    pin = RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", Remedy.REPAIR.value)
    for node in fleet.nodes:
        node.keeps[RUN] = RunDir(RUN, PATHS.root, pin, containers=True)
    seen = fleet.survey()
    plan = made(seen, RecoverOptions(survivor="n1"), NEXT)
    assert (plan.run, plan.remedy, plan.resumed) == (NEXT, Remedy.RESET, False)
    assert {step.node for step in plan.steps if isinstance(step, s.CloseEarlier)} == {"n1", "n2", "n3"}
    assert {step.pin.kind for step in plan.steps if isinstance(step, s.OpenRun)} == {Remedy.RESET.value}


# --- several to replace ---


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(("nodes", "lost"), [(5, 2), (7, 3), (7, 2), (4, 1)])
def test_all_that_are_gone_are_removed_before_anybody_is_added(nodes: int, lost: int) -> None:
    fleet = degraded(nodes, lost)
    plan = of(fleet)
    assert plan.remedy is Remedy.REPAIR
    kinds = [type(step) for step in plan.steps if isinstance(step, s.RemoveMember | s.AddMember)]
    assert kinds == [s.RemoveMember] * lost + [s.AddMember] * lost
    assert plan.joins == tuple(f"n{number}" for number in range(nodes - lost + 1, nodes + 1))
    adding = [part for part in plan.stages if any(isinstance(step, s.AddMember) for step in part.steps)]
    assert len(adding) == lost
    assert all(len(part.lanes) == 1 for part in adding), "one at a time"
    assert interrupted_everywhere(fleet, RecoverOptions()) > 5


def test_a_preparation_that_fails_holds_up_only_its_own_node() -> None:
    plan = of(degraded(5, 2))
    part = plan.stage("prepare")
    assert part is not None
    assert (len(part.lanes), part.essential) == (2, frozenset())
    removing = [step for step in plan.steps if isinstance(step, s.RemoveMember)]
    assert {step.node for step in removing} == {step.leader for step in removing}


def test_the_dead_and_those_without_data_are_removed_together() -> None:
    fleet = degraded(5, 2, gone=1)
    plan = of(fleet, RecoverOptions(dead=frozenset({"n5"})))
    kinds = [(type(step).__name__, step.node) for step in plan.steps if isinstance(step, s.RemoveMember | s.AddMember)]
    assert [kind for kind, _ in kinds] == ["RemoveMember", "RemoveMember", "AddMember"]
    assert plan.joins == ("n4",)


def test_nobody_is_replaced_while_a_voter_is_away_that_stays() -> None:
    """etcd would refuse the new one for a minute and a half; nothing is taken away for it."""
    fleet = degraded(5, 2, gone=1)
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert diagnosis.verdict is Verdict.DEGRADED
    assert plan is not None
    assert plan.steps == ()
    assert "n5 is disconnected" in plan.left_out["n4"]


def test_a_member_of_another_id_is_replaced_and_never_started() -> None:
    fleet = degraded(3, 0)
    node = fleet.node("n3")
    assert node.container is not None
    node.container = replace(node.container, state="exited")
    assert [step.node for step in steps_of(of(fleet), s.StartOriginal)] == ["n3"]
    node.data = make_log(77, 3, 9)
    plan = of(fleet)
    assert [step.member_id for step in plan.steps if isinstance(step, s.RemoveMember)] == [3]
    assert plan.joins == ("n3",)


def test_a_running_voter_is_not_stopped_while_quorum_may_rest_on_it() -> None:
    """Its log could not be read, and one of two others does not answer at this moment either."""
    seen = degraded(3, 0).survey()
    seen = changed(seen, "n2", status=None, members=None)
    seen = changed(seen, "n3", status=None, members=None, log=None)
    diagnosis = diagnose(seen, RecoverOptions())
    assert diagnosis.remedy is Remedy.REPAIR
    plan = made(seen)
    assert not steps_of(plan, s.Fence) + steps_of(plan, s.RemoveMember)
    assert "quorum may depend on this running voter" in plan.left_out["n3"]


# --- our own joiner ---


@pytest.mark.parametrize("running", [True, False])
@pytest.mark.parametrize("keep", ["open", "finished"])
def test_a_joiner_is_never_the_nodes_own_and_the_original_comes_back(running: bool, keep: str) -> None:
    fleet = left_behind(running=running, keep=keep)
    own = fleet.survey().node("n3").original("etcd")
    assert own is not None
    assert own.id == "own3"
    diagnosis, _ = planned(fleet, RecoverOptions())
    assert diagnosis.remedy in (Remedy.REPAIR, Remedy.FINISH)
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())


@pytest.mark.parametrize("running", [True, False])
def test_a_joiner_whose_run_is_cleaned_away(running: bool) -> None:
    """Nobody knows the original's restart policy any more; it comes back all the same."""
    fleet = left_behind(running=running, keep="gone")
    end, _ = finish(fleet, RecoverOptions())
    assert end.verdict is Verdict.HEALTHY
    [found] = fleet.node("n3").containers
    assert (found.id, found.name, found.state) == ("own3", "etcd", "running")


def test_a_joiner_that_is_all_that_a_node_has_is_its_own() -> None:
    fleet = left_behind(running=True, keep="finished")
    fleet.node("n3").container = None
    seen = fleet.survey().node("n3")
    own = seen.original("etcd")
    assert own is not None
    assert own.id == "join9"
    assert diagnose(fleet.survey(), RecoverOptions()).verdict is Verdict.HEALTHY


# --- restart policies ---


def policy_of(*keeps: RunDir, **container: object) -> str:
    fleet = FakeFleet.broken(1)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, **container)  # type: ignore[arg-type]
    node.keeps = {keep.run: keep for keep in keeps}
    seen = fleet.survey().node("n1")
    return original_restart_policy(seen, seen.containers[0])


def kept(run: str, policy: str, **more: object) -> RunDir:
    pin = RunManifest(run, "fake", "", "2026-01-01T00:00:00Z", "reset")
    return replace(RunDir(run, f"/d/{run}", pin, containers=True, policies={"own1": policy}), **more)  # type: ignore[arg-type]


def test_a_run_that_is_over_has_no_say_in_restart_policies() -> None:
    assert policy_of(kept(RUN, "always"), restart_policy="no") == "always"
    for over in ("finished", "undone"):
        assert policy_of(kept(RUN, "always", **{over: True}), restart_policy="unless-stopped") == "unless-stopped"
    assert policy_of(kept(RUN, "always", finished=True), kept(NEXT, "on-failure"), restart_policy="no") == "on-failure"


def test_but_in_that_of_a_container_that_lies_where_it_put_it() -> None:
    aside = f"etcd.fleetrecover-{RUN}"
    assert policy_of(kept(RUN, "always", finished=True), name=aside, restart_policy="no") == "always"
    # and of one that another run, under way, has found there and is bringing back
    found = kept(NEXT, "no", names={"own1": aside})
    assert policy_of(kept(RUN, "always", finished=True), found, restart_policy="no") == "always"


def test_what_an_outgrown_run_took_is_given_back_before_it_is_closed() -> None:
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, restart_policy="no")
    closed = RunDir(
        RUN, PATHS.root, RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset"), policies={"own1": "always"}
    )
    node.keeps[RUN] = closed
    fleet.node("n2").keeps[RUN] = replace(closed, finished=True)
    seen = close_stale(fleet.survey(), RecoverOptions())
    plan = made(seen, run=NEXT)
    mine = [step for step in plan.steps if step.node == "n1"]
    assert [type(step) for step in mine[:3]] == [s.RestorePolicy, s.CloseEarlier, s.OpenRun]


def test_etcds_that_somebody_has_paused_are_woken() -> None:
    """They run, as their engine says, and would never answer: to wait for their quorum is not enough."""
    fleet = FakeFleet.broken(3)
    for node in fleet.nodes:
        assert node.container is not None
        node.container, node.data = replace(node.container, state="paused"), make_log(int(node.name[1:]), 3, 9)
    plan = made(fleet.survey())
    assert plan.remedy is Remedy.START
    assert [step.node for step in plan.steps if isinstance(step, s.StartOriginal)] == ["n1", "n2", "n3"]


@pytest.mark.parametrize(
    ("version", "wiped", "options", "learners"),
    [
        ("3.5.16", 1, RecoverOptions(), [False]),
        ("3.5.16", 2, RecoverOptions(method="reset"), [True, False]),
        ("3.5.16", 2, RecoverOptions(method="reset", always_learners=True), [True, True]),
        ("3.5.20", 1, RecoverOptions(), [True]),
        ("3.4.23", 1, RecoverOptions(), [True]),
    ],
)
def test_an_etcd_that_forgets_promotions_gets_learners_only_beside_a_sole_voter(
    version, wiped, options, learners
) -> None:
    fleet = FakeFleet.broken(3, wiped=wiped, version=version)
    if wiped == 1:  # the other two are started first
        fleet.do(made(fleet.survey(), options).steps)
    plan = made(fleet.survey(), options)
    assert [step.learner for step in plan.steps if isinstance(step, s.AddMember)] == learners


def test_a_cluster_that_has_just_begun_has_learners_all_the_same() -> None:
    """Until its leader has heard of all members it says that it is of version 3.0, and nobody may join as a voter for that."""
    fleet = FakeFleet.broken(3, wiped=2, version="3.5.30")
    fleet.databases = True
    survey = fleet.survey()
    young = [replace(n, db=replace(n.db, cluster_version="3.0.0") if n.db is not None else None) for n in survey.nodes]
    added = steps_of(made(replace(survey, nodes=tuple(young)), RecoverOptions(method="reset")), s.AddMember)
    assert [step.learner for step in added if isinstance(step, s.AddMember)] == [True, True]


def test_an_etcd_made_after_anothers_has_its_hosts_own_name_and_addresses() -> None:
    fleet = FakeFleet.broken(3, 1)
    fleet.node("n2").container = None
    seen = fleet.survey()
    node, model = seen.node("n2"), model_for(seen, seen.node("n2"))
    assert model is not None and model.name == "n1", "which has data"
    config = Containers().config(definition_like(seen, node, model))
    assert (config.name, config.advertise_peer_urls) == ("etcd-n2", (f"https://{address(2)}:2380",))


def test_who_joins_by_itself_is_left_out_with_what_to_do(monkeypatch: pytest.MonkeyPatch) -> None:
    """A k3s with an empty disk makes its settings when it starts: no joiner can be made of it."""
    monkeypatch.setattr(ContainerDefinitions, "joins_itself", lambda *_: "it joins by itself: start it")
    found, plan = planned(degraded(3, 1), RecoverOptions())
    assert plan is None or not plan.joins
    assert "it joins by itself: start it" in str(plan.left_out if plan else found.findings)
