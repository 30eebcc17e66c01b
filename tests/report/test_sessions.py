"""Both reports say who ran what, which hosts were declared dead, and what the diagnosis saw."""

import getpass
import socket

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.flows.session import open_run_journal
from fleetrecover.records.documents import checks_document, diagnosis_document
from fleetrecover.records.journal import read_events
from fleetrecover.report.console import print_verification
from fleetrecover.report.html import render_html
from fleetrecover.report.markdown import render_markdown
from fleetrecover.report.support import build_support_files
from fleetrecover.report.timeline import build_timeline
from tests.flows.builders import survey_with_private_names
from tests.report.builders import KILLED, Screen, begin, event

BOTH = pytest.mark.parametrize("render", [render_html, render_markdown])
CHECKS = (
    CheckResult("members", True, "n1"),
    CheckResult("no force flag", True, "not set on n1", unknown=True, unseen=("n2", "n3")),
)
VERIFICATION = Verification(CHECKS, ("n1",), 41, None)


@pytest.fixture
def journal(tmp_path, monkeypatch):
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    monkeypatch.setenv("SUDO_USER", "margarete")
    monkeypatch.setattr(socket, "gethostname", lambda: "bastion7")
    survey = survey_with_private_names()
    fields = {"dead": ["n2", "n3"], "diagnosis": diagnosis_document(survey, diagnose(survey, RecoverOptions()))}
    with open_run_journal("prod", "r1", "recover", fields) as opened:
        opened.write("end", outcome="recovered", report={"checks": checks_document(VERIFICATION)})
    return opened.path


@BOTH
def test_a_report_has_the_operator_the_dead_hosts_and_the_state_before(render, journal) -> None:
    events = read_events(journal)
    text = render(build_timeline("r1", "prod", events))
    diagnosis = events[0]["diagnosis"]
    expected = ["margarete@bastion7", "fleetrecover recover", "declared dead", "n2, n3", diagnosis["verdict"]]
    expected += ["State before the first change", *(node["name"] for node in diagnosis["nodes"])]
    assert [words for words in expected if words not in text] == []


def test_without_sudo_the_operator_is_the_login(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("FLEETRECOVER_STATE", str(tmp_path))
    monkeypatch.delenv("SUDO_USER", raising=False)
    with open_run_journal("prod", "r1", "undo", {}) as opened:
        assert read_events(opened.path)[0]["operator"] == f"{getpass.getuser()}@{socket.gethostname()}"


def test_a_support_archive_does_not_name_the_operator(journal) -> None:
    text = "".join(build_support_files(journal).values())
    assert "margarete" not in text and "bastion7" not in text


@BOTH
def test_a_journal_without_an_operator_is_reported_without_one(render) -> None:
    text = render(build_timeline("r1", "prod", KILLED))
    assert "declared dead" in text and "operator" not in text


@BOTH
@pytest.mark.parametrize("is_in_report", [True, False], ids=["recover", "restore-or-undo"])
def test_the_screen_and_the_report_count_the_same_checks(render, is_in_report) -> None:
    screen = Screen(80)
    print_verification(screen.out, VERIFICATION, verbose=False, dead=("n2", "n3"))
    assert screen.lines == ["Verify: 1 of 2 checks passed, 1 unknown. Declared dead: n2, n3"]
    checks = {"checks": checks_document(VERIFICATION)}
    end = event("end", report=checks) if is_in_report else event("end", **checks)
    assert "1 of 2 checks passed, 1 unknown" in render(build_timeline("r1", "prod", [begin(), end]))


@BOTH
def test_the_diagnosis_before_a_restore_does_not_speak_for_its_result(render, journal) -> None:
    """The data comes from the snapshot, whichever member a recovery would have chosen."""
    diagnosis = read_events(journal)[0]["diagnosis"] | {"verdict": "quorum-lost", "survivor": {"name": "chosen"}}
    events = [begin(snapshot="nightly", survivor=None, diagnosis=diagnosis), event("end", seconds_to_writable=9)]
    text = render(build_timeline("r1", "prod", events))
    assert "quorum-lost" in text and "chosen" not in text and "does not show it writable" not in text
