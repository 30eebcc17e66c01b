"""The live view: what it shows as values, and what a real terminal makes of it. The clock is a number."""

import random
import re

import pytest
from rich.cells import cell_len

from fleetrecover.report import live
from fleetrecover.report.live import render_frame
from fleetrecover.report.progress import Place
from fleetrecover.report.waits import ANSWERED, Picture, Wait, Waits
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import Fence, FenceTarget, Stage
from fleetrecover.util.text import split_words
from tests.report.screens import seen

PATHS = RunPaths("/keep", "r1")
HOSTS = ("etcd1", "etcd2", "etcd3")
FENCES = tuple((Fence(name, PATHS, "/d", (FenceTarget("c", "etcd", "x"),)),) for name in HOSTS[:2])
STAGE = Stage("fence", "Fence every node", FENCES)


OURS = set(split_words("… and more hosts, host, of them busy MB min s"))
"""Words that only a shortened view has."""


def asked(node: str, begun: float = 0.0, **more: object) -> Wait:
    return Wait(node, "", begun, asked="running machine, containers", limit=60.0, **more)  # type: ignore[arg-type]


def test_the_survey_view_shows_each_hosts_state_and_timeout() -> None:
    waits = (asked("etcd2", 8.0), asked("etcd3", connect=10.0))
    lines = render_frame(HOSTS, Picture(waits, {"etcd1": ANSWERED}), 9.0, (80, 24))
    assert lines == [
        "  etcd1  answered",
        "  etcd2  running machine, containers  1 s of at most 60 s",
        "  etcd3  no answer yet: connecting    9 s of at most 10 s",
    ]


def test_a_step_is_shown_below_its_numbered_stage() -> None:
    step = Wait("etcd1", "", 0.0, step="stop and fence etcd", limit=90.0)
    asking = asked("etcd3", 0.0)  # who is asked while steps go on is asked for their sake
    last = {"etcd3": "no response"}
    found = Picture((step, asking), last, Place(2, 2), STAGE, {"etcd2": 1})
    assert render_frame(HOSTS, found, 65.0, (80, 24)) == [
        "2 of 2: Fence every node: 1 of 2 steps done",
        "  etcd1  stop and fence etcd  1 min 5 s of at most 90 s",
        "  etcd2  done",
        "  etcd3  no response",
    ]
    waiting = Picture((step,), {}, None, STAGE, {}, frozenset({"etcd3"}))
    assert render_frame(HOSTS, waiting, 5.0, (80, 24))[2:] == [
        "  etcd2  queued: stop and fence etcd",
        "  etcd3  failed: see above",
    ]


def test_a_transfer_shows_bytes_and_time_left() -> None:
    copy = asked("etcd1", 0.0, moved=120_000_000, whole=1_200_000_000, grew_at=59.0)
    [line] = render_frame(["etcd1"], Picture((copy,), {}), 60.0, (80, 24))
    assert line == "  etcd1  running machine, …  [#         ] 120 MB of 1,200 MB, 9 min 0 s left"


@pytest.mark.parametrize(("moved", "grew_at"), [(20_000, 59.0), (120_000_000, 30.0)], ids=["not-begun", "stalled"])
def test_a_transfer_that_does_not_advance_shows_no_time_left(moved, grew_at) -> None:
    copy = asked("etcd1", 0.0, moved=moved, whole=1_200_000_000, grew_at=grew_at)
    [line] = render_frame(["etcd1"], Picture((copy,), {}), 60.0, (80, 24))
    assert line.endswith(" of 1,200 MB, 1 min 0 s")


def test_transferred_bytes_are_counted_per_thread() -> None:
    waits = Waits(print, lambda: 0.0)
    first = waits.begin("etcd1", "", asked="a")
    waits.record_bytes(5)
    waits.record_bytes(7, 70)
    waits.begin("etcd2", "", asked="b")
    waits.record_bytes(1)
    assert [(wait.moved, wait.whole) for wait in waits.copy_state().open] == [(7, 70), (1, 0)]
    waits.end(first)
    assert [wait.node for wait in waits.copy_state().open] == ["etcd2"]


