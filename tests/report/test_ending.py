"""An ending has its cause first and `Next` last. Each command there follows a whole clause, on a line of its own."""

from pathlib import Path

import pytest

from fleetrecover.endings.triage import Ending
from fleetrecover.language import FabTask, Local, Ours, _, set_language
from fleetrecover.language.message import format_numbered_steps, join_paragraphs
from fleetrecover.next_steps import Advice, NextStep, as_advice
from fleetrecover.report.ending import print_ending
from tests.report.builders import Screen

LONG = "ssh 10.0.0.1 \"docker stop -t 30 etcd && mv /var/lib/etcd/member /var/lib/etcd/member.copy && echo 'a  b'\""
TASKS = {name: FabTask((name,)) for name in ("fence", "reset", "join", "plan")} | {"undo": FabTask(("undo", "r1"))}


def lines_of(advice, *, terminal=True, width=80):
    screen = Screen(width, terminal=terminal)
    print_ending(screen.out, Ending(cause="it failed", advice=as_advice(advice)))
    assert screen.lines[:2] == ["it failed", ""]
    return screen.lines[2:]


@pytest.mark.parametrize("terminal", [True, False])
@pytest.mark.parametrize(
    ("advice", "lines"),
    [
        (_("if powered off: `{fence}`", **TASKS), ["Next: if powered off:", "    fab fence"]),
        (
            _("`{fence}` stops etcd. Then wait", **TASKS),
            ["Next: this command stops etcd:", "    fab fence", "  Then wait"],
        ),
        (_("wait. `{join}` adds it", **TASKS), ["Next: wait. This command adds it:", "    fab join"]),
        (_("run `{fence}` and `{reset}`", **TASKS), ["Next: run:", "    fab fence", "  and:", "    fab reset"]),
        (_("`{fence}`, `{reset}`, then wait", **TASKS), ["Next:", "    fab fence", "    fab reset", "  then wait"]),
        (_("Or roll back: `{undo}` (it is safe)", **TASKS), ["Next: Or roll back (it is safe):", "    fab undo r1"]),
        (_("rebuild it (steps: `{plan}`).", **TASKS), ["Next: rebuild it (steps):", "    fab plan"]),
        (_("On each:\n  n1: run `{join}`", **TASKS), ["Next: On each:", "    n1: run:", "      fab join"]),
        (_("make a new plan: {plan}", plan=Ours(("plan",))), ["Next: make a new plan:", "    fleetrecover plan"]),
        ("set `sudo = true`; `recover` asks", ["Next: set `sudo = true`; `recover` asks"]),
        (_("the same `{snapshot_restore}` again"), ["Next: the same `fleetrecover snapshot restore` again"]),
        (join_paragraphs(["Wait.", format_numbered_steps("", ["a", "b"])]), ["Next: Wait.", "  1. a", "  2. b"]),
        (
            format_numbered_steps("", ["start n2", _("run `{up}`", up=Local("rke up"))]),
            ["Next:", "  1. start n2", "  2. run:", "       rke up"],
        ),
    ],
)
def test_a_terminal_and_a_pipe_get_the_same_lines(advice, lines, terminal):
    assert lines_of(advice, terminal=terminal) == lines


@pytest.mark.parametrize("width", [20, 44, 80])
def test_a_command_is_never_wrapped(width):
    assert f"    {LONG}" in lines_of(_("move the copy away: `{move}`", move=Local(LONG)), width=width)


def test_a_command_that_needs_an_argument_stays_in_its_sentence_with_an_inventory_too():
    screen = Screen(200)
    screen.out.inventory = Path("a.toml")
    advice = as_advice(_("`{verify}`, or `{undo}` first", undo=Ours(("undo",))))
    print_ending(screen.out, Ending(cause="", advice=advice))
    assert screen.lines[2:] == [
        "    fleetrecover verify --inventory a.toml",
        "  or `fleetrecover undo --inventory a.toml` first",
    ]


def test_facts_come_before_next_wherever_the_advice_has_them():
    screen = Screen(80)
    print_ending(screen.out, Ending(cause="done", advice=as_advice("start n2", Advice(facts=("n1 has a snapshot.",)))))
    assert screen.lines == ["done", "n1 has a snapshot.", "", "Next: start n2"]


def test_several_steps_are_numbered():
    screen = Screen(80)
    print_ending(screen.out, Ending(cause="down", advice=as_advice(_("run `{fence}`", **TASKS), "wait")))
    assert screen.lines[2:] == ["Next:", "  1. run:", "       fab fence", "  2. wait"]


def test_warnings_stand_before_the_steps_and_what_can_wait_after_them():
    later = as_advice("Move the data.").postponed()
    alternative = NextStep("Or wait.", is_alternative=True)
    advice = later + as_advice("start n2", alternative, "start n3") + Advice(warnings=("Do not start both.",))
    assert lines_of(advice) == [
        "Next: Do not start both.",
        "  1. start n2.",
        "     Or wait.",
        "  2. start n3",
        "  Move the data.",
    ]


def test_chinese_has_the_same_layout():
    advice = _("`{recover}` repairs it, with no reset")
    set_language("zh")
    try:
        [clause, command] = lines_of(advice)
    finally:
        set_language("en")
    assert clause.startswith("下一步：此命令") and clause.endswith("：") and command == "    fleetrecover recover"
