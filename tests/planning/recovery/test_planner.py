"""The planner's safety conditions. Each test fails if its condition is inverted or dropped."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.instances import choose_template_node, find_leftover_containers, original_restart_policy
from fleetrecover.cluster.interrupted import mark_stale_runs_finished
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.run_data import is_reset_copy_installed
from fleetrecover.cluster.runs import ActiveRun as UnderWay
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import FleetRecoverError, Refused, Unsupported
from fleetrecover.etcd.bbolt import DbFacts
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, Proof, Role, RunDir, RunManifest
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.fencing import plan_fence
from fleetrecover.planning.guards import check_plan_invariants
from fleetrecover.planning.instances import fleet_restart_policy, require_rewritable_definition
from fleetrecover.planning.plan import Plan
from fleetrecover.planning.recovery.join import member_name_and_peer_urls, switch_to_own_instances_stage
from fleetrecover.planning.recovery.methods.reset import holds_voter_data, reset_steps
from fleetrecover.planning.recovery.planner import derive_definition_from_node
from fleetrecover.planning.run_record import build_recovery_manifest, needs_run_closed, plan_close_stale_runs
from fleetrecover.planning.space import SPACE_MARGIN
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.runtime.containers import Containers
from tests.fakes import surveys
from tests.fakes.nodes import CLUSTER, DATA, FakeFleet, address, make_log
from tests.fakes.recovery import NEXT, RUN, all_steps, assert_whole, finish, interrupted_everywhere, planned
from tests.planning.builders import (
    PATHS,
    degraded_fleet,
    fleet_with_failed_join,
    plan_context,
    plan_for_fleet,
    plan_for_survey,
    with_node,
)


def steps_of(plan: Plan, kind: type[s.Step]) -> list[s.Step]:
    return [step for step in plan.steps if isinstance(step, kind)]


# --- the reset ---


def test_a_reset_outside_an_isolated_container_is_rejected() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = plan_for_fleet(fleet), fleet.survey().fleet
    [good] = [step for step in plan.steps if isinstance(step, s.ResetInIsolation)]
    check_plan_invariants(known, plan)
    own = require_container_spec(good.spec)
    for spec in (replace(own, network="host"), replace(own, restart="always")):
        bad = replace(good, spec=spec)
        stages = (s.Stage("reset", "", ((bad,),)),)
        with pytest.raises(FleetRecoverError):
            check_plan_invariants(known, replace(plan, stages=stages))


def test_a_copy_before_the_backup_is_rejected() -> None:
    """Fencing the node is not enough."""
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = plan_for_fleet(fleet), fleet.survey().fleet
    bare = [
        s.Stage(
            part.name,
            part.title,
            tuple(tuple(x for x in lane if not isinstance(x, s.BackUpData)) for lane in part.lanes),
        )
        for part in plan.stages
    ]
    assert any(isinstance(step, s.CopyData) for step in plan.steps)
    with pytest.raises(FleetRecoverError, match="would be copied before it was backed up"):
        check_plan_invariants(known, replace(plan, stages=tuple(bare)))


def test_a_joining_container_with_force_new_cluster_is_rejected() -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    plan, known = plan_for_fleet(fleet), fleet.survey().fleet
    join = next(step for step in plan.steps if isinstance(step, s.Join))
    own = require_container_spec(join.spec)
    forced = replace(own, command=(*(own.command or ()), "--force-new-cluster"))
    with pytest.raises(FleetRecoverError):
        check_plan_invariants(
            known, replace(plan, stages=(*plan.stages, s.Stage("x", "", ((replace(join, spec=forced),),))))
        )


def test_only_the_survivor_whose_copy_is_in_place_is_left_unfenced() -> None:
    """Every other node is fenced, even if its data looks like a verified copy from this run."""
    fleet = FakeFleet.broken(3, wiped=1)
    manifest = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    for node in fleet.nodes[:2]:
        proof = Proof(30, 7, 0, node.number, CLUSTER, "3.4.23")
        node.run_dirs[RUN] = RunDir(RUN, PATHS.root, manifest, containers=True, original=True, proof=proof)
        node.kept = node.data
    fenced = {step.node for step in plan_for_fleet(fleet).steps if isinstance(step, s.Fence)}
    assert fenced == {"n2", "n3"}


@pytest.mark.parametrize("part", ["partial", "work", "booted", "reset"])
def test_an_unfinished_copy_does_not_count_as_installed(part: str) -> None:
    fleet = FakeFleet.broken(3, wiped=2)
    proof = Proof(30, 7, 0, 1, CLUSTER, "3.4.23")
    keep = RunDir(RUN, PATHS.root, None, original=True, proof=proof)
    seen = with_node(fleet.survey(), "n1", run_dirs=(keep,))
    assert is_reset_copy_installed(seen.node("n1"), RUN)
    more: dict[str, Any] = {part: True}
    assert not is_reset_copy_installed(with_node(seen, "n1", run_dirs=(replace(keep, **more),)).node("n1"), RUN)


def test_only_this_runs_isolated_containers_are_removed_before_the_copy() -> None:
    """This includes one named by an older release, but not a rebuilt member container."""
    fleet = FakeFleet.broken(3, wiped=2)
    own = fleet.nodes[0].container
    assert own is not None

    def ours(name: str, role: Role, run: str) -> Container:
        labels = {RUN_LABEL: run, ROLE_LABEL: role.value}
        return replace(own, id=name, name=name, labels=labels, restart_policy="no")

    made_before = [("old-name", Role.ISOLATED, RUN), ("stands", Role.MEMBER, RUN), ("other", Role.ISOLATED, NEXT)]
    fleet.nodes[0].others = [ours(*each) for each in made_before]
    [copy] = steps_of(plan_for_fleet(fleet), s.CopyData)
    assert isinstance(copy, s.CopyData)
    assert copy.isolated_containers == (PATHS.isolated_container_name("etcd"), "old-name")


def test_temporary_containers_of_an_earlier_run_are_leftovers() -> None:
    """Member containers, containers of this run and those of a trial boot are not leftovers."""
    own = FakeFleet.broken(1).nodes[0].container
    assert own is not None
    made = [
        (Role.JOINING, NEXT),
        (Role.ISOLATED, NEXT),
        (Role.MEMBER, NEXT),
        (Role.JOINING, RUN),
        (Role.ISOLATED, "trial-1"),
    ]
    there = tuple(
        replace(own, id=str(n), labels={RUN_LABEL: run, ROLE_LABEL: role.value}) for n, (role, run) in enumerate(made)
    )
    assert [each.id for each in find_leftover_containers(surveys.node(1, containers=(own, *there)), RUN)] == ["0", "1"]


def test_a_container_that_cannot_be_reproduced_is_refused_with_the_reason() -> None:
    seen = FakeFleet.broken(1).survey()
    [node] = seen.nodes
    [own] = node.containers
    assert own.config is not None and require_rewritable_definition(plan_context(seen), node, own) is own.spec
    for change, said in (
        ({"spec": None, "spec_problem": "--gpus"}, "a setting that cannot be reproduced: --gpus"),
        ({"config": None, "spec_problem": "a script"}, "container etcd: a script"),
        ({"config": replace(own.config, opaque="run.sh"), "spec_problem": "run.sh"}, "container etcd: run.sh"),
    ):
        odd: dict[str, Any] = dict(change)
        with pytest.raises(Unsupported, match=said):
            require_rewritable_definition(plan_context(seen), node, replace(own, **odd))


def test_a_member_without_an_advertised_peer_url_cannot_be_added() -> None:
    seen = FakeFleet.broken(1).survey()
    [node] = seen.nodes
    spec = require_container_spec(node.containers[0].spec)
    assert member_name_and_peer_urls(plan_context(seen), node, spec) == ("etcd-n1", ("https://10.0.0.1:2380",))
    less = replace(spec, command=tuple(word for word in spec.command or () if "advertise-peer-urls" not in word))
    with pytest.raises(Unsupported, match="lacks --name or --initial-advertise-peer-urls"):
        member_name_and_peer_urls(plan_context(seen), node, less)


def test_the_default_restart_policy_is_that_of_the_first_container_that_restarts() -> None:
    seen = FakeFleet.broken(3).survey()
    [one], [two] = seen.nodes[0].containers, seen.nodes[1].containers
    seen = with_node(seen, "n1", containers=(replace(one, restart_policy="no"),))
    seen = with_node(seen, "n2", containers=(replace(two, restart_policy="unless-stopped"),))
    assert fleet_restart_policy(plan_context(seen)) == "unless-stopped"
    nobody = replace(seen, nodes=seen.nodes[:1])
    assert fleet_restart_policy(plan_context(nobody)) == "always"


def test_a_stopped_container_without_a_restart_policy_is_fenced_only_if_it_has_the_etcd_name() -> None:
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    idle = replace(own, restart_policy="no")
    for there, fenced in (((idle,), ["etcd"]), ((own, replace(idle, id="x", name="other")), ["etcd"])):
        node = replace(seen.nodes[0], containers=there)
        [step] = plan_fence(plan_context(replace(seen, nodes=(node,))), node)
        assert isinstance(step, s.Fence) and [target.name for target in step.targets] == fenced


def test_an_auto_remove_container_without_a_unit_is_not_fenced() -> None:
    """Stopping it would delete it, so an earlier check refuses the recovery."""
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    leaving = replace(own, state="running", spec=replace(require_container_spec(own.spec), auto_remove=True))
    node = replace(seen.nodes[0], containers=(leaving,))
    assert plan_fence(plan_context(replace(seen, nodes=(node,))), node) == []


def test_a_joiner_is_reopened_with_its_own_command_and_not_that_of_a_leftover_container() -> None:
    """A leftover joining container of another run may have outdated flags."""
    fleet = FakeFleet.broken(2)
    own = fleet.nodes[1].container
    assert own is not None
    labels = {RUN_LABEL: NEXT, ROLE_LABEL: Role.JOINING.value}
    old = replace(require_container_spec(own.spec), command=("etcd", "--listen-client-urls=http://10.0.0.2:4001"))
    left = replace(own, id="left", labels=labels, spec=old)
    fleet.nodes[1].container, fleet.nodes[1].others = None, [left]
    fleet.nodes[1].run_dirs[NEXT] = RunDir(NEXT, "/k", RunManifest(NEXT, "fake", "n1", "2026-01-01T00:00:00Z", "reset"))
    seen = fleet.survey()
    part = switch_to_own_instances_stage(plan_context(seen), [(seen.node("n2"), True)], seen.node("n1"))
    assert part is not None
    [asked] = [step for step in part.steps if isinstance(step, s.Reopen)]
    assert member_name_and_peer_urls(plan_context(seen), seen.node("n2"), asked.spec) == (
        "etcd-n2",
        ("https://10.0.0.2:2380",),
    )


def test_closing_a_stale_run_restores_a_restart_policy_only_if_it_changed() -> None:
    seen = FakeFleet.broken(1).survey()
    [own] = seen.nodes[0].containers
    manifest = RunManifest(NEXT, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    for policy, steps in (("always", [s.CloseEarlier]), ("no", [s.RestorePolicy, s.CloseEarlier])):
        keep = RunDir(NEXT, "/k", manifest, finished=True, stale=True, policies={own.id: "always"})
        node = replace(seen.nodes[0], run_dirs=(keep,), containers=(replace(own, restart_policy=policy),))
        assert [type(step) for step in plan_close_stale_runs(plan_context(replace(seen, nodes=(node,))), node)] == steps


def test_data_that_was_moved_to_a_backup_is_not_voter_data_to_start_on() -> None:
    fleet = FakeFleet.broken(3)
    there = fleet.survey()
    data = there.node("n2").data
    assert data is not None
    pending = {"n2": next(member for member in diagnose(there, RecoverOptions()).members if member.host == "n2")}
    moved = with_node(there, "n2", data=replace(data, has_member=False))
    assert holds_voter_data(plan_context(there), there.node("n2"), pending)
    assert not holds_voter_data(plan_context(there), moved.node("n2"), pending)


def test_a_pending_voter_is_started_only_on_its_own_data() -> None:
    there = FakeFleet.broken(3).survey()
    pending = {"n2": next(member for member in diagnose(there, RecoverOptions()).members if member.host == "n2")}
    assert not holds_voter_data(plan_context(there), replace(there.node("n2"), log=make_log(3, 3, 18)), pending)
    assert not holds_voter_data(plan_context(there), there.node("n3"), pending)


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
def test_a_reset_resumes_from_the_state_of_its_run_directory(
    keep: dict[str, Any], steps: list[str], there: bool
) -> None:
    """Data that appeared on the survivor after the backup is backed up too."""
    seen = FakeFleet.broken(3, wiped=2).survey()
    manifest = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    node = seen.node("n1")
    assert node.data is not None
    kept = RunDir(RUN, PATHS.root, manifest, containers=True, **keep)
    node = replace(node, run_dirs=(kept,), data=replace(node.data, has_member=there))
    left = reset_steps(plan_context(seen), node, kept, PATHS, DATA)
    told = [f"{step.code} {getattr(step, 'part', '')}".rstrip() for step in left]
    assert told == [each for each in steps if there or not each.startswith("KeepData") or not keep]


def test_a_resumed_run_keeps_its_recorded_method_and_stays_a_reset_once_data_was_moved() -> None:
    """Another run's kind and method are ignored."""
    seen = degraded_fleet(3, 1).survey()
    there = diagnose(seen, RecoverOptions())
    for run, kind, pinned, kept in (
        (RUN, "reset", True, ("reset", "reseed")),
        (RUN, "reset", False, ("repair", "reseed")),
        (RUN, "repair", True, ("repair", "reseed")),
        (NEXT, "reset", True, ("repair", "reset")),
    ):
        under_way = UnderWay(run, "n1", kind, pinned, ("n1",), "2026-01-01T00:00:00Z", (), method="reseed")
        found = replace(there, open_run=under_way)
        manifest = build_recovery_manifest(
            PlanContext.from_diagnosis(
                survey=seen, run=RUN, started="", tool="", diagnosis=found, options=RecoverOptions()
            ),
            "n1",
        )
        assert (manifest.kind, manifest.method) == kept


