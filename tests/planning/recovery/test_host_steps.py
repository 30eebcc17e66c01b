"""The steps that a plan gives each host, in cases that differ only slightly."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.docker.spec import require_container_spec
from fleetrecover.errors import Unsupported
from fleetrecover.facts import Container, NodeFacts, Proof, RunDir, RunManifest, Survey
from fleetrecover.planning.fencing import nodes_in_fencing_order, plan_fence
from fleetrecover.planning.instances import plan_start_own_instance, temporary_instance_name
from fleetrecover.planning.recovery.join import (
    join_stage,
    joins_as_learner,
    plan_joiner_preparation,
    select_joiners,
    switch_to_own_instances_stage,
)
from fleetrecover.planning.recovery.methods.reset import update_survivor_url_stage
from fleetrecover.planning.recovery.planner import build_plan, make_plan
from fleetrecover.planning.recovery.repair import promotion_stage
from fleetrecover.planning.run_record import plan_close_stale_runs, plan_open_run, unused_discard_dir_name
from tests.fakes.nodes import CLUSTER, DATA, FakeFleet, make_log
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import database, status
from tests.planning.builders import (
    NO_STATUS,
    PATHS,
    UNREACHABLE_HOST,
    container_of_run,
    degraded_fleet,
    healthy_survey,
    own_container,
    plan_context,
    plan_for_survey,
    with_node,
)

BROKEN = FakeFleet.broken(3, wiped=2).survey()
MANIFEST = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")


def ours(role: str = "joining", state: str = "running", run: str = RUN, **more: Any) -> Container:
    """Return a container that a run created."""
    return container_of_run(run, role, state, **more)


ASIDE = own_container(name=f"etcd.fleetrecover-{RUN}", restart_policy="no")


def third(*containers: Container, has_member: bool = False, **more: Any) -> tuple[Survey, NodeFacts]:
    """Return a survey in which n3 has these containers and facts, and n3 itself."""
    data = BROKEN.node("n3").data
    assert data is not None
    values = {"containers": containers, "data": replace(data, has_member=has_member)}
    seen = with_node(BROKEN, "n3", **(values | more))
    return seen, seen.node("n3")


# --- joining members ---


@pytest.mark.parametrize(
    ("state", "data", "keep", "part"),
    [
        ("exited", False, {}, None),
        ("exited", True, {}, "original"),
        ("running", True, {}, "original"),
        ("exited", True, {"original": True}, "discarded-unread"),
        ("running", False, {}, "discarded-unread"),
    ],
    ids=["an empty disk", "old data", "on which it runs", "whose data was moved before", "tried again and again"],
)
def test_existing_data_on_a_joiner_is_backed_up_first(
    state: str, data: bool, keep: dict[str, Any], part: str | None
) -> None:
    seen, node = third(own_container(state), has_member=data, run_dirs=(RunDir(RUN, PATHS.root, MANIFEST, **keep),))
    steps = plan_joiner_preparation(plan_context(seen), node, seen.node("n1"))
    assert [step.part for step in steps if isinstance(step, s.BackUpData)] == ([part] if part else [])
    assert [type(step) for step in steps if not isinstance(step, s.BackUpData)] == [s.EnsureImage, s.CheckFiles]


def test_a_joiner_needs_its_image_and_the_files_that_its_command_names() -> None:
    """The image ID is checked only for the survivor's image, and files only if the container mounts any."""
    spec = require_container_spec(own_container().spec)
    for image, image_id in ((spec.image, "sha256:etcd"), ("etcd:other", "")):
        seen, node = third(own_container(spec=replace(spec, image=image), image=image))
        images, files = plan_joiner_preparation(plan_context(seen), node, seen.node("n1"))
        assert isinstance(images, s.EnsureImage) and isinstance(files, s.CheckFiles)
        assert (images.image, images.image_id, images.source) == (image, image_id, "n1")
        assert files.files == ("/etc/kubernetes",)
    seen, node = third(
        own_container(spec=replace(spec, binds=tuple(bind for bind in spec.binds if bind.startswith(DATA))))
    )
    assert [type(step) for step in plan_joiner_preparation(plan_context(seen), node, seen.node("n1"))] == [
        s.EnsureImage
    ]


