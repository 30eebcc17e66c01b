"""What a plan gives each host, method by method, where little tells two cases apart."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.docker.spec import container_spec
from fleetrecover.errors import Unsupported
from fleetrecover.facts import Container, NodeFacts, Proof, RunDir, RunManifest, Survey
from fleetrecover.planning.fencing import fence, fencing_order
from fleetrecover.planning.instances import start_own_instance, temporary_instance
from fleetrecover.planning.join import hand_over_stage, join_stage, joins_as_learner, prepare_joiner, select_joiners
from fleetrecover.planning.methods.reset import correct_survivor_url
from fleetrecover.planning.planner import build_plan, make_plan
from fleetrecover.planning.repair import promotion_stage
from fleetrecover.planning.run_record import close_stale_runs, discard_name, open_run
from tests.fakes.nodes import CLUSTER, DATA, FakeFleet, make_log
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import database, status
from tests.planning.builders import PATHS, changed, context, degraded, made
from tests.planning.test_repair import ILL, OFF, made_by, own, whole

BROKEN = FakeFleet.broken(3, wiped=2).survey()
PIN = RunManifest(RUN, "fake", "n1", "2026-01-01T00:00:00Z", "reset")


def ours(role: str = "joining", state: str = "running", run: str = RUN, **more: Any) -> Container:
    """What a run has made."""
    return made_by(run, role, state, **more)


ASIDE = own(name=f"etcd.fleetrecover-{RUN}", restart_policy="no")


def third(*containers: Container, has_member: bool = False, **more: Any) -> tuple[Survey, NodeFacts]:
    """The fleet in which the third host is otherwise."""
    data = BROKEN.node("n3").data
    assert data is not None
    values = {"containers": containers, "data": replace(data, has_member=has_member)}
    seen = changed(BROKEN, "n3", **(values | more))
    return seen, seen.node("n3")


# --- who comes in ---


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
def test_what_lies_at_a_joiner_is_put_aside(state: str, data: bool, keep: dict[str, Any], part: str | None) -> None:
    seen, node = third(own(state), has_member=data, keeps=(RunDir(RUN, PATHS.root, PIN, **keep),))
    steps = prepare_joiner(context(seen), node, seen.node("n1"))
    assert [step.part for step in steps if isinstance(step, s.KeepData)] == ([part] if part else [])
    assert [type(step) for step in steps if not isinstance(step, s.KeepData)] == [s.EnsureImage, s.CheckFiles]


def test_a_joiner_needs_its_image_and_the_files_that_its_command_names() -> None:
    """The image's id counts where it is the survivor's; a definition that names nothing has nothing looked for."""
    spec = container_spec(own().spec)
    for image, image_id in ((spec.image, "sha256:etcd"), ("etcd:other", "")):
        seen, node = third(own(spec=replace(spec, image=image), image=image))
        images, files = prepare_joiner(context(seen), node, seen.node("n1"))
        assert isinstance(images, s.EnsureImage) and isinstance(files, s.CheckFiles)
        assert (images.image, images.image_id, images.source) == (image, image_id, "n1")
        assert files.files == ("/etc/kubernetes",)
    seen, node = third(own(spec=replace(spec, binds=tuple(bind for bind in spec.binds if bind.startswith(DATA)))))
    assert [type(step) for step in prepare_joiner(context(seen), node, seen.node("n1"))] == [s.EnsureImage]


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
def test_which_version_tells_whether_there_are_learners(
    said: str, proven: str, stored: str, image: str, learns: bool
) -> None:
    chief = BROKEN.node("n1")
    keep = RunDir(RUN, PATHS.root, PIN, proof=Proof(30, 7, 0, 1, CLUSTER, proven) if proven else None)
    [there] = chief.containers
    chief = replace(
        chief,
        status=replace(status(1), version=said) if said else None,
        keeps=(keep,),
        db=replace(database(9), cluster_version=stored),
        containers=(replace(there, image=f"etcd:{image}" if image == "latest" else f"etcd:v{image}"),),
    )
    assert joins_as_learner(context(BROKEN), chief) is learns


@pytest.mark.parametrize(
    ("containers", "steps"),
    [
        ((ASIDE, ours()), ["StartOriginal etcd", "Promote etcd"]),
        ((own("running"),), ["Promote etcd"]),
        ((ours(),), ["Promote"]),
        ((own("running", forced=True),), ["Promote etcd"]),
        ((ASIDE, ours(state="exited")), ["Join", "StartOriginal etcd", "Promote etcd"]),
        ((), ["Join", "Promote"]),
    ],
    ids=["joined", "has its own already", "has none of its own", "whose own is forced", "half joined", "not begun"],
)
def test_a_learner_gets_its_own_container_before_its_vote(containers: tuple[Container, ...], steps: list[str]) -> None:
    """Its client port is waited for by that container's name, where it opens in it."""
    seen, node = third(*containers, has_member=True)
    part = join_stage(context(seen), node, seen.node("n1"), ClusterMember(3, "etcd-n3", (), True, "n3"))
    assert part is not None and part.essential == frozenset()
    told = [
        f"{type(step).__name__} {getattr(step, 'waits', getattr(step, 'name', ''))}".rstrip() for step in part.steps
    ]
    assert [each if each.startswith("Promote") else each.replace("Join etcd", "Join") for each in told] == steps