def test_a_run_is_closed_on_the_hosts_where_it_is_or_will_be_open() -> None:
    seen = FakeFleet.broken(3).survey()
    manifest = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    opens = s.OpenRun("n1", PATHS, DATA, manifest, ())
    stages = [None, s.build_stage("fence", "", [[opens], [s.Fence("n2", PATHS, DATA, ())]])]
    assert [needs_run_closed(plan_context(seen), node, stages) for node in seen.nodes] == [True, False, False]
    for finished in (False, True):
        begun = replace(seen.node("n2"), run_dirs=(RunDir(RUN, PATHS.root, manifest, finished=finished),))
        assert needs_run_closed(plan_context(seen), begun, stages) is not finished


def test_the_space_check_for_the_copy_is_exact_to_the_byte() -> None:
    seen = FakeFleet.broken(3, wiped=2).survey()
    data = seen.node("n1").data
    assert data is not None
    need = data.size + SPACE_MARGIN
    assert SPACE_MARGIN >= 64 << 20
    assert plan_for_survey(with_node(seen, "n1", data=replace(data, free=need))).survivor == "n1"
    with pytest.raises(Refused, match="needs"):
        plan_for_survey(with_node(seen, "n1", data=replace(data, free=need - 1)))


def database(revision: int) -> DbFacts:
    return DbFacts(4096, 1, 4096, 1, None, revision, -1, -1, None, (), frozenset(), "3.4.0", "", (), False, ())


