"""Progress is one line for each stage, and a failure is shown at once."""

import io
import re

from fleetrecover.commands.paths import RunPaths
from fleetrecover.errors import FleetRecoverError
from fleetrecover.model import Fleet, Host
from fleetrecover.records.results import StepResult
from fleetrecover.report.console import ConsoleEvents
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.report.waits import Waits
from fleetrecover.steps import AwaitQuorum, stage

HOSTS = ("n1", "n2", "n3")


def step(host):
    return AwaitQuorum(host, RunPaths("/backup", "r1"), "/data", HOSTS)


def printed(lanes, fails=None, *, in_stage=True):
    out, waits = io.StringIO(), Waits(print)
    waits.plan = ("fence", "quorum", "finish")
    fleet = Fleet("prod", tuple(Host(name, "127.0.0.1") for name in HOSTS))
    events = ConsoleEvents(SafeConsole(file=out, width=80), fleet, waits=waits)
    if in_stage:
        events.stage_begins(stage("quorum", "Wait for a leader", lanes))
    for lane in lanes:
        for each in lane:
            error = FleetRecoverError("no space left") if each.node == fails else None
            events.step_begins(each)
            events.step_ends(each, StepResult("AwaitQuorum", each.node, 0.1, "a detail", error))
            if error:
                break
    return out.getvalue().splitlines()


def test_a_stage_is_one_numbered_line():
    [line] = printed([[step(host), step(host)] for host in HOSTS])
    assert re.fullmatch(r"\[2/3\] Wait for a leader +3/3 +\d+\.\d s", line)
    assert len(line) <= 80


def test_a_failure_is_shown_and_the_stage_counts_the_other_hosts():
    failure, line = printed([[step(host), step(host)] for host in HOSTS], fails="n2")
    assert failure.endswith("n2: wait for a leader: no space left")
    assert " 2/3 " in line


def test_a_step_outside_of_a_stage_has_its_own_line():
    [line] = printed([[step("n1")]], in_stage=False)
    assert line.endswith("n1: wait for a leader (0.1 s): a detail")