@pytest.mark.slow
def test_nothing_is_ever_wider_or_higher_than_the_terminal_and_no_word_is_cut() -> None:
    dice = random.Random(7)
    for _ in range(2000):
        names = [f"{dice.choice(('n', 'etcd-', 'host.long-name.example-'))}{n}" for n in range(dice.randint(1, 40))]
        waits = []
        for name in names:
            wait = asked(name, dice.uniform(-4000, 0), moved=dice.choice((0, 0, 10**9)), whole=dice.choice((0, 10**10)))
            wait.step = dice.choice(("", "reset the copy in quarantine"))
            waits += [wait] if dice.random() < 0.7 else []
        size = (dice.randint(10, 170), dice.randint(3, 50))
        lines = render_frame(names, Picture(tuple(waits), {}, None, STAGE), 0.0, size)
        assert len(lines) <= max(size[1] - 2, 0)
        assert all(cell_len(line) < size[0] for line in lines)
        full = render_frame(names, Picture(tuple(waits), {}, None, STAGE), 0.0, (400, 400))
        known = {word for line in full for word in line.split()} | OURS
        cut = {word for line in lines for word in line.split()} - known
        assert not {word for word in cut if not re.fullmatch(r"[\d,.]+", word)}, (size, lines)


def test_of_many_hosts_those_that_are_waited_for_longest_are_shown() -> None:
    names = [f"n{number}" for number in range(30)]
    waits = tuple(asked(name, -float(number)) for number, name in enumerate(names) if number % 2)
    lines = render_frame(names, Picture(waits, {}), 0.0, (80, 12))
    assert len(lines) == 10
    assert [line.split()[0] for line in lines[:-1]] == [f"n{number}" for number in range(13, 30, 2)]
    assert lines[-1] == "  and 21 more hosts, 6 of them busy"


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(
    ("environment", "drawn"),
    [
        ({}, True),
        ({"TERM": "dumb"}, False),
        ({"CI": "true"}, False),
        ({"NO_COLOR": "1"}, False),
    ],
)
def test_an_unsuitable_terminal_gets_plain_lines(environment: dict[str, str], drawn: bool) -> None:
    told = seen(
        """
with show_live_view(waits, ["etcd1"]):
    key = waits.begin("etcd1", "no answer yet", asked="running machine", limit=60.0)
    clock.now = 5.0
    waits.report_slow_waits()
    look()
""",
        environment=environment,
    )
    assert told.code == 0
    assert told.screens[0] == (
        "\n  etcd1  running machine  5 s of at most 60 s" if drawn else "   … etcd1: no answer yet"
    )


# --- on a terminal ---

STORY = """
import warnings
from fleetrecover.report.terminal import SafeConsole
err, out = SafeConsole.for_stream(stderr=True), SafeConsole.for_stream(stderr=False)
err.print("asking 3 nodes")
with show_live_view(waits, ["etcd1", "etcd2", "etcd3"]):
    for name in ("etcd1", "etcd2", "etcd3"):
        waits.begin(name, "", asked="machine", limit=60.0)
    look()
    for number in range(30):
        err.print(f"   ✓ step {number}")
        out.print(f"answer {number}") if number % 7 == 0 else look()
    warnings.warn("a warning")
    print("said by print", file=sys.stderr)
    look()
err.print("the end")
"""


@pytest.mark.sampled(first=0)
@pytest.mark.parametrize(("columns", "rows"), [(80, 24), (100, 40), (160, 50), (24, 8), (80, 4), (15, 24)])
def test_the_scrollback_keeps_all_messages_and_none_of_the_live_view(columns: int, rows: int) -> None:
    told = seen(STORY, columns, rows)
    assert told.code == 0
    lines = told.screens[-1].splitlines()
    said = ["asking 3 nodes"]
    for number in range(30):
        said += [f"   ✓ step {number}", *([f"answer {number}"] if number % 7 == 0 else [])]
    assert lines[: len(said)] == said
    rest = "".join(lines[len(said) :])
    assert "UserWarning: a warning" in rest or columns < 40
    assert "etcd" not in rest
    assert rest.endswith("said by printthe end")
    fits = columns > live.NARROWEST and rows >= live.LOWEST
    assert ("etcd2" in told.screens[0] or "more host" in told.screens[0]) == fits