def test_the_new_data_is_verified_against_the_survivors_revision() -> None:
    seen = FakeFleet.broken(3, wiped=2).survey()
    [step] = steps_of(plan_for_survey(with_node(seen, "n1", db=database(1234))), s.ProveSeed)
    assert isinstance(step, s.ProveSeed)
    assert step.min_revision == 1234


@pytest.mark.parametrize(("had", "gets"), [("no", "always"), ("unless-stopped", "unless-stopped")])
def test_a_rebuilt_container_always_gets_a_restart_policy(had: str, gets: str) -> None:
    """A container with --force-new-cluster is rebuilt, and one created by hand may have no restart policy."""
    fleet = FakeFleet.broken(3, wiped=2)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, forced=True, restart_policy=had)
    fleet.do(all_steps(plan_for_fleet(fleet)))  # the fence
    [step] = steps_of(plan_for_fleet(fleet), s.StartRebuilt)
    assert isinstance(step, s.StartRebuilt)
    assert step.restart_policy == gets


def test_a_reset_after_an_open_repair_gets_a_new_run_id() -> None:
    """Separate IDs let each run be undone as the kind of run that it was."""
    fleet = FakeFleet.broken(3, wiped=1)
    manifest = RunManifest(RUN, "fake", "", "2026-01-01T00:00:00Z", Remedy.REPAIR.value)
    for node in fleet.nodes:
        node.run_dirs[RUN] = RunDir(RUN, PATHS.root, manifest, containers=True)
    seen = fleet.survey()
    plan = plan_for_survey(seen, RecoverOptions(survivor="n1"), NEXT)
    assert (plan.run, plan.remedy, plan.resumed) == (NEXT, Remedy.RESET, False)
    assert {step.node for step in plan.steps if isinstance(step, s.CloseEarlier)} == {"n1", "n2", "n3"}
    assert {step.manifest.kind for step in plan.steps if isinstance(step, s.OpenRun)} == {Remedy.RESET.value}


