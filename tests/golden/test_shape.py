"""On generated outages, a screen has one cause and one `Next`, and the first command of `Next` leads on."""

import re
import shlex
from itertools import pairwise

import pytest

from tests.golden.stage import Situation, say
from tests.terminal import commands_in, next_of
from tests.worlds import hints
from tests.worlds.harness import Command, exchanged, type_in
from tests.worlds.outages import draw

FIRST_SEED, GROUPS, SEEDS_PER_GROUP = 13_000, 80, 5
NEEDS_A_TRANSPORT = {13_218}
"""Its members differ, and comparing their keys needs hosts."""


def seeds_of(group):
    first = FIRST_SEED + group * SEEDS_PER_GROUP
    return sorted(set(range(first, first + SEEDS_PER_GROUP)) - NEEDS_A_TRANSPORT)


def options_of(drawn):
    dead = [word for name in sorted(drawn.words.dead) for word in ("--dead", name)]
    return [*dead, *(["--survivor", drawn.words.survivor] if drawn.words.survivor else [])]


def screen_of(world, words):
    said = say(Situation(world.survey()), words, 80, 24)
    return said.code, said.text.partition("…\n")[2]


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("group", range(GROUPS))
def test_a_screen_begins_with_its_cause_and_ends_with_its_only_advice(group):
    for drawn in map(draw, seeds_of(group)):
        for words in (["diagnose", *options_of(drawn)], ["recover", *options_of(drawn)], ["verify"]):
            code, text = screen_of(drawn.world, words)
            shows_plan = "confirmation needed" in text
            assert shows_plan or text.startswith(("Cluster world: ", "fleetrecover: ", "Nothing to do")), text
            assert "→" not in text and text.count("Next:") in ((1,) if code else (0, 1)), text
            assert all(line.startswith("  ") for line in next_of(text).splitlines()[1:]), text
            assert not re.search(r"`(?:fleetrecover (?:recover|diagnose|undo )|ssh \d)|\\\n", next_of(text)), text


def type_on_world(world, line):
    """Type a line. Return whether it is one that changes something."""
    program, verb, *words = shlex.split(line)
    if program == "ssh" and "systemctl start" in line:
        host = next(each for each in world.hosts if verb == f"10.0.0.{each.number}")
        world.power(host, "")
    elif ways := list(hints.shell_ways(world, f"`{line}`")):
        ways[0].do(world)
    elif program == "fleetrecover" and verb in ("recover", "undo"):
        values = {option: [b for a, b in pairwise(words) if a == option] for option in words}
        survivor = next(iter(values.get("--survivor", ())), None)
        run = words[0] if verb == "undo" else None
        with exchanged():
            type_in(world, Command(verb, frozenset(values.get("--dead", ())), survivor, run))
    else:
        return False
    world.settle()
    return True


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize("group", range(GROUPS))
def test_the_first_command_of_next_does_not_lead_to_the_same_screen(group):
    for drawn in map(draw, seeds_of(group)):
        world, typed = drawn.world, ["diagnose", *options_of(drawn)]
        __, before = screen_of(world, typed)
        offered = [each for each in commands_in(next_of(before)) if each.startswith(("fleetrecover ", "ssh 10."))]
        if not offered:
            continue
        line, clause = offered[0], " ".join(next_of(before).partition(offered[0])[0].split())
        if re.search(r"start (?:only )?n\d.*, then run:$", clause):
            world.power(hints.hosts_in(world, clause.rpartition("start ")[2])[0], "")
        for names in re.findall(r"fix the login to ([^:]+):", clause):
            for host in hints.hosts_in(world, names):
                world.power(host, "")
        if not type_on_world(world, line):
            # A command that only looks again must follow something that the operator does.
            assert not line.startswith("fleetrecover diagnose") or clause.endswith("then run:"), before
            continue
        if line.startswith("fleetrecover recover"):
            typed = shlex.split(line)[1:]
        __, after = screen_of(world, typed)
        assert after != before and line not in commands_in(next_of(after))[:1], (line, before, after)
