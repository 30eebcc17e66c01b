"""A reseed that is replanned after any effect finishes with the same survivor and the same method.

The fakes assert at every effect that no member starts before all data is installed, and that no data is
installed before all of it is staged.
"""

from dataclasses import replace

import pytest

from fleetrecover.cluster.members import ClusterMember
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.cluster.runs import ActiveRun
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import RESEED, NodeFacts, Proof, RunManifest
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.join import joins_as_learner
from fleetrecover.planning.recovery.methods.estimates import TimeEstimates
from fleetrecover.planning.recovery.methods.reseed import has_seeded_data, resume_reseed_stages
from fleetrecover.planning.recovery.methods.reseed_preflight import Refusal, build_reseed_spec
from fleetrecover.planning.recovery.methods.selection import choose_reseed_or_reset
from fleetrecover.runtime.container_definitions import ContainerDefinitions
from fleetrecover.steps import AddMember, Fence, InstallSeed, Join, OpenRun as OpenStep, SeedData, StartOriginal
from tests.fakes.nodes import FakeFleet, make_log
from tests.fakes.recovery import BY_SIZE, RUN, all_steps, assert_whole, finish, interrupted_everywhere, planned
from tests.planning.builders import run_stages

CASES = [
    (nodes, wiped, dead, version)
    for nodes in range(1, 6)
    for wiped in range(nodes)
    for dead in range(nodes - wiped)
    for version in ("3.3.25", "3.4.23")
]


def broken(nodes: int, wiped: int, dead: int, version: str) -> tuple[FakeFleet, RecoverOptions]:
    """Return a fleet that has lost its quorum, and the options to reseed it."""
    fleet = FakeFleet.broken(nodes, wiped, dead, version)
    fleet.databases = True
    gone = frozenset(node.name for node in fleet.nodes if not node.accessible)
    return fleet, RecoverOptions(dead=gone, method=RESEED)


@pytest.mark.sampled(first=4)
@pytest.mark.parametrize(
    ("nodes", "wiped", "dead", "version"),
    [pytest.param(*case, marks=BY_SIZE.get(case[0], ())) for case in CASES],
)
def test_replanning_after_every_effect_comes_to_the_same_end(nodes: int, wiped: int, dead: int, version: str) -> None:
    fleet, wish = broken(nodes, wiped, dead, version)
    assert interrupted_everywhere(fleet, wish) > 0


@pytest.mark.parametrize(
    ("nodes", "wiped", "dead"),
    [
        (3, 2, 0),
        (3, 1, 1),
        pytest.param(4, 2, 0, marks=pytest.mark.slow),
        pytest.param(5, 3, 0, marks=pytest.mark.slow),
    ],
)
def test_an_interrupted_writable_first_reseed_comes_to_the_same_end(nodes: int, wiped: int, dead: int) -> None:
    fleet, wish = broken(nodes, wiped, dead, "3.4.23")
    fleet.writable_first = True
    assert interrupted_everywhere(fleet, replace(wish, writable_first=True)) > 0


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize("first", [False, True])
@pytest.mark.parametrize(("wiped", "bare"), [(2, ("n2", "n3")), (2, ("n3",)), (0, ("n2", "n3")), (1, ("n2",))])
def test_hosts_without_a_container_come_to_the_same_end(wiped: int, bare: tuple[str, ...], first: bool) -> None:
    fleet, wish = broken(3, wiped, 0, "3.4.23")
    fleet.writable_first = first
    for name in bare:
        fleet.node(name).container = None
    assert interrupted_everywhere(fleet, replace(wish, writable_first=first)) > 0


def test_writable_first_starts_a_quorum_and_the_others_follow_with_their_member_ids() -> None:
    fleet, wish = broken(5, 3, 0, "3.4.23")
    fleet.writable_first = True
    _, plan = planned(fleet, replace(wish, writable_first=True))
    assert plan is not None
    by_stage = {part.name: sorted({step.node for step in part.steps}) for part in plan.stages}
    assert by_stage["keep"] == ["n1", "n2"], "the others have nothing"
    assert by_stage["seed"] == by_stage["start"] == ["n1", "n2", "n3"]
    assert by_stage["follow"] == ["n4", "n5"]
    assert [part.name for part in plan.stages][-2:] == ["quorum", "follow"]
    fleet.do(plan.steps)
    assert sorted(member.id for member in fleet.live) == [1, 2, 3, 4, 5]
    assert [node.data is not None and node.data.node_id for node in fleet.nodes] == [1, 2, 3, 4, 5]


