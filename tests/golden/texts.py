"""A scene as text: what is typed, what is said, and below a plan the names of the scripts that each of its steps sends.

The short scripts stand in a file of their own: under each name, every variant that some scene sends.
"""

import hashlib
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from fleetrecover.model import Fleet
from fleetrecover.runtime import Runtime, runtime_of
from fleetrecover.steps import ActionStep, Step
from tests.golden.scenes import Scene
from tests.golden.stage import say

HERE = Path(__file__).parent
OCTAL = re.compile(r"(?:\\[0-7]{3}){8,}")
TEXTS = HERE / "texts"
SCRIPTS = TEXTS / "scripts.txt"
ANSWERS = TEXTS / "answers.txt"
MARK = "=== "
SHORT = 700
LONGEST = 400
"""Bytes of a payload that are kept; of what is longer its digest."""
Scripts = dict[str, list[str]]
"""The variants of each script by its name, in the order in which they are first sent."""


def scene_text(name: str, scene: Scene, scripts: Scripts) -> str:
    """Everything of one scene; its scripts are put into `scripts` by their names."""
    situation = scene.situation()
    fleet = situation.survey.fleet
    lines = [f"# {name}: {scene.told}", ""]
    shown: list[str] = []
    for words in scene.typed:
        said = say(situation, shlex.split(words))
        lines += [f"$ fleetrecover {words}", *(line.rstrip() for line in said.text.splitlines())]
        lines += [f"[exit code {said.code}]", ""]
        sends = list(_sent(said.plan, fleet, scripts)) if said.plan is not None else []
        if sends and sends != shown:
            lines += ["what is sent:", *sends, ""]
            shown = sends
    return "\n".join(lines)


def _sent(plan: Any, fleet: Fleet, scripts: Scripts) -> Iterator[str]:
    """A line for each step: the names of what it sends, or shows where it is known only then what it sends."""
    for part in [*plan.stages, *([plan.closing] if getattr(plan, "closing", None) else [])]:
        for step in part.steps:
            names = " ".join(
                _keep(step, name, script, scripts) for name, script in _scripts(step, runtime_of(fleet, step.node))
            )
            yield f"  {step.node} {step.code}: {names or 'nothing'}"


def _scripts(step: Step, rt: Runtime) -> Iterator[tuple[str, str]]:
    if isinstance(step, ActionStep):
        yield from ((action.command.name, action.command.script) for action in step.actions(rt))
    elif shown := step.explain(rt).commands:
        yield f"shown-{step.code}", "\n".join(shown)


def _keep(step: Step, name: str, script: str, scripts: Scripts) -> str:
    """Keep a variant of a script, and return its name; what is only its own node's number in it is a #."""
    text = readable(script).replace(step.paths.run, "RUN")
    if number := re.fullmatch(r"n(\d)", step.node):
        text = re.sub(rf"\b(own|etcd-n|10\.0\.0\.){number[1]}\b", r"\1#", text)
    if len(text) <= SHORT and text not in scripts.setdefault(name, []):  # the long ones stand in `commands`
        scripts[name].append(text)
    return name


def scripts_text(scripts: Scripts) -> str:
    """The scripts as one file, which `read_scripts` reads."""
    return "".join(f"{MARK}{name}\n{text}\n\n" for name, variants in sorted(scripts.items()) for text in variants)


def read_scripts(text: str) -> Scripts:
    """The scripts of such a file."""
    scripts: Scripts = {}
    for name, _, script in (part.partition("\n") for part in text.split(MARK)[1:]):
        scripts.setdefault(name, []).append(script.removesuffix("\n\n"))
    return scripts


def readable(script: str) -> str:
    r"""A script with its octal payloads as text.

    >>> readable(r"printf '\150\145\154\154\157\040\150\151\041'")
    "printf '«hello hi!»'"
    """

    def decoded(found: re.Match[str]) -> str:
        data = bytes(int(digits, 8) for digits in found[0].split("\\")[1:])
        if len(data) > LONGEST:
            return f"«{len(data)} bytes, {hashlib.sha256(data).hexdigest()[:8]}»"
        return f"«{data.decode('utf-8', 'backslashreplace')}»"

    return OCTAL.sub(decoded, script).strip()