# --- replacing several members ---


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(("nodes", "lost"), [(5, 2), (7, 3), (7, 2), (4, 1)])
def test_all_lost_members_are_removed_before_any_is_added(nodes: int, lost: int) -> None:
    fleet = degraded_fleet(nodes, lost)
    plan = plan_for_fleet(fleet)
    assert plan.remedy is Remedy.REPAIR
    kinds = [type(step) for step in plan.steps if isinstance(step, s.RemoveMember | s.AddMember)]
    assert kinds == [s.RemoveMember] * lost + [s.AddMember] * lost
    assert plan.joins == tuple(f"n{number}" for number in range(nodes - lost + 1, nodes + 1))
    adding = [part for part in plan.stages if any(isinstance(step, s.AddMember) for step in part.steps)]
    assert len(adding) == lost
    assert all(len(part.lanes) == 1 for part in adding), "one at a time"
    assert interrupted_everywhere(fleet, RecoverOptions()) > 5


def test_a_failed_preparation_blocks_only_its_own_node() -> None:
    plan = plan_for_fleet(degraded_fleet(5, 2))
    part = plan.find_stage("prepare")
    assert part is not None
    assert (len(part.lanes), part.essential) == (2, frozenset())
    removing = [step for step in plan.steps if isinstance(step, s.RemoveMember)]
    assert {step.node for step in removing} == {step.leader for step in removing}


