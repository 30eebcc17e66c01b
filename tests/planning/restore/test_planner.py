"""The plan of a snapshot restore: its order, its refusals, and that it includes only the missing steps."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.bumps import BUMP
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.suggestions import suggested_commands
from fleetrecover.docker.argv import parse_docker_run_argv
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import FleetRecoverError, Refused, Undetermined, Unsupported
from fleetrecover.etcd.config import EtcdConfig
from fleetrecover.etcd.membership import Member, compute_member_id
from fleetrecover.facts import RESTORE, EtcdStatus, Problem, RunDir
from fleetrecover.flows.restore.observe import RestoreOptions
from fleetrecover.language import Rerun
from fleetrecover.planning.recovery import election
from fleetrecover.planning.restore import planner as r
from fleetrecover.planning.restore.inputs import RestorePlan, is_from_other_cluster
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell.kubernetes import EncryptionKeys
from fleetrecover.shell.restore import RestoreState, RestoreTool
from fleetrecover.util.moments import Moment, parse_revision_or_time
from tests.fakes import surveys
from tests.fakes.logs import log
from tests.fakes.nodes import FakeFleet, Unit
from tests.planning.builders import (
    ETCDCTL,
    ETCDUTL,
    SNAPSHOT,
    container_of_run,
    plan_restore,
    restore_inputs,
    restore_state,
    with_container,
    with_data_dir,
    with_node,
    with_open_run,
)


def kinds(plan: RestorePlan, node: str) -> list[str]:
    return [step.code for step in plan.steps if step.node == node]


def test_a_restore_verifies_and_stages_the_snapshot_before_it_fences_and_switches() -> None:
    plan = plan_restore(FakeFleet.broken(3, wiped=1).survey(), dependents={"n2": ("kube-apiserver",)})
    assert kinds(plan, "n2") == [
        *("OpenRun", "NoteRestore", "SendSnapshot", "RestoreData", "StopNeighbours", "Fence"),
        *("KeepData", "AdoptRestored", "StartOriginal", "StartNeighbours"),
    ]
    assert "KeepData" not in kinds(plan, "n3"), "a wiped node has nothing to keep"
    assert plan.prover == "n1"
    assert kinds(plan, "n1")[:4] == ["OpenRun", "NoteRestore", "SendSnapshot", "TrialBoot"]
    stages = [stage.name for stage in plan.stages]
    assert stages == ["open", "prove", "prepare", "fence", "switch", "start", "quorum", "kubernetes"]
    for step in plan.steps:
        assert step.explain(Containers()).title


def test_every_member_gets_the_same_token_and_initial_cluster() -> None:
    plan = plan_restore(FakeFleet.broken(3).survey())
    found = sorted((step for step in plan.steps if isinstance(step, s.RestoreData)), key=lambda step: step.node)
    assert len({(step.identity.token, step.identity.cluster) for step in found}) == 1
    assert [step.identity.name for step in found] == ["etcd-n1", "etcd-n2", "etcd-n3"]
    assert all(step.identity.peer_urls == (f"https://10.0.0.{n}:2380",) for n, step in enumerate(found, 1))


@pytest.mark.parametrize(
    ("second", "compacted", "patched"), [(ETCDUTL, -1, False), (ETCDCTL, -1, True), (ETCDUTL, SNAPSHOT.revision, True)]
)
def test_the_revision_is_raised_on_all_hosts_in_the_same_way(
    second: RestoreTool, compacted: int, patched: bool
) -> None:
    """etcd's own bump adds a key to the database, so members that were bumped in different ways would differ in hash."""
    chosen = replace(SNAPSHOT, compact_revision=compacted)
    plan = plan_restore(FakeFleet.broken(2).survey(), tools={"n1": ETCDUTL, "n2": second}, chosen=chosen)
    restoring = [(type(step), step.bump) for step in plan.steps if isinstance(step, s.RestoreData | s.RestoreAndBump)]
    assert restoring == [(s.RestoreAndBump if patched else s.RestoreData, BUMP)] * 2
    assert [step.bump for step in plan.steps if isinstance(step, s.TrialBoot)] == [BUMP if patched else 0]
    assert all(
        step.explain(Containers()).commands for step in plan.steps if isinstance(step, s.RestoreAndBump | s.TrialBoot)
    )


