"""`Next` has only the steps that are true, and needed now."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.result import Verdict, build_blocked_diagnosis
from fleetrecover.diagnosis.rules.reachability import NO_SURVIVOR
from fleetrecover.diagnosis.rules.symptoms import REPEATED_STOPS
from fleetrecover.endings.conclusion import conclude_from_diagnosis
from fleetrecover.endings.next import decide_next_steps, decide_steps_after_checks
from fleetrecover.endings.triage import end_with_diagnosis
from fleetrecover.etcd.membership import Member
from fleetrecover.etcd.symptoms import Symptoms
from fleetrecover.facts import Certificate, Launcher, PeerPort, Problem
from fleetrecover.language import Rerun, _
from fleetrecover.report.next_steps import next_steps_document
from tests.diagnosis.builders import with_container
from tests.golden.fleets import lost, serving
from tests.planning.builders import plan_for_survey, with_node

ELECTIONS = Symptoms(elections=7, elected_ago=3)


def diagnosed(survey):
    return conclude_from_diagnosis(survey, diagnose(survey, RecoverOptions()), options=RecoverOptions()).diagnosis


def ending_of(survey):
    return end_with_diagnosis(survey, diagnosed(survey))


def on_every_node(survey, **facts):
    return replace(survey, nodes=tuple(replace(node, **facts) for node in survey.nodes))


def with_stale_learners(survey, version):
    members = tuple(Member(n, f"etcd-n{n}", (f"https://10.0.0.{n}:2380",), (), n > 1) for n in (1, 2, 3))
    for node in survey.nodes:
        status = node.status and replace(node.status, version=version)
        db = replace(node.db, members=members, cluster_version="3.5.0")
        survey = with_node(survey, node.name, status=status, db=db)
    return survey


def unhealthy(survey, name, **facts):
    return with_node(survey, name, status=replace(survey.node(name).status, healthy=False), **facts)


def test_a_healthy_cluster_with_stale_learners_is_told_to_upgrade():
    survey = with_stale_learners(serving().survey(), "3.5.16")
    assert "upgrade every member" in ending_of(survey).advice.text


@pytest.mark.parametrize(
    "survey",
    [
        lost(wiped=0, version="3.5.16").survey(),
        unhealthy(serving().survey(), "n3"),
        on_every_node(serving().survey(), alarms=("NOSPACE 1",)),
    ],
    ids=["no quorum", "member down", "alarm"],
)
def test_nobody_is_told_to_upgrade_during_an_outage(survey):
    survey = with_stale_learners(survey, "3.5.16")
    assert "stale-learner" in [each.code for each in diagnosed(survey).findings]
    ending = ending_of(survey)
    assert "upgrade" not in ending.advice.text and "learner" not in ending.cause


@pytest.mark.parametrize("symptoms", [None, ELECTIONS])
def test_a_firewall_is_the_cause_and_the_only_step_whatever_the_elections(symptoms):
    def silent(number):
        return (PeerPort(f"n{number}", f"10.0.0.{number}", 2380, "silent"),)

    survey = with_node(serving().survey(), "n1", symptoms=symptoms, ports=silent(2))
    survey = with_node(unhealthy(survey, "n2", ports=silent(1) + silent(3)), "n3", ports=silent(2))
    ending = ending_of(survey)
    assert ending.cause.startswith("n2 is cut off")
    assert ending.advice.step_texts[0].startswith("n2: allow 10.0.0.")
    assert "disks" not in ending.advice.text and "fixes this too" not in ending.advice.text


def test_elections_are_the_cause_if_there_is_no_other():
    survey = with_node(with_stale_learners(serving().survey(), "3.5.16"), "n1", symptoms=ELECTIONS)
    assert "7 elections" in ending_of(survey).cause
    assert diagnosed(with_node(serving().survey(), "n1", symptoms=ELECTIONS)).verdict is Verdict.DEGRADED


def test_nospace_has_one_step_on_the_screen_in_json_and_in_check():
    survey = on_every_node(serving().survey(), alarms=("NOSPACE 1",))
    diagnosis = diagnosed(survey)
    alarms = [each for each in diagnosis.findings if each.code == "alarm"]
    for advice in (
        decide_next_steps(survey, diagnosis),
        decide_steps_after_checks(survey, diagnosis, {"alarms": alarms}),
        alarms[0].next_steps,
    ):
        [entry] = next_steps_document(advice)
        assert entry["argv"] == ["fleetrecover", "recover"] and "NOSPACE" in entry["text"]


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        ("unable to load bootstrap kubeconfig: stat /etc/kubernetes/bootstrap-kubelet.conf: no such file", "expired"),
        ("running with swap on is not supported", "swap"),
    ],
)
def test_an_expired_kubeconfig_explains_only_the_kubelets_error_about_its_bootstrap(error, cause):
    dates = ("2020-01-01T00:00:00Z", "2021-01-01T00:00:00Z")
    expired = Certificate("/etc/kubernetes/kubelet.conf", "system:node:n1", *dates, True, (), True, True)
    survey = on_every_node(
        lost(nodes=1, wiped=0).survey(), launcher=Launcher("kubelet", "failing", error), kubeadm_certificates=(expired,)
    )
    ending = ending_of(survey)
    assert cause in ending.cause and "kubeadm init phase kubeconfig" in ending.advice.text
    assert ("fix that error" in ending.advice.text) is (cause == "swap")


@pytest.mark.parametrize(("stops", "is_blamed"), [(0, True), (3, False)])
def test_a_kubelet_that_runs_and_starts_nothing_is_named(stops, is_blamed):
    survey = with_container(lost(nodes=1, wiped=0).survey(), "n1", state="restarting")
    survey = on_every_node(survey, launcher=Launcher("kubelet", "running"), symptoms=Symptoms(stops=stops))
    assert ("the kubelet runs" in diagnosed(survey).why) is is_blamed
    assert any("the kubelet runs" in note for note in plan_for_survey(survey).notes) is is_blamed


def test_nobody_waits_for_recover_where_only_a_restore_helps():
    restore = _("`{restore}`", restore=Rerun(("snapshot", "restore", "nightly")))
    cause = NO_SURVIVOR.build_finding(None, problem="no data can be used", advice=restore)
    stops = REPEATED_STOPS.build_finding("n1", count=3, minutes=5, cause="it got a signal")
    diagnosis = build_blocked_diagnosis(cause, (), None, [stops], None)
    assert decide_next_steps(lost().survey(), diagnosis).step_texts == [restore]


def test_files_that_recover_copies_are_no_step_of_their_own():
    survey = with_node(lost(wiped=0).survey(), "n2", donor="n1", supplied_files=("/etc/kubernetes/ssl/kube-ca.pem",))
    ending = ending_of(survey)
    assert [each.code for each in ending.findings] == ["certificate-file"]
    assert len(ending.advice.step_texts) == 1


def test_a_new_host_key_is_no_partition_and_no_reason_to_leave_the_inventory():
    survey = lost(wiped=0, dead=2).survey()
    survey = with_node(survey, "n2", problem=Problem("host-key", "n2: its host key has changed", "forget the old key"))
    ending = ending_of(survey)
    assert ending.cause.startswith("n2 responds but could not be checked") and "n3 is unreachable" in ending.cause
    assert "forget the old key" in ending.advice.text and "inventory" not in ending.advice.text
