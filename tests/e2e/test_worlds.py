"""Random worlds on real hosts, brought back by the program's own words alone, none by more than five commands.

`make test-all` plays three, or $FLEETRECOVER_LAB_WORLDS; $FLEETRECOVER_WORLDS says which.
The lines of `pytest -s` that begin with | are a table of them.
"""

import os
import random

import pytest

from tests.conftest import WORLDS
from tests.e2e.conftest import Fleet
from tests.worlds.lab import LabWorld, draw, work

COUNT = int(os.environ.get("FLEETRECOVER_LAB_WORLDS", "3"))
PLAIN = 5
"""The first worlds have three hosts with Docker, so that they share a lab. The others draw a size and a runtime."""
SIZES = (2, 3, 3, 3, 4, 5, 5)
RUNTIMES = ("docker", "docker", "docker", "systemd")


def seed_of(number: int) -> str:
    return f"{os.environ[WORLDS]}-{number}"


def one_world(fleet: Fleet, seed: str, hosts: int = 3, runtime: str = "docker") -> None:
    """Play it, follow the hints, and see that no invariant is broken."""
    dice = random.Random(seed)
    lab, tool = fleet(hosts, dice.choice(("3.4.23", "3.4.23", "3.5.30")), runtime=runtime)
    world = LabWorld(lab, tool, draw(seed, [host.name for host in lab.hosts]))
    try:
        world.play()
        night = work(world)
    finally:
        for name in world.away:
            if world.away[name] == "cut":
                lab.reconnect(name)
        lab.power_on(*(name for name, kind in world.away.items() if kind in ("off", "gone")))
    told = "\n".join(
        [f"seed {seed}, {hosts} hosts with {runtime}: {world.drawn}", *world.log, f"end: {night.end}", *night.wrongs]
    )
    print(f"{told}\n{night.row(seed)}")
    assert not night.wrongs, told


@pytest.mark.lab
@pytest.mark.slow
@pytest.mark.parametrize("number", range(COUNT))
def test_a_generated_outage_is_resolved_on_real_hosts(fleet: Fleet, number: int) -> None:
    seed = seed_of(number)
    if number < PLAIN:
        one_world(fleet, seed)
    else:
        dice = random.Random(f"hosts {seed}")
        one_world(fleet, seed, dice.choice(SIZES), dice.choice(RUNTIMES))
