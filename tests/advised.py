"""Lists, from the source, the commands of other programs that fleetrecover can print. `python -m tests.advised` shows them.

A command is named by the function that builds it, or by its text with `{}` for each field.
"""

import ast
import inspect
import re
from pathlib import Path

from fleetrecover.runtime import manual
from fleetrecover.runtime.containers import ContainerManualCommands
from fleetrecover.runtime.static_pod import PodManualCommands
from fleetrecover.runtime.systemd import ServiceManualCommands
from tests.sources import all_nodes

TESTS = Path(__file__).parent
SOURCE = TESTS.parent / "fleetrecover"
NOT_ADVICE = ("lab", "steps")
"""The lab's own errors, the descriptions of what a plan runs, and adapters for old names."""

RUNTIMES = (ContainerManualCommands, ServiceManualCommands, PodManualCommands)
PROSE = ("of_version", "when_mute", "definition")
"""The methods of those classes that return a phrase."""

MESSAGES = ("_", "N_", "NN_", "ngettext", "format_text")
LINES = ("Local", "Typed", "inline_if_short")
"""What makes a command of a line."""
ON_HOST = ("OnHost", "format_ssh_line", "format_ssh_command", "typed")
"""The functions whose last argument is a command for a host."""

OURS_OR_A_SETTING = re.compile(
    r"(fleetrecover|fab|survey|diagnose|plan|recover|snapshot|undelete|init) |\S+ = |\{\} (ALL=|\+|--help)|[^a-z{]"
)
UNQUOTED = re.compile(r"(?:^|: )(export \w+=\S+|\S+ -[^,`]* > [\w.]+)")


def _text(node):
    """Return a string or an f-string with `{}` for each field, or "" for any other expression."""
    if isinstance(node, ast.Call) and ast.unparse(node.func) in LINES:
        return _text(node.args[0])
    if isinstance(node, ast.JoinedStr):
        return "".join(_text(part) or "{}" for part in node.values)
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return re.sub(r"\{[^{}]*\}", "{}", node.value)
    return ""


def _in_message(text):
    """A single word in backquotes is a name, or a field for a command that is built elsewhere."""
    spans = re.findall(r"`([^`]+)`", text) + UNQUOTED.findall(text)
    return [span for span in spans if " " in span and not OURS_OR_A_SETTING.match(span)]


def _in_call(call):
    name = ast.unparse(call.func)
    given = {keyword.arg: _text(keyword.value) for keyword in call.keywords}
    yield from _in_message(given.get("hint", ""))
    if name in MESSAGES:
        for template in call.args:
            yield from _in_message(_text(template))
        for field in re.findall(r"`\{(\w+)\}`", ast.unparse(call)):
            yield from _in_message(f"`{given.get(field, '')}`")
    elif name in ON_HOST and call.args and _text(call.args[-1]):
        yield _text(call.args[-1])
    elif name == "CommandForHost":
        yield _text(call.args[0])
    elif name == "format_etcdctl_line":
        yield from (f"etcdctl {_text(words)}" for words in call.args[2:])
    elif name == "format_kubectl_command":
        yield f"kubectl {_text(call.args[0])} {{}}"


def _functions(owner):
    module = inspect.getmodule(owner)
    for name, function in inspect.getmembers(owner, inspect.isfunction):
        is_own = inspect.getmodule(function) is module and function.__name__ == name  # not an import or an old name
        if is_own and not name.startswith("_") and name not in PROSE:
            yield f"{owner.__name__.rpartition('.')[2]}.{name}", inspect.getsource(function)


BUILT_ELSEWHERE = {
    "mv $aside $manifest": "shell/scripts/controller-manager.sh",
    "$(supervisor) start $FR_NAME": "shell/scripts/controller-manager.sh",
    "format_retain_volumes_command": "history/terminating.py",
    "printf '%s": "remote/host_keys.py",
}
"""Commands that are put together in a way that the search cannot follow: a piece of their source, and its file."""


def advised():
    """Return the name of every command."""
    found = {piece for piece, file in BUILT_ELSEWHERE.items() if piece in (SOURCE / file).read_text()}
    for owner in (manual, *RUNTIMES):
        for name, source in _functions(owner):
            found.add(name)
            if "crictl" in source:
                found.add(f"{name} with crictl")
    for path in SOURCE.rglob("*.py"):
        if path.relative_to(SOURCE).parts[0] not in NOT_ADVICE:
            for node in all_nodes(path):
                if isinstance(node, ast.Call):
                    found.update(_in_call(node))
    return found


def typed():
    """Return the commands that the lab tests declare with `types`."""
    found = set()
    for path in (TESTS / "e2e").glob("test_*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "types":
                found.update(_text(command) or ast.unparse(command) for command in node.args)
    return found


if __name__ == "__main__":
    in_tests = typed()
    for command in sorted(advised()):
        print("typed" if command in in_tests else "     ", command)