def test_an_unreachable_node_blocks_a_restore_until_it_is_declared_dead() -> None:
    """A partial restore beside a member that keeps serving is a split brain (rke#2424, rancher#30915)."""
    survey = FakeFleet.broken(3, dead=1).survey()
    with pytest.raises(Undetermined, match="n3 is neither reachable nor declared dead, and may keep serving"):
        plan_restore(survey)
    with pytest.raises(Undetermined, match="n2, n3 are neither reachable"):
        plan_restore(FakeFleet.broken(3, dead=2).survey())
    plan = plan_restore(survey, dead=("n3",))
    assert plan.targets == ("n1", "n2")
    assert kinds(plan, "n3") == []
    assert plan.left_out == {"n3": "declared dead"}


def test_a_restore_onto_fewer_hosts_makes_only_those_members() -> None:
    survey = FakeFleet.broken(5, dead=4).survey()
    plan = plan_restore(survey, dead=("n2", "n3", "n4", "n5"))
    [step] = [step for step in plan.steps if isinstance(step, s.RestoreData)]
    assert [name for name, _ in step.identity.cluster] == ["etcd-n1"]


def test_a_host_without_a_container_gets_one_made_from_another() -> None:
    """A snapshot can be restored onto new nodes (rke#613, rke#1955)."""
    fleet = FakeFleet.broken(3, wiped=1)
    fleet.node("n3").container = None
    plan = plan_restore(fleet.survey())
    [new] = [step for step in plan.steps if isinstance(step, s.StartNew)]
    assert "--initial-advertise-peer-urls=https://10.0.0.3:2380" in new.spec.argv
    assert new.restart_policy == "always"
    assert any(kind == "CheckFiles" for kind in kinds(plan, "n3"))


def test_without_any_etcd_container_a_restore_needs_a_model_definition() -> None:
    fleet = FakeFleet.broken(2)
    like = fleet.node("n1").container
    assert like is not None
    for node in fleet.nodes:
        node.container = None
    with pytest.raises(Refused, match="no node has an etcd container"):
        plan_restore(fleet.survey())
    plan = plan_restore(fleet.survey(), like=like.spec, like_hostname="n1")
    assert sum(isinstance(step, s.StartNew) for step in plan.steps) == 2


def test_an_available_cluster_is_overwritten_only_with_replace_living() -> None:
    survey = FakeFleet.broken(1).survey()
    [node] = survey.nodes
    status = EtcdStatus("3.4.23", 1, 2, 1, 3, 9, 9, 100, False, True)
    living = replace(survey, nodes=(replace(node, status=status),))
    with pytest.raises(Refused, match="is available"):
        plan_restore(living)
    assert plan_restore(living, replace_living=True).targets == ("n1",)


def test_the_restore_that_declares_a_host_dead_keeps_the_operators_options() -> None:
    typed = Rerun(("snapshot", "restore", "nightly", "--at", "7", "--replace-living"))
    with pytest.raises(Undetermined) as caught:
        plan_restore(FakeFleet.broken(3, dead=1).survey(), replacing_command=typed)
    assert "`fleetrecover snapshot restore nightly --at 7 --dead n3`" in (caught.value.hint or "")


def test_a_restore_stops_the_dependents_and_the_followers_before_the_leader() -> None:
    survey = FakeFleet.broken(3).survey()

    def led_by(leader: int) -> RestorePlan:
        nodes = tuple(
            replace(node, status=EtcdStatus("3.4.23", number, 2, leader, 3, 9, 9, 100, False, True))
            for number, node in enumerate(survey.nodes, 1)
        )
        return plan_restore(replace(survey, nodes=nodes), replace_living=True, dependents={"n2": ("kube-apiserver",)})

    stops = {
        part.name: [(step.code, step.node) for step in part.steps]
        for part in led_by(2).stages
        if part.name.startswith("fence")
    }
    assert list(stops.items()) == [
        (
            "fence",
            [("BeginStop", "n1"), ("Fence", "n1"), ("StopNeighbours", "n2"), ("BeginStop", "n3"), ("Fence", "n3")],
        ),
        ("fence-leader", [("Fence", "n2")]),
    ]
    assert r.fingerprint_restore_plan(survey, led_by(2)) == r.fingerprint_restore_plan(survey, led_by(3)), (
        "an election at the prompt is harmless"
    )


def test_running_members_that_cannot_be_queried_block_a_restore() -> None:
    mute = Problem("command", "endpoint-status: context deadline exceeded")
    nodes = [surveys.node(n, log(n, [(2, 20)]), status_problem=mute) for n in (1, 2, 3)]
    with pytest.raises(Undetermined, match=r"could not be queried: .*; nothing was changed") as told:
        plan_restore(surveys.survey(*nodes))
    assert (told.value.hint or "").endswith(" --replace-living`")
    assert suggested_commands(told.value.hint)[-1].is_restore


