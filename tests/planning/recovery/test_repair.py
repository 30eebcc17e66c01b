"""The steps that repair one host of an available cluster, for every state of that host."""

from dataclasses import replace
from typing import Any

import pytest

from fleetrecover import steps as s
from fleetrecover.cluster.members import ClusterMember, choose_peer_address
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import Refused
from fleetrecover.facts import Container, NodeFacts, RunDir, RunManifest, Survey
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.repair import remove_dead_member_step, why_needed_for_quorum
from tests.fakes.logs import log
from tests.fakes.nodes import CLUSTER, Unit, address, make_log
from tests.fakes.recovery import NEXT, RUN
from tests.fakes.surveys import database
from tests.planning.builders import (
    NO_STATUS,
    UNREACHABLE_HOST,
    container_of_run,
    healthy_survey,
    own_container,
    plan_for_survey,
    with_node,
)


def listed(seen: Survey, number: int, **row: Any) -> Survey:
    """The same, but for a row of the member list."""

    def one(node: NodeFacts) -> NodeFacts:
        rows = tuple(replace(m, **row) if m.id == number else m for m in node.members or ())
        return replace(node, members=rows or None)

    return replace(seen, nodes=tuple(map(one, seen.nodes)))


def led_by(seen: Survey, number: int) -> Survey:
    said = [replace(n, status=replace(n.status, leader_id=number) if n.status else None) for n in seen.nodes]
    return replace(seen, nodes=tuple(said))


def told(seen: Survey, wish: RecoverOptions | None = None) -> list[str]:
    """Describe each step by its type, node and reason, omitting the image and file checks."""
    steps = [
        step for step in plan_for_survey(seen, wish, NEXT).steps if not isinstance(step, s.EnsureImage | s.CheckFiles)
    ]
    more = [next(filter(None, (getattr(step, name, "") for name in NAMED)), "") for step in steps]
    return [f"{step.code} {step.node} {what}".rstrip() for step, what in zip(steps, more, strict=True)]


def ours(state: str = "running", run: str = NEXT, **more: Any) -> Container:
    """Return a joining container that a run created."""
    return container_of_run(run, "joining", state, **more)


NAMED = ("why", "restart_policy", "waits")
ASIDE = own_container(name=f"etcd.fleetrecover-{NEXT}", restart_policy="no")
BARE: dict[str, Any] = {**NO_STATUS, "log": None, "data": replace(healthy_survey().nodes[2].data, has_member=False)}  # type: ignore[type-var]


def its(**parts: Any) -> dict[str, Any]:
    """Return the facts of a host on which the current run has a directory."""
    manifest = RunManifest(NEXT, "fake", "", "2026-01-02T00:00:00Z", "repair")
    keep = RunDir(NEXT, f"/k/{NEXT}", manifest, containers=True, policies={"own3": "always"}, names={"own3": "etcd"})
    return {"run_dirs": (replace(keep, **parts),)}


NAMES = RunManifest(NEXT, "fake", "", "2026-01-02T00:00:00Z", "repair", names_only=True)
ANEW = ["AddMember n3", "Join n3", "StartOriginal n3 always", "Promote n3 etcd"]
PANICS = ["OpenRun n1", "Fence n3", "KeepData n3", "RemoveMember n1 its etcd fails to run with its data", *ANEW]


