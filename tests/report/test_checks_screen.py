"""What `check` shows at 80, 100 and 160 columns: nothing wider than the screen, and the answer first."""

import pytest

from fleetrecover.checks.table import ALL, run_all_checks
from fleetrecover.etcd.symptoms import FlushTimes
from fleetrecover.facts import Problem
from fleetrecover.report.checks import check_document, print_check_report
from tests.checks.builders import asked, observed
from tests.diagnosis.builders import healthy_survey, with_node_facts
from tests.report.builders import Screen


@pytest.mark.parametrize("width", [80, 100, 160])
def test_the_answer_and_the_failures_come_first_and_only_verbose_lists_what_passed(width: int) -> None:
    seen = with_node_facts(healthy_survey(), "n2", clock_offset=90.0)
    screen = Screen(width)
    flush_times = {node.name: FlushTimes(100, 0.002, 0.008) for node in seen.nodes}
    report = run_all_checks(observed(seen, flush_times=flush_times), asked(seen, "n1"))
    print_check_report(screen.out, report)
    screen.check()
    assert screen.lines[0].startswith("n1 may be taken down: 2 healthy voters of 3 are left")
    assert f"Cluster is healthy. 1 of {len(ALL)} checks failed." in screen.lines
    assert [line for line in screen.lines if line.startswith(("ok ", "FAIL "))] == ["FAIL clocks"]
    assert "n2's clock is 90.0 s ahead" in " ".join(screen.text.split())
    assert "Next: clocks: n2: correct it" in screen.text and "→" not in screen.text
    assert "2 notes hidden; check -v shows them." in screen.lines and "mean time of a flush" not in screen.text
    verbose = Screen(width)
    print_check_report(verbose.out, report, verbose=True)
    heads = [line for line in verbose.lines if line.startswith(("ok ", "FAIL "))]
    assert [line[5:] for line in heads] == ["clocks", *(check.title for check in ALL if check.title != "clocks")]
    assert "mean time of a flush" in verbose.text and verbose.lines[-1] == screen.lines[-1]


def test_no_check_is_ok_if_no_host_was_reachable() -> None:
    seen = healthy_survey()
    for name in ("n1", "n2", "n3"):
        seen = with_node_facts(seen, name, reachable=False, status=None, problem=Problem("unreachable", "no answer"))
    screen = Screen(160)
    print_check_report(screen.out, run_all_checks(observed(seen)))
    assert not [line for line in screen.lines if line.startswith("ok ")]
    assert f"unknown {len(ALL) - 2} checks (not checked on n1, n2, n3)" in screen.lines


def test_the_json_lists_the_hosts_that_a_check_could_not_see() -> None:
    away = {"reachable": False, "status": None, "problem": Problem("unreachable", "no answer")}
    seen = with_node_facts(healthy_survey(), "n3", **away)
    rows = {each["name"]: each for each in check_document(run_all_checks(observed(seen)))["checks"]}
    assert (rows["clock"]["ok"], rows["clock"]["unseen"]) == (True, ["n3"])
    assert rows["login"]["unseen"] == [], "it says so itself"
    for name in ("n1", "n2"):
        seen = with_node_facts(seen, name, **away)
    rows = {each["name"]: each for each in check_document(run_all_checks(observed(seen)))["checks"]}
    assert (rows["clock"]["ok"], rows["clock"]["unseen"]) == (False, ["n1", "n2", "n3"])


@pytest.mark.parametrize("whole_list", [True, False])
def test_a_check_that_skipped_a_host_is_unknown(whole_list: bool) -> None:
    seen = with_node_facts(healthy_survey(), "n3", reachable=False, problem=Problem("unreachable", "n3: no answer"))
    report, screen = run_all_checks(observed(seen)), Screen(80)
    print_check_report(screen.out, report, verbose=whole_list)
    assert not [line for line in screen.lines if line.startswith("ok ")]
    assert f"unknown {'clocks' if whole_list else '13 checks'} (not checked on n3)" in screen.lines
    assert {each["name"]: each["status"] for each in check_document(report)["checks"]}["clock"] == "unknown"


@pytest.mark.parametrize(("mean", "mark"), [(0.009, "ok"), (0.077, "slow"), (0.3, "slow")])
def test_a_disk_that_is_slower_than_etcd_needs_is_not_ok_and_fails_no_check(mean, mark) -> None:
    seen = healthy_survey()
    report = run_all_checks(observed(seen, flush_times={node.name: FlushTimes(100, mean, None) for node in seen.nodes}))
    screen = Screen(80)
    print_check_report(screen.out, report)
    assert [line for line in screen.lines if "speed of the disks" in line] == ["slow speed of the disks"] * (
        mark == "slow"
    )
    assert ("etcd needs under 10 ms" in " ".join(screen.text.split())) is (mark == "slow")
    assert report.exit_code == 0