@pytest.mark.parametrize("last", ["seed", "adopt-first", "adopt", "start"])
def test_a_writable_first_reseed_resumes_without_the_flag(last: str) -> None:
    """Hints suggest a plain `fleetrecover recover`."""
    fleet, wish = broken(5, 3, 0, "3.4.23")
    fleet.writable_first = True
    stages = ["fence", "keep", "bump", "seed", "adopt-first", "adopt", "start"]
    run_stages(fleet, replace(wish, writable_first=True), *stages[: stages.index(last) + 1])
    plain = replace(wish, method="auto")
    assert_whole(fleet, finish(fleet, plain)[0], plain)


@pytest.mark.parametrize(("nodes", "wiped", "dead"), [(3, 2, 0), (3, 1, 1), (5, 2, 1)])
def test_every_reachable_host_gets_the_survivors_wal_under_its_own_member_id(nodes: int, wiped: int, dead: int) -> None:
    fleet, wish = broken(nodes, wiped, dead, "3.4.23")
    _, plan = planned(fleet, wish)
    assert plan is not None and plan.method is not None
    assert (plan.remedy, plan.survivor, plan.method.name) == (Remedy.RESET, "n1", RESEED)
    at_hand = [node for node in fleet.nodes if node.accessible]
    seeds = {step.node: step for step in plan.steps if isinstance(step, SeedData)}
    assert {name: step.seed.node_id for name, step in seeds.items()} == {node.name: node.number for node in at_hand}
    gone = {node.number for node in fleet.nodes if not node.accessible}
    assert {step.seed.removed for step in seeds.values()} == {tuple(sorted(gone))}
    assert {step.source for step in seeds.values()} == {"n1"}
    assert not [step for step in plan.steps if isinstance(step, AddMember | Join)]
    started = [step for step in plan.steps if isinstance(step, StartOriginal)]
    assert {step.node for step in started} == {node.name for node in at_hand}
    adopted = [step.node for step in plan.steps if isinstance(step, InstallSeed)]
    assert adopted[0] == "n1"


def test_data_counts_as_seeded_only_if_installed_with_the_new_term_and_the_members_id() -> None:
    fleet, wish = broken(3, 0, 0, "3.4.23")
    seen = fleet.survey()
    ctx = PlanContext.from_diagnosis(
        survey=seen, run="r1", started="", tool="", diagnosis=diagnose(seen, wish), options=wish
    )
    second, member = seen.node("n2"), ClusterMember(2, "", (), False, "n2")
    assert second.log is not None and second.data is not None
    made = replace(second, log=replace(second.log, hard_state=replace(second.log.hard_state, term=9)))
    proof = Proof(30, 7, 0, 1, 9, "3.4.23", term=9)

    def stands(node: NodeFacts, member: ClusterMember = member) -> bool:
        return has_seeded_data(replace(ctx, survivor="n1"), node, member, proof)

    assert stands(made)
    assert not stands(second)
    assert not stands(made, replace(member, id=3))
    assert not stands(replace(made, log=None))
    assert not stands(replace(made, data=replace(second.data, has_member=False)))


def test_a_run_resumes_with_its_method_and_refuses_another_once_data_was_moved() -> None:
    fleet, wish = broken(3, 2, 0, "3.4.23")
    plain = replace(wish, method="auto")
    _, plan = planned(fleet, wish)
    assert plan is not None
    fence = plan.find_stage("fence")
    assert fence is not None
    fleet.do(fence.steps)
    for word in (plain, wish):
        _, again = planned(fleet, word)
        assert again is not None and again.method is not None and again.method.name == RESEED
    _, other = planned(fleet, replace(wish, method="reset"))
    assert other is not None and other.method is not None and other.method.name == "reset"
    _, plan = planned(fleet, wish)
    keep = plan.find_stage("keep") if plan else None
    assert keep is not None
    fleet.do(keep.steps)
    with pytest.raises(Refused, match="uses reseed and has already moved data"):
        planned(fleet, replace(wish, method="reset"))
    end, _ = finish(fleet, plain)
    assert_whole(fleet, end, plain)


def test_auto_chooses_a_reseed_or_else_a_reset_with_the_reason() -> None:
    fleet, wish = broken(3, 2, 0, "3.4.23")
    _, plan = planned(fleet, replace(wish, method="auto"))
    assert plan is not None and plan.method is not None
    assert plan.method.name == "reseed"
    assert "--method reset" in plan.method.why
    fleet.databases = False
    _, plan = planned(fleet, replace(wish, method="auto"))
    assert plan is not None and plan.method is not None
    assert plan.method.name == "reset"
    assert "n1's database cannot be read" in plan.method.why


def test_a_reseed_that_has_moved_no_data_becomes_a_reset_if_it_is_refused() -> None:
    begun = ActiveRun("r1", "n1", "reset", False, ("n1",), "2026-01-01T00:00:00Z", (), method=RESEED)
    assert (
        choose_reseed_or_reset(RecoverOptions(), begun, (Refusal("n1", "force-flag", "n1 carries it"),)).name == "reset"
    )


