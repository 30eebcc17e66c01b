"""Compare a text with its golden file, and find the commands and scripts in such texts."""

import difflib
from typing import Any

import pytest
import typer

from fleetrecover.cli import root
from fleetrecover.model import Command
from fleetrecover.remote.script import OPENING, build_batch_script
from fleetrecover.shell import pods, services
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.node_programs import PROGRAMS
from fleetrecover.shell.syntax import load_node_script
from tests.golden.commands import MADE

SHOWN = 60
"""Lines of a difference that are told."""


def same(kept: str, now: str, name: str) -> None:
    """Fail with what differs, in a bounded number of lines."""
    if kept == now:
        return
    told = list(difflib.unified_diff(kept.splitlines(), now.splitlines(), f"kept {name}", "now", lineterm="", n=2))
    more = f"\n… and {len(told) - SHOWN} lines more" if len(told) > SHOWN else ""
    wanted = "if that is right: python -m tests.golden --write"
    pytest.fail("\n".join([*told[:SHOWN], wanted]) + more, pytrace=False)


def parsed(words: list[str]) -> None:
    """Have the program's own parser read a command line, and do nothing. Raises its usage errors."""
    command: Any = typer.main.get_command(root.app)
    above = command.make_context("fleetrecover", ["runs"])
    while hasattr(command, "get_command"):
        name, *words = words
        command = command.get_command(above, name)
        assert command is not None, f"there is no command {name}"
    command.make_context(name, words, parent=above)


def scripts():
    yield "batch", OPENING + build_batch_script([Command("nothing", "true")]).text.decode()
    yield "pods inside", pods._EXEC
    yield "services inside", services.INSIDE
    for each in PROGRAMS:
        if each.substitute:
            yield f"substitute {each.name}", load_node_script(each.substitute)
    for module, made in MADE.items():
        for label, value in made():
            command = value.command if isinstance(value, Action | Probe) else value
            if isinstance(command, Command):
                yield f"{module} {label}", command.script
            elif label.startswith("schedule_script"):
                yield label, value
