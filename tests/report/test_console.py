"""What the terminal shows at 80, 100 and 160 columns: no word broken, five nodes on a screen, one name for each step."""

import io
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.cluster.options import Remedy
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.merging import merge_similar_findings
from fleetrecover.diagnosis.verification import CheckResult, Verification
from fleetrecover.language import _
from fleetrecover.next_steps import as_advice
from fleetrecover.records.journal import PastRun
from fleetrecover.records.results import RecoveryReport, StepResult
from fleetrecover.report import console, diagnosis as judging, runs, timeline
from fleetrecover.report.tables import Column, Row, choose_columns_to_fit, print_table, print_wrapped, wrap_words
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.steps.labels import list_step_classes
from tests.report.builders import RUN, Screen, fleet

ALSO_WORDS = ("Fence", "Join", "Promote", "Adopt")
CLASS_NAMES = re.compile(rf"\b({'|'.join(k.__name__ for k in list_step_classes() if k.__name__ not in ALSO_WORDS)})\b")


# --- tables ---

COLUMNS = (Column("node"), Column("state", 1), Column("log", 2), Column("data", 3, droppable=True))
ROWS = [Row(("etcd1", "running, restart always", "4, 66 (65)", "12 MB, 30.0 GB free")), Row(("etcd22", "none", "", ""))]


def table(width: int, rows: Sequence[Row] = ROWS) -> list[str]:
    screen = Screen(width)
    print_table(screen.out, COLUMNS, rows)
    return screen.lines


def test_a_table_that_fits_is_one_line_a_row() -> None:
    assert table(80) == [
        "node    state                    log         data",
        "etcd1   running, restart always  4, 66 (65)  12 MB, 30.0 GB free",
        "etcd22  none",
    ]


def test_columns_that_do_not_fit_are_dropped_or_moved_below() -> None:
    assert table(60)[1] == "etcd1   running, restart always  4, 66 (65)"
    assert table(40) == [
        "node    state",
        "etcd1   running, restart always",
        "    log 4, 66 (65)",
        "etcd22  none",
    ]
    assert table(20)[:2] == ["node", "etcd1"]


def test_columns_without_anything_are_left_out() -> None:
    assert choose_columns_to_fit(COLUMNS, [Row(("etcd1", "", "4", ""))], 80) == ([0, 2], [])


def test_markup_and_escapes_from_a_node_are_printed_literally() -> None:
    [_, line] = table(80, [Row(("etcd1", "[bold]x[/]\x1b[2J", "", ""))])
    assert line == "etcd1  [bold]x[/]\\x1b[2J"


def test_prose_is_wrapped_between_words_on_a_terminal_and_nowhere_else() -> None:
    text = "copy /etc/kubernetes/ssl/kube-ca.pem from etcd3, then run this again"
    assert wrap_words(text, 30, "  → ", "    ") == [
        "  → copy",
        "    /etc/kubernetes/ssl/kube-ca.pem",
        "    from etcd3, then run this",
        "    again",
    ]
    assert wrap_words("then type `fleetrecover undo r1` here", 30, "", "  ") == [
        "then type",
        "  `fleetrecover undo r1` here",
    ]
    plain = Screen(40, terminal=False)
    print_wrapped(plain.out, text, first="  → ")
    assert plain.lines == [f"  → {text}"]


# --- what is shown of a fleet ---


@pytest.mark.sampled(first=6)
@pytest.mark.parametrize("width", [80, 100, 160])
@pytest.mark.parametrize("nodes", [3, 5, 7])
def test_nothing_is_wider_than_the_screen(nodes: int, width: int) -> None:
    survey, judged, plan = fleet(nodes)
    screen = Screen(width)
    console.print_survey(screen.out, survey)
    judging.print_diagnosis(screen.out, survey, judged)
    judging.print_plan_for_confirmation(screen.out, survey, judged, plan)
    console.print_stages(screen.out, plan.stages)
    screen.check()
    assert not CLASS_NAMES.search(screen.text)


@pytest.mark.parametrize(("nodes", "width", "height"), [(3, 80, 24), (5, 100, 40)])
def test_a_diagnosis_fits_the_screen(nodes: int, width: int, height: int) -> None:
    survey, judged, _ = fleet(nodes)
    screen = Screen(width)
    judging.print_diagnosis(screen.out, survey, judged)
    screen.check()
    assert len(screen.lines) < height, screen.text