def test_a_restore_is_refused_while_a_disk_has_writes_that_the_live_cluster_lacks() -> None:
    """Two wiped members started a new cluster, and the third may hold more than any snapshot."""
    full = surveys.node(1, log(1, [(1, 3), (2, 40)], writes=40), containers=(surveys.container("exited"),))
    said = {n: surveys.status(n, healthy=True, leader=2, commit=9) for n in (2, 3)}
    empty = [surveys.node(n, status=said[n], members=surveys.members(1, 2, 3)) for n in (2, 3)]
    with pytest.raises(Refused, match="lacks committed writes that are in etcd1's data") as told:
        plan_restore(surveys.survey(full, *empty))
    assert "`fleetrecover diagnose`" in (told.value.hint or "") and "--replace-living" in (told.value.hint or "")


def test_another_clusters_snapshot_is_refused_without_the_other_cluster_flag() -> None:
    """A cluster is recognised by member ID or address, because RKE uses the same member names everywhere."""
    survey = FakeFleet.broken(2).survey()
    theirs = replace(SNAPSHOT, members=(Member(0x77, "etcd-n1", ("https://192.0.2.1:2380",)),))
    with pytest.raises(Refused, match="another cluster") as told:
        plan_restore(survey, chosen=theirs)
    assert "--other-cluster" in str(told.value.hint)
    plan = plan_restore(survey, chosen=theirs, other_cluster=True)
    assert any("ANOTHER CLUSTER" in note for note in plan.notes)
    same_address = replace(SNAPSHOT, members=(Member(0x77, "x", ("https://10.0.0.2:2380",)),))
    assert any(
        "when the snapshot was taken, the members were x" in note
        for note in plan_restore(survey, chosen=same_address).notes
    )
    assert plan_restore(
        survey, chosen=replace(SNAPSHOT, members=(Member(1, "x", ("https://192.0.2.1:2380",)),))
    ).targets


def test_a_snapshot_that_is_too_new_is_refused() -> None:
    survey = FakeFleet.broken(2).survey()
    old, new = RestoreTool("etcdctl", False, "3.4.23"), RestoreTool("etcdutl", True, "3.5.16")
    newer = replace(SNAPSHOT, cluster_version="3.5.0")
    with pytest.raises(Refused, match=r"3\.5\.0, too new.*n2 has 3\.4\.23"):
        plan_restore(survey, chosen=newer, tools={"n1": new, "n2": old})
    assert plan_restore(survey, chosen=newer, tools={"n1": new, "n2": new}).targets
    assert plan_restore(survey, chosen=replace(SNAPSHOT, cluster_version="3.4.0"), tools={"n1": new, "n2": new}).targets


@pytest.mark.parametrize("version", ["3.1.16", "3.8.0"])
def test_an_unsupported_etcd_is_refused(version: str) -> None:
    with pytest.raises(Refused, match=f"supports etcd 3.2 to 3.7, but n1 has {version}"):
        plan_restore(
            FakeFleet.broken(2).survey(), tools=dict.fromkeys(("n1", "n2"), RestoreTool("etcdctl", False, version))
        )


def test_a_node_without_the_image_receives_it_and_does_not_run_the_trial_boot() -> None:
    plan = plan_restore(FakeFleet.broken(2).survey(), givers={"n1": ("n2", "sha256:etcd")})
    assert plan.prover == "n2"
    [step] = [step for step in plan.steps if isinstance(step, s.EnsureImage)]
    assert (step.node, step.source, step.image_id) == ("n1", "n2", "sha256:etcd")
    order = kinds(plan, "n1")
    assert order.index("EnsureImage") < order.index("RestoreData") < order.index("Fence")


def test_a_reachable_node_declared_dead_is_recorded_before_it_is_fenced() -> None:
    """`undo` needs the record of its earlier state."""
    plan = plan_restore(FakeFleet.broken(3).survey(), dead=("n3",), dependents={"n3": ("kube-apiserver",)})
    assert plan.targets == ("n1", "n2")
    assert kinds(plan, "n3") == ["OpenRun", "StopNeighbours", "Fence", "KeepData"]
    assert plan.closing is not None
    assert {step.node for step in plan.closing.steps} == {"n1", "n2", "n3"}


