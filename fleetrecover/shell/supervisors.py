"""Find what else would start a container: systemd units, the scripts that they run, and cron."""

import re
from collections.abc import Iterable
from dataclasses import replace

from fleetrecover import limits
from fleetrecover.facts import Supervisor, SupervisorKind
from fleetrecover.model import Command, Result
from fleetrecover.shell.base import Probe
from fleetrecover.shell.syntax import load_node_script
from fleetrecover.shell.units import ACTIVE, DROP_IN, SETTINGS

ENGINES = "docker|podman|nerdctl|crictl|ctr"
PROPERTIES = (
    "Id",
    "LoadState",
    "ActiveState",
    "UnitFileState",
    "SourcePath",
    "Type",
    "Restart",
    "ExecStartPre",
    "ExecStart",
    "ExecStartPost",
    "ExecStop",
    "WorkingDirectory",
)
MARK = "#fleetrecover:"
"""The prefix of a cron line that was disabled for a recovery."""
PLACES = f"{SETTINGS} /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system"
"""The unit directories, if systemd does not report them."""
MOST_UNITS = 1000
MOST_LINES = 400
"""The most lines that are parsed. The node cuts each at 2,000 characters."""


def find_supervisors() -> Probe[tuple[Supervisor, ...]]:
    """Find the units and cron entries on the node that start containers or etcd."""
    script = load_node_script(
        "starters.sh",
        FR_PLACES=PLACES,
        FR_PROPERTIES=",".join(PROPERTIES),
        FR_ENGINES=ENGINES,
        FR_MOST=MOST_UNITS,
        FR_SETTINGS=SETTINGS,
        FR_DROP_IN=DROP_IN,
        FR_MARK=MARK,
    )
    return Probe(Command("starters", script, timeout=limits.PEEK), _parse_supervisors)


def _parse_supervisors(result: Result) -> tuple[Supervisor, ...]:
    scripts: dict[str, list[str]] = {}
    units: list[dict[str, str]] = []
    held: dict[str, tuple[str, str]] = {}
    found: list[Supervisor] = []
    settings = False
    for line in result.text.splitlines()[:MOST_LINES]:
        word, _, rest = line.partition(" ")
        if word == "cron":
            path, _, what = rest.partition(" ")
            found.append(Supervisor(SupervisorKind.CRON, path, what))
        elif word == "off":
            path, _, what = rest.partition(" ")
            found.append(Supervisor(SupervisorKind.CRON, path, what, enabled=False))
        elif word == "runs":
            found.append(Supervisor(SupervisorKind.ENGINE, rest, "", active=True))
        elif word == "script":
            path, _, what = rest.partition(" ")
            scripts.setdefault(path, []).append(what)
        elif line == "settings":
            settings = True
        elif word == "held":
            unit, _, properties = rest.partition(" ")
            run, _, was = properties.partition(" ")
            held[unit] = (run, was)
        elif line == "units" or not line:
            units.append({})
        else:
            key, equals, value = line.partition("=")
            if equals and units:
                units[-1][key] = f"{units[-1][key]}\n{value}" if key in units[-1] else value
    named = {unit.name: replace(unit, settings=settings) for unit in _supervisors_from_units(units, scripts)}
    for name, (run, was) in held.items():
        if name in named:
            named[name] = replace(named[name], held_by=run, was_active=was == ACTIVE)
    return (*named.values(), *found)


def _supervisors_from_units(units: Iterable[dict[str, str]], scripts: dict[str, list[str]]) -> Iterable[Supervisor]:
    for unit in units:
        name = unit.get("Id", "")
        if not name or unit.get("LoadState") in ("not-found", "masked", "error"):
            continue
        texts = [unit.get(key, "") for key in ("ExecStartPre", "ExecStart", "ExecStartPost", "ExecStop")]
        lines = [command for text in texts for command in _parse_exec_commands(text)]
        lines += [
            each for text in texts for path in re.findall(r"path=([^ ;]+)", text) for each in scripts.get(path, ())
        ]
        if any("compose" in line for line in lines) and unit.get("WorkingDirectory"):
            lines.append(f"WorkingDirectory={unit['WorkingDirectory'].lstrip('!')}")  # which project compose means
        yield Supervisor(
            SupervisorKind.UNIT,
            name,
            "\n".join(lines),
            active=unit.get("ActiveState") in ("active", "activating", "reloading"),
            enabled=unit.get("UnitFileState")
            in ("enabled", "enabled-runtime", "static", "generated", "transient", "alias"),
            restarts=unit.get("Restart", "no") not in ("no", ""),
            service=unit.get("Type", ""),
            # A unit generated from a file (such as a Podman quadlet) is regenerated from it.
            lasting=unit.get("UnitFileState") not in ("transient", "generated") or bool(unit.get("SourcePath")),
        )


def _parse_exec_commands(text: str) -> list[str]:
    """Return the commands of an Exec… property: the `argv[]=` values, or else its lines."""
    found = re.findall(r"argv\[\]=(.*?) ; ", text)
    return found or [line for line in text.splitlines() if line]