@pytest.mark.parametrize(
    ("said", "proven", "stored", "image", "learns"),
    [
        ("3.3.15", "3.4.23", "3.4.0", "3.4.23", False),
        ("3.4.23", "3.3.15", "3.3.0", "3.3.15", True),
        ("", "3.4.23", "3.3.0", "3.3.15", True),
        ("", "", "3.4.0", "3.3.15", True),
        ("", "", "3.0.0", "3.4.23", True),
        ("3.0.0", "", "", "3.4.23", True),
        ("3.0.0", "", "", "latest", False),
        ("3.4.3", "", "3.4.0", "latest", False),
        ("", "3.4.3", "3.4.0", "latest", False),
        ("3.4.4", "", "3.4.0", "latest", True),
    ],
    ids=[
        "says it",
        "says it, too",
        "its copy said it",
        "its data",
        "young data",
        "young",
        "young, of an image that tells none",
        "cannot promote",
        "its copy cannot promote",
        "the first that promotes",
    ],
)
def test_learner_support_is_decided_by_the_most_reliable_known_version(
    said: str, proven: str, stored: str, image: str, learns: bool
) -> None:
    chief = BROKEN.node("n1")
    keep = RunDir(RUN, PATHS.root, MANIFEST, proof=Proof(30, 7, 0, 1, CLUSTER, proven) if proven else None)
    [there] = chief.containers
    chief = replace(
        chief,
        status=replace(status(1), version=said) if said else None,
        run_dirs=(keep,),
        db=replace(database(9), cluster_version=stored),
        containers=(replace(there, image=f"etcd:{image}" if image == "latest" else f"etcd:v{image}"),),
    )
    assert joins_as_learner(plan_context(BROKEN), chief) is learns


@pytest.mark.parametrize(
    ("containers", "steps"),
    [
        ((ASIDE, ours()), ["StartOriginal etcd", "Promote etcd"]),
        ((own_container("running"),), ["Promote etcd"]),
        ((ours(),), ["Promote"]),
        ((own_container("running", forced=True),), ["Promote etcd"]),
        ((ASIDE, ours(state="exited")), ["Join", "StartOriginal etcd", "Promote etcd"]),
        ((), ["Join", "Promote"]),
    ],
    ids=["joined", "has its own already", "has none of its own", "whose own is forced", "half joined", "not begun"],
)
def test_a_learner_gets_its_original_container_before_it_is_promoted(
    containers: tuple[Container, ...], steps: list[str]
) -> None:
    """The promotion waits for the client port of that container."""
    seen, node = third(*containers, has_member=True)
    part = join_stage(plan_context(seen), node, seen.node("n1"), ClusterMember(3, "etcd-n3", (), True, "n3"))
    assert part is not None and part.essential == frozenset()
    told = [f"{step.code} {getattr(step, 'waits', getattr(step, 'name', ''))}".rstrip() for step in part.steps]
    assert [each if each.startswith("Promote") else each.replace("Join etcd", "Join") for each in told] == steps


def test_without_learner_support_a_joiner_is_essential() -> None:
    seen = with_node(BROKEN, "n1", status=replace(status(1), version="3.3.15"))
    part = join_stage(plan_context(seen), seen.node("n3"), seen.node("n1"))
    assert part is not None and part.essential == {"n3"}


@pytest.mark.parametrize(
    ("containers", "joins", "steps"),
    [
        ((ASIDE, ours()), True, ["StartOriginal"]),
        ((ASIDE, ours()), False, ["StartOriginal"]),
        ((own_container("running"),), False, []),
        ((replace(ASIDE, forced=True), ours()), True, ["Reopen", "RestorePolicy"]),
        ((ours(),), False, ["Reopen", "RestorePolicy"]),
        ((ours(restart_policy="always"),), False, []),
        ((ours(restart_policy="always"),), True, ["Reopen", "RestorePolicy"]),
    ],
    ids=["joins", "has joined", "its own runs", "whose own is forced", "without its own", "settled", "made anew"],
)
def test_a_joined_member_gets_its_original_container_or_keeps_the_joining_one(
    containers: tuple[Container, ...], joins: bool, steps: list[str]
) -> None:
    seen, node = third(*containers, has_member=True)
    part = switch_to_own_instances_stage(plan_context(seen), [(node, joins)], seen.node("n1"))
    assert [step.code for step in (part.steps if part else ())] == steps