def test_dead_and_wiped_members_are_removed_together() -> None:
    fleet = degraded_fleet(5, 2, gone=1)
    plan = plan_for_fleet(fleet, RecoverOptions(dead=frozenset({"n5"})))
    kinds = [(step.code, step.node) for step in plan.steps if isinstance(step, s.RemoveMember | s.AddMember)]
    assert [kind for kind, _ in kinds] == ["RemoveMember", "RemoveMember", "AddMember"]
    assert plan.joins == ("n4",)


def test_no_member_is_replaced_while_a_remaining_voter_is_unreachable() -> None:
    """etcd would reject the new member, so the old one is not removed."""
    fleet = degraded_fleet(5, 2, gone=1)
    diagnosis, plan = planned(fleet, RecoverOptions())
    assert diagnosis.verdict is Verdict.DEGRADED
    assert plan is not None
    assert plan.steps == ()
    assert "n5 is disconnected" in plan.left_out["n4"]


def test_a_host_with_another_member_ids_data_is_replaced_and_never_started() -> None:
    fleet = degraded_fleet(3, 0)
    node = fleet.node("n3")
    assert node.container is not None
    node.container = replace(node.container, state="exited")
    assert [step.node for step in steps_of(plan_for_fleet(fleet), s.StartOriginal)] == ["n3"]
    node.data = make_log(77, 3, 9)
    plan = plan_for_fleet(fleet)
    assert [step.member_id for step in plan.steps if isinstance(step, s.RemoveMember)] == [3]
    assert plan.joins == ("n3",)