@pytest.mark.long
def test_the_live_view_pauses_during_a_prompt() -> None:
    told = seen(
        """
from fleetrecover.cli import context
context.settings.waits = waits
with show_live_view(waits, ["etcd1"]):
    waits.begin("etcd1", "", asked="machine", limit=60.0)
    look()
    print("the plan", file=sys.stderr)
    sys.stderr.write("")
    before = waits.view.answered
    def answered():
        look()  # the line still stands as it was typed
        before()
        look()
    waits.view.answered = answered
    context.require_confirmation("prod", None)
    print("\\nit goes on", file=sys.stderr)
    look()
""",
        answer=("to continue: ", "prod"),
    )
    assert told.code == 0, told.screens
    question = 'Type "prod" to continue:'
    asking, after, on = (screen.splitlines() for screen in told.screens[1:4])
    assert any(line.startswith(question) for line in asking)
    assert not any("etcd1" in line for line in asking)
    assert any(line.startswith(question) for line in after) and "etcd1" in after[-1]
    assert "it goes on" in on and "etcd1" in on[-1]


@pytest.mark.long
def test_ctrl_c_clears_the_live_view() -> None:
    told = seen(
        """
import os, signal
signal.signal(signal.SIGINT, signal.default_int_handler)
from fleetrecover.cli.interrupt import handle_ctrl_c
with handle_ctrl_c(waits) as heard:
    try:
        with show_live_view(waits, ["etcd1", "etcd2"]):
            waits.begin("etcd1", "", step="wait for a leader", run="r1", limit=90.0)
            print("begun", file=sys.stderr)
            look()
            os.kill(os.getpid(), signal.SIGINT)
            signal.pause()
    except KeyboardInterrupt:
        print(heard.build_exit_error("recover").message, file=sys.stderr)
"""
    )
    assert told.code == 0
    assert "wait for a leader" in told.screens[0]
    assert told.screens[-1].splitlines()[:3] == [
        "begun",
        "",
        "interrupted; unlocking the nodes (press Ctrl-C again to exit now)",
    ]
    assert told.screens[-1].count("etcd2") == 0


@pytest.mark.long
def test_the_live_view_follows_step_events() -> None:
    told = seen(
        """
from fleetrecover.model import Fleet, Host
from fleetrecover.records.results import StepResult
from fleetrecover.report.console import ConsoleEvents
from fleetrecover.report.terminal import SafeConsole
fleet = Fleet("c", (Host("etcd1", "192.0.2.1"), Host("etcd2", "192.0.2.2")))
events = ConsoleEvents(SafeConsole.for_stream(stderr=True), fleet, verbose=True, waits=waits)
steps = [Fence(host.name, PATHS, "/d", (FenceTarget("c", "etcd", "x"),)) for host in fleet.hosts]
with show_live_view(waits, ["etcd1", "etcd2"]):
    events.stage_begins(build_stage("fence", "Fence every node", [[step] for step in steps]))
    for step in steps:
        events.step_begins(step)
    events.step_ends(steps[0], StepResult("Fence", "etcd1", 2.5, "x"))
    look()
    events.step_ends(steps[1], StepResult("Fence", "etcd2", 2.5, "x"))
"""
    )
    assert told.screens[0].splitlines() == [
        "Fence every node",
        "   … etcd1: stop and fence etcd, at most 90 s",
        "   … etcd2: stop and fence etcd, at most 90 s",
        "   ✓ etcd1: stop and fence etcd (2.5 s): x",
        "",
        "Fence every node: 1 of 2 steps done",
        "  etcd1  done",
        "  etcd2  stop and fence etcd  0 s of at most 90 s",
    ]
    assert told.screens[1].splitlines()[4:] == ["   ✓ etcd2: stop and fence etcd (2.5 s): x"]
