"""Printed commands for other programs are built in one module, and a lab test types each kind."""

import ast
import inspect
import re
from pathlib import Path

import pytest

from fleetrecover.runtime import manual
from tests.test_layers import MODULES, nodes_of

E2E = Path(__file__).parents[1] / "e2e"
CHANGING_VERBS = {"stop", "start", "rename", "remove", "autostart", "no_autostart", "copy_out", "get_image"}
CHANGING_COMMAND = re.compile(
    r"`(?:sudo )?(?:rke |etcdutl |etcdctl (?!endpoint)|systemctl (?:start|stop|restart|enable|disable|daemon-reload)"
    r"|(?:docker|podman|crictl) (?!ps|inspect|image inspect|logs|run`|run --[\w-]+`|compose up` there)"
    r"|kubectl .*edit|mv |rm |cp |usermod )"
)
NOT_ADVICE = ("fleetrecover.lab", "fleetrecover.steps", "fleetrecover._legacy", "fleetrecover.cli")
"""The lab's own errors, the descriptions of what a plan runs, and help texts."""


def typed_kinds():
    for path in E2E.glob("test_*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            for call in node.decorator_list if isinstance(node, ast.FunctionDef) else ():
                if isinstance(call, ast.Call) and ast.unparse(call.func) == "types":
                    yield from (argument.attr for argument in call.args)


def test_a_lab_test_types_every_kind_of_command():
    functions = inspect.getmembers(manual, inspect.isfunction)
    kinds = {name for name, each in functions if each.__module__ == manual.__name__ and not name.startswith("_")}
    assert kinds == set(typed_kinds())


@pytest.mark.long
def test_no_message_spells_a_command_that_changes_something():
    spelled = [
        f"{module}:{call.lineno}"
        for module in MODULES
        if not module.startswith(NOT_ADVICE)
        for call in nodes_of(module, ast.Call)
        if getattr(call.func, "id", "") in ("_", "N_", "NN_", "ngettext", "suggest")
        for template in call.args
        if isinstance(template, ast.Constant) and CHANGING_COMMAND.search(str(template.value))
    ]
    assert spelled == []


@pytest.mark.long
def test_only_that_module_uses_a_runtimes_changing_commands():
    used = [
        f"{module}:{node.lineno}"
        for module in MODULES
        if not module.startswith((*NOT_ADVICE, manual.__name__))
        for node in nodes_of(module, ast.Attribute)
        if node.attr in CHANGING_VERBS and ast.unparse(node.value).rpartition(".")[2] == "hand"
    ]
    assert used == []
