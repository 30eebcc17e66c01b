"""Which finding is the cause, which are symptoms, and whose advice is a step."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity, sort_by_severity
from fleetrecover.diagnosis.result import SNAPSHOT_INSTEAD, Verdict, build_blocked_diagnosis
from fleetrecover.diagnosis.rules.elections import EXITS
from fleetrecover.diagnosis.rules.instances import CRASH_LOOP
from fleetrecover.diagnosis.rules.members import MEMBER_RETURNED
from fleetrecover.diagnosis.rules.reachability import ADDRESS_GONE, NO_SURVIVOR
from fleetrecover.diagnosis.rules.replicas import NO_DATABASE
from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.endings.conclusion import mark_diagnosis_blocked
from fleetrecover.endings.next import decide_steps_after_checks
from fleetrecover.endings.triage import end_with_diagnosis
from fleetrecover.errors import Refused
from fleetrecover.facts import Problem
from fleetrecover.language import Rerun, _
from fleetrecover.next_steps import as_advice
from tests.golden.fleets import lost, serving, wiped_last
from tests.planning.builders import with_node

RESTORE = _("`{restore}`", restore=Rerun(("snapshot", "restore", "nightly")))
LOOPS = CRASH_LOOP.build_finding("n3", instance="container etcd", exit_code="", logs="ssh n3 docker logs etcd")


def ending_of(fleet, *more):
    survey = fleet.survey()
    diagnosis = diagnose(survey, RecoverOptions())
    return end_with_diagnosis(survey, replace(diagnosis, findings=sort_by_severity([*diagnosis.findings, *more])))


def blocked_by(cause, *others):
    return end_with_diagnosis(lost().survey(), build_blocked_diagnosis(cause, (), None, list(others), None))


def codes(findings):
    return [each.code for each in findings]


def error(node, code, message, advice=""):
    return Finding(Severity.ERROR, node, code, message, as_advice(advice))


@pytest.mark.parametrize(
    "fault",
    [
        error("n3", "data-damaged", "n3's database is damaged", "`fleetrecover recover` replaces this member"),
        Finding(Severity.WARNING, "n3", MEMBER_RETURNED.code, "n3 has come back with old data"),
    ],
)
def test_a_specific_fault_is_the_cause_and_the_crash_loop_only_its_symptom(fault):
    ending = ending_of(wiped_last(serving()), LOOPS, fault)
    assert (ending.cause, ending.findings, ending.warnings) == (fault.message, (), ())
    assert sorted(codes(ending.symptoms)) == ["crash-loop", "member-unhealthy"]
    [step] = ending.advice.step_texts
    assert step.startswith("`fleetrecover recover` will repair")


def test_a_fault_on_another_host_hides_no_crash_loop():
    ending = ending_of(wiped_last(serving()), LOOPS, error("n2", "data-damaged", "n2's database is damaged"))
    assert codes(ending.warnings) == ["crash-loop"]


def test_a_warning_that_cannot_stop_a_member_is_not_the_cause():
    ending = ending_of(wiped_last(serving()), Finding(Severity.WARNING, "n3", "clock", "n3's clock is ahead"))
    assert (ending.cause, codes(ending.warnings)) == ("member n3 is not healthy", ["clock"])


def test_hosts_that_refuse_sudo_share_the_cause_and_the_step():
    survey = lost(wiped=0, dead=3).survey()
    for name in ("n1", "n2", "n3"):
        survey = with_node(survey, name, problem=Problem("sudo", f"{name}: pat is not in sudoers", "allow it"))
    ending = end_with_diagnosis(survey, diagnose(survey, RecoverOptions()))
    assert ending.cause == "n1, n2, n3: pat is not in sudoers"
    assert (ending.findings, ending.advice.step_texts) == (
        (),
        ["n1, n2, n3: allow it, then run `fleetrecover recover`"],
    )


def test_another_hosts_obstacle_is_a_fact_and_a_further_step():
    first, second = (
        error(name, "space", f"{name}: {size} left", f"free {size}") for name, size in (("n1", 1), ("n2", 2))
    )
    ending = blocked_by(first, second, LOOPS)
    assert (ending.cause, codes(ending.findings), ending.advice.step_texts) == (
        "n1: 1 left",
        ["space"],
        ["free 1", "run `fleetrecover recover`", "n2: free 2"],
    )


@pytest.mark.parametrize(("cause", "is_symptom"), [(ADDRESS_GONE.code, True), ("space", False)])
def test_silent_peer_ports_are_symptoms_only_of_an_error_about_addresses(cause, is_symptom):
    silent = Finding(
        Severity.WARNING, "n2", "peer-port", "n2 gets no response from n1", as_advice("check the firewalls")
    )
    ending = blocked_by(error("n1", cause, "n1: it cannot run", "fix it"), silent)
    assert (silent in ending.symptoms) == is_symptom
    assert ending.advice.step_texts == ["fix it"]


def test_a_restore_that_cures_the_exit_comes_before_its_log_and_replaces_recover():
    missing = Finding(
        Severity.WARNING, None, "member-not-stored", "the database lacks n3", as_advice(RESTORE), waits=True
    )
    exits = EXITS.build_finding("n3", error="member unknown")
    assert ending_of(lost(wiped=0), LOOPS, exits, missing).advice.step_texts == [RESTORE]


@pytest.mark.parametrize(("advice", "is_first"), [("look at the data", True), (_("run `{recover}`"), False)])
def test_a_snapshot_comes_first_only_if_the_cause_offers_no_command(advice, is_first):
    snapshot = Finding(Severity.WARNING, None, SNAPSHOT_INSTEAD, "there is a snapshot", as_advice(RESTORE))
    ending = blocked_by(error(None, NO_SURVIVOR.code, "no WAL", advice), snapshot)
    assert codes(ending.findings) == [SNAPSHOT_INSTEAD]
    [step] = ending.advice.step_texts
    assert RESTORE in step and advice in step and step.startswith(RESTORE) is is_first


def test_the_advice_to_keep_a_disk_stays_and_other_notes_are_counted():
    keep = NO_DATABASE.build_finding("n2", problem="n2 has no database")
    ending = ending_of(
        lost(), keep, Finding(Severity.INFO, None, "kept-data", "r1 left backups", as_advice("clean them"))
    )
    [shown] = ending.findings
    assert "keep its disk" in shown.message and codes(ending.notes) == ["kept-data"]
    assert len(ending.advice.step_texts) == 1


def test_the_warnings_of_a_healthy_cluster_give_the_steps():
    expires = Finding(Severity.WARNING, "n2", "certificate-expires", "n2: it expires in 3 days", as_advice("renew it"))
    assert (ending_of(serving()).advice.step_texts, ending_of(serving(), expires).advice.step_texts) == (
        [],
        ["n2: renew it"],
    )


def test_verbose_keeps_every_finding_with_its_advice():
    survey = wiped_last(serving()).survey()
    diagnosis = diagnose(survey, RecoverOptions())
    assert diagnosis.remedy is Remedy.REPAIR
    ending = end_with_diagnosis(survey, replace(diagnosis, findings=(*diagnosis.findings, LOOPS)), verbose=True)
    assert ending.findings == (*diagnosis.findings, LOOPS)


def test_a_cause_without_a_survivor_stands_for_its_hosts_warnings_and_their_restore():
    cause = replace(error(None, NO_SURVIVOR.code, "n1 has no database", RESTORE), hosts=("n1",))
    same = Finding(
        Severity.WARNING, None, "member-not-stored", "the database lacks n1", as_advice(RESTORE + "."), waits=True
    )
    quoted, other = (Finding(Severity.WARNING, node, "wal-lost-data", f"{node} is not used") for node in ("n1", "n2"))
    keep = NO_DATABASE.build_finding("n1", problem="n1 has none")
    ending = blocked_by(cause, same, quoted, other, keep)
    assert (ending.advice.step_texts, ending.symptoms, codes(ending.findings)) == (
        [RESTORE],
        (quoted,),
        [same.code, keep.code],
    )


def test_a_refusal_without_a_command_is_followed_by_the_operators_own_before_any_other():
    survey = lost(wiped=1).survey()
    diagnosis = diagnose(survey, RecoverOptions(survivor="n2", method="reset"))
    expired = error("n3", "certificate-expired", "n3: it has expired", then_recover("renew it"))
    refused = mark_diagnosis_blocked(
        replace(diagnosis, findings=(expired,)), Refused("n2 lacks space", hint="free 38 MB")
    )
    assert end_with_diagnosis(survey, refused).advice.step_texts == [
        "free 38 MB",
        "run `fleetrecover recover --survivor n2 --method reset`",
        "n3: renew it, then run `fleetrecover recover`",
    ]


def test_check_gives_a_step_of_the_diagnosis_only_once():
    survey = serving().survey()
    differ = Finding(Severity.WARNING, None, "not-whole", "the contents differ", as_advice(RESTORE))
    diagnosis = replace(diagnose(survey, RecoverOptions()), verdict=Verdict.DEGRADED, findings=(differ,))
    assert decide_steps_after_checks(survey, diagnosis, {"cluster": [differ]}).step_texts == [RESTORE]
