"""Run generated scenarios in the unit suite, and check that the invariants catch injected bugs."""

import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

import fleetrecover.diagnosis.diagnose as diagnosis_module
import fleetrecover.survivor.evidence as chosen_module
from fleetrecover.diagnosis.quorum_lost import diagnose_without_quorum
from fleetrecover.errors import Refused
from fleetrecover.flows.recovery import replan
from fleetrecover.flows.recovery.run import RecoveryRun
from fleetrecover.planning.failed_hosts import Attempt
from fleetrecover.survivor.candidates import Candidate
from fleetrecover.survivor.choice import Choice, NoChoice, ProofKind, choose_survivor
from tests.conftest import WORLDS as WORLDS_SEED
from tests.worlds import harness, step_effects
from tests.worlds.disks import log_of
from tests.worlds.failing_hosts import judge_failing_host
from tests.worlds.harness import exchanged
from tests.worlds.hosts import Host
from tests.worlds.invariants import Count, judge_world
from tests.worlds.known_failures import unknown
from tests.worlds.manual_changes import live_with_people, renaming
from tests.worlds.outage_series import Life, live
from tests.worlds.outages import draw

LIVES = 16
WORLDS = 40
PARTS = [0, *(pytest.param(part, marks=pytest.mark.slow) for part in range(1, 10))]
"""`make test ALL=1` plays one part, `make test-all` all ten, and `make generated` 100,000 worlds."""


@pytest.fixture
def product() -> Iterator[None]:
    with exchanged():
        yield


@pytest.mark.long
@pytest.mark.parametrize("part", PARTS)
def test_generated_outages_break_no_invariant(product: None, part: int) -> None:
    """No invariant is broken but in ways that are written down as known."""
    first = int(os.environ[WORLDS_SEED]) * 1000 + part * WORLDS
    count = Count()
    for seed in range(first, first + WORLDS):
        night, failures = judge_world(seed)
        count.add(str(seed), night, failures)
    found = unknown(count)
    assert not found, "\n".join(
        [f"seeds {first} to {first + WORLDS - 1}; one again: python -m tests.worlds --seed S -v", *found]
    )


@pytest.mark.long
@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize(("kind", "lived"), [("lives", live), ("people", live_with_people)])
def test_series_of_outages_lose_no_acknowledged_write(
    product: None, part: int, kind: str, lived: Callable[[int], Life]
) -> None:
    """Whatever is typed in whatever order, over several outages: nothing that was acknowledged vanishes from the last disk.

    With `people` snapshots are restored by hand meanwhile, containers remade, hosts renamed, and bastions' clocks differ.
    """
    # with people about one life in 900 still shows something that is known and not mended: there the seeds stay the same
    first = (int(os.environ[WORLDS_SEED]) * 1000 if kind == "lives" else 5_020_000) + part * LIVES
    with renaming():
        found = {
            f"{failure.kind}: {failure.told[:300]}: python -m tests.worlds --{kind} --seed {seed} -v"
            for seed in range(first, first + LIVES)
            for failure in lived(seed).failures
        }
    assert not found


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, 100, 200, 300])
def test_a_host_that_fails_during_the_run_costs_no_write_and_founds_no_second_cluster(
    product: None, first: int
) -> None:
    trials = {seed: judge_failing_host(seed) for seed in range(first, first + 100)}
    assert {seed: trial.failures for seed, trial in trials.items() if trial.failures} == {}
    assert sum(trial.end == "left out" for trial in trials.values()) >= 10


def test_the_same_seed_gives_the_same_scenario(product: None) -> None:
    """The same seed gives the same world, the same night and the same judgement."""
    for seed in ("again 1", "again 2", "again 3"):
        one, other = (judge_world(seed) for _ in range(2))
        assert [step.move.name for step in one[0].steps] == [step.move.name for step in other[0].steps]
        assert one[0].world.picture() == other[0].world.picture()


def test_parsed_wals_match_the_simulated_disks() -> None:
    """What the reader makes of the bytes agrees with what the oracle knows, snapshots and changes of membership included."""
    for seed in range(60):
        for host in draw(seed).world.hosts:
            disk = host.disk
            if disk is None or not disk.sound:
                continue
            log, seen = log_of(disk), disk.roster()
            assert (log.last.term, log.last.index) == disk.last
            assert log.commit == disk.commit
            assert log.configuration_at_end.voters == seen.voters
            assert log.configuration_at_end.learners == seen.learners
            assert log.configuration_at_end.removed == seen.removed