def test_a_running_voter_is_not_stopped_while_quorum_may_depend_on_it() -> None:
    """Its WAL is unreadable, and one of the other two members is not responding."""
    seen = degraded_fleet(3, 0).survey()
    seen = with_node(seen, "n2", status=None, members=None)
    seen = with_node(seen, "n3", status=None, members=None, log=None)
    diagnosis = diagnose(seen, RecoverOptions())
    assert diagnosis.remedy is Remedy.REPAIR
    plan = plan_for_survey(seen)
    assert not steps_of(plan, s.Fence) + steps_of(plan, s.RemoveMember)
    assert "quorum may depend on this running voter" in plan.left_out["n3"]


# --- a leftover joining container ---


@pytest.mark.parametrize("running", [True, False])
@pytest.mark.parametrize("keep", ["open", "finished"])
def test_a_leftover_joining_container_is_replaced_by_the_original(running: bool, keep: str) -> None:
    fleet = fleet_with_failed_join(running=running, keep=keep)
    own = fleet.survey().node("n3").original_container("etcd")
    assert own is not None
    assert own.id == "own3"
    diagnosis, _ = planned(fleet, RecoverOptions())
    assert diagnosis.remedy in (Remedy.REPAIR, Remedy.FINISH)
    end, _ = finish(fleet, RecoverOptions())
    assert_whole(fleet, end, RecoverOptions())


@pytest.mark.parametrize("running", [True, False])
def test_the_original_container_is_restored_even_after_its_run_was_cleaned(running: bool) -> None:
    fleet = fleet_with_failed_join(running=running, keep="gone")
    end, _ = finish(fleet, RecoverOptions())
    assert end.verdict is Verdict.HEALTHY
    [found] = fleet.node("n3").containers
    assert (found.id, found.name, found.state) == ("own3", "etcd", "running")


def test_a_joining_container_counts_as_the_original_if_the_node_has_no_other() -> None:
    fleet = fleet_with_failed_join(running=True, keep="finished")
    fleet.node("n3").container = None
    seen = fleet.survey().node("n3")
    own = seen.original_container("etcd")
    assert own is not None
    assert own.id == "join9"
    assert diagnose(fleet.survey(), RecoverOptions()).verdict is Verdict.HEALTHY


# --- restart policies ---


def policy_of(*run_dirs: RunDir, **container: object) -> str:
    fleet = FakeFleet.broken(1)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, **container)  # type: ignore[arg-type]
    node.run_dirs = {keep.run: keep for keep in run_dirs}
    seen = fleet.survey().node("n1")
    return original_restart_policy(seen, seen.containers[0])


def kept(run: str, policy: str, **more: object) -> RunDir:
    manifest = RunManifest(run, "fake", "", "2026-01-01T00:00:00Z", "reset")
    return replace(RunDir(run, f"/d/{run}", manifest, containers=True, policies={"own1": policy}), **more)  # type: ignore[arg-type]


