"""Type what the program prints, as the operator would."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Callable
from typing import Any, TypeVar

from tests.e2e.tool import Ran, Tool

T = TypeVar("T")


def types(*_kinds: Callable[..., object]) -> Callable[[T], T]:
    """Declare the functions of `runtime.manual` whose commands a lab test types. `tests/runtime/test_manual.py` reads it."""
    return lambda test: test


def finding(tool: Tool, code: str, command: str = "diagnose") -> dict[str, Any] | None:
    """Return the first finding with that code."""
    return next((each for each in tool.run(command, "--json").document["findings"] if each["code"] == code), None)


def quoted(text: str) -> list[str]:
    """Return the commands in backquotes."""
    return re.findall(r"`([^`]+)`", " ".join(text.split()))


def type_lines(text: str, **placeholders: str) -> None:
    """Type every `ssh` line of a text on this machine, in order. Each must succeed."""
    lines = [line for line in quoted(text) if line.startswith(("ssh ", "for host in ")) and "@" in line]
    assert lines, text
    for line in lines:
        typed = re.sub(r"\b[A-Z]{3,}\b", lambda word: placeholders.get(word[0], word[0]), line)
        done = subprocess.run(
            ["sh", "-c", typed], capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False
        )
        assert done.returncode == 0, f"{typed}\n{done.stderr}"


def follow(tool: Tool, code: str, **placeholders: str) -> None:
    """Type the lines of the finding with that code, which must be gone afterwards."""
    found = finding(tool, code)
    assert found is not None, tool.run("diagnose", "-v").out
    type_lines(found["advice"], **placeholders)
    assert finding(tool, code) is None


def run_first(tool: Tool, text: str, *more: str) -> Ran:
    """Run the first fleetrecover command of a text."""
    line = next(line for line in quoted(text) if line.startswith("fleetrecover "))
    return tool.run(*shlex.split(line)[1:], *more)