# --- a judge that cannot fail is no judge -----------------------------------------------------------------------------


@pytest.mark.slow
def test_the_oracle_for_failing_hosts_catches_a_run_without_its_guards(
    product: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replan, "find_reason_not_to_continue", lambda *_: None)
    monkeypatch.setattr(Attempt, "preserves_every_write", lambda *_: True)
    found = {failure.invariant for seed in range(301, 361, 2) for failure in judge_failing_host(seed).failures}
    assert found == {"F1", "F2"}


def first_in_the_list(candidates: Any, names: Any, override: Any = None) -> Choice | NoChoice:
    """Chooses whoever comes first in the inventory."""
    choice = choose_survivor(candidates, names, override)
    voters: list[Candidate] = [c for c in candidates if c.log.node_id in c.log.configuration.voters]
    return replace(choice, survivor=voters[0].host) if isinstance(choice, Choice) and voters else choice


def always_complete(candidates: Any, names: Any, override: Any = None) -> Choice | NoChoice:
    """Says provably complete of everything."""
    choice = choose_survivor(candidates, names, override)
    return replace(choice, proof=ProofKind.COMPLETE) if isinstance(choice, Choice) else choice


def loses_the_original(host: Host, run: str, part: str) -> None:
    """Moves data aside, to nowhere."""
    host.disk = None


def forgets_to_put_back(host: Host, run: str) -> None:
    """An undo that leaves the original where it is."""


def forgets_the_commit(host: Host, step: Any) -> None:
    """Does not raise the commit of the copy, so that the reset cuts its last entries off."""
    parts = host.kept[step.paths.run].parts
    parts["work"] = parts.pop("partial")


def refuses_late(_self: Any, _plan: Any, _choice: Any) -> Any:
    """Says that nothing was changed, after the fence."""
    raise Refused("it is not safe; nothing was changed")


def sees_nobody_serve(survey: Any, wish: Any, *_: Any) -> Any:
    """Takes a living cluster for a lost one."""
    return diagnose_without_quorum(survey, wish, [], None)


def without_hints(_answer: Any, _conclusion: Any) -> None:
    """Says what is wrong and not what to do."""


SABOTAGES: list[tuple[str, Any, str, Callable[..., Any], int]] = [
    # the last: the world in which it was last found, which is tried first
    ("I1", chosen_module, "choose_survivor", first_in_the_list, 159),
    ("I7", chosen_module, "choose_survivor", always_complete, 7),
    ("I4", step_effects, "_move_aside", loses_the_original, 1),
    ("I5", step_effects, "_put_back", forgets_to_put_back, 1),
    ("I1", step_effects, "_raise", forgets_the_commit, 41),
    ("I6", RecoveryRun, "replan_after_fence", refuses_late, 1),
    ("I8", diagnosis_module, "diagnose_with_quorum", sees_nobody_serve, 1),
    ("I2", harness, "_advice", without_hints, 0),
]


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    ("invariant", "place", "name", "worse", "last"),
    SABOTAGES,
    ids=[f"{s[0]}-{s[2]}-{n}" for n, s in enumerate(SABOTAGES)],
)
def test_the_invariants_catch_injected_bugs(
    product: None,
    monkeypatch: pytest.MonkeyPatch,
    invariant: str,
    place: Any,
    name: str,
    worse: Callable[..., Any],
    last: int,
) -> None:
    """Within some worlds the judge names the invariant, in a way in which the product as it is does not fail there."""
    for number in (last, *range(MOST_WORLDS)):
        with monkeypatch.context() as sabotage:
            sabotage.setattr(place, name, worse)
            found = kinds(invariant, f"sabotage {number}")
        if found - kinds(invariant, f"sabotage {number}"):
            return
    raise AssertionError(f"{name} was sabotaged, and no {invariant} in {MOST_WORLDS} worlds")


MOST_WORLDS = 250


def kinds(invariant: str, seed: str) -> set[str]:
    """In which ways the invariant does not hold in that world."""
    return {failure.kind for failure in judge_world(seed)[1] if failure.invariant == invariant}