def test_an_open_reset_that_has_moved_data_blocks_a_restore() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), "reset", original=True)
    with pytest.raises(Refused, match="r0"):
        plan_restore(survey)


def test_an_open_reset_that_has_moved_no_data_does_not_block_a_restore() -> None:
    assert plan_restore(with_open_run(FakeFleet.broken(2).survey(), "reset", original=False)).run == "r1"


def test_a_restore_that_has_moved_data_resumes_despite_an_unreachable_node() -> None:
    away = with_open_run(FakeFleet.broken(3, dead=1).survey(), RESTORE, original=True)
    plan = plan_restore(away, states={"n1": restore_state("original"), "n2": restore_state("restored")})
    assert (plan.resumed, plan.targets) == (True, ("n1", "n2"))
    with pytest.raises(Undetermined):
        plan_restore(away, states={"n1": restore_state("snapshot.db"), "n2": restore_state("restored")})


def test_a_host_that_the_run_had_not_reached_gets_the_same_restore_record() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=False)
    begun = restore_state("restored")
    plan = plan_restore(survey, states={"n1": RestoreState(), "n2": begun})
    assert [(step.node, step.note) for step in plan.steps if isinstance(step, s.NoteRestore)] == [("n1", begun.note)]
    assert "TrialBoot" in kinds(plan, "n1"), "not all is ready yet"
    bare = replace(
        survey, nodes=tuple(replace(n, run_dirs=(replace(n.run_dirs[0], containers=False),)) for n in survey.nodes)
    )
    again = plan_restore(bare, states={"n1": begun, "n2": begun})
    assert [step.node for step in again.steps if isinstance(step, s.OpenRun)] == ["n1", "n2"]


def test_an_open_restore_blocks_recover() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=True)
    found = diagnose(survey, RecoverOptions())
    assert found.remedy.value == "blocked"
    assert any(finding.code == "restore-open" for finding in found.findings)


def test_a_partial_restore_is_diagnosed_as_an_open_restore_and_not_as_two_clusters() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=True)
    other = replace(survey.nodes[1], log=log(2, [(1, 3)], cluster=77))
    found = diagnose(replace(survey, nodes=(survey.nodes[0], other)), RecoverOptions())
    assert found.remedy.value == "blocked"
    assert found.why == "run r0 is restoring a snapshot on n1, n2 and has moved data"
    assert "`fleetrecover snapshot restore` again" in found.findings[0].advice


def test_a_resumed_restore_keeps_its_token_and_plans_only_the_missing_steps() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=True)
    states = {"n1": restore_state("snapshot.db", "original", "adopted"), "n2": restore_state("snapshot.db", "restored")}
    plan = plan_restore(survey, states=states)
    assert plan.resumed
    assert plan.run == "r0"
    assert plan.token == "first"
    assert "SendSnapshot" not in kinds(plan, "n1") + kinds(plan, "n2")
    assert "KeepData" not in kinds(plan, "n1")
    assert {"KeepData", "AdoptRestored", "StartOriginal"} <= set(kinds(plan, "n2"))
    assert "TrialBoot" not in kinds(plan, "n1")


def test_a_resumed_restore_sends_the_snapshot_only_to_hosts_without_staged_data() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=False)
    plan = plan_restore(survey, states={"n1": restore_state("restored"), "n2": restore_state()})
    assert "SendSnapshot" in kinds(plan, "n2")
    assert "RestoreData" not in kinds(plan, "n1")
    assert "RestoreData" in kinds(plan, "n2")
    assert plan.token == "first"


def test_an_open_restore_refuses_another_snapshot() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=True)
    states = {"n1": restore_state("original"), "n2": restore_state()}
    for name, hint in (("snap", ""), ("later", "finish it with `fleetrecover snapshot restore snap`, or ")):
        with pytest.raises(Refused, match="another snapshot") as told:
            plan_restore(survey, states=states, chosen=replace(SNAPSHOT, name=name, identity="c" * 64))
        assert told.value.hint == f"{hint}roll it back: `fleetrecover undo r0`"


def test_every_restore_plan_is_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    checked: list[object] = []
    monkeypatch.setattr(r, "check_restore_invariants", lambda _, plan: checked.append(plan))
    plan = plan_restore(FakeFleet.broken(2).survey())
    assert checked == [plan]