def test_a_joining_container_that_stays_is_reopened_with_its_own_spec() -> None:
    spec = replace(
        require_container_spec(own_container().spec), command=("etcd", "--listen-client-urls=http://10.0.0.3:4001")
    )
    seen, node = third(ours(spec=spec), has_member=True)
    part = switch_to_own_instances_stage(plan_context(seen), [(node, False)], seen.node("n1"))
    assert part is not None
    [asked] = [step for step in part.steps if isinstance(step, s.Reopen)]
    assert asked.spec == spec


def test_an_unreachable_host_is_left_out_of_the_joiners_with_its_reason() -> None:
    silent = FakeFleet.broken(3, wiped=1, dead=1).survey()
    for problem, why in ((silent.node("n3").problem, "n3: no answer"), (None, "not reachable")):
        plans = plan_context(with_node(silent, "n3", problem=problem))
        assert [node.name for node in select_joiners(plans, "n1")] == ["n2"]
        assert plans.left_out == {"n3": why}


# --- containers and runs on a host ---


def test_a_run_records_every_container_except_those_it_created() -> None:
    """A repair also records its isolated container, which it removes, while a reset reuses it."""
    there = (own_container(), ours(name="j"), ours("quarantine", name="q"), ours("joining", run=NEXT, name="x"))
    for fleet, more in ((BROKEN, ()), (degraded_fleet(3, 1).survey(), (f"quarantine of {RUN}",))):
        seen = with_node(fleet, "n3", containers=there, run_dirs=())
        [opened] = plan_open_run(plan_context(seen), seen.node("n3"), "n1")
        assert isinstance(opened, s.OpenRun)
        assert {*opened.containers} == {own_container().id, f"joining of {NEXT}", *more}


def test_a_run_is_recorded_again_when_a_reset_resumes_with_another_survivor() -> None:
    for seen, survivor, count in (
        (BROKEN, "n1", 0),
        (BROKEN, "n2", 1),
        (degraded_fleet(3, 1).survey(), "n2", 0),
    ):
        keep = RunDir(RUN, PATHS.root, MANIFEST, containers=True)
        node = replace(seen.node("n3"), run_dirs=(keep,))
        assert len(plan_open_run(plan_context(seen), node, survivor)) == count


def test_closing_a_stale_run_restores_no_restart_policy_on_its_joining_container() -> None:
    manifest = replace(MANIFEST, run=NEXT)
    stale = RunDir(NEXT, "/k", manifest, finished=True, stale=True, policies={"joining of x": "always"})
    seen, node = third(ours(run="x"), run_dirs=(stale,))
    assert [type(step) for step in plan_close_stale_runs(plan_context(seen), node)] == [s.CloseEarlier]


def test_a_member_running_without_data_is_fenced_first() -> None:
    """It would vote for any remaining member."""
    seen = with_node(BROKEN, "n1", containers=(own_container("running"),))
    seen = with_node(seen, "n3", containers=(own_container("running"),))
    assert [node.name for node in nodes_in_fencing_order(plan_context(seen))] == ["n3", "n1", "n2"]


def test_a_container_created_by_the_run_is_not_fenced() -> None:
    seen, node = third(own_container("running", name="other"), ours(restart_policy="always"))
    [step] = plan_fence(plan_context(seen), node)
    assert isinstance(step, s.Fence) and [target.name for target in step.targets] == ["other"]


def test_only_an_unsettled_container_of_this_run_is_temporary() -> None:
    for there, name in ((ours(), "etcd"), (ours(run=NEXT), None), (own_container("running"), None)):
        seen, node = third(there, *([] if there.role is None else [ASIDE]))
        assert temporary_instance_name(plan_context(seen), node) == name
    seen, node = third(replace(ours("member"), settled=True))
    assert temporary_instance_name(plan_context(seen), node) is None, (
        "the run is over there, and it is the node's own now"
    )


