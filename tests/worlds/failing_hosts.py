"""Generated outages in which a host fails during the recovery while clients write, and the oracle for them.

F1: a write that is acknowledged during the run, or was served before it, is served after it.
F2: when the lost hosts run again beyond a partition, no second cluster serves beside the first.
F3: a run that has left the host out ends with 10, takes writes, and names the host.
"""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.worlds import oracle
from tests.worlds.builders import off, wiped
from tests.worlds.harness import Answer, Clock, Command, type_in
from tests.worlds.invariants import Failure
from tests.worlds.outage_series import serving
from tests.worlds.outages import draw
from tests.worlds.world import Hazard, World

KINDS = ("break", "break", "power", "cut", "cut")


@dataclass
class Trial:
    """One `recover` during which `hazard` was to strike. `end` says how it went, for the tally."""

    world: World
    hazard: Hazard
    answer: Answer
    end: str
    failures: list[Failure] = field(default_factory=list)


def outage(seed: int, dice: random.Random) -> tuple[World, Command]:
    """Return a generated outage, or for odd seeds a plain one, in which a recovery is seldom refused."""
    method = dice.choice(("auto", "reset"))
    if seed % 2 == 0:
        drawn = draw(seed)
        return drawn.world, Command("recover", drawn.words.dead, drawn.words.survivor, method=method)
    size = dice.choice((2, 3, 3, 3, 4, 5))
    world = serving(size, dice, 5, dice.choice(("3.3.25", "3.4.23", "3.5.16")))
    lost = dice.sample([host.name for host in world.hosts], dice.randint(1, size - 1))
    dead = lost[: dice.choice((0, 0, 1, len(lost) - 1))]
    off(world, *dead)
    wiped(world, *lost[len(dead) :])
    return world, Command("recover", frozenset(dead), method=method)


def judge_failing_host(seed: int) -> Trial:
    """Run one `recover` with one or two failing hosts. Only within `harness.exchanged`."""
    Clock.count = 0
    dice = random.Random(f"failing {seed}")
    world, command = outage(seed, dice)
    hazard = Hazard(dice.randint(1, 40), dice.choice(KINDS), dice.choice(world.hosts).name)
    if dice.random() < 0.4:  # only a few effects come after the first acknowledged write, and they risk the most
        hazard.after, hazard.when = dice.randint(1, 6), lambda now: now.leader() is not None
    if hazard.kind == "cut":
        hazard.others = tuple(host.name for host in dice.sample(world.hosts, min(len(world.hosts), dice.randint(0, 2))))
    if dice.random() < 0.25:
        dice.choice(world.hosts).is_broken = True
    before = world.copy()
    world.hazard, world.is_busy = hazard, True
    answer = type_in(world, command)
    world.hazard, world.is_busy = None, False
    world.settle()
    report = answer.report
    left_out = {name for name in report.left_out if before.host(name).accessible} if report is not None else set()
    left_out -= {name for plan in answer.plans for name in plan.left_out}
    end = "left out" if left_out and report is not None and report.outcome == "recovered" else f"exit {answer.code}"
    trial = Trial(world, hazard, answer, end)
    if answer.crash:
        trial.failures.append(Failure("F0", answer.crash, answer.message))
    if end == "left out":
        trial.failures += [*_is_said(world, answer, left_out), *_no_second_cluster(before, world, command)]
    if answer.code in (0, 10):
        trial.failures += _nothing_is_lost(before, world, answer)
    return trial


def _nothing_is_lost(before: World, world: World, answer: Answer) -> Iterator[Failure]:
    if not answer.plans or answer.plans[0].given_up or answer.command.survivor:
        return  # the operator has chosen what to lose
    owed = world.acknowledged - before.acknowledged
    survivor = answer.plans[0].survivor
    sources = oracle.serving(before) or ([before.host(survivor)] if survivor else [])
    owed |= {write for host in sources if (disk := host.evidence()) for write in disk.writes & before.acknowledged}
    # A host that was declared dead may have been serving all along, beyond a partition.
    elsewhere = {
        write
        for host in world.hosts
        if not before.host(host.name).reachable and host.disk
        for write in host.disk.writes
    }
    for host in oracle.serving(world):
        assert host.disk is not None
        if lost := owed - host.disk.writes - elsewhere:
            yield Failure("F1", "an acknowledged write is lost", f"{host.name} lacks {sorted(lost)}")


def _no_second_cluster(before: World, world: World, command: Command) -> Iterator[Failure]:
    after = world.copy()
    for host in after.hosts:
        host.is_broken = False
        if host.trouble and not before.host(host.name).trouble:
            after.power(host, "cut")
    after.settle()
    # A cluster of hosts that were out of reach from the start is none of the run's making.
    leaders = [host for host in after.hosts if host.process and host.process.leads and host.process.serving]
    ours = [host.name for host in leaders if any(before.host(each.name).reachable for each in after.group(host))]
    if len(ours) > 1:
        yield Failure("F2", "a second cluster", f"{command}: {ours} lead")


def _is_said(world: World, answer: Answer, left_out: set[str]) -> Iterator[Failure]:
    ending = " ".join(text for text, _, _ in answer.hints).partition("Left out:")[2]
    if answer.code != 10 or not all(re.search(rf"\b{name}(, \w+)*:", ending) for name in left_out):
        yield Failure("F3", f"exit code {answer.code}, or the host is not named", ending)
    is_struck_later = any(host.trouble and host.name not in answer.report.left_out for host in world.hosts)
    if not oracle.serving(world) and not is_struck_later:
        yield Failure("F3", "nobody serves", ending)