def test_where_there_are_no_learners_who_comes_in_must() -> None:
    seen = changed(BROKEN, "n1", status=replace(status(1), version="3.3.15"))
    part = join_stage(context(seen), seen.node("n3"), seen.node("n1"))
    assert part is not None and part.essential == {"n3"}


@pytest.mark.parametrize(
    ("containers", "joins", "steps"),
    [
        ((ASIDE, ours()), True, ["StartOriginal"]),
        ((ASIDE, ours()), False, ["StartOriginal"]),
        ((own("running"),), False, []),
        ((replace(ASIDE, forced=True), ours()), True, ["Reopen", "RestorePolicy"]),
        ((ours(),), False, ["Reopen", "RestorePolicy"]),
        ((ours(restart_policy="always"),), False, []),
        ((ours(restart_policy="always"),), True, ["Reopen", "RestorePolicy"]),
    ],
    ids=["joins", "has joined", "its own runs", "whose own is forced", "without its own", "settled", "made anew"],
)
def test_who_has_joined_gets_its_own_container_or_keeps_the_joiner(
    containers: tuple[Container, ...], joins: bool, steps: list[str]
) -> None:
    seen, node = third(*containers, has_member=True)
    part = hand_over_stage(context(seen), [(node, joins)], seen.node("n1"))
    assert [type(step).__name__ for step in (part.steps if part else ())] == steps


def test_a_joiner_that_stays_is_asked_as_it_was_made() -> None:
    spec = replace(container_spec(own().spec), command=("etcd", "--listen-client-urls=http://10.0.0.3:4001"))
    seen, node = third(ours(spec=spec), has_member=True)
    part = hand_over_stage(context(seen), [(node, False)], seen.node("n1"))
    assert part is not None
    [asked] = [step for step in part.steps if isinstance(step, s.Reopen)]
    assert asked.spec == spec


def test_why_a_host_does_not_come_in() -> None:
    silent = FakeFleet.broken(3, wiped=1, dead=1).survey()
    for problem, why in ((silent.node("n3").problem, "n3: no answer"), (None, "not reachable")):
        plans = context(changed(silent, "n3", problem=problem))
        assert [node.name for node in select_joiners(plans, "n1")] == ["n2"]
        assert plans.left_out == {"n3": why}


# --- what is on a host ---


def test_what_stands_there_is_written_down_but_for_what_the_run_has_made() -> None:
    """A quarantine of its own is removed by a repair, and by a reset taken over."""
    there = (own(), ours(name="j"), ours("quarantine", name="q"), ours("joining", run=NEXT, name="x"))
    for fleet, more in ((BROKEN, ()), (degraded(3, 1).survey(), (f"quarantine of {RUN}",))):
        seen = changed(fleet, "n3", containers=there, keeps=())
        [opened] = open_run(context(seen), seen.node("n3"), "n1")
        assert isinstance(opened, s.OpenRun)
        assert {*opened.containers} == {own().id, f"joining of {NEXT}", *more}


def test_a_run_is_written_down_anew_where_a_reset_goes_on_otherwise() -> None:
    for seen, survivor, count in (
        (BROKEN, "n1", 0),
        (BROKEN, "n2", 1),
        (degraded(3, 1).survey(), "n2", 0),
    ):
        keep = RunDir(RUN, PATHS.root, PIN, containers=True)
        node = replace(seen.node("n3"), keeps=(keep,))
        assert len(open_run(context(seen), node, survivor)) == count