def test_a_rebuilt_container_does_not_get_the_originals_restart_policy_at_promotion() -> None:
    """The original container stays fenced because it has --force-new-cluster."""
    kept = RunDir(
        RUN,
        PATHS.root,
        MANIFEST,
        containers=True,
        policies={own_container().id: "always"},
        names={own_container().id: "etcd"},
    )
    seen, node = third(replace(ASIDE, forced=True), ours("member"), has_member=True, run_dirs=(kept,))
    part = promotion_stage(plan_context(seen), node, ClusterMember(3, "etcd-n3", (), True, "n3"), seen.node("n1"))
    assert part is not None and [type(step) for step in part.steps] == [s.Promote]


@pytest.mark.parametrize(
    ("containers", "steps"),
    [
        ((own_container("running"),), []),
        ((own_container("running", restart_policy="no"),), ["StartOriginal"]),
        ((replace(ASIDE, state="running", restart_policy="always"),), ["StartOriginal"]),
        ((own_container(forced=True),), ["StartRebuilt"]),
        ((own_container(forced=True, restart_policy="no"),), ["StartRebuilt"]),
        ((replace(ASIDE, forced=True), ours("member", "exited")), ["StartRebuilt", "RestorePolicy"]),
        ((replace(ASIDE, forced=True), ours("member", "exited", restart_policy="always")), ["StartRebuilt"]),
        ((replace(ASIDE, forced=True), ours("member")), []),
    ],
    ids=["stands", "policy taken", "another name", "forced", "without policy", "rebuilt", "with its policy", "runs"],
)
def test_the_original_container_is_started_unless_it_runs_with_its_name_and_restart_policy(
    containers: tuple[Container, ...], steps: list[str]
) -> None:
    kept = RunDir(
        RUN,
        PATHS.root,
        MANIFEST,
        containers=True,
        policies={own_container().id: "always"},
        names={own_container().id: "etcd"},
    )
    seen, node = third(*containers, has_member=True, run_dirs=(kept,))
    assert [step.code for step in plan_start_own_instance(plan_context(seen), node, waits_for="nothing")] == steps


def test_a_running_rebuilt_container_is_awaited_until_it_is_healthy() -> None:
    """A run may be interrupted right after the start, before the member serves."""
    kept = RunDir(
        RUN,
        PATHS.root,
        MANIFEST,
        containers=True,
        policies={own_container().id: "always"},
        names={own_container().id: "etcd"},
    )
    seen, node = third(
        replace(ASIDE, forced=True), ours("member", restart_policy="always"), has_member=True, run_dirs=(kept,)
    )
    assert not node.is_healthy
    assert [type(step) for step in plan_start_own_instance(plan_context(seen), node)] == [s.StartRebuilt]
    assert plan_start_own_instance(plan_context(seen), replace(node, status=status(3, healthy=True, leader=3))) == []


def test_discarded_data_gets_an_unused_directory_name() -> None:
    node = BROKEN.node("n1")
    for taken, part in (
        ((), "discarded-1"),
        (("discarded-1",), "discarded-1-2"),
        (("discarded-1", "discarded-1-2"), "discarded-1-3"),
    ):
        kept = RunDir(RUN, PATHS.root, MANIFEST, discarded=taken)
        assert unused_discard_dir_name(plan_context(BROKEN), replace(node, run_dirs=(kept,))) == part


# --- the survivor ---


def test_a_survivor_with_another_members_peer_url_is_updated_to_its_own() -> None:
    chief = BROKEN.node("n1")
    assert chief.log is not None
    known = chief.log.configuration_at_end
    moved = tuple(replace(m, peer_urls=("https://10.0.0.2:2380",)) if m.id == 1 else m for m in known.members)
    there = replace(chief, log=replace(chief.log, configuration_at_end=replace(known, members=moved)))
    seen = with_node(BROKEN, "n1", log=there.log)
    assert update_survivor_url_stage(plan_context(BROKEN), chief) is None
    plan = plan_for_survey(seen, RecoverOptions(method="reset"))
    part = plan.find_stage("place")
    assert part is not None
    [update] = part.steps
    assert isinstance(update, s.UpdateMember)
    assert (update.member_id, update.peer_urls, update.detour) == (1, ("https://10.0.0.1:2380",), False)


