"""A script gets the commands of `Next` as arguments, and is told which of them it must not run unasked."""

from pathlib import Path

import pytest

from fleetrecover.diagnosis.suggestions import then_recover
from fleetrecover.next_steps import Advice, NextStep, as_advice, then_again
from fleetrecover.report.next_steps import next_steps_document


def rows(*advised, inventory=None):
    entries = next_steps_document(as_advice(*advised), inventory)
    return [(each["argv"], each["alternative"], each["needs_decision"]) for each in entries]


@pytest.mark.parametrize(
    ("command", "needs_decision"),
    [
        ("fleetrecover recover", False),
        ("fleetrecover diagnose -v", False),
        ("fleetrecover snapshot list", False),
        ("fleetrecover recover --dead n2", True),
        ("fleetrecover recover --survivor n1", True),
        ("fleetrecover snapshot restore nightly", True),
        ("fleetrecover undo r1", True),
        ("fleetrecover clean r1 --accept-loss 3", True),
        ("ssh-keygen -R 10.0.0.2 -f known_hosts", True),
    ],
)
def test_only_a_command_that_vouches_for_nothing_needs_no_decision(command, needs_decision):
    assert rows(f"run `{command}`") == [(command.split(), False, needs_decision)]


def test_a_cure_and_the_command_after_it_are_two_entries():
    assert rows(then_recover("free 5 MB")) == [(None, False, False), (["fleetrecover", "recover"], False, False)]
    pull = then_again('run `ssh n1 "docker pull etcd"`', is_routine=True)
    assert rows(pull) == [(["ssh", "n1", "docker pull etcd"], False, False), (None, False, False)]


def test_an_alternative_and_a_second_side_replace_the_step_before():
    sides = "from n1: `fleetrecover recover --survivor n1`; from n2: `fleetrecover recover --survivor n2`"
    undo = NextStep("Or: `fleetrecover undo r1`", is_alternative=True)
    assert [row[1:] for row in rows(sides, undo)] == [(False, True), (True, True), (True, True)]


def test_a_later_command_of_a_sentence_needs_a_decision():
    assert [row[2] for row in rows("see `fleetrecover survey`; if it is so, `fleetrecover recover`")] == [False, True]


def test_a_warning_comes_first_and_a_fact_is_no_step():
    entries = next_steps_document(
        Advice(facts=("It is so.",), warnings=("Do not.",), steps=(NextStep("wait", hosts=("n1",)),))
    )
    assert [(each["text"], each["hosts"]) for each in entries] == [("Do not.", []), ("wait", ["n1"])]


def test_the_command_has_the_inventory_and_survives_odd_names():
    [(argv, __, __)] = rows("`fleetrecover recover --dead 'old $host'`", inventory=Path("my hosts.toml"))
    assert argv == ["fleetrecover", "recover", "--dead", "old $host", "--inventory", "my hosts.toml"]