def test_too_little_free_space_is_refused_at_planning() -> None:
    fleet = FakeFleet.broken(2)
    survey = fleet.survey()
    nodes = tuple(replace(n, data=replace(n.data, free=1 << 20)) if n.data else n for n in survey.nodes)
    with pytest.raises(Refused, match="are free"):
        plan_restore(replace(survey, nodes=nodes))


def test_stages_out_of_order_or_differing_checksums_break_an_invariant() -> None:
    survey = FakeFleet.broken(2).survey()
    plan = plan_restore(survey)
    by_name = {stage.name: stage for stage in plan.stages}
    wrong = replace(plan, stages=(by_name["fence"], by_name["prepare"]))
    with pytest.raises(FleetRecoverError, match="invariant"):
        r.check_restore_invariants(survey.fleet, wrong)
    late = replace(plan, stages=(by_name["start"], by_name["fence"]))
    with pytest.raises(FleetRecoverError, match="invariant"):
        r.check_restore_invariants(survey.fleet, late)
    changed = [
        replace(step, sha256="c" * 64) if isinstance(step, s.SendSnapshot) and step.node == "n2" else step
        for step in (*by_name["prove"].steps, *by_name["prepare"].steps)
    ]
    other = s.Stage("prepare", "", (tuple(changed),))
    with pytest.raises(FleetRecoverError, match="invariant"):
        r.check_restore_invariants(survey.fleet, replace(plan, stages=(other,)))


@pytest.mark.parametrize("what", ["token", "cluster", "bump"])
def test_a_token_cluster_or_bump_that_differs_between_nodes_breaks_an_invariant(what: str) -> None:
    survey = FakeFleet.broken(2).survey()
    plan = plan_restore(survey)
    r.check_restore_invariants(survey.fleet, plan)
    steps = [step for step in plan.steps if isinstance(step, s.RestoreData)]
    other = replace(steps[1], bump=7)
    if what != "bump":
        value: Any = "other" if what == "token" else (("etcd-n9", ("https://10.0.0.9:2380",)),)
        other = replace(steps[1], identity=replace(steps[1].identity, **{what: value}))
    with pytest.raises(FleetRecoverError, match="invariant"):
        r.check_restore_invariants(survey.fleet, replace(plan, stages=(s.Stage("prepare", "", ((steps[0], other),)),)))


@pytest.mark.parametrize("policy", ["no", "always", "unless-stopped"])
def test_a_restore_keeps_each_containers_restart_policy(policy: str) -> None:
    """An operator may have set `no` to prevent a split brain."""
    fleet = FakeFleet.broken(3, wiped=1)
    for node in fleet.nodes:
        assert node.container is not None
        node.container = replace(node.container, restart_policy=policy)
    plan = plan_restore(fleet.survey())
    assert {step.restart_policy for step in plan.steps if isinstance(step, s.StartOriginal)} == {policy}


THREE = FakeFleet.broken(3).survey()
OPEN = with_open_run(THREE, RESTORE, original=True)
HALF = {"n1": restore_state("original", "adopted"), "n2": restore_state("restored")}
"""It has begun on two hosts, and the first has its new data in place."""


def test_an_unreachable_host_gets_no_steps() -> None:
    plan = plan_restore(with_node(OPEN, "n3", cli_version=None), states=HALF, dependents={"n3": ("kube-apiserver",)})
    assert kinds(plan, "n3") == []


@pytest.mark.parametrize("serves", [True, False])
def test_the_unit_of_a_running_restored_member_is_held_unless_the_member_is_healthy(serves: bool) -> None:
    running = with_container(OPEN, "n1", state="running")
    survey = with_node(running, "n1", starters=(Unit(remakes=False).starter,), status=surveys.status(1, healthy=serves))
    assert ("HoldUnit" in kinds(plan_restore(survey, states=HALF), "n1")) is not serves


@pytest.mark.parametrize("name", ["n2", "n3"], ids=["restored on", "only stopped"])
def test_a_missing_run_record_is_written_again(name: str) -> None:
    plan = plan_restore(with_node(OPEN, name, run_dirs=(RunDir("r0", "/x", None, containers=True),)), states=HALF)
    assert [step.node for step in plan.steps if isinstance(step, s.OpenRun)] == [name]