def test_a_joiner_of_an_earlier_run_has_no_policy_to_be_given_back() -> None:
    pin = replace(PIN, run=NEXT)
    stale = RunDir(NEXT, "/k", pin, finished=True, stale=True, policies={"joining of x": "always"})
    seen, node = third(ours(run="x"), keeps=(stale,))
    assert [type(step) for step in close_stale_runs(context(seen), node)] == [s.CloseEarlier]


def test_who_runs_without_data_is_fenced_first() -> None:
    """It would vote for whoever is left."""
    seen = changed(BROKEN, "n1", containers=(own("running"),))
    seen = changed(seen, "n3", containers=(own("running"),))
    assert [node.name for node in fencing_order(context(seen))] == ["n3", "n1", "n2"]


def test_what_the_run_has_made_is_not_fenced() -> None:
    seen, node = third(own("running", name="other"), ours(restart_policy="always"))
    [step] = fence(context(seen), node)
    assert isinstance(step, s.Fence) and [target.name for target in step.targets] == ["other"]


def test_only_the_runs_own_container_is_replaced_by_the_nodes() -> None:
    for there, name in ((ours(), "etcd"), (ours(run=NEXT), None), (own("running"), None)):
        seen, node = third(there, *([] if there.role is None else [ASIDE]))
        assert temporary_instance(context(seen), node) == name
    seen, node = third(replace(ours("member"), settled=True))
    assert temporary_instance(context(seen), node) is None, "the run is over there, and it is the node's own now"


def test_what_stands_for_the_nodes_own_container_is_not_given_its_policy() -> None:
    """That one lies aside, since it carries the force flag."""
    kept = RunDir(RUN, PATHS.root, PIN, containers=True, policies={own().id: "always"}, names={own().id: "etcd"})
    seen, node = third(replace(ASIDE, forced=True), ours("member"), has_member=True, keeps=(kept,))
    part = promotion_stage(context(seen), node, ClusterMember(3, "etcd-n3", (), True, "n3"), seen.node("n1"))
    assert part is not None and [type(step) for step in part.steps] == [s.Promote]


@pytest.mark.parametrize(
    ("containers", "steps"),
    [
        ((own("running"),), []),
        ((own("running", restart_policy="no"),), ["StartOriginal"]),
        ((replace(ASIDE, state="running", restart_policy="always"),), ["StartOriginal"]),
        ((own(forced=True),), ["StartRebuilt"]),
        ((own(forced=True, restart_policy="no"),), ["StartRebuilt"]),
        ((replace(ASIDE, forced=True), ours("member", "exited")), ["StartRebuilt", "RestorePolicy"]),
        ((replace(ASIDE, forced=True), ours("member", "exited", restart_policy="always")), ["StartRebuilt"]),
        ((replace(ASIDE, forced=True), ours("member")), []),
    ],
    ids=["stands", "policy taken", "another name", "forced", "without policy", "rebuilt", "with its policy", "runs"],
)
def test_a_nodes_own_container_is_started_unless_it_stands_as_it_should(
    containers: tuple[Container, ...], steps: list[str]
) -> None:
    kept = RunDir(RUN, PATHS.root, PIN, containers=True, policies={own().id: "always"}, names={own().id: "etcd"})
    seen, node = third(*containers, has_member=True, keeps=(kept,))
    assert [type(step).__name__ for step in start_own_instance(context(seen), node, waits_for="nothing")] == steps


def test_one_that_was_rebuilt_and_runs_is_waited_for_until_it_answers() -> None:
    """As the node's own is: a run that was interrupted right after its start went on as if it served."""
    kept = RunDir(RUN, PATHS.root, PIN, containers=True, policies={own().id: "always"}, names={own().id: "etcd"})
    seen, node = third(
        replace(ASIDE, forced=True), ours("member", restart_policy="always"), has_member=True, keeps=(kept,)
    )
    assert not node.healthy
    assert [type(step) for step in start_own_instance(context(seen), node)] == [s.StartRebuilt]
    assert start_own_instance(context(seen), replace(node, status=status(3, healthy=True, leader=3))) == []


def test_what_is_discarded_gets_a_place_of_its_own() -> None:
    node = BROKEN.node("n1")
    for taken, part in (
        ((), "discarded-1"),
        (("discarded-1",), "discarded-1-2"),
        (("discarded-1", "discarded-1-2"), "discarded-1-3"),
    ):
        kept = RunDir(RUN, PATHS.root, PIN, discarded=taken)
        assert discard_name(context(BROKEN), replace(node, keeps=(kept,))) == part