def test_the_diagnosis_table_has_the_expected_rows_at_80_columns() -> None:
    survey, judged, _ = fleet(3)
    screen = Screen(80)
    judging.print_diagnosis(screen.out, survey, judged)
    table = next(at for at, line in enumerate(screen.lines) if line.startswith("NODE"))
    assert screen.lines[0].startswith("Cluster fake: quorum-lost (")
    assert [re.split(r"  +", line) for line in screen.lines[table : table + 4]] == [
        ["NODE", "ETCD", "DATA", "TERM", "INDEX", "REVISION"],
        ["n1", "exited", "unknown", "2", "1003", "-"],
        ["n2", "exited", "unknown", "2", "1003", "-"],
        ["n3", "unreachable", "-", "-", "-", "-"],
    ]


def test_no_survivor_is_named_if_nothing_is_reset() -> None:
    survey, judged, _ = fleet(3)
    assert judged.remedy is Remedy.START
    screen = Screen(100)
    judging.print_diagnosis(screen.out, survey, judged)
    assert "Survivor" not in screen.text and "Latest WAL: n1" in screen.text
    reset = Screen(100)
    judging.print_diagnosis(reset.out, *fleet(5)[:2])
    assert "Survivor:   n1" in reset.text


def test_advice_shared_by_several_findings_is_printed_once() -> None:
    screen = Screen(160)
    judging.print_diagnosis(screen.out, *fleet(5)[:2], verbose=True)
    assert screen.text.count("if a missing member's disk") == 1
    assert screen.text.count("warning The time of any lost writes is unknown") == 1


def test_the_outline_names_each_node_once() -> None:
    *_, plan = fleet(5)
    screen = Screen(160)
    console.print_stages(screen.out, plan.stages)
    for line in screen.lines:
        for group in re.findall(r"(?:n\d, )+n\d:", line):
            names = group.rstrip(":").split(", ")
            assert len(names) == len(set(names)), line


def test_plan_and_progress_use_the_same_step_names() -> None:
    survey, judged, plan = fleet(5)
    screen = Screen(160, terminal=False)
    console.print_plan(screen.out, survey, judged, plan, commands=False)
    told = io.StringIO()
    events = console.ConsoleEvents(SafeConsole(file=told, width=160), survey.fleet, verbose=True)
    for step in plan.steps:
        events.step_begins(step)
        events.step_ends(step, StepResult(step.code, step.node, 0.1))
        name = step.words
        assert f". {step.node}: {name}" in screen.text
        assert f"✓ {step.node}: {name} (0.1 s)" in told.getvalue()
    assert not CLASS_NAMES.search(told.getvalue())


# --- checks, reports, runs ---


def verification(*bad: str) -> Verification:
    names = ("members", "healthy", "one cluster", "same content", "revision", "no alarm", "no force flag")
    more = ("restart policies", "no second container", "no returned member")
    return Verification(
        tuple(CheckResult(n, n not in bad, "what was found") for n in (*names, *more)), ("n1",), 5, hash_equal=True
    )


def test_every_failed_check_says_what_to_type_and_no_advice_is_repeated() -> None:
    names = [check.name for check in verification().checks]
    for name in names:
        screen = Screen(100)
        console.print_verification_checks(screen.out, verification(name))
        screen.check()
        at = next(n for n, line in enumerate(screen.lines) if line.startswith(f"   FAIL {name:19} "))
        assert "→" in screen.lines[at + 1], name
    screen = Screen(100)
    console.print_verification_checks(screen.out, verification(*names, "something new"))
    screen.check()
    advice = [line for line in screen.lines if "→" in line]
    assert len(advice) == len(set(advice))
    good = Screen(100)
    console.print_verification_checks(good.out, verification())
    assert "→" not in good.text and good.text.count("     ok ") == len(names)


def report(*steps: str) -> RecoveryReport:
    outcomes = tuple(StepResult(step, "n1", 0.1) for step in steps)
    return RecoveryReport(
        RUN,
        "recovered",
        Remedy.START,
        None,
        5,
        5,
        verification(),
        outcomes=outcomes,
        seconds_to_writable=1.0,
        seconds_to_whole=2.0,
    )