@pytest.mark.parametrize("environment", [(), ("ETCD_UNSUPPORTED_ARCH=arm64",)])
def test_the_trial_boot_inherits_etcd_unsupported_arch_from_the_member(environment: tuple[str, ...]) -> None:
    argv = require_container_spec(THREE.nodes[0].containers[0].spec).argv
    spec = parse_docker_run_argv(["docker", "run", *(f"--env={each}" for each in environment), "etcd", *argv])
    [trial] = [
        step for step in plan_restore(with_container(THREE, "n1", spec=spec)).steps if isinstance(step, s.TrialBoot)
    ]
    assert trial.environment == environment


@pytest.mark.parametrize(("exists", "owner"), [(True, "52:52"), (False, "")])
def test_restored_data_gets_the_owner_of_an_existing_data_directory(exists: bool, owner: str) -> None:
    plan = plan_restore(with_data_dir(FakeFleet.broken(1, wiped=1).survey(), "n1", exists=exists, owner="52:52"))
    assert [step.owner for step in plan.steps if isinstance(step, s.RestoreData)] == [owner]


def test_a_node_declared_dead_is_fenced_even_if_it_has_the_restored_data() -> None:
    note = next(step.note for step in plan_restore(THREE).steps if isinstance(step, s.NoteRestore))
    states = {node.name: restore_state("original", "adopted", note=note) for node in OPEN.nodes}
    assert kinds(plan_restore(OPEN, states=states, dead=("n3",)), "n3") == ["Fence", "KeepData"]


def test_a_second_discarded_directory_gets_the_next_number() -> None:
    survey = with_node(OPEN, "n2", run_dirs=(replace(OPEN.node("n2").run_dirs[0], discarded=("discarded-2",)),))
    plan = plan_restore(survey, states=HALF | {"n2": restore_state("original", "restored")})
    assert [step.part for step in plan.steps if isinstance(step, s.BackUpData) and step.node == "n2"] == [
        "discarded-2-2"
    ]


def test_the_original_container_replaces_only_a_container_that_a_run_created() -> None:
    aside = replace(OPEN.nodes[0].containers[0], name="etcd.fleetrecover-r0")
    plan = plan_restore(
        with_node(OPEN, "n1", containers=(aside, container_of_run("r0", "member", "running"))), states=HALF
    )
    assert {step.node: step.replaces for step in plan.steps if isinstance(step, s.StartOriginal)} == {
        "n1": "etcd",
        "n2": None,
    }


def test_no_new_container_carries_the_force_flag() -> None:
    plan = plan_restore(with_node(THREE, "n3", containers=()))
    [new] = [step for step in plan.steps if isinstance(step, s.StartNew)]
    forced = replace(new, spec=parse_docker_run_argv(["docker", "run", "etcd", "etcd", "--force-new-cluster"]))
    with pytest.raises(FleetRecoverError, match="force-new-cluster"):
        r.check_restore_invariants(THREE.fleet, replace(plan, stages=(s.Stage("start", "", ((forced,),)),)))


def test_a_restore_with_different_steps_has_a_different_fingerprint() -> None:
    more = plan_restore(THREE, dependents={"n2": ("kube-apiserver",)})
    assert (
        r.fingerprint_restore_plan(THREE, plan_restore(THREE))
        == r.fingerprint_restore_plan(THREE, plan_restore(THREE))
        != r.fingerprint_restore_plan(THREE, more)
    )


def test_a_restore_without_any_usable_host_is_refused_with_the_reason() -> None:
    with pytest.raises(Refused, match="there is no node left to restore on"):
        plan_restore(THREE, dead=("n1", "n2", "n3"))
    with pytest.raises(Refused, match="run r0 is restoring on a, b, and none of them is reachable"):
        plan_restore(
            OPEN, states={"n1": restore_state("original", note={**(restore_state().note or {}), "hosts": ["a", "b"]})}
        )


def test_a_host_whose_etcd_settings_are_unreadable_is_fenced_and_left_out() -> None:
    config = replace(
        EtcdConfig.from_spec(require_container_spec(THREE.nodes[1].containers[0].spec)), opaque="a script starts it"
    )
    hidden = with_container(THREE, "n2", config=config, spec_problem="a script starts it")
    plan = plan_restore(hidden)
    assert (plan.targets, kinds(plan, "n2")) == (("n1", "n3"), ["OpenRun", "Fence", "KeepData"])
    assert "a script starts it" in plan.left_out["n2"]
    with pytest.raises(Unsupported, match="n2: container etcd: a script starts it"):
        plan_restore(hidden, dead=("n1", "n3"))


def test_a_container_that_cannot_be_reproduced_is_passed_over_as_a_model() -> None:
    survey = with_node(with_container(THREE, "n1", spec=None, config=None), "n3", containers=())
    assert "StartNew" in kinds(plan_restore(survey, dead=("n1",)), "n3")