@pytest.mark.parametrize(
    ("three", "steps"),
    [
        pytest.param(
            NO_STATUS | {"containers": (own_container(),)}, ["OpenRun n3", "StartOriginal n3 always"], id="down"
        ),
        pytest.param(
            NO_STATUS | {"containers": (own_container(forced=True),)},
            ["OpenRun n3", "Fence n3", "StartRebuilt n3 always"],
            id="down, with the force flag",
        ),
        pytest.param(
            {"containers": (own_container("running", forced=True),)},
            ["OpenRun n3", "Fence n3", "StartRebuilt n3 always"],
            id="serves, with the force flag",
        ),
        pytest.param(
            BARE | {"containers": (own_container(),)},
            ["OpenRun n1", "OpenRun n3", "Fence n3", "RemoveMember n1 its data is gone", *ANEW],
            id="without data",
        ),
        pytest.param(
            BARE | {"containers": ()},
            [
                *("OpenRun n1", "OpenRun n3", "RemoveMember n1 its data is gone"),
                *("AddMember n3", "Join n3", "Promote n3", "Reopen n3", "RestorePolicy n3 always"),
            ],
            id="without data and container",
        ),
        pytest.param(
            NO_STATUS | {"containers": (own_container(),), "data": BARE["data"]},
            [*("OpenRun n1", "OpenRun n3", "Fence n3"), "RemoveMember n1 its data was moved to a backup", *ANEW],
            id="its data lies aside",
        ),
        pytest.param(
            NO_STATUS | {"containers": (own_container(),), "log": make_log(77, 3, 9)},
            [
                *("OpenRun n1", "OpenRun n3", "Fence n3", "KeepData n3"),
                *("RemoveMember n1 its data belongs to another member", *ANEW),
            ],
            id="another's data",
        ),
        pytest.param(
            NO_STATUS | its() | {"containers": (own_container(exit_code=2),)},
            PANICS,
            id="has ended since the run began",
        ),
        pytest.param(
            NO_STATUS | its() | {"containers": (own_container("restarting", exit_code=2),)},
            PANICS,
            id="ends again and again",
        ),
        pytest.param(
            NO_STATUS | its() | {"containers": (own_container(),)}, ["StartOriginal n3 always"], id="was stopped"
        ),
        pytest.param(
            NO_STATUS | its() | {"containers": (own_container("running", exit_code=2),)},
            ["StartOriginal n3 always"],
            id="runs, and is ill",
        ),
        *(
            pytest.param(
                NO_STATUS | its(**{part: True}) | {"containers": (own_container(exit_code=2),)},
                [*(["OpenRun n3"] if part == "undone" else []), "StartOriginal n3 always"],
                id=f"has ended, and the run there is {part}",
            )
            for part in ("finished", "undone", "original")
        ),
        pytest.param(
            NO_STATUS | its(containers=False) | {"containers": (own_container(exit_code=2),)},
            ["OpenRun n3", "StartOriginal n3 always"],
            id="had ended before the run began there",
        ),
        pytest.param(
            NO_STATUS | its(original=True) | {"containers": (ASIDE, ours())},
            ["OpenRun n1", "StartOriginal n3 always"],
            id="joined by this run",
        ),
        pytest.param(
            NO_STATUS | {"containers": (ASIDE, ours())},
            ["OpenRun n1", "OpenRun n3", "StartOriginal n3 no"],
            id="joined by this run, whose record is gone",
        ),
        pytest.param(
            NO_STATUS | its(original=True) | {"containers": (ASIDE, ours("exited"))},
            ["OpenRun n1", "Join n3", "StartOriginal n3 always"],
            id="half joined by this run",
        ),
        pytest.param(
            its() | {"containers": (own_container("running", restart_policy="no"),)},
            ["RestorePolicy n3 always"],
            id="policy",
        ),
        pytest.param(
            {"containers": (own_container("running"), ours("exited", RUN, name="x"))},
            ["OpenRun n3", "RemoveLeftover n3"],
            id="an earlier run's beside it",
        ),
        pytest.param(
            its() | {"containers": (ours(), ours("exited", RUN, name="x"))},
            ["RemoveLeftover n3", "Reopen n3", "RestorePolicy n3 always"],
            id="an earlier run's beside what this one has made, without an own one",
        ),
        pytest.param(
            its(manifest=NAMES) | {"containers": (own_container("running", name="x"),)},
            ["GiveNameBack n3"],
            id="another name",
        ),
        pytest.param(
            its(manifest=NAMES) | {"containers": (own_container("running", name="x", restart_policy="no"),)},
            ["OpenRun n3", "GiveNameBack n3", "RestorePolicy n3 always"],
            id="another name and no policy, in a run that was to give names alone",
        ),
        pytest.param(
            its() | {"containers": (own_container("running", name="x", forced=True),)},
            ["Fence n3", "StartRebuilt n3 always"],
            id="another name and the force flag",
        ),
        pytest.param(
            NO_STATUS
            | {"containers": (own_container(),), "log": log(3, [(1, 3)], writes=0, cluster=CLUSTER), "db": database(1)},
            [
                *("OpenRun n1", "OpenRun n3", "Fence n3", "KeepData n3"),
                *("RemoveMember n1 it bootstrapped a new, empty cluster", *ANEW),
            ],
            id="begun anew",
        ),
    ],
)
def test_a_repair_plans_only_the_steps_that_a_host_needs(three: dict[str, Any], steps: list[str]) -> None:
    assert told(with_node(healthy_survey(), "n3", **three)) == steps


