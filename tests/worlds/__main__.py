"""Run generated scenarios and report the invariants that they break.

    python -m tests.worlds [--worlds 100000] [--lives | --people] [--seed 1] [--jobs 2]
    python -m tests.worlds [--lives | --people] --seed S -v    # replay one scenario

With `--lives`, each cluster goes through several outages (`outage_series.py`). `--people` also adds manual changes
(`manual_changes.py`).
"""

import argparse
import sys
import time
from collections.abc import Callable
from multiprocessing import get_context

from fleetrecover.cli.entry import tune_garbage_collector
from tests.worlds.harness import exchanged
from tests.worlds.hosts import Host
from tests.worlds.invariants import Count, judge_world
from tests.worlds.known_failures import is_known, stale, unknown
from tests.worlds.manual_changes import live_with_people, renaming
from tests.worlds.outage_series import Life, live
from tests.worlds.world import World

BATCH = 250


def some(seeds: range) -> Count:
    """Judge these worlds."""
    count = Count()
    with exchanged():
        for seed in seeds:
            night, failures = judge_world(seed)
            count.add(str(seed), night, failures)
    return count


def some_lives(seeds: range, live: Callable[[int], Life] = live) -> Count:
    """The same of lives."""
    count = Count()
    with exchanged(), renaming():
        for seed in seeds:
            life = live(seed)
            count.add(str(seed), life, life.failures)
    return count


def some_with_people(seeds: range) -> Count:
    """The same of lives in which people do more."""
    return some_lives(seeds, live_with_people)


def many(first: int, worlds: int, jobs: int, some: Callable[[range], Count] = some) -> Count:
    """Judge so many worlds, from that seed on, in so many processes."""
    batches = [range(at, min(at + BATCH, first + worlds)) for at in range(first, first + worlds, BATCH)]
    count = Count()
    if jobs == 1:
        for batch in batches:
            count.merge(some(batch))
        return count
    with get_context("fork").Pool(jobs, tune_garbage_collector) as pool:  # no other worker finds a function of __main__
        for part in pool.imap_unordered(some, batches):
            count.merge(part)
    return count


def told_of(host: Host, world: World) -> str:
    """What lies on a host and runs there."""
    disk, process = host.disk, host.process
    told = "no data"
    if disk is not None:
        voters = ", ".join(f"{member:x}" for member in sorted(disk.roster(disk.commit).voters))
        told = f"member {disk.member:x} of {disk.cluster:x}, ends at {disk.last}, commit {disk.commit}"
        told += f", snapshot {disk.snapshot}, {len(disk.writes & world.acknowledged)} acknowledged, voters {voters}"
    runs = "" if process is None else f"; runs, leader {process.leader:x}, serving {process.serving}"
    return f"{told}{runs}; {[(c.name, c.state) for c in host.containers]}"


def one_life(seed: str, live: Callable[[str], Life] = live) -> int:
    """Tell what happens in one life."""
    with exchanged(), renaming():
        life = live(seed)
    print("\n".join(life.story))
    print(f"end: {life.end}")
    for failure in life.failures:
        print(f"WRONG {failure.invariant} {failure.kind}: {failure.told}")
    return 1 if life.failures else 0


def one(seed: str) -> int:
    """Tell what happens in one world."""
    with exchanged():
        night, failures = judge_world(seed)
    print("\n".join(night.drawn.story))
    print(f"the operator's words: {night.drawn.words}")
    first = night.steps[0].before
    for host in first.hosts:
        print(f"  {host.name} {host.trouble or 'up'}: {told_of(host, first)}")
    print("\n".join(night.world.log))
    for step in night.steps:
        print(f"-> {step.move.name}   ({step.move.hint[:150]})")
    print(f"end: {night.end}: {night.why}")
    for failure in failures:
        print(f"WRONG {failure.invariant} {failure.kind}: {failure.told}")
    return 1 if failures else 0


def report(count: Count, seconds: float) -> None:
    print(f"{count.worlds:,} worlds in {seconds:,.0f} s; ends: {dict(count.ends.most_common())}")
    for (invariant, kind), number in sorted(count.kinds.items(), key=lambda item: (item[0][0], -item[1])):
        where, told = count.first[invariant, kind]
        word = "known" if is_known(invariant, kind) else "WRONG"
        print(f"{word} {invariant} {number:6,} x {kind}\n        {where}: {told[:260]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--worlds", type=int, default=2000)
    parser.add_argument("--seed", default="1")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--lives", action="store_true", help="fleets that live on after their first night")
    parser.add_argument("--people", action="store_true", help="the same, and people who do things by hand")
    parser.add_argument("-v", "--verbose", action="store_true", help="replay just this seed, and tell everything")
    arguments = parser.parse_args()
    if arguments.verbose and arguments.people:
        return one_life(arguments.seed, live_with_people)
    if arguments.verbose:
        return (one_life if arguments.lives else one)(arguments.seed)
    begun = time.monotonic()
    drawn = some_with_people if arguments.people else some_lives if arguments.lives else some
    count = many(int(arguments.seed), arguments.worlds, arguments.jobs, drawn)
    report(count, time.monotonic() - begun)
    for line in stale(count):
        print(f"nothing matches any more: {line}")
    return 1 if unknown(count) else 0


if __name__ == "__main__":
    sys.exit(main())