def test_once_data_was_moved_the_method_never_changes() -> None:
    found = build_reseed_spec(broken(3, 2, 0, "3.4.23")[0].survey(), RecoverOptions(), "n1")
    large = TimeEstimates(10**10, 3)
    for pinned in (False, True):
        begun = ActiveRun("r1", "n1", "reset", pinned, ("n1",), "2026-01-01T00:00:00Z", (), method="reset")
        if pinned:
            assert (
                choose_reseed_or_reset(RecoverOptions(), begun, found).name
                == choose_reseed_or_reset(RecoverOptions(method="reset"), begun, found).name
                == "reset"
            )
            with pytest.raises(Refused, match="cannot switch to reseed: run r1 uses reset and has already moved data"):
                choose_reseed_or_reset(RecoverOptions(method=RESEED), begun, found)
        else:
            assert choose_reseed_or_reset(RecoverOptions(method=RESEED), begun, found, large).name == RESEED
            assert choose_reseed_or_reset(RecoverOptions(), begun, found, large).name == "reset", (
                "what a reset has begun is no reseed"
            )
            assert choose_reseed_or_reset(RecoverOptions(), replace(begun, method=RESEED), found, large).name == RESEED


def test_joining_an_etcd_of_unknown_version_is_refused() -> None:
    fleet, wish = broken(3, 0, 0, "3.4.23")
    seen = fleet.survey()
    ctx = PlanContext.from_diagnosis(
        survey=seen, run="r1", started="", tool="", diagnosis=diagnose(seen, wish), options=wish
    )
    chief = replace(seen.nodes[0], log=None, db=None, status=None, containers=())
    with pytest.raises(Refused, match="cannot read the etcd version from its database or image"):
        joins_as_learner(ctx, chief)


def test_auto_chooses_a_reset_for_a_large_database_or_wal() -> None:
    """A reseed sends the database and the WAL to every host before any member serves."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    found = build_reseed_spec(fleet.survey(), wish, "n1")
    small, large = TimeEstimates(50_000_000, 3), TimeEstimates(200_000_000, 3, direct=2)
    assert [choose_reseed_or_reset(RecoverOptions(), None, found, ways).name for ways in (small, large)] == [
        "reseed",
        "reset",
    ]
    short, long = (TimeEstimates(50_000_000, 3, log) for log in (10_000_000, 150_000_000))
    assert [choose_reseed_or_reset(RecoverOptions(), None, found, ways).name for ways in (short, long)] == [
        "reseed",
        "reset",
    ]
    for asked in (RecoverOptions(method=RESEED), RecoverOptions(writable_first=True)):
        assert choose_reseed_or_reset(asked, None, found, large).name == "reseed"
    # where it cannot be reseeded the survivor alone serves first
    assert (
        choose_reseed_or_reset(
            RecoverOptions(writable_first=True), None, (Refusal("n1", "force-flag", "n1 carries it"),)
        ).name
        == "reset"
    )
    assert choose_reseed_or_reset(RecoverOptions(work_dir="/mnt"), None, found).name == "reset"


def test_a_reseed_finishes_when_a_host_dies_after_the_survivors_data_is_installed() -> None:
    """The two remaining members are a quorum."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    run_stages(fleet, wish, "fence", "keep", "bump", "seed", "adopt-first")
    fleet.node("n3").accessible = False
    lost = replace(wish, dead=frozenset({"n3"}))
    fleet.node("n3").seed = None
    assert interrupted_everywhere(fleet, lost) > 3


def test_a_member_that_lost_its_new_data_joins_later_instead_of_starting_empty() -> None:
    """Two such members would bootstrap an empty cluster under the old IDs."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    run_stages(fleet, wish, "fence", "keep", "bump", "seed", "adopt-first", "adopt")
    fleet.node("n3").data = None
    _, plan = planned(fleet, wish)
    assert plan is not None
    start = plan.find_stage("start")
    assert start is not None and {step.node for step in start.steps} == {"n1", "n2"}
    assert plan.joins == ("n3",)


def test_a_member_running_on_its_new_data_is_not_fenced_again() -> None:
    """It is waiting for the votes of members that have not started yet."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    run_stages(fleet, wish, "fence", "keep", "bump", "seed", "adopt-first", "adopt")
    _, plan = planned(fleet, wish)
    start = plan.find_stage("start") if plan else None
    assert start is not None
    fleet.do([step for step in start.steps if step.node == "n2"])
    _, plan = planned(fleet, wish)
    assert plan is not None
    assert not [step for step in plan.steps if isinstance(step, Fence)]
    assert [step.node for step in plan.steps if isinstance(step, StartOriginal)] == ["n1", "n3"]


