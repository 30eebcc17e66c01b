"""The summary above the prompt: the plan, data loss, downtime, changes and rollback."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.report.confirmation import build_consequence_rows, describe_downtime, print_summary
from fleetrecover.steps import ROLLING, Fence, Stage, StopDependents
from fleetrecover.survivor.choice import ProofKind
from tests.diagnosis.builders import healthy_survey, with_node_facts
from tests.planning import builders as planning
from tests.report.builders import RUN, Screen, fleet


def summary(survey, diagnosis, plan, **choice):
    if choice:
        diagnosis = replace(diagnosis, choice=replace(diagnosis.choice, **choice))
    return {label: " ".join(lines) for label, lines in build_consequence_rows(survey, diagnosis, plan)}


@pytest.mark.parametrize(("nodes", "width"), [(3, 80), (5, 80), (7, 80), (5, 100), (5, 160)])
def test_data_loss_comes_first_and_rollback_last(nodes, width):
    screen = Screen(width)
    survey, diagnosis, plan = fleet(nodes)
    print_summary(screen.out, survey, diagnosis, plan)
    screen.check()
    labels = [line.partition(":")[0] for line in screen.lines if not line.startswith(" ")]
    assert labels[0].startswith("Cluster ")
    first = ["Data loss", *(["Revision"] if plan.method is not None else []), "Downtime", "Changes"]
    assert (labels[1 : 1 + len(first)], labels[-1]) == (first, "Rollback")


def test_a_proven_choice_names_the_condition_of_its_proof():
    lines = summary(*fleet(5), proof=ProofKind.COMPLETE)
    assert lines["Data loss"] == "none"
    assert lines["Downtime"] == "none added (the cluster is already down)"


def test_an_unproven_choice_without_leases_states_no_window():
    loss = summary(*fleet(5), proof=ProofKind.BEST, missing=("n2", "n3"))["Data loss"]
    assert loss.startswith("possible (best available, not proven complete)")
    assert "n1 may lack the last writes that n3 accepted. If a missing disk" in loss


def test_an_unproven_choice_with_every_wal_gives_its_reason():
    loss = summary(*fleet(5), proof=ProofKind.BEST, missing=(), doubts=("n2 ran without fsync",))["Data loss"]
    assert loss.endswith("Reason: n2 ran without fsync.")


def test_a_survivor_that_the_operator_chose_says_what_it_discards():
    loss = summary(*fleet(5), proof=ProofKind.COMPLETE, overridden=True, loses="3 entries that n2 has")["Data loss"]
    assert loss.startswith("yes (you chose the survivor)")
    assert "loses data: 3 entries that n2 has." in loss


def test_a_repair_loses_nothing_and_promises_no_rollback():
    down = with_node_facts(healthy_survey(), "n3", status=None, containers=())
    diagnosis = diagnose(down, RecoverOptions())
    plan = make_plan(down, diagnosis, RecoverOptions(), run=RUN, started="2026-01-02T12:00:00Z")
    lines = summary(down, diagnosis, plan)
    assert (lines["Data loss"], lines["Downtime"]) == ("none", "none (the cluster stays available)")
    assert lines["Rollback"].startswith("not possible")


@pytest.mark.parametrize(("address", "warns"), [("localhost", True), ("10.9.0.1", False)])
def test_a_plan_that_corrects_the_url_of_a_default_restore_warns_of_separate_clusters(address, warns):
    url = f"http://{address}:2380"
    single = planning.healthy_survey(1)
    [node] = single.nodes
    members = (replace(node.members[0], peer_urls=(url,)),)
    survey = with_node_facts(single, node.name, members=members, addresses=(node.host.address,))
    diagnosis = diagnose(survey, RecoverOptions())
    plan = make_plan(survey, diagnosis, RecoverOptions(), run=RUN, started="2026-01-02T12:00:00Z")
    lines = summary(survey, diagnosis, plan)
    note = lines.get("Note", "")
    assert (url in note and "separate clusters" in note) is warns
    assert lines["Rollback"] == "not possible, but only peer URLs change"


def test_a_healthy_member_that_is_stopped_is_named():
    survey = healthy_survey()
    _, _, plan = fleet(5)
    stage = plan.stages[0]
    fence = next(step for step in stage.steps if isinstance(step, Fence))
    plan = replace(plan, stages=(Stage(stage.name, stage.title, ((replace(fence, node="n2"),),)),))
    assert summary(survey, diagnose(survey, RecoverOptions()), plan)["Downtime"] == "etcd is stopped on n2"


@pytest.mark.parametrize("whole", [False, True])
def test_every_summary_says_what_happens_if_a_host_fails(whole):
    screen = Screen(80)
    print_summary(screen.out, *fleet(3), verbose=whole)
    assert "On failure: any member that fails is replaced or removed" in screen.text


@pytest.mark.parametrize(
    ("names", "said"),
    [((ROLLING,), "none added (the cluster is already down)"), ((ROLLING, "kubelet"), "kubelet will be restarted")],
)
def test_the_container_that_takes_snapshots_is_no_downtime(names, said):
    survey, diagnosis, plan = fleet(3)
    step = plan.steps[0]
    stopping = Stage("fence", "", ((StopDependents(step.node, step.paths, step.data, names),),))
    assert summary(survey, diagnosis, replace(plan, stages=(stopping,)))["Downtime"] == said


def test_the_downtime_names_a_running_member_without_a_leader_only_beside_one_that_serves():
    survey, __, plan = fleet(3)
    paths = plan.steps[0].paths
    fences = Stage("fence", "Stop", tuple((Fence(node.name, paths, "/data", ()),) for node in survey.nodes))
    plan, healthy = replace(plan, stages=(fences,)), healthy_survey()
    assert describe_downtime(with_node_facts(healthy, "n3", status=None), plan) == "etcd is stopped on n1, n2, n3"
    for node in healthy.nodes:
        healthy = with_node_facts(healthy, node.name, status=None)
    assert describe_downtime(healthy, plan) == "none added (the cluster is already down)"