# --- the survivor ---


def test_a_survivor_at_anothers_peer_url_is_given_its_own_before_anybody_is_told() -> None:
    chief = BROKEN.node("n1")
    assert chief.log is not None
    known = chief.log.configuration_at_end
    moved = tuple(replace(m, peer_urls=("https://10.0.0.2:2380",)) if m.id == 1 else m for m in known.members)
    there = replace(chief, log=replace(chief.log, configuration_at_end=replace(known, members=moved)))
    seen = changed(BROKEN, "n1", log=there.log)
    assert correct_survivor_url(context(BROKEN), chief) is None
    plan = made(seen, RecoverOptions(method="reset"))
    part = plan.stage("place")
    assert part is not None
    [update] = part.steps
    assert isinstance(update, s.UpdateMember)
    assert (update.member_id, update.peer_urls, update.detour) == (1, ("https://10.0.0.1:2380",), False)


# --- a repair ---


def test_who_is_held_back_is_left_as_it_is() -> None:
    """Its joiner stands there, and another voter is away."""
    seen = degraded(5, 0).survey()
    gone = NodeFacts(seen.node("n5").host, reachable=False)
    four = seen.node("n4")
    assert four.data is not None
    aside = replace(four.containers[0], name=f"etcd.fleetrecover-{RUN}", restart_policy="no", state="exited")
    joiner = replace(ours(state="exited"), id="j4")
    seen = replace(seen, nodes=(*seen.nodes[:4], gone))
    empty = replace(four.data, has_member=False)
    seen = changed(seen, "n4", status=None, members=None, log=None, data=empty, containers=(aside, joiner))
    plan = made(seen)
    assert "n5 is disconnected" in plan.left_out["n4"]
    assert not [step for step in plan.steps if step.node == "n4"]


def test_a_member_whose_engine_is_silent_and_which_answers_holds_nobody_back() -> None:
    seen = degraded(5, 0).survey()
    four = seen.node("n4")
    assert four.data is not None
    empty = replace(four.data, has_member=False)
    seen = changed(seen, "n4", status=None, members=None, log=None, data=empty)
    assert made(changed(seen, "n5", cli_version=None)).joins == ("n4",)


def test_whose_log_ends_before_what_its_database_has_is_replaced() -> None:
    seen = degraded(3, 0).survey()
    stopped = replace(seen.node("n3").containers[0], state="exited")
    behind = {"status": None, "members": None, "containers": (stopped,), "log": make_log(3, 3, 9)}
    for applied, why in ((13, ["its WAL ends before its database's applied index"]), (12, [])):
        plan = made(changed(seen, "n3", **behind, db=database(9, applied=applied)))
        assert [step.why for step in plan.steps if isinstance(step, s.RemoveMember)] == why


def test_a_half_joined_one_gets_its_own_container_back_where_there_are_no_learners() -> None:
    seen = degraded(3, 0).survey()
    for node in seen.nodes:
        assert node.status is not None
        seen = changed(seen, node.name, status=replace(node.status, version="3.3.15"))
    kept = RunDir(RUN, PATHS.root, replace(PIN, kind="repair", survivor=""), containers=True, original=True)
    kept = replace(kept, policies={own().id: "always"}, names={own().id: "etcd"})
    half = {"status": None, "members": None, "keeps": (kept,), "containers": (ASIDE, ours(state="exited"))}
    plan = made(changed(seen, "n3", **half))
    assert [type(step).__name__ for step in plan.steps if step.node == "n3"] == ["Join", "StartOriginal"]


def test_what_another_run_had_joined_is_started_as_the_nodes_own() -> None:
    seen = degraded(3, 0).survey()
    left = replace(ASIDE, name=f"etcd.fleetrecover-{NEXT}")
    half = {"status": None, "members": None, "keeps": (), "containers": (left, ours(state="exited", run=NEXT))}
    plan = made(changed(seen, "n3", **half))
    assert [type(step).__name__ for step in plan.steps if step.node == "n3"] == [
        "OpenRun",
        "RemoveLeftover",
        "StartOriginal",
    ]


# --- the plan as a whole ---


