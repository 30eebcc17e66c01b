"""A plan names each member that its run removes or replaces, and the worlds notice if it does not."""

import pytest

from fleetrecover.planning.recovery import planner
from tests.worlds.builders import off, product, say, serving, stopped

__all__ = ["product"]

pytestmark = pytest.mark.usefixtures("product")


def stopped_with_n3_off():
    world = serving(3)
    stopped(world)
    off(world, "n3")
    return world


def test_a_start_names_the_dead_member_that_it_goes_on_to_remove():
    answer = say(stopped_with_n3_off(), "recover", "n3")
    assert answer.code == 10
    assert answer.plans[0].later_repair.title == "Once there is a quorum, remove member n3 (declared dead)"


def test_a_start_of_every_member_names_no_repair():
    world = serving(3)
    stopped(world)
    answer = say(world, "recover")
    assert (answer.plans[0].remedy, answer.plans[0].later_repair, answer.crash) == ("start", None, "")


def test_the_worlds_catch_a_start_that_does_not_name_its_removal(monkeypatch):
    monkeypatch.setattr(planner, "foresee_repair", lambda *_: None)
    assert "no plan names the member of host {3}" in say(stopped_with_n3_off(), "recover", "n3").message


def test_the_worlds_catch_a_rebuild_that_does_not_name_its_removal(monkeypatch):
    monkeypatch.setattr(planner, "describe_dropped_members", lambda *_: "")
    world = serving(3)
    off(world, "n2", "n3")
    assert "no plan names the member" in say(world, "recover", "n2", "n3").message