def test_a_host_lost_or_declared_dead_during_a_reseed_is_left_out_with_the_reason() -> None:
    for accessible, wish_more, why in (
        (False, (), "n3: no answer"),
        (True, (), "not reachable"),
        (True, ("n3",), "declared dead"),
    ):
        fleet, wish = broken(3, 2, 0, "3.4.23")
        run_stages(fleet, wish, "fence", "keep", "bump", "seed", "adopt-first")
        fleet.node("n3").accessible = accessible
        seen = fleet.survey()
        if why == "not reachable":  # the engine is silent, and all else answers
            third = replace(seen.node("n3"), cli_version=None)
            seen = replace(seen, nodes=(*seen.nodes[:2], third))
        given = replace(wish, dead=frozenset(wish_more))
        ctx = PlanContext.from_diagnosis(
            survey=seen, run=RUN, started="", tool="", diagnosis=diagnose(seen, wish), options=given
        )
        stages, later = resume_reseed_stages(replace(ctx, survivor="n1"))
        touched = {step.node for part in stages if part is not None for step in part.steps}
        assert (touched - {"n3"}, later, ctx.left_out) == ({"n1", "n2"}, [], {"n3": why})
        assert not [
            s for part in stages if part for s in part.steps if s.node == "n3" and not isinstance(s, Fence | OpenStep)
        ]


def test_staged_data_is_rebuilt_if_a_host_dies_before_any_is_installed() -> None:
    """The staged data still lists the dead host as a voter."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    run_stages(fleet, wish, "fence", "keep", "bump", "seed")
    fleet.node("n3").accessible = False
    lost = replace(wish, dead=frozenset({"n3"}))
    _, plan = planned(fleet, lost)
    assert plan is not None
    assert {step.seed.removed for step in plan.steps if isinstance(step, SeedData)} == {(3,)}
    assert interrupted_everywhere(fleet, lost) > 3


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("wiped", [1, 2])
def test_a_host_that_was_not_a_member_joins_once_there_is_quorum(wiped: int) -> None:
    fleet = FakeFleet.broken(4, 1)
    fleet.databases = True
    for node in fleet.nodes[:3]:
        node.data = make_log(node.number, 3, 20 - node.number) if node.number <= 3 - wiped else None
    wish = RecoverOptions(method=RESEED, survivor="n1")
    _, plan = planned(fleet, wish)
    assert plan is not None
    assert {step.node for step in plan.steps if isinstance(step, SeedData)} == {"n1", "n2", "n3"}
    assert (plan.joins, plan.left_out) == (("n4",), {})
    assert plan.later_repair.title == "Once there is a quorum, add n4 as a new member"
    assert interrupted_everywhere(fleet, wish) > 10
    assert {member.id for member in fleet.live} == {1, 2, 3, 101}


def test_the_method_is_recorded_in_the_run_manifest_on_every_host() -> None:
    """Any bastion can then resume the run with the same method."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    _, plan = planned(fleet, wish)
    assert plan is not None
    for step in all_steps(plan):
        fleet.do([step])
    manifests = [keep.manifest for node in fleet.nodes for keep in node.run_dirs.values()]
    assert len(manifests) == 3
    assert all(
        isinstance(manifest, RunManifest) and (manifest.method, manifest.kind) == (RESEED, "reset")
        for manifest in manifests
    )


def test_k3s_servers_are_only_reseeded_and_never_reset() -> None:
    """k3s cannot start as a learner, so a reset member would wait for votes that never come."""
    fleet, wish = broken(3, 2, 0, "3.4.23")
    found = build_reseed_spec(fleet.survey(), wish, "n1")
    assert choose_reseed_or_reset(RecoverOptions(), None, found, TimeEstimates(700_000_000, 3), "k3s").name == "reseed"
    assert (
        choose_reseed_or_reset(RecoverOptions(method="reseed"), None, found, distribution="k3s").why
        == "requested with --method"
    )
    for wish in (RecoverOptions(method="reset"), RecoverOptions(work_dir="/mnt")):
        with pytest.raises(Refused, match=r"a reset cannot add members to k3s.*nothing was changed"):
            choose_reseed_or_reset(wish, None, found, distribution="k3s")
    with pytest.raises(Refused, match=r"cannot reseed.*n1 carries it; nothing was changed"):
        choose_reseed_or_reset(
            RecoverOptions(), None, (Refusal("n1", "force-flag", "n1 carries it"),), distribution="k3s"
        )


def test_planning_a_reset_of_a_k3s_survivor_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ContainerDefinitions, "within", lambda *_: "k3s")
    with pytest.raises(Refused, match=r"a reset cannot add members to k3s"):
        planned(broken(3, 2, 0, "3.4.23")[0], RecoverOptions(method="reset"))