def test_nothing_is_planned_where_an_etcd_cannot_be_kept_from_starting() -> None:
    seen = changed(BROKEN, "n3", host=replace(BROKEN.node("n3").host, runtime="systemd"), cli_version="208")
    with pytest.raises(Unsupported, match=r"n3: systemd 208 lacks .*; nothing was changed"):
        make_plan(seen, diagnose(BROKEN, RecoverOptions()), RecoverOptions(), run=RUN, started="")


@pytest.mark.parametrize(
    ("kind", "offered", "run"), [("reset", NEXT, RUN), ("repair", NEXT, NEXT), ("repair", RUN, RUN)]
)
def test_a_reset_goes_on_with_the_open_run_unless_that_is_an_earlier_repair(kind: str, offered: str, run: str) -> None:
    plan = made(changed(BROKEN, "n1", keeps=(RunDir(RUN, PATHS.root, replace(PIN, kind=kind)),)), run=offered)
    assert (plan.run, plan.resumed) == (run, run == RUN)


def test_until_data_is_moved_the_best_log_survives_whoever_was_chosen_before() -> None:
    assert made(changed(BROKEN, "n1", keeps=(RunDir(RUN, PATHS.root, replace(PIN, survivor="n2")),))).survivor == "n1"


def test_a_reset_that_is_only_to_be_finished_still_names_its_survivor() -> None:
    seen = changed(whole(), "n1", keeps=(RunDir(NEXT, f"/k/{NEXT}", replace(PIN, run=NEXT), containers=True),))
    assert made(seen).survivor == "n1"


def test_a_run_is_closed_only_where_it_was_opened() -> None:
    closing = made(changed(whole(), "n3", **ILL, containers=(own(),)), run=NEXT).closing
    assert closing is not None and [step.node for step in closing.steps] == ["n3"]


@pytest.mark.parametrize(("facts", "dead"), [(OFF, set()), ({}, {"n3"})], ids=["away", "declared dead, and back"])
def test_a_start_promises_no_repair_of_who_is_left_out(facts: dict[str, Any], dead: set[str]) -> None:
    seen = FakeFleet.broken(3, wiped=1).survey()
    making = replace(context(seen), survey=changed(seen, "n3", **facts), options=RecoverOptions(frozenset(dead)))
    assert build_plan(making, diagnose(seen, RecoverOptions())).notes == ()


@pytest.mark.parametrize(("hosts", "said"), [(["n5"], "Stop n5 (it"), (["n4", "n5"], "Stop n4, n5 (they")])
def test_a_start_says_who_is_stopped_first(hosts: list[str], said: str) -> None:
    seen = FakeFleet.broken(5, wiped=2).survey()
    for name in hosts:
        seen = changed(seen, name, containers=(replace(seen.node(name).containers[0], state="running"),))
    assert made(seen).stages[0].title == f"{said} could vote without data)"


def test_only_the_survivor_needs_space_for_a_copy() -> None:
    data = BROKEN.node("n3").data
    assert data is not None
    seen = changed(BROKEN, "n3", data=replace(data, size=2 * data.free))
    assert made(seen).joins == ("n2", "n3")


def test_a_voter_that_the_survivor_waits_for_comes_in_before_anybody_is_added() -> None:
    keep = RunDir(RUN, PATHS.root, PIN, containers=True, original=True, proof=Proof(20, 1, -1, 1, CLUSTER, "3.3.25"))
    found = make_log(1, 3, 9)
    grown = replace(found.configuration, voters=frozenset({1, 3}))
    seen = changed(BROKEN, "n1", keeps=(keep,), log=replace(found, configuration=grown, configuration_at_end=grown))
    assert made(seen).joins == ("n3", "n2")


def test_without_learners_the_own_containers_take_over_at_the_end() -> None:
    last = made(FakeFleet.broken(3, wiped=2, version="3.3.25").survey()).stages[-1]
    assert [(type(step), step.node) for step in last.steps] == [(s.StartOriginal, "n2"), (s.StartOriginal, "n3")]


def test_a_survivor_on_anothers_host_gets_the_url_that_the_reset_has_freed() -> None:
    place = made(changed(BROKEN, "n1", log=make_log(2, 3, 9)), RecoverOptions(frozenset({"etcd-n1"}))).stage("place")
    assert place is not None
    [step] = place.steps
    assert isinstance(step, s.UpdateMember) and step.peer_urls == ("https://10.0.0.1:2380",)
