"""States in which running the same command again could make no progress, and how each is resolved."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.declared_dead import resolve_dead_arguments
from fleetrecover.cluster.histories import SeenRevision, find_nodes_ahead_of_cluster, positions_of_nodes_maybe_ahead
from fleetrecover.cluster.instances import find_leftover_containers
from fleetrecover.cluster.members import ClusterMember, live_members
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.placement import find_displaced_members
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.verification import highest_retained_revision
from fleetrecover.facts import (
    ROLE_LABEL,
    RUN_LABEL,
    Container,
    EtcdStatus,
    NodeFacts,
    Role,
    RunDir,
    RunManifest,
    Survey,
)
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.planning.undo import planner as u
from fleetrecover.steps import Fence, OpenRun, Promote, PutContainerBack, RemoveMember, StartOriginal
from fleetrecover.survivor.choice import Choice, ProofKind
from tests.fakes.logs import log
from tests.fakes.surveys import container, database, members, node, status, survey
from tests.planning.builders import degraded_fleet, plan_for_fleet

RUN = "r20260101T000000Z-abcd"


def keep(**more: object) -> RunDir:
    manifest = RunManifest(RUN, "prod", "", "2026-01-01T00:00:00Z", "repair")
    return replace(RunDir(RUN, f"/var/lib/etcd.fleetrecover/{RUN}", manifest, containers=True), **more)  # type: ignore[arg-type]


# --- a learner in its own container ---


def learner(**more: object) -> Survey:
    """Return two healthy voters and a learner in its original container, which fails linearizable reads."""
    listed = tuple(replace(row, is_learner=row.id == 3) for row in members(1, 2, 3))
    said: EtcdStatus = replace(status(3, leader=1), is_learner=True)
    nodes = [node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=listed) for n in (1, 2)]
    last = node(3, log(3, [(2, 20)], voters=(1, 2), learners=(3,)), status=replace(said, **more))  # type: ignore[arg-type]
    return survey(*nodes, last)


def test_a_following_learner_in_its_original_container_is_promoted() -> None:
    seen = learner()
    found = diagnose(seen, RecoverOptions())
    assert found.remedy is Remedy.REPAIR
    assert [each.code for each in found.findings if each.node == "etcd3"] == ["learner"]
    plan = make_plan(seen, found, RecoverOptions(), run=RUN, started="")
    assert [type(step) for step in plan.steps if not isinstance(step, OpenRun)] == [Promote]


def test_a_learner_without_a_leader_or_with_another_identity_is_unhealthy_and_restarted() -> None:
    for odd in ({"leader_id": 0}, {"member_id": 4}, {"is_learner": False}):
        found = diagnose(learner(**odd), RecoverOptions())
        assert "member-unhealthy" in [each.code for each in found.findings if each.node == "etcd3"]
    plan = make_plan(
        learner(leader_id=0), diagnose(learner(leader_id=0), RecoverOptions()), RecoverOptions(), run=RUN, started=""
    )
    assert [type(step) for step in plan.steps if not isinstance(step, OpenRun)] == [StartOriginal, Promote]


# --- names given to --dead while a run is open ---


def test_a_dead_name_given_to_an_open_run_is_recorded_with_its_member_id() -> None:
    """The name keeps meaning the removed member, even if a new member takes it."""
    alive = [
        node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 9)) for n in (1, 2)
    ]
    begun = survey(*(replace(each, run_dirs=(keep(),)) for each in alive))
    wish = RecoverOptions(frozenset({"etcd9"}))
    found = diagnose(begun, wish)
    assert found.open_run is not None
    opened = [s for s in make_plan(begun, found, wish, run="r", started="").steps if isinstance(s, OpenRun)]
    assert [step.manifest.meant for step in opened] == [(("etcd9", "9"),)]
    manifest = replace(opened[0].manifest, run=RUN)
    noted = survey(*(replace(each, run_dirs=(keep(manifest=manifest),)) for each in alive))
    again = make_plan(noted, diagnose(noted, wish), wish, run="r", started="")
    assert not [step for step in again.steps if isinstance(step, OpenRun)], "once"
    other = RecoverOptions(frozenset({hex(2)[2:]}))
    assert resolve_dead_arguments(noted, other).dead == {"etcd2"}


# --- undo of a run that only started members ---


def after(own: Container, **kept: object) -> NodeFacts:
    names = {own.id: "etcd"}
    recorded = keep(names=names, policies={own.id: "always"}, **kept)
    return node(1, log(1, [(2, 20)]), containers=(own,), run_dirs=(recorded,))


def test_undo_stops_a_container_that_the_run_started() -> None:
    def stops(own: Container, **kept: object) -> bool:
        plan = u.make_undo_plan(survey(after(own, **kept)), RUN)
        return any(isinstance(step, Fence) for part in plan.stages for step in part.steps)

    own = container()
    assert stops(own)
    assert not stops(own, ran=frozenset({own.id}))
    assert not stops(container("exited"))
    assert u.describe_undo_leftovers(survey(after(own)), RUN) == [
        "etcd1: container etcd is running, but was not before the run"
    ]
    assert u.describe_undo_leftovers(survey(after(own, ran=frozenset({own.id}))), RUN) == []
    assert u.describe_undo_leftovers(survey(after(container("exited"))), RUN) == []


# --- undo does not start what carries the force flag ---


def test_undo_starts_a_container_with_the_force_flag_only_if_it_is_the_sole_voter() -> None:
    def held(voters: tuple[int, ...], **more: object) -> list[str]:
        own = container("exited", name=f"etcd.fleetrecover-{RUN}", restart_policy="no", **{"forced": True, **more})
        recorded = keep(names={own.id: "etcd"}, policies={own.id: "always"}, ran=frozenset({own.id}))
        seen = survey(node(1, log(1, [(2, 20)], voters=voters), containers=(own,), run_dirs=(recorded,)))
        plan = u.make_undo_plan(seen, RUN)
        steps = [step for part in plan.stages for step in part.steps if isinstance(step, PutContainerBack)]
        assert [(step.start, step.restart_policy) for step in steps] == [
            (False, "no") if plan.held_back else (True, "always")
        ]
        return list(plan.held_back.values())

    assert "--force-new-cluster" in held((1, 2, 3))[0]
    assert held((1,)) == []
    assert held((1, 2, 3), forced=False) == []


# --- leftovers of another open run ---


def test_a_joining_container_is_a_leftover_for_every_run_but_its_own() -> None:
    labels = {RUN_LABEL: "r20251231T000000Z-0ld1", ROLE_LABEL: Role.JOINING.value}
    joiner = container("exited", id="j" * 64, labels=labels)
    one = node(1, containers=(joiner,))
    assert find_leftover_containers(one, RUN) == (joiner,)
    assert find_leftover_containers(one, None) == (joiner,)
    assert find_leftover_containers(one, "r20251231T000000Z-0ld1") == ()


# --- a displaced member ---


def test_a_member_whose_peer_url_another_serves_is_removed_if_every_disk_is_identified() -> None:
    listed = (*members(1, 2), replace(members(2)[0], id=7, name="etcd7"))
    one, two = (node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=listed) for n in (1, 2))
    cluster_members = seats_in(one, two)
    assert [member.id for member in find_displaced_members(survey(one, two), cluster_members)] == [7]
    found = diagnose(survey(one, two), RecoverOptions())
    [gone] = [each for each in found.findings if each.code == "member-gone"]
    assert (gone.waits, gone.advice) == (False, "`fleetrecover recover` removes it")
    plan = make_plan(survey(one, two), found, RecoverOptions(), run=RUN, started="")
    assert [step.member_id for step in plan.steps if isinstance(step, RemoveMember)] == [7]
    for odd in (
        replace(two, status=status(2)),
        replace(two, status=status(7, healthy=True, leader=1)),
    ):
        assert find_displaced_members(survey(one, odd), cluster_members) == ()
    assert two.data is not None
    unread = node(3, data=replace(two.data, has_member=True))
    assert find_displaced_members(survey(one, two, unread), cluster_members) == (), "it may be what that disk holds"
    assert find_displaced_members(survey(one, two, node(3)), cluster_members) != ()
    assert find_displaced_members(survey(one, two, unread), cluster_members, frozenset({"etcd3"})) != (), (
        "that one is gone for good"
    )
    assert find_displaced_members(survey(one, two), cluster_members, frozenset({"etcd7"})) == (), "declared dead itself"


def seats_in(*nodes: NodeFacts) -> tuple[ClusterMember, ...]:
    return live_members(survey(*nodes), nodes)


# --- an etcd that crashes on its data ---


@pytest.mark.parametrize("state", ["exited", "restarting"])
def test_a_member_that_crashed_after_the_run_started_it_is_replaced(state: str) -> None:
    fleet = degraded_fleet(3, 1)
    [own] = [member.id for member in fleet.live if member.name == "etcd-n3"]
    third = fleet.nodes[2]
    alike = fleet.survey().nodes[0].log
    assert alike is not None
    third.data = replace(alike, node_id=own)
    assert third.container is not None

    def removed(code: int = 2) -> list[int]:
        assert third.container is not None
        third.container = replace(third.container, state=state, exit_code=code)
        return [step.member_id for step in plan_for_fleet(fleet).steps if isinstance(step, RemoveMember)]

    assert removed() == [], "first it is started"
    recorded = keep(run="run", containers=True, manifest=replace(keep().manifest, run="run"))  # type: ignore[type-var]
    third.run_dirs = {"run": recorded}
    assert removed() == [own]
    assert removed(0) == []
    third.run_dirs = {"run": replace(recorded, finished=True)}
    assert removed() == []


# --- choices of earlier runs ---


def test_a_returning_disk_with_more_committed_data_blocks_the_run_until_a_survivor_is_named() -> None:
    """The run's earlier choice of a survivor is not consent to lose that data."""
    manifest = RunManifest(RUN, "prod", "etcd1", "2026-01-01T00:00:00Z", "reset")
    chief = node(1, log(1, [(2, 20)], commit=20), db=database(15), run_dirs=(keep(manifest=manifest, original=True),))
    back = node(2, log(2, [(2, 30)], commit=28), db=database(25))
    seen = survey(chief, back, node(3, reachable=False, cli_version=None))
    wish = RecoverOptions(frozenset({"etcd3"}))
    found = diagnose(seen, wish)
    assert (found.remedy, found.cause.code if found.cause else "") == (Remedy.BLOCKED, "richer-disk")
    assert found.cause is not None
    assert found.cause.advice.endswith("to discard that data: --survivor etcd1")
    assert highest_retained_revision(
        seen, replace(found, choice=Choice("etcd1", "", ProofKind.BEST, 0, 0, 0, (), (), overridden=True)), wish
    ) == SeenRevision(25, "etcd2")
    named = replace(wish, survivor="etcd1")
    said = diagnose(seen, named)
    assert said.remedy is Remedy.RESET
    assert highest_retained_revision(seen, said, named) == SeenRevision(15, "etcd1")
    level = survey(chief, replace(back, log=log(2, [(2, 30)], commit=20)), seen.nodes[2])
    assert diagnose(level, wish).remedy is Remedy.RESET, "what is not decided is no loss"


