"""What a command says before it asks, and what it suggests next, is what will happen."""

import re
from dataclasses import replace

import pytest

from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.errors import Refused
from fleetrecover.facts import RunDir, RunManifest
from fleetrecover.planning.undo.planner import make_undo_plan
from tests.fakes.recovery import RUN, finish
from tests.fakes.undo import UndoFleet
from tests.golden.fleets import away, interrupted, lost, recovered, serving, situation_of, wiped_last
from tests.golden.stage import ENDLESS, say


def said(fleet: UndoFleet, *words: str, height: int = ENDLESS) -> str:
    return re.sub(r"\s+", " ", say(situation_of(fleet), words, height=height).text)


@pytest.mark.parametrize(("wal", "method"), [(False, "reseed"), (True, "reset")])
def test_diagnose_names_the_method_that_recover_uses(wal: bool, method: str) -> None:
    assert f"Next: this command will {method} " in said(lost(wal=wal), "diagnose")
    assert f"Plan ab12: {method} " in said(lost(wal=wal), "recover")


@pytest.mark.parametrize(
    ("fleet", "works"), [(lost(), True), (lost(nodes=1, wiped=0), False), (wiped_last(serving()), False)]
)
def test_recover_promises_undo_only_where_it_works(fleet: UndoFleet, works: bool) -> None:
    assert ("fleetrecover undo" in said(fleet, "recover")) is works
    finish(fleet, RecoverOptions())
    if works:
        assert make_undo_plan(fleet.survey(), RUN).stages
    else:
        with pytest.raises(Refused):
            make_undo_plan(fleet.survey(), RUN)


def test_an_interrupted_repair_is_not_offered_an_undo() -> None:
    told = said(interrupted(wiped_last(serving()), "Join"), "diagnose")
    assert "is unfinished" in told and "fleetrecover undo" not in told
    assert "fleetrecover undo" in said(interrupted(lost(), "Join"), "diagnose")


def test_verify_does_not_suggest_a_recover_that_has_nothing_to_do() -> None:
    fleet = away(serving(), "n3")
    assert "Nothing to do" in said(fleet, "plan")
    assert re.findall("fleetrecover recover.*", said(fleet, "verify")) == ["fleetrecover recover --dead n3 "]


@pytest.mark.parametrize("height", [ENDLESS, 12])
def test_clean_finished_shows_everything_that_the_answer_removes(height: int) -> None:
    fleet, runs = serving(), {"r1": 10, "r2": 20, "r3": 30}
    for node in fleet.nodes:
        for run, size in runs.items():
            keep = RunDir(run, f"/var/lib/etcd.fleetrecover/{run}", RunManifest(run, "fake", "n1", "", "repair"))
            node.run_dirs[run] = replace(keep, finished=True, bytes=size * 10**6)
    told = said(fleet, "clean", "--finished", height=height)
    for run, size in runs.items():
        assert f"{run} on n1, n2, n3 ({3 * size}.0 MB)" in told
    assert "This frees 180.0 MB (60.0 MB on n1, 60.0 MB on n2, 60.0 MB on n3)" in told


def test_a_dry_run_prints_the_plan_and_asks_nothing() -> None:
    assert said(lost(), "recover", "--dry-run") == said(lost(), "plan")


def test_dead_hosts_may_be_separated_by_commas() -> None:
    both = said(lost(wiped=0, dead=2), "diagnose", "--dead", "n2,n3")
    assert both == said(lost(wiped=0, dead=2), "diagnose", "--dead", "n2", "--dead", "n3")
    assert "quorum-lost" in both


@pytest.mark.parametrize("command", ["diagnose", "recover"])
def test_the_data_loss_is_shown_on_the_smallest_screen(command: str) -> None:
    assert "Data loss: possible (best available, not proven complete)" in said(lost(), command, height=8)


@pytest.mark.parametrize(
    ("fleet", "words"),
    [(lost, ["recover"]), (lost, ["snapshot", "restore", "nightly"]), (lambda: recovered(lost()), ["undo", RUN])],
)
def test_each_question_has_the_clusters_state_and_the_data_loss_and_steps_only_with_v(fleet, words) -> None:
    short, whole = (say(situation_of(fleet()), typed).text for typed in ([*words, *more] for more in ([], ["-v"])))
    assert re.search(r"(?m)^Cluster fake: [^.]+\. Plan \w+: ", short) and "\nData loss: " in short
    assert [bool(re.search(r"(?m)^ +1\. ", text)) for text in (short, whole)] == [False, True]
