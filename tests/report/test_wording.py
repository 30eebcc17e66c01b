"""Wording of reports: suggested commands keep the options given, plurals are right, nothing is said twice."""

from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions, Remedy
from fleetrecover.diagnosis.diagnose import diagnose
from fleetrecover.diagnosis.finding import Finding, Severity
from fleetrecover.diagnosis.result import Verdict
from fleetrecover.endings.next import decide_next_steps
from fleetrecover.errors import InputError
from fleetrecover.facts import RunDir, RunManifest, Survey
from fleetrecover.next_steps import as_advice
from fleetrecover.report.console import print_nothing_to_do
from fleetrecover.report.diagnosis import describe_survivor_choice, print_diagnosis
from fleetrecover.report.ending import print_finding
from fleetrecover.runtime.containers import Containers
from fleetrecover.steps import AwaitQuorum
from fleetrecover.survivor.choice import Choice, ProofKind
from fleetrecover.util.run_names import LAST, match_run_id
from tests.fakes.nodes import FakeFleet
from tests.fakes.restore import broken as restoring
from tests.report.builders import Screen


def next_of(survey: Survey, wish: RecoverOptions) -> str:
    return decide_next_steps(survey, diagnose(survey, wish)).text


def test_the_suggested_command_repeats_the_options_already_given() -> None:
    """Typed without it, it is refused, or another one survives."""
    lost = FakeFleet.broken(3, wiped=1, dead=1).survey()
    assert next_of(lost, RecoverOptions(frozenset({"n3"}))).startswith("`fleetrecover recover --dead n3` will")
    assert "`fleetrecover recover --dead n3`" in str(diagnose(lost, RecoverOptions()).cause)
    shorter = FakeFleet.broken(3, wiped=1).survey()
    assert "`fleetrecover recover --survivor n2` will recover the cluster from n2" in next_of(
        shorter, RecoverOptions(survivor="n2")
    )
    assert "`fleetrecover recover` will start" in next_of(shorter, RecoverOptions())


def test_a_hint_keeps_the_hosts_already_declared_dead() -> None:
    """The one who is told to declare n4 dead, too, must not take n5's word back by that."""
    survey = FakeFleet.broken(5, wiped=1, dead=2).survey()
    cause = diagnose(survey, RecoverOptions(frozenset({"n5"}))).cause
    assert cause is not None and "`fleetrecover recover --dead n5 --dead n4`" in cause.advice


OPEN = {"switch": "undetermined", "start": "undetermined", "kubernetes": "degraded"}


@pytest.mark.parametrize("stage", OPEN)
def test_an_open_restore_blocks_recover_and_advises_repeating_the_restore(stage: str) -> None:
    """`recover` would close the run, and what lived by etcd would stay stopped for good."""
    fleet = restoring(3, 1, 0, 0)
    for part in fleet.plan(()).stages:
        if part.name == stage:
            break
        fleet.do(part.steps)
    told = diagnose(fleet.survey(), RecoverOptions())
    assert (told.remedy, told.verdict.value) == (Remedy.BLOCKED, OPEN[stage])
    assert told.cause is not None and "the same `fleetrecover snapshot restore` again" in told.cause.advice
    assert "`fleetrecover recover`" not in " ".join(finding.advice for finding in told.findings)
    if stage == "kubernetes":
        assert "snapshot restore" in next_of(fleet.survey(), RecoverOptions())


def test_a_run_that_is_being_undone_is_not_offered_to_be_cleaned() -> None:
    survey = FakeFleet.broken(3).survey()
    manifest = RunManifest("r1", "fake", "n1", "2026-01-01T00:00:00Z", "reset")
    kept = RunDir("r1", "/var/lib/etcd.fleetrecover/r1", manifest, finished=True, bytes=10**6)

    def codes(*run_dirs: RunDir) -> set[str]:
        nodes = tuple(replace(node, run_dirs=(keep,)) for node, keep in zip(survey.nodes, run_dirs, strict=True))
        return {finding.code for finding in diagnose(replace(survey, nodes=nodes), RecoverOptions()).findings}

    assert "kept-data" in codes(kept, kept, kept)
    assert "kept-data" not in codes(replace(kept, undoing=True, finished=False), kept, kept)


