"""Progress is one line for each stage, and a failure is shown at once."""

import io
import re

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.errors import FleetRecoverError
from fleetrecover.model import Fleet, Host
from fleetrecover.planning.recovery.planner import make_plan
from fleetrecover.records.results import StepResult
from fleetrecover.report.console import ConsoleEvents
from fleetrecover.report.progress import Place, StageProgress
from fleetrecover.report.terminal import SafeConsole
from fleetrecover.report.waits import Waits
from fleetrecover.shell.paths import RunPaths
from fleetrecover.steps import AwaitQuorum, RemoveMember, build_stage
from tests.fakes.nodes import FakeFleet

HOSTS = ("n1", "n2", "n3")


def step(host):
    return AwaitQuorum(host, RunPaths("/backup", "r1"), "/data", HOSTS)


def printed(lanes, fails=None, *, in_stage=True):
    out, waits = io.StringIO(), Waits(print)
    waits.plan = ("fence", "quorum", "finish")
    fleet = Fleet("prod", tuple(Host(name, "127.0.0.1") for name in HOSTS))
    events = ConsoleEvents(SafeConsole(file=out, width=80), fleet, waits=waits)
    if in_stage:
        events.stage_begins(build_stage("quorum", "Wait for a leader", lanes))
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
    assert re.fullmatch(r"\[2/2\] Wait for a leader +3/3 +\d+\.\d s", line)
    assert len(line) <= 80


def test_a_failure_is_shown_and_the_stage_counts_the_other_hosts():
    failure, line = printed([[step(host), step(host)] for host in HOSTS], fails="n2")
    assert failure.endswith("n2: wait for a leader: no space left")
    assert " 2/3 " in line


def test_a_step_outside_of_a_stage_has_its_own_line():
    [line] = printed([[step("n1")]], in_stage=False)
    assert line.endswith("n1: wait for a leader (0.1 s): a detail")


def stage_lines(fails_in=None):
    """Run one step in each stage of the end of a reseed, on n1 first and then on the other hosts."""
    hosts = {"adopt-first": HOSTS[:1], "adopt": HOSTS[1:], "start": HOSTS, "finish": HOSTS}
    out, waits = io.StringIO(), Waits(print)
    waits.plan = tuple(hosts)
    fleet = Fleet("prod", tuple(Host(name, "127.0.0.1") for name in HOSTS))
    events = ConsoleEvents(SafeConsole(file=out, width=80), fleet, waits=waits)
    for name, nodes in hosts.items():
        steps = [step(node) for node in nodes]
        events.stage_begins(build_stage(name, f"Title of {name}", [[each] for each in steps]))
        for each in steps:
            error = FleetRecoverError("no space left") if (name, each.node) == (fails_in, "n3") else None
            events.step_begins(each)
            events.step_ends(each, StepResult("AwaitQuorum", each.node, 0.1, "", error))
    return [re.sub(r" +\d+\.\d s$", "", " ".join(line.split())) for line in out.getvalue().splitlines()]


def test_related_stages_share_a_line_and_the_closing_stage_has_none():
    assert stage_lines() == ["[1/1] Install data and start etcd 3/3"]


def test_a_stage_that_fails_always_has_its_own_line():
    failure = "✗ n3: wait for a leader: no space left"
    assert stage_lines("adopt") == [failure, "[1/1] Title of adopt 2/3", "[1/1] Title of start 3/3"]
    assert stage_lines("finish")[1:] == [failure, "Title of finish 2/3"]


def test_the_line_of_a_removal_leaves_its_reason_to_the_plan():
    why = "its database is damaged: /var/lib/etcd/member/snap/db at offset 0: not a meta page of bbolt"
    removal = RemoveMember(
        "n1", RunPaths("/backup", "r1"), "/data", leader="n1", member_id=3, member_name="n3", why=why
    )
    progress = StageProgress(build_stage("remove-n3", f"Remove n3: {why}", [[removal]]), ("remove-n3",), Place(1, 1))
    assert re.match(r"\[1/1\] Remove n3 +1/1", progress.format_line())


@pytest.mark.parametrize(
    ("plan", "run", "numbers"),
    [
        ("stop raise neighbours", "stop fence bump seed quorum neighbours", "1/3 2.1/3 2.2/3 2.3/3 3/3"),
        ("start quorum repair finish", "start quorum open remove-n2 finish", "1/3 2/3 3.1/3 3.2/3"),
        ("hold quorum repair", "hold quorum hold remove-n2 units", "1/3 2/3 3.1/3 3.2/3 3.3/3"),
        ("fence start quorum repair", "fence stop-n3 start quorum join-n2", "1/4 1.1/4 2/4 3/4 4.1/4"),
        ("start quorum", "start quorum remove-n2 start", "1/2 2/2 2.1/2 2.2/2"),
    ],
    ids=["an undo's raise", "a repair", "a repeated name", "a failure before the repair", "an unforeseen repair"],
)
def test_a_stage_that_is_planned_during_the_run_is_numbered_as_a_part(plan, run, numbers):
    waits, progress, lines = Waits(print), None, []
    waits.begin_plan(tuple(plan.split()))
    for name in run.split():
        stage = build_stage(name, "Title", [[step("n1")]])
        waits.stage_begins(stage)
        progress = StageProgress(stage, waits.plan, waits.place, progress)
        lines += [progress.format_line()] if progress.has_line else []
    assert [line.split()[0].strip("[]") for line in lines] == numbers.split()
    assert len({line.index(" 1/1") for line in lines}) == 1


@pytest.mark.parametrize("verbose", [False, True])
def test_the_steps_of_fab_fence_take_one_line_each_unless_verbose(verbose):
    survey = FakeFleet.broken(3, wiped=2).survey()
    plan = make_plan(survey, diagnose(survey, RecoverOptions()), RecoverOptions(), run="r1", started="", tool="")
    steps = [each for each in plan.steps if each.code in ("OpenRun", "Fence")]
    out = io.StringIO()
    events = ConsoleEvents(SafeConsole(file=out, width=80), survey.fleet, verbose=verbose)
    for each in steps:
        events.step_ends(each, StepResult(each.code, each.node, 0.1, "etcd.fleetrecover-r20260101T000000Z-0001"))
    assert len(steps) == 6
    assert out.getvalue().count("r20260101T000000Z") == (6 if verbose else 0)