LEARNS = {"is_learner": True}
SAID = healthy_survey().nodes[2].status
assert SAID is not None
FOLLOWS: dict[str, Any] = NO_STATUS | {"status": replace(SAID, is_learner=True, healthy=False, leader_id=1)}


@pytest.mark.parametrize(
    ("three", "row", "steps"),
    [
        (
            NO_STATUS | {"containers": (own_container(),)},
            LEARNS,
            ["OpenRun n3", "StartOriginal n3 always", "Promote n3 etcd"],
        ),
        (FOLLOWS, LEARNS, ["OpenRun n3", "Promote n3"]),
        (
            FOLLOWS | its() | {"containers": (own_container("running", restart_policy="no"),)},
            LEARNS,
            ["RestorePolicy n3 always", "Promote n3"],
        ),
        (
            FOLLOWS | its() | {"containers": (ASIDE, ours())},
            LEARNS,
            ["OpenRun n1", "StartOriginal n3 always", "Promote n3 etcd"],
        ),
        (
            BARE | {"containers": (own_container(),)},
            {"name": ""},
            ["OpenRun n1", "OpenRun n3", "Fence n3", "Join n3", "StartOriginal n3 always"],
        ),
        (
            BARE | {"containers": (own_container(),)},
            {"name": "", "peer_urls": ("https://10.0.0.2:2380",)},
            [
                *("OpenRun n1", "OpenRun n3", "Fence n3", "RemoveMember n1 another member runs at its peer URL"),
                *ANEW,
            ],
        ),
        (
            NO_STATUS | {"containers": (own_container(),), "data": BARE["data"]},
            {"name": "", "peer_urls": ("https://10.0.0.2:2380",)},
            [*("OpenRun n1", "OpenRun n3", "Fence n3"), "RemoveMember n1 its data was moved to a backup", *ANEW],
        ),
    ],
    ids=[
        "a learner that is down",
        "a learner that follows",
        "a learner without its restart policy",
        "a learner in a joining container",
        "added and never started",
        "added at another's peer URL",
        "added at another's peer URL, its data aside",
    ],
)
def test_a_half_joined_member_resumes_from_where_it_stopped(
    three: dict[str, Any], row: dict[str, Any], steps: list[str]
) -> None:
    assert told(listed(with_node(healthy_survey(), "n3", **three), 3, **row)) == steps


def test_a_peer_url_that_matches_no_host_is_corrected_only_on_the_survivor_of_a_reset() -> None:
    """On any other member, the address may belong to a second network interface."""
    seen = listed(healthy_survey(), 1, peer_urls=("https://192.168.0.1:2380",))
    for kind, moves in (("reset", True), ("repair", False)):
        manifest = RunManifest(NEXT, "fake", "n1", "2026-01-02T00:00:00Z", kind)
        keep = RunDir(NEXT, f"/k/{NEXT}", manifest, containers=True, original=True)
        assert ("UpdateMember n1" in told(with_node(seen, "n1", run_dirs=(keep,)))) is moves


