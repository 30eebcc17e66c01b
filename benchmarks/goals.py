"""Every goal that a recovery's speed has, from one run.

    python -m benchmarks.goals [--rounds 5] [--only reseed reset …]

The contenders and the break are those of `benchmarks.recovery --killed`. There fleets of several sizes are measured one after
the other, and a machine's speed changes within minutes; here all that is compared takes turns. Needs root, and some six minutes a
round. The exit code is 1 where a goal is missed.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from itertools import product
from statistics import median

from benchmarks import recovery
from benchmarks.recovery import Taken
from fleetrecover.lab import Lab

SNAPSHOT_COUNT = 500
OLD, NEW = "3.4.23", "3.5.16"


@dataclass(frozen=True)
class Case:
    """Who recovers which fleet. `snap`: its logs rest on `.snap` files; `rtt` in milliseconds."""

    contender: str = "reseed"
    etcd: str = OLD
    nodes: int = 3
    snap: bool = False
    rtt: int = 0

    def __str__(self) -> str:
        more = (", `.snap`" if self.snap else "") + (f", {self.rtt} ms" if self.rtt else "")
        return f"{self.contender} of {self.nodes}, {self.etcd}{more}"


@dataclass(frozen=True)
class Goal:
    """The median of that figure of a case is at `most` so many seconds, or so many times that of the case `beside` it."""

    case: Case
    most: float
    beside: Case | None = None
    figure: str = "whole"

    @property
    def cases(self) -> tuple[Case, ...]:
        return (self.case, self.beside) if self.beside else (self.case,)

    def found(self, taken: Mapping[Case, Sequence[Taken]]) -> float:
        own, *other = (float(median(getattr(each, self.figure) for each in taken[case])) for case in self.cases)
        return own / other[0] if other else own


def goals() -> list[Goal]:
    """In an order in which what is compared closely is measured closely."""
    found = [
        Goal(Case(rtt=50), 1.7, Case()),
        Goal(Case(), 0.8, figure="first"),
        Goal(Case(rtt=50), 2.5, figure="first"),
    ]
    for etcd, snap in product((OLD, NEW), (False, True)):
        three, reset = Case(etcd=etcd, snap=snap), Case("reset", etcd, snap=snap)
        found += [Goal(three, 6), Goal(replace(three, nodes=5), 1.3, three)]
        if not snap:
            found += [
                Goal(three, 2, Case("floor", etcd)),
                Goal(three, 0.4 if etcd == OLD else 0.2, Case("runbook", etcd)),
            ]
        found += [Goal(reset, 10, figure="writable"), Goal(reset, 15)]
    return [*found, Goal(Case(), 0.3, Case("ansible"))]  # with 3.5 the playbook takes twice as long


def measure(cases: Sequence[Case], rounds: int) -> dict[Case, list[Taken]]:
    """A lab of each size; the etcds of the one that has no turn are stopped."""
    taken: dict[Case, list[Taken]] = {case: [] for case in cases}
    lose = partial(recovery.lose_most, killed=True)
    with ExitStack() as stack:
        labs = {}
        for nodes in {case.nodes for case in cases}:
            labs[nodes] = Lab.up(f"{recovery.NAME}-{nodes}", nodes=nodes, etcd=OLD)
            stack.callback(labs[nodes].down)
            rest(labs[nodes])
        for _, case in product(range(rounds), cases):
            with recovery.taking_snapshots(SNAPSHOT_COUNT if case.snap else 0):
                found = recovery.measure(labs[case.nodes], [case.contender], 1, case.etcd, case.rtt, lose)
            taken[case] += found[case.contender]
            rest(labs[case.nodes])
    return taken


def rest(lab: Lab) -> None:
    for host in lab.hosts:
        lab.shell(host.name, "docker kill etcd")


def main() -> int:
    """Measure, and print what was taken and how each goal stands."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", nargs="+", choices=list(recovery.CONTENDERS), default=list(recovery.CONTENDERS))
    given = parser.parse_args()
    wanted = [goal for goal in goals() if all(case.contender in given.only for case in goal.cases)]
    if not wanted:
        parser.error("no goal is of these alone: name reseed or reset, too")
    taken = measure(list(dict.fromkeys(case for goal in wanted for case in goal.cases)), given.rounds)
    rows = {str(case): taken[case] for case in sorted(taken, key=lambda case: case != Case())}
    print(recovery.table(f"Seconds, medians of {given.rounds}", rows))
    print("| what | figure | divided by | found | goal | |\n|-|-|-|-|-|-|")
    for goal in wanted:
        found = goal.found(taken)
        verdict = "kept" if found <= goal.most else "**missed**"
        print(f"| {goal.case} | {goal.figure} | {goal.beside or ''} | {found:.2f} | {goal.most:g} | {verdict} |")
    return int(any(goal.found(taken) > goal.most for goal in wanted))


if __name__ == "__main__":
    raise SystemExit(main())
