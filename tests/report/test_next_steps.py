"""A script gets the commands of `Next` as arguments, and is told which of them it must not run unasked."""

from pathlib import Path

import pytest

from fleetrecover.diagnosis.suggestions import OnHost, recover_command_with_survivor, then_recover
from fleetrecover.language import FabTask, Local, Ours, Rerun, Typed, _, format_commands
from fleetrecover.model import Fleet, Host
from fleetrecover.next_steps import Advice, NextStep, as_advice, then_again
from fleetrecover.remote.failures import locked_account_advice
from fleetrecover.report.next_steps import next_steps_document


def rows(*advised, inventory=None):
    entries = next_steps_document(as_advice(*advised), inventory)
    return [(each["argv"], each["alternative"], each["needs_decision"]) for each in entries]


@pytest.mark.parametrize(
    ("command", "needs_decision"),
    [
        ("diagnose -v", False),
        ("snapshot list", False),
        ("diagnose --dead n2", True),
        ("recover", True),
        ("recover --dead n2", True),
        ("recover --survivor n1", True),
        ("snapshot restore nightly", True),
        ("undo r1", True),
        ("clean r1 --accept-loss 3", True),
    ],
)
def test_only_a_command_that_reads_and_vouches_for_nothing_needs_no_decision(command, needs_decision):
    advice = format_commands(Ours(tuple(command.split())))
    assert rows(advice) == [(["fleetrecover", *command.split()], False, needs_decision)]


@pytest.mark.parametrize(
    ("command", "argv"),
    [
        (Local("ssh-keygen -R n2"), ["ssh-keygen", "-R", "n2"]),
        (Local("ssh-keyscan n2 >>hosts"), ["sh", "-c", "ssh-keyscan n2 >>hosts"]),
        (OnHost(Fleet("prod", ()), Host("n1", "10.0.0.1"), "df -hl"), ["ssh", "10.0.0.1", "df -hl"]),
        (FabTask(("plan",)), ["fab", "plan"]),
        (Typed("faillock --user ops --reset"), None),
    ],
)
def test_a_command_of_another_program_needs_a_decision_and_has_arguments_only_for_the_workstation(command, argv):
    assert rows(format_commands(command)) == [(argv, False, True)]


def test_the_unlocking_of_an_account_on_its_node_is_not_run_on_the_workstation():
    assert rows(locked_account_advice("ops")) == [(None, False, True)]


def test_a_command_in_a_nodes_own_words_is_not_run():
    assert rows(_("fix that error: {error}", error="try `rm -r /var/lib/etcd /tmp`")) == [(None, False, False)]


def test_a_cure_and_the_command_after_it_are_two_entries():
    assert rows(then_recover("free 5 MB")) == [(None, False, False), (["fleetrecover", "recover"], False, True)]
    pull = then_again(format_commands(Local('ssh n1 "docker pull etcd"')), is_routine=True)
    assert rows(pull) == [(["ssh", "n1", "docker pull etcd"], False, False), (None, False, False)]


def test_an_alternative_and_a_second_side_replace_the_step_before():
    one, other = map(recover_command_with_survivor, ("n1", "n2"))
    sides = _("from n1: `{one}`; from n2: `{other}`", one=one, other=other)
    undo = NextStep(_("Or: `{undo}`", undo=Ours(("undo", "r1"))), is_alternative=True)
    assert [row[1:] for row in rows(sides, undo)] == [(False, True), (True, True), (True, True)]


def test_a_later_command_of_a_sentence_needs_a_decision():
    assert [row[2] for row in rows(_("see `{survey}`; if it is so, `{verify}`"))] == [False, True]


def test_a_warning_comes_first_and_a_fact_is_no_step():
    entries = next_steps_document(
        Advice(facts=("It is so.",), warnings=("Do not.",), steps=(NextStep("wait", hosts=("n1",)),))
    )
    assert [(each["text"], each["hosts"]) for each in entries] == [("Do not.", []), ("wait", ["n1"])]


def test_the_command_has_the_inventory_and_survives_odd_names():
    [(argv, __, __)] = rows(format_commands(Rerun(("recover",), ("old $host",))), inventory=Path("my hosts.toml"))
    assert argv == ["fleetrecover", "recover", "--dead", "old $host", "--inventory", "my hosts.toml"]