@pytest.mark.parametrize("version", ["3.2.21", "3.3.15", "3.4.3"])
def test_without_learners_the_original_container_is_started_last(version: str) -> None:
    seen = healthy_survey()
    old = [replace(n, status=replace(n.status, version=version) if n.status else None) for n in seen.nodes]
    seen = with_node(replace(seen, nodes=tuple(old)), "n3", **BARE, containers=(own_container(),))
    assert told(seen)[-3:] == ["AddMember n3", "Join n3", "StartOriginal n3 always"]


DEAD = RecoverOptions(dead=frozenset({"n3"}))


def test_a_dead_member_is_removed_and_its_host_is_not_touched() -> None:
    """The host may have been put to another use."""
    for three in (UNREACHABLE_HOST, NO_STATUS | its() | {"containers": (ASIDE, ours("exited"))}):
        assert told(with_node(healthy_survey(), "n3", **three), DEAD) == ["OpenRun n1", "RemoveMember n1 declared dead"]


def test_membership_changes_go_to_the_leader_or_else_to_the_first_healthy_member() -> None:
    """The leader itself is never removed."""
    lost = with_node(healthy_survey(), "n3", **BARE, containers=(own_container(),))
    assert "RemoveMember n2 its data is gone" in told(led_by(lost, 2))
    assert "RemoveMember n1 its data is gone" in told(led_by(lost, 0))
    one = lost.node("n1").status
    assert one is not None
    away = replace(one, healthy=False, leader_id=1)
    four = with_node(healthy_survey(4), "n3", **BARE, containers=(own_container(),))
    assert "RemoveMember n2 its data is gone" in told(with_node(led_by(four, 0), "n1", status=away, members=None))
    with pytest.raises(Refused, match="member 3 is the leader of the live cluster"):
        told(led_by(with_node(healthy_survey(), "n3", **UNREACHABLE_HOST), 3), DEAD)


@pytest.mark.parametrize(
    ("away", "lost", "joins"),
    [({}, {}, ()), (LEARNS, {}, ("n4",)), ({}, {"name": ""}, ("n4",))],
    ids=["a voter", "a learner", "one that was added already"],
)
def test_no_member_is_added_while_a_voter_is_unreachable(
    away: dict[str, Any], lost: dict[str, Any], joins: tuple[str, ...]
) -> None:
    stopped = replace(healthy_survey(5).node("n4").containers[0], state="exited")
    seen = with_node(with_node(healthy_survey(5), "n5", **UNREACHABLE_HOST), "n4", **BARE, containers=(stopped,))
    plan = plan_for_survey(listed(listed(seen, 5, **away), 4, **lost), run=NEXT)
    assert plan.joins == joins
    assert ("n5 is disconnected" in plan.left_out.get("n4", "")) is not bool(joins)


def test_a_member_that_was_already_added_joins_before_another_is_added() -> None:
    seen = healthy_survey(5)
    for name in ("n3", "n4"):
        seen = with_node(seen, name, **BARE, containers=(replace(seen.node(name).containers[0], state="exited"),))
    assert plan_for_survey(seen, run=NEXT).joins == ("n3", "n4")
    assert plan_for_survey(listed(seen, 4, name=""), run=NEXT).joins == ("n4", "n3")
    seen = healthy_survey(7)
    for name in ("n3", "n4", "n5"):
        seen = with_node(seen, name, **BARE, containers=(replace(seen.node(name).containers[0], state="exited"),))
    assert plan_for_survey(listed(listed(seen, 4, name=""), 5, name=""), run=NEXT).joins == ("n4", "n5", "n3")