@pytest.mark.parametrize(
    ("read", "needed", "missing", "said"),
    [
        (
            1,
            2,
            ("n2", "n3"),
            "1 of the 2 WALs needed could be read. Writes that only n2, n3 held, if there are any, are lost with them.",
        ),
        (2, 3, ("n3",), "Writes that only n3 held, if there are any, are lost with it."),
        (1, 1, (), "enough WALs were readable (1), but their contents do not prove it."),
        (2, 1, (), "enough WALs were readable (1)"),
    ],
)
def test_an_unproven_choice_gives_its_reason(read: int, needed: int, missing: tuple[str, ...], said: str) -> None:
    choice = Choice("n1", "it is", ProofKind.BEST, needed, read, 3, missing, ("n1",))
    assert said in describe_survivor_choice(choice, Remedy.RESET)[1]


def test_a_resumed_runs_choice_does_not_mention_wals() -> None:
    """A run that goes on has chosen before, and reads none."""
    choice = Choice("n1", "chosen by run r1", ProofKind.BEST, 0, 0, 0, (), ("n1",))
    assert describe_survivor_choice(choice, Remedy.RESET) == ["Survivor: n1: chosen by run r1."]


def test_the_quorum_step_uses_singular_and_plural_correctly() -> None:
    one, two = (AwaitQuorum("n1", None, "", nodes) for nodes in (("n1",), ("n1", "n2")))  # type: ignore[arg-type]
    assert "until n1 has elected" in one.explain(Containers()).title
    assert "until n1, n2 have elected" in two.explain(Containers()).title


def test_a_blocking_finding_is_printed_once() -> None:
    survey = FakeFleet.broken(3).survey()
    told = diagnose(survey, RecoverOptions())
    same = [
        Finding(Severity.ERROR, node, "x", "n1: a pod", as_advice("stop the kubelet" if not node else ""))
        for node in ("n1", None)
    ]
    screen = Screen(100)
    print_diagnosis(screen.out, survey, replace(told, findings=tuple(same)))
    assert screen.text.count("a pod") == 1 and screen.text.count("stop the kubelet") == 1


def test_a_node_is_named_once() -> None:
    screen = Screen(100)
    print_finding(screen.out, Finding(Severity.WARNING, "n3", "x", "member n3 is not healthy"))
    print_finding(screen.out, Finding(Severity.WARNING, "n3", "x", "certificate /a is over"))
    print_finding(screen.out, Finding(Severity.WARNING, "n3", "x", "member n33 is not healthy"))
    assert [line.split(maxsplit=1)[1] for line in screen.lines] == [
        "member n3 is not healthy",
        "n3: certificate /a is over",
        "n3: member n33 is not healthy",
    ]


def test_nothing_to_do_on_a_degraded_cluster_names_the_required_action() -> None:
    survey = FakeFleet.broken(3).survey()
    told = replace(diagnose(survey, RecoverOptions()), remedy=Remedy.NONE, verdict=Verdict.DEGRADED, why="n3 is away")
    waits = Finding(Severity.WARNING, "n3", "member-unhealthy", "n3 is away", as_advice("bring n3 back"), waits=True)
    screen = Screen(100)
    print_nothing_to_do(screen.out, survey, replace(told, findings=(waits,)))
    assert screen.lines == [
        "Nothing to do: n3 is away.",
        "",
        "Next: bring n3 back",
    ]
    well = Screen(100)
    print_nothing_to_do(well.out, survey, replace(told, verdict=Verdict.HEALTHY))
    assert well.lines == ["Nothing to do: n3 is away."]


def test_the_last_option_without_runs_is_an_input_error() -> None:
    with pytest.raises(InputError, match=r"^--last: there is no run on any node$"):
        match_run_id(LAST, (), where="on any node")