# --- a repair ---


def test_a_half_joined_member_is_left_unchanged_while_another_voter_is_unreachable() -> None:
    seen = degraded_fleet(5, 0).survey()
    gone = NodeFacts(seen.node("n5").host, reachable=False)
    four = seen.node("n4")
    assert four.data is not None
    aside = replace(four.containers[0], name=f"etcd.fleetrecover-{RUN}", restart_policy="no", state="exited")
    joiner = replace(ours(state="exited"), id="j4")
    seen = replace(seen, nodes=(*seen.nodes[:4], gone))
    empty = replace(four.data, has_member=False)
    seen = with_node(seen, "n4", status=None, members=None, log=None, data=empty, containers=(aside, joiner))
    plan = plan_for_survey(seen)
    assert "n5 is disconnected" in plan.left_out["n4"]
    assert not [step for step in plan.steps if step.node == "n4"]


def test_a_healthy_member_with_an_unresponsive_runtime_does_not_block_a_replacement() -> None:
    seen = degraded_fleet(5, 0).survey()
    four = seen.node("n4")
    assert four.data is not None
    empty = replace(four.data, has_member=False)
    seen = with_node(seen, "n4", status=None, members=None, log=None, data=empty)
    assert plan_for_survey(with_node(seen, "n5", cli_version=None)).joins == ("n4",)


def test_a_member_whose_wal_ends_before_its_applied_index_is_replaced() -> None:
    seen = degraded_fleet(3, 0).survey()
    stopped = replace(seen.node("n3").containers[0], state="exited")
    behind = {"status": None, "members": None, "containers": (stopped,), "log": make_log(3, 3, 9)}
    for applied, why in ((13, ["its WAL ends before its database's applied index"]), (12, [])):
        plan = plan_for_survey(with_node(seen, "n3", **behind, db=database(9, applied=applied)))
        assert [step.why for step in plan.steps if isinstance(step, s.RemoveMember)] == why


def test_without_learners_a_half_joined_member_rejoins_and_gets_its_original_container() -> None:
    seen = degraded_fleet(3, 0).survey()
    for node in seen.nodes:
        assert node.status is not None
        seen = with_node(seen, node.name, status=replace(node.status, version="3.3.15"))
    kept = RunDir(RUN, PATHS.root, replace(MANIFEST, kind="repair", survivor=""), containers=True, original=True)
    kept = replace(kept, policies={own_container().id: "always"}, names={own_container().id: "etcd"})
    half = {"status": None, "members": None, "run_dirs": (kept,), "containers": (ASIDE, ours(state="exited"))}
    plan = plan_for_survey(with_node(seen, "n3", **half))
    assert [step.code for step in plan.steps if step.node == "n3"] == ["Join", "StartOriginal"]


def test_a_member_joined_by_another_run_is_started_in_its_original_container() -> None:
    seen = degraded_fleet(3, 0).survey()
    left = replace(ASIDE, name=f"etcd.fleetrecover-{NEXT}")
    half = {"status": None, "members": None, "run_dirs": (), "containers": (left, ours(state="exited", run=NEXT))}
    plan = plan_for_survey(with_node(seen, "n3", **half))
    assert [step.code for step in plan.steps if step.node == "n3"] == [
        "OpenRun",
        "RemoveLeftover",
        "StartOriginal",
    ]


# --- the plan as a whole ---


def test_a_host_whose_systemd_cannot_fence_etcd_is_unsupported() -> None:
    seen = with_node(BROKEN, "n3", host=replace(BROKEN.node("n3").host, runtime="systemd"), cli_version="208")
    with pytest.raises(Unsupported, match=r"n3: systemd 208 lacks .*; nothing was changed"):
        make_plan(seen, diagnose(BROKEN, RecoverOptions()), RecoverOptions(), run=RUN, started="")


@pytest.mark.parametrize(
    ("kind", "offered", "run"), [("reset", NEXT, RUN), ("repair", NEXT, NEXT), ("repair", RUN, RUN)]
)
def test_a_reset_resumes_the_open_run_unless_it_is_an_earlier_repair(kind: str, offered: str, run: str) -> None:
    plan = plan_for_survey(
        with_node(BROKEN, "n1", run_dirs=(RunDir(RUN, PATHS.root, replace(MANIFEST, kind=kind)),)), run=offered
    )
    assert (plan.run, plan.resumed) == (run, run == RUN)