def test_a_restore_record_without_members_takes_them_from_its_hosts() -> None:
    begun = restore_state(note={**(restore_state().note or {}), "cluster": None})
    step, _ = [
        step for step in plan_restore(OPEN, states={"n1": begun, "n2": begun}).steps if isinstance(step, s.RestoreData)
    ]
    assert [name for name, _ in step.identity.cluster] == ["etcd-n1", "etcd-n2"]


def test_a_learner_in_the_snapshot_is_not_recorded_as_a_voter() -> None:
    plan = plan_restore(THREE, chosen=replace(SNAPSHOT, members=(Member(1), Member(2), Member(3, learner=True))))
    noted = next(step.manifest.restored for step in plan.steps if isinstance(step, s.OpenRun))
    assert noted is not None and noted.voters == (1, 2)


def test_a_revision_bump_is_announced_and_not_added_to_a_resumed_restore() -> None:
    tools = dict.fromkeys(("n1", "n2", "n3"), ETCDUTL)
    assert any(
        note.startswith(f"the revision is raised by {BUMP:,},") for note in plan_restore(THREE, tools=tools).notes
    )
    assert plan_restore(OPEN, states=HALF, tools=tools).bump == 0


def test_a_snapshot_is_recognised_by_a_member_listed_only_in_a_database() -> None:
    members = (Member(0x77, "x", ("https://192.0.2.1:2380",)),)
    survey = surveys.survey(surveys.node(1, db=replace(surveys.database(9), members=members)))
    assert not is_from_other_cluster(survey, restore_inputs(survey, chosen=replace(SNAPSHOT, members=members)))


def test_a_host_without_a_container_keeps_its_peer_address() -> None:
    """SSH reaches it on a management network, where its etcd does not listen."""
    fleet = FakeFleet.broken(3)
    fleet.node("n3").container = None
    seen = fleet.survey()
    seen = with_node(seen, "n3", host=replace(seen.node("n3").host, address="192.0.2.3"))
    [new] = [step for step in plan_restore(seen).steps if isinstance(step, s.StartNew)]
    assert "--initial-advertise-peer-urls=https://10.0.0.3:2380" in new.spec.argv


ENCRYPTED = replace(SNAPSHOT, encrypted={"aescbc:old": 7, "aescbc:new": 2})


def api_keys(*names: str) -> EncryptionKeys:
    return EncryptionKeys("/e.yaml", frozenset(names))


def test_an_encryption_key_missing_on_one_api_server_is_refused_unless_accepted() -> None:
    keys = {"etcd1": api_keys("aescbc:new", "aescbc:old"), "etcd2": api_keys("aescbc:new", "aesgcm:old")}
    with pytest.raises(Refused, match=r"7 objects .* on etcd2 lacks the encryption key aescbc:old;") as caught:
        plan_restore(THREE, chosen=ENCRYPTED, api_keys=keys, zip_keys=frozenset({"aescbc:old"}))
    assert all(part in caught.value.hint for part in ("the snapshot's zip", "/e.yaml", "--accept-missing-keys"))
    assert any(
        "aescbc:old" in note
        for note in plan_restore(THREE, chosen=ENCRYPTED, api_keys=keys, accept_missing_keys=True).notes
    )


@pytest.mark.parametrize(
    ("keys", "warned"),
    [
        ({}, True),
        ({"etcd1": EncryptionKeys("/e.yaml", None)}, True),
        ({"etcd1": api_keys(*ENCRYPTED.encrypted)}, False),
    ],
)
def test_encryption_keys_that_could_not_be_compared_get_a_note(keys: dict[str, EncryptionKeys], warned: bool) -> None:
    assert (
        any("could not be compared" in note for note in plan_restore(THREE, chosen=ENCRYPTED, api_keys=keys).notes)
        is warned
    )


def test_a_snapshot_above_the_quota_gets_a_warning_or_a_new_container_with_a_larger_quota() -> None:
    large = replace(SNAPSHOT, size=3 << 30)
    roomy = replace(THREE, nodes=tuple(replace(node, data=replace(node.data, free=1 << 40)) for node in THREE.nodes))
    assert any("REJECT WRITES" in note for note in plan_restore(roomy, chosen=large).notes)
    assert not any("REJECT WRITES" in note for note in plan_restore(roomy).notes)
    empty = replace(roomy, nodes=tuple(replace(node, containers=()) for node in roomy.nodes))
    made = {node.name: (node.containers[0].spec, ()) for node in roomy.nodes}
    plan = plan_restore(empty, chosen=large, definitions=made)
    quotas = {
        EtcdConfig.from_spec(step.spec).quota_backend_bytes for step in plan.steps if isinstance(step, s.StartNew)
    }
    assert quotas == {7 << 30} and not any("REJECT WRITES" in note for note in plan.notes)


