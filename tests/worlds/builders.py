"""Building blocks for hand-written scenarios: create a cluster, stop, wipe or replace hosts, and run commands."""

import random
from collections.abc import Iterator

import pytest

from tests.worlds import outage_series
from tests.worlds.harness import Answer, Command, exchanged, type_in
from tests.worlds.world import World


@pytest.fixture(autouse=True)
def product() -> Iterator[None]:
    """Import it, and every test of the module acts on worlds."""
    with exchanged():
        yield


def serving(size: int, writes: int = 20) -> World:
    """A healthy cluster that has taken some writes; the same one every time."""
    return outage_series.serving(size, random.Random("a scenario"), writes)


def say(made: World, verb: str, *dead: str, run: str | None = None, survivor: str | None = None) -> Answer:
    """Type a command, and let the fleet come to rest."""
    answer = type_in(made, Command(verb, frozenset(dead), survivor, run))
    made.settle()
    return answer


def off(made: World, *names: str) -> None:
    for name in names:
        made.power(made.host(name), "off")


def on(made: World, *names: str) -> None:
    for name in names:
        made.power(made.host(name), "")


def wiped(made: World, *names: str) -> None:
    for name in names:
        outage_series.wiped(made, made.host(name))


def new_machine(made: World, *names: str) -> None:
    for name in names:
        outage_series.new_machine(made, made.host(name))


def stopped(made: World) -> None:
    """`docker update --restart=no etcd && docker stop etcd` on every host."""
    for host in made.hosts:
        for container in host.containers:
            host.change(container.id, restart_policy="no")
            made.stop(host, container.id)
    made.settle()
