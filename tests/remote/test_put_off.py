"""What is put off of Invoke's imports is not imported for a connection, and is there for whoever needs it."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

BEGIN = "import sys, fleetrecover.remote.connection\n"


def python(script: str) -> str:
    """What it prints in a process of its own: this one has all those modules."""
    return subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout


def test_a_connection_needs_none_of_them() -> None:
    script = "print([name for name in sys.modules if 'yaml' in name or name.startswith(('asyncio', 'unittest'))])"
    assert python(BEGIN + script) == "[]\n"


def test_invoke_does_all_that_it_did(tmp_path: Path) -> None:
    settings = tmp_path / "settings.yaml"
    settings.write_text("run: {echo: yes}\n")
    script = f"""
import invoke, unittest.mock
config = invoke.Config(runtime_path={str(settings)!r}, lazy=True)
config.load_runtime()
print(config.run.echo, isinstance(invoke.MockContext(run=True).run, unittest.mock.Mock))
"""
    assert python(BEGIN + script) == "True True\n"


def test_who_wants_anything_else_meanwhile_gets_the_module_and_what_is_there_stays() -> None:
    script = """
import sys
from fleetrecover.remote.put_off import put_off
with put_off():
    from unittest.mock import MagicMock
import unittest.mock as mock
with put_off():
    print(MagicMock is mock.MagicMock, sys.modules["unittest.mock"] is mock)
"""
    assert python(script) == "True True\n"