def test_until_data_is_moved_the_best_wal_overrides_the_recorded_survivor() -> None:
    assert (
        plan_for_survey(
            with_node(BROKEN, "n1", run_dirs=(RunDir(RUN, PATHS.root, replace(MANIFEST, survivor="n2")),))
        ).survivor
        == "n1"
    )


def test_a_reset_that_only_needs_closing_still_names_its_survivor() -> None:
    seen = with_node(
        healthy_survey(), "n1", run_dirs=(RunDir(NEXT, f"/k/{NEXT}", replace(MANIFEST, run=NEXT), containers=True),)
    )
    assert plan_for_survey(seen).survivor == "n1"


def test_a_run_is_closed_only_where_it_was_opened() -> None:
    closing = plan_for_survey(
        with_node(healthy_survey(), "n3", **NO_STATUS, containers=(own_container(),)), run=NEXT
    ).closing
    assert closing is not None and [step.node for step in closing.steps] == ["n3"]


@pytest.mark.parametrize(
    ("facts", "dead"), [(UNREACHABLE_HOST, set()), ({}, {"n3"})], ids=["away", "declared dead, and back"]
)
def test_a_start_promises_no_repair_of_a_left_out_host(facts: dict[str, Any], dead: set[str]) -> None:
    seen = FakeFleet.broken(3, wiped=1).survey()
    making = replace(plan_context(seen), survey=with_node(seen, "n3", **facts), options=RecoverOptions(frozenset(dead)))
    assert build_plan(making, diagnose(seen, RecoverOptions())).notes == (
        "etcd is down on n1, n2: container etcd is not running",
        "a database that outgrows its quota on n2 is defragmented, or else compacted",
    )


@pytest.mark.parametrize(("hosts", "said"), [(["n5"], "Stop n5 (it"), (["n4", "n5"], "Stop n4, n5 (they")])
def test_a_start_names_the_wiped_members_that_it_stops_first(hosts: list[str], said: str) -> None:
    seen = FakeFleet.broken(5, wiped=2).survey()
    for name in hosts:
        seen = with_node(seen, name, containers=(replace(seen.node(name).containers[0], state="running"),))
    assert plan_for_survey(seen).stages[0].title == f"{said} could vote without data)"


def test_only_the_survivor_needs_space_for_a_copy() -> None:
    data = BROKEN.node("n3").data
    assert data is not None
    seen = with_node(BROKEN, "n3", data=replace(data, size=2 * data.free))
    assert plan_for_survey(seen).joins == ("n2", "n3")


def test_a_voter_that_the_survivor_needs_for_quorum_joins_before_any_member_is_added() -> None:
    keep = RunDir(
        RUN, PATHS.root, MANIFEST, containers=True, original=True, proof=Proof(20, 1, -1, 1, CLUSTER, "3.3.25")
    )
    found = make_log(1, 3, 9)
    grown = replace(found.configuration, voters=frozenset({1, 3}))
    seen = with_node(
        BROKEN, "n1", run_dirs=(keep,), log=replace(found, configuration=grown, configuration_at_end=grown)
    )
    assert plan_for_survey(seen).joins == ("n3", "n2")


def test_without_learners_the_original_containers_take_over_in_the_last_stage() -> None:
    last = plan_for_survey(FakeFleet.broken(3, wiped=2, version="3.3.25").survey()).stages[-1]
    assert [(type(step), step.node) for step in last.steps] == [(s.StartOriginal, "n2"), (s.StartOriginal, "n3")]


def test_a_survivor_on_another_members_host_gets_that_hosts_peer_url() -> None:
    place = plan_for_survey(
        with_node(BROKEN, "n1", log=make_log(2, 3, 9)), RecoverOptions(frozenset({"etcd-n1"}))
    ).find_stage("place")
    assert place is not None
    [step] = place.steps
    assert isinstance(step, s.UpdateMember) and step.peer_urls == ("https://10.0.0.1:2380",)
