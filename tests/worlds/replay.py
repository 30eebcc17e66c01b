"""Write everything that the product decides and prints in generated scenarios, on fixed seeds.

Run it before and after a change that must not alter behaviour, and compare the two directories:

    python -m tests.worlds.replay /tmp/before --worlds 5000
    python -m tests.worlds.replay /tmp/after --worlds 5000 && diff -r /tmp/before /tmp/after

Each file holds 50 scenarios with one outage, a restore and its undo for each, and 2 scenarios with several outages and manual
changes in between. A shorter run writes the first files of a longer one.
"""

import argparse
import os
import sys
from functools import partial
from multiprocessing import Pool
from pathlib import Path
from unittest import mock

from fleetrecover.apply.driver import Driver
from fleetrecover.util.run_names import LAST
from tests.worlds.decisions import decided, values
from tests.worlds.harness import Clock, Command, exchanged, recorded, type_in
from tests.worlds.manual_changes import live_with_people, renaming
from tests.worlds.outages import draw
from tests.worlds.step_effects import Hands
from tests.worlds.undone import FAULTS, broken_cluster
from tests.worlds.world import Hazard

WORLDS_PER_FILE = 50
LIVES_PER_FILE = 2


def answer_lines(answer):
    yield f"$ {answer.command} -> {answer.code} {answer.verdict}: {answer.message}"
    yield from (f"  hint {code}@{node}: {text}" for text, node, code in answer.hints)
    for diagnosis in answer.diagnoses:
        yield f"  {diagnosis.verdict.value}, {diagnosis.remedy.value}: {diagnosis.why}"
        if diagnosis.choice is not None:
            yield f"  survivor {diagnosis.choice.survivor}: {diagnosis.choice.why} {list(diagnosis.choice.doubts)}"
        for each in diagnosis.findings:
            yield f"  {each.severity.value} {each.code}@{each.node} waits={each.waits}: {each.message} -> {each.advice}"
    for plan in filter(None, answer.plans):
        method = plan.method and vars(plan.method)
        yield f"  plan {values(plan.stages)} {method} left out {dict(plan.left_out)} notes {list(plan.notes)}"
    if answer.verification is not None:
        yield from (f"  check {each.name} {each.ok}: {each.detail} {each.hint}" for each in answer.verification.checks)


def restore_lines(seed):
    """Restore a drawn world, or a cluster with a known fault. Disturb that run, repeat it, and undo it."""
    Clock.count = 0
    if seed % 2:
        world = broken_cluster(list(FAULTS)[seed // 2 % len(FAULTS)])
    else:
        world = draw(f"restore {seed}").world
        world.snapshot = next((host.disk for host in world.hosts if host.disk and host.disk.sound), None)
    if world.snapshot is None:
        return
    kind = ("interrupt", "fail", "break")[seed % 3]
    world.hazard = Hazard(1 + seed % 47, kind, world.hosts[seed // 3 % len(world.hosts)].name)
    restore = Command("restore", frozenset(host.name for host in world.hosts if not host.reachable))
    yield f"== restore {seed}"
    for command in (restore, restore, Command("undo", run=LAST, keep_revision=True)):
        with mock.patch.object(Hands, "run_stage", autospec=True, side_effect=Driver.run_stage) as run_stage:
            yield from answer_lines(type_in(world, command))
        yield from (f"  stage {call.args[1].name} {values(call.args[1:])}" for call in run_stage.call_args_list)


def write_file(directory, number):
    lines = []
    for seed in range(number * WORLDS_PER_FILE, (number + 1) * WORLDS_PER_FILE):
        with recorded() as answers:
            lines.append(decided(f"replay {seed}"))
        lines += [line for answer in answers for line in answer_lines(answer)]
        with exchanged(), mock.patch("secrets.token_hex", return_value="0" * 16):  # the restored cluster's token
            lines += restore_lines(seed)
    for seed in range(number * LIVES_PER_FILE, (number + 1) * LIVES_PER_FILE):
        Clock.count = 0
        with exchanged(), renaming(), recorded() as answers:
            life = live_with_people(seed)
        lines += [f"== life {seed}", *life.story, f"end: {life.end}"]
        lines += [line for answer in answers for line in answer_lines(answer)]
    (directory / f"{number:03}.txt").write_text("\n".join(lines) + "\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--worlds", type=int, default=5000)
    parser.add_argument("--jobs", type=int, default=2)
    arguments = parser.parse_args()
    if os.environ.get("PYTHONHASHSEED") != "0":  # the order of sets must be the same in both runs
        os.execve(sys.executable, sys.orig_argv, {**os.environ, "PYTHONHASHSEED": "0"})
    arguments.directory.mkdir(parents=True, exist_ok=True)
    # one process for each file: the judge's cache must not depend on which files a worker wrote before
    with Pool(arguments.jobs, maxtasksperchild=1) as pool:
        pool.map(partial(write_file, arguments.directory), range(arguments.worlds // WORLDS_PER_FILE), chunksize=1)


if __name__ == "__main__":
    main()
