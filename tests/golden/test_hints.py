"""Every command in a hint can be typed as it stands; whoever does what the hints say comes to an end, and loses nothing."""

import ast
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from typing import Any

import pytest
import typer

from fleetrecover.cli import root
from fleetrecover.cluster.options import RecoverOptions
from fleetrecover.planning.undo.planner import make_undo_plan
from fleetrecover.steps import Preserve
from tests.fakes.nodes import Unit, make_container
from tests.fakes.recovery import all_steps, planned
from tests.fakes.restore import RestoreFleet
from tests.fakes.undo import UndoFleet
from tests.golden.builders import parsed
from tests.golden.fleets import (
    SeenFleet,
    half_restored,
    half_undone,
    interrupted,
    labelled,
    lost,
    recovered,
    seen_as,
    serving,
    situation_of,
    undone,
    wiped_last,
    with_pods,
    with_services,
    with_units,
)
from tests.golden.scenes import SEEDS
from tests.golden.stage import say
from tests.golden.texts import TEXTS
from tests.sources import MODULES, nodes_of
from tests.terminal import commands_in, with_backquotes
from tests.worlds.harness import exchanged
from tests.worlds.invariants import judge_world

NOT_WHOLE = {
    "fleetrecover inspect DIR": "where the copy lies on this machine only its maker knows",
    "fleetrecover run-config": "with the host's name, as the sentence says",
    "fleetrecover snapshot restore": "`the same … again`: as it was typed before",
}
"""What cannot stand as it is typed, and why."""


def named() -> Iterator[str]:
    """Every command of the kept texts, its lines joined as sh joins them."""
    for path in sorted(TEXTS.iterdir()):
        if path.suffix in (".txt", ".term") and path.stem not in ("answers", "scripts"):
            yield from commands_in(path.read_text())


@pytest.mark.long
def test_every_suggested_fleetrecover_command_parses() -> None:
    ours = sorted({each for each in named() if each.startswith("fleetrecover ")} - set(NOT_WHOLE))
    assert len(ours) > 25
    for each in ours:
        words = [word for word in shlex.split(each.partition(" | ")[0])[1:] if word != "-v"]  # which stands anywhere
        try:
            parsed(words)
        except root.USAGE_ERROR as error:
            pytest.fail(f"`{each}`: {error.format_message()}")


def options_of(*words: str) -> set[str]:
    command: Any = typer.main.get_command(root.app)
    options = {name for each in command.params for name in each.opts}
    for word in words:
        if hasattr(command, "get_command"):
            command = command.get_command(typer.Context(command), word)
    return options | {name for each in command.params for name in each.opts}


def bare_options(hint: str) -> set[str]:
    """Return the options that a hint names outside a command. They are meant for the command that has just run."""
    prose = re.sub(r"`[^`]*`|(?:fleetrecover|fab|ssh) [^;,\n]*(?:\\\n.*)*", "", hint)
    return set(re.findall(r"(?<![\w-])--[a-z][a-z-]+", prose)) - ETCDS_OWN


def texts_outside_commands(node: ast.AST):
    """Yield the constants of an expression, apart from the words of its commands for the workstation."""
    if isinstance(node, ast.Constant):
        yield node
    elif not (isinstance(node, ast.Call) and getattr(node.func, "id", "") == "Local"):
        for child in ast.iter_child_nodes(node):
            yield from texts_outside_commands(child)


ETCDS_OWN = {"--force-new-cluster", "--quota-backend-bytes", "--initial-cluster"}


@pytest.mark.long
def test_each_option_in_a_printed_hint_exists_on_its_command() -> None:
    hints = [
        (scene.split()[:2], hint)
        for path in sorted(TEXTS.glob("*.txt"))
        for scene in re.split(r"(?m)^\$ fleetrecover ", path.read_text())[1:]
        for hint in re.findall(r"(?m)^fleetrecover: (?:.*\n)+?Next:(.*(?:\n  .*)*)", scene)
    ]
    assert len(hints) > 20
    assert [(words, hint) for words, hint in hints if bare_options(hint) - options_of(*words)] == []