def test_an_unreachable_members_peer_url_is_not_reassigned_until_it_is_declared_dead() -> None:
    seen = healthy_survey(4)
    for number, other in ((3, 4), (4, 3)):
        seen = listed(seen, number, peer_urls=(f"https://{address(other)}:2380",))
    assert told(seen) == ["OpenRun n1", *["UpdateMember n1"] * 3]
    away = with_node(seen, "n4", **UNREACHABLE_HOST)
    plan = plan_for_survey(away, run=NEXT)
    assert plan.steps == ()
    assert plan.notes == (f"n3 cannot get its host's peer URL https://{address(3)}:2380 while member etcd-n4 uses it",)
    assert told(away, RecoverOptions(dead=frozenset({"n4"})))[-1] == "UpdateMember n1"


@pytest.mark.parametrize(("version", "is_noted"), [("3.4.23", False), ("3.5.16", True), ("3.5.26", False)])
def test_a_new_peer_url_has_a_note_where_etcd_may_keep_the_old_one(version, is_noted) -> None:
    seen = healthy_survey()
    for number, other in ((2, 3), (3, 2)):
        seen = listed(seen, number, peer_urls=(f"https://{address(other)}:2380",))
    for each in seen.nodes:
        seen = with_node(seen, each.name, status=replace(each.status, version=version))
    assert any("old peer URL" in note for note in plan_for_survey(seen, run=NEXT).notes) is is_noted


UP, STOPPED = own_container("running"), own_container(id="o", name="old")


@pytest.mark.parametrize(
    ("containers", "healthy", "member", "needed"),
    [
        ((UP,), 1, {}, True),
        ((STOPPED, UP), 1, {}, True),
        ((UP,), 2, {}, False),
        ((STOPPED,), 1, {}, False),
        ((own_container("running", network="none"),), 1, {}, False),
        ((UP,), 1, {"learner": True}, False),
        ((UP,), 1, {"name": ""}, False),
    ],
    ids=["runs", "beside another", "a quorum is well", "stopped", "without network", "a learner", "never started"],
)
def test_a_running_voter_is_needed_for_quorum_while_too_few_others_are_healthy(
    containers: tuple[Container, ...], healthy: int, member: dict[str, Any], needed: bool
) -> None:
    """A learner does not count towards the quorum of the three voters."""
    seen = with_node(listed(healthy_survey(4), 4, is_learner=True), "n4", status=None)
    seen = with_node(seen, "n3", **NO_STATUS, containers=containers)
    found, wish = diagnose(seen, RecoverOptions()), RecoverOptions()
    ctx = PlanContext.from_diagnosis(survey=seen, run=NEXT, started="", tool="", diagnosis=found, options=wish)
    if healthy == 1:
        ctx.survey = with_node(seen, "n2", **NO_STATUS)
    mine = replace(ClusterMember(3, "etcd-n3", (), False, "n3"), **member)
    assert (why_needed_for_quorum(ctx, seen.node("n3"), mine) is not None) is needed
    assert why_needed_for_quorum(ctx, seen.node("n3"), None) is None


def test_refusing_to_remove_a_live_member_quotes_the_name_as_it_was_typed() -> None:
    seen = healthy_survey()
    words = frozenset({("one", "n1"), ("two", "n2")})
    ctx = PlanContext.from_diagnosis(
        survey=seen,
        run=NEXT,
        started="",
        tool="",
        diagnosis=diagnose(seen, RecoverOptions()),
        options=RecoverOptions(spelt=words),
    )
    member = next(member for member in ctx.members if member.host == "n2")
    with pytest.raises(Refused) as refused:
        remove_dead_member_step(ctx, member, seen.node("n1"))
    assert refused.value.hint == "leave out --dead two"


def test_a_member_without_peer_urls_gets_its_ssh_address() -> None:
    seen = listed(healthy_survey(), 2, peer_urls=())
    ctx = PlanContext.from_diagnosis(
        survey=seen, run=NEXT, started="", tool="", diagnosis=diagnose(seen, RecoverOptions()), options=RecoverOptions()
    )
    members = tuple(replace(member, peer_urls=(), host="n2") if member.id == 2 else member for member in ctx.members)
    ctx.members = members
    assert choose_peer_address(ctx.survey, ctx.members, seen.node("n2")) == address(2)


