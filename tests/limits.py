"""docs/limits.md, made of `limits.py` and `bounds.py`: `python -m tests.limits >docs/limits.md`."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

from fleetrecover import bounds, limits

HEAD = """# Limits

These are the limits that can end a command, generated from `fleetrecover/limits.py` and `fleetrecover/bounds.py`, which also
have the internal ones. A larger [`connect_timeout`](ssh.md#slow-and-silent-hosts) lengthens the timeouts for nodes in proportion.
"""
SHOWN = {
    limits: "CONNECT LEAST_SILENCE SESSION AGENT NO_SIGN RECONNECT LOST_HOST SEGMENT HASH STOP_GRACE SHORT_GRACE COPY "
    "BYTES_A_SECOND LINE S3_SILENCE HEALTHY ISOLATED_BOOT TRIAL AT_WORK JOINED MEMBER PROMOTE WATCH PAUSE_SILENCE",
    bounds: "ANSWER NOISE LOG COMPARED_DATABASE LOSS_NAMES DELETED_KEYS INVENTORY_FILE SOURCE_FILE SAVED_FILE FILE_DEPTH "
    "FILE_YAML_VALUES",
}
"""The limits that a user can meet."""
UNITS = {1 << 30: "GiB", 1 << 20: "MiB"}
OTHER_UNITS = {
    "VERIFY_ATTEMPTS": "looks",
    "S3_ATTEMPTS": "attempts",
    "CRASHES": "crashes",
    "ELECTIONS": "election timeouts",
    "BYTES_A_SECOND": "bytes a second",
    "LINE": "bytes a second",
}
"""What is not seconds; in `bounds`, seconds are floats and all else are bytes or counts."""


@dataclass(frozen=True)
class Row:
    """One limit: its name, its value as a person reads it, and its reason."""

    section: str
    name: str
    value: str
    reason: str


def rows(module: ModuleType) -> Iterator[Row]:
    """The limits of a module in its order; its comments `# --- title ---` are the sections."""
    path = Path(str(module.__file__))
    lines = path.read_text().splitlines()
    titles = {at: line.strip("# -") for at, line in enumerate(lines, 1) if line.startswith("# --- ")}
    body = ast.parse(path.read_text()).body
    for node, following in zip(body, [*body[1:], None], strict=True):
        if not isinstance(node, ast.Assign) or not isinstance(node.targets[0], ast.Name):
            continue
        section = next((titles[at] for at in sorted(titles, reverse=True) if at < node.lineno), "")
        if not section:
            continue
        name, value = node.targets[0].id, getattr(module, node.targets[0].id)
        yield Row(section, name, told(name, value, module), docstring(following))


def docstring(node: ast.stmt | None) -> str:
    """The text right below a constant, on one line."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return " ".join(str(node.value.value).split())
    return ""


def told(name: str, value: object, module: ModuleType) -> str:
    """A value with its unit."""
    if isinstance(value, limits.Tries):
        return f"{value.total:g} s"
    if isinstance(value, tuple):
        return ", ".join(f"{each:g}" for each in value) + " s"
    if isinstance(value, int) and module is bounds:
        unit = next((size for size in UNITS if value % size == 0), 1)
        return f"{value // unit} {UNITS[unit]}" if unit > 1 else f"{value:,}"
    if isinstance(value, int):
        return f"{value:,} {OTHER_UNITS.get(name, 's')}"
    return f"{value:,g} {OTHER_UNITS.get(name, 's')}" if isinstance(value, float) else str(value)


def page() -> str:
    """The whole page."""
    parts, section = [HEAD], ""
    for module, names in SHOWN.items():
        known = {row.name: row for row in rows(module)}
        for row in (known[name] for name in names.split()):
            if row.section != section:
                section = row.section
                parts.append(f"\n## {section[0].upper()}{section[1:]}\n\n| Limit | Applies to |\n|---|---|\n")
            parts.append(f"| {row.value} | {row.reason} |\n")
    return "".join(parts)


if __name__ == "__main__":
    print(page(), end="")