@pytest.mark.long
def test_each_option_in_a_hint_about_a_source_exists_on_init_and_on_recover() -> None:
    shared = (
        "fleetrecover.inventory",
        "fleetrecover.cli.source",
        "fleetrecover.cli.discovery",
        "fleetrecover.survey.search",
    )
    named = {
        option
        for module in MODULES
        if module.startswith(shared)
        for argument in nodes_of(module, ast.keyword)
        if argument.arg == "hint"
        for text in texts_outside_commands(argument)
        for option in bare_options(str(text.value))
    }
    assert "--group" in named
    assert named - (options_of("init") & options_of("recover")) == set()


def test_every_suggested_shell_command_has_valid_syntax() -> None:
    for each in sorted(set(named())):
        done = subprocess.run(["/bin/sh", "-n"], input=each, text=True, capture_output=True, check=False)
        assert done.returncode == 0 or each == "3>FILE", (each, done.stderr)


# --- followed ---


@dataclass
class Person:
    """Types what the answers name, and does at a machine what only a person can: until nothing more is said.

    Where two ways are named, to finish a restore or to take it back, `takes_back` chooses.
    """

    fleet: UndoFleet
    takes_back: bool = False
    typed: list[str] = field(default_factory=list)

    def follow(self) -> str:
        """Begin with `diagnose`; returns the last answer."""
        command = "diagnose"
        while True:
            assert command not in self.typed[-3:] or len(self.typed) < 8, f"a ring: {self.typed}"
            assert len(self.typed) < 12, f"no end: {self.typed}"
            self.typed.append(command)
            if not command.startswith("diagnose"):
                self.change(command.split())
                command = "diagnose"
                continue
            said = say(situation_of(self.fleet), command.split())
            assert said.code in (0, 10, 11, 12), f"refused: {command}: {said.text}"
            if said.code == 0:
                return said.text
            command = self.next(re.sub(r"\s+", " ", with_backquotes(said.text)))

    def next(self, text: str) -> str:
        """The command that is named; what only a person can do is done before."""
        if "The cluster is available on only" in text:
            self.bring_back()
        if 'set runtime = "static-pod"' in text:
            assert isinstance(self.fleet, SeenFleet)
            self.fleet.seen = with_pods
            return "diagnose"
        if lacking := re.search(r"(\w+) has no etcd container, so its command is not known", text):
            node = self.fleet.node(lacking[1])  # "create one like n2's": `run-config` prints the command
            node.container = replace(make_container(node.number, len(self.fleet.nodes)), state="exited")
            return "diagnose"
        if "the same `fleetrecover snapshot restore` again" in text and not self.takes_back:
            return "snapshot restore nightly"
        for pattern in (
            r"Next: (?:1\. )?this command will [^`]*`fleetrecover (recover[^`]*)`",
            r"`fleetrecover (recover --dead [^`]*)`",  # from here on what the findings say, where nothing is next
            r"run: `fleetrecover (recover)`",
            r"`fleetrecover (undo [^`]*)`",
        ):
            if found := re.search(pattern, text):
                return found[1]
        raise AssertionError(f"nothing to type after {self.typed}: {text}")

    def change(self, words: list[str]) -> None:
        """Do what the command would do. What it would refuse is no hint."""
        if words[0] == "undo":
            states = self.fleet.states if isinstance(self.fleet, RestoreFleet) else {}
            plan = make_undo_plan(self.fleet.survey(), words[1], states)
            self.fleet.do([step for part in plan.stages for step in part.steps])
        elif words[0] == "snapshot":
            assert isinstance(self.fleet, RestoreFleet)
            restore = self.fleet.plan(())
            self.fleet.do([*restore.steps, *(restore.closing.steps if restore.closing else ())])
        else:
            self.recover(words)

    def recover(self, words: list[str]) -> None:
        """Do what `recover` would do with these words."""
        dead = frozenset(name for option, name in pairwise(words) if option == "--dead")
        assert not {name for name in dead if self.fleet.node(name).accessible}, "a hint declares a living host dead"
        _, plan = planned(self.fleet, RecoverOptions(dead))
        assert plan is not None, f"a hint that does nothing: {self.typed}"
        # A container that the fence stage creates has no ID yet, so the rest is planned again after it.
        if any(isinstance(step, Preserve) and step.new for step in plan.steps):
            self.fleet.do(list(plan.stages[0].steps))
            self.recover(words)
        else:
            self.fleet.do(all_steps(plan))

    def bring_back(self) -> None:
        """Switch on what was off, with an empty disk."""
        for node in self.fleet.nodes:
            if not node.accessible:
                node.accessible, node.data = True, None


