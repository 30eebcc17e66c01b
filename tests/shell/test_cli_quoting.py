"""`[etcd] cli` may be a path with blanks: it stands quoted in every script that a node is given."""

import inspect
import subprocess
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import pytest

from fleetrecover.model import Command
from fleetrecover.runtime.containers import Containers
from fleetrecover.shell import containers, etcdctl, restore, schedule, snapshots, trial, units
from fleetrecover.shell.base import Action, Probe
from fleetrecover.shell.paths import RunPaths
from fleetrecover.shell.restore import RestoredIdentity, RestoreTool

CLI = "/opt/my tools/doc'ker"
_KNOWN: Mapping[str, Any] = {
    "cli": CLI,
    "paths": RunPaths("/d.fleetrecover", "r1", "/w al/wal"),
    "ctl": etcdctl.Etcdctl(Containers(CLI), "etcd", "http://127.0.0.1:2379"),
    "tool": RestoreTool("etcdutl", True),
    "containers": [("a b", "c'd", True)],
    "create_action": containers.create_container_from_argv("a b", [CLI, "create"], [], []),
    "identity": RestoredIdentity("n", ("http://a",), (("n", ("http://a",)),), "t"),
}
_SIMPLE: Mapping[Any, Any] = {str: "a b", int: 5, bool: True, float: 1.0}


def _value(name: str, hint: Any) -> Any:
    if name in _KNOWN:
        return _KNOWN[name]
    return ["a", "b c"] if typing.get_origin(hint) is Sequence else _SIMPLE[hint]


def scripts() -> Iterator[tuple[str, Command]]:
    """Of every function of `shell/` that takes the engine's command line tool."""
    for module in (containers, restore, schedule, snapshots, trial, units):
        for name, function in inspect.getmembers(module, inspect.isfunction):
            hints = typing.get_type_hints(function)
            gives = typing.get_origin(hints.get("return")) or hints.get("return")
            takes = {"cli", "ctl"} & set(hints)
            is_own = (function.__module__, function.__name__) == (module.__name__, name)
            if not is_own or gives not in (Probe, Action, Command) or not takes:
                continue
            yield f"{module.__name__.rpartition('.')[2]}.{name}", _command(function, hints)


def _command(function: Callable[..., Any], hints: Mapping[str, Any]) -> Command:
    wanted = inspect.signature(function).parameters.values()
    made = function(**{p.name: _value(p.name, hints[p.name]) for p in wanted if p.name in hints})
    command: Command = made if isinstance(made, Command) else made.command
    return command


SCRIPTS = dict(scripts())


@pytest.mark.parametrize("name", SCRIPTS)
def test_every_script_quotes_the_container_cli_path(name: str) -> None:
    script = SCRIPTS[name].script
    assert "my tools" in script, "it is not used at all"
    assert CLI not in script, "as it is it would be several words, and open a quote"
    assert script.count("'/opt/my tools/doc'\"'\"'ker'") == script.count("my tools")
    subprocess.run(["sh", "-n"], input=script, text=True, check=True, timeout=60)


def test_the_quoting_test_covers_at_least_thirty_scripts() -> None:
    assert len(SCRIPTS) >= 30
