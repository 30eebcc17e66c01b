"""A cause that no recovery cures is named and gets no repair. A measurement without a symptom changes no verdict."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.conclusion import diagnose_and_verify
from fleetrecover.etcd.symptoms import FlushTimes, Rejection, Symptoms, parse_log_symptoms
from fleetrecover.facts import Problem
from tests.fakes.nodes import FakeFleet
from tests.fakes.recovery import finish

KEPT = "kept-data"  # the note about the backups of the run that made the cluster healthy


def surveyed(*, serves=True, **facts):
    """A cluster of three whose last member has these facts."""
    fleet = FakeFleet.broken(3)
    finish(fleet, RecoverOptions(keep_revision=True))
    survey = fleet.survey()
    *others, last = survey.nodes
    last = replace(last, status=replace(last.status, healthy=serves), **facts)
    return replace(survey, nodes=(*others, last), taken_at="2026-01-01T01:00:00Z")


def concluded(**facts):
    return diagnose_and_verify(surveyed(**facts), RecoverOptions())


@pytest.mark.parametrize(
    ("facts", "code"),
    [
        ({"symptoms": Symptoms(stalls=(1.2,))}, "slow-disk"),
        ({"flush_times": FlushTimes(100, 0.4, 1.024)}, "slow-disk"),
        ({"symptoms": Symptoms(elections=9, elected_ago=200)}, "frequent-elections"),
    ],
)
def test_a_measurement_of_a_member_that_serves_is_only_a_note(facts, code):
    found = concluded(**facts)
    assert found.verdict is Verdict.HEALTHY
    assert [(each.code, each.severity) for each in found.diagnosis.findings if each.code != KEPT] == [(code, "info")]


@pytest.mark.parametrize(
    ("serves", "facts", "named"),
    [
        (True, {"symptoms": Symptoms(stalls=(7.0,))}, "up to 7.0 s"),
        (False, {"flush_times": FlushTimes(100, 0.485, 1.024)}, "485 ms"),
        (True, {"flush_times": FlushTimes(9, 1.5, None), "unknown": (Problem("recent-log", "no"),)}, "1,500 ms"),
        (True, {"symptoms": Symptoms(elections=9, elected_ago=5)}, "9 elections"),
        (True, {"symptoms": Symptoms(stops=3, signalled=True)}, "got a signal"),
        (False, {"symptoms": Symptoms(stops=4), "stoppers": ("/etc/crontab has it",)}, "/etc/crontab"),
        (True, {"symptoms": Symptoms(stops=3)}, "whether it exited or was killed"),
        (True, {"symptoms": Symptoms(stops=3), "exit_code": 1, "exit_error": "lost"}, "code 1. Its last error: lost"),
        (True, {"symptoms": Symptoms(stops=3), "cgroup_drivers": (("/a", "x"), ("/b", "y"))}, "x in /a, y in /b"),
    ],
)
def test_a_cause_with_a_symptom_degrades_and_gets_no_repair(serves, facts, named):
    found = concluded(serves=serves, **facts)
    assert (found.verdict, found.diagnosis.remedy) == (Verdict.DEGRADED, Remedy.NONE)
    assert named in found.diagnosis.why


@pytest.mark.parametrize(("started", "verdict"), [("00:01:50", Verdict.HEALTHY), ("00:00:30", Verdict.DEGRADED)])
def test_elections_spoil_the_result_of_a_run_only_if_they_go_on_after_its_last_start(started, verdict):
    survey = surveyed(symptoms=Symptoms(elections=9, elected_ago=5))
    *others, last = survey.nodes
    containers = tuple(replace(each, started_at=f"2026-01-01T{started}Z") for each in last.containers)
    survey = replace(survey, nodes=(*others, replace(last, containers=containers)), taken_at="2026-01-01T00:02:00Z")
    assert diagnose_and_verify(survey, RecoverOptions()).verdict is verdict


def test_an_unhealthy_member_without_a_known_cause_reports_its_warnings_and_is_repaired():
    symptoms = Symptoms(stops=2, warnings=("clock drift",))
    found = concluded(serves=False, symptoms=symptoms).diagnosis
    assert found.remedy is Remedy.REPAIR
    assert any("clock drift" in each.message for each in found.findings)
    assert [each.code for each in concluded(symptoms=symptoms).diagnosis.findings] == [KEPT]


def test_the_warnings_of_a_removed_member_are_not_shown_beside_their_cause():
    removed = replace(surveyed().nodes[-1].log, node_id=99)
    found = concluded(serves=False, log=removed, symptoms=Symptoms(warnings=("publish error",))).diagnosis
    codes = {each.code for each in found.findings}
    assert "returned-member" in codes
    assert "etcd-warnings" not in codes


@pytest.mark.parametrize(
    ("port", "error", "times", "age", "is_named"),
    [
        ("peer", "remote error: tls: bad certificate", 20, 1, True),
        ("peer", "remote error: tls: bad certificate", 2, 1, False),
        ("peer", "remote error: tls: bad certificate", 20, 90, False),
        ("peer", "EOF", 20, 1, False),
        ("peer", "tls: first record does not look like a TLS handshake", 20, 1, False),
        ("peer", "tls: client didn't provide a certificate", 20, 1, False),
        ("peer", "tls: failed to verify certificate: x509: certificate signed by unknown authority", 20, 1, True),
        ("client", "remote error: tls: bad certificate", 20, 1, False),
    ],
)
def test_only_a_peer_whose_handshakes_keep_failing_is_named(port, error, times, age, is_named):
    fields = f'"msg":"rejected connection on {port} endpoint","remote-addr":"[fd00::9]:4711","error":"{error}"'
    found = concluded(symptoms=parse_log_symptoms(f'@1000 {{"level":"warn",{fields}}}\n' * times, 1000 + age))
    assert any("the peer fd00::9," in each.message for each in found.diagnosis.findings) == is_named
    assert found.verdict is (Verdict.DEGRADED if is_named else Verdict.HEALTHY)


@pytest.mark.parametrize(("old_ca", "code"), [(False, "peer-rejected"), (True, "certificate-not-loaded")])
def test_a_rejected_member_is_reported_by_the_cause_if_that_is_known(old_ca, code):
    survey = surveyed(serves=False, runs_with_old_ca=old_ca)
    first, second, last = survey.nodes
    rejection = Rejection(last.host.address, "remote error: tls: bad certificate", on_peer_port=True)
    first = replace(first, symptoms=Symptoms(rejections=(rejection,)))
    found = diagnose_and_verify(replace(survey, nodes=(first, second, last)), RecoverOptions()).diagnosis
    assert {each.code for each in found.findings} & {"peer-rejected", "certificate-not-loaded"} == {code}