@pytest.mark.parametrize(("members", "is_triggered"), [(1, False), (2, True), (3, True), (4, False)])
def test_a_restore_triggers_the_election_among_two_or_three_members(monkeypatch, members, is_triggered):
    urls = [(f"https://10.0.0.{number}:2380",) for number in range(members)]
    monkeypatch.setattr(election, "peer_url_and_tls_files", lambda *_: (urls[0][0], None))
    candidate = election.build_restored_candidate(None, None, urls, "token", 0)
    expected = (compute_member_id(urls[0], "token"), 1, 1) if is_triggered else None
    assert (candidate and (candidate.member_id, candidate.term, candidate.votes)) == expected


OTHER_SNAPSHOT = replace(SNAPSHOT, identity="c" * 64, revision=99)


@pytest.mark.parametrize(("original", "run"), [(False, "r1"), (True, None)])
def test_another_snapshot_replaces_an_open_restore_only_until_that_has_changed_a_member(original, run) -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=original)
    states, chosen = dict.fromkeys(("n1", "n2"), restore_state("restored")), replace(OTHER_SNAPSHOT, name="other")
    if run is None:
        with pytest.raises(Refused, match="already restoring another snapshot"):
            plan_restore(survey, states=states, chosen=chosen)
        return
    plan = plan_restore(survey, states=states, chosen=chosen)
    assert (plan.run, plan.token) == (run, "t1")
    assert kinds(plan, "n2")[:3] == ["OpenRun", "NoteRestore", "WithdrawEarlier"] and "RestoreData" in kinds(plan, "n2")
    assert not any(step.takes_snapshot for step in plan.steps if isinstance(step, s.WithdrawEarlier))


def test_a_name_that_has_moved_on_is_refused_with_both_snapshots() -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=False)
    begun = restore_state("snapshot.db", note={**restore_state().note, "file": "monday.zip", "revision": 77})
    with pytest.raises(Refused, match=r"friday.zip \(revision 99\).*monday.zip \(revision 77\)") as refused:
        plan_restore(survey, states={"n1": begun}, chosen=replace(OTHER_SNAPSHOT, file="friday.zip"))
    assert "n1:/x/snapshot.db" in refused.value.hint


@pytest.mark.parametrize(("parts", "has_moved"), [("restored", False), ("original", True)])
def test_a_resumed_restore_counts_its_losses_until_it_has_moved_data(parts, has_moved) -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=has_moved)
    plan = plan_restore(survey, states=dict.fromkeys(("n1", "n2"), restore_state(parts)))
    assert (plan.resumed, plan.has_moved_data) == (True, has_moved)


@pytest.mark.parametrize(("original", "fits"), [(False, True), (True, False)])
def test_a_resumed_restore_counts_its_copies_as_free_space_but_not_a_backup(original, fits) -> None:
    survey = with_open_run(FakeFleet.broken(2).survey(), RESTORE, original=original)
    nodes = tuple(
        replace(n, data=replace(n.data, free=70 << 20), run_dirs=(replace(n.run_dirs[0], bytes=65 << 20),))
        for n in survey.nodes
    )
    with nullcontext() if fits else pytest.raises(Refused, match="MB are free"):
        plan_restore(replace(survey, nodes=nodes), states=dict.fromkeys(("n1", "n2"), restore_state("snapshot.db")))


def test_the_command_that_replaces_a_serving_cluster_keeps_the_operators_options() -> None:
    """Without `--at` it would restore other data."""
    at = Moment(time=datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC))
    options = RestoreOptions("old one", frozenset({"n4"}), local=Path("/backups"), other_cluster=True, at=at)
    assert str(options.build_replacing_command()) == (
        "fleetrecover snapshot restore 'old one' --local /backups --at 2026-01-02T03:04:05+00:00 --other-cluster "
        "--replace-living --dead n4"
    )
    assert parse_revision_or_time("2026-01-02T03:04:05+00:00", "--at", datetime.now(UTC)) == at
