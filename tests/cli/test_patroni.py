"""A run that would make Patroni promote an earlier primary needs that primary's name."""

import json
import shlex
from dataclasses import replace

import pytest

import fleetrecover.flows.recovery.flow
import fleetrecover.flows.session
from fleetrecover.cli.patroni import build_unnamed_primaries_refusal
from fleetrecover.errors import StoppedPartWay
from fleetrecover.etcd.leases import LeasedKeys, PatroniPrimary
from tests.cli.builders import CONFIRM, flat, type_on_terminal
from tests.golden.fleets import lost
from tests.golden.stage import Situation
from tests.terminal import commands_in

SHOP, BILLING = PatroniPrimary(b"/service/shop/leader", b"pg1"), PatroniPrimary(b"/service/billing/leader", b"db7")
LOCKS = LeasedKeys(frozenset({SHOP.key, BILLING.key}), 30, primaries=frozenset({SHOP, BILLING}))
BEGUN = StoppedPartWay.code
SITUATION = Situation(lost(wiped=2).survey())
CLUSTER = lost(wiped=2).survey().fleet.cluster


def question(name):
    return f'Type "{name}" if it was the last primary, or its Patroni is stopped: '


def recover(line, answers, directory, *, has_terminal=True):
    """Type a command whose run ends with the exit code BEGUN as soon as it locks the nodes."""

    def begin(*_):
        raise StoppedPartWay("the run has begun")

    patches = [
        (
            fleetrecover.flows.recovery.flow,
            "collect_survivor_leased_keys",
            lambda plan, *_: replace(plan, leased=LOCKS),
        ),
        (fleetrecover.flows.session, "lock_nodes", begin),
    ]
    answers = {CONFIRM: f"{CLUSTER}\n"} | answers
    return type_on_terminal(SITUATION, line, answers, directory, patches=patches, has_terminal=has_terminal)


@pytest.mark.parametrize(("answer", "code"), [("pg1\n", BEGUN), ("\n", 20), (f"{CLUSTER}\n", 20)])
def test_each_key_has_a_question_that_only_its_primarys_name_answers(tmp_path, answer, code):
    done = recover("recover", {question("db7"): "db7\n", question("pg1"): answer}, tmp_path)
    assert done.code == code, done.text
    assert "stop Patroni on pg1 now" in flat(done) and done.text.count(question("db7")) == 1


def test_a_primary_that_the_option_names_is_not_asked_for(tmp_path):
    done = recover("recover --patroni-primary other,db7", {question("pg1"): "pg1\n"}, tmp_path)
    assert done.code == BEGUN and question("db7") not in done.text


@pytest.mark.parametrize(("options", "has_terminal"), [(f"--yes {CLUSTER}", True), ("--patroni-primary pg1", False)])
def test_a_command_that_cannot_ask_refuses_and_prints_one_that_begins(tmp_path, options, has_terminal):
    refused = recover(f"recover --method reset {options}", {}, tmp_path, has_terminal=has_terminal)
    command = commands_in(refused.text)[-1]
    assert refused.code == 20 and command.startswith(f"fleetrecover recover --method reset {options} ")
    assert recover(command.removeprefix("fleetrecover "), {}, tmp_path, has_terminal=False).code == BEGUN


def test_the_refusal_without_yes_gives_a_script_the_whole_command(tmp_path):
    typed = "recover --json --method reset --patroni-primary pg1,db7"
    refused = recover(typed, {}, tmp_path, has_terminal=False)
    document, __ = json.JSONDecoder().raw_decode(refused.text, refused.text.index("{"))
    [step] = document["next_steps"]
    assert step["argv"] == ["fleetrecover", *typed.split(), "--yes", CLUSTER]
    assert step["needs_decision"]
    assert recover(shlex.join(step["argv"][1:]), {}, tmp_path, has_terminal=False).code == BEGUN


@pytest.mark.parametrize(
    ("typed", "is_fab", "command"),
    [
        ("snapshot restore -- -x", False, "fleetrecover snapshot restore --patroni-primary 'a b' --yes prod -- -x"),
        ("-v step fence --dead n2 --dead n3", True, "fab fence --dead n2,n3 --patroni-primary 'a b' --yes prod"),
        ("step fence --patroni-primary c", True, "fab fence --patroni-primary 'c,a b' --yes prod"),
        ("step keep-data", True, "fleetrecover step keep-data --patroni-primary 'a b' --yes prod"),
    ],
)
def test_the_printed_command_keeps_what_was_typed(typed, is_fab, command):
    assert f"`{command}`" in build_unnamed_primaries_refusal(["a b"], typed.split(), "prod", is_fab=is_fab).hint