def test_a_wal_from_before_another_hosts_reset_is_only_best_available() -> None:
    alone = node(1, log(1, [(2, 20)], voters=(1, 2)))
    wish = RecoverOptions(frozenset({"etcd2"}))

    def proof(*run_dirs: RunDir, moved: bool = False) -> ProofKind | None:
        assert alone.data is not None
        one = replace(alone, run_dirs=run_dirs, data=replace(alone.data, has_member=not moved))
        found = diagnose(survey(one, node(2, reachable=False, cli_version=None)), wish)
        return found.choice.proof if found.choice is not None else None

    assert proof() is ProofKind.COMPLETE
    reset = RunManifest(RUN, "prod", "etcd2", "2026-01-01T00:00:00Z", "reset")
    assert proof(keep(manifest=reset)) is ProofKind.BEST
    assert proof(keep(manifest=reset, undone=True)) is ProofKind.BEST, "its survivor does not show the undo"
    assert proof(keep(manifest=replace(reset, survivor="etcd1"), finished=True)) is ProofKind.COMPLETE
    assert proof(keep(original=True), moved=True) is ProofKind.BEST, "a repair had set it aside"
    assert proof(keep(original=True)) is ProofKind.COMPLETE


# --- the live cluster is behind a member ---


def test_a_running_member_is_ahead_only_by_a_commit_index_read_before_the_clusters() -> None:
    live = [
        node(n, log(n, [(2, 20)]), status=status(n, healthy=True, leader=1), members=members(1, 2, 3)) for n in (1, 2)
    ]
    other = node(3, log(3, [(2, 25)], commit=24), status=status(3, leader=1))
    seen = survey(*live, other)
    assert positions_of_nodes_maybe_ahead(seen) == {"etcd3": (24, 0)}
    assert find_nodes_ahead_of_cluster(seen) == (), "it may have moved on while we looked"
    assert find_nodes_ahead_of_cluster(replace(seen, decided={"etcd3": (24, 0)})) == (other,)
    assert find_nodes_ahead_of_cluster(replace(seen, decided={"etcd3": (20, 0)})) == ()
    assert positions_of_nodes_maybe_ahead(survey(*live, replace(other, containers=(container("exited"),)))) == {}
    assert positions_of_nodes_maybe_ahead(survey(*live, replace(other, status=status(3, healthy=True, leader=1)))) == {}


def test_a_member_with_writes_is_ahead_of_an_empty_live_cluster() -> None:
    live = [
        node(
            n,
            log(n, [(2, 20)], writes=0),
            status=replace(status(n, healthy=True, leader=1), revision=1),
            members=members(1, 2, 3),
        )
        for n in (1, 2)
    ]
    other = node(3, log(3, [(2, 25)], commit=24), status=status(3, leader=1))
    assert find_nodes_ahead_of_cluster(survey(*live, other)) == (other,)
    assert (
        find_nodes_ahead_of_cluster(
            survey(*live, replace(other, log=log(3, [(2, 25)], commit=24, writes=0), status=None))
        )
        == ()
    )
