"""The steps for one joining host, depending on how far it has got."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.members import ClusterMember, choose_peer_address
from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Diagnosis, Verdict
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Container, NodeFacts, Role
from fleetrecover.planning.context import PlanContext
from fleetrecover.planning.recovery.join import (
    join_stage,
    plan_joiner_preparation,
    plan_learner_container_switch,
    switch_to_own_instances_stage,
)
from fleetrecover.steps import AddMember, BackUpData, Join, Promote, RestorePolicy, StartOriginal
from tests.fakes.nodes import FakeFleet, make_container
from tests.fakes.recovery import planned
from tests.planning.builders import run_until, stopped_survey, with_node


def joining(
    *containers: Container, members: tuple[ClusterMember, ...] = ()
) -> tuple[PlanContext, NodeFacts, NodeFacts]:
    """Return the context of run r1, the joiner n2 with these containers, and the member n1 that it joins."""
    seen, found = (
        with_node(stopped_survey(), "n2", containers=containers),
        Diagnosis(Verdict.DEGRADED, Remedy.REPAIR, members, ()),
    )
    return (
        PlanContext.from_diagnosis(
            survey=seen, run="r1", started="", tool="", diagnosis=found, options=RecoverOptions()
        ),
        seen.node("n2"),
        seen.node("n1"),
    )


def ours(role: Role, number: int = 2) -> Container:
    return replace(
        make_container(number, 3), id="ours", restart_policy="no", labels={RUN_LABEL: "r1", ROLE_LABEL: role}
    )


@pytest.mark.parametrize("seated", [True, False])
def test_a_joiners_data_is_backed_up_unless_it_keeps_its_data_as_a_voter(seated: bool) -> None:
    ctx, joiner, chief = joining(make_container(2, 3))
    assert (
        any(isinstance(step, BackUpData) for step in plan_joiner_preparation(ctx, joiner, chief, retains_data=seated))
        is not seated
    )


@pytest.mark.parametrize(("host", "address"), [("n2", "10.0.0.8"), (None, "10.0.0.2")])
def test_a_joiner_uses_a_members_peer_address_only_if_that_member_is_on_its_host(
    host: str | None, address: str
) -> None:
    ctx, joiner, _ = joining(
        ours(Role.JOINING, 8), members=(ClusterMember(8, "", ("https://10.0.0.8:2380",), True, host),)
    )
    assert choose_peer_address(ctx.survey, ctx.members, joiner) == address


@pytest.mark.parametrize(("name", "steps"), [("", [Join, Promote]), ("etcd-n2", [Promote])])
def test_a_running_joiner_has_not_joined_until_the_member_list_has_its_name(name: str, steps: list[type]) -> None:
    ctx, joiner, chief = joining(ours(Role.JOINING))
    part = join_stage(ctx, joiner, chief, ClusterMember(8, name, ("https://10.0.0.2:2380",), True, "n2"))
    assert part is not None and [type(step) for step in part.steps] == steps


@pytest.mark.parametrize(("runtime", "steps"), [("static-pod", [RestorePolicy, Promote]), ("docker", [Promote])])
def test_a_kubelet_takes_a_new_manifest_over_before_the_learner_is_promoted(runtime, steps):
    """It starts another process, which must not be the second of two voters."""
    ctx, joiner, chief = joining(ours(Role.JOINING))
    fleet = replace(ctx.survey.fleet, etcd=replace(ctx.survey.fleet.etcd, runtime=runtime))
    ctx = replace(ctx, survey=replace(ctx.survey, fleet=fleet))
    part = join_stage(ctx, joiner, chief, ClusterMember(8, "etcd-n2", ("https://10.0.0.2:2380",), True, "n2"))
    assert [type(step) for step in part.steps] == steps
    assert (switch_to_own_instances_stage(ctx, [(joiner, True)], chief) is None) is (runtime == "static-pod")


@pytest.mark.parametrize("forced", [True, False])
def test_a_container_with_the_force_flag_never_takes_over(forced: bool) -> None:
    ctx, joiner, _ = joining(replace(make_container(2, 3), forced=forced))
    assert (plan_learner_container_switch(ctx, joiner, joins=True) is None) is forced


@pytest.mark.parametrize(("role", "left"), [(Role.JOINING, False), (Role.MEMBER, True)])
def test_a_rebuilt_container_needs_no_handover_unlike_a_joining_one(role: Role, left: bool) -> None:
    ctx, joiner, chief = joining(ours(role))
    assert (switch_to_own_instances_stage(ctx, [(joiner, False)], chief) is None) is left


def test_a_learner_that_is_promoted_first_counts_as_a_voter() -> None:
    """On 3.5.16 each learner leaves a stale flag, and two of them block an upgrade."""
    hosts, options = FakeFleet.broken(3, 2, version="3.5.16"), RecoverOptions(method="reset")
    run_until(hosts, options, Join)
    run_until(hosts, options, StartOriginal)
    steps = planned(hosts, options)[1].steps
    assert [step.node for step in steps if isinstance(step, Promote)] == ["n2"]
    assert [(step.node, step.learner) for step in steps if isinstance(step, AddMember)] == [("n3", False)]