FLEETS: dict[str, Callable[[], UndoFleet]] = {
    "two of three wiped": lost,
    "three of five wiped": lambda: lost(nodes=5, wiped=3),
    "one wiped, one off": lambda: lost(wiped=1, dead=1),
    "all down": lambda: lost(wiped=0),
    "a single one down": lambda: lost(nodes=1, wiped=0),
    "one of three wiped": lambda: wiped_last(serving()),
    "two of five wiped": lambda: wiped_last(serving(5)),
    "the WAL apart": lambda: lost(wal=True),
    "stopped before the fence": lambda: interrupted(lost(), "Fence"),
    "stopped before the reset": lambda: interrupted(lost(), "Quarantine"),
    "stopped before a join": lambda: interrupted(lost(), "Join"),
    "stopped before the end": lambda: interrupted(lost(), "FinishRun"),
    "half taken back": lambda: half_undone(recovered(lost()), 2),
    "taken back": lambda: undone(recovered(lost())),
    "a unit makes etcd anew": lambda: with_units(lost(), Unit()),
    "a unit starts etcd": lambda: with_units(lost(), Unit(remakes=False)),
    "a unit, stopped before a join": lambda: interrupted(with_units(lost(), Unit()), "Join"),
    "a unit, stopped before the start": lambda: interrupted(with_units(lost(), Unit(remakes=False)), "StartOriginal"),
    "services of systemd": lambda: seen_as(lost(), with_services),
    "services of systemd, one wiped": lambda: seen_as(wiped_last(serving()), with_services),
    "static pods": lambda: seen_as(lost(), with_pods),
    "static pods, one wiped": lambda: seen_as(wiped_last(serving()), with_pods),
    "pods that docker runs": lambda: seen_as(
        lost(), lambda found: labelled(found, io__kubernetes__pod__name="etcd-n1")
    ),
    "compose": lambda: seen_as(lost(), lambda found: labelled(found, com__docker__compose__project="etcd")),
    **{
        f"a restore, stopped before {stage}": partial(half_restored, stage)
        for stage in ("fence", "start", "kubernetes")
    },
}
RESTORES = [name for name in FLEETS if name.startswith("a restore")]


def longest(fleet: UndoFleet) -> int:
    """The last index of any log that a look finds, in place or kept aside."""
    return max(node.log.last.index for node in fleet.survey().nodes if node.log is not None)


@pytest.mark.sampled(first=1)
@pytest.mark.parametrize(
    ("name", "takes_back"), [*((name, False) for name in FLEETS), *((name, True) for name in RESTORES)]
)
def test_following_the_hints_ends_in_a_healthy_cluster(name: str, takes_back: bool) -> None:
    fleet = FLEETS[name]()
    known = longest(fleet)
    person = Person(fleet, takes_back)
    said = person.follow()
    assert "healthy" in said, (person.typed, said)
    assert all(node.accessible and node.data is not None for node in fleet.nodes)
    # a restore that is finished gives everybody the snapshot's data: that was asked for
    assert longest(fleet) >= known or (name in RESTORES and not takes_back), "something was lost"
    assert sum(not command.startswith("diagnose") for command in person.typed) <= 5, person.typed


@pytest.mark.sampled(first=3)
@pytest.mark.parametrize("seed", SEEDS)
def test_hints_in_generated_scenarios_end_in_recovery_or_escalation(seed: int) -> None:
    """The operator of the worlds goes by the hints alone; a ring, a refused hint and a loss are failures."""
    with exchanged():
        night, failures = judge_world(seed)
    assert night.end in ("done", "escalated"), night.why
    assert not failures, failures


def test_a_command_meant_for_a_host_is_printed_with_ssh() -> None:
    """A line that is pasted on the bastion runs there: none of docker's, systemd's or the like is named without its `ssh`."""
    arrows = [
        command
        for path in sorted(TEXTS.iterdir())
        if path.suffix == ".txt" and path.stem not in ("answers", "scripts")
        for hint in re.findall(r"(?:→ |Next:)((?:.*\n {2,})*.*)", path.read_text())
        for command in commands_in(hint)
    ]
    assert len([each for each in arrows if each.startswith("ssh ")]) > 10
    assert {
        each
        for each in arrows
        if re.match(r"(?:sudo )?(?:docker|podman|crictl|etcdctl|systemctl|mv|rm|cat|sed)\b", each)
    } <= {"docker compose up"}, "but what is not to be typed"