def test_a_host_keeps_its_own_address_when_its_member_has_another_hosts_peer_url() -> None:
    """Peers reject an etcd that uses another host's address and certificate."""
    for named, given in ((3, 2), (77, 77)):
        seen = listed(healthy_survey(), 2, peer_urls=(f"https://{address(named)}:2380",))
        ctx = PlanContext.from_diagnosis(
            survey=seen,
            run=NEXT,
            started="",
            tool="",
            diagnosis=diagnose(seen, RecoverOptions()),
            options=RecoverOptions(),
        )
        assert choose_peer_address(ctx.survey, ctx.members, seen.node("n2")) == address(given)


def test_no_member_is_added_while_a_voter_may_be_on_an_unreachable_host() -> None:
    """If every host is reachable, a voter outside the inventory may be connected and does not block."""
    stopped = replace(healthy_survey(5).node("n4").containers[0], state="exited")
    elsewhere = listed(healthy_survey(5), 5, name="n9", peer_urls=("https://10.0.0.99:2380",))
    seen = with_node(elsewhere, "n4", **BARE, containers=(stopped,))
    assert plan_for_survey(with_node(seen, "n5", **UNREACHABLE_HOST), run=NEXT).joins == ()
    assert "n4" in plan_for_survey(with_node(seen, "n5", **BARE, containers=()), run=NEXT).joins


def test_the_units_of_healthy_members_are_not_held() -> None:
    seen = with_node(healthy_survey(), "n3", **NO_STATUS, containers=(own_container(),))
    seen = replace(seen, nodes=tuple(replace(n, starters=(Unit(remakes=False).starter,)) for n in seen.nodes))
    assert [step.node for step in plan_for_survey(seen, run=NEXT).steps if isinstance(step, s.HoldUnit)] == ["n3"]


def test_a_dead_host_is_not_taken_for_that_of_a_member_outside_the_inventory() -> None:
    seen = with_node(
        with_node(healthy_survey(5), "n3", **BARE, containers=(own_container(),)), "n4", **UNREACHABLE_HOST
    )
    seen = replace(seen, nodes=seen.nodes[:4], fleet=replace(seen.fleet, hosts=seen.fleet.hosts[:4]))
    assert plan_for_survey(seen, RecoverOptions(frozenset({"n4"})), NEXT).joins == ("n3",)


def test_a_stopped_rebuilt_container_is_started_without_joining_again() -> None:
    both = (replace(ASIDE, forced=True), container_of_run(NEXT, "member", "exited"))
    plan = plan_for_survey(with_node(healthy_survey(), "n3", **NO_STATUS, **its(), containers=both), run=NEXT)
    assert plan.joins == () and [type(step) for step in plan.steps] == [s.StartRebuilt, s.RestorePolicy]


def test_a_joiner_that_joins_again_gets_its_restart_policy_again() -> None:
    seen = with_node(
        healthy_survey(), "n3", **NO_STATUS, **its(), containers=(ours("exited", restart_policy="always"),)
    )
    assert told(seen)[-3:] == ["Join n3", "Reopen n3", "RestorePolicy n3 always"]


def test_a_newly_bootstrapped_member_is_detected_by_a_stopped_members_wal_if_live_wals_are_unreadable() -> None:
    seen = with_node(
        healthy_survey(5),
        "n4",
        **NO_STATUS,
        containers=(replace(healthy_survey(5).node("n4").containers[0], state="exited"),),
    )
    for name in ("n1", "n2", "n5"):
        seen = with_node(seen, name, log=None)
    anew = log(3, [(1, 3)], writes=0, cluster=CLUSTER)
    seen = with_node(seen, "n3", **NO_STATUS, containers=(own_container(),), log=anew, db=database(1))
    assert "RemoveMember n1 it bootstrapped a new, empty cluster" in told(seen)