def test_clean_is_suggested_only_if_there_are_backups() -> None:
    started, reset = Screen(100), Screen(100)
    console.print_recovery_report(started.out, report("OpenRun", "StartOriginal", "AwaitQuorum"))
    console.print_recovery_report(reset.out, report("OpenRun", "Fence"))
    assert "clean" not in started.text
    assert "Delete backups:  fleetrecover clean --finished\n" in reset.text


def past(run: str, **more: object) -> PastRun:
    values: dict[str, object] = {
        "cluster": "prod",
        "command": "recover",
        "started": "2026-01-02T12:00:00.123Z",
        "ended": "2026-01-02T12:01:00.123Z",
        "outcome": "recovered",
        "survivor": "etcd1",
        "path": Path("x"),
    }
    return PastRun(run=run, result=(values | more)["outcome"], **(values | more))  # type: ignore[arg-type]


@pytest.mark.parametrize("width", [80, 100, 160])
def test_runs_show_the_whole_id(width: int) -> None:
    screen = Screen(width)
    rows = [past(RUN), past("r20260102T130000Z-cd34", command="fab keep-data", outcome="step done", survivor=None)]
    runs.print_runs(screen.out, [*rows, past("r20260103T130000Z-ef56", outcome=None, ended=None, members=None)])
    screen.check()
    for run in (RUN, "r20260102T130000Z-cd34", "r20260103T130000Z-ef56"):
        assert any(line.startswith(run + " ") for line in screen.lines)
    assert "  unfinished" in screen.text and "one step done, unfinished" in screen.text


@pytest.mark.parametrize(
    ("members", "word"), [((1, 3), "recovered (1 of 3)"), ((3, 3), "recovered"), (None, "recovered")]
)
def test_a_run_that_left_members_out_says_so(members: tuple[int, int] | None, word: str) -> None:
    assert runs.format_run_outcome(past(RUN, members=members)) == word


def test_the_run_report_uses_readable_step_names() -> None:
    events: list[dict[str, object]] = [
        {"event": "begin", "at": "2026", "command": "recover"},
        {"event": "intent", "step": "StopNeighbours", "node": "n1"},
        {"event": "result", "step": "StopNeighbours", "node": "n1", "seconds": 1.0, "detail": "x"},
    ]
    screen = Screen(100)
    console.print_run_timeline(screen.out, timeline.build_timeline(RUN, "prod", events))
    assert "n1: stop etcd's dependents (1.0 s): x" in screen.text
    assert "StopNeighbours" not in screen.text


def test_a_healthy_cluster_without_any_finding_is_shown() -> None:
    survey, judged = fleet(3)[:2]
    screen = Screen(100)
    judging.print_diagnosis(screen.out, survey, replace(judged, findings=()))
    assert judged.verdict.value in screen.text


def found(node: str | None, message: str, advice: str = "") -> Finding:
    return Finding(Severity.ERROR, node, "x", message, as_advice(advice))


def test_findings_that_differ_only_by_node_are_merged() -> None:
    same = [found(n, _("{node}: no answer", node=n), _("log in to {node}", node=n)) for n in ("n1", "n2", "n10")]
    assert [(f.message, f.advice) for f in merge_similar_findings(same)] == [
        ("n1, n2, n10: no answer", "log in to n1, n2, n10")
    ]
    others = [found("n1", "n1 has no container"), found("n2", "n2 has no container"), found("n1", "n1: no n10 there")]
    assert merge_similar_findings(others) == others
    assert [
        f.advice for f in merge_similar_findings([found("n1", "n1: off"), found("n1", "n1: off", "switch it on")])
    ] == ["switch it on"]


def test_a_line_that_ctrl_c_interrupts_is_not_printed_again() -> None:
    class Interrupted(io.StringIO):
        presses = 1

        def flush(self) -> None:
            if self.presses:
                self.presses -= 1
                raise KeyboardInterrupt

    console = SafeConsole(file=Interrupted())
    with pytest.raises(KeyboardInterrupt):
        console.print("querying 3 nodes")
    console.print("interrupted")
    assert console.file.getvalue() == "querying 3 nodes\ninterrupted\n"
