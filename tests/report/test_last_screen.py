"""The last screen of a run that has left hosts out."""

import re
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.kubernetes import READY
from fleetrecover.diagnosis.rules.certificates import BAD_FILE
from fleetrecover.diagnosis.verification import CheckResult
from fleetrecover.endings.conclusion import conclude_from_diagnosis
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.endings.run_advice import missing_hosts_advice
from fleetrecover.errors import FleetRecoverError
from fleetrecover.facts import Certificate, FileFault
from fleetrecover.language import Rerun, _
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.documents import report_document
from fleetrecover.report.console import print_recovery_report, print_verification
from fleetrecover.report.diagnosis import print_plan_for_confirmation
from tests.planning.builders import NO_STATUS, healthy_survey, with_node
from tests.report.builders import Screen
from tests.worlds.builders import off, on, product, say, serving  # noqa: F401 - product is a fixture
from tests.worlds.obstacles import SLOW, Case, Site


def without(*dead):
    world = serving(3, 5)
    off(world, *dead)
    return world, say(world, "recover", *dead).report


def shown(report, *, terminal=True):
    screen = Screen(80, terminal=terminal)
    print_recovery_report(screen.out, report)
    return screen.file.getvalue()


@pytest.mark.parametrize("terminal", [True, False])
def test_dead_hosts_take_one_line_and_fail_no_check_on_the_screen(terminal):
    __, report = without("n2", "n3")
    text = shown(report, terminal=terminal)
    assert text.startswith("Recovered: 1 of 3 members healthy")
    assert "Verify: 7 of 11 checks passed, 4 unknown. Declared dead: n2, n3\n" in text
    assert not re.search("(?<!4 )unknown|unreachable|hashes match|clean", text)
    assert text.index("Report:") < text.index("Next:") < text.index("1. start") < text.index("Keep their disks")
    assert re.findall(r"(?m)^  (\d\. start [^,]*)", text) == ["1. start only n2", "2. start n3"]
    assert "\nNext: Do not start n2, n3 together: they can form a second cluster.\n" in text
    assert report.exit_code == 10
    assert [check["status"] for check in report_document(report)["checks"]].count("unknown") == 4


def test_a_silent_host_that_was_not_declared_dead_leaves_its_checks_unknown():
    __, report = without("n2", "n3")
    screen = Screen(80)
    print_verification(screen.out, report.verification, verbose=False, dead=["n2"])
    assert "7 of 11 checks passed" in screen.file.getvalue()


def test_one_dead_host_of_three_is_no_second_cluster():
    __, report = without("n3")
    assert "hashes match" in shown(report)
    assert "second cluster" not in shown(report)


def test_the_steps_in_their_order_bring_every_host_back():
    world, report = without("n2", "n3")
    codes = []
    for host, options in re.findall(r"start (?:only )?(\w+), then run `fleetrecover recover(.*?)`", report.next):
        on(world, host)
        codes.append(say(world, "recover", *options.split()[1::2]).code)
    assert codes == [10, 0]


def test_the_run_that_adds_the_last_host_offers_to_delete_the_backups_of_all():
    world, __ = without("n2", "n3")
    on(world, "n2")
    assert "clean" not in shown(say(world, "recover", "n3").report)
    on(world, "n3")
    assert "fleetrecover clean --finished\n" in shown(replace(say(world, "recover").report, outcomes=()))


def test_a_repair_whose_joiner_failed_does_not_say_recovered():
    __, report = without("n3")
    failed = replace(report.outcomes[0], node="n3", error=FleetRecoverError("it exited"))
    text = shown(replace(report, remedy=Remedy.REPAIR, outcomes=(failed,)))
    assert "Not added: n3. 2 of 3 members are healthy." in text and "Recovered" not in text


@pytest.mark.parametrize(("missing", "unhealthy"), [((), ("n3",)), (("n3",), ()), (("n3",), ("n3",))])
def test_only_healthy_voters_count_as_healthy_members(missing, unhealthy):
    __, report = without("n3")
    assert report.unhealthy == ("n3",)
    assert "2 of 3 members healthy" in shown(replace(report, missing=missing, unhealthy=unhealthy))


def test_a_finished_run_never_advises_the_same_command():
    """After a restore, that would discard every write since."""
    lacking = Certificate("/n.pem", "", "", "", False, (), None, None, faults=(FileFault("/n.pem", "is missing"),))
    survey = with_node(healthy_survey(), "n3", certificates=(lacking,), **NO_STATUS)
    text = missing_hosts_advice(
        survey, survey, missing=["n3"], unable={"n3": "/n.pem is missing"}, second_cluster=()
    ).text
    assert text.endswith("reissue the certificate and key, then run `fleetrecover recover`")


def test_diagnose_tells_the_way_back_in_the_words_of_the_last_screen():
    world, report = without("n2", "n3")
    survey, options = world.survey(), RecoverOptions(dead=frozenset({"n2", "n3"}))
    found = conclude_from_diagnosis(survey, diagnose(survey, options), options=options)
    advice = decide_next_steps(survey, found.diagnosis)
    assert "start only n2" in advice.text
    assert replace(advice, facts=()) == replace(report.next_steps, facts=())
    assert [each.message for each in found.diagnosis.findings if "restart policies" in each.message] == []


@pytest.mark.parametrize(
    ("command", "is_shown"),
    [(Rerun(("recover", "--image", "etcd")), False), (Rerun(("snapshot", "restore", "x")), True)],
)
def test_above_its_prompt_recover_gives_no_advice_but_a_restore(command, is_shown):
    world = serving(3, 5)
    off(world, "n3")
    survey, options = world.survey(), RecoverOptions(dead=frozenset({"n3"}))
    diagnosis = diagnose(survey, options)
    finding = BAD_FILE.build_finding(
        "n2", path="/ssl/n2.pem", problem="is missing", advice=_("`{command}` copies them", command=command)
    )
    screen = Screen(80)
    print_plan_for_confirmation(
        screen.out,
        survey,
        replace(diagnosis, findings=(finding,)),
        make_plan(survey, diagnosis, options, run="run", started=""),
    )
    text = screen.file.getvalue()
    assert "/ssl/n2.pem" in text
    assert ("copies them" in text) == is_shown


@pytest.mark.parametrize("ready", [True, False])
def test_the_last_screen_says_that_the_api_server_is_ready_only_if_that_was_seen(ready):
    __, report = without("n3")
    check = CheckResult(
        READY, True, "on n1, n2" if ready else "run `fleetrecover verify` in a minute", unknown=not ready
    )
    text = shown(replace(report, verification=replace(report.verification, checks=(check,))))
    assert ("Kubernetes: the API server is ready on n1, n2" in text) is ready


def test_a_slow_disk_is_the_last_advice_of_a_recovery_that_has_worked():
    site = Site(Case("majority gone", 3, ((SLOW, "n1"),)))
    text = shown(say(site.world, "recover", "n2", "n3").report)
    assert text.startswith("Recovered: 1 of 3 members healthy")
    assert text.index("Next: Do not start") < text.index("2. start n3") < text.index("etcd needs flushes under")
    assert text.count("etcd needs flushes under") == 1