def test_the_restart_policy_recorded_by_a_closed_run_is_ignored() -> None:
    assert policy_of(kept(RUN, "always"), restart_policy="no") == "always"
    for over in ("finished", "undone"):
        assert policy_of(kept(RUN, "always", **{over: True}), restart_policy="unless-stopped") == "unless-stopped"
    assert policy_of(kept(RUN, "always", finished=True), kept(NEXT, "on-failure"), restart_policy="no") == "on-failure"


def test_a_container_still_fenced_by_a_closed_run_gets_the_policy_that_run_recorded() -> None:
    aside = f"etcd.fleetrecover-{RUN}"
    assert policy_of(kept(RUN, "always", finished=True), name=aside, restart_policy="no") == "always"
    # and of one that another run, under way, has found there and is bringing back
    found = kept(NEXT, "no", names={"own1": aside})
    assert policy_of(kept(RUN, "always", finished=True), found, restart_policy="no") == "always"


def test_a_stale_runs_restart_policy_is_restored_before_the_run_is_closed() -> None:
    fleet = FakeFleet.broken(2, wiped=1)
    node = fleet.node("n1")
    assert node.container is not None
    node.container = replace(node.container, restart_policy="no")
    closed = RunDir(
        RUN, PATHS.root, RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset"), policies={"own1": "always"}
    )
    node.run_dirs[RUN] = closed
    fleet.node("n2").run_dirs[RUN] = replace(closed, finished=True)
    seen = mark_stale_runs_finished(fleet.survey(), RecoverOptions())
    plan = plan_for_survey(seen, run=NEXT)
    mine = [step for step in plan.steps if step.node == "n1"]
    assert [type(step) for step in mine[:3]] == [s.RestorePolicy, s.CloseEarlier, s.OpenRun]


def test_paused_members_are_started() -> None:
    """The runtime reports a paused container as running, but it never responds."""
    fleet = FakeFleet.broken(3)
    for node in fleet.nodes:
        assert node.container is not None
        node.container, node.data = replace(node.container, state="paused"), make_log(int(node.name[1:]), 3, 9)
    plan = plan_for_survey(fleet.survey())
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
        fleet.do(plan_for_survey(fleet.survey(), options).steps)
    plan = plan_for_survey(fleet.survey(), options)
    assert [step.learner for step in plan.steps if isinstance(step, s.AddMember)] == learners


def test_a_new_cluster_that_still_reports_version_3_0_gets_learners() -> None:
    """The cluster version stays 3.0 until the leader has heard from all members."""
    fleet = FakeFleet.broken(3, wiped=2, version="3.5.30")
    fleet.databases = True
    survey = fleet.survey()
    young = [replace(n, db=replace(n.db, cluster_version="3.0.0") if n.db is not None else None) for n in survey.nodes]
    added = steps_of(plan_for_survey(replace(survey, nodes=tuple(young)), RecoverOptions(method="reset")), s.AddMember)
    assert [step.learner for step in added if isinstance(step, s.AddMember)] == [True, True]


def test_a_definition_copied_from_another_host_gets_this_hosts_name_and_addresses() -> None:
    fleet = FakeFleet.broken(3, 1)
    fleet.node("n2").container = None
    seen = fleet.survey()
    node, model = seen.node("n2"), choose_template_node(seen, seen.node("n2"))
    assert model is not None and model.name == "n1", "which has data"
    config = Containers().config(derive_definition_from_node(seen, node, model))
    assert (config.name, config.advertise_peer_urls) == ("etcd-n2", (f"https://{address(2)}:2380",))


def test_a_member_that_joins_by_itself_is_left_out_with_advice(monkeypatch: pytest.MonkeyPatch) -> None:
    """k3s generates its etcd settings at startup, so no joining container can be built for it."""
    monkeypatch.setattr(ContainerDefinitions, "joins_itself", lambda *_: "it joins by itself: start it")
    found, plan = planned(degraded_fleet(3, 1), RecoverOptions())
    assert plan is None or not plan.joins
    assert "it joins by itself: start it" in str(plan.left_out if plan else found.findings)
